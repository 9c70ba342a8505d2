//! Finds the stored targets whose shape settings have changed since the last run. Used at startup and by `check`.

use std::collections::{BTreeMap, HashMap, HashSet};

use millstream_binlog::{Column, TableSchema};
use millstream_doris_sink::internal::{Conversion, Source};
use millstream_doris_sink::{Binary, Mode};

use super::spec::TableSpec;
use super::start::{CATCH_UP, StartPlan};
use crate::checkpoint::{
    Backend, Defaults, PendingChanges, Step, Store, StoredState, StoredTable, StoredTarget, TableNotes,
};
use crate::config::{Config, NameCase, OnInvalidDate, Shaping, Sink, SnapshotMode};
use crate::delivery::TargetNo;
use crate::error::REPLACE_HINT;
use crate::error::RunError;
use crate::expr;
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::hidden::has_column_name;
use crate::schema::shape::{Formula, Origin};
use crate::sink::evolve::definition::{ColumnDefinition, Recipe, TargetDefinition};
use crate::sink::evolve::plan::Read;
use crate::sink::evolve::reshape::{self, Reshape, TargetFacts};
use crate::sink::mapping::values::is_timestamp;
use crate::topology::names::name_hash;

/// A target whose shape has changed.
pub(crate) struct Reshaped {
    pub(crate) no: TargetNo,
    /// The Doris table that users query, not the new table of a rebuild.
    pub(crate) name: QualifiedName,
    pub(crate) mode: Mode,
    /// The column names before the change.
    pub(crate) columns: Vec<String>,
    pub(crate) renames: Vec<(String, String)>,
    /// Whether the existing rows no longer match the new shape. If so, the next table swap or sweep must not keep them.
    pub(crate) is_outdated: bool,
    /// The columns that have clear text in Doris, and are masked or excluded from now on.
    pub(crate) exposed: Vec<String>,
    /// The previously masked or excluded columns that would be loaded in clear text.
    pub(crate) unmasked: Vec<String>,
    /// The columns that the new shape lacks.
    pub(crate) removed: Vec<ColumnDefinition>,
    pub(crate) is_shard: bool,
    /// Whether a quarantined target may still be rebuilt automatically. True if a healthy target would also apply this
    /// change without a resync.
    pub(crate) allows_retry: bool,
    /// Whether the table in Doris can hold the rows of the new shape exactly as it is.
    pub(crate) fits: bool,
    /// Whether the table had a key, and now has none.
    pub(crate) loses_key: bool,
    /// A digest of the target's definition before the change, if that is known.
    pub(crate) old_definition: Option<u64>,
    /// Whether the change restores the settings of a target that an earlier change has stopped. Its table has never
    /// had the shape in between.
    pub(crate) is_undo: bool,
    /// The steps to apply, or the reason why a resync is required. `None` if nothing is needed or the target starts
    /// empty.
    pub(crate) plan: Option<Result<Reshape, String>>,
}

impl Reshaped {
    /// The columns that the plan removes from the Doris table, with their values. A merged table keeps all of its columns.
    pub(crate) fn dropped(&self) -> Vec<String> {
        let Some(Ok(plan)) = self.plan.as_ref().filter(|_| !self.is_shard) else { return Vec::new() };
        self.removed
            .iter()
            .map(|column| column.name.clone())
            .filter(|name| !has_column_name(name, &plan.kept))
            .collect()
    }
}

/// Returns `config` with the shape settings from the stored state or from another process.
pub(crate) fn with_settings(config: &Config, settings: &Shaping) -> Result<Config, RunError> {
    config.with_shaping(settings).map_err(|e| {
        StopReason::StateDamaged.refused(format!(
            "this version cannot read the shape settings of the last run ({e}). Use the version that wrote them, or \
             {REPLACE_HINT}"
        ))
    })
}

