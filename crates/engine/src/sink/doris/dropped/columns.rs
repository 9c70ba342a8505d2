//! Copies the columns that the source has dropped into a dated table, with the key.

use millstream_doris_sink::internal::{Copied, ExistingColumn, ExistingTable, ROW_ID, RowSet, TableLayout, quote_name};
use millstream_doris_sink::{DorisClient, Mode, SinkError};

use super::{confirm, copied_type, create_beside, planned};
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::sink::doris::copy::ROWS_PER_COPY;
use crate::sink::doris::saved::unanswered::settle;

/// Some columns of a target's table.
pub(crate) struct DroppedColumns<'a> {
    pub(crate) client: &'a DorisClient,
    pub(crate) target: &'a QualifiedName,
    pub(crate) layout: &'a TableLayout,
    pub(crate) table: &'a ExistingTable,
    pub(crate) names: &'a [String],
}

impl DroppedColumns<'_> {
    /// The columns of the dated table. A mirror's IDs mean nothing elsewhere, so its copy has whole rows.
    pub(crate) fn copied(&self) -> Vec<&ExistingColumn> {
        let is_mirror = self.table.keys.iter().any(|key| key == ROW_ID);
        self.table.columns.iter().filter(|it| is_mirror || it.key || has_column_name(&it.name, self.names)).collect()
    }

    /// The condition for the rows with a value. `None` if the table has none of the columns.
    pub(crate) fn has_value(&self) -> Option<String> {
        let present = self.table.columns.iter().filter(|column| has_column_name(&column.name, self.names));
        present.map(|column| format!("{} IS NOT NULL", quote_name(&column.name))).reduce(|a, b| format!("{a} OR {b}"))
    }

    /// Copies the columns of `rows`, and checks that they are there. Safe to repeat.
    pub(crate) async fn save(&self, rows: RowSet<'_>, dated: &str) -> Result<(), SinkError> {
        let client = self.client;
        let columns = self.copied();
        settle(client, rows.database, rows.table).await?;
        if client.catalog().describe_table(rows.database, dated).await?.is_none() {
            let all = columns.iter().map(|it| planned(&it.name, copied_type(it), it.nullable || !it.key)).collect();
            create_beside(client, self.target, self.layout, dated, all, self.table.keys.len()).await?;
        }

        let values = Vec::from_iter(columns.iter().map(|column| (&*column.name, Copied::Column(&column.name))));
        let mut after = Some(Vec::new());
        while let Some(key) = after {
            let range = client.sql().key_range(rows, &self.table.columns, &key, ROWS_PER_COPY).await?;
            client.sql().copy_all(rows.within(range.condition.as_deref()), (dated, &values)).await?;
            after = range.end;
        }

        let copies = RowSet::new((rows.database, dated), Mode::Upsert, rows.shard);
        confirm(client, copies, client.sql().count_all(rows).await?).await
    }
}
