//! Formats events as JSON Lines: one object for each row change and each other event.
//! docs/reference/binlog-tool.md lists the fields.

use std::fmt::Display;

use millstream_binlog::event::{Event, EventBody};
use millstream_binlog::reader::Table;
use millstream_binlog::value::TextForm;
use millstream_binlog::{ColumnType, Row, RowChange, TableSchema};

use crate::cli::binlog::Place;
use crate::cli::binlog::readings::{Cell, Reading};

/// Appends `text` quoted and escaped.
fn string(text: &str, out: &mut Vec<u8>) {
    out.push(b'"');
    let mut from = 0;
    for (at, c) in text.char_indices() {
        // Also escape DEL and C1 controls, because the output may go to a terminal.
        if !matches!(c, '"' | '\\') && !c.is_control() {
            continue;
        }
        out.extend_from_slice(text.as_bytes().get(from..at).unwrap_or_default());
        if c.is_control() {
            out.extend_from_slice(format!("\\u{:04x}", u32::from(c)).as_bytes());
            from = at.saturating_add(c.len_utf8());
        } else {
            out.push(b'\\');
            from = at;
        }
    }
    out.extend_from_slice(text.as_bytes().get(from..).unwrap_or_default());
    out.push(b'"');
}

fn lossy(bytes: &[u8], out: &mut Vec<u8>) {
    string(&String::from_utf8_lossy(bytes), out);
}

/// An object that is being written.
#[derive(Clone, Debug)]
pub(crate) struct Object(Vec<u8>);

impl Object {
    pub(crate) fn new() -> Self {
        Self(b"{".to_vec())
    }

    fn key(&mut self, name: &str) -> &mut Vec<u8> {
        if self.0.len() > 1 {
            self.0.push(b',');
        }
        string(name, &mut self.0);
        self.0.push(b':');
        &mut self.0
    }

    /// A number, `true`, `false` or `null`.
    pub(crate) fn raw(&mut self, name: &str, value: impl Display) {
        use std::io::Write as _;
        // Writing to a Vec cannot fail.
        let _written = write!(self.key(name), "{value}");
    }

    pub(crate) fn text(&mut self, name: &str, value: &[u8]) {
        lossy(value, self.key(name));
    }

    pub(crate) fn object(&mut self, name: &str, value: Self) {
        let out = self.key(name);
        out.extend_from_slice(&value.0);
        out.push(b'}');
    }

    pub(crate) fn list(&mut self, name: &str, values: impl Iterator<Item = Self>) {
        let out = self.key(name);
        out.push(b'[');
        for (i, value) in values.enumerate() {
            if i > 0 {
                out.push(b',');
            }
            out.extend_from_slice(&value.0);
            out.push(b'}');
        }
        out.push(b']');
    }

    pub(crate) fn into_line(mut self) -> Vec<u8> {
        self.0.extend_from_slice(b"}\n");
        self.0
    }
}

/// Starts a JSON object with the fields that all lines share, such as the event type and position.
fn head(event: &Event<'_>, place: Place<'_>, gtid: Option<&str>) -> Object {
    let mut line = Object::new();
    line.text("event", event.header.event_type.name().as_bytes());
    line.text("file", place.name().as_bytes());
    line.raw("pos", place.offset);
    line.raw("end", place.end);
    if place.inner {
        line.raw("inner", true);
    }
    line.raw("timestamp", event.header.timestamp);
    line.raw("server_id", event.header.server_id);
    if let Some(gtid) = gtid {
        line.text("gtid", gtid.as_bytes());
    }
    line
}

/// Appends the JSON line for an event that is not a row event.
pub(crate) fn event(event: &Event<'_>, place: Place<'_>, gtid: Option<&str>, out: &mut Vec<u8>) {
    let mut line = head(event, place, gtid);
    let o = &mut line;
    match &event.body {
        EventBody::FormatDescription(fde) => {
            o.text("server_version", fde.server_version.as_bytes());
            o.text("checksum", format!("{:?}", fde.checksum).to_ascii_lowercase().as_bytes());
        }
        EventBody::Rotate(rotate) => {
            o.text("next_file", rotate.file.as_bytes());
            o.raw("next_pos", rotate.position);
        }
        EventBody::Gtid(event) => {
            if gtid.is_none() {
                o.raw("gtid", "null");
            }
            o.raw("last_committed", event.last_committed);
            o.raw("sequence_number", event.sequence_number);
            o.raw("commit_us", event.immediate_commit_micros);
            o.raw("transaction_length", event.transaction_length);
        }
        EventBody::PreviousGtids(set) => match set.decode() {
            Ok(set) => o.text("gtids", set.to_string().as_bytes()),
            Err(e) => o.text("invalid", e.to_string().as_bytes()),
        },
        EventBody::Query(query) | EventBody::ExecuteLoadQuery(query) => {
            o.text("db", query.schema);
            o.text("sql", query.text().as_bytes());
            o.raw("error_code", query.error_code);
            o.raw("thread_id", query.thread_id);
            o.raw("exec_time", query.exec_time);
        }
        EventBody::RowsQuery(sql) => o.text("sql", sql),
        EventBody::Xid(xid) => o.text("xid", xid.to_string().as_bytes()),
        EventBody::XaPrepare(xa) => {
            o.text("xid", xa.to_string().as_bytes());
            o.raw("one_phase", xa.one_phase);
        }
        EventBody::TableMap(map) => {
            o.raw("table_id", map.table_id);
            o.text("db", map.database.as_bytes());
            o.text("table", map.table.as_bytes());
        }
        EventBody::TransactionPayload(payload) => {
            o.text("compression", format!("{:?}", payload.compression).to_ascii_lowercase().as_bytes());
            o.raw("compressed_bytes", payload.compressed_len());
        }
        EventBody::Heartbeat(heartbeat) => {
            o.text("source_file", heartbeat.file.as_bytes());
            o.raw("source_pos", heartbeat.position);
        }
        EventBody::MariaGtid(event) => {
            o.raw("flags", event.flags);
            if let Some(id) = event.commit_id {
                o.text("commit_id", id.to_string().as_bytes());
            }
            if let Some(xid) = &event.xid {
                o.text("xid", xid.to_string().as_bytes());
            }
            if let Some(id) = event.thread_id {
                o.raw("thread_id", id);
            }
        }
        EventBody::GtidList(list) => {
            let list: Vec<String> = list.iter().map(|g| g.to_string()).collect();
            o.text("gtids", list.join(",").as_bytes());
        }
        EventBody::BinlogCheckpoint(file) => o.text("checkpoint_file", file.as_bytes()),
        EventBody::StartEncryption(start) => o.raw("key_version", start.key_version),
        EventBody::IntVar(var) => {
            o.text("kind", format!("{:?}", var.kind).as_bytes());
            o.text("value", var.value.to_string().as_bytes());
        }
        EventBody::UserVar(var) => o.text("name", var.name),
        EventBody::Incident { number, message } => {
            o.raw("number", number);
            o.text("message", message);
        }
        EventBody::Ignored { rule } => o.text("skipped", rule.as_bytes()),
        _ => {}
    }
    out.extend_from_slice(&line.into_line());
}

