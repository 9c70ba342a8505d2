//! Encodes rows into one batch per target, and decides when a batch becomes a load.

pub(crate) mod accounting;
mod bulk;
mod deferred;
mod lanes;
mod large;
mod seal;
mod shaped;
mod snapshot;

pub(crate) use shaped::Handling;
pub(crate) use snapshot::SnapshotRows;

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use millstream_binlog::event::RowsEvent;
use millstream_binlog::{ColumnValue, TableSchema};
use millstream_doris_sink::{EncodeError, LoadBody, Op, Pushed, RowMeta};

use crate::counter::decrease;
use crate::delivery::{TargetNo, TxnId};
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Upload, Writer};
use crate::sink::batch::bulk::Bulk;
use crate::sink::batch::encoder_job::{Change, Written};
use crate::sink::batch::encoder_pool::Encoding;
use crate::sink::batch::job_queue::JobQueue;
use crate::sink::batch::sequence::Sequence;
use crate::sink::batch::spill::SpillFile;
use crate::sink::batch::targets::Targets;
use crate::sink::batch::throttle::Throttle;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::sink::mapping::periods::WideLoads;
use crate::sink::mapping::shaper::Shaper;
use crate::sink::verify::LoadCounter;
use crate::topology::{FailureScope, Gate, TargetFailure};

/// The number of targets whose loads can be counted at once: four for verifications, and one for each concurrent repair
/// of foreign key cascades.
pub(crate) const LOAD_COUNTERS: usize = 12;

/// Above this many loads in an epoch, small batches are spilled instead of loaded.
const SMALL_LOADS: usize = 200;
/// After this many loads in an epoch, the load size doubles with each further hundred. Doris 2.1 allows 1,000 open transactions per
/// database, and a source transaction can be of any size.
const GROWING_LOADS: usize = 100;
/// The upper limit for growing loads, since a failed load is resent in full.
const MAX_LOAD_BYTES: usize = 1 << 30;

/// The largest load of changes for a mirror without a key. Choosing its deleted rows needs about as much memory.
const MAX_MIRROR_LOAD_BYTES: usize = 8 << 20;

/// JSON lines are written in parts of this size, while they are still in the CPU's cache.
const WRITTEN_LINES: usize = 256 << 10;

/// The size at which a batch is sealed when the epoch already has `loads` loads. It starts at `full`.
fn load_size(full: usize, loads: usize) -> usize {
    let doublings = u32::try_from(loads.saturating_sub(SMALL_LOADS / 2) / GROWING_LOADS).unwrap_or(u32::MAX);
    let times = 1usize.checked_shl(doublings).unwrap_or(usize::MAX);
    full.saturating_mul(times).min(full.max(MAX_LOAD_BYTES))
}

/// Describes a row's origin (snapshot or binlog position) for an error message.
fn describe_origin(meta: &RowMeta<'_>) -> String {
    if meta.op == Op::Read {
        "a snapshot row".to_owned()
    } else {
        format!("a row before binlog position {}:{}", meta.file, meta.pos)
    }
}

fn encoder_exited() -> RunError {
    RunError::retryable("an encoder thread exited before it finished its rows")
}

impl AttachedTarget {
    /// Whether its rows may be encoded outside its batch, many at a time.
    #[inline]
    fn takes_encoded_lines(&self) -> bool {
        matches!(self.writer, Writer::Doris { .. }) && !self.partial_updates && !self.throttle.is_limited()
    }
}

type TablePredicate = dyn Fn(&str, &str) -> bool + Send + Sync;

