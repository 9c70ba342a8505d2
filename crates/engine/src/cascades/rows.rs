//! Extracts the referenced values from the row events of a parent table.

use millstream_binlog::event::{RowsEvent, RowsKind};
use millstream_binlog::{Column, ColumnType, ColumnValue, Error, Row, RowChange, TableSchema};

use super::moves::Moves;
use crate::cascades::graph::Graph;
use crate::cascades::suspects::{Origins, Suspects, Value};
use crate::name::QualifiedName;
use crate::schema::ddl::{Action, ForeignKey};
use crate::schema::versioned;

/// Formats a referenced column's value for looking up child rows; `None` for types that are not looked up by value.
pub(crate) fn value_text(column: &Column, value: ColumnValue<'_>) -> Option<String> {
    use ColumnValue as V;
    match value {
        V::Int(_) | V::UInt(_) | V::Bit(_) | V::Year(_) | V::Decimal { .. } | V::DecimalText(_) => {
            Some(value.to_string())
        }
        V::Date(_) | V::DateTime(_) | V::Uuid(_) | V::Inet4(_) | V::Inet6(_) => Some(value.to_string()),
        V::Text { bytes, charset } => {
            let mut text = Vec::new();
            charset.decode(bytes, &mut text).ok()?;
            String::from_utf8(text).ok()
        }
        V::Bytes(bytes) => {
            // The binlog omits the padding of BINARY.
            let length =
                if let ColumnType::Binary { bytes } = column.ty { bytes.try_into().ok()? } else { bytes.len() };
            let padded = bytes.iter().copied().chain(core::iter::repeat(0)).take(length);
            padded.flat_map(|b| [b >> 4, b & 15]).map(|digit| char::from_digit(digit.into(), 16)).collect()
        }
        _ => None,
    }
}

/// The values of some columns; an entry is `None` if the row image lacks the column.
type Image<'v> = Vec<Option<ColumnValue<'v>>>;

fn image<'v>(row: &Row<'v, '_>, ordinals: &[usize]) -> Image<'v> {
    ordinals.iter().map(|ordinal| row.value(*ordinal)).collect()
}

/// Both images of an update, unless it leaves these columns unchanged. An after image may omit unchanged columns.
fn images_if_changed<'v>(before: &Row<'v, '_>, after: &Row<'v, '_>, ordinals: &[usize]) -> Option<[Image<'v>; 2]> {
    let is_same = |at: &usize| after.value(*at).is_none_or(|now| before.value(*at) == Some(now));
    (!ordinals.iter().all(is_same)).then(|| {
        [image(before, ordinals), ordinals.iter().map(|at| after.value(*at).or_else(|| before.value(*at))).collect()]
    })
}

/// One row event of a parent table.
pub(super) struct ParentEvent<'e> {
    pub(super) table: &'e QualifiedName,
    pub(super) rows: &'e RowsEvent<'e>,
    /// The schema that decodes the rows, and the column that ends a system-versioned row. `None` if it is not known.
    pub(super) schema: Option<(&'e TableSchema, Option<usize>)>,
}

impl ParentEvent<'_> {
    /// Schedules each key that the event inserts to be checked against the source, in the event's own table.
    pub(super) fn note_new_keys(&self, suspects: &mut Suspects, now: u64) -> Result<(), Error> {
        let Some((schema, row_end)) = self.schema else { return Ok(()) };
        let key = || schema.key.iter().filter_map(|at| schema.columns.get(*at));
        let names = Vec::from_iter(key().map(|column| column.name.to_lowercase()));
        for change in self.rows.rows(schema) {
            let new = match versioned::current(change?, row_end) {
                Some(RowChange::Insert(row)) => Some(image(&row, &schema.key)),
                Some(RowChange::Update { before, after }) => {
                    images_if_changed(&before, &after, &schema.key).map(|[_, new]| new)
                }
                _ => None,
            };
            if let Some(new) = new {
                let value = key().zip(new).map(|(column, value)| value_text(column, value?)).collect();
                suspects.note(self.table, &names, value, Origins::at(now).last());
            }
        }
        Ok(())
    }

    pub(super) fn note(
        &self,
        graph: &Graph,
        suspects: &mut Suspects,
        moves: &mut Moves,
        now: u64,
    ) -> Result<(), Error> {
        let cascades = self.rows.may_cascade();
        let stale = suspects.origins(graph, self.table);
        if !cascades && stale.oldest().is_none() {
            return Ok(());
        }
        for key in graph.keys_to(self.table) {
            let position = |schema: &TableSchema, name: &String| {
                schema.columns.iter().position(|c| c.name.to_lowercase() == *name)
            };
            let ordinals = self.schema.and_then(|(schema, _)| {
                key.referenced.iter().map(|name| position(schema, name)).collect::<Option<Vec<usize>>>()
            });
            match ordinals {
                Some(ordinals) => self.note_rows(graph, key, &ordinals, suspects, moves, stale, now)?,
                None if cascades && (self.rows.kind == RowsKind::Update || key.on_delete != Action::None) => {
                    suspects.parent_changed(key, None, now)
                }
                None => suspects.parent_inserted(key, None, stale),
            }
        }
        Ok(())
    }

    fn note_rows(
        &self,
        graph: &Graph,
        key: &ForeignKey,
        ordinals: &[usize],
        suspects: &mut Suspects,
        moves: &mut Moves,
        stale: Origins,
        now: u64,
    ) -> Result<(), Error> {
        let Some((schema, row_end)) = self.schema else { return Ok(()) };
        let text = |image: &Image<'_>| -> Option<Value> {
            ordinals.iter().zip(image).map(|(at, value)| value_text(schema.columns.get(*at)?, (*value)?)).collect()
        };
        // A parent row with NULL in a referenced column cannot have child rows.
        let is_referenced = |image: &&Image<'_>| !image.contains(&Some(ColumnValue::Null));
        let acts = |action: Action| action != Action::None && self.rows.may_cascade();
        // If an insert overwrites a stale row in Doris, only the key columns are known to be equal in both rows.
        let is_in_key = ordinals.iter().all(|at| schema.key.contains(at));
        let may_overwrite = stale.deeper().oldest().is_some();
        for change in self.rows.rows(schema) {
            let (images, inserted) = match versioned::current(change?, row_end) {
                Some(RowChange::Delete(row)) if acts(key.on_delete) => (vec![image(&row, ordinals)], None),
                Some(RowChange::Insert(row)) if may_overwrite => (Vec::new(), Some(image(&row, ordinals))),
                Some(RowChange::Update { before, after }) => {
                    let images = if acts(key.on_update) { images_if_changed(&before, &after, ordinals) } else { None };
                    let moves = may_overwrite && images_if_changed(&before, &after, &schema.key).is_some();
                    let value = |at: &usize| after.value(*at).or_else(|| before.value(*at));
                    (images.map(Vec::from).unwrap_or_default(), moves.then(|| ordinals.iter().map(value).collect()))
                }
                _ => continue,
            };
            if let [old, new] = &images[..]
                && let (Some(old), Some(new)) = (text(old), text(new))
            {
                for (column, (old, new)) in key.referenced.iter().zip(old.iter().zip(&new)) {
                    moves.note(graph, key, column, [old, new]);
                }
            }
            images.iter().filter(is_referenced).for_each(|image| suspects.parent_changed(key, text(image), now));
            if let Some(image) = inserted {
                suspects.parent_inserted(key, text(&image).filter(|_| is_in_key), stale);
            }
        }
        Ok(())
    }
}
