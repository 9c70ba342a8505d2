//! The counters in `status --json` cover the whole process.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::{Rig, plain};
use millstream_tests::server;

#[test(quick)]
fn snapshot_rows_of_a_table_survive_a_restart_inside_the_process() {
    let Some(server) = server::lease() else { return };
    let tables = plain(&["t", "wide"]) + "ALTER TABLE wide ADD pad TEXT";
    let Some(mut rig) = Rig::create(server, server::database(), &tables) else { return };
    rig.top = "memory = \"16MiB\"".to_owned();
    rig.go_live();
    rig.until("the snapshot's count", || rig.table_status("t")["snapshot_rows"] == 2);

    // Doris rejects the load as too large, so the pipeline restarts with smaller loads.
    rig.sim().set(Knob::always(Fault::TabletError { err: -238, above_rows: 15 }).table(&format!("{}.wide", rig.up)));
    let rows = Vec::from_iter((10..=30).map(|id| format!("({id}, REPEAT('x', 20000))")));
    rig.source_sql(&format!("INSERT INTO wide (id, pad) VALUES {}", rows.join(", ")));
    rig.until("the restart", || rig.status()["counters"]["restarts"].as_u64() > Some(0));

    // A status that counts this change is from after the restart.
    rig.source_sql("INSERT INTO t (id) VALUES (3)");
    rig.until("the change", || rig.table_status("t")["changes"].as_u64() > Some(0));
    assert_eq!(rig.table_status("t")["snapshot_rows"], 2, "{:#}", rig.status());
}
