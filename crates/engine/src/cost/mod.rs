//! Encodes the rows of a binlog file repeatedly, so that tests can count the instructions and allocations of a row.
//!
//! `.ci/instructions` compiles this crate as a program whose entry point is [`main`]. Only the code that it reaches is
//! then optimized, which takes a fraction of the time of a release build.

mod encoder;
mod jobs;

use bytes::Bytes;
use millstream_binlog::BinlogFile;
use millstream_doris_sink::{Batch, Mode};

pub use jobs::Jobs;

type Failure = Box<dyn std::error::Error>;

const USAGE: &str = "usage: PASSES FILE find|json|csv|auto|values append|upsert
       PASSES FILE find|job inserts|updates [SETTING...]";

fn events(log: &[u8]) -> Result<Vec<Bytes>, Failure> {
    let mut file = BinlogFile::new(log, 1 << 30)?;
    let mut events = Vec::new();
    while let Some(raw) = file.next()? {
        events.push(Bytes::copy_from_slice(raw.bytes));
    }
    Ok(events)
}

/// Prints the number of rows and bytes of one pass.
///
/// # Errors
/// The arguments, the file or a row are invalid.
#[allow(clippy::print_stdout, reason = "its result")]
pub fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let [passes, path, what @ ..] = args.as_slice() else { return Err(USAGE.into()) };
    let passes = passes.parse::<usize>()?;
    let log = std::fs::read(path)?;
    let (rows, bytes) = match *what {
        [format, "append"] => encoder::run(&events(&log)?, format, Mode::Append, passes)?,
        [format, "upsert"] => encoder::run(&events(&log)?, format, Mode::Upsert, passes)?,
        [work @ ("find" | "job"), changes @ ("inserts" | "updates"), ref settings @ ..] => {
            let mut jobs = Jobs::new(&log, settings, changes == "updates")?;
            let mut batch = Batch::new(Mode::Upsert);
            let rows = (0..passes).try_fold(0, |_, _| jobs.pass(work == "job"))?;
            jobs.finish()?.into_iter().for_each(|lines| batch.append(lines));
            (rows, batch.bytes())
        }
        _ => return Err(USAGE.into()),
    };
    println!("{rows} {}", bytes.checked_div(passes).ok_or(USAGE)?);
    Ok(())
}