/// Holds the pending rows of all targets of a run, and seals them into loads.
pub(crate) struct Batcher {
    pipeline: u64,
    era: u32,
    targets: Targets,
    lanes: lanes::Lanes,
    pub(crate) bulk: Bulk,
    /// Whether a table, by database and name, accepts flexible updates.
    pub(crate) accepts_flexible: Box<TablePredicate>,
    /// A cache for `largest`: the targets that had the largest batches when it last sorted them, in ascending order.
    largest_batches: Vec<TargetIndex>,
    sequence: Sequence,
    /// A batch of this size becomes a load.
    flush_bytes: usize,
    /// Whether log and error messages may quote keys and column values.
    log_values: bool,
    /// Failed targets whose error the main loop has not handled yet. An entry includes the source transaction of the
    /// failing row, unless that is the current transaction.
    failed: VecDeque<(TargetNo, TargetFailure, Option<TxnId>)>,
    /// The index of the target that the next epoch loads first. Targets take turns if an epoch cannot load them all.
    turn: TargetIndex,
    /// The memory used by all batches, in bytes.
    batches: usize,
    /// The rows in the encoder pool.
    encoding: Encoding,
    snapshot_jobs: JobQueue<snapshot::Job>,
    result_encoders: snapshot::ResultEncoders,
    /// Targets that received rows from the encoder pool since it was last drained.
    appended: BTreeSet<TargetIndex>,
    /// Holds the rows that do not fit in memory.
    spill_file: SpillFile,
    /// The memory limit, in bytes, for sealed loads that wait to be uploaded.
    room: usize,
    /// The number of loads in the current epoch, which is still receiving rows.
    loads: usize,
    /// Sealed loads that the main loop has not yet collected for upload.
    uploads: Vec<Upload>,
    /// The memory used by `uploads`.
    uploads_memory: usize,
    /// jsonl: lines that were not written yet.
    lines: Vec<u8>,
    /// jsonl: spilled lines of huge rows and full table scans. They precede `lines`.
    pieces: VecDeque<LoadBody>,
    /// jsonl: how many lines were put into `lines` or `pieces`.
    lines_queued: u64,
    /// Whether any row was emitted since the last epoch closed.
    emitted: bool,
    /// Whether the epoch should close at the next transaction boundary.
    close_soon: bool,
    rows_sent: u64,
    rows_collapsed: u64,
    rows_filtered: u64,
    shaper: Shaper,
    wide_loads: WideLoads,
    /// The load counters of the targets that are being verified or repaired. Unused slots are `None`.
    pub(crate) counters: [Option<LoadCounter>; LOAD_COUNTERS],
}

/// The batcher's counters for the run's report.
pub(crate) struct Counts {
    pub(crate) sent: u64,
    pub(crate) collapsed: u64,
    /// Rows and changes that a filter kept out of a target.
    pub(crate) filtered: u64,
    /// Changes encoded by helper threads.
    pub(crate) encoded_on_helpers: u64,
}

impl Batcher {
    /// `flush_bytes`: a batch of this size becomes a load. `spill_dir`: the directory for spill files.
    pub(crate) fn new(pipeline: u64, era: u32, flush_bytes: usize, spill_dir: PathBuf) -> Self {
        let spill_file = SpillFile::new(spill_dir);
        Self {
            pipeline,
            era,
            targets: Targets::default(),
            lanes: lanes::Lanes::default(),
            bulk: Bulk::new(0, flush_bytes, crate::config::Delivery::ExactlyOnce),
            accepts_flexible: Box::new(|_, _| false),
            largest_batches: Vec::new(),
            sequence: Sequence::new(era),
            flush_bytes,
            log_values: false,
            failed: VecDeque::new(),
            turn: TargetIndex::default(),
            appended: BTreeSet::new(),
            batches: 0,
            encoding: Encoding::reusing(spill_file.spare.clone()),
            snapshot_jobs: JobQueue::new(),
            result_encoders: snapshot::ResultEncoders::default(),
            spill_file,
            room: usize::MAX,
            loads: 0,
            uploads: Vec::new(),
            uploads_memory: 0,
            lines: Vec::new(),
            pieces: VecDeque::new(),
            lines_queued: 0,
            emitted: false,
            close_soon: false,
            rows_sent: 0,
            rows_collapsed: 0,
            rows_filtered: 0,
            shaper: Shaper::default(),
            wide_loads: WideLoads::default(),
            counters: Default::default(),
        }
    }

