//! Parses and validates the body of a Stream Load.

use super::flexible::skipped_columns;
use super::json::{ObjectReader, Slot, parse_error, skip_ws};
use super::load_errors::{NO_PARTITION, no_partition};
use super::partial::{Found, NewKey};
use super::plan::{Plan, Source, cast_refused, default_of, null_refused, too_long};
use super::row::{Batch, Mark, put_value};
use super::table::{Data, Model, Schema};
use super::types::{ColType, Reject};
use super::variant::Subcolumns;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

/// The maximum number of filtered rows that a load's error page lists.
const ERROR_LINES: usize = 200;

/// Counts the lines of a body that are not empty.
struct LineCount {
    delimiter: u8,
    lines: u64,
    /// Whether the last line has no delimiter yet.
    unfinished: bool,
}

impl LineCount {
    fn new(delimiter: u8) -> Self {
        Self { delimiter, lines: 0, unfinished: false }
    }

    fn push(&mut self, chunk: &[u8]) {
        // Empty lines are not rows.
        let mut start = 0;
        for end in memchr::memchr_iter(self.delimiter, chunk) {
            self.lines += u64::from(end > start || self.unfinished);
            self.unfinished = false;
            start = end + 1;
        }
        self.unfinished |= start < chunk.len();
    }
}

/// What is kept of accepted rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keep {
    Rows,
    /// The rows, with each long text replaced by its length and checksum ([`sum`]).
    Sums,
    /// Only the row count.
    Nothing,
}

/// Texts up to this length are kept as they are.
const SHORT: usize = 64;

/// The digest that [`SimOptions::sums`](super::SimOptions::sums) stores for a text: `CONCAT(LENGTH(t), ':', CRC32(t))`.
pub fn sum(text: &[u8]) -> String {
    format!("{}:{}", text.len(), crc32fast::hash(text))
}

/// Turns a body's bytes into a [`Batch`].
pub(crate) struct Loader {
    schema: Arc<Schema>,
    plan: Plan,
    reader: ObjectReader,
    fallbacks: Vec<Option<Source>>,
    now_text: String,
    keep: Keep,
    /// Set if lines are only counted, not parsed.
    counting: Option<LineCount>,
    /// Bytes of an unfinished line.
    rest: Vec<u8>,
    cell: Vec<u8>,
    delete_sign: Option<usize>,
    pub(crate) batch: Batch,
    pub(crate) total: u64,
    pub(crate) filtered: u64,
    /// The number of rows that the `where` header excluded.
    pub(crate) unselected: u64,
    force_filter: u64,
    skip: u64,
    pub(crate) errors: Vec<String>,
    /// The message of an error that ends the whole load.
    pub(crate) failure: Option<String>,
    /// The message of a tablet writer error, which also fails the whole load.
    pub(crate) tablet_error: Option<String>,
    /// `FirstErrorMsg` of the reply.
    pub(crate) first_error: Option<String>,
    /// For a partial update, its settings and the rows that were visible when the load arrived.
    found: Option<Found>,
    pub(crate) subcolumns: Subcolumns,
}

impl Loader {
    /// The first `force_filter` rows are always filtered, for `Fault::FilterRows`.
    pub(crate) fn new(schema: Arc<Schema>, plan: Plan, keep: Keep, force_filter: u64, now_text: String) -> Self {
        let fallbacks = schema.columns.iter().map(|c| default_of(c.nullable, c.default.as_ref())).collect();
        let skip = plan.csv.as_ref().map_or(0, |csv| csv.head);
        let delimiter = match &plan.csv {
            None if plan.by_line => Some(b'\n'),
            Some(csv) if csv.is_plain() && csv.delimiter.len() == 1 => csv.delimiter.first().copied(),
            _ => None,
        };
        let all = skip == 0 && plan.selected.is_none();
        let counting = delimiter.filter(|_| keep == Keep::Nothing && all).map(LineCount::new);
        Self {
            reader: ObjectReader::new(plan.fields.iter().cloned()),
            delete_sign: schema.delete_sign(),
            fallbacks,
            batch: Batch::planned_for(schema.clone()),
            schema,
            plan,
            now_text,
            keep,
            counting,
            rest: Vec::new(),
            cell: Vec::new(),
            total: 0,
            filtered: 0,
            unselected: 0,
            force_filter,
            skip,
            errors: Vec::new(),
            failure: None,
            tablet_error: None,
            first_error: None,
            found: None,
            subcolumns: Subcolumns::default(),
        }
    }

