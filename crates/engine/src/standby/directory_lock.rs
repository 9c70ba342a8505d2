//! Locks a local directory for each process. The directory contains the control socket and temporary files.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use crate::checkpoint::remote::Engine;
use crate::checkpoint::{FileBackend, StoreError};
use crate::config::state_dir::SEAT;
use crate::error::RunError;
use crate::random::random_bits;

/// The directories available to processes that share a `state.dir`.
pub(crate) fn seats(dir: &Path) -> impl Iterator<Item = PathBuf> {
    [dir.to_owned()].into_iter().chain((2..=8).map(|n| dir.join(format!("engine-{n}"))))
}

/// A name and an id for this process.
pub(crate) fn new_engine() -> Result<Engine, RunError> {
    let name = format!("{} (pid {})", rustix::system::uname().nodename().to_string_lossy(), std::process::id());
    Ok(Engine { id: format!("{:016x}", u64::from_be_bytes(random_bits()?)), name })
}

/// A local directory that this process has locked.
pub(crate) struct DirectoryLock {
    pub(crate) dir: PathBuf,
    pub(crate) engine: Engine,
    /// The id of the previous lock holder, which must have exited.
    predecessor: String,
    _lock: File,
}

impl DirectoryLock {
    /// Locks the first free directory.
    pub(crate) fn take(state_dir: &Path) -> Result<Self, RunError> {
        let engine = new_engine()?;
        for dir in seats(state_dir) {
            FileBackend::prepare(&dir)?;
            let failed =
                |e: io::Error| StoreError::Io { path: dir.display().to_string(), action: "locked", source: e.into() };
            if let Some((_lock, predecessor)) = lock(&dir, &engine.id).map_err(failed)? {
                return Ok(Self { dir, engine, predecessor, _lock });
            }
        }
        Err(StoreError::Locked { path: state_dir.display().to_string() }.into())
    }

    /// Whether `id` belongs to this process or its predecessor.
    pub(crate) fn was_of(&self, id: &str) -> bool {
        id == self.engine.id || id == self.predecessor
    }
}

/// Locks `dir` and writes `id` to the lock file. Returns the previous id, or `None` if the lock is held.
fn lock(dir: &Path, id: &str) -> io::Result<Option<(File, String)>> {
    let file = File::options().read(true).write(true).create(true).truncate(false).mode(0o600).open(dir.join(SEAT))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => return Ok(None),
        locked => locked?,
    }
    let before = io::read_to_string(&file).unwrap_or_default();
    file.write_all_at(id.as_bytes(), 0)?;
    Ok(Some((file, before)))
}
