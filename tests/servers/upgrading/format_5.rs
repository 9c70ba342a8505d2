//! States that release 07483af9 left when it was killed. Those of a catch-up and of a rebuild have format 5.

use std::path::Path;

use millstream_tests::doris::Profile;
use millstream_tests::object_store::Store;
use millstream_tests::rig::{Rig, report};

use super::e0ccb8b7::{bulk, replay};
use super::recipe::Recipe;
use super::{new_table_sizes, stored};

/// This release parks the resumed table, and replays its changes on a second connection.
const CATCH_UP: Recipe = Recipe { name: "07483af9/catch-up", ..replay::RECIPE };
const BULK: Recipe = Recipe { name: "07483af9/bulk", ..bulk::RECIPE };
/// Both targets are partly rebuilt, and their old tables still get changes.
const REBUILD: Recipe = Recipe {
    name: "07483af9/rebuild",
    doris: Profile::V4_0,
    tables: "CREATE TABLE t (id INT PRIMARY KEY, n INT); \
        INSERT INTO t WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 60) SELECT i, 0 FROM r",
    configure: |rig| rig.snapshot = "chunk_rows = 5\nworkers = 1".to_owned(),
    run: rebuild_partly,
    repeat: update_all_rows,
};

pub(super) fn write_fixtures(binary: &Path) {
    [CATCH_UP, REBUILD, BULK].iter().for_each(|recipe| recipe.record_missing(binary));
}

fn update_all_rows(rig: &Rig) {
    rig.source_sql("UPDATE t SET n = n + 1");
}

fn rebuild_partly(rig: &mut Rig, _: Option<&Store>) {
    rig.go_live();
    rig.succeeds(&["set", "rows_per_second=2"]);
    rig.succeeds(&["resync", "--rebuild", "rel.t"]);
    rig.until("the first rows", || new_table_sizes(rig, &rig.log).first() >= Some(&10));
    rig.succeeds(&["pause", "snapshots"]);
    update_all_rows(rig);
    rig.until("the changes in the old tables", || {
        rig.row_count(&rig.log, "t") == 120 && rig.differences("t").is_empty()
    });
}

fn catch_up_continues(store: Option<&Store>) {
    let Some((_server, rig)) = CATCH_UP.restore(store) else { return };
    replay::assert_replay_continues(&rig, store, "5");
}

fn rebuild_continues(store: Option<&Store>) {
    let Some((_server, rig)) = REBUILD.restore(store) else { return };
    assert_eq!(stored::values(&rig, store)["format"], "5");
    let [copied @ 10..60] = new_table_sizes(&rig, &rig.up)[..] else { panic!("no partly filled table") };
    update_all_rows(&rig);
    assert_eq!(report(&rig.ends_equal(&["t"]))["snapshot_rows"], 60 - copied);
    rig.assert_tables_exact(&["t"]);
    // Each change is in the old history or in the new one.
    let updates = |table: &str| rig.query(&format!("SELECT id, n FROM log_rel.{table} WHERE _ms_op = 'u'"));
    let (old, new) = (updates(&rig.old_tables(&rig.log, "t")[0]), updates("t"));
    assert!(new.iter().all(|change| !old.contains(change)));
    assert_eq!(old.len() + new.len(), 120);
}

#[test]
fn a_catch_up_in_a_state_directory_continues_exactly() {
    catch_up_continues(None);
}

#[test]
fn a_catch_up_in_an_object_store_continues_exactly() {
    catch_up_continues(Some(&Store::start()));
}

#[test]
fn a_rebuild_in_a_state_directory_continues_exactly() {
    rebuild_continues(None);
}

#[test]
fn a_rebuild_in_an_object_store_continues_exactly() {
    rebuild_continues(Some(&Store::start()));
}

#[test]
fn a_bulk_load_in_a_state_directory_continues_exactly() {
    bulk::continues_exactly(&BULK, None);
}

#[test]
fn a_bulk_load_in_an_object_store_continues_exactly() {
    bulk::continues_exactly(&BULK, Some(&Store::start()));
}
