//! Measures replication from a real MySQL to a simulated Doris, against the rate at which the server can send: `cargo
//! bench -p millstream-tests --bench flow -- --size 0.5 A B C narrow wide`.
//!
//! The `millstream` binary runs as a separate process with exactly-once delivery. Its CPU time includes startup.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Parser;
use millstream_tests::doris::{DorisSim, SimOptions};
use millstream_tests::engine::{self, Home};
use millstream_tests::lab::measure::{Done, Rounds, main_thread_time, processor_time};
use millstream_tests::lab::stage::Stage;
use millstream_tests::lab::{self, Size, Workload, bare, visit};
use millstream_tests::rig::Rig;
use millstream_tests::server::{Server, ServerOptions};

type Failure = Box<dyn Error + Send + Sync>;

const LIMIT: Duration = Duration::from_secs(600);

/// Measures the way from a real MySQL to a simulated Doris.
#[derive(Debug, Parser)]
struct Args {
    /// Share of the full workloads (0.001 to 4); small ones show what a start and an end cost.
    #[arg(long, default_value = "0.1", value_parser = size)]
    size: Size,
    /// How often each way runs.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Leaves the engine out: only what the server and the clients can do is measured.
    #[arg(long)]
    clients: bool,
    /// How the engine writes rows: auto, json or csv.
    #[arg(long, default_value = "auto", value_parser = ["auto", "json", "csv"])]
    format: String,
    /// The setting `threads`. With 8, the main loop does only the work that other threads cannot do.
    #[arg(long, value_delimiter = ',', default_value = "2")]
    threads: Vec<usize>,
    /// Logs A (narrow), B (wide), C (A compressed), D (B compressed), snapshots of narrow and wide rows, the latency of single
    /// changes, and TABLESxMIB (such as 100x300) for a snapshot and a backlog of that size.
    #[arg(default_values = ["A", "B", "C", "D", "narrow", "wide"])]
    what: Vec<String>,
    /// Cargo says this to every benchmark.
    #[arg(long = "bench", hide = true)]
    _by_cargo: bool,
}

fn size(text: &str) -> Result<Size, String> {
    Size::parse(text).ok_or_else(|| "a number from 0.001 to 4, with at most three decimals".to_owned())
}

fn main() -> Result<(), Failure> {
    let args = Args::parse();
    if !args.clients {
        // Build the binary before measuring.
        engine::try_binary()?;
    }
    for what in &args.what {
        match (what.as_str(), Workload::of(what)) {
            (_, Some(workload)) => stream(workload, &args)?,
            ("narrow", _) => snapshot("narrow", Workload::A, &args)?,
            ("wide", _) => snapshot("wide", Workload::B, &args)?,
            ("latency", _) => latency(args.rounds)?,
            _ => {
                let (tables, mib) = what
                    .split_once('x')
                    .ok_or_else(|| format!("{what}: A, B, C, D, narrow, wide, latency or TABLESxMIB"))?;
                spread(tables.parse()?, mib.parse()?, &args)?;
            }
        }
    }
    Ok(())
}

const COUNTER: &str = "a client that counts bytes";

/// The target modes and thread counts to measure. Empty with `--clients`, which does not run the engine.
fn modes(args: &Args) -> impl Iterator<Item = (&'static str, usize)> {
    args.threads.iter().flat_map(|threads| [("append", *threads), ("upsert", *threads)]).filter(|_| !args.clients)
}

/// Compares bulk loads with small loads.
fn spread(tables: u64, mib: u64, args: &Args) -> Result<(), Failure> {
    let stage = Stage::spread(tables, mib)?;
    for (title, task) in [("snapshot", Task::Snapshot), ("backlog", Task::Stream)] {
        let (mut ways, mut runs) = (Rounds::default(), Runs::default());
        for threads in (0..args.rounds).flat_map(|_| &args.threads) {
            let mut small = None;
            for (bulk, loads) in [(false, "small"), (true, "bulk")] {
                let run = engine(&stage, Workload::A, ["upsert", &args.format], (task, bulk, *threads))?;
                let (name, baseline) = (format!("{threads} threads, {loads} loads"), *small.get_or_insert(run.time));
                ways.took(&name, Done { bytes: stage.bytes, rows: run.rows, allocations: None }, run.time);
                runs.add(&name, run, baseline);
            }
        }
        ways.print_against(
            &format!("{title} of {mib} MiB in {tables} tables"),
            &format!("{} threads, small loads", args.threads[0]),
            "of small loads",
        );
        runs.print();
    }
    Ok(())
}

