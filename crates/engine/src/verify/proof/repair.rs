//! Keys that differ are written again, in the stream's own order.

use std::collections::BTreeMap;

use millstream_doris_sink::verify::SinkKey;

use super::steps::confirm;
use super::{Difference, Sides};

/// A load replaces one copy of a doubled key.
const ROUNDS: usize = 5;

/// Writes keys again until they are found equal. Gives those that still differ.
///
/// # Errors
/// Those of `sides`.
pub async fn repair<S: Sides>(sides: &mut S, keys: &[SinkKey]) -> Result<Vec<Difference>, S::Error> {
    let mut differences = confirm(sides, keys).await?.1;
    for _ in 0..ROUNDS {
        if differences.is_empty() {
            break;
        }
        sides.rewrite(&differences).await?;
        let keys: Vec<SinkKey> = differences.into_iter().map(|difference| difference.key).collect();
        differences = confirm(sides, &keys).await?.1;
    }
    Ok(differences)
}

/// Rows that were read after the last mark. They enter the output at a transaction boundary at or after their high watermark, once
/// they were told of every change since that mark.
#[derive(Debug)]
pub struct Repair<R>(BTreeMap<SinkKey, Option<R>>);

impl<R> Repair<R> {
    /// `rows` are what the source has of `keys`; others among them are passed over.
    pub fn new(keys: &[SinkKey], rows: impl IntoIterator<Item = (SinkKey, R)>) -> Self {
        let mut rows: BTreeMap<SinkKey, R> = rows.into_iter().collect();
        Self(keys.iter().map(|key| (key.clone(), rows.remove(key))).collect())
    }

    /// Whether the key is to be written.
    #[must_use]
    pub fn has(&self, key: &SinkKey) -> bool {
        self.0.contains_key(key)
    }

    /// The stream has brought the whole row, or deleted it: that may be newer, and repairs it as well.
    pub fn replaced(&mut self, key: &SinkKey) {
        self.0.remove(key);
    }

    /// The stream has changed some of its columns.
    pub fn patched(&mut self, key: &SinkKey, patch: impl FnOnce(R) -> R) {
        // Without a row the read has seen a delete that is still to come.
        if let Some((key, Some(row))) = self.0.remove_entry(key) {
            self.0.insert(key, Some(patch(row)));
        }
    }

    /// What is to be written; a key without a row is to be deleted.
    pub fn into_rows(self) -> impl Iterator<Item = (SinkKey, Option<R>)> {
        self.0.into_iter()
    }
}
