//! Flexible partial updates: each JSON row names the columns that it changes.

use crate::Release;
use crate::alter::{AlterContext, Clause, Refused};
use crate::refusal::Refusal;
use crate::table::{DELETE_SIGN, Schema};
use crate::types::ColType;
use crate::world::Db;
use std::sync::Arc;

/// The table property that enables them.
pub(crate) const PROPERTY: &str = "enable_unique_key_skip_bitmap_column";

impl Schema {
    pub(crate) fn has_skip_bitmap(&self) -> bool {
        self.property(PROPERTY) == Some("true")
    }
}

/// Checks that a table accepts flexible partial updates.
pub(crate) fn check_table(schema: &Schema) -> Result<(), Refusal> {
    let name = &schema.name;
    let requirement = if !schema.has_skip_bitmap() {
        format!(
            "with skip bitmap hidden column. But table {name} doesn't have it. You can use `ALTER TABLE {name} ENABLE \
             FEATURE \"UPDATE_FLEXIBLE_COLUMNS\";` to add it to the table."
        )
    } else if schema.property("light_schema_change") == Some("false") {
        format!("with light_schema_change enabled. But table {name}'s property light_schema_change is false")
    } else if schema.columns.iter().any(|column| column.ty == ColType::Variant) {
        "without variant columns.".to_owned()
    } else {
        return Ok(());
    };
    Err(Refusal::front_end(format!("Flexible partial update can only support table {requirement}")))
}

/// Which columns of a row keep their stored values. Fails with the reason to filter the row.
pub(crate) fn skipped_columns(schema: &Schema, is_missing: impl Fn(usize) -> bool) -> Result<Arc<[bool]>, String> {
    if let Some(key) = (0..schema.keys).find(|i| is_missing(*i)) {
        let name = &schema.columns[key].name;
        return Err(format!(
            "The key columns can not be ommited in flexible partial update, missing key column: {name}"
        ));
    }
    Ok(schema.columns.iter().enumerate().map(|(i, column)| is_missing(i) && column.name != DELETE_SIGN).collect())
}

impl Db {
    /// `ENABLE FEATURE "UPDATE_FLEXIBLE_COLUMNS"`, which is a light schema change.
    pub(crate) fn enable_flexible_updates(
        &mut self,
        context: AlterContext<'_>,
        next_id: &mut i64,
    ) -> Result<(), Refused> {
        if context.release < Release::V3_1 {
            return Err("unknown feature name: UPDATE_FLEXIBLE_COLUMNS".into());
        }
        let name = context.table.1;
        match self.tables.get(name).map(|table| &table.schema) {
            Some(schema) if !schema.merge_on_write() => {
                Err("Update flexible columns feature is only supported on merge-on-write unique tables.".into())
            }
            Some(schema) if schema.has_skip_bitmap() => {
                Err(format!("table {name} has enabled update flexible columns feature already.").into())
            }
            _ => self.alter(vec![Clause::AddSkipBitmap], context, next_id),
        }
    }
}
