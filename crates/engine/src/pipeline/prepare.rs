//! Carries out the planner's decisions about Doris tables, at startup and for a table that is added later.

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;

use millstream_doris_sink::SinkError;
use millstream_doris_sink::client::DorisClient;
use millstream_doris_sink::table::FoundTable;

use super::shards::{self, PlannedShard, failed};
use super::targets::source_of;
use crate::checkpoint::{PendingChanges, StoredTarget, TableNotes};
use crate::config::Config;
use crate::delivery::{TableMode, TargetNo, sink_mode};
use crate::error::RunError;
use crate::planner::{Decision, Rows, TableSpec, Target, by_name};
use crate::reason::StopReason;
use crate::schema::annotations::Annotations;
use crate::schema::ident::QualifiedName;
use crate::sink::batch::sequence::era_above;
use crate::sink::doris::empty::empty_for_snapshot;
use crate::sink::doris::freshness::FreshnessTable;
use crate::sink::doris::observed::Observed;
use crate::sink::doris::patience::Patience;
use crate::verify::kept;

/// Converts an error from describing a Doris table. The cause is either a missing privilege or a cluster problem.
fn unread(e: SinkError) -> RunError {
    if e.is_auth() { failed(e) } else { crate::sink::unanswered(e) }
}

/// Pairs each target with its source table.
pub(super) fn with_sources<'t>(
    tables: &'t [TableSpec],
    targets: impl Iterator<Item = &'t StoredTarget>,
) -> Result<Vec<(&'t StoredTarget, &'t TableSpec)>, RunError> {
    let by_name = by_name(tables);
    let spec = |t: &StoredTarget| by_name.get(&(&*t.source.0, &*t.source.1)).and_then(|i| tables.get(*i));
    targets.map(|target| Ok((target, source_of(spec(target), target)?))).collect()
}

fn log_progress(done: usize, of: usize) {
    if done > 0 && done.is_multiple_of(1000) {
        tracing::info!(done, of, "preparing the targets");
    }
}

/// The stored `targets` whose Doris tables are missing or incompatible, each with the reason. Changes nothing.
pub(crate) async fn unfit_targets(
    config: &Config,
    client: &DorisClient,
    patience: &Patience,
    tables: &[TableSpec],
    pending: &PendingChanges,
    targets: &[&StoredTarget],
) -> Result<Vec<(TargetNo, String)>, RunError> {
    let mut unfit = Vec::new();
    let mut merged = HashMap::new();
    for (done, (target, spec)) in with_sources(tables, targets.iter().copied())?.into_iter().enumerate() {
        log_progress(done, targets.len());

        let (database, table) = &target.sink;
        let QualifiedName { table: visible, .. } = pending.visible(target);
        let answer = match merged.remove(&target.sink) {
            None => {
                patience.ask(&(&target.sink).into(), || client.find_table(database, table)).await.map_err(unread)?
            }
            known => known,
        };
        let Some(found) = answer else { continue };

        let notes = &pending.notes(&target.source.0, &target.source.1);
        let planned =
            Target { config, spec, notes, sink: (database, &visible), mode: target.mode, is_returning: false };
        if let Some(why) = changed_in_doris(&planned, table, found.as_ref())? {
            unfit.push((target.target, why));
        }
        if spec.shard((database, table)).is_some() {
            merged.insert(&target.sink, found);
        }
    }
    Ok(unfit)
}

/// The route from a source table to a Doris table that it has not loaded before.
pub(crate) struct NewRoute<'t> {
    pub(crate) spec: &'t TableSpec,
    pub(crate) sink: QualifiedName,
    pub(crate) mode: TableMode,
    /// See [`is_returning`](crate::planner::released::is_returning).
    pub(crate) is_returning: bool,
}

