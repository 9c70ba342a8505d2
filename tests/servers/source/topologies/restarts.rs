//! A source that restarts with other settings, or whose binlog has gaps.

use super::*;

const RENAMED: [&str; 2] = ["--log-bin=db-2-bin", "--log-bin-index=binlog.index"];

/// A server with the tables `d.t` and `e.t`, and their pipeline.
fn pipeline(options: ServerOptions) -> Option<(Server, Rig)> {
    let server = server::or_skip(Server::start(options))?;
    server.sql(&format!("{TABLE}, (2, 2); CREATE DATABASE e; CREATE TABLE e.t LIKE d.t; FLUSH LOGS; FLUSH LOGS"));
    let rig = Rig::simulated(&server, &["d.*", "e.*"])?;
    Some((server, rig))
}

fn restart(server: &Server, flags: &[&str]) {
    server.stop().unwrap();
    server.start_with(flags).unwrap();
}

/// Waits until `d.t` is repaired, and asserts that its history has a gap.
#[track_caller]
fn assert_compared(rig: &Rig, server: &Server) {
    rig.until("the repair", || rig.upsert_differences(&server.endpoint(), "d", "t").is_empty());
    rig.until("the gap", || rig.status_text().contains("the history of d.t lacks the changes of skipped binlogs"));
    rig.expect("accept log_*.*", 0, "");
    rig.catch_up(&[]);
    rig.assert_upsert_equal(&server.endpoint(), "d", &["t"]);
}

#[test]
fn tables_wait_during_a_binlog_filter_and_are_compared_afterwards() {
    let Some((server, rig)) = pipeline(options(Flavor::Mariadb1011)) else { return };
    rig.go_live();
    restart(&server, &["--binlog-ignore-db=d"]);
    server.sql("UPDATE d.t SET v = 5 WHERE id = 1; INSERT INTO e.t VALUES (1, 1)");

    for _ in 0..2 {
        rig.expect("wait e.t", 0, "");
        assert_eq!(rig.query("SELECT v FROM up_e.t"), ["1"]);
        rig.expect("status --exit-code", 3, "gets no changes: binlog_do_db or binlog_ignore_db");
        assert!(!rig.command(&["wait", "--timeout", "1s", "d.t"]).exit.success());
        rig.launch();
    }

    rig.kill();
    restart(&server, &[]);
    rig.launch();
    assert_compared(&rig, &server);
    assert!(!rig.status_text().contains("the history of e.t"));
}

#[test]
fn a_time_without_a_binlog_is_remembered() {
    for is_seen_by_start in [false, true] {
        let Some((server, rig)) = pipeline(options(Flavor::Mariadb1011)) else { return };
        rig.go_live();
        if is_seen_by_start {
            rig.kill();
        }
        restart(&server, &["--skip-log-bin"]);
        server.sql("DELETE FROM d.t WHERE id = 1");
        if is_seen_by_start {
            rig.adopt(rig.spawn());
        }
        rig.logs("log_bin = OFF");

        restart(&server, &[]);
        assert_compared(&rig, &server);
    }
}

#[test]
fn tables_that_are_created_or_dropped_during_a_filter_are_noticed() {
    let Some((server, mut rig)) = pipeline(options(Flavor::Mariadb1011)) else { return };
    rig.appends = false;
    server.sql("CREATE TABLE d.old LIKE d.t; INSERT INTO d.old VALUES (7, 7)");
    rig.go_live();
    restart(&server, &["--binlog-ignore-db=d"]);
    server.sql("USE d; RENAME TABLE old TO new");
    rig.logs("the source's binlog omits changes");

    restart(&server, &[]);
    rig.logs("the source logs changes again");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id, v FROM up_d.new"), ["7 7"]);
    rig.until("a healthy status", || rig.status()["health"] == "healthy");
}

