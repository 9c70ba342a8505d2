//! The error that ends or interrupts a run, and advice that many error messages share.

use core::fmt;

use millstream_doris_sink::SinkError;
use millstream_wire::Error as WireError;

use crate::delivery::TxnId;
use crate::reason::StopReason;

/// Advice that prevents another loss of binlogs.
pub(crate) const KEEP_LONGER: &str =
    "keep binlogs longer (binlog_expire_logs_seconds, or \"binlog retention hours\" on Amazon RDS and Aurora)";

/// How to recover when the binlog is missing or cannot be replicated. This needs no old binlogs, and empties no target.
pub(crate) const REBUILD_HINT: &str =
    "resync all tables (`millstream resync -c FILE --all --rebuild`, then `millstream run`)";

/// How to recover when a part of the binlog is lost.
pub(crate) const SKIP_HINT: &str = "continue and compare the tables (`millstream skip -c FILE`, then `millstream run`), or \
    copy them again (`millstream resync -c FILE --all --rebuild`)";

/// Advice on how to continue without these transactions.
pub(crate) fn accept_hint(gtids: impl fmt::Display) -> String {
    format!("run `millstream accept -c FILE {gtids}`")
}

/// How to recover when the Doris tables do not match the state. This loses no rows.
pub(crate) const REPLACE_HINT: &str = "move this state away and start once with `millstream run -c FILE --on-existing \
    replace`, which keeps the old tables under dated names. `millstream resync -c FILE --all --truncate` also works, \
    but destroys the rows that only Doris has";

/// How to recover when the output file does not match the state.
pub(crate) const RESYNC_HINT: &str =
    "resync all tables (`millstream resync -c FILE --all --truncate`, then `millstream run`)";

/// What ends an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fix {
    ServerId,
    PasswordSource,
    Password,
    /// The message has a statement, such as a GRANT.
    Statement,
    /// The source denies a request.
    Privilege,
    /// The server answers, and the message names a setting or a privilege.
    Setting,
    #[default]
    #[serde(other)]
    Server,
}

impl Fix {
    /// The fix for the first error in a chain that has one.
    pub(crate) fn of(error: &(dyn core::error::Error + 'static)) -> Self {
        let doris = error.downcast_ref::<SinkError>();
        let wire = error.downcast_ref::<WireError>();
        match (doris, wire) {
            (Some(e), _) if e.grant().is_some() => Self::Statement,
            (Some(e), _) if e.is_of_path() && !e.is_retryable() => Self::Setting,
            (Some(e), _) if e.is_auth() => Self::Password,
            (_, Some(e)) if e.is_duplicate_replica() => Self::ServerId,
            (_, Some(e)) if e.is_auth() => Self::Password,
            (_, Some(e)) if e.is_access_denied() => Self::Privilege,
            // A transparent wrapper hides the type of the last error.
            _ => error.source().map_or_else(|| Self::of_reply(&error.to_string()), Self::of),
        }
    }

    /// The fix for a request that is being retried. `text` quotes the server's reply, whose words these are.
    pub(crate) fn of_reply(text: &str) -> Self {
        if text.contains("Access denied for") || text.contains("User is blocked") {
            Self::Password
        } else {
            Self::Server
        }
    }

    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::ServerId => "Give each pipeline and replica its own server ID.",
            Self::PasswordSource => {
                "Fix the password command, its secret store or the password file. Replication then resumes automatically."
            }
            Self::Password => {
                "Update the password or unlock the account. A password in the configuration itself needs a restart."
            }
            Self::Statement => "Run that statement on the server. Replication then resumes automatically.",
            Self::Privilege => {
                "Run the GRANT that `millstream check -c FILE` prints. Replication then resumes automatically."
            }
            Self::Setting => "Correct what the message names. Replication then resumes automatically.",
            Self::Server => {
                "Restore the server, or correct what the message names. Replication then resumes automatically."
            }
        }
    }
}

/// An error that ends or interrupts a run.
pub struct RunError(Box<Inner>);

