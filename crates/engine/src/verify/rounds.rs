//! Schedules and runs the rounds that replicate foreign key cascades. A round repairs the upsert targets of one table.
//!
//! Each running round occupies a *lane*: one of a fixed number of slots, each with its own tap.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use millstream_binlog::Column;
use millstream_doris_sink::Mode;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::cascades::Work;
use crate::config::SnapshotMode;
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::LANES;
use crate::dispatch::verify::Lane;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::ddl::is_timestamp;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::TargetIndex;
use crate::tasks::Retrying;
use crate::topology::{FailureScope, TargetFailure};
use crate::verify::context::Context;
use crate::verify::link::{Call, Halt, Link, Setup, Stream};
use crate::verify::report::{Options, Outcome, TargetReport};
use crate::verify::state::{Progress, Shared, Slot, Sweep};
use crate::verify::upsert::Left;
use crate::verify::{Verifier, subject, upsert};

/// The pause after a round of cascade repairs, as a multiple of its duration. This keeps rounds a small part of the
/// server load.
const REST_FACTOR: u32 = 10;
/// The pause after a repair round grows with the round's duration, counting at most this much per row. Any further time
/// is attributed to an outage, a paused pipeline or a slow load.
const MAX_TIME_PER_ROW: Duration = Duration::from_micros(200);

const LEAST_REST: Duration = Duration::from_secs(1);
/// A comparison of a whole mirror may start a rebuild, which briefly locks the source table.
const LEAST_MIRROR_REST: Duration = Duration::from_secs(60);
const MOST_REST: Duration = Duration::from_secs(10);
/// For a repair round with at least this many rows, `MAX_TIME_PER_ROW` does not apply, so that a throttled or busy
/// source gets a longer pause.
const MANY_ROWS: u64 = 100_000;
/// A table's upsert targets are quarantined after the source or Doris has rejected the queries of its cascade repairs
/// for this long.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
/// The shorter timeout for a run that is only waiting for rounds before it exits.
const SHUTDOWN_RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of consecutive failed rounds before a warning is logged. Single failures are normal while a table is
/// altered.
const WARN_AFTER: u32 = 5;

/// A repair round starts only after the running ones have run for this long, so that the source normally serves one at
/// a time.
const HEAD_START: Duration = Duration::from_secs(1);
/// If no further round can start, a round that has waited this long for a load is aborted to make room.
const STUCK: Duration = Duration::from_secs(5);

/// A round's result: the number of rows read by full comparisons and large lookups, or `None` if small lookups by value
/// were enough.
type Ended = Result<Option<u64>, Halt>;

/// The pause after a round that compared a whole table.
fn rest_after_comparing(duration: Duration, rows: u64) -> Duration {
    let work = duration.min(MAX_TIME_PER_ROW.saturating_mul(u32::try_from(rows).unwrap_or(u32::MAX)));
    if rows >= MANY_ROWS { duration } else { work }.saturating_mul(REST_FACTOR).max(LEAST_REST)
}

struct Round {
    table: QualifiedName,
    began: Instant,
    /// The last time at which the round was not waiting for a load.
    active: Instant,
    is_whole: bool,
    handle: JoinHandle<Ended>,
    calls: mpsc::UnboundedReceiver<Call>,
    call: Option<Call>,
    ended: Option<Ended>,
}

impl Drop for Round {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// The earliest times for a table's next round of cascade repairs.
#[derive(Clone, Default)]
struct Pace {
    lookup: Option<Instant>,
    compare: Option<Instant>,
    /// The end of the backoff after a failure. It applies even while `verify` or a shutdown is waiting.
    retry: Option<Instant>,
    failures: u32,
    refused_since: Option<Instant>,
    retrying: Option<Retrying>,
}

#[derive(Default)]
pub(super) struct Rounds {
    /// The repair round that runs in each concurrency slot, if any.
    running: [Option<Round>; LANES],
    paces: BTreeMap<QualifiedName, Pace>,
}

impl Round {
    async fn next(round: &mut Option<Self>) {
        let Some(round) = round.as_mut().filter(|round| round.ended.is_none()) else {
            return core::future::pending().await;
        };
        match round.calls.recv().await {
            Some(call) => round.call = Some(call),
            None => round.ended = Some((&mut round.handle).await.unwrap_or_else(|e| Err(Halt::Failed(e.to_string())))),
        }
    }
}

impl Rounds {
    pub(super) fn is_busy(&self) -> bool {
        self.running.iter().any(Option::is_some)
    }

    /// Waits until a round sends a call to the main loop, or exits. Cancel-safe.
    pub(super) async fn next(&mut self) {
        if !self.is_busy() {
            return core::future::pending().await;
        }
        select_all(self.running.iter_mut().map(|round| Box::pin(Round::next(round)))).await;
    }

