//! Implements `millstream init`: inspects both servers, and writes a configuration that covers every table of a database.

mod draft;
mod password;
mod shards;
mod survey;
mod time_zone;

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use millstream_doris_sink::Cluster;

use super::file::DEFAULT;
use super::{FAILED, Failure, ignore_closed, runtime};
use crate::config::{Config, InitUrls, Sink};
use crate::preflight::login;
use crate::text::advice::shell_word;
use crate::text::{one_line, plural};
use draft::Draft;
use password::Passwords;

/// The arguments of `millstream init`.
#[derive(Debug, Args)]
#[command(
    after_help = "Passwords are read from MYSQL_PASSWORD and DORIS_PASSWORD, or from a prompt. They are not written to the file.

Example:
  millstream init --source mysql://millstream@mysql/shop --doris http://millstream@fe:8030"
)]
pub(super) struct InitArgs {
    /// The database to replicate, as mysql://user@host:3306/database
    #[arg(long, value_name = "URL")]
    source: String,
    /// A Doris FE, as http://user@host:8030. Add /database to write to a database with another name
    #[arg(long, value_name = "URL")]
    doris: String,
    /// The SQL port of the FE. The default is port 9030 on the host of --doris
    #[arg(long, value_name = "HOST:PORT")]
    sql: Option<String>,
    /// Allow a login to MySQL 8 without TLS, by asking the server for its RSA key
    #[arg(long)]
    allow_public_key_retrieval: bool,
    /// The configuration file to write. It must not exist
    #[arg(short, long, value_name = "FILE", default_value = DEFAULT)]
    config: PathBuf,
}

pub(super) fn init(args: &InitArgs) -> Result<(), Failure> {
    let path = &args.config;
    let urls = InitUrls::parse(&args.source, &args.doris, args.sql.as_deref()).map_err(Failure::refused)?;
    if path.symlink_metadata().is_ok() {
        return Err(unwritable(path, &io::ErrorKind::AlreadyExists.into()));
    }
    let passwords = Passwords::read(&urls).map_err(Failure::refused)?;
    let mut draft = Draft::new(urls, path, &passwords, args.allow_public_key_retrieval);
    let parse = |text: &str| {
        Config::parse(path, text, &|name| passwords.variable(name)).map_err(|e| Failure::refused(e.to_string()))
    };

    let runtime = runtime()?;
    let problems = runtime.block_on(inspect(&parse(&draft.to_string())?, &mut draft));
    if !problems.is_empty() {
        let lines =
            problems.into_iter().chain(passwords.hints()).chain([format!("{} was not written", path.display())]);
        return Err(Failure::refused(crate::text::lines(&lines.collect::<Vec<_>>())));
    }
    let text = draft.to_string();
    let config = parse(&text)?;
    let checked = runtime.block_on(Box::pin(crate::pipeline::check(&config)));
    create(path, &text).map_err(|e| unwritable(path, &e))?;

    let mut lines = vec![format!("Wrote {} for {}.", path.display(), plural(draft.tables as u64, "table"))];
    lines.extend(draft.notes.iter().map(|note| format!("note: {note}")));
    let flag = if path == Path::new(DEFAULT) {
        String::new()
    } else {
        format!(" -c {}", shell_word(path).unwrap_or_else(|| "FILE".to_owned()))
    };
    match &checked {
        Ok(checked) => lines.extend(checked.warnings().iter().map(|warning| format!("warning: {warning}"))),
        Err(refused) => {
            // Many tables may need the same statement.
            let mut statements = std::collections::BTreeSet::new();
            let is_new = |problem: &&String| {
                problem.split_once("Run: ").is_none_or(|(_, statement)| statements.insert(statement.to_owned()))
            };
            lines.extend(refused.problems().iter().filter(is_new).map(|problem| format!("to fix: {problem}")));
        }
    }
    lines.extend(passwords.reminder());
    lines.push(match checked {
        Ok(_) => format!("Next: millstream run{flag}"),
        Err(_) => format!(
            "Next: fix the problems above, confirm that with `millstream check{flag}`, and then: millstream run{flag}"
        ),
    });
    let mut out = io::stdout().lock();
    ignore_closed(lines.iter().try_for_each(|line| writeln!(out, "{}", one_line(line))))
        .map_err(|e| Failure::new(FAILED, &e))
}

/// Completes the draft. Returns what prevents that.
async fn inspect(config: &Config, draft: &mut Draft) -> Vec<String> {
    let mut problems = Box::pin(survey::source(config, draft)).await.err().unwrap_or_default();
    let Sink::Doris(doris) = &config.sink else { return problems };
    let probed = async { config.doris_client_with(doris, doris.client_options())?.probe().await };
    match Box::pin(probed).await {
        Ok(probe) if Cluster::of(probe.version.as_deref().unwrap_or_default()).is_cloud() => {
            draft.sink.push(
                "delivery = \"label\"  # compute-storage decoupled mode has no two-phase commit for upsert targets"
                    .to_owned(),
            );
        }
        Ok(_) => {}
        Err(e) => problems.push(format!("{} (--doris, --sql and DORIS_PASSWORD set these)", login::doris(doris, &e))),
    }
    problems
}

/// Fails if the file exists, and leaves no partial file.
fn create(path: &Path, text: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).open(path)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).inspect_err(|_| drop(std::fs::remove_file(path)))
}

fn unwritable(path: &Path, e: &io::Error) -> Failure {
    Failure::refused(match e.kind() {
        io::ErrorKind::AlreadyExists => format!(
            "{} already exists, and is never overwritten. Remove it, or name another file with -c",
            path.display()
        ),
        _ => format!("cannot write {}: {e}. Name another file with -c", path.display()),
    })
}
