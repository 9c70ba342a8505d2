//! DESC, SHOW COLUMNS and SHOW CREATE TABLE.

use super::show::{some, table};
use super::variables::is_on;
use super::{Outcome, Session};
use crate::table::{Column, Model, Partition, PartitionRows, Partitioning, SEQUENCE_COL, Schema, VERSION_COL};
use crate::types::{ColType, Form};
use crate::{Release, Shared};

/// The columns to list. With `hidden`, this includes internal columns that the simulator does not store.
fn columns(schema: &Schema, hidden: bool) -> Vec<Column> {
    let mut columns: Vec<Column> = schema.visible().cloned().collect();
    if !hidden {
        return columns;
    }
    let added = |name: &str, ty, default: &str| Column {
        nullable: false,
        default: Some(Some(default.to_owned())),
        hidden: true,
        ..Column::plain(name, ty)
    };
    let stored = |sequence: bool| {
        schema.columns.iter().filter(move |c| c.hidden && (c.name == SEQUENCE_COL) == sequence).cloned()
    };
    columns.extend(stored(false));
    if schema.property("store_row_column") == Some("true") || schema.property("row_store_columns").is_some() {
        columns.push(added("__DORIS_ROW_STORE_COL__", ColType::String, ""));
    }
    if schema.model == Model::Unique {
        columns.push(added(VERSION_COL, ColType::BigInt, "0"));
    }
    columns.extend(schema.has_skip_bitmap().then(|| added("__DORIS_SKIP_BITMAP_COL__", ColType::Bitmap, "")));
    columns.extend(stored(true));
    columns
}

/// The details that a statement shows in `Extra`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExtraDetail {
    Aggregation,
    Filters,
    All,
}

/// The `Extra` field: the column's aggregation type and other attributes.
fn extra(schema: &Schema, c: &Column, told: ExtraDetail) -> String {
    let mut extra = Vec::new();
    if !c.key {
        extra.push(if schema.model == Model::Unique && !schema.merge_on_write() { "REPLACE" } else { "NONE" });
    }
    let bloom = schema.property("bloom_filter_columns").unwrap_or("");
    if told != ExtraDetail::Aggregation && bloom.split(", ").any(|name| name == c.name) {
        extra.push("BLOOM_FILTER");
    }
    if told == ExtraDetail::All && c.auto_increment.is_some() {
        extra.push("AUTO_INCREMENT");
    }
    extra.join(",")
}

/// DESC.
pub(super) fn describe(shared: &Shared, session: &Session, schema: &Schema) -> Outcome {
    let release = shared.release();
    let mut names = vec!["Field", "Type", "Null", "Key", "Default", "Extra"];
    let commented = is_on(release, session, "show_column_comment_in_describe");
    names.extend(commented.then_some("Comment"));
    let rows = columns(schema, session.show_hidden).into_iter().map(|c| {
        let mut row = vec![
            some(&c.name),
            Some(c.ty.named(release, Form::Described)),
            some(if c.nullable { "Yes" } else { "No" }),
            some(if c.key { "true" } else { "false" }),
            c.default.clone().flatten(),
            Some(extra(schema, &c, ExtraDetail::All)),
        ];
        // Since 3.0.7, each row has one more value than the result has columns.
        row.extend((release >= Release::V3_1).then(|| some(&c.comment)));
        row.extend(commented.then(|| some(&c.comment)));
        row
    });
    let rows = rows.collect();
    table(&names, rows)
}

/// DESC … ALL.
pub(super) fn describe_all(shared: &Shared, session: &Session, schema: &Schema) -> Outcome {
    let release = shared.release();
    let rows = columns(schema, session.show_hidden).into_iter().enumerate().map(|(i, c)| {
        let model = if schema.model == Model::Unique { "UNIQUE_KEYS" } else { "DUP_KEYS" };
        let inner = c.ty.named(release, Form::Inner);
        vec![
            some(if i == 0 { &schema.name } else { "" }),
            some(if i == 0 { model } else { "" }),
            some(&c.name),
            Some(c.ty.named(release, Form::Described)),
            Some(if release < Release::V3_0 { inner.to_uppercase() } else { inner }),
            some(if c.nullable { "Yes" } else { "No" }),
            some(if c.key { "true" } else { "false" }),
            c.default.clone().flatten(),
            Some(extra(schema, &c, ExtraDetail::Filters)),
            some(if c.hidden { "false" } else { "true" }),
            some(""),
            some(""),
        ]
    });
    let names = [
        "IndexName",
        "IndexKeysType",
        "Field",
        "Type",
        "InternalType",
        "Null",
        "Key",
        "Default",
        "Extra",
        "Visible",
        "DefineExpr",
        "WhereClause",
    ];
    let mut rows = Vec::from_iter(rows);
    if shared.standing(&schema.name, |fault| (*fault == crate::Fault::ListedRollup).then_some(())).is_some() {
        rows.push([&[some("rollup")], &rows[0][1..]].concat());
    }
    table(&names, rows)
}

