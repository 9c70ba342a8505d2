//! Applies what the source's catalog says of a table, its comments and its size, to the layout of a target.

use millstream_binlog::TableSchema;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::layout::{Comments, TableLayout};
use millstream_doris_sink::table::Source;

use super::mapping::RowMapping;
use crate::schema::annotations::Annotation;

/// A table is sized for this multiple of its source's present size, because it cannot get more buckets later.
const GROWTH: u64 = 2;

/// The columns of a target that show a source column: the name in the source, and the name in the target.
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

    /// The source's comments under the target's names. Each of these columns is listed, also without a comment.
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
