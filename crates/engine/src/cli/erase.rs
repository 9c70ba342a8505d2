//! Implements `millstream erase`: has the running process count the rows, asks the user, and prints the receipt.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;

use crate::cli::file::{default_file, locate};
use crate::cli::verify::{ask, check_sink, follow, not_running};
use crate::cli::{FAILED, Failure, NEEDS_A_PERSON, REFUSED, confirm, ignore_closed, runtime};
use crate::config::Locator;
use crate::text::{one_line, plural, width};
use crate::verify::protocol::{Reply, Request};
use crate::verify::receipt::{FORMER, Place, PlaceKind};
use crate::verify::report::{Erase, Options, Stage};
use crate::verify::state::{State, Sweep};

/// `millstream erase`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  millstream erase --where id=5 shop.customers
  millstream erase 'tenant_7.*'
  millstream erase --before 2026-01-01 shop.orders

Exit codes: 0 erased, 1 not finished, 2 nothing was changed, 3 a table may have more.")]
pub(super) struct EraseArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Source tables, also dropped ones, as names or as patterns like those of source.tables
    #[arg(required = true, value_name = "DB.TABLE")]
    tables: Vec<String>,
    /// Erase the rows with these values, such as "customer_id = 5". The default is all rows
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// The key columns of a dropped table, to find all versions of the selected rows
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',', requires = "condition")]
    key: Vec<String>,
    /// Instead, prune the histories: erase the versions that were no longer current at this value of _ms_ts
    #[arg(long, value_name = "TIME", conflicts_with = "condition")]
    before: Option<String>,
    /// Do not ask for a confirmation
    #[arg(long)]
    yes: bool,
    /// Print the receipt as JSON
    #[arg(long)]
    json: bool,
}

impl EraseArgs {
    fn options(&self, is_confirmed: bool) -> Options {
        let erase = Some(Erase { before: self.before.clone(), key: self.key.clone(), is_confirmed });
        Options { tables: self.tables.clone(), condition: self.condition.clone(), erase, ..Options::default() }
    }
}

pub(super) fn erase(args: &EraseArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    check_sink(&pipeline)?;
    let dir = &crate::cli::control::engine_dir(&pipeline);

    let confirmed = args.options(true);
    let is_begun = |state: State| state.running().is_some_and(|sweep| sweep.options.is_same_work(&confirmed));
    if !State::read(dir).is_ok_and(is_begun) {
        let plan = run(&pipeline, dir, args.options(false))?;
        let failure = failures(&plan).map(|message| Failure::refused(format!("{message}\nnothing was changed")));
        let has_rows = places(&plan).iter().any(|place| place.left > 0);

        let asks = failure.is_none() && has_rows && !args.yes;
        if asks {
            write_lines(io::stderr().lock(), &text(&plan, "will erase", |place| place.left))?;
        }
        let declined = || confirm::erasure().err().map(Failure::refused);
        if let Some(failure) = failure.or_else(|| asks.then(declined).flatten()) {
            write_lines(io::stdout().lock(), &Vec::from_iter(args.json.then(|| plan.receipt_json().to_string())))?;
            return Err(failure);
        }
    }

    let done = run(&pipeline, dir, confirmed)?;
    let lines =
        if args.json { vec![done.receipt_json().to_string()] } else { text(&done, "erased", |place| place.erased) };
    write_lines(io::stdout().lock(), &lines)?;

    if let Some(message) = failures(&done) {
        return Err(Failure {
            code: FAILED,
            ..Failure::refused(format!("{message}\nrepeat the command to erase the rest"))
        });
    }
    if places(&done).iter().any(|place| place.problem.is_some()) {
        let message = "a table may have more of these rows. Select them by their key, or drop the table in Doris";
        return Err(Failure { code: NEEDS_A_PERSON, ..Failure::refused(message.to_owned()) });
    }
    Ok(())
}

/// Runs a pass to its end.
fn run(pipeline: &Locator, dir: &Path, options: Options) -> Result<Sweep, Failure> {
    let code = if options.erase.as_ref().is_some_and(|erase| erase.is_confirmed) { FAILED } else { REFUSED };
    let failed = |message| Failure { code, ..Failure::refused(message) };

    let id = match ask(dir, &Request::Start(options)).map_err(Failure::refused)? {
        Some(Reply::Started { id, .. }) => id,
        Some(Reply::Refused(reason)) => return Err(Failure::refused(reason)),
        _ => {
            return Err(Failure::refused(format!(
                "{}. Only it can tell that the deletes have arrived",
                not_running(pipeline, dir)
            )));
        }
    };
    let is_joined = false;
    runtime()?.block_on(follow(dir, id, is_joined)).map_err(failed)?;

    let state = State::read(dir).map_err(|e| failed(format!("cannot read the receipt: {e}")))?;
    state
        .once
        .filter(|sweep| sweep.id == id)
        .ok_or_else(|| failed("another command has replaced the receipt".to_owned()))
}

/// One line for each target that is not done.
fn failures(sweep: &Sweep) -> Option<String> {
    let lines = sweep.targets.iter().filter_map(|report| match &report.outcome.stage {
        Stage::Done => None,
        Stage::Unfinished(reason) | Stage::Refused(reason) if report.table == FORMER => Some(reason.clone()),
        Stage::Unfinished(reason) | Stage::Refused(reason) => Some(format!("{}: {reason}", report.table)),
        Stage::Open => Some(format!("{}: it was not reached", report.table)),
    });

    let mut lines = Vec::from_iter(lines.map(|line| one_line(&line).into_owned()));
    lines.dedup();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

fn places(sweep: &Sweep) -> Vec<Place> {
    sweep.receipt.as_ref().map(|receipt| receipt.totals()).unwrap_or_default()
}

fn text(sweep: &Sweep, verb: &str, rows: fn(&Place) -> u64) -> Vec<String> {
    let places = places(sweep);
    let listed = Vec::from_iter(places.iter().filter(|place| rows(place) > 0 || place.problem.is_some()));
    let columns = listed.iter().map(|place| width::of(&place.name)).max().unwrap_or(0);

    let line = |place: &&Place| {
        let noun = if matches!(place.kind, PlaceKind::Errors | PlaceKind::File) { "record" } else { "row" };
        let problem =
            place.problem.as_ref().map(|why| format!("; it may have more, because {why}")).unwrap_or_default();
        format!("{}   {}{problem}", width::padded(&place.name, columns), plural(rows(place), noun))
    };
    let total = places.iter().map(rows).fold(0, u64::saturating_add);
    let searched = plural(crate::verify::report::count(places.len()), "place");
    listed.iter().map(line).chain([format!("{verb} {}; searched {searched}", plural(total, "row"))]).collect()
}

fn write_lines(mut out: impl io::Write, lines: &[String]) -> Result<(), Failure> {
    let written = lines.iter().try_for_each(|line| writeln!(out, "{}", one_line(line)));
    ignore_closed(written).map_err(|e| Failure::new(FAILED, &e))
}
