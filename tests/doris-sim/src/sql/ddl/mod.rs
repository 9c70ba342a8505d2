//! CREATE and DROP of databases and tables.

mod check;
mod colocation;
mod dynamic;
mod grammar;
mod partition;
mod properties;
mod types;

use super::errors::{Planner, database, sql_error};
use super::privileges::{ADDRESS, needs, needs_database};
use super::{Fail, Outcome, Session};
use crate::accounts::{On, Privilege, Privileges, STORAGE_VAULT};
use crate::table::Table;
use crate::{Shared, lock};
pub(super) use check::Rules;
pub(super) use grammar::{Definition, WrittenColumn, column as written_column, definition, names, properties};
pub(super) use types::{Types, WrittenType, written_type};

/// CREATE DATABASE.
pub(super) fn create_database(
    shared: &Shared,
    session: &Session,
    name: &str,
    if_not_exists: bool,
    properties: Vec<(String, String)>,
) -> Result<Outcome, Fail> {
    let release = shared.release();
    Rules::new(shared.opts(), session).names.database(name)?;
    needs_database(shared, session, Privileges::CREATE, name)?;
    let mut world = lock(&shared.world);
    if world.create_db(name)
        && let Some(db) = world.dbs.get_mut(name)
    {
        db.properties.extend(properties);
    } else if !if_not_exists {
        let text = format!("Can't create database '{name}'; database exists");
        return Err(sql_error(release, Planner::Commands, 1007, text));
    }
    Ok(Outcome::Ok(0))
}

/// DROP DATABASE.
pub(super) fn drop_database(shared: &Shared, session: &Session, name: &str, if_exists: bool) -> Result<Outcome, Fail> {
    needs_database(shared, session, Privileges::DROP, name)?;
    if lock(&shared.world).dbs.remove(name).is_none() && !if_exists {
        let text = format!("Can't drop database '{name}'; database doesn't exist");
        return Err(sql_error(shared.release(), Planner::Commands, 1008, text));
    }
    Ok(Outcome::Ok(0))
}

/// CREATE TABLE.
pub(super) fn create_table(shared: &Shared, session: &Session, d: &Definition) -> Result<Outcome, Fail> {
    let release = shared.release();
    let refused = |code, text: String| Err(sql_error(release, Planner::Tables, code, text));
    let db = database(shared, session, Planner::Tables, d.table.db.as_deref())?;
    let rules = Rules::new(shared.opts(), session);
    rules.named(d)?;
    let on = On::Table(&db, &d.table.table);
    needs(shared, session, Planner::Tables, (Privileges::CREATE, "CREATE"), on)?;
    let mut d = d.clone();
    super::database_properties::inherit(shared, &db, &mut d.properties);
    let checked = rules.table(&d);
    let mut world = shared.world();
    let id = world.next_id();
    // Doris checks for an existing table before the properties, but after everything else.
    let known = world.dbs.get(&db).map(|db| db.has(&d.table.table));
    let mut schema = match (checked, known) {
        (Err(e), _) => return Err(e),
        (_, None) => return refused(1049, format!("Unknown database '{db}'")),
        (_, Some(true)) if d.if_not_exists => return Ok(Outcome::Ok(0)),
        (_, Some(true)) => return refused(1050, format!("Table '{}' already exists", d.table.table)),
        (Ok(made), Some(false)) => made,
    };
    let usage = Privileges::of(&[Privilege::Admin, Privilege::Usage]);
    if shared.opts().cloud && !world.accounts.may(&session.who, usage, On::StorageVault(STORAGE_VAULT)) {
        let user = &session.who.name;
        return Err(
            rules.refused(format!("USAGE denied to user '{user}'@'{ADDRESS}' for storage vault '{STORAGE_VAULT}'"))
        );
    }
    if d.properties.iter().any(|(key, _)| key == "replication_allocation") {
        shared.backends.check_allocation(&schema).map_err(|text| rules.refused(text))?;
    }
    if let Some(db) = world.dbs.get(&db) {
        colocation::check(rules, &schema, db.tables.values().map(|table| &*table.schema))?;
    }
    dynamic::begin(rules, &mut schema, shared.clock.now_ms())?;
    let mut table = Table::new(id, schema);
    if table.schema.has_partitions() {
        table.tablets = shared.backends.place(&table.schema).map_err(|text| rules.refused(text))?;
    }
    if let Some(db) = world.dbs.get_mut(&db) {
        db.tables.insert(table.schema.name.clone(), table);
    }
    Ok(Outcome::Ok(0))
}

/// The table that a CREATE TABLE makes, for tests.
#[cfg(test)]
pub(super) fn table_of(id: i64, d: &Definition) -> Table {
    use crate::accounts::Identity;
    let rules =
        Rules::new(&crate::SimOptions::profile(crate::Profile::V4_0), &Session::new(Identity::anywhere("root")));
    Table::new(id, rules.table(d).unwrap())
}
