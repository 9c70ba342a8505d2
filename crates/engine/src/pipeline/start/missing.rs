//! Handles source tables that no longer exist, when the stream will not deliver their DROP or RENAME statement.

use super::identify::Known;
use super::layout::Layout;
use crate::error::RunError;
use crate::pipeline::gone::{Departure, Fate, is_absent};
use crate::schema::ident::QualifiedName;
use crate::source::identity::unavailable;
use crate::topology::TableEvent;

/// Treats a table that the catalog lacks as dropped or renamed. Returns whether its upsert targets are to be emptied.
pub(super) async fn remove_rows(
    known: &mut Known,
    layout: &mut Layout,
    table: &QualifiedName,
) -> Result<bool, RunError> {
    let topology = layout.executor.topology();
    let mut new = layout.survey.plan.appeared.clone();
    new.retain(|name| !topology.is_idle(name));
    let Departure { removals, empties } =
        Departure::plan(&known.config, known.facts.case, topology, table, Fate::Unknown(&new), |_, target| {
            layout.last_loads.of(target)
        });
    if removals.is_empty() || !is_absent(&mut known.control, table).await.map_err(unavailable)? {
        return Ok(false);
    }
    layout.executor.apply(TableEvent::RemovalsPlanned(removals))?;
    Ok(empties)
}
