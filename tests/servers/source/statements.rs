//! The effect of logged statements on captured tables. Only affected tables are quarantined, with a reason and a fix,
//! and the others continue.

use millstream_tests::engine::Output;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server};

/// The quarantined source tables that `--json` lists, each with its reason.
fn quarantined_tables(output: &Output) -> Vec<(String, String)> {
    let report: serde_json::Value = serde_json::from_str(output.stdout.lines().last().unwrap()).unwrap();
    let text = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
    let mut all: Vec<_> =
        report["quarantined"].as_array().unwrap().iter().map(|q| (text(&q["source"]), text(&q["reason"]))).collect();
    all.sort();
    all.dedup();
    all
}

#[track_caller]
fn leaves_out(rig: &Rig, tables: &[(&str, &str)]) -> Output {
    let output = rig.run();
    assert_eq!(output.exit.code, i32::from(!tables.is_empty()), "{}", output.stderr);
    let out = quarantined_tables(&output);
    assert_eq!(out.iter().map(|(t, _)| t.as_str()).collect::<Vec<_>>(), tables.iter().map(|t| t.0).collect::<Vec<_>>());
    for ((table, reason), (_, words)) in out.iter().zip(tables) {
        let way = format!("`millstream resync -c millstream.toml {table}`");
        assert!(reason.contains(words) && output.stderr.contains(&way), "{words}: {}", output.stderr);
    }
    output
}

/// Conformance: P2
#[test]
fn disallowed_schema_change_quarantines_its_table_until_a_resync() {
    let Some(server) = server::lease() else { return };
    let endpoint = server.endpoint();
    server.sql(
        "CREATE DATABASE st_ddl; USE st_ddl;
         CREATE TABLE log (d INT, id INT, v VARCHAR(20), PRIMARY KEY (d, id)) PARTITION BY RANGE (d) (PARTITION a VALUES LESS THAN (10));
         CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE TABLE scratch (id INT PRIMARY KEY); INSERT INTO log VALUES (1, 1, 'a');
         INSERT INTO t VALUES (1, 1); INSERT INTO scratch VALUES (1)",
    );
    let Some(mut rig) = Rig::simulated(server, &["st_ddl.*"]) else { return };
    rig.top = "[schema]\nreread = \"ask\"".to_owned();
    rig.run_well();
    // Statements that change neither columns nor rows, and a permanently dropped table.
    server.sql(
        "USE st_ddl; ALTER TABLE log ADD PARTITION (PARTITION b VALUES LESS THAN (20)); ALTER TABLE log ENGINE=InnoDB, COMMENT='x';
         ALTER TABLE log MODIFY v VARCHAR(20) COMMENT 'text'; ALTER TABLE log ALTER COLUMN v SET DEFAULT 'y';
         INSERT INTO log VALUES (12, 1, 'b');
         INSERT INTO scratch VALUES (2); DROP TABLE scratch; CREATE TABLE made (id INT PRIMARY KEY); DROP TABLE made",
    );
    let output = leaves_out(&rig, &[]);
    assert!(
        output.stderr.contains("st_ddl.scratch") && output.stderr.contains("Doris keeps its rows"),
        "{}",
        output.stderr
    );
    rig.assert_exact(&endpoint, "st_ddl", &["log", "t"]);
    assert_eq!(rig.row_count("up_st_ddl", "scratch"), 2, "all of what came before is there");

    server.sql(
        "USE st_ddl; SET sql_mode = ''; INSERT INTO t VALUES (2, 2); ALTER TABLE t MODIFY v DECIMAL(5,1); INSERT INTO t VALUES (3, 3.5);
         INSERT INTO log VALUES (3, 3, 'c')",
    );
    leaves_out(&rig, &[("st_ddl.t", "MODIFY v DECIMAL(5,1)")]);
    assert_eq!(rig.row_count("up_st_ddl", "t"), 2, "all of what came before is there");
    rig.assert_exact(&endpoint, "st_ddl", &["log"]);
    // Apply the suggested fix.
    rig.succeeds(&["resync", "--truncate", "st_ddl.t"]);
    rig.run_well();
    server.sql("UPDATE st_ddl.t SET v = 4");
    rig.run_well();
    rig.assert_exact(&endpoint, "st_ddl", &["log", "t"]);

    rig.top = "[schema]\nchanges = \"stop\"".to_owned();
    server.sql("USE st_ddl; INSERT INTO t VALUES (4, 4); ALTER TABLE t ADD w INT; INSERT INTO t VALUES (5, 5, 5)");
    let output = rig.run();
    assert!(!output.exit.success() && output.stderr.contains("schema.changes = \"follow\""), "{}", output.stderr);
    assert_eq!(rig.row_count("up_st_ddl", "t"), 4, "all of what came before is there");
    rig.top.clear();
    rig.run_well();
    rig.assert_upsert_equal(&endpoint, "st_ddl", &["log", "t"]);
}

