//! Determines the tables and targets of a run, takes ownership of them, and finds each target's position.
//!
//! The order matters: stop other processes from writing, check the existing claims, recover the last epoch, and only
//! then change tables in Doris.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::FutureExt as _;
use millstream_doris_sink::DorisClient;

use super::executor::Executor;
use super::identify::Known;
use super::owner::{self, own};
use super::recover::recover;
use super::survey::Survey;
use super::unchanged::Unchanged;
use super::{reshape, saved, swaps};
use crate::checkpoint::{DynStore, MetadataKey, StoredState, StoredTarget, TableWrite, restarted};
use crate::config::on_existing::ExistingRows;
use crate::config::{Config, Sink};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::RunOptions;
use crate::pipeline::start::resend::Resender;
use crate::pipeline::tables::claims::{StartClaims, StartRoute, routes};
use crate::pipeline::tables::prepare::{NewRoute, prepare_targets, with_sources};
use crate::planner::{StartMode, released};
use crate::random::random_bits;
use crate::schema::annotations;
use crate::sink::doris::claims::{Claimant, Ledger};
use crate::sink::doris::patience::{Patience, PostponedChecks};
use crate::sink::doris::saved::last_loads::LastLoads;
use crate::sink::doris::saved::load_log::LoadLog;
use crate::sink::doris::saved::unanswered::StoredUnanswered;
use crate::sink::doris::takeover::{Found, Hold, Marks, nothing_is_lost};
use crate::sink::doris::upload::concurrency::Concurrency;
use crate::sink::unanswered;
use crate::source::SourceServer;
use crate::status::Board;

/// The tables and targets of a run, with their recovered positions.
pub(crate) struct Layout {
    pub(crate) era: u32,
    pub(crate) marks: Option<Marks>,
    pub(crate) claims: Option<Arc<Ledger>>,
    pub(crate) survey: Survey,
    pub(crate) executor: Executor,
    /// The state writes that remove tables and targets which are no longer configured.
    pub(crate) removal: Vec<TableWrite>,
    /// The position of each target that receives rows.
    pub(crate) recovered: BTreeMap<TargetNo, TargetState>,
    /// New shards that do not fit their merged table or have rows there, each with the reason.
    pub(crate) unfit: Vec<(TargetNo, String)>,
    pub(crate) last_loads: LastLoads,
    pub(crate) unanswered: StoredUnanswered,
}

/// Takes ownership of the pipeline, recovers its last epoch, and prepares the targets.
pub(crate) async fn lay_out(
    known: &mut Known,
    options: &RunOptions,
    store: &mut DynStore<'_>,
    hold: &mut Hold,
    has_warned_of_markers: &mut bool,
    board: &Board,
) -> Result<Layout, RunError> {
    let patience = &patience(&known.config, &known.state, known.past);
    let mut executor = restore(known, options, store, patience).await?;

    let Known { control, facts, state, config, past, .. } = &mut *known;
    let survey = Survey::new(config, control, facts, store, state, *past, executor.topology()).await?;
    let (era, marks, found) = match &known.doris {
        Some(client) => {
            // The claims are read next.
            let session = Box::pin(client.sql().prepare_spare_session()).map(Ok);
            tokio::try_join!(Box::pin(own(known, &survey, client, patience, store, hold)), session)?.0
        }
        None => {
            if known.past == StartMode::Dropped && store.is_worn_out()? {
                store.renew(u64::from_be_bytes(random_bits()?))?;
            }
            (store.next_era()?, None, Found::default())
        }
    };

    let Known { state, doris, config, past, .. } = known;
    // Read the state again: until the era was raised, the previous process could still write a checkpoint.
    if let Some(now) = store.read()? {
        *state = now;
    }
    executor.read_positions(state);

    let removal = survey.unroute(&mut executor)?;
    if *past != StartMode::Dropped {
        for stopped in executor.topology().quarantined() {
            if stopped.resumable.is_some() && config.retry_quarantined().is_some() {
                let table = stopped.target.target;
                let reason = stopped.target.reason;
                tracing::info!(table, reason, "this target was quarantined earlier, and will be retried");
            } else {
                stopped.log();
            }
        }
    }
    survey.stop_unfit(&mut executor)?;

    let stored = state.targets.iter().filter(|t| survey.continued.contains(&t.target));
    let recovered = stored.map(|t| (t.target, t.state.clone())).collect();
    let mut layout = Layout {
        era,
        marks,
        claims: None,
        survey,
        executor,
        removal,
        recovered,
        unfit: Vec::new(),
        last_loads: LastLoads::default(),
        unanswered: StoredUnanswered::default(),
    };

    if let Some(client) = doris.clone() {
        let mut claims = Box::pin(layout.resume_claims(known, &client, store)).await?;
        if known.past == StartMode::Kept {
            Box::pin(super::versions::check(&client, store, &mut layout.executor, &|table| claims.is_shared(table)))
                .await?;
        }
        Box::pin(layout.recover(known, &client, patience, options, store, &found, board)).await?;
        let least_era = Box::pin(layout.prepare(known, &client, patience, store, &mut claims, board)).await?;
        board.starting("marking the databases in Doris");
        layout.mark(known, store, least_era, has_warned_of_markers).await?;
        layout.postpone_checks(patience, found.postponed, store)?;
        layout.claims = Some(claims.into_ledger(layout.era));
    }

    layout.recovered.retain(|no, _| !layout.executor.is_out(*no));
    layout.executor.set_era(layout.era);
    layout.executor.persist(store)?;
    Ok(layout)
}

