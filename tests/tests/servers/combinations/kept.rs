//! Checks that the rows which only Doris has, marked rows and histories, survive an event and the recovery from it.

use std::collections::BTreeSet;

use millstream_tests::doris::DorisSim;

use super::cell::{Cell, DORIS_DATABASE};
use super::events::{Action, Restart};
use super::kind::Feature;
use super::oracle::{self, Row};

/// Those rows in any table of the cell, also in one that a rebuild has kept under a dated name.
pub(super) fn rows(doris: &DorisSim, cell: &Cell) -> BTreeSet<String> {
    let tables = doris.tables(DORIS_DATABASE).into_iter().filter(|table| table.starts_with(&cell.prefix));
    let kept = |row: Row| {
        let change = row.get("_ms_op").filter(|op| *op != "r").and_then(|_| row.get("_ms_seq"));
        let when = change.or_else(|| row.get("_ms_deleted_at").filter(|time| *time != "NULL"))?;
        Some(format!("uid {} of {:?} at {when}", row.get("uid")?, row.get("_ms_shard")))
    };
    tables.filter_map(|table| oracle::read(doris, &table)).flatten().filter_map(kept).collect()
}

/// The first of the rows from `before` that is gone, unless a person has removed it.
pub(super) fn loss(doris: &DorisSim, cell: &Cell, before: &BTreeSet<String>) -> Option<String> {
    let event = cell.combination.event;
    let removes = |command: &str| {
        command.contains("--truncate") || command.contains("--sweep") && cell.has(Feature::Shard) && cell.is_append()
    };
    let is_removed = match event.action {
        // For a history, `resync` advises `--truncate`.
        Action::Resync(options) => removes(options) || cell.is_append(),
        Action::Restart(Restart::Resync(command)) => removes(command),
        _ => event.name == "doris_drop_table",
    };
    if is_removed || cell.commands.iter().any(|command| removes(command)) {
        return None;
    }
    before.difference(&rows(doris, cell)).next().map(|row| format!("a kept row is lost: {row}"))
}
