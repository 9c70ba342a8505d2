//! Processes events one by one: decides whether to show each one, and counts it.
//!
//! Time and GTID filters select a transaction at its first event, so the rows of other transactions are not decoded. A
//! table filter cannot decide that early. The leading events of a transaction or statement are therefore buffered, and
//! shown with the first event that affects a selected table.

use std::hint::black_box;
use std::io::Write;

use millstream_binlog::event::{Checksum, Event, EventBody, RowsEvent};
use millstream_binlog::reader::{Entry, ReaderOptions, Table, TableRows};
use millstream_binlog::{AnyGtid, BinlogReader, DecoderOptions, EventType, Item, Position, Row, RowChange};

use crate::cli::binlog::catalog::Need;
use crate::cli::binlog::error::Error;
use crate::cli::binlog::filter::Filter;
use crate::cli::binlog::mentions::changes_only_others;
use crate::cli::binlog::role::{Role, role};
use crate::cli::binlog::script::{Script, Seen};
use crate::cli::binlog::stats::{Summary, add};
use crate::cli::binlog::text::Escaped;
use crate::cli::binlog::when::When;
use crate::cli::binlog::{Format, Options, Place, json, text};
use crate::schema::ddl::Captured as _;
use crate::schema::secret::{without_literals, without_passwords};

/// MySQL's maximum event size, in bytes.
pub(crate) const MAX_EVENT: usize = 1 << 30;
/// The tag of a table that the filter rejects. Other tables are tagged with their number in the summary.
const FILTERED: usize = usize::MAX;

/// Whether to continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flow {
    Next,
    Stop,
}

/// Supplies the facts that the binlog lacks about a table whose rows will be shown.
pub(crate) type LookUp<'l> = &'l mut dyn FnMut(&mut Table, Need, &mut Summary) -> Flow;

/// The transaction that is being read.
struct Group {
    /// Its GTID as text.
    gtid: Option<String>,
    chosen: bool,
    /// Whether the table filter has selected one of its events, which the type filter may still hide.
    concerned: bool,
    shown: bool,
}

/// Output that is buffered until the filter selects or rejects it.
#[derive(Default)]
struct PendingOutput {
    bytes: Vec<u8>,
    events: Vec<(EventType, u64, bool)>,
}

/// Whether an event's output is written now, or buffered until the table filter selects its transaction (`Head`) or its
/// statement (`Context`).
#[derive(Clone, Copy, PartialEq, Eq)]
enum To {
    Out,
    Head,
    Context,
}

pub(crate) struct Walk<'o, W> {
    filter: &'o Filter,
    format: Format,
    shows_values: bool,
    pub(crate) out: &'o mut W,
    /// Takes the selected changes instead of `out`.
    pub(crate) script: Option<Script>,
    pub(crate) summary: Summary,
    /// Whether the binlog is read from a server rather than from files.
    live: bool,
    /// The file that the current file's last ROTATE event names.
    pub(crate) next_file: Option<String>,
    group: Option<Group>,
    head: PendingOutput,
    context: PendingOutput,
    /// The last file whose name was printed.
    named: Option<String>,
    line: Vec<u8>,
    row_lines: text::RowLines,
    checksums: bool,
}

impl<'o, W: Write> Walk<'o, W> {
    pub(crate) fn new(options: &'o Options, out: &'o mut W) -> Self {
        Self {
            filter: &options.filter,
            format: options.format,
            shows_values: options.shows_values,
            out,
            script: None,
            summary: Summary::default(),
            live: options.live.is_some(),
            next_file: None,
            group: None,
            head: PendingOutput::default(),
            context: PendingOutput::default(),
            named: None,
            line: Vec::new(),
            row_lines: text::RowLines::default(),
            checksums: false,
        }
    }

    /// Resets the state for a new file or stream, and returns the reader for it.
    pub(crate) fn begin(&mut self, file: &str, decoder: DecoderOptions) -> BinlogReader {
        self.checksums = decoder.stream_checksum == Some(Checksum::Crc32);
        self.next_file = None;
        self.close();
        let mut options = ReaderOptions::default();
        options.decoder = decoder;
        options.allow_gaps = true;
        BinlogReader::with_options(Position::new(file, 4), options)
    }

    pub(crate) fn flush(&mut self) -> Result<(), Error> {
        Ok(self.out.flush()?)
    }

