//! Compares a captured table with the catalog before `resync --rebuild`. If they agree, the table stays captured, so
//! its targets miss no change. Otherwise it is detached and added again.

use super::state::Review;
use super::{CaptureState, Described, Description, SourceTable, TableAction, Topology};
use crate::checkpoint::{DetachedTable, DetachedTarget, Trigger};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::offset::TargetOffset;

impl Topology {
    /// Asks for the table's definition if a rebuild is requested, unless that is done already.
    pub(super) fn review(&mut self, name: &QualifiedName) {
        let is_wanted = self.started && self.request(name).rebuild && !self.request(name).truncate;
        let Some(source) = self.sources.get_mut(name) else { return };
        if !(is_wanted && source.is_captured() && !source.notes.targets.any(|target| !target.former_shards.is_empty()))
        {
            source.review = None;
        } else if source.review.is_none() {
            self.last_ticket = self.last_ticket.wrapping_add(1);
            source.review = Some(Review::Asked(self.last_ticket));
            self.actions.push(TableAction::Describe { table: name.clone(), ticket: self.last_ticket });
        }
    }

    pub(super) fn reviewed(&mut self, name: &QualifiedName, found: Described) -> Result<(), RunError> {
        let (fence, agrees) = match found {
            Described::Table(description) => {
                (Some(description.fence.clone()), self.matches_catalog(self.source(name)?, &description))
            }
            Described::Missing(until) | Described::Absent(until) => (Some(until), false),
            Described::NoTable | Described::NeedsSnapshot(_) | Described::Refused(_) => (None, false),
        };
        self.source_mut(name)?.review = Some(Review::Answered { fence, agrees });
        Ok(())
    }

    fn matches_catalog(&self, source: &SourceTable, Description { table, notes, routes, .. }: &Description) -> bool {
        matches!(&source.state, CaptureState::Captured { schema, needs_full_scan } if **schema == table.schema && *needs_full_scan == table.needs_full_scan)
            && notes.targets.agree(&source.notes.targets, |target| &target.shard)
            && notes.targets.agree(&source.notes.targets, |target| &target.adopted_key)
            && self.targets_of(source).all(|(_, target)| routes.contains(&(target.name.clone(), target.mode)))
    }

    /// What the planner needs to know of a captured table in order to describe it again.
    pub(crate) fn as_detached(&self, name: &QualifiedName) -> Option<DetachedTable> {
        let source = self.sources.get(name)?;
        let CaptureState::Captured { schema, .. } = &source.state else { return None };

        let columns = schema.columns.iter().map(|column| column.name.clone()).collect();
        let mut table = DetachedTable::new(name, columns, source.notes.clone(), Trigger::Resync);

        for (no, target) in self.targets_of(source) {
            let sink = target.name.clone();
            let mode = target.mode;
            let at = TargetOffset::default();
            table.add(DetachedTarget { no, sink, mode, at, quarantine: None, unfinished: None, last: None });
        }
        Some(table)
    }
}
