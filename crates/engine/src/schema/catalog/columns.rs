//! Builds a table's definition from its rows in `information_schema.COLUMNS` and `STATISTICS`.

use std::collections::BTreeMap;

use millstream_binlog::TableSchema;
use millstream_binlog::catalog::{ColumnRow, column};
use millstream_wire::{Connection, Flavor, ResultSet};

use super::error::CatalogError;
use super::keys::{IndexPart, Keys, keys};
use super::listing::Listed;
use super::table::CatalogTable;
use crate::name::QualifiedName;
use crate::schema::account::{Account, Object};
use crate::schema::ddl::Words;
use crate::schema::default::{ColumnDefault, DefaultRow};
use crate::schema::described::Described;
use crate::schema::details::{Inputs, TableCollation, TableDetails, TrailingColumns};
use crate::schema::format;
use crate::schema::hidden::Denied;
use crate::schema::versioned::Period;

/// The ids of the server's collations, by name.
pub(crate) async fn collation_ids(
    connection: &mut Connection,
) -> Result<BTreeMap<String, u16>, millstream_wire::Error> {
    // MariaDB's UCA collations share one short name across character sets, so the full name is needed.
    let statement = if connection.version().is_at_least(Flavor::MariaDb, (10, 10, 0)) {
        "SELECT FULL_COLLATION_NAME AS n, ID AS i FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY"
    } else {
        "SELECT COLLATION_NAME AS n, ID AS i FROM information_schema.COLLATIONS"
    };
    let rows = connection.query_all(statement).await?;
    Ok((0..rows.len())
        .filter_map(|row| Some((rows.text(row, "n")?.to_owned(), rows.text(row, "i")?.parse().ok()?)))
        .collect())
}

async fn select_grant(connection: &mut Connection, of: &Listed) -> Result<String, millstream_wire::Error> {
    let account = Box::pin(Account::read(connection)).await?;
    Ok(account.grant("SELECT", Object::Table(&of.database, &of.table)) + account.or_role())
}

/// Marks the [volatile](ColumnDefault::Volatile) columns. A generated column can only use those that precede it.
fn mark_volatile(rows: &ResultSet, schema: &TableSchema, defaults: &mut [ColumnDefault], mariadb: bool) {
    for row in (0..rows.len()).filter(|row| rows.text(*row, "extra").is_some_and(|extra| extra.contains("VIRTUAL"))) {
        let expression = Words::of_catalog(rows.text(row, "expression").unwrap_or_default(), mariadb);
        let is_volatile = expression.are_volatile(&Vec::from_iter(schema.columns.iter().zip(&*defaults)), mariadb);

        let ordinal = schema.columns.iter().position(|column| rows.text(row, "name") == Some(&column.name));
        if is_volatile && let Some(default) = ordinal.and_then(|at| defaults.get_mut(at)) {
            *default = ColumnDefault::Volatile { logged: !mariadb };
        }
    }
}

fn inputs(rows: &ResultSet, mariadb: bool) -> Inputs {
    let of_row = |row| {
        let expression = rows.text(row, "expression").filter(|text| !text.is_empty())?;
        Some((rows.text(row, "name")?.to_owned(), Words::of_catalog(expression, mariadb).into_vec()))
    };
    (0..rows.len()).filter_map(of_row).collect()
}

