//! The tables and targets of a run: whose they are, and where each stands.

use std::collections::{BTreeMap, BTreeSet};

use crate::checkpoint::PendingChanges;
use crate::pipeline::add_table::TableKey;
use crate::pipeline::start::identify::Known;
use crate::pipeline::start::owner::own;
use crate::pipeline::start::recover::recover;
use crate::pipeline::start::unchanged::Unchanged;

use crate::checkpoint::{Backend, Remark, ResyncRequest, Step, Store, StoredState, StoredTarget, restarted};
use crate::config::{self};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::metrics::Quarantined;
use crate::pipeline::RunOptions;
use crate::pipeline::quarantine::{FailedTargets, gone_and_requested};
use crate::pipeline::targets::{StartMode, Tables, ToCapture, prepare_targets, tables, targets};
use crate::random::random_bits;
use crate::reason::StopReason;
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::takeover::{Found, Hold, Marks, nothing_is_lost};

/// What was found of them.
pub(crate) struct Layout {
    pub(crate) era: u32,
    pub(crate) marks: Option<Marks>,
    pub(crate) tables: Vec<ToCapture>,
    /// Tables that are added while the stream goes on.
    pub(crate) appeared: Vec<TableKey>,
    /// Tables that are not captured any more.
    pub(crate) forgotten: Vec<TableKey>,
    /// Those of them that come again, into emptied targets.
    pub(crate) renewed: Vec<TableKey>,
    pub(crate) targets: Vec<StoredTarget>,
    /// Targets of the state that are none any more.
    pub(crate) gone: Vec<TargetNo>,
    /// Where each target stands.
    pub(crate) recovered: BTreeMap<TargetNo, TargetState>,
    pub(crate) pending: PendingChanges,
    pub(crate) quarantined: Vec<Quarantined>,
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
    let mut pending = changes_that_go_on(store, state, past)?;
    let Tables { captured: tables, appeared, forgotten, renewed, unfit, notes } =
        tables(config, control, facts, state, &pending, past).await?;
    pending.notes.extend(notes);
    let targets = targets(config, &tables, facts, state, &pending, past)?;
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.sink.0.as_str()).collect();
    if doris.is_some() && databases.len() > 1 {
        tracing::info!(
            databases = databases.len(),
            "the targets lie in several Doris databases: commits are issued together, but Doris cannot make them atomic \
             across databases"
        );
    }

    let replication_num = if let config::Sink::Doris(doris) = &config.sink { doris.replication_num } else { None };
    let (mut era, mut marks, found) = match doris {
        Some(client) => {
            let source = (&*facts, parts_are_logged);
            own(config, store, client, state, (&tables, &targets, past), source, hold).await?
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
    let targets = release_from_quarantine(store, era, state, targets)?;
    let mut poisoned = FailedTargets::new(&config.sink, config.sink.on_poison(), &targets);
    for (source, reason) in &unfit {
        for target in targets.iter().filter(|t| t.source == *source && t.quarantine.is_none()) {
            poisoned.add(target.target, StopReason::TargetChanged, reason)?;
        }
    }
    let mut recovered = match doris {
        // Every target is emptied: what is left of the last epoch is aborted before anything is loaded.
        _ if past == StartMode::Dropped => BTreeMap::new(),
        Some(client) => {
            let spill = LoadLog::new(&config.state_dir).shared(store.lease());
            let owned = marks.as_ref().map(Marks::owned).unwrap_or_default();
            recover(state, client, &spill, &options.hooks, (replication_num, &owned), &mut poisoned).await?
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
        nothing_is_lost(client, &targets, &config.state_dir).await?;
    }
    let emptied = |t: &&StoredTarget| {
        let asked = |r: &ResyncRequest| r.truncate && r.database == t.source.0 && r.table == t.source.1;
        (t.emptying || state.resync.iter().any(asked)) && pending.notes(&t.source.0, &t.source.1).history_end.is_none()
    };
    pending.remade = targets.iter().filter(emptied).map(|t| t.target).collect();
    if let Some(client) = &*doris {
        pending.remade.extend(gone_and_requested(client, &targets, &state.resync).await?);
    }
    let unchanged = Unchanged::find(doris.as_deref(), store.remark(Remark::CheckedTargets), &tables, &targets).await;
    let is_ready = |no| unchanged.has(no) && recovered.contains_key(&no) && !pending.remade.contains(&no);
    let others: Vec<StoredTarget> = targets.iter().filter(|t| !is_ready(t.target)).cloned().collect();
    let floor =
        prepare_targets(config, doris.as_deref(), &tables, &others, &recovered, &mut pending, &mut poisoned).await?;
    unchanged.keep(doris.as_deref(), store, |no| !poisoned.is_out(no) && !pending.altering.contains_key(&no)).await?;
    era = era.max(floor);
    if let Some(marks) = &mut marks {
        era = if floor < era { era } else { marks.free(era) };
        let databases: BTreeSet<String> = targets.iter().map(|t| t.sink.0.clone()).collect();
        let unmarked = marks.go_on(store, era, &databases).await?;
        if !unmarked.is_empty() && !core::mem::replace(told, true) {
            tracing::warn!(
                databases = unmarked.iter().cloned().collect::<Vec<_>>().join(", "),
                "this account may not create or alter tables there, so no mark says who owns the pipeline: another engine on a copy of \
                 the state directory is found by its rows, at the next start, and not while both run"
            );
        }
    }
    // What was left out before, and what has to be left out now.
    let targets = poisoned.leave_out(store, era, state, targets, &mut recovered)?;
    let quarantined: Vec<Quarantined> = targets.iter().filter_map(Quarantined::of).collect();
    quarantined.iter().for_each(Quarantined::log);
    if let Some(out) = targets.iter().find(|t| t.quarantine.is_some() && config.sink.is_atomic(&t.sink.0)) {
        return Err(StopReason::Quarantined.refused(format!(
            "{0}.{1} is quarantined, and {0} is atomic, which needs all of its tables: heal it with `millstream resync`, or \
             remove atomic = true",
            out.sink.0, out.sink.1
        )));
    }
    Ok(Layout { era, marks, tables, appeared, forgotten, renewed, targets, gone, recovered, pending, quarantined })
}

/// What is under way since tables have changed, without the changes of targets that are to be emptied and made anew.
fn changes_that_go_on<B: Backend>(
    store: &mut Store<B>,
    state: &mut StoredState,
    past: StartMode,
) -> Result<PendingChanges, RunError> {
    if past == StartMode::Dropped {
        store.forget_statements(state.era)?;
    }
    let pending = store.pending_changes()?;
    let is_given_up = |t: &&StoredTarget| {
        let asked = |r: &ResyncRequest| r.truncate && r.database == t.source.0 && r.table == t.source.1;
        // The last record may have loads of a table that is about to take its place.
        pending.altering.get(&t.target).is_some_and(|change| !change.steps.contains(&Step::Replace))
            && state.resync.iter().any(asked)
    };
    let given_up: Vec<TargetNo> = state.targets.iter().filter(is_given_up).map(|t| t.target).collect();
    if given_up.is_empty() {
        return Ok(pending);
    }
    given_up.into_iter().try_for_each(|target| store.give_up_change(state.era, target))?;
    if let Some(now) = store.read()? {
        *state = now;
    }
    Ok(store.pending_changes()?)
}

/// Takes targets back that were left out, where their table is to be read again: as targets of which nothing is Done.
fn release_from_quarantine<B: Backend>(
    store: &mut Store<B>,
    era: u32,
    state: &mut StoredState,
    mut targets: Vec<StoredTarget>,
) -> Result<Vec<StoredTarget>, RunError> {
    let mut back = Vec::new();
    for target in targets.iter_mut().filter(|t| t.quarantine.is_some()) {
        let request = state.resync.iter().find(|r| r.database == target.source.0 && r.table == target.source.1);
        let Some(request) = request else { continue };
        // Where it stood is far behind, and means nothing without its ranges.
        target.state = restarted(target.mode, &TargetState::default(), request.truncate);
        target.quarantine = None;
        target.emptying = request.truncate;
        back.push((target.target, target.state.clone(), target.emptying));
        tracing::info!(table = format!("{}.{}", target.sink.0, target.sink.1), "taken back from quarantine");
    }
    if back.is_empty() {
        return Ok(targets);
    }
    // The request stays until every target of the table is read again.
    store.begin_again(era, &back, &[])?;
    if let Some(now) = store.read()? {
        *state = now;
    }
    Ok(targets)
}
