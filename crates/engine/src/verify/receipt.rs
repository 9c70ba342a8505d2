//! What `erase` has found and removed. Once it has ended, this has no key or value of a row.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Stands for the tables that the pipeline no longer captures, as the last target of a pass.
pub(crate) const FORMER: &str = "former tables";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PlaceKind {
    Target,
    History,
    Dropped,
    Dated,
    Errors,
    File,
}

/// One Doris table or file, as far as it has rows of one source table.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) kind: PlaceKind,
    pub(crate) name: String,
    pub(crate) source: String,
    pub(crate) erased: u64,
    /// The selected rows that it had at the last count.
    pub(crate) left: u64,
    /// Why it may have rows that cannot be found.
    pub(crate) problem: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// By target, source table and name.
    places: BTreeMap<String, Place>,
    /// For each unfinished target, the keys of its selected rows. Those rows may be gone after a restart.
    pub(super) keys: BTreeMap<String, BTreeSet<Vec<String>>>,
    /// For each source table, the keys whose last row a history has shown to be selected. Its other targets cannot tell.
    #[serde(default)]
    pub(super) ended: BTreeMap<String, BTreeSet<Vec<String>>>,
    /// For each history, the sequence numbers of the deletes that may have given a selected row its key.
    #[serde(default)]
    pub(super) key_changes: BTreeMap<String, BTreeSet<String>>,
}

impl Receipt {
    /// Records a count for `target`. The rows that have gone since the last one were erased.
    pub(super) fn count(&mut self, target: &str, mut place: Place) {
        let id = format!("{} {target} {}", place.source, place.name);
        if let Some(earlier) = self.places.get(&id) {
            place.erased = earlier.erased.saturating_add(earlier.left.saturating_sub(place.left));
        }
        self.places.insert(id, place);
    }

    /// The places, with the source tables and targets that share one summed up.
    pub(crate) fn totals(&self) -> Vec<Place> {
        let mut totals = BTreeMap::<&str, Place>::new();
        for place in self.places.values() {
            let total = totals.entry(&place.name).or_insert_with(|| Place { erased: 0, left: 0, ..place.clone() });
            total.erased = total.erased.saturating_add(place.erased);
            total.left = total.left.saturating_add(place.left);
            total.problem = total.problem.take().or_else(|| place.problem.clone());
        }
        totals.into_values().collect()
    }

    /// `result` says how the command has ended.
    pub(crate) fn json(&self, result: &str, time: &str) -> Value {
        let place = |Place { kind, name, erased, left, problem, .. }| json!({"name": name, "kind": kind, "erased": erased, "left": left, "problem": problem});
        json!({
            "result": result,
            "time": time,
            "tables": BTreeSet::from_iter(self.places.values().map(|place| &place.source)),
            "places": Value::from_iter(self.totals().into_iter().map(place)),
        })
    }
}
