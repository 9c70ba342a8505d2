//! Prepares a table that matches the configuration but is not captured yet: reads its schema and creates its targets.

use core::error::Error as _;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::Position;
use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{Partitions, SHARD, Shard};
use millstream_doris_sink::{DorisClient, SinkError};
use millstream_wire::{ConnectOptions, Connection};

use crate::checkpoint::Request;
use crate::checkpoint::new_table::NewTable;
use crate::checkpoint::released::ReleasedTargets;
use crate::clock::unix_seconds;
use crate::offset::SourceKind;
use crate::planner::copies::{Arrival, Predecessor};
use crate::planner::originals::Originals;
use crate::planner::prefers_upsert;
use crate::planner::protection;
use crate::planner::released;
use crate::planner::siblings::Siblings;
use crate::schema::lineage::Ancestry;
use crate::schema::lock_wait;
use crate::sink::doris::patience::Patience;
use crate::sink::shards::{has_live_rows, origin_of};
use crate::source::identity::{SourceFacts, source_facts};
use crate::source::lookahead::altered_after_rows;
use crate::source::{ScanError, SourceServer};

use crate::checkpoint::{DetachedTable, TableNotes};
use crate::config::{Config, NameCase, TablePatterns};
use crate::error::{RunError, RunErrorKind, chain};
use crate::key::Collations;
use crate::name::QualifiedName;
use crate::pipeline::tables::prepare::{NewRoute, prepare_targets};
use crate::pipeline::tables::shards::failed;
use crate::pipeline::tables::unused::UnusedTables;
use crate::planner::{
    Decision, Existing, Rows, TableSpec, Target, follow_configuration, name_shard, shard_rows, targets_of, unlogged,
    unmirrored,
};
use crate::preflight::generated;
use crate::schema::absence;
use crate::schema::annotations::{self, Annotations};
use crate::schema::catalog::{self, Catalog, CatalogTable};
use crate::schema::ddl::{Definition, Facts, Question};
use crate::schema::{exact, reach, trusted_key};
use crate::sink::doris::checks::observed::Observed;
use crate::sink::doris::claims::Ledger;
use crate::snapshot::ReadError;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::reader;
use crate::text::advice::argument;
use crate::topology::Description;

/// Why a table could not be prepared for capture. It has no conversion to [`RunError`], because it affects one table.
#[derive(Clone, Debug)]
pub(crate) enum PrepareError {
    /// The catalog does not list the table. Unless the binlog has a DROP for it before this position, the source user
    /// lacks the privilege to see it.
    Gone(Position),
    /// The object is a view or a sequence, and has no rows to replicate.
    NoTable,
    /// The table has no key, and `sink.keyless` skips it.
    Skipped,
    /// A new table cannot be read from the binlog, for the given reason.
    NeedsSnapshot(String),
    /// The table cannot be captured, for the given reason.
    Refused(String),
    /// A server has rejected a request. The table is refused, and tried again at growing intervals.
    Denied(String),
    /// A temporary failure: the source or the sink is unreachable, or the table is being altered.
    Later(String),
}

fn changed_meanwhile() -> PrepareError {
    PrepareError::Later("the table changed while its schema was being read".to_owned())
}

impl From<RunError> for PrepareError {
    fn from(e: RunError) -> Self {
        if e.kind() == RunErrorKind::Away {
            Self::Later(chain(&e))
        } else if e.source().is_some() {
            Self::Denied(chain(&e))
        } else {
            Self::Refused(e.to_string())
        }
    }
}

impl From<millstream_wire::Error> for PrepareError {
    fn from(e: millstream_wire::Error) -> Self {
        let is_transient = e.is_retryable() || exact::is_locked(&e) || e.is_transport() || e.is_connect();
        if is_transient { Self::Later(chain(&e)) } else { Self::Denied(chain(&e)) }
    }
}

impl From<ReadError> for PrepareError {
    fn from(e: ReadError) -> Self {
        let is_transient = e.is_retryable() || e.connection().is_some_and(millstream_wire::Error::is_transport);
        if is_transient { Self::Later(chain(&e)) } else { Self::Denied(chain(&e)) }
    }
}

