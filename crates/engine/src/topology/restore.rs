//! Restores the topology from the stored state, and resumes the work that an earlier run left unfinished.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::event::TableAction;
use super::state::{CaptureState, Destination, DestinationState, SourceTable};
use super::{Context, Policy, Topology, impossible};
use crate::checkpoint::Trigger;
use crate::checkpoint::{Leftover, TableNotes};
use crate::checkpoint::{PendingChanges, Rebuild, Step, StoredState, StoredTarget, TableUpdate};
use crate::config::{Routes, Writers};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::mutants::Broken;
use crate::name::QualifiedName;

impl Topology {
    /// Builds the topology from the stored state. `wants` says whether a table matches the configuration.
    /// [`TableEvent::Started`](super::TableEvent::Started) then resumes unfinished work.
    pub(crate) fn restore(
        policy: Policy,
        state: &StoredState,
        pending: &PendingChanges,
        wants: &dyn Fn(&QualifiedName) -> bool,
        rng: fastrand::Rng,
    ) -> Self {
        let requests = pending.requests.clone();
        let leftovers = pending.leftovers.clone();
        let tables = Writers::new(policy.routes.as_ref().is_some_and(Routes::distinguishes_case));
        let mut this = Self { policy, tables, pipeline: state.pipeline, requests, leftovers, rng, ..Self::default() };
        this.last_target = pending.last_target(state);

        for table in &state.tables {
            let name = QualifiedName::of(&table.schema);
            let mut source = SourceTable::new(CaptureState::Captured {
                schema: Arc::new(table.schema.clone()),
                needs_full_scan: table.needs_full_scan,
            });
            source.notes = pending.notes(&name.database, &name.table);
            this.sources.insert(name, source);
        }

        this.restore_new_tables(&pending.new_tables);
        this.overlaps.clone_from(&pending.overlaps);
        (this.delayed_removals, this.removals) =
            pending.removals.clone().into_iter().partition(|(_, removal)| removal.delayed_until.is_some());
        let feeds = pending.feeds();
        for target in &state.targets {
            let Some(of) = feeds.get(&target.target) else {
                this.restore_target(target, pending);
                continue;
            };

            let mut feed = Destination::new(target.sink.clone(), target.mode, &TableNotes::default());
            if let Some(change) = pending.altering.get(&target.target) {
                feed.state = DestinationState::Altering(change.clone());
            }
            this.add_feed(target.target, *of, target.source.clone(), feed);
        }

        let waiting = || SourceTable::new(CaptureState::Describing { ticket: 0 });
        for refused in &pending.refusals {
            let name = QualifiedName::new(&refused.database, &refused.table);
            if wants(&name) && !this.sources.contains_key(&name) {
                let refusal = Some(refused.reason.clone());
                this.sources.insert(name, SourceTable { state: CaptureState::REFUSED, refusal, ..waiting() });
            } else {
                this.stale_refusals = true;
            }
        }

        for renewal in &pending.detached {
            let name = renewal.name.clone();
            if wants(&name) && (!renewal.gone || this.sources.contains_key(&name)) {
                let source = this.sources.entry(name).or_insert_with(waiting);
                source.renewal = (!source.is_captured()).then(|| Box::new(renewal.clone()));
            }
        }

        this.touched.clear();
        for name in Vec::from_iter(this.sources.keys().cloned()) {
            this.reindex(&name);
        }
        this
    }

