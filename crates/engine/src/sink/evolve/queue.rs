//! Changes of targets that are on their way: one step of each at a time, tried again for as long as it takes.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::retry::Backoff;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use crate::checkpoint::{Altering, PendingChanges};
use crate::delivery::TargetNo;
use crate::sink::evolve::run::Outcome;

/// When it is said first that a change does not get through, and how often from then on.
const TELL: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(60));

#[derive(Default)]
pub(crate) struct Alters {
    all: BTreeMap<TargetNo, Alter>,
    /// The tables whose place targets are to take, once they are filled.
    beside: BTreeMap<TargetNo, String>,
    tasks: JoinSet<(TargetNo, Outcome)>,
}

struct Alter {
    change: Altering,
    running: Option<AbortHandle>,
    /// Why the last try did not get through.
    hindrance: Option<String>,
    again_at: Instant,
    tell_at: Instant,
    backoff: Backoff,
}

impl Alters {
    /// What an earlier run has left.
    pub(crate) fn of(pending: &PendingChanges, now: Instant) -> Self {
        let mut alters = Self { beside: pending.beside.clone(), ..Self::default() };
        pending.altering.iter().for_each(|(no, change)| alters.set(*no, change.clone(), now));
        alters
    }

    /// This is what is left to do for a target.
    pub(crate) fn set(&mut self, target: TargetNo, change: Altering, now: Instant) {
        let backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));
        let tell_at = now.checked_add(TELL.0).unwrap_or(now);
        self.all.insert(target, Alter { change, running: None, hindrance: None, again_at: now, tell_at, backoff });
    }

    pub(crate) fn change(&self, target: TargetNo) -> Option<&Altering> {
        self.all.get(&target).map(|alter| &alter.change)
    }

    /// A target has no step left.
    pub(crate) fn finish(&mut self, target: TargetNo) {
        if let Some(task) = self.all.remove(&target).and_then(|alter| alter.running) {
            task.abort();
        }
    }

    /// Nor is it filled beside a table any more; gives that table.
    pub(crate) fn forget(&mut self, target: TargetNo) -> Option<String> {
        self.finish(target);
        self.beside.remove(&target)
    }

    /// A target is to take the place of this table, if of any.
    pub(crate) fn fills_beside(&mut self, target: TargetNo, place: Option<String>) {
        self.beside.extend(place.map(|place| (target, place)));
    }

    pub(crate) fn place(&self, target: TargetNo) -> Option<&String> {
        self.beside.get(&target)
    }

    /// Targets that have something left to do, and no step that runs or rests.
    pub(crate) fn due(&self, now: Instant) -> Vec<TargetNo> {
        let due =
            self.all.iter().filter(|(_, alter)| alter.running.is_none() && now >= alter.again_at).map(|(no, _)| no);
        due.chain(self.beside.keys().filter(|no| !self.all.contains_key(no))).copied().collect()
    }

    pub(crate) fn spawn(&mut self, target: TargetNo, step: impl Future<Output = Outcome> + Send + 'static) {
        if let Some(alter) = self.all.get_mut(&target) {
            alter.running = Some(self.tasks.spawn(async move { (target, step.await) }));
        }
    }

    /// A step is to be tried again. Whether it is time to say so.
    pub(crate) fn retry(&mut self, target: TargetNo, why: &str, now: Instant) -> bool {
        let Some(alter) = self.all.get_mut(&target) else { return false };
        (alter.running, alter.hindrance) = (None, Some(why.to_owned()));
        alter.again_at = now.checked_add(alter.backoff.next(&mut fastrand::Rng::new())).unwrap_or(now);
        let tell = now >= alter.tell_at;
        if tell {
            alter.tell_at = now.checked_add(TELL.1).unwrap_or(now);
        }
        tell
    }

    pub(crate) fn is_busy(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// Whether a table in Doris is being changed.
    pub(crate) fn has_steps(&self) -> bool {
        !self.all.is_empty()
    }

    /// Whether a table is being changed or rebuilt.
    pub(crate) fn is_any(&self) -> bool {
        !self.all.is_empty() || !self.beside.is_empty()
    }

    /// The next step that has ended. Waits for ever when none runs. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (TargetNo, Outcome) {
        match self.tasks.join_next().await {
            Some(Ok(ended)) => ended,
            // It was given up; a task never panics by itself.
            Some(Err(_)) | None => core::future::pending().await,
        }
    }

    /// What a target waits for.
    pub(crate) fn reason(&self, target: TargetNo) -> Option<String> {
        let Some(Alter { change, hindrance, .. }) = self.all.get(&target) else {
            return self
                .place(target)
                .map(|place| format!("{place} shows the table as it was, until the new one is filled"));
        };
        let hindrance = hindrance.as_ref().map_or_else(String::new, |why| format!(" ({why})"));
        Some(format!("its table in Doris is being changed, for {:?}{hindrance}", change.statement))
    }
}
