//! A Doris cluster that is degraded, busy or slow to show rows causes waiting, and nothing worse.

mod busy;
mod each_statement;
mod replicas;
mod visibility;

use millstream_tests::doris::{Profile, SimOptions};
use millstream_tests::rig::{Rig, plain};
use millstream_tests::server;

fn default_cluster() -> SimOptions {
    SimOptions::profile(Profile::V4_0)
}

/// Tables with two rows each and only upsert targets. Those named `shard_*` are merged into `merged`.
fn fixture(database: &str, tables: &[&str], sink: &str, options: SimOptions) -> Option<Rig> {
    let mut rig = Rig::create_with(server::lease()?, database, &plain(tables), options)?;
    (rig.appends, rig.sink) = (false, sink.to_owned());
    if tables.iter().any(|table| table.starts_with("shard_")) {
        rig.sink += &format!("\n[[route]]\nmatch = \"*.shard_*\"\nto = \"{}.merged\"\n", rig.up);
        rig.sink += "shard = \"{table}\"\nlast = true";
    }
    Some(rig)
}
