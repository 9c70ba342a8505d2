//! The startup steps that change nothing but the in-memory topology. `millstream check` runs the same steps.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use millstream_doris_sink::DorisClient;
use millstream_wire::Connection;

use super::executor::Executor;
use crate::checkpoint::migrate::UpgradeStep;
use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::{
    Backend, PendingChanges, Store, StoredState, StoredTable, StoredTarget, TableNotes, TableWrite,
};
use crate::config::{Changes, Config};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::name::QualifiedName;
use crate::pipeline::tables::masks;
use crate::pipeline::tables::prepare::unfit_targets;
use crate::planner::{Start, StartMode, StartPlan, TableSpec, released, reshape, sent};
use crate::preflight::generated;
use crate::reason::StopReason;
use crate::schema::catalog::{self, Catalog};
use crate::schema::hidden;
use crate::schema::{storage, trusted_key};
use crate::sink::doris::claims::{Claimant, History, obstacles};
use crate::sink::doris::patience::Patience;
use crate::sink::unanswered;
use crate::source::identity::SourceFacts;
use crate::status::Board;
use crate::topology::{Destination, FailureScope, TableEvent, TargetFailure, Topology, impossible};

/// The startup plan and the inputs from which it was made.
pub(crate) struct Survey {
    pub(crate) plan: StartPlan,
    /// The unfinished work from the state, including the planner's updates to each table's `TableNotes`.
    pub(crate) pending: PendingChanges,
    /// Each table's stored metadata as it was before planning.
    pub(crate) stored_notes: BTreeMap<QualifiedName, TableNotes>,
    /// The configuration of the last run. Set only if shape settings or table keys have changed since then.
    pub(crate) former: Option<Config>,
    /// The stored targets that this run continues, or keeps in quarantine.
    pub(crate) continued: HashSet<TargetNo>,
}

pub(super) async fn read_catalog(
    config: &Config,
    control: &mut Connection,
    facts: &SourceFacts,
    state: &StoredState,
    past: StartMode,
) -> Result<Catalog, RunError> {
    let stored = state.tables.iter().map(|t| QualifiedName::of(&t.schema)).collect::<HashSet<_>>();
    let left_out = state.left_out();

    // The start fails if a required table cannot be replicated.
    let is_required = |database: &str, table: &str| match past {
        StartMode::New => true,
        StartMode::Kept => {
            stored.contains(&QualifiedName::new(database, table))
                && !left_out.contains(&QualifiedName::new(database, table))
                && config.table_rules.schema(database, table, facts.case).changes != Changes::Follow
        }
        StartMode::Dropped => stored.contains(&QualifiedName::new(database, table)),
    };

    let read = catalog::read_known(control, &config.source.tables, &config.table_rules, is_required);
    let mut catalog = read.await.map_err(|e| match e.connection() {
        Some(_) => RunError::retryable(chain(&e)),
        None => StopReason::TableRefused.refused(e.to_string()),
    })?;
    catalog.configure(config, |database, table| {
        past == StartMode::Kept && stored.contains(&QualifiedName::new(database, table))
    });
    Ok(catalog)
}

async fn omit_generated(
    config: &Config,
    catalog: &mut Catalog,
    pending: &PendingChanges,
    omits_generated: bool,
) -> Result<(), RunError> {
    let client = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))?;
    for table in &mut catalog.tables {
        let mut notes = pending.notes(&table.schema.database, &table.schema.table);
        notes.shaped.origins.extend(pending.lineage.of(&QualifiedName::of(&table.schema), catalog.case).origins);
        generated::omit(config, catalog.case, client.as_ref(), table, &notes, omits_generated)
            .await
            .map_err(unanswered)?;
    }
    Ok(())
}

/// Finds the released targets that have a route again, and that another pipeline has claimed meanwhile. Returns the
/// message for each.
async fn owned_by_others(
    config: &Config,
    claimant: &Claimant,
    state: &StoredState,
    plan: &StartPlan,
    released: &ReleasedTargets,
) -> Result<BTreeMap<TargetNo, String>, RunError> {
    let continued = continued(state, StartMode::Kept, plan);
    let is_returning = |target: &&StoredTarget| {
        !continued.contains(&target.target) && released.get(&target.source, &target.sink).is_some()
    };
    let returning = Vec::from_iter(plan.routing.targets.iter().filter(is_returning));
    if returning.is_empty() {
        return Ok(BTreeMap::new());
    }

    let client = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))?;
    let Some(client) = client else { return Ok(BTreeMap::new()) };
    let wants = |it: &&StoredTarget| claimant.wants(config, &it.source, &it.sink, it.mode, History::New);
    let wanted = Vec::from_iter(returning.iter().map(wants));
    let found = match obstacles(&client, &wanted, |_| false).await {
        Ok(found) => found,
        // The start decides later whether it can continue without claims.
        Err(e) if e.is_auth() => Vec::new(),
        Err(e) => return Err(unanswered(e)),
    };

    let mut owned = BTreeMap::new();
    for (wanted, obstacle) in found.iter().filter(|(wanted, obstacle)| !wanted.succeeds(obstacle.claim())) {
        let target = returning.iter().find(|it| it.source == wanted.source && it.sink == wanted.sink);
        owned.extend(target.map(|it| (it.target, wanted.explain(obstacle))));
    }
    Ok(owned)
}

