//! The error type of this crate, and how errors are classified for retries.

use core::fmt;

use crate::classify::{FatalCause, says};
use crate::sql_error::{SqlFailure, advice, can_never_place, lacks_backends};

/// Who has to act on an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Domain {
    /// The user: a problem with the configuration, privileges or a table's definition.
    User,
    /// Doris or the network. The problem is usually temporary.
    External,
    /// millstream itself.
    Internal,
}

/// A source error, kept for `source()`.
pub(crate) type Source = Box<dyn std::error::Error + Send + Sync + 'static>;

#[derive(Debug)]
pub(crate) enum Kind {
    /// A setting that cannot be used.
    Config { text: String },
    /// A failure to connect, send or receive.
    Transport { what: String, source: Source },
    /// Doris rejected the request permanently.
    Refused { what: String, cause: FatalCause, text: String },
    /// A privilege is missing. `grant` is the statement that adds it.
    Denied { what: String, text: String, grant: String },
    /// A request does not reach Doris as it was sent. `text` includes the fix.
    Path { fault: PathFault, text: String },
    /// Doris loaded a different number of rows than were sent. A two-phase load was aborted; a one-phase load is
    /// visible.
    RowCount { what: String, text: String },
    /// The retry timeout expired.
    GaveUp { what: String, text: String },
    /// A schema change job has outlasted the wait, or Doris has cancelled it for a cause that may pass.
    Job { what: String, text: String, is_running: bool },
    /// The label has been aborted too often; a new one is needed. `is_rejected` says that Doris itself refuses it.
    LabelWornOut { what: String, text: String, is_rejected: bool },
    /// Another transaction has the label of a statement.
    LabelTaken { what: String, txn_id: Option<u64> },
    /// An error on the SQL port.
    Sql { what: String, failure: SqlFailure, source: Source },
    /// A reply over the SQL port that cannot be read.
    Unexpected { what: String, text: String },
}

/// What is wrong between the client and Doris.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathFault {
    /// No connection to a BE.
    Unreachable,
    HeaderRemoved,
    /// Either side rejects the TLS handshake, or the other's certificate.
    Tls,
    /// Something other than Doris answers, with this HTTP status.
    Answered(u16),
    /// The loads of one table get this HTTP status, although other requests pass.
    RejectsTable(u16),
}

/// An error from the Doris sink. It never contains a password.
#[derive(Debug)]
pub struct SinkError(Box<Kind>);

impl SinkError {
    #[cold]
    pub(crate) fn new(kind: Kind) -> Self {
        Self(Box::new(kind))
    }

    /// The error for work whose result is not as expected, and which can be repeated.
    #[doc(hidden)]
    pub fn unconfirmed(what: String, text: String) -> Self {
        Self::new(Kind::GaveUp { what, text })
    }

    #[cold]
    #[doc(hidden)]
    pub fn config(text: impl Into<String>) -> Self {
        Self::new(Kind::Config { text: text.into() })
    }

    #[cold]
    pub(crate) fn path(fault: PathFault, text: String) -> Self {
        Self::new(Kind::Path { fault, text })
    }

    pub(crate) fn path_fault(&self) -> Option<PathFault> {
        if let Kind::Path { fault, .. } = *self.0 { Some(fault) } else { None }
    }

    /// Doris' message, without the request's name and the advice.
    pub(crate) fn server_text(&self) -> String {
        match &*self.0 {
            Kind::Refused { text, .. }
            | Kind::Denied { text, .. }
            | Kind::GaveUp { text, .. }
            | Kind::Job { text, .. }
            | Kind::LabelWornOut { text, .. } => text.clone(),
            Kind::Sql { source, .. } => source.to_string(),
            _ => String::new(),
        }
    }

    /// The GRANT statement that fixes this error.
    #[must_use]
    pub fn grant(&self) -> Option<&str> {
        if let Kind::Denied { grant, .. } = &*self.0 { Some(grant) } else { None }
    }

    /// Whether Doris rejects the load's label. No load with that label has committed, and none can.
    #[must_use]
    pub fn is_label_used_up(&self) -> bool {
        matches!(*self.0, Kind::LabelWornOut { is_rejected: true, .. })
    }

    pub(crate) fn kind(&self) -> &Kind {
        &self.0
    }

