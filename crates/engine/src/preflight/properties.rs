//! Finds misspelled table properties, which Doris would report only when the table is created.

use millstream_doris_sink::internal::TableLayout;

use super::Findings;

/// The properties of Doris 2.1 to 4.1 that a user may set.
#[rustfmt::skip]
const KNOWN: &[&str] = &[
    "auto_analyze_policy", "bloom_filter_columns", "bloom_filter_fpp", "colocate_with", "compaction_policy", "compression",
    "disable_auto_compaction", "enable_mow_light_delete", "enable_single_replica_compaction",
    "enable_unique_key_skip_bitmap_column", "estimate_partition_size", "file_cache_ttl_seconds", "group_commit_data_bytes",
    "group_commit_interval_ms", "group_commit_mode", "vertical_compaction_num_columns_per_group",
    "in_memory", "inverted_index_storage_format", "is_being_synced", "min_load_replica_num",
    "partition.retention_count", "replication_allocation", "replication_num", "row_store_columns", "row_store_page_size",
    "short_key", "skip_write_index_on_load", "storage_cooldown_time", "storage_dict_page_size", "storage_format",
    "storage_medium", "storage_page_size", "storage_policy", "storage_vault_name", "store_row_column", "tde_algorithm",
];
const KNOWN_PREFIXES: &[&str] = &["binlog.", "dynamic_partition.", "time_series_compaction_", "variant_"];

/// Reports unknown properties. A name that resembles no known one may exist in a newer Doris, so it is only a warning.
pub(super) fn check(layout: &TableLayout, found: &mut Findings) {
    let is_known = |key: &str| KNOWN.contains(&key) || KNOWN_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
    for (key, _) in layout.properties.iter().filter(|(key, _)| !is_known(key)) {
        let similar = KNOWN.iter().find(|known| strsim::damerau_levenshtein(known, &key.to_lowercase()) <= 2);
        let text = match similar {
            Some(known) => format!("properties: Doris has no table property \"{key}\"; did you mean \"{known}\"?"),
            None => {
                format!("properties: \"{key}\" is not a known table property; if Doris lacks it, CREATE TABLE fails")
            }
        };
        let list = if similar.is_some() && found.fresh { &mut found.problems } else { &mut found.warnings };
        if !list.contains(&text) {
            list.push(text);
        }
    }
}
