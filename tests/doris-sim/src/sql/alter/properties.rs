//! ALTER TABLE … SET: which properties of a table change, and which never do.

use crate::Release;
use crate::alter::{AlterContext, Refused};
use crate::world::Db;
use std::sync::Arc;

/// Boolean properties.
const FLAGS: [&str; 4] =
    ["disable_auto_compaction", "enable_single_replica_compaction", "enable_mow_light_delete", "is_being_synced"];
/// Numeric properties with their minimums.
const NUMBERS: [(&str, i64); 8] = [
    ("group_commit_interval_ms", 0),
    ("group_commit_data_bytes", 0),
    ("time_series_compaction_goal_size_mbytes", 10),
    ("time_series_compaction_file_count_threshold", 10),
    ("time_series_compaction_time_threshold_seconds", 60),
    ("time_series_compaction_empty_rowsets_threshold", 2),
    ("time_series_compaction_level_threshold", 1),
    ("file_cache_ttl_seconds", 0),
];
/// Properties that cannot be changed.
const FIXED: [(&str, &str); 6] = [
    ("enable_unique_key_merge_on_write", "Can not change UNIQUE KEY to Merge-On-Write mode"),
    ("enable_duplicate_without_keys_by_default", "Can not change enable_duplicate_without_keys_by_default"),
    ("tablet_type", "Alter tablet type not supported"),
    ("inverted_index_storage_format", "Property inverted_index_storage_format is not allowed to change"),
    ("storage_vault_name", "You can not modify storage vault name"),
    ("estimate_partition_size", "You can not modify estimate partition size"),
];
/// Properties that are not simulated: they need a job, or depend on more than the table.
const UNKNOWN: [&str; 12] = [
    "bloom_filter_columns",
    "bloom_filter_fpp",
    "store_row_column",
    "row_store_columns",
    "replication_num",
    "replication_allocation",
    "default.replication_num",
    "default.replication_allocation",
    "min_load_replica_num",
    "storage_policy",
    "storage_medium",
    "colocate_with",
];

/// Whether the property may be set.
pub(super) fn check(release: Release, properties: &[(String, String)]) -> Result<(), String> {
    let [(key, value)] = properties else {
        let all = |prefix: &str| properties.iter().all(|(key, _)| key.starts_with(prefix));
        return Err(if all("dynamic_partition.") || all("binlog.") {
            "the simulator does not change partitions or binlogs by properties".into()
        } else {
            "Can only set one table property(without dynamic partition && binlog) at a time".into()
        });
    };
    if let Some((_, text)) = FIXED.iter().find(|(name, _)| name == key) {
        return Err((*text).to_owned());
    }
    if let Some((_, least)) = NUMBERS.iter().find(|(name, _)| name == key) {
        return match value.parse::<i64>() {
            Ok(number) if number >= *least => Ok(()),
            Ok(_) => Err(format!("{key} can not be less than {least}:{value}")),
            Err(_) => Err(format!("Invalid {key} format: {value}")),
        };
    }
    let is_flag = ["true", "false"].iter().any(|flag| value.eq_ignore_ascii_case(flag));
    match key.as_str() {
        "enable_mow_light_delete" if release < Release::V3_0 => {}
        "is_being_synced" | "light_schema_change" => return Ok(()),
        "in_memory" if value.eq_ignore_ascii_case("true") => {
            return Err("Not support set 'in_memory'='true' now!".into());
        }
        "in_memory" => return Ok(()),
        "compaction_policy" if ["time_series", "size_based"].contains(&value.as_str()) => return Ok(()),
        "compaction_policy" => {
            return Err("Table compaction policy only support for time_series or size_based".into());
        }
        key if FLAGS.contains(&key) && is_flag => return Ok(()),
        key if FLAGS.contains(&key) => return Err(format!("Property {key} should be set to true or false")),
        key if UNKNOWN.contains(&key) || key.starts_with("dynamic_partition.") || key.starts_with("binlog.") => {
            return Err(format!("the simulator does not change the property {key}"));
        }
        _ => {}
    }
    Err(format!("Unknown table property: [{key}]"))
}

/// Sets a validated property.
pub(super) fn set(db: &mut Db, context: AlterContext<'_>, properties: &[(String, String)]) -> Result<(), Refused> {
    let name = context.table.1;
    db.check_normal(name)?;
    let (Some(table), [(key, value)]) = (db.tables.get_mut(name), properties) else { return Ok(()) };
    let schema = Arc::make_mut(&mut table.schema);
    if key == "light_schema_change" && !value.eq_ignore_ascii_case("true") {
        return match schema.property("light_schema_change") {
            Some("false") => Ok(()),
            _ => Err("Can not alter light_schema_change from true to false currently".into()),
        };
    }
    if key == "enable_mow_light_delete" && !schema.merge_on_write() {
        return Err("enable_mow_light_delete property is only supported for unique merge-on-write table".into());
    }
    if key != "in_memory" {
        schema.properties.retain(|(other, _)| other != key);
        schema.properties.push((key.clone(), value.to_ascii_lowercase()));
    }
    Ok(())
}