/// SHOW COLUMNS.
pub(super) fn show_columns(
    shared: &Shared,
    session: &Session,
    schema: &Schema,
    full: bool,
    fits: impl Fn(&str) -> bool,
) -> Outcome {
    let columns = columns(schema, session.show_hidden).into_iter().filter(|c| fits(&c.name));
    let rows = columns.map(|c| {
        let null = some(if c.nullable { "YES" } else { "NO" });
        let key = some(if c.key { "YES" } else { "NO" });
        let (ty, extra) =
            (Some(c.ty.named(shared.release(), Form::Inner)), Some(extra(schema, &c, ExtraDetail::Aggregation)));
        let default = c.default.clone().flatten();
        if full {
            vec![some(&c.name), ty, some(""), null, key, default, extra, some(""), some(&c.comment)]
        } else {
            vec![some(&c.name), ty, null, key, default, extra]
        }
    });
    if full {
        let names = ["Field", "Type", "Collation", "Null", "Key", "Default", "Extra", "Privileges", "Comment"];
        table(&names, rows.collect())
    } else {
        table(&["Field", "Type", "Null", "Key", "Default", "Extra"], rows.collect())
    }
}

fn quoted(names: &[String]) -> String {
    names.iter().map(|n| format!("`{n}`")).collect::<Vec<_>>().join(", ")
}

fn escaped(text: &str) -> String {
    text.replace('"', "\\\"")
}

/// SHOW CREATE TABLE.
pub(super) fn create_table(shared: &Shared, session: &Session, s: &Schema) -> String {
    let release = shared.release();
    let mark = if release < Release::V4_0 { '\'' } else { '"' };
    let hidden = session.show_hidden && release < Release::V3_0;
    let mut lines: Vec<String> = columns(s, hidden).iter().map(|c| definition(release, c, mark)).collect();
    lines.extend(s.indexes.iter().map(|index| {
        let columns: Vec<_> = index.columns.iter().map(|name| format!("`{name}`")).collect();
        let kind = match index.kind.as_str() {
            "" if release < Release::V3_0 => "BITMAP",
            "" => "INVERTED",
            kind => kind,
        };
        let mut line = format!("  INDEX {} ({}) USING {kind}", index.name, columns.join(","));
        if !index.properties.is_empty() {
            let properties: Vec<_> = index.properties.iter().map(|(k, v)| format!("\"{k}\" = \"{v}\"")).collect();
            line.push_str(&format!(" PROPERTIES({})", properties.join(", ")));
        }
        if !index.comment.is_empty() || release < Release::V3_0 {
            line.push_str(&format!(" COMMENT {mark}{}{mark}", escaped(&index.comment)));
        }
        line
    }));
    let mut out = format!("CREATE TABLE `{}` (\n{}\n) ENGINE=OLAP\n", s.name, lines.join(",\n"));
    if s.keys > 0 {
        let keys: Vec<String> = s.columns[..s.keys].iter().map(|c| c.name.clone()).collect();
        let model = if s.model == Model::Unique { "UNIQUE" } else { "DUPLICATE" };
        out.push_str(&format!("{model} KEY({})\n", quoted(&keys)));
        if !s.cluster.is_empty() {
            let words = if shared.opts().is_4_1() { "ORDER BY" } else { "CLUSTER BY" };
            out.push_str(&format!("{words} ({})\n", quoted(&s.cluster)));
        }
    }
    let comment = table_comment(release, s);
    if !comment.trim().is_empty() {
        out.push_str(&format!("COMMENT '{}'\n", escaped(comment)));
    }
    if let Some(p) = &s.partitioning {
        out.push_str(&partitions(shared, p, s));
    }
    let buckets = s.buckets.map_or_else(|| "AUTO".to_owned(), |n| n.to_string());
    if s.distribution.is_empty() {
        out.push_str(&format!("DISTRIBUTED BY RANDOM BUCKETS {buckets}\n"));
    } else {
        out.push_str(&format!("DISTRIBUTED BY HASH({}) BUCKETS {buckets}\n", quoted(&s.distribution)));
    }
    let properties: Vec<_> = properties(shared, s).iter().map(|(k, v)| format!("\"{k}\" = \"{v}\"")).collect();
    out.push_str(&format!("PROPERTIES (\n{}\n);", properties.join(",\n")));
    out
}

/// A table's comment. 2.1 defaults to `OLAP`.
pub(super) fn table_comment(release: Release, s: &Schema) -> &str {
    if s.comment.is_empty() && release < Release::V3_0 { "OLAP" } else { &s.comment }
}

