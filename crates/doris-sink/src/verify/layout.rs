//! Selects the columns of an upsert target to compare, and produces the same text for them from the source and from
//! Doris.

mod lookup;

use millstream_binlog::{ColumnType, ColumnValue, TableSchema};

use super::dialect::printed;
use super::text::framed;
use super::value::Printer;
use super::{Dialect, Field, KeyPart, RowText, SinkKey, SinkRange};
use crate::client::is_shard;
use crate::encode::RowEncoder;
use crate::encode::{Binary, Conversion, EncodeOptions, InvalidDate, ValueRules, Zone};
use crate::merged::SHARD;
use crate::mirror::without_zero_fractions;
use crate::table::{ExistingTable, TargetTable, quote_name};
use crate::types::DorisType;

/// Doris allows 10,000 leaves in an expression, and the text of a DOUBLE has ten.
const COLUMNS_PER_EXPRESSION: usize = 900;

/// A column that is not compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeftOut {
    /// Its name.
    pub column: String,
    /// The reason why it is not compared.
    pub reason: String,
}

#[derive(Clone, Debug)]
struct Compared {
    name: String,
    /// The column's ordinal in the source table.
    ordinal: usize,
    nullable: bool,
    printer: Printer,
    /// The encoder that replaces values that Doris cannot store with NULL, and this column's ordinal in that encoder.
    encoder: Option<(RowEncoder, usize)>,
}

impl Compared {
    fn is_replaced(&self, value: ColumnValue<'_>) -> bool {
        self.encoder.as_ref().is_some_and(|(encoder, ordinal)| encoder.replaces(*ordinal, value))
    }

    fn is_fold(&self) -> bool {
        self.printer.conversion == Some(Conversion::Fold)
    }

    fn expression(&self) -> String {
        printed(&quote_name(&self.name), self.printer.stored)
    }

    /// The one form of a floating-point number, for a text that any BE has printed.
    fn number(&self, text: &str) -> Option<String> {
        match self.printer.stored {
            DorisType::Float => Some(format!("{:?}", text.parse::<f32>().ok()?)),
            DorisType::Double => {
                let (most, rest) = text.split_once('~')?;
                Some(format!("{:?}", most.parse::<f64>().ok()? + rest.parse::<f64>().ok()?))
            }
            _ => None,
        }
    }

    const fn is_number(&self) -> bool {
        use DorisType::{Char, Date, DateTime, String, VarChar};
        !matches!(self.printer.stored, Date | DateTime { .. } | Char(_) | VarChar(_) | String)
    }

    /// `op` is one of `=`, `>`, `<` and `<=`. NULL sorts first.
    fn compared(&self, op: &str, literal: Option<&str>) -> String {
        let name = quote_name(&self.name);
        match (op, literal) {
            (">", None) => format!("{name} IS NOT NULL"),
            ("<", None) => "1 = 0".to_owned(),
            (_, None) => format!("{name} IS NULL"),
            ("<" | "<=", Some(value)) if self.nullable => format!("({name} {op} {value} OR {name} IS NULL)"),
            (_, Some(value)) => format!("{name} {op} {value}"),
        }
    }
}

/// The plan for comparing an upsert target with its source.
#[derive(Clone, Debug)]
pub struct Layout {
    pub(super) database: String,
    /// The table's name, quoted for SQL.
    pub(super) table: String,
    /// In the source's order.
    columns: Vec<Compared>,
    key: Vec<Compared>,
    left_out: Vec<LeftOut>,
    dialect: Dialect,
    scratch: Vec<u8>,
    bad_values: u64,
    /// Rows in which this column is not NULL are ignored.
    pub(super) marker: Option<String>,
    /// The condition for the shard that is compared, in a merged table.
    shard: Option<String>,
    /// Only the rows that match this condition are compared.
    condition: Option<String>,
    /// Only the rows that match this condition are scanned. A lookup by key ignores it.
    scanned: Option<String>,
}