/// The snapshot queries fail long before the stream reaches the DDL that explains why.
#[test]
fn a_table_that_is_dropped_or_altered_while_it_is_read_stops_no_other() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE st_read; USE st_read; SET cte_max_recursion_depth = 20000;
         CREATE TABLE a (id INT PRIMARY KEY, v INT); CREATE TABLE b LIKE a; CREATE TABLE c LIKE a;
         INSERT INTO a WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 9000) SELECT i, i FROM n;
         INSERT INTO b SELECT * FROM a; INSERT INTO c SELECT * FROM a",
    );
    let Some(mut rig) = Rig::simulated(server, &["st_read.*"]) else { return };
    rig.snapshot = "chunk_rows = 100\nrows_per_second = 5000".to_owned();
    let mut engine = rig.spawn();
    rig.wait_for_rows(&mut engine, "up_st_read", "a", 1);
    engine.signal("STOP").unwrap();
    server.sql("USE st_read; DROP TABLE b; ALTER TABLE c MODIFY v VARCHAR(9); INSERT INTO a VALUES (0, 0)");
    engine.signal("CONT").unwrap();
    rig.wait_for_rows(&mut engine, "log_st_read", "a", 9001);
    engine.sigterm().unwrap();
    let output = engine.finish(PATIENCE);
    assert!(output.stderr.contains("st_read.b") && output.stderr.contains("Doris keeps its rows"), "{}", output.stderr);
    rig.run_well();
    rig.assert_exact(&server.endpoint(), "st_read", &["a"]);
    rig.assert_upsert_equal(&server.endpoint(), "st_read", &["c"]);
}

/// A session uses statement-based logging in another database. The affected tables matter, not the session's database.
fn statements_elsewhere(server: &Server, database: &str) {
    let endpoint = server.endpoint();
    let other = format!("{database}_ops");
    server.sql(&format!(
        "CREATE DATABASE {database}; USE {database}; CREATE TABLE a (id INT PRIMARY KEY, v INT) ENGINE=InnoDB;
         CREATE TABLE b (id INT PRIMARY KEY, v INT) ENGINE=InnoDB; INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (1, 1);
         CREATE DATABASE {other}; USE {other}; CREATE TABLE sums (n INT) ENGINE=InnoDB; CREATE TABLE jobs (id INT) ENGINE=InnoDB;
         CREATE TRIGGER on_jobs AFTER INSERT ON jobs FOR EACH ROW INSERT INTO {database}.b VALUES (NEW.id, 0);
         GRANT TRIGGER, SHOW VIEW ON {other}.* TO repl@'%'"
    ));
    let Some(rig) = Rig::simulated(server, &[&format!("{database}.*")]) else { return };
    rig.run_well();
    let session = |sql: &str| server.sql(&format!("USE {other}; SET SESSION binlog_format = 'STATEMENT'; {sql}"));
    session(&format!(
        "INSERT INTO sums SELECT COUNT(*) FROM {database}.a; UPDATE sums s JOIN {database}.b b ON b.id = 1 SET s.n = b.v;
         DELETE s FROM sums s, {database}.a; CREATE TEMPORARY TABLE a (x INT); INSERT INTO a VALUES (1); DROP TEMPORARY TABLE a"
    ));
    server.sql(&format!("INSERT INTO {database}.a VALUES (2, 2)"));
    let output = leaves_out(&rig, &[]);
    assert!(!output.stderr.contains("the source user cannot see"), "{}", output.stderr);
    rig.assert_exact(&endpoint, database, &["a", "b"]);
    session("INSERT INTO jobs VALUES (7)");
    server.sql(&format!("INSERT INTO {database}.a VALUES (3, 3)"));
    leaves_out(&rig, &[(&format!("{database}.b"), "logged as a statement")]);
    rig.assert_exact(&endpoint, database, &["a"]);
}

