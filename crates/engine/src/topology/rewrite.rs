//! Transitions for changes that affect a whole Doris table: a rewrite, which copies it into a new table inside Doris,
//! and the rename or drop of a merged table's column.
//!
//! One shard runs such a step. The other shards of its table are held meanwhile, and run no steps.

use std::collections::BTreeSet;

use millstream_doris_sink::Mode;

use super::names::rebuild_name;
use super::{Barrier, CaptureState, Context, Destination, DestinationState, Policy, SourceTable, Topology};
use crate::checkpoint::{Altering, Step, TableUpdate, TableWrite};
use crate::checkpoint::{Leftover, Trigger};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::schema::hidden::has_column_name;

const RENAME: &str = "a change of a column in all shards";

impl Destination {
    pub(super) fn is_exclusive(&self) -> bool {
        let step = self.altering().and_then(Altering::step);
        self.shard.is_some()
            && matches!(step, Some(Step::Rewrite { .. } | Step::Rename { .. } | Step::SaveRest(_) | Step::Drop { .. }))
    }

    /// The new table into which a running rewrite copies the rows.
    pub(super) fn rewritten_table(&self) -> Option<QualifiedName> {
        let Step::Rewrite { table, .. } = self.altering()?.step()? else { return None };
        Some(QualifiedName::new(&self.name.database, table))
    }
}

impl Topology {
    /// The shard whose current step has exclusive access to a merged table, if any.
    pub(crate) fn exclusive_shard(&self, table: &QualifiedName) -> Option<TargetNo> {
        self.exclusive.iter().copied().find(|no| self.destination(*no).is_ok_and(|shard| shard.name == *table))
    }

    /// Whether a shard's exclusive step has begun. A removal waits for such a step, and any other waits for the removal.
    pub(crate) fn is_being_copied(&self, table: &QualifiedName, is_running: &dyn Fn(TargetNo) -> bool) -> bool {
        let has_copy =
            |no| self.destination(no).is_ok_and(|it| it.altering().is_some_and(|change| change.carried.is_some()));
        self.exclusive_shard(table).is_some_and(|no| is_running(no) || has_copy(no))
    }

    pub(super) fn reindex_shards(&mut self, name: &QualifiedName) {
        let Some(source) = self.sources.get(name) else { return };
        self.aliased.extend(source.notes.aliases().map(|(sink, _)| sink.clone()));
        let has_dropped = |sink| source.notes.shard(sink).is_some() && !source.notes.dropped_columns(sink).is_empty();
        self.aliased
            .extend(source.notes.targets.iter().map(|(sink, _)| sink).filter(|sink| has_dropped(sink)).cloned());
        for no in &source.targets {
            if self.destination(*no).is_ok_and(Destination::is_exclusive) {
                self.exclusive.insert(*no);
            } else {
                self.exclusive.remove(no);
            }
        }
    }

    /// Holds the loads of the other shards while one shard has exclusive access. Runs after every event. The hold is
    /// not stored, because a restart derives it from the stored step.
    pub(super) fn hold_other_shards(&mut self) -> Result<(), RunError> {
        if !self.started {
            return Ok(());
        }
        let is_agreed = |table| !self.agreed_renames(table).is_empty() || !self.agreed_drops(table).is_empty();
        self.aliased = self.aliased.iter().filter(|table| is_agreed(table)).cloned().collect();

        for no in Vec::from_iter(self.exclusive.iter().copied()) {
            let open =
                self.shards_of(&self.destination(no)?.name).filter(|(_, shard)| shard.state == DestinationState::Open);
            for no in Vec::from_iter(open.map(|(no, _)| no)) {
                self.destination_mut(no)?.alter(vec![Step::Adopt], Trigger::other("a schema change of another shard"));
                self.advance(no);
            }
        }
        Ok(())
    }

    /// Turns the next step of `change` into a rewrite, or starts a failed rewrite again.
    pub(super) fn begin_rewrite(&mut self, no: TargetNo, mut change: Altering) -> Result<(), RunError> {
        let Destination { name, .. } = self.destination(no)?.clone();
        if self.exclusive_shard(&name).is_some_and(|other| other != no) {
            self.advance(no);
            return Ok(());
        }

        let leftovers = Vec::from_iter(self.destination(no)?.rewritten_table().map(Leftover::expendable));
        let table = rebuild_name(self.pipeline, &name.table, &mut self.rng);
        let mut rest = change.steps.into_iter().skip(change.next);
        let first = match rest.next() {
            Some(Step::Rewrite { change, attempt, .. }) => {
                vec![Step::Rewrite { table, change, attempt: attempt.saturating_add(1) }]
            }
            Some(step @ (Step::Adopt | Step::Reset)) => vec![Step::Rewrite { table, change: None, attempt: 1 }, step],
            step => vec![Step::Rewrite { table, change: step.map(Box::new), attempt: 1 }],
        };

        change.copied_key.clear();
        change.steps = first.into_iter().chain(rest).collect();
        change.next = 0;
        change.carried = None;
        self.destination_mut(no)?.state = DestinationState::Altering(change);

        let update = self.build_update(self.source_of(no)?, [(no, None)])?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.advance(no);
        Ok(())
    }

    /// Gives up `resync --layout`. The table is unchanged, so the target continues.
    pub(super) fn keep_layout(&mut self, no: TargetNo, why: &str) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let destination = self.destination_mut(no)?;
        let leftovers = Vec::from_iter(destination.rewritten_table().map(Leftover::expendable));
        destination.state = DestinationState::Open;

