//! Publishes the freshness watermarks in the Doris table `ms_freshness`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use millstream_doris_sink::internal::verify::Session;
use millstream_doris_sink::internal::{DorisType, SchemaStep, load_clock, quote_name};
use millstream_doris_sink::{DorisClient, SinkError};

use super::side_table::{SideTable, datetime};
use crate::error::chain;
use crate::mutex::lock;
use crate::sink::doris::commit::txn::visible;
use crate::sink::mapping::shaper::now;

const TABLE: SideTable<5> = SideTable {
    name: "ms_freshness",
    columns: [
        ("pipeline", DorisType::VarChar(256)),
        ("target_table", DorisType::VarChar(520)),
        ("complete_until", TIME),
        ("binlog_position", DorisType::String),
        (LOADED_UNTIL, TIME),
    ],
    key_columns: 2,
    first_columns: 4,
};
const LOADED_UNTIL: &str = "loaded_until";
const TIME: DorisType = DorisType::DateTime { fsp: 6 };
/// The row for all tables of a pipeline.
pub(crate) const ALL_TABLES: &str = "*";

/// How complete a table is known to be, ordered from the weakest to the strongest guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Completeness {
    /// The table lacks rows that `ms_freshness` previously reported as present.
    Incomplete,
    /// The time that was written to `ms_freshness` before the last restart or retry is still valid.
    Unchanged,
    /// The table is complete up to this Unix time in microseconds.
    Until(u64),
}

/// The watermarks of one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    pub(crate) complete: Completeness,
    /// All rows with a load time up to this one are visible. Without it, the earlier time stays.
    pub(crate) loaded: Option<u64>,
}

impl Published {
    /// What holds for two targets together.
    pub(crate) fn with(self, other: Self) -> Self {
        Self { complete: self.complete.min(other.complete), loaded: self.loaded.min(other.loaded) }
    }
}

#[derive(Default)]
struct Written {
    /// The highest `loaded_until` of each table that was written or read.
    loaded: BTreeMap<String, u64>,
    /// The last value written for each table, or `None` if that write may have failed.
    rows: BTreeMap<String, Option<Published>>,
    /// Whether `rows` has all of the pipeline's rows. Earlier runs and failed writes may have left others.
    is_complete: bool,
    /// Why Doris rejects the running write.
    rejection: Option<String>,
    sequence: u64,
}

#[derive(Clone)]
pub(crate) struct FreshnessTable {
    client: Arc<DorisClient>,
    database: String,
    pipeline: String,
    written: Arc<Mutex<Written>>,
}

impl FreshnessTable {
    pub(crate) fn new(client: Arc<DorisClient>, database: String, pipeline: String) -> Self {
        Self { client, database, pipeline, written: Arc::default() }
    }

