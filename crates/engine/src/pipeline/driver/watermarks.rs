//! Tracks each target's freshness watermark, the point in the source up to which it is current. Used by
//! `millstream wait` and the table `ms_freshness`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::config::selection::{Selected, select};
use crate::control::wait::{Goal, Wait, WaitReply};
use crate::delivery::{TableMode, TargetNo};
use crate::dispatch::Dispatcher;
use crate::pipeline::add_table::TablePreparer;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink::Sink;
use crate::sink::doris::freshness::{ALL_TABLES, Completeness};
use crate::source::probe::Prober;
use crate::status::Freshness;
use crate::status::Time;
use crate::status::watermark::{Clock, Watermark, Watermarks};
use crate::topology::{Destination, SourceTable};

const REFRESH: Duration = Duration::from_secs(1);
const PUBLISH: Duration = Duration::from_secs(10);

/// The parts of the main loop from which freshness watermarks are computed.
#[derive(Clone, Copy)]
pub(super) struct View<'d> {
    pub(super) dispatcher: &'d Dispatcher,
    pub(super) sink: &'d Sink,
    pub(super) committed: &'d Freshness,
    pub(super) preparer: &'d TablePreparer,
}

#[derive(Default)]
struct Progress {
    /// A watermark whose loads are committed but may not be visible yet, and when they were known to be committed.
    committed: Option<(Instant, Arc<Watermark>)>,
    visible: Option<Arc<Watermark>>,
    /// Why the watermark cannot advance. `None` if the target is current or merely lagging.
    hold: Option<Hold>,
}

#[derive(Clone, Copy)]
struct Hold {
    why: &'static str,
    /// Whether the Doris table currently lacks rows, which also invalidates its earlier watermarks.
    is_incomplete: bool,
}

pub(super) struct WatermarkTracker {
    prober: Prober,
    marks: Watermarks,
    /// The progress of each target, keyed by Doris table and source table.
    targets: BTreeMap<(QualifiedName, QualifiedName), Progress>,
    refreshed: Option<Instant>,
    published: Option<Instant>,
    writer: JoinSet<Result<(), String>>,
    /// Why the last write of `ms_freshness` failed.
    pub(super) problem: Option<String>,
}

impl View<'_> {
    fn hold(
        self,
        no: TargetNo,
        (name, source): (&QualifiedName, &SourceTable),
        destination: &Destination,
    ) -> Option<Hold> {
        let (dispatcher, notes) = (self.dispatcher, &source.notes);
        let (why, is_incomplete) = match dispatcher.numbered(no) {
            None => {
                let code = destination.quarantine().and_then(|why| StopReason::of_marked(&why.reason));
                ("it is quarantined", code == Some(StopReason::TargetChanged))
            }
            Some(target)
                if !dispatcher.merge().is_live(target.group)
                    || !self.sink.shows_snapshot(target, dispatcher.delivery()) =>
            {
                ("its snapshot is not complete", destination.rebuild.is_none())
            }
            _ if destination.is_changing() => ("its table is being changed", false),
            _ if dispatcher.topology().request(name).is_any() => {
                ("a resync is requested", dispatcher.topology().request(name).truncate)
            }
            _ if destination.mode == TableMode::Upsert && notes.unchecked.is_some() => {
                ("it is being compared with the source", false)
            }
            _ if destination.mode == TableMode::Append && (notes.history_lacks_rows || !notes.gaps.is_empty()) => {
                ("its history has a gap, until `resync --rebuild` starts a new history", false)
            }
            _ => return None,
        };
        Some(Hold { why, is_incomplete })
    }
}

impl Progress {
    fn advance(&mut self, view: View<'_>, marks: &Watermarks, no: TargetNo, now: Instant) {
        let (dispatcher, cascades) = (view.dispatcher, view.dispatcher.cascades());
        let Some(target) = dispatcher.numbered(no).filter(|_| self.hold.is_none()) else { return };
        let schema =
            dispatcher.table(target.source).filter(|_| target.mode == TableMode::Upsert && cascades.has_suspects());
        let newest = marks.newest(
            &view.committed.of(no).passed,
            schema.and_then(|table| cascades.oldest(Some(&cascades.name(&table.schema)))),
        );
        for (time, mark) in self.committed.take().into_iter().chain(newest.map(|mark| (now, Arc::clone(mark)))) {
            if !view.sink.shows_commits(target, time) {
                self.committed = Some((time, mark));
                return;
            }
            if self.visible.as_ref().is_none_or(|old| old.probe.asked <= mark.probe.asked) {
                self.visible = Some(mark);
            }
        }
    }

