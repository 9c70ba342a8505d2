//! The complete status of a pipeline, as serialized by `millstream status --json` and the `/status` endpoint.

use serde::{Deserialize, Serialize};

use crate::checkpoint::exposure::Exposure;
use crate::delivery::{TargetKind, TargetNo};
use crate::metrics::Report;
use crate::reason::StopReason;
use crate::status::backlog::Backlog;
use crate::status::bottleneck::Bottleneck;
use crate::status::delay::Delay;
use crate::status::dismissed::Dismissed;
use crate::status::events::Event;
use crate::status::gaps::Gap;
use crate::status::link::{Link, LinkState};
use crate::status::ownership::Ownership;
use crate::status::snapshot::Progress;
use crate::status::source_host::SourceHost;
use crate::status::time::Time;
use crate::status::verification::{Results, Verification, Verified};
use crate::tasks::{Registry, Scope};
use crate::topology::Lack;
use crate::topology::{QuarantinedTarget, Topology};

/// The phase of a pipeline's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Phase {
    /// No process is running.
    #[default]
    Stopped,
    Starting,
    /// Another process owns the pipeline.
    Standby,
    /// Waiting for an unavailable server.
    Waiting,
    Running,
    Paused,
    Stopping,
}

impl Phase {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::Starting => "starting",
            Self::Standby => "standby",
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Stopping => "stopping",
        }
    }
}

/// What `millstream pause` has stopped. Pausing the stream also pauses snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Paused {
    pub(crate) stream: bool,
    pub(crate) snapshots: bool,
    /// When the pause ends automatically.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) until: Option<Time>,
}

impl Paused {
    pub(crate) const fn is_any(self) -> bool {
        self.stream || self.snapshots
    }

    /// The pause after another `pause`. Its end replaces the earlier one.
    pub(crate) const fn with(self, more: Self) -> Self {
        Self { stream: self.stream || more.stream, snapshots: self.snapshots || more.snapshots, until: more.until }
    }

    /// The pause after `resume`.
    pub(crate) fn without(self, resumed: Self) -> Self {
        let rest =
            Self { stream: self.stream && !resumed.stream, snapshots: self.snapshots && !resumed.snapshots, ..self };
        if rest.is_any() { rest } else { Self::default() }
    }

    /// What is still paused at this time.
    pub(crate) fn at(self, now: Time) -> Self {
        if self.until.is_some_and(|until| until <= now) { Self::default() } else { self }
    }

    /// What ends the pause.
    pub(crate) fn end(self) -> String {
        self.until.map_or_else(|| "`millstream resume`".to_owned(), |until| format!("{until} or `millstream resume`"))
    }
}

/// Why a run ended, or why a target is quarantined.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Problem {
    pub(crate) code: Option<String>,
    pub(crate) reason: String,
    pub(crate) way_out: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) target: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) at: Option<Time>,
}

impl Problem {
    /// Describes an error that stops the run now.
    pub(crate) fn stop(error: &crate::error::RunError) -> Self {
        let why = error.reason();
        let reason = error.to_string();
        // If an SQL statement stopped the run, the fix is specific to it.
        let way_out = match (why, error.advice()) {
            (Some(StopReason::Statement), Some(own)) => own,
            _ => why.map_or("Start millstream again.", StopReason::way_on),
        };
        let way_out = way_out.to_owned();
        Self { code: why.map(|why| why.code().to_owned()), reason, way_out, target: None, at: Some(Time::now()) }
    }

    pub(crate) fn unknown_end() -> Self {
        let reason = "the last run did not stop cleanly, and recorded no reason: it was killed, it crashed, or it could not \
                      write its state";
        let way_out = "Read the end of its log. Then start millstream again, which resumes from the last checkpoint.";
        Self { code: None, reason: reason.to_owned(), way_out: way_out.to_owned(), target: None, at: None }
    }

