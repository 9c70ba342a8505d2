//! Keeps a pause in the state, so that it survives a restart or a takeover.

use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::control::describe_pause;
use crate::status::{Board, Paused};

/// Continues the stored pause. A run that `has_end` ends it instead, because its caller waits for the result.
pub(in crate::pipeline) fn restore(store: &mut DynStore<'_>, board: &Board, has_end: bool) -> Result<(), StoreError> {
    let mut stored: Paused = store.metadata(MetadataKey::Pause)?.unwrap_or_default();
    if has_end && stored.is_any() {
        tracing::info!("this run has an end position, and ends the pause");
        store.clear_metadata(MetadataKey::Pause)?;
        stored = Paused::default();
    }

    if board.restore_pause(stored) {
        tracing::warn!("{}", describe_pause(stored));
    }
    Ok(())
}

/// Stores the pause, if a command has changed it.
pub(in crate::pipeline) fn save(store: &mut DynStore<'_>, board: &Board) -> Result<(), StoreError> {
    let Some(paused) = board.take_unsaved_pause() else { return Ok(()) };
    store.set_metadata(MetadataKey::Pause, &paused)?;
    store.flush()
}
