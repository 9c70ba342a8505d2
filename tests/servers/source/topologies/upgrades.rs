//! An upgrade of the source needs no command and no snapshot.

use super::*;

fn logins(server: &Server) -> u64 {
    server.sql("SHOW GLOBAL STATUS LIKE 'Connections'")[0][1].parse().unwrap()
}

#[test]
fn unread_transactions_without_gtids_wait_for_a_setting() {
    let Some(server) = server::or_skip(Server::start(options(server::mysql()).gtid_mode(false))) else { return };
    server.sql(TABLE);
    let Some(rig) = Rig::simulated(&server, &["d.*"]) else { return };
    rig.run_well();
    server.sql(
        "UPDATE d.t SET v = 2; SET GLOBAL enforce_gtid_consistency = ON; SET GLOBAL gtid_mode = OFF_PERMISSIVE;
         SET GLOBAL gtid_mode = ON_PERMISSIVE; SET GLOBAL gtid_mode = ON",
    );

    let statement = "SET GLOBAL gtid_mode = ON_PERMISSIVE";
    rig.expect("check", 0, statement);

    // The refusal is one outage, with pauses that grow.
    rig.launch();
    rig.logs("the source is unavailable");
    let before = logins(&server);
    rig.expect("wait --timeout 8s", 1, "anonymous transaction");
    assert!(logins(&server) - before < 40, "{} logins", logins(&server) - before);
    assert_eq!(rig.engine_log().matches("the source is available again").count(), 0);
    rig.expect("status", 0, statement);

    server.sql(statement);
    rig.catch_up(&[]);
    rig.assert_exact(&server.endpoint(), "d", &["t"]);
    rig.until("a healthy status", || rig.status()["health"] == "healthy");
}

#[test]
fn an_account_with_a_disabled_plugin_waits_for_a_statement() {
    let Some(server) = start(Flavor::Mysql84) else { return };
    server.stop().unwrap();
    server.start_with(&["--mysql-native-password=ON"]).unwrap();
    server.sql(&format!("{TABLE}; ALTER USER repl IDENTIFIED WITH mysql_native_password BY '{REPL_PASSWORD}'"));
    let Some(rig) = Rig::simulated(&server, &["d.*"]) else { return };
    rig.go_live();

    server.restart().unwrap();
    let statement = "ALTER USER 'repl'@'%' IDENTIFIED WITH caching_sha2_password BY";
    rig.until("the advice", || rig.status_text().contains(statement));
    rig.expect("check", 2, statement);

    server.sql(&format!("{statement} '{REPL_PASSWORD}'; UPDATE d.t SET v = 2"));
    rig.catch_up(&[]);
    rig.assert_exact(&server.endpoint(), "d", &["t"]);
}

#[test]
fn generated_columns_that_mariadb_11_omits_are_read_by_key() {
    let (Some(old), Some(new)) = (start(Flavor::Mariadb1011), start(Flavor::Mariadb118)) else { return };
    old.sql(
        "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, net INT, total INT AS (net * 2) STORED, half INT AS (net DIV 2));
         INSERT INTO d.t (id, net) VALUES (1, 1), (2, 2), (3, 3)",
    );
    follow(&new, &old);
    let Some(mut rig) = Rig::simulated(&old, &["d.*"]) else { return };
    rig.source_url = url(&[&old, &new]);
    rig.go_live();

    switch_over(&old, &new);
    new.sql(
        "USE d; UPDATE t SET net = net + 10; UPDATE t SET id = 4, net = 40 WHERE id = 2; DELETE FROM t WHERE id = 3;
         INSERT INTO t (id, net) VALUES (5, 5); UPDATE t SET net = 50 WHERE id = 5",
    );
    rig.expect("wait --timeout 100s up_d.t", 0, "Complete");
    assert_eq!(rig.query("SELECT id, net, total, half FROM up_d.t"), ["1 11 22 5", "4 40 80 20", "5 50 100 25"]);
    assert_eq!(rig.status()["counters"]["snapshot_rows"], 3);

    // A history needs the values of each change, so only it stops.
    let status = rig.expect("status", 0, "quarantined log_d.t (from d.t)");
    assert_says(&status, &["does not write the generated column total"]);
    assert_eq!(rig.history("t"), "r1 r2 r3");
}
