//! The proof that an upsert target equals its source while both change. Pure: all that it knows comes through [`Sides`].
//!
//! A *ledger* is what was read from the source, with every later change of the stream under the number of the load that carries it.
//! So it says what Doris must show while any one load is the last visible one. An answer of Doris is right if it fits a load that can
//! have been that one while the statement ran.
//!
//! Three steps narrow a difference down, each with a read of its own: [sums](compare) of cells, hashes of the rows of cells whose sums
//! differ, and [values](confirm) of the keys whose hashes differ. Only the last one reports. The rules and why each is needed:
//! `docs/internals/verify.md`.

mod ranges;
mod repair;
mod rows;
mod steps;
mod sums;

use core::ops::RangeInclusive;

use millstream_doris_sink::verify::{RowHash, RowText, SinkKey, SinkRange, StoredRow, Sums};
use serde::{Deserialize, Serialize};

pub use ranges::{cut, find, subtract};
pub use repair::{Repair, repair};
pub use steps::{compare, confirm};

/// Loads of one target are numbered as they are cut.
pub type LoadNo = u64;

/// The loads that can have been the last visible one while a statement ran.
type Window = RangeInclusive<LoadNo>;

/// A transaction boundary of the stream.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    /// The last load that was cut.
    pub cut: LoadNo,
    /// The first load that has, with those before it, every change up to here.
    pub complete: LoadNo,
}

/// A change of one key.
#[derive(Clone, Debug)]
pub struct Change<'c> {
    /// The load that carries it.
    pub load: LoadNo,
    /// The key.
    pub key: &'c SinkKey,
    /// The key in the order in which the source is read; `None` where it is read in no order.
    pub order: Option<&'c [u8]>,
    /// The row before, if there was one.
    pub before: Option<RowText>,
    /// The row after, if there is one.
    pub after: Option<RowText>,
}

/// What follows the stream.
pub trait Ledger {
    /// Whether it looks at [`Change::order`], which may have to be asked of the source.
    const NEEDS_ORDER: bool;
    /// Whether changes of this key matter to it.
    fn wants(&self, key: &SinkKey, order: Option<&[u8]>) -> bool;
    /// The next change that it wants.
    fn apply(&mut self, change: Change<'_>);
}

/// A row that was read from the source.
#[derive(Clone, Debug)]
pub struct SourceRow<V> {
    /// Its key.
    pub key: SinkKey,
    /// Its text, or the hash of that.
    pub value: V,
    /// A setting leaves it out of the snapshot: Doris need not have it.
    pub optional: bool,
}

/// How far a table is read, in the source's order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a ledger must handle each")]
pub enum Reach {
    /// No key is known to be behind it.
    #[default]
    Start,
    /// Up to and including this key.
    UpTo(Vec<u8>),
    /// All of it.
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
    /// How far the table is read with them.
    pub reach: Reach,
    /// The scan ends with them.
    pub last: bool,
}

/// A key whose row in Doris is not that of the source at any load that Doris can have shown.
#[derive(Clone, Debug)]
pub struct Difference {
    /// The key.
    pub key: SinkKey,
    /// The source's row at the first of these loads.
    pub source: Option<RowText>,
    /// Every row that Doris has of the key.
    pub stored: Vec<StoredRow<RowText>>,
}

/// Rows that are no difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Equal on both sides.
    pub equal: u64,
    /// Missing in Doris by a setting.
    pub omitted: u64,
    /// Kept in Doris by a setting.
    pub kept: u64,
    /// Cells whose rows were compared one by one, without a difference.
    pub recounted: u64,
}

impl Tally {
    /// Adds other rows.
    pub const fn add(&mut self, more: Self) {
        self.equal = self.equal.saturating_add(more.equal);
        self.omitted = self.omitted.saturating_add(more.omitted);
        self.kept = self.kept.saturating_add(more.kept);
        self.recounted = self.recounted.saturating_add(more.recounted);
    }
}

/// What a proof has to know of its table.
#[derive(Clone, Copy, Debug)]
pub struct Terms {
    /// Both sides order keys alike, so a range of Doris can be read from the source. Otherwise each scan reads the whole table.
    pub ordered: bool,
    /// Rows that only Doris has are kept by a setting, up to this sequence number.
    pub kept_up_to: Option<i64>,
    /// Hashes of rows that fit in memory; at least 2.
    pub most_hashes: usize,
    /// Whole rows that are looked up at once; at least 1.
    pub most_rows: usize,
}

/// Rules of the steps that the model test breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rule {
    /// What is visible is asked before the SELECT.
    VisibleBeforeSelect,
    /// What is cut is taken after the answer.
    CutAfterAnswer,
    /// A key differs only if it fits no load of the window.
    WholeWindow,
    /// Doris is asked only once it shows all that came before the source was read.
    WaitForLoad,
    /// Sums and hashes that differ are no report.
    OnlyValuesReport,
}

/// The source, the stream and Doris.
#[allow(async_fn_in_trait, reason = "used by their own types alone")]
pub trait Sides {
    /// Why the proof cannot go on.
    type Error;

    /// What holds for the table now.
    fn terms(&self) -> Terms;

    /// Gives `ledger` the changes since the last mark, up to a new one: at or beyond all that the last read can have seen (HW).
    async fn follow<L: Ledger>(&mut self, ledger: &mut L) -> Result<Mark, Self::Error>;
    /// The last load that is visible with all before it.
    async fn visible(&mut self) -> Result<LoadNo, Self::Error>;
    /// Nothing can be done before another load is visible.
    async fn idle(&mut self);

    /// Begins to read a range of the source; `again`: it was read for its sums already.
    fn begin_scan(&mut self, range: &SinkRange, again: bool);
    /// The next rows. Like every read it sees all that came before the last mark (LW covers D).
    async fn scan(&mut self) -> Result<Chunk, Self::Error>;
    /// The source's rows of these keys.
    async fn look_up(&mut self, keys: &[SinkKey]) -> Result<Vec<SourceRow<RowText>>, Self::Error>;
    /// Reads these keys and sends them through the stream as a [`Repair`].
    async fn rewrite(&mut self, differences: &[Difference]) -> Result<(), Self::Error>;

    /// Doris' sums of a range. Like every answer it has all loads that were found [visible](Self::visible).
    async fn sums(&mut self, range: &SinkRange) -> Result<Sums, Self::Error>;
    /// Doris' first rows of a range, by key.
    async fn hashes(&mut self, range: &SinkRange, limit: usize) -> Result<Vec<StoredRow<RowHash>>, Self::Error>;
    /// Doris' rows of these keys.
    async fn rows(&mut self, keys: &[SinkKey]) -> Result<Vec<StoredRow<RowText>>, Self::Error>;

    /// Keys of a range that is not settled yet differ.
    fn report(&mut self, differences: Vec<Difference>) -> Result<(), Self::Error>;
    /// Every key of these ranges is equal, set apart or reported.
    fn settle(&mut self, ranges: &[SinkRange], tally: Tally);

    /// Whether a rule holds: always, but in the model test.
    fn holds(&self, _: Rule) -> bool {
        true
    }
}
