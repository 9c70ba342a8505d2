//! Handles source tables that no longer exist, when the stream will not deliver their DROP or RENAME statement.

use millstream_wire::Connection;

use super::identify::Known;
use super::layout::Layout;
use crate::error::RunError;
use crate::pipeline::gone::{Departure, Fate};
use crate::schema::ident::{QualifiedName, quoted};
use crate::schema::lock_wait;
use crate::source::identity::unavailable;
use crate::topology::TableEvent;

const ER_BAD_DB_ERROR: u16 = 1049;
const ER_NO_SUCH_TABLE: u16 = 1146;

/// Treats a table that the catalog lacks as dropped or renamed. Returns whether its upsert targets are to be emptied.
pub(super) async fn remove_rows(
    known: &mut Known,
    layout: &mut Layout,
    table: &QualifiedName,
) -> Result<bool, RunError> {
    let (settings, topology) = ((&known.config, known.facts.case), layout.executor.topology());
    let mut new = layout.survey.plan.appeared.clone();
    new.retain(|name| !topology.is_idle(name));
    let Departure { removals, empties } =
        Departure::plan(settings, topology, (table, Fate::Unknown(&new)), |_, target| layout.last_loads.of(target));
    if removals.is_empty() || !is_absent(&mut known.control, table).await? {
        return Ok(false);
    }
    layout.executor.apply(TableEvent::RemovalsPlanned(removals))?;
    Ok(empties)
}

/// Whether a table really does not exist. The catalog also omits tables on which the user has no privilege, so this
/// queries the table.
async fn is_absent(source: &mut Connection, table: &QualifiedName) -> Result<bool, RunError> {
    let query = format!("SELECT 1 FROM {}.{} LIMIT 0", quoted(&table.database), quoted(&table.table));
    let Err(error) = lock_wait::query(source, &query).await else { return Ok(false) };
    match error.server_error() {
        Some(error) => Ok(matches!(error.code, ER_BAD_DB_ERROR | ER_NO_SUCH_TABLE)),
        None => Err(unavailable(error)),
    }
}
