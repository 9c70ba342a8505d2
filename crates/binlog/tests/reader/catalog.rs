//! When the reader asks for the catalog, and what it remembers.

use millstream_binlog::{BinlogReader, Item};

use super::{ending_at, insert, primed, query, table_map};

/// A program that answers the reader's lookups.
struct Follower {
    reader: BinlogReader,
    /// The name of the only column in the catalog. `None` if the table is not there.
    column: Option<&'static str>,
    lookups: usize,
    rows: Vec<String>,
    offset: u32,
}

impl Follower {
    fn new(column: Option<&'static str>) -> Self {
        Self { reader: primed(), column, lookups: 0, rows: Vec::new(), offset: 4 }
    }

    fn read(&mut self, events: &[Vec<u8>]) {
        for event in events {
            self.offset += 100;
            let event = ending_at(self.offset, event.clone());
            let mut items = self.reader.read(&event).unwrap();
            while let Some(item) = items.next().unwrap() {
                match item {
                    Item::Table(table) if table.needs_catalog() => {
                        self.lookups += 1;
                        let rows = Vec::from_iter(self.column.map(catalog_row));
                        assert_eq!(table.set_catalog(&rows).is_ok(), self.column.is_some());
                    }
                    Item::Rows(rows) => {
                        let mut changes = rows.changes().unwrap();
                        self.rows.push(changes.next().unwrap().unwrap().after.unwrap().to_string());
                    }
                    _ => {}
                }
            }
        }
    }

    /// Reads a transaction on the table with this id, and returns its row.
    fn insert(&mut self, id: u64) -> &str {
        self.read(&[query("BEGIN"), table_map(id), insert(id, 7), query("COMMIT")]);
        self.rows.last().unwrap()
    }
}

fn catalog_row(name: &str) -> Vec<Option<&str>> {
    let mut row = vec![Some(name), Some("NO"), Some("tinyint"), Some("tinyint")];
    row.extend([None; 6]);
    row.extend([Some("0"); 2]);
    row
}

#[test]
fn a_failed_lookup_is_repeated_at_doubling_intervals() {
    let mut follower = Follower::new(None);
    let mut asked = Vec::new();
    for transaction in 1..=4096 {
        follower.read(&[query("BEGIN"), table_map(1), insert(1, 7), table_map(1), insert(1, 7), query("COMMIT")]);
        asked.resize(follower.lookups, transaction);
    }
    assert_eq!(asked, [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 3072, 4096]);
}

#[test]
fn a_table_that_reaches_the_catalog_late_gets_its_names() {
    let mut follower = Follower::new(None);
    assert_eq!(follower.insert(1), "@1=7");

    follower.column = Some("a");
    for _ in 0..3 {
        assert_eq!(follower.insert(1), "a=7");
    }
    assert_eq!(follower.lookups, 2);
}
