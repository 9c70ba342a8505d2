//! A Doris cluster that is degraded, busy or slow to show rows causes waiting, and nothing worse.

mod busy;
mod each_statement;
mod replicas;
mod visibility;

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::engine::Engine;
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;
use serde_json::Value;

use crate::schema_changes::bed::{Bed, assert_says, plain};

fn default_cluster() -> SimOptions {
    SimOptions::profile(Profile::V4_0)
}

/// Tables with two rows each and only upsert targets. Those named `shard_*` are merged into `merged`.
fn fixture(database: &str, tables: &[&str], sink: &str, options: SimOptions) -> Option<Bed<'static>> {
    let mut bed = Bed::with(server::lease()?, database, &plain(tables), options)?;
    (bed.rig.appends, bed.rig.sink) = (false, sink.to_owned());
    if tables.iter().any(|table| table.starts_with("shard_")) {
        bed.rig.sink += &format!("\n[[route]]\nmatch = \"*.shard_*\"\nto = \"{}.merged\"\n", bed.up);
        bed.rig.sink += "shard = \"{table}\"\nlast = true";
    }
    Some(bed)
}

/// A table's entry in `status --json`, or null.
fn table_status(bed: &Bed<'_>, table: &str) -> Value {
    let status: Value = serde_json::from_str(&bed.status_json()).unwrap_or_default();
    let mut tables = status["tables"].as_array().into_iter().flatten();
    tables.find(|entry| entry["table"] == format!("{}.{table}", bed.database)).cloned().unwrap_or_default()
}

/// Waits until `status` reports a table as a problem, with this reason.
#[track_caller]
pub(crate) fn await_delay(bed: &Bed<'_>, engine: &mut Engine, table: &str, reason: &str) {
    engine.wait_until(&format!("delay of {table}"), || {
        table_status(bed, table)["delayed"]["reason"].as_str().is_some_and(|text| text.contains(reason))
    });
    let status = bed.rig.home.finish(None, &["status", "--exit-code"], PATIENCE);
    assert_says(&status.stdout, &[&format!("{}.{table} is delayed for", bed.database)]);
    assert!(!status.exit.success() && status.stdout.lines().next().unwrap().contains("problem"), "{status:?}");
}
