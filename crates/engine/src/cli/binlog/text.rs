//! Formats events as text: one line per event, and below it one line per row change.

use std::fmt;
use std::io::Write;

use millstream_binlog::event::{Checksum, Event, EventBody, MariaGtidEvent, TwoPhaseAlter};
use millstream_binlog::internal::{is_hidden, push_short, write_quoted};
use millstream_binlog::reader::Table;
use millstream_binlog::sql::{quote_name, quote_text};
use millstream_binlog::value::TextForm;
use millstream_binlog::{ColumnType, ColumnValue, Row, RowChange, TableSchema};

use crate::cli::binlog::Place;
use crate::cli::binlog::readings::{Cell, Reading, is_identical};
use crate::cli::binlog::when::When;

/// Bytes as text on one line: invalid UTF-8 replaced, control characters escaped.
pub(crate) struct Escaped<'a>(pub(crate) &'a [u8]);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for chunk in self.0.utf8_chunks() {
            for part in chunk.valid().split_inclusive(is_hidden) {
                let mut chars = part.chars();
                match chars.next_back() {
                    Some(last) if is_hidden(last) => write!(f, "{}{}", chars.as_str(), last.escape_default())?,
                    _ => f.write_str(part)?,
                }
            }
            if !chunk.invalid().is_empty() {
                f.write_str("\u{fffd}")?;
            }
        }
        Ok(())
    }
}

/// Appends formatted text. Writing to a `Vec` cannot fail.
macro_rules! put {
    ($out:expr, $($arg:tt)*) => {
        let _written = write!($out, $($arg)*);
    };
}

/// Writes `offset-end, time, type, details, GTID`, separated by tabs. `rows` is a row event's table and row count.
pub(crate) fn event(
    event: &Event<'_>,
    place: Place<'_>,
    gtid: Option<&str>,
    rows: Option<(&TableSchema, u64)>,
    out: &mut Vec<u8>,
) {
    let header = &event.header;
    put!(out, "{}{}-{}\t", if place.inner { "  " } else { "" }, place.offset, place.end);
    if header.timestamp == 0 {
        out.push(b'-');
    } else {
        put!(out, "{}", When::from_seconds(header.timestamp));
    }
    put!(out, "\t{}", header.event_type.name());
    details(&event.body, rows, out);
    if let Some(gtid) = gtid {
        put!(out, "\t{gtid}");
    }
    out.push(b'\n');
}