/// An established pipeline can start without any table that can be parked.
pub(super) fn patience(config: &Config, state: &StoredState, past: StartMode) -> Patience {
    let Sink::Doris(doris) = &config.sink else { return Patience::default() };
    if past != StartMode::Kept {
        return Patience::default();
    }

    let atomic =
        BTreeSet::from_iter(state.targets.iter().filter(|t| doris.is_atomic(&t.sink.database)).map(|t| &t.source));
    let (in_atomic, others): (Vec<_>, Vec<_>) = state.targets.iter().partition(|t| atomic.contains(&t.source));
    let required = BTreeSet::from_iter(in_atomic.into_iter().map(|target| target.sink.clone()));
    let optional = others.into_iter().map(|target| target.sink.clone()).filter(|table| !required.contains(table));
    Patience::new(optional.collect())
}

/// Restores the topology from the stored state.
async fn restore(
    known: &mut Known,
    options: &RunOptions,
    store: &mut DynStore<'_>,
    patience: &Patience,
) -> Result<Executor, RunError> {
    let Known { facts, state, doris, config, .. } = known;
    let pending = store.pending_changes()?;
    let mut executor = Executor::restore(config, facts.case, options.rules(), state, &pending);
    if let Some(client) = doris {
        // Changed settings are planned against the table that has the target's name.
        let patience =
            if crate::planner::reshape::former(config, store)?.is_some() { &Patience::default() } else { patience };
        swaps::complete(client, patience, &mut executor).await?;
        reshape::restart_layout_copies(config, facts.case, store, &mut executor)?;
    }

    if executor.persist(store)?
        && let Some(now) = store.read()?
    {
        *state = now;
    }
    Ok(executor)
}

impl Layout {
    async fn resume_claims(
        &self,
        Known { facts, state, config, past, .. }: &mut Known,
        client: &Arc<DorisClient>,
        store: &mut DynStore<'_>,
    ) -> Result<StartClaims, RunError> {
        let Survey { plan, pending, .. } = &self.survey;

        let databases: BTreeSet<&str> = plan.routing.targets.iter().map(|t| &*t.sink.database).collect();
        if databases.len() > 1 {
            tracing::info!(
                databases = databases.len(),
                "the targets are in several Doris databases; commits are sent together, but are not atomic across databases"
            );
        }

        let numbers: BTreeSet<TargetNo> = state.targets.iter().map(|target| target.target).collect();
        let feeds = pending.feeds();
        let captured = plan.routing.targets.iter().filter(|t| !feeds.contains_key(&t.target)).map(|t| {
            let is_stored = numbers.contains(&t.target) || plan.routing.remoded.contains(&t.target);
            StartRoute { source: t.source.clone(), sink: pending.visible(t), mode: t.mode, is_stored }
        });
        let detached = routes(self.executor.topology()).filter(|(no, ..)| no.is_none());
        let all = captured
            .chain(detached.map(|(_, source, sink, mode)| StartRoute { source, sink, mode, is_stored: true }))
            .collect();

        let claimant = Claimant { pipeline: state.pipeline, server: facts.server_uuid.clone(), case: facts.case };
        StartClaims::resume(config, client, claimant, store, *past, self.era, all).await
    }

