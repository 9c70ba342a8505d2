//! Tracks a DROP or RENAME that the main cursor has passed while its table was parked.
//!
//! | Rule | Without it |
//! |---|---|
//! | It is stored in the table's notes, and follows later renames | rows stay under a name that the source no longer has |
//! | It stays there while the table can still catch up | the table's last changes are lost |
//! | A table whose quarantined history can still resume waits before it | the history loses changes that the binlog has |
//! | Otherwise it is applied before either name is captured again | rows show twice |
//! | If kept rows would then lack changes permanently, it waits for a `resync` | they are wrong, and nothing says so |
//! | It does not wait if a new table takes those rows out of the target | a live table stops for changes that nobody can recover |

use super::event::Description;
use super::{Policy, Topology};
use crate::checkpoint::new_table::{EarlierRows, NewTable};
use crate::checkpoint::parking::Departed;
use crate::checkpoint::resume::Stop;
use crate::config::{Drops, Reloads, Reread};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::text::advice::argument;

impl Topology {
    pub(crate) fn departure(&self, name: &QualifiedName) -> Option<&Departed> {
        self.sources.get(name)?.current_or_detached_notes().departed.as_deref()
    }

    pub(crate) fn has_departures(&self) -> bool {
        !self.departed.is_empty()
    }

    pub(crate) fn departures(&self) -> impl Iterator<Item = (&QualifiedName, &Departed)> {
        self.departed.iter().filter_map(|name| Some((name, self.departure(name)?)))
    }

