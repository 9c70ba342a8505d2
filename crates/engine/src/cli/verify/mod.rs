//! Implements `millstream verify`: asks the running process to verify tables, shows its progress and prints the
//! results.

pub(super) mod json;
mod progress;
mod text;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};

use crate::cli::file::{default_file, locate};
use crate::cli::{FAILED, Failure, NEEDS_A_PERSON, ignore_closed, print_reply, runtime};
use crate::config::verification::ROWS_PER_SECOND;
use crate::config::{Config, Locator, Until};
use crate::control::{self, protocol as socket};
use crate::status::Phase;
use crate::verify::NEEDS_DORIS;
use crate::verify::protocol::{Reply, Request};
use crate::verify::report::{Options, Stage};
use crate::verify::state::{State, Sweep};
use progress::Meter;

/// The default rows per second and interval between passes for `--continuous`.
const CONTINUOUS: (u64, Duration) = (ROWS_PER_SECOND, Duration::from_secs(60));
const POLL: Duration = Duration::from_millis(100);
/// How long to wait for a pipeline that is restarting.
const RESTART_TIMEOUT: Duration = Duration::from_secs(600);

/// `millstream verify`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  millstream verify --sample 5% 'shop.order*'
  millstream verify --repair shop.orders
  millstream verify --where id=7 shop.orders

Exit codes: 0 equal, 1 not finished, 2 could not start, 3 different (even if repaired).")]
pub(super) struct VerifyArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Source tables or individual targets, as names or as patterns like those of source.tables. The default is all tables
    #[arg(value_name = "DB.TABLE")]
    tables: Vec<String>,
    /// Compare only a random sample of each table, such as 5%
    #[arg(long, value_name = "PERCENT", value_parser = millionths)]
    sample: Option<u32>,
    /// Compare only the rows with these values in key or partition columns, such as "id BETWEEN 100 AND 200"
    #[arg(long = "where", value_name = "CONDITION", requires = "tables", conflicts_with_all = ["sample", "continuous"])]
    condition: Option<String>,
    /// Repair the rows that differ by writing them to Doris again. The source is never changed
    #[arg(long)]
    repair: bool,
    /// Read at most N rows per second (0 means no limit) [default: no limit; 5000 with --continuous]
    #[arg(long, value_name = "N")]
    rows_per_second: Option<u64>,
    /// Print one JSON object for each target, and one for each key that differs
    #[arg(long)]
    json: bool,
    /// Print the values that differ
    #[arg(long)]
    show_values: bool,
    /// Return immediately. The verification continues in the background
    #[arg(long)]
    detach: bool,
    /// Verify repeatedly, also after restarts, instead of what [verify] in the configuration says
    #[arg(long)]
    continuous: bool,
    /// Minimum time between the starts of two passes, such as 7d [default: 1m]
    #[arg(long, value_name = "TIME", requires = "continuous", value_parser = humantime::parse_duration)]
    every: Option<Duration>,
    /// Stop all verification. That of the configuration resumes at the next start
    #[arg(long, conflicts_with_all = ["tables", "sample", "repair", "rows_per_second", "detach", "continuous"])]
    stop: bool,
}

fn millionths(text: &str) -> Result<u32, &'static str> {
    let percent = text.trim_end_matches('%').parse::<f64>().ok().filter(|percent| *percent > 0.0 && *percent <= 100.0);
    let share = percent.and_then(|percent| u32::try_from(crate::text::rounded(percent * 10_000.0)).ok());
    share.ok_or("must be a percentage greater than 0 and at most 100, such as 5%")
}

impl VerifyArgs {
    fn options(&self) -> Options {
        let mut tables = self.tables.clone();
        tables.sort_unstable();
        tables.dedup();
        Options {
            tables,
            sample: self.sample.filter(|share| *share < 1_000_000),
            repair: self.repair,
            rows_per_second: self.rows_per_second.unwrap_or(if self.continuous { CONTINUOUS.0 } else { 0 }),
            every: self.continuous.then(|| self.every.unwrap_or(CONTINUOUS.1)),
            condition: self.condition.clone(),
            erase: None,
        }
    }

    fn say(&self, state: &str, text: &str) -> Result<(), Failure> {
        print_reply(Ok(if self.json { serde_json::json!({"state": state}).to_string() } else { text.to_owned() }))
    }
}

/// Sends a request to the running process. Returns `None` if there is none.
pub(super) fn ask(dir: &Path, request: &Request) -> Result<Option<Reply>, String> {
    let command = socket::Request::Verify { request: serde_json::to_value(request).map_err(|e| e.to_string())? };
    match control::ask(dir, &command)? {
        None => Ok(None),
        Some(socket::Reply::Verify(reply)) => serde_json::from_value(reply).map_err(|e| e.to_string()),
        Some(other) => Err(other.into_error()),
    }
}

fn is_standby(dir: &Path) -> bool {
    matches!(control::ask(dir, &socket::Request::Overview), Ok(Some(socket::Reply::Overview(overview))) if overview.state == Phase::Standby)
}

/// Whether the pipeline has targets that can be verified.
pub(super) fn check_sink(pipeline: &Locator) -> Result<(), Failure> {
    if pipeline.is_doris { Ok(()) } else { Err(Failure::refused(NEEDS_DORIS.to_owned())) }
}

