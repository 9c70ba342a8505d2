//! Describes which process owns the pipeline when several processes share its state.

use serde::{Deserialize, Serialize};

use crate::text::span;

/// The role of a process among the processes of its pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// The process runs the pipeline, and a standby could take over.
    Active,
    /// The process is a standby.
    Waiting,
    /// The process runs the pipeline without a standby.
    Alone,
}

impl Role {
    pub(crate) const ALL: [(&str, Self); 3] =
        [("active", Self::Active), ("waiting", Self::Waiting), ("alone", Self::Alone)];
}

/// Who owns the pipeline. All fields except the role apply only to a state in an object store.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ownership {
    pub(crate) role: Option<Role>,
    pub(crate) owner: Option<String>,
    /// The time since the owner last wrote the state.
    pub(crate) silent_ms: Option<u64>,
    /// The duration of this process's last state write.
    pub(crate) state_write_ms: Option<u64>,
    /// The standbys that can reach the source and Doris.
    pub(crate) standbys: Option<Vec<String>>,
}

impl Ownership {
    /// The ownership lines of `millstream status`.
    pub(super) fn lines(&self) -> impl Iterator<Item = String> {
        let this = if matches!(self.role, Some(Role::Active | Role::Alone)) { " (this process)" } else { "" };
        let silence = span(self.silent_ms.unwrap_or(0) as f64 / 1e3);
        let owner =
            self.owner.as_ref().map(|owner| format!("active   {owner}{this}; last wrote the state {silence} ago"));
        let names = |all: &Vec<String>| if all.is_empty() { "none".to_owned() } else { all.join(", ") };
        owner.into_iter().chain(self.standbys.as_ref().map(|all| format!("standby  {}", names(all))))
    }
}
