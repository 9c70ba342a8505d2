//! Stops replicating the generated columns that an upgraded source omits from the binlog.
//!
//! An upsert target with a key reads such rows again. A history, a mirror or an atomic database cannot, so its table loses
//! those columns as if the source had dropped them.

use super::Core;
use crate::checkpoint::Marker;
use crate::dispatch::ChangedTable;
use crate::error::RunError;
use crate::planner::unlogged;
use crate::schema::ddl::{Evolution, Follow, Rows};
use crate::schema::default::ColumnDefault;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::TableIndex;
use crate::sink::mapping::shaper::now;
use crate::topology::AllCommitted;

impl Core<'_> {
    /// Call this before the first event is read.
    pub(crate) fn omit_generated_columns(&mut self, proof: AllCommitted) -> Result<(), RunError> {
        if !self.preparer.omits_generated || self.preparer.client.is_none() {
            return Ok(());
        }

        let needs_logged_values = |table: &TableIndex| {
            self.dispatcher.table(*table).is_some_and(|it| {
                let all_reread = self.dispatcher.targets_of_table(*table).all(AttachedTarget::accepts_rereads);
                (!all_reread || it.access.is_whole()) && it.defaults.iter().any(ColumnDefault::is_generated)
            })
        };
        for table in Vec::from_iter(self.dispatcher.tables().map(|(table, _)| table).filter(needs_logged_values)) {
            self.omit_columns_of(table, proof)?;
        }
        Ok(())
    }

    fn omit_columns_of(&mut self, index: TableIndex, proof: AllCommitted) -> Result<(), RunError> {
        let name = self.dispatcher.qualified_name(index)?;
        let (table, notes) = self.store.table(&name.database, &name.table)?;
        let omits_generated = true;
        let config = &self.preparer.config;
        let unused = unlogged::unused(
            config,
            self.preparer.case,
            &table.schema,
            &table.defaults,
            &notes.shaped,
            omits_generated,
        );

        let mut evolution = Evolution::of_rows(&table.schema, Rows::Same);
        for (at, default) in evolution.defaults.iter_mut().enumerate() {
            let is_generated = matches!(table.defaults.get(at), Some(ColumnDefault::Generated { .. }));
            if is_generated && unused.iter().any(|(ordinal, _)| *ordinal == at) {
                *default = Some(ColumnDefault::Omitted);
            }
        }
        if evolution.defaults.iter().all(Option::is_none) || !self.dispatcher.is_ready(&name) {
            return Ok(());
        }

        let changed = ChangedTable::new(name, "an upgrade of the source", Follow::Evolve(Box::new(evolution.clone())));
        let marker = Marker { sequence: self.dispatcher.outputs_mut().next_seq()?, time: now() };
        let position = self.dispatcher.offset_of(index);
        self.evolve(index, &changed, &evolution, (&position, None), marker, proof)
    }
}
