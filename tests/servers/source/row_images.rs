//! Partial row images (`binlog_row_image` MINIMAL and NOBLOB). A row is either completed exactly or causes an error. A
//! column that the binlog omits never becomes NULL.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_tests::engine::Output;
use millstream_tests::rig::{PATIENCE, Rig, report};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};

/// A server with `binlog_row_image=MINIMAL`.
fn server() -> Option<&'static Server> {
    let options = ServerOptions::new().flag("--binlog-row-image=MINIMAL");
    server::lease_with(options)
}

/// The test pipeline's configuration with only upsert targets.
fn upsert(rig: &Rig) -> String {
    let config = rig.config();
    let mut parts = config.split("[[route]]");
    let (head, first) = (parts.next().unwrap(), parts.next().unwrap());
    let (_, state) = config.split_once("[state]").unwrap();
    format!("{head}[[route]]{first}[state]{state}")
}

fn run(rig: &Rig, config: &str) -> Output {
    rig.command_with(config, &["run", "--until", "current", "--json"])
}

#[track_caller]
fn run_well(rig: &Rig, config: &str) {
    let output = run(rig, config);
    assert!(output.exit.success(), "{:?}\n{}", output.exit, output.stderr);
}

#[track_caller]
fn stops(output: &Output, words: &[&str]) {
    assert_eq!(output.exit.code, 3, "{}", output.stderr);
    for word in words {
        assert!(output.stderr.contains(word), "{word:?} is missing in:\n{}", output.stderr);
    }
}

/// Long values are spilled to disk while partial updates are merged with other rows of the same load.
#[test]
fn huge_rows_among_partial_ones_keep_their_order() {
    let Some(server) = server() else { return };
    // One row fills a 1 MiB load, but not a 32 MiB one.
    for (format, load) in [("auto", 1), ("auto", 32), ("json", 32)] {
        let database = format!("ri_huge_{format}{load}");
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database};
             CREATE TABLE t (n INT, id INT PRIMARY KEY, a LONGTEXT, b LONGTEXT, c LONGTEXT, d LONGTEXT, e LONGTEXT);
             INSERT INTO t (id, n) VALUES (1, 0), (2, 0)"
        ));
        let mut rig = Rig::new(server, &[&format!("{database}.*")]);
        (rig.flush, rig.sink) = (format!("{{ bytes = \"{load}MiB\" }}"), format!("format = \"{format}\""));
        let config = upsert(&rig);
        run_well(&rig, &config);
        let huge = |text: &str| format!("a = REPEAT('{text}', 300000), b = a, c = a, d = a, e = a");
        for statements in [
            format!("BEGIN; UPDATE t SET n = 1 WHERE id = 2; UPDATE t SET {} WHERE id = 1; COMMIT", huge("a\u{1}c")),
            format!(
                "BEGIN; UPDATE t SET n = 2, a = 'old' WHERE id = 1; UPDATE t SET {} WHERE id = 1; COMMIT",
                huge("def")
            ),
            format!(
                "UPDATE t SET n = 3 WHERE id = 2; INSERT INTO t SET id = 3, {}; UPDATE t SET n = 4 WHERE id = 3",
                huge("ghi")
            ),
            format!("UPDATE t SET {} WHERE id = 2; UPDATE t SET b = NULL; DELETE FROM t WHERE id = 3", huge("jkl")),
        ] {
            server.sql(&format!("USE {database}; {statements}"));
            run_well(&rig, &config);
            let differences = rig.upsert_differences(&server.endpoint(), &database, "t");
            assert!(differences.is_empty(), "{format}: {} rows differ after {statements}", differences.len());
        }
    }
}

