//! Killed during `resync --layout`. Two key ranges of the upsert target are copied. The history is copied completely, but not
//! swapped in. Changes to the table wait for both copies, and another table is past them.

use millstream_tests::doris::JournalEntry::Statement;
use millstream_tests::doris::{Fault, Knob, Part, Profile};
use millstream_tests::object_store::Store;
use millstream_tests::rig::{Rig, report};

use super::Recipe;
use crate::upgrading::new_table_sizes;

pub(super) const RECIPE: Recipe =
    Recipe { name: "e0ccb8b7/layout", doris: Profile::V4_0, tables: TABLES, configure, run, repeat };

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, v INT); CREATE TABLE other LIKE t; \
    INSERT INTO t WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 60) SELECT i, i FROM r";
/// The condition for the rows that are not copied yet.
const REST: &str = "`id` > 20";

fn configure(rig: &mut Rig) {
    rig.tail += "[[table]]\nmatch = \"rel.t\"\nbuckets = 7\n";
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    rig.command_with(&rig.config().replace("buckets = 7", "buckets = 3"), &["run", "--until", "current"])
        .expect(0, &[]);
    rig.go_live();
    // Shrink the key ranges from a million rows to ten.
    let (from, to) = ("OFFSET 999999".to_owned(), "OFFSET 9".to_owned());
    rig.sim().set(Knob::always(Fault::Misread { part: Part::Statement, from, to }));
    for statement in [REST, "REPLACE WITH"] {
        rig.sim().set(Knob::always(Fault::StatementFails { message: "rpc failed".to_owned() }).table(statement));
    }
    rig.succeeds(&["resync", "--layout", "rel.t"]);
    rig.until("the copies", || copies(rig) == [[20], [60]]);
    repeat(rig);
    rig.catch_up(&["other"]);
}

fn repeat(rig: &Rig) {
    rig.source_sql(
        "UPDATE t SET v = 0 WHERE id IN (1, 59); DELETE FROM t WHERE id IN (2, 58); INSERT INTO other VALUES (1, 1)",
    );
}

fn copies(rig: &Rig) -> [Vec<u64>; 2] {
    [&rig.up, &rig.log].map(|database| new_table_sizes(rig, database))
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = RECIPE.restore(store) else { return };
    let buckets = || [&rig.up, &rig.log].map(|database| rig.sim().schema(database, "t").unwrap().bucket_count());
    assert_eq!((copies(&rig), buckets()), ([vec![20], vec![60]], [3, 3]));
    assert_eq!(["t", "other"].map(|table| rig.row_count(&rig.log, table)), [60, 1]);

    rig.sim().start_journal();
    rig.source_sql("UPDATE t SET v = -v WHERE id IN (3, 57)");
    assert_eq!(report(&rig.run_well())["snapshot_rows"], 0);
    rig.assert_tables_exact(&["t", "other"]);
    assert_eq!((copies(&rig), buckets()), ([vec![], vec![]], [7, 7]));

    let mut inserts = rig.sim().journal();
    inserts
        .retain(|entry| matches!(entry, Statement { sql, .. } if sql.starts_with("INSERT") && sql.contains("ms_new_")));
    assert!(
        matches!(&inserts[..], [Statement { sql, .. }] if sql.contains(REST)),
        "rows were copied again: {inserts:#?}"
    );
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}
