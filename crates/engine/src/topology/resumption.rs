//! Decides what happens to the Doris tables of a former source table when a table with the same name is captured again.

use millstream_doris_sink::Mode;

use super::Topology;
use super::cause::MUST_ASK;
use super::event::Description;
use super::state::Destination;
use crate::checkpoint::{
    DetachedTable, DoubtCause, Marker, Quarantine, Request, Step, TableNotes, Trigger, Unfinished,
};
use crate::config::{Drops, Reloads, SchemaPolicy};
use crate::name::QualifiedName;
use crate::text::advice::argument;

const LOST_KEY: &str = "the table has no key now. It is rebuilt automatically when it has one again, and until then it \
                        can only be a history";

pub(super) enum Resumption<'r> {
    Reset,
    Rebuild {
        requested: bool,
    },
    /// An append target continues with a snapshot of the new table.
    Continue,
    /// The target stays quarantined, because it is an append target that has missed changes, or because a masked column
    /// would be loaded in clear text.
    Wait(&'r Quarantine),
}

impl<'r> Resumption<'r> {
    pub(super) fn of(renewal: &'r DetachedTable, route: &QualifiedName, mode: Mode, request: Request) -> Self {
        let detached = renewal.detached(route);
        let quarantine = detached.and_then(|target| target.quarantine.as_ref());
        let unfinished = detached.and_then(|target| target.unfinished);
        let gains_key =
            mode.has_unique_key() && quarantine.is_none() && detached.is_some_and(|target| target.mode != mode);
        let requested = request.is_any() || unfinished.is_some() || gains_key;

        match quarantine {
            // An unfinished resync may be older than the removal of the mask.
            Some(why) if !request.is_any() && renewal.notes.target(route).is_unmasked => Self::Wait(why),
            _ if request.truncate || unfinished == Some(Unfinished::Reset) => Self::Reset,
            Some(_) if request.discard && renewal.notes.is_discarded(mode) => Self::Reset,
            Some(why) if !requested && mode.is_history() => Self::Wait(why),
            None if mode.is_history() && unfinished.is_none() && !request.rebuild => Self::Continue,
            _ => Self::Rebuild { requested },
        }
    }
}

/// The truncate marker that precedes the change with this sequence number. `now` is in Unix seconds.
pub(super) const fn marker_before(next_sequence: i64, now: u64) -> Marker {
    Marker { sequence: next_sequence.saturating_sub(1), time: now.saturating_mul(1_000_000) }
}

impl Destination {
    /// Prepares a history for the snapshot of another table.
    pub(super) fn continue_history(
        &mut self,
        marker: Option<Marker>,
        has_rows: bool,
        trigger: Trigger,
        notes: &mut TableNotes,
    ) {
        if marker.is_none() && has_rows {
            notes.doubt(&self.name, DoubtCause::Statement);
        }
        self.alter(marker.map(Step::Mark).into_iter().chain([Step::Adopt]).collect(), trigger);
    }

    /// Continues the history of a shard that another pipeline has released.
    pub(super) fn take_history_over(&mut self, marker: Option<Marker>, notes: &mut TableNotes) {
        let has_rows = true;
        self.continue_history(marker, has_rows, Trigger::other("a move from another pipeline"), notes);
    }
}

/// Records that a target is rebuilt because a table with these `columns` has replaced its source table.
pub(super) fn note_reload(notes: &mut TableNotes, target: &QualifiedName, columns: Vec<String>, policy: SchemaPolicy) {
    notes.target_mut(target).reloaded_columns = (policy.reloads == Reloads::Replace).then_some(columns);
}

/// Records whether a rebuild must keep the old rows of an upsert target whose source table was replaced.
pub(super) fn note_replaced_upsert(
    notes: &mut TableNotes,
    target: &QualifiedName,
    renewal: &DetachedTable,
    policy: SchemaPolicy,
) {
    // The source no longer has a dropped table's rows under any name. `keep_deleted` marks them instead.
    let are_only_in_doris = renewal.notes.renamed_to.is_none() && !notes.keeps_deleted;
    if are_only_in_doris && policy.drops != Drops::Follow && policy.reloads == Reloads::Keep {
        notes.target_mut(target).is_of_dropped_table = true;
    }
}

