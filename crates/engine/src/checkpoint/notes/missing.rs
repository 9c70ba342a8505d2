//! What the state records about the values that a target lacks, because Doris cannot store them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The most ranges that are kept for one column.
const MOST_RANGES: usize = 100;

/// The rows of one column that may lack their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Missing {
    /// Inclusive ranges of the sequence numbers with which they were written, ascending. A range can include other rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) rows: Vec<(i64, i64)>,
    /// Whether a row was written with a key that can equal another one in Doris. No query shows what it has replaced.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) has_ambiguous_key: bool,
    /// In a history without a key: the ranges of deletes that lack the value too. They include no other row, but a delete
    /// can be missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) deletes: Vec<(i64, i64)>,
}

impl Missing {
    pub(crate) fn add_row(&mut self, sequence: i64) {
        self.rows.push((sequence, sequence));
        if self.rows.len() > 2 * MOST_RANGES {
            self.compact();
        }
    }

    pub(crate) fn add_deletes(&mut self, (first, last): (i64, i64)) {
        if let Some((_, end)) = self.deletes.last_mut().filter(|(_, end)| end.checked_add(1) == Some(first)) {
            *end = last;
        } else if self.deletes.len() < MOST_RANGES {
            self.deletes.push((first, last));
        }
    }

    pub(crate) fn join(&mut self, other: &Self) {
        self.has_ambiguous_key |= other.has_ambiguous_key;
        other.deletes.iter().for_each(|range| self.add_deletes(*range));
        self.rows.extend(&other.rows);
        self.compact();
    }

    /// Joins the ranges that touch, and then the nearest ones until few enough are left.
    fn compact(&mut self) {
        self.join_within(1);
        let mut distances =
            Vec::from_iter(self.rows.iter().zip(self.rows.iter().skip(1)).map(|(a, b)| b.0.saturating_sub(a.1)));
        distances.sort_unstable();
        if let Some(distance) = distances.iter().rev().nth(MOST_RANGES - 1) {
            self.join_within(*distance);
        }
    }

    fn join_within(&mut self, distance: i64) {
        self.rows.sort_unstable();
        self.rows.dedup_by(|next, last| {
            let is_near = next.0 <= last.1.saturating_add(distance);
            if is_near {
                last.1 = last.1.max(next.1);
            }
            is_near
        });
    }
}

/// A target's missing values, by the names of its columns.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MissingValues {
    /// The columns that keep the target from being complete.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) open: BTreeMap<String, Missing>,
    /// The columns in which the user accepts such values.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) accepted: BTreeSet<String>,
}

impl MissingValues {
    pub(crate) fn add(&mut self, column: &str, missing: &Missing) {
        let opens_gap = !missing.rows.is_empty() || missing.has_ambiguous_key;
        if !self.accepted.contains(column) && (opens_gap || self.open.contains_key(column)) {
            self.open.entry(column.to_owned()).or_default().join(missing);
        }
    }

    pub(crate) fn accept(&mut self, column: &str) {
        self.open.remove(column);
        self.accepted.insert(column.to_owned());
    }

    /// Follows the renames of one statement, which can swap names.
    pub(super) fn rename(&mut self, renames: &[(String, String)]) {
        let renamed = |name: String| renames.iter().find(|(from, _)| *from == name).map_or(name, |(_, to)| to.clone());
        self.open = core::mem::take(&mut self.open).into_iter().map(|(name, rows)| (renamed(name), rows)).collect();
        self.accepted = core::mem::take(&mut self.accepted).into_iter().map(renamed).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_rows_stay_exact_and_many_stay_covered() {
        let of = |rows: &[i64]| {
            let mut new = Missing::default();
            rows.iter().for_each(|row| new.add_row(*row));
            let mut all = Missing::default();
            all.join(&new);
            all.rows
        };
        assert_eq!(of(&[9, 3, 4, 3]), [(3, 4), (9, 9)]);

        let many = Vec::from_iter((0..5000).map(|n| n * n));
        let ranges = of(&many);
        assert!(ranges.len() <= MOST_RANGES && ranges.len() > MOST_RANGES / 2, "{}", ranges.len());
        assert!(many.iter().all(|row| ranges.iter().any(|(low, high)| (low..=high).contains(&row))));
    }
}
