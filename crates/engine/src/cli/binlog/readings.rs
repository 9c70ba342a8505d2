//! Finds what else a value can mean, where the binlog lacks a fact about its column.

use std::borrow::Cow;

use millstream_binlog::reader::Missing;
use millstream_binlog::value::TextForm;
use millstream_binlog::{Charset, Column, ColumnType, ColumnValue};

/// The maximum size of a compressed value after decompression.
const MAX_INFLATED: usize = 1 << 30;

/// A value, with what is known about its column.
#[derive(Clone, Copy)]
pub(crate) struct Cell<'a> {
    pub(crate) column: &'a Column,
    pub(crate) missing: Option<Missing>,
    pub(crate) value: ColumnValue<'a>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reading<'a> {
    /// A negative integer, if its column is UNSIGNED.
    Unsigned(u64),
    /// Bytes of an unknown character set that look like text. They need not be valid UTF-8.
    Text(Cow<'a, [u8]>),
    /// Printable UTF-8 in a VARBINARY or BLOB column.
    Binary(Cow<'a, [u8]>),
}

impl<'a> Cell<'a> {
    /// Like [`Column::write_text`], but writes the number for a label that the catalog may have damaged.
    pub(crate) fn write_text(self, out: &mut Vec<u8>) -> TextForm {
        out.clear();
        let form = self.column.write_text(self.value, out);
        if self.missing != Some(Missing::Label) || !out.contains(&b'?') {
            return form;
        }

        *out = self.value.to_string().into_bytes();
        if matches!(self.value, ColumnValue::Set(_)) { TextForm::WideNumber } else { TextForm::Number }
    }

    #[inline]
    pub(crate) fn other_reading(self) -> Option<Reading<'a>> {
        match (self.value, self.missing) {
            (ColumnValue::Int(signed @ ..0), Some(Missing::Signedness)) => {
                let mask = match self.column.ty {
                    ColumnType::TinyInt { .. } => 0xff,
                    ColumnType::SmallInt { .. } => 0xffff,
                    ColumnType::MediumInt { .. } => 0xff_ffff,
                    ColumnType::Int { .. } => 0xffff_ffff,
                    _ => u64::MAX,
                };
                Some(Reading::Unsigned(signed.cast_unsigned() & mask))
            }
            (_, Some(Missing::Charset)) => {
                // Text in a character set such as latin1 has some bytes that are not UTF-8.
                let is_text = |bytes: &Cow<'_, [u8]>| unprintable(bytes) <= bytes.len() / 3;
                self.bytes().filter(is_text).map(Reading::Text)
            }
            (ColumnValue::Bytes(_) | ColumnValue::Compressed { .. }, None)
                if !matches!(self.column.ty, ColumnType::Binary { .. }) =>
            {
                self.bytes().filter(|bytes| !bytes.is_empty() && unprintable(bytes) == 0).map(Reading::Binary)
            }
            _ => None,
        }
    }

    fn bytes(self) -> Option<Cow<'a, [u8]>> {
        match self.value {
            ColumnValue::Bytes(bytes) => Some(bytes.into()),
            ColumnValue::Compressed { value, charset: Charset::Binary } => {
                let mut bytes = Vec::new();
                value.inflate(MAX_INFLATED, &mut bytes).ok()?;
                Some(bytes.into())
            }
            _ => None,
        }
    }
}

/// Unlike `==`, it tells the two zeros of a floating-point type apart.
#[inline]
pub(crate) fn is_identical(one: ColumnValue<'_>, other: ColumnValue<'_>) -> bool {
    match (one, other) {
        (ColumnValue::Float(one), ColumnValue::Float(other)) => one.to_bits() == other.to_bits(),
        (ColumnValue::Double(one), ColumnValue::Double(other)) => one.to_bits() == other.to_bits(),
        _ => one == other,
    }
}

/// The number of invalid bytes and of control characters other than white space.
fn unprintable(bytes: &[u8]) -> usize {
    let is_control = |c: &char| c.is_control() && !c.is_ascii_whitespace();
    let counts =
        bytes.utf8_chunks().map(|chunk| [chunk.valid().chars().filter(is_control).count(), chunk.invalid().len()]);
    counts.flatten().sum()
}
