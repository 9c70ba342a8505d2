//! Releases a table that was dropped, renamed or replaced, when a cursor reaches that statement or never will.

use std::sync::Arc;

use super::Core;
use crate::checkpoint::parking::Departed;
use crate::checkpoint::{DetachedTable, GapCause, Marker, TableNotes, Trigger};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::{Notice, NoticeKind};
use crate::pipeline::tables::add_table::TablePreparer;
use crate::pipeline::tables::departures::{Departure, Fate};
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::mapping::shaper::now;
use crate::topology::{AllCommitted, SourceTable, TableEvent};

impl Core<'_> {
    /// Applies the stored statement of one table whose catch-up was abandoned.
    pub(crate) fn apply_departure(&mut self, proof: AllCommitted) -> Result<(), RunError> {
        let topology = self.dispatcher.topology();
        let delivery = self.dispatcher.delivery();
        // A load that is shared with other shards may still have rows of the table.
        let late = delivery.late_lanes();
        let is_late =
            |table: &QualifiedName| topology.shards_of(table).any(|(no, _)| late.contains(&delivery.lane(no)));

        let due = topology
            .due_departures()
            .find(|(name, _)| !topology.upserts_of(name).iter().any(|(_, table, _)| is_late(table)));
        let Some((name, departed)) = due.map(|(name, departed)| (name.clone(), departed.clone())) else {
            return Ok(());
        };

        let is_gone = true;
        self.depart(&name, &departed, is_gone, proof)
    }

    /// `seen` is what the statement itself does. Unless the table is `gone`, the statement gives its name to another one.
    pub(super) fn depart(
        &mut self,
        name: &QualifiedName,
        seen: &Departed,
        gone: bool,
        proof: AllCommitted,
    ) -> Result<(), RunError> {
        // A stored departure waits until the user has accepted the missing changes.
        let topology = self.dispatcher.topology();
        if seen.is_dropped && topology.heir_lacks_changes(name) && topology.departure(name).is_none() {
            return self.apply(TableEvent::Departed(name.clone(), Box::new(seen.clone())));
        }

        let preparer = Arc::clone(&self.preparer);
        let TablePreparer { config, case, .. } = &*preparer;
        let sequence = self.dispatcher.outputs_mut().next_seq()?;
        let dispatcher = &self.dispatcher;
        let is_continued = seen.name.as_ref().is_some_and(|new| dispatcher.topology().will_heir_catch_up(name, new));
        let departed = if is_continued { seen } else { dispatcher.topology().departure(name).unwrap_or(seen) }.clone();
        let renamed = departed.name.as_ref().filter(|new| *new != name && dispatcher.wants(&new.database, &new.table));
        let is_dropped = departed.is_dropped && departed.name.as_ref().is_none_or(|new| new == name);
        let fate = match (is_dropped, gone) {
            (true, true) => Fate::Dropped,
            (true, false) => Fate::Replaced,
            (false, true) => Fate::Renamed(renamed),
            (false, false) => Fate::Swapped(renamed),
        };
        let statement = seen.statement.clone();

        let mut departure = Departure::plan(config, *case, dispatcher.topology(), name, fate, sequence, |no, table| {
            let lane =
                dispatcher.target_by_number(no).map_or_else(|| dispatcher.delivery().lane(no), AttachedTarget::lane);
            self.sink.last_label(lane).or_else(|| self.inherited.last_loads.of(table))
        });

        let mut heir = departure.inheritance(config, *case, self.store, &statement)?;
        if let Some(new) = renamed {
            inform_heir(self, name, new, &departed, &mut heir)?;
        }
        if let Some((mut renewal, tables)) = heir {
            // The heir gets all rows, also those of a dropped partition that had not left yet.
            let notes = self.dispatcher.topology().source(name).ok().map(SourceTable::current_or_detached_notes);
            renewal.notes.awaits_choice |= notes.is_some_and(|notes| notes.awaits_choice);

            // A parked shard may also have lost one under its new name.
            let new_table = self.dispatcher.topology().next_new_table(&renewal.name);
            let later = new_table.filter(|(_, it)| it.has_lost_partition).map(|_| Marker { sequence, time: now() });
            for table in &tables {
                let earlier = notes.and_then(|notes| Some(&notes.target(table).dropped.as_ref()?.marker));
                if let Some(marker) = earlier.or(later.as_ref()) {
                    renewal.notes.miss_drop(table, marker);
                }
            }
            self.apply(TableEvent::Inherits(Box::new(renewal), tables))?;
        }

        let emptied = departure.empties;
        let is_rescued = departure.removals.iter().any(|removal| removal.dropped_at.is_some());
        self.apply(TableEvent::RemovalsPlanned(departure.removals))?;

        let is_followed =
            seen.name.as_ref().is_some_and(|new| self.dispatcher.topology().next_new_table(new).is_some());
        let is_shadow = self.dispatcher.topology().is_shadow(name);
        let done = if is_shadow {
            "the shadow table of an online migration is no longer replicated"
        } else if !gone {
            "another table now has this name: its targets get the rows of that table"
        } else if is_followed {
            "table renamed in the source: replication continues under the new name"
        } else if emptied {
            "table dropped in the source: replication stopped, and its upsert targets are emptied (schema.drops = \
             \"follow\")"
        } else if is_rescued {
            "table dropped or renamed in the source: replication stopped. Doris keeps its rows as schema.drops says"
        } else {
            "table dropped or renamed in the source: replication stopped. Its targets are kept, until the table \
             returns"
        };
        if is_shadow || gone && is_followed {
            tracing::info!(table = %name, statement, "{done}");
        } else {
            tracing::warn!(table = %name, statement, "{done}");
        }
        self.session.board.record(Notice::new(NoticeKind::SchemaChange, done).of_table(name));
        self.dispatcher.report_mut().followed();

        if let Some(new) = departed.name {
            self.apply(TableEvent::Renamed(name.clone(), new))?;
        }
        self.apply(TableEvent::Replaced { proof, table: name.clone(), statement, gone, emptied })
    }
}

