//! Parses the output of `SHOW CREATE TABLE`. Any text is safe to pass.
//!
//! Doris prints names, defaults and partition values without escaping them, and escapes only `"` in comments. A quote
//! therefore ends a name or string only if what follows it is what Doris prints next.

use super::write::verbatim;
use super::{Clause, Column, DefaultValue, Definition, Index, Partition, Partitioning};

/// A column as DESC lists it. It resolves ambiguities in the CREATE TABLE statement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Described<'a> {
    pub(crate) name: &'a str,
    pub(crate) default: Option<&'a str>,
}

const NEXT_COLUMN: &str = ",\n  `";
const NEXT_INDEX: &str = ",\n  INDEX ";
const ENGINE: &str = "\n) ENGINE=OLAP";
const KEYS: [&str; 3] = ["UNIQUE KEY", "DUPLICATE KEY", "AGGREGATE KEY"];
/// Doris 4.1 has renamed the clause.
const SORT_KEYS: [&str; 2] = ["CLUSTER BY", "ORDER BY"];
const PARTITIONS: [&str; 2] = ["\nPARTITION BY ", "\nAUTO PARTITION BY "];
const DISTRIBUTION: &str = "\nDISTRIBUTED BY ";
const PROPERTIES: &str = "\nPROPERTIES (\n\"";

/// The text that is left to read.
struct Cursor<'t>(&'t str);

impl<'t> Cursor<'t> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|rest| self.0 = rest).is_some()
    }

    fn expect(&mut self, prefix: &str) -> Option<()> {
        self.eat(prefix).then_some(())
    }

    fn take(&mut self, bytes: usize) -> Option<&'t str> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }

    fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> &'t str {
        self.take(self.0.find(|c| !accepts(c)).unwrap_or(self.0.len())).unwrap_or_default()
    }

    /// Consumes the text up to and including the delimiter `end`, and returns it without the delimiter. An occurrence
    /// of `end` counts only if `continues` accepts the text after it.
    fn until(&mut self, end: &str, continues: impl Fn(&str) -> bool) -> Option<&'t str> {
        let text = self.0;
        let fits = |at: &usize| text.get(*at..).and_then(|rest| rest.strip_prefix(end)).is_some_and(&continues);
        let taken = self.take(text.match_indices(end).map(|(at, _)| at).find(fits)?)?;
        self.expect(end).map(|()| taken)
    }

    /// Reads `COMMENT` and its string, if `keyword` is next. Versions differ in the quote.
    fn comment(&mut self, keyword: &str, continues: impl Fn(&str) -> bool) -> Option<String> {
        if !self.eat(keyword) {
            return Some(String::new());
        }
        let quote = ["\"", "'"].into_iter().find(|quote| self.eat(quote))?;
        Some(self.until(quote, continues)?.replace("\\\"", "\""))
    }

    /// Reads a column's type, which may contain an expression with NULL in it.
    fn column_type(&mut self) -> Option<&'t str> {
        let mut depth = 0_usize;
        let mut quote = None;
        let mut escaped = false;
        for (at, c) in self.0.char_indices() {
            let ends = |rest: &str| rest.starts_with(" NULL") || rest.starts_with(" NOT NULL");
            match (quote, c) {
                (Some(_), _) if core::mem::take(&mut escaped) => {}
                (Some('\'' | '"'), '\\') => escaped = true,
                (Some(open), _) => quote = quote.filter(|_| c != open),
                (None, '\'' | '"' | '`') => quote = Some(c),
                (None, '(') => depth = depth.saturating_add(1),
                (None, ')') => depth = depth.checked_sub(1)?,
                (None, ' ') if depth == 0 && self.0.get(at..).is_some_and(ends) => return self.take(at),
                (None, _) => {}
            }
        }
        None
    }

    /// Reads a column after its opening backtick.
    fn column(&mut self, this: Option<&Described<'_>>, ends: impl Fn(&str) -> bool) -> Option<Column> {
        let name = match this {
            Some(this) => self.expect(&format!("{}` ", this.name)).map(|()| this.name)?,
            None => self.until("` ", |_| true)?,
        };
        let ty = self.column_type()?.to_owned();
        let nullable = !self.eat(" NOT NULL") && self.eat(" NULL");
        let mut auto_increment = String::new();
        if self.eat(" AUTO_INCREMENT") {
            auto_increment = format!(" AUTO_INCREMENT{}", self.take_while(|c| c.is_ascii_digit() || "()".contains(c)));
        }
        let is_expression = |c: char| c.is_ascii_alphanumeric() || "_().".contains(c);
        let default = if self.eat(" DEFAULT \"") {
            let known = this.and_then(|this| this.default).filter(|text| self.eat(&format!("{text}\"")));
            let text = known.or_else(|| self.until("\"", |rest| rest.starts_with(" COMMENT ") || ends(rest)))?;
            Some(DefaultValue::Text(text.to_owned()))
        } else if self.eat(" DEFAULT ") {
            // `DEFAULT PI` is printed as its value, which is a valid default too.
            Some(DefaultValue::Expression(self.take_while(is_expression).to_owned()))
        } else {
            None
        };
        let on_update = self.eat(" ON UPDATE ") && !self.take_while(is_expression).is_empty();
        let comment = self.comment(" COMMENT ", ends)?;
        Some(Column { name: name.to_owned(), ty, nullable, auto_increment, default, on_update, comment })
    }

    /// Reads an index after `INDEX`.
    fn index(&mut self) -> Option<Index> {
        let ends = |rest: &str| rest.starts_with(NEXT_INDEX) || rest.starts_with(ENGINE);
        let name = self.until(" (`", |_| true)?;
        let quoted = name.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
        let name = quoted.map_or_else(|| name.to_owned(), |name| name.replace("``", "`"));
        let columns = self.until("`) USING ", |_| true)?.split("`,`").map(str::to_owned).collect();
        let kind = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_').to_owned();
        let mut properties = Vec::new();
        if self.eat(" PROPERTIES(\"") {
            properties = pairs(self.until("\")", |rest| rest.starts_with(" COMMENT ") || ends(rest))?, "\", \"")?;
        }
        Some(Index { name, columns, kind, properties, comment: self.comment(" COMMENT ", ends)? })
    }

    fn properties(&mut self) -> Option<Vec<(String, String)>> {
        self.expect(PROPERTIES)?;
        pairs(self.until("\"\n)", |rest| rest.is_empty() || rest.starts_with([';', '\n', ' ']))?, "\",\n\"")
    }

    /// Reads a line that starts with one of `keywords`.
    fn clause(&mut self, keywords: &[&str]) -> Option<Clause> {
        self.0.strip_prefix('\n').filter(|line| keywords.iter().any(|keyword| line.starts_with(keyword)))?;
        self.expect("\n")?;
        Some(clause(self.take_while(|c| c != '\n')))
    }
}

