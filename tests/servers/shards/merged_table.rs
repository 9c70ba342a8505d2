//! Tables `t_N` of one database, merged into one upsert table and one append table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server;
use millstream_tests::source::{SourceTable, TextRow};

pub(super) const COLUMNS: &str = "(id INT PRIMARY KEY, v INT, w VARCHAR(10))";

/// Creates the shards. Each has the ids 1 and 2.
pub(super) fn sharded(database: &str, shards: usize) -> Option<Rig> {
    let mut rig = Rig::create(server::lease()?, database, "DO 0")?;
    (rig.shard, rig.timeout) = ("{table}".to_owned(), PATIENCE * 5);
    rig.each(shards, |n| {
        format!("CREATE TABLE t_{n} {COLUMNS}; INSERT INTO t_{n} VALUES (1, {n}, 'a'), (2, {n}, 'b')")
    });
    Some(rig)
}

/// Steps and checks for the tables of [`sharded`].
pub(super) trait MergedTable {
    /// Runs `statements(n)` on the source for each shard number `n` in `0..shards`.
    fn each(&self, shards: usize, statements: impl Fn(usize) -> String);
    fn run_to_end(&self) -> Output;
    fn stop_when_exact(&self, engine: Engine) -> Output;
    /// The visible rows of a merged table, by shard.
    fn merged(&self, database: &str) -> BTreeMap<String, Vec<Row>>;
    fn sources(&self) -> Vec<String>;
    /// The differences between the upsert table and the union of the shards, using each shard's own columns.
    fn merged_differences(&self) -> Vec<String>;
    /// Checks the append table for duplicate changes, and its replay against the source's `id` and `v`.
    fn history_faults(&self) -> Vec<String>;
    /// Runs to the end of the binlog. The upsert table must then be the union of the shards, and `verify` must agree.
    fn ends_verified(&self) -> Output;
    /// Like [`Self::ends_verified`], and also checks the append table.
    fn ends_exact(&self) -> Output;
    /// The number of committed loads into a database's merged table. Loads into `ms_claims` do not count.
    fn loads(&self, database: &str) -> usize;
    /// The sequence numbers of a shard's rows in the upsert table.
    fn numbers(&self, shard: &str) -> Vec<TextRow>;
    /// Makes Doris reject statements that truncate or replace a merged table, or that drop or rename any part of it.
    fn forbid_shrinking(&self);
    /// The source tables that `status` shows as quarantined.
    fn quarantined(&self) -> Vec<String>;
}

impl MergedTable for Rig {
    fn each(&self, shards: usize, statements: impl Fn(usize) -> String) {
        for some in (0..shards).map(statements).collect::<Vec<_>>().chunks(100) {
            self.source_sql(&some.join("; "));
        }
    }

    #[track_caller]
    fn run_to_end(&self) -> Output {
        self.succeeds(&["run", "--until", "current", "--json"])
    }

    #[track_caller]
    fn stop_when_exact(&self, mut engine: Engine) -> Output {
        engine.wait_until("equal table", || self.merged_differences().is_empty());
        engine.stop()
    }

    fn merged(&self, database: &str) -> BTreeMap<String, Vec<Row>> {
        let mut shards: BTreeMap<String, Vec<Row>> = BTreeMap::new();
        let (names, rows) = self.table(database, "t").unwrap_or_default();
        for row in rows {
            let row: Row = names.iter().cloned().zip(row).collect();
            shards.entry(row["_ms_shard"].clone().unwrap()).or_default().push(row);
        }
        shards
    }

    fn sources(&self) -> Vec<String> {
        self.source_sql(r"SHOW TABLES LIKE 't\_%'").into_iter().flatten().collect()
    }

    fn merged_differences(&self) -> Vec<String> {
        let (mut merged, mut differences) = (self.merged(&self.up), Vec::new());
        for table in self.sources() {
            let source = SourceTable::describe(&self.server.endpoint(), self.database, &table).unwrap();
            let pick = |row: &Row| -> TextRow {
                let value = |name: &String| row.get(name).cloned().unwrap_or_else(|| Some("no such column".to_owned()));
                source.columns.iter().map(|column| value(&column.name)).collect()
            };
            let mut there: Vec<TextRow> =
                merged.remove(&self.shard.replace("{table}", &table)).unwrap_or_default().iter().map(pick).collect();
            let mut here = source.read(&self.server.endpoint()).unwrap();
            for rows in [&mut there, &mut here] {
                // A DATETIME may have more fractional digits in Doris.
                for text in rows.iter_mut().flatten().flatten().filter(|text| text.contains(':') && text.contains('.'))
                {
                    *text = text.trim_end_matches('0').trim_end_matches('.').to_owned();
                }
                rows.sort();
            }

            differences.extend((there != here).then(|| format!("{table}: source {here:?}, Doris {there:?}")));
        }
        differences.extend(merged.keys().map(|shard| format!("{shard} is only in Doris")));
        differences
    }

