//! Converts source rows, from a SELECT or from the stream, into the form that a ledger uses.

use std::sync::Arc;

use millstream_binlog::{Charset, Column, ColumnValue, TableSchema};
use millstream_doris_sink::internal::verify::{Layout, RowHash, RowHasher, RowText, SinkKey};
use millstream_wire::{Row, Value};

use super::keys;
use super::shaped::ShapedRows;
use crate::dispatch::verify::{Tapped, TappedRow};
use crate::expr::condition::Condition;
use crate::key::KeyValue;
use crate::schema::default::ColumnDefault;
use crate::schema::exact::labels;
use crate::sink::mapping::periods::Retention;
use crate::sink::mapping::shaper::now;
use crate::snapshot::pool::TableReader;
use crate::snapshot::values::convert;
use crate::verify::proof::{LoadNo, SourceRow};

/// The condition of `verify --where`.
#[derive(Clone)]
pub(super) struct Range {
    pub(super) condition: Condition,
    /// Its statements read only the range.
    pub(super) table: Arc<TableReader>,
}

/// Which rows the snapshot has skipped.
#[derive(Clone, Copy, Debug)]
pub(super) enum Omitted {
    None,
    /// The rows that do not match the snapshot filter. The SELECT's last column is 1 for rows that match.
    Marked,
    All,
}

/// A change of one key.
pub(super) struct Keyed<'t> {
    pub(super) load: LoadNo,
    pub(super) key: SinkKey,
    pub(super) before: Option<TappedRow<'t>>,
    pub(super) after: Option<TappedRow<'t>>,
}

#[derive(Clone)]
pub(super) struct Rows {
    pub(super) table: Arc<TableReader>,
    pub(super) defaults: Arc<[ColumnDefault]>,
    pub(super) layout: Layout,
    pub(super) shaped: Option<ShapedRows>,
    pub(super) omitted: Omitted,
    pub(super) retention: Option<Retention>,
    /// Ordinals of the columns that the server also returns as UTF-8 text. These texts follow the regular values in
    /// each result row.
    pub(super) converted: Vec<usize>,
    /// The number of values in a result row after the `converted` texts: 1 with a snapshot filter, otherwise 0.
    pub(super) trailing: usize,
    /// Set if scans read only some of the rows.
    pub(super) range: Option<Range>,
}

/// The columns whose text millstream derives from its own metadata: ENUM, SET, and text that is not in UTF-8. `verify`
/// reads their text from the server, so that wrong metadata cannot make both sides look equal.
pub(super) fn converted(schema: &TableSchema, defaults: &[ColumnDefault]) -> Vec<usize> {
    let is_derived = |c: &Column| labels(&c.ty).is_some() || c.charset != Charset::Binary && !c.charset.is_utf8();
    let is_read = |ordinal: usize| !defaults.get(ordinal).is_some_and(ColumnDefault::is_unread);
    schema
        .columns
        .iter()
        .enumerate()
        .filter(|(at, column)| is_derived(column) && is_read(*at))
        .map(|(at, _)| at)
        .collect()
}

/// Whether the server's `converted` text has a `?` for a character that it cannot convert. Doris has the character that
/// millstream decodes, or NULL if the bytes are not valid text.
fn has_unconverted(value: ColumnValue<'_>, converted: &[u8]) -> bool {
    let ColumnValue::Text { bytes, charset } = value else { return false };
    let question_marks = |text: &[u8]| text.split(|byte| *byte == b'?').count();
    let mut decoded = Vec::new();
    converted.contains(&b'?')
        && (charset.decode(bytes, &mut decoded).is_err() || question_marks(converted) > question_marks(&decoded))
}

/// The values of a selected row, with the server's text for the `converted` columns.
fn values<'r>(schema: &'r TableSchema, row: &'r Row, converted: &[usize], trailing: usize) -> Vec<ColumnValue<'r>> {
    let mut values = Vec::with_capacity(schema.columns.len());
    let mut selected = row.values();
    for (column, value) in schema.columns.iter().zip(&mut selected) {
        values.push(value.ok().and_then(|value| convert(column, value)).unwrap_or(ColumnValue::Null));
    }

    // Collation weights can precede the texts.
    let weights = row.columns().len().saturating_sub(schema.columns.len());
    let weights = weights.saturating_sub(trailing).saturating_sub(converted.len());
    for (ordinal, text) in converted.iter().zip(selected.skip(weights)) {
        // The server returns NULL for a converted text that exceeds `max_allowed_packet`.
        if let (Some(value), Ok(Value::Bytes(bytes))) = (values.get_mut(*ordinal), text)
            && !has_unconverted(*value, bytes)
        {
            *value = ColumnValue::Text { bytes, charset: Charset::Utf8mb4 };
        }
    }
    values
}

/// Writes the text of a source row. Returns `false` if the row is outside the target's filter.
fn write<'v>(
    layout: &mut Layout,
    shaped: &mut Option<ShapedRows>,
    row: impl Iterator<Item = (usize, ColumnValue<'v>)>,
    text: &mut RowText,
) -> bool {
    let Some(shaped) = shaped else {
        layout.write(row, text);
        return true;
    };
    shaped.write(layout, row, text)
}