fn clause(line: &str) -> Clause {
    let parts = line.split_once('`').and_then(|(before, rest)| Some((before, rest.rsplit_once('`')?)));
    let Some((before, (names, after))) = parts else { return Clause { before: line.to_owned(), ..Clause::default() } };
    let columns = names.split("`, `").map(str::to_owned).collect();
    Clause { before: before.to_owned(), columns, after: after.to_owned() }
}

/// Parses `"key" = "value"` pairs. The outer quotes of each pair must be stripped already or be part of `separator`.
fn pairs(text: &str, separator: &str) -> Option<Vec<(String, String)>> {
    let pair = |pair: &str| pair.split_once("\" = \"").map(|(key, value)| (key.to_owned(), value.to_owned()));
    text.split(separator).map(pair).collect()
}

/// Parses a partition after `PARTITION`, and quotes its values again.
fn partition(text: &str) -> Option<Partition> {
    let name_ends = text.find(" VALUES ").or_else(|| text.find("(\"storage_policy\"")).unwrap_or(text.len());
    let mut cursor = Cursor(text);
    let name = cursor.take(name_ends)?.trim_matches('`').to_owned();
    let mut values = String::new();
    let mut open = 0_usize;
    while !cursor.0.is_empty() {
        if let Some(quote) = ["\"", "'"].into_iter().find(|quote| cursor.eat(quote)) {
            let is_end = |rest: &str| {
                let next = rest.trim_start_matches([')', ',', ' ', '(', '=']);
                let is_value =
                    next.starts_with(['"', '\'']) || next.starts_with("NULL") || next.starts_with("MAXVALUE");
                rest.starts_with([')', ',']) && (next.is_empty() || is_value) || rest.starts_with(" = \"")
            };
            values.push_str(&verbatim(cursor.until(quote, is_end)?)?);
        } else if let Some(bracket) = ["(", "["].into_iter().find(|bracket| cursor.eat(bracket)) {
            open = open.saturating_add(1);
            values.push_str(bracket);
        } else if cursor.eat(")") {
            open = open.checked_sub(1)?;
            values.push(')');
        } else {
            values
                .push_str([" VALUES ", "IN ", "NULL", "MAXVALUE", ",", " ", "="].into_iter().find(|t| cursor.eat(t))?);
        }
    }
    (open == 0).then_some(Partition { name, values })
}

