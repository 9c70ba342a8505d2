//! Decides, without parsing SQL, which tables a statement can have changed. It may name too many, but not too few.

use std::collections::BTreeSet;

use crate::event::Query;

/// A statement that may change the columns of a table.
#[derive(Debug)]
pub(super) struct Ddl {
    /// The words of its text and of its default database.
    words: BTreeSet<Vec<u8>>,
    is_ascii: bool,
}

impl Ddl {
    /// Returns `None` for a statement that changes no columns, such as TRUNCATE or GRANT SELECT.
    pub(super) fn of(query: &Query<'_>) -> Option<Self> {
        let is_verb = |word: &[u8]| {
            ["ALTER", "CREATE", "DROP", "RENAME"].iter().any(|verb| word.eq_ignore_ascii_case(verb.as_bytes()))
        };
        if !words(query.sql).any(is_verb) {
            return None;
        }

        Some(Self {
            words: words(query.sql).chain(words(query.schema)).map(<[u8]>::to_ascii_lowercase).collect(),
            is_ascii: query.sql.is_ascii() && query.schema.is_ascii(),
        })
    }

    pub(super) fn may_change(&self, database: &str, table: &str) -> bool {
        self.may_name(table) && self.may_name(database)
    }

    fn may_name(&self, name: &str) -> bool {
        if !name.is_ascii() {
            // Its bytes in the statement depend on the client's character set.
            return !self.is_ascii;
        }
        words(name.as_bytes()).all(|word| self.words.contains(&word.to_ascii_lowercase()))
    }
}

/// Splits text into ASCII words. Leading digits are removed, because they can be a version, as in `/*!50100ALTER`.
fn words(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let words = text.split(|byte| !byte.is_ascii_alphanumeric() && !b"_$".contains(byte));
    words.filter_map(|word| word.get(word.iter().position(|byte| !byte.is_ascii_digit())?..))
}
