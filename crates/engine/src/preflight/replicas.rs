//! Checks that the cluster can hold the replicas of new tables, and finds existing tables with too few.

use std::collections::BTreeMap;

use millstream_doris_sink::internal::replies::Backend;
use millstream_doris_sink::internal::{Partitions, Replication, TableLayout, quote_name};
use millstream_doris_sink::{DorisClient, SinkError, TargetTable};

use super::Findings;
use crate::text::{plural, some_of};

/// The default replica allocation of each target database.
pub(super) type Defaults<'t> = BTreeMap<&'t str, Replication>;

pub(super) async fn check<'t>(
    client: &DorisClient,
    targets: &[(&'t TargetTable, &TableLayout)],
    found: &mut Findings,
) -> Result<Defaults<'t>, SinkError> {
    if client.catalog().cluster().await?.is_cloud() {
        return Ok(allocations(client, targets, found).await?.0);
    }

    let (allocated, backends) =
        tokio::join!(Box::pin(allocations(client, targets, found)), Box::pin(client.catalog().registered_backends()));
    let (defaults, most) = allocated?;
    enough_backends(&backends?, most, found);
    Ok(defaults)
}

/// The default of each database, and the most replicas that any table needs.
async fn allocations<'t>(
    client: &DorisClient,
    targets: &[(&'t TargetTable, &TableLayout)],
    found: &mut Findings,
) -> Result<(Defaults<'t>, u16), SinkError> {
    let mut databases: BTreeMap<&str, BTreeMap<String, Option<Replication>>> = BTreeMap::new();
    for (target, layout) in targets {
        let tables = databases.entry(&target.database).or_default();
        tables.insert(target.table.to_lowercase(), Replication::of(&layout.properties));
    }
    let mut defaults = Defaults::new();
    let mut most = 0;
    for (database, tables) in databases {
        let default = client.catalog().replication(database).await?;
        most = tables.values().flatten().chain([&default]).map(Replication::total).fold(most, u16::max);
        if found.is_check {
            match too_few(client, database, &tables, &default).await {
                Err(e) if e.is_retryable() => return Err(e),
                // Ignore other errors: the database may not exist yet, and privileges are checked separately.
                warnings => found.warnings.extend(warnings.unwrap_or_default()),
            }
        }
        defaults.insert(database, default);
    }
    Ok((defaults, most))
}

fn enough_backends(backends: &[Backend], replicas: u16, found: &mut Findings) {
    let registered = backends.len();
    let alive = backends.iter().filter(|backend| backend.alive).count();
    if usize::from(replicas) > registered {
        // Only a warning after the first start, since all tables may exist already.
        let list = if found.fresh { &mut found.problems } else { &mut found.warnings };
        list.push(format!(
            "{replicas} replicas need {replicas} BEs, but the cluster has {registered}; lower sink.replication_num, or \
             the replica setting in the properties of the tables or of their database"
        ));
    } else if usize::from(replicas) > alive {
        found.warnings.push(format!(
            "only {alive} of {registered} BEs are alive. New tables, TRUNCATE and rebuilds need {replicas}, and wait \
             until enough BEs are back"
        ));
    }
}

/// Warnings for the targets and `ms_` tables that have fewer replicas than a new table would get. `targets` maps each
/// lower-case table name to its own replica setting, if any.
async fn too_few(
    client: &DorisClient,
    database: &str,
    targets: &BTreeMap<String, Option<Replication>>,
    default: &Replication,
) -> Result<Vec<String>, SinkError> {
    let mut groups: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for table in client.catalog().tables(database, "").await? {
        let wanted = match targets.get(&table.to_lowercase()) {
            Some(own) => own.as_ref().unwrap_or(default),
            None if table.starts_with("ms_") => default,
            None => continue,
        };
        if wanted.total() > 1
            && let Some(present) = client.catalog().replication_of(database, &table).await?
            && present.total() < wanted.total()
            && let Some(described) = client.catalog().find_table(database, &table).await?
        {
            let is_partitioned = described.partitions != Partitions::None;
            groups.entry((present.total(), wanted.total(), wanted.property(), is_partitioned)).or_default().push(table);
        }
    }
    let warnings = groups.into_iter().filter_map(|((present, wanted, (key, value), is_partitioned), tables)| {
        let alter = format!("ALTER TABLE {}.{}", quote_name(database), quote_name(tables.first()?));
        let fix = if is_partitioned {
            format!("{alter} MODIFY PARTITION (*) SET ({key:?} = {value:?}); {alter} SET (\"default.{key}\" = {value:?})")
        } else {
            format!("{alter} SET ({key:?} = {value:?})")
        };
        let names: Vec<String> = tables.iter().map(|table| format!("{database}.{table}")).collect();
        Some(format!(
            "too few replicas: {} ({} instead of {wanted}). Losing a BE can stop their loads. For each table, run: {fix}",
            some_of(&names),
            plural(present.into(), "replica")
        ))
    });
    Ok(warnings.collect())
}
