//! Records which keys change while a rebuild has frozen the old table of a partitioned table.
//!
//! Without that, a row that was updated or deleted meanwhile cannot be told from one that a partition statement has
//! removed. The log is a history with only the key. Its target is a follower of the rebuild, like a [feed](super::feed).
//!
//! | Rule | Without it |
//! |---|---|
//! | The write that freezes the old table stores the log's target, at the same position | a reused key is missed |
//! | After a rejected `ALTER`, the table is parked so that the log catches up from there | the same |
//! | The log continues when the rebuild starts again | the same |
//! | Only the write that stores the swap calls it complete | the same, after a crash |
//! | If it is incomplete or absent, the old table gets a dated name | rows are saved that were never dropped |

use std::collections::BTreeMap;

use millstream_doris_sink::Mode;

use super::feed::live_state;
use super::names::rebuild_name;
use super::{CaptureState, Destination, DestinationState, Outcome, Topology};
use crate::checkpoint::{KeyLog, KeyLogState, Leftover, Rebuild, Step, TableNotes, TableWrite, Trigger};
use crate::config::Drops;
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

impl Destination {
    /// Whether the table that readers see has every change that is committed.
    pub(super) fn is_current(&self) -> bool {
        let is_loading = matches!(self.state, DestinationState::Open | DestinationState::Draining);
        is_loading && self.rebuild.as_ref().is_none_or(|rebuild| rebuild.feed.is_some())
    }
}

impl Topology {
    /// The target whose keys this one logs.
    pub(crate) fn logged_by(&self, logger: TargetNo) -> Option<&Destination> {
        let logged = self.destination(self.target_of_feed(logger)?).ok()?;
        (logged.rebuild.as_ref()?.logger() == Some(logger)).then_some(logged)
    }

    /// Whether a rebuild has frozen a table from which dropped rows are moved, and has no key log.
    fn lacks_key_log(&self, no: TargetNo) -> Result<bool, RunError> {
        let name = self.source_of(no)?;
        let source = self.source(name)?;
        let destination = self.destination(no)?;
        let notes = &source.notes;

        let is_frozen = destination.rebuild.as_ref().is_some_and(|it| it.feed.is_none() && it.key_log.is_none());
        let keeps_deleted = notes.keeps_deleted && !notes.target(&destination.name).lacks_keep_deleted;
        let is_moved = notes.drops(self.schema_policy(name)) == Some(Drops::Move) && !keeps_deleted;
        let has_key = matches!(&source.state, CaptureState::Captured { schema, .. } if !schema.key.is_empty());
        let is_plain_table = self.policy.parks && destination.shard.is_none() && !destination.is_atomic(&self.policy);

        Ok(is_frozen
            && notes.partitions.is_some()
            && is_moved
            && has_key
            && destination.mode.has_unique_key()
            && is_plain_table)
    }

    /// The position from which a rebuild's key log has yet to catch up. The new table gets no rows before its `Create` step.
    pub(crate) fn awaits_key_log(&self, no: TargetNo) -> Option<&TargetOffset> {
        let destination = self.destination(no).ok()?;
        let rebuild = destination.rebuild.as_ref()?;
        let is_due = rebuild.wants_key_log && destination.altering()?.step() == Some(&Step::Create);
        if is_due { rebuild.since.as_ref() } else { None }
    }

    /// Prepares the key log of a rebuild that begins while the target's loads are held. `is_first` is false for a later attempt.
    pub(super) fn expect_key_log(&mut self, no: TargetNo, is_first: bool) -> Result<(), RunError> {
        let is_wanted = is_first && self.lacks_key_log(no)?;
        if let Some(rebuild) = &mut self.destination_mut(no)?.rebuild {
            rebuild.wants_key_log = is_wanted;
            // The table of the last attempt has not got the held changes.
            rebuild.key_log.iter_mut().for_each(|log| log.has_gap = true);
        }
        Ok(())
    }

    pub(super) fn begin_late_key_log(&mut self, no: TargetNo) -> Result<(), RunError> {
        // The target may have failed while its table was being parked.
        let Some(since) = self.awaits_key_log(no).cloned() else { return Ok(()) };
        if let Some(rebuild) = &mut self.destination_mut(no)?.rebuild {
            rebuild.wants_key_log = false;
        }

        let has_gap = false;
        self.begin_key_log(no, Some(since), has_gap)?;
        self.store_update(self.build_update(self.source_of(no)?, [(no, None)])?);
        Ok(())
    }

    /// Gives a rebuild a key log if it lacks one. The next `store_update` stores and attaches its target.
    pub(super) fn begin_key_log(
        &mut self,
        no: TargetNo,
        at: Option<TargetOffset>,
        has_gap: bool,
    ) -> Result<(), RunError> {
        if !self.lacks_key_log(no)? {
            return Ok(());
        }

        let destination = self.destination(no)?;
        let QualifiedName { database, table: visible } = destination.name.clone();
        let table = rebuild_name(self.pipeline, &format!("{visible}/keys"), &mut self.rng);
        let mut log = Destination::new(QualifiedName::new(&database, &table), Mode::Append, &TableNotes::default());
        log.alter(vec![Step::Adopt], Trigger::other("a rebuild"));

        let logger = self.begin_follower(no, log, live_state(at))?;
        if let Some(rebuild) = &mut self.destination_mut(no)?.rebuild {
            let state = KeyLogState::Running(logger);
            rebuild.key_log = Some(KeyLog { table, state, frozen_at: BTreeMap::new(), has_gap });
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
