//! The saved state of verifications. It has its own file, so that commits never wait for it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use millstream_doris_sink::verify::{SinkKey, SinkRange};
use serde::{Deserialize, Serialize};

use crate::delivery::TableMode;
use crate::mutex::lock;
use crate::verify::files;
use crate::verify::report::OtherRows;
use crate::verify::report::{BEING_REBUILT, Options, Outcome, Stage, Summary, TargetReport, now};

/// The progress within the current target.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// The schema fingerprint at the start of the target's verification; `None` before the start.
    pub(crate) form: Option<u64>,
    /// For an upsert target, the ranges that are still to be compared.
    #[serde(with = "ranges")]
    pub(crate) left: Vec<SinkRange>,
    /// For an append target, the last sequence number that was compared.
    pub(crate) seq: Option<i64>,
    /// The number of rows read so far. `expected` is the estimated total.
    pub(crate) read: u64,
    pub(crate) expected: u64,
    /// The size of the largest row, in bytes.
    pub(crate) widest: usize,
}

mod ranges {
    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::{SinkKey, SinkRange};

    pub(super) fn serialize<S: Serializer>(ranges: &[SinkRange], to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(ranges.iter().map(|range| [&range.lo, &range.hi].map(|key| key.as_ref().map(|key| &key.0))))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<SinkRange>, D::Error> {
        let bounds = Vec::<[Option<Vec<u8>>; 2]>::deserialize(from)?;
        Ok(bounds.into_iter().map(|[lo, hi]| SinkRange { lo: lo.map(SinkKey), hi: hi.map(SinkKey) }).collect())
    }
}

/// One verification pass, which compares its targets one after the other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sweep {
    pub(crate) id: u64,
    pub(crate) options: Options,
    pub(crate) began: u64,
    pub(crate) targets: Vec<TargetReport>,
    /// The index of the current target, or `targets.len()` when the pass has finished.
    pub(crate) at: usize,
    pub(crate) cursor: Cursor,
    /// The progress of the targets that have given way to others, by their display names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) postponed: BTreeMap<String, Cursor>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_rows: Vec<OtherRows>,
    /// What the pass is waiting for, as shown to the user.
    #[serde(skip)]
    pub(crate) waiting: Option<String>,
}

impl Sweep {
    pub(crate) fn new(options: Options, targets: Vec<TargetReport>) -> Self {
        Self {
            id: fastrand::u64(..),
            options,
            began: now(),
            targets,
            at: 0,
            cursor: Cursor::default(),
            postponed: BTreeMap::new(),
            other_rows: Vec::new(),
            waiting: None,
        }
    }

    pub(crate) fn current(&self) -> Option<&TargetReport> {
        self.targets.get(self.at)
    }

    /// Moves the unfinished targets that are blocked behind the others. The current one keeps its progress.
    pub(crate) fn postpone(&mut self, is_blocked: impl Fn(&TargetReport) -> bool) {
        let Some(current) = self.current().map(TargetReport::name) else { return };
        let Some(unfinished) = self.targets.get_mut(self.at..) else { return };
        unfinished.sort_by_key(is_blocked);
        self.postponed.insert(current, core::mem::take(&mut self.cursor));
        self.begin_target();
    }

    fn begin_target(&mut self) {
        let name = self.current().map(TargetReport::name);
        self.cursor = name.and_then(|name| self.postponed.remove(&name)).unwrap_or_default();
        self.waiting = None;
    }

    /// Adds targets that are now quarantined or no longer replicated to a finished pass. A target that was compared
    /// before it stopped keeps its counts, but is no longer reported as equal.
    pub(crate) fn note_stopped(&mut self, stopped: Vec<TargetReport>) {
        for report in stopped {
            match (
                self.targets.iter_mut().find(|known| (&known.table, &known.target) == (&report.table, &report.target)),
                &report.outcome.stage,
            ) {
                (Some(known), Stage::Refused(reason)) if known.outcome.stage == Stage::Done => {
                    known.outcome.stage = Stage::Unfinished(reason.clone());
                }
                (Some(_), _) => {}
                (None, _) => {
                    self.targets.push(report);
                    self.at = self.targets.len();
                }
            }
        }
    }
}

