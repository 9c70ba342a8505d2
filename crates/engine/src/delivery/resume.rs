//! Finds the position from which the stream resumes after a restart.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::delivery::record::LoadRecord;
use crate::delivery::{TargetNo, TargetOffset, TargetState, smallest};

/// A target's confirmed state in Doris, and the later loads that may also be committed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The confirmed state, always with an explicit position.
    pub(crate) state: TargetState,
    pub(crate) loads: Vec<LoadRecord>,
}

impl Progress {
    /// Advances past the first `count` loads, which are committed. Loads sealed from one batch count only together.
    pub(crate) fn advance(&mut self, count: usize) {
        let whole = self.loads.iter().take(count).rposition(|load| !load.more).map_or(0, |last| last.saturating_add(1));
        if let Some(last) = self.loads.drain(..whole).next_back() {
            self.state.ahead = Some(last.end.coordinate);
            self.state.done = last.end.done;
        }
    }

    pub(crate) fn offset(&self) -> TargetOffset {
        self.state.ahead.clone().unwrap_or_default()
    }
}

/// Returns the position at which the shared stream restarts, which is the lowest position of all targets. Makes the
/// targets' states relative to it.
///
/// `stream` is the stored position of the stream. It applies to every target without an explicit position.
pub fn resume(stream: &TargetOffset, targets: &mut BTreeMap<TargetNo, TargetState>) -> TargetOffset {
    for state in targets.values_mut() {
        state.ahead.get_or_insert_with(|| stream.clone());
    }
    let begin = smallest(targets.values().filter_map(|s| s.ahead.as_ref()))
        .map_or_else(|| stream.clone(), TargetOffset::boundary);
    for state in targets.values_mut() {
        state.ahead = state.ahead.take().filter(|place| !place.is_reached_by(&begin.passed));
    }
    begin
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(n: u64) -> TargetOffset {
        TargetOffset::boundary(
            format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:1-{n}").parse::<millstream_binlog::GtidSet>().unwrap(),
        )
    }

    fn resumed(places: &[Option<u64>]) -> (TargetOffset, Vec<Option<TargetOffset>>) {
        let state = |ahead: Option<u64>| TargetState { ahead: ahead.map(at), ..TargetState::default() };
        let mut targets = (1..).map(TargetNo).zip(places.iter().map(|p| state(*p))).collect();
        let begin = resume(&at(7), &mut targets);
        (begin, targets.into_values().map(|s| s.ahead).collect())
    }

    #[test]
    fn the_stream_restarts_at_the_lowest_target_position() {
        assert_eq!(
            resumed(&[Some(3), Some(7), None, Some(9)]),
            (at(3), vec![None, Some(at(7)), Some(at(7)), Some(at(9))])
        );
    }

    #[test]
    fn without_lost_loads_the_stream_resumes_at_its_stored_position() {
        assert_eq!(resumed(&[None, Some(9)]), (at(7), vec![None, Some(at(9))]));
        assert_eq!(resumed(&[]), (at(7), vec![]));
    }
}
