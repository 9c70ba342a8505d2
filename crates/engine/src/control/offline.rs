//! Reads the status from the stored state and stores resync requests, for a pipeline that is not running.

use std::collections::BTreeSet;
use std::collections::HashMap;

use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::{Backend, DynStore, PendingChanges, ResyncRequest, Store, StoreError, StoredState, TableWrite};
use crate::checkpoint::{MetadataKey, RebuildWhen};
use crate::config::{Config, NameCase, Sink};
use crate::control::protocol::{Resync, Status, TableState, TableStatus};
use crate::control::resync::{self, Asking};
use crate::delivery::SourceOffset;
use crate::merge::{RangeSet, RangeState};
use crate::metrics::Quarantined;
use crate::schema::ident::QualifiedName;
use crate::status::remnants::Remnants;
use crate::status::{Table, Tables};
use crate::topology::BEING_REMOVED;
use crate::topology::{Policy, Topology};

/// Returns the status of a pipeline, using only its stored state.
#[must_use]
pub fn stored_status(state: &StoredState) -> Status {
    let mut by_source: HashMap<_, Vec<_>> = HashMap::new();
    for target in &state.targets {
        by_source.entry((target.source.0.clone(), target.source.1.clone())).or_default().push(target);
    }
    let table = |schema: &millstream_binlog::TableSchema| {
        let targets = || by_source.get(&(schema.database.clone(), schema.table.clone())).into_iter().flatten();
        let mut ranges = [0usize; 3];
        let mut live = true;
        for target in targets() {
            let set = RangeSet::with_done(&target.state.done);
            let [done, _, unread] = &mut ranges;
            *done = done.saturating_add(set.done().len());
            *unread = unread.saturating_add(set.matching(|s| *s == RangeState::Unread).len());
            live &= set.is_live();
        }
        let requested = state.resync.iter().any(|r| r.database == schema.database && r.table == schema.table);
        TableStatus {
            table: format!("{}.{}", schema.database, schema.table),
            state: match (live, targets().any(|t| t.state.may_hold_more && !t.sink.1.starts_with("ms_new_"))) {
                _ if requested => TableState::Requested,
                (true, _) => TableState::Live,
                (false, true) => TableState::Resync,
                (false, false) => TableState::Snapshot,
            },
            targets: targets().map(|t| format!("{}.{} ({})", t.sink.0, t.sink.1, t.mode)).collect(),
            ranges,
            snapshot_rows: None,
            reason: None,
        }
    };
    Status {
        pipeline: state.name.clone(),
        running: false,
        era: state.era,
        position: None,
        durable: committed_in_all_targets(state).to_string(),
        undecided: state.xa.without_rows.iter().map(ToString::to_string).collect(),
        rows_per_second: None,
        workers: None,
        left_out: state.targets.iter().filter_map(Quarantined::of).map(|q| left_out(&q)).collect(),
        tables: state.tables.iter().map(|t| table(&t.schema)).collect(),
    }
}

/// Transactions that are known to be committed in every target that is not quarantined. A checkpoint precedes its
/// commits, so it may be ahead of this.
fn committed_in_all_targets(state: &StoredState) -> SourceOffset {
    let open = state.record.iter().filter(|record| !record.committed);
    let before =
        open.flat_map(|r| r.targets.iter().filter_map(|change| change.previous.ahead.as_ref()).chain([&r.previous]));
    let elsewhere = state.targets.iter().filter(|t| t.quarantine.is_none()).filter_map(|t| t.state.ahead.as_ref());
    let mut passed = state.stream.passed.clone();
    before.chain(elsewhere).for_each(|place| passed.intersect(&place.passed));
    passed
}

fn stored_topology(state: &StoredState, pending: &PendingChanges) -> Topology {
    Topology::restore(Policy::default(), state, pending, &|_| true, fastrand::Rng::new())
}

/// Like [`stored_status`], including the data that is stored outside `StoredState`.
pub(crate) fn full_status(store: &DynStore<'_>, state: &StoredState) -> Result<Status, StoreError> {
    Ok(status_and_topology(store, state)?.0)
}

