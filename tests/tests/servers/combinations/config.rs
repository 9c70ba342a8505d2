//! The configuration file of a pipeline with many cells.

use millstream_tests::doris::DorisTarget;

use super::cell::{Cell, DORIS_DATABASE};
use super::kind::Feature;
use super::table::DATABASE;

/// The table that belongs to no cell, and must keep running.
pub(super) const BYSTANDER: &str = "bystander";

/// The settings that all cells share.
pub(super) struct Shared {
    pub(super) source_url: String,
    pub(super) takes_snapshots: bool,
    pub(super) time_zone: &'static str,
}

pub(super) fn file(shared: &Shared, doris: &DorisTarget, cells: &[Cell]) -> String {
    let Shared { source_url, takes_snapshots, time_zone } = shared;
    let DorisTarget { fe_url, sql_addr, user, password, .. } = doris;
    let captured = || cells.iter().filter(|cell| cell.settings.is_captured);
    let tables: String = captured().map(|cell| format!(", \"{DATABASE}.{}*\"", cell.prefix)).collect();
    let sections: String = captured().map(sections).collect();
    let mode = if *takes_snapshots { "initial" } else { "never" };
    // Without retries, a quarantine lasts until the advice is followed, however slow the machine is.
    format!(
        r#"name = "combinations"
threads = 1
[source]
url = "{source_url}"
tables = ["{DATABASE}.{BYSTANDER}"{tables}]
[snapshot]
mode = "{mode}"
[schema]
truncate_markers = true
[sink]
type = "doris"
fe = ["{fe_url}"]
sql = "{sql_addr}"
user = "{user}"
password = "{password}"
time_zone = "{time_zone}"
on_invalid_date = "fail"
retry_quarantined = "0s"
loads_per_minute = 0
flush = {{ interval = "100ms" }}
[state]
dir = "state"
[[route]]
match = "{DATABASE}.{BYSTANDER}"
to = "{DORIS_DATABASE}.{BYSTANDER}"
{sections}"#
    )
}

fn lines(all: &[(bool, &str)]) -> String {
    all.iter().filter(|(is_set, _)| *is_set).map(|(_, line)| format!("{line}\n")).collect()
}

fn sections(cell: &Cell) -> String {
    let Cell { prefix, settings, .. } = cell;
    let matches = format!("match = \"{DATABASE}.{prefix}*\"");
    let mut text = format!("# {}\n", cell.combination);
    let table = lines(&[
        (cell.has(Feature::MyIsam), "allow_read_lock = true"),
        (settings.follows_drops, "drops = \"follow\""),
        (settings.excludes, "exclude = [\"note\"]"),
        (settings.is_keyed_by_uid, "key = [\"uid\"]"),
    ]);
    if !table.is_empty() {
        text += &format!("[[table]]\n{matches}\n{table}");
    }
    let n = settings.input_suffix;
    let shape = lines(&[
        (cell.is_append(), "mode = \"append\""),
        (cell.has(Feature::Shard), &format!("shard = \"{}{{table}}\"", settings.shard_prefix)),
        (cell.has(Feature::Filter), &format!("filter = \"flag{n} <> {}\"", settings.rejected_flag)),
        (cell.has(Feature::Mask), &format!("columns.phone{n} = \"mask(phone{n}, 3, {})\"", settings.mask_tail)),
        (cell.has(Feature::KeepDeleted), "keep_deleted = \"true\""),
        (cell.has(Feature::Partitioned), &format!("partition = {{ by = \"day{n}\", every = \"month\" }}")),
        (settings.computes, "columns.twice = \"a * 2\""),
        (settings.renames, "rename = { a = \"amount\" }"),
        (settings.maps_types, "types = { \"bigint unsigned\" = \"bigint\" }"),
    ]);
    let to = if cell.has(Feature::Shard) { format!("{prefix}merged") } else { "{table}".to_owned() };
    for route in &settings.routes {
        text += &format!("[[route]]\n{matches}\nto = \"{DORIS_DATABASE}.{to}{route}\"\n{shape}");
    }
    text
}