struct Inner {
    kind: RunErrorKind,
    text: String,
    advice: Option<String>,
    needs_rebuild: bool,
    inside: Option<TxnId>,
    source_lost: bool,
    /// Whether the run would have retried it, if it had not been asked to stop.
    is_cut_short: bool,
    is_planned: bool,
    better_host: Option<usize>,
    reason: Option<StopReason>,
    source: Option<Box<dyn core::error::Error + Send + Sync>>,
}

/// How the caller should handle a [`RunError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RunErrorKind {
    /// The run failed before it changed anything, because of its configuration, privileges or server settings.
    Refused,
    /// The run has stopped and does not retry. It may need the user's action.
    Stopped,
    /// The source or the sink is unavailable. Wait, then retry from the last checkpoint.
    Away,
}

impl RunError {
    /// Creates an error that occurred before anything was changed.
    pub fn refused(text: impl Into<String>) -> Self {
        Self::of(RunErrorKind::Refused, text)
    }

    /// Creates an error that stops the run.
    pub fn stopped(text: impl Into<String>) -> Self {
        Self::of(RunErrorKind::Stopped, text)
    }

    /// Creates a temporary error, after which the run retries from the last checkpoint.
    pub fn retryable(text: impl Into<String>) -> Self {
        Self::of(RunErrorKind::Away, text)
    }

    /// Restarts the pipeline although nothing has failed.
    pub(crate) fn planned_restart(text: impl Into<String>) -> Self {
        let mut error = Self::retryable(text);
        error.0.is_planned = true;
        error
    }

    pub(crate) fn is_planned_restart(&self) -> bool {
        self.0.is_planned
    }

    fn of(kind: RunErrorKind, text: impl Into<String>) -> Self {
        Self(Box::new(Inner {
            kind,
            text: text.into(),
            advice: None,
            needs_rebuild: false,
            inside: None,
            source_lost: false,
            is_cut_short: false,
            is_planned: false,
            better_host: None,
            reason: None,
            source: None,
        }))
    }

    /// Adds the sentence that says what to do.
    #[must_use]
    pub(crate) fn with_advice(mut self, advice: String) -> Self {
        self.0.advice = Some(advice);
        self
    }

    /// Marks an error that a rebuild of all tables gets past. `lead` starts the sentence that advises it.
    #[must_use]
    pub(crate) fn advising_rebuild(mut self, lead: &str) -> Self {
        self.0.needs_rebuild = true;
        self.with_advice(format!("{lead} {REBUILD_HINT}"))
    }

    /// Marks a lost part of the binlog that the checks of a start cannot see.
    #[must_use]
    pub(crate) fn found_only_by_stream(mut self) -> Self {
        self.0.needs_rebuild = true;
        self
    }

    pub(crate) fn needs_rebuild(&self) -> bool {
        self.0.needs_rebuild
    }

    /// The message without its advice.
    pub(crate) fn problem(&self) -> &str {
        &self.0.text
    }

    pub(crate) fn advice(&self) -> Option<&str> {
        self.0.advice.as_deref()
    }

    /// Records that the error interrupted this transaction after some of its rows were already emitted.
    #[must_use]
    pub(crate) fn in_transaction(mut self, txn: Option<TxnId>) -> Self {
        self.0.inside = txn;
        self
    }

    /// The interrupted transaction, if this error stops the run without a retry.
    pub(crate) fn stopped_inside(&self) -> Option<TxnId> {
        self.0.inside.clone().filter(|_| self.0.kind == RunErrorKind::Stopped)
    }

    /// Marks the error as a failure of the current source host.
    #[must_use]
    pub(crate) fn source_lost(mut self) -> Self {
        self.0.source_lost = true;
        self
    }

    /// Whether the current source host has failed, so that a failover may help.
    pub(crate) fn is_source_lost(&self) -> bool {
        self.0.source_lost
    }

    /// Sets the index of the source host to connect to when the run retries.
    #[must_use]
    pub(crate) fn with_better_host(mut self, index: usize) -> Self {
        self.0.better_host = Some(index);
        self
    }

    pub(crate) fn better_host(&self) -> Option<usize> {
        self.0.better_host
    }

    #[must_use]
    pub(crate) fn with_reason(mut self, reason: StopReason) -> Self {
        self.0.reason = Some(reason);
        self
    }

