//! What the test knows of a source table.
//!
//! Every row has four columns that no schema change touches. With them, the oracle can replay a history without knowing the key:
//!
//! - `uid` identifies the row, and is never used twice.
//! - `ver` increases by one with each update.
//! - `gen` increases whenever the table is emptied or replaced.
//! - `wid` is the table's clock at the row's last write.

use std::collections::BTreeMap;
use std::fmt;

use fastrand::Rng;

use super::settings::Settings;
use super::values::{any_type, hex, text_literal};

pub(super) const DATABASE: &str = "s";
/// A huge row has 1 MB in each of these columns, which is the most that the simulator stores in one value.
pub(super) const BIG: [&str; 5] = ["big0", "big1", "big2", "big3", "big4"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Key {
    Int,
    Pair,
    Text,
    None,
}

pub(super) struct Target {
    /// `database.table` in Doris.
    pub(super) name: String,
    pub(super) is_history: bool,
    /// Whether `sink.keyless` has chosen this history. It starts again when its table is replaced.
    pub(super) is_stand_in: bool,
    /// The table's name in `_ms_shard`, if the target is a merged table.
    pub(super) shard: Option<&'static str>,

    /// Whether the target is partitioned by a date that most updates change.
    pub(super) is_partitioned: bool,
    /// Whether the target has a longer flush interval than the others.
    pub(super) is_slow: bool,
    /// Whether the target has the settings [`SHAPE`].
    pub(super) is_shaped: bool,
    /// Whether the target has the setting [`KEEP_DELETED`].
    pub(super) keeps_deleted: bool,
}

/// Every third version of a row is outside the filter, so rows leave and enter it all the time.
pub(super) const SHAPE: &str = "filter = \"ver MOD 3 <> 1\"\nrename = { big1 = \"second\" }\n\
    columns = { big0 = \"left(big0, 20)\", tag = \"concat('u', CAST(uid + ver AS STRING))\" }\n";

/// Keeps a deleted row unless it was updated exactly once.
pub(super) const KEEP_DELETED: &str = "keep_deleted = \"ver <> 1\"\n";

impl Target {
    /// Restricts `condition` to this shard's rows, if the target is a merged table.
    pub(super) fn rows_where(&self, condition: &str) -> String {
        self.shard.map_or_else(|| condition.to_owned(), |shard| format!("_ms_shard = '{shard}' AND {condition}"))
    }

    /// Whether the target has the setting `load_time`.
    pub(super) const fn has_load_time(&self) -> bool {
        self.is_slow || self.is_shaped || self.shard.is_some()
    }

    /// Whether this version of a row passes the target's filter.
    pub(super) const fn has(&self, ver: u64) -> bool {
        !self.is_shaped || ver % 3 != 1
    }
}

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) ty: &'static str,
    /// The table's logical clock at the column's last schema change.
    pub(super) since: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) ver: u64,
    /// The number from which the row's key is derived. New rows reuse the slots of deleted ones.
    pub(super) slot: u16,
}

/// A row change, as a history must show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    pub(super) uid: u64,
    pub(super) ver: u64,
    pub(super) is_delete: bool,
}

/// What has happened to a table in the current round.
#[derive(Default)]
pub(super) struct Round {
    pub(super) changes: Vec<Change>,
    /// Whether a snapshot may have run, in which case the append target need not contain every change.
    pub(super) had_snapshot: bool,
    pub(super) had_unlogged_change: bool,
    pub(super) was_dropped: bool,
    /// Whether an ALTER may have changed the values of existing rows.
    pub(super) changed_values: bool,
}

