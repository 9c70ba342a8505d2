//! A table's schema and visible rows, with UNIQUE (merge-on-write) and DUPLICATE semantics.

use super::alter::{History, Origin};
use super::damage::drop_copy;
use super::partial::completed as completed_row;
use super::replicas::Tablets;
use super::row::{Batch, Mark, Values, put_value};
use super::tablets::Usage;
use super::types::ColType;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Hidden column that marks a row deleted.
pub const DELETE_SIGN: &str = "__DORIS_DELETE_SIGN__";
/// Hidden column that orders the versions of a key.
pub const SEQUENCE_COL: &str = "__DORIS_SEQUENCE_COL__";
/// Hidden column that holds the commit version.
pub const VERSION_COL: &str = "__DORIS_VERSION_COL__";

/// The data model of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Model {
    /// UNIQUE KEY, merge-on-write.
    Unique,
    /// DUPLICATE KEY.
    Duplicate,
}

/// A column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name as created.
    pub name: String,
    /// Its type.
    pub ty: ColType,
    /// Whether NULL may be stored.
    pub nullable: bool,
    /// Whether it belongs to the key.
    pub key: bool,
    /// Its default, if it has one: `Some(None)` is DEFAULT NULL.
    pub default: Option<Option<String>>,
    /// Its comment.
    pub comment: String,
    /// Whether it is one of the `__DORIS_…__` columns.
    pub hidden: bool,
    /// The start value of AUTO_INCREMENT.
    pub(crate) auto_increment: Option<i64>,
    /// Whether it has ON UPDATE CURRENT_TIMESTAMP.
    pub(crate) on_update: bool,
    pub(crate) origin: Origin,
}

impl Column {
    /// A nullable value column without a default.
    pub(crate) fn plain(name: &str, ty: ColType) -> Self {
        Self {
            name: name.to_owned(),
            ty,
            nullable: true,
            key: false,
            default: None,
            comment: String::new(),
            hidden: false,
            auto_increment: None,
            on_update: false,
            origin: Origin::default(),
        }
    }

    /// Whether the default is an expression such as CURRENT_TIMESTAMP, rather than a literal.
    pub(crate) fn default_is_expression(&self) -> bool {
        let Some(Some(default)) = &self.default else { return false };
        match self.ty {
            ColType::DateTime(_) => default.starts_with("CURRENT_TIMESTAMP"),
            ColType::Date => default == "CURRENT_DATE",
            ColType::Double => matches!(default.as_str(), "PI" | "E"),
            _ => false,
        }
    }
}

/// An index of a table's definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) name: String,
    pub(crate) columns: Vec<String>,
    /// INVERTED, BITMAP, NGRAM_BF or ANN.
    pub(crate) kind: String,
    /// Sorted by name.
    pub(crate) properties: Vec<(String, String)>,
    pub(crate) comment: String,
}

/// A table's partitioning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partitioning {
    /// Whether loads make the partitions they need.
    pub(crate) auto: bool,
    /// The AUTO PARTITION expression, as SHOW CREATE TABLE prints it.
    pub(crate) expression: String,
    /// The partition columns.
    pub(crate) columns: Vec<String>,
    /// The existing partitions, in order.
    pub(crate) parts: Vec<Partition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Partition {
    pub(crate) name: String,
    pub(crate) rows: PartitionRows,
}

/// Which rows a partition holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PartitionRows {
    /// A half-open range of canonical values. `None` is MAXVALUE.
    Range(Vec<Option<String>>, Vec<Option<String>>),
    /// A list of value tuples.
    List(Vec<Vec<Option<String>>>),
}

