//! Removes passwords, password hashes and other values from statements before they are printed.

use std::borrow::Cow;

use millstream_binlog::internal::secret::{Scope, without_secrets};
use millstream_binlog::internal::token::{Token, Tokens};

use crate::text::width;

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

/// Like [`without_passwords`], but without any literal or comment.
pub(crate) fn without_literals(sql: &[u8]) -> Vec<u8> {
    // Where a string ends after these bytes depends on the SQL mode and the character set.
    let valid = sql.utf8_chunks().next().map_or(&[][..], |chunk| chunk.valid().as_bytes());
    let escape = memchr::memchr_iter(b'\\', valid).find(|at| matches!(valid.get(*at..), Some([_, b'\'' | b'"', ..])));
    let certain = escape.and_then(|at| valid.get(..at)).unwrap_or(valid);

    let mut shown = Tokens::new(certain, 0, true).without_literals(usize::MAX);
    if certain.len() < sql.len() {
        shown.extend_from_slice(b" ...");
    }
    shown
}

/// The types whose numbers in parentheses are sizes.
const SIZED_TYPES: [&str; 16] = [
    "CHAR",
    "VARCHAR",
    "BINARY",
    "VARBINARY",
    "BIT",
    "TINYINT",
    "SMALLINT",
    "MEDIUMINT",
    "INT",
    "BIGINT",
    "DECIMAL",
    "NUMERIC",
    "FLOAT",
    "DOUBLE",
    "DATETIME",
    "TIMESTAMP",
];
/// The maximum width of a statement in an event.
const SHOWN: usize = 160;

/// The start of a schema change, without comments and with `?` for each literal except the size of a type. A default is
/// the value of the existing rows, and its column may be masked.
pub(crate) fn without_values(statement: &str) -> String {
    // Where a string with a backslash ends depends on the SQL mode.
    let (statement, rest) = statement.split_once('\\').map_or((statement, ""), |(start, _)| (start, " ..."));

    let mut out = String::new();
    let mut follows_type = false;
    let mut is_in_size = false;
    // `TIMESTAMP(20240101)` and `CHAR(65)` are also functions.
    let mut is_in_expression = false;
    for token in Tokens::new(statement.as_bytes(), 0, true) {
        is_in_size = if token.is_symbol(b'(') { follows_type } else { is_in_size && !token.is_symbol(b')') };
        is_in_expression |= ["DEFAULT", "AS", "CHECK", "VALUES"].iter().any(|word| token.is_word(word));
        is_in_expression &= !["ADD", "MODIFY", "CHANGE"].iter().any(|word| token.is_word(word));
        follows_type = !is_in_expression && SIZED_TYPES.iter().any(|name| token.is_word(name));

        let is_attached = matches!(token, Token::Symbol(b',' | b')' | b'.')) || is_in_size || out.ends_with(['(', '.']);
        if !is_attached && !out.is_empty() {
            out.push(' ');
        }

        match token {
            Token::Word([b'0'..=b'9', ..]) if !is_in_size => out.push('?'),
            Token::Text(_) | Token::Bad => out.push('?'),
            Token::Word(word) => out.push_str(&String::from_utf8_lossy(word)),
            Token::Name(name) => out.extend(["`", &String::from_utf8_lossy(&name), "`"]),
            Token::Symbol(symbol) => out.push(symbol.into()),
        }
    }
    width::cut(&(out + rest), SHOWN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_session_makes_a_literal_visible() {
        let shown = |sql: &[u8]| String::from_utf8(without_literals(sql)).unwrap();
        assert_eq!(shown(b"INSERT /* pw */ INTO t SET a = SHA2('p\\nw', 256)"), "INSERT INTO t SET a = SHA2(?, ?)");
        assert_eq!(shown(br"INSERT INTO t VALUES ('a\', 'pw', '')"), "INSERT INTO t VALUES (? ...");
        assert_eq!(shown(b"INSERT INTO `\x81\x60` VALUES ('pw', '`')"), "INSERT INTO ? ...");
    }

    #[test]
    fn only_the_sizes_of_types_keep_their_values() {
        for (statement, want) in [
            (
                "ALTER TABLE d.`t 1` ADD a varchar(20) DEFAULT 'x' /* y */, ADD b DECIMAL(9, 2) DEFAULT 7.5",
                "ALTER TABLE d.`t 1` ADD a varchar(20) DEFAULT ?, ADD b DECIMAL(9,2) DEFAULT ?.?",
            ),
            ("ADD a ENUM('x', \"y\") DEFAULT (CHAR(65, 0x42))", "ADD a ENUM (?, ?) DEFAULT (CHAR (?, ?))"),
            ("ADD a INT COMMENT 'cut off", "ADD a INT COMMENT ?"),
            (r"ADD a TEXT COMMENT 'x\' DEFAULT 'secret'", "ADD a TEXT COMMENT ? ..."),
        ] {
            assert_eq!(without_values(statement), want);
        }
    }
}
