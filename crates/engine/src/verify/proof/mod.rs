//! Verifies that an upsert target equals its source while both change. All I/O goes through [`Sides`].
//!
//! A *ledger* holds the rows read from the source and every later change from the stream, tagged with the number of the
//! load that contains it. It therefore gives the expected content of Doris after any load. A query result from Doris is
//! correct if it matches a load that could have been the last visible one while the query ran.
//!
//! Three steps locate a difference, and each reads the source again. The first compares the [checksums](compare) of
//! cells (key ranges). The second compares row hashes in the cells that differ. The third compares the
//! [values](confirm) of the rows whose hashes differ, and only this step reports differences.
//! `docs/internals/verify.md` explains the rules and why each is needed.

mod ranges;
mod repair;
mod rows;
mod steps;
mod sums;

use core::ops::RangeInclusive;

use millstream_doris_sink::internal::verify::{RowHash, RowText, SinkKey, SinkRange, StoredRow, Sums};
use serde::{Deserialize, Serialize};

pub use ranges::{cut, find, subtract};
pub use repair::{Repair, repair};
pub use steps::{compare, confirm};

/// The number of a load. The loads of one target are numbered in the order in which their batches are closed.
pub type LoadNo = u64;

/// The range of loads that may have been the last visible load while a Doris query ran.
type Window = RangeInclusive<LoadNo>;

/// A transaction boundary in the stream.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    /// The last load whose batch was closed.
    pub cut: LoadNo,
    /// The first load that, together with earlier loads, contains every change up to this boundary.
    pub complete: LoadNo,
}

/// A change to the row with one key.
#[derive(Clone, Debug)]
pub struct Change<'c> {
    /// The load that contains the change.
    pub load: LoadNo,
    /// The key.
    pub key: &'c SinkKey,
    /// The key, encoded in the source's sort order. `None` if the source is read in no particular order.
    pub order: Option<&'c [u8]>,
    /// The row before the change, if it existed.
    pub before: Option<RowText>,
    /// The row after the change, if it exists.
    pub after: Option<RowText>,
}

/// Tracks the expected content of a target by applying changes from the stream.
pub trait Ledger {
    /// Whether the ledger uses [`Change::order`], which may require a query to the source.
    const NEEDS_ORDER: bool;
    /// Returns whether the ledger needs the changes to this key.
    fn wants(&self, key: &SinkKey, order: Option<&[u8]>) -> bool;
    /// Applies the next change that the ledger needs.
    fn apply(&mut self, change: Change<'_>);
}

/// A row that was read from the source.
#[derive(Clone, Debug)]
pub struct SourceRow<V> {
    /// The row's key.
    pub key: SinkKey,
    /// The row's text, or the hash of that text.
    pub value: V,
    /// Whether a setting excludes the row from the snapshot, so that it may be missing in Doris.
    pub optional: bool,
}

/// How far a table has been read, in the source's key order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a ledger must handle each")]
pub enum Reach {
    /// No key is known to have been read.
    #[default]
    Start,
    /// Up to and including this key.
    UpTo(Vec<u8>),
    /// The whole table.
    End,
}

impl Reach {
    fn has(&self, order: &[u8]) -> bool {
        match self {
            Self::Start => false,
            Self::UpTo(last) => order <= last.as_slice(),
            Self::End => true,
        }
    }
}

/// The next rows of a scan.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// The rows.
    pub rows: Vec<SourceRow<RowHash>>,
    /// How far the table has been read, including these rows.
    pub reach: Reach,
    /// Whether this is the last chunk of the scan.
    pub last: bool,
}

/// A key whose row in Doris does not match the source at any load that could have been the last visible one.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The key.
    pub key: SinkKey,
    /// The source's row as of the last load that was visible before the Doris query began.
    pub source: Option<RowText>,
    /// All rows with this key in Doris.
    pub stored: Vec<StoredRow<RowText>>,
}

/// Counts of the rows that are not reported as differences.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Rows that are equal on both sides.
    pub equal: u64,
    /// Rows that are missing in Doris because of a setting.
    pub omitted: u64,
    /// Rows that exist only in Doris because of a setting.
    pub kept: u64,
    /// Cells that were compared row by row and found equal.
    pub recounted: u64,
}

impl Tally {
    /// Adds the counts of `more`.
    pub const fn add(&mut self, more: Self) {
        self.equal = self.equal.saturating_add(more.equal);
        self.omitted = self.omitted.saturating_add(more.omitted);
        self.kept = self.kept.saturating_add(more.kept);
        self.recounted = self.recounted.saturating_add(more.recounted);
    }
}

