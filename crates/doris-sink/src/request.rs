//! Builds the paths and headers of requests to the FE and BE. Does no I/O.
//!
//! A load consists of two requests. The first goes to the FE with the load headers, `Expect: 100-continue` and
//! `Content-Length: 0`, and the FE replies with a 307 redirect. The second goes to the BE with the same load headers,
//! no `Expect`, and the body with its exact length. The body is never sent to the FE. The headers must be repeated,
//! because a BE that does not receive `two_phase_commit` commits in one phase.

use core::fmt;
use core::time::Duration;

use base64::Engine as _;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, EXPECT};
use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::columns::sequence_field;
use crate::encode::Format;
use crate::label::Label;

/// The suffix of a `columns` header that marks the load as a flexible partial update.
pub(crate) const FLEXIBLE_MARKER: &str = ",`__DORIS_SKIP_BITMAP_COL__`";

/// Everything but unreserved characters.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Credentials for HTTP Basic authentication. The password is never printed.
#[derive(Clone)]
pub(crate) struct Credentials {
    header: HeaderValue,
    user: String,
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("user", &self.user).finish_non_exhaustive()
    }
}

impl Credentials {
    /// Credentials of `user`.
    #[must_use]
    pub(crate) fn new(user: &str, password: &str) -> Self {
        let pair = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        // Base64 is always a valid header value.
        let mut header =
            HeaderValue::from_str(&format!("Basic {pair}")).unwrap_or(HeaderValue::from_static("Basic Og=="));
        header.set_sensitive(true);
        Self { header, user: user.to_owned() }
    }

    /// The user.
    #[must_use]
    pub(crate) fn user(&self) -> &str {
        &self.user
    }

    /// A header map that contains only the `Authorization` header.
    #[must_use]
    pub(crate) fn headers(&self) -> HeaderMap {
        HeaderMap::from_iter([(AUTHORIZATION, self.header.clone())])
    }
}

/// Whether a load uses two-phase commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::exhaustive_enums, reason = "there is no third way")]
pub enum TwoPhase {
    /// The load stays PRECOMMITTED until it is committed.
    Yes,
    /// Doris commits and publishes the load automatically.
    No,
}

/// Whether Doris combines small loads into one transaction (group commit). Such loads have no label, so a load that is
/// sent twice is loaded twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
#[allow(clippy::exhaustive_enums, reason = "Doris knows these three")]
pub enum GroupCommit {
    /// No group commit.
    #[default]
    Off,
    /// The reply comes when the rows are visible.
    Sync,
    /// The reply comes when the rows are in the write-ahead log of one BE.
    Async,
}

/// A Stream Load, without its body.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadRequest<'a> {
    /// Database.
    pub database: &'a str,
    /// Table.
    pub table: &'a str,
    /// Label.
    pub label: Label,
    /// [`TargetTable::columns_header`](crate::table::TargetTable::columns_header).
    pub columns: &'a str,
    /// Whether this is a partial update. Columns that are not in the load keep their values, and every key must already
    /// exist.
    pub partial: bool,
    /// The format of the body.
    pub format: Format,
    /// Whether to use two-phase commit.
    pub two_phase: TwoPhase,
    /// The group commit mode. It must be off with two-phase commit.
    pub group_commit: GroupCommit,
    /// The server-side timeout for the load to become PRECOMMITTED. It is sent in whole seconds, clamped to the range 1
    /// to 259200.
    pub timeout: Duration,
}

/// The value for the named header is not valid in an HTTP header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BadHeader(pub &'static str);

fn name_in_path(name: &str) -> impl fmt::Display {
    utf8_percent_encode(name, PATH)
}

pub(crate) fn load_path(database: &str, table: &str) -> String {
    format!("/api/{}/{}/_stream_load", name_in_path(database), name_in_path(table))
}