#[test]
fn files_with_a_new_base_name_are_read_in_order() {
    for flavor in [Flavor::Mariadb1011, Flavor::Mysql9] {
        let Some((server, rig)) = pipeline(options(flavor)) else { continue };
        rig.run_well();
        server.sql("INSERT INTO d.t VALUES (3, 3); FLUSH LOGS; INSERT INTO d.t VALUES (4, 4)");
        restart(&server, &RENAMED);
        server.sql("DELETE FROM d.t WHERE id = 3; FLUSH LOGS; INSERT INTO d.t VALUES (5, 5)");
        rig.run_well();
        assert_eq!(rig.history("t"), "r1 r2 c3 c4 d3 c5");

        rig.go_live();
        restart(&server, &["--log-bin=a-third", RENAMED[1]]);
        server.sql("INSERT INTO d.t VALUES (6, 6); CREATE TABLE d.u LIKE d.t; INSERT INTO d.u VALUES (1, 1)");
        rig.until("the change", || rig.history("t").ends_with("c5 c6"));
        rig.catch_up(&[]);
        rig.assert_upsert_equal(&server.endpoint(), "d", &["t", "u"]);
    }
}

#[test]
fn with_gtids_the_files_of_a_new_host_name_need_no_snapshot() {
    let Some((server, rig)) = pipeline(options(Flavor::Mysql9)) else { return };
    rig.run_well();
    restart(&server, &RENAMED[..1]);
    server.sql("INSERT INTO d.t VALUES (3, 3); CREATE TABLE d.u LIKE d.t; INSERT INTO d.u VALUES (1, 1)");
    rig.run_well();
    assert_eq!(rig.history("t"), "r1 r2 c3");
    rig.assert_upsert_equal(&server.endpoint(), "d", &["t", "u"]);
}

#[test]
fn wait_does_not_pass_after_a_reset_during_a_pause() {
    let Some((server, rig)) = pipeline(options(Flavor::Mariadb1011)) else { return };
    rig.go_live();
    rig.catch_up(&[]);
    rig.expect("pause", 0, "");
    server.sql("RESET MASTER; UPDATE d.t SET v = 7");
    assert!(!rig.command(&["wait", "--timeout", "10s"]).exit.success());

    stops_with(&rig.detach().finish(PATIENCE), 3, &["E0102", "millstream skip"]);
    rig.expect("skip", 0, "compared");
    rig.expect("resume", 0, "at its next start");
    rig.launch();
    assert_compared(&rig, &server);
}

#[test]
fn a_skip_reads_only_the_tables_whose_schema_has_changed() {
    for flavor in [Flavor::Mariadb1011, Flavor::Mysql9] {
        let Some(server) = server::lease_of(flavor) else { continue };
        let rows = Vec::from_iter((2..=500).map(|id| format!("({id}, 0)"))).join(", ");
        server.sql(&format!("{TABLE}, {rows}; CREATE TABLE d.wider LIKE d.t"));
        let Some(mut rig) = Rig::simulated(server, &["d.*"]) else { return };
        rig.run_well();

        // This permission ends when the stream moves on.
        rig.expect("skip", 0, "");
        server.sql("UPDATE d.t SET v = 1 WHERE id = 2");
        rig.run_well();

        server.sql("DELETE FROM d.t WHERE id = 3; ALTER TABLE d.wider ADD w INT; INSERT INTO d.wider VALUES (1, 2, 3)");
        rig.purge_binlogs();
        let output = rig.run();
        stops_with(&output, 3, &["E0103"]);
        if flavor.is_mariadb() {
            follow_advice(&rig, &output.stderr, "skip");
        } else {
            rig.source = "on_purged = 'compare'".to_owned();
        }

        rig.launch();
        rig.until("the new column", || rig.columns("wider").contains('w') && rig.row_count("up_d", "wider") == 1);
        rig.until("the repair", || rig.upsert_differences(&server.endpoint(), "d", "t").is_empty());
        server.sql("UPDATE d.t SET v = 2 WHERE id = 4");
        rig.until("the change", || rig.history("t").ends_with("r500 u2 d3 u4"));
        assert!(rig.status()["counters"]["snapshot_rows"].as_u64().unwrap() < 10, "{}", rig.status());
        rig.expect("skip", 2, "Stop it first");
    }
}

