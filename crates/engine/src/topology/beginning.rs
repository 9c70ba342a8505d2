//! Adds a [new table](super::new_tables) at the position where it has got its name. It is parked there, and catches up.
//!
//! | Rule | Without it |
//! |---|---|
//! | A former target's Doris table is not changed until its rows are taken | the renamed table gets another table's rows |
//! | Its rows are taken only if they were made by the same settings | a mask is bypassed |
//! | What the state knows of them moves with a renamed Doris table, and otherwise forbids the copy | kept rows or a gap pass for ordinary rows |
//! | If the first catch-up fails for a cause in the source, the table gets a snapshot | a purge of binlogs stops a table that never needed them |

use super::event::{Context, Description, TargetFailure};
use super::state::{Destination, DestinationState};
use super::{Beginning, Begins, SourceTable, TableAction, Topology};
use crate::checkpoint::new_table::{EarlierRows, NewTable};
use crate::checkpoint::parking::Parking;
use crate::checkpoint::{Altering, GapCause, Step, TableNotes, TargetNotes, Trigger};
use crate::config::shadows::is_work_table;
use crate::delivery::TargetOffset;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::offset::XaCheckpoint;
use crate::reason::StopReason;

impl Destination {
    fn add_steps(&mut self, steps: impl IntoIterator<Item = Step>, trigger: &Trigger) {
        match &mut self.state {
            DestinationState::Altering(change) => change.steps.extend(steps),
            _ => self.alter(steps.into_iter().collect(), trigger.clone()),
        }
    }

    /// The Doris tables that its remaining steps take rows from, each with whether it stays.
    fn former_tables(&self) -> impl Iterator<Item = (&QualifiedName, bool)> {
        let steps = self.altering().and_then(|Altering { steps, next, .. }| steps.get(*next..));
        steps.into_iter().flatten().filter_map(|step| match step {
            Step::Fill { from, .. } if from.sink != self.name => Some((&from.sink, from.stays)),
            Step::Compare(shadow) => Some((&shadow.sink, false)),
            Step::Retire(table) => Some((table, false)),
            _ => None,
        })
    }
}

impl Topology {
    /// Whether a renamed table has yet to take the rows of this Doris table.
    pub(crate) fn is_being_taken(&self, table: &QualifiedName) -> bool {
        self.awaited_former_targets().any(|(_, former)| former.sink == *table)
            || self.changing().any(|(_, it)| it.former_tables().any(|(former, _)| former == table))
    }

    /// Whether `name` may join this Doris table only after another table has taken it away.
    pub(super) fn awaits_move(&self, table: &QualifiedName, name: &QualifiedName) -> bool {
        self.awaited_former_targets().any(|(to, former)| former.sink == *table && !former.stays && to != name)
            || self.changing().any(|(_, it)| it.former_tables().any(|former| former == (table, false)))
    }

    /// Takes the record of a table that is added now.
    pub(super) fn take_new_table(&mut self, name: &QualifiedName, description: &mut Description) -> Option<NewTable> {
        self.new_tables.captured(name);
        let table = self.new_tables.take(name, description.beginning.as_ref()?.id)?;

        let is_first = self.sources.get(name).is_some_and(|source| source.renewal.is_none());
        description.notes.renamed_from = match &table.rows {
            EarlierRows::InDoris(former) if is_first && !former.targets.iter().any(|it| it.stays) => {
                Some(former.name.clone()).filter(|former| self.loses_settings(name, former))
            }
            _ => None,
        };
        Some(table)
    }

    /// Sets the notes with which a new table begins. Returns the position from which it must catch up, if any.
    pub(super) fn begin_new_table(
        table: &NewTable,
        beginning: &Beginning,
        notes: &mut TableNotes,
    ) -> Option<TargetOffset> {
        notes.created_at = Some(table.time);
        notes.partitions = Some(Box::new(table.partitions.clone()));
        notes.is_swapped_out = table.former_targets().iter().any(|former| former.stays);

        if let EarlierRows::InDoris(former) = &table.rows {
            notes.partitions = former.notes.partitions.clone();
            if beginning.targets.iter().any(|(_, begins)| matches!(begins, Begins::AsRenamed(_))) {
                notes.inherit_rows(&former.notes);
            }
        }

        if !table.has_changes && table.is_in_catalog() {
            return None;
        }
        notes.since = Some(table.at.clone());
        notes.departed = table.end.clone().map(Box::new);
        notes.parked = Some(Box::new(Parking {
            xa: XaCheckpoint::default().anchored(&table.at),
            cause: "it is new".to_owned(),
            as_of: table.time,
            named_by: Some(table.txn.clone()),
        }));
        Some(TargetOffset::boundary(table.at.clone()))
    }

