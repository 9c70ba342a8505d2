//! Replicates a server while it is written to, kills the engine again and again, and compares both targets of every table.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};
use millstream_tests::workload::Workload;

/// Replicates with concurrent writers, kills the engine six times, and compares the targets with the source.
fn replicate(server: &Server, database: &str, writers: usize) {
    let endpoint = server.endpoint();
    let mut workload = Workload::new(database, 17, writers);
    workload.create(&endpoint).unwrap();
    workload.load(&endpoint, 3000, &AtomicU64::new(0)).unwrap();
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.snapshot = "chunk_rows = 200".to_owned();
    let writers = workload.start(&endpoint, Some(150.0));
    let mut rng = fastrand::Rng::with_seed(5);
    for kill in 0..6 {
        let mut engine = rig.spawn();
        std::thread::sleep(Duration::from_millis(rng.u64(150..700)));
        if kill == 3 {
            server.sql("FLUSH BINARY LOGS");
        }
        engine.kill9().unwrap();
    }
    writers.stop();
    rig.run_well();
    rig.assert_exact(&endpoint, database, &Workload::TABLES);
    // An idle run must reach the binlog end, even in a new file without transactions.
    server.sql("FLUSH BINARY LOGS");
    rig.run_well();
    rig.assert_exact(&endpoint, database, &Workload::TABLES);
}

/// Creates a table with stored and virtual generated columns, and snapshots it.
fn generated(server: &Server, database: &str) -> Rig {
    server.sql(&format!(
        "CREATE DATABASE `{database}`; CREATE TABLE `{database}`.g (id INT PRIMARY KEY, a INT, v INT AS (a + 1) VIRTUAL, \
         s INT AS (a * 2) STORED, t VARCHAR(20)); \
         INSERT INTO `{database}`.g (id, a, t) VALUES (1, 10, 'one'), (2, 20, 'two'), (3, NULL, 'three')"
    ));
    let rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.run_well();
    rig
}

fn generated_columns(server: &Server, database: &str) {
    let rig = generated(server, database);
    server.sql(&format!(
        "INSERT INTO `{database}`.g (id, a, t) VALUES (4, 40, 'four'); UPDATE `{database}`.g SET a = a + 1 WHERE id < 3; \
         UPDATE `{database}`.g SET t = 'other' WHERE id = 3; UPDATE `{database}`.g SET id = 9 WHERE id = 4; \
         DELETE FROM `{database}`.g WHERE id = 2"
    ));
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["g"]);
}

/// `check` reports that cascades are not in the binlog, even with a read-only account.
fn cascades_are_reported(server: &Server) {
    server.sql(
        "CREATE DATABASE e2e_keys; USE e2e_keys; CREATE TABLE p (id INT PRIMARY KEY);
         CREATE TABLE c (id INT PRIMARY KEY, CONSTRAINT of_p FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE)",
    );
    let mut rig = Rig::new(server, &["e2e_keys.*"]);
    rig.upserts = false;
    let output = rig.command(&["check"]);
    let want = "the foreign key of_p of e2e_keys.c is ON DELETE CASCADE. This server does not write cascaded changes";
    assert!(output.stdout.contains(want), "{output:?}");
}

