//! Abandons rebuilds. The new table may be the only one with some rows, so it is dropped only with proof that it is not.

use super::names::dated_name;
use super::{TableAction, Topology};
use crate::checkpoint::{Leftover, Rescue, TableWrite};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;

impl Topology {
    /// Cancels a target's rebuild or rewrite, if any, and returns their temporary tables. `is_copy` says that the old table
    /// has or gets every change that the new one has.
    pub(super) fn abandon_rebuild(&mut self, no: TargetNo, is_copy: bool) -> Result<Vec<Leftover>, RunError> {
        let source = self.source_of(no)?.clone();
        let destination = self.destination_mut(no)?;
        let mut leftovers = Vec::from_iter(destination.rewritten_table().map(Leftover::expendable));
        let Some(rebuild) = destination.rebuild.take() else { return Ok(leftovers) };

        let visible = destination.name.clone();
        leftovers.extend(rebuild.unused_key_log(&visible.database));
        let is_emptied = self.request(&source).truncate;
        for mut earlier in rebuild.earlier {
            earlier.rescue.take_if(|_| is_emptied);
            earlier.rescue.iter_mut().for_each(|rescue| rescue.is_reproducible &= rebuild.is_reproducible);
            leftovers.push(earlier);
        }

        let rescue = (!is_emptied).then(|| Rescue {
            original: (is_copy && rebuild.is_reproducible).then(|| (visible.table.to_string(), rebuild.fed_from)),
            source: source.clone(),
            dated: dated_name(&visible.table, self.now, &mut self.rng),
            is_reproducible: rebuild.is_reproducible,
        });
        leftovers.push(Leftover { table: QualifiedName::new(&visible.database, &rebuild.table), rescue });
        Ok(leftovers)
    }

    /// Makes the abandoned work tables of a target permanent if they may have the only copy of dropped rows.
    pub(super) fn protect_dropped_rows(&self, no: TargetNo, leftovers: &mut [Leftover]) -> Result<(), RunError> {
        if self.target_notes(no)?.dropped.is_some() {
            leftovers.iter_mut().filter_map(|it| it.rescue.as_mut()).for_each(|rescue| rescue.is_reproducible = false);
        }
        Ok(())
    }

    /// Whether a source table has a leftover that may have to be kept, and still has its temporary name.
    pub(crate) fn has_leftover(&self, name: &QualifiedName) -> bool {
        let mut kept = self.sources.get(name).into_iter().flat_map(|source| &source.notes.old_tables);
        kept.any(|QualifiedName { table, .. }| table.starts_with("ms_new_"))
            || self.leftovers.iter().flat_map(|leftover| &leftover.rescue).any(|rescue| rescue.source == *name)
    }

    pub(super) fn drop_leftovers(&mut self, leftovers: Vec<Leftover>) {
        self.leftovers.extend(leftovers.iter().cloned());
        self.actions.extend(leftovers.into_iter().map(TableAction::DropLeftover));
    }

    pub(super) fn leftover_dropped(&mut self, table: QualifiedName) {
        self.leftovers.retain(|leftover| leftover.table != table);
        self.persist(TableWrite::LeftoverDropped(table));
    }

    pub(super) fn leftover_kept(&mut self, Leftover { table, rescue }: Leftover, kept: String) -> Result<(), RunError> {
        let name = rescue.map(|rescue| rescue.source);
        if let Some(name) = name.filter(|name| self.sources.contains_key(name)) {
            self.change_notes(&name, |notes| notes.keep_old_table(&table.database, Some(kept)))?;
        } else {
            tracing::warn!(table = format!("{}.{kept}", table.database), "kept the table of an abandoned rebuild");
        }
        self.leftover_dropped(table);
        Ok(())
    }
}
