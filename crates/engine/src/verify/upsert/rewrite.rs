//! Inserts repaired rows into the stream. This part of a repair runs in the main loop.

use std::sync::Arc;

use millstream_doris_sink::Op;

use crate::dispatch::BufferedRow;
use crate::error::RunError;
use crate::verify::link::Stream;
use crate::verify::proof::Repair;
use crate::verify::subject::Subject;
use crate::verify::upsert::keys;
use crate::verify::upsert::rows::{Keyed, Rows};
use crate::verify::watch::HighWatermark;

pub(super) struct Rewrite {
    pub(super) subject: Arc<Subject>,
    pub(super) rows: Rows,
    pub(super) repair: Option<Repair<BufferedRow>>,
    pub(super) hw: HighWatermark,
}

impl Rewrite {
    /// `None`: not yet. Nothing is written where the tap may lack a change; the comparison that follows finds that.
    pub(super) fn enter(&mut self, stream: &mut Stream<'_>) -> Result<Option<()>, RunError> {
        let is_due = self.hw.is_passed(stream, &self.subject);
        let Some(tap) = stream.dispatcher.tap().filter(|tap| tap.broken.is_none() && !tap.was_lost) else {
            return Ok(Some(()));
        };
        let Some(mut repair) = self.repair.take_if(|_| is_due) else { return Ok(None) };
        self.rows.each_change(&tap.tapped, |rows, Keyed { key, after, .. }| {
            match after.filter(|row| repair.has(&key) && !rows.text(*row).is_whole()) {
                Some(patch) => repair.patched(&key, |row| BufferedRow::onto(row, patch.buffered())),
                None => repair.replaced(&key),
            }
        });
        let Rows { table, layout, defaults, .. } = &mut self.rows;
        for (key, row) in repair.into_rows() {
            if let Some(row) = row {
                stream.dispatcher.emit_repair(self.subject.index, Op::Read, &row.values(&table.schema, defaults))?;
            } else if let Some(values) = keys::values(table, layout, &key) {
                stream.dispatcher.emit_repair(self.subject.index, Op::Delete, &keys::tombstone(table, &values))?;
            }
        }
        Ok(Some(()))
    }
}
