//! Warns if the pipeline's loads make Doris forget the transactions of other writers early.
//!
//! Doris keeps a fixed number of finished transactions for each database, whoever wrote them.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::DorisClient;

use super::Findings;
use super::planned::Planned;
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;
use crate::sink::batch::schedule::EARLY_LOADS_PER_MINUTE;
use crate::sink::doris::patience::TABLE_TIMEOUT;
use crate::text::{count, span};

/// The default of the FE setting `label_num_threshold`. Only an administrator can read its value.
const DEFAULT_THRESHOLD: u64 = 2000;
/// A shorter retention gets a warning.
const ENOUGH_MINUTES: u64 = 60;
/// The most tables and views of a database that are examined to find another writer's table.
const EXAMINED: usize = 20;

pub(super) async fn check(
    config: &Config,
    client: &DorisClient,
    case: NameCase,
    targets: &[Planned<'_>],
    found: &mut Findings,
) {
    // A decoupled cluster removes labels only by age.
    if client.catalog().cluster().await.is_ok_and(|cluster| cluster.is_cloud()) {
        return;
    }
    let setting = client.catalog().frontend_config(&["label_num_threshold"]).await.unwrap_or_default();
    let threshold = match setting.first() {
        // A negative value means that there is no limit.
        Some((_, value)) => value.parse().unwrap_or(u64::MAX),
        None => DEFAULT_THRESHOLD,
    };

    // The loads per hour of each Doris table, if it changes all the time.
    let mut databases = BTreeMap::<&str, BTreeMap<&str, u64>>::new();
    for Planned { schema, target, .. } in targets {
        let own =
            config.own_interval(&QualifiedName::of(schema), &QualifiedName::new(&target.database, &target.table), case);
        let interval = own.unwrap_or_else(|| config.sink.flush().interval);
        let loads = 3_600_000_u128.checked_div(interval.as_millis()).and_then(|loads| loads.try_into().ok());
        databases.entry(&target.database).or_default().insert(&target.table, loads.unwrap_or(0));
    }

    // Until a first start replaces them, the targets belong to another tool.
    let takes_over = !found.has_run && config.replaces_existing_tables();
    for (database, tables) in databases {
        let rate = highest_rate(config, tables.values().sum::<u64>().div_ceil(60));
        let needed = rate.saturating_mul(ENOUGH_MINUTES);
        if threshold >= needed {
            continue;
        }

        let own = BTreeSet::from_iter(tables.keys().filter(|_| !takes_over).map(|table| table.to_lowercase()));
        let search = tokio::time::timeout(TABLE_TIMEOUT, table_of_another_writer(client, database, &own));
        let Ok(Some(table)) = search.await else { continue };
        found.warnings.push(format!(
            "{database} has tables that millstream does not write, such as {table}. Doris remembers {} transactions \
             for each database (label_num_threshold), and at up to {} loads a minute, this pipeline replaces them in \
             {}. A writer with two-phase commit, such as a Flink job, then fails when it resumes from an older \
             checkpoint or savepoint. If you have one, use a separate database, or set label_num_threshold = {needed} \
             in the FEs, which keeps an hour of this pipeline's loads",
            count(threshold),
            count(rate),
            span(threshold as f64 * 60.0 / rate as f64),
        ));
    }
}

/// The most loads per minute that the settings allow, if the flush intervals alone cause `regular`.
fn highest_rate(config: &Config, regular: u64) -> u64 {
    let rate = if config.closes_epochs_early() { regular.max(EARLY_LOADS_PER_MINUTE) } else { regular };
    match config.loads_per_minute() as u64 {
        0 => rate,
        limit => rate.min(limit),
    }
}

/// Finds a table that is neither one of `own`, which are in lower case, nor a table of any other pipeline.
async fn table_of_another_writer(client: &DorisClient, database: &str, own: &BTreeSet<String>) -> Option<String> {
    let mut tables = client.catalog().tables(database, "").await.ok()?;
    tables.retain(|table| {
        let is_copy = table.contains("_until_") || table.ends_with("_ms_dropped");
        !(own.contains(&table.to_lowercase()) || table.starts_with("ms_") || is_copy)
    });
    if tables.is_empty() {
        return None;
    }

    let claims = client.ownership().claims(database).summary(None).await.unwrap_or_default();
    let claimed = BTreeSet::from_iter(claims.into_iter().map(|claim| claim.target));
    tables.retain(|table| !claimed.contains(&table.to_lowercase()));

    for table in tables.into_iter().take(EXAMINED) {
        // A view has no such definition.
        if matches!(client.catalog().describe_table(database, &table).await, Ok(Some(_))) {
            return Some(table);
        }
    }
    None
}
