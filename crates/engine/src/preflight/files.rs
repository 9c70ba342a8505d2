//! Checks that a run can write its files, without writing anything.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

use rustix::fs::{Access, access, statvfs};

use crate::checkpoint::StoredState;
use crate::config::{Config, Jsonl, Sink, state_dir};
use crate::error::RESYNC_HINT;
use crate::sink::batch::pending::wanted_bytes;
use crate::sink::batch::spill::SpillFile;

/// Checks that the state directory is writable. `dir` is absolute and need not exist.
pub(super) fn state_directory(dir: &Path) -> Result<(), String> {
    let there = dir.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(dir);
    check_writable(there).map_err(|e| {
        // Another directory would start a new pipeline.
        let fix = match e.kind() {
            io::ErrorKind::StorageFull => "free some space on that disk or enlarge it, but delete nothing in state.dir",
            _ if dir.read_dir().map_or_else(|_| dir.is_dir(), |mut files| files.next().is_some()) => {
                "make it writable by this user"
            }
            _ => "choose a directory that has free space and is writable by this user",
        };
        format!("state.dir: the state cannot be written to {}: {}: {e}; {fix}", dir.display(), there.display())
    })
}

/// Warns if the state directory, which need not exist, has too little space for bulk loads of this size.
pub(super) fn bulk_space(dir: &Path, bulk_bytes: usize) -> Option<String> {
    let dir = std::path::absolute(dir).ok()?;
    let free = dir.ancestors().find_map(|path| SpillFile::new(path.to_owned()).free_bytes())?;
    let needed = wanted_bytes(bulk_bytes, 1).saturating_mul(2) as u64;
    (free < needed).then(|| {
        format!(
            "state.dir has {} MiB free, and bulk loads need {} MiB. Large tables would get smaller loads. Add disk \
             space, or lower sink.flush.bulk_bytes",
            free >> 20,
            needed >> 20
        )
    })
}

/// Checks the output file of the `jsonl` sink. Call it only while no process holds the state.
pub(super) fn output(config: &Config, state: Option<&StoredState>) -> Result<(), String> {
    let Sink::Jsonl(Jsonl { path: Some(path), .. }) = &config.sink else { return Ok(()) };
    let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
    let name = path.display();
    let length = writable_length(&path).map_err(|e| format!("sink.path: {name} cannot be written: {e}"))?;
    match state.filter(|state| state.source.is_some()).map(|state| state.record.as_ref()?.output_bytes) {
        None if length > 0 => Err(format!("{name} is not empty: remove it, or set sink.path to another file")),
        Some(Some(kept)) if length < kept => {
            Err(format!("{name} has {length} bytes, but millstream wrote {kept}: restore the file, or {RESYNC_HINT}"))
        }
        _ => Ok(()),
    }
}

fn writable_length(path: &Path) -> io::Result<u64> {
    if !path.is_file() {
        // A path that is not a regular file or has no parent directory passes here, because the sink check reports it.
        let parent = path.parent().filter(|parent| parent.is_dir() && !path.exists());
        return parent.map_or(Ok(()), check_writable).map(|()| 0);
    }
    let file = File::options().read(true).write(true).open(path)?;
    if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        return Err(io::Error::other("another millstream process is writing to it"));
    }
    has_room(path)?;
    Ok(file.metadata()?.len())
}

fn check_writable(dir: &Path) -> io::Result<()> {
    if !dir.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    access(dir, Access::WRITE_OK | Access::EXEC_OK)?;
    // These pseudo file systems pass the permission check for root, but files cannot be created in them.
    if ["/proc", "/sys"].iter().any(|kernel| dir.starts_with(kernel)) {
        return Err(io::ErrorKind::ReadOnlyFilesystem.into());
    }
    has_room(dir)
}

fn has_room(path: &Path) -> io::Result<()> {
    let Ok(disk) = statvfs(path) else { return Ok(()) };
    let free = if state_dir::user() == 0 { disk.f_bfree } else { disk.f_bavail };
    if disk.f_blocks > 0 && free == 0 { Err(rustix::io::Errno::NOSPC.into()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_is_measured_before_its_state_directory_exists() {
        let dir = Path::new("no/such/directory");
        assert!(bulk_space(dir, 1 << 55).unwrap().contains("lower sink.flush.bulk_bytes"));
        assert_eq!(bulk_space(dir, 1), None);
    }
}
