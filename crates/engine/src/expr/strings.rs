//! Text functions on UTF-8 bytes. Positions and lengths count characters.

use core::cmp::Ordering;
use core::ops::Range;

use crate::key::collator::Collator;

const fn begins_char(byte: u8) -> bool {
    byte & 0xc0 != 0x80
}

pub(super) fn char_length(text: &[u8]) -> usize {
    if text.is_ascii() { text.len() } else { text.iter().filter(|b| begins_char(**b)).count() }
}

/// The number of bytes of the first `chars` characters.
pub(super) fn prefix(text: &[u8], chars: usize) -> usize {
    if text.get(..=chars).unwrap_or(text).is_ascii() {
        return chars.min(text.len());
    }
    text.iter().enumerate().filter(|(_, b)| begins_char(**b)).nth(chars).map_or(text.len(), |(at, _)| at)
}

/// A count of characters; a negative one is zero.
pub(super) fn count(n: i128) -> usize {
    usize::try_from(n.max(0)).unwrap_or(usize::MAX)
}

/// MySQL's SUBSTRING: `position` counts from 1, or from the end if it is negative.
pub(super) fn substring(text: &[u8], position: i128, length: usize) -> Range<usize> {
    let skipped = match position {
        1.. => Some(count(position).saturating_sub(1)),
        0 => None,
        _ => char_length(text).checked_sub(count(position.saturating_neg())),
    };
    let start = skipped.map_or(text.len(), |chars| prefix(text, chars));
    start..start.saturating_add(prefix(text.get(start..).unwrap_or_default(), length))
}

/// The text without leading and trailing spaces.
pub(super) fn trimmed(text: &[u8]) -> Range<usize> {
    let end = text.iter().rposition(|b| *b != b' ').map_or(0, |last| last.saturating_add(1));
    text.iter().position(|b| *b != b' ').unwrap_or(0)..end
}

/// Splits off the first character.
fn first_char(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = if text.first()?.is_ascii() { 1 } else { prefix(text, 1).max(1) };
    text.split_at_checked(length)
}

/// LIKE on text, in a collation or else by bytes.
pub(super) fn like(text: &[u8], pattern: &[u8], collator: Option<&Collator>) -> bool {
    match collator {
        Some(collator) => matches(text, pattern, first_char, |a, b| collator.is_like(a, b)),
        None => matches(text, pattern, first_char, |a, b| a == b),
    }
}

/// LIKE on binary data, in which `_` stands for one byte.
pub(super) fn like_bytes(bytes: &[u8], pattern: &[u8]) -> bool {
    matches(bytes, pattern, |bytes| bytes.split_at_checked(1), |a, b| a == b)
}

/// SQL's LIKE, with a backslash as the escape character. `first` splits off what `_` stands for. It takes at most
/// `text × pattern` steps.
fn matches(
    mut text: &[u8],
    mut pattern: &[u8],
    first: impl Fn(&[u8]) -> Option<(&[u8], &[u8])>,
    is_same: impl Fn(&[u8], &[u8]) -> bool,
) -> bool {
    // Where to try again if the text after the last % does not match.
    let mut retry: Option<(&[u8], &[u8])> = None;
    loop {
        let step = match pattern {
            [] if text.is_empty() => return true,
            [] => None,
            [b'%', rest @ ..] => {
                retry = Some((text, rest));
                Some((text, rest))
            }
            [b'_', rest @ ..] => first(text).map(|(_, text)| (text, rest)),
            _ => {
                let literal = pattern.strip_prefix(b"\\").filter(|rest| !rest.is_empty()).unwrap_or(pattern);
                match (first(text), first(literal)) {
                    (Some((a, text)), Some((b, rest))) if is_same(a, b) => Some((text, rest)),
                    _ => None,
                }
            }
        };
        if step.is_none() {
            retry = retry.and_then(|(text, pattern)| Some((first(text)?.1, pattern)));
        }
        match step.or(retry) {
            Some(next) => (text, pattern) = next,
            None => return false,
        }
    }
}

#[inline]
pub(super) fn hex(byte: u8) -> [u8; 2] {
    let digit = |half: u8| half.wrapping_add(if half < 10 { b'0' } else { b'a' - 10 });
    [digit(byte >> 4), digit(byte & 15)]
}

/// Compares two texts in a collation, or else by bytes.
pub(super) fn compare(a: &[u8], b: &[u8], collator: Option<&Collator>) -> Ordering {
    collator.map_or_else(|| a.cmp(b), |collator| collator.compare(a, b))
}

/// The position of `item` in a comma-separated list, from 1, or 0 if it is not there.
pub(super) fn find_in_set(item: &[u8], list: &[u8], collator: Option<&Collator>) -> usize {
    if list.is_empty() || collator.is_some_and(|collator| !collator.searches(list, item)) {
        return 0;
    }
    let is_item = |member| collator.map_or_else(|| member == item, |collator| collator.is_same_item(item, member));
    let at = list.split(|b| *b == b',').position(is_item);
    at.map_or(0, |at| at.saturating_add(1))
}

/// The byte length of the longest prefix of `text` that fits in `bytes` and ends at a character boundary.
pub(super) fn fitting(text: &[u8], bytes: usize) -> usize {
    text.get(..=bytes).map_or(text.len(), |head| head.iter().rposition(|b| begins_char(*b)).unwrap_or(0))
}