impl Layout {
    /// Creates the layout for rows of `source` that are encoded according to `plan` and `options`, and stored in the
    /// table `found`.
    ///
    /// # Errors
    /// Fails if the table lacks a column, or if a key column cannot be compared.
    pub fn new(
        source: &TableSchema,
        plan: &TargetTable,
        found: &ExistingTable,
        options: &EncodeOptions,
        dialect: &Dialect,
    ) -> Result<Self, LeftOut> {
        let mut columns = Vec::new();
        let mut left_out = Vec::new();
        let same = |a: &str, b: &str| a.to_lowercase() == b.to_lowercase();
        for (ordinal, column) in source.columns.iter().enumerate() {
            let because = |reason: String| LeftOut { column: column.name.clone(), reason };
            if !plan.columns.iter().any(|planned| planned.name == column.name) {
                left_out.push(because("it is not replicated".to_owned()));
                continue;
            }
            let there = found.columns.iter().find(|there| same(&there.name, &column.name));
            let there = there.ok_or_else(|| because("the column does not exist in Doris".to_owned()))?;
            let is_key = source.key.contains(&ordinal);
            if matches!(stored_type(&there.type_text), Some(DorisType::Json | DorisType::Variant)) {
                left_out.push(because("Doris does not keep the text of JSON and VARIANT values".to_owned()));
                continue;
            }
            let Some(stored) = stored_type(&there.type_text).filter(|ty| dialect.prints(*ty)) else {
                let unknown =
                    because(format!("this Doris version prints {} values in an unrecognized format", there.type_text));
                if is_key {
                    return Err(unknown);
                }
                left_out.push(unknown);
                continue;
            };
            let base64 = options.binary == Binary::Base64;
            let epoch = options.invalid_date == InvalidDate::Epoch;
            let printer = Printer {
                source: column.ty.clone(),
                stored,
                base64: base64 && !is_key,
                epoch,
                conversion: None,
                zone: Zone::default(),
            };
            columns.push(Compared {
                name: column.name.clone(),
                ordinal,
                nullable: there.nullable,
                printer,
                encoder: None,
            });
        }
        let own = found.columns.iter().filter(|there| !source.columns.iter().any(|c| same(&c.name, &there.name)));
        left_out.extend(own.map(|c| LeftOut { column: c.name.clone(), reason: "it exists only in Doris".to_owned() }));
        let key = source.key.iter().filter_map(|i| columns.iter().find(|c| c.ordinal == *i)).cloned().collect();
        let table = format!("{}.{}", quote_name(&plan.database), quote_name(&plan.table));
        Ok(Self {
            table,
            database: plan.database.clone(),
            columns,
            key,
            left_out,
            dialect: dialect.clone(),
            scratch: Vec::new(),
            bad_values: 0,
            marker: None,
            shard: None,
            condition: None,
            scanned: None,
        })
    }

    /// Compares values as an encoder with these rules stores them.
    #[must_use]
    pub fn with_rules(mut self, rules: &ValueRules) -> Self {
        self.shard = rules.shard.as_deref().map(is_shard);
        self.left_out.retain(|left| left.column != SHARD);
        let key: Vec<usize> = self.key.iter().map(|column| column.ordinal).collect();
        for Compared { name, ordinal, printer, .. } in self.columns.iter_mut().chain(&mut self.key) {
            printer.conversion = rules.conversion(name);
            printer.zone = rules.zone_of(name);
            if let Some(Conversion::Encoded(binary)) = printer.conversion {
                printer.base64 = binary == Binary::Base64 && !key.contains(ordinal);
            }
        }

        // In a key, a fold is computed from the TIMESTAMP that it belongs to.
        let (folds, others): (Vec<_>, Vec<_>) = self.key.iter_mut().partition(|column| column.is_fold());
        let timestamps = others.iter().filter(|column| Conversion::Fold.applies_to_type(&column.printer.source));
        for (fold, timestamp) in folds.into_iter().zip(timestamps) {
            fold.ordinal = timestamp.ordinal;
        }
        self
    }

    /// Returns the text of each key column, with any configured type conversion or time zone undone. An entry is `None`
    /// if no source value maps to the stored one. A fold is a part of its TIMESTAMP, and has no entry.
    #[must_use]
    pub fn unconverted(&self, key: &SinkKey) -> Vec<Option<String>> {
        let parts = || self.key.iter().zip(key.parts());
        let is_later = |column: &Compared| {
            parts().any(|(fold, part)| fold.is_fold() && fold.ordinal == column.ordinal && part.text() == Some("1"))
        };
        let own = parts().filter(|(column, _)| !column.is_fold());
        own.map(|(column, part)| column.printer.unconverted(part.text()?, is_later(column))).collect()
    }

