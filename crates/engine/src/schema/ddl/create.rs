//! Predicts the definition of a new table from its statements. A CREATE TABLE is applied like an ALTER TABLE that adds
//! the columns to a table without any.

use millstream_binlog::internal::head::{Head, head};
use millstream_binlog::{Column, ColumnType};

use super::TableName;
use super::alter::{AlterTable, Clause, alter_table, options};
use super::column::{Definition, definition};
use super::cursor::{Cursor, at_clause_end};
use super::evolve::{Evolution, evolve};
use super::facts::{Facts, Known};
use super::resolve::Resolver;
use super::session::LoggedStatement;
use super::token::Token;

const PRIMARY: &str = "PRIMARY";
/// MariaDB hashes a longer unique key, in a hidden column. With other row formats than this one, it may not.
const LONGEST_KEY: u32 = 767;

/// A primary key or a unique index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UniqueKey {
    pub(crate) name: String,
    /// Each column, and whether all of it is indexed. An expression has no name.
    pub(crate) parts: Vec<(Option<String>, bool)>,
}

/// What a CREATE TABLE defines.
#[derive(Default)]
struct CreateTable {
    columns: Vec<Definition>,
    keys: Vec<UniqueKey>,
    /// The names of all indexes so far, in lower case.
    index_names: Vec<String>,
}

impl CreateTable {
    /// Adds an index. Without a name, it gets that of its first column, and a number if that is taken.
    fn add_index(&mut self, name: Option<String>, parts: Vec<(Option<String>, bool)>, is_unique: bool) {
        let first = parts.first().and_then(|(column, _)| column.clone()).unwrap_or_else(|| "functional_index".into());
        let numbered = (2..u16::MAX).map(|number| format!("{first}_{number}"));
        let mut names = [first.clone()].into_iter().chain(numbered);
        let name = name.or_else(|| names.find(|it| !self.index_names.contains(&it.to_lowercase()))).unwrap_or_default();

        self.index_names.push(name.to_lowercase());
        if is_unique {
            self.keys.push(UniqueKey { name, parts });
        }
    }

    /// Parses a column, an index or a constraint.
    fn item(&mut self, c: &mut Cursor<'_>) -> Option<()> {
        let mut constraint = None;
        if c.take("CONSTRAINT") && !c.is_any(&["UNIQUE", "FOREIGN", "CHECK", "PRIMARY"]) {
            constraint = Some(c.name()?);
        }

        if c.take_all(&["PRIMARY", "KEY"]) {
            let (_, parts) = index(c)?;
            self.add_index(Some(PRIMARY.to_owned()), parts, true);
        } else if c.is_any(&["UNIQUE", "KEY", "INDEX", "FULLTEXT", "SPATIAL"]) {
            let is_unique = c.take("UNIQUE");
            c.take_any(&["FULLTEXT", "SPATIAL"]);
            c.take_any(&["KEY", "INDEX"]);
            let (name, parts) = index(c)?;
            self.add_index(name.or(constraint), parts, is_unique);
        } else if !c.is_any(&["FOREIGN", "CHECK"]) {
            return self.column(c);
        }

        while !at_clause_end(c) && !c.is_symbol(b')') {
            // MariaDB then has a hidden column.
            if c.is("HASH") {
                return None;
            }
            c.step()?;
        }
        Some(())
    }

    fn column(&mut self, c: &mut Cursor<'_>) -> Option<()> {
        let name = c.name()?;
        let column = definition(c, name, true)?;

        let parts = vec![(Some(column.name.clone()), true)];
        if column.primary {
            self.add_index(Some(PRIMARY.to_owned()), parts.clone(), true);
        }
        if column.is_indexed {
            self.add_index(None, parts, true);
        }
        self.columns.push(Definition { primary: false, ..column });
        Some(())
    }

    /// Spells the keys' columns as they are defined. Those of the primary key become NOT NULL.
    fn resolve_keys(&mut self) -> Option<()> {
        for key in &mut self.keys {
            for name in key.parts.iter_mut().filter_map(|(name, _)| name.as_mut()) {
                let column = self.columns.iter_mut().find(|it| it.name.to_lowercase() == name.to_lowercase())?;
                name.clone_from(&column.name);
                if key.name == PRIMARY {
                    column.nullable = Some(false);
                }
            }
        }
        Some(())
    }
}

