//! Identifies large events that are not needed: rows of tables that are not captured, and the SQL text that accompanies
//! row events. The stream keeps only their first bytes.

use std::collections::VecDeque;

use millstream_binlog::{EventHeader, EventType};
use millstream_wire::BinlogStream;

use crate::config::helper_names::original_of;
use crate::config::{NameCase, TablePatterns};
use crate::name::QualifiedName;
use crate::source::events::Events;

/// The size of the common event header, which the table id follows.
const HEADER: usize = EventHeader::LEN;
const TABLE_ID: usize = 6;
/// The number of recent `TABLE_MAP` events to remember. If a statement has more tables, rows may be kept unnecessarily.
const MAPS: usize = 8;

fn event_type(event: &[u8]) -> Option<EventType> {
    event.get(4).copied().map(EventType)
}

const fn is_statement(ty: EventType) -> bool {
    matches!(ty, EventType::ROWS_QUERY | EventType::ANNOTATE_ROWS)
}

fn is_rows(ty: EventType) -> bool {
    use EventType as T;
    let kinds = [
        (T::WRITE_ROWS_V1, T::DELETE_ROWS_V1),
        (T::WRITE_ROWS, T::DELETE_ROWS),
        (T::PARTIAL_UPDATE_ROWS, T::PARTIAL_UPDATE_ROWS),
        (T::WRITE_ROWS_COMPRESSED_V1, T::DELETE_ROWS_COMPRESSED),
    ];
    kinds.iter().any(|(first, last)| (first.0..=last.0).contains(&ty.0))
}

/// Returns the header if the stream has cut this event to its first bytes.
pub(crate) fn skipped(raw: &[u8]) -> Option<EventHeader> {
    let header = EventHeader::of(raw)?;
    let is_cut = raw.len() == BinlogStream::HEAD && header.length >= 1 << 19;
    (is_cut && (is_rows(header.event_type) || is_statement(header.event_type))).then_some(header)
}

/// The table id in the head of a row event.
pub(crate) fn table_id(head: &[u8]) -> Option<u64> {
    let id = head.get(HEADER..)?.get(..TABLE_ID).filter(|_| event_type(head).is_some_and(is_rows))?;
    Some(id.iter().rev().fold(0, |id, byte| id << 8 | u64::from(*byte)))
}

/// Recognizes unwanted events from their first bytes.
#[derive(Debug)]
pub(crate) struct Unwanted {
    tables: TablePatterns,
    case: NameCase,
    /// Tables that are not captured, but whose foreign key cascades reach captured ones.
    parents: Vec<QualifiedName>,
    /// Prefixes of the recent `TABLE_MAP` bodies, newest first. A row event belongs to the newest one with its table
    /// id.
    maps: VecDeque<Vec<u8>>,
}

impl Unwanted {
    pub(crate) const fn but(tables: TablePatterns, case: NameCase) -> Self {
        Self { tables, case, parents: Vec::new(), maps: VecDeque::new() }
    }

    pub(crate) fn with_parents(self, parents: Vec<QualifiedName>) -> Self {
        Self { parents, ..self }
    }

    fn is_wanted(&self, database: &str, table: &str) -> bool {
        let is_named =
            |parent: &QualifiedName| self.case.same(&parent.database, database) && self.case.same(&parent.table, table);
        // The stream may be ahead of the statement that creates a shadow table.
        let is_captured = |table| self.tables.captures(database, table, self.case);
        is_captured(table) || original_of(table).is_some_and(is_captured) || self.parents.iter().any(is_named)
    }

    /// Records the table maps in `events`. Must be called in stream order.
    pub(super) fn follow(&mut self, events: &Events) {
        let maps =
            events.iter().rev().map(|event| event.bytes).filter(|raw| event_type(raw) == Some(EventType::TABLE_MAP));
        // This prefix contains both the database name and the table name.
        let maps = maps.filter_map(|raw| raw.get(HEADER..raw.len().min(600)));
        for (at, map) in maps.take(MAPS).enumerate() {
            self.maps.insert(at, map.to_vec());
        }
        self.maps.truncate(MAPS);
    }

    pub(super) fn is(&self, head: &[u8]) -> bool {
        let of_others = || self.table(head).is_some_and(|(database, table)| !self.is_wanted(database, table));
        event_type(head).is_some_and(|ty| is_statement(ty) || is_rows(ty) && of_others())
    }

    fn table(&self, rows: &[u8]) -> Option<(&str, &str)> {
        let id = rows.get(HEADER..)?.get(..TABLE_ID)?;
        let flags_and_names = self.maps.iter().find_map(|map| map.strip_prefix(id))?;
        let (database, rest) = name(flags_and_names.get(2..)?)?;
        Some((database, name(rest)?.0))
    }
}

/// Parses a length-prefixed, NUL-terminated name. Also returns the remaining bytes.
fn name(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let (length, rest) = bytes.split_first()?;
    let (name, rest) = rest.split_at_checked(usize::from(*length))?;
    Some((str::from_utf8(name).ok()?, rest.strip_prefix(b"\0")?))
}
