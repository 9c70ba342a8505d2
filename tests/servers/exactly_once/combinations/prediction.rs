//! Compares what `check` predicted for each target with what startup then did.

use super::Stop;
use super::condition::Condition;
use super::events::Event;
use super::kind::Feature;
use super::run::Run;
use super::settle::table_in;
use crate::exactly_once::chaos::advice::Advice;

impl Run<'_> {
    /// Compares the prediction with `status`. The pipeline must be idle, and only row changes may have happened since
    /// its start.
    pub(super) fn compare_prediction(&mut self, is_predictable: impl Fn(&Event) -> bool) -> Result<(), Stop> {
        let Some(check) = self.prediction.take() else { return Ok(()) };
        let status = self.pipeline.status()?;
        let (named, targets) = (Advice::all(&status), check["targets"].as_array().ok_or("`check` lists no targets")?);
        for cell in self.cells.iter_mut().filter(|cell| is_predictable(cell.combination.event)) {
            for table in
                Vec::from_iter(cell.targets().iter().filter(|it| !it.table.is_gone).map(|it| it.table.to_string()))
            {
                let own = targets.iter().filter(|target| target["source"] == table);
                let actions = Vec::from_iter(own.filter_map(|target| target["action"].as_str()));
                let reads = actions.contains(&"read_again") || actions.contains(&"created");
                // With snapshots disabled, existing rows are copied into a new target only by a resync.
                let may_not_read = cell.has(Feature::Never) && !actions.contains(&"read_again");
                let earlier = self.earlier_tables.iter().filter(|earlier| earlier["table"] == table);
                let was_read =
                    earlier.chain([table_in(&status, &table)]).any(|it| it["snapshot_rows"].as_u64() > Some(0));
                let is_stopped = named.iter().any(|advice| advice.table == table && !advice.is_for_history());
                // Only the comparison after a gap shows whether a mirror must be rebuilt.
                let may_read = reads || cell.has(Feature::Mirror) && cell.combination.condition == Condition::Skipped;
                let is_read_as_predicted = if was_read { may_read } else { !reads || may_not_read || is_stopped };
                // No event removes the cause of a quarantine, so a retry fails again.
                let stops = actions.contains(&"rejected") || actions.contains(&"retried");
                if actions.is_empty() || stops != is_stopped || !is_read_as_predicted {
                    cell.fail(format!(
                        "`check` predicted {actions:?} for {table}; read: {was_read}, stopped: {is_stopped}"
                    ));
                }
            }
        }
        Ok(())
    }
}