    /// The quarantined and paused targets that must resume before their table is dropped, renamed or replaced.
    pub(crate) fn awaited_by_departure(&self, name: &QualifiedName) -> impl Iterator<Item = &Stop> + use<'_> {
        self.resumable_of(name).filter(|stop| stop.is_paused || self.is_history(stop.target))
    }

    /// Whether a table has stopped before its departure, until one of its histories resumes.
    pub(crate) fn awaits_history(&self, name: &QualifiedName) -> bool {
        self.departure(name).is_some() && self.awaited_by_departure(name).any(|stop| !stop.is_paused)
    }

    /// The table whose quarantined history keeps `name` from being added or from catching up.
    pub(crate) fn holder_of<'t>(&'t self, name: &'t QualifiedName) -> Option<&'t QualifiedName> {
        let new = self.next_new_table(name).map(|(_, table)| table);
        let former = new.and_then(|it| if let EarlierRows::Awaited(from) = &it.rows { Some(from) } else { None });
        let candidates = [Some(name), former, new.and_then(NewTable::awaited_original)];
        candidates.into_iter().flatten().find(|it| self.awaits_history(it))
    }

    /// The departures that no cursor will reach any more.
    pub(crate) fn due_departures(&self) -> impl Iterator<Item = (&QualifiedName, &Departed)> {
        self.departures().filter(|(name, _)| {
            self.source(name).is_ok_and(|it| !it.is_captured()) && self.lost_changes(name).is_none()
        })
    }

    pub(super) fn note_departure(&mut self, name: &QualifiedName, departed: Box<Departed>) -> Result<(), RunError> {
        if self.sources.contains_key(name) {
            self.change_notes(name, |notes| notes.departed = Some(departed))
        } else {
            Ok(())
        }
    }

    /// Whether the Doris table `sink` of a departing table's target may still have rows that the source has deleted.
    pub(crate) fn has_missed_changes(&self, name: &QualifiedName, no: TargetNo, sink: &QualifiedName) -> bool {
        let Ok(source) = self.source(name) else { return false };
        let mut detached = source.renewal.iter().flat_map(|renewal| &renewal.detached);
        let is_quarantined = detached.any(|target| target.no == no && target.quarantine.is_some())
            || self.destination(no).is_ok_and(|it| it.is_quarantined() || it.sweep.is_some_and(|sweep| sweep.has_gap));

        is_quarantined
            || source.current_or_detached_notes().target(sink).gap.is_some()
            || self.departure(name).is_some_and(|departed| departed.has_unread_changes)
            || self.heir_lacks_changes(name)
    }

    /// Describes what the user must accept before a departure is applied without a catch-up.
    pub(super) fn lost_changes(&self, name: &QualifiedName) -> Option<String> {
        let keeps = self.policy.tables.schema(&name.database, &name.table, self.policy.case).drops != Drops::Follow;
        let departed = self.departure(name)?;
        let is_incomplete = departed.has_unread_changes || self.heir_lacks_changes(name);
        if !(departed.is_dropped && is_incomplete && keeps) || self.request(name).is_any() {
            return None;
        }

        Some(format!(
            "its last changes before {:?} were not read, so the rows that Doris keeps lack them. To accept that, run \
             `millstream resync -c FILE {}`",
            departed.statement,
            argument(name)
        ))
    }

    /// Whether a new table with this name may be read without a `resync`, although the dropped one has lost changes. That
    /// requires that the old rows leave the target, which marked rows do not. Those of a renamed table get no dated
    /// table, so the settings must allow their removal.
    pub(super) fn may_replace_incomplete(&self, name: &QualifiedName) -> bool {
        let policy = self.policy.tables.schema(&name.database, &name.table, self.policy.case);
        let last_name = self.departure(name).and_then(|it| it.name.as_ref());
        let may_remove = |new| policy.reloads == Reloads::Replace && !self.stays_shard(name, new);

        policy.reread == Reread::Auto
            && last_name.is_none_or(may_remove)
            && self.source(name).is_ok_and(|it| !it.current_or_detached_notes().keeps_deleted)
    }

    /// Whether a merged table would keep the rows of `old` under the name `new`.
    fn stays_shard(&self, old: &QualifiedName, new: &QualifiedName) -> bool {
        let Policy { routes, case, .. } = &self.policy;
        let mut sinks = self.sources.get(old).into_iter().flat_map(|it| &it.renewal).flat_map(|table| &table.targets);
        sinks.any(|sink| routes.as_ref().is_none_or(|it| it.shard_of(new, sink, *case).is_some()))
    }

    /// Makes the departure due. Histories get a gap when it is applied.
    pub(super) fn replace_incomplete(&mut self, name: &QualifiedName) -> Result<(), RunError> {
        let Some(departed) = self.departure(name).cloned() else { return Ok(()) };
        tracing::warn!(
            table = %name,
            statement = departed.statement,
            "the last changes of the dropped table were not read, so a dated table with its rows lacks them. Replication \
             continues with the new table of this name"
        );
        let text = "the dated table of a dropped table lacks its last changes, which could not be read";
        self.announce(NoticeKind::Difference, name, text);
        if let Some(renewal) = &mut self.source_mut(name)?.renewal {
            renewal.lacks_changes = false;
        }
        self.note_departure(name, Box::new(Departed { has_unread_changes: false, is_name_reused: true, ..departed }))
    }

    /// Whether a new table may join this Doris table only after the table that was renamed to it has left.
    pub(super) fn awaits_departure(&self, table: &QualifiedName, name: &QualifiedName) -> bool {
        let writes = |source| self.targets_of(source).any(|(_, it)| it.name == *table && !it.is_quarantined());
        let has_rows_there =
            |old| self.source(old).is_ok_and(|it| writes(it) || it.renewal.as_ref().is_some_and(|it| it.owns(table)));

        self.departures().any(|(old, departed)| {
            let is_renamed_to_it =
                !departed.is_dropped && departed.name.as_ref().and_then(|new| self.find(new)) == Some(name);
            old == name || is_renamed_to_it && has_rows_there(old)
        })
    }

    /// Whether a parked table still has the place that a new table wants in this Doris table.
    pub(super) fn awaits_parked(&self, table: &QualifiedName, joining: &Description) -> bool {
        let mut targets =
            self.parked.iter().filter_map(|name| self.sources.get(name)).flat_map(|it| self.targets_of(it));
        targets.any(|(_, it)| it.name == *table && it.shard.as_deref() == joining.notes.shard(table))
    }
}
