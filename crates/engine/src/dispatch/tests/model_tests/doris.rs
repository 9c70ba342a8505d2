//! Doris' transactions and tables. Each change is compared with the source when it becomes visible.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{Change, Source};
use crate::delivery::{LoadId, TargetNo, TxnFact};

/// Each target with its source table.
pub(super) const TARGETS: [(TargetNo, usize); 5] =
    [(TargetNo(1), 0), (TargetNo(2), 1), (TargetNo(3), 1), (TargetNo(4), 2), (TargetNo(5), 3)];
/// The targets that share their loads.
pub(super) const SHARDS: [TargetNo; 2] = [TargetNo(4), TargetNo(5)];

pub(super) const fn table_of(target: TargetNo) -> usize {
    TARGETS[target.0 as usize - 1].1
}

pub(super) struct Txn {
    pub(super) load: LoadId,
    pub(super) label: String,
    pub(super) fact: TxnFact,
    rows: Vec<(TargetNo, Change)>,
}

#[derive(Default)]
pub(super) struct Doris {
    /// A transaction's ID is its index.
    pub(super) txns: Vec<Txn>,
    labels: BTreeSet<String>,
    /// How many of its table's changes each target has.
    lengths: BTreeMap<TargetNo, usize>,
    /// The sequence numbers of the truncation markers.
    markers: BTreeSet<(TargetNo, i64)>,
}

impl Doris {
    pub(super) fn begin(&mut self, load: LoadId, label: String, rows: Vec<(TargetNo, Change)>) -> Result<(), String> {
        if !self.labels.insert(label.clone()) {
            return Err(format!("the label {label} is used twice"));
        }
        self.txns.push(Txn { load, label, fact: TxnFact::Prepare, rows });
        Ok(())
    }

    fn append(&mut self, target: TargetNo, change: Change, source: &Source) -> Result<(), String> {
        let length = self.lengths.entry(target).or_default();
        let expected = source.changes[table_of(target)].get(*length);
        *length += 1;
        if expected == Some(&change) { Ok(()) } else { Err(format!("{target:?} gets {change:?}, not {expected:?}")) }
    }

    pub(super) fn commit(&mut self, id: u64, source: &Source) -> Result<(), String> {
        let txn = &mut self.txns[id as usize];
        if core::mem::replace(&mut txn.fact, TxnFact::Visible) != TxnFact::PreCommitted {
            return Err(format!("{} is committed, but was not pre-committed", txn.label));
        }
        core::mem::take(&mut txn.rows).into_iter().try_for_each(|(target, row)| self.append(target, row, source))
    }

    /// Aborts the open transactions that `is_meant` selects.
    pub(super) fn abort(&mut self, mut is_meant: impl FnMut(u64, &Txn) -> bool) {
        for (id, txn) in (0..).zip(&mut self.txns) {
            if matches!(txn.fact, TxnFact::Prepare | TxnFact::PreCommitted) && is_meant(id, txn) {
                txn.fact = TxnFact::Aborted;
            }
        }
    }

    /// Adds a truncation marker, unless the target has it.
    pub(super) fn mark(&mut self, target: TargetNo, sequence: i64, source: &Source) -> Result<(), String> {
        if self.markers.insert((target, sequence)) { self.append(target, Change::Truncate, source) } else { Ok(()) }
    }

    pub(super) fn check_complete(&self, source: &Source) -> Result<(), String> {
        if let Some(open) = self.txns.iter().find(|txn| txn.fact == TxnFact::PreCommitted) {
            return Err(format!("{} stays open", open.label));
        }
        TARGETS.iter().try_for_each(|(target, table)| {
            let missing = &source.changes[*table][self.lengths.get(target).copied().unwrap_or(0)..];
            if missing.is_empty() { Ok(()) } else { Err(format!("{target:?} lacks {missing:?}")) }
        })
    }
}