    /// Limits the memory of sealed loads that wait to be uploaded. The excess is spilled.
    pub(crate) fn set_room(&mut self, bytes: usize) {
        self.room = bytes;
        self.encoding.set_largest_job(bytes / 8);
    }

    pub(crate) const fn set_log_values(&mut self, allowed: bool) {
        self.log_values = allowed;
    }

    /// Whether messages may quote keys and values.
    pub(crate) const fn logs_values(&self) -> bool {
        self.log_values
    }

    /// The pipeline ID used in labels and marker tables.
    pub(crate) const fn pipeline(&self) -> u64 {
        self.pipeline
    }

    pub(crate) fn targets(&self) -> impl Iterator<Item = &AttachedTarget> {
        self.targets.values()
    }

    /// Returns the active targets with their indexes: those that may have pending rows or loads, or a binlog position
    /// that differs from the stream's.
    pub(crate) fn active(&self) -> impl Iterator<Item = (TargetIndex, &AttachedTarget)> {
        self.targets.active()
    }

    /// Removes idle targets from the active set.
    pub(crate) fn deactivate_idle_targets(&mut self) {
        self.targets.retire();
        self.largest_batches.clear();
    }

    pub(crate) fn index_of(&self, no: TargetNo) -> Option<TargetIndex> {
        self.targets.index_of(no)
    }

    pub(crate) fn target(&self, index: TargetIndex) -> Option<&AttachedTarget> {
        self.targets.get(index)
    }

    pub(crate) fn target_mut(&mut self, index: TargetIndex) -> Option<&mut AttachedTarget> {
        self.targets.get_mut(index)
    }

    pub(crate) fn add_target(&mut self, target: AttachedTarget) -> TargetIndex {
        let shared_lane = self.lanes.join(&target);
        self.targets.insert(AttachedTarget { shared_lane, ..target })
    }

    /// Removes a target, its pending rows, and its loads that wait to be uploaded. The stored state must already list
    /// the target as quarantined or no longer replicated.
    pub(crate) fn remove_target(&mut self, index: TargetIndex) -> Option<AttachedTarget> {
        self.leave(index);
        for upload in self.uploads.extract_if(.., |upload| upload.target == index) {
            decrease(&mut self.uploads_memory, upload.body.memory());
        }
        self.targets.remove(index)
    }

    /// Updates whether a target accepts rows and loads (`gate`), and which Doris `table` receives its loads. Does
    /// nothing for a target that has failed.
    pub(crate) fn set_gate(&mut self, index: TargetIndex, gate: Gate, table: &str) {
        let has_rows = self.batch_bytes(index) > 0;
        let Some(t) = self.targets.get_mut(index).filter(|t| t.gate.takes_rows()) else { return };

        t.has_rows_from_alter |= t.partial_updates && has_rows && t.gate.holds_loads();
        self.close_soon |= t.has_rows_from_alter && !gate.holds_loads();

        t.gate = gate;
        table.clone_into(&mut t.table);
        if let Writer::Doris { plan, .. } = &mut t.writer {
            table.clone_into(&mut Arc::make_mut(plan).table);
        }
    }

    /// Updates a Doris table's throttle after a successful load, given how often Doris rejected that load for too many
    /// tablet versions.
    pub(crate) fn loaded(&mut self, no: TargetNo, too_many_versions: u32, clock: u64) {
        if let Some(throttle) = self.throttle_of(no) {
            throttle.loaded(too_many_versions, clock, &mut fastrand::Rng::new());
        }
    }

    /// Returns the throttle that paces a Doris table's loads: the shared one of a merged table, or the target's own.
    pub(crate) fn throttle_of(&mut self, lane: TargetNo) -> Option<&mut Throttle> {
        if self.lane_throttle(lane).is_some() {
            return self.lane_throttle(lane);
        }
        Some(&mut self.targets.get_mut(self.index_of(lane)?)?.throttle)
    }

    /// The next sequence number of a change.
    pub(crate) fn next_seq(&mut self) -> Result<i64, RunError> {
        self.sequence.next()
    }

