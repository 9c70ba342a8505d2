//! Dropped tables and shards.

use millstream_tests::rig::plain;

use super::{fixture, select, select_dated, tables};

#[test]
fn the_rows_of_a_dropped_shard_move() {
    let Some(rig) = fixture("shards", &(plain(&["m_1", "m_2", "m_3"]) + "UPDATE m_2 SET v = 0")) else { return };
    rig.run_well();
    rig.source_sql("DROP TABLE m_1; DROP TABLE m_2");
    rig.run_well();
    assert_eq!(select(&rig, "_ms_shard, id", "m"), "m_3 1, m_3 2");
    assert_eq!(select(&rig, "_ms_shard, v", "m_ms_dropped"), "m_1 10, m_1 20, m_2 0, m_2 0");
    assert_eq!(tables(&rig), ["m", "m_ms_dropped"]);
}

#[test]
fn the_rows_of_a_shard_move_if_it_is_created_again_or_renamed_away() {
    let Some(rig) = fixture("departed", &plain(&["m_1", "m_2", "m_3", "m_4"])) else { return };
    rig.run_well();
    rig.source_sql(
        "DROP TABLE m_1; CREATE TABLE m_1 LIKE m_4; INSERT INTO m_1 SET id = 2, v = 0;
         CREATE OR REPLACE TABLE m_2 LIKE m_4;
         CREATE DATABASE $db_trash; RENAME TABLE m_3 TO $db_trash.old; DROP TABLE $db_trash.old",
    );
    rig.run_well();
    assert_eq!(select(&rig, "_ms_shard, v", "m"), "m_1 0, m_4 10, m_4 20");
    assert_eq!(select(&rig, "_ms_shard, v", "m_ms_dropped"), "m_1 10, m_1 20, m_2 10, m_2 20, m_3 10, m_3 20");
}

#[test]
fn the_moved_rows_of_a_shard_have_its_changes_between_a_rename_and_the_drop() {
    let Some(rig) = fixture("renamed", &plain(&["m_1", "m_2", "m_3", "m_4"])) else { return };
    rig.run_well();
    rig.source_sql(
        "RENAME TABLE m_1 TO m_5; INSERT INTO m_5 SET id = 3, v = 30; UPDATE m_5 SET v = 0 WHERE id = 1;
         DELETE FROM m_5 WHERE id = 2; DROP TABLE m_5;
         RENAME TABLE m_2 TO m_6; DELETE FROM m_6 WHERE id = 1; CREATE OR REPLACE TABLE m_6 LIKE m_4;
         INSERT INTO m_6 SET id = 4, v = 40;
         RENAME TABLE m_3 TO m_7; DELETE FROM m_7 WHERE id = 1; RENAME TABLE m_7 TO m_8",
    );
    rig.run_well();
    assert_eq!(select(&rig, "_ms_shard, id", "m"), "m_4 1, m_4 2, m_6 4, m_8 2");
    assert_eq!(select(&rig, "_ms_shard, id, v", "m_ms_dropped"), "m_5 1 0, m_5 3 30, m_6 2 20");
    assert_eq!(select(&rig, "id", "m_ms_dropped WHERE _ms_may_be_deleted = 1"), "");
    assert_eq!(tables(&rig), ["m", "m_ms_dropped"]);
}

#[test]
fn the_target_of_a_dropped_table_gets_a_dated_name_unless_it_has_a_successor() {
    let Some(mut rig) = fixture("gone", &plain(&["gone", "replaced", "other"])) else { return };
    rig.run_well();
    rig.source_sql("DROP TABLE gone, replaced");
    rig.run_well();
    assert_eq!(tables(&rig), ["gone", "other", "replaced"]);
    rig.source_sql("CREATE TABLE replaced LIKE other; INSERT INTO replaced SET id = 3");
    rig.ends_equal(&["replaced"]);

    rig.home.set_env("MILLSTREAM_SUCCESSOR_TIME", "2");
    rig.go_live();
    rig.source_sql("DROP TABLE other");
    rig.until("the dated name", || !tables(&rig).contains(&"other".to_owned()));
    assert_eq!(select_dated(&rig, "id", "other"), ["1, 2"]);
    rig.catch_up(&[]);
    rig.expect("status --exit-code", 0, "");
}

#[test]
fn only_the_newest_scratch_table_of_a_name_stays() {
    let Some(mut rig) = fixture("scratch", &plain(&["other"])) else { return };
    rig.home.set_env("MILLSTREAM_SUCCESSOR_TIME", "1");
    rig.go_live();
    for round in 1..4 {
        rig.source_sql(&format!("CREATE TABLE tmp LIKE other; INSERT INTO tmp SET id = {round}"));
        rig.catch_up(&[]);
        rig.source_sql("DROP TABLE tmp");
        rig.until("one dated table", || select_dated(&rig, "id", "tmp") == [round.to_string()]);
    }
}
