//! Replicates one large table next to a small one: `cargo bench -p millstream-tests --bench large -- --help`.
//!
//! Each size is replicated twice: once for the measurements, and once with a kill halfway. The simulator counts the large
//! table's rows without storing them. Needs Linux, and disk space for the table, plus its binlog with `--backlog`.

use std::collections::VecDeque;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use clap::Parser;
use millstream_tests::doris::{Fault, Knob};
use millstream_tests::engine::{Engine, Home};
use millstream_tests::lab::measure::processor_time;
use millstream_tests::object_store::Store;
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::{Seaweed, Server, ServerOptions};
use redb::{ReadableDatabase as _, ReadableTableMetadata as _};

const TARGETS: &str = "up_large";
const ROWS_PER_TRANSACTION: u64 = 1024;
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The benchmark fails if no load becomes visible for this long.
const STALL: Duration = Duration::from_secs(600);

#[derive(Debug, Parser)]
struct Args {
    /// Table sizes in MiB.
    #[arg(default_values_t = [1024, 10240], value_parser = clap::value_parser!(u64).range(16..))]
    sizes: Vec<u64>,
    /// The approximate size of a row.
    #[arg(long, default_value_t = 512, value_parser = clap::value_parser!(u64).range(64..=2048))]
    row_bytes: u64,
    /// The value of `sink.delivery`.
    #[arg(long, default_value = "exactly-once", value_parser = ["exactly-once", "label", "at-least-once"])]
    delivery: String,
    /// Read the rows from the binlog instead of a snapshot.
    #[arg(long)]
    backlog: bool,
    /// `sink.flush.bulk_bytes` in MiB; 0 disables bulk loads.
    #[arg(long, default_value_t = 256)]
    bulk_mib: u64,
    /// Keep the state in an object store, which runs in this process' memory.
    #[arg(long)]
    state_url: bool,
    /// Milliseconds that Doris needs for each load of the large table.
    #[arg(long, default_value_t = 0)]
    load_ms: u64,
    /// Additional milliseconds per tablet.
    #[arg(long, default_value_t = 0)]
    tablet_ms: u64,
    /// Additional milliseconds per MiB; 40 makes a bulk load take 10 s.
    #[arg(long, default_value_t = 0)]
    mib_ms: u64,
    /// Skip the run with a kill.
    #[arg(long)]
    no_kill: bool,
    /// Cargo passes this to every benchmark.
    #[arg(long = "bench", hide = true)]
    _by_cargo: bool,
}

struct Pipeline {
    rig: Rig,
    config: String,
    store: Option<Store>,
}

impl Pipeline {
    /// Replicates the empty tables. For a snapshot, `big` is only captured by the next start.
    fn new(server: &Server, args: &Args) -> Self {
        let (mut rig, (key, secret)) = (Rig::new(server, &["large.*"]), Seaweed::KEYS);
        rig.home = Home::new().unwrap().env("AWS_ACCESS_KEY_ID", key).env("AWS_SECRET_ACCESS_KEY", secret);
        (rig.appends, rig.snapshot) = (false, String::new());
        rig.flush = format!("{{ bulk_bytes = {} }}", args.bulk_mib << 20);
        rig.sink = format!("delivery = '{}'", args.delivery);
        let Args { load_ms, tablet_ms, mib_ms, .. } = *args;
        for fault in [Fault::DiscardRows, Fault::LoadCost { load_ms, tablet_ms, mib_ms }] {
            rig.sim().set(Knob::always(fault).table(".big"));
        }
        // The simulator cannot search rows that it has discarded. Fail such queries with a permanent error, so that
        // millstream skips the startup check that sends them.
        rig.sim().set(Knob::always(Fault::StatementFails { message: "Unsupported".to_owned() }).table("`big` WHERE"));
        let (mut config, store) = (rig.config(), args.state_url.then(Store::start));
        if let Some(store) = &store {
            config += &format!("url = 's3://states/large'\nendpoint = 'http://127.0.0.1:{}'\n", store.port);
        }
        let first = config.replace("large.*", if args.backlog { "large.*" } else { "large.small" });
        let output = rig.home.finish(Some(&first), &["run", "--until", "current"], PATIENCE);
        assert!(output.exit.success(), "{}", output.stderr);
        Self { rig, config, store }
    }

    fn spawn(&self) -> Engine {
        self.rig.home.spawn(Some(&self.config), &["run"]).unwrap()
    }

    fn visible_rows(&self, table: &str) -> u64 {
        self.rig.sim().row_count(TARGETS, table)
    }

