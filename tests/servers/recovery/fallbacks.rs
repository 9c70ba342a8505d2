//! If a quarantined target cannot resume exactly from the binlog, `status` says why, other tables continue, and the
//! advised resync works.

use millstream_tests::doris::Fault;
use millstream_tests::server::{Flavor, REPL_PASSWORD, Server, ServerOptions, or_skip};
use redb::{ReadableTable as _, TableDefinition};

use super::pipeline::{Pipeline, REJECTED, gtids, long, own_server};
use super::slices::stall_in_a_replay;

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
    let Some(p) = millstream_tests::server::lease().and_then(Pipeline::on) else { return };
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

/// Asserts that `b` continues, and that the advised resync recovers `a`.
#[track_caller]
fn assert_only_a_needs_resync(p: &Pipeline<'_>, why: &str) {
    p.write(&["a", "b"]);
    p.assert_exact(&["b"]);
    assert_needs_resync(p, "a", why);
    p.catch_up(&[]);
    p.expect("verify", 0, "");
}

#[test]
fn online_migration_in_the_gap_needs_a_resync() {
    let Some(p) = long(Pipeline::mysql) else { return };
    p.go_live();
    p.quarantine(&["a"]);
    p.sql("CREATE TABLE _a_gho LIKE a; ALTER TABLE _a_gho ADD w INT; INSERT INTO _a_gho SELECT *, NULL FROM a");
    p.sql("RENAME TABLE a TO _a_del, _a_gho TO a; DROP TABLE _a_del");
    assert_only_a_needs_resync(&p, "renamed, replaced");
    p.assert_exact(&["a"]);
}

#[test]
fn filter_expression_exclude_or_target_that_is_added_in_the_gap_needs_a_resync() {
    for (section, setting, why, rows) in [
        ("table", "filter = \"id > 2\"", "settings have changed", "1000 1 NULL, 1001 1 NULL"),
        ("table", "columns.w = \"n + 1\"", "settings have changed", "1 0 x 1, 1000 1 NULL 2, 1001 1 NULL 2, 2 0 x 1"),
        ("table", "exclude = [\"v\"]", "settings have changed", "1 0, 1000 1, 1001 1, 2 0"),
        ("route", "to = \"up_$db.copy\"", "another target", "1 0 x, 1000 1 NULL, 1001 1 NULL, 2 0 x"),
    ] {
        let Some(mut p) = long(Pipeline::mysql) else { return };
        p.go_live();
        p.quarantine(&["a"]);
        p.kill();
        p.retry();
        p.tail = format!("[[{section}]]\nmatch = \"$db.a\"\n{setting}");
        p.start();
        assert_only_a_needs_resync(&p, why);
        assert_eq!(p.query("SELECT * FROM up_$db.a").join(", "), rows, "{setting}");
    }
}

#[test]
fn quarantine_during_a_sweep_needs_a_resync() {
    let Some(p) = long(Pipeline::mysql) else { return };
    p.go_live();
    p.sql("SET sql_log_bin = 0; DELETE FROM a WHERE id = 1");
    p.fault("up_$db.a", REJECTED);
    p.expect("resync --sweep $db.a", 0, "");
    p.quarantined("a", 1);
    p.clear_faults();
    p.write(&["b"]);
    p.assert_exact(&["b"]);
    assert_needs_resync(&p, "a", "a sweep");
    p.catch_up(&[]);
    p.rig.assert_upsert_equal(&p.server.endpoint(), p.database, &["a"]);
}

#[test]
fn quarantine_during_a_schema_change_needs_a_resync() {
    let Some(mut p) = long(Pipeline::mysql) else { return };
    p.rig.sink = "string_limit = \"2KiB\"".to_owned();
    p.go_live();
    p.fault("$db.a", Fault::HeavyJob { ms: 600_000 });
    p.sql("ALTER TABLE a MODIFY n BIGINT");
    p.assert_blocked("$db.a", "its table is being changed");
    p.sql("UPDATE a SET v = REPEAT('x', 3000); UPDATE a SET v = 'corrected'");
    p.quarantined("a", 2);
    p.clear_faults();
    p.rig.sim().advance(std::time::Duration::from_secs(600));
    assert_only_a_needs_resync(&p, "a schema change");
}

