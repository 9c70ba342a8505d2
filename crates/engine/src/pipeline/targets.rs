//! Resolves captured tables and their targets: assigns target numbers, prepares the Doris tables, and builds the
//! encoders.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::jsonl::EventEncoder;
use millstream_doris_sink::layout::TableLayout;
use millstream_doris_sink::table::FoundTable;
use millstream_doris_sink::{Batch, EncodeOptions, InvalidDate, RowEncoder, SinkError, TargetTable, ValueRules};
use millstream_wire::Connection;

use super::shards::{self, PlannedShard};
use crate::checkpoint::{PendingChanges, ResyncRequest, StoredState, StoredTable, StoredTarget, TableNotes};
use crate::config::{self, Changes, Config, NameCase};
use crate::delivery::sink_mode;
use crate::delivery::{TableMode, TargetNo, TargetState};
use crate::dispatch::TableVersion;
use crate::error::{RESYNC_HINT, RunError};
use crate::key::{Collations, KeyCodec, UnsupportedKey};
use crate::merge::GroupId;
use crate::pipeline::siblings::{Siblings, merged_targets};
use crate::pipeline::upgrade;
use crate::reason::StopReason;
use crate::schema::annotations::Annotations;
use crate::schema::catalog::{self, Catalog, CatalogTable, UniqueIndex};
use crate::schema::default::ColumnDefault;
use crate::schema::hidden::{self, Unseen};
use crate::schema::ident::QualifiedName;
use crate::schema::shape::{self, Shape, SourceTable};
use crate::schema::trusted_key;
use crate::schema::versioned;
use crate::sink::account::RowAccount;
use crate::sink::deferred::Deferred;
use crate::sink::doris::atomic::Staging;
use crate::sink::doris::empty::empty_for_snapshot;
use crate::sink::layout::ColumnNames;
use crate::sink::mapping::RowMapping;
use crate::sink::open_load::{OpenLoad, Writer};
use crate::sink::partition::{self, Partitioning};
use crate::sink::replacement::Replacement;
use crate::sink::schedule::millis;
use crate::sink::sequence::era_above;
use crate::sink::spill::{Pieces, Spilled};
use crate::sink::throttle::Throttle;
use crate::sink::values;
use crate::snapshot::pool::TableReader;
use crate::snapshot::sql::TableSql;
use crate::source::identity::SourceFacts;
use crate::topology::Topology;

/// What a start goes on from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartMode {
    /// Nothing: the pipeline is new.
    New,
    /// The last durable record.
    Kept,
    /// Nothing any more: every table is to be read again into emptied targets. Whatever the source has purged, reset or altered
    /// since, and whatever cannot be followed, it begins at the source's position of now.
    Dropped,
}

impl StartMode {
    pub(crate) fn of(config: &Config, state: Option<&StoredState>, case: NameCase) -> Self {
        let Some(state) = state.filter(|s| s.source.is_some()) else { return Self::New };
        let captured = |t: &&StoredTable| config.source.tables.captures(&t.schema.database, &t.schema.table, case);
        let emptied = |t: &StoredTable| {
            let is_same = |r: &&ResyncRequest| r.database == t.schema.database && r.table == t.schema.table;
            state.resync.iter().find(is_same).is_some_and(|r| r.truncate)
        };
        let mut tables = state.tables.iter().filter(captured).peekable();
        // An engine releases a table as soon as it is to be emptied.
        let is_any = tables.peek().is_some() || !state.resync.is_empty() && state.resync.iter().all(|r| r.truncate);
        if is_any && tables.all(emptied) { Self::Dropped } else { Self::Kept }
    }
}

type Bound = Result<Option<Shape>, String>;

/// A table to capture.
#[derive(Clone, Debug)]
pub(crate) struct ToCapture {
    /// As the log has it.
    pub(crate) schema: Arc<TableSchema>,
    /// The unique index that is its key, if that is not the primary key.
    pub(crate) index: Option<String>,
    /// Each column's default.
    pub(crate) defaults: Arc<[ColumnDefault]>,
    /// Ordinals of columns that no target gets, ascending.
    pub(crate) excluded: Vec<usize>,
    /// It is read in one piece: no key leads through it.
    whole: bool,
    /// How its server compares names.
    case: NameCase,
    /// The shape of each target, or why its settings do not fit. Empty if the table has no shape settings.
    shapes: Vec<((String, String), Bound)>,
    values: config::TableValues,
    /// Its merged targets, each with its shard name there.
    shards: Vec<((String, String), String)>,
    /// Of each target. Empty if the configuration has no `partition`, and no target has further key columns.
    partitionings: Vec<((String, String), Partitioning)>,
}

