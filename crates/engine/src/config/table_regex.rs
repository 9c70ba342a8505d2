//! The `regex` key: selects tables by a regular expression over `db.table`.

use regex_lite::{Captures, Regex, RegexBuilder};

use super::NameCase;

/// A regular expression that must match all of `db.table`.
#[derive(Clone, Debug)]
pub(super) struct TableRegex {
    pub(super) text: String,
    sensitive: Regex,
    insensitive: Regex,
}

impl PartialEq for TableRegex {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for TableRegex {}

impl TableRegex {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let invalid = |e| format!("is not a valid regular expression: {e}. An example: 'shop_\\d+\\.(?<name>.+)_\\d+'");
        // Validate the expression before wrapping it, so that a stray ")" cannot close the group below.
        Regex::new(text).map_err(invalid)?;
        let whole = |ignores_case| {
            RegexBuilder::new(&format!(r"\A(?:{text})\z")).case_insensitive(ignores_case).build().map_err(invalid)
        };
        Ok(Self { text: text.to_owned(), sensitive: whole(false)?, insensitive: whole(true)? })
    }

    const fn of(&self, case: NameCase) -> &Regex {
        match case {
            NameCase::Sensitive => &self.sensitive,
            NameCase::Insensitive => &self.insensitive,
        }
    }

    pub(super) fn matches(&self, name: &str, case: NameCase) -> bool {
        self.of(case).is_match(name)
    }

    pub(super) fn captures<'n>(&self, name: &'n str, case: NameCase) -> Option<Captures<'n>> {
        self.of(case).captures(name)
    }

    /// The names of its groups.
    pub(super) fn groups(&self) -> Vec<&str> {
        self.sensitive.capture_names().flatten().collect()
    }
}