/// Tells the `heir` of a shard what has happened under its `new` name while it was parked.
fn inform_heir(
    run: &Core<'_>,
    name: &QualifiedName,
    new: &QualifiedName,
    departed: &Departed,
    heir: &mut Option<(DetachedTable, Vec<QualifiedName>)>,
) -> Result<(), RunError> {
    let TablePreparer { config, case, .. } = &*run.preparer;
    let topology = run.dispatcher.topology();
    let mut histories = Vec::from_iter(topology.as_detached(name).into_iter().flat_map(|table| table.detached));

    // A history keeps its gap under the new name.
    let gap = |sink: &QualifiedName| {
        let earlier =
            topology.source(name).ok().and_then(|source| source.current_or_detached_notes().target(sink).gap_cause());
        earlier.or_else(|| departed.has_unread_changes.then_some(GapCause::Unread))
    };
    histories.retain(|it| {
        gap(&it.sink).is_some() && it.mode.is_history() && config.routes.shard_of(new, &it.sink, *case).is_some()
    });

    if heir.is_none() && !histories.is_empty() && !topology.source(new).is_ok_and(SourceTable::is_captured) {
        let empty = || DetachedTable::new(new, Vec::new(), TableNotes::default(), Trigger::other(&departed.statement));
        *heir = Some((run.store.detached_table(&new.database, &new.table)?.unwrap_or_else(empty), Vec::new()));
    }

    let Some((DetachedTable { notes, lacks_changes, .. }, _)) = heir else { return Ok(()) };
    // If the main cursor has passed the rename, only a record of the new name tells of its changes since.
    let is_unwatched =
        topology.departure(name).is_some() && !departed.is_dropped && topology.next_new_table(new).is_none();
    let is_incomplete = departed.has_unread_changes || topology.heir_lacks_changes(name) || is_unwatched;
    // A request for the old name has accepted the loss already.
    *lacks_changes = is_incomplete && !topology.request(name).is_any();

    let sequence = run.dispatcher.outputs().sequence().upcoming().change;
    for history in histories {
        if let Some(cause) = gap(&history.sink) {
            notes.target_mut(&history.sink).add_gap(cause, sequence);
        }
    }
    if departed.is_dropped {
        let has_unread_changes = *lacks_changes;
        notes.departed =
            Some(Box::new(Departed { name: None, has_unread_changes, is_name_reused: false, ..departed.clone() }));
    }
    Ok(())
}
