//! Gives the verification task a view of one target's stream: its changes, its loads, and which loads are visible.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::Position;
use millstream_doris_sink::internal::Backoff;
use millstream_doris_sink::{Label, TxnStatus};
use tokio::time::Instant;

use crate::delivery::SourceOffset;
use crate::dispatch::verify::Lane;
use crate::dispatch::verify::{TapBroken, Tapped};
use crate::error::RunError;
use crate::merge::Xid;
use crate::verify::link::{Halt, Link, Loads, Stream};
use crate::verify::proof::{LoadNo, Mark};
use crate::verify::report::{Point, now};
use crate::verify::state::Progress;
use crate::verify::subject::Subject;

/// How many loads committed before the start of a watch are checked for visibility.
const EARLIER_LOADS: usize = 32;
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(600);
pub(crate) const BEHIND: &str = "replication is lagging or paused";
const POLL: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(250));

/// An upper bound on what a source read can have seen.
#[derive(Clone, Debug)]
pub(crate) struct HighWatermark {
    pub(crate) position: Position,
    /// XA transactions whose commit may be logged after `position`.
    pub(crate) unlogged: BTreeSet<Xid>,
}

impl HighWatermark {
    pub(crate) fn is_passed(&self, stream: &Stream<'_>, subject: &Subject) -> bool {
        stream.at_boundary
            && stream.dispatcher.merge().position().is_some_and(|at| *at >= self.position)
            && stream.dispatcher.prepared_for(subject.group, self.unlogged.iter()).is_none()
    }
}

/// The position up to which the stream is processed. The next source read must see everything up to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Processed {
    pub(crate) offset: SourceOffset,
    pub(crate) decided: Arc<BTreeSet<Xid>>,
}

/// The main loop's state at a transaction boundary.
struct Boundary {
    mark: Mark,
    processed: Processed,
    committed: LoadNo,
    /// The labels of the most recently committed loads.
    labels: Vec<Label>,
}

impl Boundary {
    fn of(stream: &mut Stream<'_>, loads: &Loads, subject: &Subject, lane: Lane) -> Result<Option<Self>, RunError> {
        let dispatcher = &mut *stream.dispatcher;
        dispatcher.drain_encoders()?;
        let processed =
            Processed { offset: dispatcher.merge().processed().clone(), decided: dispatcher.recent_xa_decisions() };
        let waiting = u64::from(dispatcher.outputs().batch_bytes(subject.index) > 0);
        let first_uncommitted = dispatcher.delivery().first_uncommitted().remove(&subject.no);
        let Some(counter) = lane.of(&mut dispatcher.outputs_mut().counters) else { return Ok(None) };
        let own = loads.committed.iter().filter(|(no, _)| *no == subject.lane).map(|(_, label)| *label);
        let labels = own.chain(stream.sink.last_label(subject.lane)).collect();
        let mark = Mark { cut: counter.cut, complete: counter.cut.saturating_add(waiting) };
        Ok(Some(Self { mark, processed, committed: counter.committed(first_uncommitted), labels }))
    }
}

pub(crate) struct Watch {
    link: Link,
    subject: Arc<Subject>,
    progress: Progress,
    /// A guard that keeps the tap open until this `Watch` is dropped.
    _owner: Arc<()>,
    /// The highest sequence number of the rows that a setting keeps in Doris although the source lacks them.
    pub(crate) kept_up_to: Option<i64>,
    /// The processed position at the last transaction boundary that `next` returned.
    pub(crate) processed: Processed,
    /// Whether the binlog connection was lost since this flag was last cleared.
    pub(crate) was_lost: bool,
    /// Whether a cascade round for the table has begun since this flag was last cleared.
    pub(crate) was_overtaken: bool,
    /// Committed loads that are not known to be visible yet, each with the labels whose status must still be checked.
    publishing: VecDeque<(LoadNo, Vec<Label>)>,
    /// When the wait for the first load in `publishing` began.
    unpublished: Option<Instant>,
    last_label: Option<Label>,
    visible: LoadNo,
    /// The next polling interval, while waiting for a load.
    idle: Option<Backoff>,
}

impl Watch {
    /// Starts to watch once the stream has passed `end`. `room` limits the buffered changes in bytes; with `None`,
    /// changes are not collected.
    pub(crate) async fn open(
        link: &Link,
        subject: &Arc<Subject>,
        progress: &Progress,
        end: HighWatermark,
        room: Option<usize>,
    ) -> Self {
        let owner = Arc::new(());
        let weak = Arc::downgrade(&owner);
        let of = Arc::clone(subject);
        let lane = link.lane;
        progress.waits(Some(BEHIND));
        let opened = link.call(move |stream, _| {
            if !end.is_passed(stream, &of) {
                return Ok(None);
            }
            stream.dispatcher.open_tap(lane, of.index, Arc::clone(&of.table.access), weak.clone(), room);
            let processed = Processed {
                offset: stream.dispatcher.merge().processed().clone(),
                decided: stream.dispatcher.recent_xa_decisions(),
            };
            Ok(Some((processed, of.kept_up_to(stream))))
        });
        let (processed, kept_up_to) = opened.await;
        progress.waits(None);
        Self {
            link: link.clone(),
            subject: Arc::clone(subject),
            progress: progress.clone(),
            _owner: owner,
            kept_up_to,
            processed,
            was_lost: false,
            was_overtaken: false,
            publishing: VecDeque::new(),
            unpublished: None,
            last_label: None,
            visible: 0,
            idle: None,
        }
    }

    pub(crate) fn point(&self) -> Point {
        Point { position: self.processed.offset.to_string(), time: now() }
    }

