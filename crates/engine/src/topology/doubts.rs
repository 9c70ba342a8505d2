//! Tracks the targets whose source table may have changed without row events. They keep flowing, but are not complete
//! until a comparison has found them equal, or has repaired them. If it cannot repair them, they are rebuilt.
//!
//! | Rule | Without it |
//! |---|---|
//! | A doubt is stored before the position passes its cause | a crash leaves wrong rows behind a green status |
//! | A new doubt replaces the ID of the old one | a pass that has already read the range ends it |
//! | A rebuild keeps the old rows, unless it has the same keys | Doris loses the only copy of rows that the source has lost |
//! | A history's doubt ends only with a [correction](super::corrections) | the history lacks a repaired change |

use std::collections::BTreeMap;

use super::cause::RebuildCause;
use super::event::Context;
use super::feed::Feeding;
use super::{Destination, MUST_ASK, Topology};
use crate::checkpoint::{Doubt, DoubtCause, TableNotes, TableUpdate, TableWrite, Trigger};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;

/// Raises `doubt` in these targets of one table, each with whether it is a history.
fn raise(notes: &mut TableNotes, targets: &[(QualifiedName, bool)], doubt: Doubt) {
    let upserts = targets.iter().filter(|(_, is_history)| !is_history);
    let open = Vec::from_iter(upserts.filter_map(|(sink, _)| Some(notes.target(sink).comparison.doubt?.id)));

    for (sink, is_history) in targets {
        let comparison = &mut notes.target_mut(sink).comparison;
        let is_confirmed = *is_history && comparison.doubt.is_some_and(|known| !open.contains(&known.id));
        if !is_confirmed {
            comparison.raise(doubt);
        }
    }
}

/// Like [`raise`], and gives the histories a gap, because no correction brings back the single changes.
fn raise_with_gap(notes: &mut TableNotes, targets: &[(QualifiedName, bool)], doubt: Doubt, gap: &str) {
    raise(notes, targets, doubt);
    if targets.iter().any(|(_, is_history)| *is_history) && !notes.gaps.iter().any(|known| known == gap) {
        notes.gaps.push(gap.to_owned());
    }
}

impl Topology {
    /// The upsert targets that are not complete until they are compared, each with its source table.
    pub(crate) fn in_doubt(&self) -> impl Iterator<Item = (&QualifiedName, &Destination, Doubt)> {
        let sources = self.doubted.iter().filter_map(|name| Some((name, self.sources.get(name)?)));
        sources.flat_map(move |(name, source)| {
            let is_comparable = move |(no, it): &(TargetNo, &Destination)| {
                it.mode.holds_current_rows() && !it.is_quarantined() && !self.awaits_rebuild(name, *no)
            };
            let served = self.targets_of(source).filter(is_comparable);
            served.filter_map(move |(_, it)| Some((name, it, source.notes.target(&it.name).comparison.doubt?)))
        })
    }

    /// A number that changes whenever a table in doubt does.
    pub(crate) const fn doubt_changes(&self) -> u64 {
        self.doubt_changes
    }

    pub(super) fn awaits_rebuild(&self, name: &QualifiedName, no: TargetNo) -> bool {
        self.differing.get(name).is_some_and(|targets| targets.contains_key(&no))
    }

    pub(super) fn reindex_doubts(&mut self, name: &QualifiedName) {
        let must_ask = self.must_ask(name);
        let mut has_doubt = false;
        if let Some(source) = self.sources.get_mut(name).filter(|source| source.is_captured()) {
            for doubt in source.notes.targets.values_mut().filter_map(|target| target.comparison.doubt.as_mut()) {
                doubt.must_ask = must_ask;
                has_doubt = true;
            }
        }

        if has_doubt {
            self.doubted.insert(name.clone());
            self.doubt_changes = self.doubt_changes.wrapping_add(1);
        } else {
            self.doubted.remove(name);
            self.differing.remove(name);
        }
    }

