//! The seed inputs of the fuzz targets.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// The checked-in seeds of a fuzz target, ordered by name. It omits the inputs that `cargo fuzz run` has added to their
/// directory, which are named by their SHA-1, so that fuzzing does not change the tests.
///
/// # Panics
/// If there are no seeds, or one cannot be read.
pub fn fuzz_seeds(target: &str) -> Vec<Vec<u8>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../fuzz/corpus").join(target);
    let seeds = read(&directory).unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
    assert!(!seeds.is_empty(), "{target} has no seeds");
    seeds
}

fn read(directory: &Path) -> io::Result<Vec<Vec<u8>>> {
    let is_hash = |name: &[u8]| name.len() == 40 && name.iter().all(u8::is_ascii_hexdigit);
    let mut paths: Vec<PathBuf> = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
    paths.retain(|path| !path.file_name().is_some_and(|name| is_hash(name.as_encoded_bytes())));
    paths.sort();
    paths.iter().map(fs::read).collect()
}