/// Updates keys of MariaDB-specific types during a snapshot with small chunks.
fn own_types(server: &Server, database: &str) {
    const KEYS: [(&str, &str); 3] = [
        ("uuid", "INSERT(INSERT(INSERT(INSERT(MD5(TEXT), 21, 0, '-'), 17, 1, '-8'), 13, 1, '-4'), 9, 0, '-')"),
        ("inet4", "INET_NTOA(CONV(LEFT(MD5(TEXT), 8), 16, 10))"),
        ("inet6", "CONCAT(LEFT(MD5(TEXT), 4), ':', SUBSTR(MD5(TEXT), 5, 2), '::', RIGHT(MD5(TEXT), 3))"),
    ];
    let each = |statements: &str| {
        for (name, key) in KEYS {
            let key = |text: &str| key.replace("TEXT", text);
            let statements = statements.replace("OLD", &key("seq")).replace("NEW", &key("CONCAT(v, 'new')"));
            server.sql(&format!("USE `{database}`; {}", statements.replace("NAME", name)));
        }
    };
    server.sql(&format!("CREATE DATABASE `{database}`"));
    each("CREATE TABLE NAME (k NAME PRIMARY KEY, v INT); INSERT INTO NAME SELECT OLD, seq FROM seq_1_to_400");
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.snapshot = "chunk_rows = 7\nrows_per_second = 1000".to_owned();
    let mut engine = rig.spawn();
    engine.logs("running tables");
    for round in 0..10 {
        each(&format!(
            "UPDATE NAME SET k = NEW, v = v + 1000 WHERE v % 10 = {round}; DELETE FROM NAME WHERE v % 50 = {round}; \
             INSERT INTO NAME SELECT OLD, seq FROM seq_{0}01_to_{0}20",
            round + 10
        ));
    }
    engine.sigterm().unwrap();
    assert!(engine.finish(PATIENCE).exit.success());
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &KEYS.map(|(name, _)| name));
}

/// Snapshots one table per reader, with rows so large that only one fits in memory at a time.
fn large_rows(server: &Server, database: &str) {
    const TABLES: [&str; 4] = ["a", "b", "c", "d"];
    server.sql(&format!("CREATE DATABASE `{database}`"));
    for table in TABLES {
        let row = |id: u32| format!("({id}, REPEAT('{table}', 900000), REPEAT('{id}', 900000))");
        server.sql(&format!(
            "CREATE TABLE `{database}`.{table} (id INT PRIMARY KEY, v MEDIUMTEXT, w MEDIUMTEXT); \
             INSERT INTO `{database}`.{table} VALUES {}, {}, {}",
            row(1),
            row(2),
            row(3)
        ));
    }
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.top = "memory = \"16MiB\"".to_owned();
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &TABLES);
}

/// JSON documents have the server's own formatting, whether they come from the snapshot or from the stream.
fn documents(server: &Server, database: &str, whole_double: &str) {
    const DOCUMENTS: [&str; 6] = [
        r#"{"a": 1.0, "b": [2.50, -0.0, 1e3, {"c": 7.0}], "d": 7}"#,
        "1.0",
        "[1e15, 1e14, 123456789012345678.0, 1e-7, 1.5e300]",
        r#""1.0""#,
        "[0.0, true, null, 18446744073709551615]",
        "{}",
    ];
    let insert = |from: usize| {
        let rows: Vec<String> = (from..).zip(DOCUMENTS).map(|(id, text)| format!("({id}, '{text}')")).collect();
        server.sql(&format!("INSERT INTO `{database}`.j VALUES {}", rows.join(",")));
    };
    server.sql(&format!("CREATE DATABASE `{database}`; CREATE TABLE `{database}`.j (id INT PRIMARY KEY, v JSON)"));
    insert(0);
    let rig = Rig::new(server, &[&format!("{database}.*")]);
    rig.run_well();
    insert(DOCUMENTS.len());
    server.sql(&format!("UPDATE `{database}`.j SET v = JSON_ARRAY(v, CAST(3e0 AS JSON)) WHERE id = 2"));
    rig.run_well();
    rig.assert_exact(&server.endpoint(), database, &["j"]);
    let mut rows = rig.rows(&format!("up_{database}"), "j");
    rows.sort_by_key(|row| row[0].as_deref().unwrap().parse::<usize>().unwrap());
    for id in [1, 1 + DOCUMENTS.len()] {
        assert_eq!(rows[id][1].as_deref(), Some(whole_double), "row {id}");
    }
}

