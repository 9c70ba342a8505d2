//! The fixture: a pipeline of the tables `a` and `b`, each with an upsert target and a history. Faults hit `a`.

use std::cell::{Cell, RefCell};
use std::path::Path;

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, REPL_PASSWORD, Server, ServerOptions};
use millstream_tests::wait;
use serde_json::Value;

/// Doris rejects the load permanently.
pub(super) const REJECTED: Fault = Fault::FilterRows { rows: 1 };

/// The first case, or all of them with `MILLSTREAM_LONG`.
pub(super) fn variants<T, const N: usize>(cases: [T; N]) -> impl Iterator<Item = T> {
    cases.into_iter().take(if std::env::var_os("MILLSTREAM_LONG").is_some() { N } else { 1 })
}

/// Without `MILLSTREAM_LONG`, reports the test as skipped.
pub(super) fn is_long_or_skip() -> bool {
    let is_long = std::env::var_os("MILLSTREAM_LONG").is_some();
    if !is_long {
        millstream_test_runner::skip("needs MILLSTREAM_LONG=1");
    }
    is_long
}

/// Creates the fixture of a test that runs only with `MILLSTREAM_LONG`.
pub(super) fn long<T>(new: impl FnOnce() -> Option<T>) -> Option<T> {
    is_long_or_skip().then(new).flatten()
}

pub(super) fn own_server(flavor: Flavor) -> Option<Server> {
    server::or_skip(Server::start(ServerOptions::new().flavor(flavor)))
}

pub(super) fn replicate(replica: &Server, primary_port: u16) {
    replica.sql(&format!(
        "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {primary_port}, SOURCE_USER = 'repl', \
         SOURCE_PASSWORD = '{REPL_PASSWORD}', SOURCE_AUTO_POSITION = 1, GET_SOURCE_PUBLIC_KEY = 1; START REPLICA"
    ));
}

pub(super) fn gtids(server: &Server) -> String {
    let variable = if server.flavor().is_mariadb() { "gtid_binlog_pos" } else { "gtid_executed" };
    server.value(&format!("SELECT @@GLOBAL.{variable}")).replace('\n', "")
}

pub(super) fn wait_for_replica(replica: &Server, primary: &Server) {
    assert_eq!(replica.value(&format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{}', 120)", gtids(primary))), "0");
}

/// Fails if a file below `dir` contains `secret`.
#[track_caller]
pub(super) fn assert_in_no_file(dir: &Path, secret: &str) {
    for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            assert_in_no_file(&path, secret);
        } else if let Ok(bytes) = std::fs::read(&path) {
            assert!(memchr::memmem::find(&bytes, secret.as_bytes()).is_none(), "{secret} is in {}", path.display());
        }
    }
}

/// In statements, arguments and settings, `$db` stands for the source database.
pub(super) struct Pipeline<'s> {
    pub(super) server: &'s Server,
    pub(super) database: &'static str,
    pub(super) rig: Rig,
    /// Text replacements to apply to the generated configuration.
    pub(super) edits: Vec<(String, String)>,
    /// Text appended to the generated configuration, whose last section is `[state]`.
    pub(super) tail: String,
    engine: RefCell<Option<Engine>>,
    last_id: Cell<u32>,
}

impl<'s> Pipeline<'s> {
    pub(super) fn mysql() -> Option<Self> {
        Self::on(server::lease()?)
    }

    pub(super) fn mariadb() -> Option<Self> {
        Self::on(server::lease_of(Flavor::Mariadb1011)?)
    }

    pub(super) fn on(server: &'s Server) -> Option<Self> {
        Self::named(server, server::database())
    }

    pub(super) fn named(server: &'s Server, database: &'static str) -> Option<Self> {
        server.sql(&format!("CREATE DATABASE {database} CHARACTER SET utf8mb4"));
        let mut rig = Rig::simulated(server, &[&format!("{database}.*")])?;
        rig.flush = "{ interval = \"50ms\" }".to_owned();
        rig.source = format!(
            "server_id = {}\nssl_mode = \"disabled\"\nallow_public_key_retrieval = true",
            fastrand::u32(1 << 20..1 << 30)
        );
        let (edits, tail, engine) = Default::default();
        let pipeline = Self { server, database, rig, edits, tail, engine, last_id: Cell::new(1000) };
        pipeline.create(&["a", "b"]);
        Some(pipeline)
    }

