//! The saved state of verifications. It has its own file, so that commits never wait for it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use millstream_doris_sink::internal::verify::{SinkKey, SinkRange};
use serde::{Deserialize, Serialize};

use crate::dispatch::verify::{LANES, Lane, QUEUES};
use crate::mutex::lock;
use crate::status::verification::Results;
use crate::verify::files;
use crate::verify::receipt::Receipt;
use crate::verify::report::{Options, OtherRows, Outcome, Point, Stage, TargetReport, now};
use crate::verify::results::Proofs;

/// Background verification saves its progress at most this often.
const BACKGROUND_SAVES: Duration = Duration::from_secs(2);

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
    /// Since when attempts have failed, and how many cells were finished then.
    #[serde(skip)]
    pub(crate) stuck: Option<(Instant, u64)>,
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

/// One verification pass, or one queue of background verification. It compares its targets one after the other.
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
    /// The source tables of which the condition selects a single key.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) with_one_key: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) receipt: Option<Receipt>,
    /// What the pass is waiting for, as shown to the user.
    #[serde(skip)]
    pub(crate) waiting: Option<String>,
    /// Whether it is pausing before a retry, and so reads nothing.
    #[serde(skip)]
    pub(crate) is_backing_off: bool,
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
            with_one_key: BTreeSet::new(),
            receipt: None,
            waiting: None,
            is_backing_off: false,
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
        self.is_backing_off = false;
    }

    /// The receipt of `erase`.
    pub(crate) fn receipt_json(&self) -> serde_json::Value {
        let receipt = self.receipt.clone().unwrap_or_default();
        let is_done = self.targets.iter().all(|report| report.outcome.stage == Stage::Done);
        let result = match &self.options.erase {
            Some(erase) if !erase.is_confirmed => {
                if is_done {
                    "planned"
                } else {
                    "refused"
                }
            }
            _ if is_done && receipt.totals().iter().all(|place| place.problem.is_none()) => "erased",
            _ => "incomplete",
        };
        receipt.json(result, &Point { time: now(), ..Point::default() }.utc())
    }

    pub(crate) fn unfinished(&self) -> &[TargetReport] {
        self.targets.get(self.at..).unwrap_or_default()
    }

    /// Takes targets out of a queue, with their progress. Returns whether the current one was among them.
    fn remove(&mut self, is_removed: impl Fn(&TargetReport) -> bool) -> bool {
        let was_current = self.current().is_some_and(&is_removed);
        for report in self.targets.extract_if(.., |report| is_removed(report)) {
            self.postponed.remove(&report.name());
        }

        if was_current {
            self.begin_target();
        }
        was_current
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

/// The kinds of verification passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    /// A one-time pass that a user is waiting for.
    Once,
    /// The automatic comparison of a table that was replaced (see the `copy_check` module).
    Check,
    /// A queue of background verification (see the `background` module).
    Queue(usize),
}

impl Slot {
    pub(crate) const fn lane(self) -> Lane {
        match self {
            Self::Once | Self::Check => Lane::Verify,
            Self::Queue(queue) => Lane::Background(queue),
        }
    }

    pub(crate) const fn is_background(self) -> bool {
        matches!(self, Self::Queue(_))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) once: Option<Sweep>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) check: Option<Sweep>,
    /// Has the options of `verify --continuous`, which take precedence over the configuration, and no targets.
    pub(crate) continuous: Option<Sweep>,
    /// The options that the configuration gives background verification.
    #[serde(default)]
    pub(crate) configured: Option<Options>,
    /// The process in which `verify --stop` has suspended the configured verification.
    #[serde(default)]
    pub(crate) suspended_in: Option<u64>,
    /// The targets that are due, by size. A queue forgets its finished targets.
    #[serde(default)]
    pub(crate) queues: [Option<Sweep>; QUEUES],
    pub(crate) proofs: Proofs,
    /// By its tables, why the last `erase` of them has failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) unfinished_erasures: BTreeMap<String, String>,
    /// For each lane, the id of the task that may modify the state. A replaced task keeps running until its next await
    /// point.
    #[serde(skip)]
    tasks: [u64; LANES],
    /// The error from the last save, if that save failed.
    #[serde(skip)]
    pub(crate) unsaved: Option<String>,
    /// How often the state was saved.
    #[serde(skip)]
    pub(crate) saves: u64,
}

