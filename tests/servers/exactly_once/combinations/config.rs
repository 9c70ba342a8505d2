//! The configuration file of a pipeline with many test cases.

use millstream_test_runner::is_long;
use millstream_tests::doris::DorisTarget;

use super::cell::{Cell, DORIS_DATABASE};
use super::kind::Feature;
use super::table::{ASIDE, DATABASE};
use crate::exactly_once::chaos::passwords::{Passwords, source_url};

/// A control table that belongs to no test case. Its replication must continue whatever happens to the others.
pub(super) const BYSTANDER: &str = "bystander";
/// An empty table with the columns of every test case, and a mask that no other table should get.
pub(super) const LOOKALIKE: &str = "lookalike";

/// The names of the copies of masked tables begin with this.
pub(super) const COPY: &str = "copy_";

pub(super) const SOURCE_ZONE: &str = "+00:00";

/// The settings that all test cases share.
pub(super) struct Shared {
    pub(super) source_port: u16,
    /// The port of a second host in `source.url`.
    pub(super) other_port: Option<u16>,
    pub(super) passwords: Passwords,
    pub(super) takes_snapshots: bool,
    pub(super) time_zone: &'static str,
    pub(super) has_bulk_loads: bool,
    pub(super) nulls_bad_values: bool,
    pub(super) rebuilds_if_purged: bool,
    pub(super) has_throttle: bool,
    pub(super) has_freshness: bool,
    pub(super) is_from_init: bool,
    pub(super) uses_labels: bool,
    pub(super) has_lookalike: bool,
    /// Whether the tables of the test cases join a pipeline that has run without them.
    pub(super) has_late_tables: bool,
}

