//! `millstream run`.

use core::error::Error as _;
use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use crate::checkpoint::remote::Head;
use crate::checkpoint::{FileBackend, NotFollowed};
use crate::cli::{
    FAILED, Failure, LogFormat, NEEDS_A_PERSON, REFUSED, RunArgs, ignore_closed, load, log, runtime, verify,
};
use crate::config::{Config, Sink};
use crate::pipeline::signals::Signals;
use crate::pipeline::{self, Report, RunError, RunErrorKind, RunOptions};
use crate::preflight::Refused;
use crate::reason::StopReason;
use crate::text::one_line;

/// What `run --json` ends with.
#[derive(serde::Serialize)]
struct Ended<'r> {
    #[serde(flatten)]
    report: &'r Report,
    /// Tables that `source.tables` names and whose rows are skipped.
    not_followed: Vec<Skipped>,
}

#[derive(serde::Serialize)]
struct Skipped {
    table: String,
    reason: String,
}

fn skipped(config: &Config) -> Vec<Skipped> {
    let skipped = |t: NotFollowed| Skipped { table: format!("{}.{}", t.database, t.table), reason: t.reason };
    let tables = match config.remote_state() {
        Some(remote) => {
            Head::open(remote).and_then(|head| head.copy(head.read(None)?.as_ref())?.not_followed()).unwrap_or_default()
        }
        None => FileBackend::not_followed(&config.state_dir),
    };
    tables.into_iter().map(skipped).collect()
}

pub(super) fn run(args: &RunArgs, verifies: bool) -> Result<(), Failure> {
    log::to_stderr(args.log_format);
    let mut config = load(&args.config)?;
    let sweep = verifies.then(|| verify::end_run_with_sweep(&mut config, args.until.as_ref())).transpose()?;
    let options = RunOptions { until: args.until.clone(), ..RunOptions::default() };
    let stdout_is_sink = matches!(&config.sink, Sink::Jsonl(jsonl) if jsonl.path.is_none());
    let shares_terminal = stdout_is_sink && io::stdout().is_terminal();
    let terminal = args.log_format == LogFormat::Text && io::stderr().is_terminal() && !shares_terminal;
    let runtime = runtime()?;
    let ended = runtime.block_on(async {
        tokio::spawn(end_by_force(Signals::listen()?, config.operation().shutdown_timeout));
        Box::pin(pipeline::check_and_run(&mut config, &options, terminal)).await
    });
    // A name that is being looked up is not waited for.
    runtime.shutdown_timeout(Duration::from_millis(100));
    let report = ended.map_err(|e| failure(&e))?;
    let output = verify::Output { file: &args.config, dir: &config.state_dir, json: args.json, show_values: false };
    let verified = sweep.map_or(Ok(()), |id| output.finish(id, None));
    let ended = Ended { report: &report, not_followed: skipped(&config) };
    let text =
        if args.json { serde_json::to_string(&ended).map_err(|e| Failure::new(FAILED, &e))? } else { summary(&report) };
    let written = if args.json && !stdout_is_sink {
        writeln!(io::stdout().lock(), "{text}")
    } else if !args.json && args.log_format == LogFormat::Json {
        tracing::info!("{text}");
        Ok(())
    } else {
        writeln!(io::stderr().lock(), "{text}")
    };
    ignore_closed(written).map_err(|e| Failure::new(FAILED, &e))?;
    verified?;
    let quarantined: Vec<&str> = report.quarantined.iter().map(|q| q.target.as_str()).collect();
    // A run that was stopped by a signal has not promised to be complete.
    let is_counted = |table: &&str| args.until.is_some() && report.quarantined.iter().all(|q| q.source != *table);
    let refused: Vec<&str> =
        ended.not_followed.iter().map(|skipped| skipped.table.as_str()).filter(is_counted).collect();
    let kinds = [("quarantined target(s)", quarantined), ("table(s) that cannot be captured", refused)];
    let missing = kinds.iter().filter(|(_, names)| !names.is_empty());
    let missing: Vec<String> =
        missing.map(|(kind, names)| format!("{} {kind}: {}", names.len(), one_line(&names.join(", ")))).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let message = format!(
        "done, but for {}. `millstream status` says why, and shows the `millstream resync` command for a quarantined target",
        missing.join(", and ")
    );
    Err(Failure { code: FAILED, message, causes: Vec::new() })
}

/// The counts of a run for a person: what came in, what went out, and by which rule the rest was dropped.
fn summary(report: &Report) -> String {
    let list = |rules: &std::collections::BTreeMap<&'static str, u64>| -> String {
        let rules: Vec<String> = rules.iter().map(|(rule, n)| format!("{rule} {n}")).collect();
        if rules.is_empty() { "none".to_owned() } else { rules.join(", ") }
    };
    format!(
        "done, {}: {} snapshot row(s) in {} chunk(s); {} change(s) in = {} emitted + dropped ({}); {} row(s) sent, {} replaced \
         within a load; {} load(s) in {} epoch(s); events skipped: {}; of other tables: {}",
        report.guarantee,
        report.snapshot_rows,
        report.chunks,
        report.changes_in,
        report.changes_emitted,
        list(&report.changes_dropped),
        report.rows_sent,
        report.rows_collapsed,
        report.loads,
        report.epochs,
        list(&report.skipped),
        report.filtered_events,
    )
}

fn failure(e: &RunError) -> Failure {
    if let Some(refused) = e.source().and_then(|cause| cause.downcast_ref::<Refused>()) {
        return Failure::new(REFUSED, refused);
    }
    let code = match e.kind() {
        RunErrorKind::Refused => REFUSED,
        _ if e.is_passing() => FAILED,
        _ => NEEDS_A_PERSON,
    };
    let more = e.reason().map(|reason| format!(" (`millstream explain {}` says more)", reason.code()));
    Failure { message: format!("{}{}", one_line(&e.to_string()), more.unwrap_or_default()), ..Failure::new(code, e) }
}

/// Ends the process at a second signal, and where a thread is stuck when the time is up. Nothing durable depends on a clean end.
async fn end_by_force(mut signals: Signals, timeout: Duration) {
    signals.next().await;
    let why = match tokio::time::timeout(timeout.saturating_sub(Duration::from_millis(100)), signals.next()).await {
        Ok(()) => "stopped at once by a second signal",
        Err(_) => "stopped after shutdown_timeout, while a write did not return",
    };
    let failure = failure(
        &StopReason::StoppedInside.stopped(format!("{why}; the next start goes on from the last durable record")),
    );
    // Standard error may be what is stuck.
    tokio::time::timeout(Duration::from_secs(1), tokio::task::spawn_blocking(move || failure.print())).await.ok();
    std::process::exit(FAILED.into());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_accounts_for_every_change() {
        let mut report = Report { changes_in: 5, changes_emitted: 3, ..Report::default() };
        report.drop_change("unread");
        report.drop_change("held");
        report.skip("account_statement");
        let text = summary(&report);
        assert!(text.contains("5 change(s) in = 3 emitted + dropped (held 1, unread 1)"), "{text}");
        assert!(text.contains("events skipped: account_statement 1"), "{text}");
    }
}
