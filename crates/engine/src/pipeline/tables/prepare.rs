//! Carries out the planner's decisions about Doris tables, at startup and for a table that is added later.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{FoundTable, Replication};
use millstream_doris_sink::{DorisClient, SinkError};

use super::shards::{self, PlannedShard, failed};
use super::targets::source_of;
use crate::checkpoint::{PendingChanges, StoredTarget, TableNotes};
use crate::config::Config;
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::planner::{Decision, Rows, TableSpec, Target, by_name, is_of_pipeline};
use crate::reason::StopReason;
use crate::schema::annotations::Annotations;
use crate::sink::batch::sequence::era_above;
use crate::sink::doris::checks::observed::Observed;
use crate::sink::doris::each_table::{StartStep, each_table};
use crate::sink::doris::empty::empty_for_snapshot;
use crate::sink::doris::patience::Patience;
use crate::sink::doris::reporting::freshness::FreshnessTable;
use crate::sink::doris::saved::unanswered::assume_unanswered;
use crate::status::Board;
use crate::verify::kept;

/// Converts an error from describing a Doris table. The cause is either a missing privilege or a cluster problem.
pub(in crate::pipeline) fn unread(e: SinkError) -> RunError {
    if e.is_auth() { failed(e) } else { crate::sink::unanswered(e) }
}

/// Pairs each target with its source table.
pub(in crate::pipeline) fn with_sources<'t>(
    tables: &'t [TableSpec],
    targets: impl Iterator<Item = &'t StoredTarget>,
) -> Result<Vec<(&'t StoredTarget, &'t TableSpec)>, RunError> {
    let by_name = by_name(tables);
    let spec = |t: &StoredTarget| by_name.get(&t.source).and_then(|i| tables.get(*i));
    targets.map(|target| Ok((target, source_of(spec(target), target)?))).collect()
}

/// The stored `targets` whose Doris tables are missing or incompatible, each with the reason. Changes nothing.
pub(crate) async fn unfit_targets(
    config: &Config,
    client: &DorisClient,
    patience: &Patience,
    tables: &[TableSpec],
    pending: &PendingChanges,
    targets: &[&StoredTarget],
    board: Option<&Board>,
) -> Result<Vec<(TargetNo, String)>, RunError> {
    // The shards of a merged table need only one description.
    let by_sink = grouped(with_sources(tables, targets.iter().copied())?, |(target, _)| &target.sink);

    let step = StartStep { board, name: "comparing the targets with Doris" };
    let unfit = each_table(client, step, by_sink, |(sink, targets)| async move {
        let QualifiedName { database, table } = sink;
        let answer = patience.ask(sink, || client.catalog().find_table(database, table)).await.map_err(unread)?;
        let Some(found) = answer else { return Ok(Vec::new()) };

        let mut unfit = Vec::new();
        for (target, spec) in targets {
            let QualifiedName { table: visible, .. } = pending.visible(target);
            let notes = &pending.notes(&target.source.database, &target.source.table);
            let planned = Target {
                config,
                spec,
                notes,
                sink: &QualifiedName::new(database, &visible),
                mode: target.mode,
                is_returning: false,
            };
            unfit.extend(changed_in_doris(&planned, table, found.as_ref())?.map(|why| (target.target, why)));
        }
        Ok::<_, RunError>(unfit)
    });
    Ok(unfit.await?.concat())
}

