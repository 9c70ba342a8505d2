//! Converts between keys in Doris and key values in the source.

use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, Date, TableSchema, Time};
use millstream_doris_sink::internal::verify::{Layout, RowText, SinkKey};
use millstream_wire::Value;

use crate::key::{Key, KeyValue, literal};
use crate::snapshot::pool::TableReader;
use crate::snapshot::sql::{key_term, quoted};
use crate::snapshot::values::convert;
use crate::verify::subject::Subject;
use crate::verify::upsert::spellings;

const EPOCH: Date = Date { year: 1970, month: 1, day: 1 };

fn columns(schema: &TableSchema) -> impl Iterator<Item = &Column> {
    schema.key.iter().filter_map(|ordinal| schema.columns.get(*ordinal))
}

/// Whether Doris sorts the keys as the source does. With `epoch`, dates that are invalid in Doris become 1970-01-01.
pub(super) fn is_ordered(table: &TableReader, epoch: bool) -> bool {
    use ColumnType as T;
    let is_alike = |column: &Column| match column.ty {
        T::TinyInt { .. } | T::SmallInt { .. } | T::MediumInt { .. } | T::Int { .. } | T::BigInt { .. } => true,
        T::Decimal { .. } | T::Bit { .. } | T::Year | T::Binary { .. } | T::VarBinary { .. } => true,
        T::Date | T::DateTime { .. } | T::Timestamp { .. } => !epoch,
        _ => false,
    };
    !table.is_whole() && columns(&table.schema).all(is_alike)
}

/// Converts values of the key of `schema` to a Doris key.
pub(super) fn of_values(schema: &TableSchema, layout: &mut Layout, values: &[KeyValue]) -> SinkKey {
    layout.key(|ordinal| schema.key.iter().zip(values).find(|(at, _)| **at == ordinal).map(|(_, v)| v.as_value()))
}

/// Converts a Doris key to values of the key of `schema`. `None` if no source row can have this key.
pub(super) fn values(schema: &TableSchema, layout: &mut Layout, key: &SinkKey) -> Option<Vec<KeyValue>> {
    let values: Vec<_> =
        columns(schema).zip(layout.unconverted(key)).map(|(c, text)| parse(c, &text?)).collect::<Option<_>>()?;
    (of_values(schema, layout, &values) == *key).then_some(values)
}

/// Formats a key column's value as the `cascades` module stores foreign key values. `name` is in lower case. `None` if
/// the target has only its hash.
pub(super) fn column_text(subject: &Subject, values: &[KeyValue], name: &str) -> Option<String> {
    let schema = &subject.table.schema;
    let ordinal = schema.columns.iter().position(|column| column.name.to_lowercase() == name)?;
    subject.mapping.ordinal(ordinal)?;

    let (_, value) = schema.key.iter().zip(values).find(|(at, _)| **at == ordinal)?;
    crate::cascades::value_text(schema.columns.get(ordinal)?, value.as_value())
}

/// Converts a Doris key to a chunk bound. The key must be [ordered](is_ordered).
pub(super) fn bound(table: &TableReader, layout: &mut Layout, key: &SinkKey) -> Option<Key> {
    // Not every server supports TIMESTAMP values after January 2038.
    let is_late = |value: &KeyValue| matches!(value, KeyValue::Timestamp(at) if i32::try_from(at.seconds).is_err());
    let values = values(&table.schema, layout, key).filter(|values| !values.iter().any(is_late))?;
    let mut order = Vec::new();
    table.codec.encode_parts(values.iter().map(KeyValue::as_value), &mut order).ok()?;
    let bound = Key::from(order);
    (of_values(&table.schema, layout, &table.codec.decode(&bound).ok()?) == *key).then_some(bound)
}