    /// Reserves `count` consecutive sequence numbers and returns the first.
    pub(crate) fn next_seqs(&mut self, count: u32) -> Result<i64, RunError> {
        self.sequence.next_of(count)
    }

    /// Like [`Self::next_seqs`], for full scan rows. Their numbers are below those of all changes.
    pub(crate) fn next_scan_seqs(&mut self, count: u32) -> Result<i64, RunError> {
        self.sequence.next_for_scan(count)
    }

    /// Reserves numbers for a full table scan whose rows must follow the changes so far.
    pub(crate) fn next_block(&mut self) -> Result<core::ops::Range<i64>, RunError> {
        self.sequence.next_block()
    }

    pub(crate) const fn sequence(&self) -> &Sequence {
        &self.sequence
    }

    /// Requests that the epoch closes at the next transaction boundary.
    pub(crate) const fn close_soon(&mut self) {
        self.close_soon = true;
    }

    pub(crate) const fn wants_close(&self) -> bool {
        self.close_soon
    }

    /// Whether something was emitted since the last closed epoch.
    pub(crate) const fn has_emitted(&self) -> bool {
        self.emitted
    }

    /// Resets the per-epoch state.
    pub(crate) const fn epoch_closed(&mut self) {
        self.emitted = false;
        self.loads = 0;
        self.close_soon = false;
    }

    /// The active targets, in the order in which the next epoch considers them for loading.
    pub(crate) fn turns(&self) -> impl Iterator<Item = TargetIndex> + use<> {
        let (last, first): (Vec<TargetIndex>, Vec<TargetIndex>) =
            self.active().map(|(index, _)| index).partition(|index| *index < self.turn);
        first.into_iter().chain(last)
    }

    /// Makes the next epoch start with the first target that this epoch had no capacity to load.
    pub(crate) fn next_turn(&mut self, first_refused: Option<TargetIndex>) {
        self.turn = first_refused.unwrap_or_default();
    }

    /// Parses the rows of a binlog event for the next call to [`encode`](Self::encode).
    pub(crate) fn read_rows(
        &mut self,
        rows: &RowsEvent<'_>,
        table: TableIndex,
        schema: &Arc<TableSchema>,
        row_end: Option<usize>,
    ) -> Result<u32, millstream_binlog::Error> {
        self.encoding.read(rows, table, schema, row_end)
    }

    /// Returns and resets the counters.
    pub(crate) fn take_counts(&mut self) -> Counts {
        Counts {
            sent: core::mem::take(&mut self.rows_sent),
            collapsed: core::mem::take(&mut self.rows_collapsed),
            filtered: core::mem::take(&mut self.rows_filtered),
            encoded_on_helpers: self.encoding.take_helper_count(),
        }
    }

    /// Takes the loads sealed since the last call.
    pub(crate) fn take_uploads(&mut self) -> Vec<Upload> {
        self.uploads_memory = 0;
        core::mem::take(&mut self.uploads)
    }

    /// Takes back the drained list of [`take_uploads`](Self::take_uploads), to use its memory again.
    pub(crate) fn reuse_uploads(&mut self, mut list: Vec<Upload>) {
        list.append(&mut self.uploads);
        self.uploads = list;
    }

    pub(crate) const fn has_uploads(&self) -> bool {
        !self.uploads.is_empty()
    }