fn details(body: &EventBody<'_>, rows: Option<(&TableSchema, u64)>, out: &mut Vec<u8>) {
    match body {
        EventBody::FormatDescription(fde) => {
            let checksum = if fde.checksum == Checksum::Crc32 { "crc32" } else { "none" };
            put!(out, "\tserver {}, checksum {checksum}", Escaped(fde.server_version.as_bytes()));
        }
        EventBody::Rotate(rotate) => {
            put!(out, "\tto {}:{}", Escaped(rotate.file.as_bytes()), rotate.position);
        }
        EventBody::Gtid(gtid) => {
            if gtid.gtid.is_none() {
                put!(out, "\tanonymous, ");
            } else {
                out.push(b'\t');
            }
            if gtid.immediate_commit_micros > 0 {
                put!(out, "committed {}, ", When(gtid.immediate_commit_micros));
            }
            put!(out, "after {}, sequence {}", gtid.last_committed, gtid.sequence_number);
            if gtid.transaction_length > 0 {
                put!(out, ", {} bytes", gtid.transaction_length);
            }
        }
        EventBody::PreviousGtids(set) => match set.decode() {
            Ok(set) => {
                put!(out, "\t{set}");
            }
            Err(e) => {
                put!(out, "\tinvalid: {e}");
            }
        },
        EventBody::Query(query) | EventBody::ExecuteLoadQuery(query) => {
            put!(out, "\tthread {}, {} s, ", query.thread_id, query.exec_time);
            put!(out, "[{}] {}", Escaped(query.schema), Escaped(query.text().as_bytes()));
            if query.error_code != 0 {
                put!(out, " (failed with error {})", query.error_code);
            }
        }
        EventBody::RowsQuery(sql) => {
            put!(out, "\t{}", Escaped(sql));
        }
        EventBody::Xid(xid) => {
            put!(out, "\t{xid}");
        }
        EventBody::XaPrepare(xa) => {
            put!(out, "\t{xa}{}", if xa.one_phase { ", one phase: committed" } else { "" });
        }
        EventBody::TableMap(map) => {
            let database = Escaped(map.database.as_bytes());
            let table = Escaped(map.table.as_bytes());
            put!(out, "\t{} is {database}.{table}", map.table_id);
        }
        EventBody::Rows(event) => row_event(rows, event.is_statement_end(), out),
        EventBody::CompressedRows(event) => row_event(rows, event.is_statement_end(), out),
        EventBody::TransactionPayload(payload) => {
            put!(out, "\t{:?}, {} bytes", payload.compression, payload.compressed_len());
            if let Some(size) = payload.uncompressed_size {
                put!(out, ", {size} uncompressed");
            }
        }
        EventBody::Heartbeat(heartbeat) => {
            put!(out, "\tat {}:{}", Escaped(heartbeat.file.as_bytes()), heartbeat.position);
        }
        EventBody::MariaGtid(gtid) => maria_gtid(gtid, out),
        EventBody::GtidList(list) => {
            for (i, gtid) in list.iter().enumerate() {
                put!(out, "{}{gtid}", if i == 0 { "\t" } else { "," });
            }
        }
        EventBody::BinlogCheckpoint(file) => {
            put!(out, "\t{}", Escaped(file.as_bytes()));
        }
        EventBody::StartEncryption(start) => {
            put!(out, "\tkey version {}", start.key_version);
        }
        EventBody::IntVar(var) => {
            put!(out, "\t{:?} {}", var.kind, var.value);
        }
        EventBody::Rand(rand) => {
            put!(out, "\tseeds {:?}", rand.seeds);
        }
        EventBody::UserVar(var) => {
            put!(out, "\t@{}", Escaped(var.name));
            match &var.value {
                Some(value) => {
                    put!(out, ", {:?} of {} bytes", value.kind, value.bytes.len());
                }
                None => out.extend_from_slice(b" is NULL"),
            }
        }
        EventBody::Incident { number, message } => {
            put!(out, "\t{number}: {}", Escaped(message));
        }
        EventBody::Ignored { rule } => {
            put!(out, "\tskipped: {rule}");
        }
        _ => {}
    }
}

fn row_event(rows: Option<(&TableSchema, u64)>, statement_end: bool, out: &mut Vec<u8>) {
    if let Some((schema, count)) = rows {
        let database = Escaped(schema.database.as_bytes());
        let table = Escaped(schema.table.as_bytes());
        put!(out, "\t{database}.{table}: {count} row{}", if count == 1 { "" } else { "s" });
    }
    if statement_end {
        out.extend_from_slice(b", end of statement");
    }
}

/// Omits the GTID itself, which is printed at the end of every line of the transaction.
fn maria_gtid(event: &MariaGtidEvent<'_>, out: &mut Vec<u8>) {
    let mut between = "\t";
    let mut part = |text: String| {
        put!(out, "{between}{text}");
        between = ", ";
    };
    if let Some(id) = event.commit_id {
        part(format!("committed with group {id}"));
    }
    if let Some(xid) = &event.xid {
        let prepares = event.flags & MariaGtidEvent::PREPARED_XA != 0;
        part(format!("{} XA {xid}", if prepares { "prepares" } else { "ends" }));
    }
    match event.alter {
        Some(TwoPhaseAlter::Start) => part("ALTER starts".to_owned()),
        Some(TwoPhaseAlter::Commit { start }) => part(format!("ALTER of {start} is done")),
        Some(TwoPhaseAlter::Rollback { start }) => part(format!("ALTER of {start} failed")),
        None => {}
    }
    for (bit, name) in [
        (MariaGtidEvent::STANDALONE, "standalone"),
        (MariaGtidEvent::TRANSACTIONAL, "transactional"),
        (MariaGtidEvent::DDL, "DDL"),
    ] {
        if event.flags & bit != 0 {
            part(name.to_owned());
        }
    }
    if let Some(id) = event.thread_id {
        part(format!("thread {id}"));
    }
}

