//! Finds the bytes that a text key has in a source column whose character set is not Unicode.
//!
//! The server cannot do that for every key: it converts some characters that millstream decodes to `?`, such as the
//! user-defined ones of GBK.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex};

use millstream_binlog::Charset;

use crate::mutex::lock;

/// The most spellings of one key. A few characters have several codes.
const MOST: usize = 256;

type Codes = HashMap<char, Vec<Vec<u8>>>;

/// Decodes every code of up to three bytes. Only EUC-JP has codes of three, and they start with 0x8f.
fn codes(charset: Charset) -> Codes {
    let single = (0..=u8::MAX).map(|byte| vec![byte]);
    let pairs = || (0x8000..=u16::MAX).map(u16::to_be_bytes);
    let double = pairs().filter(|_| charset.max_char_bytes() >= 2).map(Vec::from);
    let triple = pairs().filter(|_| charset.max_char_bytes() == 3).map(|[first, second]| vec![0x8f, first, second]);

    let mut all = Codes::new();
    let mut text = Vec::new();
    for code in single.chain(double).chain(triple) {
        text.clear();
        let decoded = charset.decode(&code, &mut text).ok().and_then(|()| str::from_utf8(&text).ok());
        let mut characters = decoded.unwrap_or_default().chars();
        if let (Some(character), None) = (characters.next(), characters.next()) {
            all.entry(character).or_default().push(code);
        }
    }
    all
}

/// All byte strings that millstream decodes to `text`. Empty if there are none that this module finds, and `None` if
/// there are too many.
pub(super) fn of(text: &str, charset: Charset) -> Option<Vec<Vec<u8>>> {
    static KNOWN: LazyLock<Mutex<HashMap<&str, Arc<Codes>>>> = LazyLock::new(Mutex::default);
    let known = Arc::clone(lock(&KNOWN).entry(charset.name()).or_insert_with(|| Arc::new(codes(charset))));

    let mut all = vec![Vec::new()];
    for character in text.chars() {
        let codes = known.get(&character).map(Vec::as_slice).unwrap_or_default();
        all = all
            .iter()
            .flat_map(|start: &Vec<u8>| codes.iter().map(move |code| [start.as_slice(), code].concat()))
            .collect();
        if all.len() > MOST {
            return None;
        }
    }
    Some(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_of_a_character_is_found() {
        assert_eq!(of("é", Charset::Latin1), Some(vec![vec![0xe9]]));
        assert_eq!(of("a\u{e000}", Charset::Gbk), Some(vec![vec![b'a', 0xaa, 0xa1]]));
        assert_eq!(of("≒", Charset::Cp932), Some(vec![vec![0x81, 0xe0], vec![0x87, 0x90]]));
        assert_eq!(of("表", Charset::Latin1), Some(Vec::new()));
        assert_eq!(of(&"≒".repeat(9), Charset::Cp932), None);
    }
}
