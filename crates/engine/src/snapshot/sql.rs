//! Builds the SQL statements of a snapshot. Each scans a key range in key order, which a test checks with EXPLAIN on a
//! real server. Row constructors and ranges of ENUM or SET do not produce range scans, so composite comparisons are
//! expanded and ENUM and SET ranges are sent as lists of numbers.

use core::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use millstream_binlog::{ColumnType, TableSchema};

use crate::key::Key;
use crate::key::{KeyCodec, KeyError, KeyValue};
pub use crate::schema::ident::quoted;
use crate::snapshot::split::{before, between, probes};

/// Builds the statements for one table. Bounds must be keys encoded by the same codec.
#[derive(Clone, Debug)]
pub struct TableSql {
    table: String,
    index: String,
    /// The select list: every column in ordinal order, then the collation weights of the key's text columns.
    columns: Vec<String>,
    key: Vec<String>,
    ascending: String,
    descending: String,
    /// The select list for key lookups: the key columns, then their collation weights.
    selected_key: String,
    codec: KeyCodec,
    /// An SQL condition that rows must match.
    filter: Option<String>,
    /// A chunk scans up to `2^stride` times its row limit. This grows when few rows match the filter.
    stride: Arc<AtomicU32>,
}

/// The maximum stride, which keeps a chunk's query within seconds.
const MAX_STRIDE: u32 = 6;

/// An index lookup that finds an existing key near an interpolated split point.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dive {
    /// Selects the key columns of at most one row: the smallest key at or above the point, within the bounds.
    pub sql: String,
}

impl TableSql {
    /// Creates the statements for `table`. `codec` encodes its primary key, or the unique index named `index`.
    #[must_use]
    pub fn new(table: &TableSchema, codec: &KeyCodec, index: Option<&str>) -> Self {
        let key: Vec<String> = codec.names().map(quoted).collect();
        let descending: Vec<String> = key.iter().map(|k| format!("{k} DESC")).collect();
        let of_key = codec.ordinals().filter_map(|i| table.columns.get(i));
        let weighed = codec.weighed().filter_map(|w| table.columns.get(w.ordinal));
        let weights: Vec<String> = weighed.map(|c| format!("WEIGHT_STRING({})", quoted(&c.name))).collect();
        let with_weights = |mut list: Vec<String>| {
            list.extend(weights.iter().cloned());
            list
        };
        let selected_key = with_weights(of_key.map(|c| selected(&c.name, &c.ty)).collect());
        let columns = with_weights(table.columns.iter().map(|c| selected(&c.name, &c.ty)).collect());
        Self {
            table: format!("{}.{}", quoted(&table.database), quoted(&table.table)),
            index: quoted(index.unwrap_or("PRIMARY")),
            columns,
            ascending: key.join(", "),
            descending: descending.join(", "),
            key,
            selected_key: selected_key.join(", "),
            codec: codec.clone(),
            filter: None,
            stride: Arc::default(),
        }
    }

    /// Restricts the statements to rows that match `filter`, an SQL condition.
    #[must_use]
    pub fn filtered(self, filter: Option<&str>) -> Self {
        Self { filter: filter.map(str::to_owned), ..self }
    }

