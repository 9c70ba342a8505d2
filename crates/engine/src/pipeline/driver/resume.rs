//! Resumes quarantined targets. A task examines what Doris has of them, and their table is then parked there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Driver;
use super::uncertain::{Candidate, Content, Verdict};
use crate::checkpoint::MetadataKey;
use crate::checkpoint::resume::{ResumeRequest, Stop};
use crate::control::retry::add_request;
use crate::delivery::{SourceKind, TargetNo};
use crate::error::{RunError, chain};
use crate::pipeline::add_table::TablePreparer;
use crate::pipeline::clock::unix_seconds;
use crate::topology::TableEvent;

const CONCURRENT_TABLES: usize = 4;
/// The first and the longest pause after an examination without a result.
const PAUSES: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(240));

/// The verdicts on the targets of one table.
type Examined = Vec<(Stop, Verdict, Content)>;

#[derive(Default)]
struct Wanted {
    is_manual: bool,
    is_examined: bool,
    /// The last pause, and its end.
    postponed: Option<(Duration, Instant)>,
}

#[derive(Default)]
pub(super) struct Resumer {
    wanted: BTreeMap<TargetNo, Wanted>,
    tasks: JoinSet<Examined>,
    /// Verdicts that wait for the end of the open transaction.
    pub(super) examined: Vec<Examined>,
}

impl Resumer {
    pub(super) fn is_busy(&self) -> bool {
        !self.tasks.is_empty()
    }

    /// Whether a target has yet to get its first verdict. A run with a stop condition waits for that.
    pub(super) fn is_pending(&self) -> bool {
        self.wanted.values().any(|wanted| wanted.postponed.is_none())
    }

    /// Cancel-safe.
    pub(super) async fn next(&mut self) -> Examined {
        // These tasks are never cancelled, and a panic aborts a release build.
        self.tasks.join_next().await.and_then(Result::ok).unwrap_or_default()
    }
}

async fn examine(preparer: Arc<TablePreparer>, kind: SourceKind, candidates: Vec<Candidate>) -> Examined {
    let (binlogs, mut all) = (preparer.binlogs(kind).await, Vec::new());
    for candidate in candidates {
        let found = match (&preparer.client, &binlogs) {
            (None, _) => Ok((Verdict::Never("it is not a Doris table".to_owned()), Content::Intact)),
            (_, Err(why)) => Err(why.clone()),
            (Some(client), Ok(binlogs)) => Box::pin(candidate.examine(client, binlogs)).await.map_err(|e| chain(&e)),
        };
        let (verdict, content) = found.unwrap_or_else(|why| (Verdict::Later(why), Content::Intact));
        all.push((candidate.stop, verdict, content));
    }
    all
}