    /// Starts a write. Its sequence number is the current time, so a delayed write cannot overwrite a newer one, even
    /// if it comes from an earlier process or state.
    fn begin(&self) -> MutexGuard<'_, Written> {
        let mut written = lock(&self.written);
        written.sequence = written.sequence.saturating_add(1).max(now());
        written
    }

    /// Formats one `ms_freshness` row; a `value` of `None` deletes it. An unknown time is written as 1970, because
    /// `MIN` would ignore NULL.
    fn line(&self, table: &str, value: Option<Published>, position: Option<&str>, sequence: u64) -> String {
        let complete = value.map(|it| it.complete);
        let time = if let Some(Completeness::Until(time)) = complete { time } else { 0 };
        // Sequence number 0 inserts a missing row, but never overwrites an existing watermark.
        let sequence = if complete == Some(Completeness::Unchanged) { 0 } else { sequence };

        let loaded = self.raise_loaded(table, value.and_then(|it| it.loaded).unwrap_or(0));
        let values = [self.pipeline.as_str().into(), table.into(), datetime(time), position.into(), datetime(loaded)];
        TABLE.line(values, sequence, value.is_none())
    }

    /// Returns a table's `loaded_until`, which is at least `time` from now on.
    fn raise_loaded(&self, table: &str, time: u64) -> u64 {
        let mut written = lock(&self.written);
        let known = written.loaded.entry(table.to_owned()).or_default();
        *known = time.max(*known);
        *known
    }

    /// Writes the rows that have changed, and deletes the pipeline's other rows, in one load.
    pub(crate) fn publish(
        &self,
        rows: BTreeMap<String, Published>,
        position: Option<&str>,
    ) -> impl Future<Output = Result<(), String>> + use<> {
        let mut written = self.begin();
        let position = position.map(str::to_owned);
        let is_due = |(table, value): &(&String, &Published)| {
            position.is_some() && *table == ALL_TABLES || written.rows.get(*table) != Some(&Some(**value))
        };
        let mut changes = BTreeMap::from_iter(rows.iter().filter(is_due).map(|(table, it)| (table.clone(), Some(*it))));
        changes.extend(written.rows.keys().filter(|table| !rows.contains_key(*table)).map(|it| (it.clone(), None)));

        written.rows = rows.into_iter().map(|(table, value)| (table, Some(value))).collect();
        let wanted = (!core::mem::replace(&mut written.is_complete, true)).then(|| written.rows.clone());

        let this = self.clone();
        let sequence = written.sequence;
        async move {
            let mut read = Ok(());
            if let Some(wanted) = wanted {
                let stored = Box::pin(this.read_stored(None)).await;
                let left_over = stored.iter().flatten().filter(|table| !wanted.contains_key(*table));
                changes.extend(left_over.map(|table| (table.clone(), None)));
                read = stored.map(drop);
            }

            let line = |(table, value): (String, _)| {
                let position = if table == ALL_TABLES { position.as_deref() } else { None };
                this.line(&table, value, position, sequence)
            };
            let lines = changes.into_iter().map(line).collect();
            this.clone().write(lines).await?;
            read.map_err(|error| {
                this.begin().is_complete = false;
                format!("cannot look for outdated rows in {}.ms_freshness: {}", this.database, chain(&error))
            })
        }
    }

    /// Returns the targets for which Doris has a row of this pipeline. Later load times follow the `loaded_until` of those
    /// rows, and that of other pipelines for the `shared` table.
    async fn read_stored(&self, shared: Option<&str>) -> Result<Vec<String>, SinkError> {
        let Some(found) = self.client.catalog().describe_table(&self.database, TABLE.name).await? else {
            return Ok(Vec::new());
        };

        let literal = |text: &str| format!("'{}'", text.replace('\\', "\\\\").replace('\'', "\\'"));
        let loaded = if found.columns.iter().any(|it| it.name == LOADED_UNTIL) { LOADED_UNTIL } else { "NULL" };
        let others = shared.map(|table| format!(" OR `target_table` = {}", literal(table))).unwrap_or_default();
        let sql = format!(
            "SELECT `target_table`, `pipeline`, {loaded} FROM {}.`ms_freshness` WHERE `pipeline` = {}{others}",
            quote_name(&self.database),
            literal(&self.pipeline)
        );

        let mut tables = Vec::new();
        for row in Session::new(Arc::clone(&self.client)).texts(&sql).await? {
            let [Some(table), Some(pipeline), loaded] = row.as_slice() else { continue };
            let loaded = loaded.as_deref().and_then(|text| humantime::parse_rfc3339_weak(text).ok());
            let loaded = loaded.and_then(|time| u64::try_from(crate::clock::to_unix(time).as_micros()).ok());
            load_clock::pass(loaded.unwrap_or(0));
            if *pipeline == self.pipeline {
                self.raise_loaded(table, loaded.unwrap_or(0));
                tables.push(table.clone());
            }
        }
        Ok(tables)
    }

    /// Call this before the first row gets a load time. It adds `loaded_until` to a table that lacks it.
    pub(crate) async fn prepare_load_times(&self) -> Result<(), SinkError> {
        let found = self.client.catalog().describe_table(&self.database, TABLE.name).await?;
        if found.is_some_and(|found| found.columns.iter().all(|it| it.name != LOADED_UNTIL)) {
            let add = SchemaStep::Add { name: LOADED_UNTIL.to_owned(), doris_type: TIME, default: None };
            self.client.alter().alter_table((&self.database, TABLE.name), &add, "", Duration::from_secs(60)).await?;
        }
        self.read_stored(None).await.map(drop)
    }

    /// Deletes the rows of a retired pipeline. Its settings are unknown, so this looks in every database. Returns the
    /// errors.
    pub(crate) async fn retire(client: &Arc<DorisClient>, pipeline: &str) -> Result<Vec<String>, SinkError> {
        let mut errors = Vec::new();
        for database in client.catalog().databases().await? {
            if client.catalog().tables(&database, TABLE.name).await?.iter().any(|table| table == TABLE.name) {
                let table = Self::new(Arc::clone(client), database, pipeline.to_owned());
                errors.extend(table.publish(BTreeMap::new(), None).await.err());
            }
        }
        Ok(errors)
    }

    /// Why Doris rejects a write that is still being retried.
    pub(crate) fn rejection(&self) -> Option<String> {
        lock(&self.written).rejection.clone()
    }

    /// Marks a table as incomplete. It may be emptied once this has succeeded. A pipeline without a row for the table
    /// gets one whose `loaded_until` holds back those of the table's other pipelines, before it loads anything.
    pub(crate) fn reset(&self, table: &str) -> impl Future<Output = Result<(), String>> + use<> {
        let mut written = self.begin();
        written.rows.extend([table, ALL_TABLES].map(|name| (name.to_owned(), None)));

        let this = self.clone();
        let table = table.to_owned();
        let sequence = written.sequence;
        async move {
            let is_new = match Box::pin(this.read_stored(Some(&table))).await {
                Ok(stored) => !stored.contains(&table),
                Err(error) if error.is_retryable() => {
                    return Err(format!("cannot read ms_freshness: {}", chain(&error)));
                }
                // An account that may only write has no `load_time`, since its start would have failed.
                Err(_) => false,
            };

            let incomplete = |loaded| Some(Published { complete: Completeness::Incomplete, loaded });
            let own = this.line(&table, incomplete(is_new.then(load_clock::cut)), None, sequence);
            let all = this.line(ALL_TABLES, incomplete(None), None, sequence);
            this.write(own + &all).await
        }
    }

    async fn write(self, lines: String) -> Result<(), String> {
        if lines.is_empty() {
            return Ok(());
        }

        let rejected = |why: &str| {
            let text = format!(
                "cannot write {}.ms_freshness, so a TRUNCATE or a resync that empties a table has to wait: {why}",
                self.database
            );
            if self.begin().rejection.replace(text.clone()).is_none() {
                tracing::warn!("{text}; retrying");
            }
        };
        let loaded = TABLE.write(&self.client, &self.database, lines, &rejected).await;
        self.begin().rejection = None;

        let result = match loaded {
            Ok(label) => visible(&self.client, &self.database, label).await.map_err(|error| chain(&error)),
            Err(error) => Err(chain(&error)),
        };
        result.map_err(|why| {
            let mut written = self.begin();
            written.is_complete = false;
            for value in written.rows.values_mut() {
                *value = None;
            }
            format!("cannot write {}.ms_freshness: {why}", self.database)
        })
    }
}
