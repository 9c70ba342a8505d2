//! The messages of the control socket. A request and its reply are each one line of JSON.

use serde::{Deserialize, Serialize};

use crate::control::dismiss::Dismissal;
use crate::control::retry::Retry;
use crate::control::wait::{Wait, WaitReply};
use crate::status::{Overview, Paused};

/// The maximum size of a request in bytes, including the newline.
pub(crate) const REQUEST_LIMIT: usize = 64 * 1024;
/// The maximum size of a reply that a client reads, in bytes.
pub(crate) const REPLY_LIMIT: usize = 64 << 20;
/// The maximum number of tables in one request.
const TABLES_LIMIT: usize = 1000;

/// A request to the running process.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "lowercase", deny_unknown_fields)]
#[non_exhaustive]
#[allow(private_interfaces, reason = "the hidden variants serve the command line")]
pub enum Request {
    /// Gets the status of the pipeline.
    #[doc(hidden)]
    Overview,
    /// Gets a copy of the state, which `check` cannot read while it is locked.
    #[doc(hidden)]
    State,
    /// Gets the tables that the process's `exclude` rules name, for a `check` that got no copy of the state.
    #[doc(hidden)]
    Protected,
    /// Gets the layout settings with which the process was started.
    #[doc(hidden)]
    LayoutSettings,
    #[doc(hidden)]
    Pause(Paused),
    #[doc(hidden)]
    Resume(Paused),
    /// Changes the snapshot speed.
    Set(Speed),
    /// `set throttle=on` and `off`.
    #[doc(hidden)]
    Throttle { is_on: bool },
    /// `resync` without one of the following flags.
    Resync(Resync),
    /// `resync --quarantined`.
    Recover(Resync),
    /// `resync --sweep`.
    Sweep(Resync),
    /// `resync --rebuild`.
    Rebuild(Resync),
    /// `resync --layout`.
    Layout(Resync),
    #[doc(hidden)]
    Retry(Retry),
    #[doc(hidden)]
    Wait(Wait),
    #[doc(hidden)]
    Accept { gtids: String },
    #[doc(hidden)]
    Skip,
    #[doc(hidden)]
    Dismiss(Dismissal),
    /// A request defined in `verify::protocol`.
    #[doc(hidden)]
    Verify { request: serde_json::Value },
}

/// The snapshot speed. A setting that is `None` is not changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Speed {
    /// Rows per second, in total for all readers. 0 means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows_per_second: Option<u64>,
    /// The number of concurrent snapshot readers, from 1 to 64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workers: Option<usize>,
}

/// A request for a new snapshot of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resync {
    /// Source tables, `db.table`.
    pub tables: Vec<String>,
    /// Whether to resync all captured tables.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub all: bool,
    /// Whether to empty the targets first.
    #[serde(default)]
    pub truncate: bool,
}

/// The reply to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[allow(private_interfaces, reason = "the hidden variants serve the command line")]
pub enum Reply {
    /// The request was accepted. The text describes its effect.
    Done(String),
    #[doc(hidden)]
    Overview(Box<Overview>),
    /// Every key of the state, with its value.
    #[doc(hidden)]
    State(Vec<(String, String)>),
    #[doc(hidden)]
    Protected(Vec<String>),
    #[doc(hidden)]
    Wait(WaitReply),
    #[doc(hidden)]
    Verify(serde_json::Value),
    /// The request failed. The text says why.
    Error(String),
}

impl Request {
    /// Parses one line as a request, and checks its limits. The error is a message for the client.
    pub(crate) fn parse(line: &[u8]) -> Result<Self, String> {
        if line.len() > REQUEST_LIMIT {
            return Err(format!("the request is longer than {REQUEST_LIMIT} bytes"));
        }
        let request: Self = serde_json::from_slice(line).map_err(|e| format!("the request cannot be read: {e}"))?;
        match &request {
            Self::Set(Speed { rows_per_second: None, workers: None }) => {
                return Err("nothing to set; use rows_per_second=N or workers=N".to_owned());
            }
            Self::Set(Speed { workers: Some(n), .. }) if !(1..=64).contains(n) => {
                return Err(format!("workers: {n} is not allowed; use a whole number from 1 to 64"));
            }
            Self::Set(Speed { rows_per_second: Some(n), .. }) if u32::try_from(*n).is_err() => {
                return Err(format!("rows_per_second: {n} is not allowed; use a whole number from 0 to {}", u32::MAX));
            }
            Self::Resync(resync) if !resync.all && !(1..=TABLES_LIMIT).contains(&resync.tables.len()) => {
                return Err(format!("a resync must name 1 to {TABLES_LIMIT} tables, or use --all"));
            }
            _ => {}
        }
        Ok(request)
    }
}

