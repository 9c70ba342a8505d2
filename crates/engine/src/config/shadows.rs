//! The *shadow tables* of online migrations that the pipeline replicates, each into work tables.
//!
//! A shadow table has the selection and the routes of its original. A name alone does not make a table one.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use sha2::{Digest as _, Sha256};

use super::helper_names::original_of;
use crate::mutex::lock;
use crate::name::QualifiedName;

const PREFIX: &str = "ms_shadow_";

/// All clones of a configuration share one set.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shadows(Arc<Mutex<BTreeSet<QualifiedName>>>);

/// The set is no part of the settings.
impl PartialEq for Shadows {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Shadows {}

impl Shadows {
    pub(crate) fn set(&self, name: &QualifiedName, is_shadow: bool) {
        if is_shadow {
            lock(&self.0).insert(name.clone());
        } else {
            lock(&self.0).remove(name);
        }
    }

    /// The name of the original, if this is a shadow table.
    pub(crate) fn original<'t>(&self, database: &str, table: &'t str) -> Option<&'t str> {
        let original = original_of(table)?;
        lock(&self.0).contains(&QualifiedName::new(database, table)).then_some(original)
    }

    pub(crate) fn contains(&self, name: &QualifiedName) -> bool {
        self.original(&name.database, &name.table).is_some()
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.0).is_empty()
    }
}

/// The Doris table that gets the rows of `shadow` for a `target` of its original. States store it, so it must not change.
pub(crate) fn work_table(shadow: &str, target: &QualifiedName) -> QualifiedName {
    let hash =
        Sha256::digest(format!("{shadow}.{}", target.table)).first_chunk().copied().map_or(0, u64::from_be_bytes);
    QualifiedName::new(&target.database, &format!("{PREFIX}{hash:016x}"))
}

pub(crate) fn is_work_table(table: &QualifiedName) -> bool {
    table.table.strip_prefix(PREFIX).is_some_and(|hash| hash.len() == 16)
}
