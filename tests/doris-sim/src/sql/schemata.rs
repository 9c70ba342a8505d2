//! The tables `schemata`, `tables` and `columns` of `information_schema`.

use super::describe::table_comment;
use super::errors::{Planner, sql_error};
use super::expr::Expr;
use super::{Fail, Session, like};
use crate::accounts::{On, Privileges};
use crate::row::{Batch, put_value};
use crate::table::{Column, Data, Model, Schema};
use crate::types::ColType;
use crate::{Release, Shared, TableCase};
use std::sync::Arc;

/// Databases that every cluster has.
pub(super) const DATABASES: [&str; 3] = ["__internal_schema", "information_schema", "mysql"];

/// The tables of `information_schema` in 2.1. The following constants list later additions.
const TABLES: &str = "character_sets collations column_privileges column_statistics columns engines events files \
                      global_variables key_column_usage metadata_name_ids parameters partitions profiling \
                      referential_constraints routines rowsets schema_privileges schemata session_variables statistics \
                      table_constraints table_privileges tables triggers user_privileges views";
const SINCE_3_0: &str = "active_queries backend_active_tasks catalog_meta_cache_statistics file_cache_statistics \
                         processlist table_options table_properties workload_group_privileges \
                         workload_group_resource_usage workload_groups workload_policy";
const SINCE_4_0: &str = "backend_configuration backend_kerberos_ticket_cache backend_tablets cluster_snapshot_properties \
                         cluster_snapshots column_data_sizes encryption_keys load_jobs routine_load_jobs \
                         sql_block_rule_status view_dependency";

/// Whether a database is one of those that every cluster has.
pub(super) fn is_system(db: &str) -> bool {
    db.eq_ignore_ascii_case("information_schema") || DATABASES.contains(&db)
}

/// Whether an FE has this table of information_schema.
pub(super) fn exists(release: Release, name: &str) -> bool {
    let lists = [(TABLES, Release::V2_1), (SINCE_3_0, Release::V3_0), (SINCE_4_0, Release::V3_1)];
    lists.iter().any(|(list, since)| release >= *since && list.split(' ').any(|t| t.eq_ignore_ascii_case(name)))
}

const NUMBER: ColType = ColType::BigInt;
const TIME: ColType = ColType::DateTime(0);
const NAME: ColType = ColType::Varchar(64);
const PLACE: ColType = ColType::Varchar(512);

const OF_SCHEMATA: &[(&str, ColType)] = &[
    ("CATALOG_NAME", PLACE),
    ("SCHEMA_NAME", ColType::Varchar(32)),
    ("DEFAULT_CHARACTER_SET_NAME", ColType::Varchar(32)),
    ("DEFAULT_COLLATION_NAME", ColType::Varchar(32)),
    ("SQL_PATH", PLACE),
    ("DEFAULT_ENCRYPTION", ColType::Varchar(3)),
];
const OF_TABLES: &[(&str, ColType)] = &[
    ("TABLE_CATALOG", PLACE),
    ("TABLE_SCHEMA", NAME),
    ("TABLE_NAME", NAME),
    ("TABLE_TYPE", NAME),
    ("ENGINE", NAME),
    ("VERSION", NUMBER),
    ("ROW_FORMAT", ColType::Varchar(10)),
    ("TABLE_ROWS", NUMBER),
    ("AVG_ROW_LENGTH", NUMBER),
    ("DATA_LENGTH", NUMBER),
    ("MAX_DATA_LENGTH", NUMBER),
    ("INDEX_LENGTH", NUMBER),
    ("DATA_FREE", NUMBER),
    ("AUTO_INCREMENT", NUMBER),
    ("CREATE_TIME", TIME),
    ("UPDATE_TIME", TIME),
    ("CHECK_TIME", TIME),
    ("TABLE_COLLATION", ColType::Varchar(32)),
    ("CHECKSUM", NUMBER),
    ("CREATE_OPTIONS", ColType::Varchar(255)),
    ("TABLE_COMMENT", ColType::Varchar(2048)),
];
const OF_COLUMNS: &[(&str, ColType)] = &[
    ("TABLE_CATALOG", PLACE),
    ("TABLE_SCHEMA", NAME),
    ("TABLE_NAME", NAME),
    ("COLUMN_NAME", NAME),
    ("ORDINAL_POSITION", NUMBER),
    ("COLUMN_DEFAULT", ColType::Varchar(1024)),
    ("IS_NULLABLE", ColType::Varchar(3)),
    ("DATA_TYPE", NAME),
    ("CHARACTER_MAXIMUM_LENGTH", NUMBER),
    ("CHARACTER_OCTET_LENGTH", NUMBER),
    ("NUMERIC_PRECISION", NUMBER),
    ("NUMERIC_SCALE", NUMBER),
    ("DATETIME_PRECISION", NUMBER),
    ("CHARACTER_SET_NAME", ColType::Varchar(32)),
    ("COLLATION_NAME", ColType::Varchar(32)),
    ("COLUMN_TYPE", ColType::Varchar(32)),
    ("COLUMN_KEY", ColType::Varchar(3)),
    ("EXTRA", ColType::Varchar(27)),
    ("PRIVILEGES", ColType::Varchar(80)),
    ("COLUMN_COMMENT", ColType::Varchar(255)),
    ("COLUMN_SIZE", NUMBER),
    ("DECIMAL_DIGITS", NUMBER),
    ("GENERATION_EXPRESSION", NAME),
    ("SRS_ID", NUMBER),
];