impl State {
    /// Reads the state file. A missing file gives the default state.
    pub(crate) fn read(dir: &Path) -> io::Result<Self> {
        match std::fs::read(files::path(dir, files::SWEEPS)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            read => Ok(serde_json::from_slice(&read?)?),
        }
    }

    pub(crate) fn slot(&mut self, slot: Slot) -> Option<&mut Sweep> {
        match slot {
            Slot::Once => self.once.as_mut(),
            Slot::Check => self.check.as_mut(),
            Slot::Queue(queue) => self.queues.get_mut(queue)?.as_mut(),
        }
    }

    /// The id of the task that runs in a lane.
    pub(crate) fn task(&mut self, lane: Lane) -> u64 {
        *lane.of(&mut self.tasks)
    }

    /// Keeps the task of a lane from writing any more results.
    pub(crate) fn retire_task(&mut self, lane: Lane) {
        let task = lane.of(&mut self.tasks);
        *task = task.wrapping_add(1);
    }

    /// The unfinished passes that background verification yields to.
    pub(crate) fn foreground(&self) -> impl Iterator<Item = &Sweep> {
        self.once.iter().chain(&self.check).filter(|sweep| sweep.current().is_some())
    }

    pub(crate) fn has_work(&mut self, lane: Lane) -> bool {
        match lane {
            Lane::Background(queue) => self.slot(Slot::Queue(queue)).is_some_and(|sweep| sweep.current().is_some()),
            Lane::Verify | Lane::Round(_) => self.foreground().next().is_some(),
        }
    }

    /// The options of background verification, unless it is off.
    pub(crate) fn periodic(&self) -> Option<&Options> {
        let configured = self.configured.as_ref().filter(|_| self.suspended_in.is_none());
        self.continuous.as_ref().map(|sweep| &sweep.options).or(configured)
    }

    /// Adds a target to the end of a queue, or behind its current target if it goes first. A target in doubt interrupts
    /// a periodic pass, which may take days.
    pub(crate) fn enqueue(&mut self, queue: usize, report: TargetReport) {
        let options = self.periodic().cloned().unwrap_or_default();
        let Some(sweep) = self.queues.get_mut(queue) else { return };
        let sweep = sweep.get_or_insert_with(|| Sweep::new(options, Vec::new()));

        if report.outcome.doubt.is_some() {
            let is_periodic = |report: &TargetReport| report.outcome.doubt.is_none();
            let interrupts = sweep.current().is_some_and(is_periodic);
            let place = sweep.targets.iter().skip(1).position(is_periodic).map(|at| at.saturating_add(1));
            sweep.targets.insert(place.unwrap_or(sweep.targets.len()), report);

            if interrupts {
                sweep.postpone(is_periodic);
                self.retire_task(Lane::Background(queue));
            }
            return;
        }

        let end = sweep.targets.len();
        let place = if self.proofs.is_first(&report) { end.min(sweep.at.saturating_add(1)) } else { end };
        sweep.targets.insert(place, report);
    }

    /// Takes targets out of all queues, with their progress.
    pub(crate) fn dequeue(&mut self, is_removed: impl Fn(&TargetReport) -> bool) {
        for queue in 0..QUEUES {
            if self.slot(Slot::Queue(queue)).is_some_and(|sweep| sweep.remove(&is_removed)) {
                self.retire_task(Lane::Background(queue));
            }
        }
    }

    /// Takes the current target out of a queue. Only the queue's own task calls this.
    pub(crate) fn pop(&mut self, slot: Slot) -> Option<TargetReport> {
        let sweep = self.slot(slot)?;
        let report = sweep.current()?.clone();
        sweep.remove(|other| other.is_same_target(&report));
        Some(report)
    }

