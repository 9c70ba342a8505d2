//! The options and the results of a verification.

use std::time::Duration;

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use crate::checkpoint::Remedy;
use crate::clock;
use crate::config::verification::Schedule;
use crate::expr::condition::Condition;
use crate::status::gaps::Gap;
use crate::status::{Time, Verified};
use crate::verify::proof::Tally;

/// A target's verification stops after this many differences. This also limits its repairs.
pub(crate) const MAX_FINDINGS: usize = 10_000;
/// Up to this many keys are repaired even if they exceed 1% of the table.
const FEW_KEYS: u64 = 100;
pub(crate) const TOO_MANY_TO_REPAIR: &str = "more than 1% of the rows differ";

/// What stands in [`Outcome::not_repaired`] if a rebuild repairs a mirror instead.
pub(crate) const BEING_REBUILT: &str = "the table has no key, so it is rebuilt; `millstream status` shows the progress";

/// How the reason begins if the comparison of a single key has had to wait for too long.
pub(crate) const WAITING: &str = "it has to wait: ";

/// Seconds since 1970.
pub(crate) fn now() -> u64 {
    clock::unix_seconds()
}

pub(crate) fn count(n: usize) -> u64 {
    u64::try_from(n).unwrap_or(u64::MAX)
}

/// The options of a verification request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Options {
    /// Names of source tables or targets. Empty means all.
    pub(crate) tables: Vec<String>,
    /// The fraction of cells to compare, in millionths.
    pub(crate) sample: Option<u32>,
    pub(crate) repair: bool,
    /// The rate limit for reads; 0 means no limit.
    pub(crate) rows_per_second: u64,
    /// For continuous verification, the minimum interval between the starts of two passes.
    pub(crate) every: Option<Duration>,
    /// The text of `--where`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) condition: Option<String>,
    /// Set if the pass erases rows instead of comparing them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) erase: Option<Erase>,
}

/// The options that only `erase` has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Erase {
    /// Set if histories are pruned up to this time.
    pub(crate) before: Option<String>,
    /// The key columns of the tables that the pipeline no longer knows.
    #[serde(default)]
    pub(crate) key: Vec<String>,
    /// If not, the rows are only counted.
    pub(crate) is_confirmed: bool,
}

impl From<Schedule> for Options {
    fn from(schedule: Schedule) -> Self {
        Self { rows_per_second: schedule.rows_per_second, every: Some(schedule.every), ..Self::default() }
    }
}

impl Options {
    /// `None` for a one-time pass.
    pub(crate) fn schedule(&self) -> Option<Schedule> {
        Some(Schedule { every: self.every?, rows_per_second: self.rows_per_second })
    }

    /// Whether both request the same work, ignoring the rate limit and interval.
    pub(crate) fn is_same_work(&self, other: &Self) -> bool {
        (&self.tables, self.sample, self.repair) == (&other.tables, other.sample, other.repair)
            && (&self.condition, &self.erase) == (&other.condition, &other.erase)
    }

    /// The condition of `--where`.
    pub(crate) fn range(&self) -> Result<Option<Condition>, String> {
        self.condition.as_deref().map(Condition::parse).transpose().map_err(|why| format!("--where: {why}"))
    }

    /// Picks a sample of at least one of `parts`, preserving their order.
    pub(crate) fn choose<T>(&self, parts: Vec<T>) -> Vec<T> {
        let Some(share) = self.sample else { return parts };
        let wanted = count(parts.len()).saturating_mul(share.into()).div_ceil(1_000_000).max(1);
        let wanted = usize::try_from(wanted).unwrap_or(usize::MAX).min(parts.len());
        let mut chosen = fastrand::choose_multiple(parts.into_iter().enumerate(), wanted);
        chosen.sort_unstable_by_key(|(at, _)| *at);
        chosen.into_iter().map(|(_, part)| part).collect()
    }
}

/// A binlog position, and the time at which the stream reached it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Point {
    pub(crate) position: String,
    pub(crate) time: u64,
}