    /// Returns a free concurrency slot for a new repair round, aborting a stuck round if necessary. `None` if no round
    /// may start yet.
    fn free_lane(&mut self, dispatcher: &mut Dispatcher, now: Instant) -> Option<Lane> {
        if self.running.iter().flatten().any(|round| now.duration_since(round.began) < HEAD_START) {
            return None;
        }
        let lane = Lane::rounds().min_by_key(|lane| lane.of(&mut self.running).as_ref().map(|round| round.active))?;
        let slot = lane.of(&mut self.running);
        if let Some(stuck) = slot.take_if(|round| now.duration_since(round.active) > STUCK) {
            dispatcher.cascades_mut().abort(&stuck.table);
            self.paces.entry(stuck.table.clone()).or_default().retry = now.checked_add(SHUTDOWN_RETRY_TIMEOUT);
        }
        slot.is_none().then_some(lane)
    }

    fn ended(&mut self, round: &Round, ended: Ended, dispatcher: &mut Dispatcher, patience: Duration) {
        let table = &round.table;
        let now = Instant::now();
        let pace = self.paces.entry(table.clone()).or_default();
        let halt = match ended {
            Ok(rows) => {
                let duration = now.duration_since(round.began);
                tracing::debug!(%table, ?duration, rows, "a cascade round has ended");
                pace.failures = 0;
                pace.refused_since = None;
                pace.retrying = None;
                if let Some(rows) = rows {
                    let is_mirror = upsert_targets(dispatcher, table).iter().any(|(_, it)| it.kind().is_mirror());
                    let least = if is_mirror { LEAST_MIRROR_REST } else { LEAST_REST };
                    pace.compare = now.checked_add(rest_after_comparing(duration, rows).max(least));
                    if !round.is_whole {
                        // This lookup was large or fell back to a full comparison. The next one probably will too, so
                        // it gets the same pause.
                        pace.lookup = pace.compare;
                    }
                } else {
                    pace.lookup = now.checked_add(duration.saturating_mul(REST_FACTOR).clamp(LEAST_REST, MOST_REST));
                }
                return dispatcher.cascades_mut().finish(table);
            }
            Err(halt) => halt,
        };
        dispatcher.cascades_mut().abort(table);
        pace.retry = now.checked_add(Duration::from_millis(250_u64.saturating_mul(1 << pace.failures.min(7))));
        pace.failures = pace.failures.saturating_add(1);
        let (reason, is_temporary) = match halt {
            Halt::Away(reason) | Halt::Changed(reason) => (reason, true),
            Halt::Failed(reason) | Halt::Final(reason) | Halt::Schema(reason) => (reason, false),
        };
        // Strip key values from the error text. A transient error quotes them; other errors have them after the first
        // colon.
        let cause = reason.split(if is_temporary { " '" } else { ":" }).next().unwrap_or_default();
        let advice = "run `millstream verify` on the table to see the error";
        let (task, remedy) = if dispatcher.cascades().is_reread(table) {
            ("apply changed keys", "set binlog_row_image = FULL")
        } else {
            ("apply foreign key cascades", "set cascades = \"ignore\" for it")
        };
        let text = format!("cannot {task}: {cause}");
        pace.retrying = Some(Retrying::after(pace.retrying.as_ref(), text, round.began));
        tracing::debug!(%table, cause, failures = pace.failures, "a cascade round has failed");
        if pace.failures == WARN_AFTER {
            tracing::warn!(%table, cause, "cannot {task}; retrying. For details, {advice}");
        }
        if is_temporary || now.duration_since(*pace.refused_since.get_or_insert(now)) < patience {
            return;
        }
        self.paces.remove(table);
        let text =
            format!("cannot {task} to {table}, because its rows cannot be compared ({cause}); {advice}, or {remedy}");
        let repaired = upsert_targets(dispatcher, table).into_iter().filter(|(_, it)| !is_in_snapshot(dispatcher, it));
        for target in repaired.map(|(index, _)| index).collect::<Vec<_>>() {
            // `FailureScope::Destination` triggers an automatic rebuild of the target, which also removes the stale rows.
            let failure =
                TargetFailure { why: StopReason::Statement, text: text.clone(), cause: FailureScope::Destination };
            dispatcher.outputs_mut().fail(target, failure, None);
        }
        dispatcher.note_missed_repair(table, Vec::new(), crate::checkpoint::DoubtCause::Cascades);
    }
}

/// The upsert targets of a table that receive rows, with their indexes.
fn upsert_targets<'d>(dispatcher: &'d Dispatcher, table: &QualifiedName) -> Vec<(TargetIndex, &'d AttachedTarget)> {
    let all = dispatcher
        .find_table(&table.database, &table.table)
        .map(|table| dispatcher.target_indexes(table))
        .unwrap_or_default();
    let all = all.into_iter().filter_map(|index| Some((index, dispatcher.target(index)?)));
    all.filter(|(_, target)| target.mode.has_unique_key()).collect()
}

