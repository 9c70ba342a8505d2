//! Encodes single events.

use crate::fuzz::primitives::{counted, hex, lenenc, little, zlib, zstd};

pub(super) const ARTIFICIAL: u16 = 0x20;

/// An event without its place in a file.
pub(super) struct Event {
    code: u8,
    body: Vec<u8>,
}

/// A GTID of MySQL, whose UUID repeats the byte `source`, or of MariaDB, whose domain is `source`.
#[derive(Clone, Copy)]
pub(super) struct Gtid {
    pub(super) source: u8,
    pub(super) number: u64,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Xid {
    pub(super) format: u8,
    pub(super) gtrid: &'static [u8],
    pub(super) bqual: &'static [u8],
}

impl Xid {
    pub(super) fn text(self) -> String {
        format!("X'{}',X'{}',{}", hex(self.gtrid), hex(self.bqual), self.format)
    }

    fn encode(self, length_bytes: usize) -> Vec<u8> {
        let lengths = [self.gtrid, self.bqual].map(|part| little(part.len(), length_bytes));
        [&little(self.format, 4), &lengths.concat(), self.gtrid, self.bqual].concat()
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Insert,
    Update,
    Delete,
}

/// How a row event is written.
pub(super) enum RowsFormat {
    MySql { extra: Vec<u8> },
    MariaDb,
    MariaDbCompressed,
}

impl Event {
    /// The whole event. The header has the low 32 bits of `end`.
    pub(super) fn encode(&self, end: u64, flags: u16, has_checksum: bool) -> Vec<u8> {
        let mut raw = vec![0, 0, 0, 0, self.code, 1, 0, 0, 0];
        raw.extend(little(self.length(has_checksum), 4));
        raw.extend(little(end, 4));
        raw.extend(flags.to_le_bytes());
        raw.extend(&self.body);
        if self.ends_with_crc(has_checksum) {
            raw.extend(crc32fast::hash(&raw).to_le_bytes());
        }
        raw
    }

    pub(super) fn length(&self, has_checksum: bool) -> u64 {
        19 + self.body.len() as u64 + if self.ends_with_crc(has_checksum) { 4 } else { 0 }
    }

    /// A format description always does.
    const fn ends_with_crc(&self, has_checksum: bool) -> bool {
        has_checksum || self.code == 15
    }

    pub(super) fn format_description(version: &str, follows_restart: bool, has_checksums: bool) -> Self {
        let mut body = format!("\x04\0{version:\0<50}").into_bytes();
        body.extend([follows_restart.into(), 0, 0, 0, 19, has_checksums.into()]);
        Self { code: 15, body }
    }

    pub(super) fn rotate(file: &str, offset: u64) -> Self {
        Self { code: 4, body: [&offset.to_le_bytes(), file.as_bytes()].concat() }
    }

    pub(super) const fn stop() -> Self {
        Self { code: 3, body: Vec::new() }
    }

    /// Its position is in the header, unless MariaDB needs more than 32 bits and puts it in the body.
    pub(super) fn heartbeat(file: &str, long_offset: Option<u64>) -> Self {
        let offset = long_offset.map(|offset| little(offset, 8)).unwrap_or_default();
        Self { code: 27, body: [&offset, file.as_bytes()].concat() }
    }

    pub(super) fn heartbeat_v2(file: &str, offset: u64) -> Self {
        Self {
            code: 41,
            body: [vec![1], counted(file.as_bytes()), vec![2, 9, 254], little(offset, 8), vec![0]].concat(),
        }
    }

    pub(super) fn mysql_gtid(gtid: Option<Gtid>) -> Self {
        let code = if gtid.is_some() { 33 } else { 34 };
        let Gtid { source, number } = gtid.unwrap_or(Gtid { source: 0, number: 0 });
        Self { code, body: [vec![0], vec![source; 16], little(number, 8)].concat() }
    }

    pub(super) fn mariadb_gtid(gtid: Gtid, is_standalone: bool, xid: Option<Xid>) -> Self {
        let xa_flag = match xid {
            None => 0,
            Some(_) if is_standalone => 128,
            Some(_) => 64,
        };
        let rest = xid.map_or_else(|| vec![0; 6], |xid| xid.encode(1));
        let flags = vec![u8::from(is_standalone) | xa_flag];
        Self { code: 162, body: [little(gtid.number, 8), little(gtid.source, 4), flags, rest].concat() }
    }

    pub(super) fn query(sql: &str) -> Self {
        Self { code: 2, body: [b"\0\0\0\0\0\0\0\0\x01\0\0\0\0d\0", sql.as_bytes()].concat() }
    }

    pub(super) fn commit() -> Self {
        Self { code: 16, body: vec![0; 8] }
    }

    pub(super) fn xa_prepare(xid: Xid, is_one_phase: bool) -> Self {
        Self { code: 38, body: [vec![is_one_phase.into()], xid.encode(4)].concat() }
    }

    /// The table `d.tN`, with one INT column and no metadata.
    pub(super) fn table_map(id: u64, table: usize) -> Self {
        Self { code: 19, body: [little(id, 8), format!("\x01d\0\x02t{table}\0\x01\x03\0\0").into_bytes()].concat() }
    }

    /// Each value is one image.
    pub(super) fn rows(id: u64, kind: Kind, values: &[u32], is_last: bool, format: &RowsFormat) -> Self {
        let images = Vec::from_iter(values.iter().flat_map(|value| [vec![0], little(*value, 4)].concat()));
        let (first_code, extra, images) = match format {
            RowsFormat::MySql { extra } => (30, [&little(extra.len() + 2, 2), &extra[..]].concat(), images),
            RowsFormat::MariaDb => (23, Vec::new(), images),
            RowsFormat::MariaDbCompressed => (166, Vec::new(), zlib(&images)),
        };
        let columns = if kind == Kind::Update { vec![1, 1, 1] } else { vec![1, 1] };
        Self {
            code: first_code + kind as u8,
            body: [little(id, 6), little(u8::from(is_last), 2), extra, columns, images].concat(),
        }
    }

    pub(super) fn payload(events: &[Self]) -> Self {
        let inner = Vec::from_iter(events.iter().flat_map(|event| event.encode(0, 0, false)));
        Self { code: 40, body: [vec![2, 1, 0, 3], counted(&lenenc(inner.len())), vec![0], zstd(&inner)].concat() }
    }

    pub(super) const fn is_xid(&self) -> bool {
        self.code == 16
    }
}
