//! Looks up the state of transactions.
//!
//! The privilege that `SHOW TRANSACTION` requires depends on the version: none in 2.1.0 to 2.1.2, ADMIN in 2.1.3 to
//! 3.0, and LOAD on the whole database since 3.1. The statement does not support `LIKE` in compute-storage decoupled
//! mode. In every version, any account that can log in can ask an FE for the state of a label, but that reply has no
//! transaction id.

use core::time::Duration;
use std::sync::atomic::Ordering;

use http::Method;
use tokio::time::{Instant, sleep};

use crate::classify::FatalCause;
use crate::client::checks::path::MAX_HOPS;
use crate::client::join::all;
use crate::client::sql::{literal, txn_rows};
use crate::client::{DorisClient, Endpoint};
use crate::error::{Kind, SinkError};
use crate::label::Label;
use crate::request::{TxnRef, label_state_path};
use crate::response::{NoReply, parse_frontend};
use crate::retry::Backoff;
use crate::table::quote_name;
use crate::txn::{TxnFact, TxnRow, TxnStatus};

/// The number of recent loads whose transaction ids are cached.
const REMEMBERED: usize = 1024;
/// A label search ends after this many consecutive unknown labels. Shorter gaps can occur, because concurrent loads may
/// start out of order.
const GAP: u16 = 8;
/// Limits the search for open transactions. Above this many sequences of labels (labels that differ only in their part
/// number), a sequence is searched only if Doris knows its first label.
///
/// This is safe: an epoch is committed only after all its loads have started, so a missed transaction is never
/// committed, and expires.
pub const MANY_RUNS: usize = 256;
/// The maximum number of concurrent label lookups.
const AT_ONCE: usize = 32;

/// Whether a transaction waits for its load or for its second phase.
const fn is_open(status: TxnStatus) -> bool {
    matches!(status, TxnStatus::Prepare | TxnStatus::PreCommitted)
}

impl DorisClient {
    /// Caches the transaction id of a load.
    pub(crate) fn remember(&self, label: Label, txn_id: u64) {
        if let Ok(mut seen) = self.seen.lock() {
            if seen.len() >= REMEMBERED {
                seen.pop_front();
            }
            seen.push_back((txn_id, label));
        }
    }

    fn remembered(&self, txn: TxnRef) -> Option<(u64, Label)> {
        let is_it = |(id, label): &&(u64, Label)| match txn {
            TxnRef::Id(wanted) => *id == wanted,
            TxnRef::Label(wanted) => *label == wanted,
        };
        self.seen.lock().ok()?.iter().rfind(is_it).copied()
    }