    /// Sets the rows in which a partial update looks up its keys.
    pub(crate) fn find(&mut self, rows: &Data) {
        if let (Some(partial), Data::Unique(rows)) = (self.plan.partial.clone(), rows) {
            self.batch.stored = Some(partial.stored.clone());
            self.found = Some(Found { partial, rows: rows.clone() });
        }
    }

    /// The share of rows that may be filtered.
    pub(crate) fn max_filter_ratio(&self) -> f64 {
        self.plan.max_filter_ratio
    }

    /// Processes the next chunk of the body.
    pub(crate) fn push(&mut self, chunk: &[u8]) {
        self.batch.body_bytes += chunk.len() as u64;
        if let Some(count) = &mut self.counting {
            count.push(chunk);
            return;
        }
        if self.plan.csv.is_none() && !self.plan.by_line {
            self.rest.extend_from_slice(chunk);
            return;
        }
        if self.plan.csv.as_ref().is_some_and(|csv| !csv.is_plain()) {
            self.rest.extend_from_slice(chunk);
            self.enclosed_lines(false);
            return;
        }
        let delimiter = self.plan.csv.as_ref().map_or_else(|| b"\n".to_vec(), |csv| csv.delimiter.clone());
        let mut work = std::mem::take(&mut self.rest);
        // The buffered bytes contain no delimiter, but may end with the start of one.
        let looked_at = work.len().saturating_sub(delimiter.len());
        work.extend_from_slice(chunk);
        let mut start = 0;
        for at in memchr::memmem::find_iter(&work[looked_at..], &delimiter) {
            let at = looked_at + at;
            // Overlapping matches cannot happen: find_iter moves past each one.
            self.line(&work[start..at]);
            start = at + delimiter.len();
        }
        work.drain(..start);
        self.rest = work;
    }

    /// Processes the rest of the input at the end of the body.
    pub(crate) fn finish(&mut self) {
        if let Some(count) = &self.counting {
            self.total = count.lines + u64::from(count.unfinished);
            self.batch.counted = self.total;
            return;
        }
        if self.plan.csv.as_ref().is_some_and(|csv| !csv.is_plain()) {
            self.enclosed_lines(true);
        }
        let rest = std::mem::take(&mut self.rest);
        if self.plan.csv.is_none() && !self.plan.by_line {
            self.whole(&rest);
        } else if !rest.is_empty() {
            self.line(&rest);
        }
        self.batch.shrink();
    }

    fn filter(&mut self, reason: &str, line: &[u8]) {
        self.filtered += 1;
        if self.errors.len() < ERROR_LINES {
            // A missing partition is reported without the input line, which Doris has already discarded at that point.
            let line = if reason.starts_with(NO_PARTITION) { &[] } else { line };
            let shown = super::reply::escaped(&line[..line.len().min(1024)]);
            self.first_error.get_or_insert_with(|| format!("{reason}. Src line: {shown}"));
            self.errors.push(format!("Reason: {reason}. src line [{shown}]; "));
        }
    }

    /// Parses CSV lines whose quoted fields may contain delimiters.
    fn enclosed_lines(&mut self, whole: bool) {
        let Some(csv) = self.plan.csv.clone() else { return };
        let text = std::mem::take(&mut self.rest);
        let mut start = 0;
        while start < text.len() {
            let Some((fields, length, next)) = csv.line(&text[start..], whole) else { break };
            let line = &text[start..start + length];
            start += next;
            if self.skip > 0 {
                self.skip -= 1;
            } else if !line.is_empty() {
                self.csv_line(line, &fields);
            }
        }
        self.rest = text[start..].to_vec();
    }

    fn line(&mut self, mut line: &[u8]) {
        if self.skip > 0 {
            self.skip -= 1;
            return;
        }
        if let Some(csv) = &self.plan.csv {
            if csv.delimiter == b"\n" {
                line = line.strip_suffix(b"\r").unwrap_or(line);
            }
            if line.is_empty() {
                return;
            }
            let mut fields = Vec::with_capacity(self.plan.fields.len());
            let mut start = 0;
            for at in memchr::memmem::find_iter(line, &csv.separator) {
                fields.push(start..at);
                start = at + csv.separator.len();
            }
            fields.push(start..line.len());
            return self.csv_line(line, &fields);
        }
        if line.iter().all(u8::is_ascii_whitespace) {
            return;
        }
        if self.plan.strip_outer_array {
            return self.array(line);
        }
        self.total += 1;
        let read = self.reader.read_line(line);
        if let Err(reason) = read.and_then(|()| self.json_row(line)) {
            self.filter(&reason, line);
        }
    }

