//! The list of column changes that preserve every value as Doris stores it.
//!
//! A change that is not listed here is assumed to alter values, and the table is read again. Add an entry only together
//! with a run of the differential test (`.ci/long alters`).

use millstream_binlog::{Charset, Column, ColumnType};

use crate::schema::ddl::literal::are_distinct;

/// The session settings that decide how the server converts values.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conversion {
    /// Whether a value that does not fit its column fails the statement.
    pub(crate) strict: bool,
    /// Whether CHAR values are copied with their trailing spaces.
    pub(crate) pads_char: bool,
    /// Whether the time zone has a fixed UTC offset, so that every TIMESTAMP survives a round trip through local time.
    pub(crate) fixed_zone: bool,
}

impl Conversion {
    /// The settings under which the fewest values are preserved.
    pub(crate) const WORST: Self = Self { strict: false, pads_char: true, fixed_zone: false };
    /// The settings for a table copy that silently adjusts out-of-range values.
    pub(crate) const LENIENT: Self = Self { strict: false, pads_char: false, fixed_zone: true };
}

/// Whether every value of `was` is certain to be the same in Doris after the column became `now`.
pub(crate) fn preserves_values(was: &Column, now: &Column, how: Conversion) -> bool {
    use ColumnType as T;
    // NULL becomes the type's zero value, and in a TIMESTAMP the current time even in strict mode.
    if was.nullable && !now.nullable && (!how.strict || matches!(now.ty, T::Timestamp { .. })) {
        return false;
    }
    if let (Some(a), Some(b)) = (integer(&was.ty), integer(&now.ty)) {
        return how.strict || if a.unsigned == b.unsigned { b.bits >= a.bits } else { a.unsigned && b.bits > a.bits };
    }
    match (&was.ty, &now.ty) {
        (T::Enum { labels: a, .. }, T::Enum { labels: b, .. }) => keeps_labels(was, a, now, b, how),
        // The members of a SET are printed in the order of their definition.
        (T::Set { labels: a, .. }, T::Set { labels: b, .. }) => {
            keeps_labels(was, a, now, b, how) && b.iter().filter(|label| a.contains(label)).eq(a.iter())
        }
        (a, b) if a == b && was.charset == now.charset => true,
        (T::Char { .. }, T::Char { .. }) | (T::VarChar { .. } | T::Text { .. }, T::VarChar { .. } | T::Text { .. }) => {
            holds_text(was, now)
        }
        (T::Char { .. }, T::VarChar { .. } | T::Text { .. }) => !how.pads_char && holds_text(was, now),
        (T::VarBinary { .. } | T::Blob { .. }, T::VarBinary { .. } | T::Blob { .. }) => bytes(now) >= bytes(was),
        (T::Decimal { precision: a, scale: s }, T::Decimal { precision: b, scale: t }) => {
            s == t && (b >= a || how.strict)
        }
        (T::DateTime { fsp: a }, T::DateTime { fsp: b }) => b >= a,
        (T::Timestamp { fsp: a }, T::Timestamp { fsp: b }) => b >= a && how.fixed_zone,
        _ => false,
    }
}

/// Whether a generated column computes the same values from this column as before, given that its values are preserved.
/// `from_text` means that a generated column is a string, and may therefore contain ZEROFILL padding, which a state
/// of an earlier release does not record.
pub(crate) fn reads_the_same(was: &Column, now: &Column, from_text: bool) -> bool {
    use ColumnType as T;
    if let (Some(a), Some(b)) = (integer(&was.ty), integer(&now.ty)) {
        return a.unsigned == b.unsigned && !(a.unsigned && from_text);
    }
    match (&was.ty, &now.ty) {
        (T::Decimal { .. } | T::Float | T::Double, _) => !from_text,
        (T::VarChar { .. } | T::Text { .. }, T::VarChar { .. } | T::Text { .. }) => was.collation == now.collation,
        (T::Enum { labels: a, .. }, T::Enum { labels: b, .. }) => was.collation == now.collation && b.starts_with(a),
        (a, b) => a == b && was.collation == now.collation,
    }
}

struct Integer {
    bits: u8,
    unsigned: bool,
}

const fn integer(ty: &ColumnType) -> Option<Integer> {
    let (bits, unsigned) = match *ty {
        ColumnType::TinyInt { unsigned } => (8, unsigned),
        ColumnType::SmallInt { unsigned } => (16, unsigned),
        ColumnType::MediumInt { unsigned } => (24, unsigned),
        ColumnType::Int { unsigned } => (32, unsigned),
        ColumnType::BigInt { unsigned } => (64, unsigned),
        _ => return None,
    };
    Some(Integer { bits, unsigned })
}

