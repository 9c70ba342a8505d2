//! Describes the changes that targets are known to lack.

use serde::{Deserialize, Serialize};

use super::hidden_keys;
use super::time::Time;
use super::verification::target_name;
use crate::checkpoint::{Doubt, DoubtCause, Found, GapCause, Missing, Remedy, Suspect};
use crate::error::accept_hint;
use crate::name::QualifiedName;
use crate::schema::account::Object;
use crate::text::advice::argument;
use crate::text::plural;
use crate::topology::{Destination, Lack, SourceTable, Topology};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Gap {
    pub(crate) reason: String,
    pub(crate) way_out: String,
    /// Whether the user has chosen to continue without these changes.
    pub(crate) accepted: bool,
    /// For accepted transactions, when they were accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<Time>,
    /// Whether a comparison has found it.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) differs: bool,
    /// A few of the keys that differ, as SQL conditions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) keys: Vec<String>,
    /// Whether a bounded run succeeds in spite of it.
    #[serde(skip)]
    pub(crate) spares_runs: bool,
}

impl Gap {
    pub(crate) fn unlogged(gtids: &str) -> Self {
        Self {
            reason: format!(
                "the source has transactions that are not in its binlog ({gtids}), for example from a dump, so any \
                 target may lack changes"
            ),
            way_out: format!(
                "First {}, or the next reconnect stops the pipeline. The tables are then compared with the source.",
                accept_hint(gtids)
            ),
            ..Self::default()
        }
    }

    pub(crate) fn accepted(gtids: &str) -> Self {
        Self {
            reason: format!("the pipeline ignores the accepted transactions {gtids}"),
            way_out: "The next start compares the tables with the source.".to_owned(),
            accepted: true,
            at: Some(Time::now()),
            ..Self::default()
        }
    }

    /// Describes what a `target` of the source table `name` lacks.
    pub(crate) fn of(topology: &Topology, name: &QualifiedName, target: &Destination, lack: Lack<'_>) -> Self {
        let own = |what: &str| format!("{} (from {name}) {what}", target.name);
        let reason = match lack {
            Lack::Omitted(why) => own(&format!("gets no changes: {}", split_advice(why).0)),
            Lack::Suspected => own("was replaced in Doris, and has not been compared yet"),
            Lack::Changes(GapCause::WentBack) => own("was restored, replaced or truncated in Doris, and lacks changes"),
            Lack::Changes(GapCause::Unread) => {
                own("lacks the single changes between a statement that replaced its table and the next snapshot")
            }
            Lack::Equality(difference) => {
                let is_blind = difference.is_accepted && difference.found.hides_others();
                let blind = if is_blind { " (which can hide other differences)" } else { "" };
                format!(
                    "{} {}{blind}",
                    target_name(&target.name.to_string(), &name.to_string()),
                    describe_difference(&difference.found)
                )
            }
            Lack::Doubted(doubt) => {
                own(&format!("may differ after {}, and {}", doubt.cause.text(), describe_doubt(doubt)))
            }
            Lack::HistoryDoubted(doubt) => {
                own(&format!("is a history whose current rows may differ after {}", doubt.cause.text()))
            }
            Lack::HiddenKeys(_) => hidden_keys::reason(name),
            Lack::HiddenObject(suspect) => format!(
                "statements that reach {} are logged as text, and the source user cannot see its triggers or body. {}",
                suspect.object,
                if suspect.is_trusted() {
                    "Tables that the first ones have left alone are not compared after later ones"
                } else {
                    "Tables that they may have changed are compared after each one"
                }
            ),
            Lack::Values(column, missing) if missing.has_ambiguous_key => {
                own(&format!("may lack rows: two values of its key column {column} can be equal in Doris"))
            }
            Lack::Values(column, _) => own(&format!("has NULL in column {column} for values that Doris cannot store")),
            Lack::SkippedBinlogs { end, .. } => {
                format!("the history of {name} lacks the changes of skipped binlogs, up to {end}")
            }
        };

        let is_read_again = target.has_last_step() || topology.request(name).is_any();
        let accept = format!("`millstream accept -c FILE {}`", argument(&target.name));
        let way_out = match (lack, topology.source(name)) {
            (Lack::HistoryDoubted(doubt), _) if doubt.is_due() => {
                "A running pipeline corrects it automatically.".to_owned()
            }
            _ if lack.awaits_comparison() => "A running pipeline compares it automatically.".to_owned(),
            (Lack::Omitted(why), _) => {
                format!(
                    "{}. Upsert targets are then compared automatically, and histories have a gap.",
                    split_advice(why).1
                )
            }
            (Lack::Values(column, missing), _) => missing_advice(name, &target.name, column, missing),
            (Lack::Changes(_), _) if is_read_again => "Wait: the table is being read again.".to_owned(),
            (Lack::Equality(_), _) if target.has_last_step() => "Wait: the table is being read again.".to_owned(),
            (Lack::HistoryDoubted(_), _) if topology.request(name).rebuild => {
                "Wait: the table is being read again.".to_owned()
            }
            (Lack::Equality(difference), _) if difference.is_accepted && target.mode.is_history() => new_history(name),
            (Lack::Equality(difference), Ok(source)) => {
                let remedy = difference.found.remedy;
                let moves_kept_rows =
                    source.notes.keeps_rows && difference.found.has_extra_rows && remedy == Remedy::Sweep;
                let kept =
                    if moves_kept_rows { " The rows that it keeps on purpose move to a dated table." } else { "" };
                format!("{}{kept}", remedy_advice(remedy, &name.to_string(), &target.name.to_string()))
            }
            (Lack::HiddenKeys(hidden), _) => hidden_keys::advice(topology.account(), hidden),
            (Lack::HiddenObject(Suspect { object, .. }), _) => {
                format!("Run {}", topology.account().grant("TRIGGER, SHOW VIEW", Object::Database(&object.database)))
            }
            (Lack::Doubted(doubt), _) if doubt.must_ask => format!(
                "`millstream verify -c FILE --repair {}` compares it, and repairs it or names the fix. {accept} skips the comparison.",
                argument(name)
            ),
            (Lack::Doubted(_), _) => {
                format!(
                    "`millstream verify -c FILE {}` tries again, and says why. {accept} skips the comparison.",
                    argument(name)
                )
            }
            (_, Ok(source)) if target.mode.holds_current_rows() => reread_advice(topology, name, source),
            (Lack::HistoryDoubted(Doubt { cause: DoubtCause::Cascades, must_ask: false, .. }), _) => format!(
                "Cascades reach a history only if its table has a key, and an upsert target with all rows and without \
                 keep_deleted. Add one with a [[route]], and the history is corrected automatically. Or set cascades = \
                 \"ignore\" for the table, and run {accept}. Until the next cascade, {}",
                new_history(name)
            ),
            (Lack::HistoryDoubted(_), _) => format!("{} {accept} keeps it as it is.", new_history(name)),
            (Lack::SkippedBinlogs { is_accepted: false, .. }, _) => format!(
                "{accept} keeps it with the gap. {} Until you choose, `wait` fails for it; `wait --target` can leave it out.",
                new_history(name)
            ),
            _ => new_history(name),
        };

        let found = if let Lack::Equality(difference) = lack { Some(&difference.found) } else { None };
        Self {
            reason,
            way_out,
            accepted: lack.is_accepted(),
            at: None,
            differs: found.is_some(),
            keys: found.map(|found| found.keys.clone()).unwrap_or_default(),
            spares_runs: !lack.fails_runs(),
        }
    }

