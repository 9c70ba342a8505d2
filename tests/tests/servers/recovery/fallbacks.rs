//! Where a replay would not be exact, `status` says why, other tables continue, and the advised resync works.

use super::pipeline::{Pipeline, REJECTED};

#[track_caller]
pub(super) fn assert_needs_resync(p: &Pipeline<'_>, table: &str, why: &str) {
    let advice = p.advice(table, "It cannot resume from the binlog, because");
    assert!(advice.contains(why), "{advice}");
    p.expect(&format!("retry $db.{table}"), 2, why);
    p.follow(&advice, "resync");
}

#[test]
fn alter_that_a_sibling_target_has_applied_needs_a_resync() {
    let Some(p) = Pipeline::mysql() else { return };
    p.go_live();
    p.fault("up_$db.a", REJECTED);
    p.write(&["a"]);
    p.quarantined("a", 1);
    p.clear_faults();
    p.sql("ALTER TABLE a ADD w INT");
    p.write(&["a", "b"]);
    p.assert_exact(&["b"]);
    assert_needs_resync(&p, "a", "changed for its other targets");
    p.assert_exact(&["a"]);
}

#[test]
fn swapped_and_recreated_source_tables_need_a_resync() {
    let Some(p) = Pipeline::mysql() else { return };
    let tables = ["a", "swapped", "recreated"];
    p.create(&tables[1..]);
    p.go_live();
    p.quarantine(&tables);
    p.sql("DELETE FROM a WHERE id = 1; RENAME TABLE a TO t, swapped TO a, t TO swapped");
    p.sql("DROP TABLE recreated; CREATE TABLE recreated LIKE b");
    p.write(&["a", "b", "recreated"]);
    p.assert_exact(&["b"]);
    p.expect("retry $db.*", 2, "stays quarantined");
    tables.iter().for_each(|table| assert_needs_resync(&p, table, "renamed, replaced"));
    p.assert_exact(&tables);
}

#[test]
fn statement_logged_write_in_the_gap_needs_a_resync() {
    let Some(p) = millstream_tests::server::exclusive().and_then(Pipeline::on) else { return };
    p.go_live();
    p.quarantine(&["a"]);
    p.sql("SET binlog_format = STATEMENT; UPDATE a SET n = 9");
    p.catch_up(&["b"]);
    p.retry();
    assert_needs_resync(&p, "a", "a replay would stop at the same change");
    p.write(&["a", "b"]);
    p.assert_exact(&["a", "b"]);
}

#[test]
fn doris_tables_that_lost_data_in_the_gap_need_a_resync() {
    let Some(p) = Pipeline::mysql() else { return };
    let tables = ["dropped", "emptied", "narrowed"];
    p.create(&tables);
    p.go_live();
    p.quarantine(&tables);
    for statement in
        ["DROP TABLE up_$db.dropped", "TRUNCATE TABLE up_$db.emptied", "ALTER TABLE up_$db.narrowed DROP COLUMN v"]
    {
        p.rig.sql(&p.expand(statement)).unwrap();
    }
    p.expect("retry $db.*", 0, "");
    p.write(&["b"]);
    p.assert_exact(&["b"]);
    tables.iter().for_each(|table| assert_needs_resync(&p, table, "dropped"));
    p.assert_exact(&tables);
}

#[test]
fn mask_that_is_added_in_the_gap_needs_a_resync() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.go_live();
    p.quarantine(&["a"]);
    p.kill();
    p.retry();
    p.tail = "[[table]]\nmatch = \"$db.a\"\ncolumns.v = \"mask(v, 0, 0)\"".to_owned();
    p.start();
    assert_needs_resync(&p, "a", "settings have changed");
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT id, v FROM up_$db.a"), ["1 *", "1000 NULL", "2 *"]);
}

#[test]
fn quarantine_during_a_rebuild_or_a_full_table_scan_needs_a_resync() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.appends = false;
    p.rig.sink = "keyless = \"append\"".to_owned();
    p.sql("CREATE TABLE keyless (n INT); INSERT INTO keyless VALUES (1), (1)");
    p.sql("GRANT LOCK TABLES ON $db.* TO repl");
    p.fault("$db.keyless", REJECTED);
    p.start();
    p.catch_up(&["a", "b"]);
    p.fault("$db.ms_new_", REJECTED);
    p.sql("ALTER TABLE a MODIFY id BIGINT");
    p.quarantined("a", 1);
    p.quarantined("keyless", 1);
    p.clear_faults();
    assert_needs_resync(&p, "a", "during a rebuild");
    assert_needs_resync(&p, "keyless", "during a full table scan");
    p.catch_up(&[]);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a", "b"]);
    assert_eq!(p.query("SELECT n FROM up_$db.keyless"), ["1", "1"]);
}

#[test]
fn small_upsert_target_is_rebuilt_after_three_rejected_replays() {
    let Some(mut p) = Pipeline::mysql() else { return };
    p.rig.appends = false;
    p.rig.sink = "retry_quarantined = \"1h\"".to_owned();
    p.go_live();
    p.fault("$db.a", REJECTED);
    p.write(&["a"]);
    for attempt in 1..=3 {
        p.follow(&p.advice("a", &format!("(attempt {attempt})")), "retry");
    }
    p.advice("a", "(attempt 4)");
    p.start();
    let advice = p.advice("a", "3 replays have failed");
    assert!(advice.contains("rebuilds this target automatically"), "{advice}");
}