/// Returns `config` with the last run's shape settings and expression semantics, or `None` if they are unchanged.
pub(crate) fn former<B: Backend + ?Sized>(config: &Config, store: &Store<B>) -> Result<Option<Config>, RunError> {
    let stored = store.shaping(config.shaping())?.settings;
    let Defaults { has_legacy_expressions: is_legacy, hash_version: version, .. } = store.defaults()?;
    let has_other_hashes = stored.has_expressions() && config.shapes().hash_version.is_some_and(|now| now != version);
    let differs = is_legacy || has_other_hashes || stored != *config.shaping();
    differs.then(|| Ok(with_settings(config, &stored)?.with_semantics(is_legacy, version))).transpose()
}

/// Whether any shape setting of a table differs. This is all that can be compared without its schema.
pub(crate) fn settings_differ(
    [old, new]: [&Config; 2],
    case: NameCase,
    QualifiedName { database, table }: &QualifiedName,
) -> bool {
    old.shaping().of_table(database, table, case) != new.shaping().of_table(database, table, case)
        || old.table_rules.excluded_names(database, table, case)
            != new.table_rules.excluded_names(database, table, case)
}

/// Whether a table of the `old` shape has the key and the columns of the `new` one.
fn holds(old: &TargetDefinition, new: &TargetDefinition) -> bool {
    let [old_key, new_key] = [old, new].map(|form| form.columns.iter().filter(|column| column.is_key));
    old_key.eq(new_key)
        && old.source_key == new.source_key
        && new.columns.iter().all(|now| {
            old.columns.iter().any(|was| {
                (&was.name, &was.source, was.ty, &was.conversion, &was.recipe.zone)
                    == (&now.name, &now.source, now.ty, &now.conversion, &now.recipe.zone)
            })
        })
}

/// Identifies a definition. Another version of millstream may get another result, and then asks for a resync.
fn digest(definition: &TargetDefinition) -> u64 {
    name_hash(&format!("{definition:?}"))
}

/// A column's `conversion`, with the encoding that it gets from `sink.binary`. Hex counts as none, and keys always have it.
fn effective(conversion: Option<Conversion>, column: &Column, is_key: bool, of_sink: Binary) -> Option<Conversion> {
    let is_binary = Conversion::Text.applies_to(column) || Conversion::Wkt.applies_to(column);
    match conversion.or_else(|| is_binary.then_some(Conversion::Encoded(of_sink))) {
        Some(Conversion::Encoded(encoding)) if is_key || encoding == Binary::Hex => None,
        other => other,
    }
}

