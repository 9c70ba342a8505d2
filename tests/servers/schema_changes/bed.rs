//! One database of a server, with an upsert and an append target for each table.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server};
use millstream_tests::source::SourceTable;

pub(crate) fn is_long() -> bool {
    std::env::var_os("MILLSTREAM_LONG").is_some()
}

/// The servers to test: the default one, and with `MILLSTREAM_LONG` also MariaDB 11.8.
pub(crate) fn servers() -> impl Iterator<Item = &'static Server> {
    let more = Some(Flavor::Mariadb118).filter(|flavor| is_long() && *flavor != server::any());
    [server::any()].into_iter().chain(more).filter_map(server::lease_of)
}

/// A fixture on each of [`servers`], with nothing replicated yet.
pub(crate) fn beds<'a>(database: &'a str, tables: &'a str) -> impl Iterator<Item = Bed<'static>> + 'a {
    servers().filter_map(move |server| Bed::new(server, database, tables))
}

/// SQL for tables with the key `id`, the integers `v` and `w`, and two rows.
pub(crate) fn plain(tables: &[&str]) -> String {
    let create = |t| {
        format!(
            "CREATE TABLE {t} (id INT PRIMARY KEY, v INT, w INT); INSERT INTO {t} VALUES (1, 10, 100), (2, 20, 200);"
        )
    };
    tables.iter().map(create).collect()
}

/// The last line of `run --json`.
pub(crate) fn report(output: &Output) -> serde_json::Value {
    serde_json::from_str(output.stdout.lines().last().unwrap_or_else(|| panic!("{}", output.stderr))).unwrap()
}

#[track_caller]
pub(crate) fn assert_says(text: &str, words: &[&str]) {
    for words in words {
        assert!(text.contains(words), "{words:?} is not in\n{text}");
    }
}

pub(crate) struct Bed<'s> {
    pub(crate) rig: Rig,
    pub(crate) server: &'s Server,
    pub(crate) database: String,
    /// The databases of the upsert targets, and of the append targets.
    pub(crate) up: String,
    pub(crate) log: String,
}

impl<'s> Bed<'s> {
    /// Creates a fixture with a Doris that can rename columns.
    pub(crate) fn new(server: &'s Server, database: &str, tables: &str) -> Option<Self> {
        Self::with(server, database, tables, SimOptions::profile(Profile::V4_0))
    }

    pub(crate) fn with(server: &'s Server, database: &str, tables: &str, options: SimOptions) -> Option<Self> {
        println!("{database} on {}", server.flavor());
        server.sql(&format!("CREATE DATABASE {database} CHARACTER SET utf8mb4; USE {database}; {tables}"));
        let rig = Rig::simulated_with(server, &[&format!("{database}.*")], options)?;
        Some(Self {
            rig,
            server,
            database: database.to_owned(),
            up: format!("up_{database}"),
            log: format!("log_{database}"),
        })
    }

    /// Runs statements in the source database.
    #[track_caller]
    pub(crate) fn sql(&self, statements: &str) -> Vec<Vec<String>> {
        self.server.sql(&format!("USE {}; {statements}", self.database))
    }

    pub(crate) fn differences(&self, table: &str) -> Vec<String> {
        if self.rig.table(&self.up, table).is_none() {
            return vec![format!("{table} is missing")];
        }
        self.rig.upsert_differences(&self.server.endpoint(), &self.database, table)
    }

    /// Runs until caught up. Asserts that there are no quarantined targets or leftover tables, and that these upsert
    /// targets equal the source.
    #[track_caller]
    pub(crate) fn ends_equal(&self, tables: &[&str]) -> Output {
        let output = self.rig.run_well();
        for table in tables {
            let differences = self.differences(table);
            assert!(
                differences.is_empty(),
                "{table}: {:#?}\n{}",
                &differences[..differences.len().min(5)],
                output.stderr
            );
        }
        let all = self.rig.sim().tables(&self.up);
        assert!(
            !all.iter().any(|t| t.starts_with("ms_new_") || t.starts_with("ms_empty_")),
            "{all:?}\n{}",
            output.stderr
        );
        output
    }

    /// The columns of an upsert target.
    pub(crate) fn columns(&self, table: &str) -> String {
        self.rig.table(&self.up, table).unwrap().0.join(" ")
    }