fn is_in_snapshot(dispatcher: &Dispatcher, target: &AttachedTarget) -> bool {
    !dispatcher.merge().is_live(target.group)
}

fn is_ready(dispatcher: &Dispatcher, target: &AttachedTarget) -> bool {
    (dispatcher.topology().is_feed(target.no) || !subject::is_being_read(dispatcher, target))
        && dispatcher.is_steady(target)
}

/// Whether an upsert target contains, or is about to receive, every row that the source table had at the stream's
/// position.
fn is_traceable(dispatcher: &Dispatcher, setup: &Setup, table: &QualifiedName) -> bool {
    let is_complete = |(_, target): &(TargetIndex, &AttachedTarget)| {
        // `keep_deleted` flags a row as deleted outside of any checkpoint, so a crash could lose track of the cascades
        // from that row.
        target.mapping.shape().is_none_or(|shape| shape.filter.is_none() && shape.keep_deleted.is_none())
            && !target.kind().is_mirror()
            && !subject::is_being_read(dispatcher, target)
            && dispatcher.table(target.source).is_some_and(|t| !t.access.sql.is_filtered())
    };
    setup.config.snapshot.mode != SnapshotMode::Never && upsert_targets(dispatcher, table).iter().any(is_complete)
}

/// Whether a column is excluded or masked in any target. Its values must then appear neither in the state nor in a
/// query.
fn is_withheld(dispatcher: &Dispatcher, table: &QualifiedName, column: &str) -> bool {
    let Some(index) = dispatcher.find_table(&table.database, &table.table) else { return false };
    let ordinal =
        dispatcher.table(index).and_then(|t| t.schema.columns.iter().position(|c| c.name.to_lowercase() == column));
    let mut targets = dispatcher.target_indexes(index).into_iter().filter_map(|target| dispatcher.target(target));
    targets.any(|target| ordinal.and_then(|ordinal| target.mapping.ordinal(ordinal)).is_none())
}

async fn run(link: Link, targets: Vec<TargetReport>, work: Work) -> Ended {
    let mut rows = None::<u64>;
    for report in targets {
        let options = Options { rows_per_second: link.setup.config.snapshot.rows_per_second, ..Options::default() };
        let shared = Shared::unsaved(&link.setup.config.state_dir, Sweep::new(options.clone(), vec![report.clone()]));
        let progress = Progress { shared: Arc::new(shared), task: 0, slot: Slot::Check };
        let mut context = Context::new(link.clone(), progress, options);
        let described = context.describe(&report).await?;
        let left = if work.whole {
            Left::Anything
        } else {
            Box::pin(upsert::repair_suspects(&mut context, &described, &work)).await?
        };
        if context.looked_up >= MANY_ROWS {
            rows = rows.max(Some(context.looked_up));
        }
        if left != Left::Nothing {
            context.omits_rows =
                left == Left::StaleRows || !(work.lacks_rows() || may_add_rows(&described.subject, &work));
            Box::pin(upsert::sweep(&mut context, described)).await?;
            rows = Some(rows.unwrap_or(0).saturating_add(context.progress.with(|outcome, _| outcome.rows())));
        }
    }
    Ok(rows)
}

/// Whether a cascade can change a row's key in the target, or make the row match the target's filter.
fn may_add_rows(subject: &subject::Subject, work: &Work) -> bool {
    let schema = &subject.table.schema;
    let placing =
        subject.mapping.shape().into_iter().flat_map(|shape| shape.placing_inputs()).chain(schema.key.iter().copied());
    let may_change = |column: &Column| {
        work.updated.contains_key(&column.name.to_lowercase())
            || is_timestamp(column) && !work.repeated_hours.is_empty()
    };
    placing.filter_map(|at| schema.columns.get(at)).any(may_change)
}

impl Verifier {
    /// Why the latest attempts to repair a table's foreign key cascades have failed.
    pub(crate) fn failing_rounds(&self, table: &QualifiedName) -> Option<&Retrying> {
        self.rounds.paces.get(table)?.retrying.as_ref()
    }