impl Point {
    /// The time in RFC 3339 format.
    pub(crate) fn utc(&self) -> String {
        // Years after 9999 cannot be formatted.
        humantime::format_rfc3339_seconds(clock::from_unix(Duration::from_secs(self.time))).to_string()
    }
}

/// How a key, or a load of an append target, differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Missing,
    Extra,
    Doubled,
    Changed,
}

/// A column whose values differ, with a prefix of each value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Values {
    pub(crate) column: String,
    pub(crate) source: Option<String>,
    pub(crate) doris: Option<String>,
}

/// A key that differs or, for an append target, a range of sequence numbers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Finding {
    /// The encoded key. For a whole mirror, a hash of what Doris has in addition to the source.
    pub(crate) bytes: Vec<u8>,
    /// The key as an SQL condition. Empty for a whole mirror.
    #[serde(default)]
    pub(crate) condition: String,
    /// The name and value of each key column.
    pub(crate) key: Vec<(String, Option<String>)>,
    pub(crate) kind: Kind,
    pub(crate) rows_expected: u64,
    pub(crate) rows_found: u64,
    pub(crate) values: Vec<Values>,
    /// The highest sequence number among the rows with this key in Doris.
    pub(crate) sequence: Option<i64>,
    /// Whether `sequence` is higher than any that this process assigns, so that no load can overwrite the row.
    pub(crate) foreign: bool,
    pub(crate) position: String,
    pub(crate) repaired: bool,
}

/// The status of a target's verification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Stage {
    #[default]
    Open,
    /// Everything requested was compared.
    Done,
    /// The verification ended early, for this reason.
    Unfinished(String),
    /// The target cannot be verified, for this reason.
    Refused(String),
}

/// The results of a verification pass for one target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) stage: Stage,
    pub(crate) tally: Tally,
    pub(crate) cells: u64,
    /// The number of source values that are expected to be NULL in Doris, because of `sink.on_bad_value`.
    #[serde(default)]
    pub(crate) bad_values: u64,
    /// Rows of an append target whose count is correct but whose values cannot be compared.
    pub(crate) only_counted: u64,
    /// Rows of an append target that were loaded without checksums.
    pub(crate) not_compared: u64,
    pub(crate) from: Option<Point>,
    pub(crate) to: Option<Point>,
    /// The columns that were not compared, each with the reason.
    pub(crate) columns_left_out: Vec<(String, String)>,
    pub(crate) findings: Vec<Finding>,
    /// The repaired keys of a range that `findings` no longer lists.
    #[serde(default)]
    pub(crate) unlisted_repairs: u64,
    /// The source rows that the target's filter rejects.
    #[serde(default)]
    pub(crate) filtered: u64,
    /// The rows of a range that are in the target's table of dropped rows.
    #[serde(default)]
    pub(crate) dropped: u64,
    /// Why a requested repair was not attempted.
    pub(crate) not_repaired: Option<String>,
    /// Whether the stored schema differs from the source's schema. The reason in `stage` describes the difference.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) schema_differs: bool,
    /// The ID of the gap that the target had when its comparison began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) began_with_gap: Option<u64>,
    /// The ID of the difference that the target had when its comparison began, or that this comparison has recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) difference: Option<u64>,
    /// The ID of the doubt that the target had when its comparison began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doubt: Option<u64>,
    /// Why nothing was compared, although that is no failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) skipped: Option<String>,
    /// Which differences would pass for kept rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cannot_see: Option<String>,
    /// The number of rows that Doris had when the comparison began.
    #[serde(default)]
    pub(crate) rows_in_doris: u64,
    /// Whether Doris could lack rows or values without this comparison showing a difference.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) is_inconclusive: bool,
    /// The gap that the target still had at the end, unless the user has accepted it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gap: Option<Gap>,
}

