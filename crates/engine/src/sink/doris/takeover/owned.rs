//! Checks during a run that this process still owns the pipeline.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use millstream_doris_sink::client::{DorisClient, NameSum, mark_columns};
use millstream_doris_sink::table::ExistingTable;
use tokio::time::Instant;

use crate::error::RunError;
use crate::sink::doris::schema_check::{TableRole, Watched};
use crate::sink::doris::takeover::{MAX_CHECK_AGE, superseded};
use crate::sink::doris::txn::unanswered;

/// Checks before commits that no other process has taken over the pipeline.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owned {
    pub(crate) table: String,
    pub(crate) mark: String,
    /// The databases whose marker table identifies this process.
    pub(crate) databases: BTreeSet<String>,
    /// When a marker table last confirmed that this process is the active one.
    pub(crate) looked: Arc<Mutex<Option<Instant>>>,
}

impl Owned {
    /// The marker tables to check together with `targets`.
    pub(crate) fn watched(&self, targets: &[Watched]) -> Vec<Watched> {
        let databases: BTreeSet<&String> = targets.iter().map(|target| &target.database).collect();
        let marked = databases.into_iter().filter(|database| self.databases.contains(*database));
        let names = NameSum::of(mark_columns(&self.mark));
        let of = |database: &String| Watched {
            matter: TableRole::Mark,
            database: database.clone(),
            table: self.table.clone(),
            names,
        };
        marked.map(of).collect()
    }

    /// Fails if a changed marker table identifies another process. A dropped marker table is not an error; it is
    /// recreated at the next startup.
    pub(crate) fn is_in(&self, mark: Option<&ExistingTable>) -> Result<(), RunError> {
        let Some(column) = mark.and_then(|mark| mark.columns.last()).filter(|column| column.name != self.mark) else {
            return Ok(());
        };
        Err(superseded(&self.table, column.name.parse().ok().as_ref()))
    }

    /// Confirms ownership, unless that was just done. Call it before sending loads that cannot be aborted.
    pub(crate) async fn confirm_recent(&self, client: &DorisClient, database: &str) -> Result<(), RunError> {
        let now = Instant::now();
        let last = self.looked.lock().map_or(None, |at| *at);
        if last.is_some_and(|at| now.duration_since(at) < MAX_CHECK_AGE) {
            return Ok(());
        }
        self.holds(client, database).await?;
        if let Ok(mut at) = self.looked.lock() {
            *at = Some(now);
        }
        Ok(())
    }

    /// Confirms ownership in one database, after opening a transaction that a successor would abort.
    pub(crate) async fn holds(&self, client: &DorisClient, database: &str) -> Result<(), RunError> {
        if !self.databases.contains(database) {
            return Ok(());
        }
        match client.mark(database, &self.table).await.map_err(unanswered)? {
            Some(mark) if mark != self.mark => Err(superseded(database, mark.parse().ok().as_ref())),
            _ => Ok(()),
        }
    }
}
