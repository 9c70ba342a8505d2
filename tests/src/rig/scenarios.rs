//! Sequences of commands, waits and comparisons that several topics use.

use std::sync::atomic::{AtomicBool, Ordering};

use super::{PATIENCE, Rig, assert_says, report};
use crate::engine::{Engine, Output};

impl Rig {
    /// Waits until an upsert target equals the source.
    #[track_caller]
    pub fn wait_until_equal(&self, engine: &mut Engine, table: &str) {
        engine.wait_until(&format!("equal rows in {table}"), || self.differences(table).is_empty());
    }

    /// Runs until caught up. Asserts that there are no quarantined targets or leftover tables, and that these upsert
    /// targets equal the source.
    #[track_caller]
    pub fn ends_equal(&self, tables: &[&str]) -> Output {
        let output = self.run_well();
        for table in tables {
            let differences = self.differences(table);
            assert!(
                differences.is_empty(),
                "{table}: {:#?}\n{}",
                &differences[..differences.len().min(5)],
                output.stderr
            );
        }
        let all = self.sim().tables(&self.up);
        assert!(
            !all.iter().any(|t| t.starts_with("ms_new_") || t.starts_with("ms_empty_")),
            "{all:?}\n{}",
            output.stderr
        );
        output
    }

    /// Runs the `resync` that `status` recommends for each quarantined target of a table. Returns the commands.
    #[track_caller]
    pub fn follow_advice(&self, table: &str) -> Vec<String> {
        let status: serde_json::Value = serde_json::from_str(&self.succeeds(&["status", "--json"]).stdout).unwrap();
        let name = format!("{}.{table}", self.database);
        let table = status["tables"].as_array().unwrap().iter().find(|t| t["table"] == name).unwrap();
        let advice = table["quarantine"].as_array().unwrap_or_else(|| panic!("{table}")).iter();
        let mut commands: Vec<String> = advice
            .map(|q| {
                let resync = q["way_out"]
                    .as_str()
                    .unwrap()
                    .split('`')
                    .find_map(|it| it.strip_prefix("millstream resync -c FILE"));
                format!("resync{}", resync.unwrap())
            })
            .collect();
        commands.dedup();
        commands.iter().for_each(|command| drop(self.succeeds(&command.split(' ').collect::<Vec<_>>())));
        commands
    }

    /// Ends an engine once these upsert targets equal the source.
    #[track_caller]
    pub fn stop_when_equal(&self, mut engine: Engine, tables: &[&str]) -> Output {
        for table in tables {
            self.wait_until_equal(&mut engine, table);
        }
        engine.stop()
    }

    /// Calls `work` while an engine runs and rows are inserted into a [`super::plain`] table. Asserts an equal upsert target,
    /// no restart, and each insert once in the append target.
    pub fn under_load(&self, table: &str, work: impl FnOnce(&mut Engine)) -> Output {
        self.run_well();
        let inserts = || self.history(table).matches('c').count() as u64;
        let inserts_before = inserts();
        let before = self.row_count(&self.log, table);
        let (mut engine, done) = (self.start(), AtomicBool::new(false));
        let (mut session, name) = (self.server.session().unwrap(), format!("{}.{table}", self.database));
        let write = |id: &u64| {
            let is_last = done.load(Ordering::SeqCst);
            session.sql(&format!("INSERT INTO {name} (id, v) VALUES ({id}, {id}); DO SLEEP(0.01)")).unwrap();
            is_last
        };
        let first = 1000 + before;
        let last = std::thread::scope(|scope| {
            let writer = scope.spawn(|| (first..first + 10_000).find(write).unwrap());
            self.wait_for_rows(&mut engine, &self.log, table, before + 1);
            work(&mut engine);
            done.store(true, Ordering::SeqCst);
            writer.join().unwrap()
        });
        let expected = inserts_before + last - first + 1;
        engine.wait_until("every insert in the history", || inserts() >= expected);
        let output = self.stop_when_equal(engine, &[table]);
        assert_eq!(inserts(), expected);
        assert!(report(&output)["restarts"] == 0 && self.history_ends_true(table), "{}", output.stderr);
        output
    }

    /// Waits until `status` reports a table as a problem, with this reason.
    #[track_caller]
    pub fn await_delay(&self, engine: &mut Engine, table: &str, reason: &str) {
        engine.wait_until(&format!("delay of {table}"), || {
            self.table_status(table)["delayed"]["reason"].as_str().is_some_and(|text| text.contains(reason))
        });
        let status = self.home.finish(None, &["status", "--exit-code"], PATIENCE);
        assert_says(&status.stdout, &[&format!("{}.{table} is delayed for", self.database)]);
        assert!(!status.exit.success() && status.stdout.lines().next().unwrap().contains("problem"), "{status:?}");
    }
}
