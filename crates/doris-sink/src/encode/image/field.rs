//! The conversion for each column, selected once per table.

use core::ops::Range;

use fearless_simd::Simd;
use millstream_binlog::{Charset, Column, ColumnType};
use millstream_wire::Value;
use millstream_wire::internal::parse_binary_value;
use millstream_wire::response::ColumnDefinition;

use super::json;
use super::number::{self, DecimalShape, Rounding};
use super::result::ResultField;
use super::temporal::{self, Fraction};
use super::text::{self, ShortLabel};
use super::window::Window;
use crate::encode::value::{Kind, ValuePlan};
use crate::encode::{Zone, selected};

/// The layout of a length-prefixed value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Counted {
    length_bytes: u8,
    /// Extracts the length prefix from a 4-byte read.
    mask: u32,
    /// The maximum length that both source and target allow.
    longest: u32,
    /// The same for the three-byte prefix of a result row's longer values; 0 in a row image.
    longest_extended: u16,
}

impl Counted {
    fn of(ty: &ColumnType, limit: u32) -> Option<Self> {
        let (length_bytes, longest) = match *ty {
            ColumnType::Char { max_bytes: max }
            | ColumnType::VarChar { max_bytes: max }
            | ColumnType::Binary { bytes: max }
            | ColumnType::VarBinary { max_bytes: max } => (if max < 256 { 1 } else { 2 }, max.min(limit)),
            ColumnType::Text { length_bytes: n @ 1..=4 } | ColumnType::Blob { length_bytes: n @ 1..=4 } => (n, limit),
            ColumnType::Json => (4, limit),
            _ => return None,
        };
        let mask = u32::MAX >> (32 - 8 * length_bytes);
        Some(Self { length_bytes, mask, longest: longest.min(MAX_IMAGE as u32), longest_extended: 0 })
    }

    /// The layout of a string in a result row.
    fn length_encoded(limit: u32) -> Self {
        Self {
            length_bytes: 1,
            mask: 0xff,
            longest: limit.min(250),
            longest_extended: limit.min(MAX_IMAGE as u32) as u16,
        }
    }

    #[inline(always)]
    fn read(&self, image: &Window, from: usize) -> Option<Range<usize>> {
        let start = from + usize::from(self.length_bytes);
        let length = u32::from_le_bytes(image.get(from)) & self.mask;
        if length <= self.longest {
            return Some(start..start + length as usize);
        }

        let [0xfc, low, high] = image.get(from) else { return None };
        let length = u16::from_le_bytes([low, high]);
        (1..=self.longest_extended).contains(&length).then(|| from + 3..from + 3 + usize::from(length))
    }
}

/// The maximum size of a row image on the fast path, in bytes.
pub(super) const MAX_IMAGE: usize = 16 << 10;

/// How a column's value is converted from a row image or a result row to CSV.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(super) enum Field {
    Signed {
        bytes: u8,
    },
    Unsigned {
        bytes: u8,
    },
    Bit {
        bytes: u8,
    },
    Year,
    Float,
    Double,
    Decimal(DecimalShape),
    WideDecimal(DecimalShape, Rounding),
    Date,
    Time(Fraction),
    DateTime(Fraction),
    Timestamp(Fraction),
    Zoned(Fraction, Zone),
    Text {
        counted: Counted,
        charset: Charset,
        limit: u32,
    },
    Hex {
        counted: Counted,
        shortest: u32,
    },
    Json {
        counted: Counted,
        limit: u32,
    },
    Enum {
        bytes: u8,
        labels: Box<[ShortLabel]>,
    },
    Set {
        bytes: u8,
        labels: Box<[ShortLabel]>,
    },
    /// A result row's value that has another encoding than in a row image.
    Result(ResultField),
    /// No fast path. The general encoder handles the value if the target needs it.
    Other,
}