fn stream(workload: Workload, args: &Args) -> Result<(), Failure> {
    let stage = Arc::new(Stage::start(workload, args.size)?);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let two_threads = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    // Only a backlog that is over a minute old gets bulk loads, and the binlog may have been generated just now.
    let age = lab::log(workload, args.size)?.metadata()?.modified()?.elapsed()?;
    std::thread::sleep(Duration::from_secs(61).saturating_sub(age));
    let mut ways = Rounds::default();
    let mut runs = Runs::default();
    for _ in 0..args.rounds {
        let begin = Instant::now();
        bare::dump(&stage.server, &stage.file)?;
        let baseline = begin.elapsed();
        ways.took(COUNTER, Done { bytes: stage.bytes, ..Done::default() }, baseline);

        let begin = Instant::now();
        let rows = runtime.block_on(visit::log(&stage))?;
        let done = Done { bytes: stage.bytes, rows, allocations: None };
        ways.took("one thread: CRC, every value", done, begin.elapsed());

        if workload.is_compressed() {
            let begin = Instant::now();
            let same = two_threads.block_on(visit::log_opened_beside(Arc::clone(&stage)))?;
            ways.took("the same, opened by two threads", done, begin.elapsed());
            if same != rows {
                return Err(format!("{rows} row changes on one thread, {same} on two").into());
            }
        }

        for ((mode, threads), bulk) in modes(args).flat_map(|mode| [(mode, true), (mode, false)]) {
            let run = engine(&stage, workload, [mode, &args.format], (Task::Stream, bulk, threads))?;
            let name = format!("{threads} threads, {mode}, {} loads", if bulk { "bulk" } else { "small" });
            ways.took(&name, Done { bytes: stage.bytes, rows: run.rows, allocations: None }, run.time);
            runs.add(&name, run, baseline);
        }
    }
    ways.print(&format!("{} live ({:.1} MB)", workload.name(), mega(stage.bytes)), COUNTER);
    runs.print();
    Ok(())
}

fn snapshot(name: &str, workload: Workload, args: &Args) -> Result<(), Failure> {
    const COUNTER: &str = "a client that counts rows";
    let stage = Stage::full(workload, args.size)?;
    let table = if workload.is_narrow() { "sbtest1" } else { "wide" };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut ways = Rounds::default();
    let mut runs = Runs::default();
    for _ in 0..args.rounds {
        let begin = Instant::now();
        let count = bare::select(&stage.server, &format!("SELECT * FROM {}.{table}", workload.database()))?;
        let done = Done { bytes: count.bytes, rows: count.packets, allocations: None };
        let baseline = begin.elapsed();
        ways.took(COUNTER, done, baseline);

        let begin = Instant::now();
        let rows = runtime.block_on(visit::table(&stage, &format!("{}.{table}", workload.database())))?;
        ways.took("one thread: every value", Done { rows, ..done }, begin.elapsed());

        for (mode, threads) in modes(args) {
            let run = engine(&stage, workload, [mode, &args.format], (Task::Snapshot, true, threads))?;
            let name = format!("{threads} threads, {mode}");
            ways.took(&name, Done { rows: run.rows, ..done }, run.time);
            runs.add(&name, run, baseline);
        }
    }
    ways.print(&format!("snapshot of {name} rows"), COUNTER);
    runs.print();
    Ok(())
}

/// Measures the time from each commit until its row is visible in Doris.
fn latency(rounds: usize) -> Result<(), Failure> {
    const INTERVAL: Duration = Duration::from_secs(1);
    let server = Server::start(ServerOptions::new())?;
    server.sql("CREATE DATABASE calm; CREATE TABLE calm.t (id INT PRIMARY KEY); INSERT INTO calm.t VALUES (0)");
    let mut rig = Rig::new(&server, &["calm.*"]);
    rig.flush = format!("{{ interval = \"{}ms\" }}", INTERVAL.as_millis());
    let mut engine = rig.spawn();
    rig.wait_for_rows(&mut engine, "log_calm", "t", 1);
    let mut times = Vec::new();
    for id in 1..=10 * u64::try_from(rounds)? {
        // Commit at a random point between two flushes.
        std::thread::sleep(INTERVAL.mul_f64(fastrand::f64()));
        server.sql(&format!("INSERT INTO calm.t VALUES ({id})"));
        let committed = Instant::now();
        rig.wait_for_rows(&mut engine, "log_calm", "t", id + 1);
        times.push(committed.elapsed());
    }
    times.sort_unstable();
    let [first, middle, last] = [0, times.len() / 2, times.len() - 1].map(|at| times[at].as_millis());
    println!("\nfrom a commit to its visible row, flush.interval {} ms, {} times", INTERVAL.as_millis(), times.len());
    println!("least {first} ms, median {middle} ms, most {last} ms");
    Ok(())
}

