//! Statements that the server accepts, and whose binlog differs from what the catalog suggests.

use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, ServerOptions};

/// A pipeline on a MariaDB whose binlog has no column names, as by default.
fn on_mariadb(tables: &str) -> Option<Rig> {
    let server = server::lease_with(ServerOptions::new().flavor(Flavor::Mariadb1011).full_row_metadata(false))?;
    Rig::create(server, server::database(), tables)
}

/// Runs `statements`, and fails unless both targets of each table get their changes without a snapshot.
#[track_caller]
fn assert_flows(rig: &Rig, statements: &str, tables: &[&str]) {
    rig.source_sql(statements);
    let output = rig.run_well();
    assert_eq!(output.json()["snapshot_rows"], 0, "{statements}: {}", output.stderr);
    rig.assert_tables_exact(tables);
}

#[test]
fn outer_joins_in_deletes_and_updates_are_ordinary_changes() {
    let tables = "CREATE TABLE post (id INT PRIMARY KEY, v INT NOT NULL);
        CREATE TABLE note (id INT PRIMARY KEY, post INT NOT NULL, body VARCHAR(9) NOT NULL);
        INSERT INTO post VALUES (1, 0), (2, 0), (3, 0), (4, 0);
        INSERT INTO note VALUES (1, 1, 'a'), (2, 2, 'b'), (3, 3, 'c')";
    let Some(rig) = on_mariadb(tables) else { return };
    rig.run_well();

    for statement in [
        "DELETE post, note FROM post LEFT JOIN note ON note.post = post.id WHERE post.id = 1",
        "DELETE post, note FROM note RIGHT JOIN post ON note.post = post.id WHERE post.id = 4",
        "UPDATE post LEFT JOIN note ON note.post = post.id SET v = 1, body = 'x', note.id = note.id + 10",
    ] {
        assert_flows(&rig, statement, &["post", "note"]);
    }
    assert_eq!(rig.query("SELECT id, body FROM up_$db.note"), ["12 x", "13 x"]);
}

#[test]
fn a_hidden_hash_column_comes_and_goes_without_a_rebuild() {
    let changes = [
        ("url VARCHAR(2000)", "ALTER TABLE $t ADD UNIQUE long_key (url)"),
        ("url TEXT NOT NULL", "CREATE UNIQUE INDEX long_key ON $t (url)"),
        ("url VARCHAR(9)", "ALTER TABLE $t ADD UNIQUE long_key (url) USING HASH"),
        ("url VARCHAR(200), UNIQUE long_key (url)", "ALTER TABLE $t MODIFY url VARCHAR(2000)"),
        ("url TEXT, UNIQUE long_key (url)", "ALTER TABLE $t ADD more TEXT UNIQUE"),
    ];
    let names = ["a", "b", "c", "d", "e"];
    let in_each = |statements: &dyn Fn(&str, &str) -> String| -> String {
        let of_table = |(name, (columns, change))| statements(columns, change).replace("$t", name) + ";\n";
        names.into_iter().zip(changes).map(of_table).collect()
    };

    let create = in_each(&|columns, _| {
        format!("CREATE TABLE $t (id INT PRIMARY KEY, {columns}) CHARSET utf8mb4; INSERT INTO $t VALUES (1, 'a')")
    });
    let Some(rig) = on_mariadb(&create) else { return };
    rig.run_well();

    assert_flows(&rig, &in_each(&|_, change| format!("{change}; INSERT INTO $t SET id = 2, url = 'b'")), &names);
    assert_flows(&rig, &in_each(&|_, _| "UPDATE $t SET url = 'c' WHERE id = 2".to_owned()), &names);
    rig.source_sql(&in_each(&|_, _| {
        "ALTER TABLE $t ADD n BIGINT; UPDATE $t SET n = 5; DROP INDEX long_key ON $t; DELETE FROM $t WHERE id = 1"
            .to_owned()
    }));
    assert_eq!(rig.run_well().json()["snapshot_rows"], 0);
    rig.assert_tables_equal(&names);
    assert_eq!(names.map(|name| rig.history(name)), ["r1 c2 u2 u1 u2 d1"; 5]);

    // Another column is no hash column.
    rig.source_sql("SET sql_log_bin = 0; ALTER TABLE a ADD x INT; SET sql_log_bin = 1; UPDATE a SET x = 1");
    assert!(rig.run().stderr.contains("do not match its known schema"));
}

#[test]
fn a_two_digit_year_has_four_digits_in_snapshots_and_changes() {
    let tables = "SET sql_mode = ''; CREATE TABLE t (id INT PRIMARY KEY, y YEAR(2), wide YEAR);
        INSERT INTO t VALUES (1, 1999, 1999), (2, 2000, 0), (3, 1950, NULL), (4, 3000, 2155);
        CREATE TABLE k (y YEAR(2) PRIMARY KEY, v INT); INSERT INTO k VALUES (1950, 0), (1999, 0), (2000, 0), (2050, 0)";
    let Some(mut rig) = on_mariadb(tables) else { return };
    rig.snapshot = "chunk_rows = 1".to_owned();
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.run_well();
    let years = ["0 2155", "1950 NULL", "1999 1999", "2000 0"];
    assert_eq!(rig.query("SELECT y, wide FROM up_$db.t"), years);

    rig.source_sql("UPDATE t SET id = id + 10; UPDATE k SET v = 1");
    rig.succeeds(&["run", "--until", "current", "--verify"]);
    assert_eq!(rig.query("SELECT y, wide FROM up_$db.t"), years);
    assert_eq!(rig.query("SELECT y, v FROM up_$db.k"), ["1950 1", "1999 1", "2000 1", "2050 1"]);
}

