//! Computes freshness watermarks. A watermark T means that every change that the source acknowledged before T is
//! visible. Each comes from a probe, which is a query of the source's binlog end position. This module does no I/O.

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_binlog::{GtidSet, MariaGtidList, Position};
use tokio::time::Instant;

use super::gaps::Gap;
use super::time::Time;
use crate::offset::SourceOffset;

/// The maximum number of probes in each queue. Beyond that, every second probe is dropped.
const MAX_PROBES: usize = 1000;

/// The time source of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clock {
    /// The source is the primary, and this was its Unix time in microseconds.
    Own(u64),
    /// The source is a replica whose binlog has the primary's commit times, in order.
    Origin,
    Unknown,
}

#[derive(Clone, Debug)]
pub(crate) struct Probe {
    /// This machine's time before the probe, on the wall clock and on the monotonic clock.
    pub(crate) asked: Time,
    pub(crate) began: Instant,
    /// The load time that no row from before the probe exceeds, and that all later ones do.
    pub(crate) load_time: u64,
    pub(crate) clock: Clock,
    pub(crate) end: Position,
    /// MariaDB's last GTID for each domain and server.
    pub(crate) maria_gtids: Option<MariaGtidList>,
    /// MySQL's `gtid_purged`, read before `end`.
    pub(crate) purged: GtidSet,
    /// Whether the source is a replica or a cluster member.
    pub(crate) has_upstream: bool,
}

/// A probe whose binlog position the stream has reached.
#[derive(Clone, Debug)]
pub(crate) struct Watermark {
    pub(crate) probe: Probe,
    /// Unix time in microseconds.
    pub(crate) time: Option<u64>,
    /// The stream's position when it reached the probed end of the binlog.
    ///
    /// `cascade_time` is that moment in Unix milliseconds. The watermark is valid only once all foreign key
    /// cascades up to that time are applied.
    pub(crate) offset: SourceOffset,
    pub(crate) cascade_time: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Watermarks {
    waiting: VecDeque<Probe>,
    passed: VecDeque<Arc<Watermark>>,
    /// The source's transactions that the stream has passed without receiving them. They stop all watermarks.
    unlogged: GtidSet,
    /// The transactions that the user has declared harmless.
    accepted: GtidSet,
}

fn push<T>(list: &mut VecDeque<T>, item: T) {
    if list.len() >= MAX_PROBES {
        *list = core::mem::take(list).into_iter().step_by(2).collect();
    }
    list.push_back(item);
}

impl Watermarks {
    pub(crate) fn add(&mut self, probe: Probe) {
        push(&mut self.waiting, probe);
    }

    /// Called when the stream reaches a transaction boundary at `position`.
    pub(crate) fn pass(
        &mut self,
        position: &Position,
        offset: &SourceOffset,
        origin_time: Option<u64>,
        cascade_time: u64,
    ) {
        while let Some(probe) = self.waiting.pop_front_if(|probe| probe.end <= *position) {
            if let Some(received) = offset.gtids() {
                self.unlogged.clone_from(&probe.purged);
                self.unlogged.subtract(received);
                self.unlogged.subtract(&self.accepted);
            }
            if !self.unlogged.is_empty() {
                continue;
            }
            let time = match probe.clock {
                Clock::Own(time) => Some(time),
                Clock::Origin => origin_time,
                Clock::Unknown => None,
            };
            push(&mut self.passed, Arc::new(Watermark { probe, time, offset: offset.clone(), cascade_time }));
        }
    }

    /// The newest watermark that is valid for a target that has committed up to `offset`. `oldest_cascade` is the time
    /// of the oldest foreign key cascade that is not yet applied to the target.
    pub(crate) fn newest(&self, offset: &SourceOffset, oldest_cascade: Option<u64>) -> Option<&Arc<Watermark>> {
        let holds = |mark: &Arc<Watermark>| {
            oldest_cascade.is_none_or(|oldest| oldest > mark.cascade_time) && offset.is_superset(&mark.offset)
        };
        self.passed.get(self.passed.partition_point(holds).checked_sub(1)?)
    }

    pub(crate) fn accept(&mut self, gtids: &GtidSet) {
        self.accepted.union(gtids);
        self.unlogged.subtract(gtids);
    }

    /// The unlogged transactions that the user has not accepted.
    pub(crate) fn gap(&self) -> Option<Gap> {
        (!self.unlogged.is_empty()).then(|| Gap::unlogged(&self.unlogged.to_string()))
    }

    pub(crate) fn has_passed_any(&self) -> bool {
        !self.passed.is_empty()
    }

    /// The latest probe.
    pub(crate) fn last(&self) -> Option<&Probe> {
        self.waiting.back().or_else(|| Some(&self.passed.back()?.probe))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_counts_once_its_position_is_committed_and_its_cascades_are_applied() {
        let at = |offset| Position::new("b.000001", offset);
        let mut marks = Watermarks::default();
        for (clock, end) in [(Clock::Own(10), 100), (Clock::Origin, 200), (Clock::Own(30), 300)] {
            let asked = Time(0.0);
            let began = Instant::now();
            let purged = GtidSet::new();
            marks.add(Probe {
                asked,
                began,
                load_time: 0,
                clock,
                end: at(end),
                maria_gtids: None,
                purged,
                has_upstream: false,
            });
        }
        marks.pass(&at(150), &at(150).into(), None, 1);
        marks.pass(&at(299), &at(299).into(), Some(17), 2);
        let time = |offset, cascade| marks.newest(&at(offset).into(), cascade).and_then(|mark| mark.time);
        assert_eq!([time(149, None), time(150, None), time(999, None)], [None, Some(10), Some(17)]);
        assert_eq!([time(999, Some(1)), time(999, Some(2))], [None, Some(10)]);
    }
}
