//! Maps rows to partitions, and computes the bounds of automatic and dynamic partitions.

use super::clock::{civil_from_days, days_from_civil, format_seconds};
use super::row::{Batch, Values};
use super::table::{Column, Partition, PartitionRows, Partitioning, Schema, Table};
use super::types::ColType;
use std::sync::Arc;

const DAY: i64 = 86_400;

/// A column's minimum value. The first partition begins there, and also holds NULL.
pub(crate) fn least(column: &Column) -> String {
    match column.ty {
        ColType::TinyInt => i8::MIN.to_string(),
        ColType::SmallInt => i16::MIN.to_string(),
        ColType::Int => i32::MIN.to_string(),
        ColType::BigInt => i64::MIN.to_string(),
        ColType::LargeInt => i128::MIN.to_string(),
        ColType::Date => "0000-01-01".into(),
        ColType::DateTime(_) => "0000-01-01 00:00:00".into(),
        _ => String::new(),
    }
}

/// Truncates the Unix time `at` to `unit`, then adds `later` units. Returns `None` for an unknown unit.
pub(crate) fn begins(unit: &str, at: i64, later: i64) -> Option<i64> {
    let days = at.div_euclid(DAY);
    let months = |n: i64| {
        let (y, m, _) = civil_from_days(days);
        let month = (y * 12 + m - 1).div_euclid(n) * n + later * n;
        days_from_civil(month.div_euclid(12), month.rem_euclid(12) + 1, 1) * DAY
    };
    let seconds = |n: i64| (at.div_euclid(n) + later) * n;
    Some(match unit.to_ascii_lowercase().as_str() {
        "year" => months(12),
        "quarter" => months(3),
        "month" => months(1),
        // Weeks begin on Monday.
        "week" => (days - (days + 3).rem_euclid(7) + 7 * later) * DAY,
        "day" => seconds(DAY),
        "hour" => seconds(3600),
        "minute" => seconds(60),
        "second" => seconds(1),
        _ => return None,
    })
}

/// Parses a timestamp such as `2024-01-02 03:04:05.678` as Unix seconds. The time of day is optional.
fn seconds(text: &str) -> Option<i64> {
    let number = |from: usize| text.get(from..from + 2).map_or(Some(0), |digits| digits.parse::<i64>().ok());
    let days = days_from_civil(text.get(..4)?.parse().ok()?, number(5)?, number(8)?);
    Some(days * DAY + number(11)? * 3600 + number(14)? * 60 + number(17)?)
}

/// Formats a Unix time for the column's type.
pub(crate) fn moment(column: &Column, seconds: i64) -> String {
    let text = format_seconds(seconds * 1000);
    let mut out = Vec::new();
    match column.ty.cast(text.as_bytes(), &mut out) {
        Ok(()) => String::from_utf8_lossy(&out).into_owned(),
        Err(_) => text.split(' ').next().unwrap_or("").to_owned(),
    }
}

/// Encodes values as a sort key. `None` is MAXVALUE.
fn order<'a>(columns: &[&Column], values: impl Iterator<Item = Option<&'a [u8]>>) -> Vec<u8> {
    let mut out = Vec::new();
    for (column, value) in columns.iter().zip(values) {
        out.push(u8::from(value.is_none()));
        if let Some(value) = value {
            column.ty.order_key(value, &mut out);
        }
    }
    out
}

fn bound(columns: &[&Column], values: &[Option<String>]) -> Vec<u8> {
    order(columns, values.iter().map(|v| v.as_ref().map(String::as_bytes)))
}

impl Partitioning {
    fn holds(columns: &[&Column], part: &PartitionRows, values: &[Option<&[u8]>]) -> bool {
        match part {
            PartitionRows::List(lists) => {
                let same = |(a, b): (&Option<String>, &Option<&[u8]>)| a.as_deref().map(str::as_bytes) == *b;
                lists.iter().any(|list| list.iter().zip(values).all(same))
            }
            PartitionRows::Range(from, to) => {
                let least: Vec<String> = columns.iter().map(|c| least(c)).collect();
                let row =
                    order(columns, values.iter().zip(&least).map(|(v, least)| Some(v.unwrap_or(least.as_bytes()))));
                bound(columns, from) <= row && row < bound(columns, to)
            }
        }
    }

