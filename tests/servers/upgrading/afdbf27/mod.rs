//! States that release afdbf27 left when it was killed with an ALTER, a rebuild, a quarantine, two resyncs, a prepared
//! XA transaction and an unfinished epoch in progress. `record.rs` wrote them; `tests/fixtures/released/README.md` has
//! the command.

pub(super) mod record;

use std::path::PathBuf;
use std::time::Duration;

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::object_store::Store;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::Server;

use super::{new_table_sizes, source, stored};

/// The source before the pipeline began. `solo` has only an upsert target, so it can be resynced without `--truncate`.
const BEFORE: &[&str] = &[
    "CREATE DATABASE rel",
    "CREATE DATABASE solo",
    "CREATE TABLE rel.live (id INT PRIMARY KEY, v INT)",
    "INSERT INTO rel.live VALUES (1, 1), (2, 2), (3, 3)",
    "CREATE TABLE rel.altered LIKE rel.live; INSERT INTO rel.altered SELECT * FROM rel.live",
    "CREATE TABLE rel.poisoned (id INT PRIMARY KEY, d DATE NOT NULL)",
    "INSERT INTO rel.poisoned VALUES (1, '2020-01-01'), (2, '2020-01-02')",
    "CREATE TABLE rel.rebuilt LIKE rel.live",
    "INSERT INTO rel.rebuilt WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 60) \
     SELECT i, i FROM r",
    "CREATE TABLE rel.resynced LIKE rel.live; INSERT INTO rel.resynced SELECT * FROM rel.rebuilt",
    "CREATE TABLE solo.refilled LIKE rel.live; INSERT INTO solo.refilled SELECT * FROM rel.rebuilt",
];

/// Statements that get `poisoned` quarantined, and unlogged updates that reach Doris only through the resyncs.
const POISON: &[&str] = &[
    "SET sql_mode = ''; INSERT INTO rel.poisoned VALUES (3, '0000-00-00')",
    "SET sql_log_bin = 0; UPDATE solo.refilled SET v = -v; UPDATE rel.resynced SET v = -v",
];

/// Starts the rebuild of `rebuilt` and a schema change job on the targets of `altered`.
const ALTERS: &[&str] = &[
    "ALTER TABLE rel.rebuilt MODIFY v TEXT",
    "ALTER TABLE rel.altered MODIFY v BIGINT",
    "INSERT INTO rel.altered VALUES (4, 5000000000)",
];

/// Changes to rows that the resyncs have already read, and to rows that they have not.
const MEANWHILE: &[&str] = &[
    "UPDATE rel.rebuilt SET v = 'text' WHERE id IN (1, 59); DELETE FROM rel.rebuilt WHERE id IN (2, 58)",
    "UPDATE rel.resynced SET v = 0 WHERE id IN (1, 59); DELETE FROM rel.resynced WHERE id IN (2, 58)",
    "UPDATE solo.refilled SET v = 0 WHERE id IN (1, 59); DELETE FROM solo.refilled WHERE id IN (2, 58)",
    "DELETE FROM rel.poisoned WHERE id = 1",
    "XA START 'rel'; INSERT INTO rel.live VALUES (70, 70); XA END 'rel'; XA PREPARE 'rel'",
    "INSERT INTO rel.live VALUES (4, 4)",
];

/// The last epoch: it has a checkpoint, and Doris has committed it only for the append target.
const LAST: &[&str] = &["BEGIN; UPDATE rel.live SET v = 0 WHERE id = 1; DELETE FROM rel.live WHERE id = 2; COMMIT"];

/// How long the simulator's schema change job on `altered` takes.
const JOB: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// A state directory with two-phase commit.
    Format1,
    /// Like `Format1`, for a source with a large GTID set.
    Format2,
    /// `state.url` with `delivery = "label"`, which also keeps loads in the store.
    ObjectStore,
}

impl Form {
    fn fixture(self) -> PathBuf {
        stored::fixture("released/afdbf27").join(match self {
            Self::Format1 => "format-1",
            Self::Format2 => "format-2",
            Self::ObjectStore => "object-store",
        })
    }
}

