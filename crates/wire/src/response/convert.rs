//! Conversions between [`Value`] and Rust types.

use super::{ColumnDefinition, ColumnType, Value};

/// A type that [`Row::get`](crate::Row::get) can return.
///
/// | Rust type | Accepts |
/// |---|---|
/// | integers | integers, and DECIMAL or text without a decimal point, if the number fits |
/// | `bool` | the same values; zero is `false` |
/// | `f64` | FLOAT and DOUBLE; integers, DECIMAL and numeric text, rounded to the nearest `f64` |
/// | `f32` | FLOAT |
/// | `&str` | strings, DECIMAL and JSON that are valid UTF-8 |
/// | `String` | the same, and numbers, dates and times as [`Value`] displays them |
/// | `&[u8]`, `Vec<u8>` | any [`Value::Bytes`] |
/// | `Option<T>` | NULL, and the values that `T` accepts |
/// | [`Value`] | any value |
///
/// A BIT value converts only to bytes, because servers send it big-endian for a column but as decimal digits for some
/// expressions. To read it as a number, select `column + 0`.
pub trait FromValue<'a>: Sized {
    /// Converts a value of `column`. Returns `None` if this type cannot represent it.
    fn from_value(value: Value<'a>, column: &ColumnDefinition) -> Option<Self>;
}

impl<'a> FromValue<'a> for Value<'a> {
    fn from_value(value: Self, _: &ColumnDefinition) -> Option<Self> {
        Some(value)
    }
}

impl<'a, T: FromValue<'a>> FromValue<'a> for Option<T> {
    fn from_value(value: Value<'a>, column: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Null => Some(None),
            _ => T::from_value(value, column).map(Some),
        }
    }
}

impl<'a> FromValue<'a> for &'a [u8] {
    fn from_value(value: Value<'a>, _: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Bytes(bytes) => Some(bytes),
            Value::Text(text) => Some(text.as_bytes()),
            _ => None,
        }
    }
}

impl FromValue<'_> for Vec<u8> {
    fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
        <&[u8]>::from_value(value, column).map(<[u8]>::to_vec)
    }
}

impl<'a> FromValue<'a> for &'a str {
    fn from_value(value: Value<'a>, column: &ColumnDefinition) -> Option<Self> {
        // The BIT value 49 must not be read as the text "1".
        let bytes = <&[u8]>::from_value(value, column).filter(|_| column.column_type != ColumnType::BIT)?;
        core::str::from_utf8(bytes).ok()
    }
}

impl FromValue<'_> for String {
    fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Null => None,
            Value::Bytes(_) => <&str>::from_value(value, column).map(Self::from),
            _ => Some(value.to_string()),
        }
    }
}

impl FromValue<'_> for i128 {
    fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Int(n) => Some(n.into()),
            Value::UInt(n) => Some(n.into()),
            _ => <&str>::from_value(value, column)?.parse().ok(),
        }
    }
}

macro_rules! integers_from_value {
    ($($integer:ty),*) => {$(
        impl FromValue<'_> for $integer {
            fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
                i128::from_value(value, column)?.try_into().ok()
            }
        }
    )*};
}

integers_from_value!(i8, i16, i32, i64, isize, u8, u16, u32, u64, usize);

impl FromValue<'_> for bool {
    fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
        i128::from_value(value, column).map(|n| n != 0)
    }
}

impl FromValue<'_> for f32 {
    fn from_value(value: Value<'_>, _: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Float(n) => Some(n),
            _ => None,
        }
    }
}

impl FromValue<'_> for f64 {
    fn from_value(value: Value<'_>, column: &ColumnDefinition) -> Option<Self> {
        match value {
            Value::Float(n) => Some(n.into()),
            Value::Double(n) => Some(n),
            Value::Int(n) => Some(n as Self),
            Value::UInt(n) => Some(n as Self),
            _ => <&str>::from_value(value, column)?.parse().ok().filter(|n: &Self| n.is_finite()),
        }
    }
}

macro_rules! numbers_into_value {
    ($variant:ident: $($number:ty),*) => {$(
        impl From<$number> for Value<'_> {
            fn from(number: $number) -> Self {
                Self::$variant(number.into())
            }
        }
    )*};
}

numbers_into_value!(Int: bool, i8, i16, i32, i64);
numbers_into_value!(UInt: u8, u16, u32, u64);
numbers_into_value!(Float: f32);
numbers_into_value!(Double: f64);

impl From<usize> for Value<'_> {
    fn from(number: usize) -> Self {
        Self::UInt(number as u64)
    }
}

macro_rules! references_into_value {
    ($variant:ident: $($target:ty),*) => {$(
        impl<'a> From<&'a $target> for Value<'a> {
            fn from(value: &'a $target) -> Self {
                Self::$variant(value)
            }
        }
    )*};
}

references_into_value!(Text: str, String);
references_into_value!(Bytes: [u8], Vec<u8>);

impl<'a, const N: usize> From<&'a [u8; N]> for Value<'a> {
    fn from(bytes: &'a [u8; N]) -> Self {
        Self::Bytes(bytes)
    }
}

impl<T: Into<Self>> From<Option<T>> for Value<'_> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert<'a, T: FromValue<'a>>(value: impl Into<Value<'a>>) -> Option<T> {
        T::from_value(value.into(), &ColumnDefinition::text("c"))
    }

    #[test]
    fn integers_convert_only_if_they_fit() {
        assert_eq!((convert(u64::MAX), convert(i64::MIN)), (Some(u64::MAX), Some(i64::MIN)));
        assert_eq!([convert::<u8>(255), convert(256), convert(-1)], [Some(255), None, None]);
        assert_eq!([convert::<i64>(b"-12"), convert(b"1.5"), convert(1.0)], [Some(-12), None, None]);
        assert_eq!([convert(0), convert(2), convert(b"ON")], [Some(false), Some(true), None]);
    }

    #[test]
    fn doubles_accept_all_numbers_and_floats_only_float() {
        assert_eq!([convert(2), convert(2u8), convert(2f32), convert(2.0), convert(b"2.00")], [Some(2f64); 5]);
        assert_eq!(convert::<f64>(b"NaN"), None);
        assert_eq!([convert(0.1f32), convert(0.1f64)], [Some(0.1f32), None]);
    }

    #[test]
    fn bit_values_convert_only_to_bytes() {
        let bit = ColumnDefinition { column_type: ColumnType::BIT, ..ColumnDefinition::text("c") };
        assert_eq!(u16::from_value(b"12".into(), &bit), None);
        assert_eq!(String::from_value(b"12".into(), &bit), None);
        assert_eq!(Vec::from_value(b"12".into(), &bit), Some(b"12".to_vec()));
    }

    #[test]
    fn strings_reject_null_and_invalid_utf8() {
        assert_eq!([convert::<String>(Value::Null), convert(b"\xff")], [None, None]);
        assert_eq!([convert::<Option<&str>>(Value::Null), convert(b"\xff")], [Some(None), None]);
        assert_eq!(convert(b"\xff"), Some(vec![0xff_u8]));
        assert_eq!(convert::<String>(Value::Date { year: 2026, month: 1, day: 2 }).unwrap(), "2026-01-02");
    }

    #[test]
    fn parameters_keep_their_type() {
        let values: [Value<'_>; 5] = [true.into(), 7usize.into(), Some("a").into(), b"a".into(), None::<i32>.into()];
        assert_eq!(values, [Value::Int(1), Value::UInt(7), Value::Text("a"), Value::Bytes(b"a"), Value::Null]);
    }
}