/// Predicates pushed down to the scan. The FE pushes only equalities, and the scan treats them as LIKE patterns.
#[derive(Debug, Default)]
pub(super) struct Pushed {
    db: Option<String>,
    table: Option<String>,
}

impl Pushed {
    pub(super) fn of(shared: &Shared, filter: &[Expr]) -> Result<Self, Fail> {
        let (mut pushed, mut left) = (Self::default(), Vec::from_iter(filter));
        while let Some(condition) = left.pop() {
            let Expr::Binary(operator, a, b) = condition else { continue };
            match (*operator, &**a, &**b) {
                ("AND", a, b) => left.extend([a, b]),
                ("=", Expr::Column { name, .. }, Expr::Text(text)) => match name.to_ascii_uppercase().as_str() {
                    "TABLE_SCHEMA" => pushed.db = Some(text.clone()),
                    "TABLE_NAME" => pushed.table = Some(text.clone()),
                    _ => {}
                },
                _ => {}
            }
        }
        match pushed.table.as_ref().filter(|pattern| pattern.contains(|c| "<([{^=$!|]})?*+>@".contains(c))) {
            Some(bad) => {
                Err(sql_error(shared.release(), Planner::Tables, 1105, format!("Pattern is in bad format: {bad}")))
            }
            None => Ok(pushed),
        }
    }
}

fn passes(pattern: Option<&str>, name: &str, case: TableCase) -> bool {
    match pattern {
        None => true,
        Some(pattern) if case != TableCase::Sensitive => like(&pattern.to_lowercase(), &name.to_lowercase()),
        // `like` is too slow for thousands of tables.
        Some(pattern) if name.is_ascii() && !pattern.contains(['%', '\\']) => {
            pattern.len() == name.len() && pattern.bytes().zip(name.bytes()).rev().all(|(p, c)| p == c || p == b'_')
        }
        Some(pattern) => like(pattern, name),
    }
}

