//! Tables `t_N` of one database, merged into one upsert table and one append table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_tests::doris::{Fault, Knob, Profile, SimOptions};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Server};
use millstream_tests::source::{SourceTable, TextRow};

pub(super) const COLUMNS: &str = "(id INT PRIMARY KEY, v INT, w VARCHAR(10))";

pub(super) struct Shards {
    pub(super) rig: Rig,
    pub(super) server: &'static Server,
    pub(super) database: String,
    /// The databases of the two merged tables.
    pub(super) up: String,
    pub(super) log: String,
    /// Configuration lines to add to both routes, and configuration sections to append after the routes.
    pub(super) route: String,
    pub(super) sections: String,
    pub(super) shard: String,
}

type Row = BTreeMap<String, Option<String>>;

impl Shards {
    /// Every shard has the ids 1 and 2.
    pub(super) fn new(database: &str, shards: usize) -> Option<Self> {
        let server = server::lease()?;
        server.sql(&format!("CREATE DATABASE {database} CHARACTER SET utf8mb4"));
        let rig = Rig::simulated_with(server, &[&format!("{database}.*")], SimOptions::profile(Profile::V4_0))?;
        let (up, log, shard) = (format!("up_{database}"), format!("log_{database}"), "{table}".to_owned());
        let (route, sections) = Default::default();
        let bed = Self { rig, server, database: database.to_owned(), up, log, route, sections, shard };
        bed.each(shards, |n| {
            format!("CREATE TABLE t_{n} {COLUMNS}; INSERT INTO t_{n} VALUES (1, {n}, 'a'), (2, {n}, 'b')")
        });
        Some(bed)
    }

    #[track_caller]
    pub(super) fn sql(&self, statements: &str) -> Vec<Vec<String>> {
        self.server.sql(&format!("USE {}; {statements}", self.database))
    }

    /// Runs `statements(n)` on the source for each shard number `n` in `0..shards`.
    pub(super) fn each(&self, shards: usize, statements: impl Fn(usize) -> String) {
        for some in (0..shards).map(statements).collect::<Vec<_>>().chunks(100) {
            self.sql(&some.join("; "));
        }
    }

    pub(super) fn config(&self) -> String {
        let route = |prefix, mode| {
            format!(
                "[[route]]\nregex = '.*\\.(?<name>[a-z]+)_\\d+'\nto = \"{prefix}_{{db}}.{{name}}\"\nshard = \"{}\"\nmode = \"{mode}\"\n{}\n",
                self.shard, self.route
            )
        };
        let routes =
            if self.rig.appends { route("up", "upsert") + &route("log", "append") } else { route("up", "upsert") };
        let config = self.rig.config();
        let (head, rest) = config.split_once("[[route]]").unwrap();
        format!("{head}{routes}last = true\n[[route]]{rest}\n{}", self.sections)
    }

    pub(super) fn finish(&self, args: &[&str]) -> Output {
        self.rig.home.finish(Some(&self.config()), args, PATIENCE * 5)
    }

    /// Runs a command that must succeed.
    #[track_caller]
    pub(super) fn command(&self, args: &[&str]) -> Output {
        let output = self.finish(args);
        assert!(output.exit.success(), "{args:?}: {}\n{}", output.stdout, output.stderr);
        output
    }

    #[track_caller]
    pub(super) fn run(&self) -> Output {
        self.command(&["run", "--until", "current", "--json"])
    }

    pub(super) fn start(&self) -> Engine {
        let mut engine = self.rig.home.spawn(Some(&self.config()), &["run", "--json"]).unwrap();
        engine.wait_for_log("its start", PATIENCE, |log| log.contains("begins_at"));
        engine
    }

