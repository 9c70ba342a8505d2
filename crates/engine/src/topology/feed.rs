//! Keeps the old table current during a rebuild.
//!
//! The target loads the new table. A second target, its feed, has no snapshot to take and loads every change into the
//! old one. It has no route, so [`Topology::targets_of`] omits it.
//!
//! | Rule | Without it |
//! |---|---|
//! | The write that begins the rebuild stores the feed, at the same position | the old table misses a change |
//! | Only a table that has missed nothing, and whose columns fit, gets a feed | readers see wrong rows |
//! | A feed that fails or no longer fits is removed, and the old table freezes | the old table blocks its own repair |
//! | Without a feed, the target also gets the changes of unread rows | a change is in neither table |
//! | Both are committed at one position before the swap | a change is in neither history |
//! | After the swap, the dated table loses the changes that the new history has | a change is in both |

use super::state::{DestinationId, Target};
use super::{Context, Destination, DestinationState, SourceTable, TableAction, TargetFailure, TargetPlan, Topology};
use crate::checkpoint::{Feed, Leftover, Overlap, TableWrite};
use crate::delivery::{TargetNo, TargetState};
use crate::error::RunError;
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::notice::NoticeKind;
use crate::offset::TargetOffset;
use crate::reason::StopReason;

/// How the old table of a new rebuild continues.
pub(super) struct Feeding {
    pub(super) at: Option<TargetOffset>,
    pub(super) is_exact: bool,
}

pub(super) fn live_state(ahead: Option<TargetOffset>) -> TargetState {
    TargetState { ahead, done: vec![KeyRange::default()], may_hold_more: false }
}

impl Destination {
    pub(crate) fn feed(&self) -> Option<TargetNo> {
        Some(self.rebuild.as_ref()?.feed?.target)
    }

    /// The feed, or else the target of the [key log](super::key_log).
    pub(crate) fn follower(&self) -> Option<TargetNo> {
        self.rebuild.as_ref()?.follower()
    }

    /// The feed, if the table that readers see is as correct as that of a live target.
    pub(crate) fn exact_feed(&self) -> Option<TargetNo> {
        self.rebuild.as_ref()?.feed.filter(|feed| feed.is_exact).map(|feed| feed.target)
    }
}

impl Topology {
    /// Whether a target is the [follower](Destination::follower) of another.
    pub(crate) fn is_feed(&self, no: TargetNo) -> bool {
        self.feeds.contains_key(&no)
    }

    /// The target whose rebuild this one follows.
    pub(crate) fn target_of_feed(&self, feed: TargetNo) -> Option<TargetNo> {
        self.feeds.get(&feed).copied()
    }

    /// Whether a target that is read again needs the changes of unread rows, because no feed gets them.
    ///
    /// A takeover is a first snapshot. The rows of a full table scan cannot follow changes, which have higher numbers.
    pub(crate) fn takes_every_change(&self, no: TargetNo) -> Result<bool, RunError> {
        let source = self.source(self.source_of(no)?)?;
        let destination = self.destination(no)?;
        let sink = destination.name.clone();
        let is_takeover = source.notes.target(&sink).is_taken_over();
        Ok(destination.has_last_step() && destination.feed().is_none() && !is_takeover && !source.is_scanned())
    }

