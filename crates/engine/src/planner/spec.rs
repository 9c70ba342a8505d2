//! Applies the configuration to one source table.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use millstream_binlog::TableSchema;
use millstream_doris_sink::Mode;
use millstream_doris_sink::TargetTable;
use millstream_doris_sink::internal::{FoundTable, Source, TableLayout, ValueRules};

use super::excluded::Excluded;
use super::targets::routed_targets;
use super::withholding;
use crate::checkpoint::Alias;
use crate::checkpoint::{StoredTable, StoredTarget, TableNotes};
use crate::config::naming::Naming;
use crate::config::{self, Config, NameCase, fallback};
use crate::error::RunError;
use crate::key::{Collations, KeyCodec, UnsupportedKey};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::annotations::Annotations;
use crate::schema::default::ColumnDefault;
use crate::schema::details::TableDetails;
use crate::schema::hidden::Unseen;
use crate::schema::shape::{self, Shape, SourceTable};
use crate::schema::versioned;
use crate::sink::mapping::RowMapping;
use crate::sink::mapping::layout::ColumnNames;
use crate::sink::mapping::partition::{self, Partitioning};
use crate::sink::mapping::{names, values};
use crate::snapshot::pool::TableReader;
use crate::snapshot::sql::{TableSql, quoted};

type Bound = Result<Option<Shape>, String>;

/// A source table with everything that follows from the configuration: routes, mappings and Doris definitions.
#[derive(Clone, Debug)]
pub(crate) struct TableSpec {
    /// The schema of the table's binlog rows.
    pub(crate) schema: Arc<TableSchema>,
    /// The unique index that identifies the table's rows, if that is not the primary key.
    pub(crate) index: Option<String>,
    /// Each column's default.
    pub(crate) defaults: Arc<[ColumnDefault]>,
    pub(crate) details: Arc<TableDetails>,
    pub(crate) excluded: Excluded,
    /// Whether the table needs a full table scan, because it cannot be read in chunks.
    needs_full_scan: bool,
    /// Whether the table has no key, and `sink.keyless` gives its upsert targets one.
    needs_row_id: bool,
    /// Whether the source compares table names case-sensitively.
    pub(crate) case: NameCase,
    /// The shape of each target, or why its settings do not fit. Empty if the table has no shape settings.
    shapes: Vec<(QualifiedName, Bound)>,
    values: config::TableValues,
    naming: Option<Arc<Naming>>,
    /// The merged tables that this table is routed to, each with its shard name.
    shards: Vec<(QualifiedName, String)>,
    pub(super) aliases: Vec<(QualifiedName, Alias)>,
    /// The partitioning of each target. Empty if the configuration has no `partition`, and no target has further key
    /// columns.
    partitionings: Vec<(QualifiedName, Partitioning)>,
}

impl TableSpec {
    pub(crate) fn new(
        config: &Config,
        case: NameCase,
        table: StoredTable,
        notes: &TableNotes,
    ) -> Result<Self, RunError> {
        let StoredTable { schema, index, defaults, details, needs_full_scan } = table;
        let excluded = Excluded::of(config, case, &schema, &defaults, &details, notes)
            .map_err(|problems| StopReason::TableRefused.refused(problems.join("\n")))?;
        let protection = config.protection(&QualifiedName::of(&schema), &notes.shaped.origins, case);
        let values = config.values().of(&schema.database, &schema.table, case);
        let is_partitioned =
            config.all_partitions().next().is_some() || notes.targets.any(|target| !target.adopted_key.is_empty());
        let targets =
            if is_partitioned { config.routes.targets(&schema.database, &schema.table, case) } else { Vec::new() };
        let partitioning = |config::Target { name: sink, mode }| {
            let is_upsert = mode.has_unique_key() && !schema.key.is_empty();
            let partitioning = Partitioning::of(config, case, &QualifiedName::of(&schema), &sink, is_upsert, notes);
            (sink, partitioning)
        };
        let partitionings = targets.into_iter().map(partitioning).collect();
        let mut shapes = Vec::new();
        if !protection.sections().is_empty() {
            for (sink, mode) in routed_targets(config, &schema, case) {
                let source = SourceTable {
                    schema: &schema,
                    defaults: &defaults,
                    details: &details,
                    excluded: &excluded.of_target(&sink),
                    history: &notes.shaped,
                    needs_full_scan,
                };
                let shape = shape::bind(config, case, source, &sink, mode);
                shapes.push((sink, shape));
            }
        }
        Ok(Self {
            needs_row_id: schema.key.is_empty() && config.mirrors_keyless(&schema.database, &schema.table, case),
            aliases: notes.aliases().map(|(sink, alias)| (sink.clone(), alias.clone())).collect(),
            shards: config.shards_of(&QualifiedName::of(&schema), case).into_iter().collect(),
            partitionings,
            shapes,
            schema: Arc::new(schema),
            index,
            defaults: defaults.into(),
            details: Arc::new(details),
            excluded,
            needs_full_scan,
            case,
            values,
            naming: config.naming().cloned(),
        })
    }

