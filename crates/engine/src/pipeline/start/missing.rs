//! Handles source tables that no longer exist, when the stream will not deliver their DROP or RENAME statement.
//!
//! That happens if the binlog is skipped, or if the table was quarantined when it disappeared.

use super::identify::Known;
use super::layout::Layout;
use crate::checkpoint::first_number;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::tables::departures::{Departure, Fate};
use crate::schema::absence::is_absent;
use crate::source::identity::unavailable;
use crate::topology::TableEvent;

/// Plans the removal from Doris of the rows of a table that the catalog lacks. Returns whether all of its upsert targets
/// will be emptied.
pub(super) async fn remove_rows(
    known: &mut Known,
    layout: &mut Layout,
    table: &QualifiedName,
) -> Result<bool, RunError> {
    // Without the statement, the table may have been dropped, or renamed to any table that is about to be added.
    let topology = layout.executor.topology();
    let mut new_tables = layout.survey.plan.appeared.clone();
    new_tables.retain(|name| !topology.is_idle(name));
    let sequence = first_number(layout.era);
    let Departure { removals, empties } = Departure::plan(
        &known.config,
        known.facts.case,
        topology,
        table,
        Fate::Unknown(&new_tables),
        sequence,
        |_, target| layout.last_loads.of(target),
    );
    if removals.is_empty() {
        return Ok(false);
    }

    // The catalog also omits tables that the user may not see. Their rows must stay.
    if !is_absent(&mut known.control, table).await.map_err(unavailable)? {
        return Ok(false);
    }

    layout.executor.apply(TableEvent::RemovalsPlanned(removals))?;
    Ok(empties)
}
