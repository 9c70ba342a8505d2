//! Tracks rows that exist only in Doris because of a setting: rows that are older than the pipeline (`on_existing`),
//! and rows of dropped partitions (`drops`). They are recognized by their sequence numbers, which are lower than those
//! of all later changes.

use millstream_doris_sink::DorisClient;

use crate::checkpoint::StoredTarget;
use crate::config::{Config, OnExisting, Sink};
use crate::delivery::sink_mode;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::unanswered;
use crate::verify::files;

fn keeps(config: &Config) -> bool {
    matches!(&config.sink, Sink::Doris(doris) if doris.on_existing == OnExisting::Keep)
}

/// Notes what a new target holds, if that is to be kept.
pub(crate) async fn note(config: &Config, client: &DorisClient, target: &StoredTarget) -> Result<(), RunError> {
    if !keeps(config) {
        return Ok(());
    }
    let (database, table) = (&target.sink.0, &target.sink.1);
    let is_there = client.find_table(database, table).await.map_err(unanswered)?.is_some();
    let mut greatest = None;
    if is_there && client.count(database, table).await.map_err(unanswered)? > 0 {
        // A table without such numbers is refused next, in better words.
        let found = client.max_sequence(database, table, sink_mode(target.mode)).await;
        greatest = Some(found.map_or(i64::MAX, Option::unwrap_or_default));
    }
    write(config, &format!("{database}.{table}"), greatest)
}

/// Notes the greatest sequence number that a kept row of a target can have.
pub(crate) fn write(config: &Config, name: &str, greatest: Option<i64>) -> Result<(), RunError> {
    let line = format!("{}\n", serde_json::json!([name, greatest]));
    files::append(&config.state_dir, files::KEPT, &line).map_err(|e| StopReason::StateDirectory.stopped(e.to_string()))
}

/// The greatest sequence number that a kept row of the target can have; `None`: there is none. Without a note, as after an earlier
/// release, any row may be one if the state says that it `keeps_rows`, or the configuration does.
pub(crate) fn up_to(config: &Config, target: &str, keeps_rows: bool) -> Option<i64> {
    let text = std::fs::read_to_string(files::path(&config.state_dir, files::KEPT)).unwrap_or_default();
    let mut notes = text.lines().rev().filter_map(|line| serde_json::from_str::<(String, Option<i64>)>(line).ok());
    notes
        .find(|(name, _)| name == target)
        .map_or_else(|| (keeps_rows || keeps(config)).then_some(i64::MAX), |(_, greatest)| greatest)
}
