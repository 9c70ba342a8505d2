//! Searches Doris for clear text in columns that are now masked or excluded, so that `status` can report it.
//!
//! A rebuild replaces only the rows that the source still has. Other data exists only in Doris, so the user decides
//! whether to delete it.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::client::RowSet;
use millstream_doris_sink::table::quote_name;
use millstream_doris_sink::{DorisClient, Mode, SinkError};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::delivery::TableMode;
use crate::error::chain;
use crate::topology::{Topology, dated_prefix};

const INTERVAL: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct ClearTextSearch {
    /// The target columns that may still contain clear text. `None` until the list is read from the state.
    exposures: Option<Vec<Exposure>>,
    /// When the last search ended.
    ended: Option<Instant>,
    /// How many affected targets were being changed when the last search began.
    changing: usize,
    running: JoinSet<Vec<Exposure>>,
}

/// Whether the target with the clear text is still to be rebuilt or altered. `status` reports that separately.
fn is_changing(exposure: &Exposure, topology: &Topology) -> bool {
    topology.source(&(&exposure.source).into()).is_ok_and(|source| {
        let mut targets = topology.targets_of(source).filter(|(_, target)| target.name.pair() == exposure.sink);
        !source.is_captured()
            || targets.any(|(_, target)| target.is_changing() || target.sweep.is_some() || target.is_quarantined())
    })
}

async fn search(client: &DorisClient, exposure: &Exposure, is_gone: bool) -> Result<Vec<(String, String)>, SinkError> {
    let Exposure { sink: (database, target), shard, column, up_to, .. } = exposure;
    let mode = if exposure.mode == TableMode::Upsert { Mode::Upsert } else { Mode::Append };
    let (has_value, mut found) = (format!("{} IS NOT NULL", quote_name(column)), Vec::new());
    for table in client.tables(database, &dated_prefix(target)).await?.iter().chain([target]) {
        let columns = client.describe_table(database, table).await?.map(|table| table.columns).unwrap_or_default();
        let Some(is_key) = columns.iter().find(|c| c.name.eq_ignore_ascii_case(column)).map(|c| c.key) else {
            continue;
        };
        let rows = RowSet::new((database, table), mode, shard.as_deref().filter(|_| table == target));
        // The query can fail on the backup of a user-created table, which may lack `_ms_seq`. Then search all of its
        // rows.
        let has_any = match client.has_any(rows.up_to(Some(*up_to)).matching(&has_value)).await {
            Err(e) if !e.is_retryable() && table != target => client.has_any(rows.matching(&has_value)).await?,
            result => result?,
        };
        let name = format!("{}.{}", quote_name(database), quote_name(table));
        found.extend(
            has_any
                .then(|| match (rows.shard, mode) {
                    (Some(_), Mode::Append) => format!("DELETE FROM {}", rows.up_to(Some(*up_to)).sql()),
                    (Some(_), _) if is_gone => format!("DELETE FROM {}", rows.sql()),
                    _ if is_key && (is_gone || table != target) => format!("DROP TABLE {name} FORCE"),
                    _ => format!("ALTER TABLE {name} DROP COLUMN {}", quote_name(column)),
                })
                .map(|fix| (format!("{database}.{table}"), fix)),
        );
    }
    Ok(found)
}

impl ClearTextSearch {
    pub(crate) fn exposures(&self) -> &[Exposure] {
        self.exposures.as_deref().unwrap_or_default()
    }

    fn changing_now(&self, topology: &Topology) -> usize {
        self.exposures().iter().filter(|exposure| is_changing(exposure, topology)).count()
    }

    /// Whether the search result is missing or out of date.
    pub(crate) fn is_busy(&self, topology: &Topology) -> bool {
        !self.exposures().is_empty() && (self.ended.is_none() || self.changing != self.changing_now(topology))
    }

    /// Runs at every tick: stores a result, and starts the next search when it is due.
    pub(crate) fn tick(
        &mut self,
        client: &Arc<DorisClient>,
        topology: &Topology,
        store: &mut DynStore<'_>,
    ) -> Result<(), StoreError> {
        if self.exposures.is_none() {
            self.exposures = Some(store.metadata(MetadataKey::Exposures)?.unwrap_or_default());
        }
        if let Some(Ok(left)) = self.running.try_join_next() {
            if left != self.exposures() {
                store.set_metadata(MetadataKey::Exposures, &left)?;
            }
            (self.exposures, self.ended) = (Some(left), Some(Instant::now()));
        }
        let is_due = self.is_busy(topology) || self.ended.is_some_and(|ended| ended.elapsed() >= INTERVAL);
        if is_due && self.running.is_empty() && !self.exposures().is_empty() {
            let job =
                |it: &Exposure| (it.clone(), is_changing(it, topology), topology.source(&(&it.source).into()).is_err());
            self.running.spawn(search_all(Arc::clone(client), self.exposures().iter().map(job).collect()));
            (self.ended, self.changing) = (None, self.changing_now(topology));
        }
        Ok(())
    }
}

/// Returns the exposures that may still have clear text. Each job is a tuple: the exposure, whether its target is being
/// changed, and whether its source table is no longer part of the pipeline.
async fn search_all(client: Arc<DorisClient>, jobs: Vec<(Exposure, bool, bool)>) -> Vec<Exposure> {
    let mut left = Vec::new();
    for (mut exposure, is_changing, is_gone) in jobs {
        if !is_changing {
            match search(&client, &exposure, is_gone).await {
                Ok(found) if found.is_empty() => continue,
                Ok(found) => {
                    for (table, fix) in found.iter().filter(|it| !exposure.found.contains(it)) {
                        tracing::warn!(
                            table,
                            column = exposure.column,
                            fix,
                            "a hidden column still has clear text in Doris"
                        );
                    }
                    exposure.found = found;
                }
                Err(e) => tracing::warn!(
                    reason = chain(&e),
                    "cannot search Doris for the clear text of a hidden column; retrying"
                ),
            }
        }
        left.push(exposure);
    }
    left
}