    /// Processes one event. Before the start position (`is_shown` is false), it only tracks state that later events
    /// need.
    pub(crate) fn raw(
        &mut self,
        reader: &mut BinlogReader,
        raw: &[u8],
        place: Place<'_>,
        is_shown: bool,
        look_up: LookUp<'_>,
    ) -> Result<Flow, Error> {
        let ty = raw.get(4).map(|code| EventType(*code));
        self.summary.read.add(place.bytes);
        let mut items = match reader.read(raw) {
            Ok(items) => items,
            // Ignore corrupt events before the start position, so that the user can skip past them.
            Err(_) if !is_shown && ty != Some(EventType::FORMAT_DESCRIPTION) => return Ok(Flow::Next),
            Err(e) => return Err(place.error(ty, e)),
        };
        loop {
            let (item, event, inner) = match items.next_entry() {
                Ok(Some(Entry { item, event: Some(event), is_inner, .. })) => (item, event, is_inner),
                Ok(Some(_)) => {
                    // The transaction was interrupted, or had no rows.
                    self.script.as_mut().map_or(Ok(()), Script::roll_back)?;
                    self.close();
                    continue;
                }
                Err(e) if is_shown => return Err(self.failed(ty, place, e)),
                Ok(None) | Err(_) => return Ok(Flow::Next),
            };
            match &event.body {
                EventBody::FormatDescription(fde) => self.checksums = fde.checksum == Checksum::Crc32,
                EventBody::Rotate(rotate) => self.next_file = Some(rotate.file.to_owned()),
                _ => {}
            }
            add(&mut self.summary.read.events, u64::from(inner));
            add(&mut self.summary.checksums, u64::from(self.checksums && !inner));
            let place = Place { inner, bytes: event.header.length.into(), ..place };
            let flow = self.event(&event, item, place, is_shown, look_up)?;
            // A transaction is decompressed only if it is selected.
            let is_payload = matches!(event.body, EventBody::TransactionPayload(_));
            if flow == Flow::Stop || is_payload && !(is_shown && self.is_chosen(Role::Head, &event)) {
                return Ok(flow);
            }
        }
    }

    fn failed(&self, outer: Option<EventType>, place: Place<'_>, error: millstream_binlog::Error) -> Error {
        if let Some((table_id, event)) = error.unknown_table_id().zip(outer) {
            return Error::NoTable {
                file: place.file.to_owned(),
                offset: place.offset,
                event,
                table_id,
                live: self.live,
            };
        }
        let ty = error.event_type().or(outer);
        Place { inner: ty != outer, ..place }.error(ty, error)
    }

    fn event(
        &mut self,
        event: &Event<'_>,
        mut item: Item<'_>,
        place: Place<'_>,
        is_shown: bool,
        look_up: LookUp<'_>,
    ) -> Result<Flow, Error> {
        let role = role(event, &item, self.filter.tables.as_ref(), self.group.is_some());
        if let Item::Begin { gtid, commit_micros, .. } = item {
            let time = When(commit_micros);
            self.open(gtid, time);
            if self.live && self.filter.stop_time.is_some_and(|stop| time >= stop) {
                return Ok(Flow::Stop);
            }
        }
        let is_chosen = self.is_chosen(role, event);
        let ends = matches!(item, Item::End { .. });
        if let Item::Table(table) = &mut item
            && is_chosen
        {
            table.tag = table.tag.or_else(|| Some(self.tag(table)));
            let need = self.script.as_ref().map_or(Need::Values, |script| script.need(table, is_shown));
            if table.tag != Some(FILTERED) && look_up(table, need, &mut self.summary) == Flow::Stop {
                return Ok(Flow::Stop);
            }
        }

        if let Some(script) = &mut self.script {
            let is_wanted = match &item {
                Item::Rows(rows) => {
                    rows.table().tag != Some(FILTERED) && self.filter.event_type(event.header.event_type)
                }
                Item::Statement(query)
                    if self.filter.tables.as_ref().is_some_and(|it| changes_only_others(query, it)) =>
                {
                    false
                }
                _ => role != Role::Statement(false),
            };
            script.take(item, Seen { place, is_selected: is_shown && is_chosen && is_wanted })?;
        } else if is_shown && is_chosen {
            self.show(role, event, item, place)?;
        }
        if ends {
            self.close();
        }
        Ok(Flow::Next)
    }

    /// Begins a transaction.
    fn open(&mut self, gtid: Option<AnyGtid>, time: When) {
        self.close();
        let chosen = self.filter.transaction(gtid, time);
        self.group = Some(Group { gtid: gtid.map(|id| id.to_string()), chosen, concerned: false, shown: false });
    }

