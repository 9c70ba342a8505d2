//! Remembers the loads that may commit although nobody waits for them any more.
//!
//! A complete one-phase request may wait in a proxy or a BE, and commit whenever it arrives. Closing its connection does
//! not stop it, an abort only frees its label, and Doris does not know the label before the request has arrived. The load
//! is *settled* once its label has committed, or once the request is too old to arrive.
//!
//! A two-phase load commits only by a request that names its transaction, so an abort settles it at once.

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use tokio::time::Instant;

use crate::Mode;
use crate::classify::AbortOutcome;
use crate::client::http::meter::Meter;
use crate::client::{DorisClient, RowSet};
use crate::error::{Kind, SinkError};
use crate::label::Label;
use crate::mutex::lock;
use crate::request::TwoPhase;
use crate::txn::TxnStatus;

/// Much longer than Doris keeps a pre-committed transaction.
const PRECOMMIT_LIFETIME: Duration = Duration::from_secs(86_400);

/// A load that may still commit, in a form that can be stored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnansweredLoad {
    /// The database of its table.
    pub database: String,
    /// The table that it loads into.
    pub table: String,
    /// Its label.
    pub label: Label,
    /// When its last request ended, in Unix seconds. `None` if one may still be open.
    pub since: Option<u64>,
    /// Whether all its requests have asked for two-phase commit.
    pub two_phase: TwoPhase,
}

impl UnansweredLoad {
    /// The load with this label into a table.
    #[must_use]
    pub const fn new(database: String, table: String, label: Label, since: Option<u64>, two_phase: TwoPhase) -> Self {
        Self { database, table, label, since, two_phase }
    }
}

/// Rows that an append table has exactly if a certain load has committed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LoadedRows {
    /// Their shard, in a merged table. Other pipelines may use the same sequence numbers there.
    pub shard: Option<String>,
    /// Their first and last sequence number.
    pub seq: (i64, i64),
}

impl LoadedRows {
    /// The rows of `shard` in the inclusive range `seq`.
    #[must_use]
    pub const fn new(shard: Option<String>, seq: (i64, i64)) -> Self {
        Self { shard, seq }
    }
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
}

/// When a request was left without an answer. Its age follows the monotonic clock.
#[derive(Clone, Copy, Debug)]
struct Lost {
    since: u64,
    noted: Instant,
    age_when_noted: Duration,
}

impl Lost {
    fn since(since: Option<u64>) -> Self {
        let now = unix_seconds();
        let since = since.map_or(now, |since| since.min(now));
        Self { since, noted: Instant::now(), age_when_noted: Duration::from_secs(now.saturating_sub(since)) }
    }

    fn age(&self) -> Duration {
        self.age_when_noted.saturating_add(self.noted.elapsed())
    }
}

#[derive(Debug)]
struct Entry {
    database: String,
    table: String,
    two_phase: TwoPhase,
    rows: Option<LoadedRows>,
    /// Has one more reference for each [`TrackedLoad`].
    senders: Arc<()>,
    /// Whether the caller no longer waits for the result of the senders.
    is_abandoned: bool,
    lost: Option<Lost>,
}

impl Entry {
    fn new(database: &str, table: &str, two_phase: TwoPhase) -> Self {
        Self {
            database: database.to_owned(),
            table: table.to_owned(),
            two_phase,
            rows: None,
            senders: Arc::default(),
            is_abandoned: false,
            lost: None,
        }
    }

    fn has_senders(&self) -> bool {
        Arc::strong_count(&self.senders) > 1
    }

    const fn may_commit(&self) -> bool {
        self.is_abandoned || self.lost.is_some()
    }

    /// A request can arrive for `lifetime`, and its transaction can run as long.
    fn is_expired(&self, lifetime: Duration) -> bool {
        let longest = if self.two_phase == TwoPhase::Yes { PRECOMMIT_LIFETIME } else { lifetime.saturating_mul(2) };
        !self.has_senders() && self.lost.is_none_or(|lost| lost.age() >= longest)
    }
}

