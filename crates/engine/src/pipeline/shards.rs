//! Prepares the shards of merged tables: keeps their names, creates or grows their tables, and applies
//! `sink.on_existing` to each shard.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::client::{Shard, StaleRows};
use millstream_doris_sink::layout::TableLayout;
use millstream_doris_sink::merged::{SHARD, shard_name_problem};
use millstream_doris_sink::table::FoundTable;
use millstream_doris_sink::{DorisClient, Mode, SinkError, TargetTable};

use crate::checkpoint::{PendingChanges, StoredTarget, TableNotes, era_of};
use crate::config::{Config, NameCase, OnExisting, Sink};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::reason::StopReason;
use crate::sink::evolve::run::passes;
use crate::sink::open_load::rows_name;
use crate::sink::shards::{does_not_fit, has_rows, not_merged, remove_rows};
use crate::verify::kept;

/// How long one attempt waits for a schema change job. The next one finds the job again.
const JOB_PATIENCE: Duration = Duration::from_secs(10);

/// Stores a table's shard name for the target `sink` in its notes. `has_rows`: the table was loaded there before.
/// `empties`: the target is about to be emptied.
///
/// # Errors
/// The name is invalid, or the rows in Doris have another one, so that each would be there twice.
pub(crate) fn name_shard(
    (config, case): (&Config, NameCase),
    (source, sink): (&(String, String), &(String, String)),
    (has_rows, empties): (bool, bool),
    notes: &mut TableNotes,
) -> Result<(), String> {
    let wanted = config.routes.shard_of((&source.0, &source.1), (&sink.0, &sink.1), case);
    let (table, target) = (format!("{}.{}", source.0, source.1), format!("{}.{}", sink.0, sink.1));
    if let Some((name, problem)) = wanted.as_deref().and_then(|name| Some((name, shard_name_problem(name)?))) {
        return Err(format!("the shard name {name:?} of {table} {problem}. Change \"shard\" in its route"));
    }
    match (notes.shard((&sink.0, &sink.1)).map(str::to_owned), &wanted) {
        (known, wanted) if known == *wanted => return Ok(()),
        _ if !has_rows => {}
        (Some(known), Some(_)) if empties => notes.former_shards.push((sink.clone(), known)),
        (Some(known), Some(wanted)) => {
            return Err(format!(
                "{table} has the shard name {known:?} in {target}, but its route now gives {wanted:?}, so every row would \
                 be there twice. Restore \"shard\", or run `millstream resync -c FILE --truncate {table}`, which removes \
                 the rows with the old name"
            ));
        }
        (known, _) => {
            let (was, cannot) = if known.is_some() { ("with", "stop being") } else { ("without", "become") };
            return Err(format!(
                "{table} was loaded into {target} {was} \"shard\", and a table cannot {cannot} a merged one. Restore the \
                 route, or route to a new table"
            ));
        }
    }
    notes.shards.retain(|(other, _)| other != sink);
    notes.shards.extend(wanted.map(|name| (sink.clone(), name)));
    Ok(())
}

/// A shard whose table is to be prepared.
pub(super) struct PlannedShard<'t> {
    pub(super) target: &'t StoredTarget,
    pub(super) name: &'t str,
    pub(super) plan: TargetTable,
    pub(super) layout: TableLayout,
    /// The state has it already.
    pub(super) known: bool,
    /// Its source is read by a full table scan.
    pub(super) whole: bool,
}

fn failed(e: SinkError) -> RunError {
    if passes(&e) { RunError::away(e.to_string()) } else { StopReason::DorisRefuses.refused(e.to_string()) }
        .with_source(e)
}

