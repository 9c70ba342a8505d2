//! Reads the status from the stored state and stores resync requests, for a pipeline that is not running.

use std::collections::BTreeSet;
use std::collections::HashMap;

use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::{DynStore, PendingChanges, ResyncRequest, StoreError, StoredState, TableWrite};
use crate::checkpoint::{MetadataKey, RebuildWhen, RequestSettings};
use crate::config::{Locator, NameCase};
use crate::control::resync::{self, Asking};
use crate::delivery::SourceOffset;
use crate::merge::{RangeSet, RangeState};
use crate::metrics::Quarantined;
use crate::name::QualifiedName;
use crate::status::remnants::Remnants;
use crate::status::{Table, TableState, Tables};
use crate::topology::BEING_REMOVED;
use crate::topology::{Policy, Topology};

/// The progress of each captured table's snapshot, in the order of `state.tables`.
fn snapshot_states(state: &StoredState) -> Vec<Table> {
    let mut by_source: HashMap<_, Vec<_>> = HashMap::new();
    for target in &state.targets {
        by_source
            .entry((target.source.database.to_string(), target.source.table.to_string()))
            .or_default()
            .push(target);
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
        Table {
            table: format!("{}.{}", schema.database, schema.table),
            state: match (live, targets().any(|t| t.state.may_hold_more && !t.sink.table.starts_with("ms_new_"))) {
                _ if requested => TableState::Requested,
                (true, _) => TableState::Live,
                (false, true) => TableState::Resync,
                (false, false) => TableState::Snapshot,
            },
            targets: targets().map(|t| format!("{}.{} ({})", &t.sink.database, &t.sink.table, t.mode)).collect(),
            ranges,
            ..Table::default()
        }
    };
    state.tables.iter().map(|t| table(&t.schema)).collect()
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

/// All source tables, sorted by name.
fn source_tables(state: &StoredState, pending: &PendingChanges, topology: &Topology) -> Vec<Table> {
    let mut tables = snapshot_states(state);
    for (table, stored) in tables.iter_mut().zip(&state.tables) {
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

    tables.extend(uncaptured(topology));
    tables.sort_by(|a, b| a.table.cmp(&b.table));
    tables
}

pub(crate) fn store_retry(
    store: &mut DynStore<'_>,
    state: &StoredState,
    retry: &super::retry::Retry,
) -> Result<String, String> {
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = stored_topology(state, &pending);
    retry.store(store, &topology, NameCase::Sensitive, "at the next start (the pipeline is not running)")
}

pub(crate) fn store_acceptance(
    store: &mut DynStore<'_>,
    state: &StoredState,
    argument: &str,
) -> Result<String, String> {
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = stored_topology(state, &pending);
    super::recovery::accept(store, &topology, argument, "at the next start")
}

pub(crate) fn store_dismissal(
    store: &mut DynStore<'_>,
    state: &StoredState,
    dismissal: &super::dismiss::Dismissal,
) -> Result<String, String> {
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let topology = stored_topology(state, &pending);
    super::dismiss::dismiss(store, &topology, dismissal)
}

/// Builds the table list of the status overview from the stored state.
pub(crate) fn stored_tables(store: &DynStore<'_>, state: &StoredState) -> Result<Tables, StoreError> {
    let pending = store.pending_changes()?;
    let topology = stored_topology(state, &pending);
    let mut tables = Tables {
        era: state.era,
        durable: committed_in_all_targets(state).to_string(),
        undecided: state.xa.without_rows.iter().map(ToString::to_string).collect(),
        left_out: topology.quarantined().iter().map(|q| left_out(&q.target)).collect(),
        tables: source_tables(state, &pending, &topology),
        ..Tables::default()
    };

    tables.note_states(&topology, &store.metadata::<Vec<_>>(MetadataKey::FirstSnapshots)?.unwrap_or_default());
    tables.note_shards(&topology);

    let released: ReleasedTargets = store.metadata(MetadataKey::Released)?.unwrap_or_default();
    let mut gaps: Vec<_> = store.metadata(MetadataKey::AcceptedGaps)?.unwrap_or_default();
    gaps.extend(released.iter().filter_map(crate::status::released::refusal));
    tables.note_gaps(&topology, gaps);

    tables.note_clear_text(&store.metadata::<Vec<_>>(MetadataKey::Exposures)?.unwrap_or_default(), &topology);
    tables.note_hidden(store, &topology)?;
    tables.note_old_forms(store)?;
    tables.dismissed = store.metadata(MetadataKey::Dismissed)?.unwrap_or_default();
    tables.warnings = crate::status::released::warnings(store, &topology)?;
    let remnants: Remnants = store.metadata(MetadataKey::Remnants)?.unwrap_or_default();
    tables.warnings.extend(remnants.warnings(&topology));
    tables.warnings.extend(crate::status::reloads::warnings(&topology));
    tables.warnings.extend(crate::status::fallbacks::warning(&topology));
    topology.quarantined().into_iter().for_each(|target| tables.quarantine(target));
    Ok(tables)
}

/// The status of the tables that match the configuration but are not captured.
pub(crate) fn uncaptured(topology: &Topology) -> impl Iterator<Item = Table> {
    let status =
        |name: &QualifiedName, state, reason| Table { table: name.to_string(), state, reason, ..Table::default() };
    let gone = BTreeSet::from_iter(topology.removals().map(|(_, removal)| removal.source.clone()));
    let gone = gone.into_iter().filter(|name| topology.find(name).is_none());
    let waiting = topology.sources().filter(|(_, source)| !source.is_captured()).map(move |(name, source)| {
        let (state, reason) = if source.is_refused() {
            (TableState::Refused, source.refusal.clone())
        } else if topology.request(name).is_any() {
            (TableState::Requested, None)
        } else {
            let holder = topology.holder_of(name);
            (TableState::Adding, holder.map(|holder| format!("it waits until the history of {holder} resumes")))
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
pub(crate) fn store_request(
    pipeline: &Locator,
    store: &mut DynStore<'_>,
    state: &StoredState,
    asking: Asking<'_>,
) -> Result<String, String> {
    let pending = store.pending_changes().map_err(|e| e.to_string())?;
    let is_doris = pipeline.is_doris;
    let known = resync::known(&stored_topology(state, &pending), &pending.detached);
    // The source's `lower_case_table_names` is unknown while the pipeline is stopped, so names must match exactly.
    let (requests, answer) = asking.accept(is_doris, &known, NameCase::Sensitive)?;

    let tables = requests.iter().map(|(name, _)| name.clone()).collect();
    let settings = pipeline.shaping.clone();
    store.add_request_settings(RequestSettings { tables, settings }).map_err(|e| e.to_string())?;

    let whole = |(name, _): &(QualifiedName, _)| ResyncRequest::new(name, true);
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
