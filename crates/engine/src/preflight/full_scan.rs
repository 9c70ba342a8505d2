//! Reports the tables that need a full table scan, and checks that the user may lock them.

use millstream_wire::{Connection, Error};

use crate::preflight::Findings;
use crate::preflight::account::Account;
use crate::schema::catalog::Catalog;
use crate::snapshot::sql::quoted;

/// What to know of them before the start. Tries the lock, for a moment, where the table was never read before.
pub(crate) async fn look(
    connection: &mut Connection,
    catalog: &Catalog,
    account: &Account,
    found: &mut Findings,
) -> Result<(), Error> {
    let mut names = Vec::new();
    for table in catalog.tables.iter().filter(|t| t.whole) {
        let (database, name) = (&table.schema.database, &table.schema.table);
        if found.known.as_ref().is_some_and(|_| found.is_known(database, name)) {
            continue;
        }
        connection.execute("SET SESSION lock_wait_timeout = 1").await?;
        let locked = connection.execute(&format!("LOCK TABLES {}.{} READ", quoted(database), quoted(name))).await;
        match locked {
            Ok(_) => drop(connection.execute("UNLOCK TABLES").await?),
            Err(e) if e.is_access_denied() => {
                let problem = format!(
                    "{database}.{name} has no usable key and needs a full table scan: {}",
                    account.lacks("LOCK TABLES", &format!("{}.*", quoted(database)))
                );
                found.table_problem(database, name, problem);
            }
            // Somebody uses it now: it may be locked.
            Err(e) if e.server_error().is_some() => {}
            Err(e) => return Err(e),
        }
        names.push(format!("{database}.{name}"));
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
