//! Implements `millstream set`. It accepts more than the public [`Setting`], which cannot get new variants.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;

use super::control::{Command, Setting, set_speed, tell_engine};
use super::file::{default_file, locate};
use super::{Failure, print_reply};

#[derive(Clone, Copy, Debug)]
enum Change {
    Speed(Setting),
    Throttle(bool),
}

impl FromStr for Change {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "throttle=on" => Ok(Self::Throttle(true)),
            "throttle=off" => Ok(Self::Throttle(false)),
            _ => text.parse().map(Self::Speed).map_err(|form| format!("{form}, or throttle=on or throttle=off")),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Configuration file (TOML)
    #[arg(short, long, value_name = "FILE", default_value_os_t = default_file())]
    config: PathBuf,
    /// rows_per_second=N (total for all readers; 0 means no limit), workers=N (1 to 64), or throttle=off or on
    /// (whether snapshot.throttle_query and max_threads_running apply)
    #[arg(required = true, value_name = "NAME=VALUE")]
    settings: Vec<Change>,
}

pub(super) fn set(args: &Arguments) -> Result<(), Failure> {
    let pipeline = locate(&args.config)?;
    let mut speed = Vec::new();
    let mut throttle = None;
    for change in &args.settings {
        match *change {
            Change::Speed(setting) => speed.push(setting),
            Change::Throttle(is_on) => throttle = Some(Command::Throttle { is_on }),
        }
    }
    // A rate limit must be in force before the throttle is lifted.
    if !speed.is_empty() {
        print_reply(set_speed(&pipeline, &speed))?;
    }
    throttle.map_or(Ok(()), |command| print_reply(tell_engine(&pipeline, &command)))
}
