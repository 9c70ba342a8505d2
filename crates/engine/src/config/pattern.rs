//! Matches table names against patterns such as `shop.*`.

use core::fmt;

use millstream_binlog::internal::text::folded_name;

use super::helper_names::original_of;
use super::name_case::NameCase;
use super::shadows::Shadows;
use super::table_regex::TableRegex;
use crate::config::regex;
use crate::name::QualifiedName;
use crate::text::is_typo_of;
use std::sync::Arc;

/// A `db.table` pattern. `*` matches any number of characters, and `?` matches one.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Pattern {
    database: String,
    table: String,
    /// If set, names are matched against this expression, and `database` and `table` are both `*`.
    regex: Option<Arc<TableRegex>>,
    /// The patterns of earlier routes with `last = true`. Tables that match them do not match this pattern.
    except: Vec<Self>,
}

impl Pattern {
    /// Parses `db.table`. The database name ends at the first dot, so a table name may contain dots.
    ///
    /// # Errors
    /// The text is not a valid pattern. The message does not include the configuration key.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.split_once('.') {
            Some((database, table)) if !database.is_empty() && !table.is_empty() => {
                Ok(Self { database: database.to_owned(), table: table.to_owned(), regex: None, except: Vec::new() })
            }
            _ if text.starts_with(".*") => Err(no_regex(text)),
            _ => Err(format!(
                "\"{text}\" is not of the form db.table, such as \"shop.orders\", \"shop.*\" or \"shop_?.tmp_*\""
            )),
        }
    }

    /// Parses what follows a `!`. An exclusion that matches nothing would go unnoticed, so stray spaces are removed. An
    /// exact name keeps those around its dot: it may have them, and `check` warns if it excludes nothing.
    fn parse_exclusion(text: &str) -> Result<Self, String> {
        let pattern = Self::parse(text.trim_start())?;
        if pattern.is_exact() {
            return Ok(pattern);
        }
        Self::parse(&format!("{}.{}", pattern.database.trim_end(), pattern.table.trim_start()))
    }

    /// A pattern that is a regular expression over `db.table`.
    pub(super) fn regex(text: &str) -> Result<Self, String> {
        Ok(Self { regex: Some(Arc::new(TableRegex::parse(text)?)), ..Self::parse("*.*")? })
    }

    pub(crate) const fn is_regex(&self) -> bool {
        self.regex.is_some()
    }

    /// This pattern without the tables that `others` match.
    pub(super) fn except(self, others: &[Self]) -> Self {
        Self { except: others.to_vec(), ..self }
    }

    /// The named groups of its regular expression.
    pub(super) fn groups(&self) -> Vec<&str> {
        self.regex.as_ref().map_or_else(Vec::new, |regex| regex.groups())
    }

    /// The part of `database.table` that the regex group `name` captures.
    pub(super) fn group(&self, name: &str, source: &QualifiedName, case: NameCase) -> Option<String> {
        let regex = self.regex.as_ref().filter(|regex| regex.groups().contains(&name))?;
        Some(regex.captures(&format!("{source}"), case)?.name(name)?.as_str().to_owned())
    }

    /// Whether the pattern names exactly one table: it has no `*` or `?`.
    pub(crate) fn is_exact(&self) -> bool {
        !has_wildcard(&self.database) && !has_wildcard(&self.table)
    }

    /// The database part as written.
    pub(crate) fn database(&self) -> &str {
        &self.database
    }

    /// The table part as written.
    pub(crate) fn table(&self) -> &str {
        &self.table
    }

    /// Whether the pattern matches `database`.`table`.
    pub(crate) fn matches(&self, database: &str, table: &str, case: NameCase) -> bool {
        let is_match = match &self.regex {
            Some(regex) => regex.matches(&format!("{database}.{table}"), case),
            None => self.matches_database(database, case) && glob(&self.table, table, case),
        };
        is_match && !self.except.iter().any(|other| other.matches(database, table, case))
    }

    /// Whether a section with this pattern applies to a table. Those of a table also apply to its shadow tables.
    pub(crate) fn applies_to(&self, database: &str, table: &str, case: NameCase) -> bool {
        self.matches(database, table, case) || original_of(table).is_some_and(|it| self.matches(database, it, case))
    }

    /// Whether the pattern matches `db.table`. Both parts may contain dots.
    pub(crate) fn matches_name(&self, name: &str, case: NameCase) -> bool {
        let split = |(at, _): (usize, _)| name.get(..at).zip(name.get(at.saturating_add(1)..));
        name.match_indices('.').filter_map(split).any(|(database, table)| self.matches(database, table, case))
    }

    /// A "did you mean" suffix for an error, with the most similar name in `tables`. Empty if none is similar.
    pub(crate) fn suggestion(&self, tables: impl Iterator<Item = QualifiedName>) -> String {
        let tables = Vec::from_iter(tables);
        if let Some(hint) = self.other_case(tables.iter().cloned()).filter(|_| !self.is_exact()) {
            return hint;
        }

        let typed = self.to_string().to_lowercase();
        let names = tables.into_iter().map(|QualifiedName { database, table }| format!("{database}.{table}"));
        let distances = names.map(|name| (strsim::osa_distance(&typed, &name.to_lowercase()), name));
        let nearest = distances.filter(|(distance, _)| *distance <= 2).min();
        nearest.map(|(_, name)| format!(" (did you mean {name}?)")).unwrap_or_default()
    }

    /// Whether the pattern would match `database`.`table` but for a misspelled name, or its letter case.
    pub(crate) fn nearly_matches(&self, database: &str, table: &str) -> bool {
        let parts = [(&self.database, database), (&self.table, table)];
        let is_near =
            |part: &str, name| glob(part, name, NameCase::Insensitive) || !has_wildcard(part) && is_typo_of(part, name);
        parts.into_iter().all(|(part, name)| is_near(part, name))
    }

    /// A suffix for an error if the pattern, which matches none of `tables`, would match one in another letter case.
    pub(crate) fn other_case(&self, mut tables: impl Iterator<Item = QualifiedName>) -> Option<String> {
        let QualifiedName { database, table } =
            tables.find(|QualifiedName { database, table }| self.matches(database, table, NameCase::Insensitive))?;
        Some(format!(" ({database}.{table} exists, but names are case-sensitive on this server)"))
    }

    /// A hint to append to a message if the pattern appears to use another tool's syntax.
    pub(crate) fn doubt(&self) -> Option<String> {
        let parts = [self.database.as_str(), self.table.as_str()];
        let bare = |part: &str| {
            let unquoted = |quote: char| part.strip_prefix(quote)?.strip_suffix(quote).map(str::to_owned);
            ['`', '"', '\''].into_iter().find_map(unquoted)
        };
        if parts.iter().any(|part| bare(part).is_some()) {
            let names = parts.map(|part| bare(part).unwrap_or_else(|| part.to_owned()));
            return Some(format!("write names without quotes: \"{}\"", names.join(".")));
        }
        let has = |signs: &[char]| parts.iter().any(|part| part.contains(signs));
        if has(&['\\', '^', '[', ']', '(', ')', '|', '+']) || parts.iter().any(|part| part.contains(".*")) {
            return Some(no_regex(&self.to_string()));
        }
        if has(&[',']) {
            let list = regex::as_patterns(&self.to_string())?;
            return Some(format!("each pattern must be a separate string: write {list:?}"));
        }
        if self.table.split_whitespace().skip(1).any(|word| word.contains('.')) {
            return Some("each pattern must be a separate string".to_owned());
        }
        has(&['%']).then(|| {
            format!("patterns use the wildcards * and ?, not % and _: write {:?}", self.to_string().replace('%', "*"))
        })
    }

    /// Whether the pattern can match a table in `database`.
    pub(crate) fn matches_database(&self, database: &str, case: NameCase) -> bool {
        glob(&self.database, database, case)
    }
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.regex {
            Some(regex) => f.write_str(&regex.text),
            None => write!(f, "{}.{}", self.database, self.table),
        }
    }
}

