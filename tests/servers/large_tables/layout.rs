//! `resync --layout`, which copies a table inside Doris.

use millstream_tests::doris::{Fault, Knob, SimOptions};
use millstream_tests::engine::Engine;
use millstream_tests::rig::Rig;
use millstream_tests::server;

use super::big_table::{BigTable as _, HOLD_MS, assert_contains, big_table, big_table_on, insert, sample};

const MONTHLY: &str = "partition = { by = 'day', every = 'month' }";
const CHANGES: &str = "UPDATE big SET n = n + 1, day = day + INTERVAL 1 MONTH WHERE id < 9; DELETE FROM big LIMIT 2";

fn request(rig: &Rig) {
    rig.succeeds(&["resync", "--layout", &rig.big()]);
}

fn copies(rig: &Rig, db: &str) -> Vec<String> {
    rig.sim().tables(db).into_iter().filter(|name| name.starts_with("ms_new_")).collect()
}

/// Starts the engine and requests a layout with 7 buckets. Copying the upsert table to that layout stalls before the
/// first key range.
fn spawn_with_held_copy(rig: &mut Rig) -> Engine {
    rig.run_counting_rows();
    rig.configure("buckets = 7");
    let mut engine = rig.spawn();
    rig.assert_small_table_flows(&mut engine);
    rig.sim().set(Knob::once(Fault::SlowSelect { before_ms: 0, after_ms: HOLD_MS }).table(&rig.up).label("OFFSET"));
    request(rig);
    engine.wait_until("the copy", || rig.sim().knobs_fired() > 0);
    engine
}

#[test(quick)]
fn all_layout_settings_apply_to_both_targets_without_reading_the_source() {
    let Some(server) = server::lease() else { return };
    let Some(mut rig) = big_table_on(server, SimOptions { be_ports: vec![0; 3], ..SimOptions::default() }, 60) else {
        return;
    };
    rig.sink = "replication_num = 1".to_owned();
    rig.run_counting_rows();
    rig.source_sql(CHANGES);
    rig.run_counting_rows();
    rig.sink = "replication_num = 2".to_owned();
    rig.configure(
        "buckets = 7\ndistribute = ['id']\nindexes = ['INDEX by_n (n) USING INVERTED']\nproperties = { bloom_filter_columns = 'n' }",
    );
    assert_contains(&rig.succeeds(&["check"]).text(), &format!("--layout {}", rig.big()));
    request(&rig);
    rig.source_sql(CHANGES);
    assert_eq!(rig.run_counting_rows(), 0);
    for db in [&rig.up, &rig.log] {
        rig.await_event(&format!("`resync --layout` of {db}.big is complete"));
        for part in ["HASH(`id`) BUCKETS 7", "by_n", "bloom_filter_columns", "tag.location.default: 2"] {
            assert_contains(&rig.definition(db), part);
        }
        assert_eq!(copies(&rig, db), [""; 0]);
    }
    rig.assert_both_exact();

    assert!(!rig.succeeds(&["check"]).text().contains("--layout"));
    request(&rig);
    assert_eq!(
        rig.succeeds(&["run", "--until", "current"]).text().matches("already has the configured layout").count(),
        2
    );
}

#[test]
fn partitions_are_added_changed_and_removed_without_reading_the_source() {
    let Some(mut rig) = big_table(60) else { return };
    rig.run_counting_rows();
    for period in ["month", "year"] {
        rig.configure(&MONTHLY.replace("month", period));
        rig.source_sql(CHANGES);
        assert_eq!(rig.run_counting_rows(), 0);
        assert_contains(&rig.definition(&rig.up), &format!("'{period}'"));
        request(&rig);
        assert_eq!(rig.run_counting_rows(), 0);
        assert_contains(&rig.definition(&rig.log), &format!("'{period}'"));
        assert_eq!(rig.sim().row_count(&rig.up, "big").to_string(), rig.source_sql("SELECT COUNT(*) FROM big")[0][0]);
        rig.assert_both_exact();
    }
    rig.tail.clear();
    rig.source_sql(CHANGES);
    assert_eq!(rig.run_counting_rows(), 0);
    assert_eq!(rig.sim().row_count(&rig.up, "big"), 54);
    rig.assert_both_exact();
}

#[test]
fn changes_during_the_copy_arrive_afterwards_also_for_shards_and_after_a_kill() {
    for (is_merged, is_killed) in sample([(false, false), (true, true), (false, true), (true, false)], 2) {
        let Some(mut rig) = big_table(60) else { return };
        if is_merged {
            rig.split_into_shards();
        }
        let mut engine = spawn_with_held_copy(&mut rig);
        rig.source_sql(CHANGES);
        rig.source_sql(&insert(if is_merged { "big2" } else { "big" }, 100..110));
        rig.assert_small_table_flows(&mut engine);
        assert_eq!((rig.row_count(&rig.up, "big"), rig.buckets(&rig.up)), (60, Some(3)));
        if is_killed {
            engine.kill9().unwrap();
            engine = rig.spawn();
        } else {
            rig.release();
        }
        rig.wait_for_rows(&mut engine, &rig.up, "big", 68);
        assert_eq!(rig.snapshot_rows(), 0);
        rig.finish(engine);
        for db in [&rig.up, &rig.log] {
            assert_eq!((rig.buckets(db), copies(&rig, db)), (Some(7), vec![]));
        }
    }
}