        let text = format!("{} keeps its layout, because `resync --layout` failed", destination.name);
        tracing::error!(reason = why, "{text}");
        self.add_notice(Notice::new(NoticeKind::Error, text).because(why).of_table(&name));

        let update = self.build_update(&name, [(no, None)])?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.advance(no);
        Ok(())
    }

    /// The renames of key columns that every shard of a table has made.
    fn agreed_renames(&self, table: &QualifiedName) -> Vec<Step> {
        let of_shard = |(no, shard): (TargetNo, &Destination)| {
            let source = self.source_of(no).and_then(|name| self.source(name)).ok().filter(|_| !shard.is_quarantined());
            let aliases = source.into_iter().flat_map(|source| &source.notes.target(table).aliases);
            Vec::from_iter(aliases.map(|alias| Step::Rename { name: alias.stored.clone(), to: alias.name.clone() }))
        };

        let mut all = self.shards_of(table).map(of_shard);
        let Some(first) = all.next() else { return Vec::new() };
        if !first.is_empty() && all.all(|other| other == first) { first } else { Vec::new() }
    }

    /// The columns of a merged upsert table that some shards have dropped or renamed, and that no shard has any more.
    fn agreed_drops(&self, table: &QualifiedName) -> Vec<String> {
        let mut sources = Vec::new();
        let mut dropped = BTreeSet::new();
        for (no, shard) in self.shards_of(table) {
            let Ok(source) = self.source_of(no).and_then(|name| self.source(name)) else { return Vec::new() };
            if shard.is_quarantined() || shard.mode.is_history() || source.notes.awaits_choice {
                return Vec::new();
            }
            dropped.extend(source.notes.dropped_columns(table));
            sources.push(source);
        }

        let has = |source: &SourceTable, name: &str| {
            let CaptureState::Captured { schema, .. } = &source.state else { return true };
            schema.columns.iter().any(|column| column.name.to_lowercase() == name.to_lowercase())
                || has_column_name(name, &source.notes.kept_computed)
                || source.notes.target(table).aliases.iter().any(|alias| alias.stored == name)
        };
        dropped.into_iter().filter(|name| !sources.iter().any(|source| has(source, name))).collect()
    }

    /// The merged tables whose columns are renamed or dropped at the next barrier.
    pub(crate) fn renamable(&self) -> impl Iterator<Item = &QualifiedName> {
        self.aliased.iter().filter(|table| self.is_renamable(table))
    }

    /// Whether a merged table is about to get the key name on which its shards agree. A parked or stuck shard postpones
    /// that for an unknown time, which must not count against the other shards.
    pub(crate) fn awaits_rename(&self, table: &QualifiedName) -> bool {
        let is_behind = |(no, _)| self.source_of(no).is_ok_and(|name| self.misses_barriers(name));
        self.aliased.contains(table) && !self.shards_of(table).any(is_behind)
    }

    fn is_renamable(&self, table: &QualifiedName) -> bool {
        let is_pending = |(no, _)| self.source_of(no).is_ok_and(|name| self.pending.contains(name));
        self.awaits_rename(table)
            && !self.is_any_shard_held(table)
            && !self.shards_of(table).any(is_pending)
            && !self.may_get_shard(table)
    }

    /// Whether a table that waits to be added is routed to `table`. It was planned with the present column names.
    fn may_get_shard(&self, table: &QualifiedName) -> bool {
        let Policy { routes, case, .. } = &self.policy;
        self.pending
            .iter()
            .any(|name| routes.as_ref().is_none_or(|routes| routes.shard_of(name, table, *case).is_some()))
    }

    pub(super) fn is_any_shard_held(&self, table: &QualifiedName) -> bool {
        self.shards_of(table).any(|(_, shard)| shard.is_held())
    }

    pub(super) fn rename_key(&mut self, barrier: &Barrier, context: &Context<'_>) -> Result<(), RunError> {
        let Some(table) = self.renamable().next().cloned() else { return Ok(()) };
        self.aliased.remove(&table);
        if barrier.shared.contains(&table) {
            return Ok(());
        }

        let renames = self.agreed_renames(&table);
        let dropped = self.agreed_drops(&table);
        let mut steps = Vec::from_iter((!dropped.is_empty()).then(|| Step::SaveRest(dropped.clone())));
        steps.extend(dropped.iter().map(|name| Step::Drop { name: name.clone() }));
        steps.extend(renames.iter().cloned());

        let mut updates = Vec::new();
        let members = Vec::from_iter(self.shards_of(&table).map(|(no, _)| (no, (context.committed)(no))));
        for (no, state) in &members {
            let name = self.source_of(*no)?.clone();
            let notes = self.source_mut(&name)?.notes.target_mut(&table);
            notes.kept.of_mut(Mode::Upsert).retain(|kept| !dropped.contains(kept));
            if !renames.is_empty() {
                notes.aliases.clear();
            }
            self.destination_mut(*no)?.alter(core::mem::replace(&mut steps, vec![Step::Adopt]), Trigger::other(RENAME));
            updates.push(self.build_update(&name, [(*no, Some(state.clone()))])?);
        }

        self.persist(TableWrite::Updates(updates));
        let reread = false;
        for member in members {
            self.reconfigure(vec![member], reread);
        }
        Ok(())
    }
}
