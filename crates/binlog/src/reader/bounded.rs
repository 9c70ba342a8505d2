//! Proves that a non-blocking dump has reached the end of the binlog.

use millstream_wire::DumpStart;

use super::progress::Progress;
use crate::decoder::{DecoderOptions, EventDecoder};
use crate::error::Error;
use crate::event::{Event, EventBody};
use crate::header::EventType;
use crate::position::Position;

/// The limit on consecutive dumps that bring nothing new.
const MAX_IDLE_DUMPS: u8 = 10;

/// How the end of the binlog is recognized. Ask the server before the first dump.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DumpEnd {
    /// The result of `Connection::binlog_position`.
    Position(Position),
    /// The result of `SELECT UNIX_TIMESTAMP()`, for an account that may not read the position. The end is confirmed by
    /// a later event, or by a further dump that brings nothing new.
    Time(u32),
}

/// Reads a binlog up to its end, with as many non-blocking dumps as that takes.
///
/// A server ends a dump that was cancelled with `KILL QUERY` just like a complete one. So, while there is a
/// [`next_dump`](Self::next_dump), open it, and process the events that are [new](Self::is_new). Together they are the
/// events of a single dump.
#[derive(Debug)]
pub struct BoundedDump {
    start: DumpStart,
    end: DumpEnd,
    decoder: EventDecoder,
    /// Where the current dump is.
    progress: Progress,
    /// The end of the last new event.
    reached: Position,
    /// The timestamp of that event.
    time: u32,
    /// Whether the current dump still repeats earlier ones.
    is_repeating: bool,
    /// The number of dumps that have begun since the last new event, or since the start.
    idle_dumps: u8,
    has_events: bool,
    has_format: bool,
    is_confirmed: bool,
}

impl BoundedDump {
    /// Creates the dump. It does no I/O.
    #[must_use]
    pub fn new(start: DumpStart, end: DumpEnd) -> Self {
        let position = match &start {
            DumpStart::Position { file, position } => Position::new(file.as_str(), *position),
            _ => Position::new("", 4),
        };
        Self {
            start,
            end,
            decoder: EventDecoder::new(DecoderOptions::default()),
            progress: Progress::new(position.clone().into()),
            reached: position,
            time: 0,
            is_repeating: false,
            idle_dumps: 0,
            has_events: false,
            has_format: false,
            is_confirmed: false,
        }
    }

    /// Continues to a later end.
    pub(super) fn extend(&mut self, end: Position) {
        self.end = DumpEnd::Position(end);
        self.idle_dumps = 0;
        self.is_confirmed = false;
    }

    pub(super) const fn reached(&self) -> &Position {
        &self.reached
    }

    pub(super) fn is_complete(&self) -> bool {
        match &self.end {
            _ if self.is_confirmed => true,
            DumpEnd::Position(end) => !self.reached.file.is_empty() && *end <= self.reached,
            DumpEnd::Time(now) => *now < self.time,
        }
    }

    /// Prepares for a new dump, and returns where it must start. `None` if the end has been reached.
    ///
    /// # Errors
    /// Fails if ten dumps in a row have stopped before the end.
    pub fn next_dump(&mut self) -> Result<Option<DumpStart>, Error> {
        // A position cannot express which transactions the server omits from a dump by GTID.
        let is_by_position = matches!(self.start, DumpStart::Position { .. });
        let resume = self.progress.place().dump_start();

        // A computed position can be too low, and omitted transactions have none.
        let is_exact = is_by_position && resume == self.reached && matches!(self.end, DumpEnd::Position(_));
        self.is_confirmed |= !is_exact && self.idle_dumps > 0 && *self.progress.position() >= self.reached;
        if self.is_complete() && self.has_events {
            return Ok(None);
        }
        if self.idle_dumps >= MAX_IDLE_DUMPS {
            return Err(Error::other(format!(
                "the server ends every dump at {}, before the end of its binlog",
                self.reached
            )));
        }

        self.idle_dumps = self.idle_dumps.saturating_add(1);
        self.is_repeating = self.has_events;
        self.decoder = EventDecoder::new(DecoderOptions::default());
        if is_by_position {
            self.progress = Progress::new(resume.clone().into());
            return Ok(Some(resume.into()));
        }
        self.progress = Progress::new(Position::new("", 4).into());
        Ok(Some(self.start.clone()))
    }

    /// Follows the next event of the current dump. Returns false if an earlier dump has brought it. An event that
    /// cannot be decoded is new, so that your reader reports it.
    pub fn is_new(&mut self, raw: &[u8]) -> bool {
        let decoded = match raw.get(4).map(|code| EventType(*code)) {
            Some(EventType::FORMAT_DESCRIPTION) => self.decoder.decode(raw),
            _ => self.decoder.decode_again(raw),
        };
        decoded.map_or(true, |event| self.follow(&event))
    }

    pub(super) fn follow(&mut self, event: &Event<'_>) -> bool {
        self.progress.follow(event);
        self.has_events = true;

        if *self.progress.position() > self.reached || self.reached.file.is_empty() {
            self.reached = self.progress.position().clone();
            self.is_repeating = false;
            self.idle_dumps = 0;
            if !matches!(event.body, EventBody::Heartbeat(_) | EventBody::Rotate(_)) {
                self.time = event.header.timestamp;
            }
        }

        // The previous dump can have stopped before the format of its first file.
        let is_first_format = matches!(event.body, EventBody::FormatDescription(_)) && !self.has_format;
        self.has_format |= is_first_format;
        !self.is_repeating || is_first_format
    }
}
