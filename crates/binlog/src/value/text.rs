//! Fast helpers for the common steps of converting values to text.

/// Whether a byte needs escaping in JSON or is not ASCII. Non-ASCII bytes are negative as `i8`, so one comparison finds
/// them and control characters.
#[inline(always)]
const fn is_special(b: u8) -> bool {
    (b.cast_signed() < 0x20) | (b == b'"') | (b == b'\\')
}

/// The length of the prefix that needs no escaping in a JSON string, up to the first quote, backslash or control
/// character.
#[must_use]
pub fn plain_json_len(bytes: &[u8]) -> usize {
    // Branch-free, so that the compiler vectorizes the check of 16 bytes.
    let has_special =
        |chunk: &[u8; 16]| chunk.iter().fold(false, |any, b| any | (*b < 0x20) | (*b == b'"') | (*b == b'\\'));
    let (chunks, tail) = bytes.as_chunks::<16>();
    let plain = chunks.iter().take_while(|chunk| !has_special(chunk)).count().wrapping_mul(16);
    // Check the tail with one last chunk, which overlaps bytes that are already checked.
    if plain.wrapping_add(tail.len()) == bytes.len() && bytes.last_chunk().is_some_and(|last| !has_special(last)) {
        return bytes.len();
    }
    let rest = bytes.get(plain..).unwrap_or_default();
    plain.wrapping_add(rest.iter().position(|b| matches!(b, 0..0x20 | b'"' | b'\\')).unwrap_or(rest.len()))
}

/// Whether the text is ASCII and needs no escaping in a JSON string. This is true for most values.
#[must_use]
#[inline]
pub fn is_plain_json(text: &[u8]) -> bool {
    let any = |chunk: &[u8; 16]| chunk.iter().fold(false, |any, b| any | is_special(*b));
    let (chunks, tail) = text.as_chunks();
    match text.last_chunk() {
        Some(last) => !chunks.iter().any(any) && !any(last),
        None => !tail.iter().any(|b| is_special(*b)),
    }
}

/// Appends bytes, optimized for short input. Up to 16 bytes are copied as two fixed-size halves that may overlap, which
/// is cheaper than a call to `memcpy`.
#[inline]
pub fn push_short(out: &mut Vec<u8>, text: &[u8]) {
    fn halves<const N: usize>(out: &mut Vec<u8>, text: &[u8]) -> bool {
        if text.len() > N.wrapping_mul(2) {
            return false;
        }
        let Some(first) = text.first_chunk::<N>() else { return false };
        let Some(last) = text.last_chunk::<N>() else { return false };
        let second = out.len().wrapping_add(text.len()).wrapping_sub(N);
        out.extend_from_slice(first);
        out.truncate(second);
        out.extend_from_slice(last);
        true
    }

    match *text {
        _ if text.len() > 16 => out.extend_from_slice(text),
        _ if halves::<8>(out, text) || halves::<4>(out, text) => {}
        [a, b, c] => out.extend_from_slice(&[a, b, c]),
        [a, b] => out.extend_from_slice(&[a, b]),
        [a] => out.push(a),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn short_texts_are_appended_whole(before in "[a-z]{0,40}", text in "[A-Z]{0,40}") {
            let mut out = before.clone().into_bytes();
            push_short(&mut out, text.as_bytes());
            prop_assert_eq!(String::from_utf8(out).unwrap(), before + &text);
        }
    }
}