    /// Takes the oldest unhandled target failure from the queue.
    pub(crate) fn next_failed(&mut self) -> Option<(TargetNo, TargetFailure, Option<TxnId>)> {
        self.failed.pop_front()
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    /// jsonl: appends a line.
    pub(crate) fn push_line(&mut self, line: &[u8]) {
        self.lines.extend_from_slice(line);
        self.lines.push(b'\n');
        self.lines_queued = self.lines_queued.saturating_add(1);
        self.emitted = true;
    }

    /// jsonl: the pending lines. The caller clears them after writing.
    pub(crate) const fn lines_mut(&mut self) -> &mut Vec<u8> {
        &mut self.lines
    }

    /// jsonl: whether enough lines are buffered for a write.
    pub(crate) fn has_full_lines(&self) -> bool {
        self.lines.len() >= self.flush_bytes.min(WRITTEN_LINES) && self.pieces.is_empty()
    }

    /// jsonl: queues spilled lines after those already emitted.
    fn push_pieces(&mut self, pieces: impl IntoIterator<Item = LoadBody>) {
        for piece in pieces {
            let before = core::mem::take(&mut self.lines);
            if !before.is_empty() {
                self.pieces.push_back(Bytes::from(before).into());
            }
            self.pieces.push_back(piece);
        }
    }

    /// jsonl: the next spilled piece, which must be written before the buffered lines.
    pub(crate) fn next_piece(&mut self) -> Option<LoadBody> {
        self.pieces.pop_front()
    }

    pub(crate) fn has_pieces(&self) -> bool {
        !self.pieces.is_empty()
    }

    /// Borrows a target together with the spill file.
    pub(crate) fn target_and_spill_file(&mut self, index: TargetIndex) -> Option<(&AttachedTarget, &mut SpillFile)> {
        Some((self.targets.get(index)?, &mut self.spill_file))
    }

    /// Writes one change to one target, after its shape was applied. Only the images that the target needs are decoded.
    fn emit<'a, R>(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        before: impl FnOnce() -> Option<R>,
        after: impl FnOnce() -> Option<R>,
    ) -> Result<(), RunError>
    where
        R: Iterator<Item = (usize, ColumnValue<'a>)> + Clone,
    {
        self.join_encoders()?;
        let Some(t) = self.targets.get_mut(target).filter(|t| t.gate.takes_rows()) else { return Ok(()) };
        self.emitted = true;

        let mapped = |row| t.mapping.apply(row);
        match &mut t.writer {
            Writer::Doris { encoder, batch, .. } => {
                let image = if meta.op == Op::Delete { before().or_else(after) } else { after() };
                let Some(image) = image else { return Ok(()) };
                let held = batch.memory();
                let pushed = batch.push(encoder, mapped(image), meta);
                decrease(&mut self.batches, held);
                self.batches = self.batches.saturating_add(batch.memory());
                self.handle_push_result(target, meta, pushed)
            }
            Writer::Jsonl { encoder } => {
                let before = before().map(mapped);
                let after = after().map(mapped);
                let encoded = encoder.encode(before, after, meta, &mut self.lines);
                encoded
                    .map_err(|e| StopReason::ValueRefused.stopped(self.refusal_message(&e, &describe_origin(meta))))?;
                self.count_queued_lines(target, 1);
                Ok(())
            }
        }
    }

    /// Handles the result of adding a row to a target's batch.
    fn handle_push_result(
        &mut self,
        target: TargetIndex,
        meta: &RowMeta<'_>,
        pushed: Result<Pushed, EncodeError>,
    ) -> Result<(), RunError> {
        let Some(t) = self.targets.get_mut(target) else { return Ok(()) };
        match pushed {
            Ok(Pushed::Whole) if !t.partial_updates => Ok(()),
            Ok(Pushed::Alone) if t.staging.is_some() => Err(t.partial_row_error()),
            Ok(Pushed::Onto) if t.staging.is_some() => Ok(()),
            Ok(how)
                if how == Pushed::Alone && t.created
                    || how != Pushed::Whole
                        && (!t.spilled.is_empty() || !t.partial_updates && self.bulk.has(t.lane())) =>
            {
                let why = t.partial_update_obstacle();
                t.partial_updates = true;
                let failure = TargetFailure { why: StopReason::PartialRows, text: why?, cause: FailureScope::Source };
                self.fail(target, failure, None);
                Ok(())
            }
            Ok(_) => {
                t.partial_updates = true;
                // Request an epoch close at half of the load size limit, so that the rest of the open source
                // transaction can still fit in this load.
                let half = t.throttle.limit(self.flush_bytes) / 2;
                self.close_soon |= self.batch_bytes(target) >= half;
                Ok(())
            }
            Err(e) => {
                self.fail_for_refused_row(target, &e, &describe_origin(meta), None);
                Ok(())
            }
        }
    }

    fn refusal_message(&self, e: &EncodeError, place: &str) -> String {
        if self.logs_values() {
            e.to_string()
        } else {
            format!("{} ({place}; set log_values = true to see its key)", e.without_key())
        }
    }

    /// Fails a target because a row cannot be represented in Doris.
    fn fail_for_refused_row(&mut self, target: TargetIndex, e: &EncodeError, place: &str, txn: Option<TxnId>) {
        let why = if e.is_partial_image() { StopReason::PartialRows } else { StopReason::ValueRefused };
        self.fail(
            target,
            TargetFailure { why, text: self.refusal_message(e, place), cause: FailureScope::Source },
            txn,
        );
    }

    /// Whether full rows of a target may be encoded in the encoder pool ([`encode`](Self::encode)). A load can then
    /// exceed its size limit by the rows that were still in the pool.
    pub(crate) fn may_use_encoder_pool(&self, target: TargetIndex) -> bool {
        self.targets.get(target).is_some_and(|t| t.takes_encoded_lines() && !t.has_scan_rows)
    }

    fn takes_encoded_lines(&self, target: TargetIndex) -> bool {
        self.targets.get(target).is_some_and(AttachedTarget::takes_encoded_lines)
    }

    /// Queues the event last parsed by [`read_rows`](Self::read_rows) for background encoding.
    ///
    /// The targets must be [able to use the encoder pool](Self::takes_lines). Any other use of a batch first waits for
    /// these rows.
    pub(crate) fn encode<'g>(&mut self, change: &Change<'_>, targets: impl Iterator<Item = &'g TargetIndex>) {
        self.emitted = true;
        let writers = targets.filter_map(|index| match self.targets.get(*index).filter(|t| t.gate.takes_rows()) {
            Some(AttachedTarget { writer: Writer::Doris { encoder, .. }, mapping, .. }) => {
                Some((*index, encoder, mapping))
            }
            _ => None,
        });
        self.encoding.push(change, writers);
    }

