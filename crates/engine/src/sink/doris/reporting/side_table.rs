//! Writes a pipeline's reporting tables, `ms_errors` and `ms_freshness`. They have unique keys, so a repeated write is
//! harmless.

use bytes::Bytes;
use millstream_doris_sink::internal::{
    APPEND_SEQ, DELETE_SIGN, DorisType, Source, TableLayout, TargetColumn, load_clock,
};
use millstream_doris_sink::{DorisClient, Label, Load, Mode, SinkError, TargetTable, TwoPhase};
use serde_json::{Map, Value};

use crate::sink::doris::retry::OnRetry;

pub(crate) struct SideTable<const N: usize> {
    pub(crate) name: &'static str,
    pub(crate) columns: [(&'static str, DorisType); N],
    pub(crate) key_columns: usize,
    /// How many of the columns the table has had from the start.
    pub(crate) first_columns: usize,
}

/// A Unix time as a DATETIME in UTC.
pub(crate) fn datetime(micros: u64) -> Value {
    load_clock::text(micros).into()
}

impl<const N: usize> SideTable<N> {
    /// Formats one row as a JSON line. For each key, Doris keeps the row with the highest `sequence`.
    pub(crate) fn line(&self, values: [Value; N], sequence: u64, is_deleted: bool) -> String {
        let members = self.columns.iter().map(|(name, _)| *name).zip(values);
        let members = members.chain([(DELETE_SIGN, u8::from(is_deleted).into()), (APPEND_SEQ, sequence.into())]);
        format!("{}\n", Value::Object(Map::from_iter(members.map(|(name, value)| (name.to_owned(), value)))))
    }

    fn plan(&self, database: &str) -> TargetTable {
        let column = |(at, (name, doris_type)): (usize, &(&str, DorisType))| TargetColumn {
            name: (*name).to_owned(),
            doris_type: *doris_type,
            nullable: at >= self.key_columns,
            source: Source::Column(at),
        };
        TargetTable {
            database: database.to_owned(),
            table: self.name.to_owned(),
            mode: Mode::Upsert,
            columns: self.columns.iter().enumerate().map(column).collect(),
            key_columns: self.key_columns,
            staged: false,
        }
    }

    /// Commits `lines` in one load, and creates the table first if it is missing. Returns the load's label.
    pub(crate) async fn write(
        &self,
        client: &DorisClient,
        database: &str,
        lines: String,
        on_retry: OnRetry<'_>,
    ) -> Result<Label, SinkError> {
        let mut plan = self.plan(database);
        if let Some(found) = client.catalog().describe_table(database, self.name).await? {
            // A table that an earlier version has created may lack the later columns.
            let is_missing = |column: &mut TargetColumn| found.columns.iter().all(|it| it.name != column.name);
            plan.columns.extract_if(self.first_columns.., is_missing).for_each(drop);
        } else {
            client.alter().ensure_database(database).await?;
            let layout = TableLayout::new(None, Some(1)).replicated(&client.catalog().replication(database).await?);
            client.alter().create_table(&plan, &layout).await?;
        }
        let label = Label::random();
        let load = Load {
            database,
            table: self.name,
            label,
            columns: &plan.columns_header(),
            partial: false,
            rows: lines.lines().count() as u64,
            body: Bytes::from(lines).into(),
            two_phase: TwoPhase::No,
        };
        Box::pin(client.sender().paced_by(&on_retry).load(&load, Default::default())).await.map(|_| label)
    }
}