/// One transaction of a writer.
fn transaction(rng: &mut fastrand::Rng) -> String {
    let mut statements = vec!["BEGIN".to_owned()];
    for _ in 0..rng.u32(1..6) {
        let (k, j) = (rng.u32(0..300), rng.u32(0..300));
        statements.push(match rng.u32(0..12) {
            0 => format!("INSERT IGNORE INTO t (k, must) VALUES ('K{k}', {j})"),
            1 => format!("INSERT INTO t (k, must, b) VALUES ('K{k}', {j}, 'x') ON DUPLICATE KEY UPDATE n = {j}"),
            2 => format!("REPLACE INTO t (k, must, d) VALUES ('K{k}', {j}, '2020-02-0{}')", k % 9 + 1),
            3 => format!("DELETE FROM t WHERE k = 'k{k}'"),
            4 => format!("UPDATE t SET n = NULL, s = 'b' WHERE k = 'K{k}'"),
            5 => format!("UPDATE t SET b = REPEAT('{j}', 50) WHERE must BETWEEN {j} AND {j} + 20"),
            6 => format!("UPDATE t SET a = a + 1 WHERE k IN ('k{k}', 'k{j}')"),
            7 => format!("UPDATE t SET n = {j}, must = {k} WHERE k = 'k{k}'"),
            8 => format!("UPDATE u SET v = {j} WHERE id % 7 = {}", k % 7),
            9 => format!("UPDATE IGNORE t SET k = 'k{j}' WHERE k = 'k{k}'"),
            10 => format!("UPDATE IGNORE u SET id = {j} WHERE id = {k}"),
            _ => format!("INSERT INTO u (id, w) VALUES ({k}, '{j}') ON DUPLICATE KEY UPDATE w = 'o{j}', v = v + 1"),
        });
    }
    statements.push("COMMIT".to_owned());
    statements.join("; ")
}

/// Uses concurrent writers, small chunks, small loads and repeated kills.
///
/// Conformance: E7
#[test(quick)]
fn partial_images_are_completed_to_full_rows() {
    let Some(server) = server() else { return };
    server.sql(
        "CREATE DATABASE ri_mix; USE ri_mix;
         CREATE TABLE t (a INT NOT NULL DEFAULT 7, must INT NOT NULL, k VARCHAR(10) COLLATE utf8mb4_0900_ai_ci PRIMARY KEY, n INT,
           s ENUM('a','b') DEFAULT 'a', d DATE NOT NULL DEFAULT '2000-01-01', ts TIMESTAMP DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP,
           b BLOB, x VARCHAR(40) DEFAULT (UUID()), v INT AS (n + 1) VIRTUAL, g INT AS (must + 2) STORED NOT NULL, f DECIMAL(9,2) DEFAULT 1.50);
         CREATE TABLE u (id INT PRIMARY KEY, v BIGINT UNSIGNED DEFAULT 5, w TEXT);
         SET cte_max_recursion_depth = 1000;
         INSERT INTO t (k, must, n) WITH RECURSIVE r(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM r WHERE i < 250) SELECT CONCAT('k', i), i, i FROM r;
         INSERT INTO u (id) WITH RECURSIVE r(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM r WHERE i < 200) SELECT i FROM r",
    );
    let mut rig = Rig::new(server, &["ri_mix.*"]);
    rig.snapshot = "chunk_rows = 20".to_owned();
    rig.flush = "{ interval = \"100ms\", bytes = \"64KiB\" }".to_owned();
    let config = upsert(&rig);
    /// Stops the writers on drop, even if the test panics.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = Stop(&stop);
        for seed in [1, 2] {
            let stop = &stop;
            scope.spawn(move || {
                let mut rng = fastrand::Rng::with_seed(seed);
                let mut session = server.session().unwrap();
                session.sql("USE ri_mix").unwrap();
                while !stop.load(Ordering::Relaxed) {
                    // The two writers may deadlock.
                    if session.sql(&transaction(&mut rng)).is_err() {
                        session = server.session().unwrap();
                        session.sql("USE ri_mix").unwrap();
                    }
                    if rng.u32(0..40) == 0 {
                        let image = rng.choice(["MINIMAL", "NOBLOB", "FULL"]).unwrap();
                        session.sql(&format!("SET SESSION binlog_row_image = '{image}'")).unwrap();
                    }
                    std::thread::sleep(Duration::from_millis(2));
                }
            });
        }
        for rows in [20, 150, 200] {
            let mut engine = rig.home.spawn(Some(&config), &["run"]).unwrap();
            let deadline = std::time::Instant::now() + PATIENCE;
            while rig.row_count("up_ri_mix", "t") < rows {
                assert!(engine.try_wait().unwrap().is_none(), "it ended\n{}", engine.stderr());
                assert!(std::time::Instant::now() < deadline, "{}", engine.stderr());
                std::thread::sleep(Duration::from_millis(10));
            }
            std::thread::sleep(Duration::from_millis(300));
            engine.kill9().unwrap();
        }
    });
    run_well(&rig, &config);
    rig.assert_upsert_equal(&server.endpoint(), "ri_mix", &["t", "u"]);
}

