//! Implements `millstream state`, which describes the state, or moves it between a directory and an object store.

use std::io::{self, Write as _};
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::checkpoint::moving::{MoveError, carry};
use crate::checkpoint::remote::Head;
use crate::checkpoint::{Backend, FileBackend, MetadataKey, Store, StoreError};
use crate::cli::control::{Holder, copy, hold, stored};
use crate::cli::file::{default_file, locate};
use crate::cli::{FAILED, Failure, ignore_closed, print_reply};
use crate::config::Locator;
use crate::control::protocol::{Reply, Request};
use crate::preflight::description;
use crate::sink::doris::saved::load_log::LoadLog;
use crate::standby;

#[derive(Debug, Subcommand)]
pub(super) enum StateCommand {
    /// Move the state from state.dir to state.url, or back. Set both keys and stop the pipeline first
    Move(MoveArgs),
    /// Print the stored schemas and settings as JSON, without keys, rows or secrets, for `check --against`
    Describe(DescribeArgs),
}

#[derive(Debug, Args)]
pub(super) struct DescribeArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
}

pub(super) fn describe(args: &DescribeArgs) -> Result<(), Failure> {
    let values = stored_values(&locate(&args.config)?).map_err(Failure::refused)?;
    ignore_closed(writeln!(io::stdout().lock(), "{:#}", description::describe(values)))
        .map_err(|e| Failure::new(FAILED, &e))
}

fn stored_values(pipeline: &Locator) -> Result<Vec<(String, String)>, String> {
    fn of(pipeline: &Locator, store: &Store<impl Backend>) -> Result<Vec<(String, String)>, String> {
        stored(pipeline, store)?;
        store.values().map_err(|e| e.to_string())
    }

    match hold(pipeline, &Request::State)? {
        Holder::Engine(Reply::State(values)) => Ok(values),
        Holder::Engine(other) => Err(other.into_error()),
        Holder::Nobody(store) => of(pipeline, &store),
        Holder::Remote(head) => of(pipeline, &copy(&head)?.0),
    }
}

#[derive(Debug, Args)]
pub(super) struct MoveArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// Move from state.url to state.dir
    #[arg(long)]
    back: bool,
}

pub(super) fn move_state(args: &MoveArgs) -> Result<(), Failure> {
    print_reply(transfer(&locate(&args.config)?, args.back))
}

/// Moves the state, and returns a message for the user.
fn transfer(pipeline: &Locator, back: bool) -> Result<String, String> {
    let remote =
        pipeline.remote.as_ref().ok_or("the configuration needs both state.dir and state.url. Add state.url")?;
    let remote = remote.as_ref().map_err(Clone::clone)?;
    let dir = std::path::absolute(&pipeline.state_dir).map_err(|e| e.to_string())?;
    let url = remote.to_string();
    let me = standby::new_engine().map_err(|e| e.to_string())?;
    let head = Head::open(remote).map_err(|e| e.to_string())?;
    let local = format!("{} on {}", dir.display(), me.name.split(' ').next().unwrap_or_default());
    let (from, to) = if back { (&url, &local) } else { (&local, &url) };
    let told = |e: MoveError| match e {
        MoveError::Nothing => {
            format!(
                "{e} in {from}. To move in the other direction, run the command {} --back",
                if back { "without" } else { "with" }
            )
        }
        MoveError::Taken => format!("{e} in {to}. Remove the state that you do not need, or choose another location"),
        MoveError::Store(e) => e.to_string(),
    };
    let check = || {
        if !(if back { head.read(None)?.is_some() } else { FileBackend::exists(&dir) }) {
            return Err(MoveError::Nothing);
        }
        if !back {
            standby::check(&head)?;
        }
        FileBackend::check_owner(&dir)?;
        Ok(())
    };
    check().map_err(told)?;
    standby::borrow(&head, |lease| {
        let loads = LoadLog::new(&dir).shared(Some(&lease));
        let mut object = lease;
        let mut file = FileBackend::open(&dir).map_err(|e| e.to_string())?;
        if !back {
            return carry(&mut file, &mut object, to, &me.id, || {
                loads.labels().try_for_each(|label| loads.upload(&label))
            })
            .map_err(told);
        }
        let beside = || {
            let failed = |e: io::Error| StoreError::Io { path: local.clone(), action: "written", source: e.into() };
            crate::verify::files::forget(&dir).map_err(failed)?;
            loads.download_all()
        };
        carry(&mut object, &mut file, to, &me.id, beside).map_err(told)?;
        Store::new(file).clear_metadata(MetadataKey::Worker).map_err(|e| e.to_string())
    })?;
    let next = if back {
        "Remove state.url and its related keys from the configuration, then start millstream."
    } else {
        "You can now start millstream and its standbys."
    };
    Ok(format!("The state was moved to {to}. {next}"))
}