/// The kinds of verification passes, in the order in which they normally run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    /// A one-time pass that a user is waiting for.
    Once,
    /// The automatic background comparison of a table (see the `copy_check` module).
    Check,
    Continuous,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Proof {
    mode: TableMode,
    #[serde(flatten)]
    summary: Summary,
    /// Whether the target was quarantined after its last verification.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    quarantined: bool,
}

impl Proof {
    fn new(mode: TableMode) -> Self {
        Self { mode, summary: Summary::default(), quarantined: false }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) once: Option<Sweep>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) check: Option<Sweep>,
    pub(crate) continuous: Option<Sweep>,
    /// The latest results, by source table and target.
    proofs: BTreeMap<String, BTreeMap<String, Proof>>,
    /// The id of the task that may modify the state. A replaced task keeps running until its next await point.
    #[serde(skip)]
    pub(crate) task: u64,
    /// The error from the last save, if that save failed.
    #[serde(skip)]
    pub(crate) unsaved: Option<String>,
}

impl State {
    /// Reads the state file. A missing file gives the default state.
    pub(crate) fn read(dir: &Path) -> io::Result<Self> {
        match std::fs::read(files::path(dir, files::SWEEPS)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            read => Ok(serde_json::from_slice(&read?)?),
        }
    }

    pub(crate) const fn slot(&mut self, slot: Slot) -> &mut Option<Sweep> {
        match slot {
            Slot::Once => &mut self.once,
            Slot::Check => &mut self.check,
            Slot::Continuous => &mut self.continuous,
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        self.running().is_some() || self.check.as_ref().and_then(Sweep::current).is_some() || self.continuous.is_some()
    }

    /// Whether the background comparison runs before a user's verification. It must if both cover the same table, or
    /// the user would see differences that are about to be repaired.
    pub(crate) fn check_goes_first(&self) -> bool {
        let checked = self.check.as_ref().and_then(|check| check.targets.first()).map(|target| &target.table);
        self.running().is_none_or(|sweep| sweep.targets.iter().any(|target| Some(&target.table) == checked))
    }

    /// The one-time pass, unless it has finished.
    pub(crate) fn running(&self) -> Option<&Sweep> {
        self.once.as_ref().filter(|sweep| sweep.current().is_some())
    }

    /// Finishes the current target with `stage`, unless the target was refused.
    pub(crate) fn finish(&mut self, slot: Slot, stage: Stage) {
        let sweep = match slot {
            Slot::Once => &mut self.once,
            Slot::Check => &mut self.check,
            Slot::Continuous => &mut self.continuous,
        };
        let Some(sweep) = sweep else { return };
        let finished = sweep.at;
        if sweep.current().is_some() {
            sweep.at = sweep.at.saturating_add(1);
            sweep.begin_target();
        }

        let Some(TargetReport { table, target, mode, outcome }) = sweep.targets.get_mut(finished) else { return };
        if outcome.stage != Stage::Open {
            return;
        }
        outcome.stage = stage;
        // The differences of a table that was replaced in Doris are reported as its gap.
        if slot == Slot::Check && !sweep.options.repair {
            return;
        }

        // The rebuild discards the target's results, and may already have done so.
        if outcome.not_repaired.as_deref() == Some(BEING_REBUILT) {
            return;
        }

        let proofs = self.proofs.entry(table.clone()).or_default();
        let proof = proofs.entry(target.clone()).or_insert_with(|| Proof::new(*mode));
        proof.mode = *mode;
        let Proof { summary, quarantined, .. } = proof;
        *quarantined &= outcome.stage != Stage::Done;
        let repaired = outcome.findings.iter().filter(|finding| finding.repaired);
        summary.repairs = repaired.fold(summary.repairs, |n, _| n.saturating_add(1));
        if outcome.stage == Stage::Done && sweep.options.sample.is_none() {
            summary.proved_since = outcome.from.as_ref().map(|from| from.time);
            summary.rows = outcome.rows();
            summary.differing = 0;
        }
        if outcome.schema_differs {
            // Count a schema mismatch as at least one differing key, so that the monitoring alert fires.
            summary.proved_since = None;
            summary.differing = summary.differing.max(1);
        }
        summary.differing = summary.differing.max(outcome.unrepaired());
    }

    /// Discards the results of a quarantined target, so that its table counts as not verified. Returns whether anything
    /// changed.
    pub(crate) fn quarantine(&mut self, table: &str, target: &str) -> bool {
        // `Append` is a placeholder until the next pass sets the mode. The mode only selects which target's row count
        // the summary shows.
        let proofs = self.proofs.entry(table.to_owned()).or_default();
        let proof = proofs.entry(target.to_owned()).or_insert_with(|| Proof::new(TableMode::Append));
        proof.summary = Summary { repairs: proof.summary.repairs, ..Summary::default() };
        !core::mem::replace(&mut proof.quarantined, true)
    }

    /// Discards the results of a target that gets a new snapshot. Returns whether there were any.
    pub(crate) fn read_again(&mut self, table: &str, target: &str) -> bool {
        let Some(Proof { summary, .. }) = self.proofs.get_mut(table).and_then(|proofs| proofs.get_mut(target)) else {
            return false;
        };
        let before = core::mem::replace(summary, Summary { repairs: summary.repairs, ..Summary::default() });
        before.proved_since.is_some() || before.differing > 0
    }

    /// Deletes a table's results for other targets than these. Returns whether there were any.
    pub(crate) fn retain_targets(&mut self, table: &str, targets: &[String]) -> bool {
        let Some(proofs) = self.proofs.get_mut(table) else { return false };
        let removed = proofs.extract_if(.., |target, _| !targets.contains(target)).count();
        if proofs.is_empty() {
            self.proofs.remove(table);
        }
        removed > 0
    }

    /// Keeps a table with results from counting as verified until its new target is. Returns whether anything changed.
    pub(crate) fn add_unverified(&mut self, table: &str, target: String, mode: TableMode) -> bool {
        let Some(proofs) = self.proofs.get_mut(table).filter(|proofs| !proofs.contains_key(&target)) else {
            return false;
        };
        proofs.insert(target, Proof::new(mode));
        true
    }

    /// Deletes the results of a source table. Returns whether there were any.
    pub(crate) fn forget(&mut self, table: &str) -> bool {
        self.proofs.remove(table).is_some()
    }

    /// Stops the pass in `slot`. Returns whether it was running.
    pub(crate) fn stop(&mut self, slot: Slot) -> bool {
        let left = self.slot(slot).as_ref().map_or(0, |sweep| sweep.targets.len().saturating_sub(sweep.at));
        (0..left).for_each(|_| self.finish(slot, Stage::Unfinished("it was stopped".to_owned())));
        left > 0
    }

    /// The verification summary of each source table.
    pub(crate) fn summaries(&self) -> BTreeMap<String, Summary> {
        let of_table = |proofs: &BTreeMap<String, Proof>| {
            let all = || proofs.values().map(|proof| &proof.summary);
            let summary = Summary {
                proved_since: all().map(|summary| summary.proved_since).min().flatten(),
                rows: proofs.values().min_by_key(|proof| proof.mode).map_or(0, |proof| proof.summary.rows),
                differing: all().map(|summary| summary.differing).fold(0, u64::saturating_add),
                repairs: all().map(|summary| summary.repairs).fold(0, u64::saturating_add),
            };
            let is_quarantined = proofs.values().any(|proof| proof.quarantined);
            (!is_quarantined || summary.differing > 0 || summary.repairs > 0).then_some(summary)
        };
        let mut all: BTreeMap<_, _> =
            self.proofs.iter().filter_map(|(table, proofs)| Some((table.clone(), of_table(proofs)?))).collect();
        let under_way = self.running().or(self.continuous.as_ref()).and_then(Sweep::current);
        if let Some(report) = under_way.filter(|report| !report.outcome.findings.is_empty()) {
            let summary = all.entry(report.table.clone()).or_default();
            summary.differing = summary.differing.max(report.outcome.unrepaired());
        }
        all
    }
}

/// The state shared by the main loop and the verification task.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) dir: PathBuf,
    state: Mutex<State>,
    /// The earliest time for the next optional save; locked while the file is written. `None` disables saving, for
    /// example once the run has retried and a new verifier owns the file.
    saving: Mutex<Option<Instant>>,
}

