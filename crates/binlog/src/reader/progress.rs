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

#[derive(Debug)]
pub(super) struct Progress {
    tracker: PositionTracker,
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
    }

    pub(super) const fn freeze(&mut self) {
        self.is_frozen = true;
    }

    /// Records a boundary `back` bytes before the current position. Returns whether the resume point has changed.
    pub(super) fn mark_boundary(&mut self, back: u32) -> bool {
        let ResumePoint::Position(boundary) = &mut self.boundary.point else { return false };
        let Position { file, offset } = self.tracker.position();
        let offset = offset.saturating_sub(back.into());
        // A dump cannot start beyond 4 GiB. The next file follows right after such a transaction.
        let is_usable = self.tracker.is_stated() && u32::try_from(offset).is_ok() && !self.is_frozen;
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
