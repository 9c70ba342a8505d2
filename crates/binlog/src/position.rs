//! Positions in the binlog of one server.

use core::cmp::Ordering;
use core::fmt;
use core::str::FromStr;
use std::sync::Arc;

use millstream_wire::{BinlogPosition, DumpStart};

use crate::error::Error;
use crate::event::{Event, EventBody};

/// A binlog file and a byte offset in it. Ordered by the file's numeric suffix (`binlog.999999` is before
/// `binlog.1000000`), then by offset. Positions of different servers must not be compared.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Position {
    /// File name as the server sends it, without a path.
    pub file: Arc<str>,
    /// The byte offset. It is the end of the last event that this position includes.
    pub offset: u64,
}

impl Position {
    /// A position in `file` at `offset`.
    #[must_use]
    pub fn new(file: impl Into<Arc<str>>, offset: u64) -> Self {
        Self { file: file.into(), offset }
    }

    fn suffix(&self) -> Option<u64> {
        self.file.rsplit('.').next()?.parse().ok()
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        let files = if Arc::ptr_eq(&self.file, &other.file) || self.file == other.file {
            Ordering::Equal
        } else {
            self.suffix().cmp(&other.suffix()).then_with(|| self.file.cmp(&other.file))
        };
        files.then(self.offset.cmp(&other.offset))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.offset)
    }
}

/// Parses `binlog.000007:1234`, which `Display` writes. The file name may be empty, which stands for the oldest file.
impl FromStr for Position {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let position =
            text.trim().rsplit_once(':').and_then(|(file, offset)| Some(Self::new(file, offset.parse().ok()?)));
        position.ok_or_else(|| Error::other(format!("{text:?} is not a binlog position: expected FILE:OFFSET")))
    }
}

impl From<BinlogPosition> for Position {
    fn from(BinlogPosition { file, position, .. }: BinlogPosition) -> Self {
        Self::new(file, position)
    }
}

impl From<Position> for DumpStart {
    fn from(Position { file, offset }: Position) -> Self {
        Self::Position { file: file.to_string(), position: offset }
    }
}

/// Tracks the 64-bit binlog position of a stream or file, although event headers contain only 32 bits of it, or none.
///
/// A header's `log_pos` is the low 32 bits of the event's end offset. MariaDB 11.4 and later write 0 for every event
/// inside a transaction, so the tracker adds the event's length instead. The server can omit events (annotations that
/// were not requested, transactions that the replica already has), so the next non-zero `log_pos` overrides the
/// computed offset.
///
/// Events generated for the stream do not advance the position, except for ROTATE and heartbeats, which contain one. Do
/// not pass in events from inside a [`TransactionPayload`](crate::event::TransactionPayload).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionTracker {
    position: Position,
    stated: bool,
}

impl PositionTracker {
    /// Creates a tracker at a known position. A stream always starts with an artificial ROTATE event, which sets the
    /// position.
    #[must_use]
    pub const fn new(position: Position) -> Self {
        Self { position, stated: true }
    }

    /// The end of the last event that is stored in the binlog. A position inside a transaction is not a valid start for
    /// a dump.
    #[must_use]
    pub const fn position(&self) -> &Position {
        &self.position
    }

    /// Whether the position came from the binlog, as opposed to being computed from event lengths.
    ///
    /// A computed position is too low by the size of any events that the server omitted. For example, MariaDB's COMMIT
    /// for non-transactional tables may have no position, and annotations are sent only on request. Such a position can
    /// be displayed, but do not start a dump from it. The next event group has an exact position again.
    #[must_use]
    pub const fn is_stated(&self) -> bool {
        self.stated
    }

    /// Advances the position past `event`.
    #[inline]
    pub fn follow(&mut self, event: &Event<'_>) {
        let header = &event.header;
        let offset = &mut self.position.offset;
        match event.body {
            EventBody::Rotate(rotate) => {
                if *self.position.file != *rotate.file {
                    self.position.file = Arc::from(rotate.file);
                }
                *offset = rotate.position;
                self.stated = true;
            }
            EventBody::Heartbeat(heartbeat) => {
                if *self.position.file == *heartbeat.file {
                    let whole = heartbeat.is_whole;
                    *offset =
                        if whole { heartbeat.position.max(*offset) } else { widened(*offset, heartbeat.position) };
                    self.stated = true;
                }
            }
            _ if header.is_made_for_stream() => {}
            // A dump that starts in the middle of a file sends the file's FORMAT_DESCRIPTION with position 0.
            EventBody::FormatDescription(_) if header.log_pos == 0 => {}
            _ if header.log_pos == 0 => {
                *offset = offset.saturating_add(u64::from(header.length));
                self.stated = false;
            }
            _ => {
                *offset = widened(*offset, u64::from(header.log_pos));
                self.stated = true;
            }
        }
    }
}

/// Extends the 32-bit position `low` to 64 bits, using the previous offset `before` to detect wraparound.
///
/// The result may be up to 1 GiB below `before`, because a logged position overrides one computed from event lengths.
fn widened(before: u64, low: u64) -> u64 {
    let at = (before & !0xffff_ffff) | (low & 0xffff_ffff);
    if before.saturating_sub(at) > 1 << 30 { at.saturating_add(1 << 32) } else { at }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Conformance: D9
    /// Bug: 81
    #[test]
    fn offsets_are_extended_to_64_bits_across_wraparound() {
        for (before, low, place) in [
            (4, 120, 120),
            (0xffff_ff00, 0xffff_fff0, 0xffff_fff0),
            (0xffff_ff00, 0x10, 0x1_0000_0010),
            (0xffff_ff00, 0xffff_ff00, 0xffff_ff00),
            (0x1_0000_0010, 0x20, 0x1_0000_0020),
            (0x1_ffff_ffff, 0, 0x2_0000_0000),
            // A gap of nearly 3 GiB, as left by skipped transactions.
            (0x1_8000_0000, 0x3000_0000, 0x2_3000_0000),
            // The position moves backward.
            (0x1_8000_0000, 0x7000_0000, 0x1_7000_0000),
            (0x1_0000_0100, 0x80, 0x1_0000_0080),
            (u64::MAX, 0, u64::MAX),
        ] {
            assert_eq!(widened(before, low), place, "{before:x} {low:x}");
        }
    }

    /// Bug: 80
    #[test]
    fn files_are_ordered_by_their_number() {
        let a = Position::new("mysql-bin.999999", 900);
        let b = Position::new("mysql-bin.1000000", 4);
        assert!(a < b);
        assert!(Position::new("mysql-bin.000002", 4) > Position::new("mysql-bin.000001", 5_000_000_000));
    }
}
