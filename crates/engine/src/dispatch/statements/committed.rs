//! Decides whether enough is committed to apply the pending statement.

use super::ChangedTable;
use crate::delivery::{SourceOffset, TargetNo};
use crate::dispatch::Dispatcher;
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::schema::ddl::Follow;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::index::TableIndex;
use crate::topology::Destination;

impl Dispatcher {
    /// Whether Doris has finished a table's earlier schema changes, and has no postponed load for it.
    pub(crate) fn is_ready(&self, table: &QualifiedName) -> bool {
        let late = self.delivery.late_lanes();
        let mut writers = self.topology.source(table).into_iter().flat_map(|source| self.topology.writers_of(source));
        if writers.any(|(no, destination)| destination.is_held() || late.contains(&self.delivery.lane(no))) {
            return false;
        }

        let upserts = self.topology.upserts_of(table);
        upserts.iter().all(|(_, table, _)| self.topology.exclusive_shard(table).is_none())
    }

    /// Whether all tables of the pending statement are [ready](Self::is_ready). A table without running targets only
    /// queues removals, so it always is.
    pub(crate) fn is_ready_for_statement(&self) -> bool {
        self.statement_changes().iter().all(|changed| {
            self.table_index(&changed.name).is_none() || self.is_ready(&changed.name) && !self.awaits_swap(changed)
        }) && !self.awaits_shadow(self.statement_changes())
            && !self.awaits_history(self.statement_changes())
    }

    /// Whether a table is renamed before the new table of its rebuild, which has all its rows, is swapped in.
    pub(crate) fn awaits_swap(&self, changed: &ChangedTable) -> bool {
        let is_filled = |target: &AttachedTarget| {
            let is_rebuilt = |it: &Destination| it.rebuild.is_some() && it.feed().is_none();
            target.staging.is_none()
                && target.last.done == [KeyRange::default()]
                && self.topology.destination(target.no).is_ok_and(is_rebuilt)
        };
        changed.renamed.is_some()
            && self.table_index(&changed.name).is_some_and(|table| self.targets_of_table(table).any(is_filled))
    }

    /// Whether the catch-up cursor's statement [awaits the swap](Self::awaits_swap) of this table.
    pub(crate) fn catch_up_awaits_swap(&self, table: TableIndex) -> bool {
        let held = self.other.as_ref().and_then(|other| other.cursor.statements.held.as_ref());
        let mut changed = held.into_iter().flat_map(|held| &held.tables);
        changed.any(|it| self.table_index(&it.name) == Some(table) && self.awaits_swap(it))
    }

    /// Whether every row that a table has received is committed, and no recovery can move it back.
    pub(crate) fn is_committed(&self, table: TableIndex) -> bool {
        self.target_indexes(table).into_iter().all(|index| {
            self.outputs.batch_bytes(index) == 0
                && self.target(index).is_some_and(|t| t.loads == 0 && !self.delivery.is_unsettled(t.no))
        })
    }

    /// Whether everything is committed except postponed loads. Their targets store their own positions, as do targets
    /// that are being altered.
    pub(crate) fn awaits_only_postponed_loads(&self) -> bool {
        if !self.delivery.has_late() || !self.delivery.is_idle() || self.is_inside() {
            return false;
        }

        let lanes = self.delivery.late_lanes();
        let is_late = |no: TargetNo| lanes.contains(&self.delivery.lane(no));
        self.delivery.committed_but_unmarked().all(is_late)
            && self.is_clean_but(|target| target.gate.holds_loads() || is_late(target.no))
    }

    /// Requests a checkpoint that no longer lists the committed loads, if a stuck commit keeps the last one unmarked.
    pub(crate) fn supersede_checkpoint(&mut self) {
        for index in Vec::from_iter(self.delivery.committed_but_unmarked().filter_map(|no| self.find_target(no))) {
            if let Some(target) = self.target_mut(index) {
                target.dirty = true;
            }
        }
    }

    /// Whether the pending statement only alters or truncates live tables whose changes are all committed. It then needs
    /// no epoch: their targets store their own positions, and skip what a restart reads again.
    pub(crate) fn statement_needs_no_epoch(&self) -> bool {
        if !self.statement_awaits_commits() || self.statements.writes_lines || self.has_events() {
            return false;
        }

        let is_live = |index| {
            self.target(index).is_some_and(|t| {
                !t.dirty
                    && t.waiting_rows() == 0
                    && t.staging.is_none()
                    && t.last.ahead.is_none()
                    && self.merge.is_live(t.group)
                    && self.topology.destination(t.no).is_ok_and(|it| !it.is_changing())
            })
        };

        self.statement_changes().iter().all(|changed| {
            // Prepared XA transactions and cascades are stored only with checkpoints.
            !self.cursor.xa.has_prepared
                && !self.cascades.has_suspects()
                && matches!(changed.follow, Follow::Evolve(_))
                && self.table_index(&changed.name).is_some_and(|table| {
                    self.is_committed(table) && self.target_indexes(table).into_iter().all(is_live)
                })
        })
    }

    /// Whether the pending statement is among these transactions.
    pub(crate) fn has_statement_before(&self, offset: &SourceOffset) -> bool {
        self.cursor.statements.held.as_ref().is_some_and(|held| offset.contains(held.txn()))
    }
}