/// The table properties and memory limits for a comparison.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// Whether both sides sort keys in the same way, so that a key range in Doris can be read from the source. If not,
    /// each scan reads the whole table.
    pub ordered: bool,
    /// The highest sequence number of the rows that a setting keeps in Doris although the source lacks them. Such rows
    /// are not differences.
    pub kept_up_to: Option<i64>,
    /// The number of row hashes that fit in memory; at least 2.
    pub most_hashes: usize,
    /// The maximum number of full rows per lookup; at least 1.
    pub most_rows: usize,
}

/// The rules of the algorithm that the model test can disable, to show that each is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// The last visible load is determined before the SELECT in Doris.
    VisibleBeforeSelect,
    /// The last sealed load is determined after the SELECT in Doris has returned.
    CutAfterAnswer,
    /// A key differs only if it matches none of the loads that could have been the last visible one.
    WholeWindow,
    /// Doris is queried only after all changes that preceded the source read are visible in Doris.
    WaitForLoad,
    /// A difference is reported only after the row values were compared, never because of checksums or hashes alone.
    OnlyValuesReport,
}

/// Access to the source, the stream and Doris.
#[allow(async_fn_in_trait, reason = "used by their own types alone")]
pub trait Sides {
    /// An error that interrupts the comparison.
    type Error;

    /// Returns the table's current properties and limits.
    fn terms(&self) -> Terms;

    /// Passes the changes since the previous call to `ledger`, and returns the transaction boundary that they reach.
    /// That boundary is at or after everything that the last source read could have seen (its high watermark).
    async fn follow<L: Ledger>(&mut self, ledger: &mut L) -> Result<Mark, Self::Error>;
    /// Returns the last load that is visible together with all earlier loads.
    async fn visible(&mut self) -> Result<LoadNo, Self::Error>;
    /// Pauses while the comparison waits for another load to become visible.
    async fn idle(&mut self);

    /// Starts to read a range of the source. `again` is true if the range was already read for its checksums.
    fn begin_scan(&mut self, range: &SinkRange, again: bool);
    /// Returns the next rows of the scan. Like every source read, it must see all changes up to the transaction
    /// boundary that `follow` last returned.
    async fn scan(&mut self) -> Result<Chunk, Self::Error>;
    /// Announces the keys of the following lookups. No ledger is in use, so this may discard changes.
    async fn prepare_lookups(&mut self, _: &[SinkKey]) -> Result<(), Self::Error> {
        Ok(())
    }
    /// Returns the source's rows with these keys.
    async fn look_up(&mut self, keys: &[SinkKey]) -> Result<Vec<SourceRow<RowText>>, Self::Error>;
    /// Reads these keys from the source and sends the rows through the stream as a [`Repair`].
    async fn rewrite(&mut self, differences: &[Difference]) -> Result<(), Self::Error>;

    /// Returns the checksums of a range in Doris. Like every Doris query, it must see all loads that were reported as
    /// [visible](Self::visible).
    async fn sums(&mut self, range: &SinkRange) -> Result<Sums, Self::Error>;
    /// Returns the hashes of the first `limit` rows of a range in Doris, in key order.
    async fn hashes(&mut self, range: &SinkRange, limit: usize) -> Result<Vec<StoredRow<RowHash>>, Self::Error>;
    /// Returns the rows with these keys in Doris.
    async fn rows(&mut self, keys: &[SinkKey]) -> Result<Vec<StoredRow<RowText>>, Self::Error>;

    /// Determines which of the keys with mismatched hashes really differ. By default, [`confirm`] compares their
    /// values.
    async fn decide(&mut self, keys: &[SinkKey]) -> Result<(Tally, Vec<Difference>), Self::Error>
    where
        Self: Sized,
    {
        confirm(self, keys).await
    }

    /// Reports differences in a range that has not yet been passed to [`settle`](Self::settle).
    fn report(&mut self, differences: Vec<Difference>) -> Result<(), Self::Error>;
    /// Marks these ranges as finished: every key in them is equal, is an expected difference, or has been reported.
    fn settle(&mut self, ranges: &[SinkRange], tally: Tally);

    /// Returns whether a rule is enabled. Only the model test disables rules.
    fn holds(&self, _: Rule) -> bool {
        true
    }
}
