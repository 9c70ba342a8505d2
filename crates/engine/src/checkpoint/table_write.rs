//! Stores the table state transitions that `Topology` produces. Each transition is one atomic write.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::Mode;

use super::change::Step;
use super::metadata::MetadataKey;
use super::new_table::{NEW_TABLE, NewTable};
use super::record::{SHARDS_LAST, shards_last};
use super::refusals::NOT_FOLLOWED;
use super::resume::Stop;
use super::targets::encode_target;
use super::versions;
use crate::checkpoint::change::{
    ALTERING, Altering, BEFORE, DETACHED, LAYOUT_REQUEST, LEFTOVER, NOTES, OLD_TABLE, OVERLAP, REBUILD,
    REBUILD_REQUEST, RECOVER, REMOVAL, Rebuild, SWEEP, SWEEP_REQUEST, Sweep, keys_of, keys_of_table, named, numbered,
    written,
};
use crate::checkpoint::detached::{DetachedTable, Request};
use crate::checkpoint::notes::TableNotes;
use crate::checkpoint::{
    Backend, Leftover, NotFollowed, Overlap, Quarantine, Removal, ResyncRequest, Store, StoreError, StoredTable,
    StoredTarget, encode, state,
};
use crate::delivery::{SourceOffset, TargetNo, TargetState};
use crate::name::QualifiedName;

#[derive(Clone, Debug)]
pub(crate) enum TableWrite {
    Update(Box<TableUpdate>),
    /// Updates several tables without changing their schemas.
    Updates(Vec<TableUpdate>),
    /// A table is no longer captured. Its targets are stored in the `DetachedTable`, and its pending requests are kept.
    Released {
        renewal: Box<DetachedTable>,
        leftovers: Vec<Leftover>,
    },
    /// The source has dropped a table that is not captured.
    Gone(QualifiedName),
    /// Removes the entries of dropped tables whose targets were dropped too.
    Pruned(Vec<QualifiedName>),
    /// Adds to the stored requests.
    Requests(Vec<(QualifiedName, Request)>),
    /// Replaces the list of tables that cannot be captured.
    Refusals(Vec<NotFollowed>),
    LeftoverDropped(QualifiedName),
    /// Removes the follower of a target's rebuild.
    FeedEnded {
        target: TargetNo,
        rebuild: Box<Rebuild>,
        feed: TargetNo,
    },
    /// Stores or ends a removal.
    Removal(u32, Option<Box<Removal>>),
    /// Stores or removes new tables. With a position, they reflect the statements up to there.
    NewTables(BTreeMap<u64, Option<NewTable>>, Option<SourceOffset>),
    /// Stores or removes the overlap of this dated table.
    Overlap(QualifiedName, Option<Overlap>),
    /// Removes these source tables, their requests and these targets from the state. The Doris tables are not dropped.
    Forgotten {
        tables: Vec<QualifiedName>,
        targets: Vec<TargetNo>,
        leftovers: Vec<Leftover>,
    },
    /// A table goes back to the schema that it had at the start position, and its earlier schemas are removed.
    Rewound(Box<TableUpdate>),
    /// Removes the completed requests for these tables.
    RequestsDone(Vec<QualifiedName>),
}

