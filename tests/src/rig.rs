//! The end-to-end test fixture: a source, a Doris cluster and an engine.
//!
//! The cluster is simulated unless `MILLSTREAM_DORIS_FE` names a real one. Tests that need the simulator are then
//! skipped.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_wire::{ConnectOptions, Connection};

use crate::doris::{DorisSim, DorisTarget, SimOptions};
use crate::engine::{Engine, Home, Output};
use crate::server::{Endpoint, Server};
use crate::source::{SourceTable, TextRow};

/// How long a run with `--until` may take in a test.
pub const PATIENCE: Duration = crate::wait::TIMEOUT;

/// A Doris cluster, with the configuration and working directory of a pipeline into it.
#[derive(Debug)]
pub struct Rig {
    /// Keeps the cluster's tasks running.
    pub runtime: tokio::runtime::Runtime,
    /// The cluster.
    pub cluster: DorisTarget,
    /// Where the engine runs; its state is in `state`.
    pub home: Home,
    /// The value of `source.url`.
    pub source_url: String,
    /// Patterns of `source.tables`.
    pub tables: Vec<String>,
    /// Top-level lines of the configuration, such as `memory = "16MiB"`.
    pub top: String,
    /// Lines added to `[source]`.
    pub source: String,
    /// Lines added to `[snapshot]`.
    pub snapshot: String,
    /// The value of `sink.flush`.
    pub flush: String,
    /// Lines added to `[sink]`.
    pub sink: String,
    /// Whether tables get an append target too.
    pub appends: bool,
}

/// The target databases for these table patterns, or `None` if a database name is not a plain identifier.
fn targets(patterns: &[&str]) -> Option<Vec<String>> {
    let mut targets = Vec::new();
    for database in patterns.iter().filter_map(|pattern| pattern.split('.').next()) {
        if database.contains(|c: char| !(c.is_alphanumeric() || c == '_')) {
            return None;
        }
        targets.extend(["up", "log"].map(|prefix| format!("{prefix}_{database}")));
    }
    Some(targets)
}

impl Rig {
    /// Creates a fixture that replicates from `server`. `tables` are the patterns of `source.tables`.
    pub fn new(server: &Server, tables: &[&str]) -> Self {
        Self::with(server, tables, SimOptions::default())
    }

