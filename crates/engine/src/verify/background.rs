//! Decides which targets background verification compares next: those in doubt, and those whose period is over.
//!
//! Every target that is due enters the first queue, whose task passes a larger table on to the queue of its size. Each
//! queue has its own task and tap, so a table waits only for tables of a similar size, and only a target in doubt
//! interrupts a pass. The queues share one rate limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::Instant;

use crate::checkpoint::Doubt;
use crate::config::verification::Schedule;
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::{Lane, QUEUES};
use crate::notice::{Notice, NoticeKind};
use crate::status::Board;
use crate::verify::link::Setup;
use crate::verify::report::{Options, Stage, TargetReport, now};
use crate::verify::state::{Slot, State};
use crate::verify::{Verifier, subject};

/// How often idle queues are started.
const TICK: Duration = Duration::from_secs(1);
/// What each table adds to the pause between two searches for due targets, and the longest pause.
const SEARCH: (Duration, Duration) = (Duration::from_millis(2), Duration::from_secs(30));
/// The first queue is filled up to this length, since the queues are saved.
const BATCH: usize = 200;

/// The time for which a table of the first queue may be read: a hundredth of the period, within these limits.
const SMALL_SECONDS: (u64, u64) = (2, 200);
/// The same in rows, without a rate limit.
const SMALL_ROWS: u64 = 1_000_000;
/// The tables of each queue may be this many times as large as those of the one before.
const GROWTH: u64 = 30;

/// Tells this process from others, also across the restarts of its run.
pub(super) static PROCESS: LazyLock<u64> = LazyLock::new(|| fastrand::u64(..));

/// The queue for a table with this many rows.
pub(super) fn queue_for(rows: u64, schedule: Option<Schedule>) -> usize {
    let mut limit = match schedule.filter(|it| it.rows_per_second > 0) {
        Some(Schedule { every, rows_per_second }) => {
            rows_per_second.saturating_mul((every.as_secs() / 100).clamp(SMALL_SECONDS.0, SMALL_SECONDS.1))
        }
        None => SMALL_ROWS,
    };

    for queue in 0..QUEUES - 1 {
        if rows <= limit {
            return queue;
        }
        limit = limit.saturating_mul(GROWTH);
    }
    QUEUES - 1
}

pub(super) struct Timers {
    next_tick: Option<Instant>,
    next_search: Option<Instant>,
    /// Whether the last search has found more due targets than fit into the first queue.
    has_more: bool,
    /// The topology's count of changes to doubts, at the last search.
    doubt_changes: u64,
    /// When the state may next be copied for a takeover, and how often it had been saved at the last copy.
    copied: Option<(Instant, u64)>,
}

impl Default for Timers {
    /// Without doubts, the first search waits, so that its statements do not delay the first commit.
    fn default() -> Self {
        let next_search = Instant::now().checked_add(TICK);
        Self { next_tick: None, next_search, has_more: false, doubt_changes: 0, copied: None }
    }
}

fn search_pause(dispatcher: &Dispatcher) -> Duration {
    let tables = u32::try_from(dispatcher.topology().sources().count()).unwrap_or(u32::MAX);
    SEARCH.0.saturating_mul(tables).min(SEARCH.1)
}

impl State {
    /// Gives the queues the options that now apply. Progress is kept if the work is the same.
    pub(super) fn apply_options(&mut self) {
        let options = self.periodic().cloned().unwrap_or_default();
        let is_periodic = options.every.is_some();
        let is_stale = |old: &Options| !old.is_same_work(&options) || old.every.is_some() && !is_periodic;
        if self.queues.iter().flatten().any(|sweep| is_stale(&sweep.options)) {
            self.dequeue(|report| report.outcome.doubt.is_none());
        }

        for queue in 0..QUEUES {
            if let Some(sweep) = self.slot(Slot::Queue(queue)).filter(|sweep| sweep.options != options) {
                sweep.options = options.clone();
                self.retire_task(Lane::Background(queue));
                self.proofs.forget_problems();
            }
        }
    }
}

