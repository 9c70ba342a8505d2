//! Generated columns on MariaDB 11, which does not write them to the binlog, and virtual ones with wrong values in it.

use millstream_tests::rig::{Rig, assert_says};
use millstream_tests::server::{self, Flavor};

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, net INT, total INT AS (net * 2) VIRTUAL);
                     INSERT INTO t (id, net) VALUES (1, 1), (2, 2);";

fn rig(database: &str) -> Option<Rig> {
    Rig::create(server::lease_of(Flavor::Mariadb118)?, database, TABLE)
}

fn omitted(table: &str, columns: &str) -> String {
    format!(
        "{table} are not replicated, because this server omits them from the binlog or can log wrong values: {columns}."
    )
}

fn values(rig: &Rig, table: &str) -> Vec<String> {
    let rows = rig.rows(&rig.up, table).into_iter();
    rows.map(|row| Vec::from_iter(row.into_iter().map(Option::unwrap_or_default)).join(" ")).collect()
}

#[test]
fn generated_columns_are_omitted_with_a_warning() {
    let Some(rig) = rig("gc_omit") else { return };
    assert_says(&rig.command(&["check"]).stdout, &[&omitted("gc_omit.t", "total")]);
    assert_says(&rig.run_well().stderr, &[&omitted("gc_omit.t", "total")]);

    rig.source_sql("ALTER TABLE t ADD tax INT AS (net + 1) STORED; UPDATE t SET net = 5 WHERE id = 1");
    assert_says(&rig.run_well().stderr, &[&omitted("gc_omit.t", "total, tax")]);
    assert_eq!(values(&rig, "t"), ["1 5", "2 2"]);

    // A renamed column stays omitted, and a new table's columns are omitted too.
    rig.source_sql(
        "ALTER TABLE t RENAME COLUMN total TO gross; CREATE TABLE u LIKE t; INSERT INTO u (id, net) VALUES (1, 1)",
    );
    rig.run_well();
    rig.source_sql("UPDATE t SET net = 6 WHERE id = 2; UPDATE u SET net = 7");
    assert_says(&rig.run_well().stderr, &[&omitted("gc_omit.u", "gross, tax")]);
    assert_eq!(values(&rig, "u"), ["1 7"]);
    assert_eq!(rig.history("t"), "r1 r2 t u1 r1 r2 u2");
    rig.expect("run --until current --verify", 0, "");

    // A column that is no longer generated is replicated, with its old values.
    rig.source_sql("ALTER TABLE t MODIFY tax INT");
    rig.run_well();
    assert_eq!(values(&rig, "t"), ["1 5 6", "2 6 7"]);
}

#[test]
fn a_generated_column_that_is_needed_is_never_omitted() {
    let Some(mut rig) = rig("gc_need") else { return };
    rig.appends = false;
    let needed = "match = \"gc_need.t\", exclude = [\"total\"]";

    rig.top = "[[table]]\nmatch = 'gc_need.t'\nfilter = 'total > 2'".to_owned();
    assert_says(&rig.run_well().stderr, &[needed]);
    assert_eq!(values(&rig, "t"), ["2 2 4"]);

    // A new pipeline without the filter finds the column in Doris.
    rig.top = String::new();
    rig.sink = "on_existing = 'truncate'".to_owned();
    rig.begin_anew();
    assert_says(&rig.run_well().stderr, &[needed]);
    assert_eq!(values(&rig, "t"), ["1 1 2", "2 2 4"]);

    rig.source_sql("UPDATE t SET net = 5");
    rig.run_well();
    assert_eq!(values(&rig, "t"), ["1 5 10", "2 5 10"]);

    // A filter on the column sees the new value.
    rig.top = "[[table]]\nmatch = 'gc_need.t'\nfilter = 'total > 2'".to_owned();
    rig.run_well();
    rig.source_sql("UPDATE t SET net = 1 WHERE id = 1; UPDATE t SET net = 7 WHERE id = 2");
    rig.run_well();
    assert_eq!(values(&rig, "t"), ["2 7 14"]);
}

#[test]
fn check_says_that_a_needed_generated_column_stops_an_atomic_database() {
    let Some(mut rig) = rig("gc_atomic") else { return };
    rig.appends = false;
    rig.top = "[[table]]\nmatch = 'gc_atomic.t'\nfilter = 'total > 2'".to_owned();
    rig.expect("check", 0, "Each updated row is therefore read again from the source");

    rig.top += "\n[[database]]\nname = 'up_gc_atomic'\natomic = true";
    rig.expect("check", 0, "stops the run, because the database up_gc_atomic is atomic");
    rig.run_well();
    rig.source_sql("UPDATE t SET net = 5");
    assert_says(&rig.run().stderr, &["does not write the generated column total"]);
    assert_eq!(values(&rig, "t"), ["2 2 4"]);
}

