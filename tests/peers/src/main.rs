//! Compares the speed of this project's binlog reader with that of others: `cargo run --release --manifest-path
//! tests/peers/Cargo.toml -- target/lab/*.binlog`.
//!
//! In every round, each reader reads the same file on one thread and visits every value. CPU time is measured. The
//! program fails if row or value counts differ, so that no reader gains by skipping rows. Only this project verifies
//! checksums: the others lack that check, or their users do not enable it.
//!
//! `ROUNDS` is the number of runs per reader (default 3). `BINLOG_CONNECTOR_JAVA` is the class path of
//! mysql-binlog-connector-java and, for compressed logs, of zstd-jni; without it that reader is skipped.

mod connector;
mod java;
#[path = "../../src/lab/measure.rs"]
#[allow(dead_code, unreachable_pub, reason = "the lab's own, which nothing else here needs the rest of")]
mod measure;
mod mysql_common;
mod own;

use std::error::Error;
use std::path::{Path, PathBuf};

use measure::{Done, Rounds};

type Failure = Box<dyn Error>;

/// The counts that a reader reports for a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Seen {
    /// Row changes; an update counts as one.
    rows: u64,
    /// Values in all row images.
    values: u64,
}

impl Seen {
    /// Fails unless the counts equal `own`, because the timings would not be comparable.
    fn expect(self, own: Self, name: &str, path: &Path) -> Result<(), Failure> {
        if self == own {
            return Ok(());
        }
        Err(format!("{}: {name} saw {self:?}, this project {own:?}", path.display()).into())
    }
}

const OWN: &str = "millstream-binlog, CRCs checked";
const MYSQL_COMMON: &str = "mysql_common";
const CONNECTOR: &str = "mysql-binlog-connector-rust, from memory";
const JAVA: &str = "mysql-binlog-connector-java, warm";

fn main() -> Result<(), Failure> {
    let files: Vec<PathBuf> = std::env::args_os().skip(1).map(PathBuf::from).collect();
    if files.is_empty() {
        return Err("name binlog files, such as those of the lab (docs/internals/benchmarks.md)".into());
    }
    let rounds: usize = std::env::var("ROUNDS").map_or(Ok(3), |n| n.parse())?;
    let mut java = java::Reader::from_env()?;
    for path in &files {
        compare(path, rounds, java.as_mut())?;
    }
    Ok(())
}

fn compare(path: &Path, rounds: usize, mut java: Option<&mut java::Reader>) -> Result<(), Failure> {
    let size = std::fs::metadata(path)?.len();
    let done = |seen: Seen| Done { bytes: size, rows: seen.rows, allocations: None };
    // Warm up the page cache and the JVM's JIT compiler.
    let own = own::read(path)?;
    if own.rows == 0 {
        return Err(format!("{}: no rows", path.display()).into());
    }
    if let Some(java) = &mut java {
        java.read(path)?.0.expect(own, JAVA, path)?;
    }
    let mut ways = Rounds::default();
    for _ in 0..rounds {
        ways.time(OWN, || own::read(path).map(done))?;

        let mut seen = Seen::default();
        ways.time(MYSQL_COMMON, || {
            seen = mysql_common::read(path)?;
            Ok::<_, Failure>(done(seen))
        })?;
        seen.expect(own, MYSQL_COMMON, path)?;

        let bytes = std::fs::read(path)?;
        ways.time(CONNECTOR, || {
            seen = connector::read(&bytes)?;
            Ok::<_, Failure>(done(seen))
        })?;
        seen.expect(own, CONNECTOR, path)?;

        if let Some(java) = &mut java {
            let (seen, time) = java.read(path)?;
            seen.expect(own, JAVA, path)?;
            ways.took(JAVA, done(seen), time);
        }
    }
    let title = format!("{}: {} row changes, {} values", path.display(), own.rows, own.values);
    ways.print_against(&title, MYSQL_COMMON, "x mysql_common");
    Ok(())
}
