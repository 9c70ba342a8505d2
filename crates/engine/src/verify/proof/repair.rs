//! Repairs keys that differ by writing them again, in order with the changes of the stream.

use std::collections::BTreeMap;

use millstream_doris_sink::internal::verify::{RowText, SinkKey};

use super::rows::RowLedger;
use super::steps::confirm;
use super::{Difference, Sides};

/// The maximum number of attempts. Each load replaces only one copy of a duplicated key.
const ROUNDS: usize = 5;

/// Writes the keys again until they are equal, up to five times. Returns those that still differ.
///
/// # Errors
/// Returns any error from `sides`.
pub async fn repair<S: Sides>(sides: &mut S, keys: &[SinkKey]) -> Result<Vec<Difference>, S::Error> {
    let mut differences = confirm_all(sides, keys).await?;
    for _ in 0..ROUNDS {
        if differences.is_empty() {
            break;
        }
        for (number, part) in differences.chunks(sides.terms().most_rows).enumerate() {
            if number > 0 {
                // Take the changes since the last part, which would otherwise pile up.
                sides.follow(&mut RowLedger::<RowText>::new(&[], &[])).await?;
            }
            sides.rewrite(part).await?;
        }
        let keys: Vec<SinkKey> = differences.into_iter().map(|difference| difference.key).collect();
        differences = confirm_all(sides, &keys).await?;
    }
    Ok(differences)
}

async fn confirm_all<S: Sides>(sides: &mut S, keys: &[SinkKey]) -> Result<Vec<Difference>, S::Error> {
    let mut differences = Vec::new();
    for keys in keys.chunks(sides.terms().most_rows) {
        differences.extend(confirm(sides, keys).await?.1);
    }
    Ok(differences)
}

/// Source rows that will overwrite the differing rows in Doris.
///
/// They must be read after the last transaction boundary that `Sides::follow` returned, and every change since that
/// boundary must be applied to them. They are then written at a boundary at or after the read's high watermark.
#[derive(Debug)]
pub struct Repair<R>(BTreeMap<SinkKey, Option<R>>);

impl<R> Repair<R> {
    /// Creates a repair for `keys` from the source's `rows`. Rows with other keys are ignored.
    pub fn new(keys: &[SinkKey], rows: impl IntoIterator<Item = (SinkKey, R)>) -> Self {
        let mut rows: BTreeMap<SinkKey, R> = rows.into_iter().collect();
        Self(keys.iter().map(|key| (key.clone(), rows.remove(key))).collect())
    }

    /// Returns whether no key is left to write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether this key is still to be written.
    #[must_use]
    pub fn has(&self, key: &SinkKey) -> bool {
        self.0.contains_key(key)
    }

    /// Removes a key because the stream delivered its full row or deleted it. That change may be newer, and it also
    /// repairs the row.
    pub fn replaced(&mut self, key: &SinkKey) {
        self.0.remove(key);
    }

    /// Applies a change from the stream that contains only some of the row's columns.
    pub fn patched(&mut self, key: &SinkKey, patch: impl FnOnce(R) -> R) {
        // If there is no row, the read has seen a delete that the stream will deliver later.
        if let Some((key, Some(row))) = self.0.remove_entry(key) {
            self.0.insert(key, Some(patch(row)));
        }
    }

    /// Returns the rows to write. A key without a row must be deleted.
    pub fn into_rows(self) -> impl Iterator<Item = (SinkKey, Option<R>)> {
        self.0.into_iter()
    }
}
