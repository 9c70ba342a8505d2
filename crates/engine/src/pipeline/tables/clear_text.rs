//! Searches Doris for clear text in columns that are now masked or excluded, so that `status` can report it.
//!
//! A rebuild replaces only the rows that the source still has. Other data exists only in Doris, so the user decides
//! whether to delete it.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::{RowSet, quote_name};
use millstream_doris_sink::{DorisClient, Mode, SinkError};
use tokio::time::Instant;

use crate::checkpoint::exposure::Exposure;
use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::error::chain;
use crate::name::QualifiedName;
use crate::schema::hidden::has_column_name;
use crate::sink::doris::claims::Ledger;
use crate::tasks::{Spec, Tasks};
use crate::topology::names::dropped_name;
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
    running: Tasks<Vec<Exposure>>,
}

/// An exposure to search for, with the state of its target.
struct Job {
    exposure: Exposure,
    is_changing: bool,
    is_gone: bool,
}

/// Whether the target with the clear text is still to be rebuilt or altered. `status` reports that separately.
fn is_changing(exposure: &Exposure, topology: &Topology) -> bool {
    topology.source(&exposure.source).is_ok_and(|source| {
        let mut targets = topology.targets_of(source).filter(|(_, target)| target.name == exposure.sink);
        !source.is_captured()
            || targets.any(|(_, target)| target.is_changing() || target.sweep.is_some() || target.is_quarantined())
    })
}

async fn search(
    client: &DorisClient,
    exposure: &mut Exposure,
    is_gone: bool,
) -> Result<Vec<(String, String)>, SinkError> {
    let Exposure { sink, shard, up_to, .. } = &exposure.clone();
    let (database, target) = sink.parts();
    let mode = exposure.mode;
    let mut found = Vec::from_iter(search_errors(client, exposure).await?);

    let mut copies = client.catalog().tables(database, &dated_prefix(target)).await?;
    copies.extend(mode.holds_current_rows().then(|| dropped_name(target)));

    for table in copies.iter().map(String::as_str).chain([target]) {
        let columns =
            client.catalog().describe_table(database, table).await?.map(|table| table.columns).unwrap_or_default();
        let is_old = is_gone || table != target;
        let suspects = exposure.suspects(table, is_old, &Vec::from_iter(columns.iter().map(|column| &*column.name)));
        let rows = RowSet::new((database, table), mode, shard.as_deref().filter(|_| table == target));
        let name = format!("{}.{}", quote_name(database), quote_name(table));
        for column in columns.iter().filter(|column| suspects.contains(&&*column.name)) {
            let has_value = format!("{} IS NOT NULL", quote_name(&column.name));
            // The query can fail on the backup of a user-created table, which may lack `_ms_seq`. Then search all of
            // its rows.
            let has_any = match client.sql().has_any(rows.up_to(Some(*up_to)).matching(&has_value)).await {
                Err(e) if !e.is_retryable() && table != target => {
                    client.sql().has_any(rows.matching(&has_value)).await?
                }
                result => result?,
            };

            let fix = match rows.shard {
                Some(_) if exposure.mode.is_history() => format!("DELETE FROM {}", rows.up_to(Some(*up_to)).sql()),
                Some(_) if is_gone => format!("DELETE FROM {}", rows.sql()),
                _ if column.key && is_old => format!("DROP TABLE {name} FORCE"),
                _ => format!("ALTER TABLE {name} DROP COLUMN {}", quote_name(&column.name)),
            };
            if has_any {
                found.push((format!("{database}.{table}"), fix));
            }
        }
    }
    Ok(found)
}

/// Searches `ms_errors`, which has the key of each row with a bad value.
async fn search_errors(client: &DorisClient, exposure: &Exposure) -> Result<Option<(String, String)>, SinkError> {
    let QualifiedName { database, table: target } = &exposure.sink;
    if client.catalog().describe_table(database, "ms_errors").await?.is_none() {
        return Ok(None);
    }

    let escaped = |text: &str| text.replace('\\', "\\\\").replace('\'', "''");
    let names = exposure
        .earlier_names
        .iter()
        .filter(|name| !has_column_name(name, &exposure.present))
        .chain([&exposure.column]);
    let has_name =
        Vec::from_iter(names.map(|name| format!("`row_key` LIKE '{0}=%' OR `row_key` LIKE '%, {0}=%'", escaped(name))));
    let condition = format!("`target_table` = '{}' AND ({})", escaped(target), has_name.join(" OR "));

    let rows = RowSet::new((database, "ms_errors"), Mode::Upsert, None).matching(&condition);
    Ok(client
        .sql()
        .has_any(rows)
        .await?
        .then(|| (format!("{database}.ms_errors"), format!("DELETE FROM {}", rows.sql()))))
}

