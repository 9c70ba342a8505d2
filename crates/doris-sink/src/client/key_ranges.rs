//! Divides a table into key ranges, so that no statement reads all of a large table.

use super::DorisClient;
use super::copy::RowSet;
use super::fresh::Rows;
use crate::error::SinkError;
use crate::table::{ExistingColumn, quote_name};
use crate::verify::KeyPart;

/// One range of a table's keys.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct KeyRange {
    /// As SQL; `None` for the whole table.
    pub condition: Option<String>,
    /// Its last key, as SQL literals; `None` for the last range.
    pub end: Option<Vec<String>>,
}

/// Compares the key with `bound`. The first term lets Doris use its index.
fn compare(names: &[String], bound: &[String], (op, last_op): (&str, &str)) -> Option<String> {
    let pairs = Vec::from_iter(names.iter().zip(bound));
    let ((name, value), leading) = pairs.split_last()?;
    let nest =
        |rest, (name, value): &(&String, &String)| format!("({name} {op} {value} OR ({name} = {value} AND {rest}))");
    let exact = leading.iter().rev().fold(format!("{name} {last_op} {value}"), nest);
    Some(leading.first().map_or_else(|| exact.clone(), |(name, value)| format!("{name} {op}= {value} AND {exact}")))
}

fn literal(column: &ExistingColumn, text: &str) -> Option<String> {
    let is_number = ["int", "decimal", "bool"].iter().any(|word| column.type_text.to_lowercase().contains(word));
    if is_number { KeyPart::Number(text.to_owned()) } else { KeyPart::Text(text.to_owned()) }.literal()
}

impl DorisClient {
    /// The range of the next `limit` keys of the table or shard of `rows`. `after` is the end of the previous range, or empty.
    #[doc(hidden)]
    pub async fn key_range(
        &self,
        rows: RowSet<'_>,
        columns: &[ExistingColumn],
        after: &[String],
        limit: u64,
    ) -> Result<KeyRange, SinkError> {
        // A NULL would be in no range.
        let key = Vec::from_iter(columns.iter().take_while(|column| column.key && !column.nullable));
        if key.is_empty() {
            return Ok(KeyRange::default());
        }
        let names = Vec::from_iter(key.iter().map(|column| quote_name(&column.name)));
        let above = compare(&names, after, (">", ">"));
        let rest = RowSet::new((rows.database, rows.table), rows.mode, rows.shard).within(above.as_deref());
        let list = names.join(", ");
        let sql =
            format!("SELECT {list} FROM {} ORDER BY {list} LIMIT 1 OFFSET {}", rest.sql(), limit.saturating_sub(1));
        let found = self
            .sql
            .read(&format!("finding a key range of {}.{}", rows.database, rows.table), Rows::Live, &sql)
            .await?;
        let end: Option<Vec<String>> = key.iter().map(|column| literal(column, found.text(0, &column.name)?)).collect();
        let end = end.filter(|end| end != after);
        let below = end.as_ref().and_then(|end| compare(&names, end, ("<", "<=")));
        Ok(KeyRange {
            condition: above.into_iter().chain(below).reduce(|above, below| format!("{above} AND {below}")),
            end,
        })
    }
}
