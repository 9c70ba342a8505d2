//! The engine is killed with SIGKILL at seeded times, in every phase and under the simulator's faults, while the source
//! is written to: every change arrives once.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use millstream_tests::doris::{DorisSim, Fault, Knob, LostAt, Op, TxnState};
use millstream_tests::engine::Engine;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server;
use millstream_tests::workload::Workload;

/// Transactions of the pipeline in this state.
fn count(sim: &DorisSim, database: &str, state: TxnState) -> usize {
    let of = |db: String| sim.transactions(&db).iter().filter(|t| t.state == state).count();
    of(format!("up_{database}")) + of(format!("log_{database}"))
}

/// Whether a commit was requested, which implies that the epoch's checkpoint is durable.
fn commit_requested(sim: &DorisSim) -> bool {
    sim.requests().iter().any(|r| {
        r.path.contains("_stream_load_2pc")
            && r.header("txn_operation").is_some_and(|op| op.eq_ignore_ascii_case("commit"))
    })
}

fn load_seen(sim: &DorisSim) -> bool {
    sim.requests().iter().any(|r| r.path.ends_with("/_stream_load"))
}

/// Whether the log shows that every table is live.
fn is_live(engine: &Engine) -> bool {
    let log = engine.stderr();
    log.contains("every table is live") || log.contains("live=3")
}

/// Kills per round. A run that exits because of an injected data error does not count.
const KILLS: i32 = 6;
/// The runs of a round that are killed in a specific phase: with pre-committed loads, and with all tables live.
const HELD: i32 = 4;
const LIVE: i32 = 5;

/// The phase in which a kill happened.
fn phase(sim: &DorisSim, database: &str, ended: bool, loaded: u64) -> &'static str {
    if ended {
        return "ended by itself";
    }
    let asked = commit_requested(sim);
    let read: u64 = Workload::TABLES.iter().map(|t| sim.row_count(&format!("log_{database}"), t)).sum();
    let snapshot = read < loaded;
    let (prepare, precommitted) =
        (count(sim, database, TxnState::Prepare) > 0, count(sim, database, TxnState::PreCommitted) > 0);
    match (read, precommitted, prepare, asked) {
        (_, true, _, true) => "loads precommitted, record durable",
        (_, true, _, false) => "loads precommitted, no record",
        (_, _, true, _) => "loads on their way",
        (0, ..) => "before the first load",
        _ if snapshot => "between chunks",
        _ => "streaming",
    }
}

/// A random fault for a load or a commit.
fn fault(rng: &mut fastrand::Rng) -> Knob {
    let (op, state) = match rng.u8(0..6) {
        0 => (Op::Load, LostAt::Prepare),
        1 => (Op::Load, LostAt::PreCommitted),
        2 | 3 => (Op::Commit, LostAt::PreCommitted),
        4 => (Op::Commit, LostAt::Committed),
        _ => (Op::Commit, LostAt::Visible),
    };
    let fault = match rng.u8(0..9) {
        0 => Fault::SlowRedirect { ms: rng.u64(50..400) },
        1 => Fault::Cut { at: rng.u64(0..20_000) },
        2 => Fault::PublishDelay { ms: Some(rng.u64(50..500)) },
        3 => Fault::FilterRows { rows: rng.u64(1..5) },
        4 => Fault::FalseFail { op: if rng.bool() { Op::Load } else { Op::Commit } },
        _ => Fault::ReplyLost { op, state },
    };
    Knob::once(fault).times(rng.u32(1..6))
}

