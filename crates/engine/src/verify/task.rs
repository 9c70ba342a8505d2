//! The verification task of a lane. It verifies one target at a time, and decides after an error whether to retry or give
//! up.

use std::sync::Arc;
use std::time::{Duration, Instant};

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::Backoff;

use crate::checkpoint::Doubt;
use crate::dispatch::verify::Lane;
use crate::notice::{Notice, NoticeKind};
use crate::schema::storage;
use crate::status::Board;
use crate::text::plural;
use crate::verify::append::{self, JournalReader};
use crate::verify::context::Context;
use crate::verify::link::{Halt, Link};
use crate::verify::report::{Outcome, Stage, TargetReport, WAITING};
use crate::verify::results::FAILED;
use crate::verify::state::{Progress, Shared, Slot};
use crate::verify::subject::Subject;
use crate::verify::watch::BEHIND;
use crate::verify::{erase, gaps, schema, subject, upsert};

/// How long a target is retried without finishing a cell.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
/// In the background, the next target gets its turn after this long.
const TURN: Duration = Duration::from_secs(10);
/// How long the comparison of a single key may wait.
const ONE_KEY: Duration = Duration::from_secs(10);
/// The maximum number of retries after a server rejects a query.
const REFUSALS: u32 = 5;
/// In the background, at most this many targets are compared each second. Even an empty one costs a dozen queries.
const TARGETS_PER_SECOND: u64 = 10;

/// Runs the passes of a lane until it has no more work.
pub(crate) async fn run(link: Link, shared: Arc<Shared>, task: u64) {
    let progress = |slot| Progress { shared: Arc::clone(&shared), task, slot };
    if let Lane::Background(queue) = link.lane {
        return Box::pin(sweep(&link, &progress(Slot::Queue(queue)))).await;
    }

    if shared.lock().check_goes_first() {
        Box::pin(sweep(&link, &progress(Slot::Check))).await;
    }
    for slot in [Slot::Once, Slot::Check] {
        Box::pin(sweep(&link, &progress(slot))).await;
    }
}

async fn sweep(link: &Link, progress: &Progress) {
    let current = || {
        progress.state(|state| {
            let sweep = state.slot(progress.slot)?;
            let TargetReport { table, target, mode, outcome } = sweep.current()?;
            let outcome = Outcome { stage: outcome.stage.clone(), ..Outcome::default() };
            Some((
                sweep.options.clone(),
                TargetReport { table: table.clone(), target: target.clone(), mode: *mode, outcome },
            ))
        })
    };
    let Some((options, ..)) = current() else { return };
    let mut context = Context::new(link.clone(), progress.clone(), options);
    let mut journal = JournalReader::default();

    while let Some((_, report)) = current() {
        let mut stage = report.outcome.stage.clone();
        if stage == Stage::Open {
            let Some(ended) = Box::pin(sweep_or_explain(&mut context, &mut journal, &report)).await else { continue };
            stage = ended;
        }
        if context.options.erase.is_some() {
            progress.state(|state| {
                state.finish(progress.slot, stage);
                Some(())
            });
            erase::keep_receipt(&context);
            continue;
        }

        if report.outcome.stage == Stage::Open {
            // A repair that is running makes this result obsolete, and ends this task.
            context.yield_to_foreground().await;
            announce(progress, &report, &stage, &link.setup.board);
            gaps::settle(&context, &stage).await;
        }

        if progress.is_periodic() {
            let least = context.options.rows_per_second / TARGETS_PER_SECOND;
            context.throttle(least.saturating_sub(progress.with(|outcome, _| outcome.rows()))).await;
        }

        count_other_rows(link, progress).await;
        let stopped = stopped_at_end(link, progress).await;
        progress.state(|state| {
            state.finish(progress.slot, stage);
            state.slot(progress.slot).map(|sweep| sweep.note_stopped(stopped))
        });
        progress.save_if_cheap();
    }

    progress.shared.save();
    // This call also wakes the main loop, because the run may be waiting for this pass before it exits.
    let lane = link.lane;
    link.call(move |_, loads| Ok(Some(lane.of(&mut loads.awaited).take()))).await;
}

/// Records which rows of merged tables belong to other pipelines or to none. Does nothing before the last target of a
/// one-time pass.
async fn count_other_rows(link: &Link, progress: &Progress) {
    let verified = progress.state(|state| {
        let sweep = state.once.as_ref().filter(|sweep| sweep.at.saturating_add(1) == sweep.targets.len())?;
        sweep.options.condition.is_none().then(|| Vec::from_iter(sweep.targets.iter().map(|it| it.target.clone())))
    });
    if let Some(verified) = verified.filter(|_| progress.slot == Slot::Once) {
        let rows = super::owners::other_rows(&link.setup, &verified).await;
        progress.state(|state| state.once.as_mut().map(|sweep| sweep.other_rows = rows));
    }
}

