//! The durable state of a pipeline.
//!
//! A [`Store`] keeps small text values in a [`Backend`], which writes each batch atomically and durably. The store
//! decides what is written, when, and by which process, so these rules are the same for every backend.

mod backend;
mod cascades;
mod change;
mod comments;
mod defaults;
mod detached;
mod eras;
mod error;
pub(crate) mod exposure;
mod fencing;
mod file;
mod gtid_base;
mod leftover;
mod memory;
mod metadata;
pub(crate) mod migrate;
pub(crate) mod moving;
pub(crate) mod new_table;
mod notes;
pub(crate) mod parking;
mod record;
mod refusals;
pub(crate) mod released;
mod relocate;
pub mod remote;
mod removal;
pub(crate) mod resume;
mod resync;
mod schema;
pub(crate) mod shadows;
mod shaping;
mod shards;
mod state;
mod table_keys;
mod table_write;
mod targets;
mod trigger;
pub(crate) mod versions;

pub use backend::Backend;
pub(crate) use cascades::SUSPECTS;
pub(crate) use change::{
    Altering, Computation, Converted, Feed, KeyLog, KeyLogState, Marker, NewType, PendingChanges, Rebuild, Rewind,
    Step, SwapProof, Sweep,
};
pub(crate) use comments::CopiedComments;
pub(crate) use defaults::Defaults;
pub(crate) use detached::{DetachedTable, DetachedTarget, Request, Unfinished};
pub(crate) use eras::MAX_ERA;
pub use error::{MEND, StoreError};
#[cfg(test)]
pub(crate) use fencing::SEQUENCE_BITS;
pub(crate) use fencing::{BLOCK_BITS, Reach, era_of, first_number};
pub use fencing::{Eras, Mark, Standing};
pub use file::FileBackend;
pub(crate) use leftover::{Leftover, Overlap, Rescue};
pub use memory::MemoryBackend;
pub(crate) use metadata::{MetadataKey, RebuildWhen, Skip};
pub(crate) use notes::{
    Acceptance, Comparison, Difference, Doubt, DoubtCause, DoubtedTables, Found, Missing, Remedy, Suspect,
};
pub(crate) use notes::{Alias, GapCause, LogPlace, Retry, RetryPhase, TableNotes, TargetNotes};
pub(crate) use refusals::NotFollowed;
pub(crate) use relocate::Relocation;
pub(crate) use removal::{Removal, RemovalCause};
pub use resync::restarted;
pub(crate) use schema::StoredTable;
pub(crate) use shaping::RequestSettings;
pub(crate) use state::Quarantine;
pub(crate) use state::TargetKinds;
pub use state::{ResyncRequest, SourceState, StoredState, StoredTarget};
pub(crate) use table_write::{TableUpdate, TableWrite, TargetUpdate};
pub(crate) use trigger::Trigger;

use crate::delivery::CommitPermit;

const RECORD: &str = "record";
/// The key that records that a zero-length state file was found.
const EMPTIED: &str = "emptied";
/// The key that holds the new location of a moved state.
const MOVED: &str = "moved";

/// A checkpoint write in progress.
pub(crate) type Recording = futures_util::future::BoxFuture<'static, Result<CommitPermit, StoreError>>;

/// Reads and writes a pipeline's state through a backend.
pub struct Store<B: ?Sized> {
    bases: gtid_base::Bases,
    backend: migrate::Migrating<B>,
}

/// A store with any backend; a reference to a [`Store`] coerces to it. Code that is generic over the backend instead is
/// compiled once for each.
pub(crate) type DynStore<'b> = Store<dyn Backend + 'b>;

fn encode<T: serde::Serialize + ?Sized>(key: &str, value: &T) -> Result<(String, String), StoreError> {
    let text =
        serde_json::to_string(value).map_err(|e| StoreError::Corrupt { key: key.to_owned(), reason: e.to_string() })?;
    Ok((key.to_owned(), text))
}

/// For `skip_serializing_if`.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn decode<T: serde::de::DeserializeOwned>(key: &str, text: &str) -> Result<T, StoreError> {
    serde_json::from_str(text).map_err(|e| StoreError::Corrupt { key: key.to_owned(), reason: e.to_string() })
}

impl<B: Backend> Store<B> {
    /// Creates a store that uses `backend`. It reads a state of any format, and migrates it before its first write.
    pub const fn new(backend: B) -> Self {
        Self { backend: migrate::Migrating::new(backend), bases: gtid_base::Bases::new() }
    }

    /// Returns the backend, so that another store can use the same values.
    #[cfg(any(test, feature = "mutants"))]
    pub fn into_backend(self) -> B {
        self.backend.into_inner()
    }
}

impl<B: Backend + ?Sized> Store<B> {
    pub(crate) fn lease(&self) -> Option<&remote::Lease> {
        self.backend.lease()
    }

    /// Reads the state. Returns `None` before the first start.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn read(&self) -> Result<Option<StoredState>, StoreError> {
        let values = self.backend.read()?;
        if let Some(to) = values.get(MOVED) {
            return Err(StoreError::Moved { to: to.clone() });
        }
        if values.keys().all(|key| key == EMPTIED || key == MetadataKey::Worker.key()) {
            return Ok(None);
        }
        let mut state = state::read(&values)?;
        gtid_base::expand(&mut state, &values)?;
        Ok(Some(state))
    }

    /// Every stored key with its value.
    pub(crate) fn values(&self) -> Result<Vec<(String, String)>, StoreError> {
        Ok(self.backend.read()?.into_iter().collect())
    }

    /// Writes the initial state. This must be the first write.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn create(&mut self, state: &StoredState) -> Result<(), StoreError> {
        let mut batch = state::write(state)?;
        batch.push(encode(defaults::DEFAULTS, &Defaults::default())?);
        self.backend.write(&batch)
    }

    /// Whether the state file existed but was empty. Either a process was killed while it created the file, or the
    /// state was lost; in the second case the targets contain rows.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn was_emptied(&self) -> Result<bool, StoreError> {
        Ok(self.backend.value(EMPTIED)?.is_some())
    }

    /// Confirms that the pipeline is new, and that an empty state file did not mean a lost state.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn begin_new(&mut self) -> Result<(), StoreError> {
        if self.was_emptied()? { self.backend.apply(&[], &[EMPTIED.to_owned()]) } else { Ok(()) }
    }

    fn decoded<T: serde::de::DeserializeOwned>(&self, key: &str) -> Result<Option<T>, StoreError> {
        self.backend.value(key)?.map(|text| decode(key, &text)).transpose()
    }

    /// Applies a batch, skipping the write if it is empty.
    fn apply(&mut self, batch: &[(String, String)], remove: &[String]) -> Result<(), StoreError> {
        if batch.is_empty() && remove.is_empty() { Ok(()) } else { self.backend.apply(batch, remove) }
    }

    /// Applies a batch. A state file is written immediately; for an object store, the batch is sent with the next
    /// write.
    fn stage(&mut self, batch: &[(String, String)], remove: &[String]) -> Result<(), StoreError> {
        self.backend.migrate()?;
        let Some(lease) = self.lease() else { return self.apply(batch, remove) };
        lease.stage(batch, remove);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