    /// Like [`Self::targets_of`], with their followers.
    pub(crate) fn writers_of<'t>(
        &'t self,
        source: &'t SourceTable,
    ) -> impl Iterator<Item = (TargetNo, &'t Destination)> {
        let feeds = self.targets_of(source).filter_map(|(_, destination)| destination.follower());
        self.targets_of(source).chain(feeds.filter_map(|no| Some((no, self.destination(no).ok()?))))
    }

    /// Whether a dated table still has changes that this history has too.
    pub(crate) fn has_overlap(&self, history: &QualifiedName) -> bool {
        self.overlaps
            .iter()
            .any(|(dated, overlap)| dated.database == history.database && *overlap.history == *history.table)
    }

    pub(super) fn add_feed(&mut self, feed: TargetNo, of: TargetNo, source: QualifiedName, destination: Destination) {
        self.destinations.insert(DestinationId::of(feed), destination);
        self.targets.insert(feed, Target { source, destination: DestinationId::of(feed) });
        self.feeds.insert(feed, of);
    }

    /// Creates the feed of an open target whose rebuild begins. The next `store_update` stores and attaches it.
    pub(super) fn begin_feed(
        &mut self,
        no: TargetNo,
        feeding: Feeding,
        context: &Context<'_>,
    ) -> Result<Option<Feed>, RunError> {
        let name = self.source_of(no)?.clone();
        let old = self.destination(no)?;
        let state = (context.committed)(no);

        let is_complete = state.done == [KeyRange::default()];
        let is_in_use = is_complete || state.may_hold_more || old.mode.is_history() && !state.done.is_empty();
        if !is_in_use || old.interrupted || self.request(&name).truncate {
            return Ok(None);
        }

        let is_exact = feeding.is_exact && is_complete && old.sweep.is_none();
        let destination = Destination::new(old.name.clone(), old.mode, &self.source(&name)?.notes);

        let target = self.begin_follower(no, destination, live_state(feeding.at))?;
        Ok(Some(Feed { target, is_exact }))
    }

    pub(super) fn begin_follower(
        &mut self,
        of: TargetNo,
        destination: Destination,
        state: TargetState,
    ) -> Result<TargetNo, RunError> {
        self.last_target = self.last_target.saturating_add(1);
        let follower = TargetNo(self.last_target);
        self.add_feed(follower, of, self.source_of(of)?.clone(), destination);
        self.new_feeds.push((follower, state));
        Ok(follower)
    }

    /// Returns how a feed applies a schema change, or removes it if the old table cannot take the new rows.
    pub(super) fn plan_feed(
        &mut self,
        feed: TargetNo,
        plan: Result<TargetPlan, String>,
        context: &Context<'_>,
    ) -> Result<Option<TargetPlan>, RunError> {
        let Some(&of) = self.feeds.get(&feed) else { return Ok(None) };
        match plan.ok().filter(|_| self.destination(feed).is_ok_and(|it| it.altering().is_none())) {
            Some(plan) if !plan.reread => Ok(Some(plan)),
            Some(plan) if plan.fits => {
                if let Some(feed) = self.destination_mut(of)?.rebuild.as_mut().and_then(|it| it.feed.as_mut()) {
                    feed.is_exact = false;
                }
                Ok(Some(TargetPlan { state: live_state(plan.state.ahead), ..TargetPlan::default() }))
            }
            _ => {
                self.freeze_old_table(feed, "it cannot hold the rows of the new schema", context)?;
                Ok(None)
            }
        }
    }

    /// Removes a follower before its rebuild is complete.
    pub(super) fn freeze_old_table(
        &mut self,
        feed: TargetNo,
        reason: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let Some(&of) = self.feeds.get(&feed) else { return Ok(()) };
        if self.logged_by(feed).is_some() {
            return self.give_up_key_log(feed, reason);
        }

        tracing::warn!(table = %self.destination(of)?.name, reason, "the old table gets no more changes until its rebuild is complete");
        self.end_feed(of, context).map(drop)
    }

    /// Removes a target's follower. The state then has a frozen old table. Returns whether that has every change that is
    /// committed in the new one.
    pub(super) fn end_feed(&mut self, no: TargetNo, context: &Context<'_>) -> Result<bool, RunError> {
        self.end_key_log(no)?;
        let Some(rebuild) = &mut self.destination_mut(no)?.rebuild else { return Ok(false) };
        let Some(Feed { target: feed, is_exact }) = rebuild.feed.take() else { return Ok(false) };

        let [old, new] = [feed, no].map(|no| (context.committed)(no).ahead.unwrap_or_default());
        let has_all = old == new || new.partial.is_none() && old.passed.is_superset(&new.passed);
        rebuild.has_gap = true;
        if is_exact {
            rebuild.since = Some(old);
        }

        let rebuild = Box::new(rebuild.clone());
        self.persist(TableWrite::FeedEnded { target: no, rebuild, feed });
        let destination = self.remove_follower(feed);
        if let Some(old) = destination.as_ref().filter(|old| old.has_rows_to_move()) {
            let name = self.source_of(no)?.clone();
            self.change_notes(&name, |notes| notes.give_up_drops(&old.name))?;
        }
        Ok(has_all && destination.is_some_and(|it| it.altering().is_none()))
    }

    pub(super) fn remove_follower(&mut self, follower: TargetNo) -> Option<Destination> {
        self.targets.remove(&follower);
        self.changing.remove(&follower);
        let destination = self.destinations.remove(&DestinationId::of(follower));
        self.end_feed_role(follower, follower, destination.as_ref());
        destination
    }

    /// Ends the role of `feed`, and detaches `removed`, which is either the feed or its target.
    fn end_feed_role(&mut self, feed: TargetNo, removed: TargetNo, destination: Option<&Destination>) {
        self.feeds.remove(&feed);
        self.retired.insert(removed);

        // Actions run in the state after the event, which no longer has this target.
        let mut was_attached = true;
        self.actions.retain_mut(|action| match action {
            TableAction::Attach { targets, .. } => {
                was_attached &= targets.extract_if(.., |(no, _)| *no == removed).count() == 0;
                !targets.is_empty()
            }
            TableAction::Reconfigure { targets, .. } => targets.iter().all(|(no, _)| *no != removed),
            TableAction::Advance(no) => *no != removed,
            _ => true,
        });
        if was_attached {
            self.actions.push(TableAction::Detach(removed));
        }

        if let Some(atomic) = destination.filter(|it| it.is_atomic(&self.policy)) {
            let staging = super::names::staging_name(self.pipeline, removed);
            self.drop_leftovers(vec![Leftover::expendable(QualifiedName::new(&atomic.name.database, &staging))]);
        }
    }

    /// Gives up the failed rebuild of a history, whose feed becomes the target. A quarantine would leave a gap. Returns
    /// whether that was possible.
    pub(super) fn keep_history(&mut self, no: TargetNo, why: &str) -> Result<bool, RunError> {
        let name = self.source_of(no)?.clone();
        let destination = self.destination(no)?;
        let Some(feed) = destination.exact_feed().filter(|_| self.started && destination.mode.is_history()) else {
            return Ok(false);
        };

        let text = format!("{} continues its history, because its rebuild failed", destination.name);
        tracing::error!(reason = why, "{text}");
        self.announce(NoticeKind::Error, &name, text);

        let is_copy = true;
        let leftovers = self.abandon_rebuild(no, is_copy)?;
        let rebuilt = self.remove_target(no)?;
        let mut old = self.destination(feed)?.clone();
        let was_draining = old.state == DestinationState::Draining;
        if was_draining {
            old.state = DestinationState::Open;
        }

        self.source_mut(&name)?.targets.retain(|other| *other != no);
        self.add_target(&name, feed, old);

        self.persist(TableWrite::Forgotten { tables: Vec::new(), targets: vec![no], leftovers: leftovers.clone() });
        self.end_feed_role(feed, no, Some(&rebuilt));
        self.actions.push(TableAction::ForgetChecksums(rebuilt.name));
        if was_draining {
            self.actions.push(TableAction::Advance(feed));
        }
        self.drop_leftovers(leftovers);
        self.store_update(self.build_update(&name, [])?);
        Ok(true)
    }

    /// Gives up the rebuild of a history whose feed has failed, so that the feed can be quarantined and resume. A frozen
    /// table would miss the changes of rows that the snapshot has not read.
    pub(super) fn keep_failed_history(&mut self, feed: TargetNo, failure: &TargetFailure) -> Result<bool, RunError> {
        let can_resume = matches!(failure.why, StopReason::LoadRefused | StopReason::ValueRefused)
            && self.destination(feed)?.altering().is_none();
        match self.feeds.get(&feed).copied() {
            Some(no) if can_resume && self.may_quarantine(&[no], failure.cause) => self.keep_history(no, &failure.text),
            _ => Ok(false),
        }
    }

    pub(super) fn remove_overlap(&mut self, dated: QualifiedName, overlap: Overlap) {
        self.overlaps.insert(dated.clone(), overlap.clone());
        self.persist(TableWrite::Overlap(dated.clone(), Some(overlap.clone())));
        self.actions.push(TableAction::RemoveOverlap(dated, overlap));
    }
}