/// Parses a value from Doris. This can fail, because the Doris column may have a wider type and other writers.
pub(super) fn parse(column: &Column, text: &str) -> Option<KeyValue> {
    use ColumnType as T;
    let whole = text.split('.').next()?;
    let label = |labels: &[String], wanted: &str| u16::try_from(labels.iter().position(|label| label == wanted)?).ok();
    Some(match &column.ty {
        T::TinyInt { unsigned }
        | T::SmallInt { unsigned }
        | T::MediumInt { unsigned }
        | T::Int { unsigned }
        | T::BigInt { unsigned } => {
            if *unsigned {
                KeyValue::UInt(whole.parse().ok()?)
            } else {
                KeyValue::Int(whole.parse().ok()?)
            }
        }
        T::Decimal { scale, .. } => {
            let length = whole.len().saturating_add(usize::from(*scale)).saturating_add(usize::from(*scale > 0));
            let digits =
                text.get(..length).filter(|text| text.bytes().all(|b| b.is_ascii_digit() || b"-.".contains(&b)))?;
            KeyValue::Decimal(digits.parse::<f64>().ok().map(|_| digits.to_owned())?)
        }
        T::Bit { bits } => KeyValue::Bit(whole.parse::<u64>().ok().filter(|n| n.unbounded_shr((*bits).into()) == 0)?),
        // The server would interpret 70 as 1970.
        T::Year => KeyValue::Year(whole.parse().ok().filter(|year| matches!(year, 0 | 1901..=2155))?),
        T::Char { .. } | T::VarChar { .. } | T::Text { .. } => {
            KeyValue::Text { bytes: text.into(), charset: Charset::Utf8mb4 }
        }
        T::Binary { bytes } => {
            KeyValue::Bytes(hex::decode(text).ok().filter(|value| value.len().try_into() == Ok(*bytes))?)
        }
        T::VarBinary { .. } | T::Blob { .. } => KeyValue::Bytes(hex::decode(text).ok()?),
        T::Enum { labels, .. } => KeyValue::Enum(label(labels, text).map_or(0, |at| at.saturating_add(1))),
        T::Set { labels, .. } => {
            let bits = text.split(',').filter_map(|part| 1_u64.checked_shl(label(labels, part)?.into()));
            KeyValue::Set(bits.fold(0, |all, bit| all | bit))
        }
        T::Time { .. } | T::OldTime { .. } => KeyValue::Time(time(text)?),
        T::Date => KeyValue::Date(date(text.get(..10)?)?),
        T::DateTime { .. } | T::OldDateTime { .. } => converted(column, T::DateTime { fsp: 6 }, moment(text)?)?,
        T::Timestamp { .. } | T::OldTimestamp { .. } => converted(column, T::Timestamp { fsp: 6 }, moment(text)?)?,
        other => converted(column, other.clone(), Value::Bytes(text.as_bytes()))?,
    })
}

fn converted(column: &Column, ty: ColumnType, value: Value<'_>) -> Option<KeyValue> {
    Some(match convert(&Column { ty, ..column.clone() }, value)? {
        ColumnValue::DateTime(at) => KeyValue::DateTime(at),
        ColumnValue::Timestamp(at) => KeyValue::Timestamp(at),
        ColumnValue::Uuid(uuid) => KeyValue::Uuid(uuid),
        ColumnValue::Inet4(address) => KeyValue::Inet4(address),
        ColumnValue::Inet6(address) => KeyValue::Inet6(address),
        _ => return None,
    })
}

fn date(text: &str) -> Option<Date> {
    let mut parts = text.split('-');
    Some(Date {
        year: parts.next()?.parse().ok()?,
        month: parts.next()?.parse().ok()?,
        day: parts.next()?.parse().ok()?,
    })
}

fn time(text: &str) -> Option<Time> {
    let mut parts = text.trim_start_matches('-').split([':', '.']);
    Some(Time {
        negative: text.starts_with('-'),
        hours: parts.next()?.parse().ok().filter(|hours| *hours <= 838)?,
        minutes: parts.next()?.parse().ok().filter(|minutes| *minutes < 60)?,
        seconds: parts.next()?.parse().ok().filter(|seconds| *seconds < 60)?,
        micros: format!("{:0<6.6}", parts.next().unwrap_or("")).parse().ok()?,
    })
}

fn moment(text: &str) -> Option<Value<'static>> {
    let (day, clock) = text.split_once(' ')?;
    let Date { year, month, day } = date(day)?;
    let Time { hours, minutes, seconds, micros, .. } = time(clock)?;
    Some(Value::DateTime { year, month, day, hour: hours.try_into().ok()?, minute: minutes, second: seconds, micros })
}

/// An SQL condition that matches every source row with one of these keys. It may match other rows too.
pub(super) fn condition(schema: &TableSchema, keys: &[Vec<KeyValue>], epoch: bool) -> String {
    let all = Vec::from_iter(keys.iter().map(|values| all_equal(columns(schema), values, epoch)));
    if all.is_empty() { "FALSE".to_owned() } else { all.join(" OR ") }
}