/// The source after [`BEFORE`], an empty cluster, and an empty object store if `form` needs one.
fn set_up(form: Form) -> Option<(Server, Option<Store>, Rig)> {
    let server = source::start()?;
    server.sql("SET sql_log_bin = 0; GRANT XA_RECOVER_ADMIN ON *.* TO repl@'%'");
    if form == Form::Format2 {
        let intervals: String = (0..40).map(|n| format!(":{}", 2 * n + 1)).collect();
        server.sql(&format!("SET GLOBAL gtid_purged = '+afdbf270-0000-0000-0000-000000000002{intervals}'"));
    }
    source::run(&server, BEFORE);
    let mut rig = Rig::simulated_with(&server, &["rel.*", "solo.*"], SimOptions::profile(Profile::V4_0))?;
    let store = (form == Form::ObjectStore).then(Store::start);
    stored::configure(&mut rig, store.as_ref());
    rig.snapshot = "chunk_rows = 5".to_owned();
    rig.edits.push(("\"*.*\"\nto = \"log_".to_owned(), "\"rel.*\"\nto = \"log_".to_owned()));
    // Release afdbf27 does not support this configuration key.
    rig.edits.push(("retry_quarantined = \"0s\"".to_owned(), String::new()));
    let ms = JOB.as_millis().try_into().unwrap();
    rig.sim().set(Knob::always(Fault::HeavyJob { ms }).table("rel.altered"));
    Some((server, store, rig))
}

/// The `state` of a table in `status --json`; empty if it is not listed.
fn state_of(rig: &Rig, table: &str) -> String {
    let status = rig.status();
    let entry = status["tables"].as_array().into_iter().flatten().find(|entry| entry["table"] == table);
    entry.and_then(|entry| entry["state"].as_str()).unwrap_or_default().to_owned()
}

fn is_equal(rig: &Rig, table: &str) -> bool {
    let (database, table) = table.split_once('.').unwrap();
    rig.table(&format!("up_{database}"), table).is_some()
        && rig.upsert_differences(&rig.server.endpoint(), database, table).is_empty()
}

fn continues_exactly(form: Form) {
    let Some((server, store, rig)) = &set_up(form) else { return };
    source::run(server, &[POISON, ALTERS, MEANWHILE, LAST].concat());
    stored::restore(&form.fixture(), rig, store.as_ref());
    if store.is_none() {
        assert_eq!(stored::has_key(rig, "gtid_base/"), form == Form::Format2, "the fixture has another format");
    }
    let unfinished = ["rel.live", "rel.rebuilt", "rel.resynced", "solo.refilled"];
    assert!(unfinished.iter().all(|table| !is_equal(rig, table)) && new_table_sizes(rig, &rig.up).len() == 1);
    let poisoned = rig.rows("up_rel", "poisoned");

    // All interrupted work must finish, except that `poisoned` stays quarantined and the schema change job on `altered`
    // keeps running.
    let mut engine = rig.spawn();
    for table in unfinished {
        engine.wait_until(table, || is_equal(rig, table) && state_of(rig, table) == "live");
    }
    assert_eq!(state_of(rig, "rel.poisoned"), "quarantined");
    assert_eq!(rig.rows("up_rel", "poisoned"), poisoned);
    assert_eq!(rig.row_count("up_rel", "altered"), 3);
    rig.sim().advance(JOB);
    engine.wait_until("rel.altered", || is_equal(rig, "rel.altered"));
    engine.sigterm().unwrap();
    engine.finish(PATIENCE);

    // The append target of `rebuilt` has the new column only in later changes, so update every row.
    server.sql("XA COMMIT 'rel'; UPDATE rel.rebuilt SET v = CONCAT(v, '!'); DELETE FROM rel.poisoned WHERE id = 3");
    rig.succeeds(&["resync", "--truncate", "rel.poisoned"]);
    rig.succeeds(&["run", "--until", "current"]);
    rig.assert_exact(&server.endpoint(), "rel", &["live", "altered", "rebuilt", "poisoned", "resynced"]);
    rig.assert_upsert_equal(&server.endpoint(), "solo", &["refilled"]);
    assert_eq!(new_table_sizes(rig, &rig.up), [0_u64; 0]);
}

#[test]
fn a_state_of_format_1_continues_exactly() {
    continues_exactly(Form::Format1);
}

#[test]
fn a_state_of_format_2_continues_exactly() {
    continues_exactly(Form::Format2);
}

#[test]
fn a_state_in_an_object_store_continues_exactly() {
    continues_exactly(Form::ObjectStore);
}
