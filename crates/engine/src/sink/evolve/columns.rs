//! Computes the steps that apply a source table's column changes to a target. Does no I/O.
//!
//! The steps depend only on the old and new schemas. [`fit`](super::fit) handles any other differences in the Doris
//! table.

use millstream_binlog::{Column, ColumnValue, TableSchema};
use millstream_doris_sink::internal::{Conversion, DorisType, ROW_ID, RowEncoding, Source, TargetColumn, ValueRules};
use millstream_doris_sink::{EncodeOptions, Format, Mode, Op, RowEncoder, RowMeta, TargetTable};

use super::casts::{Stored, cast_type, has_new_values};
use super::shaped;
use crate::checkpoint::{NewType, Step};
use crate::config::Drops;
use crate::schema::ddl::{Evolution, Kept};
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
    /// Columns that no longer receive values. Their old ones stay in Doris, unless a step drops them.
    pub(crate) kept: Vec<String>,
    /// Whether a refill is needed, because the steps do not set a new column's values in existing rows.
    pub(crate) needs_refill: bool,
    /// The first such column.
    pub(crate) lacks_values: Option<String>,
    /// Whether the target must be rebuilt, because Doris cannot make one of the column changes in place.
    pub(crate) needs_rebuild: bool,
    /// Why one of the two is needed.
    pub(crate) doubt: Option<String>,
}

/// How a column that the target already has gets its new type.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Retyping {
    /// By an ALTER, if it has to grow.
    InPlace,
    /// By a copy inside Doris.
    Cast,
    Refill,
    Rebuild,
}