    /// A body that is one JSON value.
    fn whole(&mut self, text: &[u8]) {
        if self.plan.strip_outer_array {
            self.array(text);
        } else if !text.iter().all(u8::is_ascii_whitespace) {
            self.total += 1;
            let read = self.reader.read_line(text);
            if let Err(reason) = read.and_then(|()| self.json_row(text)) {
                self.filter(&reason, text);
            }
        }
    }

    fn array(&mut self, text: &[u8]) {
        if let Err(reason) = self.try_array(text) {
            self.total += 1;
            self.filter(&reason, text);
        }
    }

    fn try_array(&mut self, text: &[u8]) -> Result<(), String> {
        std::str::from_utf8(text).map_err(|_| parse_error("UTF8_ERROR: The input is not valid UTF-8"))?;
        let mut at = skip_ws((text, 0));
        if text.get(at) != Some(&b'[') {
            return Err("JSON data is not an array-object, `strip_outer_array` must be FALSE.".into());
        }
        at = skip_ws((text, at + 1));
        if text.get(at) == Some(&b']') {
            return Err("Empty json line".into());
        }
        loop {
            let end = self.reader.read_object(text, at)?;
            self.total += 1;
            if let Err(reason) = self.json_row(text) {
                self.filter(&reason, &text[at..end]);
            }
            at = skip_ws((text, end));
            match text.get(at) {
                Some(b',') => at = skip_ws((text, at + 1)),
                Some(b']') => return Ok(()),
                _ => return Err(parse_error("TAPE_ERROR: the array is not closed")),
            }
        }
    }

    /// Adds a row of an INSERT. `values` has one value for each source field.
    pub(crate) fn insert(&mut self, values: &[Option<&[u8]>]) {
        self.total += 1;
        if let Err(reason) = self.row(|i| values.get(i).copied()) {
            self.filter(&reason, b"");
        }
    }

    /// Adds the JSON object that was just parsed as a row.
    fn json_row(&mut self, line: &[u8]) -> Result<(), String> {
        let reader = std::mem::replace(&mut self.reader, ObjectReader::new([]));
        let made = self.row(|i| match reader.slots[i] {
            Slot::Missing => None,
            _ => Some(reader.text(line, i)),
        });
        self.reader = reader;
        made
    }

    fn csv_line(&mut self, line: &[u8], fields: &[Range<usize>]) {
        let Some(csv) = self.plan.csv.clone() else { return };
        self.total += 1;
        if std::str::from_utf8(line).is_err() {
            return self.filter("Invalid file encoding: all CSV files must be UTF-8 encoded", line);
        }
        if fields.len() != self.plan.fields.len() {
            return self.filter(&csv.mismatch(self.plan.fields.len(), fields.len()), line);
        }
        let mut cells: Vec<Option<Cow<'_, [u8]>>> = Vec::with_capacity(fields.len());
        for (i, field) in fields.iter().enumerate() {
            let mut field = &line[field.clone()];
            if i == 0 && self.total == 1 {
                field = field.strip_prefix(b"\xef\xbb\xbf").unwrap_or(field);
            }
            cells.push(csv.value(field));
        }
        if let Err(reason) = self.row(|i| Some(cells[i].as_deref())) {
            self.filter(&reason, line);
        }
    }

