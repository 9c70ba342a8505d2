//! Requests of the control socket.

use tokio::time::Instant;

use crate::checkpoint::Backend;
use crate::control::protocol::{Reply, Request, Resync, Speed, Status, TableState, TableStatus};
use crate::control::resync;
use crate::control::{Asked, left_out};
use crate::error::RunError;
use crate::merge::RangeState;
use crate::pipeline::driver::{Driver, chunk_bytes};

impl<B: Backend> Driver<'_, B> {
    /// Carries a request out, or begins to.
    pub(crate) fn on_request(&mut self, asked: Asked) -> Result<(), RunError> {
        let (request, reply) = match asked {
            Asked::Request(request, reply) => (request, reply),
            Asked::Verify(request, reply) => {
                if !reply.is_closed() {
                    reply.send(self.on_verify_request(request)).ok();
                }
                return Ok(());
            }
            Asked::Refresh(done) => {
                self.report_tables(Instant::now())?;
                done.send(()).ok();
                return Ok(());
            }
        };
        if reply.is_closed() {
            return Ok(());
        }
        let answer = match request {
            Request::Status => Reply::Status(Box::new(self.status())),
            Request::Set(speed) => self.set_speed(speed),
            Request::Resync(resync) => self.request_resync(&resync)?,
        };
        // Whoever asked may be gone by now.
        reply.send(answer).ok();
        Ok(())
    }

    fn set_speed(&mut self, speed: Speed) -> Reply {
        let now = self.session.clock(Instant::now());
        if let Some(rows) = speed.rows_per_second {
            self.session.rate.set(rows, now);
        }
        if let Some(workers) = speed.workers {
            self.session.workers = workers;
            self.chunks.fewer = None;
            self.workers.resize(workers);
            self.limits.chunk_bytes = chunk_bytes(self.limits.chunks, workers);
        }
        let text = match self.session.rate.rows_per_second() {
            0 => format!("{} reader(s), as fast as they can", self.session.workers),
            rows => format!("{} reader(s), {rows} rows in a second at most", self.session.workers),
        };
        tracing::info!("snapshots are read by {text}");
        Reply::Done(format!("{text}, until the engine ends; for longer change [snapshot] in the configuration"))
    }

    /// Keeps the request, durably; it is carried out when everything judged so far is committed.
    fn request_resync(&mut self, resync: &Resync) -> Result<Reply, RunError> {
        if self.ending {
            return Ok(Reply::Error("the engine is ending; ask again".to_owned()));
        }
        let pending = self.store.pending_changes()?;
        let known = self.store.read()?.map_or_else(Vec::new, |state| resync::known(&state, &pending));
        let suits = resync::check_sink(&self.preparer.config.sink, resync, true);
        let requests = match suits.and_then(|()| resync::requests(resync, &known, self.preparer.case)) {
            Ok(requests) => requests,
            Err(problem) => return Ok(Reply::Error(problem)),
        };
        self.store.request_resync(&requests)?;
        for request in &requests {
            tracing::info!(
                table = format!("{}.{}", request.database, request.table),
                truncate = request.truncate,
                "asked to read a table again"
            );
        }
        self.change.request(&requests);
        Ok(Reply::Done(resync::accepted(&requests, true)))
    }

    pub(super) fn status(&self) -> Status {
        let pending = self.store.pending_changes().unwrap_or_default();
        let change = &self.change;
        let mut tables: Vec<TableStatus> = self
            .core
            .tables()
            .iter()
            .enumerate()
            // One that is forgotten has no name.
            .filter(|(_, captured)| !captured.schema.table.is_empty())
            .map(|(i, captured)| {
                let mut ranges = [0usize; 3];
                let mut live = true;
                let mut again = false;
                let mut targets = Vec::new();
                for group in &captured.groups {
                    live &= self.core.merge().is_live(group.id);
                    again |= self.core.merge().keeps_emitting(group.id);
                    for (_, state) in self.core.merge().ranges(group.id).into_iter().flat_map(|r| r.iter()) {
                        let [done, reading, unread] = &mut ranges;
                        let count = match state {
                            RangeState::Done(_) => done,
                            RangeState::Reading(_) => reading,
                            RangeState::Unread => unread,
                        };
                        *count = count.saturating_add(1);
                    }
                    let of_group = group.targets.iter().filter_map(|i| self.core.target(*i));
                    targets.extend(of_group.map(|t| format!("{}.{} ({})", t.database, t.table, t.mode)));
                }
                let schema = &captured.schema;
                let state = match (live, again) {
                    _ if change.is_requested(&schema.database, &schema.table) => TableState::Requested,
                    (true, _) => TableState::Live,
                    (false, true) => TableState::Resync,
                    (false, false) => TableState::Snapshot,
                };
                let table = self.core.table_name(i);
                let snapshot_rows = Some(captured.snapshot_rows);
                let reason = self
                    .why_stuck(i)
                    .or_else(|| self.changing(i))
                    .or_else(|| pending.kept(&schema.database, &schema.table));
                TableStatus { table, state, targets, ranges, snapshot_rows, reason }
            })
            .collect();
        tables.extend(change.adding());
        tables.sort_by(|a, b| a.table.cmp(&b.table));
        Status {
            pipeline: self.preparer.config.name.clone(),
            running: true,
            era: self.era,
            position: self.core.merge().position().map(ToString::to_string),
            durable: self.reporter.durable(),
            undecided: self.core.undecided(),
            rows_per_second: Some(self.session.rate.rows_per_second()),
            workers: Some(self.session.workers),
            left_out: self
                .core
                .report()
                .quarantined
                .iter()
                .map(|q| left_out(&q.source, &q.target, &q.reason))
                .collect(),
            tables,
        }
    }
}
