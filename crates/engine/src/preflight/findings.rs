//! What the checks have found so far, and what they know of the stored state.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::{GtidSet, Position, TableSchema};
use millstream_wire::Error;
use millstream_wire::internal::{is_broken, is_tls_handshake};

use crate::checkpoint::DetachedTable;
use crate::checkpoint::migrate::UpgradeStep;
use crate::checkpoint::released::ReleasedTargets;
use crate::checkpoint::shadows::restore_shadows;
use crate::checkpoint::{Defaults, DynStore, MetadataKey, PendingChanges, Request, StoredState, TableNotes};
use crate::config::{Config, NameCase, Sink, Target};
use crate::connect::is_permanent;
use crate::name::QualifiedName;
use crate::planner::excluded::Excluded;
use crate::planner::prediction::Predictions;
use crate::planner::{Existing, StartMode, reshape, targets_of, unlogged};
use crate::schema::annotations::Annotations;
use crate::schema::catalog::{Catalog, CatalogTable};
use crate::schema::default::ColumnDefault;
use crate::schema::exact::is_locked;
use crate::schema::lineage::Lineage;
use crate::sink::doris::naming::unusual_targets;
use crate::status::source_host::SourceHost;
use crate::status::{Board, Side};
use millstream_doris_sink::internal::Zone;

/// The condition of a target according to the stored state.
#[derive(Clone, Copy, Debug)]
pub(super) enum Stored {
    Loading,
    Quarantined,
    /// The target is about to be rebuilt or emptied, or the state is unavailable.
    Other,
}

