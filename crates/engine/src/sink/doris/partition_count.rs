//! Warns before a target has too many automatic partitions or tablets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::DorisClient;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::delivery::TargetNo;
use crate::sink::open_load::OpenLoad;

/// Doris' default of `max_auto_partition_num`.
pub(crate) const DEFAULT_LIMIT: u64 = 2000;
/// Every load plans all tablets of its table, and fails if one of them has no quorum.
const MANY_TABLETS: u64 = 10_000;
const INTERVAL: Duration = Duration::from_secs(3600);

/// Whether this many partitions are at least 80 % of the limit.
pub(crate) const fn is_near(partitions: u64, limit: u64) -> bool {
    partitions.saturating_mul(5) >= limit.saturating_mul(4)
}

/// `buckets` has an entry for each partition.
fn problem(buckets: &[u64], limit: u64) -> Option<String> {
    let (partitions, tablets) = (buckets.len() as u64, buckets.iter().copied().fold(0, u64::saturating_add));
    if is_near(partitions, limit) {
        return Some(format!(
            "has {partitions} partitions, and loads fail above max_auto_partition_num ({limit}, unless it was raised). \
             Raise that on the FEs, drop old partitions, or choose a longer period"
        ));
    }
    (tablets > MANY_TABLETS).then(|| {
        format!(
            "has {tablets} tablets in {partitions} partitions, and every load plans all of them. Choose a longer \
             period, such as a month, or fewer buckets"
        )
    })
}

/// The warning for a table with automatic partitions. It is only advice, so an error gives none.
pub(crate) async fn warning(client: &DorisClient, database: &str, table: &str) -> Option<String> {
    let buckets = client.partition_buckets(database, table).await.ok()?;
    let setting = client.frontend_config(&["max_auto_partition_num"]).await.ok()?;
    let limit = setting.first().and_then(|(_, value)| value.parse().ok()).unwrap_or(DEFAULT_LIMIT);
    Some(format!("{database}.{table} {}", problem(&buckets, limit)?))
}

/// Checks the partitioned targets of a running pipeline, one at a time, and each at most once an hour.
#[derive(Default)]
pub(super) struct PartitionMonitor {
    checked: BTreeMap<TargetNo, Instant>,
    task: JoinSet<()>,
}

impl PartitionMonitor {
    pub(super) fn loaded(&mut self, client: &Arc<DorisClient>, target: &OpenLoad) {
        let is_recent = |at: &Instant| at.elapsed() < INTERVAL;
        self.task.try_join_next();
        if !self.task.is_empty()
            || target.mapping.partition_by().is_none()
            || self.checked.get(&target.lane()).is_some_and(is_recent)
        {
            return;
        }
        self.checked.retain(|_, at| is_recent(at));
        self.checked.insert(target.lane(), Instant::now());
        let (client, database, table) = (Arc::clone(client), target.database.clone(), target.table.clone());
        self.task.spawn(async move {
            if let Some(warning) = warning(&client, &database, &table).await {
                tracing::warn!("{warning}");
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_at_80_percent_of_the_limit_and_of_many_tablets() {
        assert_eq!(problem(&[1; 1599], 2000), None);
        assert!(problem(&[1; 1600], 2000).unwrap().starts_with("has 1600 partitions"));
        assert_eq!(problem(&[1; 1600], 5000), None);
        assert!(problem(&[32; 365], 2000).unwrap().starts_with("has 11680 tablets"));
    }
}
