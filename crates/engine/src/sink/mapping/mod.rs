//! Maps the rows of a source table to the rows of its targets. Every row passes through this module, whichever path it
//! takes into a load.

pub(crate) mod layout;
pub(crate) mod names;
pub(crate) mod old_forms;
pub(crate) mod partition;
pub(crate) mod periods;
pub(crate) mod shaper;
pub(crate) mod values;

use std::sync::Arc;

use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, TableSchema};
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{FoundTable, Period, ROW_ID};

use crate::key::ambiguity::Ambiguity;
use crate::schema::shape::{CheckedKey, FOLD, KeyReport, Origin, Shape};

/// An offset added to the column ordinals in a [`Shaper`](shaper::Shaper)'s output, to distinguish it from a
/// source row.
///
/// A source row that bypasses the shaper therefore lacks the computed columns, and never exposes a masked column.
pub(crate) const SHAPED: usize = 1 << 20;

/// One target's view of a source table: without excluded columns, and with the target's shape.
#[derive(Clone, Debug)]
pub(crate) struct RowMapping {
    schema: TableSchema,
    /// The target ordinals of copied columns, by source ordinal; `None`: ordinals are the same.
    ordinals: Option<Arc<[Option<usize>]>>,
    shape: Option<Arc<Shape>>,
    /// Whether rows must pass through a `Shaper`, because the shape does more than select and rename columns.
    needs_shaper: bool,
    has_row_id: bool,
    /// The ordinal in `schema` of the column that `partition` names, and the period.
    pub(crate) partition: Option<(usize, Period)>,
}

/// The target ordinal of each source column, or `None` if they are the same.
pub(crate) type Ordinals<'m> = Option<&'m [Option<usize>]>;

impl RowMapping {
    /// Creates a mapping without the `excluded` ordinals, which must be sorted and must not include key columns.
    pub(crate) fn new(schema: &TableSchema, excluded: &[usize]) -> Self {
        if excluded.is_empty() {
            return Self::of(schema.clone(), None);
        }

        let mut next = 0..;
        let shown = |i: &usize| excluded.binary_search(i).is_err();
        let ordinals: Arc<[Option<usize>]> =
            (0..schema.columns.len()).map(|i| if shown(&i) { next.next() } else { None }).collect();
        let columns = schema.columns.iter().enumerate().filter(|(i, _)| shown(i)).map(|(_, c)| c.clone()).collect();
        let key = schema.key.iter().filter_map(|i| *ordinals.get(*i)?).collect();
        Self::of(TableSchema { columns, key, ..schema.clone() }, Some(ordinals))
    }

    const fn of(schema: TableSchema, ordinals: Option<Arc<[Option<usize>]>>) -> Self {
        Self { schema, ordinals, shape: None, needs_shaper: false, has_row_id: false, partition: None }
    }

    /// The mapping of a target that has shape settings.
    pub(crate) fn shaped(shape: Shape) -> Self {
        let mut ordinals = Vec::new();
        for (shown, origin) in shape.origins.iter().enumerate() {
            if let Origin::Source(at, _) = origin {
                ordinals.resize(*at, None);
                ordinals.push(Some(shown));
            }
        }

        let is_copy = shape.origins.iter().all(|origin| matches!(origin, Origin::Source(..)));
        let needs_shaper = !is_copy || shape.formulas().next().is_some() || !shape.extra_key.is_empty();
        Self {
            schema: shape.schema.clone(),
            ordinals: Some(ordinals.into()),
            has_row_id: shape.has_row_id(),
            shape: Some(Arc::new(shape)),
            needs_shaper,
            partition: None,
        }
    }

    /// Appends the columns with these target names to the key of an upsert target. A change of such a column deletes
    /// the row under its old key. `verify` and repairs still identify rows by the source's key. Names that are in the
    /// key already are skipped.
    ///
    /// # Errors
    /// A column does not exist or has no stable value.
    pub(crate) fn with_extra_key(self, names: &[String]) -> Result<Self, String> {
        if names.is_empty() {
            return Ok(self);
        }

        let mut shape = self.to_shape();
        for name in names {
            let at = shape.schema.columns.iter().position(|column| column.name.to_lowercase() == name.to_lowercase());
            let at = at.ok_or_else(|| format!("the target has no column \"{name}\""))?;
            if shape.schema.key.contains(&at) {
                continue;
            }
            if shape.origins.get(at).is_some_and(Origin::is_volatile) {
                return Err(format!("column \"{name}\" depends on the time of the change, so it cannot be in the key"));
            }

            shape.schema.key.push(at);
            shape.extra_key.push(at);
        }

        Ok(if shape.extra_key.is_empty() { self } else { Self::shaped(shape) })
    }

