//! Manages claims while the pipeline runs: releases claims that are no longer needed, and keeps
//! schema change steps from removing another pipeline's data. The background work never delays other tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::Claim;
use tokio::time::Instant;

use super::Core;
use super::renames::RenameCheck;
use crate::checkpoint::Step;
use crate::clock;
use crate::config::Config;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::pipeline::tables::claims::routes;
use crate::pipeline::tables::masks::MaskCopier;
use crate::pipeline::tables::prune::Pruner;
use crate::sink::Sink;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::schedule::{Turns, millis};
use crate::sink::doris::claims::{History, Ledger, TableOwners, Wanted, obstacles};
use crate::sink::evolve::run::StepJob;
use crate::tasks::{Spec, Tasks};
use crate::topology::{Outcome, TableEvent};

/// The interval between reads of `ms_claims`. It starts at `FIRST_INTERVAL` if other pipelines may be starting at the
/// same time.
const INTERVAL: Duration = Duration::from_secs(60);
const FIRST_INTERVAL: Duration = Duration::from_secs(1);

/// The interval while a table waits for another pipeline's claim.
const WAITING_INTERVAL: Duration = Duration::from_secs(15);

const RELEASE: &str = "Doris to release unused claims";

#[derive(Default)]
pub(crate) struct ClaimKeeper {
    /// Cleared when a claim may have become unused, and set again when the search for such claims starts.
    is_tidy: bool,
    releasing: Tasks<()>,
    pruner: Pruner,
    pub(super) renames: RenameCheck,
    pub(crate) masks: MaskCopier,
    /// The task that reads the claims again. It returns the waiting tables whose targets no other pipeline claims any
    /// more.
    refreshing: Tasks<Result<Vec<QualifiedName>, RunError>>,
    /// When the last refresh began, and the time until the next one.
    schedule: Option<(Instant, Duration)>,
}

impl ClaimKeeper {
    /// Schedules a search for unused claims, after a table was removed or could not be added.
    pub(super) const fn request_tidying(&mut self) {
        self.is_tidy = false;
    }

    /// Reads the claims more often, because a table has begun to wait for one.
    pub(super) fn refresh_soon(&mut self) {
        self.schedule = Some((Instant::now(), FIRST_INTERVAL));
    }
}

/// Returns the claims that a new source table needs for its targets, and that this pipeline does not hold yet.
pub(super) fn unclaimed(
    config: &Config,
    ledger: &Ledger,
    source: &QualifiedName,
    routes: &[(QualifiedName, Mode)],
) -> Vec<Wanted> {
    let wants = |(sink, mode): &_| ledger.claimant.wants(config, source, sink, *mode, History::New);
    routes.iter().map(wants).filter(|wanted| !ledger.has_won(wanted)).collect()
}

async fn refresh(
    preparer: Arc<TablePreparer>,
    ledger: Arc<Ledger>,
    waiting: Vec<Wanted>,
    ended_waits: BTreeMap<String, Vec<Claim>>,
) -> Result<Vec<QualifiedName>, RunError> {
    ledger.refresh().await?;
    if let Err(reason) = ledger.end_waits(ended_waits).await {
        tracing::warn!(%reason, "cannot record that this pipeline no longer waits for a shard; retrying");
    }

    let Some(client) = &preparer.client else { return Ok(Vec::new()) };
    let blocked = obstacles(client, &waiting, |_| false).await.inspect_err(|reason| {
        tracing::warn!(%reason, "cannot check whether another pipeline has given up a target; retrying");
    });
    let Ok(blocked) = blocked else { return Ok(Vec::new()) };

    let blocked: BTreeSet<_> = blocked.into_iter().map(|(wanted, _)| &wanted.source).collect();
    Ok(waiting.iter().map(|wanted| &wanted.source).filter(|table| !blocked.contains(table)).cloned().collect())
}

/// Reads the claims before rows of `target` are removed. Returns the name of another pipeline that would lose data.
async fn other_writer(
    preparer: &TablePreparer,
    source: &QualifiedName,
    target: &QualifiedName,
) -> Result<Option<String>, RunError> {
    let Some(ledger) = &preparer.claims else { return Ok(None) };
    ledger.sharer(&ledger.claimant.slot(&preparer.config, source, target)).await
}

/// Returns the outcome that rejects a schema change step if it would remove another pipeline's data. `None` if the step
/// may run.
pub(super) async fn forbidden(
    preparer: &TablePreparer,
    source: &QualifiedName,
    work: &StepJob,
) -> Result<Option<Outcome>, String> {
    let only_adds = |step: &Step| {
        matches!(step, Step::Describe | Step::Add { .. } | Step::Modify { .. } | Step::Cast(_) | Step::Adopt)
    };
    let table = &work.destination.name;
    let is_shared = || preparer.claims.as_ref().is_some_and(|ledger| ledger.is_shared(table));
    if work.change.step().is_none_or(only_adds) && !(work.destination.awaits_refill() && is_shared()) {
        return Ok(None);
    }

    let other = other_writer(preparer, source, table).await.map_err(|e| e.to_string())?;
    if preparer.claims.as_ref().is_some_and(|ledger| ledger.has_notices()) {
        return Err("another pipeline has replaced a merged table".to_owned());
    }
    if work.change.step().is_some_and(Step::is_layout) && is_shared() {
        return Ok(Some(Outcome::Shared(
            "other pipelines also load this table, and a copy would miss their rows".to_owned(),
        )));
    }
    if matches!(work.change.step(), Some(Step::Rewrite { .. })) && is_shared() && !work.change.requested {
        let why = "its new types need a copy of the merged table, which other pipelines also load. A resync of this shard \
                   makes that copy, and those pipelines then read their shards again";
        return Ok(Some(Outcome::Shared(why.to_owned())));
    }

    Ok(other.map(|name| {
Outcome::Shared(format!(
            "pipeline {name:?} also writes to it, and would lose its data. Merge the tables into a new one with `shard`, \
             or retire that pipeline, before the resync"
        ))
    }))
}

