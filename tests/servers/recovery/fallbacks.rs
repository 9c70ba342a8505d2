//! If a quarantined target cannot resume exactly from the binlog, `status` says why, other tables continue, and the
//! advised resync works.

use millstream_tests::doris::Fault;
use millstream_tests::rig::Rig;
use millstream_tests::server::{Flavor, REPL_PASSWORD, Server, ServerOptions, or_skip};

use super::catching_up::stall_in_a_replay;
use super::two_tables::{REJECTED, Recovery as _, gtids, on_mysql, own_server, two_tables};
use crate::support::stored::edit_notes;

#[track_caller]
pub(super) fn assert_needs_resync(rig: &Rig, table: &str, why: &str) {
    let advice = rig.advice(table, "It cannot resume from the binlog, because");
    assert!(advice.contains(why), "{advice}");
    rig.expect(&format!("retry $db.{table}"), 2, why);
    rig.follow(&advice, "resync");
}

#[test]
fn alter_that_a_sibling_target_has_applied_needs_a_resync() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.fault("up_$db.a", REJECTED);
    rig.write(&["a"]);
    rig.quarantined("a", 1);
    rig.clear_faults();
    rig.source_sql("ALTER TABLE a ADD w INT");
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    rig.logs("can no longer resume from the binlog");
    assert_needs_resync(&rig, "a", "changed for its other targets");
    rig.assert_exact_after_wait(&["a"]);
}

#[test]
fn swapped_and_recreated_source_tables_resume_with_their_histories() {
    const REPLACED: [&str; 3] = ["a", "swapped", "recreated"];
    let Some(rig) = on_mysql() else { return };
    rig.create_tables(&REPLACED[1..]);
    rig.go_live();
    rig.quarantine(&REPLACED);
    rig.source_sql("DELETE FROM a WHERE id = 1; RENAME TABLE a TO t, swapped TO a, t TO swapped");
    rig.source_sql("DROP TABLE recreated; CREATE TABLE recreated LIKE b");
    rig.write(&["a", "b", "recreated"]);
    rig.assert_exact_after_wait(&["b"]);

    rig.expect("retry $db.*", 0, "resumes from the binlog");
    rig.assert_exact_after_wait(&["a", "b", "swapped", "recreated"]);
}

#[test]
fn statement_logged_write_in_the_gap_needs_a_resync() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.source_sql("SET binlog_format = STATEMENT; UPDATE a SET n = 9");
    rig.catch_up(&["b"]);
    rig.retry();
    assert_needs_resync(&rig, "a", "it would stop again at the same change");
    // A write during the rebuild could be in the history before its row's snapshot.
    rig.assert_exact_after_wait(&["a"]);
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["a", "b"]);
}

#[test]
fn doris_tables_that_lost_data_in_the_gap_need_a_resync() {
    let Some(rig) = on_mysql() else { return };
    let tables = ["dropped", "emptied", "narrowed"];
    rig.create_tables(&tables);
    rig.go_live();
    rig.quarantine(&tables);
    for statement in
        ["DROP TABLE up_$db.dropped", "TRUNCATE TABLE up_$db.emptied", "ALTER TABLE up_$db.narrowed DROP COLUMN v"]
    {
        rig.sql(&rig.expand(statement)).unwrap();
    }
    rig.expect("retry $db.*", 0, "");
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);
    tables.iter().for_each(|table| assert_needs_resync(&rig, table, "dropped"));
    rig.assert_exact_after_wait(&tables);
}

#[test]
fn mask_that_is_added_in_the_gap_needs_a_resync() {
    let Some(mut rig) = on_mysql() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.kill();
    rig.retry();
    rig.tail = "[[table]]\nmatch = \"$db.a\"\ncolumns.v = \"mask(v, 0, 0)\"".to_owned();
    rig.launch();
    assert_needs_resync(&rig, "a", "settings have changed");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id, v FROM up_$db.a"), ["1 *", "1000 NULL", "2 *"]);
}