    /// Finishes the last epoch, and finds each stored target's position.
    async fn recover(
        &mut self,
        Known { state, config, past, partial_row_images, .. }: &mut Known,
        client: &DorisClient,
        patience: &Patience,
        options: &RunOptions,
        store: &mut DynStore<'_>,
        found: &Found,
        board: &Board,
    ) -> Result<(), RunError> {
        if state.record.as_ref().is_some_and(|record| !record.committed) {
            board.starting("finishing the loads of the last run");
        }

        let Survey { plan, pending, continued, .. } = &self.survey;
        let load_log = LoadLog::new(&config.state_dir).shared(store.lease());
        let (outcomes, stored) = Box::pin(saved::examine(client, state, pending, &load_log, store)).await?;
        self.unanswered = stored;

        // A full resync skips recovery: the last epoch's remaining transactions are aborted before anything is loaded.
        if *past != StartMode::Dropped {
            let owned = self.marks.as_ref().map(Marks::owned).unwrap_or_default();
            let resender = Resender {
                state,
                pending,
                client,
                owned: &owned,
                load_log,
                concurrency: Concurrency::of(config),
                outcomes,
                kinds: state.kinds(),
            };
            self.recovered = recover(&resender, patience, &options.hooks, &mut self.executor).await?;
            self.recovered.retain(|no, _| continued.contains(no));
            self.unanswered.update(store, client)?;
        }

        for target in &plan.routing.targets {
            let Some(state) = self.recovered.get_mut(&target.target) else { continue };
            let more = found.more.contains(&target.target);
            state.may_hold_more |=
                more || target.mode.holds_current_rows() && found.postponed.contains_key(&target.target);
            // Replayed partial updates may refer to rows that are deleted by now. Only a new snapshot has their missing columns.
            let lacks = more
                && *partial_row_images
                && !plan.tables.iter().any(|t| t.needs_full_scan() && t.is_source_of(target));
            if lacks || found.emptied.contains(&target.target) {
                let is_empty = false;
                *state = restarted(target.mode, state, is_empty);
            }
        }

        if store.was_emptied()? {
            nothing_is_lost(client, &plan.routing.targets, pending, &config.state_dir).await?;
        }

        self.executor.recovered(&state.stream, &self.recovered);
        self.last_loads = LastLoads::read(store, state, pending)?;
        if state.record.as_ref().is_some_and(|record| !record.committed) {
            self.last_loads.skip_lost(client).await.map_err(unanswered)?;
        }
        Ok(())
    }