    /// The form in which the table is saved in the state.
    pub(crate) fn stored(&self) -> StoredTable {
        let schema = (*self.schema).clone();
        let index = self.index.clone();
        let details = (*self.details).clone();
        StoredTable { schema, index, defaults: self.defaults.to_vec(), details, needs_full_scan: self.needs_full_scan }
    }

    /// The names of the columns that are excluded from all targets.
    pub(crate) fn excluded_names(&self) -> Vec<String> {
        self.names_of(&self.excluded.everywhere)
    }

    pub(crate) fn names_of(&self, ordinals: &[usize]) -> Vec<String> {
        ordinals.iter().filter_map(|at| Some(self.schema.columns.get(*at)?.name.clone())).collect()
    }

    /// The ordinals of the columns whose values are never needed: they are excluded, and no shape expression uses them.
    fn unread(&self) -> Vec<usize> {
        let shapes = || self.shapes.iter().filter_map(|(_, shape)| shape.as_ref().ok()?.as_ref());
        let is_read = |at: &usize| shapes().flat_map(Shape::formulas).any(|f| f.program.inputs().contains(at));
        self.excluded.everywhere.iter().copied().filter(|at| !is_read(at)).collect()
    }

    /// Fails if the shape settings of any target do not fit the table.
    pub(crate) fn check_shapes(&self) -> Result<(), RunError> {
        let mut sinks = self.shapes.iter().map(|(sink, _)| sink).chain(self.partitionings.iter().map(|(sink, _)| sink));
        sinks.try_for_each(|sink| self.columns(sink).map(drop))
    }

    /// Builds the definition of the Doris table `database.table` for the rows of `mapping`.
    pub(crate) fn plan(
        &self,
        mapping: &RowMapping,
        source: &QualifiedName,
        mode: Mode,
    ) -> Result<TargetTable, RunError> {
        if let Some(why) = names::collision(mapping) {
            return Err(StopReason::TableRefused.refused(why));
        }

        let mut plan = values::plan(mapping, &self.values(mapping, mode), source, mode)
            .map_err(|e| StopReason::TableRefused.refused(e.to_string()))?;
        partition::require_value(mapping, &mut plan);
        Ok(if self.shard(source).is_some() { plan.merged() } else { plan })
    }

    /// Builds the definition of the key log `table` for the upsert target `logged`.
    pub(crate) fn key_log(
        &self,
        mapping: &RowMapping,
        logged: &QualifiedName,
        table: &str,
    ) -> Result<TargetTable, RunError> {
        let upsert = self.plan(mapping, logged, Mode::Upsert)?;
        let mut log = self.plan(mapping, &QualifiedName::new(&logged.database, table), Mode::Append)?;
        log.columns.retain(|column| matches!(column.source, Source::Meta(_)));
        log.columns.extend(upsert.keys().cloned());
        Ok(log)
    }

    /// This table's shard name in `sink`, if `sink` is a merged table.
    pub(crate) fn shard(&self, sink: &QualifiedName) -> Option<&str> {
        self.shards.iter().find(|(name, _)| name.parts() == sink.parts()).map(|(_, name)| &**name)
    }

    /// The rules for converting the values of `mapping` for the sink.
    pub(crate) fn values(&self, mapping: &RowMapping, mode: Mode) -> ValueRules {
        values::rules(&self.values, &self.schema, &self.details, mapping, mode)
    }