#[test]
fn quarantine_during_a_rebuild_or_a_full_table_scan_needs_a_resync() {
    let Some(mut rig) = on_mysql() else { return };
    rig.appends = false;
    rig.sink = "keyless = \"append\"".to_owned();
    rig.source_sql("CREATE TABLE keyless (n INT); INSERT INTO keyless VALUES (1), (1)");
    rig.source_sql("GRANT LOCK TABLES ON $db.* TO repl");
    rig.fault("$db.keyless", REJECTED);
    rig.launch();
    rig.catch_up(&["a", "b"]);
    rig.fault("$db.ms_new_", REJECTED);
    rig.source_sql_with_scan("ALTER TABLE a MODIFY id BIGINT");
    rig.quarantined("a", 1);
    rig.quarantined("keyless", 1);
    rig.clear_faults();
    assert_needs_resync(&rig, "a", "during a rebuild");
    assert_needs_resync(&rig, "keyless", "during a full table scan");
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["a", "b"]);
    assert_eq!(rig.query("SELECT n FROM up_$db.keyless"), ["1", "1"]);
}

#[test]
fn small_upsert_target_is_rebuilt_after_three_rejected_replays() {
    let Some(mut rig) = on_mysql() else { return };
    rig.appends = false;
    rig.sink = "retry_quarantined = \"1h\"".to_owned();
    rig.go_live();
    rig.fault("$db.a", REJECTED);
    rig.write(&["a"]);
    for attempt in 1..=3 {
        rig.follow(&rig.advice("a", &format!("(attempt {attempt})")), "retry");
    }
    rig.advice("a", "(attempt 4)");
    rig.launch();
    let advice = rig.advice("a", "3 attempts to resume have failed");
    assert!(advice.contains("rebuilds this target automatically"), "{advice}");
}

/// Asserts that `b` continues, and that the advised resync recovers `a`.
#[track_caller]
fn assert_only_a_needs_resync(rig: &Rig, why: &str) {
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert_needs_resync(rig, "a", why);
    rig.catch_up(&[]);
    rig.expect("verify", 0, "");
}

#[test(long)]
fn online_migration_in_the_gap_needs_a_resync() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.source_sql(
        "CREATE TABLE _a_gho LIKE a; ALTER TABLE _a_gho ADD w INT; INSERT INTO _a_gho SELECT *, NULL FROM a",
    );
    rig.source_sql("RENAME TABLE a TO _a_del, _a_gho TO a; DROP TABLE _a_del");
    assert_only_a_needs_resync(&rig, "renamed, replaced");
    rig.assert_exact_after_wait(&["a"]);
}

#[test(long)]
fn filter_expression_exclude_or_target_that_is_added_in_the_gap_needs_a_resync() {
    for (section, setting, why, rows) in [
        ("table", "filter = \"id > 2\"", "settings have changed", "1000 1 NULL, 1001 1 NULL"),
        ("table", "columns.w = \"n + 1\"", "settings have changed", "1 0 x 1, 1000 1 NULL 2, 1001 1 NULL 2, 2 0 x 1"),
        ("table", "exclude = [\"v\"]", "settings have changed", "1 0, 1000 1, 1001 1, 2 0"),
        ("route", "to = \"up_$db.copy\"", "another target", "1 0 x, 1000 1 NULL, 1001 1 NULL, 2 0 x"),
    ] {
        let Some(mut rig) = on_mysql() else { return };
        rig.go_live();
        rig.quarantine(&["a"]);
        rig.kill();
        rig.retry();
        rig.tail = format!("[[{section}]]\nmatch = \"$db.a\"\n{setting}");
        rig.launch();
        assert_only_a_needs_resync(&rig, why);
        assert_eq!(rig.query("SELECT * FROM up_$db.a").join(", "), rows, "{setting}");
    }
}

#[test(long)]
fn quarantine_during_a_sweep_needs_a_resync() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.source_sql("SET sql_log_bin = 0; DELETE FROM a WHERE id = 1");
    rig.fault("up_$db.a", REJECTED);
    rig.expect("resync --sweep $db.a", 0, "");
    rig.quarantined("a", 1);
    rig.clear_faults();
    rig.write(&["b"]);
    rig.assert_exact_after_wait(&["b"]);
    assert_needs_resync(&rig, "a", "a sweep");
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["a"]);
}

