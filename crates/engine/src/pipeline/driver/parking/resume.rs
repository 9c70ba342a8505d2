//! Resumes quarantined targets. A task examines what Doris has of them, and their table is then parked there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::Backoff;
use tokio::time::Instant;

use super::catch_up::CatchUp;
use crate::pipeline::driver::Core;

use super::uncertain::{Candidate, Content, Verdict};
use crate::checkpoint::MetadataKey;
use crate::checkpoint::resume::{ResumeRequest, Stop};
use crate::clock::unix_seconds;
use crate::control::retry::add_request;
use crate::delivery::{SourceKind, TargetNo};
use crate::dispatch::Role;
use crate::error::{RunError, chain};
use crate::pipeline::tables::add_table::TablePreparer;
use crate::tasks::{Spec, Tasks};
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
    /// The pauses so far, and the end of the last one.
    postponed: Option<(Backoff, Instant)>,
    /// Why the last examination had no result.
    obstacle: Option<String>,
}

#[derive(Default)]
pub(in crate::pipeline::driver) struct Resumer {
    wanted: BTreeMap<TargetNo, Wanted>,
    pub(in crate::pipeline::driver) tasks: Tasks<Examined>,
    /// Verdicts that wait for the end of the open transaction.
    pub(in crate::pipeline::driver) examined: Vec<Examined>,
}

impl Resumer {
    /// Whether a target has yet to get its first verdict. A run with a stop condition waits for that.
    pub(in crate::pipeline::driver) fn is_pending(&self) -> bool {
        self.wanted.values().any(|wanted| wanted.postponed.is_none())
    }

    /// Explains the wait of a target that is due to resume, but cannot yet.
    pub(in crate::pipeline::driver) fn explain_wait(&self, no: TargetNo) -> Option<String> {
        let obstacle = self.wanted.get(&no)?.obstacle.as_ref()?;
        Some(format!("The target cannot resume yet, and millstream keeps trying: {}.", obstacle.trim_end_matches('.')))
    }

    /// A new process retries every resumable target, because the configuration may have been corrected.
    pub(in crate::pipeline::driver) fn resume_at_start(
        &mut self,
        run: &mut Core<'_>,
        catch_up: &mut CatchUp,
        is_new_process: bool,
    ) -> Result<(), RunError> {
        if is_new_process {
            let topology = run.dispatcher.topology();
            let targets =
                topology.all_resumable().map(|stop| stop.target).filter(|no| topology.resumes_at_start(*no)).collect();
            add_request(run.store, ResumeRequest { targets, ..ResumeRequest::default() })?;
        }
        let is_ending = false;
        self.read_resume_request(run, catch_up, is_ending)
    }

    pub(in crate::pipeline::driver) fn read_resume_request(
        &mut self,
        run: &mut Core<'_>,
        catch_up: &mut CatchUp,
        ending: bool,
    ) -> Result<(), RunError> {
        let request: ResumeRequest = run.store.metadata(MetadataKey::Resume)?.unwrap_or_default();
        catch_up.retry(request.max_delay);

        for no in request.targets {
            let wanted = self.wanted.entry(no).or_default();
            wanted.is_manual = request.is_manual;
            wanted.postponed = None;
        }
        self.examine_quarantined(run, ending, Instant::now())
    }

    /// Forgets the requests of targets that are no longer resumable.
    fn prune_requests(&mut self, run: &mut Core<'_>) -> Result<(), RunError> {
        let wanted = &mut self.wanted;
        let topology = run.dispatcher.topology();
        if wanted.extract_if(.., |no, _| topology.resumable(*no).is_none()).count() == 0 {
            return Ok(());
        }

        run.background.detached_in.retain(|no, _| topology.resumable(*no).is_some());
        let mut stored: ResumeRequest = run.store.metadata(MetadataKey::Resume)?.unwrap_or_default();
        stored.targets.retain(|no| wanted.contains_key(no));
        if stored.targets.is_empty() {
            run.store.clear_metadata(MetadataKey::Resume)?;
        } else {
            run.store.set_metadata(MetadataKey::Resume, &stored)?;
        }
        Ok(())
    }

    /// Starts to examine the targets that are due.
    pub(in crate::pipeline::driver) fn examine_quarantined(
        &mut self,
        run: &mut Core<'_>,
        ending: bool,
        now: Instant,
    ) -> Result<(), RunError> {
        self.prune_requests(run)?;
        let topology = run.dispatcher.topology();
        let delivery = run.dispatcher.delivery();
        let has_two_phases = run.sink.doris().is_some_and(|doris| doris.uses_two_phase_commit());
        let Self { wanted, tasks, .. } = self;

        // A table has one schema, so its targets must apply a statement together.
        for stop in topology.due_replays(unix_seconds()) {
            for sibling in topology.resumable_of(topology.source_of(stop.target)?) {
                wanted.entry(sibling.target).or_default();
            }
        }

        let due = wanted.iter().filter(|(no, it)| {
            !topology.awaits_turn(**no)
                && !it.is_examined
                && it.postponed.as_ref().is_none_or(|(_, until)| now >= *until)
        });
        for table in BTreeSet::from_iter(due.filter_map(|(no, _)| topology.source_of(*no).ok())) {
            // The examination aborts open loads, which other shards may share, and it must see the last reply.
            let is_loading = |stop: &Stop| {
                run.background
                    .detached_in
                    .get(&stop.target)
                    .is_some_and(|epoch| delivery.is_loading_since(stop.target, *epoch))
                    || run.sink.doris().is_some_and(|doris| doris.has_requests_of(stop.target, delivery))
            };
            if ending || tasks.len() >= CONCURRENT_TABLES || topology.resumable_of(table).any(is_loading) {
                continue;
            }

            let notes = &topology.source(table)?.notes;
            let mut candidates = Vec::new();
            for stop @ &Stop { target, .. } in topology.resumable_of(table) {
                let Some(wanted) = wanted.get_mut(&target).filter(|wanted| !wanted.is_examined) else { continue };
                wanted.is_examined = true;
                candidates.push(Candidate {
                    stop: stop.clone(),
                    destination: topology.destination(target)?.clone(),
                    last_sequence: run.store.last_sequence(target)?,
                    emptied_at: notes.emptied_at(target),
                    may_rebuild: !wanted.is_manual && topology.is_rebuilt_automatically(target),
                    kind: topology.kind(target)?,
                    is_one_phase: !(has_two_phases && topology.kind(target)?.is_mirror()),
                });
            }

            let spec = Spec::optional("Doris to show which of its loads have arrived").for_tables([table]);
            tasks
                .spawn(spec, examine(Arc::clone(&run.preparer), run.dispatcher.merge().processed().kind(), candidates));
        }
        Ok(())
    }

