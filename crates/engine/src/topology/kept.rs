//! Transitions that track retained rows: rows that the source has dropped and that now exist only in Doris.

use millstream_doris_sink::Mode;

use super::{CaptureState, Destination, Topology};
use crate::checkpoint::{DetachedTable, DetachedTarget, GapCause, Step, TableNotes};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::offset::TargetOffset;

impl Topology {
    /// Changes and stores the metadata of a table, whether it is captured or detached.
    pub(super) fn change_notes(
        &mut self,
        name: &QualifiedName,
        change: impl FnOnce(&mut TableNotes),
    ) -> Result<(), RunError> {
        let source = self.source_mut(name)?;
        if let Some(mut renewal) = source.renewal.clone() {
            change(&mut renewal.notes);
            self.renewal_changed(renewal);
            self.describe(name);
        } else if source.is_captured() {
            change(&mut source.notes);
            self.store_update(self.build_update(name, [])?);
        }
        Ok(())
    }

    /// Closes the gaps in the marked rows of a table's upsert targets, because a requested resync begins.
    pub(super) fn accept_unread_rows(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let upserts = self.upserts_of(name);
        let source = self.source_mut(name)?;
        let notes = match &mut source.state {
            CaptureState::Prepared { description, .. } => &mut description.notes,
            _ => &mut source.notes,
        };

        for (_, table, _) in &upserts {
            notes.target_mut(table).gap.take_if(|gap| gap.cause == GapCause::Unread);
        }
        Ok(())
    }

    pub(super) fn inherits(
        &mut self,
        mut renewal: Box<DetachedTable>,
        tables: Vec<QualifiedName>,
    ) -> Result<(), RunError> {
        for table in tables {
            if !renewal.owns(&table) {
                self.last_target = self.last_target.saturating_add(1);
                let no = TargetNo(self.last_target);
                let sink = table.clone();
                let mode = Mode::Upsert;
                renewal.add(DetachedTarget {
                    no,
                    sink,
                    mode,
                    at: TargetOffset::default(),
                    quarantine: None,
                    unfinished: None,
                    last: None,
                });
            }
        }

        let name = renewal.name.clone();
        self.renewal_changed(renewal.clone());
        self.describe(&name);
        self.source_mut(&name)?.renewal = Some(renewal);
        Ok(())
    }

    /// Updates the `TableNotes` after a step that may have removed rows. `dated` is the backup table in which the step
    /// saved them, if any.
    pub(super) fn note_removal(
        &mut self,
        no: TargetNo,
        step: Option<&Step>,
        dated: Option<String>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let Destination { name: table, rebuild, mode, .. } = self.destination(no)?.clone();

        let is_behind = |(other, d): (TargetNo, &Destination)| {
            other != no && d.mode.holds_current_rows() && (d.is_changing() || d.is_quarantined())
        };
        let is_old_history = |(other, d): (TargetNo, &Destination)| {
            other != no && d.mode.is_history() && (d.is_changing() || d.is_quarantined())
        };

        // A swept or emptied append target restarts from its new snapshot, so changes that it missed earlier no longer
        // matter.
        let closes_gaps = mode.is_history()
            && rebuild.is_none()
            && matches!(step, Some(Step::Sweep | Step::Reset))
            && !self.targets_of(self.source(&name)?).any(is_old_history);
        let is_last = rebuild.is_none() && !self.targets_of(self.source(&name)?).any(is_behind);

        let read_from = match step {
            Some(Step::Replace | Step::Reset) => Some(i64::MAX),
            Some(Step::Empty) if rebuild.is_none() && self.source(&name)?.notes.keeps_no_rows(mode) => Some(i64::MAX),
            Some(Step::Sweep) => self.destination(no)?.sweep.map(|sweep| sweep.up_to.saturating_add(1)),
            _ => None,
        };

        let is_requested_history = mode.is_history() && !self.has_stand_in(&name, &table);

        let notes = &mut self.source_mut(&name)?.notes;
        if closes_gaps {
            notes.history_restarted();
        }
        if notes.target(&table).reloaded_columns.is_some() {
            notes.unreplaced_tables.extend(dated.clone());
        } else if notes.target(&table).is_of_dropped_table {
            notes.reload_tables.extend(dated.clone());
        }
        notes.keep_old_table(&table.database, dated);

        match step {
            Some(Step::Create | Step::Replace | Step::Reset | Step::Clear | Step::Sweep) => notes.marked_at = None,
            Some(Step::Empty) if is_last => notes.keeps_rows = false,
            // During a rebuild, the old table still contains the truncated rows. Mark it as outdated, so that they are
            // not copied into the new table.
            Some(Step::Empty) if rebuild.is_some() && notes.keeps_rows => notes.target_mut(&table).is_outdated = true,
            Some(Step::Mark(marker) | Step::MarkScan(marker)) if mode.is_history() => {
                notes.marked_at = Some(marker.sequence)
            }
            _ => {}
        }

        let target = notes.target_mut(&table);
        if matches!(step, Some(Step::Replace | Step::Reset)) && !is_requested_history {
            target.is_requested_history = false;
        }
        // No snapshot brings back the deleted rows that an upsert target has missed. A requested resync accepts that.
        let is_permanent = |cause| cause == GapCause::Unread && mode.holds_current_rows();
        target.gap.take_if(|gap| Some(gap.found_at) <= read_from && !is_permanent(gap.cause));
        if let Some(from) = read_from {
            target.comparison.read_again(from, mode.is_history());
        }

        match step {
            Some(Step::Adopt) => target.is_unprepared = false,
            // The old table of a rebuild has the column until its feed drops it.
            Some(Step::Drop { name }) if mode.holds_current_rows() && rebuild.is_none() => {
                target.kept.of_mut(mode).retain(|kept| kept.to_lowercase() != name.to_lowercase());
            }
            Some(Step::Sweep | Step::Replace | Step::Reset) => target.rows_replaced(),
            _ => {}
        }
        Ok(())
    }
}
