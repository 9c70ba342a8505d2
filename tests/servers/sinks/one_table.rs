//! When Doris rejects the loads or commits of one table, the other tables continue.

use std::sync::atomic::Ordering;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::engine::Engine;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server;

/// The number of rows that [`write`] has inserted into each table.
fn written(rig: &Rig) -> u64 {
    rig.counter.load(Ordering::Relaxed).into()
}

/// Inserts a row into each table in one transaction, and updates an earlier row.
fn write(rig: &Rig) {
    let (database, id) = (rig.database, rig.next_number() + 1);
    let of = |table| {
        format!(
            "INSERT INTO {database}.{table} VALUES ({id}, 0); UPDATE {database}.{table} SET v = v + 1 WHERE id = 1;"
        )
    };
    rig.server.sql(&format!("START TRANSACTION; {}{}COMMIT", of("slow"), of("fast")));
}

fn count(rig: &Rig, table: &str) -> u64 {
    rig.row_count(&format!("up_{}", rig.database), table)
}

#[track_caller]
fn wait_for(rig: &Rig, engine: &mut Engine, table: &str) {
    engine.wait_until(&format!("all rows of {table}"), || count(rig, table) >= written(rig));
}

fn start_streaming(rig: &Rig) -> Engine {
    let mut engine = rig.spawn();
    engine.logs("running");
    engine
}

fn exact(rig: &Rig) {
    let output = rig.run_well();
    assert!(!output.stderr.contains("quarantined:"), "{}", output.stderr);
    rig.assert_delivered(&["slow", "fast"]);
}

/// Creates the tables `slow`, which will get faults, and `fast`.
fn two_tables(database: &'static str, delivery: &str) -> Option<Rig> {
    let server = server::lease()?;
    server.sql(&format!("CREATE DATABASE {database}"));
    for table in ["slow", "fast"] {
        server.sql(&format!("CREATE TABLE {database}.{table} (id INT PRIMARY KEY, v INT)"));
    }
    let mut rig = Rig::simulated(server, &[&format!("{database}.*")])?;
    // A shutdown that waits for the failing table must outlast the test.
    rig.top = "shutdown_timeout = \"1h\"".to_owned();
    rig.sink = format!("delivery = \"{delivery}\"\nallow_duplicates = {}", delivery == "at-least-once");
    write(&rig);
    rig.run_well();
    Some(rig)
}

/// A retryable error.
fn refused(op: Op) -> Fault {
    let text = "errCode = 2, detailMessage = tablet 7 alive replica num 0 < quorum replica num 1, alive backends: []";
    Fault::NotMaster { op, text: Some(text.to_owned()) }
}

fn other_table_continues(rig: &Rig, fault: Fault, killed: bool) {
    let table = format!("up_{}.slow", rig.database);
    let mut engine = start_streaming(rig);
    rig.sim().set(Knob::always(fault).table(&table));
    for _ in 0..4 {
        write(rig);
        wait_for(rig, &mut engine, "fast");
        assert_eq!(count(rig, "slow"), 1);
    }
    engine.wait_for_log("what is not taken", PATIENCE, |log| {
        log.lines().any(|line| line.contains("Doris does not take loads of this table") && line.contains(&table))
    });
    let status = rig.command(&["status"]);
    assert!(status.stdout.contains(&format!("Doris does not take loads of {table}")), "{}", status.stdout);
    if killed {
        engine.kill9().unwrap();
        engine = start_streaming(rig);
        write(rig);
        wait_for(rig, &mut engine, "fast");
        engine.logs("committing without this table");
    }
    // Shutdown does not wait for the failing table.
    let output = engine.stop();
    assert!(output.stderr.contains("the next start sends the rest"), "{}", output.stderr);
    // If the fault clears during a run, the pending rows arrive.
    if !killed {
        rig.sim().clear_knobs();
    }
    let mut engine = start_streaming(rig);
    write(rig);
    wait_for(rig, &mut engine, "fast");
    rig.sim().clear_knobs();
    wait_for(rig, &mut engine, "slow");
    write(rig);
    wait_for(rig, &mut engine, "slow");
    engine.kill9().unwrap();
    exact(rig);
}

#[test]
fn rejected_load_does_not_block_other_tables() {
    let Some(rig) = two_tables(server::database(), "exactly-once") else { return };
    other_table_continues(&rig, Fault::TabletError { err: -235, above_rows: 0 }, true);
}

#[test(quick)]
fn rejected_commit_does_not_block_other_tables() {
    let Some(rig) = two_tables(server::database(), "exactly-once") else { return };
    other_table_continues(&rig, refused(Op::Commit), true);
}

#[test]
fn rejected_load_does_not_block_other_tables_with_label_delivery() {
    let Some(rig) = two_tables(server::database(), "label") else { return };
    other_table_continues(&rig, refused(Op::Load), true);
}

#[test]
fn rejected_load_does_not_block_other_tables_with_at_least_once_delivery() {
    let Some(rig) = two_tables(server::database(), "at-least-once") else { return };
    other_table_continues(&rig, refused(Op::Load), true);
}

#[test]
fn an_alter_does_not_wait_for_another_table_whose_loads_are_rejected() {
    let Some(rig) = two_tables(server::database(), "exactly-once") else { return };
    let mut engine = start_streaming(&rig);
    let fault = Fault::TabletError { err: -235, above_rows: 0 };
    rig.sim().set(Knob::always(fault).table(&format!("up_{}.slow", rig.database)));
    for change in ["MODIFY v BIGINT", "MODIFY v DECIMAL(30, 0)"] {
        write(&rig);
        rig.server.sql(&format!("ALTER TABLE {}.fast {change}", rig.database));
        write(&rig);
        wait_for(&rig, &mut engine, "fast");
        assert_eq!(count(&rig, "slow"), 1);
        // The restart begins at the position of the slow table, and reads the ALTER again.
        engine.kill9().unwrap();
        engine = start_streaming(&rig);
    }
    rig.sim().clear_knobs();
    wait_for(&rig, &mut engine, "slow");
    engine.kill9().unwrap();
    rig.run_well();
    rig.assert_tables_equal(&["slow", "fast"]);
    let changes = rig.history("fast").matches(['c', 'u']).count() as u64;
    assert_eq!(changes, 2 * (written(&rig) - 1));
}