/// An SQL condition that the columns of an index have these values.
pub(super) fn all_equal<'c>(columns: impl Iterator<Item = &'c Column>, values: &[KeyValue], epoch: bool) -> String {
    let terms = columns.zip(values).enumerate().map(|(at, (column, value))| key_term(at, term(column, value, epoch)));
    format!("({})", Vec::from_iter(terms).join(" AND "))
}

/// The condition that a quoted column has a date which does not exist.
pub(super) fn is_invalid_date(name: &str) -> String {
    format!("(DAYOFMONTH({name}) BETWEEN 1 AND DAYOFMONTH(LAST_DAY({name}))) IS NOT TRUE")
}

pub(super) fn term(column: &Column, value: &KeyValue, epoch: bool) -> String {
    let name = quoted(&column.name);
    let is = literal(value);
    let or_invalid = || format!("({name} = {is} OR {})", is_invalid_date(&name));
    match (value, &column.ty) {
        (KeyValue::Text { bytes, .. }, _) => text_term(&name, bytes, column.charset),
        (KeyValue::Date(EPOCH), _) if epoch => or_invalid(),
        (KeyValue::DateTime(at), _) if epoch && at.date == EPOCH => or_invalid(),
        // An empty ENUM or SET label and the numeric value 0 both become an empty string in Doris, so match both.
        (KeyValue::Enum(_), ColumnType::Enum { labels, .. }) if labels.contains(&String::new()) => {
            format!("{name} IN (0, {is})")
        }
        (KeyValue::Set(_), ColumnType::Set { labels, .. }) if labels.contains(&String::new()) => {
            format!("{name} IN (0, {is})")
        }
        _ => format!("{name} = {is}"),
    }
}

/// A condition for the rows whose text is `utf8`, as millstream decodes it or as the server converts it.
fn text_term(name: &str, utf8: &[u8], charset: Charset) -> String {
    let text = String::from_utf8_lossy(utf8);
    let is_unicode = charset.name().starts_with("utf") || charset.name() == "ucs2";
    let has_one_code = |c: char| {
        if is_unicode { c.len_utf8() < 4 || charset.max_char_bytes() == 4 } else { c.is_ascii() && !"\\~".contains(c) }
    };
    if (is_unicode || charset.max_char_bytes() > 1) && text.chars().all(has_one_code) {
        return format!("{name} = {}", literal(&KeyValue::Text { bytes: utf8.into(), charset: Charset::Utf8mb4 }));
    }

    let spellings = if is_unicode { Some(Vec::new()) } else { spellings::of(&text, charset) };
    if let Some([bytes]) = spellings.as_deref().filter(|_| charset.max_char_bytes() == 1) {
        return format!("{name} = {}", literal(&KeyValue::Text { bytes: bytes.as_slice().into(), charset }));
    }

    // The server rejects a comparison with text that it cannot convert, so these terms compare bytes.
    let binary = |bytes: &[u8]| literal(&KeyValue::Bytes(bytes.into()));
    let converted = format!("CAST(CONVERT({name} USING utf8mb4) AS BINARY) = {}", binary(utf8));
    match spellings {
        Some(all) if all.is_empty() => converted,
        Some(all) => {
            let all = Vec::from_iter(all.iter().map(|bytes| binary(bytes)));
            format!("({converted} OR CAST({name} AS BINARY) IN ({}))", all.join(","))
        }
        None => format!(
            "({converted} OR CHAR_LENGTH({name}) = {} AND CONVERT({name} USING utf8mb4) LIKE '%?%')",
            text.chars().count()
        ),
    }
}

