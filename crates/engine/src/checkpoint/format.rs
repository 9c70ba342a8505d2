//! The format versions of a stored state.

/// The key that holds the version.
pub(super) const FORMAT: &str = "format";

/// The format of a new state.
pub(super) const CURRENT: u32 = 1;
/// The format of a state that stores large GTID sets as references to base sets (see `gtid_base`).
pub(super) const WITH_BASES: u32 = 2;
/// The format of a state with shape settings (`shaping`) or shared loads (`shards`), which may also have large GTID
/// sets.
pub(super) const WITH_SHAPES: u32 = 3;
/// The format used while the binlog is replayed for resumed targets. It locks out earlier releases, which would apply
/// old statements again.
pub(super) const REPLAYING: u32 = 4;

/// The format used while a rebuild feeds its old table, or a removal is queued. It locks out earlier releases, which would
/// take the feed for the target and forget the removal. This is the newest format that this version reads.
pub(super) const WITH_HIDDEN_WORK: u32 = 5;
