//! Random workloads with difficult keys on every server, with kills, disconnects and Doris faults.
//!
//! Each round ends without writes or faults, and both targets of every table must then be exact. A failure prints its
//! seed. `TORTURE_SEED=n` repeats the random choices, but not the timing. `MILLSTREAM_LONG=1` runs many more rounds,
//! and `TORTURE_SERVER=name` selects one server.

use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use fastrand::Rng;
use millstream_test_runner::is_long;
use millstream_tests::doris::{DorisSim, Fault, Knob, LostAt, Op, TxnState};
use millstream_tests::engine::{self, Engine};
use millstream_tests::proxy::{Direction, Proxy};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{self, Flavor, Server, ServerOptions};
use millstream_tests::torture::tables::TABLES;
use millstream_tests::torture::writer::{Writer, Writers};

/// A server and its options.
struct Case {
    name: &'static str,
    options: fn() -> ServerOptions,
    runs: Runs,
}

/// When a case runs, unless one is selected by name.
#[derive(Clone, Copy)]
enum Runs {
    Always,
    /// With `MILLSTREAM_OLDER_SERVERS` or in the long variant.
    WithOlderServers,
    InLongVariant,
}

const fn case(name: &'static str, runs: Runs, options: fn() -> ServerOptions) -> Case {
    Case { name, options, runs }
}

/// The servers to test, in order.
const CASES: &[Case] = &[
    case("mysql-9.6", Runs::Always, ServerOptions::new),
    case("mysql-9.6-positions", Runs::Always, || ServerOptions::new().gtid_mode(false)),
    case("mysql-8.4", Runs::Always, || on(Flavor::Mysql84).full_row_metadata(false)),
    case("mysql-8.0.33", Runs::Always, || on(Flavor::Mysql8033).full_row_metadata(false)),
    case("mariadb-10.11", Runs::Always, || on(Flavor::Mariadb1011)),
    case("mysql-5.6", Runs::WithOlderServers, || on(Flavor::Mysql56)),
    case("mariadb-10.5", Runs::WithOlderServers, || on(Flavor::Mariadb105)),
    case("mariadb-11.8", Runs::WithOlderServers, || on(Flavor::Mariadb118)),
    case("mysql-5.7", Runs::InLongVariant, || on(Flavor::Mysql57)),
    case("mysql-5.7-positions", Runs::InLongVariant, || on(Flavor::Mysql57).gtid_mode(false)),
    case("mysql-8.0.19", Runs::InLongVariant, || on(Flavor::Mysql8019).full_row_metadata(false)),
];

fn on(flavor: Flavor) -> ServerOptions {
    ServerOptions::new().flavor(flavor)
}

impl Case {
    fn is_selected(&self) -> bool {
        match self.runs {
            Runs::Always => true,
            Runs::WithOlderServers => Flavor::selected().any(|it| it.repeats_tests() && self.name == it.name()),
            Runs::InLongVariant => is_long(),
        }
    }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Prints how to reproduce the run if the test fails.
struct SeedReporter {
    seed: u64,
    case: &'static str,
}

impl Drop for SeedReporter {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("TORTURE_SEED={} TORTURE_SERVER={} does this again", self.seed, self.case);
        }
    }
}

#[test]
fn targets_are_exact_after_random_writes_kills_and_faults() {
    let long = is_long();
    let seed = number("TORTURE_SEED").unwrap_or(20_261_201);
    let only = std::env::var("TORTURE_SERVER").ok();
    let rounds = number("TORTURE_ROUNDS").unwrap_or(if long { 40 } else { 1 });
    // Build the binary before the writers start.
    engine::binary();
    println!("TORTURE_SEED={seed}");
    let wanted = |case: &&Case| only.as_ref().map_or_else(|| case.is_selected(), |name| name == case.name);
    for case in CASES.iter().filter(wanted) {
        let _told = SeedReporter { seed, case: case.name };
        let began = Instant::now();
        // The server is never killed, so it needs no durable commits.
        let Some(server) = server::or_skip(Server::start((case.options)())) else { continue };
        let mut rng = Rng::with_seed(seed);
        let mut sum = Sum::default();
        for round in 0..rounds {
            if !one_round(&server, round, &mut rng, &mut sum) {
                return;
            }
        }
        println!("{}: {sum:?} in {:.1} s", case.name, began.elapsed().as_secs_f32());
    }
}

#[derive(Debug, Default)]
struct Sum {
    commits: u64,
    rows: u64,
    kills: u64,
    cuts: u64,
    faults: u64,
}

