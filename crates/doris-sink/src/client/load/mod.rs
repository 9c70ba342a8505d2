//! Loads, commits and aborts.

pub(crate) mod body;
pub(crate) mod compression;
pub(crate) mod flexible;
pub(crate) mod pacing;
pub(crate) mod sender;
pub(crate) mod spelling;
pub(crate) mod state;
pub(crate) mod transaction;
pub(crate) mod unanswered;
pub(crate) mod watch;

use core::time::Duration;
use std::borrow::Cow;
use std::sync::atomic::Ordering;

use http::header::EXPECT;
use http::{HeaderMap, HeaderValue, Method};
use tokio::time::{Instant, sleep};

use self::body::LoadBody;
use self::compression::{Compression, RequestBody};
use self::pacing::{Pacing, Unpaced};
use self::watch::until_sent;
use super::checks::path::{MAX_HOPS, PASS_HEADERS, disarmed, unreachable_redirect};
use super::endpoint::{Endpoint, follow};
use super::http::{Connected, Reply, SendError};
use super::{DorisClient, pick};
use crate::classify::{
    AbortOutcome, CommitOutcome, FatalCause, LoadOutcome, classify_abort, classify_load, classify_no_redirect,
    rejects_dotted_name, says,
};
use crate::cluster::Cluster;
use crate::columns::renamed;
use crate::encode::Format;
use crate::error::{Kind, PathFault, SinkError};
use crate::label::Label;
use crate::privileges;
use crate::request::{
    GroupCommit, LoadRequest, TwoPhase, TxnOperation, TxnRef, backend_txn_path, txn_headers, txn_path,
};
use crate::response::{Existing, Message, excerpt, parse_load, parse_txn};
use crate::retry::Backoff;
use crate::txn::{Failure, Limits, LoadMachine, Step, TxnFact, TxnStatus};

/// How often a label is aborted in one call if Doris reports success, but leaves its transaction open.
const ABORT_TRIES: usize = 3;

/// One load: its destination, label and body. The body must be the same on every attempt.
#[derive(Clone, Debug)]
pub struct Load<'a> {
    /// Database.
    pub database: &'a str,
    /// Table.
    pub table: &'a str,
    /// Label.
    pub label: Label,
    /// [`TargetTable::columns_header`](crate::TargetTable::columns_header).
    pub columns: &'a str,
    /// Whether this is a partial update, which changes only the listed columns of existing rows.
    pub partial: bool,
    /// The encoded rows: JSON lines, unless a [`LoadStyle`] selects CSV. Must not be empty.
    pub body: LoadBody,
    /// The number of rows in the body.
    pub rows: u64,
    /// Whether to use two-phase commit.
    pub two_phase: TwoPhase,
}

/// The format and group commit mode of a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
#[allow(clippy::exhaustive_structs, reason = "made by callers")]
pub struct LoadStyle {
    /// The format of the body.
    pub format: Format,
    /// The group commit mode. It must be off if duplicate rows are not acceptable.
    pub group_commit: GroupCommit,
}

/// A load that is PRECOMMITTED (two-phase) or committed (one-phase).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// The transaction id. It can be `None` only for a one-phase load that an earlier attempt with the same label
    /// committed.
    pub txn_id: Option<u64>,
    /// Its label.
    pub label: Label,
    /// How many times Doris reported too many versions for the table (`-235`). If it did, load the table less often and
    /// in larger batches.
    pub too_many_versions: u32,
}

/// What the attempts of a load have reported so far.
#[derive(Default)]
struct Replies {
    /// Why the last one failed.
    problem: String,
    /// The label that Doris chose for a group commit.
    group: Option<String>,
    /// The server that has answered the last one with a client error, and the HTTP status.
    rejected: Option<(Endpoint, u16)>,
    /// Whether the last one has met an open transaction with the load's own label.
    is_label_in_use: bool,
}

/// Where a request goes next.
enum Route {
    To(Endpoint, String),
    /// The second value is [`Replies::rejected`].
    Outcome(LoadOutcome, Option<(Endpoint, u16)>),
    Transport(SendError),
}