/// Whether both types represent values the same way, so that the wider one can hold both. Doris is never asked for other conversions.
pub(crate) const fn is_same_kind(was: DorisType, now: DorisType) -> bool {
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

/// Computes the column changes that turn the target definition `old` into `new`. `can_copy` says whether a history can be
/// copied inside Doris now. Without `drops`, the target keeps dropped columns.
pub(crate) fn changes(
    [old, new]: [Shape<'_>; 2],
    evolution: &Evolution,
    drops: Option<Drops>,
    options: &EncodeOptions,
    can_copy: bool,
) -> ColumnChanges {
    let upsert = new.table.mode.holds_current_rows();
    let mut all = ColumnChanges::default();
    let mut carried = Vec::new();
    let mut renames = Vec::new();
    let mut last = Vec::new();
    let mut casts = Vec::new();

    let copied = evolution.was.iter().enumerate().map(|(at, was)| (new.of(at), was.and_then(|i| old.of(i)), Some(at)));
    let computed = shaped::computed([old.mapping, new.mapping], &evolution.was);
    let computed = computed.into_iter().map(|(at, was)| (new.at(at), was.and_then(|i| old.at(i)), None));
    for (now, before, ordinal) in copied.chain(computed) {
        let Some(now) = now else { continue };
        let name = now.name.clone();
        let ty = now.doris_type.to_string();

        let converts = |before: &TargetColumn| converts([old, new], [before, now]);
        let keeps_partitions =
            |before: &TargetColumn| !before.nullable && !now.nullable && before.doris_type.fits_described(&ty);

        let is_copied = !upsert && can_copy && before.is_some_and(|before| becomes_unsigned([old, new], [before, now]));

        // If the values need another conversion, an append target keeps the old column and adds a new one.
        let is_carried = |before: &&TargetColumn| upsert || is_copied || !converts(before) || keeps_partitions(before);
        let Some(before) = before.filter(is_carried) else {
            let default = if before.is_none() { in_old_rows(evolution, ordinal, new, now, options) } else { None };
            if default.is_none() {
                all.needs_refill = true;
                all.lacks_values.get_or_insert_with(|| name.clone());
                all.doubt
                    .get_or_insert_with(|| format!("no default in Doris gives existing rows the value of `{name}`"));
            }
            last.push(Step::Add { name, ty, default: default.flatten() });
            continue;
        };

        carried.push(before);
        let kept = ordinal.filter(|_| upsert).and_then(|at| evolution.kept(at));
        let retyping = if is_copied { Retyping::Cast } else { retyping([old, new], [before, now], kept, evolution) };
        all.needs_refill |= retyping == Retyping::Refill;
        all.needs_rebuild |= retyping == Retyping::Rebuild;
        if matches!(retyping, Retyping::Refill | Retyping::Rebuild) {
            all.doubt.get_or_insert_with(|| format!("Doris cannot compute the new values of `{name}`"));
        }

        if before.name.to_lowercase() != name.to_lowercase() {
            renames.push((before.name.clone(), name.clone()));
        }
        let becomes_nullable = now.nullable && !before.nullable;
        if retyping == Retyping::Cast {
            let present = before.doris_type.to_string();
            last.extend(becomes_nullable.then(|| Step::Modify { name: name.clone(), ty: present, nullable: true }));
            casts.push(NewType { name, ty });
        } else if grows(before, now) || becomes_nullable {
            last.push(Step::Modify { name, ty, nullable: now.nullable });
        }
    }

    for column in &old.table.columns {
        let is_from_source = matches!(column.source, Source::Column(at) if at != usize::MAX);
        let is_row_id = old.mapping.has_row_id() && column.name == ROW_ID;
        let is_fold = upsert && old.values.conversion(&column.name) == Some(Conversion::Fold);
        if is_from_source && !is_row_id && !is_fold && !carried.contains(&column) {
            all.column_dropped(column, if upsert { drops } else { None });
        }
    }
    if upsert && drops.is_some() && !all.kept.is_empty() {
        all.steps.insert(0, Step::Save(all.kept.clone()));
    }

    // A partition column may have joined or left the key.
    all.needs_rebuild |= old.table.key_columns != new.table.key_columns;
    all.needs_rebuild |= old.mapping.has_row_id() != new.mapping.has_row_id();
    all.steps.extend(order_renames(renames));
    all.steps.extend(last);
    all.steps.extend((!casts.is_empty()).then_some(Step::Cast(casts)));
    all
}

fn grows(before: &TargetColumn, now: &TargetColumn) -> bool {
    !now.doris_type.fits_described(&before.doris_type.to_string())
}

/// Whether an integer becomes a `BIGINT UNSIGNED` that is stored as a decimal, which holds all its earlier values.
fn becomes_unsigned([old, new]: [Shape<'_>; 2], [before, now]: [&TargetColumn; 2]) -> bool {
    before.doris_type.fits_described("bigint")
        && old.values.conversion(&before.name).is_none()
        && new.values.conversion(&now.name) == Some(Conversion::Decimal)
        && !new.table.is_merged()
}

/// Whether the column stores its values in another way after the change.
fn converts([old, new]: [Shape<'_>; 2], [before, now]: [&TargetColumn; 2]) -> bool {
    before.doris_type != now.doris_type && !is_same_kind(before.doris_type, now.doris_type)
        || old.values.conversion(&before.name) != new.values.conversion(&now.name)
        || !new.values.zone.is_utc() && old.is_timestamp(before) != new.is_timestamp(now)
}

/// `kept` says how the source has kept the column's values, if its type has changed.
fn retyping(
    shapes: [Shape<'_>; 2],
    columns: [&TargetColumn; 2],
    kept: Option<Kept>,
    evolution: &Evolution,
) -> Retyping {
    let [old, new] = shapes;
    let [before, now] = columns;
    // Doris cannot alter a distribution column.
    let needs_new_table = grows(before, now) && !new.table.is_merged() && old.table.keys().any(|key| key == before);
    let otherwise = if needs_new_table || converts(shapes, columns) {
        Retyping::Rebuild
    } else if kept.is_some_and(Kept::is_converted) {
        Retyping::Refill
    } else {
        return Retyping::InPlace;
    };

    let stored = [(old, before), (new, now)].map(|(shape, column)| Stored {
        name: &column.name,
        ty: column.doris_type,
        values: shape.values,
    });
    if !kept.is_some_and(|kept| has_new_values(stored, kept, evolution.conversion.offset)) {
        return otherwise;
    }

    let can_cast = cast_type(before.doris_type, now.doris_type).is_some();
    if is_same_kind(before.doris_type, now.doris_type) && !needs_new_table {
        Retyping::InPlace
    } else if can_cast && (!new.table.is_merged() || matches!(now.doris_type, DorisType::Decimal { .. })) {
        // Only with more decimals does a merged table still take the values of its other shards.
        Retyping::Cast
    } else {
        otherwise
    }
}

impl ColumnChanges {
    pub(super) fn has_cast(&self) -> bool {
        self.steps.iter().any(Step::is_cast)
    }

    /// Handles a column that the source has dropped.
    fn column_dropped(&mut self, column: &TargetColumn, drops: Option<Drops>) {
        let name = column.name.clone();
        if drops != Some(Drops::Follow) {
            self.kept.push(name.clone());
        }
        if drops.is_some() {
            return self.steps.push(Step::Drop { name });
        }

        if !column.nullable {
            self.steps.push(Step::Modify { name, ty: column.doris_type.to_string(), nullable: true });
        }
    }

    /// Adapts the changes to a merged table, whose columns one shard only adds or widens. `new` is the definition that
    /// this shard needs, and `had` lists the columns that the shard dropped earlier.
    pub(super) fn for_shard(mut self, new: &TargetTable, had: &[String]) -> Self {
        let upsert = new.mode.holds_current_rows();
        for step in &self.steps {
            match step {
                Step::Drop { name } if !self.kept.contains(name) => self.kept.push(name.clone()),
                Step::Rename { name, to } => {
                    self.needs_refill = true;
                    self.lacks_values.get_or_insert_with(|| to.clone());
                    if !name.starts_with(SWAPPED) {
                        self.kept.push(name.clone());
                    }
                }
                Step::Add { name, .. } if has_column_name(name, had) || has_column_name(name, &self.kept) => {
                    self.needs_refill = true;
                    self.lacks_values.get_or_insert_with(|| name.clone());
                }
                _ => {}
            }
        }

        self.kept.retain(|name| !new.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)));
        let grows = self.steps.iter().any(|step| !matches!(step, Step::Save(_) | Step::Drop { .. }));
        let keeps_values = self.lacks_values.is_none();
        self.steps.retain(|step| match step {
            Step::Add { .. } => upsert || keeps_values,
            Step::Save(_) | Step::Cast(_) => upsert,
            _ => false,
        });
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
            encoded(evolution.schema.columns.get(ordinal)?, target, evolution.in_old_rows(ordinal)?, options, rules)
        }
        (None, Source::Column(at)) => shaped::in_old_rows(mapping.shape()?, at, evolution, |value| {
            encoded(mapping.schema().columns.get(at)?, target, value, options, rules)
        }),
        (None, Source::Meta(_)) => None,
    };

    let text = match value? {
        serde_json::Value::Null => return Some(None),
        serde_json::Value::String(text) => text,
        other => other.to_string(),
    };

    // Doris treats some defaults as keywords, and SHOW CREATE TABLE does not escape a default. A BE takes only the
    // upper-case word for NULL, so JSON's `null` is safe.
    let word = text.to_ascii_uppercase();
    let is_plain = target.doris_type.takes_default(&text)
        && !word.starts_with("CURRENT_")
        && (word != "NULL" || text == "null")
        && !matches!(target.doris_type, DorisType::Json | DorisType::Variant)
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
    match value {
        ColumnValue::DecimalText(text) if rules.conversion(name).is_none() => {
            return Some(String::from_utf8_lossy(text).into());
        }
        // Doris reads a FLOAT default as a DOUBLE, and rejects it unless that is exactly a FLOAT.
        ColumnValue::Float(number) => return number.is_finite().then(|| f64::from(number).to_string().into()),
        ColumnValue::Double(number) => return number.is_finite().then(|| number.to_string().into()),
        _ => {}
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
    let mut encoder = RowEncoder::new(&schema, &target, RowEncoding { options, rules: rules.clone(), auto });
    encoder.encode([(0, value)], &meta, &mut line).ok()?;
    let line: serde_json::Value = serde_json::from_slice(&line).ok()?;
    line.get(name).cloned()
}