    /// Describes a quarantined target. Its reason may lack an error code.
    pub(crate) fn quarantine(QuarantinedTarget { target, advice, .. }: QuarantinedTarget) -> Self {
        let code = StopReason::of_marked(&target.reason).map(|why| why.code().to_owned());
        Self { code, reason: target.reason, way_out: advice, target: Some(target.target), at: None }
    }
}

/// The state of a source table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TableState {
    /// The snapshot is complete, and changes are being replicated.
    Live,
    /// A snapshot into an empty or rebuilt target is running.
    Snapshot,
    /// A snapshot over the existing rows of its targets is running.
    Resync,
    /// A resync was requested and has not started yet, or the rows of a dropped table are still to be removed.
    Requested,
    /// The table is new and is being added to the pipeline.
    #[default]
    Adding,
    /// The table matches `source.tables` but cannot be replicated.
    Refused,
    /// One of its targets gets no rows after an error.
    Quarantined,
    /// Not a source table, but the sum of a merged table's shards. It is never part of the JSON.
    Merged,
}

impl TableState {
    pub(crate) const OF_SOURCE_TABLES: [Self; 7] =
        [Self::Live, Self::Snapshot, Self::Resync, Self::Requested, Self::Adding, Self::Refused, Self::Quarantined];

    /// The value in JSON and in the metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Snapshot => "snapshot",
            Self::Resync => "resync",
            Self::Requested => "requested",
            Self::Adding => "adding",
            Self::Refused => "refused",
            Self::Quarantined => "quarantined",
            Self::Merged => "merged",
        }
    }
}

/// A source table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) table: String,
    pub(crate) state: TableState,
    /// Whether it will catch up from the binlog. Its `state` describes only its snapshot.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) parked: bool,
    pub(crate) targets: Vec<String>,
    /// Whether it has no key, so that the `targets` with the mode `upsert` are mirrors.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub(crate) mirrored: bool,
    /// The source table's shard name in each merged table that it is replicated to.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub(crate) shards: std::collections::BTreeMap<String, String>,
    /// The numbers of key ranges that the snapshot has finished, is reading, and has not started.
    pub(crate) ranges: [usize; 3],
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_rows: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) snapshot_percent: Option<u64>,
    /// Row changes read from the binlog since startup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) changes: Option<u64>,
    /// Zero dates that were written as NULL since startup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) zero_dates: Option<u64>,
    /// Values that `sink.on_bad_value` has replaced since startup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bad_values: Option<u64>,
    /// When the source committed the last change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_change: Option<Time>,
    /// All changes that are older than this are proven to be visible in the targets that are not quarantined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) age_seconds: Option<f64>,
    /// The table's own lag, while one of its targets is delayed or behind the current epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lag_seconds: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The background task for which it has waited longest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) waiting_for: Option<Delay>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) quarantine: Vec<Problem>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) delayed: Option<Delay>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) verified: Option<Verified>,
}

impl Table {
    /// The values of [`Self::shown_state`].
    pub(super) const SHOWN_STATES: [&str; 7] =
        ["live", "snapshot", "resync", "requested", "adding", "delayed", "quarantined"];

    /// The state in texts, which differs only where the user's response does.
    pub(crate) const fn shown_state(&self) -> &'static str {
        match self.state {
            TableState::Refused | TableState::Quarantined => "quarantined",
            TableState::Merged => "merged",
            TableState::Live if self.parked => "delayed",
            _ if self.delayed.is_some() => "delayed",
            state => state.name(),
        }
    }

    /// The targets in texts, each with its kind instead of its mode.
    pub(super) fn shown_targets(&self) -> String {
        let shown = |target: &String| match target.rsplit_once(' ') {
            Some((name, "(append)")) => format!("{name} (history)"),
            Some((name, "(upsert)")) if self.mirrored => format!("{name} (mirror)"),
            _ => target.clone(),
        };
        Vec::from_iter(self.targets.iter().map(shown)).join(", ")
    }

    /// The number of keys that differ from the source and are not repaired.
    pub(crate) fn differing(&self) -> u64 {
        self.verified.map_or(0, |verified| verified.differing)
    }

    /// Whether the table's targets stay incomplete or wrong until the user acts.
    pub(crate) fn needs_action(&self) -> bool {
        !self.quarantine.is_empty() || self.state == TableState::Refused || self.differing() > 0
    }
}