/// Clones share the entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unanswered(Arc<Mutex<BTreeMap<Label, Entry>>>);

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Label, Entry>> {
        lock(&self.0)
    }

    /// Follows one request of a load. It counts as unanswered if it ends complete and without [`Request::answered`].
    pub(crate) fn request(&self, label: Label, meter: Meter) -> Request<'_> {
        Request { all: self, label, meter: Some(meter), is_answered: false }
    }

    /// Like [`Self::request`], for the commit of a pre-committed load.
    pub(crate) const fn commit_request(&self, label: Label) -> Request<'_> {
        Request { all: self, label, meter: None, is_answered: false }
    }

    pub(crate) fn is_tracked(&self, label: Label) -> bool {
        self.lock().contains_key(&label)
    }

    /// Records that the load has committed under its label, so that Doris rejects its other requests.
    pub(crate) fn committed(&self, label: Label) {
        let mut entries = self.lock();
        let Some(entry) = entries.get_mut(&label) else { return };
        entry.lost = None;
        if !entry.has_senders() {
            entries.remove(&label);
        }
    }
}

pub(crate) struct Request<'u> {
    all: &'u Unanswered,
    label: Label,
    /// `None` for a request without a body.
    meter: Option<Meter>,
    is_answered: bool,
}

impl Request<'_> {
    pub(crate) fn answered(mut self) {
        self.is_answered = true;
    }
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        if !self.is_answered
            && self.meter.as_ref().is_none_or(Meter::is_complete)
            && let Some(entry) = self.all.lock().get_mut(&self.label)
        {
            entry.lost = Some(Lost::since(None));
        }
    }
}

/// While this exists, the client notes each request of its load that gets no answer.
#[derive(Debug)]
pub struct TrackedLoad {
    all: Unanswered,
    label: Label,
    sender: Option<Arc<()>>,
    created: Instant,
}

impl TrackedLoad {
    /// Whether a request has ended without an answer since this was created.
    #[must_use]
    pub fn has_lost_request(&self) -> bool {
        let lost = self.all.lock().get(&self.label).and_then(|entry| entry.lost);
        lost.is_some_and(|lost| lost.noted > self.created)
    }
}

impl Drop for TrackedLoad {
    fn drop(&mut self) {
        let mut entries = self.all.lock();
        self.sender = None;

        let Some(entry) = entries.get_mut(&self.label).filter(|entry| !entry.has_senders()) else { return };
        entry.is_abandoned = false;
        if entry.lost.is_none() {
            entries.remove(&self.label);
        }
    }
}

#[doc(hidden)]
impl DorisClient {
    /// Call this before a load is sent that may commit at once, and keep the result until the calls that send and commit
    /// it have ended. A committed label then counts as success, also with two-phase commit.
    ///
    /// With `rows`, the load is sent again after a missing answer only if the table lacks them. Doris may have
    /// forgotten the label by then.
    #[must_use]
    pub fn track_load(
        &self,
        (database, table): (&str, &str),
        label: Label,
        two_phase: TwoPhase,
        rows: Option<LoadedRows>,
    ) -> TrackedLoad {
        let mut entries = self.unanswered.lock();
        let entry = entries.entry(label).or_insert_with(|| Entry::new(database, table, two_phase));
        entry.rows = rows;
        TrackedLoad {
            all: self.unanswered.clone(),
            label,
            sender: Some(Arc::clone(&entry.senders)),
            created: Instant::now(),
        }
    }

    /// Makes a tracked load count as unanswered for as long as it is being sent.
    pub fn abandon_load(&self, label: Label) {
        if let Some(entry) = self.unanswered.lock().get_mut(&label) {
            entry.is_abandoned = entry.has_senders();
        }
    }

    /// Adds a load that another client or process has sent.
    pub fn add_unanswered(&self, load: &UnansweredLoad) {
        let lost = Lost::since(load.since);
        let mut entries = self.unanswered.lock();
        let entry =
            entries.entry(load.label).or_insert_with(|| Entry::new(&load.database, &load.table, load.two_phase));
        if entry.lost.is_none_or(|known| known.since < lost.since) {
            entry.lost = Some(lost);
        }
    }

    /// Removes a load that is known to have committed.
    pub fn forget_unanswered(&self, label: Label) {
        self.unanswered.committed(label);
    }

    /// Lists the loads that may still commit. A request can arrive for `lifetime`, and its transaction can run as long.
    #[must_use]
    pub fn unanswered_loads(&self, lifetime: Duration) -> Vec<UnansweredLoad> {
        let mut entries = self.unanswered.lock();
        entries.retain(|_, entry| !entry.is_expired(lifetime));

        let mut loads = Vec::new();
        for (label, entry) in entries.iter().filter(|(_, entry)| entry.may_commit()) {
            let since = entry.lost.filter(|_| !entry.is_abandoned).map(|lost| lost.since);
            loads.push(UnansweredLoad::new(
                entry.database.clone(),
                entry.table.clone(),
                *label,
                since,
                entry.two_phase,
            ));
        }
        loads
    }

