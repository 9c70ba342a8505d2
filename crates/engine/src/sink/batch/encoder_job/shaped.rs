//! Encodes the rows of a job for a target with a shape.
//!
//! The shaper sees only the columns that expressions read, and returns only the computed ones. The fast encoder takes the
//! others straight from the row image.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_binlog::internal::ColumnPicker;
use millstream_binlog::{ColumnValue, Row, TableSchema};
use millstream_doris_sink::{Op, RowEncoder, RowMeta};

use super::{Image, Written};
use crate::delivery::TxnId;
use crate::schema::shape::{Origin, Shape};
use crate::sink::mapping::shaper::{ShapeError, Shaped, Shaper, SourceChange, Write};

/// How the images of one version of a table are shaped for one target.
#[derive(Debug)]
pub(crate) struct ShapePlan {
    /// The target's shape, reduced to the computed columns followed by the copied key columns.
    shape: Shape,
    computed: usize,
    source: Arc<TableSchema>,
    /// Finds the columns that `shape` reads. Without it, all columns are decoded.
    picker: Option<ColumnPicker>,
    /// Whether `shape` reads each column, up to the last one that it reads.
    pub(in crate::sink::batch) reads: Vec<bool>,
    /// Locates the extra key column in a row image. Set only if the shape has one such column, no filter and no
    /// computed columns.
    copied_key: Option<ColumnPicker>,
    /// Whether an update whose after image passes the filter simply overwrites the target row, so that its before image
    /// can be skipped.
    replaces: bool,
}

impl ShapePlan {
    pub(crate) fn new(whole: &Shape, source: &Arc<TableSchema>, encoder: &RowEncoder) -> Arc<Self> {
        let is_copy = |at: &usize| matches!(whole.origins.get(*at), Some(Origin::Source(..)));
        let mut kept: Vec<usize> = (0..whole.origins.len()).filter(|at| !is_copy(at)).collect();
        let computed = kept.len();
        kept.extend(whole.schema.key.iter().copied().filter(is_copy));
        let shape = whole.with_columns(&kept);

        let inputs = shape.formulas().flat_map(|formula| formula.program.inputs());
        let inputs: BTreeSet<usize> = inputs.chain(shape.origins.iter().flat_map(Origin::inputs)).copied().collect();
        let reads = inputs.last().into_iter().flat_map(|last| 0..=*last).map(|at| inputs.contains(&at)).collect();
        let picker = ColumnPicker::new(source, &Vec::from_iter(inputs));
        let copied_key = match *Vec::from_iter(shape.placing_inputs()) {
            [at] if computed == 0 && shape.filter.is_none() && shape.checked_keys.is_empty() => {
                ColumnPicker::new(source, &[at])
            }
            _ => None,
        };

        let replaces = encoder.mode().has_unique_key() && shape.filter.is_some() && shape.extra_key.is_empty();
        Arc::new(Self { shape, computed, source: Arc::clone(source), picker, reads, copied_key, replaces })
    }

    /// Whether these changes can bypass the shaper: the shape only adds a key column, and no update changes that
    /// column.
    fn passes(&self, images: &[Image], data: &[u8]) -> bool {
        let Some(picker) = &self.copied_key else { return false };
        let keeps_key = |image: &Image| {
            let [before, after] = image.both(data);
            Some(picker.first_is_equal(before?, after?))
        };
        images.iter().all(|image| image.op != Op::Update || keeps_key(image) == Some(true))
    }

