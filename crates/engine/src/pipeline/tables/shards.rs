//! Prepares merged tables for new shards: creates the tables or adds and widens columns, and applies `sink.on_existing`
//! to each shard.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_doris_sink::internal::{FoundTable, RowSet, Shard, TableLayout};
use millstream_doris_sink::{DorisClient, Mode, SinkError, TargetTable};

use crate::checkpoint::{TableNotes, era_of};
use crate::config::Config;
use crate::error::{RunError, chain};
use crate::name::QualifiedName;
use crate::planner::merged::MergedTable;
use crate::planner::{Rows, TableSpec, shard_rows};
use crate::reason::StopReason;
use crate::sink::batch::attached_target::rows_name;
use crate::sink::doris::empty::sweep;
use crate::sink::doris::patience::Patience;
use crate::sink::removal::{Archive, Permit, Reason, grant};
use crate::sink::shards::{does_not_fit, has_live_rows, origin_of};
use crate::topology::impossible;
use crate::verify::kept;

/// How long to wait for a Doris schema change job. After a timeout, the retry finds the same job and continues to wait.
const JOB_WAIT: Duration = Duration::from_secs(10);

/// A new shard whose merged table must be prepared.
pub(in crate::pipeline) struct PlannedShard<'t> {
    /// Its index among the new targets.
    pub(in crate::pipeline) index: usize,
    pub(in crate::pipeline) name: &'t str,
    pub(in crate::pipeline) plan: TargetTable,
    pub(in crate::pipeline) layout: TableLayout,
    pub(in crate::pipeline) spec: &'t TableSpec,
    pub(in crate::pipeline) is_returning: bool,
    pub(in crate::pipeline) pipeline: u64,
}

pub(in crate::pipeline) fn failed(e: SinkError) -> RunError {
    if e.is_retryable() { RunError::retryable(e.to_string()) } else { StopReason::DorisRefuses.refused(e.to_string()) }
        .with_source(e)
}

/// The permit to delete existing rows under `on_existing = "truncate"`.
pub(in crate::pipeline) fn permit_to_truncate() -> Result<Permit<'static>, RunError> {
    let archive = Archive { kept_up_to: Some(i64::MAX), ..Archive::NONE };
    grant(Reason::Requested, archive).ok_or_else(|| impossible("existing rows may not be removed on request"))
}

