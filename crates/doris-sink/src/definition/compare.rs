//! Compares an existing table with the layout that a new one would get.

use super::{Definition, same_name};
use crate::layout::{TableLayout, index_parts};

impl Definition {
    pub(crate) fn without_comments(mut self) -> Self {
        self.comment.clear();
        self.columns.iter_mut().for_each(|column| column.comment.clear());
        self
    }

    /// Describes each setting of `layout` that the table does not match. Unset options are not compared.
    pub(crate) fn layout_differences(&self, layout: &TableLayout) -> Vec<String> {
        let same = |a: &[String], b: &[String]| a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_name(a, b));
        let mut differences = Vec::new();
        if let Some((column, period)) = &layout.partition
            && !self.partitioning.as_ref().is_some_and(|p| p.is_by(column, *period))
        {
            let now = self.partitioning.as_ref().map_or_else(|| "no partitions".to_owned(), |p| p.by.to_string());
            differences.push(format!("partition (the table has {now})"));
        }
        if !layout.distribute.is_empty() && !same(&layout.distribute, &self.distribution.columns) {
            differences.push(format!("distribute (the table is {})", self.distribution));
        }
        let distribution = self.distribution.to_string();
        let buckets = distribution.rsplit(' ').next().unwrap_or_default();
        if layout.buckets.is_some_and(|wanted| wanted.to_string() != buckets) {
            differences.push(format!("buckets (the table has {buckets})"));
        }
        for (name, columns) in layout.indexes.iter().filter_map(|index| index_parts(index)) {
            if !self.indexes.iter().any(|index| same_name(&index.name, &name) && same(&index.columns, &columns)) {
                differences.push(format!("indexes (the table has no index {name} on {})", columns.join(", ")));
            }
        }
        for (key, wanted) in &layout.properties {
            // Doris shows the number of replicas as an allocation, and lists with its own spacing.
            let (shown, wanted) = match key.as_str() {
                "replication_num" => ("replication_allocation", format!("tag.location.default:{wanted}")),
                key => (key, wanted.replace(' ', "")),
            };
            match self.properties.iter().find(|(name, _)| name == shown) {
                Some((_, now)) if now.replace(' ', "").eq_ignore_ascii_case(&wanted) => {}
                Some((_, now)) => differences.push(format!("properties.{key} (the table has \"{now}\")")),
                None => differences.push(format!("properties.{key} (the table has Doris' default)")),
            }
        }
        differences
    }
}
