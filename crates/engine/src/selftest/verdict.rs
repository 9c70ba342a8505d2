//! The ways in which a check can end, and assertions for checks.

use core::fmt::Debug;

use millstream_doris_sink::{EncodeError, Refused, SinkError};

pub(super) type Verdict = Result<(), Problem>;

/// Why a check did not pass.
#[derive(Debug)]
pub(super) enum Problem {
    /// A request failed.
    Error(SinkError),
    /// Doris returned an unexpected result.
    Wrong(String),
    /// This Doris version lacks the feature, and the configured pipeline can do without it.
    Unsupported(String),
    /// Like `Unsupported`, but the pipeline uses another method, so the consequence of a failure does not apply.
    Fallback { reason: &'static str, consequence: &'static str },
}

impl From<SinkError> for Problem {
    fn from(error: SinkError) -> Self {
        Self::Error(error)
    }
}

impl From<EncodeError> for Problem {
    fn from(error: EncodeError) -> Self {
        Self::Wrong(error.to_string())
    }
}

impl From<Refused> for Problem {
    fn from(error: Refused) -> Self {
        Self::Wrong(error.to_string())
    }
}

/// Fails with `problem` unless `holds`.
pub(super) fn ensure(holds: bool, problem: &str) -> Verdict {
    if holds { Ok(()) } else { Err(Problem::Wrong(problem.to_owned())) }
}

/// Fails unless `found` equals `expected`. `what` names the value.
pub(super) fn expect<F: Debug + PartialEq<E>, E: Debug>(what: &str, found: F, expected: E) -> Verdict {
    if found == expected {
        Ok(())
    } else {
        Err(Problem::Wrong(format!("{what}: expected {expected:?}, found {found:?}")))
    }
}

/// Passes if Doris rejected a load because of its rows. Other errors say nothing about the rows.
pub(super) fn expect_rejection(load: Verdict, otherwise: &str) -> Verdict {
    match load {
        Ok(()) => Err(Problem::Wrong(otherwise.to_owned())),
        Err(Problem::Error(error)) if error.is_of_table() => Ok(()),
        Err(other) => Err(other),
    }
}