    /// Moves the current target of a queue, with its progress, to another one.
    pub(crate) fn pass_on(&mut self, slot: Slot, queue: usize) -> Option<()> {
        let cursor = core::mem::take(&mut self.slot(slot)?.cursor);
        let report = self.pop(slot)?;
        let name = report.name();
        self.enqueue(queue, report);

        let sweep = self.slot(Slot::Queue(queue))?;
        let is_current = sweep.current().is_some_and(|report| report.name() == name);
        sweep.postponed.insert(name, cursor);
        if is_current {
            sweep.begin_target();
        }
        Some(())
    }

    /// Whether the automatic comparison runs before a user's verification. It must if both cover the same table, or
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
        let Some(sweep) = self.slot(slot) else { return };
        let options = sweep.options.clone();
        let Some(current) = sweep.targets.get_mut(sweep.at) else { return };
        let was_open = current.outcome.stage == Stage::Open;
        if was_open {
            current.outcome.stage = stage;
        }

        let report = current.clone();
        if slot.is_background() {
            self.pop(slot);
        } else {
            sweep.at = sweep.at.saturating_add(1);
            sweep.begin_target();
        }

        if options.erase.is_some() {
            // The condition and the keys are among the data that must not stay.
            if let Some(sweep) = self.slot(slot).filter(|sweep| sweep.current().is_none()) {
                sweep.options.condition = None;
                sweep.receipt.iter_mut().for_each(|receipt| receipt.keys.clear());
            }
            return;
        }

        // The differences of a table that was replaced in Doris are reported as its gap.
        if !was_open || slot == Slot::Check {
            return;
        }

        let is_complete = report.outcome.stage == Stage::Done && !is_sampled(slot, &options, &report.outcome);
        self.proofs.record(&report, is_complete, slot.is_background());

        // This result replaces that of an unfinished background pass, whose findings may just have been repaired.
        let has_repaired = report.outcome.findings.iter().any(|found| found.repaired);
        if !slot.is_background() && (is_complete || has_repaired) {
            self.dequeue(|queued| queued.is_same_target(&report));
        }
    }

    /// Discards the results of a target that gets a new snapshot. Returns whether there were any.
    pub(crate) fn read_again(&mut self, table: &str, target: &str) -> bool {
        let is_it = |report: &TargetReport| report.table == table && report.target == target;
        self.dequeue(is_it);

        // The current target of a pass notices this itself.
        if let Some(sweep) = &mut self.once {
            let waiting = sweep.targets.iter_mut().skip(sweep.at.saturating_add(1));
            for report in waiting.filter(|report| is_it(report)) {
                if sweep.postponed.remove(&report.name()).is_some() {
                    report.outcome = Outcome::default();
                }
            }
        }
        self.proofs.read_again(table, target)
    }

    /// Stops the pass in `slot`. Returns whether it was running.
    pub(crate) fn stop(&mut self, slot: Slot) -> bool {
        let left = self.slot(slot).map_or(0, |sweep| sweep.unfinished().len());
        (0..left).for_each(|_| self.finish(slot, Stage::Unfinished("it was stopped".to_owned())));
        left > 0
    }

    /// What `status` shows.
    pub(crate) fn results(&self) -> Results {
        Results {
            tables: self.proofs.summaries(),
            targets: self.proofs.targets(),
            schedule: self.periodic().or(self.configured.as_ref()).and_then(Options::schedule),
            is_selective: self.periodic().is_some_and(|it| !it.tables.is_empty() || it.sample.is_some()),
            is_suspended: self.periodic().is_none(),
        }
    }

    /// What a process on another machine needs to continue. It has no keys or values of differing rows.
    pub(crate) fn portable(&self) -> Self {
        let mut portable = Self { once: None, check: None, ..self.clone() };
        for sweep in portable.queues.iter_mut().flatten() {
            let differing = sweep.targets.iter().filter(|report| !report.outcome.findings.is_empty());
            let differing = Vec::from_iter(differing.map(TargetReport::name));
            sweep.remove(|report| differing.contains(&report.name()));
        }
        portable
    }
}

/// Whether only a sample or a range of a target is compared. A target in doubt is compared completely.
pub(crate) const fn is_sampled(slot: Slot, options: &Options, outcome: &Outcome) -> bool {
    (options.sample.is_some() || options.condition.is_some()) && !(slot.is_background() && outcome.doubt.is_some())
}