impl ToCapture {
    pub(crate) fn new(
        config: &Config,
        case: NameCase,
        table: StoredTable,
        notes: &TableNotes,
    ) -> Result<Self, RunError> {
        let StoredTable { schema, index, defaults, whole } = table;
        let excluded = hidden::excluded(&config.table_rules, &schema, &defaults, &notes.excluded, case);
        let excluded = excluded.map_err(|e| StopReason::TableRefused.refused(e.join("\n")))?;
        let values = config.values().of(&schema.database, &schema.table, case);
        let source =
            SourceTable { schema: &schema, defaults: &defaults, excluded: &excluded, history: &notes.shaped, whole };
        let is_partitioned = config.all_partitions().next().is_some() || !notes.adopted_keys.is_empty();
        let targets =
            if is_partitioned { config.routes.targets(&schema.database, &schema.table, case) } else { Vec::new() };
        let partitioning = |config::Target { database, table, mode }| {
            let target = ((&*database, &*table), mode == TableMode::Upsert && !schema.key.is_empty());
            let partitioning = Partitioning::of((config, case), name(&schema), target, notes);
            ((database, table), partitioning)
        };
        let partitionings = targets.into_iter().map(partitioning).collect();
        let mut shapes = Vec::new();
        if !config.shapes().of_table(name(&schema), case).is_empty() {
            for (sink, mode) in targets_of(config, &schema, case, |_| false) {
                let shape = shape::bind(config, case, source, ((&sink.0, &sink.1), mode));
                shapes.push((sink, shape));
            }
        }
        Ok(Self {
            shards: config.shards_of(name(&schema), case),
            partitionings,
            shapes,
            schema: Arc::new(schema),
            index,
            defaults: defaults.into(),
            excluded,
            whole,
            case,
            values,
        })
    }

    /// What is kept of it in the state.
    pub(crate) fn stored(&self) -> StoredTable {
        let (schema, index) = ((*self.schema).clone(), self.index.clone());
        StoredTable { schema, index, defaults: self.defaults.to_vec(), whole: self.whole }
    }

    /// The columns that no target gets.
    pub(crate) fn excluded_names(&self) -> Vec<String> {
        self.excluded.iter().filter_map(|i| Some(self.schema.columns.get(*i)?.name.clone())).collect()
    }

    /// The excluded columns that no expression reads either.
    fn unread(&self) -> Vec<usize> {
        let shapes = || self.shapes.iter().filter_map(|(_, shape)| shape.as_ref().ok()?.as_ref());
        let is_read = |at: &usize| shapes().flat_map(Shape::formulas).any(|f| f.program.inputs().contains(at));
        self.excluded.iter().copied().filter(|at| !is_read(at)).collect()
    }

    /// Fails if the shape settings of any target do not fit the table.
    pub(crate) fn check_shapes(&self) -> Result<(), RunError> {
        let mut sinks = self.shapes.iter().map(|(sink, _)| sink).chain(self.partitionings.iter().map(|(sink, _)| sink));
        sinks.try_for_each(|sink| self.mapping((&sink.0, &sink.1)).map(drop))
    }

    /// The table in Doris that the rows of `mapping` need under this name.
    pub(crate) fn plan(
        &self,
        mapping: &RowMapping,
        (database, table): (&str, &str),
        mode: TableMode,
    ) -> Result<TargetTable, RunError> {
        let mut plan = values::plan(mapping.schema(), &self.values(mapping), (database, table), sink_mode(mode))
            .map_err(|e| StopReason::TableRefused.refused(e.to_string()))?;
        partition::require_value(mapping, &mut plan);
        Ok(if self.shard((database, table)).is_some() { plan.merged() } else { plan })
    }

    /// Its shard name in a target, if that is a merged table.
    pub(crate) fn shard(&self, sink: (&str, &str)) -> Option<&str> {
        self.shards.iter().find(|((database, table), _)| (&**database, &**table) == sink).map(|(_, name)| &**name)
    }

    /// How the values of its mapped rows are stored.
    pub(crate) fn values(&self, mapping: &RowMapping) -> ValueRules {
        values::rules(&self.values, (&self.schema, &self.defaults), mapping)
    }

    /// The layout of a new table for the target `plan`.
    pub(super) fn layout(
        &self,
        config: &Config,
        (mapping, plan): (&RowMapping, &TargetTable),
        annotations: &Annotations,
    ) -> TableLayout {
        let mut layout = config.layout(name(&self.schema), (&plan.database, &plan.table), self.case);
        layout.partition = mapping.partition_by();
        let names = ColumnNames::of(&self.schema, mapping, plan);
        names.annotate(&mut layout, annotations.get(&QualifiedName::of(&self.schema)));
        layout
    }

    /// What images that lack columns are completed by.
    pub(crate) fn completing(&self) -> Arc<[ColumnDefault]> {
        let unread = self.unread();
        if unread.is_empty() {
            return Arc::clone(&self.defaults);
        }
        let of = |i: usize| match unread.binary_search(&i) {
            Ok(_) => ColumnDefault::Excluded,
            Err(_) => self.defaults.get(i).cloned().unwrap_or_default(),
        };
        (0..self.schema.columns.len().max(self.defaults.len())).map(of).collect()
    }

