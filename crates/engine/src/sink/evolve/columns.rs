//! Computes the steps that apply a source table's column changes to a target. Does no I/O.
//!
//! The steps depend only on the old and new schemas. [`fit`](super::fit) handles any other differences in the Doris
//! table.

use millstream_binlog::{Column, ColumnValue, TableSchema};
use millstream_doris_sink::table::{ROW_ID, Source, TargetColumn};
use millstream_doris_sink::{DorisType, EncodeOptions, Format, Mode, Op, RowEncoder, RowMeta, TargetTable, ValueRules};

use super::shaped;
use crate::checkpoint::Step;
use crate::config::Drops;
use crate::delivery::ModeQuestions;
use crate::schema::ddl::Evolution;
use crate::schema::hidden::has_column_name;
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::values::is_timestamp;

/// The prefix of temporary column names, used when columns swap names.
pub(crate) const SWAPPED: &str = "_ms_swap_";

/// A target table and its mapping of the source's columns.
#[derive(Clone, Copy)]
pub(crate) struct Shape<'a> {
    pub(crate) table: &'a TargetTable,
    pub(crate) mapping: &'a RowMapping,
    pub(crate) values: &'a ValueRules,
}

impl Shape<'_> {
    /// Whether the column's values are converted to the time zone.
    fn is_timestamp(&self, column: &TargetColumn) -> bool {
        matches!(column.source, Source::Column(at) if self.mapping.schema().columns.get(at).is_some_and(is_timestamp))
    }

    /// Returns the target column that copies the source column with this ordinal.
    pub(super) fn of(&self, ordinal: usize) -> Option<&TargetColumn> {
        self.at(self.mapping.ordinal(ordinal)?)
    }

    /// The target's column with this ordinal in the mapping.
    fn at(&self, shown: usize) -> Option<&TargetColumn> {
        self.table.columns.iter().find(|column| column.source == Source::Column(shown))
    }
}

/// The changes that a target's columns need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ColumnChanges {
    pub(crate) steps: Vec<Step>,
    /// Columns that remain in Doris but no longer receive values.
    pub(crate) kept: Vec<String>,
    /// Whether a refill is needed, because the steps do not set a new column's values in existing rows.
    pub(crate) needs_refill: bool,
    /// Whether the target must be rebuilt, because Doris cannot make one of the column changes in place.
    pub(crate) needs_rebuild: bool,
}

/// Whether both types represent values the same way, so that the wider one can hold both. Doris is never asked for other conversions.
pub(super) const fn is_same_kind(was: DorisType, now: DorisType) -> bool {
    use DorisType as D;
    match (was, now) {
        (D::Decimal { scale: a, .. }, D::Decimal { scale: b, .. }) => a == b,
        (
            D::TinyInt | D::SmallInt | D::Int | D::BigInt | D::LargeInt,
            D::TinyInt | D::SmallInt | D::Int | D::BigInt | D::LargeInt,
        )
        | (D::Char(_) | D::VarChar(_) | D::String, D::VarChar(_) | D::String)
        | (D::DateTime { .. }, D::DateTime { .. }) => true,
        _ => false,
    }
}

