//! The demo's final report: the result and the measurements.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::Options;
use super::drive::Driven;
use super::faults::Faults;
use super::kills::{Landed, Moment};
use super::show::grouped;
use super::verify::TableResult;
use crate::workload::Counts;

/// The result of a demo.
#[derive(Clone, Debug)]
pub struct Report {
    /// The demo's settings.
    pub options: Options,
    /// Kills, in order.
    pub kills: Vec<Landed>,
    /// Evidence that a kill did not happen in the replication phase that was planned for it.
    pub doubts: Faults,
    /// Transactions that millstream left open in Doris.
    pub left: Faults,
    /// The number of restarts, including the last run.
    pub restarts: u32,
    /// What the writers committed.
    pub counts: Counts,
    /// How long the writers ran.
    pub writing: Duration,
    /// millstream's running time from the first start until every table was live.
    pub until_live: Duration,
    /// millstream's running time from the end of the snapshot until all changes were visible in Doris.
    pub streaming: Duration,
    /// millstream's peak resident memory, in bytes.
    pub peak_rss: u64,
    /// The result for each table.
    pub tables: Vec<TableResult>,
}

/// The result that `--json` prints, with the fields in this order.
#[derive(Serialize)]
struct Line {
    rows: u64,
    changes: u64,
    kills: usize,
    upsert_equal: bool,
    append_exact: bool,
    snapshot_rows_per_s: u64,
    stream_changes_per_s: u64,
    peak_rss_mb: u64,
}

impl Report {
    pub(super) fn new(options: &Options, driven: Driven, tables: Vec<TableResult>) -> Self {
        let Driven { mut kills, mut doubts, counts, writing, until_live, streaming, live: _, peak_rss, restarts, left } =
            driven;
        let mut divided = false;
        for kill in kills.iter_mut().filter(|kill| kill.moment == Moment::Snapshot) {
            // If runs before and after the kill both read snapshot rows, the kill happened during the snapshot.
            let reads = |of: &dyn Fn(u32) -> bool| -> u64 {
                tables.iter().flat_map(|t| &t.reads).filter(|(era, _)| of(**era)).map(|(_, rows)| rows).sum()
            };
            let (done, open) = (reads(&|era| era <= kill.era), reads(&|era| era > kill.era));
            kill.evidence = format!("{} rows copied before, {} after", grouped(done), grouped(open));
            divided |= done > 0 && open > 0;
        }
        if options.kills >= 3 && !divided {
            doubts.add(|| "no kill happened in the middle of the snapshot".to_owned());
        }
        let options = *options;
        Self { options, kills, doubts, left, restarts, counts, writing, until_live, streaming, peak_rss, tables }
    }

    /// Whether every upsert target equals its source.
    pub fn upsert_equal(&self) -> bool {
        self.tables.iter().all(|table| table.upsert.is_empty())
    }

    /// Whether every append target holds each change exactly once.
    pub fn append_exact(&self) -> bool {
        self.tables.iter().all(|table| table.append.is_empty())
    }

    /// Whether the data is correct and every kill happened at its planned moment.
    pub fn is_good(&self) -> bool {
        self.is_exactly_once() && self.is_proven()
    }

    /// Whether the targets are correct and no Doris transaction is left open.
    fn is_exactly_once(&self) -> bool {
        self.upsert_equal() && self.append_exact() && self.left.is_empty()
    }

    /// Whether every kill happened at its planned moment.
    fn is_proven(&self) -> bool {
        self.kills.len() == self.options.kills as usize && self.doubts.is_empty()
    }

    /// Rows of the source at the end.
    pub fn rows(&self) -> u64 {
        self.tables.iter().map(|table| table.rows).sum()
    }

    /// Snapshot throughput: rows per second of millstream's running time until every table was live.
    ///
    /// A row counts once, even with several targets. The writers run meanwhile, and restarts after kills are included.
    pub fn snapshot_rows_per_s(&self) -> f64 {
        let rows: u64 = self.tables.iter().flat_map(|table| table.reads.values()).sum();
        per_second(rows, self.until_live)
    }

    /// Streaming throughput: binlog changes after each table's snapshot, per second of millstream's streaming time.
    ///
    /// `mysqlbinlog` provides the count. The result cannot exceed the rate of the writers.
    pub fn stream_changes_per_s(&self) -> f64 {
        per_second(self.tables.iter().map(|table| table.listed_live).sum(), self.streaming)
    }