/// The definition of a target under `config`.
pub(super) fn form(
    config: &Config,
    table: &TableSpec,
    sink: &QualifiedName,
    mode: Mode,
) -> Result<TargetDefinition, RunError> {
    let mapping = table.mapping(sink, mode)?;
    let Shaping { zone, hash_key, .. } = config.shaping();
    let plan = table.plan(&mapping, sink, mode)?;
    let values = table.values(&mapping, mode);
    let shape = mapping.to_shape();
    let binary = config.sink.doris().map(|doris| doris.binary).unwrap_or_default();
    let has_epoch_dates = config.sink.doris().is_some_and(|doris| doris.on_invalid_date == OnInvalidDate::Epoch);
    let reads_timestamp =
        |inputs: &[usize]| inputs.iter().filter_map(|at| table.schema.columns.get(*at)).any(is_timestamp);
    let zoned = |is_zoned: bool| Recipe { zone: zone.clone().filter(|_| is_zoned), ..Recipe::default() };
    let computed = |formula: &Formula| {
        // This may also match a string literal, which at worst causes an unnecessary refill.
        let calls = |function: &str| formula.canonical.to_lowercase().contains(&format!("{function}("));
        let is_corrected = config.shapes().is_legacy && formula.program.is_corrected();
        let has_old_hash = config.shapes().hash_version == Some(1) && formula.program.has_legacy_hash();
        let hash_key = hash_key.clone().filter(|_| calls("hash"));
        Recipe {
            expression: Some(format!("{}{}", formula.canonical, if is_corrected { " (earlier results)" } else { "" })),
            hash_key: if has_old_hash { Some(format!("{hash_key:?} (version 1)")) } else { hash_key },
            ..zoned(
                reads_timestamp(formula.program.inputs())
                    || calls("from_unixtime")
                    || calls("unix_timestamp")
                    || calls("change_time"),
            )
        }
    };
    let filter = shape.filter.as_ref().map(computed).unwrap_or_default();
    let partition = mapping.partition.map(|(at, period)| (at, period.name().to_owned()));
    let mut form = TargetDefinition {
        filter,
        partition,
        commit_zone: mode.is_history().then(|| values.zone.clone()),
        ..TargetDefinition::default()
    };
    form.source_key.clone_from(&table.schema.key);
    form.excluded = [table.names_of(&table.excluded.of_target(sink)), shape.omitted.clone()].concat();
    for (at, (column, origin)) in shape.schema.columns.iter().zip(&shape.origins).enumerate() {
        let planned = plan.columns.iter().enumerate().find(|(_, planned)| planned.source == Source::Column(at));
        let Some((position, planned)) = planned else { continue };
        let (source, recipe) = match origin {
            Origin::Source(_, name) => (Some(name), zoned(reads_timestamp(origin.inputs()))),
            // Saying that a column is meant in clear text changes none of its values.
            Origin::Computed { formula, replaces: Some((_, name)) }
                if expr::parse(&formula.canonical).is_ok_and(|expr| expr.is_copy_of(name)) =>
            {
                (Some(name), zoned(reads_timestamp(origin.inputs())))
            }
            Origin::Computed { formula, replaces } => (replaces.as_ref().map(|(_, name)| name), computed(formula)),
            Origin::DeletedAt => (None, zoned(true)),
            Origin::Fold(_) => (None, zoned(true)),
            Origin::RowId | Origin::LoadedAt => (None, Recipe::default()),
        };

        // The substitute for a zero date is no instant.
        let is_instant = recipe.expression.is_none() && reads_timestamp(origin.inputs()) && !has_epoch_dates;
        let has_clock = is_instant || matches!(origin, Origin::DeletedAt);
        let fold_of = match origin {
            Origin::Fold(ordinal) => mapping.ordinal(*ordinal).and_then(|at| shape.schema.columns.get(at)),
            _ => None,
        };
        let is_key = position < plan.key_columns;
        form.columns.push(ColumnDefinition {
            name: column.name.clone(),
            source: source.cloned(),
            recipe,
            conversion: effective(values.conversion(&column.name), column, is_key, binary),
            ty: planned.doris_type,
            is_key,
            clock: has_clock.then(|| values.zone_of(&column.name)),
            fold_of: fold_of.map(|timestamp| timestamp.name.clone()),
        });
    }
    Ok(form)
}

/// Returns the targets whose shape differs between the old and the new configuration in `configs`, grouped by table.
/// `planned` holds each table's metadata under the new configuration.
///
/// # Errors
/// The new configuration does not fit a table that is replicated.
pub(crate) fn plan<'p>(
    configs: [&Config; 2],
    state: &StoredState,
    pending: &PendingChanges,
    start: &'p StartPlan,
    planned: &BTreeMap<QualifiedName, TableNotes>,
) -> Result<Vec<(&'p TableSpec, Vec<Reshaped>)>, RunError> {
    let released: HashSet<TargetNo> = start.routing.released.iter().map(|t| t.target).collect();
    let mut targets: HashMap<QualifiedName, Vec<&StoredTarget>> = HashMap::new();
    for target in state.targets.iter().filter(|t| !released.contains(&t.target) && !pending.is_logger(t.target)) {
        targets.entry(target.source.clone()).or_default().push(target);
    }
    let stored: HashMap<_, &StoredTable> = state.tables.iter().map(|t| (QualifiedName::of(&t.schema), t)).collect();
    let mut all = Vec::new();
    for new in &start.tables {
        let key = QualifiedName::of(&new.schema);
        let Some(stored) = stored.get(&key) else { continue };
        let Some(targets) = targets.get(&key) else { continue };
        let notes = pending.notes(&key.database, &key.table);
        // The stored schema may lack facts that the catalog has supplied.
        let schema = TableSchema { key: stored.schema.key.clone(), ..(*new.schema).clone() };
        let index = stored.index.clone();
        let before = StoredTable { schema, index, needs_full_scan: stored.needs_full_scan, ..new.stored() };
        let old = TableSpec::new(configs[0], new.case, before, &notes);
        let is_early = planned.get(&key).is_some_and(|n| n.shaped.awaits_any());
        let tables = Versions { old: old.as_ref(), new, is_early, is_rekeyed: stored.schema.key != new.schema.key };
        let changed = targets.iter().filter_map(|t| plan_target(configs, tables, &notes, t, pending).transpose());
        let changed = changed
            .collect::<Result<Vec<_>, _>>()
            .map_err(|e| if is_early { StopReason::TableRefused.refused(format!("{e}\n{CATCH_UP}")) } else { e })?;
        all.extend((!changed.is_empty()).then_some((new, changed)));
    }
    Ok(all)
}