    fn close(&mut self) {
        self.group = None;
        self.head.clear();
        self.context.clear();
    }

    /// Whether the event's transaction is selected. The table filter is applied later.
    fn is_chosen(&self, role: Role, event: &Event<'_>) -> bool {
        match (role, &self.group) {
            (Role::Log, _) => !self.filter.chooses_transactions(),
            (Role::Incident, _) => true,
            (_, Some(group)) => group.chosen,
            // In a binlog without GTID events, a statement outside BEGIN is its own transaction.
            (_, None) => self.filter.transaction(None, When::from_seconds(event.header.timestamp)),
        }
    }

    fn show(&mut self, role: Role, event: &Event<'_>, item: Item<'_>, place: Place<'_>) -> Result<(), Error> {
        let is_wanted = self.filter.event_type(event.header.event_type);
        match item {
            Item::Rows(rows) => return self.rows(event, rows, place, is_wanted),
            Item::Table(table) if table.tag == Some(FILTERED) => return Ok(()),
            Item::Table(table) => _ = table.schema().map_err(|e| place.error(Some(event.header.event_type), e))?,
            _ => {}
        }
        let is_filtered = self.filter.tables.is_some();
        let to = match role {
            Role::Head if is_filtered => To::Head,
            Role::Context if is_filtered => To::Context,
            Role::Statement(false) => {
                self.context.clear();
                return Ok(());
            }
            // A ROLLBACK TO that is shown can refer to a savepoint before the first selected event.
            Role::Control if is_filtered && self.group.as_ref().is_some_and(|g| !g.concerned) => To::Head,
            Role::Control if is_filtered && self.group.is_none() => return Ok(()),
            Role::Statement(true) => {
                self.select(place)?;
                To::Out
            }
            _ => To::Out,
        };
        if is_wanted { self.emit(event, place, to) } else { Ok(()) }
    }

    /// Records that the table filter has selected an event. The buffered events before it are shown even if it is not.
    fn select(&mut self, place: Place<'_>) -> Result<(), Error> {
        if let Some(group) = &mut self.group {
            group.concerned = true;
        }
        if self.head.events.is_empty() && self.context.events.is_empty() { Ok(()) } else { self.flush_held(place) }
    }

    /// Writes an event without rows.
    fn emit(&mut self, event: &Event<'_>, place: Place<'_>, to: To) -> Result<(), Error> {
        let gtid = self.group.as_ref().and_then(|g| g.gtid.as_deref());
        let mut line = std::mem::take(&mut self.line);
        line.clear();

        let annotation = match event.body {
            EventBody::RowsQuery(_) if self.format == Format::None => None,
            EventBody::RowsQuery(sql) if self.shows_values => Some(without_passwords(sql)),
            EventBody::RowsQuery(sql) => Some(without_literals(sql).into()),
            _ => None,
        };
        let mut event = *event;
        if let Some(sql) = &annotation {
            event.body = EventBody::RowsQuery(sql);
        }
        let event = &event;

        match self.format {
            Format::Text => text::event(event, place, gtid, None, &mut line),
            Format::Json => json::event(event, place, gtid, &mut line),
            Format::Sql | Format::Undo | Format::None => {}
        }
        let ty = event.header.event_type;
        let held = match to {
            To::Out => {
                self.flush_held(place)?;
                self.out.write_all(&line)?;
                self.count(ty, place.bytes, place.inner, event);
                None
            }
            To::Head => Some(&mut self.head),
            To::Context => Some(&mut self.context),
        };
        if let Some(held) = held {
            held.bytes.extend_from_slice(&line);
            held.events.push((ty, place.bytes, place.inner));
        }
        self.line = line;
        Ok(())
    }

    fn count(&mut self, ty: EventType, bytes: u64, inner: bool, event: &Event<'_>) {
        self.summary.show(ty, bytes, inner);
        match &event.body {
            EventBody::Ignored { rule } => self.summary.skip(rule),
            EventBody::IntVar(_) | EventBody::Rand(_) | EventBody::UserVar(_) => self.summary.skip("statement-context"),
            _ => {}
        }
    }