    /// Returns unfiltered statements with extra columns: the server's UTF-8 text of each `converted` column and, if
    /// there is a filter, 1 for a row that passes it.
    pub(crate) fn for_verification<'n>(&self, converted: impl Iterator<Item = &'n str>) -> Self {
        let texts = converted.map(|name| format!("CONVERT({} USING utf8mb4)", quoted(name)));
        let mark = self.filter.as_deref().map(|filter| format!("{} IS TRUE", condition(filter)));
        let columns = self.columns.iter().cloned().chain(texts).chain(mark).collect();
        Self { columns, filter: None, stride: Arc::default(), ..self.clone() }
    }

    /// Selects NULL instead of the columns with these ordinals.
    #[must_use]
    pub fn without(mut self, ordinals: &[usize]) -> Self {
        for ordinal in ordinals {
            if let Some(column) = self.columns.get_mut(*ordinal) {
                "NULL".clone_into(column);
            }
        }
        self
    }

    /// Selects up to `limit` rows of (low, high] in key order. The result has all columns in ordinal order, with ENUM
    /// and SET as numbers, followed by the weights of the key's text columns. A bound of `None` leaves that side open.
    ///
    /// # Errors
    /// A bound that is not a key of this table.
    pub fn chunk(&self, low: Option<&Key>, high: Option<&Key>, limit: u64) -> Result<String, KeyError> {
        let Self { table, index, ascending, .. } = self;
        let columns = self.columns.join(", ");
        let range = self.range(low, high)?;
        let range = match (&self.filter, range.strip_prefix(" WHERE ")) {
            (None, _) => range,
            (Some(filter), None) => format!(" WHERE {}", condition(filter)),
            (Some(filter), Some(range)) => format!(" WHERE ({range}) AND {}", condition(filter)),
        };
        Ok(format!("SELECT {columns} FROM {table} FORCE INDEX ({index}){range} ORDER BY {ascending} LIMIT {limit}"))
    }

    /// For a filtered table, selects the key at which a chunk of `limit` rows starting after `low` must end. Without
    /// this bound, a filter that matches few rows would make the server scan the rest of the table in one statement.
    ///
    /// # Errors
    /// A bound that is not a key of this table.
    pub fn end_of_chunk(&self, low: Option<&Key>, high: Option<&Key>, limit: u64) -> Result<Option<String>, KeyError> {
        if self.filter.is_none() {
            return Ok(None);
        }
        let Self { table, index, selected_key, ascending, .. } = self;
        let range = self.range(low, high)?;
        let stride = limit.saturating_mul(1 << self.stride.load(Ordering::Relaxed).min(MAX_STRIDE));
        Ok(Some(format!(
            "SELECT {selected_key} FROM {table} FORCE INDEX ({index}){range} ORDER BY {ascending} LIMIT {stride}, 1"
        )))
    }

    /// Reports that a chunk of `limit` rows returned `rows`, and adjusts how many rows the next chunk scans.
    pub fn found(&self, rows: u64, limit: u64) {
        let stride = self.stride.load(Ordering::Relaxed);
        let next = if rows < limit / 4 {
            stride.saturating_add(1)
        } else {
            stride.saturating_sub(u32::from(rows > limit / 2))
        };
        self.stride.store(next.min(MAX_STRIDE), Ordering::Relaxed);
    }

    /// Whether the table has a row filter.
    #[must_use]
    pub const fn is_filtered(&self) -> bool {
        self.filter.is_some()
    }

    /// Selects all rows, in no particular order.
    #[must_use]
    pub fn whole(&self) -> String {
        let condition = self.filter.as_deref().map_or_else(String::new, |f| format!(" WHERE {}", condition(f)));
        format!("SELECT {} FROM {}{condition}", self.columns.join(", "), self.table)
    }

    /// Returns the statement of the full table scan with `LIMIT 0`.
    #[must_use]
    pub fn none(&self) -> String {
        format!("{} LIMIT 0", self.whole())
    }

    /// Returns the quoted table name.
    #[must_use]
    pub fn table(&self) -> &str {
        &self.table
    }

    /// Selects the key columns of the first row, followed by the weights of its text columns.
    #[must_use]
    pub fn first(&self) -> String {
        let Self { table, index, selected_key, ascending, .. } = self;
        format!("SELECT {selected_key} FROM {table} FORCE INDEX ({index}) ORDER BY {ascending} LIMIT 1")
    }

    /// Selects the key columns of the last row, followed by the weights of its text columns.
    #[must_use]
    pub fn last(&self) -> String {
        let Self { table, index, selected_key, descending, .. } = self;
        format!("SELECT {selected_key} FROM {table} FORCE INDEX ({index}) ORDER BY {descending} LIMIT 1")
    }

    /// Returns statements that find keys to split (low, high] into about `parts` equal intervals.
    ///
    /// It interpolates in the first key column in which the bounds differ. Only the server knows the order of text, so
    /// for text it tries each letter and digit after the common prefix, which may give more statements than `parts`.
    /// The results are real keys; duplicates and keys at or above `high` split nothing.
    ///
    /// # Errors
    /// A bound that is not a key of this table.
    pub fn dives(&self, low: &Key, high: &Key, parts: usize) -> Result<Vec<Dive>, KeyError> {
        let Self { table, index, selected_key, ascending, key, .. } = self;
        let (low_values, high_values) = (self.codec.decode(low)?, self.codec.decode(high)?);
        let literals = self.codec.literals(low)?;
        let Some(at) = low_values.iter().zip(&high_values).position(|(a, b)| a != b) else { return Ok(Vec::new()) };
        let (Some(from), Some(to), Some(column)) = (low_values.get(at), high_values.get(at), key.get(at)) else {
            return Ok(Vec::new());
        };
        let mut prefix = String::new();
        for (k, literal) in key.iter().zip(&literals).take(at) {
            // Writing to a String cannot fail.
            write!(prefix, "{k} = {literal} AND ").unwrap_or_default();
        }
        let greatest = self.codec.greatest_listed().nth(at).flatten();
        let text = matches!(from, KeyValue::Text { .. });
        let points: Vec<KeyValue> =
            if text { probes(from, to) } else { (1..parts).filter_map(|i| between(from, to, i, parts)).collect() };
        Ok(points
            .into_iter()
            .filter_map(|point| {
                let from = match greatest {
                    // For an ENUM or SET, `>= n` is expressed as `> n - 1`.
                    Some(_) => comparison(column, &before(&point)?, Side::Above, true, greatest)?,
                    None => format!("{column} >= {}", crate::key::literal(&point)),
                };
                Some(Dive {
                    sql: format!(
                        "SELECT {selected_key} FROM {table} FORCE INDEX ({index}) WHERE {prefix}{from} ORDER BY {ascending} \
                         LIMIT 1"
                    ),
                })
            })
            .collect())
    }

    /// Returns the statement that counts the rows of (low, high], without the leading `SELECT` keyword.
    pub(crate) fn count(&self, low: Option<&Key>, high: Option<&Key>) -> Result<String, KeyError> {
        Ok(format!("COUNT(*) FROM {}{}", self.table, self.range(low, high)?))
    }

    fn range(&self, low: Option<&Key>, high: Option<&Key>) -> Result<String, KeyError> {
        let above = low.map(|key| self.codec.decode(key)).transpose()?.map(|low| self.compared(&low, Side::Above));
        let below = high.map(|key| self.codec.decode(key)).transpose()?.map(|high| self.compared(&high, Side::UpTo));
        Ok(match (above, below) {
            (None, None) => String::new(),
            (Some(one), None) | (None, Some(one)) => format!(" WHERE {one}"),
            (Some(above), Some(below)) => format!(" WHERE ({above}) AND ({below})"),
        })
    }

    /// `(a, b) > (1, 2)` as `a > 1 OR (a = 1 AND b > 2)`, and `(a, b) <= (1, 2)` likewise.
    fn compared(&self, bound: &[KeyValue], side: Side) -> String {
        let mut terms: Vec<String> = Vec::new();
        let mut equal = String::new();
        let listed = self.codec.greatest_listed();
        for (i, ((column, value), greatest)) in self.key.iter().zip(bound).zip(listed).enumerate() {
            let last = i.saturating_add(1) == self.key.len();
            if let Some(term) = comparison(column, value, side, last, greatest) {
                terms.push(if i == 0 { term } else { format!("({equal}{term})") });
            }
            // Writing to a String cannot fail.
            write!(equal, "{column} = {} AND ", crate::key::literal(value)).unwrap_or_default();
        }
        if terms.is_empty() { "FALSE".to_owned() } else { terms.join(" OR ") }
    }
}

