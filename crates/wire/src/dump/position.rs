use core::fmt;

use super::DumpStart;

/// A position in a server's binlog. It converts into a [`DumpStart::Position`], and displays as `file:position`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BinlogPosition {
    /// The name of the binlog file.
    pub file: String,
    /// The byte offset of the next event in that file.
    pub position: u64,
    /// MySQL's executed GTID set, or MariaDB's last GTID of each domain. `None` if the server reports no GTIDs.
    pub gtids: Option<String>,
}

impl From<BinlogPosition> for DumpStart {
    fn from(BinlogPosition { file, position, .. }: BinlogPosition) -> Self {
        Self::Position { file, position }
    }
}

impl fmt::Display for BinlogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.position)
    }
}
