//! The fixture: a source database with the tables `big` and `small`, and a pipeline into the simulator.

use std::ops::Range;
use std::time::Duration;

use millstream_tests::doris::{DorisSim, Profile, SimOptions};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server};
use serde_json::Value;

/// A simulated delay that lasts until [`Pipeline::release`], and is shorter than a load's timeout.
pub(super) const HOLD_MS: u64 = 200_000;

pub(super) fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}

/// Returns all cases with `MILLSTREAM_LONG`, otherwise the first `count`.
pub(super) fn sample<T>(cases: impl IntoIterator<Item = T>, count: usize) -> impl Iterator<Item = T> {
    cases.into_iter().take(if is_long() { usize::MAX } else { count })
}

pub(super) struct Pipeline<'s> {
    pub server: &'s Server,
    pub rig: Rig,
    pub db: &'static str,
    /// The databases of the upsert targets and of the histories.
    pub up: String,
    pub log: String,
    /// Text appended to the configuration, whose last section is `[state]`.
    pub extra: String,
    /// The source tables that are merged into `big`, if any.
    shards: &'static [&'static str],
}

impl<'s> Pipeline<'s> {
    pub(super) fn new(rows: u64) -> Option<Self> {
        Self::on(server::lease()?, SimOptions::profile(Profile::V4_0), rows)
    }

    /// Creates the fixture on MySQL 8.4, which does not write foreign key cascades to the binlog.
    pub(super) fn on_mysql_8_4(rows: u64) -> Option<Self> {
        Self::on(server::lease_of(Flavor::Mysql84)?, SimOptions::default(), rows)
    }

    pub(super) fn on(server: &'s Server, options: SimOptions, rows: u64) -> Option<Self> {
        let db = server::database();
        let rig = Rig::simulated_with(server, &[&format!("{db}.*")], options)?;
        server.sql(&format!(
            "CREATE DATABASE {db}; USE {db}; CREATE TABLE small (id INT AUTO_INCREMENT PRIMARY KEY); \
             CREATE TABLE big (id INT PRIMARY KEY, day DATE NOT NULL, n INT, pad VARCHAR(1024))"
        ));
        let (up, log) = (format!("up_{db}"), format!("log_{db}"));
        let pipeline = Self { server, rig, db, up, log, extra: String::new(), shards: &[] };
        pipeline.sql(&insert("big", 0..rows));
        Some(pipeline)
    }

    /// Splits `big` into three shards of a merged table.
    pub(super) fn split_into_shards(&mut self) {
        self.shards = &["big", "big1", "big2"];
        for n in 1..3 {
            self.sql(&format!("CREATE TABLE big{n} LIKE big; INSERT INTO big{n} SELECT * FROM big WHERE id % 3 = {n}"));
        }
        self.sql("DELETE FROM big WHERE id % 3 > 0");
    }

    pub(super) fn sim(&self) -> &DorisSim {
        self.rig.sim()
    }

    #[track_caller]
    pub(super) fn sql(&self, statements: &str) -> Vec<Vec<String>> {
        self.server.sql(&format!("USE {}; {statements}", self.db))
    }

    /// The qualified name of the source table `big`.
    pub(super) fn big(&self) -> String {
        format!("{}.big", self.db)
    }

    /// Sets the `[[table]]` section of `big` and its shards.
    pub(super) fn configure(&mut self, settings: &str) {
        self.extra = format!("[[table]]\nmatch = '*.big*'\n{settings}\n");
    }

    pub(super) fn config(&self) -> String {
        let config = self.rig.config() + &self.extra;
        if self.shards.is_empty() {
            return config;
        }
        let route = |db: &str| format!("[[route]]\nmatch = '*.big*'\nto = '{db}.big'\nshard = '{{table}}'\n");
        let history = if self.rig.appends { route(&self.log) + "mode = 'append'\n" } else { String::new() };
        config.replacen("[[route]]", &format!("{history}{}last = true\n[[route]]", route(&self.up)), 1)
    }

    pub(super) fn spawn(&self) -> Engine {
        self.rig.home.spawn(Some(&self.config()), &["run"]).unwrap()
    }

    pub(super) fn command(&self, args: &[&str]) -> Output {
        self.rig.home.finish(Some(&self.config()), args, PATIENCE)
    }