/// The lines of one row event.
pub(crate) struct RowLines {
    head: Object,
    row: u64,
    scratch: Vec<u8>,
}

impl RowLines {
    pub(crate) fn new(event: &Event<'_>, schema: &TableSchema, place: Place<'_>, gtid: Option<&str>) -> Self {
        let mut head = head(event, place, gtid);
        head.text("db", schema.database.as_bytes());
        head.text("table", schema.table.as_bytes());
        Self { head, row: 0, scratch: Vec::new() }
    }

    /// Appends one row change. Returns the number of values that are invalid for their types.
    pub(crate) fn change(&mut self, change: &RowChange<'_, '_>, table: &Table, out: &mut Vec<u8>) -> u64 {
        out.extend_from_slice(&self.head.0);
        let op: &[u8] = match change {
            RowChange::Insert(_) => b"insert",
            RowChange::Update { .. } => b"update",
            RowChange::Delete(_) => b"delete",
        };
        out.extend_from_slice(b",\"op\":\"");
        out.extend_from_slice(op);
        out.extend_from_slice(format!("\",\"row\":{}", self.row).as_bytes());
        self.row = self.row.saturating_add(1);
        let mut invalid = 0;
        match change {
            RowChange::Insert(row) => self.image("after", *row, table, &mut invalid, out),
            RowChange::Delete(row) => self.image("before", *row, table, &mut invalid, out),
            RowChange::Update { before, after } => {
                self.image("before", *before, table, &mut invalid, out);
                self.image("after", *after, table, &mut invalid, out);
            }
        }
        out.extend_from_slice(b"}\n");
        invalid
    }

    /// Appends the object `side`, and `side_alt` if some values have another reading.
    fn image(&mut self, side: &str, row: Row<'_, '_>, table: &Table, invalid: &mut u64, out: &mut Vec<u8>) {
        out.extend([",\"", side, "\":{"].iter().flat_map(|part| part.bytes()));
        let mut readings: Option<Object> = None;
        let mut first = true;
        for (i, value) in row.values() {
            let Some(column) = row.schema().columns.get(i) else { continue };
            if !first {
                out.push(b',');
            }
            first = false;
            string(&column.name, out);
            out.push(b':');
            let cell = Cell { column, missing: table.missing(i), value };
            self.value(cell, invalid, out);

            let Some(reading) = cell.other_reading() else { continue };
            let readings = readings.get_or_insert_with(Object::new);
            match reading {
                Reading::Unsigned(n) if matches!(column.ty, ColumnType::BigInt { .. }) => {
                    readings.text(&column.name, n.to_string().as_bytes());
                }
                Reading::Unsigned(n) => readings.raw(&column.name, n),
                Reading::Text(text) | Reading::Binary(text) => readings.text(&column.name, &text),
            }
        }
        out.push(b'}');

        if let Some(Object(readings)) = readings {
            out.extend_from_slice(format!(",\"{side}_alt\":").as_bytes());
            out.extend_from_slice(&readings);
            out.push(b'}');
        }
    }

    /// Appends a column value as JSON. A value that is invalid for its type becomes `{"invalid":reason,"bytes":hex}`.
    fn value(&mut self, cell: Cell<'_>, invalid: &mut u64, out: &mut Vec<u8>) {
        match cell.write_text(&mut self.scratch) {
            TextForm::Null => out.extend_from_slice(b"null"),
            TextForm::Number => out.extend_from_slice(&self.scratch),
            TextForm::Invalid(reason) => {
                *invalid = invalid.saturating_add(1);
                let mut object = Object::new();
                object.text("invalid", reason.as_bytes());
                object.text("bytes", &self.scratch);
                out.extend_from_slice(&object.0);
                out.push(b'}');
            }
            _ => lossy(&self.scratch, out),
        }
    }
}