    /// The automatic partition for a row's values.
    fn made(&self, columns: &[&Column], values: &[Option<&[u8]>]) -> Option<Partition> {
        let text = |v: &Option<&[u8]>| v.map(|v| String::from_utf8_lossy(v).into_owned());
        let Some(unit) = self.expression.rsplit('\'').nth(1) else {
            let values: Vec<_> = values.iter().map(text).collect();
            return Some(Partition { name: list_name(columns, &values), rows: PartitionRows::List(vec![values]) });
        };
        let (column, at) = (columns.first()?, seconds(&text(values.first()?)?)?);
        let (from, to) = (begins(unit, at, 0)?, begins(unit, at, 1)?);
        let name: String = format_seconds(from * 1000).chars().filter(char::is_ascii_digit).collect();
        let bound = |at| vec![Some(moment(column, at))];
        Some(Partition { name: format!("p{name}"), rows: PartitionRows::Range(bound(from), bound(to)) })
    }

    /// Inserts a partition in range order.
    pub(crate) fn add(&mut self, columns: &[&Column], part: Partition) {
        let from = |part: &Partition| match &part.rows {
            PartitionRows::Range(from, _) => bound(columns, from),
            // List partitions stay in creation order.
            PartitionRows::List(_) => Vec::new(),
        };
        let new = from(&part);
        let at = self.parts.partition_point(|other| from(other) <= new);
        self.parts.insert(at, part);
    }
}

/// The name of an automatic list partition: its values and their lengths, with special characters in hex.
fn list_name(columns: &[&Column], values: &[Option<String>]) -> String {
    let text =
        values.iter().map(|v| v.as_ref().map_or_else(|| "X".into(), |v| format!("{v}{}", v.encode_utf16().count())));
    let text: String = text.collect();
    let mut name = String::from(if text.starts_with('-') { "p_" } else { "p" });
    for c in text.chars() {
        if c.is_ascii_alphanumeric() { name.push(c) } else { name.push_str(&format!("{:x}", u32::from(c))) }
    }
    let texts = columns.iter().any(|c| matches!(c.ty, ColType::Char(_) | ColType::Varchar(_) | ColType::String));
    if texts && name.len() > 50 {
        let hash = name.bytes().fold(0_u32, |hash, b| hash.wrapping_mul(31).wrapping_add(b.into()));
        name.truncate(50);
        name.push_str(&format!("_{hash:x}"));
    }
    name
}

