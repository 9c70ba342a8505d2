//! The types of expressions, and how they map from and to column types.

use core::fmt;

use millstream_binlog::{Charset, Column, ColumnType};

use super::number::{MAX_DIGITS, power};
use super::syntax::CastType;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    /// The type of a column before the table's schema is known. It passes every type check.
    Unknown,
    /// The literal NULL.
    Null,
    /// An integer, a decimal or a truth value. Its magnitude is at most `bound / 10^scale`.
    Number {
        bound: u128,
        scale: u8,
    },
    Float,
    /// UTF-8 text of at most `chars` characters.
    Text {
        chars: u32,
    },
    Bytes,
    Date,
    DateTime {
        fsp: u8,
    },
    /// A TIME value, held as its text. Text does not sort as times do, so it cannot be compared.
    Time {
        fsp: u8,
    },
}

pub(super) const BOOLEAN: Type = Type::Number { bound: 1, scale: 0 };
pub(super) const LONG_TEXT: Type = Type::Text { chars: u32::MAX };

const fn integer(bits: u32, unsigned: bool) -> Type {
    Type::Number { bound: 1 << if unsigned { bits } else { bits.saturating_sub(1) }, scale: 0 }
}

/// Multiplies by `10^exponent`, saturating.
pub(super) fn scaled(bound: u128, exponent: u8) -> u128 {
    bound.saturating_mul(power(exponent).map_or(u128::MAX, i128::unsigned_abs))
}

impl Type {
    pub(super) fn of(ty: &ColumnType, charset: Charset) -> Self {
        use ColumnType as T;
        match *ty {
            T::TinyInt { unsigned } => integer(8, unsigned),
            T::SmallInt { unsigned } => integer(16, unsigned),
            T::MediumInt { unsigned } => integer(24, unsigned),
            T::Int { unsigned } => integer(32, unsigned),
            T::BigInt { unsigned } => integer(64, unsigned),
            T::Bit { bits } => Self::Number { bound: (1_u128 << bits.min(64)).saturating_sub(1), scale: 0 },
            T::Year => integer(16, false),
            T::Decimal { precision, scale } if precision > MAX_DIGITS => Self::Number { bound: u128::MAX, scale },
            T::Decimal { precision, scale } => Self::Number { bound: scaled(1, precision).saturating_sub(1), scale },
            T::Float | T::Double => Self::Float,
            T::Date => Self::Date,
            T::DateTime { fsp } | T::OldDateTime { fsp } | T::Timestamp { fsp } | T::OldTimestamp { fsp } => {
                Self::DateTime { fsp }
            }
            T::Time { fsp } | T::OldTime { fsp } => Self::Time { fsp },
            T::Char { max_bytes } | T::VarChar { max_bytes } => {
                Self::Text { chars: max_bytes.div_ceil(charset.max_char_bytes()) }
            }
            T::Enum { .. } => Self::Text { chars: 255 },
            T::Uuid | T::Inet4 | T::Inet6 => Self::Text { chars: 45 },
            T::Compressed { .. } if charset == Charset::Binary => Self::Bytes,
            T::Text { .. } | T::Set { .. } | T::Json | T::Compressed { .. } => LONG_TEXT,
            T::Binary { .. } | T::VarBinary { .. } | T::Blob { .. } | T::Geometry | T::Vector | T::VarVector { .. } => {
                Self::Bytes
            }
        }
    }