    /// Acts on the verdicts, between transactions.
    pub(in crate::pipeline::driver) fn resume_examined(
        &mut self,
        run: &mut Core<'_>,
        ending: bool,
    ) -> Result<(), RunError> {
        if self.examined.is_empty() || run.dispatcher.is_inside() || run.dispatcher.statement_awaits_commits() || ending
        {
            return Ok(());
        }

        let mut all = Vec::from_iter(self.examined.drain(..).flatten());
        // A target that cannot resume may have its table reloaded, unless a sibling has resumed.
        all.sort_by_key(|(_, verdict, _)| matches!(verdict, Verdict::Never(_)));

        run.background.giving_way.clear();

        for (stop, mut verdict, content) in all {
            let no = stop.target;
            run.settle_output()?;
            let is_current = run.dispatcher.topology().resumable(no).is_some_and(|it| it.point == stop.point);
            if is_current && matches!(verdict, Verdict::Resume(_)) && run.dispatcher.topology().needs_turn(no) {
                match self.take_turn(run, no)? {
                    Turn::Taken => {}
                    Turn::Soon => {
                        self.examined.push(vec![(stop, verdict, content)]);
                        continue;
                    }
                    Turn::NotNow => verdict = Verdict::Later("another target of its table is busy".to_owned()),
                }
            }

            let topology = run.dispatcher.topology();
            let Some(wanted) = self.wanted.get_mut(&no) else { continue };
            wanted.is_examined = false;
            wanted.obstacle = None;
            if !is_current {
                continue;
            }

            let table = &topology.destination(no)?.name;
            match verdict {
                Verdict::Resume(_)
                    if !run
                        .dispatcher
                        .table_index(topology.source_of(no)?)
                        .is_none_or(|it| run.dispatcher.may_park(it)) =>
                {
                    let why = "another target of its table is in an atomic database".to_owned();
                    run.apply(TableEvent::CannotResume(no, why))?;
                }
                Verdict::Resume(state) => {
                    tracing::info!(%table, "resuming a quarantined target from the binlog");
                    if matches!(content, Content::Emptied | Content::Uncertain) {
                        run.apply(TableEvent::CascadesMissed(no))?;
                    }
                    run.resume(no, state)?;
                }
                Verdict::Later(reason) => {
                    tracing::warn!(%table, reason, "this target cannot resume yet; retrying later");
                    let mut backoff =
                        wanted.postponed.take().map_or(Backoff::new(PAUSES.0, PAUSES.1), |(backoff, _)| backoff);
                    let pause = backoff.next_exact();
                    wanted.postponed = Instant::now().checked_add(pause).map(|until| (backoff, until));
                    wanted.obstacle = Some(reason);
                }
                Verdict::Never(why) => run.apply(TableEvent::CannotResume(no, why))?,
            }
        }

        self.prune_requests(run)
    }

    /// Gives a table the schema with which this target resumes, once its running targets are parked and committed.
    fn take_turn(&mut self, run: &mut Core<'_>, no: TargetNo) -> Result<Turn, RunError> {
        let topology = run.dispatcher.topology();
        let name = topology.source_of(no)?.clone();
        if topology.awaits_turn(no) || !topology.may_pause(&name) {
            return Ok(Turn::NotNow);
        }

        let mut paused = BTreeSet::new();
        if let Some(table) = run.dispatcher.table_index(&name) {
            if !run.dispatcher.may_park(table) || !run.chunks.full_scans_of(&run.dispatcher, table).is_empty() {
                return Ok(Turn::NotNow);
            }
            if run.dispatcher.role(table) != Some(Role::Waiting) {
                run.park(&[table].into(), Some("one of its targets resumes"))?;
            }
            if run.dispatcher.awaits_checkpoint(table) {
                run.background.giving_way.insert(name);
                return Ok(Turn::Soon);
            }
            paused.extend(run.dispatcher.numbers_of(table));
        }

        for no in &paused {
            self.wanted.entry(*no).or_default();
        }
        add_request(run.store, ResumeRequest { targets: paused, ..ResumeRequest::default() })?;

        let (table, notes) = run.store.table(&name.database, &name.table)?;
        run.apply(TableEvent::TakesTurn(no, Box::new(notes.schema_version(table))))?;
        Ok(Turn::Taken)
    }
}

enum Turn {
    Taken,
    /// The table's running targets have loads that are not committed yet.
    Soon,
    NotNow,
}

async fn examine(preparer: Arc<TablePreparer>, kind: SourceKind, candidates: Vec<Candidate>) -> Examined {
    let binlogs = preparer.binlogs(kind).await;
    let mut all = Vec::new();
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
