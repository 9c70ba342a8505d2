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

fn both(a: Option<String>, b: Option<String>) -> Option<String> {
    a.into_iter().chain(b).reduce(|a, b| format!("{a} AND {b}"))
}

/// Growing upper bounds of the first key column, within which the `limit` keys after the literal `after` are searched.
/// Doris stops a sorted scan early only up to `topn_opt_limit_threshold` (1,024) rows, so a search without a bound may read
/// all remaining keys. The bounds do not affect which key is found.
fn windows(column: &str, type_text: &str, after: &str, limit: u64) -> Vec<String> {
    let column = quote_name(column);
    if let Ok(after) = after.parse::<i64>() {
        let spans = core::iter::successors(limit.max(1).checked_mul(2), |span| span.checked_mul(16));
        return spans
            .map_while(|span| after.checked_add_unsigned(span))
            .map(|end| format!("{column} <= {end}"))
            .collect();
    }
    let Some(text) = after.strip_prefix('\'').filter(|_| type_text.to_lowercase().contains("char")) else {
        return Vec::new();
    };
    let plain = text.bytes().take(12).take_while(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(byte)).count();
    (1..=plain).rev().filter_map(|length| text.get(..length)).map(|prefix| format!("{column} <= '{prefix}~'")).collect()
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
        let (list, what) = (names.join(", "), format!("finding a key range of {}.{}", rows.database, rows.table));
        let windows = key
            .first()
            .zip(after.first())
            .map(|(column, after)| windows(&column.name, &column.type_text, after, limit));
        let mut end: Option<Vec<String>> = None;
        for window in windows.into_iter().flatten().map(Some).chain([None]) {
            let condition = both(above.clone(), window);
            let rest = RowSet::new((rows.database, rows.table), rows.mode, rows.shard).within(condition.as_deref());
            let sql =
                format!("SELECT {list} FROM {} ORDER BY {list} LIMIT 1 OFFSET {}", rest.sql(), limit.saturating_sub(1));
            let found = self.sql.read(&what, Rows::Live, &sql).await?;
            end = key.iter().map(|column| literal(column, found.text(0, &column.name)?)).collect();
            if end.is_some() {
                break;
            }
        }
        let end = end.filter(|end| end != after);
        let below = end.as_ref().and_then(|end| compare(&names, end, ("<", "<=")));
        Ok(KeyRange { condition: both(above, below), end })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_windows_grow_from_the_previous_key() {
        assert_eq!(windows("id", "bigint", "-5", 10)[..2], ["`id` <= 15", "`id` <= 315"]);
        assert_eq!(windows("id", "varchar(9)", "'a7\\'b'", 10), ["`id` <= 'a7~'", "`id` <= 'a~'"]);
        for (ty, after) in [("bigint", "9223372036854775800"), ("date", "'2026-01-01'"), ("varchar(9)", "'订单'")] {
            assert_eq!(windows("id", ty, after, 10), [""; 0]);
        }
    }
}
