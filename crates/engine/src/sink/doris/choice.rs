//! Looks up the rows that a mirror's load deletes, and stores that choice in the load log.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use millstream_binlog::ColumnType;
use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::mirror::{Chooser, ComparedColumn, Lookup};
use millstream_doris_sink::retry::Backoff;
use millstream_doris_sink::table::Source;
use millstream_doris_sink::verify::Session;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::flight::InFlightGuard;
use super::load_log::LoadLog;
use crate::error::RunError;
use crate::mutex::lock;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::event::Failed;
use crate::text::plural;

/// The most lookups that run at once. A purge has one at a time, and queues again for each.
const CONCURRENT_LOOKUPS: usize = 8;
/// The rows that the first page of a lookup returns for each delete, and the most rows of any page.
const ROWS_PER_DELETE: usize = 4;
const MAX_PAGE_ROWS: usize = 20_000;
/// As long as a rejected load is retried.
const GIVE_UP: Duration = Duration::from_secs(15 * 60);
/// The attempts for a query that Doris rejects, as it may while a table is altered.
const TABLE_TRIES: u32 = 5;

/// The SQL sessions that all mirrors share.
pub(super) struct LookupSessions {
    client: Arc<DorisClient>,
    permits: Semaphore,
    idle: Mutex<Vec<Session>>,
}

impl LookupSessions {
    pub(super) fn new(client: Arc<DorisClient>) -> Self {
        Self { client, permits: Semaphore::new(CONCURRENT_LOOKUPS), idle: Mutex::default() }
    }

    fn take(&self) -> Session {
        lock(&self.idle).pop().unwrap_or_else(|| Session::urgent(Arc::clone(&self.client)))
    }

    /// Returns the ID and the hash of each row.
    async fn ask(&self, Page { lookup, table, after, limit }: Page<'_>) -> Result<Vec<(i64, u128)>, SinkError> {
        let _permit = self.permits.acquire().await;
        let mut session = self.take();
        let rows = lookup.page(&mut session, &table.database, &table.table, after, limit).await?;
        lock(&self.idle).push(session);
        Ok(rows)
    }
}

/// One query of a lookup.
#[derive(Clone, Copy)]
struct Page<'p> {
    lookup: &'p Lookup,
    table: &'p QualifiedName,
    after: i64,
    limit: usize,
}

/// The columns by which a target's deleted rows are recognized: those that a source row always gives the same value.
pub(super) fn compared_columns(target: &AttachedTarget) -> Vec<ComparedColumn> {
    let (Writer::Doris { plan, .. }, Some(shape)) = (&target.writer, target.mapping.shape()) else { return Vec::new() };

    let mut columns = Vec::new();
    for planned in &plan.columns {
        let Source::Column(at) = planned.source else { continue };
        if shape.origins.get(at).is_some_and(|origin| !origin.is_volatile()) {
            let is_json = shape.schema.columns.get(at).is_some_and(|column| column.ty == ColumnType::Json);
            columns.push(ComparedColumn::new(planned.name.clone(), planned.doris_type, is_json));
        }
    }
    columns
}

/// The work for the choice of one load.
pub(super) struct ChoiceJob<'j> {
    pub(super) table: &'j QualifiedName,
    pub(super) label: &'j str,
    pub(super) load_log: &'j LoadLog,
    pub(super) sessions: &'j LookupSessions,
    pub(super) flight: &'j InFlightGuard,
}

impl ChoiceJob<'_> {
    /// Makes and stores the choice. All earlier loads of the table must be visible.
    pub(super) async fn run(&self, columns: Vec<ComparedColumn>) -> Result<(), Failed> {
        let (head, body) = self.load_log.body(self.label).map_err(|e| self.unreadable(e))?;
        let header = head.columns.clone();
        let mut chooser = self.blocking(move || Chooser::of_load(&header, body, columns)).await?;
        loop {
            let lookup;
            (lookup, chooser) = self.blocking(move || Ok((chooser.next_lookup()?, chooser))).await?;
            let Some(lookup) = lookup else { break };
            self.look_up(&lookup, &mut chooser).await?;
        }

        let load_log = self.load_log.clone();
        let label = self.label.to_owned();
        let stored = self.blocking(move || {
            load_log.keep_choice(&label, &head, |out| chooser.write(out))?;
            Ok(load_log.upload_choice(&label))
        });
        Ok(stored.await??)
    }

    async fn look_up(&self, lookup: &Lookup, chooser: &mut Chooser) -> Result<(), Failed> {
        let mut after = 0;
        let mut limit = chooser.missing(lookup).saturating_mul(ROWS_PER_DELETE).min(MAX_PAGE_ROWS);
        loop {
            let rows = self.ask(Page { lookup, table: self.table, after, limit }).await?;
            chooser.offer(&rows);

            let missing = chooser.missing(lookup);
            match rows.last() {
                _ if missing == 0 => return Ok(()),
                Some((last, _)) if rows.len() >= limit => after = *last,
                _ => return Err(self.lacks_rows(missing)),
            }
            limit = MAX_PAGE_ROWS;
        }
    }

    /// Runs a query, with the retries that a load gets.
    async fn ask(&self, query: Page<'_>) -> Result<Vec<(i64, u128)>, Failed> {
        let began = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        loop {
            let error = match Box::pin(self.sessions.ask(query)).await {
                Ok(answer) => {
                    self.flight.advanced();
                    return Ok(answer);
                }
                Err(error) => error,
            };

            let reason = format!("cannot look up the deleted rows: {error}");
            if error.is_retryable() && began.elapsed() >= GIVE_UP {
                return Err(self.flight.attribute(Failed::of(&self.table.to_string(), error)));
            }
            if !error.is_retryable() && backoff.tries() >= TABLE_TRIES {
                return Err(Failed::OfTable(format!("{}: {reason}", self.table)));
            }
            self.flight.refused(&reason);
            sleep(backoff.next(&mut fastrand::Rng::new())).await;
        }
    }

    fn lacks_rows(&self, missing: usize) -> Failed {
        Failed::LacksRows(format!(
            "{} differs from its source: Doris lacks at least {} that the source has just updated or deleted. The table \
             may have been changed in Doris, or in the source without a binlog entry",
            self.table,
            plural(missing as u64, "row")
        ))
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<T, RunError> {
        let result = tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| Err(io::Error::other(e)));
        result.map_err(|e| self.unreadable(e))
    }

    fn unreadable(&self, e: io::Error) -> RunError {
        let text =
            format!("{}: could not rewrite the saved load {} in the state directory: {e}", self.table, self.label);
        StopReason::StateDirectory.stopped(text).with_source(e)
    }
}