fn refused(text: String) -> LoadOutcome {
    LoadOutcome::Fatal { cause: FatalCause::Redirect, message: Message { code: None, text }, error_url: None }
}

impl Route {
    fn refused(text: String) -> Self {
        Self::Outcome(refused(text), None)
    }
}

fn client_error(server: Endpoint, reply: &Reply) -> Option<(Endpoint, u16)> {
    reply.status.is_client_error().then(|| (server, reply.status.as_u16()))
}

fn with_url(problem: String, rejected: Option<&(Endpoint, u16)>, path: &str) -> String {
    match rejected {
        Some((server, 404)) => format!("{problem}, for {server}{path}; check the routes of a proxy there"),
        _ => problem,
    }
}

fn note(outcome: &LoadOutcome) -> String {
    match outcome {
        LoadOutcome::Retry { message, .. } | LoadOutcome::UnknownFailure { message } => message.to_string(),
        LoadOutcome::Ambiguous { message } => message.clone(),
        LoadOutcome::Exists { existing, .. } => format!("the label is already in use ({existing:?})"),
        _ => String::new(),
    }
}

/// Names a commit or abort in an error message.
fn request_name(operation: TxnOperation, txn: TxnRef, database: &str) -> String {
    let operation = match operation {
        TxnOperation::Commit => "commit",
        TxnOperation::Abort => "abort",
    };
    match txn {
        TxnRef::Id(id) => format!("{operation} of transaction {id} in {database}"),
        TxnRef::Label(label) => format!("{operation} of load {label} in {database}"),
    }
}

impl DorisClient {
    /// Loads a batch of JSON lines. Returns when the load is PRECOMMITTED, or committed if it is one-phase. Retries
    /// with the same bytes and label until it succeeds, fails permanently or times out.
    ///
    /// # Errors
    /// Returns an `is_retryable` error on timeout, and the same call can then be repeated. Other errors are permanent,
    /// and their message suggests a fix.
    pub async fn load(&self, load: &Load<'_>) -> Result<Loaded, SinkError> {
        self.load_as(load, LoadStyle::default()).await
    }

    /// Like `load`, with a choice of format and group commit mode. With group commit, the rows may not be visible yet
    /// when it returns.
    ///
    /// # Errors
    /// Same as [`load`](Self::load).
    pub async fn load_as(&self, load: &Load<'_>, style: LoadStyle) -> Result<Loaded, SinkError> {
        let (loaded, _) = self.run_load(load, style, self.compression, &Unpaced).await?;
        Ok(loaded)
    }

