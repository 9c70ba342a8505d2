//! Executes the steps of one shard of a merged table. The table only grows, and no step touches another shard's rows.

use std::time::Duration;

use millstream_doris_sink::client::Shard;
use millstream_doris_sink::txn::TxnStatus;
use millstream_doris_sink::{Mode, SinkError};

use super::{JOB_PATIENCE, Work};
use crate::checkpoint::Step;
use crate::sink::doris::empty::{empty_shard, sweep_shard};
use crate::sink::removal::Permit;
use crate::sink::shards::does_not_fit;
use crate::topology::Outcome;

/// How often the last load of the merged table is asked about in one try, and at which interval.
const POLLS: (u32, Duration) = (100, Duration::from_millis(100));

impl Work {
    /// `None`: it waits for the last load.
    pub(super) async fn run_for_shard(&self, name: &str, step: &Step) -> Result<Option<Outcome>, SinkError> {
        let shard = Shard::new((&self.plan.database, &self.plan.table), name);
        if matches!(step, Step::Empty | Step::Reset | Step::Clear | Step::Sweep) && !self.is_last_load_visible().await?
        {
            return Ok(None);
        }
        if self.may_create() {
            let damaged = self.members.damaged(&self.client, &self.destination.name).await?;
            if !damaged.is_empty() {
                return Ok(Some(Outcome::Damaged(damaged)));
            }
        }
        Ok(Some(match step {
            Step::Add { .. } => self.add_column(step).await?,
            Step::Adopt => self.grow().await?,
            Step::Empty | Step::Reset | Step::Clear | Step::Sweep => match self.permit(step) {
                Some(permit) => self.remove_from_shard(shard, step, permit).await?,
                None => Outcome::Denied,
            },
            _ => Outcome::Refused(format!("the state contains a step that a merged table does not allow: {step:?}")),
        }))
    }

    async fn remove_from_shard(&self, shard: Shard<'_>, step: &Step, permit: Permit<'_>) -> Result<Outcome, SinkError> {
        match (step, self.destination.sweep) {
            (Step::Reset, _) => match self.grow().await? {
                Outcome::Done => self.reset_shard(shard, permit).await,
                other => Ok(other),
            },
            (Step::Clear, _) => self.clear_shard(shard, permit).await,
            (Step::Empty, _) => {
                empty_shard(&self.client, (shard, self.plan.mode), permit).await.map(|()| Outcome::Done)
            }
            (_, None) => Ok(Outcome::Done),
            (_, Some(sweep)) => {
                let rows = sweep_shard(&self.client, (shard, self.plan.mode), sweep.up_to, permit).await?;
                tracing::info!(table = %self.destination.name, shard = shard.name, rows, "sweep done: the stale rows are removed");
                Ok(Outcome::Done)
            }
        }
    }

    /// The other shards keep loading, so the next try would have a later load to wait for.
    async fn is_last_load_visible(&self) -> Result<bool, SinkError> {
        let Some(label) = self.last else { return Ok(true) };
        for _ in 0..POLLS.0 {
            if self.client.label_status(&self.plan.database, label).await? != TxnStatus::Committed {
                return Ok(true);
            }
            tokio::time::sleep(POLLS.1).await;
        }
        Ok(false)
    }

    async fn grow(&self) -> Result<Outcome, SinkError> {
        if self.columns_of(&self.plan.table).await?.is_empty() {
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
        }
        let differences = self.client.grow_table(&self.plan, JOB_PATIENCE).await?;
        Ok(if differences.is_empty() {
            Outcome::Done
        } else {
            Outcome::Refused(does_not_fit(&self.plan, &differences))
        })
    }

    /// The shard's rows in Doris have the column's default there, whoever has added it.
    async fn add_column(&self, step: &Step) -> Result<Outcome, SinkError> {
        let (Step::Add { name, default, .. }, Some(change)) = (step, step.of_columns()) else {
            return Ok(Outcome::Done);
        };
        let place = (&*self.plan.database, &*self.plan.table);
        let mut found = self.client.column_default(place, name).await?;
        if found.is_none() {
            let comment = self.layout.comments.of_column(name).unwrap_or_default();
            match self.client.alter_table_commented(place, &change, comment, JOB_PATIENCE).await {
                Err(e) if e.is_retryable() => return Err(e),
                // Another shard may have been first. If not, the refill adds the column without a default.
                _ => found = self.client.column_default(place, name).await?,
            }
        }
        Ok(if found.as_ref() == Some(default) { Outcome::Done } else { Outcome::NeedsRefill })
    }

    async fn reset_shard(&self, shard: Shard<'_>, permit: Permit<'_>) -> Result<Outcome, SinkError> {
        let former = self.notes.former_shards.iter().filter(|(sink, _)| *sink == self.destination.name.pair());
        for name in former.map(|(_, name)| name).filter(|name| *name != shard.name) {
            let former = Shard::new((shard.database, shard.table), name);
            empty_shard(&self.client, (former, self.plan.mode), permit).await?;
        }
        self.clear_shard(shard, permit).await
    }

    async fn clear_shard(&self, shard: Shard<'_>, permit: Permit<'_>) -> Result<Outcome, SinkError> {
        if let Some(ranges) = self.present_rows.as_ref().filter(|_| self.plan.mode == Mode::Append) {
            for numbers in ranges {
                self.client.delete_shard_history(shard, *numbers).await?;
            }
        } else if let Some(last) = self.client.max_shard_sequence(shard, self.plan.mode).await? {
            // A statement with this limit would hide or remove the rows of the scan.
            if self.next_scan_row.is_some_and(|next| next <= last) {
                return Ok(Outcome::NeedsRestart);
            }
            sweep_shard(&self.client, (shard, self.plan.mode), last, permit).await?;
        }
        tracing::info!(table = %self.destination.name, shard = shard.name, "emptied");
        Ok(Outcome::Done)
    }
}
