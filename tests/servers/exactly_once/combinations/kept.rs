//! Checks that rows which exist only in Doris survive an event and the recovery from it. Examples are histories, and
//! rows that `keep_deleted` has marked as deleted.

use std::collections::BTreeSet;

use millstream_tests::doris::DorisSim;

use super::cell::Combination;
use super::cell::{Cell, DORIS_DATABASE};
use super::condition::Condition;
use super::events::{Action, Restart};
use super::kind::Feature;
use super::oracle::{self, Row};

const FOREIGN: &str = "the row of another tool";

/// The test case's rows that exist only in Doris, including those in an old table that a rebuild has kept under a dated
/// name.
pub(super) fn rows(doris: &DorisSim, cell: &Cell) -> BTreeSet<String> {
    // The name of a rebuild's new table has the FNV-1a hash of its target's name.
    let hash = cell.targets().first().map(|target| {
        target.name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x100_0000_01b3))
    });
    let is_new = |table: &str| hash.is_some_and(|hash| table.contains(&format!("_{hash:016x}_")));
    let tables =
        doris.tables(DORIS_DATABASE).into_iter().filter(|table| table.starts_with(&cell.prefix) || is_new(table));
    // A dropped partition's rows need not survive if the DROP is in a purged binlog, or if the snapshot may not have
    // read them.
    let Combination { event, condition, .. } = cell.combination;
    let keeps_partition = event.name.starts_with("drop_partition")
        && cell.settings.drops != Some("follow")
        && !condition.is_purged()
        && !matches!(condition, Condition::Snapshot | Condition::Throttled);
    let kept = |row: Row| {
        // Rows marked as deleted move with a renamed shard.
        let shard = row.get("_ms_shard").map(|shard| shard.trim_end_matches('2'));
        if row.get("uid")? == "8888" {
            return Some(FOREIGN.to_owned());
        }
        if keeps_partition && row.get("uid")?.ends_with('8') {
            return Some(format!("uid {} of {shard:?}", row.get("uid")?));
        }
        let change = row.get("_ms_op").filter(|op| *op != "r");
        let time = row.get("_ms_deleted_at").map(String::as_str).filter(|time| *time != "NULL");
        // Another time zone changes the day and the hour.
        let time =
            if event.name == "set_time_zone" { time.and_then(|time| Some(time.split_once(':')?.1)) } else { time };
        let when = change.map(String::as_str).or(time)?;
        Some(format!("uid {} of {shard:?} in step {}: {when}", row.get("uid")?, row.get("step")?))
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

    // The file of `init` has `reloads = "replace"`, which covers a history that `keyless` chose.
    let is_reload = ["drop_create", "drop_create_follow", "swap"].contains(&event.name);
    let is_removed = is_removed || is_reload && cell.has(Feature::Init) && cell.has(Feature::Keyless);

    let mut before = before.clone();
    before.extend(cell.has(Feature::TakenOver).then(|| FOREIGN.to_owned()));
    before.difference(&rows(doris, cell)).next().filter(|_| !is_removed).map(|row| format!("a kept row is lost: {row}"))
}

/// Reports a row of a dropped partition that the dropped table has twice.
fn moved_twice(doris: &DorisSim, cell: &Cell) -> Option<String> {
    if !cell.combination.event.name.starts_with("drop_partition") {
        return None;
    }

    let rows = oracle::read(doris, &format!("{}_ms_dropped", cell.targets().first()?.name))?;
    let mut seen = BTreeSet::new();
    let again = rows.iter().find(|row| !seen.insert((row.get("uid"), row.get("id"), row.get("_ms_shard"))))?;
    Some(format!("uid {} was moved twice", again["uid"]))
}

/// Reports a change around the rebuild of a healthy history that is not in exactly one of it and its dated tables.
pub(super) fn miscounted(doris: &DorisSim, cell: &Cell) -> Option<String> {
    if let Some(fault) = moved_twice(doris, cell) {
        return Some(fault);
    }

    let Combination { event, condition, .. } = cell.combination;
    let is_healthy = matches!(condition, Condition::Live | Condition::Stopped | Condition::Resynced)
        && ["resync_rebuild", "resync_all_rebuild", "add_column", "widen_key", "rename_column", "kill", "wait"]
            .contains(&event.name);
    if !is_healthy || !cell.is_append() || cell.is_scanned_shard() {
        return None;
    }
    let tables = doris.tables(DORIS_DATABASE).into_iter().filter(|table| table.starts_with(&cell.prefix));
    let mut rows = Vec::from_iter(tables.filter_map(|table| oracle::read(doris, &table)).flatten());
    rows.retain(|row| {
        row.get("_ms_op").is_some_and(|op| op == "d") && row.get("_ms_shard") == cell.targets()[0].shard.as_ref()
    });
    let counts = ["104", "204", "304"].map(|uid| rows.iter().filter(|row| row["uid"] == uid).count());
    (counts != [1; 3]).then(|| format!("three deletes are in the histories {counts:?} times"))
}
