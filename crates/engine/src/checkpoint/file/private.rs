//! Makes files that contain rows or keys accessible only to their owner, regardless of the umask.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use crate::config::state_dir::{FILE, has_other_files, is_engines, user};

/// Creates a directory and its missing parents.
pub(super) fn create_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

/// Creates an empty file and its directory. An existing file is unlinked first, because it may be a link or be open
/// elsewhere.
pub(super) fn create(path: &Path) -> io::Result<File> {
    path.parent().map_or(Ok(()), create_dir)?;
    gone(fs::remove_file(path))?;
    File::options().create_new(true).read(true).write(true).mode(0o600).open(path)
}

/// Treats the removal of a missing file as a success.
pub(super) fn gone(removed: io::Result<()>) -> io::Result<()> {
    removed.or_else(|e| if e.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(e) })
}

/// Fails if the state in `dir` belongs to another user, who could change what is sent to the sink.
pub(super) fn is_ours(dir: &Path) -> Result<(), String> {
    let file = dir.join(FILE);
    let Ok(owner) = fs::metadata(file).or_else(|_| fs::metadata(dir)).map(|m| m.uid()) else { return Ok(()) };
    if owner == user() || owner_of_new_files(dir).is_ok_and(|mapped| mapped == owner) {
        return Ok(());
    }
    Err(format!(
        "it belongs to another user (uid {owner}, but millstream runs as uid {us}); run millstream as that user, or \
         change the owner with `chown -R {us} {}`",
        dir.display(),
        us = user()
    ))
}

/// Returns the user who owns newly created files in `dir`. Network file systems may map all users to one.
fn owner_of_new_files(dir: &Path) -> io::Result<u32> {
    let path = dir.join(format!("{FILE}.{}", std::process::id()));
    let made = create(&path)?.metadata();
    fs::remove_file(path)?;
    Ok(made?.uid())
}

/// Restricts millstream's files in `dir` to their owner, and `dir` too unless it is shared.
pub(super) fn close(dir: &Path) -> io::Result<()> {
    let before = fs::metadata(dir)?;
    let is_sticky = before.mode() & 0o1000 != 0;
    if before.uid() == user() && !is_sticky && !has_other_files(dir) {
        fs::set_permissions(dir, Permissions::from_mode(0o700))?;
    } else if before.mode() & 0o022 != 0 {
        tracing::warn!(
            dir = %dir.display(),
            "other users can write to the state directory; stop millstream and move its files into a subdirectory \
             named millstream-state"
        );
    }
    fs::read_dir(dir)?
        .flatten()
        .filter(|entry| is_engines(&entry.file_name()))
        .try_for_each(|entry| restrict_recursively(&entry))
}

/// Restricts permissions recursively, without following symbolic links.
fn restrict_recursively(entry: &fs::DirEntry) -> io::Result<()> {
    let path = entry.path();
    let kind = entry.file_type()?;
    if kind.is_file() {
        fs::set_permissions(&path, Permissions::from_mode(0o600))?;
    } else if kind.is_dir() {
        fs::set_permissions(&path, Permissions::from_mode(0o700))?;
        fs::read_dir(&path)?.try_for_each(|inner| restrict_recursively(&inner?))?;
    }
    Ok(())
}
