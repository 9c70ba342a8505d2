//! Keys that no unique index enforces (`trust_key`). A table with such a key is read with a full table scan.

use millstream_binlog::TableSchema;
use millstream_wire::{Connection, Error};

use crate::config::column_names;
use crate::schema::ident::quoted;
use crate::schema::lock_wait;

/// The placeholder index name for a key chosen with `trust_key`. No real index has this name.
pub(crate) const NO_INDEX: &str = "";

/// Whether `index` is the placeholder for a key chosen with `trust_key`.
pub(crate) fn is_trusted(index: Option<&str>) -> bool {
    index == Some(NO_INDEX)
}

/// Checks that the key is unique and never NULL, and returns the problem if not. This reads the whole table. The message has no
/// values, since they may be private.
pub(crate) async fn problem(connection: &mut Connection, schema: &TableSchema) -> Result<Option<String>, Error> {
    let columns: Vec<String> =
        schema.key.iter().filter_map(|i| schema.columns.get(*i)).map(|c| quoted(&c.name)).collect();
    let key = columns.join(", ");
    let table = format!("{}.{}", quoted(&schema.database), quoted(&schema.table));
    let is_null = columns.iter().map(|column| format!("{column} <=> NULL")).collect::<Vec<_>>().join(" OR ");
    let groups = format!("FROM {table} GROUP BY {key} HAVING COUNT(*) > 1 OR {is_null}");
    let found = lock_wait::scan(connection, &format!("SELECT MAX({is_null}) {groups} LIMIT 1")).await?;
    Ok(found.scalar().map(|has_null| {
        format!(
            "{}.{}: the trusted key ({}) {}. Correct the rows, or choose another key. To list them: SELECT {key}, COUNT(*) {groups}",
            schema.database,
            schema.table,
            column_names(schema, schema.key.iter().copied()),
            if has_null == "0" { "is not unique: it has duplicate values" } else { "is NULL in some rows" },
        )
    }))
}
