//! Killed during a snapshot with bulk loads. Both targets have the first 180 rows. The history's next load, up to row 300, has a
//! checkpoint and is pre-committed or saved in the object store. The upsert target, whose rows are smaller, is still collecting.

use millstream_tests::doris::{Fault, Knob, Op, Profile, TxnState};
use millstream_tests::object_store::Store;
use millstream_tests::rig::{Rig, report};

use super::Recipe;
use crate::upgrading::stored;

pub(in crate::upgrading) const RECIPE: Recipe =
    Recipe { name: "e0ccb8b7/bulk", doris: Profile::V4_0, tables: TABLES, configure, run, repeat };

/// Rows of 1 KiB. They are not logged, which keeps the recorded binlog small.
const TABLES: &str = "CREATE TABLE big (id INT PRIMARY KEY, n INT, pad VARCHAR(1024)); CREATE TABLE another LIKE big; \
    SET sql_log_bin = 0; INSERT INTO big WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 900) \
    SELECT i, 0, REPEAT('x', 1024) FROM r";
/// The rows of a full bulk load. Ordinary loads end at half that size.
const BULK_ROWS: u64 = 120;

fn configure(rig: &mut Rig) {
    rig.flush = "{ interval = '100ms', bytes = '64KiB', bulk_bytes = '128KiB' }".to_owned();
    rig.snapshot = "chunk_rows = 20\nworkers = 1".to_owned();
}

fn has_visible_bulk_loads(rig: &Rig) -> bool {
    let has_one = |database| rig.sim().table_stats(database, "big").loads.iter().any(|load| load.rows >= BULK_ROWS);
    has_one(&rig.up) && has_one(&rig.log)
}

fn run(rig: &mut Rig, store: Option<&Store>) {
    rig.snapshot += "\nrows_per_second = 20";
    rig.launch();
    rig.logs("switching to bulk loads");
    rig.until("the first bulk loads", || has_visible_bulk_loads(rig));
    let op = if store.is_some() { Op::Load } else { Op::Commit };
    rig.sim().set(Knob::always(Fault::NotMaster { op, text: None }).table(".big"));
    repeat(rig);
    rig.until("the other table", || rig.row_count(&rig.log, "another") == 1);
    rig.until("retries of the next bulk load", || rig.sim().knobs_fired() > 3);
}

/// Changes rows that the snapshot has already read, and rows that it has not.
fn repeat(rig: &Rig) {
    rig.source_sql("UPDATE big SET n = 1 WHERE id IN (1, 899); DELETE FROM big WHERE id IN (2, 898); INSERT INTO another (id) VALUES (1)");
}

/// The labels of the loads that are pre-committed, or saved and not sent.
fn in_flight(rig: &Rig, store: Option<&Store>) -> Vec<String> {
    let known = rig.transactions();
    if store.is_none() {
        return known.into_iter().filter(|txn| txn.state == TxnState::PreCommitted).map(|txn| txn.label).collect();
    }
    let objects = stored::state_files(rig, store);
    let saved = objects.iter().filter_map(|(name, _)| name.strip_prefix("rel/loads/"));
    saved.filter(|label| known.iter().all(|txn| txn.label != *label)).map(str::to_owned).collect()
}

pub(in crate::upgrading) fn continues_exactly(recipe: &Recipe, store: Option<&Store>) {
    let Some((_server, rig)) = recipe.restore(store) else { return };
    let labels = in_flight(&rig, store);
    let [label] = &labels[..] else { panic!("in flight: {labels:?}") };
    assert!(has_visible_bulk_loads(&rig));
    assert_eq!([&rig.up, &rig.log].map(|database| rig.row_count(database, "big")), [180, 180]);

    rig.source_sql("UPDATE big SET n = 2 WHERE id % 50 = 0");
    let output = rig.run_well();
    rig.assert_tables_exact(&["big", "another"]);
    let load = rig.transactions().into_iter().find(|txn| txn.label == *label && txn.state == TxnState::Visible);
    assert!(load.is_some_and(|load| load.loaded_rows >= BULK_ROWS), "{label} was not committed as a bulk load");
    // Targets with different progress read their missing rows separately. Row 898 is deleted.
    assert_eq!(report(&output)["snapshot_rows"], (899 - 180) + (899 - 300));
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(&RECIPE, None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(&RECIPE, Some(&Store::start()));
}
