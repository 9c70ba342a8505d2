//! Runs millstream's commands, and reads their output.

use serde_json::Value;

use super::{PATIENCE, Rig};
use crate::engine::{Engine, Output};
use crate::wait;

impl Rig {
    /// Writes the configuration, and runs a command that may fail.
    #[track_caller]
    pub fn command(&self, args: &[&str]) -> Output {
        self.command_with(&self.config(), args)
    }

    /// Like [`Self::command`], with another configuration.
    #[track_caller]
    pub fn command_with(&self, config: &str, args: &[&str]) -> Output {
        self.home.finish(Some(config), args, self.timeout)
    }

    /// Like [`Self::command`], but keeps the configuration file of an earlier command.
    #[track_caller]
    pub fn control(&self, args: &[&str]) -> Output {
        if !self.home.path().join("millstream.toml").exists() {
            return self.command(args);
        }
        let (first, rest) = args.split_at(1);
        self.home.finish(None, &[first, &["-c", "millstream.toml"], rest].concat(), self.timeout)
    }

    /// Runs a command that must succeed.
    #[track_caller]
    pub fn succeeds(&self, args: &[&str]) -> Output {
        self.command(args).expect(0, &[])
    }

    /// Starts a command whose arguments are separated by spaces.
    pub fn spawn_command(&self, line: &str) -> Engine {
        self.home.spawn(Some(&self.config()), &Vec::from_iter(self.expand(line).split_whitespace())).unwrap()
    }

    /// Runs a command line, and asserts its exit code and a part of its output. Returns both output streams.
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32, text: &str) -> String {
        self.spawn_command(line).finish(self.timeout).expect(code, &[&self.expand(text)]).text()
    }

    /// Runs millstream until everything committed in the source so far is visible in Doris.
    pub fn run(&self) -> Output {
        self.command(&["run", "--until", "current", "--json"])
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
        let output = self.command(&["resync", "--all", "--truncate"]);
        assert!(output.exit.success(), "{}", output.stderr);
    }

    /// Starts an engine that runs until it is stopped.
    pub fn spawn(&self) -> Engine {
        self.home.spawn(Some(&self.config()), &["run"]).unwrap()
    }

    /// Starts an engine and waits until it streams.
    pub fn start(&self) -> Engine {
        let mut engine = self.home.spawn(Some(&self.config()), &["run", "--json"]).unwrap();
        engine.wait_for_log("its start", PATIENCE, |log| log.contains("begins_at"));
        engine
    }

    /// The output of `status --json`, or null if there is none.
    pub fn status(&self) -> Value {
        let (asked, status) = (std::time::Instant::now(), self.command(&["status", "--json"]).json());
        self.signals.observe(&status, asked);
        status
    }

    /// What `status` says about the present: its output without the recent events.
    pub fn status_text(&self) -> String {
        let text = self.command(&["status"]).stdout;
        text.split("\nTIME  ").next().unwrap_or_default().to_owned()
    }

    /// The recent events, from the oldest to the newest, each as `KIND TABLE: TEXT`.
    pub fn events(&self) -> Vec<String> {
        let describe = |event: &Value| {
            let [kind, table, text] = ["kind", "table", "text"].map(|member| event[member].as_str().unwrap_or("-"));
            format!("{kind} {table}: {text}")
        };
        self.status()["events"].as_array().into_iter().flatten().map(describe).collect()
    }

    /// Waits for a recent event that contains `text`.
    #[track_caller]
    pub fn await_event(&self, text: &str) {
        let text = self.expand(text);
        let is_listed = wait::within(PATIENCE, || self.events().iter().any(|event| event.contains(&text)));
        assert!(is_listed, "{text:?} is not in {:#?}", self.events());
    }

    /// The entry in [`Self::status`] for a table of the source database, or null.
    pub fn table_status(&self, table: &str) -> Value {
        let (status, name) = (self.status(), format!("{}.{table}", self.database));
        status["tables"].as_array().into_iter().flatten().find(|it| it["table"] == name).cloned().unwrap_or_default()
    }

    /// Polls the status until `wanted` returns true.
    #[track_caller]
    pub fn status_when(&self, engine: &Engine, wanted: impl Fn(&Value) -> bool) -> Value {
        let mut status = Value::Null;
        let is_reached = wait::within(PATIENCE, || {
            status = self.status();
            wanted(&status)
        });
        assert!(is_reached, "{status:#}\n{}", engine.stderr());
        status
    }
}

/// The last line of `run --json`.
pub fn report(output: &Output) -> Value {
    serde_json::from_str(output.stdout.lines().last().unwrap_or_else(|| panic!("{}", output.stderr))).unwrap()
}

/// Asserts that `text` contains each of `words`.
#[track_caller]
pub fn assert_says(text: &str, words: &[&str]) {
    for words in words {
        assert!(text.contains(words), "{words:?} is not in\n{text}");
    }
}

/// Asserts that every received change was emitted or dropped by a named rule, using the last line of `run --json`.
#[track_caller]
fn assert_balanced(stdout: &str) {
    let report: Value = serde_json::from_str(stdout.lines().last().unwrap_or_default()).unwrap();
    let count = |value: &Value| value.as_u64().unwrap();
    let dropped: u64 = report["changes_dropped"].as_object().unwrap().values().map(count).sum();
    assert_eq!(count(&report["changes_in"]), count(&report["changes_emitted"]) + dropped, "{report}");
}