/// Groups items by a key, in the order in which the keys first appear.
fn grouped<K: Clone + Ord, T>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<(K, Vec<T>)> {
    let mut groups = Vec::<(K, Vec<T>)>::new();
    let mut places = BTreeMap::new();
    for item in items {
        let key = key(&item);
        let place = *places.entry(key.clone()).or_insert(groups.len());
        match groups.get_mut(place) {
            Some((_, group)) => group.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups
}

/// The route from a source table to a Doris table that it has not loaded before.
pub(crate) struct NewRoute<'t> {
    pub(crate) spec: &'t TableSpec,
    pub(crate) sink: QualifiedName,
    pub(crate) mode: Mode,
    /// See [`is_returning`](crate::planner::released::is_returning).
    pub(crate) is_returning: bool,
    /// Whether the pipeline starts without a state, which may have been lost.
    pub(crate) is_first_start: bool,
    pub(crate) pipeline: u64,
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
    board: Option<&Board>,
) -> Result<(u32, Vec<(usize, String)>), RunError> {
    let mut shards = Vec::new();
    let mut others = Vec::new();
    for (index, target @ &NewRoute { spec, mode, is_returning, pipeline, .. }) in targets.iter().enumerate() {
        let sink = &target.sink;
        let Some(name) = spec.shard(sink) else {
            others.push(target);
            continue;
        };

        let mapping = spec.mapping(sink, mode)?;
        let plan = spec.plan(&mapping, sink, mode)?;
        let layout = spec.layout(config, &mapping, &plan, annotations);
        shards.push(PlannedShard { index, name, plan, layout, spec, is_returning, pipeline });
    }

    let replicas = &prepare_databases(client, targets, board).await?;
    let logs_each = targets.len() <= crate::dispatch::LOGGED_TABLES;
    let preparation = &Preparation { config, client, patience, annotations, replicas, logs_each };

    // The targets of a source table share its notes, so they are prepared in turn.
    let by_source = grouped(others, |target| QualifiedName::of(&target.spec.schema));
    let step = StartStep { board, name: "preparing the targets of new tables" };
    let prepared = each_table(client, step, by_source, |(source, targets)| {
        let mut prepared = Prepared { notes: all_notes.get(&source).cloned(), ..Prepared::default() };
        async move {
            for target in targets {
                preparation.prepare(target, &mut prepared).await?;
            }
            Ok::<_, RunError>((source, prepared))
        }
    })
    .await?;

    let mut floor = 0;
    let mut created = 0usize;
    for (source, prepared) in prepared {
        floor = floor.max(prepared.least_era);
        created = created.saturating_add(prepared.created);
        all_notes.extend(prepared.notes.map(|notes| (source, notes)));
    }
    if !logs_each && created > 0 {
        tracing::info!(tables = created, "created target tables");
    }

    let mut unfit = Vec::new();
    let merged = shards.iter().filter_map(|shard| Some(&targets.get(shard.index)?.sink));
    for QualifiedName { database, table } in BTreeSet::from_iter(merged) {
        reset_freshness(config, &format!("{database}.{table}")).await?;
    }
    let shard_floor = shards::prepare(config, client, patience, &shards, all_notes, &mut unfit).await?;

    for NewRoute { spec, sink, .. } in targets.iter().filter(|target| target.is_first_start) {
        if all_notes
            .get(&QualifiedName::of(&spec.schema))
            .is_some_and(|notes| notes.target(sink).has_earlier_shard_rows)
        {
            assume_unanswered(config, client, sink);
        }
    }

    for NewRoute { spec, sink, .. } in targets {
        let notes = all_notes.entry(QualifiedName::of(&spec.schema));
        if patience.has_failed(sink) {
            notes.or_default().target_mut(sink).is_unprepared = true;
        } else {
            notes.and_modify(|notes| notes.target_mut(sink).is_unprepared = false);
        }
    }
    Ok((floor.max(shard_floor), unfit))
}

/// Creates the databases of new targets. Returns the replication that each one gives its new tables.
async fn prepare_databases<'t>(
    client: &DorisClient,
    targets: &'t [NewRoute<'_>],
    board: Option<&Board>,
) -> Result<HashMap<&'t str, Replication>, RunError> {
    let mut seen = BTreeSet::new();
    let sinks = targets.iter().map(|target| target.sink.parts());
    let first_tables = Vec::from_iter(sinks.filter(|(database, _)| seen.insert(*database)));

    let step = StartStep { board, name: "preparing the databases in Doris" };
    let replicas = each_table(client, step, first_tables, |(database, table)| async move {
        client.alter().ensure_database(database).await?;
        // Check the privilege before any table is created or emptied.
        client.may_load(database, table).await?;
        Ok((database, client.catalog().replication(database).await?))
    });
    Ok(HashMap::from_iter(replicas.await.map_err(failed)?))
}

/// What preparing the targets of one source table has changed.
#[derive(Default)]
struct Prepared {
    notes: Option<TableNotes>,
    /// The lowest era whose sequence numbers exceed those of the kept rows.
    least_era: u32,
    /// The number of new Doris tables.
    created: usize,
}

/// What all new targets are prepared with.
struct Preparation<'p> {
    config: &'p Config,
    client: &'p DorisClient,
    patience: &'p Patience,
    annotations: &'p Annotations,
    replicas: &'p HashMap<&'p str, Replication>,
    logs_each: bool,
}