    /// The reason, with the keys.
    pub(super) fn text(&self) -> String {
        if self.keys.is_empty() {
            self.reason.clone()
        } else {
            format!("{}, such as {}", self.reason, self.keys.join("; "))
        }
    }
}

/// Splits a problem from its fix, which is the last sentence.
fn split_advice(problem: &str) -> (&str, &str) {
    problem.rsplit_once(". ").unwrap_or((problem, ""))
}

fn missing_advice(source: &QualifiedName, target: &QualifiedName, column: &str, missing: &Missing) -> String {
    let accept = format!("`millstream accept -c FILE {}`", argument(format!("{target}.{column}")));
    if missing.has_ambiguous_key {
        let name = argument(source);
        return format!(
            "`millstream verify -c FILE {name}` lists such keys. Change them in the source, and then run {accept}."
        );
    }
    let database = &target.database;
    format!(
        "{database}.ms_errors lists the rows. Change them in the source, or accept such NULLs in this column with {accept}."
    )
}

fn new_history(table: impl core::fmt::Display) -> String {
    format!(
        "`millstream resync -c FILE --rebuild {}` starts a complete history, and keeps this one under a dated name.",
        argument(table)
    )
}

const fn describe_doubt(doubt: Doubt) -> &'static str {
    if doubt.must_ask {
        "is compared only on request (schema.reread = \"ask\")"
    } else if doubt.has_failed {
        "could not be compared"
    } else {
        "is being compared with the source"
    }
}

fn describe_difference(found: &Found) -> String {
    let least = if found.is_partial { "at least " } else { "" };
    match found.remedy {
        Remedy::ReloadSchema => "differs from the source in its schema".to_owned(),
        Remedy::NewHistory => format!("differs from what was loaded in {least}{}", plural(found.count, "range")),
        Remedy::Sweep if found.keys.is_empty() => "differs from the source".to_owned(),
        _ => format!("differs from the source in {least}{}", plural(found.count, "key")),
    }
}

/// The command that closes a difference. It ends no history, unless the stored schema is wrong.
pub(crate) fn remedy_advice(remedy: Remedy, table: &str, target: &str) -> String {
    let name = argument(table);
    let accept = format!("`millstream accept -c FILE {}`", argument(target));
    match remedy {
        Remedy::Repair => format!("`millstream verify -c FILE --repair {name}` loads the differing rows again."),
        Remedy::RepairRange => "Repeat the `millstream verify --where` that found it, with `--repair`.".to_owned(),
        Remedy::Sweep | Remedy::NewTable => {
            format!("`millstream resync -c FILE --sweep {name}` reads the table again.")
        }
        Remedy::ReloadSchema => {
            format!(
                "`millstream resync -c FILE --rebuild {name}` reads its schema and its rows again, and starts a new history if it has one."
            )
        }
        Remedy::ChangeKeys => format!(
            "Several keys of the source are one key in Doris. {accept} keeps one row of each. To get all rows, change those \
             keys in the source."
        ),
        Remedy::NewHistory => {
            format!("A history cannot be repaired. {accept} keeps it as it is. {}", new_history(table))
        }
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
    let kept = if keeps_rows { ", and moves the rows that it keeps on purpose to a dated table" } else { "" };
    let history = if has_history && flag == "--rebuild " { " It also starts a new history." } else { "" };
    format!("`millstream resync -c FILE {flag}{name}` reads the table again{kept}.{history}")
}
