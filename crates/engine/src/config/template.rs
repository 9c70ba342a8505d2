//! Names with placeholders, as in `to` and `shard` of a route.

use super::{NameCase, Pattern};
use crate::name::QualifiedName;

/// A name that may contain the placeholders `{db}`, `{table}` and the named groups of the route's `regex`. `{x|lower}`
/// and `{x|upper}` change the case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Template(Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Literal(String),
    Placeholder(String, Option<Case>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Lower,
    Upper,
}

impl Piece {
    fn placeholder(text: &str, groups: &[&str]) -> Result<Self, String> {
        let (name, case) = match text.split_once('|') {
            None => (text, None),
            Some((name, "lower")) => (name, Some(Case::Lower)),
            Some((name, "upper")) => (name, Some(Case::Upper)),
            Some((name, _)) => return Err(format!("has {{{text}}}: write {{{name}|lower}} or {{{name}|upper}}")),
        };
        if groups.contains(&name) || ["db", "table"].contains(&name) {
            return Ok(Self::Placeholder(name.to_owned(), case));
        }
        let more = if groups.is_empty() { String::new() } else { format!(": {}", groups.join(", ")) };
        Err(format!(
            "only the placeholders {{db}} and {{table}} are supported, and the named groups of \"regex\"{more}"
        ))
    }
}

impl Template {
    /// Parses a template. `groups` lists the placeholders that are allowed in addition to `db` and `table`.
    pub(super) fn parse(text: &str, groups: &[&str]) -> Result<Self, String> {
        let mut pieces = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('{') {
            if !before.is_empty() {
                pieces.push(Piece::Literal(before.to_owned()));
            }
            let (inside, tail) = after.split_once('}').ok_or("has \"{\" without \"}\"")?;
            pieces.push(Piece::placeholder(inside, groups)?);
            rest = tail;
        }
        if rest.contains('}') {
            return Err("has \"}\" without \"{\"".to_owned());
        }
        if !rest.is_empty() {
            pieces.push(Piece::Literal(rest.to_owned()));
        }
        Ok(Self(pieces))
    }

    /// The name for a table that `pattern` matches. A group that took no part in the match is empty.
    pub(super) fn fill(&self, pattern: &Pattern, source: &QualifiedName, case: NameCase) -> String {
        let QualifiedName { database, table } = source;
        self.filled(|name| match (pattern.group(name, source, case), name) {
            (Some(group), _) => group,
            (None, "db") => database.to_string(),
            (None, "table") => table.to_string(),
            (None, _) => String::new(),
        })
    }

    /// The name, if it is written in full.
    pub(super) fn literal(&self) -> Option<&str> {
        if let [Piece::Literal(name)] = self.0.as_slice() { Some(name) } else { None }
    }

    pub(super) fn has_placeholder(&self) -> bool {
        self.0.iter().any(|piece| matches!(piece, Piece::Placeholder(..)))
    }

    /// The name with `*` for each placeholder.
    pub(super) fn outline(&self) -> String {
        self.filled(|_| "*".to_owned())
    }

    fn filled(&self, value: impl Fn(&str) -> String) -> String {
        let text = |piece: &Piece| match piece {
            Piece::Literal(text) => text.clone(),
            Piece::Placeholder(name, None) => value(name),
            Piece::Placeholder(name, Some(Case::Lower)) => value(name).to_lowercase(),
            Piece::Placeholder(name, Some(Case::Upper)) => value(name).to_uppercase(),
        };
        self.0.iter().map(text).collect()
    }
}
