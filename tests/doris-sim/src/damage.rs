//! Corrupts stored rows outside any transaction, to test verification.

use super::row::{Batch, Mark, Values, put_value};
use super::table::{Data, Entry, Schema, Table};
use super::{DorisSim, Shared, sql};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

type Keyed = BTreeMap<Box<[u8]>, Entry>;

/// A way to corrupt a stored row. In JSON, the field `knob` holds the variant's name in lower case.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "knob", rename_all = "lowercase")]
pub enum Damage {
    /// The row is gone, and so is its sequence number.
    Lose,
    /// The row is duplicated. In a UNIQUE table, each later load of the key replaces only one of the copies.
    Double,
    /// A row of a UNIQUE table reverts to its previous version, which may be a deleted one.
    Age,
    /// Some of the row's values are overwritten.
    Alter {
        /// Values by column, hidden ones included; `None` is NULL.
        set: BTreeMap<String, Option<String>>,
    },
    /// A copy of the row with other values, such as another key, is added.
    Add {
        /// Values by column, hidden ones included; `None` is NULL.
        set: BTreeMap<String, Option<String>>,
    },
}

impl Damage {
    /// The names of the JSON form.
    pub(super) const NAMES: [&str; 5] = ["lose", "double", "age", "alter", "add"];

    /// [`Self::Alter`] of one column.
    pub fn alter(column: &str, value: &str) -> Self {
        Self::Alter { set: [(column.to_owned(), Some(value.to_owned()))].into() }
    }

    /// [`Self::Add`] of a copy that differs in one column.
    pub fn add(column: &str, value: &str) -> Self {
        Self::Add { set: [(column.to_owned(), Some(value.to_owned()))].into() }
    }
}

/// The JSON form of [`DorisSim::damage`].
#[derive(Deserialize)]
pub(super) struct Request {
    #[serde(flatten)]
    damage: Damage,
    table: String,
    #[serde(rename = "where")]
    condition: String,
}

impl Request {
    pub(super) fn run(&self, shared: &Shared) -> Result<usize, String> {
        let (db, table) = self.table.split_once('.').ok_or("table must be DATABASE.TABLE")?;
        run(shared, db, table, &self.condition, &self.damage)
    }
}

impl DorisSim {
    /// Damages the visible rows that match `condition`, and returns their number. `condition` is the SQL after WHERE,
    /// such as `id = 7` or `TRUE LIMIT 1 OFFSET 40`. Fails if no row was damaged, so that no test passes by accident.
    pub fn damage(&self, db: &str, table: &str, condition: &str, damage: &Damage) -> Result<usize, String> {
        run(&self.shared, db, table, condition, damage)
    }
}

fn run(shared: &Shared, db: &str, name: &str, condition: &str, damage: &Damage) -> Result<usize, String> {
    let missing = || format!("there is no table {db}.{name}");
    let source = shared.world().snapshot(db, name).ok_or_else(missing)?;
    let schema = source.0.clone();
    let rows = sql::stored_rows(shared, source, condition, *damage == Damage::Age)?;
    let mut world = shared.world();
    let table = world.dbs.get_mut(db).and_then(|db| db.tables.get_mut(name));
    let table = table.filter(|table| table.schema == schema).ok_or_else(missing)?;
    let damaged: Result<usize, String> = rows.iter().map(|row| table.damage(row, damage).map(usize::from)).sum();
    table.rows = table.data.iter(false).count() as u64;
    match damaged? {
        0 => Err(format!("{damage:?} changes no row of {db}.{name} where {condition}")),
        count => Ok(count),
    }
}

impl Table {
    /// Applies `damage` to the stored row. Returns whether the table changed.
    fn damage(&mut self, row: &[u8], damage: &Damage) -> Result<bool, String> {
        match &mut self.data {
            Data::Unique(rows) => {
                self.doubled |= *damage == Damage::Double;
                in_unique(&self.schema, Arc::make_mut(rows), row, damage)
            }
            Data::Duplicate(loads) => in_duplicate(&self.schema, Arc::make_mut(loads).as_mut_slice(), row, damage),
        }
    }
}

fn key_of(schema: &Schema, row: &[u8]) -> Box<[u8]> {
    let mut key = Vec::new();
    schema.key_of(row, &mut key);
    key.into()
}