    /// Advances the cascade rounds. Called in every iteration of the main loop, before tables are changed.
    ///
    /// `is_ending` means that the run is waiting for the rounds before it exits, so the pauses between rounds are
    /// skipped. Returns whether a round has ended, and the number of repaired rows.
    pub(crate) fn serve_rounds(&mut self, stream: &mut Stream<'_>, is_ending: bool) -> Result<(bool, u64), RunError> {
        let Some(setup) = self.setup.clone() else { return Ok((false, 0)) };
        let mut has_ended = false;
        check_traces(stream.dispatcher, &setup);
        for lane in Lane::rounds() {
            let slot = lane.of(&mut self.rounds.running);
            let Some(round) = slot else { continue };
            if lane.of(&mut self.loads.awaited).is_none() {
                round.active = Instant::now();
            }
            if let Some(call) = &mut round.call
                && call(stream, &mut self.loads)?
            {
                round.call = None;
            }
            if let Some((ended, round)) = round.ended.take().and_then(|ended| Some((ended, slot.take()?))) {
                *lane.of(&mut self.loads.awaited) = None;
                self.rounds.ended(
                    &round,
                    ended,
                    stream.dispatcher,
                    if is_ending { SHUTDOWN_RETRY_TIMEOUT } else { RETRY_TIMEOUT },
                );
                check_traces(stream.dispatcher, &setup);
                has_ended = true;
            }
        }
        if stream.at_boundary {
            for (table, is_whole) in stream.dispatcher.cascades().waiting() {
                self.begin_round(stream.dispatcher, &setup, table, is_whole, is_ending || self.loads.awaits_rounds);
            }
        }
        Ok((has_ended, core::mem::take(&mut self.loads.repaired)))
    }

    fn begin_round(
        &mut self,
        dispatcher: &mut Dispatcher,
        setup: &Arc<Setup>,
        table: QualifiedName,
        is_whole: bool,
        hurries: bool,
    ) {
        dispatcher.note_waiting_round(&table);

        let now = Instant::now();
        let pace = self.rounds.paces.get(&table).cloned().unwrap_or_default();
        let rest = if is_whole { pace.compare } else { pace.lookup };
        if pace.retry.max(rest.filter(|_| !hurries)) > Some(now) {
            return;
        }
        dispatcher.note_cascade_round(&table);
        let targets = upsert_targets(dispatcher, &table);
        let is_wanted = dispatcher.cascades().handles_cascades_of(&table) || dispatcher.cascades().is_reread(&table);
        let Some(source) = targets.first().map(|(_, target)| target.source).filter(|_| is_wanted) else {
            // No target needs these cascades. A target that is added later starts with a new snapshot.
            self.rounds.paces.remove(&table);
            return dispatcher.cascades_mut().discard(&table);
        };
        // A snapshot can take hours. The other targets, and the old table of a rebuild, do not wait for it.
        let (omitted, targets): (Vec<_>, Vec<_>) =
            targets.into_iter().partition(|(_, it)| is_in_snapshot(dispatcher, it));
        let omits_any = !omitted.is_empty();
        if targets.is_empty() || !targets.iter().all(|(_, target)| is_ready(dispatcher, target)) {
            return;
        }
        let report = |(_, target): &(TargetIndex, &AttachedTarget)| TargetReport {
            table: dispatcher.table_name(source),
            target: target.name(),
            mode: Mode::Upsert,
            outcome: Outcome::default(),
        };
        let targets = targets.iter().map(report).collect();
        let Some(lane) = self.rounds.free_lane(dispatcher, now) else { return };
        let Some(work) = dispatcher.cascades_mut().begin(&table) else { return };
        if omits_any {
            dispatcher.cascades_mut().postpone(&table);
        }
        tracing::debug!(%table, whole = work.whole, "a cascade round begins");
        dispatcher.overtake_tap(source);
        let (sender, calls) = mpsc::unbounded_channel();
        let handle = tokio::spawn(crate::tasks::supervised(run(
            Link { setup: Arc::clone(setup), calls: sender, lane },
            targets,
            work,
        )));
        *lane.of(&mut self.rounds.running) =
            Some(Round { table, began: now, active: now, is_whole, handle, calls, call: None, ended: None });
    }
}

fn check_traces(dispatcher: &mut Dispatcher, setup: &Setup) {
    let mut cascades = core::mem::take(dispatcher.cascades_mut());
    cascades.requeue(|table| upsert_targets(dispatcher, table).iter().any(|(_, it)| is_in_snapshot(dispatcher, it)));
    cascades.check_traces(|table| is_traceable(dispatcher, setup, table));
    cascades.withhold(|table, column| is_withheld(dispatcher, table, column));
    *dispatcher.cascades_mut() = cascades;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_time_does_not_lengthen_the_pause_after_a_round() {
        let rest = |seconds, rows| rest_after_comparing(Duration::from_secs(seconds), rows).as_secs();
        assert_eq!([rest(5, 1_000_000), rest(100, 1_000_000), rest(100, u64::MAX)], [50, 1000, 1000]);
        assert_eq!([rest(60, 0), rest(60, 300), rest(60, 10_000)], [1, 1, 20]);
    }
}