    fn completeness(&self) -> Completeness {
        match &self.visible {
            Some(mark) => Completeness::Until(mark.time.unwrap_or(0)),
            None if self.hold.is_some_and(|hold| hold.is_incomplete) => Completeness::Incomplete,
            None => Completeness::Unchanged,
        }
    }
}

impl WatermarkTracker {
    pub(super) fn start(preparer: &TablePreparer) -> Self {
        let is_regular = preparer.config.recovery().freshness_database.is_some();
        Self {
            prober: Prober::start(preparer.connect.clone(), preparer.server_uuid.clone(), is_regular),
            marks: Watermarks::default(),
            targets: BTreeMap::new(),
            refreshed: None,
            published: None,
            writer: JoinSet::new(),
            problem: None,
        }
    }

    /// Records which samples of the source's binlog position the stream has now reached. Call this between
    /// transactions, after the stream's table events are applied.
    pub(super) fn pass(&mut self, dispatcher: &Dispatcher) {
        while let Some(probe) = self.prober.next() {
            self.marks.add(probe);
        }
        let (merge, cascades) = (dispatcher.merge(), dispatcher.cascades());
        if let Some(position) = merge.position().filter(|_| !dispatcher.is_held() && !cascades.is_waiting()) {
            self.marks.pass(position, merge.judged(), dispatcher.activity().origin_time, cascades.now());
        }
    }

    fn refresh(&mut self, view: View<'_>) {
        let (topology, mut before, now) =
            (view.dispatcher.topology(), core::mem::take(&mut self.targets), Instant::now());
        // Discard the previous watermarks if the last refresh was long ago. A table may have been emptied and refilled
        // unnoticed since then.
        if self.refreshed.replace(now).is_some_and(|last| now.duration_since(last) > PUBLISH) {
            before.clear();
        }
        for (name, source) in topology.sources() {
            let captured = topology.targets_of(source).map(|(no, to)| {
                // During a rebuild, readers see what its feed loads. Without an exact one, the watermark stands still.
                let no = to.exact_feed().unwrap_or(no);
                let hold = view.hold(no, (name, source), topology.destination(no).unwrap_or(to));
                (
                    Some(no),
                    to.name.clone(),
                    hold.map(|hold| Hold { is_incomplete: hold.is_incomplete && !topology.is_feed(no), ..hold }),
                )
            });
            let routes = (!source.is_captured())
                .then(|| view.preparer.config.routes.targets(&name.database, &name.table, view.preparer.case));
            let is_incomplete = source.renewal.is_none() || topology.request(name).truncate;
            let hold = Some(Hold { why: "its source table is not replicated at present", is_incomplete });
            for (no, table, hold) in captured
                .chain(routes.iter().flatten().map(|to| (None, QualifiedName::new(&to.database, &to.table), hold)))
            {
                let key = (table, name.clone());
                let earlier = before.remove(&key).filter(|_| hold.is_none_or(|hold| !hold.is_incomplete));
                let mut progress = Progress { hold, ..earlier.unwrap_or_default() };
                no.into_iter().for_each(|no| progress.advance(view, &self.marks, no, now));
                self.targets.insert(key, progress);
            }
        }
    }

    /// Keeps `ms_freshness` up to date, if it is configured.
    pub(super) fn tick(&mut self, view: View<'_>, now: Instant) {
        let is_due =
            |last: Option<Instant>, interval| last.is_none_or(|last| now.saturating_duration_since(last) >= interval);
        let Some(table) = view
            .sink
            .freshness()
            .filter(|_| is_due(self.refreshed, REFRESH) || self.writer.is_empty() && is_due(self.published, PUBLISH))
        else {
            return;
        };
        self.refresh(view);
        self.collect();
        if !self.writer.is_empty() || !is_due(self.published, PUBLISH) {
            return;
        }
        let mut rows = BTreeMap::new();
        for ((target, _), progress) in &self.targets {
            for name in [target.to_string(), ALL_TABLES.to_owned()] {
                let own = progress.completeness();
                rows.entry(name).and_modify(|all| *all = own.min(*all)).or_insert(own);
            }
        }
        let marks: Option<Vec<_>> = self.targets.values().map(|progress| progress.visible.as_ref()).collect();
        let oldest = marks.into_iter().flatten().min_by(|a, b| a.probe.asked.0.total_cmp(&b.probe.asked.0));
        self.writer.spawn(table.publish(rows, oldest.map(|mark| mark.offset.to_string()).as_deref()));
        self.published = Some(now);
    }

