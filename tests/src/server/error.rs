//! Errors from fetching or starting a server.

use std::borrow::Borrow;
use std::fmt;

/// Why [`crate::server::Server::start`] failed.
#[derive(Clone, Debug)]
pub enum StartError {
    /// A prerequisite is missing on this machine (no apt, no network, unsupported CPU): tests that need the server are
    /// skipped, and the demo says what to install.
    Unavailable(String),
    /// This run of the tests omits the version ([`super::Flavor::is_selected`]). The test is skipped, also in CI.
    NotSelected(String),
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
            other => other,
        }
    }

    pub(super) fn failed(what: impl Into<String>) -> Self {
        Self::Failed(what.into())
    }

    pub(super) fn text(&self) -> &str {
        let (Self::Unavailable(text) | Self::NotSelected(text) | Self::Failed(text)) = self;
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
            Self::NotSelected(why) => f.write_str(why),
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
/// in CI.
pub fn or_skip<T>(result: Result<T, impl Borrow<StartError>>) -> Option<T> {
    let error = match result {
        Ok(value) => return Some(value),
        Err(error) => error,
    };
    match error.borrow() {
        StartError::NotSelected(why) => millstream_test_runner::skip(why),
        error @ StartError::Unavailable(_) => millstream_test_runner::missing(&error.to_string()),
        error @ StartError::Failed(_) => panic!("{error}"),
    }
    None
}
