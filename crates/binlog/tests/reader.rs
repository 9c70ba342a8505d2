//! The reader: transactions, resume points, limits and missing facts.

mod catalog;

use millstream_binlog::reader::Missing;
use millstream_binlog::{BinlogFile, BinlogReader, Date, Error, Item, Position, ResumePoint, Timestamp};

use crate::common::{self, LIMIT, fixtures};
use crate::fuzz::{event_of, format_description};

fn events_of(log: &[u8]) -> Vec<Vec<u8>> {
    let mut file = BinlogFile::new(log, LIMIT).unwrap();
    std::iter::from_fn(|| Some(file.next().unwrap()?.bytes.to_vec())).collect()
}

fn fixture(name: &str) -> Vec<Vec<u8>> {
    events_of(&fixtures().into_iter().find(|(own, _)| own == name).unwrap().1)
}

fn reader(start: &str) -> BinlogReader {
    BinlogReader::new(start.parse::<ResumePoint>().unwrap())
}

fn lines(reader: &mut BinlogReader, events: &[Vec<u8>]) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    for event in events {
        let mut items = reader.read(event)?;
        while let Some(item) = items.next()? {
            match item {
                Item::Begin { .. } => lines.push("begin".into()),
                Item::Rows(rows) => {
                    let mut changes = rows.changes()?;
                    while let Some(change) = changes.next()? {
                        lines.push(format!("row {change}"));
                    }
                }
                Item::Statement(query) => lines.push(format!("sql {}", query.sql.escape_ascii())),
                Item::End { outcome, resume, .. } => lines.push(format!("end {outcome} {resume}")),
                Item::Progress { resume, .. } => lines.push(format!("progress {resume}")),
                _ => {}
            }
        }
    }
    Ok(lines)
}

fn starting<'a>(lines: &'a [String], prefix: &str) -> Vec<&'a str> {
    lines.iter().filter_map(|line| line.strip_prefix(prefix)).collect()
}

/// A reader that has read a format description.
fn primed() -> BinlogReader {
    let mut reader = reader("b.1:4");
    lines(&mut reader, &[format_description("8.4.0")]).unwrap();
    reader
}

fn ending_at(end: u32, mut event: Vec<u8>) -> Vec<u8> {
    event[13..17].copy_from_slice(&end.to_le_bytes());
    event
}

fn query(sql: &str) -> Vec<u8> {
    event_of(2, &[&[0; 14], sql.as_bytes()].concat())
}

fn prepare(id: u8) -> Vec<u8> {
    event_of(38, &[0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, id])
}

/// A table with one TINYINT column, and no metadata.
fn table_map(id: u64) -> Vec<u8> {
    event_of(19, &[&id.to_le_bytes()[..], b"\x01d\0\x01t\0\x01\x01\0\0"].concat())
}

/// The last row event of a statement.
fn insert(id: u64, value: u8) -> Vec<u8> {
    event_of(23, &[&id.to_le_bytes()[..6], &[1, 0, 1, 1, 0, value]].concat())
}

#[test]
fn every_row_of_the_fixtures_is_read_and_every_transaction_ends() {
    for (name, log) in fixtures() {
        let mut seen = common::Seen::default();
        common::read(&log, &mut seen).unwrap();
        let lines = lines(&mut reader("b.1:4"), &events_of(&log)).unwrap();
        assert_eq!(starting(&lines, "row ").len(), seen.rows, "{name}");
        assert_eq!(starting(&lines, "begin").len(), starting(&lines, "end ").len(), "{name}");
        for unwanted in ["INTERRUPTED", "sql BEGIN", "sql XA", "<partial"] {
            assert!(!lines.concat().contains(unwanted), "{name}: {unwanted}");
        }
    }
}

#[test]
fn a_gtid_set_lacks_a_prepared_transaction_until_it_is_decided() {
    let lines = lines(&mut reader("gtid:"), &fixture("xa")).unwrap();
    assert_eq!(
        starting(&lines, "end ")
            .join("; ")
            .replace("gtid:dd73c07a-ecbb-11f1-964a-02fc00000001:", "")
            .replace("X'677472696431',X'627175616c31',7", "a")
            .replace("X'00ff',X'01',1", "b"),
        "COMMIT 638; COMMIT 638-639; XA PREPARE a 638-639; XA COMMIT a 638-641; COMMIT 638-642; XA PREPARE b 638-642; \
         XA ROLLBACK b 638-644"
    );
}

