//! What comparisons with the source have found in one target, and what they have yet to show.

use serde::{Deserialize, Serialize};

use super::doubt::{Doubt, DoubtCause, Statements, Suspect};
use crate::name::QualifiedName;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Comparison {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) difference: Option<Difference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) doubt: Option<Doubt>,
    /// The hidden triggers, views and routines that logged statements have reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) suspects: Vec<Suspect>,
    /// The last of a history's skipped binlogs whose loss the user has accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) accepted_skip: Option<String>,
}

/// A confirmed difference. It is a gap of its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Difference {
    /// Changes with `found`, so that only a comparison that began later closes it.
    pub(crate) id: u64,
    /// The next sequence number when it was found. Only a refill that begins there or later closes it.
    pub(crate) found_at: i64,
    pub(crate) is_accepted: bool,
    pub(crate) found: Found,
}

/// A summary of what a comparison has found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Found {
    /// The number of keys, or of a history's ranges. A whole mirror and a schema count as one.
    pub(crate) count: u64,
    /// Whether there may be more, because the comparison has not reached the end.
    pub(crate) is_partial: bool,
    /// The first few keys, as SQL conditions.
    pub(crate) keys: Vec<String>,
    /// A hash of each finding. Empty if there are too many.
    pub(crate) hashes: Vec<u32>,
    /// Whether Doris has rows that the source lacks. They must not pass for kept rows.
    pub(crate) has_extra_rows: bool,
    pub(crate) remedy: Remedy,
    /// A hash of the condition, if only `verify --where` has found it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) range: Option<u32>,
}

impl Found {
    /// Whether new damage can pass for this difference.
    pub(crate) fn hides_others(&self) -> bool {
        self.hashes.is_empty() || self.remedy == Remedy::ReloadSchema
    }

    /// Whether an `earlier` result covers this one, as far as they can be compared.
    pub(crate) fn is_within(&self, earlier: &Self) -> bool {
        if earlier.hashes.is_empty() {
            return self.count <= earlier.count;
        }
        !self.hashes.is_empty() && self.hashes.iter().all(|hash| earlier.hashes.contains(hash))
    }
}

/// What removes a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Remedy {
    Repair,
    /// The `verify --where` that has found it, with `--repair`.
    RepairRange,
    /// Too many keys differ for a repair, or the table has no key.
    Sweep,
    /// No load can overwrite the rows, so the resync must fill a new table.
    NewTable,
    /// The stored schema is outdated.
    ReloadSchema,
    /// Several keys of the source become one key in Doris.
    ChangeKeys,
    /// A history cannot be written again.
    NewHistory,
}

impl Comparison {
    /// Replaces an earlier doubt, so that one comparison ends both.
    pub(crate) fn raise(&mut self, new: Doubt) {
        let keeps_cause = |known: &Doubt| {
            new.cause == DoubtCause::DerivedValues
                || !known.cause.allows_repair()
                || known.cause.reaches_back() && new.cause.allows_repair()
        };
        let cause = self.doubt.filter(keeps_cause).map_or(new.cause, |known| known.cause);
        self.doubt = Some(Doubt { cause, ..new });
    }

    /// Records a statement that has reached a hidden `object`. Returns whether it must raise a doubt.
    pub(crate) fn suspect(&mut self, object: &QualifiedName) -> bool {
        let Some(known) = self.suspects.iter_mut().find(|it| it.object == *object) else {
            self.suspects.push(Suspect { object: object.clone(), statements: Statements::One, is_harmless: None });
            return true;
        };

        let is_first = known.statements == Statements::None && !known.is_trusted();
        known.statements = if is_first { Statements::One } else { Statements::More };
        is_first
    }

    /// The hidden objects whose statements a comparison has judged.
    pub(crate) fn judged_suspects(&self) -> impl Iterator<Item = &Suspect> {
        self.suspects.iter().filter(|it| it.is_harmless.is_some())
    }

    /// Forgets the hidden objects. Returns whether they had statements that no doubt covers.
    pub(crate) fn forget_suspects(&mut self) -> bool {
        core::mem::take(&mut self.suspects).iter().any(|it| it.statements == Statements::More)
    }

