//! Encodes the rows of a job for a target with a shape.

use std::sync::Arc;

use millstream_binlog::{Row, TableSchema};
use millstream_doris_sink::{Op, RowEncoder, RowMeta};

use super::{Image, Written};
use crate::delivery::TxnId;
use crate::schema::shape::Shape;
use crate::sink::mapping::SHAPED;
use crate::sink::shaper::{ShapeError, Shaper, SourceChange};

/// What a job needs for a shaped target, and what it counts.
#[derive(Debug)]
pub(crate) struct Shaping {
    shape: Arc<Shape>,
    source: Arc<TableSchema>,
    encoder: RowEncoder,
    /// Set if the shape only has further key columns: their source ordinals. Rows then take the fast encoder.
    copied_key: Option<Vec<usize>>,
    /// Changes that the filter rejected, and changes that became two.
    pub(crate) filtered: u64,
    pub(crate) added: u64,
    /// The first row that could not be shaped. No later row was written.
    pub(crate) failed: Option<(TxnId, Box<ShapeError>)>,
}

impl Shaping {
    pub(crate) fn new(shape: &Arc<Shape>, source: &Arc<TableSchema>, encoder: &RowEncoder) -> Box<Self> {
        let copied_key = shape.formulas().next().is_none().then(|| shape.placing_inputs().collect());
        let (shape, source, encoder) = (Arc::clone(shape), Arc::clone(source), encoder.clone());
        Box::new(Self { shape, source, encoder, copied_key, filtered: 0, added: 0, failed: None })
    }
}

impl Written {
    /// Encodes the changes of one event. An event of updates has two sequence numbers for each change.
    pub(super) fn push_shaped(
        &mut self,
        shaper: &mut Shaper,
        (images, data): (&[Image], &[u8]),
        (first, txn): (&RowMeta<'_>, &TxnId),
    ) {
        let Self { lines, encoder: fast, failed, shaping: Some(shaping), .. } = self else { return };
        let Shaping { shape, source, encoder, copied_key, filtered, added, failed: unshaped } = &mut **shaping;
        let (change, mut seq) = (SourceChange::of(first), first.seq);
        if copied_key.is_some() && failed.is_none() && images.iter().all(|image| image.op != Op::Update) {
            let pushed = lines.push_images(fast, images.iter().map(|image| image.of(data)), first);
            *failed = pushed.err().map(|e| (txn.clone(), e));
            return;
        }
        for (row, image) in (first.row..).zip(images) {
            if failed.is_some() || unshaped.is_some() {
                return;
            }
            let rows = image.both(data).map(|bytes| Some(Row::of_image(bytes?, source)));
            let (mut count, mut error) = (0_u64, None);
            let mut next = |op| {
                let meta = RowMeta { seq, op, row, ..*first };
                (seq, count) = (seq.saturating_add(1), count.saturating_add(1));
                meta
            };
            if let Some(key) = copied_key {
                let mut push = |op, bytes| {
                    error = error.take().or_else(|| lines.push_images(fast, [(op, bytes)], &next(op)).err())
                };
                match &rows {
                    [Some(before), Some(after)] if key.iter().any(|at| before.value(*at) != after.value(*at)) => {
                        push(Op::Delete, before.as_bytes());
                        push(Op::Create, after.as_bytes());
                    }
                    _ => push(image.op, image.of(data).1),
                }
            } else {
                let change = SourceChange { op: image.op, moved: image.moved, ..change };
                let values = rows.each_ref().map(|row| row.as_ref().map(Row::values));
                let shaped = shaper.change(shape, change, values, &mut |op, before, after| {
                    let values = after.or(before).unwrap_or_default().iter();
                    let values = values.map(|(ordinal, value)| (ordinal.wrapping_sub(SHAPED), *value));
                    error = error.take().or_else(|| lines.push(encoder, values, &next(op)).err());
                });
                *unshaped = shaped.err().map(|e| (txn.clone(), e));
            }
            *failed = error.map(|e| (txn.clone(), e));
            *filtered = filtered.saturating_add((count == 0 && unshaped.is_none()).into());
            *added = added.saturating_add(count.saturating_sub(1));
        }
    }
}
