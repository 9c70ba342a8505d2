//! Foreign key cascades, which these servers do not write to the binlog, reach upsert targets.

mod definitions;
mod faults;
mod gaps;
mod lookups;
mod rules;
mod settings;

use millstream_test_runner::is_long;
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server};
use serde_json::Value;

/// The servers to test: MariaDB 10.11, and with `MILLSTREAM_LONG` also MySQL 5.7 and 8.4.
fn servers() -> impl Iterator<Item = &'static Server> {
    let more = [Flavor::Mysql57, Flavor::Mysql84].into_iter().filter(|_| is_long());
    [Flavor::Mariadb1011].into_iter().chain(more).filter_map(server::lease_of)
}

/// Creates a fixture with only upsert targets. Its pipeline has not run yet.
fn set_up(server: &Server, database: &str, tables: &str) -> Option<Rig> {
    let mut rig = Rig::create(server, database, tables)?;
    rig.appends = false;
    Some(rig)
}

fn rigs<'a>(database: &'a str, tables: &'a str) -> impl Iterator<Item = Rig> + 'a {
    servers().filter_map(move |server| set_up(server, database, tables))
}

/// The tables `p`, `c` and `g`, each the parent of the next. Row `n` of a child belongs to row `n` of its parent.
const THREE_LEVELS: &str = "
    CREATE TABLE p (id INT PRIMARY KEY, v INT);
    CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE g (id INT PRIMARY KEY, c INT, FOREIGN KEY (c) REFERENCES c (id) ON DELETE CASCADE ON UPDATE CASCADE);
    INSERT INTO p VALUES (1, 1), (2, 2), (3, 3), (4, 4); INSERT INTO c SELECT * FROM p; INSERT INTO g SELECT * FROM p;";

/// A query for the numbers `n` from 1 to `count`, on every server.
fn numbers(count: u32) -> String {
    let digit = (0..10).map(|d| format!("SELECT {d} d")).collect::<Vec<_>>().join(" UNION ALL ");
    let places = 0..(count - 1).max(1).ilog10() + 1;
    let sum: String = places.clone().map(|place| format!(" + d{place}.d * {}", 10_u32.pow(place))).collect();
    let from: Vec<String> = places.map(|place| format!("({digit}) d{place}")).collect();
    format!("(SELECT n FROM (SELECT 1{sum} n FROM {}) a WHERE n <= {count}) numbers", from.join(", "))
}

/// Runs `verify` while the engine runs. It must report no difference even before the cascades have been applied. Then
/// compares the tables without the engine's help, and stops it.
#[track_caller]
fn ends_verified(rig: &Rig, mut engine: Engine, tables: &[&str]) -> Output {
    let is_live = |status: Value| {
        status["tables"]
            .as_array()
            .is_some_and(|all| all.len() == tables.len() && all.iter().all(|t| t["state"] == "live"))
    };
    engine.wait_until("live tables", || is_live(rig.status()));
    let verified = rig.home.finish(None, &["verify", "-c", "millstream.toml", "--show-values"], PATIENCE);
    assert!(verified.exit.success(), "{}{}{}", verified.stdout, verified.stderr, engine.stderr());
    rig.stop_when_equal(engine, tables)
}

/// Snapshots the tables, runs `statements` while the engine runs, and checks the result.
#[track_caller]
fn follows(rig: &Rig, statements: &str, tables: &[&str]) -> Output {
    rig.run_well();
    let engine = rig.start();
    rig.source_sql(statements);
    ends_verified(rig, engine, tables)
}
