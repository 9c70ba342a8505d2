//! The saved state of verifications. It has its own file, so that commits never wait for it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use millstream_doris_sink::verify::{SinkKey, SinkRange};
use serde::{Deserialize, Serialize};

use crate::delivery::TableMode;
use crate::verify::files;
use crate::verify::report::OtherRows;
use crate::verify::report::{Options, Outcome, Stage, Summary, TargetReport, now};

/// How far the target under way is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// What the table was like when its sweep began; `None`: it has not.
    pub(crate) form: Option<u64>,
    /// Upsert: ranges that are not settled.
    #[serde(with = "ranges")]
    pub(crate) left: Vec<SinkRange>,
    /// Append: the last sequence number that is.
    pub(crate) seq: Option<i64>,
    /// Rows that were read, of about so many.
    pub(crate) read: u64,
    pub(crate) expected: u64,
    /// Bytes of the largest one.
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

/// One pass over some targets, one after the other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sweep {
    pub(crate) id: u64,
    pub(crate) options: Options,
    pub(crate) began: u64,
    pub(crate) targets: Vec<TargetReport>,
    /// The target under way; behind the last one when the sweep is over.
    pub(crate) at: usize,
    pub(crate) cursor: Cursor,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) other_rows: Vec<OtherRows>,
    /// What it waits for.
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
            other_rows: Vec::new(),
            waiting: None,
        }
    }

    pub(crate) fn current(&self) -> Option<&TargetReport> {
        self.targets.get(self.at)
    }

    /// Adds targets that receive no rows to a sweep that is over. One that was compared before it stopped keeps its counts, but is no
    /// longer equal.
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

/// The kinds of sweeps, in the order in which they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    /// The one that somebody waits for. It goes first.
    Once,
    /// The comparison of an unchecked table.
    Check,
    Continuous,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Proof {
    mode: TableMode,
    #[serde(flatten)]
    summary: Summary,
    /// The target was quarantined after its last sweep.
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
    /// By table and target.
    proofs: BTreeMap<String, BTreeMap<String, Proof>>,
    /// Which task may change this: one that was replaced runs on until it next waits.
    #[serde(skip)]
    pub(crate) task: u64,
    /// Why the file is not up to date.
    #[serde(skip)]
    pub(crate) unsaved: Option<String>,
}

impl State {
    /// What the state directory has.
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

    /// Whether the background comparison runs before a user's verification, which would otherwise report the rows that
    /// it is about to repair.
    pub(crate) fn check_goes_first(&self) -> bool {
        let checked = self.check.as_ref().and_then(|check| check.targets.first()).map(|target| &target.table);
        self.running().is_none_or(|sweep| sweep.targets.iter().any(|target| Some(&target.table) == checked))
    }

    /// The sweep that somebody waits for, unless it is over.
    pub(crate) fn running(&self) -> Option<&Sweep> {
        self.once.as_ref().filter(|sweep| sweep.current().is_some())
    }

    /// The target under way is over; unless it was refused, in this way.
    pub(crate) fn finish(&mut self, slot: Slot, stage: Stage) {
        let sweep = match slot {
            Slot::Once => &mut self.once,
            Slot::Check => &mut self.check,
            Slot::Continuous => &mut self.continuous,
        };
        let Some(sweep) = sweep else { return };
        let Some(TargetReport { table, target, mode, outcome }) = sweep.targets.get_mut(sweep.at) else { return };
        (sweep.at, sweep.cursor, sweep.waiting) = (sweep.at.saturating_add(1), Cursor::default(), None);
        if outcome.stage != Stage::Open {
            return;
        }
        outcome.stage = stage;
        let proofs = self.proofs.entry(table.clone()).or_default();
        let proof = proofs.entry(target.clone()).or_insert_with(|| Proof::new(*mode));
        proof.mode = *mode;
        let Proof { summary, quarantined, .. } = proof;
        *quarantined &= outcome.stage != Stage::Done;
        let repaired = outcome.findings.iter().filter(|finding| finding.repaired);
        summary.repairs = repaired.fold(summary.repairs, |n, _| n.saturating_add(1));
        if outcome.stage == Stage::Done && sweep.options.sample.is_none() {
            (summary.proved_since, summary.rows) = (outcome.from.as_ref().map(|from| from.time), outcome.rows());
            summary.differing = 0;
        }
        if outcome.schema_differs {
            // Counts as one difference, so that the alert fires.
            (summary.proved_since, summary.differing) = (None, summary.differing.max(1));
        }
        summary.differing = summary.differing.max(outcome.unrepaired());
    }

