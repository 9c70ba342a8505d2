//! Applies changed shape settings at startup, as if they were a schema change at the position of the last checkpoint.

use std::collections::BTreeMap;

use millstream_doris_sink::Mode;

use super::executor::Executor;
use super::identify::Known;
use crate::checkpoint::{
    Altering, DetachedTable, Doubt, DoubtCause, DynStore, Marker, Quarantine, Step, Sweep, TableNotes, TableWrite,
    Trigger, first_number,
};
use crate::clock::unix_seconds;
use crate::config::{Config, NameCase, Sink};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::offset::XaCheckpoint;
use crate::planner::TableSpec;
use crate::planner::consent::outdated_requests;
use crate::planner::exposure::newly_hidden;
use crate::planner::reshape::{Reshaped, former, settings_differ};
use crate::reason::StopReason;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::DELETED_AT;
use crate::sink::evolve::plan::{Plan, Read};
use crate::sink::mapping::shaper::now;
use crate::text::some_of;
use crate::topology::{AllCommitted, Outcome, TableEvent, TargetPlan, impossible};

const CAUSE: &str = "a change of the configuration";

/// Passes the shape changes to the topology. The last checkpoint must already be marked as committed. `recovered` holds
/// the positions of the targets that receive rows, and is updated. `xa` is the XA state at the start position.
pub(super) fn apply(
    tables: Vec<(&TableSpec, Vec<Reshaped>)>,
    era: u32,
    xa: &XaCheckpoint,
    executor: &mut Executor,
    recovered: &mut BTreeMap<TargetNo, TargetState>,
) -> Result<(), RunError> {
    let proof = AllCommitted::when(true).ok_or_else(|| impossible("the last checkpoint is not settled"))?;
    for (table, changed) in tables {
        for target in changed.iter().filter(|target| target.plan.is_none()) {
            executor.apply(TableEvent::CannotResume(target.no, "its settings have changed".to_owned()))?;
            if !target.allows_retry {
                executor.apply(TableEvent::RetryCancelled(target.no))?;
            }
        }

        for target in changed.iter().filter(|target| matches!(target.plan, Some(Err(_)))) {
            executor.prepare_for_undo(target.no, xa, target.old_definition);
        }
        let restored = Vec::from_iter(changed.iter().filter(|target| target.is_undo).map(|target| target.no));

        let mut notes = executor.topology().source(&QualifiedName::of(&table.schema))?.notes.clone();
        let affected = note(&mut notes, &changed);
        let plans =
            changed.into_iter().filter_map(|target| Some((target.no, place(target, era, recovered)?))).collect();

        let name = QualifiedName::of(&table.schema);
        let table = Box::new(table.stored());
        let notes = Box::new(notes);
        let statement = CAUSE.to_owned();
        executor.apply(TableEvent::Changed { proof, table, notes, statement, plans })?;
        if !affected.is_empty() {
            let text = format!("{CAUSE} affected {}", affected.join(", and "));
            executor.add_notice(Notice::new(NoticeKind::SchemaChange, text).of_table(&name));
        }
        for no in restored {
            executor.apply(TableEvent::SettingsRestored(no))?;
        }

        // A feed has no snapshot to take, and a new one starts at the position of its target.
        for (no, destination) in executor.topology().targets_of(executor.topology().source(&name)?) {
            let Some(feed) = destination.feed() else { continue };
            let Some(state) = recovered.get(&no).cloned() else { continue };
            recovered.entry(feed).or_insert(state).done = vec![KeyRange::default()];
        }
    }
    Ok(())
}

/// Cancels the pending resyncs that would lift more protection than was lifted when they were requested. Their targets
/// then stop, as after any removal of a mask. Returns the reasons.
///
/// # Errors
/// The sink is JSON Lines, whose tables can only be resynced together.
pub(super) fn cancel_outdated_requests(known: &Known, store: &mut DynStore<'_>) -> Result<Vec<String>, RunError> {
    let Known { config, facts, state, .. } = known;
    let outdated = outdated_requests(config, facts.case, state, store)?;

    let mut reasons = Vec::new();
    for (table, columns) in &outdated {
        let columns = some_of(&Vec::from_iter(columns.iter().cloned()));
        reasons.push(format!(
            "the resync of {table} was requested while the configuration masked or excluded {columns}. Restore that \
             setting, or confirm its removal with another resync"
        ));
    }

    if reasons.is_empty() {
        return Ok(reasons);
    }
    if !matches!(config.sink, Sink::Doris(_)) {
        return Err(StopReason::TargetChanged.refused(reasons.join("\n")));
    }
    store.write_table(state.era, &TableWrite::RequestsDone(outdated.into_keys().collect()))?;
    Ok(reasons)
}

/// Gives up the layout copies of tables whose settings have changed, and requests them again.
pub(super) fn restart_layout_copies(
    config: &Config,
    case: NameCase,
    store: &DynStore<'_>,
    executor: &mut Executor,
) -> Result<(), RunError> {
    let is_copy = |change: &Altering| change.trigger == Trigger::Layout && change.step() != Some(&Step::Replace);
    let copied = executor.topology().changing().filter(|(_, it)| it.altering().is_some_and(is_copy));
    for no in Vec::from_iter(copied.map(|(no, _)| no)) {
        let name = executor.topology().source_of(no)?.clone();
        if former(config, store)?.is_some_and(|old| settings_differ([&old, config], case, &name)) {
            let mut request = executor.topology().request(&name);
            request.layout = true;
            executor.apply(TableEvent::StepEnded(
                no,
                Outcome::Refused("its settings have changed; the copy starts again".to_owned()),
            ))?;
            executor.apply(TableEvent::ResyncRequested(vec![(name, request)]))?;
        }
    }
    Ok(())
}