/// The new state of a captured table and of some of its targets.
#[derive(Clone, Debug)]
pub(crate) struct TableUpdate {
    pub(crate) name: QualifiedName,
    /// The new schema, if it has changed.
    pub(crate) table: Option<StoredTable>,
    pub(crate) notes: TableNotes,
    /// The requests that remain pending.
    pub(crate) request: Request,
    pub(crate) targets: Vec<TargetUpdate>,
    /// Tables of abandoned rebuilds, to be dropped.
    pub(crate) leftovers: Vec<Leftover>,
    /// The ID of the new table that is captured by this update.
    pub(crate) was_new: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct TargetUpdate {
    pub(crate) no: TargetNo,
    /// The Doris table that users query, not the new table of a rebuild.
    pub(crate) name: QualifiedName,
    pub(crate) mode: Mode,
    /// `None` keeps the state from the last checkpoint.
    pub(crate) state: Option<TargetState>,
    pub(crate) quarantine: Option<Quarantine>,
    pub(crate) altering: Option<Altering>,
    pub(crate) rebuild: Option<Rebuild>,
    pub(crate) sweep: Option<Sweep>,
    /// The highest sequence number that was loaded into the target from an earlier source table.
    pub(crate) last: Option<i64>,
}

impl TargetUpdate {
    /// Whether the Doris table's earlier versions no longer matter: the pipeline replaces the table, or all rows.
    fn outdates_versions(&self, notes: &TableNotes) -> bool {
        let is_shard = notes.shard(&self.name).is_some();
        let cannot_resume = |stop: &Stop| !stop.resuming.is_possible() && stop.point.definition.is_none();
        let needs_refill = self.quarantine.is_some() && notes.stop(self.no).is_some_and(cannot_resume);
        let replaces = |step: &Step| match step {
            // The old table's versions are compared once more before its kept rows are copied.
            Step::Replace => {
                self.altering.as_ref().is_some_and(|change| change.proof != Some(super::SwapProof::NotBegun))
            }
            // A copy keeps a gap, so the versions are compared once more before its swap.
            Step::Rewrite { .. } => self.altering.as_ref().is_some_and(|change| change.proof.is_some()),
            Step::Empty | Step::Reset | Step::Clear if !is_shard => true,
            Step::Fill { is_renamed, renumbered, .. } => {
                self.rebuild.is_none() && (*is_renamed || renumbered.is_none())
            }
            // The recovery of a shard creates a missing merged table again.
            Step::Adopt | Step::Reset => self.sweep.is_some_and(|sweep| !is_shard || sweep.has_gap),
            _ => false,
        };
        self.altering.iter().flat_map(|change| &change.steps).any(replaces) || is_shard && needs_refill
    }
}

/// Values to write and keys to remove.
#[derive(Default)]
struct Batch {
    values: Vec<(String, String)>,
    removed: Vec<String>,
}

impl Batch {
    fn set<T: serde::Serialize + ?Sized>(&mut self, key: String, value: Option<&T>) -> Result<(), StoreError> {
        match value {
            Some(value) => self.values.push(encode(&key, value)?),
            None => self.removed.push(key),
        }
        Ok(())
    }

    fn request(&mut self, name: &QualifiedName, request: Request) -> Result<(), StoreError> {
        let resync = ResyncRequest::new(name, request.truncate);
        self.set(resync.key(), request.refill.then_some(&resync))?;
        self.set(key(SWEEP_REQUEST, name), request.sweep.then_some(&true))?;
        self.set(key(REBUILD_REQUEST, name), request.rebuild.then_some(&true))?;
        self.set(key(LAYOUT_REQUEST, name), request.layout.then_some(&true))?;
        self.set(key(RECOVER, name), request.recover.then_some(&request.discard))
    }

    fn leftovers(&mut self, leftovers: &[Leftover]) -> Result<(), StoreError> {
        self.removed.extend(leftovers.iter().flat_map(|leftover| versions::keys(&leftover.table)));
        leftovers.iter().try_for_each(|Leftover { table, rescue }| self.set(key(LEFTOVER, table), Some(rescue)))
    }
}

fn key(kind: &str, name: &QualifiedName) -> String {
    named(kind, &name.database, &name.table)
}

impl<B: Backend + ?Sized> Store<B> {
    /// Stores one transition. In an object store, it is batched into the next write, which precedes every commit and
    /// every step in Doris.
    pub(crate) fn write_table(&mut self, era: u32, write: &TableWrite) -> Result<(), StoreError> {
        self.own(era)?;
        if let TableWrite::Refusals(tables) = write {
            return self.set_not_followed(era, tables);
        }
        let batch = self.batch(write, &BTreeSet::new())?;
        self.end_backup_before(&batch);
        // Requests are acknowledged to the user, so they must be durable immediately.
        if matches!(write, TableWrite::Requests(_)) {
            self.apply(&batch.values, &batch.removed)
        } else {
            self.stage(&batch.values, &batch.removed)
        }
    }

    /// Makes several transitions durable in one write, together with `values`, in which `None` removes a key. Where
    /// they write the same key, the last one counts.
    pub(crate) fn write_tables(
        &mut self,
        era: u32,
        writes: &[TableWrite],
        values: Vec<(String, Option<String>)>,
    ) -> Result<(), StoreError> {
        self.own(era)?;
        let mut all = BTreeMap::from_iter(values);
        let mut forgotten = BTreeSet::new();
        for write in writes {
            let batch = self.batch(write, &forgotten)?;
            self.end_backup_before(&batch);
            if let TableWrite::Forgotten { targets, .. } = write {
                forgotten.extend(targets);
            }
            all.extend(batch.removed.into_iter().map(|key| (key, None)));
            all.extend(batch.values.into_iter().map(|(key, text)| (key, Some(text))));
        }
        // Most keys that an update removes do not exist, and a first start has thousands of updates.
        let removed: Vec<String> = all.iter().filter(|(_, text)| text.is_none()).map(|(key, _)| key.clone()).collect();
        let stored = self.backend.values(&removed)?;
        let removed: Vec<String> =
            removed.into_iter().zip(stored).filter_map(|(key, text)| text.map(|_| key)).collect();
        self.apply(&Vec::from_iter(all.into_iter().filter_map(|(key, text)| Some((key, text?)))), &removed)
    }