/// A table's definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    /// The table's name.
    pub name: String,
    /// UNIQUE or DUPLICATE.
    pub model: Model,
    /// Visible columns in order, then the hidden ones that are stored.
    pub columns: Vec<Column>,
    /// How many leading columns are the key.
    pub keys: usize,
    /// Distribution columns.
    pub distribution: Vec<String>,
    /// Buckets; None is AUTO.
    pub buckets: Option<u32>,
    /// Properties as given, in order.
    pub properties: Vec<(String, String)>,
    /// The table's comment.
    pub comment: String,
    /// The index of the sequence column: either the hidden one, or the user column that `sequence_col` names.
    pub sequence: Option<usize>,
    /// The cluster key, if rows are not sorted by the table's key.
    pub(crate) cluster: Vec<String>,
    pub(crate) indexes: Vec<Index>,
    pub(crate) partitioning: Option<Partitioning>,
    /// The number of TRUNCATEs. A load that was planned before one loses its rows.
    pub(crate) truncated: u32,
}

impl Schema {
    /// The index of a column, by its name in any case.
    pub fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.name.eq_ignore_ascii_case(name))
    }

    /// The columns a reader sees without `show_hidden_columns`.
    pub fn visible(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|c| !c.hidden)
    }

    /// The index of the delete sign of a UNIQUE table.
    pub(crate) fn delete_sign(&self) -> Option<usize> {
        self.columns.iter().position(|c| c.name == DELETE_SIGN)
    }

    /// Whether a row replaces its older version when it is loaded, and not when it is read.
    pub fn merge_on_write(&self) -> bool {
        self.model == Model::Unique && self.property("enable_unique_key_merge_on_write") != Some("false")
    }

    /// A DUPLICATE table without keys or properties.
    pub(crate) fn plain(name: &str, columns: Vec<Column>) -> Self {
        Self {
            name: name.to_owned(),
            model: Model::Duplicate,
            columns,
            keys: 0,
            distribution: Vec::new(),
            buckets: None,
            properties: Vec::new(),
            comment: String::new(),
            sequence: None,
            cluster: Vec::new(),
            indexes: Vec::new(),
            partitioning: None,
            truncated: 0,
        }
    }

    /// The number of buckets of a new partition. `AUTO` derives it from `estimate_partition_size`, as Doris 4.0 does
    /// when disk space is not the limit.
    pub fn bucket_count(&self) -> u32 {
        let megabytes = self.property("estimate_partition_size").and_then(|size| {
            let (number, unit) = size.split_at(size.find(|c: char| !c.is_ascii_digit())?);
            let shift = "MGT".find(unit.chars().next()?.to_ascii_uppercase())?;
            number.parse::<u32>().ok()?.checked_mul(1 << (10 * shift))
        });
        // Doris expects a compression of 5 to 1.
        self.buckets.unwrap_or_else(|| match megabytes.map(|size| size / 5) {
            None => 10,
            Some(..=100) => 1,
            Some(..=1024) => 2,
            Some(size) => size.div_ceil(5 * 1024).min(128),
        })
    }

    /// The value of a property.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.iter().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }

    /// Appends the key bytes of an encoded row.
    pub(crate) fn key_of(&self, row: &[u8], out: &mut Vec<u8>) {
        for (column, value) in self.columns.iter().zip(Values(row)).take(self.keys) {
            match value {
                None => out.push(0),
                Some(v) => {
                    out.push(1);
                    column.ty.order_key(v, out);
                }
            }
        }
    }
}

/// The current version of a key in a UNIQUE table.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) mark: Mark,
    pub(crate) version: u32,
    pub(crate) row: Box<[u8]>,
    /// The row's previous version, which `Damage::Age` restores.
    pub(crate) older: Option<Box<Self>>,
}

/// The visible rows.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    /// By encoded key. Deleted keys stay as tombstones, because later rows are compared with their sequence numbers.
    Unique(Arc<BTreeMap<Box<[u8]>, Entry>>),
    /// The loads in commit-version order.
    Duplicate(Arc<Vec<(u32, Arc<Batch>)>>),
}

