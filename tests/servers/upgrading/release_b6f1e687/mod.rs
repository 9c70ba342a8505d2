//! What release b6f1e687 has left behind: states with mirrors and with its mappings, its flags and its outputs.

mod mappings;
mod mirrors;

use super::interface;

const RELEASE: &str = "b6f1e687";

/// Records the fixtures that do not exist yet.
pub(super) fn write_fixtures(binary: &std::path::Path) {
    mappings::RECIPE.record_if_missing(binary, None);
    mirrors::RECIPE.record_missing(binary);
    interface::record_missing(RELEASE, binary);
}

#[test(quick)]
fn its_commands_and_flags_still_exist() {
    interface::assert_has_flags_of(RELEASE);
}

#[test]
fn its_exit_codes_fields_and_metrics_still_exist() {
    interface::assert_has_outputs_of(RELEASE);
}
