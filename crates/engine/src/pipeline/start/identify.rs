//! The first step of startup: connects to the source and Doris, and reads or creates the state.

use std::sync::Arc;

use millstream_doris_sink::DorisClient;

use super::defaults::with_defaults;
use crate::name::QualifiedName;
use crate::schema::account::Account;
use crate::source::identity::{SourceFacts, source_facts, unavailable, unread};
use millstream_binlog::Position;
use millstream_wire::{ConnectOptions, Connection};

use crate::checkpoint::RebuildWhen;
use crate::checkpoint::remote::Lease;
use crate::checkpoint::shadows::restore_shadows;
use crate::checkpoint::{DoubtCause, DoubtedTables, DynStore, MetadataKey, StoredState};
use crate::config::{self, Config};
use crate::error::RunError;
use crate::notice::{Notice, NoticeKind};
use crate::pipeline::process::ending::remember_errant;
use crate::planner::StartMode;
use crate::preflight;
use crate::random::{new_uuid, random_bits};
use crate::reason::StopReason;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::reader;
use crate::source::failover::Hosts;
use crate::source::upstream::Upstream;
use crate::status::source_host::SourceHost;
use crate::status::{Board, Time};

/// The connections and server information from the first startup step.
pub(crate) struct Known {
    /// A source connection for metadata queries.
    pub(crate) control: Connection,
    pub(crate) connect: ConnectOptions,
    pub(crate) facts: SourceFacts,
    pub(crate) upstream: Upstream,
    /// The end of the source's binlog when this connection was opened.
    pub(crate) fence: Position,
    /// Whether the source may log partial row images.
    pub(crate) partial_row_images: bool,
    pub(crate) past: StartMode,
    pub(crate) state: StoredState,
    pub(crate) doris: Option<Arc<DorisClient>>,
    /// The configuration, with defaults resolved for this source and cluster.
    pub(crate) config: Config,
}

pub(crate) async fn identify(config: &Config, store: &mut DynStore<'_>, hosts: &mut Hosts) -> Result<Known, RunError> {
    let stored = store.read()?;
    let has_run = stored.as_ref().is_some_and(|state| state.source.is_some());
    store.defaults()?.restore_tls(config);
    if let Some(state) = &stored {
        restore_shadows(config, state, &store.pending_changes()?);
    }
    hosts.errant = store.metadata(MetadataKey::ErrantGtids)?.unwrap_or_default();
    let (mut control, connect) = hosts.connect_to_newest(!has_run && config.has_start_offset()).await?;
    reader::session_setup(&mut control, ChunkReadMode::ExecutedSet).await.map_err(unread)?;

    // Replication settings can change while a server runs.
    let upstream = Upstream::read(&mut control).await.map_err(unavailable)?;
    let last_server = stored.as_ref().and_then(|state| Some(state.source.as_ref()?.server_uuid.clone()));
    if upstream.lacks_binlog && last_server == Some(reader::server_identity(&mut control).await.map_err(unread)?) {
        store.doubt_at_start(DoubtCause::ReplicationSettings, DoubtedTables::All)?;
    }

    let past = |case| StartMode::of(config, stored.as_ref(), case);
    let is_rebuilt = store.metadata(MetadataKey::Rebuild)? == Some(RebuildWhen::Always);
    let known =
        |case| stored.as_ref().filter(|_| past(case) == StartMode::Kept && !is_rebuilt).map(|s| s.stream.passed.kind());
    let facts = source_facts(&mut control, known).await?;
    let past = past(facts.case);
    let fence = facts.end.clone();

    if !has_run {
        // Check before the state is written, or the next start would treat the file as this pipeline's output.
        output_is_new(config)?;
    }

    let state = match stored {
        Some(state) => state,
        None => {
            let state = StoredState::new(u64::from_be_bytes(random_bits()?), new_uuid()?, config.name.clone());
            store.create(&state)?;
            state
        }
    };
    if state.name != config.name {
        return Err(StopReason::OtherPipeline.refused(format!(
            "the state in {} belongs to pipeline \"{}\", but the configuration has name = \"{}\". Use a different \
             state.dir, or restore the old name",
            config.state_dir.display(),
            state.name,
            config.name
        )));
    }

    if state.source.as_ref().is_some_and(|s| s.server_uuid != facts.server_uuid) {
        tracing::warn!(host = %hosts, server_uuid = facts.server_uuid, "the source is now a different server");
        // Check this host too: a wrong setting or missing privilege must not lose changes that the previous host would have sent.
        let address = hosts.address().unwrap_or(&config.source.address);
        match preflight::another_server(config, address, &mut control).await.map_err(unavailable)? {
            Ok(()) => {}
            Err(problems) if problems.outages().is_some() => {
                return Err(RunError::retryable(problems.to_string()).source_lost());
            }
            Err(problems) => return Err(hosts.refuse(StopReason::Preflight.stopped(problems.to_string()))),
        }
    }

    let tables = state.tables.iter().map(|table| QualifiedName::of(&table.schema));
    let mut tables =
        tables.filter(|QualifiedName { database, table }| config.source.tables.captures(database, table, facts.case));
    // The main loop lets single tables wait, unless another host may have their changes.
    let problem = if config.sink.doris().is_none() {
        tables.find_map(|table| upstream.omits(&table, facts.case))
    } else if hosts.are_several() {
        upstream.hides(tables, facts.case)
    } else {
        None
    };
    if let Some(problem) = problem {
        return Err(hosts.refuse(StopReason::Preflight.stopped(problem)));
    }

    let doris = doris_client(config, store.lease())?;
    let mut config = Box::pin(with_defaults(config, &mut control, facts.case, doris.as_deref(), store, &state)).await?;

    config.source.account = Some(Account::current_user(&mut control).await.map_err(unavailable)?);
    let row_image = control.query_all("SELECT @@GLOBAL.binlog_row_image").await.map_err(unavailable)?;
    let partial_row_images = row_image.scalar().is_some_and(|image| !image.eq_ignore_ascii_case("FULL"));
    if let Some(client) = &doris {
        client.expect_partial_rows(partial_row_images);
    }

    Ok(Known { control, connect, facts, upstream, fence, partial_row_images, past, state, doris, config })
}

