//! Handles requests from the control socket, such as `status`, `set` and `resync`.

use tokio::time::Instant;

use crate::control::protocol::{Resync, Speed};
use crate::control::resync::Kind;
use crate::control::resync::{self, Asking};
use crate::control::{Asked, left_out, uncaptured};
use crate::error::RunError;
use crate::merge::RangeState;
use crate::name::QualifiedName;
use crate::pipeline::driver::freshness::Tracking;
use crate::pipeline::driver::{Driver, chunk_bytes};
use crate::pipeline::process::pause;
use crate::status::{Table, TableState, Tables};
use crate::tasks::Scope;
use crate::topology::{SourceTable, TableEvent};

impl Driver<'_> {
    /// Executes or starts a control request.
    pub(crate) fn on_request(&mut self, asked: Asked) -> Result<(), RunError> {
        match asked {
            Asked::Set(speed, reply) => {
                if !reply.is_closed() {
                    reply.send(self.set_speed(speed)).ok();
                }
            }
            Asked::Verify(request, reply) => {
                if !reply.is_closed() {
                    reply.send(self.on_verify_request(request)).ok();
                }
            }
            Asked::Resync(resync, kind, reply) => {
                if !reply.is_closed() {
                    reply.send(self.request_resync(&resync, kind)?).ok();
                }
            }
            Asked::Accept(gtids, reply) => {
                let answer =
                    crate::control::recovery::accept(self.core.store, self.core.dispatcher.topology(), &gtids, "now");
                self.apply_accepted()?;
                reply.send(answer).ok();
            }
            Asked::Dismiss(dismissal, reply) => {
                let topology = self.core.dispatcher.topology();
                reply.send(crate::control::dismiss::dismiss(self.core.store, topology, &dismissal)).ok();
            }
            Asked::Retry(retry, reply) => {
                let mut answer =
                    retry.store(self.core.store, self.core.dispatcher.topology(), self.core.preparer.case, "now");
                if let Ok(text) = &mut answer
                    && self.core.dispatcher.has_parked()
                {
                    text.push_str(" Delayed tables catch up automatically.");
                }

                reply.send(answer).ok();
                self.catch_up.retry(retry.max_delay);
                self.resumer.read_resume_request(&mut self.core, &mut self.catch_up, self.shutdown.has_begun())?;
            }
            Asked::Wait(wait, reply) => {
                self.check_monitor()?;
                reply.send(Tracking::of(self).answer_wait(&wait)).ok();
            }
            Asked::State(reply) => {
                reply.send(self.core.store.values().map_err(|e| e.to_string())).ok();
            }
            Asked::Refresh(done) => {
                pause::save(self.core.store, &self.core.session.board)?;
                Tracking::of(self).update_watermarks(Instant::now());
                self.report_tables(Instant::now())?;
                done.send(()).ok();
            }
        }
        Ok(())
    }

    fn set_speed(&mut self, speed: Speed) -> String {
        let now = self.core.session.clock(Instant::now());
        if let Some(rows) = speed.rows_per_second {
            self.core.session.rate.set(rows, now);
        }
        if let Some(workers) = speed.workers {
            self.core.session.workers = workers;
            self.core.chunks.reduced_readers = None;
            self.workers.resize(workers);
            self.limits.chunk_bytes = chunk_bytes(self.limits.chunks, workers);
        }

        let readers = if self.core.session.workers == 1 { "reader" } else { "readers" };
        let text = match self.core.session.rate.rows_per_second() {
            0 => format!("{} {readers}, no rate limit", self.core.session.workers),
            rows => format!("{} {readers}, at most {rows} rows/s", self.core.session.workers),
        };
        tracing::info!("snapshot speed changed: {text}");
        format!("{text}. This lasts until millstream exits; to keep it, change [snapshot] in the configuration")
    }

    /// Stores a resync request. It is carried out once the stream has been paused and all loads are committed.
    fn request_resync(&mut self, resync: &Resync, kind: Kind) -> Result<Result<String, String>, RunError> {
        if self.shutdown.has_begun() && self.shutdown.switching_since().is_none() {
            return Ok(Err("millstream is stopping; try again after it has stopped".to_owned()));
        }

        let asked = Asking { resync, kind, running: true };
        let known = resync::known(self.core.dispatcher.topology(), &[]);
        let is_doris = matches!(self.core.preparer.config.sink, crate::config::Sink::Doris(_));
        let (requests, mut answer) = match asked.accept(is_doris, &known, self.core.preparer.case) {
            Ok(accepted) => accepted,
            Err(problem) => return Ok(Err(problem)),
        };

        for (table, request) in &requests {
            tracing::info!(%table, truncate = request.truncate || request.discard, "resync requested");
        }
        if requests.iter().any(|(table, _)| self.core.dispatcher.topology().parking(table).is_some()) {
            answer.push_str(" A delayed table may have to wait; `millstream status` shows why.");
        }

        self.core.apply(TableEvent::ResyncRequested(requests))?;
        if let Some(when) = asked.permission() {
            crate::control::recovery::permit_skipping(self.core.store, when)?;
            self.core.inherited.may_skip_binlog = true;
        }
        Ok(Ok(answer))
    }

    fn table_status(&self, name: &QualifiedName, source: &SourceTable) -> Table {
        let topology = self.core.dispatcher.topology();
        let merge = self.core.dispatcher.merge();
        let index = self.core.dispatcher.table_index(name);
        let captured = index.and_then(|index| self.core.dispatcher.table(index));
        let counts =
            index.map(|index| self.core.reporter.counts(&self.core.dispatcher, index, &self.core.session.totals));
        let groups = || captured.into_iter().flat_map(|captured| &captured.groups);

        let mut ranges = [0usize; 3];
        for group in groups() {
            for (_, state) in merge.ranges(group.id).into_iter().flat_map(|ranges| ranges.iter()) {
                let [done, reading, unread] = &mut ranges;
                let count = match state {
                    RangeState::Done(_) => done,
                    RangeState::Unread if !merge.reads_whole(group.id) => unread,
                    RangeState::Reading(_) | RangeState::Unread => reading,
                };
                *count = count.saturating_add(1);
            }
        }

        let is_rebuilt = topology
            .targets_of(source)
            .any(|(_, destination)| destination.rebuild.is_some() || topology.has_overlap(&destination.name));
        let is_swept = topology.targets_of(source).any(|(_, destination)| destination.sweep.is_some());
        let targets =
            || groups().flat_map(|group| &group.targets).filter_map(|index| self.core.dispatcher.target(*index));
        let is_visible = targets().all(|target| self.core.sink.shows_snapshot(target, self.core.dispatcher.delivery()));
        let is_live = groups().all(|g| merge.is_live(g.id)) && !is_rebuilt && is_visible;
        let is_refilled = groups().any(|g| merge.keeps_emitting(g.id)) && !is_rebuilt;
        let state = if topology.request(name).is_any() {
            TableState::Requested
        } else if is_swept {
            TableState::Resync
        } else if is_live {
            TableState::Live
        } else if is_refilled {
            TableState::Resync
        } else {
            TableState::Snapshot
        };

        let reason = targets()
            .find_map(|target| self.core.commits.why_stuck(target))
            .or_else(|| {
                let (.., why) = groups().find_map(|group| self.core.chunks.altered.get(&group.id))?;
                Some(format!("its snapshot is waiting, because the table cannot be read: {why}"))
            })
            .or_else(|| topology.activity(source, |no| Some(&self.core.background.steps.last_failure(no)?.reason)))
            .or_else(|| Some(self.tasks.retrying(&Vec::from_iter(targets().map(|t| Scope::Target(t.no))))?.reason))
            .or_else(|| Some(self.cascades.reader.last_failure(self.core.dispatcher.cascades(), name)?.reason));
        let reason = self
            .catch_up
            .describe(&self.core.dispatcher, &self.core.session.board, name, reason.as_deref())
            .or(reason)
            .or_else(|| topology.summary(name, source, self.core.dispatcher.migrations()));

        Table {
            table: name.to_string(),
            state,
            targets: targets()
                .filter(|t| !topology.is_feed(t.no))
                .map(|t| format!("{} ({})", t.name(), t.mode))
                .collect(),
            ranges,
            snapshot_rows: Some(counts.unwrap_or_default().snapshot_rows),
            reason,
            ..Table::default()
        }
    }

    pub(super) fn table_states(&self) -> Tables {
        let topology = self.core.dispatcher.topology();
        let captured = topology.sources().filter(|(_, source)| source.is_captured());
        let mut tables: Vec<Table> = captured.map(|(name, source)| self.table_status(name, source)).collect();
        tables.extend(uncaptured(topology));
        tables.sort_by(|a, b| a.table.cmp(&b.table));

        Tables {
            era: self.core.era,
            position: self.core.dispatcher.merge().position().map(ToString::to_string),
            durable: self.core.reporter.durable(),
            undecided: self.core.dispatcher.undecided(),
            rows_per_second: Some(self.core.session.rate.rows_per_second()),
            workers: Some(self.core.session.workers),
            left_out: topology.quarantined().iter().map(|q| left_out(&q.target)).collect(),
            tables,
            ..Tables::default()
        }
    }
}
