//! Reports the errors of background tasks that retry on their own, so that none of them fails silently.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::tasks::Retrying;

/// A recurring background task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    Probe,
    TargetCheck,
    RestoreCheck,
    Login,
    OtherHosts,
    BinlogStatus,
    OldestBinlog,
    MemoryTables,
}

impl Task {
    const fn failure(self) -> &'static str {
        match self {
            Self::Probe => "cannot read the source's replication status and binlog position",
            Self::TargetCheck => "cannot check the columns of the target tables in Doris",
            Self::RestoreCheck => "cannot check whether a target table was restored or truncated in Doris",
            Self::Login => "new logins to the source fail, so the pipeline could not reconnect",
            Self::OtherHosts => "cannot check another host of source.url",
            Self::BinlogStatus => "cannot read the source's binlog list, retention and table sizes",
            Self::OldestBinlog => "cannot read the age of the source's oldest binlog",
            Self::MemoryTables => "cannot watch the source's MEMORY tables",
        }
    }
}

/// The tasks whose last attempt failed, each with whether it has failed for long enough to be a warning.
#[derive(Debug, Default)]
pub(crate) struct Failures(BTreeMap<Task, (Retrying, bool)>);

impl Failures {
    /// Records the result of an attempt. A single failure is normal while a server restarts, so it is logged as
    /// information. A lasting one is a warning.
    pub(super) fn note(&mut self, task: Task, error: Option<String>, now: Instant) {
        let earlier = self.0.remove(&task);
        let was_lasting = earlier.as_ref().is_some_and(|(_, is_lasting)| *is_lasting);
        let Some(error) = error else {
            if was_lasting {
                tracing::info!("resolved: {}", task.failure());
            }
            return;
        };
        let reason = format!("{}: {error}", task.failure());
        let retrying = Retrying::after(earlier.as_ref().map(|(retrying, _)| retrying), reason, now);
        let is_lasting = retrying.delay(now).is_some();
        if earlier.is_none() {
            tracing::info!(reason = error, "{}; retrying", task.failure());
        } else if is_lasting && !was_lasting {
            tracing::warn!(reason = error, "{}; retrying", task.failure());
        }
        self.0.insert(task, (retrying, is_lasting));
    }

    pub(super) fn of(&self, task: Task) -> Option<&Retrying> {
        self.0.get(&task).map(|(retrying, _)| retrying)
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.values().map(|(retrying, _)| retrying.reason.clone())
    }
}