    /// Returns the next changes, with a `Mark` if they reach a transaction boundary at or after `hw`. Without a `Mark`,
    /// more changes follow.
    pub(crate) async fn next(&mut self, hw: Option<HighWatermark>) -> Result<(Tapped, Option<Mark>), Halt> {
        let subject = Arc::clone(&self.subject);
        let lane = self.link.lane;
        let hurries = self.idle.is_some() && !self.progress.is_periodic();
        let reason = if hw.is_some() { BEHIND } else { "a load is not yet visible in Doris" };
        self.progress.waits(Some(reason));
        let taken = self.link.call(move |stream, loads| {
            *lane.of(&mut loads.awaited) = hurries.then_some(subject.index);
            let is_there = hw.as_ref().map_or(stream.at_boundary, |hw| hw.is_passed(stream, &subject));
            let boundary = if is_there { Boundary::of(stream, loads, &subject, lane)? } else { None };
            let Some(tap) = stream.dispatcher.tap(lane) else { return Ok(Some(Err(TapBroken::TableChanged))) };
            let was_overtaken = tap.was_overtaken;
            tap.was_overtaken &= boundary.is_none();
            Ok(match tap.broken {
                Some(broken) => Some(Err(broken)),
                None if boundary.is_none() && !tap.is_filling() => None,
                None => {
                    let was_lost = core::mem::take(&mut tap.was_lost);
                    Some(Ok((core::mem::take(&mut tap.tapped), was_lost, was_overtaken, boundary)))
                }
            })
        });
        let (tapped, was_lost, was_overtaken, boundary) = taken.await?;
        if self.idle.is_none() {
            self.progress.waits(None);
        }
        self.was_lost |= was_lost;
        self.was_overtaken |= was_overtaken;
        Ok((tapped, boundary.map(|boundary| self.reached(boundary))))
    }

    fn reached(&mut self, Boundary { mark, processed, committed, mut labels }: Boundary) -> Mark {
        labels.dedup();
        let known = match self.last_label {
            Some(last) => labels.iter().rposition(|label| *label == last).map_or(0, |at| at.saturating_add(1)),
            None => labels.len().saturating_sub(EARLIER_LOADS),
        };
        self.last_label = labels.last().copied().or(self.last_label);
        // The list has room for all recent labels, and a long repair queues one for each load.
        let labels = labels.split_off(known);
        if !labels.is_empty() || committed > self.publishing.back().map_or(self.visible, |(load, _)| *load) {
            self.publishing.push_back((committed, labels));
        }
        self.processed = processed;
        mark
    }

    /// Returns the last load that is visible together with all earlier loads. An expired label counts as visible.
    pub(crate) async fn visible(&mut self) -> Result<LoadNo, Halt> {
        while let Some((load, labels)) = self.publishing.front_mut() {
            while let Some(label) = labels.last() {
                let status = self.link.setup.client.label_status(&self.subject.plan.database, *label).await?;
                // The last load of an earlier run may have been aborted. Its rows belong to later loads.
                if !matches!(status, TxnStatus::Visible | TxnStatus::Unknown | TxnStatus::Aborted) {
                    if self.unpublished.get_or_insert_with(Instant::now).elapsed() > PUBLISH_TIMEOUT {
                        return Err(Halt::Final(format!(
                            "load {label} did not become visible in Doris within 10 minutes"
                        )));
                    }
                    return Ok(self.visible);
                }
                labels.pop();
                self.unpublished = None;
            }
            self.visible = *load;
            self.idle = None;
            self.publishing.pop_front();
        }
        Ok(self.visible)
    }

    /// Fails if the tap is broken, for example because the table has changed.
    pub(crate) async fn check(&self) -> Result<(), Halt> {
        let lane = self.link.lane;
        let broken = self.link.call(move |stream, _| Ok(Some(stream.dispatcher.tap(lane).and_then(|tap| tap.broken))));
        broken.await.map_or(Ok(()), |broken| Err(broken.into()))
    }

    /// Waits for the next transaction boundary, and then until the load that `which` selects from its `Mark` is
    /// visible. Changes are discarded meanwhile.
    pub(crate) async fn wait_for_loads(&mut self, which: fn(Mark) -> LoadNo) -> Result<(), Halt> {
        let mut wanted = None;
        loop {
            wanted = wanted.or(self.next(None).await?.1.map(which));
            let visible = self.visible().await?;
            if wanted.is_some_and(|wanted| wanted <= visible) {
                return Ok(());
            }
            self.idle().await;
        }
    }

    /// Pauses if a cascade from before `since` has yet to be applied to the table, and returns whether it did. The first
    /// call sets `since`.
    pub(crate) async fn pause_for_rounds(&self, since: &mut Option<u64>) -> bool {
        let subject = Arc::clone(&self.subject);
        let lane = self.link.lane;
        let known = *since;
        let call = self.link.call(move |stream, loads| {
            let cascades = stream.dispatcher.cascades();
            let name = cascades.name(&subject.table.schema);
            let since = known.unwrap_or_else(|| cascades.now());
            let waits = cascades.oldest(Some(&name)).is_some_and(|oldest| oldest <= since);
            loads.hurry_rounds(lane, waits);
            Ok(Some((since, waits)))
        });

        let (now, waits) = call.await;
        *since = Some(now);
        if waits {
            self.progress.waits(Some("foreign key cascades are being applied"));
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        waits
    }

    /// Sleeps with exponential backoff while waiting for a load to become visible.
    pub(crate) async fn idle(&mut self) {
        tokio::time::sleep(self.idle.get_or_insert(Backoff::new(POLL.0, POLL.1)).next_exact()).await;
    }
}
