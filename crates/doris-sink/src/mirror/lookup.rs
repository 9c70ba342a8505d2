//! Builds the query that finds the rows of some deletes.
//!
//! It has one `IN` list for each suitable column. Doris can skip data with those, but they also match other combinations
//! of the values. Only the hash of a returned row decides whether it is equal.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::compared::{ComparedColumn, digest, hash_of_row};
use super::lines::Line;
use crate::error::SinkError;
use crate::table::{ROW_ID, quote_name};
use crate::types::DorisType;
use crate::verify::{KeyPart, Session};

/// The size above which a query gets no further list.
const MAX_CONDITION_BYTES: usize = 128 << 10;
/// A longer text is looked up by its MD5.
const MAX_LITERAL_BYTES: usize = 100;

/// The values that the wanted rows have in one column.
#[derive(Debug, Default)]
struct Values {
    literals: BTreeSet<String>,
    /// The MD5 of each text that is long, or is not printable ASCII.
    digests: BTreeSet<String>,
    has_null: bool,
}

impl Values {
    fn add(&mut self, doris_type: DorisType, text: Option<&[u8]>) {
        let Some(text) = text else {
            self.has_null = true;
            return;
        };

        let is_plain =
            text.len() <= MAX_LITERAL_BYTES && text.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\');
        if !is_plain {
            self.digests.insert(format!("'{}'", digest(text)));
            return;
        }

        let text = String::from_utf8_lossy(text).into_owned();
        let part = if is_quoted(doris_type) { KeyPart::Text(text) } else { KeyPart::Number(text) };
        self.literals.extend(part.literal());
    }

    fn count(&self) -> usize {
        self.literals.len().saturating_add(self.digests.len())
    }

    fn condition(&self, column: &str) -> String {
        let name = quote_name(column);
        let list = |values: &BTreeSet<String>| Vec::from_iter(values.iter().map(String::as_str)).join(",");

        let mut terms = Vec::new();
        if !self.literals.is_empty() {
            terms.push(format!("{name} IN ({})", list(&self.literals)));
        }
        if !self.digests.is_empty() {
            terms.push(format!("MD5({name}) IN ({})", list(&self.digests)));
        }
        if self.has_null {
            terms.push(format!("{name} IS NULL"));
        }
        format!("({})", terms.join(" OR "))
    }
}

const fn is_quoted(doris_type: DorisType) -> bool {
    use DorisType::{Char, Date, DateTime, String, VarChar};
    matches!(doris_type, Date | DateTime { .. } | Char(_) | VarChar(_) | String)
}

/// The search for the rows of some deletes.
#[derive(Debug)]
pub struct Lookup {
    columns: Vec<ComparedColumn>,
    /// By column. `None` if equal values can have different literals.
    values: Vec<Option<Values>>,
    rows: BTreeSet<u128>,
}

impl Lookup {
    pub(super) fn new(columns: &[ComparedColumn]) -> Self {
        let values = columns.iter().map(|column| column.has_one_spelling().then(Values::default)).collect();
        Self { columns: columns.to_vec(), values, rows: BTreeSet::new() }
    }

    /// The hashes of the wanted rows.
    pub(super) const fn rows(&self) -> &BTreeSet<u128> {
        &self.rows
    }

    pub(super) fn add(&mut self, row: u128, line: &Line<'_>) {
        if !self.rows.insert(row) {
            return;
        }

        let mut near = 0;
        for (column, values) in self.columns.iter().zip(&mut self.values) {
            if let Some(values) = values {
                values.add(column.doris_type, line.value(&column.name, &mut near));
            }
        }
    }

    pub(super) fn sql(&self, table: &str, after: i64, limit: usize) -> String {
        let id = quote_name(ROW_ID);
        let lists = self.columns.iter().zip(&self.values);
        let mut lists = Vec::from_iter(lists.filter_map(|(column, values)| Some((column, values.as_ref()?))));
        // A column with many different values is likely to exclude many rows.
        lists.sort_by_key(|(_, values)| Reverse(values.count()));

        let mut condition = format!("{id} > {after}");
        for (column, values) in lists {
            if condition.len() < MAX_CONDITION_BYTES {
                condition.push_str(" AND ");
                condition.push_str(&values.condition(&column.name));
            }
        }

        let selected =
            Vec::from_iter([id.clone()].into_iter().chain(self.columns.iter().map(ComparedColumn::expression)));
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
