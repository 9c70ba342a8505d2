//! Parses Stream Load headers in the BE's order. Some are checked before the transaction begins, the rest after.

use super::http1::Head;
use super::options::Release;
use super::refusal::{Refusal, refuse};

/// The format of the body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// CSV with `head` header lines.
    Csv {
        head: u64,
    },
    Json,
    Arrow,
}

/// The `group_commit` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupCommit {
    Off,
    /// The reply comes when the group is visible.
    Sync,
    /// The reply comes before the group is visible.
    Async,
}

/// The `merge_type` header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merge {
    Append,
    Delete,
    /// The expression in the `delete` header decides for each row.
    Computed,
}

/// Whether a load has full rows or is a partial update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Update {
    Whole,
    /// Updates the columns in the `columns` header.
    Fixed,
    /// Each row names the columns that it updates.
    Flexible,
}

/// What a partial update does with a key that is not in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewKeys {
    Append,
    Error,
    /// Filters the row, as strict mode does in releases without `partial_update_new_key_behavior`.
    Filter,
}

/// The headers of a load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadHeaders<'a> {
    pub(crate) head: &'a Head,
    pub(crate) format: Format,
    pub(crate) enclose: Option<u8>,
    pub(crate) escape: Option<u8>,
    pub(crate) strict: bool,
    pub(crate) merge: Merge,
    pub(crate) update: Update,
    pub(crate) new_keys: NewKeys,
    pub(crate) skip_lines: u64,
}

/// A header's value, unless it is empty.
pub(crate) fn given<'a>(head: &'a Head, name: &str) -> Option<&'a str> {
    head.header(name).filter(|value| !value.is_empty())
}

/// A header that is a boolean: only `true`, in any case, is true.
pub(crate) fn flag(head: &Head, name: &str) -> bool {
    head.header(name).is_some_and(|v| v.eq_ignore_ascii_case("true"))
}

/// Whether the `two_phase_commit` header is exactly `true`, in lower case.
pub(crate) fn two_phase(head: &Head) -> bool {
    head.header("two_phase_commit") == Some("true")
}

/// Whether the body has one JSON object per line. That is the default if neither `read_json_by_line` nor
/// `strip_outer_array` is sent.
pub(crate) fn by_line(head: &Head) -> bool {
    match (given(head, "read_json_by_line"), given(head, "strip_outer_array")) {
        (None, None) => true,
        _ => flag(head, "read_json_by_line"),
    }
}

/// Parses a number as C++ does, ignoring trailing characters.
pub(crate) fn number(text: &str) -> Option<i64> {
    let text = text.trim_start();
    let signed = usize::from(text.starts_with(['+', '-']));
    let digits = text.bytes().skip(signed).take_while(u8::is_ascii_digit).count();
    text.get(..signed + digits)?.parse().ok()
}

fn int(head: &Head, name: &str) -> Result<Option<i64>, Refusal> {
    let Some(text) = given(head, name) else { return Ok(None) };
    let wrong = || Refusal::invalid(format!("convert [{text}] to int failed, reason=stoi"));
    number(text).filter(|n| i32::try_from(*n).is_ok()).map(Some).ok_or_else(wrong)
}

/// Parses `group_commit`, which the BE checks first.
pub(crate) fn group_commit(head: &Head, release: Release) -> Result<GroupCommit, Refusal> {
    let mode = given(head, "group_commit").unwrap_or("off_mode").to_ascii_lowercase();
    let has_body = head.chunked() || matches!(head.content_length(), Some(Ok(n)) if n > 0);
    let some_columns = flag(head, "partial_columns")
        || release >= Release::V4_0
            && given(head, "unique_key_update_mode").is_some_and(|mode| !mode.eq_ignore_ascii_case("UPSERT"));
    let in_parts = ["partitions", "temporary_partitions"].iter().any(|name| given(head, name).is_some());
    match mode.as_str() {
        "off_mode" => Ok(GroupCommit::Off),
        "sync_mode" | "async_mode" if two_phase(head) || some_columns || in_parts || !has_body => Ok(GroupCommit::Off),
        "sync_mode" | "async_mode" if given(head, "label").is_some() && !head.chunked() => {
            refuse("INVALID_ARGUMENT", "label and group_commit can't be set at the same time")
        }
        "async_mode" if !head.chunked() || release >= Release::V4_0 => Ok(GroupCommit::Async),
        "sync_mode" | "async_mode" => Ok(GroupCommit::Sync),
        _ => refuse("INVALID_ARGUMENT", "group_commit can only be [async_mode, sync_mode, off_mode]"),
    }
}