    /// Sends a load, with retries. With group commit, it also returns the label that Doris chose for the group.
    pub(crate) async fn run_load(
        &self,
        load: &Load<'_>,
        style: LoadStyle,
        compression: Compression,
        pacing: &dyn Pacing,
    ) -> Result<(Loaded, Option<String>), SinkError> {
        let what = || format!("load {} into {}.{}", load.label, load.database, load.table);
        if load.body.size() == 0 || load.rows == 0 {
            return Err(SinkError::config(format!("{} is empty", what())));
        }
        // A saved partial update may name its sequence field after the hidden column, which Doris rejects there.
        let renamed = renamed(load.columns).filter(|_| load.partial);
        let load = &Load {
            columns: renamed.as_deref().unwrap_or(load.columns),
            body: if renamed.is_some() && style.format == Format::Json {
                load.body.renamed()
            } else {
                load.body.clone()
            },
            ..*load
        };
        let respelled = self.respelled(load, style.format).await?;
        let respelled = respelled.as_ref().map(|(columns, body)| Load { columns, body: body.clone(), ..*load });
        let load = respelled.as_ref().unwrap_or(load);
        let limits = Limits {
            retry_base: self.options.retry_base,
            retry_cap: self.options.retry_cap,
            running_wait: self.options.running_wait,
        };
        let mut machine = LoadMachine::new(load.two_phase, limits, self.rng());
        machine.is_checkpointed = self.unanswered.is_tracked(load.label);
        let mut started = Instant::now();
        let mut replies = Replies::default();
        let mut wait = Duration::ZERO;
        let mut step = Step::Send;
        loop {
            if wait > Duration::ZERO {
                if started.elapsed().saturating_add(wait) > self.options.give_up {
                    return Err(SinkError::new(Kind::GaveUp { what: what(), text: replies.problem }));
                }
                tracing::debug!(label = %load.label, ?step, ?wait, reason = %replies.problem, "retrying the load");
                if replies.is_label_in_use {
                    pacing.waits_for_label(&replies.problem);
                } else {
                    pacing.refused(&replies.problem);
                }
                sleep(wait).await;
                if step == Step::Send
                    && let Some(slot) = pacing.before_retry()
                {
                    slot.await;
                }
            }
            self.fence_holds().await?;
            (wait, step) = match step {
                Step::Send => {
                    let next = self.send(load, style, compression, pacing, &mut machine, &mut replies).await;
                    if let Some(release) = pacing.before_commit() {
                        release.await;
                        started = Instant::now();
                    }
                    next?
                }
                Step::Inspect => {
                    let fact = self.transaction(load.database, TxnRef::Label(load.label)).await;
                    if let Err(error) = &fact {
                        tracing::debug!(label = %load.label, %error, "could not look up the label's state");
                    }
                    machine.on_fact(fact.ok())
                }
                Step::Abort(txn_id) => {
                    let outcome = self.operate_once(load.database, TxnOperation::Abort, TxnRef::Id(txn_id)).await;
                    machine.on_abort(match outcome? {
                        Ok(reply) => classify_abort(parse_txn(reply.status.as_u16(), &reply.body)),
                        Err(error) => AbortOutcome::Retry { message: error.to_string() },
                    })
                }
                Step::Done { txn_id } => {
                    // With group commit, Doris ignores the label, so an unanswered request can still add its rows.
                    let is_committed = load.two_phase == TwoPhase::No || txn_id.is_none();
                    if is_committed && style.group_commit == GroupCommit::Off {
                        self.unanswered.committed(load.label);
                    }
                    if let Some(txn_id) = txn_id {
                        self.remember(load.label, txn_id);
                    }
                    let too_many_versions = machine.too_many_versions();
                    return Ok((Loaded { txn_id, label: load.label, too_many_versions }, replies.group));
                }
                Step::Fail(failure) => {
                    if let Failure::Fatal { cause, text, .. } = &failure
                        && let Some(error) =
                            Box::pin(self.blame_path(load, *cause, text, replies.rejected.take())).await
                    {
                        if error.path_fault() != Some(PathFault::HeaderRemoved) {
                            return Err(error);
                        }
                        replies.problem = error.to_string();
                        machine.on_transport(false)
                    } else {
                        return Err(self.failure(what(), load.database, failure, replies.problem).await);
                    }
                }
            };
        }
    }

    /// Finds out with a probe whether a proxy has made a load fail, and whether only this table is affected.
    async fn blame_path(
        &self,
        load: &Load<'_>,
        cause: FatalCause,
        text: &str,
        rejected: Option<(Endpoint, u16)>,
    ) -> Option<SinkError> {
        let Load { database, table, .. } = load;
        match (cause, rejected) {
            (FatalCause::Disobeyed | FatalCause::LabelFinished, _) => {
                self.distrusts_path.store(true, Ordering::Relaxed);
                None
            }
            (FatalCause::BadRequest, Some((server, status))) | (FatalCause::Auth, Some((server, status @ 403))) => {
                Some(self.checks().probe_path(&server, database).await.err().unwrap_or_else(|| {
                    let text = format!(
                        "{server} rejects the loads of {database}.{table}, but not other requests: {text}; check the rules \
                         of the proxy there, and that it allows a header of {} bytes (nginx: large_client_header_buffers)",
                        load.columns.len()
                    );
                    SinkError::path(PathFault::RejectsTable(status), text)
                }))
            }
            (FatalCause::BadRequest | FatalCause::UnknownColumn | FatalCause::DataQuality, _) => {
                self.checks().removed_header(database).await.inspect(|_| self.distrusts_path.store(true, Ordering::Relaxed))
            }
            _ => None,
        }
    }

