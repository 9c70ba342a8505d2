//! Converts source rows, from a SELECT or from the stream, into the form that a ledger uses.

use std::sync::Arc;

use millstream_doris_sink::verify::{Layout, RowText, SinkKey};
use millstream_wire::{Row, Value};

use crate::dispatch::selected;
use crate::dispatch::verify::{Tapped, TappedRow};
use crate::schema::default::ColumnDefault;
use crate::snapshot::pool::TableReader;
use crate::verify::proof::{LoadNo, SourceRow};

/// Which rows the snapshot has left out.
#[derive(Clone, Copy, Debug)]
pub(super) enum Omitted {
    None,
    /// Those whose last selected value is not 1.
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
    pub(super) omitted: Omitted,
}

impl Rows {
    pub(super) fn key(&mut self, row: &Row) -> SinkKey {
        self.layout.key(|ordinal| selected(&self.table.schema, row).nth(ordinal).map(|(_, value)| value))
    }

    /// Each with what `keep` makes of its text.
    pub(super) fn selected<V>(&mut self, rows: &[Row], keep: fn(&RowText) -> V) -> Vec<SourceRow<V>> {
        let mut text = RowText::default();
        let one = |row: &Row| {
            self.layout.write(selected(&self.table.schema, row), &mut text);
            let optional = match self.omitted {
                Omitted::None => false,
                Omitted::Marked => !matches!(row.values().last(), Some(Ok(Value::Int(1) | Value::UInt(1)))),
                Omitted::All => true,
            };
            SourceRow { key: self.key(row), value: keep(&text), optional }
        };
        rows.iter().map(one).collect()
    }

    pub(super) fn text(&mut self, row: TappedRow<'_>) -> RowText {
        let mut text = RowText::default();
        self.layout.write(row.values(&self.defaults).into_iter(), &mut text);
        text
    }

    /// An update that changes the key comes as a delete and an insert.
    pub(super) fn each_change<'t>(&mut self, tapped: &'t Tapped, mut visit: impl FnMut(&mut Self, Keyed<'t>)) {
        for (load, [before, after]) in tapped.changes() {
            let mut key = |row: TappedRow<'_>| self.layout.key(|ordinal| row.value(ordinal, &self.defaults));
            match (before.map(&mut key), after.map(&mut key)) {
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