    /// Adds a [fold](Origin::Fold) to the key for each TIMESTAMP in it. Call this before any other key column is added.
    pub(crate) fn with_folds(self) -> Self {
        let key = self.schema.key.iter().filter_map(|at| Some((*at, self.schema.columns.get(*at)?)));
        let timestamps = Vec::from_iter(key.filter(|(_, column)| values::is_timestamp(column)));
        if timestamps.is_empty() {
            return self;
        }

        let mut shape = self.to_shape();
        for (number, (at, column)) in (1..).zip(timestamps) {
            let Some(ordinal) = shape.origins.get(at).and_then(Origin::source_ordinal) else { continue };
            let name = if number == 1 { FOLD.to_owned() } else { format!("{FOLD}_{number}") };
            shape.schema.key.push(shape.schema.columns.len());
            shape.schema.columns.push(Column { name, ..column.clone() });
            shape.origins.push(Origin::Fold(ordinal));
        }
        Self::shaped(shape)
    }

    /// The folds, each with the source ordinal of its TIMESTAMP.
    pub(crate) fn folds(&self) -> impl Iterator<Item = (&Column, usize)> {
        self.shape.iter().flat_map(|shape| shape.folds())
    }

    /// Has the rows of an upsert target checked for keys that Doris cannot tell from others, if there can be any.
    pub(crate) fn check_keys(self, source: &TableSchema, has_epoch_dates: bool, report: Option<KeyReport>) -> Self {
        let check = |ordinal: &usize| {
            let ambiguity = Ambiguity::of(source.columns.get(*ordinal)?, has_epoch_dates)?;
            Some(CheckedKey {
                ordinal: *ordinal,
                name: self.schema.columns.get(self.counterpart(*ordinal)?)?.name.clone(),
                ambiguity,
            })
        };
        let checked_keys = Vec::from_iter(source.key.iter().filter_map(check));
        if checked_keys.is_empty() {
            return self;
        }
        let shaped = Self::shaped(Shape { checked_keys, key_report: report, ..self.to_shape() });
        Self { needs_shaper: true, partition: self.partition, ..shaped }
    }

    /// Adds the key column of a mirror whose source has no key.
    ///
    /// # Errors
    /// Another column has its name.
    pub(crate) fn with_row_id(&self) -> Result<Self, String> {
        let mut shape = self.to_shape();
        if shape.schema.columns.iter().any(|column| column.name.eq_ignore_ascii_case(ROW_ID)) {
            let TableSchema { database, table, .. } = &shape.schema;
            return Err(format!(
                "{database}.{table}: a mirror needs the column name {ROW_ID}. Rename or exclude that column in a [[table]] section"
            ));
        }

        let ty = ColumnType::BigInt { unsigned: false };
        shape.schema.key = vec![shape.schema.columns.len()];
        shape.schema.columns.push(Column {
            name: ROW_ID.to_owned(),
            ty,
            nullable: false,
            charset: Charset::Binary,
            collation: 63,
        });
        shape.origins.push(Origin::RowId);
        Ok(Self::shaped(shape))
    }

    /// Whether the target is the mirror of a table without a key.
    pub(crate) const fn has_row_id(&self) -> bool {
        self.has_row_id
    }

    pub(crate) fn partitioned(self, partition: Option<(usize, Period)>) -> Self {
        Self { partition, ..self }
    }

    pub(crate) fn tolerate_faults(&mut self) {
        if let Some(shape) = &mut self.shape {
            Arc::make_mut(shape).tolerates_faults = true;
        }
    }

    pub(crate) fn is_collated(&self) -> bool {
        self.shape.as_ref().is_some_and(|shape| shape.collated_formulas().next().is_some())
    }

    /// Sets [`Shape::has_bytewise_rows`].
    pub(crate) fn expect_bytewise_rows(&mut self) {
        if let Some(shape) = &mut self.shape {
            Arc::make_mut(shape).has_bytewise_rows = true;
        }
    }

    /// The name of the partition column, and the period.
    pub(crate) fn partition_by(&self) -> Option<(String, Period)> {
        self.partition.and_then(|(at, period)| Some((self.schema.columns.get(at)?.name.clone(), period)))
    }

    /// The target's shape, even if it only copies columns.
    pub(crate) fn to_shape(&self) -> Shape {
        let copied = (0..).filter(|at| self.ordinal(*at).is_some()).take(self.schema.columns.len());
        self.shape.as_deref().cloned().unwrap_or_else(|| Shape::copying(self.schema.clone(), copied))
    }

    /// The shape, if the target has shape settings or extra key columns.
    pub(crate) const fn shape(&self) -> Option<&Arc<Shape>> {
        self.shape.as_ref()
    }

    /// The shape, if source rows must pass through a [`Shaper`](shaper::Shaper) before [`apply`](Self::apply).
    #[inline]
    pub(crate) fn for_shaper(&self) -> Option<&Arc<Shape>> {
        self.shape.as_ref().filter(|_| self.needs_shaper)
    }

    /// The schema of mapped rows.
    pub(crate) const fn schema(&self) -> &TableSchema {
        &self.schema
    }