/// Computes [`Survey::continued`].
pub(super) fn continued(state: &StoredState, past: StartMode, plan: &StartPlan) -> HashSet<TargetNo> {
    if past == StartMode::Dropped {
        return HashSet::new();
    }

    let mut continued: HashSet<_> = state.targets.iter().map(|t| t.target).collect();
    for target in &plan.routing.released {
        continued.remove(&target.target);
    }
    continued
}

impl Survey {
    /// Reads the catalog, and plans the start.
    pub(super) async fn new<B: Backend + ?Sized>(
        config: &Config,
        control: &mut Connection,
        facts: &SourceFacts,
        store: &Store<B>,
        state: &StoredState,
        past: StartMode,
        topology: &Topology,
    ) -> Result<Self, RunError> {
        let mut pending = store.pending_changes()?;
        let captured = topology.sources().filter(|(_, source)| source.is_captured());
        let noted = captured.filter(|(_, source)| source.notes != TableNotes::default());
        pending.notes = noted.map(|(name, source)| (name.clone(), source.notes.clone())).collect();

        let former = if past == StartMode::Kept { reshape::former(config, store)? } else { None };
        let mut catalog = read_catalog(config, control, facts, state, past).await?;
        let schemas = catalog.tables.iter().map(|t| &t.schema).chain(state.tables.iter().map(|t| &t.schema));
        let collations = config.shapes().read_collations(control, Vec::from_iter(schemas));
        collations.await.map_err(|e| RunError::retryable(chain(&e)))?;

        let is_migrated = store.is_due(UpgradeStep::NoteClearText)?;
        if is_migrated {
            let last_run = former.as_ref().unwrap_or(config);
            sent::note(last_run, &catalog, &state.columns(), &pending.detached, &mut pending.notes);
        }
        let stored_notes = pending.notes.clone();

        if past == StartMode::New && config.protects_any() {
            Box::pin(masks::restore(config, &catalog, &mut pending.lineage)).await?;
        }
        // Otherwise, no schema is taken from this catalog.
        if past != StartMode::Kept {
            Box::pin(omit_generated(config, &mut catalog, &pending, hidden::omits_generated(control.version())))
                .await?;
        }

        let start = Start {
            config,
            former: former.as_ref(),
            state,
            past,
            catalog: &catalog,
            is_behind: past == StartMode::Kept
                && (!state.stream.passed.is_superset(&facts.now()) || topology.parked().next().is_some()),
            empties_silently: storage::may_empty_silently(control.version()),
        };
        let mut plan = StartPlan::new(start, &mut pending)?;
        if is_migrated {
            let completed = stored_notes.iter().filter(|(_, notes)| !notes.withheld.sent.is_empty());
            plan.unstored_notes.extend(completed.map(|(name, _)| name.clone()));
        }

        let claimant = Claimant { pipeline: state.pipeline, server: facts.server_uuid.clone(), case: facts.case };
        let owned = match past {
            StartMode::Kept => Box::pin(owned_by_others(config, &claimant, state, &plan, &pending.released)).await?,
            StartMode::New | StartMode::Dropped => BTreeMap::new(),
        };
        released::leave_out(&mut plan, &mut pending.released, &owned);

        for table in &plan.unproved {
            let problem = trusted_key::problem(control, table).await.map_err(|e| RunError::retryable(e.to_string()))?;
            if let Some(problem) = problem {
                return Err(StopReason::TableRefused.refused(problem));
            }
        }

        let former = former.or_else(|| plan.changes_keys().then(|| config.clone()));
        let continued = continued(state, past, &plan);
        Ok(Self { plan, pending, stored_notes, former, continued })
    }

    /// The targets that are created or emptied during this startup.
    pub(super) fn new_targets(&self) -> impl Iterator<Item = &StoredTarget> {
        self.plan.routing.targets.iter().filter(|target| !self.continued.contains(&target.target))
    }

    /// Whether the writes of [`Self::unroute`] must be stored before the start position.
    ///
    /// A full resync stores them later, with its plan, unless it removes a table that has no truncate request. If that
    /// table were configured again after a crash, it would continue from the new position and miss changes.
    pub(super) fn unroutes_before_position(&self, past: StartMode) -> bool {
        let is_truncated =
            |table: &QualifiedName| self.pending.requests.get(table).is_some_and(|request| request.truncate);
        past != StartMode::Dropped || !self.plan.forgotten.iter().all(is_truncated)
    }