const ARROW: &[u8] = b" -> ";

/// Row changes: `+ column=value, …` for an insert, `-` for a delete, `~` with `old -> new` for an update.
#[derive(Debug, Default)]
pub(crate) struct RowLines {
    scratch: Vec<u8>,
}

impl RowLines {
    /// Appends one row change. Returns the number of values that are invalid for their types.
    pub(crate) fn change(&mut self, change: &RowChange<'_, '_>, table: &Table, inner: bool, out: &mut Vec<u8>) -> u64 {
        if inner {
            out.extend_from_slice(b"  ");
        }
        let mut invalid = 0;
        match change {
            RowChange::Insert(row) => self.image(b"\t+ ", *row, table, &mut invalid, out),
            RowChange::Delete(row) => self.image(b"\t- ", *row, table, &mut invalid, out),
            RowChange::Update { before, after } => self.update(*before, *after, table, &mut invalid, out),
        }
        out.push(b'\n');
        invalid
    }

    fn image(&mut self, sign: &[u8], row: Row<'_, '_>, table: &Table, invalid: &mut u64, out: &mut Vec<u8>) {
        out.extend_from_slice(sign);
        let mut between: &[u8] = b"";
        for (i, value) in row.values() {
            let Some(column) = row.schema().columns.get(i) else { continue };
            push_short(out, between);
            between = b", ";
            name(&column.name, out);
            out.push(b'=');
            self.value(Cell { column, missing: table.missing(i), value }, invalid, out);
        }
    }

    /// Appends an update. With `binlog_row_image=MINIMAL`, a column may be in only one row image. Only that value is
    /// then shown, with `?` for an unknown old value.
    fn update(&mut self, before: Row<'_, '_>, after: Row<'_, '_>, table: &Table, invalid: &mut u64, out: &mut Vec<u8>) {
        out.extend_from_slice(b"\t~ ");
        let mut between: &[u8] = b"";
        let mut old = before.values().peekable();
        let mut new = after.values().peekable();
        for (i, column) in before.schema().columns.iter().enumerate() {
            let was = old.next_if(|(at, _)| *at == i).map(|(_, value)| value);
            let is = new.next_if(|(at, _)| *at == i).map(|(_, value)| value);
            if was.is_none() && is.is_none() {
                continue;
            }
            push_short(out, between);
            between = b", ";
            name(&column.name, out);
            out.push(b'=');

            let cell = |value| Cell { column, missing: table.missing(i), value };
            let start = out.len();
            let invalid_before = *invalid;
            match was {
                Some(value) => self.value(cell(value), invalid, out),
                None => out.push(b'?'),
            }

            let is_unchanged = was.zip(is).is_some_and(|(was, is)| is_identical(was, is)) && *invalid == invalid_before;
            let (Some(value), false) = (is, is_unchanged) else { continue };

            let old_end = out.len();
            out.extend_from_slice(ARROW);
            self.value(cell(value), invalid, out);
            if out.get(start..old_end) == out.get(old_end.saturating_add(ARROW.len())..) {
                out.truncate(old_end);
            }
        }
    }