/// The captured tables (`source.tables`). An exclusion (`!db.table`) always wins, wherever it is in the list.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct TablePatterns {
    include: Vec<Pattern>,
    exclude: Vec<Pattern>,
    shadows: Shadows,
}

/// Schemas of the server itself: never captured.
const SYSTEM: [&str; 4] = ["mysql", "information_schema", "performance_schema", "sys"];

impl TablePatterns {
    /// Parses a list of patterns.
    ///
    /// # Errors
    /// The index and the error message of each invalid entry.
    pub fn parse<S: AsRef<str>>(list: &[S]) -> Result<Self, Vec<(usize, String)>> {
        let mut patterns = Self::default();
        let mut errors = Vec::new();
        for (i, text) in list.iter().enumerate() {
            let text = text.as_ref().trim();
            let (target, parsed) = match text.strip_prefix('!') {
                Some(rest) => (&mut patterns.exclude, Pattern::parse_exclusion(rest)),
                None => (&mut patterns.include, Pattern::parse(text)),
            };
            match parsed {
                Ok(p) if is_system(&p.database) => {
                    errors.push((i, format!("{} is a system schema and cannot be captured", p.database)));
                }
                Ok(p) => target.push(p),
                Err(e) => errors.push((i, e)),
            }
        }
        if errors.is_empty() { Ok(patterns) } else { Err(errors) }
    }

