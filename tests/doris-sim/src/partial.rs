//! Partial updates of merge-on-write tables (`partial_columns: true`). Omitted columns keep their stored values.
//!
//! As in Doris (`VerticalSegmentWriter::_append_block_with_partial_content`, `BaseTablet::calc_segment_delete_bitmap`),
//! the rows visible when the load arrives decide whether a key is new. Omitted columns are read again at publish time,
//! so a load never undoes an earlier commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::load_headers::NewKeys;
use super::row::{Values, put_value};
use super::table::{Column, DELETE_SIGN, Entry, Schema};

/// How a partial update treats omitted columns and new keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partial {
    /// For each column, whether it keeps its stored value.
    pub(crate) stored: Arc<[bool]>,
    new_keys: NewKeys,
}

/// A partial update of the delete sign and the columns for which `named` is true.
pub(crate) fn some_columns(schema: &Schema, new_keys: NewKeys, named: impl Fn(&Column) -> bool) -> Partial {
    let stored = schema.columns.iter().map(|c| c.name != DELETE_SIGN && !named(c)).collect();
    Partial { stored, new_keys }
}

/// A partial update with the rows that were visible when it arrived.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) partial: Partial,
    pub(crate) rows: Arc<BTreeMap<Box<[u8]>, Entry>>,
}

/// What becomes of a row whose key is not in the table.
pub(crate) enum NewKey {
    /// The row is filtered, for this reason.
    Filtered(String),
    /// The whole load fails with this message.
    Failed(String),
}

impl Found {
    /// Whether `row`, which has this key, may be loaded.
    pub(crate) fn check(&self, schema: &Schema, (key, row): (&[u8], &[u8]), deleted: bool) -> Result<(), NewKey> {
        if deleted || self.rows.contains_key(key) {
            return Ok(());
        }
        match self.partial.new_keys {
            NewKeys::Filter => {
                Err(NewKey::Filtered("partial update in strict mode: the key is not in the table".into()))
            }
            NewKeys::Error => {
                let key = schema.columns.iter().zip(Values(row)).filter(|(column, _)| column.key);
                let key: Vec<_> = key.map(|(_, value)| String::from_utf8_lossy(value.unwrap_or(b"NULL"))).collect();
                Err(NewKey::Failed(format!(
                    "[E-7003]Can't append new rows in partial update when partial_update_new_key_behavior is ERROR. Row \
                     with key=[{}] is not in table.",
                    key.join(",")
                )))
            }
            NewKeys::Append => {
                let without = |(column, stored): (&Column, &bool)| {
                    (*stored && !column.nullable && column.default.is_none()).then(|| column.name.clone())
                };
                match schema.columns.iter().zip(self.partial.stored.iter()).find_map(without) {
                    None => Ok(()),
                    Some(name) => Err(NewKey::Filtered(format!(
                        "the unmentioned column `{name}` should have default value or be nullable for newly inserted rows \
                         in non-strict mode partial update"
                    ))),
                }
            }
        }
    }
}

/// Fills the omitted columns of `row` from `old`.
pub(crate) fn completed(stored: &[bool], row: &[u8], old: &[u8]) -> Box<[u8]> {
    let mut out = Vec::with_capacity(row.len().max(old.len()));
    for ((new, old), stored) in Values(row).zip(Values(old)).zip(stored) {
        put_value(&mut out, if *stored { old } else { new });
    }
    out.into_boxed_slice()
}