/// Parenthesizes a user's condition. The newline keeps a trailing comment from swallowing the closing parenthesis.
pub(crate) fn condition(text: &str) -> String {
    format!("({text}\n)")
}

/// Whether a condition selects the keys above a bound, or the keys up to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Above,
    UpTo,
}

/// Compares one column with its part of a bound. Only the last part of an upper bound is inclusive. `None` if no value
/// can match.
fn comparison(column: &str, value: &KeyValue, side: Side, last: bool, greatest: Option<u64>) -> Option<String> {
    let at = match value {
        KeyValue::Enum(v) => Some(u64::from(*v)),
        KeyValue::Set(v) => Some(*v),
        _ => None,
    };
    let (Some(at), Some(greatest)) = (at, greatest) else {
        let op = match (side, last) {
            (Side::Above, _) => ">",
            (Side::UpTo, false) => "<",
            (Side::UpTo, true) => "<=",
        };
        return Some(format!("{column} {op} {}", crate::key::literal(value)));
    };
    let (first, end) = match (side, last) {
        (Side::Above, _) => (at.checked_add(1)?, greatest),
        (Side::UpTo, false) => (0, at.checked_sub(1)?),
        (Side::UpTo, true) => (0, at),
    };
    let mut numbers = (first..=end).map(|n| n.to_string());
    let mut list = numbers.next()?;
    for n in numbers {
        list.push(',');
        list.push_str(&n);
    }
    Some(format!("{column} IN ({list})"))
}

