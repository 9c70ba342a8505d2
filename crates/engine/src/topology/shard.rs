//! Transitions for the shards of a merged table. Other shards have rows in that table, so it is never rebuilt.
//!
//! | Where another target is | A shard is |
//! |---|---|
//! | rebuilt | refilled and then [swept](super::sweep), so readers miss no row |
//! | rebuilt by a full table scan | emptied first, since those rows are numbered below a sweep's limit |
//! | rebuilt, and its history kept under another name | left in quarantine until `resync --sweep` replaces its history |

use super::state::Destination;
use super::{Context, KEEPS_ROWS, MUST_ASK, Topology};
use crate::checkpoint::{Request, Step, Sweep};
use crate::config::Reread;
use crate::delivery::{TableMode, TargetNo};
use crate::error::RunError;

impl Destination {
    /// Begins to replace all rows of a shard. `next` is the next sequence number of a change.
    pub(super) fn refill_shard(&mut self, (whole, next): (bool, i64), statement: &str) {
        self.interrupted = false;
        if whole {
            return self.alter(vec![Step::Reset], statement);
        }
        self.add_sweep(Sweep::before(next, true));
        self.alter(vec![Step::Adopt], statement);
    }

    /// Whether the rows that it has so far give way to a new snapshot.
    pub(crate) fn is_replaced(&self) -> bool {
        self.rebuild.is_some() || self.shard.is_some() && (self.sweep.is_some() || self.is_reset())
    }

    /// Whether recovering it from quarantine would destroy a history that `request` does not give up.
    pub(crate) fn keeps_history(&self, request: Request) -> bool {
        self.shard.is_some() && self.mode == TableMode::Append && !request.sweep
    }
}

impl Topology {
    /// A shard has a new column, and its rows in Doris do not have the source's value in it.
    pub(super) fn needs_refill(
        &mut self,
        no: TargetNo,
        statement: &str,
        context: &Context<'_>,
    ) -> Result<(), RunError> {
        let name = self.source_of(no)?.clone();
        let must_ask = (context.policy)(&name).reread == Reread::Ask;
        let loses_rows = self.source(&name)?.notes.rebuild_loses_rows();
        if let Some(why) = must_ask.then_some(MUST_ASK).or_else(|| loses_rows.then_some(KEEPS_ROWS)) {
            self.wait_for_resync(no, (statement, why), context)?;
            return self.recover_if_unserved(&name, context);
        }
        tracing::info!(table = %name, statement, "reading this shard again: the merged table has another default for its new column");
        self.rebuild_now(no, statement, context)
    }
}