/// Creates, empties or reuses the Doris tables of new targets, and updates `all_notes`.
///
/// Returns the lowest era whose sequence numbers exceed those of existing rows. Also returns the shards that do not fit
/// their merged table, each as its index in `targets` and the reason.
pub(crate) async fn prepare_targets(
    config: &Config,
    client: &DorisClient,
    patience: &Patience,
    targets: &[NewRoute<'_>],
    annotations: &Annotations,
    all_notes: &mut BTreeMap<QualifiedName, TableNotes>,
) -> Result<(u32, Vec<(usize, String)>), RunError> {
    let mut floor = 0;
    let mut unfit = Vec::new();
    let mut replicas = HashMap::new();
    let mut shards = Vec::new();
    let logs_each = targets.len() <= crate::dispatch::LOGGED_TABLES;
    let mut created = 0usize;

    for (index, target) in targets.iter().enumerate() {
        log_progress(index, targets.len());

        let spec = target.spec;
        let source = QualifiedName::of(&target.spec.schema);
        let QualifiedName { database, table } = &target.sink;
        let mapping = spec.mapping((database, table))?;
        let plan = spec.plan(&mapping, (database, table), target.mode)?;
        let layout = spec.layout(config, &mapping, &plan, annotations);

        let replicas = match replicas.entry(database) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                client.ensure_database(database).await.map_err(failed)?;
                // Check the privilege before anything is created or emptied.
                client.may_load(database, table).await.map_err(failed)?;
                new.insert(client.replication(database).await.map_err(failed)?)
            }
        };

        let is_returning = target.is_returning;
        if let Some(name) = spec.shard((database, table)) {
            shards.push(PlannedShard { index, name, plan, layout, spec, is_returning });
            continue;
        }

        let notes = all_notes.get(&source).cloned().unwrap_or_default();
        let planned = Target { config, spec, notes: &notes, sink: (database, table), mode: target.mode, is_returning };
        let name = format!("{database}.{table}");
        let observed = patience.ask_unless_rejected(&target.sink, || Observed::read(client, planned.sink));
        let Some(observed) = observed.await.map_err(unread)? else {
            kept::note(config, &name, None)?;
            continue;
        };

        match planned.decide(&layout, &observed)? {
            Decision::Reject { code, why } => return Err(code.refused(why)),
            Decision::Create => {
                kept::note(config, &name, None)?;
                let layout = layout.replicated(replicas);
                let create = patience.ask_unless_rejected(&target.sink, || client.create_table_with(&plan, &layout));
                if create.await.map_err(failed)?.is_none() {
                    continue;
                }
                created = created.saturating_add(1);
                if logs_each {
                    tracing::info!(table = name, "created target table");
                } else {
                    tracing::debug!(table = name, "created target table");
                }
            }
            Decision::Replace { columns, further_keys, .. } => {
                let notes = all_notes.entry(source).or_default();
                notes.adopt_key(planned.sink, further_keys);
                notes.replace(target.sink.clone(), columns);
                tracing::info!(table = name, "filling a new table, which will replace the existing one");
            }
            Decision::Use { rows, further_keys } => {
                let notes = all_notes.entry(source).or_default();
                notes.adopt_key(planned.sink, further_keys);
                let greatest = use_table(config, client, target, rows).await?;
                if rows == Rows::Keep && target.mode.mirrors_source() {
                    notes.keep_rows(greatest.unwrap_or_default());
                }
                floor = floor.max(greatest.map_or(0, era_above));
            }
        }
    }

    if !logs_each && created > 0 {
        tracing::info!(tables = created, "created target tables");
    }

    let merged = shards.iter().filter_map(|shard| Some(&targets.get(shard.index)?.sink));
    for QualifiedName { database, table } in BTreeSet::from_iter(merged) {
        reset_freshness(config, &format!("{database}.{table}")).await?;
    }
    let shard_floor = shards::prepare(config, client, patience, &shards, all_notes, &mut unfit).await?;

    for NewRoute { spec, sink, .. } in targets {
        let notes = all_notes.entry(QualifiedName::of(&spec.schema));
        if patience.has_failed(sink) {
            notes.or_default().unprepared.insert(sink.clone());
        } else {
            notes.and_modify(|notes| notes.unprepared.retain(|other| other != sink));
        }
    }
    Ok((floor.max(shard_floor), unfit))
}

/// Resets a table's watermark in `ms_freshness`, because the table is about to be incomplete.
pub(super) async fn reset_freshness(config: &Config, table: &str) -> Result<(), RunError> {
    let Some(database) = config.recovery().freshness_database.clone() else { return Ok(()) };
    let Some(client) = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))? else {
        return Ok(());
    };
    FreshnessTable::new(Arc::new(client), database, config.name.clone()).reset(table).await.map_err(RunError::retryable)
}

/// Why a stored target cannot continue to load into `table`, if so.
pub(super) fn changed_in_doris(
    target: &Target<'_>,
    table: &str,
    found: Option<&FoundTable>,
) -> Result<Option<String>, RunError> {
    let Target { spec, sink: sink @ (database, _), mode, .. } = *target;
    if spec.shard(sink).is_some() {
        return Ok(shards::changed(&spec.plan(&spec.mapping(sink)?, sink, mode)?, found));
    }

    let Some(found) = found else {
        return Ok(Some(format!("{database}.{table} no longer exists in Doris")));
    };

    let differences = target.differences(found)?;
    Ok((!differences.is_empty())
        .then(|| format!("{database}.{table} was changed in Doris: {}", differences.join("; "))))
}

/// Empties an existing Doris table or keeps its rows, as `rows` says. Returns the highest sequence number among the
/// kept rows.
async fn use_table(
    config: &Config,
    client: &DorisClient,
    target: &NewRoute<'_>,
    rows: Rows,
) -> Result<Option<i64>, RunError> {
    let QualifiedName { database, table } = &target.sink;
    let name = format!("{database}.{table}");
    let mut greatest = None;
    match rows {
        Rows::None | Rows::Replace => {}
        Rows::Truncate => {
            reset_freshness(config, &name).await?;
            empty_for_snapshot(client, database, table, shards::permit_to_truncate()?).await.map_err(failed)?
        }
        Rows::Keep => {
            greatest = client.max_sequence(database, table, sink_mode(target.mode)).await.map_err(failed)?;
            tracing::warn!(
                table = name,
                "keeping the existing rows of this target; rows already deleted in the source stay in Doris"
            );
        }
    }

    kept::note(config, &name, (rows == Rows::Keep).then(|| greatest.unwrap_or_default()))?;
    Ok(greatest)
}
