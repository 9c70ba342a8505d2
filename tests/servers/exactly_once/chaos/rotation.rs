//! Two partitioned tables whose oldest partition is dropped again and again. No ID is used twice.

use std::collections::BTreeSet;

use fastrand::Rng;
use millstream_tests::doris::{DorisSim, Fault, Knob};
use millstream_tests::server::Server;

use super::settings::Settings;
use super::source::Source;
use super::table::DATABASE;

/// Each table with its partitioning expression. Doris cannot select the partitions of the second one.
const TABLES: [(&str, &str); 2] = [("rotated", "id"), ("rotated_unselected", "ABS(id)")];
/// The IDs of one partition.
const SPAN: u32 = 1000;
const PARTITIONS: u32 = 3;
/// The rows that are deleted just before their partition is dropped.
const DELETED: &str = "id % 5 = 0";

fn partition(number: u32) -> String {
    format!("PARTITION p{number} VALUES LESS THAN ({})", (number + 1) * SPAN)
}

pub(super) fn create(source: &mut Source<'_>) {
    let partitions = Vec::from_iter((0..PARTITIONS).map(partition)).join(", ");
    for (table, term) in TABLES {
        source.run(&format!(
            "CREATE TABLE {DATABASE}.{table} (id INT PRIMARY KEY, turn INT) PARTITION BY RANGE ({term}) ({partitions})"
        ));
    }
}

pub(super) fn route() -> String {
    let route = |(table, _)| format!("[[route]]\nmatch = \"{DATABASE}.{table}\"\nto = \"up_{DATABASE}.{table}\"\n");
    TABLES.map(route).concat()
}

/// Has Doris reject the columns that some rotations add, so that the targets are rebuilt instead.
pub(super) fn reject_new_columns(doris: &DorisSim) {
    for (table, _) in TABLES {
        let rejection = Fault::StatementFails { message: "Column[id] have materialized view index".to_owned() };
        doris.set(Knob::always(rejection).table(&format!("`{table}` ADD COLUMN `added_")));
    }
}

/// Inserts a row into the newest partition, updates the oldest row, and now and then rotates.
pub(super) fn write(source: &mut Source<'_>, rng: &mut Rng) {
    let newest = source.rotations + PARTITIONS - 1;
    let id = newest * SPAN + rng.u32(..SPAN);
    let rotates = rng.u8(..40) == 0;

    for (table, _) in TABLES {
        let table = format!("{DATABASE}.{table}");
        source.attempt(&format!("INSERT IGNORE INTO {table} (id, turn) VALUES ({id}, 0)"));
        source.attempt(&format!("UPDATE {table} SET turn = turn + 1 ORDER BY id LIMIT 1"));
        if rotates {
            source.run(&format!("ALTER TABLE {table} ADD PARTITION ({})", partition(newest + 1)));
            if source.rotations % 3 == 1 {
                source.run(&format!("ALTER TABLE {table} ADD added_{} INT", source.rotations));
            }
            source.run(&format!("DELETE FROM {table} PARTITION (p{}) WHERE {DELETED}", source.rotations));
            source.run(&format!("ALTER TABLE {table} DROP PARTITION p{}", source.rotations));
        }
    }

    if rotates {
        source.rotations += 1;
        source.trace.count("rotations", 1);
    }
}

#[derive(Default)]
pub(super) struct Rotation([Seen; 2]);

impl Rotation {
    pub(super) fn difference(&mut self, server: &Server, doris: &DorisSim, settings: &Settings) -> Option<String> {
        self.0.iter_mut().zip(TABLES).find_map(|(seen, (table, _))| seen.difference(table, server, doris, settings))
    }
}

/// The IDs that Doris has had at rest.
#[derive(Default)]
struct Seen(BTreeSet<String>);

impl Seen {
    /// The target must equal the source, and a row that Doris once had must be there once, unless it was deleted or
    /// drops are followed.
    fn difference(&mut self, table: &str, server: &Server, doris: &DorisSim, settings: &Settings) -> Option<String> {
        let target = format!("up_{DATABASE}.{table}");
        let select = |query: &str| {
            let rows = doris.sql(query).unwrap_or_default().into_iter();
            Vec::from_iter(rows.map(|row| Vec::from_iter(row.into_iter().flatten())))
        };

        let marked = select(&format!("SELECT id, turn FROM {target} WHERE _ms_deleted_at IS NOT NULL"));
        let mut live = select(&format!("SELECT id, turn FROM {target} ORDER BY id"));
        live.retain(|row| !marked.contains(row));
        let expected = server.sql(&format!("SELECT id, turn FROM {DATABASE}.{table} ORDER BY id"));
        if live != expected {
            return Some(format!("{target} has {live:?} instead of {expected:?}"));
        }

        let moved = select(&format!("SELECT id FROM {target}_ms_dropped"));
        let deleted = select(&format!("SELECT id FROM {target}_ms_dropped WHERE {DELETED} AND _ms_may_be_deleted = 0"));
        if !deleted.is_empty() {
            return Some(format!("{target} has saved the deleted rows {deleted:?} as dropped"));
        }

        let mut present = BTreeSet::new();
        if let Some(row) = [live, marked, moved].concat().into_iter().find(|row| !present.insert(row[0].clone())) {
            return Some(format!("{target} has the row {row:?} twice"));
        }

        // If a rebuild cannot tell which rows were dropped, it keeps the whole old table.
        for dated in
            doris.tables(&format!("up_{DATABASE}")).iter().filter(|it| it.starts_with(&format!("{table}_until_")))
        {
            present.extend(select(&format!("SELECT id FROM up_{DATABASE}.{dated}")).concat());
        }

        let follows = !settings.is_init() && settings.get("drops") == "follow";
        if !follows && let Some(id) = self.0.difference(&present).next() {
            return Some(format!("{target} has lost the row {id}"));
        }
        present.retain(|id| !id.ends_with(['0', '5']));
        self.0 = present;
        None
    }
}
