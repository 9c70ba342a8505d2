//! Removes the rows of a table that the source has dropped or renamed, whether the stream or a start finds that.
//!
//! Nothing is stored before the rows are removed, so a run that ends meanwhile finds the table gone again.

use millstream_doris_sink::client::Shard;
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError};

use crate::config::{Config, Drops, NameCase};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::schema::ident::QualifiedName;
use crate::schema::shape::{DELETED_AT, deletion_mark};
use crate::sink::doris::claims::Ledger;
use crate::sink::doris::empty::{empty, empty_shard, sweep_all};
use crate::sink::removal::{Archive, Reason, grant};
use crate::sink::shaper::now;
use crate::sink::{unanswered, wait_published};
use crate::topology::{SourceTable, Topology};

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
    /// The time for `keep_deleted`, and whether the targets have other rows that the source no longer has.
    mark: String,
    keeps_rows: bool,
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
        let keeps_rows = topology.source(source).is_ok_and(SourceTable::keeps_rows);
        // What a stopped target keeps of deleted rows waits for a decision.
        let is_archive = topology.is_idle(source) && keeps_rows;
        let follows = config.table_rules.schema(&source.database, &source.table, case).drops == Drops::Follow;
        let empties = fate == Fate::Dropped && follows && !is_archive;
        let moves_within = |table: &QualifiedName| {
            let Fate::Renamed(Some(new)) = fate else { return false };
            config.routes.shard_of((&new.database, &new.table), (&table.database, &table.table), case).is_some()
        };
        let targets = topology.upserts_of(source).into_iter();
        let targets = targets.filter(|(_, table, shard)| empties || shard.is_some() && moves_within(table));
        let targets = targets.map(|(no, table, shard)| (table, shard, last_load(no))).collect();
        let settings = config.expression_settings((&source.database, &source.table), case);
        Self { config, source, targets, mark: deletion_mark(&settings, now()).unwrap_or_default(), keeps_rows, empties }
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
            match self.remove(client, (&table.database, &table.table), shard.as_deref()).await {
                Ok(false) => tracing::warn!(
                    %table,
                    shard,
                    "a renamed shard keeps its rows under its old name too, because some of them exist only in Doris. \
                     Delete those that you do not need"
                ),
                Ok(true) => tracing::info!(%table, shard, "removed the rows of a table that the source no longer has"),
                Err(e) if e.is_retryable() => return Err(unanswered(e)),
                Err(e) => {
                    tracing::warn!(%table, shard, reason = chain(&e), "cannot remove the rows of a table that the source no longer has; they stay in Doris");
                }
            }
        }
        Ok(())
    }

    /// `false`: the rows stay, because some of them exist nowhere else.
    async fn remove(&self, client: &DorisClient, table: (&str, &str), shard: Option<&str>) -> Result<bool, SinkError> {
        let found = client.describe_table(table.0, table.1).await?;
        let has_marks = found.iter().flat_map(|table| &table.columns).any(|column| column.name == DELETED_AT);
        let archive =
            Archive { is_history: false, mark: has_marks.then_some(&self.mark), has_unmarked: self.keeps_rows };
        let reason = if self.empties { Reason::RemovedInSource } else { Reason::Reshaped };
        let Some(permit) = grant(reason, archive) else { return Ok(false) };
        match shard {
            Some(name) => empty_shard(client, (Shard::new(table, name), Mode::Upsert), permit).await?,
            None => match empty(client, table.0, table.1, permit).await {
                // The stream waits here, and deleting the rows needs only a majority of the replicas.
                Err(e) if e.lacks_backends() => sweep_all(client, table, permit).await?,
                result => result?,
            },
        }
        Ok(true)
    }
}
