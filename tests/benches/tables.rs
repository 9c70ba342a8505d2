//! Measures the cost per table with few and with many tables, and the cost of a `verify` pass:
//! `cargo bench -p millstream-tests --bench tables -- 200 10000`.
//!
//! CPU times are those of the `millstream` binary with its default settings.

use std::time::{Duration, Instant};

use millstream_tests::engine::Engine;
use millstream_tests::lab::measure::Usage;
use millstream_tests::proxy::Proxy;
use millstream_tests::rig::Rig;
use millstream_tests::server::{Server, ServerOptions};

const LIMIT: Duration = Duration::from_secs(900);
const IDLE: Duration = Duration::from_secs(5);

/// Milliseconds that the engine's threads have run.
fn cpu(engine: &Engine) -> f64 {
    Usage::of(engine.pid()).unwrap().time.as_secs_f64() * 1e3
}

/// Starts an engine with one upsert target for each table, and waits until it is running.
fn start(rig: &Rig) -> Engine {
    let config = rig.config().replace("[[route]]\nmatch = \"*.*\"\nto = \"log_{db}.{table}\"\nmode = \"append\"\n", "");
    let mut engine = rig.home.spawn(Some(&config), &["run"]).unwrap();
    engine.wait_for_log("the loop", LIMIT, |log| log.contains(" running "));
    engine
}

fn stop(mut engine: Engine) -> f64 {
    let began = Instant::now();
    engine.sigterm().unwrap();
    assert!(engine.finish(LIMIT).exit.success());
    began.elapsed().as_secs_f64()
}

/// A proxy to `port` that adds 5 ms to each round trip.
fn delaying_proxy(port: u16) -> Proxy {
    let proxy = Proxy::to_port(port).unwrap();
    proxy.delay(Duration::from_micros(2500));
    proxy
}

fn port(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

fn tables(server: &Server, count: u32) {
    let database = format!("t{count}");
    let for_each = |statement: &str| {
        for some in (0..count).collect::<Vec<_>>().chunks(500) {
            server.sql(&some.iter().map(|n| statement.replace("{}", &format!("{database}.t{n}"))).collect::<String>());
        }
    };
    server.sql(&format!("CREATE DATABASE {database}"));
    for_each("CREATE TABLE {} (id INT PRIMARY KEY, n INT); INSERT INTO {} VALUES (1, 1), (2, 2);");
    let mut rig = Rig::new(server, &[&format!("{database}.*")]);
    // Disable the `loads_per_minute` limit, which would only delay the second load of each table.
    (rig.flush, rig.sink) = ("{}".to_owned(), "loads_per_minute = 0".to_owned());
    let engine = start(&rig);
    let spent_until = |rows| {
        let began = Instant::now();
        while !(0..count).rev().all(|n| rig.sim().row_count(&format!("up_{database}"), &format!("t{n}")) == rows) {
            assert!(began.elapsed() < LIMIT, "{}", engine.stderr());
            std::thread::sleep(Duration::from_millis(100));
        }
        // Include the final status queries for the last loads.
        std::thread::sleep(Duration::from_secs(1));
        cpu(&engine)
    };
    let (started, read) = (cpu(&engine), spent_until(2));
    for_each("INSERT INTO {} VALUES (3, 3);");
    let streamed = spent_until(3);
    std::thread::sleep(IDLE);
    let idle = (cpu(&engine) - streamed) / IDLE.as_secs_f64();
    let [first, snapshot, stream] = [started, read - started, streamed - read].map(|ms| ms / f64::from(count));
    println!(
        "{count} tables, ms a table: first start {first:.3}, snapshot {snapshot:.3}, stream {stream:.3}; idle {idle:.2} ms a second"
    );
    let stopped = stop(engine);

    let [source, front, sql] =
        [server.port(), port(&rig.cluster.fe_url), port(&rig.cluster.sql_addr)].map(delaying_proxy);
    rig.source_url = rig.source_url.replace(&format!(":{}", server.port()), &format!(":{}", source.port()));
    (rig.cluster.fe_url, rig.cluster.sql_addr) =
        (format!("http://127.0.0.1:{}", front.port()), format!("127.0.0.1:{}", sql.port()));
    let began = Instant::now();
    let engine = start(&rig);
    let (restart, spent) = (began.elapsed().as_secs_f64(), cpu(&engine) / 1e3);
    println!(
        "  stop {stopped:.2} s; with servers 5 ms away: restart {restart:.1} s ({spent:.1} s of the engine's), stop {:.2} s",
        stop(engine)
    );
}

/// Measures the engine's CPU time for a `verify` pass over a ten-column table, minus its idle usage.
fn sweep(server: &Server) {
    server.sql("CREATE DATABASE swept; USE swept; CREATE TABLE t (id INT PRIMARY KEY, a BIGINT, b INT, c DECIMAL(12,2), d DOUBLE, e DATETIME(6),
         f DATE, g VARCHAR(40), h VARCHAR(80), i TINYINT);
         INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
         SELECT k.i * 1000 + n.i, RAND() * 1e15, n.i, RAND() * 1e6, RAND(), NOW(6), CURDATE(), UUID(), SHA2(RAND(), 256), 1
         FROM n, n k WHERE k.i <= 200");
    let rig = Rig::new(server, &["swept.*"]);
    let rig = Rig { snapshot: String::new(), flush: "{}".to_owned(), ..rig };
    let mut engine = start(&rig);
    engine.wait_for_log("a live table", LIMIT, |log| log.contains("every table is live"));
    rig.wait_for_rows(&mut engine, "up_swept", "t", 200_000);
    let before = cpu(&engine);
    std::thread::sleep(IDLE);
    let idle = (cpu(&engine) - before) / IDLE.as_secs_f64();
    for _ in 0..3 {
        let (before, began) = (cpu(&engine), Instant::now());
        let output = rig.home.finish(Some(&rig.config()), &["verify", "--rows-per-second", "20000"], LIMIT);
        assert!(output.exit.success(), "{output:?}");
        let seconds = began.elapsed().as_secs_f64();
        let spent = cpu(&engine) - before - idle * seconds;
        println!(
            "a sweep of 200,000 rows in {seconds:.1} s: {spent:.0} ms, {:.1} % of a core at 20,000 rows a second",
            spent / 100.0
        );
    }
}

fn main() {
    let counts: Vec<u32> = std::env::args().filter_map(|argument| argument.parse().ok()).collect();
    let flags = [
        "--innodb-file-per-table=OFF",
        "--table-definition-cache=20000",
        "--innodb-buffer-pool-size=512M",
        "--net-write-timeout=900",
    ];
    let server = Server::start(flags.into_iter().fold(ServerOptions::new(), ServerOptions::flag)).unwrap();
    for count in if counts.is_empty() { vec![200, 10_000] } else { counts } {
        tables(&server, count);
    }
    sweep(&server);
}