    /// The reason with its error code, if there is one. Always `None` for an error that is retried.
    #[must_use]
    pub fn reason(&self) -> Option<StopReason> {
        self.0.reason.filter(|_| self.0.kind != RunErrorKind::Away)
    }

    /// Whether a restart may succeed without any action by the user.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        use StopReason::{Fault, OutputFile, StateDirectory, StoppedInside, Unreachable};
        match self.reason() {
            _ if self.0.kind == RunErrorKind::Refused => false,
            _ if self.0.is_cut_short => true,
            None | Some(Fault | StateDirectory | StoppedInside | Unreachable) => true,
            // A failed write has an underlying I/O error and may succeed later. A wrong output file needs the user's
            // action.
            Some(OutputFile) => self.0.source.is_some(),
            Some(_) => false,
        }
    }

    /// Adds the cause.
    #[must_use]
    pub fn with_source(mut self, source: impl Into<Box<dyn core::error::Error + Send + Sync>>) -> Self {
        self.0.source = Some(source.into());
        self
    }

    /// How the caller should handle this error.
    #[must_use]
    pub fn kind(&self) -> RunErrorKind {
        self.0.kind
    }

    /// Turns an error that would be retried into one that stops the run.
    #[must_use]
    pub fn into_fatal(mut self) -> Self {
        if self.0.kind == RunErrorKind::Away {
            self.0.kind = RunErrorKind::Stopped;
        }
        self
    }

    /// Like [`Self::into_fatal`], when only a request to stop prevents the retry.
    #[must_use]
    pub(crate) fn cut_short(mut self) -> Self {
        self.0.is_cut_short = true;
        self.into_fatal()
    }

    /// Marks the error as one that occurred before anything was changed.
    #[must_use]
    pub fn before_any_change(mut self) -> Self {
        self.0.kind = RunErrorKind::Refused;
        self
    }
}

impl StopReason {
    /// Creates an error with this reason, for a run that fails before it has changed anything.
    pub(crate) fn refused(self, text: impl Into<String>) -> RunError {
        RunError::refused(text).with_reason(self)
    }

    /// Creates an error with this reason that stops the run without a retry.
    pub(crate) fn stopped(self, text: impl Into<String>) -> RunError {
        RunError::stopped(text).with_reason(self)
    }
}

impl fmt::Debug for RunError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunError")
            .field("kind", &self.0.kind)
            .field("text", &self.to_string())
            .field("source", &self.0.source)
            .finish()
    }
}

impl fmt::Display for RunError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.text)?;
        self.0.advice.iter().try_for_each(|advice| write!(f, ". {advice}"))
    }
}

impl core::error::Error for RunError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        self.0.source.as_ref().map(|e| &**e as &(dyn core::error::Error + 'static))
    }
}

impl From<crate::checkpoint::StoreError> for RunError {
    fn from(e: crate::checkpoint::StoreError) -> Self {
        use crate::checkpoint::StoreError::{Io, Locked, Moved, Superseded, TakenBy, Unreachable, Unusable};
        let reason = match e {
            Io { .. } | Locked { .. } => StopReason::StateDirectory,
            Superseded { .. } | TakenBy { .. } => StopReason::TakenOver,
            Unreachable { .. } => return Self::retryable(e.to_string()),
            Unusable { .. } | Moved { .. } => return StopReason::StateStore.refused(e.to_string()),
            _ => StopReason::StateDamaged,
        };
        reason.stopped(e.to_string())
    }
}

/// Formats an error with its chain of causes, skipping any cause whose text is already included.
pub(crate) fn chain(e: &dyn core::error::Error) -> String {
    let mut text = e.to_string();
    let mut source = e.source();
    while let Some(e) = source {
        let more = e.to_string();
        if !text.contains(&more) {
            text.push_str(": ");
            text.push_str(&more);
        }
        source = e.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use core::fmt;

    use super::chain;

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Self>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl core::error::Error for Layer {
        fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
            self.1.as_deref().map(|e| e as _)
        }
    }

    #[test]
    fn an_error_cause_is_reported_once() {
        let e = Layer("a: b", Some(Box::new(Layer("b", Some(Box::new(Layer("c", None)))))));
        assert_eq!(chain(&e), "a: b: c");
    }
}
