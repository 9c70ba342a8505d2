//! Tests that the harness runs the binary of this checkout and cleans up after it.

use millstream_tests::engine::{self, Home};
use millstream_tests::paths;

#[test]
fn the_binary_is_built_in_this_profile() {
    let binary = engine::binary();
    assert!(binary.starts_with(paths::target_dir()), "{}", binary.display());
    let profile = if engine::is_dev_profile() { "debug" } else { "release" };
    assert_eq!(binary.parent().unwrap().file_name().unwrap(), profile);
    assert_eq!(binary, engine::binary());
}

#[test]
fn run_output_is_captured() {
    let home = Home::new().unwrap();
    let path = home.path().to_path_buf();
    let output = home.finish(None, &["--version"], millstream_tests::wait::TIMEOUT);
    assert!(output.exit.success(), "{output:?}");
    drop(home);
    assert!(!path.exists());
}
