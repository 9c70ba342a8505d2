//! The format versions of a stored state.

use super::{Backend, Store, StoreError, encode};

/// The key that holds the version.
pub(super) const FORMAT: &str = "format";

/// The format of a new state.
pub(super) const CURRENT: u32 = 1;
/// The format of a state that stores large GTID sets as references to base sets (see `gtid_base`).
pub(super) const WITH_BASES: u32 = 2;
/// The format of a state with shape settings (`shaping`) or shared loads (`shards`), which may also have large GTID
/// sets.
pub(super) const WITH_SHAPES: u32 = 3;
/// The format of a state whose stream an earlier release has rewound for resumed targets. A start converts it.
pub(super) const REPLAYING: u32 = 4;

/// The format used while a rebuild feeds its old table, a removal is queued or a table is parked. It locks out earlier
/// releases, which would misread all three.
pub(super) const WITH_HIDDEN_WORK: u32 = 5;

/// The format while `sink.keyless` is `"mirror"`. Earlier releases would replay the loads of a mirror. This is the newest
/// format that this version reads.
pub(super) const WITH_MIRRORS: u32 = 6;

impl<B: Backend + ?Sized> Store<B> {
    /// Enters or leaves the format for mirrors.
    pub(crate) fn allow_mirrors(&mut self, are_allowed: bool) -> Result<(), StoreError> {
        if are_allowed == self.allows_mirrors()? {
            return Ok(());
        }
        self.backend.write(&[encode(FORMAT, if are_allowed { &WITH_MIRRORS } else { &WITH_HIDDEN_WORK })?])
    }

    /// While this holds, no other write may change the format.
    pub(super) fn allows_mirrors(&self) -> Result<bool, StoreError> {
        Ok(self.decoded(FORMAT)? == Some(WITH_MIRRORS))
    }
}