    /// The column that says until when a row is current, if the table keeps its history.
    pub(crate) fn row_end(&self) -> Option<usize> {
        versioned::row_end(&self.defaults)
    }

    /// The columns that only the log knows.
    pub(crate) fn unseen(&self) -> Unseen {
        Unseen::of(&self.schema, &self.defaults)
    }

    /// Whether it is read in one piece: no key leads through it.
    pub(crate) const fn is_whole(&self) -> bool {
        self.whole
    }

    /// Whether the target is one of its own.
    pub(crate) fn is_source_of(&self, target: &StoredTarget) -> bool {
        self.schema.database == target.source.0 && self.schema.table == target.source.1
    }

    /// The table as one target knows it. `sink` is the name that its route gives it, also during a rebuild.
    pub(crate) fn mapping(&self, sink: (&str, &str)) -> Result<RowMapping, RunError> {
        let mapping = self.unpartitioned(sink)?;
        match self.partitionings.iter().find(|((database, table), _)| (&**database, &**table) == sink) {
            Some((_, partitioning)) => partitioning.apply(mapping).map_err(|why| StopReason::TableRefused.refused(why)),
            None => Ok(mapping),
        }
    }

    /// The further key columns that a table which a user has created for the upsert target `sink` needs.
    pub(crate) fn further_keys(&self, sink: (&str, &str), found: &FoundTable) -> Result<Vec<String>, RunError> {
        let mut table = self.clone();
        table.partitionings.iter_mut().for_each(|(_, partitioning)| partitioning.adopted.clear());
        let mapping = table.mapping(sink)?;
        Ok(partition::further_keys(&mapping, &table.plan(&mapping, sink, TableMode::Upsert)?, found))
    }

    fn unpartitioned(&self, sink: (&str, &str)) -> Result<RowMapping, RunError> {
        let shape = match self.shapes.as_slice() {
            [] => Ok(None),
            [(_, only)] => only.clone(),
            all => all.iter().find(|(name, _)| (&*name.0, &*name.1) == sink).map_or_else(
                || Err(format!("no route leads to {}.{}, so its shape is unknown", sink.0, sink.1)),
                |(_, shape)| shape.clone(),
            ),
        };
        if let Some(shape) = shape.map_err(|why| StopReason::TableRefused.refused(why))? {
            return Ok(RowMapping::shaped(shape));
        }
        let shown = RowMapping::new(&self.schema, &self.excluded);
        let may_have_row_id = self.index.is_some() || self.whole;
        Ok(if self.unseen().are_behind() || may_have_row_id { shown.bounded(&self.schema) } else { shown })
    }

    /// The table as it is until a statement makes it another one.
    pub(crate) fn version(
        &self,
        config: &Config,
        case: NameCase,
        collations: &Collations,
    ) -> Result<TableVersion, UnsupportedKey> {
        Ok(TableVersion {
            schema: Arc::clone(&self.schema),
            index: self.index.clone(),
            defaults: self.completing(),
            row_end: self.row_end(),
            unseen: self.unseen(),
            access: Arc::new(self.access(config, case, collations)?),
        })
    }

    /// What chunks of it are read by.
    fn access(&self, config: &Config, case: NameCase, collations: &Collations) -> Result<TableReader, UnsupportedKey> {
        let codec = if self.is_whole() { KeyCodec::none() } else { KeyCodec::of_rows(&self.schema, collations)? };
        let filter = config.table_rules.filter(&self.schema.database, &self.schema.table, case);
        let sql = TableSql::new(&self.schema, &codec, self.index.as_deref()).without(&self.unread()).filtered(filter);
        Ok(TableReader { schema: Arc::clone(&self.schema), sql, codec })
    }
}

/// Database and name.
pub(crate) fn name(schema: &TableSchema) -> (&str, &str) {
    (&schema.database, &schema.table)
}

/// Where each table is among `tables`, by its name: there may be thousands.
pub(crate) fn by_name(tables: &[ToCapture]) -> HashMap<(&str, &str), usize> {
    tables.iter().enumerate().map(|(i, t)| (name(&t.schema), i)).collect()
}

/// The tables of the configuration.
#[derive(Default)]
pub(crate) struct Tables {
    /// Those that are captured from the first event on: those of the state as they were stored, and all where nothing is gone
    /// on from.
    pub(crate) captured: Vec<ToCapture>,
    /// Those that are added while the stream goes on, each for itself: new ones of a pipeline that has run before.
    pub(crate) appeared: Vec<(String, String)>,
    /// Those of the state that the configuration does not name any more.
    pub(crate) forgotten: Vec<(String, String)>,
    /// Those whose targets are all quarantined, and which the source no longer has.
    pub(crate) vanished: Vec<(String, String)>,
    /// Those of the state whose rows cannot be told apart any more as they were, and why.
    pub(crate) unfit: Vec<((String, String), String)>,
    /// What is to be remembered of those that begin anew as the catalog has them.
    pub(crate) notes: Vec<((String, String), TableNotes)>,
}

