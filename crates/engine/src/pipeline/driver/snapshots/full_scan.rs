//! Schedules full table scans: when they start, how many rows are read at a time, and what happens when one is
//! interrupted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use millstream_binlog::Position;
use millstream_doris_sink::internal::Backoff;
use tokio::time::Instant;

use crate::error::RunError;
use crate::merge::{GroupId, KeyRange};
use crate::name::QualifiedName;
use crate::pipeline::driver::Driver;
use crate::pipeline::driver::report::read_failed;
use crate::pipeline::driver::snapshots::read_failures::{advice, explain};
use crate::reason::StopReason;
use crate::sink::batch::spill::spill_error;
use crate::snapshot::full_scan::{FullScanEvent, FullScanReader, Piece, Quota};
use crate::snapshot::pool::JobError;
use crate::snapshot::rate_limit::Reads;

/// The most rows to request at a time. The byte limit may end a batch earlier.
const ROWS: u64 = 1_000_000;
/// The initial and maximum delay between attempts to lock a table.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));
/// A scan pauses while one of its targets has this many uncommitted loads. Doris limits the open transactions.
const MAX_OPEN_LOADS: usize = 64;
/// While its loads wait for Doris, a scan still reads one batch in this time. After a longer pause, it would copy its
/// table into a file, or be cancelled for lack of disk space.
const SLOWEST_PACE: Duration = Duration::from_secs(2);

/// The state of all full table scans.
#[derive(Default)]
pub(crate) struct FullScans {
    /// The running scans, at most as many as there are chunk readers.
    reading: Vec<Reading>,
    /// The retry time of each table that could not be locked.
    paused: BTreeMap<GroupId, (Instant, Backoff)>,
}

/// A table that is being read.
struct Reading {
    id: GroupId,
    /// `db.table`.
    name: String,
    reader: FullScanReader,
    /// The binlog position of the scan's consistent snapshot, once the scan has begun.
    hw: Option<Position>,
    /// Rows reserved from the rate limiter and not yet received.
    asked: Option<u64>,
    last_asked: Instant,
    piece: Option<Piece>,
}

impl FullScans {
    /// Waits for the next event of any scan. Never completes if none is running. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (GroupId, FullScanEvent) {
        core::future::poll_fn(|context| {
            for reading in &mut self.reading {
                if let Poll::Ready(event) = reading.reader.poll_next(context) {
                    return Poll::Ready((reading.id, event));
                }
            }
            Poll::Pending
        })
        .await
    }

    /// The number of running scans.
    pub(crate) const fn count(&self) -> usize {
        self.reading.len()
    }

    /// Abandons all scans. The next start empties their partly filled targets.
    pub(crate) fn give_up(&mut self) {
        self.reading.clear();
    }

    /// Cancels a target group's full table scan, and any pending retry of it.
    pub(in crate::pipeline::driver) fn forget(&mut self, id: GroupId) {
        self.reading.retain(|reading| reading.id != id);
        self.paused.remove(&id);
    }

    pub(in crate::pipeline::driver) fn is_reading(&self, id: GroupId) -> bool {
        self.reading.iter().any(|reading| reading.id == id)
    }

    /// Whether a table could not be locked.
    pub(in crate::pipeline::driver) fn waits_for_lock(&self) -> bool {
        !self.paused.is_empty()
    }

    fn is_paused(&self, id: GroupId, now: Instant) -> bool {
        self.paused.get(&id).is_some_and(|(until, _)| now < *until)
    }
}

