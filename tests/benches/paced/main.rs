//! Measures throughput when the servers take time: `cargo bench -p millstream-tests --bench paced -- --help`.
//!
//! The speeds and latencies are assumed, not measured on a cluster. Loads are slow on purpose, so that two cores are not the
//! limit. Needs an idle Linux machine.

mod cluster;
mod run;
mod scenario;
mod source;
mod timeline;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use clap::builder::PossibleValuesParser;
use millstream_tests::engine;

use run::{Measurement, Run};
use scenario::{Goal, Scenario, Work};
use source::{Data, Source};

const DEFAULT_LOAD_SPEED: f64 = 10.0;

/// Replicates into a Doris whose loads have a limited speed, and from a source that is 30 ms away.
///
/// "Streams" is the throughput divided by the speed of one load. "Round trips" is the time that the distance adds, divided by
/// 30 ms. At the default size and speed, the exit code is 1 if a scenario misses a goal. MILLSTREAM_BINARY selects the binary.
#[derive(Debug, Parser)]
struct Args {
    /// The scenarios to run. Default: all.
    #[arg(value_parser = PossibleValuesParser::new(scenario::all().iter().map(|scenario| scenario.name)))]
    scenarios: Vec<String>,
    /// A factor for the number of rows or tables, and for the duration of live traffic.
    #[arg(long, default_value_t = 1.0, value_parser = factor)]
    size: f64,
    /// The speed of one load in MB/s. A saturated BE has twice that speed for all loads together.
    #[arg(long, default_value_t = DEFAULT_LOAD_SPEED, value_parser = factor)]
    load_speed: f64,
    /// Another millstream binary to compare with, in alternating runs.
    #[arg(long, value_parser = file)]
    baseline: Option<PathBuf>,
    /// The runs of each binary. Ratios and goals use the medians.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..))]
    rounds: u8,
    /// A line for the configuration, such as "memory = '1GiB'". It does not apply to the baseline. Can be repeated.
    #[arg(long, value_name = "LINE")]
    set: Vec<String>,
    /// Run this doris-sim binary instead of the built-in simulator, which is too slow in an unoptimized benchmark.
    #[arg(long, value_parser = file)]
    doris_sim: Option<PathBuf>,
    /// Print when each load began, was sent and was answered.
    #[arg(long)]
    timeline: bool,
    /// Print millstream's log.
    #[arg(long)]
    log: bool,
    /// Cargo passes this to every benchmark.
    #[arg(long = "bench", hide = true)]
    _by_cargo: bool,
}

fn factor(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|number| (0.001..=500.0).contains(number)).ok_or("expected a number from 0.001 to 500")
}

fn file(text: &str) -> std::io::Result<PathBuf> {
    std::fs::canonicalize(text)
}

type Figure = fn(&Measurement) -> f64;

fn median(runs: &[Measurement], figure: Figure) -> Option<f64> {
    let mut values = Vec::from_iter(runs.iter().map(figure));
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Runs a scenario's rounds. Returns the goals that it misses. `plain` has the CPU seconds of the plain table.
fn measure(args: &Args, scenario: &Scenario, source: &mut Source, plain: &mut Vec<(Work, f64)>) -> Vec<Goal> {
    println!("{} on {}", scenario.name, scenario.flavor());
    let (mut current, mut baseline) = (Vec::new(), Vec::new());
    for _ in 0..args.rounds {
        let run = Run { args, scenario, binary: engine::binary(), name: "current", settings: &args.set };
        current.push(run.measure(source));
        if let Some(binary) = &args.baseline {
            baseline.push(Run { binary, name: "baseline", settings: &[], ..run }.measure(source));
        }
    }
    let ratio = |figure: Figure| Some(median(&current, figure)? / median(&baseline, figure)?);
    let (time, loads) = (ratio(|run| run.seconds), ratio(|run| run.loads));
    if let (Some(time), Some(cpu), Some(loads)) = (time, ratio(|run| run.cpu_seconds), loads) {
        println!("  relative to the baseline: time {time:.2}, CPU time {cpu:.2}, loads {loads:.2}");
    }

    let cpu = median(&current, |run| run.cpu_seconds).unwrap_or_default();
    if scenario.name.starts_with("plain_") {
        plain.push((scenario.work, cpu));
    }
    let same_work = plain.iter().find(|(work, _)| *work == scenario.work && matches!(scenario.data, Data::Mixed(..)));
    let cost = same_work.map(|(_, plain_cpu)| cpu / plain_cpu);
    if let Some(cost) = cost {
        println!("  CPU time relative to the plain table: {cost:.2}");
    }

    let is_missed = |goal: &Goal| match *goal {
        Goal::MinStreams(min) => median(&current, |run| run.streams) < Some(min),
        Goal::MaxSeconds(max) => median(&current, |run| run.seconds) > Some(max),
        Goal::MaxLoads(max) => median(&current, |run| run.loads) > Some(max),
        Goal::AllBackends => median(&current, |run| run.backends) < Some(cluster::BACKENDS as f64),
        Goal::MaxRoundTrips(max) => median(&current, |run| run.round_trips) > Some(max),
        Goal::MaxTimeRatio(max) => time > Some(max),
        Goal::MaxLoadRatio(max) => loads > Some(max),
        Goal::MaxCost(max) => cost > Some(max),
    };
    scenario.goals.iter().copied().filter(is_missed).collect()
}

fn main() -> ExitCode {
    let (args, mut scenarios, mut exit) = (Args::parse(), scenario::all(), ExitCode::SUCCESS);
    scenarios.retain(|scenario| args.scenarios.is_empty() || args.scenarios.iter().any(|name| name == scenario.name));
    let has_goals = args.size == 1.0 && args.load_speed == DEFAULT_LOAD_SPEED;
    let mut plain = Vec::new();
    for group in scenarios.chunk_by(|a, b| (a.flavor(), a.data) == (b.flavor(), b.data)) {
        let mut source = Source::start(group[0].flavor(), group[0].data, args.size);
        for scenario in group {
            let missed = measure(&args, scenario, &mut source, &mut plain);
            if has_goals && !missed.is_empty() {
                println!("  MISSED: {missed:?}");
                exit = ExitCode::FAILURE;
            }
        }
    }
    exit
}
