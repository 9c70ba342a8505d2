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

/// Completes the snapshot, then starts an engine. `tail` is the end of its configuration.
pub(super) fn after_snapshot(mut rig: Rig, tail: &str) -> Rig {
    rig.tail = tail.to_owned();
    rig.succeeds(&["run", "--until", "current"]);
    during_snapshot(rig, tail)
}

/// Starts an engine and does not wait for the snapshot.
pub(super) fn during_snapshot(mut rig: Rig, tail: &str) -> Rig {
    rig.tail = tail.to_owned();
    rig.kill_and_start();
    rig
}

/// Commands against a running pipeline, and damage for them to find.
pub(super) trait Verify {
    /// What `status --json` says of a source table.
    fn status_of(&self, table: &str) -> Value;
    fn wait_until_live(&self, table: &str);
    fn kill_and_start(&self);
    fn spawn_client(&self, command: &str) -> Engine;
    fn ends(&self, command: Engine, code: i32) -> Output;
    /// Runs a command, asserts its exit code and returns its output.
    fn says(&self, command: &str, code: i32) -> String;
    fn verify(&self, args: &str, code: i32) -> Results;
    fn damage(&self, target: &str, which: &str, how: &Damage);
    /// The saved verification state.
    fn saved(&self) -> Value;
    /// Waits until the text of `status` contains `text`, and returns it.
    fn status_says(&self, text: &str) -> String;
    /// Runs the first command that `status` advises for a problem, and returns it.
    fn run_first_advice(&self) -> String;
}

impl Verify for Rig {
    fn status_of(&self, table: &str) -> Value {
        let status: Value = serde_json::from_str(&self.spawn_client("status --json").finish(PATIENCE).stdout).unwrap();
        let mut tables = status["tables"].as_array().into_iter().flatten();
        tables.find(|line| line["table"] == table).cloned().unwrap_or_default()
    }

    fn wait_until_live(&self, table: &str) {
        wait::until("live table", || self.status_of(table)["state"] == "live");
    }

    fn kill_and_start(&self) {
        self.launch();
        self.logs("running tables");
    }

    fn spawn_client(&self, command: &str) -> Engine {
        let args: Vec<&str> = command.split_whitespace().chain(["-c", "millstream.toml"]).collect();
        self.home.spawn(None, &args).unwrap()
    }

    #[track_caller]
    fn ends(&self, command: Engine, code: i32) -> Output {
        let output = command.finish(PATIENCE);
        assert_eq!(output.exit.code, code, "{}{}\n{}", output.stdout, output.stderr, self.engine_log());
        output
    }

    #[track_caller]
    fn says(&self, command: &str, code: i32) -> String {
        let output = self.ends(self.spawn_client(command), code);
        output.stdout + &output.stderr
    }

    #[track_caller]
    fn verify(&self, args: &str, code: i32) -> Results {
        Results::of(&self.ends(self.spawn_client(&format!("verify --json {args}")), code))
    }

    #[track_caller]
    fn damage(&self, target: &str, which: &str, how: &Damage) {
        let (database, table) = target.split_once('.').unwrap();
        self.sim().damage(database, table, which, how).unwrap();
    }

    #[track_caller]
    fn status_says(&self, text: &str) -> String {
        let mut status = String::new();
        let is_said = wait::within(PATIENCE, || {
            status = self.says("status", 0);
            status.contains(text)
        });
        assert!(is_said, "{text:?} is not in\n{status}");
        status
    }

    #[track_caller]
    fn run_first_advice(&self) -> String {
        let status: Value = serde_json::from_str(&self.says("status --json", 0)).unwrap();
        let mut fixes = status["findings"].as_array().unwrap().iter().filter_map(|finding| finding["fix"].as_str());
        let fix = fixes.find(|fix| fix.contains("`millstream ")).unwrap_or_else(|| panic!("{status}"));
        let command = fix.split('`').nth(1).unwrap().replace("millstream ", "").replace("-c FILE ", "");

        // A repair exits with 3, because there was a difference.
        self.says(&command, if command.starts_with("verify") { 3 } else { 0 });
        command
    }

    fn saved(&self) -> Value {
        std::fs::read(self.home.path().join("state/verify.json"))
            .map_or(Value::Null, |text| serde_json::from_slice(&text).unwrap())
    }
}
