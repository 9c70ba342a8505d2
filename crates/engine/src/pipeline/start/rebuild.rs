//! Carries out `resync --all --rebuild`: the stream continues at the source's current position, and every table is
//! captured again as if it had been replaced. Upsert targets are then rebuilt, and append targets keep their rows.

use std::collections::BTreeMap;

use crate::checkpoint::{Backend, Relocation, Remark, SourceState, Store};
use crate::delivery::{TargetOffset, resume};
use crate::error::RunError;
use crate::offset::XaCheckpoint;
use crate::offset::history::History;
use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::schema::catalog;
use crate::source::identity::unavailable;
use crate::topology::TableEvent;

/// Each step can be repeated, and the request stays until the last write.
pub(super) async fn rebuild_all<B: Backend>(
    known: &mut Known,
    layout: &mut Layout,
    store: &mut Store<B>,
) -> Result<(), RunError> {
    let (Known { control, facts, state, .. }, Layout { era, executor, removal, recovered, .. }) = (known, layout);
    let (era, from, now) = (*era, resume(&state.stream, recovered), facts.now());
    store.write_tables(era, removal, Vec::new())?;
    store.settle(era, &from, &Vec::from_iter(recovered.clone()))?;
    executor.recovered(&from, recovered);
    let gap =
        format!("{} (from {} to {now})", humantime::format_rfc3339_seconds(std::time::SystemTime::now()), from.passed);
    let captured = executor.topology().sources().filter(|(_, source)| source.is_captured());
    for table in captured.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
        let found = catalog::is_table(control, &table.database, &table.table, facts.case).await.map_err(unavailable)?;
        executor.apply(TableEvent::ChangesLost { table, gap: gap.clone(), gone: found.is_none() })?;
    }
    executor.persist(store)?;
    store.relocate(
        era,
        &Relocation {
            source: SourceState::followed(None, &facts.server_uuid, &facts.end),
            stream: TargetOffset::boundary(now),
            targets: BTreeMap::new(),
            xa: XaCheckpoint::default(),
            notes: BTreeMap::new(),
            history: History::default(),
            keeps_ids: false,
            completes: Some(Remark::Rebuild),
        },
    )?;
    tracing::warn!(
        gap,
        "continuing from the current binlog position. Upsert targets show their old rows until they are rebuilt. \
         Append targets keep their rows, lack the changes of the gap, and get a new snapshot"
    );
    Ok(())
}