#[test]
fn changes_arrive_once_despite_kills_and_faults_in_every_phase() {
    let Some(server) = server::lease() else { return };
    let endpoint = server.endpoint();
    // Set MILLSTREAM_SEED to vary the timing and the faults.
    let seed = std::env::var("MILLSTREAM_SEED").ok().and_then(|s| s.parse().ok()).unwrap_or(20_261_130);
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut workload = Workload::new("kill1", 31, 2);
    workload.create(&endpoint).unwrap();
    workload.load(&endpoint, 2400, &AtomicU64::new(0)).unwrap();
    let mut phases: BTreeMap<&'static str, u32> = BTreeMap::new();
    let (mut fired, mut live, mut killed) = (0, 0, 0);
    // Each round starts a new pipeline, so that many kills happen during the snapshot.
    for round in 0..6 {
        let Some(mut rig) = Rig::simulated(server, &["kill1.*"]) else { return };
        rig.snapshot = "chunk_rows = 60\nworkers = 2".to_owned();
        rig.flush = "{ interval = \"100ms\" }".to_owned();
        // Data errors are injected at random. Three of them would quarantine a table and require a resync.
        rig.sink = "on_poison = \"stop\"".to_owned();
        let loaded: u64 = Workload::TABLES
            .iter()
            .map(|t| server.value(&format!("SELECT COUNT(*) FROM kill1.{t}")).parse::<u64>().unwrap())
            .sum();
        let writers = workload.start(&endpoint, Some(120.0));
        let mut life = 0;
        while life < KILLS {
            rig.sim().clear_knobs();
            rig.sim().clear_requests();
            for _ in 0..rng.u8(0..4) {
                let fault = fault(&mut rng);
                if life != LIVE {
                    rig.sim().set(fault);
                }
            }
            if life == HELD {
                rig.sim().set(commits_held(""));
            }
            let mut engine = rig.spawn();
            // Usually wait for the first load, because everything before it is the same at every start.
            let first_load = Instant::now() + PATIENCE;
            let early = rng.u8(0..6) == 0;
            // While commits are dropped, a run may be stuck recovering the previous epoch and send no load.
            let held = || life == HELD && commit_requested(rig.sim());
            while !early && !load_seen(rig.sim()) && !held() && engine.try_wait().unwrap().is_none() {
                assert!(Instant::now() < first_load, "no load\n{}", engine.stderr());
                std::thread::sleep(Duration::from_millis(2));
            }
            // Regardless of machine speed, one run must reach pre-committed loads and one must reach live tables.
            let is_there = |engine: &Engine| match life {
                HELD => commit_requested(rig.sim()),
                LIVE => is_live(engine),
                _ => true,
            };
            let patience = Instant::now() + PATIENCE;
            while !is_there(&engine) && engine.try_wait().unwrap().is_none() {
                assert!(Instant::now() < patience, "round {round}, life {life}\n{}", engine.stderr());
                std::thread::sleep(Duration::from_millis(2));
            }
            let longest = if life < HELD { 300 } else { 600 };
            let deadline = Instant::now() + Duration::from_millis(rng.u64(0..longest));
            while Instant::now() < deadline && engine.try_wait().unwrap().is_none() {
                std::thread::sleep(Duration::from_millis(2));
            }
            live += u32::from(is_live(&engine));
            // Only an injected data error may end the run.
            let ended = engine.try_wait().unwrap();
            engine.kill9().unwrap();
            if let Some(exit) = ended {
                assert_eq!(exit.code, 3, "round {round}, life {life}\n{}", engine.stderr());
                assert!(engine.stderr().contains("filtered"), "{}", engine.stderr());
            }
            *phases.entry(phase(rig.sim(), "kill1", ended.is_some(), loaded)).or_default() += 1;
            if rng.u8(0..4) == 0 {
                rig.sim().purge();
            }
            life += i32::from(ended.is_none());
        }
        killed += life;
        fired += rig.sim().knobs_fired();
        rig.sim().clear_knobs();
        workload = writers.stop().0;
        rig.run_well();
        rig.assert_exact(&endpoint, "kill1", &Workload::TABLES);
        assert_eq!(count(rig.sim(), "kill1", TxnState::PreCommitted), 0, "round {round}");
    }
    println!(
        "seed {seed}, {killed} kills; lives by the phase they ended in: {phases:?}; faults that acted: {fired}; with live tables: {live}"
    );
    let in_phase = |part: &str| phases.iter().filter(|(name, _)| name.contains(part)).map(|(_, n)| n).sum::<u32>();
    assert_eq!(killed, 36);
    assert!(in_phase("ended") < 12 && fired > 10, "{phases:?}");
    assert!(in_phase("precommitted") > 0 && live > 0, "{phases:?}, {live} live");
}