    /// The patterns that include tables, in the order written.
    pub(crate) fn include(&self) -> &[Pattern] {
        &self.include
    }

    /// The exclusion patterns, without their `!`.
    pub(crate) fn exclude(&self) -> &[Pattern] {
        &self.exclude
    }

    pub(crate) const fn shadows(&self) -> &Shadows {
        &self.shadows
    }

    /// Whether changes of `database`.`table` are captured.
    pub(crate) fn captures(&self, database: &str, table: &str, case: NameCase) -> bool {
        let table = self.shadows.original(database, table).unwrap_or(table);
        !is_system(database)
            && self.include.iter().any(|p| p.matches(database, table, case))
            && !self.exclude.iter().any(|p| p.matches(database, table, case))
    }

    /// Whether a pattern without wildcards includes this table.
    pub(crate) fn names(&self, database: &str, table: &str, case: NameCase) -> bool {
        self.include.iter().any(|p| p.is_exact() && p.matches(database, table, case))
    }

    /// Whether any table in `database` can be captured. Used for statements that affect a whole database.
    pub(crate) fn may_capture_in(&self, database: &str, case: NameCase) -> bool {
        !is_system(database) && self.include.iter().any(|p| p.matches_database(database, case))
    }
}

fn no_regex(text: &str) -> String {
    let instead = match regex::as_patterns(text).as_deref() {
        Some([one]) => format!("try {one:?}"),
        Some(list) => format!("try {list:?}"),
        None => "write a list such as [\"shop.order_*\", \"!shop.order_old\"]".to_owned(),
    };
    format!("patterns use the wildcards * and ?, not regular expressions: {instead}")
}

fn is_system(database: &str) -> bool {
    SYSTEM.iter().any(|s| s.eq_ignore_ascii_case(database))
}

fn has_wildcard(text: &str) -> bool {
    text.contains(['*', '?'])
}

