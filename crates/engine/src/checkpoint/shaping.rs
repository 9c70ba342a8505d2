//! Stores the shape settings with which the targets were last planned.

use serde::{Deserialize, Serialize};

use super::state::{FORMAT, WITH_SHAPES};
use super::{Backend, Store, StoreError, TableWrite, encode};
use crate::config::Shaping;

const SHAPING: &str = "shaping";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredShaping {
    /// How often they have changed.
    pub(crate) version: u64,
    pub(crate) settings: Shaping,
}

impl<B: Backend> Store<B> {
    /// A state without them is of a pipeline that copies its tables.
    pub(crate) fn shaping(&self) -> Result<StoredShaping, StoreError> {
        Ok(self.decoded(SHAPING)?.unwrap_or_default())
    }

    /// Atomically stores other settings and the transitions that they need. From then on, versions that would ignore
    /// the settings cannot open the state.
    pub(crate) fn reshape(&mut self, era: u32, settings: &Shaping, writes: &[TableWrite]) -> Result<(), StoreError> {
        let stored = StoredShaping { version: self.shaping()?.version.saturating_add(1), settings: settings.clone() };
        self.write_tables(era, writes, vec![encode(SHAPING, &stored)?, encode(FORMAT, &WITH_SHAPES)?])
    }
}
