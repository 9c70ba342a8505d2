//! The source drops or renames a table that is parked, or whose rows Doris keeps.

use millstream_tests::rig::Rig;

use super::parking::{alter_twice, assert_b_continues, end_jobs};
use super::two_tables::{REJECTED, Recovery as _, on_mariadb};

fn with_shard() -> Option<Rig> {
    let mut rig = on_mariadb()?;
    rig.top = "schema.reloads = 'keep'".to_owned();
    (rig.appends, rig.shard) = (false, "{table}".into());
    rig.create_tables(&["t_1"]);
    rig.go_live();
    Some(rig)
}

fn shards(rig: &Rig) -> Vec<String> {
    rig.query("SELECT _ms_shard FROM up_$db.t WHERE id = 1")
}

#[test]
fn parked_shard_ends_under_its_last_name() {
    for is_abandoned in [false, true] {
        let Some(rig) = with_shard() else { return };
        alter_twice(&rig, "t_1");
        rig.source_sql("RENAME TABLE t_1 TO t_2; RENAME TABLE t_2 TO t_3");
        assert_b_continues(&rig);
        rig.launch();
        if is_abandoned {
            rig.expect("resync --truncate $db.t_1", 0, "");
        }
        end_jobs(&rig);
        rig.catch_up(&[]);
        assert_eq!(shards(&rig), ["t_3"]);
    }
}

#[test]
fn a_parked_shard_is_saved_with_the_changes_under_its_later_names() {
    let Some(rig) = with_shard() else { return };
    alter_twice(&rig, "t_1");
    rig.source_sql("RENAME TABLE t_1 TO t_2; UPDATE t_2 SET n = 7; RENAME TABLE t_2 TO t_3");
    rig.source_sql("UPDATE t_3 SET n = n + 1; DROP TABLE t_3");
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.catch_up(&[]);
    assert_eq!(rig.row_count(&rig.up, "t"), 0);
    assert_eq!(rig.query("SELECT _ms_shard, n FROM up_$db.t_ms_dropped"), ["t_3 8"; 4]);
}

#[test]
fn a_parked_shard_keeps_a_partition_that_is_dropped_under_its_new_name() {
    for needs_full_scan in [false, true] {
        let Some(mut rig) = on_mariadb() else { return };
        (rig.appends, rig.shard) = (false, "{table}".into());
        let key = if needs_full_scan { "id, k(3)" } else { "id" };
        rig.source_sql(&format!(
            "GRANT LOCK TABLES ON $db.* TO repl;
             CREATE TABLE t_1 (id INT, n INT, v LONGTEXT, k VARCHAR(9) DEFAULT '', PRIMARY KEY ({key}))
                PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (0), PARTITION q VALUES LESS THAN MAXVALUE);
             INSERT INTO t_1 (id, n) VALUES (-1, 0), (1, 0), (2, 0)"
        ));
        rig.go_live();

        alter_twice(&rig, "t_1");
        rig.source_sql("RENAME TABLE t_1 TO t_2; ALTER TABLE t_2 DROP PARTITION p");
        assert_b_continues(&rig);
        end_jobs(&rig);
        rig.catch_up(&[]);
        assert_eq!(rig.query("SELECT id FROM up_$db.t"), rig.sorted_source("SELECT id FROM t_2"), "{key}");

        let saved = if needs_full_scan {
            format!("{} WHERE id < 0", rig.old_tables(&rig.up, "t").concat())
        } else {
            "t_ms_dropped".to_owned()
        };
        assert_eq!(rig.query(&format!("SELECT _ms_shard, id FROM up_$db.{saved}")), ["t_2 -1"], "{key}");
    }
}

/// Parks `a` with four rows, and then gives it changes that cannot be decoded.
fn park_with_unreadable_changes(rig: &Rig) {
    rig.go_live();
    alter_twice(rig, "a");
    rig.source_sql("SET sql_log_bin = 0; ALTER TABLE a ADD unlogged INT; SET sql_log_bin = 1; UPDATE a SET n = 7");
}

