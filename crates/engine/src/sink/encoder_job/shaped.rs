//! Encodes the rows of a job for a target with a shape.
//!
//! The shaper sees only the columns that expressions read, and returns only the computed ones. The fast encoder takes the
//! others straight from the row image.

use std::sync::Arc;

use millstream_binlog::{Row, RowLayout, TableSchema};
use millstream_doris_sink::{Op, RowMeta};

use super::{Image, Written};
use crate::delivery::TxnId;
use crate::schema::shape::{Origin, Shape};
use crate::sink::shaper::{ShapeError, Shaper, SourceChange};

/// How the images of one version of a table are shaped for one target.
#[derive(Debug)]
pub(crate) struct ShapePlan {
    /// The target's shape without its copied columns. Those of the key remain, after the computed ones.
    shape: Shape,
    computed: usize,
    source: Arc<TableSchema>,
    /// How many leading columns of the source include all that `shape` reads.
    read: usize,
    /// Set if the shape only has further key columns: what finds them in an image, and their source ordinals.
    copied_key: Option<(RowLayout, Vec<usize>)>,
}

impl ShapePlan {
    pub(crate) fn new(whole: &Shape, source: &Arc<TableSchema>) -> Arc<Self> {
        let is_copy = |at: &usize| matches!(whole.origins.get(*at), Some(Origin::Source(..)));
        let mut kept: Vec<usize> = (0..whole.origins.len()).filter(|at| !is_copy(at)).collect();
        let computed = kept.len();
        kept.extend(whole.schema.key.iter().copied().filter(is_copy));
        let shape = whole.with_columns(&kept);
        let inputs = shape.formulas().flat_map(|formula| formula.program.inputs());
        let last = inputs.chain(shape.origins.iter().flat_map(Origin::inputs)).max();
        let read = last.map_or(0, |last| last.saturating_add(1));
        let only_copies = computed == 0 && shape.filter.is_none();
        let copied_key =
            only_copies.then(|| Some((RowLayout::new(source)?, shape.placing_inputs().collect()))).flatten();
        Arc::new(Self { shape, computed, source: Arc::clone(source), read, copied_key })
    }

    /// Whether the shape certainly leaves these changes as they are.
    fn passes(&self, images: &[Image], data: &[u8]) -> bool {
        let Some((layout, key)) = &self.copied_key else { return false };
        images.iter().all(|image| match image.both(data) {
            [Some(before), Some(after)] => {
                key.iter().all(|at| layout.value_bytes(before, *at) == layout.value_bytes(after, *at))
            }
            _ => true,
        })
    }
}

/// What a job needs for a shaped target, and what it counts.
#[derive(Debug)]
pub(crate) struct Shaping {
    plan: Arc<ShapePlan>,
    /// Changes that the filter rejected, and changes that became two.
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
        (images, data): (&[Image], &[u8]),
        (first, txn): (&RowMeta<'_>, &TxnId),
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
        let (change, mut meta) = (SourceChange::of(first), *first);
        for (row, image) in (first.row..).zip(images) {
            let [before, after] = image.both(data);
            let values = |image| Row::of_image(image, &plan.source).values().take(plan.read);
            let change = SourceChange { op: image.op, moved: image.moved, ..change };
            let mut count = 0_u64;
            let shaped =
                shaper.change(&plan.shape, change, [before.map(values), after.map(values)], &mut |op, old, new| {
                    // A row that `keep_deleted` marks is an update, made from the before image.
                    let image = if op == Op::Delete { before } else { after.or(before) };
                    let computed = new.or(old).and_then(|row| row.get(..plan.computed)).unwrap_or_default();
                    (meta.op, meta.row) = (op, row);
                    if failed.is_none()
                        && let Err(e) = lines.push_computed(encoder, image.unwrap_or_default(), computed, &meta)
                    {
                        *failed = Some((txn.clone(), e));
                    }
                    (meta.seq, count) = (meta.seq.saturating_add(1), count.saturating_add(1));
                });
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
