//! Updates the shared status data (the board): progress, outages, and the state of each table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::checkpoint::MetadataKey;
use crate::delivery::{SourceOffset, TargetNo};
use crate::dispatch::Dispatcher;
use crate::dispatch::Role;
use crate::error::RunError;
use crate::merge::GroupId;
use crate::name::QualifiedName;
use crate::pipeline::driver::{Core, Driver};
use crate::sink::Sink;
use crate::sink::doris::reporting::error_log::ErrorLog;
use crate::sink::index::TableIndex;
use crate::status::TargetOwners;
use crate::status::bottleneck::Waits;
use crate::status::loaded::Loaded;
use crate::status::released;
use crate::status::table_totals::{TableCounts, TableTotals};
use crate::status::{Board, Freshness, Paused, Pulse, Reached, Side, Tables, Time};

/// An idle source sends a heartbeat every second. It counts as idle for this long after one.
const HEARTBEAT: Duration = Duration::from_millis(2500);
/// If a heartbeat was delayed in a buffer, more events follow it within this time.
const DRAINED: Duration = Duration::from_millis(40);
/// A stream that is silent for this long is reported as an outage.
const SILENCE: Duration = Duration::from_secs(7);
/// If the main loop has not run for this long, the silence of the stream says nothing about the source.
const STALL: Duration = Duration::from_secs(5);
/// How often snapshot row counts are updated (`COUNT`), and how often they are saved for the next start (`KEEP`).
const COUNT: Duration = Duration::from_secs(1);
/// How often the source is asked for the end of its binlog during bulk loads.
const PROBE: Duration = Duration::from_secs(10);
const KEEP: Duration = Duration::from_secs(10);

/// If the source is a replica: for how many seconds of idleness the replication delay of its last transaction still
/// counts toward the lag.
const TRANSIT_HOLDS: f64 = 10.0;

/// The main loop's state for status reports.
pub(super) struct Reporter {
    pub(super) freshness: Freshness,
    pub(super) waits: Waits,
    paused: Paused,
    /// Seconds by which the source's clock is ahead.
    clock_ahead: f64,
    /// The last time at which the stream was fully caught up.
    idle_at: Option<Time>,
    /// When the stream last delivered data (`heard`), and when the main loop was last too busy to read the stream
    /// (`busy`).
    heard: Instant,
    busy: Instant,
    /// When the stream was last checked for silence.
    checked: Instant,
    /// Tables with a running snapshot. Each has its name, its row counter when the snapshot began, and the number of
    /// rows that earlier runs read.
    reading: BTreeMap<TableIndex, (QualifiedName, u64, u64)>,
    /// The tables in `reading` that have produced rows, with their row counts.
    begun: BTreeMap<TableIndex, (QualifiedName, u64)>,
    /// Each table's snapshot row counter at the time when it last became live.
    read_before: BTreeMap<TableIndex, u64>,
    counted: Option<Instant>,
    probed: Option<Instant>,
    kept: Instant,
    /// Whether the report's list of quarantined targets may be out of date.
    pub(super) quarantines_changed: bool,
    /// The Doris tables (lanes) that the pipeline has changed, and the targets that it has detached, since the last
    /// check for a watermark began.
    pub(super) altered: BTreeSet<TargetNo>,
    pub(super) detached: BTreeSet<TargetNo>,
}

impl Reporter {
    pub(super) fn new(committed: SourceOffset, now: Instant) -> Self {
        Self {
            freshness: Freshness::new(committed),
            waits: Waits::new(now),
            paused: Paused::default(),
            clock_ahead: 0.0,
            idle_at: None,
            heard: now,
            busy: now,
            checked: now,
            reading: BTreeMap::new(),
            begun: BTreeMap::new(),
            read_before: BTreeMap::new(),
            counted: None,
            probed: None,
            kept: now,
            quarantines_changed: true,
            altered: BTreeSet::new(),
            detached: BTreeSet::new(),
        }
    }

    pub(super) const fn paused(&self) -> Paused {
        self.paused
    }

    pub(super) fn durable(&self) -> String {
        self.freshness.committed().passed.to_string()
    }

    /// The source time up to which a target is current, in Unix seconds.
    pub(super) fn as_of(&self, target: TargetNo) -> Option<u64> {
        Some(Duration::try_from_secs_f64(self.freshness.of(target).as_of?.0).ok()?.as_secs())
    }

