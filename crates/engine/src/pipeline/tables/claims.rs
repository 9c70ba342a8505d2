//! Finds the claims that a pipeline's targets need, and acquires them, for the start and for the main loop.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_doris_sink::DorisClient;
use millstream_doris_sink::Mode;

use crate::checkpoint::{DynStore, MetadataKey};
use crate::checkpoint::{Leftover, Rescue};
use crate::clock::unix_seconds;
use crate::config::Config;
use crate::delivery::TargetNo;
use crate::error::{RunError, RunErrorKind};
use crate::name::QualifiedName;
use crate::planner::StartMode;
use crate::sink::doris::claims::{Acquired, Claimant, History, Ledger, Obstacle, Slot, Wanted, retire};
use crate::sink::evolve::leftover::dispose;
use crate::source::{SourceServer, liveness};
use crate::topology::Topology;
use crate::topology::names::{dated_name, rebuild_prefix};

/// Lists each source table with its Doris tables. This includes source tables that are currently not captured but may
/// be again; their entries have no target number.
pub(in crate::pipeline) fn routes(
    topology: &Topology,
) -> impl Iterator<Item = (Option<TargetNo>, QualifiedName, QualifiedName, Mode)> {
    // A whole table is emptied only if its claims show no other writer.
    let emptied =
        topology.removals().map(|(_, it)| it).filter(|it| it.shard.is_none() && topology.find(&it.source).is_none());
    let emptied = emptied.map(|it| (None, it.source.clone(), it.table.clone(), Mode::Upsert));
    emptied.chain(topology.sources().flat_map(|(name, source)| {
        let captured =
            topology.targets_of(source).map(move |(no, to)| (Some(no), name.clone(), to.name.clone(), to.mode));
        let detached = source.renewal.iter().flat_map(|renewal| &renewal.detached);
        captured.chain(detached.map(move |target| (None, name.clone(), target.sink.clone(), target.mode)))
    }))
}

/// Claims on new targets whose databases are recorded in the state. Nothing else acquires such claims.
pub(in crate::pipeline) struct NewClaims {
    ledger: Arc<Ledger>,
    wanted: Vec<Wanted>,
}

impl NewClaims {
    pub(in crate::pipeline) fn record(
        store: &mut DynStore<'_>,
        ledger: &Arc<Ledger>,
        wanted: Vec<Wanted>,
    ) -> Result<Self, RunError> {
        store_databases(store, &wanted)?;
        Ok(Self { ledger: Arc::clone(ledger), wanted })
    }

    pub(in crate::pipeline) fn wanted(&self) -> &[Wanted] {
        &self.wanted
    }

    /// Acquires those that the pipeline does not hold yet. It needs no access to the state, so a task can call it.
    pub(in crate::pipeline) async fn acquire(&self) -> Result<Acquired, RunError> {
        let missing = Vec::from_iter(self.wanted.iter().filter(|it| !self.ledger.has_won(it)).cloned());
        Box::pin(self.ledger.acquire(&missing)).await
    }
}

/// Saves the names of the databases in which claims are about to be written, so that a later start can find and release
/// these claims. Returns all saved names.
fn store_databases(store: &mut DynStore<'_>, wanted: &[Wanted]) -> Result<BTreeSet<String>, RunError> {
    let mut databases: BTreeSet<String> = store.metadata(MetadataKey::ClaimDatabases)?.unwrap_or_default();
    let before = databases.len();
    databases.extend(wanted.iter().map(|wanted| wanted.sink.database.to_string()));
    if databases.len() > before {
        store.set_metadata(MetadataKey::ClaimDatabases, &databases)?;
        store.flush()?;
    }
    Ok(databases)
}

/// A source table with one of its Doris tables, at startup.
pub(in crate::pipeline) struct StartRoute {
    pub(in crate::pipeline) source: QualifiedName,
    pub(in crate::pipeline) sink: QualifiedName,
    pub(in crate::pipeline) mode: Mode,
    /// Whether the target is in the state.
    pub(in crate::pipeline) is_stored: bool,
}

/// The claims that are checked and acquired at startup.
pub(in crate::pipeline) struct StartClaims {
    ledger: Arc<Ledger>,
    least_era: u32,
    client: Arc<DorisClient>,
    /// The claims for targets that are created or emptied during this startup.
    new: NewClaims,
    /// The new targets that are not in the state yet.
    unstored: BTreeSet<Slot>,
}

impl StartClaims {
    pub(in crate::pipeline) fn pipeline(&self) -> u64 {
        self.ledger.claimant.pipeline
    }

    pub(in crate::pipeline) fn is_shared(&self, table: &QualifiedName) -> bool {
        self.ledger.is_unchecked() || self.ledger.is_shared(table)
    }

