//! Killed with what this release was the first to store about tables:
//!
//! | Table | At the kill |
//! |---|---|
//! | `emptied` | its upsert target was truncated in Doris, and has a gap |
//! | `moved` | it was renamed to `moved_on` |
//! | `swapped` | it is rebuilt, and the swaps have begun |
//! | `parked` | it is parked behind an `ALTER`, and was then renamed to `parked_on` |
//! | `quiet` | only the versions of its partitions are stored |

use millstream_tests::doris::{Fault, Knob, Profile};
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;

use crate::upgrading::recipe::Recipe;
use crate::upgrading::stored;

pub(super) const RECIPE: Recipe =
    Recipe { name: "5532d032/notes", doris: Profile::V4_0, tables: TABLES, configure: |_| {}, run, repeat };

const TABLES: &str = "CREATE TABLE quiet (id INT PRIMARY KEY, n INT); INSERT INTO quiet VALUES (1, 0), (2, 0); \
    CREATE TABLE emptied LIKE quiet; INSERT INTO emptied TABLE quiet; \
    CREATE TABLE moved LIKE quiet; INSERT INTO moved TABLE quiet; \
    CREATE TABLE swapped LIKE quiet; INSERT INTO swapped TABLE quiet; \
    CREATE TABLE parked LIKE quiet; INSERT INTO parked TABLE quiet";
const RENAME: &str = "RENAME TABLE moved TO moved_on";
const PARK: &str = "ALTER TABLE parked MODIFY n BIGINT; INSERT INTO parked VALUES (3, 0); ALTER TABLE parked ADD w INT FIRST; \
    INSERT INTO parked VALUES (4, 4, 0); RENAME TABLE parked TO parked_on; INSERT INTO quiet VALUES (3, 0)";

fn run(rig: &mut Rig, _: Option<&Store>) {
    rig.go_live();
    rig.sql("TRUNCATE TABLE up_rel.emptied").unwrap();
    rig.logs("lacks changes");
    rig.source_sql(RENAME);
    rig.catch_up(&["moved_on"]);

    rig.sim()
        .set(Knob::always(Fault::StatementFails { message: "rpc failed".to_owned() }).table("`swapped` REPLACE WITH"));
    rig.succeeds(&["resync", "--rebuild", "rel.swapped"]);
    rig.until("the failed swap", || rig.table_status("swapped").to_string().contains("rpc failed"));

    rig.sim().set(Knob::always(Fault::HeavyJob { ms: 3_600_000 }).table("rel.parked"));
    rig.source_sql(PARK);
    rig.catch_up(&["quiet"]);
    // Its checkpoint also stores the versions that `wait` has read.
    rig.source_sql(LAST);
    rig.until("the last row", || rig.row_count(&rig.log, "moved_on") == 3);
}

const LAST: &str = "INSERT INTO moved_on VALUES (3, 0)";

fn repeat(rig: &Rig) {
    rig.source_sql(&[RENAME, PARK, LAST].join("; "));
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = RECIPE.restore(store) else { return };
    let state = format!("{:?}", stored::values(&rig, store));
    for name in ["remark/versions/", "target_gaps", "renamed_to", "departed", "\"proof"] {
        assert!(state.contains(name), "{name} is not in {state}");
    }

    // Only the stored versions can show this.
    rig.sql("TRUNCATE TABLE up_rel.quiet").unwrap();
    rig.launch();
    rig.source_sql("UPDATE swapped SET n = 1; UPDATE parked_on SET n = 1; UPDATE moved_on SET n = 1");
    rig.catch_up(&["swapped", "parked_on", "moved_on"]);
    rig.assert_tables_exact(&["swapped", "parked_on", "moved_on"]);

    rig.until("the comparison", || rig.status()["uncompared"].is_null());
    let gaps = rig.status()["gaps"].take();
    assert_eq!(gaps.as_array().map(Vec::len), Some(2), "{gaps}");
    for table in ["emptied", "quiet"] {
        assert!(gaps.to_string().contains(&format!("up_rel.{table}")), "{gaps}");
    }
    rig.expect("resync --sweep rel.emptied rel.quiet", 0, "");
    rig.catch_up(&[]);
    rig.assert_tables_equal(&["emptied", "quiet"]);

    // Only a wait for all tables includes the old name. Its table moves, unless the release has added the new name already.
    if store.is_some() {
        assert_eq!(rig.query("SELECT id FROM up_rel.parked"), ["1", "2", "3", "4"]);
    } else {
        assert!(rig.table(&rig.up, "parked").is_none());
    }
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}
