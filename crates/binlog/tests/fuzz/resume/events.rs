//! Encodes single events.

use super::gtid::{Gtid, varint};
use crate::fuzz::primitives::{counted, hex, lenenc, little, zlib, zstd};

pub(super) const ARTIFICIAL: u16 = 0x20;
/// The start of a statement in the database `d`.
const QUERY_HEAD: &[u8] = b"\0\0\0\0\0\0\0\0\x01\0\0\0\0d\0";

/// An event without its place in a file.
pub(super) struct Event {
    code: u8,
    server_id: u32,
    body: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Xid {
    pub(super) format: u32,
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
    V1,
    MariaDbCompressed,
}

impl Event {
    const fn new(code: u8, body: Vec<u8>) -> Self {
        Self { code, server_id: 1, body }
    }

    /// The whole event. The header has the low 32 bits of `end`.
    pub(super) fn encode(&self, end: u64, flags: u16, has_checksum: bool) -> Vec<u8> {
        let mut raw = vec![0, 0, 0, 0, self.code];
        raw.extend(self.server_id.to_le_bytes());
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
        Self::new(15, body)
    }

    pub(super) fn rotate(file: &str, offset: u64) -> Self {
        Self::new(4, [&offset.to_le_bytes(), file.as_bytes()].concat())
    }

    pub(super) const fn stop() -> Self {
        Self::new(3, Vec::new())
    }

    /// Its position is in the header, unless MariaDB needs more than 32 bits and puts it in the body.
    pub(super) fn heartbeat(file: &str, long_offset: Option<u64>) -> Self {
        let offset = long_offset.map(|offset| little(offset, 8)).unwrap_or_default();
        Self::new(27, [&offset, file.as_bytes()].concat())
    }

    pub(super) fn heartbeat_v2(file: &str, offset: u64) -> Self {
        Self::new(41, [vec![1], counted(file.as_bytes()), vec![2, 9, 254], little(offset, 8), vec![0]].concat())
    }

    /// Its logical clock, times and length are all `detail`, and the original commit time is half of that.
    pub(super) fn mysql_gtid(gtid: Option<Gtid>, detail: Option<u64>) -> Self {
        if let Some(gtid) = gtid.filter(|gtid| !gtid.source.tag.is_empty()) {
            return Self::tagged_gtid(gtid, detail.unwrap_or(0));
        }

        let (code, uuid, number) = gtid.map_or((34, [0; 16], 0), |gtid| (33, gtid.source.uuid, gtid.number));
        let mut body = [vec![0], uuid.into(), little(number, 8)].concat();
        if let Some(n) = detail {
            let times = [little(n | 1 << 55, 7), little(n / 2, 7)].concat();
            body.extend([vec![2], little(n, 8), little(n, 8), times, lenenc(n as usize), little(80_402, 4)].concat());
        }
        Self::new(code, body)
    }

    fn tagged_gtid(Gtid { source, number, .. }: Gtid, n: u64) -> Self {
        let uuid = source.uuid.map(|byte| varint(byte.into())).concat();
        let tag = [varint(source.tag.len() as u64), source.tag.into()].concat();
        // Signed numbers are doubled.
        let numbers = [2 * n, 2 * n, n, n / 2, n, 80_402].map(varint);
        let fields = [varint(0), uuid, varint(2 * number), tag].into_iter().chain(numbers);
        let fields = Vec::from_iter((0..).zip(fields).flat_map(|(id, value)| [varint(id), value].concat()));

        // The size includes the version, itself, and the last mandatory field.
        let size = fields.len() as u64 + 3;
        let size = varint(if size < 128 { size } else { size + 1 });
        Self::new(42, [varint(1), size, varint(0), fields].concat())
    }

    /// With a `detail`, it has that commit id, and its low bits as the thread id.
    pub(super) fn mariadb_gtid(gtid: Gtid, is_standalone: bool, xid: Option<Xid>, detail: Option<u64>) -> Self {
        let xa_flag = match xid {
            None => 0,
            Some(_) if is_standalone => 128,
            Some(_) => 64,
        };
        let flags = u8::from(is_standalone) | if detail.is_some() { 2 } else { 0 } | xa_flag;
        let mut body = [little(gtid.number, 8), little(gtid.source.domain, 4), vec![flags]].concat();
        body.extend(detail.map(|n| little(n, 8)).unwrap_or_default());
        body.extend(xid.map(|xid| xid.encode(1)).unwrap_or_default());
        // The flags for the number of engines and the thread id.
        body.extend(detail.map(|n| [vec![1 | 16, 2], little(n, 4)].concat()).unwrap_or_default());
        body.resize(body.len().max(19), 0);
        Self { server_id: gtid.server_id, ..Self::new(162, body) }
    }

    pub(super) fn query(sql: &str) -> Self {
        Self::new(2, [QUERY_HEAD, sql.as_bytes()].concat())
    }

    pub(super) fn compressed_query(sql: &str) -> Self {
        Self::new(165, [QUERY_HEAD, &zlib(sql.as_bytes())].concat())
    }

    pub(super) fn commit() -> Self {
        Self::new(16, vec![0; 8])
    }

    pub(super) fn xa_prepare(xid: Xid, is_one_phase: bool) -> Self {
        Self::new(38, [vec![is_one_phase.into()], xid.encode(4)].concat())
    }

    /// The table `d.tN`, with one INT column and no metadata.
    pub(super) fn table_map(id: u64, table: usize) -> Self {
        Self::new(19, [little(id, 8), format!("\x01d\0\x02t{table}\0\x01\x03\0\0").into_bytes()].concat())
    }

    /// Each value is one image.
    pub(super) fn rows(id: u64, kind: Kind, values: &[u32], is_last: bool, format: &RowsFormat) -> Self {
        let images = Vec::from_iter(values.iter().flat_map(|value| [vec![0], little(*value, 4)].concat()));
        let (first_code, extra, images) = match format {
            RowsFormat::MySql { extra } => (30, [&little(extra.len() + 2, 2), &extra[..]].concat(), images),
            RowsFormat::V1 => (23, Vec::new(), images),
            RowsFormat::MariaDbCompressed => (166, Vec::new(), zlib(&images)),
        };
        let columns = if kind == Kind::Update { vec![1, 1, 1] } else { vec![1, 1] };
        Self::new(
            first_code + kind as u8,
            [little(id, 6), little(u8::from(is_last), 2), extra, columns, images].concat(),
        )
    }

    pub(super) fn payload(events: &[Self]) -> Self {
        let inner = Vec::from_iter(events.iter().flat_map(|event| event.encode(0, 0, false)));
        Self::new(40, [vec![2, 1, 0, 3], counted(&lenenc(inner.len())), vec![0], zstd(&inner)].concat())
    }

    pub(super) const fn is_xid(&self) -> bool {
        self.code == 16
    }
}