    /// What this process has read from the captured table `index`.
    pub(super) fn counts(&self, dispatcher: &Dispatcher, index: TableIndex, totals: &TableTotals) -> TableCounts {
        let activity = dispatcher.activity().of(index);
        let recent = TableCounts {
            snapshot_rows: dispatcher.table(index).map_or(0, |table| table.snapshot_rows),
            changes: if totals.counted.is_some() { 0 } else { activity.changes },
            last_change: activity.last.map(|micros| self.local(micros)),
        };
        totals.of(&dispatcher.table_name(index), recent)
    }

    /// Keeps the counts of all captured tables for the next start of the main loop.
    pub(super) fn carry_counts(&self, dispatcher: &Dispatcher, totals: &mut TableTotals) {
        let of_table = |(index, _)| (dispatcher.table_name(index), self.counts(dispatcher, index, totals));
        totals.at_restart = dispatcher.tables().map(of_table).collect();
        totals.counted.get_or_insert_with(|| dispatcher.merge().processed().clone());
    }

    /// Drops the state of a detached target.
    pub(super) fn forget(&mut self, target: TargetNo) {
        self.freshness.forget(target);
        self.detached.insert(target);
    }

    /// Records that a full table scan starts again, so that its earlier rows do not count as progress.
    pub(super) fn scan_interrupted(&mut self, dispatcher: &Dispatcher, group: GroupId, why: &str, board: &Board) {
        let Some((index, table, _)) = dispatcher.group(group) else { return };
        let Some((name, from, before)) = self.reading.get_mut(&index) else { return };

        let rows = table.snapshot_rows.saturating_sub(*from);
        let source = name.clone();
        let now = Instant::now();
        *from = table.snapshot_rows;
        *before = 0;

        let is_complete = false;
        board.snapshots(|snapshots| snapshots.read(name.clone(), 0, is_complete));
        board.proofs(|proofs| {
            proofs.reads.read(source.clone(), rows, now);
            proofs.reads.read(source.clone(), 0, now);
            proofs.reads.failed(source, why, now);
        });
    }

    /// Clears a table's state so that its index can be reused.
    pub(super) fn forget_table(&mut self, index: TableIndex, board: &Board) {
        self.read_before.remove(&index);
        let rows = self.begun.remove(&index).map_or(0, |(_, rows)| rows);
        if let Some((name, ..)) = self.reading.remove(&index) {
            board.proofs(|proofs| proofs.reads.ended(&name, Instant::now()));
            board.snapshots(|snapshots| {
                let is_complete = true;
                snapshots.read(name, rows, is_complete);
                snapshots.sample(Time::now());
            });
        }
    }

    pub(super) fn refresh_quarantines(&mut self, dispatcher: &mut Dispatcher) {
        if core::mem::take(&mut self.quarantines_changed) {
            dispatcher.report_mut().quarantined =
                dispatcher.topology().quarantined().into_iter().map(|q| q.target).collect();
        }
    }

    /// Converts a source time to the local clock. The result is capped at the present, because a session can set any
    /// timestamp for its statements.
    fn local(&self, micros: u64) -> Time {
        Time((Time::from_micros(micros).0 - self.clock_ahead).min(Time::now().0))
    }

    /// Advances the targets' freshness and the `loaded` counts once the closed epoch is committed.
    pub(super) fn report_commits(&mut self, dispatcher: &mut Dispatcher, loaded: &mut Loaded) {
        self.refresh_quarantines(dispatcher);
        loaded.note_quarantines(dispatcher.report());

        let dispatcher = &*dispatcher;
        let delivery = dispatcher.delivery();
        if delivery.is_idle() {
            let freshness = &mut self.freshness;
            let without = dispatcher.outputs().active().map(|(_, t)| t).filter(|t| {
                // A delayed load that Doris accepted after the epoch was closed is committed only with the next epoch.
                let was_late = t.last.ahead.is_some() && freshness.behind_since(t.no).is_some();
                t.is_skipped_by_epoch || delivery.is_late(t.no) || was_late
            });
            let parked = dispatcher
                .parked()
                .filter(|(_, role)| *role != Role::Rejoined)
                .flat_map(|(table, _)| dispatcher.numbers_of(table));

            let without: Vec<_> =
                if freshness.is_closed() { without.map(|t| t.no).chain(parked).collect() } else { Vec::new() };
            if !without.is_empty() {
                freshness.catch_up(&delivery.first_uncommitted());
            } else if freshness.is_closed() {
                loaded.committed();
            }
            freshness.settle(without.into_iter());
        }
    }
}

