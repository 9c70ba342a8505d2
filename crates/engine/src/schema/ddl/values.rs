//! Determines how an ALTER TABLE changes a column's existing values, and how the server stores a DEFAULT constant.

use millstream_binlog::{Charset, Column, ColumnType};

use crate::schema::default::ColumnDefault;

/// Whether what a column holds may be something else in its new form.
pub(crate) fn changes_values(was: &Column, now: &Column, strict: bool) -> bool {
    use ColumnType as T;
    let bits = |ty: &ColumnType| {
        Some(match ty {
            T::TinyInt { unsigned } => (8, *unsigned),
            T::SmallInt { unsigned } => (16, *unsigned),
            T::MediumInt { unsigned } => (24, *unsigned),
            T::Int { unsigned } => (32, *unsigned),
            T::BigInt { unsigned } => (64, *unsigned),
            _ => return None,
        })
    };
    // What does not fit is an error, or is changed.
    let fits = |fits: bool| !fits && !strict;
    let has_all_characters = was.charset == now.charset || now.charset == Charset::Utf8mb4;
    // NULL in a TIMESTAMP becomes the statement's time, in any mode.
    if was.nullable && !now.nullable && (!strict || matches!(now.ty, T::Timestamp { .. })) {
        return true;
    }
    match (&was.ty, &now.ty) {
        // Trailing spaces go.
        (T::VarChar { .. } | T::Text { .. }, T::Char { .. }) => true,
        (a, b) if a == b && was.charset == now.charset => false,
        (a, b) if bits(a).is_some() && bits(b).is_some() => {
            let (a, b) = (bits(a).unwrap_or_default(), bits(b).unwrap_or_default());
            fits(if a.1 == b.1 { b.0 >= a.0 } else { a.1 && b.0 > a.0 })
        }
        (T::Char { .. } | T::VarChar { .. } | T::Text { .. }, T::Char { .. } | T::VarChar { .. } | T::Text { .. }) => {
            fits(has_all_characters && characters(now) >= characters(was))
        }
        (T::Enum { labels: a, .. }, T::Enum { labels: b, .. }) => loses_labels(a, b, strict),
        // A set is written in the order of its labels.
        (T::Set { labels: a, .. }, T::Set { labels: b, .. }) => {
            loses_labels(a, b, strict) || !a.iter().filter(|l| b.contains(l)).eq(b.iter().filter(|l| a.contains(l)))
        }
        (T::Decimal { precision: a, scale: s }, T::Decimal { precision: b, scale: t }) => s != t || fits(b >= a),
        (T::DateTime { fsp: a }, T::DateTime { fsp: b })
        | (T::Timestamp { fsp: a }, T::Timestamp { fsp: b })
        | (T::Time { fsp: a }, T::Time { fsp: b }) => b < a,
        (T::VarBinary { max_bytes: a }, T::VarBinary { max_bytes: b }) => fits(b >= a),
        (T::Blob { length_bytes: a }, T::Blob { length_bytes: b }) => fits(b >= a),
        _ => true,
    }
}

/// Whether values may get other labels: a new label takes those of an old one that it equals in its collation.
fn loses_labels(was: &[String], now: &[String], strict: bool) -> bool {
    was.iter().any(|label| !now.contains(label)) && (!strict || now.iter().any(|label| !was.contains(label)))
}

/// How many of its character set's longest characters a text has room for.
fn characters(column: &Column) -> Option<u64> {
    let bytes = match &column.ty {
        ColumnType::Char { max_bytes } | ColumnType::VarChar { max_bytes } => u64::from(*max_bytes),
        ColumnType::Text { length_bytes } => 1_u64 << (u32::from(*length_bytes).saturating_mul(8).min(63)),
        _ => 0,
    };
    bytes.checked_div(u64::from(column.charset.max_char_bytes()))
}

/// The default that the server keeps for a constant of a statement. Where it would round or convert it, that is not known.
pub(crate) fn stored_default(written: &ColumnDefault, column: &Column) -> ColumnDefault {
    use ColumnType as T;
    let ColumnDefault::Text(text) = written else { return written.clone() };
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let fraction = fraction.trim_end_matches('0');
    let has_year = || text.find('-') == Some(4);
    let when = |exact: bool| exact.then(|| text.clone());
    let stored = match &column.ty {
        T::Decimal { scale, .. } => decimal(whole, fraction, usize::from(*scale)),
        T::Char { .. } => Some(text.trim_end_matches(' ').to_owned()),
        T::Binary { bytes } => when(usize::try_from(*bytes) == Ok(text.len())),
        T::Year => when(text.len() == 4),
        T::Date => when(has_year()),
        T::DateTime { fsp } => when(has_year() && fraction.len() <= usize::from(*fsp)),
        T::Time { fsp } => when(fraction.len() <= usize::from(*fsp)),
        // A quoted digit would be its character's bits, for which there is no room.
        T::Bit { bits: 1 } if text == "0" || text == "1" => Some(format!("b'{text}'")),
        T::Bit { .. } => when(true),
        _ => when(!text.starts_with("b'")),
    };
    stored.map_or(ColumnDefault::Unknown, ColumnDefault::Text)
}

/// A number with `scale` digits behind its point, if that takes no rounding.
fn decimal(whole: &str, fraction: &str, scale: usize) -> Option<String> {
    let (sign, digits) = whole.strip_prefix('-').map_or(("", whole), |digits| ("-", digits));
    let number: u128 = digits.parse().ok()?;
    let sign = if number == 0 && fraction.is_empty() { "" } else { sign };
    let point = if scale == 0 { "" } else { "." };
    let exact = fraction.len() <= scale && fraction.bytes().all(|b| b.is_ascii_digit());
    exact.then(|| format!("{sign}{number}{point}{fraction:0<scale$}"))
}
