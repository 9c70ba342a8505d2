//! Errors from fetching or starting a server.

use std::borrow::Borrow;
use std::fmt;

/// Why [`crate::server::Server::start`] failed.
#[derive(Clone, Debug)]
pub enum StartError {
    /// A prerequisite is missing on this machine (no apt, no network, unsupported CPU): tests that need the server are
    /// skipped, and the demo says what to install.
    Unavailable(String),
    /// The start failed although all prerequisites are present. This fails the test.
    Failed(String),
}

impl StartError {
    pub(super) fn unavailable(what: impl fmt::Display) -> Self {
        Self::Unavailable(what.to_string())
    }

    /// Adds advice on how to get a missing prerequisite.
    pub(super) fn with_hint(self, hint: &str) -> Self {
        match self {
            Self::Unavailable(what) => Self::Unavailable(format!("{what}; {hint}")),
            failed @ Self::Failed(_) => failed,
        }
    }

    pub(super) fn failed(what: impl Into<String>) -> Self {
        Self::Failed(what.into())
    }

    pub(super) fn text(&self) -> &str {
        let (Self::Unavailable(text) | Self::Failed(text)) = self;
        text
    }

    /// Whether a prerequisite is missing, so that a test may be skipped.
    pub fn is_unavailable(&self) -> bool {
        matches!(self, Self::Unavailable(_))
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unavailable(what) => write!(f, "server unavailable: {what}"),
            Self::Failed(what) => write!(f, "the server did not start: {what}"),
        }
    }
}

impl std::error::Error for StartError {}

impl From<std::io::Error> for StartError {
    fn from(error: std::io::Error) -> Self {
        Self::Failed(error.to_string())
    }
}

/// Returns the started server. If it is unavailable on this machine, returns `None` and reports the test as ignored.
///
/// Panics if an available server failed to start, or if it is unavailable while `MILLSTREAM_REQUIRE_SERVERS` is set, as
/// in CI. Call it in every test that needs the server: cache the `Result`, not the `Option`.
pub fn or_skip<T>(result: Result<T, impl Borrow<StartError>>) -> Option<T> {
    let error = match result {
        Ok(value) => return Some(value),
        Err(error) => error,
    };
    let error: &StartError = error.borrow();
    assert!(error.is_unavailable(), "{error}");
    millstream_test_runner::missing(&error.to_string());
    None
}