fn definition(release: Release, c: &Column, mark: char) -> String {
    let ty = c.ty.named(release, Form::Definition);
    let mut line = format!("  `{}` {ty} {}", c.name, if c.nullable { "NULL" } else { "NOT NULL" });
    match c.auto_increment {
        Some(_) if release < Release::V3_0 => line.push_str(" AUTO_INCREMENT"),
        Some(first) => line.push_str(&format!(" AUTO_INCREMENT({first})")),
        None => {}
    }
    match &c.default {
        Some(Some(_)) if c.ty.is_opaque() => {}
        Some(Some(default)) if c.default_is_expression() => line.push_str(&format!(" DEFAULT {default}")),
        Some(Some(default)) => line.push_str(&format!(" DEFAULT \"{default}\"")),
        _ => {}
    }
    if let (true, Some(Some(default))) = (c.on_update, &c.default) {
        line.push_str(&format!(" ON UPDATE {default}"));
    }
    if !c.comment.trim().is_empty() {
        line.push_str(&format!(" COMMENT {mark}{}{mark}", escaped(&c.comment)));
    }
    line
}

fn partitions(shared: &Shared, p: &Partitioning, s: &Schema) -> String {
    let list = matches!(p.parts.first(), Some(Partition { rows: PartitionRows::List(_), .. }));
    let mut out = match (p.auto, p.expression.as_str()) {
        (true, "") => format!("AUTO PARTITION BY LIST ({})\n(", quoted(&p.columns)),
        (true, expression) if shared.opts().is_2_1_0() => format!("AUTO PARTITION BY RANGE {expression}\n("),
        (true, expression) => format!("AUTO PARTITION BY RANGE ({expression})\n("),
        (false, _) if list => format!("PARTITION BY LIST ({})\n(", quoted(&p.columns)),
        (false, _) => format!("PARTITION BY RANGE({})\n(", quoted(&p.columns)),
    };
    let types: Vec<ColType> = p.columns.iter().filter_map(|name| s.column(name)).map(|i| s.columns[i].ty).collect();
    let parts = p.parts.iter().map(|part| match &part.rows {
        PartitionRows::Range(lower, upper) => {
            format!("PARTITION {} VALUES [{}, {})", part.name, key(lower, &types), key(upper, &types))
        }
        PartitionRows::List(lists) => {
            let lists = lists.iter().map(|list| {
                let key = key(list, &types);
                let bare = key.strip_prefix('(').and_then(|key| key.strip_suffix(')')).unwrap_or(&key).to_owned();
                if types.len() == 1 { bare } else { key }
            });
            format!("PARTITION {} VALUES IN ({})", part.name, lists.collect::<Vec<_>>().join(","))
        }
    });
    out.push_str(&parts.collect::<Vec<_>>().join(",\n"));
    out.push_str(")\n");
    out
}

/// Values that bound a partition.
pub(super) fn key(values: &[Option<String>], types: &[ColType]) -> String {
    let values = values.iter().zip(types).map(|(value, ty)| match (value, ty) {
        (None, _) => "MAXVALUE".to_owned(),
        (Some(value), ColType::Date | ColType::DateTime(_)) => format!("'{value}'"),
        (Some(value), _) => format!("\"{value}\""),
    });
    format!("({})", values.collect::<Vec<_>>().join(", "))
}

