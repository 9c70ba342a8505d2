//! Replaces values that Doris cannot store with NULL, and reports each one.

use core::fmt;
use std::sync::Arc;

use millstream_binlog::ColumnValue;

use super::RowMeta;

/// A NaN that no server produces.
pub(super) const FAILED_BITS: u64 = 0x7ff8_0000_0bad_0bad;
/// Stands for the result of an expression that failed. No column can store it.
pub const FAILED_EXPRESSION: ColumnValue<'static> = ColumnValue::Double(f64::from_bits(FAILED_BITS));

/// A value that is about to be replaced. Nothing here is derived from the value itself.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct BadValue<'a> {
    /// The target's name for the column.
    pub column: &'a str,
    /// The row's key as `name=value, …`; empty for a table without a key.
    pub key: &'a str,
    /// A fixed code.
    pub reason: &'static str,
    /// The metadata of the row change.
    pub meta: &'a RowMeta<'a>,
}

/// Keeps a record of replaced values.
pub trait Recorder: fmt::Debug + Send + Sync + core::panic::RefUnwindSafe {
    /// Returns `false` if there are too many. The row then fails.
    fn record(&self, value: BadValue<'_>) -> bool;

    /// Whether a column that is not in the key must keep its value.
    fn is_required(&self, column: &str) -> bool;
}

/// Shared by all encoders of one target.
pub type SharedRecorder = Arc<dyn Recorder>;
