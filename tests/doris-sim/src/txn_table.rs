//! Tests every combination of transaction state and event against [`World`].

use super::accounts::Identity;
use super::loads::NewLoad;
use super::options::Release;
use super::row::Batch;
use super::sql;
use super::txn::{BeginError, Limits, Selector, Step, TxnError};
use super::txn_messages::{LoadRefused, Wording, job_status};
use super::world::World;

const BE: &str = "127.0.0.1:8040";
const SPEAKER: Wording = Wording { release: Release::V4_0, cloud: false };
const STATES: [&str; 6] = ["none", "PREPARE", "PRECOMMITTED", "COMMITTED", "VISIBLE", "ABORTED"];

/// Each event with its expected result in every initial transaction state, as `reply | label state afterwards`.
#[rustfmt::skip]
const CELLS: &[(&str, [&str; 6])] = &[
    ("begin", [
        "new txn | PREPARE",
        "exists RUNNING | PREPARE",
        "exists PRECOMMITTED | PRECOMMITTED",
        "exists FINISHED | COMMITTED",
        "exists FINISHED | VISIBLE",
        "new txn | PREPARE",
    ]),
    ("body of a one-phase load", [
        "transaction [N] not found. | UNKNOWN",
        "COMMITTED | COMMITTED",
        "-",
        "COMMITTED | COMMITTED",
        "VISIBLE | VISIBLE",
        "transaction [N] is already aborted. abort reason: R | ABORTED",
    ]),
    ("body of a two-phase load", [
        "transaction not found | UNKNOWN",
        "PRECOMMITTED | PRECOMMITTED",
        "PRECOMMITTED | PRECOMMITTED",
        "transaction is already committed | COMMITTED",
        "transaction is already visible | VISIBLE",
        "R | ABORTED",
    ]),
    ("body fails", [
        "transaction [N] not found | UNKNOWN",
        "ok | ABORTED",
        "-",
        "-",
        "-",
        "transaction [N] is already aborted, abort reason: R | ABORTED",
    ]),
    ("commit by id", [
        "transaction [N] not found | UNKNOWN",
        "transaction [N] is prepare, not pre-committed. | PREPARE",
        "ok | COMMITTED",
        "transaction [N] is already committed, not pre-committed. | COMMITTED",
        "transaction [N] is already visible, not pre-committed. | VISIBLE",
        "transaction [N] is already aborted. abort reason: R | ABORTED",
    ]),
    ("commit by label", [
        "transaction not found, label=L | UNKNOWN",
        "running transaction not found, label=L | PREPARE",
        "ok | COMMITTED",
        "running transaction not found, label=L | COMMITTED",
        "running transaction not found, label=L | VISIBLE",
        "running transaction not found, label=L | ABORTED",
    ]),
    ("abort by id", [
        "transaction [N] not found | UNKNOWN",
        "ok | ABORTED",
        "ok | ABORTED",
        "transaction [N] is already COMMITTED, could not abort. | COMMITTED",
        "transaction [N] is already VISIBLE, could not abort. | VISIBLE",
        "transaction [N] is already aborted, abort reason: R | ABORTED",
    ]),
    ("abort by label", [
        "transaction not found, label=L | UNKNOWN",
        "ok | ABORTED",
        "ok | ABORTED",
        "running transaction not found, label=L | COMMITTED",
        "running transaction not found, label=L | VISIBLE",
        "running transaction not found, label=L | ABORTED",
    ]),
    ("just before the prepare timeout", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED"]),
    ("prepare timeout", [
        "| UNKNOWN", "timeout by txn manager | ABORTED", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED",
    ]),
    ("just before the precommit timeout", ["| UNKNOWN", "-", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED"]),
    ("precommit timeout", [
        "| UNKNOWN", "-", "timeout by txn manager | ABORTED", "| COMMITTED", "| VISIBLE", "| ABORTED",
    ]),
    ("publish tick", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| VISIBLE", "| VISIBLE", "| ABORTED"]),
    ("front end restarts", ["| UNKNOWN", "| UNKNOWN", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED"]),
    ("its back end restarts", [
        "| UNKNOWN", "coordinate BE restart | ABORTED", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED",
    ]),
    ("another back end restarts", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED"]),
    ("12 hours pass", ["| UNKNOWN", "-", "-", "| COMMITTED", "| UNKNOWN", "| UNKNOWN"]),
    ("2000 others finish", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| COMMITTED", "| VISIBLE", "| ABORTED"]),
    ("2001 others finish", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| COMMITTED", "| UNKNOWN", "| UNKNOWN"]),
    ("purge", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| COMMITTED", "| UNKNOWN", "| UNKNOWN"]),
    ("drop table, body", [
        "transaction not found | UNKNOWN",
        "table not found, tableName=t | PREPARE",
        "table not found, tableName=t | PRECOMMITTED",
        "table not found, tableName=t | COMMITTED",
        "table not found, tableName=t | VISIBLE",
        "table not found, tableName=t | ABORTED",
    ]),
    ("drop table, commit", [
        "transaction [N] not found | UNKNOWN",
        "table not found, tableId=T | PREPARE",
        "table not found, tableId=T | PRECOMMITTED",
        "table not found, tableId=T | COMMITTED",
        "table not found, tableId=T | VISIBLE",
        "table not found, tableId=T | ABORTED",
    ]),
    ("drop table, abort", [
        "transaction [N] not found | UNKNOWN",
        "ok | ABORTED",
        "ok | ABORTED",
        "transaction [N] is already COMMITTED, could not abort. | COMMITTED",
        "transaction [N] is already VISIBLE, could not abort. | VISIBLE",
        "transaction [N] is already aborted, abort reason: R | ABORTED",
    ]),
    ("drop table, publish tick", ["| UNKNOWN", "| PREPARE", "| PRECOMMITTED", "| VISIBLE", "| VISIBLE", "| ABORTED"]),
];

/// A database with one table, and a load with label L in the given state (no load for `none`).
struct Fixture {
    world: World,
    id: i64,
    now: i64,
}

/// An account with all privileges.
#[allow(clippy::unnecessary_wraps, reason = "a login may fail")]
fn root() -> Result<Identity, String> {
    Ok(Identity::anywhere("root"))
}

fn begin(world: &mut World, label: &str, two_phase: bool, now: i64) -> Result<i64, LoadRefused> {
    let load = NewLoad { label, two_phase, coordinator: BE, timeout_ms: 600_000, wording: SPEAKER, full: None };
    world.begin("d", "t", load, now).map(|(id, _)| id)
}

impl Fixture {
    fn new(state: &str, two_phase: bool) -> Self {
        let mut world = World::new(Limits::default());
        world.create_db("d");
        let body = "CREATE TABLE d.t (k INT NOT NULL) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1";
        let table = sql::table_of(99, body);
        world.dbs.get_mut("d").unwrap().tables.insert("t".into(), table);
        let now = 1_000_000;
        let mut fixture = Self { world, id: 424_242, now };
        if state == "none" {
            return fixture;
        }
        fixture.id = begin(&mut fixture.world, "L", two_phase, now).unwrap();
        let selector = Selector::Id(fixture.id);
        let (id, world) = (fixture.id, &mut fixture.world);
        match state {
            "PREPARE" => {}
            "ABORTED" => drop(world.abort("d", &selector, "R", now).unwrap()),
            _ => {
                world.finish_body("d", id, two_phase, Batch::default(), now).unwrap();
                if two_phase && state != "PRECOMMITTED" {
                    world.second_phase("d", &selector, Step::SecondPhase, &root(), now).unwrap();
                }
                if state == "VISIBLE" {
                    fixture.publish();
                }
            }
        }
        assert_eq!(fixture.state(), state);
        fixture
    }

    fn state(&self) -> &'static str {
        self.world.dbs["d"].txns.label_state("L")
    }

    fn publish(&mut self) {
        let (id, now) = (self.id, self.now);
        self.world.dbs.get_mut("d").unwrap().txns.publish_at(id, now);
        self.world.tick(now);
    }

    /// Applies an event, and returns the answer in the format of `CELLS`.
    fn happen(&mut self, event: &str) -> String {
        let (id, now) = (self.id, self.now);
        let by_id = Selector::Id(id);
        let by_label = Selector::Label("L".into());
        if let Some(event) = event.strip_prefix("drop table, ") {
            self.world.dbs.get_mut("d").unwrap().tables.remove("t");
            return self.happen(match event {
                "body" => "body of a two-phase load",
                "commit" => "commit by id",
                "abort" => "abort by id",
                other => other,
            });
        }
        let told = |e: TxnError| SPEAKER.failed(&e).text;
        let done = |r: Result<i64, TxnError>| r.map_or_else(told, |_| "ok".to_owned());
        let clean = |w: &mut World, at: i64| {
            w.clean(at);
            let txn = w.txn("d", id);
            txn.filter(|t| t.reason != "R").map(|t| t.reason.clone()).unwrap_or_default()
        };
        match event {
            "begin" => match begin(&mut self.world, "L", true, now) {
                Ok(new) => {
                    assert_ne!(new, id);
                    "new txn".into()
                }
                Err(LoadRefused::Begin(BeginError::LabelUsed { txn_id, state }, ..)) => {
                    assert_eq!(txn_id, id);
                    format!("exists {}", job_status(state))
                }
                Err(e) => panic!("{e:?}"),
            },
            "body of a one-phase load" | "body of a two-phase load" => {
                let done = self.world.finish_body("d", id, event.contains("two"), Batch::default(), now);
                done.map_or_else(told, |s| s.name().to_owned())
            }
            "body fails" => done(self.world.abort("d", &by_id, "client is gone", now)),
            "commit by id" => done(self.world.second_phase("d", &by_id, Step::SecondPhase, &root(), now)),
            "commit by label" => done(self.world.second_phase("d", &by_label, Step::SecondPhase, &root(), now)),
            "abort by id" => done(self.world.second_phase("d", &by_id, Step::Abort, &root(), now)),
            "abort by label" => done(self.world.second_phase("d", &by_label, Step::Abort, &root(), now)),
            "just before the prepare timeout" => clean(&mut self.world, now + 599_999),
            "prepare timeout" => clean(&mut self.world, now + 600_000),
            "just before the precommit timeout" => clean(&mut self.world, now + 3_599_999),
            "precommit timeout" => clean(&mut self.world, now + 3_600_000),
            "publish tick" => {
                self.publish();
                String::new()
            }
            "front end restarts" => {
                self.world.dbs.get_mut("d").unwrap().txns.fe_restart();
                String::new()
            }
            "its back end restarts" | "another back end restarts" => {
                let be = if event.starts_with("its") { BE } else { "127.0.0.1:8041" };
                self.world.dbs.get_mut("d").unwrap().txns.be_restart(be, now);
                let txn = self.world.txn("d", id);
                txn.filter(|t| t.reason != "R").map(|t| t.reason.clone()).unwrap_or_default()
            }
            "12 hours pass" => {
                self.world.clean(now + 43_200_000);
                String::new()
            }
            "2000 others finish" | "2001 others finish" => {
                let n: usize = event.split_once(' ').unwrap().0.parse().unwrap();
                // Our own finished transaction counts towards the retention limit.
                let ours = usize::from(matches!(self.state(), "VISIBLE" | "ABORTED"));
                for i in 0..n - usize::from(n == 2000) * ours {
                    let other = begin(&mut self.world, &format!("other{i}"), false, now).unwrap();
                    self.world.abort("d", &Selector::Id(other), "x", now).unwrap();
                }
                self.world.clean(now + 1);
                String::new()
            }
            "purge" => {
                self.world.dbs.get_mut("d").unwrap().txns.purge();
                String::new()
            }
            other => panic!("no event {other}"),
        }
    }
}

#[test]
fn every_cell_of_the_transaction_table() {
    for (event, cells) in CELLS {
        for (state, want) in STATES.iter().zip(cells) {
            if *want == "-" {
                continue;
            }
            let one_phase = event.contains("one-phase");
            let mut fixture = Fixture::new(state, !one_phase);
            let answer =
                fixture.happen(event).replace(&format!("[{}]", fixture.id), "[N]").replace("tableId=99", "tableId=T");
            let got = format!("{answer} | {}", fixture.state());
            assert_eq!(got.trim(), *want, "{event} in {state}");
        }
    }
}

#[test]
fn the_running_limit_counts_what_is_not_final() {
    let mut world = World::new(Limits { running: 3, ..Limits::default() });
    world.create_db("d");
    let body = "CREATE TABLE d.t (k INT NOT NULL) DUPLICATE KEY(k) DISTRIBUTED BY HASH(k) BUCKETS 1";
    world.dbs.get_mut("d").unwrap().tables.insert("t".into(), sql::table_of(99, body));
    let ids: Vec<i64> = ["a", "b", "c"].iter().map(|l| begin(&mut world, l, true, 0).unwrap()).collect();
    world.finish_body("d", ids[1], true, Batch::default(), 0).unwrap();
    world.finish_body("d", ids[2], true, Batch::default(), 0).unwrap();
    world.second_phase("d", &Selector::Id(ids[2]), Step::SecondPhase, &root(), 0).unwrap();
    // PREPARE, PRECOMMITTED and COMMITTED count. A duplicate label is reported before the limit.
    let full = begin(&mut world, "e", true, 0).unwrap_err();
    assert!(matches!(full, LoadRefused::Begin(BeginError::TooMany { running: 3, limit: 3 }, ..)), "{full:?}");
    let used = begin(&mut world, "a", true, 0).unwrap_err();
    assert!(matches!(used, LoadRefused::Begin(BeginError::LabelUsed { .. }, ..)), "{used:?}");
    world.dbs.get_mut("d").unwrap().txns.publish_at(ids[2], 0);
    world.tick(0);
    begin(&mut world, "e", true, 0).unwrap();
}

#[test]
fn loads_become_visible_in_the_order_of_their_commits() {
    let mut fixture = Fixture::new("PRECOMMITTED", true);
    let second = begin(&mut fixture.world, "M", true, fixture.now).unwrap();
    fixture.world.finish_body("d", second, true, Batch::default(), fixture.now).unwrap();
    fixture.world.second_phase("d", &Selector::Id(second), Step::SecondPhase, &root(), fixture.now).unwrap();
    fixture.world.second_phase("d", &Selector::Id(fixture.id), Step::SecondPhase, &root(), fixture.now).unwrap();
    // The first commit is not due yet: the later one of the same table waits for it.
    fixture.world.dbs.get_mut("d").unwrap().txns.publish_at(second, fixture.now + 10);
    fixture.publish();
    assert_eq!(fixture.state(), "COMMITTED");
    fixture.world.tick(fixture.now + 10);
    assert_eq!(fixture.state(), "VISIBLE");
}
