//! Runs the same workload through Flink CDC's MySQL-to-Doris pipeline and through millstream. `.ci/long flink`
//! downloads the jars and runs this program.
//!
//! Each copies a table from a real MySQL into a simulated Doris, catches up on a backlog of as many changes as there are
//! rows, and follows live traffic. In the first round it then applies some schema changes. After each step, the target
//! must equal the source.

mod programs;
mod real_doris;
mod workload;

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use clap::Parser;
use millstream_tests::doris::{DorisSim, Port, Profile, SimOptions};
use millstream_tests::guard::{DirGuard, Guarded};
use millstream_tests::lab::measure::{peak_memory, processor_time};
use millstream_tests::lab::traffic::{Traffic, latency};
use millstream_tests::server::{Flavor, Server, ServerOptions};

use programs::{Program, flink, millstream};

/// How long one step may take.
const LIMIT: Duration = Duration::from_secs(3600);

/// Compares the CPU time and memory of Flink CDC and millstream.
#[derive(Parser)]
struct Args {
    /// Java class path with Flink's jars and the class `Pipeline`.
    #[arg(long)]
    class_path: String,
    /// Number of snapshot rows, and also of changes in the backlog.
    #[arg(long, default_value_t = 500_000, value_parser = clap::value_parser!(u32).range(100..))]
    rows: u32,
    /// Seconds of live traffic, at 1,000 single-row transactions per second.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Number of runs of each program. The results are medians.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// millstream's `flush.interval`. The default equals Flink's checkpoint interval.
    #[arg(long, default_value = "3s")]
    interval: String,
    /// Runs only millstream, for profiling.
    #[arg(long)]
    alone: bool,
    /// Measures the CPU time of the real Doris at MILLSTREAM_DORIS_FE instead. It must be an otherwise idle cluster of one FE
    /// and one BE on this machine, with these process IDs. The database `side` is created and dropped there.
    #[arg(long, num_args = 2, value_names = ["FE", "BE"])]
    doris_pids: Option<Vec<u32>>,
}

const STEPS: [&str; 3] = ["snapshot", "backlog", "live traffic"];
/// What is measured for each step. The first two are divided by the number of rows or changes.
const COSTS: [&str; 4] = ["CPU µs per row", "bytes per row", "loads", "SQL statements"];
const OTHERS: [&str; 3] = ["live traffic, median latency, ms", "live traffic, p99 latency, ms", "peak memory, MiB"];

/// A run of one of the two programs.
struct Run<'r> {
    server: &'r Server,
    sim: DorisSim,
    process: Guarded,
    dir: DirGuard,
}

impl Run<'_> {
    fn cpu_seconds(&self) -> f64 {
        processor_time(self.process.pid()).unwrap_or_default().as_secs_f64()
    }

    /// Waits for a state of the simulator. Returns the program's CPU seconds so far.
    fn until(&mut self, what: &str, is_reached: impl Fn(&DorisSim) -> bool) -> Result<f64> {
        let begin = Instant::now();
        while !is_reached(&self.sim) {
            if self.process.wait(Duration::from_millis(50))?.is_some() || begin.elapsed() > LIMIT {
                bail!("failed while waiting for {what}:\n{}", fs::read_to_string(self.dir.path().join("err"))?);
            }
        }
        Ok(self.cpu_seconds())
    }

    /// Waits until the target equals the source in these columns, up to the key `last`.
    fn until_equal(&mut self, columns: &str, last: u32) -> Result<()> {
        let select = format!("SELECT {columns} FROM side.t WHERE id <= {last} ORDER BY id");
        let want: Vec<Vec<_>> =
            self.server.sql(&select).into_iter().map(|row| row.into_iter().map(Some).collect()).collect();
        self.until(&format!("equal {columns}"), |sim| sim.sql(&select).is_ok_and(|rows| rows == want)).map(drop)
    }

    /// Starts a step: resets the simulator's counts, and returns the CPU seconds so far.
    fn begin(&self) -> f64 {
        self.sim.clear_requests();
        self.sim.take_statements();
        self.cpu_seconds()
    }

    /// Waits until the target has `rows` rows, and returns the [`COSTS`] of a step with `count` changes. The comparison
    /// that follows takes long, and what the program uses while idle is not counted.
    fn finish(&mut self, cpu_before: f64, rows: u32, count: u32) -> Result<[f64; 4]> {
        let used = self.until(&format!("{rows} rows"), |sim| sim.row_count("side", "t") == u64::from(rows))?;
        let (mut loads, statements) = (self.sim.requests(), self.sim.take_statements().len());
        loads.retain(|request| request.port != Port::Fe && request.path.ends_with("/_stream_load"));
        let bytes: u64 = loads.iter().map(|load| load.body_bytes).sum();
        self.until_equal("*", i32::MAX.unsigned_abs())?;
        let [cpu, bytes] = [(used - cpu_before) * 1e6, bytes as f64].map(|total| total / f64::from(count));
        Ok([cpu, bytes, loads.len() as f64, statements as f64])
    }

    fn change_columns(&mut self) -> Result<()> {
        for (alter, columns) in [
            ("ADD COLUMN more VARCHAR(10)", "id, k, IFNULL(more, '-')"),
            ("RENAME COLUMN pad TO note", "id, k, note"),
            ("MODIFY COLUMN more VARCHAR(40)", "id, k, IFNULL(more, '-')"),
            ("DROP COLUMN c", "id, k, note"),
        ] {
            self.server.sql(&format!("ALTER TABLE side.t {alter}; UPDATE side.t SET k = k + 1, more = k WHERE id = 1"));
            self.until_equal(columns, 1000).context(alter)?;
        }
        Ok(())
    }
}