    fn history_faults(&self) -> Vec<String> {
        let (mut merged, mut faults) = (self.merged(&self.log), Vec::new());
        for table in self.sources() {
            let mut history = merged.remove(&self.shard.replace("{table}", &table)).unwrap_or_default();
            history.sort_by_key(|row| row["_ms_seq"].as_deref().unwrap().parse::<i64>().unwrap());
            let (mut state, mut seen) = (BTreeMap::new(), BTreeSet::new());
            let mut is_restated = false;
            for row in &history {
                if row["_ms_op"].as_deref() == Some("t") {
                    state.clear();
                    is_restated = true;
                    continue;
                }

                let [op, id, v] = ["_ms_op", "id", "v"].map(|name| row[name].clone().unwrap());
                let fits = match &*op {
                    // After a marker, the changes of a key may precede its snapshot row.
                    "r" | "u" if is_restated => {
                        state.insert(id, v);
                        true
                    }
                    "d" if is_restated => {
                        state.remove(&id);
                        true
                    }
                    "r" | "c" => state.insert(id, v).is_none(),
                    "u" => state.insert(id, v).is_some(),
                    _ => state.remove(&id).is_some(),
                };
                let is_new = op == "r"
                    || seen.insert(["_ms_file", "_ms_pos", "_ms_row", "_ms_op"].map(|name| row[name].clone()));
                faults.extend((!fits || !is_new).then(|| format!("{table}: {row:?}")));
            }
            let here: BTreeMap<_, _> = self
                .source_sql(&format!("SELECT id, v FROM {table}"))
                .into_iter()
                .map(|row| (row[0].clone(), row[1].clone()))
                .collect();
            faults.extend((state != here).then(|| format!("{table}: source {here:?}, replay {state:?}")));
        }
        faults
    }

    #[track_caller]
    fn ends_verified(&self) -> Output {
        let output = self.command(&["run", "--until", "current", "--verify"]);
        assert_eq!(self.merged_differences(), [""; 0], "{}", output.stderr);
        assert!(output.exit.success(), "{}\n{}", output.stdout, output.stderr);

        output
    }

    #[track_caller]
    fn ends_exact(&self) -> Output {
        let output = self.ends_verified();
        assert_eq!(self.history_faults(), [""; 0], "{}", output.stderr);
        output
    }

    fn loads(&self, database: &str) -> usize {
        self.sim()
            .transactions(database)
            .iter()
            .filter(|txn| txn.label.starts_with("ms1_") && txn.table == "t" && txn.committed_ms.is_some())
            .count()
    }

    fn numbers(&self, shard: &str) -> Vec<TextRow> {
        let sql =
            format!("SELECT id, __DORIS_SEQUENCE_COL__ FROM {}.t WHERE _ms_shard = '{shard}' ORDER BY id", self.up);
        self.sql(&sql).unwrap().1
    }

    fn forbid_shrinking(&self) {
        let [up, log] = [&self.up, &self.log].map(|database| format!("TRUNCATE TABLE `{database}`.`t`"));
        for text in ["`t` DROP", "`t` RENAME", "`t` REPLACE", &up, &log] {
            self.sim().set(Knob::always(Fault::StatementFails { message: format!("forbidden: {text}") }).table(text));
        }
    }

    fn quarantined(&self) -> Vec<String> {
        let status: serde_json::Value = serde_json::from_str(&self.succeeds(&["status", "--json"]).stdout).unwrap();
        let tables = status["tables"].as_array().unwrap().iter().filter(|table| table["quarantine"].is_array());
        tables.map(|table| table["table"].as_str().unwrap().split_once('.').unwrap().1.to_owned()).collect()
    }
}

type Row = BTreeMap<String, Option<String>>;

pub(super) fn kill(mut engine: Engine) {
    assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
}
