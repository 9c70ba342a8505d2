//! Remembers which tables accept [flexible updates](crate::flexible).

use std::collections::HashSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::client::DorisClient;
use crate::cluster::Cluster;
use crate::definition::Definition;
use crate::flexible::{PROPERTY, is_supported};
use crate::mutex::lock;
use crate::table::{ExistingTable, TargetTable};

#[derive(Debug, Default)]
pub(crate) struct FlexibleTables {
    /// Whether new tables get the property that enables flexible updates.
    are_wanted: AtomicBool,
    names: Mutex<HashSet<(String, String)>>,
}

impl FlexibleTables {
    pub(crate) fn set(&self, database: &str, table: &str, accepts: bool) {
        let mut names = lock(&self.names);
        let name = (database.to_owned(), table.to_owned());
        if accepts {
            names.insert(name);
        } else {
            names.remove(&name);
        }
    }

    /// Records whether a table accepts flexible updates. `outline` is its CREATE TABLE statement without comments.
    pub(crate) fn note(&self, (database, table): (&str, &str), definition: &Definition, found: &ExistingTable) {
        let has_variant = found.columns.iter().any(|column| column.type_text.to_lowercase().starts_with("variant"));
        self.set(database, table, !has_variant && definition.is_enabled(PROPERTY));
    }

    /// The property to add to a new table that has these `properties`, if any.
    pub(crate) fn property(
        &self,
        table: &TargetTable,
        properties: &[(String, String)],
        cluster: Cluster,
    ) -> Option<(String, String)> {
        let is_wanted = self.are_wanted.load(Ordering::Relaxed) && properties.iter().all(|(key, _)| key != PROPERTY);
        (is_wanted && is_supported(table, cluster)).then(|| (PROPERTY.to_owned(), "true".to_owned()))
    }
}

#[doc(hidden)]
impl DorisClient {
    /// Sets whether new tables are prepared for flexible updates, where the cluster supports them.
    pub fn expect_partial_rows(&self, expects: bool) {
        self.flexible.are_wanted.store(expects, Ordering::Relaxed);
    }

    /// Whether a table accepted flexible updates when it was last created or described.
    pub fn accepts_flexible_updates(&self, database: &str, table: &str) -> bool {
        lock(&self.flexible.names).contains(&(database.to_owned(), table.to_owned()))
    }
}