/// Builds the definition of one table. The inner error lists why the table cannot be captured.
pub(super) async fn table(
    connection: &mut Connection,
    listed: &Listed,
    Described { columns, indexes }: Described,
    collations: &BTreeMap<String, u16>,
    excluded: &[String],
) -> Result<Result<CatalogTable, Vec<String>>, CatalogError> {
    let Listed { database, table, engine, .. } = listed;
    let mut problems = Vec::new();
    let mut schema =
        TableSchema { database: database.clone(), table: table.clone(), columns: Vec::new(), key: Vec::new() };
    let mut defaults = Vec::new();
    let mut details = TableDetails::default();
    let mut formats = Vec::new();
    let mariadb = connection.version().is_mariadb();

    let mut denied = Denied::read(connection, &QualifiedName::new(database, table), &columns, excluded).await?;
    for row in 0..columns.len() {
        if problems.is_empty()
            && let Some(denied) = &mut denied
        {
            denied.before(&columns, row, &mut schema, &mut defaults);
        }
        match column(&column_row(&columns, row, collations)) {
            Ok(column) => {
                let text = columns.text(row, "dflt");
                let extra = columns.text(row, "extra").unwrap_or_default();
                let default = ColumnDefault::new(&column, DefaultRow { text, extra, mariadb });
                if default.may_be_numbered(&column) && !extra.to_ascii_uppercase().contains("AUTO_INCREMENT") {
                    details.computed_defaults.push(schema.columns.len());
                }
                defaults.push(default);
                if columns.text(row, "column_type") == Some("tinyint(1)") {
                    details.booleans.push(schema.columns.len());
                }
                formats.resize_with(schema.columns.len(), Default::default);
                formats.push(format::parse(columns.text(row, "column_type").unwrap_or_default()));
                schema.columns.push(column);
            }
            Err(problem) => problems.push(format!(
                "{database}.{table}: {problem}; exclude the table with \"!{database}.{table}\" in source.tables"
            )),
        }
    }
    mark_volatile(&columns, &schema, &mut defaults, mariadb);

    if schema.columns.is_empty() && problems.is_empty() {
        let grant = select_grant(connection, listed).await?;
        problems.push(format!("{database}.{table}: the user has no privileges on its columns. Run: {grant}"));
    }
    let period = if listed.versioned { Some(Period::read(connection, database, table).await?) } else { None };
    if let Some(Err(why)) = period.as_ref().map(|period| period.complete(&mut schema, &mut defaults)) {
        problems.push(format!(
            "{database}.{table} is SYSTEM VERSIONED and cannot be replicated: {why}. Exclude the table with \
             \"!{database}.{table}\" in source.tables, or use time-based versioning (TIMESTAMP(6))"
        ));
    }
    if let Some(Err(problem)) = denied.map(|denied| denied.behind(&schema, &mut details)) {
        problems.push(format!("{problem}, or run: {}", select_grant(connection, listed).await?));
    }

    // MariaDB implements a unique key on long values as a hidden hash column, which comes last in the binlog. Such an
    // index does not support range scans.
    let is_hash = |row: usize| mariadb && indexes.text(row, "kind") == Some("HASH");
    if (0..indexes.len()).any(is_hash) && details.trailing.is_none() {
        details.trailing = Some(TrailingColumns::Hashes);
    }
    details.set_formats(&formats);
    details.collation = TableCollation::of(collations.get(&listed.collation).copied());

    // Conditions on a YEAR(2) ignore its century, so its index supports no range scans either.
    let short_years = (0..columns.len()).filter(|row| columns.text(*row, "column_type") == Some("year(2)"));
    let short_years = Vec::from_iter(short_years.map(|row| columns.text(row, "name")));
    let parts: Vec<IndexPart<'_>> = (0..indexes.len())
        .filter(|row| !period.as_ref().is_some_and(|period| period.ends_with(indexes.text(*row, "name"))))
        .map(|row| IndexPart {
            index: indexes.text(row, "i").unwrap_or_default(),
            column: indexes.text(row, "name"),
            is_whole: indexes.value(row, "part").is_none()
                && !is_hash(row)
                && !short_years.contains(&indexes.text(row, "name")),
        })
        .collect();
    let Keys { key, index, prefix_column, unique } = keys(&schema, &defaults, &parts);
    schema.key = key;

    if problems.is_empty() {
        Ok(Ok(CatalogTable {
            inputs: inputs(&columns, mariadb),
            schema,
            defaults,
            details,
            engine: engine.clone(),
            prefix_column,
            index,
            unique,
            needs_full_scan: false,
        }))
    } else {
        Ok(Err(problems))
    }
}

fn column_row<'a>(rows: &'a ResultSet, row: usize, collations: &BTreeMap<String, u16>) -> ColumnRow<'a> {
    let number = |name| rows.text(row, name).and_then(|n| n.parse().ok());
    ColumnRow {
        name: rows.text(row, "name").unwrap_or_default(),
        nullable: rows.text(row, "nullable") == Some("YES"),
        data_type: rows.text(row, "data_type").unwrap_or_default(),
        column_type: rows.text(row, "column_type").unwrap_or_default(),
        characters: number("characters"),
        octets: number("octets"),
        precision: number("p"),
        scale: number("s"),
        fsp: number("fsp"),
        charset: rows.text(row, "charset"),
        collation: rows.text(row, "collation").and_then(|name| collations.get(name).copied()),
    }
}