/// Creates or grows the merged tables. Returns the least era allowed, and adds the shards that do not fit to `unfit`.
pub(super) async fn prepare(
    (config, client, replicas): (&Config, &DorisClient, u16),
    shards: &[PlannedShard<'_>],
    pending: &mut PendingChanges,
    unfit: &mut Vec<(TargetNo, String)>,
) -> Result<u32, RunError> {
    let mut tables: BTreeMap<_, Vec<&PlannedShard<'_>>> = BTreeMap::new();
    shards.iter().for_each(|shard| tables.entry(&shard.target.sink).or_default().push(shard));
    let mut floor = 0;
    for ((database, table), shards) in tables {
        let (known, new): (Vec<_>, Vec<_>) = shards.into_iter().partition(|shard| shard.known);
        let found = client.find_table(database, table).await.map_err(crate::sink::unanswered)?;
        unfit.extend(
            known.iter().filter_map(|shard| Some((shard.target.target, changed(&shard.plan, found.as_ref())?))),
        );
        let Some(first) = most_common(&new) else { continue };
        let mut found = match found {
            Some(found) => found,
            None => create(client, (first, replicas), &new).await?,
        };
        if !found.table.keys.iter().any(|key| key == SHARD) {
            return Err(StopReason::TargetChanged.refused(not_merged(&first.plan)));
        }
        let mode = if found.table.sequence_type.is_some() { Mode::Upsert } else { Mode::Append };
        // A table without such numbers fits no shard.
        let has_rows = match client.max_sequence(database, table, mode).await {
            Err(e) if passes(&e) => return Err(failed(e)),
            greatest => greatest.is_ok_and(|greatest| greatest.is_some()),
        };
        for shard in new {
            match grow(client, &shard.plan, &mut found).await? {
                Some(problem) => unfit.push((shard.target.target, problem)),
                None => floor = floor.max(existing_rows((config, client), shard, has_rows, pending).await?),
            }
        }
    }
    Ok(floor)
}

/// What is wrong with the table of a shard that was loaded before.
fn changed(plan: &TargetTable, found: Option<&FoundTable>) -> Option<String> {
    let name = format!("{}.{}", plan.database, plan.table);
    let Some(found) = found else { return Some(format!("{name} no longer exists in Doris")) };
    let differences = match plan.growth(found) {
        Ok(steps) if steps.is_empty() => return None,
        Ok(_) => plan.compare_found(found),
        Err(differences) => differences,
    };
    Some(format!("{name} was changed in Doris: {}", differences.join("; ")))
}

/// A shard with the definition that most have, so that an odd one does not keep all others out.
fn most_common<'s, 't>(shards: &[&'s PlannedShard<'t>]) -> Option<&'s PlannedShard<'t>> {
    let mut counts: Vec<(&PlannedShard<'_>, usize)> = Vec::new();
    for shard in shards {
        match counts.iter_mut().find(|(other, _)| other.plan == shard.plan) {
            Some((_, count)) => *count = count.saturating_add(1),
            None => counts.push((shard, 1)),
        }
    }
    counts.into_iter().rev().max_by_key(|(_, count)| *count).map(|(shard, _)| shard)
}

async fn create(
    client: &DorisClient,
    (PlannedShard { plan, layout, .. }, replicas): (&PlannedShard<'_>, u16),
    all: &[&PlannedShard<'_>],
) -> Result<FoundTable, RunError> {
    let mut layout = layout.clone();
    layout.replicas = Some(replicas);
    layout.estimated_bytes = all.iter().filter_map(|shard| shard.layout.estimated_bytes).reduce(u64::saturating_add);
    client.create_table_with(plan, &layout).await.map_err(failed)?;
    tracing::info!(table = format!("{}.{}", plan.database, plan.table), shards = all.len(), "created merged table");
    describe(client, plan).await
}

async fn describe(client: &DorisClient, plan: &TargetTable) -> Result<FoundTable, RunError> {
    let found = client.find_table(&plan.database, &plan.table).await.map_err(failed)?;
    found.ok_or_else(|| RunError::away(format!("{}.{} is not visible in Doris", plan.database, plan.table)))
}

/// Makes the table fit a new shard, or says why that is not possible.
async fn grow(client: &DorisClient, plan: &TargetTable, found: &mut FoundTable) -> Result<Option<String>, RunError> {
    let differences = match plan.growth(found) {
        Ok(steps) if steps.is_empty() => return Ok(None),
        Ok(_) => match client.grow_table(plan, JOB_PATIENCE).await {
            Ok(differences) => differences,
            Err(e) if passes(&e) || e.is_auth() => return Err(failed(e)),
            Err(e) => vec![chain(&e)],
        },
        Err(differences) => differences,
    };
    *found = describe(client, plan).await?;
    Ok((!differences.is_empty()).then(|| does_not_fit(plan, &differences)))
}

/// Applies `sink.on_existing` to a new shard. Returns the least era whose numbers are above those of its rows.
async fn existing_rows(
    (config, client): (&Config, &DorisClient),
    PlannedShard { target, name, plan, whole, .. }: &PlannedShard<'_>,
    table_has_rows: bool,
    pending: &mut PendingChanges,
) -> Result<u32, RunError> {
    let Sink::Doris(doris) = &config.sink else { return Ok(0) };
    let shard = Shard::new((&plan.database, &plan.table), name);
    let greatest =
        if table_has_rows { client.max_shard_sequence(shard, plan.mode).await.map_err(failed)? } else { None };
    let mut kept = None;
    if let Some(greatest) = greatest
        && client.count_shard(shard).await.map_err(failed)? > 0
    {
        match doris.on_existing {
            OnExisting::Truncate => {
                remove_rows(client, (shard, plan.mode), greatest, StaleRows::Delete).await.map_err(failed)?;
            }
            OnExisting::Keep if !whole => {
                pending.notes.entry(target.source.clone()).or_default().keeps_rows |= plan.mode == Mode::Upsert;
                tracing::warn!(
                    table = format!("{}.{}", plan.database, plan.table),
                    shard = name,
                    "keeping the existing rows of this shard; rows already deleted in the source stay in Doris"
                );
                kept = Some(greatest);
            }
            OnExisting::Keep => {
                let why = "A full table scan cannot keep rows";
                return Err(StopReason::TargetHasRows.refused(format!("{}. {why}", has_rows(shard))));
            }
            OnExisting::Fail => return Err(StopReason::TargetHasRows.refused(has_rows(shard))),
        }
    }
    if doris.on_existing == OnExisting::Keep {
        kept::write(config, &rows_name((shard.database, shard.table), Some(name)), kept)?;
    }
    Ok(greatest.map_or(0, |greatest| era_of(greatest).saturating_add(1)))
}
