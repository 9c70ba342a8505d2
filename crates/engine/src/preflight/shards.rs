//! Checks the merged tables, and describes each in one line.

use std::collections::BTreeMap;

use millstream_doris_sink::client::Shard;
use millstream_doris_sink::merged::{SHARD, shard_name_problem};
use millstream_doris_sink::{DorisClient, SinkError};

use super::Findings;
use super::planned::Planned;
use crate::config::{Config, Doris};
use crate::planner::{Rows, shard_rows};
use crate::sink::shards::{does_not_fit, not_merged};
use crate::text::count;

/// The shards that the findings about one merged table name.
const NAMED: usize = 5;

pub(super) async fn check(
    (config, doris, client): (&Config, &Doris, &DorisClient),
    shards: &[&Planned<'_>],
    found: &mut Findings,
) -> Result<(), SinkError> {
    let mut tables: BTreeMap<_, Vec<&Planned<'_>>> = BTreeMap::new();
    shards
        .iter()
        .for_each(|shard| tables.entry((&shard.target.database, &shard.target.table)).or_default().push(shard));
    for ((database, table), shards) in tables {
        let Some(first) = shards.first() else { continue };
        let fate = fate((config, client), (first, &shards), found).await?;
        let sources = match shards.as_slice() {
            [_, .., last] => format!(
                "{} shards, {} to {}",
                count(crate::sink::account::count(shards.len())),
                source(first),
                source(last)
            ),
            _ => format!("1 shard, {}", source(first)),
        };
        found.lines.push(format!("         {sources} -> {database}.{table} ({:?}, merged, {fate})", first.target.mode));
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
    shard.spec.shard(shard.sink()).unwrap_or_default()
}

/// What becomes of one merged table.
async fn fate(
    (config, client): (&Config, &DorisClient),
    (first, shards): (&Planned<'_>, &[&Planned<'_>]),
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
    let Some(there) = client.find_table(&plan.database, &plan.table).await? else {
        let names = client.cluster().await?.refused_names(plan).into_iter().map(|name| name.to_string());
        let problems =
            first.layout.problems(plan).into_iter().map(|why| format!("{}.{}: {why}", plan.database, plan.table));
        let refused: Vec<String> = names.chain(problems).collect();
        if !refused.is_empty() {
            found.table_problem(&first.schema.database, &first.schema.table, refused.join("; "));
            return Ok("cannot be created".to_owned());
        }
        let key = |shard: &Planned<'_>| {
            (shard.target.mode, shard.target.keys().map(|key| key.name.to_lowercase()).collect::<Vec<_>>())
        };
        if let Some(other) = shards.iter().find(|shard| key(shard) != key(first)) {
            found.warnings.push(format!(
                "{} and {} are shards of {}.{}, but differ in their key or mode. The table is made for the most common \
                 definition, and the shards that do not fit it are quarantined",
                source(first),
                source(other),
                plan.database,
                plan.table
            ));
        }
        return Ok("will be created".to_owned());
    };
    match there.table.keys.iter().position(|key| key == SHARD) {
        None if found.fresh => {
            found.problems.push(not_merged(plan));
            return Ok("differs".to_owned());
        }
        Some(1..) => found.warnings.push(format!(
            "{SHARD} is not the first key column of {}.{}, so `verify` and sweeps read the whole table for each shard",
            plan.database, plan.table
        )),
        _ => {}
    }
    if !found.fresh {
        // The run compares it with the tables as the state has them.
        return Ok("will be resumed".to_owned());
    }
    let unfit = shards.iter().filter_map(|shard| Some((shard, shard.target.growth(&there).err()?)));
    for (shard, differences) in unfit.take(NAMED) {
        found.warnings.push(format!(
            "{} will be quarantined: {}",
            source(shard),
            does_not_fit(&shard.target, &differences)
        ));
    }
    let (mut filled, mut rows) = (0_usize, Ok(Rows::None));
    if client.has_rows(&plan.database, &plan.table).await? {
        for (planned, shard) in shards.iter().map(|planned| (planned, Shard::new(planned.sink(), name(planned)))) {
            if client.count_shard(shard).await? > 0 {
                filled = filled.saturating_add(1);
                let decided = shard_rows(config, &planned.spec, shard);
                found.problems.extend(decided.clone().err().filter(|_| filled <= NAMED || rows.is_ok()));
                rows = rows.and(decided);
            }
        }
    }
    Ok(match rows {
        Ok(Rows::None) => "exists, and has no rows of these shards".to_owned(),
        Ok(Rows::Truncate) => format!("the rows of {filled} of these shards will be removed"),
        Ok(Rows::Keep) => format!("keeps the rows of {filled} of these shards"),
        Err(_) => format!("has rows of {filled} of these shards"),
    })
}
