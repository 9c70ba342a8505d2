//! Builds the query that finds the rows of some deletes.
//!
//! It has conditions for the columns that narrow a scan most. They also match other combinations of the values, so only
//! the hash of a returned row decides whether it is equal.

use std::collections::BTreeMap;

use super::compared::{ComparedColumn, hash_of_row};
use super::condition::{Class, Condition, Values};
use super::lines::Line;
use crate::error::SinkError;
use crate::table::{ROW_ID, quote_name};
use crate::verify::Session;

/// The most column names and literals in a query's condition, which is enough for three full lists. Doris rejects an
/// expression with more than 10,000 (`expr_children_limit`), also if its own rewriting has added them.
const MAX_LEAVES: usize = 3200;
/// The size above which a query gets no further condition.
const MAX_CONDITION_BYTES: usize = 128 << 10;

/// The most conditions of one class, so that the many numbers of a wide table leave room for its texts.
const fn max_conditions(class: Class) -> usize {
    match class {
        Class::Date | Class::Number | Class::Text => 16,
        Class::Float | Class::Computed => 4,
    }
}

/// The search for the rows of some deletes.
#[derive(Debug)]
pub struct Lookup {
    columns: Vec<ComparedColumn>,
    /// By column.
    values: Vec<Values>,
    /// The hash of each wanted row, with the number of a line that has it.
    rows: BTreeMap<u128, usize>,
    /// A column that is NULL in every row that a delete may take.
    mark: Option<&'static str>,
}

impl Lookup {
    pub(super) fn new(columns: &[ComparedColumn]) -> Self {
        let values = columns.iter().map(|_| Values::default()).collect();
        Self { columns: columns.to_vec(), values, rows: BTreeMap::new(), mark: None }
    }

    /// Skips the rows that have a value in the column `mark`.
    pub const fn skip_marked(&mut self, mark: &'static str) {
        self.mark = Some(mark);
    }

    pub(super) const fn rows(&self) -> &BTreeMap<u128, usize> {
        &self.rows
    }

    pub(super) fn add(&mut self, row: u128, line: &Line<'_>) {
        if self.rows.insert(row, line.number).is_some() {
            return;
        }

        let mut near = 0;
        for (column, values) in self.columns.iter().zip(&mut self.values) {
            values.add(column, line.value(&column.name, &mut near));
        }
    }

    fn condition(&self, after: i64) -> String {
        let all = self.columns.iter().zip(&self.values).filter_map(|(column, values)| values.condition(column));
        let mut all = Vec::from_iter(all);
        all.sort_by_key(Condition::rank);

        let mut sql = format!("{} > {after}", quote_name(ROW_ID));
        sql.extend(self.mark.map(|mark| format!(" AND {} IS NULL", quote_name(mark))));
        let mut leaves = 0_usize;
        let mut counts = BTreeMap::new();
        for condition in all {
            let count = counts.entry(condition.class).or_insert(0_usize);
            let fits = leaves.saturating_add(condition.leaves) <= MAX_LEAVES && sql.len() < MAX_CONDITION_BYTES;
            if fits && *count < max_conditions(condition.class) {
                *count = count.saturating_add(1);
                leaves = leaves.saturating_add(condition.leaves);
                sql.push_str(" AND ");
                sql.push_str(&condition.sql);
            }
        }
        sql
    }

    pub(super) fn sql(&self, table: &str, after: i64, limit: usize) -> String {
        let id = quote_name(ROW_ID);
        let selected =
            Vec::from_iter([id.clone()].into_iter().chain(self.columns.iter().map(ComparedColumn::expression)));
        let condition = self.condition(after);
        format!("SELECT {} FROM {table} WHERE {condition} ORDER BY {id} LIMIT {limit}", selected.join(", "))
    }

    /// Returns the ID and the hash of the first `limit` rows above the ID `after` that may be wanted.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or rejects the query.
    pub async fn page(
        &self,
        session: &mut Session,
        database: &str,
        table: &str,
        after: i64,
        limit: usize,
    ) -> Result<Vec<(i64, u128)>, SinkError> {
        let table = format!("{}.{}", quote_name(database), quote_name(table));
        let read = |row: &[Option<&[u8]>]| {
            let (id, selected) = row.split_first()?;
            Some((str::from_utf8((*id)?).ok()?.parse().ok()?, hash_of_row(&self.columns, selected)))
        };
        session.select(&self.sql(&table, after, limit), read).await
    }
}
