//! What the source drops leaves the target, and stays in Doris beside it.

mod columns;
mod copies;
mod frozen;
mod partitions;
mod rebuilds;
mod tables;
mod waiting;
mod year;

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor};

/// The rows 1, 2, 11, 12 and 21 in three partitions. `$t` is the name.
const RANGES: &str = "CREATE TABLE $t (id INT PRIMARY KEY, v INT, w INT) PARTITION BY RANGE (id)
    (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20), PARTITION c VALUES LESS THAN (30));
    INSERT INTO $t VALUES (1, 1, 1), (2, 2, 2), (11, 11, 11), (12, 12, 12), (21, 21, 21);";

fn ranges(tables: &[&str]) -> String {
    tables.iter().map(|table| RANGES.replace("$t", table)).collect()
}

/// A fixture with upsert targets only, in which the tables `NAME_NUMBER` are merged.
fn fixture(database: &str, tables: &str) -> Option<Rig> {
    Rig::create(server::lease_of(Flavor::Mariadb1011)?, database, tables).map(prepared)
}

fn prepared(mut rig: Rig) -> Rig {
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.appends = false;
    rig.shard = "{table}".to_owned();
    rig
}

/// The tables in Doris, except those that record who writes there.
fn tables(rig: &Rig) -> Vec<String> {
    let mut tables = rig.sim().tables(&rig.up);
    tables.retain(|name| name != "ms_claims" && !name.starts_with("ms_mark_"));
    tables
}

/// These columns of the rows in a table of Doris, sorted as text.
fn select(rig: &Rig, columns: &str, table: &str) -> String {
    rig.query(&format!("SELECT {columns} FROM up_$db.{table}")).join(", ")
}

/// The same for each dated table of a target, oldest first.
fn select_dated(rig: &Rig, columns: &str, table: &str) -> Vec<String> {
    let mut dated = rig.old_tables(&rig.up, table);
    dated.sort();
    dated.iter().map(|table| select(rig, columns, table)).collect()
}
