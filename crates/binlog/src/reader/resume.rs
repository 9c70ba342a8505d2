use core::fmt;
use core::str::FromStr;

use millstream_wire::{BinlogPosition, DumpStart};

use crate::error::Error;
use crate::gtid::{AnyGtid, GtidSet, MariaGtidPos};
use crate::position::Position;

/// A place between two transactions, from which reading can continue. A reader reports the kind that it started with.
///
/// To start at the end of the binlog, convert the result of `Connection::binlog_position` with `into`. To start at the
/// server's current GTIDs, parse `gtid:` followed by MySQL's `@@global.gtid_executed`, or `mariadb-gtid:` followed by
/// MariaDB's `@@gtid_binlog_pos`.
///
/// Store it as text, and convert it into a [`DumpStart`] to connect again:
///
/// ```
/// # use millstream_binlog::ResumePoint;
/// for text in ["binlog.000007:1234", "gtid:3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5", "mariadb-gtid:0-1-42"] {
///     let point: ResumePoint = text.parse()?;
///     assert_eq!(point.to_string(), text);
///     let start: millstream_wire::DumpStart = point.into();
/// }
/// # Ok::<(), millstream_binlog::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResumePoint {
    /// A file and an offset. It is valid only on the same server.
    Position(Position),
    /// MySQL with `gtid_mode=ON`: the transactions that need not be read. It stays valid after a failover.
    Gtids(GtidSet),
    /// MariaDB: the last GTID of each domain. It stays valid after a failover.
    MariaGtids(MariaGtidPos),
}

impl ResumePoint {
    /// The point that consists of only this GTID.
    pub(super) fn of_gtid(gtid: AnyGtid) -> Self {
        match gtid {
            AnyGtid::MySql(gtid) => Self::Gtids([gtid].into_iter().collect()),
            AnyGtid::Maria(gtid) => Self::MariaGtids([gtid].into_iter().collect()),
        }
    }

    /// Whether this point is known to be at or after `other`.
    pub(super) fn includes(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Position(own), Self::Position(other)) => own >= other,
            (Self::Gtids(own), Self::Gtids(other)) => own.is_superset(other),
            (Self::MariaGtids(own), Self::MariaGtids(other)) => own.is_superset(other),
            _ => false,
        }
    }
}

/// Uses the file and the offset, not the GTIDs.
impl From<BinlogPosition> for ResumePoint {
    fn from(position: BinlogPosition) -> Self {
        Self::Position(position.into())
    }
}

impl From<Position> for ResumePoint {
    fn from(position: Position) -> Self {
        Self::Position(position)
    }
}

impl From<ResumePoint> for DumpStart {
    fn from(point: ResumePoint) -> Self {
        match point {
            ResumePoint::Position(position) => position.into(),
            ResumePoint::Gtids(set) => Self::Gtid(set.encode()),
            ResumePoint::MariaGtids(gtids) => Self::MariaGtid(gtids.to_string()),
        }
    }
}

impl fmt::Display for ResumePoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Position(position) => position.fmt(f),
            Self::Gtids(set) => write!(f, "gtid:{set}"),
            Self::MariaGtids(gtids) => write!(f, "mariadb-gtid:{gtids}"),
        }
    }
}

impl FromStr for ResumePoint {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let point = match text.trim().split_once(':') {
            Some(("gtid", set)) => set.parse().map(Self::Gtids).map_err(|e| e.to_string()),
            Some(("mariadb-gtid", gtids)) => gtids.parse().map(Self::MariaGtids).map_err(|e| e.to_string()),
            _ => text
                .parse()
                .map(Self::Position)
                .map_err(|_| "expected FILE:OFFSET, gtid:SET or mariadb-gtid:LIST".into()),
        };
        point.map_err(|why| Error::other(format!("{text:?} is not a resume point: {why}")))
    }
}
