//! A Doris table that went back in time has a gap until the advised resync.

use std::time::Duration;

use millstream_doris_sink::{ClientOptions, DorisClient};
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::Rig;

use super::two_tables::{Recovery as _, on_mariadb};

/// Asserts that `table` is not complete, and follows the advice for its only gap.
#[track_caller]
pub(super) fn close_gap(rig: &Rig, table: &str, reason: &str) {
    rig.assert_blocked(&format!("$db.{table}"), "it has a gap");
    rig.expect("status --exit-code", 3, reason);
    let gaps = rig.status()["gaps"].take();
    assert_eq!(gaps.as_array().unwrap().len(), 1, "{gaps}");
    rig.follow(gaps[0]["way_out"].as_str().unwrap(), "resync");
    rig.catch_up(&[]);
    assert!(rig.status()["gaps"].is_null());
}

#[test]
fn restore_during_a_stop_is_found_before_new_loads_hide_it() {
    let Some(rig) = on_mariadb() else { return };
    rig.run_well();
    let restore = rig.sim().back_up(&rig.up, "a");
    rig.source_sql("DELETE FROM a WHERE id = 1");
    rig.run_well();
    restore();
    rig.write(&["a"]);
    rig.expect("check", 0, "was restored");
    rig.launch();
    close_gap(&rig, "a", "was restored");
    rig.assert_tables_exact(&["a"]);
}

#[test]
fn truncated_history_keeps_its_gap_across_a_restart() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.query("TRUNCATE TABLE log_$db.a");
    rig.write(&["a"]);
    rig.logs("lacks changes");
    rig.assert_exact_after_wait(&["b"]);
    rig.launch();
    close_gap(&rig, "a", "--rebuild");
    rig.assert_tables_exact(&["a"]);
}

#[test]
fn truncation_is_found_right_after_a_sweep() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.catch_up(&[]);
    rig.expect("resync --sweep $db.a", 0, "");
    rig.logs("resync done");

    rig.query("TRUNCATE TABLE up_$db.a");
    rig.logs("lacks changes");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn a_sweep_does_not_close_the_gap_of_a_table_that_is_truncated_again_after_a_kill() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.snapshot = "chunk_rows = 10".to_owned();
    rig.source_sql("INSERT INTO a (id) SELECT seq FROM seq_100_to_1000");
    rig.go_live();
    rig.query("TRUNCATE TABLE up_$db.a");
    rig.assert_blocked("$db.a", "it has a gap");

    rig.expect("set rows_per_second=20", 0, "");
    rig.expect("resync --sweep $db.a", 0, "");
    rig.until("a load", || rig.row_count(&rig.up, "a") > 0);
    // No later health check may see the sweep's rows.
    rig.sim().set(Knob::always(SLOW_LIST));
    let first = rig.row_count(&rig.up, "a");
    rig.until("two loads", || rig.row_count(&rig.up, "a") > first);
    rig.kill();
    rig.clear_faults();
    rig.query("TRUNCATE TABLE up_$db.a");

    rig.launch();
    rig.logs("resync done");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn truncation_is_found_in_a_table_that_was_empty_at_its_last_check() {
    let Some(rig) = on_mariadb() else { return };
    rig.source_sql("DELETE FROM a");
    rig.go_live();
    rig.catch_up(&[]);
    rig.write(&["a"]);
    millstream_tests::wait::until("a load", || rig.row_count(&rig.up, "a") > 0);
    rig.query("TRUNCATE TABLE up_$db.a");
    rig.logs("lacks changes");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_exact(&["a"]);
}

#[test]
fn truncation_is_found_in_a_merged_table_that_was_empty_at_its_last_check() {
    let Some(mut rig) = on_mariadb() else { return };
    (rig.appends, rig.shard) = (false, "{table}".into());
    rig.source_sql("CREATE TABLE t_1 LIKE a");
    rig.go_live();
    rig.write(&["t_1"]);
    rig.until("a load", || rig.row_count(&rig.up, "t") > 0);
    rig.query("TRUNCATE TABLE up_$db.t");
    rig.logs("lacks changes");
    close_gap(&rig, "t_1", "--sweep");
    assert_eq!(rig.row_count(&rig.up, "t"), 1);
}

#[test]
fn layout_copy_does_not_hide_a_truncation() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.run_well();
    rig.tail = "[[table]]\nmatch = '$db.a'\nbuckets = 7".to_owned();
    rig.go_live();
    rig.fault("ms_new_", Fault::StatementFails { message: "tryLock timeout".to_owned() });
    rig.expect("resync --layout $db.a", 0, "");
    rig.until("the copy", || rig.table_status("a").to_string().contains("tryLock"));
    rig.query("TRUNCATE TABLE up_$db.a");
    rig.clear_faults();
    rig.logs("has replaced the table");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn truncation_right_after_a_rebuild_is_found() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    rig.expect("resync --rebuild $db.a", 0, "");
    rig.logs("rebuild done");
    rig.query("TRUNCATE TABLE up_$db.a");
    rig.logs("lacks changes");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn an_own_truncate_that_doris_executes_late_is_a_gap() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    rig.fault("REPLACE WITH", Fault::StatementFails { message: "Syntax error in line 1".to_owned() });
    rig.sim().set(Knob::once(Fault::TruncateLate { ms: 3_600_000 }));
    rig.source_sql("TRUNCATE a; INSERT INTO a (id) VALUES (7)");
    rig.until("the TRUNCATE", || rig.sim().take_statements().iter().any(|it| it.starts_with("TRUNCATE")));
    rig.launch();
    rig.assert_exact_after_wait(&["b"]);
    rig.until("the new row", || rig.query("SELECT id FROM up_$db.a") == ["7"]);

    rig.sim().advance(Duration::from_secs(3600));
    rig.logs("lacks changes");
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn renamed_shard_keeps_the_gap_of_its_history() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.create_tables(&["shard_1"]);
    rig.merge_shards();
    rig.go_live();
    rig.query("TRUNCATE TABLE log_$db.merged");
    rig.assert_blocked("$db.shard_1", "it has a gap");
    rig.source_sql("RENAME TABLE shard_1 TO shard_2");
    rig.until("the new name", || rig.table_status("shard_2")["state"] == "live");
    close_gap(&rig, "shard_2", "--rebuild");
}

