//! Encodes one row for Stream Load, as a JSON line (`format: json`, `read_json_by_line: true`) or as a CSV row.

mod origin;

pub(super) use origin::write_meta_csv;

use core::ops::Range;
use std::sync::Arc;

use millstream_binlog::internal::{push_signed, push_unsigned};
use millstream_binlog::{ColumnValue, TableSchema};

use self::origin::{Origin, is_origin, write_meta};
use super::auto::{ABSENT, ToJson, put_placeholders};
use super::bad_value::BadValue;
use super::bad_value_reason;
use super::csv;
use super::label::Label;
use super::{EncodeError, EncodeOptions, Fault, Format, Op, Quoting, RowMeta, ValuePlan, ValueRules, push_json_string};
use crate::merged::SHARD;
use crate::table::{Meta, Mode, Source, TargetTable, quote_name};
use crate::verify::is_hashed;

/// The maximum capacity of the conversion buffer that is kept between rows.
const SCRATCH: usize = 64 << 10;

/// The number of key values that are kept while the other columns are written. Further ones are decoded again.
const KEPT_KEY_VALUES: usize = 16;

type Values<'a> = Vec<(usize, ColumnValue<'a>)>;

#[cold]
fn find_value<'a>(
    values: &(impl Iterator<Item = (usize, ColumnValue<'a>)> + Clone),
    ordinal: usize,
) -> Option<ColumnValue<'a>> {
    values.clone().find(|(at, _)| *at == ordinal).map(|(_, value)| value)
}

/// The location of a line's encoded key in the buffer, including the column names in JSON. Two lines of one target have
/// the same key if and only if these bytes are equal. The span is empty for append targets, whose rows are never
/// deduplicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeySpan {
    /// First byte.
    pub start: usize,
    /// One past the last byte.
    pub end: usize,
}

/// Which columns a line for an upsert target contains.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a batch must handle both")]
pub enum Extent {
    /// All columns. A delete always counts as a full row.
    Whole,
    /// The key and the non-key columns with these ordinals, in ascending order. The other columns keep their values.
    Some(Box<[usize]>),
}

impl KeySpan {
    /// As a range of the buffer.
    #[must_use]
    pub const fn range(self) -> Range<usize> {
        self.start..self.end
    }
}

#[derive(Clone, Debug)]
pub(super) struct ColumnPlan {
    pub(super) label: Label,
    pub(super) value: ValuePlan,
    /// Whether the column is included in the hash that `verify` keeps for an appended row.
    pub(super) hashed: bool,
    /// The column's position in the key, if key columns are written separately.
    key_part: Option<usize>,
    /// A value that Doris cannot store becomes NULL.
    replaces_bad_values: bool,
    /// Whether this is the last column of a key that is a prefix of the row.
    ends_key: bool,
}

/// Encodes the rows of one source table as lines for one target. It does not allocate per row, except to grow `out`.
/// Clones share the precomputed plan for the table, so give each thread its own clone.
#[derive(Debug)]
pub struct RowEncoder {
    pub(super) plan: Arc<RowPlan>,
    scratch: Scratch,
    /// For an append target, the cached binlog metadata of the last row.
    origin: Origin,
}

/// The encoder's mutable per-row state.
#[derive(Debug, Default)]
struct Scratch {
    /// The buffer for text conversions.
    text: Vec<u8>,
    /// Whether the row contains placeholder bytes for data that CSV cannot represent. `None` if placeholders are not
    /// allowed.
    placeholders: Option<bool>,
}

impl Scratch {
    /// Frees the buffer if a large value has grown it, because there may be thousands of encoders.
    fn rest(&mut self) {
        if self.text.capacity() > SCRATCH {
            self.text = Vec::new();
        }
    }

    /// Records that the row needs placeholder bytes for data that CSV cannot represent. Returns `fault` if they are not
    /// allowed.
    fn need_placeholders(&mut self, fault: Fault) -> Result<(), Fault> {
        self.placeholders.as_mut().map(|has| *has = true).ok_or(fault)
    }

