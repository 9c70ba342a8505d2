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
