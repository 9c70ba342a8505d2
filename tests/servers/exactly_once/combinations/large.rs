//! Checks that the features for large tables take effect: `resync --layout`, bulk loads and flexible updates.

use millstream_tests::wait;

use super::Stop;
use super::cell::{Cell, DORIS_DATABASE};
use super::condition::Condition;
use super::kind::Feature;
use super::run::Run;

impl Run<'_> {
    fn has_old_layout(&self, cell: &Cell) -> bool {
        let buckets = || self.rig.sim().schema(DORIS_DATABASE, &cell.targets()[0].name)?.buckets;
        cell.failure.is_none() && cell.settings.buckets.is_some() && buckets() != cell.settings.buckets
    }

    /// Runs `resync --layout`, which may be rejected, for example during a quarantine.
    pub(super) fn apply_layouts(&mut self) -> Result<(), Stop> {
        for cell in &self.cells {
            if self.has_old_layout(cell) {
                self.pipeline.attempt(&format!("resync --layout {}", cell.tables[0]))?;
            }
        }
        Ok(())
    }

    /// Completes the layout changes. All targets are live, so `resync --layout` must now succeed.
    pub(super) fn finish_layouts(&mut self) -> Result<(), Stop> {
        self.apply_layouts()?;
        if wait::within(self.patience, || !self.cells.iter().any(|cell| self.has_old_layout(cell))) {
            return Ok(());
        }
        for number in 0..self.cells.len() {
            if self.has_old_layout(&self.cells[number]) {
                self.cells[number].fail("`resync --layout` has not changed the buckets".to_owned());
            }
        }
        Ok(())
    }

    /// Checks that bulk loads and flexible updates were used. The pipeline must be stopped, so that its log is
    /// complete.
    pub(super) fn check_load_kinds(&self) -> Result<(), Stop> {
        // Check only test cases that start live. In the others, the event may remove the rows before they are read.
        let has = |feature| self.cells[0].has(feature) && self.cells[0].combination.condition == Condition::Live;
        if has(Feature::Bulk) && !self.pipeline.outputs().1.contains("switching to bulk loads") {
            return Err("no table has got bulk loads".to_owned());
        }
        if has(Feature::Minimal)
            && self.rig.sim().requests().iter().all(|it| it.header("unique_key_update_mode").is_none())
        {
            return Err("no table has got a flexible update".to_owned());
        }
        Ok(())
    }
}
