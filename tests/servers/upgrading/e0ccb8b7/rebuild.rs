//! Killed during a rebuild that a column's new type has started. The new table has a part of the rows.

use millstream_tests::doris::Profile;
use millstream_tests::object_store::Store;
use millstream_tests::rig::{Rig, report};

use super::Recipe;
use crate::upgrading::new_table_sizes;

pub(super) const RECIPE: Recipe =
    Recipe { name: "e0ccb8b7/rebuild", doris: Profile::V4_0, tables: TABLES, configure, run, repeat };

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT); \
    INSERT INTO t WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 60) SELECT i, i FROM r";
const ALTER: &str = "ALTER TABLE t MODIFY v TEXT";
/// Changes to rows that the rebuild has already read, and to rows that it has not.
const MEANWHILE: &str = "UPDATE t SET v = 'text' WHERE id IN (1, 59); DELETE FROM t WHERE id IN (2, 58)";

fn configure(rig: &mut Rig) {
    rig.snapshot = "chunk_rows = 5\nworkers = 1".to_owned();
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    rig.go_live();
    rig.succeeds(&["set", "rows_per_second=2"]);
    rig.source_sql(ALTER);
    let has_copied = |rows| new_table_sizes(rig, &rig.up).first() >= Some(&rows);
    rig.until("the first rows", || has_copied(10));
    rig.source_sql(MEANWHILE);
    rig.until("more rows", || has_copied(21));
}

fn repeat(rig: &Rig) {
    rig.source_sql(&format!("{ALTER}; {MEANWHILE}"));
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = RECIPE.restore(store) else { return };
    assert_eq!(new_table_sizes(&rig, &rig.up), [21]);
    assert_eq!(rig.query("SELECT v FROM up_rel.t WHERE id < 3"), ["1", "2"]);

    rig.source_sql("UPDATE t SET v = 'later' WHERE id IN (3, 57)");
    assert_eq!(report(&rig.ends_equal(&["t"]))["snapshot_rows"], 58 - 21);
    // The append target has the new column only in later changes, so update every row.
    rig.source_sql("UPDATE t SET v = CONCAT(v, '!')");
    rig.run_well();
    rig.assert_tables_exact(&["t"]);
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}
