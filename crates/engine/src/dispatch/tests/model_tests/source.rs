//! A source that writes random transactions to a binlog, and serves dumps of it.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use fastrand::Rng;
use millstream_binlog::{Gtid, Position, Tag, Tsid, Uuid};

use crate::delivery::SourceOffset;
use crate::dispatch::tests::{event, gtid, query};

/// The tables `d.t0` to `d.t3` are captured, and `d.t4` is not.
pub(super) const CAPTURED: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Insert(u32),
    Truncate,
}

/// Inserted rows, each with its table.
type Rows = Vec<(usize, Change)>;

/// A transaction, or the rotation that ends a file.
struct Entry {
    gtid: Option<Gtid>,
    start: Position,
    events: Vec<Bytes>,
}

pub(super) struct Source {
    has_gtids: bool,
    /// The tables below this number get TRUNCATE statements.
    pub(super) truncated: usize,
    log: Vec<Entry>,
    pub(super) end: Position,
    /// The committed changes of each table.
    pub(super) changes: [Vec<Change>; CAPTURED + 1],
    prepared: BTreeMap<u8, Rows>,
    last_row: u32,
    last_gtid: u64,
}

fn file_start(number: usize) -> Position {
    Position::new(format!("binlog.{number:06}").as_str(), 4)
}

fn rotation(to: &Position, flags: u16) -> Bytes {
    event(4, flags, 0, &[&to.offset.to_le_bytes()[..], to.file.as_bytes()].concat())
}

fn xa(verb: &str, xid: u8) -> Bytes {
    query(&format!("XA {verb} X'{xid:02x}',X'',1"), 0)
}

impl Source {
    pub(super) fn new(has_gtids: bool, truncated: usize) -> Self {
        let (log, changes, prepared) = Default::default();
        Self { has_gtids, truncated, log, end: file_start(1), changes, prepared, last_row: 0, last_gtid: 0 }
    }

    pub(super) fn first_offset(&self) -> SourceOffset {
        if self.has_gtids { SourceOffset::default() } else { file_start(1).into() }
    }

    /// Logs events, and gives them a time and their positions.
    fn append(&mut self, gtid: Option<Gtid>, mut events: Vec<Bytes>) {
        let start = self.end.clone();
        for event in &mut events {
            let mut raw = event.to_vec();
            self.end.offset += raw.len() as u64;
            raw[0] = 1;
            raw[13..17].copy_from_slice(&(self.end.offset as u32).to_le_bytes());
            *event = raw.into();
        }
        self.log.push(Entry { gtid, start, events });
    }

    fn transaction(&mut self, mut events: Vec<Bytes>, committed: Rows) {
        self.last_gtid += 1;
        events.insert(0, if self.has_gtids { gtid(self.last_gtid, 0) } else { event(34, 0, 0, &[0; 25]) });
        self.append(
            Some(Gtid { tsid: Tsid { uuid: Uuid([7; 16]), tag: Tag::default() }, gno: self.last_gtid }),
            events,
        );
        committed.into_iter().for_each(|(table, change)| self.changes[table].push(change));
    }

    /// Builds up to three INSERT statements after the `first` event.
    fn inserts(&mut self, first: Bytes, random: &mut Rng) -> (Vec<Bytes>, Rows) {
        let mut events = vec![first];
        let mut rows = Vec::new();
        for _ in 0..random.u8(1..4) {
            let table = random.u8(..=CAPTURED as u8);
            let map = [table + 1, 0, 0, 0, 0, 0, 1, 0, 1, b'd', 0, 2, b't', b'0' + table, 0, 1, 3, 0, 0];
            let mut body = vec![table + 1, 0, 0, 0, 0, 0, 1, 0, 2, 0, 1, 1];
            for _ in 0..random.u8(1..4) {
                self.last_row += 1;
                body.push(0);
                body.extend(self.last_row.to_le_bytes());
                rows.push((table.into(), Change::Insert(self.last_row)));
            }
            events.extend([event(19, 0, 0, &map), event(30, 0, 0, &body)]);
        }
        (events, rows)
    }

    /// Prepares or decides an XA transaction. Their few IDs are reused.
    fn write_xa(&mut self, random: &mut Rng) {
        let xid = random.u8(..3);
        match self.prepared.remove(&xid) {
            Some(_) if random.u8(..5) == 0 => self.transaction(vec![xa("ROLLBACK", xid)], Vec::new()),
            Some(rows) => self.transaction(vec![xa("COMMIT", xid)], rows),
            None => {
                let (mut events, rows) = self.inserts(xa("START", xid), random);
                events.extend([xa("END", xid), event(38, 0, 0, &[0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, xid])]);
                self.transaction(events, Vec::new());
                self.prepared.insert(xid, rows);
            }
        }
    }

    pub(super) fn write(&mut self, random: &mut Rng) {
        let table = random.usize(..self.truncated);
        let is_locked = self.prepared.values().flatten().any(|(changed, _)| *changed == table);
        match random.u8(..20) {
            0 => {
                let next = file_start(self.log.len() + 2);
                self.append(None, vec![rotation(&next, 0)]);
                self.end = next;
            }
            1..3 if !is_locked => {
                self.transaction(
                    vec![query(&format!("TRUNCATE TABLE d.t{table}"), 0)],
                    vec![(table, Change::Truncate)],
                );
            }
            3..12 => self.write_xa(random),
            _ => {
                let (mut events, rows) = self.inserts(query("BEGIN", 0), random);
                events.push(event(16, 0, 0, &[0; 8]));
                self.transaction(events, rows);
            }
        }
    }

    pub(super) fn commit_prepared(&mut self) {
        while let Some((xid, rows)) = self.prepared.pop_first() {
            self.transaction(vec![xa("COMMIT", xid)], rows);
        }
    }
}

/// A binlog connection.
pub(super) struct Dump {
    from: SourceOffset,
    next_entry: usize,
    events: VecDeque<Bytes>,
}

impl Dump {
    pub(super) fn new(from: SourceOffset) -> Self {
        let start = from.place().map_or_else(|| file_start(1), |place| place.position.clone());
        Self { from, next_entry: 0, events: [rotation(&start, 0x20)].into() }
    }

    pub(super) fn is_at_end(&mut self, source: &Source) -> bool {
        while let Some(entry) = source.log.get(self.next_entry).filter(|_| self.events.is_empty()) {
            self.next_entry += 1;
            let is_wanted = match &self.from {
                SourceOffset::Gtids(set) => entry.gtid.is_none_or(|gtid| !set.contains(&gtid)),
                SourceOffset::Position(from) => entry.start >= from.position,
            };
            if is_wanted {
                self.events.extend(entry.events.iter().cloned());
            }
        }
        self.events.is_empty()
    }

    pub(super) fn next(&mut self, source: &Source) -> Option<Bytes> {
        if self.is_at_end(source) { None } else { self.events.pop_front() }
    }
}