/// Finds the tables of the configuration in the state and in the catalog.
pub(crate) async fn tables(
    config: &Config,
    control: &mut Connection,
    facts: &SourceFacts,
    state: &StoredState,
    pending: &PendingChanges,
    past: StartMode,
) -> Result<Tables, RunError> {
    let all: HashSet<(&str, &str)> = state.tables.iter().map(|t| name(&t.schema)).collect();
    let stored = |database: &str, table: &str| all.contains(&(database, table));
    let left_out = state.left_out();
    let is_out = |database: &str, table: &str| past == StartMode::Kept && left_out.contains(&(database, table));
    // What has become of a table since, the stream will say.
    let is_behind = past == StartMode::Kept && !state.stream.passed.is_superset(&facts.now());
    let follows =
        |database: &str, table: &str| config.table_rules.schema(database, table, facts.case).changes == Changes::Follow;
    let known = |database: &str, table: &str| match past {
        StartMode::New => true,
        StartMode::Kept => stored(database, table) && !is_out(database, table) && !follows(database, table),
        StartMode::Dropped => stored(database, table),
    };
    let read = catalog::read_known(control, &config.source.tables, &config.table_rules, known);
    let mut catalog = read.await.map_err(|e| {
        if e.connection().is_some() {
            RunError::away(e.to_string())
        } else {
            StopReason::TableRefused.refused(e.to_string())
        }
    })?;
    catalog.configure(config, |database, table| past == StartMode::Kept && stored(database, table));
    let in_catalog: HashMap<_, _> = catalog.tables.iter().map(|t| (name(&t.schema), t)).collect();
    let mut tables = Tables::default();
    for stored in &state.tables {
        let schema = &stored.schema;
        if !config.source.tables.captures(&schema.database, &schema.table, facts.case) {
            tables.forgotten.push((schema.database.clone(), schema.table.clone()));
            continue;
        }
        if past == StartMode::Dropped {
            // Nothing comes any more that was logged by the schema of before: the catalog's counts, if it is still there.
            let is_same = |t: &CatalogTable| t.schema.database == schema.database && t.schema.table == schema.table;
            if !catalog.tables.iter().any(is_same) {
                tables.forgotten.push((schema.database.clone(), schema.table.clone()));
            }
            continue;
        }
        if is_out(&schema.database, &schema.table) {
            let key = (schema.database.clone(), schema.table.clone());
            let is = |(d, t, _): &&(String, String, Vec<String>)| *d == key.0 && *t == key.1;
            let now = catalog.tables.iter().find(|t| t.schema.database == key.0 && t.schema.table == key.1);
            if now.is_none() && catalog.left_out.iter().find(is).is_none() {
                tables.vanished.push(key);
            }
            let mut notes = pending.notes(&schema.database, &schema.table);
            if follow_configuration(config, facts.case, name(schema), &mut notes) {
                tables.notes.push(((schema.database.clone(), schema.table.clone()), notes.clone()));
            }
            tables.captured.push(ToCapture::new(config, facts.case, stored.clone(), &notes)?);
            continue;
        }
        let index = stored.index.as_ref().filter(|_| !(is_behind && follows(&schema.database, &schema.table)));
        let index = index.filter(|index| *index != trusted_key::NO_INDEX);
        if let Some(reason) = index.and_then(|index| lacks_index(&catalog, stored, index)) {
            tables.unfit.push(((schema.database.clone(), schema.table.clone()), reason));
        }
        let (mut table, mut notes) = (stored.clone(), pending.notes(&schema.database, &schema.table));
        if upgrade::is_outdated(stored)
            && let Some(now) = in_catalog.get(&name(schema))
            && upgrade::complete(&mut table, now)
        {
            notes.request_check();
            tables.notes.push(((schema.database.clone(), schema.table.clone()), notes.clone()));
        }
        if follow_configuration(config, facts.case, name(schema), &mut notes) {
            tables.notes.push(((schema.database.clone(), schema.table.clone()), notes.clone()));
        }
        let is_in_memory = in_catalog.get(&name(schema)).is_some_and(|now| now.engine.eq_ignore_ascii_case("MEMORY"));
        let has_upserts = || {
            state.targets.iter().any(|t| t.mode == TableMode::Upsert && (&*t.source.0, &*t.source.1) == name(schema))
        };
        if is_in_memory && crate::schema::storage::may_empty_silently(control.version()) && has_upserts() {
            notes.request_check();
            tables.notes.push(((schema.database.clone(), schema.table.clone()), notes.clone()));
        }
        // The configuration may call a column of the key by the name that it had.
        let key = config.table_rules.key(&schema.database, &schema.table, facts.case).unwrap_or_default();
        if notes.since.is_none() || key.iter().all(|name| hidden::is_among(name, &stored.column_names())) {
            let same = config.table_rules.has_key(schema, facts.case);
            same.map_err(|e| StopReason::TableRefused.refused(format!("{e}, or {RESYNC_HINT}")))?;
        }
        tables.captured.push(ToCapture::new(config, facts.case, table, &notes)?);
    }
    let helpers = catalog.migration_helpers(&config.source.tables);
    for (database, table, _) in catalog.left_out {
        if !stored(&database, &table) {
            tables.appeared.push((database, table));
        }
    }
    let mut siblings: BTreeMap<_, Siblings> = BTreeMap::new();
    let all = state.tables.iter().map(|t| &t.schema).chain(catalog.tables.iter().map(|t| &t.schema));
    for schema in all.filter(|_| past != StartMode::Kept) {
        for sink in merged_targets(config, facts.case, name(schema)) {
            siblings.entry(sink).or_default().add(schema, &pending.notes(&schema.database, &schema.table));
        }
    }
    for table in catalog.tables {
        let (database, name) = (&table.schema.database, &table.schema.table);
        if !stored(database, name) && helpers.contains(&(database.clone(), name.clone())) {
            // The loop leaves it out, and says so.
            tables.appeared.push((database.clone(), name.clone()));
            continue;
        }
        let fit = table.key_codec(&catalog.collations).map(drop);
        if past != StartMode::Dropped && stored(&table.schema.database, &table.schema.table) {
            continue;
        }
        let is_renewed = pending.renewals.iter().any(|renewal| renewal.database == *database && renewal.table == *name);
        if past != StartMode::Kept && !is_renewed {
            fit.map_err(|e| StopReason::TableRefused.refused(e.to_string()))?;
            // For a new pipeline, preflight has done this.
            if past == StartMode::Dropped && trusted_key::is_trusted(table.index.as_deref()) {
                let problem =
                    trusted_key::problem(control, &table.schema).await.map_err(|e| RunError::away(e.to_string()))?;
                problem.map_or(Ok(()), |problem| Err(StopReason::TableRefused.refused(problem)))?;
            }
            let mut notes = pending.notes(database, name);
            if follow_configuration(config, facts.case, (database, name), &mut notes) {
                tables.notes.push(((database.clone(), name.clone()), notes.clone()));
            }
            let configured = config.table_rules.excluded_names(database, name, facts.case);
            let is_same = |t: &&StoredTable| t.schema.database == *database && t.schema.table == *name;
            if let Some(before) = state.tables.iter().find(is_same).map(StoredTable::column_names) {
                notes.excluded = hidden::renamed_after_gap((configured, &notes.excluded), &before, &table.schema);
                let sections = config.shapes().of_table((database, name), facts.case);
                notes.shaped = notes.shaped.after_gap(&sections, &before, &table.schema);
                let frozen = core::mem::take(&mut notes.frozen_columns);
                notes.supersede(
                    before
                        .into_iter()
                        .chain(frozen)
                        .filter(|name| table.schema.columns.iter().all(|c| c.name != *name)),
                );
                tables.notes.push(((database.clone(), name.clone()), notes.clone()));
            } else {
                for of_sink in
                    merged_targets(config, facts.case, (database, name)).iter().filter_map(|s| siblings.get(s))
                {
                    if of_sink.protect(config, facts.case, &table.schema, &mut notes) {
                        tables.notes.push(((database.clone(), name.clone()), notes.clone()));
                    }
                }
            }
            tables.captured.push(ToCapture::new(config, facts.case, table.into(), &notes)?);
        } else {
            tables.appeared.push((table.schema.database, table.schema.table));
        }
    }
    Ok(tables)
}

