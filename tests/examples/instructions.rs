//! Decodes and filters binlog rows, for use with an instruction counter. Subtract two runs to get the cost of the rows
//! alone (10,000 per pass):
//!
//! ```sh
//! cargo build --release -p millstream-tests --example instructions
//! for passes in 1 11; do valgrind --tool=callgrind target/release/examples/instructions integer $passes; done
//! ```

#[path = "../tests/counts/filter.rs"]
mod filter;

fn main() -> Result<(), String> {
    const HELP: &str = "usage: instructions integer|composite|live PASSES";
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [what, passes] = args.as_slice() else { return Err(HELP.into()) };
    let passes = passes.parse().map_err(|_| HELP)?;
    let rows = match what.as_str() {
        "integer" => filter::integer(passes),
        "composite" => filter::composite(passes),
        "live" => filter::live(passes),
        _ => return Err(HELP.into()),
    };
    println!("{rows} rows");
    Ok(())
}
