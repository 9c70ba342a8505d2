//! Reports the tables that need a full table scan, and checks that the user may lock them.

use std::collections::BTreeSet;

use millstream_wire::{Connection, Error};

use crate::preflight::Findings;
use crate::schema::account::{Account, Object};
use crate::schema::catalog::Catalog;
use crate::schema::lock_wait;
use crate::schema::storage::{self, Storage};
use crate::snapshot::sql::quoted;

/// How many locked tables the warning names.
const LONGEST_WAITS: usize = 3;

/// Warns about tables that need a full table scan. Briefly tests the lock on those that are new to the pipeline.
pub(crate) async fn inspect(
    connection: &mut Connection,
    catalog: &Catalog,
    account: &Account,
    found: &mut Findings,
) -> Result<(), Error> {
    let mut names = Vec::new();
    let mut waits = Vec::new();
    let mut denied = BTreeSet::new();
    for table in catalog.tables.iter().filter(|t| t.needs_full_scan) {
        let database = &table.schema.database;
        let name = &table.schema.table;
        let needs_read_lock = storage::needs_read_lock(&table.engine);
        if found.known.as_ref().is_some_and(|_| found.is_known(database, name)) {
            continue;
        }
        let locked =
            lock_wait::query(connection, &format!("LOCK TABLES {}.{} READ", quoted(database), quoted(name))).await;
        match locked {
            Ok(_) => drop(connection.execute("UNLOCK TABLES").await?),
            Err(e) if e.is_access_denied() => {
                // After the first start, each table's problem is shown on its own.
                let fix = if denied.insert(database) || found.known.is_some() {
                    account.lacks("LOCK TABLES", Object::Database(database))
                } else {
                    "the same privilege covers it".to_owned()
                };
                let problem = format!(
                    "{database}.{name} {} and needs a full table scan: {}",
                    if needs_read_lock {
                        format!("uses the storage engine {}", table.engine)
                    } else {
                        "has no usable key".to_owned()
                    },
                    fix
                );
                found.table_problem(database, name, problem);
            }
            // The table is in use, but the account has the privilege to lock it.
            Err(e) if e.server_error().is_some() => {}
            Err(e) => return Err(e),
        }
        if !needs_read_lock {
            names.push(format!("{database}.{name}"));
        } else if let Some(storage) = Storage::read(connection, database, name).await? {
            waits.push((storage.seconds(), format!("{database}.{name} {}", storage.expected_wait())));
        }
    }
    if !waits.is_empty() {
        waits.sort_by_key(|(seconds, _)| core::cmp::Reverse(*seconds));
        let tables = waits.len();
        let mut named = Vec::from_iter(waits.into_iter().take(LONGEST_WAITS).map(|(_, wait)| wait)).join(", ");
        if tables > LONGEST_WAITS {
            named = format!("{named}. These are the longest waits of {tables} tables");
        }

        found.warnings.push(format!(
            "tables without transactions are locked for reading during each snapshot and each `verify`. Estimated time \
             that their writers wait: {named}"
        ));
    }
    if let Some(first) = names.first() {
        let tables = match names.len() {
            1 => format!("{first} has"),
            n => format!("{n} tables, such as {first}, have"),
        };
        found.warnings.push(format!(
            "{tables} no usable key and will be read with a full table scan. A scan locks its table briefly, starts \
             again if it is interrupted, and blocks ALTER TABLE until it is complete"
        ));
    }
    Ok(())
}

/// Opens the MEMORY tables, which makes the server write to the binlog that a restart has emptied them. Call this
/// before querying their sizes, and before reading the position for `--until current`.
pub(crate) async fn open_memory_tables(connection: &mut Connection, catalog: &Catalog) -> Result<(), Error> {
    for table in catalog.tables.iter().filter(|t| t.needs_full_scan && t.engine.eq_ignore_ascii_case("MEMORY")) {
        storage::open(connection, &table.schema.database, &table.schema.table).await?;
    }
    Ok(())
}
