//! Rows change while a rebuild has frozen the old table. Only those that a partition statement removes are saved.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, rigs};

use super::{fixture, prepared, ranges, select, select_dated, tables};

/// Doris cannot select these partitions. The rows 1 to 4 are in `a`, and 11 to 15 in `b`.
fn unselectable(key: &str) -> String {
    format!(
        "CREATE TABLE t (id INT, v INT DEFAULT 0, k VARCHAR(9) DEFAULT '', PRIMARY KEY ({key}))
         PARTITION BY RANGE (ABS(id)) (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN MAXVALUE);
         INSERT INTO t (id) VALUES (1), (2), (3), (4), (11), (12), (13), (14), (15);"
    )
}

/// Loads three dropped keys again, and changes four rows of the other partition.
const CHANGES: [&str; 2] = [
    "INSERT INTO t (id, v) VALUES (1, 0), (2, 1), (3, 1); UPDATE t SET v = 1 WHERE id = 11; DELETE FROM t WHERE id IN (12, 13)",
    "UPDATE t SET v = 2 WHERE id = 2; DELETE FROM t WHERE id = 3; INSERT INTO t (id, v) VALUES (13, 1);
     UPDATE t SET id = 16 WHERE id = 14",
];

#[track_caller]
fn assert_saved(rig: &Rig, rows: &str) {
    rig.assert_tables_equal(&["t"]);
    assert_eq!(select(rig, "id, v", "t_ms_dropped"), rows);
    assert_eq!(select(rig, "id, v", "t_ms_dropped WHERE _ms_may_be_deleted = 0"), rows);
    assert_eq!(tables(rig), ["t", "t_ms_dropped"]);
}

fn work_tables(rig: &Rig) -> Vec<String> {
    tables(rig).into_iter().filter(|name| name.starts_with("ms_new_")).collect()
}

/// Waits until the key log has this many rows, and returns its name.
fn await_key_log(rig: &Rig, rows: usize) -> String {
    let is_it = |name: &String| rig.query(&format!("SELECT _ms_op FROM up_$db.{name}")).len() == rows;
    rig.until("the key log", || work_tables(rig).iter().any(is_it));
    work_tables(rig).into_iter().find(is_it).unwrap()
}

/// Begins the rebuild with the first of the [`CHANGES`], and holds its snapshot back.
fn begin_rebuild(rig: &Rig) -> String {
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.source_sql(&format!("ALTER TABLE t TRUNCATE PARTITION a; {}", CHANGES[0]));
    await_key_log(rig, 6)
}

fn finish_rebuild(rig: &Rig) {
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);
}

#[test(quick)]
fn changed_rows_of_other_partitions_are_not_saved() {
    for key in ["id", "id, k(3)"] {
        for rig in rigs(&format!("frozen{}", key.len()), &unselectable(key)).map(prepared) {
            rig.run_well();
            rig.source_sql(&format!("ALTER TABLE t TRUNCATE PARTITION a; {}", CHANGES.join(";")));
            rig.run_well();
            assert_saved(&rig, "1 0, 2 0, 3 0, 4 0");
        }
    }
}

#[test]
fn the_key_log_has_only_keys_and_outlasts_kills_and_statements() {
    let Some(mut rig) = fixture("frozen_killed", &unselectable("id")) else { return };
    rig.tail = "[[table]]\nmatch = '$db.t'\nrename.id = 'number'\ncolumns.k = 'mask(k, 0, 0)'\n".to_owned();
    let log = begin_rebuild(&rig);
    assert!(rig.columns(&log).ends_with(" _ms_ts number"), "{}", rig.columns(&log));

    rig.source_sql(&format!("ALTER TABLE t ADD w INT FIRST; {}", CHANGES[1]));
    rig.launch();
    await_key_log(&rig, 11);
    rig.source_sql(
        "ALTER TABLE t TRUNCATE PARTITION a; UPDATE t SET v = 3 WHERE id = 11; INSERT INTO t (id) VALUES (2)",
    );
    rig.launch();
    finish_rebuild(&rig);

    assert_eq!(rig.query("SELECT number, v FROM up_$db.t"), rig.sorted_source("SELECT id, v FROM t"));
    assert_eq!(select(&rig, "number, v", "t_ms_dropped"), "1 0, 2 0, 2 2, 3 0, 4 0");
    assert_eq!(tables(&rig), ["t", "t_ms_dropped"]);
    rig.expect("status --exit-code", 0, "");
}

#[test]
fn without_a_conclusive_log_the_old_table_is_kept() {
    let exchange =
        "CREATE DATABASE $db_aside; CREATE TABLE $db_aside.x LIKE t; ALTER TABLE $db_aside.x REMOVE PARTITIONING;
        ALTER TABLE t EXCHANGE PARTITION a WITH TABLE $db_aside.x";
    for (case, statement) in ["TRUNCATE t", exchange, ""].into_iter().enumerate() {
        let Some(rig) = fixture(&format!("frozen_kept{case}"), &unselectable("id")) else { return };
        let log = begin_rebuild(&rig);
        if statement.is_empty() {
            rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&format!("{}.{log}", rig.up)));
        } else {
            rig.source_sql(statement);
        }
        rig.source_sql(CHANGES[1]);
        finish_rebuild(&rig);

        rig.assert_tables_equal(&["t"]);
        assert_eq!(select(&rig, "id", "t_ms_dropped"), "", "{statement}");
        let dated = select_dated(&rig, "id", "t");
        assert!(dated.iter().any(|rows| rows == "1, 11, 12, 13, 14, 15, 2, 3, 4"), "{statement}: {dated:?}");
        rig.until("the end of the work tables", || work_tables(&rig).is_empty());
    }
}

