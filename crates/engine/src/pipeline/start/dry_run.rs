//! Implements `millstream check`: the preflight checks, then the steps of a start on an in-memory copy of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::instrument::WithSubscriber as _;
use tracing::subscriber::NoSubscriber;

use super::continuity::{self, Candidate, Stored};
use super::executor::Executor;
use super::identify::Known;
use super::layout::{Layout, patience};
use super::offset::Offset;
use super::persist::store_tables;
use super::rebuild::rebuild_all;
use super::rehearsal::Rehearsal;
use super::survey::Survey;
use super::{gap, parking, reshape, swaps};
use crate::checkpoint::{MemoryBackend, MetadataKey, RebuildWhen, SourceState, Store, StoredState};
use crate::config::{Config, Shaping, SnapshotMode};
use crate::delivery::TargetOffset;
use crate::error::RunError;
use crate::mutants::Rules;
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::planner::StartMode;
use crate::planner::prediction::{Predictions, Trace};
use crate::preflight::{self, Checked, Refused};
use crate::reason::StopReason;
use crate::schema::hidden;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::watermark::dialect_facts;
use crate::source::failover::Hosts;
use crate::source::identity::{self, Unfit, unavailable, unread};
use crate::source::upstream::Upstream;

/// Reports what a run would do. It checks the servers' settings and privileges, and the state against the routes and
/// the source's binlog.
///
/// # Errors
/// The problems that would prevent a run from starting.
#[allow(clippy::manual_async_fn, reason = "rustc compiles an unused `pub async fn` too, as in the unit tests")]
pub fn check(config: &Config) -> impl Future<Output = Result<Checked, Refused>> {
    async move {
        let (mut checked, store) = Box::pin(preflight::check_with_state(config)).await?;
        if let Some(store) = store {
            // The steps log what they do, and none of that really happens.
            let result = Box::pin(dry_run(config, store, &mut checked)).with_subscriber(NoSubscriber::new()).await;
            result.map_err(|e| Refused::by(e.to_string()))?;
        } else if *config.shaping() != Shaping::default() {
            let line =
                "restart  the running process did not say which tables a restart reads again; check after stopping it";
            checked.prepend(vec![line.to_owned()]);
        }

        checked.describe_targets();
        Ok(checked)
    }
}

async fn dry_run(config: &Config, store: Store<MemoryBackend>, checked: &mut Checked) -> Result<(), RunError> {
    let config = &checked.defaults.apply(config);

    // A running process has checked the binlog itself, and has moved on since it sent its state.
    let hosts = Hosts::new(&config.source);
    let checks_binlog = !checked.is_running;
    let mut run = DryRun { config, store, hosts, checks_binlog, went_back: Vec::new(), trace: Trace::default() };

    while let Some(state) = run.store.read()?.filter(|state| state.source.is_some()) {
        match Box::pin(run.attempt(state, &mut checked.predictions)).await {
            Ok(true) => {
                let line = |table| {
                    format!(
                        "gap      {table} was restored, replaced or truncated in Doris, and needs a resync unless it is complete"
                    )
                };
                checked.prepend(run.went_back.iter().map(line).collect());
                return Ok(());
            }
            Err(error) if !gap::skip_on_request(config, &error, &mut run.store)? => return Err(error),
            Ok(false) | Err(_) => {}
        }
    }

    let (mut control, connect) = run.hosts.connect_to_newest(config.has_start_offset()).await?;
    let facts = identity::source_facts(&mut control, |_| None).await?;
    if config.snapshot.mode == SnapshotMode::Never && checks_binlog {
        identity::first_position(config, &config.source.start, &connect, &facts).await?;
        identity::check_xa(&mut control).await?;
    }
    control.close().await;
    Ok(())
}

/// A start of a pipeline that has run before, without the steps that write to Doris or to files.
struct DryRun<'c> {
    config: &'c Config,
    store: Store<MemoryBackend>,
    hosts: Hosts,
    checks_binlog: bool,
    went_back: Vec<QualifiedName>,
    trace: Trace,
}

