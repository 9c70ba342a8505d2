//! Predicts a table's schema after an ALTER TABLE from the statement's clauses, because the binlog does not contain the
//! result. Later row events must match the prediction.

use millstream_binlog::{Charset, Column, ColumnType, Position, TableSchema};

use crate::schema::ddl::alter::{AlterTable, Clause};
use crate::schema::ddl::column::{Definition, Place};
use crate::schema::ddl::facts::{Definition as Seen, Facts, Known};
use crate::schema::ddl::values::{changes_values, stored_default};
use crate::schema::default::ColumnDefault;

/// The bits of `sql_mode` by which a value that does not fit is an error.
const STRICT: u64 = 3 << 21;

/// A captured table as a statement leaves it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Evolution {
    pub(crate) schema: TableSchema,
    /// Which column each one was before.
    pub(crate) was: Vec<Option<usize>>,
    /// Each column's default, where it is another one than before.
    pub(crate) defaults: Vec<Option<ColumnDefault>>,
    pub(crate) rows: Rows,
    /// The key has other columns or another order: bounds of ranges that were read mean nothing any more.
    pub(crate) reordered: bool,
    /// Set where the schema is the catalog's, and no prediction.
    pub(crate) catalog: Option<FromCatalog>,
}

/// What a statement does to the rows that are there, without a row event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rows {
    /// Nothing, but that a new column has its constant default.
    Same,
    /// The same keys, with values that only reading tells.
    Changed,
    /// Some are gone with their partition.
    Dropped,
    /// Some are gone with their partition, and others have come.
    Exchanged,
    /// All are gone.
    Emptied,
    /// They have other keys, or nobody can tell which are left.
    Other,
}

/// What comes with a schema of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FromCatalog {
    /// The unique index by which rows are matched.
    pub(crate) index: Option<String>,
    /// The table is read in one piece.
    pub(crate) whole: bool,
    /// Statements up to here may be in the schema already.
    pub(crate) log_end: Position,
}

impl Evolution {
    /// A table whose columns stay as they are.
    pub(crate) fn of_rows(schema: &TableSchema, rows: Rows) -> Self {
        let columns = schema.columns.len();
        let (was, defaults) = ((0..columns).map(Some).collect(), vec![None; columns]);
        Self { schema: schema.clone(), was, defaults, rows, reordered: false, catalog: None }
    }

    /// A table that the catalog shows as `now`. Columns are known by their names, as `clauses` leave them.
    pub(crate) fn seen(known: &Known<'_>, now: &Seen, clauses: &[Clause], rows: Rows) -> Self {
        let names: Vec<Option<&str>> = known.schema.columns.iter().map(|c| name_behind(&c.name, clauses)).collect();
        let was = |now: &Column| names.iter().position(|name| name.is_some_and(|name| same(name, &now.name)));
        let catalog = FromCatalog { index: now.index.clone(), whole: now.whole, log_end: now.log_end.clone() };
        let evolution = Self {
            was: now.schema.columns.iter().map(was).collect(),
            defaults: now.defaults.iter().cloned().map(Some).collect(),
            catalog: Some(catalog),
            ..Self::of_rows(&now.schema, rows)
        };
        evolution.with_key_compared(known.schema, false)
    }

