//! MINIMAL row images use Doris' flexible partial updates. If those are unavailable, each set of updated columns needs
//! its own load.

use std::time::Instant;

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::server::{Server, ServerOptions, or_skip};

use super::pipeline::{Pipeline, assert_contains};

const COLUMN_SETS: usize = 36;

fn minimal_server() -> Option<Server> {
    or_skip(Server::start(ServerOptions::new().flag("--binlog-row-image=MINIMAL")))
}

fn pipeline(server: &Server, profile: Profile) -> Option<Pipeline<'_>> {
    let mut p = Pipeline::on(server, SimOptions::profile(profile), 150)?;
    p.sql(&format!("ALTER TABLE big {}", Vec::from_iter((0..6).map(|n| format!("ADD C{n} INT DEFAULT 5"))).join(", ")));
    p.sql("UPDATE big SET C0 = id, C1 = id, C2 = id, C3 = id, C4 = id, C5 = id");
    p.rig.appends = false;
    if profile == Profile::Cloud {
        p.rig.sink = "delivery = 'label'".to_owned();
    }
    Some(p)
}

/// One transaction with a delete, and with updates that each set other columns to `value`.
fn update(p: &Pipeline<'_>, tables: &[&str], value: &str) {
    let mut statements = String::new();
    for set in 1..=COLUMN_SETS {
        let columns = Vec::from_iter((0..6).filter(|n| set >> n & 1 == 1).map(|n| format!("C{n} = {value}")));
        for table in tables {
            statements += &format!("UPDATE {table} SET {} WHERE id DIV 3 = {set}; ", columns.join(", "));
        }
    }
    p.sql(&format!("BEGIN; {statements} DELETE FROM big ORDER BY id DESC LIMIT 1; COMMIT"));
}

fn loads(p: &Pipeline<'_>) -> usize {
    p.sim().table_stats(&p.up, "big").loads.len()
}

fn loads_for_update(p: &Pipeline<'_>, tables: &[&str], value: &str) -> usize {
    let before = loads(p);
    update(p, tables, value);
    assert_eq!(p.run(), 0);
    loads(p) - before
}

#[test]
fn updates_of_36_column_sets_need_two_loads_and_distinguish_null_from_absent() {
    let Some(server) = minimal_server() else { return };
    for (profile, tables) in
        [(Profile::V3_1, &["big"][..]), (Profile::Cloud, &["big"]), (Profile::V4_0, &["big", "big1", "big2"])]
    {
        let Some(mut p) = pipeline(&server, profile) else { return };
        if tables.len() > 1 {
            p.split_into_shards();
        }
        p.run();
        assert_eq!(loads_for_update(&p, tables, "IF(id % 2, NULL, -id)"), 2, "{profile:?}");
        p.assert_exact();
    }
}

#[test]
fn flexible_updates_continue_after_a_kill_a_column_rename_and_a_layout_change() {
    let Some(server) = minimal_server() else { return };
    let Some(mut p) = pipeline(&server, Profile::V4_0) else { return };
    p.rig.sink = "delivery = 'label'".to_owned();
    p.run();
    p.sim().set(Knob::always(Fault::TabletError { err: -235, above_rows: 10 }));
    update(&p, &["big"], "NULL");
    let mut engine = p.spawn();
    engine.wait_until("a saved flexible load", || p.sim().knobs_fired() > 0);
    engine.kill9().unwrap();
    p.sim().clear_knobs();
    p.configure("buckets = 5");
    let mut engine = p.spawn();
    p.wait_until_equal(&mut engine, "big");
    p.assert_small_table_flows(&mut engine);

    p.sql("ALTER TABLE big RENAME COLUMN n TO renamed");
    p.succeeds(&["resync", "--layout", &p.big()]);
    engine.wait_until("the new layout", || p.buckets(&p.up) == Some(5));
    p.sql("UPDATE big SET renamed = 1 WHERE id = 1");
    p.wait_until_equal(&mut engine, "big");
    let before = loads(&p);
    update(&p, &["big"], "-1");
    p.wait_until_equal(&mut engine, "big");
    assert_eq!(loads(&p) - before, 2);
}

#[test]
fn check_prints_the_statement_that_enables_flexible_updates_for_an_existing_table() {
    let Some(server) = or_skip(Server::start(ServerOptions::new())) else { return };
    let Some(p) = pipeline(&server, Profile::V4_0) else { return };
    p.run();
    server.sql("SET GLOBAL binlog_row_image = MINIMAL");
    assert_eq!(loads_for_update(&p, &["big"], "-1"), COLUMN_SETS + 1);
    let statement = format!("ALTER TABLE `{}`.`big` ENABLE FEATURE \"UPDATE_FLEXIBLE_COLUMNS\"", p.up);
    assert_contains(&p.succeeds(&["check"]), &statement);
    p.sim().sql(&statement).unwrap();
    assert!(!p.succeeds(&["check"]).contains("`big` ENABLE"));
    assert_eq!(loads_for_update(&p, &["big"], "NULL"), 2);
    p.assert_exact();
}

#[test]
fn doris_2_1_gets_at_most_two_loads_per_interval_on_average() {
    let Some(server) = minimal_server() else { return };
    let Some(mut p) = pipeline(&server, Profile::V2_1) else { return };
    p.rig.flush = "{ interval = '100ms' }".to_owned();
    p.run();
    assert!(!p.succeeds(&["check"]).contains("ENABLE FEATURE"));
    let mut engine = p.spawn();
    p.assert_small_table_flows(&mut engine);
    let (before, start) = (loads(&p), Instant::now());
    for value in ["-1", "NULL"] {
        update(&p, &["big"], value);
        p.wait_until_equal(&mut engine, "big");
    }
    assert_eq!(loads(&p) - before, 2 * (COLUMN_SETS + 1));
    // The extra loads must be spread over several flush intervals. A slow machine cannot fail this lower bound.
    assert!(start.elapsed().as_millis() / 100 >= COLUMN_SETS as u128 / 2);
}