/// What the main loop knows of a table that is to be described.
pub(crate) struct Circumstances {
    pub(crate) request: Request,
    /// The other shards, if the table is a shard.
    pub(crate) siblings: Siblings,
    pub(crate) ancestry: Ancestry,
    pub(crate) originals: Arc<Originals>,
    /// The table's record and its ID, if the binlog has shown how it got its name.
    pub(crate) new: Option<(u64, NewTable)>,
}

/// Prepares tables, each on a connection of its own.
pub(crate) struct TablePreparer {
    pub(crate) config: Config,
    pub(crate) client: Option<Arc<DorisClient>>,
    pub(crate) claims: Option<Arc<Ledger>>,
    pub(crate) connect: ConnectOptions,
    pub(crate) server_uuid: String,
    pub(crate) case: NameCase,
    pub(crate) dialect: ChunkReadMode,
    /// The released targets as of the start, which is the only time at which a target is released.
    pub(crate) released: ReleasedTargets,
    /// Whether the server omits generated columns from the binlog.
    pub(crate) omits_generated: bool,
    /// The volatile columns of each table as of the start.
    pub(crate) volatile: BTreeMap<QualifiedName, Vec<String>>,
}

impl TablePreparer {
    fn pipeline(&self) -> u64 {
        self.claims.as_ref().map_or(0, |ledger| ledger.claimant.pipeline)
    }

    fn is_returning(&self, table: &TableSpec, sink: &QualifiedName) -> bool {
        released::is_returning(&self.config, &self.released, table, sink)
    }

    /// Refuses the table if `sink` is a returning target that may be rebuilt only by a resync.
    fn check_rebuild(&self, table: &TableSpec, sink: &QualifiedName, request: Request) -> Result<(), PrepareError> {
        match released::awaits_resync(&self.config, table, sink, request) {
            Some(why) if self.is_returning(table, sink) => {
                let name = argument(QualifiedName::of(&table.schema));
                Err(PrepareError::Refused(format!("{why}. Run `millstream resync -c FILE {name}`")))
            }
            _ => Ok(()),
        }
    }