/// The checks between authentication and the start of the transaction: format, size limits, framing and timeout.
/// Returns the format and the timeout in seconds, if any.
pub(crate) fn before_begin(head: &Head) -> Result<(Format, Option<i64>), Refusal> {
    let format = match given(head, "format").map(str::to_ascii_lowercase).as_deref() {
        None | Some("csv") => Format::Csv { head: 0 },
        Some("csv_with_names") => Format::Csv { head: 1 },
        Some("csv_with_names_and_types") => Format::Csv { head: 2 },
        Some("json") => Format::Json,
        Some("arrow") => Format::Arrow,
        Some(other @ ("parquet" | "orc" | "wal" | "hive_text")) => {
            return Err(Refusal::open(format!("read format={other}")));
        }
        Some(_) => {
            let given = head.header("format").unwrap_or("");
            return refuse("DATA_FILE_TYPE_ERROR", format!("unknown data format, format={given}"));
        }
    };
    let too_large = |what: &str, setting: &str, n: u64, limit: u64| {
        let text = format!(
            "{what} size {n} exceed BE's conf `{setting}` {limit}. increase it if you are sure this load is reasonable"
        );
        refuse("EXCEEDED_LIMIT", text)
    };
    match head.content_length() {
        Some(Err(())) => {
            let text = head.header("content-length").unwrap_or("");
            return refuse("INVALID_ARGUMENT", format!("invalid HTTP header CONTENT_LENGTH={text}: stol"));
        }
        Some(Ok(n)) if format == Format::Json && !flag(head, "read_json_by_line") && n > 100 << 20 => {
            return too_large("json body", "streaming_load_json_max_mb", n, 100 << 20);
        }
        Some(Ok(n)) if n > 10240 << 20 => return too_large("body", "streaming_load_max_mb", n, 10240 << 20),
        Some(Ok(_)) if head.chunked() => {
            return refuse("INVALID_ARGUMENT", "please do not set both content_length and transfer-encoding");
        }
        None if !head.chunked() => {
            return refuse(
                "INVALID_ARGUMENT",
                "content_length is empty and transfer-encoding!=chunked, please set content_length or \
                 transfer-encoding=chunked",
            );
        }
        _ => {}
    }
    Ok((format, int(head, "timeout")?))
}

impl<'a> LoadHeaders<'a> {
    /// Parses the headers that are checked after the transaction has begun.
    pub(crate) fn read(head: &'a Head, format: Format, release: Release) -> Result<Self, Refusal> {
        let single = |name: &str| match given(head, name).map(str::as_bytes) {
            None => Ok(None),
            Some([byte]) => Ok(Some(*byte)),
            Some(_) => {
                let text = head.header(name).unwrap_or("");
                Err(Refusal::invalid(format!("{name} must be single-char, actually is {text}")))
            }
        };
        let (enclose, escape) = (single("enclose")?, single("escape")?);
        if given(head, "partitions").is_some() && given(head, "temporary_partitions").is_some() {
            return refuse("INVALID_ARGUMENT", "Can not specify both partitions and temporary partitions");
        }
        let strict = match given(head, "strict_mode").map(str::to_ascii_lowercase).as_deref() {
            None | Some("false") => false,
            Some("true") => true,
            Some(_) => return refuse("INVALID_ARGUMENT", "Invalid strict mode format. Must be bool type"),
        };
        if given(head, "exec_mem_limit").is_some_and(|text| number(text).is_none()) {
            return refuse("INVALID_ARGUMENT", "Invalid mem limit format, stoll");
        }
        int(head, "send_batch_parallelism")?;
        let merge = merge(head)?;
        let skip_lines = match int(head, "skip_lines")? {
            Some(n) if n < 0 => return refuse("INVALID_ARGUMENT", format!("Invalid 'skip_lines': {n}")),
            n => n.unwrap_or(0).unsigned_abs(),
        };
        let update = update(head, format, release)?;
        let new_keys = new_keys(head, strict, release)?;
        int(head, "load_stream_per_node")?;
        for name in ["jsonpaths", "json_root", "fuzzy_parse", "negative"] {
            if given(head, name).is_some_and(|value| !value.eq_ignore_ascii_case("false")) {
                return Err(Refusal::open(format!("do header {name}")));
            }
        }
        Ok(Self { head, format, enclose, escape, strict, merge, update, new_keys, skip_lines })
    }