    /// The result as one line of JSON, for `--json`.
    pub fn json(&self) -> String {
        let line = Line {
            rows: self.rows(),
            changes: self.counts.changes(),
            kills: self.kills.len(),
            upsert_equal: self.upsert_equal(),
            append_exact: self.append_exact(),
            snapshot_rows_per_s: whole(self.snapshot_rows_per_s()),
            stream_changes_per_s: whole(self.stream_changes_per_s()),
            peak_rss_mb: self.peak_rss.div_ceil(1 << 20),
        };
        serde_json::to_string(&line).unwrap_or_default()
    }
}

fn per_second(count: u64, time: Duration) -> f64 {
    if time.is_zero() { 0.0 } else { count as f64 / time.as_secs_f64() }
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a rate is not negative, the cast stops at the largest integer, and no conversion without a cast exists"
)]
fn whole(rate: f64) -> u64 {
    rate.round() as u64
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts = &self.counts;
        let sum = |of: fn(&TableResult) -> u64| grouped(self.tables.iter().map(of).sum());
        writeln!(f)?;
        writeln!(
            f,
            "  rows       {} in three tables, {} at the start",
            grouped(self.rows()),
            grouped(self.options.rows)
        )?;
        writeln!(
            f,
            "  changes    {} in {} transactions within {:.1} s: {} inserts, {} updates, {} deletes, {} key changes",
            grouped(counts.changes()),
            grouped(counts.transactions),
            self.writing.as_secs_f64(),
            grouped(counts.inserts),
            grouped(counts.updates),
            grouped(counts.deletes),
            grouped(counts.key_changes),
        )?;
        writeln!(f, "  kill -9    {} of {}; restarts: {}", self.kills.len(), self.options.kills, self.restarts)?;
        for kill in &self.kills {
            writeln!(f, "             at {:.1} s: {} ({})", kill.second, kill.moment, kill.evidence)?;
        }
        let equal = if self.upsert_equal() { "equal" } else { "DIFFERENT" };
        writeln!(f, "  upsert     {equal}: {} rows compared with the source, value by value", sum(|t| t.rows))?;
        let exact = if self.append_exact() { "exact" } else { "WRONG" };
        writeln!(
            f,
            "  append     {exact}: {} rows; {} changes after the snapshot checked against mysqlbinlog",
            sum(|t| t.log_rows),
            sum(|t| t.listed_live),
        )?;
        writeln!(
            f,
            "  snapshot   {} rows/s (until every table was live; includes restarts, with the writers running)",
            grouped(whole(self.snapshot_rows_per_s())),
        )?;
        writeln!(
            f,
            "  stream     {} changes/s (after the snapshot; limited by the writers, which made {}/s)",
            grouped(whole(self.stream_changes_per_s())),
            grouped(whole(per_second(counts.changes(), self.writing))),
        )?;
        writeln!(f, "  peak RSS   {} MiB (millstream)", self.peak_rss.div_ceil(1 << 20))?;
        if crate::engine::is_dev_profile() {
            writeln!(f, "  build      unoptimized, as in `cargo test`; for the real speed: cargo demo --release")?;
        }
        writeln!(f, "  seed       {}", self.options.seed)?;
        writeln!(f)?;
        for table in &self.tables {
            for (name, faults) in [("upsert", &table.upsert), ("append", &table.append)] {
                if !faults.is_empty() {
                    writeln!(f, "  WRONG in the {name} target of {}: {faults}", table.table)?;
                }
            }
        }
        for (what, faults) in [
            ("Kills that missed their planned moment", &self.doubts),
            ("WRONG: transactions left open in Doris", &self.left),
        ] {
            if !faults.is_empty() {
                writeln!(f, "  {what}: {faults}")?;
            }
        }
        let verdict = match (self.is_exactly_once(), self.is_proven()) {
            (true, true) => "every change was delivered exactly once",
            (true, false) => "INCONCLUSIVE: all rows are correct, but some kills missed their planned moment",
            (false, _) => "FAILED: delivery was not exactly once",
        };
        write!(f, "Result: {verdict}")
    }
}