pub(super) struct Table {
    pub(super) name: &'static str,
    pub(super) key: Key,
    pub(super) targets: Vec<Target>,
    /// Whether the table gets ordinary writes only. What happens to other tables must not affect it.
    pub(super) is_bystander: bool,
    pub(super) exists: bool,
    pub(super) key_columns: Vec<Column>,
    /// The columns that schema changes work on.
    pub(super) columns: Vec<Column>,
    /// The current rows, by `uid`.
    pub(super) rows: BTreeMap<u64, Row>,
    /// The `uid` of the row that has huge values, until its next write.
    pub(super) huge: Option<u64>,
    /// Key numbers (`slot`) that were deleted and not reused, each with the deleted row's `uid` and generation. A
    /// rollback does not restore this map.
    pub(super) vacated: BTreeMap<u16, (u64, u64)>,
    /// The `uid` and `ver` of each row that was written with a date that Doris cannot store.
    pub(super) bad_dates: Vec<(u64, u64)>,
    /// How many old tables (`NAME_until_…`) rebuilds had left behind for `keep_deleted` targets at the last check.
    pub(super) dated_tables: usize,
    pub(super) generation: u64,
    clock: u64,
    pub(super) round: Round,
    /// The changes that the table's history must have.
    pub(super) expected: Vec<Change>,
    /// How many of them a stand-in may have lost to `schema.reloads = "replace"`.
    pub(super) reloaded_changes: usize,
    was_reloaded: bool,
    /// Whether the table was resynced or replaced. Its history can then have changes before their rows' snapshot.
    pub(super) was_read_again: bool,
}

pub(super) fn tables(settings: &Settings, rng: &mut Rng) -> Vec<Table> {
    let target = |database: &str, table: &str, is_slow| Target {
        name: format!("{database}_{DATABASE}.{table}"),
        is_history: database == "log",
        is_stand_in: table.ends_with("_ms_history")
            || table.starts_with("keyless") && settings.get("keyless") == "append",
        shard: None,

        // Partial row images cannot move a row to another partition.
        is_partitioned: settings.get("image") == "FULL"
            && ["by_pair", "by_text", "parts_kept"].contains(&table)
            && database == "up",
        is_shaped: table.ends_with("_shaped"),
        keeps_deleted: table.ends_with("_kept"),
        is_slow,
    };
    let mut tables = vec![
        Table::new("by_int", Key::Int, vec![target("up", "by_int", false), target("log", "by_int", false)], rng),
        Table::new("by_pair", Key::Pair, vec![target("up", "by_pair", false), target("up", "pair_copy", true)], rng),
        Table::new("by_text", Key::Text, vec![target("up", "by_text", false), target("log", "by_text", true)], rng),
        Table::new("slow", Key::Int, vec![target("up", "slow", true)], rng),
        Table::new("keyless", Key::None, vec![target("log", "keyless", false)], rng),
        Table {
            is_bystander: true,
            ..Table::new("calm", Key::Int, vec![target("up", "calm", false), target("log", "calm", false)], rng)
        },
    ];
    for name in ["merged", "merged_too"] {
        let targets = ["up", "log"].map(|database| Target { shard: Some(name), ..target(database, "merged", false) });
        tables.push(Table::new(name, Key::Int, targets.into(), rng));
    }
    if settings.get("image") == "FULL" {
        tables[1].targets.push(target("up", "pair_shaped", false));
        tables[2].targets.push(target("log", "text_shaped", false));
        tables[3].targets.extend([target("up", "slow_kept", true), target("up", "parts_kept", true)]);
        tables[4].targets.push(target("log", "keyless_shaped", false));
    }
    if settings.get("keyless") == "mirror" && settings.get("image") == "FULL" {
        tables[4].targets.extend([target("up", "keyless", false), target("up", "keyless_shaped", true)]);
        // Its partitions rule out a mirror.
        tables[4].targets.push(Target { is_partitioned: true, ..target("log", "keyless_parts_ms_history", false) });
    }
    if settings.get("image") == "MINIMAL" {
        // A history needs full row images.
        tables.iter_mut().for_each(|table| table.targets.retain(|target| !target.is_history));
        tables.retain(|table| !table.targets.is_empty());
    }
    tables
}

fn column(name: &str, ty: &'static str) -> Column {
    Column { name: name.to_owned(), ty, since: 0 }
}

