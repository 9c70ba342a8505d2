//! Implements `millstream check`: prints what a run will do, or what prevents it, and whether the check passed.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::Args;
use serde_json::Value;

use crate::cli::file::{self, default_file};
use crate::cli::log::{self, LogFormat};
use crate::cli::{FAILED, Failure, VERDICT, ignore_closed, runtime};
use crate::config::Sink;
use crate::config::on_existing::ExistingRows;
use crate::preflight::{Checked, Refused};
use crate::text::advice::with_file;
use crate::text::{one_line, plural};

/// The arguments of `millstream check`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  millstream check -c shop.toml
  millstream check --against state.json
  millstream check --ddl > tables.sql")]
pub(super) struct CheckArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub(super) config: PathBuf,
    /// Format of the log on stderr
    #[arg(long, value_enum, default_value_t)]
    log_format: LogFormat,
    /// Also print the CREATE TABLE statements of the targets. The rest of the output becomes SQL comments
    #[arg(long)]
    ddl: bool,
    /// Print the result as JSON, with what the next start does with each target
    #[arg(long, conflicts_with = "ddl")]
    json: bool,
    /// Check only the file. This needs no server, state or secret
    #[arg(long, conflicts_with_all = ["ddl", "on_existing"])]
    offline: bool,
    /// Predict from this output of `millstream state describe`, on a machine that lacks the state
    #[arg(long, value_name = "FILE", conflicts_with = "offline")]
    against: Option<PathBuf>,
    /// Override sink.on_existing: what to do with rows that a new target already has
    #[arg(long, value_name = "MODE")]
    on_existing: Option<ExistingRows>,
}

pub(super) fn check(args: &CheckArgs) -> Result<(), Failure> {
    log::to_stderr(args.log_format);
    if args.offline {
        return check_file(args);
    }

    let mut config = file::load(&args.config).or_else(|failure| reject_file(args, failure))?;
    config.described_state.clone_from(&args.against);
    if let Some(mode) = args.on_existing {
        config.set_existing_rows(mode).map_err(|why| Failure::refused(why.to_owned()))?;
    }
    if args.ddl && !matches!(config.sink, Sink::Doris(_)) {
        return Err(Failure::refused("--ddl needs sink.type = \"doris\"; JSON Lines output has no tables".to_owned()));
    }
    let script = |statements: &[String]| if args.ddl { script(statements) } else { String::new() };
    let report = |text: &str| -> String {
        let prefix = if args.ddl { "-- " } else { "" };
        with_file(text, file::name().as_deref()).lines().map(|line| format!("{prefix}{line}\n")).collect()
    };
    let result = runtime()?.block_on(crate::pipeline::check(&config));
    if args.json {
        print(&format!("{}\n", as_json(&result)))?;
    }
    match result {
        Ok(_) if args.json => Ok(()),
        Ok(checked) => {
            let warnings = match checked.warnings().len() {
                0 => String::new(),
                n => format!(", but read {}", above(n, "warning")),
            };
            let rejected = match checked.predictions.rejected() {
                0 => String::new(),
                n => format!(" It will start without {}.", above(n, "quarantined target")),
            };
            let verdict = format!("OK: the pipeline can run with this configuration{warnings}.{rejected}");
            print(&[report(&checked.to_string()), script(&checked.ddl), report(&verdict)].concat())
        }
        Err(refused) => {
            // Print the DDL even though the check failed: a user who lacks the privilege to create tables needs it.
            print(&script(&refused.ddl))?;
            let problems = above(refused.problems().len(), "problem");
            Err(Failure::refused(format!("{refused}\n{VERDICT}the pipeline cannot run until you fix {problems}.")))
        }
    }
}

fn print(text: &str) -> Result<(), Failure> {
    ignore_closed(write!(io::stdout().lock(), "{text}")).map_err(|e| Failure::new(FAILED, &e))
}

fn check_file(args: &CheckArgs) -> Result<(), Failure> {
    let unchecked = file::validate(&args.config).or_else(|failure| reject_file(args, failure))?;
    let warning = |key| format!("{key} was not checked, because its variable or file is missing here");
    let warnings = Vec::from_iter(unchecked.iter().map(warning));
    if args.json {
        return print(&format!("{}\n", json(None, &[], &warnings, &[])));
    }

    let lines = String::from_iter(warnings.iter().map(|warning| format!("warning: {}\n", one_line(warning))));
    print(&format!("{lines}OK: the file is valid. Its tables and columns were not compared with the servers.\n"))
}

fn reject_file<T>(args: &CheckArgs, failure: Failure) -> Result<T, Failure> {
    if args.json {
        print(&format!("{}\n", invalid_file(&failure.message)))?;
    }
    Err(failure)
}

pub(super) fn invalid_file(problems: &str) -> Value {
    json(Some("invalid_file"), &Vec::from_iter(problems.lines().map(str::to_owned)), &[], &[])
}

fn json(cause: Option<&str>, problems: &[String], warnings: &[String], targets: &[Value]) -> Value {
    let texts = |texts: &[String]| -> Vec<String> {
        texts.iter().map(|text| with_file(text, file::name().as_deref()).to_string()).collect()
    };
    serde_json::json!({
        "ok": cause.is_none(),
        "cause": cause,
        "problems": texts(problems),
        "warnings": texts(warnings),
        "targets": targets,
    })
}

pub(super) fn as_json(result: &Result<Checked, Refused>) -> Value {
    match result {
        Ok(checked) => {
            let targets = Vec::from_iter(checked.predictions.all().map(|target| serde_json::json!(target)));
            json(None, &[], checked.warnings(), &targets)
        }
        Err(refused) => {
            let cause = if refused.outages().is_some() { "unreachable" } else { "rejected" };
            json(Some(cause), refused.problems(), &[], &[])
        }
    }
}

fn above(n: usize, noun: &str) -> String {
    format!("the {} above", if n == 1 { noun.to_owned() } else { plural(n as u64, noun) })
}

fn script(statements: &[String]) -> String {
    let escaped = |statement: &String| statement.lines().map(one_line).collect::<Vec<_>>().join("\n");
    statements.iter().map(|statement| format!("{};\n\n", escaped(statement))).collect()
}