    /// The layout of a new table for the target `plan`.
    pub(crate) fn layout(
        &self,
        config: &Config,
        mapping: &RowMapping,
        plan: &TargetTable,
        annotations: &Annotations,
    ) -> TableLayout {
        let mut layout = config.layout(
            &QualifiedName::of(&self.schema),
            &QualifiedName::new(&plan.database, &plan.table),
            self.case,
        );
        layout.partition = mapping.partition_by();
        let mode = if plan.mode.is_history() { Mode::Append } else { Mode::Upsert };
        let names = ColumnNames::of(&self.schema, mapping, plan, &self.values(mapping, mode));
        names.annotate(&mut layout, annotations.get(&QualifiedName::of(&self.schema)));
        layout
    }

    /// The column defaults with which missing values in partial row images are filled in.
    pub(crate) fn completing(&self) -> Arc<[ColumnDefault]> {
        let unread = self.unread();
        if unread.is_empty() && !self.defaults.contains(&ColumnDefault::Omitted) {
            return Arc::clone(&self.defaults);
        }
        let of = |i: usize| match (self.defaults.get(i), unread.binary_search(&i).is_ok()) {
            (Some(ColumnDefault::Omitted), true) => ColumnDefault::Omitted,
            // A setting has come to use the column, so a row without it is incomplete.
            (Some(ColumnDefault::Omitted), false) => ColumnDefault::Generated { logged: false },
            (_, true) => ColumnDefault::Excluded,
            (default, false) => default.cloned().unwrap_or_default(),
        };
        (0..self.schema.columns.len()).map(of).collect()
    }

    /// The ordinal of the row end column of a system-versioned table.
    pub(crate) fn row_end(&self) -> Option<usize> {
        versioned::row_end(&self.defaults)
    }

    /// The columns that appear only in the binlog.
    pub(crate) fn unseen(&self) -> Unseen {
        Unseen::of(&self.defaults, &self.details)
    }

    /// Whether the table needs a full table scan, because it cannot be read in chunks.
    pub(crate) const fn needs_full_scan(&self) -> bool {
        self.needs_full_scan
    }

    pub(crate) fn is_source_of(&self, target: &StoredTarget) -> bool {
        target.source.names(&self.schema)
    }

    /// The row mapping for one target. `sink` is the name from the route, even during a rebuild.
    pub(crate) fn mapping(&self, sink: &QualifiedName, mode: Mode) -> Result<RowMapping, RunError> {
        let mapping = self.columns(sink)?;
        if self.needs_row_id && mode.holds_current_rows() {
            return mapping.with_row_id().map_err(|why| StopReason::TableRefused.refused(why));
        }
        Ok(mapping)
    }

    /// The part of [`mapping`](Self::mapping) that is the same in every mode.
    fn columns(&self, sink: &QualifiedName) -> Result<RowMapping, RunError> {
        let mut mapping = self.unpartitioned(sink)?;
        if let Some(naming) = &self.naming {
            mapping = names::with_valid_names(mapping, naming);
        }
        if self.values.needs_folds() {
            mapping = mapping.with_folds();
        }

        let mapping = match entry_of(&self.partitionings, sink) {
            Some((_, partitioning)) => {
                partitioning.apply(mapping).map_err(|why| StopReason::TableRefused.refused(why))?
            }
            None => mapping,
        };
        Ok(self.aliased(mapping, sink))
    }

    /// The additional key columns needed by a user-created table for the upsert target `sink`.
    pub(crate) fn further_keys(&self, sink: &QualifiedName, found: &FoundTable) -> Result<Vec<String>, RunError> {
        if self.needs_row_id {
            return Ok(Vec::new());
        }

        let mut table = self.clone();
        table.partitionings.iter_mut().for_each(|(_, partitioning)| partitioning.adopted.clear());
        let mapping = table.columns(sink)?;
        Ok(partition::further_keys(&mapping, &table.plan(&mapping, sink, Mode::Upsert)?, found))
    }

