//! `partition`, and tables that a user has created with further key columns.

use std::collections::BTreeSet;

use millstream_tests::rig::{Rig, assert_says, report, rigs};
use millstream_tests::server;

use super::layout::{comments, shown};

const TABLE: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, created DATETIME NOT NULL, v INT COMMENT 'a\\\\b 值') COMMENT 'it''s';
    INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 60)
    SELECT i, '2024-01-15' + INTERVAL i % 3 MONTH, i FROM n;";

fn partition(rig: &mut Rig, table: &str, settings: &str) {
    rig.sink = format!("[[table]]\nmatch = \"{}.{table}\"\n{settings}", rig.database);
}

const MONTHLY: &str = "partition = { by = \"created\", every = \"month\" }";

#[track_caller]
fn assert_each_once(rig: &Rig) {
    let ids = rig.sim().sql(&format!("SELECT id FROM {}.t", rig.up)).unwrap_or_default();
    assert_eq!(ids.len(), ids.iter().collect::<BTreeSet<_>>().len(), "{ids:?}");
}

/// Rows move twice in one transaction, and back, while their snapshot runs and the engine is killed.
fn rows_move(rig: &mut Rig) {
    rig.snapshot = "chunk_rows = 5\nrows_per_second = 30\nworkers = 1".to_owned();
    let shift = |months: i32, every: i32| {
        format!("UPDATE t SET created = created + INTERVAL {months} MONTH WHERE id % {every} = 0;")
    };
    for rows in [20, 45] {
        let mut engine = rig.start();
        rig.source_sql(&format!("BEGIN; {} {} COMMIT; {}", shift(1, 2), shift(5, 2), shift(-6, 4)));
        rig.source_sql(&format!(
            "BEGIN; {} {} COMMIT; UPDATE t SET id = -id, created = '2023-03-03' WHERE id = {rows}",
            shift(1, 3),
            shift(-1, 3)
        ));
        engine.wait_until("progress", || {
            assert_each_once(rig);
            rig.row_count(&rig.up, "t") >= rows
        });
        engine.kill9().unwrap();
    }
    rig.snapshot.clear();
    rig.source_sql(&format!("{} DELETE FROM t WHERE id = 6", shift(2, 5)));
    rig.ends_equal(&["t"]);
    assert_each_once(rig);
}

#[test(quick)]
fn a_row_whose_partition_value_changes_exists_once_and_the_layout_survives_truncate_and_rebuilds() {
    for mut rig in rigs("part_moves", TABLE) {
        let settings = "indexes = [\"INDEX by_v (v) USING INVERTED\"]\nproperties.compression = \"zlib\"";
        partition(&mut rig, "t", &format!("{MONTHLY}\n{settings}"));
        rows_move(&mut rig);
        assert_eq!(rig.append_faults(&rig.server.endpoint(), "part_moves", "t"), [""; 0]);
        assert_says(&shown(&rig, &rig.log, "t"), &["DUPLICATE KEY(`_ms_seq`)", "date_trunc(`created`, 'month')"]);
        let insert = "INSERT INTO t VALUES (1, '2020-01-01', 1), (2, '2021-01-01', 2)";
        for (change, column) in [
            (format!("TRUNCATE t; {insert}"), "created"),
            ("SET sql_mode = ''; ALTER TABLE t MODIFY id BIGINT".to_owned(), "created"),
            ("ALTER TABLE t MODIFY id BIGINT UNSIGNED".to_owned(), "created"),
            ("ALTER TABLE t RENAME COLUMN created TO made; UPDATE t SET made = '2022-02-02'".to_owned(), "made"),
        ] {
            rig.source_sql(&change);
            rig.run();
            assert_eq!(rig.differences("t"), [""; 0], "{change}");
            assert_each_once(&rig);
            let (key, by) = (format!("UNIQUE KEY(`id`, `{column}`)"), format!("date_trunc(`{column}`, 'month')"));
            assert_says(&shown(&rig, &rig.up, "t"), &[&key, &by, "HASH(`id`)", "by_v", "ZLIB"]);
            assert_eq!(comments(&rig, &rig.up), ["it's", "", "", "a\\b 值"]);
        }
    }
}

