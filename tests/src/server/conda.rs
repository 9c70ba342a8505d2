//! Unpacks conda-forge packages, using the installed micromamba, mamba or conda and its settings.

use std::path::PathBuf;
use std::process::Command;

use super::cache;
use super::error::StartError;
use crate::paths;

/// Returns a cached environment with `packages` (`name=version`) and their dependencies. Its programs find their
/// libraries through relative paths.
pub(super) fn root(packages: &[&str]) -> Result<PathBuf, StartError> {
    let name = format!("conda-{}", packages.join("-").replace('=', "-"));
    cache::folder(&name, |scratch| {
        let program = paths::find_program(&["micromamba", "mamba", "conda"])
            .ok_or_else(|| StartError::unavailable("no micromamba, mamba or conda in PATH"))?;
        let (root, mut command) = (scratch.join("root"), Command::new(&program));
        command.args(["create", "--yes", "--quiet", "--override-channels", "--channel", "conda-forge"]);
        // Nothing is written outside the target directory.
        command.env("CONDA_PKGS_DIRS", scratch.join("packages")).env("CONDA_REGISTER_ENVS", "false");
        if program.ends_with("micromamba") {
            command.arg("--root-prefix").arg(scratch.join("mamba"));
        }
        command.arg("--prefix").arg(&root).args(packages);
        let what = format!("fetching {} from conda-forge", packages.join(" and "));
        cache::with_progress(&what, scratch, || cache::run(&what, &mut command))?;
        Ok(root)
    })
}