/// Brings a table's notes in line with its shape settings. Returns whether they have changed.
pub(crate) fn follow_configuration(
    config: &Config,
    case: NameCase,
    table: (&str, &str),
    notes: &mut TableNotes,
) -> bool {
    let keeps_deleted = config.keeps_deleted(table, case);
    let is_pruned = notes.shaped.prune(&config.shapes().of_table(table, case));
    core::mem::replace(&mut notes.keeps_deleted, keeps_deleted) != keeps_deleted || is_pruned
}

/// What is wrong if the unique index by which rows were matched so far is not what it was.
fn lacks_index(catalog: &Catalog, stored: &StoredTable, index: &str) -> Option<String> {
    let schema = &stored.schema;
    let names = |of: &TableSchema, ordinals: &[usize]| -> Vec<String> {
        ordinals.iter().filter_map(|i| of.columns.get(*i)).map(|c| c.name.clone()).collect()
    };
    let wanted = names(schema, &schema.key);
    // A table that is gone says so in the stream.
    let now = catalog.tables.iter().find(|t| t.schema.database == schema.database && t.schema.table == schema.table)?;
    let fits = |u: &UniqueIndex| u.name == index && (stored.whole || u.prefix_column.is_none());
    let is_there = now.unique.iter().any(|u| fits(u) && names(&now.schema, &u.columns) == wanted);
    (!is_there).then(|| {
        format!(
            "{}.{}: the unique index {index} ({}), which identifies its rows, was dropped or changed",
            schema.database,
            schema.table,
            wanted.join(", ")
        )
    })
}