    fn restore_target(&mut self, target: &StoredTarget, pending: &PendingChanges) {
        let no = target.target;
        let name = target.source.clone();
        let Some(SourceTable { state: CaptureState::Captured { .. }, notes, .. }) = self.sources.get_mut(&name) else {
            return;
        };

        let visible = pending.old_table.get(&no);
        let mut destination = Destination::new(pending.visible(target), target.mode, notes);
        let stored = || pending.rebuilds.get(&no).cloned().unwrap_or_default();
        destination.rebuild = visible.map(|_| Rebuild { table: target.sink.table.to_string(), ..stored() });

        if let Some(why) = &target.quarantine {
            destination.state = DestinationState::Quarantined(why.clone());
            if destination.rebuild.take().is_some() {
                self.leftovers.insert(Leftover::expendable(target.sink.clone()));
                self.outdated.insert(no);
            }
        } else if target.emptying && visible.is_none() && notes.history_end.is_none() {
            destination.alter(vec![Step::Reset], Trigger::Truncate);
            notes.emptied();
            self.outdated.insert(no);
        } else if notes.must_replace(target) && !pending.altering.contains_key(&no) {
            self.begin_replacement(&name, &mut destination);
            self.outdated.insert(no);
        } else {
            destination.sweep = pending.sweeps.get(&no).copied().filter(|_| visible.is_none());
            if let Some(change) = pending.altering.get(&no) {
                destination.state = DestinationState::Altering(change.clone());
            }
            destination.interrupted = target.emptying && !destination.begins_empty();
        }
        self.add_target(&name, no, destination);
    }

    pub(super) fn started(
        &mut self,
        mut states: BTreeMap<TargetNo, TargetState>,
        new: &BTreeSet<TargetNo>,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        self.started = true;
        self.resume_removals();

        let unserved = self.parked.iter().filter(|name| self.is_idle(name)).map(|name| (name.clone(), None));
        self.set_parking(unserved.collect())?;

        // Recompute the indexes for merged tables with a pending key rename or rewrite, now that all of their shards
        // are restored.
        let renaming = self.aliased.iter().flat_map(|table| self.shards_of(table)).map(|(no, _)| no);
        let shards = Vec::from_iter(renaming.chain(self.exclusive.iter().copied()));
        self.touched.extend(shards.iter().filter_map(|no| Some(self.targets.get(no)?.source.clone())));

        // Only the recovery of the last checkpoint shows whether a full table scan was complete.
        for (no, _) in states.iter().filter(|(no, state)| state.done.is_empty() && !new.contains(no)) {
            let source = self.source_of(*no).and_then(|name| self.source(name));
            if source.is_ok_and(|source| matches!(source.state, CaptureState::Captured { needs_full_scan: true, .. }))
                && self.policy.rules.hold(Broken::PartialScanIsCleared)
            {
                let destination = self.destination_mut(*no)?;
                destination.interrupted = !destination.is_quarantined() && !destination.begins_empty();
            }
        }

        for no in core::mem::take(&mut self.outdated) {
            let update = self.build_update(self.source_of(no)?, [(no, None)])?;
            self.store_update(TableUpdate { leftovers: self.leftovers.iter().cloned().collect(), ..update });
        }
        if core::mem::take(&mut self.stale_refusals) {
            self.persist_refusals();
        }

        self.actions.retain(|action| !matches!(action, TableAction::DropLeftover(_)));
        self.actions.extend(self.leftovers.iter().cloned().map(TableAction::DropLeftover));
        for (dated, overlap) in self.overlaps.clone() {
            self.actions.push(TableAction::RemoveOverlap(dated, overlap));
        }

        for name in self.sources.keys().cloned().collect::<Vec<_>>() {
            let served = self.writers_of(self.source(&name)?).filter(|(_, destination)| !destination.is_quarantined());
            let targets = served.map(|(no, _)| Some((no, states.remove(&no)?))).collect::<Option<Vec<_>>>();
            let targets = targets.ok_or_else(|| impossible(format_args!("a target of {name} has no position")))?;
            self.attach_targets(&name, targets);

            if self.source(&name)?.is_captured() {
                self.recover_if_unserved(&name, context)?;
                self.review(&name);
            } else {
                self.describe(&name);
            }
        }

        if self.requests.iter().any(|(name, request)| self.awaits_log_end(name, *request)) {
            self.actions.push(self.sweep_fence.renew());
        }
        while let Some(no) = self.due_retry(context.now) {
            self.retry(no, context)?;
        }
        Ok(())
    }
}
