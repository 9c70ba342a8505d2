//! Orders a full table scan among the changes of a target that gets all of them, such as a corrected history.
//!
//! When the stream passes the scan's position, the scan reserves a block of sequence numbers. The first one is for a
//! truncate marker, and the others are for its rows. If the scan is interrupted, its rows stay, and the next scan's marker
//! ends them.

use core::ops::Range;
use std::collections::BTreeMap;

use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::merge::GroupId;
use crate::sink::batch::batcher::Batcher;

/// The blocks of the running scans.
#[derive(Default)]
pub(super) struct ScanBlocks(BTreeMap<GroupId, Block>);

enum Block {
    /// The marker's number is not used yet.
    Reserved(Range<i64>),
    Marked(Range<i64>),
    /// A change cannot be ordered against the scan's rows.
    Spoiled,
}

/// What a scan needs before it can emit rows.
pub(crate) enum ScanNeed {
    /// A truncate marker with this sequence number.
    Marker(i64),
    Restart,
}

impl ScanBlocks {
    pub(super) fn has(&self, id: GroupId) -> bool {
        self.0.contains_key(&id)
    }

    /// The group's batches must be sealed, so that no load has numbers on both sides of the block.
    pub(super) fn reserve(&mut self, id: GroupId, outputs: &mut Batcher) -> Result<(), RunError> {
        self.0.insert(id, Block::Reserved(outputs.next_block()?));
        Ok(())
    }

    pub(super) fn spoil(&mut self, id: GroupId) {
        self.0.insert(id, Block::Spoiled);
    }

    pub(super) fn forget(&mut self, id: GroupId) {
        self.0.remove(&id);
    }

    pub(super) fn is_marked(&self, id: GroupId) -> bool {
        matches!(self.0.get(&id), Some(Block::Marked(_)))
    }

    /// Returns the first of `count` numbers for rows, or `None` if the block does not have that many.
    pub(super) fn take(&mut self, id: GroupId, count: u32) -> Option<i64> {
        let Some(Block::Marked(rest)) = self.0.get_mut(&id) else { return None };
        let first = rest.start;
        rest.start = first.saturating_add(count.into());
        (rest.start <= rest.end).then_some(first)
    }
}

impl Dispatcher {
    /// The scans that need a block, and whose targets are ready for their next step.
    pub(crate) fn unmarked_scans(&self) -> Vec<GroupId> {
        let ahead = Vec::from_iter(self.scans_ahead());
        let scans = self.merge.scans().filter(|id| !self.may_emit_scan_rows(*id) && !ahead.contains(id));
        scans.filter(|id| !self.scan_blocks.is_marked(*id) && self.has_open_targets(*id)).collect()
    }

    /// Whether a scan needs no marker, or has it in Doris.
    pub(crate) fn may_emit_scan_rows(&self, id: GroupId) -> bool {
        !self.merge.keeps_emitting(id) || self.scan_blocks.is_marked(id) && self.has_open_targets(id)
    }

    fn has_open_targets(&self, id: GroupId) -> bool {
        let mut targets = self.targets_of(id).into_iter().filter_map(|index| self.target(index));
        targets.all(|target| self.topology.may_read(target.no))
    }

    /// Advances one of the [unmarked scans](Self::unmarked_scans), between transactions.
    pub(crate) fn mark_scan(&mut self, id: GroupId) -> Result<ScanNeed, RunError> {
        if !self.scan_blocks.has(id) {
            for target in self.targets_of(id) {
                self.seal_load(target)?;
            }
            self.scan_blocks.reserve(id, &mut self.outputs)?;
        }

        let Some(Block::Reserved(block)) = self.scan_blocks.0.get(&id) else { return Ok(ScanNeed::Restart) };
        let marker = block.start;
        self.scan_blocks.0.insert(id, Block::Marked(marker.saturating_add(1)..block.end));
        Ok(ScanNeed::Marker(marker))
    }
}