    pub(super) fn create(&self, tables: &[&str]) {
        let create = |table| {
            format!(
                "CREATE TABLE {table} (id INT PRIMARY KEY, n INT, v LONGTEXT); INSERT INTO {table} VALUES (1, 0, 'x'), (2, 0, 'x')"
            )
        };
        self.sql(&Vec::from_iter(tables.iter().map(create)).join("; "));
    }

    /// Merges the tables `shard_*` into the targets `merged`.
    pub(super) fn merge_shards(&mut self) {
        let route = |to| format!("[[route]]\nmatch = \"*.shard_*\"\nto = \"{to}_$db.merged\"\nshard = \"{{table}}\"\n");
        let routes = format!("{}{}mode = \"append\"\nlast = true\n[[route]]", route("up"), route("log"));
        self.edits.push(("[[route]]".to_owned(), routes));
    }

    pub(super) fn expand(&self, text: &str) -> String {
        text.replace("$db", self.database)
    }

    pub(super) fn config(&self) -> String {
        let edited = self.edits.iter().fold(self.rig.config(), |text, (from, to)| text.replacen(from, to, 1));
        self.expand(&(edited + &self.tail))
    }

    #[track_caller]
    pub(super) fn sql(&self, statements: &str) {
        self.server.sql(&self.expand(&format!("USE $db; {statements}")));
    }

    /// The rows of a query in Doris, sorted, with spaces between the values. Empty if the query fails.
    pub(super) fn query(&self, query: &str) -> Vec<String> {
        let rows = self.rig.sim().sql(&self.expand(query)).unwrap_or_default();
        let line =
            |row: &Vec<Option<String>>| Vec::from_iter(row.iter().map(|v| v.as_deref().unwrap_or("NULL"))).join(" ");
        let mut lines = Vec::from_iter(rows.iter().map(line));
        lines.sort();
        lines
    }

    /// Makes four changes in each table, in one transaction. A history that loses one of them is inconsistent.
    pub(super) fn write(&self, tables: &[&str]) {
        let id = self.last_id.replace(self.last_id.get() + 1);
        let changes = |table| {
            format!(
                "INSERT INTO {table} (id, n) VALUES ({id}, 0), (-{id}, 0); UPDATE {table} SET n = 1 WHERE id = {id}; \
             DELETE FROM {table} WHERE id = -{id};"
            )
        };
        self.sql(&format!("BEGIN; {} COMMIT", String::from_iter(tables.iter().map(changes))));
    }

    /// Starts the process, after killing the previous one.
    pub(super) fn start(&self) {
        self.kill();
        self.adopt(self.rig.home.spawn(Some(&self.config()), &["run"]).unwrap());
        self.logs("running");
    }

    pub(super) fn adopt(&self, engine: Engine) {
        self.engine.replace(Some(engine));
    }

    /// Starts the process and waits for the snapshot.
    pub(super) fn go_live(&self) {
        self.start();
        self.catch_up(&[]);
    }

    pub(super) fn kill(&self) {
        if let Some(mut engine) = self.engine.take() {
            assert_eq!(engine.kill9().unwrap().code, 137, "{}", engine.stderr());
        }
    }

    /// Hands the running process to the caller.
    pub(super) fn detach(&self) -> Engine {
        self.engine.take().unwrap()
    }

    pub(super) fn log(&self) -> String {
        self.engine.borrow().as_ref().map(Engine::stderr).unwrap_or_default()
    }

    /// Waits for a condition. Fails if the process exits.
    #[track_caller]
    pub(super) fn until(&self, what: &str, mut reached: impl FnMut() -> bool) {
        wait::until(what, || {
            let exit = self.engine.borrow_mut().as_mut().and_then(|engine| engine.try_wait().unwrap());
            assert!(exit.is_none(), "{exit:?} before: {what}");
            reached()
        });
    }

    #[track_caller]
    pub(super) fn logs(&self, text: &str) {
        self.until(text, || self.log().contains(text));
    }

    pub(super) fn spawn(&self, command: &str) -> Engine {
        self.rig.home.spawn(Some(&self.config()), &Vec::from_iter(self.expand(command).split_whitespace())).unwrap()
    }

    /// Runs a command, and asserts its exit code and a part of its output.
    #[track_caller]
    pub(super) fn expect(&self, command: &str, code: i32, text: &str) -> String {
        let Output { exit, stdout, stderr, .. } = self.spawn(command).finish(PATIENCE);
        let output = stdout + &stderr;
        assert!(
            exit.code == code && output.contains(&self.expand(text)),
            "{command}: expected {code}, {text:?}; got {exit:?}\n{output}"
        );
        output
    }

