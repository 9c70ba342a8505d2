//! Checks the sink before anything is written: connections, privileges and existing target tables.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use millstream_binlog::TableSchema;
use millstream_doris_sink::ValueRules;
use millstream_doris_sink::classify::FatalCause;
use millstream_doris_sink::client::Right;
use millstream_doris_sink::layout::TableLayout;
use millstream_doris_sink::table::{Partitions, quote_name};
use millstream_doris_sink::{Cluster, DorisClient, Mode, SinkError, TargetTable};

use super::partitions;
use crate::config::{Config, Delivery, Doris, Jsonl, OnExisting, TableMode};
use crate::preflight::atomic::atomic;
use crate::preflight::{Findings, Plan, chain, login};
use crate::schema::catalog::Catalog;
use crate::schema::hidden;
use crate::schema::ident::QualifiedName;
use crate::sink::layout::ColumnNames;
use crate::sink::mapping::RowMapping;
use crate::sink::partition::{self, Partitioning};
use crate::sink::replacement::Replacement;
use crate::sink::values;
use crate::status::Side;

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

pub(crate) async fn doris(
    config: &Config,
    doris: &Doris,
    catalog: Option<&Catalog>,
    plans: &[Plan],
    found: &mut Findings,
) {
    let mut targets = Vec::new();
    for Plan { table, target } in plans {
        let Some(catalog) = catalog else { continue };
        let Some(table) = catalog.tables.get(*table) else { continue };
        // Refused already; what another target would do about its key is no help.
        if table.key_codec(&catalog.collations).is_err() {
            continue;
        }
        let mode = match target.mode {
            TableMode::Upsert => Mode::Upsert,
            TableMode::Append => Mode::Append,
        };
        let renamed = found.renamed(&table.schema.database, &table.schema.table);
        let read = hidden::excluded(&config.table_rules, &table.schema, &table.defaults, renamed, catalog.case);
        let Ok(excluded) = read else {
            continue;
        };
        // A shape that does not fit is reported with the other shapes.
        let Ok(shape) = super::shapes::bind((config, catalog.case), table, target, found) else { continue };
        let mapping = shape.map_or_else(|| RowMapping::new(&table.schema, &excluded), RowMapping::shaped);
        let (source, sink) = ((&*table.schema.database, &*table.schema.table), (&*target.database, &*target.table));
        let notes = found.notes.get(&(source.0.to_owned(), source.1.to_owned())).cloned().unwrap_or_default();
        let mapping = match Partitioning::of((config, catalog.case), source, (sink, mode == Mode::Upsert), &notes)
            .apply(mapping)
        {
            Ok(mapping) => mapping,
            // The stream may still have to reach the ALTER that explains this.
            Err(problem) if super::shapes::is_altered(table, found) || !notes.frozen_columns.is_empty() => {
                found.shape_problem(source.0, source.1, problem);
                continue;
            }
            Err(problem) => {
                found.table_problem(source.0, source.1, problem);
                continue;
            }
        };
        partitions::images(&mapping, found);
        let settings = config.values().of(&table.schema.database, &table.schema.table, catalog.case);
        let mut rules = values::rules(&settings, (&table.schema, &table.defaults), &mapping);
        rules.shard = config.routes.shard_of(source, sink, catalog.case);
        match values::plan(mapping.schema(), &rules, (&target.database, &target.table), mode) {
            Ok(mut planned) => {
                partition::require_value(&mapping, &mut planned);
                let planned = if rules.shard.is_some() { planned.merged() } else { planned };
                let (schema, mut layout) = (&table.schema, config.layout(source, sink, catalog.case));
                layout.partition = mapping.partition_by();
                let names = ColumnNames::of(schema, &mapping, &planned);
                names.annotate(&mut layout, found.annotations.get(&QualifiedName::of(schema)));
                targets.push(Planned { schema, excluded, target: planned, layout, mapping, rules });
            }
            Err(refused) => {
                let (database, name) = (&table.schema.database, &table.schema.table);
                found.shape_problem(database, name, refused.to_string());
            }
        }
    }
    if let Some(catalog) = catalog {
        let all: Vec<_> = targets.iter().map(|t| ((&*t.schema.database, &*t.schema.table), &t.target)).collect();
        partitions::unused(config, catalog, &all, found);
    }
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.target.database.as_str()).collect();
    if databases.len() > 1 {
        let databases: Vec<&str> = databases.into_iter().collect();
        found.warnings.push(format!(
            "the targets are in several databases ({}). Doris commits each database separately, so a source \
             transaction that spans them can be visible in one before another",
            databases.join(", ")
        ));
    }
    let client = match config.doris_client() {
        Ok(Some(client)) => client,
        Ok(None) => return,
        Err(e) => {
            found.problems.push(chain(&e));
            return;
        }
    };
    match client.probe().await {
        Ok(probe) => {
            let alive = probe.backends.iter().filter(|b| b.alive).count();
            if let Some(wanted) = doris.replication_num.filter(|n| usize::from(*n) > alive) {
                found.problems.push(format!(
                    "sink.replication_num: {wanted} replicas need {wanted} live BEs, but there are {alive}; lower it or \
                     set \"auto\""
                ));
            }
            let sql: Vec<String> = doris.sql.iter().map(ToString::to_string).collect();
            // It begins with "Doris version" or "doris version" itself.
            let version = probe.version.as_deref().unwrap_or("Doris (unknown version)");
            let backends = if alive == 1 { "BE" } else { "BEs" };
            found.lines.push(format!("sink     {version} at {}, {alive} live {backends}", sql.join(", ")));
            if Cluster::of(version).is_cloud() && doris.delivery == Delivery::ExactlyOnce {
                let upserts = targets.iter().filter(|t| t.target.mode == Mode::Upsert);
                let upserts: Vec<String> =
                    upserts.map(|t| format!("{}.{}", t.target.database, t.target.table)).collect();
                if !upserts.is_empty() {
                    found.problems.push(format!(
                        "this cluster is in compute-storage decoupled mode, which does not support two-phase commit \
                         for upsert targets ({}). Set sink.delivery = \"label\", which also loads each row once",
                        upserts.join(", ")
                    ));
                }
            }
            found.lines.push(format!("delivery {}", doris.delivery.describe()));
            found.warnings.extend(probe.warnings);
            found.ddl = ddl(doris.replicas(alive), Cluster::of(version), &targets);
            if let Some(Planned { target, .. }) = targets.first().filter(|_| !doris.allow_hosts.is_empty())
                && let Some(e) = refused_redirect(&client, target, alive).await
            {
                found.problems.push(chain(&e));
                return;
            }
            if let Some(database) = &doris.atomic {
                let count = targets.iter().filter(|t| t.target.database == *database).count();
                if let Err(e) = atomic(&client, probe.version.as_deref(), database, count, found).await {
                    found.failed(
                        Side::Doris,
                        e.is_retryable(),
                        format!("cannot check whether {database} can be atomic: {}", chain(&e)),
                    );
                }
            }
        }
        Err(e) => {
            found.failed(Side::Doris, e.is_retryable(), login::doris(doris, &e));
            return;
        }
    }
    let fresh = found.fresh;
    let mut databases: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for Planned { target, .. } in targets.iter().filter(|t| seen.insert((&t.target.database, &t.target.table))) {
        databases.entry(&target.database).or_default().push(&target.table);
    }
    let mut closed = BTreeSet::new();
    for (database, tables) in databases {
        match rights(&client, database, &tables, doris.is_atomic(database) || config.remote_state().is_some()).await {
            Ok(warning) => found.warnings.extend(warning),
            Err((passes, problem)) => {
                found.failed(Side::Doris, passes, problem);
                closed.insert(database);
            }
        }
    }
    let claimed = match catalog {
        Some(catalog) => super::claims::check(config, &client, (catalog, plans), found).await,
        None => BTreeSet::new(),
    };
    let mut replaces = false;
    let open = targets.iter().filter(|planned| !closed.contains(&*planned.target.database));
    let open = open.filter(|planned| !claimed.contains(&QualifiedName::of(planned.schema)));
    let (shards, others): (Vec<_>, Vec<_>) = open.partition(|planned| planned.target.is_merged());
    if let Err(e) = super::shards::check((doris, &client), &shards, found).await {
        return found.failed(
            Side::Doris,
            e.is_retryable(),
            format!("cannot inspect a merged table in Doris: {}", chain(&e)),
        );
    }
    for planned in others {
        if found.was_tried(&planned.schema.database, &planned.schema.table) {
            continue;
        }
        let target = &planned.target;
        let is_new =
            fresh || !found.columns.contains_key(&(planned.schema.database.clone(), planned.schema.table.clone()));
        let fate = if is_new && config.table_rules.capture().replaces {
            replaced(&client, planned, found).await
        } else {
            Ok(false)
        };
        replaces |= matches!(fate, Ok(true));
        let fate = match fate {
            Ok(true) => Ok("will be replaced".to_owned()),
            Ok(false) => existing(&client, planned, doris.on_existing, fresh, found).await,
            Err(e) => Err(e),
        };
        match fate {
            Ok(fate) => found.lines.push(format!(
                "         {}.{} -> {}.{} ({:?}, {fate})",
                planned.schema.database, planned.schema.table, target.database, target.table, target.mode
            )),
            Err(e) => {
                found.failed(
                    Side::Doris,
                    e.is_retryable(),
                    format!("cannot inspect the Doris table {}.{}: {}", target.database, target.table, chain(&e)),
                );
                return;
            }
        }
    }
    if replaces && config.values().zone.is_none() {
        found.warnings.push(
        "sink.time_zone is not set, so TIMESTAMP columns are written in UTC. The replaced tables may have had local times: set \
         sink.time_zone to the zone of the old tool, or to \"UTC\"".to_owned(),
    );
    }
}

