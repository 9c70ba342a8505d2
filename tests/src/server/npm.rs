//! Unpacks an npm package, using the installed `npm` and its settings.

use std::path::PathBuf;
use std::process::Command;

use sha2::{Digest, Sha256};

use super::cache;
use super::error::StartError;

/// The unpacked contents of a package without dependencies, `name@version`; cached under the target directory.
/// A tarball whose SHA-256 is not `sha256` is not unpacked.
pub(super) fn root(package: &str, sha256: &str) -> Result<PathBuf, StartError> {
    let name = package.replace(['@', '/'], "-");
    cache::folder(&name, |scratch| {
        eprintln!("fetching {package} from the npm registry (once)");
        let mut npm = Command::new("npm");
        npm.args(["pack", "--silent", package]).current_dir(scratch);
        // The home directory may be read-only.
        npm.arg("--cache").arg(scratch.join("cache"));
        cache::run(&format!("npm pack {package}"), &mut npm)?;
        let entries = std::fs::read_dir(scratch)?.flatten().map(|entry| entry.path());
        let Some(tarball) = entries.into_iter().find(|path| path.extension().is_some_and(|x| x == "tgz")) else {
            return Err(StartError::unavailable(format!("npm pack {package} left no file")));
        };
        verify(package, &std::fs::read(&tarball)?, sha256)?;
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(&tarball).arg("-C").arg(scratch);
        // The file owners in the archive belong to another machine.
        tar.args(["--no-same-owner"]);
        cache::run("tar", &mut tar)?;
        Ok(scratch.join("package"))
    })
}

fn verify(package: &str, tarball: &[u8], expected: &str) -> Result<(), StartError> {
    let found: String = Sha256::digest(tarball).iter().map(|byte| format!("{byte:02x}")).collect();
    if found == expected {
        return Ok(());
    }
    Err(StartError::failed(format!("the tarball of {package} has the SHA-256 {found}, expected {expected}")))
}

#[cfg(test)]
mod tests {
    use super::verify;

    #[test]
    fn a_tarball_with_another_hash_is_a_failure_and_not_a_skip() {
        let hash_of_abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        verify("p", b"abc", hash_of_abc).unwrap();
        assert!(!verify("p", b"abd", hash_of_abc).unwrap_err().is_unavailable());
    }
}
