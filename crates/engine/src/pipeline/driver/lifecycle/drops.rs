//! Does the work for drops that no statement starts: reads partitions, and begins delayed removals.

use tokio::time::Instant;

use super::Core;
use crate::checkpoint::migrate::UpgradeStep;
use crate::clock::unix_seconds;
use crate::error::RunError;
use crate::topology::TableEvent;

impl Core<'_> {
    /// Call this once, before the stream starts.
    pub(crate) fn request_partitions(&mut self) -> Result<(), RunError> {
        self.partitions.request_at_start(&self.dispatcher);
        self.partitions.reads_all = self.store.is_due(UpgradeStep::ReadPartitions)?;
        if self.partitions.reads_all {
            self.dispatcher.topology().sources().for_each(|(name, _)| self.partitions.request(name));
        }
        Ok(())
    }

    /// Call this at every tick.
    pub(crate) fn track_drops(&mut self, now: Instant) -> Result<(), RunError> {
        // Only Doris tables lose rows.
        if self.preparer.client.is_some()
            && let Some(event) = self.partitions.advance(&self.dispatcher, now)
        {
            self.apply(event)?;
        }

        if self.partitions.reads_all && (self.partitions.is_idle() || self.preparer.client.is_none()) {
            self.partitions.reads_all = false;
            self.store.finish_step(self.era, UpgradeStep::ReadPartitions)?;
        }

        while let Some(id) = self.dispatcher.topology().due_removal(unix_seconds()) {
            self.apply(TableEvent::RemovalDue(id))?;
        }
        Ok(())
    }
}