    /// Writes the buffered output that precedes the current event, after the file's name if that is not printed yet.
    fn flush_held(&mut self, place: Place<'_>) -> Result<(), Error> {
        if self.format == Format::Text && self.named.as_deref() != Some(place.file) {
            writeln!(self.out, "# {}", Escaped(place.file.as_bytes()))?;
            self.named = Some(place.file.to_owned());
        }
        for held in [&mut self.head, &mut self.context] {
            self.out.write_all(&held.bytes)?;
            for (ty, bytes, inner) in held.events.drain(..) {
                self.summary.show(ty, bytes, inner);
            }
            held.bytes.clear();
        }
        if let Some(group) = &mut self.group
            && !group.shown
        {
            group.shown = true;
            add(&mut self.summary.transactions, 1);
        }
        Ok(())
    }

    fn tag(&mut self, table: &Table) -> usize {
        let is_chosen = self.filter.tables.as_ref().is_none_or(|tables| tables.table(table.database(), table.name()));
        if is_chosen { self.summary.table(table.database(), table.name()) } else { FILTERED }
    }

    fn rows(&mut self, event: &Event<'_>, rows: TableRows<'_>, place: Place<'_>, is_wanted: bool) -> Result<(), Error> {
        let table = rows.table();
        let is_last = rows.is_statement_end();
        let number = table.tag.unwrap_or_else(|| self.tag(table));
        if number != FILTERED {
            self.select(place)?;
        }
        if is_wanted && number != FILTERED {
            let rows = rows.into_event().map_err(|e| place.error(Some(event.header.event_type), e))?;
            self.show_rows(event, &rows, table, number, place)?;
        }
        if is_last {
            self.context.clear();
        }
        Ok(())
    }

    fn show_rows(
        &mut self,
        event: &Event<'_>,
        rows: &RowsEvent<'_>,
        table: &Table,
        number: usize,
        place: Place<'_>,
    ) -> Result<(), Error> {
        let schema = table.schema().map_err(|e| place.error(Some(event.header.event_type), e))?;
        self.flush_held(place)?;
        self.summary.show(event.header.event_type, place.bytes, place.inner);
        let gtid = self.group.as_ref().and_then(|g| g.gtid.as_deref());
        let mut line = std::mem::take(&mut self.line);
        line.clear();
        let mut json = None;
        match self.format {
            Format::Text => {
                // Count only the rows before a corrupt one, since only those are shown.
                let count = rows.rows(schema).filter(Result::is_ok).count() as u64;
                text::event(event, place, gtid, Some((schema, count)), &mut line);
            }
            Format::Json => json = Some(json::RowLines::new(event, schema, place, gtid)),
            Format::Sql | Format::Undo | Format::None => {}
        }
        let mut count = 0u64;
        let mut values = 0u64;
        let mut invalid = 0u64;
        let is_printed = self.format != Format::None;
        let mut visit = |row: &Row<'_, '_>| {
            if is_printed && row.is_full() {
                values = values.wrapping_add(schema.columns.len() as u64);
                return;
            }
            for (_, value) in row.values() {
                black_box(value);
                values = values.wrapping_add(1);
            }
        };
        let mut failed = None;
        let mut whole = Vec::new();
        for change in rows.rows(schema) {
            let change = match change {
                Ok(change) => change,
                Err(e) => {
                    failed = Some(place.error(Some(event.header.event_type), e));
                    break;
                }
            };
            count = count.wrapping_add(1);
            match &change {
                RowChange::Insert(row) | RowChange::Delete(row) => visit(row),
                RowChange::Update { before, after } => {
                    visit(before);
                    visit(after);
                }
            }
            let change = match change {
                // Partial JSON updates are shown as diffs if the binlog lacks the original documents.
                RowChange::Update { before, after } => {
                    let after = after.complete(&before, &mut whole).unwrap_or(after);
                    RowChange::Update { before, after }
                }
                change => change,
            };
            let bad = match &mut json {
                Some(json) => json.change(&change, table, &mut line),
                None if self.format == Format::Text => self.row_lines.change(&change, table, place.inner, &mut line),
                None => 0,
            };
            invalid = invalid.wrapping_add(bad);
            self.out.write_all(&line)?;
            line.clear();
        }
        self.out.write_all(&line)?;
        self.line = line;
        self.summary.rows(number, rows.kind, count, values, place);
        if invalid > 0 {
            add(self.summary.skipped.entry("invalid-value").or_default(), invalid);
        }
        failed.map_or(Ok(()), Err)
    }
}

impl PendingOutput {
    fn clear(&mut self) {
        self.bytes.clear();
        self.events.clear();
    }
}