    /// Makes an error of the SQL port permanent.
    pub(crate) fn into_permanent(mut self) -> Self {
        if let Kind::Sql { failure, .. } = &mut *self.0 {
            *failure = SqlFailure::Rejected;
        }
        self
    }

    /// The class of an error of the SQL port.
    pub(crate) fn sql_failure(&self) -> Option<SqlFailure> {
        if let Kind::Sql { failure, .. } = &*self.0 { Some(*failure) } else { None }
    }

    /// Marks a CREATE TABLE error as permanent if the configuration caused it: the message names one of the configured
    /// `properties`, or the cluster can never hold the requested replicas.
    pub(crate) fn for_new_table(mut self, properties: &[(String, String)]) -> Self {
        if let Kind::Sql { failure, source, .. } = &mut *self.0 {
            let text = source.to_string();
            if can_never_place(&text)
                || *failure == SqlFailure::Unknown && properties.iter().any(|(key, _)| text.contains(key))
            {
                *failure = SqlFailure::Rejected;
            }
        }
        self
    }

    /// Whether the same call may succeed later. If the label was aborted too often, the retry needs a new label: see
    /// [`needs_new_label`](Self::needs_new_label).
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match &*self.0 {
            Kind::Transport { .. }
            | Kind::GaveUp { .. }
            | Kind::Job { .. }
            | Kind::LabelTaken { .. }
            | Kind::LabelWornOut { .. } => true,
            Kind::Path { fault, .. } => *fault == PathFault::Unreachable,
            Kind::Sql { failure, .. } => *failure != SqlFailure::Rejected,
            _ => false,
        }
    }

    /// Whether a table was not created or emptied because too few BEs can take its replicas.
    #[must_use]
    pub fn lacks_backends(&self) -> bool {
        matches!(&*self.0, Kind::Sql { source, .. } if lacks_backends(&source.to_string()))
    }

    /// Whether the request failed because a schema change job is running on its table.
    #[must_use]
    pub fn waits_for_schema_change(&self) -> bool {
        let phrases = ["is not normal", "is doing schema change", "undergoing a", "blocked on schema change"];
        self.is_retryable() && phrases.iter().any(|phrase| self.doris_says(phrase))
    }

    /// Whether the load must be sent again with a new label, which means in a new epoch.
    #[must_use]
    pub fn needs_new_label(&self) -> bool {
        matches!(&*self.0, Kind::LabelWornOut { .. })
    }

    /// Whether the batch must be split into smaller loads.
    #[must_use]
    pub fn wants_split(&self) -> bool {
        matches!(self.fatal_cause(), Some(FatalCause::TooManySegments | FatalCause::TooLarge))
    }

    /// Whether the error is specific to one table or its rows, and implies nothing about other tables.
    #[must_use]
    pub fn is_of_table(&self) -> bool {
        self.is_row_count()
            || matches!(self.path_fault(), Some(PathFault::RejectsTable(_)))
            || matches!(
                self.fatal_cause(),
                Some(
                    FatalCause::DataQuality
                        | FatalCause::UnknownTable
                        | FatalCause::UnknownColumn
                        | FatalCause::WholeRowsOnly
                        | FatalCause::ColumnNames
                        | FatalCause::TooManyPartitions
                        | FatalCause::VariantPaths
                )
            )
    }

    /// Whether Doris rejected the user or password, or a privilege is missing.
    #[must_use]
    pub fn is_auth(&self) -> bool {
        self.fatal_cause() == Some(FatalCause::Auth)
    }

    /// Whether the number of rows loaded differs from the number sent.
    #[must_use]
    pub fn is_row_count(&self) -> bool {
        matches!(&*self.0, Kind::RowCount { .. })
    }
}

#[doc(hidden)]
impl SinkError {
    /// Whether Doris' own words contain the lower-case `phrase`.
    #[must_use]
    pub fn doris_says(&self, phrase: &str) -> bool {
        says(&self.server_text(), phrase)
    }

    /// Whether the message says how to fix the error.
    #[must_use]
    pub fn has_advice(&self) -> bool {
        matches!(*self.0, Kind::Config { .. } | Kind::Refused { .. } | Kind::Denied { .. } | Kind::Path { .. })
    }

