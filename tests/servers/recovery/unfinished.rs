//! Something else happens while a load, a schema change or a rebuild is unfinished.

use std::collections::BTreeSet;

use millstream_tests::doris::Fault;
use millstream_tests::rig::Rig;
use millstream_tests::server;

use super::parking::{SLOW_JOB, TOO_MANY_VERSIONS, alter_twice, assert_b_continues, end_jobs};
use super::two_tables::{Recovery as _, on_mariadb, own_server, two_tables};

fn live(adjust: impl FnOnce(&mut Rig)) -> Option<Rig> {
    let mut rig = on_mariadb()?;
    adjust(&mut rig);
    rig.go_live();
    Some(rig)
}

fn lock_timeout() -> Fault {
    Fault::StatementFails { message: "tryLock timeout".to_owned() }
}

fn drop_new_table(rig: &Rig, database: &str) {
    let new = rig.sim().tables(database).into_iter().find(|name| name.starts_with("ms_new_")).unwrap();
    rig.sim().sql(&format!("DROP TABLE {database}.{new}")).unwrap();
}

/// Widens a column of `a`, and waits until the job has outlasted one attempt.
fn start_job(rig: &Rig) {
    rig.fault("$db.a", SLOW_JOB);
    rig.source_sql("ALTER TABLE a MODIFY n BIGINT");
    rig.write(&["a"]);
    rig.logs("is still in state");
}

#[test]
fn rebuild_waits_for_the_loads_of_marked_rows() {
    let keep_deleted = "[[table]]\nmatch = '$db.a'\nkeep_deleted = 'true'".to_owned();
    let Some(rig) = live(|rig| (rig.appends, rig.tail) = (false, keep_deleted)) else { return };
    rig.fault("$db.a", TOO_MANY_VERSIONS);
    rig.source_sql("UPDATE a SET n = 7; DELETE FROM a WHERE id = 1");
    rig.logs("does not take loads");
    rig.expect("resync --rebuild $db.a", 0, "");
    assert_b_continues(&rig);
    rig.clear_faults();
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id, n FROM up_$db.a"), ["1 7", "2 7"]);
}

#[test]
fn dropped_new_table_is_no_finished_swap() {
    for restarts in [false, true] {
        let Some(rig) = live(|rig| rig.appends = false) else { return };
        rig.fault("REPLACE WITH", lock_timeout());
        rig.expect("resync --rebuild $db.a", 0, "");
        rig.logs("tryLock");
        restarts.then(|| rig.kill());
        drop_new_table(&rig, &rig.up);
        restarts.then(|| rig.launch());
        assert!(rig.quarantined("a", 1).to_string().contains("was dropped in Doris"));
    }
}

