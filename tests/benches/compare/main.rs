//! Compares millstream with Flink CDC and ape-dts, each with its recommended settings and tuned:
//! `cargo bench -p millstream-tests --bench compare -- --help`.
//!
//! Doris is the simulator. Its speeds are assumed, not measured on a cluster. Needs an idle Linux machine.

mod run;
mod tools;

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use clap::Parser;
use millstream_tests::lab::traffic::{Traffic, latency};
use millstream_tests::server::{Flavor, Server, ServerOptions};

use run::{Cost, Run};
use tools::{Job, Position, Settings, Tool, Work};

/// The databases of the snapshot and the backlog, and of the live changes. Each has one table, `t`.
const BULK: &str = "bulk";
const LIVE: &str = "live";
const LIVE_RATE: u32 = 500;

/// Measures a snapshot, the same rows as a backlog, and the lag of live changes. Another tool runs only if you name its files.
#[derive(Debug, Parser)]
struct Args {
    /// The executable of ape-dts (dt-main).
    #[arg(long, value_name = "FILE", value_parser = file)]
    ape_dts: Option<PathBuf>,
    /// A Java class path with the jars of Flink CDC and Flink, and the class in tests/peers/flink. `java` must be in PATH.
    #[arg(long, value_name = "CLASS_PATH")]
    flink_cdc: Option<String>,
    /// The rows of the snapshot and the backlog. The default is 1 GB.
    #[arg(long, default_value_t = 2_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    rows: u32,
    /// Seconds of live changes, at 500 single-row transactions per second.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Cargo passes this to every benchmark.
    #[arg(long = "bench", hide = true)]
    _by_cargo: bool,
}

fn file(text: &str) -> std::io::Result<PathBuf> {
    std::fs::canonicalize(text)
}

fn binlog_end(server: &Server) -> Result<Position> {
    let status = server.sql("SHOW MASTER STATUS");
    let row = status.first().context("the source has no binlog")?;
    Ok(Position { file: row[0].clone(), offset: row[1].parse()? })
}

/// Inserts rows of 500 bytes in transactions of 1,000. Returns the binlog position before them.
fn fill(server: &Server, rows: u32) -> Result<Position> {
    let mut session = server.session()?;
    session.sql(&format!(
        "SET sql_log_bin = 0; CREATE DATABASE {BULK}; USE {BULK};
         CREATE TABLE t (id BIGINT PRIMARY KEY, n INT, at DATETIME, note VARCHAR(500)); SET sql_log_bin = 1"
    ))?;

    let start = binlog_end(server)?;
    for first in (1..=rows).step_by(1000) {
        session.sql(&format!(
            "INSERT INTO t WITH RECURSIVE n (i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {})
             SELECT i, i % 1000, NOW(), REPEAT(SHA2(i, 256), 7) FROM n",
            rows.min(first + 999)
        ))?;
    }
    session.sql("ANALYZE LOCAL TABLE t")?;
    Ok(start)
}

/// Returns the table cell for a snapshot or a backlog, and the peak memory in bytes.
fn copy(job: &Job<'_>, rows: u32) -> Result<(String, u64)> {
    let Cost { seconds, cpu_seconds, loads, peak_memory } = Run::start(job)?.until_rows(rows.into())?;
    Ok((format!("{seconds:.1} ({cpu_seconds:.1}; {loads})"), peak_memory))
}

/// Returns the table cells for the lag and for its loads.
fn follow(tool: &Tool, settings: Settings, server: &Server, seconds: u32) -> Result<String> {
    let mut traffic = Traffic::create(server, LIVE, 1)?;
    let start = binlog_end(server)?;
    let mut run = Run::start(&Job { tool, settings, work: Work::Live, server, start: &start })?;

    // A tool may send the first row in its snapshot. The second shows that it reads the binlog.
    let mut loads_before = 0;
    for rows in 1..=2 {
        traffic.burst(1)?;
        loads_before = run.until_rows(rows)?.loads;
    }

    let sent = traffic.steady(LIVE_RATE, seconds)?;
    let loads = run.until_rows(2 + sent.len() as u64)?.loads - loads_before;
    let [median, p99] = latency(run.sim(), LIVE, &sent).context("the simulator has forgotten some loads")?;
    Ok(format!("{:.2} ({:.2}) | {:.0}", median / 1000.0, p99 / 1000.0, loads as f64 * 60.0 / f64::from(seconds)))
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut tools = vec![Tool::Millstream];
    tools.extend(args.flink_cdc.map(|class_path| Tool::FlinkCdc { class_path }));
    tools.extend(args.ape_dts.map(|program| Tool::ApeDts { program }));

    // Flink CDC 3.2 does not support MySQL 8.4 and later.
    let flags = ["--default-time-zone=+00:00", "--innodb-buffer-pool-size=1536M", "--innodb-redo-log-capacity=512M"];
    let options = flags.into_iter().fold(ServerOptions::new().flavor(Flavor::Mysql8033), ServerOptions::flag);
    let server = Server::start(options)?;
    let start = fill(&server, args.rows)?;

    println!(
        "| Tool | Settings | Snapshot: seconds (CPU seconds; loads) | Backlog | Peak memory, MiB | Lag: median (p99), s \
         | Loads a minute |\n|---|---|---|---|---|---|---|"
    );
    for tool in &tools {
        for settings in [Settings::Recommended, Settings::Tuned] {
            let job = |work| Job { tool, settings, work, server: &server, start: &start };
            let step = |name| format!("{tool}, {settings}: {name}");

            let (snapshot, snapshot_memory) = copy(&job(Work::Snapshot), args.rows).context(step("snapshot"))?;
            let (backlog, backlog_memory) = copy(&job(Work::Backlog), args.rows).context(step("backlog"))?;
            let live = follow(tool, settings, &server, args.seconds).context(step("live changes"))?;

            let memory = snapshot_memory.max(backlog_memory) >> 20;
            println!("| {tool} | {settings} | {snapshot} | {backlog} | {memory} | {live} |");
        }
    }
    if cfg!(debug_assertions) {
        println!("this is a debug build: its results are not representative");
    }
    Ok(())
}
