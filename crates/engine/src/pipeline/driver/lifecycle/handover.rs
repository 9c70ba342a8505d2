//! Passes the targets of a table on to its new name, when a cursor reaches the RENAME.

use super::Core;
use crate::checkpoint::DoubtCause;
use crate::checkpoint::new_table::{FormerTable, FormerTarget};
use crate::dispatch::{ChangedTable, PendingStatement};
use crate::error::RunError;
use crate::key::KeyRange;
use crate::planner::TableSpec;
use crate::planner::new_table::form_of;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::topology::TableEvent;

impl Core<'_> {
    /// The work table that has a target's rows after a cut-over, as they are made for the new definition `table`.
    pub(super) fn shadow_rows(
        &self,
        changed: &ChangedTable,
        target: &AttachedTarget,
        table: &TableSpec,
    ) -> Option<&FormerTarget> {
        let (_, cut_over) = changed.shadow.as_deref()?;
        let topology = self.dispatcher.topology();
        let sink = &topology.destination(target.no).ok().filter(|it| !it.is_changing())?.name;
        let form = form_of(&self.preparer.config, table, sink, target.mode).ok()?;

        let is_live = self.dispatcher.merge().is_live(target.group) && !table.needs_full_scan();
        topology.shadow_rows(sink, cut_over).filter(|it| is_live && (it.mode, it.form) == (target.mode, form))
    }

    /// Everything before the statement must be committed.
    pub(super) fn hand_over(&mut self, changed: &ChangedTable, held: &PendingStatement) -> Result<(), RunError> {
        let name = &changed.name;
        let topology = self.dispatcher.topology();
        let Some(index) = self.dispatcher.table_index(name) else { return Ok(()) };
        let Some(to) = changed.renamed.as_ref().and_then(|to| topology.find(to)).cloned() else { return Ok(()) };
        let (table, notes) = self.stored(name)?;

        let mut targets = Vec::new();
        for target in self.dispatcher.targets_of_table(index).filter(|it| !topology.is_feed(it.no)) {
            let destination = topology.destination(target.no)?;
            let is_complete = target.last.done == [KeyRange::default()] && !destination.is_changing();
            if !is_complete || destination.shard.is_some() || target.staging.is_some() {
                continue;
            }

            let sink = destination.name.clone();
            let last_load = self.sink.last_label(target.lane()).or_else(|| self.inherited.last_loads.of(&sink));
            targets.push(FormerTarget {
                form: form_of(&self.preparer.config, &table, &sink, target.mode)?,
                sink,
                mode: target.mode,
                last_load: last_load.map(|label| label.to_string()),
                stays: changed.is_swapped,
            });
        }

        let has_unrepaired_rows = self.dispatcher.cascades().oldest(Some(name)).is_some();
        let has_stopped_history =
            topology.targets_of(topology.source(name)?).any(|(_, it)| it.mode.is_history() && it.is_quarantined());
        let former = Box::new(FormerTable { name: name.clone(), notes, targets, has_stopped_history });
        let definition = Box::new(table.stored());
        self.apply(TableEvent::HandedOver { to: to.clone(), txn: held.txn().clone(), definition, former })?;
        if has_unrepaired_rows {
            self.apply(TableEvent::NewTableDoubted(to, DoubtCause::Cascades))?;
        }
        Ok(())
    }
}