    /// Writes a row. `field` returns an input field by index: `None` if it is absent, `Some(None)` if it is NULL.
    fn row<'a>(&mut self, field: impl Fn(usize) -> Option<Option<&'a [u8]>>) -> Result<(), String> {
        if self.filtered < self.force_filter {
            return Err("filtered by knob F24".into());
        }
        if let Some(selected) = &self.plan.selected
            && selected.holds(&|i| field(i).flatten()) != Some(true)
        {
            self.unselected += 1;
            return Ok(());
        }
        let skipped =
            self.plan.is_flexible.then(|| skipped_columns(&self.schema, |i| field(i).is_none())).transpose()?;
        if let (Some(skipped), Some(found)) = (&skipped, &mut self.found) {
            found.partial.stored = skipped.clone();
            self.plan.partial = Some(found.partial.clone());
        }
        let mut made = self.values(field);
        if made.is_ok() && !self.schema.has_partition_for(self.batch.unfinished()) {
            made = Err(no_partition(&self.schema, self.batch.unfinished()));
        }
        if let (Ok(mark), Some(found)) = (&made, &self.found) {
            let mut key = Vec::new();
            self.schema.key_of(self.batch.unfinished(), &mut key);
            match found.check(&self.schema, (&key, self.batch.unfinished()), mark.deleted) {
                Ok(()) => {}
                Err(NewKey::Filtered(reason)) => made = Err(reason),
                Err(NewKey::Failed(message)) => drop(self.tablet_error.get_or_insert(message)),
            }
        }
        match made {
            Ok(_) if self.keep == Keep::Nothing => {
                self.batch.counted += 1;
                self.batch.drop_row();
            }
            Ok(mark) if self.schema.model == Model::Unique => {
                let schema = &self.schema;
                self.batch.stored_by_row.extend(skipped);
                self.batch.end_keyed_row(mark, |row, out| schema.key_of(row, out));
            }
            Ok(_) => self.batch.end_row(),
            Err(_) => self.batch.drop_row(),
        }
        made.map(|_| ())
    }

    fn values<'a>(&mut self, field: impl Fn(usize) -> Option<Option<&'a [u8]>>) -> Result<Mark, String> {
        let mut mark = Mark::default();
        let schema = &self.schema;
        let out = self.batch.row_buffer();
        for (c, column) in schema.columns.iter().enumerate() {
            let mut source = &self.plan.sources[c];
            let computed;
            let mut given = None;
            if let Source::Field(i) = source {
                given = field(*i);
                if given.is_none() {
                    let fallback =
                        self.fallbacks[c].as_ref().or_else(|| self.plan.is_flexible.then_some(&Source::Constant(None)));
                    source = fallback.ok_or_else(|| null_refused(&column.name, &column.ty))?;
                }
            }
            let value: Option<&[u8]> = match (given, source) {
                (Some(v), _) => v,
                (None, Source::Constant(v)) => v.as_ref().map(|v| v.as_bytes()),
                (None, Source::Now) => Some(self.now_text.as_bytes()),
                (None, Source::Computed(expr)) => {
                    computed = expr.value(&|i| field(i).flatten());
                    computed.as_deref()
                }
                (None, Source::Field(_)) => None,
            };
            let mut value = match value {
                None => None,
                Some(v) if column.ty == ColType::Variant => {
                    self.cell = self.subcolumns.add(column, v);
                    Some(self.cell.as_slice())
                }
                Some(v) => {
                    self.cell.clear();
                    let max = self.plan.string_limit;
                    let is_too_long = column.ty == ColType::String && v.len() > max;
                    match if is_too_long { Err(Reject::TooLong { max }) } else { column.ty.cast(v, &mut self.cell) } {
                        Ok(()) => Some(self.cell.as_slice()),
                        Err(Reject::TooLong { max }) if self.plan.strict => {
                            return Err(too_long(&column.name, v, max));
                        }
                        Err(Reject::TooLong { max }) => {
                            self.cell.clear();
                            let text = std::str::from_utf8(v).unwrap_or("");
                            let end = (0..=max).rev().find(|n| text.is_char_boundary(*n)).unwrap_or(0);
                            self.cell.extend_from_slice(&text.as_bytes()[..end]);
                            Some(self.cell.as_slice())
                        }
                        Err(Reject::Cast) if self.plan.strict || !column.nullable => {
                            return Err(cast_refused(&column.name, v)
                                .replace("{}", if self.plan.strict { "true" } else { "false" }));
                        }
                        Err(Reject::Cast) => None,
                    }
                }
            };
            let stored = self.plan.partial.as_ref().is_some_and(|p| p.stored[c]);
            if value.is_none() && !column.nullable && !stored {
                if Some(c) == self.delete_sign {
                    value = Some(b"0");
                } else {
                    return Err(null_refused(&column.name, &column.ty));
                }
            }
            let summed = value.filter(|v| self.keep == Keep::Sums && v.len() > SHORT && !column.key).map(sum);
            value = summed.as_ref().map_or(value, |sum| Some(sum.as_bytes()));
            if Some(c) == self.delete_sign {
                mark.deleted = value.is_some_and(|v| v != b"0");
            }
            if Some(c) == schema.sequence {
                mark.sequence = value.map_or(i64::MIN, |v| column.ty.sequence_value(v));
            }
            put_value(out, value);
        }
        Ok(mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_wherever_the_body_is_cut() {
        for (body, lines) in [("", 0), ("a", 1), ("a\n", 1), ("\n\n\na\n\n\nb\nc", 3), ("\n", 0), ("ab\n\ncd\n\n", 2)] {
            for cut in 0..=body.len() {
                let mut count = LineCount::new(b'\n');
                count.push(&body.as_bytes()[..cut]);
                count.push(&body.as_bytes()[cut..]);
                assert_eq!(count.lines + u64::from(count.unfinished), lines, "{body:?} cut at {cut}");
            }
        }
    }
}