    /// Reads a table's schema, finds its routes, and runs a test query. `renewal` is the stored state of an earlier
    /// captured table with this name.
    pub(crate) async fn describe(
        &self,
        name: &QualifiedName,
        renewal: Option<&DetachedTable>,
        Circumstances { request, siblings, ancestry, originals, new }: &Circumstances,
    ) -> Result<(Description, Collations), PrepareError> {
        let request = *request;
        let empties = request.starts_over();
        let predicted = new.as_ref().map(|(_, new)| new).filter(|new| !new.is_in_catalog());

        let mut connection = self.connection().await?;
        let (mut table, collations, fence) = match predicted {
            Some(new) => {
                let (table, collations) = Box::pin(self.predicted(&mut connection, new)).await?;
                (table, collations, reader::high_watermark(&mut connection).await?)
            }
            None => self.read_stable_table(&mut connection, name).await?,
        };

        self.config.shapes().read_collations(&mut connection, [&table.schema]).await?;
        let as_read = table.schema.clone();

        let database = &table.schema.database;
        let name = &table.schema.table;
        // `sink.keyless` skips only new tables. A keyless table that was replicated before is never skipped silently.
        if !table.has_identity() && self.config.skips_keyless(database, name, self.case) && renewal.is_none() {
            return Err(PrepareError::Skipped);
        }
        if let Some(problem) = table.engine_problem(&self.config, self.case) {
            return Err(PrepareError::Refused(problem));
        }
        table.key_codec(&collations).map_err(|e| PrepareError::Refused(e.to_string()))?;
        if trusted_key::is_trusted(table.index.as_deref())
            && let Some(problem) = trusted_key::problem(&mut connection, &table.schema).await?
        {
            return Err(PrepareError::Refused(problem));
        }

        let existing = |sink: &QualifiedName| {
            let Some(renewal) = renewal.filter(|renewal| renewal.owns(sink)) else { return Existing::Nothing };
            let is_history = renewal.detached(sink).is_some_and(|target| target.mode.is_history());
            let continues = is_history && !empties && !renewal.notes.expects_key(unix_seconds());
            if continues { Existing::History } else { Existing::Target }
        };
        let mut routes = targets_of(&self.config, &table.schema, self.case, existing);
        routes.retain(|(sink, _)| !self.released.is_refused(&QualifiedName::of(&table.schema), sink));

        if ancestry.needs_consent && renewal.is_none_or(|renewal| renewal.columns.is_empty()) && !request.is_any() {
            let why = "it was made from a table whose mask or exclusion was removed from the configuration, so it would be \
                       loaded in clear text. Restore the setting, or confirm its removal with a resync";
            return Err(PrepareError::Refused(why.to_owned()));
        }

        let mut notes = renewal.map(DetachedTable::next_notes).unwrap_or_default();
        let could_upsert = routes
            .iter()
            .any(|(sink, mode)| mode.is_history() && prefers_upsert(&self.config, self.case, &table.schema, sink));
        notes.note_could_upsert(could_upsert, &table.schema);
        let (before, has_gap) = renewal.map_or((&[][..], false), |renewal| (&*renewal.columns, renewal.has_gap));
        protection::reload(&self.config, self.case, before, &table.schema, ancestry, has_gap, &mut notes);
        // Learn from the other shards which columns must be masked or excluded. Metadata left by a dropped or renamed
        // table with this name is not enough: it lacks the column renames that those shards have made since.
        if renewal.is_none_or(|renewal| renewal.gone) {
            siblings.protect(&self.config, self.case, &table.schema, &mut notes);
        }
        let config = &self.config;
        let case = self.case;
        let predecessor = Predecessor::find(config, case, &table.schema, renewal, &self.released);
        let arrival = Arrival { config, case, table: &table, originals, ancestry, predecessor, siblings, has_gap };
        let undecided = arrival.withhold(&mut notes);
        follow_configuration(&self.config, self.case, &QualifiedName::new(database, name), &mut notes);

        for (route, _) in &routes {
            let source = QualifiedName::new(database, name);
            let has_rows = renewal.is_some_and(|renewal| renewal.owns(route));
            name_shard(&self.config, self.case, &source, route, has_rows, empties, &mut notes)
                .map_err(PrepareError::Refused)?;
        }

        let omitted =
            generated::omit(&self.config, self.case, self.client.as_deref(), &mut table, &notes, self.omits_generated);
        Box::pin(omitted).await.map_err(crate::sink::unanswered)?;

        let table = TableSpec::new(&self.config, self.case, table.into(), &notes)?;
        let mut notes = self.adopt_keys(&table, &routes, renewal, notes).await?;
        let mut table = TableSpec::new(&self.config, self.case, table.stored(), &notes)?;

        for (route, mode) in &routes {
            let Some(client) = self.client.as_ref().filter(|_| table.shard(route).is_some()) else { continue };
            let Some(found) = client
                .catalog()
                .describe_table(&route.database, &route.table)
                .await
                .map_err(crate::sink::unanswered)?
            else {
                continue;
            };
            let is_plausible = |name: &str| renewal.is_some_and(|renewal| renewal.owns(route)) || siblings.have(name);
            table.adopt_key_names(route, *mode, &found, is_plausible, &mut notes);
            if renewal.is_none_or(|renewal| !renewal.owns(route)) && found.columns.iter().any(|it| it.name == SHARD) {
                Box::pin(self.note_shard_rows(client, &table, (route, *mode), request, &mut notes)).await?;
            }
        }

        table.check_shapes()?;
        if renewal.is_none()
            && let Some(problem) = table.inexact()
        {
            return Err(PrepareError::Refused(problem));
        }
        // A stored target that Doris cannot have would stop every start.
        for (route, mode) in routes.iter().filter(|_| self.client.is_some()) {
            table.plan(&table.mapping(route, *mode)?, route, *mode)?;
        }

        let version =
            table.version(&self.config, self.case, &collations).map_err(|e| PrepareError::Refused(e.to_string()))?;
        let access = &version.access;
        // Try a read now, so that a missing privilege or an invalid condition cannot stop the run later.
        let tried = if access.is_whole() { Ok(access.sql.none()) } else { access.sql.chunk(None, None, 0) };
        if predicted.is_none()
            && let Ok(tried) = tried
            && let Err(error) = lock_wait::query(&mut connection, &tried).await
        {
            return Err(Box::pin(self.failed_read(&mut connection, &as_read, error)).await);
        }
        connection.close().await;

        let beginning = match new {
            Some((id, new)) => Some(Box::pin(self.beginning((*id, new), &table, &routes, renewal)).await?),
            None => None,
        };
        let is_own = |route: &QualifiedName| {
            renewal.is_some_and(|renewal| renewal.owns(route))
                || beginning.as_ref().is_some_and(|it| it.continues(route))
        };

        for (route, mode) in routes.iter().filter(|(route, _)| !is_own(route)) {
            let is_returning = self.is_returning(&table, route);
            let may_replace = (self.config.replaces_existing_tables() || is_returning) && table.shard(route).is_none();
            let Some(client) = self.client.as_ref().filter(|_| may_replace) else { continue };
            let observed = Observed::read(client, route).await.map_err(crate::sink::unanswered)?;
            let target =
                Target { config: &self.config, spec: &table, notes: &notes, sink: route, mode: *mode, is_returning };
            match target.replacement(&observed)? {
                Some(Decision::Reject { code, why }) => return Err(code.refused(why).into()),
                Some(Decision::Replace { columns, further_keys, .. }) => {
                    self.check_rebuild(&table, route, request)?;
                    notes.adopt_key(route, further_keys);
                    notes.replace(route, columns);
                }
                _ => {}
            }
        }

        if renewal.is_none() {
            let targets = routes.iter().map(|(sink, mode)| (&*table.schema, sink.clone(), *mode));
            for warning in unmirrored(&self.config, self.case, targets) {
                tracing::warn!("{warning}");
            }
        }
        if let Some(warning) = unlogged::warning(&table.schema, &table.defaults) {
            tracing::warn!("{warning}");
        }
        let excluded = table.excluded_names();
        Ok((Description { table: table.stored(), notes, fence, routes, excluded, undecided, beginning }, collations))
    }

