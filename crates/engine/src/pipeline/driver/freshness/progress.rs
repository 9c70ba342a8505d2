//! The watermarks of one target, and what keeps them from advancing.

use std::sync::Arc;

use tokio::time::Instant;

use crate::checkpoint::{Altering, GapCause, Step, Trigger};
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::Sink;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::doris::reporting::freshness::{Completeness, Published};
use crate::status::verdict::Activity;
use crate::status::watermark::{Watermark, Watermarks};
use crate::status::{Freshness, Time};
use crate::topology::{Destination, Lack, SourceTable};

pub(super) const PARKED: &str = "it has to catch up from the binlog";

/// The parts of the main loop from which watermarks are computed.
#[derive(Clone, Copy)]
pub(super) struct View<'d> {
    pub(super) dispatcher: &'d Dispatcher,
    pub(super) sink: &'d Sink,
    pub(super) committed: &'d Freshness,
}

/// The newest watermark at each stage between a commit and the proof that readers see it.
#[derive(Default)]
pub(super) struct Stages {
    /// Its loads are committed, and were known to be at this time.
    committed: Option<(Instant, Arc<Watermark>)>,
    /// Doris has published its loads.
    pub(super) visible: Option<Arc<Watermark>>,
    /// It was visible when the running check of the Doris table began.
    checking: Option<Arc<Watermark>>,
    /// The Doris table was intact after it became visible.
    pub(super) proven: Option<Arc<Watermark>>,
}

impl Stages {
    fn confirm(&mut self) {
        self.proven = self.checking.take().or_else(|| self.proven.take());
    }

    fn advance(&mut self, sink: &Sink, target: &AttachedTarget, newest: Option<&Arc<Watermark>>, now: Instant) {
        for (time, mark) in self.committed.take().into_iter().chain(newest.map(|mark| (now, Arc::clone(mark)))) {
            if !sink.shows_commits(target, time) {
                self.committed = Some((time, mark));
                return;
            }
            if self.visible.as_ref().is_none_or(|old| old.probe.began <= mark.probe.began) {
                self.visible = Some(mark);
            }
        }
    }
}

/// Why a target is not complete, although it may have committed all changes that it received.
#[derive(Clone, Copy)]
pub(super) struct Hold {
    pub(super) why: &'static str,
    /// Whether the Doris table currently lacks rows, which also invalidates its earlier watermarks.
    pub(super) is_incomplete: bool,
    /// Whether the visible table receives no changes.
    pub(super) is_frozen: bool,
    pub(super) activity: Activity,
}

#[derive(Default)]
pub(super) struct Progress {
    /// `None` while the source table is not captured.
    pub(super) no: Option<TargetNo>,
    /// During a rebuild, the target that keeps the visible table current.
    pub(super) feed: Option<TargetNo>,
    pub(super) hold: Option<Hold>,
    /// Up to where the visible table has the binlog's changes. This decides its health.
    pub(super) current: Stages,
    /// Up to where it also has all other rows. `wait` and `ms_freshness` report this.
    pub(super) complete: Stages,
    /// When the last successful check of the Doris table and its versions began.
    pub(super) confirmed: Option<Time>,
    /// When the last check began, if it has confirmed all but the table's versions.
    pub(super) awaits_versions: Option<Time>,
    /// Why the last check did not confirm the table.
    pub(super) unconfirmed: Option<String>,
}

/// Why a target that lacks this is not complete.
const fn reason_to_wait(lack: Lack<'_>) -> Option<(&'static str, Activity)> {
    Some(match lack {
        _ if lack.is_accepted() => return None,
        Lack::Equality(_) => ("it differs from the source, and `millstream status` shows the fix", Activity::Streaming),
        Lack::Doubted(doubt) if doubt.is_due() => ("it is being compared with the source", Activity::Rereading),
        Lack::HistoryDoubted(doubt) if doubt.is_due() => ("its current rows are being corrected", Activity::Rereading),
        Lack::HistoryDoubted(_) => (
            "its current rows may differ from the source, and `millstream status` shows what to do",
            Activity::Streaming,
        ),
        Lack::Doubted(_) | Lack::HiddenObject(_) => {
            ("it has not been compared with the source, and `millstream status` shows what to do", Activity::Streaming)
        }
        Lack::Omitted(_) => {
            ("the source's binlog omits its changes, and `millstream status` shows why", Activity::Streaming)
        }
        Lack::HiddenKeys(_) => {
            ("its foreign keys cannot be read, and `millstream status` shows what to do", Activity::Streaming)
        }
        Lack::Suspected => ("its table was replaced in Doris, and is being compared", Activity::Rereading),
        Lack::Changes(_) => {
            ("it has a gap, and `millstream status` shows the resync that closes it", Activity::Streaming)
        }
        Lack::SkippedBinlogs { .. } => (
            "its history has a gap, and `millstream status` shows what to do. --target waits only for the targets that you name",
            Activity::Streaming,
        ),
        Lack::Values(..) => {
            ("it lacks values that Doris cannot store, and `millstream status` shows what to do", Activity::Streaming)
        }
    })
}

