//! Encoded keys and key ranges.

use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Deref;

/// A complete key, encoded as bytes that sort in the server's order ([`crate::key::KeyCodec`]). A key used as a range
/// bound also stores the text of the parts that are ordered by collation weights, because SQL statements need that text
/// and weights cannot be converted back. Comparisons ignore the text, so keys that the server considers equal are equal
/// here too.
#[derive(Clone, Default)]
pub struct Key {
    /// The sort key, followed by the original text.
    bytes: Box<[u8]>,
    order: usize,
}

impl Key {
    /// Creates a range bound from its sort key and the original text of the columns that sort by collation weights.
    #[must_use]
    pub fn with_text(order: &[u8], text: &[u8]) -> Self {
        Self { bytes: [order, text].concat().into_boxed_slice(), order: order.len() }
    }

    /// The bytes that are compared.
    #[must_use]
    pub fn order(&self) -> &[u8] {
        self.bytes.get(..self.order).unwrap_or(&self.bytes)
    }

    /// The original text of the columns that sort by collation weights, as encoded by the codec.
    #[must_use]
    pub fn text(&self) -> &[u8] {
        self.bytes.get(self.order..).unwrap_or_default()
    }
}

impl Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.order()
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self.order()
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.order() == other.order()
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.order().cmp(other.order())
    }
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.order().hash(state);
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.order())?;
        if self.text().is_empty() { Ok(()) } else { write!(f, " \"{}\"", self.text().escape_ascii()) }
    }
}

impl From<Vec<u8>> for Key {
    fn from(order: Vec<u8>) -> Self {
        Self { order: order.len(), bytes: order.into_boxed_slice() }
    }
}

impl From<&[u8]> for Key {
    fn from(order: &[u8]) -> Self {
        Self { order: order.len(), bytes: order.into() }
    }
}

impl<const N: usize> From<[u8; N]> for Key {
    fn from(order: [u8; N]) -> Self {
        Self { order: N, bytes: order.into() }
    }
}

/// The keys above `lo`, up to and including `hi`. `None` leaves that side unbounded.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct KeyRange {
    /// Exclusive lower bound.
    pub lo: Option<Key>,
    /// Inclusive upper bound.
    pub hi: Option<Key>,
}

impl KeyRange {
    /// Whether `key` lies in the range.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.lo.as_deref().is_none_or(|lo| key > lo) && self.hi.as_deref().is_none_or(|hi| key <= hi)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_comparison_ignores_the_stored_text() {
        let (a, b) = (Key::with_text(&[1, 2], b"a"), Key::with_text(&[1, 2], b"A"));
        assert_eq!(a, b);
        assert_eq!(a, Key::from([1, 2]));
        assert!(a < Key::from([1, 2, 0]) && *a == [1, 2]);
        assert_eq!((a.text(), Key::from([9]).text()), (&b"a"[..], &b""[..]));
        assert_eq!(format!("{a:?}"), "[1, 2] \"a\"");
    }
}
