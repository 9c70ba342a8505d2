//! Drops that arrive while a table is read again. Doris then has the only copy of their last changes.

use millstream_tests::rig::Rig;

use super::{fixture, ranges, select, select_dated, tables};

fn has_work_table(rig: &Rig) -> bool {
    tables(rig).iter().any(|name| name.starts_with("ms_new_"))
}

#[test]
fn two_statements_that_replace_a_key_leave_no_work_table() {
    let Some(rig) = fixture("rekeyed", &(ranges(&["t"]) + "ALTER TABLE t REMOVE PARTITIONING")) else { return };
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.source_sql("ALTER TABLE t DROP PRIMARY KEY");
    rig.until("the rebuild", || has_work_table(&rig));
    rig.source_sql("ALTER TABLE t ADD PRIMARY KEY (v, id)");
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);

    rig.assert_tables_equal(&["t"]);
    assert_eq!(tables(&rig), ["t"]);
}

#[test]
fn rows_that_only_an_abandoned_rebuild_has_are_moved() {
    let Some(rig) = fixture("again", &ranges(&["t"])) else { return };
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.source_sql_with_scan("ALTER TABLE t MODIFY v FLOAT");
    rig.until("the rebuild", || has_work_table(&rig));

    rig.source_sql("INSERT INTO t VALUES (3, 3, 3)");
    rig.until("the row", || tables(&rig).iter().any(|table| select(&rig, "id", table) == "3"));
    rig.source_sql_with_scan("ALTER TABLE t MODIFY w FLOAT; ALTER TABLE t DROP PARTITION a");
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);

    rig.assert_tables_equal(&["t"]);
    assert_eq!(select(&rig, "id", "t_ms_dropped"), "1, 2, 3");
    assert_eq!(tables(&rig), ["t", "t_ms_dropped"]);
}

#[test]
fn a_drop_during_a_rebuild_moves_each_row_once() {
    let Some(rig) = fixture("rebuilt", &ranges(&["t"])) else { return };
    rig.go_live();
    rig.expect("pause snapshots", 0, "");
    rig.expect("resync --rebuild $db.t", 0, "");
    rig.source_sql(
        "UPDATE t SET v = 7 WHERE id = 1; INSERT INTO t VALUES (3, 3, 3); ALTER TABLE t DROP PARTITION a;
         ALTER TABLE t DROP w",
    );
    rig.until("the move", || !select(&rig, "id", "t_ms_dropped").is_empty());
    rig.launch();
    rig.expect("resume", 0, "");
    rig.catch_up(&[]);

    rig.assert_tables_equal(&["t"]);
    assert_eq!(select(&rig, "id, v, w", "t_ms_dropped"), "1 7 1, 2 2 2, 3 3 3");
    assert_eq!(select_dated(&rig, "id, w", "t"), ["11 11, 12 12, 21 21"]);
}
