//! Names of the tables that millstream creates in Doris for its own work.

use crate::config::fallback::{self, NAME_BYTES};
use crate::delivery::TargetNo;
use std::time::Duration;

/// Hashes a table name for use in other names, which are limited to 64 bytes. Uses FNV-1a, since the hash must never change.
pub(crate) fn name_hash(table: &str) -> u64 {
    table.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |h, b| (h ^ u64::from(b)).wrapping_mul(0x100_0000_01b3))
}

/// The prefix of all tables that are filled to replace `table`.
pub(crate) fn rebuild_prefix(pipeline: u64, table: &str) -> String {
    format!("ms_new_{pipeline:016x}_{:016x}_", name_hash(table))
}

/// The one table of a pipeline and database that an abandoned work table replaces if it cannot be dropped.
pub(crate) fn abandoned_name(pipeline: u64) -> String {
    format!("ms_new_{pipeline:016x}_abandoned")
}

/// The pipeline that has created the new table of a rebuild.
pub(crate) fn pipeline_of(work_table: &str) -> Option<u64> {
    u64::from_str_radix(work_table.split('_').nth(2)?, 16).ok()
}

/// Whether a pipeline other than `own` fills the table `name` to replace `table`.
pub(crate) fn is_copy_by_other(name: &str, table: &str, own: u64) -> bool {
    pipeline_of(name).is_some_and(|pipeline| pipeline != own && name.starts_with(&rebuild_prefix(pipeline, table)))
}

/// Generates a unique name for a rebuild's new table, so that a delayed statement in Doris cannot affect a later
/// rebuild.
pub(crate) fn rebuild_name(pipeline: u64, table: &str, rng: &mut fastrand::Rng) -> String {
    format!("{}{:08x}", rebuild_prefix(pipeline, table), rng.u32(..))
}

/// Unix seconds as `2026-12-26T04:15:00Z`.
pub(super) fn utc(seconds: u64) -> String {
    let time = crate::clock::from_unix(Duration::from_secs(seconds));
    humantime::format_rfc3339_seconds(time).to_string()
}

/// The name under which `table` is kept when a rebuild replaces it at `now`, such as `orders_until_20261226_041500_3f9a`.
pub(crate) fn dated_name(table: &str, now: u64, rng: &mut fastrand::Rng) -> String {
    // Add a random suffix: two rebuilds may end in the same second, and two long names may be equal after truncation.
    tagged_name(table, now, &format!("{:04x}", rng.u16(..)))
}

/// A dated name that ends with a `tag` of four characters.
pub(crate) fn tagged_name(table: &str, now: u64, tag: &str) -> String {
    let time = utc(now).replace(['-', ':', 'Z'], "").replace('T', "_");
    let suffix = format!("_until_{time}_{tag}");
    let stem = table.get(..table.floor_char_boundary(NAME_BYTES.saturating_sub(suffix.len()))).unwrap_or_default();
    format!("{stem}{suffix}")
}

/// The tag of the dated tables with a scratch table's `content`, of which only the newest stays. No random tag equals it.
pub(crate) fn scratch_tag(content: &str) -> String {
    let digit = |place: u32| {
        let number = name_hash(content).checked_div(36_u64.pow(place)).unwrap_or_default() % 36;
        char::from_digit(u32::try_from(number).unwrap_or_default(), 36).unwrap_or('0')
    };
    ['s', digit(0), digit(1), digit(2)].into_iter().collect()
}

/// The tag of a dated name, if it is that of a scratch table.
pub(crate) fn scratch_tag_of(dated: &str) -> Option<&str> {
    dated.rsplit('_').next().filter(|tag| tag.starts_with('s'))
}

/// The table that has the rows which the source has dropped from the target `table`.
pub(crate) fn dropped_name(table: &str) -> String {
    fallback::with_suffix(table, "_ms_dropped")
}

/// The common prefix of the backup table names that `dated_name` generates for `table`.
pub(crate) fn dated_prefix(table: &str) -> String {
    let name = dated_name(table, 0, &mut fastrand::Rng::with_seed(0));
    name.rsplit_once("19700101").map_or("", |(prefix, _)| prefix).to_owned()
}

/// The staging table of a target in the atomic database.
pub(crate) fn staging_name(pipeline: u64, target: TargetNo) -> String {
    format!("ms_stage_{pipeline:016x}_{:08x}", target.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dated_name_fits_the_limit_of_doris() {
        let mut rng = fastrand::Rng::with_seed(1);
        assert!(dated_name("orders", 1_798_258_500, &mut rng).starts_with("orders_until_20261226_041500_"));
        let long = dated_name(&"订".repeat(21), 0, &mut rng);
        assert!(long.len() <= NAME_BYTES && long.starts_with(&"订".repeat(12)), "{long}");
    }
}