/// Computes the column changes that turn the target definition `old` into `new`.
pub(crate) fn changes(
    [old, new]: [Shape<'_>; 2],
    evolution: &Evolution,
    drops: Drops,
    options: &EncodeOptions,
) -> ColumnChanges {
    let upsert = new.table.mode.holds_current_rows();
    let mut all = ColumnChanges::default();
    let mut carried = Vec::new();
    let mut renames = Vec::new();
    let mut last = Vec::new();

    let copied = evolution.was.iter().enumerate().map(|(at, was)| (new.of(at), was.and_then(|i| old.of(i)), Some(at)));
    let computed = shaped::computed([old.mapping, new.mapping], &evolution.was);
    let computed = computed.into_iter().map(|(at, was)| (new.at(at), was.and_then(|i| old.at(i)), None));
    for (now, before, ordinal) in copied.chain(computed) {
        let Some(now) = now else { continue };
        let name = now.name.clone();
        let ty = now.doris_type.to_string();

        let converts = |before: &TargetColumn| {
            before.doris_type != now.doris_type && !is_same_kind(before.doris_type, now.doris_type)
                || old.values.conversion(&before.name) != new.values.conversion(&now.name)
                || !new.values.zone.is_utc() && old.is_timestamp(before) != new.is_timestamp(now)
        };
        let keeps_partitions =
            |before: &TargetColumn| !before.nullable && !now.nullable && before.doris_type.fits_described(&ty);

        // If the values need a conversion, an append target keeps the old column and adds a new one.
        let Some(before) = before.filter(|before| upsert || !converts(before) || keeps_partitions(before)) else {
            let default = if upsert { in_old_rows(evolution, ordinal, new, now, options) } else { Some(None) };
            all.needs_refill |= default.is_none();
            last.push(Step::Add { name, ty, default: default.flatten() });
            continue;
        };

        carried.push(before);
        let grows = !now.doris_type.fits_described(&before.doris_type.to_string());
        // Doris cannot alter a distribution column.
        all.needs_rebuild |=
            converts(before) || grows && !new.table.is_merged() && old.table.keys().any(|key| key == before);

        if before.name.to_lowercase() != name.to_lowercase() {
            renames.push((before.name.clone(), name.clone()));
        }
        if grows || now.nullable && !before.nullable {
            last.push(Step::Modify { name, ty, nullable: now.nullable });
        }
    }

    for column in &old.table.columns {
        let is_from_source = matches!(column.source, Source::Column(at) if at != usize::MAX);
        let is_row_id = old.mapping.has_row_id() && column.name == ROW_ID;
        if is_from_source && !is_row_id && !carried.contains(&column) {
            all.column_dropped(column, upsert && drops == Drops::Follow);
        }
    }

    // A partition column may have joined or left the key.
    all.needs_rebuild |= old.table.key_columns != new.table.key_columns;
    all.needs_rebuild |= old.mapping.has_row_id() != new.mapping.has_row_id();
    all.steps.extend(order_renames(renames));
    all.steps.extend(last);
    all
}

impl ColumnChanges {
    /// Handles a column that the source has dropped.
    fn column_dropped(&mut self, column: &TargetColumn, drop: bool) {
        let name = column.name.clone();
        if drop {
            return self.steps.push(Step::Drop { name });
        }

        self.kept.push(name.clone());
        if !column.nullable {
            self.steps.push(Step::Modify { name, ty: column.doris_type.to_string(), nullable: true });
        }
    }

    /// Adapts the changes to a merged table, whose columns are only added or widened. `new` is the definition that this
    /// shard needs, and `had` lists the columns that the shard dropped earlier.
    pub(super) fn for_shard(mut self, new: &TargetTable, had: &[String]) -> Self {
        let upsert = new.mode.holds_current_rows();
        for step in &self.steps {
            match step {
                Step::Rename { name, .. } => {
                    self.needs_refill = true;
                    if !name.starts_with(SWAPPED) {
                        self.kept.push(name.clone());
                    }
                }
                Step::Add { name, .. } => {
                    self.needs_refill |= has_column_name(name, had) || has_column_name(name, &self.kept)
                }
                _ => {}
            }
        }

        self.kept.retain(|name| !new.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
        let grows = !self.steps.is_empty();
        self.steps.retain(|step| upsert && matches!(step, Step::Add { .. }));
        if grows {
            self.steps.push(Step::Adopt);
        }
        self
    }
}

/// Orders renames so that none takes a name that is still in use. A cycle is broken with a temporary name.
pub(super) fn order_renames(mut pairs: Vec<(String, String)>) -> Vec<Step> {
    let mut steps = Vec::new();
    loop {
        let is_free = |to: &str| !pairs.iter().any(|(name, _)| name.to_lowercase() == to.to_lowercase());
        let (name, to) = match (pairs.iter().position(|(_, to)| is_free(to)), pairs.first_mut()) {
            (Some(free), _) => pairs.remove(free),
            (None, Some(first)) => {
                let aside = format!("{SWAPPED}{}", steps.len());
                (core::mem::replace(&mut first.0, aside.clone()), aside)
            }
            (None, None) => return steps,
        };
        steps.push(Step::Rename { name, to });
    }
}

/// The Doris default (NULL or a string) that gives existing rows the new column's value. `None` if no default can express it.
pub(super) fn in_old_rows(
    evolution: &Evolution,
    ordinal: Option<usize>,
    Shape { mapping, values: rules, .. }: Shape<'_>,
    target: &TargetColumn,
    options: &EncodeOptions,
) -> Option<Option<String>> {
    let value = match (ordinal, target.source) {
        (Some(ordinal), _) => {
            let column = evolution.schema.columns.get(ordinal).filter(|_| evolution.was.get(ordinal) == Some(&None))?;
            encoded(column, target, evolution.defaults.get(ordinal)?.as_ref()?.value(column)?, options, rules)
        }
        (None, Source::Column(at)) => shaped::in_old_rows(mapping.shape()?, at, evolution, |value| {
            encoded(mapping.schema().columns.get(at)?, target, value, options, rules)
        }),
        (None, Source::Meta(_)) => None,
    };

    let text = match value? {
        serde_json::Value::Null => return Some(None),
        serde_json::Value::String(text) => text,
        // Parsing the JSON number as `f64` may have lost digits.
        serde_json::Value::Number(n) if n.is_f64() && n.to_string().len() > 15 => return None,
        other => other.to_string(),
    };

    // Doris treats some defaults as keywords, and SHOW CREATE TABLE does not escape a default.
    let word = text.to_ascii_uppercase();
    let is_plain = target.doris_type.takes_default(&text)
        && !word.starts_with("CURRENT_")
        && word != "NULL"
        && !text.contains(|c: char| c.is_control() || "\"'\\".contains(c));
    is_plain.then_some(Some(text))
}

/// Encodes a value as a load would.
fn encoded(
    column: &Column,
    TargetColumn { name, doris_type, .. }: &TargetColumn,
    value: ColumnValue<'_>,
    options: &EncodeOptions,
    rules: &ValueRules,
) -> Option<serde_json::Value> {
    if let ColumnValue::DecimalText(text) = value
        && rules.conversion(name).is_none()
    {
        return Some(String::from_utf8_lossy(text).into());
    }

    let column = Column { name: name.clone(), nullable: true, ..column.clone() };
    let schema = TableSchema { database: String::new(), table: String::new(), columns: vec![column], key: Vec::new() };
    let target = TargetTable {
        database: String::new(),
        table: String::new(),
        mode: Mode::Upsert,
        columns: vec![TargetColumn {
            name: name.clone(),
            doris_type: *doris_type,
            nullable: true,
            source: Source::Column(0),
        }],
        key_columns: 0,
        staged: false,
    };

    let options = EncodeOptions { format: Format::Json, ..*options };
    let mut line = Vec::new();
    let meta = RowMeta { seq: 0, op: Op::Read, gtid: None, file: "", pos: 0, row: 0, ts_micros: None };
    let auto = false;
    let mut encoder = RowEncoder::with_rules(&schema, &target, &options, rules.clone(), auto);
    encoder.encode([(0, value)], &meta, &mut line).ok()?;
    let line: serde_json::Value = serde_json::from_slice(&line).ok()?;
    line.get(name).cloned()
}
