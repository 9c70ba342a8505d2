//! Names the source host that the pipeline reads, and its last change.

use serde::{Deserialize, Serialize};

use super::time::Time;

/// The host of `source.url` that is in use.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SourceHost {
    pub(crate) address: String,
    /// The identity of the server to which the address leads.
    pub(crate) server: String,
    /// The number of hosts in `source.url`.
    pub(crate) listed: usize,
    pub(crate) last_change: Option<HostChange>,
}

/// A move to another server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HostChange {
    pub(crate) at: Time,
    /// The address of the earlier server. It is the current one if a name or a proxy has moved.
    pub(crate) from: String,
}

impl SourceHost {
    /// Sets the last change, given the host that was in use `before`.
    pub(crate) fn after(mut self, before: Option<Self>, now: Time) -> Self {
        let Some(before) = before else { return self };
        self.last_change = if before.server == self.server {
            before.last_change
        } else {
            Some(HostChange { at: now, from: before.address })
        };
        self
    }

    /// Whether this says more than `source.url` does.
    pub(crate) const fn is_notable(&self) -> bool {
        self.listed > 1 || self.last_change.is_some()
    }

    pub(super) fn text(&self, now: Time) -> String {
        match &self.last_change {
            None => self.address.clone(),
            Some(HostChange { at, from }) if *from == self.address => {
                format!("{from}, which has led to another server since {}", at.ago(now))
            }
            Some(HostChange { at, from }) => format!("{} since {}; before that {from}", self.address, at.ago(now)),
        }
    }
}
