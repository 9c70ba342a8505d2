//! The servers and domains that transactions come from, and their GTIDs in text and in bytes.

use crate::fuzz::primitives::{hex, little};

/// MySQL uses the UUID and the tag, and MariaDB the domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) uuid: [u8; 16],
    pub(super) tag: &'static str,
    pub(super) domain: u32,
}

/// They differ from the first as little as possible.
pub(super) const SOURCES: [Source; 6] = [
    Source { uuid: *b"\x3e123456789abcde\xf0", tag: "", domain: 0 },
    Source { uuid: *b"\x3e123456789abcde\xf1", tag: "", domain: 1 },
    Source { uuid: *b"\x0e123456789abcde\xf0", tag: "", domain: 1 << 16 },
    Source { uuid: *b"\x3e123456789abcde\xf0", tag: "t", domain: 10 },
    Source { uuid: *b"\x3e123456789abcde\xf0", tag: "tag_with_the_maximum_length_of32", domain: u32::MAX },
    Source { uuid: *b"\x0e123456789abcde\xf0", tag: "t", domain: 256 },
];

pub(super) const SERVER_IDS: [u32; 4] = [1, 2, 1 << 16 | 1, u32::MAX];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Gtid {
    pub(super) source: Source,
    /// Only MariaDB has it in its GTIDs.
    pub(super) server_id: u32,
    pub(super) number: u64,
}

impl Gtid {
    pub(super) fn text(self, is_mariadb: bool) -> String {
        match self.source {
            Source { domain, .. } if is_mariadb => format!("{domain}-{}-{}", self.server_id, self.number),
            Source { uuid, tag: "", .. } => format!("{}:{}", uuid_text(&uuid), self.number),
            Source { uuid, tag, .. } => format!("{}:{tag}:{}", uuid_text(&uuid), self.number),
        }
    }
}

fn uuid_text(uuid: &[u8]) -> String {
    [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&uuid[part])).join("-")
}

/// The members of a MySQL set that is written as `UUID:1-3:5:TAG:1,UUID:7`.
pub(super) fn members_of_text(set: &str) -> Vec<String> {
    let mut members = Vec::new();
    for (uuid, parts) in set.split(',').filter_map(|part| part.trim().split_once(':')) {
        let mut tag = String::new();
        for part in parts.split(':') {
            let (first, last) = part.split_once('-').unwrap_or((part, part));
            match (first.parse::<u64>(), last.parse()) {
                (Ok(first), Ok(last)) => members.extend((first..=last).take(99).map(|n| format!("{uuid}:{tag}{n}"))),
                _ => tag = format!("{part}:"),
            }
        }
    }
    members
}

/// The members of a MySQL set in the encoding of COM_BINLOG_DUMP_GTID.
pub(super) fn members_of_bytes(mut bytes: &[u8]) -> Vec<String> {
    let mut take = |length: usize| bytes.split_off(..length).unwrap();
    let number = |bytes: &[u8]| bytes.iter().rfold(0, |n, byte| n << 8 | u64::from(*byte));

    let head = take(8);
    let is_tagged = head[7] == 1;
    assert!(!is_tagged || head[0] == 1);
    let mut members = Vec::new();
    let mut has_tag = false;
    for _ in 0..number(if is_tagged { &head[1..7] } else { head }) {
        let uuid = uuid_text(take(16));
        let tag_length = if is_tagged { usize::from(take(1)[0] / 2) } else { 0 };
        let tag = String::from_utf8_lossy(take(tag_length)) + if tag_length > 0 { ":" } else { "" };
        has_tag |= tag_length > 0;
        for _ in 0..number(take(8)) {
            let (start, end) = (number(take(8)), number(take(8)));
            members.extend((start..end).take(99).map(|n| format!("{uuid}:{tag}{n}")));
        }
    }
    // Older servers cannot read the tagged format.
    assert!(bytes.is_empty() && has_tag == is_tagged);
    members
}

/// A number in a tagged GTID event. The trailing one bits of its first byte count the other bytes.
pub(super) fn varint(n: u64) -> Vec<u8> {
    match (1..=8).find(|bytes| n >> (7 * bytes) == 0) {
        Some(bytes) => little(n << bytes | ((1 << (bytes - 1)) - 1), bytes),
        None => [vec![0xff], little(n, 8)].concat(),
    }
}
