//! Aborts the two-phase loads that nobody will commit. Otherwise their table's next ALTER job waits up to an hour.
//!
//! One abort is not enough: a request can wait in a proxy or a BE, and Doris does not know its label until it arrives.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::Label;
use tokio::time::Instant;

use super::txn::sweep_again;
use crate::sink::doris::DorisSink;
use crate::sink::doris::saved::unanswered::request_lifetime;
use crate::sink::doris::upload::open_loads::{Cancelled, OpenLoad};
use crate::sink::event::SinkEvent;
use crate::tasks::supervised;

/// How often a cancelled load is aborted within the lifetime of its request.
const ABORTS: u32 = 10;
/// When the search for the loads of earlier runs is repeated. It can take thousands of lookups.
const FIRST_SWEEP: Duration = Duration::from_secs(60);
const LATER_SWEEPS: Duration = Duration::from_secs(600);

impl DorisSink {
    /// Aborts a load whose transaction ID is unknown, and that will not be sent again.
    pub(in crate::sink::doris) fn give_up(&mut self, load: OpenLoad) {
        // A mirror's upload is only saved, and is sent when it may commit.
        let was_sent = if load.is_of_mirror { load.is_commit_requested() } else { load.upload().is_some() };
        if !was_sent || load.is_staged || !self.uses_two_phase_commit() {
            return;
        }

        let OpenLoad { database, label, .. } = load;
        let now = Instant::now();
        self.abort_label(database.clone(), label);
        self.cancelled.push(Cancelled { database, label, since: now, last_abort: now });
    }

    /// Starts the aborts and searches that are due. Call it at every tick.
    pub(crate) fn abort_leftovers(&mut self, now: Instant) {
        let lifetime = request_lifetime();
        let pause = lifetime.checked_div(ABORTS).unwrap_or(lifetime);

        let is_due = |load: &mut Cancelled| now.saturating_duration_since(load.last_abort) >= pause;
        for load in Vec::from_iter(self.cancelled.extract_if(.., is_due)) {
            self.abort_label(load.database.clone(), load.label);
            if now.saturating_duration_since(load.since) < lifetime {
                self.cancelled.push(Cancelled { last_abort: now, ..load });
            }
        }

        let (round, last) = self.sweeps;
        let interval = if round == 0 { FIRST_SWEEP.min(lifetime) } else { LATER_SWEEPS };
        if now.saturating_duration_since(last) >= interval {
            self.sweeps = (round.saturating_add(1), now);
            self.sweep_earlier_runs(round);
        }
    }

    fn abort_label(&mut self, database: String, label: Label) {
        let client = Arc::clone(&self.client);
        self.tasks.spawn(supervised(async move {
            if let Err(e) = client.abort_label(&database, label).await {
                tracing::warn!(database, %label, reason = %e, "could not abort a Doris transaction");
            }
            SinkEvent::HousekeepingDone
        }));
    }

    fn sweep_earlier_runs(&mut self, round: u32) {
        let client = Arc::clone(&self.client);
        let labels = Arc::clone(&self.labels);
        self.tasks.spawn(supervised(async move {
            if let Err(e) = sweep_again(&client, &labels, round).await {
                tracing::warn!(reason = %e, "could not check for transactions left by earlier runs; will retry later");
            }
            SinkEvent::HousekeepingDone
        }));
    }
}
