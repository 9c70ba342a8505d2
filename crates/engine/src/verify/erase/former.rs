//! Erases rows of the targets that the pipeline no longer has: those of dropped tables, and those that an edit has ended.
//!
//! The state forgets them. So they are found by the pipeline's released claims, and by the routes of the given names.

use std::collections::{BTreeMap, BTreeSet};

use millstream_binlog::TableSchema;
use millstream_doris_sink::internal::Claim;

use super::job::Job;
use super::tables::{self, Table, dated_stem, is_dated};
use crate::config::Pattern;
use crate::config::selection::{Selected, select};
use crate::expr::condition::Condition;
use crate::name::QualifiedName;
use crate::verify::append;
use crate::verify::context::Context;
use crate::verify::link::{Halt, Setup};
use crate::verify::report::{Erase, Stage};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Former {
    source: String,
    target: QualifiedName,
    shard: Option<String>,
}

/// The tables and claims of one Doris database.
struct Database {
    tables: Vec<String>,
    claims: Vec<Claim>,
}

/// What the main loop knows.
struct Known {
    sources: BTreeMap<String, QualifiedName>,
    targets: BTreeSet<(String, QualifiedName)>,
    /// The source tables whose rows are being moved, or that are still captured.
    busy: BTreeSet<String>,
    /// The renamed tables that have left targets behind, each with its former name.
    renamed: Vec<(String, String)>,
    /// The key columns of the captured tables.
    keys: BTreeMap<String, Vec<String>>,
}

impl Known {
    /// The key of a former target, if its source table or another shard of its Doris table is still captured.
    fn key_of(&self, Former { source, target, shard }: &Former) -> Option<&Vec<String>> {
        let renamed = self.renamed.iter().filter(|(_, former)| former == source).map(|(name, _)| name);
        let shards = self.targets.iter().filter(|(_, it)| shard.is_some() && it == target).map(|(name, _)| name);
        [source].into_iter().chain(renamed).chain(shards).find_map(|name| self.keys.get(name))
    }
}

async fn known(context: &Context) -> Known {
    let call = context.link.call(|stream, _| {
        let topology = stream.dispatcher.topology();
        let targets = topology.sources().flat_map(|(name, source)| {
            topology.targets_of(source).map(move |(_, it)| (name.to_string(), it.name.clone()))
        });

        let moving = topology.removals().filter(|(_, it)| it.delayed_until.is_none()).map(|(_, it)| &it.source);
        let captured = topology.sources().filter(|(_, source)| source.is_captured()).map(|(name, _)| name);
        let key = |schema: &TableSchema| {
            let columns = schema.key.iter().filter_map(|at| Some(schema.columns.get(*at)?.name.clone()));
            (QualifiedName::of(schema).to_string(), columns.collect())
        };
        Ok(Some(Known {
            keys: stream.dispatcher.tables().map(|(_, table)| key(&table.schema)).collect(),
            sources: topology.sources().map(|(name, _)| (name.to_string(), name.clone())).collect(),
            targets: targets.collect(),
            busy: moving.chain(captured).map(ToString::to_string).collect(),
            renamed: topology
                .with_lost_settings()
                .map(|(name, former)| (name.to_string(), former.to_string()))
                .collect(),
        }))
    });
    call.await
}

async fn databases(setup: &Setup, pipeline: u64) -> Result<BTreeMap<String, Database>, Halt> {
    let mut all = BTreeMap::new();
    for name in setup.client.catalog().databases().await? {
        let claims = match setup.client.ownership().claims(&name).read(&[], pipeline).await {
            Err(e) if e.is_auth() => None,
            claims => claims?,
        };
        // Without this table, no pipeline has written to the database.
        let Some(claims) = claims else { continue };
        all.insert(name.clone(), Database { tables: setup.client.catalog().tables(&name, "").await?, claims });
    }
    Ok(all)
}

fn claimed(databases: &BTreeMap<String, Database>) -> impl Iterator<Item = Former> {
    databases.iter().flat_map(|(name, database)| {
        database.claims.iter().map(move |claim| {
            let table = database.tables.iter().find(|table| table.to_lowercase() == claim.target);
            let shard = (!claim.shard.is_empty()).then(|| claim.shard.clone());
            Former {
                source: claim.source.clone(),
                target: QualifiedName::new(name, table.unwrap_or(&claim.target)),
                shard,
            }
        })
    })
}

/// The targets that the routes give these names, if they are shards of the pipeline's tables or have only dated tables.
fn routed(context: &Context, known: &Known, databases: &BTreeMap<String, Database>) -> BTreeSet<Former> {
    let Setup { config, case, .. } = &*context.link.setup;
    let stems = databases.values().flat_map(|it| &it.tables).filter_map(|table| dated_stem(table));
    let tables = BTreeSet::from_iter(stems.chain(known.sources.values().map(|name| &*name.table)));

    let mut sources = BTreeSet::new();
    for pattern in context.options.tables.iter().filter_map(|text| Pattern::parse(text).ok()) {
        let exact = pattern.is_exact().then(|| pattern.table());
        for database in databases.keys().map(String::as_str).chain([pattern.database()]) {
            let names = tables.iter().copied().chain(exact).filter(|table| pattern.matches(database, table, *case));
            if !database.contains(['*', '?']) {
                sources.extend(names.map(|table| QualifiedName::new(database, table)));
            }
        }
    }

    let mut all = BTreeSet::new();
    for source in &sources {
        for target in config.possible_targets(&source.database, &source.table, *case).into_iter().map(|it| it.name) {
            let Some(Database { tables, claims }) = databases.get(&*target.database) else { continue };
            let shard = config.routes.shard_of(source, &target, *case);

            let is_shard = |claim: &Claim| claim.target == target.table.to_lowercase() && !claim.shard.is_empty();
            let is_merged = shard.is_some() && claims.iter().any(is_shard);
            let has_dated = tables.iter().any(|table| is_dated(&QualifiedName::new(&target.database, table), &target));
            if is_merged || has_dated && tables.iter().all(|table| *table != *target.table) {
                all.insert(Former { source: source.to_string(), target, shard });
            }
        }
    }
    all
}