#[test]
fn old_table_gets_changes_while_doris_refuses_the_new_one() {
    let Some(rig) = live(|rig| rig.appends = false) else { return };
    rig.fault("ms_new_", TOO_MANY_VERSIONS);
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs("does not take loads");
    rig.write(&["a"]);
    rig.until("the old table", || rig.differences("a").is_empty());
    rig.clear_faults();
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn history_continues_if_its_new_table_is_missing_at_a_start() {
    let Some(rig) = live(|rig| rig.upserts = false) else { return };
    rig.expect("pause snapshots", 0, "");
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.until("the rebuild", || rig.table_status("a").to_string().contains("still gets changes"));
    rig.kill();
    rig.expect("resume", 0, "");
    drop_new_table(&rig, &rig.log);
    rig.write(&["a"]);
    rig.go_live();
    assert_eq!(rig.row_count(&rig.log, "a"), 2 + 4);
}

#[test]
fn new_history_is_kept_if_the_old_one_is_dropped_during_its_rebuild() {
    let Some(rig) = live(|rig| (rig.upserts, rig.snapshot) = (false, "chunk_rows = 2".to_owned())) else { return };
    rig.source_sql("INSERT INTO a (id) SELECT seq FROM seq_3_to_600");
    rig.expect("set rows_per_second=2 workers=1", 0, "");
    rig.expect("resync --rebuild $db.a", 0, "");
    let is_kept = |condition: &str| {
        let mut tables = rig.sim().tables(&rig.log);
        tables.retain(|name| name.starts_with("ms_new_") || name.starts_with("a_"));
        tables.iter().any(|name| {
            rig.sql(&format!("SELECT id FROM {}.{name} WHERE {condition}", rig.log))
                .is_ok_and(|(_, rows)| !rows.is_empty())
        })
    };
    rig.until("the first chunk", || is_kept("id = 1"));
    rig.source_sql("UPDATE a SET n = 777 WHERE id = 1; DELETE FROM a WHERE id = 1");
    rig.until("the change", || is_kept("n = 777"));
    rig.query("DROP TABLE log_$db.a");
    rig.write(&["a"]);
    rig.logs("kept the old data under this name");
    assert!(is_kept("n = 777"));
}

#[test]
fn parked_table_catches_up_after_its_database_became_atomic() {
    let Some(mut rig) = live(|rig| rig.appends = false) else { return };
    alter_twice(&rig, "a");
    rig.source_sql("ALTER TABLE a ADD x INT; UPDATE a SET x = 1; ALTER TABLE a ADD y INT; UPDATE a SET y = 1");
    assert_b_continues(&rig);
    rig.tail = "[[database]]\nname = 'up_$db'\natomic = true".to_owned();
    end_jobs(&rig);
    rig.launch();
    rig.until("the catch-up", || {
        rig.write(&["b"]);
        rig.engine_log().contains("table has caught up")
    });
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn new_route_follows_the_pending_removal_in_its_table() {
    let follow = "[schema]\ndrops = 'follow'".to_owned();
    let Some(mut rig) = live(|rig| (rig.appends, rig.tail) = (false, follow)) else { return };
    rig.fault("`a`", lock_timeout());
    rig.source_sql("INSERT INTO b (id) VALUES (3); DROP TABLE a");
    assert_b_continues(&rig);
    rig.kill();
    rig.clear_faults();
    assert_eq!(rig.row_count(&rig.up, "a"), 2);
    rig.routes = "[[route]]\nmatch = '$db.b'\nto = 'up_$db.a'\n".to_owned();
    rig.go_live();
    assert_eq!(rig.rows(&rig.up, "a"), rig.rows(&rig.up, "b"));
}

#[test]
fn comparison_after_a_migration_does_not_wait_behind_a_parked_table() {
    let Some(mut rig) = live(|rig| rig.appends = false) else { return };
    rig.source_sql("INSERT INTO a (id) SELECT seq FROM seq_5000_to_9999");
    rig.snapshot = "rows_per_second = 25\nchunk_rows = 20".to_owned();
    rig.go_live();
    // The copy lacks a row, so the target is compared with the source.
    let migration = "CREATE TABLE _$t_gho LIKE $t; ALTER TABLE _$t_gho ADD m INT;
                     INSERT INTO _$t_gho SELECT *, NULL FROM $t WHERE id != 5000;
                     RENAME TABLE $t TO _$t_del, _$t_gho TO $t; DROP TABLE _$t_del";
    rig.source_sql(&migration.replace("$t", "a"));
    rig.assert_blocked("$db.a", "being compared");
    alter_twice(&rig, "a");
    rig.source_sql(&migration.replace("$t", "b"));
    assert_b_continues(&rig);
}

#[test]
fn minimal_images_without_a_snapshot_are_rejected() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.appends, rig.snapshot) = (false, "mode = 'never'".to_owned());
    rig.source_sql("SET GLOBAL binlog_row_image = MINIMAL");
    let check = rig.command(&["check"]);
    rig.source_sql("SET GLOBAL binlog_row_image = FULL");
    check.expect(2, &["requires full row images"]);
}