/// Shows the host that the start has accepted in `status`, and stores it so that the next process can report a change.
pub(super) fn publish_host(
    known: &Known,
    hosts: &Hosts,
    store: &mut DynStore<'_>,
    board: &Board,
) -> Result<(), RunError> {
    let stored: Option<SourceHost> = store.metadata(MetadataKey::SourceHost)?;
    let host = SourceHost {
        address: hosts.to_string(),
        server: known.facts.server_uuid.clone(),
        listed: known.config.source.addresses().count(),
        last_change: None,
    };
    let before = board.source_host().or_else(|| stored.clone());
    if let Some(before) = before.as_ref().filter(|before| before.server != host.server) {
        let text = if before.address == host.address {
            format!("{} leads to another server now", host.address)
        } else {
            format!("the source is {} now, instead of {}", host.address, before.address)
        };
        board.record(Notice::new(NoticeKind::Host, text));
    }
    let host = host.after(before, Time::now());

    if (host.is_notable() || stored.is_some()) && stored.as_ref() != Some(&host) {
        store.set_metadata(MetadataKey::SourceHost, &host)?;
    }
    board.set_source_host(host);
    Ok(remember_errant(store, &hosts.errant)?)
}

fn doris_client(config: &Config, lease: Option<&Lease>) -> Result<Option<Arc<DorisClient>>, RunError> {
    let client = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))?;
    let fenced = |client: DorisClient| match lease {
        Some(lease) => client.fenced_by(Arc::new(lease.clone())),
        None => client,
    };
    Ok(client.map(fenced).map(Arc::new))
}

/// Checks that a new pipeline's JSON Lines file is empty, because existing lines cannot be its own output.
fn output_is_new(config: &Config) -> Result<(), RunError> {
    let config::Sink::Jsonl(config::Jsonl { path: Some(path), .. }) = &config.sink else { return Ok(()) };
    if std::fs::metadata(path).is_ok_and(|m| m.len() > 0) {
        return Err(StopReason::OutputFile
            .refused(format!("{} is not empty. Remove it, or set sink.path to a different file", path.display())));
    }
    Ok(())
}
