//! Removes the rows of a table that the source has dropped or renamed, whether the stream or a start finds that.
//!
//! Nothing is stored before the rows are removed, so a run that ends meanwhile finds the table gone again.

use millstream_doris_sink::client::{Shard, StaleRows};
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError};

use crate::config::{Config, Drops, NameCase};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::schema::ident::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::claims::Ledger;
use crate::sink::doris::empty::{empty, sweep_all};
use crate::sink::shards::remove_rows;
use crate::sink::{unanswered, wait_published};
use crate::topology::Topology;

/// How a table has lost its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate<'n> {
    Dropped,
    /// With the new name, if that is captured.
    Renamed(Option<&'n QualifiedName>),
}

/// What is to be removed from the upsert targets of a table that is gone.
pub(super) struct Removal<'a> {
    config: &'a Config,
    source: &'a QualifiedName,
    /// Each with its shard name in a merged table, and its last load.
    targets: Vec<(QualifiedName, Option<String>, Option<Label>)>,
    /// All upsert targets lose the table's rows. Otherwise only merged tables do that get them again under the new name.
    pub(super) empties: bool,
}

impl<'a> Removal<'a> {
    pub(super) fn plan(
        (config, case): (&'a Config, NameCase),
        topology: &Topology,
        (source, fate): (&'a QualifiedName, Fate<'_>),
        last_load: impl Fn(TargetNo) -> Option<Label>,
    ) -> Self {
        // What a stopped target keeps of deleted rows waits for a decision.
        let is_archive = topology.is_idle(source) && topology.source(source).is_ok_and(|it| topology.must_discard(it));
        let follows = config.table_rules.schema(&source.database, &source.table, case).drops == Drops::Follow;
        let empties = fate == Fate::Dropped && follows && !is_archive;
        let moves_within = |table: &QualifiedName| {
            let Fate::Renamed(Some(new)) = fate else { return false };
            config.routes.shard_of((&new.database, &new.table), (&table.database, &table.table), case).is_some()
        };
        let targets = topology.upserts_of(source).into_iter();
        let targets = targets.filter(|(_, table, shard)| empties || shard.is_some() && moves_within(table));
        let targets = targets.map(|(no, table, shard)| (table, shard, last_load(no))).collect();
        Self { config, source, targets, empties }
    }

    pub(super) async fn run(&self, client: Option<&DorisClient>, claims: Option<&Ledger>) -> Result<(), RunError> {
        let (Some(client), Some(claims)) = (client, claims) else { return Ok(()) };
        for (table, shard, last) in &self.targets {
            let sharer = claims.sharer(&claims.claimant.slot(self.config, self.source, table)).await?;
            if let Some(pipeline) = sharer.filter(|_| shard.is_none()) {
                tracing::warn!(%table, pipeline, "the target of a dropped table keeps its rows, because another pipeline also writes to it");
                continue;
            }
            wait_published(client, last.map(|label| (table.database.to_string(), label)).into_iter()).await?;
            match remove(client, (&table.database, &table.table), shard.as_deref()).await {
                Ok(()) => tracing::info!(%table, shard, "removed the rows of a table that the source no longer has"),
                Err(e) if e.is_retryable() => return Err(unanswered(e)),
                Err(e) => {
                    tracing::warn!(%table, shard, reason = chain(&e), "cannot remove the rows of a table that the source no longer has; they stay in Doris");
                }
            }
        }
        Ok(())
    }
}

async fn remove(client: &DorisClient, table: (&str, &str), shard: Option<&str>) -> Result<(), SinkError> {
    let Some(shard) = shard.map(|name| Shard::new(table, name)) else {
        return match empty(client, table.0, table.1).await {
            // The stream waits here, and deleting the rows needs only a majority of the replicas.
            Err(e) if e.lacks_backends() => sweep_all(client, table, StaleRows::Delete).await,
            result => result,
        };
    };
    let Some(last) = client.max_shard_sequence(shard, Mode::Upsert).await? else { return Ok(()) };
    // The source cannot supply the rows that `keep_deleted` has marked.
    let found = client.describe_table(table.0, table.1).await?;
    let has_marks = found.iter().flat_map(|table| &table.columns).any(|column| column.name == DELETED_AT);
    let rows = if has_marks { StaleRows::DeleteUnmarked(DELETED_AT) } else { StaleRows::Delete };
    remove_rows(client, (shard, Mode::Upsert), last, rows).await.map(drop)
}
