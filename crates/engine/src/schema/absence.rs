//! Tells a table that is gone from one that the user cannot see.

use millstream_wire::{Connection, Error};

use crate::name::QualifiedName;
use crate::schema::ident::quoted;
use crate::schema::lock_wait;

const ER_BAD_DB_ERROR: u16 = 1049;
const ER_NO_SUCH_TABLE: u16 = 1146;

/// Whether a query has failed because its table or database does not exist.
pub(crate) fn is_missing(error: &Error) -> bool {
    error.server_error().is_some_and(|error| matches!(error.code, ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE))
}

/// Whether the user may read all columns of the table that has this name, or could if there were one.
pub(crate) async fn is_permitted(source: &mut Connection, table: &QualifiedName) -> Result<bool, Error> {
    let query = format!("SELECT * FROM {}.{} LIMIT 0", quoted(&table.database), quoted(&table.table));
    let Err(error) = lock_wait::query(source, &query).await else { return Ok(true) };
    if crate::schema::exact::is_locked(&error) {
        return Err(error);
    }

    if error.server_error().is_some() { Ok(is_missing(&error)) } else { Err(error) }
}

/// Whether a table really does not exist. The catalog also omits tables on which the user has no privilege, so this
/// queries the table.
pub(crate) async fn is_absent(source: &mut Connection, table: &QualifiedName) -> Result<bool, Error> {
    let query = format!("SELECT 1 FROM {}.{} LIMIT 0", quoted(&table.database), quoted(&table.table));
    let Err(error) = lock_wait::query(source, &query).await else { return Ok(false) };
    if error.server_error().is_some() { Ok(is_missing(&error)) } else { Err(error) }
}