/// The targets in doubt that can be compared now, and whose turn it is. Discards the passes that began before a doubt.
fn doubted(state: &mut State, dispatcher: &Dispatcher, setup: &Setup) -> Vec<(TargetReport, Doubt)> {
    let topology = dispatcher.topology();
    let mut doubts = BTreeMap::new();
    for (table, target, doubt) in topology.in_doubt().filter(|(.., doubt)| !doubt.must_ask) {
        // A repair would hide that a replaced table had a gap.
        let gap = topology.source(table).ok().and_then(|source| source.notes.target(&target.name).gap);
        if gap.is_none_or(|gap| !gap.is_suspected) {
            doubts.insert((table.to_string(), target.name.to_string()), doubt);
        }
    }
    if doubts.is_empty() {
        return Vec::new();
    }

    let doubt_of = |report: &TargetReport| doubts.get(&(report.table.clone(), report.target.clone())).copied();
    state.dequeue(|report| doubt_of(report).is_some_and(|doubt| report.outcome.doubt != Some(doubt.id)));

    let mut due = Vec::new();
    for mut report in subject::list(dispatcher, setup, &[]).0 {
        let Some(doubt) = doubt_of(&report) else { continue };
        if report.outcome.stage == Stage::Open && (!doubt.has_failed || state.proofs.is_retry_due(&report, now())) {
            report.outcome.doubt = Some(doubt.id);
            due.push((report, doubt));
        }
    }
    due
}

/// Logs the comparisons that doubts have queued, and makes them a recent event.
fn announce(doubted: &[(TargetReport, Doubt)], board: &Board) {
    let mut by_cause = BTreeMap::<_, Vec<_>>::new();
    for (report, doubt) in doubted.iter().filter(|(_, doubt)| !doubt.has_failed) {
        by_cause.entry(doubt.cause.text()).or_default().push(report);
    }

    for (cause, reports) in by_cause {
        let notice = |what: &str| Notice::new(NoticeKind::Verification, format!("comparing {what} after {cause}"));
        if let [TargetReport { table, target, .. }] = reports.as_slice() {
            tracing::info!(table, target, "comparing the table with Doris after {cause}");
            board.record(notice(target).of_table(table));
        } else {
            tracing::info!(targets = reports.len(), "comparing the tables with Doris after {cause}");
            board.record(notice(&format!("{} targets", reports.len())));
        }
    }
}

/// The targets whose period is over. Also notes the targets that these settings never allow to be verified.
fn periodic(state: &mut State, dispatcher: &Dispatcher, setup: &Setup) -> Vec<TargetReport> {
    let Some(options) = state.periodic() else { return Vec::new() };
    let every = options.every.unwrap_or_default();
    let (all, _) = subject::list(dispatcher, setup, &options.tables);

    let mut due = Vec::new();
    for report in all {
        match &report.outcome.stage {
            Stage::Open if state.proofs.is_due(&report, every, now()) => due.push(report),
            Stage::Refused(why) if !subject::is_temporary(why) => state.proofs.note_problem(&report, why),
            _ => {}
        }
    }

    // If the rate is too low for the period, the targets still take turns.
    due.sort_by_key(|report| (!state.proofs.is_first(report), state.proofs.last_began(report)));
    due
}

