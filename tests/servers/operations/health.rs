//! `status` is healthy only with recent proof, and planned waits raise no alarm.

use std::time::Duration;

use millstream_tests::doris::SimOptions;
use millstream_tests::rig::{Rig, assert_says, plain};
use millstream_tests::server::{self, Flavor, Server};

fn pipeline(server: &Server, tables: &[&str]) -> Option<Rig> {
    let mut rig = Rig::create_with(server, server::database(), &plain(tables), SimOptions::default())?;
    rig.appends = false;
    Some(rig)
}

fn on_mariadb(tables: &[&str]) -> Option<Rig> {
    pipeline(server::lease_of(Flavor::Mariadb1011)?, tables)
}

/// Waits until `status --exit-code` exits with `code` and prints `text`. Delays take many seconds, so it polls slowly.
#[track_caller]
fn await_status(rig: &Rig, code: i32, text: &str) {
    rig.until(text, || {
        std::thread::sleep(Duration::from_millis(500));
        let output = rig.command(&["status", "--exit-code"]);
        output.exit.code == code && output.stdout.contains(&rig.expand(text))
    });
}

#[test]
fn a_throttle_delays_a_frozen_table_but_not_a_refilled_one_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["frozen", "refilled"]) else { return };
    rig.source_sql_with_scan("CREATE TABLE gate (id INT PRIMARY KEY); ALTER TABLE frozen MODIFY v DECIMAL(8, 2)");
    rig.snapshot = "throttle_query = \"SELECT COUNT(*) FROM $db.gate\"".to_owned();
    rig.go_live();
    rig.source_sql("INSERT INTO gate VALUES (1)");
    // A new process has no earlier answer of the query.
    rig.go_live();
    rig.expect("resync $db.refilled", 0, "");
    await_status(&rig, 0, "table reads are throttled");
    assert!(!rig.status_text().contains("problem"));

    rig.source_sql_with_scan(
        "ALTER TABLE frozen MODIFY v DECIMAL(12, 4); UPDATE frozen SET v = 0.0001; UPDATE refilled SET v = 0",
    );
    await_status(&rig, 1, "$db.frozen is delayed");
    let status = rig.status();
    assert_says(&status["findings"][0]["text"].to_string(), &["rebuilding", "throttle_query returned 1"]);
    assert!(status["lag_seconds"].as_f64() >= Some(20.0) && status["health"] == "not_replicating", "{status}");
    assert!(rig.table_status("refilled")["delayed"].is_null());
    rig.assert_tables_equal(&["refilled"]);

    rig.source_sql("DELETE FROM gate");
    rig.catch_up(&[]);
    rig.expect("status --exit-code", 0, "");
}

#[test]
fn a_slow_cascade_is_named_as_the_cause_of_a_delay_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["parent"]) else { return };
    // With a TIME key, the whole child table is compared, within the rate limit.
    rig.source_sql("ALTER TABLE parent ADD at TIME UNIQUE; UPDATE parent SET at = id");
    rig.source_sql("CREATE TABLE child (id INT PRIMARY KEY, at TIME REFERENCES parent (at) ON DELETE SET NULL)");
    rig.source_sql("INSERT INTO child SELECT seq, 1 FROM seq_1_to_2000");
    rig.run_well();
    rig.snapshot = "chunk_rows = 5\nrows_per_second = 2".to_owned();
    rig.go_live();
    rig.source_sql("DELETE FROM parent WHERE id = 1");
    await_status(&rig, 1, "a foreign key cascade is still being applied");
    assert!(rig.table_status("parent")["delayed"].is_null());
    rig.snapshot.clear();
    rig.go_live();
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["parent", "child"]);
}

#[test]
fn a_long_interval_is_healthy_before_its_first_load_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["t", "other"]) else { return };
    rig.run_well();
    rig.flush = "{ interval = \"30m\" }".to_owned();
    rig.source_sql("UPDATE t SET v = 0");
    rig.launch();
    await_status(&rig, 0, "2 changes");
    assert_eq!(rig.differences("t").len(), 2);
    rig.sql(&rig.expand("DROP TABLE up_$db.t")).unwrap();
    await_status(&rig, 3, "no longer exists");
}

