//! Checks the merged tables, and describes each in one line.

use std::collections::BTreeMap;

use millstream_doris_sink::internal::{SHARD, Shard, shard_name_problem};
use millstream_doris_sink::{DorisClient, Mode, SinkError};

use super::Findings;
use super::planned::Planned;
use crate::config::{Config, Doris};
use crate::name::QualifiedName;
use crate::planner::merged::MergedTable;
use crate::planner::prediction::Action;
use crate::planner::{Rows, shard_rows};
use crate::sink::shards::{has_live_rows, origin_of};
use crate::text::count;

/// The maximum number of shards listed in the findings for one merged table.
const NAMED: usize = 5;

pub(super) async fn check(
    config: &Config,
    doris: &Doris,
    client: &DorisClient,
    shards: &[&Planned<'_>],
    found: &mut Findings,
) -> Result<(), SinkError> {
    let mut tables: BTreeMap<_, Vec<&Planned<'_>>> = BTreeMap::new();
    shards
        .iter()
        .for_each(|shard| tables.entry((&shard.target.database, &shard.target.table)).or_default().push(shard));
    for ((database, table), shards) in tables {
        let Some(first) = shards.first() else { continue };
        let fate = fate(config, client, first, &shards, found).await?;
        let sources = match shards.as_slice() {
            [_, .., last] => format!(
                "{} shards, {} to {}",
                count(crate::sink::batch::account::count(shards.len())),
                source(first),
                source(last)
            ),
            _ => format!("1 shard, {}", source(first)),
        };
        let kind = if first.target.mode == Mode::Append { "history" } else { "upsert" };
        found.lines.push(format!("         {sources} -> {database}.{table} ({kind}, merged, {fate})"));
        if doris.is_atomic(database) {
            found.warnings.push(format!(
                "{database}.{table} is atomic only for the shards of this pipeline, and each shard needs its own load"
            ));
        }
    }
    Ok(())
}

fn source(shard: &Planned<'_>) -> String {
    format!("{}.{}", shard.schema.database, shard.schema.table)
}

fn name<'p>(shard: &'p Planned<'_>) -> &'p str {
    shard.spec.shard(&shard.sink()).unwrap_or_default()
}

/// Describes what the next run will do with one merged table.
async fn fate(
    config: &Config,
    client: &DorisClient,
    first: &Planned<'_>,
    shards: &[&Planned<'_>],
    found: &mut Findings,
) -> Result<String, SinkError> {
    let plan = &first.target;
    for (shard, problem) in
        shards.iter().filter_map(|shard| Some((shard, shard_name_problem(name(shard))?))).take(NAMED)
    {
        let problem =
            format!("the shard name {:?} of {} {problem}. Change \"shard\" in its route", name(shard), source(shard));
        found.table_problem(&shard.schema.database, &shard.schema.table, problem);
    }
    let there = client.catalog().find_table(&plan.database, &plan.table).await?;
    if there.as_ref().is_some_and(|there| there.table.keys.iter().skip(1).any(|key| key == SHARD)) {
        found.warnings.push(format!(
            "{SHARD} is not the first key column of {}.{}, so `verify` and sweeps read the whole table for each shard",
            plan.database, plan.table
        ));
    }
    // Check only new shards. At startup, a run compares the stored schemas of the existing shards with Doris.
    let new =
        Vec::from_iter(shards.iter().copied().filter(|shard| found.stored(shard.schema, &shard.sink()).is_none()));
    let Some(merged) = MergedTable::of(new.iter().map(|shard| (&shard.target, &shard.layout))) else {
        return Ok(if there.is_some() { "will be resumed" } else { "missing" }.to_owned());
    };
    let misfits = match merged.decide(client.catalog().cluster().await?, there.as_ref()) {
        Ok(misfits) => misfits,
        Err((_, why)) => {
            new.iter().for_each(|it| found.target_problem(&it.schema.database, &it.schema.table, why.clone()));
            return Ok("rejected".to_owned());
        }
    };
    let has_rows = there.is_some() && client.sql().has_rows(&plan.database, &plan.table).await?;
    let mut unfit = 0_usize;
    let mut filled = 0_usize;
    let mut rows = Ok(Rows::None);
    for (planned, misfit) in new.into_iter().zip(misfits) {
        let sink = planned.sink();
        let shard = Shard::new(sink.parts(), name(planned));
        let names = (QualifiedName::of(planned.schema), sink.clone());
        if let Some(why) = misfit {
            unfit = unfit.saturating_add(1);
            found.warnings.extend((unfit <= NAMED).then(|| format!("{} will be quarantined: {why}", source(planned))));
            found.predictions.set(names, Action::Rejected, Some(format!("rejects a shard: {why}")));
        } else if has_rows
            && has_live_rows(client, &QualifiedName::new(shard.database, shard.table), shard.name).await?
        {
            filled = filled.saturating_add(1);
            let origin = origin_of(client, &sink, shard.name, planned.is_returning, 0).await?;
            let decided = shard_rows(config, &planned.spec, shard, planned.mode, origin);
            match &decided {
                Ok(_) if planned.is_returning => {
                    planned.predict_return(config, found);
                }
                Ok(_) => found.predictions.set(names, Action::ReadAgain, None),
                Err(_) if found.fresh && filled > NAMED && rows.is_err() => {}
                Err(why) => found.target_is_occupied(config, planned.schema, &planned.sink(), why.clone()),
            }
            rows = rows.and(decided);
        }
    }
    Ok(match rows {
        Ok(Rows::None) if there.is_none() => "will be created".to_owned(),
        Ok(Rows::None) if !found.fresh => "will be resumed".to_owned(),
        Ok(Rows::None) => "exists, and has no rows of these shards".to_owned(),
        Ok(Rows::Truncate) => format!("the rows of {filled} of these shards will be removed"),
        Ok(Rows::Replace) => format!("the rows of {filled} of these shards will be replaced"),
        Ok(Rows::Continue) => format!("continues the history of {filled} of these shards"),
        Ok(Rows::Keep) => format!("keeps the rows of {filled} of these shards"),
        Err(_) => format!("has rows of {filled} of these shards"),
    })
}