#[test(long)]
fn quarantine_during_a_schema_change_needs_a_resync() {
    let Some(mut rig) = on_mysql() else { return };
    rig.sink = "string_limit = \"2KiB\"".to_owned();
    rig.fails_on_bad_values = true;
    rig.go_live();
    rig.fault("$db.a", Fault::HeavyJob { ms: 600_000 });
    rig.source_sql("ALTER TABLE a MODIFY n BIGINT");
    rig.assert_blocked("$db.a", "its table is being changed");
    rig.source_sql("UPDATE a SET v = REPEAT('x', 3000); UPDATE a SET v = 'corrected'");
    rig.quarantined("a", 2);
    rig.clear_faults();
    rig.sim().advance(std::time::Duration::from_secs(600));
    assert_only_a_needs_resync(&rig, "a schema change");
}

#[test(long)]
fn quarantine_without_a_stored_resume_point_needs_a_resync() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.quarantine(&["a"]);
    rig.kill();
    edit_notes(&rig, "a", |notes| {
        for pair in notes["targets"].as_array_mut().unwrap() {
            pair[1].as_object_mut().unwrap().remove("stop").expect("a resume point");
        }
    });
    rig.launch();
    assert_only_a_needs_resync(&rig, "its exact position is not known");
}

#[test(long)]
fn failover_needs_a_resync_before_a_catch_up_but_not_during_one_on_mariadb_10_11() {
    for is_replaying in [true, false] {
        let Some(primary) = own_server(Flavor::Mariadb1011) else { return };
        let options = ServerOptions::new().flavor(Flavor::Mariadb1011).flag("--log-slave-updates");
        let (Some(replica), Some(mut rig)) = (or_skip(Server::start(options)), two_tables(&primary)) else { return };
        replica.sql(&format!(
            "FLUSH BINARY LOGS; CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'repl', \
             MASTER_PASSWORD = '{REPL_PASSWORD}', MASTER_USE_GTID = slave_pos; START SLAVE",
            primary.port()
        ));
        if is_replaying {
            stall_in_a_replay(&mut rig);
        } else {
            rig.go_live();
            rig.quarantine(&["a"]);
        }
        assert_eq!(replica.value(&format!("SELECT MASTER_GTID_WAIT('{}', 120)", gtids(&primary))), "0");
        rig.kill();
        primary.kill().unwrap();
        replica.sql("STOP SLAVE; RESET SLAVE ALL");
        (rig.server, rig.source_url) = ((&replica).into(), replica.url("repl"));
        rig.launch();
        if is_replaying { rig.assert_resumed() } else { assert_only_a_needs_resync(&rig, "failover") }
    }
}

#[test]
fn rejected_upsert_target_with_new_settings_is_rebuilt_automatically_unless_a_mask_was_removed() {
    let Some(mut rig) = on_mysql() else { return };
    let mask = |table| format!("[[table]]\nmatch = \"$db.{table}\"\ncolumns.v = \"mask(v, 0, 0)\"");
    rig.tail = mask("b");
    rig.create_tables(&["healthy"]);
    rig.go_live();
    rig.quarantine(&["a", "b"]);
    (rig.tail, rig.sink) = (mask("a"), "retry_quarantined = \"1s\"".to_owned());
    rig.launch();
    rig.until("the rebuild", || rig.query("SELECT id, v FROM up_$db.a") == ["1 *", "1000 NULL", "2 *"]);
    let status = rig.table_status("b").to_string();
    assert!(status.contains("settings have changed") && !status.contains("automatically"), "{status}");
    assert_eq!(rig.query("SELECT id, v FROM up_$db.b"), ["1 *", "2 *"]);
}

#[test]
fn a_history_whose_table_was_replaced_twice_is_not_mistaken_for_an_old_state() {
    let Some(rig) = on_mysql() else { return };
    rig.go_live();
    rig.source_sql("CREATE DATABASE aside_$db; CREATE TABLE aside_$db.x LIKE a; CREATE TABLE aside_$db.y LIKE a");
    rig.source_sql(
        "RENAME TABLE a TO aside_$db.old, aside_$db.x TO a; RENAME TABLE a TO aside_$db.x, aside_$db.y TO a",
    );
    rig.logs("rebuild done");
    rig.go_live();
    rig.write(&["a"]);
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id FROM up_$db.a"), ["1000"]);
}
