//! Builds the main loop and its components.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_wire::LargePackets;
use tokio::sync::watch;

use crate::pipeline::start::bounds::check_bounds;
use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::pipeline::start::offset::Offset;
use crate::pipeline::start::survey::Survey;
use crate::pipeline::start::{RetryState, lines};
use crate::planner::StartPlan;
use crate::source::identity::{SourceFacts, prints_plain_doubles, unavailable, unread};

use crate::checkpoint::{Backend, Store, StoredState, StoredTarget};
use crate::config::{self, Config, NameCase, SnapshotMode, TablePatterns, Until};
use crate::delivery::{Delivery, SourceKind, TargetNo, TargetOffset};
use crate::dispatch::HistoryTracker;
use crate::dispatch::xa_buffer::XaBuffer;
use crate::dispatch::{Carried, Dispatcher, Wanted, Xa};
use crate::error::{RESYNC_HINT, RunError};
use crate::failpoint::Hooks;
use crate::key::Collations;
use crate::key::weight_cache::Weights;
use crate::merge::{Merge, RecentXaDecisions, XaTracker};
use crate::pipeline::RunOptions;
use crate::pipeline::add_table::TablePreparer;
use crate::pipeline::driver::{Driver, Inherited, Limits, Parts, StopCondition, chunk_bytes, stream_decoder};
use crate::pipeline::session::RunContext;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink::batcher::Batcher;
use crate::sink::doris::takeover::Marks;
use crate::sink::{self, CommitStrategy, DorisSink, JsonlSink, Sink};
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::pool::Workers;
use crate::snapshot::reader;
use crate::snapshot::watermark::{WatermarkReader, dialect_facts, logs_xa_late, prepared_xa};
use crate::snapshot::weights::WeightFetcher;
use crate::snapshot::xa_recover::{XaPoller, logs_prepare};
use crate::source::StreamPlan;
use crate::source::failover::FAILOVER_AFTER;
use crate::source::monitor::Monitor;
use crate::topology::TableEvent;