/// A pipeline with three live tables, whose engine was killed just after requesting an epoch's commits. The injected
/// faults (`knobs`) determine which commits took effect.
fn killed_at_commit(database: &'static str, seed: u64, knobs: &[Knob]) -> Option<Rig> {
    let server = server::lease()?;
    let endpoint = server.endpoint();
    let mut workload = Workload::new(database, seed, 2);
    workload.create(&endpoint).unwrap();
    workload.load(&endpoint, 900, &AtomicU64::new(0)).unwrap();
    let mut rig = Rig::simulated(server, &[&format!("{database}.*")])?;
    rig.run_well();
    workload.run(&endpoint, 100).unwrap();
    // Long enough for the first epoch to hold changes of every table.
    rig.flush = "{ interval = \"1s\" }".to_owned();
    for knob in knobs {
        rig.sim().set(knob.clone());
    }
    rig.sim().clear_requests();
    let mut engine = rig.spawn();
    engine.wait_until("a commit", || commit_requested(rig.sim()));
    engine.kill9().unwrap();
    rig.sim().clear_knobs();
    // Write more changes while the engine is down.
    workload.run(&endpoint, 100).unwrap();
    Some(rig)
}

fn finish(rig: &Rig) {
    rig.run_well();
    rig.assert_tables_exact(&Workload::TABLES);
    assert_eq!(count(rig.sim(), rig.database, TxnState::PreCommitted), 0);
}

/// Drops commit requests before Doris executes them.
fn commits_held(table: &str) -> Knob {
    Knob::always(Fault::ReplyLost { op: Op::Commit, state: LostAt::PreCommitted }).table(table)
}

/// Drops the replies to successful commits.
fn commit_replies_lost(table: &str) -> Knob {
    Knob::always(Fault::ReplyLost { op: Op::Commit, state: LostAt::Visible }).table(table)
}

#[test]
fn precommitted_loads_that_expire_during_downtime_are_resent() {
    let Some(rig) = killed_at_commit("kill2", 41, &[commits_held("")]) else { return };
    assert!(count(rig.sim(), "kill2", TxnState::PreCommitted) >= 2);
    rig.sim().advance(Duration::from_secs(3700));
    assert_eq!(count(rig.sim(), "kill2", TxnState::PreCommitted), 0);
    finish(&rig);
}

#[test(quick)]
fn precommitted_loads_that_are_still_there_are_committed() {
    let Some(rig) = killed_at_commit("kill3", 42, &[commits_held("")]) else { return };
    assert!(count(rig.sim(), "kill3", TxnState::PreCommitted) >= 2);
    finish(&rig);
}

#[test]
fn expired_and_committed_loads_are_recovered_without_transaction_records() {
    // One table's loads are lost and the others' are visible. Then all transaction records expire.
    let knobs = [commits_held("orders"), commit_replies_lost("stock"), commit_replies_lost("events")];
    let Some(rig) = killed_at_commit("kill4", 43, &knobs) else { return };
    let sim = rig.sim();
    assert!(count(sim, "kill4", TxnState::PreCommitted) >= 1);
    sim.advance(Duration::from_secs(3700));
    sim.purge();
    for db in ["up_kill4", "log_kill4"] {
        assert!(sim.transactions(db).is_empty(), "{:?}", sim.transactions(db));
    }
    finish(&rig);
}

#[test]
fn recovery_works_after_labels_and_transactions_expire() {
    let Some(rig) = killed_at_commit("kill5", 44, &[commit_replies_lost("up_"), commits_held("log_")]) else { return };
    rig.sim().advance(Duration::from_secs(3700));
    rig.sim().advance(Duration::from_secs(13 * 3600));
    assert!(rig.sim().transactions("log_kill5").is_empty());
    finish(&rig);
}

#[test]
fn fe_restart_between_precommit_and_commit_loses_nothing() {
    let Some(server) = server::lease() else { return };
    let endpoint = server.endpoint();
    let mut workload = Workload::new("kill6", 45, 2);
    workload.create(&endpoint).unwrap();
    workload.load(&endpoint, 900, &AtomicU64::new(0)).unwrap();
    let Some(rig) = Rig::simulated(server, &["kill6.*"]) else { return };
    rig.run_well();
    let mut engine = rig.spawn();
    for _ in 0..4 {
        rig.sim().clear_requests();
        rig.sim().set(commits_held(""));
        workload.run(&endpoint, 40).unwrap();
        engine.wait_until("a commit", || commit_requested(rig.sim()));
        rig.sim().restart_fe();
        rig.sim().clear_knobs();
    }
    engine.sigterm().unwrap();
    let exit = engine.wait(PATIENCE).unwrap().expect("it ends");
    assert!(exit.success(), "{exit:?}\n{}", engine.stderr());
    rig.run_well();
    rig.assert_exact(&endpoint, "kill6", &Workload::TABLES);
}
