//! Removes passwords and password hashes from statements before they are printed.

use std::borrow::Cow;

use millstream_binlog::sql::secret::{Scope, without_secrets};
use millstream_binlog::sql::token::Tokens;

/// Replaces the strings after `BY`, `AS`, `USING`, `REPLACE`, `PASSWORD` or `=` with `'***'`, even where these words
/// precede harmless values.
pub(crate) fn redacted(sql: &[u8]) -> Cow<'_, [u8]> {
    without_secrets(Tokens::new(sql, 0, true), Scope::Account)
}

/// Hides what [`Query::text`](millstream_binlog::event::Query::text) hides, in a statement that is logged without its
/// character set and SQL mode.
pub(crate) fn without_passwords(sql: &[u8]) -> Cow<'_, [u8]> {
    let tokens = Tokens::new(sql, 0, true);
    without_secrets(tokens.clone(), Scope::of(tokens))
}
