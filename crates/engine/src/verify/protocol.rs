//! The messages between `millstream verify` and the running pipeline. Results can be large, so the command reads them
//! from the state directory instead.

use serde::{Deserialize, Serialize};

use crate::verify::report::Options;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Start(Options),
    /// Asks for the progress of the verification pass with this id.
    Progress(u64),
    /// Stops the verification pass with this id, or all passes if `None`.
    Stop(Option<u64>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    /// The pass is running. `joined` is true if an identical request had already started it.
    Started {
        id: u64,
        joined: bool,
    },
    Running(Running),
    /// The pass has finished and its results are saved.
    Over,
    /// The reply to `Stop`: `true` if a verification was running.
    Stopped(bool),
    Refused(String),
}

/// The progress of the current target.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Running {
    pub(crate) name: String,
    /// The number of finished targets.
    pub(crate) done: usize,
    pub(crate) targets: usize,
    pub(crate) read: u64,
    pub(crate) expected: u64,
    pub(crate) differ: usize,
    pub(crate) waiting: Option<String>,
}
