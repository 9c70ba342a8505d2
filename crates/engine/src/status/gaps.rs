//! Describes the changes that targets are known to lack.

use serde::{Deserialize, Serialize};

use super::time::Time;
use crate::checkpoint::{FaultCause, GapCause, Severity};
use crate::error::accept_hint;
use crate::schema::ident::QualifiedName;
use crate::text::advice::argument;
use crate::topology::{Destination, Lack, SourceTable, Topology};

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

    /// Describes what a `target` of the source table `name` lacks.
    pub(crate) fn of(topology: &Topology, name: &QualifiedName, target: &Destination, lack: Lack<'_>) -> Self {
        let own = |what| format!("{} (from {name}) {what}", target.name);
        let of_history = |what: &str| format!("the history of {name} lacks {what}");
        let reason = match lack {
            Lack::Suspected => own("was replaced in Doris, and has not been compared yet"),
            Lack::Changes(GapCause::WentBack) => own("was restored, replaced or truncated in Doris, and lacks changes"),
            Lack::Changes(GapCause::Unread) => {
                own("lacks the single changes between a DROP or RENAME of a parked table and its catch-up")
            }
            Lack::ExchangedRows => of_history("the rows that EXCHANGE PARTITION added"),
            Lack::SkippedBinlogs(end) => of_history(&format!("the changes of skipped binlogs, up to {end}")),
            Lack::CurrentRows(cause, severity) => {
                let effect = if severity == Severity::Problem { "is wrong" } else { "can be wrong" };
                format!("the history of {name} {}, so the query for its current rows {effect}", describe_fault(cause))
            }
        };

        let is_read_again = target.has_last_step() || topology.request(name).is_any();
        let way_out = match (lack, topology.source(name)) {
            (Lack::Suspected, _) => "A running pipeline compares it automatically.".to_owned(),
            (Lack::Changes(_), _) if is_read_again => "Wait: the table is being read again.".to_owned(),
            (Lack::CurrentRows(..), _) if topology.request(name).rebuild => {
                "Wait: the table is being read again.".to_owned()
            }
            (_, Ok(source)) if target.mode.holds_current_rows() => reread_advice(topology, name, source),
            _ => format!(
                "`millstream resync -c FILE --rebuild {}` starts a complete history, and keeps this one under a dated \
                 name.",
                argument(name)
            ),
        };
        Self { reason, way_out, accepted: lack.is_accepted(), at: None }
    }
}

fn describe_fault(cause: &FaultCause) -> String {
    match cause {
        FaultCause::MissingValues(column) => format!("lacks the values of the column `{column}` in its earlier rows"),
        FaultCause::Statement => "may lack changes that an ALTER made to existing rows".to_owned(),
        FaultCause::DroppedPartition => "lacks the deletes of a dropped or truncated partition".to_owned(),
        FaultCause::MissingMarker => "lacks a truncate marker after the table was truncated or replaced".to_owned(),
        FaultCause::Cascade => "may lack changes that foreign key cascades made".to_owned(),
        FaultCause::LostKey => "lacks the old rows of updates from before the table lost its key".to_owned(),
        FaultCause::Settings => "has earlier rows that were written with another filter or other columns".to_owned(),
    }
}

/// The resync that closes the gap of an upsert target. It follows the rules by which `resync` accepts a request.
fn reread_advice(topology: &Topology, name: &QualifiedName, source: &SourceTable) -> String {
    let name = argument(name);
    let has_quarantine = topology.targets_of(source).any(|(_, it)| it.is_quarantined());
    let has_history = topology.targets_of(source).any(|(_, it)| it.mode.is_history());
    let keeps_rows = source.notes.keeps_rows;

    let flag = match keeps_rows && !has_quarantine {
        _ if source.is_scanned() => "--rebuild ",
        true if has_history => "--rebuild ",
        true => "",
        false => "--sweep ",
    };
    let kept = if keeps_rows { ", and moves its kept rows to a dated table" } else { "" };
    let history = if has_history && flag == "--rebuild " { " It also starts a new history." } else { "" };
    format!("`millstream resync -c FILE {flag}{name}` reads the table again{kept}.{history}")
}
