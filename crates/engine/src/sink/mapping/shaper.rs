//! Applies a [`Shape`] to rows and to changes. Snapshots, the stream, repairs and `verify` all use this module.
//!
//! With `f` the shape, a change from `before` to `after` becomes:
//!
//! | `f(before)` | `f(after)` | The target gets |
//! |---|---|---|
//! | none | none | nothing |
//! | none | a row | an insert |
//! | a row | none | a delete, or the row marked as deleted if `keep_deleted` holds |
//! | a row | a row with the same key | an update |
//! | a row | a row with another key | a delete and an insert |

use std::ops::Range;

use millstream_binlog::ColumnValue;
use millstream_doris_sink::internal::{FAILED_EXPRESSION, load_clock};
use millstream_doris_sink::{Op, RowMeta};

use crate::clock;
use crate::expr::{Computed, Context, Fault, Settings};
use crate::schema::shape::{CheckedKey, Formula, Origin, Shape};
use crate::sink::mapping::SHAPED;

/// The maximum capacity that the text buffer keeps between rows.
const KEPT_TEXT: usize = 1 << 20;

/// A shaped row. Its ordinals are those of the target plus [`SHAPED`].
pub(crate) type ShapedRow<'v> = [(usize, ColumnValue<'v>)];

/// A source row by ordinal, with `None` for a column that its image lacks.
type SourceRow<'v> = [Option<ColumnValue<'v>>];

/// A callback that receives each shaped change: its operation, before image and after image.
pub(crate) type Write<'w> = dyn FnMut(Op, Option<&ShapedRow<'_>>, Option<&ShapedRow<'_>>) + 'w;

/// An error from applying a target's shape to a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShapeError {
    pub(crate) fault: Fault,
    /// The source table and the setting.
    subject: String,
    /// The row's key, without its hashed columns.
    key: String,
}

impl ShapeError {
    #[cold]
    fn new(shape: &Shape, setting: &str, fault: Fault, row: &SourceRow<'_>) -> Box<Self> {
        let source_key = shape.schema.key.iter().filter(|at| !shape.extra_key.contains(at));
        let parts = source_key.filter_map(|at| match shape.origins.get(*at)? {
            Origin::Source(ordinal, name) => Some(format!("{name}={}", (*row.get(*ordinal)?)?)),
            _ => None,
        });
        let subject = format!("{}.{}, {setting}", shape.schema.database, shape.schema.table);
        Box::new(Self { fault, subject, key: parts.collect::<Vec<_>>().join(", ") })
    }

    /// The message. `place` says where the row came from; it is used if the key may not be shown.
    pub(crate) fn describe(&self, show_key: bool, place: &str) -> String {
        let Self { fault, subject, key } = self;
        match (show_key, key.is_empty()) {
            (true, false) => format!("{subject}, row with {key}: {fault}"),
            (false, false) => format!("{subject}: {fault} ({place}; set log_values = true to see its key)"),
            (_, true) => format!("{subject}: {fault} ({place})"),
        }
    }
}

pub(crate) type Shaped<T> = Result<T, Box<ShapeError>>;

/// What the shape needs to know of a change, apart from its rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceChange {
    pub(crate) op: Op,
    /// Whether this delete comes from an update that changed the key and was split into a delete and an insert.
    /// `keep_deleted` does not apply to it.
    pub(crate) moved: bool,
    /// Microseconds since 1970 UTC.
    pub(crate) time: u64,
    /// The change's sequence number.
    pub(crate) sequence: i64,
    /// Whether the target needs the before image of an update, as JSON lines do.
    pub(crate) both_images: bool,
}

impl SourceChange {
    /// Uses the row's commit time, or the current time for a snapshot row, which has none.
    pub(crate) fn of(meta: &RowMeta<'_>) -> Self {
        Self {
            op: meta.op,
            moved: false,
            time: meta.ts_micros.unwrap_or_else(now),
            sequence: meta.seq,
            both_images: false,
        }
    }
}

/// The present time, in microseconds since 1970 UTC.
pub(crate) fn now() -> u64 {
    u64::try_from(clock::unix_time().as_micros()).unwrap_or(0)
}

/// Reuses an allocation for values of another lifetime. The standard library collects such a vector in place.
fn recycled<A, B>(mut values: Vec<A>) -> Vec<B> {
    values.clear();
    values.into_iter().filter_map(|_| None).collect()
}

