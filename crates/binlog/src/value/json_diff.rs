use core::fmt;

use millstream_wire::codec::{ParseError, ParseErrorKind, Reader};

use super::JsonBinary;
use super::json_dom::{Budget, Node};
use super::json_path;

/// The changes to a JSON document (`Json_diff_vector` in `sql/json_diff.h`). A PARTIAL_UPDATE_ROWS event contains these
/// diffs instead of the new document. An empty list means that the document is unchanged.
///
/// ```text
/// (u8 operation, lenenc path length, path, REPLACE and INSERT: lenenc value length, value)…
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonDiffs<'a> {
    /// The raw diffs from the event.
    pub bytes: &'a [u8],
}

/// One change to a JSON document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JsonDiff<'a> {
    /// The operation to apply at the path.
    pub operation: JsonOperation,
    /// The path to a single location in the document, such as `$.a."b c"[2]`.
    pub path: &'a str,
    /// The new value, or JSON null for a removal.
    pub value: JsonBinary<'a>,
}

/// The operation of a JSON diff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "the protocol has these three")]
pub enum JsonOperation {
    /// Replaces an existing value.
    Replace,
    /// Adds a member to an object, or inserts or appends an array element.
    Insert,
    /// Removes an object member or an array element.
    Remove,
}

/// The reason why JSON diffs could not be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JsonDiffError {
    /// The document or the diffs are malformed, or applying them exceeds a work limit.
    Malformed(ParseError),
    /// A diff does not apply, which means that the document is not the one that the server changed.
    Rejected {
        /// The index of the diff, starting at 0.
        diff: usize,
    },
}

impl From<ParseError> for JsonDiffError {
    fn from(e: ParseError) -> Self {
        Self::Malformed(e)
    }
}

impl fmt::Display for JsonDiffError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Malformed(_) => f.write_str("cannot parse a JSON document in a partial update"),
            Self::Rejected { diff } => {
                write!(
                    f,
                    "operation {} of the partial update does not apply to the JSON document",
                    diff.saturating_add(1)
                )
            }
        }
    }
}

impl core::error::Error for JsonDiffError {
    fn source(&self) -> Option<&(dyn core::error::Error + 'static)> {
        match self {
            Self::Malformed(e) => Some(e),
            Self::Rejected { .. } => None,
        }
    }
}

impl<'a> JsonDiffs<'a> {
    /// Iterates over the diffs in order. Stops after the first error.
    pub fn iter(&self) -> impl Iterator<Item = Result<JsonDiff<'a>, ParseError>> + use<'a> {
        let mut r = Reader::new(self.bytes);
        core::iter::from_fn(move || {
            if r.is_empty() {
                return None;
            }
            let diff = read(&mut r);
            if diff.is_err() {
                r.rest();
            }
            Some(diff)
        })
    }

    /// Applies the diffs and appends the new document in the server's binary format, as a server without in-place
    /// updates would store it. Its text equals that of the source's document. The bytes can differ, because in-place
    /// updates leave unused space. Appends nothing on error.
    ///
    /// Time and memory are bounded by a multiple of the combined size of the document and the diffs.
    ///
    /// # Errors
    /// Fails if a diff does not apply to `document`, or if the document or a diff is malformed.
    pub fn apply(&self, document: JsonBinary<'_>, out: &mut Vec<u8>) -> Result<(), JsonDiffError> {
        if self.bytes.is_empty() {
            out.extend_from_slice(document.bytes);
            return Ok(());
        }

        let mut budget = Budget::new(document.bytes.len().saturating_add(self.bytes.len()));
        let mut root = Node::parse(document.bytes, &mut budget)?;
        for (i, diff) in self.iter().enumerate() {
            let diff = diff?;
            let path = json_path::parse(diff.path)?;
            let fits = match diff.operation {
                JsonOperation::Replace => root.replace(&path, Node::parse(diff.value.bytes, &mut budget)?),
                JsonOperation::Insert => {
                    let value = Node::parse(diff.value.bytes, &mut budget)?;
                    root.insert(&path, value, &mut budget)?
                }
                JsonOperation::Remove => root.remove(&path, &mut budget)?,
            };
            if !fits {
                return Err(JsonDiffError::Rejected { diff: i });
            }
        }

        // Reserve once, because reallocating would copy a possibly huge document. The margin is for the rest of the
        // row.
        let size = document.bytes.len().saturating_add(self.bytes.len());
        out.reserve(size.saturating_add(size / 8));
        Ok(root.write(&budget, out)?)
    }

    /// Appends the diffs as a JSON array like `[{"op": "replace", "path": "$.a", "value": 1}]`.
    pub fn write_to(&self, out: &mut Vec<u8>) -> Result<(), ParseError> {
        let start = out.len();
        let done = self.write_all(out);
        if done.is_err() {
            out.truncate(start);
        }
        done
    }

    fn write_all(&self, out: &mut Vec<u8>) -> Result<(), ParseError> {
        out.push(b'[');
        for (i, diff) in self.iter().enumerate() {
            let diff = diff?;

            out.extend_from_slice(if i == 0 { b"{" } else { b", {" });
            out.extend_from_slice(b"\"op\": \"");
            out.extend_from_slice(diff.operation.name().as_bytes());
            out.extend_from_slice(b"\", \"path\": ");
            super::json::write_string::<false>(diff.path.as_bytes(), "json path", out)?;
            if diff.operation != JsonOperation::Remove {
                out.extend_from_slice(b", \"value\": ");
                diff.value.write_to(out)?;
            }
            out.push(b'}');
        }
        out.push(b']');
        Ok(())
    }
}

impl JsonOperation {
    /// `replace`, `insert` or `remove`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Replace => "replace",
            Self::Insert => "insert",
            Self::Remove => "remove",
        }
    }
}

fn read<'a>(r: &mut Reader<'a>) -> Result<JsonDiff<'a>, ParseError> {
    let operation = match r.u8("json diff operation")? {
        0 => JsonOperation::Replace,
        1 => JsonOperation::Insert,
        2 => JsonOperation::Remove,
        b => return Err(r.error("json diff operation", ParseErrorKind::BadTag(b))),
    };
    let n = r.lenenc_len("json path length")?;
    let path = r.str(n, "json path")?;
    let value = match operation {
        JsonOperation::Remove => &[],
        _ => r.lenenc_bytes("json diff value")?,
    };
    Ok(JsonDiff { operation, path, value: JsonBinary { bytes: value } })
}