    /// Runs `SHOW TRANSACTION`. Returns `None` if the account lacks the privilege or the cluster rejects the filter.
    async fn show(&self, what: &str, database: &str, filter: &str) -> Result<Option<Vec<TxnRow>>, SinkError> {
        if self.unlisted.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let sql = format!("SHOW TRANSACTION FROM {} WHERE {filter}", quote_name(database));
        match self.port.query_if_exists(what, &sql).await {
            Ok(result) => Ok(Some(result.map(|result| txn_rows(&result)).unwrap_or_default())),
            Err(error) if error.is_auth() => {
                tracing::debug!(database, %error, "looking up labels one at a time");
                self.unlisted.store(true, Ordering::Relaxed);
                Ok(None)
            }
            Err(error) if error.lacks_transactions() => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn may_not_list(what: &str, database: &str) -> SinkError {
        let text = format!(
            "looking up transactions requires LOAD_PRIV on the whole database {database} (Doris 3.1 and later) or \
             ADMIN_PRIV (earlier versions)"
        );
        SinkError::new(Kind::Refused { what: what.to_owned(), cause: FatalCause::Auth, text })
    }

    /// The state of the latest transaction with this label. Returns [`TxnStatus::Unknown`] if the label was never used
    /// or has expired. It requires no privilege.
    ///
    /// # Errors
    /// Returns an `is_retryable` error if no FE is reachable, and a permanent error if the FE rejects the account.
    pub async fn label_status(&self, database: &str, label: Label) -> Result<TxnStatus, SinkError> {
        self.status_of(database, &label.to_string()).await
    }

    /// Like `label_status`, for a label in any format.
    pub(crate) async fn status_of(&self, database: &str, label: &str) -> Result<TxnStatus, SinkError> {
        let what = || format!("looking up the label {label} in {database}");
        let path = label_state_path(database, label);
        let mut failed = SinkError::config("no FE");
        // Iterate from a fixed starting FE, so that each FE is tried once even if concurrent lookups switch the current
        // FE.
        let first = self.frontend()?;
        for frontend in self.frontends.iter().cycle().skip_while(|fe| *fe != first).take(self.frontends.len()) {
            match self.ask_frontend(frontend, &path).await {
                Ok((status, body)) => {
                    let refused = |cause, text| Err(SinkError::new(Kind::Refused { what: what(), cause, text }));
                    failed = match parse_frontend(status, &body) {
                        Ok(state) => return Ok(TxnStatus::parse(state.as_str().unwrap_or_default())),
                        Err(NoReply::Frontend { code: Some(401 | 403), message }) => {
                            return refused(FatalCause::Auth, message.to_string());
                        }
                        Err(NoReply::Http { status: status @ (401 | 403), .. }) => {
                            return refused(FatalCause::Auth, format!("HTTP {status}"));
                        }
                        // In compute-storage decoupled mode, the message for an unknown label is "has not found". A label
                        // cannot be parsed if the meta service died before it gave the label its first transaction.
                        Err(NoReply::Frontend { message, .. })
                            if ["unknown database", "has not found", "parsefromstring() failed"]
                                .iter()
                                .any(|t| message.lower().contains(t)) =>
                        {
                            return Ok(TxnStatus::Unknown);
                        }
                        Err(other) => SinkError::new(Kind::GaveUp { what: what(), text: other.to_string() }),
                    };
                }
                Err(error) => failed = error,
            }
            self.skip_frontend(frontend);
        }
        Err(failed)
    }

    /// Sends a GET request to an FE, which may redirect it to the master.
    pub(crate) async fn ask_frontend(&self, frontend: &Endpoint, path: &str) -> Result<(u16, bytes::Bytes), SinkError> {
        let mut endpoint = frontend.clone();
        let mut target = path.to_owned();
        for _ in 0..MAX_HOPS {
            let headers = self.credentials.headers();
            let asked = self.transport.request(&endpoint, Method::GET, &target, headers, self.options.reply_timeout);
            let reply = asked.await.map_err(crate::client::http::SendError::into_sink_error)?;
            if !reply.is_redirect() {
                return Ok((reply.status.as_u16(), reply.body));
            }
            (endpoint, target) = self.redirected(&endpoint, &target, &reply).map_err(SinkError::config)?;
        }
        Err(SinkError::config(format!("too many redirects from {endpoint}")))
    }

    pub(crate) async fn listed(
        &self,
        what: &str,
        database: &str,
        prefix: &str,
    ) -> Result<Option<Vec<TxnRow>>, SinkError> {
        if self.catalog().cluster().await?.is_cloud() {
            return Ok(None);
        }
        // `_` is deliberately not escaped. Extra matches are filtered out below, but an escape that some version
        // interprets differently would silently match nothing.
        let pattern = literal(&format!("{prefix}%"));
        let mut rows = self.show(what, database, &format!("LABEL LIKE {pattern}")).await?;
        rows.iter_mut().for_each(|rows| rows.retain(|row| row.label.starts_with(prefix)));
        Ok(rows)
    }

    /// Returns the labels that Doris knows.
    async fn begun(&self, database: &str, labels: &[Label]) -> Result<Vec<Label>, SinkError> {
        let mut known = Vec::new();
        for some in labels.chunks(AT_ONCE) {
            for (label, status) in
                some.iter().zip(all(some.iter().map(|label| self.label_status(database, *label))).await)
            {
                known.extend((status? != TxnStatus::Unknown).then_some(*label));
            }
        }
        Ok(known)
    }
}

#[doc(hidden)]
impl DorisClient {
    /// Looks up the state of a label or transaction.
    ///
    /// If the account may not run `SHOW TRANSACTION`, this works only for recent loads of this client and for unused
    /// labels. [`label_status`](Self::label_status) works for every label.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or a privilege is missing.
    pub async fn transaction(&self, database: &str, txn: TxnRef) -> Result<TxnFact, SinkError> {
        let what = "looking up a transaction";
        let filter = match txn {
            TxnRef::Id(id) => format!("ID = {id}"),
            TxnRef::Label(label) => format!("LABEL = {}", literal(&label.to_string())),
        };
        if let Some(rows) = self.show(what, database, &filter).await? {
            return Ok(TxnFact::of(&rows));
        }
        let known = self.remembered(txn);
        let label = match (txn, known) {
            (TxnRef::Label(label), _) | (TxnRef::Id(_), Some((_, label))) => label,
            (TxnRef::Id(_), None) => return Err(Self::may_not_list(what, database)),
        };
        match (self.label_status(database, label).await?, known) {
            (TxnStatus::Unknown, _) => Ok(TxnFact::Unknown),
            (status, Some((id, _))) => Ok(TxnFact::of(&[TxnRow { id, label: label.to_string(), status }])),
            (_, None) => Err(Self::may_not_list(what, database)),
        }
    }

    /// Lists the transactions in `database` whose labels start with `prefix` (see
    /// [`Label::prefix`](crate::Label::prefix)). The list is empty if the database does not exist.
    ///
    /// # Errors
    /// Fails if the SQL port is unreachable, the account may not list transactions, or the cluster cannot list them
    /// (compute-storage decoupled mode). [`open_labels`](Self::open_labels) works without listing.
    pub async fn list_ours(&self, database: &str, prefix: &str) -> Result<Vec<TxnRow>, SinkError> {
        let what = "listing transactions";
        self.listed(what, database, prefix).await?.ok_or_else(|| Self::may_not_list(what, database))
    }

    /// The labels of a pipeline's open (PREPARE or PRECOMMITTED) transactions in `database`.
    ///
    /// If transactions cannot be listed, labels are looked up one by one. The search starts at each label in `runs` and
    /// increments its part number, until Doris reports several consecutive labels as unknown.
    ///
    /// # Errors
    /// Fails if Doris is unreachable or rejects the account.
    pub async fn open_labels(&self, database: &str, pipeline: u64, runs: &[Label]) -> Result<Vec<Label>, SinkError> {
        if let Some(rows) = self.listed("listing transactions", database, &Label::prefix(pipeline)).await? {
            return Ok(rows
                .iter()
                .filter(|row| is_open(row.status))
                .filter_map(|row| row.label.parse().ok())
                .collect());
        }
        let mut open = Vec::new();
        let mut runs = runs.to_vec();
        if runs.len() > MANY_RUNS {
            runs = self.begun(database, &runs).await?;
        }
        while !runs.is_empty() {
            let mut known = Vec::new();
            for some in runs.chunks(AT_ONCE.checked_div(usize::from(GAP)).unwrap_or(1)) {
                let labels: Vec<Label> =
                    some.iter().flat_map(|run| (0..GAP).filter_map(|parts| run.further(parts))).collect();
                let states = all(labels.iter().map(|label| self.label_status(database, *label))).await;
                for (label, status) in labels.into_iter().zip(states) {
                    let status = status?;
                    if status != TxnStatus::Unknown {
                        known.push(label);
                    }
                    if is_open(status) {
                        open.push(label);
                    }
                }
            }
            // Keep searching higher part numbers only where this round found a label that Doris knows.
            let of_run = |run: &Label, label: &Label| {
                label.part() >= run.part() && run.further(label.part().saturating_sub(run.part())) == Some(*label)
            };
            runs = runs
                .iter()
                .filter(|run| known.iter().any(|label| of_run(run, label)))
                .filter_map(|run| run.further(GAP))
                .collect();
        }
        Ok(open)
    }

    /// Waits until a committed transaction is visible. Returns false if it is not visible within `timeout`, or is not
    /// committed.
    ///
    /// # Errors
    /// Same as [`transaction`](Self::transaction).
    pub async fn wait_visible(&self, database: &str, txn_id: u64, timeout: Duration) -> Result<bool, SinkError> {
        let started = Instant::now();
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
        let mut rng = self.rng();
        loop {
            match self.transaction(database, TxnRef::Id(txn_id)).await? {
                TxnFact::Visible(_) => return Ok(true),
                TxnFact::Committed(_) if started.elapsed() < timeout => {
                    sleep(backoff.next(&mut rng).min(timeout)).await
                }
                _ => return Ok(false),
            }
        }
    }
}