/// The progress of replicating foreign key cascades.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CascadeStatus {
    /// The age of the oldest parent change whose cascades may not be in Doris yet; `None` if there is none.
    pub(crate) pending_seconds: Option<f64>,
    /// The number of cascade repair rounds that this process has run, and of rows that they have written or deleted.
    pub(crate) rounds: u64,
    pub(crate) repaired_rows: u64,
}

impl CascadeStatus {
    pub(crate) const fn add(&mut self, rounds: u64, repaired_rows: u64) {
        self.rounds = self.rounds.saturating_add(rounds);
        self.repaired_rows = self.repaired_rows.saturating_add(repaired_rows);
    }
}

/// The pipelines that write to a merged table, or that share a one-to-one target.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TargetOwners {
    pub(crate) target: String,
    pub(crate) pipelines: Vec<String>,
    /// A description of the conflict between these pipelines, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) conflict: Option<String>,
}

/// The part of the status that comes from the main loop or from the stored state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tables {
    pub(crate) era: u32,
    /// How far the stream is read.
    pub(crate) position: Option<String>,
    /// Transactions that are committed in every target that is not quarantined.
    pub(crate) durable: String,
    pub(crate) undecided: Vec<String>,
    pub(crate) rows_per_second: Option<u64>,
    pub(crate) workers: Option<usize>,
    pub(crate) left_out: Vec<String>,
    /// Present only if foreign key cascades can affect a table for which they are replicated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cascades: Option<CascadeStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) target_owners: Vec<TargetOwners>,
    /// Tables in Doris that still have the clear text of a masked or excluded column.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clear_text: Vec<Problem>,
    /// The columns that stay out of the targets until the configuration decides about them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) withheld: Vec<Problem>,
    /// The forms of values that give wrong answers until the file chooses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) old_forms: Vec<Problem>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) gaps: Vec<Gap>,
    /// The targets that were replaced in Doris or are in doubt, until a comparison shows whether they have a gap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) uncompared: Vec<Gap>,
    /// Present with background verification.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) verification: Option<Verification>,
    /// The source table and the target of each stored difference.
    #[serde(skip)]
    pub(crate) differing_targets: std::collections::BTreeSet<(String, String)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    #[serde(default, skip_serializing_if = "Dismissed::is_empty")]
    pub(crate) dismissed: Dismissed,
    /// Why reads of source tables are waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) throttled: Option<String>,
    /// How many large loads may run at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) concurrency: Option<usize>,
    /// Present while the pipeline is behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bottleneck: Option<Bottleneck>,
    /// The queries with which this process has looked up the deleted rows of mirrors, if there were any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lookups: Option<u64>,
    /// The mirrors that fall behind because their lookups take long.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) looking_up: Vec<String>,
    /// The total of [`Table::bad_values`].
    pub(crate) bad_values: u64,
    /// The number of records in `ms_errors` for each table that has had no bad value since the start.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub(crate) earlier_bad_values: std::collections::BTreeMap<String, u64>,
    /// The age of the oldest binlog position from which a quarantined target can resume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) resume_age_seconds: Option<f64>,
    /// Sorted by name.
    pub(crate) tables: Vec<Table>,
}

impl Tables {
    pub(crate) fn find(&mut self, name: &str) -> Option<&mut Table> {
        let at = self.tables.binary_search_by(|table| table.table.as_str().cmp(name)).ok()?;
        self.tables.get_mut(at)
    }