/// Records a failed read of a table. `status` reports it if it recurs without progress.
pub(super) fn read_failed(dispatcher: &Dispatcher, board: &Board, group: Option<GroupId>, error: &str) {
    if let Some((_, table, _)) = group.and_then(|group| dispatcher.group(group)) {
        board.proofs(|proofs| proofs.reads.failed(QualifiedName::of(&table.schema), error, Instant::now()));
    }
}

impl Driver<'_> {
    /// Records that the stream has delivered data.
    pub(super) fn heard(&mut self) {
        self.core.reporter.heard = Instant::now();
        self.core.session.board.connected(Side::Source);
    }

    /// Ends the outage of a stalled source whose stream works, so that `status` is not behind `wait`.
    pub(super) fn probe_succeeded(&self) {
        if self.stream.lost_at.is_none() && self.core.reporter.heard.elapsed() < HEARTBEAT {
            self.core.session.board.connected(Side::Source);
        }
    }

    /// The source time up to which the stream has been read.
    pub(super) fn read_as_of(&self) -> Option<Time> {
        let latest = self.core.dispatcher.activity().times().map(|(_, latest)| self.core.reporter.local(latest));
        if latest > self.core.reporter.idle_at { latest } else { self.core.reporter.idle_at }
    }

    pub(super) fn report_close(&mut self) {
        self.core.session.totals.loaded.closed(self.core.dispatcher.report());
        let passed = Arc::new(self.core.dispatcher.closed_at().passed.clone());
        let position = self.core.dispatcher.merge().position().cloned();
        self.core.reporter.freshness.closed(Reached { passed, position, as_of: self.read_as_of() });

        let epoch = self.core.dispatcher.delivery().filling().saturating_sub(1);
        for target in
            self.core.dispatcher.delivery().loaded_in(epoch).filter_map(|no| self.core.dispatcher.target_by_number(no))
        {
            if self.core.dispatcher.follows_main(target.source) {
                self.core.reporter.freshness.follows_later(target.no, epoch, target.is_skipped_by_epoch);
            }
        }
    }

    /// Updates the shared status data, except for the per-table status.
    pub(super) fn pulse(&mut self, now: Instant) {
        let at_end = self.report_source(now);
        let has_one_table = self.core.dispatcher.targets().nth(1).is_none();
        match self.core.sink.doris().and_then(|doris| doris.outage(has_one_table, now)) {
            Some((since, reason)) => {
                self.core.session.board.report_outage(Side::Doris, now.saturating_duration_since(since), &reason)
            }
            None => self.core.session.board.connected(Side::Doris),
        }

        let lag = self.read_as_of().map_or(0.0, |as_of| Time::now().since(as_of));
        self.core.dispatcher.outputs_mut().bulk.observe(self.core.commits.clock(now), lag);

        let keeps_up = super::bottleneck::keeps_up(self);
        let holds_stream = self.holds_stream();
        let wait = self.current_wait();
        let as_of = self.read_as_of();
        let dispatcher = &self.core.dispatcher;
        let reporter = &mut self.core.reporter;
        let first = dispatcher.activity().times().map(|(first, _)| reporter.local(first)).or(as_of);
        if let Some(first) = first {
            reporter.freshness.began(first);
        }

        let nothing_new =
            !dispatcher.outputs().has_emitted() && !dispatcher.is_inside() && !dispatcher.statement_awaits_commits();
        if nothing_new {
            reporter.freshness.nothing_new(dispatcher.merge().position(), as_of);
        }

        let latest = dispatcher.activity().times().map(|(_, latest)| reporter.local(latest));
        let is_recent = !at_end || latest.is_some_and(|latest| Time::now().since(latest) < TRANSIT_HOLDS);
        let committed = reporter.freshness.committed();
        let held_back = committed.as_of.and_then(|as_of| self.core.sink.doris()?.publishing().held_back(as_of));
        (reporter.paused, reporter.clock_ahead) = self.core.session.board.pulse(Pulse {
            visible: held_back.or(committed.as_of),
            committed: Some(committed),
            read: dispatcher.merge().position().cloned(),
            unsent_bytes: dispatcher.outputs().unsent_bytes() as u64,
            keeps_up,
            caught_up: at_end && nothing_new && held_back.is_none() && reporter.freshness.is_settled(),
            blocked: holds_stream && now.saturating_duration_since(reporter.heard) > HEARTBEAT,
            transit: if is_recent { dispatcher.activity().transit() } else { 0.0 },
            writer: dispatcher.activity().writer(),
            counters: dispatcher.report().into(),
            wait,
        });
    }

    /// Lets the counters continue once the stream has passed what was read before the last restart.
    pub(super) fn resume_counting(&mut self) {
        let dispatcher = &self.core.dispatcher;
        let totals = &mut self.core.session.totals;
        let read = self.core.dispatcher.merge().processed();
        // After a failover, the two may not be comparable.
        let is_passed = |counted: &mut SourceOffset| {
            read.is_superset(counted) || !counted.is_superset(read) || self.core.reporter.idle_at.is_some()
        };
        if totals.counted.take_if(is_passed).is_none() {
            return;
        }
        self.core.session.board.end_rereading(dispatcher.report().into());
        for (index, _) in dispatcher.tables() {
            if let Some(counts) = totals.at_restart.get_mut(&dispatcher.table_name(index)) {
                counts.changes = counts.changes.saturating_sub(dispatcher.activity().of(index).changes);
            }
        }
    }

    /// Logs that the snapshots are complete, once queries see their rows.
    pub(super) fn announce_live(&mut self, is_all_visible: bool) {
        let dispatcher = &self.core.dispatcher;
        let topology = self.core.dispatcher.topology();
        let is_live = |_: &mut _| {
            dispatcher.is_live()
                && !dispatcher.has_parked()
                && topology
                    .changing()
                    .all(|(_, destination)| destination.rebuild.is_none() && destination.sweep.is_none())
                && (is_all_visible
                    || dispatcher.targets().all(|target| self.core.sink.shows_snapshot(target, dispatcher.delivery())))
        };

        let Some((seconds, read_at)) = self.core.session.snapshot_read.take_if(is_live) else { return };
        let seconds = ((seconds + read_at.elapsed().as_secs_f64()) * 10.0).round() / 10.0;
        let rows = dispatcher.report().snapshot_rows;
        let refused = topology.sources().filter(|(_, source)| source.is_refused()).count();
        match topology.quarantined().len() {
            0 if refused > 0 => {
                tracing::info!(rows, seconds, refused, "every table is live, except for quarantined tables")
            }
            0 => tracing::info!(rows, seconds, "every table is live"),
            quarantined => {
                tracing::info!(rows, seconds, quarantined, "every table is live, except for quarantined targets")
            }
        }
    }

    /// Whether the loop leaves the stream unread. A stalled process does not count, because its probes have stalled too.
    fn holds_stream(&self) -> bool {
        !self.may_read() || self.core.dispatcher.has_unfinished_event()
    }

    /// Reports a silent stream. Returns whether the source has nothing more to send.
    fn report_source(&mut self, now: Instant) -> bool {
        let has_stalled =
            now.saturating_duration_since(core::mem::replace(&mut self.core.reporter.checked, now)) >= STALL;
        if has_stalled || self.holds_stream() {
            self.core.reporter.busy = now;
            return false;
        }

        let reporter = &mut self.core.reporter;
        let silent = now.saturating_duration_since(reporter.heard.max(reporter.busy));
        if silent >= SILENCE && self.stream.lost_at.is_none() {
            self.core.session.board.report_outage(Side::Source, silent, "no binlog events or heartbeats received");
        }

        let at_end =
            self.core.dispatcher.activity().is_at_end() && now.saturating_duration_since(reporter.heard) < HEARTBEAT;
        if at_end && silent >= DRAINED && self.stream.backlog.is_empty() {
            reporter.idle_at = Some(Time::now());
        }
        at_end
    }

    /// Calls [`Self::report_snapshots`], unless that was done recently.
    pub(super) fn report_snapshots_if_due(&mut self, now: Instant) -> Result<(), RunError> {
        if self.core.reporter.counted.is_some_and(|at| now.saturating_duration_since(at) < COUNT) {
            return Ok(());
        }
        self.report_snapshots(now)
    }

    /// Tells the bulk loads how much is left to read.
    pub(super) fn report_unread(&mut self, now: Instant) -> Result<(), RunError> {
        if !self.core.dispatcher.outputs().bulk.is_active() {
            self.core.dispatcher.outputs_mut().bulk.observe_unread(None);
            return Ok(());
        }

        if self.core.reporter.probed.is_none_or(|at| now.saturating_duration_since(at) >= PROBE) {
            self.core.reporter.probed = Some(now);
            drop(self.core.session.control.observer().probe());
        }

        self.report_snapshots(now)?;
        let unread = self.core.session.board.unread_bytes();
        self.core.dispatcher.outputs_mut().bulk.observe_unread(unread);
        Ok(())
    }

    /// Updates the row counts of running snapshots.
    pub(super) fn report_snapshots(&mut self, now: Instant) -> Result<(), RunError> {
        let Core { dispatcher, reporter, store, session, .. } = &mut self.core;
        if reporter.reading.is_empty() && dispatcher.is_live() {
            return Ok(());
        }

        let is_first = reporter.counted.replace(now).is_none();
        let earlier: Option<Vec<(QualifiedName, u64)>> =
            if is_first { store.metadata(MetadataKey::SnapshotRows).unwrap_or_default() } else { None };
        let earlier: BTreeMap<QualifiedName, u64> = earlier.into_iter().flatten().collect();

        let progressed = dispatcher.take_progressed();
        let mut counts = Vec::new();
        session.board.snapshots(|snapshots| {
            for (index, table) in progressed.into_iter().filter_map(|index| Some((index, dispatcher.table(index)?))) {
                let live = table.groups.iter().all(|group| dispatcher.merge().is_live(group.id));
                if live && !reporter.reading.contains_key(&index) {
                    continue;
                }

                let (name, from, before) = reporter.reading.entry(index).or_insert_with(|| {
                    let name = QualifiedName::of(&table.schema);
                    let resumed =
                        table.groups.iter().any(|group| !dispatcher.merge().durable_ranges(group.id).is_empty());
                    let before = earlier.get(&name).copied().filter(|_| resumed).unwrap_or(0);
                    (name, reporter.read_before.get(&index).copied().unwrap_or(0), before)
                });

                let rows = table.snapshot_rows.saturating_sub(*from).saturating_add(*before);
                snapshots.read(name.clone(), rows, live);
                counts.push((name.clone(), rows, live));

                if !live && rows > 0 {
                    reporter.begun.insert(index, (name.clone(), rows));
                } else {
                    reporter.begun.remove(&index);
                }
                if live {
                    reporter.reading.remove(&index);
                    reporter.read_before.insert(index, table.snapshot_rows);
                }
            }
            snapshots.sample(Time::now());
        });

        session.board.proofs(|proofs| {
            for (table, rows, live) in counts {
                if live { proofs.reads.ended(&table, now) } else { proofs.reads.read(table, rows, now) }
            }
        });

        if !reporter.begun.is_empty()
            && (now.saturating_duration_since(reporter.kept) >= KEEP || self.shutdown.has_begun())
        {
            reporter.kept = now;
            store.set_metadata(MetadataKey::SnapshotRows, &reporter.begun.values().collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Records the gaps with which the run ends, as `status` would show them.
    pub(super) fn report_open_gaps(&mut self) {
        let mut tables = Tables::default();
        let mut gaps = Vec::from_iter(self.watermarks.marks.gap());
        gaps.extend(self.core.session.board.source_gap());
        gaps.extend(self.core.preparer.released.iter().filter_map(released::refusal));
        tables.note_gaps(self.core.dispatcher.topology(), gaps);
        self.core.session.open_gaps = tables.open_gaps().cloned().collect();
    }

    /// Updates all shared status data, including the per-table status.
    pub(super) fn report_tables(&mut self, now: Instant) -> Result<(), RunError> {
        self.pulse(now);
        self.report_snapshots(now)?;
        self.remnants.update(&mut self.core, now)?;
        self.missing.update(&mut self.core, now)?;
        self.list_old_forms(now)?;

        let reporter = &self.core.reporter;
        let board = &self.core.session.board;
        let mut tables = self.table_states();

        let first_snapshots: Vec<_> = self.core.store.metadata(MetadataKey::FirstSnapshots)?.unwrap_or_default();
        tables.note_states(self.core.dispatcher.topology(), &first_snapshots);
        tables.note_shards(self.core.dispatcher.topology());
        for (name, retrying) in &self.core.background.not_added {
            if let Some(table) = tables.find(&name.to_string()) {
                table.reason = Some(retrying.reason.clone());
            }
        }
        tables.note_waits(self.core.dispatcher.topology(), &self.tasks, now);

        let mut gaps = Vec::from_iter(self.watermarks.marks.gap());
        gaps.extend(self.core.preparer.released.iter().filter_map(released::refusal));
        tables.note_gaps(self.core.dispatcher.topology(), gaps);

        for (index, captured) in self.core.dispatcher.tables() {
            let Some(table) = tables.find(&self.core.dispatcher.table_name(index)) else { continue };
            let counts = reporter.counts(&self.core.dispatcher, index, &self.core.session.totals);
            let targets =
                captured.groups.iter().flat_map(|group| &group.targets).filter_map(|i| self.core.dispatcher.target(*i));
            let ages =
                targets.filter_map(|t| reporter.freshness.behind_since(t.no)).map(|since| Time::now().since(since));
            table.changes = Some(counts.changes);
            table.zero_dates = self.core.session.totals.zero_dates.of(&table.table);
            table.last_change = counts.last_change;
            table.lag_seconds = ages.reduce(f64::max);
            table.snapshot_percent =
                reporter.reading.get(&index).and_then(|(name, ..)| board.snapshots(|all| all.percent_of(name)));
        }

        for mut target in self.core.dispatcher.topology().quarantined() {
            if let Some(wait) = target.resumable.and_then(|no| self.resumer.explain_wait(no)) {
                target.advice = format!("{wait} If it stays quarantined: {}", target.advice);
            }
            tables.quarantine(target);
        }
        for (name, count) in self.core.sink.errors().into_iter().flat_map(ErrorLog::counts) {
            if let Some(table) = tables.find(&name) {
                table.bad_values = Some(count);
            }
            tables.bad_values = tables.bad_values.saturating_add(count);
        }
        for (name, count) in self.core.sink.errors().into_iter().flat_map(ErrorLog::earlier_counts) {
            if tables.find(&name).is_some() {
                tables.earlier_bad_values.insert(name, count);
            }
        }

        tables.note_verification(self.core.verifier.results());
        tables.cascades = self.cascade_status();
        tables.note_clear_text(self.core.background.clear_text.exposures(), self.core.dispatcher.topology());
        tables.note_hidden(self.core.store, self.core.dispatcher.topology())?;
        tables.note_old_forms(self.core.store)?;
        tables.dismissed = self.core.store.metadata(MetadataKey::Dismissed)?.unwrap_or_default();
        let owners = self.core.preparer.claims.iter().flat_map(|claims| claims.tables());
        tables.target_owners = owners
            .map(|of| TargetOwners { target: of.table.to_string(), pipelines: of.names, conflict: of.conflict })
            .collect();

        if let Sink::Doris(doris) = &mut self.core.sink {
            tables.warnings = doris.tablets.warnings();
        }
        tables.warnings.extend(self.remnants.known.warnings(self.core.dispatcher.topology()));
        tables.warnings.extend(self.watermarks.problem().or_else(|| self.core.sink.freshness()?.rejection()));
        if let Some((privilege, object)) = self.stream.missing_privilege {
            let grant = self.core.dispatcher.topology().account().grant(privilege, object);
            tables.warnings.push(format!("the lag omits the source's own delay. Run: {grant}"));
        }
        let tracker = self.core.dispatcher.xa_tracker();
        tables.warnings.extend(
            tracker.blocking().map(|xid| {
                format!("snapshots wait until the prepared XA transaction {xid} is committed or rolled back")
            }),
        );
        tables.warnings.extend(tracker.missed().map(super::stream::xa::missed_warning));
        tables.warnings.extend(self.xa.warning());
        tables.warnings.extend(self.core.verifier.unfinished_erasures());
        tables.warnings.extend(released::warnings(self.core.store, self.core.dispatcher.topology())?);
        tables.warnings.extend(crate::status::reloads::warnings(self.core.dispatcher.topology()));
        tables.warnings.extend(crate::status::fallbacks::warning(self.core.dispatcher.topology()));

        tables.throttled = self.throttle.reason();
        tables.concurrency = self.core.sink.doris().map(|doris| doris.flights.concurrency().bulk());
        tables.lookups = Some(self.core.session.lookups).filter(|lookups| *lookups > 0);
        tables.looking_up = self.core.mirrors_looking_up();
        tables.bottleneck = super::bottleneck::find(self);
        board.set_tables(tables);
        Ok(())
    }
}