    /// These columns of an append target's rows, in delivery order.
    pub(crate) fn history_of(&self, table: &str, columns: &[&str]) -> Vec<Vec<Option<String>>> {
        let (names, mut rows) = self.rig.table(&self.log, table).unwrap();
        rows.sort_by_key(|row| row[0].as_deref().unwrap().parse::<i64>().unwrap());
        let at = |column: &&str| {
            names
                .iter()
                .position(|name| name == column)
                .unwrap_or_else(|| panic!("{table}: {column} is not in {names:?}"))
        };
        rows.iter().map(|row| columns.iter().map(|column| row[at(column)].clone()).collect()).collect()
    }

    /// The operation and `id` of each row of an append target, such as `r1 r2 u1`.
    pub(crate) fn history(&self, table: &str) -> String {
        let rows = self.history_of(table, &["_ms_op", "id"]).into_iter();
        rows.map(|row| row.into_iter().flatten().collect()).collect::<Vec<String>>().join(" ")
    }

    /// Whether the last row of an append target is a row of the source, value for value.
    pub(crate) fn history_ends_true(&self, table: &str) -> bool {
        let source = SourceTable::describe(&self.server.endpoint(), &self.database, table).unwrap();
        let names: Vec<&str> = source.columns.iter().map(|column| column.name.as_str()).collect();
        let last = self.history_of(table, &names).pop().unwrap().into_iter().zip(&source.columns);
        let last: Vec<_> = last.map(|(value, column)| value.map(|text| column.normal(text))).collect();
        source.read(&self.server.endpoint()).unwrap().contains(&last)
    }

    /// Runs a command that must succeed, and returns its standard output.
    #[track_caller]
    pub(crate) fn command(&self, args: &[&str]) -> String {
        let output = self.rig.home.finish(Some(&self.rig.config()), args, PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        output.stdout
    }

    /// The output of `status --json`; empty if the command fails.
    pub(crate) fn status_json(&self) -> String {
        self.rig.home.finish(Some(&self.rig.config()), &["status", "--json"], PATIENCE).stdout
    }

    pub(crate) fn status(&self) -> String {
        self.rig.home.finish(Some(&self.rig.config()), &["status"], PATIENCE).stdout
    }

    /// Runs the `resync` that `status` recommends for each quarantined target of a table. Returns the commands.
    #[track_caller]
    pub(crate) fn follow_advice(&self, table: &str) -> Vec<String> {
        let status: serde_json::Value = serde_json::from_str(&self.command(&["status", "--json"])).unwrap();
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
        commands.iter().for_each(|command| drop(self.command(&command.split(' ').collect::<Vec<_>>())));
        commands
    }

    /// The old tables that rebuilds of a target have kept.
    pub(crate) fn old_tables(&self, database: &str, table: &str) -> Vec<String> {
        self.rig
            .sim()
            .tables(database)
            .into_iter()
            .filter(|name| name.starts_with(&format!("{table}_until_")))
            .collect()
    }

    /// Starts an engine and waits until it streams.
    pub(crate) fn start(&self) -> Engine {
        let mut engine = self.rig.home.spawn(Some(&self.rig.config()), &["run", "--json"]).unwrap();
        engine.wait_for_log("its start", PATIENCE, |log| log.contains("begins_at"));
        engine
    }

    /// Ends an engine once these upsert targets equal the source.
    #[track_caller]
    pub(crate) fn stop_when_equal(&self, mut engine: Engine, tables: &[&str]) -> Output {
        for table in tables {
            engine.wait_until(&format!("equal {table}"), || self.differences(table).is_empty());
        }
        engine.sigterm().unwrap();
        let output = engine.finish(PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        output
    }

    /// Calls `work` while an engine runs and rows are inserted into a [`plain`] table. Asserts an equal upsert target,
    /// no restart, and each row once in the append target.
    pub(crate) fn under_load(&self, table: &str, work: impl FnOnce(&mut Engine)) -> Output {
        self.rig.run_well();
        let before = self.rig.row_count(&self.log, table);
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
            self.rig.wait_for_rows(&mut engine, &self.log, table, before + 1);
            work(&mut engine);
            done.store(true, Ordering::SeqCst);
            writer.join().unwrap()
        });
        let rows = before + last - first + 1;
        self.rig.wait_for_rows(&mut engine, &self.log, table, rows);
        let output = self.stop_when_equal(engine, &[table]);
        assert_eq!(self.rig.row_count(&self.log, table), rows);
        assert!(report(&output)["restarts"] == 0 && self.history_ends_true(table), "{}", output.stderr);
        output
    }
}
