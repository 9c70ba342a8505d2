//! Decides whether a statement may give a MariaDB table hidden hash columns.
//!
//! MariaDB adds one for each unique index that is too long for the storage engine, or that says `USING HASH`. The stored
//! schema has no indexes, so the answer errs towards yes.

use millstream_binlog::{Column, ColumnType, TableSchema};

use crate::schema::ddl::evolve::Evolution;
use crate::schema::ddl::token::Tokens;

/// The longest index of MyISAM. The other engines allow more.
const INDEX_BYTES: u32 = 1000;
/// No other type than strings and spatial ones needs more.
const FIXED_BYTES: u32 = 32;

const fn index_bytes(column: &Column) -> u32 {
    use ColumnType as T;
    match column.ty {
        T::Char { max_bytes } | T::VarChar { max_bytes } | T::VarBinary { max_bytes } => max_bytes,
        T::Binary { bytes } => bytes,
        T::Text { .. } | T::Blob { .. } | T::Compressed { .. } | T::Json | T::Geometry => u32::MAX,
        _ => FIXED_BYTES,
    }
}

/// `statement` has the tokens of the statement that turns `before` into `after`. `adds_unique` is whether it adds a unique
/// index.
pub(super) fn may_add_hashes(
    statement: Tokens<'_>,
    adds_unique: bool,
    before: &TableSchema,
    after: &Evolution,
) -> bool {
    let mut asks_for_hash = false;
    let mut lowers_limit = false;
    for token in statement {
        asks_for_hash |= token.is_word("HASH");
        lowers_limit |= token.is_word("MYISAM");
    }

    let longest = after.schema.columns.iter().map(index_bytes).fold(0, u32::saturating_add);
    let grows = after.pairs(before).any(|(was, now)| index_bytes(now) > index_bytes(was));
    adds_unique && asks_for_hash || longest > INDEX_BYTES && (adds_unique || grows || lowers_limit)
}