    /// Call this after [`Self::note_gaps`], which counts the differences.
    pub(crate) fn note_verification(&mut self, results: Results) {
        let Results { tables, mut targets, is_selective, schedule, is_suspended } = results;
        for (name, verified) in tables {
            if let Some(table) = self.find(&name) {
                table.verified = Some(Verified { differing: verified.differing.max(table.differing()), ..verified });
            }
        }

        targets.retain(|result| self.find(&result.table).is_some_and(|table| !table.targets.is_empty()));
        // After a takeover, the results can be older than a stored difference.
        for result in &mut targets {
            let differs = self.differing_targets.contains(&(result.table.clone(), result.target.clone()));
            result.equal_since.take_if(|_| differs);
        }

        let all = self.tables.iter().map(|table| table.targets.len() as u64).sum();
        self.verification = schedule.map(|it| Verification::of(it, is_suspended, all, &targets, Time::now()));
        if let Some(verification) = self.verification.as_mut().filter(|_| is_selective) {
            verification.shortfall = None;
        }
    }

    /// Removes the keys of differing rows.
    pub(crate) fn hide_keys(&mut self) {
        self.gaps.iter_mut().for_each(|gap| gap.keys.clear());
    }

    /// `first_snapshots` is the value of [`crate::checkpoint::MetadataKey::FirstSnapshots`].
    pub(crate) fn note_states(&mut self, topology: &Topology, first_snapshots: &[TargetNo]) {
        for (name, _) in topology.parked() {
            self.find(&name.to_string()).into_iter().for_each(|table| table.parked = true);
        }
        for (name, source) in topology.sources() {
            let has_mirror =
                topology.targets_of(source).any(|(no, _)| topology.kind(no).is_ok_and(TargetKind::is_mirror));
            if has_mirror && let Some(table) = self.find(&name.to_string()) {
                table.mirrored = true;
            }
        }
        for name in first_snapshots.iter().filter_map(|no| topology.source_of(*no).ok()) {
            if let Some(table) = self.find(&name.to_string()).filter(|table| table.state == TableState::Resync) {
                table.state = TableState::Snapshot;
            }
        }
    }

    /// Sets the gaps: those of the whole `pipeline`, and those of single targets.
    pub(crate) fn note_gaps(&mut self, topology: &Topology, pipeline: Vec<Gap>) {
        self.gaps = pipeline;
        for (name, source) in topology.sources() {
            // All histories of a table lack the same.
            let mut reasons = std::collections::BTreeSet::new();
            for (_, target) in topology.targets_of(source).filter(|(_, it)| !it.is_quarantined()) {
                let lacks_changes = source.lacks(target).any(|lack| matches!(lack, Lack::Changes(_)));
                for lack in source.lacks(target) {
                    let gap = Gap::of(topology, name, target, lack);
                    if let Lack::Equality(difference) = lack
                        && !difference.is_accepted
                        && let Some(table) = self.find(&name.to_string())
                    {
                        let verified = table.verified.get_or_insert_default();
                        verified.differing = verified.differing.saturating_add(difference.found.count);
                    }

                    if matches!(lack, Lack::Equality(_)) {
                        self.differing_targets.insert((name.to_string(), target.name.to_string()));
                    }

                    // The fix of the gap also removes the difference.
                    if lacks_changes && matches!(lack, Lack::Equality(_)) {
                        continue;
                    }

                    // One warning stands for all tables.
                    if matches!(lack, Lack::HiddenObject(_)) && self.gaps.iter().any(|it| it.reason == gap.reason) {
                        continue;
                    }

                    if lack.awaits_comparison() {
                        self.uncompared.push(gap);
                    } else if reasons.insert((gap.reason.clone(), gap.accepted)) {
                        self.gaps.push(gap);
                    }
                }
            }
        }
    }

    /// Why targets that have received every change are not known to be complete, without what the user has accepted.
    pub(crate) fn open_gaps(&self) -> impl Iterator<Item = &Gap> {
        self.gaps.iter().chain(&self.uncompared).filter(|gap| !gap.accepted && !gap.spares_runs)
    }

