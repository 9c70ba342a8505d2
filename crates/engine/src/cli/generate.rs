//! Generates the man pages and shell completions for the packages.

use std::path::Path;
use std::{fs, io};

use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::cli::Program;

/// Writes `dir/man` and `dir/completions`.
pub(super) fn write(dir: &Path) -> io::Result<()> {
    let man = dir.join("man");
    let completions = dir.join("completions");
    fs::create_dir_all(&man)?;
    fs::create_dir_all(&completions)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut Program::command(), "millstream", &completions)?;
    }
    clap_mangen::generate_to(Program::command(), man)
}