    /// Compares the stored targets with Doris, and claims and prepares the new ones. Returns the lowest era that this
    /// run may use.
    async fn prepare(
        &mut self,
        Known { control, state, config, connect, past, facts, .. }: &mut Known,
        client: &DorisClient,
        patience: &Patience,
        store: &mut DynStore<'_>,
        claims: &mut StartClaims,
        board: &Board,
    ) -> Result<u32, RunError> {
        board.starting("preparing the targets");
        let Self { survey, executor, .. } = self;
        swaps::forget_dropped(client, &mut survey.pending).await;

        let routing = &survey.plan.routing;
        let checked = store.metadata(MetadataKey::CheckedTargets)?;
        let unchanged = Unchanged::find(client, checked, &survey.plan.tables, &routing.targets).await;
        survey.stop_changed(config, client, patience, state, &|no| unchanged.has(no), executor, Some(board)).await?;

        let is_left = |t: &&StoredTarget| {
            if survey.continued.contains(&t.target) {
                survey.is_changing(t) || executor.is_out(t.target) || patience.has_failed(&t.sink)
            } else {
                t.emptying || routing.remoded.contains(&t.target)
            }
        };
        let mut left: BTreeSet<TargetNo> = routing.targets.iter().filter(is_left).map(|t| t.target).collect();
        let new: Vec<StoredTarget> = survey.new_targets().filter(|t| !left.contains(&t.target)).cloned().collect();
        let sources: Vec<QualifiedName> = new.iter().map(|t| t.source.clone()).collect();
        let with_sizes = true;
        let annotations = annotations::read(control, &sources, with_sizes)
            .await
            .map_err(|e| RunError::retryable(format!("cannot read the comments of the source's tables: {e}")))?;

        let Survey { plan, pending, former, .. } = survey;
        let mut routes = Vec::new();
        for (target, spec) in with_sources(&plan.tables, new.iter())? {
            let sink = target.sink.clone();
            let is_returning = released::is_returning(config, &pending.released, spec, &sink);
            routes.push(NewRoute {
                spec,
                sink,
                mode: target.mode,
                is_returning,
                is_first_start: *past == StartMode::New,
                pipeline: claims.pipeline(),
            });
        }

        // The other tables of an established pipeline start without a new target, which the main loop then prepares.
        let is_atomic =
            |table: &QualifiedName| matches!(&config.sink, Sink::Doris(doris) if doris.is_atomic(&table.database));
        let sinks = routes.iter().map(|route| route.sink.clone());
        let patience = &Patience::new(sinks.filter(|sink| *past == StartMode::Kept && !is_atomic(sink)).collect());
        if config.existing_rows() == ExistingRows::Fail {
            for (_, removal) in executor.topology().removals() {
                patience.postpone(&removal.table);
            }
        }

        let prepare = async || {
            prepare_targets(config, client, patience, &routes, &annotations, &mut pending.notes, Some(board)).await
        };
        let source = SourceServer::new(connect, &facts.server_uuid);
        let (least_era, unfit) = Box::pin(claims.claim_and_prepare(config, source, prepare)).await?;
        self.unanswered.update(store, client)?;

        self.unfit = unfit.into_iter().filter_map(|(index, why)| Some((new.get(index)?.target, why))).collect();
        left.extend(self.unfit.iter().map(|(no, _)| *no));
        left.extend(new.iter().filter(|t| patience.has_failed(&t.sink)).map(|t| t.target));

        unchanged.keep(client, store, |no| former.is_none() && !left.contains(&no)).await?;
        Ok(least_era.max(store.metadata(MetadataKey::LeastEra)?.unwrap_or(0)))
    }

    /// Stores the checks that had no answer, with those of earlier starts. The state later counts all rows of earlier eras as
    /// known, so the next start could not repeat them.
    fn postpone_checks(
        &self,
        patience: &Patience,
        mut checks: PostponedChecks,
        store: &mut DynStore<'_>,
    ) -> Result<(), RunError> {
        let earlier: Option<PostponedChecks> = store.metadata(MetadataKey::PostponedChecks)?;
        checks.extend(earlier.clone().into_iter().flatten().filter(|(_, check)| check.unknown.is_some()));
        for target in self.survey.plan.routing.targets.iter().filter(|t| patience.has_failed(&t.sink)) {
            checks.entry(target.target).or_default();
        }

        checks.retain(|no, _| self.recovered.contains_key(no));
        if !checks.is_empty() {
            store.set_metadata(MetadataKey::PostponedChecks, &checks)?;
        } else if earlier.is_some() {
            store.clear_metadata(MetadataKey::PostponedChecks)?;
        }
        Ok(())
    }

    /// Chooses the era in which this run loads, and writes it to the marker table (`ms_mark_*`) in each Doris
    /// database.
    async fn mark(
        &mut self,
        Known { facts, config, .. }: &mut Known,
        store: &mut DynStore<'_>,
        least_era: u32,
        has_warned_of_markers: &mut bool,
    ) -> Result<(), RunError> {
        let Some(marks) = &mut self.marks else { return Ok(()) };
        if least_era >= self.era {
            self.era = marks.free(least_era);
        }

        let databases = owner::databases(config, facts.case, &self.survey.plan.routing.targets, &self.survey.pending);
        let unmarked = marks.continue_in_era(store, self.era, &databases).await?;
        if !unmarked.is_empty() && !core::mem::replace(has_warned_of_markers, true) {
            tracing::warn!(
                databases = unmarked.iter().cloned().collect::<Vec<_>>().join(", "),
                "the Doris user cannot create or alter tables here, so millstream cannot record which process runs the \
                 pipeline. A process with a copy of the state is detected only at the next start"
            );
        }
        Ok(())
    }
}
