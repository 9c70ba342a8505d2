//! `resync --layout`, which copies a table inside Doris.

use millstream_tests::doris::{Fault, Knob, Part, SimOptions};
use millstream_tests::engine::Engine;
use millstream_tests::server;

use super::pipeline::{HOLD_MS, Pipeline, assert_contains, insert, sample, wait_for_log};

const MONTHLY: &str = "partition = { by = 'day', every = 'month' }";
const CHANGES: &str = "UPDATE big SET n = n + 1, day = day + INTERVAL 1 MONTH WHERE id < 9; DELETE FROM big LIMIT 2";

fn request(p: &Pipeline<'_>) {
    p.succeeds(&["resync", "--layout", &p.big()]);
}

fn copies(p: &Pipeline<'_>, db: &str) -> Vec<String> {
    p.sim().tables(db).into_iter().filter(|name| name.starts_with("ms_new_")).collect()
}

/// Starts the engine and requests a layout with 7 buckets. Copying the upsert table to that layout stalls before the
/// first key range.
fn spawn_with_held_copy(p: &mut Pipeline<'_>) -> Engine {
    p.run();
    p.configure("buckets = 7");
    let mut engine = p.spawn();
    p.assert_small_table_flows(&mut engine);
    p.sim().set(Knob::once(Fault::SlowSelect { before_ms: 0, after_ms: HOLD_MS }).table(&p.up).label("OFFSET"));
    request(p);
    engine.wait_until("the copy", || p.sim().knobs_fired() > 0);
    engine
}

#[test]
fn all_layout_settings_apply_to_both_targets_without_reading_the_source() {
    let Some(server) = server::lease() else { return };
    let Some(mut p) = Pipeline::on(server, SimOptions { be_ports: vec![0; 3], ..SimOptions::default() }, 60) else {
        return;
    };
    p.rig.sink = "replication_num = 1".to_owned();
    p.run();
    p.sql(CHANGES);
    p.run();
    p.rig.sink = "replication_num = 2".to_owned();
    p.configure(
        "buckets = 7\ndistribute = ['id']\nindexes = ['INDEX by_n (n) USING INVERTED']\nproperties = { bloom_filter_columns = 'n' }",
    );
    assert_contains(&p.succeeds(&["check"]), &format!("--layout {}", p.big()));
    request(&p);
    p.sql(CHANGES);
    assert_eq!(p.run(), 0);
    for db in [&p.up, &p.log] {
        for part in ["HASH(`id`) BUCKETS 7", "by_n", "bloom_filter_columns", "tag.location.default: 2"] {
            assert_contains(&p.definition(db), part);
        }
        assert_eq!(copies(&p, db), [""; 0]);
    }
    p.assert_exact();

    assert!(!p.succeeds(&["check"]).contains("--layout"));
    request(&p);
    assert_eq!(p.succeeds(&["run", "--until", "current"]).matches("already has the configured layout").count(), 2);
}

#[test]
fn partitions_are_added_changed_and_removed_without_reading_the_source() {
    let Some(mut p) = Pipeline::new(60) else { return };
    p.run();
    for period in ["month", "year"] {
        p.configure(&MONTHLY.replace("month", period));
        p.sql(CHANGES);
        assert_eq!(p.run(), 0);
        assert_contains(&p.definition(&p.up), &format!("'{period}'"));
        request(&p);
        assert_eq!(p.run(), 0);
        assert_contains(&p.definition(&p.log), &format!("'{period}'"));
        assert_eq!(p.sim().row_count(&p.up, "big").to_string(), p.sql("SELECT COUNT(*) FROM big")[0][0]);
        p.assert_exact();
    }
    p.extra.clear();
    p.sql(CHANGES);
    assert_eq!(p.run(), 0);
    assert_eq!(p.sim().row_count(&p.up, "big"), 54);
    p.assert_exact();
}

#[test]
fn changes_during_the_copy_arrive_afterwards_also_for_shards_and_after_a_kill() {
    for (is_merged, is_killed) in sample([(false, false), (true, true), (false, true), (true, false)], 2) {
        let Some(mut p) = Pipeline::new(60) else { return };
        if is_merged {
            p.split_into_shards();
        }
        let mut engine = spawn_with_held_copy(&mut p);
        p.sql(CHANGES);
        p.sql(&insert(if is_merged { "big2" } else { "big" }, 100..110));
        p.assert_small_table_flows(&mut engine);
        assert_eq!((p.rig.row_count(&p.up, "big"), p.buckets(&p.up)), (60, Some(3)));
        if is_killed {
            engine.kill9().unwrap();
            engine = p.spawn();
        } else {
            p.release();
        }
        p.rig.wait_for_rows(&mut engine, &p.up, "big", 68);
        assert_eq!(p.snapshot_rows(), 0);
        p.finish(engine);
        for db in [&p.up, &p.log] {
            assert_eq!((p.buckets(db), copies(&p, db)), (Some(7), vec![]));
        }
    }
}

