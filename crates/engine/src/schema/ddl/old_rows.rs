//! Derives the value that existing rows get in a new column, where the column's stored default does not give it.

use millstream_binlog::{Charset, Column, ColumnType, ColumnValue, DateTime, Timestamp};

use crate::schema::ddl::alter::{AlterTable, Clause};
use crate::schema::ddl::column::Definition;
use crate::schema::ddl::facts::Moment;
use crate::schema::ddl::literal::{Function, Literal};
use crate::schema::ddl::resolve::Resolver;
use crate::schema::ddl::session::{Session, truncated};
use crate::schema::ddl::values::has_room;
use crate::schema::default::ColumnDefault;

/// A local time is at most this many seconds away from the same moment in UTC, and from a clock change that makes it
/// ambiguous.
const MARGIN: i64 = 16 * 3600;

/// The value that a statement gives to a new column in all existing rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OldValue {
    /// A value that the column could also have as its stored default.
    Constant(ColumnDefault),
    /// ASCII text.
    Text(String),
    Json(&'static str),
    /// For a DATE, only the date counts.
    Local(DateTime),
    Moment(Timestamp),
}

impl OldValue {
    pub(crate) fn value<'a>(&'a self, column: &Column) -> Option<ColumnValue<'a>> {
        Some(match self {
            Self::Constant(default) => default.value(column)?,
            Self::Text(text) => ColumnValue::Text { bytes: text.as_bytes(), charset: Charset::Utf8mb4 },
            Self::Json(text) => ColumnValue::JsonText(text.as_bytes()),
            Self::Local(time) if column.ty == ColumnType::Date => ColumnValue::Date(time.date),
            Self::Local(time) => ColumnValue::DateTime(*time),
            Self::Moment(time) => ColumnValue::Timestamp(*time),
        })
    }
}

/// The value of the new `column` in existing rows. `None` if it is not certain to be the same for all of them.
pub(super) fn derive(definition: &Definition, column: &Column, resolver: &Resolver<'_>) -> Option<OldValue> {
    if !resolver.conversion.strict || definition.generated || definition.numbered || definition.rounds() {
        return None;
    }

    let session = &resolver.session;
    let (literal, is_expression) = unwrapped(&definition.default);
    match (literal, &column.ty) {
        // MariaDB's JSON is a text type, whose zero value is the empty string.
        (Literal::Missing, ColumnType::Json) => Some(OldValue::Json("null")),
        (Literal::Text(text), ColumnType::Json) => {
            // The server normalizes any other document.
            let known = ["{}", "[]", "null"].into_iter().find(|known| known == text)?;
            (is_expression && session.preserves(text, column.charset)).then_some(OldValue::Json(known))
        }
        (Literal::Function(function), _) => of_function(*function, is_expression, column, resolver),
        (Literal::Text(text), ColumnType::Timestamp { fsp }) => of_local_time(text, *fsp, resolver),
        // MySQL ignores or rejects a TEXT default without brackets.
        (Literal::Text(text), ColumnType::Text { .. }) if is_expression || session.mariadb => {
            let is_exact = session.preserves(text, column.charset) && !(text.is_empty() && session.empty_is_null());
            ascii_text(text, column).filter(|_| is_exact)
        }
        // An expression selects a label, a year or bits in another way than a literal does.
        (_, ColumnType::Enum { .. } | ColumnType::Set { .. } | ColumnType::Year | ColumnType::Bit { .. }) => None,
        (Literal::Text(text), _) if !is_plain(text) => None,
        (Literal::Text(_) | Literal::Number(_) | Literal::Null, _) if is_expression => {
            let default = literal.stored(column, session);
            default.value(column).is_some().then_some(OldValue::Constant(default))
        }
        _ => None,
    }
}