    /// Whether the error comes from a proxy, an address or a TLS handshake, and not from Doris itself.
    #[must_use]
    pub fn is_of_path(&self) -> bool {
        match &*self.0 {
            Kind::Sql { source, .. } => source.downcast_ref().is_some_and(millstream_wire::internal::is_tls_handshake),
            _ => self.path_fault().is_some(),
        }
    }

    /// Whether the error is known to be temporary.
    ///
    /// Unlike `is_retryable`, this excludes unrecognized SQL errors. Use it for statements that are expected to fail,
    /// which would otherwise be retried forever.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.is_retryable() && self.sql_failure() != Some(SqlFailure::Unknown)
    }

    /// Who has to act.
    #[must_use]
    pub fn domain(&self) -> Domain {
        match &*self.0 {
            Kind::Path { fault: PathFault::Unreachable, .. } => Domain::External,
            Kind::Config { .. } | Kind::Denied { .. } | Kind::Path { .. } => Domain::User,
            Kind::Refused { cause, .. } => match cause {
                FatalCause::LabelFinished | FatalCause::WrongState => Domain::Internal,
                _ => Domain::User,
            },
            Kind::RowCount { .. } => Domain::User,
            Kind::Transport { .. } | Kind::GaveUp { .. } | Kind::Job { .. } | Kind::Unexpected { .. } => {
                Domain::External
            }
            Kind::Sql { failure: SqlFailure::Rejected, .. } => Domain::User,
            Kind::Sql { .. } | Kind::LabelTaken { .. } | Kind::LabelWornOut { .. } => Domain::External,
        }
    }

    /// Whether the wait for a schema change job has ended while the job is still running.
    #[must_use]
    pub fn is_job_running(&self) -> bool {
        matches!(*self.0, Kind::Job { is_running: true, .. })
    }

    /// Whether Doris has cancelled a schema change job that may succeed if it is submitted again.
    #[must_use]
    pub fn is_job_interrupted(&self) -> bool {
        matches!(*self.0, Kind::Job { is_running: false, .. })
    }

    /// The cause, if Doris rejected the request permanently.
    #[must_use]
    pub fn fatal_cause(&self) -> Option<FatalCause> {
        match &*self.0 {
            Kind::Refused { cause, .. } => Some(*cause),
            Kind::Denied { .. } | Kind::Path { fault: PathFault::Answered(403) | PathFault::RejectsTable(403), .. } => {
                Some(FatalCause::Auth)
            }
            Kind::Path { fault: PathFault::RejectsTable(_) | PathFault::HeaderRemoved, .. } => {
                Some(FatalCause::BadRequest)
            }
            _ => None,
        }
    }
}

impl fmt::Display for SinkError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.0 {
            Kind::Config { text } | Kind::Path { text, .. } => f.write_str(text),
            Kind::Denied { what, text, grant } => {
                write!(f, "{what} failed: {text}; the Doris user (sink.user) lacks a privilege. Run: {grant}")
            }
            Kind::Transport { what, .. } => write!(f, "{what} failed"),
            Kind::Refused { what, cause, text } => write!(f, "{what} failed: {text}; {cause}"),
            Kind::RowCount { what, text } => write!(f, "{what} did not load every row: {text}"),
            Kind::GaveUp { what, text } | Kind::Job { what, text, .. } => write!(f, "{what} has not completed: {text}"),
            Kind::LabelWornOut { what, text, .. } => {
                write!(f, "{what} was aborted too many times with the same label: {text}")
            }
            Kind::LabelTaken { what, .. } => write!(f, "{what} must wait for an earlier attempt with the same label"),
            Kind::Sql { what, source, .. } => {
                write!(f, "{what} failed on the Doris SQL port: {source}")?;
                if source.downcast_ref::<millstream_wire::Error>().is_some_and(|e| e.is_transport() && !e.is_connect())
                {
                    f.write_str(
                        "; if only slow statements fail, raise the timeout of any proxy in front of that port",
                    )?;
                }
                advice(&source.to_string()).map_or(Ok(()), |advice| write!(f, "; {advice}"))
            }
            Kind::Unexpected { what, text } => write!(f, "{what}: unexpected reply: {text}"),
        }
    }
}

impl std::error::Error for SinkError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match &*self.0 {
            Kind::Transport { source, .. } | Kind::Sql { source, .. } => Some(&**source),
            _ => None,
        }
    }
}
