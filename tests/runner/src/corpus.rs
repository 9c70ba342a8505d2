//! The binlogs and protocol captures in `tests/fixtures/corpus`.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A directory of the corpus, such as `wire/mysql-9.7.4`. The first call unpacks the archive next to the test program.
///
/// # Panics
/// If the archive cannot be unpacked.
pub fn corpus(directory: &str) -> PathBuf {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fixtures/corpus/generated.tar.zst");
    let root = unpacked(&archive).unwrap_or_else(|error| panic!("cannot unpack {}: {error}", archive.display()));
    root.join(directory)
}

fn unpacked(archive: &Path) -> io::Result<PathBuf> {
    let compressed = fs::read(archive)?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&compressed);
    let root = std::env::current_exe()?.with_file_name(format!("corpus-{:016x}", hasher.finish()));

    // Several workers may ask at once.
    let lock = File::create(root.with_extension("lock"))?;
    lock.lock()?;
    if root.is_dir() {
        return Ok(root);
    }

    let mut tar = tempfile::tempfile()?;
    zstd::stream::copy_decode(compressed.as_slice(), &mut tar)?;
    io::Seek::rewind(&mut tar)?;

    let partial = root.with_extension("partial");
    fs::create_dir_all(&partial)?;
    let status = Command::new("tar").args(["-xf", "-", "-C"]).arg(&partial).stdin(tar).status()?;
    if !status.success() {
        return Err(io::Error::other(format!("tar ended with {status}")));
    }
    fs::rename(partial, &root)?;
    Ok(root)
}