    /// Checks the claims on the stored targets. This must precede any commit of their loads.
    pub(in crate::pipeline) async fn resume(
        config: &Config,
        client: &Arc<DorisClient>,
        claimant: Claimant,
        store: &mut DynStore<'_>,
        past: StartMode,
        era: u32,
        routes: Vec<StartRoute>,
    ) -> Result<Self, RunError> {
        let history = match past {
            StartMode::Kept if store.eras()?.behind => History::OldCopy,
            StartMode::Kept => History::Loaded,
            // A new pipeline can have stored targets if its first startup was interrupted. No rows were loaded into
            // them.
            StartMode::New | StartMode::Dropped => History::Emptied,
        };

        let wants = |StartRoute { source, sink, mode, is_stored }| {
            claimant.wants(config, &source, &sink, mode, if is_stored { history } else { History::New })
        };
        let wanted: Vec<Wanted> = routes.into_iter().map(wants).collect();

        let databases = store_databases(store, &wanted)?;
        let unstored = wanted.iter().filter(|wanted| wanted.history == History::New).map(Wanted::slot).collect();

        let (new, loaded): (Vec<_>, Vec<_>) =
            wanted.into_iter().partition(|wanted| matches!(wanted.history, History::New | History::Emptied));
        let read_later: BTreeSet<&str> = new.iter().map(|wanted| &*wanted.sink.database).collect();
        let databases = databases.into_iter().filter(|database| !read_later.contains(&**database)).collect();

        let ledger = Arc::new(Ledger::new(Arc::clone(client), claimant, era));
        let new = NewClaims { ledger: Arc::clone(&ledger), wanted: new };
        let least_era = ledger.resume(loaded, databases).await?;
        Ok(Self { ledger, least_era, client: Arc::clone(client), new, unstored })
    }

    /// Claims the new targets. Returns the predecessors that still own some of them. A predecessor is a pipeline with
    /// the same name, server and source table, whose state was lost.
    async fn acquire(&mut self) -> Result<BTreeSet<u64>, RunError> {
        let mut acquired = self.new.acquire().await?;
        self.least_era = self.least_era.max(acquired.least_era);

        let predecessor = |(wanted, obstacle): &(Wanted, Obstacle)| match obstacle {
            Obstacle::Owner(other) if wanted.succeeds(other) => Some(other.pipeline),
            _ => None,
        };
        let predecessors: BTreeSet<u64> = acquired.refused.iter().filter_map(predecessor).collect();
        acquired.refused.retain(|(_, obstacle)| !predecessors.contains(&obstacle.claim().pipeline));
        acquired.refusal().map_or(Ok(predecessors), Err)
    }

    /// Gives dated names to the tables of the rebuilds that a predecessor has not finished.
    async fn keep_unfinished(&self, pipeline: u64) -> Result<(), RunError> {
        for database in BTreeSet::from_iter(self.new.wanted.iter().map(|wanted| &wanted.sink.database)) {
            for table in self.client.catalog().tables(database, "ms_new_").await.map_err(crate::sink::unanswered)? {
                let is_its = |it: &&Wanted| {
                    it.sink.database == *database && table.starts_with(&rebuild_prefix(pipeline, &it.sink.table))
                };
                let Some(Wanted { source, sink, .. }) = self.new.wanted.iter().find(is_its) else { continue };

                let dated = dated_name(&sink.table, unix_seconds(), &mut fastrand::Rng::new());
                let leftover = Leftover {
                    table: QualifiedName::new(database, &table),
                    rescue: Some(Rescue { source: source.clone(), dated, is_reproducible: false, original: None }),
                };
                if let Some(kept) = dispose(&self.client, &leftover, &[]).await {
                    tracing::warn!(table = format!("{database}.{kept}"), "kept the table of an abandoned rebuild");
                }
            }
        }
        Ok(())
    }

    /// Retires the predecessor pipelines, and claims the targets that they owned.
    async fn retire_predecessors(&mut self, predecessors: BTreeSet<u64>) -> Result<(), RunError> {
        for pipeline in predecessors {
            tracing::info!(
                id = format!("{pipeline:016x}"),
                "retiring an earlier pipeline with the same name and source"
            );
            let done = retire(&self.client, pipeline).await?;
            for warning in &done.warnings {
                tracing::warn!("{warning}");
            }
            self.keep_unfinished(pipeline).await?;
        }

        if self.acquire().await?.is_empty() {
            return Ok(());
        }
        Err(RunError::retryable("another new pipeline with the same name has claimed the targets"))
    }

    /// Claims the new targets, then calls `prepare` to create, check or empty them. The minimum era that `prepare`
    /// returns is raised above the eras of the targets' earlier owners.
    pub(in crate::pipeline) async fn claim_and_prepare<T>(
        &mut self,
        config: &Config,
        source: SourceServer<'_>,
        mut prepare: impl AsyncFnMut() -> Result<(u32, T), RunError>,
    ) -> Result<(u32, T), RunError> {
        let prepared = async {
            let predecessors = self.acquire().await?;
            if !predecessors.is_empty() {
                for pipeline in &predecessors {
                    liveness::require_ended(source, *pipeline).await?;
                }
                // Check the targets for existing rows first. A process that was given the wrong state directory then
                // fails before it retires the pipeline that owns them.
                if !config.accepts_existing_rows() {
                    prepare().await?;
                }
                self.retire_predecessors(predecessors).await?;
            }
            prepare().await
        };

        let prepared = prepared.await;
        if prepared.as_ref().is_err_and(|e| e.kind() != RunErrorKind::Away) {
            // Startup has failed, so release the new claims, which would block other pipelines.
            self.ledger.release(self.ledger.drop_unneeded(|slot| !self.unstored.contains(slot)), Vec::new()).await;
        }
        prepared.map(|(least_era, rest)| (least_era.max(self.least_era), rest))
    }

    /// Returns the pipeline's set of claims, updated with the era chosen at startup.
    pub(in crate::pipeline) fn into_ledger(self, era: u32) -> Arc<Ledger> {
        self.ledger.set_era(era);
        self.ledger
    }
}
