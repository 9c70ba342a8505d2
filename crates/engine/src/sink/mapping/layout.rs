//! Applies a source table's comments and size to the layout of its target.

use millstream_binlog::TableSchema;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{Comments, Source, TableLayout, TargetColumn, ValueRules};

use super::RowMapping;
use super::values::remarks;
use crate::schema::annotations::Annotation;

/// A table is sized for this multiple of its source's present size, because it cannot get more buckets later.
const GROWTH: u64 = 2;

/// The comments that the pipeline's own columns get when a table is created.
const OWN_COMMENTS: [(&str, &str); 11] = [
    ("_ms_seq", "Gives the order of the changes"),
    ("_ms_op", "r = snapshot, c = insert, u = update, d = delete, t = earlier rows are no longer current"),
    ("_ms_gtid", "GTID of the source transaction"),
    ("_ms_file", "Binlog file of the change"),
    ("_ms_pos", "Position in the binlog file"),
    ("_ms_row", "Number of the row in its transaction"),
    ("_ms_ts", "Time of the commit in the source, or of the snapshot"),
    ("_ms_shard", "Source table of this row"),
    ("_ms_id", "Generated key, which changes when the table is rebuilt"),
    ("_ms_deleted_at", "Time at which the source deleted this row, or NULL"),
    ("_ms_loaded_at", "Time at which millstream loaded this row, in UTC"),
];

/// The columns that a target copies from the source.
#[derive(Clone, Debug, Default)]
pub(crate) struct ColumnNames {
    /// As (source name, target name).
    copied: Vec<(String, String)>,
    /// See [`remarks`].
    remarks: Vec<(String, String)>,
}

impl ColumnNames {
    pub(crate) fn of(source: &TableSchema, mapping: &RowMapping, plan: &TargetTable, values: &ValueRules) -> Self {
        let names = source.columns.iter().enumerate().filter_map(|(i, column)| {
            // A masked column is computed, under the same name.
            let is_it = |it: &&TargetColumn| match mapping.ordinal(i) {
                Some(shown) => it.source == Source::Column(shown),
                None => it.name == column.name,
            };
            Some((column.name.clone(), plan.columns.iter().find(is_it)?.name.clone()))
        });
        Self { copied: names.collect(), remarks: remarks(mapping, plan, values) }
    }

    /// Returns the source's comments under the target's column names. A column without a comment gets an empty one.
    pub(crate) fn comments(&self, source: &Annotation) -> Comments {
        let mut comments = source.comments.clone();
        comments.columns.clear();

        for (from, to) in &self.copied {
            comments.columns.push((to.clone(), source.comments.of_column(from).unwrap_or_default().to_owned()));
        }
        for (column, remark) in &self.remarks {
            match comments.columns.iter_mut().find(|(name, _)| name == column) {
                Some((_, text)) if text.is_empty() => text.clone_from(remark),
                Some((_, text)) => *text = format!("{text} ({remark})"),
                None => comments.columns.push((column.clone(), remark.clone())),
            }
        }
        comments
    }

    pub(crate) fn annotate(&self, layout: &mut TableLayout, source: Option<&Annotation>) {
        if let Some(source) = source {
            layout.comments = self.comments(source);
            layout.estimated_bytes = source.bytes.map(|bytes| bytes.saturating_mul(GROWTH));
        }
        layout.comments.columns.extend(OWN_COMMENTS.map(|(name, text)| (name.to_owned(), text.to_owned())));
    }
}
