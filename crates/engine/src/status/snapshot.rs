//! Computes snapshot progress: the rows read compared with the source's estimates, the rate, and the remaining time.
//! This module does no I/O.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::name::QualifiedName;
use crate::status::time::Time;
use crate::text::{bytes, count, plural, rounded, span};

/// The number of seconds over which the read rate is averaged.
const WINDOW: f64 = 30.0;

/// A table's size, as the source estimates it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Size {
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
}

#[derive(Debug)]
struct Read {
    rows: u64,
    size: Option<Size>,
    done: bool,
}

impl Read {
    /// Returns `[rows read, bytes read, total rows, total bytes, is unfinished, lacks a size, is underestimated]`. The
    /// actual row count replaces the estimate once it is larger or the table is done.
    fn counts(&self) -> [u64; 7] {
        let size = self.size.unwrap_or_default();
        let total = if self.done { self.rows } else { size.rows.max(self.rows) };
        let share = if self.done { 1.0 } else { self.rows as f64 / total.max(1) as f64 };
        let unknown = !self.done && self.size.is_none();
        let is_underestimated = !self.done && self.rows > size.rows.saturating_add(size.rows / 10);
        let bytes = rounded(size.bytes as f64 * share);
        [self.rows, bytes, total, size.bytes, (!self.done).into(), unknown.into(), is_underestimated.into()]
    }
}

/// The table snapshots since the last time that all tables were live.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    tables: BTreeMap<QualifiedName, Read>,
    /// Running totals of [`Read::counts`]. There may be thousands of tables, and progress is reported twice a second.
    sums: [u64; 7],
    without_size: BTreeSet<QualifiedName>,
    /// Recent samples of the total number of rows read.
    samples: VecDeque<(Time, u64)>,
}

/// The combined progress of all snapshots. Bytes are the source's table sizes, scaled by the fraction of rows read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Progress {
    pub(crate) tables_left: usize,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
    pub(crate) estimated_rows: u64,
    pub(crate) estimated_bytes: u64,
    /// `None` until the source has given its estimates.
    pub(crate) percent: Option<u64>,
    pub(crate) rows_per_second: u64,
    pub(crate) seconds_left: Option<u64>,
}

/// The percentage of an unfinished snapshot, capped at 99.
fn percent(rows: u64, total: u64) -> u64 {
    rows.saturating_mul(100).checked_div(total).unwrap_or(0).min(99)
}

impl Snapshots {
    /// Records how many rows of a table have been read, and whether its snapshot is complete.
    pub(crate) fn read(&mut self, table: QualifiedName, rows: u64, done: bool) {
        let size = self.tables.get(&table).and_then(|read| read.size);
        self.set(table, Read { rows, size, done });
    }

    fn set(&mut self, table: QualifiedName, read: Read) {
        if read.size.is_none() {
            self.without_size.insert(table.clone());
        } else {
            self.without_size.remove(&table);
        }
        let now = read.counts();
        let before = self.tables.insert(table, read).map(|read| read.counts()).unwrap_or_default();
        for ((sum, before), now) in self.sums.iter_mut().zip(before).zip(now) {
            *sum = sum.wrapping_sub(before).wrapping_add(now);
        }
    }

    /// Records a sample for the read rate, or resets the progress once all snapshots are complete.
    pub(crate) fn sample(&mut self, now: Time) {
        let [rows, .., left, _, _] = self.sums;
        if left == 0 {
            *self = Self::default();
            return;
        }
        self.samples.retain(|(at, _)| now.since(*at) <= WINDOW);
        self.samples.push_back((now, rows));
    }

    /// The tables whose size has not been queried yet.
    pub(crate) fn without_size(&self) -> Vec<QualifiedName> {
        self.without_size.iter().cloned().collect()
    }

    pub(crate) fn set_size(&mut self, table: &QualifiedName, size: Size) {
        if let Some(read) = self.tables.get(table) {
            self.set(table.clone(), Read { size: Some(size), ..*read });
        }
    }

    /// The name of the first table whose snapshot is unfinished.
    pub(crate) fn current(&self) -> Option<String> {
        self.tables.iter().find(|(_, read)| !read.done).map(|(name, _)| name.to_string())
    }