impl LoadRequest<'_> {
    /// The request path, which is the same for the FE and the BE.
    #[must_use]
    pub(crate) fn path(&self) -> String {
        load_path(self.database, self.table)
    }

    fn headers(&self, credentials: &Credentials) -> Result<HeaderMap, BadHeader> {
        let mut headers = credentials.headers();
        let value =
            |name: &'static str, text: &str| HeaderValue::from_bytes(text.as_bytes()).map_err(|_| BadHeader(name));
        let seconds = self.timeout.as_secs().clamp(1, 259_200);
        for (name, text) in [
            ("columns", self.columns),
            ("timeout", itoa::Buffer::new().format(seconds)),
            ("strict_mode", "true"),
            ("max_filter_ratio", "0"),
        ] {
            headers.insert(HeaderName::from_static(name), value(name, text)?);
        }
        if let Some(field) = sequence_field(self.columns) {
            headers.insert(HeaderName::from_static("function_column.sequence_col"), HeaderValue::from_static(field));
        }
        if self.partial {
            headers.insert(HeaderName::from_static("partial_columns"), HeaderValue::from_static("true"));
            // Reject new keys, which would get NULL in the missing columns. Versions without this header use strict
            // mode for that.
            headers
                .insert(HeaderName::from_static("partial_update_new_key_behavior"), HeaderValue::from_static("ERROR"));
        }
        if self.partial && self.columns.ends_with(FLEXIBLE_MARKER) {
            for name in ["columns", "partial_columns", "function_column.sequence_col"] {
                headers.remove(name);
            }
            headers.insert(
                HeaderName::from_static("unique_key_update_mode"),
                HeaderValue::from_static("UPDATE_FLEXIBLE_COLUMNS"),
            );
        }
        let group = match self.group_commit {
            // A table property must not turn a labelled load into a group commit, which is not exactly-once.
            GroupCommit::Off => "off_mode",
            GroupCommit::Sync => "sync_mode",
            GroupCommit::Async => "async_mode",
        };
        headers.insert(HeaderName::from_static("group_commit"), HeaderValue::from_static(group));
        if self.group_commit == GroupCommit::Off {
            headers.insert(HeaderName::from_static("label"), value("label", &self.label.to_string())?);
        }
        let format: &[(&'static str, &'static str)] = match self.format {
            Format::Json => &[("format", "json"), ("read_json_by_line", "true"), ("strip_outer_array", "false")],
            Format::Csv => &[("format", "csv"), ("column_separator", "\\x01"), ("line_delimiter", "\\x02")],
        };
        for (name, text) in format {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(text));
        }
        if self.two_phase == TwoPhase::Yes {
            headers.insert(HeaderName::from_static("two_phase_commit"), HeaderValue::from_static("true"));
        }
        Ok(headers)
    }

    /// The headers for the request to the FE, which has no body. They lack `columns`: the FE only chooses a BE, and some
    /// versions reject more than 8 KB of headers.
    ///
    /// # Errors
    /// Fails if a column name cannot be sent in an HTTP header.
    pub(crate) fn frontend_headers(&self, credentials: &Credentials) -> Result<HeaderMap, BadHeader> {
        let mut headers = self.headers(credentials)?;
        headers.remove("columns");
        headers.insert(EXPECT, HeaderValue::from_static("100-continue"));
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        Ok(headers)
    }

    /// The headers for the request to the BE, whose body has `body_len` bytes.
    ///
    /// # Errors
    /// Fails if a column name cannot be sent in an HTTP header.
    pub(crate) fn backend_headers(&self, credentials: &Credentials, body_len: u64) -> Result<HeaderMap, BadHeader> {
        let mut headers = self.headers(credentials)?;
        headers.insert(CONTENT_LENGTH, HeaderValue::from(body_len));
        Ok(headers)
    }
}

/// The operation in the second phase of a two-phase commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::exhaustive_enums, reason = "Doris knows these two")]
pub(crate) enum TxnOperation {
    /// Commit the load, which makes it durable and visible.
    Commit,
    /// Abort the load.
    Abort,
}

/// Identifies a transaction. Commits always use the id. After a lost reply, a retry by label cannot distinguish a
/// committed transaction from one that no longer exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "Doris knows these two")]
pub enum TxnRef {
    /// By transaction id.
    Id(u64),
    /// By label (Doris 2.1 and later).
    Label(Label),
}

/// The request path for a commit or abort, as an FE reads it.
#[must_use]
pub(crate) fn txn_path(database: &str) -> String {
    format!("/api/{}/_stream_load_2pc", name_in_path(database))
}

/// Like `txn_path`, for a BE. A BE does not percent-decode this path, so only characters that are invalid in a path are
/// encoded.
pub(crate) fn backend_txn_path(database: &str) -> String {
    let spelled = |c: char| match c {
        _ if !c.is_ascii() || "$+@".contains(c) => c.to_string(),
        _ => name_in_path(c.encode_utf8(&mut [0; 4])).to_string(),
    };
    format!("/api/{}/_stream_load_2pc", database.chars().map(spelled).collect::<String>())
}

/// The headers for a commit or abort. The request has no body and must not include `Expect`.
#[must_use]
pub(crate) fn txn_headers(credentials: &Credentials, operation: TxnOperation, txn: TxnRef) -> HeaderMap {
    let mut headers = credentials.headers();
    let operation = match operation {
        TxnOperation::Commit => "commit",
        TxnOperation::Abort => "abort",
    };
    headers.insert(HeaderName::from_static("txn_operation"), HeaderValue::from_static(operation));
    match txn {
        TxnRef::Id(id) => headers.insert(HeaderName::from_static("txn_id"), HeaderValue::from(id)),
        TxnRef::Label(label) => headers.insert(
            HeaderName::from_static("label"),
            // A label is letters, digits and underscores.
            HeaderValue::from_str(&label.to_string()).unwrap_or(HeaderValue::from_static("")),
        ),
    };
    headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
    headers
}

pub(crate) fn schema_path(database: &str, table: &str) -> String {
    format!("/api/{}/{}/_schema", name_in_path(database), name_in_path(table))
}

pub(crate) fn label_state_path(database: &str, label: &str) -> String {
    format!("/api/{}/get_load_state?label={}", name_in_path(database), name_in_path(label))
}

/// Path of the FE's list of BEs.
pub(crate) const BACKENDS_PATH: &str = "/api/backends?is_alive=true";

