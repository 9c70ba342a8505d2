//! Each release's rules for database, table and column names.

use super::Fail;
use super::errors::{Planner, sql_error};
use crate::Release;

/// `table_name_length_limit`, in characters.
const TABLE_NAME_LIMIT: usize = 64;

/// Validates names according to the release and the session's `enable_unicode_name_support`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Names {
    pub(super) release: Release,
    pub(super) unicode: bool,
    /// Whether column names may contain `<` and `>`, as before 2.1.4.
    pub(super) angles: bool,
}

/// Whether the first character of `name` satisfies `first`, and is followed by at most `rest` characters that all
/// satisfy `others`.
fn fits(name: &str, rest: usize, first: impl Fn(char) -> bool, others: impl Fn(char) -> bool) -> bool {
    let mut chars = name.chars();
    chars.next().is_some_and(first) && name.chars().count() <= rest + 1 && chars.all(others)
}

/// `\s` in Java's regular expressions.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\u{b}' | '\u{c}' | '\r')
}

impl Names {
    fn letter(self, c: char) -> bool {
        c.is_ascii_alphabetic() || self.unicode && c.is_alphabetic()
    }

    fn common(self, c: char) -> bool {
        self.letter(c) || c.is_ascii_digit() || matches!(c, '-' | '_')
    }

    /// Validates a database name.
    pub(super) fn database(self, name: &str) -> Result<(), Fail> {
        if fits(name, 63, |c| self.letter(c), |c| self.common(c)) {
            return Ok(());
        }
        Err(sql_error(self.release, Planner::Commands, 1102, format!("Incorrect database name '{name}'")))
    }

    /// Validates the name of a new or renamed table.
    pub(super) fn table(self, name: &str) -> Result<(), Fail> {
        let all_are = |f: &dyn Fn(char) -> bool| !name.is_empty() && name.chars().all(f);
        let (regex, ok) = match (self.release < Release::V4_0, self.unicode) {
            (true, false) => {
                ("^[a-zA-Z][a-zA-Z0-9-_]*$", fits(name, usize::MAX - 1, |c| self.letter(c), |c| self.common(c)))
            }
            (true, true) => (
                r"^[a-zA-Z\p{L}][a-zA-Z0-9-_\p{L}]*$",
                fits(name, usize::MAX - 1, |c| self.letter(c), |c| self.common(c)),
            ),
            (false, false) => (r"^[a-zA-Z0-9\-_$]*$", all_are(&|c| self.common(c) || c == '$')),
            (false, true) => (r"^[\s\S]*[\S]$", name.chars().last().is_some_and(|c| !is_space(c))),
        };
        let refuse = |code, text: String| Err(sql_error(self.release, Planner::Tables, code, text));
        if !ok {
            return refuse(1103, format!("Incorrect table name '{name}'. Table name regex is '{regex}'"));
        }
        let length = name.encode_utf16().count();
        if length > TABLE_NAME_LIMIT {
            let text = format!(
                "Table name length exceeds limit, the length of table name '{name}' is {length} which is greater than the \
                 configuration 'table_name_length_limit' ({TABLE_NAME_LIMIT})."
            );
            return refuse(5089, text);
        }
        if self.release >= Release::V4_0 && name.contains("_#TEMP#_") {
            return refuse(1105, "Incorrect table name, table name can't contains _#TEMP#_".into());
        }
        Ok(())
    }

    /// Validates a column name.
    pub(super) fn column(self, name: &str) -> Result<(), Fail> {
        let (regex, ok) = self.column_rule(name);
        let wrong = || {
            let text = format!("Incorrect column name '{name}'. Column regex is '{regex}'");
            Err(sql_error(self.release, Planner::Tables, 1166, text))
        };
        let plain = |text: String| Err(sql_error(self.release, Planner::Tables, 1105, text));
        if !ok {
            return wrong();
        }
        let begins = |prefix: &str| name.get(..prefix.len()).is_some_and(|head| head.eq_ignore_ascii_case(prefix));
        if self.release >= Release::V4_0 {
            return match ["__doris_shadow_", "__DORIS_"].into_iter().find(|prefix| begins(prefix)) {
                Some(prefix) => plain(format!("Incorrect column name {name}, column name can't start with '{prefix}'")),
                None => Ok(()),
            };
        }
        if name.starts_with("__doris_shadow_") {
            return wrong();
        }
        if name.starts_with("mv_") || name.starts_with("mva_") {
            return plain(format!("Incorrect column name {name}, column name can't start with 'mv_'/'mva_'"));
        }
        Ok(())
    }

    fn column_rule(self, name: &str) -> (&'static str, bool) {
        // `+-/` is a range: plus, comma, minus, dot and slash.
        let ascii = |c: char| {
            c.is_ascii_alphanumeric()
                || is_space(c)
                || matches!(c, '+'..='/' | '_' | '?' | '@' | '#' | '$' | '%' | '^' | '&' | '*' | '"' | ':')
        };
        match (self.release, self.unicode) {
            (Release::V2_1, false) if self.angles => (
                r#"^[_a-zA-Z@0-9\s<>/][.a-zA-Z0-9_+-/><?@#$%^&*"\s,:]{0,255}$"#,
                fits(
                    name,
                    255,
                    |c| c.is_ascii_alphanumeric() || is_space(c) || matches!(c, '_' | '@' | '<' | '>' | '/'),
                    |c| ascii(c) || matches!(c, '<' | '>'),
                ),
            ),
            (Release::V2_1, true) if self.angles => (
                r"^[_a-zA-Z@0-9\p{L}][.a-zA-Z0-9_+-/><?@#$%^&*\p{L}]{0,255}$",
                fits(
                    name,
                    255,
                    |c| c.is_alphabetic() || c.is_ascii_digit() || matches!(c, '_' | '@'),
                    |c| {
                        c.is_alphabetic()
                            || ascii(c) && !is_space(c) && !matches!(c, '"' | ':')
                            || matches!(c, '<' | '>')
                    },
                ),
            ),
            (Release::V2_1 | Release::V3_0 | Release::V3_1, false) => (
                r#"^[_a-zA-Z@0-9\s/][.a-zA-Z0-9_+-/?@#$%^&*"\s,:]{0,255}$"#,
                fits(name, 255, |c| c.is_ascii_alphanumeric() || is_space(c) || matches!(c, '_' | '@' | '/'), ascii),
            ),
            (Release::V2_1 | Release::V3_0 | Release::V3_1, true) => (
                r"^[_a-zA-Z@0-9\p{L}][.a-zA-Z0-9_+-/?@#$%^&*\p{L}]{0,255}$",
                fits(
                    name,
                    255,
                    |c| c.is_alphabetic() || c.is_ascii_digit() || matches!(c, '_' | '@'),
                    |c| c.is_alphabetic() || ascii(c) && !is_space(c) && !matches!(c, '"' | ':'),
                ),
            ),
            (Release::V4_0, false) => (
                r#"^[.a-zA-Z0-9_+\-/?@#$%^&*"\s,:]{0,255}[.a-zA-Z0-9_+\-/?@#$%^&*",:]$"#,
                fits(name, 255, ascii, ascii) && !name.ends_with(is_space),
            ),
            (Release::V4_0, true) => {
                (r"^[\s\S]{0,255}[\S]$", fits(name, 255, |_| true, |_| true) && !name.ends_with(is_space))
            }
        }
    }
}
