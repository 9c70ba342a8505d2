//! Implements `millstream run`: runs the pipeline, prints a summary and chooses the exit code.

use core::error::Error as _;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _, Write as _};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::checkpoint::remote::Head;
use crate::checkpoint::{Backend, FileBackend, NotFollowed, Store};
use crate::cli::file::{default_file, load};
use crate::cli::log::{self, LogFormat};
use crate::cli::{FAILED, Failure, NEEDS_A_PERSON, REFUSED, confirm, ignore_closed, runtime, verify};
use crate::config::on_existing::ExistingRows;
use crate::config::{Config, Sink, Until};
use crate::pipeline::process::session::Finished;
use crate::pipeline::process::signals::{Signals, survive_hangups};
use crate::pipeline::{self, Report, RunError, RunErrorKind, RunOptions};
use crate::preflight::Refused;
use crate::reason::StopReason;
use crate::status::gaps::Gap;
use crate::status::loaded::Loaded;
use crate::text::{one_line, plural};

/// The arguments of `millstream run`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  millstream run -c shop.toml                 replicate until stopped
  millstream run --until current --verify     catch up, compare Doris with the source, and exit")]
pub(super) struct RunArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Exit when every table is live and the sink has all changes up to this position: current (the source's position
    /// at startup), a GTID set, or FILE:POS
    #[arg(long, value_name = "WHERE")]
    pub(super) until: Option<Until>,
    /// Print the final counters as one JSON object on the last line of stdout (stderr if stdout is the sink)
    #[arg(long)]
    pub(super) json: bool,
    /// Format of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    log_format: LogFormat,
    /// Compare Doris with the source before exiting. Needs --until current. The output and exit codes are those of
    /// `verify`
    #[arg(long, requires = "until")]
    verify: bool,
    /// Override sink.on_existing: what to do with rows that a new target already has
    #[arg(long, value_name = "MODE")]
    on_existing: Option<ExistingRows>,
    /// Do not ask before `--on-existing truncate` destroys rows
    #[arg(short, long)]
    yes: bool,
}

/// The final output of `run --json`.
#[derive(serde::Serialize)]
pub(super) struct Ended<'r> {
    #[serde(flatten)]
    pub(super) report: &'r Report,
    /// Tables that `source.tables` names and whose rows are skipped.
    pub(super) not_followed: Vec<Skipped>,
}

#[derive(serde::Serialize)]
pub(super) struct Skipped {
    table: String,
    reason: String,
}

/// Reads the state after a run: the skipped tables, and the number of Doris tables that receive rows.
fn read_state(config: &Config) -> (Vec<Skipped>, Option<usize>) {
    fn read(store: &Store<impl Backend>) -> (Vec<NotFollowed>, Option<usize>) {
        let state = store.read().ok().flatten();
        let pending = store.pending_changes().unwrap_or_default();
        let targets = state.map(|state| {
            let served = state.targets.iter().filter(|it| it.quarantine.is_none() && !pending.is_logger(it.target));
            BTreeSet::from_iter(served.map(|target| pending.visible(target))).len()
        });
        (store.not_followed().unwrap_or_default(), targets)
    }
    let dir = &config.state_dir;
    let found = match config.remote_state() {
        Some(remote) => Head::open(remote).and_then(|head| Ok(read(&head.copy(head.read(None)?.as_ref())?))).ok(),
        None if FileBackend::exists(dir) => FileBackend::open(dir).ok().map(|backend| read(&Store::new(backend))),
        None => None,
    };
    let (tables, targets) = found.unwrap_or_default();
    let skipped = |t: NotFollowed| Skipped { table: format!("{}.{}", t.database, t.table), reason: t.reason };
    (tables.into_iter().map(skipped).collect(), targets.filter(|_| matches!(config.sink, Sink::Doris(_))))
}

