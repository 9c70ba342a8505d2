//! When the reader asks for the catalog, and what it remembers.

use millstream_binlog::reader::Lookahead;
use millstream_binlog::{BinlogReader, Item, Position};

use super::{ending_at, insert, prepare, primed, query, reader, table_map};
use crate::fuzz::{event_of, format_description};

/// A program that answers the reader's lookups.
struct Follower {
    reader: BinlogReader,
    /// The name of the only column in the catalog. `None` if the table is not there.
    column: Option<&'static str>,
    lookups: usize,
    rows: Vec<String>,
    /// The descriptions that were last reported, and how many reports there were.
    stored: String,
    reports: usize,
    offset: u32,
}

impl Follower {
    fn new(column: Option<&'static str>) -> Self {
        Self { reader: primed(), column, lookups: 0, rows: Vec::new(), stored: String::new(), reports: 0, offset: 4 }
    }

    /// Another program, which starts from what this one has stored.
    fn restarted(&self, column: &'static str) -> Self {
        let mut follower = Self::new(Some(column));
        follower.reader = reader(&self.reader.resume_point().to_string());
        follower.reader.restore_descriptions(&self.stored).unwrap();
        follower.read(&[format_description("8.4.0")]);
        follower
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
                    Item::End { descriptions: Some(descriptions), .. }
                    | Item::Progress { descriptions: Some(descriptions), .. } => {
                        self.stored = descriptions.to_string();
                        self.reports += 1;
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

fn rotation() -> [Vec<u8>; 2] {
    [event_of(4, b"\x04\0\0\0\0\0\0\0b.2"), format_description("8.4.0")]
}

/// A follower that has seen the column `old`, which the catalog now calls `new`.
fn behind() -> Follower {
    let mut follower = Follower::new(Some("old"));
    assert_eq!(follower.insert(1), "old=7");
    follower.column = Some("new");
    follower
}

#[test]
fn a_description_outlives_the_table_id_and_the_file() {
    let mut follower = behind();
    assert_eq!(follower.insert(2), "old=7");
    follower.read(&rotation());
    assert_eq!(follower.insert(2), "old=7");
    assert_eq!((follower.lookups, follower.reports), (1, 1));
}

#[test]
fn only_a_statement_that_can_change_the_table_outdates_its_description() {
    let outdates = |table: &str, database: &str, sql: &[u8]| {
        let names = [b"\x01d\0", &[table.len() as u8][..], table.as_bytes()].concat();
        let map = |id: u64| event_of(19, &[&id.to_le_bytes(), &names[..], b"\0\x01\x01\0\0"].concat());
        let header = [&[0; 8][..], &[database.len() as u8, 0, 0, 0, 0]].concat();
        let statement = event_of(2, &[&header, database.as_bytes(), b"\0", sql].concat());
        let mut follower = Follower::new(Some("a"));
        follower.read(&[map(1), insert(1, 7), statement, map(2)]);
        follower.lookups == 2
    };

    for (table, database, sql, expected) in [
        ("t", "d", &b"ALTER TABLE t RENAME COLUMN a TO b"[..], true),
        ("t", "", b"/* tool */ alter table `D`.`T` change a b tinyint", true),
        ("t", "d", b"/*!50100ALTER TABLE*/ /*!50100t*/ DROP a", true),
        ("t", "d", b"RENAME TABLE x TO y, u TO t", true),
        ("t", "d", b"CREATE OR REPLACE TABLE t (b TINYINT)", true),
        ("t", "e", b"DROP TABLE d.t", true),
        ("a`b-1", "d", b"DROP TABLE `a``b-1`", true),
        ("2024", "d", b"DROP TABLE `2024`", true),
        ("zoë", "d", b"DROP TABLE zo\xeb", true),
        ("zoë", "d", b"DROP TABLE u", false),
        ("t", "d", b"ALTER TABLE t_2 ADD tt INT", false),
        ("t", "e", b"ALTER TABLE t ADD b INT", false),
        ("t", "d", b"TRUNCATE TABLE t", false),
        ("t", "d", b"ANALYZE TABLE t", false),
        ("t", "e", b"DROP DATABASE D", true),
        ("t", "d", b"DROP DATABASE t", false),
        ("t", "d", b"CREATE VIEW v AS SELECT a FROM t", false),
        ("t", "d", b"CREATE TRIGGER g AFTER INSERT ON t FOR EACH ROW DO 1", false),
        ("t", "d", b"CREATE TABLE u (t INT REFERENCES t (a))", false),
        ("t", "d", b"CREATE TABLE IF NOT EXISTS t (b TINYINT)", false),
        ("t", "d", b"ALTER TABLE t ADD INDEX (a)", false),
        ("t", "d", b"ALTER TABLE e.t DROP d", false),
        ("t", "d", b"ALTER TABLE u RENAME t", true),
        // These are not understood.
        ("t", "d", b"FUTURE STATEMENT ON t", true),
        ("t", "d", b"FUTURE STATEMENT ON u", false),
        ("t", "e", b"RENAME DATABASE d TO f", true),
        ("t", "d", b"/*M! CREATE VIEW v AS */ DROP TABLE t", true),
        // The server writes this in UTF-8, whatever the session's character set is.
        ("zoë", "d", "DROP TABLE `zoÃ«`".as_bytes(), true),
    ] {
        assert_eq!(outdates(table, database, sql), expected, "{}", sql.escape_ascii());
    }
}

#[test]
fn a_table_that_keeps_its_id_after_a_statement_keeps_its_description() {
    let mut follower = behind();
    follower.read(&[query("FUTURE STATEMENT ON d.t")]);
    assert_eq!(follower.insert(1), "old=7");
    follower.read(&rotation());
    assert_eq!(follower.insert(2), "old=7");
}

#[test]
fn another_logged_definition_is_looked_up() {
    let mut follower = behind();
    let with_signedness = event_of(19, &[&table_map(2)[19..], b"\x01\x01\0"].concat());
    follower.read(&[with_signedness, insert(2, 7)]);
    assert_eq!(follower.rows[1], "new=7");
}

#[test]
fn lost_changes_outdate_every_description() {
    let mut follower = behind();
    let incident = event_of(26, b"\x01\0\x04lost");
    let mut items = follower.reader.read(&incident).unwrap();
    while items.next_entry().unwrap().is_some() {}
    assert_eq!(follower.insert(2), "new=7");
}

#[test]
fn a_backlog_keeps_its_names_after_a_restart() {
    let mut follower = behind().restarted("new");
    assert_eq!(follower.insert(5), "old=7");
    assert_eq!(follower.restarted("new").insert(5), "old=7");

    follower.read(&[query("ALTER TABLE d.t RENAME COLUMN old TO new")]);
    assert_eq!(follower.restarted("new").insert(6), "new=7");
    assert_eq!(follower.insert(6), "new=7");
}

#[test]
fn the_stored_descriptions_stay_with_a_resume_point_that_xa_holds() {
    let mut follower = behind();
    follower.read(&[query("XA START X'01',X'',1"), table_map(1), insert(1, 7), prepare(1)]);
    follower.read(&[query("ALTER TABLE d.t RENAME COLUMN old TO new")]);
    assert_eq!(follower.insert(2), "new=7");
    assert_eq!(follower.restarted("later").insert(1), "old=7");

    follower.read(&[query("XA COMMIT X'01',X'',1")]);
    assert_eq!(follower.restarted("later").insert(2), "new=7");
}

#[test]
fn descriptions_from_after_an_undecided_xa_transaction_survive_restarts() {
    let xa = [query("XA START X'01',X'',1"), table_map(1), insert(1, 7), prepare(1)];
    let alter = [query("ALTER TABLE d.t RENAME COLUMN old TO new")];
    let mut first = behind();
    let held_at = first.offset;
    first.read(&xa);
    first.read(&alter);
    assert_eq!(first.insert(2), "new=7");

    let replay = |stopped: &Follower| {
        let mut follower = stopped.restarted("later");
        follower.offset = held_at;
        follower.read(&xa);
        follower
    };
    // The second program stops before it has reached the ALTER again.
    let mut third = replay(&replay(&first));
    third.read(&alter);
    third.insert(2);
    assert_eq!((third.rows, third.lookups), (vec!["old=7".to_owned(), "new=7".to_owned()], 0));

    // If the ALTER does not come, as after a failover, its description is not kept for long.
    let mut elsewhere = replay(&first);
    elsewhere.read(&[query("XA COMMIT X'01',X'',1")]);
    assert_eq!(elsewhere.stored, behind().stored);
}

#[test]
fn a_lookahead_rejects_the_catalog_unless_it_has_seen_that_nothing_has_changed() {
    let verdict = |later: Option<Vec<u8>>| {
        let mut reader = primed();
        let map = ending_at(100, table_map(1));
        let mut items = reader.read(&map).unwrap();
        let Some(Item::Table(table)) = items.next().unwrap() else { panic!("no table") };

        let mut lookahead = Lookahead::default();
        lookahead.begin(table, Position::new("b.1", 200));
        assert_eq!(lookahead.next_dump(), Some(Position::new("b.1", 100).into()));
        lookahead.read(&format_description("8.4.0")).unwrap();
        lookahead.read(&ending_at(150, query("TRUNCATE d.t"))).unwrap();

        // The first dump was cut short.
        assert_eq!(lookahead.next_dump(), Some(Position::new("b.1", 150).into()));
        if let Some(event) = later {
            lookahead.read(&format_description("8.4.0")).unwrap();
            lookahead.read(&ending_at(200, event)).unwrap();
            assert_eq!(lookahead.next_dump(), None);
        }
        assert!((0..100).any(|_| lookahead.next_dump().is_none()));
        let result = lookahead.set_catalog(table, &[catalog_row("a")]).map_err(|error| error.to_string());
        assert!(!table.needs_catalog());
        assert_eq!(table.schema().unwrap().columns[0].name, if result.is_ok() { "a" } else { "@1" });
        result
    };

    assert_eq!(verdict(Some(query("ALTER TABLE d.u DROP a"))), Ok(()));
    for change in [query("ALTER TABLE d.T RENAME COLUMN b TO a"), event_of(26, b"\x01\0\x04lost")] {
        assert!(verdict(Some(change)).unwrap_err().contains("rows of d.t before b.1:200"));
    }
    assert!(verdict(None).unwrap_err().contains("has not read"));
}

#[test]
fn the_stored_form_stays_readable_and_is_checked() {
    let stored = "AWQAAXQAAQEAAA== ZA== dA== b2xk,Tk8=,dGlueWludA==,dGlueWludA==,-,-,-,-,-,-,MA==,MA==\n";
    assert_eq!(behind().stored, stored);

    for (start, prefix, expected) in [("b.1:9", '<', "old=7"), ("b.1:8", '<', "new=7"), ("b.1:9", '>', "new=7")] {
        // The description holds after the statement that ends at b.1:9.
        let stopped = Follower { reader: reader(start), stored: format!("{prefix}Yi4xOjk= {stored}"), ..behind() };
        assert_eq!(stopped.restarted("new").insert(1), expected, "{start} {prefix}");
    }

    for length in 1..stored.len() - 5 {
        let error = reader("b.1:4").restore_descriptions(&stored[..length]).unwrap_err();
        assert!(error.to_string().contains("malformed"), "{length}");
    }
    assert!(primed().restore_descriptions(stored).unwrap_err().to_string().contains("before you read"));
}