#[test]
fn row_that_cannot_be_completed_is_an_error() {
    // Use a dedicated server, because the test changes global settings.
    let options = ServerOptions::new().flag("--binlog-row-image=MINIMAL");
    let Some(server) = server::or_skip(Server::start(options)) else { return };
    let server = &server;
    server.sql(
        "CREATE DATABASE ri_stop; USE ri_stop; CREATE TABLE t (id INT PRIMARY KEY, v INT NOT NULL, j JSON);
         INSERT INTO t VALUES (1, 1, JSON_OBJECT('a', 1, 'pad', REPEAT('x', 500))), (2, 2, '{}')",
    );
    // Append targets need full row images, so the preflight check fails.
    let mut rig = Rig::new(server, &["ri_stop.*"]);
    let output = rig.run();
    assert_eq!(output.exit.code, 2, "{}", output.stderr);
    assert!(output.stderr.contains("or JSON Lines output (ri_stop.t"), "{}", output.stderr);
    server.sql("SET GLOBAL binlog_row_image = 'FULL'");
    rig.run_well();
    server.sql("USE ri_stop; SET SESSION binlog_row_image = 'MINIMAL'; INSERT INTO t (id, v) VALUES (3, 3); DELETE FROM t WHERE id = 3");
    stops(&rig.run(), &["ri_stop.t", "binlog_row_image = FULL"]);
    server.sql("SET GLOBAL binlog_row_image = 'MINIMAL'");

    rig = Rig::new(server, &["ri_stop.*"]);
    let config = upsert(&rig);
    run_well(&rig, &config);
    server.sql(
        "USE ri_stop; UPDATE t SET v = v + 1;
         SET SESSION binlog_row_value_options = 'PARTIAL_JSON'; UPDATE t SET j = JSON_SET(j, '$.a', 2) WHERE id = 1",
    );
    stops(
        &run(&rig, &config),
        &[
            "ri_stop.t",
            "partial JSON update",
            "before image does not contain the column",
            "binlog_row_value_options = ''",
        ],
    );

    // Earlier changes are delivered.
    let mut rows = rig.rows("up_ri_stop", "t");
    rows.sort_by(|a, b| a[1].cmp(&b[1]));
    let seen = server.sql("SELECT v FROM ri_stop.t ORDER BY v");
    assert_eq!(rows.iter().map(|r| vec![r[1].clone().unwrap()]).collect::<Vec<_>>(), seen);
}

#[test]
fn a_row_whose_key_changes_is_read_again() {
    let Some(server) = server() else { return };
    server.sql(
        "CREATE DATABASE ri_key; USE ri_key;
         CREATE TABLE t (person INT, team VARCHAR(9), v INT, w INT, PRIMARY KEY (person, team));
         INSERT INTO t VALUES (1, 'a', 1, 10), (2, 'a', 2, 20), (3, 'a', 3, 30), (4, 'a', 4, 40), (5, 'a', 5, 50);
         CREATE TABLE labels (k ENUM('a', 'b') PRIMARY KEY, v INT, w INT); INSERT INTO labels VALUES ('a', 1, 10)",
    );
    let mut rig = Rig::new(server, &["ri_key.*"]);
    rig.top = "[[table]]\nmatch = \"ri_key.t\"\ncascades = \"ignore\"".to_owned();
    let config = upsert(&rig);
    run_well(&rig, &config);

    for statements in [
        // Partial updates follow the move. Rows with an ENUM key are found by comparing the table.
        "UPDATE t SET team = 'b' WHERE person = 1; UPDATE t SET v = v + 1; UPDATE labels SET k = 'b'; UPDATE labels SET v = 2",
        "BEGIN; UPDATE t SET person = 9 WHERE person = 2; UPDATE t SET person = 2 WHERE person = 3;
         UPDATE t SET person = 3, v = 0 WHERE person = 9; COMMIT;
         UPDATE t SET team = 'A' WHERE person = 4; UPDATE t SET person = 6 WHERE person = 5; DELETE FROM t WHERE person = 6",
        "UPDATE t SET person = 7 WHERE person = 1; ALTER TABLE t ADD z INT DEFAULT 3; UPDATE t SET z = 4",
    ] {
        server.sql(&format!("USE ri_key; {statements}"));
        let output = run(&rig, &config);
        assert!(output.exit.success(), "{statements}: {}", output.stderr);
        assert_eq!(report(&output)["chunks"], 0, "{statements}");
        rig.assert_upsert_equal(&server.endpoint(), "ri_key", &["t", "labels"]);
    }
}

