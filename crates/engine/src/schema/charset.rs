//! Which characters a character set can store.

use std::collections::BTreeSet;

use millstream_binlog::Charset;

/// Whether `charset` can store every character in `text`. Rare characters may give a false negative.
pub(crate) fn can_store(charset: Charset, text: &str) -> bool {
    match charset {
        Charset::Utf8mb4 | Charset::Utf16 | Charset::Utf16le | Charset::Utf32 | Charset::Gb18030 => true,
        Charset::Utf8mb3 | Charset::Ucs2 => text.chars().all(|c| c.len_utf8() < 4),
        Charset::Binary | Charset::Ascii => text.is_ascii(),
        _ if charset.has_ascii() && text.is_ascii() => true,
        _ => {
            let known = repertoire(charset);
            text.chars().all(|c| known.contains(&c))
        }
    }
}

/// The characters that are encoded in one or two bytes.
fn repertoire(charset: Charset) -> BTreeSet<char> {
    let mut all = Vec::new();
    for first in 0..=u8::MAX {
        if charset.decode(&[first], &mut all).is_err() && charset.max_char_bytes() > 1 {
            (0..=u8::MAX).for_each(|second| charset.decode(&[first, second], &mut all).unwrap_or_default());
        }
    }
    String::from_utf8_lossy(&all).chars().collect()
}

/// The text as `information_schema` shows it: each 4-byte character becomes `?`.
pub(crate) fn as_shown(text: &str) -> String {
    text.replace(|c: char| c.len_utf8() == 4, "?")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_character_set_stores_only_its_own_characters() {
        for (charset, stored, not_stored) in [
            (Charset::Latin1, "Köln €", "Łódź"),
            (Charset::Gbk, "男,女", "한"),
            (Charset::Utf8mb3, "한", "🌱"),
            (Charset::Swe7, "aä", "["),
            (Charset::Binary, "a", "é"),
        ] {
            assert!(can_store(charset, stored) && !can_store(charset, not_stored), "{charset}");
        }
    }
}