/// Makes the loop of what the start has found and written down.
pub(crate) async fn build<'r, B: Backend>(
    known: Known,
    (layout, new): (Layout, BTreeSet<TargetNo>),
    offset: Offset,
    (store, options, stop): (&'r mut Store<B>, &RunOptions, watch::Receiver<bool>),
    session: &'r mut RunContext,
    carried: &mut RetryState,
) -> Result<Driver<'r, B>, RunError> {
    let Known { mut control, connect, facts, upstream, fence, parts_are_logged, state, doris, config, .. } = known;
    let Layout { era, marks, claims, survey: Survey { plan, pending, .. }, executor, recovered, .. } = layout;
    let (StartPlan { tables, appeared, vanished, routing, .. }, topology) = (plan, executor.into_topology());
    let targets: Vec<StoredTarget> =
        routing.targets.into_iter().filter(|t| recovered.contains_key(&t.target)).collect();
    let Offset { begin, source, xa: xa_place, history } = offset;
    let (config, hosts) = (&config, &mut carried.hosts);
    let stream = TargetOffset::boundary(begin.clone());
    let history = HistoryTracker::new(history, &begin);
    let dialect = ChunkReadMode::choose(&dialect_facts(&mut control, facts.kind).await.map_err(unread)?);
    let fencing = options.fence(WatermarkReader::new(dialect, facts.kind));
    let goal = goal_of(config, options, &mut carried.goal, &facts)?;
    if matches!(goal, StopCondition::Position(_)) && !hosts.is_first_server(&facts.server_uuid) {
        return Err(StopReason::StartPosition.stopped(format!(
            "the source is now {hosts}, where the file and offset in --until are not valid. Use a GTID set instead"
        )));
    }
    let collations = Collations::read(&mut control, tables.iter().map(|t| &*t.schema)).await.map_err(unavailable)?;
    let is_kept = |t: &&StoredTarget| !topology.request(&QualifiedName::from(&t.source)).refill;
    check_bounds(
        &mut control,
        &tables,
        &targets.iter().filter(is_kept).cloned().collect::<Vec<_>>(),
        &recovered,
        &collations,
    )
    .await?;
    let xa = XaTracker::new(xa_place.clone(), fence, logs_prepare(control.version()));
    let mut start_fence = source.fence();
    let mut listed = BTreeSet::new();
    if !fencing.dialect.covers_xa() {
        listed = prepared_xa(&mut control).await.map_err(unread)?;
        if !listed.is_empty() {
            start_fence = Some(reader::high_watermark(&mut control).await.map_err(unread)?);
        }
    }
    let plain_doubles = prints_plain_doubles(&mut control).await.map_err(unavailable)?;
    let logs_xa_late = logs_xa_late(control.version());
    let scope = crate::cascades::Scope::new(config, facts.case, store.follows_cascades()?);
    let names =
        tables.iter().map(|t| QualifiedName::of(&t.schema)).chain(appeared.iter().map(QualifiedName::from)).collect();
    let cascades = crate::pipeline::driver::cascades::start(
        &mut control,
        store.suspects()?,
        (scope, names),
        state.record.is_some(),
    )
    .await?;
    control.close().await;

    let mut last_epoch = state.record.as_ref().map_or(0, |r| r.epoch);
    if let (config::Sink::Doris(config::Doris { atomic: Some(database), .. }), Some(client)) = (&config.sink, &doris) {
        // One that is shown already would count as moved.
        let shown = client.shown_epoch(database, state.pipeline).await;
        let shown = shown.map_err(sink::unanswered)?;
        last_epoch = last_epoch.max(shown.unwrap_or(0));
    }
    let epoch = last_epoch.saturating_add(1);
    let flush_bytes = usize::try_from(config.sink.flush().bytes).unwrap_or(usize::MAX);
    let mut outputs = Batcher::new(state.pipeline, era, flush_bytes, config.state_dir.clone());
    let mut merge = Merge::new(begin.clone(), start_fence, options.rules());
    if !fencing.dialect.covers_xa() {
        merge.lw_lacks_xa();
    }
    let wanted = Box::new(Patterns { patterns: config.source.tables.clone(), case: facts.case });
    let delivery = Delivery::new(era, epoch);
    let limits =
        Limits { failover_after: hosts.are_several().then_some(FAILOVER_AFTER), ..limits(config, session.workers) };
    outputs.set_room(limits.output);
    outputs.set_log_values(config.operation().log_values);
    let weights = Weights::new(limits.weights);
    let room = XaBuffer::new(&config.state_dir, limits.xa).map_err(|e| {
        StopReason::StateDirectory.stopped(format!("{} cannot be read: {e}", config.state_dir.display()))
    })?;
    let decided = RecentXaDecisions::new(!fencing.dialect.covers_xa(), &listed, &xa_place);
    let xa = Xa::new(xa, room, begin, xa_place, decided);
    let mut dispatcher =
        Dispatcher::new(stream_decoder(), topology, merge, delivery, outputs, xa, stream, wanted, facts.case, weights);
    let mut report = core::mem::take(&mut carried.total);
    if let config::Sink::Doris(doris) = &config.sink {
        report.delivery = Some(doris.delivery.describe());
    }
    dispatcher.carry(Carried {
        report,
        barrier: session.barrier.clone(),
        rules: config.table_rules.clone(),
        writes_lines: matches!(config.sink, config::Sink::Jsonl(_)),
        plain_doubles,
        xa_is_logged_late: logs_xa_late,
        history,
    });
    dispatcher.remember(&pending.migrations);
    *dispatcher.cascades_mut() = cascades;
    let client = doris.clone();
    if let Some(client) = &client {
        // Whatever removes the rows of a shard waits for the last load of its table, and knows only those of this run.
        let shards: BTreeMap<_, _> =
            state.targets.iter().filter(|t| pending.shard(t).is_some()).map(|t| (t.target, &t.sink.0)).collect();
        let loads = state.record.iter().flat_map(|record| &record.loads);
        let loads: BTreeSet<_> = loads.filter_map(|load| Some((*shards.get(&load.id.target)?, &load.label))).collect();
        let labels = loads.into_iter().filter_map(|(database, label)| Some((database.clone(), label.parse().ok()?)));
        sink::wait_published(client, labels.collect::<Vec<_>>().into_iter()).await?;
    }
    let sink =
        sink(config, CommitStrategy::of(config, store.lease()), &options.hooks, marks, &state, &targets, era).await?;
    let plan = StreamPlan {
        connect: connect.clone(),
        server_id: config.source.server_id,
        replica_uuid: state.replica_uuid.clone(),
        server_uuid: facts.server_uuid.clone(),
    };
    let preparer = TablePreparer {
        config: config.clone(),
        client,
        claims,
        connect: connect.clone(),
        server_uuid: facts.server_uuid.clone(),
        case: facts.case,
        dialect: fencing.dialect,
    };
    let monitor = Monitor::start(hosts.watched(), plan.server_uuid.clone(), &upstream, session.board.clone());
    let parts = Parts {
        monitor,
        dispatcher,
        sink,
        store,
        era,
        workers: Workers::start(
            session.workers,
            &connect,
            // A chunk ends behind a row that is larger than any chunk may be, so that no reader waits for another such row while it
            // has one.
            LargePackets::over(chunk_bytes(limits.chunks, 1)),
            &plan.server_uuid,
            (fencing, config.snapshot.backfill),
            &options.hooks,
            options.rules(),
        ),
        preparer: Arc::new(preparer),
        session,
        xa_poller: XaPoller::start(connect.clone(), plan.server_uuid.clone()),
        weight_fetcher: WeightFetcher::start(
            connect,
            plan.server_uuid.clone(),
            collations.clone(),
            options.hooks.clone(),
            limits.failover_after,
        ),
        collations,
        rules: options.rules(),
        hooks: options.hooks.clone(),
        plan,
        limits,
        goal,
        stop,
        inherited: Inherited {
            paces: core::mem::take(&mut carried.paces),
            parts_are_logged,
            partial_updates: carried.partial_updates.clone(),
        },
    };
    let mut events = vec![TableEvent::Started { states: recovered, new }];
    events.extend(vanished.iter().map(|table| TableEvent::Vanished(table.into())));
    events.extend(appeared.iter().map(|table| TableEvent::Appeared(table.into())));
    let mut driver = Driver::new(parts);
    driver.begin(events).await?;
    Ok(driver)
}

