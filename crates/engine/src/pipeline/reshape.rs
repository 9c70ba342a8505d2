//! Compares every stored target under two versions of the shape settings, for a start and for `check`.

use std::collections::HashMap;

use millstream_doris_sink::table::Source;

use crate::checkpoint::{Backend, PendingChanges, Step, Store, StoredState, StoredTable, StoredTarget, TableNotes};
use crate::config::{Config, NameCase, Shaping, Sink};
use crate::delivery::{TableMode, TargetNo};
use crate::error::RunError;
use crate::pipeline::targets::{ToCapture, name};
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::schema::shape::{Formula, Origin};
use crate::sink::evolve::reshape::{self, Form, FormColumn, Recipe, Reshape, Situation};
use crate::sink::values::is_timestamp;

/// A target whose shape has changed.
pub(crate) struct Reshaped {
    pub(crate) no: TargetNo,
    /// The table that readers see.
    pub(crate) name: QualifiedName,
    pub(crate) mode: TableMode,
    /// The names of its columns so far, and those of them that get another name.
    pub(crate) columns: Vec<String>,
    pub(crate) renames: Vec<(String, String)>,
    /// It has rows that were marked as deleted, and marks none from now on.
    pub(crate) ends_marks: bool,
    /// What it needs, or why it waits for a resync. `None`: it is filled from scratch before it gets another row.
    pub(crate) plan: Option<Result<Reshape, String>>,
}

/// `config` with the settings that a state or another process has.
pub(crate) fn with_settings(config: &Config, settings: &Shaping) -> Result<Config, RunError> {
    config.with_shaping(settings).map_err(|e| {
        StopReason::StateDamaged.refused(format!(
            "this version cannot read the shape settings of the last run ({e}). Use the version that wrote them, or \
             run `millstream resync -c FILE --all --truncate`"
        ))
    })
}

/// A target as `config` makes it.
fn form(config: &Config, table: &ToCapture, sink: (&str, &str), mode: TableMode) -> Result<Form, RunError> {
    let (mapping, Shaping { zone, hash_key, .. }) = (table.mapping(sink)?, config.shaping());
    let (plan, values, shape) = (table.plan(&mapping, sink, mode)?, table.values(&mapping), mapping.to_shape());
    let reads_timestamp =
        |inputs: &[usize]| inputs.iter().filter_map(|at| table.schema.columns.get(*at)).any(is_timestamp);
    let zoned = |is_zoned: bool| Recipe { zone: zone.clone().filter(|_| is_zoned), ..Recipe::default() };
    let computed = |formula: &Formula| {
        // A text literal that looks like a call can only cause a refill that was not needed.
        let calls = |function: &str| formula.canonical.to_lowercase().contains(&format!("{function}("));
        Recipe {
            expression: Some(formula.canonical.clone()),
            hash_key: hash_key.clone().filter(|_| calls("hash")),
            ..zoned(reads_timestamp(formula.program.inputs()) || calls("from_unixtime") || calls("change_time"))
        }
    };
    let filter = shape.filter.as_ref().map(computed).unwrap_or_default();
    let partition = mapping.partition.map(|(at, period)| (at, period.name().to_owned()));
    let mut form = Form { filter, partition, commit_zone: zoned(mode == TableMode::Append).zone, ..Form::default() };
    for (at, (column, origin)) in shape.schema.columns.iter().zip(&shape.origins).enumerate() {
        let planned = plan.columns.iter().enumerate().find(|(_, planned)| planned.source == Source::Column(at));
        let Some((position, planned)) = planned else { continue };
        let (source, recipe) = match origin {
            Origin::Source(_, name) => (Some(name), zoned(reads_timestamp(origin.inputs()))),
            Origin::Computed { formula, replaces } => (replaces.as_ref().map(|(_, name)| name), computed(formula)),
            Origin::DeletedAt => (None, zoned(true)),
        };
        form.columns.push(FormColumn {
            name: column.name.clone(),
            source: source.cloned(),
            recipe,
            conversion: values.conversion(&column.name),
            ty: planned.doris_type,
            is_key: position < plan.key_columns,
        });
    }
    Ok(form)
}