fn status_and_topology(store: &DynStore<'_>, state: &StoredState) -> Result<(Status, Topology), StoreError> {
    let mut status = stored_status(state);
    let pending = store.pending_changes()?;
    let topology = stored_topology(state, &pending);
    for (table, stored) in status.tables.iter_mut().zip(&state.tables) {
        let name = QualifiedName::of(&stored.schema);
        let Ok(source) = topology.source(&name) else { continue };
        table.targets = topology.targets_of(source).map(|(_, d)| format!("{} ({})", d.name, d.mode)).collect();
        table.reason = topology
            .describe_parking(&name)
            .or_else(|| topology.activity(source, |_| None))
            .or_else(|| topology.summary(&name, source, &pending.migrations));
        if topology.request(&name).is_any() {
            table.state = TableState::Requested;
        } else if topology.targets_of(source).any(|(_, destination)| destination.sweep.is_some()) {
            table.state = TableState::Resync;
        } else if topology.targets_of(source).any(|(_, destination)| destination.rebuild.is_some()) {
            // The new table may be complete, but queries do not see it yet.
            table.state = TableState::Snapshot;
        }
    }
    status.tables.extend(uncaptured(&topology));
    status.tables.sort_by(|a, b| a.table.cmp(&b.table));
    status.left_out = topology.quarantined().iter().map(|q| left_out(&q.target)).collect();
    Ok((status, topology))
}

pub(crate) fn store_retry(store: &mut DynStore<'_>, retry: &super::retry::Retry) -> Result<String, String> {
    let state = store.read().map_err(|e| e.to_string())?;
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = state.map(|state| stored_topology(&state, &pending)).unwrap_or_default();
    retry.store(store, &topology, NameCase::Sensitive, "at the next start (the pipeline is not running)")
}

pub(crate) fn store_acceptance(store: &mut DynStore<'_>, argument: &str) -> Result<String, String> {
    let state = store.read().map_err(|e| e.to_string())?;
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = state.map(|state| stored_topology(&state, &pending)).unwrap_or_default();
    super::recovery::accept(store, &topology, argument, "at the next start")
}

pub(crate) fn store_dismissal(store: &mut DynStore<'_>, targets: &[String]) -> Result<String, String> {
    let state = store.read().map_err(|e| e.to_string())?;
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = state.map(|state| stored_topology(&state, &pending)).unwrap_or_default();
    super::dismiss::dismiss(store, &topology, targets)
}

/// Builds the table list of the status overview from the stored state.
pub(crate) fn stored_tables(store: &DynStore<'_>, state: &StoredState) -> Result<Tables, StoreError> {
    let (status, topology) = status_and_topology(store, state)?;
    let mut tables = Tables::from(status);
    tables.note_states(&topology, &store.metadata::<Vec<_>>(MetadataKey::FirstSnapshots)?.unwrap_or_default());
    tables.note_shards(&topology);

    let released: ReleasedTargets = store.metadata(MetadataKey::Released)?.unwrap_or_default();
    let mut gaps: Vec<_> = store.metadata(MetadataKey::AcceptedGaps)?.unwrap_or_default();
    gaps.extend(released.iter().filter_map(crate::status::released::refusal));
    tables.note_gaps(&topology, gaps);

    tables.note_clear_text(&store.metadata::<Vec<_>>(MetadataKey::Exposures)?.unwrap_or_default(), &topology);
    tables.warnings = crate::status::released::warnings(store, &topology)?;
    let remnants: Remnants = store.metadata(MetadataKey::Remnants)?.unwrap_or_default();
    tables.warnings.extend(remnants.warnings(&topology));
    tables.warnings.extend(crate::status::reloads::warnings(&topology));
    tables.warnings.extend(crate::status::fallbacks::warning(&topology));
    topology.quarantined().into_iter().for_each(|target| tables.quarantine(target));
    Ok(tables)
}

