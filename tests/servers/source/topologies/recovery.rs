//! `resync --all --rebuild` and `accept`: recovery that empties no target.

use millstream_tests::wait;

use super::*;

/// Purges old binlogs, with retries: MariaDB keeps a file until its transactions are durable in InnoDB.
fn purge(server: &Server) {
    wait::until("purge", || {
        server.sql(&format!("PURGE BINARY LOGS TO '{}'", server.position().0));
        server.sql("SHOW BINARY LOGS").len() == 1
    });
}

#[test]
fn after_purged_binlogs_readers_keep_their_rows_and_histories_report_the_gap() {
    for flavor in flavors(Flavor::Mariadb1011, &[Flavor::Mysql9]) {
        let Some(server) = server::lease_of(flavor) else { continue };
        let rows: Vec<String> = (2..=300).map(|id| format!("({id}, 0)")).collect();
        server
            .sql(&format!("{TABLE}, {}; CREATE TABLE d.gone LIKE d.t; CREATE TABLE d.wider LIKE d.t", rows.join(", ")));
        let Some(mut rig) = Rig::simulated(server, &["d.*"]) else { return };
        rig.run_well();
        server.sql(
            "DELETE FROM d.t WHERE id > 290; UPDATE d.t SET v = 7; DROP TABLE d.gone; ALTER TABLE d.wider ADD w INT; \
             INSERT INTO d.wider VALUES (1, 2, 3); CREATE TABLE d.new LIKE d.t; INSERT INTO d.new VALUES (1, 1); FLUSH LOGS",
        );
        purge(server);
        let output = rig.run();
        stops_with(&output, 3, &["E0103", "--all --rebuild"]);
        follow_advice(&rig, &output.stderr, "resync");
        rig.succeeds(&["check"]);

        rig.snapshot = "chunk_rows = 20\nrows_per_second = 200".to_owned();
        for round in 1..=3 {
            let mut engine = rig.spawn();
            let before = rig.row_count("log_d", "t");
            engine.wait_until("snapshot rows", || {
                assert!(rig.row_count("up_d", "t") >= 290, "readers have lost rows");
                rig.row_count("log_d", "t") > before || before >= 590
            });
            server.sql(&format!("UPDATE d.t SET v = v + 1 WHERE id = {round}"));
            engine.kill9().unwrap();
        }
        rig.run_well();
        rig.assert_upsert_equal(&server.endpoint(), "d", &["t", "wider", "new"]);
        let (columns, history) = rig.table("log_d", "t").unwrap();
        let op = columns.iter().position(|name| name == "_ms_op").unwrap();
        assert_eq!(history.iter().filter(|row| row[op].as_deref() == Some("r")).count(), 300 + 290);
        assert_says(&rig.succeeds(&["status", "d.t"]).stdout, &["binlog gaps"]);
        assert!(
            rig.status()["tables"].as_array().unwrap().iter().all(|table| table["state"] == "live"),
            "{}",
            rig.status()
        );
        rig.succeeds(&["run", "--until", "current", "--verify"]);

        server.sql("DELETE FROM d.t WHERE id > 5; FLUSH LOGS");
        purge(server);
        rig.succeeds(&["resync", "--all", "--sweep"]);
        rig.run_well();
        rig.assert_upsert_equal(&server.endpoint(), "d", &["t"]);
    }
}

