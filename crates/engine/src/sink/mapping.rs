//! Maps the rows of a source table to the rows of its targets. Every row passes through this module, whichever path it
//! takes into a load.

use std::sync::Arc;

use millstream_binlog::{ColumnValue, TableSchema};
use millstream_doris_sink::table::FoundTable;

/// A source table without its excluded columns, as targets know it.
#[derive(Clone, Debug)]
pub(crate) struct RowMapping {
    schema: TableSchema,
    /// By source ordinal; `None`: nothing is excluded and ordinals are the same.
    ordinals: Option<Arc<[Option<usize>]>>,
    /// A column whose values become empty. It stands for a mapping that is no mere projection.
    #[cfg(test)]
    pub(crate) blanked: Option<usize>,
}

/// Where each column of the source is among those of the target, if not at the same place.
pub(crate) type Ordinals<'m> = Option<&'m [Option<usize>]>;

impl RowMapping {
    /// `excluded` are ordinals in ascending order, none of them of the key.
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
        Self {
            schema,
            ordinals,
            #[cfg(test)]
            blanked: None,
        }
    }

    /// The table as targets know it.
    pub(crate) const fn schema(&self) -> &TableSchema {
        &self.schema
    }

    /// Where a column of the source is in [`schema`](Self::schema).
    pub(crate) fn ordinal(&self, source: usize) -> Option<usize> {
        self.ordinals.as_ref().map_or(Some(source), |ordinals| *ordinals.get(source)?)
    }

    /// A row as targets know it.
    #[inline]
    pub(crate) fn apply<R>(&self, row: R) -> MappedRow<'_, R> {
        MappedRow { row, mapping: self }
    }

    /// The mapping as a choice of columns, if it is no more than that. Only then may rows be encoded straight from the binlog's bytes.
    #[inline]
    #[cfg_attr(
        not(test),
        allow(clippy::unnecessary_wraps, reason = "callers must be ready for a mapping that changes values")
    )]
    pub(crate) fn as_ordinals(&self) -> Option<Ordinals<'_>> {
        #[cfg(test)]
        if self.blanked.is_some() {
            return None;
        }
        Some(self.ordinals.as_deref())
    }

    #[inline]
    fn map<'a>(&self, (ordinal, value): (usize, ColumnValue<'a>)) -> Option<(usize, ColumnValue<'a>)> {
        #[cfg(test)]
        let value = if self.blanked == Some(ordinal) { ColumnValue::Bytes(b"") } else { value };
        Some((self.ordinal(ordinal)?, value))
    }

    /// The same for rows that may have values behind those of `schema`, the source's, which are not shown.
    pub(crate) fn bounded(mut self, schema: &TableSchema) -> Self {
        self.ordinals.get_or_insert_with(|| (0..schema.columns.len()).map(Some).collect());
        self
    }
}

/// The values of a row as targets know it. Only [`RowMapping::apply`] makes one.
#[derive(Clone)]
pub(crate) struct MappedRow<'m, R> {
    row: R,
    mapping: &'m RowMapping,
}

impl<'a, R: Iterator<Item = (usize, ColumnValue<'a>)>> Iterator for MappedRow<'_, R> {
    type Item = (usize, ColumnValue<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        if matches!(self.mapping.as_ordinals(), Some(None)) {
            return self.row.next();
        }
        self.row.find_map(|value| self.mapping.map(value))
    }

    /// As the row does it, which is much faster than one value after the other.
    fn fold<B, F: FnMut(B, Self::Item) -> B>(self, init: B, mut f: F) -> B {
        if matches!(self.mapping.as_ordinals(), Some(None)) {
            return self.row.fold(init, f);
        }
        self.row.fold(init, |folded, value| match self.mapping.map(value) {
            Some(mapped) => f(folded, mapped),
            None => folded,
        })
    }
}

/// Columns that no target gets, and this one has: they would lose their values row by row.
pub(crate) fn excluded_there(schema: &TableSchema, excluded: &[usize], found: &FoundTable) -> Vec<String> {
    let names = excluded.iter().filter_map(|i| schema.columns.get(*i)).map(|column| column.name.as_str());
    let there = names.filter(|name| found.table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
    there.map(|name| format!("column `{name}` is excluded, but exists in the Doris table")).collect()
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