/// Whether the target's table will be replaced, and what that changes.
async fn replaced(
    client: &DorisClient,
    Planned { schema, target, .. }: &Planned<'_>,
    found: &mut Findings,
) -> Result<bool, SinkError> {
    let Some(replacement) = Replacement::of(client, target).await? else { return Ok(false) };
    let grant = client.missing_grant(&target.database, &[Right::Create, Right::Alter]).await?;
    let denied = grant.map(|grant| {
        format!("the Doris user (sink.user) may not replace tables in database {}. Run: {grant}", target.database)
    });
    if let Some(problem) = replacement.problem().or(denied).filter(|problem| !found.problems.contains(problem)) {
        found.table_problem(&schema.database, &schema.table, problem);
    }
    let changes = replacement.changes();
    if !changes.is_empty() {
        found.warnings.push(format!("when {}.{} is replaced, {}", target.database, target.table, changes.join("; ")));
    }
    Ok(true)
}

/// The statements that a run uses to create the databases and the targets.
fn ddl(replicas: u16, cluster: Cluster, targets: &[Planned<'_>]) -> Vec<String> {
    let databases: BTreeSet<&str> = targets.iter().map(|t| t.target.database.as_str()).collect();
    let mut statements: Vec<String> =
        databases.into_iter().map(|name| format!("CREATE DATABASE IF NOT EXISTS {}", quote_name(name))).collect();
    // The shards of a merged table have one statement.
    let mut tables = BTreeSet::new();
    statements.extend(targets.iter().filter(|t| tables.insert((&t.target.database, &t.target.table))).map(|t| {
        let mut layout = t.layout.clone();
        layout.replicas = Some(replicas);
        layout.create_sql(&t.target, cluster)
    }));
    if !statements.iter().all(|statement| statement.is_ascii()) {
        statements.insert(0, "SET enable_unicode_name_support = true".to_owned());
    }
    statements
}

/// An FE names its BEs in turn, so one redirect that may be followed says little of the next.
async fn refused_redirect(client: &DorisClient, target: &TargetTable, backends: usize) -> Option<SinkError> {
    for _ in 0..backends {
        if let Err(e) = client.may_load(&target.database, &target.table).await {
            return (e.fatal_cause() == Some(FatalCause::Redirect)).then_some(e);
        }
    }
    None
}

/// Makes sure that the account may do in `database` what a run must do there, and that loads will get through. Some rights can be
/// missed once all targets are there: that is a warning. An error says whether it passes.
async fn rights(
    client: &DorisClient,
    database: &str,
    tables: &[&str],
    drops: bool,
) -> Result<Option<String>, (bool, String)> {
    let failed = |e: SinkError| (e.is_retryable(), chain(&e));
    let missing = async |rights: &[Right]| client.missing_grant(database, rights).await.map_err(failed);
    let mut all = vec![Right::Select, Right::Load, Right::Create, Right::Alter];
    if drops {
        // Staging tables, and those that a superseded engine has left.
        all.push(Right::Drop);
    }
    let load = client.may_load(database, tables.first().unwrap_or(&"")).await;
    let Some(grant) = missing(&all).await? else { return load.map(|()| None).map_err(failed) };
    let mut must_create = drops || missing(&[Right::Select, Right::Load]).await?.is_some();
    for table in tables {
        must_create = must_create || client.describe_table(database, table).await.map_err(failed)?.is_none();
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
        "the Doris user (sink.user) lacks privileges to create or alter tables in database {database}, so millstream \
         may not detect that an old copy of the state directory was restored. Run: {grant}"
    )))
}

