//! Replicas on clusters with dead BEs, shared hosts and resource tags.

use millstream_tests::doris::{BeHosts, SimOptions};
use millstream_tests::rig::{Rig, assert_says, plain, report};
use millstream_tests::server;

use super::{default_cluster, fixture};

fn three_bes(be_hosts: BeHosts) -> SimOptions {
    SimOptions { be_ports: vec![0; 3], be_hosts, ..default_cluster() }
}

/// Asserts the replica allocation of all targets and `ms_` tables.
#[track_caller]
fn assert_allocation(rig: &Rig, allocation: &str) {
    let tables = rig.sim().tables(&rig.up);
    assert_says(&tables.join(" "), &["ms_claims", "ms_mark_"]);
    for table in tables {
        let shown = rig.sim().sql(&format!("SHOW CREATE TABLE {}.{table}", rig.up)).unwrap();
        assert_says(shown[0][1].as_deref().unwrap(), &[&format!("\"tag.location.{allocation}\"")]);
    }
}

#[test]
fn table_changes_wait_for_a_dead_be_while_other_tables_continue() {
    let tables = ["emptied", "rebuilt", "widened", "other"];
    let Some(mut rig) = fixture("dead_be", &tables, "replication_num = 3", three_bes(BeHosts::Distinct)) else {
        return;
    };
    rig.run_well();
    rig.sim().stop_be(2);
    rig.run_well();
    rig.sink.clear();
    rig.source_sql(&plain(&["early"]));
    let mut engine = rig.start();
    rig.source_sql_with_scan(
        "TRUNCATE emptied; ALTER TABLE rebuilt MODIFY id BIGINT; ALTER TABLE widened MODIFY v BIGINT",
    );
    rig.source_sql(&format!("{} UPDATE widened SET v = 5000000000", plain(&["late"])));
    for table in ["emptied", "rebuilt", "early", "late"] {
        rig.await_delay(&mut engine, table, "available backend");
    }
    rig.await_delay(&mut engine, "widened", "table is unstable");
    rig.source_sql("UPDATE other SET v = 0");
    engine.wait_until("the other table", || rig.differences("other").is_empty());

    rig.sim().start_be(2);
    engine.logs("rebuild done");
    let output = rig.stop_when_equal(engine, &[&tables[..], &["early", "late"]].concat());
    assert!(report(&output)["snapshot_rows"] == 2 && report(&output)["restarts"] == 0, "{output:?}");
    assert_allocation(&rig, "default: 3");
}

#[test]
fn bes_on_one_host_hold_one_replica() {
    let Some(rig) = fixture("one_host", &["t"], "", three_bes(BeHosts::SharedStrict)) else { return };
    rig.ends_equal(&["t"]);
    assert_allocation(&rig, "default: 1");
}

#[test]
fn all_tables_follow_the_allocation_of_the_database_or_the_sink() {
    let property = "\"replication_allocation\" = \"tag.location.a: 1\"";
    for (database, sink) in [("inherited", String::new()), ("configured", format!("properties = {{ {property} }}"))] {
        let atomic = format!("{sink}\n[[database]]\nname = \"up_{database}\"\natomic = true");
        let Some(rig) = fixture(database, &["t"], &atomic, three_bes(BeHosts::Distinct)) else { return };
        rig.sim().tag_be(1, "a");
        if sink.is_empty() {
            rig.sim().sql(&format!("CREATE DATABASE {} PROPERTIES ({property})", rig.up)).unwrap();
        }
        rig.ends_equal(&["t"]);
        assert_allocation(&rig, "a: 1");
    }
}

#[test]
fn check_names_tables_with_too_few_replicas() {
    let Some(mut rig) = fixture("weak", &["t"], "replication_num = 2", three_bes(BeHosts::Distinct)) else { return };
    let check = |rig: &Rig| format!("{:?}", rig.command(&["check"]));
    rig.run_well();
    assert!(!check(&rig).contains("too few replicas"));
    rig.sink.clear();
    assert_says(&check(&rig), &["too few replicas: up_weak.ms_claims", "up_weak.t (2 replicas instead of 3)"]);
}

#[test]
fn a_tag_without_bes_fails_the_first_start() {
    let sink = "properties = { replication_allocation = \"tag.location.none: 1\" }";
    let Some(rig) = fixture(server::database(), &["t"], sink, default_cluster()) else { return };
    let output = rig.run();
    assert!(output.exit.code == 2 && output.stderr.contains("correct replication_allocation"), "{output:?}");
}

#[test]
fn a_dropped_table_is_emptied_while_a_be_is_down() {
    let (sink, cluster) = ("[schema]\ndrops = \"follow\"", three_bes(BeHosts::Distinct));
    let Some(rig) = fixture(server::database(), &["t", "other"], sink, cluster) else { return };
    rig.run_well();
    rig.sim().stop_be(2);
    rig.source_sql("INSERT INTO t VALUES (3, 3, 3); DROP TABLE t; UPDATE other SET v = 0");
    assert_eq!(report(&rig.ends_equal(&["other"]))["restarts"], 0);
    assert_eq!(rig.row_count(&rig.up, "t"), 0);
    rig.sim().start_be(2);
    rig.source_sql(&plain(&["t"]));
    rig.ends_equal(&["t"]);
}