    pub(crate) fn unpartitioned(&self, sink: &QualifiedName) -> Result<RowMapping, RunError> {
        let shape = match self.shapes.as_slice() {
            [] => Ok(None),
            [(_, only)] => only.clone(),
            all => entry_of(all, sink).map_or_else(
                || Err(format!("no route leads to {}.{}, so its shape is unknown", &sink.database, &sink.table)),
                |(_, shape)| shape.clone(),
            ),
        };
        if let Some(shape) = shape.map_err(|why| StopReason::TableRefused.refused(why))? {
            return Ok(RowMapping::shaped(shape));
        }
        let shown = RowMapping::new(&self.schema, &self.excluded.of_target(sink));
        let may_have_row_id = self.index.is_some() || self.needs_full_scan;
        Ok(if self.unseen().has_trailing_columns() || may_have_row_id { shown.bounded(&self.schema) } else { shown })
    }

    /// Says why an expression may compare text differently than the source, if one may.
    pub(crate) fn inexact(&self) -> Option<String> {
        let shapes = self.shapes.iter().filter_map(|(_, shape)| shape.as_ref().ok()?.as_ref());
        shapes.flat_map(Shape::formulas).find_map(|formula| formula.inexact(&self.schema))
    }

    /// An SQL condition that is true for every row that passes the filter of any target. `None` if a target may need all
    /// rows.
    fn wanted_rows(&self) -> Option<String> {
        let mut conditions = BTreeSet::new();
        for (_, shape) in &self.shapes {
            let filter = shape.as_ref().ok()?.as_ref()?.filter.as_ref()?;
            conditions.insert(filter.program.source_sql(&quoted)?);
        }
        (!conditions.is_empty()).then(|| Vec::from_iter(conditions).join(" OR "))
    }

    /// Builds what the snapshot needs to read the table.
    pub(crate) fn access(
        &self,
        config: &Config,
        case: NameCase,
        collations: &Collations,
    ) -> Result<TableReader, UnsupportedKey> {
        let codec =
            if self.needs_full_scan() { KeyCodec::none() } else { KeyCodec::of_rows(&self.schema, collations)? };
        let filter = config.table_rules.filter(&self.schema.database, &self.schema.table, case);
        let sql = TableSql::new(&self.schema, &codec, self.index.as_deref()).without(&self.unread()).filtered(filter);
        let sql = sql.narrowed(self.wanted_rows());
        Ok(TableReader { schema: Arc::clone(&self.schema), sql, codec })
    }
}

/// The entry of the route to `sink`, or else of the route whose fallback history it is.
fn entry_of<'e, T>(entries: &'e [(QualifiedName, T)], sink: &QualifiedName) -> Option<&'e (QualifiedName, T)> {
    let own = entries.iter().find(|(name, _)| name.parts() == sink.parts());
    own.or_else(|| entries.iter().find(|(name, _)| fallback::is_fallback(name, sink)))
}

/// Indexes `tables` by name, because there may be thousands.
pub(crate) fn by_name(tables: &[TableSpec]) -> HashMap<QualifiedName, usize> {
    tables.iter().enumerate().map(|(i, t)| (QualifiedName::of(&t.schema), i)).collect()
}

/// Updates a table's stored metadata to match its settings.
pub(crate) fn follow_configuration(config: &Config, case: NameCase, table: &QualifiedName, notes: &mut TableNotes) {
    let rules = &config.table_rules;
    let policy = rules.schema(&table.database, &table.table, case);
    if policy.reloads == config::Reloads::Replace {
        notes.reload_tables.clear();
    }

    notes.keeps_deleted = config.keeps_deleted(table, case);
    for target in notes.targets.values_mut() {
        target.lacks_keep_deleted = false;
    }

    for route in config.routes.targets(&table.database, &table.table, case) {
        let sink = route.name.clone();
        if route.mode.is_history() {
            if matches!(config.sink, config::Sink::Doris(_)) {
                notes.target_mut(&sink).is_requested_history = true;
            }
        } else if notes.keeps_deleted && !config.keeps_deleted_in(&route, table, case) {
            notes.target_mut(&sink).lacks_keep_deleted = true;
        }
    }

    notes.shaped.prune(&config.protection(table, &notes.shaped.origins, case).sections());
    withholding::release_decided(config, case, table, notes);
}