    /// Adds the state of a used label if the reply lacks it, as in the decoupled mode of Doris 3.0.2.
    async fn with_label_state(&self, load: &Load<'_>, outcome: LoadOutcome) -> LoadOutcome {
        let LoadOutcome::Exists { existing: Existing::Unknown, txn_id } = outcome else { return outcome };
        let existing = match self.label_status(load.database, load.label).await {
            Ok(TxnStatus::Visible | TxnStatus::Committed) => Existing::Finished,
            Ok(TxnStatus::PreCommitted) => Existing::PreCommitted,
            Ok(TxnStatus::Prepare) => Existing::Running,
            _ => Existing::Unknown,
        };
        LoadOutcome::Exists { existing, txn_id }
    }

    /// The timeout for a load. It grows with the size of the body.
    fn load_timeout(&self, load: &Load<'_>) -> Duration {
        self.options.load_timeout.saturating_add(Duration::from_secs(load.body.size() >> 20))
    }

    /// Sends the batch once.
    async fn send(
        &self,
        load: &Load<'_>,
        style: LoadStyle,
        compression: Compression,
        pacing: &dyn Pacing,
        machine: &mut LoadMachine,
        Replies { problem: last, group, rejected, is_label_in_use }: &mut Replies,
    ) -> Result<(Duration, Step), SinkError> {
        *rejected = None;
        *is_label_in_use = false;

        // An unknown label does not prove that the load is missing, because Doris forgets labels.
        match Box::pin(self.has_arrived(load.database, load.table, load.label)).await {
            Ok(false) => {}
            Ok(true) => return Ok((Duration::ZERO, Step::Done { txn_id: None })),
            Err(error) => {
                *last = error.to_string();
                return Ok(machine.on_transport(true));
            }
        }

        if self.distrusts_path.load(Ordering::Relaxed) {
            if let Some(error) = self.checks().removed_header(load.database).await {
                *last = error.to_string();
                return Ok(machine.on_transport(false));
            }
            self.distrusts_path.store(false, Ordering::Relaxed);
        }
        let whole = self.whole_names.load(Ordering::Relaxed);
        // If the version is unknown, quote each part of a dotted name. An older FE rejects that, so no data is lost.
        let cluster = if whole || !load.columns.contains('.') {
            Cluster::default()
        } else {
            self.catalog().cluster().await.unwrap_or_default()
        };
        let columns = cluster.columns(load.columns, whole);
        let needs_version = compression != Compression::None && style.format == Format::Json;
        let version = if needs_version { self.catalog().cluster().await.ok() } else { None };
        let compression = compression.supported(style.format, version);
        let request = LoadRequest {
            database: load.database,
            table: load.table,
            label: load.label,
            columns: &columns,
            partial: load.partial,
            two_phase: load.two_phase,
            format: style.format,
            group_commit: style.group_commit,
            timeout: self.load_timeout(load),
        };
        let bad_header = |_| {
            let what = format!("loading into {}.{}", load.database, load.table);
            let text = "a column name cannot be sent in an HTTP header".to_owned();
            SinkError::new(Kind::Refused { what, cause: FatalCause::ColumnNames, text })
        };
        let path = request.path();
        let frontend = self.frontend()?;
        let mut route = match pick(&self.backends, self.load_backend.fetch_add(1, Ordering::Relaxed)) {
            Some(backend) => Route::To(backend.clone(), path.clone()),
            None => {
                let headers = self.in_group(request.frontend_headers(&self.credentials).map_err(bad_header)?);
                self.route(frontend, &path, &headers).await
            }
        };
        // A BE may redirect too. Treat the destination as another BE, and send it the body.
        for _ in 0..MAX_HOPS {
            let (endpoint, target) = match route {
                Route::To(endpoint, target) => (endpoint, target),
                Route::Outcome(outcome, by) => {
                    *rejected = by;
                    *last = with_url(note(&outcome), rejected.as_ref(), &path);
                    self.skip_frontend(frontend);
                    return Ok(machine.on_outcome(outcome));
                }
                Route::Transport(error) => {
                    *last = error.to_string();
                    self.skip_frontend(frontend);
                    return Ok(machine.on_transport(false));
                }
            };
            let mut headers =
                self.in_group(request.backend_headers(&self.credentials, load.body.size()).map_err(bad_header)?);
            compression.announce(&mut headers);
            // A configured address may be a proxy that asks an FE first, and the FE requires this header.
            let is_configured = self.backends.contains(&endpoint) || self.frontends.contains(&endpoint);
            if is_configured {
                headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
            }
            let connected: Connected = match self.transport.connect(&endpoint).await {
                Ok(connected) => connected,
                Err(error) => {
                    *last = if is_configured { error.to_string() } else { unreachable_redirect(&endpoint, &error) };
                    return Ok(machine.on_transport(false));
                }
            };
            // Wait longer than the server's timeout, in order to receive its error.
            let timeout = self.load_timeout(load).saturating_add(self.options.connect_timeout);
            let body = RequestBody::new(&load.body, compression).ending_after(pacing.before_commit());
            let meter = connected.meter(&body);
            let attempt = self.unanswered.request(load.label, meter.clone());
            let commits_under_label = load.two_phase == TwoPhase::No && style.group_commit == GroupCommit::Off;
            let reply_is_lost = async {
                until_sent(&meter, pacing).await;
                if !commits_under_label {
                    core::future::pending::<()>().await;
                }
                self.until_reply_is_lost(load.database, load.label).await;
            };
            let exchanged = tokio::select! {
                biased;
                exchanged = connected.exchange(Method::PUT, &target, headers, body, timeout) => exchanged,
                () = Box::pin(reply_is_lost) => {
                    let fact = self.transaction(load.database, TxnRef::Label(load.label)).await;
                    let txn_id = if let Ok(TxnFact::Visible(id)) = fact { Some(id) } else { None };
                    return Ok((Duration::ZERO, Step::Done { txn_id }));
                }
            };

            let reply = match exchanged {
                Ok(reply) => reply,
                Err(error) => {
                    *last = error.to_string();
                    return Ok(machine.on_transport(error.reached));
                }
            };
            if !reply.is_redirect() {
                let mut parsed = parse_load(reply.status.as_u16(), &reply.body);
                // A proxy that gives up on a request may still pass it on.
                if parsed.is_ok() || reply.status.is_client_error() {
                    attempt.answered();
                } else {
                    drop(attempt);
                }

                if let (Ok(parsed), true) = (&mut parsed, style.group_commit != GroupCommit::Off) {
                    // Group commit was requested, so it is not an error.
                    parsed.group_commit = false;
                    group.clone_from(&parsed.label);
                }
                if matches!(columns, Cow::Owned(_)) && parsed.as_ref().is_ok_and(rejects_dotted_name) {
                    self.whole_names.store(true, Ordering::Relaxed);
                    return Ok((Duration::ZERO, Step::Send));
                }
                let outcome =
                    Box::pin(self.with_label_state(load, classify_load(parsed, load.rows, load.two_phase))).await;
                *is_label_in_use = matches!(outcome, LoadOutcome::Exists { .. });
                *rejected = client_error(endpoint, &reply);
                *last = with_url(self.shown(note(&outcome), ""), rejected.as_ref(), &path);
                return Ok(machine.on_outcome(outcome));
            }

            attempt.answered();
            route = match self.redirected(&endpoint, &target, &reply) {
                Ok((next, _)) if self.frontends.contains(&next) => {
                    Route::refused(format!("{endpoint} redirected the load's data to the FE {next} instead of a BE"))
                }
                Ok((next, target)) => Route::To(next, target),
                Err(text) => Route::refused(text),
            };
        }
        Ok(machine.on_outcome(refused("too many redirects".to_owned())))
    }

