//! Checks the sink before anything is written: connections, privileges and existing target tables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use millstream_doris_sink::internal::{Cluster, FatalCause, KnownPath, Right, quote_name};
use millstream_doris_sink::{DorisClient, SinkError, TargetTable};

use super::listing::Listing;
use super::planned::Planned;
use super::{partitions, replicas, target};
use crate::config::{Config, Delivery, Doris, Jsonl, REMOTE_LABELS};
use crate::error::chain;
use crate::name::QualifiedName;
use crate::planner::merged::MergedTable;
use crate::preflight::atomic::atomic;
use crate::preflight::{Findings, Plan, login};
use crate::schema::catalog::Catalog;
use crate::sink::doris::each_table::{StartStep, each_table};
use crate::sink::doris::patience::TABLE_TIMEOUT;
use crate::status::Side;
use crate::text::some_of;

pub(crate) fn jsonl(jsonl: &Jsonl, found: &mut Findings) {
    let Some(path) = &jsonl.path else {
        found.lines.push("sink     JSON Lines to standard output".to_owned());
        return;
    };
    let parent = path.parent().filter(|p| !p.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
    if path.is_dir() {
        found.problems.push(format!("sink.path: {} is a directory, not a file", path.display()));
    } else if path.exists() && !path.is_file() {
        found.problems.push(format!(
            "sink.path: {} is not a regular file; use a regular file, or \"-\" for standard output",
            path.display()
        ));
    } else if !parent.is_dir() {
        found.problems.push(format!("sink.path: the directory {} does not exist; create it", parent.display()));
    }
    found.lines.push(format!("sink     JSON Lines to {}", path.display()));
}

/// Whether any target has the default of `drops`.
fn copies_unasked(config: &Config, catalog: &Catalog, targets: &[Planned<'_>]) -> bool {
    let mut upserts = targets.iter().filter(|it| it.target.mode.holds_current_rows());
    upserts.any(|it| !config.table_rules.schema(&it.schema.database, &it.schema.table, catalog.case).names_drops)
}

/// The warning for the tables whose targets have kept data under an earlier version.
fn kept_data_warning(config: &Config, catalog: &Catalog, found: &Findings) -> Option<String> {
    let mut names = Vec::new();
    for (name, notes) in &found.notes {
        if notes.drops(config.table_rules.schema(&name.database, &name.table, catalog.case)).is_none() {
            names.push(name.to_string());
        }
    }

    names.sort_unstable();
    (!names.is_empty()).then(|| {
        format!(
            "targets keep rows or columns that the source does not have: {}. `status` exits with 3 until you set schema.drops",
            some_of(&names)
        )
    })
}

pub(crate) async fn doris(
    config: &Config,
    doris: &Doris,
    catalog: Option<&Catalog>,
    plans: &[Plan],
    found: &mut Findings,
) {
    let targets = catalog.map(|catalog| Planned::all(config, catalog, plans, found)).unwrap_or_default();
    if let Some(catalog) = catalog {
        let all: Vec<_> = targets.iter().map(|t| (QualifiedName::of(t.schema), &t.target)).collect();
        partitions::unused(config, catalog, &all, found);
        if found.is_check {
            found.warnings.extend(kept_data_warning(config, catalog, found));
        }
    }
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.target.database.as_str()).collect();
    if databases.len() > 1 && found.is_check {
        found.lines.push(format!(
            "commits  each of the {} Doris databases commits separately, so one can show a transaction before another",
            databases.len()
        ));
    }
    if found.is_check && catalog.is_some_and(|catalog| copies_unasked(config, catalog, &targets)) {
        found.lines.push(
            "drops    dropped data is copied to TABLE_ms_dropped or TABLE_until_DATE, which no row policy of TABLE covers. \
             schema.drops = \"keep\" makes no copies of rows"
                .to_owned(),
        );
    }
    found.warnings.extend(super::values::variant_warning(targets.iter().map(|t| &t.target)));
    let replaced_names = super::names::warning(config, &targets, found);
    found.warnings.extend(replaced_names);
    super::values::describe_forms(config, &targets, found);
    let client = match config.doris_client() {
        Ok(Some(client)) => client,
        Ok(None) => return,
        Err(e) => {
            found.problems.push(chain(&e));
            return;
        }
    };
    if !Box::pin(check_cluster(config, doris, &client, &targets, found)).await {
        return;
    }
    let mut databases: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for Planned { target, .. } in targets.iter().filter(|t| seen.insert((&t.target.database, &t.target.table))) {
        databases.entry(&target.database).or_default().push(&target.table);
    }
    if found.is_check {
        found.warnings.extend(client.checks().warnings_about_additions(&databases).await);
    }
    if let Some(catalog) = catalog.filter(|_| found.is_check) {
        let used = databases.keys().copied().collect();
        found.warnings.extend(super::future_tables::doris(&client, config, catalog.case, &used).await);
        super::labels::check(config, &client, catalog.case, &targets, found).await;
    }
    let mut closed = BTreeSet::new();
    for (database, mut tables) in databases {
        // A new table needs more privileges than the others, but does not stop them.
        let known = targets
            .iter()
            .filter(|t| t.target.database == database && found.is_known(&t.schema.database, &t.schema.table));
        let known = BTreeSet::from_iter(known.map(|t| &*t.target.table));
        tables.retain(|table| known.is_empty() || known.contains(table));
        match rights(&client, database, &tables, config.doris_privileges(database)).await {
            Ok(warning) => found.warnings.extend(warning),
            Err((passes, problem)) => {
                let sources = targets.iter().filter(|t| t.target.database == database);
                // A table that no route matches keeps the name of its database.
                let is_unrouted = !passes && sources.clone().any(|t| t.schema.database == database);
                let problem = match found.unused_route.as_ref().filter(|_| is_unrouted) {
                    Some(route) => format!("{route}. If that is a mistake, correct it first. Otherwise {problem}"),
                    None => problem,
                };
                if passes || !known.is_empty() {
                    found.failed(Side::Doris, passes, problem);
                } else {
                    found.rejected.extend(sources.map(|t| (QualifiedName::of(t.schema), problem.clone())));
                    found.partial_problem(problem);
                }
                closed.insert(database);
            }
        }
    }
    freshness(config, &client, targets.iter().any(|t| t.target.is_merged()), found).await;
    if let Some(catalog) = catalog
        && let Err(e) = Box::pin(super::co_owners::read(config, &client, catalog, &targets, found)).await
        && !found.has_same_shapes
    {
        found.failed(
            Side::Doris,
            e.is_retryable(),
            format!("cannot inspect the tables of other pipelines: {}", chain(&e)),
        );
    }
    if let Err(e) = Box::pin(super::encodings::check(doris, &client, &targets, found)).await {
        found.failed(Side::Doris, e.is_retryable(), format!("cannot inspect a merged table: {}", chain(&e)));
    }
    let claimed = match catalog {
        Some(catalog) => super::claims::check(config, &client, catalog, plans, found).await,
        None => BTreeSet::new(),
    };

    let open = targets.iter().filter(|planned| !closed.contains(&*planned.target.database));
    let open = open.filter(|planned| !claimed.contains(&QualifiedName::of(planned.schema)));
    let open = open.filter(|planned| found.is_check || found.is_known(&planned.schema.database, &planned.schema.table));
    let (shards, others): (Vec<_>, Vec<_>) = open.partition(|planned| planned.target.is_merged());
    let only_warns = found.has_run && !found.is_check;
    let mut failure = Ok(());
    let inspection = Box::pin(async {
        let merged = super::shards::check(config, doris, &client, &shards, found).await;
        merged.map_err(|e| ("a merged table in Doris".to_owned(), e))?;
        check_targets(config, &client, others, found).await
    });
    if only_warns {
        // The start compares the stored targets with Doris itself, and reports those that do not answer.
        tokio::time::timeout(TABLE_TIMEOUT, inspection).await.ok();
    } else {
        failure = inspection.await;
    }
    if let Err((what, e)) = failure {
        found.failed(Side::Doris, e.is_retryable(), format!("cannot inspect {what}: {}", chain(&e)));
    }
}

/// Checks the privileges for `ms_freshness`. A shard is added only after its merged table's row there is reset.
async fn freshness(config: &Config, client: &DorisClient, has_shards: bool, found: &mut Findings) {
    let Some(database) = config.sink.freshness_database() else { return };
    let exists = matches!(client.catalog().describe_table(database, "ms_freshness").await, Ok(Some(_)));
    let needed = Vec::from_iter([Right::Select, Right::Load].into_iter().chain((!exists).then_some(Right::Create)));
    match client.checks().missing_grant(database, &needed).await {
        Ok(None) => {}
        Ok(Some(grant)) => {
            let problem = format!(
                "sink.freshness_database: the Doris user (sink.user) lacks privileges on database {database}, so \
                 ms_freshness is not written, and no shard can be added and no target emptied. Run: {grant}"
            );
            if has_shards { found.partial_problem(problem) } else { found.warnings.push(problem) }
        }
        Err(e) => found.warnings.push(format!("cannot check the privileges on database {database}: {}", chain(&e))),
    }
}

/// Checks the cluster's version, mode and BEs. Returns whether its tables can be checked.
async fn check_cluster(
    config: &Config,
    doris: &Doris,
    client: &DorisClient,
    targets: &[Planned<'_>],
    found: &mut Findings,
) -> bool {
    let database = targets.first().map(|it| &*it.target.database);
    let probed = async {
        let probe = client.checks().probe(database, &mut KnownPath::default()).await?;
        let named = Cluster::of(probe.version.as_deref().unwrap_or_default());
        let chooses_labels = config.defaults_to_labels(named) && !found.keeps_two_phase;
        let delivery = if chooses_labels { Delivery::Label } else { doris.delivery };

        let commits = async {
            match (delivery, database) {
                (Delivery::ExactlyOnce, Some(database)) => client.checks().probe_commits(database).await,
                _ => Ok(()),
            }
        };
        let (cluster, commits) = tokio::join!(Box::pin(client.catalog().cluster()), Box::pin(commits));
        let cluster = cluster?;
        commits?;
        Ok::<_, SinkError>((probe, cluster, delivery))
    };
    let (probe, cluster, delivery) = match probed.await {
        Ok(probed) => probed,
        Err(e) => {
            let passes = e.is_retryable() || found.has_run && e.is_of_path();
            let problem = login::doris(doris, &e);
            if e.grant().is_some() || e.fatal_cause().is_some_and(|cause| cause != FatalCause::Auth) {
                found.failed(Side::Doris, passes, problem);
            } else {
                found.login_failed(Side::Doris, passes, problem);
            }
            return false;
        }
    };
    let alive = probe.backends.iter().filter(|b| b.alive).count();
    let sql: Vec<String> = doris.sql.iter().map(ToString::to_string).collect();
    // The version string already starts with "Doris version" or "doris version".
    let version = probe.version.as_deref().unwrap_or("Doris (unknown version)");
    let backends = if alive == 1 { "BE" } else { "BEs" };
    found.lines.push(format!("sink     {version} at {}, {alive} live {backends}", sql.join(", ")));
    if cluster.is_cloud() && delivery == Delivery::ExactlyOnce {
        let upserts = targets.iter().filter(|t| t.target.mode.holds_current_rows());
        let upserts: Vec<String> = upserts.map(|t| format!("{}.{}", t.target.database, t.target.table)).collect();
        if !upserts.is_empty() {
            found.problems.push(format!(
                "this cluster is in compute-storage decoupled mode, which does not support two-phase commit \
                 for upsert targets ({}). Set sink.delivery = \"label\", which also loads each row once",
                upserts.join(", ")
            ));
        }
    }
    found.lines.push(format!("delivery {}", delivery.describe()));
    if delivery != doris.delivery {
        found.lines.push("         \"label\" is the default in compute-storage decoupled mode".to_owned());
        found.warnings.extend(config.remote_state().map(|_| REMOTE_LABELS.to_owned()));
    }
    found.warnings.extend(probe.warnings);
    if cluster.is_cloud() && found.is_check {
        found.warnings.extend(client.checks().warnings_about_usage().await);
    }
    if cluster.has_partition_bugs() && targets.iter().any(|t| t.layout.partition.is_some()) {
        found.warnings.push(
            "early Doris 2.1 releases have bugs in loads into automatic partitions, and the first ones lack \
             weeks; use 2.1.5 or later with the setting \"partition\""
                .to_owned(),
        );
    }
    let layouts: Vec<_> = targets.iter().map(|t| (&t.target, &t.layout)).collect();
    match replicas::check(client, &layouts, found).await {
        Ok(defaults) => found.ddl = ddl(&defaults, cluster, targets),
        Err(e) => {
            found.failed(Side::Doris, e.is_retryable(), chain(&e));
            return false;
        }
    }
    if let Some(Planned { target, .. }) = targets.first().filter(|_| !doris.allow_hosts.is_empty())
        && let Some(e) = refused_redirect(client, target, alive).await
    {
        found.problems.push(chain(&e));
        return false;
    }
    if let Some(database) = &doris.atomic {
        let count = targets.iter().filter(|t| t.target.database == *database).count();
        if let Err(e) = atomic(client, probe.version.as_deref(), database, count, found).await {
            found.failed(
                Side::Doris,
                e.is_retryable(),
                format!("cannot check whether {database} can be atomic: {}", chain(&e)),
            );
        }
    }
    true
}

/// Checks the targets that are not shards of a merged table.
async fn check_targets(
    config: &Config,
    client: &DorisClient,
    targets: Vec<&Planned<'_>>,
    found: &mut Findings,
) -> Result<(), (String, SinkError)> {
    let targets = targets.into_iter().filter(|it| !found.was_tried(&it.schema.database, &it.schema.table));
    let targets = Vec::from_iter(targets);
    let can_park = found.has_run && found.is_check;
    let limit = if can_park { TABLE_TIMEOUT } else { core::time::Duration::MAX };

    let known = &*found;
    let step = StartStep { board: known.board.as_ref(), name: "checking the targets in Doris" };
    let inspections = each_table(client, step, targets, |planned| async move {
        let name = QualifiedName::new(&planned.target.database, &planned.target.table);
        let inspection = match tokio::time::timeout(limit, target::inspect(config, client, planned, known)).await {
            Ok(Err(e)) if can_park && !e.is_auth() => Err(chain(&e)),
            Ok(inspection) => Ok(inspection.map_err(|e| (format!("the Doris table {name}"), e))?),
            Err(_) => Err("no response".to_owned()),
        };
        Ok::<_, (String, SinkError)>((planned, name, inspection))
    })
    .await?;

    let mut replaces = false;
    let mut listing = Listing::default();
    for (planned, name, inspection) in inspections {
        let fate = inspection.map(|inspection| target::fate(config, planned, inspection, found));
        replaces |= fate.as_ref().is_ok_and(|fate| *fate == target::REPLACED);
        match fate {
            Ok(fate) => listing.add(planned, fate),
            Err(why) => {
                found.partial_problem(format!("cannot inspect the Doris table {name}, so it would wait: {why}"))
            }
        }
    }
    found.lines.extend(listing.into_lines());
    if replaces
        && !config.values().has_zone_key
        && let Some(zone) = &config.values().zone
    {
        found.warnings.push(format!(
            "TIMESTAMP columns are written in {zone}. If the replaced tables had another zone, set sink.time_zone to it"
        ));
    }
    Ok(())
}

/// The statements that a run uses to create the databases and the targets.
fn ddl(replicas: &replicas::Defaults<'_>, cluster: Cluster, targets: &[Planned<'_>]) -> Vec<String> {
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.target.database.as_str()).collect();
    let mut statements: Vec<String> =
        databases.into_iter().map(|name| format!("CREATE DATABASE IF NOT EXISTS {}", quote_name(name))).collect();
    // All shards of a merged table share one CREATE TABLE statement.
    let mut tables: BTreeMap<_, Vec<&Planned<'_>>> = BTreeMap::new();
    targets.iter().for_each(|planned| tables.entry(planned.sink()).or_default().push(planned));
    statements.extend(targets.iter().filter_map(|first| {
        let shards = tables.remove(&first.sink())?;
        let MergedTable { definition, layout, .. } = MergedTable::of(shards.iter().map(|it| (&it.target, &it.layout)))?;
        Some(layout.replicated(replicas.get(&*definition.database)?).create_sql(&definition, cluster))
    }));

    let is_odd = |name: &String| name.contains(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let has_odd_name =
        |it: &Planned<'_>| is_odd(&it.target.table) || it.target.columns.iter().any(|it| is_odd(&it.name));
    let allows_odd_names = cluster.release().is_some_and(|release| release >= (4, 0, 0));
    if !statements.iter().all(|statement| statement.is_ascii()) || allows_odd_names && targets.iter().any(has_odd_name)
    {
        statements.insert(0, "SET enable_unicode_name_support = true".to_owned());
    }
    statements
}

/// An FE redirects to its BEs in turn, so one allowed redirect does not show that all are allowed.
async fn refused_redirect(client: &DorisClient, target: &TargetTable, backends: usize) -> Option<SinkError> {
    for _ in 0..backends {
        if let Err(e) = client.may_load(&target.database, &target.table).await {
            return (e.fatal_cause() == Some(FatalCause::Redirect)).then_some(e);
        }
    }
    None
}

/// Checks that the account has the privileges that a run needs in `database`, and that loads are accepted. Some
/// privileges are optional once all targets exist, and cause only a warning. The error's flag means "retryable".
async fn rights(
    client: &DorisClient,
    database: &str,
    tables: &[&str],
    all: &[Right],
) -> Result<Option<String>, (bool, String)> {
    let failed = |e: SinkError| (e.is_retryable(), chain(&e));
    let missing = async |rights: &[Right]| client.checks().missing_grant(database, rights).await.map_err(failed);
    let load = client.may_load(database, tables.first().unwrap_or(&"")).await;
    let Some(grant) = missing(all).await? else { return load.map(|()| None).map_err(failed) };
    let mut must_create = all.contains(&Right::Drop) || missing(&[Right::Select, Right::Load]).await?.is_some();
    if !must_create {
        let exists = each_table(client, StartStep::default(), tables.to_vec(), |table| async move {
            client.catalog().describe_table(database, table).await.map(|found| found.is_some())
        });
        must_create = exists.await.map_err(failed)?.contains(&false);
    }
    if must_create {
        let load = load.err().filter(|e| !e.is_auth()).map(|e| format!("; {}", chain(&e))).unwrap_or_default();
        return Err((
            false,
            format!("the Doris user (sink.user) lacks privileges on database {database}. Run: {grant}{load}"),
        ));
    }
    load.map_err(failed)?;
    Ok(Some(format!(
        "the Doris user (sink.user) lacks privileges to create or alter tables in database {database}, so new tables, \
         schema changes and rebuilds fail, and an old copy of the state may go unnoticed. Run: {grant}"
    )))
}