impl Preparation<'_> {
    /// Creates, empties or reuses the Doris table of a target that is not a shard.
    async fn prepare(&self, target: &NewRoute<'_>, prepared: &mut Prepared) -> Result<(), RunError> {
        let Self { config, client, patience, .. } = *self;
        let NewRoute { spec, mode, is_returning, .. } = *target;
        let sink @ QualifiedName { database, table } = &target.sink;
        let name = format!("{database}.{table}");

        let mapping = spec.mapping(sink, mode)?;
        let plan = spec.plan(&mapping, sink, mode)?;
        let layout = spec.layout(config, &mapping, &plan, self.annotations);

        let observed = patience.ask_unless_rejected(&target.sink, || Observed::read(client, sink));
        let Some(observed) = observed.await.map_err(unread)? else { return kept::note(config, &name, None) };

        let notes = prepared.notes.clone().unwrap_or_default();
        match (Target { config, spec, notes: &notes, sink, mode, is_returning }).decide(&layout, &observed)? {
            // The main loop finds the same, and quarantines only this target.
            Decision::Reject { .. } if observed.is_occupied(&plan) && patience.is_optional(&target.sink) => {
                patience.postpone(&target.sink);
            }
            Decision::Reject { code, why } => return Err(code.refused(why)),
            Decision::Create => {
                kept::note(config, &name, None)?;
                let layout = match self.replicas.get(&**database) {
                    Some(replicas) => layout.replicated(replicas),
                    None => layout,
                };
                let create = patience.ask_unless_rejected(&target.sink, || client.alter().create_table(&plan, &layout));
                if create.await.map_err(failed)?.is_none() {
                    return Ok(());
                }

                prepared.created = prepared.created.saturating_add(1);
                if self.logs_each {
                    tracing::info!(table = name, "created target table");
                } else {
                    tracing::debug!(table = name, "created target table");
                }
            }
            Decision::Replace { columns, further_keys, .. } => {
                let notes = prepared.notes.get_or_insert_default();
                notes.adopt_key(sink, further_keys);
                notes.replace(&target.sink, columns);
                if target.is_first_start && observed.table.as_ref().is_some_and(is_of_pipeline) {
                    assume_unanswered(config, client, &target.sink);
                }
                tracing::info!(table = name, "filling a new table, which will replace the existing one");
            }
            Decision::Use { rows, further_keys } => {
                let notes = prepared.notes.get_or_insert_default();
                notes.adopt_key(sink, further_keys);
                let greatest = use_table(config, client, target, rows).await?;
                if rows == Rows::Keep && mode.holds_current_rows() {
                    notes.keep_rows(greatest.unwrap_or_default());
                }
                prepared.least_era = prepared.least_era.max(greatest.map_or(0, era_above));
            }
        }
        Ok(())
    }
}

/// Resets a table's watermark in `ms_freshness`, because the table is about to be incomplete.
pub(in crate::pipeline) async fn reset_freshness(config: &Config, table: &str) -> Result<(), RunError> {
    let Some(database) = config.sink.freshness_database().cloned() else { return Ok(()) };
    let Some(client) = config.doris_client().map_err(|e| StopReason::Preflight.refused(e.to_string()))? else {
        return Ok(());
    };
    FreshnessTable::new(Arc::new(client), database, config.name.clone()).reset(table).await.map_err(RunError::retryable)
}

/// Why a stored target cannot continue to load into `table`, if so.
pub(in crate::pipeline) fn changed_in_doris(
    target: &Target<'_>,
    table: &str,
    found: Option<&FoundTable>,
) -> Result<Option<String>, RunError> {
    let Target { spec, sink: sink @ QualifiedName { database, .. }, mode, .. } = *target;
    if spec.shard(sink).is_some() {
        return Ok(shards::changed(&spec.plan(&spec.mapping(sink, mode)?, sink, mode)?, found));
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
        Rows::None | Rows::Replace | Rows::Continue => {}
        Rows::Truncate => {
            reset_freshness(config, &name).await?;
            empty_for_snapshot(client, database, table, shards::permit_to_truncate()?).await.map_err(failed)?
        }
        Rows::Keep => {
            greatest = client.sql().max_sequence(database, table, target.mode).await.map_err(failed)?;
            tracing::warn!(
                table = name,
                "keeping the existing rows of this target; rows already deleted in the source stay in Doris"
            );
        }
    }

    kept::note(config, &name, (rows == Rows::Keep).then(|| greatest.unwrap_or_default()))?;
    Ok(greatest)
}