/// The moments at which [`derive`] may need the UTC offset of the session's zone, and only the server knows it.
pub(super) fn unknown_offsets(alter: &AlterTable, session: &Session<'_>) -> Vec<Moment> {
    let Some(zone) = session.zone().filter(|_| session.fixed_offset(false).is_none()) else { return Vec::new() };
    let mut seconds = Vec::new();
    for clause in &alter.clauses {
        let Clause::Adds { columns, .. } = clause else { continue };
        for definition in columns {
            match unwrapped(&definition.default).0 {
                Literal::Function(Function::Now(_) | Function::Today) => seconds.extend(session.started),
                Literal::Text(text) if definition.ty == "timestamp" => {
                    seconds.extend(as_if_utc(text).map(|(local, _)| around(local)).into_iter().flatten());
                }
                _ => {}
            }
        }
    }
    seconds.into_iter().map(|seconds| Moment { zone: zone.to_owned(), seconds }).collect()
}

/// The literal without its brackets, and whether it had any.
fn unwrapped(literal: &Literal) -> (&Literal, bool) {
    if let Literal::Bracketed(inner) = literal { (inner, true) } else { (literal, false) }
}

/// The server stores an expression as text and parses it again, which can change escapes and non-ASCII characters.
fn is_plain(text: &str) -> bool {
    text.bytes().all(|byte| (byte.is_ascii_graphic() || byte == b' ') && !b"\\'".contains(&byte))
}

fn ascii_text(text: &str, column: &Column) -> Option<OldValue> {
    (is_plain(text) && has_room(column, text.len())).then(|| OldValue::Text(text.to_owned()))
}

fn of_function(function: Function, is_expression: bool, column: &Column, resolver: &Resolver<'_>) -> Option<OldValue> {
    let local = |fsp: u8| {
        let now = resolver.session.start(fsp)?;
        let seconds = now.seconds.checked_add_signed(resolver.offset_at(resolver.session.started?)?.into())?;
        (seconds > 0).then(|| OldValue::Local(Timestamp { seconds, ..now }.to_utc()))
    };

    match (function, &column.ty) {
        (Function::EmptyDocument(text), ColumnType::Json) => Some(OldValue::Json(text)),
        (Function::EmptyDocument(text), ColumnType::VarChar { .. } | ColumnType::Text { .. }) => {
            ascii_text(text, column).filter(|_| column.charset.has_ascii())
        }
        // With other digits than the column has, servers round, cut or extend the time.
        (Function::Now(digits), ColumnType::DateTime { fsp }) if digits == *fsp => local(digits),
        // An expression passes through local time, which is ambiguous when clocks go back.
        (Function::Now(digits), ColumnType::Timestamp { fsp })
            if digits == *fsp && (!is_expression || resolver.conversion.offset.is_some()) =>
        {
            resolver.session.start(digits).map(OldValue::Moment)
        }
        (Function::Today, ColumnType::Date) => local(0),
        _ => None,
    }
}

/// The TIMESTAMP for a local time in the session's zone, unless the clocks change around that time.
fn of_local_time(text: &str, fsp: u8, resolver: &Resolver<'_>) -> Option<OldValue> {
    let (local, micros) = as_if_utc(text)?;
    let [before, after] = around(local).map(|seconds| resolver.offset_at(seconds));
    let offset = before.filter(|_| before == after)?;

    let seconds = u64::try_from(local.checked_sub(offset.into())?).ok().filter(|seconds| *seconds > 0)?;
    let moment = Timestamp { seconds, micros };
    (truncated(micros, fsp) == Some(micros)).then_some(OldValue::Moment(moment))
}

const fn around(seconds: i64) -> [i64; 2] {
    [seconds.saturating_sub(MARGIN), seconds.saturating_add(MARGIN)]
}

/// The seconds since 1970 and the microseconds of a date or time in its standard form, read as UTC.
fn as_if_utc(text: &str) -> Option<(i64, u32)> {
    let shape = String::from_iter(text.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }));
    let has_time = shape.starts_with("0000-00-00 00:00:00") && "0000-00-00 00:00:00.000000".starts_with(&shape);
    if !has_time && shape != "0000-00-00" {
        return None;
    }

    let moment = jiff::tz::Offset::UTC.to_timestamp(text.parse().ok()?).ok()?;
    Some((moment.as_second(), u32::try_from(moment.subsec_microsecond()).ok()?))
}
