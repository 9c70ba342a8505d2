//! Checks during a run that this process still owns the pipeline.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use millstream_doris_sink::DorisClient;
use millstream_doris_sink::internal::{ExistingTable, NameSum, mark_columns};
use tokio::time::Instant;

use crate::checkpoint::Mark;
use crate::error::RunError;
use crate::mutex::lock;
use crate::sink::doris::checks::schema_check::{TableRole, Watched};
use crate::sink::doris::commit::txn::unanswered;
use crate::sink::doris::takeover::{MAX_CHECK_AGE, superseded};

/// The latest ownership marks that this process has chosen in its era. Tasks share them, because a mark can be renewed
/// while they read it.
#[derive(Clone, Debug, Default)]
pub(super) struct OwnMarks(Arc<Mutex<VecDeque<Mark>>>);

impl OwnMarks {
    const REMEMBERED: usize = 1024;

    pub(super) fn add(&self, mark: Mark) {
        let mut marks = lock(&self.0);
        marks.retain(|earlier| earlier.era == mark.era);
        marks.push_front(mark);
        marks.truncate(Self::REMEMBERED);
    }

    pub(super) fn contains(&self, mark: &Mark) -> bool {
        lock(&self.0).contains(mark)
    }
}

/// Checks before commits that no other process has taken over the pipeline.
#[derive(Clone, Debug, Default)]
pub(crate) struct Owned {
    pub(crate) table: String,
    pub(super) marks: OwnMarks,
    /// The databases whose marker table identifies this process, each with the mark that was last seen there.
    pub(super) databases: BTreeMap<String, Mark>,
    /// When the last check began that has confirmed this process as the active one.
    pub(crate) confirmed_at: Arc<Mutex<Option<Instant>>>,
    /// One lock for each of the `databases`, held during its check, so that a slow one delays no other database.
    pub(super) checks: Arc<BTreeMap<String, tokio::sync::Mutex<()>>>,
}

impl Owned {
    fn is_own(&self, mark: &str) -> bool {
        mark.parse().is_ok_and(|mark| self.marks.contains(&mark))
    }

    /// The marker tables to check together with `targets`.
    pub(crate) fn watched(&self, targets: &[Watched]) -> Vec<Watched> {
        let databases: BTreeSet<&String> = targets.iter().map(|target| &target.database).collect();
        let marked = databases.into_iter().filter_map(|database| self.databases.get_key_value(database));
        let of = |(database, mark): (&String, &Mark)| Watched {
            role: TableRole::Mark,
            database: database.clone(),
            table: self.table.clone(),
            names: NameSum::of(mark_columns(&mark.to_string())),
        };
        marked.map(of).collect()
    }

    /// Fails if a changed marker table identifies another process. One that was dropped or restored restarts the
    /// pipeline, which writes its marks and claims again.
    pub(crate) fn is_in(&self, mark: Option<&ExistingTable>) -> Result<(), RunError> {
        self.require(&self.table, mark.and_then(|mark| mark.columns.last()).map(|column| &*column.name))
    }

    fn require(&self, place: &str, found: Option<&str>) -> Result<(), RunError> {
        if found.is_some_and(|mark| self.is_own(mark)) {
            return Ok(());
        }
        let mark = found.and_then(|mark| mark.parse::<Mark>().ok());
        if found.is_none() || mark.is_some_and(|mark| self.databases.values().all(|own| mark.era < own.era)) {
            return Err(RunError::retryable(format!(
                "the marker table {} was dropped or restored in Doris",
                self.table
            )));
        }
        Err(superseded(place, mark.as_ref()))
    }

    /// Confirms ownership, unless that was just done. Call it before sending loads that cannot be aborted.
    pub(crate) async fn confirm_recent(&self, client: &DorisClient, database: &str) -> Result<(), RunError> {
        let now = Instant::now();
        self.confirm_since(client, database, now.checked_sub(MAX_CHECK_AGE).unwrap_or(now)).await
    }

    /// Confirms ownership by a check that has begun after `since`. Loads that wait together share one.
    pub(crate) async fn confirm_since(
        &self,
        client: &DorisClient,
        database: &str,
        since: Instant,
    ) -> Result<(), RunError> {
        let Some(check) = self.checks.get(database) else { return Ok(()) };
        let _turn = check.lock().await;
        if *lock(&self.confirmed_at) > Some(since) {
            return Ok(());
        }

        let began = Instant::now();
        self.holds(client, database).await?;
        let mut confirmed_at = lock(&self.confirmed_at);
        *confirmed_at = (*confirmed_at).max(Some(began));
        drop(confirmed_at);
        Ok(())
    }

    /// Confirms ownership in one database, after opening a transaction that a successor would abort.
    pub(crate) async fn holds(&self, client: &DorisClient, database: &str) -> Result<(), RunError> {
        if !self.databases.contains_key(database) {
            return Ok(());
        }
        // Here, `None` can also mean that the table is unreadable.
        let found = client.ownership().mark(database, &self.table).await.map_err(unanswered)?;
        found.map_or(Ok(()), |mark| self.require(database, Some(&mark)))
    }
}
