//! The status of a pipeline. The run writes it to a shared [`Board`], from which `millstream status`, the log, the
//! metrics and the status page read it.

mod backlog;
mod board;
pub(crate) mod bottleneck;
pub(crate) mod delay;
pub(crate) mod dismissed;
pub(crate) mod drops;
pub(crate) mod events;
pub(crate) mod failures;
pub(crate) mod fallbacks;
mod freshness;
pub(crate) mod gaps;
mod health;
mod hidden;
pub(crate) mod hidden_keys;
mod link;
pub(crate) mod loaded;
mod merged;
mod overview;
mod ownership;
mod print;
mod reads;
pub(crate) mod released;
pub(crate) mod reloads;
pub(crate) mod remnants;
mod rereading;
mod snapshot;
pub(crate) mod source_host;
pub(crate) mod table_totals;
mod time;
pub(crate) mod verdict;
pub(crate) mod verification;
mod watchdog;
pub(crate) mod watermark;
pub(crate) mod zero_dates;

pub(crate) use board::{Board, Pulse, Side};
pub(crate) use freshness::{Freshness, Reached};
pub(crate) use health::Health;
pub(crate) use link::LinkState;
pub(crate) use overview::{
    CascadeStatus, Disk, Overview, Paused, Phase, Problem, Table, TableState, Tables, TargetOwners,
};
pub(crate) use ownership::{Ownership, Role};
pub(crate) use print::{Screen, View};
pub(crate) use snapshot::Size;
pub(crate) use time::Time;
pub(crate) use verification::Verified;
pub(crate) use watchdog::Wait;
