//! Tests the privileges that the configuration needs only once another table matches `source.tables`.

use std::collections::BTreeSet;

use millstream_doris_sink::DorisClient;
use millstream_wire::{Connection, Error};

use crate::config::{Config, NameCase, Pattern};
use crate::error::chain;
use crate::schema::account::{Account, Object};
use crate::schema::ident::quoted;

const WILDCARDS: [char; 2] = ['*', '?'];

fn open_patterns(config: &Config) -> impl Iterator<Item = &Pattern> {
    config.source.tables.include().iter().filter(|pattern| !pattern.is_exact())
}

/// The server checks the privilege before it looks for the table, so a statement on this one reads and locks nothing.
fn missing_table(database: &str) -> String {
    format!("{}.`millstream: no such table`", quoted(&database.replace(WILDCARDS, "0")))
}

async fn is_denied(connection: &mut Connection, statement: &str) -> Result<bool, Error> {
    match connection.execute(statement).await {
        Ok(_) => connection.execute("UNLOCK TABLES").await.map(|_| false),
        Err(e) if e.server_error().is_some() => Ok(e.is_access_denied()),
        Err(e) => Err(e),
    }
}

/// A warning with the GRANT for new tables in `database`, which may be a pattern. `may_lack_key` includes those that need
/// a full table scan.
pub(crate) async fn source_grant(
    connection: &mut Connection,
    account: &Account,
    database: &str,
    may_lack_key: bool,
) -> Result<Option<String>, Error> {
    let table = missing_table(database);
    let (which, privileges) = if is_denied(connection, &format!("SELECT 1 FROM {table}")).await? {
        ("", if may_lack_key { "SELECT, LOCK TABLES" } else { "SELECT" })
    } else if may_lack_key && is_denied(connection, &format!("LOCK TABLES {table} READ")).await? {
        (" without a key, as from CREATE TABLE ... AS SELECT,", "LOCK TABLES")
    } else {
        return Ok(None);
    };
    Ok(Some(format!(
        "a new table{which} cannot be copied while {}",
        account.lacks(privileges, Object::Database(database))
    )))
}

pub(super) async fn source(
    connection: &mut Connection,
    account: &Account,
    config: &Config,
    case: NameCase,
) -> Result<BTreeSet<String>, Error> {
    let needs =
        open_patterns(config).map(|it| (it.database(), config.appends_keyless(it.database(), it.table(), case)));
    let mut warnings = BTreeSet::new();
    for (database, may_lack_key) in BTreeSet::from_iter(needs) {
        warnings.extend(source_grant(connection, account, database, may_lack_key).await?);
    }
    Ok(warnings)
}

/// The Doris databases that new tables can be routed to, unless their names depend on a wildcard.
fn target_databases(config: &Config, case: NameCase) -> BTreeSet<String> {
    // The text of a pattern stands for a table that matches it and no narrower pattern.
    let mut tables = BTreeSet::new();
    for pattern in open_patterns(config) {
        let routes =
            config.routes.list.iter().map(|route| &route.pattern).filter(|it| !it.is_regex() && !it.is_exact());
        for route in routes.chain([pattern]) {
            tables.extend(
                [route, pattern]
                    .into_iter()
                    .flat_map(|it| [(it.database(), route.table()), (it.database(), pattern.table())]),
            );
        }
    }
    tables.retain(|(database, table)| config.source.tables.captures(database, table, case));

    let is_captured = |database: &str, table: &str| config.source.tables.captures(database, table, case);
    let mut databases = BTreeSet::from_iter(config.routes.databases_of_named_tables(is_captured, case));
    for (database, table) in tables {
        let routed = config.routes.targets_named(database, table, case, None);
        let targets = routed.into_iter().zip(config.routes.targets(database, table, case));
        databases.extend(
            targets
                .filter(|(routed, _)| !routed.name.database.contains(WILDCARDS))
                .map(|(_, to)| to.name.database.to_string()),
        );
    }
    databases
}

/// Warnings for the Doris databases that are not `used` yet.
pub(super) async fn doris(client: &DorisClient, config: &Config, case: NameCase, used: &BTreeSet<&str>) -> Vec<String> {
    let mut databases = target_databases(config, case);
    let mut warnings = Vec::new();
    databases.retain(|database| !used.contains(&**database));
    for database in databases {
        warnings.extend(match client.checks().missing_grant(&database, config.doris_privileges(&database)).await {
            Ok(grant) => grant.map(|grant| {
                format!("a new table that is routed to database {database} needs privileges in Doris. Run: {grant}")
            }),
            Err(e) => Some(format!("cannot check the privileges on database {database}: {}", chain(&e))),
        });
    }
    warnings
}