    /// Prefetches the data that [`encode`](Self::encode) needs for this table and target into the CPU cache.
    #[inline]
    pub(crate) fn prefetch(&self, table: TableIndex, target: TargetIndex) {
        if let Some(t @ AttachedTarget { writer: Writer::Doris { encoder, .. }, .. }) = self.targets.get(target) {
            let encoding = self.encoding.probe(table, target, encoder);
            core::hint::black_box((
                self.may_use_encoder_pool(target),
                t.gate.takes_rows(),
                t.account.balances(0),
                encoding,
            ));
        }
    }

    /// Adds finished encoder jobs to the batches. Returns whether any batch is full.
    pub(crate) fn collect_encoded(&mut self) -> bool {
        let written = self.encoding.take_done();
        self.append(written)
    }

    /// Waits for all encoder jobs and adds them to the batches. Returns the targets that received rows since the last call.
    pub(crate) fn drain_encoders(&mut self) -> Result<BTreeSet<TargetIndex>, RunError> {
        self.join_encoders()?;
        Ok(core::mem::take(&mut self.appended))
    }

    /// See [`Encoding::use_threads`].
    pub(crate) fn use_encoder_threads(&mut self, threads: usize) {
        self.encoding.use_threads(threads);
        self.snapshot_jobs.use_threads(threads);
    }

    /// See [`Encoding::submit_each_event`].
    #[cfg(test)]
    pub(crate) const fn submit_each_event(&mut self) {
        self.encoding.submit_each_event();
    }

    fn join_encoders(&mut self) -> Result<(), RunError> {
        if self.encoding.is_busy() {
            let written = self.encoding.finish();
            self.append(written.ok_or_else(encoder_exited)?);
        }
        Ok(())
    }

