//! A source database with the tables `big` and `small`, and a pipeline into the simulator.

use std::ops::Range;
use std::time::Duration;

use millstream_test_runner::is_long;
use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::Rig;
use millstream_tests::server::{self, Flavor, Server};
use serde_json::Value;

/// A simulated delay that lasts until [`BigTable::release`], and is shorter than a load's timeout.
pub(super) const HOLD_MS: u64 = 200_000;

/// Returns all cases with `MILLSTREAM_LONG`, otherwise the first `count`.
pub(super) fn sample<T>(cases: impl IntoIterator<Item = T>, count: usize) -> impl Iterator<Item = T> {
    cases.into_iter().take(if is_long() { usize::MAX } else { count })
}

/// Creates both tables, with `rows` rows in `big`.
pub(super) fn big_table(rows: u64) -> Option<Rig> {
    big_table_on(server::lease()?, SimOptions::profile(Profile::V4_0), rows)
}

/// Like [`big_table`] on MySQL 8.4, which does not write foreign key cascades to the binlog.
pub(super) fn big_table_on_mysql_8_4(rows: u64) -> Option<Rig> {
    big_table_on(server::lease_of(Flavor::Mysql84)?, SimOptions::default(), rows)
}

pub(super) fn big_table_on(server: &Server, options: SimOptions, rows: u64) -> Option<Rig> {
    let tables = "CREATE TABLE small (id INT AUTO_INCREMENT PRIMARY KEY); \
                  CREATE TABLE big (id INT PRIMARY KEY, day DATE NOT NULL, n INT, pad VARCHAR(1024))";
    Rig::create_with(server, server::database(), &format!("{tables}; {}", insert("big", 0..rows)), options)
}

/// Steps and checks for the tables of [`big_table`].
pub(super) trait BigTable {
    /// Splits `big` into three shards of a merged table. Set `appends` first.
    fn split_into_shards(&mut self);
    /// The qualified name of the source table `big`.
    fn big(&self) -> String;
    /// Sets the `[[table]]` section of `big` and its shards.
    fn configure(&mut self, settings: &str);
    fn fails(&self, args: &[&str], message: &str);
    /// Runs until caught up. Returns the number of snapshot rows.
    fn run_counting_rows(&self) -> u64;
    /// The snapshot rows that the running process has read.
    fn snapshot_rows(&self) -> u64;
    fn wait_for_status(&self, engine: &mut Engine, text: &str);
    /// Inserts a row into `small`, and waits until it is visible.
    fn assert_small_table_flows(&self, engine: &mut Engine);
    /// Clears all faults, and ends the delays of [`HOLD_MS`].
    fn release(&self);
    fn buckets(&self, db: &str) -> Option<u32>;
    fn definition(&self, db: &str) -> String;
    /// Stops the process, catches up, and compares the targets with the source.
    fn finish(&self, engine: Engine);
    /// With shards, this must be the test's last step: it copies their rows into the source table `big`.
    fn assert_both_exact(&self);
}

impl BigTable for Rig {
    fn split_into_shards(&mut self) {
        let route = |db: &str| format!("[[route]]\nmatch = '*.big*'\nto = '{db}.big'\nshard = '{{table}}'\n");
        let history = if self.appends { route(&self.log) + "mode = 'append'\n" } else { String::new() };
        self.routes = format!("{history}{}last = true\n", route(&self.up));
        for n in 1..3 {
            self.source_sql(&format!(
                "CREATE TABLE big{n} LIKE big; INSERT INTO big{n} SELECT * FROM big WHERE id % 3 = {n}"
            ));
        }
        self.source_sql("DELETE FROM big WHERE id % 3 > 0");
    }

    fn big(&self) -> String {
        format!("{}.big", self.database)
    }

    fn configure(&mut self, settings: &str) {
        self.tail = format!("[[table]]\nmatch = '*.big*'\n{settings}\n");
    }

    #[track_caller]
    fn fails(&self, args: &[&str], message: &str) {
        let Output { exit, stdout, stderr, .. } = self.command(args);
        assert!(!exit.success(), "{args:?}: {stdout}{stderr}");
        assert_contains(&(stdout + &stderr), message);
    }

    #[track_caller]
    fn run_counting_rows(&self) -> u64 {
        let text = self.succeeds(&["run", "--until", "current", "--json"]).text();
        serde_json::from_str::<Value>(text.lines().next().unwrap()).unwrap()["snapshot_rows"].as_u64().unwrap()
    }

    fn snapshot_rows(&self) -> u64 {
        self.status()["counters"]["snapshot_rows"].as_u64().unwrap()
    }

    #[track_caller]
    fn wait_for_status(&self, engine: &mut Engine, text: &str) {
        engine.wait_until(text, || unwrapped(&self.status_text()).contains(text));
    }

    #[track_caller]
    fn assert_small_table_flows(&self, engine: &mut Engine) {
        let rows = self.source_sql("INSERT INTO small VALUES (); SELECT COUNT(*) FROM small")[0][0].parse().unwrap();
        self.wait_for_rows(engine, &self.up, "small", rows);
    }

    fn release(&self) {
        self.sim().clear_knobs();
        self.sim().advance(Duration::from_millis(HOLD_MS));
    }

    fn buckets(&self, db: &str) -> Option<u32> {
        self.sim().schema(db, "big")?.buckets
    }

    fn definition(&self, db: &str) -> String {
        self.sim().sql(&format!("SHOW CREATE TABLE {db}.big")).unwrap()[0][1].clone().unwrap()
    }

    #[track_caller]
    fn finish(&self, engine: Engine) {
        engine.stop();
        self.run_counting_rows();
        self.assert_both_exact();
    }

    #[track_caller]
    fn assert_both_exact(&self) {
        for shard in ["big1", "big2"].into_iter().filter(|_| !self.routes.is_empty()) {
            self.source_sql(&format!("INSERT INTO big SELECT * FROM {shard}"));
        }
        let compare = if self.appends { Self::assert_exact } else { Self::assert_upsert_equal };
        compare(self, &self.server.endpoint(), self.database, &["big", "small"]);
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