/// A target, and the source table that it is of.
pub(super) struct Planned<'c> {
    pub(super) schema: &'c TableSchema,
    /// Ordinals of the columns that it does not get.
    excluded: Vec<usize>,
    pub(super) target: TargetTable,
    pub(super) layout: TableLayout,
    mapping: RowMapping,
    pub(super) rules: ValueRules,
}

/// What will become of a target: created, or used as it is. An existing table must be as we would create it.
async fn existing(
    client: &DorisClient,
    Planned { schema, excluded, target, layout, mapping, rules }: &Planned<'_>,
    on_existing: OnExisting,
    fresh: bool,
    found: &mut Findings,
) -> Result<String, SinkError> {
    let (database, table) = (target.database.as_str(), target.table.as_str());
    let Some(there) = client.find_table(database, table).await? else {
        let names = client.cluster().await?.refused_names(target).into_iter().map(|name| name.to_string());
        let problems = layout.problems(target).into_iter().map(|problem| format!("{database}.{table}: {problem}"));
        let refused: Vec<String> = names.chain(problems).collect();
        if refused.is_empty() {
            return Ok("will be created".to_owned());
        }

        found.table_problem(&schema.database, &schema.table, refused.join("; "));
        return Ok("cannot be created".to_owned());
    };
    if there.clustered
        && target.mode == Mode::Upsert
        && found.row_image.as_deref().is_some_and(|i| !matches!(i, "" | "FULL"))
    {
        found.problems.push(format!(
            "the Doris table {database}.{table} uses CLUSTER BY and does not accept partial updates, but the source \
             does not log full row images. Recreate the table without CLUSTER BY, or change the source: {}",
            found.full_images
        ));
    }
    let is_configured = layout.partition.is_some()
        || layout.buckets.is_some()
        || !(layout.distribute.is_empty() && layout.indexes.is_empty() && layout.properties.is_empty());
    let differences =
        if is_configured && found.is_check { client.layout_differences(target, layout).await? } else { Vec::new() };
    if !differences.is_empty() {
        found.warnings.push(format!(
            "{database}.{table} exists and differs from these settings, which apply only to new tables (a changed partition \
             rebuilds an upsert target): {}. Alter the \
             table in Doris, or drop it and resync it with --truncate",
            differences.join("; ")
        ));
    }
    if there.partitions == Partitions::Fixed {
        found.warnings.push(format!(
            "{database}.{table} has partitions that are not created automatically: a load fails if one of its rows \
             matches no partition"
        ));
    }
    if !fresh {
        // The run compares it with the table as the state has it: the source's may be a later one.
        return Ok("will be resumed".to_owned());
    }
    let mut differences = match mapping.clone().with_extra_key(&partition::further_keys(mapping, target, &there)) {
        Ok(adopted) if adopted.schema().key.len() > mapping.schema().key.len() => {
            partitions::images(&adopted, found);
            let plan = values::plan(adopted.schema(), rules, (database, table), target.mode);
            plan.map_or_else(
                |refused| vec![refused.to_string()],
                |plan| partition::differences(&adopted, &plan, &there),
            )
        }
        Ok(_) => partition::differences(mapping, target, &there),
        Err(why) => vec![why],
    };
    differences.extend(crate::sink::mapping::excluded_there(schema, excluded, target, &there));
    if !differences.is_empty() {
        found.problems.push(format!(
            "the Doris table {database}.{table} exists and differs from the required schema: {}; set sink.on_existing = \"replace\", drop it, or route \
             to another table",
            differences.join("; ")
        ));
        return Ok("differs".to_owned());
    }
    let rows = client.count(database, table).await?;
    let count = format!("{} {}", crate::text::count(rows), if rows == 1 { "row" } else { "rows" });
    Ok(match (rows, on_existing) {
        (0, _) => "exists and is empty".to_owned(),
        (_, OnExisting::Fail) => {
            found.problems.push(format!(
                "the Doris table {database}.{table} already has {count}, but there is no checkpoint for it. Empty or \
                 drop the table, set sink.on_existing = \"replace\", \"truncate\" or \"keep\", or restore the state directory"
            ));
            "is not empty".to_owned()
        }
        (_, OnExisting::Truncate) => format!("its {count} will be removed"),
        (_, OnExisting::Keep) => {
            found.warnings.push(format!(
                "{database}.{table} keeps its {count}: rows that no longer exist in the source stay in Doris"
            ));
            format!("keeps its {count}")
        }
    })
}
