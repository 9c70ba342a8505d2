//! Copies rows that exist only in Doris to another table, so that they survive when their table is emptied or replaced.

use millstream_doris_sink::internal::{Copied, ExistingColumn, LOADED_AT, RowSet, report_copy};
use millstream_doris_sink::{DorisClient, SinkError};

/// The most rows that one statement copies.
pub(crate) const ROWS_PER_COPY: u64 = 1_000_000;

/// Maps each column to itself, except for the `changed` one.
pub(crate) fn columns<'c>(
    all: &'c [ExistingColumn],
    changed: Option<(&str, Copied<'c>)>,
) -> Vec<(&'c str, Copied<'c>)> {
    let value = |name: &'c str| changed.filter(|(of, _)| *of == name).map_or(Copied::Column(name), |(_, value)| value);
    all.iter().map(|column| (&*column.name, value(&column.name))).collect()
}

/// Like [`columns`], for a copy into a target, where the rows count as loaded now.
pub(crate) fn reloaded<'c>(
    all: &'c [ExistingColumn],
    changed: Option<(&str, Copied<'c>)>,
) -> Vec<(&'c str, Copied<'c>)> {
    let stamp = |(name, value)| (name, if name == LOADED_AT { Copied::LoadTime } else { value });
    columns(all, changed).into_iter().map(stamp).collect()
}

/// Copies the next batch of `rows` into the archive table `dated`, which is created with the original's definition.
/// Returns the last sequence number copied, or `None` if no row is left.
pub(crate) async fn set_aside(client: &DorisClient, rows: RowSet<'_>, dated: &str) -> Result<Option<i64>, SinkError> {
    if client.catalog().describe_table(rows.database, dated).await?.is_none() {
        let is_permanent = true;
        report_copy((rows.database, rows.table), dated, is_permanent);
        client.alter().create_like((rows.database, rows.table), dated, None).await?;
    }
    // Use the archive's columns: another shard may have added columns to the original after the archive was created.
    let all =
        client.catalog().describe_table(rows.database, dated).await?.map(|table| table.columns).unwrap_or_default();
    client.sql().copy_rows(rows, (dated, &columns(&all, None)), ROWS_PER_COPY).await
}