    /// Each column that was there before: as it was, and as it is.
    pub(crate) fn pairs<'a>(&'a self, before: &'a TableSchema) -> impl Iterator<Item = (&'a Column, &'a Column)> {
        self.was.iter().zip(&self.schema.columns).filter_map(|(was, now)| Some((before.columns.get((*was)?)?, now)))
    }

    /// Whether a name that the table had means another column now.
    pub(crate) fn reuses_a_name(&self, before: &TableSchema) -> bool {
        let had = |now: &Column| before.columns.iter().position(|c| same(&c.name, &now.name));
        self.schema.columns.iter().zip(&self.was).any(|(now, was)| had(now).is_some_and(|i| Some(i) != *was))
    }

    /// Whether values of a column that were unequal may be equal now, so that a unique index takes only one of them.
    pub(crate) fn merges_values(&self, before: &TableSchema) -> bool {
        self.pairs(before).any(|(was, now)| was.collation != now.collation || changes_values(was, now, false))
    }

    fn with_key_compared(mut self, before: &TableSchema, strict: bool) -> Self {
        let key = self.schema.key.iter().map(|i| self.was.get(*i).copied().flatten());
        let same_columns = key.eq(before.key.iter().map(|i| Some(*i)));
        let pair = |(was, now): (&usize, &usize)| Some((before.columns.get(*was)?, self.schema.columns.get(*now)?));
        let parts: Vec<_> = before.key.iter().zip(&self.schema.key).filter_map(pair).collect();
        self.reordered =
            !same_columns || parts.iter().any(|(was, now)| was.ty != now.ty || was.collation != now.collation);
        if !same_columns || parts.iter().any(|(was, now)| changes_values(was, now, strict)) {
            self.rows = Rows::Other;
        }
        self
    }
}

/// What a column is called behind these clauses; `None`: it is dropped.
fn name_behind<'a>(name: &'a str, clauses: &'a [Clause]) -> Option<&'a str> {
    let of_clause = |clause: &'a Clause| match clause {
        Clause::Loses { column, .. } if same(column, name) => Some(None),
        Clause::Names { column, to, .. } if same(column, name) => Some(Some(to.as_str())),
        Clause::Defines { column, definition, .. } if same(column, name) => Some(Some(definition.name.as_str())),
        _ => None,
    };
    clauses.iter().find_map(of_clause).unwrap_or(Some(name))
}

/// What a definition of a column leaves to the server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Server<'a> {
    pub(crate) facts: &'a Facts,
    pub(crate) sql_mode: u64,
    pub(crate) mariadb: bool,
}

impl Server<'_> {
    /// The collation of a column of `known`, whose definition may name none, or only its character set.
    fn collation(
        &self,
        known: &Known<'_>,
        column: &str,
        charset: Option<&str>,
        collation: Option<&str>,
    ) -> Option<u16> {
        let by_name = |name: &str| self.facts.collations.get(&name.to_lowercase()).copied();
        let fits = |id: &u16| charset.is_none_or(|name| Charset::from_name(name) == Charset::from_collation(*id));
        let now = self.facts.tables.get(&known.name()).and_then(Option::as_ref);
        let there = |name: &str| now?.get(name).copied().filter(fits);
        // Of a table that is gone by now.
        let of_another = || known.schema.columns.iter().find(|c| c.charset != Charset::Binary).map(|c| c.collation);
        collation
            .and_then(by_name)
            .or_else(|| there(column))
            .or_else(|| by_name(charset?))
            .or_else(|| there(""))
            .or_else(|| of_another().or_else(|| by_name("")).filter(fits))
    }

    fn column(&self, known: &Known<'_>, definition: &Definition) -> Option<(Column, ColumnDefault)> {
        definition.column(self.mariadb, self.facts.implicit_timestamps, |charset, collation| {
            let collation = if self.mariadb && definition.is_json() { Some("utf8mb4_bin") } else { collation };
            self.collation(known, &definition.name, charset, collation)
        })
    }
}

struct Item {
    column: Column,
    was: Option<usize>,
    default: Option<ColumnDefault>,
}

/// A table while the clauses are applied to it.
struct Table<'a> {
    known: &'a Known<'a>,
    server: Server<'a>,
    /// A value that does not fit is an error.
    strict: bool,
    items: Vec<Item>,
    rows: Rows,
}

fn same(a: &str, b: &str) -> bool {
    a.to_lowercase() == b.to_lowercase()
}

