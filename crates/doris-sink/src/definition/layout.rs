//! Applies the configured layout and the current size to the definition of a table that replaces another one.

use super::{Clause, Definition, same_name};
use crate::buckets::{self, PartitionSize};
use crate::cluster::Cluster;
use crate::layout::{ESTIMATE, TableLayout, index_parts};
use crate::replication::Replication;

impl Definition {
    /// `None` for `BUCKETS AUTO`.
    fn buckets(&self) -> Option<u32> {
        self.distribution.to_string().rsplit(' ').next()?.parse().ok()
    }

    /// The number of buckets for the replacement table, given the current partition sizes. `None` means no change.
    pub(crate) fn wanted_buckets(&self, layout: &TableLayout, sizes: &[PartitionSize]) -> Option<u32> {
        if layout.buckets.is_some()
            || layout.bucket_count().is_none()
            || self.properties.iter().any(|(key, _)| key == "colocate_with")
        {
            return layout.buckets;
        }
        let source = layout.estimated_bytes.unwrap_or(0);
        let planned = || sizes.iter().map(|size| size.planned_bytes());
        if let Some((column, period)) = &layout.partition
            && !self.partitioning.as_ref().is_some_and(|present| present.is_by(column, *period))
        {
            return Some(buckets::for_size(
                planned().fold(0, u64::saturating_add).max(source).div_ceil(period.per_year()),
            ));
        }
        let wanted = buckets::for_size(planned().fold(source.div_ceil(sizes.len().max(1) as u64), u64::max));
        // A user may have chosen the present number, so it changes only if the table has outgrown it.
        self.buckets().is_none_or(|present| wanted > present.max(buckets::MINIMUM)).then_some(wanted)
    }

    pub(crate) fn properties(&self) -> &[(String, String)] {
        &self.properties
    }

    /// Removes the storage formats, which Doris chooses for each new table, and retires in later versions.
    pub(crate) fn omit_formats(&mut self) {
        self.properties.retain(|(key, _)| !key.ends_with("storage_format"));
    }

    /// Removes a property that Doris' error names, unless the rows or their safety depend on it. Returns its key.
    pub(crate) fn omit_rejected_property(&mut self, error: &str) -> Option<String> {
        const ESSENTIAL: [&str; 7] = [
            "function_column.",
            "enable_unique_key_merge_on_write",
            "light_schema_change",
            "replication_",
            "dynamic_partition.",
            "storage_vault",
            "tde_",
        ];
        let words = Vec::from_iter(error.split(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '.'));
        let is_named = |key: &str| words.iter().any(|word| word.trim_end_matches('.') == key);
        let is_essential = |key: &str| ESSENTIAL.iter().any(|prefix| key.starts_with(prefix));

        let at = self.properties.iter().position(|(key, _)| is_named(key) && !is_essential(key))?;
        Some(self.properties.remove(at).0)
    }

    pub(crate) fn set_property(&mut self, (key, value): (String, String)) {
        let is_replication = |key: &str| key.starts_with("replication_");
        self.properties.retain(|(old, _)| *old != key && !(is_replication(old) && is_replication(&key)));
        self.properties.push((key, value));
    }

    /// Changes what `layout` sets, and keeps the rest. A setting that names a missing column is skipped.
    pub(crate) fn apply(&mut self, layout: &TableLayout, buckets: Option<u32>, cluster: Cluster) {
        if let Some(partition) = &layout.partition {
            self.partition_by(partition, cluster);
            self.columns
                .iter_mut()
                .filter(|column| same_name(&column.name, &partition.0))
                .for_each(|column| column.nullable = false);
        }
        let is_usable = |name: &String| match self.key.as_ref().filter(|key| key.before.starts_with("UNIQUE")) {
            Some(key) => key.columns.iter().any(|column| same_name(column, name)),
            None => self.column(name).is_some(),
        };
        let count = buckets.or_else(|| self.buckets()).map_or_else(|| "AUTO".to_owned(), |count| count.to_string());
        let is_configured = !layout.distribute.is_empty() && layout.distribute.iter().all(is_usable);
        let columns = if is_configured { &layout.distribute } else { &self.distribution.columns }.clone();
        self.distribution = if columns.is_empty() {
            Clause { before: format!("DISTRIBUTED BY RANDOM BUCKETS {count}"), ..Clause::default() }
        } else {
            Clause { before: "DISTRIBUTED BY HASH(".to_owned(), columns, after: format!(") BUCKETS {count}") }
        };
        self.properties.retain(|(key, _)| key != ESTIMATE || buckets.is_none());
        for (sql, (name, columns)) in layout.indexes.iter().filter_map(|sql| Some((sql, index_parts(sql)?))) {
            let fits = |name: &String| {
                let ty = self.column(name).and_then(|column| crate::types::DorisType::parse(&column.ty));
                ty.is_some_and(|ty| crate::layout::can_index(sql, ty))
            };
            if columns.iter().all(fits) {
                self.indexes.retain(|index| !same_name(&index.name, &name));
                self.configured_indexes.push(sql.clone());
            }
        }
        // A configured property may list a column that has since been renamed or dropped. In that case keep the old
        // table's value, which reflects those changes.
        let names_missing_column = |(key, value): &(String, String)| {
            key.ends_with("_columns") && value.split(',').any(|name| self.column(name.trim()).is_none())
        };
        let is_partitioned = self.partitioning.is_some();
        let properties = layout
            .properties
            .iter()
            .filter(|it| !names_missing_column(it) && (is_partitioned || !it.0.starts_with("partition.")));
        let replicas = layout.replicas.map(|count| Replication::Count(count).property());
        for property in Vec::from_iter(replicas.into_iter().chain(properties.cloned())) {
            self.set_property(property);
        }
    }
}