/// Runs one pipeline from snapshot to final comparison. Returns `false` if the test is skipped on this cluster.
fn one_round(server: &Server, round: u64, rng: &mut Rng, sum: &mut Sum) -> bool {
    let database = format!("torture{round}");
    let endpoint = server.endpoint();
    server.sql(&format!("CREATE DATABASE {database}; GRANT LOCK TABLES ON {database}.* TO repl@'%'"));
    for table in TABLES {
        server.sql(&table.create(&database, server.flavor()));
    }
    let seed = rng.u64(..);
    let (mut first, mut session) = (Writer::new(&database, !seed, 0), None);
    for _ in 0..150 {
        first.step(&endpoint, &mut session, &AtomicU64::new(0));
    }
    let proxy = Proxy::to_port(server.port()).unwrap();
    let Some(mut rig) = Rig::simulated(server, &[&format!("{database}.*")]) else { return false };
    rig.source_url = rig.source_url.replace(&format!(":{}", server.port()), &format!(":{}", proxy.port()));
    rig.top = "memory = \"32MiB\"".to_owned();
    rig.snapshot = format!("chunk_rows = {}\nworkers = {}", rng.u8(1..12), rng.u8(1..4));
    rig.flush = format!("{{ interval = \"{}ms\", bytes = \"{}KiB\" }}", rng.u16(100..400), 64 << rng.u8(..4));
    let writers = Writers::start(&endpoint, &database, seed, 3);
    for life in 0..rng.u8(3..6) {
        if rng.u8(..4) > 0 {
            rig.sim().set(fault(rng));
        }
        let mut engine = rig.spawn();
        live(&mut engine, &proxy, rng);
        let ended = engine.try_wait().unwrap();
        engine.kill9().unwrap();
        proxy.pass().unwrap();
        // Only rows that Doris rejects may end the run.
        if ended.is_some() {
            let log = engine.stderr();
            assert!(log.contains("filtered"), "{database}, life {life}: it ended\n{log}");
        }
        sum.kills += u64::from(ended.is_none());
        sum.faults += rig.sim().knobs_fired();
        rig.sim().clear_knobs();
        if rng.u8(..4) == 0 {
            rig.sim().purge();
        }
    }
    sum.commits += writers.stop();
    sum.cuts += proxy.stats().cut;
    rig.run_well();
    let names: Vec<&str> = TABLES.iter().map(|table| table.name).collect();
    rig.assert_exact(&endpoint, &database, &names);
    assert_eq!(precommitted(rig.sim(), &database), 0, "something is pending");
    sum.rows += names.iter().map(|table| rig.row_count(&format!("log_{database}"), table)).sum::<u64>();
    server.sql(&format!("DROP DATABASE {database}"));
    true
}

/// Lets one engine run and cuts its connections. The cuts begin after startup, which they could make fail.
fn live(engine: &mut Engine, proxy: &Proxy, rng: &mut Rng) {
    let began = Instant::now();
    let is_there =
        |engine: &mut Engine| engine.try_wait().unwrap().is_some() || engine.stderr().contains("running tables");
    while !is_there(engine) {
        assert!(began.elapsed() < PATIENCE, "it does not begin\n{}", engine.stderr());
        std::thread::sleep(Duration::from_millis(5));
    }
    for _ in 0..rng.u8(1..4) {
        match rng.u8(..6) {
            0 => {
                proxy.cut_now();
            }
            1 | 2 => proxy.cut_after(Direction::ToClient, rng.u64(..200_000)),
            3 => proxy.cut_after(Direction::ToServer, rng.u64(..2000)),
            _ => {}
        }
        let until = Instant::now() + Duration::from_millis(rng.u64(..400));
        while Instant::now() < until && engine.try_wait().unwrap().is_none() {
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

/// A random fault for loads or commits.
fn fault(rng: &mut Rng) -> Knob {
    let op = if rng.bool() { Op::Load } else { Op::Commit };
    let state = match op {
        Op::Load => [LostAt::Prepare, LostAt::PreCommitted][rng.usize(..2)],
        _ => [LostAt::PreCommitted, LostAt::Committed, LostAt::Visible][rng.usize(..3)],
    };
    let fault = match rng.u8(..8) {
        0 => Fault::SlowRedirect { ms: rng.u64(50..300) },
        1 => Fault::Cut { at: rng.u64(..20_000) },
        2 => Fault::PublishDelay { ms: Some(rng.u64(50..400)) },
        3 => Fault::FilterRows { rows: rng.u64(1..5) },
        4 => Fault::FalseFail { op },
        _ => Fault::ReplyLost { op, state },
    };
    Knob::once(fault).times(rng.u32(1..5))
}

fn precommitted(sim: &DorisSim, database: &str) -> usize {
    let of = |prefix| sim.transactions(&format!("{prefix}_{database}"));
    ["up", "log"].into_iter().flat_map(of).filter(|t| t.state == TxnState::PreCommitted).count()
}
