//! Applies the value settings of the configuration to the columns of a table.

use std::sync::Arc;

use millstream_binlog::{Column, ColumnType, TableSchema};
use millstream_doris_sink::types::RefusedColumn;
use millstream_doris_sink::{Mode, Refused, TargetTable, ValueRules, Zone};

use crate::config::TableValues;
use crate::delivery::ModeQuestions;
use crate::schema::default::{ColumnDefault, booleans};
use crate::sink::mapping::RowMapping;

/// Returns the value conversion rules for the columns that `mapping` copies from the table `source`.
pub(crate) fn rules(
    settings: &TableValues,
    source: &TableSchema,
    defaults: &[ColumnDefault],
    mapping: &RowMapping,
) -> ValueRules {
    let booleans = booleans(defaults);
    let route = mapping.shape().map_or(&[][..], |shape| &shape.types);
    let mut rules = ValueRules::default();
    rules.zero_dates = settings.zero_dates.then(Arc::default);
    rules.zone = settings.zone.clone();

    for (ordinal, original) in source.columns.iter().enumerate() {
        let Some(column) = mapping.ordinal(ordinal).and_then(|at| mapping.schema().columns.get(at)) else { continue };
        let conversion = settings.conversion(&original.name, booleans.contains(&ordinal), column, route);
        if let Some(to) = conversion {
            rules.conversions.push((column.name.clone(), to));
        }
    }
    rules
}

/// The Doris table for rows of `mapping` that are stored by these rules.
pub(crate) fn plan(
    mapping: &RowMapping,
    rules: &ValueRules,
    (database, table): (&str, &str),
    mode: Mode,
) -> Result<TargetTable, Refused> {
    let schema = mapping.schema();
    let mut plan = TargetTable::plan(schema, database, table, mode)?;
    rules.retype(schema, &mut plan);

    let columns = if mode.has_unique_key() { ambiguous_keys(mapping, &rules.zone) } else { Vec::new() };
    if columns.is_empty() {
        return Ok(plan);
    }
    Err(Refused { tables: format!("{}.{} to {database}.{table}", schema.database, schema.table), columns })
}

pub(crate) const fn is_timestamp(column: &Column) -> bool {
    matches!(column.ty, ColumnType::Timestamp { .. } | ColumnType::OldTimestamp { .. })
}

/// Finds TIMESTAMP key columns that are ambiguous in `zone`. When daylight saving time ends, two values have the same
/// local time, so two rows would collapse into one.
fn ambiguous_keys(mapping: &RowMapping, zone: &Zone) -> Vec<RefusedColumn> {
    let refused = |column: &Column| {
        let reason = format!(
            "it is a TIMESTAMP in the key, and two values can have the same local time in {zone}. Use a fixed \
             offset, such as sink.time_zone = \"{}\"",
            zone.standard_offset()?
        );
        Some(RefusedColumn {
            column: column.name.clone(),
            reason: reason.into(),
            hint: "or set \"key\" to another unique key",
        })
    };

    // The source's key identifies a row without the extra key columns.
    let key =
        mapping.schema().key.iter().filter(|at| mapping.shape().is_none_or(|shape| !shape.extra_key.contains(at)));
    key.filter_map(|at| mapping.schema().columns.get(*at)).filter(|c| is_timestamp(c)).filter_map(refused).collect()
}
