//! Quotes identifiers and strings for SQL.

use millstream_binlog::Charset;
use millstream_binlog::sql::hex_literal;
pub use millstream_binlog::sql::quote_name as quoted;

/// A string literal that needs no escaping. Names are utf8mb3 in the catalog.
pub(crate) fn text_literal(text: &str) -> String {
    hex_literal(text.as_bytes(), Charset::Utf8mb4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_hexadecimal_in_statements() {
        assert_eq!(text_literal("a'é"), "_utf8mb4 X'6127c3a9'");
    }
}
