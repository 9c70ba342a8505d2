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
#[derive(Clone)]
pub struct Key(Repr);

/// The longest key that needs no allocation. A snapshot makes a key for every row.
const INLINE: usize = 22;

#[derive(Clone)]
enum Repr {
    /// A short sort key without text.
    Inline { bytes: [u8; INLINE], len: u8 },
    /// The sort key, followed by `text` bytes of original text.
    Heap { bytes: Box<[u8]>, text: u32 },
}

impl Default for Key {
    fn default() -> Self {
        Self(Repr::Inline { bytes: [0; INLINE], len: 0 })
    }
}

impl Key {
    /// Creates a range bound from its sort key and the original text of the columns that sort by collation weights.
    #[must_use]
    pub fn with_text(order: &[u8], text: &[u8]) -> Self {
        // A key has at most a few KiB.
        Self(Repr::Heap { bytes: [order, text].concat().into(), text: u32::try_from(text.len()).unwrap_or(u32::MAX) })
    }

    /// Becomes a sort key without text. That is faster than moving a new key, whose bytes the CPU is still writing.
    #[inline]
    pub(crate) fn assign(&mut self, order: &[u8]) {
        if let Repr::Inline { bytes, len } = &mut self.0
            && let (Some(start), Ok(short)) = (bytes.get_mut(..order.len()), u8::try_from(order.len()))
        {
            start.copy_from_slice(order);
            *len = short;
        } else {
            *self = order.to_vec().into();
        }
    }

    /// The bytes that are compared.
    #[inline]
    #[must_use]
    pub fn order(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { bytes, len } => bytes.get(..usize::from(*len)),
            Repr::Heap { bytes, text } => bytes.get(..bytes.len().saturating_sub(usize::try_from(*text).unwrap_or(0))),
        }
        .unwrap_or_default()
    }

    /// The original text of the columns that sort by collation weights, as encoded by the codec.
    #[must_use]
    pub fn text(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { .. } => &[],
            Repr::Heap { bytes, .. } => bytes.get(self.order().len()..).unwrap_or_default(),
        }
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
        Self(Repr::Heap { bytes: order.into(), text: 0 })
    }
}

impl From<&[u8]> for Key {
    #[inline]
    fn from(order: &[u8]) -> Self {
        let mut key = Self::default();
        key.assign(order);
        key
    }
}

impl<const N: usize> From<[u8; N]> for Key {
    fn from(order: [u8; N]) -> Self {
        order.as_slice().into()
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
        let a = Key::with_text(&[1, 2], b"a");
        let b = Key::with_text(&[1, 2], b"A");
        assert_eq!(a, b);
        assert_eq!(a, Key::from([1, 2]));
        assert!(a < Key::from([1, 2, 0]) && *a == [1, 2]);
        assert_eq!((a.text(), Key::from([9]).text()), (&b"a"[..], &b""[..]));
        assert_eq!(format!("{a:?}"), "[1, 2] \"a\"");
    }
}