#[test]
fn compaction_and_own_removals_are_no_gap() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    rig.source_sql("DELETE FROM a; TRUNCATE TABLE b");
    rig.catch_up(&[]);
    rig.sim().compact();
    rig.expect("resync --rebuild $db.b", 0, "");
    rig.go_live();
    assert!(rig.status()["gaps"].is_null());
}

#[test]
fn dropped_marker_and_claims_are_written_again() {
    let Some(rig) = on_mariadb() else { return };
    rig.go_live();
    let (tables, claims) = (rig.sim().tables(&rig.up), rig.row_count(&rig.up, "ms_claims"));
    tables
        .iter()
        .filter(|name| name.starts_with("ms_"))
        .for_each(|name| drop(rig.query(&format!("DROP TABLE up_$db.{name}"))));
    rig.assert_resumed();
    assert_eq!((rig.sim().tables(&rig.up), rig.row_count(&rig.up, "ms_claims")), (tables, claims));
}

#[test]
fn truncation_is_found_when_one_request_asks_about_many_tables() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    let names = Vec::from_iter((10..50).map(|n| format!("t{n}")));
    rig.create_tables(&Vec::from_iter(names.iter().map(String::as_str)));
    rig.go_live();
    rig.catch_up(&[]);

    rig.query("TRUNCATE TABLE up_$db.t30");
    // This asks about all tables, so it cannot succeed before it has found the gap.
    rig.assert_blocked("", "t30");
    close_gap(&rig, "t30", "--sweep");
    rig.assert_tables_equal(&["t30"]);
}

#[test]
fn one_request_lists_the_partitions_of_the_tables_before_a_missing_one() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.run_well();
    let cluster = &rig.cluster;
    let options =
        ClientOptions::new(vec![cluster.fe_url.clone()], &*cluster.sql_addr, &*cluster.user, &*cluster.password);
    let client = DorisClient::new(options).unwrap();

    rig.runtime.block_on(async {
        let a = client.catalog().partition_versions(&rig.up, "a").await.unwrap().unwrap();
        let b = client.catalog().partition_versions(&rig.up, "b").await.unwrap().unwrap();
        assert_ne!(a, b);

        let mut lister = client.catalog().partition_lister(rig.timeout).await.unwrap();
        let tables = |names: [&'static str; 3]| names.map(|name| (&*rig.up, name));
        assert_eq!(lister.list(&tables(["b", "miss;ing", "a"])).await, [&b[..]]);
        assert_eq!(lister.list(&tables(["missing", "a", "b"])).await.len(), 0);
        assert_eq!(lister.list(&tables(["a", "b", "a"])).await, [&a[..], &b, &a]);
    });
}

/// Longer than any test. [`answer_listings`] ends it.
const SLOW_LIST: Fault = Fault::SlowPartitions { ms: 3_600_000 };

/// Lets Doris answer the partition lists that it has begun.
fn answer_listings(rig: &Rig) {
    rig.sim().advance(Duration::from_secs(3600));
}

#[test]
fn slow_partition_list_delays_wait_but_not_health() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.run_well();
    rig.fault("`a`", SLOW_LIST);
    rig.launch();
    rig.write(&["a", "b"]);
    rig.assert_exact_after_wait(&["b"]);
    rig.until("health", || rig.status()["health"] == "healthy");
    rig.assert_blocked("$db.a", "has not listed its partitions");

    let mut wait = rig.spawn_command("wait $db.a");
    rig.until("the end of wait", || {
        answer_listings(&rig);
        wait.try_wait().unwrap().is_some()
    });
    wait.finish(rig.timeout).expect(0, &["Complete"]);
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn wait_does_not_trust_an_earlier_slow_partition_list() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.go_live();
    rig.fault("`a`", Fault::SlowPartitions { ms: 1500 });
    rig.catch_up(&["a"]);

    rig.query("TRUNCATE TABLE up_$db.a");
    let mut wait = rig.spawn_command("wait $db.a");
    rig.logs("lacks changes");
    assert!(wait.try_wait().unwrap().is_none(), "{}", wait.stderr());
    rig.clear_faults();
    close_gap(&rig, "a", "--sweep");
    rig.assert_tables_equal(&["a"]);
}

#[test]
fn bounded_run_publishes_the_freshness_of_a_table_with_a_slow_partition_list() {
    let Some(mut rig) = on_mariadb() else { return };
    rig.appends = false;
    rig.sink = "freshness_database = 'up_$db'".to_owned();
    rig.fault("`a`", Fault::SlowPartitions { ms: 1500 });
    rig.run_well();
    let complete = "SELECT target_table FROM up_$db.ms_freshness WHERE complete_until IS NOT NULL";
    assert!(rig.query(complete).contains(&rig.expand("up_$db.a")), "{:?}", rig.query(complete));
}
