//! Carries out the steps that the migration of a state leaves to a start. Each removes itself from the state.

use std::collections::BTreeMap;

use super::continuity::Stored;
use super::executor::Executor;
use super::identify::Known;
use super::layout::Layout;
use crate::checkpoint::migrate::UpgradeStep;
use crate::checkpoint::migrate::verification::{self, CountedDifference};
use crate::checkpoint::{DynStore, Found, Remedy, first_number};
use crate::config::Drops;
use crate::dispatch::verify::QUEUES;
use crate::error::RunError;
use crate::offset::{SourceOffset, TargetOffset, XaCheckpoint};
use crate::pipeline::tables::departures::Departure;
use crate::planner::StartMode;
use crate::reason::StopReason;
use crate::topology::{Compared, ComparedAs, TableEvent};
use crate::verify::files;

/// Moves a rewound stream back to its head. Returns whether startup must be repeated.
pub(super) fn end_replay(
    known: &Known,
    layout: &Layout,
    store: &mut DynStore<'_>,
    begin: &SourceOffset,
) -> Result<bool, RunError> {
    let Some(mut head) = store.replay_head()? else { return Ok(false) };

    if !begin.is_superset(&head.offset) || !known.state.stream.passed.is_superset(&head.offset) {
        let Stored { positions: mut to, parked, .. } = Stored::read(store, &known.state, begin, &layout.recovered)?;
        // Targets that were added during the replay have no position of their own, and start at the head.
        for state in to.targets.values_mut() {
            state.ahead.take_if(|at| !at.passed.is_superset(&head.offset));
        }
        to.targets.extend(parked);
        to.stream = TargetOffset::boundary(begin.clone());
        to.stream.passed.union(&head.offset);
        head.history.gtids.append(&mut to.history.gtids);
        let read_from = head.xa.read_from.or_else(|| (!head.offset.is_superset(begin)).then_some(head.offset));
        to.xa = XaCheckpoint { read_from, ..head.xa };
        to.history = head.history;
        to.notes = BTreeMap::new();
        store.relocate(layout.era, &to)?;
    }

    store.finish_step(layout.era, UpgradeStep::EndReplay)?;
    Ok(true)
}

/// Forgets the head of a rewound stream, because this start does not continue from the stored position.
pub(super) fn abandon_replay(era: u32, store: &mut DynStore<'_>) -> Result<(), RunError> {
    Ok(store.finish_step(era, UpgradeStep::EndReplay)?)
}

/// Carries out the steps that remain once the start has stored its tables.
pub(super) fn finish(known: &Known, layout: &mut Layout, store: &mut DynStore<'_>) -> Result<(), RunError> {
    store.finish_step(layout.era, UpgradeStep::NoteClearText)?;

    if store.is_due(UpgradeStep::AnnounceSchemaChanges)? && known.past == StartMode::Kept {
        tracing::info!(
            "schema changes are now applied to the targets. To stop at a schema change as before, set schema.changes \
             = \"stop\""
        );
    }
    store.finish_step(layout.era, UpgradeStep::AnnounceSchemaChanges)?;

    remove_dropped_tables(known, layout, store)?;

    if store.is_due(UpgradeStep::ConvertVerification)? {
        convert_verification(known, &mut layout.executor, store)?;
    }
    Ok(store.finish_step(layout.era, UpgradeStep::ConvertVerification)?)
}

/// Applies a new choice of `drops` to the tables that were dropped without one.
fn remove_dropped_tables(known: &Known, layout: &mut Layout, store: &mut DynStore<'_>) -> Result<(), RunError> {
    let case = known.facts.case;
    let waiting = layout.survey.pending.detached.iter().filter(|table| table.gone && table.notes.awaits_choice);
    for name in Vec::from_iter(waiting.map(|table| table.name.clone())) {
        let topology = layout.executor.topology();
        let policy = topology.schema_policy(&name);
        let Some(mut table) = store.detached_table(&name.database, &name.table)? else { continue };
        if !policy.names_drops || topology.find(&name).is_some() {
            continue;
        }

        if policy.drops != Drops::Follow && known.doris.is_some() {
            let mut removals = Departure::after_choice(&known.config, case, &table, first_number(layout.era));
            removals.retain(|removal| !topology.is_written(&removal.table, removal.shard.as_deref()));
            layout.executor.apply(TableEvent::RemovalsPlanned(removals))?;
        }
        table.notes.awaits_choice = false;
        layout.executor.apply(TableEvent::RenewalChanged(Box::new(table)))?;
        layout.executor.persist(store)?;
    }
    Ok(())
}

fn convert_verification(known: &Known, executor: &mut Executor, store: &mut DynStore<'_>) -> Result<(), RunError> {
    // The verifier reports a file that cannot be read.
    let dir = &known.config.state_dir;
    let Ok(text) = std::fs::read(files::path(dir, files::SWEEPS)) else { return Ok(()) };
    let Ok(mut file) = serde_json::from_slice(&text) else { return Ok(()) };

    for difference in verification::convert(&mut file, QUEUES) {
        if let Some(event) = event_of(&difference, executor) {
            executor.apply(event)?;
        }
    }

    // The state must have the differences before the file loses them.
    executor.persist(store)?;
    store.flush()?;
    files::replace(dir, files::SWEEPS, file.to_string().as_bytes())
        .map_err(|e| StopReason::StateDirectory.stopped(e.to_string()))
}

/// The event that opens a difference, unless its target is gone.
fn event_of(difference: &CountedDifference, executor: &Executor) -> Option<TableEvent> {
    let topology = executor.topology();
    let (_, source) = topology.sources().find(|(name, _)| name.to_string() == difference.table)?;
    let (no, target) = topology.targets_of(source).find(|(_, it)| it.name.to_string() == difference.target)?;

    let found = Found {
        count: difference.keys,
        is_partial: false,
        keys: Vec::new(),
        hashes: Vec::new(),
        has_extra_rows: false,
        remedy: if target.mode.is_history() { Remedy::NewHistory } else { Remedy::Repair },
        range: None,
    };
    let compared =
        Compared { difference: None, doubt: None, result: ComparedAs::Differs(found), histories: Vec::new() };
    Some(TableEvent::Compared(no, Box::new(compared)))
}
