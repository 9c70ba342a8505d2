//! Converts stored and pending rows to a new schema.

use crate::row::{Batch, Mark, Values, put_value};
use crate::table::{Data, Entry, Schema, Table};
use crate::types::ColType;
use std::collections::BTreeMap;
use std::sync::Arc;

impl Table {
    /// Converts the table to `schema`. Returns `None` and changes nothing if a value cannot be cast.
    pub(super) fn alter(&mut self, schema: Schema) -> Option<()> {
        let schema = Arc::new(schema);
        let map = Translation::new(&self.schema, &schema);
        self.data = match &self.data {
            Data::Unique(rows) => {
                let mut new = BTreeMap::new();
                for (key, entry) in rows.iter() {
                    let row: Box<[u8]> = map.row(&entry.row)?.into();
                    let key = if map.keys { map.key(&row) } else { key.clone() };
                    new.insert(key, Entry { row, older: None, ..*entry });
                }
                Data::Unique(Arc::new(new))
            }
            Data::Duplicate(loads) => {
                let batch = |(version, batch): &(u32, Arc<Batch>)| Some((*version, Arc::new(map.batch(batch)?)));
                Data::Duplicate(Arc::new(loads.iter().map(batch).collect::<Option<_>>()?))
            }
        };
        self.schema = schema;
        Some(())
    }
}

/// Converts a load to the table's current schema. Returns `None` if the load was planned before a TRUNCATE, or if a
/// value cannot be cast.
pub(crate) fn current(batch: &Arc<Batch>, schema: &Arc<Schema>) -> Option<Arc<Batch>> {
    match &batch.planned_for {
        Some(old) if old.truncated != schema.truncated => None,
        Some(old) if !Arc::ptr_eq(old, schema) && old.columns != schema.columns => {
            Translation::new(old, schema).batch(batch).map(Arc::new)
        }
        _ => Some(Arc::clone(batch)),
    }
}

/// Where the values of a column come from.
enum Source {
    /// The column's index in the old schema, and its old type if that changed.
    Old(usize, Option<ColType>),
    /// The value of an added column in existing rows.
    Default(Option<String>),
}

struct Translation<'a> {
    new: &'a Schema,
    columns: Vec<(Source, ColType)>,
    /// Whether keys must be encoded again.
    keys: bool,
}

impl<'a> Translation<'a> {
    fn new(old: &Schema, new: &'a Schema) -> Self {
        let columns = new.columns.iter().map(|column| {
            let found = old.columns.iter().position(|c| c.origin.id == column.origin.id);
            let source = match found {
                Some(i) => Source::Old(i, (old.columns[i].ty != column.ty).then_some(old.columns[i].ty)),
                None => Source::Default(column.origin.older.clone()),
            };
            (source, column.ty)
        });
        let columns: Vec<_> = columns.collect();
        let stays = |(i, (source, _)): (usize, &(Source, ColType))| matches!(source, Source::Old(at, None) if *at == i);
        let keys = old.keys != new.keys || !columns[..new.keys].iter().enumerate().all(stays);
        Self { new, columns, keys }
    }

    fn row(&self, row: &[u8]) -> Option<Vec<u8>> {
        let old: Vec<_> = Values(row).collect();
        let mut out = Vec::new();
        for (source, ty) in &self.columns {
            match source {
                Source::Old(i, None) => put_value(&mut out, old[*i]),
                Source::Old(i, Some(was)) => match old[*i] {
                    Some(value) => put_value(&mut out, Some(&converted(value, was, ty)?)),
                    None => put_value(&mut out, None),
                },
                Source::Default(value) => put_value(&mut out, value.as_ref().map(String::as_bytes)),
            }
        }
        Some(out)
    }

    fn key(&self, row: &[u8]) -> Box<[u8]> {
        let mut key = Vec::new();
        self.new.key_of(row, &mut key);
        key.into()
    }

    fn batch(&self, batch: &Batch) -> Option<Batch> {
        let mut new = Batch::default();
        new.counted = batch.counted;
        new.body_bytes = batch.body_bytes;
        for i in 0..batch.len() {
            new.row_buffer().extend(self.row(batch.row(i))?);
            if batch.is_keyed() {
                let (key, mark): (&[u8], Mark) = batch.keyed(i);
                if self.keys {
                    new.end_keyed_row(mark, |row, out| self.new.key_of(row, out));
                } else {
                    new.end_keyed_row(mark, |_, out| out.extend_from_slice(key));
                }
            } else {
                new.end_row();
            }
        }
        let was = |stored: &Arc<[bool]>| {
            let stored = |(source, _): &(Source, ColType)| match source {
                Source::Old(i, _) => stored[*i],
                Source::Default(_) => true,
            };
            self.columns.iter().map(stored).collect()
        };
        new.stored_by_row = batch.stored_by_row.iter().map(was).collect();
        new.stored = batch.stored.as_ref().map(was);
        Some(new)
    }
}

/// A value in its column's new type.
fn converted(value: &[u8], from: &ColType, to: &ColType) -> Option<Vec<u8>> {
    let value = match (from, to) {
        (ColType::DateTime(_), ColType::Date) => &value[..value.len().min(10)],
        _ => value,
    };
    let mut out = Vec::new();
    to.cast(value, &mut out).ok()?;
    Some(out)
}
