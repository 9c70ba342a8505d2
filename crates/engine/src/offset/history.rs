//! Stored fingerprints of the binlog that was read, used at startup to check that the server has the same history.
//! Positions and GTIDs are not enough, because a server that loses transactions reuses them.

use millstream_binlog::Position;
use serde::{Deserialize, Serialize};

use crate::offset::source::position_text;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BinlogFingerprint {
    pub(crate) read: Option<ReadPosition>,
    pub(crate) last: Option<Fingerprint>,
    /// MariaDB: the GTIDs at the positions that the state refers to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) gtids: Vec<GtidsAt>,
}

/// How far the current server's binlog was read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReadPosition {
    #[serde(flatten, with = "position_text")]
    pub(crate) position: Position,
    /// When the file was created, in Unix seconds.
    pub(crate) created: u32,
    /// The offset of the last fingerprinted transaction ([`BinlogFingerprint::last`]), if it is in this file.
    pub(crate) last_offset: Option<u64>,
}

/// Identifies a transaction on every server that has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// The transaction's GTID, or an empty string if it has none.
    pub(crate) gtid: String,
    /// The commit time on the originating server (MySQL 8.0 and later), or else the timestamp of the first `TABLE_MAP`
    /// event, in Unix microseconds. Replication preserves both.
    pub(crate) time: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GtidsAt {
    #[serde(flatten, with = "position_text")]
    pub(crate) position: Position,
    /// The last GTID of each domain and server, in the format of `gtid_binlog_state`.
    pub(crate) state: String,
    /// The GTID of the transaction that begins at this position, if a load ended in the middle of that transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) next: Option<String>,
}

/// The [time](Fingerprint::time) of a transaction whose first table map has this timestamp.
pub(crate) fn table_map_time(seconds: u32) -> u64 {
    u64::from(seconds).saturating_mul(1_000_000)
}