impl Table {
    fn new(name: &'static str, key: Key, targets: Vec<Target>, rng: &mut Rng) -> Self {
        let key_columns = match key {
            Key::Int => vec![column("id", "INT")],
            Key::Pair => vec![column("k1", "SMALLINT"), column("k2", "VARBINARY(8)")],
            Key::Text => vec![column("name", "VARCHAR(12) COLLATE utf8mb4_general_ci")],
            Key::None => Vec::new(),
        };
        let is_shard = targets[0].shard.is_some();
        Self {
            name,
            key,
            targets,
            is_bystander: false,
            exists: false,
            key_columns,
            columns: ["v1", "v2", "v3"].map(|name| column(name, any_type(is_shard, rng))).to_vec(),
            rows: BTreeMap::new(),
            huge: None,
            vacated: BTreeMap::new(),
            bad_dates: Vec::new(),
            dated_tables: 0,
            generation: 0,
            clock: 0,
            round: Round::default(),
            expected: Vec::new(),
            reloaded_changes: 0,
            was_reloaded: false,
            was_read_again: false,
        }
    }

    pub(super) const fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    pub(super) fn last_column_change(&self) -> Option<u64> {
        self.columns.iter().map(|column| column.since).max()
    }

    pub(super) fn is_shard(&self) -> bool {
        self.targets[0].shard.is_some()
    }

    pub(super) fn has_history(&self) -> bool {
        self.targets.iter().any(|target| target.is_history)
    }

    pub(super) fn all_columns(&self) -> Vec<Column> {
        let fixed = ["uid", "ver", "gen", "wid"].map(|name| column(name, "BIGINT"));
        let others = [column("day", "DATE")].into_iter().chain(BIG.map(|name| column(name, "LONGTEXT")));
        self.key_columns.iter().cloned().chain(fixed).chain(self.columns.iter().cloned()).chain(others).collect()
    }

    pub(super) fn create_statement(&self) -> String {
        let mut parts: Vec<String> = self.all_columns().iter().map(|c| format!("{} {}", c.name, c.ty)).collect();
        let key: Vec<&str> = self.key_columns.iter().map(|column| column.name.as_str()).collect();
        parts.extend((!key.is_empty()).then(|| format!("PRIMARY KEY ({})", key.join(", "))));
        format!("CREATE TABLE {self} ({}) DEFAULT CHARSET utf8mb4", parts.join(", "))
    }

    pub(super) fn free_slot(&self, rng: &mut Rng) -> u16 {
        std::iter::repeat_with(|| rng.u16(..1000)).find(|slot| self.rows.values().all(|row| row.slot != *slot)).unwrap()
    }

    /// The key columns with the literals of a slot. Different slots have different keys in every collation; a text's case is random.
    pub(super) fn key_values(&self, slot: u16, rng: &mut Rng) -> Vec<(String, String)> {
        let values = match self.key {
            Key::Int => vec![(i32::from(slot) - 100).to_string()],
            Key::Pair => {
                let bytes = [[0, 1, 2, b'A', 255][usize::from(slot / 20 % 5)], u8::try_from(slot / 100).unwrap()];
                vec![(slot % 20).to_string(), format!("X'{}'", hex(&bytes))]
            }
            Key::Text => {
                let name = format!("{}{slot}", ["a", "b", "é", "e", "z", "\x01x", "_"][usize::from(slot % 7)]);
                vec![text_literal(&if rng.bool() { name.to_uppercase() } else { name })]
            }
            Key::None => Vec::new(),
        };
        self.key_columns.iter().map(|column| column.name.clone()).zip(values).collect()
    }

    /// Discards the expected changes, because a resync may have truncated the table's history.
    pub(super) fn forget_history(&mut self) {
        self.expected.clear();
        self.reloaded_changes = 0;
        self.round.had_snapshot = true;
        self.was_read_again = true;
    }

    /// Adds the round's changes to those that the history must have, unless a snapshot may have absorbed them.
    pub(super) fn expect_round(&mut self, settings: &Settings) {
        let changes = std::mem::take(&mut self.round.changes);
        if !self.round.had_snapshot {
            self.expected.extend(changes);
        }

        // An ALTER that changes values within a day belongs to the reload.
        self.was_reloaded |= self.round.was_dropped && settings.reloads() == "replace";
        if self.was_reloaded && (self.round.was_dropped || self.round.changed_values) {
            self.reloaded_changes = self.expected.len();
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{DATABASE}.{}", self.name)
    }
}