pub(super) fn run(args: &RunArgs) -> Result<(), Failure> {
    if args.on_existing == Some(ExistingRows::Truncate) {
        confirm::truncation("--on-existing truncate", "--on-existing replace", args.yes).map_err(Failure::refused)?;
    }

    log::to_stderr(args.log_format);
    let mut config = load(&args.config)?;
    if let Some(mode) = args.on_existing {
        config.set_existing_rows(mode).map_err(|why| Failure::refused(why.to_owned()))?;
    }
    let sweep = args.verify.then(|| verify::end_run_with_sweep(&mut config, args.until.as_ref())).transpose()?;
    let options = RunOptions { until: args.until.clone(), ..RunOptions::default() };
    let stdout_is_sink = matches!(&config.sink, Sink::Jsonl(jsonl) if jsonl.path.is_none());
    let shares_terminal = stdout_is_sink && io::stdout().is_terminal();
    let terminal = args.log_format == LogFormat::Text && io::stderr().is_terminal() && !shares_terminal;
    let threads = runtime::choose_threads(config.threads)?;
    config.threads = Some(threads);
    let runtime = runtime::runtime_with(threads)?;
    let ended = runtime.block_on(async {
        tokio::spawn(survive_hangups()?);
        tokio::spawn(force_exit(Signals::listen()?, config.shutdown_timeout));
        crate::tasks::supervise(Box::pin(pipeline::check_and_run(&mut config, &options, terminal))).await
    });
    // Do not wait for a pending DNS lookup.
    runtime.shutdown_timeout(Duration::from_millis(100));
    let Finished { report, loaded, gaps } = ended.map_err(|e| failure(&e))?;
    let output = verify::Output { dir: &config.state_dir, json: args.json, show_values: false };
    let verified = sweep.map_or(Ok(()), |id| output.finish(id, None));
    let (not_followed, targets) = read_state(&config);
    let ended = Ended { report: &report, not_followed };
    let text = if args.json {
        serde_json::to_string(&ended).map_err(|e| Failure::new(FAILED, &e))?
    } else {
        let has_filter = config.shapes().sections.iter().any(|section| section.filter.is_some());
        summary(&loaded, targets)
            + if has_filter { " These counts may include rows that a filter has excluded." } else { "" }
    };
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
    // Skipped tables cause a failure only with `--until`. A run that a signal stops is not expected to be complete.
    let is_counted = |table: &&str| args.until.is_some() && report.quarantined.iter().all(|q| q.source != *table);
    let refused: Vec<&str> =
        ended.not_followed.iter().map(|skipped| skipped.table.as_str()).filter(is_counted).collect();
    let kinds = [("quarantined target", quarantined), ("quarantined table", refused)];
    let missing = kinds.iter().filter(|(_, names)| !names.is_empty());
    let missing: Vec<String> = missing
        .map(|(kind, names)| format!("{}: {}", plural(names.len() as u64, kind), one_line(&names.join(", "))))
        .collect();
    if missing.is_empty() {
        return if args.until.is_some() { without_gaps(&gaps) } else { Ok(()) };
    }
    let message = format!(
        "the run ended with {}. `millstream status -c FILE` shows the cause and the fix",
        missing.join(", and ")
    );
    Err(Failure { code: FAILED, message, causes: Vec::new() })
}

/// Fails a bounded run whose targets have gaps.
fn without_gaps(gaps: &[Gap]) -> Result<(), Failure> {
    let Some(Gap { reason, way_out, .. }) = gaps.first() else { return Ok(()) };
    let more = match gaps.len() {
        1 => String::new(),
        all => format!(" `millstream status -c FILE` lists all {all} gaps."),
    };
    let message = format!("the run ended with a gap: {}. {}{more}", one_line(reason), one_line(way_out));
    Err(Failure { code: FAILED, message, causes: Vec::new() })
}

/// The last line of a run. `targets` is the number of Doris tables, if known. `--json` has the other counters.
fn summary(loaded: &Loaded, targets: Option<usize>) -> String {
    let start = if loaded.is_lower_bound { "Ended with at least" } else { "Done:" };
    let rows = plural(loaded.rows.snapshot_rows, "snapshot row");
    let changes = plural(loaded.rows.changes, "change");
    match targets {
        Some(targets) => format!("{start} {rows} and {changes} loaded into {}.", plural(targets as u64, "table")),
        None => format!("{start} {rows} and {changes} written."),
    }
}

fn failure(e: &RunError) -> Failure {
    if let Some(refused) = e.source().and_then(|cause| cause.downcast_ref::<Refused>()) {
        return Failure::refused(crate::text::lines(&refused.causes()));
    }
    let code = match e.kind() {
        RunErrorKind::Refused => REFUSED,
        _ if e.is_passing() => FAILED,
        _ => NEEDS_A_PERSON,
    };
    let more = e.reason().map(|reason| format!(" (see `millstream explain {}`)", reason.code()));
    Failure { message: format!("{}{}", one_line(&e.to_string()), more.unwrap_or_default()), ..Failure::new(code, e) }
}

/// Forces an exit on a second signal, or when the shutdown timeout expires. Durability does not depend on a clean exit.
async fn force_exit(mut signals: Signals, timeout: Duration) {
    signals.next().await;
    let why = match tokio::time::timeout(timeout.saturating_sub(Duration::from_millis(100)), signals.next()).await {
        Ok(()) => "stopped immediately after a second signal",
        Err(_) => "stopped because a write did not finish within shutdown_timeout",
    };
    let failure =
        failure(&StopReason::StoppedInside.stopped(format!("{why}; the next start resumes from the last checkpoint")));
    // Print with a timeout, because a blocked standard error may be why the shutdown hangs.
    tokio::time::timeout(Duration::from_secs(1), tokio::task::spawn_blocking(move || failure.print())).await.ok();
    super::exit(FAILED)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_counts_what_was_loaded() {
        let report = Report { snapshot_rows: 82_800, changes_in: 5, changes_emitted: 1, ..Report::default() };
        let mut loaded = Loaded::default();
        loaded.closed(&report);
        loaded.committed();
        assert_eq!(summary(&loaded, Some(5)), "Done: 82,800 snapshot rows and 1 change loaded into 5 tables.");
        assert_eq!(summary(&loaded, None), "Done: 82,800 snapshot rows and 1 change written.");
    }
}