#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) id: i64,
    pub(crate) schema: Arc<Schema>,
    pub(crate) data: Data,
    /// The number of live rows.
    pub(crate) rows: u64,
    /// The visible version. It starts at 1, and each write increments it.
    pub(crate) version: u32,
    pub(crate) usage: Usage,
    /// Whether retention has ever dropped a partition.
    pub(crate) has_expired_partitions: bool,
    /// The number of loaded rows that had the same sequence number as the stored row, but different values. Check T22
    /// in `tests/doris-conformance.md` forbids them.
    pub(crate) sequence_conflicts: u64,
    pub(crate) history: History,
    pub(crate) tablets: Tablets,
    /// Subcolumns of VARIANT columns, by column ID, in releases that limit them.
    pub(crate) variant_paths: BTreeSet<(u32, String)>,
    /// Whether `Damage::Double` has ever duplicated a key.
    pub(crate) doubled: bool,
    /// The rows of SHOW CONSTRAINTS.
    pub(crate) constraints: Vec<[String; 3]>,
}

impl Table {
    pub(crate) fn new(id: i64, mut schema: Schema) -> Self {
        let (data, history) = (Self::empty(schema.model), History::begin(id, &mut schema));
        let schema = Arc::new(schema);
        Self {
            id,
            schema,
            data,
            rows: 0,
            version: 1,
            usage: Usage::default(),
            has_expired_partitions: false,
            sequence_conflicts: 0,
            history,
            tablets: Tablets::new(),
            variant_paths: BTreeSet::new(),
            doubled: false,
            constraints: Vec::new(),
        }
    }

    fn empty(model: Model) -> Data {
        match model {
            Model::Unique => Data::Unique(Arc::default()),
            Model::Duplicate => Data::Duplicate(Arc::default()),
        }
    }

    /// Replaces the partitions with empty ones.
    pub(crate) fn truncate(&mut self) {
        self.data = Self::empty(self.schema.model);
        self.variant_paths.clear();
        (self.rows, self.version) = (0, 1);
        self.usage.truncate();
        Arc::make_mut(&mut self.schema).truncated += 1;
    }

    /// Deletes the rows that match `hits`, and returns their number. UNIQUE tables keep tombstones.
    pub(crate) fn delete(&mut self, hits: impl Fn(&[u8]) -> bool) -> u64 {
        let sign = self.schema.delete_sign();
        let mut deleted = 0;
        match &mut self.data {
            Data::Unique(rows) => {
                for entry in Arc::make_mut(rows).values_mut().filter(|e| !e.mark.deleted && hits(&e.row)) {
                    deleted += 1;
                    entry.mark.deleted = true;
                    entry.version = self.version + 1;
                    let mut row = Vec::new();
                    for (i, value) in Values(&entry.row).enumerate() {
                        put_value(&mut row, if Some(i) == sign { Some(b"1") } else { value });
                    }
                    entry.row = row.into();
                }
            }
            Data::Duplicate(loads) => {
                for (_, batch) in Arc::make_mut(loads) {
                    if !(0..batch.len()).any(|i| hits(batch.row(i))) {
                        continue;
                    }
                    let mut left = Batch::default();
                    for row in (0..batch.len()).map(|i| batch.row(i)) {
                        if hits(row) {
                            deleted += 1;
                        } else {
                            left.row_buffer().extend_from_slice(row);
                            left.end_row();
                        }
                    }
                    *batch = Arc::new(left);
                }
            }
        }
        self.version += 1;
        self.rows -= deleted;
        deleted
    }

    /// Removes the tombstones of the keys that `load` deleted, as compaction does. An older row can then bring a key
    /// back.
    pub(crate) fn forget_deletes(&mut self, load: &Batch) {
        let Data::Unique(map) = &mut self.data else { return };
        let map = Arc::make_mut(map);
        for (key, mark) in (0..load.len()).map(|i| load.keyed(i)) {
            if mark.deleted && map.get(key).is_some_and(|entry| entry.mark.deleted) {
                map.remove(key);
            }
        }
    }

