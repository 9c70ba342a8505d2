//! Lists the source's tables and views from `information_schema.TABLES`.

use millstream_wire::Connection;

use super::error::CatalogError;
use crate::config::{NameCase, Pattern, TablePatterns};
use crate::name::QualifiedName;
use crate::schema::described::among;
use crate::schema::ident::text_literal;

/// MariaDB's `TABLE_TYPE` of a system-versioned table.
const VERSIONED: &str = "SYSTEM VERSIONED";
/// The table types that store rows.
const BASE: [&str; 2] = ["BASE TABLE", VERSIONED];

/// A row of `information_schema.TABLES`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listed {
    pub(super) database: String,
    pub(super) table: String,
    pub(super) base: bool,
    pub(super) versioned: bool,
    pub(super) engine: String,
    pub(super) collation: String,
}

/// Whether the name refers to a base table rather than a view or sequence; `None` if the user sees no such object.
///
/// # Errors
/// The connection breaks.
pub(crate) async fn is_table(
    connection: &mut Connection,
    database: &str,
    table: &str,
    case: NameCase,
) -> Result<Option<bool>, millstream_wire::Error> {
    let statement = format!(
        "SELECT TABLE_SCHEMA AS d, TABLE_NAME AS t, TABLE_TYPE AS k FROM information_schema.TABLES WHERE TABLE_SCHEMA = {} AND \
         TABLE_NAME = {}",
        text_literal(database),
        text_literal(table)
    );
    let rows = connection.query_all(&statement).await?;
    let same = |row: &usize| {
        rows.text(*row, "d").is_some_and(|d| case.same(d, database))
            && rows.text(*row, "t").is_some_and(|t| case.same(t, table))
    };
    Ok((0..rows.len()).find(same).map(|row| rows.text(row, "k").is_some_and(|kind| BASE.contains(&kind))))
}

/// The MEMORY tables that the patterns capture, by database and name.
pub(crate) async fn memory_tables(
    connection: &mut Connection,
    patterns: &TablePatterns,
    case: NameCase,
) -> Result<Vec<QualifiedName>, CatalogError> {
    let is_wanted =
        |l: &Listed| l.engine.eq_ignore_ascii_case("MEMORY") && patterns.captures(&l.database, &l.table, case);
    Ok(list_named(connection, patterns, case)
        .await?
        .into_iter()
        .filter(is_wanted)
        .map(|l| QualifiedName::new(&l.database, &l.table))
        .collect())
}

/// Lists the tables that the patterns may match. If a pattern matches none, lists all tables so that the message can
/// give a hint.
pub(super) async fn list_named(
    connection: &mut Connection,
    patterns: &TablePatterns,
    case: NameCase,
) -> Result<Vec<Listed>, CatalogError> {
    let include = patterns.include();
    let narrowed = |column, part: fn(&Pattern) -> &str| {
        let is_plain = |name: &str| name.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-$".contains(&b));
        include.iter().map(part).all(is_plain).then(|| format!(" AND {}", among(column, include.iter().map(part))))
    };
    let of_tables = narrowed("TABLE_NAME", Pattern::table).filter(|_| patterns.shadows().is_empty());
    let condition: String = [narrowed("TABLE_SCHEMA", Pattern::database), of_tables].into_iter().flatten().collect();
    let listed = list(connection, &condition).await?;
    let is_found = |pattern: &Pattern| listed.iter().any(|l| pattern.matches(&l.database, &l.table, case));
    let has_case = include.iter().any(|pattern| pattern.to_string().contains(char::is_uppercase));
    if condition.is_empty() || include.iter().all(is_found) && (case == NameCase::Sensitive || !has_case) {
        return Ok(listed);
    }
    list(connection, "").await
}

pub(super) async fn list(connection: &mut Connection, condition: &str) -> Result<Vec<Listed>, CatalogError> {
    let listed = connection
        .query_all(&format!(
            "SELECT TABLE_SCHEMA AS d, TABLE_NAME AS t, TABLE_TYPE AS k, ENGINE AS e, TABLE_COLLATION AS c \
             FROM information_schema.TABLES WHERE TABLE_SCHEMA NOT IN ('mysql', 'information_schema', 'performance_schema', 'sys'){condition} ORDER BY 1, 2")
        )
        .await?;
    Ok((0..listed.len())
        .filter_map(|row| {
            Some(Listed {
                database: listed.text(row, "d")?.to_owned(),
                table: listed.text(row, "t")?.to_owned(),
                base: BASE.contains(&listed.text(row, "k")?),
                versioned: listed.text(row, "k")? == VERSIONED,
                engine: listed.text(row, "e").unwrap_or_default().to_owned(),
                collation: listed.text(row, "c").unwrap_or_default().to_owned(),
            })
        })
        .collect())
}