    /// Recovers from a field that CSV cannot represent by inserting placeholders, if they are allowed.
    #[cold]
    fn use_placeholders(&mut self, fault: Fault, out: &mut [u8], start: usize) -> Result<(), Fault> {
        if fault != Fault::NotCsv {
            return Err(fault);
        }
        put_placeholders(out.get_mut(start..).unwrap_or_default());
        self.need_placeholders(fault)
    }
}

impl Clone for RowEncoder {
    fn clone(&self) -> Self {
        Self { plan: Arc::clone(&self.plan), scratch: Scratch::default(), origin: Origin::default() }
    }
}

/// How the rows of one table are written for one target.
#[derive(Clone, Debug)]
pub(super) struct RowPlan {
    table: String,
    names: Vec<String>,
    /// The source's key, for error messages.
    pub(super) key: Vec<usize>,
    /// Indexed by source ordinal.
    pub(super) columns: Vec<ColumnPlan>,
    pub(super) mode: Mode,
    /// For an upsert target, the number of key columns if they are a prefix of the source's columns. Otherwise the key
    /// columns are buffered and written last.
    key_prefix: Option<usize>,
    /// `,"__DORIS_DELETE_SIGN__":` and `,"_ms_seq":`, or what a staging table calls them.
    delete_label: Label,
    sequence_label: Label,
    /// For an append target, the JSON names of the per-row metadata columns, and of those in [`Origin`].
    change_labels: Vec<(Meta, Label)>,
    pub(super) origin_labels: Vec<(Meta, Label)>,
    pub(super) csv: bool,
    /// The encoded `_ms_shard` field that is added to every row, with its separator. Empty unless the target is a
    /// merged table.
    shard_field: Box<[u8]>,
    /// The CSV-to-JSON converter, if the format is chosen automatically for each load.
    pub(super) to_json: Option<ToJson>,
    /// The size of a line without its values, in bytes.
    frame: usize,
    pub(super) rules: ValueRules,
}

/// An estimate of how many bytes a value grows by when it is converted to text.
const TEXT_OVERHEAD: usize = 8;
/// An estimate of the size of a change's metadata (GTID, file, time and numbers), in bytes.
const METADATA_BYTES: usize = 130;

/// Everything that determines how a [`RowEncoder`] writes rows.
#[derive(Clone, Debug, Default)]
pub struct RowEncoding {
    /// The options that all tables share.
    pub options: EncodeOptions,
    /// The table's own rules. They must have [retyped](ValueRules::retype) the target.
    pub rules: ValueRules,
    /// Whether the format is automatic, whatever `options.format` says. A [`Batch`](crate::Batch) then produces CSV, or
    /// JSON if the load has a row that CSV cannot represent. [`Format::of`] detects which one was produced. Both use
    /// the same `columns` header. Outside a batch, the encoder writes CSV.
    pub auto: bool,
}

impl RowEncoding {
    /// The automatic format, without rules.
    #[must_use]
    pub fn auto(options: &EncodeOptions) -> Self {
        Self { auto: true, ..options.into() }
    }
}

impl From<&EncodeOptions> for RowEncoding {
    fn from(options: &EncodeOptions) -> Self {
        Self { options: *options, ..Self::default() }
    }
}

impl RowEncoder {
    /// Creates an encoder from `schema` to `target`. [`TargetTable::plan`] must have built `target` from the same
    /// schema. For `encoding`, pass a reference to [`EncodeOptions`].
    #[must_use]
    pub fn new(schema: &TableSchema, target: &TargetTable, encoding: impl Into<RowEncoding>) -> Self {
        let RowEncoding { options, rules, auto } = encoding.into();
        if !auto {
            return Self::of(RowPlan::new(schema, target, &options, rules));
        }

        let plan = RowPlan::new(schema, target, &EncodeOptions { format: Format::Csv, ..options }, rules);
        Self::of(RowPlan { to_json: Some(ToJson::new(plan.csv_fields(target))), ..plan })
    }

    /// Whether the encoder would replace `value` with NULL, because Doris cannot store it in the column with this
    /// ordinal.
    pub(crate) fn replaces(&self, ordinal: usize, value: ColumnValue<'_>) -> bool {
        self.plan.bad_value(ordinal, value).is_some()
    }

    pub(crate) fn ordinal_of(&self, column: &str) -> Option<usize> {
        self.plan.names.iter().position(|name| name == column)
    }

