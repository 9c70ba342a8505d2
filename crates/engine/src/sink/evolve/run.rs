//! One step of a target's change, done in Doris. Each is safe to repeat.

use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::table::ExistingColumn;
use millstream_doris_sink::txn::TxnStatus;
use millstream_doris_sink::{Label, SinkError, TargetTable};

use crate::checkpoint::{Step, TableNotes};
use crate::error::chain;
use crate::failpoint::{Hooks, Point, Subject};
use crate::schema::hidden::is_among;
use crate::sink::doris::empty::{empty, name_hash};
use crate::sink::doris::replicas::replicas;
use crate::sink::evolve::columns::SWAPPED;
use crate::sink::evolve::fit::lost_by_rebuild;

/// How long a job of Doris is waited for in one try; it goes on, and is found by the next one.
pub(crate) const JOB_PATIENCE: Duration = Duration::from_secs(10);

/// What came of a step.
#[derive(Debug)]
pub(crate) enum Outcome {
    Done,
    /// The table has these columns.
    Described(Vec<ExistingColumn>),
    /// A rebuild would lose the values of these columns; nothing is done.
    WouldLose(Vec<String>),
    /// Not now: Doris is away, or the table is busy.
    Later(String),
    Refused(String),
}

/// How the names of the tables begin that are filled to take the place of `table`.
pub(crate) fn rebuild_prefix(pipeline: u64, table: &str) -> String {
    format!("ms_new_{pipeline:016x}_{:016x}_", name_hash(table))
}

/// A name for such a table. None is used twice: a statement that comes late finds nothing.
pub(crate) fn rebuild_name(pipeline: u64, table: &str) -> String {
    format!("{}{:08x}", rebuild_prefix(pipeline, table), fastrand::u32(..))
}

/// Creates `plan`, named by [`rebuild_name`], in the shape of `place`, which has these columns. Those that never were the source's stay.
/// What rebuilds have left that were given up is dropped.
pub(crate) async fn create_beside(
    client: &DorisClient,
    (place, columns): (&str, &[ExistingColumn]),
    plan: &TargetTable,
    notes: &TableNotes,
) -> Result<(), SinkError> {
    let prefix = plan.table.trim_end_matches(|c| c != '_');
    for table in client.drop_leftovers(&plan.database, prefix, &plan.table).await? {
        tracing::warn!(
            database = plan.database,
            table,
            "a rebuild was given up, and this account may not drop its table; drop it by hand"
        );
    }
    let of_source = [notes.all_kept(), notes.superseded.clone()].concat();
    let names = columns.iter().map(|column| column.name.as_str());
    let own: Vec<&str> = names.filter(|name| !is_among(name, &of_source) && !name.starts_with(SWAPPED)).collect();
    client.create_successor(place, plan, &own).await
}

/// A target, as a step needs it.
pub(crate) struct Work {
    pub(crate) client: Arc<DorisClient>,
    pub(crate) plan: TargetTable,
    /// The table whose place it is to take.
    pub(crate) place: Option<String>,
    pub(crate) notes: TableNotes,
    /// Its last load.
    pub(crate) last: Option<Label>,
    pub(crate) replicas: Option<u16>,
    pub(crate) buckets: Option<u32>,
}

impl Work {
    pub(crate) async fn take(&self, step: &Step, hooks: &Hooks) -> Outcome {
        let here = Subject::Target { database: &self.plan.database, table: &self.plan.table };
        if let Err(broken) = hooks.at(Point::BeforeStep, here).await {
            return Outcome::Later(broken.to_string());
        }
        match self.run(step).await {
            Ok(outcome) => {
                hooks.at(Point::AfterStep, here).await.map_or_else(|e| Outcome::Later(e.to_string()), |()| outcome)
            }
            Err(e) if passes(&e) => Outcome::Later(chain(&e)),
            Err(e) => Outcome::Refused(chain(&e)),
        }
    }

    async fn run(&self, step: &Step) -> Result<Outcome, SinkError> {
        let (client, database, table) = (&self.client, self.plan.database.as_str(), self.plan.table.as_str());
        match (step, step.of_columns(), &self.place) {
            (_, Some(step), _) => drop(client.alter_table((database, table), &step, JOB_PATIENCE).await?),
            (Step::Describe, ..) => return Ok(Outcome::Described(self.columns_of(table).await?)),
            (Step::Empty, ..) => empty(client, database, table).await?,
            (Step::Create, _, Some(place)) => return self.create(place).await,
            (Step::Replace, _, Some(place)) => return self.replace(place).await,
            _ => return Ok(Outcome::Refused(format!("the state has a step that cannot be taken: {step:?}"))),
        }
        Ok(Outcome::Done)
    }

    /// None, if there is no such table.
    async fn columns_of(&self, table: &str) -> Result<Vec<ExistingColumn>, SinkError> {
        Ok(self.client.describe_table(&self.plan.database, table).await?.map_or_else(Vec::new, |found| found.columns))
    }

    async fn create(&self, place: &str) -> Result<Outcome, SinkError> {
        let columns = self.columns_of(place).await?;
        let lost = lost_by_rebuild(&columns, &self.plan, &self.notes);
        if !lost.is_empty() {
            return Ok(Outcome::WouldLose(lost));
        }
        if columns.is_empty() {
            let replicas = replicas(self.replicas, &self.client).await?;
            self.client.create_table(&self.plan, Some(replicas), self.buckets).await?;
        } else {
            create_beside(&self.client, (place, &columns), &self.plan, &self.notes).await?;
        }
        Ok(Outcome::Done)
    }

    async fn replace(&self, place: &str) -> Result<Outcome, SinkError> {
        let (database, table) = (&self.plan.database, &self.plan.table);
        let new = self.columns_of(table).await?;
        if new.is_empty() {
            return Ok(Outcome::Done);
        }
        if let Some(label) = self.last
            && self.client.label_status(database, label).await? == TxnStatus::Committed
        {
            return Ok(Outcome::Later("the last rows are committed, and not visible yet".to_owned()));
        }
        // Somebody may have added one while the new table was filled.
        let mut lost = lost_by_rebuild(&self.columns_of(place).await?, &self.plan, &self.notes);
        lost.retain(|name| !new.iter().any(|column| column.name == *name));
        if !lost.is_empty() {
            return Ok(Outcome::WouldLose(lost));
        }
        self.client.replace_table(database, place, table).await?;
        Ok(Outcome::Done)
    }
}

/// Whether an error passes by itself: Doris is away, or the table has a job, whoever began it.
pub(crate) fn passes(error: &SinkError) -> bool {
    error.is_retryable() || chain(error).contains("is not NORMAL")
}
