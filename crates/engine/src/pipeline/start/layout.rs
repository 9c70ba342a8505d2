//! Determines the tables and targets of a run, takes ownership of them, and finds each target's position.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::checkpoint::PendingChanges;
use crate::pipeline::add_table::TableKey;
use crate::pipeline::start::identify::Known;
use crate::pipeline::start::owner::own;
use crate::pipeline::start::recover::recover;
use crate::pipeline::start::unchanged::Unchanged;

use crate::checkpoint::StoredTable;
use crate::checkpoint::{Backend, Remark, Store, StoredState, StoredTarget, restarted};
use crate::config::{self, Config, NameCase};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::mutants::Rules;
use crate::pipeline::RunOptions;
use crate::pipeline::claims::StartClaims;
use crate::pipeline::quarantine::FailedTargets;
use crate::pipeline::reshape::with_settings;
use crate::pipeline::shards::name_shard;
use crate::pipeline::targets::name;
use crate::pipeline::targets::{StartMode, Tables, ToCapture, prepare_targets, tables, targets};
use crate::random::random_bits;
use crate::reason::StopReason;
use crate::schema::annotations;
use crate::schema::ident::QualifiedName;
use crate::sink::doris::claims::{Claimant, Ledger};
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::takeover::{Found, Hold, Marks, nothing_is_lost};
use crate::topology::{Cause, Destination, Failure, Policy, QuarantinedTarget, Topology};

/// What was found of them.
pub(crate) struct Layout {
    pub(crate) era: u32,
    pub(crate) marks: Option<Marks>,
    pub(crate) claims: Option<Arc<Ledger>>,
    pub(crate) tables: Vec<ToCapture>,
    /// Tables that are added while the stream goes on, and quarantined ones that the source has dropped.
    pub(crate) appeared: Vec<TableKey>,
    pub(crate) vanished: Vec<TableKey>,
    /// Tables that are not captured any more.
    pub(crate) forgotten: Vec<TableKey>,
    pub(crate) targets: Vec<StoredTarget>,
    /// Targets of the state that are none any more.
    pub(crate) gone: Vec<TargetNo>,
    /// Where each target stands.
    pub(crate) recovered: BTreeMap<TargetNo, TargetState>,
    pub(crate) pending: PendingChanges,
    /// The configuration with the shape settings of the last run, if they were other ones.
    pub(crate) former: Option<Config>,
}

