//! Finds out how many rows of a chunk fit into one load. A load cannot end inside a chunk.

use millstream_binlog::{ColumnValue, TableSchema};
use millstream_doris_sink::internal::LoadSizer;
use millstream_doris_sink::{Op, RowMeta};
use millstream_wire::Row;

use crate::dispatch::Dispatcher;
use crate::dispatch::epoch::selected;
use crate::merge::{GroupId, Key};
use crate::sink::batch::attached_target::Writer;
use crate::sink::index::TargetIndex;
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::shaper::{Shaper, SourceChange};

/// The number of rows from which the encoded size of a chunk is estimated.
const SAMPLES: usize = 16;
/// From this limit on, which is the default, an estimate below it is trusted. Otherwise the large chunks of a single
/// reader would all be encoded twice.
const TRUSTED_FROM: usize = 8 << 20;
/// A larger row is assumed to double, as binary values do. Encoding it here would exceed the memory budget.
const MAX_MEASURED: usize = 1 << 20;

/// Returns a function that adds a row to an imaginary load, and returns the size of that load.
fn measure<'r>(
    schema: &'r TableSchema,
    mut sizer: LoadSizer,
    mapping: &'r RowMapping,
    meta: RowMeta<'r>,
) -> impl FnMut(&'r Row) -> usize {
    let mut shaper = Shaper::default();
    let mut assumed = 0_usize;

    move |row| {
        let mut add =
            |row: &[(usize, ColumnValue<'_>)]| sizer.add(&Vec::from_iter(mapping.apply(row.iter().copied())), &meta);
        let values = Vec::from_iter(selected(schema, row));

        if row.packet().len() > MAX_MEASURED {
            assumed = assumed.saturating_add(row.packet().len().saturating_mul(2));
        } else if let Some(shape) = mapping.for_shaper() {
            let images = [None, Some(values.iter().copied())];
            // An error is reported when the chunk is emitted.
            shaper
                .change(shape, SourceChange::of(&meta), images, &mut |_, before, after| {
                    after.or(before).map_or((), &mut add)
                })
                .ok();
        } else {
            add(&values);
        }

        sizer.bytes().saturating_add(assumed)
    }
}

/// Estimates the encoded size of `rows` from a sample that is spread evenly over their bytes.
fn estimate<'r>(rows: &'r [(Key, Row)], mut add: impl FnMut(&'r Row) -> usize) -> usize {
    let step = rows.iter().map(|(_, row)| row.packet().len()).sum::<usize>() / SAMPLES;

    let mut total = 0_usize;
    let mut sampled = 0;
    let mut passed = 0_usize;
    for (count, (_, row)) in (1..).zip(rows) {
        passed = passed.saturating_add(row.packet().len());
        if passed >= step || count == rows.len() {
            let before = core::mem::replace(&mut sampled, add(row));
            let scaled = sampled.saturating_sub(before).saturating_mul(core::mem::take(&mut passed));
            total = total.saturating_add(scaled.checked_div(row.packet().len()).unwrap_or(0));
        }
    }
    total
}

impl Dispatcher {
    /// The greatest encoded size of a chunk that all of a group's targets accept, in bytes.
    pub(crate) fn chunk_limit(&self, group: GroupId) -> Option<usize> {
        self.targets_of(group).into_iter().filter_map(|target| self.outputs.chunk_limit(target)).min()
    }

    /// How many of `rows` fit into one load of each of the group's targets, but at least one. If all do, the result
    /// estimates how many such rows would.
    pub(crate) fn rows_per_load(&self, group: GroupId, rows: &[(Key, Row)]) -> usize {
        let Some((_, table, group)) = self.group(group) else { return usize::MAX };
        let file = &self.cursor.at.position().file;
        // The numbers are not known yet, so assume long ones.
        let meta = RowMeta {
            seq: i64::MAX,
            op: Op::Read,
            gtid: None,
            file,
            pos: 1 << 32,
            row: 999_999,
            ts_micros: Some(1 << 50),
        };

        let fitting = |target: &TargetIndex| {
            let (limit, target) = self.outputs.chunk_limit(*target).zip(self.outputs.target(*target))?;
            let Writer::Doris { encoder, .. } = &target.writer else { return None };

            let is_trusted = limit >= TRUSTED_FROM;
            // Leave room for the held changes.
            let limit = limit.saturating_sub(limit / 16);
            let load = || measure(&table.schema, LoadSizer::new(encoder), &target.mapping, meta);

            let mut bytes = estimate(rows, load());
            if bytes > limit || !is_trusted && bytes > limit / 2 {
                let mut add = load();
                for (before, (_, row)) in rows.iter().enumerate() {
                    bytes = add(row);
                    if bytes > limit {
                        return Some(before.max(1));
                    }
                }
            }
            rows.len().saturating_mul(limit).checked_div(bytes)
        };

        group.targets.iter().filter_map(fitting).min().unwrap_or(usize::MAX)
    }
}