    /// The progress of a table that is being read.
    pub(crate) fn percent_of(&self, table: &QualifiedName) -> Option<u64> {
        let [rows, _, total, ..] = self.tables.get(table).filter(|read| !read.done && read.size.is_some())?.counts();
        Some(percent(rows, total))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// The estimated bytes that are left to read. `None` if a table's estimate is missing or clearly wrong.
    pub(crate) fn unread_bytes(&self) -> Option<u64> {
        let [_, bytes, _, estimated_bytes, _, unknown, underestimated] = self.sums;
        (unknown == 0 && underestimated == 0).then(|| estimated_bytes.saturating_sub(bytes))
    }

    /// The combined progress of all snapshots, or `None` while every table is live.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let (first, last) = self.samples.front().zip(self.samples.back())?;
        let [rows, bytes, estimated_rows, estimated_bytes, tables_left, unknown, _] = self.sums;
        let rows_per_second = rounded(last.1.saturating_sub(first.1) as f64 / last.0.since(first.0).max(0.5));
        let known = unknown == 0;
        let left = estimated_rows.saturating_sub(rows);
        Some(Progress {
            tables_left: usize::try_from(tables_left).unwrap_or(usize::MAX),
            rows,
            bytes,
            estimated_rows,
            estimated_bytes,
            percent: known.then(|| percent(rows, estimated_rows)),
            rows_per_second,
            seconds_left: left.checked_div(rows_per_second).filter(|_| known && left > 0),
        })
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(percent) = self.percent {
            write!(f, "{percent} %, ")?;
        }
        if let Some(seconds) = self.seconds_left {
            write!(f, "{} left, ", span(seconds as f64))?;
        }
        write!(f, "{} rows/s, {}", count(self.rows_per_second), count(self.rows))?;
        match self.percent {
            Some(_) => write!(
                f,
                " of ~{} rows, {} of ~{}",
                count(self.estimated_rows),
                bytes(self.bytes),
                bytes(self.estimated_bytes)
            )?,
            None => f.write_str(" rows")?,
        }
        write!(f, ", {} remaining", plural(self.tables_left as u64, "table"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actual_row_counts_replace_estimates() {
        let name = QualifiedName::new("a", "t");
        let mut all = Snapshots::default();
        let mut after = |second: f64, rows, done| {
            all.read(name.clone(), rows, done);
            all.sample(Time(second));
            let text = all.progress().map(|progress| progress.to_string());
            all.set_size(&name, Size { rows: 4000, bytes: 4 << 20 });
            text.unwrap_or_default()
        };
        assert_eq!(after(0.0, 0, false), "0 rows/s, 0 rows, 1 table remaining");
        assert_eq!(
            after(10.0, 1000, false),
            "25 %, 30 s left, 100 rows/s, 1,000 of ~4,000 rows, 1.0 MiB of ~4.0 MiB, 1 table remaining"
        );
        assert!(after(20.0, 5000, false).starts_with("99 %, 250 rows/s, 5,000 of ~5,000 rows"));
        assert_eq!(after(21.0, 5001, true), "");
    }

    #[test]
    fn totals_stay_correct_when_a_snapshot_restarts() {
        let [a, b] = ["a", "b"].map(|table| QualifiedName::new("d", table));
        let told = |all: &mut Snapshots| {
            all.sample(Time(0.0));
            all.progress().map(|p| (p.rows, p.estimated_rows, p.tables_left, p.percent, all.without_size().len()))
        };
        let mut all = Snapshots::default();
        all.read(a.clone(), 10, false);
        all.read(b.clone(), 0, false);
        all.set_size(&b, Size { rows: 80, bytes: 0 });
        assert_eq!(told(&mut all), Some((10, 90, 2, None, 1)));
        all.read(a.clone(), 20, true);
        assert_eq!(told(&mut all), Some((20, 100, 1, Some(20), 1)));
        all.read(a, 5, false);
        all.read(b, 70, true);
        assert_eq!(told(&mut all), Some((75, 75, 1, None, 1)));
    }

    #[test]
    fn a_table_that_clearly_exceeds_its_estimate_makes_the_rest_unknown() {
        let mut all = Snapshots::default();
        let [wrong, other] = ["a", "b"].map(|table| QualifiedName::new("d", table));
        for table in [&wrong, &other] {
            all.read(table.clone(), 0, false);
            assert_eq!(all.unread_bytes(), None);
            all.set_size(table, Size { rows: 100, bytes: 1000 });
        }

        let unread = [(50, false), (105, false), (120, false), (500, true)].map(|(rows, done)| {
            all.read(wrong.clone(), rows, done);
            all.unread_bytes()
        });
        assert_eq!(unread, [Some(1500), Some(1000), None, Some(1000)]);
    }
}