#[test]
fn harmless_gtids_are_accepted_without_a_new_snapshot() {
    let (Some(primary), Some(replica)) = (start(Flavor::Mysql9), start(Flavor::Mysql9)) else { return };
    primary.sql(TABLE);
    follow(&replica, &primary);
    catch_up(&replica, &primary);
    let Some(mut rig) = Rig::simulated(&replica, &["d.*"]) else { return };
    rig.source_url = url(&[&replica, &primary]);
    rig.run_well();
    replica.sql("FLUSH PRIVILEGES");
    rig.run_well();
    replica.kill().unwrap();
    primary.sql("INSERT INTO d.t VALUES (2, 2)");
    let output = rig.run();
    stops_with(&output, 3, &["E0102"]);
    follow_advice(&rig, &output.stderr, "accept");

    // Importing another server's dump adds its GTIDs. The engine reports them immediately, and `accept` works while it
    // runs.
    let mut engine = rig.spawn();
    wait_until_equal(&rig, &mut engine, &primary);

    primary
        .sql("SET GLOBAL gtid_purged = '+11111111-1111-1111-1111-111111111111:1-500'; INSERT INTO d.t VALUES (3, 3)");
    engine.logs("gtid_purged has new transactions");
    follow_advice(&rig, &engine.stderr(), "accept");
    primary.end_dumps();
    primary.sql("INSERT INTO d.t VALUES (4, 4)");
    wait_until_equal(&rig, &mut engine, &primary);
    engine.stop();
    rig.run_well();
    rig.assert_exact(&primary.endpoint(), "d", &["t"]);
    assert_eq!(rig.row_count("log_d", "t"), 4);
    stops_with(&rig.command(&["accept", "all"]), 2, &["is not a GTID set"]);
}

#[test]
fn after_accepting_lost_transactions_each_table_is_complete_only_once_it_is_equal() {
    for flavor in [Flavor::Mysql9, Flavor::Mariadb1011] {
        let (Some(primary), Some(replica)) = (start(flavor), start(flavor)) else { continue };
        primary.sql(&format!("{TABLE}; CREATE TABLE d.quiet LIKE d.t; INSERT INTO d.quiet VALUES (1, 1)"));
        follow(&replica, &primary);
        catch_up(&replica, &primary);
        promote(&replica);
        let Some(mut rig) = Rig::simulated(&primary, &["d.*"]) else { return };
        rig.run_well();
        primary.sql("INSERT INTO d.t VALUES (2, 2)");
        rig.run_well();

        rig.source_url = replica.url("repl");
        follow_advice(&rig, &rig.run().stderr, "accept");
        stops_with(&rig.run(), 0, &["after the accepted transactions", "repaired=1"]);
        let saved = std::fs::read_to_string(rig.home.path().join("state/repairs.jsonl")).unwrap();
        assert!(saved.contains(r#""old":[{"id":"2","v":"2"}]"#), "{saved}");

        // The history has the lost insert too, and gets a delete for it.
        rig.go_live();
        assert_eq!(rig.history("t"), "r1 c2 d2");

        replica.sql("CREATE TABLE d.later LIKE d.t");
        rig.catch_up(&[]);
        assert!(!rig.status_text().contains("accepted transactions"));
        rig.assert_upsert_equal(&replica.endpoint(), "d", &["t", "quiet"]);
    }
}

#[test]
fn a_table_whose_binlog_disagrees_with_its_catalog_is_read_again_only_once() {
    let Some(server) = start(Flavor::Mariadb1011) else { return };
    server.sql(&format!("{TABLE}; CREATE TABLE d.odd LIKE d.t; CREATE TABLE d.rds (id INT NOT NULL UNIQUE, v INT)"));
    let Some(mut rig) = Rig::simulated(&server, &["d.*"]) else { return };
    rig.appends = false;
    rig.run_well();
    // The binlog has a column that the catalog never shows, as with the row ID of Alibaba's RDS.
    let insert = |table: &str, column: &str, id: u32| {
        server.sql(&format!(
            "SET GLOBAL binlog_row_metadata = 'MINIMAL'; SET sql_log_bin = 0; ALTER TABLE d.{table} ADD x {column}; \
             SET sql_log_bin = 1; INSERT INTO d.{table} VALUES ({id}, 0, 1); \
             SET sql_log_bin = 0; ALTER TABLE d.{table} DROP x"
        ));
    };
    for id in 1..=2 {
        insert("rds", "BIGINT NOT NULL", id);
        insert("odd", "INT", id);
        let output = rig.run();
        let reloaded: Vec<_> =
            output.stderr.lines().filter(|line| line.contains("reloading the table's schema")).collect();
        assert!(reloaded.len() == usize::from(id == 1) && !output.stderr.contains("d.rds do not"), "{}", output.stderr);
    }
    rig.assert_upsert_equal(&server.endpoint(), "d", &["rds"]);
    assert_says(&rig.succeeds(&["status"]).stdout, &["quarantined up_d.odd", "disagree"]);
}
