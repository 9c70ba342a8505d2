//! The CPU time of the same inserts in one table and in 1,000 shards of a merged table:
//! `cargo bench -p millstream-tests --bench shards -- [ROUNDS]`. Each side has its own server, and they take turns.

use std::time::{Duration, Instant};

use millstream_tests::engine::Engine;
use millstream_tests::lab::measure::{Usage, peak_memory};
use millstream_tests::rig::Rig;
use millstream_tests::server::{Server, ServerOptions};

const LIMIT: Duration = Duration::from_secs(900);
/// The number of ten-insert transactions in the backlog, and in one round of live traffic.
const BACKLOG: u32 = 150_000;
const FOLLOWED: u32 = 5000;
const COLUMNS: &str = "(id INT PRIMARY KEY, a BIGINT, b INT, c DECIMAL(12,2), d DOUBLE, e DATETIME(6), f DATE, \
                       g VARCHAR(40), h VARCHAR(80), i TINYINT)";

/// A server whose inserts are spread evenly over its tables.
struct Source {
    server: Server,
    tables: u32,
}

impl Source {
    fn new(tables: u32) -> Self {
        let flags = [
            "--innodb-file-per-table=OFF",
            "--table-definition-cache=20000",
            "--innodb-buffer-pool-size=512M",
            "--net-write-timeout=900",
        ];
        let options = flags.into_iter().fold(ServerOptions::new(), ServerOptions::flag);
        let server = Server::start(options).unwrap();
        server.sql("CREATE DATABASE shop");
        server.sql(&(0..tables).map(|n| format!("CREATE TABLE shop.t{n} {COLUMNS};")).collect::<String>());
        Self { server, tables }
    }

    fn write(&self, first: u32, transactions: u32, pause: Duration) {
        let insert = |n: u32| {
            let values = "RAND() * 1e6, RAND(), NOW(6), CURDATE(), UUID(), SHA2(RAND(), 256), 1";
            let rows: Vec<_> = (0..10).map(|i| format!("({n}{i}, RAND() * 1e15, {i}, {values})")).collect();
            format!("INSERT INTO shop.t{} VALUES {};", n * 7 % self.tables, rows.join(","))
        };
        let (mut session, began) = (self.server.session().unwrap(), Instant::now());
        for done in (0..transactions).step_by(10) {
            std::thread::sleep((pause * done).saturating_sub(began.elapsed()));
            session.sql(&(first + done..first + done + 10).map(insert).collect::<String>()).unwrap();
        }
    }
}

/// A pipeline with the default settings and one upsert table in Doris.
struct Pipeline {
    rig: Rig,
    engine: Engine,
}

impl Pipeline {
    /// Starts a pipeline, and suspends it when its tables are live.
    fn suspended(source: &Source) -> Self {
        let rig = Rig { snapshot: String::new(), flush: "{}".to_owned(), ..Rig::new(&source.server, &["shop.*"]) };
        let append = "[[route]]\nmatch = \"*.*\"\nto = \"log_{db}.{table}\"\nmode = \"append\"\n";
        let mut config = rig.config().replace(append, "");
        if source.tables > 1 {
            config = config.replace("up_{db}.{table}\"", "up_{db}.t0\"\nshard = \"{table}\"");
        }
        let mut engine = rig.home.spawn(Some(&config), &["run"]).unwrap();
        engine.wait_for_log("live tables", LIMIT, |log| log.contains("every table is live"));
        engine.signal("STOP").unwrap();
        Self { rig, engine }
    }

    /// CPU microseconds per row, from before `work` until Doris has the last of its `transactions`.
    fn cost(&mut self, transactions: core::ops::Range<u32>, work: impl FnOnce(&mut Engine)) -> f64 {
        let pid = self.engine.pid();
        let usage = || Usage::of(pid).unwrap();
        let before = usage();
        work(&mut self.engine);
        let began = Instant::now();
        while self.rig.sim().row_count("up_shop", "t0") != u64::from(transactions.end) * 10 {
            assert!(began.elapsed() < LIMIT, "{}", self.engine.stderr());
            std::thread::sleep(Duration::from_millis(200));
        }
        usage().since(before).time.as_secs_f64() * 1e5 / transactions.len() as f64
    }
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn report(name: &str, rounds: &[[f64; 2]]) {
    let [one, many] = [0, 1].map(|side| median(rounds.iter().map(|round| round[side])));
    println!("{name}: one table {one:.2}, 1,000 shards {many:.2}, ratio {:.2}; rounds {rounds:.2?}", many / one);
}

fn main() {
    let rounds: u32 = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(5);
    let sources = [1, 1000].map(Source::new);
    let pipelines: Vec<_> = (0..rounds).map(|_| sources.each_ref().map(Pipeline::suspended)).collect();
    std::thread::scope(|threads| {
        for source in &sources {
            threads.spawn(|| source.write(0, BACKLOG, Duration::ZERO));
        }
    });
    let (mut catching_up, mut last) = (Vec::new(), None);
    for pair in pipelines {
        let pair = last.insert(pair);
        catching_up.push(pair.each_mut().map(|side| side.cost(0..BACKLOG, |engine| engine.signal("CONT").unwrap())));
    }
    report("catching up, CPU µs per row", &catching_up);

    let mut pair = last.unwrap();
    let follow = |round: u32| {
        let first = BACKLOG + round * FOLLOWED;
        let write = |side: usize| sources[side].write(first, FOLLOWED, Duration::from_millis(2));
        [0, 1].map(|side| pair[side].cost(first..first + FOLLOWED, |_| write(side)))
    };
    report("following, CPU µs per row", &(0..rounds).map(follow).collect::<Vec<_>>());
    report("peak memory, MiB", &[pair.map(|side| (peak_memory(side.engine.pid()).unwrap() >> 20) as f64)]);
}