    /// Succeeds if no unanswered load can add rows to this table any more.
    ///
    /// # Errors
    /// Returns an `is_retryable` error that names such a load.
    pub async fn settle_loads(&self, database: &str, table: &str, lifetime: Duration) -> Result<(), SinkError> {
        let is_unsettled = |(_, entry): &(&Label, &Entry)| {
            entry.table == table && entry.database == database && entry.may_commit() && !entry.is_expired(lifetime)
        };
        let labels = Vec::from_iter(self.unanswered.lock().iter().filter(is_unsettled).map(|(label, _)| *label));

        for label in labels {
            self.settle_load(database, label, lifetime).await?;
        }
        Ok(())
    }

    /// Like [`settle_loads`](Self::settle_loads), for one label.
    ///
    /// # Errors
    /// The same.
    pub async fn settle_load(&self, database: &str, label: Label, lifetime: Duration) -> Result<(), SinkError> {
        // Take the age first: a request may arrive between the lookup and the end of its lifetime.
        let (may_arrive, two_phase) = match self.unanswered.lock().get(&label) {
            Some(Entry { is_abandoned: true, two_phase, .. }) => (true, *two_phase),
            Some(Entry { lost: Some(_), two_phase: TwoPhase::Yes, .. }) => (false, TwoPhase::Yes),
            Some(Entry { lost: Some(lost), .. }) => (lost.age() < lifetime, TwoPhase::No),
            _ => return Ok(()),
        };

        let status =
            if label.is_placeholder() { TxnStatus::Unknown } else { self.label_status(database, label).await? };
        let is_settled = match status {
            TxnStatus::Visible => true,
            TxnStatus::Committed => false,
            _ if may_arrive => false,
            TxnStatus::Prepare | TxnStatus::PreCommitted => {
                let outcome = self.abort_label(database, label).await?;
                two_phase == TwoPhase::Yes && matches!(outcome, AbortOutcome::Done)
            }
            TxnStatus::Aborted | TxnStatus::Unknown => true,
        };
        if is_settled {
            self.unanswered.committed(label);
            return Ok(());
        }

        let text = match self.deadline(label, lifetime) {
            Some(deadline) if label.is_placeholder() => format!(
                "without that pipeline's state, it is unknown whether a load is still on its way. The table waits \
                 until {deadline}. No action is needed, and a restart or resync does not end the wait"
            ),
            Some(deadline) => format!(
                "it was sent without an answer, and may still become visible. The table waits until it does, or until \
                 {deadline}. No action is needed, and a restart or resync does not end the wait"
            ),
            None => "it is still being sent".to_owned(),
        };
        let what = if label.is_placeholder() {
            "the wait for late loads of the previous pipeline".to_owned()
        } else {
            format!("the earlier load {label}")
        };
        Err(SinkError::new(Kind::GaveUp { what, text }))
    }

    fn deadline(&self, label: Label, lifetime: Duration) -> Option<Timestamp> {
        let waits = |entry: &&Entry| !entry.is_abandoned && entry.two_phase == TwoPhase::No;
        let lost = self.unanswered.lock().get(&label).filter(waits)?.lost?;
        Timestamp::from_second(lost.since.saturating_add(lifetime.as_secs()).try_into().ok()?).ok()
    }

    /// Whether an append table has the rows of a load.
    ///
    /// # Errors
    /// Fails if the query fails.
    pub async fn has_loaded_rows(&self, database: &str, table: &str, rows: &LoadedRows) -> Result<bool, SinkError> {
        let (first, last) = rows.seq;
        match rows.shard.as_deref() {
            Some(shard) => {
                let rows = RowSet::new((database, table), Mode::Append, Some(shard));
                self.sql().has_any(rows.after(first.checked_sub(1)).up_to(Some(last))).await
            }
            None => self.sql().any_row_in_seq_range(database, table, first, last).await,
        }
    }

    /// Whether an unanswered request of a tracked load has added its rows to an append table.
    pub(crate) async fn has_arrived(&self, database: &str, table: &str, label: Label) -> Result<bool, SinkError> {
        let rows = match self.unanswered.lock().get(&label) {
            Some(Entry { lost: Some(_), rows: Some(rows), .. }) => rows.clone(),
            _ => return Ok(false),
        };
        self.has_loaded_rows(database, table, &rows).await
    }
}
