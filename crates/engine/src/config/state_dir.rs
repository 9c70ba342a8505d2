//! Chooses the working directory inside `state.dir`, and names the files that millstream keeps there.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The state file.
pub(crate) const FILE: &str = "millstream.redb";
/// The folder of the load log.
pub(crate) const LOADS: &str = "loads";
/// With `state.url`: the lock of the directory.
pub(crate) const SEAT: &str = "engine.lock";
/// The engine's own folder in a directory that is open to others.
const OWN_FOLDER: &str = "millstream-state";

/// The folder that has the state, or will have it. Nothing is changed.
pub(super) fn working_folder(dir: &Path) -> PathBuf {
    let own = dir.join(OWN_FOLDER);
    // A directory that this user cannot look into may have one.
    let is_here = (dir.join(FILE).try_exists().unwrap_or(true) || dir.join(SEAT).exists()) && !own.join(FILE).exists();
    if !is_here && (own.exists() || is_shared(dir)) { own } else { dir.to_owned() }
}

/// Whether others can write to a directory, or can read it and may have business there.
fn is_shared(dir: &Path) -> bool {
    std::fs::metadata(dir).is_ok_and(|m| {
        m.is_dir() && (m.uid() != user() || m.mode() & 0o022 != 0 || m.mode() & 0o055 != 0 && has_other_files(dir))
    })
}

/// The user that this process acts as.
pub(crate) fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// Whether some release of the engine makes a file or folder of this name.
pub(crate) fn is_engines(name: &std::ffi::OsStr) -> bool {
    let name = name.to_string_lossy();
    name.starts_with(FILE)
        || name.starts_with("xa-") && name.ends_with(".rows")
        || ["verify.json", "repairs.jsonl", "load-sums.jsonl", "kept-rows.jsonl"].iter().any(|n| name.starts_with(n))
        || [LOADS, SEAT, "overflow", "control.sock", "control.new"].contains(&&*name)
}

/// Whether a directory holds anything that is not the engine's.
pub(crate) fn has_other_files(dir: &Path) -> bool {
    std::fs::read_dir(dir).is_ok_and(|entries| entries.flatten().any(|entry| !is_engines(&entry.file_name())))
}
