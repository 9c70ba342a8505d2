//! Builds the SQL statements of a snapshot. Each scans a key range in index order, which tests check on real
//! servers. Row constructors and ranges of ENUM or SET do not produce range scans, so composite comparisons are
//! expanded and ENUM and SET ranges are sent as lists of numbers.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use millstream_binlog::{ColumnType, TableSchema};

use crate::key::Key;
use crate::key::{KeyCodec, KeyError, KeyValue, literal};
pub use crate::schema::ident::quoted;
use crate::snapshot::index_order::IndexOrder;
use crate::snapshot::split::{between, probes};

/// Builds the statements for one table. Bounds must be keys encoded by the same codec.
#[derive(Clone, Debug)]
pub struct TableSql {
    table: String,
    index: String,
    /// The select list: every column in ordinal order, then the collation weights of the key's text columns.
    columns: Vec<String>,
    key: Vec<String>,
    /// The positions in the key of the index's descending columns, once the server was asked. They affect only speed.
    descending: Arc<OnceLock<Vec<usize>>>,
    /// Whether bounds are positions in the index instead of in key order.
    walks_index: bool,
    /// The select list for key lookups: the key columns, then their collation weights.
    selected_key: String,
    codec: KeyCodec,
    /// An SQL condition that rows must match.
    filter: Option<String>,
    /// An SQL condition that spares the snapshot rows which no target takes. Verification still reads those.
    narrowing: Option<String>,
    /// An SQL condition by which the server limits its scan itself, so that a chunk needs no end.
    within: Option<String>,
    /// A chunk scans up to `2^stride` times its row limit. This grows when few rows match the filter.
    stride: Arc<AtomicU32>,
}

/// The maximum stride, which keeps a chunk's query within seconds.
const MAX_STRIDE: u32 = 6;

