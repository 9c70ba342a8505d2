//! Stores the loads that may still commit, so that a restart or a successor waits for them too.
//!
//! The client lists such loads, and [`settle`] keeps their tables from being swapped, emptied or swept. Each one is
//! either in this stored list or in a checkpoint that is not marked as committed. The list is therefore stored before
//! a checkpoint is replaced or marked.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::internal::UnansweredLoad;
use millstream_doris_sink::{DorisClient, Label, SinkError, TwoPhase};
use serde::{Deserialize, Serialize};

use super::load_log::two_phase;
use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::config::{Config, Delivery, Sink};
use crate::delivery::EpochRecord;
use crate::name::QualifiedName;
use crate::sink::doris::DorisSink;
use crate::topology::names::name_hash;

/// A load's timeout. After this time, a request that Doris has not seen is assumed never to arrive.
pub(crate) fn request_lifetime() -> Duration {
    #[cfg(feature = "mutants")]
    if let Some(seconds) = std::env::var("MILLSTREAM_REQUEST_LIFETIME").ok().and_then(|text| text.parse().ok()) {
        return Duration::from_secs(seconds);
    }
    Duration::from_secs(600)
}

/// Fails with a retryable error while an unanswered load may still add rows to this table.
pub(crate) async fn settle(client: &DorisClient, database: &str, table: &str) -> Result<(), SinkError> {
    Box::pin(client.settle_loads(database, table, request_lifetime())).await
}

/// Assumes that a table has an unanswered load, because the list of the pipeline that filled it is lost. That pipeline
/// is assumed to have used the same delivery; a two-phase load never commits automatically.
pub(crate) fn assume_unanswered(config: &Config, client: &DorisClient, table: &QualifiedName) {
    if !matches!(&config.sink, Sink::Doris(doris) if doris.delivery != Delivery::ExactlyOnce) {
        return;
    }

    let (database, table) = table.parts();
    let label = placeholder(database, table);
    client.add_unanswered(&UnansweredLoad::new(database.to_owned(), table.to_owned(), label, None, TwoPhase::No));
}

fn placeholder(database: &str, table: &str) -> Label {
    Label::placeholder(name_hash(&format!("{database}\0{table}")))
}

/// The tables of [`assume_unanswered`] that still wait at the time `now`, each with the start of its wait. Both are in
/// Unix seconds.
pub(crate) fn assumed_waits(client: &DorisClient, now: u64) -> BTreeMap<QualifiedName, u64> {
    let mut waits = BTreeMap::new();
    for load in client.unanswered_loads(request_lifetime()) {
        if let Some(since) = load.since
            && now < since.saturating_add(request_lifetime().as_secs())
            && load.label == placeholder(&load.database, &load.table)
        {
            waits.insert(QualifiedName::new(&load.database, &load.table), since);
        }
    }
    waits
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredLoad {
    database: String,
    table: String,
    label: String,
    /// See [`UnansweredLoad::since`].
    since: Option<u64>,
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    precommits: bool,
}

/// The value of [`MetadataKey::UnansweredLoads`].
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredUnanswered {
    loads: Vec<StoredLoad>,
    /// The era of a run that stored the list after its last request had ended. Nothing was sent since.
    final_in_era: Option<u32>,
}

impl StoredUnanswered {
    /// Reads the list, and passes its loads to the client.
    pub(crate) fn restore(store: &DynStore<'_>, client: &DorisClient) -> Result<Self, StoreError> {
        let stored: Self = store.metadata(MetadataKey::UnansweredLoads)?.unwrap_or_default();
        for load in &stored.loads {
            let label = load.label.parse().map_err(|e| StoreError::Corrupt {
                key: "the list of unanswered loads".to_owned(),
                reason: format!("{}: {e}", load.label),
            })?;
            client.add_unanswered(&UnansweredLoad::new(
                load.database.clone(),
                load.table.clone(),
                label,
                load.since,
                two_phase(load.precommits),
            ));
        }
        Ok(stored)
    }

    /// Whether the list includes every unanswered load of this checkpoint.
    pub(crate) fn covers(&self, record: &EpochRecord) -> bool {
        self.final_in_era == Some(record.era)
    }

    /// Stores the client's list, if it has changed. In an object store, it is durable with the next write.
    pub(crate) fn update(&mut self, store: &mut DynStore<'_>, client: &DorisClient) -> Result<bool, StoreError> {
        self.write(store, client, None)
    }

    fn write(
        &mut self,
        store: &mut DynStore<'_>,
        client: &DorisClient,
        final_in_era: Option<u32>,
    ) -> Result<bool, StoreError> {
        let stored = |load: UnansweredLoad| StoredLoad {
            database: load.database,
            table: load.table,
            label: load.label.to_string(),
            since: load.since,
            precommits: load.two_phase == TwoPhase::Yes,
        };
        let loads = client.unanswered_loads(request_lifetime()).into_iter().map(stored).collect();
        let current = Self { loads, final_in_era };
        if current == *self {
            return Ok(false);
        }

        store.set_metadata(MetadataKey::UnansweredLoads, &current)?;
        *self = current;
        Ok(true)
    }
}

impl DorisSink {
    pub(crate) fn store_unanswered(&mut self, store: &mut DynStore<'_>) -> Result<(), StoreError> {
        self.unanswered.update(store, &self.client).map(drop)
    }

    /// Closes all requests at the end of a run, and stores which loads were left without an answer. The next start
    /// would otherwise have to assume that of the first uncommitted load of each table.
    pub(crate) async fn close(&mut self, store: &mut DynStore<'_>, era: u32) -> Result<(), StoreError> {
        let has_saved_loads = self.saves_loads() && self.committing().next().is_some();
        self.tasks.shutdown().await;

        self.unanswered.write(store, &self.client, has_saved_loads.then_some(era)).map(drop)
    }
}