#[test]
fn quarantine_without_a_stored_resume_point_needs_a_resync() {
    let Some(p) = long(Pipeline::mysql) else { return };
    p.go_live();
    p.quarantine(&["a"]);
    p.kill();
    // Remove the field `stops` from the table's saved state, because earlier releases do not write it.
    let state = redb::Database::open(p.rig.home.path().join("state/millstream.redb")).unwrap();
    let write = state.begin_write().unwrap();
    let mut values = write.open_table(TableDefinition::<&str, &str>::new("values")).unwrap();
    let without_point = values.iter().unwrap().map(Result::unwrap).find_map(|(key, value)| {
        let mut notes: serde_json::Value = serde_json::from_str(value.value()).ok()?;
        notes.as_object_mut()?.remove("stops")?;
        Some((key.value().to_owned(), notes.to_string()))
    });
    let (key, notes) = without_point.expect("a resume point");
    values.insert(&*key, &*notes).unwrap();
    drop(values);
    write.commit().unwrap();
    drop(state);
    p.start();
    assert_only_a_needs_resync(&p, "its exact position is not known");
}

#[test]
fn failover_before_or_during_a_replay_needs_a_resync_on_mariadb_10_11() {
    for (is_replaying, why) in [(false, "failover"), (true, "no longer has those binlogs")] {
        let Some(primary) = long(|| own_server(Flavor::Mariadb1011)) else { return };
        let options = ServerOptions::new().flavor(Flavor::Mariadb1011).flag("--log-slave-updates");
        let (Some(replica), Some(mut p)) = (or_skip(Server::start(options)), Pipeline::on(&primary)) else { return };
        replica.sql(&format!(
            "FLUSH BINARY LOGS; CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'repl', \
             MASTER_PASSWORD = '{REPL_PASSWORD}', MASTER_USE_GTID = slave_pos; START SLAVE",
            primary.port()
        ));
        if is_replaying {
            stall_in_a_replay(&mut p);
        } else {
            p.go_live();
            p.quarantine(&["a"]);
        }
        assert_eq!(replica.value(&format!("SELECT MASTER_GTID_WAIT('{}', 120)", gtids(&primary))), "0");
        p.kill();
        primary.kill().unwrap();
        replica.sql("STOP SLAVE; RESET SLAVE ALL");
        (p.server, p.rig.source_url) = (&replica, replica.url("repl"));
        p.start();
        assert_only_a_needs_resync(&p, why);
    }
}

#[test]
fn rejected_upsert_target_with_new_settings_is_rebuilt_automatically_unless_a_mask_was_removed() {
    let Some(mut p) = Pipeline::mysql() else { return };
    let mask = |table| format!("[[table]]\nmatch = \"$db.{table}\"\ncolumns.v = \"mask(v, 0, 0)\"");
    p.tail = mask("b");
    p.create(&["healthy"]);
    p.go_live();
    p.quarantine(&["a", "b"]);
    (p.tail, p.rig.sink) = (mask("a"), "retry_quarantined = \"1s\"".to_owned());
    p.start();
    p.until("the rebuild", || p.query("SELECT id, v FROM up_$db.a") == ["1 *", "1000 NULL", "2 *"]);
    let status = p.table_status("b").to_string();
    assert!(status.contains("settings have changed") && !status.contains("automatically"), "{status}");
    assert_eq!(p.query("SELECT id, v FROM up_$db.b"), ["1 *", "2 *"]);
}

#[test]
fn a_history_whose_table_was_replaced_twice_is_not_mistaken_for_an_old_state() {
    let Some(p) = Pipeline::mysql() else { return };
    p.go_live();
    p.sql("CREATE DATABASE aside_$db; CREATE TABLE aside_$db.x LIKE a; CREATE TABLE aside_$db.y LIKE a");
    p.sql("RENAME TABLE a TO aside_$db.old, aside_$db.x TO a; RENAME TABLE a TO aside_$db.x, aside_$db.y TO a");
    p.logs("rebuild done");
    p.go_live();
    p.write(&["a"]);
    p.catch_up(&[]);
    assert_eq!(p.query("SELECT id FROM up_$db.a"), ["1000"]);
}