/// The results collected so far, and the facts that the checks share.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) lines: Vec<String>,
    pub(super) warnings: Vec<String>,
    pub(super) problems: Vec<String>,
    /// The problems that are caused by a temporary server outage.
    pub(super) outages: Vec<(Side, String)>,
    /// The problems that are fixed on a server: outages, settings and privileges.
    pub(super) of_servers: Vec<(Side, String)>,
    /// Whether the state is new, so that this is the pipeline's first start.
    pub(super) fresh: bool,
    /// The stored defaults. Without a stored naming, they get the one that the next start chooses.
    pub(super) defaults: Defaults,
    /// Without a stored naming: see [`unusual_targets`].
    pub(super) unusual_targets: BTreeSet<QualifiedName>,
    /// The source's time zone, if it is needed and can be told.
    pub(super) source_zone: Option<Zone>,
    /// Whether the pipeline has started before.
    pub(super) has_run: bool,
    /// Whether the next start continues from the stored position. A first start and a full resync do not.
    pub(super) continues: bool,
    /// See [`Defaults::keeps_two_phase`].
    pub(super) keeps_two_phase: bool,
    /// The warning about the first route that matches no table.
    pub(super) unused_route: Option<String>,
    /// The stored position, if it is a binlog file and offset.
    pub(super) file_position: Option<Position>,
    /// The stored position, if it is a GTID set.
    pub(super) processed: Option<GtidSet>,
    /// The identity of the server that the pipeline has read last.
    pub(super) server: Option<String>,
    /// Whether that server is being checked, and a run can wait for the tables whose changes it omits.
    pub(super) waits_for_logging: bool,
    /// Whether that server was seen without a binlog.
    pub(super) lacks_binlog: bool,
    /// Whether the pipeline is running during this check.
    pub(super) running: bool,
    /// The address of the source host that the last start has chosen, if it had a choice.
    pub(super) last_host: Option<String>,
    /// The source's `binlog_row_image`, once queried.
    pub(super) row_image: Option<String>,
    /// Instructions for setting `binlog_row_image` to FULL.
    pub(super) full_images: String,
    /// The tables that the pipeline already replicates; `None` before its first run. A problem with any other table
    /// must not prevent these from being replicated.
    pub(super) known: Option<BTreeSet<QualifiedName>>,
    /// Whether to skip the checks of the `known` tables. A run does that if there are many; `check` never does.
    pub(super) trusts_known: bool,
    /// Whether the shape settings are unchanged since the last run. If so, a setting that no longer fits its table is
    /// due to a change on the source.
    pub(super) has_same_shapes: bool,
    /// The configuration with the shape settings of the last run, if those were different.
    pub(super) former: Option<Box<Config>>,
    pub(super) released: ReleasedTargets,
    /// The pending resync requests.
    pub(super) requests: BTreeMap<QualifiedName, Request>,
    /// The stored metadata of each known table, such as the columns that stay excluded after a rename.
    pub(super) notes: BTreeMap<QualifiedName, TableNotes>,
    pub(super) detached: Vec<DetachedTable>,
    pub(super) lineage: Lineage,
    /// Whether [`UpgradeStep::NoteClearText`] is due.
    pub(super) is_migrated: bool,
    /// See [`MetadataKey::Leaks`].
    pub(super) leaks: Vec<(String, String)>,
    /// The Doris tables from which the rows of a dropped table are still to be removed.
    pub(super) removals: BTreeSet<QualifiedName>,
    /// The condition of each stored target, keyed by source table and by the Doris table that users query. `None` if
    /// the state is unavailable.
    pub(super) targets: Option<BTreeMap<(QualifiedName, QualifiedName), Stored>>,
    /// Those of the `targets` that keep their names if their tables cannot be mirrored.
    pub(super) existing: BTreeMap<(QualifiedName, QualifiedName), Existing>,
    /// The stored column names of each source table.
    pub(super) columns: BTreeMap<QualifiedName, Vec<String>>,
    /// The generated columns among them that are not replicated.
    pub(super) omitted: BTreeMap<QualifiedName, Vec<String>>,
    /// Table names (`db.table`) that cannot be typos: those in the state, including dropped tables, and those that
    /// `exclude` rules named at the last startup.
    pub(super) seen: Vec<String>,
    /// The columns in Doris of the source tables that other pipelines of the same merged tables replicate. Only those
    /// that may explain a setting are read.
    pub(super) columns_elsewhere: BTreeMap<QualifiedName, Vec<String>>,
    /// The exclusions in `source.tables` at the last start, if they are known.
    pub(super) table_exclusions: Option<Vec<String>>,
    /// Whether the caller is `millstream check`, which reports more than the startup of a run does.
    pub(super) is_check: bool,
    /// Where a start shows its progress.
    pub(super) board: Option<Board>,
    /// The statements that create the targets.
    pub(super) ddl: Vec<String>,
    /// The comments and sizes of the checked tables.
    pub(super) annotations: Annotations,
    /// What the next run will do with each new target at startup.
    pub(super) predictions: Predictions,
    /// New source tables that are rejected, each with the first reason.
    pub(super) rejected: BTreeMap<QualifiedName, String>,
    /// A placeholder that matches no column. `renamed` returns it so that unknown names in `exclude` are tolerated.
    pub(super) unnamed: [String; 1],
}

fn stored_targets(state: &StoredState, pending: &PendingChanges) -> BTreeMap<(QualifiedName, QualifiedName), Stored> {
    let feeds = pending.feeds();
    let captured = state.targets.iter().filter(|target| !feeds.contains_key(&target.target)).map(|target| {
        let source = target.source.clone();
        let visible = pending.old_table.get(&target.target);
        let stored = match target.quarantine {
            _ if pending.requests.contains_key(&source) => Stored::Other,
            Some(_) => Stored::Quarantined,
            None if visible.is_some()
                || pending.altering.contains_key(&target.target)
                || pending.begins_empty(target) =>
            {
                Stored::Other
            }
            None => Stored::Loading,
        };
        ((source, pending.visible(target)), stored)
    });
    let detached = pending.detached.iter().flat_map(|renewal| {
        let source = || renewal.name.clone();
        renewal.targets.iter().map(move |sink| ((source(), sink.clone()), Stored::Other))
    });
    captured.chain(detached).collect()
}

