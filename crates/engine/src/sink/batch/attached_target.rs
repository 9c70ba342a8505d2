//! The state of one target table: how its rows are encoded, and which rows are waiting to be loaded.

use std::sync::Arc;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{EventEncoder, ValueRules};
use millstream_doris_sink::{Batch, Format, Label, LoadBody, RowEncoder, TargetTable};

use crate::delivery::{LoadId, TargetKind, TargetNo, TargetState};
use crate::error::RunError;
use crate::merge::{DeferPolicy, GroupId};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::sink::batch::account::{RowAccount, count};
use crate::sink::batch::deferred::Deferred;
use crate::sink::batch::spill::{Pieces, Spilled, Sums, spill_error};
use crate::sink::batch::throttle::Throttle;
use crate::sink::doris::commit::atomic::Staging;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::sink::mapping::RowMapping;
use crate::topology::Gate;

/// A load on its way to the sink.
#[derive(Clone, Debug)]
pub(crate) struct Upload {
    pub(crate) id: LoadId,
    /// Index of the target.
    pub(crate) target: TargetIndex,
    /// Identifies the Doris table that receives the load; see [`AttachedTarget::lane`].
    pub(crate) lane: TargetNo,
    /// Whether this load was sealed from the same batch as the previous load.
    pub(crate) follows: bool,
    pub(crate) is_bulk: bool,
    /// Set if this load combines the rows of a merged table's shards.
    pub(crate) shared: Option<Arc<Shared>>,
    pub(crate) label: Label,
    /// The `columns` header with which it was first sent. The target may have other columns when it is sent again.
    pub(crate) header: Option<String>,
    /// The `columns` header of a partial update, which differs from the target's own.
    pub(crate) columns: Option<String>,
    pub(crate) body: LoadBody,
    pub(crate) rows: u64,
    /// Append targets: the checksums for `verify`, unless all must be computed from the body.
    pub(crate) sums: Option<Sums>,
    /// The size in bytes of the load's huge rows, which are stored in the spill file instead of memory.
    pub(crate) huge: usize,
}

impl Upload {
    /// The bytes charged to the output's memory budget. Huge rows count too, or a slow Doris would let them fill the disk.
    pub(crate) fn weight(&self) -> usize {
        self.body.memory().saturating_add(self.huge)
    }

    /// Detects whether the load body is CSV or JSON.
    pub(crate) fn format(&self) -> Result<Format, RunError> {
        if let LoadBody::Memory(parts) = &self.body {
            return Ok(Format::of(parts.first().map_or(&[], |first| first)));
        }
        Ok(Format::of(&self.body.parts().next().transpose().map_err(spill_error)?.unwrap_or_default()))
    }
}

/// The metadata of a load that combines the rows of several shards.
#[derive(Debug)]
pub(crate) struct Shared {
    /// The load's `columns` header. It is stored because the first shard's columns may change after sealing.
    pub(crate) columns: String,
    pub(crate) parts: Vec<Part>,
}

/// The rows of one shard in a shared load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub(crate) id: LoadId,
    /// The label that the shared load uses if this is its first part.
    pub(in crate::sink) label: Label,
    pub(in crate::sink) bytes: u64,
    pub(in crate::sink) rows: u64,
}

/// See [`AttachedTarget::rows_name`].
pub(crate) fn rows_name(target: &QualifiedName, shard: Option<&str>) -> String {
    shard.map_or_else(|| format!("{target}"), |shard| format!("{target} {shard}"))
}

/// The sink-specific part of a target.
#[allow(clippy::large_enum_variant, reason = "a box would cost a cache miss for each event")]
pub(crate) enum Writer {
    /// Rows for Stream Load.
    Doris { encoder: RowEncoder, batch: Batch, plan: Arc<TargetTable> },
    /// Change events, all tables in one buffer ([`Batcher::lines`](crate::sink::batch::batcher::Batcher::lines)).
    Jsonl { encoder: Box<EventEncoder> },
}

impl Writer {
    /// Returns the encoder's rules for converting column values.
    pub(crate) fn values(&self) -> &ValueRules {
        match self {
            Self::Doris { encoder, .. } => encoder.rules(),
            Self::Jsonl { encoder } => encoder.rules(),
        }
    }
}

