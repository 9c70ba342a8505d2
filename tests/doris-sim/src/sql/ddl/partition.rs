//! Validates the PARTITION BY clause of CREATE TABLE.

use super::check::Rules;
use super::grammar::{PartitionBy, WrittenPartitioning, WrittenRows};
use crate::partitioning::least;
use crate::sql::Fail;
use crate::table::{Column, Model, Partition, PartitionRows, Partitioning};
use crate::types::{ColType, Nested};

pub(super) fn check(
    rules: Rules,
    written: &WrittenPartitioning,
    columns: &[Column],
    model: Model,
    merge_on_write: bool,
) -> Result<Partitioning, Fail> {
    if rules.is_2_1_0 && written.auto && written.brackets {
        return Err(rules.refused("the simulator does not say how 2.1.0 refuses brackets around an expression"));
    }
    let mut decide: Vec<&Column> = Vec::new();
    for by in &written.by {
        let (PartitionBy::Column(name) | PartitionBy::Truncated(name, _)) = by;
        let Some(column) = columns.iter().find(|c| c.name.eq_ignore_ascii_case(name)) else {
            return Err(rules.refused(format!("partition key {name} is not exists")));
        };
        column_fits(rules, written, column, model, merge_on_write)?;
        if decide.iter().any(|other| other.name == column.name) {
            return Err(rules.refused(format!("Duplicated partition column {name}")));
        }
        decide.push(column);
    }
    let truncated = written.by.iter().find_map(|by| match by {
        PartitionBy::Truncated(column, unit) => Some(format!("date_trunc(`{column}`, '{unit}')")),
        PartitionBy::Column(_) => None,
    });
    if truncated.is_some() && !written.auto {
        return Err(rules.refused("Non-auto partition table not support partition expr!"));
    }
    if truncated.is_none() && written.auto && !written.list {
        return Err(rules.refused("Auto Range Partition need function expression"));
    }
    let mut parts: Vec<Partition> = Vec::new();
    for part in &written.parts {
        if parts.iter().any(|other| other.name == part.name) {
            return Err(rules.refused(format!("Duplicated named partition: {}", part.name)));
        }
        let previous = parts.last().map(|p| &p.rows);
        let rows = rows(rules, &part.rows, previous, written.list, &decide)?;
        parts.push(Partition { name: part.name.clone(), rows });
    }
    Ok(Partitioning {
        auto: written.auto,
        expression: truncated.unwrap_or_default(),
        columns: decide.iter().map(|c| c.name.clone()).collect(),
        parts,
    })
}

fn column_fits(
    rules: Rules,
    written: &WrittenPartitioning,
    column: &Column,
    model: Model,
    merge_on_write: bool,
) -> Result<(), Fail> {
    let text = if !column.key && model == Model::Unique {
        if merge_on_write {
            "Merge-on-Write table's partition column must be KEY column".into()
        } else {
            "The partition column could not be aggregated column".into()
        }
    } else if column.ty.is_floating() {
        "Floating point type column can not be partition column".into()
    } else if column.ty == ColType::String {
        format!("String Type should not be used in partition column[{}].", column.name)
    } else if let ColType::Nested(nested) = column.ty {
        let kind = match nested {
            Nested::Array(_) => "ARRAY",
            Nested::Map(..) => "MAP",
            Nested::Struct(_) => "STRUCT",
        };
        format!("Complex type column can't be partition column: {kind}, of which the simulator does not know more")
    } else if column.nullable && written.auto && !written.list {
        "AUTO RANGE PARTITION doesn't support NULL column".into()
    } else {
        return Ok(());
    };
    Err(rules.refused(text))
}

type Bounds = Vec<Option<String>>;

/// Converts partition bounds to one canonical value per column.
fn bounds(rules: Rules, values: &[Option<String>], columns: &[&Column]) -> Result<Bounds, Fail> {
    if values.len() > columns.len() {
        return Err(rules.refused("the simulator does not know partitions of more values than columns"));
    }
    let one = |(i, column): (usize, &&Column)| match values.get(i) {
        None => Ok(Some(least(column))),
        Some(None) => Ok(None),
        Some(Some(text)) => {
            let mut canonical = Vec::new();
            let cast = column.ty.cast(text.as_bytes(), &mut canonical);
            let refused =
                || rules.refused(format!("the simulator does not have a partition at {text} of {}", column.name));
            cast.map_err(|_| refused())?;
            Ok(Some(String::from_utf8_lossy(&canonical).into_owned()))
        }
    };
    columns.iter().enumerate().map(one).collect()
}

fn rows(
    rules: Rules,
    written: &WrittenRows,
    previous: Option<&PartitionRows>,
    list: bool,
    columns: &[&Column],
) -> Result<PartitionRows, Fail> {
    Ok(match written {
        WrittenRows::In(lists) if list => {
            PartitionRows::List(lists.iter().map(|list| bounds(rules, list, columns)).collect::<Result<_, _>>()?)
        }
        WrittenRows::LessThan(upper) if !list => {
            let lower = match previous {
                Some(PartitionRows::Range(_, upper)) => upper.clone(),
                _ => columns.iter().map(|c| Some(least(c))).collect(),
            };
            let upper = if upper.is_empty() { vec![None; columns.len()] } else { bounds(rules, upper, columns)? };
            PartitionRows::Range(lower, upper)
        }
        WrittenRows::Fixed(lower, upper) if !list => {
            PartitionRows::Range(bounds(rules, lower, columns)?, bounds(rules, upper, columns)?)
        }
        _ => {
            return Err(rules.refused(
                "partitions types is invalid, expected FIXED or LESS in range partitions and IN in list partitions",
            ));
        }
    })
}