    /// Adds to `notes` what becomes of the rows that a merged table has of a new shard.
    async fn note_shard_rows(
        &self,
        client: &DorisClient,
        table: &TableSpec,
        (route, mode): (&QualifiedName, Mode),
        request: Request,
        notes: &mut TableNotes,
    ) -> Result<(), PrepareError> {
        let Some(shard) = table.shard(route) else { return Ok(()) };
        if !has_live_rows(client, route, shard).await.map_err(crate::sink::unanswered)? {
            return Ok(());
        }

        let origin = origin_of(client, route, shard, self.is_returning(table, route), self.pipeline());
        let origin = origin.await.map_err(crate::sink::unanswered)?;
        match shard_rows(&self.config, table, Shard::new(route.parts(), shard), mode, origin) {
            Ok(Rows::Replace) => {
                self.check_rebuild(table, route, request)?;
                notes.target_mut(route).has_earlier_shard_rows = true;
            }
            Ok(Rows::Continue) => notes.target_mut(route).continues_history = true,
            _ => {}
        }
        Ok(())
    }

    /// Adds to `notes` the extra key columns of upsert targets that the user created in Doris.
    ///
    /// A table that was a target before counts as user-created only if it is partitioned and empty, as it is after a
    /// user has recreated it. Otherwise its key may just be outdated.
    async fn adopt_keys(
        &self,
        table: &TableSpec,
        routes: &[(QualifiedName, Mode)],
        renewal: Option<&DetachedTable>,
        mut notes: TableNotes,
    ) -> Result<TableNotes, PrepareError> {
        let Some(client) = &self.client else { return Ok(notes) };
        let is_merged = |route: &QualifiedName| table.shard(route).is_some();
        for (route, _) in routes.iter().filter(|(route, mode)| mode.has_unique_key() && !is_merged(route)) {
            let is_new = renewal.is_none_or(|renewal| !renewal.owns(route));

            let further = async {
                let Some(found) = client.catalog().find_table(&route.database, &route.table).await? else {
                    return Ok(Vec::new());
                };
                let further = table.further_keys(route, &found).unwrap_or_default();
                let is_users = further.is_empty()
                    || is_new
                    || found.partitions != Partitions::None
                        && !client.sql().has_rows(&route.database, &route.table).await?;
                Ok::<_, SinkError>(if is_users { further } else { Vec::new() })
            };

            match further.await {
                Ok(further) if !further.is_empty() => notes.adopt_key(route, further),
                Err(e) if e.is_retryable() => return Err(PrepareError::Later(e.to_string())),
                // Any other error recurs when the target is used.
                _ => {}
            }
        }
        Ok(notes)
    }

