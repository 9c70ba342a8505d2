//! Checks that rows which exist only in Doris survive an event and the recovery from it. Examples are histories, and
//! rows that `keep_deleted` has marked as deleted.

use std::collections::BTreeSet;

use millstream_tests::doris::DorisSim;

use super::cell::Combination;
use super::cell::{Cell, DORIS_DATABASE};
use super::condition::Condition;
use super::events::{Action, Restart};
use super::oracle::{self, Row};

/// The test case's rows that exist only in Doris, including those in an old table that a rebuild has kept under a dated
/// name.
pub(super) fn rows(doris: &DorisSim, cell: &Cell) -> BTreeSet<String> {
    let tables = doris.tables(DORIS_DATABASE).into_iter().filter(|table| table.starts_with(&cell.prefix));
    // A dropped partition's rows need not survive if the DROP is in a purged binlog, or if the snapshot may not have
    // read them.
    let Combination { event, condition, .. } = cell.combination;
    let keeps_partition = event.name.starts_with("drop_partition")
        && !cell.settings.follows_drops
        && !condition.is_purged()
        && !matches!(condition, Condition::Snapshot | Condition::Throttled);
    let kept = |row: Row| {
        // Rows marked as deleted move with a renamed shard.
        let shard = row.get("_ms_shard").map(|shard| shard.trim_end_matches('2'));
        if keeps_partition && row.get("uid")?.ends_with('8') {
            return Some(format!("uid {} of {shard:?}", row.get("uid")?));
        }
        let change = row.get("_ms_op").filter(|op| *op != "r").and_then(|_| row.get("_ms_seq"));
        let when = change.or_else(|| row.get("_ms_deleted_at").filter(|time| *time != "NULL"))?;
        Some(format!("uid {} of {shard:?} at {when}", row.get("uid")?))
    };
    tables.filter_map(|table| oracle::read(doris, &table)).flatten().filter_map(kept).collect()
}

/// Reports the first row of `before` that Doris no longer has, unless the event is meant to remove it. A loss caused by
/// an advised command counts too.
pub(super) fn loss(doris: &DorisSim, cell: &Cell, before: &BTreeSet<String>) -> Option<String> {
    let event = cell.combination.event;
    let is_removed = match event.action {
        Action::Resync(command) | Action::Restart(Restart::Resync(command)) => command.contains("--truncate"),
        _ => event.name == "doris_drop_table",
    };
    before.difference(&rows(doris, cell)).next().filter(|_| !is_removed).map(|row| format!("a kept row is lost: {row}"))
}
