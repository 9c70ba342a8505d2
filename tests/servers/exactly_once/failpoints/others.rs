//! External DDL on Doris targets while an epoch is in flight.
//!
//! A heavy schema change aborts loads whose BE has restarted, even checkpointed ones. Every row must still arrive
//! exactly once. A dropped or renamed target is quarantined immediately, and the others continue.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use millstream_engine::pipeline::hooks::{Action, Point};
use millstream_engine::pipeline::{Report, RunOptions};
use millstream_tests::doris::{DorisSim, Profile, SimOptions, TxnState};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server};
use millstream_tests::wait;

use crate::support::script::{Run, Script};

const TABLES: [&str; 3] = ["a", "b", "c"];
/// The number of columns available for widening.
const COLUMNS: usize = 8;
const PATIENCE: Duration = Duration::from_secs(60);

/// A failpoint, and how many of its occurrences to skip.
type Step = (Point, usize);

struct Fixture {
    rig: Rig,
    server: &'static Server,
    database: &'static str,
    rows: u32,
    altered: usize,
}

impl Fixture {
    /// Creates a pipeline with `top` and `sink` in its configuration, and completes its snapshot.
    fn new(database: &'static str, profile: Profile, top: &str, sink: &str) -> Option<Self> {
        let server = server::lease()?;
        let columns: Vec<String> = (0..COLUMNS).map(|n| format!("v{n} INT")).collect();
        server.sql(&format!("CREATE DATABASE {database}"));
        for table in TABLES {
            let columns = columns.join(", ");
            server.sql(&format!("CREATE TABLE {database}.{table} (id INT PRIMARY KEY, pad VARCHAR(3000), {columns})"));
        }
        let mut rig = Rig::simulated_with(server, &[&format!("{database}.*")], SimOptions::profile(profile))?;
        // Several loads of each table in an epoch.
        rig.flush = "{ interval = \"300ms\", bytes = \"64KiB\" }".to_owned();
        (rig.top, rig.sink) = (top.to_owned(), sink.to_owned());
        let mut life = Self { rig, server, database, rows: 0, altered: 0 };
        life.write();
        life.exact(&TABLES);
        Some(life)
    }

    fn targets(&self) -> [String; 2] {
        ["up", "log"].map(|prefix| format!("{prefix}_{}", self.database))
    }

    /// Writes one transaction that inserts several loads' worth of rows into each table and changes older rows.
    fn write(&mut self) {
        let (database, from) = (self.database, self.rows);
        self.rows += 60;
        let zeros = ", 0".repeat(COLUMNS);
        let mut sql = String::from("START TRANSACTION;");
        for table in TABLES {
            let rows: Vec<String> = (from..self.rows).map(|id| format!("({id}, REPEAT('x', 3000){zeros})")).collect();
            sql += &format!(
                "INSERT INTO {database}.{table} VALUES {}; UPDATE {database}.{table} SET v0 = v0 + 1 WHERE id % 7 = 0; \
                 DELETE FROM {database}.{table} WHERE id = {from};",
                rows.join(", ")
            );
        }
        self.server.sql(&(sql + "COMMIT"));
    }

    /// Runs until caught up, calling `does` at the given step. The run then continues, or crashes and restarts. Returns
    /// the last run's report.
    fn at(&mut self, (point, skip): Step, then: Action, does: impl FnOnce(&DorisSim)) -> Report {
        self.write();
        let (script, passed) = (Arc::<Script>::default(), AtomicUsize::new(0));
        let gate = script.gate(move |seen| seen.point == point && passed.fetch_add(1, Ordering::SeqCst) == skip);
        let run = Run::scripted(&self.rig, RunOptions::default(), script);
        run.script.reached(gate);
        does(self.rig.sim());
        run.script.open(gate, then);
        let finish = |run: Run| run.finish_within(wait::TIMEOUT).unwrap_or_else(|| panic!("{point:?}: the run hangs"));
        let ended = finish(run);
        // Another aborted load may trigger an internal restart before the crash happens, so the run may succeed.
        assert!(ended.is_ok() || then == Action::Die, "{point:?}: {ended:?}");
        ended.unwrap_or_else(|_| finish(Run::start(&self.rig)).unwrap())
    }

    fn exact(&self, tables: &[&str]) {
        Run::start(&self.rig).finish().unwrap();
        let endpoint = self.server.endpoint();
        if self.rig.sink.contains("at-least-once") {
            return self.rig.assert_upsert_equal(&endpoint, self.database, tables);
        }
        self.rig.assert_exact(&endpoint, self.database, tables);
        let open = |state| matches!(state, TxnState::Prepare | TxnState::PreCommitted);
        for database in self.targets() {
            let open: Vec<_> = self.rig.sim().transactions(&database).into_iter().filter(|t| open(t.state)).collect();
            assert!(open.is_empty(), "{open:?}");
        }
    }

