//! What the dropped table has after rebuilds that no statement has planned, or whose statement also renames a column.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, assert_says, rigs};

use super::{fixture, prepared, ranges, select, select_dated, tables};

const OUTAGE: &str = "tablet 10 has no queryable replicas: backend is not alive";
const REJECTION: &str = "Column[v] have materialized view index";
const MORE_ROWS: &str = "INSERT INTO t VALUES (3, 3, 3), (4, 4, 4)";

fn fail_alters(rig: &Rig, message: &str) {
    rig.sim().clear_knobs();
    let statement = format!("ALTER TABLE `{}`.`t` ", rig.up);
    rig.sim().set(Knob::always(Fault::StatementFails { message: message.to_owned() }).table(&statement));
}

/// Has Doris reject `alter` after the stream has read `changes`. The snapshot of the rebuild is held back.
fn reject_late(rig: &Rig, alter: &str, changes: &str) {
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    fail_alters(rig, OUTAGE);
    rig.source_sql(&format!("ALTER TABLE t {alter}; {changes}; UPDATE other SET v = 0"));
    rig.until("the other table", || select(rig, "MAX(v)", "other") == "0");

    fail_alters(rig, REJECTION);
    rig.logs("rebuilding the target in a new table");
    rig.sim().clear_knobs();
}

fn finish(rig: &Rig) {
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["t", "other"]);
}

fn saved(rig: &Rig, columns: &str) -> String {
    select(rig, &format!("{columns}, _ms_may_be_deleted"), "t_ms_dropped")
}

#[test]
fn rows_that_were_deleted_while_a_rejected_alter_waited_are_not_saved() {
    let changes =
        "DELETE FROM t WHERE id IN (2, 3); UPDATE t SET v = 7 WHERE id = 1; INSERT INTO t (id, v) VALUES (3, 8)";
    let drop = "DELETE FROM t WHERE id = 4; ALTER TABLE t DROP PARTITION a";
    let created = ranges(&["t", "other"]) + MORE_ROWS;

    for case in ["later", "waiting", "killed"] {
        for rig in rigs(&format!("rejected_{case}"), &created).map(prepared) {
            if case == "waiting" {
                reject_late(&rig, "ADD x INT", &format!("{changes}; {drop}"));
            } else {
                reject_late(&rig, "ADD x INT", changes);
                if case == "killed" {
                    rig.launch();
                }
                rig.source_sql(drop);
            }

            rig.until("the move", || !select(&rig, "id", "t_ms_dropped").is_empty());
            finish(&rig);
            assert_eq!(saved(&rig, "id, v"), "1 7 0, 3 8 0", "{case}");
            assert_eq!(tables(&rig), ["other", "t", "t_ms_dropped"], "{case}");
        }
    }
}

#[test]
fn rows_of_a_table_that_has_missed_changes_say_that_they_may_have_been_deleted() {
    let Some(mut rig) = fixture("missed", &(ranges(&["t", "other"]) + MORE_ROWS)) else { return };
    rig.source = "on_purged = 'rebuild'".to_owned();
    rig.run_well();
    rig.source_sql("DELETE FROM t WHERE id = 21; ALTER TABLE t DROP PARTITION b");
    rig.purge_binlogs();
    rig.ends_equal(&["t"]);
    assert_eq!(saved(&rig, "id"), "11 1, 12 1, 21 1");

    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    rig.ends_equal(&["t"]);
    assert_eq!(saved(&rig, "id"), "1 0, 11 1, 12 1, 2 0, 21 1, 3 0, 4 0");
}

#[test]
fn a_row_is_certain_only_if_the_new_table_has_it_after_the_old_one_has_failed() {
    let Some(rig) = fixture("unfed", &(ranges(&["t", "other"]) + MORE_ROWS)) else { return };
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.expect("resync --rebuild $db.t", 0, "");
    rig.until("the rebuild", || tables(&rig).iter().any(|name| name.starts_with("ms_new_")));

    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(&format!("{}.t", rig.up)));
    rig.source_sql("UPDATE t SET v = 0 WHERE id = 11");
    rig.logs("the old table gets no more changes");
    rig.sim().clear_knobs();

    rig.source_sql("DELETE FROM t WHERE id = 2; UPDATE t SET v = 7 WHERE id = 1; ALTER TABLE t DROP PARTITION a");
    rig.until("the move", || !select(&rig, "id", "t_ms_dropped").is_empty());
    finish(&rig);
    assert_eq!(saved(&rig, "id, v"), "1 7 0, 2 2 1, 3 3 1, 4 4 1");
}

