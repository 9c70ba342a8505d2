//! Encodes binlog events as MySQL 8.0 does, each with its CRC. A transaction consists of GTID, BEGIN, a TABLE_MAP and a
//! rows event per change, and XID.

use crate::every_io::source::{Change, NOTE_LENGTH, Row, TABLES, UUID};

pub(crate) const FILE: &str = "binlog.000001";
/// The Unix timestamp of all events.
const TIME: u32 = 1_765_000_000;

const QUERY: u8 = 2;
const ROTATE: u8 = 4;
const FORMAT_DESCRIPTION: u8 = 15;
const XID: u8 = 16;
const TABLE_MAP: u8 = 19;
const HEARTBEAT: u8 = 27;
const WRITE_ROWS: u8 = 30;
const UPDATE_ROWS: u8 = 31;
const DELETE_ROWS: u8 = 32;
const GTID: u8 = 33;
/// Flag of an event that is generated for the dump and is not in the binlog.
const ARTIFICIAL: u16 = 0x20;

/// Encodes an event that ends at the offset `end`, which is 0 for an event that is in no binlog file.
fn event(ty: u8, flags: u16, end: u32, body: &[u8]) -> Vec<u8> {
    let time = if flags == ARTIFICIAL { 0 } else { TIME };
    let length = u32::try_from(19 + body.len() + 4).unwrap();
    let mut event = Vec::new();
    event.extend_from_slice(&time.to_le_bytes());
    event.push(ty);
    event.extend_from_slice(&1u32.to_le_bytes());
    event.extend_from_slice(&length.to_le_bytes());
    event.extend_from_slice(&end.to_le_bytes());
    event.extend_from_slice(&flags.to_le_bytes());
    event.extend_from_slice(body);
    let crc = crc32fast::hash(&event);
    event.extend_from_slice(&crc.to_le_bytes());
    event
}

/// The ROTATE and format description events that start every dump.
pub(crate) fn beginning() -> [Vec<u8>; 2] {
    let rotate = [&4u64.to_le_bytes()[..], FILE.as_bytes()].concat();
    let mut format = vec![4, 0];
    format.extend_from_slice(b"8.0.20");
    format.resize(52, 0);
    format.extend_from_slice(&TIME.to_le_bytes());
    format.push(19);
    // Zeroed post-header lengths, then the checksum algorithm (CRC32).
    format.extend_from_slice(&[0; 41]);
    format.push(1);
    [event(ROTATE, ARTIFICIAL, 0, &rotate), event(FORMAT_DESCRIPTION, 0, 126, &format)]
}

/// A heartbeat at the offset `end`.
pub(crate) fn heartbeat(end: u32) -> Vec<u8> {
    event(HEARTBEAT, 0, end, FILE.as_bytes())
}

/// The events of a transaction that begins at `at`, and its end offset.
pub(crate) fn transaction(number: u64, changes: &[Change], mut at: u32) -> (Vec<Vec<u8>>, u32) {
    let mut events = Vec::new();
    let mut put = |ty, body: &[u8]| {
        at += u32::try_from(19 + body.len() + 4).unwrap();
        events.push(event(ty, 0, at, body));
    };
    put(
        GTID,
        &[&[0][..], &u128::from_str_radix(&UUID.replace('-', ""), 16).unwrap().to_be_bytes(), &number.to_le_bytes()]
            .concat(),
    );
    put(QUERY, &[&[0; 13][..], &[0], b"BEGIN"].concat());
    for change in changes {
        let (table, ty, images) = match change {
            Change::Insert(table, row) => (*table, WRITE_ROWS, vec![row]),
            Change::Update(table, before, after) => (*table, UPDATE_ROWS, vec![before, after]),
            Change::Delete(table, row) => (*table, DELETE_ROWS, vec![row]),
        };
        put(TABLE_MAP, &table_map(table));
        let mut body = table_id(table);
        // End-of-statement flag; no extra data; two columns, all of them in each image.
        body.extend_from_slice(&[1, 0, 2, 0, 2]);
        body.extend(images.iter().map(|_| 3));
        images.into_iter().for_each(|row| image(row, &mut body));
        put(ty, &body);
    }
    put(XID, &number.to_le_bytes());
    (events, at)
}

fn table_id(table: usize) -> Vec<u8> {
    let id = u64::try_from(table).unwrap() + 100;
    id.to_le_bytes()[..6].to_vec()
}

/// `shop.NAME (BIGINT NOT NULL, VARCHAR(8000) in utf8mb4)`.
fn table_map(table: usize) -> Vec<u8> {
    let name = TABLES[table].as_bytes();
    let length = u8::try_from(name.len()).unwrap();
    let [low, high] = (NOTE_LENGTH * 4).to_le_bytes();
    let types = [2, 8, 15, 2, low, high, 2];
    [&table_id(table)[..], &[1, 0, 4], b"shop\0", &[length], name, &[0], &types].concat()
}

fn image((id, note): &Row, out: &mut Vec<u8>) {
    out.push(if note.is_none() { 2 } else { 0 });
    out.extend_from_slice(&id.to_le_bytes());
    if let Some(note) = note {
        out.extend_from_slice(&u16::try_from(note.len()).unwrap().to_le_bytes());
        out.extend_from_slice(note.as_bytes());
    }
}
