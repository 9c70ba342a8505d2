//! Tracks tables whose upsert targets need verification because an online migration replaced the source table with a
//! copy. They are compared with the source in the background, and rebuilt if they cannot be repaired.

use super::cause::RebuildCause;
use super::event::{CheckResult, Context};
use super::feed::Feeding;
use super::state::SourceTable;
use super::{MUST_ASK, Topology};
use crate::checkpoint::TableUpdate;
use crate::config::Reread;
use crate::delivery::TargetState;
use crate::error::RunError;
use crate::schema::ident::QualifiedName;

const CAUSE: &str = "an online migration";

impl Topology {
    /// The tables that wait for their comparison, each with the id of that request.
    pub(crate) fn awaiting_comparison(&self) -> impl Iterator<Item = (&QualifiedName, &SourceTable, u64)> {
        let waiting = self.unchecked.iter().filter(|name| !self.differing.contains_key(*name));
        waiting.filter_map(|name| {
            let source = self.sources.get(name)?;
            Some((name, source, source.notes.unchecked?))
        })
    }

    pub(super) fn reindex_check(&mut self, name: &QualifiedName) {
        if self.sources.get(name).is_some_and(|source| source.is_captured() && source.notes.unchecked.is_some()) {
            self.unchecked.insert(name.clone());
        } else {
            self.unchecked.remove(name);
            self.differing.remove(name);
        }
    }

    pub(super) fn checked(
        &mut self,
        name: &QualifiedName,
        id: u64,
        result: CheckResult,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        // The table may have been migrated again, or replaced.
        if !self.awaiting_comparison().any(|(table, _, wanted)| table == name && wanted == id) {
            return Ok(());
        }

        let notes = &mut self.source_mut(name)?.notes;
        match result {
            CheckResult::Equal => {
                notes.unchecked = None;
                let update = self.build_update(name, [])?;
                self.store_update(update);
            }
            // Keep the stored comparison request until the rebuild starts, so that a restart before then repeats the
            // comparison.
            CheckResult::Differs(why) => drop(self.differing.insert(name.clone(), why)),
            CheckResult::SchemaDiffers(why) => {
                notes.unchecked = None;
                return self.rows_do_not_fit(name, &format!("{CAUSE} ({why})"), context);
            }
        }
        Ok(())
    }

    /// Rebuilds the upsert targets of a table that differs from the source. The stream must be paused, with all loads
    /// committed.
    pub(super) fn rebuild_differing(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        let why = self.differing.remove(name).unwrap_or_default();

        let source = self.source(name)?;
        let upserts = self.targets_of(source).filter(|(_, d)| d.mode.mirrors_source() && !d.is_quarantined());
        let upserts: Vec<_> = upserts.map(|(no, _)| no).collect();
        let must_ask = (context.policy)(name).reread == Reread::Ask;

        let mut leftovers = Vec::new();
        let mut rebuilt = Vec::new();
        for no in upserts {
            if must_ask {
                self.wait_for_resync(no, CAUSE, &format!("{why}; {MUST_ASK}"), context)?;
                continue;
            }

            tracing::warn!(table = %self.destination(no)?.name, reason = why, "rebuilding the target after {CAUSE}");
            let feeding = Feeding { at: (context.committed)(no).ahead, is_exact: false };
            leftovers.extend(self.rebuild(no, RebuildCause::automatic(CAUSE), Some(feeding), context)?);
            rebuilt.push((no, TargetState { ahead: (context.committed)(no).ahead, ..TargetState::default() }));
        }

        self.source_mut(name)?.notes.unchecked = None;
        let update = self.build_update(name, rebuilt.iter().map(|(no, state)| (*no, Some(state.clone()))))?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.restart_snapshots(rebuilt);
        self.recover_if_unserved(name, context)
    }
}