    /// Asks an FE, without a body, where a request should go. An FE may first name another FE.
    ///
    /// A proxy may follow the redirect itself. The load then goes to that proxy, and this request must not use up its label.
    async fn route(&self, frontend: &Endpoint, path: &str, headers: &HeaderMap) -> Route {
        let mut endpoint = frontend.clone();
        let mut target = path.to_owned();
        let headers = disarmed(headers.clone());
        for _ in 0..MAX_HOPS {
            let asked =
                self.transport.request(&endpoint, Method::PUT, &target, headers.clone(), self.options.reply_timeout);
            let reply = match asked.await {
                Ok(reply) => reply,
                Err(error) => return Route::Transport(error),
            };
            if !reply.is_redirect() {
                return match parse_load(reply.status.as_u16(), &reply.body) {
                    Ok(of_backend) if of_backend.txn_id.is_none() => Route::To(endpoint, target),
                    other => Route::Outcome(classify_no_redirect(other), client_error(endpoint, &reply)),
                };
            }
            match self.redirected(&endpoint, &target, &reply) {
                Ok((next, next_target)) if self.frontends.contains(&next) => {
                    endpoint = next;
                    target = next_target;
                }
                Ok((backend, target)) => return Route::To(backend, target),
                Err(text) => return Route::refused(text),
            }
        }
        Route::refused(format!("too many redirects from the FE {frontend}"))
    }

