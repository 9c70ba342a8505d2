//! Reads small text files: the configuration and secrets.

use std::io::{self, Read as _};
use std::path::Path;

use crate::config::error::UNREADABLE;
use crate::config::units::show_size;

/// The size limit of a configuration. Parsing needs many times the size in memory.
pub(super) const CONFIG_LIMIT: u64 = 8 << 20;
/// The size limit of a secret. Tokens of cloud providers take a few KiB.
const SECRET_LIMIT: u64 = 64 << 10;

/// Reads at most `limit` bytes of text. The path may be a pipe, so the size cannot be checked in advance.
pub(crate) fn read(path: &Path, limit: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    let mut file = std::fs::File::open(path)?.take(limit.saturating_add(1));
    file.read_to_end(&mut bytes)?;
    if file.limit() == 0 {
        let text = format!("it is larger than {}; check that it is the right file", show_size(limit));
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, text));
    }
    let other = "it is not UTF-8; save it as UTF-8 (some editors and shells write UTF-16)";
    String::from_utf8(bytes).map_err(|_| io::Error::new(io::ErrorKind::InvalidData, other))
}

/// The byte order mark, which some editors write at the start of a UTF-8 file.
pub(super) const BOM: char = '\u{feff}';

/// A password or token, without a byte order mark.
pub(super) fn secret(path: &str) -> Result<String, String> {
    let mut text = exact_secret(path)?;
    if text.starts_with(BOM) {
        text.remove(0);
    }
    Ok(text)
}

/// Reads a secret and removes trailing line breaks. Errors name the file but never quote its content.
pub(super) fn exact_secret(path: &str) -> Result<String, String> {
    let mut text = read(Path::new(path), SECRET_LIMIT).map_err(|e| {
        let whole = std::path::absolute(path).unwrap_or_else(|_| path.into());
        format!("the file {whole:?} {UNREADABLE} {e}")
    })?;
    text.truncate(text.trim_end_matches(['\r', '\n']).len());
    Ok(text)
}
