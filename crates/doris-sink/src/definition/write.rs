//! Writes a definition as SQL.
//!
//! Doris reads the strings of a table definition differently from other strings. It takes defaults and partition
//! values verbatim, with their backslashes, and it never turns a doubled quote into one.

use core::fmt;

use super::{Clause, Column, DefaultValue, Definition, Index, Partitioning};
use crate::table::{comment_clause, escaped, quote_name};

/// Quotes `text` without escaping it. Returns `None` if neither single nor double quotes can enclose it.
pub(crate) fn verbatim(text: &str) -> Option<String> {
    let works = |quote: &char| {
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            if c == '\\' && chars.next().is_none() || c == *quote && chars.next() != Some(*quote) {
                return false;
            }
        }
        true
    };
    // Older Doris SQL planners read a doubled quote as one quote, so prefer a quote character that is not in the text.
    let quotes = if text.contains('\'') { ['"', '\''] } else { ['\'', '"'] };
    quotes.into_iter().find(works).map(|quote| format!("{quote}{text}{quote}"))
}

fn names(names: &[String]) -> String {
    names.iter().map(|name| quote_name(name)).collect::<Vec<_>>().join(", ")
}

fn properties(pairs: &[(String, String)], separator: &str) -> String {
    let pairs = pairs.iter().map(|(key, value)| format!("{} = {}", escaped(key), escaped(value)));
    pairs.collect::<Vec<_>>().join(separator)
}

impl fmt::Display for DefaultValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // If the text cannot be quoted verbatim, the Doris version that stored it must interpret escapes, so
            // escaping is safe.
            Self::Text(text) => f.write_str(&verbatim(text).unwrap_or_else(|| escaped(text))),
            Self::Expression(sql) => f.write_str(sql),
        }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let null = if self.nullable { "NULL" } else { "NOT NULL" };
        write!(f, "{} {} {null}{}", quote_name(&self.name), self.ty, self.auto_increment)?;
        if let Some(default) = &self.default {
            write!(f, " DEFAULT {default}")?;
            if self.on_update {
                write!(f, " ON UPDATE {default}")?;
            }
        }
        f.write_str(&comment_clause(' ', &self.comment))
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "INDEX {} ({}) USING {}", quote_name(&self.name), names(&self.columns), self.kind)?;
        if !self.properties.is_empty() {
            write!(f, " PROPERTIES({})", properties(&self.properties, ", "))?;
        }
        f.write_str(&comment_clause(' ', &self.comment))
    }
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.before, names(&self.columns), self.after)
    }
}

impl fmt::Display for Partitioning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let partitions = self.partitions.iter().map(|p| format!("PARTITION {}{}", quote_name(&p.name), p.values));
        write!(f, "{}\n({})", self.by, partitions.collect::<Vec<_>>().join(",\n"))
    }
}

fn line(part: Option<&impl fmt::Display>) -> String {
    part.map_or_else(String::new, |part| format!("\n{part}"))
}

impl Definition {
    /// The CREATE TABLE statement. `name` is already quoted.
    pub(crate) fn create_sql(&self, name: &str) -> String {
        let columns = self.columns.iter().map(Column::to_string);
        let body: Vec<String> =
            columns.chain(self.indexes.iter().map(Index::to_string)).chain(self.configured_indexes.clone()).collect();
        format!(
            "CREATE TABLE {name} (\n  {}\n) ENGINE=OLAP{}{}{}{}\n{}\nPROPERTIES (\n{}\n)",
            body.join(",\n  "),
            line(self.key.as_ref()),
            line(self.cluster.as_ref()),
            comment_clause('\n', &self.comment),
            line(self.partitioning.as_ref()),
            self.distribution,
            properties(&self.properties, ",\n")
        )
    }
}