#[test]
fn denied_logins_are_reported_while_the_open_connections_prove_the_data_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["t"]) else { return };
    rig.source_sql(
        "CREATE USER rotated IDENTIFIED BY 'old'; GRANT SELECT, REPLICATION SLAVE, BINLOG MONITOR ON *.* TO rotated",
    );
    rig.source_url = format!("mysql://rotated:old@127.0.0.1:{}", rig.server.port());
    rig.go_live();
    rig.source_sql("ALTER USER rotated IDENTIFIED BY 'new'; UPDATE t SET v = 0");
    rig.catch_up(&[]);
    await_status(&rig, 0, "new logins to the source fail");
    assert_says(&rig.expect("status --exit-code", 0, "new logins to the source fail"), &["denied"]);

    let idle = "SELECT id FROM information_schema.processlist WHERE user = 'rotated' AND command != 'Binlog Dump'";
    rig.source_sql(&String::from_iter(rig.source_sql(idle).iter().map(|row| format!("KILL {};", row[0]))));
    await_status(&rig, 1, "$db.t is delayed");
    rig.expect("wait --timeout 2s", 1, "denied");
}

#[test]
fn status_and_wait_stay_within_an_hourly_login_quota_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["t"]) else { return };
    rig.source_sql("CREATE USER limited IDENTIFIED BY 'pw' WITH MAX_CONNECTIONS_PER_HOUR 40");
    rig.source_sql("GRANT SELECT, REPLICATION SLAVE, BINLOG MONITOR ON *.* TO limited");
    rig.source_url = format!("mysql://limited:pw@127.0.0.1:{}", rig.server.port());
    rig.go_live();
    let mut session = rig.server.session().unwrap();
    let mut logins_after_a_round = || {
        session.sql(&rig.expand("UPDATE $db.t SET v = v + 1")).unwrap();
        rig.status();
        rig.catch_up(&[]);
        session.sql("SHOW GLOBAL STATUS LIKE 'Connections'").unwrap()
    };
    let first = logins_after_a_round();
    (0..3).for_each(|_| assert_eq!(logins_after_a_round(), first));
}

#[test]
fn table_readers_leave_a_connection_for_the_probe_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["a", "large"]) else { return };
    rig.source_sql("INSERT INTO large (id) SELECT seq FROM seq_3_to_10000");
    rig.source_sql("CREATE USER few IDENTIFIED BY 'pw' WITH MAX_USER_CONNECTIONS 3");
    rig.source_sql("GRANT SELECT, REPLICATION SLAVE, BINLOG MONITOR ON *.* TO few");
    rig.source_url = format!("mysql://few:pw@127.0.0.1:{}", rig.server.port());
    rig.snapshot = "chunk_rows = 5\nrows_per_second = 20\nmax_threads_running = 32".to_owned();
    rig.launch();
    for _ in 0..3 {
        let copied = rig.row_count(&rig.up, "large");
        rig.until("more rows", || rig.row_count(&rig.up, "large") > copied);
        rig.source_sql("UPDATE a SET v = v + 1");
        rig.catch_up(&["a"]);
    }
}

#[test]
fn unlogged_transactions_need_action_until_they_are_accepted() {
    const DUMP: &str = "11111111-1111-1111-1111-111111111111:1-5";
    let Some(rig) = server::lease_of(server::mysql()).and_then(|server| pipeline(server, &["t"])) else { return };
    rig.go_live();
    rig.source_sql(&format!("SET sql_log_bin = 0; SET GLOBAL gtid_purged = '+{DUMP}'; UPDATE t SET v = 0"));
    rig.expect("wait --timeout 2s", 1, "");
    await_status(&rig, 3, &format!("accept -c millstream.toml {DUMP}"));
    rig.expect(&format!("accept {DUMP}"), 0, "");
    rig.launch();
    rig.expect(&format!("wait --until {DUMP}"), 0, "Complete");
    rig.assert_tables_equal(&["t"]);
    await_status(&rig, 0, "verified");
    assert!(rig.status()["gaps"].is_null());
}

#[test]
fn a_history_that_lacks_exchanged_rows_needs_action_on_mariadb_10_11() {
    let Some(mut rig) = on_mariadb(&["t", "other"]) else { return };
    (rig.appends, rig.tables) = (true, vec!["$db.t".to_owned()]);
    rig.top = "[schema]\nreread = 'ask'".to_owned();
    rig.source_sql("ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 1; UPDATE other SET id = id + 10");
    rig.go_live();
    rig.source_sql("ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE other");
    await_status(&rig, 3, "resync -c millstream.toml --rebuild $db.t");
    rig.expect("resync --rebuild $db.t", 0, "");
    rig.catch_up(&[]);
    rig.expect("status --exit-code", 0, "");
}
