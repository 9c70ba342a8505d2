//! When Doris rejects the loads or commits of one table, the other tables continue within seconds.

use std::time::{Duration, Instant};

use millstream_tests::doris::{Fault, Knob, Op, TxnState};
use millstream_tests::engine::Engine;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};

/// The maximum latency of a healthy table on a busy machine. It is normally half a second.
const SOON: Duration = Duration::from_secs(25);

struct Pair<'s> {
    server: &'s Server,
    database: &'static str,
    rig: Rig,
    rows: u64,
}

/// Creates the tables `slow`, which will get faults, and `fast`.
fn pair(database: &'static str, delivery: &str) -> Option<Pair<'static>> {
    let server = server::lease()?;
    server.sql(&format!("CREATE DATABASE {database}"));
    for table in ["slow", "fast"] {
        server.sql(&format!("CREATE TABLE {database}.{table} (id INT PRIMARY KEY, v INT)"));
    }
    let mut rig = Rig::simulated(server, &[&format!("{database}.*")])?;
    rig.sink = format!("delivery = \"{delivery}\"\nallow_duplicates = {}", delivery == "at-least-once");
    let mut pair = Pair { server, database, rig, rows: 0 };
    pair.write();
    pair.rig.run_well();
    Some(pair)
}

impl Pair<'_> {
    /// Inserts a row into each table in one transaction, and updates an earlier row.
    fn write(&mut self) {
        self.rows += 1;
        let (database, id) = (self.database, self.rows);
        let of = |table| {
            format!(
                "INSERT INTO {database}.{table} VALUES ({id}, 0); UPDATE {database}.{table} SET v = v + 1 WHERE id = 1;"
            )
        };
        self.server.sql(&format!("START TRANSACTION; {}{}COMMIT", of("slow"), of("fast")));
    }

    fn count(&self, table: &str) -> u64 {
        self.rig.row_count(&format!("up_{}", self.database), table)
    }

    #[track_caller]
    fn wait_for(&self, engine: &mut Engine, table: &str, limit: Duration) {
        engine.wait_within(&format!("all rows of {table}"), limit, || self.count(table) >= self.rows);
    }

    fn spawn(&self) -> Engine {
        let mut engine = self.rig.spawn();
        engine.wait_for_log("its stream", PATIENCE, |log| log.contains("running"));
        engine
    }

    fn exact(&self) {
        let output = self.rig.run_well();
        assert!(!output.stderr.contains("quarantined:"), "{}", output.stderr);
        if self.rig.sink.contains("at-least-once") {
            self.rig.assert_upsert_equal(&self.server.endpoint(), self.database, &["slow", "fast"]);
            return;
        }
        self.rig.assert_exact(&self.server.endpoint(), self.database, &["slow", "fast"]);
        for database in ["up", "log"].map(|prefix| format!("{prefix}_{}", self.database)) {
            let open = |state| matches!(state, TxnState::Prepare | TxnState::PreCommitted);
            let open: Vec<_> = self.rig.sim().transactions(&database).into_iter().filter(|t| open(t.state)).collect();
            assert!(open.is_empty(), "{open:?}");
        }
    }
}

/// A retryable error.
fn refused(op: Op) -> Fault {
    let text = "errCode = 2, detailMessage = tablet 7 alive replica num 0 < quorum replica num 1, alive backends: []";
    Fault::NotMaster { op, text: Some(text.to_owned()) }
}

fn other_table_continues(pair: &mut Pair<'_>, fault: Fault, killed: bool) {
    let table = format!("up_{}.slow", pair.database);
    let mut engine = pair.spawn();
    pair.rig.sim().set(Knob::always(fault).table(&table));
    for _ in 0..4 {
        pair.write();
        pair.wait_for(&mut engine, "fast", SOON);
        assert_eq!(pair.count("slow"), 1);
    }
    engine.wait_for_log("what is not taken", SOON, |log| {
        log.lines().any(|line| line.contains("Doris does not take loads of this table") && line.contains(&table))
    });
    let status = pair.rig.home.finish(Some(&pair.rig.config()), &["status"], PATIENCE);
    assert!(status.stdout.contains(&format!("Doris does not take loads of {table}")), "{}", status.stdout);
    if killed {
        engine.kill9().unwrap();
        engine = pair.spawn();
        pair.write();
        pair.wait_for(&mut engine, "fast", SOON);
        engine.wait_for_log("that it goes on", SOON, |log| log.contains("closing the epoch without this table"));
    }
    // Shutdown does not wait for the failing table.
    let asked = Instant::now();
    engine.sigterm().unwrap();
    let output = engine.finish(PATIENCE);
    assert!(output.exit.success() && asked.elapsed() < SOON, "{:?} {}", asked.elapsed(), output.stderr);
    assert!(output.stderr.contains("the next start sends the rest"), "{}", output.stderr);
    // If the fault clears during a run, the pending rows arrive.
    if !killed {
        pair.rig.sim().clear_knobs();
    }
    let mut engine = pair.spawn();
    pair.write();
    pair.wait_for(&mut engine, "fast", SOON);
    pair.rig.sim().clear_knobs();
    pair.wait_for(&mut engine, "slow", PATIENCE);
    pair.write();
    pair.wait_for(&mut engine, "slow", SOON);
    engine.kill9().unwrap();
    pair.exact();
}

#[test]
fn rejected_load_does_not_block_other_tables() {
    let Some(mut pair) = pair(server::database(), "exactly-once") else { return };
    other_table_continues(&mut pair, Fault::TabletError { err: -235, above_rows: 0 }, true);
}

#[test]
fn rejected_commit_does_not_block_other_tables() {
    let Some(mut pair) = pair(server::database(), "exactly-once") else { return };
    other_table_continues(&mut pair, refused(Op::Commit), true);
}

#[test]
fn rejected_load_does_not_block_other_tables_with_label_delivery() {
    let Some(mut pair) = pair(server::database(), "label") else { return };
    other_table_continues(&mut pair, refused(Op::Load), true);
}

#[test]
fn rejected_load_does_not_block_other_tables_with_at_least_once_delivery() {
    let Some(mut pair) = pair(server::database(), "at-least-once") else { return };
    other_table_continues(&mut pair, refused(Op::Load), true);
}

#[test]
fn an_alter_does_not_wait_for_another_table_whose_loads_are_rejected() {
    let Some(mut pair) = pair(server::database(), "exactly-once") else { return };
    let mut engine = pair.spawn();
    let fault = Fault::TabletError { err: -235, above_rows: 0 };
    pair.rig.sim().set(Knob::always(fault).table(&format!("up_{}.slow", pair.database)));
    for change in ["MODIFY v BIGINT", "MODIFY v DECIMAL(30, 0)"] {
        pair.write();
        pair.server.sql(&format!("ALTER TABLE {}.fast {change}", pair.database));
        pair.write();
        pair.wait_for(&mut engine, "fast", PATIENCE);
        assert_eq!(pair.count("slow"), 1);
        // The restart begins at the position of the slow table, and reads the ALTER again.
        engine.kill9().unwrap();
        engine = pair.spawn();
    }
    pair.rig.sim().clear_knobs();
    pair.wait_for(&mut engine, "slow", PATIENCE);
    engine.kill9().unwrap();
    pair.rig.run_well();
    pair.rig.assert_upsert_equal(&pair.server.endpoint(), pair.database, &["slow", "fast"]);
    assert_eq!(pair.rig.row_count(&format!("log_{}", pair.database), "fast"), 2 * pair.rows - 1);
}