fn in_unique(schema: &Schema, rows: &mut Keyed, row: &[u8], damage: &Damage) -> Result<bool, String> {
    let key = key_of(schema, row);
    let Some(entry) = rows.get(&key).cloned() else { return Ok(false) };
    let (new_key, new) = match damage {
        Damage::Lose => return Ok(rows.remove(&key).is_some()),
        Damage::Double => {
            let last = last_copy(rows, &key).map_or(&*key, |(copy, _)| copy);
            ([last, &[0]].concat().into(), entry)
        }
        Damage::Age => match entry.older {
            Some(older) => (key, *older),
            None => return Ok(false),
        },
        Damage::Alter { set } | Damage::Add { set } => {
            let row = with_values(schema, &entry.row, set)?;
            let (new_key, adds) = (key_of(schema, &row), matches!(damage, Damage::Add { .. }));
            let taken = (adds || new_key != key) && rows.get(&new_key).is_some_and(|other| !other.mark.deleted);
            if taken || row == entry.row {
                return Ok(false);
            }
            if !adds {
                rows.remove(&key);
            }
            (new_key, Entry { mark: mark_of(schema, &row), version: entry.version, row, older: None })
        }
    };
    rows.insert(new_key, new);
    Ok(true)
}

fn in_duplicate(schema: &Schema, loads: &mut [(u32, Arc<Batch>)], row: &[u8], damage: &Damage) -> Result<bool, String> {
    let instead: Vec<Box<[u8]>> = match damage {
        Damage::Lose => Vec::new(),
        Damage::Double => vec![row.into(), row.into()],
        Damage::Age => return Err("rows of a DUPLICATE table have no older versions".into()),
        Damage::Alter { set } => vec![with_values(schema, row, set)?],
        Damage::Add { set } => vec![row.into(), with_values(schema, row, set)?],
    };
    for (_, load) in loads {
        let Some(at) = (0..load.len()).find(|i| load.row(*i) == row) else { continue };
        let (before, after) = ((0..at).map(|i| load.row(i)), (at + 1..load.len()).map(|i| load.row(i)));
        let mut new = Batch::default();
        for row in before.chain(instead.iter().map(|row| &**row)).chain(after) {
            new.row_buffer().extend_from_slice(row);
            new.end_row();
        }
        *load = Arc::new(new);
        return Ok(instead != [row.into()]);
    }
    Ok(false)
}

fn with_values(schema: &Schema, row: &[u8], set: &BTreeMap<String, Option<String>>) -> Result<Box<[u8]>, String> {
    let mut values: Vec<_> = Values(row).map(|value| value.map(<[u8]>::to_vec)).collect();
    for (name, text) in set {
        let at = schema.column(name).ok_or_else(|| format!("{} has no column {name}", schema.name))?;
        let (column, mut value) = (&schema.columns[at], Vec::new());
        values[at] = match text {
            None if column.nullable => None,
            Some(text) if column.ty.cast(text.as_bytes(), &mut value).is_ok() => Some(value),
            _ => return Err(format!("column {name} cannot hold {}", text.as_deref().unwrap_or("NULL"))),
        };
    }
    let mut out = Vec::new();
    values.iter().for_each(|value| put_value(&mut out, value.as_deref()));
    Ok(out.into())
}

fn mark_of(schema: &Schema, row: &[u8]) -> Mark {
    let value = |at: usize| Values(row).nth(at).flatten();
    let sequence = |at: usize| value(at).map_or(i64::MIN, |text| schema.columns[at].ty.sequence_value(text));
    Mark { sequence: schema.sequence.map_or(0, sequence), deleted: schema.delete_sign().and_then(value) == Some(b"1") }
}

/// The last duplicate of a key. Duplicates are stored under the key plus zero bytes, which is safe because no key is a
/// prefix of another.
fn last_copy<'a>(rows: &'a Keyed, key: &[u8]) -> Option<(&'a [u8], &'a Entry)> {
    let behind = rows.range::<[u8], _>((std::ops::Bound::Excluded(key), std::ops::Bound::Unbounded));
    behind.map(|(copy, entry)| (&**copy, entry)).take_while(|(copy, _)| copy.starts_with(key)).last()
}

/// Each load replaces one copy of a duplicated key: first the original, then one duplicate per load. Returns whether
/// the load of `version` removed a duplicate.
pub(super) fn drop_copy(rows: &mut Keyed, key: &[u8], sequence: i64, version: u32) -> bool {
    let Some((copy, entry)) = last_copy(rows, key) else { return false };
    let replaced = rows.get(key).is_none_or(|first| first.version != entry.version && first.version != version);
    let copy = copy.to_vec();
    replaced && sequence >= entry.mark.sequence && rows.remove(&*copy).is_some_and(|entry| !entry.mark.deleted)
}
