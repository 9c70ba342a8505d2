//! Decides what a start makes of the saved loads of a mirror without a key. Does no I/O.
//!
//! A load with deletes needs a *choice*: the IDs of the rows that they remove. It is made when the target's earlier loads
//! are visible, and stored before the load is sent. A stored choice is never made again, because the load may have
//! removed its rows.

use std::collections::{BTreeMap, BTreeSet};

use super::record::{LoadRecord, TargetNo};

/// Whether a saved load has its choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChoiceFact {
    /// The load has no delete, or its target has a key.
    NotNeeded,
    Stored,
    Missing,
}

/// What the stored choices prove about the labels of a checkpoint.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ChoicePlan<'r> {
    /// The loads before a choice. They are committed, even if Doris has forgotten their labels.
    pub(crate) committed: BTreeSet<&'r str>,
    /// The loads from the first missing choice on. They have not committed and never will, so their changes are read
    /// from the binlog again.
    pub(crate) unsent: BTreeSet<&'r str>,
}

pub(crate) fn plan_choices<'r>(loads: &[&'r LoadRecord], fact: impl Fn(&str) -> ChoiceFact) -> ChoicePlan<'r> {
    let mut targets: BTreeMap<TargetNo, Vec<&LoadRecord>> = BTreeMap::new();
    for load in loads {
        targets.entry(load.id.target).or_default().push(load);
    }

    let mut plan = ChoicePlan::default();
    for loads in targets.values_mut() {
        loads.sort_by_key(|load| load.id);
        let labels = || loads.iter().map(|load| load.label.as_str());

        let last_choice = labels().rposition(|label| fact(label) == ChoiceFact::Stored).unwrap_or(0);
        plan.committed.extend(labels().take(last_choice));
        plan.unsent.extend(labels().skip(last_choice).skip_while(|label| fact(label) != ChoiceFact::Missing));
    }
    plan
}

#[cfg(test)]
mod model_tests;