impl Driver<'_> {
    /// A new process retries every resumable target, because the configuration may have been corrected.
    pub(super) fn resume_at_start(&mut self) -> Result<(), RunError> {
        if !core::mem::replace(&mut self.session.has_retried, true) {
            let topology = self.dispatcher.topology();
            let targets =
                topology.all_resumable().map(|stop| stop.target).filter(|no| topology.resumes_at_start(*no)).collect();
            add_request(self.store, ResumeRequest { targets, ..ResumeRequest::default() })?;
        }
        self.read_resume_request()
    }

    pub(super) fn read_resume_request(&mut self) -> Result<(), RunError> {
        let request: ResumeRequest = self.store.metadata(MetadataKey::Resume)?.unwrap_or_default();
        self.catch_up.retry(request.max_delay);
        for no in request.targets {
            let wanted = self.resumer.wanted.entry(no).or_default();
            (wanted.is_manual, wanted.postponed) = (request.is_manual, None);
        }
        self.examine_quarantined(Instant::now())
    }

    /// Forgets the requests of targets that are no longer resumable.
    fn prune_requests(&mut self) -> Result<(), RunError> {
        let (wanted, topology) = (&mut self.resumer.wanted, self.dispatcher.topology());
        if wanted.extract_if(.., |no, _| topology.resumable(*no).is_none()).count() == 0 {
            return Ok(());
        }
        self.background.detached_in.retain(|no, _| topology.resumable(*no).is_some());
        let mut stored: ResumeRequest = self.store.metadata(MetadataKey::Resume)?.unwrap_or_default();
        stored.targets.retain(|no| wanted.contains_key(no));
        Ok(if stored.targets.is_empty() {
            self.store.clear_metadata(MetadataKey::Resume)
        } else {
            self.store.set_metadata(MetadataKey::Resume, &stored)
        }?)
    }

    /// Starts to examine the targets that are due.
    pub(super) fn examine_quarantined(&mut self, now: Instant) -> Result<(), RunError> {
        self.prune_requests()?;
        let (topology, delivery, Resumer { wanted, tasks, .. }) =
            (self.dispatcher.topology(), self.dispatcher.delivery(), &mut self.resumer);
        // A table has one schema, so its targets must apply a statement together.
        for stop in topology.due_replays(unix_seconds()) {
            for sibling in topology.resumable_of(topology.source_of(stop.target)?) {
                wanted.entry(sibling.target).or_default();
            }
        }
        let due = wanted.iter().filter(|(_, it)| !it.is_examined && it.postponed.is_none_or(|(_, until)| now >= until));
        for table in BTreeSet::from_iter(due.filter_map(|(no, _)| topology.source_of(*no).ok())) {
            // The examination aborts open loads, which other shards may share, and it must see the last reply.
            let is_loading = |stop: &Stop| {
                self.background
                    .detached_in
                    .get(&stop.target)
                    .is_some_and(|epoch| delivery.is_loading_since(stop.target, *epoch))
                    || self.sink.doris().is_some_and(|doris| doris.has_requests_of(stop.target, delivery))
            };
            if self.ending || tasks.len() >= CONCURRENT_TABLES || topology.resumable_of(table).any(is_loading) {
                continue;
            }
            let (emptied, mut candidates) = (&topology.source(table)?.notes.emptied_at, Vec::new());
            for stop @ &Stop { target, .. } in topology.resumable_of(table) {
                let Some(wanted) = wanted.get_mut(&target).filter(|wanted| !wanted.is_examined) else { continue };
                wanted.is_examined = true;
                candidates.push(Candidate {
                    stop: stop.clone(),
                    destination: topology.destination(target)?.clone(),
                    sequences: (
                        self.store.last_sequence(target)?,
                        emptied.iter().find(|(no, _)| *no == target).map(|(_, at)| *at),
                    ),
                    may_rebuild: !wanted.is_manual && topology.is_rebuilt_automatically(target),
                });
            }
            tasks.spawn(examine(Arc::clone(&self.preparer), self.dispatcher.merge().judged().kind(), candidates));
        }
        Ok(())
    }

    /// Acts on the verdicts, between transactions.
    pub(super) fn resume_examined(&mut self) -> Result<(), RunError> {
        if self.resumer.examined.is_empty() || self.dispatcher.is_inside() || self.dispatcher.is_held() || self.ending {
            return Ok(());
        }
        let mut all = Vec::from_iter(self.resumer.examined.drain(..).flatten());
        // A target that cannot resume may have its table reloaded, unless a sibling has resumed.
        all.sort_by_key(|(_, verdict, _)| matches!(verdict, Verdict::Never(_)));
        for (Stop { target: no, point, .. }, verdict, content) in all {
            self.lifecycle().settle_output()?;
            let (topology, Some(wanted)) = (self.dispatcher.topology(), self.resumer.wanted.get_mut(&no)) else {
                continue;
            };
            wanted.is_examined = false;
            if topology.resumable(no).is_none_or(|stop| stop.point != point) {
                continue;
            }
            let table = &topology.destination(no)?.name;
            match verdict {
                Verdict::Resume(_)
                    if !self
                        .dispatcher
                        .served(topology.source_of(no)?)
                        .is_none_or(|it| self.dispatcher.may_park(it)) =>
                {
                    let why = "another target of its table is in an atomic database".to_owned();
                    self.lifecycle().apply(TableEvent::CannotResume(no, why))?;
                }
                Verdict::Resume(state) => {
                    tracing::info!(%table, "resuming a quarantined target from the binlog");
                    if content == Content::Emptied {
                        self.lifecycle().apply(TableEvent::CascadesMissed(no))?;
                    }
                    self.lifecycle().resume(no, state)?;
                }
                Verdict::Later(reason) => {
                    tracing::warn!(%table, reason, "this target cannot resume yet; retrying later");
                    let pause = wanted.postponed.map_or(PAUSES.0, |(last, _)| last.saturating_mul(2).min(PAUSES.1));
                    wanted.postponed = Instant::now().checked_add(pause).map(|until| (pause, until));
                }
                Verdict::Never(why) => self.lifecycle().apply(TableEvent::CannotResume(no, why))?,
            }
        }
        self.prune_requests()
    }
}