    /// The source field that holds the sequence number.
    pub(crate) fn sequence(&self) -> Option<&'a str> {
        given(self.head, "function_column.sequence_col")
    }
}

fn merge(head: &Head) -> Result<Merge, Refusal> {
    let delete = given(head, "delete").is_some();
    let Some(name) = given(head, "merge_type") else { return Ok(Merge::Append) };
    match (name.to_ascii_uppercase().as_str(), delete) {
        ("APPEND", false) => Ok(Merge::Append),
        ("DELETE", false) => Ok(Merge::Delete),
        ("MERGE", true) => Ok(Merge::Computed),
        ("MERGE", false) => refuse("INVALID_ARGUMENT", "Excepted DELETE ON clause when merge type is MERGE."),
        ("APPEND" | "DELETE", true) => {
            refuse("INVALID_ARGUMENT", "Not support DELETE ON clause when merge type is not MERGE.")
        }
        _ => refuse("INVALID_ARGUMENT", format!("Invalid merge type {name}")),
    }
}

fn update(head: &Head, format: Format, release: Release) -> Result<Update, Refusal> {
    let of_flag = if flag(head, "partial_columns") { Update::Fixed } else { Update::Whole };
    let Some(mode) = given(head, "unique_key_update_mode").filter(|_| release >= Release::V3_0) else {
        return Ok(of_flag);
    };
    match mode.to_ascii_uppercase().as_str() {
        "UPSERT" => return Ok(Update::Whole),
        "UPDATE_FIXED_COLUMNS" => return Ok(Update::Fixed),
        "UPDATE_FLEXIBLE_COLUMNS" => {}
        _ => {
            let text = format!(
                "Invalid unique_key_partial_mode {mode}, must be one of 'UPSERT', 'UPDATE_FIXED_COLUMNS' or \
                 'UPDATE_FLEXIBLE_COLUMNS'"
            );
            return refuse("INVALID_ARGUMENT", text);
        }
    }
    if format != Format::Json {
        return refuse("INVALID_ARGUMENT", "flexible partial update only support json format as input file currently");
    }
    let refused = |how: String| refuse("INVALID_ARGUMENT", format!("Don't support flexible partial update when {how}"));
    if flag(head, "fuzzy_parse") {
        return refused("'fuzzy_parse' is enabled".into());
    }
    for name in ["columns", "jsonpaths", "hidden_columns", "function_column.sequence_col", "merge_type", "where"] {
        if given(head, name).is_some() {
            return refused(format!("'{name}' is specified"));
        }
    }
    Ok(Update::Flexible)
}

fn new_keys(head: &Head, strict: bool, release: Release) -> Result<NewKeys, Refusal> {
    if release < Release::V3_1 {
        return Ok(if strict { NewKeys::Filter } else { NewKeys::Append });
    }
    match given(head, "partial_update_new_key_behavior").map(str::to_ascii_uppercase).as_deref() {
        None | Some("APPEND") => Ok(NewKeys::Append),
        Some("ERROR") => Ok(NewKeys::Error),
        Some(other) => refuse(
            "INVALID_ARGUMENT",
            format!("Invalid partial_update_new_key_behavior {other}, must be one of {{'APPEND', 'ERROR'}}"),
        ),
    }
}