/// Returns a column's expression in the select list. ENUM and SET are selected as numbers, because mapping a label back
/// would require the server's exact spelling of it.
fn selected(name: &str, ty: &ColumnType) -> String {
    match ty {
        ColumnType::Enum { .. } | ColumnType::Set { .. } => format!("CAST({} AS UNSIGNED)", quoted(name)),
        _ => quoted(name),
    }
}

#[cfg(test)]
mod tests {
    use millstream_binlog::{Charset, Column, ColumnValue};

    use super::*;

    fn column(name: &str, ty: ColumnType) -> Column {
        Column { name: name.to_owned(), ty, nullable: false, charset: Charset::Binary, collation: 63 }
    }

    fn table(key: Vec<usize>) -> (TableSchema, KeyCodec) {
        let schema = TableSchema {
            database: "my`db".to_owned(),
            table: "t".to_owned(),
            columns: vec![
                column("a", ColumnType::Int { unsigned: false }),
                column("b", ColumnType::VarBinary { max_bytes: 16 }),
                column("c", ColumnType::TinyInt { unsigned: true }),
                column("e", ColumnType::Enum { labels: ["x", "y", "z"].map(str::to_owned).into(), bytes: 1 }),
            ],
            key,
        };
        let codec = KeyCodec::new(&schema, &crate::key::Collations::default()).unwrap();
        (schema, codec)
    }