#[test]
fn the_position_stays_before_the_oldest_undecided_xa_transaction() {
    let mut reader = primed();
    let rotate = |file: &str| event_of(4, &[&4_u64.to_le_bytes(), file.as_bytes()].concat());
    for (end, event, expected) in [
        (100, query("COMMIT"), "b.1:100"),
        (200, prepare(1), "b.1:100"),
        (300, query("COMMIT"), "b.1:100"),
        (400, prepare(2), "b.1:100"),
        (500, prepare(3), "b.1:100"),
        (600, rotate("b.2"), "b.1:100"),
        (100, query("XA ROLLBACK X'02',X'',1"), "b.1:100"),
        (200, query("XA COMMIT X'01',X'',2"), "b.1:100"),
        (300, query("XA COMMIT X'01',X'',1"), "b.1:400"),
        (400, query("XA COMMIT X'03',X'',1"), "b.2:400"),
        // An end without a position, and one beyond 4 GiB.
        (0, query("COMMIT"), "b.2:400"),
        (u32::MAX, query("BEGIN"), "b.2:400"),
        (100, query("COMMIT"), "b.2:400"),
        (200, rotate("b.3"), "b.3:4"),
    ] {
        lines(&mut reader, &[ending_at(end, event)]).unwrap();
        assert_eq!(reader.resume_point().to_string(), expected, "{end}");
    }
}

#[test]
fn the_position_names_the_next_file_also_without_a_rotate_event() {
    let file = |end| vec![ending_at(90, format_description("8.4.0")), ending_at(end, query("COMMIT"))];
    let stop = vec![ending_at(600, event_of(3, &[]))];
    let rotate = vec![event_of(4, b"\x04\0\0\0\0\0\0\0b.000011")];
    // The files end with a shutdown, a crash and a rotation.
    let events = [file(500), stop, file(2_000_000_000), file(300), rotate, file(400)].concat();
    assert_eq!(
        starting(&lines(&mut reader("b.000008:4"), &events).unwrap(), "end COMMIT "),
        ["b.000008:500", "b.000009:2000000000", "b.000010:300", "b.000011:400"]
    );
}

#[test]
fn only_an_xa_transaction_with_changes_holds_the_resume_point() {
    for (changes, expected) in
        [(vec![], "b.1:900"), (vec![table_map(1), insert(1, 1)], "b.1:4"), (vec![query("DELETE FROM t")], "b.1:4")]
    {
        let mut reader = primed();
        let end = vec![query("XA END X'01',X'',1"), ending_at(900, prepare(1))];
        lines(&mut reader, &[vec![query("XA START X'01',X'',1")], changes, end].concat()).unwrap();
        assert_eq!(reader.resume_point().to_string(), expected);
    }
}

#[test]
fn a_transaction_without_an_end_is_interrupted_and_not_counted() {
    let mut events = fixture("xa");
    events.retain(|event| event[4] != 38);
    let lines = lines(&mut reader("gtid:"), &events).unwrap();
    assert_eq!(starting(&lines, "end INTERRUPTED").len(), 3);
    assert!(lines.last().unwrap().ends_with(":638-639:641:644"), "{lines:?}");
}

#[test]
fn a_two_phase_alter_is_one_statement() {
    let lines = lines(&mut reader("mariadb-gtid:"), &fixture("mariadb-alter-two-phase")).unwrap();
    let statements = starting(&lines, "sql ");
    assert!(statements.iter().any(|sql| sql.to_uppercase().starts_with("ALTER")));
    assert!(statements.windows(2).all(|pair| pair[0] != pair[1]), "{statements:?}");
}

#[test]
fn whatever_could_lose_rows_is_an_error() {
    let message = |mut reader, events: &[Vec<u8>]| lines(&mut reader, events).unwrap_err().to_string();
    assert!(message(reader("b.1:4"), &fixture("xa")[1..]).contains("FORMAT_DESCRIPTION"));
    assert!(message(reader("mariadb-gtid:"), &fixture("xa")).contains("start from a position"));
    assert!(lines(&mut primed(), &[event_of(26, b"\x01\0\x04lost")]).unwrap_err().is_incident());

    let (mut failed, mut unread) = (primed(), primed());
    assert_eq!(lines(&mut failed, &[insert(9, 1)]).unwrap_err().unknown_table_id(), Some(9));
    drop(unread.read(&prepare(1)).unwrap());
    for reader in [failed, unread] {
        assert!(message(reader, &[query("COMMIT")]).contains("start a new reader at b.1:4"));
    }
}

