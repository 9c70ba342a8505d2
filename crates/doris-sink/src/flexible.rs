//! Flexible partial updates: one load whose rows each have their own set of columns. Does no I/O.
//!
//! Such a load is a partial one whose [`columns_header`] names the table's skip bitmap. That header is not sent.

use bytes::Bytes;

use crate::batch::Body;
use crate::cluster::Cluster;
use crate::request::FLEXIBLE_MARKER;
use crate::table::{APPEND_SEQ, Mode, SEQUENCE_COL, TargetTable, quote_name};
use crate::types::DorisType;

/// The table property that flexible updates need.
pub(crate) const PROPERTY: &str = "enable_unique_key_skip_bitmap_column";

/// Whether the cluster can apply flexible updates to such a table, once it has the property.
pub fn is_supported(table: &TargetTable, cluster: Cluster) -> bool {
    let has_variant = table.columns.iter().any(|column| column.doris_type == DorisType::Variant);
    table.mode == Mode::Upsert && !table.staged && !has_variant && !cluster.is_before(3, 1)
}

/// The statement that gives an existing table the property.
pub fn enable_sql(table: &TargetTable) -> String {
    format!(
        "ALTER TABLE {}.{} ENABLE FEATURE \"UPDATE_FLEXIBLE_COLUMNS\"",
        quote_name(&table.database),
        quote_name(&table.table)
    )
}

/// The `columns` of a flexible load.
pub fn columns_header(table: &TargetTable) -> String {
    table.columns_header() + FLEXIBLE_MARKER
}

/// Whether these are the `columns` of a flexible load.
pub fn is_flexible(columns: &str) -> bool {
    columns.ends_with(FLEXIBLE_MARKER)
}

/// Joins the partial bodies of one batch into one flexible body.
pub fn join(bodies: &mut Vec<Body>) {
    let mut joined =
        Body { parts: Vec::new(), rows: 0, seq_range: (i64::MAX, i64::MIN), columns: Some(Box::default()) };
    for body in bodies.extract_if(.., |body| body.columns.is_some()) {
        joined.parts.extend(body.parts.iter().map(|lines| with_hidden_sequence(lines)));
        joined.rows = joined.rows.saturating_add(body.rows);
        joined.seq_range = (joined.seq_range.0.min(body.seq_range.0), joined.seq_range.1.max(body.seq_range.1));
    }
    bodies.extend((joined.rows > 0).then_some(joined));
}

/// Renames the sequence member of each line. Doris silently ignores it under any other name.
fn with_hidden_sequence(lines: &[u8]) -> Bytes {
    let [from, to] = [APPEND_SEQ, SEQUENCE_COL].map(|name| format!(",\"{name}\":"));
    let mut out = Vec::with_capacity(lines.len());
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
        let start = out.len();
        out.extend_from_slice(line);
        // The hidden members follow all values.
        if let Some(at) = line.windows(from.len()).rposition(|window| window == from.as_bytes()) {
            let at = start.saturating_add(at);
            out.splice(at..at.saturating_add(from.len()), to.bytes());
        }
    }
    out.into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_last_sequence_member_of_a_line_is_renamed() {
        let line = |name: &str| format!("{{\"id\":1,\"j\":{{\"a\":1,\"_ms_seq\":2}},\"{name}\":7}}\n").repeat(2);
        assert_eq!(super::with_hidden_sequence(line("_ms_seq").as_bytes()), line("__DORIS_SEQUENCE_COL__"));
    }
}
