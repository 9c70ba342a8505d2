//! Finds a column in a row image by skipping over the preceding values, without decoding them.

use millstream_wire::codec::{Bitmap, Reader};

use super::Row;
use crate::table::{Column, ColumnType};
use crate::value::{ColumnValue, packed_decimal, read_value};

/// A run of adjacent columns in a full row image that can be skipped using only their lengths. None of the columns may
/// be NULL: see [`Row::packed`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    steps: Vec<Step>,
}

/// Describes how to skip one value, or several fixed-length values and an optional length-prefixed value after them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// The number of fixed-length bytes.
    known: usize,
    /// The size of the length prefix, or 0 if no length-prefixed value follows.
    length_bytes: u8,
}

impl Step {
    pub(super) fn fixed_length(self) -> Option<usize> {
        (self.length_bytes == 0).then_some(self.known)
    }

    /// The step that skips one value of this type. Returns `None` for rare types whose length is harder to determine.
    #[must_use]
    pub fn over(ty: &ColumnType) -> Option<Self> {
        let known = |known: usize| Some(Self { known, length_bytes: 0 });
        let counted = |length_bytes: u8| Some(Self { known: 0, length_bytes });
        let long = |length_bytes: u8| counted(if matches!(length_bytes, 1..=3) { length_bytes } else { 4 });
        let fraction = |fsp: u8| usize::from(fsp.min(6).div_ceil(2));

        match ty {
            ColumnType::TinyInt { .. } | ColumnType::Year => known(1),
            ColumnType::SmallInt { .. } => known(2),
            ColumnType::MediumInt { .. } | ColumnType::Date => known(3),
            ColumnType::Int { .. } | ColumnType::Float => known(4),
            ColumnType::BigInt { .. } | ColumnType::Double => known(8),
            ColumnType::Decimal { precision, scale } => known(packed_decimal(*precision, *scale)),
            ColumnType::Bit { bits } => known(usize::from(bits.div_ceil(8))),
            ColumnType::Time { fsp } => known(fraction(*fsp).saturating_add(3)),
            ColumnType::DateTime { fsp } => known(fraction(*fsp).saturating_add(5)),
            ColumnType::Timestamp { fsp } => known(fraction(*fsp).saturating_add(4)),
            ColumnType::Enum { bytes, .. } => known(if *bytes == 1 { 1 } else { 2 }),
            ColumnType::Set { bytes, .. } => known(usize::from(*bytes)),
            ColumnType::Char { max_bytes: max }
            | ColumnType::VarChar { max_bytes: max }
            | ColumnType::Binary { bytes: max }
            | ColumnType::VarBinary { max_bytes: max } => counted(if *max < 256 { 1 } else { 2 }),
            ColumnType::Text { length_bytes } | ColumnType::Blob { length_bytes } => long(*length_bytes),
            ColumnType::Json | ColumnType::Geometry | ColumnType::Vector => counted(4),
            _ => None,
        }
    }

    /// Splits `bytes` into the value and the rest. The value is the length-prefixed value without its prefix if the
    /// step has one, and otherwise all fixed-length bytes. Returns `None` if `bytes` is too short.
    #[inline]
    #[must_use]
    pub fn split(self, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let (known, rest) = bytes.split_at_checked(self.known)?;
        let (length, rest) = match self.length_bytes {
            0 => return Some((known, rest)),
            1 => rest.split_first().map(|(n, rest)| (usize::from(*n), rest))?,
            2 => rest.split_first_chunk().map(|(n, rest)| (usize::from(u16::from_le_bytes(*n)), rest))?,
            4 => rest
                .split_first_chunk()
                .and_then(|(n, rest)| Some((usize::try_from(u32::from_le_bytes(*n)).ok()?, rest)))?,
            n => {
                let mut reader = Reader::new(rest);
                let length = reader.uint_le(usize::from(n), "length").ok()?;
                (usize::try_from(length).ok()?, reader.peek())
            }
        };
        rest.split_at_checked(length)
    }
}

impl Gap {
    /// Precomputes how to skip the values of `columns`, which must be adjacent. Returns `None` if one of them has a
    /// rare type whose length is harder to determine.
    #[must_use]
    pub fn over(columns: &[Column]) -> Option<Self> {
        let mut steps = Vec::new();
        let mut open = Step::default();
        for column in columns {
            let step = Step::over(&column.ty)?;
            open = Step { known: open.known.saturating_add(step.known), length_bytes: step.length_bytes };
            if open.length_bytes > 0 {
                steps.push(core::mem::take(&mut open));
            }
        }
        if open.known > 0 {
            steps.push(open);
        }
        Some(Self { steps })
    }

    /// Skips the values of these columns at the start of `bytes`, and returns the rest. Returns `None` if `bytes` is
    /// too short.
    #[inline]
    #[must_use]
    pub fn pass<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        self.steps.iter().try_fold(bytes, |rest, step| step.split(rest).map(|(_, rest)| rest))
    }
}

impl<'a> Row<'a, '_> {
    /// The concatenated values of a [full](Self::is_full) row. Returns `None` if the row is not full, has JSON diffs,
    /// or has a NULL in its first `columns` columns. Use [`Gap::pass`] and [`Column::read`] to move through the values.
    #[inline]
    #[must_use]
    pub fn packed(&self, columns: usize) -> Option<&'a [u8]> {
        let (nulls, values) = self.bytes.split_at_checked(self.shape.null_bytes)?;
        let is_plain = self.shape.full && self.partial.as_bytes().is_empty() && Bitmap::new(nulls).is_clear(columns);
        is_plain.then_some(values)
    }
}

impl Column {
    /// Decodes this column's value at the start of `bytes`, which is part of a row image. Returns the value and the
    /// remaining bytes, or `None` if the bytes are not a valid value.
    #[inline]
    #[must_use]
    pub fn read<'a>(&self, bytes: &'a [u8]) -> Option<(ColumnValue<'a>, &'a [u8])> {
        let mut reader = Reader::new(bytes);
        let value = read_value::<false>(self, &mut reader).ok()?;
        Some((value, reader.peek()))
    }
}
