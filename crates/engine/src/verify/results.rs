//! The latest result of each target, and when background verification owes it the next pass.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::Mode;
use serde::{Deserialize, Serialize};

use crate::status::Verified;
use crate::status::verification::TargetResult;
use crate::verify::report::{BEING_REBUILT, MAX_FINDINGS, Stage, Summary, TargetReport, now};

/// A failed pass is repeated after this many seconds, or after this multiple of its duration, unless the period is shorter.
const RETRY: (u64, u64) = (3600, 20);
/// The same for a target in doubt.
const URGENT_RETRY: u64 = 60;

pub(crate) const FAILED: &str = "its comparison fails";

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Proof {
    mode: Mode,
    #[serde(flatten)]
    summary: Summary,
    /// Whether the target was quarantined after its last verification.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    quarantined: bool,
    /// Whether a difference was found in or after the last complete pass, and not repaired.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    differs: bool,
    /// When its last pass began and ended, whatever the result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    attempt: Option<(u64, u64)>,
    /// Why that pass has compared nothing, or not everything. It quotes no keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
    /// Whether its next pass goes before those of other targets.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    is_first: bool,
    /// The source's estimate of its rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    estimate: Option<u64>,
}

impl Proof {
    fn new(mode: Mode) -> Self {
        let summary = Summary::default();
        Self {
            mode,
            summary,
            quarantined: false,
            differs: false,
            attempt: None,
            problem: None,
            is_first: false,
            estimate: None,
        }
    }

    /// Discards everything except the number of repairs.
    fn clear(&mut self) {
        let summary = Summary { repairs: self.summary.repairs, ..Summary::default() };
        *self = Self { summary, quarantined: self.quarantined, ..Self::new(self.mode) };
    }

    /// When a failed pass is repeated, after a pause of at least `least` seconds.
    fn retry_at(&self, least: u64) -> Option<u64> {
        let (began, ended) = self.attempt.filter(|_| self.problem.is_some())?;
        Some(ended.saturating_add(ended.saturating_sub(began).saturating_mul(RETRY.1).max(least)))
    }
}

/// The latest results, by source table and target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Proofs(BTreeMap<String, BTreeMap<String, Proof>>);

impl Proofs {
    fn get(&self, report: &TargetReport) -> Option<&Proof> {
        self.0.get(&report.table)?.get(&report.target)
    }

    fn entry(&mut self, table: &str, target: &str, mode: Mode) -> &mut Proof {
        self.0.entry(table.to_owned()).or_default().entry(target.to_owned()).or_insert_with(|| Proof::new(mode))
    }

    fn of(&mut self, report: &TargetReport) -> &mut Proof {
        let proof = self.entry(&report.table, &report.target, report.mode);
        proof.mode = report.mode;
        proof
    }

    /// Records a finished target. A complete one-time pass also counts as the pass of this period.
    pub(crate) fn record(&mut self, report: &TargetReport, is_complete: bool, is_background: bool) {
        let outcome = &report.outcome;
        // The rebuild discards the target's results, and may already have done so.
        if outcome.not_repaired.as_deref() == Some(BEING_REBUILT) {
            return;
        }

        let proof = self.of(report);
        proof.summary.repairs = proof.summary.repairs.saturating_add(outcome.repaired());
        proof.quarantined &= outcome.stage != Stage::Done;

        let began = outcome.from.as_ref().map(|from| from.time);
        if is_complete && outcome.skipped.is_none() {
            proof.summary.proved_since = began;
            proof.summary.rows = outcome.rows();
            proof.differs = false;
        }
        proof.differs |= outcome.unrepaired() > 0 || outcome.schema_differs;
        if outcome.schema_differs {
            proof.summary.proved_since = None;
        }

        if is_complete || is_background {
            let is_decided =
                outcome.stage == Stage::Done || outcome.schema_differs || outcome.findings.len() > MAX_FINDINGS;
            proof.is_first = false;
            proof.attempt = Some((began.unwrap_or_else(now), now()));
            proof.problem = outcome.skipped.clone().or_else(|| (!is_decided).then(|| FAILED.to_owned()));
        }
    }

    /// Whether a target is due for its periodic pass.
    pub(crate) fn is_due(&self, report: &TargetReport, every: Duration, now: u64) -> bool {
        let Some((proof, began)) = self.get(report).zip(self.last_began(report)) else { return true };
        // A time in the future means that the clock was set back.
        proof.is_first || now.abs_diff(began) >= every.as_secs() || proof.retry_at(RETRY.0).is_some_and(|at| at <= now)
    }

    pub(crate) fn put_first(&mut self, table: &str, target: &str, mode: Mode) {
        self.entry(table, target, mode).is_first = true;
    }

    pub(crate) fn is_first(&self, report: &TargetReport) -> bool {
        self.get(report).is_some_and(|proof| proof.is_first)
    }

    pub(crate) fn last_began(&self, report: &TargetReport) -> Option<u64> {
        let proof = self.get(report)?;
        proof.attempt.map(|(began, _)| began).or(proof.summary.proved_since)
    }

    /// Whether a target in doubt, whose comparison has failed, gets another one.
    pub(crate) fn is_retry_due(&self, report: &TargetReport, now: u64) -> bool {
        self.get(report).and_then(|proof| proof.retry_at(URGENT_RETRY)).is_none_or(|at| at <= now)
    }

    /// The rows of a target at its last complete pass.
    pub(crate) fn rows(&self, report: &TargetReport) -> u64 {
        self.get(report).map_or(0, |proof| proof.summary.rows)
    }

