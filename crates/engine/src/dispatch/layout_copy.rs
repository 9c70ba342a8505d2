//! Decides when to cancel the table copy of `resync --layout`, so that a copy that takes hours does not block
//! replication.

use super::Dispatcher;
use crate::checkpoint::Altering;
use crate::delivery::TargetNo;

/// The size limit for changes buffered during the copy. They become one load, and Doris 2.1 accepts at most 10 GiB by
/// default.
const MAX_WAITING_BYTES: usize = 4_000_000_000;

impl Dispatcher {
    /// Why the layout copy of a target cannot continue. `None` if it can, or if the target has none.
    pub(crate) fn layout_obstacle(&mut self, no: TargetNo) -> Option<&'static str> {
        let destination = self.topology.destination(no).ok()?;
        destination.altering().filter(|change| change.statement == Altering::LAYOUT)?;
        let sources = self.held_tables().iter().filter_map(|changed| self.topology.source(&changed.name).ok());
        if sources.flat_map(|source| self.topology.targets_of(source)).any(|(_, it)| it.name == destination.name) {
            return Some("the table got a schema change during the copy");
        }
        let lane = self.numbered(no)?.lane();
        let waiting: usize = self
            .outputs
            .active()
            .filter(|(_, t)| t.lane() == lane)
            .map(|(index, _)| self.outputs.batch_bytes(index))
            .sum();
        if self.outputs.fills_memory(lane) {
            Some("its partial row images, which wait for the copy, fill the memory")
        } else if waiting > MAX_WAITING_BYTES
            || self.outputs.spill_file().free_bytes().is_some_and(|free| free < waiting as u64)
        {
            Some("the changes that wait for the copy need too much disk space")
        } else {
            None
        }
    }
}
