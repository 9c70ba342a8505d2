//! Says why the row with a single key is or is not in Doris.

use crate::verify::report::{Stage, TargetReport, WAITING};
use crate::verify::state::Sweep;
use crate::verify::subject;

/// A word for programs, and its explanation. `None` unless the pass is about one key and has an answer.
pub(crate) fn of(sweep: &Sweep, report: &TargetReport) -> Option<(&'static str, String)> {
    sweep.with_one_key.get(&report.table)?;

    let outcome = &report.outcome;
    let (fate, why) = match &outcome.stage {
        _ if !outcome.findings.is_empty() => ("different", "Doris does not have what the source has"),
        Stage::Refused(reason) | Stage::Unfinished(reason) if subject::says_stopped(reason) => {
            ("quarantined", &**reason)
        }
        Stage::Refused(reason) if subject::is_temporary(reason) => ("waiting", &**reason),
        Stage::Unfinished(reason) => ("waiting", reason.strip_prefix(WAITING)?),
        Stage::Refused(_) | Stage::Open => return None,
        Stage::Done if outcome.tally.equal > 0 => ("equal", "Doris has the source's row"),
        Stage::Done if outcome.tally.omitted > 0 => {
            ("filtered", "snapshot_where or snapshot.mode has left the row out")
        }
        Stage::Done if outcome.filtered > 0 => {
            ("filtered", "the source has the row, but the target's filter rejects it")
        }
        Stage::Done if outcome.tally.kept > 0 => {
            ("kept", "the source has no such row; Doris keeps it, as the settings say")
        }
        Stage::Done if outcome.dropped > 0 => {
            ("dropped", "the source has dropped the row; it is in the _ms_dropped table")
        }
        Stage::Done => ("absent", "neither the source nor Doris has such a row"),
    };
    Some((fate, why.to_owned()))
}
