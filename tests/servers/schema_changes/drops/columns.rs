//! Dropped columns.

use super::{fixture, ranges, select, select_dated};

#[test]
fn a_dropped_column_goes_into_a_dated_table_with_the_key() {
    let Some(rig) = fixture("narrowed", &(ranges(&["t", "blank"]) + "UPDATE blank SET v = NULL")) else { return };
    rig.run_well();
    rig.source_sql(
        "DELETE FROM t WHERE id > 2; UPDATE t SET v = 7 WHERE id = 1; ALTER TABLE t DROP v; INSERT INTO t VALUES (3, 3);
         ALTER TABLE t ADD v VARCHAR(5); ALTER TABLE blank DROP v",
    );
    rig.ends_equal(&["t", "blank"]);
    assert_eq!([rig.columns("t"), rig.columns("blank")], ["id w v", "id w"]);
    assert_eq!(select_dated(&rig, "*", "t"), ["1 7, 2 2"]);
    assert_eq!(select_dated(&rig, "*", "blank"), [""; 0]);
}

#[test]
fn a_merged_column_leaves_with_its_last_shard() {
    let Some(rig) =
        fixture("merged", &(ranges(&["m_1", "m_2"]) + "DELETE FROM m_1 WHERE id > 1; DELETE FROM m_2 WHERE id <> 2"))
    else {
        return;
    };
    rig.run_well();

    rig.source_sql("ALTER TABLE m_1 DROP v, RENAME COLUMN w TO x");
    rig.run_well();
    assert_eq!(select(&rig, "id, v, w", "m WHERE id = 2"), "2 2 2");

    rig.source_sql("ALTER TABLE m_2 DROP v, RENAME COLUMN w TO x");
    rig.run_well();
    assert_eq!(rig.columns("m"), "_ms_shard id x");
    assert_eq!(select(&rig, "id, x", "m"), "1 1, 2 2");
    assert_eq!(select_dated(&rig, "id, v", "m").join(", "), "1 1, 2 2");
}

#[test]
fn new_rows_of_a_shard_lack_the_default_of_a_column_that_it_has_dropped() {
    let Some(rig) = fixture("defaulted", &ranges(&["m_1", "m_2"])) else { return };
    rig.run_well();
    rig.source_sql(
        "ALTER TABLE m_1 ADD s INT DEFAULT 5; ALTER TABLE m_2 ADD s INT DEFAULT 5; ALTER TABLE m_1 DROP s;
         INSERT INTO m_1 (id) VALUES (3); INSERT INTO m_2 (id) VALUES (4)",
    );
    rig.run_well();
    rig.source_sql("INSERT INTO m_1 (id) VALUES (5)");
    rig.run_well();
    assert_eq!(select(&rig, "id, s", "m WHERE id IN (3, 4, 5)"), "3 NULL, 4 5, 5 NULL");
}
