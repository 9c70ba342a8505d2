//! Encodes a target's keys as bytes that sort in the same order as in Doris.

use core::ops::Bound;

const NULL: u8 = 0;
const NEGATIVE: u8 = 1;
const POSITIVE: u8 = 2;
const TEXT: u8 = 3;

/// One column of a key, as Doris prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "each is written otherwise")]
pub enum KeyPart {
    /// NULL, which is possible if the user created the table with a nullable key.
    Null,
    /// Digits, with the same scale in every row.
    Number(String),
    /// A text, a date or a time.
    Text(String),
}

impl KeyPart {
    /// Its text; `None` for NULL.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Null => None,
            Self::Number(text) | Self::Text(text) => Some(text),
        }
    }

    pub(crate) fn literal(&self) -> Option<String> {
        let text = self.text()?;
        let bare = matches!(self, Self::Number(_)) && text.bytes().all(|b| b.is_ascii_digit() || b"-.".contains(&b));
        let escaped = || text.replace('\\', "\\\\").replace('\'', "\\'").replace('\0', "\\0");
        Some(if bare { text.to_owned() } else { format!("'{}'", escaped()) })
    }
}

/// A row's key in the target table. Keys that are equal only under the source's collation are different here.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SinkKey(pub Vec<u8>);

impl SinkKey {
    pub(super) fn push(&mut self, text: Option<&[u8]>, is_number: bool) {
        let length = |digits: &[u8]| u8::try_from(digits.len()).unwrap_or(u8::MAX);
        match text {
            None => self.0.push(NULL),
            Some([b'-', digits @ ..]) if is_number => {
                self.0.extend([NEGATIVE, !length(digits)]);
                self.0.extend(digits.iter().map(|digit| !digit));
            }
            Some(digits) if is_number => {
                self.0.extend([POSITIVE, length(digits)]);
                self.0.extend_from_slice(digits);
            }
            Some(text) => {
                // UTF-8 never contains 255, so adding 1 to each byte frees 0 for the terminator.
                self.0.push(TEXT);
                self.0.extend(text.iter().map(|b| b.saturating_add(1)));
                self.0.push(0);
            }
        }
    }

    /// Iterates over the key's columns. Stops at the first one that cannot be decoded.
    pub fn parts(&self) -> impl Iterator<Item = KeyPart> {
        let mut bytes = self.0.iter().copied();
        core::iter::from_fn(move || match bytes.next()? {
            NULL => Some(KeyPart::Null),
            NEGATIVE => {
                let length = usize::from(!bytes.next()?);
                let digits = bytes.by_ref().take(length).map(|digit| char::from(!digit));
                Some(KeyPart::Number(core::iter::once('-').chain(digits).collect()))
            }
            POSITIVE => {
                let length = usize::from(bytes.next()?);
                Some(KeyPart::Number(bytes.by_ref().take(length).map(char::from).collect()))
            }
            _ => {
                let text: Vec<u8> = bytes.by_ref().map_while(|b| b.checked_sub(1)).collect();
                Some(KeyPart::Text(String::from_utf8_lossy(&text).into_owned()))
            }
        })
    }
}

/// A key range that excludes `lo` and includes `hi`. `None` means unbounded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SinkRange {
    /// Exclusive lower bound.
    pub lo: Option<SinkKey>,
    /// Inclusive upper bound.
    pub hi: Option<SinkKey>,
}

impl SinkRange {
    /// Whether the range contains the key.
    #[must_use]
    pub fn contains(&self, key: &SinkKey) -> bool {
        self.lo.as_ref().is_none_or(|lo| lo < key) && !self.is_below(key)
    }

    /// Whether the whole range is below the key.
    #[must_use]
    pub fn is_below(&self, key: &SinkKey) -> bool {
        self.hi.as_ref().is_some_and(|hi| hi < key)
    }

    /// The bounds in the form that ordered maps accept.
    #[must_use]
    pub fn bounds(&self) -> (Bound<&SinkKey>, Bound<&SinkKey>) {
        let lo = self.lo.as_ref();
        let hi = self.hi.as_ref();
        (lo.map_or(Bound::Unbounded, Bound::Excluded), hi.map_or(Bound::Unbounded, Bound::Included))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn key((text, number): &(String, i64)) -> SinkKey {
        let mut key = SinkKey::default();
        key.push(Some(text.as_bytes()), false);
        key.push(Some(number.to_string().as_bytes()), true);
        key
    }

    proptest! {
        #[test]
        fn keys_sort_as_their_values_and_read_back(a in ("[\0aü]{0,2}", -1200..1200_i64), b in ("[\0aü]{0,2}", -1200..1200_i64)) {
            prop_assert_eq!(key(&a).cmp(&key(&b)), a.cmp(&b));
            prop_assert_eq!(key(&a).parts().collect::<Vec<_>>(), [KeyPart::Text(a.0), KeyPart::Number(a.1.to_string())]);
        }

        #[test]
        fn decoding_arbitrary_bytes_yields_a_bounded_number_of_parts(bytes in prop::collection::vec(prop_oneof![0..4_u8, any::<u8>()], 0..30)) {
            prop_assert!(SinkKey(bytes.clone()).parts().count() <= bytes.len());
        }
    }
}