    /// Passes the computed values of a snapshot row to `write`, unless the filter rejects the row.
    pub(in crate::sink::batch) fn compute(
        &self,
        shaper: &mut Shaper,
        meta: &RowMeta<'_>,
        inputs: &[(usize, ColumnValue<'_>)],
        mut write: impl FnMut(&[(usize, ColumnValue<'_>)]),
    ) -> Shaped<()> {
        shaper.change(&self.shape, SourceChange::of(meta), [None, Some(inputs.iter().copied())], &mut |_, _, row| {
            write(row.and_then(|row| row.get(..self.computed)).unwrap_or_default());
        })
    }

    fn change(
        &self,
        shaper: &mut Shaper,
        change: SourceChange,
        [before, after]: [Option<&[u8]>; 2],
        write: &mut Write<'_>,
    ) -> Shaped<()> {
        let Some(picker) = &self.picker else {
            let values = |image| Row::of_image(image, &self.source).values();
            return shaper.change(&self.shape, change, [before.map(values), after.map(values)], write);
        };
        let read = |(at, rest): (usize, Option<_>)| match rest {
            Some(rest) => Some((at, self.source.columns.get(at)?.read(rest)?.0)),
            None => Some((at, ColumnValue::Null)),
        };
        let values = |image| picker.find(image).map_while(read);
        shaper.change(&self.shape, change, [before.map(values), after.map(values)], write)
    }
}

/// A job's plan, row counts and error for a target with a shape.
#[derive(Debug)]
pub(crate) struct Shaping {
    plan: Arc<ShapePlan>,
    /// The numbers of changes that the filter rejected, and of updates that were split into a delete and an insert.
    pub(crate) filtered: u64,
    pub(crate) added: u64,
    /// The first row that could not be shaped. No later row was written.
    pub(crate) failed: Option<(TxnId, Box<ShapeError>)>,
}

impl Shaping {
    pub(crate) fn new(plan: &Arc<ShapePlan>) -> Box<Self> {
        Box::new(Self { plan: Arc::clone(plan), filtered: 0, added: 0, failed: None })
    }
}

impl Written {
    /// Encodes the changes of one event. An event of updates has two sequence numbers for each change.
    pub(super) fn push_shaped(
        &mut self,
        shaper: &mut Shaper,
        images: &[Image],
        data: &[u8],
        first: &RowMeta<'_>,
        txn: &TxnId,
    ) {
        let Self { lines, encoder, failed, shaping: Some(shaping), .. } = self else { return };
        let Shaping { plan, filtered, added, failed: unshaped } = &mut **shaping;
        if failed.is_some() || unshaped.is_some() {
            return;
        }

        if plan.passes(images, data) {
            let pushed = lines.push_images(encoder, images.iter().map(|image| image.of(data)), first);
            *failed = pushed.err().map(|e| (txn.clone(), e));
            return;
        }

        let change = SourceChange::of(first);
        let mut meta = *first;
        for (row, image) in (first.row..).zip(images) {
            let [before, after] = image.both(data);
            let change = SourceChange { op: image.op, moved: image.moved, sequence: meta.seq, ..change };
            let count = Cell::new(0_u64);
            let write: &mut Write<'_> = &mut |op, old, new| {
                // With `keep_deleted`, a delete becomes an update that is built from the before image.
                let image = if op == Op::Delete { before } else { after.or(before) };
                let computed = new.or(old).and_then(|row| row.get(..plan.computed)).unwrap_or_default();
                meta.op = op;
                meta.row = row;
                if failed.is_none()
                    && let Err(e) = lines.push_computed(encoder, image.unwrap_or_default(), computed, &meta)
                {
                    *failed = Some((txn.clone(), e));
                }
                meta.seq = meta.seq.saturating_add(1);
                count.set(count.get().saturating_add(1));
            };

            let skips_before = plan.replaces && image.op == Op::Update;
            let mut shaped = plan.change(shaper, change, [before.filter(|_| !skips_before), after], write);
            if skips_before && shaped.is_ok() && count.get() == 0 {
                shaped = plan.change(shaper, change, [before, None], write);
            }

            let count = count.get();
            if let Err(e) = shaped {
                *unshaped = Some((txn.clone(), e));
                return;
            }
            *filtered = filtered.saturating_add((count == 0).into());
            *added = added.saturating_add(count.saturating_sub(1));
            if failed.is_some() {
                return;
            }
        }
    }
}
