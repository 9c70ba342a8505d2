//! Keeps the state in memory.

use std::collections::BTreeMap;

use crate::checkpoint::{Backend, StoreError};

/// An in-memory backend for tests. Its values are lost when it is dropped.
#[derive(Clone, Debug, Default)]
pub struct MemoryBackend {
    values: BTreeMap<String, String>,
}

impl Backend for MemoryBackend {
    fn read(&self) -> Result<BTreeMap<String, String>, StoreError> {
        Ok(self.values.clone())
    }

    fn value(&self, key: &str) -> Result<Option<String>, StoreError> {
        Ok(self.values.get(key).cloned())
    }

    fn apply(&mut self, batch: &[(String, String)], remove: &[String]) -> Result<(), StoreError> {
        self.values.extend(batch.iter().cloned());
        self.values.retain(|key, _| !remove.contains(key));
        Ok(())
    }
}
