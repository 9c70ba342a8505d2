//! Each change in docs/reference/edits.md that affects targets.

use super::super::cell::Cell;
use super::super::kind::Feature::{
    self, Filter, History, KeepDeleted, Keyless, Mask, Minimal, Never, Partitioned, Shard,
};
use super::super::table::Step::AfterEvent;
use super::{Action, Event, Restart};

pub(super) const EVENTS: &[Event] = &[
    change("remove_table", |cell| cell.settings.is_captured = false),
    change("add_target", |cell| route_to(cell, &["", "_second"])),
    change("remove_target", |cell| cell.settings.routes = vec![""])
        .after(|cell| cell.settings.routes = vec!["", "_second"]),
    change("rename_target", |cell| route_to(cell, &["_second"])),
    Event::new("undo_remove_table", Action::EditAndUndo(|cell| cell.settings.is_captured = false)),
    Event::new("undo_rename_target", Action::EditAndUndo(|cell| cell.settings.routes = vec!["_second"])),
    change("set_mode", |cell| {
        toggle(cell, History);
        route_to(cell, &["_second"]);
    })
    .only(|kind| !kind.has(Keyless) && kind.toggled(History).is_valid()),
    change("set_key", |cell| cell.settings.is_keyed_by_uid = true)
        .only(|kind| !kind.has(Shard) && !kind.has(Minimal))
        .after(|cell| cell.subject().keys.extend(["UNIQUE (uid)".to_owned()])),
    change("set_shard_name", |cell| {
        cell.settings.shard_prefix = "new_";
        starts_again(cell);
    })
    .only(|kind| kind.has(Shard)),
    change("add_exclude", |cell| cell.settings.excludes = true),
    change("remove_exclude", |cell| cell.settings.excludes = false).after(|cell| cell.settings.excludes = true),
    change("add_computed", |cell| cell.settings.computes = true).only(|kind| !kind.has(Minimal)),
    change("remove_computed", |cell| cell.settings.computes = false)
        .after(|cell| cell.settings.computes = true)
        .only(|kind| !kind.has(Minimal)),
    change("set_rename", |cell| cell.settings.renames = true),
    // The start rejects another kind of type for a merged table.
    change("set_types", |cell| cell.settings.maps_types = true).only(|kind| !kind.has(Shard)),
    change("toggle_load_time", |cell| cell.settings.has_load_time ^= true),
    change("toggle_filter", toggle_filter).only(|kind| !kind.has(Minimal)),
    change("set_filter", |cell| cell.settings.rejected_flag = 2).only(|kind| kind.has(Filter)),
    change("toggle_mask", toggle_mask).after(without_secrets),
    change("set_mask", |cell| cell.settings.mask_tail = 2).only(|kind| kind.has(Mask)),
    change("toggle_keep_deleted", |cell| toggle(cell, KeepDeleted)).only(|kind| kind.toggled(KeepDeleted).is_valid()),
    // A merged table is never rebuilt.
    change("toggle_partition", |cell| toggle(cell, Partitioned))
        .only(|kind| !kind.has(Shard) && !kind.has(Minimal) && !kind.has(Feature::Mirror)),
    change("resync_layout", |cell| cell.settings.buckets = Some(5)),
    Event::new("set_time_zone", Action::Restart(Restart::TimeZone("+08:00"))),
];

const fn change(name: &'static str, edit: fn(&mut Cell)) -> Event {
    Event::new(name, Action::Settings(edit))
}

/// Without snapshots, a new target gets only later changes.
fn starts_again(cell: &mut Cell) {
    if cell.has(Never) {
        cell.tables.iter_mut().for_each(|table| table.leeway.may_lack(AfterEvent));
    }
}

fn route_to(cell: &mut Cell, routes: &[&'static str]) {
    cell.settings.routes = routes.to_vec();
    starts_again(cell);
}

fn toggle(cell: &mut Cell, feature: Feature) {
    cell.settings.kind = cell.settings.kind.toggled(feature);
}

pub(super) fn toggle_filter(cell: &mut Cell) {
    toggle(cell, Filter);
}

pub(super) fn toggle_mask(cell: &mut Cell) {
    toggle(cell, Mask);
}

/// Omits the secret values from a test case whose mask will be removed.
pub(super) fn without_secrets(cell: &mut Cell) {
    cell.tables.iter_mut().for_each(|table| table.has_secrets = false);
}
