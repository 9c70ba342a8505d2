//! Dynamic partitioning (`dynamic_partition.*`). The simulator creates only the partitions that are due when the table
//! is created.

use super::check::Rules;
use crate::clock::format_seconds;
use crate::partitioning::{begins, moment};
use crate::sql::Fail;
use crate::table::{Partition, PartitionRows, Schema};
use crate::types::ColType;

/// Validates the properties and creates the initial partitions.
pub(super) fn begin(rules: Rules, s: &mut Schema, now_ms: i64) -> Result<(), Fail> {
    let given =
        |name: &str| s.property(&format!("dynamic_partition.{name}")).filter(|v| !v.is_empty()).map(str::to_owned);
    let (Some(p), true) = (&s.partitioning, s.properties.iter().any(|(k, _)| k.starts_with("dynamic_partition.")))
    else {
        return Ok(());
    };
    let [column] = p.columns.iter().filter_map(|name| s.column(name)).collect::<Vec<_>>()[..] else {
        return Err(rules.refused("Dynamic partition only support single-column range partition"));
    };
    let column = s.columns[column].clone();
    let needed = |name: &str| {
        given(name).ok_or_else(|| rules.refused(format!("Must assign dynamic_partition.{name} properties")))
    };
    let (unit, prefix, end) = (needed("time_unit")?.to_ascii_uppercase(), needed("prefix")?, needed("end")?);
    let name_length = match unit.as_str() {
        "YEAR" => 4,
        "MONTH" => 6,
        "DAY" => 8,
        "HOUR" if column.ty == ColType::Date => {
            let text = "dynamic_partition.time_unit could not be HOUR when type of partition column";
            return Err(rules.refused(format!("{text} {} is DATE or DATEV2", column.name)));
        }
        "HOUR" => 10,
        "WEEK" => return Err(rules.refused("the simulator does not name partitions of weeks")),
        _ => {
            return Err(rules.coded(5065, format!("Unsupported time unit {unit}. Expect HOUR/DAY/WEEK/MONTH/YEAR.")));
        }
    };
    if given("start_day_of_month").is_some_and(|day| day != "1") {
        return Err(rules.refused("the simulator does not begin months on other days than the first"));
    }
    let flag = |name: &str, code, usual| match given(name).as_deref().map(str::to_ascii_lowercase).as_deref() {
        None => Ok(usual),
        Some("true") => Ok(true),
        Some("false") => Ok(false),
        Some(other) => {
            Err(rules.coded(code, format!("Invalid dynamic partition {name}: {other}. Expected true or false")))
        }
    };
    let number = |name: &str, text: &str| {
        text.parse::<i64>().map_err(|_| rules.coded(5066, format!("Invalid dynamic partition {name} {text}")))
    };
    let enabled = flag("enable", 5068, true)?;
    let start = given("start").map(|text| number("start", &text)).transpose()?;
    if start.is_some_and(|start| start >= 0) {
        return Err(rules.coded(5066, "Dynamic partition start must less than 0"));
    }
    let end = number("end", &end)?;
    if end < 0 || end == 0 && !p.auto {
        return Err(rules.coded(5066, "Dynamic partition end must greater than 0"));
    }
    let first = if flag("create_history_partition", 5074, false)? {
        let most = given("history_partition_num").and_then(|n| n.parse::<i64>().ok()).filter(|n| *n >= 0).map(|n| -n);
        start.into_iter().chain(most).max().ok_or_else(|| {
            rules.refused(
                "Provide start or history_partition_num property when create_history_partition=true. Otherwise set \
                 create_history_partition=false",
            )
        })?
    } else {
        0
    };
    // The FE's limit on partitions created at once.
    if enabled && end - first > 500 {
        return Err(rules.refused(format!("Too many dynamic partitions: {}. Limit: 500", end - first)));
    }
    let bound = |seconds: i64| match column.ty {
        ColType::Date | ColType::DateTime(_) => vec![Some(moment(&column, seconds))],
        _ => vec![Some(digits(seconds, 8))],
    };
    let mut parts = Vec::new();
    for later in (first..=end).filter(|_| enabled) {
        let at = |later| begins(&unit, now_ms.div_euclid(1000), later).unwrap_or_default();
        let (from, to) = (at(later), at(later + 1));
        let name = format!("{prefix}{}", digits(from, name_length));
        parts.push(Partition { name, rows: PartitionRows::Range(bound(from), bound(to)) });
    }
    let buckets = given("buckets").is_none().then(|| s.buckets.unwrap_or(10).to_string());
    s.properties.extend(buckets.map(|n| ("dynamic_partition.buckets".to_owned(), n)));
    if let Some(p) = &mut s.partitioning {
        parts.into_iter().for_each(|part| p.add(&[&column], part));
    }
    Ok(())
}

/// The first `length` digits of a time in the format `yyyyMMddHHmmss`.
fn digits(seconds: i64, length: usize) -> String {
    format_seconds(seconds * 1000).chars().filter(char::is_ascii_digit).take(length).collect()
}