/// The targets of one table, each with its mode. `is_history` says whether a target is an append target that is not to be emptied:
/// under `sink.keyless = "append"` it stays one when its table gets a key.
pub(crate) fn targets_of(
    config: &Config,
    schema: &TableSchema,
    case: NameCase,
    is_history: impl Fn(&(String, String)) -> bool,
) -> Vec<((String, String), TableMode)> {
    let with_mode = |config::Target { database, table, mode }| {
        let sink = (database, table);
        let appends = matches!(config.sink, config::Sink::Jsonl(_))
            || is_history(&sink) && config.appends_keyless(&schema.database, &schema.table, case);
        (sink, if appends { TableMode::Append } else { mode })
    };
    config.targets(schema, case).into_iter().map(with_mode).collect()
}

pub(crate) fn new_target(
    target: TargetNo,
    source: (String, String),
    sink: (String, String),
    mode: TableMode,
) -> StoredTarget {
    StoredTarget { target, source, sink, mode, state: TargetState::default(), quarantine: None, emptying: false }
}

/// Every target of every table, with its number: old ones keep theirs.
pub(crate) fn targets(
    config: &Config,
    tables: &[ToCapture],
    facts: &SourceFacts,
    state: &StoredState,
    pending: &PendingChanges,
    past: StartMode,
) -> Result<Vec<StoredTarget>, RunError> {
    let mut next = pending.last_target(state).saturating_add(1);
    let mut targets: Vec<StoredTarget> = Vec::new();
    // One that is filled beside a table is to have its name.
    let place = |t: &StoredTarget| (t.sink.0.clone(), pending.beside.get(&t.target).unwrap_or(&t.sink.1).clone());
    let known: HashMap<_, &StoredTarget> = state.targets.iter().map(|t| ((t.source.clone(), place(t)), t)).collect();
    for ToCapture { schema: table, .. } in tables {
        let source = (table.database.clone(), table.table.clone());
        let is_history = |sink: &(String, String)| {
            past != StartMode::Dropped
                && known.get(&(source.clone(), sink.clone())).is_some_and(|t| t.mode == TableMode::Append)
        };
        for (sink, mode) in targets_of(config, table, facts.case, is_history) {
            if let Some(&known) = known.get(&(source.clone(), sink.clone())) {
                if known.mode != mode && past == StartMode::Kept {
                    return Err(StopReason::TargetChanged.refused(format!(
                        "{}.{} was loaded in a different mode before. Route to a different table, or {RESYNC_HINT}",
                        sink.0, sink.1
                    )));
                }
                let anew = || StoredTarget { mode, emptying: true, quarantine: None, ..known.clone() };
                targets.push(if past == StartMode::Dropped { anew() } else { known.clone() });
                continue;
            }
            targets.push(new_target(TargetNo(next), source.clone(), sink, mode));
            next = next.saturating_add(1);
        }
    }
    let captured = by_name(tables);
    let routed: HashSet<u32> = targets.iter().map(|t| t.target.0).collect();
    for known in state.targets.iter().filter(|t| captured.contains_key(&(t.source.0.as_str(), t.source.1.as_str()))) {
        if past == StartMode::Kept && !routed.contains(&known.target.0) {
            return Err(StopReason::TargetChanged.refused(format!(
                "{}.{} is a target of this pipeline, but no route leads to it any more. Restore the route, or \
                 {RESYNC_HINT}",
                known.sink.0, known.sink.1
            )));
        }
    }
    Ok(targets)
}

