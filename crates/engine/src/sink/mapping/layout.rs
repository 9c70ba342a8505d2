//! Applies a source table's comments and size to the layout of its target.

use millstream_binlog::TableSchema;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::layout::{Comments, TableLayout};
use millstream_doris_sink::table::Source;

use super::RowMapping;
use crate::schema::annotations::Annotation;

/// A table is sized for this multiple of its source's present size, because it cannot get more buckets later.
const GROWTH: u64 = 2;

/// The columns that a target copies from the source, as (source name, target name).
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnNames(Vec<(String, String)>);

impl ColumnNames {
    pub(crate) fn of(source: &TableSchema, mapping: &RowMapping, plan: &TargetTable) -> Self {
        let names = source.columns.iter().enumerate().filter_map(|(i, column)| {
            let shown = Source::Column(mapping.ordinal(i)?);
            Some((column.name.clone(), plan.columns.iter().find(|c| c.source == shown)?.name.clone()))
        });
        Self(names.collect())
    }

    /// Returns the source's comments under the target's column names. A column without a comment gets an empty one.
    pub(crate) fn comments(&self, source: &Annotation) -> Comments {
        let mut comments = source.comments.clone();
        let text = |name| source.comments.of_column(name).unwrap_or_default().to_owned();
        comments.columns = self.0.iter().map(|(from, to)| (to.clone(), text(from))).collect();
        comments
    }

    pub(crate) fn annotate(&self, layout: &mut TableLayout, source: Option<&Annotation>) {
        if let Some(source) = source {
            layout.comments = self.comments(source);
            layout.estimated_bytes = source.bytes.map(|bytes| bytes.saturating_mul(GROWTH));
        }
    }
}
