//! Checks on the shards of a merged table, used both at startup and during a run.

use std::sync::Arc;

use millstream_doris_sink::internal::RowSet;
use millstream_doris_sink::{DorisClient, Mode, SinkError, TargetTable};

use crate::delivery::TargetNo;
use crate::name::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::claims::is_handed_over;
use crate::topology::Topology;

/// Where the rows come from that a merged table has of a new shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShardOrigin {
    Unknown,
    /// This pipeline has loaded the shard before.
    Returning,
    /// Another pipeline has released the shard.
    HandedOver,
}

/// Why a shard cannot be loaded into its merged table, and what to do about it.
pub(crate) fn does_not_fit(plan: &TargetTable, differences: &[String]) -> String {
    format!(
        "this shard does not fit the merged table {}.{}: {}. For another type, alter the column in Doris, or cast or \
         rename it with \"columns\" or \"rename\". For another key or mode, route the shard to another table",
        plan.database,
        plan.table,
        differences.join("; ")
    )
}

/// The shards that have rows in a merged table, with the columns that each has loaded.
#[derive(Clone, Default)]
pub(crate) struct Members(Vec<(TargetNo, Option<Arc<TargetTable>>)>);

impl Members {
    /// `plan` gives the definition that a target's rows are encoded for.
    pub(crate) fn of(
        topology: &Topology,
        table: &QualifiedName,
        plan: impl Fn(TargetNo) -> Option<Arc<TargetTable>>,
    ) -> Self {
        let loaded = topology.shards_of(table).filter(|(_, shard)| !shard.is_quarantined() && !shard.awaits_refill());
        // Skip the column check for a shard that is being altered: its new columns may not exist yet.
        Self(loaded.map(|(no, shard)| (no, plan(no).filter(|_| shard.altering().is_none()))).collect())
    }

    /// The shards that have lost rows or values, because the table or a column was dropped in Doris, each with the
    /// reason. Call this before the table is recreated or columns are added, since that hides the loss from idle
    /// shards.
    pub(crate) async fn damaged(
        &self,
        client: &DorisClient,
        table: &QualifiedName,
    ) -> Result<Vec<(TargetNo, String)>, SinkError> {
        if self.0.is_empty() {
            return Ok(Vec::new());
        }

        let Some(found) = client.catalog().describe_table(&table.database, &table.table).await? else {
            return Ok(self.0.iter().map(|(no, _)| (*no, format!("{table} no longer exists in Doris"))).collect());
        };

        let lacks = |name: &&str| !found.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        let damaged = self.0.iter().filter_map(|(no, plan)| {
            let name = plan.as_ref()?.columns.iter().map(|column| column.name.as_str()).find(lacks)?;
            Some((*no, format!("{table} is missing the column `{name}` (dropped or renamed in Doris)")))
        });
        Ok(damaged.collect())
    }
}

/// Where the rows come from that a merged table has of a shard that is new to `pipeline`.
pub(crate) async fn origin_of(
    client: &DorisClient,
    table: &QualifiedName,
    shard: &str,
    is_returning: bool,
    pipeline: u64,
) -> Result<ShardOrigin, SinkError> {
    if is_returning {
        return Ok(ShardOrigin::Returning);
    }
    let is_handed_over = is_handed_over(client, table, shard, pipeline).await?;
    Ok(if is_handed_over { ShardOrigin::HandedOver } else { ShardOrigin::Unknown })
}

/// Whether a shard has rows that `keep_deleted` has not marked. Marked rows are no obstacle to a new owner, because
/// every removal recognizes them without a state.
pub(crate) async fn has_live_rows(client: &DorisClient, table: &QualifiedName, shard: &str) -> Result<bool, SinkError> {
    let rows = RowSet::new(table.parts(), Mode::Upsert, Some(shard));
    if !client.sql().has_any(rows).await? {
        return Ok(false);
    }

    let found = client.catalog().describe_table(&table.database, &table.table).await?;
    let has_marks = found.is_some_and(|found| found.columns.iter().any(|column| column.name == DELETED_AT));
    Ok(!has_marks || client.sql().has_any(rows.matching(&format!("{DELETED_AT} IS NULL"))).await?)
}