/// Whether the target no longer gets the rows of its source table.
fn is_gone(exposure: &Exposure, topology: &Topology) -> bool {
    !topology
        .source(&exposure.source)
        .is_ok_and(|source| topology.targets_of(source).any(|(_, target)| target.name == exposure.sink))
}

impl ClearTextSearch {
    pub(crate) fn exposures(&self) -> &[Exposure] {
        self.exposures.as_deref().unwrap_or_default()
    }

    /// Adds an exposure to the stored list and restarts the search. Does nothing if the list already has an entry for the
    /// same Doris table, shard and column.
    pub(crate) fn add(&mut self, new: Exposure, store: &mut DynStore<'_>) -> Result<(), StoreError> {
        let mut all: Vec<Exposure> = store.metadata(MetadataKey::Exposures)?.unwrap_or_default();
        all.retain(|it| !(it.is_unmasked && it.has_column_of(&new)));
        if all.iter().all(|it| (&it.sink, &it.shard, &it.column) != (&new.sink, &new.shard, &new.column)) {
            all.push(new);
            store.set_metadata(MetadataKey::Exposures, &all)?;
            *self = Self { exposures: Some(all), ..Self::default() };
        }
        Ok(())
    }

    fn changing_now(&self, topology: &Topology) -> usize {
        self.exposures().iter().filter(|exposure| is_changing(exposure, topology)).count()
    }

    /// Runs at every tick: stores a result, and starts the next search when it is due.
    pub(crate) fn tick(
        &mut self,
        client: &Arc<DorisClient>,
        claims: Option<&Ledger>,
        topology: &Topology,
        store: &mut DynStore<'_>,
    ) -> Result<(), StoreError> {
        if self.exposures.is_none() {
            self.exposures = Some(store.metadata(MetadataKey::Exposures)?.unwrap_or_default());
        }

        if let Some(left) = self.running.try_next() {
            if left != self.exposures() {
                store.set_metadata(MetadataKey::Exposures, &left)?;
            }
            self.exposures = Some(left);
            self.ended = Some(Instant::now());
        }

        let is_due =
            self.changing != self.changing_now(topology) || self.ended.is_none_or(|ended| ended.elapsed() >= INTERVAL);
        if is_due && self.running.is_empty() && !self.exposures().is_empty() {
            let job = |it: &Exposure| {
                // Unknown shards of a shared table belong to other pipelines, which have their own settings.
                let mut known_shards =
                    it.known_shards.clone().filter(|_| !claims.is_some_and(|ledger| ledger.is_shared(&it.sink)));
                if let Some(known) = &mut known_shards {
                    known.extend(
                        topology
                            .shards_of(&it.sink)
                            .filter_map(|(_, member)| Some(member.shard.as_deref()?.to_owned())),
                    );
                    known.extend(
                        self.exposures()
                            .iter()
                            .filter(|other| other.sink == it.sink && other.column == it.column)
                            .filter_map(|other| other.shard.clone()),
                    );
                }
                Job {
                    exposure: Exposure { known_shards, ..it.clone() },
                    is_changing: is_changing(it, topology),
                    is_gone: is_gone(it, topology),
                }
            };

            let spec = Spec::required("a search for clear text in Doris");
            self.running.spawn(spec, search_all(Arc::clone(client), self.exposures().iter().map(job).collect()));
            self.ended = None;
            self.changing = self.changing_now(topology);
        }
        Ok(())
    }
}

/// Returns an exposure for each shard with old rows that is not among `known_shards`, and clears that list.
async fn unknown_shards(client: &DorisClient, exposure: &mut Exposure) -> Result<Vec<Exposure>, SinkError> {
    let Some(known) = &exposure.known_shards else { return Ok(Vec::new()) };
    let table = exposure.sink.parts();
    let rows = RowSet::new(table, exposure.mode, None).up_to(Some(exposure.up_to));

    let exists = client.catalog().describe_table(table.0, table.1).await?.is_some();
    let mut shards = if exists { client.sql().shards_of(rows).await? } else { Vec::new() };
    shards.retain(|shard| !known.contains(shard));

    exposure.known_shards = None;
    let of_shard = |shard| Exposure { source: QualifiedName::new("", ""), shard: Some(shard), ..exposure.clone() };
    Ok(shards.into_iter().map(of_shard).collect())
}

/// Returns the exposures that may still have clear text.
async fn search_all(client: Arc<DorisClient>, jobs: Vec<Job>) -> Vec<Exposure> {
    let mut left = Vec::new();
    let mut jobs = std::collections::VecDeque::from(jobs);
    while let Some(Job { mut exposure, is_changing, is_gone }) = jobs.pop_front() {
        if !is_changing && exposure.is_unmasked {
            continue;
        }
        if !is_changing {
            let found = async {
                let unknown = unknown_shards(&client, &mut exposure).await?;
                jobs.extend(unknown.into_iter().map(|exposure| Job { exposure, is_changing: false, is_gone: true }));
                search(&client, &mut exposure, is_gone).await
            };
            match found.await {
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