/// The maximum size in bytes of a condition from [`TableSql::narrowed`], which the source parses for every chunk.
const MAX_NARROWING: usize = 64 << 10;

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
            descending: Arc::default(),
            walks_index: false,
            key,
            selected_key: selected_key.join(", "),
            codec: codec.clone(),
            filter: None,
            narrowing: None,
            within: None,
            stride: Arc::default(),
        }
    }

    /// Restricts the statements to rows that match `filter`, an SQL condition.
    #[must_use]
    pub fn filtered(self, filter: Option<&str>) -> Self {
        Self { filter: filter.map(str::to_owned), ..self }
    }

    /// Lets the snapshot skip the rows that do not match `wanted`, an SQL condition.
    pub(crate) fn narrowed(self, wanted: Option<String>) -> Self {
        // IF hides the condition from the optimizer, which would change the scan and round the literals.
        let wanted = wanted.filter(|sql| sql.len() <= MAX_NARROWING);
        Self { narrowing: wanted.map(|sql| format!("IF({sql}, 1, 0)")), ..self }
    }

    /// Reads only the rows that match `wanted`, an SQL condition on indexed columns.
    pub(crate) fn within(&self, wanted: &str) -> Self {
        Self { within: Some(format!("({wanted})")), ..self.clone() }
    }

    /// The condition for the rows that the snapshot reads.
    fn selection(&self) -> Option<String> {
        let terms = [self.filter.as_deref().map(condition), self.narrowing.clone(), self.within.clone()];
        let terms = Vec::from_iter(terms.into_iter().flatten());
        (!terms.is_empty()).then(|| terms.join(" AND "))
    }

    /// Whether the snapshot reads only some of the rows that it scans.
    pub(super) const fn skips_rows(&self) -> bool {
        self.filter.is_some() || self.narrowing.is_some()
    }

    /// Returns unfiltered statements with extra columns: the server's UTF-8 text of each `converted` column and, if
    /// there is a filter, 1 for a row that passes it. Their bounds are in index order, so chunks leave no gaps.
    pub(crate) fn for_verification<'n>(&self, converted: impl Iterator<Item = &'n str>) -> Self {
        let texts = converted.map(|name| format!("CONVERT({} USING utf8mb4)", quoted(name)));
        let mark = self.filter.as_deref().map(|filter| format!("{} IS TRUE", condition(filter)));
        let columns = self.columns.iter().cloned().chain(texts).chain(mark).collect();
        Self { columns, filter: None, narrowing: None, stride: Arc::default(), walks_index: true, ..self.clone() }
    }

    pub(crate) fn order(&self) -> IndexOrder<'_> {
        IndexOrder { codec: &self.codec, descending: self.descending.get().map_or(&[], Vec::as_slice) }
    }

    pub(super) fn knows_order(&self) -> bool {
        self.descending.get().is_some()
    }

    /// Takes the index's directions from the table's descending index columns, given by index name and column name.
    pub(super) fn set_order<'n>(&self, descending: impl Iterator<Item = (&'n str, &'n str)>) {
        let own = descending.filter(|(index, _)| quoted(index).eq_ignore_ascii_case(&self.index));
        let columns = own.filter_map(|(_, column)| self.codec.names().position(|name| name == column));
        self.descending.get_or_init(|| columns.collect());
    }

    /// Whether the rows of a chunk arrive in another order than that of its bounds.
    pub(super) fn leaves_gaps(&self) -> bool {
        !self.walks_index && !self.order().is_key_order()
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
        self.chunk_until((low, high), None, limit)
    }

    /// Like [`Self::chunk`], but the scan of the index also ends at the key `end`.
    pub(super) fn chunk_until(&self, bounds: Bounds<'_>, end: Option<&Key>, limit: u64) -> Result<String, KeyError> {
        let Self { table, index, .. } = self;
        let columns = self.columns.join(", ");
        let (range, constant) = self.range(bounds, end)?;
        let range = match (self.selection(), range.strip_prefix(" WHERE ")) {
            (None, _) => range,
            (Some(selection), None) => format!(" WHERE {selection}"),
            (Some(selection), Some(range)) => format!(" WHERE ({range}) AND {selection}"),
        };
        let order = self.order_by(constant..self.key.len(), false);
        Ok(format!("SELECT {columns} FROM {table} FORCE INDEX ({index}){range}{order} LIMIT {limit}"))
    }

    /// For a filtered table, selects the key at which a chunk of `limit` rows starting after `low` must end. Without
    /// this bound, a filter that matches few rows would make the server scan the rest of the table in one statement.
    ///
    /// # Errors
    /// A bound that is not a key of this table.
    pub fn end_of_chunk(&self, low: Option<&Key>, high: Option<&Key>, limit: u64) -> Result<Option<String>, KeyError> {
        if !self.skips_rows() {
            return Ok(None);
        }
        let stride = limit.saturating_mul(1 << self.stride.load(Ordering::Relaxed).min(MAX_STRIDE));
        let (range, constant) = self.range((low, high), None)?;
        Ok(Some(format!("{}{range}{} LIMIT {stride}, 1", self.keys(), self.order_by(constant..self.key.len(), false))))
    }

    /// Whether the index scans a range from its high end.
    pub(super) fn starts_high(&self, bounds: Bounds<'_>) -> bool {
        self.leaves_gaps() && self.range(bounds, None).is_ok_and(|(_, constant)| self.order().descends(constant))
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
        let condition = self.selection().map_or_else(String::new, |selection| format!(" WHERE {selection}"));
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
        format!("{}{} LIMIT 1", self.keys(), self.order_by(0..self.key.len(), false))
    }

    /// Selects the key columns of the last row, followed by the weights of its text columns.
    #[must_use]
    pub fn last(&self) -> String {
        format!("{}{} LIMIT 1", self.keys(), self.order_by(0..self.key.len(), true))
    }

    /// The end of the run of key columns that have the same direction as `column`.
    pub(super) fn end_of_run(&self, column: usize) -> usize {
        let order = self.order();
        (column..self.key.len()).find(|i| order.descends(*i) != order.descends(column)).unwrap_or(self.key.len())
    }

    /// Selects a key that starts with `prefix`, and has the greatest values in the next [run](Self::end_of_run) of
    /// columns. `floor` (inclusive) and `below` limit the first of these columns.
    pub(super) fn greatest(&self, prefix: &[KeyValue], floor: Option<&KeyValue>, below: Option<&KeyValue>) -> String {
        let at = prefix.len();
        let mut terms = self.equal(prefix, 0);
        // A list with a single value would make the server sort.
        terms.extend(
            floor.filter(|floor| number(floor).is_none()).and_then(|floor| self.comparison(at, floor, true, true)),
        );
        terms.extend(below.map(|below| self.comparison(at, below, false, false).unwrap_or_else(|| "FALSE".to_owned())));
        let order = self.order_by(at..self.end_of_run(at), !self.order().descends(at));
        format!("{}{}{order} LIMIT 1", self.keys(), all_of(&terms))
    }

    /// Returns statements that find keys to split (low, high] into about `parts` equal intervals.
    ///
    /// It interpolates in the first key column in which the bounds differ. Only the server knows the order of text, so
    /// for text it tries many characters after the common prefix, which may give more statements than `parts`.
    /// The results are real keys; duplicates and keys at or above `high` split nothing.
    ///
    /// # Errors
    /// A bound that is not a key of this table.
    pub fn dives(&self, low: &Key, high: &Key, parts: usize) -> Result<Vec<Dive>, KeyError> {
        let dives = self.dive_clauses(low, high, parts)?;
        Ok(dives.iter().map(|clauses| Dive { sql: format!("{}{clauses} LIMIT 1", self.keys()) }).collect())
    }

    /// Selects the keys of all [`Self::dives`] in one statement. `None` if there is no dive.
    pub(super) fn split_points(&self, low: &Key, high: &Key, parts: usize) -> Result<Option<String>, KeyError> {
        let dives = self.dive_clauses(low, high, parts)?;
        Ok((!dives.is_empty()).then(|| self.first_of_each(&dives)))
    }

    /// Selects the keys that [`Self::split_points`] passes over: the nearest key on the other side of each point. If no
    /// value lies between those of the bounds, such as two tenants, selects the first and last key of each instead.
    pub(super) fn gap_edges(&self, low: &Key, high: &Key, parts: usize) -> Result<Option<String>, KeyError> {
        let Some(Interpolation { prefix, ends, points }) = self.interpolate(low, high, parts)? else { return Ok(None) };
        let at = prefix.len();
        let rest = at.saturating_add(1)..self.key.len();
        let [from, _] = &ends;

        let mut scans = Vec::new();
        // A list of ENUM or SET values can make the server sort, so only their ends are looked up.
        if number(from).is_none() {
            let order = self.order_by(at..self.key.len(), true);
            for point in &points {
                let mut terms = self.equal(&prefix, 0);
                terms.extend(self.comparison(at, point, self.order().descends(at), false));
                scans.push(format!("{}{order}", all_of(&terms)));
            }
        }

        if !rest.is_empty() && (number(from).is_some() || points.first() == Some(from)) {
            for end in ends {
                let condition = all_of(&self.equal(&[prefix.clone(), vec![end]].concat(), 0));
                scans.extend(
                    [false, true].map(|reversed| format!("{condition}{}", self.order_by(rest.clone(), reversed))),
                );
            }
        }
        Ok((!scans.is_empty()).then(|| self.first_of_each(&scans)))
    }

    /// Selects the keys of [`Self::first`] and [`Self::last`] in one statement.
    pub(super) fn ends(&self) -> String {
        self.first_of_each(&[false, true].map(|reversed| self.order_by(0..self.key.len(), reversed)))
    }

    /// Selects the first key of each scan, which is given by its WHERE and ORDER BY clauses.
    ///
    /// A UNION can change the types of its values, and a bound must be exact. So the keys are read from the table again.
    fn first_of_each(&self, scans: &[String]) -> String {
        let Self { table, index, selected_key, .. } = self;
        if let [only] = scans {
            return format!("{}{only} LIMIT 1", self.keys());
        }
        let pairs = |link, separator| {
            let pairs = self.key.iter().enumerate().map(|(i, column)| format!("{column} {link} `_ms_key_{i}`"));
            Vec::from_iter(pairs).join(separator)
        };
        let named = pairs("AS", ", ");
        let equal = pairs("=", " AND ");
        let scans =
            scans.iter().map(|scan| format!("(SELECT {named} FROM {table} FORCE INDEX ({index}){scan} LIMIT 1)"));
        let found = Vec::from_iter(scans).join(" UNION ALL ");
        format!(
            "SELECT {selected_key} FROM ({found}) `_ms_keys` STRAIGHT_JOIN {table} FORCE INDEX ({index}) ON {equal}"
        )
    }

    /// Asks for the optimizer's estimate of the rows in a range, which reads none of them.
    pub(super) fn explain(&self, bounds: Bounds<'_>) -> Result<String, KeyError> {
        Ok(format!("EXPLAIN FORMAT=TRADITIONAL {}{}", self.keys(), self.range(bounds, None)?.0))
    }

    /// Interpolates between two keys. `None` if they are equal.
    fn interpolate(&self, low: &Key, high: &Key, parts: usize) -> Result<Option<Interpolation>, KeyError> {
        let low = self.codec.decode(low)?;
        let high = self.codec.decode(high)?;
        let Some((at, (from, to))) = low.iter().zip(&high).enumerate().find(|(_, (a, b))| a != b) else {
            return Ok(None);
        };

        let text = matches!(from, KeyValue::Text { .. });
        let points: Vec<KeyValue> =
            if text { probes(from, to) } else { (1..parts).filter_map(|i| between(from, to, i, parts)).collect() };
        let prefix = low.iter().take(at).cloned().collect();
        Ok(Some(Interpolation { prefix, ends: [from.clone(), to.clone()], points }))
    }

    /// The WHERE and ORDER BY clauses of each dive.
    fn dive_clauses(&self, low: &Key, high: &Key, parts: usize) -> Result<Vec<String>, KeyError> {
        let Some(Interpolation { prefix, points, .. }) = self.interpolate(low, high, parts)? else {
            return Ok(Vec::new());
        };

        let at = prefix.len();
        let ascends = !self.order().descends(at);
        let dive = |point: &KeyValue| {
            let mut terms = self.equal(&prefix, 0);
            terms.push(self.comparison(at, point, ascends, true)?);
            let is_constant = self.comparison(at, point, ascends, false).is_none();
            let order = self.order_by(at.saturating_add(is_constant.into())..self.key.len(), false);
            Some(format!("{}{order}", all_of(&terms)))
        };
        Ok(points.iter().filter_map(dive).collect())
    }

    /// Selects the last row of a range in index order, whether or not it matches the filter.
    pub(crate) fn last_row(&self, bounds: Bounds<'_>) -> Result<String, KeyError> {
        let Self { table, index, .. } = self;
        let (range, constant) = self.range(bounds, None)?;
        let order = self.order_by(constant..self.key.len(), true);
        Ok(format!("SELECT {} FROM {table} FORCE INDEX ({index}){range}{order} LIMIT 1", self.columns.join(", ")))
    }

    fn keys(&self) -> String {
        format!("SELECT {} FROM {} FORCE INDEX ({})", self.selected_key, self.table, self.index)
    }

    /// Orders by these key columns as the index does, or in reverse.
    fn order_by(&self, columns: core::ops::Range<usize>, reversed: bool) -> String {
        let direction = |i| if self.order().descends(i) == reversed { "" } else { " DESC" };
        let list = Vec::from_iter(columns.filter_map(|i| Some(format!("{}{}", self.key.get(i)?, direction(i)))));
        if list.is_empty() { String::new() } else { format!(" ORDER BY {}", list.join(", ")) }
    }

    /// Returns the WHERE clause of a range, and the number of leading key columns that are constant in it.
    ///
    /// ORDER BY must omit those columns. For ENUM, SET and text, the servers would otherwise sort the whole range.
    fn range(&self, (low, high): Bounds<'_>, end: Option<&Key>) -> Result<(String, usize), KeyError> {
        let mut limits = Vec::new();
        for (key, is_start, in_index) in
            [(low, true, self.walks_index), (high, false, self.walks_index), (end, false, true)]
        {
            let Some(key) = key else { continue };
            limits.push(Limit {
                key,
                values: self.codec.decode(key)?,
                is_start,
                order: in_index.then(|| self.order()),
            });
        }
        let Some(first) = limits.first() else { return Ok((String::new(), 0)) };
        let is_constant = |&(i, value): &(usize, &KeyValue)| {
            // Compare the encoded values, because a collation can make different texts equal.
            let is_shared =
                limits.iter().all(|it| self.codec.split(it.key).nth(i) == self.codec.split(first.key).nth(i));
            let is_enclosed = limits.iter().any(|it| it.wants_greater(i) != first.wants_greater(i));
            is_shared && (is_enclosed || self.comparison(i, value, first.wants_greater(i), false).is_none())
        };
        let leading = first.values.iter().enumerate().take(self.key.len().saturating_sub(1));
        let constant = leading.take_while(is_constant).count();
        let mut terms = self.equal(first.values.get(..constant).unwrap_or_default(), 0);
        let is_alone = constant == 0 && limits.len() == 1;
        let compared = limits.iter().map(|limit| self.compared(limit, constant));
        terms.extend(compared.map(|term| if is_alone { term } else { format!("({term})") }));
        Ok((all_of(&terms), constant))
    }

    /// Compares each key column from position `from` on with its value in `prefix`.
    fn equal(&self, prefix: &[KeyValue], from: usize) -> Vec<String> {
        self.key.iter().zip(prefix).skip(from).map(|(column, value)| format!("{column} = {}", literal(value))).collect()
    }

    /// `(a, b) > (1, 2)` as `a > 1 OR (a = 1 AND b > 2)`, and `(a, b) <= (1, 2)` likewise, from column `from` on.
    fn compared(&self, limit: &Limit<'_>, from: usize) -> String {
        let term = |(i, value): (usize, &KeyValue)| {
            let or_equal = !limit.is_start && i.saturating_add(1) == self.key.len();
            let term = self.comparison(i, value, limit.wants_greater(i), or_equal)?;
            let equal = self.equal(limit.values.get(..i)?, from).join(" AND ");
            Some(if i == from { term } else { format!("({equal} AND {term})") })
        };
        let terms = Vec::from_iter(limit.values.iter().enumerate().skip(from).filter_map(term));
        if terms.is_empty() { "FALSE".to_owned() } else { terms.join(" OR ") }
    }

    /// Compares the key column at position `at` with a value. `None` if no value can match.
    fn comparison(&self, at: usize, value: &KeyValue, greater: bool, or_equal: bool) -> Option<String> {
        let column = self.key.get(at)?;
        let (Some(value), Some(greatest)) = (number(value), self.codec.greatest_listed().nth(at)?) else {
            let sign = if greater { '>' } else { '<' };
            let equal = if or_equal { "=" } else { "" };
            return Some(key_term(at, format!("{column} {sign}{equal} {}", literal(value))));
        };
        let numbers = if greater { value..=greatest } else { 0..=value };
        let list = Vec::from_iter(numbers.filter(|n| or_equal || *n != value).map(|n| n.to_string()));
        (!list.is_empty()).then(|| key_term(at, format!("{column} IN ({})", list.join(","))))
    }
}

