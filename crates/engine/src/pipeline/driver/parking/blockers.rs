//! Decides which tables are parked. This is the only place where a table's wait is limited, whatever its cause.
//!
//! A table can block a cursor in three ways: its statement waits for Doris or for the source's catalog, its rows fill
//! the memory, or they fill the disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::catch_up::CatchUp;
#[cfg(feature = "mutants")]
use super::random_parking::RandomParking;
use crate::clock::unix_seconds;
use crate::dispatch::CursorId;
use crate::pipeline::driver::Core;
use crate::pipeline::driver::stream::questions::UNANSWERED;
use crate::sink::index::{TableIndex, TargetIndex};

use super::budget::Budget;
use super::burst::Burst;
use crate::checkpoint::parking::Floor;
use crate::delivery::EpochRecord;
use crate::error::RunError;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::status::Time;

/// The waiting rows of a table can become one load, and Doris 2.1 accepts at most 10 GiB by default.
const MAX_WAITING_BYTES: usize = 4_000_000_000;
/// Fewer waiting bytes are not worth discarding.
const FEW_BYTES: usize = 256 << 10;
/// A restart parks the tables that have waited for this many seconds.
const LONG_WAIT: f64 = 10.0;
/// The least time between two epochs that close early for parked tables.
const HURRY: Duration = Duration::from_secs(1);

const UNCOMMITTED: &str = "a statement had to wait for its earlier changes";

pub(in crate::pipeline::driver) struct Blocking {
    /// The budgets of the main and of the catch-up cursor.
    budgets: [Budget; 2],
    /// Whether nothing may be read or spilled until rows are discarded.
    pub(in crate::pipeline::driver) lacks_disk: bool,
    pub(in crate::pipeline::driver) burst: Burst,
    hurried: Option<Instant>,
    #[cfg(feature = "mutants")]
    random: Option<RandomParking>,
}

impl Blocking {
    pub(in crate::pipeline::driver) fn new(now: Instant) -> Self {
        Self {
            budgets: [Budget::new(now), Budget::new(now)],
            lacks_disk: false,
            burst: Burst::new(now),
            hurried: None,
            #[cfg(feature = "mutants")]
            random: RandomParking::from_environment(now),
        }
    }

    /// Parks the tables that block a cursor beyond its budget. Runs in every iteration of the loop.
    pub(in crate::pipeline::driver) fn park_blockers(
        &mut self,
        run: &mut Core<'_>,
        catch_up: &mut CatchUp,
        max_bytes: usize,
        ending: bool,
        now: Instant,
    ) -> Result<(), RunError> {
        #[cfg(feature = "mutants")]
        if let Some(random) = &mut self.random {
            random.park(run, ending, now)?;
        }

        let waiting = waiting_rows(run);
        let mut all = Waiting::default();
        for rows in waiting.values() {
            all.add(rows.memory, rows.total);
        }
        let largest = |of: fn(&Waiting) -> usize| waiting.iter().map(|(table, rows)| (of(rows), *table)).max();

        self.lacks_disk = false;
        if all.total > FEW_BYTES
            && let Some((bytes, table)) = largest(|rows| rows.total)
        {
            // Sealing copies the spilled rows, and the memory's content may be spilled at any time.
            let needed = all.total.saturating_add(all.memory.saturating_mul(3)).saturating_add(16 << 20) as u64;
            if bytes > MAX_WAITING_BYTES
                || run.dispatcher.outputs_mut().spill_file().free_bytes().is_some_and(|free| free < needed)
            {
                self.lacks_disk = !discard(run, catch_up, table, "its waiting rows needed too much disk space", now)?;
            }
        }

        let largest_table = largest(|rows| rows.memory).filter(|_| all.memory > max_bytes / 2).map(|(_, table)| table);
        let held = statement_blockers(run, ending, CursorId::Main);
        let past = statement_blockers(run, ending, CursorId::CatchUp);
        let (main, cause) = if held.is_empty() && !ending {
            (run.dispatcher.questioned_tables(CursorId::Main), UNANSWERED)
        } else {
            (held, UNCOMMITTED)
        };

        // Parking helps nobody while Doris is unreachable, or if there is no other table.
        let helps = || {
            let topology = run.dispatcher.topology();
            !run.sink.doris().is_some_and(|doris| doris.is_unreachable())
                && (topology.has_pending()
                    || run.dispatcher.tables().any(|(table, _)| !main.contains(&table) && largest_table != Some(table)))
        };
        let is_blocked = (largest_table.is_some() || !main.is_empty()) && helps();

        let [main_budget, past_budget] = &mut self.budgets;
        let is_in_vain = |cursor| run.dispatcher.statement_waits_in_vain(cursor);
        let main_is_overdue = main_budget.is_exceeded(is_blocked, now) || is_in_vain(CursorId::Main);
        let past_is_overdue = past_budget.is_exceeded(!past.is_empty(), now) || is_in_vain(CursorId::CatchUp);

        if main_is_overdue && !main.is_empty() {
            run.park(&main, Some(cause))?;
            self.burst.add(now);
        }
        if past_is_overdue && !past.is_empty() {
            run.park(&past, Some(UNCOMMITTED))?;
        }
        if main_is_overdue && let Some(table) = largest_table {
            let cause = "its waiting rows filled the memory";
            let tables = [table].into();
            if all.memory <= (max_bytes / 4).saturating_mul(3) && run.can_save_scan(&tables) {
                run.park(&tables, Some(cause))?;
            } else {
                discard(run, catch_up, table, cause, now)?;
            }
        }
        Ok(())
    }

