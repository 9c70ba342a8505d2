//! Additional requests of the control socket. They are separate from [`Request`](crate::control::protocol::Request),
//! because other programs match that enum exhaustively.

use serde::{Deserialize, Serialize};

use crate::config::Shaping;
use crate::control::protocol::Resync;
use crate::status::{Overview, Paused};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "lowercase")]
pub(crate) enum Command {
    Overview,
    Pause(Paused),
    Resume(Paused),
    /// `set throttle=on` and `off`.
    Throttle {
        is_on: bool,
    },
    /// `millstream accept`.
    Accept {
        gtids: String,
    },
    /// `millstream dismiss`.
    Dismiss {
        targets: Vec<String>,
    },
    /// `resync --quarantined`.
    Recover(Resync),
    /// `resync --sweep`.
    Sweep(Resync),
    /// `resync --rebuild`.
    Rebuild(Resync),
    /// `resync --layout`.
    Layout(Resync),
    /// Requests the layout settings with which the process was started.
    LayoutSettings,
    Wait(super::wait::Wait),
    Retry(super::retry::Retry),
    /// Requests the tables named in the running process's `exclude` rules. `check` cannot read them while the state is
    /// locked.
    Protected,
    /// Requests a copy of the state, for `check`.
    State,
    /// Asks how a restart with these shape settings would change the targets. Only earlier versions, which lack
    /// `State`, answer this.
    Reshape {
        settings: Shaping,
    },
    /// A request defined in `verify::protocol`.
    Verify {
        request: serde_json::Value,
    },
}

/// The reply to a [`Command`]. A version that does not know the command replies with an error.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Answer {
    Done(String),
    Wait(super::wait::WaitReply),
    Overview(Box<Overview>),
    Protected(Vec<String>),
    State(Vec<(String, String)>),
    /// One line for each target that would change, or why the settings cannot be applied.
    Reshape(Result<Vec<String>, String>),
    Verify(serde_json::Value),
    Error(String),
}
