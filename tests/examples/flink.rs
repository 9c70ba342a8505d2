//! Runs the same workload through Flink CDC's MySQL-to-Doris pipeline and through millstream. `.ci/long flink`
//! downloads the jars and runs this program.
//!
//! Each copies a table from a real MySQL into a simulated Doris, catches up on a backlog of as many changes as there are
//! rows, and follows live traffic. In the first round it then applies some schema changes. After each step, the target
//! must equal the source.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use clap::Parser;
use millstream_tests::doris::{DorisSim, Port, Profile, SimOptions};
use millstream_tests::engine;
use millstream_tests::guard::{DirGuard, Guarded};
use millstream_tests::lab::measure::{peak_memory, processor_time};
use millstream_tests::lab::traffic::{Traffic, latency};
use millstream_tests::server::{Flavor, REPL_PASSWORD, Server, ServerOptions};

/// How long one step may take.
const LIMIT: Duration = Duration::from_secs(1200);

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
}

const STEPS: [&str; 3] = ["snapshot", "backlog", "live traffic"];
/// What is measured for each step. The first two are divided by the number of rows or changes.
const COSTS: [&str; 4] = ["CPU µs per row", "bytes per row", "loads", "SQL statements"];
const OTHERS: [&str; 3] = ["live traffic, median latency, ms", "live traffic, p99 latency, ms", "peak memory, MiB"];

/// Writes a program's configuration into a directory, and gives the command that runs it.
type Program = fn(&Args, &Server, &DorisSim, &Path) -> Result<Command>;

fn flink(args: &Args, server: &Server, sim: &DorisSim, dir: &Path) -> Result<Command> {
    let pipeline = serde_json::json!({
        "source": {
            "type": "mysql", "hostname": "127.0.0.1", "port": server.port(), "username": "repl", "password": REPL_PASSWORD,
            "tables": "side.t", "server-id": "5400-5404", "server-time-zone": "UTC",
            "jdbc.properties.allowPublicKeyRetrieval": true, "jdbc.properties.useSSL": false,
        },
        "sink": {
            "type": "doris", "fenodes": sim.fe_url().trim_start_matches("http://"), "username": sim.user(), "password": sim.password(),
            "table.create.properties.light_schema_change": true, "table.create.properties.replication_num": 1,
        },
        "pipeline": {"name": "side", "parallelism": 2, "schema.change.behavior": "evolve"},
    });
    // JSON is valid YAML.
    let file = dir.join("pipeline.yaml");
    fs::write(&file, format!("{pipeline:#}"))?;
    let mut java = Command::new("java");
    java.args([
        "-Xmx2g",
        "-XX:+UseParallelGC",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-cp",
        &args.class_path,
    ]);
    java.args(["lang", "util"].map(|package| format!("--add-opens=java.base/java.{package}=ALL-UNNAMED")));
    java.arg(format!("-Djava.io.tmpdir={}", dir.display())).arg("Pipeline").arg(file);
    Ok(java)
}

fn millstream(args: &Args, server: &Server, sim: &DorisSim, dir: &Path) -> Result<Command> {
    let (url, fe, sql, user, password) = (server.url("repl"), sim.fe_url(), sim.sql_addr(), sim.user(), sim.password());
    let (file, state, interval) = (dir.join("side.toml"), dir.join("state"), &args.interval);
    // Flink CDC does not use TLS by default.
    let config = format!(
        r#"name = "side"
source = {{ url = "{url}", tables = ["side.t"], ssl_mode = "disabled", allow_public_key_retrieval = true }}
sink = {{ type = "doris", fe = ["{fe}"], sql = "{sql}", user = "{user}", password = "{password}", flush.interval = {interval:?} }}
state = {{ dir = {state:?} }}
"#
    );
    fs::write(&file, config)?;
    let mut command = Command::new(engine::binary());
    command.args(["run", "-c"]).arg(file);
    Ok(command)
}

/// Inserts rows of the shape that sysbench has.
fn insert(first: u32, last: u32) -> String {
    format!(
        "INSERT INTO side.t WITH RECURSIVE n (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {last}) \
         SELECT i, i % 1000, LEFT(SHA2(i, 512), 119), LEFT(SHA2(i, 256), 59) FROM n;"
    )
}

/// Four updates, two deletes and four inserts. No key changes twice, so that neither program can leave a change out.
fn transaction(n: u32, rows: u32) -> String {
    let (old, new) = (n * 10, rows + n * 4);
    format!(
        "BEGIN; UPDATE side.t SET k = k + 1, c = REVERSE(c) WHERE id > {old} AND id <= {old} + 4; \
         DELETE FROM side.t WHERE id IN ({old} + 5, {old} + 6); {} COMMIT;",
        insert(new + 1, new + 4)
    )
}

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
    server.sql(&format!("SET cte_max_recursion_depth = {}; {}", args.rows, insert(1, args.rows)));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    // Flink CDC's connector fetches the table schema before a MODIFY, and cannot parse the reply of Doris 4.0.
    let sim =
        runtime.block_on(DorisSim::start(SimOptions { user: "root".into(), ..SimOptions::profile(Profile::V2_1) }))?;
    sim.take_statements();
    let dir = DirGuard::temp()?;
    let command = program(args, server, &sim, dir.path())?;
    let process = Guarded::spawn(&command, &dir.path().join("out"), &dir.path().join("err"))?;
    let mut run = Run { server, sim, process, dir };
    // Exclude Flink's startup time. It creates the target once its job is running and has read the first rows.
    let started = if counts_start { 0.0 } else { run.until("the target", |sim| sim.schema("side", "t").is_some())? };
    let snapshot = run.finish(started, args.rows, args.rows)?;
    // Once this delete arrives, the program is known to be streaming.
    server.sql("DELETE FROM side.t WHERE id = 10");
    run.until("the delete", |sim| sim.row_count("side", "t") < u64::from(args.rows))?;

    run.process.signal("STOP")?;
    let transactions = args.rows / 10;
    for some in Vec::from_iter(0..transactions).chunks(1000) {
        server.sql(&some.iter().map(|n| transaction(*n, args.rows)).collect::<String>());
    }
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
    let server = Server::start(options.flag("--net-write-timeout=1200"))?;
    let mut programs = [("Flink CDC", flink as Program, Vec::new()), ("millstream", millstream, Vec::new())];
    for round in 1..=args.rounds {
        for (name, program, runs) in programs.iter_mut().skip(args.alone.into()) {
            let figures = measure(&args, &server, *program, *name == "millstream", round == 1).context(*name)?;
            println!("round {round}, {name}: the target equals the source after each step; {figures:.2?}");
            runs.push(figures);
        }
    }
    println!("\n{:44} {:>10} {:>10} {:>6}", format!("{} rows", args.rows), programs[0].0, programs[1].0, "ratio");
    let costs = STEPS.iter().flat_map(|step| COSTS.map(|cost| format!("{step}, {cost}")));
    for (i, figure) in costs.chain(OTHERS.map(str::to_owned)).enumerate() {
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
