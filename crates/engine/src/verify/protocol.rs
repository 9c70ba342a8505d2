//! The messages between `millstream verify` and the running pipeline. Results can be large, so the command reads them
//! from the state directory instead.

use serde::{Deserialize, Serialize};

use crate::verify::report::Options;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Start(Options),
    /// Of the sweep with this id.
    Progress(u64),
    /// Ends the sweep with this id; without one, all.
    Stop(Option<u64>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// `joined`: the same was asked for before, and goes on.
    Started {
        id: u64,
        joined: bool,
    },
    Running(Running),
    /// The sweep is over, and saved.
    Over,
    /// Whether there was something to stop.
    Stopped(bool),
    Refused(String),
}

/// The target under way.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Running {
    pub(crate) name: String,
    /// Targets before it, and all.
    pub(crate) done: usize,
    pub(crate) targets: usize,
    pub(crate) read: u64,
    pub(crate) expected: u64,
    pub(crate) differ: usize,
    pub(crate) waiting: Option<String>,
}
