//! Implements `millstream accept`, `millstream skip`, `millstream dismiss` and `millstream retry`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::cli::control::tell_or_store;
use crate::cli::file::{default_file, locate};
use crate::cli::{Failure, print_reply};
use crate::config::Start;
use crate::control::dismiss::Dismissal;
use crate::control::protocol::Request;
use crate::control::recovery::store_skip;
use crate::control::retry::Retry;
use crate::control::{store_acceptance, store_dismissal, store_retry};

/// `millstream accept`.
#[derive(Debug, Args)]
pub(super) struct AcceptArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// The transactions, as the error message names them. Or a target or its source table, as a name or a pattern, or
    /// one of its columns
    #[arg(value_name = "GTIDS|DB.TABLE[.COLUMN]")]
    gtids: String,
}

pub(super) fn accept(args: &AcceptArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    let request = Request::Accept { gtids: args.gtids.clone() };
    print_reply(tell_or_store(&pipeline, &request, |store, state| store_acceptance(store, state, &args.gtids)))
}

/// `millstream skip`.
#[derive(Debug, Args)]
pub(super) struct SkipArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Where to continue in the source's binlog: current, earliest, FILE:POS, a GTID set or a time
    #[arg(long, value_name = "POSITION", default_value = "current", value_parser = position)]
    to: String,
}

fn position(text: &str) -> Result<String, String> {
    text.parse::<Start>().map(|_| text.trim().to_owned())
}

pub(super) fn skip(args: &SkipArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    print_reply(tell_or_store(&pipeline, &Request::Skip, |store, state| store_skip(store, state, &args.to)))
}

/// `millstream dismiss`.
#[derive(Debug, Args)]
pub(super) struct DismissArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Tables that the warnings name, as names or patterns, or some words of a warning
    #[arg(required = true, value_name = "DB.TABLE|WORDS")]
    targets: Vec<String>,
}

pub(super) fn dismiss(args: &DismissArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    let warnings = super::status::overview(&pipeline).map_err(Failure::refused)?.warnings();
    let dismissal = Dismissal::of(&args.targets, &warnings);

    let request = Request::Dismiss(dismissal.clone());
    print_reply(tell_or_store(&pipeline, &request, |store, state| store_dismissal(store, state, &dismissal)))
}

/// `millstream retry`.
#[derive(Debug, Args)]
#[command(after_help = "The command only makes the request. `wait` succeeds once the targets have caught up:
  millstream retry shop.orders
  millstream wait --timeout 5m shop.orders")]
pub(super) struct RetryArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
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

pub(super) fn retry(args: &RetryArgs) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    let tables = if args.all { vec!["*.*".to_owned()] } else { args.tables.clone() };
    let retry = Retry { tables, max_delay: args.max_delay.map(|delay| delay.max(Duration::from_secs(1))) };
    let request = Request::Retry(retry.clone());
    print_reply(tell_or_store(&pipeline, &request, |store, state| store_retry(store, state, &retry)))
}
