//! Sends loads and commits with the caller's pacing and compression.

use core::time::Duration;

use tokio::time::{Instant, sleep};

use super::compression::Compression;
use super::pacing::{Pacing, Unpaced};
use super::{Load, LoadStyle, Loaded};
use crate::classify::{CommitOutcome, classify_commit};
use crate::client::DorisClient;
use crate::error::{Kind, SinkError};
use crate::label::Label;
use crate::request::{GroupCommit, TxnOperation, TxnRef};
use crate::response::parse_txn;
use crate::retry::Backoff;
use crate::txn::TxnStatus;

/// A client with options for its loads and commits.
#[derive(Clone, Copy)]
#[must_use]
pub struct Sender<'c> {
    client: &'c DorisClient,
    compression: Compression,
    pacing: &'c dyn Pacing,
}

impl<'c> Sender<'c> {
    pub(crate) const fn new(client: &'c DorisClient) -> Self {
        Self { client, compression: client.compression, pacing: &Unpaced }
    }

    /// Uses another compression than the client's own.
    pub const fn with_compression(self, compression: Compression) -> Self {
        Self { compression, ..self }
    }

    /// Reports each attempt to `pacing`, and sends loads at the times that it allows.
    pub const fn paced_by(self, pacing: &'c dyn Pacing) -> Self {
        Self { pacing, ..self }
    }

    /// Sends a load, with retries. With group commit, it returns only when the rows are visible.
    ///
    /// # Errors
    /// Same as [`DorisClient::load`]. The error is `is_retryable` if the group was aborted.
    pub async fn load(self, load: &Load<'_>, style: LoadStyle) -> Result<Loaded, SinkError> {
        let (loaded, group) = self.client.run_load(load, style, self.compression, self.pacing).await?;
        if let Some(group) = group {
            self.pacing.accepted();
            self.await_group(load, style, &group).await?;
        }
        Ok(loaded)
    }

    /// Waits until the group commit with the label `group` is visible.
    ///
    /// A successful reply does not mean that. In async mode, the rows appear up to `group_commit_interval_ms` later. In
    /// sync mode, the reply reports success even if the group's commit fails. Only the state of the label is reliable.
    async fn await_group(self, load: &Load<'_>, style: LoadStyle, group: &str) -> Result<(), SinkError> {
        let client = self.client;
        let started = Instant::now();
        let mut rng = client.rng();
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
        loop {
            let (problem, is_lost) = match client.status_of(load.database, group).await {
                Ok(TxnStatus::Visible) => return Ok(()),
                // Only in sync mode are the rows lost. In async mode, the BE replays the group from its WAL with the
                // same label.
                Ok(TxnStatus::Aborted | TxnStatus::Unknown) => {
                    (Some(format!("the group commit {group} was aborted")), style.group_commit == GroupCommit::Sync)
                }
                Ok(_) => (None, false),
                Err(error) if error.is_retryable() => (Some(error.to_string()), false),
                Err(error) => return Err(error),
            };
            if is_lost || started.elapsed() > client.options.give_up {
                let what = format!("loading into {}.{}", load.database, load.table);
                let text = problem.unwrap_or_else(|| format!("the group commit {group} is not visible"));
                return Err(SinkError::new(Kind::GaveUp { what, text }));
            }
            problem.iter().for_each(|problem| self.pacing.refused(problem));
            sleep(backoff.next(&mut rng)).await;
        }
    }

    /// Like [`Self::commit`], for a [tracked](DorisClient::track_load) load.
    ///
    /// # Errors
    /// The same.
    pub async fn commit_tracked(self, database: &str, label: Label, txn_id: u64) -> Result<CommitOutcome, SinkError> {
        let request = self.client.unanswered.commit_request(label);
        let outcome = self.commit(database, txn_id).await?;
        request.answered();

        if matches!(outcome, CommitOutcome::Done | CommitOutcome::AlreadyDone) {
            self.client.unanswered.committed(label);
        }
        Ok(outcome)
    }

    /// Commits a PRECOMMITTED transaction, with retries.
    ///
    /// # Errors
    /// Same as [`DorisClient::commit`].
    pub async fn commit(self, database: &str, txn_id: u64) -> Result<CommitOutcome, SinkError> {
        let outcome = self
            .client
            .operate(database, TxnOperation::Commit, TxnRef::Id(txn_id), self.pacing, |reply| {
                match classify_commit(parse_txn(reply.status.as_u16(), &reply.body)) {
                    CommitOutcome::Retry { message } => Err(message),
                    other => Ok(other),
                }
            })
            .await?;
        match outcome {
            CommitOutcome::Fatal { cause, message } => {
                let what = format!("commit of transaction {txn_id} in {database}");
                Err(self.client.refusal(what, cause, message.to_string(), database))
            }
            CommitOutcome::Aborted { message } => {
                Ok(CommitOutcome::Aborted { message: self.client.shown(message, "") })
            }
            other => Ok(other),
        }
    }
}