#[test]
fn unread_changes_of_a_dropped_table_do_not_stop_a_new_one() {
    for is_created_later in [false, true] {
        let Some(mut rig) = on_mariadb() else { return };
        rig.top = "schema.reloads = 'keep'".to_owned();
        rig.appends = false;
        park_with_unreadable_changes(&rig);
        rig.source_sql("DROP TABLE a");
        if is_created_later {
            assert_b_continues(&rig);
            end_jobs(&rig);
            rig.logs("were not read");
            rig.launch();
        }
        rig.create_tables(&["a"]);
        assert_b_continues(&rig);
        end_jobs(&rig);
        rig.logs("a dated table with its rows lacks them");
        rig.assert_exact_after_wait(&["a"]);
        let dated = rig.old_tables(&rig.up, "a");
        let ids =
            Vec::from_iter(dated.iter().map(|table| rig.query(&format!("SELECT id FROM up_$db.{table} WHERE id > 2"))));
        assert!(matches!(&ids[..], [kept] if !kept.is_empty()), "{ids:?}");
    }
}

/// Replaces the parked table `a`, whose last changes cannot be read, with a new one.
fn replace_with_unread_changes(rig: &Rig) {
    park_with_unreadable_changes(rig);
    rig.source_sql("DROP TABLE a");
    rig.create_tables(&["a"]);
    assert_b_continues(rig);
}

/// Asserts that the new table is replicated unasked, the old rows are kept once, and the history asks for a resync.
#[track_caller]
fn assert_only_the_history_needs_a_resync(rig: &Rig) {
    rig.write(&["a"]);
    rig.logs("rebuild done");
    rig.until("the rows of the new table", || rig.differences("a").is_empty());
    let dated = rig.old_tables(&rig.up, "a");
    let [dated] = &dated[..] else { panic!("{dated:?}") };
    // The unread update has set `n` to 7.
    assert_eq!(rig.query(&format!("SELECT n FROM up_$db.{dated} WHERE id < 3")), ["0", "0"]);

    assert!(rig.quarantined("a", 1).to_string().contains(&format!("{}.a", rig.log)));
    rig.assert_blocked("$db.a", "it is quarantined");
    rig.follow_advice("a");
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn unread_changes_of_a_replaced_table_stop_only_its_history() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.top = "schema.reloads = 'keep'".to_owned();
    replace_with_unread_changes(&rig);
    end_jobs(&rig);
    rig.logs("a dated table with its rows lacks them");
    assert_only_the_history_needs_a_resync(&rig);
}

#[test]
fn kills_during_the_replacement_do_not_hide_the_unread_changes() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.top = "schema.reloads = 'keep'".to_owned();
    replace_with_unread_changes(&rig);
    rig.launch();
    end_jobs(&rig);
    rig.logs("a dated table with its rows lacks them");
    rig.launch();
    assert_only_the_history_needs_a_resync(&rig);
}

#[test]
fn a_parked_shard_that_is_renamed_and_dropped_does_not_stop_a_new_one() {
    let Some(rig) = with_shard() else { return };
    alter_twice(&rig, "t_1");
    rig.source_sql("RENAME TABLE t_1 TO t_2; UPDATE t_2 SET n = 7; DROP TABLE t_2");
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.catch_up(&[]);
    rig.create_tables(&["t_2"]);
    rig.catch_up(&[]);
    assert_eq!((shards(&rig), rig.row_count(&rig.up, "t")), (vec!["t_2".to_owned()], 2));
    assert_eq!(rig.query("SELECT id FROM up_$db.t_ms_dropped WHERE id > 2").len(), 2);
}