    /// Changes the notes of captured tables in one write. `change` gets their targets as for [`raise`].
    fn change_doubts(
        &mut self,
        tables: &[QualifiedName],
        change: impl Fn(&mut TableNotes, &[(QualifiedName, bool)]),
    ) -> Result<(), RunError> {
        let mut updates = Vec::new();
        for name in tables {
            let Some(source) = self.sources.get(name).filter(|source| source.is_captured()) else { continue };
            let targets =
                Vec::from_iter(self.targets_of(source).map(|(_, it)| (it.name.clone(), it.mode.is_history())));
            let mut notes = source.notes.clone();
            change(&mut notes, &targets);

            if notes != source.notes {
                self.source_mut(name)?.notes = notes;
                self.reindex_doubts(name);
                updates.push(self.build_update(name, [])?);
            }
        }

        if !updates.is_empty() {
            self.persist(TableWrite::Updates(updates));
        }
        Ok(())
    }

    pub(super) fn doubt_tables(&mut self, tables: &[QualifiedName], cause: DoubtCause) -> Result<(), RunError> {
        let doubt = Doubt::new(cause);
        self.change_doubts(tables, |notes, targets| raise(notes, targets, doubt))
    }

    pub(super) fn changes_missed(
        &mut self,
        tables: &[QualifiedName],
        cause: DoubtCause,
        gap: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        tracing::warn!(tables = tables.len(), "comparing upsert targets after {}; histories get a gap", cause.text());
        for name in tables {
            if self.sources.get(name).is_some_and(|source| !source.is_captured()) {
                let is_automatic = true;
                let gone = false;
                let emptied = false;
                self.changes_lost(name, gap.to_owned(), is_automatic, gone, emptied, context)?;
            } else if cause == DoubtCause::BinlogGap {
                self.drops_skipped(name)?;
            }
        }

        let doubt = Doubt::new(cause);
        self.change_doubts(tables, |notes, targets| raise_with_gap(notes, targets, doubt, gap))
    }

    pub(super) fn note_omitted(
        &mut self,
        tables: &BTreeMap<QualifiedName, Option<String>>,
        gap: &str,
    ) -> Result<(), RunError> {
        let mut by_reason = BTreeMap::<_, Vec<_>>::new();
        for (name, why) in tables {
            by_reason.entry(why).or_default().push(name.clone());
        }

        let doubt = Doubt::new(DoubtCause::ReplicationSettings);
        for (why, names) in by_reason {
            match why {
                Some(reason) => tracing::error!(tables = names.len(), reason, "the source's binlog omits changes"),
                None => tracing::warn!(tables = names.len(), "the source logs changes again; comparing the tables"),
            }
            self.change_doubts(&names, |notes, targets| {
                notes.omitted.clone_from(why);
                if why.is_none() {
                    raise_with_gap(notes, targets, doubt, gap);
                }
            })?;
        }
        Ok(())
    }

    /// Handles a logged statement that may have changed these tables through a hidden `object`.
    pub(super) fn unseen_writes(&mut self, tables: &[QualifiedName], object: &QualifiedName) -> Result<(), RunError> {
        let doubt = Doubt::new(DoubtCause::UnseenWrites);
        self.change_doubts(tables, |notes, targets| {
            let mut doubted = targets.to_vec();
            doubted.retain(|(sink, _)| notes.target_mut(sink).comparison.suspect(object));
            raise(notes, &doubted, doubt);
        })
    }

    /// Ends the trust in hidden objects, because a trigger, a routine or a privilege has changed.
    pub(super) fn distrust_objects(&mut self) -> Result<(), RunError> {
        let has_suspects = |notes: &TableNotes| notes.targets.any(|target| !target.comparison.suspects.is_empty());
        let tables = self.sources.iter().filter(|(_, source)| has_suspects(&source.notes));
        let tables = Vec::from_iter(tables.map(|(name, _)| name.clone()));

        let doubt = Doubt::new(DoubtCause::UnseenWrites);
        self.change_doubts(&tables, |notes, targets| {
            let mut doubted = targets.to_vec();
            doubted.retain(|(sink, _)| notes.target_mut(sink).comparison.forget_suspects());
            raise(notes, &doubted, doubt);
        })
    }