fn partitioning(text: &str) -> Option<Partitioning> {
    let (by, list) = text.strip_prefix('\n')?.split_once("\n(")?;
    let mut partitioning = Partitioning { by: clause(by), partitions: Vec::new() };
    let list = list.strip_suffix(')')?;
    if list.is_empty() {
        return Some(partitioning);
    }
    for text in list.strip_prefix("PARTITION ")?.split(",\nPARTITION ") {
        match partition(text) {
            Some(partition) => partitioning.partitions.push(partition),
            // Skip an automatic partition with an unparsable value. Doris recreates it when a row needs it.
            None if partitioning.is_automatic() => {}
            None => return None,
        }
    }
    Some(partitioning)
}

impl Definition {
    /// `described` lists the table's columns, or is empty. Returns `None` if the text has an unknown form or other
    /// columns.
    pub(crate) fn parse(shown: &str, described: &[Described<'_>]) -> Option<Self> {
        let mut cursor = Cursor(shown);
        let mut table = Self::default();
        cursor.expect("CREATE TABLE `")?;
        cursor.until("` (\n  `", |_| true)?;
        let mut left = described.iter();
        loop {
            let this = left.next();
            let next = left.as_slice().first();
            let ends = |rest: &str| match (next, rest.strip_prefix(NEXT_COLUMN)) {
                (Some(next), column) => column.is_some_and(|column| column.starts_with(next.name)),
                (None, Some(_)) => described.is_empty(),
                (None, None) => rest.starts_with(NEXT_INDEX) || rest.starts_with(ENGINE),
            };
            table.columns.push(cursor.column(this, ends)?);
            if !cursor.eat(NEXT_COLUMN) {
                break;
            }
        }
        if !described.is_empty() && described.len() != table.columns.len() {
            return None;
        }
        while cursor.eat(NEXT_INDEX) {
            table.indexes.push(cursor.index()?);
        }
        cursor.expect(ENGINE)?;
        table.key = cursor.clause(&KEYS);
        table.cluster = cursor.clause(&SORT_KEYS);
        let is_partitions = |rest: &str| PARTITIONS.iter().any(|keyword| rest.starts_with(keyword));
        table.comment = cursor.comment("\nCOMMENT ", |rest| is_partitions(rest) || rest.starts_with(DISTRIBUTION))?;
        if is_partitions(cursor.0) {
            table.partitioning = Some(partitioning(cursor.take(cursor.0.rfind(DISTRIBUTION)?)?)?);
        }
        table.distribution = cursor.clause(&["DISTRIBUTED BY "])?;
        table.properties = cursor.properties()?;
        cursor.0.trim_start_matches(';').trim().is_empty().then_some(table)
    }

    /// For a text that [`Self::parse`] rejects, as that of a newer Doris. Skips the columns and each unknown line, so the
    /// result says whether the table can be loaded, but cannot create a copy.
    pub(crate) fn parse_known_clauses(shown: &str) -> Self {
        let mut cursor = Cursor(shown.rfind(ENGINE).and_then(|at| shown.get(at..)).unwrap_or_default());
        let mut table = Self::default();
        while !cursor.0.is_empty() {
            if let Some(key) = cursor.clause(&KEYS) {
                table.key.get_or_insert(key);
            } else if let Some(sort_key) = cursor.clause(&SORT_KEYS) {
                table.cluster = Some(sort_key);
            } else if let Some(by) = cursor.clause(&PARTITIONS.map(str::trim_start)) {
                table.partitioning = Some(Partitioning { by, partitions: Vec::new() });
            } else if cursor.0.starts_with(PROPERTIES) {
                table.properties = cursor.properties().unwrap_or_default();
            } else {
                cursor.eat("\n");
                cursor.take_while(|c| c != '\n');
            }
        }
        table
    }
}
