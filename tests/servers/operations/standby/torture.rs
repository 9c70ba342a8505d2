//! Random takeovers among three machines, with concurrent writers, XA and snapshots, while the store and Doris lose and
//! delay answers.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use fastrand::Rng;
use millstream_test_runner::is_long;
use millstream_tests::doris::{Fault, Knob, LostAt, Op};
use millstream_tests::server::{self, Server, ServerOptions, or_skip};
use millstream_tests::wait;
use serde_json::Value;

use crate::operations::standby::{Member, StandbyGroup};

/// Writes until the channel is closed. `lane` 0 writes the even keys. `lane` 1 writes the odd keys, and leaves XA
/// transactions prepared for a while.
fn write(group: &StandbyGroup, lane: u32, rows: u32, end: &mpsc::Receiver<()>) {
    let (mut session, mut rng) = (group.rig.server.session().unwrap(), Rng::with_seed(lane.into()));
    session
        .sql(&format!("USE {}; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", group.rig.database))
        .unwrap();
    while end.recv_timeout(Duration::from_millis(30)) == Err(RecvTimeoutError::Timeout) {
        let [gone, changed, hot] = [rows / 2, rows / 2, 5].map(|most| rng.u32(1..most) * 2 + lane);
        let changes = format!(
            "DELETE FROM t WHERE id = {gone}; INSERT INTO t VALUES ({changed}, 0), ({hot}, 0) ON DUPLICATE KEY UPDATE v = v + 1"
        );
        let xid = format!("'{}'", rng.u64(..));
        let sql = match lane {
            0 => format!("BEGIN; {changes}; COMMIT"),
            _ => format!("XA START {xid}; {changes}; XA END {xid}; XA PREPARE {xid}"),
        };
        session.sql(&sql).unwrap();
        if lane == 1 {
            std::thread::sleep(Duration::from_millis(rng.u64(..300)));
            session.sql(&format!("XA {} {xid}", if rng.u8(..4) == 0 { "ROLLBACK" } else { "COMMIT" })).unwrap();
        }
    }
}

/// The active process according to the state object. Only the engine on the machine `struck` may have exited.
fn owner(group: &StandbyGroup, machines: &mut [Member], struck: Option<usize>) -> Option<usize> {
    let body = group.store.inside().objects.get("/states/shop/state")?.1.clone();
    let header: Value = serde_json::from_slice(body.split(|b| *b == b'\n').next()?).unwrap();
    let mut others: Vec<_> =
        machines.iter_mut().map(|member| member.engine()).enumerate().filter(|(i, _)| Some(*i) != struck).collect();
    assert!(others.iter_mut().all(|(_, engine)| engine.try_wait().unwrap().is_none()), "an engine has ended");
    let name = header["writer"]["name"].as_str()?;
    others.iter().find(|(_, engine)| name.ends_with(&format!("(pid {})", engine.pid()))).map(|(i, _)| *i)
}

fn fault(rng: &mut Rng) -> Fault {
    let (op, ms) = (if rng.bool() { Op::Load } else { Op::Commit }, rng.u64(..2000));
    match rng.u8(..6) {
        0 => Fault::SlowReply { op, ms },
        1 => Fault::LateBegin { ms },
        2 => Fault::PublishDelay { ms: Some(ms) },
        3 => Fault::FalseFail { op },
        _ => Fault::ReplyLost { op, state: rng.choice([LostAt::PreCommitted, LostAt::Visible]).unwrap() },
    }
}

fn take_over(group: &StandbyGroup, machines: &mut [Member], rng: &mut Rng) {
    let pause = |rng: &mut Rng, most| std::thread::sleep(Duration::from_millis(rng.u64(..most)));
    group.rig.sim().set(Knob::once(fault(rng)).times(rng.u32(1..3)));
    // Usually wait until the active process has committed a load. Otherwise inject the fault during its startup.
    let history = || group.rig.sim().row_count(&format!("log_{}", group.rig.database), "t");
    let (before, early, mut at) = (history(), rng.u8(..4) == 0, None);
    wait::until("a commit", || {
        at = owner(group, machines, None);
        at.is_some() && (early || history() > before)
    });
    pause(rng, 400);
    let (at, kind) = (at.unwrap(), rng.usize(..5));
    match ["KILL", "TERM", "STOP", "STOP"].get(kind) {
        Some(signal) => machines[at].engine().signal(signal).unwrap(),
        None => machines[at].store.freeze(),
    }
    wait::until("a successor", || owner(group, machines, Some(at)).is_some());
    pause(rng, 700);
    match kind {
        0 | 1 => {
            // Replace the machine, including its disk.
            machines[at] = group.machine();
            machines[at].start();
        }
        2 | 3 => machines[at].engine().signal("CONT").unwrap(),
        _ => machines[at].store.thaw(),
    }
}

fn torture(database: &'static str, [short, long]: [u32; 2], settings: &str) {
    let count = if is_long() { long } else { short };
    let seed = std::env::var("TORTURE_SEED").map_or(1, |seed| seed.parse().unwrap());
    let Some(server) = or_skip(Server::start(ServerOptions::new())) else { return };
    server.sql("GRANT XA_RECOVER_ADMIN ON *.* TO repl@'%'");
    let Some(mut group) = StandbyGroup::on(&server, database) else { return };
    let rows = count * 40;
    group.rig.source_sql(&format!("INSERT INTO t (v) VALUES (0){}", ", (0)".repeat(rows as usize)));
    (group.lease, group.rig.sink) = ("1s", settings.to_owned());
    group.rig.snapshot = "chunk_rows = 10\nworkers = 2\nrows_per_second = 100".to_owned();
    let (mut machines, mut rng) = ([group.machine(), group.machine(), group.machine()], Rng::with_seed(seed));
    machines.iter_mut().for_each(|member| member.start());
    wait::until("the first rows", || group.rig.row_count(&format!("log_{database}"), "t") > 0);
    group.store.inside().seed = seed;
    group.store.inside().fault_rate = 5;
    std::thread::scope(|scope| {
        let _writers = [0, 1].map(|lane| {
            let ((writer, end), group) = (mpsc::channel(), &group);
            scope.spawn(move || write(group, lane, rows, &end));
            writer
        });
        (0..count).for_each(|_| take_over(&group, &mut machines, &mut rng));
    });
    drop(machines);
    println!(
        "{database}: {count} take-overs, {} faults of the store, {} of Doris",
        group.store.inside().faults,
        group.rig.sim().knobs_fired()
    );
    group.store.inside().fault_rate = 0;
    group.rig.sim().clear_knobs();
    group.rig.snapshot.clear();
    group.ends_exact(&group.machine());
}

#[test]
fn two_phase_commits_bring_every_row_once() {
    torture(server::database(), [8, 200], "");
}

#[test]
fn labels_bring_every_row_once() {
    torture(server::database(), [3, 40], "delivery = \"label\"");
}

#[test]
fn an_atomic_database_gets_every_row_once() {
    torture("sb_atomic", [3, 40], "[[database]]\nname = \"log_sb_atomic\"\natomic = true");
}