/// A partitioning, its columns, and a row's values in them.
type Place<'a, 'r> = (&'a Partitioning, Vec<&'a Column>, Vec<Option<&'r [u8]>>);

impl Schema {
    /// Whether the table has tablets. An unpartitioned table has one partition.
    pub(crate) fn has_partitions(&self) -> bool {
        self.partitioning.as_ref().is_none_or(|p| !p.parts.is_empty())
    }

    /// Extracts a row's partition key.
    fn place<'a, 'r>(&'a self, row: &'r [u8]) -> Option<Place<'a, 'r>> {
        let p = self.partitioning.as_ref()?;
        let at: Vec<usize> = p.columns.iter().filter_map(|name| self.column(name)).collect();
        let all: Vec<_> = Values(row).collect();
        Some((p, at.iter().map(|i| &self.columns[*i]).collect(), at.iter().map(|i| all[*i]).collect()))
    }

    /// Whether a partition for the row exists or would be created automatically.
    pub(crate) fn has_partition_for(&self, row: &[u8]) -> bool {
        self.place(row).is_none_or(|(p, columns, values)| {
            p.auto || p.parts.iter().any(|part| Partitioning::holds(&columns, &part.rows, &values))
        })
    }

    /// The partition that holds a row.
    pub(crate) fn partition_of(&self, row: &[u8]) -> Option<&Partition> {
        let (p, columns, values) = self.place(row)?;
        // Comparing names is much faster than comparing bounds.
        let automatic = p.auto.then(|| p.made(&columns, &values)).flatten();
        let found = automatic.and_then(|made| p.parts.iter().find(|part| **part == made));
        found.or_else(|| p.parts.iter().find(|part| Partitioning::holds(&columns, &part.rows, &values)))
    }

    /// The name of the partition that holds a row, or that a load would create for it.
    pub(crate) fn partition_name_for(&self, row: &[u8]) -> Option<String> {
        self.partition_of(row).map(|part| part.name.clone()).or_else(|| Some(self.wanted(&[], row)?.name))
    }

    fn wanted(&self, parts: &[Partition], row: &[u8]) -> Option<Partition> {
        let (p, columns, values) = self.place(row)?;
        let made = p.made(&columns, &values)?;
        // Timestamps can be compared as text, which is much faster.
        let is_other = |part: &&Partition| match (&part.rows, &made.rows) {
            (PartitionRows::Range(_, end), PartitionRows::Range(start, _)) => end.contains(&None) || end > start,
            _ => true,
        };
        let there = parts.contains(&made)
            || parts.iter().filter(is_other).any(|part| Partitioning::holds(&columns, &part.rows, &values));
        (!there).then_some(made)
    }
}

impl Table {
    /// Creates the automatic partitions that a load needs. If it created any, returns the new total.
    pub(crate) fn make_partitions(&mut self, batch: &Batch) -> Option<usize> {
        let before = self.schema.partitioning.as_ref().filter(|p| p.auto)?.parts.len();
        let planned = batch.planned_for.clone().unwrap_or_else(|| self.schema.clone());
        for row in (0..batch.len()).map(|i| batch.row(i)) {
            let parts = self.schema.partitioning.as_ref().map_or(&[][..], |p| &p.parts);
            let Some(part) = planned.wanted(parts, row) else { continue };
            let columns: Vec<Column> = planned.place(row).into_iter().flat_map(|(_, c, _)| c).cloned().collect();
            if let Some(p) = &mut Arc::make_mut(&mut self.schema).partitioning {
                p.add(&columns.iter().collect::<Vec<_>>(), part);
            }
        }
        self.schema.partitioning.as_ref().map(|p| p.parts.len()).filter(|now| *now > before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::put_value;

    fn by(ty: ColType, auto: bool, expression: &str, parts: Vec<Partition>) -> Schema {
        let partitioning = Partitioning { auto, expression: expression.into(), columns: vec!["d".into()], parts };
        Schema { partitioning: Some(partitioning), ..Schema::plain("t", vec![Column::plain("d", ty)]) }
    }

    fn batch(values: &[Option<&str>]) -> Batch {
        let mut batch = Batch::default();
        for value in values {
            put_value(batch.row_buffer(), value.map(str::as_bytes));
            batch.end_row();
        }
        batch
    }

    #[test]
    fn rows_outside_all_ranges_have_no_partition() {
        let range =
            |from: &str, to: Option<&str>| PartitionRows::Range(vec![Some(from.into())], vec![to.map(str::to_owned)]);
        let part = |name: &str, rows| Partition { name: name.into(), rows };
        let days = vec![part("a", range("0000-01-01", Some("2024-01-01"))), part("b", range("2024-02-01", None))];
        let schema = by(ColType::Date, false, "", days);
        let rows = [Some("2023-12-31"), None, Some("2024-01-01"), Some("2024-02-01"), Some("9999-12-31")];
        let batch = batch(&rows);
        let places: Vec<_> = (0..batch.len()).map(|i| schema.has_partition_for(batch.row(i))).collect();
        assert_eq!(places, [true, true, false, true, true]);
    }

    #[test]
    fn loads_create_automatic_partitions() {
        let names = |ty, expression: &str, values: &[Option<&str>]| {
            let mut table = Table::new(1, by(ty, true, expression, Vec::new()));
            table.make_partitions(&batch(values));
            let parts = &table.schema.partitioning.as_ref().unwrap().parts;
            parts.iter().map(|part| part.name.clone()).collect::<Vec<_>>()
        };
        let days = [Some("2024-02-29"), Some("2024-01-31"), Some("2024-02-01")];
        assert_eq!(names(ColType::Date, "date_trunc(`d`, 'month')", &days), ["p20240101000000", "p20240201000000"]);
        assert_eq!(names(ColType::Date, "date_trunc(`d`, 'week')", &days[..1]), ["p20240226000000"]);
        assert_eq!(names(ColType::Int, "", &[Some("-5"), Some("7"), Some("-5"), None]), ["p_2d52", "p71", "pX"]);
        assert_eq!(names(ColType::Varchar(9), "", &[Some("a b")]), ["pa20b3"]);
    }
}