    /// Appends encoded rows to the batches. Returns whether any batch is full.
    fn append(&mut self, mut written: Vec<Written>) -> bool {
        let mut full = false;
        for Written { target, lines, failed, shaping, .. } in written.drain(..) {
            if let Some(shaping) = shaping {
                self.shaped_in_job(target, *shaping);
            }
            if let Some((txn, e)) = failed {
                self.fail_for_refused_row(target, &e, &format!("a row of transaction {txn}"), Some(txn));
            }

            let Some(t) = self.targets.get_mut(target).filter(|t| t.gate.takes_rows()) else { continue };
            let Writer::Doris { batch, .. } = &mut t.writer else { continue };
            let held = batch.memory();
            batch.append(lines);
            decrease(&mut self.batches, held);
            self.batches = self.batches.saturating_add(batch.memory());
            self.appended.insert(target);
            full |= self.is_full(target);
        }

        self.encoding.reuse(written);
        full
    }

    /// Whether a target's batch is to become a load.
    pub(crate) fn is_full(&self, target: TargetIndex) -> bool {
        self.batch_bytes(target) >= self.load_limit(target)
    }

    /// Marks a target as failed. No further epoch closes until the target is quarantined or the error has ended the
    /// run.
    pub(crate) fn fail(&mut self, target: TargetIndex, failure: TargetFailure, txn: Option<TxnId>) {
        if let Some(t) = self.targets.get(target).filter(|t| t.gate.takes_rows()) {
            self.failed.push_back((t.no, failure, txn));
            self.leave(target);
        }
    }

    /// Stops writing to a target.
    fn leave(&mut self, target: TargetIndex) {
        self.discard_deferred(target);
        if let Some(t) = self.targets.get_mut(target) {
            let memory = t.leave();
            decrease(&mut self.batches, memory);
        }
    }

    /// Switches a target to the row format of `fresh`. The target must have no pending rows.
    pub(crate) fn set_form(&mut self, target: TargetIndex, fresh: AttachedTarget) {
        if let Some(t) = self.targets.get_mut(target) {
            let gate = t.gate;
            let waiting = t.leave();
            decrease(&mut self.batches, waiting);

            let throttle = core::mem::take(&mut t.throttle);
            let partial_updates = t.partial_updates;
            *t = AttachedTarget {
                gate,
                throttle,
                partial_updates,
                account: t.account,
                shared_lane: t.shared_lane,
                dirty: true,
                ..fresh
            };
        }
    }

    /// Gives a target the snapshot progress of `fresh`. Its pending rows stay.
    pub(crate) fn restart_snapshot(&mut self, target: TargetIndex, fresh: AttachedTarget) {
        let Some(t) = self.targets.get_mut(target) else { return };
        t.last = fresh.last;
        t.filled_in = fresh.filled_in;
        t.dirty = true;
    }

    /// Switches a target to the encoder of `fresh`. Its pending rows must have the same columns.
    pub(crate) fn set_encoder(&mut self, target: TargetIndex, fresh: AttachedTarget) {
        let Some(t) = self.targets.get_mut(target) else { return };
        match (&mut t.writer, fresh.writer) {
            (Writer::Doris { encoder, plan, batch }, Writer::Doris { encoder: now, plan: planned, .. }) => {
                batch.forget_sums();
                t.spilled.forget_sums();
                *encoder = now;
                *plan = planned;
            }
            (writer, now) => *writer = now,
        }
        t.mapping = fresh.mapping;
        t.columns = fresh.columns;
    }

    /// The size at which a target's batch becomes a load.
    pub(crate) fn load_limit(&self, target: TargetIndex) -> usize {
        let Some(t) = self.targets.get(target) else { return self.flush_bytes };
        if t.gate.holds_loads() || t.has_rows_from_alter {
            return usize::MAX;
        }

        // Loads above `flush_bytes` are built in the spill file. Partial updates are never spilled, and the rows of a
        // full table scan only for bulk loads.
        let full = if t.partial_updates || t.has_scan_rows && !self.is_bulk(target) {
            self.flush_bytes
        } else if self.bulk.has(t.lane()) {
            self.bulk.load_limit(t.lane()).max(load_size(self.flush_bytes, self.loads))
        } else {
            load_size(self.flush_bytes, self.loads)
        };
        let may_need_choice = t.kind().is_mirror() && !t.has_scan_rows;
        t.throttle.limit(if may_need_choice { full.min(MAX_MIRROR_LOAD_BYTES) } else { full })
    }