    /// Resolves and validates a redirect. The `Location` contains a password, so errors never include it.
    pub(crate) fn redirected(&self, from: &Endpoint, path: &str, reply: &Reply) -> Result<(Endpoint, String), String> {
        let (to, target) = reply.redirect().and_then(|location| follow(from, path, &location)).ok_or_else(|| {
            format!("{from} returned HTTP {} with a missing or invalid Location header", reply.status.as_u16())
        })?;
        self.allows(from, &to)?;
        Ok((to, target))
    }

    /// The error for a rejected request, with any GRANT that it needs.
    pub(crate) fn refusal(&self, what: String, cause: FatalCause, text: String, database: &str) -> SinkError {
        privileges::refusal(what, cause, text, self.credentials.user(), Some(database))
    }

    /// Formats a load's error message. Row data is redacted unless the client may quote rows.
    pub(crate) fn shown(&self, message: String, page: &str) -> String {
        if self.quotes_rows { message } else { crate::redact::without_rows(&message, page) }
    }

    async fn failure(&self, what: String, database: &str, failure: Failure, last: String) -> SinkError {
        let explained = async |text: String, url: Option<String>| match url {
            Some(url) => match self.error_page(&url).await {
                Some(page) if self.quotes_rows => format!("{text}; {page}"),
                page => format!("{}; see {url}", self.shown(text, &page.unwrap_or_default())),
            },
            None => self.shown(text, ""),
        };
        SinkError::new(match failure {
            Failure::Fatal { cause, text, error_url } => {
                // No reply to a probe shows whether this header arrives.
                let lacks_header = says(&text, "need to specify the sequence column");
                let mut text = explained(text, error_url).await;
                if lacks_header {
                    text =
                        format!("{text}; if a proxy removes the header function_column.sequence_col, {PASS_HEADERS}");
                }
                return self.refusal(what, cause, text, database);
            }
            Failure::RowCount { text, error_url } => Kind::RowCount { what, text: explained(text, error_url).await },
            Failure::LabelWornOut => Kind::LabelWornOut { what, text: last, is_rejected: false },
            Failure::LabelUsedUp => Kind::LabelWornOut { what, text: last, is_rejected: true },
        })
    }

    /// Fetches the first lines of the error log for rejected rows, without sending credentials.
    async fn error_page(&self, url: &str) -> Option<String> {
        let here = self.frontends.first()?;
        let (endpoint, path) = follow(here, "/api/_load_error_log", url)?;
        self.allows(here, &endpoint).ok()?;
        let timeout = self.options.reply_timeout.min(Duration::from_secs(5));
        let reply = self.transport.request(&endpoint, Method::GET, &path, HeaderMap::new(), timeout).await.ok()?;
        let text = excerpt(&reply.body);
        (reply.status.is_success() && !text.is_empty()).then_some(text)
    }

