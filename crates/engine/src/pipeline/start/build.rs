//! Builds the main loop and its components.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_wire::LargePackets;
use tokio::sync::watch;

use crate::checkpoint::MetadataKey;
use crate::clock::unix_seconds;
use crate::pipeline::start::bounds::check_bounds;
use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::pipeline::start::offset::Offset;
use crate::pipeline::start::survey::Survey;
use crate::pipeline::start::{RetryState, lines};
use crate::planner::StartPlan;
use crate::schema::account::Account;
use crate::schema::hidden;
use crate::sink::batch::bulk::Bulk;
use crate::sink::doris::reporting::error_log::ErrorLog;
use crate::sink::doris::reporting::freshness::FreshnessTable;
use crate::source::identity::{SourceFacts, prints_plain_doubles, unavailable, unread};

use crate::cascades::Scope;
use crate::checkpoint::{DynStore, StoredState, StoredTarget};
use crate::config::{self, Config, NameCase, SnapshotMode, TablePatterns, Until};
use crate::delivery::{Delivery, SourceKind, TargetNo, TargetOffset};
use crate::dispatch::HistoryTracker;
use crate::dispatch::xa_buffer::XaBuffer;
use crate::dispatch::{Dispatcher, StartSettings, Wanted, Xa};
use crate::error::{RESYNC_HINT, RunError};
use crate::failpoint::Hooks;
use crate::key::Collations;
use crate::key::weight_cache::Weights;
use crate::merge::{AwaitedXa, Merge, RecentXaDecisions, XaTracker};
use crate::metrics::Report;
use crate::mutants::Rules;
use crate::name::QualifiedName;
use crate::pipeline::RunOptions;
use crate::pipeline::driver::{Driver, Inherited, Limits, Parts, StopCondition, cascades, chunk_bytes, stream_decoder};
use crate::pipeline::process::session::RunContext;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::reason::StopReason;
use crate::sink::batch::batcher::Batcher;
use crate::sink::doris::takeover::Marks;
use crate::sink::doris::upload::concurrency::Concurrency;
use crate::sink::doris::upload::flight::Flights;
use crate::sink::{self, CommitStrategy, DorisSink, JsonlSink, Sink};
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::pool::Workers;
use crate::snapshot::reader;
use crate::snapshot::sessions::Sessions;
use crate::snapshot::watermark::{WatermarkReader, dialect_facts, logs_xa_late, prepared_xa};
use crate::snapshot::weights::WeightFetcher;
use crate::snapshot::xa_recover::{XaPoller, logs_prepare};
use crate::source::StreamPlan;
use crate::source::monitor::Monitor;
use crate::source::other_hosts::FAILOVER_AFTER;
use crate::source::status_connection::StatusConnection;
use crate::topology::{TableEvent, Topology};