/// Sets up `run --verify`. Returns the ID of the final verification pass.
pub(super) fn end_run_with_sweep(config: &mut Config, until: Option<&Until>) -> Result<u64, Failure> {
    check_sink(&Locator::from(&*config))?;
    if !matches!(until, Some(Until::Current)) {
        let why =
            "--verify needs --until current, because Doris can only be compared with the current data of the source";
        return Err(Failure::refused(why.to_owned()));
    }
    Ok(*config.final_verification.insert(fastrand::u64(..)))
}

pub(super) fn verify(args: &VerifyArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    check_sink(&pipeline)?;
    let dir = &crate::cli::control::engine_dir(&pipeline);
    let request = if args.stop { Request::Stop(None) } else { Request::Start(args.options()) };
    match ask(dir, &request).map_err(Failure::refused)? {
        Some(Reply::Stopped(true)) if State::read(dir).is_ok_and(|state| state.configured.is_some()) => {
            args.say("stopped", "verification stopped. The background verification of [verify] resumes at the next start")
        }
        Some(Reply::Stopped(true)) => args.say("stopped", "verification stopped"),
        Some(Reply::Stopped(false)) => args.say("stopped", "no verification was running"),
        Some(Reply::Started { .. }) if args.continuous => args.say(
            "continuous",
            "verifying continuously. `millstream status -c FILE` shows the results, and `millstream verify -c FILE --stop` \
             stops it",
        ),
        Some(Reply::Started { .. }) if args.detach => args.say(
            "running",
            "verifying in the background. `millstream status -c FILE` shows the results. To watch the progress, run the \
             same command without --detach",
        ),
        Some(Reply::Started { id, joined }) => {
            let cut_off = runtime()?.block_on(follow(dir, id, joined)).err();
            let output = Output { dir, json: args.json, show_values: args.show_values };
            output.finish(id, cut_off.as_deref())
        }
        Some(Reply::Refused(reason)) => Err(Failure::refused(reason)),
        _ => Err(Failure::refused(format!(
            "{}. Verification needs a running pipeline. To replicate and verify in one step, run `millstream run \
             --until current --verify -c FILE`",
            not_running(&pipeline, dir)
        ))),
    }
}

pub(super) fn not_running(pipeline: &Locator, dir: &Path) -> String {
    if pipeline.is_missing_here() {
        return pipeline.no_state();
    }
    format!("the pipeline is not running (state directory {})", dir.display())
}

/// Shows the progress of a verification pass until it ends. The error says why watching stopped early.
pub(super) async fn follow(dir: &Path, id: u64, joined: bool) -> Result<(), String> {
    let listen = |kind| signal(kind).map_err(|e| format!("cannot install a signal handler: {e}"));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut meter = Meter::new(joined);
    let mut answered = Instant::now();
    loop {
        match ask(dir, &Request::Progress(id)) {
            Ok(Some(Reply::Running(running))) => {
                answered = Instant::now();
                meter.running(&running);
            }
            Ok(Some(Reply::Refused(reason))) => return Err(reason),
            Ok(Some(_)) => return Ok(()),
            Ok(None) => return Err("the pipeline has stopped; the work resumes when it starts again".to_owned()),
            Err(_) if is_standby(dir) => {
                return Err("another process has taken over the pipeline; repeat the command on its host".to_owned());
            }
            Err(problem) if answered.elapsed() > RESTART_TIMEOUT => return Err(problem),
            Err(problem) => meter.show(&problem),
        }
        tokio::select! {
            () = tokio::time::sleep(POLL) => continue,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        return ask(dir, &Request::Stop(Some(id))).map(drop);
    }
}

/// How results are printed.
pub(super) struct Output<'o> {
    pub(super) dir: &'o Path,
    pub(super) json: bool,
    pub(super) show_values: bool,
}

impl Output<'_> {
    /// Prints the results of a pass and chooses the exit code. `cut_off` is the reason why some targets are unfinished.
    pub(super) fn finish(&self, id: u64, cut_off: Option<&str>) -> Result<(), Failure> {
        let failure = |code, message: &str| Failure { code, message: message.to_owned(), causes: Vec::new() };
        let state = State::read(self.dir).map_err(|e| failure(FAILED, &format!("cannot read the results: {e}")))?;
        let sweep = state.once.filter(|sweep| sweep.id == id);
        let gone = "there are no results: the verification did not start, or a newer one replaced it";
        let mut sweep: Sweep = sweep.ok_or_else(|| failure(FAILED, gone))?;
        for report in sweep.targets.iter_mut().filter(|report| report.outcome.stage == Stage::Open) {
            report.outcome.stage = Stage::Unfinished(cut_off.unwrap_or("it was stopped").to_owned());
        }
        let lines = if self.json { json::lines(&sweep, self.show_values) } else { text::lines(&sweep, self) };
        ignore_closed(writeln!(io::stdout().lock(), "{}", lines.join("\n"))).map_err(|e| Failure::new(FAILED, &e))?;
        let outcomes = || sweep.targets.iter().map(|report| &report.outcome);
        if outcomes().any(|outcome| outcome.unrepaired() > 0 || outcome.schema_differs) {
            Err(failure(NEEDS_A_PERSON, "Doris differs from the source"))
        } else if outcomes().any(|outcome| !outcome.findings.is_empty()) {
            Err(failure(NEEDS_A_PERSON, "Doris differed from the source, and was repaired"))
        } else if outcomes().any(|outcome| outcome.gap.is_some()) {
            Err(failure(NEEDS_A_PERSON, "a target has a gap that this comparison cannot close"))
        } else if outcomes().any(|outcome| outcome.stage != Stage::Done) {
            Err(failure(FAILED, "the verification is incomplete"))
        } else {
            Ok(())
        }
    }
}