/// The [`COSTS`] of each step of one run, followed by the [`OTHERS`].
fn measure(args: &Args, server: &Server, program: Program, counts_start: bool, alters: bool) -> Result<Vec<f64>> {
    let mut traffic = Traffic::create(server, "side", args.rows * 2)?;
    workload::fill(server, args.rows);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    // Flink CDC's connector fetches the table schema before a MODIFY, and cannot parse the reply of Doris 4.0.
    let sim =
        runtime.block_on(DorisSim::start(SimOptions { user: "root".into(), ..SimOptions::profile(Profile::V2_1) }))?;
    sim.take_statements();
    let dir = DirGuard::temp()?;
    let command =
        program(args, server, [&sim.fe_url(), &sim.sql_addr().to_string(), sim.user(), sim.password()], dir.path())?;
    let process = Guarded::spawn(&command, &dir.path().join("out"), &dir.path().join("err"))?;
    let mut run = Run { server, sim, process, dir };
    // Exclude Flink's startup time. It creates the target once its job is running and has read the first rows.
    let started = if counts_start { 0.0 } else { run.until("the target", |sim| sim.schema("side", "t").is_some())? };
    let snapshot = run.finish(started, args.rows, args.rows)?;
    // Once this delete arrives, the program is known to be streaming.
    server.sql("DELETE FROM side.t WHERE id = 10");
    run.until("the delete", |sim| sim.row_count("side", "t") < u64::from(args.rows))?;

    run.process.signal("STOP")?;
    let transactions = workload::backlog(server, args.rows);
    let (before, rows) = (run.begin(), args.rows - 1 + 2 * transactions);
    run.process.signal("CONT")?;
    let backlog = run.finish(before, rows, transactions * 10)?;

    let before = run.begin();
    let sent = traffic.steady(1000, args.seconds)?;
    let changes = u32::try_from(sent.len())?;
    let live = run.finish(before, rows + changes, changes)?;
    let [p50, p99] = latency(&run.sim, "side", &sent).context("the simulator has forgotten some loads")?;

    let peak = peak_memory(run.process.pid()).context("the program exited unexpectedly")?;
    if alters {
        run.change_columns()?;
    }

    run.process.kill()?;
    Ok([&snapshot[..], &backlog, &live, &[p50, p99, (peak >> 20) as f64]].concat())
}

fn main() -> Result<()> {
    let args = Args::parse();
    // This version of Flink CDC does not support MySQL 8.4 and later.
    let options = ServerOptions::new().flavor(Flavor::Mysql8033).flag("--default-time-zone=+00:00");
    // Raise the write timeout, because the measured program does not read the binlog while the backlog is written.
    let server = Server::start(options.flag("--net-write-timeout=3600").flag("--innodb-redo-log-capacity=1G"))?;
    let mut programs = [("Flink CDC", flink as Program, Vec::new()), ("millstream", millstream, Vec::new())];
    for round in 1..=args.rounds {
        for (name, program, runs) in programs.iter_mut().skip(args.alone.into()) {
            let figures = match &args.doris_pids {
                Some(pids) => real_doris::measure(&args, &server, *program, [pids[0], pids[1]]),
                None => measure(&args, &server, *program, *name == "millstream", round == 1),
            }
            .context(*name)?;
            println!("round {round}, {name}: the target equals the source after each step; {figures:.2?}");
            runs.push(figures);
        }
    }
    println!("\n{:44} {:>10} {:>10} {:>6}", format!("{} rows", args.rows), programs[0].0, programs[1].0, "ratio");
    let (costs, others) = if args.doris_pids.is_some() { (real_doris::COSTS, &[][..]) } else { (COSTS, &OTHERS[..]) };
    let costs = STEPS.iter().flat_map(|step| costs.map(|cost| format!("{step}, {cost}")));
    for (i, figure) in costs.chain(others.iter().map(ToString::to_string)).enumerate() {
        let [theirs, ours] = programs.each_mut().map(|(_, _, runs)| {
            runs.sort_by(|a, b| a[i].total_cmp(&b[i]));
            runs.get(runs.len() / 2).map_or(f64::NAN, |run| run[i])
        });
        println!("{figure:44} {theirs:10.2} {ours:10.2} {:6.1}", theirs / ours);
    }
    if cfg!(debug_assertions) {
        println!("this is a debug build of millstream: its results are not representative");
    }
    Ok(())
}