    /// Removes tables and targets that are no longer configured from the topology. Returns the state writes, which the
    /// caller saves only after all startup checks have passed.
    ///
    /// # Errors
    /// A target in an atomic database is quarantined. A run needs all targets of such a database.
    pub(super) fn unroute(&self, executor: &mut Executor) -> Result<Vec<TableWrite>, RunError> {
        let StartPlan { routing, forgotten, .. } = &self.plan;
        if !forgotten.is_empty() || !routing.released.is_empty() {
            let tables = forgotten.clone();
            executor
                .apply(TableEvent::Unrouted { tables, targets: routing.released.iter().map(|t| t.target).collect() })?;
        }

        let Some(Destination { name, .. }) = executor.topology().quarantined_atomic_target() else {
            return Ok(executor.take_writes());
        };
        Err(StopReason::Quarantined.refused(format!(
            "{name} is quarantined, and the atomic database {} needs all of its tables: run the `millstream resync` \
             command that `millstream status` shows",
            name.database
        )))
    }

    /// Quarantines the targets of tables that have lost their key.
    pub(super) fn stop_unfit(&self, executor: &mut Executor) -> Result<(), RunError> {
        for (source, reason) in &self.plan.unfit {
            for target in self.plan.routing.targets.iter().filter(|t| t.source == *source) {
                let failure =
                    TargetFailure { why: StopReason::TargetChanged, text: reason.clone(), cause: FailureScope::Source };
                if !executor.is_out(target.target) {
                    executor.apply(TableEvent::Failed(target.target, failure))?;
                }
            }
        }
        Ok(())
    }

    /// Plans how changed shape settings are applied to the stored targets.
    pub(super) fn reshaped<B: Backend + ?Sized>(
        &self,
        config: &Config,
        store: &Store<B>,
    ) -> Result<Vec<(&TableSpec, Vec<reshape::Reshaped>)>, RunError> {
        let Some(former) = &self.former else { return Ok(Vec::new()) };
        let state = store.read()?.ok_or_else(|| impossible("the state is gone"))?;

        // The first start after a migration has not stored these yet.
        let mut stored = store.pending_changes()?;
        for (name, notes) in self.stored_notes.iter().filter(|(_, notes)| !notes.withheld.sent.is_empty()) {
            stored.notes.entry(name.clone()).or_default().withheld.sent.clone_from(&notes.withheld.sent);
        }
        reshape::plan([former, config], &state, &stored, &self.plan, &self.pending.notes)
    }

    /// Whether a target's Doris table is about to be altered or emptied. Its definition is then checked in that step.
    pub(super) fn is_changing(&self, target: &StoredTarget) -> bool {
        self.pending.altering.contains_key(&target.target) || self.pending.begins_empty(target)
    }

    /// Quarantines the stored targets whose tables were changed or dropped in Doris. Targets for which `trusted`
    /// returns `true` are not checked.
    pub(super) async fn stop_changed(
        &self,
        config: &Config,
        client: &DorisClient,
        patience: &Patience,
        state: &StoredState,
        trusted: &(dyn Fn(TargetNo) -> bool + Sync),
        executor: &mut Executor,
        board: Option<&Board>,
    ) -> Result<(), RunError> {
        let is_due = |t: &&StoredTarget| {
            // If a history's new table is damaged, the main loop gives up the rebuild without a gap.
            let is_fed = executor.topology().destination(t.target).is_ok_and(|it| it.exact_feed().is_some());
            !(is_fed && t.mode.is_history() || self.pending.is_logger(t.target))
                && self.continued.contains(&t.target)
                && !(executor.is_out(t.target) || self.is_changing(t) || trusted(t.target))
        };

        let due: Vec<&StoredTarget> = self.plan.routing.targets.iter().filter(is_due).collect();
        let unfit = match &self.former {
            None => unfit_targets(config, client, patience, &self.plan.tables, &self.pending, &due, board).await?,
            // The Doris tables still have the shape of the last run.
            Some(former) => {
                let pending = PendingChanges { notes: self.stored_notes.clone(), ..self.pending.clone() };
                let sources: BTreeSet<QualifiedName> = due.iter().map(|t| t.source.clone()).collect();
                let before = |t: &StoredTable| {
                    TableSpec::new(
                        former,
                        self.plan.case,
                        t.clone(),
                        &pending.notes(&t.schema.database, &t.schema.table),
                    )
                };
                let tables =
                    state.tables.iter().filter(|t| sources.contains(&QualifiedName::of(&t.schema))).map(before);
                let tables = tables.collect::<Result<Vec<_>, _>>()?;
                unfit_targets(former, client, patience, &tables, &pending, &due, board).await?
            }
        };

        for (no, reason) in &unfit {
            executor.fail(*no, StopReason::TargetChanged, reason)?;
        }
        Ok(())
    }
}
