//! Tells a table that is gone from one that the user cannot see.

use millstream_wire::{Connection, Error};

use crate::name::QualifiedName;
use crate::schema::ident::quoted;
use crate::schema::lock_wait;

const ER_BAD_DB_ERROR: u16 = 1049;
const ER_NO_SUCH_TABLE: u16 = 1146;

/// Whether the user may read all columns of the table that has this name, or could if there were one.
pub(crate) async fn is_permitted(source: &mut Connection, table: &QualifiedName) -> Result<bool, Error> {
    let query = format!("SELECT * FROM {}.{} LIMIT 0", quoted(&table.database), quoted(&table.table));
    let Err(error) = lock_wait::query(source, &query).await else { return Ok(true) };
    if crate::schema::exact::is_locked(&error) {
        return Err(error);
    }

    let code = error.server_error().map(|error| error.code);
    code.map(|code| matches!(code, ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE)).ok_or(error)
}

/// Whether a table really does not exist. The catalog also omits tables on which the user has no privilege, so this
/// queries the table.
pub(crate) async fn is_absent(source: &mut Connection, table: &QualifiedName) -> Result<bool, Error> {
    let query = format!("SELECT 1 FROM {}.{} LIMIT 0", quoted(&table.database), quoted(&table.table));
    let Err(error) = lock_wait::query(source, &query).await else { return Ok(false) };
    error.server_error().map(|error| matches!(error.code, ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE)).ok_or(error)
}