impl Field {
    /// `column` is the definition in the binlog. It may differ from the one that `plan` was built for.
    pub(super) fn new(column: &Column, plan: &ValuePlan) -> Option<Self> {
        use ColumnType as T;
        let int = |unsigned: bool, bytes| if unsigned { Self::Unsigned { bytes } } else { Self::Signed { bytes } };
        let limit = plan.limit;
        let charset = column.charset;
        Some(match (&column.ty, &plan.kind) {
            (T::TinyInt { unsigned }, Kind::Int { .. }) => int(*unsigned, 1),
            (T::SmallInt { unsigned }, Kind::Int { .. }) => int(*unsigned, 2),
            (T::MediumInt { unsigned }, Kind::Int { .. }) => int(*unsigned, 3),
            (T::Int { unsigned }, Kind::Int { .. }) => int(*unsigned, 4),
            (T::BigInt { unsigned }, Kind::Int { .. }) => int(*unsigned, 8),
            (T::Bit { bits: bits @ 1..=64 }, Kind::Bit { .. }) => Self::Bit { bytes: bits.div_ceil(8) },
            (T::Year, Kind::Year) => Self::Year,
            (T::Float, Kind::Float) => Self::Float,
            (T::Double, Kind::Double) => Self::Double,
            (T::Decimal { precision, scale }, Kind::Decimal) => Self::Decimal(DecimalShape::new(*precision, *scale)?),
            (T::Decimal { precision, scale }, Kind::WideDecimal { scale: stored }) => {
                Self::WideDecimal(DecimalShape::new(*precision, *scale)?, Rounding::new(*scale, *stored)?)
            }
            (T::Date, Kind::Date) => Self::Date,
            (T::Time { fsp }, Kind::Time { fsp: shown }) if fsp == shown => Self::Time(Fraction::new(*fsp)?),
            (T::DateTime { fsp }, Kind::DateTime { fsp: shown }) if fsp == shown => {
                Self::DateTime(Fraction::new(*fsp)?)
            }
            (T::Timestamp { fsp }, Kind::Timestamp { fsp: shown }) if fsp == shown => {
                Self::Timestamp(Fraction::new(*fsp)?)
            }
            (T::Char { .. } | T::VarChar { .. } | T::Text { .. }, Kind::Text) if charset.has_ascii() => {
                Self::Text { counted: Counted::of(&column.ty, limit)?, charset, limit }
            }
            (T::Binary { .. } | T::VarBinary { .. } | T::Blob { .. }, Kind::Binary { pad }) if !plan.base64 => {
                let shortest = u32::try_from(*pad).ok()?;
                let longest = if shortest > 0 { shortest.min(limit / 2) } else { limit / 2 };
                Self::Hex { counted: Counted::of(&column.ty, longest)?, shortest }
            }
            (T::VarBinary { .. } | T::Blob { .. }, Kind::Utf8 { padded: false }) => {
                Self::Text { counted: Counted::of(&column.ty, limit)?, charset: Charset::Utf8mb4, limit }
            }
            (T::Timestamp { fsp }, Kind::Zoned { fsp: shown, zone }) if fsp == shown => {
                Self::Zoned(Fraction::new(*fsp)?, zone.clone())
            }
            (T::Json, Kind::Json) if plan.parsed_as.is_none() => {
                Self::Json { counted: Counted::of(&column.ty, u32::MAX)?, limit }
            }
            (T::Enum { bytes: bytes @ 1..=2, .. }, Kind::Enum { labels }) => {
                Self::Enum { bytes: *bytes, labels: ShortLabel::all(labels)? }
            }
            (T::Set { bytes: bytes @ 1..=8, .. }, Kind::Set { labels }) => {
                Self::Set { bytes: *bytes, labels: ShortLabel::of_set(labels)? }
            }
            _ => return None,
        })
    }

    /// The conversion of the column `result` of a SELECT that reads `column`.
    pub(super) fn of_result(column: &Column, result: &ColumnDefinition, plan: &ValuePlan) -> Option<Self> {
        use ColumnType as T;

        // Any value shows the column's encoding, and every encoding has one that consists of zero bytes.
        let zeros = [0; 8];
        let (zero, rest) = parse_binary_value(&zeros, result).ok()?;
        let bytes = (zeros.len() - rest.len()) as u8;
        selected::convert(column, zero).filter(|_| zero != Value::Null)?;

        let limit = plan.limit;
        let text = |charset| Self::Text { counted: Counted::length_encoded(limit), charset, limit };
        Some(match (&column.ty, &plan.kind) {
            (
                T::TinyInt { unsigned }
                | T::SmallInt { unsigned }
                | T::MediumInt { unsigned }
                | T::Int { unsigned }
                | T::BigInt { unsigned },
                Kind::Int { .. },
            ) => {
                if *unsigned {
                    Self::Unsigned { bytes }
                } else {
                    Self::Signed { bytes }
                }
            }
            (T::Float, Kind::Float) => Self::Float,
            (T::Double, Kind::Double) => Self::Double,
            (T::Char { .. } | T::VarChar { .. } | T::Text { .. }, Kind::Text) if column.charset.has_ascii() => {
                text(column.charset)
            }
            (T::VarBinary { .. } | T::Blob { .. }, Kind::Utf8 { padded: false }) => text(Charset::Utf8mb4),
            (T::Json, Kind::Json) if plan.parsed_as.is_none() => text(Charset::Utf8mb4),
            (T::Binary { .. } | T::VarBinary { .. } | T::Blob { .. }, Kind::Binary { pad }) if !plan.base64 => {
                let shortest = u32::try_from(*pad).ok()?;
                let longest = if shortest > 0 { shortest.min(limit / 2) } else { limit / 2 };
                Self::Hex { counted: Counted::length_encoded(longest), shortest }
            }
            (T::Enum { .. }, Kind::Enum { labels }) => Self::Enum { bytes, labels: ShortLabel::all(labels)? },
            (T::Set { .. }, Kind::Set { labels }) => Self::Set { bytes, labels: ShortLabel::of_set(labels)? },
            (ty, kind) => Self::Result(ResultField::new(ty, kind, bytes)?),
        })
    }