    /// Whether the encoder's target is an upsert or an append target.
    #[must_use]
    pub fn mode(&self) -> Mode {
        self.plan.mode
    }

    pub(super) fn of(plan: RowPlan) -> Self {
        Self { plan: Arc::new(plan), scratch: Scratch::default(), origin: Origin::default() }
    }

    /// A generous estimate of the encoded size of `rows` rows whose images total `bytes` bytes.
    pub(crate) fn estimated_size(&self, rows: usize, bytes: usize) -> usize {
        rows.saturating_mul(self.plan.frame).saturating_add(bytes)
    }

    /// Runs `encode` for a row that will be buffered in a batch. Sets `to_json` if CSV cannot represent the row.
    #[inline]
    pub(crate) fn buffered<T>(&mut self, to_json: &mut Option<ToJson>, encode: impl FnOnce(&mut Self) -> T) -> T {
        self.scratch.placeholders = self.plan.to_json.as_ref().map(|_| false);
        let encoded = encode(self);
        if self.scratch.placeholders.take() == Some(true) && to_json.is_none() {
            to_json.clone_from(&self.plan.to_json);
        }
        encoded
    }

    /// The error for a partial update of a deleted row.
    #[cold]
    pub(crate) fn deleted<'a>(&self, values: impl Iterator<Item = (usize, ColumnValue<'a>)>) -> EncodeError {
        EncodeError::new(&self.plan.table, "", self.plan.key_text(values), Fault::Deleted)
    }

    /// Encodes one row and appends the line to `out`. `values` must yield (ordinal, value) for every column, in ordinal
    /// order.
    ///
    /// For an upsert target, [`Op::Delete`] sets the delete sign. The other columns are still written, because Doris
    /// fills a missing column with its default and rejects the row if there is no default. For an append target, the
    /// change metadata columns come first.
    ///
    /// # Errors
    /// Fails if a value cannot be represented without loss. `out` is unchanged after an error. `values` is cloned so
    /// that the error can include the row's key.
    pub fn encode<'a>(
        &mut self,
        values: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>,
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
    ) -> Result<KeySpan, EncodeError> {
        let values = values.into_iter();
        let start = out.len();
        let written = match self.plan.mode {
            Mode::Upsert => self.plan.upsert(&values, meta, out, &mut self.scratch),
            Mode::Append => {
                let origin = self.origin.of(&self.plan, meta, &mut self.scratch);
                origin.and_then(|origin| self.plan.append(&values, meta, origin, out, &mut self.scratch))
            }
        };
        self.scratch.rest();
        written.or_else(|failure| {
            out.truncate(start);
            let values = self.plan.recover(&Vec::from_iter(values), meta, failure)?;
            self.encode(values.iter().copied(), meta, out)
        })
    }

    /// Like [`encode`](Self::encode), but also accepts partial rows. For an upsert target, a row with the key and some
    /// other columns updates only those columns. A delete needs only the key. Its missing columns are filled with valid
    /// dummy values, which are never visible.
    ///
    /// # Errors
    /// Same as [`encode`](Self::encode). Also fails if a key column is missing, or if a row for an append target is
    /// partial.
    pub fn encode_present<'a>(
        &mut self,
        values: impl IntoIterator<Item = (usize, ColumnValue<'a>), IntoIter: Clone>,
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(KeySpan, Extent), EncodeError> {
        let values = values.into_iter();
        if !self.plan.mode.has_unique_key() {
            return self.encode(values, meta, out).map(|span| (span, Extent::Whole));
        }
        let start = out.len();
        let written = match self.plan.upsert(&values, meta, out, &mut self.scratch) {
            // CSV cannot omit a column, except with a placeholder.
            Err((_, Fault::Absent)) if !self.plan.csv || self.scratch.placeholders.is_some() => {
                out.truncate(start);
                let present: Vec<(usize, ColumnValue<'a>)> = values.clone().collect();
                let write = if self.plan.csv { RowPlan::partial_csv } else { RowPlan::partial_json };
                write(&self.plan, &present, meta, out, &mut self.scratch)
            }
            written => written.map(|span| (span, Extent::Whole)),
        };
        self.scratch.rest();
        written.or_else(|failure| {
            out.truncate(start);
            let values = self.plan.recover(&Vec::from_iter(values), meta, failure)?;
            self.encode_present(values.iter().copied(), meta, out)
        })
    }

    /// Builds the same JSON line as [`encode`](Self::encode) from (ordinal, CSV field) pairs in line order.
    #[inline(never)]
    pub(super) fn encode_fields<'f>(
        &mut self,
        fields: impl Iterator<Item = (usize, &'f [u8])>,
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
    ) -> KeySpan {
        // This can fail only for CSV.
        self.begin_line(meta, out).ok();
        let plan = &*self.plan;
        let start = out.len();
        let key = if plan.mode.has_unique_key() { plan.key.as_slice() } else { &[] };
        let mut span = KeySpan { start, end: start };
        let mut follows = plan.mode.is_history();
        for (ordinal, column, field) in fields.filter_map(|(at, field)| Some((at, plan.columns.get(at)?, field))) {
            if key.first() == Some(&ordinal) {
                span.start = out.len().wrapping_add(follows.into());
            }
            column.label.push_separated(out, core::mem::replace(&mut follows, true));
            column.value.write_field(out, field);
            if key.last() == Some(&ordinal) {
                span.end = out.len();
            }
        }
        plan.end_line(meta, out);
        span
    }

    /// Appends the part of a line that precedes the source columns.
    pub(super) fn begin_line(&mut self, meta: &RowMeta<'_>, out: &mut Vec<u8>) -> Result<(), (usize, Fault)> {
        match self.plan.mode {
            Mode::Upsert => self.plan.begin_upserted(meta, out),
            Mode::Append => self.plan.begin_appended(meta, self.origin.of(&self.plan, meta, &mut self.scratch)?, out),
        }
        Ok(())
    }

    /// The `columns` header for this encoder's loads. For CSV, it lists the fields in the order they are written. For
    /// JSON the order does not matter, and the table's order is used.
    #[must_use]
    pub fn columns_header(&self, target: &TargetTable) -> String {
        self.plan.columns_header(target)
    }
}

#[doc(hidden)]
impl RowEncoder {
    /// The table's settings for converting values.
    #[must_use]
    pub fn rules(&self) -> &ValueRules {
        &self.plan.rules
    }

    /// The field names in CSV order, regardless of the encoder's format. `verify` hashes the fields in this order.
    #[must_use]
    pub fn csv_fields<'t>(&'t self, target: &'t TargetTable) -> Vec<&'t str> {
        self.plan.csv_fields(target)
    }
}

impl RowPlan {
    fn new(schema: &TableSchema, target: &TargetTable, options: &EncodeOptions, rules: ValueRules) -> Self {
        let upsert = target.mode.has_unique_key();
        let key_is_prefix = schema.key.iter().copied().eq(0..schema.key.len());
        let key_prefix = (upsert && key_is_prefix).then_some(schema.key.len());
        let columns = schema.columns.iter().enumerate().map(|(ordinal, column)| {
            let planned = target.columns.iter().find(|target| target.source == Source::Column(ordinal));
            let doris_type = planned.map(|target| target.doris_type);
            let replaces_bad_values = !schema.key.contains(&ordinal)
                && rules.bad_values.as_ref().is_some_and(|recorder| !recorder.is_required(&column.name));
            let nullable = replaces_bad_values || planned.is_none_or(|target| target.nullable);
            let apart = upsert && key_prefix.is_none();
            ColumnPlan {
                label: Label::new(&column.name),
                value: ValuePlan::new(column, doris_type, nullable, Quoting::Wide, options).with_rules(
                    &rules,
                    column,
                    doris_type,
                    schema.key.contains(&ordinal),
                ),
                hashed: doris_type.is_some_and(is_hashed),
                replaces_bad_values,
                ends_key: key_prefix == Some(ordinal.saturating_add(1)),
                key_part: if apart { schema.key.iter().position(|key| *key == ordinal) } else { None },
            }
        });
        let meta = target.columns.iter().filter_map(|column| match column.source {
            Source::Meta(meta) => Some((meta, Label::new(&column.name))),
            Source::Column(_) => None,
        });
        let (origin_labels, change_labels) = meta.partition(|(meta, _)| is_origin(*meta));
        let [delete_label, sequence_label] = target.hidden_names().map(Label::new);
        let plan = Self {
            table: format!("{}.{}", schema.database, schema.table),
            names: schema.columns.iter().map(|column| column.name.clone()).collect(),
            key: schema.key.clone(),
            columns: columns.collect(),
            mode: target.mode,
            key_prefix,
            delete_label,
            sequence_label,
            change_labels,
            origin_labels,
            shard_field: rules
                .shard
                .as_deref()
                .map(|shard| shard_field(shard, target.mode, options.format))
                .unwrap_or_default(),
            csv: options.format == Format::Csv,
            to_json: None,
            frame: 0,
            rules,
        };
        Self { frame: plan.frame(), ..plan }
    }

    fn frame(&self) -> usize {
        let own = self.change_labels.iter().chain(&self.origin_labels).map(|(_, label)| label.len());
        let labels = self.columns.iter().map(|column| column.label.len()).chain(own);
        let labels = labels.chain([self.delete_label.len(), self.sequence_label.len()]).fold(0, usize::saturating_add);
        let values = self.columns.len().saturating_mul(TEXT_OVERHEAD).saturating_add(self.shard_field.len());
        values.saturating_add(if self.csv { 0 } else { labels }).saturating_add(if self.mode.is_history() {
            METADATA_BYTES
        } else {
            0
        })
    }

    /// Builds the error for one column of the row `values`.
    #[cold]
    pub(super) fn error<'a>(
        &self,
        ordinal: usize,
        values: impl Iterator<Item = (usize, ColumnValue<'a>)>,
        fault: Fault,
    ) -> EncodeError {
        let column = self.names.get(ordinal).map_or("", String::as_str);
        EncodeError::new(&self.table, column, self.key_text(values), fault)
    }

    fn bad_value(&self, ordinal: usize, value: ColumnValue<'_>) -> Option<&'static str> {
        bad_value_reason::reason(&self.columns.get(ordinal).filter(|column| column.replaces_bad_values)?.value, value)
    }

    /// Returns a copy of the row with NULL in place of each value that Doris cannot store, and reports those values to
    /// the recorder. Returns `None` if there are none.
    pub(super) fn without_bad_values<'a>(
        &self,
        values: &[(usize, ColumnValue<'a>)],
        meta: &RowMeta<'_>,
    ) -> Result<Option<Values<'a>>, EncodeError> {
        let Some(recorder) = &self.rules.bad_values else { return Ok(None) };
        let mut row = values.to_vec();
        let mut key = None;
        for (ordinal, value) in &mut row {
            let Some((reason, column)) = self.bad_value(*ordinal, *value).zip(self.names.get(*ordinal)) else {
                continue;
            };
            let key = key.get_or_insert_with(|| self.key_text(values.iter().copied()));
            let is_stored = !self.mode.has_unique_key() || meta.op != Op::Delete;
            if is_stored
                && !recorder.record(BadValue { column, key, reason, meta, digest: super::bad_value::digest(*value) })
            {
                return Err(self.error(*ordinal, values.iter().copied(), Fault::TooManyBadValues));
            }
            *value = ColumnValue::Null;
        }
        Ok(key.map(|_| row))
    }

    /// After an encoding failure, returns the row with its unstorable values replaced by NULL. Returns the original
    /// error if no value can be replaced.
    #[cold]
    fn recover<'a>(
        &self,
        values: &[(usize, ColumnValue<'a>)],
        meta: &RowMeta<'_>,
        (ordinal, fault): (usize, Fault),
    ) -> Result<Values<'a>, EncodeError> {
        self.without_bad_values(values, meta)?.ok_or_else(|| self.error(ordinal, values.iter().copied(), fault))
    }

    /// Encodes a partial row as JSON: first the key, then the other columns that are present.
    fn partial_json(
        &self,
        present: &[(usize, ColumnValue<'_>)],
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
        scratch: &mut Scratch,
    ) -> Result<(KeySpan, Extent), (usize, Fault)> {
        let delete = meta.op == Op::Delete;
        let value_of = |ordinal: usize| present.iter().find(|(i, _)| *i == ordinal).map(|(_, value)| *value);
        self.begin_upserted(meta, out);
        let start = out.len();
        for (part, &ordinal) in self.key.iter().enumerate() {
            let (Some(plan), Some(value)) = (self.columns.get(ordinal), value_of(ordinal)) else {
                return Err((ordinal, Fault::Absent));
            };
            plan.label.push_separated(out, part > 0);
            plan.value.write(out, &mut scratch.text, value).map_err(|fault| (ordinal, fault))?;
        }
        let span = KeySpan { start, end: out.len() };
        let mut columns = Vec::new();
        for (ordinal, plan) in self.columns.iter().enumerate().filter(|(i, _)| !self.key.contains(i)) {
            let value = value_of(ordinal);
            if value.is_none() && !delete {
                continue;
            }
            columns.push(ordinal);
            plan.label.push(out);
            match value {
                Some(value) => plan.value.write(out, &mut scratch.text, value).map_err(|fault| (ordinal, fault))?,
                None => plan.value.write_dummy::<false>(out),
            }
        }
        self.hidden(meta, out);
        Ok((span, if delete { Extent::Whole } else { Extent::Some(columns.into()) }))
    }

    /// Encodes a partial row as CSV, with a placeholder for each missing column.
    fn partial_csv(
        &self,
        present: &[(usize, ColumnValue<'_>)],
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
        scratch: &mut Scratch,
    ) -> Result<(KeySpan, Extent), (usize, Fault)> {
        let delete = meta.op == Op::Delete;
        self.begin_upserted(meta, out);
        let mut span = KeySpan { start: 0, end: 0 };
        let mut columns = Vec::new();
        for (ordinal, plan) in self.csv_order().filter_map(|ordinal| Some((ordinal, self.columns.get(ordinal)?))) {
            let is_key = self.key.contains(&ordinal);
            if self.key.first() == Some(&ordinal) {
                span.start = out.len();
            }
            match present.iter().find(|(i, _)| *i == ordinal) {
                Some((_, value)) => {
                    self.field(plan, out, scratch, *value, true).map_err(|fault| (ordinal, fault))?;
                    if is_key {
                        span.end = out.len();
                    } else {
                        columns.push(ordinal);
                    }
                }
                None if is_key => return Err((ordinal, Fault::Absent)),
                None if delete => {
                    out.push(csv::COLUMN);
                    plan.value.write_dummy::<true>(out);
                }
                None => out.extend_from_slice(&[csv::COLUMN, ABSENT]),
            }
        }
        end_csv(meta, out);
        if delete {
            return Ok((span, Extent::Whole));
        }
        scratch.need_placeholders(Fault::Absent).map_err(|fault| (0, fault))?;
        Ok((span, Extent::Some(columns.into())))
    }

    /// Appends the delete sign, the sequence number and the line terminator.
    fn hidden(&self, meta: &RowMeta<'_>, out: &mut Vec<u8>) {
        self.delete_label.push(out);
        out.push(if meta.op == Op::Delete { b'1' } else { b'0' });
        self.sequence_label.push(out);
        push_signed(out, meta.seq);
        out.extend_from_slice(b"}\n");
    }

    /// Encodes a full upsert row. `values` is borrowed because the iterator is large and costly to copy.
    fn upsert<'a>(
        &self,
        values: &(impl Iterator<Item = (usize, ColumnValue<'a>)> + Clone),
        meta: &RowMeta<'_>,
        out: &mut Vec<u8>,
        scratch: &mut Scratch,
    ) -> Result<KeySpan, (usize, Fault)> {
        self.begin_upserted(meta, out);
        let start = out.len();
        let mut span = KeySpan { start, end: start };
        let mut apart = None;
        self.each(
            values,
            #[cfg_attr(not(debug_assertions), inline(always))]
            |plan, value| {
                if let Some(part) = plan.key_part {
                    if let Some(slot) = apart.get_or_insert([ColumnValue::Null; KEPT_KEY_VALUES]).get_mut(part) {
                        *slot = value;
                    }
                } else {
                    self.field(plan, out, scratch, value, out.len() > start)?;
                }
                if plan.ends_key {
                    span.end = out.len();
                }
                Ok(())
            },
        )?;
        if self.key_prefix.is_none() {
            if !self.csv && out.len() > start {
                out.push(b',');
            }
            span.start = out.len();
            for (part, &ordinal) in self.key.iter().enumerate() {
                let kept = apart.as_ref().and_then(|apart| apart.get(part)).copied();
                let value = kept.or_else(|| find_value(values, ordinal)).ok_or((ordinal, Fault::Absent))?;
                let Some(plan) = self.columns.get(ordinal) else { continue };
                self.field(plan, out, scratch, value, part > 0).map_err(|fault| (ordinal, fault))?;
            }
            span.end = out.len();
        }
        self.end_line(meta, out);
        Ok(span)
    }

    fn append<'a>(
        &self,
        values: &(impl Iterator<Item = (usize, ColumnValue<'a>)> + Clone),
        meta: &RowMeta<'_>,
        origin: &[u8],
        out: &mut Vec<u8>,
        scratch: &mut Scratch,
    ) -> Result<KeySpan, (usize, Fault)> {
        self.begin_appended(meta, origin, out);
        self.each(
            values,
            #[cfg_attr(not(debug_assertions), inline(always))]
            |plan, value| self.field(plan, out, scratch, value, true),
        )?;
        self.end_line(meta, out);
        Ok(KeySpan { start: out.len(), end: out.len() })
    }

    #[inline]
    fn begin_upserted(&self, meta: &RowMeta<'_>, out: &mut Vec<u8>) {
        let delete = if meta.op == Op::Delete { b'1' } else { b'0' };
        out.push(if self.csv { delete } else { b'{' });
        if !self.shard_field.is_empty() {
            out.extend_from_slice(&self.shard_field);
        }
    }

    #[inline]
    pub(super) fn end_line(&self, meta: &RowMeta<'_>, out: &mut Vec<u8>) {
        match self.mode {
            _ if self.csv => end_csv(meta, out),
            Mode::Upsert => self.hidden(meta, out),
            Mode::Append => out.extend_from_slice(b"}\n"),
        }
    }

    /// Appends the metadata columns of an append target.
    fn begin_appended(&self, meta: &RowMeta<'_>, origin: &[u8], out: &mut Vec<u8>) {
        if self.csv {
            // The operation letter is the first field, and the sequence number is the last.
            let mut letter = [0; 4];
            out.extend_from_slice(meta.op.letter().encode_utf8(&mut letter).as_bytes());
            out.extend_from_slice(origin);
            out.push(csv::COLUMN);
            push_unsigned(out, meta.row.into());
            return;
        }
        out.push(b'{');
        for (i, (which, label)) in self.change_labels.iter().enumerate() {
            label.push_separated(out, i > 0);
            write_meta(out, *which, meta, &self.rules.zone);
        }
        out.extend_from_slice(origin);
    }

    /// Calls `write` for each column. Fails at the first error or missing column.
    #[inline]
    fn each<'a>(
        &self,
        values: &(impl Iterator<Item = (usize, ColumnValue<'a>)> + Clone),
        mut write: impl FnMut(&ColumnPlan, ColumnValue<'a>) -> Result<(), Fault>,
    ) -> Result<(), (usize, Fault)> {
        let mut plans = self.columns.iter();
        let mut failed = None;
        // `fold` iterates over a row twice as fast as a `for` loop, and inlining the closures makes encoding a number a
        // third cheaper. After an error, no ordinal matches `next`, so no further column is written.
        let count = values.clone().fold(
            0_usize,
            #[cfg_attr(not(debug_assertions), inline(always))]
            |next, (ordinal, value)| {
                let fault = match plans.next() {
                    Some(plan) if ordinal == next => match write(plan, value) {
                        Ok(()) => return next.wrapping_add(1),
                        Err(fault) => fault,
                    },
                    _ => Fault::Absent,
                };
                failed.get_or_insert((next, fault));
                usize::MAX
            },
        );
        if count == self.columns.len() { Ok(()) } else { Err(failed.unwrap_or((count, Fault::Absent))) }
    }

    /// Appends one column with its leading separator.
    #[inline(always)]
    fn field(
        &self,
        plan: &ColumnPlan,
        out: &mut Vec<u8>,
        scratch: &mut Scratch,
        value: ColumnValue<'_>,
        behind_another: bool,
    ) -> Result<(), Fault> {
        if self.csv {
            out.push(csv::COLUMN);
            let start = out.len();
            let Err(fault) = plan.value.write_csv(out, &mut scratch.text, value) else { return Ok(()) };
            return scratch.use_placeholders(fault, out, start);
        }
        plan.label.push_separated(out, behind_another);
        plan.value.write(out, &mut scratch.text, value)
    }

    fn columns_header(&self, target: &TargetTable) -> String {
        if !self.csv {
            return target.columns_header();
        }
        self.csv_fields(target).into_iter().map(quote_name).collect::<Vec<_>>().join(",")
    }

    /// The source's columns in the order of a row of CSV.
    pub(super) fn csv_order(&self) -> impl Iterator<Item = usize> {
        let apart = |ordinal: &usize| self.columns.get(*ordinal).is_some_and(|plan| plan.key_part.is_some());
        (0..self.names.len()).filter(move |ordinal| !apart(ordinal)).chain(self.key.iter().copied().filter(apart))
    }

    /// The names of all fields of a row of CSV.
    fn csv_fields<'t>(&'t self, target: &'t TargetTable) -> Vec<&'t str> {
        let columns = self.csv_order().filter_map(|ordinal| self.names.get(ordinal).map(String::as_str));
        let of_meta = |wanted: fn(Meta) -> bool| {
            let found = target.columns.iter().filter(move |c| matches!(c.source, Source::Meta(meta) if wanted(meta)));
            found.map(|c| c.name.as_str())
        };
        let shard = self.rules.shard.as_ref().map(|_| SHARD);
        match self.mode {
            Mode::Upsert => {
                let [delete, sequence] = target.hidden_names();
                [delete].into_iter().chain(shard).chain(columns).chain([sequence]).collect()
            }
            Mode::Append => {
                let op = of_meta(|meta| meta == Meta::Op);
                let row = of_meta(|meta| meta == Meta::Row);
                let seq = of_meta(|meta| meta == Meta::Seq);
                op.chain(shard).chain(of_meta(is_origin)).chain(row).chain(columns).chain(seq).collect()
            }
        }
    }

    /// The row's key for an error message.
    #[cold]
    fn key_text<'a>(&self, values: impl Iterator<Item = (usize, ColumnValue<'a>)>) -> String {
        key_text(&self.key, &self.names, |ordinal| self.columns.get(ordinal).map(|plan| &plan.value), values)
    }
}

/// Encodes the shard field. In CSV it is the second field. In JSON it comes first for an upsert target, and after the
/// metadata fields for an append target.
fn shard_field(shard: &str, mode: Mode, format: Format) -> Box<[u8]> {
    if format == Format::Csv {
        return [&[csv::COLUMN], shard.as_bytes()].concat().into();
    }
    let mut field = Vec::new();
    Label::new(SHARD).push_separated(&mut field, mode.is_history());
    push_json_string(&mut field, shard);
    field.extend((mode.holds_current_rows()).then_some(b','));
    field.into()
}

/// Appends the sequence number and the CSV row terminator.
fn end_csv(meta: &RowMeta<'_>, out: &mut Vec<u8>) {
    out.push(csv::COLUMN);
    push_signed(out, meta.seq);
    out.push(csv::LINE);
}

/// Formats the key columns as `name=value, …`. A value that cannot be encoded is quoted as the source prints it.
#[cold]
pub(crate) fn key_text<'a, 'p>(
    key: &[usize],
    names: &[String],
    plan: impl Fn(usize) -> Option<&'p ValuePlan>,
    values: impl Iterator<Item = (usize, ColumnValue<'a>)>,
) -> String {
    let mut parts: Vec<(usize, String)> = Vec::new();
    for (ordinal, value) in values {
        let Some(part) = key.iter().position(|key| *key == ordinal) else { continue };
        let mut text = Vec::new();
        let written = plan(ordinal).is_some_and(|plan| plan.write(&mut text, &mut Vec::new(), value).is_ok());
        let text = match value {
            _ if written => String::from_utf8_lossy(&text).into_owned(),
            ColumnValue::Null => "NULL".to_owned(),
            _ => format!("{:?}", value.to_string()),
        };
        parts.push((part, format!("{}={text}", names.get(ordinal).map_or("", String::as_str))));
    }
    parts.sort_unstable_by_key(|(part, _)| *part);
    parts.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
