//! Chooses the key that identifies a table's rows: by its indexes, or as the configuration says.

use millstream_binlog::{Column, TableSchema};

use super::table::{CatalogTable, UniqueIndex, is_identity};
use crate::config::{column_names, is_key};
use crate::key::can_be_key;
use crate::schema::ddl::create::UniqueKey;
use crate::schema::default::ColumnDefault;
use crate::schema::trusted_key::NO_INDEX;

/// A row of `information_schema.STATISTICS`.
#[derive(Clone, Copy, Debug)]
pub(super) struct IndexPart<'a> {
    pub(super) index: &'a str,
    pub(super) column: Option<&'a str>,
    pub(super) is_whole: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Keys {
    pub(super) key: Vec<usize>,
    pub(super) index: Option<String>,
    pub(super) prefix_column: Option<String>,
    pub(super) unique: Vec<UniqueIndex>,
}

/// Chooses the key that identifies rows. Prefers one that supports range scans, then the primary key, then the fewest
/// columns, then the first name. The binlog does not identify rows by a volatile column.
pub(super) fn keys(schema: &TableSchema, defaults: &[ColumnDefault], parts: &[IndexPart<'_>]) -> Keys {
    let mut keys = Keys::default();
    let ordinal = |part: &IndexPart<'_>| schema.columns.iter().position(|c| Some(c.name.as_str()) == part.column);
    for index in parts.chunk_by(|a, b| a.index == b.index) {
        let Some(name) = index.first().map(|part| part.index) else { continue };
        let columns: Vec<usize> = index.iter().filter_map(ordinal).collect();
        let prefix_column = index.iter().rev().find(|p| !p.is_whole).and_then(|p| p.column).map(str::to_owned);
        if name == "PRIMARY" {
            keys.key = columns;
            keys.prefix_column = prefix_column;
            continue;
        }
        let not_null = columns.iter().all(|i| schema.columns.get(*i).is_some_and(|c| !c.nullable));
        if columns.len() == index.len() && not_null {
            keys.unique.push(UniqueIndex { name: name.to_owned(), columns, prefix_column });
        }
    }
    // Lower ranks are better.
    let rank = |columns: &[usize], prefix_column: &Option<String>| {
        let all = |fit: fn(&Column) -> bool| columns.iter().filter_map(|i| schema.columns.get(*i)).all(fit);
        (prefix_column.is_some() || !all(can_be_key), !all(is_identity))
    };
    let primary = rank(&keys.key, &keys.prefix_column);
    let fit = |u: &&UniqueIndex| (rank(&u.columns, &u.prefix_column), u.columns.len(), u.name.clone());
    let is_volatile = |at: &usize| matches!(defaults.get(*at), Some(ColumnDefault::Volatile { .. }));
    let chosen = keys.unique.iter().filter(|u| !u.columns.iter().any(is_volatile)).min_by_key(fit);
    if let Some(chosen) = chosen.filter(|u| keys.key.is_empty() || rank(&u.columns, &u.prefix_column) < primary) {
        keys.key.clone_from(&chosen.columns);
        keys.index = Some(chosen.name.clone());
        keys.prefix_column.clone_from(&chosen.prefix_column);
    }
    keys
}

impl CatalogTable {
    /// Chooses the key among the `indexes` of a table that the catalog has not described.
    pub(crate) fn set_indexes(&mut self, indexes: &[UniqueKey]) {
        let mut parts = Vec::new();
        for UniqueKey { name, parts: own } in indexes {
            parts.extend(own.iter().map(|(column, is_whole)| IndexPart {
                index: name,
                column: column.as_deref(),
                is_whole: *is_whole,
            }));
        }

        let Keys { key, index, prefix_column, unique } = keys(&self.schema, &self.defaults, &parts);
        self.schema.key = key;
        self.index = index;
        self.prefix_column = prefix_column;
        self.unique = unique;
    }

    /// Makes the configured `columns` the key. Returns whether an index enforces them.
    pub(crate) fn set_key(&mut self, columns: &[String]) -> bool {
        choose_key(self, columns).is_ok()
    }
}

/// Makes `columns` the table's key.
pub(super) fn choose_key(table: &mut CatalogTable, columns: &[String]) -> Result<(), String> {
    let CatalogTable { schema, index, prefix_column, unique, .. } = table;
    let same = |u: &&UniqueIndex| is_key(schema, &u.columns, columns);
    // Among several indexes on these columns, prefer one that supports range scans.
    let chosen = unique.iter().filter(same).min_by_key(|u| u.prefix_column.is_some());
    let is_better = prefix_column.is_some() && chosen.is_some_and(|u| u.prefix_column.is_none());
    if is_key(schema, &schema.key, columns) && !is_better {
        return Ok(());
    }
    if let Some(chosen) = chosen {
        schema.key.clone_from(&chosen.columns);
        *index = Some(chosen.name.clone());
        prefix_column.clone_from(&chosen.prefix_column);
        return Ok(());
    }
    let there: Vec<String> =
        unique.iter().map(|u| format!("{} ({})", u.name, column_names(schema, u.columns.iter().copied()))).collect();
    let there = if there.is_empty() { "none".to_owned() } else { there.join(", ") };
    Err(format!(
        "table: {}.{}: key ({}) is neither the primary key nor a visible unique index on NOT NULL columns (usable \
         unique indexes: {there}). Create such an index, set trust_key = true if the application keeps \
         the key unique, or remove \"key\" from [[table]]",
        schema.database,
        schema.table,
        columns.join(", ")
    ))
}

/// Makes `columns` the table's key, although no unique index enforces it.
pub(super) fn trust_key(mut table: CatalogTable, columns: &[String]) -> Result<CatalogTable, String> {
    let schema = &table.schema;
    let ordinal = |name: &String| {
        let found = schema.columns.iter().enumerate().find(|(_, c)| c.name.to_lowercase() == name.to_lowercase());
        let why = match found {
            Some((ordinal, column)) if is_identity(column) => return Ok(ordinal),
            Some(_) => "is a FLOAT or DOUBLE, which cannot identify a row; choose another key".to_owned(),
            None => format!("does not exist; the table's columns: {}", column_names(schema, 0..schema.columns.len())),
        };
        Err(format!("table: {}.{}: key column \"{name}\" {why}", schema.database, schema.table))
    };
    table.schema.key = columns.iter().map(ordinal).collect::<Result<_, _>>()?;
    table.index = Some(NO_INDEX.to_owned());
    table.prefix_column = None;
    table.needs_full_scan = true;
    Ok(table)
}

#[cfg(test)]
mod tests {
    use millstream_binlog::{Charset, ColumnType};

    use super::*;

    #[test]
    fn a_unique_index_serves_where_there_is_no_primary_key() {
        let column = |name: &str, ty: ColumnType, nullable| Column {
            name: name.to_owned(),
            ty,
            nullable,
            charset: Charset::Binary,
            collation: 63,
        };
        let int = || ColumnType::Int { unsigned: false };
        let schema = TableSchema {
            database: "d".to_owned(),
            table: "t".to_owned(),
            columns: vec![
                column("a", int(), false),
                column("b", int(), false),
                column("n", int(), true),
                column("f", ColumnType::Double, false),
            ],
            key: Vec::new(),
        };
        let part = |index, column, is_whole| IndexPart { index, column, is_whole };
        for (parts, key, index, unique) in [
            (vec![part("PRIMARY", Some("b"), true), part("u", Some("a"), true)], vec![1], None, 1),
            (
                vec![part("u", Some("a"), true), part("u", Some("b"), true), part("v", Some("b"), true)],
                vec![1],
                Some("v"),
                2,
            ),
            (vec![part("v", Some("b"), true), part("w", Some("a"), true)], vec![1], Some("v"), 2),
            (vec![part("PRIMARY", Some("b"), false), part("u", Some("a"), true)], vec![0], Some("u"), 1),
            (vec![part("PRIMARY", Some("f"), true), part("u", Some("a"), false)], vec![0], Some("u"), 1),
            // An index on a floating-point column is the last choice for the key.
            (
                vec![part("a", Some("f"), true), part("b", Some("a"), true), part("b", Some("b"), true)],
                vec![0, 1],
                Some("b"),
                2,
            ),
            (vec![part("a", Some("f"), true)], vec![3], Some("a"), 1),
            // A prefix index is unique, but does not support chunked reads.
            (vec![part("p", Some("a"), false)], vec![0], Some("p"), 1),
            (vec![part("p", Some("a"), false), part("q", Some("b"), true)], vec![1], Some("q"), 2),
            (vec![part("f", Some("f"), true), part("p", Some("a"), false)], vec![0], Some("p"), 2),
            // Nullable columns and expressions cannot form a key.
            (vec![part("n", Some("n"), true)], vec![], None, 0),
            (vec![part("e", None, true), part("e", Some("a"), true)], vec![], None, 0),
            (vec![], vec![], None, 0),
        ] {
            let found = keys(&schema, &[], &parts);
            assert_eq!((found.key, found.index.as_deref(), found.unique.len()), (key, index, unique), "{parts:?}");
        }
    }
}