    /// Appends a value as a one-line SQL literal, or as `invalid(reason, 0x…)` if it is invalid for its type.
    fn value(&mut self, cell: Cell<'_>, invalid: &mut u64, out: &mut Vec<u8>) {
        match cell.other_reading() {
            Some(Reading::Unsigned(unsigned)) => {
                put!(out, "{} ({unsigned})", cell.value);
            }
            Some(Reading::Text(text)) => quoted_bytes(b"", &text, out),
            Some(Reading::Binary(text)) => quoted_bytes(b"_binary", &text, out),
            None => self.literal(cell, invalid, out),
        }
    }

    fn literal(&mut self, cell: Cell<'_>, invalid: &mut u64, out: &mut Vec<u8>) {
        let start = out.len();
        let is_labeled = matches!(cell.value, ColumnValue::Enum(_) | ColumnValue::Set(_));
        let is_written = !is_labeled && cell.column.write_literal(cell.value, out).is_ok();
        if is_written && out.get(start) != Some(&b'_') {
            return;
        }

        match cell.write_text(&mut self.scratch) {
            TextForm::Invalid(reason) => {
                *invalid = invalid.saturating_add(1);
                out.truncate(start);
                put!(out, "invalid({}, 0x{})", Escaped(reason.as_bytes()), Escaped(&self.scratch));
            }
            _ if is_written => comment(&self.scratch, out),
            TextForm::Text if !is_labeled || is_unique_label(cell, &self.scratch) => {
                let text = String::from_utf8_lossy(&self.scratch);
                if !write_quoted(&text, out) {
                    out.extend_from_slice(quote_text(&text).as_bytes());
                }
            }
            _ => {
                put!(out, "{}", cell.value);
            }
        }
    }
}

/// Whether the text of an ENUM or SET tells its number. An empty label looks like no label.
fn is_unique_label(cell: Cell<'_>, text: &[u8]) -> bool {
    match &cell.column.ty {
        ColumnType::Enum { labels, .. } => !text.is_empty() || cell.value != ColumnValue::Enum(0) && !labels.is_empty(),
        ColumnType::Set { labels, .. } => !labels.iter().any(String::is_empty),
        _ => true,
    }
}

/// Appends bytes that look like text.
fn quoted_bytes(introducer: &[u8], bytes: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(introducer);
    if !str::from_utf8(bytes).is_ok_and(|text| write_quoted(text, out)) {
        out.truncate(start);
        put!(out, "0x{}", hex::encode(bytes));
        comment(bytes, out);
    }
}

/// Appends the text of a hexadecimal literal, for the reader.
fn comment(text: &[u8], out: &mut Vec<u8>) {
    put!(out, " /* {} */", Escaped(text).to_string().replace("*/", "*\\/").replace("/*", "/\\*"));
}

/// Appends a name, in backticks if it would be ambiguous.
fn name(name: &str, out: &mut Vec<u8>) {
    if name.chars().all(|c| matches!(c, 'a'..='z' | '_' | '$' | '@') || c.is_alphanumeric()) {
        push_short(out, name.as_bytes());
    } else {
        put!(out, "{}", Escaped(quote_name(name).as_bytes()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_do_not_reach_the_terminal() {
        assert_eq!(Escaped(b"a\x1b[31m\n\xffb").to_string(), "a\\u{1b}[31m\\n\u{fffd}b");
    }

    #[test]
    fn texts_and_names_are_quoted_and_stay_on_one_line() {
        let text = |f: &dyn Fn(&mut Vec<u8>)| {
            let mut out = Vec::new();
            f(&mut out);
            String::from_utf8(out).unwrap()
        };
        assert_eq!(text(&|out| quoted_bytes(b"", b"it's, b='1'\\\n", out)), "'it''s, b=''1''\\\\\\n'");
        assert_eq!(text(&|out| quoted_bytes(b"", b"\xeb*/", out)), "0xeb2a2f /* \u{fffd}*\\/ */");
        assert_eq!(text(&|out| name("größe", out)), "größe");
        assert_eq!(text(&|out| name("a=1, `b", out)), "`a=1, ``b`");
    }
}