/// Matches `*` and `?`. One backtracking point is enough, so the worst-case time is the product of the lengths.
fn glob(pattern: &str, text: &str, case: NameCase) -> bool {
    if case == NameCase::Insensitive {
        return glob(&folded_name(pattern), &folded_name(text), NameCase::Sensitive);
    }
    let mut p = pattern.chars();
    let mut t = text.chars();
    let mut back: Option<(core::str::Chars<'_>, core::str::Chars<'_>)> = None;
    loop {
        let t_before = t.clone();
        match (p.next(), t.next()) {
            (Some('*'), _) => {
                t = t_before;
                back = Some((p.clone(), t.clone()));
            }
            (Some('?'), Some(_)) => {}
            (Some(a), Some(b)) if a == b => {}
            (None, None) => return true,
            _ => {
                let Some((after_star, from)) = &mut back else { return false };
                if from.next().is_none() {
                    return false;
                }
                p = after_star.clone();
                t = from.clone();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::NameCase::{Insensitive, Sensitive};
    use super::*;

    #[test]
    fn globs() {
        for (pattern, text, want) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("*", "", true),
            ("*", "anything", true),
            ("tmp_*", "tmp_", true),
            ("tmp_*", "tmp", false),
            ("*_log", "orders_log", true),
            ("*_log", "log_log_", false),
            ("a*b*c", "a--b-b--c", true),
            ("a*b*c", "a--b-b--", false),
            ("t_?", "t_1", true),
            ("t_?", "t_", false),
            ("t_?", "t_é", true),
            ("**", "x", true),
            ("?*?", "x", false),
            ("?*?", "xy", true),
        ] {
            assert_eq!(glob(pattern, text, Sensitive), want, "{pattern} {text}");
        }
        assert!(!glob("Shop", "shop", Sensitive));
        assert!(glob("ShOP*", "shOp1", Insensitive));
    }

    #[test]
    fn pattern_syntax_of_other_tools_is_recognized() {
        for (text, doubt) in [
            ("shop.orders", None),
            ("shop.o_?*", None),
            ("`shop`.`orders`", Some("without quotes: \"shop.orders\"")),
            ("shop.'o*'", Some("without quotes: \"shop.o*\"")),
            ("shop\\..*", Some("not regular expressions")),
            ("shop.(a|b)", Some("not regular expressions")),
            ("shop.%", Some("not % and _")),
        ] {
            let found = Pattern::parse(text).unwrap().doubt();
            assert_eq!(found.is_some(), doubt.is_some(), "{text}: {found:?}");
            assert!(found.unwrap_or_default().contains(doubt.unwrap_or_default()), "{text}");
        }
    }

    #[test]
    fn an_exclusion_wins_wherever_it_stands() {
        let patterns = TablePatterns::parse(&["!shop.tmp_*", "shop.*", "crm.users"]).unwrap();
        assert!(patterns.captures("shop", "orders", Sensitive));
        assert!(!patterns.captures("shop", "tmp_1", Sensitive));
        assert!(patterns.captures("crm", "users", Sensitive));
        assert!(!patterns.captures("crm", "Users", Sensitive));
        assert!(patterns.captures("crm", "Users", Insensitive));
        assert!(!patterns.captures("crm", "other", Sensitive));
        assert!(patterns.may_capture_in("shop", Sensitive) && !patterns.may_capture_in("x", Sensitive));
    }

    #[test]
    fn the_servers_own_schemas_are_never_captured() {
        let all = TablePatterns::parse(&["*.*"]).unwrap();
        assert!(all.captures("shop", "a.b", Sensitive));
        assert!(!all.captures("mysql", "user", Sensitive));
        assert!(TablePatterns::parse(&["mysql.user"]).is_err());
        assert_eq!(TablePatterns::parse(&["ok.t", "orders", ".x"]).unwrap_err().len(), 2);
    }

    #[test]
    fn spaces_do_not_disable_an_exclusion() {
        for exclusion in ["! s.tmp_*", " !\ts.tmp_a ", "!s. tmp_*", "!s .tmp_?", "!\u{a0}*.tmp_a"] {
            let patterns = TablePatterns::parse(&["s.*", exclusion]).unwrap();
            let captured = ["tmp_a", "t"].map(|table| patterns.captures("s", table, Sensitive));
            assert_eq!(captured, [false, true], "{exclusion:?}");
        }
        assert!(Pattern::parse("s.tmp_* !s.old_*").unwrap().doubt().is_some());
        assert!(Pattern::parse("s.tabLeave *").unwrap().doubt().is_none());
    }
}
