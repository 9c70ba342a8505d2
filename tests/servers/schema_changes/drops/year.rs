//! Daily rotations, with kills, rebuilds, schema changes and a binlog gap in between.

use std::collections::BTreeMap;

use millstream_test_runner::is_long;
use millstream_tests::rig::{Rig, rigs};

use super::{fixture, prepared, tables};

/// A table with a key, one without, and two shards.
const TABLES: [&str; 4] = ["t", "bag", "m_1", "m_2"];
const RETENTION: u32 = 3;

fn partition(day: u32) -> String {
    format!("PARTITION p{day} VALUES LESS THAN ({})", 740_000 + day + 1)
}

fn create() -> String {
    let first = Vec::from_iter((0..RETENTION).map(partition)).join(", ");
    let create = |table| {
        let key = if table == "bag" { "" } else { ", PRIMARY KEY (id, at)" };
        format!(
            "CREATE TABLE {table} (id INT NOT NULL, at DATETIME NOT NULL, n INT NOT NULL{key})
             PARTITION BY RANGE (TO_DAYS(at)) ({first});"
        )
    };
    TABLES.map(create).concat()
}

struct Year {
    rig: Rig,
    drops: &'static str,
    /// For each target, the `id` and `n` of the rows that the source had in the dropped partitions.
    dropped: BTreeMap<&'static str, Vec<String>>,
}

impl Year {
    fn target(table: &'static str) -> &'static str {
        table.split('_').next().unwrap()
    }

    /// Inserts rows at both ends of the day, and one that is deleted again.
    fn write(&self, day: u32) {
        for (number, table) in (0..).zip(TABLES) {
            let id = day * 100 + number * 10;
            let date = format!("FROM_DAYS({})", 740_000 + day);
            self.rig.source_sql(&format!(
                "INSERT INTO {table} (id, at, n) VALUES ({id}, {date}, 0), ({id} + 1, {date} + INTERVAL 86399 SECOND, 0),
                     ({id} + 2, {date}, 0);
                 DELETE FROM {table} WHERE id = {id} + 2"
            ));
        }
    }

    fn rotate(&mut self, day: u32, updates: bool) {
        let old = day - RETENTION;
        for table in TABLES {
            let rows = self.rig.source_sql(&format!(
                "ALTER TABLE {table} ADD PARTITION ({}); UPDATE {table} SET n = n + {};
                 SELECT id, n FROM {table} PARTITION (p{old}); ALTER TABLE {table} DROP PARTITION p{old}",
                partition(day),
                u8::from(updates)
            ));
            self.dropped.entry(Self::target(table)).or_default().extend(rows.iter().map(|row| row.join(" ")));
        }
        self.write(day);
    }

    fn alter_all(&self, change: &str) {
        self.rig.source_sql(&TABLES.map(|table| format!("ALTER TABLE {table} {change};")).concat());
    }

    /// Lets a rotation happen in binlogs that the pipeline never reads.
    fn rotate_in_gap(&mut self, day: u32) {
        self.rig.catch_up(&[]);
        self.rig.detach().stop();
        self.rotate(day, false);
        self.rig.purge_binlogs();
        self.rig.go_live();
    }

    fn live_rows(&self, target: &str) -> Vec<String> {
        let filter = if self.drops == "keep" { "WHERE _ms_deleted_at IS NULL" } else { "" };
        self.rig.query(&format!("SELECT id, n FROM up_$db.{target} {filter}"))
    }

    fn source_rows(&self, target: &str) -> Vec<String> {
        let tables = TABLES.into_iter().filter(|table| Self::target(table) == target);
        let rows = tables.flat_map(|table| self.rig.source_sql(&format!("SELECT id, n FROM {table}")));
        let mut rows = Vec::from_iter(rows.map(|row| row.join(" ")));
        rows.sort();
        rows
    }

    fn saved_rows(&self, target: &str) -> Vec<String> {
        let mut rows = self.rig.query(&format!("SELECT id, n FROM up_$db.{target}_ms_dropped"));
        // The rebuild of a mirror leaves its marked rows in a dated table.
        let dated = if target == "bag" { self.rig.old_tables(&self.rig.up, target) } else { Vec::new() };
        for table in dated.iter().map(String::as_str).chain([target]) {
            rows.extend(self.rig.query(&format!("SELECT id, n FROM up_$db.{table} WHERE _ms_deleted_at IS NOT NULL")));
        }
        rows.sort();
        rows
    }

    fn check(&self, has_had_gap: bool) {
        self.rig.catch_up(&[]);
        for (target, dropped) in &self.dropped {
            assert_eq!(self.live_rows(target), self.source_rows(target), "{target}");

            let mut expected = if self.drops == "follow" { Vec::new() } else { dropped.clone() };
            let saved = self.saved_rows(target);
            if *target == "bag" && has_had_gap {
                // No key tells which rows of a mirror a gap has removed, so its whole old table is kept.
                let tables = self.rig.old_tables(&self.rig.up, target);
                let query = |table| self.rig.query(&format!("SELECT id, n FROM up_$db.{table}"));
                let dated = Vec::from_iter(tables.iter().flat_map(query));
                expected.retain(|row| saved.contains(row) || !dated.contains(row));
            }
            expected.sort();
            assert_eq!(saved, expected, "{target}");
        }
    }

    fn run(mut rig: Rig, drops: &'static str, days: u32) {
        rig.tail = format!("[schema]\ndrops = '{drops}'\n");
        rig.source = "on_purged = 'rebuild'".to_owned();
        let mut year = Self { rig, drops, dropped: BTreeMap::new() };
        (0..RETENTION).for_each(|day| year.write(day));
        year.rig.go_live();

        let gap = days - 3;
        for day in RETENTION..days {
            if day == gap {
                year.check(false);
                let tables = tables(&year.rig);
                let is_expected = |name: &String| {
                    ["t", "bag", "m"].contains(&name.trim_end_matches("_ms_dropped"))
                        || drops == "keep" && name.starts_with("bag_until_")
                };
                assert!(tables.iter().all(is_expected), "{tables:?}");
                year.rotate_in_gap(day);
                continue;
            }

            year.rotate(day, true);
            match day % 14 {
                4 | 9 => year.rig.launch(),
                5 => year.alter_all(&format!("ADD c{day} INT")),
                6 => drop(year.rig.expect("resync --rebuild $db.t", 0, "")),
                7 => year.alter_all("MODIFY n BIGINT NOT NULL"),
                8 | 12 => year.check(day > gap),
                10 => drop(year.rig.expect("resync --rebuild $db.bag", 0, "")),
                _ => {}
            }
        }

        year.check(true);
        year.rig.expect("status --exit-code", 0, "");
        year.rig.expect("verify", 0, "");
    }
}

fn days() -> u32 {
    if is_long() { 365 } else { 17 }
}

/// The rows of each dropped partition are in the dropped table, once.
#[test]
fn rotations_move_their_rows() {
    for rig in rigs("year_move", &create()) {
        Year::run(prepared(rig), "move", days());
    }
}

#[test]
fn rotations_mark_their_rows() {
    let Some(rig) = fixture("year_keep", &create()) else { return };
    Year::run(rig, "keep", days());
}

#[test]
fn rotations_remove_their_rows() {
    let Some(rig) = fixture("year_follow", &create()) else { return };
    Year::run(rig, "follow", days());
}