    pub(crate) fn problem(&self, report: &TargetReport) -> Option<&str> {
        self.get(report)?.problem.as_deref()
    }

    pub(crate) fn note_problem(&mut self, report: &TargetReport, problem: &str) {
        self.of(report).problem = Some(problem.to_owned());
    }

    pub(crate) fn note_estimate(&mut self, report: &TargetReport, rows: u64) {
        self.of(report).estimate = Some(rows);
    }

    pub(crate) fn note_difference(&mut self, report: &TargetReport) {
        self.of(report).differs = true;
    }

    /// Makes the targets due that were skipped or have failed, because other settings may help them.
    pub(crate) fn forget_problems(&mut self) {
        for proof in self.0.values_mut().flat_map(BTreeMap::values_mut) {
            if proof.problem.take().is_some() {
                proof.attempt = None;
            }
        }
    }

    /// Discards the results of a quarantined target, so that its table counts as not verified. Returns whether anything
    /// changed.
    pub(crate) fn quarantine(&mut self, table: &str, target: &str) -> bool {
        // `Append` is a placeholder until the next pass sets the mode. The mode only selects which target's row count
        // the summary shows.
        let proof = self.entry(table, target, Mode::Append);
        proof.clear();
        !core::mem::replace(&mut proof.quarantined, true)
    }

    /// Discards the results of a target that gets a new snapshot. Returns whether there were any.
    pub(crate) fn read_again(&mut self, table: &str, target: &str) -> bool {
        let Some(proof) = self.0.get_mut(table).and_then(|proofs| proofs.get_mut(target)) else { return false };
        let had_results = proof.attempt.is_some() || proof.summary.proved_since.is_some() || proof.differs;
        proof.clear();
        had_results
    }

    /// Deletes a table's results for other targets than these. Returns whether there were any.
    pub(crate) fn retain_targets(&mut self, table: &str, targets: &[String]) -> bool {
        let Some(proofs) = self.0.get_mut(table) else { return false };
        let removed = proofs.extract_if(.., |target, _| !targets.contains(target)).count();
        if proofs.is_empty() {
            self.0.remove(table);
        }
        removed > 0
    }

    /// Keeps a table with results from counting as verified until its new target is. Returns whether anything changed.
    pub(crate) fn add_unverified(&mut self, table: &str, target: String, mode: Mode) -> bool {
        let Some(proofs) = self.0.get_mut(table).filter(|proofs| !proofs.contains_key(&target)) else {
            return false;
        };
        proofs.insert(target, Proof::new(mode));
        true
    }

    /// Deletes the results of a source table. Returns whether there were any.
    pub(crate) fn forget(&mut self, table: &str) -> bool {
        self.0.remove(table).is_some()
    }

    /// The summary of each source table.
    pub(crate) fn summaries(&self) -> BTreeMap<String, Verified> {
        let of_table = |proofs: &BTreeMap<String, Proof>| {
            let all = || proofs.values().map(|proof| &proof.summary);
            let summary = Summary {
                proved_since: all().map(|summary| summary.proved_since).min().flatten(),
                rows: proofs.values().min_by_key(|proof| proof.mode).map_or(0, |proof| proof.summary.rows),
                repairs: all().map(|summary| summary.repairs).fold(0, u64::saturating_add),
            };
            let is_quarantined = proofs.values().any(|proof| proof.quarantined);
            (!is_quarantined || summary.repairs > 0).then(|| summary.into())
        };
        self.0.iter().filter_map(|(table, proofs)| Some((table.clone(), of_table(proofs)?))).collect()
    }

    pub(crate) fn targets(&self) -> Vec<TargetResult> {
        let mut all = Vec::new();
        for (table, proofs) in &self.0 {
            for (target, proof) in proofs {
                let is_equal = !proof.differs;
                all.push(TargetResult {
                    table: table.clone(),
                    target: target.clone(),
                    equal_since: proof.summary.proved_since.filter(|_| is_equal),
                    duration: proof.attempt.map_or(0, |(began, ended)| ended.saturating_sub(began)),
                    rows: proof.estimate.unwrap_or(0).max(proof.summary.rows),
                    problem: proof.problem.clone(),
                });
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verify::report::{Outcome, Point};

    const DAY: u64 = 86_400;
    const WEEK: Duration = Duration::from_secs(7 * DAY);

    fn report(stage: Stage) -> TargetReport {
        let outcome =
            Outcome { stage, from: Some(Point { position: String::new(), time: now() }), ..Outcome::default() };
        TargetReport { table: "d.t".to_owned(), target: "ods.t".to_owned(), mode: Mode::Upsert, outcome }
    }

    #[test]
    fn a_target_is_due_at_first_in_each_period_and_sooner_after_a_failure() {
        let mut proofs = Proofs::default();
        let done = report(Stage::Done);
        let is_due = |proofs: &Proofs, days: u64| proofs.is_due(&done, WEEK, now() + days * DAY);
        assert!(is_due(&proofs, 0));

        proofs.record(&done, true, false);
        assert_eq!([0, 6, 7].map(|days| is_due(&proofs, days)), [false, false, true]);
        proofs.read_again("d.t", "ods.t");
        assert!(is_due(&proofs, 0));

        proofs.record(&report(Stage::Unfinished("secret".to_owned())), false, true);
        assert_eq!([0, 1].map(|days| is_due(&proofs, days)), [false, true]);
        assert_eq!(proofs.problem(&done), Some(FAILED));
    }
}
