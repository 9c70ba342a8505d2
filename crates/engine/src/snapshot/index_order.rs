//! Relates the order of an index with descending columns to key order, in which every column ascends.
//!
//! MySQL scans a range of such an index only forwards. Chunks are therefore selected in index order, while key ranges
//! and the stored state stay in key order. A chunk that ends early then leaves gaps in its range.

use std::borrow::Cow;

use crate::key::{Key, KeyCodec};

/// The direction of each column of a key's index.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexOrder<'t> {
    pub(super) codec: &'t KeyCodec,
    /// The positions in the key of the descending columns.
    pub(super) descending: &'t [usize],
}

impl IndexOrder<'_> {
    pub(crate) const fn is_key_order(self) -> bool {
        self.descending.is_empty()
    }

    pub(super) fn descends(self, column: usize) -> bool {
        self.descending.contains(&column)
    }

    /// Converts an encoded key to bytes that sort in index order.
    pub(crate) fn sort_key(self, key: &[u8]) -> Cow<'_, [u8]> {
        if self.is_key_order() {
            return key.into();
        }
        // No value's encoding is a prefix of another's, so inverting the bytes reverses the order.
        let parts = self.codec.split(key).enumerate();
        parts.flat_map(|(i, part)| part.iter().map(move |byte| if self.descends(i) { !byte } else { *byte })).collect()
    }

    /// Sorts the first rows of an index scan into key order. Returns the positions at which the rest of the scan could
    /// have added rows, in ascending order.
    pub(super) fn gaps<R>(self, rows: &mut [(Key, R)]) -> Vec<usize> {
        let Some(last) = rows.last().map(|(key, _)| key.clone()) else { return vec![0] };
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        // An unread key shares some columns with the last one, and lies beyond it in the next column.
        let mut prefix = Vec::new();
        let mut gaps = Vec::new();
        for (column, part) in self.codec.split(&last).enumerate() {
            prefix.extend_from_slice(part);
            gaps.push(rows.partition_point(|(key, _)| {
                key.order() < prefix.as_slice() || !self.descends(column) && key.starts_with(&prefix)
            }));
        }
        gaps.sort_unstable();
        gaps.dedup();
        gaps
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::{Charset, Column, ColumnType, TableSchema};

    use super::*;
    use crate::key::Collations;

    #[test]
    fn every_unread_key_lies_in_a_gap() {
        let ty = ColumnType::TinyInt { unsigned: true };
        let column = Column { name: "c".to_owned(), ty, nullable: false, charset: Charset::Binary, collation: 63 };
        let schema =
            TableSchema { database: "d".into(), table: "t".into(), columns: vec![column; 3], key: vec![0, 1, 2] };
        let codec = KeyCodec::new(&schema, &Collations::default()).unwrap();
        for directions in 0..8 {
            let descending = Vec::from_iter((0..3).filter(|column| directions >> column & 1 == 1));
            let order = IndexOrder { codec: &codec, descending: &descending };
            let mut index = Vec::from_iter((0..27).map(|n| (Key::from([n / 9, n / 3 % 3, n % 3]), ())));
            index.sort_by_key(|(key, ())| order.sort_key(key).into_owned());
            assert_eq!(*index[0].0, [0, 1, 2].map(|column| if order.descends(column) { 2 } else { 0 }));
            for count in 0..index.len() {
                let mut rows = index[..count].to_vec();
                let gaps = order.gaps(&mut rows);
                for unread in &index[count..] {
                    assert!(gaps.contains(&rows.binary_search(unread).unwrap_err()), "{descending:?}: {unread:?}");
                }
            }
        }
    }
}