/// Appends an image to `values` as a [`SourceRow`], and returns its range.
fn append<'v>(
    values: &mut Vec<Option<ColumnValue<'v>>>,
    image: impl Iterator<Item = (usize, ColumnValue<'v>)>,
) -> Range<usize> {
    let start = values.len();
    image.for_each(|(ordinal, value)| {
        if values.len() != start.wrapping_add(ordinal) {
            values.resize_with(start.wrapping_add(ordinal), || None);
        }
        values.push(Some(value));
    });
    start..values.len()
}

/// The buffers for shaping rows, so that a row causes no allocation. Each holds the before image, then the after image.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shaper {
    source: Vec<Option<ColumnValue<'static>>>,
    computed: Vec<Result<Computed, Fault>>,
    shaped: Vec<(usize, ColumnValue<'static>)>,
    text: Vec<u8>,
}

impl Shaper {
    /// Shapes a change, and calls `write` up to two times. It is not called after an error.
    pub(crate) fn change<'v>(
        &mut self,
        shape: &Shape,
        change: SourceChange,
        [before, after]: [Option<impl Iterator<Item = (usize, ColumnValue<'v>)>>; 2],
        write: &mut Write<'_>,
    ) -> Shaped<()> {
        let mut values: Vec<Option<ColumnValue<'v>>> = recycled(core::mem::take(&mut self.source));
        let before = before.map(|image| append(&mut values, image));
        let after = after.map(|image| append(&mut values, image));

        let row = |range: Option<Range<usize>>| values.get(range?);
        let result = self.apply(shape, change, [row(before), row(after)], write);

        self.source = recycled(values);
        self.computed.clear();
        self.text.clear();
        self.text.shrink_to(KEPT_TEXT);
        result
    }

    /// Shapes one row, and passes it to `read` unless it is outside the filter.
    pub(crate) fn row<'v, T>(
        &mut self,
        shape: &Shape,
        row: impl Iterator<Item = (usize, ColumnValue<'v>)>,
        mut read: impl FnMut(&ShapedRow<'_>) -> T,
    ) -> Shaped<Option<T>> {
        let change = SourceChange { op: Op::Read, moved: false, time: now(), sequence: 0, both_images: false };
        let mut result = None;
        self.change(shape, change, [None, Some(row)], &mut |_, _, after| result = after.map(&mut read))?;
        Ok(result)
    }

    fn apply(
        &mut self,
        shape: &Shape,
        change: SourceChange,
        [before, after]: [Option<&SourceRow<'_>>; 2],
        write: &mut Write<'_>,
    ) -> Shaped<()> {
        let Self { computed, text, .. } = self;
        let mut step = Evaluation { shape, time: change.time, sequence: change.sequence, text };
        let source = before;
        let before = step.if_matches_filter(before)?;
        let after = step.if_matches_filter(after)?;

        // A comparison has no sequence numbers, and writes nothing.
        if change.sequence != 0
            && let Some(row) = after.or(before)
        {
            check_keys(shape, row)?;
        }

        // An insert replaces the old row, unless the target's key can change without the source's.
        if shape.has_bytewise_rows
            && let (Some(row), None) = (source, before)
            && (after.is_none() || !shape.extra_key.is_empty())
            && step.may_have_passed(row)
        {
            step.delete_by_key(row, write);
        }

        if let (Some(row), Op::Delete, false) = (before, change.op, change.moved)
            && shape.keep_deleted.as_ref().map_or(Ok(false), |condition| step.holds(condition, row))?
        {
            let is_deleted = true;
            step.compute(row, is_deleted, computed)?;
            return self.finish(shape, [None, Some(row)], |_, marked| write(Op::Update, None, marked));
        }

        let needs_before = after.is_none() || change.both_images || !shape.extra_key.is_empty();
        let ops = (before.is_some(), after.is_some());
        let before = before.filter(|_| needs_before);
        let is_deleted = false;
        if let Some(row) = before {
            step.compute(row, is_deleted, computed)?;
        }
        if let Some(row) = after {
            step.compute(row, is_deleted, computed)?;
        }

        self.finish(shape, [before, after], |before, after| match ops {
            (false, false) => {}
            (false, true) => write(if change.op == Op::Read { Op::Read } else { Op::Create }, None, after),
            (true, false) => write(Op::Delete, before, None),
            (true, true)
                if before.zip(after).is_some_and(|(a, b)| shape.extra_key.iter().any(|i| a.get(*i) != b.get(*i))) =>
            {
                write(Op::Delete, before, None);
                write(Op::Create, None, after);
            }
            (true, true) => write(Op::Update, before, after),
        })
    }

    /// Assembles the target rows from the source's values and the computed ones.
    fn finish(
        &mut self,
        shape: &Shape,
        [before, after]: [Option<&SourceRow<'_>>; 2],
        write: impl FnOnce(Option<&ShapedRow<'_>>, Option<&ShapedRow<'_>>),
    ) -> Shaped<()> {
        let mut out = recycled(core::mem::take(&mut self.shaped));
        let mut computed = self.computed.iter();
        let before = before.map(|row| assemble(shape, row, &mut computed, &self.text, &mut out)).transpose()?;
        let after = after.map(|row| assemble(shape, row, &mut computed, &self.text, &mut out)).transpose()?;
        write(before.and_then(|range| out.get(range)), after.and_then(|range| out.get(range)));
        self.shaped = recycled(out);
        Ok(())
    }
}

/// Reports a key of `row` that another row's key can equal in Doris.
#[inline]
fn check_keys(shape: &Shape, row: &SourceRow<'_>) -> Shaped<()> {
    for CheckedKey { ordinal, name, ambiguity } in &shape.checked_keys {
        if row.get(*ordinal).copied().flatten().is_some_and(|value| ambiguity.concerns(value)) {
            let report =
                shape.key_report.as_ref().ok_or_else(|| ShapeError::new(shape, name, Fault::AmbiguousKey, row))?;
            report.report(name);
        }
    }
    Ok(())
}

/// Appends a target row to `out`, and returns its range.
fn assemble<'v>(
    shape: &Shape,
    row: &SourceRow<'v>,
    computed: &mut core::slice::Iter<'_, Result<Computed, Fault>>,
    text: &'v [u8],
    out: &mut Vec<(usize, ColumnValue<'v>)>,
) -> Shaped<Range<usize>> {
    let start = out.len();
    for (ordinal, origin) in (SHAPED..).zip(&shape.origins) {
        let value = match origin {
            Origin::Source(at, _) => row.get(*at).copied().flatten(),
            _ => match computed.next() {
                Some(Ok(value)) => value.value(row, text),
                None | Some(Err(Fault::Absent)) => None,
                Some(Err(_)) => Some(FAILED_EXPRESSION),
            },
        };
        if let Some(value) = value {
            out.push((ordinal, value));
        } else if let Some(setting) = shape.needs_full_images() {
            return Err(ShapeError::new(shape, setting, Fault::Absent, row));
        }
    }
    Ok(start..out.len())
}

/// Whether this expression error may be replaced by NULL in `column` instead of failing the row.
#[cold]
fn is_tolerated(shape: &Shape, column: &Origin, fault: Fault) -> bool {
    let is_key = shape.schema.key.iter().filter_map(|at| shape.origins.get(*at)).any(|key| core::ptr::eq(key, column));
    shape.tolerates_faults
        && !is_key
        && matches!(column, Origin::Computed { .. })
        && !matches!(fault, Fault::NoHashKey | Fault::NoCollation)
}

/// Evaluates the expressions of a shape for one change.
struct Evaluation<'e> {
    shape: &'e Shape,
    time: u64,
    sequence: i64,
    text: &'e mut Vec<u8>,
}

impl Evaluation<'_> {
    fn context<'c, 'v>(&'c mut self, row: &'c SourceRow<'v>) -> Context<'c, 'v> {
        Context { row, change_time: self.time, settings: &self.shape.settings, text: self.text }
    }

    fn holds(&mut self, condition: &Formula, row: &SourceRow<'_>) -> Shaped<bool> {
        let holds = condition.program.holds(&mut self.context(row));
        holds.map_err(|fault| ShapeError::new(self.shape, &condition.key, fault, row))
    }

    /// The row, unless the filter rejects it.
    fn if_matches_filter<'r, 'v>(&mut self, row: Option<&'r SourceRow<'v>>) -> Shaped<Option<&'r SourceRow<'v>>> {
        match (row, &self.shape.filter) {
            (Some(row), Some(filter)) => Ok(self.holds(filter, row)?.then_some(row)),
            _ => Ok(row),
        }
    }

    /// Whether the target may have a row outside the filter, because a comparison of bytes has selected it.
    fn may_have_passed(&mut self, row: &SourceRow<'_>) -> bool {
        let shape = self.shape;
        shape.filter.as_ref().is_some_and(|filter| filter.program.holds_bytewise(&mut self.context(row)))
    }

    /// Deletes a row without sending its other values, because the filter hides them. Returns `None` if the row has no
    /// key: then it was never loaded, or it is in a mirror, which would need those values to find it.
    #[cold]
    fn delete_by_key(&mut self, row: &SourceRow<'_>, write: &mut Write<'_>) -> Option<()> {
        let shape = self.shape;
        let mut parts = Vec::new();
        for (at, origin) in shape.origins.iter().enumerate().filter(|(at, _)| shape.schema.key.contains(at)) {
            let value = match origin {
                Origin::Source(ordinal, _) | Origin::Fold(ordinal) => Computed::copy(*ordinal),
                Origin::Computed { formula, .. } => formula.program.compute(&mut self.context(row)).ok()?,
                Origin::DeletedAt | Origin::LoadedAt | Origin::RowId => return None,
            };
            parts.push((SHAPED.saturating_add(at), value));
        }

        let key = parts.into_iter().map(|(ordinal, value)| Some((ordinal, value.value(row, self.text)?)));
        write(Op::Delete, Some(&key.collect::<Option<Vec<_>>>()?), None);
        Some(())
    }

    /// Appends the values of the columns that are not copies, in their order.
    fn compute(&mut self, row: &SourceRow<'_>, is_deleted: bool, out: &mut Vec<Result<Computed, Fault>>) -> Shaped<()> {
        let shape = self.shape;
        for origin in &shape.origins {
            let (setting, value) = match origin {
                Origin::Source(..) => continue,
                Origin::Computed { formula, .. } => {
                    (formula.key.as_str(), formula.program.compute(&mut self.context(row)))
                }
                Origin::DeletedAt if is_deleted => ("keep_deleted", Computed::time(self.time, &shape.settings)),
                Origin::DeletedAt => ("keep_deleted", Ok(Computed::NULL)),
                Origin::LoadedAt => ("load_time", Computed::time(load_clock::now(), &Settings::default())),
                Origin::Fold(ordinal) => ("timestamp_keys", Ok(Computed::copy(*ordinal))),
                Origin::RowId => ("sink.keyless", Ok(Computed::integer(self.sequence))),
            };
            if let Err(fault) = value
                && fault != Fault::Absent
                && !is_tolerated(shape, origin, fault)
            {
                return Err(ShapeError::new(shape, setting, fault, row));
            }
            out.push(value);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::Charset;

    use super::*;
    use crate::schema::shape::tests::{shape_of, table};
    use crate::sink::mapping::RowMapping;

    /// Builds a row image from space-separated text values. A dash stands for a column that the image lacks.
    fn row(values: &str) -> Option<impl Iterator<Item = (usize, ColumnValue<'_>)>> {
        let present = values.split(' ').enumerate().filter(|(_, value)| *value != "-");
        let row =
            present.map(|(at, value)| (at, ColumnValue::Text { bytes: value.as_bytes(), charset: Charset::Utf8mb4 }));
        (!values.is_empty()).then_some(row)
    }

    fn change(before: &str, after: &str, moved: bool) -> SourceChange {
        let op = match (before, after) {
            ("", _) => Op::Create,
            (_, "") => Op::Delete,
            _ => Op::Update,
        };
        SourceChange { op, moved, time: 86_400_000_000, sequence: 0, both_images: false }
    }

    fn shaped(shape: &Shape, before: &str, after: &str, moved: bool) -> Result<String, Fault> {
        let mut out = Vec::new();
        let result = Shaper::default().change(
            shape,
            change(before, after, moved),
            [row(before), row(after)],
            &mut |op, a, b| {
                let values: Vec<String> = b.or(a).unwrap().iter().map(|(_, value)| value.to_string()).collect();
                out.push(format!("{} {}", op.letter(), values.join(" ")));
            },
        );
        result.map(|()| out.join("; ")).map_err(|e| e.fault)
    }

    #[test]
    fn the_shaped_images_determine_the_emitted_changes() {
        let shape = shape_of(&table("id state day"), "filter = \"state <> 'out'\"\ncolumns.day = \"left(day, 1)\"");
        let shape = RowMapping::shaped(shape).with_extra_key(&["day".to_owned()]).unwrap().to_shape();
        for (before, after, expected) in [
            ("", "1 out a", ""),
            ("1 out a", "1 out b", ""),
            ("1 out a", "", ""),
            ("1 out a", "1 in b", "c 1 in b"),
            ("1 in a", "1 out b", "d 1 in a"),
            ("1 in a", "", "d 1 in a"),
            ("1 in ax", "1 new ay", "u 1 new a"),
            ("1 in a", "1 in b", "d 1 in a; c 1 in b"),
        ] {
            assert_eq!(shaped(&shape, before, after, false).as_deref(), Ok(expected), "{before} to {after}");
        }
        assert_eq!(shaped(&shape, "1 - -", "", false), Err(Fault::Absent));
        assert_eq!(shaped(&shape, "1 out -", "1 in -", false), Err(Fault::Absent));
    }

    #[test]
    fn the_filter_runs_first_and_a_mask_alone_accepts_partial_images() {
        let shape = shape_of(&table("id n"), "filter = \"n <> '9999999999'\"\ncolumns.n = \"CAST(n AS INT)\"");
        assert_eq!(shaped(&shape, "", "1 9999999999", false).as_deref(), Ok(""));
        assert_eq!(shaped(&shape, "", "1 8888888888", false), Err(Fault::Lossy));
        let shape = shape_of(&table("id phone note"), "columns.phone = \"mask(phone, 1, 0)\"");
        assert_eq!(shaped(&shape, "1 - -", "1 - hi", false).as_deref(), Ok("u 1 hi"));
        assert_eq!(shaped(&shape, "1 - -", "1 123 -", false).as_deref(), Ok("u 1 1**"));
    }

    #[test]
    fn a_row_that_only_a_comparison_of_bytes_selects_is_deleted_by_its_key() {
        let keys = "filter = \"replace(state, '_', ' ') <> 'out'\"\nkeep_deleted = \"TRUE\"";
        let mut shape = shape_of(&table("id state"), keys);
        assert_eq!(shaped(&shape, "1 out_", "", false).as_deref(), Ok(""));

        shape.has_bytewise_rows = true;
        for (before, after, expected) in [
            ("1 out_", "", "d 1"),
            ("1 out_", "1 out__", "d 1"),
            ("1 out_", "1 in", "c 1 in NULL"),
            ("1 out", "1 out_", ""),
            ("", "1 out_", ""),
        ] {
            assert_eq!(shaped(&shape, before, after, false).as_deref(), Ok(expected), "{before} to {after}");
        }
    }

    #[test]
    fn only_real_deletes_are_kept() {
        let shape = shape_of(&table("id age"), "filter = \"age <> 'out'\"\nkeep_deleted = \"age = 'old'\"");
        for (before, after, moved, expected) in [
            ("1 old", "", false, "u 1 old 1970-01-02 00:00:00"),
            ("1 young", "", false, "d 1 young NULL"),
            ("1 old", "", true, "d 1 old NULL"),
            ("1 old", "1 out", false, "d 1 old NULL"),
            ("", "1 old", false, "c 1 old NULL"),
        ] {
            assert_eq!(shaped(&shape, before, after, moved).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_row_causes_no_allocation() {
        let keys = r#"filter = "state IN ('a', 'b') AND mail LIKE '%@%'"
            columns = { phone = "mask(phone, 1, 1)", mail = "hash(lower(mail))", n = "json_value(state, '$.a')" }"#;
        let shape =
            shape_of(&table("id state phone mail"), &keys.replace("json_value(state", "json_value('{\\\"a\\\": 1}'"));
        let mut shaper = Shaper::default();
        let mut rows = 0;
        let before = "1 a 12345 A@b";
        let after = "1 b 54321 c@D";
        let change = SourceChange { both_images: true, ..change(before, after, false) };
        let mut shape_one =
            || shaper.change(&shape, change, [row(before), row(after)], &mut |_, _, _| rows += 1).unwrap();
        shape_one();
        assert_eq!(allocation_counter::measure(|| (0..100).for_each(|_| shape_one())).count_total, 0);
        assert_eq!(rows, 101);
    }
}