/// One target table.
pub(crate) struct AttachedTarget {
    pub(crate) no: TargetNo,
    /// If the target shares loads with other shards: the number that identifies their merged table.
    pub(crate) shared_lane: Option<TargetNo>,
    pub(crate) mode: Mode,
    pub(crate) database: String,
    /// The table that loads go into, and the one that readers see. They differ during a rebuild.
    pub(crate) table: String,
    pub(crate) visible: String,
    /// The `columns` header of its loads.
    pub(crate) columns: String,
    /// The staging table that receives the target's loads, if its database is atomic.
    pub(crate) staging: Option<Arc<Staging>>,
    /// Index of the source table.
    pub(crate) source: TableIndex,
    /// The ID under which `Merge` tracks this target's snapshot progress and binlog position.
    pub(crate) group: GroupId,
    pub(crate) writer: Writer,
    pub(crate) mapping: RowMapping,
    /// The target's position and snapshot progress as of the last closed epoch.
    pub(crate) last: TargetState,
    /// Whether the target's completed snapshot ranges or its position may differ from `last`.
    pub(crate) dirty: bool,
    /// The number of loads sealed for this target in the current epoch.
    pub(crate) loads: usize,
    /// The target's state after the last of these loads, if that is a bulk load which ended between two transactions.
    pub(crate) sealed_state: Option<Box<TargetState>>,
    /// Whether many rows of its last batch were replaced by later rows with the same key.
    pub(crate) repeats_keys: bool,
    /// Spilled rows, which precede those in its batch.
    pub(crate) spilled: Spilled,
    /// Long column values in the spill file. The rows in the batch hold only references to them.
    pub(crate) long: Pieces,
    /// Changes that wait for the end of the target's full table scan.
    pub(crate) deferred: Deferred,
    /// Controls the frequency and size of the target's loads.
    pub(crate) throttle: Throttle,
    /// Whether the closing epoch skips this target, so that its rows wait for a later epoch.
    pub(crate) is_skipped_by_epoch: bool,
    /// Whether the target accepts rows, and whether its loads are paused for a schema change in Doris.
    pub(crate) gate: Gate,
    /// Whether the target may receive partial updates. If so, epochs close before it needs a second load, because a
    /// partial update cannot see rows in an uncommitted load.
    pub(crate) partial_updates: bool,
    /// Whether a load of the current epoch may insert new keys, which a partial update in another load would not find.
    pub(crate) created: bool,
    /// Whether the batch holds full table scan rows, whose sequence numbers are below those of changes
    /// ([`Sequence::next_for_scan`](crate::sink::batch::sequence::Sequence::next_for_scan)).
    ///
    /// No load holds both kinds, because recovery identifies a load by its sequence range.
    pub(crate) has_scan_rows: bool,
    /// Whether the pending rows accumulated while the Doris table was altered. They must go into one load, so that
    /// partial updates find the rows that they change.
    pub(crate) has_rows_from_alter: bool,
    /// Whether the target's snapshot has just completed. If so, its pending rows do not wait for the flush interval.
    pub(crate) has_just_finished_snapshot: bool,
    /// The epoch that contains the last rows of the target's snapshot; 0 if the snapshot finished before the last
    /// restart or retry.
    pub(crate) filled_in: u64,
    pub(crate) account: RowAccount,
}