fn existing_targets(
    state: &StoredState,
    pending: &PendingChanges,
) -> BTreeMap<(QualifiedName, QualifiedName), Existing> {
    let mut existing = BTreeMap::new();
    for renewal in &pending.detached {
        let source = renewal.name.clone();
        existing.extend(renewal.targets.iter().map(|sink| ((source.clone(), sink.clone()), Existing::Target)));
    }

    for target in state.targets.iter().filter(|target| target.mode.is_history()) {
        let source = target.source.clone();
        let sink = pending.visible(target);
        let may_change = pending.notes.get(&source).is_some_and(|notes| notes.awaits_upsert(&sink));
        existing.insert((source, sink), if may_change { Existing::Target } else { Existing::History });
    }
    existing
}

impl Findings {
    /// The targets of a table under the names that a run gives them, with the modes that new ones would get.
    pub(super) fn targets_of(&self, config: &Config, table: &TableSchema, case: NameCase) -> Vec<Target> {
        let existing = |sink: &QualifiedName| {
            self.existing.get(&(QualifiedName::of(table), sink.clone())).copied().unwrap_or(Existing::Nothing)
        };
        let named = config.targets(table, case).into_iter().zip(targets_of(config, table, case, existing));
        named.map(|(target, (sink, _))| Target { name: sink, ..target }).collect()
    }

    /// Returns a target's stored condition, or `None` if it must be checked as a new target.
    ///
    /// When an existing pipeline restarts, this is always `Stored::Other`, because the run checks new targets itself.
    pub(super) fn stored(&self, source: &TableSchema, name: &QualifiedName) -> Option<Stored> {
        match &self.targets {
            _ if self.fresh => None,
            Some(all) if self.is_check => all.get(&(QualifiedName::of(source), name.clone())).copied(),
            _ => Some(Stored::Other),
        }
    }

    /// Whether a table has the targets and the shape settings of the last run. The report does not describe it then.
    pub(super) fn is_unchanged(&self, config: &Config, case: NameCase, table: &TableSchema) -> bool {
        // A start does not print the report.
        if !self.is_check {
            return true;
        }

        let is_stored = |target: &Target| self.stored(table, &target.name).is_some();
        let is_edited = |former| {
            reshape::settings_differ([former, config], case, &QualifiedName::new(&table.database, &table.table))
        };
        self.has_run
            && self.targets_of(config, table, case).iter().all(is_stored)
            && !self.former.as_deref().is_some_and(is_edited)
    }

    /// Records a problem that rejects a new target.
    pub(super) fn target_problem(&mut self, database: &str, table: &str, problem: String) {
        if !self.problems.contains(&problem) {
            self.table_problem(database, table, problem);
        }
    }

    /// Records that the Doris table of a new target has rows or other columns. A pipeline that continues stops only that
    /// target, unless its database is atomic.
    pub(super) fn target_is_occupied(
        &mut self,
        config: &Config,
        source: &TableSchema,
        sink: &QualifiedName,
        why: String,
    ) {
        let is_atomic = matches!(&config.sink, Sink::Doris(doris) if doris.is_atomic(&sink.database));
        if !self.continues || is_atomic || !self.is_known(&source.database, &source.table) {
            return self.target_problem(&source.database, &source.table, why);
        }

        self.warn_once([format!("{why} (this new target would be quarantined, and the others continue)")]);
        self.predictions.reject((QualifiedName::of(source), sink.clone()), &why);
    }

