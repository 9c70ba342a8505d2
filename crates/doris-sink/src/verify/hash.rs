//! Hashes of rows, and their sums.

use md5::{Digest as _, Md5};

/// The MD5 of a row's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowHash([u8; 16]);

impl RowHash {
    pub(super) fn of(text: &[u8]) -> Self {
        Self(Md5::digest(text).into())
    }

    pub(super) fn from_hex(text: &[u8]) -> Option<Self> {
        u128::from_str_radix(str::from_utf8(text).ok()?, 16).ok().map(|n| Self(n.to_be_bytes()))
    }

    /// Hex digits 1 to 15 and 17 to 31: Doris 2.1 reads no more than 15 into a number.
    const fn halves(self) -> [i128; 2] {
        let all = u128::from_be_bytes(self.0);
        [(all >> 68).cast_signed(), ((all << 64) >> 68).cast_signed()]
    }
}

/// The number of some rows and the sums of both halves of their hashes; or a difference of two such.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sums(pub(super) [i128; 3]);

impl Sums {
    /// Those of one row.
    #[must_use]
    pub const fn of(hash: RowHash) -> Self {
        let [high, low] = hash.halves();
        Self([1, high, low])
    }

    /// With more rows.
    #[must_use]
    pub const fn plus(self, Self([a, b, c]): Self) -> Self {
        let [rows, high, low] = self.0;
        Self([rows.wrapping_add(a), high.wrapping_add(b), low.wrapping_add(c)])
    }

    /// Without some rows.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.plus(Self(other.0.map(i128::wrapping_neg)))
    }

    /// How many rows.
    #[must_use]
    pub fn rows(self) -> u64 {
        u64::try_from(self.0[0]).unwrap_or(0)
    }
}

/// Doris' `murmur_hash3_32`. Every row of an append target is hashed on its way, for which MD5 is too slow.
#[must_use]
pub fn line_hash(line: &[u8]) -> i32 {
    murmur3(line, 104_729).cast_signed()
}

/// MurmurHash3, x86_32.
fn murmur3(bytes: &[u8], seed: u32) -> u32 {
    let mixed = |word: u32| word.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
    let (words, rest) = bytes.as_chunks::<4>();
    let mut hash = seed;
    for word in words {
        hash = (hash ^ mixed(u32::from_le_bytes(*word))).rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64);
    }
    hash ^= mixed(rest.iter().rev().fold(0, |word, b| word << 8 | u32::from(*b)));
    hash ^= u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    hash = (hash ^ hash >> 16).wrapping_mul(0x85eb_ca6b);
    hash = (hash ^ hash >> 13).wrapping_mul(0xc2b2_ae35);
    hash ^ hash >> 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_the_published_ones() {
        assert_eq!(RowHash::from_hex(b"900150983cd24fb0d6963f7d28e17f72"), Some(RowHash::of(b"abc")));
        assert_eq!(Sums::of(RowHash::of(b"abc")).0, [1, 0x0900_1509_83cd_24fb, 0x0d69_63f7_d28e_17f7]);
        assert_eq!(murmur3(b"", 1), 0x514e_28b7);
        assert_eq!(murmur3(b"hello", 0), 613_153_351);
        assert_eq!(line_hash(b"hello"), 1_321_743_225);
    }
}