    #[track_caller]
    pub(super) fn stop_when_exact(&self, mut engine: Engine) -> Output {
        engine.wait_until("equal table", || self.differences().is_empty());
        engine.sigterm().unwrap();
        let output = engine.finish(PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        output
    }

    /// The visible rows of a merged table, by shard.
    pub(super) fn merged(&self, database: &str) -> BTreeMap<String, Vec<Row>> {
        let mut shards: BTreeMap<String, Vec<Row>> = BTreeMap::new();
        let (names, rows) = self.rig.table(database, "t").unwrap_or_default();
        for row in rows {
            let row: Row = names.iter().cloned().zip(row).collect();
            shards.entry(row["_ms_shard"].clone().unwrap()).or_default().push(row);
        }
        shards
    }

    fn sources(&self) -> Vec<String> {
        self.sql(r"SHOW TABLES LIKE 't\_%'").into_iter().flatten().collect()
    }

    /// The differences between the upsert table and the union of the shards, using each shard's own columns.
    pub(super) fn differences(&self) -> Vec<String> {
        let (mut merged, mut differences) = (self.merged(&self.up), Vec::new());
        for table in self.sources() {
            let source = SourceTable::describe(&self.server.endpoint(), &self.database, &table).unwrap();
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

    /// Checks the append table for duplicate changes, and its replay against the source's `id` and `v`.
    pub(super) fn history_faults(&self) -> Vec<String> {
        let (mut merged, mut faults) = (self.merged(&self.log), Vec::new());
        for table in self.sources() {
            let mut history = merged.remove(&self.shard.replace("{table}", &table)).unwrap_or_default();
            history.sort_by_key(|row| row["_ms_seq"].as_deref().unwrap().parse::<i64>().unwrap());
            let (mut state, mut seen) = (BTreeMap::new(), BTreeSet::new());
            for row in &history {
                let [op, id, v] = ["_ms_op", "id", "v"].map(|name| row[name].clone().unwrap());
                let fits = match &*op {
                    "r" | "c" => state.insert(id, v).is_none(),
                    "u" => state.insert(id, v).is_some(),
                    _ => state.remove(&id).is_some(),
                };
                let is_new = op == "r"
                    || seen.insert(["_ms_file", "_ms_pos", "_ms_row", "_ms_op"].map(|name| row[name].clone()));
                faults.extend((!fits || !is_new).then(|| format!("{table}: {row:?}")));
            }
            let here: BTreeMap<_, _> = self
                .sql(&format!("SELECT id, v FROM {table}"))
                .into_iter()
                .map(|row| (row[0].clone(), row[1].clone()))
                .collect();
            faults.extend((state != here).then(|| format!("{table}: source {here:?}, replay {state:?}")));
        }
        faults
    }

    /// Runs to the end of the binlog. The upsert table must then be the union of the shards, and `verify` must agree.
    #[track_caller]
    pub(super) fn ends_equal(&self) -> Output {
        let output = self.finish(&["run", "--until", "current", "--verify"]);
        assert_eq!(self.differences(), [""; 0], "{}", output.stderr);
        assert!(output.exit.success(), "{}\n{}", output.stdout, output.stderr);

        output
    }

    /// Like [`Self::ends_equal`], and also checks the append table.
    #[track_caller]
    pub(super) fn ends_exact(&self) -> Output {
        let output = self.ends_equal();
        assert_eq!(self.history_faults(), [""; 0], "{}", output.stderr);
        output
    }

    /// The number of committed loads into a database's merged table. Loads into `ms_claims` do not count.
    pub(super) fn loads(&self, database: &str) -> usize {
        self.rig
            .sim()
            .transactions(database)
            .iter()
            .filter(|txn| txn.label.starts_with("ms1_") && txn.table == "t" && txn.committed_ms.is_some())
            .count()
    }

    /// The sequence numbers of a shard's rows in the upsert table.
    pub(super) fn numbers(&self, shard: &str) -> Vec<TextRow> {
        let sql =
            format!("SELECT id, __DORIS_SEQUENCE_COL__ FROM {}.t WHERE _ms_shard = '{shard}' ORDER BY id", self.up);
        self.rig.sql(&sql).unwrap().1
    }

    /// Makes Doris reject statements that truncate or replace a merged table, or that drop or rename any part of it.
    pub(super) fn forbid_shrinking(&self) {
        let [up, log] = [&self.up, &self.log].map(|database| format!("TRUNCATE TABLE `{database}`.`t`"));
        for text in ["`t` DROP", "`t` RENAME", "`t` REPLACE", &up, &log] {
            self.rig
                .sim()
                .set(Knob::always(Fault::StatementFails { message: format!("forbidden: {text}") }).table(text));
        }
    }

    /// The source tables that `status` shows as quarantined.
    pub(super) fn quarantined(&self) -> Vec<String> {
        let status: serde_json::Value = serde_json::from_str(&self.command(&["status", "--json"]).stdout).unwrap();
        let tables = status["tables"].as_array().unwrap().iter().filter(|table| table["quarantine"].is_array());
        tables.map(|table| table["table"].as_str().unwrap().split_once('.').unwrap().1.to_owned()).collect()
    }
}

pub(super) fn kill(mut engine: Engine) {
    assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
}