    pub(super) fn status(&self) -> Value {
        serde_json::from_str(&self.spawn("status --json").finish(PATIENCE).stdout).unwrap_or_default()
    }

    pub(super) fn table_status(&self, table: &str) -> Value {
        let (status, name) = (self.status(), format!("{}.{table}", self.database));
        status["tables"].as_array().into_iter().flatten().find(|it| it["table"] == name).cloned().unwrap_or_default()
    }

    /// Runs `millstream wait` for these source tables, or for all.
    #[track_caller]
    pub(super) fn catch_up(&self, tables: &[&str]) {
        let names = String::from_iter(tables.iter().map(|table| format!(" $db.{table}")));
        self.expect(&format!("wait --timeout 100s{names}"), 0, "Complete");
    }

    /// Asserts that `wait` times out with this cause.
    #[track_caller]
    pub(super) fn assert_blocked(&self, arguments: &str, cause: &str) {
        // A busy pipeline may not answer within the timeout.
        self.until(cause, || {
            self.expect(&format!("wait --timeout 800ms {arguments}"), 1, "not complete").contains(cause)
        });
    }

    /// Sets a fault for the Doris tables whose name contains `target`.
    pub(super) fn fault(&self, target: &str, fault: Fault) {
        self.rig.sim().set(Knob::always(fault).table(&self.expand(target)));
    }

    pub(super) fn clear_faults(&self) {
        self.rig.sim().clear_knobs();
    }

    /// Waits until the number of quarantined targets of `table` is `targets`. Returns the first one's status entry.
    #[track_caller]
    pub(super) fn quarantined(&self, table: &str, targets: usize) -> Value {
        let mut found = Value::Null;
        self.until(&format!("{targets} quarantined targets of {table}"), || {
            found = self.table_status(table)["quarantine"].clone();
            found.as_array().is_some_and(|all| all.len() == targets)
        });
        found[0].take()
    }

    /// Gets both targets of these tables quarantined for rejected loads, and then lets Doris accept loads again.
    #[track_caller]
    pub(super) fn quarantine(&self, tables: &[&str]) {
        tables.iter().for_each(|table| self.fault(&format!("$db.{table}"), REJECTED));
        self.write(tables);
        tables.iter().for_each(|table| drop(self.quarantined(table, 2)));
        self.clear_faults();
    }

    /// Waits until the advice of `status` for a quarantined table contains `text`, and returns it.
    #[track_caller]
    pub(super) fn advice(&self, table: &str, text: &str) -> String {
        let mut advice = String::new();
        self.until(&format!("advice for {table} with {text:?}"), || {
            self.table_status(table)["quarantine"][0]["way_out"].as_str().unwrap_or_default().clone_into(&mut advice);
            advice.contains(text)
        });
        advice
    }

    /// Runs the first `millstream VERB` command in `advice`, with the placeholder `FILE` replaced by the
    /// configuration's path.
    #[track_caller]
    pub(super) fn follow(&self, advice: &str, verb: &str) -> String {
        let command = advice.split('`').find(|part| part.starts_with(&format!("millstream {verb} "))).expect(advice);
        let command = command.replace("FILE", "millstream.toml");
        let output = self.rig.home.finish(None, &Vec::from_iter(command.split(' ').skip(1)), PATIENCE);
        assert!(output.exit.success(), "{command}: {output:?}");
        output.stdout
    }

    #[track_caller]
    pub(super) fn retry(&self) {
        self.expect("retry $db.a", 0, "resumes from the binlog");
    }

    /// Asserts that the targets match the source right after `millstream wait`, so it also fails if `wait` returns too
    /// early.
    #[track_caller]
    pub(super) fn assert_exact(&self, tables: &[&str]) {
        self.catch_up(tables);
        self.rig.assert_exact(&self.server.endpoint(), self.database, tables);
    }

    /// Asserts that `a` and `b` are exact, and that `a` was not read again.
    #[track_caller]
    pub(super) fn assert_resumed(&self) {
        self.write(&["a", "b"]);
        self.assert_exact(&["a", "b"]);
        assert_eq!(self.query("SELECT id FROM log_$db.a WHERE _ms_op = 'r'"), ["1", "2"]);
        assert!(
            !self.rig.sim().requests().iter().any(|request| request.path.contains("/ms_new_")),
            "a table was rebuilt"
        );
    }
}

impl Drop for Pipeline<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}
