//! The messages of the control socket. A request and its reply are each one line of JSON.

use serde::{Deserialize, Serialize};

/// The maximum size of a request in bytes, including the newline.
pub const REQUEST_LIMIT: usize = 64 * 1024;
/// The maximum size of a reply that a client reads, in bytes.
pub const REPLY_LIMIT: usize = 64 << 20;
/// The maximum number of tables in one request.
pub const TABLES_LIMIT: usize = 1000;

/// A request to the running process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "lowercase", deny_unknown_fields)]
#[allow(clippy::exhaustive_enums, reason = "the engine must handle every request")]
pub enum Request {
    /// Gets the state of every table.
    Status,
    /// Changes the snapshot speed.
    Set(Speed),
    /// Takes a new snapshot of tables.
    Resync(Resync),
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(clippy::exhaustive_enums, reason = "the client must show every reply")]
pub enum Reply {
    /// The request was accepted. The text describes its effect.
    Done(String),
    /// The state of every table.
    Status(Box<Status>),
    /// The request failed. The text says why.
    Error(String),
}

/// The status of a pipeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The pipeline's name.
    pub pipeline: String,
    /// Whether the pipeline is running. If not, the other fields come from the stored state.
    pub running: bool,
    /// A number that increases at every start of the pipeline.
    pub era: u32,
    /// How far the binlog has been read, as a position on the current source server.
    pub position: Option<String>,
    /// The transactions that are committed in the sink.
    pub durable: String,
    /// XA transactions that are prepared, but not yet committed or rolled back.
    pub undecided: Vec<String>,
    /// The snapshot rate limit in rows per second; 0 means no limit. `None` if the pipeline is not running.
    pub rows_per_second: Option<u64>,
    /// The number of snapshot readers. `None` if the pipeline is not running.
    pub workers: Option<usize>,
    /// The quarantined targets, each with its source table and the reason.
    pub left_out: Vec<String>,
    /// The status of each table.
    pub tables: Vec<TableStatus>,
}

/// The status of a source table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableStatus {
    /// Source table, `db.table`.
    pub table: String,
    /// The table's state.
    pub state: TableState,
    /// Target tables, `db.table (mode)`.
    pub targets: Vec<String>,
    /// The numbers of key ranges that are done, being read, and not read yet.
    pub ranges: [usize; 3],
    /// The number of rows that the table's snapshot has read since the process started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_rows: Option<u64>,
    /// An explanation of the state, if it needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The state of a source table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(clippy::exhaustive_enums, reason = "the client must show every state")]
pub enum TableState {
    /// The snapshot is complete, and changes are being replicated.
    Live,
    /// A snapshot into an empty or rebuilt target is running.
    Snapshot,
    /// A snapshot over the existing rows of its targets is running.
    Resync,
    /// A resync was requested and has not started yet, or the rows of a dropped table are still to be removed.
    Requested,
    /// The table is new and is being added to the pipeline.
    Adding,
    /// The table matches `source.tables` but cannot be replicated.
    Refused,
}

impl TableState {
    /// The name that `status` prints.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Live => "live",
            Self::Snapshot => "snapshot",
            Self::Resync => "resync",
            Self::Requested => "requested",
            Self::Adding => "adding",
            Self::Refused => "refused",
        }
    }
}

impl Request {
    /// Parses one line as a request, and checks its limits.
    ///
    /// # Errors
    /// Returns a message for the client that says why the request is invalid.
    pub fn parse(line: &[u8]) -> Result<Self, String> {
        if line.len() > REQUEST_LIMIT {
            return Err(format!("the request is longer than {REQUEST_LIMIT} bytes"));
        }
        let request: Self = serde_json::from_slice(line).map_err(|e| format!("the request cannot be read: {e}"))?;
        match &request {
            Self::Status => {}
            Self::Set(Speed { rows_per_second: None, workers: None }) => {
                return Err("nothing to set; use rows_per_second=N or workers=N".to_owned());
            }
            Self::Set(Speed { workers: Some(n), .. }) if !(1..=64).contains(n) => {
                return Err(format!("workers: {n} is not allowed; use a whole number from 1 to 64"));
            }
            Self::Set(Speed { rows_per_second: Some(n), .. }) if u32::try_from(*n).is_err() => {
                return Err(format!("rows_per_second: {n} is not allowed; use a whole number from 0 to {}", u32::MAX));
            }
            Self::Set(_) => {}
            Self::Resync(resync) if !resync.all && !(1..=TABLES_LIMIT).contains(&resync.tables.len()) => {
                return Err(format!("a resync must name 1 to {TABLES_LIMIT} tables, or use --all"));
            }
            Self::Resync(_) => {}
        }
        Ok(request)
    }
}

impl Reply {
    /// Encodes the reply as one line of JSON.
    #[must_use]
    pub fn line(&self) -> Vec<u8> {
        let mut line =
            serde_json::to_vec(self).unwrap_or_else(|_| br#"{"error":"the reply cannot be written"}"#.to_vec());
        line.push(b'\n');
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_round_trip() {
        for (request, text) in [
            (Request::Status, r#"{"command":"status"}"#),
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
            assert_eq!(serde_json::to_string(&request).unwrap(), text);
            assert_eq!(Request::parse(text.as_bytes()), Ok(request));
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
        assert_eq!(serde_json::from_slice::<Reply>(&line).unwrap(), reply);
        let status = Reply::Status(Box::default());
        assert_eq!(serde_json::from_slice::<Reply>(&status.line()).unwrap(), status);
    }
}
