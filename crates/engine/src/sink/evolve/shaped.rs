//! What a schema change means for the computed columns and the filter of a target. Does no I/O.

use millstream_binlog::{ColumnValue, TableSchema};

use crate::expr::{Context, reads_alike};
use crate::schema::ddl::Evolution;
use crate::schema::shape::Formula;
use crate::schema::shape::{Origin, Shape};
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::shaper::now;

/// Returns the computed columns of `new`, each as its ordinal in `new` and, if it existed, its ordinal in `old`.
pub(super) fn computed([old, new]: [&RowMapping; 2], was: &[Option<usize>]) -> Vec<(usize, Option<usize>)> {
    let [old, new] = [old, new].map(|mapping| mapping.shape().map_or(&[][..], |shape| &shape.origins));
    let is_same = |a: &Origin, b: &Origin| match (a, b) {
        (Origin::Computed { formula: a, .. }, Origin::Computed { formula: b, .. }) => a.key == b.key,
        (Origin::Fold(before), Origin::Fold(now)) => was.get(*now) == Some(&Some(*before)),
        (a, b) => matches!(
            (a, b),
            (Origin::DeletedAt, Origin::DeletedAt)
                | (Origin::LoadedAt, Origin::LoadedAt)
                | (Origin::RowId, Origin::RowId)
        ),
    };
    let computed = new.iter().enumerate().filter(|(_, origin)| !matches!(origin, Origin::Source(..)));

    // Match by source column first: one setting can mask two columns after a migration has reused a column name.
    let replaced =
        |origin: &Origin| if let Origin::Computed { replaces: Some((at, _)), .. } = origin { Some(*at) } else { None };
    let earlier = |origin: &Origin| {
        let column = replaced(origin).and_then(|at| *was.get(at)?);
        let is_gone = |before: &Origin| replaced(before).is_none() || !was.contains(&replaced(before));
        let same_column = old.iter().position(|before| column.is_some() && replaced(before) == column);
        same_column.or_else(|| old.iter().position(|before| is_same(before, origin) && is_gone(before)))
    };

    computed.map(|(at, origin)| (at, earlier(origin))).collect()
}

/// Passes to `read` the value that a new computed column has in all existing rows. `None` if it depends on the row.
pub(super) fn in_old_rows<T>(
    shape: &Shape,
    at: usize,
    evolution: &Evolution,
    read: impl FnOnce(ColumnValue<'_>) -> Option<T>,
) -> Option<T> {
    let Origin::Computed { formula, .. } = shape.origins.get(at)? else { return read(ColumnValue::Null) };
    let row = Vec::from_iter((0..evolution.was.len()).map(|ordinal| evolution.in_old_rows(ordinal)));

    let mut text = Vec::new();
    let mut context = Context { row: &row, change_time: now(), settings: &shape.settings, text: &mut text };
    read(formula.program.compute(&mut context).ok()?.value(&row, &text)?)
}

/// Whether expressions that read the columns `old` before the statement, and `new` after it, see the same values.
fn sees_the_same([old, new]: [&[usize]; 2], before: &TableSchema, evolution: &Evolution) -> bool {
    let is_kept = |at: &usize| {
        let was = evolution.was.get(*at).copied().flatten().filter(|was| old.contains(was));
        let columns = was.and_then(|was| before.columns.get(was)).zip(evolution.schema.columns.get(*at));
        columns.is_some_and(|(was, now)| reads_alike(was, now))
    };
    old.len() == new.len() && new.iter().all(is_kept)
}

fn differs([old, new]: [&Formula; 2], before: &TableSchema, evolution: &Evolution) -> bool {
    let reads = new.reads.iter().map(|(at, format)| (evolution.was.get(*at).copied().flatten(), format));
    old.key != new.key
        || !old.program.compares_like(&new.program)
        || reads.ne(old.reads.iter().map(|(at, format)| (Some(*at), format)))
        || !sees_the_same([old.program.inputs(), new.program.inputs()], before, evolution)
}

/// Whether the schema change alters an existing computed column's values, even if the source values stay the same.
pub(super) fn recomputes(mappings: [&RowMapping; 2], before: &TableSchema, evolution: &Evolution) -> bool {
    let [Some(old), Some(new)] = mappings.map(RowMapping::shape) else { return false };
    for (at, was) in computed(mappings, &evolution.was) {
        if let Some(was) = was
            && let Some(Origin::Computed { formula: was, .. }) = old.origins.get(was)
            && let Some(Origin::Computed { formula: now, .. }) = new.origins.get(at)
            && differs([was, now], before, evolution)
        {
            return true;
        }
    }
    false
}

/// Whether the DDL statement can make existing rows fail the filter or change their target key, without row events. A
/// refill would leave their old versions behind.
///
/// `values_change` means that the statement changes the values of some column.
pub(super) fn moves_rows(
    mappings: [&RowMapping; 2],
    before: &TableSchema,
    evolution: &Evolution,
    values_change: bool,
) -> bool {
    let filters = mappings.map(|mapping| mapping.shape()?.filter.as_ref());
    if let [Some(old), Some(new)] = filters
        && differs([old, new], before, evolution)
    {
        return true;
    }

    let [old, new] = mappings.map(|mapping| mapping.shape().into_iter().flat_map(|shape| shape.hashed_keys()));
    let [old, new] = [old, new].map(|keys| Vec::from_iter(keys.map(|(_, formula)| formula)));
    if old.len() != new.len() || old.into_iter().zip(new).any(|(old, new)| differs([old, new], before, evolution)) {
        return true;
    }

    let [old, new] =
        mappings.map(|mapping| mapping.shape().map_or_else(Vec::new, |shape| shape.placing_inputs().collect()));
    !new.is_empty() && (values_change || !sees_the_same([&old, &new], before, evolution))
}