    /// Encodes the value at `from`, and returns its end offsets in the image and in the line. `unchecked` is set to the
    /// offset of the line's first text that needs UTF-8 validation.
    #[inline(always)]
    pub(super) fn write<S: Simd>(
        &self,
        simd: S,
        image: &Window,
        from: usize,
        out: &mut Window,
        at: usize,
        unchecked: &mut usize,
    ) -> Option<(usize, usize)> {
        let behind = |bytes: u8| from + usize::from(bytes);
        let fraction = |fraction: Fraction, bytes: u8, out: &mut Window, at| {
            Some((behind(bytes + fraction.bytes), fraction.write(image, behind(bytes), out, at)?))
        };
        Some(match self {
            Self::Signed { bytes } => {
                let excess = 64 - 8 * bytes;
                (behind(*bytes), number::signed(out, at, i64::from_le_bytes(image.get(from)) << excess >> excess))
            }
            Self::Unsigned { bytes } => (behind(*bytes), number::unsigned(out, at, image.little(from, *bytes))),
            Self::Bit { bytes } => (behind(*bytes), number::unsigned(out, at, image.big(from, *bytes))),
            Self::Year => (behind(1), number::unsigned(out, at, u64::from(image.byte(from).checked_sub(1)?) + 1901)),
            Self::Float => (behind(4), number::float(out, at, f32::from_le_bytes(image.get(from)))?),
            Self::Double => (behind(8), number::double(out, at, f64::from_le_bytes(image.get(from)))?),
            Self::Decimal(shape) => (behind(shape.bytes), shape.write(image, from, out, at)?),
            Self::WideDecimal(shape, rounding) => (behind(shape.bytes), rounding.write(shape, image, from, out, at)?),
            Self::Date => (behind(3), temporal::date(out, at, image.little(from, 3) as u32)?),
            Self::Time(digits) => {
                let at = temporal::time(out, at, image.big(from, 3) as u32)?;
                fraction(*digits, 3, out, at)?
            }
            Self::DateTime(digits) => {
                let at = temporal::datetime(out, at, image.big(from, 5))?;
                fraction(*digits, 5, out, at)?
            }
            Self::Timestamp(digits) => {
                let at = temporal::utc(out, at, u32::from_be_bytes(image.get(from)))?;
                fraction(*digits, 4, out, at)?
            }
            Self::Zoned(digits, zone) => {
                let at = temporal::local(out, at, u32::from_be_bytes(image.get(from)), zone)?;
                fraction(*digits, 4, out, at)?
            }
            Self::Text { counted, charset, limit } => {
                let text = counted.read(image, from)?;
                let copied = (text.end, at + (text.end - text.start));
                if text.end - text.start == 2 && image.get(text.start) == *b"\\N" {
                    return None;
                }
                let is_ascii = text::copy(simd, image, text.clone(), out, at)?;
                match charset {
                    Charset::Utf8mb4 | Charset::Utf8mb3 => {
                        *unchecked = (at | usize::from(is_ascii).wrapping_neg()).min(*unchecked);
                        copied
                    }
                    _ if is_ascii => copied,
                    Charset::Latin1 => {
                        (text.end, text::latin1(simd, image, text, out, at).filter(|end| end - at <= *limit as usize)?)
                    }
                    _ => return None,
                }
            }
            Self::Hex { counted, shortest } => {
                let bytes = counted.read(image, from).filter(|bytes| bytes.end - bytes.start >= *shortest as usize)?;
                (bytes.end, text::hex(simd, image, bytes, out, at))
            }
            Self::Json { counted, limit } => {
                let bytes = counted.read(image, from)?;
                *unchecked = at.min(*unchecked);
                (bytes.end, json::document(simd, image, bytes, out, at).filter(|end| end - at <= *limit as usize)?)
            }
            Self::Enum { bytes, labels } => {
                (behind(*bytes), labels.get((image.little(from, *bytes) as usize).wrapping_sub(1))?.write(out, at))
            }
            Self::Set { bytes, labels } => {
                let mut bits = image.little(from, *bytes);
                let mut next = at;
                let mut end = at;
                while bits != 0 {
                    end = labels.get(bits.trailing_zeros() as usize)?.write(out, next);
                    bits &= bits - 1;
                    next = end + 1;
                }
                (behind(*bytes), end)
            }
            Self::Result(field) => field.write(simd, image, from, out, at)?,
            Self::Other => return None,
        })
    }
}