impl Verifier {
    /// Queues the targets that are due, and starts the tasks of the queues.
    pub(super) fn schedule(&mut self, dispatcher: &Dispatcher) {
        let time = Instant::now();
        let Some(setup) = self.setup.as_ref().filter(|_| self.timers.next_tick <= Some(time)) else { return };
        self.timers.next_tick = time.checked_add(TICK);

        let mut state = self.shared.lock();
        let is_starved = self.timers.has_more && !state.has_work(Lane::Background(0));
        let doubt_changes = dispatcher.topology().doubt_changes();
        let has_new_doubt = core::mem::replace(&mut self.timers.doubt_changes, doubt_changes) != doubt_changes;
        if is_starved || has_new_doubt || self.timers.next_search <= Some(time) {
            self.timers.next_search = time.checked_add(search_pause(dispatcher));

            let mut urgent = doubted(&mut state, dispatcher, setup);
            let mut due = if urgent.is_empty() { periodic(&mut state, dispatcher, setup) } else { Vec::new() };

            let queued = state.queues.iter().flatten().flat_map(|sweep| &sweep.targets);
            let queued = BTreeSet::from_iter(queued.map(TargetReport::name));
            urgent.retain(|(report, _)| !queued.contains(&report.name()));
            due.retain(|report| !queued.contains(&report.name()));

            let first = state.slot(Slot::Queue(0)).map_or(&[][..], |sweep| sweep.unfinished());
            let urgent_room = BATCH.saturating_sub(first.iter().filter(|it| it.outcome.doubt.is_some()).count());
            let room = BATCH.saturating_sub(first.len());
            let room = room.max(due.iter().filter(|report| state.proofs.is_first(report)).count().min(BATCH));
            self.timers.has_more = due.len() > room || urgent.len() > urgent_room;

            urgent.truncate(urgent_room);
            announce(&urgent, &setup.board);
            for report in urgent.into_iter().map(|(report, _)| report).chain(due.into_iter().take(room)) {
                state.enqueue(0, report);
            }
        }

        let mut stale = Vec::new();
        for lane in (0..QUEUES).map(Lane::Background) {
            let running = lane.of(&mut self.tasks).as_ref().map(|task| task.id);
            if running != Some(state.task(lane)) && (running.is_some() || state.has_work(lane)) {
                stale.push(lane);
            }
        }
        drop(state);
        stale.into_iter().for_each(|lane| self.restart(lane));
    }

    /// Searches for due targets at once.
    pub(super) const fn reschedule(&mut self) {
        self.timers.next_tick = None;
        self.timers.next_search = None;
    }

    /// Ends the comparisons of targets whose doubt the user has accepted.
    pub(crate) fn drop_settled_doubts(&mut self, dispatcher: &Dispatcher) {
        let doubted = dispatcher.topology().in_doubt().map(|(table, it, _)| (table.to_string(), it.name.to_string()));
        let doubted = BTreeSet::from_iter(doubted);
        let is_settled = |report: &TargetReport| !doubted.contains(&(report.table.clone(), report.target.clone()));

        let mut state = self.shared.lock();
        let is_periodic = state.periodic().is_some();
        state.dequeue(|report| is_settled(report) && (report.outcome.doubt.is_some() || !is_periodic));
        drop(state);
        self.reschedule();
    }

    /// Returns what a standby needs to continue, if that has changed and was not returned recently.
    pub(crate) fn changed_progress(&mut self, dispatcher: &Dispatcher, is_stopping: bool) -> Option<State> {
        let time = Instant::now();
        if !is_stopping && self.timers.copied.is_some_and(|(next, _)| time < next) {
            return None;
        }

        let state = self.shared.lock();
        let earlier = self.timers.copied.map_or(0, |(_, saves)| saves);
        self.timers.copied = time.checked_add(search_pause(dispatcher).max(TICK)).map(|next| (next, state.saves));
        (state.saves != earlier).then(|| state.portable())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_waits_only_for_tables_of_a_similar_size() {
        let weekly = Some(Schedule { every: Duration::from_secs(7 * 86_400), rows_per_second: 5000 });
        let sizes = [0, 1_000_000, 1_000_001, 30_000_000, 1_000_000_000];
        assert_eq!(sizes.map(|rows| queue_for(rows, weekly)), [0, 0, 1, 1, 2]);
        assert_eq!(sizes.map(|rows| queue_for(rows, None)), [0, 0, 1, 1, 2]);

        let quick = Some(Schedule { every: Duration::from_secs(5), rows_per_second: 200 });
        assert_eq!([20, 5000, 120_000].map(|rows| queue_for(rows, quick)), [0, 1, 2]);
    }
}
