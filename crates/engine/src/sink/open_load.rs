//! The state of one target table: how its rows are encoded, and which rows are waiting to be loaded.

use std::sync::Arc;

use millstream_doris_sink::ValueRules;
use millstream_doris_sink::client::LoadBody;
use millstream_doris_sink::jsonl::EventEncoder;
use millstream_doris_sink::{Batch, Format, Label, RowEncoder, TargetTable};

use crate::delivery::{LoadId, TableMode, TargetNo, TargetState, sink_mode};
use crate::error::{REBUILD_HINT, RunError};
use crate::merge::{DeferPolicy, GroupId};
use crate::reason::StopReason;
use crate::sink::account::{RowAccount, count};
use crate::sink::deferred::Deferred;
use crate::sink::doris::atomic::Staging;
use crate::sink::mapping::RowMapping;
use crate::sink::spill::{Pieces, Spilled, Sums, lost};
use crate::sink::throttle::Throttle;
use crate::topology::Gate;

/// A load on its way to the sink.
#[derive(Clone, Debug)]
pub(crate) struct Upload {
    pub(crate) id: LoadId,
    /// Index of the target.
    pub(crate) target: usize,
    /// See [`OpenLoad::lane`].
    pub(crate) lane: TargetNo,
    /// It was cut from the same batch as the load before it.
    pub(crate) follows: bool,
    pub(crate) is_bulk: bool,
    /// Set if it has the rows of shards of a merged table.
    pub(crate) shared: Option<Arc<Shared>>,
    pub(crate) label: Label,
    /// The `columns` header, if it is not the target's own: the load has these columns alone.
    pub(crate) columns: Option<String>,
    pub(crate) body: LoadBody,
    pub(crate) rows: u64,
    /// Append: what `verify` keeps of it, unless all of that must be read from its body.
    pub(crate) sums: Option<Sums>,
    /// Bytes of its huge rows, which lie in a file.
    pub(crate) huge: usize,
}

impl Upload {
    /// What it takes of the output's share of memory. Huge rows count, too: else a slow Doris would fill the disk with them.
    pub(crate) fn weight(&self) -> usize {
        self.body.memory().saturating_add(self.huge)
    }

    /// The format of its body.
    pub(crate) fn format(&self) -> Result<Format, RunError> {
        if let LoadBody::Memory(parts) = &self.body {
            return Ok(Format::of(parts.first().map_or(&[], |first| first)));
        }
        Ok(Format::of(&self.body.parts().next().transpose().map_err(lost)?.unwrap_or_default()))
    }
}

/// What a shared load knows beyond an ordinary one.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Its `columns` header. The first shard may have another one by now.
    pub(crate) columns: String,
    pub(crate) parts: Vec<Part>,
}

/// The rows of one shard in a shared load.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Part {
    pub(crate) id: LoadId,
    /// The label that the load has if this part is its first one.
    pub(super) label: Label,
    pub(super) bytes: u64,
    pub(super) rows: u64,
}

/// See [`OpenLoad::rows_name`].
pub(crate) fn rows_name((database, table): (&str, &str), shard: Option<&str>) -> String {
    shard.map_or_else(|| format!("{database}.{table}"), |shard| format!("{database}.{table} {shard}"))
}

/// A target's own part.
#[allow(clippy::large_enum_variant, reason = "a box would cost a cache miss for each event")]
pub(crate) enum Writer {
    /// Rows for Stream Load.
    Doris { encoder: RowEncoder, batch: Batch, plan: Arc<TargetTable> },
    /// Change events, all tables in one buffer ([`Batcher::lines`](crate::sink::batcher::Outputs::lines)).
    Jsonl { encoder: Box<EventEncoder> },
}

impl Writer {
    /// The rules by which it writes values.
    pub(crate) fn values(&self) -> &ValueRules {
        match self {
            Self::Doris { encoder, .. } => encoder.rules(),
            Self::Jsonl { encoder } => encoder.rules(),
        }
    }
}

/// One target table.
pub(crate) struct OpenLoad {
    pub(crate) no: TargetNo,
    /// Set if it shares its loads with the other shards of a merged table.
    pub(crate) shared_lane: Option<TargetNo>,
    pub(crate) mode: TableMode,
    pub(crate) database: String,
    /// The table that loads go into, and the one that readers see. They differ during a rebuild.
    pub(crate) table: String,
    pub(crate) visible: String,
    /// The `columns` header of its loads.
    pub(crate) columns: String,
    /// Where its loads go first, if its database is atomic.
    pub(crate) staging: Option<Arc<Staging>>,
    /// Index of the source table.
    pub(crate) source: usize,
    /// The merge's table it follows.
    pub(crate) group: GroupId,
    pub(crate) writer: Writer,
    pub(crate) mapping: RowMapping,
    /// Its state in the last closed epoch.
    pub(crate) last: TargetState,
    /// Its ranges or its place may differ from `last`.
    pub(crate) dirty: bool,
    /// Loads of it in the filling epoch.
    pub(crate) loads: usize,
    /// Rows that wait in a file before those in its batch.
    pub(crate) spilled: Spilled,
    /// Values in a file that the rows of its next load have references to.
    pub(crate) long: Pieces,
    /// What waits until its table is read.
    pub(crate) deferred: Deferred,
    /// How often and how largely it is loaded.
    pub(crate) throttle: Throttle,
    /// It waits for a later epoch: the one that closes now goes without it.
    pub(crate) held: bool,
    /// Whether it takes rows, and whether its loads wait for a statement in Doris.
    pub(crate) gate: Gate,
    /// Rows that have some of their columns come, or may come: its epochs close before a second load is needed, so that such
    /// rows find the rows that they change.
    pub(crate) partial_updates: bool,
    /// A load of the filling epoch may have rows that were not there before.
    pub(crate) created: bool,
    /// Its batch holds rows whose numbers are below those of changes ([`Sequence::next_snapshot_seq`](crate::sink::sequence::Sequence::next_snapshot_seq)). No load holds both: whether it is
    /// in the table is found by its range of numbers.
    pub(crate) has_scan_rows: bool,
    /// It has rows that gathered while its table was altered. They go into one load, so that partial rows find them.
    pub(crate) gathered: bool,
    /// Its snapshot is complete, so its rows do not wait for its interval.
    pub(crate) filled: bool,
    /// The epoch that has the last rows of its snapshot; 0 if that was before this attempt.
    pub(crate) filled_in: u64,
    pub(crate) account: RowAccount,
}