#[test]
fn job_that_was_cancelled_during_a_stop_is_not_submitted_again() {
    let Some(rig) = live(|rig| rig.upserts = false) else { return };
    start_job(&rig);
    rig.kill();
    rig.query("CANCEL ALTER TABLE COLUMN FROM log_$db.a");
    rig.launch();
    assert!(rig.quarantined("a", 1).to_string().contains("user cancelled"));
}

#[test]
fn rebuild_replaces_a_running_job() {
    let Some(rig) = live(|rig| rig.appends = false) else { return };
    start_job(&rig);
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn new_column_of_a_history_follows_a_running_job() {
    let Some(mut rig) = live(|rig| rig.upserts = false) else { return };
    start_job(&rig);
    rig.tail = "[[table]]\nmatch = '$db.a'\ncolumns.region = '1'".to_owned();
    rig.launch();
    end_jobs(&rig);
    rig.catch_up(&[]);
    // The snapshot after the marker gives the earlier rows their value too.
    let ids = |sql| Vec::from_iter(BTreeSet::from_iter(rig.query(sql)));
    let mut in_source = rig.source_sql("SELECT id FROM a").concat();
    in_source.sort();
    assert_eq!(ids("SELECT id FROM log_$db.a WHERE region = 1 AND _ms_op = 'r'"), in_source);
}

#[test]
fn other_tables_start_without_the_target_of_a_new_route() {
    let Some(mut rig) = live(|_| ()) else { return };
    rig.fault("`extra`", lock_timeout());
    rig.routes = "[[route]]\nmatch = '$db.a'\nto = 'up_$db.extra'\n".to_owned();
    rig.launch();
    assert_b_continues(&rig);
    rig.clear_faults();
    rig.catch_up(&[]);
    assert_eq!(rig.row_count(&rig.up, "extra"), 2);
}

#[test]
fn filter_on_the_new_column_of_a_parked_table_stops_only_that_table() {
    let Some(mut rig) = live(|rig| rig.appends = false) else { return };
    alter_twice(&rig, "a");
    rig.tail = "[[table]]\nmatch = '$db.a'\nfilter = 'w IS NULL'".to_owned();
    rig.launch();
    assert_b_continues(&rig);
    end_jobs(&rig);
    rig.follow(&rig.advice("a", "resync"), "resync");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn status_fails_while_a_rebuild_for_a_mask_shows_clear_text() {
    let Some(mut rig) = live(|rig| rig.appends = false) else { return };
    rig.tail = "[[table]]\nmatch = '$db.a'\ncolumns.v = 'mask(v, 0, 0)'".to_owned();
    rig.snapshot = "throttle_query = 'SELECT 1'".to_owned();
    rig.launch();
    assert_b_continues(&rig);
    rig.expect("status --exit-code", 3, "in clear text until");
}

#[test]
fn parked_table_needs_no_binlog_of_another_tables_xa_transaction() {
    let Some(rig) = live(|rig| rig.create_tables(&["c"])) else { return };
    rig.server.leased().prepare_xa(&rig.expand("XA START 'x'; UPDATE $db.c SET n = 7; XA END 'x'; XA PREPARE 'x'"));
    rig.source_sql("FLUSH BINARY LOGS");
    (0..2).for_each(|_| assert_b_continues(&rig));
    super::purged::purge_older_files(rig.server.leased());
    alter_twice(&rig, "a");
    rig.until("the warning", || rig.status_text().contains("is still prepared"));
    rig.source_sql("XA COMMIT 'x'");
    end_jobs(&rig);
    rig.assert_exact_after_wait(&["a", "c"]);
}

#[test]
fn parked_table_waits_until_unlogged_transactions_are_accepted() {
    const GTIDS: &str = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1-5";
    let Some(server) = own_server(server::mysql()) else { return };
    let Some(rig) = two_tables(&server) else { return };
    rig.go_live();
    alter_twice(&rig, "a");
    rig.source_sql(&format!("SET GLOBAL gtid_purged = '+{GTIDS}'"));
    end_jobs(&rig);
    rig.logs("delayed tables cannot read the binlog");
    rig.expect(&format!("accept {GTIDS}"), 0, "");
    rig.assert_resumed();
}
