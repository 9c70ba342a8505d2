//! MINIMAL row images use Doris' flexible partial updates. If those are unavailable, each set of updated columns needs
//! its own load.

use std::time::Instant;

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server, ServerOptions, or_skip};

use super::big_table::{BigTable as _, assert_contains, big_table_on};

const COLUMN_SETS: usize = 36;

fn minimal_server() -> Option<&'static Server> {
    server::lease_with(ServerOptions::new().flag("--binlog-row-image=MINIMAL"))
}

fn pipeline(server: &Server, profile: Profile) -> Option<Rig> {
    let mut rig = big_table_on(server, SimOptions::profile(profile), 150)?;
    rig.source_sql(&format!(
        "ALTER TABLE big {}",
        Vec::from_iter((0..6).map(|n| format!("ADD C{n} INT DEFAULT 5"))).join(", ")
    ));
    rig.source_sql("UPDATE big SET C0 = id, C1 = id, C2 = id, C3 = id, C4 = id, C5 = id");
    rig.appends = false;
    if profile == Profile::Cloud {
        rig.sink = "delivery = 'label'".to_owned();
    }
    Some(rig)
}

/// One transaction with a delete, and with updates that each set other columns to `value`.
fn update(rig: &Rig, tables: &[&str], value: &str) {
    let mut statements = String::new();
    for set in 1..=COLUMN_SETS {
        let columns = Vec::from_iter((0..6).filter(|n| set >> n & 1 == 1).map(|n| format!("C{n} = {value}")));
        for table in tables {
            statements += &format!("UPDATE {table} SET {} WHERE id DIV 3 = {set}; ", columns.join(", "));
        }
    }
    rig.source_sql(&format!("BEGIN; {statements} DELETE FROM big ORDER BY id DESC LIMIT 1; COMMIT"));
}

fn loads(rig: &Rig) -> usize {
    rig.sim().table_stats(&rig.up, "big").loads.len()
}

fn loads_for_update(rig: &Rig, tables: &[&str], value: &str) -> usize {
    let before = loads(rig);
    update(rig, tables, value);
    assert_eq!(rig.run_counting_rows(), 0);
    loads(rig) - before
}

#[test]
fn updates_of_36_column_sets_need_two_loads_and_distinguish_null_from_absent() {
    let Some(server) = minimal_server() else { return };
    for (profile, tables) in
        [(Profile::V3_1, &["big"][..]), (Profile::Cloud, &["big"]), (Profile::V4_0, &["big", "big1", "big2"])]
    {
        let Some(mut rig) = pipeline(server, profile) else { return };
        if tables.len() > 1 {
            rig.split_into_shards();
        }
        rig.run_counting_rows();
        assert_eq!(loads_for_update(&rig, tables, "IF(id % 2, NULL, -id)"), 2, "{profile:?}");
        rig.assert_both_exact();
    }
}

#[test(quick)]
fn flexible_updates_continue_after_a_kill_a_column_rename_and_a_layout_change() {
    let Some(server) = minimal_server() else { return };
    let Some(mut rig) = pipeline(server, Profile::V4_0) else { return };
    rig.sink = "delivery = 'label'".to_owned();
    rig.run_counting_rows();
    rig.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 10 }));
    update(&rig, &["big"], "NULL");
    let mut engine = rig.spawn();
    engine.wait_until("a saved flexible load", || rig.sim().knobs_fired() > 0);
    engine.kill9().unwrap();
    rig.sim().clear_knobs();
    rig.configure("buckets = 5");
    let mut engine = rig.spawn();
    rig.wait_until_equal(&mut engine, "big");
    rig.assert_small_table_flows(&mut engine);

    rig.source_sql("ALTER TABLE big RENAME COLUMN n TO renamed");
    rig.succeeds(&["resync", "--layout", &rig.big()]);
    engine.wait_until("the new layout", || rig.buckets(&rig.up) == Some(5));
    rig.source_sql("UPDATE big SET renamed = 1 WHERE id = 1");
    rig.wait_until_equal(&mut engine, "big");
    let before = loads(&rig);
    update(&rig, &["big"], "-1");
    rig.wait_until_equal(&mut engine, "big");
    assert_eq!(loads(&rig) - before, 2);
}

#[test]
fn check_prints_the_statement_that_enables_flexible_updates_for_an_existing_table() {
    let Some(server) = or_skip(Server::start(ServerOptions::new())) else { return };
    let Some(rig) = pipeline(&server, Profile::V4_0) else { return };
    rig.run_counting_rows();
    server.sql("SET GLOBAL binlog_row_image = MINIMAL");
    assert_eq!(loads_for_update(&rig, &["big"], "-1"), COLUMN_SETS + 1);
    let statement = format!("ALTER TABLE `{}`.`big` ENABLE FEATURE \"UPDATE_FLEXIBLE_COLUMNS\"", rig.up);
    assert_contains(&rig.succeeds(&["check"]).text(), &statement);
    rig.sim().sql(&statement).unwrap();
    assert!(!rig.succeeds(&["check"]).text().contains("`big` ENABLE"));
    assert_eq!(loads_for_update(&rig, &["big"], "NULL"), 2);
    rig.assert_both_exact();
}

#[test]
fn doris_2_1_gets_at_most_two_loads_per_interval_on_average() {
    let Some(server) = minimal_server() else { return };
    let Some(mut rig) = pipeline(server, Profile::V2_1) else { return };
    rig.flush = "{ interval = '100ms' }".to_owned();
    rig.run_counting_rows();
    assert!(!rig.succeeds(&["check"]).text().contains("ENABLE FEATURE"));
    let mut engine = rig.spawn();
    rig.assert_small_table_flows(&mut engine);
    let (before, start) = (loads(&rig), Instant::now());
    for value in ["-1", "NULL"] {
        update(&rig, &["big"], value);
        rig.wait_until_equal(&mut engine, "big");
    }
    assert_eq!(loads(&rig) - before, 2 * (COLUMN_SETS + 1));
    // The extra loads must be spread over several flush intervals. A slow machine cannot fail this lower bound.
    assert!(start.elapsed().as_millis() / 100 >= COLUMN_SETS as u128 / 2);
}
