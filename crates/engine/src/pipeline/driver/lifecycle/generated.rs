//! Stops replicating the generated columns for which the binlog has no reliable values: the volatile ones, and those that
//! an upgraded source omits. Their table loses them as if the source had dropped them.
//!
//! An upsert target with a key keeps the latter, and reads such rows again. A history, a mirror or an atomic database cannot.

use super::Core;
use crate::checkpoint::Marker;
use crate::dispatch::ChangedTable;
use crate::error::RunError;
use crate::planner::unlogged;
use crate::schema::ddl::{Evolution, Follow, Rows};
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::has_column_name;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::TableIndex;
use crate::sink::mapping::shaper::now;
use crate::topology::AllCommitted;

impl Core<'_> {
    /// Call this before the first event is read.
    pub(crate) fn omit_generated_columns(&mut self, proof: AllCommitted) -> Result<(), RunError> {
        let mut tables = Vec::from_iter(self.dispatcher.tables());
        tables.retain(|(_, table)| table.defaults.iter().any(ColumnDefault::is_generated));
        let tables = Vec::from_iter(tables.into_iter().map(|(index, _)| index));
        tables.into_iter().try_for_each(|index| self.omit_columns_of(index, proof))
    }

    /// The tables that were not ready to lose their columns at the start, and are now.
    pub(crate) fn due_omissions(&self) -> impl Iterator<Item = TableIndex> {
        let is_parked = |name| self.dispatcher.topology().parked().any(|(parked, _)| parked == name);
        let waiting = self.background.omissions.iter();
        let ready = waiting.filter(move |name| self.dispatcher.is_ready(name) && !is_parked(*name));
        ready.filter_map(|name| self.dispatcher.table_index(name))
    }

    pub(crate) fn omit_columns_of(&mut self, index: TableIndex, proof: AllCommitted) -> Result<(), RunError> {
        let name = self.dispatcher.qualified_name(index)?;
        self.background.omissions.remove(&name);

        let can_reread = self.dispatcher.targets_of_table(index).all(AttachedTarget::accepts_rereads)
            && self.dispatcher.table(index).is_some_and(|table| !table.access.is_whole());
        let omits_all = self.preparer.omits_generated && self.preparer.client.is_some() && !can_reread;
        let volatile = self.preparer.volatile.get(&name).map_or(&[][..], Vec::as_slice);
        if !omits_all && volatile.is_empty() {
            return Ok(());
        }

        let (table, notes) = self.store.table(&name.database, &name.table)?;
        let omits_generated = true;
        let config = &self.preparer.config;
        let mut unused = unlogged::unused(
            config,
            self.preparer.case,
            &table.schema,
            &table.defaults,
            &notes.shaped,
            omits_generated,
        );
        unused.retain(|(_, column)| omits_all || has_column_name(column, volatile));

        let mut evolution = Evolution::of_rows(&table.schema, Rows::Same);
        for (at, default) in evolution.defaults.iter_mut().enumerate() {
            let is_generated = matches!(table.defaults.get(at), Some(ColumnDefault::Generated { .. }));
            if is_generated && unused.iter().any(|(ordinal, _)| *ordinal == at) {
                *default = Some(ColumnDefault::Omitted);
            }
        }
        if evolution.defaults.iter().all(Option::is_none) {
            return Ok(());
        }
        if !self.dispatcher.is_ready(&name) {
            self.background.omissions.insert(name);
            return Ok(());
        }

        let cause = if omits_all { "an upgrade of the source" } else { "the omission of virtual columns" };
        let changed = ChangedTable::new(name, cause, Follow::Evolve(Box::new(evolution.clone())));
        let marker = Marker { sequence: self.dispatcher.outputs_mut().next_seq()?, time: now() };
        let position = self.dispatcher.offset_of(index);
        self.evolve(index, &changed, &evolution, (&position, None), marker, proof)
    }
}
