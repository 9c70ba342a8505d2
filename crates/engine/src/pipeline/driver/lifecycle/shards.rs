//! Removes the rows of shards whose source table is dropped, or renamed to another shard of the same merged table.

use millstream_doris_sink::Mode;
use millstream_doris_sink::client::{Shard, StaleRows};

use super::Lifecycle;
use crate::checkpoint::Backend;
use crate::error::{RunError, chain};
use crate::schema::ident::QualifiedName;
use crate::schema::shape::DELETED_AT;
use crate::sink::open_load::OpenLoad;
use crate::sink::shards::remove_rows;
use crate::sink::wait_published;

impl<B: Backend> Lifecycle<'_, B> {
    /// Empties the upsert shards of a table that is gone: `all`, or those of merged tables that get its rows again under
    /// its new name. Nothing is stored yet, so a run that ends here meets the statement again.
    pub(super) async fn empty_shards(
        &self,
        name: &QualifiedName,
        all: bool,
        renamed: Option<&QualifiedName>,
    ) -> Result<(), RunError> {
        let (topology, config, case) = (self.dispatcher.topology(), &self.preparer.config, self.preparer.case);
        let Some(client) = self.preparer.client.clone() else { return Ok(()) };
        let renamed = renamed.filter(|new| self.dispatcher.wants(&new.database, &new.table));
        let mut shards = Vec::new();
        for (no, table, shard) in topology.upserts_of(name) {
            let sink = (&*table.database, &*table.table);
            let moves =
                renamed.and_then(|new| config.routes.shard_of((&new.database, &new.table), sink, case)).is_some();
            if let Some(shard) = shard.filter(|_| all || moves) {
                let lane =
                    self.dispatcher.numbered(no).map_or_else(|| self.dispatcher.delivery().lane(no), OpenLoad::lane);
                shards.push((table, shard, self.sink.last_label(lane)));
            }
        }
        let source = name;
        for (table, name, last) in shards {
            super::claims::other_writer(self.preparer, source, &table).await?;
            wait_published(&client, last.map(|label| (table.database.to_string(), label)).into_iter()).await?;
            let shard = Shard::new((&table.database, &table.table), &name);
            let removed = async {
                let Some(last) = client.max_shard_sequence(shard, Mode::Upsert).await? else { return Ok(0) };
                // The source cannot supply the rows that `keep_deleted` has marked.
                let columns =
                    client.describe_table(&table.database, &table.table).await?.into_iter().flat_map(|t| t.columns);
                let has_marks = columns.into_iter().any(|column| column.name == DELETED_AT);
                let rows = if has_marks { StaleRows::DeleteUnmarked(DELETED_AT) } else { StaleRows::Delete };
                remove_rows(&client, (shard, Mode::Upsert), last, rows).await
            };
            match removed.await {
                Ok(rows) => {
                    tracing::info!(%table, shard = &*name, rows, "removed the rows of a shard that the source no longer has")
                }
                Err(e) if e.is_retryable() => return Err(crate::sink::unanswered(e)),
                Err(e) => {
                    tracing::warn!(%table, shard = &*name, reason = chain(&e), "cannot remove the rows of a shard that the source no longer has; they stay in Doris")
                }
            }
        }
        Ok(())
    }
}
