//! Applies the value settings of the configuration to the columns of a table.

use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_doris_sink::{Mode, Refused, TargetTable, ValueRules};

use crate::config::TableValues;
use crate::sink::mapping::RowMapping;

/// The rules for the rows that `mapping` makes of the table `source`.
pub(crate) fn rules(settings: &TableValues, source: &TableSchema, mapping: &RowMapping) -> ValueRules {
    let mut rules = ValueRules::default();
    rules.zero_dates = settings.zero_dates.then(Arc::default);
    for (ordinal, original) in source.columns.iter().enumerate() {
        let Some(column) = mapping.ordinal(ordinal).and_then(|at| mapping.schema().columns.get(at)) else { continue };
        rules.conversions.extend(settings.conversion(&original.name, column).map(|to| (column.name.clone(), to)));
    }
    rules
}

/// The Doris table for rows of `schema` that are stored by these rules.
pub(crate) fn plan(
    schema: &TableSchema,
    rules: &ValueRules,
    (database, table): (&str, &str),
    mode: Mode,
) -> Result<TargetTable, Refused> {
    let mut plan = TargetTable::plan(schema, database, table, mode)?;
    rules.retype(schema, &mut plan);
    Ok(plan)
}