    /// Whether a target's batch must be sealed before a snapshot chunk, which can be half as large as a load.
    pub(crate) fn lacks_room_for_chunk(&self, target: TargetIndex) -> bool {
        let limit = match self.target(target).filter(|t| self.is_bulk(target) && !t.gate.holds_loads()) {
            Some(t) => t.throttle.limit(usize::MAX),
            None => self.load_limit(target),
        };
        self.batch_bytes(target) > limit / 2
    }

    /// Whether a target's loads are about to grow beyond their configured size, because the epoch has so many.
    pub(crate) fn would_grow(&self, target: TargetIndex) -> bool {
        self.loads >= SMALL_LOADS - SMALL_LOADS / 10 && self.target(target).is_some_and(|t| t.loads > 0)
    }

    /// Bytes that wait for a target's next load.
    pub(crate) fn batch_bytes(&self, target: TargetIndex) -> usize {
        let spilled = self.targets.get(target).map_or(0, |t| t.spilled.bytes().saturating_add(t.long.len()));
        self.bytes_in_memory(target).saturating_add(spilled)
    }

    /// The bytes of a target's next load that are in memory.
    fn bytes_in_memory(&self, target: TargetIndex) -> usize {
        match self.targets.get(target).map(|t| &t.writer) {
            Some(Writer::Doris { batch, .. }) => batch.bytes(),
            _ => 0,
        }
    }

    /// The greatest encoded size of a snapshot chunk: half the configured or learned limit of the target's regular loads,
    /// because its batch can be half full. `None` if it has no loads.
    pub(crate) fn chunk_limit(&self, target: TargetIndex) -> Option<usize> {
        let t = self.targets.get(target).filter(|t| matches!(t.writer, Writer::Doris { .. }))?;
        Some(t.throttle.limit(self.flush_bytes) / 2)
    }

    /// The memory that a target's batch occupies.
    pub(crate) fn memory_of(&self, target: TargetIndex) -> usize {
        match self.targets.get(target).map(|t| &t.writer) {
            Some(Writer::Doris { batch, .. }) => batch.memory(),
            _ => 0,
        }
    }

    /// Whether a target's batch holds full scan rows, whose sequence numbers are below those of changes.
    pub(crate) fn has_scan_rows(&self, target: TargetIndex) -> bool {
        self.targets.get(target).is_some_and(|t| t.has_scan_rows)
    }

    /// Records that a target's batch holds full scan rows.
    pub(crate) fn mark_snapshot_rows(&mut self, target: TargetIndex) {
        // The batch may be empty, if the target's filter has rejected every row so far.
        let has_rows = self.batch_bytes(target) > 0;
        if let Some(t) = self.targets.get_mut(target) {
            t.has_scan_rows |= has_rows;
        }
    }

    /// The memory used by all batches and by sealed loads that wait to be uploaded.
    pub(crate) fn memory(&self) -> usize {
        self.batches.saturating_add(self.lines.len()).saturating_add(self.uploads_memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loads_of_an_epoch_grow_with_their_number() {
        const MIB: usize = 1 << 20;
        for (loads, want) in [(0, 16), (199, 16), (200, 32), (300, 64), (799, 1024), (5000, 1024), (usize::MAX, 1024)] {
            assert_eq!(load_size(16 * MIB, loads), want * MIB, "{loads}");
        }
        assert_eq!(load_size(2048 * MIB, 500), 2048 * MIB, "what is configured is no growth");
        // The bytes that one transaction can write to a table before 1,000 loads are open.
        let all = (0..1000).map(|loads| load_size(16 * MIB, loads)).sum::<usize>();
        assert!(all > 200 << 30, "{}", all >> 30);
    }
}