impl Reply {
    /// Encodes the reply as one line of JSON.
    pub(crate) fn line(&self) -> Vec<u8> {
        let mut line =
            serde_json::to_vec(self).unwrap_or_else(|_| br#"{"error":"the reply cannot be written"}"#.to_vec());
        line.push(b'\n');
        line
    }

    /// The error to report for a reply other than the expected one.
    pub(crate) fn into_error(self) -> String {
        match self {
            Self::Error(problem) => problem,
            _ => "the running process sent an unexpected reply".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that `request` is sent as `text`, and that `text` is read as the same request.
    #[track_caller]
    fn assert_bytes(request: &Request, text: &str) {
        assert_eq!(serde_json::to_string(request).unwrap(), text);
        assert_eq!(serde_json::to_string(&Request::parse(text.as_bytes()).unwrap()).unwrap(), text);
    }

    #[test]
    fn requests_round_trip() {
        for (request, text) in [
            (Request::LayoutSettings, r#"{"command":"layoutsettings"}"#),
            (Request::Throttle { is_on: false }, r#"{"command":"throttle","is_on":false}"#),
            (
                Request::Pause(Paused { snapshots: true, ..Paused::default() }),
                r#"{"command":"pause","stream":false,"snapshots":true}"#,
            ),
            (
                Request::Set(Speed { rows_per_second: Some(0), workers: None }),
                r#"{"command":"set","rows_per_second":0}"#,
            ),
            (
                Request::Resync(Resync { tables: vec!["a.b".to_owned()], all: false, truncate: true }),
                r#"{"command":"resync","tables":["a.b"],"truncate":true}"#,
            ),
            (
                Request::Resync(Resync { tables: Vec::new(), all: true, truncate: true }),
                r#"{"command":"resync","tables":[],"all":true,"truncate":true}"#,
            ),
        ] {
            assert_bytes(&request, text);
        }
    }

    /// The upgrade steps run `check` and `status` before the running process is replaced.
    #[test]
    fn state_and_overview_keep_their_bytes() {
        assert_bytes(&Request::State, r#"{"command":"state"}"#);
        assert_bytes(&Request::Overview, r#"{"command":"overview"}"#);

        let state = r#"{"state":[["era","7"],["name","\"shop\""]]}"#;
        let overview = String::from_iter(include_str!("overview_reply.json").lines().map(str::trim));
        let error = r#"{"error":"this process is a standby"}"#;
        for text in [state, &overview, error] {
            let reply: Reply = serde_json::from_str(text).unwrap();
            assert_eq!(String::from_utf8(reply.line()).unwrap(), format!("{text}\n"));
        }
    }

    #[test]
    fn invalid_requests_are_rejected_with_a_reason() {
        let many = format!(r#"{{"command":"resync","tables":{:?}}}"#, vec!["a.b"; TABLES_LIMIT + 1]);
        let long = format!(r#"{{"command":"resync","tables":["{}"]}}"#, "x".repeat(REQUEST_LIMIT));
        for (text, want) in [
            ("", "cannot be read"),
            ("{}", "missing field `command`"),
            (r#"{"command":"stop"}"#, "unknown variant `stop`"),
            (r#"{"command":"set"}"#, "nothing to set"),
            (r#"{"command":"set","workers":0}"#, "workers: 0 is not allowed; use a whole number from 1 to 64"),
            (r#"{"command":"set","rows_per_second":4294967296}"#, "rows_per_second: 4294967296 is not allowed"),
            (r#"{"command":"set","rows":1}"#, "unknown field `rows`"),
            (r#"{"command":"resync","tables":[]}"#, "1 to 1000 tables"),
            (&many, "1 to 1000 tables"),
            (&long, "longer than"),
        ] {
            let message = Request::parse(text.as_bytes()).unwrap_err();
            assert!(message.contains(want), "{text}: {message}");
        }
    }

    #[test]
    fn a_reply_is_one_line() {
        let reply = Reply::Error("two\nlines".to_owned());
        let line = reply.line();
        assert_eq!(line.iter().filter(|b| **b == b'\n').count(), 1);
        assert_eq!(serde_json::from_slice::<Reply>(&line).unwrap().into_error(), "two\nlines");
    }
}