    /// Forgets what was verified of a quarantined target, so that its table counts as not verified. Whether that changes anything.
    pub(crate) fn quarantine(&mut self, table: &str, target: &str) -> bool {
        // The mode only chooses whose rows a summary shows, and the next sweep sets it.
        let proofs = self.proofs.entry(table.to_owned()).or_default();
        let proof = proofs.entry(target.to_owned()).or_insert_with(|| Proof::new(TableMode::Append));
        proof.summary = Summary { repairs: proof.summary.repairs, ..Summary::default() };
        !core::mem::replace(&mut proof.quarantined, true)
    }

    /// A target is read again, so what was found in it no longer holds. Returns whether anything was.
    pub(crate) fn read_again(&mut self, table: &str, target: &str) -> bool {
        let Some(Proof { summary, .. }) = self.proofs.get_mut(table).and_then(|proofs| proofs.get_mut(target)) else {
            return false;
        };
        let before = core::mem::replace(summary, Summary { repairs: summary.repairs, ..Summary::default() });
        before.proved_since.is_some() || before.differing > 0
    }

    /// Ends a sweep where it is. Whether it was not over.
    pub(crate) fn stop(&mut self, slot: Slot) -> bool {
        let left = self.slot(slot).as_ref().map_or(0, |sweep| sweep.targets.len().saturating_sub(sweep.at));
        (0..left).for_each(|_| self.finish(slot, Stage::Unfinished("it was stopped".to_owned())));
        left > 0
    }

    /// By source table.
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

/// The state as the loop and the task that verifies share it.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) dir: PathBuf,
    state: Mutex<State>,
    /// Held while the file is written: when that is worth its time again. `None`: the file is the next attempt's.
    saving: Mutex<Option<Instant>>,
}

impl Shared {
    /// A state that is never saved, with one sweep in [`Slot::Check`].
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
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn save(&self) {
        let mut saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(again) = &mut *saving else { return };
        let began = Instant::now();
        let text = serde_json::to_vec(&*self.lock());
        let written = text.map_err(io::Error::from).and_then(|text| files::replace(&self.dir, files::SWEEPS, &text));
        self.lock().unsaved = written.err().map(|e| e.to_string());
        *again = began.checked_add(began.elapsed().saturating_mul(20)).unwrap_or(began);
    }

    /// Saves for the last time.
    pub(crate) fn close(&self) {
        self.save();
        *self.saving.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Saves, unless that would take more than a twentieth of the time.
    pub(crate) fn save_if_cheap(&self) {
        if self.saving.try_lock().is_ok_and(|again| again.is_some_and(|at| Instant::now() >= at)) {
            self.save();
        }
    }
}

/// A task's access to its sweep. Once the task is replaced it changes nothing, and reads defaults.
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

    /// Of the target under way.
    pub(crate) fn with<T: Default>(&self, with: impl FnOnce(&mut Outcome, &mut Cursor) -> T) -> T {
        let done = self.state(|state| {
            let sweep = state.slot(self.slot).as_mut()?;
            Some(with(&mut sweep.targets.get_mut(sweep.at)?.outcome, &mut sweep.cursor))
        });
        done.unwrap_or_default()
    }

    /// The target's sweep begins again.
    pub(crate) fn reset(&self) {
        self.with(|outcome, cursor| (*outcome, *cursor) = Default::default());
    }

    pub(crate) fn waits(&self, reason: Option<&str>) {
        self.state(|state| state.slot(self.slot).as_mut().map(|sweep| sweep.waiting = reason.map(str::to_owned)));
    }
}
