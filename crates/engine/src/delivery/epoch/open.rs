//! Finds the transactions that are open in Doris without being in a checkpoint. A table's ALTER job waits for them.

use super::Delivery;
use crate::delivery::record::{LoadId, TargetNo};

impl Delivery {
    /// The oldest transaction of the same Doris table that cannot be committed until Doris accepts the load `rejected`.
    pub(crate) fn oldest_waiting_for(&self, rejected: LoadId) -> Option<u64> {
        self.parts(rejected).find(|part| self.awaits_precommit(*part))?;
        let lane = self.lane(rejected.target);
        let waiting = self.loads.iter().filter(|(id, _)| id.epoch >= rejected.epoch && self.lane(id.target) == lane);
        waiting.filter_map(|(_, load)| Some(load.precommitted?.0)).min()
    }

    /// The labels of the postponed loads that are not committed. They can be of any earlier epoch.
    pub(crate) fn postponed_labels(&self) -> impl Iterator<Item = (TargetNo, &str)> {
        let postponed = self.loads.iter().filter(|(_, load)| load.epoch.is_none() && !load.committed);
        postponed.map(|(id, load)| (id.target, load.label.as_str()))
    }
}
