//! Removes passwords and password hashes from statements before they are printed.

use std::borrow::Cow;

use millstream_binlog::sql::secret::{Scope, without_secrets};
use millstream_binlog::sql::token::Tokens;

/// Replaces the strings after `BY`, `AS`, `USING`, `REPLACE`, `PASSWORD` or `=` with `'***'`, even where these words
/// precede harmless values.
pub(crate) fn redacted(sql: &[u8]) -> Cow<'_, [u8]> {
    without_secrets(Tokens::new(sql, 0, true), Scope::Account)
}