/// Records whether a rebuild must keep a stand-in history whose source table was replaced.
pub(super) fn note_replaced_history(
    notes: &mut TableNotes,
    target: &QualifiedName,
    renewal: &DetachedTable,
    policy: SchemaPolicy,
) {
    // A RENAME may rotate a log instead of reloading it. So may a statement that was not applied to the table.
    let was_dropped = renewal.notes.renamed_to.is_none() && !renewal.altered;
    // A history that has outlasted its reason has readers of its own.
    let was_only_stand_in = !renewal.notes.has_late_key;

    if was_dropped && was_only_stand_in && notes.is_replaceable(target, policy) {
        notes.target_mut(target).is_reloaded_history = true;
    } else {
        notes.target_mut(target).is_reloaded_history = false;
        notes.target_mut(target).is_of_dropped_table = true;
    }
}

/// Why a Doris table needs a resync before its source table is added again.
struct Decision {
    why: &'static str,
    needs_rebuild: bool,
}

impl Topology {
    /// Returns why the table cannot be added until the user requests a resync of its existing Doris tables, or `None`
    /// if it can.
    pub(super) fn needs_decision(
        renewal: &DetachedTable,
        description: &Description,
        request: Request,
        must_ask: bool,
        now: u64,
    ) -> Option<String> {
        let obstacle = |(route, mode): &(QualifiedName, Mode)| match Resumption::of(renewal, route, *mode, request) {
            Resumption::Reset => None,
            _ if !(request.rebuild || mode.has_unique_key() && renewal.notes.expects_key(now))
                && renewal.detached(route).is_some_and(|target| target.mode != *mode) =>
            {
                let has_lost_key = mode.is_history() && description.table.schema.key.is_empty();
                let why = if has_lost_key { LOST_KEY } else { "it was loaded in a different mode before" };
                Some(Decision { why, needs_rebuild: true })
            }

            _ if must_ask && !request.is_any() && !renewal.is_heir() => {
                Some(Decision { why: MUST_ASK, needs_rebuild: false })
            }
            _ => None,
        };

        let old = description.routes.iter().filter(|(route, _)| renewal.owns(route));
        let (route, Decision { why, needs_rebuild }) =
            old.filter_map(|route| Some((&route.0, obstacle(route)?))).max_by_key(|(_, it)| it.needs_rebuild)?;
        let flag = if needs_rebuild { "--rebuild " } else { "" };
        let name = argument(QualifiedName::of(&description.table.schema));
        Some(format!(
            "{route} stopped at {:?}: {why}. Run `millstream resync -c FILE {flag}{name}`",
            renewal.trigger.as_str()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::{DetachedTarget, Trigger};
    use crate::delivery::{TargetNo, TargetOffset};

    #[test]
    fn an_unfinished_resync_does_not_confirm_a_later_removal_of_a_mask() {
        let name = QualifiedName::new("d", "t");
        for unfinished in [Unfinished::Reset, Unfinished::Rebuild] {
            let mut renewal = DetachedTable::new(&name, Vec::new(), TableNotes::default(), Trigger::Resync);
            renewal.notes.target_mut(&name).is_unmasked = true;
            renewal.add(DetachedTarget {
                no: TargetNo(1),
                sink: name.clone(),
                mode: Mode::Upsert,
                at: TargetOffset::default(),
                quarantine: Some(Quarantine { at: TargetOffset::default(), reason: String::new(), since: 0 }),
                unfinished: Some(unfinished),
                last: None,
            });

            let waits = |request| matches!(Resumption::of(&renewal, &name, Mode::Upsert, request), Resumption::Wait(_));
            assert!(waits(Request::default()));
            assert!(!waits(Request::REFILL));
        }
    }
}
