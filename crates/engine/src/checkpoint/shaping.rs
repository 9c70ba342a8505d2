//! Stores the shape settings with which the targets were last planned.

use serde::{Deserialize, Serialize};

use super::format::{FORMAT, WITH_SHAPES};
use super::{Backend, Store, StoreError, TableWrite, encode};
use crate::config::Shaping;

const SHAPING: &str = "shaping";
/// The state key that is present if the stored settings include `exclude`, which earlier releases omitted.
const WITH_EXCLUDES: &str = "remark/with_excludes";

/// The state key for the last run's `sink.hash_version`. Releases that did not store it evaluated some expressions
/// differently.
const HASH_VERSION: &str = "remark/hash_version";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredShaping {
    /// Incremented whenever the settings change.
    pub(crate) version: u64,
    pub(crate) settings: Shaping,
}

impl<B: Backend + ?Sized> Store<B> {
    /// Reads the stored shape settings, which are empty by default. Settings that earlier releases did not store are
    /// taken from the current configuration, `present`.
    pub(crate) fn shaping(&self, present: &Shaping) -> Result<StoredShaping, StoreError> {
        let mut stored: StoredShaping = self.decoded(SHAPING)?.unwrap_or_default();
        if self.backend.value(WITH_EXCLUDES)?.is_none() {
            stored.settings.complete(present);
        }
        Ok(stored)
    }

    /// Returns whether the last run evaluated expressions with legacy semantics, and which `sink.hash_version` it used.
    pub(crate) fn semantics(&self) -> Result<(bool, u8), StoreError> {
        if let Some(version) = self.decoded(HASH_VERSION)? {
            return Ok((false, version));
        }
        let is_legacy = self.decoded::<StoredShaping>(SHAPING)?.is_some_and(|stored| stored.settings.has_expressions());
        Ok((is_legacy, if is_legacy { 1 } else { 2 }))
    }

    /// Atomically stores this run's shape settings and the table state changes in `writes`. Releases that would ignore
    /// shape settings can no longer open a state that contains them.
    pub(crate) fn reshape(
        &mut self,
        era: u32,
        settings: &Shaping,
        hash_version: Option<u8>,
        writes: &[TableWrite],
    ) -> Result<(), StoreError> {
        let stored = self.decoded::<StoredShaping>(SHAPING)?.unwrap_or_default();
        let mut values = Vec::new();
        if stored.settings != *settings {
            let new = StoredShaping { version: stored.version.saturating_add(1), settings: settings.clone() };
            values = self.keeping_format(vec![encode(SHAPING, &new)?, encode(FORMAT, &WITH_SHAPES)?])?;
        }
        if self.backend.value(WITH_EXCLUDES)?.is_none() {
            values.push(encode(WITH_EXCLUDES, &true)?);
        }
        if settings.has_expressions()
            && let Some(version) = hash_version
            && self.decoded(HASH_VERSION)? != Some(version)
        {
            values.push(encode(HASH_VERSION, &version)?);
        }
        self.write_tables(era, writes, values)
    }
}