    /// The running process' counter of this name.
    fn counter(&self, name: &str) -> u64 {
        let status = self.rig.home.finish(Some(&self.config), &["status", "--json"], PATIENCE).stdout;
        serde_json::from_str::<serde_json::Value>(&status).unwrap()["counters"][name].as_u64().unwrap()
    }

    /// Polls `is_done`. Panics if the process exits or stalls.
    fn poll(&self, engine: &mut Engine, mut is_done: impl FnMut() -> bool) {
        let mut progress = (0, Instant::now());
        while !is_done() {
            let rows = self.visible_rows("big");
            if rows > progress.0 {
                progress = (rows, Instant::now());
            }
            assert!(engine.try_wait().unwrap().is_none() && progress.1.elapsed() < STALL, "{}", engine.stderr());
            self.store.iter().for_each(|store| store.inside().written.clear());
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// The bytes in the state directory, including spill files, which are unlinked.
    fn disk_bytes(&self, pid: u32) -> u64 {
        let files = |dir: &Path| {
            let entries = fs::read_dir(dir).into_iter().flatten().flatten();
            entries.filter_map(|entry| fs::metadata(entry.path()).ok()).filter(fs::Metadata::is_file)
        };
        let state = self.rig.home.path().join("state");
        let unlinked = files(format!("/proc/{pid}/fd").as_ref()).filter(|file| file.nlink() == 0);
        unlinked.chain(files(&state)).chain(files(&state.join("loads"))).map(|file| file.blocks() * 512).sum()
    }

    /// The size of the state's objects, or of the keys and values in its file. The process must have exited.
    fn checkpoint_bytes(&self) -> u64 {
        if let Some(store) = &self.store {
            let objects = &store.inside().objects;
            return objects
                .iter()
                .filter(|(path, _)| !path.contains("loads/"))
                .map(|(_, (_, body))| body.len() as u64)
                .sum();
        }
        // Open a copy: redb repairs a file when it opens it, and that work must be left to millstream's next startup.
        let [file, copy] = ["state/millstream.redb", "copy.redb"].map(|name| self.rig.home.path().join(name));
        fs::copy(file, &copy).unwrap();
        let database = redb::Database::open(copy).unwrap();
        let read = database.begin_read().unwrap();
        let tables = read.list_tables().unwrap().map(|table| read.open_untyped_table(table).unwrap());
        tables.map(|table| table.stats().unwrap().stored_bytes()).sum()
    }
}

fn create_tables(server: &Server, args: &Args) {
    server.sql(&format!(
        "SET sql_log_bin = 0, cte_max_recursion_depth = {ROWS_PER_TRANSACTION};
         DROP DATABASE IF EXISTS large; CREATE DATABASE large; DROP DATABASE IF EXISTS seed; CREATE DATABASE seed;
         CREATE TABLE large.small (id INT AUTO_INCREMENT PRIMARY KEY);
         CREATE TABLE large.big (id BIGINT PRIMARY KEY, amount DECIMAL(12, 2), created DATETIME, note VARCHAR(2048));
         CREATE TABLE seed.big LIKE large.big;
         INSERT INTO seed.big WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {ROWS_PER_TRANSACTION})
         SELECT i, i / 7, NOW() - INTERVAL i MINUTE, REPEAT(HEX(RANDOM_BYTES({})), 4) FROM n",
        (args.row_bytes - 32) / 8
    ));
}

/// Copies the seed rows with ascending keys. Returns the number of rows.
fn fill(server: &Server, args: &Args, mib: u64) -> u64 {
    let mut session = server.session().unwrap();
    session.sql(&format!("SET sql_log_bin = {}", u8::from(args.backlog))).unwrap();
    let transactions = (mib << 20).div_ceil(args.row_bytes * ROWS_PER_TRANSACTION);
    for first in (0..transactions).map(|n| n * ROWS_PER_TRANSACTION) {
        session
            .sql(&format!("INSERT INTO large.big SELECT id + {first}, amount, created, note FROM seed.big"))
            .unwrap();
    }
    session.sql("ANALYZE LOCAL TABLE large.big").unwrap();
    transactions * ROWS_PER_TRANSACTION
}

/// Prints the measurements of an undisturbed run. Returns the CPU time per row in microseconds.
fn measure(server: &Server, args: &Args, pipeline: &Pipeline, rows: u64) -> f64 {
    let mut session = server.session().unwrap();
    let (start, mut engine) = (Instant::now(), pipeline.spawn());
    let (pid, mut disk, mut last_probe) = (engine.pid(), 0, start);
    let (mut probes, mut latencies) = (VecDeque::<Instant>::new(), Vec::new());
    let mut end = None;
    pipeline.poll(&mut engine, || {
        let arrived = usize::try_from(pipeline.visible_rows("small")).unwrap() - latencies.len();
        latencies.extend(probes.drain(..arrived).map(|sent| sent.elapsed()));
        if pipeline.visible_rows("big") >= rows {
            end.get_or_insert_with(|| (start.elapsed(), processor_time(pid).unwrap()));
        } else if last_probe.elapsed() >= PROBE_INTERVAL {
            disk = disk.max(pipeline.disk_bytes(pid));
            last_probe = Instant::now();
            // Insert a row to measure latency. Skip this with a backlog, where it would only measure the time to catch
            // up.
            if !args.backlog && pipeline.visible_rows("big") > 0 {
                session.sql("INSERT INTO large.small VALUES ()").unwrap();
                probes.push_back(Instant::now());
            }
        }
        end.is_some() && probes.is_empty()
    });
    engine.kill9().unwrap();
    assert_eq!(pipeline.visible_rows("big"), rows);

    let ((time, cpu), stats) = (end.unwrap(), pipeline.rig.sim().table_stats(TARGETS, "big"));
    let bytes_from = |mib: u64| stats.loads.iter().map(|load| load.bytes).filter(|n| *n >= mib << 20).sum::<u64>();
    let large_mib = if args.bulk_mib == 0 { 256 } else { args.bulk_mib };
    let per_row = cpu.as_secs_f64() * 1e6 / rows as f64;
    println!("  time             {time:.1?} for {} MiB of loads", bytes_from(0) >> 20);
    println!("  loads            {}", stats.loads.len());
    println!(
        "  large loads      {}% of bytes in loads of at least {large_mib} MiB",
        bytes_from(large_mib) * 100 / bytes_from(0)
    );
    println!("  tablet versions  {} added, at most {} in one tablet", stats.tablet_versions, stats.max_version_count);
    println!("  CPU time         {cpu:.1?}, {per_row:.2} µs per row");
    println!("  peak memory      {} MiB", engine.peak_rss() >> 20);
    println!("  peak disk use    {} MiB", disk >> 20);
    println!("  checkpoint       {} bytes at the end", pipeline.checkpoint_bytes());
    latencies.sort();
    if let Some(p99) = latencies.get(latencies.len() * 99 / 100) {
        println!("  small table      p99 latency {p99:.2?} of {} rows", latencies.len());
    }
    per_row
}

fn measure_kill(args: &Args, pipeline: &Pipeline, rows: u64) {
    let counter = if args.backlog { "changes" } else { "snapshot_rows" };
    let mut engine = pipeline.spawn();
    pipeline.poll(&mut engine, || pipeline.visible_rows("big") >= rows / 2);
    let visible = pipeline.visible_rows("big");
    let read = pipeline.counter(counter);
    engine.kill9().unwrap();
    println!("  checkpoint       {} bytes at the kill", pipeline.checkpoint_bytes());
    let mut engine = pipeline.spawn();
    pipeline.poll(&mut engine, || pipeline.visible_rows("big") >= rows);
    let output = pipeline.rig.home.finish(Some(&pipeline.config), &["wait", "--until", "current"], STALL);
    assert!(output.exit.success(), "{}", output.stderr);
    println!(
        "  after a kill     {} rows read again, of {} in flight; {} loaded twice",
        (read + pipeline.counter(counter)).saturating_sub(rows),
        read.saturating_sub(visible),
        pipeline.visible_rows("big") - rows
    );
}

fn main() {
    let args = Args::parse();
    let options = ServerOptions::new().flag("--innodb-doublewrite=0").flag("--innodb-buffer-pool-size=256M");
    let server = Server::start(options).unwrap();
    // Servers before 8.0.21 reject this, and only fill the table more slowly.
    server.try_sql("ALTER INSTANCE DISABLE INNODB REDO_LOG").ok();
    let mut first = None;
    for mib in &args.sizes {
        create_tables(&server, &args);
        let measured = Pipeline::new(&server, &args);
        let killed = (!args.no_kill).then(|| Pipeline::new(&server, &args));
        let start = Instant::now();
        let rows = fill(&server, &args, *mib);
        println!("{mib} MiB, {rows} rows, written to the source in {:.1?}", start.elapsed());
        if args.backlog {
            // Only transactions that are over a minute old count as a backlog.
            thread::sleep(Duration::from_secs(62));
        }
        let per_row = measure(&server, &args, &measured, rows);
        println!(
            "  relative cost    {:.2} times the first size's CPU time per row",
            per_row / *first.get_or_insert(per_row)
        );
        if let Some(killed) = killed {
            measure_kill(&args, &killed, rows);
        }
    }
}