#[test]
fn unread_changes_of_a_renamed_and_dropped_table_must_be_accepted() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.top = "schema.reloads = 'keep'".to_owned();
    rig.appends = false;
    park_with_unreadable_changes(&rig);
    rig.source_sql("RENAME TABLE a TO former; DROP TABLE former");
    rig.create_tables(&["a"]);
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.until("the report", || rig.status_text().contains("were not read"));
    rig.follow(&rig.expect("status --exit-code", 3, "were not read"), "resync");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn unread_changes_do_not_stop_a_reload_that_swaps_tables() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    park_with_unreadable_changes(&rig);
    rig.create_tables(&["next"]);
    rig.source_sql("RENAME TABLE a TO former, next TO a; DROP TABLE former");
    assert_b_continues(&rig);

    end_jobs(&rig);
    rig.logs("Replication continues with the new table");
    rig.until("the event in the status", || rig.status()["events"].to_string().contains("lacks its last changes"));
    rig.assert_exact_after_wait(&["a"]);
    assert_eq!(rig.query("SELECT id FROM up_$db.a"), ["1", "2"]);
}

#[test]
fn unread_changes_of_marked_rows_must_be_accepted() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.appends, rig.sink) = (false, "[[table]]\nmatch = \"*.a\"\nkeep_deleted = \"true\"".to_owned());
    park_with_unreadable_changes(&rig);
    rig.source_sql("DROP TABLE a");
    rig.create_tables(&["a"]);
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.until("the report", || rig.status_text().contains("were not read"));
    rig.follow(&rig.expect("status --exit-code", 3, "were not read"), "resync");
    rig.catch_up(&[]);
}

#[test]
fn replaced_parked_table_keeps_its_rows_and_continues_its_history() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.top = "schema.reloads = 'keep'".to_owned();
    rig.go_live();
    alter_twice(&rig, "a");
    rig.source_sql("DROP TABLE a");
    rig.create_tables(&["a"]);
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.catch_up(&[]);
    assert!(rig.history("a").ends_with(" t c1 c2"), "{}", rig.history("a"));
    let dated = rig.old_tables(&rig.up, "a");
    assert_eq!(Vec::from_iter(dated.iter().map(|table| rig.row_count(&rig.up, table))), [4]);
}

#[test]
fn partition_that_is_dropped_behind_a_rejected_load_is_kept() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.source_sql("ALTER TABLE a PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (2), PARTITION q VALUES LESS THAN MAXVALUE)");
    rig.run_well();
    rig.fault("$db.a", REJECTED);
    rig.source_sql("UPDATE a SET n = 1 WHERE id = 2; ALTER TABLE a DROP PARTITION p");
    rig.launch();
    rig.quarantined("a", 1);
    assert_b_continues(&rig);
    rig.expect("resync $db.a", 0, "");
    rig.catch_up(&[]);
    assert_eq!([rig.query("SELECT id FROM up_$db.a"), rig.query("SELECT id FROM up_$db.a_ms_dropped")], [["2"], ["1"]]);
}

#[test]
fn new_mask_finds_the_rows_of_earlier_names() {
    let Some(mut rig) = with_shard() else { return };
    rig.source_sql("RENAME TABLE t_1 TO t_2; DROP TABLE t_2; ALTER TABLE a RENAME TO c, ADD z INT");
    rig.catch_up(&[]);
    rig.shard_settings = "columns.v = 'mask(v, 0, 0)'".into();
    rig.tail = "[[table]]\nmatch = '$db.c'\ncolumns.v = 'mask(v, 0, 0)'".to_owned();
    rig.launch();
    for table in ["t_ms_dropped", "a"] {
        rig.until(table, || rig.status_text().contains(&format!("{}.{table} has column v in clear text", rig.up)));
    }
}

#[test]
fn renamed_temporary_table_is_no_new_table() {
    let Some(rig) = on_mariadb() else { return };
    rig.run_well();
    rig.source_sql("CREATE TEMPORARY TABLE x SELECT * FROM a; RENAME TABLE x TO y; DROP TABLE y");
    rig.run_well();
}