    fn collect(&mut self) {
        if let Some(Ok(result)) = self.writer.try_join_next() {
            result.as_ref().err().filter(|_| self.problem.is_none()).inspect(|why| tracing::warn!("{why}"));
            self.problem = result.err();
        }
    }

    /// Publishes the final watermarks of a run that has met its stop condition.
    pub(super) async fn finish(&mut self, view: View<'_>) {
        let last_write = async {
            self.writer.join_next().await;
            // The sink notices with a short delay that committed loads have become visible, so wait for it.
            while view.sink.freshness().is_some() && !view.sink.unseen_loads().is_empty() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            self.published = None;
            self.tick(view, Instant::now());
            self.writer.join_next().await;
        };
        tokio::time::timeout(PUBLISH, last_write).await.ok();
    }

    pub(super) fn answer(&mut self, view: View<'_>, wait: &Wait) -> WaitReply {
        let invalid = |why: String| WaitReply { invalid: Some(why), ..WaitReply::default() };
        let goal = match Goal::parse(&wait.until) {
            Ok(goal) => goal,
            Err(why) => return invalid(why),
        };
        self.collect();
        self.refresh(view);
        let judged = view.dispatcher.merge().judged();
        if let Some(why) = self.marks.last().and_then(|probe| goal.problem(probe, judged.gtids().is_some())) {
            return invalid(why.to_owned());
        }
        let is_replica = self.marks.last().is_some_and(|probe| !matches!(probe.clock, Clock::Own(_)));
        let is_reached =
            |mark: Option<&Arc<Watermark>>| mark.is_some_and(|mark| goal.is_reached(mark, Time(wait.began)));
        let is_read = is_reached(self.marks.newest(judged, None));
        if !is_read {
            self.prober.request();
        }
        let names =
            Vec::from_iter(self.targets.keys().map(|(target, source)| [source.to_string(), target.to_string()]));
        let (selected, unmatched) = select(
            &wait.tables,
            &Vec::from_iter(names.iter().map(|pair| pair.each_ref().map(String::as_str))),
            view.preparer.case,
        );
        // An unknown table name is not an error while the stream may still deliver its CREATE TABLE.
        let may_appear = |name: &str| {
            !is_read
                && name
                    .split_once('.')
                    .is_some_and(|(d, t)| view.preparer.config.source.tables.captures(d, t, view.preparer.case))
        };
        if let Some(name) = unmatched.iter().find(|name| !may_appear(name)) {
            return invalid(format!(
                "{name} is no table of this pipeline. Run `millstream status -c FILE` to list them"
            ));
        }
        let chosen = self
            .targets
            .keys()
            .zip(selected)
            .filter(|(_, how)| wait.tables.is_empty() || matches!(how, Selected::ByName | Selected::ByPattern));
        let chosen = BTreeSet::from_iter(chosen.map(|((target, _), _)| target));
        let behind =
            if is_read { "its last changes are not visible yet" } else { "the binlog has not been read that far" };
        let blocked = self
            .targets
            .iter()
            .filter(|((target, _), progress)| chosen.contains(target) && !is_reached(progress.visible.as_ref()));
        let mut blocked = Vec::from_iter(blocked);
        blocked.sort_by_key(|(_, progress)| progress.hold.is_none());
        let describe = |((target, source), progress): (&(_, _), &Progress)| {
            format!("{target} (from {source}): {}", progress.hold.map_or(behind, |hold| hold.why))
        };
        let mut blockers = Vec::from_iter(blocked.into_iter().take(20).map(describe));
        blockers.extend((blockers.is_empty() && !is_read).then(|| behind.to_owned()));
        WaitReply { blockers, invalid: None, is_replica }
    }
}
