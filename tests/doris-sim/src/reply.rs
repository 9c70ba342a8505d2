//! The JSON replies to loads, two-phase operations and REST calls.

/// The fields of the BE's JSON reply to a Stream Load.
#[derive(Clone, Debug, Default)]
pub(crate) struct LoadReply {
    pub(crate) txn_id: i64,
    pub(crate) label: String,
    pub(crate) comment: String,
    pub(crate) two_phase: bool,
    pub(crate) status: &'static str,
    pub(crate) existing: Option<&'static str>,
    pub(crate) message: String,
    pub(crate) total: u64,
    pub(crate) loaded: u64,
    pub(crate) filtered: u64,
    pub(crate) unselected: u64,
    pub(crate) load_bytes: u64,
    pub(crate) load_ms: u64,
    pub(crate) begin_ms: u64,
    pub(crate) plan_ms: u64,
    pub(crate) read_ms: u64,
    pub(crate) commit_ms: u64,
    /// Replies to group commits have a `GroupCommit` field, and omit some others.
    pub(crate) group_commit: bool,
    /// Whether the release reports `ReceiveDataTimeMs`.
    pub(crate) receive_time: bool,
    pub(crate) error_url: Option<String>,
    pub(crate) first_error: Option<String>,
}

/// The extra fields of a stream load record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) db: &'a str,
    pub(crate) table: &'a str,
    pub(crate) user: &'a str,
    pub(crate) client: &'a str,
    pub(crate) started: &'a str,
    pub(crate) finished: &'a str,
}

impl LoadReply {
    fn fields(&self) -> Vec<(&'static str, String)> {
        let text = |s: &str| serde_json::Value::from(s).to_string();
        let mut out = vec![
            ("TxnId", self.txn_id.to_string()),
            ("Label", text(&self.label)),
            ("Comment", text(&self.comment)),
            if self.group_commit {
                ("GroupCommit", "true".to_owned())
            } else {
                ("TwoPhaseCommit", text(if self.two_phase { "true" } else { "false" }))
            },
            ("Status", text(self.status)),
        ];
        out.extend(self.existing.map(|existing| ("ExistingJobStatus", text(existing))));
        out.push(("Message", text(&self.message)));
        for (name, n) in [
            ("NumberTotalRows", self.total),
            ("NumberLoadedRows", self.loaded),
            ("NumberFilteredRows", self.filtered),
            ("NumberUnselectedRows", self.unselected),
            ("LoadBytes", self.load_bytes),
            ("LoadTimeMs", self.load_ms),
            ("BeginTxnTimeMs", self.begin_ms),
            ("StreamLoadPutTimeMs", self.plan_ms),
            ("ReadDataTimeMs", self.read_ms),
            ("WriteDataTimeMs", self.read_ms),
            ("ReceiveDataTimeMs", self.read_ms),
            ("CommitAndPublishTimeMs", self.commit_ms),
        ] {
            let of_transaction = matches!(name, "BeginTxnTimeMs" | "CommitAndPublishTimeMs");
            if !(self.group_commit && of_transaction || name == "ReceiveDataTimeMs" && !self.receive_time) {
                out.push((name, n.to_string()));
            }
        }
        out.extend(self.error_url.as_ref().map(|url| ("ErrorURL", text(url))));
        out.extend(self.first_error.as_ref().map(|first| ("FirstErrorMsg", text(first))));
        out
    }

    /// Formats the reply with Doris' field order and indentation.
    pub(crate) fn to_json(&self) -> String {
        let lines: Vec<String> = self.fields().into_iter().map(|(n, v)| format!("    \"{n}\": {v}")).collect();
        format!("{{\n{}\n}}\n", lines.join(",\n"))
    }

    /// Formats the reply for `Fault::RecordReply`: on one line, with `Comment` twice.
    pub(crate) fn to_record(&self, record: Record<'_>) -> String {
        let text = |s: &str| serde_json::Value::from(s).to_string();
        let mut fields = vec![("cluster", text("default_cluster"))];
        fields.extend([("Db", record.db), ("Table", record.table), ("User", record.user)].map(|(n, v)| (n, text(v))));
        fields.push(("ClientIp", text(record.client)));
        fields.extend(self.fields());
        fields.push(("Comment", text(&self.comment)));
        fields.extend([("StartTime", record.started), ("FinishTime", record.finished)].map(|(n, v)| (n, text(v))));
        let fields: Vec<String> = fields.into_iter().map(|(n, v)| format!("\"{n}\":{v}")).collect();
        format!("{{{}}}", fields.join(","))
    }
}

