//! Inserts repaired rows into the stream. This part of a repair runs in the main loop.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_binlog::ColumnValue;
use millstream_doris_sink::Op;
use millstream_doris_sink::internal::verify::{RowText, SinkKey};

use crate::dispatch::BufferedRow;
use crate::dispatch::Dispatcher;
use crate::dispatch::verify::{Lane, Tap};
use crate::error::RunError;
use crate::merge::ChunkId;
use crate::sink::removal::FullPermit;
use crate::verify::link::Loads;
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
    pub(super) lane: Lane,
    /// The first chunk that was opened after the source was read.
    pub(super) later_chunk: Option<ChunkId>,
    /// Required to delete rows that the source lacks.
    pub(super) permit: Option<FullPermit>,
    /// The rows found in Doris for each key.
    pub(super) stored: BTreeMap<SinkKey, Vec<RowText>>,
}

impl Rewrite {
    /// Writes the repaired rows. Returns `None` if it must wait, and `false` if it wrote nothing because the tap may
    /// lack a change or the rows may be stale.
    pub(super) fn enter(&mut self, stream: &mut Stream<'_>, loads: &mut Loads) -> Result<Option<bool>, RunError> {
        let is_due = self.hw.is_passed(stream, &self.subject) && stream.has_room;
        let later = *self.later_chunk.get_or_insert_with(|| stream.dispatcher.merge().next_chunk());
        let histories = if self.repair.as_ref().is_some_and(|repair| !repair.is_empty()) {
            stream.dispatcher.histories_of_witness(self.subject.index, self.lane.is_round(), later)
        } else {
            Some(Vec::new())
        };
        let is_due = is_due && histories.is_some();
        let histories = histories.unwrap_or_default();

        let is_whole = |tap: &&mut Tap| tap.broken.is_none() && !tap.was_lost && !tap.was_overtaken;
        let Some(tap) = stream.dispatcher.tap(self.lane).filter(is_whole) else { return Ok(Some(false)) };
        let Some(mut repair) = self.repair.take_if(|_| is_due) else { return Ok(None) };
        let mut is_raced = false;
        self.rows.each_change(&tap.tapped, |rows, Keyed { key, after, .. }| {
            is_raced |= repair.has(&key);
            match after.filter(|row| repair.has(&key) && rows.text(*row).is_some_and(|text| !text.is_whole())) {
                Some(patch) => repair.patched(&key, |row| BufferedRow::onto(row, patch.buffered())),
                None => repair.replaced(&key),
            }
        });
        if is_raced
            && self.lane.is_round()
            && self.subject.mapping.shape().is_some_and(|shape| !shape.extra_key.is_empty())
        {
            // A binlog change raced with the repair. It does not overwrite a stale row that has other values in the
            // target's extra key columns, so the repair must be retried.
            return Ok(Some(false));
        }
        let target = self.subject.index;
        let name = stream.dispatcher.cascades().name(&self.rows.table.schema);
        let emit = |dispatcher: &mut Dispatcher, op, row: &[(usize, ColumnValue<'_>)], bytes| match self.lane {
            Lane::Verify | Lane::Background(_) => dispatcher.emit_repair(target, op, row),
            Lane::Round(_) => dispatcher.emit_cascaded(target, op, row, bytes),
        };
        for (number, (key, row)) in (0..).zip(repair.into_rows()) {
            let values = self.rows.key_values(&key);
            let Rows { table, layout, defaults, shaped, .. } = &mut self.rows;
            if let (None, Some(values)) = (&row, &values) {
                let text = |column: &str| keys::column_text(&self.subject, values, column);
                stream.dispatcher.cascades_mut().row_repaired(&name, text);
            }
            // The row may have been on its way to Doris. A later round then needs it to tell the histories of its end.
            if row.is_none() && !histories.is_empty() && self.lane.is_round() && !self.stored.contains_key(&key) {
                continue;
            }

            let bytes = row.as_ref().map_or(0, BufferedRow::len);
            let row = row.as_ref().map(|row| row.values(&table.schema, defaults));
            loads.repaired = loads.repaired.saturating_add(self.lane.is_round().into());
            for history in &histories {
                let stored = self.stored.get(&key).and_then(|rows| rows.first());
                let old = stored.map(|stored| keys::old_values(&self.subject, layout, stored));
                let old = old.as_ref().map(|old| keys::as_row(old));
                stream.dispatcher.append_correction(*history, [old.as_deref(), row.as_deref()], number, bytes)?;
            }
            if row.is_none() && self.permit.is_none() {
                continue;
            }
            if let Some(shaped) = shaped {
                let stored = self.stored.get(&key).map_or(&[][..], Vec::as_slice);
                shaped.repair(values, row, layout, stored, &mut |op, row| emit(stream.dispatcher, op, row, bytes))?;
            } else if let Some(row) = row {
                emit(stream.dispatcher, Op::Read, &row, bytes)?;
            } else if let Some(values) = values {
                emit(stream.dispatcher, Op::Delete, &keys::tombstone(&table.schema, &values), 0)?;
            }
        }
        for history in &histories {
            stream.dispatcher.seal_corrections(*history, self.subject.no)?;
        }
        let outputs = stream.dispatcher.outputs();
        let is_full = outputs.batch_bytes(target) >= outputs.load_limit(target);
        if (is_full || !histories.is_empty()) && outputs.target(target).is_some_and(|t| !t.partial_updates) {
            stream.dispatcher.seal_load(target)?;
        }
        Ok(Some(true))
    }
}