/// A value of a source row, as far as an upsert target can tell it.
pub(super) enum OldValue {
    Exact(KeyValue),
    Other(ColumnValue<'static>),
}

/// The source row from which a `stored` one was made. Hidden values, JSON and geometries are NULL.
pub(super) fn old_values(subject: &Subject, layout: &Layout, stored: &RowText) -> Vec<OldValue> {
    let stored = &layout.normalized(stored);
    let value = |(ordinal, column): (usize, &Column)| {
        let shown = subject.mapping.schema().columns.get(subject.mapping.ordinal(ordinal)?)?;
        let text = layout.source_text(stored, &shown.name)?;
        Some(match column.ty {
            ColumnType::Float => OldValue::Other(ColumnValue::Float(text.parse().ok()?)),
            ColumnType::Double => OldValue::Other(ColumnValue::Double(text.parse().ok()?)),
            _ => OldValue::Exact(parse(column, &text)?),
        })
    };
    let columns = subject.table.schema.columns.iter().enumerate();
    columns.map(|column| value(column).unwrap_or(OldValue::Other(ColumnValue::Null))).collect()
}

pub(super) fn as_row(values: &[OldValue]) -> Vec<(usize, ColumnValue<'_>)> {
    let values = values.iter().map(|value| match value {
        OldValue::Exact(value) => value.as_value(),
        OldValue::Other(value) => *value,
    });
    values.enumerate().collect()
}

/// Builds a row for a delete: the key, and valid placeholders in the other columns.
pub(super) fn tombstone<'v>(schema: &TableSchema, key: &'v [KeyValue]) -> Vec<(usize, ColumnValue<'v>)> {
    let value = |ordinal: usize, column| {
        let part = schema.key.iter().zip(key).find(|(at, _)| **at == ordinal);
        part.map_or_else(|| placeholder(column), |(_, value)| value.as_value())
    };
    schema.columns.iter().enumerate().map(|(ordinal, column)| (ordinal, value(ordinal, column))).collect()
}

fn placeholder(column: &Column) -> ColumnValue<'static> {
    use {ColumnType as T, ColumnValue as V};
    let second = millstream_binlog::Timestamp { seconds: 1, micros: 0 };
    match column.ty {
        _ if column.nullable => V::Null,
        T::TinyInt { .. } | T::SmallInt { .. } | T::MediumInt { .. } | T::Int { .. } | T::BigInt { .. } => V::Int(0),
        T::Float => V::Float(0.0),
        T::Double => V::Double(0.0),
        T::Decimal { .. } => V::DecimalText(b"0"),
        T::Bit { .. } => V::Bit(0),
        T::Year => V::Year(0),
        T::Date => V::Date(EPOCH),
        T::DateTime { .. } | T::OldDateTime { .. } => V::DateTime(second.to_utc()),
        T::Timestamp { .. } | T::OldTimestamp { .. } => V::Timestamp(second),
        T::Time { .. } | T::OldTime { .. } => {
            V::Time(Time { negative: false, hours: 0, minutes: 0, seconds: 0, micros: 0 })
        }
        T::Binary { .. } | T::VarBinary { .. } | T::Blob { .. } => V::Bytes(&[]),
        T::Compressed { .. } if column.charset == Charset::Binary => V::Bytes(&[]),
        T::Char { .. } | T::VarChar { .. } | T::Text { .. } | T::Compressed { .. } => {
            V::Text { bytes: &[], charset: Charset::Utf8mb4 }
        }
        T::Enum { .. } => V::Enum(0),
        T::Set { .. } => V::Set(0),
        T::Json => V::JsonText(b"0"),
        T::Geometry => V::Geometry(&[]),
        T::Vector | T::VarVector { .. } => V::Vector(&[]),
        T::Uuid => V::Uuid([0; 16]),
        T::Inet4 => V::Inet4([0; 4]),
        T::Inet6 => V::Inet6([0; 16]),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_doris_value_becomes_a_single_literal_or_is_rejected(text in "[-0-9]{0,5}[-:.' ü]?[-0-9a:.]{0,6}[ ']?[0-9:.]{0,16}") {
            use ColumnType as T;
            for ty in [
                T::BigInt { unsigned: true },
                T::Decimal { precision: 9, scale: 2 },
                T::Time { fsp: 3 },
                T::Date,
                T::Timestamp { fsp: 6 },
                T::VarBinary { max_bytes: 9 },
                T::VarChar { max_bytes: 9 },
                T::Inet6,
            ] {
                let column = Column { name: "k".to_owned(), ty, nullable: false, charset: Charset::Binary, collation: 63 };
                let sql = parse(&column, &text).map(|value| literal(&value)).unwrap_or_default();
                prop_assert!(matches!(sql.matches('\'').count(), 0 | 2) && !sql.contains("--"), "{sql}");
            }
        }
    }
}
