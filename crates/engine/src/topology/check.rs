//! The invariants of the topology. They are checked for every table that an event touches, in release builds too.

use super::state::{CaptureState, Destination, DestinationState};
use super::{Topology, impossible};
use crate::checkpoint::Step;
use crate::error::RunError;
use crate::name::QualifiedName;

fn violated_invariant(destination: &Destination) -> Option<&'static str> {
    let is_rebuilt = destination.rebuild.is_some();
    match &destination.state {
        DestinationState::Quarantined(_) if destination.has_last_step() || destination.interrupted => {
            Some("is quarantined and has work")
        }
        _ if destination.retry_due && !destination.is_quarantined() => Some("is retried and is not quarantined"),
        _ if is_rebuilt && destination.sweep.is_some() => Some("is swept during a rebuild"),
        DestinationState::Draining if !destination.has_last_step() => Some("is draining without a rebuild or a sweep"),
        DestinationState::Altering(change) => match change.steps.get(change.next) {
            Some(Step::Create | Step::Replace) if !is_rebuilt => Some("has the step of a rebuild, and none"),
            Some(Step::Sweep) if destination.sweep.is_none() => Some("has the step of a sweep, and none"),
            Some(Step::Reset) if is_rebuilt => Some("is emptied during a rebuild"),
            _ => None,
        },
        _ => None,
    }
}

impl Topology {
    pub(super) fn check_table(&self, name: &QualifiedName) -> Result<(), RunError> {
        let Some(source) = self.sources.get(name) else { return Ok(()) };
        let fault = match &source.state {
            CaptureState::Captured { .. } if source.renewal.is_some() || source.refusal.is_some() => {
                Some("is captured and also waits")
            }
            CaptureState::Captured { .. } => None,
            _ if !source.targets.is_empty() => Some("has targets and is not captured"),
            CaptureState::Refused { .. } if source.refusal.is_none() => Some("is refused without a reason"),
            _ => None,
        };
        if let Some(fault) = fault {
            return Err(impossible(format_args!("the table {name} {fault}")));
        }

        for no in &source.targets {
            let destination = self.destination(*no)?;
            let fault = if self.source_of(*no)? != name {
                Some("belongs to two tables")
            } else if let Some(fault) = violated_invariant(destination) {
                Some(fault)
            } else if destination.follower().is_some_and(|feed| self.feeds.get(&feed) != Some(no)) {
                Some("has lost its feed")
            } else {
                None
            };
            if let Some(fault) = fault {
                return Err(impossible(format_args!("the target {} {fault}", destination.name)));
            }
        }
        Ok(())
    }

    /// Checks the invariants of all tables and of the indexes.
    #[cfg(test)]
    pub(super) fn check(&self) {
        self.sources.keys().for_each(|name| self.check_table(name).unwrap());
        let count = self.sources.values().map(|source| source.targets.len()).sum::<usize>();
        assert_eq!([self.targets.len(), self.destinations.len()], [count.saturating_add(self.feeds.len()); 2]);
        assert_eq!((self.tables.len(), self.new_feeds.len()), (count, 0));
        assert!(self.feeds.iter().all(|(feed, of)| self.destination(*of).unwrap().follower() == Some(*feed)));
        assert!(self.sources.keys().filter(|name| self.is_pending(name)).eq(&self.pending), "{self:#?}");
        assert!(self.targets.keys().filter(|no| self.destination(**no).unwrap().is_changing()).eq(&self.changing));
    }
}