/// The properties in force, not only those given.
fn properties<'a>(shared: &Shared, s: &'a Schema) -> Vec<(&'a str, String)> {
    let release = shared.release();
    let mut out: Vec<(&str, String)> = Vec::new();
    let given = |name: &str| s.property(name);
    out.push(("replication_allocation", s.allocation()));
    out.push(("min_load_replica_num", given("min_load_replica_num").unwrap_or("-1").to_owned()));
    let as_given = |out: &mut Vec<(&str, String)>, name: &'static str| {
        if let Some(value) = given(name) {
            out.push((name, value.to_owned()));
        }
    };
    as_given(&mut out, "bloom_filter_columns");
    out.push(("is_being_synced", given("is_being_synced").unwrap_or("false").to_owned()));
    as_given(&mut out, "colocate_with");
    out.extend(dynamic(s));
    as_given(&mut out, "partition.retention_count");
    out.push(("storage_medium", given("storage_medium").unwrap_or("hdd").to_ascii_lowercase()));
    out.push(("storage_format", "V2".into()));
    if release >= Release::V3_0 {
        out.push(("inverted_index_storage_format", index_format(release, s).to_owned()));
    }
    if given("compression").is_some_and(|c| c != "LZ4F") {
        as_given(&mut out, "compression");
    }
    as_given(&mut out, "estimate_partition_size");
    if s.model == Model::Unique {
        out.push(("enable_unique_key_merge_on_write", s.merge_on_write().to_string()));
    }
    if s.has_skip_bitmap() {
        as_given(&mut out, crate::flexible::PROPERTY);
    }
    if given("light_schema_change") != Some("false") {
        out.push(("light_schema_change", "true".into()));
    }
    if let Some(sequence) = s.sequence.and_then(|i| s.columns.get(i)) {
        out.push(if sequence.hidden {
            let ty = sequence.ty.named(release, Form::Inner);
            let ty = if release < Release::V3_0 { ty.to_uppercase() } else { ty };
            ("function_column.sequence_type", ty)
        } else {
            ("function_column.sequence_col", sequence.name.clone())
        });
    }
    if given("row_store_columns").is_some() {
        as_given(&mut out, "row_store_columns");
    } else if given("store_row_column") == Some("true") {
        as_given(&mut out, "store_row_column");
    }
    let stored = given("row_store_columns").is_some() || given("store_row_column") == Some("true");
    if stored && release >= Release::V3_0 {
        out.push(("row_store_page_size", given("row_store_page_size").unwrap_or("16384").to_owned()));
    }
    if given("compaction_policy") == Some("time_series") {
        out.push(("compaction_policy", "time_series".into()));
        for (name, usual) in [
            ("time_series_compaction_goal_size_mbytes", "1024"),
            ("time_series_compaction_file_count_threshold", "2000"),
            ("time_series_compaction_time_threshold_seconds", "3600"),
            ("time_series_compaction_empty_rowsets_threshold", "5"),
            ("time_series_compaction_level_threshold", "1"),
        ] {
            if release >= Release::V3_0 || name != "time_series_compaction_level_threshold" {
                out.push((name, given(name).unwrap_or(usual).to_owned()));
            }
        }
    }
    for (name, usual) in [
        ("disable_auto_compaction", "false"),
        ("enable_single_replica_compaction", "false"),
        ("group_commit_interval_ms", &shared.opts().default_group_interval_ms().to_string()),
        ("group_commit_data_bytes", "134217728"),
    ] {
        out.push((name, given(name).unwrap_or(usual).to_owned()));
    }
    if s.merge_on_write() && release >= Release::V3_0 {
        out.push(("enable_mow_light_delete", given("enable_mow_light_delete").unwrap_or("false").to_owned()));
    }
    if s.keys == 0 {
        out.push(("enable_duplicate_without_keys_by_default", "true".into()));
    }
    out
}

/// How inverted indexes are stored.
pub(super) fn index_format(release: Release, s: &Schema) -> &str {
    s.property("inverted_index_storage_format").unwrap_or_else(|| usual_index_format(release.max(Release::V3_0)))
}

pub(crate) const fn usual_index_format(release: Release) -> &'static str {
    match release {
        Release::V2_1 => "V1",
        Release::V3_0 | Release::V3_1 => "V2",
        Release::V4_0 => "V3",
    }
}

/// The `dynamic_partition.*` properties.
fn dynamic(s: &Schema) -> Vec<(&str, String)> {
    let given = |name: &str| s.property(&format!("dynamic_partition.{name}"));
    if given("time_unit").is_none() {
        return Vec::new();
    }
    let allocation = given("replication_num").map_or_else(|| s.allocation(), |n| format!("tag.location.default: {n}"));
    let unit = given("time_unit").unwrap_or("").to_ascii_uppercase();
    let day = match unit.as_str() {
        "WEEK" => Some(("dynamic_partition.start_day_of_week", given("start_day_of_week"))),
        "MONTH" => Some(("dynamic_partition.start_day_of_month", given("start_day_of_month"))),
        _ => None,
    };
    let or = |name: &str, usual: &str| given(name).unwrap_or(usual).to_owned();
    let mut out = vec![
        ("dynamic_partition.enable", or("enable", "true")),
        ("dynamic_partition.time_unit", unit),
        ("dynamic_partition.time_zone", or("time_zone", "Etc/UTC")),
        ("dynamic_partition.start", or("start", "-2147483648")),
        ("dynamic_partition.end", or("end", "0")),
        ("dynamic_partition.prefix", or("prefix", "")),
        ("dynamic_partition.replication_allocation", allocation),
        ("dynamic_partition.buckets", or("buckets", "0")),
        ("dynamic_partition.create_history_partition", or("create_history_partition", "false")),
        ("dynamic_partition.history_partition_num", or("history_partition_num", "-1")),
        ("dynamic_partition.hot_partition_num", or("hot_partition_num", "0")),
        ("dynamic_partition.reserved_history_periods", or("reserved_history_periods", "NULL")),
        ("dynamic_partition.storage_policy", or("storage_policy", "")),
    ];
    out.extend(day.map(|(name, value)| (name, value.unwrap_or("1").to_owned())));
    out
}