/// The key in Doris of the source row whose columns `value` returns.
fn key<'v>(
    layout: &mut Layout,
    shaped: Option<&ShapedRows>,
    value: impl Fn(usize) -> Option<ColumnValue<'v>>,
) -> SinkKey {
    match shaped {
        Some(shaped) => shaped.key(layout, value),
        None => layout.key(value),
    }
}

impl Rows {
    pub(super) fn key(&mut self, row: &Row) -> SinkKey {
        let values = values(&self.table.schema, row, &self.converted, self.trailing);
        key(&mut self.layout, self.shaped.as_ref(), |ordinal| values.get(ordinal).copied())
    }

    /// Converts a key in Doris to the values that a load has for it. `None` if no source row can have this key.
    pub(super) fn key_values(&mut self, key: &SinkKey) -> Option<Vec<KeyValue>> {
        let schema = self.shaped.as_ref().map_or(&*self.table.schema, ShapedRows::compared);
        keys::values(schema, &mut self.layout, key)
    }

    /// The key that a load gives the row. It differs from [`Self::key`] if the server converts a text in another way.
    pub(super) fn loaded_key(&mut self, row: &Row) -> SinkKey {
        let values = values(&self.table.schema, row, &[], self.trailing);
        key(&mut self.layout, self.shaped.as_ref(), |ordinal| values.get(ordinal).copied())
    }

    /// Returns the rows that pass the target's filter, with their text mapped by `keep`.
    pub(super) fn selected<V>(
        &mut self,
        rows: &[Row],
        mut keep: impl FnMut(&Self, &RowText) -> V,
    ) -> Vec<SourceRow<V>> {
        let mut text = RowText::default();
        let now = now();
        let one = |row: &Row| {
            let values = values(&self.table.schema, row, &self.converted, self.trailing);
            write(&mut self.layout, &mut self.shaped, values.iter().copied().enumerate(), &mut text).then_some(())?;

            let optional = match self.omitted {
                Omitted::None => false,
                Omitted::Marked => !matches!(row.values().last(), Some(Ok(Value::Int(1) | Value::UInt(1)))),
                Omitted::All => true,
            };
            let is_expired = |retention: &Retention| {
                self.layout
                    .stored_text(&text, &retention.column)
                    .is_some_and(|value| retention.may_have_dropped(value, now))
            };
            let optional = optional || self.retention.as_ref().is_some_and(is_expired);
            Some(SourceRow {
                key: key(&mut self.layout, self.shaped.as_ref(), |ordinal| values.get(ordinal).copied()),
                value: keep(self, &text),
                optional,
            })
        };
        rows.iter().filter_map(one).collect()
    }

    /// Returns the rows of a scan, each with its hash. Also returns how many rows the target's filter has rejected.
    pub(super) fn hashed(&mut self, rows: &[Row]) -> (Vec<SourceRow<RowHash>>, usize) {
        let mut hasher = RowHasher::default();
        let selected = self.selected(rows, |rows, text| rows.is_in_range(text).then(|| hasher.add(text)));
        let filtered = rows.len().saturating_sub(selected.len());

        let in_range = selected.into_iter().filter(|row| row.value.is_some());
        let with_hash = |(SourceRow { key, optional, .. }, value)| SourceRow { key, value, optional };
        (in_range.zip(hasher.finish()).map(with_hash).collect(), filtered)
    }

    /// The statements for scans.
    pub(super) fn scanned(&self) -> &Arc<TableReader> {
        self.range.as_ref().map_or(&self.table, |range| &range.table)
    }

    /// Whether a scan sees this row. A row with unknown values counts, so that its key is looked up.
    pub(super) fn is_in_range(&self, row: &RowText) -> bool {
        let holds = |range: &Range| range.condition.holds(|column| self.layout.stored_text(row, column));
        self.range.as_ref().is_none_or(|range| holds(range) || !row.is_whole())
    }

    /// Returns the text of a row from the stream, or `None` if the row does not match the target's filter.
    pub(super) fn text(&mut self, row: TappedRow<'_>) -> Option<RowText> {
        let mut text = RowText::default();
        let is_inside = write(&mut self.layout, &mut self.shaped, row.values(&self.defaults).into_iter(), &mut text);
        is_inside.then_some(text)
    }

    /// Calls `visit` for each tapped change. An update that changes the key is split into a delete and an insert.
    pub(super) fn each_change<'t>(&mut self, tapped: &'t Tapped, mut visit: impl FnMut(&mut Self, Keyed<'t>)) {
        for (load, [before, after]) in tapped.changes() {
            let mut key_of = |row: TappedRow<'_>| {
                key(&mut self.layout, self.shaped.as_ref(), |ordinal| row.value(ordinal, &self.defaults))
            };
            match (before.map(&mut key_of), after.map(&mut key_of)) {
                (Some(old), Some(new)) if old != new => {
                    visit(self, Keyed { load, key: old, before, after: None });
                    visit(self, Keyed { load, key: new, before: None, after });
                }
                (Some(key), _) | (_, Some(key)) => visit(self, Keyed { load, key, before, after }),
                (None, None) => {}
            }
        }
    }
}