/// Creates, compares, empties or keeps the target tables. Returns the least era allowed, and the `recovered` targets whose tables are
/// no longer fit, each with the reason.
pub(crate) async fn prepare_targets(
    config: &Config,
    client: Option<&DorisClient>,
    (tables, annotations): (&[ToCapture], &Annotations),
    targets: &[StoredTarget],
    recovered: &BTreeMap<TargetNo, TargetState>,
    pending: &mut PendingChanges,
) -> Result<(u32, Vec<(TargetNo, String)>), RunError> {
    let (config::Sink::Doris(doris), Some(client), false) = (&config.sink, client, targets.is_empty()) else {
        return Ok((0, Vec::new()));
    };
    let unavailable = |e: SinkError| {
        if e.is_retryable() { RunError::away(e.to_string()) } else { StopReason::DorisRefuses.refused(e.to_string()) }
            .with_source(e)
    };
    // Describing a table fails only for a privilege, or because of the cluster.
    let unread = |e: SinkError| if e.is_auth() { unavailable(e) } else { crate::sink::unanswered(e) };
    let replicas = match doris.replication_num {
        Some(n) => n,
        None => doris.replicas(client.backends().await.map_err(unavailable)?.len()),
    };
    let (mut floor, mut unfit) = (0, Vec::new());
    let by_name = by_name(tables);
    let mut databases = HashSet::new();
    let mut shards = Vec::new();
    let (logs_each, mut created) = (targets.len() <= crate::dispatch::LOGGED_TABLES, 0usize);
    for (done, target) in targets.iter().enumerate() {
        if done > 0 && done % 1000 == 0 {
            tracing::info!(done, of = targets.len(), "preparing the targets");
        }
        let known = recovered.contains_key(&target.target);
        let (database, table) = (&target.sink.0, &target.sink.1);
        let table_of = by_name.get(&(target.source.0.as_str(), target.source.1.as_str()));
        let source = source_of(table_of.and_then(|i| tables.get(*i)), target)?;
        let mapping = source.mapping((database, pending.beside.get(&target.target).unwrap_or(table)))?;
        let plan = source.plan(&mapping, (database, table), target.mode)?;
        if !known && databases.insert(database) {
            client.ensure_database(database).await.map_err(unavailable)?;
            // Before anything is made or emptied.
            client.may_load(database, table).await.map_err(unavailable)?;
        }
        if let Some(name) = source.shard((database, table)) {
            let layout = source.layout(config, (&mapping, &plan), annotations);
            shards.push(PlannedShard { target, name, plan, layout, known, whole: source.is_whole() });
            continue;
        }
        if !known {
            crate::verify::kept::note(config, client, target).await?;
        }
        if !known && is_replaced(config, client, &plan).await? {
            let replaces = &mut pending.notes.entry(target.source.clone()).or_default().replaces;
            replaces.retain(|name| *name != target.sink);
            replaces.push(target.sink.clone());
            tracing::info!(
                table = format!("{database}.{table}"),
                "filling a new table, which will replace the existing one"
            );
            continue;
        }
        let Some(existing) = client.find_table(database, table).await.map_err(unread)? else {
            if known {
                unfit.push((target.target, format!("{database}.{table} no longer exists in Doris")));
                continue;
            }
            let mut layout = source.layout(config, (&mapping, &plan), annotations);
            layout.replicas = Some(replicas);
            client.create_table_with(&plan, &layout).await.map_err(unavailable)?;
            created = created.saturating_add(1);
            if logs_each {
                tracing::info!(table = format!("{database}.{table}"), "created target table");
            } else {
                tracing::debug!(table = format!("{database}.{table}"), "created target table");
            }
            continue;
        };
        let (mut plan, mut mapping) = (plan, mapping);
        if !known && target.mode == TableMode::Upsert {
            let (sink, before) = ((&**database, &**table), pending.notes(&target.source.0, &target.source.1));
            let further = source.further_keys(sink, &existing)?;
            if further != before.adopted_key(sink) {
                let notes = pending.notes.entry(target.source.clone()).or_default();
                notes.adopt_key(sink, further);
                let source = ToCapture::new(config, source.case, source.stored(), notes)?;
                mapping = source.mapping(sink)?;
                plan = source.plan(&mapping, sink, target.mode)?;
            }
        }
        let mut differences = partition::differences(&mapping, &plan, &existing);
        let notes = pending.notes(&target.source.0, &target.source.1);

        let name = |i: &usize| source.schema.columns.get(*i).map(|column| column.name.clone());
        // A column that is kept is another one than the excluded one which has its name now.
        let is_kept = |i: &usize| name(i).is_some_and(|name| hidden::is_among(&name, &notes.all_kept()));
        let excluded: Vec<usize> = source.excluded.iter().copied().filter(|i| !is_kept(i)).collect();
        differences.extend(crate::sink::mapping::excluded_there(&source.schema, &excluded, &plan, &existing));
        if known && !differences.is_empty() {
            unfit.push((target.target, format!("{database}.{table} was changed in Doris: {}", differences.join("; "))));
            continue;
        }
        if !differences.is_empty() {
            return Err(StopReason::TargetChanged.refused(format!(
                "{database}.{table} already exists in Doris with an incompatible definition: {}. Set sink.on_existing = \"replace\", drop it, or route to \
                 a different table",
                differences.join("; ")
            )));
        }
        if known || client.count(database, table).await.map_err(unavailable)? == 0 {
            continue;
        }
        match doris.on_existing {
            config::OnExisting::Fail => {
                return Err(StopReason::TargetHasRows.refused(format!(
                    "{database}.{table} already has rows, and this pipeline has no state for it. Set sink.on_existing \
                     = \"truncate\" to empty it, \"replace\" to swap in a new table, or \"keep\" to keep its rows"
                )));
            }
            config::OnExisting::Truncate => empty_for_snapshot(client, database, table).await.map_err(unavailable)?,
            config::OnExisting::Keep if tables.iter().any(|t| t.is_whole() && t.is_source_of(target)) => {
                return Err(StopReason::TargetHasRows.refused(format!(
                    "{database}.{table} already has rows, and they cannot be kept: its source {}.{} has no usable \
                     key, and an interrupted full table scan empties the target. Set sink.on_existing = \"truncate\", \
                     or route to a different table",
                    target.source.0, target.source.1
                )));
            }
            config::OnExisting::Keep => {
                let greatest =
                    client.max_sequence(database, table, sink_mode(target.mode)).await.map_err(unavailable)?;
                pending.notes.entry(target.source.clone()).or_default().keeps_rows |= target.mode == TableMode::Upsert;
                floor = floor.max(greatest.map_or(0, era_above));
                tracing::warn!(
                    table = format!("{database}.{table}"),
                    "keeping the existing rows of this target; rows already deleted in the source stay in Doris"
                );
            }
        }
    }
    if !logs_each && created > 0 {
        tracing::info!(tables = created, "created target tables");
    }
    let shard_floor = shards::prepare((config, client, replicas), &shards, pending, &mut unfit).await?;
    Ok((floor.max(shard_floor), unfit))
}

