//! Killed in format 6, with one saved load for each of three mirrors. Each load deletes one of several equal rows.
//!
//! | Table | Its load at the kill |
//! |---|---|
//! | `unchosen` | waits for the lookup of its deleted rows |
//! | `chosen` | has its choice, and has not reached Doris |
//! | `arrived` | has its choice, and is committed without an answer |
//!
//! The same transaction has changed `keyed`, and every table also has a history.

use std::collections::BTreeSet;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Op, Profile, TxnState};
use millstream_tests::object_store::Store;
use millstream_tests::rig::Rig;

use crate::upgrading::recipe::Recipe;
use crate::upgrading::stored;

pub(super) const RECIPE: Recipe =
    Recipe { name: "b6f1e687/mirrors", doris: Profile::V4_0, tables: TABLES, configure, run, repeat };

const MIRRORS: [&str; 3] = ["unchosen", "chosen", "arrived"];

const TABLES: &str = "GRANT LOCK TABLES ON rel.* TO repl; \
    CREATE TABLE keyed (id INT PRIMARY KEY, n INT); INSERT INTO keyed VALUES (1, 0), (2, 0); \
    CREATE TABLE unchosen (n INT, t VARCHAR(20)); \
    INSERT INTO unchosen VALUES (1, 'a'), (1, 'a'), (1, 'a'), (1, 'a'), (2, NULL), (2, NULL), (3, 'untouched'); \
    CREATE TABLE chosen LIKE unchosen; INSERT INTO chosen TABLE unchosen; \
    CREATE TABLE arrived LIKE unchosen; INSERT INTO arrived TABLE unchosen";

fn configure(rig: &mut Rig) {
    rig.sink += "\nkeyless = \"mirror\"";
}

fn run(rig: &mut Rig, _: Option<&Store>) {
    const HOUR_MS: u64 = 3_600_000;
    const REPLY_MS: u64 = 200_000;
    rig.go_live();

    let lookup = Knob::once(Fault::SlowSelect { before_ms: HOUR_MS, after_ms: 0 });
    rig.sim().set(lookup.label("SELECT `_ms_id`").table("unchosen"));
    rig.sim().set(Knob::once(Fault::SlowRedirect { ms: HOUR_MS }).table("up_rel.chosen"));
    rig.sim().set(Knob::once(Fault::SlowReply { op: Op::Load, ms: REPLY_MS }).table("up_rel.arrived"));
    repeat(rig);
    rig.until("the three faults", || rig.sim().knobs_fired() == 3);
    rig.until("the committed load", || rows(rig, "arrived") == AFTER_THE_LOAD);
    rig.until("the histories", || MIRRORS.iter().all(|table| rig.row_count(&rig.log, table) == 11));

    // The journal gets a load when its reply is sent.
    rig.kill();
    let entries = rig.sim().journal().len();
    rig.sim().advance(Duration::from_millis(REPLY_MS));
    rig.until("the late reply", || rig.sim().journal().len() > entries);
}

fn repeat(rig: &Rig) {
    let changes = MIRRORS.map(|table| {
        format!(
            "DELETE FROM {table} WHERE n = 1 LIMIT 1; UPDATE {table} SET t = 'b' WHERE n = 2 LIMIT 1; \
             INSERT INTO {table} VALUES (4, 'new');"
        )
    });
    rig.source_sql(&format!("BEGIN; {} UPDATE keyed SET n = 1 WHERE id = 1; COMMIT", changes.concat()));
}

const BEFORE_THE_LOAD: &str = "1 a, 1 a, 1 a, 1 a, 2 NULL, 2 NULL, 3 untouched";
const AFTER_THE_LOAD: &str = "1 a, 1 a, 1 a, 2 NULL, 2 b, 3 untouched, 4 new";

fn rows(rig: &Rig, table: &str) -> String {
    rig.query(&format!("SELECT n, t FROM up_rel.{table}")).join(", ")
}

/// The labels of the saved loads that have a stored choice.
fn choices(rig: &Rig, store: Option<&Store>) -> BTreeSet<String> {
    let label = |name: &str| Some(name.split_once("loads/")?.1.strip_suffix("_choice")?.to_owned());
    stored::state_files(rig, store).iter().filter_map(|(name, _)| label(name)).collect()
}

fn continues_exactly(store: Option<&Store>) {
    let Some((_server, rig)) = RECIPE.restore(store) else { return };
    assert_eq!(stored::values(&rig, store)["format"], "6");
    assert_eq!(MIRRORS.map(|table| rows(&rig, table)), [BEFORE_THE_LOAD, BEFORE_THE_LOAD, AFTER_THE_LOAD]);
    let chosen = choices(&rig, store);
    assert_eq!(chosen.len(), 2, "{chosen:?}");

    assert_eq!(rig.run_well().json()["snapshot_rows"], 0);
    assert_eq!(MIRRORS.map(|table| rows(&rig, table)), [AFTER_THE_LOAD; 3]);
    let visible = rig.transactions().into_iter().filter(|load| load.state == TxnState::Visible);
    assert!(chosen.is_subset(&visible.map(|load| load.label).collect()), "not all are committed: {chosen:?}");

    // Later deletes must find the rows of the release's snapshot and of its saved loads.
    for table in MIRRORS {
        rig.source_sql(&format!(
            "DELETE FROM {table} WHERE n = 1 LIMIT 1; DELETE FROM {table} WHERE t IN ('b', 'new')"
        ));
    }
    assert_eq!(rig.run_well().json()["snapshot_rows"], 0);
    for table in MIRRORS {
        assert_eq!(rows(&rig, table), "1 a, 1 a, 2 NULL, 3 untouched", "{table}");
        assert_eq!(rig.bag_faults(&rig.server.endpoint(), &rig.log, ("rel", table)), [""; 0], "{table}");
    }
    rig.assert_delivered(&["keyed"]);
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}