    /// Initializes the findings from the stored state. An unreadable state is reported later, during startup.
    pub(super) fn of(config: &Config, store: &DynStore<'_>) -> Self {
        let defaults = store.defaults().unwrap_or_default();
        let config = &defaults.apply(config);
        let state = store.read();
        let fresh = matches!((&state, store.was_emptied()), (Ok(None), Ok(false)));
        let tables = state.iter().flatten().flat_map(|state| &state.tables);
        let omitted = tables.clone().filter(|t| t.defaults.contains(&ColumnDefault::Omitted));
        let omitted =
            omitted.map(|t| (QualifiedName::of(&t.schema), unlogged::omitted_names(&t.schema, &t.defaults))).collect();
        let columns: BTreeMap<_, _> = tables.map(|t| (QualifiedName::of(&t.schema), t.column_names())).collect();
        let pending = store.pending_changes().unwrap_or_default();
        if let Ok(Some(state)) = &state {
            restore_shadows(config, state, &pending);
        }
        // A first start that was interrupted has stored no targets.
        let is_unstarted = matches!(&state, Ok(Some(state)) if state.source.is_none() && state.targets.is_empty());
        let state = state.ok().flatten().filter(|state| state.source.is_some());
        let file_position = state.as_ref().and_then(|state| Some(state.stream.passed.place()?.position.clone()));
        let continues = StartMode::of(config, state.as_ref(), NameCase::Insensitive) == StartMode::Kept;
        let processed = state.as_ref().and_then(|state| state.stream.passed.gtids().cloned());
        let server = state.as_ref().and_then(|state| Some(state.source.as_ref()?.server_uuid.clone()));
        let keeps_two_phase = state.as_ref().is_some_and(|state| defaults.keeps_two_phase(state));
        let targets = state.as_ref().map(|state| stored_targets(state, &pending));
        let targets = targets.or_else(|| is_unstarted.then(BTreeMap::new));
        let existing = state.as_ref().map(|state| existing_targets(state, &pending)).unwrap_or_default();
        let unusual = match &state {
            Some(state) if defaults.naming.is_none() => unusual_targets(state, &pending),
            _ => BTreeSet::new(),
        };
        let known: Option<BTreeSet<_>> = state.map(|state| {
            let left_out = state.left_out();
            let followed = state.tables.iter().filter(|t| !left_out.contains(&QualifiedName::of(&t.schema)));
            followed.map(|t| QualifiedName::of(&t.schema)).collect()
        });
        let mut seen: Vec<String> = store.metadata(MetadataKey::ProtectedTables).ok().flatten().unwrap_or_default();
        seen.extend(columns.keys().map(ToString::to_string));
        seen.extend(pending.detached.iter().map(|renewal| renewal.name.to_string()));
        let last_host: Option<SourceHost> = store.metadata(MetadataKey::SourceHost).unwrap_or_default();
        Self {
            fresh,
            last_host: last_host.map(|host| host.address),
            defaults,
            unusual_targets: unusual,
            has_run: known.is_some(),
            continues,
            file_position,
            processed,
            server,
            keeps_two_phase,
            has_same_shapes: known.is_some()
                && store.shaping(config.shaping()).is_ok_and(|stored| stored.settings == *config.shaping()),
            former: known.as_ref().and_then(|_| reshape::former(config, store).ok().flatten()).map(Box::new),
            released: pending.released,
            requests: pending.requests,
            known,
            targets,
            existing,
            columns,
            omitted,
            seen,
            table_exclusions: store.metadata(MetadataKey::TableExclusions).unwrap_or_default(),
            notes: pending.notes,
            detached: pending.detached,
            lineage: pending.lineage,
            is_migrated: store.is_due(UpgradeStep::NoteClearText).unwrap_or_default(),
            removals: pending.removals.into_values().map(|removal| removal.table).collect(),
            ..Self::default()
        }
    }

    /// Records a server error. `passes` means that it may be temporary.
    pub(super) fn failed(&mut self, side: Side, passes: bool, problem: String) {
        self.outages.extend(passes.then(|| (side, problem.clone())));
        self.of_servers.push((side, problem.clone()));
        self.problems.push(problem);
    }

    /// Records a failed login. A denied one is never repeated, because that could lock the account.
    pub(super) fn login_failed(&mut self, side: Side, passes: bool, problem: String) {
        if passes { self.failed(side, true, problem) } else { self.problems.push(problem) }
    }

    /// Records a setting that does not hide what it seems to. If the last run had it too, the pipeline continues.
    pub(super) fn leak(&mut self, is_edit: bool, problem: String) {
        if is_edit || !self.has_run { self.problems.push(problem) } else { self.warnings.push(problem) }
    }

