//! Implements `millstream accept`, `millstream dismiss` and `millstream retry`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::checkpoint::{DynStore, Store};
use crate::cli::control::{Command, Holder, copy, hold, stored, unexpected};
use crate::cli::file::default_file;
use crate::config::Locator;
use crate::control::protocol::Reply;
use crate::control::retry::Retry;
use crate::standby;

/// `millstream accept`.
#[derive(Debug, Args)]
pub(super) struct AcceptArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub(super) config: PathBuf,
    /// The transactions, as the error message names them. Or a target or its source table, as a name or a pattern
    #[arg(value_name = "GTIDS|DB.TABLE")]
    pub(super) gtids: String,
}

/// Changes the state of a pipeline that is not running. If it runs, passes its reply to `running` instead.
fn when_stopped(
    pipeline: &Locator,
    holder: Holder<Reply>,
    change: impl FnOnce(&mut DynStore<'_>) -> Result<String, String>,
    running: impl FnOnce(Reply) -> Result<String, String>,
) -> Result<String, String> {
    match holder {
        Holder::Engine(reply) => running(reply),
        Holder::Nobody(mut store) => stored(pipeline, &*store).and_then(|_| change(&mut *store)),
        Holder::Remote(head) => {
            copy(&head)?;
            standby::borrow(&head, |lease| {
                let mut store = Store::new(lease);
                stored(pipeline, &store).and_then(|_| change(&mut store))
            })
        }
    }
}

fn done(reply: Reply) -> Result<String, String> {
    match reply {
        Reply::Done(text) => Ok(text),
        other => Err(unexpected(other)),
    }
}

pub(super) fn accept(pipeline: &Locator, gtids: &str) -> Result<String, String> {
    let holder = hold(pipeline, &Command::Accept { gtids: gtids.to_owned() })?;
    when_stopped(pipeline, holder, |store| crate::control::store_acceptance(store, gtids), done)
}

/// `millstream dismiss`.
#[derive(Debug, Args)]
pub(super) struct DismissArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub(super) config: PathBuf,
    /// Stale targets or their source tables, as names or patterns
    #[arg(required = true, value_name = "DB.TABLE")]
    pub(super) targets: Vec<String>,
}

pub(super) fn dismiss(pipeline: &Locator, targets: &[String]) -> Result<String, String> {
    let holder = hold(pipeline, &Command::Dismiss { targets: targets.to_vec() })?;
    when_stopped(pipeline, holder, |store| crate::control::store_dismissal(store, targets), done)
}

/// `millstream retry`.
#[derive(Debug, Args)]
pub(super) struct RetryArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    pub(super) config: PathBuf,
    /// The longest pause of the other tables while these rejoin them, such as 10s. The default is sink.retry_max_delay
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    max_delay: Option<Duration>,
    /// Retry all quarantined targets
    #[arg(long, conflicts_with = "tables")]
    all: bool,
    /// Source tables, as names or as patterns like those of source.tables
    #[arg(required_unless_present = "all", value_name = "DB.TABLE")]
    tables: Vec<String>,
}

pub(super) fn retry(pipeline: &Locator, args: &RetryArgs) -> Result<String, String> {
    let tables = if args.all { vec!["*.*".to_owned()] } else { args.tables.clone() };
    let retry = Retry { tables, max_delay: args.max_delay.map(|delay| delay.max(Duration::from_secs(1))) };
    let holder = hold(pipeline, &Command::Retry(retry.clone()))?;
    when_stopped(pipeline, holder, |store| crate::control::store_retry(store, &retry), done)
}
