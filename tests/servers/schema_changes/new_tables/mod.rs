//! Tables that the binlog creates or renames need no snapshot.

mod created;
mod migrated;
mod renamed;

use millstream_tests::rig::{Rig, report};
use millstream_tests::server::{self, Flavor};

/// The rows 1, 2 and 3.
fn filled(table: &str) -> String {
    format!(
        "CREATE TABLE {table} (id INT PRIMARY KEY, v VARCHAR(9)); INSERT INTO {table} VALUES (1, 'a'), (2, 'b'), (3, 'c');"
    )
}

/// A fixture with upsert targets only.
fn fixture(database: &str, tables: &str) -> Option<Rig> {
    Rig::create(server::lease_of(Flavor::Mariadb1011)?, database, tables).map(without_histories)
}

fn without_histories(mut rig: Rig) -> Rig {
    rig.appends = false;
    rig
}

/// Runs to the end, and asserts that no row was read from a table.
#[track_caller]
fn run_without_reading(rig: &Rig) {
    let output = rig.run_well();
    assert_eq!(report(&output)["snapshot_rows"], 0, "{}", output.stderr);
}

/// The tables in Doris, except those that record who writes there.
fn tables(rig: &Rig) -> Vec<String> {
    let mut tables = rig.sim().tables(&rig.up);
    tables.retain(|name| name != "ms_claims" && !name.starts_with("ms_mark_"));
    tables
}

/// These columns of the rows in an upsert target, sorted as text.
fn select(rig: &Rig, columns: &str, table: &str) -> String {
    rig.query(&format!("SELECT {columns} FROM up_$db.{table}")).join(", ")
}
