//! How startup reconciles the saved state, the configuration and the tables in Doris, and whether `check` predicts the
//! result.

mod archive;
mod existing;
mod idle;
mod merged;
mod ownership;
mod past;
mod routes;
mod settings;
mod unchanged;

use millstream_tests::engine::Output;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;

use crate::schema_changes::bed::{Bed, plain};

/// Tables with two rows each. Each has an upsert and an append target.
fn fixture(tables: &[&str]) -> Option<Bed<'static>> {
    Bed::new(server::lease()?, server::database(), &plain(tables))
}

fn command(bed: &Bed<'_>, config: &str, args: &[&str]) -> Output {
    bed.rig.home.finish(Some(config), args, PATIENCE)
}

/// What `check --json` predicts for the targets that do not stay unchanged, as `TABLE action`. `up` and `log` stand for
/// their databases.
fn predicted(bed: &Bed<'_>, config: &str) -> Vec<String> {
    let output = command(bed, config, &["check", "--json"]);
    assert!(output.exit.success(), "{output:?}");
    let report: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    let targets = report["targets"].as_array().unwrap().iter().filter(|target| target["action"] != "unchanged");
    let line = |target: &serde_json::Value| {
        let name = target["target"].as_str().unwrap().replace(&bed.up, "up").replace(&bed.log, "log");
        format!("{name} {}", target["action"].as_str().unwrap())
    };
    targets.map(line).collect()
}