#[test]
fn a_column_rename_during_the_copy_is_applied() {
    let Some(mut p) = Pipeline::new(60) else { return };
    let mut engine = spawn_with_held_copy(&mut p);
    p.sql(&format!("{CHANGES}; ALTER TABLE big RENAME COLUMN n TO renamed; UPDATE big SET renamed = 4"));
    p.release();
    p.wait_until_equal(&mut engine, "big");
    p.finish(engine);
}

#[test]
fn a_long_copy_is_given_up_for_a_schema_change() {
    let Some(mut p) = Pipeline::new(3000) else { return };
    p.rig.appends = false;
    let (from, to) = ("OFFSET 999999".to_owned(), "OFFSET 0".to_owned());
    p.run();
    p.configure("buckets = 7");
    p.sim().set(Knob::always(Fault::Misread { part: Part::Statement, from, to }));
    request(&p);
    let mut engine = p.spawn();
    engine.wait_until("the copy", || p.sim().knobs_fired() > 0);
    p.sql(&format!("{CHANGES}; ALTER TABLE big ADD extra INT; UPDATE big SET extra = 4 LIMIT 5"));
    wait_for_log(&mut engine, "got a schema change during the copy");
    p.wait_until_equal(&mut engine, "big");
    engine.wait_until("the removal of the copy", || copies(&p, &p.up).is_empty());
    assert_eq!((p.snapshot_rows(), p.buckets(&p.up)), (0, Some(3)));
}

#[test]
fn a_rejected_statement_keeps_the_layout_and_the_table_continues() {
    for statement in sample(["`pad`, `__DORIS_SEQUENCE_COL__`) SELECT", "BUCKETS 7", "REPLACE WITH"], 1) {
        let Some(mut p) = Pipeline::new(60) else { return };
        p.rig.appends = false;
        p.run();
        p.configure("buckets = 7");
        p.sim()
            .set(Knob::always(Fault::StatementFails { message: "Unsupported by policy".to_owned() }).table(statement));
        request(&p);
        let mut engine = p.spawn();
        wait_for_log(&mut engine, "keeps its layout");
        p.sql(CHANGES);
        p.wait_until_equal(&mut engine, "big");
        assert_eq!((p.snapshot_rows(), p.buckets(&p.up)), (0, Some(3)));
        p.wait_for_status(&mut engine, "Unsupported by policy");
        engine.wait_until("the removal of the copy", || copies(&p, &p.up).is_empty());
    }
}

#[test]
fn an_incomplete_copy_does_not_replace_a_dropped_table() {
    let Some(mut p) = Pipeline::new(60) else { return };
    p.rig.appends = false;
    spawn_with_held_copy(&mut p).kill9().unwrap();
    p.sim().sql(&format!("DROP TABLE {}.big", p.up)).unwrap();
    p.sql("UPDATE big SET n = 1 LIMIT 1");
    if !p.command(&["run", "--until", "current"]).exit.success() {
        p.succeeds(&["resync", "--rebuild", &p.big()]);
        p.run();
    }
    p.assert_exact();
}

#[test]
fn a_dropped_copy_is_made_again() {
    let Some(mut p) = Pipeline::new(60) else { return };
    spawn_with_held_copy(&mut p).kill9().unwrap();
    p.sim().sql(&format!("DROP TABLE {}.{}", p.up, copies(&p, &p.up)[0])).unwrap();
    assert_eq!((p.run(), p.buckets(&p.up)), (0, Some(7)));
    p.assert_exact();
}

#[test]
fn unknown_tables_conflicting_flags_and_quarantined_tables_are_rejected() {
    let Some(p) = Pipeline::new(10) else { return };
    p.run();
    p.fails(&["resync", "--layout", "no.such"], "no.such");
    for flag in ["--truncate", "--rebuild", "--sweep", "--quarantined"] {
        p.fails(&["resync", "--layout", flag, &p.big()], "cannot be used with");
    }
    p.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(".big"));
    p.sql(CHANGES);
    let mut engine = p.spawn();
    p.wait_for_status(&mut engine, "quarantined");
    p.fails(&["resync", "--layout", &p.big()], "is not fully replicated");
}
