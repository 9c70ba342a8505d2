//! Schema changes of a target. Light ones are done when the statement returns. Heavy ones are jobs, one at a time for each
//! table, that wait for every transaction that was begun before them: a PRECOMMITTED load whose commit waits for the job
//! would hold both for ever.

use core::time::Duration;

use millstream_wire::ResultSet;
use tokio::time::{Instant, sleep};

use super::sql::literal;
use super::{DorisClient, Scope, TableStatement};
use crate::classify::FatalCause;
use crate::error::{Kind, SinkError};
use crate::retry::Backoff;
use crate::table::{ExistingColumn, ExistingTable, quote_name};
use crate::txn::TxnStatus;
use crate::types::DorisType;

/// What becomes of a column that is no part of the key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "made by callers")]
pub enum ColumnChange {
    /// A new last column, NULL in the rows that are there.
    Add {
        /// Its name.
        name: String,
        /// Its type.
        doris_type: DorisType,
    },
    /// The column goes, with what is in it.
    Drop {
        /// Its name.
        name: String,
    },
    /// Another type, to which Doris can cast what is there.
    Modify {
        /// Its name.
        name: String,
        /// The type it gets.
        doris_type: DorisType,
    },
}

impl From<&ColumnChange> for SchemaStep {
    fn from(change: &ColumnChange) -> Self {
        match change.clone() {
            ColumnChange::Add { name, doris_type } => Self::Add { name, doris_type, default: None },
            ColumnChange::Drop { name } => Self::Drop { name },
            ColumnChange::Modify { name, doris_type } => Self::Modify { name, doris_type, nullable: false },
        }
    }
}

impl ColumnChange {
    /// Whether `table` is as the change makes it.
    #[must_use]
    pub fn is_done(&self, table: &ExistingTable) -> bool {
        SchemaStep::from(self).is_done(table)
    }

    /// Whether Doris does it at once, without a job that waits for transactions (with `light_schema_change`, which tables have
    /// since 2.0): a value column comes or goes, or a VARCHAR gets longer.
    #[must_use]
    pub fn is_light(&self, table: &ExistingTable) -> bool {
        SchemaStep::from(self).is_light(table)
    }
}

/// One step by which a table gets the columns that it is to have. Whether it is done, the table tells.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SchemaStep {
    /// A new last column.
    Add {
        /// Its name.
        name: String,
        /// Its type.
        doris_type: DorisType,
        /// What it is in the rows that are there; `None`: NULL.
        default: Option<String>,
    },
    /// The column goes, with what is in it.
    Drop {
        /// Its name.
        name: String,
    },
    /// The column gets another name.
    Rename {
        /// Its name.
        name: String,
        /// Its new name, which no column has.
        to: String,
    },
    /// Another type, to which Doris can cast what is there.
    Modify {
        /// Its name.
        name: String,
        /// The type it gets.
        doris_type: DorisType,
        /// It may be NULL from now on; if not, that stays as it is.
        nullable: bool,
    },
}

impl SchemaStep {
    fn name(&self) -> &str {
        match self {
            Self::Add { name, .. } | Self::Drop { name } | Self::Modify { name, .. } | Self::Rename { name, .. } => {
                name
            }
        }
    }

    fn column<'t>(&self, table: &'t ExistingTable) -> Option<&'t ExistingColumn> {
        find(table, self.name())
    }

    fn scope(&self) -> Scope {
        let to = if let Self::Rename { to, .. } = self { Some(to.as_str()) } else { None };
        Scope::Columns([self.name()].into_iter().chain(to).map(str::to_lowercase).collect())
    }

    fn is_ascii(&self) -> bool {
        let to = if let Self::Rename { to, .. } = self { to } else { "" };
        self.name().is_ascii() && to.is_ascii()
    }

    /// Whether `table` is as the step makes it.
    #[must_use]
    pub fn is_done(&self, table: &ExistingTable) -> bool {
        match (self, self.column(table)) {
            (Self::Drop { .. }, column) => column.is_none(),
            (Self::Add { doris_type, .. }, Some(column)) => doris_type.fits_described(&column.type_text),
            (Self::Modify { doris_type, nullable, .. }, Some(column)) => {
                doris_type.matches_described(&column.type_text) && (column.nullable || !nullable)
            }
            (Self::Rename { to, .. }, None) => find(table, to).is_some(),
            (_, _) => false,
        }
    }

    fn is_light(&self, table: &ExistingTable) -> bool {
        match self {
            Self::Add { .. } | Self::Drop { .. } => self.column(table).is_none_or(|column| !column.key),
            Self::Rename { .. } => true,
            Self::Modify { doris_type, nullable, .. } => {
                let varchar = |column: &ExistingColumn| {
                    column.type_text.to_ascii_lowercase().starts_with("varchar") && (column.nullable || !nullable)
                };
                matches!(doris_type, DorisType::VarChar(_)) && self.column(table).is_some_and(varchar)
            }
        }
    }

    fn statement(&self, name: &str, table: &ExistingTable) -> String {
        let column = quote_name(self.name());
        match self {
            Self::Add { doris_type, default, .. } => {
                let default = default.as_ref().map_or_else(String::new, |text| format!(" DEFAULT {}", literal(text)));
                format!("ALTER TABLE {name} ADD COLUMN {column} {doris_type} NULL{default}")
            }
            Self::Drop { .. } => format!("ALTER TABLE {name} DROP COLUMN {column}"),
            Self::Rename { to, .. } => format!("ALTER TABLE {name} RENAME COLUMN {column} {}", quote_name(to)),
            // What is not said again would be changed too.
            Self::Modify { doris_type, nullable, .. } => {
                let stays = !nullable && self.column(table).is_some_and(|column| !column.nullable);
                format!(
                    "ALTER TABLE {name} MODIFY COLUMN {column} {doris_type} {}",
                    if stays { "NOT NULL" } else { "NULL" }
                )
            }
        }
    }
}

