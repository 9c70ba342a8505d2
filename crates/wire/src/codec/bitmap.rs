/// A borrowed bitmap, least significant bit first (null bitmaps and present-column bitmaps).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bitmap<'a> {
    bytes: &'a [u8],
}

impl<'a> Bitmap<'a> {
    /// A bitmap over `bytes`. Bits beyond its end read as 0.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self { bytes }
    }

    /// The number of bytes needed for a bitmap of `bits` bits.
    #[must_use]
    pub const fn byte_len(bits: usize) -> usize {
        bits.div_ceil(8)
    }

    /// Bit `i`.
    #[inline]
    #[must_use]
    pub fn is_set(&self, i: usize) -> bool {
        self.bytes.get(i >> 3).is_some_and(|b| (b >> (i & 7)) & 1 == 1)
    }

    /// The index of the first set bit at or after `from`. Skips zero bytes without testing each bit.
    #[inline]
    #[must_use]
    pub fn next_set(&self, from: usize) -> Option<usize> {
        let at = from >> 3;
        let low = |at: usize, byte: u8| {
            let bit = usize::try_from(byte.trailing_zeros()).unwrap_or(0);
            Some(at.wrapping_mul(8).wrapping_add(bit))
        };
        match self.bytes.get(at)? & (0xff << (from & 7)) {
            0 => {}
            first => return low(at, first),
        }
        let at = at.wrapping_add(1);
        let (zeros, byte) = self.bytes.get(at..)?.iter().enumerate().find(|(_, b)| **b != 0)?;
        low(at.wrapping_add(zeros), *byte)
    }

    /// Whether the first `bits` bits are all set.
    #[inline]
    #[must_use]
    pub fn is_full(&self, bits: usize) -> bool {
        let Some((whole, rest)) = self.bytes.split_at_checked(bits >> 3) else { return false };
        let mask = !(0xff << (bits & 7));
        whole.iter().all(|b| *b == 0xff) && (mask == 0 || rest.first().is_some_and(|b| b & mask == mask))
    }

    /// Whether none of the first `bits` bits is set.
    #[inline]
    #[must_use]
    pub fn is_clear(&self, bits: usize) -> bool {
        let whole = bits >> 3;
        let rest = self.bytes.get(whole).is_none_or(|b| b & !(0xff << (bits & 7)) == 0);
        rest && self.bytes.iter().take(whole).all(|b| *b == 0)
    }

    /// How many of the first `bits` bits are set.
    #[must_use]
    pub fn count_ones(&self, bits: usize) -> usize {
        let whole = bits >> 3;
        let full: u32 = self.bytes.iter().take(whole).map(|b| b.count_ones()).sum();
        let rest = self.bytes.get(whole).map_or(0, |b| {
            let mask = (1u16 << (bits & 7)).wrapping_sub(1);
            (u16::from(*b) & mask).count_ones()
        });
        usize::try_from(full.saturating_add(rest)).unwrap_or(usize::MAX)
    }

    /// Iterates over all bits, including the padding bits of the last byte.
    #[inline]
    #[must_use]
    pub fn bits(&self) -> Bits<'a> {
        Bits { bytes: self.bytes.iter(), byte: 1 }
    }

    /// The underlying bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &'a [u8] {
        self.bytes
    }
}

/// See [`Bitmap::bits`].
#[derive(Clone, Debug)]
pub struct Bits<'a> {
    bytes: core::slice::Iter<'a, u8>,
    /// The unread bits of the current byte, below a sentinel bit that marks their end.
    byte: u32,
}

impl Iterator for Bits<'_> {
    type Item = bool;

    #[inline]
    fn next(&mut self) -> Option<bool> {
        if self.byte == 1 {
            self.byte = 0x100 | u32::from(*self.bytes.next()?);
        }
        let bit = self.byte & 1 == 1;
        self.byte >>= 1;
        Some(bit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_bits_in_range() {
        let b = Bitmap::new(&[0b1010_1010, 0xff]);
        assert_eq!(b.count_ones(8), 4);
        assert_eq!(b.count_ones(11), 7);
        assert_eq!(b.count_ones(16), 12);
        assert!(b.is_set(1) && !b.is_set(0) && !b.is_set(16));
        assert_eq!(Bitmap::byte_len(9), 2);
    }

    #[test]
    fn a_bitmap_is_full_if_all_bits_in_range_are_set() {
        let b = Bitmap::new(&[0xff, 0b0000_0111]);
        for bits in 0..40 {
            assert_eq!(b.is_full(bits), (0..bits).all(|i| b.is_set(i)), "{bits}");
        }
    }

    #[test]
    fn a_bitmap_is_clear_if_no_bit_in_range_is_set() {
        for bytes in [[0, 0, 0], [1, 0, 0], [0, 0b0001_0000, 0], [0, 0, 0x80]] {
            let b = Bitmap::new(&bytes);
            for bits in 0..40 {
                assert_eq!(b.is_clear(bits), (0..bits).all(|i| !b.is_set(i)), "{bytes:?} {bits}");
            }
        }
    }

    #[test]
    fn bit_iteration_matches_is_set() {
        for bytes in [&[][..], &[0], &[1], &[0b1010_1010, 0xff, 0, 0x80]] {
            let b = Bitmap::new(bytes);
            let bits: Vec<bool> = b.bits().collect();
            assert_eq!(bits, (0..bytes.len() * 8).map(|i| b.is_set(i)).collect::<Vec<_>>(), "{bytes:?}");
        }
    }

    #[test]
    fn next_set_finds_what_is_set() {
        for bytes in [&[][..], &[0], &[0b1010_1010, 0xff], &[0, 0, 0x80, 0, 1], &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0x40, 0]] {
            let b = Bitmap::new(bytes);
            for from in 0..bytes.len() * 8 + 9 {
                assert_eq!(b.next_set(from), (from..bytes.len() * 8).find(|i| b.is_set(*i)), "{bytes:?} from {from}");
            }
        }
    }
}
