//! Detects table swaps, and drops of replaced tables, that happened in Doris but are not in the state.

use millstream_doris_sink::client::DorisClient;

use super::executor::Executor;
use crate::checkpoint::{PendingChanges, Step};
use crate::error::RunError;
use crate::sink::evolve::run::kept_table;
use crate::sink::unanswered;
use crate::topology::{Outcome, TableEvent};

/// Completes rebuilds whose table swap happened in Doris but was not stored.
pub(super) async fn complete(client: &DorisClient, executor: &mut Executor) -> Result<(), RunError> {
    let changing: Vec<_> = executor.topology().changing().map(|(no, destination)| (no, destination.clone())).collect();
    for (no, destination) in changing {
        let Some(swap) = destination.altering().filter(|change| change.steps.get(change.next) == Some(&Step::Replace))
        else {
            continue;
        };
        let describe = async |table| client.describe_table(&destination.name.database, table).await.map_err(unanswered);
        if describe(destination.loads_into()).await?.is_none() {
            let old = kept_table(client, &destination.name.database, swap).await.map_err(unanswered)?;
            let columns = describe(&destination.name.table).await?.into_iter().flat_map(|table| table.columns);
            let extra = columns.map(|column| column.name).collect();
            executor.apply(TableEvent::StepEnded(no, Outcome::Swapped { extra, old }))?;
        }
    }
    Ok(())
}

/// Removes from `TableNotes::old_tables` the backup tables that the user has since dropped in Doris.
pub(super) async fn forget_dropped(client: &DorisClient, pending: &mut PendingChanges) -> Result<(), RunError> {
    for notes in pending.notes.values_mut() {
        for old in core::mem::take(&mut notes.old_tables) {
            if client.describe_table(&old.0, &old.1).await.map_err(unanswered)?.is_some() {
                notes.old_tables.push(old);
            }
        }
    }
    Ok(())
}