#[test]
fn a_dropped_column_that_returns_as_a_generated_one_is_omitted() {
    let Some(rig) = rig("gc_return") else { return };
    rig.source_sql("ALTER TABLE t ADD tax INT DEFAULT 3");
    rig.run_well();

    rig.source_sql("ALTER TABLE t DROP tax; ALTER TABLE t ADD tax INT AS (net + 1) STORED");
    assert_says(&rig.run_well().stderr, &[&omitted("gc_return.t", "total, tax")]);
    rig.source_sql("UPDATE t SET net = 5 WHERE id = 1");
    rig.run_well();
    assert_eq!(rig.query("SELECT id, net FROM up_$db.t"), ["1 5", "2 2"]);
    assert_eq!(rig.query("SELECT tax FROM log_$db.t WHERE tax IS NOT NULL"), ["3", "3"]);

    // A new description of the table finds the kept column in Doris.
    rig.expect("resync --rebuild $db.t", 0, "");
    rig.run_well();
    rig.source_sql("UPDATE t SET net = 6 WHERE id = 2");
    rig.expect("run --until current --verify", 0, "");
    assert_eq!(rig.query("SELECT id, net FROM up_$db.t"), ["1 5", "2 6"]);
}

#[test]
fn a_virtual_column_of_an_auto_increment_column_is_omitted_or_named() {
    let tables = "CREATE TABLE t (label VARCHAR(20) AS (CONCAT('ORD-', id)), id INT AUTO_INCREMENT PRIMARY KEY, v INT,
            size INT AS (LENGTH(label)), luck DOUBLE AS (RAND()), twice INT AS (v * 2));
        CREATE TABLE kept (id INT AUTO_INCREMENT PRIMARY KEY, next INT AS (id + 1));
        INSERT INTO t (v) VALUES (1)";
    let Some(server) = server::lease_of(Flavor::Mariadb1011) else { return };
    let Some(mut rig) = Rig::create(server, "gc_auto", tables) else { return };
    rig.top = "[[table]]\nmatch = 'gc_auto.kept'\nfilter = 'next > 0'".to_owned();
    let warnings = [&*omitted("gc_auto.t", "label, size, luck"), "match = \"gc_auto.kept\", exclude = [\"next\"]"];
    assert_says(&rig.expect("check", 0, ""), &warnings);
    assert_says(&rig.run_well().stderr, &warnings);

    rig.source_sql(
        "ALTER TABLE t ADD next BIGINT AS (`ID` + 1) VIRTUAL, ADD tag VARCHAR(20) AS (CONCAT('id', v)) VIRTUAL;
         CREATE TABLE u LIKE t; INSERT INTO t (v) VALUES (2)",
    );
    assert_says(&rig.run_well().stderr, &[&omitted("gc_auto.t", "label, size, luck, next")]);
    rig.source_sql("INSERT INTO u (v) VALUES (3); UPDATE t SET v = 4 WHERE id = 1");
    rig.expect("run --until current --verify", 0, "");
    assert_eq!(values(&rig, "t"), ["1 4 8 id4", "2 2 4 id2"]);
    assert_eq!(values(&rig, "u"), ["1 3 6 id3"]);
}

#[test]
fn a_virtual_column_that_depends_on_the_time_zone_is_omitted() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP NULL, h INT AS (HOUR(ts)) VIRTUAL,
        tag VARCHAR(20) AS (CONCAT('it''s ts ', id)) VIRTUAL)";
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(rig) = server::lease_of(flavor).and_then(|server| Rig::create(server, "gc_zone", tables)) else {
            continue;
        };
        assert_says(&rig.run_well().stderr, &[&omitted("gc_zone.t", "h")]);

        rig.source_sql("SET time_zone = '+08:00'; INSERT INTO t (id, ts) VALUES (1, '2024-01-01 10:00:00')");
        rig.expect("run --until current --verify", 0, "");
        assert_eq!(values(&rig, "t"), ["1 2024-01-01 02:00:00 it's ts 1"]);
    }
}

const HOURS: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMP NULL, h INT AS (HOUR(ts)) VIRTUAL, n INT AS (id + 1) VIRTUAL);
    INSERT INTO t (id, ts) VALUES (1, NULL)";
const IN_SHANGHAI: &str = "SET time_zone = '+08:00'; INSERT INTO t (id, ts) VALUES (2, '2024-01-01 10:00:00')";

#[test]
fn a_replicated_virtual_column_leaves_its_targets_once_no_setting_uses_it() {
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(mut rig) = server::lease_of(flavor).and_then(|server| Rig::create(server, "gc_left", HOURS)) else {
            continue;
        };
        rig.top = "[[table]]\nmatch = 'gc_left.t'\ncolumns.h = 'h'".to_owned();
        rig.run_well();
        assert_eq!(rig.columns("t"), "id ts h n");

        rig.top.clear();
        rig.source_sql(IN_SHANGHAI);
        assert_says(&rig.expect("check", 0, ""), &[&omitted("gc_left.t", "h")]);
        assert_says(&rig.run_well().stderr, &[&omitted("gc_left.t", "h")]);
        rig.expect("run --until current --verify", 0, "");
        assert_eq!(values(&rig, "t"), ["1  2", "2 2024-01-01 02:00:00 3"]);
    }
}

