//! The format versions of a stored state.

/// The key that holds the version.
pub(super) const FORMAT: &str = "format";

/// The format of a new state.
pub(super) const CURRENT: u32 = 1;
/// The format of a state with large GTID sets (`gtid_base`).
pub(super) const WITH_BASES: u32 = 2;
/// The format of a state with shape settings (`shaping`) or shared loads (`shards`), which may also have large GTID
/// sets.
pub(super) const WITH_SHAPES: u32 = 3;
/// The format while the binlog is replayed for resumed targets. An earlier release would apply old statements again.
/// It is the latest format that this version reads.
pub(super) const REPLAYING: u32 = 4;