impl OpenLoad {
    /// `database.table`, as readers know it.
    pub(crate) fn name(&self) -> String {
        format!("{}.{}", self.database, self.visible)
    }

    /// Its name in a merged table.
    pub(crate) fn shard(&self) -> Option<&str> {
        self.writer.values().shard.as_deref()
    }

    /// A name for its rows. Unlike [`name`](Self::name), it differs between the shards of a merged table.
    pub(crate) fn rows_name(&self) -> String {
        rows_name((&self.database, &self.visible), self.shard())
    }

    /// The number that stands for all targets which share its loads: its own, or that of the first shard of its table.
    pub(crate) fn lane(&self) -> TargetNo {
        self.shared_lane.unwrap_or(self.no)
    }

    /// Nothing is written to it from now on, and what waits of it is forgotten. Gives the memory that this took.
    pub(crate) fn leave(&mut self) -> usize {
        self.gate = Gate::CLOSED;
        self.dirty = false;
        self.loads = 0;
        (self.spilled, self.long) = Default::default();
        match &mut self.writer {
            Writer::Doris { batch, .. } => core::mem::replace(batch, Batch::new(sink_mode(self.mode))).memory(),
            Writer::Jsonl { .. } => 0,
        }
    }

    /// An atomic database takes whole rows alone.
    #[cold]
    pub(crate) fn not_whole(&self) -> RunError {
        StopReason::PartialRows.stopped(format!(
            "{}.{}: the binlog contains a partial row (binlog_row_image is not FULL), but the atomic database {} \
             requires full rows. Set binlog_row_image = FULL for every session, then {REBUILD_HINT}",
            self.database, self.table, self.database
        ))
    }

    /// A row that is changed in part comes behind a load of the same epoch that may have brought it: Doris would not find it.
    /// Returns why the target cannot continue, or the error that makes the next attempt avoid this.
    #[cold]
    pub(crate) fn unfindable(&self) -> Result<String, RunError> {
        let name = self.name();
        if self.partial_updates && !self.gathered {
            return Ok(format!(
                "{name}: a transaction with both inserts and partial rows (binlog_row_image is not FULL) does not \
                 fit in one load. Increase sink.flush.bytes and memory, or set binlog_row_image = FULL for every session"
            ));
        }
        // From the next attempt on its epochs are cut for this.
        Err(RunError::away(format!(
            "{name}: the binlog contains partial rows (binlog_row_image is not FULL); retrying with loads that are \
             split for partial updates"
        )))
    }
}

impl OpenLoad {
    /// Whether epochs have nothing to do for it: no row waits, and it stands where the stream does.
    pub(crate) fn is_at_rest(&self) -> bool {
        let has_rows =
            matches!(&self.writer, Writer::Doris { batch, .. } if batch.bytes() > 0) || !self.spilled.is_empty();
        let stands_apart =
            self.held || self.gate.holds_loads() || self.throttle.is_behind() || self.last.ahead.is_some();
        self.account.balances(0) && !(has_rows || stands_apart || self.dirty || self.loads > 0)
    }

    /// Rows that the closing epoch leaves for a later load. The checkpoint does not pass them: the target keeps an earlier position, or
    /// its full scan is not recorded as complete.
    pub(crate) fn waiting_rows(&self) -> u64 {
        let held = match &self.writer {
            Writer::Doris { batch, .. } if self.held => count(batch.rows()).saturating_add(self.spilled.pushed()),
            _ => 0,
        };
        held.saturating_add(self.deferred.count())
    }

    /// Which changes wait while its table is read in one piece.
    pub(crate) const fn waits(&self) -> DeferPolicy {
        match (&self.writer, self.mode) {
            (Writer::Jsonl { .. }, _) => DeferPolicy::Everything,
            // An epoch's staged rows are moved by one range of their numbers.
            (Writer::Doris { .. }, _) if self.staging.is_some() => DeferPolicy::Everything,
            (Writer::Doris { .. }, TableMode::Append) => DeferPolicy::Nothing,
            (Writer::Doris { .. }, TableMode::Upsert) => DeferPolicy::Deletes,
        }
    }
}
