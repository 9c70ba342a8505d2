//! Executes the steps of one shard of a merged table. No step removes rows or columns that another shard has.

use millstream_doris_sink::SinkError;

use super::rewrite::is_about_layout;
use super::{JOB_WAIT, StepJob};
use crate::checkpoint::{NewType, Step};
use crate::error::chain;
use crate::schema::hidden::has_column_name;
use crate::sink::evolve::fit::{definition_after, inexact_cast};
use crate::sink::shards::does_not_fit;
use crate::topology::Outcome;

impl StepJob {
    /// Executes the shard-specific part of a step. Returns `None` if the target is not a shard, or if the caller must
    /// continue with the normal handling.
    pub(super) async fn run_for_shard(&self, step: &Step) -> Result<Option<Outcome>, SinkError> {
        if self.destination.shard.is_none() {
            return Ok(None);
        }
        if self.may_create() {
            let damaged = self.members.damaged(&self.client, &self.destination.name).await?;
            if !damaged.is_empty() {
                return Ok(Some(Outcome::Damaged(damaged)));
            }
        }

        Ok(match step {
            Step::Add { .. } => Some(self.add_column(step).await?),
            Step::Cast(wanted) => Some(self.check_numbers(wanted).await?),
            Step::Adopt => Some(self.grow_merged_table().await?),
            Step::Reset => match self.grow_merged_table().await? {
                Outcome::Done => None,
                outcome => Some(outcome),
            },
            // Settings may give a shard a column that its source table lacks.
            Step::Drop { name } if has_column_name(name, &self.merged_columns) => Some(Outcome::Done),
            Step::Describe | Step::Modify { .. } | Step::Create | Step::Replace => Some(Outcome::Refused(format!(
                "the state contains a step that a merged table does not allow: {step:?}"
            ))),
            _ => None,
        })
    }

    /// Tells the other pipelines of a merged table that it may lack their rows.
    pub(super) async fn notify_owners(&self) -> Result<(), SinkError> {
        let Some(claims) = self.claims.as_ref().filter(|_| self.destination.shard.is_some()) else { return Ok(()) };
        claims.notify_owners(&self.destination.name).await
    }

    async fn grow_merged_table(&self) -> Result<Outcome, SinkError> {
        if self.columns_of(&self.plan.table).await?.is_empty() {
            self.notify_owners().await?;
            self.create_plain(&self.plan).await?;
            tracing::info!(table = %self.destination.name, "created");
        }

        let differences = match self.client.alter().grow_table(&self.plan, JOB_WAIT).await {
            Ok(differences) if differences.is_empty() => return Ok(Outcome::Done),
            Err(e) if !e.is_retryable() && is_about_layout(&e) => vec![chain(&e)],
            other => other?,
        };

        let widened = definition_after(&self.columns_of(&self.plan.table).await?, &self.plan, None);
        let helps = widened.is_some_and(|table| self.plan.growth(&table.as_created()).is_ok());
        Ok(if helps { Outcome::NeedsRewrite } else { Outcome::Refused(does_not_fit(&self.plan, &differences)) })
    }

    /// Copies a merged table into wider types. If its values do not fit them, as in a DECIMAL that gains decimals at the cost of
    /// other digits, a resync would only fail again.
    pub(super) async fn widen_merged_table(&self, into: &str, attempt: u32) -> Result<Outcome, SinkError> {
        let why = match self.rewrite(into, None, attempt).await {
            Ok(Outcome::Refused(why)) => why,
            Err(e) if !e.is_retryable() && !e.is_auth() => chain(&e),
            other => return other,
        };
        Ok(Outcome::Refused(does_not_fit(&self.plan, &[why])))
    }

    /// Number columns get their decimals when the merged table grows. In a text column, old rows would keep their digits.
    async fn check_numbers(&self, wanted: &[NewType]) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(&self.plan.table).await?;
        Ok(if inexact_cast(&columns, wanted).is_some() { Outcome::NeedsRefill } else { Outcome::Done })
    }

    /// Adds a column to a merged table. The shard's existing rows get the column's default, even if another shard added it.
    async fn add_column(&self, step: &Step) -> Result<Outcome, SinkError> {
        let Step::Add { name, default, .. } = step else { return Ok(Outcome::Done) };
        let Some(change) = step.of_columns() else { return Ok(Outcome::Done) };

        let place = (&*self.plan.database, &*self.plan.table);
        let mut found = self.client.catalog().column_default(place, name).await?;
        if found.is_none() {
            let comment = self.layout.comments.of_column(name).unwrap_or_default();
            match self.client.alter().alter_table(place, &change, comment, JOB_WAIT).await {
                Err(e) if e.is_retryable() => return Err(e),
                // Another shard may have added the column first. If not, the refill adds the column without a default.
                _ => found = self.client.catalog().column_default(place, name).await?,
            }
        }
        Ok(if found.as_ref() == Some(default) { Outcome::Done } else { Outcome::NeedsRefill })
    }
}
