//! The properties of CREATE TABLE. Each check consumes those that it knows; the rest are rejected as unknown.

use super::check::Rules;
use super::types::{Types, of_property};
use crate::Release;
use crate::flexible;
use crate::sql::Fail;
use crate::table::{Column, DELETE_SIGN, Model, SEQUENCE_COL};
use crate::types::ColType;

/// The unprocessed and the accepted properties.
pub(super) struct Properties {
    rules: Rules,
    left: Vec<(String, String)>,
    pub(super) taken: Vec<(String, String)>,
}

/// A boolean property, and the first release that has it.
struct Flag(&'static str, Release);

/// Boolean table properties, in the order in which Doris checks them.
const FLAGS: [Flag; 4] = [
    Flag("light_schema_change", Release::V2_1),
    Flag("disable_auto_compaction", Release::V2_1),
    Flag("variant_enable_flatten_nested", Release::V3_0),
    Flag("enable_single_replica_compaction", Release::V2_1),
];

/// Numeric properties: name, first release, minimum and maximum.
const NUMBERS: [(&str, Release, i64, i64); 6] = [
    ("partition.retention_count", Release::V4_0, 1, i32::MAX as i64),
    ("row_store_page_size", Release::V3_0, 1, i64::MAX),
    ("storage_page_size", Release::V4_0, 4096, 10_485_760),
    ("storage_dict_page_size", Release::V4_0, 0, 104_857_600),
    ("group_commit_interval_ms", Release::V2_1, i64::MIN, i64::MAX),
    ("group_commit_data_bytes", Release::V2_1, i64::MIN, i64::MAX),
];

/// Properties that are accepted without validation.
const TEXTS: [&str; 6] = [
    "estimate_partition_size",
    "colocate_with",
    "storage_medium",
    "storage_cooldown_time",
    "is_being_synced",
    "file_cache_ttl_seconds",
];

impl Properties {
    pub(super) fn new(rules: Rules, given: &[(String, String)]) -> Self {
        Self { rules, left: given.to_vec(), taken: Vec::new() }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.left.iter().any(|(k, _)| k == key)
    }

    /// Consumes a property.
    fn take(&mut self, key: &str) -> Option<String> {
        let at = self.left.iter().position(|(k, _)| k == key)?;
        Some(self.left.remove(at).1)
    }

    fn keep(&mut self, key: &str, value: impl Into<String>) {
        self.taken.push((key.to_owned(), value.into()));
    }

    fn refuse<T>(&self, text: impl Into<String>) -> Result<T, Fail> {
        Err(self.rules.refused(text))
    }

    /// Consumes a boolean property. With `exact`, its value must be in lower case.
    pub(super) fn flag(&mut self, key: &str, exact: bool) -> Result<Option<bool>, Fail> {
        let Some(value) = self.take(key) else { return Ok(None) };
        let lower = if exact { value } else { value.to_ascii_lowercase() };
        let flag = match lower.as_str() {
            "true" => true,
            "false" => false,
            _ => return self.refuse(format!("{key} must be `true` or `false`")),
        };
        self.keep(key, flag.to_string());
        Ok(Some(flag))
    }

    /// Reads `replication_num` or `replication_allocation`.
    pub(super) fn replicas(&mut self) -> Result<(), Fail> {
        let number =
            |text: &str| text.parse::<i16>().map_err(|_| self.rules.refused(format!("For input string: \"{text}\"")));
        if self.has("replication_num") {
            let text = self.take("replication_num").unwrap_or_default();
            let replicas = text.parse::<i16>();
            let replicas = replicas.or_else(|_| self.refuse(format!("For input string: \"{text}\"")))?;
            if replicas < 1 {
                return self.refuse("Replication num should between 1 and 32767");
            }
            self.keep("replication_num", replicas.to_string());
            return Ok(());
        }
        let Some(allocation) = self.left.iter().find(|(k, _)| k == "replication_allocation") else {
            self.keep("replication_num", "3");
            return Ok(());
        };
        let (mut total, text) = (0, allocation.1.replace(' ', ""));
        let mut tags = std::collections::BTreeMap::new();
        for location in text.split(',') {
            let invalid =
                |what: &str| self.rules.refused(format!("Invalid replication allocation {what}property: {location}"));
            let (tag, replicas) = location.split_once(':').ok_or_else(|| invalid(""))?;
            match tag.strip_prefix("tag.location") {
                None => return Err(invalid("tag ")),
                Some(name) if name.replace('.', "").is_empty() => return Err(invalid("location tag ")),
                Some(name) => {
                    let count = number(replicas)?;
                    total += i32::from(count);
                    tags.insert(name.replace('.', ""), count);
                }
            }
        }
        if total < 1 {
            return self.refuse("Total replication num should between 1 and 32767");
        }
        let _ = self.take("replication_allocation");
        self.keep("replication_num", total.to_string());
        if tags.keys().any(|tag| tag != "default") {
            let tags: Vec<_> = tags.iter().map(|(tag, count)| format!("tag.location.{tag}: {count}")).collect();
            self.keep("replication_allocation", tags.join(", "));
        }
        Ok(())
    }

    /// Validates the remaining properties in Doris' order, except those of sequence columns.
    pub(super) fn analyze(&mut self, model: Model, merge_on_write: bool, columns: &[Column]) -> Result<(), Fail> {
        let release = self.rules.release;
        if let Some(text) = self.take("min_load_replica_num") {
            match text.parse::<i16>() {
                Ok(n) if n > 0 || n == -1 => self.keep("min_load_replica_num", text),
                Ok(_) => return self.refuse("min_load_replica_num should > 0 or =-1"),
                Err(_) => return self.refuse(format!("For input string: \"{text}\"")),
            }
        }
        for Flag(key, since) in &FLAGS {
            if release >= *since {
                self.flag(key, false)?;
            }
        }
        self.compaction(model)?;
        self.formats()?;
        for (key, since, least, most) in NUMBERS {
            let Some(text) = (release >= since).then(|| self.take(key)).flatten() else { continue };
            match text.parse::<i64>() {
                Ok(n) if (least..=most).contains(&n) => self.keep(key, text),
                _ => return self.refuse(format!("the simulator does not know what {key}={text} leads to")),
            }
        }
        if release >= Release::V3_0 && self.flag("enable_mow_light_delete", true)? == Some(true) && !merge_on_write {
            return self.refuse("enable_mow_light_delete property is only supported for unique merge-on-write table");
        }
        if merge_on_write && self.taken("enable_single_replica_compaction") == Some("true") {
            let text = "enable_single_replica_compaction property is not supported for merge-on-write table";
            return self.refuse(text);
        }
        if release >= Release::V3_1 && self.flag(flexible::PROPERTY, true)?.is_some() && !merge_on_write {
            return self.refuse(format!(
                "table property {} canonly be set in merge-on-write unique table.",
                flexible::PROPERTY
            ));
        }
        self.bloom_filter(columns)?;
        let _ = self.take("_auto_bucket");
        if self.take("in_memory").is_some_and(|v| v.eq_ignore_ascii_case("true")) {
            return self.refuse("Not support set 'in_memory'='true' now!");
        }
        let light = self.taken("light_schema_change") != Some("false");
        if self.taken("store_row_column") == Some("true") && !light {
            return self.refuse("Row store column rely on light schema change, enable light schema change first");
        }
        for key in TEXTS {
            if let Some(text) = self.take(key) {
                self.keep(key, text);
            }
        }
        let binlog = ["binlog.enable", "binlog.ttl_seconds", "binlog.max_bytes", "binlog.max_history_nums"];
        if binlog.iter().any(|key| self.take(key).is_some_and(|v| v == "true")) {
            return self.refuse("the simulator does not keep binlogs of tables");
        }
        Ok(())
    }

    pub(super) fn taken(&self, key: &str) -> Option<&str> {
        self.taken.iter().find(|(k, _)| k == key).map(|(_, v)| v.as_str())
    }

    fn compaction(&mut self, model: Model) -> Result<(), Fail> {
        let policy = self.take("compaction_policy");
        match policy.as_deref() {
            None | Some("size_based") => {}
            Some("time_series") if model == Model::Unique => {
                return self.refuse("Time series compaction policy is not supported for unique key table");
            }
            Some("time_series") => self.keep("compaction_policy", "time_series"),
            Some(_) => return self.refuse("compaction_policy must be time_series or size_based"),
        }
        let series: Vec<_> =
            self.left.iter().filter(|(k, _)| k.starts_with("time_series_compaction_")).cloned().collect();
        if !series.is_empty() && self.taken("compaction_policy").is_none() {
            return self.refuse("only time series compaction policy support for time series config");
        }
        for (key, value) in series {
            let _ = self.take(&key);
            self.keep(&key, value);
        }
        Ok(())
    }

    fn formats(&mut self) -> Result<(), Fail> {
        let known = |given: &str, names: &[&str]| names.iter().any(|n| n.eq_ignore_ascii_case(given));
        if let Some(format) = self.take("storage_format") {
            if format.eq_ignore_ascii_case("v1") {
                return self.refuse("Storage format V1 has been deprecated since version 0.14, please use V2 instead");
            }
            if !known(&format, &["v2", "default"]) {
                return self.refuse(format!("unknown storage format: {format}"));
            }
        }
        if self.rules.release >= Release::V3_0
            && let Some(format) = self.take("inverted_index_storage_format")
        {
            let formats: &[&str] =
                if self.rules.release >= Release::V4_0 { &["v1", "v2", "v3"] } else { &["v1", "v2"] };
            if self.rules.is_4_1 && known(&format, &["v1"]) {
                return self.refuse("Inverted index V1 is deprecated and no longer allowed".to_owned());
            } else if known(&format, formats) {
                self.keep("inverted_index_storage_format", format.to_ascii_uppercase());
            } else if !known(&format, &["default"]) {
                return self.refuse(format!("unknown inverted index storage format: {format}"));
            }
        }
        if let Some(compression) = self.take("compression") {
            let names = ["no_compression", "lz4", "lz4f", "lz4hc", "zlib", "zstd", "snappy"];
            if known(&compression, &names) {
                self.keep("compression", compression.to_ascii_uppercase());
            } else if !known(&compression, &["default_compression"]) {
                return self.refuse(format!("unknown compression type: {compression}"));
            }
        }
        Ok(())
    }

    fn bloom_filter(&mut self, columns: &[Column]) -> Result<(), Fail> {
        let Some(list) = self.take("bloom_filter_columns") else { return Ok(()) };
        let mut names: Vec<&str> = Vec::new();
        for name in list.split(',').map(str::trim).filter(|name| !name.is_empty()) {
            let Some(column) = columns.iter().find(|c| c.name.eq_ignore_ascii_case(name)) else {
                return self.refuse(format!("Bloom filter column does not exist in table. invalid column: {name}"));
            };
            let unfit = matches!(column.ty, ColType::TinyInt | ColType::Boolean | ColType::Nested(_))
                || column.ty.is_floating()
                || column.ty.is_opaque();
            if unfit {
                let ty = column.ty.base_name().to_uppercase();
                let text = format!("{ty} is not supported in bloom filter index. invalid column: {name}");
                return self.refuse(text);
            }
            if names.contains(&column.name.as_str()) {
                return self.refuse(format!("Reduplicated bloom filter column: {name}"));
            }
            names.push(&column.name);
        }
        if !names.is_empty() {
            let names = names.join(", ");
            self.keep("bloom_filter_columns", names);
        }
        if let Some(fpp) = self.take("bloom_filter_fpp") {
            match fpp.parse::<f64>() {
                Ok(fpp) if (0.0001..=0.05).contains(&fpp) => {}
                Ok(_) => return self.refuse("Bloom filter fpp should in [1.0E-4, 0.05]"),
                Err(_) => return self.refuse("Bloom filter fpp is not Double"),
            }
        }
        Ok(())
    }

    /// Reads `store_row_column` and `row_store_columns`. Returns whether the row store is enabled.
    pub(super) fn row_store(&mut self, columns: &[Column]) -> Result<bool, Fail> {
        let mut stored = false;
        if let Some(value) = self.take("store_row_column") {
            if !matches!(value.to_ascii_lowercase().as_str(), "true" | "false") {
                return self.refuse("store_row_columnmust be `true` or `false`");
            }
            stored = value.eq_ignore_ascii_case("true");
            self.keep("store_row_column", value.to_ascii_lowercase());
        }
        if self.rules.release >= Release::V3_0
            && let Some(list) = self.take("row_store_columns")
        {
            let unknown: Vec<_> =
                list.split(',').filter(|name| !columns.iter().any(|c| c.name.eq_ignore_ascii_case(name))).collect();
            if !unknown.is_empty() {
                let text = format!("Column does not exist in table. Invalid columns: {}", unknown.join(", "));
                return self.refuse(text);
            }
            stored = true;
            self.keep("row_store_columns", list);
        }
        Ok(stored)
    }

    /// Finds the sequence column among the table's columns, or adds a hidden one.
    pub(super) fn sequence(
        &mut self,
        model: Model,
        columns: &mut Vec<Column>,
        types: Types,
    ) -> Result<Option<usize>, Fail> {
        let (column, ty) = (self.take("function_column.sequence_col"), self.take("function_column.sequence_type"));
        if (column.is_some() || ty.is_some()) && model != Model::Unique {
            return self.refuse("sequence column only support UNIQUE_KEYS");
        }
        let mut index = None;
        if let Some(name) = &column {
            let found = columns.iter().position(|c| c.name.eq_ignore_ascii_case(name));
            let Some(found) = found else {
                return self.refuse(format!("The specified sequence column[{name}] not exists"));
            };
            if !columns[found].ty.may_be_sequence() {
                return self.refuse("Sequence type only support integer types and date types");
            }
            self.keep("function_column.sequence_col", &columns[found].name);
            index = Some(found);
        }
        if let Some(text) = &ty {
            let ty = of_property(types, text)?;
            if !ty.may_be_sequence() {
                return self.refuse("sequence type only support integer types and date types");
            }
            if column.is_some() {
                return self.refuse("The sequence_col and sequence_type cannot be set at the same time");
            }
            self.keep("function_column.sequence_type", text);
            index = Some(columns.len());
            columns.push(Column { hidden: true, ..Column::plain(SEQUENCE_COL, ty) });
        }
        if index.is_some_and(|i| columns[i].ty == ColType::LargeInt) {
            return self.refuse("the simulator does not order rows by LARGEINT");
        }
        Ok(index)
    }

    /// Rejects the properties that no check has consumed.
    pub(super) fn end(&mut self, partitioned: bool) -> Result<(), Fail> {
        if partitioned {
            let dynamic: Vec<_> = self.left.iter().filter(|(k, _)| k.contains("dynamic_partition")).cloned().collect();
            self.left.retain(|(k, _)| !k.contains("dynamic_partition"));
            self.taken.extend(dynamic);
        }
        if self.left.is_empty() {
            return Ok(());
        }
        let mut left = self.left.clone();
        left.sort_by_key(|(key, _)| bucket(key));
        let left: Vec<_> = left.iter().map(|(key, value)| format!("{key}={value}")).collect();
        self.refuse(format!("Unknown properties: {{{}}}", left.join(", ")))
    }
}

/// The key's bucket in a small Java `HashMap`, which determines the iteration order.
fn bucket(key: &str) -> u32 {
    let hash = key.encode_utf16().fold(0u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    (hash ^ hash >> 16) & 15
}

/// The hidden column that says whether a row is deleted.
pub(super) fn delete_sign() -> Column {
    let default = Some(Some("0".into()));
    Column { nullable: false, default, hidden: true, ..Column::plain(DELETE_SIGN, ColType::TinyInt) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn keys_follow_java_hash_map_order() {
        let mut keys = ["swap", "force", "a", "b"];
        keys.sort_by_key(|key| super::bucket(key));
        assert_eq!(keys, ["a", "b", "swap", "force"]);
    }
}
