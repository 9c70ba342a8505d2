//! Decides from where reading can be resumed.

use std::collections::VecDeque;

use super::control::{Outcome, Xid};
use super::resume::ResumePoint;
use crate::error::Error;
use crate::event::{Event, EventBody};
use crate::gtid::AnyGtid;
use crate::position::{Position, PositionTracker};

/// The limit on XA transactions that are prepared at the same time.
const MAX_PREPARED: usize = 65_536;

/// A place between two transactions.
#[derive(Clone, Debug)]
struct Boundary {
    point: ResumePoint,
    /// The [version](super::history) of the tables there.
    version: u64,
}

/// The end of an event, which may be inside a transaction.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) position: Position,
    /// The last offset up to there at which a dump can start.
    dump_offset: u64,
}

impl Place {
    /// The start of a dump that has every later event.
    pub(super) fn dump_start(&self) -> Position {
        Position::new(self.position.file.clone(), self.dump_offset)
    }
}

#[derive(Debug)]
pub(super) struct Progress {
    tracker: PositionTracker,
    /// See [`Place`].
    dump_offset: u64,
    /// The last boundary between transactions.
    boundary: Boundary,
    /// The [version](super::history) of the tables at the current position.
    version: u64,
    /// The undecided XA transactions in binlog order, each with the boundary before it.
    prepared: VecDeque<(Xid, Boundary)>,
    /// Whether events were skipped. They may have prepared an XA transaction, so no later point is safe.
    is_frozen: bool,
    /// Whether the format description of the current file has been read.
    is_in_file: bool,
}

impl Progress {
    pub(super) fn new(start: ResumePoint) -> Self {
        let position =
            if let ResumePoint::Position(position) = &start { position.clone() } else { Position::new("", 4) };
        Self {
            dump_offset: position.offset,
            tracker: PositionTracker::new(position),
            boundary: Boundary { point: start, version: 0 },
            version: 0,
            prepared: VecDeque::new(),
            is_frozen: false,
            is_in_file: false,
        }
    }

    fn resume_boundary(&self) -> &Boundary {
        self.prepared.front().map_or(&self.boundary, |(_, before)| before)
    }

    pub(super) fn resume_point(&self) -> &ResumePoint {
        &self.resume_boundary().point
    }

    pub(super) fn resume_version(&self) -> u64 {
        self.resume_boundary().version
    }

    pub(super) const fn version(&self) -> u64 {
        self.version
    }

    /// Records that tables may have changed here, and returns their new version.
    pub(super) const fn next_version(&mut self) -> u64 {
        self.version = self.version.saturating_add(1);
        self.version
    }

    pub(super) const fn position(&self) -> &Position {
        self.tracker.position()
    }

    pub(super) fn follow(&mut self, event: &Event<'_>) {
        match event.body {
            EventBody::Rotate(_) => self.is_in_file = false,
            EventBody::FormatDescription(_) => {
                // After a shutdown or a crash, a file ends without a ROTATE. Only a stream adds one.
                if self.is_in_file && event.header.log_pos != 0 {
                    let file = &self.position().file;
                    let file = next_file(file).unwrap_or_else(|| file.to_string());
                    self.tracker = PositionTracker::new(Position::new(file, 4));
                }
                self.is_in_file = true;
            }
            _ => {}
        }
        self.tracker.follow(event);
        if self.can_dump_from(self.position().offset) {
            self.dump_offset = self.position().offset;
        }
    }

    /// A dump cannot start at a computed position, or beyond 4 GiB. The next file follows right after such a transaction.
    fn can_dump_from(&self, offset: u64) -> bool {
        self.tracker.is_stated() && u32::try_from(offset).is_ok()
    }

    pub(super) fn place(&self) -> Place {
        Place { position: self.position().clone(), dump_offset: self.dump_offset }
    }

    /// Identifies the statement that was just read, in a form that resume points can be compared with.
    pub(super) fn statement_id(&self, gtid: Option<AnyGtid>) -> Option<ResumePoint> {
        match self.boundary.point {
            // A statement that was skipped before it may have changed a table.
            _ if self.is_frozen => None,
            ResumePoint::Position(_) => Some(self.position().clone().into()),
            _ => gtid.map(ResumePoint::of_gtid),
        }
    }

    pub(super) fn has_undecided_xa(&self) -> bool {
        !self.prepared.is_empty()
    }

    pub(super) const fn freeze(&mut self) {
        self.is_frozen = true;
    }

    /// Records a boundary `back` bytes before the current position. Returns whether the resume point has changed.
    pub(super) fn mark_boundary(&mut self, back: u32) -> bool {
        let Position { file, offset } = self.tracker.position();
        let offset = offset.saturating_sub(back.into());
        let is_usable = self.can_dump_from(offset) && !self.is_frozen;
        let ResumePoint::Position(boundary) = &mut self.boundary.point else { return false };
        if !is_usable || (offset == boundary.offset && *file == boundary.file) {
            return false;
        }
        *boundary = Position::new(file.clone(), offset);
        self.boundary.version = self.version;
        self.prepared.is_empty()
    }

    pub(super) fn end(&mut self, outcome: &Outcome, gtid: Option<AnyGtid>, is_empty: bool) -> Result<(), Error> {
        match outcome {
            _ if self.is_frozen => return Ok(()),
            Outcome::Interrupted => return Ok(()),
            // It has no rows to read again, and a restart of MariaDB discards it without logging a decision.
            Outcome::XaPrepare(_) if is_empty => {}
            Outcome::XaPrepare(_) if self.prepared.len() >= MAX_PREPARED => {
                return Err(Error::too_many("prepared XA transactions", MAX_PREPARED));
            }
            Outcome::XaPrepare(xid) => self.prepared.push_back((xid.clone(), self.boundary.clone())),
            Outcome::XaCommit(xid) | Outcome::XaRollback(xid) => self.prepared.retain(|(other, _)| other != xid),
            Outcome::Commit | Outcome::Rollback => {}
        }

        match (&mut self.boundary.point, gtid) {
            (ResumePoint::Position(_), _) => {
                self.mark_boundary(0);
                return Ok(());
            }
            (ResumePoint::Gtids(set), Some(AnyGtid::MySql(gtid))) => _ = set.insert(gtid),
            (ResumePoint::MariaGtids(gtids), Some(AnyGtid::Maria(gtid))) => _ = gtids.advance(gtid),
            _ => {
                return Err(Error::other(format!(
                    "the transaction that ends at {} has no GTID of the kind that the reader started with; start from a position",
                    self.position()
                )));
            }
        }
        self.boundary.version = self.version;
        Ok(())
    }
}

/// The name of the file that the server writes after `file`. `None` if `file` has no number.
fn next_file(file: &str) -> Option<String> {
    let (base, number) = file.rsplit_once('.')?;
    Some(format!("{base}.{:06}", number.parse::<u64>().ok()?.checked_add(1)?))
}
