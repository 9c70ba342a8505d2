//! Takeovers after each kind of owner failure. The long variant uses the default lease and prints the downtime.

use std::time::Instant;

use millstream_test_runner::is_long;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::PATIENCE;
use millstream_tests::{server, wait};

use crate::operations::standby::{Member, StandbyGroup};

#[test]
fn a_standby_takes_over_after_each_failure_and_the_old_owner_becomes_standby() {
    type Act = fn(&mut Member);
    fn cut(proxy: &Proxy) {
        proxy.refuse();
        proxy.cut_now();
    }
    let Some(mut group) = StandbyGroup::open(server::database()) else { return };
    group.lease = if is_long() { "15s" } else { "3s" };
    let [mut owner, mut standby] = [group.machine(), group.machine()];
    owner.start();
    owner.becomes("alone", "running");
    owner.says(&["status"], 0, "standby  none");
    standby.start();
    let losses: [(&str, Act, Act); 8] = [
        ("SIGTERM", |member| member.stop(), |member| member.start()),
        ("kill -9", |m| drop(m.engine().kill9()), |member| member.start()),
        ("SIGSTOP", |m| m.engine().signal("STOP").unwrap(), |m| m.engine().signal("CONT").unwrap()),
        ("a silent store", |m| m.store.freeze(), |m| m.store.thaw()),
        ("no source", |m| cut(&m.source), |m| m.source.pass().unwrap()),
        ("no Doris", |m| cut(&m.doris), |m| m.doris.pass().unwrap()),
        ("a silent source", |m| m.source.freeze(), |m| m.source.thaw()),
        ("a silent Doris", |m| m.doris.freeze(), |m| m.doris.thaw()),
    ];
    for (loss, strike, mend) in losses.into_iter().take(if is_long() { 8 } else { 6 }) {
        owner.becomes("active", "running");
        group.flows();
        let began = Instant::now();
        strike(&mut owner);
        group.flows();
        println!("{loss}: {:.1} s", began.elapsed().as_secs_f32());
        standby.becomes("alone", "running");
        mend(&mut owner);
        owner.becomes("waiting", "standby");
        (owner, standby) = (standby, owner);
    }
    // A takeover discards the events of the standby, and continues those in the state.
    owner.says(&["status", "*.*"], 0, "the source is unavailable");
    owner.says(&["verify"], 0, "equal");
    standby.stop();
    owner.stop();
    group.ends_exact(&standby);
}

#[test(quick)]
fn a_takeover_ends_the_verify_command_of_the_old_owner() {
    let Some(group) = StandbyGroup::open(server::database()) else { return };
    group.rig.source_sql(&format!("INSERT INTO t (v) VALUES (0){}", ", (0)".repeat(1000)));
    let [mut owner, mut standby] = [group.machine(), group.machine()];
    owner.says(&["run", "--until", "current"], 0, "");
    owner.start();
    owner.becomes("alone", "running");
    let mut verify = owner.home.spawn(Some(&owner.config), &["verify", "--rows-per-second", "1"]).unwrap();
    verify.logs("0 differ");
    owner.store.freeze();
    standby.start();
    standby.becomes("alone", "running");
    owner.store.thaw();
    let output = verify.finish(PATIENCE);
    assert!(output.exit.code == 1 && output.stdout.contains("has taken over"), "{output:?}");
}

#[test]
fn commands_name_the_owner_and_restarts_skip_needless_lease_waits() {
    let Some(mut group) = StandbyGroup::open(server::database()) else { return };
    group.lease = "10m";
    let [mut owner, mut standby, elsewhere] = [group.machine(), group.machine(), group.machine()];
    elsewhere.says(&["status"], 2, "has not run yet");
    owner.start();
    group.flows();
    // The directory lock proves that the previous engine has exited, so there is no wait for the lease.
    owner.engine().kill9().unwrap();
    owner.start();
    group.flows();
    let name = format!("(pid {})", owner.engine().pid());
    standby.start();
    standby.engine().logs(&format!("{name} runs this pipeline"));
    for command in [&["pause"][..], &["set", "workers=1"], &["resync", "--all", "--truncate"], &["verify"]] {
        standby.says(command, 2, &name);
    }
    println!("{}", [&owner, &standby, &elsewhere].map(|machine| machine.says(&["status"], 0, &name)).join("\n"));
    println!("{}", elsewhere.says(&["check"], 0, &name));
    elsewhere.says(&["pause"], 2, &name);
    standby.stop();
    // Start a second engine with the same state directory. It takes over when the first one stops.
    let mut first = owner.engine.take().unwrap();
    owner.start();
    owner.engine().logs("runs this pipeline");
    first.sigterm().unwrap();
    owner.engine().logs("which released its lease");
    owner.becomes("alone", "running");
    owner.stop();
    elsewhere.says(&["resync", "--all", "--truncate"], 0, "at the next start");
    group.ends_exact(&elsewhere);
}

#[test]
fn store_outage_pauses_commits_without_ending_the_run() {
    let Some(group) = StandbyGroup::open("sb_outage") else { return };
    let mut owner = group.machine();
    owner.start();
    group.flows();
    owner.store.refuse();
    owner.store.cut_now();
    group.rig.source_sql("INSERT INTO t (v) VALUES (8)");
    owner.engine().logs("the state store is unavailable");
    assert_eq!(owner.status()["store"]["state"], "away");
    assert_eq!(group.rig.row_count("up_sb_outage", "t"), 3);
    owner.store.pass().unwrap();
    group.flows();
    let objects = std::mem::take(&mut group.store.inside().objects);
    owner.engine().logs("the state object was deleted");
    group.store.inside().objects = objects;
    group.flows();
    owner.stop();
    group.ends_exact(&owner);
}

#[test]
fn a_standby_sends_test_loads_only_at_first_and_after_a_failure() {
    let Some(mut group) = StandbyGroup::open("sb_probe") else { return };
    let mut owner = group.machine();
    owner.start();
    group.flows();
    let backend = Proxy::to_port(group.rig.sim().be_addrs()[0].port()).unwrap();
    group.rig.sink = format!("be = ['http://127.0.0.1:{}']", backend.port());
    let mut standby = group.machine();

    let sim = group.rig.sim();
    let paths =
        |part: &str| Vec::from_iter(sim.requests().into_iter().map(|it| it.path).filter(|it| it.contains(part)));
    let await_more_probes = || {
        let before = paths("/api/health").len();
        wait::until("three more probes", || paths("/api/health").len() >= before + 3);
    };
    // The active process would begin to probe too if it fell behind, so count only what passes the standby's proxy.
    let test_loads = || {
        let host = format!("127.0.0.1:{}", backend.port());
        let requests = sim.requests().into_iter().filter(|it| it.header("host") == Some(&host));
        Vec::from_iter(requests.map(|it| it.path).filter(|path| path.contains("ms_probe")))
    };
    let test_load = "/api/up_sb_probe/ms_probe/_stream_load";

    standby.start();
    standby.becomes("waiting", "standby");
    await_more_probes();
    assert_eq!(test_loads(), [test_load]);

    backend.refuse();
    backend.cut_now();
    wait::until("the outage", || standby.status()["doris"]["state"] == "away");
    backend.pass().unwrap();
    wait::until("its end", || standby.status()["doris"]["state"] != "away");
    await_more_probes();
    assert_eq!(test_loads(), [test_load; 2]);
}
