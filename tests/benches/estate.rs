//! Measures the lag of one small table while things happen to the others:
//! `cargo bench -p millstream-tests --bench estate -- [TABLES] [SCENARIO…]`.
//!
//! Doris is the simulator. Its FE answers after 20 ms and its loads after 150 ms; these times are assumed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use millstream_tests::doris::{Fault, Knob, Op};
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{Flavor, Server, ServerOptions};
use millstream_tests::wait;

/// The default flush interval in seconds.
const INTERVAL: f64 = 2.0;
const WRITE: &str = "INSERT INTO $t (v) VALUES ('x');";
const SCENARIOS: [&str; 10] =
    ["quiet", "busy", "add_column", "add_index", "widen", "truncate", "new_tenant", "swap", "double_alter", "backlog"];

fn delaying_proxy(address: &str) -> Proxy {
    let proxy = Proxy::to_port(address.rsplit(':').next().unwrap().parse().unwrap()).unwrap();
    proxy.delay(Duration::from_millis(10));
    proxy
}

/// Replaces the simulator's faults with `fault` for the table `large`.
fn set_fault(rig: &Rig, fault: Option<Fault>) {
    rig.sim().clear_knobs();
    fault.into_iter().for_each(|fault| rig.sim().set(Knob::always(fault).table("estate.large")));
    rig.sim().set(Knob::always(Fault::SlowReply { op: Op::Load, ms: 150 }));
}

fn for_each(rig: &Rig, tables: usize, statements: &str) {
    for some in Vec::from_iter(0..tables).chunks(50) {
        rig.source_sql(&String::from_iter(some.iter().map(|n| statements.replace("$t", &format!("t{n}")))));
    }
}

fn run(rig: &Rig, tables: usize, scenario: &str) {
    let each = |statements: &str| for_each(rig, tables, statements);
    match scenario {
        "quiet" => sleep(Duration::from_secs(10)),
        "busy" => (0..10).for_each(|_| each(&format!("{WRITE} DO SLEEP(1 / {tables});"))),
        "add_column" => each(&format!("{WRITE} ALTER TABLE $t ADD c INT;")),
        "add_index" => each(&format!("{WRITE} ALTER TABLE $t ADD INDEX (v);")),
        "widen" => each(&format!("{WRITE} ALTER TABLE $t MODIFY v VARCHAR(50);")),
        "truncate" => each(&format!("TRUNCATE $t; {WRITE}")),
        "new_tenant" => each("CREATE TABLE new_$t LIKE $t; INSERT INTO new_$t (v) VALUES ('x');"),
        "swap" => for_each(
            rig,
            tables / 5,
            &format!(
                "CREATE TABLE IF NOT EXISTS new_$t LIKE $t; RENAME TABLE $t TO old_$t, new_$t TO $t; DROP TABLE old_$t; {WRITE}"
            ),
        ),
        "double_alter" => {
            set_fault(rig, Some(Fault::HeavyJob { ms: 30_000 }));
            rig.source_sql("ALTER TABLE large MODIFY n BIGINT; UPDATE large SET n = 1; ALTER TABLE large ADD c INT");
        }
        _ => {
            set_fault(rig, Some(Fault::FilterRows { rows: 1 }));
            rig.source_sql("UPDATE large SET n = n + 1");
            rig.logs("quarantined");
            // A million changes, in 400 MB of binlog.
            (0..20).for_each(|_| drop(rig.source_sql(&"UPDATE large SET n = n + 1;".repeat(50))));
            set_fault(rig, None);
            rig.expect("retry estate.large", 0, "resumes");
        }
    }
}

/// Changes the table `beat` five times a second. Returns the highest age of its row in Doris, in seconds.
fn highest_lag(rig: &Rig, clock: Instant, is_done: &AtomicBool) -> f64 {
    let (mut session, began, mut highest) = (rig.server.session().unwrap(), clock.elapsed().as_secs_f64(), 0.0_f64);
    while !is_done.load(Ordering::Relaxed) {
        session.sql(&format!("UPDATE estate.beat SET at = {}", clock.elapsed().as_secs_f64())).unwrap();
        let visible: f64 = rig.query("SELECT `at` FROM up_estate.beat")[0].parse().unwrap();
        highest = highest.max(clock.elapsed().as_secs_f64() - visible.max(began));
        sleep(Duration::from_millis(200));
    }
    highest
}

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1).filter(|argument| argument != "--bench"));
    let (count, chosen): (Vec<_>, Vec<_>) = arguments.iter().partition(|argument| argument.parse::<usize>().is_ok());
    assert!(chosen.iter().all(|name| SCENARIOS.contains(&name.as_str())), "the scenarios are {SCENARIOS:?}");
    let tables = count.first().map_or(100, |count| count.parse().unwrap());
    let server = Server::start(ServerOptions::new().flavor(Flavor::Mariadb1011)).unwrap();
    let create = "CREATE TABLE beat (id INT PRIMARY KEY, at DOUBLE); INSERT INTO beat VALUES (1, 0); \
        CREATE TABLE large (id INT PRIMARY KEY, n INT, v TEXT); INSERT INTO large SELECT seq, 0, REPEAT('x', 190) FROM seq_1_to_1000";
    let mut rig = Rig::create(&server, "estate", create).unwrap();
    for_each(&rig, tables, &format!("CREATE TABLE $t (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(20)); {WRITE}"));
    let [front, sql] = [&rig.cluster.fe_url, &rig.cluster.sql_addr].map(|address| delaying_proxy(address));
    rig.edits.push((rig.cluster.fe_url.clone(), format!("http://127.0.0.1:{}", front.port())));
    rig.edits.push((rig.cluster.sql_addr.clone(), format!("127.0.0.1:{}", sql.port())));
    (rig.appends, rig.flush, rig.timeout) = (false, "{}".to_owned(), Duration::from_secs(1800));
    set_fault(&rig, None);
    let (clock, wait) = (Instant::now(), || {
        assert!(wait::within(rig.timeout, || rig.control(&["wait", "--timeout", "1m"]).exit.success()))
    });
    rig.launch();
    wait();
    let first_start = clock.elapsed().as_secs_f64();
    println!("first start with {tables} tables: {first_start:.0} s");
    for scenario in SCENARIOS.into_iter().filter(|name| chosen.is_empty() || chosen.iter().any(|it| it == name)) {
        let (began, is_done) = (Instant::now(), AtomicBool::new(false));
        let lag = std::thread::scope(|scope| {
            let watcher = scope.spawn(|| highest_lag(&rig, clock, &is_done));
            let ran = scope.spawn(|| (run(&rig, tables, scenario), wait())).join();
            is_done.store(true, Ordering::Relaxed);
            ran.and_then(|_| watcher.join()).unwrap()
        });
        println!(
            "{scenario:12} highest lag {:4.1} intervals, complete after {:5.2} first starts",
            lag / INTERVAL,
            began.elapsed().as_secs_f64() / first_start
        );
    }
}