    /// Has the next epoch flush the parked tables that wait for one. Returns whether it should close early.
    pub(in crate::pipeline::driver) fn hurry_for_parked(&mut self, run: &mut Core<'_>, now: Instant) -> bool {
        if !run.dispatcher.has_parked()
            || !run.dispatcher.delivery().may_close()
            || self.hurried.is_some_and(|last| now.duration_since(last) < HURRY)
        {
            return false;
        }

        let dispatcher = &run.dispatcher;
        let clock = run.commits.clock(now);
        let tables = dispatcher.parked().map(|(table, _)| table).filter(|table| dispatcher.awaits_checkpoint(*table));
        let may_commit = |index: &TargetIndex| {
            dispatcher.target(*index).is_some_and(|t| !t.gate.holds_loads() && !dispatcher.delivery().is_late(t.no))
        };
        let all = tables.map(|table| dispatcher.target_indexes(table)).filter(|targets| targets.iter().all(may_commit));
        let targets = Vec::from_iter(all.flatten());

        for index in &targets {
            run.commits.hurry(&mut run.dispatcher, *index, clock);
            if let Some(target) = run.dispatcher.target_mut(*index) {
                target.dirty = true;
            }
        }

        self.hurried = Some(now);
        !targets.is_empty()
    }
}

/// The bytes of a table that wait for Doris, and that no closed epoch contains.
#[derive(Clone, Copy, Default)]
struct Waiting {
    memory: usize,
    total: usize,
}

impl Waiting {
    const fn add(&mut self, memory: usize, total: usize) {
        self.memory = self.memory.saturating_add(memory);
        self.total = self.total.saturating_add(total);
    }
}

/// The active targets that make no progress: their table in Doris is being changed, takes no loads, or is being
/// searched for deleted rows.
fn blocked_targets<'r>(run: &'r Core<'_>) -> impl Iterator<Item = (TargetIndex, &'r AttachedTarget)> {
    let stuck = run.commits.stuck.keys().chain(&run.commits.looking_up);
    let stuck = BTreeSet::from_iter(stuck.map(|no| run.dispatcher.delivery().lane(*no)));
    let is_any = !stuck.is_empty() || run.dispatcher.topology().is_altering();
    let active = run.dispatcher.outputs().active().take_while(move |_| is_any);
    active
        .filter(move |(_, t)| (t.gate.holds_loads() || stuck.contains(&t.lane())) && run.dispatcher.may_park(t.source))
}

