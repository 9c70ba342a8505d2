//! States that release 24aeca15 left when it was killed: format 3, with shapes, shards, claims, pending cascades, a
//! pending sweep and a partly committed epoch. `tests/fixtures/released/README.md` has the command that records them.

use std::path::{Path, PathBuf};

use millstream_tests::doris::{Fault, Knob, Op, Profile, SimOptions};
use millstream_tests::engine::{Home, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{Seaweed, Server, ServerOptions};

use super::{source, stored};
use crate::operations::standby::store::Store;
use crate::schema_changes::bed::{assert_says, report};

/// The environment variable with the path of the old binary. If it is set, the test program writes the fixtures instead
/// of running tests.
pub(crate) const BINARY: &str = "MILLSTREAM_RECORD_24AECA15";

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

struct Pipeline {
    server: Server,
    rig: Rig,
    /// The object store for the state, if any. With one, the pipeline also uses `delivery = "label"`.
    store: Option<Store>,
}

impl Pipeline {
    fn new(home: Home, store: Option<Store>) -> Option<Self> {
        let server = source::start_with(ServerOptions::new().flag("--loose-innodb-native-foreign-keys=ON"))?;
        source::run(&server, BEFORE);
        let mut rig = Rig::simulated_with(&server, &["rel.*"], SimOptions::profile(Profile::V4_0))?;
        rig.home = home.env("AWS_ACCESS_KEY_ID", Seaweed::KEYS.0).env("AWS_SECRET_ACCESS_KEY", Seaweed::KEYS.1);
        let delivery = if store.is_some() { "label" } else { "exactly-once" };
        (rig.appends, rig.sink) = (false, format!("delivery = \"{delivery}\"{SECTIONS}"));
        Some(Self { server, rig, store })
    }

    fn fixture(&self) -> PathBuf {
        super::fixture("24aeca15").join(if self.store.is_some() { "object-store" } else { "format-3" })
    }

    /// Rotates the binlog, and returns the file that has the transactions so far.
    fn close_binlog(&self) -> PathBuf {
        let (file, _) = self.server.position();
        self.server.sql("FLUSH BINARY LOGS");
        self.server.data_dir().join(file)
    }

    fn config(&self) -> String {
        let url = |port| format!("url = \"s3://states/rel\"\nendpoint = \"http://127.0.0.1:{port}\"\nlease = \"5s\"\n");
        self.rig.config() + &self.store.as_ref().map(|store| url(store.port)).unwrap_or_default()
    }

    #[track_caller]
    fn command(&self, args: &[&str]) -> Output {
        let output = self.rig.home.finish(Some(&self.config()), args, PATIENCE);
        assert!(output.exit.success(), "{args:?}: {output:?}");
        output
    }

    /// The sorted rows of a query on Doris, such as `1,a 2,b`.
    fn select(&self, query: &str) -> String {
        let rows = self.rig.sim().sql(&format!("SELECT {query}")).unwrap().into_iter();
        let mut rows: Vec<_> = rows.map(|row| row.into_iter().flatten().collect::<Vec<_>>().join(",")).collect();
        rows.sort();
        rows.join(" ")
    }
}

pub(crate) fn write_fixtures(binary: &Path) {
    for store in [None, Some(Store::start())] {
        let pipeline = Pipeline::new(Home::new().unwrap().program(binary), store).expect("a MySQL server");
        let Pipeline { server, rig, store } = &pipeline;
        rig.sim().start_journal();
        pipeline.command(&["run", "--until", "current"]);
        let mut engine = rig.home.spawn(Some(&pipeline.config()), &["run"]).unwrap();
        engine.wait_for_log("the start", PATIENCE, |log| log.contains("begins_at"));
        for statement in ["FROM `up_rel`.`child`", "INSERT INTO `up_rel`.`swept`"] {
            rig.sim().set(Knob::always(Fault::StatementFails { message: "rpc failed".to_owned() }).table(statement));
        }
        source::run(server, MEANWHILE);
        pipeline.command(&["resync", "--sweep", "rel.swept"]);
        engine.wait_until("the sweep", || pipeline.command(&["status"]).stdout.contains("removing stale rows"));
        engine.wait_until("the delete", || rig.row_count("up_rel", "parent") == 2);
        let op = if store.is_some() { Op::Load } else { Op::Commit };
        rig.sim().set(Knob::always(Fault::NotMaster { op, text: None }).table("up_rel.merged"));
        source::run(server, LAST);
        rig.wait_for_rows(&mut engine, "log_rel", "merged", 8);
        engine.kill9().unwrap();
        stored::save(&pipeline.fixture(), rig, store.as_ref());
        std::fs::copy(pipeline.close_binlog(), pipeline.fixture().join("binlog")).unwrap();
    }
}

fn continues_exactly(store: Option<Store>) {
    let Some(pipeline) = Pipeline::new(Home::new().unwrap(), store) else { return };
    let Pipeline { server, rig, store } = &pipeline;
    source::run(server, &[MEANWHILE, LAST].concat());
    // The state identifies its binlog file by the event timestamps, so restore the recorded file.
    std::fs::copy(pipeline.fixture().join("binlog"), pipeline.close_binlog()).unwrap();
    stored::restore(&pipeline.fixture(), rig, store.as_ref());
    assert!(store.is_some() || ["record_shards", "cascade_suspects"].iter().all(|key| stored::has_key(rig, key)));
    assert_eq!(["child", "swept", "merged"].map(|table| rig.row_count("up_rel", table)), [3, 3, 6]);
    let claims = || pipeline.select("`target`, `shard`, `pipeline` FROM up_rel.ms_claims WHERE `state` = 'owned'");
    let stored_claims = claims();
    let other = rig.config().replace("name = \"rig\"", "name = \"other\"");
    let rejected = Home::new().unwrap().finish(Some(&other), &["run", "--until", "current"], PATIENCE);
    assert_says(&rejected.stderr, &["\"rig\"", "E0209"]);

    server.sql("UPDATE rel.shaped SET v = -v; INSERT INTO rel.shard_2 VALUES (4, 4)");
    assert_eq!(report(&pipeline.command(&["run", "--until", "current", "--json"]))["snapshot_rows"], 0);
    rig.assert_upsert_equal(&server.endpoint(), "rel", &["parent", "child", "swept"]);
    for (query, rows) in [
        ("id, amount, phone FROM up_rel.shaped WHERE _ms_deleted_at IS NULL", "2,2,2**5"),
        ("id, amount, phone FROM up_rel.shaped WHERE _ms_deleted_at IS NOT NULL", "3,3,3**6"),
        ("id, v FROM up_rel.merged WHERE _ms_shard = 'shard_1'", "1,0 2,2 3,3"),
        ("id, v FROM up_rel.merged WHERE _ms_shard = 'shard_2'", "1,1 3,3 4,4"),
        ("_ms_op, id FROM log_rel.merged", "c,4 d,2 r,1 r,1 r,2 r,2 r,3 r,3 u,1"),
    ] {
        assert_eq!(pipeline.select(query), rows, "{query}");
    }
    assert_eq!(claims(), stored_claims);
}

#[test]
fn a_state_directory_continues_exactly() {
    continues_exactly(None);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Some(Store::start()));
}
