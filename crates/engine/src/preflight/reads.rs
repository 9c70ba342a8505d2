//! Checks how table reads will affect the source: the throttle settings, and row locks.

use millstream_wire::{Connection, Flavor};

use super::Findings;
use super::account::Account;
use crate::config::throttle::ReadLimits;
use crate::config::{Address, Config};
use crate::source::throttle::poll_once;

pub(super) async fn throttle(address: &Address, config: &Config, found: &mut Findings) {
    let (limits, mut connection) = (&config.routes.added.read_limits, None);
    // Skip this check on restarts, so that a slow throttle query does not delay binlog replication.
    if !found.is_check && !found.fresh || *limits == ReadLimits::default() {
        return;
    }
    match poll_once(&config.source.connect_options_to(address), limits, &mut connection).await {
        Ok(reason) => found.warnings.extend(reason.map(|why| format!("table reads would wait at present: {why}"))),
        Err(error) if found.fresh => found.problems.push(error),
        // Only a warning: a failing throttle query blocks table reads, but not binlog replication.
        Err(error) => found.warnings.push(format!("{error}. Table reads wait until this works")),
    }
    if let Some(connection) = connection {
        connection.close().await;
    }
}

/// Suggests the privileges that let snapshots avoid row locks, if the server's version has them.
pub(super) async fn avoid_locks(connection: &mut Connection, found: &mut Findings) {
    if found.is_check
        && connection.version().is_at_least(Flavor::MySql, (8, 0, 11))
        && let Ok(account) = Account::read(connection).await
    {
        found.warnings.push(format!(
            "snapshots lock the rows of each chunk while they read it. To avoid that, keep performance_schema enabled and run: \
             GRANT BACKUP_ADMIN, XA_RECOVER_ADMIN ON *.* TO {account}; GRANT SELECT ON performance_schema.log_status TO {account}"
        ));
    }
}