    /// The backup of an upgrade does not fit a table that is altered.
    fn end_backup_before(&mut self, batch: &Batch) {
        if batch.values.iter().any(|(key, _)| key.starts_with(ALTERING)) {
            self.backend.remove_backup();
        }
    }

    /// Encodes a transition. `forgotten` has the targets that earlier transitions of the same write remove.
    fn batch(&self, write: &TableWrite, forgotten: &BTreeSet<TargetNo>) -> Result<Batch, StoreError> {
        let mut batch = Batch::default();
        match write {
            TableWrite::Update(update) => self.update(update, forgotten, &mut batch)?,
            TableWrite::Updates(all) => all.iter().try_for_each(|update| self.update(update, forgotten, &mut batch))?,
            TableWrite::Rewound(update) => {
                self.update(update, forgotten, &mut batch)?;
                batch.removed.push(key(BEFORE, &update.name));
            }
            TableWrite::Released { renewal, leftovers } => {
                self.release_table((**renewal).clone(), &mut batch)?;
                batch.leftovers(leftovers)?;
            }
            TableWrite::Gone(name) => {
                if let Some(renewal) = self.detached_table(&name.database, &name.table)?.filter(|renewal| !renewal.gone)
                {
                    batch.removed.extend(renewal.targets.iter().flat_map(versions::keys));
                    batch.set(key(DETACHED, name), Some(&DetachedTable { gone: true, ..renewal }))?;
                }
            }
            TableWrite::Pruned(tables) => batch.removed.extend(tables.iter().map(|name| key(DETACHED, name))),
            TableWrite::Requests(requests) => {
                requests.iter().try_for_each(|(name, request)| self.add_request(name, *request, &mut batch))?;
            }
            TableWrite::RequestsDone(tables) => {
                tables.iter().try_for_each(|name| batch.request(name, Request::default()))?;
            }
            TableWrite::Forgotten { tables, targets, leftovers } => {
                for name in tables {
                    batch.removed.push(state::table_key(&name.database, &name.table));
                    batch.removed.extend(keys_of_table(&name.database, &name.table));
                    batch.request(name, Request::default())?;
                }
                for (target, _) in targets.iter().filter_map(|no| self.target(*no).ok()) {
                    batch.removed.extend(versions::keys(&target.sink));
                }
                batch.removed.extend(targets.iter().map(|no| state::target_key(*no)));
                batch.removed.extend(targets.iter().flat_map(|no| keys_of(*no)));
                batch.leftovers(leftovers)?;
            }
            TableWrite::Refusals(tables) => batch.set(NOT_FOLLOWED.to_owned(), Some(tables))?,
            TableWrite::FeedEnded { target, rebuild, feed } => {
                batch.set(numbered(REBUILD, *target), Some(rebuild))?;
                batch.removed.extend(keys_of(*feed).into_iter().chain([state::target_key(*feed)]));
            }
            TableWrite::Removal(id, removal) => batch.set(format!("{REMOVAL}{id}"), removal.as_ref())?,
            TableWrite::NewTables(tables, passed) => {
                for (id, table) in tables {
                    batch.set(format!("{NEW_TABLE}{id}"), table.as_ref())?;
                }
                if let Some(passed) = passed {
                    batch.values.push(encode(MetadataKey::NewTablesPosition.key(), passed)?);
                }
            }
            TableWrite::Overlap(dated, overlap) => batch.set(key(OVERLAP, dated), overlap.as_ref())?,
            TableWrite::LeftoverDropped(name) => batch.removed.push(key(LEFTOVER, name)),
        }
        Ok(batch)
    }