#[test]
fn a_drop_during_another_rebuild_saves_the_last_version_of_each_row() {
    let statements = ["MODIFY w FLOAT", "DROP PRIMARY KEY, ADD PRIMARY KEY (id, w)"];
    for (case, statement) in statements.into_iter().enumerate() {
        let rows = "INSERT INTO t VALUES (3, 3, 3), (4, 4, 4)";
        let Some(rig) = fixture(&format!("frozen_other{case}"), &(ranges(&["t"]) + rows)) else { return };
        rig.go_live();
        rig.expect("pause snapshots", 0, "");
        rig.source_sql_with_scan(&format!("ALTER TABLE t {statement}"));
        rig.source_sql(
            "UPDATE t SET v = 7 WHERE id = 1; DELETE FROM t WHERE id IN (2, 3); INSERT INTO t VALUES (3, 8, 3);
             ALTER TABLE t DROP PARTITION a",
        );
        rig.until("the move", || !select(&rig, "id", "t_ms_dropped").is_empty());
        finish_rebuild(&rig);
        assert_saved(&rig, "1 7, 3 8, 4 4");
    }
}

#[test]
fn texts_of_other_partitions_are_not_saved() {
    let create = |name, rest| {
        format!(
            "CREATE TABLE {name} (k VARCHAR(9) PRIMARY KEY, v INT DEFAULT 0) CHARSET utf8mb4 PARTITION BY LIST COLUMNS (k)
             (PARTITION a VALUES IN ('eu', 'asia'), PARTITION b {rest});
             INSERT INTO {name} (k) VALUES ('EU'), ('\u{e4}sia'), ('\u{fc}s');"
        )
    };
    let both = format!("SET NAMES utf8mb4; {}{}", create("listed", "VALUES IN ('us')"), create("rest", "DEFAULT"));
    let Some(rig) = fixture("frozen_texts", &both) else { return };
    rig.run_well();

    for name in ["listed", "rest"] {
        rig.source_sql(&format!("ALTER TABLE {name} TRUNCATE PARTITION a; INSERT INTO {name} VALUES ('EU', 1)"));
        rig.ends_equal(&[name]);
        assert_eq!(select(&rig, "k, v", &format!("{name}_ms_dropped")), "EU 0, \u{e4}sia 0", "{name}");
    }
    // Doris cannot tell the partitions of these spellings before the source is read.
    assert_eq!(select_dated(&rig, "k", "listed"), ["\u{e4}sia, \u{fc}s"]);
    assert_eq!(select_dated(&rig, "k", "rest"), [""; 0]);
}

#[test]
fn rows_are_saved_under_the_column_names_that_the_old_table_has_missed() {
    let Some(rig) = fixture("frozen_columns", &unselectable("id")) else { return };
    rig.source_sql("UPDATE t SET k = 'k'");
    begin_rebuild(&rig);
    rig.source_sql(
        "ALTER TABLE t RENAME COLUMN v TO x; ALTER TABLE t RENAME COLUMN k TO v; ALTER TABLE t ADD k INT DEFAULT 7",
    );
    finish_rebuild(&rig);
    assert_eq!(select(&rig, "id, x, v", "t_ms_dropped"), "1 0 k, 2 0 k, 3 0 k, 4 0 k");

    rig.source_sql("DELETE FROM t WHERE id IN (1, 2); ALTER TABLE t TRUNCATE PARTITION a");
    rig.catch_up(&[]);
    assert_eq!(select(&rig, "x, k", "t_ms_dropped WHERE id = 3"), "0 NULL, 1 7");
}

#[test]
fn a_table_that_is_renamed_during_its_rebuild_loses_no_change_to_the_next_drop() {
    let Some(rig) = fixture("frozen_renamed", &unselectable("id")) else { return };
    begin_rebuild(&rig);
    rig.source_sql("RENAME TABLE t TO u; INSERT INTO u (id, v) VALUES (21, 5)");
    rig.until("the new target", || tables(&rig).contains(&"u".to_owned()));
    rig.source_sql("UPDATE u SET v = 6 WHERE id = 15; ALTER TABLE u DROP PARTITION b");
    rig.until("the rebuild", || rig.engine_log().contains("DROP PARTITION b"));
    finish_rebuild(&rig);

    rig.assert_tables_equal(&["u"]);
    assert_eq!(select(&rig, "id, v", "u_ms_dropped"), "15 6, 21 5");
    assert_eq!(select(&rig, "id", "t"), "1, 11, 12, 13, 14, 15, 2, 3, 4");
}
