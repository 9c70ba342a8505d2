//! The recipe for the fixtures: runs the binary of afdbf27 through the scenario, kills it, and saves what it left.

use std::path::Path;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::engine::Home;
use millstream_tests::rig::Rig;
use millstream_tests::server::Server;

use super::{ALTERS, Form, LAST, MEANWHILE, POISON, is_equal, set_up, state_of};
use crate::upgrading::{new_table_sizes, source, stored};

pub(crate) fn write_fixtures(binary: &Path) {
    for form in [Form::Format1, Form::Format2, Form::ObjectStore] {
        let (server, store, mut rig) = set_up(form).expect("a MySQL server");
        rig.home = Home::new().unwrap().program(binary);
        run_and_kill(form, &server, &rig);
        stored::save(&form.fixture(), &rig, store.as_ref());
    }
}

/// A function that starts a resync or rebuild, and one that checks whether its first rows have arrived.
type Read<'a> = (&'a dyn Fn(), &'a dyn Fn() -> bool);

fn run_and_kill(form: Form, server: &Server, rig: &Rig) {
    rig.sim().start_journal();
    let mut engine = rig.spawn();
    for table in ["rel.live", "rel.altered", "rel.poisoned", "rel.rebuilt", "rel.resynced", "solo.refilled"] {
        engine.wait_until(table, || is_equal(rig, table) && state_of(rig, table) == "live");
    }

    source::run(server, POISON);
    engine.wait_until("the quarantine", || state_of(rig, "rel.poisoned") == "quarantined");
    rig.succeeds(&["set", "rows_per_second=10"]);
    // Tables are read one after another. In each fixture, a different table is half read and the other two are queued.
    let rebuild: Read<'_> =
        (&|| source::run(server, ALTERS), &|| new_table_sizes(rig, &rig.up).iter().any(|rows| *rows > 0));
    let is_read_again = |database, table| rig.rows(database, table).iter().any(|row| row[1].as_deref() == Some("-1"));
    let reload: Read<'_> =
        (&|| drop(rig.succeeds(&["resync", "--truncate", "rel.resynced"])), &|| is_read_again("up_rel", "resynced"));
    let refill: Read<'_> =
        (&|| drop(rig.succeeds(&["resync", "solo.refilled"])), &|| is_read_again("up_solo", "refilled"));
    let [(start, has_rows), queued @ ..] = match form {
        Form::Format1 => [rebuild, reload, refill],
        Form::Format2 => [reload, refill, rebuild],
        Form::ObjectStore => [refill, rebuild, reload],
    };
    start();
    engine.wait_until("the first rows", has_rows);
    rig.succeeds(&["set", "rows_per_second=1"]);
    queued.iter().for_each(|(start, _)| start());

    source::run(server, MEANWHILE);
    engine.wait_until("the changes", || is_equal(rig, "rel.live") && rig.row_count("log_rel", "live") == 4);
    let op = if form == Form::ObjectStore { Op::Load } else { Op::Commit };
    rig.sim().set(Knob::always(Fault::NotMaster { op, text: None }).table("up_rel.live"));
    source::run(server, LAST);
    engine.wait_until("half of the last epoch", || rig.row_count("log_rel", "live") == 6);
    println!("{form:?}:\n{}", rig.status_text());
    engine.kill9().unwrap();
}
