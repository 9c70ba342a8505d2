//! Tells the topology when a full table scan needs a truncate marker, or must start again.

use super::Core;
use crate::delivery::TargetNo;
use crate::dispatch::scan_blocks::ScanNeed;
use crate::error::RunError;
use crate::merge::GroupId;
use crate::topology::TableEvent;

impl Core<'_> {
    fn members_of(&self, group: GroupId) -> Vec<TargetNo> {
        let indexes = self.dispatcher.targets_of(group).into_iter();
        indexes.filter_map(|index| Some(self.dispatcher.target(index)?.no)).collect()
    }

    /// Adds the markers of the scans whose position the stream has reached. Call it between transactions.
    pub(crate) fn mark_scans(&mut self) -> Result<(), RunError> {
        for group in self.dispatcher.unmarked_scans() {
            match self.dispatcher.mark_scan(group)? {
                ScanNeed::Marker(sequence) => {
                    for no in self.members_of(group) {
                        self.apply_one(TableEvent::ScanReached(no, sequence))?;
                    }
                }
                ScanNeed::Restart => self.interrupt_scans(&[group], "a change cannot be ordered after its rows")?,
            }
        }
        Ok(())
    }

    /// Aborts the full table scans of these groups.
    pub(crate) fn interrupt_scans(&mut self, groups: &[GroupId], why: &str) -> Result<(), RunError> {
        for &group in groups {
            let table = self.dispatcher.name_of(group);
            tracing::warn!(table, reason = why, "full table scan interrupted; it will start again");
            self.reporter.scan_interrupted(&self.dispatcher, group, why, &self.session.board);

            self.chunks.full_scans.forget(group);
            for no in self.members_of(group) {
                self.apply_one(TableEvent::ScanInterrupted(no))?;
            }
        }
        Ok(())
    }
}