/// Builds the main loop from the results of the earlier startup steps.
pub(crate) async fn build<'r>(
    mut known: Known,
    layout: Layout,
    new: BTreeSet<TargetNo>,
    offset: Offset,
    store: &'r mut DynStore<'r>,
    options: &RunOptions,
    stop: watch::Receiver<bool>,
    session: &'r mut RunContext,
    carried: &mut RetryState,
) -> Result<Driver<'r>, RunError> {
    let Layout {
        era,
        marks,
        claims,
        survey: Survey { plan, pending, .. },
        executor,
        recovered,
        last_loads,
        unanswered,
        ..
    } = layout;
    let StartPlan { tables, appeared, routing, originals, volatile, .. } = plan;
    let topology = executor.into_topology();
    let targets = Vec::from_iter(routing.targets.into_iter().filter(|t| recovered.contains_key(&t.target)));

    let Known { control, facts, state, config, .. } = &mut known;
    let dialect = ChunkReadMode::choose(&dialect_facts(control, facts.kind).await.map_err(unread)?);
    let omits_generated = hidden::omits_generated(control.version());
    let fencing = options.fence(WatermarkReader::new(dialect, facts.kind));
    let goal = stop_condition(config, options, carried, facts)?;

    let collations = Collations::read(control, tables.iter().map(|t| &*t.schema)).await.map_err(unavailable)?;
    let resumed = targets.iter().filter(|t| !topology.request(&t.source).refill);
    check_bounds(control, &tables, &Vec::from_iter(resumed.cloned()), &recovered, &collations).await?;

    let older = super::selection::without_snapshot(config, facts.case, &appeared, store)?;
    let scope = Scope::new(config, facts.case);
    let names = tables.iter().map(|t| QualifiedName::of(&t.schema)).chain(appeared.iter().cloned());
    let cascades = cascades::start(control, store.suspects()?, scope, names.collect(), state.record.is_some()).await?;

    let failover_after = carried.hosts.are_several().then_some(FAILOVER_AFTER);
    let limits = Limits { failover_after, ..limits(config, session.workers) };
    let dialect = fencing.dialect;
    let rules = options.rules();
    let hooks = &options.hooks;

    let stream = Stream { offset, awaited_xa: store.awaited_xa()?, era, dialect, rules, limits: &limits };
    let mut dispatcher = Box::pin(stream.dispatcher(&mut known, topology, session, &mut carried.total)).await?;

    dispatcher.restore_migrations(&pending.migrations);
    dispatcher.collators = known.config.shapes().collators.clone();
    let lineage_position = store.metadata(MetadataKey::LineagePosition)?;
    dispatcher.trace_lineage(&known.config, pending.lineage.clone(), lineage_position, originals);
    *dispatcher.cascades_mut() = cascades;

    let Known { control, connect, facts, upstream, partial_row_images, state, doris: client, config, .. } = known;
    control.close().await;

    let strategy = CommitStrategy::of(&config, store.lease());
    let mut labels = sink::Labels::stored(store, &state, &targets, era)?;
    if client.is_some() && matches!(strategy, CommitStrategy::TwoPhases(_)) {
        labels.carry_over(store, &state, &targets, unix_seconds())?;
    }

    let mut sink = sink(
        &config,
        strategy,
        hooks,
        marks.map(|marks| (marks, labels)),
        &state,
        store.metadata(MetadataKey::Unpublished)?.unwrap_or_default(),
        &targets,
        dispatcher.topology(),
        era,
    )
    .await?;

    if let (Sink::Doris(doris), Some(client)) = (&mut sink, &client) {
        doris.unanswered = unanswered;
        let counts = Arc::clone(&session.bad_values);
        let settings = config.sink.doris().filter(|it| it.nulls_bad_values);
        doris.errors =
            settings.map(|it| ErrorLog::new(Arc::clone(client), config.name.clone(), it.max_bad_values, counts));
        doris.freshness = config
            .sink
            .freshness_database()
            .cloned()
            .map(|database| FreshnessTable::new(Arc::clone(client), database, config.name.clone()));
        if let Some(table) = &doris.freshness
            && config.has_load_times()
        {
            Box::pin(table.prepare_load_times()).await.map_err(crate::pipeline::tables::prepare::unread)?;
        }
    }

    let SourceFacts { server_uuid, case, .. } = facts;
    let released = pending.released.clone();
    // The snapshot readers may hold only one oversized row in memory at a time. Such a row exceeds the chunk size and
    // ends its chunk, so no reader waits for a second one while it holds the first.
    let large = LargePackets::over(chunk_bytes(limits.chunks, 1));
    let sessions = Sessions::new(connect.clone(), server_uuid.clone(), fencing.dialect);
    let status_connection =
        StatusConnection::new(connect.clone(), server_uuid.clone(), sessions.clone(), Account::of(&config));

    session.board.set_source_notices(upstream.read_only_warning(), carried.hosts.report_verdict());

    let mut driver = Driver::new(Parts {
        monitor: Monitor::start(carried.hosts.settle(), status_connection, &upstream, session.board.clone()),
        workers: Workers::start(
            session.workers,
            sessions.clone(),
            large,
            fencing,
            config.snapshot.backfill,
            hooks,
            rules,
        ),
        xa_poller: XaPoller::start(sessions.clone()),
        weight_fetcher: WeightFetcher::start(sessions, collations.clone(), hooks.clone(), failover_after),
        plan: StreamPlan {
            connect: connect.clone(),
            server_id: config.source.server_id,
            replica_uuid: state.replica_uuid.clone(),
            server_uuid: server_uuid.clone(),
            settings: None,
        },
        preparer: Arc::new(TablePreparer {
            config,
            client,
            claims,
            connect,
            server_uuid,
            case,
            dialect,
            released,
            omits_generated,
            volatile,
        }),
        inherited: Inherited {
            may_skip_binlog: pending.may_skip_binlog,
            last_loads,
            throttles: core::mem::take(&mut carried.throttles),
            partial_row_images,
            partial_updates: carried.partial_updates.clone(),
        },
        hooks: hooks.clone(),
        dispatcher,
        sink,
        store,
        era,
        session,
        collations,
        rules,
        limits,
        goal,
        stop,
    });

    let mut events = vec![TableEvent::Preexisting(older), TableEvent::Started { states: recovered, new }];
    events.extend(appeared.iter().map(|table| TableEvent::Appeared(table.clone())));
    driver.begin(events)?;
    driver.note_omissions(&upstream)?;
    Ok(driver)
}

