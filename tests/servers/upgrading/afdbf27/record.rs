//! The recipe for the fixtures: runs the binary of afdbf27 through the scenario, kills it, and saves what it left.

use std::path::Path;

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::engine::Home;

use super::{ALTERS, Form, LAST, MEANWHILE, POISON, Site};
use crate::upgrading::{source, stored};

/// The environment variable with the path of the old binary. If it is set, the test program writes the fixtures instead
/// of running tests.
pub(crate) const BINARY: &str = "MILLSTREAM_RECORD_AFDBF27";

pub(crate) fn write_fixtures(binary: &Path) {
    for form in [Form::Format1, Form::Format2, Form::ObjectStore] {
        let site = Site::new(form, Home::new().unwrap().program(binary)).expect("a MySQL server");
        run_and_kill(&site);
        stored::save(&form.fixture(), &site.rig, site.store());
    }
}

/// A function that starts a resync or rebuild, and one that checks whether its first rows have arrived.
type Read<'a> = (&'a dyn Fn(), &'a dyn Fn() -> bool);

fn run_and_kill(site: &Site) {
    let Site { rig, server, .. } = site;
    rig.sim().start_journal();
    let mut engine = site.start();
    for table in ["rel.live", "rel.altered", "rel.poisoned", "rel.rebuilt", "rel.resynced", "solo.refilled"] {
        engine.wait_until(table, || site.is_equal(table) && site.state_of(table) == "live");
    }

    source::run(server, POISON);
    engine.wait_until("the quarantine", || site.state_of("rel.poisoned") == "quarantined");
    site.command(&["set", "rows_per_second=10"]);
    // Tables are read one after another. In each fixture, a different table is half read and the other two are queued.
    let rebuild: Read<'_> =
        (&|| source::run(server, ALTERS), &|| site.new_tables().iter().any(|table| rig.row_count("up_rel", table) > 0));
    let is_read_again = |database, table| rig.rows(database, table).iter().any(|row| row[1].as_deref() == Some("-1"));
    let reload: Read<'_> =
        (&|| drop(site.command(&["resync", "--truncate", "rel.resynced"])), &|| is_read_again("up_rel", "resynced"));
    let refill: Read<'_> =
        (&|| drop(site.command(&["resync", "solo.refilled"])), &|| is_read_again("up_solo", "refilled"));
    let [(start, has_rows), queued @ ..] = match site.form {
        Form::Format1 => [rebuild, reload, refill],
        Form::Format2 => [reload, refill, rebuild],
        Form::ObjectStore => [refill, rebuild, reload],
    };
    start();
    engine.wait_until("the first rows", has_rows);
    site.command(&["set", "rows_per_second=1"]);
    queued.iter().for_each(|(start, _)| start());

    source::run(server, MEANWHILE);
    engine.wait_until("the changes", || site.is_equal("rel.live") && rig.row_count("log_rel", "live") == 4);
    let op = if site.form == Form::ObjectStore { Op::Load } else { Op::Commit };
    rig.sim().set(Knob::always(Fault::NotMaster { op, text: None }).table("up_rel.live"));
    source::run(server, LAST);
    engine.wait_until("half of the last epoch", || rig.row_count("log_rel", "live") == 6);
    println!("{:?}:\n{}", site.form, site.run(&["status"]).stdout);
    engine.kill9().unwrap();
}