/// A table's spec under the previous and the current configuration.
#[derive(Clone, Copy)]
struct Versions<'t> {
    old: Result<&'t TableSpec, &'t RunError>,
    new: &'t TableSpec,
    is_rekeyed: bool,
    /// Whether the settings name columns that the stream has not reached.
    is_early: bool,
}

fn plan_target(
    configs: [&Config; 2],
    tables: Versions<'_>,
    notes: &TableNotes,
    target: &StoredTarget,
    pending: &PendingChanges,
) -> Result<Option<Reshaped>, RunError> {
    let no = target.target;
    let mode = target.mode;
    let table = tables.new;
    let case = tables.new.case;
    let QualifiedName { database, table: name } = &target.source;
    let sink = &pending.visible(target);
    let old = tables.old.map_err(ToString::to_string);
    let old = old.and_then(|old| form(configs[0], old, sink, mode).map_err(|e| e.to_string()));
    let new = form(configs[1], table, sink, mode);
    let steps = pending.altering.get(&no).map_or(&[][..], |change| &change.steps);
    let request = pending.requests.get(&target.source).copied().unwrap_or_default();
    let withheld = tables.old.map(|old| old.names_of(&old.excluded.withheld_from(sink))).unwrap_or_default();
    let unmasked = match (&old, &new) {
        (Ok(old), Ok(new)) => reshape::unmasked([old, new], &withheld),
        _ => Vec::new(),
    };
    // A truncation that an earlier run has begun does not confirm the removal of a mask.
    let is_being_reset = (target.emptying || steps.contains(&Step::Reset)) && unmasked.is_empty();
    let is_emptied = is_being_reset || notes.must_replace(target) || request.truncate;
    let is_shard = pending.shard(target).is_some();
    let mut reshaped = Reshaped {
        no,
        name: sink.clone(),
        mode,
        columns: Vec::new(),
        renames: Vec::new(),
        is_outdated: false,
        exposed: Vec::new(),
        unmasked: Vec::new(),
        removed: Vec::new(),
        is_shard,
        allows_retry: false,
        fits: false,
        loses_key: tables.is_rekeyed && table.schema.key.is_empty(),
        old_definition: old.as_ref().ok().map(digest),
        is_undo: false,
        plan: None,
    };
    if let Ok(old) = &old {
        reshaped.columns = old.columns.iter().map(|column| column.name.clone()).collect();
        reshaped.renames.extend(new.iter().flat_map(|new| reshape::renames([old, new])));
    }
    if let (Ok(old), Ok(new)) = (&old, &new) {
        reshaped.fits = matches!(configs[1].sink, Sink::Doris(_)) && holds(old, new);
        reshaped.exposed = reshape::newly_hidden([old, new]);
        reshaped.removed = reshape::removed([old, new]);
        if !is_emptied {
            reshaped.unmasked = unmasked;
        }
    }
    let outdates = |filter_counts| {
        let forms = old.as_ref().ok().zip(new.as_ref().ok());
        mode.holds_current_rows()
            && !is_emptied
            && forms.is_none_or(|(old, new)| reshape::outdates([old, new], filter_counts))
    };
    let is_outdated = outdates(true);
    let has_other_values = outdates(false);
    reshaped.is_outdated = is_outdated;
    let rules = &configs[1].table_rules;
    let situation = TargetFacts {
        mode,
        policy: rules.schema(database, name, case),
        is_table: matches!(configs[1].sink, Sink::Doris(_)),
        is_shard,
        keeps_rows: notes.keeps_rows,
        kept: notes.target(&pending.visible(target)).kept.of(mode),
        withheld: &withheld,
        can_refill: !table.needs_full_scan()
            && rules.filter(database, name, case).is_none()
            && !(mode.is_history() && configs[1].snapshot.mode == SnapshotMode::Never),
        // A history's new steps can follow changes of its columns.
        is_altering: steps.iter().any(|step| {
            let is_of_columns = step.of_columns().is_some()
                || *step == Step::Describe
                || *step == Step::Adopt && pending.shard(target).is_some();
            mode.holds_current_rows() || !is_of_columns
        }),
        is_rebuilding: pending.old_table.contains_key(&no),
    };
    if is_emptied || target.quarantine.is_some() {
        let stopped_with = notes.stop(no).and_then(|stop| stop.point.definition);
        reshaped.is_undo = !is_emptied && new.as_ref().is_ok_and(|new| stopped_with == Some(digest(new)));
        if let (Ok(old), Ok(new)) = (&old, &new)
            && mode.holds_current_rows()
            && reshaped.unmasked.is_empty()
        {
            let fits = |plan: Reshape| {
                !is_shard || reshape::unfit_for_shards([old, new], mode).is_none() && plan.for_shard(&situation).is_ok()
            };
            reshaped.allows_retry = reshape::plan([old, new], &situation).is_ok_and(|plan| plan.is_none_or(fits));
        }
        return Ok((tables.is_rekeyed || old.ok() != new.ok()).then_some(reshaped));
    }
    let new = match new {
        // A parked table may need hours to reach the statement that adds a column.
        Err(e) if tables.is_early && notes.parked.is_some() => {
            let why = format!("it is delayed at a position before the columns that its new settings need: {e}");
            return Ok(Some(Reshaped { plan: Some(Err(why)), ..reshaped }));
        }
        new => new?,
    };
    if let Some(what) = old.iter().filter(|_| is_shard).find_map(|old| reshape::unfit_for_shards([old, &new], mode)) {
        return Err(StopReason::TargetChanged.refused(format!(
            "{} is a merged table, and cannot {what}. Restore the settings, or route its shards to a new table",
            reshaped.name
        )));
    }
    // The key ranges that a partial snapshot has completed are valid only for the old key.
    let is_partly_read = target.state.done != [KeyRange::default()];
    reshaped.plan = match old {
        _ if tables.is_rekeyed && mode.is_history() && is_partly_read => {
            Some(Err("its key has changed during its snapshot".to_owned()))
        }
        Ok(old) => match reshape::plan([&old, &new], &situation) {
            // The resync that this history needs is requested already. A quarantine would skip the changes until then.
            Err(_) if mode.is_history() && request.is_any() && !request.discard => {
                reshaped.fits = false;
                reshape::plan([&old, &new], &TargetFacts { is_rebuilding: true, ..situation }).transpose()
            }
            plan => plan.transpose(),
        },
        Err(e) => Some(Err(format!("its earlier shape is not known: {e}"))),
    };
    if is_shard {
        reshaped.plan = reshaped.plan.map(|plan| plan?.for_shard(&situation));
    }
    reshaped.is_outdated &= match &reshaped.plan {
        // A shard's sweep removes the rows outside a new filter, and leaves those that `keep_deleted` has marked as
        // deleted.
        // The end of the conversion revokes this.
        Some(Ok(plan)) if plan.steps.iter().any(Step::is_conversion) => true,
        Some(Ok(plan)) => plan.read == Read::Rebuild && (!is_shard || notes.keeps_rows || has_other_values),
        other => other.is_some(),
    };
    Ok((tables.is_rekeyed || reshaped.plan.is_some()).then_some(reshaped))
}
