//! Checks that an append target holds the history of its source table, with each change exactly once.
//!
//! Rows are processed in `_ms_seq` order. Except for snapshot rows (r), they must be in binlog order, which rules out
//! duplicates and reordering. The operations on each key must form a valid sequence: it begins with r or c, u and d
//! need an existing row, d carries that row, and r never follows another operation. The rows that remain at the end
//! must equal the source. [`check_transaction`] finds missing changes by comparing with the binlog.

use std::collections::{BTreeMap, HashMap};

use super::cells;
use super::faults::Faults;

/// One row of an append target. The row image is opaque: it is only compared and returned.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry<'a, 'k, I> {
    pub(super) seq: i64,
    pub(super) op: u8,
    /// Empty for NULL.
    pub(super) gtid: &'a [u8],
    pub(super) file: &'a [u8],
    pub(super) pos: u64,
    pub(super) row: u32,
    pub(super) key: &'k [u8],
    pub(super) image: I,
}

/// The number of low bits in a sequence number. The bits above them hold the era, which increases at every startup.
const SEQUENCE_BITS: u32 = 44;

/// One table's changes by GTID. Each change is its row index within the transaction, and its operation.
pub(super) type Transactions<'a> = HashMap<&'a [u8], Vec<(u32, u8)>>;

/// A table's history so far.
#[derive(Debug)]
pub(super) struct History<'a, I> {
    /// The last image of each key ever seen; `None` if it is deleted.
    state: HashMap<Box<[u8]>, Option<I>>,
    transactions: Transactions<'a>,
    last_seq: Option<i64>,
    last: Option<Place<'a>>,
    reads: BTreeMap<u32, u64>,
    faults: Faults,
}

/// The binlog position of a change.
#[derive(Clone, Copy, Debug)]
struct Place<'a> {
    gtid: &'a [u8],
    file: &'a [u8],
    pos: u64,
    row: u32,
}

impl Place<'_> {
    /// Whether `self` is in the binlog before `next`.
    fn is_before(&self, next: &Self) -> bool {
        // Compare lengths first, because the file number can exceed six digits.
        let (a, b) = ((self.file.len(), self.file, self.pos), (next.file.len(), next.file, next.pos));
        if self.gtid == next.gtid { a <= b && self.row < next.row } else { a < b }
    }
}

/// The result of [`History::finish`].
#[derive(Debug)]
pub(super) struct Finished<'a, I> {
    /// The rows that are there at the end.
    pub(super) rows: HashMap<Box<[u8]>, I>,
    pub(super) transactions: Transactions<'a>,
    /// Snapshot rows by era.
    pub(super) reads: BTreeMap<u32, u64>,
    pub(super) faults: Faults,
}

impl<I> Default for History<'_, I> {
    fn default() -> Self {
        Self {
            state: HashMap::new(),
            transactions: HashMap::new(),
            last_seq: None,
            last: None,
            reads: BTreeMap::new(),
            faults: Faults::default(),
        }
    }
}

impl<'a, I: Copy + PartialEq> History<'a, I> {
    /// Adds the next row in `_ms_seq` order.
    pub(super) fn push(&mut self, entry: &Entry<'a, '_, I>) {
        if self.last_seq.is_some_and(|last| last >= entry.seq) {
            self.faults.add(|| format!("_ms_seq {} occurs twice", entry.seq));
        }
        self.last_seq = Some(entry.seq);
        if entry.op == b'r' {
            if !entry.gtid.is_empty() {
                self.faults.add(|| format!("_ms_seq {}: a snapshot row has a GTID", entry.seq));
            }
            *self.reads.entry(era(entry.seq)).or_default() += 1;
        } else {
            self.place(entry);
        }
        self.life(entry);
    }

    fn place(&mut self, entry: &Entry<'a, '_, I>) {
        let Entry { gtid, file, pos, row, .. } = *entry;
        if gtid.is_empty() {
            self.faults.add(|| format!("_ms_seq {}: a change has no GTID", entry.seq));
            return;
        }
        let place = Place { gtid, file, pos, row };
        if let Some(last) = self.last.replace(place)
            && !last.is_before(&place)
        {
            self.faults.add(|| {
                let text = |p: Place<'_>| {
                    let (gtid, file) = (String::from_utf8_lossy(p.gtid), String::from_utf8_lossy(p.file));
                    format!("{gtid} row {} at {file}:{}", p.row, p.pos)
                };
                format!("not in binlog order: {} after {}", text(place), text(last))
            });
        }
        let rows = self.transactions.entry(gtid).or_default();
        if rows.iter().any(|(number, _)| *number == row) {
            self.faults.add(|| format!("{} row {row} occurs twice", String::from_utf8_lossy(gtid)));
        }
        rows.push((row, entry.op));
    }

    fn life(&mut self, entry: &Entry<'a, '_, I>) {
        let Entry { op, image, .. } = *entry;
        let was = self.state.get(entry.key).copied();
        let wrong = match (op, was) {
            (b'r', None) | (b'c', None | Some(None)) | (b'u', Some(Some(_))) => None,
            (b'd', Some(Some(before))) if before == image => None,
            (b'd', Some(Some(_))) => Some("is deleted with values that differ from its last row"),
            (b'r', Some(_)) => Some("has a snapshot row after an earlier row"),
            (b'c', Some(Some(_))) => Some("is inserted but already exists"),
            (b'u', _) => Some("is updated but does not exist"),
            (b'd', _) => Some("is deleted but does not exist"),
            _ => Some("has an operation other than r, c, u or d"),
        };
        if let Some(wrong) = wrong {
            self.faults.add(|| format!("key {} {wrong} (_ms_seq {})", cells::show(entry.key), entry.seq));
        }
        let now = (op != b'd').then_some(image);
        match self.state.get_mut(entry.key) {
            Some(state) => *state = now,
            None => drop(self.state.insert(entry.key.into(), now)),
        }
    }

    /// Returns the result after the last row.
    pub(super) fn finish(self) -> Finished<'a, I> {
        Finished {
            rows: self.state.into_iter().filter_map(|(key, row)| Some((key, row?))).collect(),
            transactions: self.transactions,
            reads: self.reads,
            faults: self.faults,
        }
    }
}

/// The era in which a sequence number was assigned.
pub(super) fn era(seq: i64) -> u32 {
    u32::try_from(seq >> SEQUENCE_BITS).unwrap_or(u32::MAX)
}

/// Compares one transaction's rows in an append target with the output of `mysqlbinlog`.
///
/// `listed` has the binlog's operations in order; `delivered` has the target's row indexes and operations. Before the
/// table is live, changes may be missing if the snapshot had not read their key range yet.
pub(super) fn check_transaction(listed: &[u8], delivered: &[(u32, u8)], live: bool) -> Option<String> {
    for (row, op) in delivered {
        let logged = listed.get(*row as usize);
        if logged != Some(op) {
            let logged = logged.map_or_else(|| "nothing".to_owned(), |op| (*op as char).to_string());
            return Some(format!("row {row} is {}, the binlog lists {logged}", *op as char));
        }
    }
    let missing = (0..listed.len()).find(|row| !delivered.iter().any(|(number, _)| *number as usize == *row));
    let missing = missing.filter(|_| live)?;
    Some(format!("row {missing} ({}) of {} is missing", listed[missing] as char, listed.len()))
}

#[cfg(test)]
#[path = "history_tests.rs"]
mod tests;