    /// Does not compare this column, which must not be in the key.
    #[must_use]
    pub fn without(mut self, column: &str, reason: &str) -> Self {
        let removed = self.columns.extract_if(.., |compared| compared.name == column);
        self.left_out.extend(removed.map(|compared| LeftOut { column: compared.name, reason: reason.to_owned() }));
        self
    }

    /// Leaves the key out of a row's text. For a mirror, whose key the source does not have.
    #[must_use]
    pub fn without_key(mut self) -> Self {
        self.columns.retain(|column| self.key.iter().all(|key| key.ordinal != column.ordinal));
        self
    }

    /// Ignores the rows in Doris in which this column is not NULL.
    #[must_use]
    pub fn only_where_null(self, column: &str) -> Self {
        Self { marker: Some(quote_name(column)), ..self }
    }

    /// Ignores the rows in Doris that do not match an SQL condition.
    #[must_use]
    pub fn only_where(self, condition: &str) -> Self {
        Self { condition: Some(format!("({condition})")), ..self }
    }

    /// Scans only the rows in Doris that match an SQL condition. A lookup by key still finds the others.
    pub fn scan_only(&mut self, condition: &str) {
        self.scanned = Some(format!("({condition})"));
    }

    /// The conditions for the rows that are compared.
    fn scope(&self) -> impl Iterator<Item = String> {
        let unmarked = self.marker.iter().map(|marker| format!("{marker} IS NULL"));
        unmarked.chain(self.shard.clone()).chain(self.condition.clone())
    }

    /// `condition`, within the scanned rows of the shard.
    pub(super) fn in_shard(&self, condition: String) -> String {
        self.shard.iter().chain(&self.scanned).fold(condition, |all, term| format!("{all} AND {term}"))
    }

    /// Returns the text of a column in a Doris row, with any configured type conversion or time zone undone. `None` for
    /// NULL, or if no source value maps to the stored one.
    #[must_use]
    pub fn source_text(&self, row: &RowText, column: &str) -> Option<String> {
        self.unconverted_text(column, self.stored_text(row, column)?)
    }

    /// The same for one value of a column, as Doris prints it.
    #[must_use]
    pub fn unconverted_text(&self, column: &str, stored: &str) -> Option<String> {
        let compared = self.columns.iter().find(|compared| compared.name == column)?;
        let is_later = false;
        compared.printer.unconverted(stored, is_later)
    }

    /// The quoted name in Doris of the source column at `ordinal`, if it is compared.
    #[must_use]
    pub fn quoted_name(&self, ordinal: usize) -> Option<String> {
        self.columns.iter().find(|compared| compared.ordinal == ordinal).map(|compared| quote_name(&compared.name))
    }

    /// The condition that a compared column is NULL.
    #[must_use]
    pub fn is_null(&self, column: &str) -> Option<String> {
        Some(self.columns.iter().find(|compared| compared.name == column)?.compared("=", None))
    }

