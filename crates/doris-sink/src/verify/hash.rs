//! Hashes of rows, and their sums.

use md5::{Digest as _, Md5};

/// The MD5 of a row's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowHash(pub(super) [u8; 16]);

impl RowHash {
    pub(super) fn of(text: &[u8]) -> Self {
        Self(Md5::digest(text).into())
    }

    pub(super) fn from_hex(text: &[u8]) -> Option<Self> {
        u128::from_str_radix(str::from_utf8(text).ok()?, 16).ok().map(|n| Self(n.to_be_bytes()))
    }

    /// Splits the MD5 into two numbers, from hex digits 1 to 15 and 17 to 31. Doris 2.1 can convert at most 15 hex
    /// digits to a number.
    const fn halves(self) -> [i128; 2] {
        let all = u128::from_be_bytes(self.0);
        [(all >> 68).cast_signed(), ((all << 64) >> 68).cast_signed()]
    }
}

/// A row count and the sums of both halves of the rows' hashes. It can also hold the difference between two such
/// values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sums(pub(super) [i128; 3]);

impl Sums {
    /// The sums of a single row.
    #[must_use]
    pub const fn of(hash: RowHash) -> Self {
        let [high, low] = hash.halves();
        Self([1, high, low])
    }

    /// Adds the sums of more rows.
    #[must_use]
    pub const fn plus(self, Self([a, b, c]): Self) -> Self {
        let [rows, high, low] = self.0;
        Self([rows.wrapping_add(a), high.wrapping_add(b), low.wrapping_add(c)])
    }

    /// Subtracts the sums of some rows.
    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        self.plus(Self(other.0.map(i128::wrapping_neg)))
    }

    /// The number of rows.
    #[must_use]
    pub fn rows(self) -> u64 {
        u64::try_from(self.0[0]).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_published_test_vectors() {
        assert_eq!(RowHash::from_hex(b"900150983cd24fb0d6963f7d28e17f72"), Some(RowHash::of(b"abc")));
        assert_eq!(Sums::of(RowHash::of(b"abc")).0, [1, 0x0900_1509_83cd_24fb, 0x0d69_63f7_d28e_17f7]);
    }
}