/// Fails unless the source has none of the selected rows, and nobody else writes to their place.
async fn check(context: &Context, known: &Known, pipeline: u64, former: &Former) -> Result<(), Halt> {
    let Former { source, target, shard } = former;
    let name = target.table.to_lowercase();
    let claims = context.link.setup.client.ownership().claims(&target.database).read(&[&name], pipeline).await?;
    let is_in_use = |claim: &&Claim| {
        let overlaps = claim.shard.is_empty() || shard.as_ref().is_none_or(|shard| *shard == claim.shard);
        claim.target == name
            && overlaps
            && claim.state.is_live()
            && (claim.pipeline, &claim.source) != (pipeline, source)
    };
    if let Some(Claim { name, source: other, .. }) = claims.iter().flatten().find(is_in_use) {
        return Err(Halt::Final(format!(
            "{target} had rows of {source}, but now gets them from {other} through the pipeline {name}. Erase them there"
        )));
    }

    let mut is_gone = true;
    for (at, _) in source.match_indices('.') {
        let (database, table) = source.split_at_checked(at).unwrap_or_default();
        is_gone &= context.source.lacks_table(&QualifiedName::new(database, table.trim_start_matches('.'))).await?;
    }
    if is_gone && known.busy.contains(source) {
        return Err(Halt::Away(format!("the drop of {source} is being applied")));
    }

    // The table's present targets have asked the source.
    let is_checked = context.progress.state(|state| {
        let mut reports = state.once.as_ref()?.targets.iter().filter(|report| report.table == *source).peekable();
        Some(reports.peek().is_some() && reports.all(|report| report.outcome.stage == Stage::Done))
    });
    if is_gone || is_checked == Some(true) {
        return Ok(());
    }
    Err(Halt::Final(format!(
        "the source may still have rows of {source}. Drop that table, and let the MySQL user keep SELECT on its name"
    )))
}

pub(super) async fn erase(context: &mut Context, condition: &Condition, erase: &Erase) -> Result<(), Halt> {
    let setup = std::sync::Arc::clone(&context.link.setup);
    let pipeline = setup.claims.as_ref().map_or(0, |claims| claims.claimant.pipeline);
    let databases = databases(&setup, pipeline).await?;
    let known = known(context).await;

    let mut all = routed(context, &known, &databases);
    all.extend(claimed(&databases));
    all.extend(known.targets.iter().cloned().map(|(source, target)| Former { source, target, shard: None }));

    let names = Vec::from_iter(all.iter().map(|it| (it.source.as_str(), it.target.to_string())));
    let names = Vec::from_iter(names.iter().map(|(source, target)| [*source, target.as_str()]));
    let arguments = context.options.tables.clone();
    let (selected, unmatched) = select(&arguments, &names, setup.case);
    if let Some(name) = unmatched.first() {
        return Err(Halt::Final(format!("{name} matches no table that this pipeline has written to Doris")));
    }
    let mut chosen =
        BTreeSet::from_iter(all.iter().zip(selected).filter(|(_, how)| *how != Selected::No).map(|(it, _)| &it.source));
    let earlier_names = known.renamed.iter().filter(|(name, _)| chosen.contains(name)).map(|(_, former)| former);
    chosen.extend(Vec::from_iter(earlier_names));

    let mut jobs = Vec::new();
    for former in Vec::from_iter(all.iter().filter(|it| chosen.contains(&it.source))) {
        let Former { source, target, shard } = former.clone();
        if known.targets.contains(&(source.clone(), target.clone())) {
            if let Some(name) = known.sources.get(&source)
                && context.source.lacks_table(name).await?
            {
                return Err(Halt::Away(format!("the drop of {source} is being applied")));
            }
            continue;
        }

        let mut job = Job::new(source, target, shard, condition.clone());
        job.tables = tables::list(&setup.client, &job.target, &[]).await?;
        if !job.tables.is_empty() {
            check(context, &known, pipeline, former).await?;
            jobs.push((former, job));
        }
    }

    // They find the keys for the other targets.
    jobs.sort_by_key(|(_, job)| !job.tables.iter().any(Table::is_history));
    let has_versions = jobs.iter().flat_map(|(_, job)| &job.tables).nth(1).is_some()
        || jobs.iter().any(|(_, job)| job.tables.iter().any(Table::is_history));

    for (former, mut job) in jobs {
        let fits = |key: &&Vec<String>| job.tables.iter().any(|table| key.iter().all(|name| table.has_column(name)));
        let given = Some(&erase.key).filter(|key| !key.is_empty());
        let key = given.into_iter().chain(known.key_of(former)).find(fits).cloned();
        let lacks_key = key.is_none() && has_versions && *condition != Condition::always();

        job.key = key.unwrap_or_default();
        job.search(context).await?;
        let left = job.count(context).await?;
        if left > 0 && lacks_key {
            return Err(Halt::Final(format!(
                "the key of {} is no longer known, so other versions of its rows cannot be found. Name its columns with \
                 --key. For a table without a key, name the columns of the condition",
                former.source
            )));
        }

        if left > 0 && erase.is_confirmed {
            // The table may come back, and continue its history.
            let ranges = job.history_ranges(context).await?;
            append::open_unchecked(&context.link, &job.rows_name(), &ranges).await;
            job.remove(context).await?;
            job.confirm(context).await?;
        }
    }
    Ok(())
}
