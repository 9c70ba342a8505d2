//! States that release 5532d032 left when it was killed. Each module has the recipe and the tests for one situation.

mod loads;
mod notes;

/// Records the fixtures that do not exist yet.
pub(super) fn write_fixtures(binary: &std::path::Path) {
    loads::RECIPE.record_missing(binary);
    loads::DECOUPLED.record_if_missing(binary, None);
    notes::RECIPE.record_missing(binary);
}