    /// A column of a row as Doris prints it. `None` for NULL.
    #[must_use]
    pub fn stored_text<'r>(&self, row: &'r RowText, column: &str) -> Option<&'r str> {
        let (_, field) = self.columns.iter().zip(row.fields()).find(|(compared, _)| compared.name == column)?;
        if let Field::Text(text) = field { str::from_utf8(text).ok() } else { None }
    }

    /// Makes the comparison expect NULL wherever `encoder` replaces a value that Doris cannot store.
    pub fn expect_nulls(&mut self, encoder: &RowEncoder) {
        for column in self.columns.iter_mut().filter(|_| encoder.rules().bad_values.is_some()) {
            column.encoder = encoder.ordinal_of(&column.name).map(|ordinal| (encoder.clone(), ordinal));
        }
    }

    /// Whether equal rows can have different texts, so that only their [normalized](Self::normalized) forms are equal.
    #[must_use]
    pub fn has_several_spellings(&self) -> bool {
        let is_inexact = |printer: &Printer| {
            printer.source == ColumnType::Json || matches!(printer.stored, DorisType::Float | DorisType::Double)
        };
        self.columns.iter().any(|column| is_inexact(&column.printer))
    }

    /// Removes what depends on the version of a server. BEs print floating-point numbers with different digits, and
    /// MySQL 5.7 prints the JSON number 1.0 as `1`.
    #[must_use]
    pub fn normalized(&self, row: &RowText) -> RowText {
        let mut out = RowText::default();
        let mut columns = self.columns.iter();
        for field in row.fields() {
            let normal = match (field, columns.next()) {
                (Field::Text(text), Some(column)) if column.printer.source == ColumnType::Json => {
                    Some(without_zero_fractions(text))
                }
                (Field::Text(text), Some(column)) => {
                    str::from_utf8(text).ok().and_then(|text| column.number(text)).map(String::into_bytes)
                }
                _ => None,
            };
            out.push(normal.as_deref().map_or(field, Field::Text));
        }
        out
    }

    /// The type in Doris of a compared column.
    #[must_use]
    pub fn stored_type(&self, column: &str) -> Option<DorisType> {
        Some(self.columns.iter().find(|compared| compared.name == column)?.printer.stored)
    }

    /// Returns and resets the count of source values that were compared as NULL because Doris cannot store them.
    pub fn take_bad_values(&mut self) -> u64 {
        core::mem::take(&mut self.bad_values)
    }

    /// The names of the fields in a row's text, in their order.
    pub fn compared_names(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|column| column.name.as_str())
    }

    /// Columns that are not compared.
    #[must_use]
    pub fn left_out(&self) -> &[LeftOut] {
        &self.left_out
    }

    /// Replaces `out` with the text of a row. `values` must be in ascending ordinal order.
    pub fn write<'v>(&mut self, values: impl Iterator<Item = (usize, ColumnValue<'v>)>, out: &mut RowText) {
        out.0.clear();
        let mut columns = self.columns.iter().peekable();
        values.for_each(|(ordinal, value)| {
            while let Some(column) = columns.next_if(|column| column.ordinal <= ordinal) {
                if column.ordinal < ordinal {
                    out.push(Field::Unknown);
                } else if column.is_replaced(value) {
                    self.bad_values = self.bad_values.saturating_add(1);
                    out.push(Field::Null);
                } else {
                    let printed = column.printer.print(value, &self.dialect, &mut self.scratch);
                    out.push(printed.map_or(Field::Null, |()| Field::Text(&self.scratch)));
                }
            }
        });
        columns.for_each(|_| out.push(Field::Unknown));
    }

    /// Builds a row's key. `value` returns a column's value by ordinal.
    pub fn key<'v>(&mut self, mut value: impl FnMut(usize) -> Option<ColumnValue<'v>>) -> SinkKey {
        let mut key = SinkKey(Vec::with_capacity(16));
        for column in &self.key {
            let printed = value(column.ordinal).and_then(|v| column.printer.print(v, &self.dialect, &mut self.scratch));
            key.push(printed.map(|()| self.scratch.as_slice()), column.is_number());
        }
        key
    }

    /// Parses a key from Doris' output.
    pub(super) fn read_key(&self, text: &[u8]) -> Option<SinkKey> {
        let text = RowText(text.to_vec());
        let mut key = SinkKey::default();
        let mut fields = text.fields();
        for column in &self.key {
            key.push(if let Field::Text(text) = fields.next()? { Some(text) } else { None }, column.is_number());
        }
        Some(key)
    }

    /// The column names and values of a key.
    #[must_use]
    pub fn show_key(&self, key: &SinkKey) -> Vec<(String, Option<String>)> {
        self.key.iter().zip(key.parts()).map(|(c, part)| (c.name.clone(), part.text().map(str::to_owned))).collect()
    }

    /// A key as a user would type it in a WHERE clause, such as `id = 7 AND day = '2026-01-31'`.
    #[must_use]
    pub fn typed_key(&self, key: &SinkKey) -> String {
        let term = |(column, part): (&Compared, KeyPart)| match part {
            KeyPart::Null => format!("{} IS NULL", column.name),
            KeyPart::Number(digits) => format!("{} = {digits}", column.name),
            KeyPart::Text(text) => format!("{} = '{}'", column.name, text.replace('\\', "\\\\").replace('\'', "''")),
        };
        self.key.iter().zip(key.parts()).map(term).collect::<Vec<_>>().join(" AND ")
    }

    /// The column names and values of a row, formatted for display.
    #[must_use]
    pub fn show_row(&self, row: &RowText) -> Vec<(String, Option<String>)> {
        let show = |column: &Compared, field| {
            let Field::Text(text) = field else { return None };
            let text = String::from_utf8_lossy(text);
            Some(column.number(&text).unwrap_or_else(|| text.to_string()))
        };
        self.columns
            .iter()
            .zip(row.fields())
            .map(|(column, field)| (column.name.clone(), show(column, field)))
            .collect()
    }

    /// The expressions whose results, one after the other, are the text of a row.
    pub(super) fn row_parts(&self) -> Vec<String> {
        if self.columns.is_empty() {
            return vec!["''".to_owned()];
        }
        self.columns.chunks(COLUMNS_PER_EXPRESSION).map(|part| framed(part.iter().map(Compared::expression))).collect()
    }

    /// The expression for the hash of a row. `None` if the row needs more than one expression.
    pub(super) fn hash_expression(&self) -> Option<String> {
        let [row] = <[String; 1]>::try_from(self.row_parts()).ok()?;
        Some(format!("MD5({row})"))
    }

    pub(super) fn key_expression(&self) -> String {
        framed(self.key.iter().map(Compared::expression))
    }

    pub(super) fn key_names(&self) -> String {
        self.key.iter().map(|column| quote_name(&column.name)).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn key_descending(&self) -> String {
        self.key.iter().map(|column| format!("{} DESC", quote_name(&column.name))).collect::<Vec<_>>().join(", ")
    }

    pub(super) fn in_range(&self, range: &SinkRange) -> String {
        let above = range.lo.iter().map(|lo| self.beyond(lo, ">", ">"));
        let below = range.hi.iter().map(|hi| self.beyond(hi, "<", "<="));
        let terms = Vec::from_iter(above.chain(below).chain(self.scope()).chain(self.scanned.clone()));
        if terms.is_empty() { "1 = 1".to_owned() } else { terms.join(" AND ") }
    }

    /// `(a, b) > (1, 2)` as `a >= 1 AND (a > 1 OR (a = 1 AND b > 2))`: the first term lets Doris use its index.
    fn beyond(&self, bound: &SinkKey, op: &str, last_op: &str) -> String {
        let parts: Vec<_> = self.key.iter().zip(bound.parts().map(|part| part.literal())).collect();
        let Some(((last, value), before)) = parts.split_last() else { return "1 = 1".to_owned() };
        let exact = before.iter().rev().fold(last.compared(last_op, value.as_deref()), |rest, (column, value)| {
            let [beyond, at] = [op, "="].map(|op| column.compared(op, value.as_deref()));
            format!("({beyond} OR ({at} AND {rest}))")
        });
        match before.first() {
            Some((first, Some(value))) => format!("{} AND {exact}", first.compared(&format!("{op}="), Some(value))),
            _ => exact,
        }
    }

    /// The condition for the rows with these keys. Doris plans a list much faster than as many alternatives.
    pub(super) fn is_among(&self, keys: &[SinkKey]) -> String {
        let literal = |key: &SinkKey| key.parts().next()?.literal();
        if let ([column], Some(list)) = (self.key.as_slice(), keys.iter().map(literal).collect::<Option<Vec<_>>>()) {
            let is_listed = format!("{} IN ({})", quote_name(&column.name), list.join(", "));
            return Vec::from_iter([is_listed].into_iter().chain(self.scope())).join(" AND ");
        }
        Vec::from_iter(keys.iter().map(|key| format!("({})", self.is_key(key)))).join(" OR ")
    }

    pub(crate) fn is_key(&self, key: &SinkKey) -> String {
        let terms =
            self.key.iter().zip(key.parts()).map(|(column, part)| column.compared("=", part.literal().as_deref()));
        terms.chain(self.scope()).collect::<Vec<_>>().join(" AND ")
    }
}

/// Parses a type as DESC prints it.
pub(super) fn stored_type(described: &str) -> Option<DorisType> {
    if DorisType::Boolean.matches_described(described) { Some(DorisType::Boolean) } else { DorisType::parse(described) }
}
