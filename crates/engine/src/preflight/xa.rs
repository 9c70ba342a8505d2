//! Warns about prepared XA transactions on the source, or about a missing privilege to list them.

use millstream_wire::{Connection, Flavor};

use crate::schema::account::{Account, Object};
use crate::snapshot::watermark::prepared_xa;
use crate::snapshot::xa_recover::{is_refused, logs_prepare};

/// Returns the warnings about XA transactions.
pub(crate) async fn warnings(connection: &mut Connection, account: &Account) -> Vec<String> {
    if !logs_prepare(connection.version()) {
        return Vec::new();
    }
    match prepared_xa(connection).await {
        Ok(list) => list
            .first()
            .map(|first| {
                format!(
                    "the source has prepared XA transactions ({} in total, such as {first}): a snapshot may wait \
                     until they are committed or rolled back",
                    list.len()
                )
            })
            .into_iter()
            .collect(),
        Err(e) if e.connection().is_some_and(is_refused) => {
            // From MySQL 8.0.30 on, snapshots need no row locks: a transaction is listed as executed only once its rows
            // are visible, even for XA COMMIT.
            let locks = if connection.version().is_at_least(Flavor::MySql, (8, 0, 30)) {
                ""
            } else {
                ". Snapshots also take shared row locks, because this server has no other way to show when an XA \
                 COMMIT is visible"
            };
            vec![format!(
                "{account} cannot see prepared XA transactions. If one was prepared before the pipeline started, the \
                 run stops when it commits{locks}. Run: {}",
                account.grant("XA_RECOVER_ADMIN", Object::Server)
            )]
        }
        Err(e) => vec![format!("prepared XA transactions cannot be listed: {e}")],
    }
}