/// The table behind `alter`; `None`: that cannot be told.
pub(crate) fn evolve(known: &Known<'_>, alter: &AlterTable, server: Server<'_>) -> Option<Evolution> {
    let strict = server.sql_mode & STRICT != 0 && !alter.ignore;
    let mut table = Table { known, server, strict, items: Vec::new(), rows: Rows::Same };
    // As the server does it: what stays or is defined anew first, each in its place; then what has a new place.
    for (ordinal, column) in known.schema.columns.iter().enumerate() {
        if name_behind(&column.name, &alter.clauses).is_some() {
            table.carry_over(ordinal, column, &alter.clauses)?;
        }
    }
    for clause in &alter.clauses {
        table.apply(clause)?;
    }
    table.finish(alter)
}

impl Table<'_> {
    /// Values of a column may be others; in the key, that makes other rows.
    fn values_change(&mut self, was: Option<usize>) {
        let in_key = was.is_some_and(|ordinal| self.known.schema.key.contains(&ordinal));
        self.rows = if in_key || self.rows == Rows::Other { Rows::Other } else { Rows::Changed };
    }

    /// Takes a column that is not dropped, unless it gets another place.
    fn carry_over(&mut self, ordinal: usize, before: &Column, clauses: &[Clause]) -> Option<()> {
        let is = |name: &String| same(name, &before.name);
        let mut item = Item { column: before.clone(), was: Some(ordinal), default: None };
        for clause in clauses {
            match clause {
                Clause::Names { column, to, .. } if is(column) => item.column.name.clone_from(to),
                Clause::Defines { column, definition, .. } if is(column) => {
                    let (now, default) = self.server.column(self.known, definition)?;
                    let numbered = definition.numbered
                        && (before.nullable || self.known.defaults.get(ordinal) != Some(&ColumnDefault::Unknown));
                    if definition.generated
                        || definition.rounds()
                        || numbered
                        || changes_values(before, &now, self.strict)
                    {
                        self.values_change(item.was);
                    }
                    if definition.place.is_some() {
                        return Some(());
                    }
                    (item.column, item.default) = (now, Some(default));
                }
                _ => {}
            }
        }
        self.items.push(item);
        Some(())
    }

    fn apply(&mut self, clause: &Clause) -> Option<()> {
        let before = |name: &str| self.known.schema.columns.iter().position(|c| same(&c.name, name));
        match clause {
            Clause::Loses { column, if_exists }
            | Clause::Names { column, if_exists, .. }
            | Clause::Defines { column, if_exists, .. }
                if before(column).is_none() =>
            {
                if_exists.then_some(())
            }
            Clause::Defines { column, definition, .. } if definition.place.is_some() => {
                let was = before(column);
                let (column, default) = self.server.column(self.known, definition)?;
                self.insert(Item { column, was, default: Some(default) }, definition.place.as_ref())
            }
            Clause::Adds { columns, if_missing } => columns.iter().try_for_each(|column| self.add(column, *if_missing)),
            Clause::Default { column, default } => self.set_default(column, default),
            Clause::Converts { charset, collation } => self.convert(charset.as_deref(), collation.as_deref()),
            Clause::Renames(_) | Clause::Exchanges(_) | Clause::LosesRows | Clause::Changes => None,
            _ => Some(()),
        }
    }

    fn add(&mut self, definition: &Definition, if_missing: bool) -> Option<()> {
        if self.items.iter().any(|item| same(&item.column.name, &definition.name)) {
            return if_missing.then_some(());
        }
        let (column, default) = self.server.column(self.known, definition)?;
        if default.value(&column).is_none() {
            self.values_change(None);
        }
        self.insert(Item { column, was: None, default: Some(default) }, definition.place.as_ref())
    }

    fn set_default(&mut self, name: &str, default: &ColumnDefault) -> Option<()> {
        let item = self.items.iter_mut().find(|item| same(&item.column.name, name))?;
        item.default = Some(stored_default(default, &item.column));
        if item.was.is_none() {
            // Which of its two defaults the rows get depends on the server.
            self.values_change(None);
        }
        Some(())
    }

    fn convert(&mut self, charset: Option<&str>, collation: Option<&str>) -> Option<()> {
        let mut lossy = false;
        for Item { column, .. } in self.items.iter_mut().filter(|item| item.column.charset != Charset::Binary) {
            let before = column.clone();
            convert(column, self.server.collation(self.known, &column.name, charset, collation)?)?;
            lossy |= changes_values(&before, column, self.strict);
        }
        if lossy {
            self.values_change(None);
        }
        Some(())
    }

    fn insert(&mut self, item: Item, place: Option<&Place>) -> Option<()> {
        if item.was.is_some() && self.items.iter().any(|other| other.was == item.was) {
            return None;
        }
        let at = match place {
            None => self.items.len(),
            Some(Place::First) => 0,
            Some(Place::After(name)) => {
                self.items.iter().position(|item| same(&item.column.name, name))?.saturating_add(1)
            }
        };
        self.items.insert(at, item);
        Some(())
    }

    fn finish(mut self, alter: &AlterTable) -> Option<Evolution> {
        let known = self.known;
        let find = |items: &[Item], name: &str| items.iter().position(|item| same(&item.column.name, name));
        let defined = alter.clauses.iter().flat_map(|clause| match clause {
            Clause::Adds { columns, .. } => columns.iter().collect::<Vec<_>>(),
            Clause::Defines { definition, .. } => vec![&**definition],
            _ => Vec::new(),
        });
        let mut key: Option<Vec<usize>> = None;
        for definition in defined.filter(|definition| definition.primary) {
            key = Some(vec![find(&self.items, &definition.name)?]);
        }
        for clause in &alter.clauses {
            if let Clause::AddsKey(names) = clause {
                key = Some(names.iter().map(|name| find(&self.items, name)).collect::<Option<_>>()?);
            }
        }
        let kept = known.schema.key.iter().map(|i| self.items.iter().position(|item| item.was == Some(*i)));
        let kept: Option<Vec<usize>> = kept.collect();
        let loses = known.index.is_none() && alter.clauses.contains(&Clause::LosesKey);
        let key = match key {
            // Whether it serves better than what rows are matched by now, only the catalog tells.
            Some(_) if known.index.is_some() || known.schema.key.is_empty() => return None,
            Some(key) => key,
            None if loses => return None,
            None => kept?,
        };
        for i in &key {
            let column = &mut self.items.get_mut(*i)?.column;
            if known.index.is_some() && column.nullable {
                return None;
            }
            // A primary key's columns are never NULL, whatever their definitions say.
            column.nullable = false;
        }
        let Self { items, rows, strict, .. } = self;
        let mut evolution = Evolution::of_rows(&TableSchema { columns: Vec::new(), key, ..known.schema.clone() }, rows);
        for Item { column, was, default } in items {
            evolution.schema.columns.push(column);
            evolution.was.push(was);
            evolution.defaults.push(default);
        }
        Some(evolution.with_key_compared(known.schema, strict))
    }
}

/// Gives a text the collation `id`.
fn convert(column: &mut Column, id: u16) -> Option<()> {
    let now = Charset::from_collation(id).filter(|charset| *charset != Charset::Binary)?;
    let (before, after) = (column.charset.max_char_bytes(), now.max_char_bytes());
    let bytes = |n: u32| n.checked_div(before)?.checked_mul(after);
    match &mut column.ty {
        ColumnType::Char { max_bytes } | ColumnType::VarChar { max_bytes } => *max_bytes = bytes(*max_bytes)?,
        // So that what is there has room.
        ColumnType::Text { length_bytes } if after > before => *length_bytes = length_bytes.saturating_add(1).min(4),
        _ => {}
    }
    (column.charset, column.collation) = (now, id);
    Some(())
}