impl Driver<'_> {
    /// Starts full scans of tables without a usable key.
    pub(crate) fn start_full_scans(&mut self, now: Instant) {
        if self.stream.source.is_none() {
            return;
        }

        let merge = self.core.dispatcher.merge();
        let state = &mut self.core.chunks;
        let range = KeyRange::default();
        for (table, id) in self.core.dispatcher.groups_to_scan() {
            if state.full_scans.count() >= self.workers.count() {
                return;
            }
            let is_next = !merge.reads_whole(id)
                && !state.full_scans.is_reading(id)
                && !state.full_scans.is_paused(id, now)
                && !self.core.dispatcher.topology().request(&QualifiedName::of(&table.schema)).starts_over()
                && self.core.hooks.may_open(&table.schema.database, &table.schema.table, &range);
            if !is_next {
                continue;
            }

            let config = &self.core.preparer.config;
            let schema = &table.schema;
            let may_lock =
                config.table_rules.capture().allows_read_lock(&schema.database, &schema.table, self.core.preparer.case);
            let sessions = self.workers.scan_sessions();
            let dir = config.state_dir.clone();
            state.full_scans.reading.push(Reading {
                id,
                name: format!("{}.{}", table.schema.database, table.schema.table),
                reader: FullScanReader::start(
                    sessions,
                    Arc::clone(&table.access),
                    dir,
                    may_lock,
                    self.core.hooks.clone(),
                ),
                hw: None,
                asked: None,
                last_asked: now,
                piece: None,
            });
            state.snapshot_began.get_or_insert(now);
        }
    }

    /// Handles a scan event immediately, even inside a transaction, because a table lock may be held until then.
    pub(crate) fn on_scan_event(&mut self, id: GroupId, event: FullScanEvent) -> Result<(), RunError> {
        let now = Instant::now();
        let state = &mut self.core.chunks.full_scans;
        let Some(at) = state.reading.iter().position(|reading| reading.id == id) else { return Ok(()) };
        let Some(reading) = state.reading.get_mut(at) else { return Ok(()) };

        match event {
            FullScanEvent::Locked { hw, seen, noted } => {
                if noted.send(()).is_err() {
                    // The scan task has stopped waiting and released the table lock. It reports that in a separate
                    // event.
                    return Ok(());
                }

                // No binlog event may be processed between the acknowledgement above, which lets the scan unlock the
                // table, and this call.
                if self.core.dispatcher.open_full_scan(id, hw.clone(), seen) {
                    tracing::info!(
                        table = reading.name,
                        at = %hw,
                        "starting a full table scan, because the table has no usable key or no transactions"
                    );
                    reading.hw = Some(hw);
                    state.paused.remove(&id);
                    self.core.chunks.failures.clear(id);
                } else {
                    state.reading.remove(at);
                }
            }
            FullScanEvent::Rows(piece) => {
                let reserved_rows = reading.asked.take().unwrap_or_default();
                let rows = u64::try_from(piece.rows.len()).unwrap_or(u64::MAX);
                reading.piece = Some(piece);
                self.core.session.rate.give_back(reserved_rows.saturating_sub(rows));
            }
            FullScanEvent::Failed(failure) => {
                let Reading { name, hw, .. } = state.reading.remove(at);
                read_failed(&self.core.dispatcher, &self.core.session.board, Some(id), &failure.to_string());
                return self.full_scan_failed(id, &name, hw.is_some(), &failure, now);
            }
        }
        Ok(())
    }

    fn full_scan_failed(
        &mut self,
        id: GroupId,
        name: &str,
        begun: bool,
        failure: &JobError,
        now: Instant,
    ) -> Result<(), RunError> {
        let denied = match failure {
            JobError::Read(e) => e.connection().filter(|e| e.is_access_denied()),
            _ => None,
        };
        if let (Some(denied), Some((table, ..))) = (denied, self.core.dispatcher.group(id)) {
            let way = advice(denied, &self.core.dispatcher, Some(id));
            let text = format!(
                "the full table scan of {name} needs a short lock, and the source denied access: {failure}{way}"
            );
            self.core.dispatcher.fail_table(table, StopReason::SourceRefuses, &text);
            return self.core.apply_table_events();
        }

        if let (JobError::Data(problem), Some((table, ..))) = (failure, self.core.dispatcher.group(id)) {
            self.core.dispatcher.fail_table(
                table,
                StopReason::TableRefused,
                &format!("the full table scan of {name} failed: {problem}"),
            );
            return self.core.apply_table_events();
        }

        if failure.is_altered() {
            if begun {
                self.core.interrupt_scans(&[id], &failure.to_string())?;
            }
            let until = now.checked_add(PAUSES.0).unwrap_or(now);
            self.core.chunks.full_scans.paused.insert(id, (until, Backoff::new(PAUSES.0, PAUSES.1)));
            return self.table_altered(id, failure, now);
        }

        if !failure.is_transient() && !matches!(failure, JobError::OtherServer(_)) {
            // Each attempt after the scan has begun would lock the table and empty its targets again.
            let locks_rows = false;
            if let (Some(code), text) = explain(failure, locks_rows, &self.core.dispatcher, Some(id))
                && let Some((table, ..)) = self.core.dispatcher.group(id)
                && begun
            {
                self.core.dispatcher.fail_table(table, code, &text);
                return self.core.apply_table_events();
            }
            self.chunk_failed(Some(id), failure, now);
        }

        if begun {
            return self.core.interrupt_scans(&[id], &failure.to_string());
        }

        let (until, backoff) =
            self.core.chunks.full_scans.paused.entry(id).or_insert_with(|| (now, Backoff::new(PAUSES.0, PAUSES.1)));
        let pause = backoff.next(&mut fastrand::Rng::new());
        *until = now.checked_add(pause).unwrap_or(now);

        let retry_in_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        if matches!(failure, JobError::Locked(_)) {
            tracing::warn!(
                table = name,
                retry_in_ms,
                "an open or prepared transaction has changed the table and blocks its full table scan; retrying until \
                 LOCK TABLES ... READ succeeds within {} s",
                crate::snapshot::table_lock::LOCK_PATIENCE
            );
        } else {
            tracing::warn!(table = name, retry_in_ms, reason = %failure, "cannot start the full table scan; retrying");
        }
        Ok(())
    }

    /// Whether the memory, the disk and Doris can take a scan's next batch.
    fn has_room_for(&self, reading: &Reading, now: Instant) -> bool {
        // One load fills while another uploads. The last quarter is left to the stream.
        if self.output_bytes() >= (self.limits.output / 4).saturating_mul(3) {
            return false;
        }

        let dispatcher = &self.core.dispatcher;
        let is_stuck = |no| self.core.commits.stuck.contains_key(&no);
        let targets = dispatcher.targets_of(reading.id).into_iter();
        let targets = Vec::from_iter(targets.filter_map(|index| Some(dispatcher.target(index)?.no)));
        if targets.iter().any(|no| dispatcher.delivery().count_uncommitted(*no) >= MAX_OPEN_LOADS) {
            return false;
        }

        !dispatcher.waits_for_bulk_loads(reading.id, is_stuck)
            || now.saturating_duration_since(reading.last_asked) >= SLOWEST_PACE
                && !dispatcher.outputs().bulk.pressure.pauses_stream
                && !targets.into_iter().any(is_stuck)
    }

    /// Emits the received scan rows and requests more. Call it between transactions. Returns whether a table became live.
    pub(crate) fn advance_full_scans(&mut self, now: Instant) -> Result<bool, RunError> {
        self.core.mark_scans()?;

        // Until the stream has reached a scan, a statement may still show that its rows belong to another table.
        let ahead = Vec::from_iter(self.core.dispatcher.scans_ahead());

        let mut at = 0;
        while at < self.core.chunks.full_scans.count() {
            let has_room = self.core.chunks.full_scans.reading.get(at).is_some_and(|it| self.has_room_for(it, now));
            let Some(reading) = self.core.chunks.full_scans.reading.get_mut(at) else { break };
            let is_due = !ahead.contains(&reading.id) && self.core.dispatcher.may_emit_scan_rows(reading.id);
            let due_at = if is_due { reading.hw.as_ref() } else { None };
            let Some(hw) = due_at else {
                at = at.saturating_add(1);
                continue;
            };

            // False if the table's targets were quarantined, or the scan must restart.
            let mut goes_on = self.core.dispatcher.merge().reads_whole(reading.id);
            if goes_on && let Some(piece) = reading.piece.take() {
                self.core.dispatcher.emit_scan_rows(reading.id, piece.rows, hw)?;
                if !piece.last {
                    // Request the next batch now, because nothing may wake the loop before its next tick.
                    continue;
                }
                self.core.dispatcher.full_scan_read(reading.id);
                goes_on = false;
            } else if goes_on
                && reading.asked.is_none()
                && has_room
                && !self.core.reporter.paused().is_any()
                && let Some(rows) = self.core.session.rate.take(Reads::Pieces, ROWS, self.core.session.clock(now))
            {
                let asked = reading.reader.ask(Quota { rows, bytes: self.limits.chunk_bytes });
                reading.asked = asked.then_some(rows);
                reading.last_asked = now;
            }

            if goes_on {
                at = at.saturating_add(1);
            } else {
                self.core.chunks.full_scans.reading.remove(at);
            }
        }

        self.core.dispatcher.finish_full_scans()
    }

    /// Writes the spilled lines to the JSON Lines sink, ahead of all other pending lines. No epoch can end and no other
    /// line can be written in between.
    pub(crate) async fn write_pieces(&mut self) -> Result<(), RunError> {
        while let Some(piece) = self.core.dispatcher.outputs_mut().next_piece() {
            for part in piece.parts() {
                self.core.sink.write_lines(&part.map_err(spill_error)?)?;
                // Writing the spilled lines may take long, so let the keep-alive tasks run.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }
}
