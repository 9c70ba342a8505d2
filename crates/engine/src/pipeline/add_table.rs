//! A table that the configuration wants and that is not captured yet: what has to be known and made before it is added.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_binlog::{Position, TableSchema};
use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::table::ExistingColumn;
use millstream_wire::{ConnectOptions, Connection};

use crate::checkpoint::{PendingChanges, Renewal, Step, StoredTarget, TableNotes};
use crate::config::{Config, Drops, NameCase, OnPoison, TablePatterns};
use crate::delivery::{TableMode, TargetNo, TargetState};
use crate::dispatch::TableVersion;
use crate::error::{RunError, RunErrorKind};
use crate::key::Collations;
use crate::pipeline::quarantine::FailedTargets;
use crate::pipeline::targets::{ToCapture, planned, prepare_targets, targets_of};
use crate::schema::catalog::{self, Catalog, CatalogTable};
use crate::schema::ddl::{Definition, Facts, Question};
use crate::schema::hidden::renamed_after_gap;
use crate::schema::reach;
use crate::sink::evolve::fit::{for_another_table, lost_by_rebuild};
use crate::sink::evolve::plan::{Read, may_read, would_lose};
use crate::sink::evolve::run::{JOB_PATIENCE, create_beside, passes, rebuild_name};
use crate::snapshot::ReadError;
use crate::snapshot::dialect::ChunkReadMode;
use crate::snapshot::reader;

/// A source table by database and name.
pub(crate) type TableKey = (String, String);

#[derive(Clone)]
/// A table that can be added once the stream has passed `fence` without a statement about it.
pub(crate) struct Prepared {
    pub(crate) table: ToCapture,
    pub(crate) version: TableVersion,
    pub(crate) collations: Collations,
    /// The end of the log at a moment when the table was what it is here.
    pub(crate) fence: Position,
    /// Its targets, without numbers; [`TablePreparer::make_targets`] makes them.
    pub(crate) targets: Vec<StoredTarget>,
    /// Set if a table of its name was captured before.
    pub(crate) renewal: Option<Renewal>,
    pub(crate) notes: TableNotes,
}

/// Why a table is not prepared.
#[derive(Debug)]
pub(crate) enum PrepareError {
    /// It is not there, or may not be seen: if the stream does not say up to this end of the log that it is gone, it is the latter.
    Gone(Position),
    /// It is a view or a sequence, whose rows are nobody's.
    NoTable,
    /// It cannot be captured, and why.
    Refused(String),
    /// Not now: the source or the sink is away, or the table changes.
    Later(String),
}

impl From<RunError> for PrepareError {
    fn from(e: RunError) -> Self {
        if e.kind() == RunErrorKind::Away { Self::Later(e.to_string()) } else { Self::Refused(e.to_string()) }
    }
}

impl From<millstream_wire::Error> for PrepareError {
    fn from(e: millstream_wire::Error) -> Self {
        let is_transient = e.is_retryable() || e.is_transport() || e.is_connect();
        if is_transient { Self::Later(e.to_string()) } else { Self::Refused(e.to_string()) }
    }
}

impl From<ReadError> for PrepareError {
    fn from(e: ReadError) -> Self {
        let is_transient = e.is_retryable() || e.connection().is_some_and(millstream_wire::Error::is_transport);
        if is_transient { Self::Later(e.to_string()) } else { Self::Refused(e.to_string()) }
    }
}

fn unanswered(e: SinkError) -> PrepareError {
    if passes(&e) { PrepareError::Later(e.to_string()) } else { PrepareError::Refused(e.to_string()) }
}

/// Targets, each with the table whose place it is to take if it is filled beside one.
type Made = Vec<(StoredTarget, Option<String>)>;

/// Prepares tables, each on a connection of its own.
pub(crate) struct TablePreparer {
    pub(crate) config: Config,
    pub(crate) client: Option<Arc<DorisClient>>,
    pub(crate) connect: ConnectOptions,
    pub(crate) server_uuid: String,
    pub(crate) case: NameCase,
    pub(crate) dialect: ChunkReadMode,
}

