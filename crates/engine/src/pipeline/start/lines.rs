//! Detects a JSON Lines file that is newer than the state, which means that the state is an old copy.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use crate::checkpoint::era_of;

/// How many bytes at the end of the file are checked. A longer line is ignored.
const TAIL: u64 = 1 << 16;

/// Whether the last line within the first `keep` bytes was written in `era`, which is just starting, or in a later one.
pub(crate) fn is_from_later_era(path: &Path, keep: u64, era: u32) -> io::Result<bool> {
    if keep == 0 {
        return Ok(false);
    }

    let mut file = File::open(path)?;
    let from = keep.saturating_sub(TAIL);
    file.seek(SeekFrom::Start(from))?;
    let mut tail = Vec::new();
    file.take(keep.saturating_sub(from)).read_to_end(&mut tail)?;

    let Some(lines) = tail.strip_suffix(b"\n") else { return Ok(true) };
    let last = lines.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let seq =
        serde_json::from_slice::<serde_json::Value>(last).ok().and_then(|line| line.get("seq")?.as_str()?.parse().ok());
    Ok(seq.is_some_and(|seq| era_of(seq) >= era))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkpoint::SEQUENCE_BITS;

    #[test]
    fn last_line_reveals_a_file_from_a_later_era() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("out.jsonl");
        let line = |era: i64| format!("{{\"op\":\"c\",\"seq\":\"{}\"}}\n", (era << SEQUENCE_BITS) | 7);
        let text = format!("{}{}", line(3), line(4));
        std::fs::write(&path, &text).unwrap();
        let length = |text: &str| u64::try_from(text.len()).unwrap();
        for (keep, era, is_rewritten) in [
            (length(&text), 5, false),
            (length(&text), 4, true),
            (length(&line(3)), 4, false),
            (length(&line(3)) - 1, 9, true),
            (0, 1, false),
        ] {
            assert_eq!(is_from_later_era(&path, keep, era).unwrap(), is_rewritten, "{keep} {era}");
        }
    }
}