#[test]
fn a_versioned_table_that_adds_its_partitions_needs_no_command() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME INTERVAL 1 DAY AUTO;
        INSERT INTO t VALUES (1, 0); CREATE TABLE other (id INT PRIMARY KEY)";
    let Some(mut rig) = on_mariadb(tables) else { return };
    rig.appends = false;
    rig.run_well();

    let after_a_row =
        "BEGIN; INSERT INTO other SET id = $day; DELETE FROM t WHERE id = 0; INSERT INTO t SET id = -$day; COMMIT";
    let statements = [
        "UPDATE t SET v = 1 WHERE id = 0",
        after_a_row,
        after_a_row,
        "SET binlog_format = STATEMENT; UPDATE t SET v = 7; SET binlog_format = ROW",
    ];
    for (day, statement) in (2..).zip(statements) {
        let statement = statement.replace("$day", &day.to_string());
        rig.source_sql(&format!(
            "SET timestamp = UNIX_TIMESTAMP() + {day} * 86400; {statement}; INSERT INTO t SET id = {day}"
        ));
        rig.run_well();
        assert_eq!(
            rig.query("SELECT id, v FROM up_$db.t").len(),
            rig.source_sql("SELECT id FROM t").len(),
            "{statement}"
        );
    }
    assert_eq!(rig.query("SELECT id FROM up_$db.t WHERE v = 7"), ["-3", "-4", "1", "2", "3", "4"]);
    rig.assert_tables_equal(&["other"]);
}

#[test]
fn archiving_a_partition_reads_the_table_only_if_it_gets_rows() {
    let partitions = Vec::from_iter((1..=5).map(|n| format!("PARTITION p{n} VALUES LESS THAN ({n}0)"))).join(", ");
    let tables = format!(
        "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY RANGE (id) ({partitions});
         INSERT INTO t VALUES (1), (11), (21), (31), (41)"
    );
    let Some(mut rig) = on_mariadb(&tables) else { return };
    rig.appends = false;
    rig.tables = vec!["$db.t".to_owned()];
    rig.run_well();

    let create = "CREATE OR REPLACE TABLE old LIKE t; ALTER TABLE old REMOVE PARTITIONING";
    for statements in [
        &format!("{create}; ALTER TABLE t EXCHANGE PARTITION p1 WITH TABLE old; ALTER TABLE t DROP PARTITION p1"),
        "INSERT INTO old VALUES (2); TRUNCATE old; ALTER TABLE t EXCHANGE PARTITION p2 WITH TABLE old",
        "ALTER TABLE t CONVERT PARTITION p3 TO TABLE older",
    ] {
        rig.source_sql(statements);
        assert_eq!(rig.run_well().json()["snapshot_rows"], 0, "{statements}");
    }

    for (id, fill) in [
        (32, "INSERT INTO old VALUES (32)"),
        (33, "SET binlog_format = STATEMENT; INSERT INTO old VALUES (33)"),
        (34, "CREATE OR REPLACE TABLE old (id INT PRIMARY KEY) SELECT 34 AS id"),
        (35, "CREATE TABLE a LIKE old; INSERT INTO a VALUES (35); RENAME TABLE old TO b, a TO old"),
        (35, "ALTER TABLE t EXCHANGE PARTITION p4 WITH TABLE old"),
    ] {
        rig.source_sql(&format!("{create}; {fill}; ALTER TABLE t EXCHANGE PARTITION p4 WITH TABLE old"));
        assert_eq!(rig.run_well().json()["snapshot_rows"], 2, "{fill}");
        assert!(rig.query("SELECT id FROM up_$db.t").contains(&id.to_string()), "{fill}");
    }
    assert_eq!(["t", "t_ms_dropped"].map(|table| rig.row_count(&rig.up, table)), [2, 8]);
}

#[test]
fn check_names_the_keys_that_can_collide_in_doris() {
    let tables = "CREATE TABLE names (name VARCHAR(9) PRIMARY KEY, note VARCHAR(9)) CHARSET cp932;
        CREATE TABLE kinds (kind ENUM('', 'a') PRIMARY KEY);
        CREATE TABLE safe (name VARCHAR(9), day DATE, PRIMARY KEY (name, day)) CHARSET latin1";
    let Some(mut rig) = on_mariadb(tables) else { return };
    let warnings = |rig: &Rig| rig.succeeds(&["check"]).stdout.matches("two keys can become one").count();
    rig.expect("check", 0, "cp932 has two codes for some characters: $db.names.name. Such");
    rig.expect("check", 0, "a label is empty or repeated: $db.kinds.kind. Such");
    assert_eq!(warnings(&rig), 2);

    rig.sink = "on_invalid_date = \"epoch\"".to_owned();
    rig.expect("check", 0, "the same value: $db.safe.day. Such");
    rig.upserts = false;
    assert_eq!(warnings(&rig), 0);
}
