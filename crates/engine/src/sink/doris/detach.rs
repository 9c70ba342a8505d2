//! Stops the pending loads of a target that no longer receives rows. None of them may reach Doris after the table is
//! reloaded.

use crate::delivery::{Delivery, LoadId, TargetNo};
use crate::sink::batch::attached_target::{AttachedTarget, Upload};
use crate::sink::doris::{CommitStrategy, DorisSink, TableRole};
use crate::sink::event::SinkEvent;
use crate::tasks::supervised;

impl DorisSink {
    /// Aborts a target's `open` transactions, and those of its uploads when they return. A shared load continues while it
    /// `is_wanted` by another shard.
    pub(crate) fn detach(&mut self, target: &AttachedTarget, open: Vec<u64>, is_wanted: impl Fn(LoadId) -> bool) {
        self.staged.remove(&target.no);
        self.names.remove(&TableRole::Target(target.no));
        self.tablets.forget(target.no);
        if !self.publishing.is_unseen(target.no) {
            self.last.remove(&target.no);
        }
        self.abort_loads(target, open, is_wanted);
    }

    /// Like [`Self::detach`], for a target that stays.
    pub(crate) fn abort_loads(&mut self, target: &AttachedTarget, open: Vec<u64>, is_wanted: impl Fn(LoadId) -> bool) {
        self.cancel_early(target.lane());
        self.saved.retain(|id, _| is_wanted(*id));
        // Rows in a staging table stay invisible until they are moved to the target.
        if target.staging.is_none() {
            let ours = self.uploads.iter().filter(|(id, (_, upload))| upload.lane == target.lane() && !is_wanted(**id));
            self.orphans.extend(ours.map(|(id, _)| (*id, target.database.clone())));
            open.into_iter().for_each(|txn| self.abort(target.database.clone(), txn));
        }
    }

    /// Whether a load or a commit of a target is in flight. For a shard, any abandoned load of its table counts.
    pub(crate) fn is_sending(&self, target: &AttachedTarget) -> bool {
        let is_of_lane = |id| self.uploads.get(id).is_some_and(|(_, upload)| upload.lane == target.lane());
        self.uploads.keys().chain(self.commits.keys()).any(|id| id.target == target.no)
            || self.orphans.keys().any(is_of_lane)
    }

    /// Like [`Self::is_sending`], for a detached target.
    pub(crate) fn has_requests_of(&self, no: TargetNo, delivery: &Delivery) -> bool {
        self.uploads
            .keys()
            .chain(self.commits.keys())
            .any(|id| id.target == no || delivery.lane(id.target) == delivery.lane(no) && !delivery.has(*id))
    }

    pub(crate) fn uploads(&self) -> impl Iterator<Item = &Upload> {
        self.uploads.values().map(|(_, upload)| upload)
    }

    /// The database and label of each upload that is still running for a detached target.
    pub(crate) fn orphan_labels(&self) -> impl Iterator<Item = (String, String)> {
        self.orphans
            .iter()
            .filter_map(|(id, database)| Some((database.clone(), self.uploads.get(id)?.1.label.to_string())))
    }

    /// Cancels the upload or commit of a load that is no longer needed. Returns the bytes of memory released.
    pub(crate) fn cancel(&mut self, id: LoadId) -> usize {
        let orphan = self.orphans.remove(&id).zip(self.uploads.get(&id).map(|(_, upload)| upload.label));
        if let (Some((database, label)), CommitStrategy::TwoPhases) = (orphan, &self.strategy) {
            // Doris may have pre-committed the load without a reply. The table's next ALTER job would wait for it.
            let client = std::sync::Arc::clone(&self.client);
            self.tasks.spawn(supervised(async move {
                if let Err(e) = client.abort_label(&database, label).await {
                    tracing::warn!(database, %label, reason = %e, "could not abort a Doris transaction");
                }
                SinkEvent::Swept
            }));
        }
        self.commits.remove(&id).inspect(tokio::task::AbortHandle::abort);
        // Skip an upload that has just finished: its memory is released when its result is handled.
        let upload = self.uploads.remove(&id).filter(|(task, _)| !task.is_finished());
        upload.map_or(0, |(task, upload)| {
            task.abort();
            upload.weight()
        })
    }

    /// Aborts a transaction in the background. If that fails, Doris drops it within the hour.
    pub(super) fn abort(&mut self, database: String, txn: u64) {
        if !matches!(self.strategy, CommitStrategy::TwoPhases) {
            return;
        }
        let client = std::sync::Arc::clone(&self.client);
        self.aborts = self.aborts.saturating_add(1);
        self.tasks.spawn(supervised(async move {
            if let Err(e) = client.abort(&database, txn).await {
                tracing::warn!(database, txn, reason = %e, "could not abort a Doris transaction");
            }
            SinkEvent::Aborted
        }));
    }
}