    /// Records a problem on a server that affects only some tables, and so prevents only a first start.
    pub(super) fn partial_problem(&mut self, problem: String) {
        if self.known.is_some() {
            self.warnings.push(format!("{problem} (the other tables continue)"))
        } else {
            self.problems.push(problem)
        }
    }

    /// The renamed columns of a table that stay excluded because `exclude` lists their former names.
    fn renamed(&self, database: &str, table: &str) -> &[String] {
        let notes = self.notes.get(&QualifiedName::new(database, table)).filter(|notes| !notes.excluded.is_empty());
        match notes {
            Some(notes) => &notes.excluded,
            // An excluded column may have been renamed by DDL that the stream has not reached yet.
            None if self.known.is_some() && self.is_known(database, table) => &self.unnamed,
            None => &[],
        }
    }

    /// The metadata with which a table of the catalog is planned.
    pub(super) fn notes_of(&self, table: &QualifiedName) -> TableNotes {
        let excluded = self.renamed(&table.database, &table.table).to_vec();
        TableNotes { excluded, ..self.notes.get(table).cloned().unwrap_or_default() }
    }

    pub(super) fn excluded(
        &self,
        config: &Config,
        case: NameCase,
        table: &CatalogTable,
    ) -> Result<Excluded, Vec<String>> {
        let CatalogTable { schema, defaults, details, .. } = table;
        Excluded::of(config, case, schema, defaults, details, &self.notes_of(&QualifiedName::of(schema)))
    }

    pub(super) fn is_known(&self, database: &str, table: &str) -> bool {
        self.known.as_ref().is_none_or(|known| known.contains(&QualifiedName::new(database, table)))
    }

    /// Whether DDL may have dropped or renamed this column of a captured table.
    pub(super) fn may_have_lost(&self, database: &str, table: &str, column: &str) -> bool {
        let key = QualifiedName::new(database, table);
        let was_altered = self.notes.get(&key).is_some_and(|notes| !notes.is_untouched());
        was_altered
            || self.columns.get(&key).is_none_or(|columns| crate::schema::hidden::has_column_name(column, columns))
    }

    /// Adds warnings without duplicates, since many tables may cause the same one.
    pub(super) fn warn_once(&mut self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            if !self.warnings.contains(&warning) {
                self.warnings.push(warning);
            }
        }
    }

    pub(super) fn was_tried(&self, database: &str, table: &str) -> bool {
        self.trusts_known && self.is_known(database, table)
    }

    /// The tables to check against the servers.
    pub(super) fn to_try(&self, catalog: &Catalog) -> Vec<QualifiedName> {
        let names = catalog.tables.iter().map(|t| QualifiedName::of(&t.schema));
        names.filter(|name| !self.was_tried(&name.database, &name.table)).collect()
    }

    /// Records an unsupported table definition. If an ALTER of a captured table caused it, the table is quarantined
    /// when the stream reaches that statement.
    pub(super) fn shape_problem(&mut self, database: &str, table: &str, problem: String) {
        if self.known.is_some() && self.is_known(database, table) {
            self.warnings.push(format!("{problem} (the other tables continue)"));
        } else {
            self.table_problem(database, table, problem);
        }
    }

    /// Records that a table cannot be captured.
    pub(super) fn table_problem(&mut self, database: &str, table: &str, problem: String) {
        if self.is_known(database, table) {
            self.problems.push(problem);
        } else {
            self.rejected.entry(QualifiedName::new(database, table)).or_insert_with(|| problem.clone());
            self.warnings.push(format!("{problem} (until then, this new table is quarantined)"));
        }
    }

    /// Whether an error is an outage to wait for. A new pipeline waits only for errors that are known to be temporary.
    pub(super) fn is_outage(&self, e: &Error) -> bool {
        if is_tls_handshake(e) {
            return self.has_run;
        }
        // Optional checks ignore their errors. If one has lost the connection, the next check finds it broken.
        !is_permanent(e) && (self.has_run || e.is_retryable() || e.is_connect() || is_broken(e) || is_locked(e))
    }
}
