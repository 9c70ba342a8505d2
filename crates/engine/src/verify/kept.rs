//! Tracks the rows that are older than the pipeline (`on_existing`). Their sequence numbers are lower than those of all
//! rows that it has written.

use crate::config::Config;
use crate::config::on_existing::ExistingRows;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::verify::files;

fn keeps(config: &Config) -> bool {
    config.existing_rows() == ExistingRows::Keep
}

/// Calls [`write`] for a new target, if `sink.on_existing` keeps the rows that are already in Doris.
pub(crate) fn note(config: &Config, name: &str, greatest: Option<i64>) -> Result<(), RunError> {
    if keeps(config) { write(config, name, greatest) } else { Ok(()) }
}

/// Saves the highest sequence number that a kept row of the target can have.
pub(crate) fn write(config: &Config, name: &str, greatest: Option<i64>) -> Result<(), RunError> {
    let line = format!("{}\n", serde_json::json!([name, greatest]));
    files::append(&config.state_dir, files::KEPT, &line).map_err(|e| StopReason::StateDirectory.stopped(e.to_string()))
}

/// Returns the highest sequence number that a kept row of the target can have, or `None` if no rows are kept.
///
/// `stored` is the limit from the pipeline's state. If it is `i64::MAX`, which means unknown, the kept-rows file takes
/// precedence.
pub(crate) fn up_to(config: &Config, target: &str, stored: Option<i64>) -> Option<i64> {
    if stored.is_some_and(|up_to| up_to < i64::MAX) {
        return stored;
    }
    let text = std::fs::read_to_string(files::path(&config.state_dir, files::KEPT)).unwrap_or_default();
    let mut notes = text.lines().rev().filter_map(|line| serde_json::from_str::<(String, Option<i64>)>(line).ok());
    notes
        .find(|(name, _)| name == target)
        .map_or_else(|| (stored.is_some() || keeps(config)).then_some(i64::MAX), |(_, greatest)| greatest)
}