    /// Adds the steps by which a target of a new table gets its earlier rows. Returns whether it then has them all.
    pub(super) fn begin_target(
        &mut self,
        table: &NewTable,
        beginning: &Beginning,
        destination: &mut Destination,
        notes: &mut TableNotes,
    ) -> bool {
        let sink = destination.name.clone();
        let trigger = Trigger::other("a new table");
        if destination.is_quarantined() {
            return false;
        }
        if beginning.absent.contains(&sink) && destination.altering().is_none() {
            destination.add_steps([Step::Adopt], &trigger);
        }

        let (from, is_renamed) = match beginning.of(&sink) {
            Begins::WithSnapshot => {
                let has_missed_changes = matches!(&table.rows, EarlierRows::InDoris(it) if it.has_stopped_history);
                if has_missed_changes && destination.mode.is_history() {
                    notes.target_mut(&sink).add_gap(GapCause::Unread, self.sequence);
                }
                return false;
            }
            Begins::Empty => (None, false),
            Begins::AsRenamed(former) => (Some(former), true),
            // Kept rows could have higher sequence numbers than the copies.
            Begins::WithCopy(_) if !notes.keeps_no_rows(destination.mode) => return false,
            Begins::WithCopy(former) => (Some(former), false),
        };

        if let Some((from, EarlierRows::InDoris(former))) = from.zip(Some(&table.rows)) {
            let retire = (!from.stays && from.sink != sink && !is_work_table(&from.sink))
                .then(|| Step::Retire(from.sink.clone()));
            destination.add_steps(
                [Step::Fill { from: from.clone(), is_renamed, renumbered: None }].into_iter().chain(retire),
                &trigger,
            );

            let known = former.notes.target(&from.sink);
            let own = notes.target_mut(&sink);
            if is_renamed {
                *own = TargetNotes { is_requested_history: own.is_requested_history, ..known.of_renamed_table() };
            } else if let Some(doubt) = known.comparison.doubt {
                notes.doubt(&sink, doubt.cause);
            }
            if destination.mode.is_history() && from.sink != sink {
                self.actions.push(TableAction::ForgetChecksums(sink.clone()));
            }
        }

        if destination.mode.is_history() && !beginning.continues(&sink) {
            self.actions
                .push(TableAction::BeginChecksums(sink.clone(), destination.shard.as_deref().map(str::to_owned)));
        }
        if let Some(cause) = table.doubt
            && destination.mode.holds_current_rows()
        {
            notes.doubt(&sink, cause);
        }
        true
    }

    /// The renamed tables, each with its former name, for which the configuration has settings that no longer apply.
    pub(crate) fn with_lost_settings(&self) -> impl Iterator<Item = (&QualifiedName, &QualifiedName)> {
        let renamed = self.sources.iter().filter_map(|(name, it)| Some((name, it.notes.renamed_from.as_ref()?)));
        renamed.filter(|(_, former)| !self.sources.get(*former).is_some_and(SourceTable::is_captured))
    }

    fn loses_settings(&self, name: &QualifiedName, former: &QualifiedName) -> bool {
        self.routes_of(name).len() < self.routes_of(former).len()
            || self.policy.tables.has_section_only_for(former, name, self.policy.case)
    }

    /// Forgets the former names for which the configuration has no settings any more.
    pub(super) fn review_lost_settings(&mut self) -> Result<(), RunError> {
        let settled = self.with_lost_settings().filter(|(name, former)| !self.loses_settings(name, former));
        for name in Vec::from_iter(settled.map(|(name, _)| name.clone())) {
            self.change_notes(&name, |notes| notes.renamed_from = None)?;
        }
        Ok(())
    }

    /// Whether a table has been parked since it was added.
    pub(super) fn has_never_caught_up(&self, name: &QualifiedName) -> bool {
        self.started && self.parking(name).is_some_and(|parking| parking.named_by.is_some())
    }

    /// Whether a snapshot makes up for this failure of a table's first catch-up.
    pub(super) fn is_failed_beginning(&self, name: &QualifiedName, failure: &TargetFailure) -> bool {
        matches!(failure.why, StopReason::LogPurged | StopReason::Statement)
            && failure.cause != super::FailureScope::Rejection
            && self.has_never_caught_up(name)
    }

    /// Adds such a table again, with a snapshot.
    pub(super) fn begin_again(
        &mut self,
        name: &QualifiedName,
        reason: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        tracing::info!(table = %name, reason, "this new table cannot be read from the binlog");
        let is_continued = self.source(name)?.notes.was_altered;
        self.release_table(name, Trigger::other(reason), context, |renewal| {
            renewal.altered = true;
            renewal.notes.departed = None;
            for target in renewal.detached.iter().filter(|target| is_continued && target.mode.is_history()) {
                renewal.notes.target_mut(&target.sink).add_gap(GapCause::Unread, context.sequence);
            }
        })
    }
}