    /// Sends a commit or abort once, and follows redirects. The outer error is permanent; the inner one is a connection
    /// failure.
    async fn operate_once(
        &self,
        database: &str,
        operation: TxnOperation,
        txn: TxnRef,
    ) -> Result<Result<Reply, SendError>, SinkError> {
        let refused = |text: String| {
            let what = request_name(operation, txn, database);
            SinkError::new(Kind::Refused { what, cause: FatalCause::Redirect, text })
        };
        let headers = self.in_group(txn_headers(&self.credentials, operation, txn));
        let mut endpoint = self.configured_backend().map_or_else(|| self.frontend(), Ok)?.clone();
        let path = txn_path(database);
        let mut target = path.clone();
        for _ in 0..MAX_HOPS {
            let query = target.strip_prefix(&path).filter(|_| !self.frontends.contains(&endpoint));
            let sent = query.map_or_else(|| target.clone(), |query| backend_txn_path(database) + query);
            let asked =
                self.transport.request(&endpoint, Method::PUT, &sent, headers.clone(), self.options.reply_timeout);
            let reply = match asked.await {
                Ok(reply) => reply,
                Err(error) => return Ok(Err(error)),
            };
            if !reply.is_redirect() {
                return Ok(Ok(reply));
            }
            (endpoint, target) = self.redirected(&endpoint, &target, &reply).map_err(refused)?;
        }
        Err(refused("too many redirects".to_owned()))
    }

    /// Retries `operation` until `decide` accepts the reply or the timeout expires.
    async fn operate<T>(
        &self,
        database: &str,
        operation: TxnOperation,
        txn: TxnRef,
        pacing: &dyn Pacing,
        decide: impl Fn(Reply) -> Result<T, String>,
    ) -> Result<T, SinkError> {
        let mut backoff = Backoff::new(self.options.retry_base, self.options.retry_cap);
        let mut rng = self.rng();
        let started = Instant::now();
        loop {
            self.fence_holds().await?;
            let frontend = self.frontend()?;
            let text = match self.operate_once(database, operation, txn).await?.map(&decide) {
                Ok(Ok(done)) => return Ok(done),
                Ok(Err(text)) => self.shown(text, ""),
                Err(error) => error.to_string(),
            };
            let wait = backoff.next(&mut rng);
            if started.elapsed().saturating_add(wait) > self.options.give_up {
                let what = request_name(operation, txn, database);
                return Err(SinkError::new(Kind::GaveUp { what, text }));
            }
            self.skip_frontend(frontend);
            tracing::debug!(database, ?operation, ?txn, reason = %text, ?wait, "retrying the commit or abort");
            pacing.refused(&text);
            sleep(wait).await;
        }
    }

    /// Commits a PRECOMMITTED transaction. It is idempotent, and never returns [`CommitOutcome::Retry`].
    ///
    /// # Errors
    /// Returns an `is_retryable` error on timeout. The transaction may or may not be committed in that case. Other
    /// errors are permanent.
    pub async fn commit(&self, database: &str, txn_id: u64) -> Result<CommitOutcome, SinkError> {
        self.sender().commit(database, txn_id).await
    }

    /// Aborts a transaction by id. Never returns [`AbortOutcome::Retry`].
    ///
    /// # Errors
    /// Returns an `is_retryable` error on timeout. Other errors are permanent.
    pub async fn abort(&self, database: &str, txn_id: u64) -> Result<AbortOutcome, SinkError> {
        self.abort_as(database, TxnRef::Id(txn_id)).await
    }