/// Returns the selected targets that are now quarantined or no longer replicated. Empty except at the last target of a
/// one-time pass.
async fn stopped_at_end(link: &Link, progress: &Progress) -> Vec<TargetReport> {
    let names = progress.state(|state| {
        let sweep = state.running().filter(|sweep| sweep.at.saturating_add(1) == sweep.targets.len())?;
        sweep.options.condition.is_none().then(|| sweep.options.tables.clone())
    });
    let Some(names) = names.filter(|_| progress.slot == Slot::Once) else { return Vec::new() };
    let setup = Arc::clone(&link.setup);
    let all = link.call(move |stream, _| Ok(Some(subject::list(stream.dispatcher, &setup, &names).0)));
    all.await.into_iter().filter(subject::is_stopped).collect()
}

/// Logs the result for a target. All but a routine success in the background is also a recent event.
fn announce(progress: &Progress, report: &TargetReport, stage: &Stage, board: &Board) {
    let table: &str = &report.target;
    let result = if report.mode.is_history() { "history intact; not compared with the source" } else { "equal" };
    let (rows, differs) =
        progress.with(|outcome, _| (outcome.rows(), !outcome.findings.is_empty() || outcome.schema_differs));
    let skipped = progress.with(|outcome, _| outcome.skipped.clone());
    let is_range = progress.state(|state| state.slot(progress.slot)?.options.condition.clone()).is_some();
    let known = progress.state(|state| state.proofs.problem(report).map(str::to_owned));

    let record = |text: String| board.record(Notice::new(NoticeKind::Verification, text).of_table(&report.table));
    match (stage, skipped) {
        // The main loop logs a new difference, and the result of an automatic comparison.
        _ if differs || progress.slot == Slot::Check => {}
        (_, Some(reason)) if known.as_ref() != Some(&reason) => {
            tracing::warn!(table, reason, "this target is not verified");
            record(format!("{table} could not be compared"));
        }
        (_, Some(_)) => {}
        _ if is_range => {}
        (Stage::Done, None) if progress.slot == Slot::Once => {
            tracing::info!(table, rows, "verified: {result}");
            let target = if table == report.table { String::new() } else { format!(" in {table}") };
            record(format!("{}{target}: {result}", plural(rows, "row")));
        }
        (Stage::Done, None) => tracing::debug!(table, rows, "verified: {result}"),
        _ if progress.slot.is_background() && known.is_some() => {}
        _ => {
            tracing::warn!(table, rows, "verification did not finish; run `millstream verify` for the reason");
            record(format!("the comparison of {table} did not finish"));
        }
    }
}

/// How long the current target's attempts have failed without any progress.
fn stuck_for(progress: &Progress) -> Duration {
    progress.with(|outcome, cursor| {
        // The next attempt repeats everything, unless the cursor shows what is left.
        let is_resumed = !cursor.left.is_empty() || cursor.seq.is_some();
        let cells = if is_resumed { outcome.cells } else { 0 };
        cursor.stuck.take_if(|(_, settled)| *settled < cells);
        cursor.stuck.get_or_insert_with(|| (Instant::now(), cells)).0.elapsed()
    })
}

/// Like [`sweep_with_retries`], but does not keep a user waiting who has asked about a single key.
async fn sweep_or_explain(context: &mut Context, journal: &mut JournalReader, report: &TargetReport) -> Option<Stage> {
    let progress = context.progress.clone();
    let is_one_key = progress.state(|state| Some(state.slot(progress.slot)?.with_one_key.contains(&report.table)));
    let patience = if is_one_key == Some(true) && !context.options.repair { ONE_KEY } else { Duration::MAX };

    tokio::time::timeout(patience, sweep_with_retries(context, journal, report)).await.unwrap_or_else(|_| {
        let reason = progress.state(|state| state.slot(progress.slot)?.waiting.clone());
        Some(Stage::Unfinished(format!("{WAITING}{}", reason.as_deref().unwrap_or(BEHIND))))
    })
}