/// Shares of the memory budget: an eighth for packets, a quarter for held changes, an eighth for chunk rows, and three
/// eighths for batches and bodies; an eighth is left for weights of key text, rows of prepared XA
/// transactions, and what buffers cost beyond their content.
fn limits(config: &Config, workers: usize) -> Limits {
    let memory = usize::try_from(config.memory).unwrap_or(usize::MAX);
    let eighth = memory / 8;
    Limits {
        packets: eighth,
        held: eighth.saturating_mul(2),
        chunks: eighth,
        output: eighth.saturating_mul(3),
        weights: (memory / 64).min(16 << 20),
        xa: memory / 32,
        chunk_rows: config.snapshot.chunk_rows,
        chunk_bytes: chunk_bytes(eighth, workers),
        failover_after: None,
    }
}

fn goal_of(
    config: &Config,
    options: &RunOptions,
    goal: &mut Option<StopCondition>,
    facts: &SourceFacts,
) -> Result<StopCondition, RunError> {
    if let Some(goal) = goal {
        return Ok(goal.clone());
    }
    let found = match (&options.until, facts.kind) {
        (None, _) if config.snapshot.mode == SnapshotMode::Only => StopCondition::Live,
        (None, _) => StopCondition::None,
        (Some(Until::Current), SourceKind::Gtid) => StopCondition::Reached(facts.now()),
        (Some(Until::Current), SourceKind::Position) => StopCondition::Position(facts.end.clone()),
        (Some(Until::Gtids(set)), SourceKind::Gtid) => StopCondition::Reached(set.clone().into()),
        (Some(Until::Gtids(_)), SourceKind::Position) => {
            return Err(StopReason::StartPosition.refused(
                "--until: a GTID set needs MySQL with gtid_mode=ON. For this source, use a binlog file and offset",
            ));
        }
        (Some(Until::Position(at)), _) => StopCondition::Position(at.clone()),
    };
    *goal = Some(found.clone());
    Ok(found)
}

async fn sink(
    config: &Config,
    strategy: CommitStrategy,
    hooks: &Hooks,
    marks: Option<Marks>,
    state: &StoredState,
    targets: &[StoredTarget],
    era: u32,
) -> Result<Sink, RunError> {
    let keep = state.record.as_ref().and_then(|r| r.output_bytes).unwrap_or(0);
    match (&config.sink, marks) {
        (config::Sink::Jsonl(jsonl), _) => match &jsonl.path {
            None => Ok(Sink::Jsonl(JsonlSink::stdout())),
            Some(path) => {
                let length = std::fs::metadata(path).map_or(0, |m| m.len());
                if length < keep {
                    return Err(StopReason::OutputFile.stopped(format!(
                        "{} has {length} bytes, but millstream wrote {keep}. Restore the file, or {RESYNC_HINT}",
                        path.display()
                    )));
                }
                let anew = lines::began_anew(path, keep, era);
                if anew
                    .map_err(|e| StopReason::OutputFile.refused(format!("{} cannot be read: {e}", path.display())))?
                {
                    return Err(StopReason::OldState.stopped(format!(
                        "{} was rewritten after this state was saved, so the state directory is an old copy. Restore \
                         the latest state directory, or {RESYNC_HINT}",
                        path.display()
                    )));
                }
                let file = JsonlSink::file(path, keep).map_err(|e| {
                    StopReason::OutputFile.refused(format!("{} cannot be written: {e}", path.display()))
                })?;
                Ok(Sink::Jsonl(file))
            }
        },
        (config::Sink::Doris(_), Some(marks)) => {
            let labels = sink::Labels::of(state, targets, era);
            sink::sweep(marks.client(), &labels, &[]).await?;
            let mut last = BTreeMap::new();
            // A shared load is listed once for each shard.
            let mut seen = BTreeSet::new();
            for load in state.record.iter().flat_map(|r| &r.loads).filter(|l| !l.staged && seen.insert(&l.label)) {
                let target = targets.iter().find(|t| t.target == load.id.target);
                if let (Some(target), Ok(label)) = (target, load.label.parse()) {
                    last.insert(target.target, (target.sink.0.clone(), label));
                }
            }
            if let config::Sink::Doris(doris) = &config.sink {
                tracing::info!(delivery = doris.delivery.describe(), "loading into Doris");
            }
            Ok(Sink::Doris(DorisSink::new(strategy, marks, labels, last, hooks.clone())))
        }
        (config::Sink::Doris(_), None) => Err(StopReason::Fault.stopped("no client for Doris")),
    }
}

struct Patterns {
    patterns: TablePatterns,
    case: NameCase,
}

impl Wanted for Patterns {
    fn wants(&self, database: &str, table: &str) -> bool {
        self.patterns.captures(database, table, self.case)
    }

    fn names(&self, database: &str, table: &str) -> bool {
        self.patterns.names(database, table, self.case)
    }
}
