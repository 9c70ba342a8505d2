//! Removes rows in bulk, and replaces and drops tables.

pub(crate) mod overlap;
pub(crate) mod remnants;
pub(crate) mod replace;
mod rows;
pub(crate) mod sweep;

use super::DorisClient;
use crate::error::SinkError;

/// Removes rows in bulk, and replaces and drops tables. The engine's `clippy.toml` allows these
/// operations only where a permit is checked.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Removal<'c> {
    pub(super) client: &'c DorisClient,
    pub(super) erases: bool,
}

impl Removal<'_> {
    /// With `erases`, the rows of a table that is replaced or truncated do not go to Doris' recycle bin.
    pub const fn erasing(self, erases: bool) -> Self {
        Self { erases, ..self }
    }

    /// Runs a statement that replaces or truncates a table. A Doris that rejects its `FORCE` has no recycle bin for it.
    async fn bypassing_bin<F>(self, sql: &str, run: impl Fn(String) -> F) -> Result<(), SinkError>
    where
        F: Future<Output = Result<(), SinkError>>,
    {
        if self.erases {
            match run(format!("{sql} FORCE")).await {
                Err(error) if !error.is_retryable() => {}
                result => return result,
            }
        }
        run(sql.to_owned()).await
    }
}