#[test]
fn a_virtual_column_that_begins_to_depend_on_the_time_zone_is_omitted() {
    let Some(rig) = server::lease_of(server::mysql()).and_then(|server| Rig::create(server, "gc_later", HOURS)) else {
        return;
    };
    rig.run_well();
    rig.go_live();

    rig.source_sql("ALTER TABLE t MODIFY n INT AS (HOUR(ts) + 1) VIRTUAL");
    rig.source_sql(IN_SHANGHAI);
    rig.catch_up(&[]);
    assert_eq!(values(&rig, "t"), ["1 ", "2 2024-01-01 02:00:00"]);
    rig.logs(&omitted("gc_later.t", "h, n"));
}

#[test]
fn a_virtual_column_that_depends_on_the_time_zone_is_a_key_only_on_request() {
    let table = "CREATE TABLE t (id INT NOT NULL, ts TIMESTAMP NOT NULL DEFAULT '2024-01-01 05:00:00',
            h INT AS (HOUR(ts)) VIRTUAL NOT NULL, UNIQUE KEY hourly (id, h));
        SET time_zone = '+08:00'; INSERT INTO t (id, ts) VALUES (1, '2024-01-01 09:00:00')";
    for first_key in ["", "[[table]]\nmatch = 'gc_key.t'\nkey = ['id', 'h']"] {
        let Some(mut rig) = server::lease_of(server::mysql()).and_then(|server| Rig::create(server, "gc_key", table))
        else {
            return;
        };
        rig.source_sql("GRANT LOCK TABLES ON gc_key.* TO repl");
        rig.appends = false;
        rig.top = first_key.to_owned();
        rig.run_well();

        rig.top.clear();
        rig.run_well();
        rig.source_sql(&format!("{IN_SHANGHAI}; DELETE FROM t WHERE id = 1"));
        rig.expect("run --until current --verify", 0, "");
        assert_eq!(rig.query("SELECT id, ts FROM up_$db.t"), ["2 2024-01-01 02:00:00"]);
        assert!(!rig.columns("t").split(' ').any(|column| column == "h"));
        rig.source_sql("DROP DATABASE gc_key");
    }
}

#[test]
fn a_virtual_column_is_omitted_only_once_its_input_is_a_timestamp() {
    let table = "CREATE TABLE t (id INT PRIMARY KEY, ts DATETIME, gone TIMESTAMP NULL,
        month CHAR(7) AS (DATE_FORMAT(ts, '%Y-%m')) VIRTUAL, alive INT AS (IF(gone IS NULL, 1, 0)) VIRTUAL)";
    for flavor in [server::mysql(), Flavor::Mariadb1011] {
        let Some(rig) = server::lease_of(flavor).and_then(|server| Rig::create(server, "gc_input", table)) else {
            continue;
        };
        rig.go_live();
        rig.source_sql("INSERT INTO t (id, ts) VALUES (1, '2024-01-01 05:00:00')");
        rig.catch_up(&[]);
        assert_eq!(values(&rig, "t"), ["1 2024-01-01 05:00:00  2024-01 1"]);

        rig.source_sql("SET time_zone = '+00:00'; ALTER TABLE t MODIFY ts TIMESTAMP NULL");
        rig.logs(&omitted("gc_input.t", "month"));
        rig.catch_up(&[]);
        assert_eq!(rig.columns("t"), "id ts gone alive");
    }
}

#[test]
fn an_omitted_column_is_named_at_each_start_and_rejected_in_an_existing_table() {
    let Some(rig) = server::lease_of(server::mysql()).and_then(|server| Rig::create(server, "gc_named", HOURS)) else {
        return;
    };
    rig.run_well();
    // The catalog now shows a reliable column, as it does for some that an earlier build has omitted.
    rig.source_sql("SET sql_log_bin = 0; ALTER TABLE t MODIFY h INT AS (id + 2) VIRTUAL");
    assert_says(&rig.expect("check", 0, ""), &[&omitted("gc_named.t", "h")]);

    rig.sim().sql("ALTER TABLE up_gc_named.t ADD COLUMN h INT").unwrap();
    assert_says(&rig.command(&["check"]).text(), &["`h` is omitted because the binlog has no reliable values"]);
}

#[test]
fn a_running_pipeline_omits_a_new_column_that_reads_the_clock() {
    let Some(rig) = server::lease_of(Flavor::Mariadb1011).and_then(|server| Rig::create(server, "gc_clock", HOURS))
    else {
        return;
    };
    rig.go_live();

    rig.source_sql(
        "ALTER TABLE t ADD tick INT AS (SECOND(NOW())) VIRTUAL, ADD known INT AS (ISNULL(ts)) VIRTUAL,
             MODIFY n INT AS (id + UNIX_TIMESTAMP()) VIRTUAL",
    );
    rig.catch_up(&[]);
    assert_eq!(rig.columns("t"), "id ts known");
}