/// The stored tables that have targets whose shape differs between the first configuration and the second.
///
/// # Errors
/// The second configuration does not fit a table that is replicated.
pub(crate) fn plan<'s>(
    configs: [&Config; 2],
    case: NameCase,
    state: &'s StoredState,
    pending: &PendingChanges,
) -> Result<Vec<(&'s StoredTable, Vec<Reshaped>)>, RunError> {
    let mut targets: HashMap<(&str, &str), Vec<&StoredTarget>> = HashMap::new();
    state.targets.iter().for_each(|t| targets.entry((&t.source.0, &t.source.1)).or_default().push(t));
    let mut all = Vec::new();
    for table in &state.tables {
        let (database, name) = name(&table.schema);
        if !configs[1].source.tables.captures(database, name, case) {
            continue;
        }
        let notes = pending.notes(database, name);
        let of_table = targets.get(&(database, name)).into_iter().flatten();
        let changed =
            of_table.filter_map(|target| plan_target(configs, case, (table, &notes), target, pending).transpose());
        let changed = changed.collect::<Result<Vec<_>, _>>()?;
        all.extend((!changed.is_empty()).then_some((table, changed)));
    }
    Ok(all)
}

fn plan_target(
    configs: [&Config; 2],
    case: NameCase,
    (table, notes): (&StoredTable, &TableNotes),
    target: &StoredTarget,
    pending: &PendingChanges,
) -> Result<Option<Reshaped>, RunError> {
    let (no, mode, (database, name)) = (target.target, target.mode, name(&table.schema));
    let sink = (target.sink.0.as_str(), pending.beside.get(&no).unwrap_or(&target.sink.1).as_str());
    let [old, new] =
        configs.map(|config| form(config, &ToCapture::new(config, case, table.clone(), notes)?, sink, mode));
    let steps = pending.altering.get(&no).map_or(&[][..], |change| &change.steps);
    let is_emptied = target.emptying
        || steps.contains(&Step::Reset)
        || pending.requests.get(&QualifiedName::from(&target.source)).is_some_and(|request| request.truncate);
    let mut reshaped = Reshaped {
        no,
        name: QualifiedName::new(sink.0, sink.1),
        mode,
        columns: Vec::new(),
        renames: Vec::new(),
        ends_marks: false,
        plan: None,
    };
    if let Ok(old) = &old {
        reshaped.columns = old.columns.iter().map(|column| column.name.clone()).collect();
        reshaped.ends_marks = !is_emptied && old.has_marks() && !new.as_ref().is_ok_and(Form::has_marks);
        reshaped.renames.extend(new.iter().flat_map(|new| reshape::renames([old, new])));
    }
    if is_emptied || target.quarantine.is_some() {
        return Ok((old.ok() != new.ok()).then_some(reshaped));
    }
    let rules = &configs[1].table_rules;
    let situation = Situation {
        mode,
        policy: rules.schema(database, name, case),
        is_table: matches!(configs[1].sink, Sink::Doris(_)),
        keeps_rows: notes.keeps_rows,
        kept: if mode == TableMode::Upsert { &notes.kept_columns } else { &notes.kept_in_history },
        can_refill: !table.whole && rules.filter(database, name, case).is_none(),
        is_altering: !steps.is_empty(),
        is_rebuilding: pending.beside.contains_key(&no),
    };
    reshaped.plan = match (old, new?) {
        (Ok(old), new) => reshape::plan([&old, &new], &situation).transpose(),
        (Err(e), _) => Some(Err(format!("its earlier shape is not known: {e}"))),
    };
    if pending.shard(target).is_some() {
        reshaped.plan = reshaped.plan.map(|plan| plan?.for_shard(&situation));
    }
    Ok(reshaped.plan.is_some().then_some(reshaped))
}

/// For `check`: what a start with `new` does to the targets in `store`, one line for each.
pub(crate) fn describe<B: Backend>(new: &Config, case: NameCase, store: &Store<B>) -> Result<Vec<String>, RunError> {
    let stored = store.shaping()?.settings;
    let Some(state) = store.read()?.filter(|_| stored != *new.shaping()) else { return Ok(Vec::new()) };
    let tables = plan([&with_settings(new, &stored)?, new], case, &state, &store.pending_changes()?)?;
    let line = |Reshaped { name, plan, .. }| {
        Some(match plan? {
            Ok(plan) => format!("restart  {name} {}", plan.done),
            Err(why) => format!("restart  {name} stops until you resync it: {why}"),
        })
    };
    Ok(tables.into_iter().flat_map(|(_, targets)| targets).filter_map(line).collect())
}
