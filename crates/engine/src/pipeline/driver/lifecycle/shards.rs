//! Removes the rows of shards whose source table is dropped, or renamed to another shard of the same merged table.

use millstream_doris_sink::Mode;
use millstream_doris_sink::client::{Shard, StaleRows};

use super::Lifecycle;
use crate::checkpoint::Backend;
use crate::delivery::TableMode;
use crate::error::{RunError, chain};
use crate::schema::ident::QualifiedName;
use crate::sink::evolve::run::passes;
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
        let (Some(client), Ok(source)) = (self.preparer.client.clone(), topology.source(name)) else { return Ok(()) };
        let renamed = renamed.filter(|new| self.dispatcher.wants(&new.database, &new.table));
        let mut shards = Vec::new();
        for (no, destination) in topology.targets_of(source).filter(|(_, d)| d.mode == TableMode::Upsert) {
            let sink = (&*destination.name.database, &*destination.name.table);
            let moves =
                renamed.and_then(|new| config.routes.shard_of((&new.database, &new.table), sink, case)).is_some();
            if let Some(shard) = destination.shard.clone().filter(|_| all || moves) {
                let last = self.dispatcher.numbered(no).and_then(|target| self.sink.last_label(target.lane()));
                shards.push((destination.name.clone(), shard, last));
            }
        }
        for (table, name, last) in shards {
            wait_published(&client, last.map(|label| (table.database.to_string(), label)).into_iter()).await?;
            let shard = Shard::new((&table.database, &table.table), &name);
            let removed = async {
                let Some(last) = client.max_shard_sequence(shard, Mode::Upsert).await? else { return Ok(0) };
                remove_rows(&client, (shard, Mode::Upsert), last, StaleRows::Delete).await
            };
            match removed.await {
                Ok(rows) => {
                    tracing::info!(%table, shard = &*name, rows, "removed the rows of a shard that the source no longer has")
                }
                Err(e) if passes(&e) => return Err(RunError::away(chain(&e))),
                Err(e) => {
                    tracing::warn!(%table, shard = &*name, reason = chain(&e), "cannot remove the rows of a shard that the source no longer has; they stay in Doris")
                }
            }
        }
        Ok(())
    }
}