#[test]
fn a_table_with_further_key_columns_is_adopted_and_its_stale_rows_are_found() {
    for mut rig in rigs("part_own", TABLE) {
        rig.appends = false;
        rig.sim().sql(&format!("CREATE DATABASE {}", rig.up)).unwrap();
        for (table, key) in [
            ("t", "id INT NOT NULL, created DATETIME NOT NULL"),
            ("later", "created DATETIME NOT NULL, id INT NOT NULL"),
        ] {
            let names = key.split(", ").map(|column| column.split(' ').next().unwrap()).collect::<Vec<_>>().join(", ");
            rig.sim().sql(&format!(
                "CREATE TABLE {}.{table} ({key}, v INT NULL) UNIQUE KEY({names}) AUTO PARTITION BY RANGE (date_trunc(created, \
                 'month')) () DISTRIBUTED BY HASH(id) BUCKETS 1 PROPERTIES ('replication_num' = '1', \
                 'function_column.sequence_type' = 'bigint')", rig.up
            )).unwrap();
        }
        rows_move(&mut rig);
        rig.source_sql("CREATE TABLE later LIKE t; INSERT INTO later SELECT * FROM t");
        rig.ends_equal(&["later"]);
        rig.source_sql("UPDATE later SET created = '2019-09-09' WHERE id < 9");
        rig.ends_equal(&["later"]);
        assert_eq!(rig.row_count(&rig.up, "later"), 59);

        let plant = format!(
            "INSERT INTO {0}.t (id, created, v, __DORIS_SEQUENCE_COL__) SELECT id, '2001-01-01', v, 1 FROM {0}.t WHERE id = 7",
            rig.up
        );
        let mut engine = rig.start();
        for command in [&["verify", "--repair"][..], &["resync", "part_own.t"]] {
            rig.sim().sql(&plant.replace("2001", if command[0] == "verify" { "2001" } else { "2002" })).unwrap();
            assert_eq!(rig.row_count(&rig.up, "t"), 60);
            let output = rig.command(command);
            assert_eq!(
                output.exit.code,
                if command[0] == "verify" { 3 } else { 0 },
                "{}{}",
                output.stdout,
                output.stderr
            );
            engine.wait_until("removal", || rig.row_count(&rig.up, "t") == 59);
        }
        rig.stop_when_equal(engine, &["t", "later"]);
    }
}

#[test]
fn null_a_zero_date_and_too_many_partitions_are_reported_and_other_tables_continue() {
    let tables = "CREATE TABLE n (id INT PRIMARY KEY, paid DATE, v INT); INSERT INTO n VALUES (1, NULL, 1), (2, '2024-02-02', 2);
        CREATE TABLE z (id INT PRIMARY KEY, day DATE NOT NULL, KEY (day)); CREATE TABLE many LIKE z; CREATE TABLE plain (id INT PRIMARY KEY)";
    for mut rig in rigs("part_limits", tables) {
        rig.appends = false;
        for (table, by, message) in [
            ("n", "paid", "columns.day = \"coalesce(date(paid), '9999-01-01')\""),
            ("n", "v", "is not a DATE, DATETIME or TIMESTAMP"),
            ("n", "nope", "has no column \"nope\""),
            ("*", "nope", "no target of a table that matches"),
        ] {
            partition(&mut rig, table, &format!("partition = {{ by = \"{by}\", every = \"day\" }}"));
            let output = rig.run();
            assert_eq!(output.exit.code, 2, "{}", output.stderr);
            assert_says(&output.stderr, &["table[0].partition", message]);
        }
        let remedy = "[[table]]\nmatch = \"part_limits.n\"\ncolumns.day = \"coalesce(date(paid), '9999-01-01')\"";
        partition(&mut rig, "*", &format!("partition = {{ by = \"day\", every = \"day\" }}\n{remedy}"));
        rig.run_well();
        rig.source_sql(
            "SET sql_mode = ''; INSERT INTO z VALUES (1, '0000-00-00'); SET sql_mode = DEFAULT;
             INSERT INTO many WITH RECURSIVE s (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM s WHERE i < 45)
             SELECT a.i * 46 + b.i, '2010-01-01' + INTERVAL a.i * 46 + b.i DAY FROM s a, s b ORDER BY 1;
             UPDATE n SET paid = '2024-03-03' WHERE id = 1; INSERT INTO plain VALUES (1)",
        );
        let output = rig.run();
        let quarantined = report(&output)["quarantined"].as_array().unwrap().clone();
        let reason = |table: &str| {
            quarantined.iter().find(|q| q["source"] == format!("part_limits.{table}")).unwrap()["reason"].to_string()
        };
        assert_says(&reason("z"), &["the date is zero or invalid"]);
        assert_says(&reason("many"), &["max_auto_partition_num", "longer period"]);
        assert_eq!(quarantined.len(), 2);
        rig.source_sql("INSERT INTO many VALUES (-1, '2010-01-01'); INSERT INTO plain VALUES (2)");
        let output = rig.run();
        assert_eq!(rig.differences("n").len() + rig.differences("plain").len(), 0, "{}", output.stderr);
        assert_eq!((rig.row_count(&rig.up, "n"), rig.columns("n")), (2, "id day paid v".to_owned()));
        let checked = rig.command(&["check"]);
        assert_says(&(checked.stdout + &checked.stderr), &["part_limits.many.day span about 2115 days"]);
    }
}