/// Takes the pipeline over, settles its last epoch, and prepares the targets.
pub(crate) async fn lay_out<B: Backend>(
    known: &mut Known,
    options: &RunOptions,
    store: &mut Store<B>,
    (hold, told): (&mut Hold, &mut bool),
) -> Result<Layout, RunError> {
    let Known { control, facts, state, doris, config, .. } = known;
    let (past, parts_are_logged) = (known.past, known.parts_are_logged);
    let mut pending = pending_changes(store, state, past)?;
    let Tables { captured: tables, appeared, vanished, forgotten, unfit, notes } =
        tables(config, control, facts, state, &pending, past).await?;
    pending.notes.extend(notes);
    let targets = targets(config, &tables, facts, state, &pending, past)?;
    name_shards((config, facts.case), (state, past), &targets, &mut pending)?;
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.sink.0.as_str()).collect();
    if doris.is_some() && databases.len() > 1 {
        tracing::info!(
            databases = databases.len(),
            "the targets are in several Doris databases; commits are sent together, but are not atomic across databases"
        );
    }

    let replication_num = if let config::Sink::Doris(doris) = &config.sink { doris.replication_num } else { None };
    let (mut era, mut marks, found) = match doris {
        Some(client) => {
            let source = (&*facts, parts_are_logged);
            own(config, store, client, (state, &pending), (&tables, &targets, past), source, hold).await?
        }
        None => {
            if past == StartMode::Dropped && store.is_worn_out()? {
                store.renew(u64::from_be_bytes(random_bits()?))?;
            }
            (store.next_era()?, None, Found::default())
        }
    };
    // Read again: until the era was raised, a predecessor could still write its record.
    if let Some(now) = store.read()? {
        *state = now;
    }
    let topology = early_topology(config, facts.case, (state, &pending), &tables, &targets);
    topology.quarantined().iter().for_each(QuarantinedTarget::log);
    has_enough_targets(config, &topology, !appeared.is_empty() || !vanished.is_empty())?;
    let mut claims = match doris {
        Some(client) => {
            let claimant = Claimant { pipeline: state.pipeline, server: facts.server_uuid.clone(), case: facts.case };
            Some(Box::pin(StartClaims::resume((config, client, claimant), store, (state, past, era), &topology)).await?)
        }
        None => None,
    };
    let mut failed_targets = FailedTargets::new(topology, state);
    for (source, reason) in &unfit {
        for target in targets.iter().filter(|t| t.source == *source && t.quarantine.is_none()) {
            let failure = Failure { why: StopReason::TargetChanged, text: reason.clone(), cause: Cause::Source };
            failed_targets.add_for(target.target, failure)?;
        }
    }
    let mut recovered = match doris {
        // Every target is emptied: what is left of the last epoch is aborted before anything is loaded.
        _ if past == StartMode::Dropped => BTreeMap::new(),
        Some(client) => {
            let load_log = LoadLog::new(&config.state_dir).shared(store.lease());
            let owned = marks.as_ref().map(Marks::owned).unwrap_or_default();
            recover(
                (state, &pending),
                client,
                &load_log,
                &options.hooks,
                (replication_num, &owned),
                &mut failed_targets,
            )
            .await?
        }
        None => state.targets.iter().map(|t| (t.target, t.state.clone())).collect(),
    };
    let is_gone = |t: &&StoredTarget| {
        // Only a pipeline that drops its past may lose a route.
        forgotten.contains(&t.source) || past == StartMode::Dropped && !targets.iter().any(|now| now.target == t.target)
    };
    let gone: Vec<TargetNo> = state.targets.iter().filter(is_gone).map(|t| t.target).collect();
    recovered.retain(|target, _| !gone.contains(target));
    for target in &targets {
        let Some(state) = recovered.get_mut(&target.target) else { continue };
        let more = found.more.contains(&target.target);
        state.may_hold_more |= more;
        // Rows that are changed in part may be gone by now, and only the whole table has what they lack.
        let lacks = more && parts_are_logged && !tables.iter().any(|t| t.is_whole() && t.is_source_of(target));
        if lacks || found.emptied.contains(&target.target) {
            *state = restarted(target.mode, state, false);
        }
    }
    if let (true, Some(client)) = (store.was_emptied()?, &*doris) {
        nothing_is_lost(client, (&targets, &pending), &config.state_dir).await?;
    }
    failed_targets.recovered(&recovered);
    let unchanged = Unchanged::find(doris.as_deref(), store.remark(Remark::CheckedTargets), &tables, &targets).await;
    // The table of one that is about to be changed or emptied is looked at then.
    let is_left = |t: &StoredTarget| pending.altering.contains_key(&t.target) || pending.begins_empty(t);
    let left: BTreeSet<TargetNo> = targets.iter().filter(|t| is_left(t)).map(|t| t.target).collect();
    let is_due =
        |no| !(failed_targets.is_out(no) || left.contains(&no) || unchanged.has(no) && recovered.contains_key(&no));
    let mut due: Vec<StoredTarget> = targets.iter().filter(|t| is_due(t.target)).cloned().collect();
    let new = due.iter().filter(|t| doris.is_some() && !recovered.contains_key(&t.target));
    let new: Vec<(&str, &str)> = new.map(|t| (&*t.source.0, &*t.source.1)).collect();
    let annotations = annotations::read(control, &new, true)
        .await
        .map_err(|e| RunError::away(format!("cannot read the comments of the source's tables: {e}")))?;
    let stored = store.shaping()?.settings;
    let former =
        (past == StartMode::Kept && stored != *config.shaping()).then(|| with_settings(config, &stored)).transpose()?;
    // Stored targets still have the shape of the last run.
    let mut unfit_before = Vec::new();
    if let Some(former) = &former {
        let known: Vec<StoredTarget> = due.extract_if(.., |t| recovered.contains_key(&t.target)).collect();
        let sources: BTreeSet<(&str, &str)> = known.iter().map(|t| (&*t.source.0, &*t.source.1)).collect();
        let before = |t: &StoredTable| ToCapture::new(former, facts.case, t.clone(), &store.notes(name(&t.schema))?);
        let before = state.tables.iter().filter(|t| sources.contains(&name(&t.schema))).map(before);
        let before = before.collect::<Result<Vec<_>, _>>()?;
        unfit_before =
            prepare_targets(former, doris.as_deref(), (&before, &annotations), &known, &recovered, &mut pending)
                .await?
                .1;
    }
    let mut prepare = async || {
        prepare_targets(config, doris.as_deref(), (&tables, &annotations), &due, &recovered, &mut pending).await
    };
    let (floor, unfit) = match &mut claims {
        Some(claims) => Box::pin(claims.claim_and_prepare(config, prepare)).await?,
        None => prepare().await?,
    };
    let floor = floor.max(store.remark(Remark::LeastEra).unwrap_or(0));
    unfit
        .iter()
        .chain(&unfit_before)
        .try_for_each(|(no, reason)| failed_targets.add(*no, StopReason::TargetChanged, reason))?;
    unchanged
        .keep(doris.as_deref(), store, |no| former.is_none() && !failed_targets.is_out(no) && !left.contains(&no))
        .await?;
    era = era.max(floor);
    if let Some(marks) = &mut marks {
        era = if floor < era { era } else { marks.free(era) };
        let databases: BTreeSet<String> = targets.iter().map(|t| t.sink.0.clone()).collect();
        let unmarked = marks.go_on(store, era, &databases).await?;
        if !unmarked.is_empty() && !core::mem::replace(told, true) {
            tracing::warn!(
                databases = unmarked.iter().cloned().collect::<Vec<_>>().join(", "),
                "the Doris user cannot create or alter tables in these databases, so millstream cannot record which \
                 process owns the pipeline. A second process that uses a copy of the state directory is detected only \
                 at the next start, not while both run"
            );
        }
    }
    let claims = claims.map(|claims| claims.into_ledger(era));
    recovered.retain(|no, _| !failed_targets.is_out(*no));
    let targets = targets.into_iter().filter(|t| !failed_targets.is_out(t.target)).collect();
    failed_targets.persist(store, era)?;
    Ok(Layout { era, marks, claims, tables, appeared, vanished, forgotten, targets, gone, recovered, pending, former })
}