#[test]
fn a_column_rename_during_the_copy_is_applied() {
    let Some(mut rig) = big_table(60) else { return };
    let mut engine = spawn_with_held_copy(&mut rig);
    rig.source_sql(&format!("{CHANGES}; ALTER TABLE big RENAME COLUMN n TO renamed; UPDATE big SET renamed = 4"));
    rig.release();
    rig.wait_until_equal(&mut engine, "big");
    rig.finish(engine);
}

#[test]
fn a_failing_copy_is_given_up_for_a_schema_change() {
    let Some(mut rig) = big_table(60) else { return };
    rig.appends = false;
    rig.run_counting_rows();
    rig.configure("buckets = 7");
    let message = "[MEM_LIMIT_EXCEEDED] memory limit exceeded".to_owned();
    rig.sim().set(Knob::always(Fault::StatementFails { message }).table("`__DORIS_SEQUENCE_COL__`) SELECT"));
    request(&rig);
    let mut engine = rig.spawn();
    engine.wait_until("the copy", || rig.sim().knobs_fired() > 0);
    rig.source_sql(&format!("{CHANGES}; ALTER TABLE big ADD extra INT; UPDATE big SET extra = 4 LIMIT 5"));
    engine.logs("keeps its layout");
    rig.wait_until_equal(&mut engine, "big");
    engine.wait_until("the removal of the copy", || copies(&rig, &rig.up).is_empty());
    assert_eq!((rig.snapshot_rows(), rig.buckets(&rig.up)), (0, Some(3)));
}

#[test]
fn new_settings_restart_the_copy_of_a_history() {
    let Some(mut rig) = big_table(60) else { return };
    rig.run_counting_rows();
    rig.configure("buckets = 7");
    let message = "[MEM_LIMIT_EXCEEDED] memory limit exceeded".to_owned();
    rig.sim().set(Knob::always(Fault::StatementFails { message }).table(&format!("INSERT INTO `{}`.`ms_new", rig.log)));
    request(&rig);
    rig.spawn().wait_until("the copy", || rig.sim().knobs_fired() > 0);
    rig.sim().clear_knobs();
    rig.configure("buckets = 7\ncolumns.twice = 'id * 2'");
    rig.launch();
    rig.until("the new layout", || rig.buckets(&rig.log) == Some(7));
    rig.source_sql("UPDATE big SET pad = 'new' ORDER BY id LIMIT 1");
    rig.catch_up(&[]);
    assert_eq!(rig.query("SELECT id FROM log_$db.big WHERE twice IS NOT NULL").len(), 61);
}

#[test]
fn a_rejected_statement_keeps_the_layout_and_the_table_continues() {
    for statement in sample(["`pad`, `__DORIS_SEQUENCE_COL__`) SELECT", "BUCKETS 7", "REPLACE WITH"], 1) {
        let Some(mut rig) = big_table(60) else { return };
        rig.appends = false;
        rig.run_counting_rows();
        rig.configure("buckets = 7");
        rig.sim()
            .set(Knob::always(Fault::StatementFails { message: "Unsupported by policy".to_owned() }).table(statement));
        request(&rig);
        let mut engine = rig.spawn();
        engine.logs("keeps its layout");
        rig.source_sql(CHANGES);
        rig.wait_until_equal(&mut engine, "big");
        assert_eq!((rig.snapshot_rows(), rig.buckets(&rig.up)), (0, Some(3)));
        engine.wait_until("the event", || rig.events().iter().any(|event| event.contains("Unsupported by policy")));
        engine.wait_until("the removal of the copy", || copies(&rig, &rig.up).is_empty());
    }
}

#[test]
fn an_incomplete_copy_does_not_replace_a_dropped_table() {
    let Some(mut rig) = big_table(60) else { return };
    rig.appends = false;
    spawn_with_held_copy(&mut rig).kill9().unwrap();
    rig.sim().sql(&format!("DROP TABLE {}.big", rig.up)).unwrap();
    rig.source_sql("UPDATE big SET n = 1 LIMIT 1");
    if !rig.command(&["run", "--until", "current"]).exit.success() {
        rig.succeeds(&["resync", "--rebuild", &rig.big()]);
        rig.run_counting_rows();
    }
    rig.assert_both_exact();
}

#[test]
fn a_dropped_copy_is_made_again() {
    let Some(mut rig) = big_table(60) else { return };
    spawn_with_held_copy(&mut rig).kill9().unwrap();
    rig.sim().sql(&format!("DROP TABLE {}.{}", rig.up, copies(&rig, &rig.up)[0])).unwrap();
    assert_eq!((rig.run_counting_rows(), rig.buckets(&rig.up)), (0, Some(7)));
    rig.assert_both_exact();
}

#[test]
fn unknown_tables_conflicting_flags_and_quarantined_tables_are_rejected() {
    let Some(rig) = big_table(10) else { return };
    rig.run_counting_rows();
    rig.fails(&["resync", "--layout", "no.such"], "no.such");
    for flag in ["--truncate", "--rebuild", "--sweep", "--quarantined"] {
        rig.fails(&["resync", "--layout", flag, &rig.big()], "cannot be used with");
    }
    rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table(".big"));
    rig.source_sql(CHANGES);
    let mut engine = rig.spawn();
    rig.wait_for_status(&mut engine, "quarantined");
    rig.fails(&["resync", "--layout", &rig.big()], "is not fully replicated");
}