#[test]
fn another_partition_setting_copies_an_upsert_target_and_survives_a_kill() {
    for mut rig in rigs("part_change", TABLE) {
        rig.run_well();
        let history = shown(&rig, &rig.log, "t");
        for (settings, key, by) in [
            (MONTHLY, "`id`, `created`", Some("month")),
            (&MONTHLY.replace("month", "year"), "`id`, `created`", Some("year")),
            ("", "`id`", None),
        ] {
            partition(&mut rig, "t", settings);
            assert_says(
                &rig.succeeds(&["check"]).stdout,
                &["up_part_change.t keeps its rows, which are copied inside Doris", "the partitions"],
            );
            let mut engine = rig.start();
            rig.source_sql("UPDATE t SET created = created + INTERVAL 7 MONTH WHERE id % 2 = 0");
            engine.kill9().unwrap();
            assert_eq!(rig.row_count(&rig.up, "t"), 60);
            rig.ends_equal(&["t"]);
            assert_each_once(&rig);
            let table = shown(&rig, &rig.up, "t");
            assert_says(&table, &[&format!("UNIQUE KEY({key})")]);
            assert_eq!(table.split_once("date_trunc(`created`, '").and_then(|(_, rest)| rest.split('\'').next()), by);
        }
        assert_eq!(shown(&rig, &rig.log, "t"), history);
        assert_eq!(rig.append_faults(&rig.server.endpoint(), "part_change", "t"), [""; 0]);
    }
}

#[test]
fn rows_of_expired_partitions_are_omitted_and_a_load_into_many_partitions_is_logged() {
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, day DATE NOT NULL);
        INSERT INTO t WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 119)
        SELECT i, UTC_DATE() - INTERVAL i DAY FROM n";
    for mut rig in rigs(server::database(), tables) {
        rig.appends = false;
        let retention = "properties.partition.retention_count = 30";
        let command = |rig: &Rig, args: &[&str]| rig.command(args);
        partition(&mut rig, "t", retention);
        assert_says(&command(&rig, &["check"]).stderr, &["partition.retention_count needs the setting"]);
        partition(&mut rig, "t", &format!("partition = {{ by = \"day\", every = \"day\" }}\n{retention}"));
        rig.run_well();
        rig.source_sql("UPDATE t SET id = id + 1000");
        assert_says(&rig.run_well().stderr, &["a load touches more than 100 partitions", "at_least=120"]);

        let lose = |condition: &str| rig.sql(&format!("DELETE FROM {}.t WHERE {condition}", rig.up)).unwrap();
        lose("id > 1040");
        let engine = rig.start();
        assert_says(&rig.succeeds(&["verify", "--json"]).stdout, &["\"omitted\":79"]);
        lose("id = 1020");
        assert_eq!(command(&rig, &["verify", "--repair"]).exit.code, 3);
        rig.stop_when_equal(engine, &[]);
        assert_eq!(rig.row_count(&rig.up, "t"), 41);
    }
}