    /// Queries the source's catalog for the objects that a binlog statement refers to.
    pub(crate) async fn answer(&self, question: &Question) -> Result<(Facts, Collations), PrepareError> {
        let mut connection = self.connection().await?;
        let mut facts = reach::answer(&mut connection, question).await?;
        let collations = Collations::read_ids(&mut connection, question.key_collations.clone()).await?;
        facts.key_collations.clone_from(&question.key_collations);
        if question.system_zone {
            let zone = Box::pin(crate::source::time_zone::identify(&mut connection, "SYSTEM")).await?;
            facts.system_zone = Some(zone.map(|zone| zone.to_string()));
        }
        if !question.text_collations.is_empty() {
            Box::pin(self.config.shapes().collators.read(&mut connection, question.text_collations.clone())).await?;
        }

        for name in &question.definitions {
            let found = match self.read_table(&mut connection, name).await {
                Ok((table, _)) if table.engine_problem(&self.config, self.case).is_none() => {
                    let CatalogTable { schema, index, defaults, details, inputs, needs_full_scan, .. } = table;
                    let log_end = reader::high_watermark(&mut connection).await?;
                    Some(Definition { schema, index, defaults, details, inputs, needs_full_scan, log_end })
                }
                Err(e @ PrepareError::Later(_)) => return Err(e),
                _ => None,
            };
            facts.definitions.insert(name.clone(), found);
        }

        let is_mariadb = connection.version().is_mariadb();
        connection.close().await;

        let end = facts.definitions.values().flatten().next_back().map(|found| found.log_end.clone());
        if let Some((from, to)) = question.at.as_ref().zip(end.as_ref()).filter(|(at, end)| at < end) {
            let unfit = match altered_after_rows(self.server(), is_mariadb, self.case, &question.definitions, from, to)
                .await
            {
                Err(ScanError::Wire(e)) if e.is_retryable() || e.is_transport() || e.is_connect() => {
                    return Err(e.into());
                }
                Err(e @ ScanError::OtherServer(_)) => return Err(PrepareError::Later(e.to_string())),
                Err(e) => {
                    tracing::warn!(reason = %e, "cannot read ahead in the binlog, so the catalog's definition is not used");
                    question.definitions.iter().collect()
                }
                Ok(altered) => altered,
            };
            facts.definitions.extend(unfit.into_iter().map(|name| (name.clone(), None)));
        }

        Ok((facts, collations))
    }

    /// Reads the comments of `tables` from the source.
    pub(crate) async fn comments(&self, tables: &[QualifiedName]) -> Result<Annotations, PrepareError> {
        let with_sizes = false;
        self.annotations(tables, with_sizes).await
    }

    /// Reads the comments and the estimated sizes of `tables` from the source.
    pub(crate) async fn comments_and_sizes(&self, tables: &[QualifiedName]) -> Result<Annotations, PrepareError> {
        let with_sizes = true;
        self.annotations(tables, with_sizes).await
    }

    async fn annotations(&self, tables: &[QualifiedName], with_sizes: bool) -> Result<Annotations, PrepareError> {
        let mut connection = self.connection().await?;
        let mut annotations = annotations::read(&mut connection, tables, with_sizes).await?;
        let sized = if with_sizes { tables } else { &[] };
        for name in sized {
            // A shadow table will be as large as its original.
            let Some(original) = self.config.routes.shadows.original(&name.database, &name.table) else { continue };
            let original = [QualifiedName::new(&name.database, original)];
            let Some((_, size)) = annotations::read(&mut connection, &original, with_sizes).await?.pop_first() else {
                continue;
            };
            let own = annotations.entry(name.clone()).or_default();
            own.bytes = size.bytes;
            own.rows = size.rows;
        }
        connection.close().await;
        Ok(annotations)
    }

    /// Where the source's binlog ends now.
    pub(crate) async fn log_end(&self) -> Result<Position, PrepareError> {
        let mut connection = self.connection().await?;
        let end = reader::high_watermark(&mut connection).await?;
        connection.close().await;
        Ok(end)
    }

