//! Queries the catalog for what a statement's text does not show: collations, and the tables that it writes to through
//! triggers, views and routines.

use millstream_wire::{Connection, Error, Flavor};

use crate::name::QualifiedName;
use crate::schema::catalog::collation_ids;
use crate::schema::ddl::{Facts, Moment, Object, Question, Routine, StoredColumns, View};
use crate::schema::ident::{quoted, text_literal};

/// Queries the catalog. Objects that the user cannot see are reported as hidden, never as missing.
///
/// # Errors
/// The connection breaks.
pub(crate) async fn answer(connection: &mut Connection, question: &Question) -> Result<Facts, Error> {
    let mut facts = Facts::default();
    if !question.tables.is_empty() {
        for name in &question.tables {
            let statement = format!("SELECT 1 FROM information_schema.TABLES WHERE {}", place(name));
            facts.tables.insert(name.clone(), !connection.query_all(&statement).await?.is_empty());
        }
        facts.collations = collation_ids(connection).await?;
        server_defaults(connection, &mut facts).await?;
    }
    for moment in &question.offsets {
        facts.offsets.insert(moment.clone(), offset(connection, moment).await?);
    }
    for name in &question.written {
        facts.written.insert(name.clone(), object(connection, name).await?);
    }
    for name in &question.stored_columns {
        facts.stored_columns.insert(name.clone(), stored_columns(connection, name).await?);
    }
    for name in &question.routines {
        facts.routines.insert(name.clone(), routine(connection, name).await?);
    }
    Ok(facts)
}

/// The name of a database's default collation, if it exists.
pub(crate) async fn database_collation(connection: &mut Connection, database: &str) -> Result<Option<String>, Error> {
    let statement = format!(
        "SELECT DEFAULT_COLLATION_NAME AS n FROM information_schema.SCHEMATA WHERE SCHEMA_NAME = {}",
        text_literal(database)
    );
    Ok(connection.query_all(&statement).await?.text(0, "n").map(str::to_owned))
}

async fn stored_columns(connection: &mut Connection, name: &QualifiedName) -> Result<StoredColumns, Error> {
    let statement = format!(
        "SELECT COLUMN_NAME AS c, DATA_TYPE AS t, GENERATION_EXPRESSION AS g, EXTRA AS e FROM information_schema.COLUMNS \
         WHERE {}",
        place(name)
    );
    let rows = connection.query_all(&statement).await?;
    // The table has another name by now.
    if rows.is_empty() {
        return Ok(StoredColumns::UNKNOWN);
    }

    let column = |row| Some((rows.text(row, "c")?.to_lowercase(), rows.text(row, "t")?));
    let columns = Vec::from_iter((0..rows.len()).filter_map(column));
    let expressions = (0..rows.len()).filter_map(|row| Some((rows.text(row, "g")?, rows.text(row, "e")?)));
    let is_stored = |extra: &str| extra.contains("STORED") || extra.contains("PERSISTENT");
    let has_stored = expressions.clone().any(|(_, extra)| is_stored(extra));

    // A stored column can read a virtual one.
    let mut found = StoredColumns::default();
    if has_stored {
        for (expression, _) in expressions {
            found.add(expression, &columns, connection.version().is_mariadb());
        }
    }
    Ok(found)
}