#[test]
fn logged_statement_quarantines_the_table_that_its_trigger_writes_to() {
    if let Some(server) = server::lease() {
        statements_elsewhere(server, server::database());
    }
    if let Some(server) = server::lease_of(Flavor::Mariadb1011) {
        statements_elsewhere(server, server::database());
    }
}

/// Statements that cover every way in which a system-versioned table logs changes.
const OF_HISTORY: &str = "INSERT INTO t (id, v, n) VALUES (4, 4, 4), (5, 5, 5), (6, 6, 6); UPDATE t SET v = 10 WHERE id = 1;
    UPDATE t SET n = 9 WHERE id = 2; DELETE FROM t WHERE id = 3; UPDATE t SET id = 7 WHERE id = 1; REPLACE INTO t (id, v, n) VALUES (7, 8, 8);
    INSERT INTO t (id, v, n) VALUES (7, 1, 1) ON DUPLICATE KEY UPDATE v = 99; DELETE FROM t WHERE id = 5; INSERT INTO t (id, v) VALUES (5, 55);
    DELETE HISTORY FROM t; DELETE FROM t WHERE id = 6;";

fn system_versioned(server: &Server, database: &str, image: &str) {
    let endpoint = server.endpoint();
    for (table, period) in [
        ("hidden", ""),
        (
            "shown",
            ", s TIMESTAMP(6) GENERATED ALWAYS AS ROW START, e TIMESTAMP(6) GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)",
        ),
    ] {
        let database = format!("{database}_{table}");
        server.sql(&format!(
            "CREATE DATABASE {database}; USE {database};
             CREATE TABLE t (id INT PRIMARY KEY, v INT, n INT WITHOUT SYSTEM VERSIONING, UNIQUE (v){period}) WITH SYSTEM VERSIONING;
             INSERT INTO t (id, v, n) VALUES (1, 1, 1), (2, 2, 2), (3, 3, 3); UPDATE t SET v = 20 WHERE id = 2"
        ));
        let mut rig = Rig::new(server, &[&format!("{database}.*")]);
        if image != "FULL" {
            // Append targets need whole rows.
            rig.top = format!("[[table]]\nmatch = \"{database}.*\"\nmode = \"upsert\"");
        }
        rig.run_well();
        server.sql(&format!("SET SESSION binlog_row_image = '{image}'; USE {database}; {OF_HISTORY}"));
        let output = rig.run_well();
        assert!(quarantined_tables(&output).is_empty(), "{}", output.stderr);
        if image == "FULL" {
            rig.assert_exact(&endpoint, &database, &["t"]);
        } else {
            rig.assert_upsert_equal(&endpoint, &database, &["t"]);
        }
    }
}

#[test]
fn system_versioned_table_replicates_only_current_rows() {
    for (flavor, image) in
        [(Flavor::Mariadb1011, "FULL"), (Flavor::Mariadb1011, "MINIMAL"), (Flavor::Mariadb118, "FULL")]
    {
        if let Some(server) = server::lease_of(flavor) {
            system_versioned(server, &format!("st_{}", image.to_lowercase()), image);
        }
    }
}