/// When a rate limit allows the next read.
pub(crate) type Pace = Mutex<Option<tokio::time::Instant>>;

/// The state shared by the main loop and the verification tasks.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) dir: PathBuf,
    state: Mutex<State>,
    /// The earliest time for the next optional save; locked while the file is written. `None` disables saving, for
    /// example once the run has retried and a new verifier owns the file.
    saving: Mutex<Option<Instant>>,
    /// When the rate limit allows the next read: of periodic passes, and of the targets in doubt. All queues share them.
    pub(crate) next_reads: [Pace; 2],
}

impl Shared {
    /// Creates a state that is never saved, with one pass in [`Slot::Check`]. Repairs of foreign key cascades use it.
    pub(crate) fn unsaved(dir: &Path, sweep: Sweep) -> Self {
        Self {
            dir: dir.to_owned(),
            state: Mutex::new(State { check: Some(sweep), ..State::default() }),
            saving: Mutex::new(None),
            next_reads: Default::default(),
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

        let saving = Mutex::new(Some(Instant::now()));
        Self { dir: dir.to_owned(), state: Mutex::new(state), saving, next_reads: Default::default() }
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

        let mut state = self.lock();
        state.unsaved = written.err().map(|e| e.to_string());
        state.saves = state.saves.wrapping_add(1);
        *again = began.checked_add(began.elapsed().saturating_mul(20)).unwrap_or(began);
    }

    /// Saves the state and disables further saves.
    pub(crate) fn close(&self) {
        self.save();
        *lock(&self.saving) = None;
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
        if state.task(self.slot.lane()) == self.task { with(&mut state) } else { None }
    }

    /// Calls `with` on the outcome and cursor of the current target.
    pub(crate) fn with<T: Default>(&self, with: impl FnOnce(&mut Outcome, &mut Cursor) -> T) -> T {
        let done = self.state(|state| {
            let sweep = state.slot(self.slot)?;
            Some(with(&mut sweep.targets.get_mut(sweep.at)?.outcome, &mut sweep.cursor))
        });
        done.unwrap_or_default()
    }

    /// Discards the current target's progress and results, so that its verification restarts.
    pub(crate) fn reset(&self) {
        self.with(|outcome, cursor| {
            // It keeps its place in the queue.
            *outcome = Outcome { doubt: outcome.doubt, ..Outcome::default() };
            *cursor = Cursor { stuck: cursor.stuck, ..Cursor::default() };
        });
    }

    pub(crate) fn waits(&self, reason: Option<&str>) {
        self.state(|state| state.slot(self.slot).map(|sweep| sweep.waiting = reason.map(str::to_owned)));
    }

    /// Whether `wait` and bounded runs are waiting for this background comparison.
    pub(crate) fn is_urgent(&self) -> bool {
        self.slot.is_background() && self.with(|outcome, _| outcome.doubt.is_some())
    }

    /// Whether the pipeline acts on this comparison's differences itself, instead of reporting them.
    pub(crate) fn is_automatic(&self) -> bool {
        self.slot == Slot::Check || self.is_urgent()
    }

    /// Whether this is a periodic pass, which nobody waits for.
    pub(crate) fn is_periodic(&self) -> bool {
        self.slot.is_background() && !self.is_urgent()
    }

    /// Whether this background comparison has to pause for a one-time pass.
    pub(crate) fn must_yield(&self) -> bool {
        let yields = self.state(|state| {
            let is_backing_off = state.foreground().any(|sweep| sweep.is_backing_off);
            Some(state.foreground().next().is_some() && !is_backing_off)
        });
        self.is_periodic() && yields == Some(true)
    }

    /// Saves the state unless the last save was too recent. This limits saving to 5% of the elapsed time.
    pub(crate) fn save_if_cheap(&self) {
        let pause = if self.slot.is_background() { BACKGROUND_SAVES } else { Duration::ZERO };
        let is_due = |at: Instant| Instant::now().checked_duration_since(at) >= Some(pause);
        if self.shared.saving.try_lock().is_ok_and(|again| again.is_some_and(is_due)) {
            self.shared.save();
        }
    }
}
