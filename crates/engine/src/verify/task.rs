//! The verification task. It verifies one target at a time, and decides after an error whether to retry or give up.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::retry::Backoff;
use tokio::time::Instant;

use crate::delivery::TableMode;
use crate::dispatch::verify::Lane;
use crate::verify::append::{self, JournalReader};
use crate::verify::context::Context;
use crate::verify::link::{Halt, Link};
use crate::verify::report::{Outcome, Stage, TargetReport, now};
use crate::verify::state::{Progress, Shared, Slot, Sweep};
use crate::verify::{gaps, schema, subject, upsert};

/// How long a target is retried without finishing a cell.
const RETRY_TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of retries after a server rejects a query.
const REFUSALS: u32 = 5;

/// Runs the one-time pass and the background comparison, then continuous passes if requested.
pub(crate) async fn run(link: Link, shared: Arc<Shared>, task: u64) {
    let progress = |slot| Progress { shared: Arc::clone(&shared), task, slot };
    if shared.lock().check_goes_first() {
        sweep(&link, &progress(Slot::Check)).await;
    }
    sweep(&link, &progress(Slot::Once)).await;
    sweep(&link, &progress(Slot::Check)).await;
    let progress = progress(Slot::Continuous);
    while let Some((options, began)) =
        progress.state(|state| state.continuous.as_ref().map(|s| (s.options.clone(), s.began)))
    {
        sweep(&link, &progress).await;
        let rest = options.every.unwrap_or_default().saturating_sub(Duration::from_secs(now().saturating_sub(began)));
        tokio::time::sleep(rest.max(Duration::from_secs(1))).await;
        let setup = Arc::clone(&link.setup);
        let names = options.tables.clone();
        let targets = link.call(move |stream, _| Ok(Some(subject::list(stream.dispatcher, &setup, &names).0))).await;
        progress.state(|state| state.continuous.replace(Sweep::new(options, targets)));
    }
}

async fn sweep(link: &Link, progress: &Progress) {
    let current = || {
        progress.state(|state| {
            let sweep = state.slot(progress.slot).as_ref()?;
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
            stage = Box::pin(sweep_with_retries(&mut context, &mut journal, &report)).await;
            log(progress, &report, &stage);
            if stage == Stage::Done {
                gaps::settle(&context, &report).await;
            }
        }
        count_other_rows(link, progress).await;
        let stopped = stopped_at_end(link, progress).await;
        progress.state(|state| {
            state.finish(progress.slot, stage);
            state.slot(progress.slot).as_mut().map(|sweep| sweep.note_stopped(stopped))
        });
        progress.shared.save_if_cheap();
    }
    progress.shared.save();
    // This call also wakes the main loop, because the run may be waiting for this pass before it exits.
    link.call(|_, loads| Ok(Some(Lane::Verify.of(&mut loads.awaited).take()))).await;
}

/// Records which rows of merged tables belong to other pipelines or to none. Does nothing before the last target of a
/// one-time pass.
async fn count_other_rows(link: &Link, progress: &Progress) {
    let verified = progress.state(|state| {
        let sweep = state.once.as_ref().filter(|sweep| sweep.at.saturating_add(1) == sweep.targets.len())?;
        Some(sweep.targets.iter().map(|report| report.target.clone()).collect::<Vec<_>>())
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
        Some(sweep.options.tables.clone())
    });
    let Some(names) = names.filter(|_| progress.slot == Slot::Once) else { return Vec::new() };
    let setup = Arc::clone(&link.setup);
    let all = link.call(move |stream, _| Ok(Some(subject::list(stream.dispatcher, &setup, &names).0)));
    all.await.into_iter().filter(subject::is_stopped).collect()
}

fn log(progress: &Progress, report: &TargetReport, stage: &Stage) {
    let table: &str = &report.target;
    let result = if report.mode.is_history() { "history intact; not compared with the source" } else { "equal" };
    let (rows, differ) = progress.with(|outcome, _| (outcome.rows(), outcome.findings.len()));
    match stage {
        // The main loop logs the result of a background comparison when it handles that result.
        _ if progress.slot == Slot::Check => {}
        _ if progress.with(|outcome, _| outcome.schema_differs) => {
            tracing::warn!(
                table,
                "the source's schema differs from the stored schema; run `millstream verify` for details"
            )
        }
        _ if differ > 0 => {
            tracing::warn!(table, rows, differ, "verification found differences; run `millstream verify` to list them")
        }
        Stage::Done if progress.slot == Slot::Once => tracing::info!(table, rows, "verified: {result}"),
        Stage::Done => tracing::debug!(table, rows, "verified: {result}"),
        _ => tracing::warn!(table, rows, "verification did not finish; run `millstream verify` for the reason"),
    }
}

/// Verifies one target, with retries.
async fn sweep_with_retries(context: &mut Context, journal: &mut JournalReader, report: &TargetReport) -> Stage {
    let mut backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
    let mut stuck = None;
    let mut refusals = 0_u32;
    loop {
        let Err(halt) = attempt(context, journal, report).await else { return Stage::Done };
        let cells = context.progress.with(|outcome, _| outcome.cells);
        if stuck.take_if(|(settled, _)| *settled < cells).is_some() {
            backoff.reset();
            refusals = 0;
        }
        // A rebuild may take hours, so reset the retry limits. Only continuous verification times out here, because it
        // returns to the table later.
        if matches!(halt, Halt::Changed(_)) && context.progress.slot != Slot::Continuous {
            stuck = None;
            refusals = 0;
        }
        let (_, since) = *stuck.get_or_insert_with(|| (cells, Instant::now()));
        match halt {
            Halt::Away(_) => {}
            Halt::Changed(_) => {
                context.progress.reset();
                stuck = Some((0, since));
            }
            Halt::Failed(_) => refusals = refusals.saturating_add(1),
            Halt::Final(_) => refusals = u32::MAX,
            Halt::Schema(_) => {
                context.progress.with(|outcome, _| outcome.schema_differs = true);
                refusals = u32::MAX;
            }
        }
        let (Halt::Away(reason)
        | Halt::Changed(reason)
        | Halt::Failed(reason)
        | Halt::Final(reason)
        | Halt::Schema(reason)) = halt;
        if refusals > REFUSALS || since.elapsed() > RETRY_TIMEOUT {
            return Stage::Unfinished(reason);
        }
        context.progress.waits(Some(&reason));
        tokio::time::sleep(backoff.next(&mut fastrand::Rng::new())).await;
    }
}

async fn attempt(context: &mut Context, journal: &mut JournalReader, report: &TargetReport) -> Result<(), Halt> {
    let described = context.describe(report).await?;
    let subject = Arc::clone(&described.subject);
    Box::pin(schema::check(context, &subject)).await?;
    match report.mode {
        TableMode::Upsert => Box::pin(upsert::sweep(context, described)).await?,
        TableMode::Append => Box::pin(append::sweep(context, described, journal)).await?,
    }
    // Check the schema again, because an unlogged ALTER may have run during the pass. A logged ALTER does not
    // invalidate the result: it lies after the verified binlog positions.
    match Box::pin(schema::check(context, &subject)).await {
        Err(Halt::Changed(_)) => Ok(()),
        checked => checked,
    }
}