/// A transaction's partial updates are applied correctly even if they span many loads. If the same transaction has
/// filled an earlier load with inserts, the run stops with an error.
#[test]
fn partial_updates_span_loads_unless_they_follow_uncommitted_inserts() {
    let Some(server) = server() else { return };
    server.sql("CREATE DATABASE ri_big; CREATE TABLE ri_big.t (id INT PRIMARY KEY, a VARCHAR(300) NOT NULL, b VARCHAR(300) NOT NULL)");
    let mut rig = Rig::new(server, &["ri_big.*"]);
    rig.flush = "{ interval = \"100ms\", bytes = \"64KiB\" }".to_owned();
    let config = upsert(&rig);
    let insert = |from: u32| {
        format!(
            "INSERT INTO t WITH RECURSIVE r(i) AS (SELECT {from} UNION ALL SELECT i + 1 FROM r WHERE i < {from} + 999) \
             SELECT i, REPEAT('a', 200), REPEAT('b', 200) FROM r"
        )
    };
    server.sql(&format!("USE ri_big; {}", insert(0)));
    run_well(&rig, &config);
    server.sql(&format!(
        "USE ri_big; {}; BEGIN; UPDATE t SET a = REPEAT('c', 250); UPDATE t SET b = CONCAT(id, REPEAT('d', 200)); DELETE FROM t WHERE id % 10 = 0;
         UPDATE t SET a = 'e' WHERE id % 3 = 0; COMMIT",
        insert(5000)
    ));
    run_well(&rig, &config);
    rig.assert_upsert_equal(&server.endpoint(), "ri_big", &["t"]);
    server.sql(&format!(
        "USE ri_big; BEGIN; {}; UPDATE t SET a = 'f' WHERE id BETWEEN 20000 AND 20010; COMMIT",
        insert(20_000)
    ));
    stops(&run(&rig, &config), &["ri_big.t", "a transaction with both inserts and partial rows", "sink.flush.bytes"]);
}

/// MariaDB stores long unique keys in a hidden hash column, which is in the binlog but not in the catalog.
#[test]
fn hidden_hash_columns_of_long_unique_keys_are_ignored() {
    for full_metadata in [false, true] {
        let options = ServerOptions::new().flavor(Flavor::Mariadb1011).full_row_metadata(full_metadata);
        let Some(server) = server::lease_with(options) else { return };
        server.sql(
            "CREATE DATABASE hashed; USE hashed; CREATE TABLE t (id INT PRIMARY KEY, v TEXT, w TEXT, UNIQUE (v), UNIQUE (w, v));
             INSERT INTO t VALUES (1, 'a', 'b'), (2, 'b', NULL)",
        );
        let rig = Rig::new(server, &["hashed.t"]);
        rig.run_well();
        server.sql("USE hashed; UPDATE t SET v = 'c' WHERE id = 1; INSERT INTO t VALUES (3, 'x', 'y'); DELETE FROM t WHERE id = 2");
        rig.run_well();
        rig.assert_exact(&server.endpoint(), "hashed", &["t"]);
    }
}

/// The row event of such an insert has no columns and no bytes.
#[test]
fn an_insert_of_only_defaults_arrives() {
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(server) = server::lease_of(flavor) else { continue };
        server.sql("CREATE DATABASE ri_empty; CREATE TABLE ri_empty.t (id INT PRIMARY KEY DEFAULT 1, v INT DEFAULT 5)");
        let rig = Rig::new(server, &["ri_empty.*"]);
        let config = upsert(&rig);
        run_well(&rig, &config);

        server.sql("SET SESSION binlog_row_image = 'MINIMAL'; INSERT INTO ri_empty.t VALUES ()");
        run_well(&rig, &config);
        assert_eq!(rig.rows("up_ri_empty", "t").len(), 1);
        rig.assert_upsert_equal(&server.endpoint(), "ri_empty", &["t"]);
    }
}