/// Asks for a UTC offset, because only the server knows its `SYSTEM` zone and the age of its zone tables.
async fn offset(connection: &mut Connection, Moment { zone, seconds }: &Moment) -> Result<Option<i32>, Error> {
    // Outside this range, CONVERT_TZ returns its argument.
    if !(1..i64::from(i32::MAX)).contains(seconds) {
        return Ok(None);
    }

    let utc = format!("TIMESTAMP '1970-01-01 00:00:00' + INTERVAL {seconds} SECOND");
    let local = format!("CONVERT_TZ({utc}, '+00:00', {})", text_literal(zone));
    match connection.query_all(&format!("SELECT TIMESTAMPDIFF(SECOND, {utc}, {local}) AS s")).await {
        Ok(found) => Ok(found.text(0, "s").and_then(|text| text.parse().ok())),
        Err(error) if error.is_connection_usable() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads the server defaults that apply to column definitions.
async fn server_defaults(connection: &mut Connection, facts: &mut Facts) -> Result<(), Error> {
    let sets = "SELECT CHARACTER_SET_NAME AS c, DEFAULT_COLLATE_NAME AS n FROM information_schema.CHARACTER_SETS";
    let sets = connection.query_all(sets).await?;
    let server = "SELECT @@GLOBAL.system_time_zone AS z, @@GLOBAL.explicit_defaults_for_timestamp + 0 AS t, \
                  UNIX_TIMESTAMP() AS now, CHARSET(CONVERT('' USING utf8)) AS utf8";
    let server = connection.query_all(server).await?;
    let of_sets = (0..sets.len()).filter_map(|row| Some((sets.text(row, "c")?, sets.text(row, "n")?)));
    for (name, collation) in of_sets {
        let Some(id) = facts.collations.get(collation).copied() else { continue };
        let names: &[&str] = if matches!(name, "utf8" | "utf8mb3") { &["utf8", "utf8mb3"] } else { &[name] };
        facts.collations.extend(names.iter().map(|name| ((*name).to_owned(), id)));
    }
    facts.implicit_timestamps = server.text(0, "t") == Some("0");
    facts.utf8_is_mb4 = server.text(0, "utf8") == Some("utf8mb4");
    facts.system_is_utc = server.text(0, "z") == Some("UTC");

    let uptime = match connection.query_all("SHOW GLOBAL STATUS LIKE 'Uptime'").await {
        Ok(found) => found.text(0, "Value").and_then(|seconds| seconds.parse::<i64>().ok()),
        Err(error) if error.is_connection_usable() => None,
        Err(error) => return Err(error),
    };
    facts.started = server.text(0, "now").and_then(|now| now.parse::<i64>().ok()?.checked_sub(uptime?));
    Ok(())
}

fn place(QualifiedName { database, table }: &QualifiedName) -> String {
    format!("TABLE_SCHEMA = {} AND TABLE_NAME = {}", text_literal(database), text_literal(table))
}

async fn object(connection: &mut Connection, name: &QualifiedName) -> Result<Object, Error> {
    let statement = format!("SELECT TABLE_TYPE AS k FROM information_schema.TABLES WHERE {}", place(name));
    let found = connection.query_all(&statement).await?;
    match found.text(0, "k") {
        // The server's own tables cannot have triggers.
        None if *name.database != *"mysql" && is_denied(connection, name).await? => Ok(Object::default()),
        // The table is temporary or was dropped, so it has no triggers now.
        None => Ok(Object { triggers: Some(Vec::new()), ..Object::default() }),
        Some("VIEW" | "SYSTEM VIEW") => Ok(Object { view: Some(view(connection, name).await?), ..Object::default() }),
        Some(_) => Ok(Object {
            view: None,
            triggers: triggers(connection, name).await?,
            children: children(connection, name).await?,
        }),
    }
}

/// Whether the catalog would omit the table for lack of a privilege.
async fn is_denied(connection: &mut Connection, name: &QualifiedName) -> Result<bool, Error> {
    match connection.query_all(&format!("SHOW COLUMNS FROM {}.{}", quoted(&name.database), quoted(&name.table))).await {
        Err(e) if !e.is_connection_usable() => Err(e),
        shown => Ok(shown.is_err_and(|e| e.is_access_denied())),
    }
}

async fn view(connection: &mut Connection, name: &QualifiedName) -> Result<View, Error> {
    let statement = format!("SELECT VIEW_DEFINITION AS v FROM information_schema.VIEWS WHERE {}", place(name));
    let found = connection.query_all(&statement).await?;
    let text = found.text(0, "v").filter(|text| !text.is_empty()).map(str::to_owned);
    let mut databases: Vec<String> = Vec::new();
    if text.is_none() && connection.version().is_mariadb() {
        // The result metadata has each column's database. MySQL reports the view's own database.
        let tried = connection
            .query(&format!("SELECT * FROM {}.{} LIMIT 0", quoted(&name.database), quoted(&name.table)))
            .await;
        match tried {
            Ok(mut rows) => {
                databases.extend(rows.columns().iter().map(|c| c.schema.clone()).filter(|d| !d.is_empty()));
                while rows.next().await?.is_some() {}
            }
            // The view may refer to a dropped table.
            Err(e) if e.server_error().is_some() && !super::exact::is_locked(&e) => {}
            Err(e) => return Err(e),
        }
        databases.sort();
        databases.dedup();
    }
    Ok(View { text, databases })
}

/// The current user in the format of the privilege tables. A user name may contain `@`, but a host cannot.
const GRANTEE: &str = "CONCAT('''', LEFT(CURRENT_USER(), CHAR_LENGTH(CURRENT_USER()) - LOCATE('@', REVERSE(CURRENT_USER()))), \
                       '''@''', SUBSTRING_INDEX(CURRENT_USER(), '@', -1), '''')";

async fn triggers(connection: &mut Connection, name: &QualifiedName) -> Result<Option<Vec<String>>, Error> {
    let database = text_literal(&name.database);
    let table = text_literal(&name.table);
    let statement = format!(
        "SELECT ACTION_STATEMENT AS body FROM information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = {database} AND \
         EVENT_OBJECT_TABLE = {table}"
    );
    let found = connection.query_all(&statement).await?;
    if !found.is_empty() {
        return Ok(Some((0..found.len()).filter_map(|row| found.text(row, "body")).map(str::to_owned).collect()));
    }
    // Either there are no triggers, or the user cannot see them.
    let may = connection.query_all(&trigger_privilege(name)).await?;
    Ok((!may.is_empty()).then(Vec::new))
}

/// A query that has a row if the account has the TRIGGER privilege for the table, other than through a role.
pub(crate) fn trigger_privilege(name: &QualifiedName) -> String {
    let database = text_literal(&name.database);
    let table = text_literal(&name.table);
    let may = format!("PRIVILEGE_TYPE = 'TRIGGER' AND GRANTEE = {GRANTEE}");
    format!(
        "SELECT 1 AS x FROM information_schema.USER_PRIVILEGES WHERE {may} UNION \
         SELECT 1 FROM information_schema.SCHEMA_PRIVILEGES WHERE {may} AND {database} LIKE TABLE_SCHEMA UNION \
         SELECT 1 FROM information_schema.TABLE_PRIVILEGES WHERE {may} AND TABLE_SCHEMA = {database} AND TABLE_NAME = {table}"
    )
}

/// The child tables of cascading foreign keys. Older MySQL versions and MariaDB hide foreign keys from a read-only
/// user; `check` warns about those of captured tables.
async fn children(
    connection: &mut Connection,
    QualifiedName { database, table }: &QualifiedName,
) -> Result<Vec<QualifiedName>, Error> {
    if !connection.version().is_at_least(Flavor::MySql, (8, 0, 0)) {
        return Ok(Vec::new());
    }
    let statement = format!(
        "SELECT CONSTRAINT_SCHEMA AS d, TABLE_NAME AS t FROM information_schema.REFERENTIAL_CONSTRAINTS \
         WHERE UNIQUE_CONSTRAINT_SCHEMA = {} AND REFERENCED_TABLE_NAME = {} \
         AND (UPDATE_RULE NOT IN ('RESTRICT', 'NO ACTION') OR DELETE_RULE NOT IN ('RESTRICT', 'NO ACTION'))",
        text_literal(database),
        text_literal(table)
    );
    let found = connection.query_all(&statement).await?;
    let name = |row| Some(QualifiedName::new(found.text(row, "d")?, found.text(row, "t")?));
    Ok((0..found.len()).filter_map(name).collect())
}

async fn routine(
    connection: &mut Connection,
    QualifiedName { database, table: routine }: &QualifiedName,
) -> Result<Routine, Error> {
    let statement = format!(
        "SELECT ROUTINE_DEFINITION AS body FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = {} AND ROUTINE_NAME = {}",
        text_literal(database),
        text_literal(routine)
    );
    let found = connection.query_all(&statement).await?;
    Ok(match found.text(0, "body") {
        Some(body) => Routine::Body(body.to_owned()),
        None if found.is_empty() => Routine::Missing,
        None => Routine::Hidden,
    })
}