impl TablePreparer {
    /// Reads the table's schema and finds its targets. `taken` are target tables of other tables.
    pub(crate) async fn prepare(
        &self,
        key: &TableKey,
        taken: &[TableKey],
        renewal: Option<Renewal>,
    ) -> Result<Prepared, PrepareError> {
        let mut connection = self.connection().await?;
        let (before, _) = self.look(&mut connection, key).await?;
        let fence = reader::high_watermark(&mut connection).await?;
        let (table, collations) = self.look(&mut connection, key).await?;
        if before != table {
            return Err(PrepareError::Later("it changes while it is looked at".to_owned()));
        }
        let (database, name) = (&table.schema.database, &table.schema.table);
        if !table.engine.eq_ignore_ascii_case("InnoDB") {
            return Err(PrepareError::Refused(format!("its engine {} has no consistent reads", table.engine)));
        }
        table.key_codec(&collations).map_err(|e| PrepareError::Refused(e.to_string()))?;
        let targets: Vec<StoredTarget> = targets_of(&self.config, database, name, self.case)
            .into_iter()
            .map(|(sink, mode)| StoredTarget {
                target: TargetNo(0),
                source: (database.clone(), name.clone()),
                sink,
                mode,
                state: TargetState::default(),
                quarantine: None,
                emptying: false,
            })
            .collect();
        for (i, target) in targets.iter().enumerate() {
            let same = |other: &TableKey| {
                other.0.to_lowercase() == target.sink.0.to_lowercase()
                    && other.1.to_lowercase() == target.sink.1.to_lowercase()
            };
            if taken.iter().chain(targets.iter().take(i).map(|t| &t.sink)).any(same) {
                let (database, table) = &target.sink;
                return Err(PrepareError::Refused(format!("its target {database}.{table} belongs to another table")));
            }
        }
        let notes =
            renewal.as_ref().map_or_else(TableNotes::default, |Renewal { notes, columns, statement, .. }| {
                let excluded = (self.config.table_rules.excluded_names(database, name, self.case), &*notes.excluded);
                let last = Some(format!("schema change {statement:?}: the table is read anew"));
                TableNotes { excluded: renamed_after_gap(excluded, columns, &table.schema), last, ..notes.clone() }
            });
        let table = ToCapture::new(&self.config, self.case, table.into(), &notes)?;
        let version =
            table.version(&self.config, self.case, &collations).map_err(|e| PrepareError::Refused(e.to_string()))?;
        let access = &version.access;
        // A right that is missing, or a condition that does not fit, must not stop the run later.
        let tried = if access.is_whole() { Ok(access.sql.none()) } else { access.sql.chunk(None, None, 0) };
        if let Ok(tried) = tried {
            connection.execute(&tried).await?;
        }
        connection.close().await;
        Ok(Prepared { table, version, collations, fence, targets, renewal, notes })
    }

    /// What the catalog says of the objects of a statement.
    pub(crate) async fn answer(&self, question: &Question) -> Result<Facts, PrepareError> {
        let mut connection = self.connection().await?;
        let mut facts = reach::answer(&mut connection, question).await?;
        for name in &question.definitions {
            let found = match self.look(&mut connection, name).await {
                Ok((CatalogTable { schema, index, defaults, whole, engine, .. }, _))
                    if engine.eq_ignore_ascii_case("InnoDB") =>
                {
                    let log_end = reader::high_watermark(&mut connection).await?;
                    Some(Definition { schema, index, defaults, whole, log_end })
                }
                Err(e @ PrepareError::Later(_)) => return Err(e),
                _ => None,
            };
            facts.definitions.insert(name.clone(), found);
        }
        connection.close().await;
        Ok(facts)
    }

    /// How the texts of a table's key are ordered.
    pub(crate) async fn collations(&self, schema: &TableSchema) -> Result<Collations, RunError> {
        let read = async {
            let mut connection = crate::connect::connect(&self.connect).await?;
            let collations = Collations::read(&mut connection, [schema]).await;
            connection.close().await;
            collations
        };
        read.await
            .map_err(|e| RunError::away(format!("the source does not say how a key is ordered: {e}")).source_lost())
    }

    /// A connection to the server that the stream comes from.
    async fn connection(&self) -> Result<Connection, PrepareError> {
        let mut connection = crate::connect::connect(&self.connect).await?;
        reader::session_setup(&mut connection, self.dialect).await?;
        let uuid = reader::server_identity(&mut connection).await?;
        if uuid == self.server_uuid {
            return Ok(connection);
        }
        Err(PrepareError::Later(format!("the source answered as another server ({uuid})")))
    }