    pub(crate) fn note_waits(&mut self, topology: &Topology, tasks: &Registry, now: tokio::time::Instant) {
        let removed = topology.removals().map(|(_, removal)| &removal.source);
        for name in topology.sources().map(|(name, _)| name).chain(removed) {
            let targets = topology.source(name).into_iter().flat_map(|source| topology.writers_of(source));
            let scopes = Vec::from_iter(targets.map(|(no, _)| Scope::Target(no)).chain([Scope::Table(name.clone())]));
            if let Some(task) = tasks.oldest(&scopes)
                && let Some(table) = self.find(&name.to_string())
            {
                let seconds = now.saturating_duration_since(task.since).as_secs();
                table.waiting_for = (seconds > 0).then(|| Delay { seconds, reason: task.what.to_owned() });
            }
        }
    }

    pub(crate) fn note_clear_text(&mut self, exposures: &[Exposure], topology: &Topology) {
        let found = exposures.iter().flat_map(|it| it.found.iter().map(|(table, fix)| (table, &it.column, fix)));
        let problem = |(table, column, fix): (&String, &String, &String)| Problem {
            code: None,
            reason: format!("{table} has column {column} in clear text, from before its mask or exclusion"),
            way_out: format!("Save what you still need of these rows, and then run in Doris: {fix}"),
            target: Some(table.clone()),
            at: None,
        };
        self.clear_text = std::collections::BTreeSet::from_iter(found).into_iter().map(problem).collect();
        let is_changing = |it: &&Exposure| {
            let mut targets = topology.source(&it.source).into_iter().flat_map(|source| topology.targets_of(source));
            it.found.is_empty()
                && !it.is_unmasked
                && targets.any(|(_, target)| target.name == it.sink && target.is_changing())
        };
        let pending = std::collections::BTreeSet::from_iter(
            exposures.iter().filter(is_changing).map(|it| (&it.sink, &it.column)),
        );
        self.clear_text.extend(pending.into_iter().map(|(table, column)| {
            Problem {
                code: None,
                reason: format!(
                    "{table} shows column {column} in clear text until its rebuild or schema change is complete"
                ),
                way_out:
                    "Keep readers away from it until then, and make sure that its snapshot is not paused or throttled."
                        .to_owned(),
                target: Some(table.to_string()),
                at: None,
            }
        }));
    }

    /// Adds a quarantined target to its source table's status, and updates that table's state and lag.
    pub(crate) fn quarantine(&mut self, quarantined: QuarantinedTarget) {
        let age = quarantined.as_of.map(|as_of| Time::now().since(Time(as_of as f64)));
        self.resume_age_seconds =
            self.resume_age_seconds.into_iter().chain(age.filter(|_| quarantined.resumable.is_some())).reduce(f64::max);
        let Some(table) = self.find(&quarantined.target.source) else { return };
        table.lag_seconds = table.lag_seconds.into_iter().chain(age).reduce(f64::max);
        table.quarantine.push(Problem::quarantine(quarantined));
        if table.state != TableState::Requested && table.state != TableState::Refused {
            table.state = TableState::Quarantined;
        }
    }
}

/// The counters of a process.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counters {
    pub(crate) transactions: u64,
    pub(crate) changes: u64,
    pub(crate) snapshot_rows: u64,
    pub(crate) loads: u64,
    pub(crate) epochs: u64,
    pub(crate) restarts: u64,
}

impl Counters {
    /// A number that changes whenever work gets done.
    pub(crate) fn progress(&self) -> u64 {
        [self.changes, self.snapshot_rows, self.loads, self.epochs]
            .into_iter()
            .fold(self.transactions, u64::wrapping_add)
    }
}

impl From<&Report> for Counters {
    fn from(report: &Report) -> Self {
        let Report { transactions, changes_in: changes, snapshot_rows, loads, epochs, restarts, .. } = *report;
        Self { transactions, changes, snapshot_rows, loads, epochs, restarts }
    }
}

/// The file system of the state directory.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Disk {
    pub(crate) free_bytes: u64,
    pub(crate) size_bytes: u64,
}