/// Where the stream begins, and how it is merged with snapshots.
struct Stream<'l> {
    offset: Offset,
    era: u32,
    dialect: ChunkReadMode,
    rules: Rules,
    limits: &'l Limits,
    awaited_xa: Option<AwaitedXa>,
}

impl Stream<'_> {
    /// Builds the dispatcher, which takes over the counters in `report`.
    async fn dispatcher(
        self,
        Known { control, facts, fence, state, doris, config, .. }: &mut Known,
        topology: Topology,
        session: &RunContext,
        report: &mut Report,
    ) -> Result<Dispatcher, RunError> {
        let Self { offset: Offset { begin, source, xa: xa_place, history }, awaited_xa, era, dialect, rules, limits } =
            self;

        let listed = if dialect.covers_xa() { BTreeSet::new() } else { prepared_xa(control).await.map_err(unread)? };
        let start_fence = if listed.is_empty() {
            source.fence()
        } else {
            Some(reader::high_watermark(control).await.map_err(unread)?)
        };
        let plain_doubles = prints_plain_doubles(control).await.map_err(unavailable)?;

        let mut last_epoch = state.record.as_ref().map_or(0, |r| r.epoch);
        if let (config::Sink::Doris(config::Doris { atomic: Some(database), .. }), Some(client)) = (&config.sink, doris)
        {
            // Do not reuse an epoch number that is visible in Doris, or the new epoch would count as already published.
            let shown = client.shown_epoch(database, state.pipeline).await.map_err(sink::unanswered)?;
            last_epoch = last_epoch.max(shown.unwrap_or(0));
        }
        let delivery = Delivery::new(era, last_epoch.saturating_add(1));

        let flush_bytes = usize::try_from(config.sink.flush().bytes).unwrap_or(usize::MAX);
        let mut outputs = Batcher::new(state.pipeline, era, flush_bytes, config.state_dir.clone());
        outputs.bulk = Bulk::of(config);
        outputs.set_room(limits.output);
        outputs.set_log_values(config.log_values);

        let mut merge = Merge::new(begin.clone(), start_fence, rules);
        if !dialect.covers_xa() {
            merge.lw_lacks_xa();
        }

        let buffer = XaBuffer::new(&config.state_dir, limits.xa).map_err(|e| {
            StopReason::StateDirectory.stopped(format!("{} cannot be read: {e}", config.state_dir.display()))
        })?;
        let stream = TargetOffset::boundary(begin.clone());
        let history = HistoryTracker::new(history, &begin);
        let tracker =
            XaTracker::new(xa_place.clone(), fence.clone(), logs_prepare(control.version())).with_awaited(awaited_xa);
        let decided = RecentXaDecisions::new(!dialect.covers_xa(), &listed, &xa_place);
        let xa = Xa::new(tracker, buffer, begin, xa_place, decided);

        let case = facts.case;
        let weights = Weights::new(limits.weights);
        let wanted = Box::new(Patterns { patterns: config.source.tables.clone(), case });
        let mut dispatcher =
            Dispatcher::new(stream_decoder(), topology, merge, delivery, outputs, xa, stream, wanted, case, weights);

        if let config::Sink::Doris(doris) = &config.sink {
            report.delivery = Some(doris.delivery.describe());
        }

        dispatcher.initialize(StartSettings {
            report: core::mem::take(report),
            barrier: session.barrier.clone(),
            damage: session.repeated_error(),
            rules: config.table_rules.clone(),
            writes_lines: matches!(config.sink, config::Sink::Jsonl(_)),
            plain_doubles,
            xa_is_logged_late: logs_xa_late(control.version()),
            history,
            log_end: facts.end.clone(),
        });
        Ok(dispatcher)
    }
}