impl Outcome {
    /// Whether everything that was compared is equal, and nothing was excused.
    pub(crate) const fn is_proof(&self) -> bool {
        self.findings.is_empty() && !self.is_inconclusive && self.tally.kept == 0 && self.not_compared == 0
    }

    pub(crate) fn unrepaired(&self) -> u64 {
        count(self.findings.iter().filter(|finding| !finding.repaired).count())
    }

    /// The keys or ranges that differed, repaired or not.
    pub(crate) fn differing(&self) -> u64 {
        count(self.findings.len()).saturating_add(self.unlisted_repairs)
    }

    pub(crate) fn repaired(&self) -> u64 {
        self.differing().saturating_sub(self.unrepaired())
    }

    /// Whether so many keys differ that a repair does not write them one by one.
    pub(crate) fn is_beyond_repair(&self) -> bool {
        let limit = (self.rows().max(self.rows_in_doris) / 100).max(FEW_KEYS);
        self.findings.len() > MAX_FINDINGS || count(self.findings.len()) > limit
    }

    /// What removes the differences that are left, if there are any.
    pub(crate) fn remedy(&self, mode: Mode, options: &Options) -> Option<Remedy> {
        if self.schema_differs {
            return Some(Remedy::ReloadSchema);
        }

        let left = Vec::from_iter(self.findings.iter().filter(|found| !found.repaired));
        let first = left.first()?;
        let has_been_written = options.repair && self.stage == Stage::Done;
        Some(if mode.is_history() {
            Remedy::NewHistory
        } else if first.key.is_empty() {
            Remedy::Sweep
        } else if left.iter().all(|found| found.rows_expected > 1) {
            Remedy::ChangeKeys
        } else if left.iter().any(|found| found.foreign) {
            Remedy::NewTable
        } else if options.condition.is_some() && !has_been_written {
            Remedy::RepairRange
        } else if self.is_beyond_repair() {
            Remedy::Sweep
        } else if has_been_written {
            Remedy::NewTable
        } else {
            Remedy::Repair
        })
    }

    /// The number of compared rows that should exist in Doris. Extra rows are not counted.
    pub(crate) fn rows(&self) -> u64 {
        self.findings.iter().fold(self.tally.equal.saturating_add(self.unlisted_repairs), |rows, finding| {
            rows.saturating_add(finding.rows_expected)
        })
    }
}

/// One target of a verification pass, with its results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TargetReport {
    /// The source table, as `database.table`. `target` has the same format.
    pub(crate) table: String,
    pub(crate) target: String,
    pub(crate) mode: Mode,
    pub(crate) outcome: Outcome,
}

impl TargetReport {
    pub(crate) fn is_same_target(&self, other: &Self) -> bool {
        self.table == other.table && self.target == other.target
    }

    /// The display name: the source table, followed by the target if their names differ.
    pub(crate) fn name(&self) -> String {
        if self.table == self.target { self.table.clone() } else { format!("{} -> {}", self.table, self.target) }
    }
}

/// A summary of the rows in a merged table that belong to other pipelines or to no pipeline.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct OtherRows {
    pub(crate) target: String,
    pub(crate) other_owners: Vec<String>,
    /// Shards that have rows and no owner, such as those of dropped tables.
    pub(crate) unclaimed_shards: Vec<String>,
    pub(crate) unclaimed_rows: u64,
    /// The error, if these rows could not be counted.
    pub(crate) error: Option<String>,
}

/// A table's results across all its targets, for `status` and the metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// Every row was compared at or after this time, in seconds since 1970.
    pub(crate) proved_since: Option<u64>,
    /// The number of rows that the last complete pass compared.
    pub(crate) rows: u64,
    /// The total number of repaired keys.
    pub(crate) repairs: u64,
}

impl From<Summary> for Verified {
    fn from(Summary { proved_since, rows, repairs }: Summary) -> Self {
        let proved_since = proved_since.map(|seconds| Time::from_micros(seconds.saturating_mul(1_000_000)));
        Self { proved_since, rows, differing: 0, repairs }
    }
}
