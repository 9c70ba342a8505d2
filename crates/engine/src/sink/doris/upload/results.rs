//! Takes the results of the sink's tasks, and updates the records of their loads.

use tokio::task::Id;
use tokio::time::Instant;

use super::open_loads::{OpenLoad, Stage};
use super::slots::Kind;
use crate::counter::decrease;
use crate::delivery::LoadRecord;
use crate::sink::doris::DorisSink;
use crate::sink::event::{Failed, SinkEvent, Uploaded};

impl DorisSink {
    /// Waits for the next completed operation. Cancel-safe.
    pub(crate) async fn next(&mut self) -> SinkEvent {
        match self.tasks.join_next_with_id().await {
            Some(Ok((task, event))) => self.on_result(task, event).unwrap_or(SinkEvent::HousekeepingDone),
            // Tasks do not panic, so this one was cancelled.
            Some(Err(_)) => SinkEvent::HousekeepingDone,
            None => core::future::pending().await,
        }
    }

    /// Returns `None` for the result of a task that was cancelled or replaced.
    fn on_result(&mut self, task: Id, event: SinkEvent) -> Option<SinkEvent> {
        match &event {
            SinkEvent::Uploaded { id, result, .. } => {
                let load = self.loads.finish(*id, task)?;
                if let Some(load) = self.on_uploaded(load, result) {
                    self.loads.insert(*id, load);
                }
            }
            SinkEvent::Committed { id, result } => {
                let load = self.loads.finish(*id, task)?;
                if result.is_ok() {
                    if load.is_of_mirror && !load.needs_choice {
                        self.lookups.forget(load.lane);
                    }
                    self.raise_overlap(load.lane);
                    self.last_commit = Instant::now();
                    self.flights.committed(self.last_commit);
                } else if !load.is_abandoned {
                    self.loads.insert(*id, OpenLoad { stage: Stage::Failed, ..load });
                }
            }
            SinkEvent::TableChecked(id, _) => {
                let load = self.loads.finish(*id, task)?;
                self.table_checked(*id);
                if !load.is_abandoned {
                    self.loads.insert(*id, OpenLoad { stage: Stage::Uploaded, ..load });
                }
            }
            SinkEvent::ColumnsChecked(_) | SinkEvent::Moved { .. } => self.statement = None,
            SinkEvent::Aborted => decrease(&mut self.aborts, 1),
            SinkEvent::JobsChecked(_) | SinkEvent::HousekeepingDone => {}
        }
        Some(event)
    }

    /// Returns the record if the load still has to be committed.
    fn on_uploaded(&mut self, load: OpenLoad, result: &Result<Uploaded, Failed>) -> Option<OpenLoad> {
        self.rejected = None;
        match result {
            Ok(uploaded) if !load.is_abandoned => {
                if load.kind == Kind::Bulk && uploaded.txn == LoadRecord::AHEAD {
                    self.newly_saved.insert(load.lane);
                }
                return Some(OpenLoad { stage: Stage::Uploaded, needs_choice: uploaded.needs_choice, ..load });
            }
            // Rows in a staging table stay invisible until they are moved to the target.
            _ if load.is_staged => {}
            Ok(uploaded) => {
                self.forget([load.label.to_string().as_str()].into_iter());
                self.abort(load.database, uploaded.txn);
            }
            Err(_) => {
                self.rejected = load.upload().cloned();
                if load.is_abandoned {
                    self.give_up(load);
                }
            }
        }
        None
    }
}