    /// At each of these steps, restarts every BE and widens a column in both targets of a table.
    fn rewritten_at(&mut self, steps: &[Step]) {
        for then in [Action::GoOn, Action::Die] {
            for (n, step) in steps.iter().enumerate() {
                let column = self.altered;
                self.altered += 1;
                let targets = self.targets();
                self.at(*step, then, |sim| {
                    (0..sim.be_addrs().len()).for_each(|backend| sim.restart_be(backend));
                    for database in &targets {
                        let table = TABLES[n % 2];
                        sim.sql(&format!("ALTER TABLE {database}.{table} MODIFY COLUMN v{column} BIGINT")).unwrap();
                    }
                    // Doris waits for the transactions that it cannot abort.
                    (0..6).for_each(|_| sim.advance(Duration::from_secs(10)));
                });
                self.exact(&TABLES);
                self.settled();
            }
        }
    }

    /// Waits until all schema change jobs have finished.
    fn settled(&self) {
        let (sim, deadline) = (self.rig.sim(), Instant::now() + PATIENCE);
        for database in self.targets() {
            let ask = format!("SHOW ALTER TABLE COLUMN FROM {database}");
            while sim.sql(&ask).unwrap().iter().any(|job| job[9].as_deref() != Some("FINISHED")) {
                assert!(Instant::now() < deadline, "{:?}", sim.sql(&ask));
                sim.advance(Duration::from_secs(10));
                std::thread::sleep(Duration::from_millis(5));
            }
        }
    }

    /// The number of loads that a schema change has aborted.
    fn taken_back(&self) -> usize {
        let all = self.targets().map(|database| self.rig.sim().transactions(&database));
        let reason = |reason: &str| reason.contains("Cancel by schema change");
        all.iter().flatten().filter(|t| t.state == TxnState::Aborted && reason(&t.reason)).count()
    }
}

/// At the time of the abort, some tables have no committed load and others have some.
#[test]
fn loads_aborted_by_a_schema_change_are_resent_exactly_once() {
    for (database, profile) in [("others_v4", Profile::V4_0), ("others_v3", Profile::V3_0)] {
        let Some(mut life) = Fixture::new(database, profile, "", "") else { return };
        life.rewritten_at(&[(Point::AfterRecord, 0), (Point::BeforeCommit, 5), (Point::AfterCommit, 2)]);
        assert!(life.taken_back() > 6, "{} loads were taken back", life.taken_back());
    }
}

#[test]
fn single_phase_loads_keep_their_guarantee_during_a_schema_change() {
    for (database, sink) in [
        ("others_label", "delivery = \"label\""),
        ("others_least", "delivery = \"at-least-once\"\nallow_duplicates = true"),
    ] {
        let Some(mut life) = Fixture::new(database, Profile::V4_0, "", sink) else { return };
        life.rewritten_at(&[(Point::BeforeLoad, 3), (Point::AfterRecord, 0), (Point::BeforeMark, 0)]);
    }
}

#[test]
fn atomic_database_stays_exact_during_a_schema_change() {
    let top = "[[database]]\nname = \"up_others_atomic\"\natomic = true";
    let Some(mut life) = Fixture::new("others_atomic", Profile::V3_0, top, "") else { return };
    life.rewritten_at(&[(Point::AfterRecord, 0), (Point::BeforeSqlCommit, 0), (Point::AfterSqlCommit, 0)]);
}

/// Drops a target at the first failpoint, after which the run continues. Renames another target at the second
/// failpoint, after which the run crashes.
fn remove_targets_at(database: &'static str, sink: &str, steps: [Step; 2]) {
    let Some(mut life) = Fixture::new(database, Profile::V4_0, "", sink) else { return };
    let [up, log] = life.targets();
    let changes = [
        (format!("{up}.a"), format!("DROP TABLE {up}.a")),
        (format!("{log}.b"), format!("ALTER TABLE {log}.b RENAME elsewhere")),
    ];
    for ((step, (target, change)), then) in steps.into_iter().zip(changes).zip([Action::GoOn, Action::Die]) {
        let mut report = life.at(step, then, |sim| drop(sim.sql(&change).unwrap()));
        // In-flight loads may still reach the renamed table.
        if report.quarantined.iter().all(|q| q.target != target) {
            life.write();
            report = Run::start(&life.rig).finish().unwrap();
        }
        let named: Vec<&str> = report.quarantined.iter().map(|q| &*q.target).collect();
        assert!(named.contains(&&*target), "{step:?}: {target} is not among {named:?}");
    }
    life.exact(&["c"]);
    life.rig.assert_upsert_equal(&life.server.endpoint(), database, &["b"]);
    assert_eq!(Run::start(&life.rig).finish().unwrap().quarantined.len(), 2);
}

#[test]
fn dropped_or_renamed_target_is_quarantined_and_others_continue() {
    remove_targets_at("others_gone", "", [(Point::AfterRecord, 0), (Point::BeforeCommit, 1)]);
    remove_targets_at(server::database(), "", [(Point::BeforeRecord, 0), (Point::AfterRecord, 0)]);
    remove_targets_at(server::database(), "delivery = \"label\"", [(Point::AfterRecord, 0), (Point::BeforeCommit, 1)]);
    let least = "delivery = \"at-least-once\"\nallow_duplicates = true";
    remove_targets_at(server::database(), least, [(Point::BeforeLoad, 2), (Point::AfterLoad, 3)]);
}