impl Core<'_> {
    /// Runs at every tick: handles the results of the background tasks, and refreshes or releases claims when that is
    /// due.
    pub(crate) fn keep_claims(&mut self, now: Instant) -> Result<(), RunError> {
        let Some(ledger) = self.preparer.claims.clone() else { return Ok(()) };
        ledger.is_active()?;
        self.background.claims.renames.tick(&ledger, self.dispatcher.topology(), now);
        if let Some(client) = &self.preparer.client {
            self.background.claims.masks.tick(client, now);
        }

        if let Some(free) = self.background.claims.refreshing.try_next() {
            self.background.claims.request_tidying();
            self.share_loads(&ledger, now);
            for table in free? {
                if self.dispatcher.topology().source(&table).is_ok_and(|source| !source.awaited().is_empty()) {
                    self.apply(TableEvent::Appeared(table))?;
                }
            }
        }

        for (database, notice) in ledger.take_notices() {
            let table = QualifiedName::new(&database, &notice.target);
            let why =
                format!("another pipeline has replaced {table} or created it again, so it may lack rows of this shard");
            let members = self.dispatcher.topology().shards_of(&table).map(|(no, _)| (no, why.clone())).collect();
            self.apply(TableEvent::Damaged(members))?;
            self.store.flush()?;
            let ledger = Arc::clone(&ledger);
            let release = async move { ledger.release([(database, vec![notice])].into(), Vec::new()).await };
            self.background.claims.releasing.spawn(Spec::required(RELEASE), release);
        }

        self.release_claims(&ledger)?;
        if self.background.claims.schedule.is_none() {
            // The claims were already read at startup.
            self.share_loads(&ledger, now);
        }

        let keeper = &mut self.background.claims;
        keeper.pruner.finish(self.store, self.era, self.dispatcher.topology(), &mut self.verifier)?;

        let first = || if ledger.has_merged_tables() || ledger.is_unchecked() { FIRST_INTERVAL } else { INTERVAL };
        let (last, interval) = *keeper.schedule.get_or_insert_with(|| (now, first()));
        if keeper.refreshing.is_empty() && now.saturating_duration_since(last) >= interval {
            let awaited = self.dispatcher.topology().sources().map(|(name, source)| (name, source.awaited()));
            let waiting = Vec::from_iter(
                awaited.flat_map(|(name, routes)| unclaimed(&self.preparer.config, &ledger, name, routes)),
            );
            let longest = if waiting.is_empty() { INTERVAL } else { WAITING_INTERVAL };
            keeper.schedule = Some((now, interval.saturating_mul(2).min(longest)));
            keeper.pruner.start(self.store, &ledger, &self.preparer.config, self.preparer.case)?;

            // A table that is being added may be about to get its shard.
            let is_settled = !self.dispatcher.topology().has_pending();
            let ended_waits = if is_settled { ledger.surplus_waits(&waiting) } else { BTreeMap::new() };
            let refresh = refresh(Arc::clone(&self.preparer), ledger, waiting, ended_waits);
            keeper.refreshing.spawn(Spec::optional("the claims"), refresh);
        }
        Ok(())
    }

    /// Updates the load schedule with the number of pipelines that load into each database and merged table.
    fn share_loads(&mut self, ledger: &Ledger, now: Instant) {
        let wall = millis(clock::unix_time());
        let turns = |of: &TableOwners| Turns::new(of.rank, of.names.len(), self.commits.clock(now), wall);
        let shared = ledger.tables().into_iter().filter(|of| of.is_merged && of.names.len() > 1);
        let mut tables: BTreeMap<_, _> = shared.map(|of| (of.table.clone(), turns(&of))).collect();
        if tables.is_empty() {
            self.commits.schedule.share(ledger.pipelines(), core::iter::empty());
            return;
        }

        let TablePreparer { config, case, .. } = &*self.preparer;
        for (_, source, sink, _) in routes(self.dispatcher.topology()) {
            if config.own_interval(&source, &sink, *case).is_some() {
                tables.remove(&sink);
            }
        }

        let of_target =
            |t: &AttachedTarget| Some((t.lane(), *tables.get(&QualifiedName::new(&t.database, &t.visible))?));
        self.commits.schedule.share(ledger.pipelines(), self.dispatcher.targets().filter_map(of_target));
    }

    /// Releases unused claims. Waits until no table change is pending, because the rows of a dropped or renamed table
    /// may still have to be deleted.
    fn release_claims(&mut self, ledger: &Arc<Ledger>) -> Result<(), RunError> {
        let keeper = &mut self.background.claims;
        let topology = self.dispatcher.topology();
        keeper.releasing.try_next();
        if keeper.is_tidy || topology.is_busy() || self.background.creations.is_busy() || !keeper.releasing.is_empty() {
            return Ok(());
        }

        keeper.is_tidy = true;
        let slot = |(_, source, sink, _)| ledger.claimant.slot(&self.preparer.config, &source, &sink);
        let needed: BTreeSet<_> = routes(topology).map(slot).collect();
        let writes = ledger.drop_unneeded(|slot| needed.contains(slot));
        if let Sink::Doris(sink) = &self.sink
            && !writes.is_empty()
        {
            // Flush the state first, so that a restart cannot find a stored target whose claim was released.
            self.store.flush()?;
            keeper.pruner.request();
            let ledger = Arc::clone(ledger);
            let unseen = sink.unseen();
            keeper.releasing.spawn(Spec::required(RELEASE), async move { ledger.release(writes, unseen).await });
        }
        Ok(())
    }
}