/// The JSON reply to a two-phase commit or abort.
pub(crate) fn two_phase_json(status: &str, msg: &str) -> String {
    format!("{{\"status\":{},\"msg\":{}}}", serde_json::Value::from(status), serde_json::Value::from(msg))
}

/// A text as JSON.
pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Builds a JSON object from serialized values, keeping their order.
pub(crate) fn object<'a>(members: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let members: Vec<String> = members.into_iter().map(|(name, value)| format!("{}:{value}", quoted(name))).collect();
    format!("{{{}}}", members.join(","))
}

/// Builds a JSON array from serialized values.
pub(crate) fn list(items: impl IntoIterator<Item = String>) -> String {
    format!("[{}]", items.into_iter().collect::<Vec<_>>().join(","))
}

/// Wraps serialized JSON in the FE's REST envelope.
pub(crate) fn envelope(msg: &str, code: i32, data: String) -> String {
    object([("msg", quoted(msg)), ("code", code.to_string()), ("data", data), ("count", "0".to_owned())])
}

/// The JSON body with which the FE rejects a load. It is sent with HTTP status 200.
pub(crate) fn rest_base_failure(msg: &str) -> String {
    two_phase_json("FAILED", msg)
}

/// The first of the private-use code points that represent invalid UTF-8 bytes in a `String`.
const RAW: u32 = 0x10_fe00;

/// Encodes arbitrary bytes as a string that [`unescaped`] decodes. A BE may truncate a value in an error message in the
/// middle of a character.
pub(crate) fn escaped(bytes: &[u8]) -> String {
    let raw = |byte: &u8| char::from_u32(RAW + u32::from(*byte));
    bytes.utf8_chunks().flat_map(|chunk| chunk.valid().chars().chain(chunk.invalid().iter().filter_map(raw))).collect()
}

/// The bytes that are sent for a text with [`escaped`] parts.
pub(crate) fn unescaped(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match u32::from(c).checked_sub(RAW).and_then(|byte| u8::try_from(byte).ok()) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reply_fields_are_in_doris_order() {
        let reply = LoadReply {
            txn_id: -1,
            label: "l".into(),
            status: "Label Already Exists",
            existing: Some("RUNNING"),
            message: "a \"b\"".into(),
            error_url: Some("http://h/x".into()),
            receive_time: true,
            ..LoadReply::default()
        };
        let want = "{\n    \"TxnId\": -1,\n    \"Label\": \"l\",\n    \"Comment\": \"\",\n    \"TwoPhaseCommit\": \"false\",\n    \
                    \"Status\": \"Label Already Exists\",\n    \"ExistingJobStatus\": \"RUNNING\",\n    \"Message\": \"a \\\"b\\\"\",\n    \
                    \"NumberTotalRows\": 0,\n    \"NumberLoadedRows\": 0,\n    \"NumberFilteredRows\": 0,\n    \"NumberUnselectedRows\": 0,\n    \
                    \"LoadBytes\": 0,\n    \"LoadTimeMs\": 0,\n    \"BeginTxnTimeMs\": 0,\n    \"StreamLoadPutTimeMs\": 0,\n    \
                    \"ReadDataTimeMs\": 0,\n    \"WriteDataTimeMs\": 0,\n    \"ReceiveDataTimeMs\": 0,\n    \"CommitAndPublishTimeMs\": 0,\n    \
                    \"ErrorURL\": \"http://h/x\"\n}\n";
        assert_eq!(reply.to_json(), want);
        let older = LoadReply { receive_time: false, ..reply.clone() }.to_json();
        assert_eq!(older, want.replace("    \"ReceiveDataTimeMs\": 0,\n", ""));
        let group = LoadReply { group_commit: true, ..reply.clone() }.to_json();
        let want = want.replace("\"TwoPhaseCommit\": \"false\"", "\"GroupCommit\": true");
        let want = want.replace("    \"BeginTxnTimeMs\": 0,\n", "").replace("    \"CommitAndPublishTimeMs\": 0,\n", "");
        assert_eq!(group, want);
        let record = Record { db: "d", table: "t", user: "u", client: "h", started: "1", finished: "2" };
        let text = reply.to_record(record);
        assert!(text.starts_with("{\"cluster\":\"default_cluster\",\"Db\":\"d\",") && !text.contains('\n'), "{text}");
        assert_eq!(text.matches("\"Comment\":").count(), 2);
    }
}
