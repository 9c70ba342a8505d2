//! The progress of a backlog. The committed position does not show it: with many tables, one of them keeps the oldest
//! position until its rows are loaded.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::text::bytes;

/// The seconds that the pipeline must be behind its source before the progress is shown.
const MIN_LAG: f64 = 10.0;

/// The work that is left.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Backlog {
    /// The binlog after the position that was read. `None` until the end of the binlog is known.
    pub(crate) unread_bytes: Option<u64>,
    /// The encoded rows that Doris has not received.
    pub(crate) unsent_bytes: u64,
}

impl Backlog {
    /// Whether it is worth showing at this `lag` in seconds.
    pub(super) fn is_notable(self, lag: f64) -> bool {
        lag >= MIN_LAG && (self.unsent_bytes > 0 || self.unread_bytes.is_some_and(|bytes| bytes > 0))
    }
}

impl fmt::Display for Backlog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(unread) = self.unread_bytes {
            write!(f, "{} of binlog to read, ", bytes(unread))?;
        }
        write!(f, "{} of rows to load", bytes(self.unsent_bytes))
    }
}