impl Shared {
    /// Creates a state that is never saved, with one pass in [`Slot::Check`]. Repairs of foreign key cascades use it.
    pub(crate) fn unsaved(dir: &Path, sweep: Sweep) -> Self {
        Self {
            dir: dir.to_owned(),
            state: Mutex::new(State { check: Some(sweep), ..State::default() }),
            saving: Mutex::new(None),
        }
    }

    pub(crate) fn open(dir: &Path) -> Self {
        let state = State::read(dir).unwrap_or_else(|e| {
            let file = files::path(dir, files::SWEEPS);
            tracing::warn!(
                file = %file.display(),
                reason = %e.kind(),
                "cannot read the saved verification results; run `millstream verify` again"
            );
            State::default()
        });
        Self { dir: dir.to_owned(), state: Mutex::new(state), saving: Mutex::new(Some(Instant::now())) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(crate) fn save(&self) {
        let mut saving = lock(&self.saving);
        let Some(again) = &mut *saving else { return };
        let began = Instant::now();
        let text = serde_json::to_vec(&*self.lock());
        let written = text.map_err(io::Error::from).and_then(|text| files::replace(&self.dir, files::SWEEPS, &text));
        self.lock().unsaved = written.err().map(|e| e.to_string());
        *again = began.checked_add(began.elapsed().saturating_mul(20)).unwrap_or(began);
    }

    /// Saves the state and disables further saves.
    pub(crate) fn close(&self) {
        self.save();
        *lock(&self.saving) = None;
    }

    /// Saves the state unless the last save was too recent. This limits saving to 5% of the elapsed time.
    pub(crate) fn save_if_cheap(&self) {
        if self.saving.try_lock().is_ok_and(|again| again.is_some_and(|at| Instant::now() >= at)) {
            self.save();
        }
    }
}

/// A task's handle to the state of its verification pass. After the task is replaced, writes are ignored and reads
/// return default values.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    pub(crate) shared: Arc<Shared>,
    pub(crate) task: u64,
    pub(crate) slot: Slot,
}

impl Progress {
    pub(crate) fn state<T>(&self, with: impl FnOnce(&mut State) -> Option<T>) -> Option<T> {
        let mut state = self.shared.lock();
        if state.task == self.task { with(&mut state) } else { None }
    }

    /// Calls `with` on the outcome and cursor of the current target.
    pub(crate) fn with<T: Default>(&self, with: impl FnOnce(&mut Outcome, &mut Cursor) -> T) -> T {
        let done = self.state(|state| {
            let sweep = state.slot(self.slot).as_mut()?;
            Some(with(&mut sweep.targets.get_mut(sweep.at)?.outcome, &mut sweep.cursor))
        });
        done.unwrap_or_default()
    }

    /// Discards the current target's progress and results, so that its verification restarts.
    pub(crate) fn reset(&self) {
        self.with(|outcome, cursor| (*outcome, *cursor) = Default::default());
    }

    pub(crate) fn waits(&self, reason: Option<&str>) {
        self.state(|state| state.slot(self.slot).as_mut().map(|sweep| sweep.waiting = reason.map(str::to_owned)));
    }
}