/// Whether every value keeps its label. The server copies a value by its text, and picks the first label that equals
/// it in the new collation.
fn keeps_labels(was: &Column, old: &[String], now: &Column, new: &[String], how: Conversion) -> bool {
    let is_extended = was.collation == now.collation && new.starts_with(old);
    // An empty label is ambiguous: the empty SET and the invalid ENUM value also read as ''.
    let is_unambiguous = (how.strict || are_distinct(new)) && !new.contains(&String::new());
    is_extended && (old.len() == new.len() || is_unambiguous)
        || is_unambiguous && has_characters(was.charset, now.charset) && old.iter().all(|label| new.contains(label))
}

/// Whether the character set `now` can store every character in `was`.
fn has_characters(was: Charset, now: Charset) -> bool {
    let is_text = was != Charset::Binary;
    was == now || is_text && (now == Charset::Utf8mb4 || now == Charset::Utf8mb3 && was.max_char_bytes() < 4)
}

/// The maximum length of a string in bytes.
fn bytes(column: &Column) -> u64 {
    match column.ty {
        ColumnType::Char { max_bytes } | ColumnType::VarChar { max_bytes } | ColumnType::VarBinary { max_bytes } => {
            max_bytes.into()
        }
        ColumnType::Text { length_bytes } | ColumnType::Blob { length_bytes } => {
            !u64::MAX.unbounded_shl(u32::from(length_bytes).saturating_mul(8))
        }
        _ => 0,
    }
}

/// Whether every value of the text column `was` fits into `now`. Strict mode is no guarantee: servers silently truncate
/// trailing spaces, and some also truncate TEXT values.
fn holds_text(was: &Column, now: &Column) -> bool {
    let characters = |column: &Column| match column.ty {
        ColumnType::Text { .. } => bytes(column),
        _ => bytes(column).checked_div(column.charset.max_char_bytes().into()).unwrap_or(0),
    };
    let fits = match now.ty {
        // No value is larger than 1 GiB.
        ColumnType::Text { length_bytes: 4 } => true,
        ColumnType::Text { .. } if was.charset == now.charset || was.charset.is_utf8() => bytes(now) >= bytes(was),
        ColumnType::Text { .. } => bytes(now) >= characters(was).saturating_mul(now.charset.max_char_bytes().into()),
        _ => characters(now) >= characters(was),
    };
    fits && has_characters(was.charset, now.charset)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `name:size:charset`. For strings, `size` is the maximum byte length, or the size of a TEXT's length
    /// prefix.
    fn column(text: &str) -> Column {
        let mut parts = text.split(':');
        let name = parts.next().unwrap();
        let size = parts.next().unwrap();
        let charset = Charset::from_name(parts.next().unwrap_or("utf8mb4")).unwrap();
        let labels = || size.split(',').map(str::to_owned).collect();
        let ty = match name {
            "char" => ColumnType::Char { max_bytes: size.parse().unwrap() },
            "varchar" => ColumnType::VarChar { max_bytes: size.parse().unwrap() },
            "text" => ColumnType::Text { length_bytes: size.parse().unwrap() },
            "time" => ColumnType::Time { fsp: size.parse().unwrap() },
            "datetime" => ColumnType::DateTime { fsp: size.parse().unwrap() },
            "timestamp" => ColumnType::Timestamp { fsp: size.parse().unwrap() },
            "enum" => ColumnType::Enum { labels: labels(), bytes: 1 },
            _ => ColumnType::Set { labels: labels(), bytes: 1 },
        };
        Column { name: "c".to_owned(), ty, nullable: true, charset, collation: 0 }
    }

    #[test]
    fn only_listed_changes_preserve_values() {
        let best = Conversion { strict: true, ..Conversion::LENIENT };
        // Whether values are preserved under the best settings, and under the worst.
        for (was, now, expected) in [
            ("varchar:40", "varchar:44", [true, true]),
            ("varchar:40", "varchar:36", [false, false]),
            ("varchar:10:latin1", "varchar:40", [true, true]),
            ("varchar:40", "varchar:99:latin1", [false, false]),
            ("varchar:40", "char:400", [false, false]),
            ("char:40", "varchar:40", [true, false]),
            ("varchar:256", "text:1", [false, false]),
            ("text:2", "text:1", [false, false]),
            ("text:1", "varchar:1016", [false, false]),
            ("text:2:latin1", "text:2", [false, false]),
            ("text:2:latin1", "text:3", [true, true]),
            ("time:0", "time:3", [false, false]),
            ("datetime:0", "datetime:3", [true, true]),
            ("timestamp:0", "timestamp:3", [true, false]),
            ("enum:a,b", "enum:b,c,a", [true, true]),
            ("enum:a", "enum:A,a", [true, false]),
            ("enum:5,1", "enum:5", [false, false]),
            ("set:a,b", "set:a,c,b", [true, true]),
            ("set:a,b", "set:b,a", [false, false]),
        ] {
            let found = [best, Conversion::WORST].map(|how| preserves_values(&column(was), &column(now), how));
            assert_eq!(found, expected, "{was} to {now}");
        }
    }
}
