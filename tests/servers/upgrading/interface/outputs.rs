//! Takes a pipeline from its first check to a quarantine, and lists what programs can read on the way: exit codes, the
//! fields of JSON with their types, and metrics with their labels. Text for people is not listed.

use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use millstream_tests::doris::{Damage, Fault, Knob};
use millstream_tests::engine::Home;
use millstream_tests::http::request;
use millstream_tests::rig::{Rig, plain};
use millstream_tests::{server, wait};
use serde_json::Value;

use super::Facts;
use crate::upgrading::stored;

/// The fields whose values come from a fixed set, and are listed too.
const ENUMERATIONS: [&str; 10] =
    ["action", "code", "delivery", "event", "health", "kind", "mode", "op", "result", "state"];

/// How long a running pipeline may take to show a value that it measures periodically.
const MEASURING: Duration = Duration::from_secs(30);

struct Observer<'f> {
    rig: Rig,
    expected: &'f Facts,
    facts: Facts,
}

/// Waits for those `expected` facts that can appear late. `None`: the test is skipped.
pub(super) fn of(binary: &Path, expected: &Facts) -> Option<Facts> {
    let tables = plain(&["a", "b"])
        + "CREATE TABLE bag (n INT); INSERT INTO bag VALUES (1), (1); GRANT LOCK TABLES ON outputs.* TO repl";
    let mut rig = Rig::create(server::lease()?, "outputs", &tables)?;
    rig.home = Home::new().unwrap().program(binary);
    rig.sink = "keyless = \"mirror\"".to_owned();

    let mut observer = Observer { rig, expected, facts: Facts::new() };
    observer.first_run();
    observer.running_pipeline();
    observer.json_lines();
    observer.binlog_tool();
    Some(observer.facts)
}

impl Observer<'_> {
    fn first_run(&mut self) {
        self.command("new", "check --json");
        self.rig.run_well();
        self.rig.source_sql("UPDATE a SET v = 11 WHERE id = 1");
        self.command("stopped", "run --until current --json");
        self.command("stopped", "check --json");
        self.command("stopped", "status --json");
        self.command("stopped", "status --exit-code");
        self.command("stopped", "wait --timeout 1s");

        self.rig.top = "unknown_key = 1".to_owned();
        self.command("invalid", "check --json");
        self.command("invalid", "run");
    }

    fn running_pipeline(&mut self) {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        self.rig.top = format!("http.listen = \"{address}\"");
        self.rig.launch();
        self.rig.logs("status page");
        self.rig.source_sql("UPDATE a SET v = 12 WHERE id = 1");
        self.command("healthy", "wait");
        self.command("healthy", "verify --json");
        self.rig.until("a healthy pipeline", || self.rig.status()["health"] == "healthy");
        self.poll("healthy: status", |it| it.command("healthy", "status --exit-code --json"));
        for path in ["/health/live", "/health/ready", "/status", "/metrics"] {
            self.facts.insert(format!("healthy: GET {path}: answers {}", request(address, &format!("GET {path}")).0));
        }

        self.rig.sim().damage(&self.rig.up, "a", "id = 2", &Damage::alter("v", "-1")).unwrap();
        self.command("damaged", "verify --json --show-values $db.a");

        self.rig.sim().set(Knob::always(Fault::FilterRows { rows: 1 }).table("up_outputs.b"));
        self.rig.source_sql("UPDATE b SET v = 11 WHERE id = 1");
        self.rig.until("the quarantine", || self.rig.table_status("b")["state"] == "quarantined");
        self.rig.catch_up(&["bag"]);
        self.poll("quarantined: status", |it| it.command("quarantined", "status --exit-code --json"));
        self.command("quarantined", "wait --timeout 1s $db.b");
        self.poll("metric ", |it| it.metrics(&request(address, "GET /metrics").1));

        let mut engine = self.rig.detach();
        engine.sigterm().unwrap();
        self.facts.insert(format!("quarantined: SIGTERM: exits with {}", engine.finish(self.rig.timeout).exit.code));
        self.command("quarantined", "run --until current --json");
    }

    /// The changes that the JSON Lines sink prints.
    fn json_lines(&mut self) {
        let config = format!(
            "name = 'lines'\n[source]\nurl = '{}'\ntables = ['outputs.a']\n[sink]\ntype = 'jsonl'\npath = '-'\n\
             [state]\ndir = 'lines'\n",
            self.rig.source_url
        );
        for statements in ["DO 0", "INSERT INTO a VALUES (3, 0, 0); UPDATE a SET v = 1; DELETE FROM a WHERE id = 1"] {
            self.rig.source_sql(statements);
            let output = self.rig.command_with(&config, &["run", "--until", "current"]).expect(0, &[]);
            self.json("the jsonl sink: ", &output.stdout);
        }
    }

    fn binlog_tool(&mut self) {
        let file = stored::fixture("released/b6f1e687/mirrors/directory/binlog");
        let arguments = ["binlog", "--format", "json", file.to_str().unwrap()];
        let output = self.rig.home.finish(None, &arguments, self.rig.timeout).expect(0, &[]);
        self.json("binlog --format json: ", &output.stdout);
    }

    /// Repeats an observation until it has shown all expected facts that begin with `prefix`.
    fn poll(&mut self, prefix: &str, observe: impl Fn(&mut Self)) {
        let is_complete = wait::within(MEASURING, || {
            observe(self);
            self.expected.iter().filter(|fact| fact.starts_with(prefix)).all(|fact| self.facts.contains(fact))
        });
        if !is_complete {
            println!("`{prefix}` still lacks facts after {MEASURING:?}");
        }
    }

    fn command(&mut self, situation: &str, line: &str) {
        let output = self.rig.spawn_command(line).finish(self.rig.timeout);
        let prefix = format!("{situation}: {line}: ");
        self.facts.insert(format!("{prefix}exits with {}", output.exit.code));
        if line.contains("--json") {
            self.json(&prefix, &output.stdout);
        }
    }

    fn json(&mut self, prefix: &str, text: &str) {
        for value in serde_json::Deserializer::from_str(text).into_iter::<Value>() {
            self.fields(prefix, &value.unwrap_or_else(|error| panic!("{prefix}{error}\n{text}")));
        }
    }

    /// A field that is null is listed without a type, so that it may get a value.
    fn fields(&mut self, path: &str, value: &Value) {
        let ty = match value {
            Value::Null => return,
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(text) => {
                if ENUMERATIONS.contains(&path.rsplit('.').next().unwrap()) {
                    self.facts.insert(format!("{path} = {text}"));
                }
                "string"
            }
            Value::Array(items) => {
                items.iter().for_each(|item| self.fields(&format!("{path}[]"), item));
                "array"
            }
            Value::Object(fields) => {
                for (name, field) in fields {
                    let path = format!("{path}.{name}");
                    self.fields(&path, field);
                    self.facts.insert(path);
                }
                return;
            }
        };
        self.facts.insert(format!("{path} is {ty}"));
    }

    fn metrics(&mut self, text: &str) {
        for line in text.lines() {
            if let Some(name_and_type) = line.strip_prefix("# TYPE ") {
                self.facts.insert(format!("metric {name_and_type}"));
            } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
                let labels = labels.split(',').filter_map(|label| Some(label.split_once('=')?.0));
                self.facts.extend(labels.map(|label| format!("metric {name} has the label {label}")));
            }
        }
    }
}
