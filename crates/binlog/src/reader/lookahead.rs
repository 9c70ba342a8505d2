//! Finds out whether the catalog is ahead of the rows that are being read.

use std::collections::VecDeque;

use millstream_wire::DumpStart;

use super::bounded::{BoundedDump, DumpEnd};
use super::control::Control;
use super::ddl::Ddl;
use super::table::Table;
use crate::decoder::{DecoderOptions, EventDecoder};
use crate::error::Error;
use crate::event::{EventBody, Inflater};
use crate::position::Position;

/// Beyond this many statements, the oldest ones count as changing every table.
const MAX_STATEMENTS: usize = 100_000;

/// Checks that the catalog still describes a table's rows, by reading the statements that follow them in the binlog.
///
/// The catalog describes today's table. If a reader is behind an ALTER, it would give older rows wrong names. With a
/// lookahead, such rows get none. When a table [needs the catalog](Table::needs_catalog):
///
/// 1. Run its [query](Table::catalog_query).
/// 2. After that, ask the server for the end of its binlog, and pass it to [`begin`](Self::begin).
/// 3. While there is a [`next_dump`](Self::next_dump), open it as non-blocking, and [`read`](Self::read) its events.
/// 4. Call [`set_catalog`](Self::set_catalog).
///
/// The example `follow` does this. Keep one lookahead for each reader and server: it reads each part of the binlog only
/// once, however many tables are looked up. It cannot see a statement that the server does not log.
#[derive(Debug)]
pub struct Lookahead {
    decoder: EventDecoder,
    inflater: Inflater,
    /// From where the binlog has been read. `None` before the first dump.
    from: Option<Position>,
    dump: Option<BoundedDump>,
    /// The statements that may change columns, with their end positions, in binlog order.
    statements: VecDeque<(Position, Ddl)>,
    /// Before this position, any table may have changed.
    gap: Option<Position>,
}

impl Default for Lookahead {
    fn default() -> Self {
        let options = DecoderOptions::default();
        Self {
            decoder: EventDecoder::new(options),
            inflater: Inflater::new(options.max_event),
            from: None,
            dump: None,
            statements: VecDeque::new(),
            gap: None,
        }
    }
}

impl Lookahead {
    /// Begins a lookup. `end` is the end of the binlog after the catalog was read.
    pub fn begin(&mut self, table: &Table, end: impl Into<Position>) {
        let is_covered = self.covers(table);
        match &mut self.dump {
            Some(dump) if is_covered => dump.extend(end.into()),
            _ => {
                self.statements.clear();
                self.dump = Some(BoundedDump::new(table.place.dump_start().into(), DumpEnd::Position(end.into())));
            }
        }
        self.statements.retain(|(end, _)| table.place.position < *end);
        self.from = Some(table.place.position.clone());
    }

    /// Prepares for a new dump, and returns where it must start. `None` if the end has been reached, or cannot be.
    pub fn next_dump(&mut self) -> Option<DumpStart> {
        self.decoder = EventDecoder::new(DecoderOptions::default());
        self.dump.as_mut().filter(|dump| !dump.is_complete())?.next_dump().ok()?
    }

    /// Whether the part of the binlog that has been read includes the table's place.
    fn covers(&self, table: &Table) -> bool {
        let Some((from, dump)) = self.from.as_ref().zip(self.dump.as_ref()) else { return false };
        *from <= table.place.position && table.place.dump_start() <= *dump.reached()
    }

    /// Reads the next event of the dump. It decodes no rows.
    ///
    /// # Errors
    /// Fails if the event is corrupt or unsupported, or if no lookup has begun. Do not pass further events then.
    pub fn read(&mut self, raw: &[u8]) -> Result<(), Error> {
        let Some(dump) = &mut self.dump else {
            return Err(Error::other("call `Lookahead::begin` before you read the first event".into()));
        };
        // A compressed transaction stays closed: a statement that changes an existing table is never part of one.
        let event = self.decoder.decode(raw)?;
        let query = match event.body {
            EventBody::Query(query) => Some(query),
            EventBody::CompressedQuery(packed) => Some(packed.open(&mut self.inflater)?),
            _ => None,
        };
        if !dump.follow(&event) {
            return Ok(());
        }

        if matches!(event.body, EventBody::Incident { .. }) {
            self.gap = Some(dump.reached().clone()).max(self.gap.take());
        }
        if let Some(ddl) = query.filter(|query| Control::parse(query.sql).is_none()).as_ref().and_then(Ddl::of) {
            self.statements.push_back((dump.reached().clone(), ddl));
        }
        if self.statements.len() > MAX_STATEMENTS {
            self.gap = self.statements.pop_front().map(|(end, _)| end).max(self.gap.take());
        }
        Ok(())
    }

    /// Like [`Table::set_catalog`], unless a later statement may have changed the table's columns.
    ///
    /// # Errors
    /// Fails in that case too. You can continue: the facts stay missing until the reader has passed the statement.
    pub fn set_catalog<V: AsRef<[u8]>>(&self, table: &mut Table, rows: &[Vec<Option<V>>]) -> Result<(), Error> {
        if !self.covers(table) || !self.dump.as_ref().is_some_and(BoundedDump::is_complete) {
            table.postpone_lookup();
            return Err(Error::other(format!("the lookahead has not read the binlog after the rows of {table}")));
        }

        let statements = self.statements.iter().rev().take_while(|(end, _)| *end > table.place.position);
        let mut changes = statements.filter(|(_, ddl)| ddl.may_change(table.database(), table.name()));
        let gap = self.gap.as_ref().filter(|gap| **gap > table.place.position);
        let Some(changed) = changes.next().map(|(end, _)| end).max(gap) else { return table.set_catalog(rows) };

        table.postpone_lookup();
        Err(Error::other(format!(
            "the catalog does not describe the rows of {table} before {changed}, where the table may have changed"
        )))
    }
}
