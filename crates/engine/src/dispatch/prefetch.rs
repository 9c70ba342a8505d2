//! Loads the state of the tables that a batch of events will change into the CPU cache. It changes nothing.
//!
//! With many tables, processing a transaction takes about eight cache misses, one after the other. In a short loop that does
//! nothing else, the CPU waits for the misses of many tables at once.

use core::hint::black_box;

use crate::dispatch::{Dispatcher, Mapped};
use crate::sink::batch::encoder_job::FEW_TARGETS;
use crate::source::events::Events;
use crate::source::unwanted;

const CACHE_LINE: usize = 64;

impl Dispatcher {
    pub(crate) fn prefetch(&self, events: &Events) {
        if self.cursor.maps.len() <= FEW_TARGETS {
            return;
        }

        let mut ids: Vec<u64> = events.iter().filter_map(|event| unwanted::table_id(event.bytes)).collect();
        ids.dedup();
        let captured = |id| match self.cursor.maps.get(id)? {
            Mapped::Captured { table, definition, .. } => Some((*table, definition)),
            _ => None,
        };
        let maps: Vec<_> = ids.iter().filter_map(captured).collect();

        let mut targets = Vec::with_capacity(maps.len());
        for (table, definition) in maps {
            let ends = definition.iter().step_by(CACHE_LINE).chain(definition.last());
            let Some(captured) = self.tables.get(table) else { continue };
            black_box((ends.fold(0, |all, byte| all ^ byte), captured.row_end, self.cursor.activity.of(table).changes));
            targets.extend(captured.groups.iter().flat_map(|group| &group.targets).map(|target| (table, *target)));
        }

        for (table, target) in targets {
            self.outputs.prefetch(table, target);
        }
    }
}