    /// Where a copied column of the source is in [`schema`](Self::schema).
    #[inline]
    pub(crate) fn ordinal(&self, source: usize) -> Option<usize> {
        let Some(ordinals) = &self.ordinals else { return Some(source) };
        ordinals.get(source).copied().unwrap_or_else(|| source.checked_sub(SHAPED))
    }

    /// Where a copied or replaced column of the source is in [`schema`](Self::schema).
    pub(crate) fn counterpart(&self, source: usize) -> Option<usize> {
        let Some(shape) = &self.shape else { return self.ordinal(source) };
        shape.origins.iter().position(|origin| origin.source_ordinal() == Some(source))
    }

    /// Whether a column of the source's key is hashed, so that the key in Doris does not tell the source's.
    pub(crate) fn has_hashed_key(&self) -> bool {
        self.shape.as_ref().is_some_and(|shape| shape.hashed_keys().next().is_some())
    }

    /// Maps a source row to a target row.
    #[inline]
    pub(crate) fn apply<R>(&self, row: R) -> MappedRow<'_, R> {
        MappedRow { row, mapping: self }
    }

    /// Returns the target ordinal of each copied source column.
    #[inline]
    pub(crate) fn ordinals(&self) -> Ordinals<'_> {
        self.ordinals.as_deref()
    }

    #[inline]
    fn map<'a>(&self, (ordinal, value): (usize, ColumnValue<'a>)) -> Option<(usize, ColumnValue<'a>)> {
        Some((self.ordinal(ordinal)?, value))
    }

    /// Makes the mapping ignore trailing values beyond the columns of the source's `schema`.
    pub(crate) fn bounded(mut self, schema: &TableSchema) -> Self {
        self.ordinals.get_or_insert_with(|| (0..schema.columns.len()).map(Some).collect());
        self
    }
}

/// The values of a mapped row. Only [`RowMapping::apply`] makes one.
#[derive(Clone)]
pub(crate) struct MappedRow<'m, R> {
    row: R,
    mapping: &'m RowMapping,
}

impl<'a, R: Iterator<Item = (usize, ColumnValue<'a>)>> Iterator for MappedRow<'_, R> {
    type Item = (usize, ColumnValue<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.mapping.ordinals.is_none() {
            return self.row.next();
        }
        self.row.find_map(|value| self.mapping.map(value))
    }

    /// Delegates to the row's `fold`, which is much faster than repeated calls of `next`.
    fn fold<B, F: FnMut(B, Self::Item) -> B>(self, init: B, mut f: F) -> B {
        if self.mapping.ordinals.is_none() {
            return self.row.fold(init, f);
        }
        self.row.fold(init, |folded, value| match self.mapping.map(value) {
            Some(mapped) => f(folded, mapped),
            None => folded,
        })
    }
}

/// Finds excluded columns that exist in the Doris table. Each loaded row would lose its values in them.
pub(crate) fn excluded_there(
    schema: &TableSchema,
    excluded: &[usize],
    omitted: &[String],
    plan: &TargetTable,
    found: &FoundTable,
) -> Vec<String> {
    let names = excluded.iter().filter_map(|i| schema.columns.get(*i)).map(|column| column.name.as_str());
    // A renamed or computed column may have taken the name.
    let names = names.filter(|name| !plan.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
    let there = names.filter(|name| found.table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
    let difference = |name: &str| {
        let why = if omitted.iter().any(|column| column == name) {
            "omitted because the binlog has no reliable values for it"
        } else {
            "excluded"
        };
        format!("column `{name}` is {why}, but exists in the Doris table")
    };
    there.map(difference).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excluded_columns_are_not_shown() {
        use millstream_binlog::{Charset, Column, ColumnType};
        let column = |name: &str| Column {
            name: name.to_owned(),
            ty: ColumnType::Int { unsigned: false },
            nullable: true,
            charset: Charset::Binary,
            collation: 63,
        };
        let columns = ["a", "b", "c", "d"].map(column).to_vec();
        let schema = TableSchema { database: "d".to_owned(), table: "t".to_owned(), columns, key: vec![3, 1] };
        let row = [0, 1, 2, 3].map(|i| (i, ColumnValue::Int(10))).into_iter();
        for (excluded, names, key, ordinals) in [
            (&[][..], "abcd", [3, 1], &[0, 1, 2, 3][..]),
            (&[0], "bcd", [2, 0], &[0, 1, 2]),
            (&[0, 2], "bd", [1, 0], &[0, 1]),
        ] {
            let shown = RowMapping::new(&schema, excluded);
            assert_eq!(shown.schema.columns.iter().map(|c| c.name.as_str()).collect::<String>(), names);
            assert_eq!(shown.schema.key, key);
            let values = shown.apply(row.clone());
            let folded = values.clone().fold(Vec::new(), |all, (i, _)| [all, vec![i]].concat());
            assert_eq!(folded, ordinals);
            assert_eq!(values.map(|(i, _)| i).collect::<Vec<_>>(), ordinals);
        }
    }
}
