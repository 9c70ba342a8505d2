//! `cargo demo` replicates a real MySQL under load, kills millstream repeatedly, and then compares every row.

use std::process::ExitCode;

use clap::Parser;
use millstream_tests::demo::{self, Options, Show, Stopped};

/// Replicates a real MySQL under load into a simulated Doris, kills millstream repeatedly, and compares every row.
#[derive(Debug, Parser)]
#[command(name = "cargo demo --")]
struct Args {
    /// Initial number of rows, in total over three tables.
    #[arg(long, default_value_t = 100_000)]
    rows: u64,
    /// Number of times to kill millstream (SIGKILL).
    #[arg(long, default_value_t = 5)]
    kills: u32,
    /// Duration of the write traffic, in seconds.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Seed for the writes and the timing of the kills. Default: random.
    #[arg(long)]
    seed: Option<u64>,
    /// Print the result as one line of JSON at the end.
    #[arg(long)]
    json: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let seed = args.seed.unwrap_or_else(|| fastrand::u64(1..1_000_000));
    let options = Options { rows: args.rows, kills: args.kills, seconds: args.seconds, seed };
    let show = Show::new();
    let result = demo::run(&options, &show);
    drop(show);
    match result {
        Ok(report) => {
            println!("{report}");
            if args.json {
                println!("{}", report.json());
            }
            if report.is_good() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(Stopped::Missing(what)) => {
            eprintln!("demo: {what}");
            ExitCode::from(2)
        }
        Err(Stopped::Failed(what)) => {
            eprintln!("demo: {what}\n(seed {seed})");
            ExitCode::FAILURE
        }
    }
}