/// Tests a server with default row metadata, which closes the engine's sessions after one idle second.
fn with_default_metadata(flavor: Flavor, whole_double: &str) {
    let options = ServerOptions::new().flavor(flavor).full_row_metadata(false);
    // init_connect does not apply to administrators.
    let Some(server) = own(options.flag("--init-connect=SET SESSION wait_timeout = 1")) else { return };
    if flavor.is_mysql_since((8, 0)) {
        server.sql("GRANT XA_RECOVER_ADMIN ON *.* TO repl@'%'");
    }
    replicate(&server, "e2e", 2);
    documents(&server, server::database(), whole_double);
    generated_columns(&server, "e2e_generated");
}

#[test]
fn mysql_5_7() {
    with_default_metadata(Flavor::Mysql57, "1");
}

#[test]
fn mysql_8_0_early() {
    with_default_metadata(Flavor::Mysql8019, "1.0");
}

#[test]
fn mysql_8_0_late() {
    with_default_metadata(Flavor::Mysql8033, "1.0");
}

#[test]
fn mysql_8_4() {
    with_default_metadata(Flavor::Mysql84, "1.0");
}

fn own(options: ServerOptions) -> Option<Server> {
    server::or_skip(Server::start(options))
}

#[test]
fn mysql_9_without_gtids() {
    let Some(server) = own(ServerOptions::new().gtid_mode(false)) else { return };
    replicate(&server, "e2e", 2);
    generated_columns(&server, "e2e_generated");
    // Snapshot readers hold row locks on this server, so they must not wait long for each other to free memory.
    large_rows(&server, server::database());
}

/// Conformance: E16
#[test]
fn mysql_5_6_with_gtids() {
    let Some(server) = server::lease_of(Flavor::Mysql56) else { return };
    replicate(server, "e2e", 8);
    cascades_are_reported(server);
}

#[test]
fn mysql_5_6_without_gtids() {
    let Some(server) = own(ServerOptions::new().flavor(Flavor::Mysql56).gtid_mode(false)) else { return };
    replicate(&server, "e2e", 8);
}

/// Conformance: E16
#[test]
fn mariadb_10_5() {
    let Some(server) = server::lease_of(Flavor::Mariadb105) else { return };
    replicate(server, "e2e", 2);
    cascades_are_reported(server);
    generated_columns(server, "e2e_generated");
}

/// Conformance: E16
#[test]
fn mariadb_10_11() {
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    replicate(server, "e2e", 2);
    cascades_are_reported(server);
    generated_columns(server, "e2e_generated");
    own_types(server, "e2e_own");
}

/// Conformance: E16
#[test]
fn mariadb_11_8() {
    let Some(server) = server::lease_of(Flavor::Mariadb118) else { return };
    replicate(server, "e2e", 2);
    cascades_are_reported(server);
    own_types(server, "e2e_own");
    // This version omits generated columns from UPDATE row images, and only the server can compute them.
    let rig = generated(server, "e2e_generated");
    server.sql(
        "USE e2e_generated; UPDATE g SET a = a + 1 WHERE id < 3; UPDATE g SET id = 7 WHERE id = 3; DELETE FROM g WHERE id = 2",
    );
    rig.run_well();
    let kept = rig.rows("up_e2e_generated", "g");
    let there: Vec<Vec<String>> =
        kept.iter().map(|row| row.iter().map(|v| v.clone().unwrap_or_else(|| "NULL".to_owned())).collect()).collect();
    assert_eq!(there, server.sql("SELECT id, a, t FROM e2e_generated.g ORDER BY id"));
    let (names, log) = rig.table("log_e2e_generated", "g").unwrap();
    let op = names.iter().position(|name| name == "_ms_op").unwrap();
    let mut ops: Vec<&str> = log.iter().filter_map(|row| row[op].as_deref()).collect();
    ops.sort_unstable();
    // A key change is a delete (d) and an insert (c).
    assert_eq!(ops, ["c", "d", "d", "r", "r", "r", "u", "u"]);
}
