//! Describes the changes that targets are known to lack.

use serde::{Deserialize, Serialize};

use super::time::Time;
use crate::checkpoint::GapCause;
use crate::delivery::TableMode;
use crate::error::accept_hint;
use crate::text::advice::argument;
use crate::topology::Topology;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Gap {
    pub(crate) reason: String,
    pub(crate) way_out: String,
    /// Whether the user has chosen to continue without these changes.
    pub(crate) accepted: bool,
    /// If set, the gap is closed once `verify` has compared every table after this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<Time>,
}

impl Gap {
    pub(crate) fn unlogged(gtids: &str) -> Self {
        Self {
            reason: format!(
                "the source has transactions that are not in its binlog ({gtids}), for example from a dump, so any \
                 target may lack changes"
            ),
            way_out: format!(
                "First {}, or the next reconnect stops the pipeline. Then run `millstream verify -c FILE --repair`.",
                accept_hint(gtids)
            ),
            accepted: false,
            at: None,
        }
    }

    pub(crate) fn accepted(gtids: &str) -> Self {
        Self {
            reason: format!("the pipeline ignores the accepted transactions {gtids}"),
            way_out: "This warning ends when `millstream verify -c FILE` has compared all tables.".to_owned(),
            accepted: true,
            at: Some(Time::now()),
        }
    }

    /// Adds the gaps of single targets to `gaps`.
    pub(crate) fn with_histories(topology: &Topology, mut gaps: Vec<Self>) -> Vec<Self> {
        for (name, source) in topology.sources() {
            let notes = &source.notes;
            let mut targets = topology.targets_of(source);
            for (_, target) in topology.targets_of(source).filter(|(_, it)| !it.is_quarantined()) {
                let what = match notes.gap_of(&target.name) {
                    Some(GapCause::WentBack) => "was restored, replaced or truncated in Doris, and lacks changes",
                    Some(GapCause::Unread) => {
                        "lacks the single changes between a DROP or RENAME of a parked table and its catch-up"
                    }
                    None => continue,
                };
                let (flag, effect) = match target.mode {
                    TableMode::Append => {
                        ("--rebuild", "starts a complete history, and keeps this one under a dated name")
                    }
                    TableMode::Upsert => {
                        (if source.is_scanned() { "--rebuild" } else { "--sweep" }, "reads the table again")
                    }
                };
                let way_out = if target.has_last_step() || topology.request(name).is_any() {
                    "Wait: the table is being read again.".to_owned()
                } else {
                    format!("`millstream resync -c FILE {flag} {}` {effect}.", argument(name))
                };
                gaps.push(Self {
                    reason: format!("{} (from {name}) {what}", target.name),
                    way_out,
                    accepted: false,
                    at: None,
                });
            }
            let lacks = match notes.gaps.last() {
                _ if notes.history_lacks_rows => "the rows that EXCHANGE PARTITION added".to_owned(),
                Some(gap) => format!("the changes of skipped binlogs, up to {gap}"),
                None if notes.history_lacks_marker => {
                    "a truncate marker before its new snapshot, so a query for its current rows can return old rows and miss new ones".to_owned()
                }
                None => continue,
            };
            if targets.any(|(_, it)| it.mode.is_history() && !it.is_quarantined() && it.rebuild.is_none()) {
                gaps.push(Self {
                    reason: format!("the history of {name} lacks {lacks}"),
                    way_out: format!(
                        "`millstream resync -c FILE --rebuild {}` starts a complete history, and keeps this one under a \
                         dated name.",
                        argument(name)
                    ),
                    // A history continues after skipped binlogs only if the user asked for that. Without a marker, it
                    // still has every change.
                    accepted: !notes.history_lacks_rows,
                    at: None,
                });
            }
        }
        gaps
    }
}
