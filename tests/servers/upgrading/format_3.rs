//! States that release 24aeca15 left when it was killed: format 3, with shapes, shards, claims, pending cascades, a
//! pending sweep and a partly committed epoch. `tests/fixtures/released/README.md` has the command that records them.

use std::path::{Path, PathBuf};

use millstream_tests::doris::{Fault, Knob, Op, Profile, SimOptions};
use millstream_tests::engine::Home;
use millstream_tests::object_store::Store;
use millstream_tests::rig::{PATIENCE, Rig, assert_says, report};
use millstream_tests::server::{Server, ServerOptions};

use super::{source, stored};

const BEFORE: &[&str] = &[
    "CREATE DATABASE rel",
    "CREATE TABLE rel.parent (id INT PRIMARY KEY, v INT); INSERT INTO rel.parent VALUES (1, 1), (2, 2), (3, 3)",
    "CREATE TABLE rel.child (id INT PRIMARY KEY, v INT, FOREIGN KEY (v) REFERENCES rel.parent (id) ON DELETE CASCADE)",
    "INSERT INTO rel.child SELECT * FROM rel.parent",
    "CREATE TABLE rel.shard_1 LIKE rel.parent; INSERT INTO rel.shard_1 SELECT * FROM rel.parent",
    "CREATE TABLE rel.shard_2 LIKE rel.parent; INSERT INTO rel.shard_2 SELECT * FROM rel.parent",
    "CREATE TABLE rel.swept LIKE rel.parent; INSERT INTO rel.swept SELECT * FROM rel.parent",
    "CREATE TABLE rel.shaped (id INT PRIMARY KEY, v INT, phone CHAR(4), day DATE NOT NULL DEFAULT '2026-01-01')",
    "INSERT INTO rel.shaped (id, v, phone) VALUES (1, 1, '1234'), (2, -2, '2345'), (3, 3, '3456')",
];

/// Includes two deletes that are not in the binlog: an unlogged one in `swept`, and a cascaded one in `child`.
const MEANWHILE: &[&str] = &[
    "SET sql_log_bin = 0; DELETE FROM rel.swept WHERE id = 1",
    "DELETE FROM rel.shaped WHERE id = 3",
    "DELETE FROM rel.parent WHERE id = 1",
];

/// The last epoch. It has a checkpoint, and Doris has not committed the shared load of the merged upsert table.
const LAST: &[&str] =
    &["BEGIN; UPDATE rel.shard_1 SET v = 0 WHERE id = 1; DELETE FROM rel.shard_2 WHERE id = 2; COMMIT"];

const SECTIONS: &str = r#"
[[table]]
match = "rel.shaped"
filter = "v > 0"
keep_deleted = "id > 2"
rename = { v = "amount" }
columns.phone = "mask(phone, 1, 1)"
partition = { by = "day", every = "month" }
[[route]]
match = "rel.shard_*"
to = "log_rel.merged"
mode = "append"
shard = "{table}"
[[route]]
match = "rel.shard_*"
to = "up_rel.merged"
shard = "{table}"
last = true
"#;

fn set_up(store: Option<&Store>) -> Option<(Server, Rig)> {
    let server = source::start_as(source::UUID, ServerOptions::new().flag("--loose-innodb-native-foreign-keys=ON"))?;
    source::run(&server, BEFORE);
    let mut rig = Rig::simulated_with(&server, &["rel.*"], SimOptions::profile(Profile::V4_0))?;
    stored::configure(&mut rig, store);
    (rig.appends, rig.routes) = (false, SECTIONS.to_owned());
    Some((server, rig))
}

fn fixture(store: Option<&Store>) -> PathBuf {
    stored::fixture("released/24aeca15").join(if store.is_some() { "object-store" } else { "format-3" })
}

/// The sorted rows of a query on Doris, such as `1,a 2,b`.
fn select(rig: &Rig, query: &str) -> String {
    Vec::from_iter(rig.query(&format!("SELECT {query}")).iter().map(|row| row.replace(' ', ","))).join(" ")
}

pub(super) fn write_fixtures(binary: &Path) {
    for store in [None, Some(&Store::start())] {
        let (server, mut rig) = set_up(store).expect("a MySQL server");
        rig.home = Home::new().unwrap().program(binary);
        rig.sim().start_journal();
        rig.succeeds(&["run", "--until", "current"]);
        let mut engine = rig.start();
        for statement in ["FROM `up_rel`.`child`", "INSERT INTO `up_rel`.`swept`"] {
            rig.sim().set(Knob::always(Fault::StatementFails { message: "rpc failed".to_owned() }).table(statement));
        }
        source::run(&server, MEANWHILE);
        rig.succeeds(&["resync", "--sweep", "rel.swept"]);
        engine.wait_until("the sweep", || rig.succeeds(&["status"]).stdout.contains("removing stale rows"));
        engine.wait_until("the delete", || rig.row_count("up_rel", "parent") == 2);
        let op = if store.is_some() { Op::Load } else { Op::Commit };
        rig.sim().set(Knob::always(Fault::NotMaster { op, text: None }).table("up_rel.merged"));
        source::run(&server, LAST);
        rig.wait_for_rows(&mut engine, "log_rel", "merged", 8);
        engine.kill9().unwrap();
        stored::save(&fixture(store), &rig, store);
        stored::save_binlog(&fixture(store), &server);
    }
}

fn continues_exactly(store: Option<&Store>) {
    let Some((server, rig)) = set_up(store) else { return };
    source::run(&server, &[MEANWHILE, LAST].concat());
    stored::restore_binlog(&fixture(store), &server);
    stored::restore(&fixture(store), &rig, store);
    assert!(store.is_some() || ["record_shards", "cascade_suspects"].iter().all(|key| stored::has_key(&rig, key)));
    assert_eq!(["child", "swept", "merged"].map(|table| rig.row_count("up_rel", table)), [3, 3, 6]);
    let claims = || select(&rig, "`target`, `shard`, `pipeline` FROM up_rel.ms_claims WHERE `state` = 'owned'");
    let stored_claims = claims();
    assert_ne!(stored_claims, "");
    // Another pipeline, with its own state directory.
    let other = rig.config().strip_suffix(&rig.tail).unwrap().replace("name = \"rig\"", "name = \"other\"");
    let rejected = Home::new().unwrap().finish(Some(&other), &["run", "--until", "current"], PATIENCE);
    assert_says(&rejected.stderr, &["\"rig\"", "E0209"]);

    server.sql("UPDATE rel.shaped SET v = -v; INSERT INTO rel.shard_2 VALUES (4, 4)");
    assert_eq!(report(&rig.succeeds(&["run", "--until", "current", "--json"]))["snapshot_rows"], 0);
    rig.assert_upsert_equal(&server.endpoint(), "rel", &["parent", "child", "swept"]);
    for (query, rows) in [
        ("id, amount, phone FROM up_rel.shaped WHERE _ms_deleted_at IS NULL", "2,2,2**5"),
        ("id, amount, phone FROM up_rel.shaped WHERE _ms_deleted_at IS NOT NULL", "3,3,3**6"),
        ("id, v FROM up_rel.merged WHERE _ms_shard = 'shard_1'", "1,0 2,2 3,3"),
        ("id, v FROM up_rel.merged WHERE _ms_shard = 'shard_2'", "1,1 3,3 4,4"),
        ("_ms_op, id FROM log_rel.merged", "c,4 d,2 r,1 r,1 r,2 r,2 r,3 r,3 u,1"),
    ] {
        assert_eq!(select(&rig, query), rows, "{query}");
    }
    assert_eq!(claims(), stored_claims);
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(&Store::start()));
}