/// Creates the merged tables, or adds and widens their columns. Returns the lowest era allowed, and adds the shards
/// that do not fit to `unfit`.
pub(in crate::pipeline) async fn prepare(
    config: &Config,
    client: &DorisClient,
    patience: &Patience,
    shards: &[PlannedShard<'_>],
    notes: &mut BTreeMap<QualifiedName, TableNotes>,
    unfit: &mut Vec<(usize, String)>,
) -> Result<u32, RunError> {
    let mut tables: BTreeMap<_, Vec<&PlannedShard<'_>>> = BTreeMap::new();
    for shard in shards {
        tables.entry((&shard.plan.database, &shard.plan.table)).or_default().push(shard);
    }

    let mut floor = 0;
    for ((database, table), new) in tables {
        let found = client.catalog().find_table(database, table).await.map_err(crate::sink::unanswered)?;
        let Some(merged) = MergedTable::of(new.iter().map(|shard| (&shard.plan, &shard.layout))) else { continue };
        let cluster = client.catalog().cluster().await.map_err(failed)?;
        let misfits = merged.decide(cluster, found.as_ref()).map_err(|(code, why)| code.refused(why))?;

        let mut found = match found {
            Some(found) => found,
            None => create(client, merged, new.len()).await?,
        };

        let mode = if found.table.sequence_type.is_some() { Mode::Upsert } else { Mode::Append };
        // This scan of the whole table can save one for each shard. It fails for a table without sequence numbers, which
        // is incompatible with every shard anyway.
        let has_rows = new.len() == 1
            || match client.sql().max_sequence(database, table, mode).await {
                Err(e) if e.is_retryable() => return Err(failed(e)),
                greatest => greatest.is_ok_and(|greatest| greatest.is_some()),
            };

        for (shard, misfit) in new.into_iter().zip(misfits) {
            let misfit =
                if misfit.is_some() { misfit } else { grow(client, patience, &shard.plan, &mut found).await? };
            match misfit {
                Some(problem) => unfit.push((shard.index, problem)),
                None => {
                    floor = floor.max(existing_rows(config, client, patience, shard, has_rows, notes, unfit).await?)
                }
            }
        }
    }
    Ok(floor)
}

/// Why an existing shard can no longer load into its merged table, if that table was dropped or altered in Doris.
pub(in crate::pipeline) fn changed(plan: &TargetTable, found: Option<&FoundTable>) -> Option<String> {
    let name = format!("{}.{}", plan.database, plan.table);
    let Some(found) = found else { return Some(format!("{name} no longer exists in Doris")) };
    let differences = match plan.growth(found) {
        Ok(steps) if steps.is_empty() => return None,
        Ok(_) => plan.compare_found(found),
        Err(differences) => differences,
    };
    Some(format!("{name} was changed in Doris: {}", differences.join("; ")))
}

async fn create(client: &DorisClient, table: MergedTable<'_>, shards: usize) -> Result<FoundTable, RunError> {
    let MergedTable { definition: plan, layout, .. } = table;
    let layout = layout.replicated(&client.catalog().replication(&plan.database).await.map_err(failed)?);
    client.alter().create_table(&plan, &layout).await.map_err(failed)?;
    tracing::info!(table = format!("{}.{}", plan.database, plan.table), shards, "created merged table");
    describe(client, &plan).await
}

async fn describe(client: &DorisClient, plan: &TargetTable) -> Result<FoundTable, RunError> {
    let found = client.catalog().find_table(&plan.database, &plan.table).await.map_err(failed)?;
    found.ok_or_else(|| RunError::retryable(format!("{}.{} is not visible in Doris", plan.database, plan.table)))
}

/// Adds or widens the columns that a new shard needs. Returns the reason if that is not possible.
async fn grow(
    client: &DorisClient,
    patience: &Patience,
    plan: &TargetTable,
    found: &mut FoundTable,
) -> Result<Option<String>, RunError> {
    let table = QualifiedName::new(&plan.database, &plan.table);
    let differences = match plan.growth(found) {
        Ok(steps) if steps.is_empty() => return Ok(None),
        Ok(_) => match patience.ask_unless_rejected(&table, || client.alter().grow_table(plan, JOB_WAIT)).await {
            Ok(differences) => differences.unwrap_or_default(),
            Err(e) if e.is_retryable() || e.is_auth() => return Err(failed(e)),
            Err(e) => vec![chain(&e)],
        },
        Err(differences) => differences,
    };

    *found = describe(client, plan).await?;
    Ok((!differences.is_empty()).then(|| does_not_fit(plan, &differences)))
}

/// Applies `sink.on_existing` to a new shard. Returns the lowest era whose sequence numbers exceed those of the shard's
/// existing rows.
async fn existing_rows(
    config: &Config,
    client: &DorisClient,
    patience: &Patience,
    PlannedShard { index, name, plan, spec, is_returning, pipeline, .. }: &PlannedShard<'_>,
    table_has_rows: bool,
    notes: &mut BTreeMap<QualifiedName, TableNotes>,
    unfit: &mut Vec<(usize, String)>,
) -> Result<u32, RunError> {
    let shard = Shard::new((&plan.database, &plan.table), name);
    let greatest =
        if table_has_rows { client.sql().max_shard_sequence(shard, plan.mode).await.map_err(failed)? } else { None };

    let mut kept = None;
    if let Some(greatest) = greatest
        && has_live_rows(client, &QualifiedName::new(&plan.database, &plan.table), name).await.map_err(failed)?
    {
        let table = QualifiedName::new(&plan.database, &plan.table);
        let origin = origin_of(client, &table, name, *is_returning, *pipeline).await.map_err(failed)?;
        let rows = match shard_rows(config, spec, shard, plan.mode, origin) {
            Ok(rows) => rows,
            // Only this shard stops. The resync that the user may then ask for replaces the rows.
            Err(_) if patience.is_optional(&table) => {
                unfit.push((*index, format!("{table} already has rows of the new shard {name:?}")));
                Rows::Replace
            }
            Err(why) => return Err(StopReason::TargetHasRows.refused(why)),
        };

        match rows {
            Rows::None => {}
            Rows::Replace => {
                let notes = notes.entry(QualifiedName::of(&spec.schema)).or_default();
                notes.target_mut(&table).has_earlier_shard_rows = true;
            }
            Rows::Continue => {
                let notes = notes.entry(QualifiedName::of(&spec.schema)).or_default();
                notes.target_mut(&table).continues_history = true;
                kept = Some(greatest);
            }
            Rows::Truncate => {
                let rows = RowSet::new((shard.database, shard.table), plan.mode, Some(name)).up_to(Some(greatest));
                sweep(client, rows, permit_to_truncate()?).await.map_err(failed)?;
            }
            Rows::Keep => {
                if plan.mode.holds_current_rows() {
                    notes.entry(QualifiedName::of(&spec.schema)).or_default().keep_rows(greatest);
                }
                tracing::warn!(
                    table = format!("{}.{}", plan.database, plan.table),
                    shard = name,
                    "keeping the existing rows of this shard; rows already deleted in the source stay in Doris"
                );
                kept = Some(greatest);
            }
        }
    }

    kept::note(config, &rows_name(&QualifiedName::new(shard.database, shard.table), Some(name)), kept)?;
    Ok(greatest.map_or(0, |greatest| era_of(greatest).saturating_add(1)))
}