    /// The server that the stream comes from.
    pub(crate) fn server(&self) -> SourceServer<'_> {
        SourceServer::new(&self.connect, &self.server_uuid)
    }

    /// A connection to the server that the stream comes from.
    pub(crate) async fn connection(&self) -> Result<Connection, PrepareError> {
        let mut connection = crate::connect::connect(&self.connect).await?;
        reader::session_setup(&mut connection, self.dialect).await?;
        let uuid = reader::server_identity(&mut connection).await?;
        if uuid == self.server_uuid {
            return Ok(connection);
        }
        Err(PrepareError::Later(format!("the source is now a different server ({uuid})")))
    }

    /// Reads which binlogs the source has.
    pub(crate) async fn binlogs(&self, kind: SourceKind) -> Result<SourceFacts, String> {
        let read = async {
            let mut connection = crate::connect::connect(&self.connect).await.map_err(|e| chain(&e))?;
            let facts = source_facts(&mut connection, |_| Some(kind)).await.map_err(|e| e.to_string())?;
            connection.close().await;
            if facts.server_uuid == self.server_uuid {
                Ok(facts)
            } else {
                Err("the source is now a different server".to_owned())
            }
        };
        tokio::time::timeout(core::time::Duration::from_secs(30), Box::pin(read))
            .await
            .unwrap_or_else(|_| Err("the source does not answer".to_owned()))
    }

    /// Creates or checks the new Doris tables of a table that is being added, and applies `sink.on_existing`. Returns
    /// the lowest era whose sequence numbers exceed those of the existing rows, and whether existing rows are kept.
    pub(crate) async fn make_targets(
        &self,
        Description { table, notes, .. }: &Description,
        destinations: Vec<(QualifiedName, Mode)>,
        annotations: Option<Arc<Annotations>>,
        unused: &mut UnusedTables,
    ) -> Result<(u32, bool), PrepareError> {
        let source = QualifiedName::of(&table.schema);
        let spec = &TableSpec::new(&self.config, self.case, table.clone(), notes)?;
        let routes = destinations.into_iter().map(|(sink, mode)| NewRoute {
            spec,
            is_returning: self.is_returning(spec, &sink),
            is_first_start: false,
            pipeline: self.pipeline(),
            sink,
            mode,
        });
        let targets = Vec::from_iter(routes.filter(|route| !notes.target(&route.sink).awaits_replacement));
        let Some(client) = self.client.as_deref().filter(|_| !targets.is_empty()) else { return Ok((0, false)) };

        let annotations = match annotations {
            Some(known) => known,
            None => Arc::new(self.comments_and_sizes(std::slice::from_ref(&source)).await?),
        };

        for NewRoute { sink: QualifiedName { database, table }, mode, .. } in &targets {
            if spec.shard(&QualifiedName::new(database, table)).is_none() {
                let mapping = spec.mapping(&QualifiedName::new(database, table), *mode)?;
                let plan = spec.plan(&mapping, &QualifiedName::new(database, table), *mode)?;
                let layout = spec.layout(&self.config, &mapping, &plan, &annotations);
                unused.update(client, self.pipeline(), &plan, layout).await.map_err(failed)?;
            }
        }

        let mut all_notes = BTreeMap::from([(source.clone(), notes.clone())]);
        let (floor, unfit) =
            prepare_targets(&self.config, client, &Patience::default(), &targets, &annotations, &mut all_notes, None)
                .await?;
        if let Some((_, problem)) = unfit.into_iter().next() {
            return Err(PrepareError::Refused(problem));
        }

        let found = all_notes.remove(&source).unwrap_or_default();
        let is_taken_over_alike = found.targets.agree(&notes.targets, |target| &target.awaits_replacement)
            && found.targets.agree(&notes.targets, |target| &target.has_earlier_shard_rows)
            && found.targets.agree(&notes.targets, |target| &target.continues_history);
        if !is_taken_over_alike {
            return Err(PrepareError::Later(
                "its table in Doris has just been created or loaded by someone else".to_owned(),
            ));
        }
        if !found.targets.agree(&notes.targets, |target| &target.adopted_key) {
            return Err(PrepareError::Later("the key of its table in Doris has changed".to_owned()));
        }
        Ok((floor, found.keeps_rows))
    }

    /// Says which privileges the Doris user lacks in these databases, if Doris shows that it lacks any.
    pub(crate) async fn missing_privileges(&self, databases: BTreeSet<String>) -> Option<String> {
        let client = self.client.as_ref()?;
        let mut grants = Vec::new();
        for database in databases {
            grants
                .extend(client.checks().missing_grant(&database, self.config.doris_privileges(&database)).await.ok()?);
        }
        (!grants.is_empty()).then(|| format!("the Doris user (sink.user) lacks privileges. Run: {}", grants.join("; ")))
    }

    /// Replaces the advice to grant one privilege in Doris with all that the table needs.
    pub(crate) async fn with_advice<T>(
        &self,
        table: &QualifiedName,
        result: Result<T, PrepareError>,
    ) -> Result<T, PrepareError> {
        match result {
            Err(PrepareError::Denied(reason)) => {
                let targets = self.config.routes.targets(&table.database, &table.table, self.case);
                let databases = targets.into_iter().map(|target| target.name.database.to_string()).collect();
                Err(PrepareError::Denied(self.missing_privileges(databases).await.unwrap_or(reason)))
            }
            other => other,
        }
    }

    /// Reads a table's definition, and a position at the end of the binlog at which it had that definition.
    async fn read_stable_table(
        &self,
        connection: &mut Connection,
        name: &QualifiedName,
    ) -> Result<(CatalogTable, Collations, Position), PrepareError> {
        let (before, _) = self.read_table(connection, name).await?;
        let fence = reader::high_watermark(connection).await?;
        let (table, collations) = self.read_table(connection, name).await?;
        if before != table {
            return Err(changed_meanwhile());
        }
        Ok((table, collations, fence))
    }

    /// A refusal would give up the changes of a new table, although a statement may just have altered or dropped it.
    async fn failed_read(
        &self,
        connection: &mut Connection,
        as_read: &millstream_binlog::TableSchema,
        error: millstream_wire::Error,
    ) -> PrepareError {
        let is_missing = absence::is_missing(&error);
        let error = PrepareError::from(error);
        if matches!(error, PrepareError::Later(_)) {
            return error;
        }

        let now = self.read_table(connection, &QualifiedName::of(as_read)).await;
        if !is_missing && now.is_ok_and(|(now, _)| now.schema == *as_read) { error } else { changed_meanwhile() }
    }

    async fn read_table(
        &self,
        connection: &mut Connection,
        key: &QualifiedName,
    ) -> Result<(CatalogTable, Collations), PrepareError> {
        let pattern = format!("{}.{}", key.database, key.table);
        let patterns = TablePatterns::parse(&[&pattern])
            .map_err(|e| PrepareError::Refused(e.into_iter().map(|(_, message)| message).collect()))?;

        match catalog::is_table(connection, &key.database, &key.table, self.case).await? {
            Some(true) => {}
            Some(false) => return Err(PrepareError::NoTable),
            None => return Err(PrepareError::Gone(reader::high_watermark(connection).await?)),
        }

        let read = catalog::read_with(connection, &patterns, &self.config.table_rules).await;
        let Catalog { tables, collations, .. } = match read {
            Ok(mut catalog) => {
                catalog.configure(&self.config, |_, _| true);
                catalog
            }
            Err(e) => {
                return Err(match e.connection() {
                    Some(wire) if wire.is_retryable() || wire.is_transport() || exact::is_locked(wire) => {
                        PrepareError::Later(wire.to_string())
                    }
                    Some(wire) if absence::is_missing(wire) => changed_meanwhile(),
                    Some(_) => PrepareError::Denied(chain(&e)),
                    None => PrepareError::Refused(e.to_string()),
                });
            }
        };

        // The catalog lookup treats `*` in a name as a wildcard and may return other tables too, so compare the names.
        let same = |t: &CatalogTable| {
            self.case.same(&t.schema.database, &key.database) && self.case.same(&t.schema.table, &key.table)
        };
        let found = tables.into_iter().find(same).map(|table| (table, collations));
        found.ok_or_else(|| PrepareError::Later("the table changed while its schema was being read".to_owned()))
    }
}
