//! Replicates the [shadow table](crate::config::shadows) of an online migration, as a [new table](super::new_tables).
//! At the cut-over, its work tables fill the rebuilds of the original's targets.
//!
//! | Rule | Without it |
//! |---|---|
//! | A shadow table is added at its first row | its `ALTER` needs a rebuild |
//! | It is given up whenever another table would get a snapshot | a table is read that only saves a read |
//! | The original waits before the cut-over until the shadow table has reached it | its later changes lose against older rows |
//! | A work table is dropped when the original has taken it, passed it, or stopped | it is lost too early, or stays |

use super::Topology;
use crate::checkpoint::Removal;
use crate::checkpoint::new_table::{FormerTable, FormerTarget, NewTable, ShadowRows};
use crate::config::helper_names::original_of;
use crate::config::shadows::{is_work_table, work_table};
use crate::delivery::TxnId;
use crate::name::QualifiedName;
use crate::schema::partitions::Partitions;

impl Topology {
    pub(crate) fn is_shadow(&self, name: &QualifiedName) -> bool {
        self.policy.routes.as_ref().is_some_and(|routes| routes.shadows.contains(name))
    }

    /// Decides what kind of table gets this name now. An earlier one that is still known has decided it already.
    pub(crate) fn choose_shadow(&self, name: &QualifiedName, is_wanted: bool) {
        let Some(routes) = &self.policy.routes else { return };
        if self.find(name).is_none() && self.next_new_table(name).is_none() {
            routes.shadows.set(name, is_wanted);
            routes.shadows.set(name, is_wanted && self.may_catch_up(name));
        }
    }

    /// Whether a shadow table has yet to reach the `cut_over` on another cursor.
    pub(crate) fn awaits_shadow(&self, name: &QualifiedName, cut_over: &TxnId) -> bool {
        let ends_there = |txn: Option<&TxnId>| txn == Some(cut_over);
        let is_behind = self.sources.get(name).is_some_and(|source| self.is_served(source))
            && self.departure(name).is_some_and(|it| ends_there(it.txn.as_ref()));
        self.is_shadow(name) && (is_behind || self.is_new_until(name, cut_over))
    }

    /// Whether a table would catch up in vain, because the shadow table of its next cut-over is still being added.
    pub(crate) fn has_unadded_shadow(&self, original: &QualifiedName) -> bool {
        self.pending.iter().any(|name| {
            let ends_as_original =
                |it: &NewTable| it.end.as_ref().is_some_and(|end| end.name.as_ref() == Some(original));
            self.is_shadow(name)
                && self.sources.get(name).is_some_and(|source| !source.is_captured())
                && self.removals.values().all(|it| it.shadow.as_ref().is_none_or(|rows| rows.original != *original))
                && self.next_new_table(name).is_some_and(|(_, it)| ends_as_original(it) && !it.awaits_other_table())
        })
    }

    /// Offers the complete work tables of a shadow table to the original, which gets its name `to`.
    pub(super) fn offer_work_tables(&mut self, to: &QualifiedName, cut_over: &TxnId, former: &FormerTable) {
        if original_of(&former.name.table) != Some(&to.table) {
            return;
        }

        for target in &former.targets {
            let notes = former.notes.target(&target.sink);
            if notes.is_plain() && notes.comparison.doubt.is_none() && former.notes.kept_up_to().is_none() {
                let partitions = former.notes.partitions.as_deref().cloned().unwrap_or_default();
                let rows =
                    ShadowRows { original: to.clone(), cut_over: cut_over.clone(), target: target.clone(), partitions };
                self.queue_removal(Removal::of_work_table(&former.name, &target.sink, Some(rows)));
            }
        }
    }

    /// The work table that has the rows of a `target` after the `cut_over`.
    pub(crate) fn shadow_rows(&self, target: &QualifiedName, cut_over: &TxnId) -> Option<&FormerTarget> {
        let of_target = self.removals.values().filter(|it| it.table == work_table(&it.source.table, target));
        of_target.filter_map(|it| it.shadow.as_deref()).find(|it| it.cut_over == *cut_over).map(|it| &it.target)
    }

    /// The partitions that a table has after the `cut_over`, if its shadow table was followed up to there.
    pub(crate) fn shadow_partitions(&self, cut_over: &TxnId) -> Option<&Partitions> {
        let mut offered = self.removals.values().filter_map(|it| it.shadow.as_deref());
        offered.find(|it| it.cut_over == *cut_over).map(|it| &it.partitions)
    }

    /// Drops the work tables that may have been created for a shadow table which is not added after all.
    pub(super) fn drop_unused_work_tables(&mut self, name: &QualifiedName) {
        if self.sources.get(name).is_some_and(|source| !source.is_captured()) {
            for route in self.routes_of(name).into_iter().filter(|route| is_work_table(&route.name)) {
                self.queue_removal(Removal::of_work_table(name, &route.name, None));
            }
        }
    }

    /// Whether a work table is kept for an original that has yet to catch up with the cut-over.
    pub(crate) fn is_kept_for_original(&self, removal: &Removal) -> bool {
        removal.shadow.as_deref().is_some_and(|ShadowRows { original, cut_over, .. }| {
            self.parking(original).is_some() && self.will_reach(original, cut_over)
        })
    }

    /// Runs after every event that has touched a name. Returns whether a table with it may be added.
    pub(super) fn review_shadow(&mut self, name: &QualifiedName) -> bool {
        let is_added = !self.is_shadow(name) || self.next_new_table(name).is_some_and(|(_, it)| it.has_changes);
        if !is_added && self.sources.get(name).is_some_and(|source| !source.is_captured()) {
            self.forget(name);
        }
        is_added
    }
}