/// Builds an `information_schema` table in the form of an ordinary table snapshot.
pub(super) fn table(
    shared: &Shared,
    session: &Session,
    name: &str,
    pushed: &Pushed,
) -> Option<(Arc<Schema>, Data, u64)> {
    let name = name.to_ascii_lowercase();
    let columns = match name.as_str() {
        "schemata" => OF_SCHEMATA,
        "tables" => OF_TABLES,
        "columns" => OF_COLUMNS,
        _ => return None,
    };
    let mut batch = Batch::default();
    let mut push = |given: &[(&str, Option<&str>)]| {
        for (name, _) in columns {
            let value = given.iter().find(|(n, _)| n == name).and_then(|(_, value)| *value);
            put_value(batch.row_buffer(), value.map(str::as_bytes));
        }
        batch.end_row();
    };
    let world = &mut *shared.world();
    for (db_name, db) in world.dbs.iter().filter(|(db, _)| passes(pushed.db.as_deref(), db, TableCase::Sensitive)) {
        if name == "schemata" {
            push(&[("CATALOG_NAME", Some("internal")), ("SCHEMA_NAME", Some(db_name))]);
            continue;
        }
        for (table_name, t) in
            db.tables.iter().filter(|(t, _)| passes(pushed.table.as_deref(), t, shared.opts().table_case))
        {
            if !world.accounts.may(&session.who, Privileges::SHOW, On::Table(db_name, table_name)) {
                continue;
            }
            let of = [
                ("TABLE_CATALOG", Some("internal")),
                ("TABLE_SCHEMA", Some(db_name.as_str())),
                ("TABLE_NAME", Some(table_name.as_str())),
            ];
            if name == "tables" {
                let more = [
                    ("TABLE_TYPE", Some("BASE TABLE")),
                    ("ENGINE", Some("Doris")),
                    ("TABLE_ROWS", Some(&*t.rows.to_string())),
                    ("DATA_LENGTH", Some(&*t.size().to_string())),
                    ("TABLE_COLLATION", Some("utf-8")),
                    ("TABLE_COMMENT", Some(table_comment(shared.release(), &t.schema))),
                ];
                push(&[&of[..], &more].concat());
                continue;
            }
            *world.described.entry(format!("{db_name}.{table_name}")).or_default() += 1;
            for (i, c) in t.schema.visible().enumerate() {
                let facts = TypeAttributes::of(&c.ty);
                let number = |n: Option<u64>| n.map(|n| n.to_string());
                let (length, octets) = (number(facts.length), number(facts.length.map(|n| n * 4)));
                let (precision, scale) = (number(facts.precision), number(facts.scale));
                let more = [
                    ("COLUMN_NAME", Some(c.name.as_str())),
                    ("ORDINAL_POSITION", Some(&*(i + 1).to_string())),
                    ("COLUMN_DEFAULT", c.default.as_ref().and_then(Option::as_deref)),
                    ("IS_NULLABLE", Some(if c.nullable { "YES" } else { "NO" })),
                    ("DATA_TYPE", Some(&*facts.data)),
                    ("CHARACTER_MAXIMUM_LENGTH", length.as_deref()),
                    ("CHARACTER_OCTET_LENGTH", octets.as_deref()),
                    ("NUMERIC_PRECISION", precision.as_deref()),
                    ("NUMERIC_SCALE", scale.as_deref()),
                    ("COLUMN_TYPE", Some(&*facts.column)),
                    ("COLUMN_KEY", Some(key(&t.schema, c))),
                    ("EXTRA", Some("")),
                    ("PRIVILEGES", Some("")),
                    ("COLUMN_COMMENT", Some(&*c.comment)),
                ];
                push(&[&of[..], &more].concat());
            }
        }
    }
    let columns = columns.iter().map(|(name, ty)| Column::plain(name, *ty)).collect();
    let rows = batch.len() as u64;
    Some((Arc::new(Schema::plain(&name, columns)), Data::Duplicate(Arc::new(vec![(1, Arc::new(batch))])), rows))
}

fn key(schema: &Schema, c: &Column) -> &'static str {
    match (c.key, schema.model) {
        (true, Model::Unique) => "UNI",
        (true, Model::Duplicate) => "DUP",
        (false, _) => "",
    }
}

/// A type's attributes in `information_schema.columns`.
#[derive(Debug, Default, PartialEq, Eq)]
struct TypeAttributes {
    data: String,
    column: String,
    /// The maximum length in characters.
    length: Option<u64>,
    precision: Option<u64>,
    /// For time types, the number of fractional digits.
    scale: Option<u64>,
}

impl TypeAttributes {
    fn of(ty: &ColType) -> Self {
        let plain = |data: &str, column: &str, precision: Option<u64>, scale: Option<u64>| Self {
            data: data.to_owned(),
            column: column.to_owned(),
            precision,
            scale,
            length: None,
        };
        let text =
            |data: &str, column: String, n: u32| Self { length: Some(n.into()), column, ..plain(data, "", None, None) };
        match *ty {
            ColType::Boolean => plain("tinyint", "tinyint(1)", None, Some(0)),
            ColType::TinyInt => plain("tinyint", "tinyint(4)", Some(3), Some(0)),
            ColType::SmallInt => plain("smallint", "smallint(6)", Some(5), Some(0)),
            ColType::Int => plain("int", "int(11)", Some(10), Some(0)),
            ColType::BigInt => plain("bigint", "bigint(20)", Some(19), Some(0)),
            ColType::LargeInt => plain("bigint unsigned", "largeint", Some(39), None),
            ColType::Float => plain("float", "float", Some(7), Some(7)),
            ColType::Double => plain("double", "double", Some(15), Some(15)),
            ColType::Decimal { precision, scale } => {
                let column = format!("decimalv3({precision}, {scale})");
                plain("decimal", &column, Some(precision.into()), Some(scale.into()))
            }
            ColType::DateTime(f) => plain("datetime", &ty.name(), Some(18), Some(f.into())),
            ColType::Char(n) => text("char", format!("char({n})"), n),
            ColType::Varchar(n) => text("varchar", format!("varchar({n})"), n),
            ColType::String => text("varchar", "string".into(), 2_147_483_643),
            _ => plain(&ty.base_name(), &ty.base_name(), None, None),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_has_its_tables() {
        for (name, old, middle, new) in [
            ("tables", true, true, true),
            ("PROCESSLIST", false, true, true),
            ("load_jobs", false, false, true),
            ("loads", false, false, false),
        ] {
            let has = [Release::V2_1, Release::V3_0, Release::V4_0].map(|release| exists(release, name));
            assert_eq!(has, [old, middle, new], "{name}");
        }
    }
}