    /// A table whose foreign keys have become readable may have missed cascades until now.
    pub(super) fn note_hidden_keys(
        &mut self,
        tables: BTreeMap<QualifiedName, Vec<QualifiedName>>,
    ) -> Result<(), RunError> {
        let hidden =
            BTreeMap::from_iter(tables.into_iter().filter_map(|(name, keys)| Some((self.find(&name)?.clone(), keys))));
        let readable =
            self.sources.iter().filter(|(name, it)| !it.notes.hidden_keys.is_empty() && !hidden.contains_key(name));
        let readable = Vec::from_iter(readable.map(|(name, _)| name.clone()));

        let doubt = Doubt::new(DoubtCause::Cascades);
        self.change_doubts(&readable, |notes, targets| {
            notes.hidden_keys.clear();
            raise(notes, targets, doubt);
        })?;
        for (name, keys) in hidden {
            self.change_doubts(&[name], |notes, _| notes.hidden_keys.clone_from(&keys))?;
        }
        Ok(())
    }

    pub(super) fn doubt_target(&mut self, no: TargetNo, cause: DoubtCause) -> Result<(), RunError> {
        let Ok(destination) = self.destination(no) else { return Ok(()) };
        let table = destination.name.clone();
        let name = self.source_of(no)?.clone();
        self.change_notes(&name, |notes| notes.doubt(&table, cause))
    }

    /// Has a target in doubt rebuilt at the next barrier. After a restart before then, it is compared again.
    pub(super) fn request_rebuild(&mut self, no: TargetNo, why: &'static str) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        self.announce(NoticeKind::Difference, &name, format!("an automatic comparison found a difference: {why}"));
        self.differing.entry(name.clone()).or_default().insert(no, why);
        self.reindex(&name);
        Ok(())
    }

    pub(super) fn mirror_differs(&mut self, no: TargetNo) -> Result<(), RunError> {
        // A rebuild that is running gets a round of its own.
        if self.is_feed(no) || !self.destination(no).is_ok_and(|it| it.rebuild.is_none() && !it.is_quarantined()) {
            return Ok(());
        }

        // Another doubt keeps its cause, which decides whether the old rows are kept.
        if self.target_notes(no)?.comparison.doubt.is_none() {
            self.doubt_target(no, DoubtCause::Cascades)?;
        }
        self.request_rebuild(no, "the table has no key to repair single rows")
    }

    /// Rebuilds the targets that a comparison could not repair. The stream must be paused, with all loads committed.
    pub(super) fn rebuild_differing(&mut self, name: &QualifiedName, context: &Context<'_>) -> Result<(), RunError> {
        let mut leftovers = Vec::new();
        let mut rebuilt = Vec::new();
        for (no, why) in self.differing.remove(name).unwrap_or_default() {
            if !self.destination(no).is_ok_and(|it| !it.is_quarantined()) {
                continue;
            }
            let notes = self.target_notes_mut(no)?;
            let Some(doubt) = notes.comparison.doubt else { continue };
            notes.comparison.confirm_doubt();
            // The binlog shows why cascades have removed rows.
            notes.has_doubted_rows |= doubt.cause != DoubtCause::Cascades;

            if doubt.cause.extends_to_histories() {
                self.doubt_histories(name, &[], doubt.cause)?;
            }

            let cause = doubt.cause.text();
            if self.must_ask(name) {
                self.wait_for_resync(no, cause, &format!("{why}; {MUST_ASK}"), context)?;
                continue;
            }

            tracing::warn!(table = %self.destination(no)?.name, reason = why, "rebuilding the target after {cause}");
            let feeding = Feeding { at: (context.committed)(no).ahead, is_exact: false };
            leftovers.extend(self.rebuild(
                no,
                RebuildCause::automatic(Trigger::other(cause)),
                Some(feeding),
                context,
            )?);
            rebuilt.push((no, TargetState { ahead: (context.committed)(no).ahead, ..TargetState::default() }));
        }

        let update = self.build_update(name, rebuilt.iter().map(|(no, state)| (*no, Some(state.clone()))))?;
        self.store_update(TableUpdate { leftovers, ..update });
        self.restart_snapshots(rebuilt);
        self.recover_if_unserved(name, context)
    }
}
