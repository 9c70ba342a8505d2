//! The verification files in the state directory. They contain keys and rows, so only their owner can read them.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};

/// Sweeps, and what they have found.
pub(crate) const SWEEPS: &str = "verify.json";
/// Old and new row of each repair.
pub(crate) const REPAIRS: &str = "repairs.jsonl";
/// The sums of the loads of append targets.
pub(crate) const LOAD_SUMS: &str = "load-sums.jsonl";
/// What targets held before the pipeline wrote to them.
pub(crate) const KEPT: &str = "kept-rows.jsonl";

pub(crate) fn path(dir: &Path, name: &str) -> PathBuf {
    dir.join(name)
}

/// Forgets what was noted of targets that another machine has loaded since. Their rows count as an earlier release's do.
pub(crate) fn forget(dir: &Path) -> io::Result<()> {
    [SWEEPS, LOAD_SUMS, KEPT]
        .iter()
        .map(|name| path(dir, name))
        .filter(|path| path.exists())
        .try_for_each(fs::remove_file)
}

fn named(path: &Path, e: &io::Error) -> io::Error {
    io::Error::new(e.kind(), format!("cannot write {}: {e}", path.display()))
}

/// Makes `text` the file's content, durably and in one step.
pub(crate) fn replace(dir: &Path, name: &str, text: &[u8]) -> io::Result<()> {
    let (path, new) = (path(dir, name), path(dir, &format!("{name}.new")));
    let write = || {
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        file.write_all(text)?;
        file.sync_data()?;
        fs::rename(&new, &path)?;
        File::open(dir)?.sync_all()
    };
    write().map_err(|e| named(&path, &e))
}

/// Opens a file of lines for more of them. One that a kill has cut off stays a line of its own.
pub(crate) fn open_lines(dir: &Path, name: &str) -> io::Result<File> {
    let mut file = OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path(dir, name))?;
    let mut last = [b'\n'];
    match file.metadata()?.len().checked_sub(1) {
        Some(at) => file.read_exact_at(&mut last, at)?,
        None => File::open(dir)?.sync_all()?,
    }
    if last != [b'\n'] {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Adds lines to a file, durably.
pub(crate) fn append(dir: &Path, name: &str, lines: &str) -> io::Result<()> {
    let write = |mut file: File| file.write_all(lines.as_bytes()).and_then(|()| file.sync_data());
    open_lines(dir, name).and_then(write).map_err(|e| named(&path(dir, name), &e))
}

/// A short name for a description, the same in every run.
pub(crate) fn fingerprint(of: &impl core::fmt::Debug) -> u64 {
    Sha256::digest(format!("{of:?}")).first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}
