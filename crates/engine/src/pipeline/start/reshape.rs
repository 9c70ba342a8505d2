//! Applies changed shape settings at a start, as if they were a schema change at the position of the last checkpoint.
//!
//! The order of the writes matters. The last checkpoint is settled first, or a restart would recover it over the
//! targets' new positions. One write then stores the settings with every target's steps. New tables and targets come
//! last, because they never had the old shape.

use std::collections::BTreeMap;

use crate::checkpoint::{Backend, Quarantine, Renewal, Store, Sweep, TableNotes, TableWrite, first_number};
use crate::config::{Config, NameCase};
use crate::delivery::{TableMode, TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::mutants::Rules;
use crate::pipeline::quarantine::{FailedTargets, unix_seconds};
use crate::pipeline::reshape::{self, Reshaped};
use crate::pipeline::start::layout::restore;
use crate::reason::StopReason;
use crate::sink::evolve::plan::{Plan, Read};
use crate::topology::{AllCommitted, MUST_EMPTY, TableEvent, TargetPlan, impossible};

const CAUSE: &str = "a change of the configuration";

/// Plans and stores the change from `old` to `new`. `recovered` has the positions of the stored targets that get rows,
/// before and afterwards.
pub(super) fn apply<B: Backend>(
    [old, new]: [&Config; 2],
    case: NameCase,
    (store, era): (&mut Store<B>, u32),
    stream: &TargetOffset,
    recovered: &mut BTreeMap<TargetNo, TargetState>,
) -> Result<(), RunError> {
    store.settle(era, stream, &Vec::from_iter(recovered.clone()))?;
    let (state, mut pending) =
        (store.read()?.ok_or_else(|| impossible("the state is gone"))?, store.pending_changes()?);
    let tables = reshape::plan([old, new], case, &state, &pending)?;
    for (table, targets) in &tables {
        // An automatic retry would load the new shape without the checks that it has had here.
        let notes = pending.notes.entry((table.schema.database.clone(), table.schema.table.clone())).or_default();
        notes.retries.retain(|retry| !targets.iter().any(|target| target.no == retry.target && target.plan.is_none()));
    }
    let mut targets = FailedTargets::new(restore(new, case, Rules::NONE_BROKEN, (&state, &pending)), &state);
    let proof = AllCommitted::when(state.record.as_ref().is_none_or(|record| record.committed));
    let proof = proof.ok_or_else(|| impossible("the last checkpoint is not settled"))?;
    for (table, changed) in tables {
        let mut notes = pending.notes(&table.schema.database, &table.schema.table);
        note(&mut notes, &changed);
        let plans =
            changed.into_iter().filter_map(|target| Some((target.no, place(target, era, recovered)?))).collect();
        let (table, notes, statement) = (Box::new(table.clone()), Box::new(notes), CAUSE.to_owned());
        targets.apply(TableEvent::Changed { proof, table, notes, statement, plans })?;
    }
    recovered.retain(|no, _| !targets.is_out(*no));
    let mut writes = targets.into_writes();
    writes.extend(pending.renewals.into_iter().filter_map(|renewal| end_histories([old, new], case, renewal)));
    Ok(store.reshape(era, new.shaping(), &writes)?)
}

fn note(notes: &mut TableNotes, changed: &[Reshaped]) {
    let mut done = Vec::new();
    for target in changed {
        notes.supersede(target.columns.iter().cloned());
        notes.keeps_rows |= target.ends_marks;
        notes.add_renames(target.renames.iter().cloned());
        let Some(Ok(plan)) = &target.plan else { continue };
        tracing::warn!(table = %target.name, "the configuration has changed: this target {}", plan.done);
        notes.kept_mut(target.mode).clone_from(&plan.kept);

        done.push(format!("{} {}", target.name, plan.done));
    }
    if !done.is_empty() {
        notes.last = Some(format!("after {CAUSE}: {}", done.join(", and ")));
    }
}

/// The plan of a target that has something to do, with its new position.
fn place(
    target: Reshaped,
    era: u32,
    recovered: &mut BTreeMap<TargetNo, TargetState>,
) -> Option<Result<TargetPlan, String>> {
    let (plan, sweep) = match target.plan? {
        Ok(plan) => (Plan { steps: plan.steps, read: plan.read, done: "" }, plan.sweep),
        Err(why) => return Some(Err(why)),
    };
    let state = recovered.get_mut(&target.no).filter(|_| !plan.is_idle())?;
    *state = plan.state(target.mode, state.clone());
    let sweep = sweep.then(|| Sweep::before(first_number(era), true));
    Some(Ok(TargetPlan { state: state.clone(), reread: plan.read != Read::No, steps: plan.steps, sweep }))
}

/// The history of a table that is not captured at present would continue when the table returns. Without a schema its
/// shapes cannot be compared, so any change of its settings stops it.
fn end_histories([old, new]: [&Config; 2], case: NameCase, mut renewal: Renewal) -> Option<TableWrite> {
    let settings = |config: &Config| config.shaping().of_table(&renewal.database, &renewal.table, case);
    if settings(old) == settings(new) {
        return None;
    }
    for section in old.shapes().of_table((&renewal.database, &renewal.table), case) {
        // A rebuild must not take these for columns that a user has added.
        let renamed = section.rename.iter().flat_map(|(from, to)| [from, to]);
        renewal.notes.supersede(renamed.chain(section.columns.iter().map(|(name, _)| name)).cloned());
    }
    for target in renewal.detached.iter_mut().filter(|t| t.mode == TableMode::Append && t.quarantine.is_none()) {
        let text = format!("{}.{} has a history from before {CAUSE}, {MUST_EMPTY}", target.sink.0, target.sink.1);
        let reason = StopReason::Statement.marked(&text);
        target.quarantine = Some(Quarantine { at: target.at.clone(), reason, since: unix_seconds() });
    }
    Some(TableWrite::Released { renewal: Box::new(renewal), leftovers: Vec::new() })
}
