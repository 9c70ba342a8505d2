//! What others do to targets in Doris while an epoch is on its way.
//!
//! An ALTER that has to rewrite a table ends loads whose back end has restarted since it took them, also those whose record is written:
//! every row is there once in the end all the same. A table that is dropped or renamed away is left out by name, at once, and the others
//! go on.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use millstream_engine::pipeline::hooks::{Action, Point};
use millstream_engine::pipeline::{Report, RunOptions};
use millstream_tests::doris::{DorisSim, Profile, SimOptions, TxnState};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Server};
use millstream_tests::wait;

use crate::hooks::script::{Run, Script};

const TABLES: [&str; 3] = ["a", "b", "c"];
/// As many columns may become wider, one at a time.
const COLUMNS: usize = 8;
const PATIENCE: Duration = Duration::from_secs(60);

/// A step of an epoch, and for the time number what (from 0) it is taken.
type Step = (Point, usize);

struct Life {
    rig: Rig,
    server: &'static Server,
    database: &'static str,
    rows: u32,
    altered: usize,
}

impl Life {
    /// With `top` and `sink` in its configuration. A first run has read all tables.
    fn new(database: &'static str, profile: Profile, top: &str, sink: &str) -> Option<Self> {
        let server = server::exclusive()?;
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

    /// One transaction with some loads of new rows for each table, and changes of older ones.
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

    /// Runs until all is there. At `step` somebody does something; then the run goes on, or dies and is started again. Gives the report of
    /// the last run.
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
        // Another load may find that it was taken back before this one dies of it: then the run has begun again by itself.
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

    /// At each of these steps every back end restarts, and somebody makes a column wider in both targets of a table.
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
                    // Doris waits for what it cannot end.
                    (0..6).for_each(|_| sim.advance(Duration::from_secs(10)));
                });
                self.exact(&TABLES);
                self.settled();
            }
        }
    }

    /// Waits until nobody's ALTER is under way.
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

    /// Loads that such an ALTER has taken back.
    fn taken_back(&self) -> usize {
        let all = self.targets().map(|database| self.rig.sim().transactions(&database));
        let reason = |reason: &str| reason.contains("Cancel by schema change");
        all.iter().flatten().filter(|t| t.state == TxnState::Aborted && reason(&t.reason)).count()
    }
}

/// Of some tables nothing is committed then, of others a part.
#[test]
fn loads_that_are_taken_back_come_again_once() {
    for (database, profile) in [("others_v4", Profile::V4_0), ("others_v3", Profile::V3_0)] {
        let Some(mut life) = Life::new(database, profile, "", "") else { return };
        life.rewritten_at(&[(Point::AfterRecord, 0), (Point::BeforeCommit, 5), (Point::AfterCommit, 2)]);
        assert!(life.taken_back() > 6, "{} loads were taken back", life.taken_back());
    }
}

#[test]
fn rewritten_tables_get_loads_in_one_phase_as_promised() {
    for (database, sink) in [
        ("others_label", "delivery = \"label\""),
        ("others_least", "delivery = \"at-least-once\"\nallow_duplicates = true"),
    ] {
        let Some(mut life) = Life::new(database, Profile::V4_0, "", sink) else { return };
        life.rewritten_at(&[(Point::BeforeLoad, 3), (Point::AfterRecord, 0), (Point::BeforeMark, 0)]);
    }
}

#[test]
fn rewritten_tables_of_an_atomic_database_are_whole() {
    let top = "[[database]]\nname = \"up_others_atomic\"\natomic = true";
    let Some(mut life) = Life::new("others_atomic", Profile::V3_0, top, "") else { return };
    life.rewritten_at(&[(Point::AfterRecord, 0), (Point::BeforeSqlCommit, 0), (Point::AfterSqlCommit, 0)]);
}

/// Each of two targets goes at another step, the first while the run goes on, the second right before it dies.
fn gone_at(database: &'static str, sink: &str, steps: [Step; 2]) {
    let Some(mut life) = Life::new(database, Profile::V4_0, "", sink) else { return };
    let [up, log] = life.targets();
    let changes = [
        (format!("{up}.a"), format!("DROP TABLE {up}.a")),
        (format!("{log}.b"), format!("ALTER TABLE {log}.b RENAME elsewhere")),
    ];
    for ((step, (target, change)), then) in steps.into_iter().zip(changes).zip([Action::GoOn, Action::Die]) {
        let mut report = life.at(step, then, |sim| drop(sim.sql(&change).unwrap()));
        // What was under way to a table that has another name now may still get there.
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
fn a_table_that_goes_is_left_out_by_name_and_the_others_go_on() {
    gone_at("others_gone", "", [(Point::AfterRecord, 0), (Point::BeforeCommit, 1)]);
    gone_at(server::database(), "", [(Point::BeforeRecord, 0), (Point::AfterRecord, 0)]);
    gone_at(server::database(), "delivery = \"label\"", [(Point::AfterRecord, 0), (Point::BeforeCommit, 1)]);
    let least = "delivery = \"at-least-once\"\nallow_duplicates = true";
    gone_at(server::database(), least, [(Point::BeforeLoad, 2), (Point::AfterLoad, 3)]);
}
