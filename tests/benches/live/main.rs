//! Measures the cost of replicating live traffic, and how soon a change is visible:
//! `cargo bench -p millstream-tests --bench live`.
//!
//! One `millstream` process with default settings follows single-row transactions at each rate. It is then suspended
//! while a backlog of the same transactions is written, which gives the cost of catching up in the same run.
//! `--freshness` runs the scenarios of [`freshness`] instead.

mod freshness;

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use clap::Parser;
use clap::builder::PossibleValuesParser;
use millstream_tests::doris::SimOptions;
use millstream_tests::engine::Engine;
use millstream_tests::lab::measure::Usage;
use millstream_tests::lab::traffic::{Traffic, latency};
use millstream_tests::rig::{PATIENCE, Rig};
use millstream_tests::server::Server;

/// Measures CPU time and latency under live traffic.
#[derive(Debug, Parser)]
struct Args {
    /// Transactions per second.
    #[arg(default_values = ["100", "1000", "10000"], value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rates: Vec<u32>,
    /// Measures the lag and the loads of these scenarios instead, or of all. Fails if one misses a goal.
    #[arg(long, num_args = 0.., value_parser = PossibleValuesParser::new(freshness::SCENARIOS.map(|it| it.name)))]
    freshness: Option<Vec<String>>,
    /// Seconds at each rate (default 10), or in each scenario (40).
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: Option<u32>,
    /// Transactions in the backlog.
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u32).range(1..))]
    backlog: u32,
    /// Number of runs. The results are medians.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// sink.flush.interval (default 2s, or auto in the scenarios).
    #[arg(long)]
    interval: Option<String>,
    /// sink.compression.
    #[arg(long, default_value = "none")]
    compression: String,
    /// Cargo passes this to every benchmark.
    #[arg(long = "bench", hide = true)]
    _by_cargo: bool,
}

impl Args {
    fn interval(&self) -> &str {
        self.interval.as_deref().unwrap_or_else(|| if self.freshness.is_some() { "auto" } else { "2s" })
    }

    fn seconds(&self) -> u32 {
        self.seconds.unwrap_or_else(|| if self.freshness.is_some() { 40 } else { 10 })
    }
}

const COLUMNS: [&str; 7] = ["tx/s", "CPU µs/tx", "× backlog", "switches/tx", "bytes/tx", "p50 ms", "p99 ms"];

/// A running pipeline.
struct Run {
    rig: Rig,
    engine: Engine,
    rows: u64,
}

impl Run {
    fn usage(&self) -> Result<Usage> {
        Usage::of(self.engine.pid()).with_context(|| format!("millstream has exited:\n{}", self.engine.stderr()))
    }

    /// Waits until `count` more rows are visible. Returns CPU microseconds, context switches and load bytes for each.
    fn cost(&mut self, before: Usage, count: usize) -> Result<[f64; 3]> {
        self.rows += count as u64;
        let (sim, begin) = (self.rig.sim(), Instant::now());
        while sim.row_count("up_live", "t") < self.rows {
            if self.engine.try_wait()?.is_some() || begin.elapsed() > PATIENCE {
                bail!("the rows did not arrive:\n{}", self.engine.stderr());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        let used = self.usage()?.since(before);
        let bytes: u64 = sim.requests().iter().map(|request| request.body_bytes).sum();
        sim.clear_requests();
        Ok([used.time.as_secs_f64() * 1e6, used.switches as f64, bytes as f64].map(|total| total / count as f64))
    }
}

/// One line of [`COLUMNS`] for each rate, and one for the backlog.
fn round(args: &Args, server: &Server) -> Result<Vec<[f64; 7]>> {
    let mut traffic = Traffic::create(server, "live", 1)?;
    let mut rig = Rig::with(server, &["live.t"], SimOptions { counting: true, ..SimOptions::default() });
    rig.appends = false;
    rig.flush = format!("{{ interval = {:?} }}", args.interval());
    rig.sink = format!("compression = {:?}", args.compression);
    let mut engine = rig.spawn();
    engine.wait_for_log("the end of the snapshot", PATIENCE, |log| log.contains("every table is live"));
    let mut run = Run { rig, engine, rows: 0 };
    run.cost(Usage::default(), traffic.steady(100, 1)?.len())?;

    let mut lines = Vec::new();
    for rate in &args.rates {
        let (before, begin) = (run.usage()?, Instant::now());
        let sent = traffic.steady(*rate, args.seconds())?;
        let reached = sent.len() as f64 / begin.elapsed().as_secs_f64();
        let [cpu, switches, bytes] = run.cost(before, sent.len())?;
        let [p50, p99] = latency(run.rig.sim(), "up_live", &sent)
            .context("the simulator has forgotten some loads: use fewer --seconds")?;
        lines.push([reached, cpu, f64::NAN, switches, bytes, p50, p99]);
    }

    run.engine.signal("STOP")?;
    traffic.burst(args.backlog)?;
    let before = run.usage()?;
    run.engine.signal("CONT")?;
    let [backlog, switches, bytes] = run.cost(before, args.backlog as usize)?;
    lines.push([f64::NAN, backlog, f64::NAN, switches, bytes, f64::NAN, f64::NAN]);
    lines.iter_mut().for_each(|line| line[2] = line[1] / backlog);
    Ok(lines)
}

fn run_scenarios(args: &Args, server: &Server, chosen: &[String]) -> Result<()> {
    let mut meets_goals = true;
    for scenario in freshness::SCENARIOS {
        if chosen.is_empty() || chosen.iter().any(|name| name == scenario.name) {
            meets_goals &= scenario.run(server, args.interval(), args.seconds())?;
        }
    }
    ensure!(meets_goals, "some scenarios missed their goals");
    Ok(())
}

fn main() -> Result<()> {
    let args = Args::parse();
    let server = millstream_tests::lab::server()?;
    if let Some(chosen) = &args.freshness {
        return run_scenarios(&args, &server, chosen);
    }

    let rounds = (0..args.rounds).map(|_| round(&args, &server)).collect::<Result<Vec<_>>>()?;
    println!("flush.interval {}, compression {}, medians of {} rounds", args.interval(), args.compression, args.rounds);
    println!("{:8}{}", "", COLUMNS.map(|name| format!("{name:>13}")).concat());
    for (line, name) in args.rates.iter().map(ToString::to_string).chain(["backlog".to_owned()]).enumerate() {
        print!("{name:8}");
        for (column, decimals) in [0, 2, 1, 3, 0, 0, 0].into_iter().enumerate() {
            let mut values: Vec<f64> = rounds.iter().map(|round| round[line][column]).collect();
            values.sort_by(f64::total_cmp);
            match values[values.len() / 2] {
                median if median.is_nan() => print!("{:13}", ""),
                median => print!("{median:13.decimals$}"),
            }
        }
        println!();
    }
    Ok(())
}