impl From<Status> for Tables {
    fn from(status: Status) -> Self {
        let Status { era, position, durable, undecided, rows_per_second, workers, left_out, tables, .. } = status;
        let table = |TableStatus { table, state, targets, ranges, snapshot_rows, reason }| Table {
            table,
            state: state.name().to_owned(),
            targets,
            ranges,
            snapshot_rows,
            reason,
            ..Table::default()
        };
        Self {
            resume_age_seconds: None,
            cascades: None,
            bad_values: 0,
            earlier_bad_values: Default::default(),
            throttled: None,
            concurrency: None,
            bottleneck: None,
            lookups: None,
            looking_up: Vec::new(),
            warnings: Vec::new(),
            target_owners: Vec::new(),
            clear_text: Vec::new(),
            gaps: Vec::new(),
            uncompared: Vec::new(),
            verification: None,
            differing_targets: BTreeSet::new(),
            era,
            position,
            durable,
            undecided,
            rows_per_second,
            workers,
            left_out,
            tables: tables.into_iter().map(table).collect(),
        }
    }
}

/// The status of the tables that match the configuration but are not captured.
pub(crate) fn uncaptured(topology: &Topology) -> impl Iterator<Item = TableStatus> {
    let status = |name: &QualifiedName, state, reason| TableStatus {
        table: name.to_string(),
        state,
        targets: Vec::new(),
        ranges: [0; 3],
        snapshot_rows: None,
        reason,
    };
    let gone = BTreeSet::from_iter(topology.removals().map(|(_, removal)| removal.source.clone()));
    let gone = gone.into_iter().filter(|name| topology.find(name).is_none());
    let waiting = topology.sources().filter(|(_, source)| !source.is_captured()).map(move |(name, source)| {
        let (state, reason) = if source.is_refused() {
            (TableState::Refused, source.refusal.clone())
        } else if topology.request(name).is_any() {
            (TableState::Requested, None)
        } else {
            (TableState::Adding, None)
        };
        status(name, state, reason)
    });
    waiting.chain(gone.map(move |name| status(&name, TableState::Requested, Some(BEING_REMOVED.to_owned()))))
}

/// The status line of a quarantined target.
pub(crate) fn left_out(Quarantined { source, target, reason, .. }: &Quarantined) -> String {
    format!("{target} (from {source}): {reason}")
}

/// Stores a resync request for the next run, and returns a description of what will happen. The caller must hold the
/// lock on the state.
///
/// # Errors
/// Fails if a table cannot be resynced, or if the state cannot be written.
pub fn request_when_stopped<B: Backend>(
    config: &Config,
    store: &mut Store<B>,
    state: &StoredState,
    resync: &Resync,
) -> Result<String, String> {
    let is_doris = matches!(config.sink, Sink::Doris(_));
    store_request(is_doris, store, state, Asking { resync, kind: resync::Kind::Plain, running: false })
}

pub(crate) fn store_request(
    is_doris: bool,
    store: &mut DynStore<'_>,
    state: &StoredState,
    asking: Asking<'_>,
) -> Result<String, String> {
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let known = resync::known(&stored_topology(state, &pending), &pending.renewals);
    // The source's `lower_case_table_names` is unknown while the pipeline is stopped, so names must match exactly.
    let (requests, answer) = asking.accept(is_doris, &known, NameCase::Sensitive)?;
    let whole = |(name, _): &(QualifiedName, _)| {
        let (database, table) = name.pair();
        ResyncRequest { database, table, truncate: true }
    };
    if let Some(when) = asking.permission() {
        super::recovery::permit_skipping(store, when).map_err(|e| e.to_string())?;
        // The start requests the rebuild of each table, once it knows that the stream continues.
        if when == RebuildWhen::Requested {
            return Ok(answer);
        }
    }
    if is_doris {
        store.write_table(state.era, &TableWrite::Requests(requests))
    } else {
        store.request_new_file(&requests.iter().map(whole).collect::<Vec<_>>())
    }
    .map_err(|e| e.to_string())?;
    Ok(answer)
}