impl DryRun<'_> {
    /// Returns `false` if the state has changed so that the start must be repeated.
    async fn attempt(&mut self, state: StoredState, predictions: &mut Predictions) -> Result<bool, RunError> {
        let skips_binlog = self.store.metadata(MetadataKey::Rebuild)? == Some(RebuildWhen::Always);
        let mut known = self.identify(state, skips_binlog).await?;
        if !reshape::cancel_outdated_requests(&known, &mut self.store)?.is_empty() {
            known.control.close().await;
            return Ok(false);
        }

        let mut layout = self.lay_out(&mut known).await?;

        let is_ready = if known.past != StartMode::Kept {
            true
        } else if skips_binlog {
            rebuild_all(&mut known, &mut layout, &mut self.store).await?;
            false
        } else {
            self.check_binlog(&mut known, &mut layout).await?
                && !gap::request_each(layout.executor.topology(), layout.era, &mut self.store)?
        };

        self.checks_binlog = false;
        if is_ready {
            Box::pin(self.start(&mut known, layout, predictions)).await?;
        }
        known.control.close().await;
        Ok(is_ready)
    }

    async fn identify(&mut self, state: StoredState, skips_binlog: bool) -> Result<Known, RunError> {
        let config = self.config.clone();
        let has_start_offset = false;
        let (mut control, connect) = self.hosts.connect_to_newest(has_start_offset).await?;
        let past = |case| StartMode::of(&config, Some(&state), case);
        let kind = |case| (past(case) == StartMode::Kept && !skips_binlog).then(|| state.stream.passed.kind());
        let facts = identity::source_facts(&mut control, kind).await?;
        let past = past(facts.case);
        let fence = facts.end.clone();

        let upstream = Upstream::read(&mut control).await.map_err(unavailable)?;
        let doris = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))?.map(Arc::new);
        Ok(Known { control, connect, facts, upstream, fence, partial_row_images: false, past, state, doris, config })
    }

    /// Plans the tables and targets. The last epoch is assumed to commit.
    async fn lay_out(
        &mut self,
        Known { control, facts, state, doris, past, .. }: &mut Known,
    ) -> Result<Layout, RunError> {
        let Self { config, store, trace, went_back, checks_binlog, .. } = self;
        let pending = store.pending_changes()?;
        let mut executor = Executor::restore(config, facts.case, Rules::NONE_BROKEN, state, &pending);
        let patience = &patience(config, state, *past);
        if let Some(client) = doris {
            swaps::complete(client, patience, &mut executor).await?;
            reshape::restart_layout_copies(config, facts.case, store, &mut executor)?;
        }

        if executor.persist(store)? {
            *state = store.read()?.unwrap_or_else(|| state.clone());
        }

        for (name, source) in executor.topology().sources() {
            for (_, target) in executor.topology().targets_of(source) {
                trace.stored.entry((target.name.clone(), name.clone())).or_insert_with(|| target.is_quarantined());
            }
        }

        let survey = Survey::new(config, control, facts, store, state, *past, executor.topology()).await?;
        let removal = survey.unroute(&mut executor)?;
        survey.stop_unfit(&mut executor)?;
        if let Some(client) = doris {
            survey.stop_changed(config, client, patience, state, &|_| false, &mut executor, None).await?;
            // A running process may have replaced a table since it sent its state.
            if *checks_binlog && *past == StartMode::Kept {
                went_back.extend(Box::pin(super::versions::check(client, store, &mut executor, &|_| false)).await?);
            }
        }
        executor.persist(store)?;

        let served =
            state.targets.iter().filter(|t| survey.continued.contains(&t.target) && !executor.is_out(t.target));
        let recovered = served.map(|t| (t.target, t.state.clone())).collect();

        Ok(Layout {
            era: state.era,
            marks: None,
            claims: None,
            survey,
            executor,
            removal,
            recovered,
            unfit: Vec::new(),
            last_loads: Default::default(),
            unanswered: Default::default(),
        })
    }

    /// Returns whether the stream continues, rather than skipping the binlog because of `source.on_purged`.
    async fn check_binlog(&mut self, known: &mut Known, layout: &mut Layout) -> Result<bool, RunError> {
        let Self { config, store, hosts, checks_binlog, .. } = self;
        let Known { control, connect, facts, state, .. } = known;

        let mut places = layout.recovered.clone();
        let begin = parking::begin(state, &mut places, &mut layout.executor, store)?;
        let stored = Stored::read(store, state, &begin, &places)?;

        if !*checks_binlog {
            // This needs no dump, which would disturb a running process.
            if stored.positions.source.server_uuid == facts.server_uuid {
                parking::stop_purged(config, facts, &stored, &mut layout.executor)?;
            }
            layout.executor.persist(store)?;
            return Ok(true);
        }

        let error = match continuity::check(&mut Candidate { control, connect, facts, config }, &stored).await? {
            Ok(continuity::Continuation::Same(_)) => {
                parking::stop_purged(config, facts, &stored, &mut layout.executor)?;
                layout.executor.persist(store)?;
                return Ok(true);
            }
            Ok(_) => return Ok(true),
            Err(unfit) if hosts.are_several() => match Box::pin(purge_without_way_around(config, hosts, &stored)).await
            {
                // A run selects a suitable host.
                None => return Ok(true),
                Some(purge) if matches!(unfit, Unfit::Behind(_)) => return Err(purge),
                Some(purge) => purge,
            },
            Err(Unfit::Other(e)) if e.reason() == Some(StopReason::LogPurged) => e,
            Err(Unfit::Behind(e) | Unfit::Other(e)) => return Err(e),
        };

        if gap::stop_late_targets(config, facts, &state.stream, &stored.positions, &mut layout.executor)?.is_some() {
            layout.executor.persist(store)?;
            return Ok(true);
        }
        if gap::skip_automatically(config, control, facts, &state.stream, &stored.positions, store).await? {
            Ok(false)
        } else {
            Err(error)
        }
    }

    /// Applies the plan and the stored requests to the topology, and reads the predictions from it.
    async fn start(
        &mut self,
        known: &mut Known,
        mut layout: Layout,
        predictions: &mut Predictions,
    ) -> Result<(), RunError> {
        let Self { config, store, trace, .. } = self;
        let Known { control, facts, state, past, .. } = &mut *known;

        for (table, targets) in layout.survey.reshaped(config, store)? {
            for target in targets {
                let columns = predictions.columns_mut(&QualifiedName::of(&table.schema), &target.name);
                columns.dropped = target.dropped();
                columns.exposed = target.unmasked;
                if let Some(Ok(plan)) = target.plan {
                    trace.reshaped.insert(target.no, format!("{} (changed: {})", plan.action, plan.changed));
                }
            }
        }

        let new = layout.survey.new_targets().map(|target| target.target).collect();
        let begin = if *past == StartMode::Kept {
            parking::begin(state, &mut layout.recovered, &mut layout.executor, store)?
        } else {
            facts.now()
        };
        let source = SourceState::followed(None, &facts.server_uuid, &facts.end);
        let xa = Default::default();
        let history = Default::default();
        let stream = TargetOffset::boundary(begin.clone());
        store_tables(config, *past, &mut layout, &Offset { begin, source, xa, history }, store, || ())?;

        let Layout { era, survey: Survey { plan, pending, .. }, mut executor, recovered, .. } = layout;
        trace.requested.extend(pending.requests.keys().cloned());
        if *past == StartMode::Dropped {
            executor.apply(plan.resync_begun(&pending))?;
            executor.persist(store)?;
        }

        let topology = executor.into_topology();
        let mut returned = Vec::new();
        let appeared = BTreeSet::from_iter(plan.appeared.iter().cloned());
        for renewal in &pending.detached {
            let name = renewal.name.clone();
            let is_known = topology.find(&name).is_some();
            if !is_known && !appeared.contains(&name) {
                continue;
            }
            for target in &renewal.targets {
                trace.stored.entry((target.clone(), name.clone())).or_insert(true);
            }
            if !is_known {
                returned.push(name);
            }
        }

        let preparer = TablePreparer {
            dialect: ChunkReadMode::choose(&dialect_facts(control, facts.kind).await.map_err(unread)?),
            omits_generated: hidden::omits_generated(control.version()),
            volatile: BTreeMap::new(),
            config: config.clone(),
            client: known.doris.clone(),
            claims: None,
            connect: known.connect.clone(),
            server_uuid: known.facts.server_uuid.clone(),
            case: plan.case,
            released: pending.released.clone(),
        };

        let lineage = &pending.lineage;
        let originals = &plan.originals;
        let new_targets = &*predictions;
        let end = known.fence.clone();
        let rehearsal =
            Rehearsal { topology, trace, store, preparer, lineage, originals, new_targets, era, stream, end };
        let topology = rehearsal.run(recovered, new, returned).await?;
        predictions.add_stored(&plan, trace, &topology);
        Ok(())
    }
}

/// The error of a host that has purged needed binlogs, if each other host has done so too, or is behind and no replica.
async fn purge_without_way_around(config: &Config, hosts: &mut Hosts, stored: &Stored) -> Option<RunError> {
    let mut purge = None;
    for _ in config.source.addresses() {
        hosts.next();
        let (mut control, connect) = hosts.connect().await.ok()?;
        let kind = stored.positions.stream.passed.kind();
        let facts = &mut identity::source_facts(&mut control, |_| Some(kind)).await.ok()?;
        let candidate = &mut Candidate { control: &mut control, connect: &connect, facts, config };
        let checked = continuity::check(candidate, stored).await;
        let upstream = Upstream::read(&mut control).await;
        control.close().await;

        match checked.ok()? {
            Err(Unfit::Other(e)) if e.reason() == Some(StopReason::LogPurged) => purge = Some(e),
            Err(Unfit::Behind(_)) if upstream.ok()?.standalone_channels() == Some(0) => {}
            _ => return None,
        }
    }
    purge
}