#[cfg(test)]
mod tests {
    use super::*;

    fn request(two_phase: TwoPhase) -> LoadRequest<'static> {
        LoadRequest {
            database: "ods",
            table: "orders-1",
            label: Label::new(1, 2, 3, 4, 5).unwrap(),
            columns: "`id`,`größe`",
            partial: false,
            format: Format::Json,
            two_phase,
            group_commit: GroupCommit::Off,
            timeout: Duration::from_secs(600),
        }
    }

    fn listed(headers: &HeaderMap) -> Vec<String> {
        let mut lines: Vec<String> = headers
            .iter()
            .map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes())))
            .collect();
        lines.sort();
        lines
    }

    #[test]
    fn fe_and_be_requests_share_all_load_headers_except_columns() {
        let credentials = Credentials::new("root", "p@ss:%/é");
        let common = [
            "authorization: Basic cm9vdDpwQHNzOiUvw6k=",
            "format: json",
            "group_commit: off_mode",
            "label: ms1_0000000000000001_00000002_00003_000000000004_0005",
            "max_filter_ratio: 0",
            "read_json_by_line: true",
            "strict_mode: true",
            "strip_outer_array: false",
            "timeout: 600",
            "two_phase_commit: true",
        ];
        let with = |more: &[&str]| {
            let mut all: Vec<String> = common.iter().chain(more).map(|line| (*line).to_owned()).collect();
            all.sort();
            all
        };
        let load = request(TwoPhase::Yes);
        assert_eq!(load.path(), "/api/ods/orders-1/_stream_load");
        let front = load.frontend_headers(&credentials).unwrap();
        assert_eq!(listed(&front), with(&["content-length: 0", "expect: 100-continue"]));
        let back = load.backend_headers(&credentials, 4711).unwrap();
        assert_eq!(listed(&back), with(&["columns: `id`,`größe`", "content-length: 4711"]));
        assert!(!request(TwoPhase::No).backend_headers(&credentials, 1).unwrap().contains_key("two_phase_commit"));
        let some = LoadRequest { partial: true, ..load }.backend_headers(&credentials, 1).unwrap();
        assert_eq!(
            (&some["partial_columns"], &some["partial_update_new_key_behavior"]),
            (&"true".parse().unwrap(), &"ERROR".parse().unwrap())
        );
        for (columns, field) in [
            ("`id`,`__DORIS_DELETE_SIGN__`,`_ms_seq`", Some("_ms_seq")),
            ("`id`,`__DORIS_DELETE_SIGN__`,`__DORIS_SEQUENCE_COL__`", Some("__DORIS_SEQUENCE_COL__")),
            ("`_ms_seq`,`_ms_op`,`id`", None),
        ] {
            let headers = LoadRequest { columns, ..load }.frontend_headers(&credentials).unwrap();
            assert_eq!(headers.get("function_column.sequence_col").map(|v| v.to_str().unwrap()), field, "{columns}");
        }
        let csv = LoadRequest { format: Format::Csv, ..load }.backend_headers(&credentials, 1).unwrap();
        assert_eq!(
            (&csv["format"], &csv["column_separator"], &csv["line_delimiter"]),
            (&"csv".parse().unwrap(), &"\\x01".parse().unwrap(), &"\\x02".parse().unwrap())
        );
        assert!(!csv.contains_key("read_json_by_line"));
        let group = LoadRequest { group_commit: GroupCommit::Async, two_phase: TwoPhase::No, ..load };
        let group = group.backend_headers(&credentials, 1).unwrap();
        assert!(group["group_commit"] == "async_mode" && !group.contains_key("label"));
        let bad = LoadRequest { columns: "`a\nb`", ..load };
        assert_eq!(bad.backend_headers(&credentials, 1).unwrap_err(), BadHeader("columns"));
    }

    #[test]
    fn commit_and_abort_headers_have_an_id_or_a_label() {
        let credentials = Credentials::new("root", "");
        let commit = txn_headers(&credentials, TxnOperation::Commit, TxnRef::Id(7));
        assert_eq!(
            listed(&commit),
            ["authorization: Basic cm9vdDo=", "content-length: 0", "txn_id: 7", "txn_operation: commit"]
        );
        let label = Label::new(1, 2, 3, 4, 5).unwrap();
        let abort = txn_headers(&credentials, TxnOperation::Abort, TxnRef::Label(label));
        assert_eq!(abort["label"], label.to_string().as_str());
        assert_eq!(abort["txn_operation"], "abort");
        assert_eq!(txn_path("a b"), "/api/a%20b/_stream_load_2pc");
        assert_eq!(label_state_path("d", &label.to_string()), format!("/api/d/get_load_state?label={label}"));
    }

    #[test]
    fn passwords_are_not_printed() {
        let credentials = Credentials::new("root", "hunter2");
        let pair = base64::engine::general_purpose::STANDARD.encode("root:hunter2");
        let printed = format!(
            "{credentials:?} {:?} {:?}",
            credentials.headers(),
            request(TwoPhase::Yes).frontend_headers(&credentials)
        );
        assert!(!printed.contains("hunter2") && !printed.contains(&pair), "{printed}");
    }
}