    fn update(
        &self,
        update: &TableUpdate,
        forgotten: &BTreeSet<TargetNo>,
        batch: &mut Batch,
    ) -> Result<(), StoreError> {
        let TableUpdate { name, table, notes, request, targets, leftovers, was_new } = update;
        if let Some(table) = table {
            (batch.values, batch.removed) = written(table, notes)?;
            batch.removed.extend(self.outdated_schemas(name, notes)?);
            batch.removed.push(key(DETACHED, name));
        } else {
            batch.set(key(NOTES, name), Some(notes).filter(|notes| **notes != TableNotes::default()))?;
        }
        batch.request(name, *request)?;
        batch.leftovers(leftovers)?;
        batch.removed.extend(was_new.map(|id| format!("{NEW_TABLE}{id}")));
        for target in targets {
            let is_stored =
                !forgotten.contains(&target.no) && self.backend.value(&state::target_key(target.no))?.is_some();
            let (state, last) = match &target.state {
                Some(state) if !is_stored => (state.clone(), None),
                state => self.target(target.no).map(|(stored, last)| (state.clone().unwrap_or(stored.state), last))?,
            };
            let stored = StoredTarget {
                target: target.no,
                source: name.clone(),
                sink: match &target.rebuild {
                    Some(rebuild) => QualifiedName::new(&target.name.database, &rebuild.table),
                    None => target.name.clone(),
                },
                mode: target.mode,
                state,
                quarantine: target.quarantine.clone(),
                emptying: false,
            };
            let steps = target.altering.iter().flat_map(|change| &change.steps);
            if target.outdates_versions(notes) {
                batch.removed.extend([&target.name, &stored.sink].into_iter().flat_map(versions::keys));
            } else if target.altering.is_some() {
                let is_shard = notes.shard(&target.name).is_some();
                for table in BTreeSet::from([&target.name, &stored.sink]) {
                    let before = self.seen_columns(table)?;
                    let mut columns = before.clone();
                    columns.retain(|(column, _)| !steps.clone().any(|step| step.may_replace(column)));
                    // Another shard in the same write may change other columns.
                    if columns != before {
                        batch.set(versions::columns_key(table), (!is_shard).then_some(&columns))?;
                    }
                }
            }
            for step in steps.clone() {
                // Another table may get the name of the one that is taken.
                if let Step::Fill { from, .. } = step
                    && !from.stays
                {
                    batch.removed.extend(versions::keys(&from.sink));
                }
            }
            let marked = steps.filter_map(Step::appended_sequence).max();
            batch.values.push(encode_target(&stored, last.max(target.last).max(marked))?);
            batch.set(numbered(ALTERING, target.no), target.altering.as_ref())?;
            batch.set(numbered(OLD_TABLE, target.no), target.rebuild.as_ref().map(|_| &*target.name.table))?;
            batch.set(numbered(REBUILD, target.no), target.rebuild.as_ref())?;
            batch.set(numbered(SWEEP, target.no), target.sweep.as_ref())?;
        }
        Ok(())
    }

    fn release_table(&self, mut renewal: DetachedTable, batch: &mut Batch) -> Result<(), StoreError> {
        // Only the store knows the targets' highest sequence numbers. If they were lost, the next startup would take this
        // run's rows for those of another copy of the state.
        let postponed = shards_last(self.backend.value(SHARDS_LAST)?.as_ref())?;
        let earlier = self
            .detached_table(&renewal.name.database, &renewal.name.table)?
            .map(|table| table.detached)
            .unwrap_or_default();
        for target in &mut renewal.detached {
            target.last = if self.backend.value(&state::target_key(target.no))?.is_some() {
                self.target(target.no)?.1.map(|last| postponed.get(&target.no).map_or(last, |later| last.max(*later)))
            } else {
                target.last.max(earlier.iter().find(|earlier| earlier.no == target.no).and_then(|earlier| earlier.last))
            };
            batch.removed.push(state::target_key(target.no));
            batch.removed.extend(keys_of(target.no));
            if renewal.gone {
                batch.removed.extend(versions::keys(&target.sink));
            }
        }
        batch.removed.push(state::table_key(&renewal.name.database, &renewal.name.table));
        batch.removed.extend(keys_of_table(&renewal.name.database, &renewal.name.table));
        batch.set(named(DETACHED, &renewal.name.database, &renewal.name.table), Some(&renewal))
    }

    fn add_request(&self, name: &QualifiedName, mut request: Request, batch: &mut Batch) -> Result<(), StoreError> {
        let notes = self.notes(name)?;
        if request.truncate && notes.history_end.is_some() {
            batch.set(key(NOTES, name), Some(&TableNotes { history_end: None, ..notes }))?;
        }
        if let Some(stored) = self.decoded::<ResyncRequest>(&state::resync_key(&name.database, &name.table))? {
            request.join(if stored.truncate { Request::TRUNCATE } else { Request::REFILL });
        }
        request.sweep |= self.backend.value(&key(SWEEP_REQUEST, name))?.is_some();
        request.layout |= self.backend.value(&key(LAYOUT_REQUEST, name))?.is_some();
        request.rebuild |= self.backend.value(&key(REBUILD_REQUEST, name))?.is_some();
        if let Some(discard) = self.decoded(&key(RECOVER, name))? {
            request.join(Request::recover(discard));
        }
        batch.request(name, request)
    }
}
