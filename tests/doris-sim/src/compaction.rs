//! Full compaction on request.

use crate::DorisSim;
use crate::table::Data;
use std::sync::Arc;

impl DorisSim {
    /// Fully compacts all replicas of all tables. Deleted keys lose their sequence numbers, so an older row that is
    /// published later brings its key back.
    pub fn compact(&self) {
        for table in self.shared.world().dbs.values_mut().flat_map(|db| db.tables.values_mut()) {
            table.usage.compact_fully();
            if let Data::Unique(rows) = &mut table.data {
                Arc::make_mut(rows).retain(|_, entry| !entry.mark.deleted);
            }
        }
    }
}