pub(super) fn file(shared: &Shared, doris: &DorisTarget, cells: &[Cell]) -> String {
    let Shared { passwords: Passwords { source_file, sink_file, .. }, takes_snapshots, time_zone, .. } = shared;
    let source_url = source_url([shared.source_port].into_iter().chain(shared.other_port));
    let source = lines(&[(shared.rebuilds_if_purged, "on_purged = \"rebuild\"")]);
    let snapshot = lines(&[
        (shared.has_bulk_loads, "chunk_rows = 2"),
        (shared.has_throttle, &format!("throttle_query = \"SELECT COUNT(*) FROM {ASIDE}.throttle\"")),
    ]);
    let schema = lines(&[(!shared.is_from_init, "reloads = \"keep\"")]);
    let sink = lines(&[
        (shared.has_bulk_loads, "flush.bytes = \"64KiB\"\nflush.bulk_bytes = \"64KiB\"\nflush.concurrency = 3"),
        (shared.uses_labels, "delivery = \"label\""),
        (time_zone != &SOURCE_ZONE, &format!("time_zone = \"{time_zone}\"")),
        // Without retries, a quarantine lasts until the test runs the advised command, however slow the machine is.
        (!shared.is_from_init, "on_invalid_date = \"fail\"\nretry_quarantined = \"0s\"\nretry_max_delay = \"1s\""),
        (!shared.nulls_bad_values, "on_bad_value = \"fail\""),
        (shared.has_freshness, &format!("freshness_database = \"{DORIS_DATABASE}\"")),
    ]);
    let DorisTarget { fe_url, sql_addr, user, .. } = doris;
    let captured = || cells.iter().filter(|cell| cell.settings.is_captured);
    let mut tables: String = captured().map(|cell| format!(", \"{DATABASE}.{}*\"", cell.prefix)).collect();
    let mut sections: String = captured().map(|cell| sections(shared, cell)).collect();
    if cells.iter().any(|cell| cell.combination.event.name == "copy") {
        tables += &format!(", \"{DATABASE}.{COPY}*\"");
        sections += &format!("[[route]]\nmatch = \"{DATABASE}.{COPY}*\"\nto = \"{DORIS_DATABASE}.{{table}}\"\n");
    }
    if shared.has_lookalike {
        tables += &format!(", \"{DATABASE}.{LOOKALIKE}\"");
        sections += &format!("[[route]]\nmatch = \"{DATABASE}.{LOOKALIKE}\"\nto = \"{DORIS_DATABASE}.{LOOKALIKE}\"\n");
        sections += "columns.code = \"mask(code, 1, 1)\"\n";
    }

    let mode = if *takes_snapshots { "initial" } else { "never" };
    // With `auto`, a pipeline of many tables takes 2 s for each step.
    let interval = if shared.is_from_init && is_long() { "auto" } else { "100ms" };
    let verify = lines(&[(shared.is_from_init || is_long(), "[verify]\nevery = \"2s\"")]);

    format!(
        r#"name = "combinations"
threads = 1
[source]
url = "{source_url}"
tables = ["{DATABASE}.{BYSTANDER}"{tables}]
password_file = {source_file:?}
{source}[snapshot]
mode = "{mode}"
{snapshot}[schema]
{schema}[sink]
type = "doris"
fe = ["{fe_url}"]
sql = "{sql_addr}"
user = "{user}"
password_file = {sink_file:?}
loads_per_minute = 0
flush.interval = "{interval}"
{sink}{verify}[state]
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

fn sections(shared: &Shared, cell: &Cell) -> String {
    let Cell { prefix, settings, .. } = cell;
    let matches = format!("match = \"{DATABASE}.{prefix}*\"");
    let mut text = format!("# {}\n", cell.combination);
    if settings.decides_copies {
        text += &format!("[[table]]\nmatch = \"{DATABASE}.{COPY}{prefix}*\"\n");
        text += "inherit = false\nexclude = [\"phone\", \"tel\"]\n";
    }

    // A table of unknown origin would count as a copy of those of other test cases, which have the same columns.
    let is_renamed_unseen = cell.combination.condition.is_purged() && cell.combination.event.name == "rename";
    let table = lines(&[
        (shared.has_late_tables || is_renamed_unseen, "inherit = false"),
        (cell.has(Feature::MyIsam), "allow_read_lock = true"),
        (settings.drops.is_some(), &format!("drops = \"{}\"", settings.drops.unwrap_or_default())),
        (settings.excludes, "exclude = [\"note\"]"),
        (settings.has_load_time, "load_time = true"),
        (settings.is_keyed_by_uid, "key = [\"uid\"]"),
    ]);
    if !table.is_empty() {
        text += &format!("[[table]]\n{matches}\n{table}");
    }
    let n = settings.input_suffix;
    let mask = format!("columns.phone{n} = \"mask(phone{n}, 3, {})\"", settings.mask_tail);
    let shape = lines(&[
        (cell.is_append(), "mode = \"append\""),
        (cell.has(Feature::Shard), &format!("shard = \"{}{{table}}\"", settings.shard_prefix)),
        (cell.has(Feature::Filter), &format!("filter = \"flag{n} <> {}\"", settings.rejected_flag)),
        (cell.has(Feature::Mask), &mask),
        (cell.has(Feature::KeepDeleted), "keep_deleted = \"true\""),
        (cell.has(Feature::Partitioned), &format!("partition = {{ by = \"day{n}\", every = \"month\" }}")),
        (settings.buckets.is_some(), &format!("buckets = {}", settings.buckets.unwrap_or_default())),
        (settings.computes, "columns.twice = \"a * 2\""),
        (settings.renames, "rename = { a = \"amount\" }"),
        (settings.maps_types, "types = { \"bigint unsigned\" = \"bigint\" }"),
    ]);
    let to = if cell.has(Feature::Shard) { format!("{prefix}merged") } else { "{table}".to_owned() };
    for route in &settings.routes {
        text += &format!("[[route]]\n{matches}\nto = \"{DORIS_DATABASE}.{to}{route}\"\n{shape}");
    }

    // A history gets its cascades from an upsert target.
    if cell.is_append() && cell.has(Feature::Cascade) {
        text += &format!("[[route]]\n{matches}\nto = \"{DORIS_DATABASE}.{{table}}_current\"\n");
        text += &lines(&[(cell.has(Feature::Mask), &mask)]);
    }
    text
}