    /// Ends the doubt, because the rows were right or the user has accepted them.
    pub(crate) fn dismiss_doubt(&mut self) {
        for suspect in &mut self.suspects {
            suspect.is_harmless.get_or_insert(true);
        }
        self.end_doubt();
    }

    /// Ends a doubt that has proved right. No object with a statement since the last comparison is trusted again.
    pub(crate) fn confirm_doubt(&mut self) {
        for suspect in self.suspects.iter_mut().filter(|it| it.statements != Statements::None) {
            suspect.is_harmless = Some(false);
        }
        self.end_doubt();
    }

    /// Statements that came during the comparison raise the next doubt.
    fn end_doubt(&mut self) {
        self.doubt = None;
        for suspect in &mut self.suspects {
            suspect.statements = match suspect.statements {
                Statements::More if suspect.is_trusted() => Statements::More,
                Statements::More => Statements::One,
                Statements::One | Statements::None => Statements::None,
            };
            if suspect.statements == Statements::One {
                self.doubt = Some(Doubt::new(DoubtCause::UnseenWrites));
            }
        }
    }

    pub(crate) fn has_extra_rows(&self) -> bool {
        self.difference.as_ref().is_some_and(|it| it.found.has_extra_rows)
    }

    /// Records that the target was filled again, by a snapshot that began at this sequence number.
    pub(crate) fn read_again(&mut self, from: i64, is_history: bool) {
        self.difference.take_if(|it| it.found_at <= from);
        // The snapshot may have begun before the doubt, so an upsert target is still compared if that is possible.
        if !is_history && self.doubt.is_some_and(|it| !it.is_due()) {
            self.forget_doubt();
        }
    }

    /// Ends the doubt without a verdict, because the rows are replaced.
    pub(crate) fn forget_doubt(&mut self) {
        self.doubt = None;
        self.suspects.retain(|it| it.statements == Statements::None || it.is_trusted());
    }
}

/// The gaps of one target that the user has accepted with `millstream accept`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Acceptance {
    pub(crate) source: QualifiedName,
    pub(crate) target: QualifiedName,
    /// The IDs and the end of the skipped binlogs keep it from applying to a later gap.
    pub(crate) difference: Option<u64>,
    pub(crate) doubt: Option<u64>,
    pub(crate) skip: Option<String>,
    /// The columns whose missing values are accepted, also later ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) columns: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hidden_object_that_has_changed_rows_is_never_trusted() {
        let object = QualifiedName::new("jobs", "log");
        let mut comparison = Comparison::default();
        assert!(comparison.suspect(&object));
        assert!(!comparison.suspect(&object));

        // The repair has covered the second statement too, so the next comparison finds nothing.
        comparison.confirm_doubt();
        assert_eq!(comparison.doubt.map(|it| it.cause), Some(DoubtCause::UnseenWrites));
        comparison.dismiss_doubt();
        assert_eq!(comparison.doubt, None);
        assert!(comparison.suspect(&object));
    }

    #[test]
    fn the_statements_of_a_trusted_object_are_compared_when_the_trust_ends() {
        let object = QualifiedName::new("percona", "checksums");
        let mut comparison = Comparison::default();
        assert!(comparison.suspect(&object));
        comparison.dismiss_doubt();
        assert!(!comparison.clone().forget_suspects());

        assert!(!comparison.suspect(&object));
        assert!(comparison.forget_suspects());
    }

    #[test]
    fn doubts_coalesce_into_the_more_serious_cause() {
        use DoubtCause::{AcceptedTransactions, DerivedValues, Migration, RepairTable, UnvalidatedExchange};
        for (first, second, left) in [
            (Migration, RepairTable, RepairTable),
            (Migration, DerivedValues, Migration),
            (AcceptedTransactions, Migration, AcceptedTransactions),
            (AcceptedTransactions, UnvalidatedExchange, UnvalidatedExchange),
            (UnvalidatedExchange, AcceptedTransactions, UnvalidatedExchange),
        ] {
            let mut comparison = Comparison::default();
            comparison.raise(Doubt { has_failed: true, ..Doubt::new(first) });
            let new = Doubt::new(second);
            comparison.raise(new);
            assert_eq!(comparison.doubt, Some(Doubt { cause: left, ..new }));
        }
    }
}