fn waiting_rows(run: &Core<'_>) -> BTreeMap<TableIndex, Waiting> {
    let outputs = run.dispatcher.outputs();
    let mut tables = BTreeMap::<_, Waiting>::new();
    let mut lanes = BTreeMap::new();
    for (index, target) in blocked_targets(run) {
        tables.entry(target.source).or_default().add(outputs.memory_of(index), outputs.batch_bytes(index));
        if target.loads > 0 {
            lanes.insert(target.lane(), target.source);
        }
    }

    let Some(doris) = run.sink.doris().filter(|_| !lanes.is_empty()) else { return tables };
    for upload in doris.uploads().filter(|upload| upload.id.epoch == run.dispatcher.delivery().filling()) {
        if let Some(table) = lanes.get(&upload.lane) {
            tables
                .entry(*table)
                .or_default()
                .add(upload.weight(), usize::try_from(upload.body.size()).unwrap_or(usize::MAX));
        }
    }
    tables
}

/// The tables for which a cursor's pending statement waits. They are parked together, to apply it together.
fn statement_blockers(run: &Core<'_>, ending: bool, cursor: CursorId) -> BTreeSet<TableIndex> {
    let mut tables = BTreeSet::from_iter(run.dispatcher.statement_tables(cursor));
    let dispatcher = &run.dispatcher;
    let is_ready = |table: &TableIndex| {
        dispatcher.is_committed(*table)
            && !dispatcher.statement_waits_in_vain(cursor)
            && dispatcher.qualified_name(*table).is_ok_and(|name| dispatcher.is_ready(&name))
    };

    if tables.is_empty()
        || ending
        || tables.iter().all(is_ready) && (cursor == CursorId::CatchUp || dispatcher.statement_needs_no_epoch())
    {
        return BTreeSet::new();
    }

    tables.retain(|table| dispatcher.may_park(*table));
    tables
}

/// Parks a table, and discards its open rows if the binlog still has them. Returns whether it is parked.
fn discard(
    run: &mut Core<'_>,
    catch_up: &mut CatchUp,
    table: TableIndex,
    cause: &str,
    now: Instant,
) -> Result<bool, RunError> {
    run.settle_output()?;
    let dispatcher = &run.dispatcher;
    let tables = run.dispatcher.with_shared_loads([table].into());
    let Some(binlogs) = catch_up.binlogs(&run.preparer, dispatcher, now) else { return Ok(false) };

    let is_logged = |table: &TableIndex| {
        dispatcher.may_park(*table)
            && !dispatcher.restart_point(*table).read_from.is_some_and(|from| binlogs.has_purged(&from))
    };

    if tables.iter().all(is_logged) {
        catch_up.discarded(dispatcher, &tables, now);
        run.rewind(tables, Some(cause))?;
    } else if dispatcher.is_partly_changed(table) {
        return Ok(false);
    } else {
        run.park(&[table].into(), Some(cause))?;
    }
    Ok(true)
}

impl Core<'_> {
    /// What a restart from `record` needs in order to park the tables that have waited long.
    pub(in crate::pipeline::driver) fn floor(&self, record: &EpochRecord) -> Option<Floor> {
        let is_old = |t: &&AttachedTarget| {
            self.reporter.freshness.behind_since(t.no).is_some_and(|since| Time::now().since(since) > LONG_WAIT)
        };
        let waiting = Vec::from_iter(blocked_targets(self).map(|(_, t)| t).filter(is_old));

        let as_of = waiting
            .iter()
            .filter_map(|t| Duration::try_from_secs_f64(self.reporter.freshness.behind_since(t.no)?.0).ok())
            .min();
        // A table that has rejoined can hold back the XA state of `record`, but it has its own.
        let as_of = as_of.map(|time| time.as_secs()).or_else(|| self.dispatcher.has_parked().then(unix_seconds))?;
        Some(self.dispatcher.floor(record, &waiting.iter().map(|t| t.source).collect(), as_of))
    }
}