    /// Creates, compares, empties or keeps the targets of a table that is about to be added: not before, as it may change until
    /// then. The least era whose sequence numbers are above those that the targets hold.
    ///
    /// Upsert targets that are there from an earlier table of its name are made anew beside the old ones. `asked`: whatever these hold.
    pub(crate) async fn make_targets(
        &self,
        prepared: &mut Prepared,
        asked: bool,
        pipeline: u64,
    ) -> Result<(u32, Made), PrepareError> {
        let (mut floor, mut made) = (0, Vec::new());
        for mut target in prepared.targets.clone() {
            let is_old = prepared.renewal.as_ref().is_some_and(|renewal| renewal.targets.contains(&target.sink));
            let client = self.client.as_deref().filter(|_| is_old);
            let found = match client {
                Some(client) => client.describe_table(&target.sink.0, &target.sink.1).await.map_err(unanswered)?,
                None => None,
            };
            let mut place = None;
            match client.zip(found) {
                None => floor = floor.max(self.make_new(prepared, &target).await?),
                Some((client, found)) if target.mode == TableMode::Append => {
                    self.may_renew(prepared, &target, &[], asked)?;
                    let plan = planned(Some(&prepared.table), &target)?;
                    let steps = for_another_table(&plan, found.columns, &mut prepared.notes.kept_in_history);
                    for step in steps.iter().filter_map(Step::of_columns) {
                        client
                            .alter_table((&plan.database, &plan.table), &step, JOB_PATIENCE)
                            .await
                            .map_err(unanswered)?;
                    }
                }
                Some((client, found)) => {
                    self.may_renew(prepared, &target, &found.columns, asked)?;
                    let old = place.insert(target.sink.1.clone());
                    target.sink.1 = rebuild_name(pipeline, old);
                    let plan = planned(Some(&prepared.table), &target)?;
                    create_beside(client, (old, &found.columns), &plan, &prepared.notes).await.map_err(unanswered)?;
                }
            }
            made.push((target, place));
        }
        Ok((floor, made))
    }

    async fn make_new(&self, prepared: &mut Prepared, target: &StoredTarget) -> Result<u32, RunError> {
        let (tables, targets) = (core::slice::from_ref(&prepared.table), core::slice::from_ref(target));
        let mut poisoned = FailedTargets::new(&self.config.sink, OnPoison::Stop, targets);
        let (none, mut pending) = (BTreeMap::new(), PendingChanges::default());
        let client = self.client.as_deref();
        let floor = prepare_targets(&self.config, client, tables, targets, &none, &mut pending, &mut poisoned).await?;
        prepared.notes.keeps_rows |= pending.notes(&target.source.0, &target.source.1).keeps_rows;
        Ok(floor)
    }

    /// Whether the table may be read for an old target, of which these columns would go; the notes then say so.
    fn may_renew(
        &self,
        prepared: &mut Prepared,
        target: &StoredTarget,
        columns: &[ExistingColumn],
        asked: bool,
    ) -> Result<(), PrepareError> {
        let Prepared { table, notes, renewal: Some(renewal), .. } = prepared else { return Ok(()) };
        let policy = self.config.table_rules.schema(&renewal.database, &renewal.table, self.case);
        let asked = asked || renewal.asked;
        if asked || !renewal.altered || policy.drops == Drops::Follow {
            notes.superseded.retain(|name| !renewal.columns.contains(name));
            notes.superseded.extend_from_slice(&renewal.columns);
        }
        if asked {
            notes.emptied();
            return Ok(());
        }
        let lost = lost_by_rebuild(columns, &planned(Some(table), target)?, notes);
        let may = if lost.is_empty() { may_read(Read::Rebuild, policy, notes) } else { Err(would_lose(&lost)) };
        may.map_err(|why| {
            PrepareError::Refused(format!(
                "{}.{} does not follow {:?}: {why}. Copy what is to be saved, then `millstream resync -c FILE --truncate {}.{}`",
                target.sink.0, target.sink.1, renewal.statement, renewal.database, renewal.table
            ))
        })
    }

    async fn look(
        &self,
        connection: &mut Connection,
        key: &TableKey,
    ) -> Result<(CatalogTable, Collations), PrepareError> {
        let pattern = format!("{}.{}", key.0, key.1);
        let patterns = TablePatterns::parse(&[&pattern])
            .map_err(|e| PrepareError::Refused(e.into_iter().map(|(_, message)| message).collect()))?;
        match catalog::is_table(connection, &key.0, &key.1, self.case).await? {
            Some(true) => {}
            Some(false) => return Err(PrepareError::NoTable),
            None => return Err(PrepareError::Gone(reader::high_watermark(connection).await?)),
        }
        let read = catalog::read_with(connection, &patterns, &self.config.table_rules).await;
        let Catalog { tables, collations, .. } = match read {
            Ok(mut catalog) => {
                catalog.read_whole(|database, table| self.config.may_lack_key(database, table, self.case));
                catalog
            }
            Err(e) => {
                return Err(match e.connection() {
                    Some(wire) if wire.is_retryable() || wire.is_transport() => PrepareError::Later(wire.to_string()),
                    _ => PrepareError::Refused(e.to_string()),
                });
            }
        };
        // A name may hold a `*`, which is a pattern then.
        let same =
            |t: &CatalogTable| self.case.same(&t.schema.database, &key.0) && self.case.same(&t.schema.table, &key.1);
        let found = tables.into_iter().find(same).map(|table| (table, collations));
        found.ok_or_else(|| PrepareError::Later("it changes while it is looked at".to_owned()))
    }
}
