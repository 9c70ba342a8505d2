//! Implements `millstream check`: prints what a run will do, or what prevents it, and whether the check passed.

use std::io::{self, Write as _};

use crate::cli::{CheckArgs, FAILED, Failure, VERDICT, file, ignore_closed, log, runtime};
use crate::config::Sink;
use crate::config::on_existing::ExistingRows;
use crate::preflight::{Checked, Refused};
use crate::text::advice::with_file;
use crate::text::{one_line, plural};

#[derive(Clone, Copy, Default)]
pub(super) struct Options {
    /// Whether to print an SQL script: the DDL for the targets, with the report as SQL comments around it.
    pub(super) ddl: bool,
    pub(super) json: bool,
    pub(super) on_existing: Option<ExistingRows>,
}

pub(super) fn check(args: &CheckArgs, Options { ddl, json, on_existing }: Options) -> Result<(), Failure> {
    log::to_stderr(args.log_format);
    let mut config = file::load(&args.config)?;
    on_existing
        .map_or(Ok(()), |mode| config.set_existing_rows(mode))
        .map_err(|why| Failure::refused(why.to_owned()))?;
    if ddl && !matches!(config.sink, Sink::Doris(_)) {
        return Err(Failure::refused("--ddl needs sink.type = \"doris\"; JSON Lines output has no tables".to_owned()));
    }
    let script = |statements: &[String]| if ddl { script(statements) } else { String::new() };
    let report = |text: &str| -> String {
        let prefix = if ddl { "-- " } else { "" };
        with_file(text, file::name().as_deref()).lines().map(|line| format!("{prefix}{line}\n")).collect()
    };
    let print = |text: &str| ignore_closed(write!(io::stdout().lock(), "{text}")).map_err(|e| Failure::new(FAILED, &e));
    let result = runtime()?.block_on(crate::pipeline::check(&config));
    if json {
        print(&format!("{}\n", as_json(&result)))?;
    }
    match result {
        Ok(_) if json => Ok(()),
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

fn as_json(result: &Result<Checked, Refused>) -> serde_json::Value {
    let texts = |texts: &[String]| -> Vec<String> {
        texts.iter().map(|text| with_file(text, file::name().as_deref()).to_string()).collect()
    };
    let checked = result.as_ref().ok();
    serde_json::json!({
        "ok": result.is_ok(),
        "problems": texts(result.as_ref().err().map_or(&[], Refused::problems)),
        "warnings": texts(checked.map_or(&[], Checked::warnings)),
        "targets": checked.iter().flat_map(|checked| checked.predictions.all()).collect::<Vec<_>>(),
    })
}

fn above(n: usize, noun: &str) -> String {
    format!("the {} above", if n == 1 { noun.to_owned() } else { plural(n as u64, noun) })
}

fn script(statements: &[String]) -> String {
    let escaped = |statement: &String| statement.lines().map(one_line).collect::<Vec<_>>().join("\n");
    statements.iter().map(|statement| format!("{};\n\n", escaped(statement))).collect()
}