#[test]
fn a_new_server_without_gtids_is_followed_from_a_given_position() {
    let without_gtids = || options(Flavor::Mysql9).gtid_mode(false);
    let Some((_blue, mut rig)) = pipeline(without_gtids()) else { return };
    let Some((green, _)) = pipeline(without_gtids()) else { return };
    rig.run_well();

    green.sql("UPDATE d.t SET v = 8 WHERE id = 1");
    let (file, offset) = green.position();
    green.sql("INSERT INTO d.t VALUES (3, 3); INSERT INTO e.t VALUES (1, 1); ALTER TABLE e.t ADD w INT DEFAULT 4");
    rig.source_url = green.url("repl");
    stops_with(&rig.run(), 3, &["E0102", "millstream skip"]);

    rig.expect("skip --to binlog.000099:4", 0, "");
    stops_with(&rig.run(), 3, &["cannot skip to that position"]);
    rig.expect(&format!("skip --to {file}:{offset}"), 0, "");
    rig.launch();
    assert_compared(&rig, &green);
    assert_eq!(rig.history("t"), "r1 r2 c3 u1");
    assert_eq!(rig.query("SELECT id, v, w FROM up_e.t"), ["1 1 4"]);
}

#[test]
fn a_deleted_file_counts_as_purged() {
    for flavor in [Flavor::Mariadb1011, Flavor::Mysql9] {
        let Some((server, mut rig)) = pipeline(options(flavor)) else { continue };
        rig.run_well();
        server.sql("FLUSH LOGS; UPDATE d.t SET v = 9");
        let (file, _) = server.position();
        server.sql("FLUSH LOGS; INSERT INTO d.t VALUES (3, 3)");
        std::fs::remove_file(server.data_dir().join(file)).unwrap();
        stops_with(&rig.run(), 3, &["E0103", "millstream skip"]);

        rig.source = "on_purged = 'compare'".to_owned();
        rig.launch();
        assert_compared(&rig, &server);
    }
}

#[test]
fn an_incident_leads_to_a_comparison() {
    let Some((server, mut rig)) = pipeline(options(Flavor::Mariadb1011)) else { return };
    rig.tail = "[[table]]\nmatch = 'e.m'\nallow_read_lock = true".to_owned();
    server.sql("GRANT LOCK TABLES ON e.* TO repl");
    server.sql(
        "CREATE TABLE e.m (id INT PRIMARY KEY, pad TEXT) ENGINE = MyISAM; SET GLOBAL max_binlog_stmt_cache_size = 4096",
    );
    server.sql("SET GLOBAL binlog_stmt_cache_size = 4096");
    rig.go_live();
    server.sql("SET sql_log_bin = 0; DELETE FROM d.t WHERE id = 1");

    // The table keeps the rows that did not fit into the binlog.
    server.try_sql("INSERT INTO e.m SELECT seq, REPEAT('x', 1000) FROM e.seq_1_to_100").unwrap_err();
    rig.logs("events are missing from its binlog");
    assert_compared(&rig, &server);
    assert_ne!(rig.row_count("up_e", "m"), 0);
    rig.assert_upsert_equal(&server.endpoint(), "e", &["m"]);
}

#[test]
fn a_savepoint_is_found_without_its_accent() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    server.sql(&format!("{TABLE}; CREATE DATABASE e; CREATE TABLE e.m (i INT) ENGINE = MyISAM"));
    let Some(rig) = Rig::simulated(server, &["d.*"]) else { return };
    rig.run_well();
    server.sql(
        "SET NAMES utf8mb4; BEGIN; UPDATE d.t SET v = 2; SAVEPOINT étape; DELETE FROM d.t; INSERT INTO e.m VALUES (1); \
         ROLLBACK TO etape; COMMIT",
    );
    rig.launch();
    rig.catch_up(&[]);
    assert_eq!(rig.history("t"), "r1 u1");
}

#[test]
fn utf8_means_what_the_server_means() {
    let Some((server, rig)) = pipeline(options(Flavor::Mariadb1011).flag("--old-mode=")) else { return };
    rig.run_well();
    server.sql("ALTER TABLE d.t ADD b VARCHAR(2) CHARACTER SET utf8, ADD c CHAR(2) COLLATE utf8_bin");
    server.sql("SET NAMES utf8mb4; INSERT INTO d.t VALUES (3, 3, '🌱', '🌱')");
    rig.run_well();
    assert_eq!(rig.query("SELECT b, c FROM log_d.t WHERE id = 3"), ["🌱 🌱"]);
}
