//! Caches unpacked servers in the target directory. One process creates an entry atomically while the others wait.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::error::StartError;
use crate::paths::{self, FileLock};

/// Returns the cache folder `name`. If it is missing, `make` builds it in a scratch folder and returns its path there.
pub(super) fn folder(
    name: &str,
    make: impl FnOnce(&Path) -> Result<PathBuf, StartError>,
) -> Result<PathBuf, StartError> {
    let servers = paths::target_dir().join("servers");
    let folder = servers.join(name);
    if folder.is_dir() {
        return Ok(folder);
    }
    let _lock = FileLock::acquire(&servers.join(format!("{name}.lock")))?;
    if folder.is_dir() {
        return Ok(folder);
    }
    // Remove the scratch folder that a killed run may have left.
    let scratch = servers.join(format!("{name}.partial"));
    if scratch.exists() {
        fs::remove_dir_all(&scratch)?;
    }
    fs::create_dir_all(&scratch)?;
    let made = make(&scratch)?;
    fs::rename(made, &folder)?;
    if scratch.exists() {
        fs::remove_dir_all(&scratch)?;
    }
    Ok(folder)
}

fn bytes_in(folder: &Path) -> u64 {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries
        .filter_map(|entry| {
            entry.metadata().ok().map(|file| if file.is_dir() { bytes_in(&entry.path()) } else { file.len() })
        })
        .sum()
}

/// Runs a download into `folder`, and prints its size every few seconds.
pub(super) fn with_progress<T>(what: &str, folder: &Path, download: impl FnOnce() -> T) -> T {
    // Write to the terminal, because the test runner captures standard error.
    let print = |line: String| {
        let terminal = fs::File::options().write(true).open("/dev/tty");
        terminal.and_then(|mut terminal| writeln!(terminal, "{line}")).unwrap_or_else(|_| eprintln!("{line}"));
    };
    print(format!("{what} (once)"));
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_secs(5)) == Err(RecvTimeoutError::Timeout) {
                print(format!("  {} MiB downloaded and unpacked", bytes_in(folder) >> 20));
            }
        });
        download()
    })
}

/// Runs a program that fetches or unpacks; `what` names it in errors.
pub(super) fn run(what: &str, command: &mut Command) -> Result<(), StartError> {
    let output =
        command.stdin(Stdio::null()).output().map_err(|error| StartError::unavailable(format!("{what}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stderr);
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let first = lines.clone().find(|line| line.starts_with("E: ")).or_else(|| lines.next());
    Err(StartError::unavailable(format!("{what} failed: {}", first.unwrap_or("no message"))))
}