    /// Like [`Self::new`], with options for the simulator.
    pub fn with(server: &Server, tables: &[&str], options: SimOptions) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let databases = targets(tables);
        let options = SimOptions { databases: databases.clone().unwrap_or_default(), ..options };
        let cluster = runtime.block_on(DorisTarget::from_env_or_sim_with(options)).unwrap();
        let rig = Self {
            runtime,
            cluster,
            home: Home::new().unwrap(),
            source_url: server.url("repl"),
            tables: tables.iter().map(ToString::to_string).collect(),
            top: String::new(),
            source: String::new(),
            snapshot: "chunk_rows = 500".to_owned(),
            flush: "{ interval = \"200ms\" }".to_owned(),
            sink: String::new(),
            appends: true,
        };
        if rig.cluster.is_real() {
            // Drop leftovers of an earlier test run.
            for database in databases.iter().flatten() {
                rig.sql(&format!("DROP DATABASE IF EXISTS `{database}`")).unwrap();
            }
        }
        rig
    }

    /// Like [`Self::new`], for a test that needs the simulator's faults, transactions or clock. Skips the test on a
    /// real cluster.
    pub fn simulated(server: &Server, tables: &[&str]) -> Option<Self> {
        Self::simulated_with(server, tables, SimOptions::default())
    }

    /// Like [`Self::simulated`], with options for the simulator.
    pub fn simulated_with(server: &Server, tables: &[&str], options: SimOptions) -> Option<Self> {
        let rig = Self::with(server, tables, options);
        rig.cluster.sim_or_skip(&tables.join(", ")).is_some().then_some(rig)
    }

    /// The Doris simulator. Panics on a real cluster, so create the fixture with [`Rig::simulated`].
    #[track_caller]
    pub fn sim(&self) -> &DorisSim {
        self.cluster.sim_or_skip("this").expect("a simulated cluster")
    }

    /// Runs a statement on the cluster's SQL port. Returns the column names and rows.
    pub fn sql(&self, statement: &str) -> Result<(Vec<String>, Vec<TextRow>), millstream_wire::Error> {
        let at = self.cluster.sql_socket().unwrap();
        let options = ConnectOptions::tcp(at.ip().to_string(), at.port())
            .user(self.cluster.admin.0.as_str())
            .password(self.cluster.admin.1.as_str());
        self.runtime.block_on(async {
            let mut connection = Connection::connect(&options).await?;
            let mut answer = connection.query(statement).await?;
            let columns: Vec<_> = answer.columns().iter().map(|c| c.name.clone()).collect();
            let mut rows = Vec::new();
            while let Some(row) = answer.next().await? {
                // DESC in Doris 4.0 sends one more value than it has columns.
                let texts = row
                    .texts()
                    .take(columns.len())
                    .map(|text| text.map(|t| t.map(|t| String::from_utf8(t.to_vec()).unwrap())));
                rows.push(texts.collect::<Result<_, _>>()?);
            }
            drop(answer);
            connection.close().await;
            Ok((columns, rows))
        })
    }

    /// The columns and the visible rows of a target table; `None` if it is not there.
    pub fn table(&self, database: &str, table: &str) -> Option<(Vec<String>, Vec<TextRow>)> {
        let name = format!("`{database}`.`{table}`");
        let answer = if self.cluster.is_real() {
            self.with_exact_floats(&name)
        } else {
            self.sql(&format!("SELECT * FROM {name}"))
        };
        match answer {
            Ok(answer) => Some(answer),
            Err(e) if e.server_error().is_some() => None,
            Err(e) => panic!("reading {database}.{table}: {e}"),
        }
    }

    /// Reads a table of a real cluster. Doris 4.0 prints only 7 digits of a FLOAT and 16 of a DOUBLE, so the rounding error of
    /// each is selected too, and added to it.
    fn with_exact_floats(&self, table: &str) -> Result<(Vec<String>, Vec<TextRow>), millstream_wire::Error> {
        let (mut floats, mut select) = (Vec::new(), "SELECT *".to_owned());
        let described = self.sql(&format!("DESC {table}"))?.1;
        for (at, column) in described.iter().enumerate() {
            let [name, ty] = [0, 1].map(|field| column[field].as_deref().unwrap().to_lowercase());
            if ty == "float" || ty == "double" {
                floats.push(at);
                let value = format!("CAST(`{name}` AS DOUBLE)");
                let text = format!("CONCAT(CAST({value} AS STRING), '')");
                select += &format!(", {text}, {value} - CAST({text} AS DOUBLE)");
            }
        }
        let (mut columns, mut rows) = self.sql(&format!("{select} FROM {table}"))?;
        columns.truncate(described.len());
        for row in &mut rows {
            for (at, parts) in floats.iter().zip(row.split_off(described.len()).chunks(2)) {
                let sum: Option<f64> = parts.iter().map(|part| Some(part.as_ref()?.parse::<f64>().unwrap())).sum();
                row[*at] = sum.map(|sum| sum.to_string());
            }
        }
        Ok((columns, rows))
    }

    /// The visible rows of a target table.
    pub fn rows(&self, database: &str, table: &str) -> Vec<TextRow> {
        self.table(database, table).map_or_else(Vec::new, |(_, rows)| rows)
    }

    /// The number of visible rows, or 0 if the table does not exist.
    pub fn row_count(&self, database: &str, table: &str) -> u64 {
        match self.sql(&format!("SELECT COUNT(*) FROM `{database}`.`{table}`")) {
            Ok((_, rows)) => rows[0][0].as_deref().unwrap().parse().unwrap(),
            Err(e) if e.server_error().is_some() => 0,
            Err(e) => panic!("counting {database}.{table}: {e}"),
        }
    }

    /// Waits until the table has at least `rows` visible rows, while the engine runs.
    #[track_caller]
    pub fn wait_for_rows(&self, engine: &mut Engine, database: &str, table: &str, rows: u64) {
        engine.wait_until(&format!("{rows} rows in {database}.{table}"), || self.row_count(database, table) >= rows);
    }

    /// The configuration: every table goes to `up_DB.TABLE` (upsert) and to `log_DB.TABLE` (append).
    pub fn config(&self) -> String {
        let tables: Vec<String> = self.tables.iter().map(|t| format!("{t:?}")).collect();
        let append = "[[route]]\nmatch = \"*.*\"\nto = \"log_{db}.{table}\"\nmode = \"append\"\n";
        let append = if self.appends { append } else { "" };
        format!(
            r#"
name = "rig"
{top}
[source]
url = "{url}"
tables = [{tables}]
{source}
[snapshot]
{snapshot}
[sink]
type = "doris"
fe = ["{fe}"]
sql = "{sql}"
user = "{user}"
password = "{password}"
flush = {flush}
{retry}
{sink}
[[route]]
match = "*.*"
to = "up_{{db}}.{{table}}"
mode = "upsert"
{append}[state]
dir = "state"
"#,
            top = self.top,
            source = self.source,
            url = self.source_url,
            snapshot = self.snapshot,
            flush = self.flush,
            sink = self.sink,
            // Disable retries of quarantined targets unless the test configures them, so that a quarantine cannot end
            // during a slow test.
            retry = if self.sink.contains("retry_quarantined") { "" } else { "retry_quarantined = \"0s\"" },
            tables = tables.join(", "),
            fe = self.cluster.fe_url,
            sql = self.cluster.sql_addr,
            user = self.cluster.user,
            password = self.cluster.password,
        )
    }

    /// Runs millstream until everything committed in the source so far is visible in Doris.
    pub fn run(&self) -> Output {
        self.home.finish(Some(&self.config()), &["run", "--until", "current", "--json"], PATIENCE)
    }

    /// Runs millstream until it has caught up. Asserts that it succeeds, and that every received change was counted as
    /// emitted or dropped.
    pub fn run_well(&self) -> Output {
        let output = self.run();
        assert!(output.exit.success(), "{:?}\n{}", output.exit, output.stderr);
        assert_balanced(&output.stdout);
        output
    }

    /// Runs `resync --all --truncate`, so that the next run snapshots every table again.
    #[track_caller]
    pub fn begin_anew(&self) {
        let output = self.home.finish(Some(&self.config()), &["resync", "--all", "--truncate"], PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
    }

    /// Drops both targets of a table.
    pub fn drop_targets(&self, database: &str, table: &str) {
        for prefix in ["up", "log"] {
            self.sql(&format!("DROP TABLE `{prefix}_{database}`.`{table}`")).unwrap();
        }
    }

    /// Starts an engine that runs until it is stopped.
    pub fn spawn(&self) -> Engine {
        self.home.spawn(Some(&self.config()), &["run"]).unwrap()
    }

    /// Where the upsert table differs from the source; empty when they are equal.
    pub fn upsert_differences(&self, endpoint: &Endpoint, database: &str, table: &str) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let sink_db = format!("up_{database}");
        let (columns, rows) = self.table(&sink_db, table).unwrap();
        let order: Vec<usize> = {
            let place = |c: &crate::source::SourceColumn| columns.iter().position(|name| *name == c.name);
            match source.columns.iter().map(place).collect::<Option<_>>() {
                Some(order) => order,
                None => return vec![format!("{table} has the columns {columns:?}")],
            }
        };
        let pick = |row: &[Option<String>]| -> Vec<Option<String>> {
            order
                .iter()
                .zip(&source.columns)
                .map(|(i, column)| row[*i].clone().map(|text| column.normal(text)))
                .collect()
        };
        let key = |row: &Vec<Option<String>>| source.key.iter().map(|i| row[*i].clone()).collect::<Vec<_>>();
        let there: BTreeMap<_, _> = rows.iter().map(|row| pick(row)).map(|row| (key(&row), row)).collect();
        let here: BTreeMap<_, _> = source.read(endpoint).unwrap().into_iter().map(|row| (key(&row), row)).collect();
        let mut differences = Vec::new();
        for (key, row) in &here {
            match there.get(key) {
                None => differences.push(format!("{key:?} is missing")),
                Some(other) if other != row => differences.push(format!("{key:?}: source {row:?}, sink {other:?}")),
                Some(_) => {}
            }
        }
        for key in there.keys().filter(|key| !here.contains_key(*key)) {
            differences.push(format!("{key:?} is too much"));
        }
        differences
    }

    /// Fails unless every table's upsert target equals the source.
    #[track_caller]
    pub fn assert_upsert_equal(&self, endpoint: &Endpoint, database: &str, tables: &[&str]) {
        for table in tables {
            let differences = self.upsert_differences(endpoint, database, table);
            let first: Vec<&String> = differences.iter().take(5).collect();
            assert!(differences.is_empty(), "{table}: {} differences, such as {first:#?}", differences.len());
        }
    }

    /// Checks the append table. Returns duplicate changes, impossible sequences, and differences between its replay and
    /// the source.
    pub fn append_faults(&self, endpoint: &Endpoint, database: &str, table: &str) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let sink_db = format!("log_{database}");
        let (columns, mut log) = self.table(&sink_db, table).unwrap();
        let at = |name: &str| columns.iter().position(|column| column == name).unwrap();
        let order: Vec<usize> = source.columns.iter().map(|c| at(&c.name)).collect();
        let (seq, op, gtid, row_no) = (at("_ms_seq"), at("_ms_op"), at("_ms_gtid"), at("_ms_row"));
        let (file, pos) = (at("_ms_file"), at("_ms_pos"));
        log.sort_by_key(|row| row[seq].as_deref().unwrap().parse::<i64>().unwrap());
        let mut faults = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        let mut state: BTreeMap<Vec<Option<String>>, Vec<Option<String>>> = BTreeMap::new();
        for row in &log {
            let values: Vec<Option<String>> = order
                .iter()
                .zip(&source.columns)
                .map(|(i, column)| row[*i].clone().map(|text| column.normal(text)))
                .collect();
            let key: Vec<Option<String>> = source.key.iter().map(|i| values[*i].clone()).collect();
            let what = format!("{key:?} {:?} {:?} {:?}", row[op], row[gtid], row[row_no]);
            // Without a GTID, the binlog position identifies a change.
            let id = match &row[gtid] {
                Some(gtid) => [Some(gtid.clone()), None, row[row_no].clone()],
                None => [row[file].clone(), row[pos].clone(), row[row_no].clone()],
            };
            if row[op].as_deref() != Some("r") && !seen.insert(id) {
                faults.push(format!("twice: {what}"));
            }
            let fits = match row[op].as_deref() {
                Some("r" | "c") => state.insert(key, values).is_none(),
                Some("u") => state.insert(key, values).is_some(),
                Some("d") => state.remove(&key).is_some(),
                _ => false,
            };
            if !fits {
                faults.push(format!("cannot be: {what}"));
            }
        }
        let here: BTreeMap<_, _> = source
            .read(endpoint)
            .unwrap()
            .into_iter()
            .map(|row| (source.key.iter().map(|i| row[*i].clone()).collect::<Vec<_>>(), row))
            .collect();
        for (key, row) in &here {
            match state.get(key) {
                Some(other) if other == row => {}
                other => faults.push(format!("replay of {key:?}: source {row:?}, log {other:?}")),
            }
        }
        for key in state.keys().filter(|key| !here.contains_key(*key)) {
            faults.push(format!("replay has {key:?}, the source does not"));
        }
        faults
    }

    /// Checks an append table whose source may have duplicate rows. Returns duplicate changes, deletes of absent rows,
    /// snapshot rows after a change, and final row counts that differ from the source.
    pub fn bag_faults(&self, endpoint: &Endpoint, sink_db: &str, (database, table): (&str, &str)) -> Vec<String> {
        let source = SourceTable::describe(endpoint, database, table).unwrap();
        let (columns, mut log) = self.table(sink_db, table).unwrap();
        let at = |name: &str| columns.iter().position(|column| column == name).unwrap();
        let order: Vec<usize> = source.columns.iter().map(|c| at(&c.name)).collect();
        let [seq, op, file, pos, row_no] = ["_ms_seq", "_ms_op", "_ms_file", "_ms_pos", "_ms_row"].map(at);
        log.sort_by_key(|row| row[seq].as_deref().unwrap().parse::<i64>().unwrap());
        let mut faults = Vec::new();
        let mut seen = std::collections::BTreeSet::new();
        let mut bag: BTreeMap<TextRow, i64> = BTreeMap::new();
        let mut snapshot = true;
        for row in &log {
            let texts = order.iter().zip(&source.columns);
            let values: TextRow = texts.map(|(i, column)| row[*i].clone().map(|text| column.normal(text))).collect();
            let what = format!("{:?} {values:?} {:?}", row[op], row[pos]);
            let is_read = row[op].as_deref() == Some("r");
            if !is_read && !seen.insert([&row[file], &row[pos], &row[row_no]]) {
                faults.push(format!("twice: {what}"));
            }
            if is_read && !snapshot && source.key.is_empty() {
                faults.push(format!("a row of the snapshot behind a change: {what}"));
            }
            snapshot &= is_read;
            let count = bag.entry(values).or_default();
            *count += if row[op].as_deref() == Some("d") { -1 } else { 1 };
            if *count < 0 {
                faults.push(format!("it was not there: {what}"));
            }
        }
        for row in source.read(endpoint).unwrap() {
            *bag.entry(row).or_default() -= 1;
        }
        faults.extend(bag.iter().filter(|(_, n)| **n != 0).map(|(row, n)| format!("{n} too many of {row:?}")));
        faults
    }

    /// Asserts that each table's upsert target equals the source, and that its append target is a valid history without
    /// duplicates.
    #[track_caller]
    pub fn assert_exact(&self, endpoint: &Endpoint, database: &str, tables: &[&str]) {
        self.assert_upsert_equal(endpoint, database, tables);
        for table in tables {
            let faults = self.append_faults(endpoint, database, table);
            let first: Vec<&String> = faults.iter().take(5).collect();
            assert!(faults.is_empty(), "{table}: {} faults in the log, such as {first:#?}", faults.len());
        }
    }
}

/// Asserts that every received change was emitted or dropped by a named rule, using the last line of `run --json`.
#[track_caller]
fn assert_balanced(stdout: &str) {
    let report: serde_json::Value = serde_json::from_str(stdout.lines().last().unwrap_or_default()).unwrap();
    let count = |value: &serde_json::Value| value.as_u64().unwrap();
    let dropped: u64 = report["changes_dropped"].as_object().unwrap().values().map(count).sum();
    assert_eq!(count(&report["changes_in"]), count(&report["changes_emitted"]) + dropped, "{report}");
}
