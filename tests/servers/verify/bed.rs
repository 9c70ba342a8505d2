//! A running pipeline, with helpers to run `verify` on it.

use millstream_tests::doris::Damage;
use millstream_tests::engine::{Engine, Output};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::wait;
use serde_json::Value;

/// A statement that fills `table (id, v)` with `rows` rows.
pub(crate) fn fill(table: &str, rows: u32) -> String {
    format!(
        "SET cte_max_recursion_depth = 1000000; INSERT INTO {table} (id, v) WITH RECURSIVE r(n) AS \
         (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < {rows}) SELECT n, CONCAT('secret', n) FROM r;"
    )
}

/// What `verify --json` has printed.
#[derive(Debug)]
pub(crate) struct Results(pub(crate) Vec<Value>);

impl Results {
    pub(crate) fn of(output: &Output) -> Self {
        Self(output.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
    }

    #[track_caller]
    pub(crate) fn target(&self, name: &str) -> &Value {
        self.0.iter().find(|line| line["target"] == name).unwrap_or_else(|| panic!("no {name} in {self:?}"))
    }

    pub(crate) fn differences(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(|line| line["key"].is_object())
    }

    /// The key and kind of each difference, such as `7 missing`.
    pub(crate) fn ids(&self) -> Vec<String> {
        let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
        self.differences().map(|line| format!("{} {}", text(&line["key"]["id"]), text(&line["kind"]))).collect()
    }
}

pub(crate) struct Bed {
    pub(crate) engine: Engine,
    pub(crate) rig: Rig,
    config: String,
}

impl Bed {
    /// Completes the snapshot, then starts an engine. `more` is the end of its configuration.
    pub(crate) fn start(rig: Rig, more: &str) -> Self {
        let config = rig.config() + more;
        let copied = rig.home.finish(Some(&config), &["run", "--until", "current"], PATIENCE);
        assert!(copied.exit.success(), "{}", copied.stderr);
        Self { engine: running(&rig, &config), rig, config }
    }

    /// Starts an engine and does not wait for the snapshot.
    pub(crate) fn running(rig: Rig, more: &str) -> Self {
        let config = rig.config() + more;
        Self { engine: running(&rig, &config), rig, config }
    }

    /// What `status --json` says of a source table.
    pub(crate) fn status_of(&self, table: &str) -> Value {
        let status: Value = serde_json::from_str(&self.spawn("status --json").finish(PATIENCE).stdout).unwrap();
        let mut tables = status["tables"].as_array().into_iter().flatten();
        tables.find(|line| line["table"] == table).cloned().unwrap_or_default()
    }

    pub(crate) fn wait_until_live(&self, table: &str) {
        wait::until("live table", || self.status_of(table)["state"] == "live");
    }

    pub(crate) fn kill_and_start(&mut self) {
        assert!(self.engine.try_wait().unwrap().is_none(), "it has ended\n{}", self.engine.stderr());
        self.engine.kill9().unwrap();
        self.engine = running(&self.rig, &self.config);
    }

    pub(crate) fn spawn(&self, command: &str) -> Engine {
        let args: Vec<&str> = command.split_whitespace().chain(["-c", "millstream.toml"]).collect();
        self.rig.home.spawn(None, &args).unwrap()
    }

    #[track_caller]
    pub(crate) fn ends(&self, command: Engine, code: i32) -> Output {
        let output = command.finish(PATIENCE);
        assert_eq!(output.exit.code, code, "{}{}\n{}", output.stdout, output.stderr, self.engine.stderr());
        output
    }

    /// Runs a command, asserts its exit code and returns its output.
    #[track_caller]
    pub(crate) fn says(&self, command: &str, code: i32) -> String {
        let output = self.ends(self.spawn(command), code);
        output.stdout + &output.stderr
    }

    #[track_caller]
    pub(crate) fn verify(&self, args: &str, code: i32) -> Results {
        Results::of(&self.ends(self.spawn(&format!("verify --json {args}")), code))
    }

    #[track_caller]
    pub(crate) fn damage(&self, target: &str, which: &str, how: &Damage) {
        let (database, table) = target.split_once('.').unwrap();
        self.rig.sim().damage(database, table, which, how).unwrap();
    }

    /// The saved verification state.
    pub(crate) fn saved(&self) -> Value {
        std::fs::read(self.rig.home.path().join("state/verify.json"))
            .map_or(Value::Null, |text| serde_json::from_slice(&text).unwrap())
    }
}

fn running(rig: &Rig, config: &str) -> Engine {
    let mut engine = rig.home.spawn(Some(config), &["run"]).unwrap();
    engine.wait_for_log("its start", PATIENCE, |log| log.contains("running tables"));
    engine
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in\n{text}");
    }
}