    /// Makes a committed load's rows visible. Called in commit order, with rows in the current schema.
    pub(crate) fn apply(&mut self, batch: &Arc<Batch>) {
        self.version += 1;
        let version = self.version;
        self.rows += batch.counted;
        match &mut self.data {
            Data::Duplicate(loads) => {
                self.rows += batch.len() as u64;
                if batch.len() > 0 {
                    Arc::make_mut(loads).push((version, batch.clone()));
                }
            }
            Data::Unique(map) => {
                let map = Arc::make_mut(map);
                let has_sequence = self.schema.sequence.is_some();
                for i in 0..batch.len() {
                    let (key, mut mark) = batch.keyed(i);
                    let row = batch.row(i);
                    self.rows -= u64::from(self.doubled && drop_copy(map, key, mark.sequence, version));
                    let Some(old) = map.get_mut(key) else {
                        self.rows += u64::from(!mark.deleted);
                        map.insert(key.into(), Entry { mark, version, row: row.into(), older: None });
                        continue;
                    };
                    let skipped = batch.stored_by_row.get(i);
                    // A flexible update without a sequence number takes that of the stored row.
                    let keeps_sequence = skipped.zip(self.schema.sequence).is_some_and(|(skipped, at)| skipped[at]);
                    if keeps_sequence {
                        mark.sequence = old.mark.sequence;
                    }
                    let has_sequence = has_sequence && !keeps_sequence;
                    if has_sequence && !wins(mark, old.mark) {
                        continue;
                    }
                    let fixed = batch.stored.as_ref().filter(|_| !mark.deleted);
                    let completed = skipped.or(fixed).filter(|_| !old.mark.deleted);
                    let completed = completed.map(|stored| completed_row(stored, row, &old.row));
                    let row = completed.as_deref().unwrap_or(row);
                    if has_sequence && mark == old.mark && *old.row != *row {
                        self.sequence_conflicts += 1;
                    }
                    self.rows += u64::from(!mark.deleted);
                    self.rows -= u64::from(!old.mark.deleted);
                    let older = std::mem::replace(old, Entry { mark, version, row: row.into(), older: None });
                    old.older = Some(Box::new(Entry { older: None, ..older }));
                }
            }
        }
    }
}

/// Whether a new row replaces the stored one. The larger sequence number wins. On a tie, a delete wins, an insert over
/// a deleted row stays invisible (Doris issue #17739), and otherwise the later load wins.
fn wins(new: Mark, old: Mark) -> bool {
    match new.sequence.cmp(&old.sequence) {
        std::cmp::Ordering::Greater => true,
        std::cmp::Ordering::Less => false,
        std::cmp::Ordering::Equal => new.deleted || !old.deleted,
    }
}

#[cfg(test)]
mod tests {
    use super::super::row::put_value;
    use super::*;

    #[test]
    fn older_row_returns_after_its_tombstone_is_compacted() {
        let key = Column { nullable: false, key: true, ..Column::plain("k", ColType::Int) };
        let schema = Schema { model: Model::Unique, keys: 1, sequence: Some(1), ..Schema::plain("t", vec![key]) };
        let load = |sequence, deleted| {
            let mut batch = Batch::default();
            put_value(batch.row_buffer(), Some(b"7"));
            batch.end_keyed_row(Mark { sequence, deleted }, |row, key| schema.key_of(row, key));
            Arc::new(batch)
        };
        for (forgets, rows) in [(false, 0), (true, 1)] {
            let mut table = Table::new(1, schema.clone());
            for load in [load(5, true), load(3, false)] {
                table.apply(&load);
                if forgets {
                    table.forget_deletes(&load);
                }
            }
            assert_eq!(table.rows, rows);
            // A newer delete removes the row again.
            table.apply(&load(4, true));
            assert_eq!(table.rows, 0);
        }
    }

    #[test]
    fn higher_sequence_wins_and_deletes_win_ties() {
        let m = |sequence, deleted| Mark { sequence, deleted };
        for (new, old, want) in [
            (m(2, false), m(1, false), true),
            (m(1, false), m(2, false), false),
            (m(2, true), m(2, false), true),
            (m(1, true), m(2, false), false),
            (m(2, false), m(2, true), false),
            (m(3, false), m(2, true), true),
            (m(2, false), m(2, false), true),
            (m(1, false), m(2, true), false),
        ] {
            assert_eq!(wins(new, old), want, "{new:?} over {old:?}");
        }
    }
}
