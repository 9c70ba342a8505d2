//! Implements `millstream pause` and `millstream resume`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::cli::control::{tell_engine, tell_or_store};
use crate::cli::file::{default_file, locate};
use crate::cli::{Failure, print_reply};
use crate::control::protocol::Request;
use crate::status::{Paused, Time};

/// The arguments of `millstream pause`.
#[derive(Debug, Args)]
pub(super) struct PauseArgs {
    #[command(flatten)]
    parts: PartArgs,
    /// Resume after this time, such as 2h. Until then, the alerts for a lag or an outage are silent
    #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration)]
    duration: Option<Duration>,
}

/// The arguments of `millstream resume`, which `pause` has too.
#[derive(Debug, Args)]
pub(super) struct PartArgs {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// What to pause or resume. The default is both. Pausing the stream also pauses snapshots
    #[arg(value_enum)]
    what: Option<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Stream,
    #[value(alias = "snapshot")]
    Snapshots,
}

impl PartArgs {
    fn selected(&self) -> Paused {
        Paused { stream: self.what != Some(Part::Snapshots), snapshots: self.what != Some(Part::Stream), until: None }
    }
}

pub(super) fn pause(PauseArgs { parts, duration }: &PauseArgs) -> Result<(), Failure> {
    // The time is sent in whole seconds.
    let until = duration.map(|duration| Time((Time::now().0 + duration.as_secs_f64()).ceil()));
    print_reply(tell_engine(&locate(&parts.config)?, &Request::Pause(Paused { until, ..parts.selected() })))
}

pub(super) fn resume(args: &PartArgs) -> Result<(), Failure> {
    let resumed = args.selected();
    print_reply(tell_or_store(&locate(&args.config)?, &Request::Resume(resumed), |store, _| {
        resume_stored(store, resumed).map_err(|e| e.to_string())?;
        Ok("the pipeline is not running, and this takes effect at its next start".to_owned())
    }))
}

fn resume_stored(store: &mut DynStore<'_>, resumed: Paused) -> Result<(), StoreError> {
    let stored: Paused = store.metadata(MetadataKey::Pause)?.unwrap_or_default();
    store.set_metadata(MetadataKey::Pause, &stored.without(resumed))?;
    store.flush()
}