fn find<'t>(table: &'t ExistingTable, name: &str) -> Option<&'t ExistingColumn> {
    table.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
}

/// Whether the front end met a fault of its own.
fn has_thrown(error: &(dyn core::error::Error + 'static)) -> bool {
    core::iter::successors(Some(error), |error| error.source())
        .any(|error| error.to_string().contains("Unexpected exception"))
}

/// How a change of a table came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "there is no fourth way")]
pub enum Altered {
    /// The table was so already: by an earlier try, for example.
    Before,
    /// At once.
    AtOnce,
    /// By a job, which has finished.
    ByJob,
}

/// A change of a table's columns, as Doris lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Job {
    id: String,
    state: String,
    message: String,
}

impl Job {
    /// The newest one of a table, the first row.
    fn newest(jobs: &ResultSet) -> Option<Self> {
        let text = |name| jobs.text(0, name).unwrap_or_default().to_owned();
        (!jobs.is_empty()).then(|| Self { id: text("JobId"), state: text("State"), message: text("Msg") })
    }

    fn runs(&self) -> bool {
        !["FINISHED", "CANCELLED"].iter().any(|end| self.state.eq_ignore_ascii_case(end))
    }
}

impl DorisClient {
    /// Changes a column and returns once the table is so. Safe to repeat: what is done is not done again, and a job that an
    /// earlier call began is waited for.
    ///
    /// A heavy change is not begun while a transaction whose label begins with `ours` (see
    /// [`Label::prefix`](crate::Label::prefix)) is open in the database, where the account may list them: commit or abort it first. `patience` is the longest that
    /// a job may take, which waits for the transactions of others too; loads go on meanwhile.
    ///
    /// # Errors
    /// `is_retryable` for open transactions, for a job that takes longer, and when the SQL port does not answer; else
    /// refused, or cancelled.
    pub async fn alter_column(
        &self,
        (database, table): (&str, &str),
        change: &ColumnChange,
        ours: &str,
        patience: Duration,
    ) -> Result<Altered, SinkError> {
        self.step((database, table), &change.into(), Some(ours), patience).await
    }

    /// Does one step and returns once the table is so, as [`alter_column`](Self::alter_column): for a table of which no transaction of
    /// the caller's is open. Others may be.
    ///
    /// # Errors
    /// As there.
    pub async fn alter_table(
        &self,
        place: (&str, &str),
        step: &SchemaStep,
        patience: Duration,
    ) -> Result<Altered, SinkError> {
        self.step(place, step, None, patience).await
    }