impl Disk {
    pub(crate) fn of(dir: &std::path::Path) -> Option<Self> {
        let fs = rustix::fs::statvfs(dir).ok()?;
        let [free_bytes, size_bytes] = [fs.f_bavail, fs.f_blocks].map(|blocks| blocks.saturating_mul(fs.f_frsize));
        Some(Self { free_bytes, size_bytes })
    }
}

/// The status of a pipeline at one moment. Unknown values are `None`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Overview {
    pub(crate) pipeline: String,
    /// Whether a process is running. If not, the values come from the stored state.
    pub(crate) running: bool,
    pub(crate) state: Phase,
    /// The current startup step, or what a stalled or stopping run is waiting for.
    pub(crate) doing: Option<String>,
    /// Whether `doing` only says why tables are loaded less often.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) paced: bool,
    /// Whether a target has had no watermark since the process started, or nothing is proven since the last outage.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub(crate) unproven: bool,
    pub(crate) started: Option<Time>,
    /// The host, version and `-c` argument of the running process.
    pub(crate) host: Option<String>,
    pub(crate) version: Option<String>,
    pub(crate) config_file: Option<String>,
    pub(crate) paused: Paused,
    pub(crate) source: Link,
    /// `None` until the first start has succeeded.
    pub(crate) source_host: Option<SourceHost>,
    /// The availability of Doris. `None` if the sink is not Doris.
    pub(crate) doris: Option<Link>,
    /// The availability of the object store that holds the state. `None` if `state.url` is not set.
    pub(crate) store: Option<Link>,
    #[serde(flatten)]
    pub(crate) ownership: Ownership,
    /// How far the sink's visible data is behind the source; 0 when caught up.
    pub(crate) lag_seconds: Option<f64>,
    /// The part of the lag by which the source is behind its own primary.
    pub(crate) source_delay_seconds: f64,
    /// The bytes of binlog after the committed position.
    pub(crate) backlog_bytes: Option<u64>,
    /// Present while the pipeline works off a backlog.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backlog: Option<Backlog>,
    pub(crate) last_commit: Option<Time>,
    /// The source's binlog retention, if it is limited.
    pub(crate) log_retention_seconds: Option<u64>,
    pub(crate) disk: Option<Disk>,
    pub(crate) snapshot: Option<Progress>,
    pub(crate) counters: Counters,
    /// Why the last run ended, if not by request.
    pub(crate) stop: Option<Problem>,
    /// When the last run ended by request or at its end position.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) clean_stop: Option<Time>,
    /// Why the hash key can be guessed, if it can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) weak_hash_key: Option<String>,
    /// From the oldest to the newest.
    pub(crate) events: Vec<Event>,
    #[serde(flatten)]
    pub(crate) detail: Tables,
}

impl Overview {
    /// The servers, each with its name for messages.
    pub(crate) fn links(&self) -> impl Iterator<Item = (&'static str, &Link)> {
        [("the source", Some(&self.source)), ("Doris", self.doris.as_ref()), ("the state store", self.store.as_ref())]
            .into_iter()
            .filter_map(|(name, link)| Some((name, link?)))
    }

    /// The readiness check. A standby is ready if it can take over.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.state, Phase::Running | Phase::Paused)
            || self.state == Phase::Standby && self.links().all(|(_, link)| link.state == LinkState::Connected)
    }

    /// The names of the unavailable servers.
    pub(crate) fn outages(&self) -> Vec<&'static str> {
        self.links().filter(|(_, link)| link.state == LinkState::Away).map(|(name, _)| name).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_state_has_the_same_name_in_json_and_in_the_metrics() {
        let names = ["live", "snapshot", "resync", "requested", "adding", "refused", "quarantined"];
        assert_eq!(TableState::OF_SOURCE_TABLES.map(TableState::name), names);
        assert_eq!(serde_json::json!(TableState::OF_SOURCE_TABLES), serde_json::json!(names));
    }
}
