//! Finds a few columns in full row images, without decoding the others.

use millstream_wire::codec::Bitmap;

use super::{Gap, Step};
use crate::table::TableSchema;

/// Finds some columns in the row images that a [`RowLayout`](crate::RowLayout) has split.
#[derive(Clone, Debug)]
pub struct ColumnPicker {
    null_bytes: usize,
    /// The NULL bits up to and including that of the first picked column, if they fit in 64 bits.
    first_nulls: Option<u64>,
    /// How to skip each column that precedes the last selected column.
    steps: Vec<Step>,
    /// The ordinal of each selected column, and how to skip to it from the previous selected column in a row without
    /// NULLs.
    picks: Vec<(usize, Gap)>,
}

impl ColumnPicker {
    /// Creates a picker for the columns with these `ordinals`.
    ///
    /// Returns `None` if the ordinals are out of range or not ascending, or if a column before the last selected one
    /// cannot be skipped by its length ([`Step::over`]).
    #[must_use]
    pub fn new(schema: &TableSchema, ordinals: &[usize]) -> Option<Self> {
        let earlier = schema.columns.get(..=ordinals.last().copied().unwrap_or(0))?.split_last()?.1;
        let steps = earlier.iter().map(|column| Step::over(&column.ty)).collect::<Option<_>>()?;
        let pick = |(from, to): (&usize, &usize)| Some((*to, Gap::over(earlier.get(*from..*to)?)?));
        let picks = [&0].into_iter().chain(ordinals).zip(ordinals).map(pick).collect::<Option<_>>()?;
        let first_nulls = ordinals.first().and_then(|at| Some(u64::MAX >> 63_usize.checked_sub(*at)?));
        Some(Self { first_nulls, null_bytes: Bitmap::byte_len(schema.columns.len()), steps, picks })
    }

    /// Yields the ordinal of each selected column, and the slice of `image` that starts at its value (`None` for NULL).
    ///
    /// Decode the value with [`Column::read`](crate::Column::read). Iteration stops early if the image is truncated.
    #[inline]
    pub fn find<'a>(&self, image: &'a [u8]) -> impl Iterator<Item = (usize, Option<&'a [u8]>)> {
        let (nulls, mut rest) = image.split_at_checked(self.null_bytes).unwrap_or_default();
        let (nulls, mut from) = (Bitmap::new(nulls), 0);
        let has_no_null = nulls.is_clear(self.steps.len());
        self.picks.iter().map_while(move |(at, gap)| {
            rest = if has_no_null { gap.pass(rest)? } else { self.pass(nulls, from..*at, rest)? };
            from = *at;
            Some((*at, (!nulls.is_set(*at)).then_some(rest)))
        })
    }

    /// Like the first item of [`find`](Self::find), but faster. Returns `None` for NULL too.
    #[doc(hidden)]
    #[inline(always)]
    pub fn first<'a>(&self, image: &'a [u8]) -> Option<&'a [u8]> {
        match (self.first_nulls, image.first_chunk()) {
            (Some(mask), Some(nulls)) if u64::from_le_bytes(*nulls) & mask == 0 => {
                self.picks.first()?.1.pass(image.get(self.null_bytes..)?)
            }
            _ => self.find(image).next()?.1,
        }
    }

    fn pass<'a>(&self, nulls: Bitmap<'_>, columns: core::ops::Range<usize>, values: &'a [u8]) -> Option<&'a [u8]> {
        let steps = self.steps.get(columns.clone())?.iter().zip(columns);
        steps.filter(|(_, at)| !nulls.is_set(*at)).try_fold(values, |rest, (step, _)| Some(step.split(rest)?.1))
    }
}