fn stop_condition(
    config: &Config,
    options: &RunOptions,
    RetryState { goal, hosts, .. }: &mut RetryState,
    facts: &SourceFacts,
) -> Result<StopCondition, RunError> {
    let goal = goal_of(config, options, goal, facts)?;
    if matches!(goal, StopCondition::Position(_)) && !hosts.is_first_server(&facts.server_uuid) {
        return Err(StopReason::StartPosition.stopped(format!(
            "the source is now {hosts}, where the file and offset in --until are not valid. Use a GTID set instead"
        )));
    }
    Ok(goal)
}

/// Divides the memory budget: 1/8 for binlog read-ahead, 1/4 for held changes, 1/8 for chunk rows, and 3/8 for batches
/// and load bodies. The last 1/8 covers collation weights, rows of prepared XA transactions, and buffer overhead.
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
    marks: Option<(Marks, sink::Labels)>,
    state: &StoredState,
    unpublished: Vec<(TargetNo, String, String)>,
    targets: &[StoredTarget],
    topology: &Topology,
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

                let is_rewritten = lines::is_from_later_era(path, keep, era)
                    .map_err(|e| StopReason::OutputFile.refused(format!("{} cannot be read: {e}", path.display())))?;
                if is_rewritten {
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
        (config::Sink::Doris(_), Some((marks, labels))) => {
            sink::sweep(marks.client(), &labels, &[]).await?;

            // Include resumable quarantined targets: when they resume, they must know which committed loads are not
            // visible yet.
            let targets = Vec::from_iter(
                targets.iter().chain(state.targets.iter().filter(|t| topology.resumable(t.target).is_some())),
            );
            let mut last = BTreeMap::new();
            for (no, database, label) in unpublished {
                if targets.iter().any(|t| t.target == no)
                    && let Ok(label) = label.parse()
                {
                    last.insert(no, (database, label));
                }
            }

            // The checkpoint lists a merged table's load once for each shard, so deduplicate by label.
            let mut seen = BTreeSet::new();
            for load in state.record.iter().flat_map(|r| &r.loads).filter(|l| !l.staged && seen.insert(&l.label)) {
                let target = targets.iter().find(|t| t.target == load.id.target);
                if let (Some(target), Ok(label)) = (target, load.label.parse()) {
                    last.insert(target.target, (target.sink.database.to_string(), label));
                }
            }

            if let config::Sink::Doris(doris) = &config.sink {
                tracing::info!(delivery = doris.delivery.describe(), "loading into Doris");
            }
            let flights = Flights::new(Concurrency::of(config), config.shortest_interval());
            Ok(Sink::Doris(DorisSink::new(strategy, marks, labels, last, flights, hooks.clone())))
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