/// Verifies one target, with retries. Returns `None` if it has left its queue, or has given way to the next target.
async fn sweep_with_retries(
    context: &mut Context,
    journal: &mut JournalReader,
    report: &TargetReport,
) -> Option<Stage> {
    let progress = context.progress.clone();
    let is_background = progress.slot.is_background();
    let began = Instant::now();
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
    let mut refusals = 0_u32;

    loop {
        let cells = progress.with(|outcome, _| outcome.cells);
        let halt = match attempt(context, journal, report).await {
            Ok(stage) => return stage,
            Err(halt) => halt,
        };
        if progress.with(|outcome, cursor| outcome.cells > cells && !cursor.left.is_empty()) {
            backoff.reset();
            refusals = 0;
        }

        // If the table still exists, it is due again once it is live.
        if is_background && (matches!(halt, Halt::Changed(_)) || !gaps::is_live(&context.link, report).await) {
            progress.state(|state| state.pop(progress.slot));
            return None;
        }

        match halt {
            Halt::Away(_) => {}
            // A rebuild may take hours, so reset the retry limits.
            Halt::Changed(_) => {
                progress.reset();
                progress.with(|_, cursor| cursor.stuck = None);
                refusals = 0;
            }
            Halt::Failed(_) => refusals = refusals.saturating_add(1),
            Halt::Final(_) => refusals = u32::MAX,
            Halt::Schema(_) => {
                progress.with(|outcome, _| outcome.schema_differs = true);
                refusals = u32::MAX;
            }
        }

        let reason = halt.into_reason();
        let is_overdue = stuck_for(&progress) > RETRY_TIMEOUT;
        // An outage must not discard the days that a large table has taken.
        let is_worth_keeping =
            progress.is_periodic() && progress.with(|it, cursor| it.cells > 0 && !cursor.left.is_empty());
        if refusals > REFUSALS || is_overdue && !is_worth_keeping {
            return Some(Stage::Unfinished(reason));
        }

        progress.waits(Some(&reason));
        back_off(&progress, backoff.next(&mut fastrand::Rng::new())).await;
        if is_background && began.elapsed() > TURN && refusals == 0 {
            progress.state(|state| {
                if is_overdue {
                    state.proofs.note_problem(report, FAILED);
                }
                state.slot(progress.slot).map(|sweep| sweep.postpone(|other| other.is_same_target(report)))
            });
            return None;
        }
    }
}

async fn back_off(progress: &Progress, pause: Duration) {
    let set =
        |is_backing_off| progress.state(|state| state.slot(progress.slot).map(|it| it.is_backing_off = is_backing_off));
    set(true);
    tokio::time::sleep(pause).await;
    set(false);
}

/// What a background queue does with a target.
enum Admission {
    Compare,
    Skip(String),
    MoveTo(usize),
}

/// Decides by the source table's size and storage engine whether a queue compares its current target.
async fn admit(context: &Context, subject: &Subject, report: &TargetReport) -> Result<Admission, Halt> {
    // The schema check finds out why a table is missing.
    let Some(table) = context.source.storage(&subject.table.schema).await? else { return Ok(Admission::Compare) };
    let known_rows = context.progress.state(|state| {
        state.proofs.note_estimate(report, table.rows);
        Some(state.proofs.rows(report))
    });

    let schedule = context.options.schedule();
    let is_scanned = report.mode.holds_current_rows() && subject.table.access.is_whole();
    let locking_engine = storage::needs_read_lock(&table.engine).then_some(&*table.engine);
    if let Some(reason) = schedule.filter(|_| is_scanned).and_then(|it| it.obstacle_to_scan(table.rows, locking_engine))
    {
        return Ok(Admission::Skip(reason));
    }

    let rows_in_doris = context.progress.with(|outcome, _| outcome.rows_in_doris);
    let rows = table.rows.max(known_rows.unwrap_or(0)).max(rows_in_doris);
    Ok(context.larger_queue(rows).map_or(Admission::Compare, Admission::MoveTo))
}

/// Returns `None` if the target was moved to another queue.
async fn attempt(
    context: &mut Context,
    journal: &mut JournalReader,
    report: &TargetReport,
) -> Result<Option<Stage>, Halt> {
    if let Some(erase) = context.options.erase.clone() {
        return Box::pin(erase::attempt(context, journal, report, &erase)).await.map(|()| Some(Stage::Done));
    }

    let described = context.describe(report).await?;
    let subject = Arc::clone(&described.subject);
    context.yield_to_foreground().await;

    let slot = context.progress.slot;
    let is_in_doubt = report.mode.holds_current_rows() && subject.comparison.doubt.is_some_and(Doubt::is_due);
    if slot == Slot::Once && is_in_doubt {
        return Err(Halt::Changed("an automatic comparison may still repair the target".to_owned()));
    }
    if slot.is_background() {
        match Box::pin(admit(context, &subject, report)).await? {
            Admission::Compare => {}
            Admission::Skip(reason) => {
                context.progress.with(|outcome, _| outcome.skipped = Some(reason));
                return Ok(Some(Stage::Done));
            }
            Admission::MoveTo(larger) => {
                context.progress.state(|state| state.pass_on(slot, larger));
                return Ok(None);
            }
        }
    }

    Box::pin(schema::check(context, &subject)).await?;
    match report.mode {
        Mode::Upsert => Box::pin(upsert::sweep(context, described)).await?,
        Mode::Append => Box::pin(append::sweep(context, described, journal)).await?,
    }

    // Check the schema again, because an unlogged ALTER may have run during the pass. A logged ALTER does not
    // invalidate the result: it lies after the verified binlog positions.
    match Box::pin(schema::check(context, &subject)).await {
        Ok(()) | Err(Halt::Changed(_)) => Ok(Some(Stage::Done)),
        Err(halt) => Err(halt),
    }
}