#[allow(clippy::cast_precision_loss, reason = "for people")]
fn mega(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

/// Measurements of one engine run.
struct Run {
    time: Duration,
    processor: Duration,
    /// The main loop's share of the CPU time after the start.
    serial: f64,
    loads: u64,
    rows: u64,
    peak: u64,
}

/// CPU time and memory of the engine's runs.
#[derive(Default)]
struct Runs(Vec<(String, Run, Duration)>);

impl Runs {
    /// `baseline` is the time in which the server sent the same data to the baseline client.
    fn add(&mut self, name: &str, run: Run, baseline: Duration) {
        self.0.push((name.to_owned(), run, baseline));
    }

    /// Prints the medians of each case.
    #[allow(clippy::cast_precision_loss, reason = "for people")]
    fn print(&self) {
        if self.0.is_empty() {
            return;
        }
        println!(
            "{:44} {:>12} {:>18} {:>9} {:>10} {:>6}",
            "", "CPU s/M rows", "CPU/baseline time", "peak MiB", "main loop", "loads"
        );
        for name in self.0.iter().map(|(name, ..)| name).collect::<BTreeSet<_>>() {
            let of_way = || self.0.iter().filter(|(n, ..)| n == name);
            let median = |value: fn(&Run, &Duration) -> f64| {
                let mut costs: Vec<f64> = of_way().map(|(_, run, baseline)| value(run, baseline)).collect();
                costs.sort_by(f64::total_cmp);
                costs[costs.len() / 2]
            };
            let (each, share) = (
                median(|run, _| run.processor.as_secs_f64() * 1e6 / run.rows.max(1) as f64),
                median(|run, time| run.processor.div_duration_f64(*time)),
            );
            let (serial, loads) = (median(|run, _| run.serial), median(|run, _| run.loads as f64));
            let peak = of_way().map(|(_, run, _)| run.peak).max().unwrap_or(0);
            println!("{name:44} {each:12.2} {share:18.2} {:9.0} {serial:10.2} {loads:6}", peak as f64 / 1_048_576.0);
        }
    }
}

/// The task of an engine run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    /// Stream the whole binlog.
    Stream,
    /// Snapshot the existing rows.
    Snapshot,
}

/// Runs the engine to completion. It is timed from its `running` log line until it exits with all rows visible.
fn engine(
    stage: &Stage,
    workload: Workload,
    [mode, format]: [&str; 2],
    (task, bulk, threads): (Task, bool, usize),
) -> Result<Run, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let sim = runtime.block_on(DorisSim::start(SimOptions { counting: true, ..SimOptions::default() }))?;
    let (start, snapshot, until): (_, _, &[&str]) = match task {
        Task::Stream => ("start = \"earliest\"", "never", &["--until", "current"]),
        Task::Snapshot => ("", "only", &[]),
    };
    let config = format!(
        r#"
name = "flow"
threads = {threads}
[source]
url = "{url}"
ssl_mode = "disabled"
tables = ["{database}.{table}"]
{start}
[snapshot]
mode = "{snapshot}"
[sink]
type = "doris"
fe = ["{fe}"]
sql = "{sql}"
user = "{user}"
password = "{password}"
mode = "{mode}"
format = "{format}"
on_invalid_date = "null"
{flush}
[state]
dir = "state"
"#,
        flush = if bulk { "" } else { "flush.bulk_bytes = 0" },
        url = stage.server.url("repl"),
        database = workload.database(),
        table = if workload.is_narrow() { "sbtest*" } else { "wide" },
        fe = sim.fe_url(),
        sql = sim.sql_addr(),
        user = sim.user(),
        password = sim.password(),
    );
    let home = Home::new()?;
    let mut engine = home.spawn(Some(&config), &[&["run", "--json"], until].concat())?;
    let begin = Instant::now();
    let (mut processor, mut main, mut at_start) = (Duration::ZERO, Duration::ZERO, None);
    let exit = loop {
        processor = processor_time(engine.pid()).unwrap_or(processor);
        main = main_thread_time(engine.pid()).unwrap_or(main);
        at_start = at_start.or_else(|| engine.stderr().contains("running").then_some((main, processor)));
        if let Some(exit) = engine.wait(Duration::from_millis(1))? {
            break exit;
        }
        if begin.elapsed() > LIMIT {
            return Err(format!("the engine still runs: {}", engine.stderr()).into());
        }
    };
    let ended = SystemTime::now().duration_since(UNIX_EPOCH)?;
    if !exit.success() {
        return Err(format!("the engine failed: {}", engine.stderr()).into());
    }
    let log = engine.stderr();
    let running = log.lines().find(|line| line.contains("running")).ok_or("the log does not say when it began")?;
    let report: serde_json::Value = serde_json::from_str(engine.stdout().lines().last().unwrap_or_default())?;
    let count = |name: &str| report[name].as_u64().unwrap_or(0);
    Ok(Run {
        time: since_midnight(running, ended)?,
        processor,
        serial: at_start.map_or(f64::NAN, |(first, all)| (main - first).div_duration_f64(processor - all)),
        loads: count("loads"),
        rows: count("changes_in") + count("snapshot_rows"),
        peak: engine.peak_rss(),
    })
}

/// The time from a log line's UTC timestamp to `ended`.
fn since_midnight(line: &str, ended: Duration) -> Result<Duration, Failure> {
    let clock = line.split(['T', 'Z']).nth(1).ok_or("a line of the log without a time")?;
    let parts: Vec<f64> = clock.split(':').map(str::parse).collect::<Result<_, _>>()?;
    let [hours, minutes, seconds] = parts.as_slice() else { return Err("a line of the log without a time".into()) };
    let began = Duration::from_secs_f64(hours * 3600.0 + minutes * 60.0 + seconds);
    let day = Duration::from_secs(86_400);
    let ended = Duration::new(ended.as_secs() % day.as_secs(), ended.subsec_nanos());
    Ok(if ended < began { ended + day - began } else { ended - began })
}