    /// Returns a type that can hold the values of both types; `None` if they are incompatible.
    pub(super) fn join(self, other: Self) -> Option<Self> {
        Some(match (self, other) {
            (Self::Unknown, _) | (_, Self::Unknown) => Self::Unknown,
            (Self::Null, ty) | (ty, Self::Null) => ty,
            (Self::Number { bound: a, scale: s }, Self::Number { bound: b, scale: t }) => {
                let scale = s.max(t);
                Self::Number {
                    bound: scaled(a, scale.saturating_sub(s)).max(scaled(b, scale.saturating_sub(t))),
                    scale,
                }
            }
            (Self::Float | Self::Number { .. }, Self::Float | Self::Number { .. }) => Self::Float,
            (Self::Text { chars: a }, Self::Text { chars: b }) => Self::Text { chars: a.max(b) },
            (Self::Text { .. } | Self::Bytes, Self::Text { .. } | Self::Bytes) => Self::Bytes,
            (Self::Date, ty @ (Self::Date | Self::DateTime { .. })) | (ty @ Self::DateTime { .. }, Self::Date) => ty,
            (Self::DateTime { fsp: a }, Self::DateTime { fsp: b }) => Self::DateTime { fsp: a.max(b) },
            _ => return None,
        })
    }

    /// The column type that stores its values.
    pub(super) fn stored(self) -> ColumnType {
        match self {
            Self::Number { bound, scale: 0 } if bound <= 1 << 63 => ColumnType::BigInt { unsigned: false },
            Self::Number { bound, scale } => {
                let digits = u8::try_from(bound.checked_ilog10().unwrap_or(0)).unwrap_or(u8::MAX).saturating_add(1);
                ColumnType::Decimal { precision: digits.max(scale).min(MAX_DIGITS), scale }
            }
            Self::Float => ColumnType::Double,
            Self::Text { chars: chars @ ..16_384 } => ColumnType::VarChar { max_bytes: chars.max(1).saturating_mul(4) },
            Self::Unknown | Self::Null | Self::Text { .. } | Self::Time { .. } => ColumnType::Text { length_bytes: 4 },
            Self::Bytes => ColumnType::Blob { length_bytes: 4 },
            Self::Date => ColumnType::Date,
            Self::DateTime { fsp } => ColumnType::DateTime { fsp },
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "a column",
            Self::Null => "NULL",
            Self::Number { scale: 0, .. } => "a whole number",
            Self::Number { .. } => "a decimal number",
            Self::Float => "a floating-point number",
            Self::Text { .. } => "text",
            Self::Bytes => "binary data",
            Self::Date => "a date",
            Self::DateTime { .. } => "a date and time",
            Self::Time { .. } => "a TIME value",
        })
    }
}

impl CastType {
    pub(super) const fn stored(self) -> ColumnType {
        match self {
            Self::Boolean => ColumnType::Bit { bits: 1 },
            Self::TinyInt => ColumnType::TinyInt { unsigned: false },
            Self::SmallInt => ColumnType::SmallInt { unsigned: false },
            Self::Int => ColumnType::Int { unsigned: false },
            Self::BigInt | Self::Signed => ColumnType::BigInt { unsigned: false },
            Self::LargeInt | Self::Unsigned => ColumnType::BigInt { unsigned: true },
            Self::Decimal(precision, scale) => ColumnType::Decimal { precision, scale },
            Self::Double => ColumnType::Double,
            Self::Date => ColumnType::Date,
            Self::DateTime(fsp) => ColumnType::DateTime { fsp },
            Self::VarChar(max_bytes) => ColumnType::VarChar { max_bytes },
            Self::String => ColumnType::Text { length_bytes: 4 },
        }
    }
}

/// Whether an expression gives the same results for a column before and after an ALTER that preserves its values. False
/// if the values print differently, for example with more decimal places.
pub(crate) fn reads_alike(before: &Column, after: &Column) -> bool {
    let is_timestamp = |c: &Column| matches!(c.ty, ColumnType::Timestamp { .. } | ColumnType::OldTimestamp { .. });
    match (Type::of(&before.ty, before.charset), Type::of(&after.ty, after.charset)) {
        (Type::Number { scale: a, .. }, Type::Number { scale: b, .. }) => a == b,
        (Type::Text { .. }, Type::Text { .. }) => true,
        (Type::Float, Type::Float) => before.ty == after.ty,
        (a, b) => a == b && is_timestamp(before) == is_timestamp(after),
    }
}