impl View<'_> {
    pub(super) fn hold(
        self,
        no: TargetNo,
        name: &QualifiedName,
        source: &SourceTable,
        destination: &Destination,
    ) -> Option<Hold> {
        let dispatcher = self.dispatcher;
        let notes = &source.notes;
        let Some(target) = dispatcher.target_by_number(no) else {
            let code = destination.quarantine().and_then(|why| StopReason::of_marked(&why.reason));
            let is_incomplete = code == Some(StopReason::TargetChanged);
            return Some(Hold {
                why: "it is quarantined",
                is_incomplete,
                is_frozen: true,
                activity: Activity::Stopped,
            });
        };
        // These changes do not come from the binlog. They delay only the rows that wait for them.
        let is_maintenance = |change: &Altering| change.trigger == Trigger::Layout || change.steps == [Step::Sweep];
        let is_rebuilt = destination.rebuild.is_some();
        let feed = destination.feed().and_then(|feed| dispatcher.topology().destination(feed).ok());
        let visible = if is_rebuilt { feed } else { Some(destination) };
        let is_renamed = dispatcher.topology().awaits_rename(&destination.name);
        let is_frozen = notes.parked.is_some()
            || is_renamed
            || visible.is_none_or(|it| it.altering().is_some_and(|change| !is_maintenance(change)));
        let request = dispatcher.topology().request(name);
        let is_read = !dispatcher.merge().is_live(target.group);
        let (why, is_incomplete, activity) = if is_read || !self.sink.shows_snapshot(target, dispatcher.delivery()) {
            let has_rows = is_rebuilt || dispatcher.merge().keeps_emitting(target.group);
            (
                "its snapshot is not complete",
                !is_rebuilt,
                if has_rows { Activity::Rereading } else { Activity::Filling },
            )
        } else if destination.altering().is_some_and(|change| change.trigger == Trigger::Swap) {
            ("its new table is not swapped in yet, and `millstream status` shows why", false, Activity::Streaming)
        } else if destination.is_changing() || is_renamed {
            ("its table is being changed", false, Activity::Streaming)
        } else if notes.target(&destination.name).missed_drop().is_some() {
            ("it still has the rows of dropped partitions", false, Activity::Streaming)
        } else if notes.parked.is_some() {
            (PARKED, false, Activity::Streaming)
        } else if request.is_any() {
            ("a resync is requested", request.truncate, Activity::Rereading)
        } else if let Some((why, activity)) = source.lacks(destination).find_map(reason_to_wait) {
            (why, false, activity)
        } else {
            return None;
        };

        // These put the target's earlier watermarks in doubt too.
        let may_have_been_wrong = |lack: Lack<'_>| match lack {
            Lack::Equality(difference) => !difference.is_accepted,
            Lack::Doubted(doubt) => doubt.cause.reaches_back(),
            _ => false,
        };
        let is_incomplete = is_incomplete
            || notes.target(&destination.name).gap_cause() == Some(GapCause::WentBack)
            || source.lacks(destination).any(may_have_been_wrong);
        Some(Hold { why, is_incomplete, is_frozen, activity })
    }
}

impl Progress {
    /// The target that loads the visible table, if that receives changes.
    pub(super) fn fed<'d>(&self, dispatcher: &'d Dispatcher) -> Option<&'d AttachedTarget> {
        dispatcher.target_by_number(self.feed.or(self.no)?).filter(|_| self.hold.is_none_or(|hold| !hold.is_frozen))
    }

    pub(super) fn activity(&self) -> Activity {
        self.hold.map_or(Activity::Streaming, |hold| hold.activity)
    }

    pub(super) fn advance(&mut self, view: View<'_>, marks: &Watermarks, now: Instant) {
        if self.hold.is_some_and(|hold| hold.is_incomplete) {
            self.complete = Stages::default();
        }
        let dispatcher = view.dispatcher;
        let cascades = view.dispatcher.cascades();
        let Some(target) = self.fed(dispatcher) else {
            self.unconfirmed = None;
            return;
        };
        // The cascades of a table in its snapshot are applied when that has ended.
        let has_cascades = cascades.has_suspects() && self.activity() != Activity::Filling;
        let table = dispatcher.table(target.source).filter(|_| has_cascades);
        let oldest_cascade = table.and_then(|table| cascades.watermark_limit(&cascades.name(&table.schema)));
        let newest = if dispatcher.delivery().is_behind_witness(target.no) {
            None
        } else {
            marks.newest(&view.committed.of(target.no).passed, oldest_cascade)
        };
        self.current.advance(view.sink, target, newest, now);
        if self.hold.is_none() {
            self.complete.advance(view.sink, target, newest, now);
        }
    }

    pub(super) fn begin_check(&mut self) {
        self.awaits_versions = None;
        for stages in [&mut self.current, &mut self.complete] {
            stages.checking.clone_from(&stages.visible);
        }
    }

    /// Records that the check which `began` then found the table and its columns. That is enough for its health.
    pub(super) fn confirm_health(&mut self, began: Time) {
        self.awaits_versions = Some(began);
        self.current.confirm();
        self.unconfirmed = None;
    }

    /// Like [`Self::confirm_health`], if the table's versions were intact at their last turn.
    pub(super) fn confirm_watermarks(&mut self, began: Time) {
        self.confirm_health(began);
        self.awaits_versions = None;
        self.complete.confirm();
    }

    /// Records that the check which `began` then found the table intact.
    pub(super) fn confirm(&mut self, began: Time) {
        self.confirm_watermarks(began);
        self.confirmed = Some(began);
    }

    pub(super) fn watermarks(&self) -> Published {
        let proven = self.complete.proven.as_ref();
        let complete = match proven {
            Some(mark) => Completeness::Until(mark.time.unwrap_or(0)),
            None if self.hold.is_some_and(|hold| hold.is_incomplete) => Completeness::Incomplete,
            None => Completeness::Unchanged,
        };
        Published { complete, loaded: proven.map(|mark| mark.probe.load_time) }
    }
}