    /// Runs a command that must succeed. Returns both output streams.
    #[track_caller]
    pub(super) fn succeeds(&self, args: &[&str]) -> String {
        let Output { exit, stdout, stderr, .. } = self.command(args);
        assert!(exit.success(), "{args:?}: {stdout}{stderr}");
        stdout + &stderr
    }

    #[track_caller]
    pub(super) fn fails(&self, args: &[&str], message: &str) {
        let Output { exit, stdout, stderr, .. } = self.command(args);
        assert!(!exit.success(), "{args:?}: {stdout}{stderr}");
        assert_contains(&(stdout + &stderr), message);
    }

    /// Runs until caught up. Returns the number of snapshot rows.
    #[track_caller]
    pub(super) fn run(&self) -> u64 {
        let text = self.succeeds(&["run", "--until", "current", "--json"]);
        serde_json::from_str::<Value>(text.lines().next().unwrap()).unwrap()["snapshot_rows"].as_u64().unwrap()
    }

    /// The snapshot rows that the running process has read.
    pub(super) fn snapshot_rows(&self) -> u64 {
        let status: Value = serde_json::from_str(&self.command(&["status", "--json"]).stdout).unwrap();
        status["counters"]["snapshot_rows"].as_u64().unwrap()
    }

    #[track_caller]
    pub(super) fn wait_for_status(&self, engine: &mut Engine, text: &str) {
        engine.wait_until(text, || unwrapped(&self.command(&["status"]).stdout).contains(text));
    }

    /// Inserts a row into `small`, and waits until it is visible.
    #[track_caller]
    pub(super) fn assert_small_table_flows(&self, engine: &mut Engine) {
        let rows = self.sql("INSERT INTO small VALUES (); SELECT COUNT(*) FROM small")[0][0].parse().unwrap();
        self.rig.wait_for_rows(engine, &self.up, "small", rows);
    }

    /// Clears all faults, and ends the delays of [`HOLD_MS`].
    pub(super) fn release(&self) {
        self.sim().clear_knobs();
        self.sim().advance(Duration::from_millis(HOLD_MS));
    }

    pub(super) fn buckets(&self, db: &str) -> Option<u32> {
        self.sim().schema(db, "big")?.buckets
    }

    pub(super) fn definition(&self, db: &str) -> String {
        self.sim().sql(&format!("SHOW CREATE TABLE {db}.big")).unwrap()[0][1].clone().unwrap()
    }

    #[track_caller]
    pub(super) fn wait_until_equal(&self, engine: &mut Engine, table: &str) {
        engine.wait_until(&format!("equal rows in {table}"), || {
            self.sim().schema(&self.up, table).is_some()
                && self.rig.upsert_differences(&self.server.endpoint(), self.db, table).is_empty()
        });
    }

    /// Stops the process, catches up, and compares the targets with the source.
    #[track_caller]
    pub(super) fn finish(&self, mut engine: Engine) {
        engine.sigterm().unwrap();
        let output = engine.finish(PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        self.run();
        self.assert_exact();
    }

    /// With shards, this must be the test's last step: it copies their rows into the source table `big`.
    #[track_caller]
    pub(super) fn assert_exact(&self) {
        for shard in self.shards.iter().skip(1) {
            self.sql(&format!("INSERT INTO big SELECT * FROM {shard}"));
        }
        let compare = if self.rig.appends { Rig::assert_exact } else { Rig::assert_upsert_equal };
        compare(&self.rig, &self.server.endpoint(), self.db, &["big", "small"]);
    }
}

/// The statement that inserts rows of about 1 KiB, with dates in three months.
pub(super) fn insert(table: &str, ids: Range<u64>) -> String {
    if ids.is_empty() {
        return "DO 0".to_owned();
    }
    let rows = ids.map(|id| format!("({id}, '2024-0{}-01', 0, REPEAT(SHA2({id}, 256), 16))", id % 3 + 1));
    format!("INSERT INTO {table} (id, day, n, pad) VALUES {}", Vec::from_iter(rows).join(", "))
}

fn unwrapped(text: &str) -> String {
    Vec::from_iter(text.split_whitespace()).join(" ")
}

#[track_caller]
pub(super) fn assert_contains(text: &str, part: &str) {
    assert!(unwrapped(text).contains(part), "{part:?} is not in:\n{text}");
}

#[track_caller]
pub(super) fn wait_for_log(engine: &mut Engine, text: &str) {
    engine.wait_for_log(text, PATIENCE, |log| log.contains(text));
}
