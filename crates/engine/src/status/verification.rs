//! Says how much background verification has proven, and which targets it cannot compare.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::verification::Schedule;
use crate::text::advice::argument;
use crate::text::{count, plural, span};

use super::time::Time;

/// A result counts until the next one is overdue: for two periods, the duration of its pass, and this many seconds.
const SLACK: u64 = 60;

/// The results of `verify` for a table.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Verified {
    /// Every row was compared at or after this time.
    pub(crate) proved_since: Option<Time>,
    pub(crate) rows: u64,
    /// Keys that differ, and are neither repaired nor accepted.
    pub(crate) differing: u64,
    /// Keys that were ever repaired.
    pub(crate) repairs: u64,
}

/// The latest result of one target.
pub(crate) struct TargetResult {
    pub(crate) table: String,
    pub(crate) target: String,
    /// When its last complete pass began, in Unix seconds, unless it differs.
    pub(crate) equal_since: Option<u64>,
    /// The seconds that its last pass took.
    pub(crate) duration: u64,
    pub(crate) rows: u64,
    /// Why it is not verified.
    pub(crate) problem: Option<String>,
}

/// Everything that verification contributes to a status.
pub(crate) struct Results {
    pub(crate) tables: BTreeMap<String, Verified>,
    pub(crate) targets: Vec<TargetResult>,
    /// Whether background verification reads only some tables, or a sample.
    pub(crate) is_selective: bool,
    /// `None` without background verification.
    pub(crate) schedule: Option<Schedule>,
    /// Whether `verify --stop` has stopped it.
    pub(crate) is_suspended: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unverified {
    pub(crate) reason: String,
    pub(crate) way_out: String,
}

/// The state of background verification.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Verification {
    pub(crate) targets: u64,
    /// The targets that were found equal in the last `within_seconds`.
    pub(crate) equal: u64,
    pub(crate) within_seconds: u64,
    pub(crate) every_seconds: u64,
    pub(crate) rows_per_second: u64,
    pub(crate) stopped: bool,
    pub(crate) unverified: Vec<Unverified>,
    /// Present if the rate cannot cover the data within the period.
    pub(crate) shortfall: Option<String>,
}

impl Verification {
    /// `results` are those of the pipeline's present `targets`.
    pub(super) fn of(
        schedule: Schedule,
        is_suspended: bool,
        targets: u64,
        results: &[TargetResult],
        now: Time,
    ) -> Self {
        let every = schedule.every.as_secs();
        let mut ages = Vec::new();
        let mut unverified = Vec::new();
        let mut rows = 0_u64;

        for result in results {
            let age = result.equal_since.map(|since| crate::text::rounded(now.since(Time(since as f64))));
            let limit = every.saturating_mul(2).saturating_add(result.duration).saturating_add(SLACK);
            ages.extend(age.filter(|age| *age <= limit));

            let Some(problem) = &result.problem else {
                rows = rows.saturating_add(result.rows);
                continue;
            };
            unverified.push(Unverified {
                reason: format!(
                    "{} is not verified in the background: {problem}",
                    target_name(&result.target, &result.table)
                ),
                way_out: format!(
                    "`millstream verify -c FILE {}` compares it now, or says why it cannot.",
                    argument(&result.table)
                ),
            });
        }

        Self {
            targets,
            equal: ages.len() as u64,
            within_seconds: ages.into_iter().fold(every, u64::max),
            every_seconds: every,
            rows_per_second: schedule.rows_per_second,
            stopped: is_suspended,
            unverified,
            shortfall: schedule.shortfall(rows),
        }
    }

    /// Such as `210 of 212 targets were equal within 7 days`.
    pub(super) fn text(&self) -> String {
        let verb = if self.targets == 1 { "was" } else { "were" };
        let stopped = if self.stopped { "; stopped until the next start" } else { "" };
        let within = span(self.within_seconds as f64);
        format!("{} of {} {verb} equal within {within}{stopped}", count(self.equal), plural(self.targets, "target"))
    }
}

/// A target's name, with that of its source table if it is another one.
pub(super) fn target_name(target: &str, table: &str) -> String {
    if target == table { target.to_owned() } else { format!("{target} (from {table})") }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const DAY: u64 = 86_400;

    #[test]
    fn only_recent_and_equal_targets_count_as_proven() {
        let result = |days_ago: Option<u64>, problem: Option<&str>| TargetResult {
            table: "d.t".to_owned(),
            target: "ods.t".to_owned(),
            equal_since: days_ago.map(|days| (100 - days) * DAY),
            duration: 0,
            rows: 2_000_000_000,
            problem: problem.map(str::to_owned),
        };
        let weekly = Schedule { every: Duration::from_secs(7 * DAY), rows_per_second: 5000 };
        let of = |results: &[TargetResult]| Verification::of(weekly, false, 4, results, Time((100 * DAY) as f64));

        let skipped = of(&[result(Some(1), None), result(None, Some("no key"))]);
        assert_eq!(skipped.text(), "1 of 4 targets were equal within 7 days");
        assert_eq!(skipped.unverified[0].reason, "ods.t (from d.t) is not verified in the background: no key");
        assert_eq!(skipped.shortfall, None);

        let late = of(&[result(Some(1), None), result(Some(9), None), result(Some(30), None)]);
        assert_eq!(late.text(), "2 of 4 targets were equal within 9 days");
        assert!(late.shortfall.unwrap().contains("rows_per_second = 13000"));
    }
}