/// Notes the shard name of each target of a merged table. One that has changed is refused.
fn name_shards(
    config: (&Config, NameCase),
    (state, past): (&StoredState, StartMode),
    targets: &[StoredTarget],
    pending: &mut PendingChanges,
) -> Result<(), RunError> {
    let stored: BTreeSet<TargetNo> = state.targets.iter().map(|target| target.target).collect();
    for StoredTarget { target, source, sink, .. } in targets {
        let sink = &(sink.0.clone(), pending.beside.get(target).unwrap_or(&sink.1).clone());
        let request = pending.requests.get(&QualifiedName::from(source));
        let empties = past == StartMode::Dropped || request.is_some_and(|request| request.truncate);
        let mut notes = pending.notes(&source.0, &source.1);
        let before = notes.shards.clone();
        name_shard(config, (source, sink), (stored.contains(target), empties), &mut notes)
            .map_err(|why| StopReason::TargetChanged.refused(why))?;
        if notes.shards != before {
            pending.notes.insert(source.clone(), notes);
        }
    }
    Ok(())
}

/// The topology as it will be once the start has stored its tables and targets.
pub(super) fn early_topology(
    config: &Config,
    case: NameCase,
    (state, pending): (&StoredState, &PendingChanges),
    tables: &[ToCapture],
    targets: &[StoredTarget],
) -> Topology {
    let state = StoredState {
        tables: tables.iter().map(ToCapture::stored).collect(),
        targets: targets.to_vec(),
        ..state.clone()
    };
    restore(config, case, Rules::NONE_BROKEN, (&state, pending))
}

pub(super) fn restore(
    config: &Config,
    case: NameCase,
    rules: Rules,
    stored: (&StoredState, &PendingChanges),
) -> Topology {
    let wants = |name: &QualifiedName| config.source.tables.captures(&name.database, &name.table, case);
    Topology::restore(Policy::of(config, case, rules), stored, &wants, fastrand::Rng::new())
}

/// A run needs something to do, and all targets of an atomic database. `has_news`: tables have appeared or vanished.
pub(super) fn has_enough_targets(config: &Config, topology: &Topology, has_news: bool) -> Result<(), RunError> {
    let Some(Destination { name, .. }) = topology.indispensable(has_news) else { return Ok(()) };
    let why = if config.sink.is_atomic(&name.database) {
        format!("{name} is quarantined, and the atomic database {} needs all of its tables", name.database)
    } else {
        "every target is quarantined".to_owned()
    };
    Err(StopReason::Quarantined
        .refused(format!("{why}: run the `millstream resync` command that `millstream status` shows")))
}

/// What is under way for tables and targets. A pipeline that begins again gives all of that up.
fn pending_changes<B: Backend>(
    store: &mut Store<B>,
    state: &mut StoredState,
    past: StartMode,
) -> Result<PendingChanges, RunError> {
    let mut is_changed = store.adopt_orphans(state)?;
    if past == StartMode::Dropped {
        store.forget_statements(state.era)?;
        let PendingChanges { altering, beside, .. } = store.pending_changes()?;
        for target in altering.keys().chain(beside.keys()) {
            store.give_up_change(state.era, *target)?;
            is_changed = true;
        }
    }
    if is_changed && let Some(now) = store.read()? {
        *state = now;
    }
    Ok(store.pending_changes()?)
}