/// Returns the condition for the key column at position `at`. Every comparison of a key's last column needs this: MariaDB
/// crashes on a range over 32 index columns (seen in 10.11.18), so the 32nd is hidden from its optimizer.
pub(crate) fn key_term(at: usize, comparison: String) -> String {
    if at < 31 { comparison } else { format!("IF({comparison}, 1, 0)") }
}

/// Parenthesizes a user's condition. The newline keeps a trailing comment from swallowing the closing parenthesis.
pub(crate) fn condition(text: &str) -> String {
    format!("({text}\n)")
}

/// The exclusive low bound and the inclusive high bound of a range.
pub(crate) type Bounds<'k> = (Option<&'k Key>, Option<&'k Key>);

/// Points between two keys, in the first column in which they differ.
struct Interpolation {
    /// The values of the columns before it.
    prefix: Vec<KeyValue>,
    /// Its values in the two keys.
    ends: [KeyValue; 2],
    points: Vec<KeyValue>,
}

/// One end of a range.
struct Limit<'k> {
    key: &'k Key,
    values: Vec<KeyValue>,
    is_start: bool,
    /// Set if the limit is a position in the index instead of in key order.
    order: Option<IndexOrder<'k>>,
}

impl Limit<'_> {
    /// Whether the range lies on the side of this column's greater values.
    fn wants_greater(&self, column: usize) -> bool {
        self.is_start != self.order.is_some_and(|order| order.descends(column))
    }
}

fn all_of(terms: &[String]) -> String {
    if terms.is_empty() { String::new() } else { format!(" WHERE {}", terms.join(" AND ")) }
}

/// The number of an ENUM or SET value.
fn number(value: &KeyValue) -> Option<u64> {
    match value {
        KeyValue::Enum(v) => Some(u64::from(*v)),
        KeyValue::Set(v) => Some(*v),
        _ => None,
    }
}

/// Returns a column's expression in the select list. ENUM and SET are selected as numbers, because mapping a label back
/// would require the server's exact spelling of it.
fn selected(name: &str, ty: &ColumnType) -> String {
    match ty {
        ColumnType::Enum { .. } | ColumnType::Set { .. } => format!("CAST({} AS UNSIGNED)", quoted(name)),
        // MariaDB stores the century of a YEAR(2) and logs it, but selects only two digits.
        ColumnType::Year => format!("CAST(IF(LENGTH({0}) = 2, YEAR({0}), {0}) AS UNSIGNED)", quoted(name)),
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
            let low = low.map(bound);
            let high = high.map(bound);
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
