//! Checks how table reads will affect the source: the throttle settings, and row locks.

use millstream_wire::{Connection, Flavor};

use super::Findings;
use super::account::Account;
use crate::config::Config;
use crate::source::throttle::busy_reason;

pub(super) async fn throttle(connection: &mut Connection, config: &Config, found: &mut Findings) {
    // Skip this check on restarts, so that a slow throttle query does not delay binlog replication.
    if !found.is_check && !found.fresh {
        return;
    }
    match busy_reason(connection, &config.routes.added.read_limits).await {
        Ok(reason) => found.warnings.extend(reason.map(|why| format!("table reads would wait at present: {why}"))),
        Err(error) if found.fresh => found.problems.push(error),
        // Only a warning: a failing throttle query blocks table reads, but not binlog replication.
        Err(error) => found.warnings.push(format!("{error}. Table reads wait until this works")),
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