#[test]
fn matching_tables_that_are_not_replicated_are_reported() {
    let Some(server) = server::lease_of(Flavor::Mariadb118) else { return };
    server.sql(
        "CREATE DATABASE st_seen; USE st_seen; CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1);
         CREATE USER st_seen@'%' IDENTIFIED BY 'pw'; GRANT REPLICATION SLAVE, BINLOG MONITOR ON *.* TO st_seen@'%';
         GRANT SELECT ON st_seen.t TO st_seen@'%'",
    );
    let Some(mut rig) = Rig::simulated(server, &["st_seen.*"]) else { return };
    rig.source_url = format!("mysql://st_seen:pw@127.0.0.1:{}", server.port());
    rig.run_well();
    server.sql(
        "USE st_seen; CREATE TABLE hidden (id INT PRIMARY KEY); INSERT INTO hidden VALUES (1);
         CREATE TABLE kept (id INT PRIMARY KEY, s BIGINT UNSIGNED GENERATED ALWAYS AS ROW START, e BIGINT UNSIGNED GENERATED ALWAYS AS ROW END,
         PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING;
         GRANT SELECT ON st_seen.kept TO st_seen@'%'; CREATE TABLE gone (id INT PRIMARY KEY); INSERT INTO gone VALUES (1); DROP TABLE gone",
    );
    let output = rig.run();
    assert_eq!(output.exit.code, 1, "{}", output.stderr);
    for words in [
        "GRANT SELECT ON `st_seen`.`hidden`",
        "st_seen.kept is SYSTEM VERSIONED and cannot be replicated: it uses transaction-based versioning",
    ] {
        assert!(output.stderr.contains(words), "{words}: {}", output.stderr);
    }
    assert!(!output.stderr.lines().any(|l| l.contains("WARN") && l.contains("st_seen.gone")), "{}", output.stderr);
    assert!(!output.stdout.contains("\"tables_refused\":0"), "{}", output.stdout);
    let report: serde_json::Value = serde_json::from_str(output.stdout.lines().last().unwrap()).unwrap();
    let not_followed = report["not_followed"].as_array().unwrap();
    let reason_of = |table: &str| not_followed.iter().find(|t| t["table"] == table).map(|t| t["reason"].to_string());
    assert!(reason_of("st_seen.hidden").unwrap().contains("GRANT SELECT"), "{not_followed:?}");
    assert!(reason_of("st_seen.kept").is_some() && not_followed.len() == 2, "{not_followed:?}");
    // `status` and the next run report it too.
    let status = rig.command(&["status"]);
    assert!(status.stdout.contains("st_seen.hidden  quarantined"), "{}", status.stdout);
    assert!(rig.run().stderr.contains("GRANT SELECT ON `st_seen`.`hidden`"));
    server.sql("GRANT SELECT ON st_seen.hidden TO st_seen@'%'");
    let output = rig.run();
    assert!(!output.stdout.contains("hidden") && rig.row_count("up_st_seen", "hidden") == 1, "{}", output.stdout);
}

#[test]
fn snapshot_completes_with_few_connections_and_a_selective_filter() {
    let Some(server) = server::lease() else { return };
    server.sql(
        "CREATE DATABASE st_few; USE st_few; SET cte_max_recursion_depth = 20000;
         CREATE TABLE a (id INT PRIMARY KEY, v INT); CREATE TABLE b LIKE a; CREATE TABLE c LIKE a;
         INSERT INTO a WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) SELECT i, i FROM n;
         INSERT INTO b SELECT * FROM a; INSERT INTO c SELECT * FROM a;
         CREATE USER st_few@'%' IDENTIFIED BY 'pw' WITH MAX_USER_CONNECTIONS 3;
         GRANT REPLICATION SLAVE, REPLICATION CLIENT, SELECT, XA_RECOVER_ADMIN ON *.* TO st_few@'%'",
    );
    let Some(mut rig) = Rig::simulated(server, &["st_few.*"]) else { return };
    rig.source_url = format!("mysql://st_few:pw@127.0.0.1:{}", server.port());
    rig.top = "[[table]]\nmatch = \"st_few.c\"\nsnapshot_where = \"v = 19999 OR v < 3\"".to_owned();
    rig.snapshot += "\nrows_per_second = 100";
    let mut engine = rig.spawn_command("run --until current");
    engine.logs("running");

    // If another task meets the limit first, the readers take turns with the open connections and log nothing. The lock
    // keeps those connections busy, so a reader must ask for another one.
    let mut locker = server.session().unwrap();
    locker.sql("LOCK TABLES st_few.a WRITE, st_few.b WRITE, st_few.c WRITE").unwrap();
    rig.succeeds(&["set", "rows_per_second=0"]);
    engine.logs("the source allows no more connections; the snapshot continues with fewer readers");
    locker.sql("UNLOCK TABLES").unwrap();

    let output = engine.finish(rig.timeout).expect(0, &["max_user_connections"]);
    assert!(output.stderr.matches("cannot read a snapshot chunk").count() < 5, "{}", output.stderr);
    for (table, rows) in [("a", 20000), ("b", 20000), ("c", 3)] {
        assert_eq!(rig.row_count("up_st_few", table), rows, "{table}");
    }
}