impl AttachedTarget {
    /// `database.table`, as readers know it.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.database, self.visible)
    }

    /// The target's shard name, if it writes to a merged table.
    pub(crate) fn shard(&self) -> Option<&str> {
        self.writer.values().shard.as_deref()
    }

    /// The table name, followed by the shard name if there is one. Unlike [`name`](Self::name), it differs between the
    /// shards of a merged table.
    pub(crate) fn rows_name(&self) -> String {
        rows_name(&QualifiedName::new(&self.database, &self.visible), self.shard())
    }

    /// The target's *lane*: a number that identifies all targets that share its loads. It is the first shard's number
    /// for a merged table, and otherwise the target's own.
    pub(crate) fn lane(&self) -> TargetNo {
        self.shared_lane.unwrap_or(self.no)
    }

    /// Stops writing to the target and drops its pending rows. Returns the memory freed.
    pub(crate) fn leave(&mut self) -> usize {
        self.gate = Gate::CLOSED;
        self.dirty = false;
        self.loads = 0;
        self.sealed_state = None;
        (self.spilled, self.long) = Default::default();
        match &mut self.writer {
            Writer::Doris { batch, .. } => core::mem::replace(batch, Batch::new(self.mode)).memory(),
            Writer::Jsonl { .. } => 0,
        }
    }

    /// Whether the target has rows that wait for a step, and that `fresh` would encode in the same way.
    pub(crate) fn can_pass_rows_to(&self, fresh: &Self) -> bool {
        let Writer::Doris { plan, .. } = &self.writer else { return false };
        let Writer::Doris { plan: planned, .. } = &fresh.writer else { return false };

        self.gate.holds_loads()
            && self.account.pending() > 0
            && self.columns == fresh.columns
            && plan.columns == planned.columns
    }

    pub(crate) const fn kind(&self) -> TargetKind {
        TargetKind::of(self.mode, !self.mapping.has_row_id())
    }

    /// Whether a later read of the source can replace a change. An atomic database would show half a transaction.
    pub(crate) const fn accepts_rereads(&self) -> bool {
        matches!(self.writer, Writer::Doris { .. }) && self.kind().replaces_by_key() && self.staging.is_none()
    }

    /// The error for a partial update in an atomic database, which needs full rows.
    #[cold]
    pub(crate) fn partial_row_error(&self) -> RunError {
        StopReason::PartialRows
            .stopped(format!(
                "{}.{}: the binlog contains a partial row (binlog_row_image is not FULL), but the atomic database {} \
             requires full rows",
                self.database, self.table, self.database
            ))
            .advising_rebuild("Set binlog_row_image = FULL for every session, then")
    }

    /// Handles a partial update whose row may be in an uncommitted load of the same epoch, where Doris would not find
    /// it.
    ///
    /// Returns why the target cannot continue, or an error that makes the run retry and close its epochs earlier.
    #[cold]
    pub(crate) fn partial_update_obstacle(&self) -> Result<String, RunError> {
        let name = self.name();
        if self.partial_updates && !self.has_rows_from_alter {
            return Ok(format!(
                "{name}: a transaction with both inserts and partial rows (binlog_row_image is not FULL) does not \
                 fit in one load. Increase sink.flush.bytes and memory, or set binlog_row_image = FULL for every session"
            ));
        }

        // After the retry, epochs close early enough for partial updates to find their rows.
        Err(RunError::retryable(format!(
            "{name}: the binlog contains partial rows (binlog_row_image is not FULL); retrying with loads that are \
             split for partial updates"
        )))
    }
}

impl AttachedTarget {
    /// Whether the target is idle: it has no pending rows and is at the stream's position.
    pub(crate) fn is_at_rest(&self) -> bool {
        let has_rows =
            matches!(&self.writer, Writer::Doris { batch, .. } if batch.bytes() > 0) || !self.spilled.is_empty();
        let stands_apart = self.is_skipped_by_epoch
            || self.gate.holds_loads()
            || self.throttle.is_behind()
            || self.last.ahead.is_some();
        self.account.balances(0) && !(has_rows || stands_apart || self.dirty || self.loads > 0)
    }

    /// Whether the closing epoch may leave the batch for a later one. Its checkpoint must then store where the target's
    /// loads end.
    pub(crate) const fn may_be_held(&self) -> bool {
        self.loads == 0 || self.sealed_state.is_some()
    }

    /// Counts the rows that the closing epoch leaves for a later load. The checkpoint does not cover them: the target
    /// keeps an earlier position, or its full table scan is not recorded as complete.
    pub(crate) fn waiting_rows(&self) -> u64 {
        let held = match &self.writer {
            Writer::Doris { batch, .. } if self.is_skipped_by_epoch => {
                count(batch.rows()).saturating_add(self.spilled.pushed())
            }
            _ => 0,
        };
        held.saturating_add(self.deferred.count())
    }

    /// Which changes wait while its table is read by a full table scan.
    pub(crate) const fn defer_policy(&self) -> DeferPolicy {
        match (&self.writer, self.mode) {
            (Writer::Jsonl { .. }, _) => DeferPolicy::Everything,
            // An epoch's staged rows are moved as one sequence range, so scan rows and changes must not be mixed.
            (Writer::Doris { .. }, _) if self.staging.is_some() => DeferPolicy::Everything,
            (Writer::Doris { .. }, Mode::Append) => DeferPolicy::Nothing,
            (Writer::Doris { .. }, Mode::Upsert) => DeferPolicy::Deletes,
        }
    }
}