/// Parses `[name] [USING BTREE] (part, …)`.
#[allow(clippy::type_complexity, reason = "the arguments of `add_index`")]
fn index(c: &mut Cursor<'_>) -> Option<(Option<String>, Vec<(Option<String>, bool)>)> {
    let name = if c.is_symbol(b'(') || c.is("USING") { None } else { Some(c.name()?) };
    c.take_all(&["USING", "BTREE"]);
    c.take_symbol(b'(').then_some(())?;

    let mut parts = Vec::new();
    loop {
        let column = if c.is_symbol(b'(') { None } else { Some(c.name()?) };
        let is_whole = !c.is_symbol(b'(');
        c.skip_brackets()?;
        c.take_any(&["ASC", "DESC"]);
        parts.push((column, is_whole));

        if !c.take_symbol(b',') {
            return c.take_symbol(b')').then_some((name, parts));
        }
    }
}

/// Parses the table options. `None` if one is unknown, or if a query follows.
fn table_options(c: &mut Cursor<'_>) -> Option<Vec<Clause>> {
    let mut clauses = Vec::new();
    while c.peek().is_some() && !c.is_symbol(b';') && !c.is("PARTITION") {
        clauses.push(options(c).filter(|clause| *clause != Clause::Changes)?);
        c.take_symbol(b',');
    }
    Some(clauses)
}

fn may_be_hashed(key: &UniqueKey, columns: &[Column]) -> bool {
    let bytes = |(name, is_whole): &(Option<String>, bool)| match columns
        .iter()
        .find(|column| Some(&column.name) == name.as_ref())
        .map(|column| &column.ty)
    {
        Some(ColumnType::VarChar { max_bytes } | ColumnType::VarBinary { max_bytes }) => *max_bytes,
        Some(ColumnType::Char { max_bytes }) => *max_bytes,
        Some(ColumnType::Text { .. } | ColumnType::Blob { .. } | ColumnType::Geometry) if *is_whole => u32::MAX,
        _ => 0,
    };
    key.name != PRIMARY && key.parts.iter().map(bytes).fold(0, u32::saturating_add) > LONGEST_KEY
}

/// Whether a CREATE TABLE that was logged outside a transaction fills the table from a query.
pub(crate) fn has_query(sql: &[u8], sql_mode: u64) -> bool {
    let tokens = Vec::from_iter(super::token::Tokens::new(sql, sql_mode, true));
    let is_query = |pair: &[Token<'_>]| match pair {
        [first, second] => {
            first.is_word("SELECT") || first.is_word("VALUES") && !second.is_word("LESS") && !second.is_word("IN")
        }
        _ => false,
    };
    tokens.windows(2).any(is_query) || tokens.iter().filter(|token| token.is_word("TABLE")).count() > 1
}

/// The columns and the unique keys of a CREATE TABLE. `blank` has no columns, and the collation of its database.
pub(crate) fn created(
    statement: &LoggedStatement,
    blank: &Known<'_>,
    facts: &Facts,
) -> Option<(Evolution, Vec<UniqueKey>)> {
    let mut c = Cursor::new(statement.tokens());
    // This consumes the opening bracket.
    let Head::Create { table, like: None, .. } = head(&mut c)? else { return None };

    let mut create = CreateTable::default();
    create.item(&mut c)?;
    while c.take_symbol(b',') {
        create.item(&mut c)?;
    }
    c.take_symbol(b')').then_some(())?;
    create.resolve_keys()?;

    let mut clauses = table_options(&mut c)?;
    clauses.push(Clause::Adds { columns: create.columns, if_missing: false });
    let alter = AlterTable { table: TableName::of(table), ignore: false, clauses, partitions: None };
    let session = statement.session();
    let mut evolution = evolve(blank, &alter, Resolver::new(facts, session, blank, &alter))?;

    let columns = &evolution.schema.columns;
    evolution.may_add_hashes = session.mariadb && create.keys.iter().any(|key| may_be_hashed(key, columns));
    Some((evolution, create.keys))
}

/// What a later statement makes of a table without rows. Only a primary key is certain to stay its key.
pub(crate) fn altered(statement: &LoggedStatement, known: &Known<'_>, facts: &Facts) -> Option<Evolution> {
    let mut c = Cursor::new(statement.tokens());
    let alter = match head(&mut c)? {
        Head::Alter { ignore } => alter_table(&mut c, ignore)?,
        Head::Index { table, lost } => {
            let clause = lost.map_or(Clause::AddsIndex { unique: true }, super::alter::lost);
            AlterTable { table: TableName::of(table), ignore: false, clauses: vec![clause], partitions: None }
        }
        _ => return None,
    };

    let has_primary_key = known.index.is_none() && !known.schema.key.is_empty();
    let changes_indexes =
        alter.may_add_unique_key() || alter.clauses.iter().any(|it| matches!(it, Clause::DropsIndex(_)));
    if changes_indexes && !has_primary_key {
        return None;
    }

    let session = statement.session();
    let mut evolution = evolve(known, &alter, Resolver::new(facts, session, known, &alter))?;
    evolution.may_add_hashes = session.mariadb && alter.adds_unique_index();
    Some(evolution)
}