    fn key(codec: &KeyCodec, values: &[ColumnValue<'_>]) -> Key {
        let mut out = Vec::new();
        codec.encode_parts(values.iter().copied(), &mut out).unwrap();
        out.into()
    }

    #[test]
    fn single_column_key_uses_simple_range_conditions() {
        let (schema, codec) = table(vec![0]);
        let sql = TableSql::new(&schema, &codec, None);
        let low = key(&codec, &[ColumnValue::Int(-5)]);
        let high = key(&codec, &[ColumnValue::Int(7)]);
        let list = "SELECT `a`, `b`, `c`, CAST(`e` AS UNSIGNED) FROM `my``db`.`t` FORCE INDEX (`PRIMARY`)";
        let order = "ORDER BY `a` LIMIT 10";
        for (low, high, condition) in [
            (None, None, ""),
            (Some(&low), None, " WHERE `a` > -5"),
            (None, Some(&high), " WHERE `a` <= 7"),
            (Some(&low), Some(&high), " WHERE (`a` > -5) AND (`a` <= 7)"),
        ] {
            let got = sql.chunk(low, high, 10).unwrap();
            assert_eq!(got, format!("{list}{condition} {order}"));
        }
        assert!(sql.chunk(Some(&b"x"[..].into()), None, 1).is_err());
        let less = sql.clone().without(&[1, 3]).chunk(None, None, 10).unwrap();
        assert!(less.starts_with("SELECT `a`, NULL, `c`, NULL FROM"), "{less}");
        let filtered = sql.filtered(Some("c = 1 OR c = 2 -- two"));
        for (low, where_) in [(None, "("), (Some(&low), "(`a` > -5) AND (")] {
            let got = filtered.chunk(low, None, 10).unwrap();
            assert_eq!(got, format!("{list} WHERE {where_}c = 1 OR c = 2 -- two\n) {order}"));
        }
    }

    #[test]
    fn composite_comparisons_are_expanded() {
        let (schema, codec) = table(vec![2, 1, 0]);
        let sql = TableSql::new(&schema, &codec, None);
        let bound = key(&codec, &[ColumnValue::UInt(1), ColumnValue::Bytes(b"\x02"), ColumnValue::Int(3)]);
        assert!(sql.chunk(Some(&bound), None, 1).unwrap().contains(
            " WHERE `c` > 1 OR (`c` = 1 AND `b` > X'02') OR (`c` = 1 AND `b` = X'02' AND `a` > 3) ORDER BY `c`, `b`, `a`"
        ));
        assert!(
            sql.chunk(None, Some(&bound), 1)
                .unwrap()
                .contains(" WHERE `c` < 1 OR (`c` = 1 AND `b` < X'02') OR (`c` = 1 AND `b` = X'02' AND `a` <= 3) ")
        );
        assert!(sql.last().ends_with("ORDER BY `c` DESC, `b` DESC, `a` DESC LIMIT 1"));
        assert!(sql.first().starts_with("SELECT `c`, `b`, `a` FROM"));
    }

    #[test]
    fn ranges_of_an_enum_are_lists() {
        let (schema, codec) = table(vec![2, 3, 0]);
        let sql = TableSql::new(&schema, &codec, None);
        let bound = |e| key(&codec, &[ColumnValue::UInt(1), ColumnValue::Enum(e), ColumnValue::Int(3)]);
        let of = |low: Option<u16>, high: Option<u16>| {
            let (low, high) = (low.map(bound), high.map(bound));
            let text = sql.chunk(low.as_ref(), high.as_ref(), 1).unwrap();
            text.split(" WHERE ").nth(1).unwrap().split(" ORDER").next().unwrap().to_owned()
        };
        assert_eq!(of(Some(0), None), "`c` > 1 OR (`c` = 1 AND `e` IN (1,2,3)) OR (`c` = 1 AND `e` = 0 AND `a` > 3)");
        assert_eq!(of(Some(3), None), "`c` > 1 OR (`c` = 1 AND `e` = 3 AND `a` > 3)");
        assert_eq!(of(None, Some(2)), "`c` < 1 OR (`c` = 1 AND `e` IN (0,1)) OR (`c` = 1 AND `e` = 2 AND `a` <= 3)");
        assert_eq!(of(None, Some(0)), "`c` < 1 OR (`c` = 1 AND `e` = 0 AND `a` <= 3)");
        let (schema, codec) = table(vec![3]);
        let sql = TableSql::new(&schema, &codec, None);
        let last = key(&codec, &[ColumnValue::Enum(3)]);
        assert!(sql.chunk(Some(&last), None, 1).unwrap().contains(" WHERE FALSE ORDER BY `e`"));
        assert!(sql.chunk(None, Some(&last), 1).unwrap().contains(" WHERE `e` IN (0,1,2,3) ORDER"));
        assert!(sql.first().starts_with("SELECT CAST(`e` AS UNSIGNED) FROM"));
    }

    #[test]
    fn dives_interpolate_in_the_first_differing_column() {
        let (schema, codec) = table(vec![0, 1]);
        let sql = TableSql::new(&schema, &codec, None);
        let at = |a: i64, b: &[u8]| key(&codec, &[ColumnValue::Int(a), ColumnValue::Bytes(b)]);
        let points = |low: &Key, high: &Key, parts| -> Vec<String> {
            let dives = sql.dives(low, high, parts).unwrap();
            let part = |d: &Dive| d.sql.split(" WHERE ").nth(1).unwrap().split(" ORDER").next().unwrap().to_owned();
            dives.iter().map(part).collect()
        };
        assert_eq!(points(&at(-100, b""), &at(100, b"z"), 4), ["`a` >= -50", "`a` >= 0", "`a` >= 50"]);
        assert_eq!(points(&at(i64::from(i32::MIN), b""), &at(i64::from(i32::MAX), b""), 2), ["`a` >= -1"]);
        assert_eq!(points(&at(1, b"\x10\x00"), &at(1, b"\x10\x80"), 2), ["`a` = 1 AND `b` >= X'1040'"]);
        assert_eq!(points(&at(1, b"a"), &at(1, b"a"), 2), Vec::<String>::new());
        let extremes = between(&KeyValue::Int(i64::MIN), &KeyValue::Int(i64::MAX), 1, 2);
        assert_eq!(extremes, Some(KeyValue::Int(-1)));
        let unsigned = between(&KeyValue::UInt(0), &KeyValue::UInt(u64::MAX), 63, 64);
        assert!(matches!(unsigned, Some(KeyValue::UInt(n)) if n > u64::MAX - (u64::MAX >> 5)));
    }
}