    async fn step(
        &self,
        (database, table): (&str, &str),
        change: &SchemaStep,
        ours: Option<&str>,
        patience: Duration,
    ) -> Result<Altered, SinkError> {
        let what = format!("changing the column {} of {database}.{table}", change.name());
        let refused = |cause, text: String| SinkError::new(Kind::Refused { what: what.clone(), cause, text });
        let deadline = Instant::now().checked_add(patience);
        let (mut how, mut sent) = (Altered::Before, false);
        loop {
            let before = self.newest_job(database, table).await?;
            if let Some(job) = before.as_ref().filter(|job| job.runs()) {
                // One that an earlier try began, or somebody else's: only one can be.
                match self.job_ends(&what, (database, table), job, deadline).await {
                    Err(error) if error.is_retryable() || error.fatal_cause().is_none() => return Err(error),
                    // Finished or cancelled: whether there is something left to do, the table tells.
                    _ => how = Altered::ByJob,
                }
                continue;
            }
            let existing = self.describe_table(database, table).await?;
            let existing =
                existing.ok_or_else(|| refused(FatalCause::UnknownTable, "there is no such table".into()))?;
            if change.is_done(&existing) {
                return Ok(how);
            }
            if core::mem::replace(&mut sent, true) {
                return Err(refused(FatalCause::Unknown, "Doris says that it is done, and the table is not so".into()));
            }
            if let Some(ours) = ours.filter(|_| !change.is_light(&existing)) {
                self.nothing_is_open(&what, database, ours).await?;
            }
            let name = format!("{}.{}", quote_name(database), quote_name(table));
            let mut statement = change.statement(&name, &existing);
            if let SchemaStep::Modify { name: column, .. } = change
                && let Some(default) = self.default_of(&name, column).await?
            {
                // What is not said again would be changed too, which Doris refuses.
                statement.push_str(&format!(" DEFAULT {}", literal(&default)));
            }
            let statement =
                TableStatement { table: format!("{database}.{table}"), sql: statement, scope: change.scope() };
            let answer = self.change_table(&what, &statement, !change.is_ascii()).await;
            let now = self.newest_job(database, table).await?;
            how = match (now.filter(|now| before.is_none_or(|before| before.id != now.id)), answer) {
                (None, Ok(_)) => Altered::AtOnce,
                // Doris 2.1 and 3.0 before 2025 throw in the middle of RENAME COLUMN: the table shows the new name, and nothing says that it lasts.
                (None, Err(error)) if has_thrown(&error) => return Err(error),
                // The statement may have been done before its answer was lost.
                (None, Err(error)) => match self.describe_table(database, table).await? {
                    Some(now) if change.is_done(&now) => Altered::AtOnce,
                    _ => return Err(error),
                },
                (Some(job), answer) => {
                    // Light changes are listed too, as done.
                    let at_once = answer.is_ok() && !job.runs();
                    // The job may be of somebody who came first.
                    sent = answer.is_ok();
                    self.job_ends(&what, (database, table), &job, deadline).await?;
                    if at_once { Altered::AtOnce } else { Altered::ByJob }
                }
            };
        }
    }

    /// The default of a column, if it has one.
    async fn default_of(&self, table: &str, column: &str) -> Result<Option<String>, SinkError> {
        let described = self.sql.query("describing a table", &format!("DESC {table}")).await?;
        let is = |row: &usize| described.text(*row, "Field").is_some_and(|name| name.eq_ignore_ascii_case(column));
        let row = (0..described.len()).find(is);
        Ok(row.and_then(|row| described.text(row, "Default")).map(str::to_owned))
    }

    /// Waits for the end of a job.
    async fn job_ends(
        &self,
        what: &str,
        (database, table): (&str, &str),
        job: &Job,
        deadline: Option<Instant>,
    ) -> Result<(), SinkError> {
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
        let mut rng = self.rng();
        loop {
            // A later job means that this one has ended; whether well, the table tells.
            let now = self.newest_job(database, table).await?.filter(|now| now.id == job.id);
            match now {
                Some(now) if now.runs() => {
                    if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                        let text = format!("the job {} is {}", now.id, now.state);
                        return Err(SinkError::new(Kind::GaveUp { what: what.to_owned(), text }));
                    }
                }
                Some(now) if now.state.eq_ignore_ascii_case("CANCELLED") => {
                    let text = format!("the job {} was cancelled: {}", now.id, now.message);
                    let (what, cause) = (what.to_owned(), FatalCause::Unknown);
                    return Err(SinkError::new(Kind::Refused { what, cause, text }));
                }
                _ => return Ok(()),
            }
            sleep(backoff.next(&mut rng)).await;
        }
    }

    async fn nothing_is_open(&self, what: &str, database: &str, ours: &str) -> Result<(), SinkError> {
        let open = |status: &TxnStatus| matches!(status, TxnStatus::Prepare | TxnStatus::PreCommitted);
        // An account that may not list them has to know what it has begun.
        let listed = self.listed(what, database, ours).await?.unwrap_or_default();
        match listed.iter().find(|txn| open(&txn.status)) {
            None => Ok(()),
            Some(txn) => {
                let text =
                    format!("it would wait for transaction {} ({}), which is open: commit it first", txn.id, txn.label);
                Err(SinkError::new(Kind::GaveUp { what: what.to_owned(), text }))
            }
        }
    }

    /// The state of the newest change of a table's columns, such as `WAITING_TXN`, or `FINISHED`, which light ones are from the
    /// beginning; `None` if there was none.
    ///
    /// # Errors
    /// When the SQL port does not answer.
    pub async fn schema_change(&self, database: &str, table: &str) -> Result<Option<String>, SinkError> {
        Ok(self.newest_job(database, table).await?.map(|job| job.state))
    }

    async fn newest_job(&self, database: &str, table: &str) -> Result<Option<Job>, SinkError> {
        let (database, table) = (quote_name(database), literal(table));
        let sql = format!(
            "SHOW ALTER TABLE COLUMN FROM {database} WHERE TableName = {table} ORDER BY CreateTime DESC LIMIT 1"
        );
        Ok(Job::newest(&self.sql.query("looking up a schema change", &sql).await?))
    }
}