#[test]
fn an_entry_reports_lost_changes() {
    let mut reader = primed();
    let incident = event_of(26, b"\x01\0\x04lost");
    let mut items = reader.read(&incident).unwrap();
    let item = items.next_entry().unwrap().unwrap().item;
    assert!(matches!(item, Item::Incident { message: b"lost", .. }), "{item:?}");
}

#[test]
fn tables_are_evicted_unless_their_statement_is_open() {
    let mut reader = primed();
    for id in (0..30_000).step_by(3) {
        lines(&mut reader, &[table_map(id), table_map(id + 1), table_map(id + 2), insert(id, 1)]).unwrap();
    }
    assert_eq!(lines(&mut reader, &[insert(0, 1)]).unwrap_err().unknown_table_id(), Some(0));
    assert!(lines(&mut primed(), &Vec::from_iter((0..=10_000).map(table_map))).unwrap_err().is_limit());
    assert!(lines(&mut primed(), &vec![prepare(1); 65_537]).unwrap_err().is_limit());
}

#[test]
fn a_catalog_that_does_not_fit_is_refused_and_the_facts_stay_missing() {
    let (mut reader, map, row) = (primed(), table_map(1), insert(1, 200));
    let mut items = reader.read(&map).unwrap();
    let Some(Item::Table(table)) = items.next().unwrap() else { panic!() };
    assert!(table.needs_catalog());
    assert!(table.set_catalog::<&str>(&[]).unwrap_err().to_string().contains("d.t: the table no longer exists"));
    let wider = Vec::from_iter("n,NO,int,int unsigned,,,,,,,0,0".split(',').map(Some));
    assert_eq!(table.set_catalog(&[wider]).unwrap_err().schema_mismatch().unwrap().what, "the type");
    assert!(!table.needs_catalog() && items.next().unwrap().is_none());
    assert_eq!(
        lines(&mut reader, &[insert(1, 100), row.clone()]).unwrap(),
        ["row insert d.t: @1=100", "row insert d.t: @1=<unknown signedness>"]
    );

    let mut items = reader.read(&row).unwrap();
    let Some(Item::Rows(rows)) = items.next().unwrap() else { panic!() };
    let mut changes = rows.changes().unwrap();
    let field = changes.next().unwrap().unwrap().after.unwrap().fields().next().unwrap();
    assert_eq!((field.name(), field.value().unwrap_err().missing()), (None, Some(Missing::Signedness)));
}

#[test]
fn an_insert_without_columns_is_one_row() {
    let read = |ty, data: &[u8]| {
        let rows = event_of(ty, &[&[1, 0, 0, 0, 0, 0, 1, 0, 1, 0], data].concat());
        lines(&mut primed(), &[table_map(1), rows])
    };
    assert_eq!(read(23, &[]).unwrap(), ["row insert d.t: "]);
    // A delete needs columns to find its row, and a row without columns has no bytes.
    assert!(read(25, &[]).unwrap().is_empty());
    assert!(read(23, &[0]).unwrap_err().is_malformed());
}

#[test]
fn the_first_event_of_a_stream_is_read_with_and_without_a_checksum() {
    let mut summed = event_of(4, b"\x04\0\0\0\0\0\0\0b.7....");
    let (head, crc) = summed.split_last_chunk_mut().unwrap();
    *crc = crc32fast::hash(head).to_le_bytes();
    for event in [summed, event_of(4, b"\x04\0\0\0\0\0\0\0b.7")] {
        assert_eq!(lines(&mut reader(":4"), &[event]).unwrap(), ["progress b.7:4"]);
    }
}

#[test]
fn positions_and_dates_have_a_text_form() {
    assert_eq!("b.1:77\n".parse::<Position>().unwrap(), Position::new("b.1", 77));
    for bad in ["", "b.1", "b.1:-4", "gtid:x", "mariadb-gtid:1-2"] {
        assert!(bad.parse::<ResumePoint>().unwrap_err().to_string().contains("is not a resume point"), "{bad}");
    }
    assert_eq!(Date { year: 987, month: 6, day: 5 }.to_string(), "0987-06-05");
    assert_eq!(Timestamp { seconds: 61, micros: 5000 }.to_string(), "1970-01-01 00:01:01.005");
}

#[test]
fn the_reader_can_be_used_in_a_spawned_task() {
    fn is_send<T: Send>() {}
    is_send::<(BinlogReader, millstream_binlog::reader::Items<'_>, Item<'_>, millstream_binlog::reader::Changes<'_>)>();
}