/// Records the changes in `notes`. Returns the affected targets, each with what has changed.
fn note(notes: &mut TableNotes, changed: &[Reshaped]) -> Vec<String> {
    let mut done = Vec::new();
    for target in changed {
        if target.is_undo {
            let record = notes.target_mut(&target.name);
            record.is_outdated = false;
            record.is_unmasked = false;
            continue;
        }

        notes.supersede(target.columns.iter().cloned());
        notes.add_renames(target.renames.iter().cloned());

        let record = notes.target_mut(&target.name);
        record.is_outdated |= target.is_outdated;
        record.is_unmasked |= !target.unmasked.is_empty();
        if target.mode.is_history() && target.loses_key {
            record.comparison.raise(Doubt::new(DoubtCause::Settings));
        }

        let Some(Ok(plan)) = &target.plan else { continue };
        tracing::warn!(table = %target.name, "the configuration has changed: this target {} (changed: {})", plan.action, plan.changed);
        record.kept.of_mut(target.mode).clone_from(&plan.kept);
        let computed = target.removed.iter().filter(|column| column.source.is_none());
        notes.kept_computed.extend(computed.map(|column| column.name.clone()));
        if target.mode.is_history() && plan.changes_rows {
            notes.doubt(&target.name, DoubtCause::Settings);
        }
        done.push(format!("{} ({})", target.name, plan.changed));
    }

    let kept = notes.all_kept();
    notes.kept_computed.retain(|column| has_column_name(column, &kept));
    notes.kept_computed.sort_unstable();
    notes.kept_computed.dedup();

    notes.was_altered |= !done.is_empty();
    done
}

/// Returns a target's plan, and updates its position in `recovered`. `None` if the target needs no work.
fn place(
    target: Reshaped,
    era: u32,
    recovered: &mut BTreeMap<TargetNo, TargetState>,
) -> Option<Result<TargetPlan, String>> {
    let (mut plan, sweep) = match target.plan? {
        Ok(plan) => (Plan { fits: target.fits, ..Plan::new(plan.steps, plan.read) }, plan.sweep),
        Err(why) => return Some(Err(why)),
    };

    if target.mode.is_history() && plan.read == Read::Refill {
        plan.steps.push(Step::Mark(Marker { sequence: first_number(era).saturating_sub(1), time: now() }));
        plan.gets_every_change = true;
    }

    let state = recovered.get_mut(&target.no).filter(|_| !plan.is_idle())?;
    *state = plan.state(target.mode, state.clone());
    let sweep = sweep.then(|| Sweep::after_reshape(first_number(era)));
    Some(Ok(TargetPlan {
        state: state.clone(),
        reread: plan.read != Read::No,
        steps: plan.steps,
        sweep,
        gains_key: false,
        fits: plan.fits,
    }))
}

/// Quarantines the append targets of a currently uncaptured table if its shape settings have changed. They would
/// otherwise continue when the table is captured again. Shapes cannot be compared without a schema, so any change
/// counts.
pub(super) fn end_histories(
    [old, new]: [&Config; 2],
    case: NameCase,
    renewal: &DetachedTable,
) -> Option<DetachedTable> {
    if !settings_differ([old, new], case, &renewal.name) {
        return None;
    }

    let mut renewal = renewal.clone();
    for sink in &renewal.targets {
        renewal.notes.target_mut(sink).is_outdated = true;
    }
    for section in old.shapes().of_table(&renewal.name, case) {
        // A rebuild must not mistake renamed or computed columns for columns that a user has added.
        let renamed = section.rename.iter().flat_map(|(from, to)| [from, to]);
        renewal.notes.supersede(renamed.chain(section.columns.iter().map(|(name, _)| name)).cloned());
    }

    // The column with the deletion time stays when `keep_deleted` is removed.
    let [kept, keeps] = [old, new].map(|config| config.keeps_deleted(&renewal.name, case));
    if kept != keeps {
        for sink in &renewal.targets {
            let is_history = renewal.detached(sink).is_some_and(|target| target.mode.is_history());
            let columns = renewal.notes.target_mut(sink).kept.of_mut(Mode::Upsert);
            columns.retain(|name| name != DELETED_AT);
            if kept && !is_history {
                columns.push(DELETED_AT.to_owned());
            }
        }
    }

    let is_unmasked = !newly_hidden([new, old], case, &renewal.name, &renewal.notes, &renewal.columns).is_empty();
    for sink in &renewal.targets {
        renewal.notes.target_mut(sink).is_unmasked |= is_unmasked;
    }

    for target in renewal.detached.iter_mut().filter(|t| (is_unmasked || t.mode.is_history()) && t.quarantine.is_none())
    {
        let what =
            if is_unmasked { "would get a hidden column in clear text since" } else { "has a history from before" };
        let text = format!("{}.{} {what} {CAUSE}", target.sink.database, target.sink.table);
        let reason = StopReason::Statement.marked(&text);
        target.quarantine = Some(Quarantine { at: target.at.clone(), reason, since: unix_seconds() });
    }
    Some(renewal)
}
