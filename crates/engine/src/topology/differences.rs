//! Tracks the targets that differ from the source, and applies the results of comparisons.
//!
//! | Rule | Without it |
//! |---|---|
//! | Only a comparison that began after a difference or a doubt was recorded ends it | a pass that has already read the range clears it |
//! | An accepted difference covers only what was found then | later damage stays a warning |
//! | A comparison without a result records no difference | an outage stops the jobs that wait for the table |
//! | Only the comparison of a doubt can find its target different | a person is called for rows that are about to be repaired |

use super::Topology;
use super::event::{Compared, ComparedAs, Context};
use crate::checkpoint::{Acceptance, Comparison, Difference, Doubt, Found, Remedy};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::notice::NoticeKind;

/// Records what a comparison has found. Returns whether the user has to learn of it.
fn record(comparison: &mut Comparison, mut found: Found, is_final: bool, sequence: i64) -> bool {
    let is_new = match &mut comparison.difference {
        Some(known) if known.is_accepted && found.is_within(&known.found) => {
            // A key that has become equal is no longer excused.
            if is_final && !found.is_partial {
                known.found = found;
            }
            return false;
        }
        // Neither range has all of the difference.
        Some(known) if found.range.is_some() && known.found.range != found.range && !found.is_within(&known.found) => {
            found = Found { range: None, is_partial: true, remedy: Remedy::Repair, ..found };
            known.is_accepted
        }
        Some(known) if !known.is_accepted && (!is_final || known.found == found) => return false,
        Some(known) => known.is_accepted,
        None => true,
    };

    comparison.difference = Some(Difference { id: fastrand::u64(..), found_at: sequence, is_accepted: false, found });
    is_new
}

impl Topology {
    pub(super) fn compared(&mut self, no: TargetNo, compared: Compared, context: &Context<'_>) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let table = destination.name.clone();
        let is_history = destination.mode.is_history();
        let name = self.source_of(no)?.clone();
        let before = self.target_notes(no)?.comparison.clone();

        let doubt = if is_history { None } else { before.doubt };
        let ended = doubt.filter(|doubt| Some(doubt.id) == compared.doubt);
        if doubt != ended || self.awaits_rebuild(&name, no) {
            return Ok(());
        }

        let mut after = before.clone();
        let is_equal = matches!(compared.result, ComparedAs::Equal);
        let is_resolved = is_equal || matches!(compared.result, ComparedAs::Repaired);
        let is_final = !matches!(compared.result, ComparedAs::DiffersSoFar(_));
        match (compared.result, ended) {
            (ComparedAs::Equal | ComparedAs::Repaired, _) => {
                if after.difference.take_if(|it| Some(it.id) == compared.difference).is_some() {
                    tracing::info!(%table, source = %name, "this target no longer differs from the source");
                    self.announce(NoticeKind::Verification, &name, format!("{table} equals the source again"));
                }
                if ended.is_some() {
                    tracing::info!(%table, "the comparison is complete; Doris equals the source");
                }
                match ended {
                    Some(_) if is_equal => after.dismiss_doubt(),
                    Some(doubt) => {
                        let text = format!("{table} was repaired after {}", doubt.cause.text());
                        self.announce(NoticeKind::Verification, &name, text);
                        after.confirm_doubt();
                    }
                    None => {}
                }
            }
            (ComparedAs::Unrepaired(_), None) => {}
            (ComparedAs::Unrepaired(Found { remedy: Remedy::ReloadSchema, .. }), Some(doubt)) => {
                let notes = self.target_notes_mut(no)?;
                notes.comparison.confirm_doubt();
                notes.has_doubted_rows = true;
                let what = format!("{} (the stored schema differs from the source's)", doubt.cause.text());
                return self.rows_do_not_fit(&name, &what, context);
            }
            (ComparedAs::Unrepaired(found), Some(_)) if found.remedy != Remedy::ChangeKeys => {
                return self.request_rebuild(no, "the rows that differ cannot be repaired one by one");
            }
            (ComparedAs::DiffersSoFar(found) | ComparedAs::Differs(found) | ComparedAs::Unrepaired(found), _) => {
                if record(&mut after, found, is_final, context.sequence) {
                    tracing::error!(%table, source = %name, "verification found a difference. `millstream status` shows the fix");
                    self.announce(NoticeKind::Difference, &name, format!("verification found a difference in {table}"));
                }
                if ended.is_some() && is_final {
                    after.confirm_doubt();
                }
            }
            (ComparedAs::Undecided, Some(doubt)) => after.doubt = Some(Doubt { has_failed: true, ..doubt }),
            (ComparedAs::Undecided, None) => {}
        }
        if after == before {
            return Ok(());
        }

        let histories = if is_resolved && ended.is_some() { compared.histories.iter() } else { [].iter() };
        let histories = Vec::from_iter(histories.filter_map(|no| Some(self.destination(*no).ok()?.name.clone())));
        self.change_notes(&name, |notes| {
            for history in &histories {
                let comparison = &mut notes.target_mut(history).comparison;
                if comparison.doubt.map(|it| it.id) == compared.doubt {
                    if is_equal {
                        comparison.dismiss_doubt()
                    } else {
                        comparison.confirm_doubt()
                    }
                    // Statements that came during the comparison raise the next doubt in both.
                    comparison.doubt = comparison.doubt.map(|own| after.doubt.unwrap_or(own));
                }
            }
            notes.target_mut(&table).comparison = after;
        })
    }

    pub(super) fn gaps_accepted(&mut self, all: Vec<Acceptance>) -> Result<(), RunError> {
        for Acceptance { source, target, difference, doubt, skip, columns } in all {
            if !self.sources.contains_key(&source) {
                continue;
            }

            tracing::warn!(table = %target, %source, "this target counts as complete, because its gap was accepted");
            self.change_notes(&source, |notes| {
                columns.iter().for_each(|column| notes.target_mut(&target).missing.accept(column));
                let comparison = &mut notes.target_mut(&target).comparison;
                if let Some(known) = &mut comparison.difference {
                    known.is_accepted |= Some(known.id) == difference;
                }
                if comparison.doubt.is_some_and(|known| Some(known.id) == doubt) {
                    comparison.dismiss_doubt();
                }
                comparison.accepted_skip = skip.or_else(|| comparison.accepted_skip.take());
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(hashes: &[u32]) -> Found {
        Found {
            range: None,
            count: hashes.len() as u64,
            is_partial: false,
            keys: Vec::new(),
            hashes: hashes.to_vec(),
            has_extra_rows: false,
            remedy: Remedy::Repair,
        }
    }

    #[test]
    fn a_known_difference_is_reported_once_and_an_accepted_one_only_when_it_grows() {
        let mut comparison = Comparison::default();
        let is_final = true;
        assert!(record(&mut comparison, found(&[1, 2]), is_final, 7));
        let first = comparison.clone();

        assert!(!record(&mut comparison, found(&[1, 2]), is_final, 8));
        assert_eq!(comparison, first);
        assert!(!record(&mut comparison, found(&[1, 3]), is_final, 9));
        assert_ne!(comparison.difference.as_ref().unwrap().id, first.difference.unwrap().id);

        comparison.difference.as_mut().unwrap().is_accepted = true;
        assert!(!record(&mut comparison, found(&[3]), is_final, 10));
        assert!(comparison.difference.as_ref().unwrap().is_accepted);
        assert!(record(&mut comparison, found(&[1]), !is_final, 11));
        assert!(!comparison.difference.unwrap().is_accepted);
    }
}
