//! Records which keys change while a rebuild has frozen the old table of a partitioned table.
//!
//! Without that, a row that was updated or deleted meanwhile cannot be told from one that a partition statement has
//! removed. The log is a history with only the key. Its target is a follower of the rebuild, like a [feed](super::feed).
//!
//! | Rule | Without it |
//! |---|---|
//! | The write that freezes the old table stores the log's target, at the same position | a reused key is missed |
//! | The log continues when the rebuild starts again | the same |
//! | Only the write that stores the swap calls it complete | the same, after a crash |
//! | If it is incomplete or absent, the old table gets a dated name | rows are saved that were never dropped |

use std::collections::BTreeMap;

use millstream_doris_sink::Mode;

use super::feed::live_state;
use super::names::rebuild_name;
use super::{Destination, DestinationState, Outcome, Topology};
use crate::checkpoint::{KeyLog, KeyLogState, Leftover, Rebuild, Step, TableNotes, TableWrite, Trigger};
use crate::delivery::{TargetNo, TargetOffset};
use crate::error::RunError;
use crate::name::QualifiedName;

impl Rebuild {
    /// Returns the key log for the next attempt, before which this one's table misses the change `next_sequence`.
    pub(super) fn pass_key_log_on(&mut self, next_sequence: i64) -> Option<KeyLog> {
        let mut log = self.key_log.take()?;
        log.frozen_at.insert(self.table.clone(), next_sequence);
        if log.state == KeyLogState::Complete {
            log.state = KeyLogState::Incomplete;
        }
        Some(log)
    }

    pub(super) fn unused_key_log(&self, database: &str) -> Option<Leftover> {
        Some(Leftover::expendable(QualifiedName::new(database, &self.key_log.as_ref()?.table)))
    }
}

impl Topology {
    /// The target whose keys this one logs.
    pub(crate) fn logged_by(&self, logger: TargetNo) -> Option<&Destination> {
        let logged = self.destination(self.target_of_feed(logger)?).ok()?;
        (logged.rebuild.as_ref()?.logger() == Some(logger)).then_some(logged)
    }

    /// Gives a rebuild a key log, unless it has one or a feed. The next `store_update` stores and attaches its target.
    pub(super) fn begin_key_log(&mut self, no: TargetNo, at: Option<TargetOffset>) -> Result<(), RunError> {
        let destination = self.destination(no)?;
        let is_frozen = destination.rebuild.as_ref().is_some_and(|it| it.feed.is_none() && it.key_log.is_none());
        if !is_frozen || destination.is_atomic(&self.policy) {
            return Ok(());
        }

        let QualifiedName { database, table: visible } = destination.name.clone();
        let table = rebuild_name(self.pipeline, &format!("{visible}/keys"), &mut self.rng);
        let mut log = Destination::new(QualifiedName::new(&database, &table), Mode::Append, &TableNotes::default());
        log.alter(vec![Step::Adopt], Trigger::other("a rebuild"));

        let logger = self.begin_follower(no, log, live_state(at))?;
        if let Some(rebuild) = &mut self.destination_mut(no)?.rebuild {
            rebuild.key_log = Some(KeyLog { table, state: KeyLogState::Running(logger), frozen_at: BTreeMap::new() });
        }
        Ok(())
    }

    /// Handles the end of the step that creates a key log.
    pub(super) fn key_log_created(&mut self, logger: TargetNo, outcome: Outcome) -> Result<(), RunError> {
        if let Outcome::Refused(why) | Outcome::Shared(why) = outcome {
            return self.give_up_key_log(logger, &why);
        }
        self.destination_mut(logger)?.state = DestinationState::Open;
        self.store_and_advance(logger)
    }

    pub(super) fn give_up_key_log(&mut self, logger: TargetNo, reason: &str) -> Result<(), RunError> {
        let Some(no) = self.target_of_feed(logger) else { return Ok(()) };
        let table = &self.destination(no)?.name;
        tracing::info!(%table, reason, "the keys that change during the rebuild are no longer recorded");
        self.end_key_log(no).map(drop)
    }

    /// Removes the target of a rebuild's key log. Returns whether there was one.
    pub(super) fn end_key_log(&mut self, no: TargetNo) -> Result<bool, RunError> {
        let Some(rebuild) = &mut self.destination_mut(no)?.rebuild else { return Ok(false) };
        let Some(logger) = rebuild.logger() else { return Ok(false) };
        rebuild.key_log.iter_mut().for_each(|log| log.state = KeyLogState::Incomplete);

        let rebuild = Box::new(rebuild.clone());
        self.persist(TableWrite::FeedEnded { target: no, rebuild, feed: logger });
        self.remove_follower(logger);
        Ok(true)
    }

    /// Ends the key log of a drained rebuild. The caller stores the result with the swap.
    pub(super) fn complete_key_log(&mut self, no: TargetNo) -> Result<(), RunError> {
        if self.end_key_log(no)?
            && let Some(log) = self.destination_mut(no)?.rebuild.as_mut().and_then(|it| it.key_log.as_mut())
        {
            log.state = KeyLogState::Complete;
        }
        Ok(())
    }
}