#[test]
fn a_statement_that_renames_columns_and_begins_a_rebuild_renames_the_saved_ones() {
    for (case, alter, columns) in [
        ("one", "CHANGE v x INT, MODIFY id BIGINT", "x, w"),
        ("swapped", "CHANGE v w INT, CHANGE w v INT, MODIFY id BIGINT", "w, v"),
        ("rejected", "CHANGE v w INT, CHANGE w v INT", "w, v"),
    ] {
        let distinct = "UPDATE t SET w = -w; ALTER TABLE t DROP PARTITION c";
        let Some(rig) = fixture(&format!("renamed_{case}"), &ranges(&["t", "other"])) else { return };
        rig.run_well();
        rig.sql(&format!("ALTER TABLE {}.t MODIFY COLUMN v COMMENT 'positive'", rig.up)).unwrap();

        if case == "rejected" {
            rig.source_sql(distinct);
            rig.run_well();
            reject_late(&rig, alter, "DO 0");
        } else {
            rig.go_live();
            rig.expect("pause snapshots", 0, "");
            rig.source_sql_with_scan(&format!("{distinct}; ALTER TABLE t {alter}"));
        }
        rig.source_sql("ALTER TABLE t DROP PARTITION a");
        rig.until("the move", || select(&rig, "id", "t_ms_dropped") == "1, 2, 21");
        finish(&rig);
        rig.source_sql(
            "ALTER TABLE t ADD PARTITION (PARTITION d VALUES LESS THAN (40)); ALTER TABLE t DROP PARTITION b",
        );
        rig.catch_up(&[]);

        let rows = rig.query(&format!("SELECT {columns} FROM up_$db.t_ms_dropped"));
        assert_eq!(rows, ["1 -1", "11 -11", "12 -12", "2 -2", "21 -21"], "{case}");
        let shown = rig.query("SHOW CREATE TABLE up_$db.t").concat();
        let first = format!("`{}` int", columns.split(',').next().unwrap());
        assert_says(shown.lines().find(|line| line.contains(&first)).unwrap(), &["positive"]);
    }
}

#[test]
fn a_name_that_another_column_has_taken_selects_no_row_of_the_old_table() {
    let new_key = "DROP PRIMARY KEY, ADD PRIMARY KEY (id, w)";
    for (case, alter, expected) in [
        ("key", format!("CHANGE v w INT, CHANGE w v INT, {new_key}"), "1 1 1, 2 7 0, 3 3 1, 4 4 1"),
        ("added", format!("DROP w, ADD w INT DEFAULT 5, {new_key}"), "1 -1 1, 2 7 0, 3 -3 1, 4 -4 1"),
    ] {
        let created = ranges(&["t", "other"]) + MORE_ROWS + "; UPDATE t SET w = -w";
        let Some(rig) = fixture(&format!("taken_{case}"), &created) else { return };
        rig.go_live();
        rig.expect("pause snapshots", 0, "");
        rig.source_sql_with_scan(&format!("ALTER TABLE t {alter}"));
        rig.source_sql("DELETE FROM t WHERE id = 1; UPDATE t SET w = 7 WHERE id = 2; ALTER TABLE t DROP PARTITION a");
        rig.until("the move", || !select(&rig, "id", "t_ms_dropped").is_empty());
        finish(&rig);
        assert_eq!(saved(&rig, "id, w"), expected, "{case}");
    }
}

#[test]
fn a_partition_column_that_has_swapped_its_name_loses_no_row() {
    let table = "CREATE TABLE t (id INT, v INT, w INT, PRIMARY KEY (id, v)) PARTITION BY RANGE (id)
        (PARTITION a VALUES LESS THAN (10), PARTITION b VALUES LESS THAN (20));
        INSERT INTO t VALUES (1, 11, 0), (11, 1, 0);";
    let Some(rig) = fixture("taken_partition", &(ranges(&["other"]) + table)) else { return };
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.source_sql_with_scan("ALTER TABLE t CHANGE id v BIGINT, CHANGE v id INT");
    rig.source_sql("ALTER TABLE t DROP PARTITION a");
    rig.logs("DROP PARTITION a");
    finish(&rig);

    assert_eq!(select(&rig, "v, id", "t_ms_dropped"), "");
    assert_eq!(select_dated(&rig, "id, v", "t"), ["1 11, 11 1"]);
}
