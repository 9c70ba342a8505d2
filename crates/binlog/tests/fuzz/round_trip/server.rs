//! The server that writes a binlog, and its settings.

use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::{counted, lenenc, little, zstd};
use crate::fuzz::{event_of, format_description};

/// `binlog_row_metadata`.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) enum Metadata {
    NoLog,
    Minimal,
    Full,
}

/// The kind of its row events.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RowFormat {
    V1,
    V2,
    /// Version 2, and JSON diffs in updates.
    Partial,
    CompressedV1,
    CompressedV2,
}

pub(super) struct Server {
    version: &'static str,
    pub(super) metadata: Metadata,
    pub(super) row_format: RowFormat,
}

/// It has table ids of four bytes.
const OLDEST: &str = "5.1.15-log";

impl Server {
    pub(super) fn new(c: &mut Choices<'_>) -> Self {
        use RowFormat::{CompressedV1, CompressedV2, Partial, V1, V2};
        const MARIADB: (&str, &[RowFormat]) = ("10.11.6-MariaDB", &[V1, V1, CompressedV1, CompressedV2]);
        let (version, formats) = c.pick(&[
            ("8.0.22", &[V2, Partial, V1][..]),
            ("8.0.21-log", &[V2, Partial, V1]),
            MARIADB,
            ("9.1.0", &[Partial, V2]),
            ("11.8.2-MariaDB-log", MARIADB.1),
            MARIADB,
            (OLDEST, &[V1]),
        ]);
        let metadata = c.pick(&[Metadata::Full, Metadata::Minimal, Metadata::NoLog]);
        Self {
            version,
            metadata: if version == OLDEST { Metadata::NoLog } else { metadata },
            row_format: c.pick(formats),
        }
    }

    pub(super) fn is_mariadb(&self) -> bool {
        self.version.contains("MariaDB")
    }

    pub(super) fn logs_sign_of_year(&self) -> bool {
        self.version != "8.0.21-log"
    }

    pub(super) fn table_id_bytes(&self) -> usize {
        if self.version == OLDEST { 4 } else { 6 }
    }

    pub(super) fn format_description(&self) -> Vec<u8> {
        if self.version != OLDEST {
            return format_description(self.version);
        }
        // The lengths of the post-headers, from TABLE_MAP to DELETE_ROWS_V1.
        let lengths = [vec![0; 18], vec![6; 7]].concat();
        event_of(15, &[little(4, 2), format!("{OLDEST:\0<54}\x13").into(), lengths].concat())
    }

    /// MySQL 8 can wrap the events of a transaction in one.
    pub(super) fn transaction(&self, c: &mut Choices<'_>, events: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        if self.is_mariadb() || self.version == OLDEST || !c.once_in(4) {
            return events;
        }

        let inner = events.concat();
        let size = inner.len();
        let (algorithm, payload) = match c.below(4) {
            2 => (0, [zstd(&inner[..size / 2]), zstd(&inner[size / 2..])].concat()),
            3 => (255, inner),
            _ => (0, zstd(&inner)),
        };
        let fields = [(2, algorithm), (3, size), (1, payload.len())];
        let header = fields.map(|(tag, value)| [vec![tag], counted(&lenenc(value))].concat());
        vec![event_of(40, &[header.concat(), vec![0], payload].concat())]
    }
}