/// Whether a new target's table exists and is to be replaced.
pub(crate) async fn is_replaced(config: &Config, client: &DorisClient, plan: &TargetTable) -> Result<bool, RunError> {
    if !config.table_rules.capture().replaces || plan.is_merged() {
        return Ok(false);
    }
    let Some(replacement) = Replacement::of(client, plan).await.map_err(crate::sink::unanswered)? else {
        return Ok(false);
    };
    replacement.problem().map_or(Ok(true), |problem| Err(StopReason::TargetChanged.refused(problem)))
}

fn source_of<'t>(table: Option<&'t ToCapture>, target: &StoredTarget) -> Result<&'t ToCapture, RunError> {
    table.ok_or_else(|| {
        StopReason::StateDamaged.stopped(format!("{}.{} has no schema", target.source.0, target.source.1))
    })
}

/// `visible`: the name that readers see, if the target is being rebuilt under another one.
pub(crate) fn planned(
    table: Option<&ToCapture>,
    target: &StoredTarget,
    visible: Option<&String>,
) -> Result<TargetTable, RunError> {
    let table = source_of(table, target)?;
    let mapping = table.mapping((&target.sink.0, visible.unwrap_or(&target.sink.1)))?;
    table.plan(&mapping, (&target.sink.0, &target.sink.1), target.mode)
}

/// How values are written for the sink.
pub(crate) fn encode_options(config: &Config) -> EncodeOptions {
    let config::Sink::Doris(doris) = &config.sink else { return EncodeOptions::default() };
    let invalid_date = match doris.on_invalid_date {
        config::OnInvalidDate::Fail => InvalidDate::Fail,
        config::OnInvalidDate::Null => InvalidDate::Null,
        config::OnInvalidDate::Epoch => InvalidDate::Epoch,
    };
    EncodeOptions { invalid_date, format: doris.format, binary: doris.binary, string_limit: doris.string_limit }
}

/// A target as it writes rows of `table`, from `at` on. It has no group yet.
pub(crate) fn output(
    config: &Config,
    pipeline: u64,
    table: &ToCapture,
    (no, topology): (TargetNo, &Topology),
    at: TargetState,
) -> Result<OpenLoad, RunError> {
    let destination = topology.destination(no)?;
    let (mode, (database, visible)) = (destination.mode, destination.name.pair());
    let mapping = table.mapping((&database, &visible))?;
    let schema = mapping.schema();
    let mut staging = None;
    let (writer, columns) = match &config.sink {
        config::Sink::Jsonl(_) => {
            let encoder = Box::new(EventEncoder::with_rules(schema, &EncodeOptions::default(), table.values(&mapping)));
            (Writer::Jsonl { encoder }, String::new())
        }
        config::Sink::Doris(doris) => {
            let mut plan = table.plan(&mapping, (&database, destination.loads_into()), mode)?;
            staging = Staging::of(doris, pipeline, no, &plan).map(Arc::new);
            plan.staged = staging.is_some();
            let (options, auto) = (encode_options(config), config.chooses_format());
            let mut values = table.values(&mapping);
            values.shard = table.shard((&database, &visible)).map(str::to_owned);
            let encoder = RowEncoder::with_rules(schema, &plan, &options, values, auto);
            let columns = encoder.columns_header(&plan);
            (Writer::Doris { encoder, batch: Batch::new(sink_mode(mode)), plan: Box::new(plan) }, columns)
        }
    };
    Ok(OpenLoad {
        no,
        shared_lane: None,
        mode,
        throttle: Throttle::every(millis(config.interval(name(&table.schema), (&database, &visible), table.case))),
        database,
        table: destination.loads_into().to_owned(),
        visible,
        columns,
        staging,
        source: 0,
        group: GroupId(0),
        writer,
        mapping,
        last: at,
        dirty: false,
        loads: 0,
        spilled: Spilled::default(),
        long: Pieces::default(),
        deferred: Deferred::default(),
        held: false,
        gate: topology.gate(no),
        partial_updates: false,
        created: false,
        has_scan_rows: false,
        gathered: false,
        filled: false,
        account: RowAccount::default(),
    })
}
