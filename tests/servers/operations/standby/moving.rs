//! Tests of `millstream state move`.

use millstream_tests::doris::{Fault, Knob};
use millstream_tests::rig::PATIENCE;
use millstream_tests::server;
use millstream_tests::wait;

use crate::operations::standby::{Member, StandbyGroup};

#[track_caller]
fn moves(machine: &Member, flags: &[&str], code: i32, words: &str) {
    std::fs::write(machine.home.path().join("both.toml"), &machine.config).unwrap();
    let output = machine.home.finish(None, &[&["state", "move", "-c", "both.toml"], flags].concat(), PATIENCE);
    assert!(output.exit.code == code && format!("{}{}", output.stdout, output.stderr).contains(words), "{output:?}");
}

/// Kills an engine after its checkpoint, while the loads exist only in the load log.
fn killed_before_its_loads(group: &StandbyGroup, machine: &mut Member) {
    let fired = group.rig.sim().knobs_fired();
    group.rig.sim().set(Knob::always(Fault::Cut { at: 0 }));
    group.rig.source_sql("INSERT INTO t (v) VALUES (5)");
    wait::until("a load", || group.rig.sim().knobs_fired() > fired);
    machine.engine().kill9().unwrap();
    group.rig.sim().clear_knobs();
}

#[test(quick)]
fn state_moves_to_a_store_and_back_with_its_pending_loads() {
    let Some(mut group) = StandbyGroup::open(server::database()) else { return };
    group.rig.sink = "delivery = \"label\"".to_owned();
    let [mut first, mut second] = [group.machine(), group.machine()];
    let both = std::mem::replace(&mut first.config, group.rig.config());
    moves(&first, &[], 2, "needs both state.dir and state.url");
    moves(&second, &[], 2, "no state to move");
    first.start();
    group.flows();
    first.config.clone_from(&both);
    moves(&first, &[], 2, "in use");
    killed_before_its_loads(&group, &mut first);
    first.says(&["run"], 2, "millstream state move");
    moves(&first, &[], 0, "The state was moved to s3://states/shop.");
    first.config = group.rig.config();
    first.says(&["run"], 2, "was moved to s3://states/shop");

    first.config = both;
    second.start();
    group.flows();
    moves(&first, &["--back"], 2, "is the active process");
    wait::until("an empty load log", || !group.store.inside().objects.keys().any(|path| path.contains("/loads/")));
    killed_before_its_loads(&group, &mut second);
    moves(&first, &["--back"], 0, "Remove state.url");
    second.says(&["run"], 2, "was moved to /");
    first.config = group.rig.config();
    group.ends_exact(&first);
}