    /// Aborts the PREPARE or PRECOMMITTED transaction with this label. FEs before 2.1 can abort only by id, so for them
    /// the id is looked up first.
    ///
    /// # Errors
    /// Same as [`abort`](Self::abort).
    pub async fn abort_label(&self, database: &str, label: Label) -> Result<AbortOutcome, SinkError> {
        match self.abort_as(database, TxnRef::Label(label)).await? {
            AbortOutcome::NeedsId => match self.transaction(database, TxnRef::Label(label)).await? {
                TxnFact::PreCommitted(id) | TxnFact::Prepare(id) => self.abort(database, id).await,
                TxnFact::Visible(_) | TxnFact::Committed(_) => Ok(AbortOutcome::AlreadyCommitted),
                TxnFact::Aborted(_) | TxnFact::Unknown => Ok(AbortOutcome::NotFound),
            },
            AbortOutcome::Done if self.catalog().cluster().await.is_ok_and(|cluster| cluster.is_cloud()) => {
                Box::pin(self.confirm_abort(database, label)).await
            }
            other => Ok(other),
        }
    }

    /// In compute-storage decoupled mode, an abort by label always reports success. Only the label's state shows its result.
    async fn confirm_abort(&self, database: &str, label: Label) -> Result<AbortOutcome, SinkError> {
        for _ in 0..ABORT_TRIES {
            match self.label_status(database, label).await? {
                TxnStatus::Aborted => return Ok(AbortOutcome::Done),
                TxnStatus::Unknown => return Ok(AbortOutcome::NotFound),
                TxnStatus::Committed | TxnStatus::Visible => return Ok(AbortOutcome::AlreadyCommitted),
                TxnStatus::Prepare | TxnStatus::PreCommitted => sleep(self.options.retry_base).await,
            }
            self.abort_as(database, TxnRef::Label(label)).await?;
        }
        let what = request_name(TxnOperation::Abort, TxnRef::Label(label), database);
        Err(SinkError::new(Kind::GaveUp { what, text: "its transaction is still open".to_owned() }))
    }

    async fn abort_as(&self, database: &str, txn: TxnRef) -> Result<AbortOutcome, SinkError> {
        let outcome = self
            .operate(database, TxnOperation::Abort, txn, &Unpaced, |reply| {
                match classify_abort(parse_txn(reply.status.as_u16(), &reply.body)) {
                    AbortOutcome::Retry { message } => Err(message),
                    other => Ok(other),
                }
            })
            .await?;
        match outcome {
            AbortOutcome::Fatal { cause, message } => {
                let what = request_name(TxnOperation::Abort, txn, database);
                Err(self.refusal(what, cause, message.to_string(), database))
            }
            other => Ok(other),
        }
    }
}

#[doc(hidden)]
impl DorisClient {
    /// Checks that the account may load into a table and that the FE redirects to an allowed BE. It starts no
    /// transaction, and the table does not have to exist. The check is skipped if BE addresses are configured.
    ///
    /// # Errors
    /// Returns an `is_retryable` error if the FE is unreachable or has no BE available. Other errors are permanent, and
    /// their message suggests a fix.
    pub async fn may_load(&self, database: &str, table: &str) -> Result<(), SinkError> {
        if self.configured_backend().is_some() {
            return Ok(());
        }
        let what = || format!("loading into {database}.{table}");
        let request = LoadRequest {
            database,
            table,
            label: Label::new(0, 0, 0, 0, 0).map_err(|e| SinkError::config(e.to_string()))?,
            columns: "",
            partial: false,
            format: Format::Json,
            two_phase: TwoPhase::Yes,
            group_commit: GroupCommit::Off,
            timeout: self.options.load_timeout,
        };
        let headers = request.frontend_headers(&self.credentials).map_err(|_| SinkError::config(what()))?;
        match self.route(self.frontend()?, &request.path(), &self.in_group(headers)).await {
            Route::To(..) => Ok(()),
            Route::Transport(error) => Err(error.into_sink_error()),
            Route::Outcome(LoadOutcome::Fatal { cause, message, .. }, _) => {
                Err(self.refusal(what(), cause, message.to_string(), database))
            }
            Route::Outcome(outcome, _) => Err(SinkError::new(Kind::GaveUp { what: what(), text: note(&outcome) })),
        }
    }
}
