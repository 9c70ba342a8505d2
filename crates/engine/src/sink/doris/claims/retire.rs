//! Retires a pipeline that is no longer in use: makes sure that it commits nothing more, and then releases its claims.

use std::time::Duration;

use millstream_doris_sink::internal::ClaimState;
use millstream_doris_sink::{DorisClient, Label, TxnStatus};
use tokio::time::{sleep, timeout};

use crate::error::RunError;
use crate::sink::doris::commit::txn::unanswered;
use crate::sink::doris::takeover::{ARRIVAL_WAIT, mark_retired};

/// The timeout for the retired pipeline's transactions to end and for its released claims to become visible.
const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(100);

/// The result of retiring a pipeline.
#[derive(Debug, Default)]
pub(crate) struct Retirement {
    pub(crate) claims: usize,
    /// The databases in which it has had claims.
    pub(crate) databases: Vec<String>,
    /// The remaining risks if the pipeline's process is still alive.
    pub(crate) warnings: Vec<String>,
}

/// A pipeline's transactions; `None` if the account or the cluster cannot list them.
async fn transactions(
    client: &DorisClient,
    database: &str,
    pipeline: u64,
) -> Result<Option<Vec<(Label, TxnStatus)>>, RunError> {
    match client.list_ours(database, &Label::prefix(pipeline)).await {
        Ok(rows) => Ok(Some(rows.iter().filter_map(|row| Some((row.label.parse().ok()?, row.status))).collect())),
        Err(e) if e.is_retryable() => Err(unanswered(e)),
        Err(_) => Ok(None),
    }
}

/// The loads of a pipeline that are listed as committed and not visible.
pub(super) async fn invisible_loads(
    client: &DorisClient,
    database: &str,
    pipeline: u64,
) -> Result<Vec<(String, Label)>, RunError> {
    let all = transactions(client, database, pipeline).await?.into_iter().flatten();
    Ok(all
        .filter(|(_, status)| *status == TxnStatus::Committed)
        .map(|(label, _)| (database.to_owned(), label))
        .collect())
}

/// Aborts a pipeline's open transactions, and waits for its committed ones. `false`: they cannot be listed.
async fn end_transactions(client: &DorisClient, database: &str, pipeline: u64) -> Result<bool, RunError> {
    loop {
        let Some(mut left) = transactions(client, database, pipeline).await? else { return Ok(false) };
        left.retain(|(_, status)| {
            matches!(status, TxnStatus::Prepare | TxnStatus::PreCommitted | TxnStatus::Committed)
        });
        if left.is_empty() {
            return Ok(true);
        }

        for (label, _) in left.into_iter().filter(|(_, status)| *status != TxnStatus::Committed) {
            client.abort_label(database, label).await.map_err(unanswered)?;
        }
        sleep(PAUSE).await;
    }
}

/// Retires a pipeline in every database where it has claims. Safe to retry after a failure.
pub(crate) async fn retire(client: &DorisClient, pipeline: u64) -> Result<Retirement, RunError> {
    let mut done = Retirement::default();
    let mut databases = Vec::new();
    let mut last_era = 0;
    for database in client.catalog().databases().await.map_err(unanswered)? {
        match client.ownership().claims(&database).read(&[], pipeline).await {
            Ok(Some(claims)) if !claims.is_empty() => databases.push(database),
            Err(e) if e.is_retryable() => return Err(unanswered(e)),
            _ => {}
        }
    }

    for database in &databases {
        let (era, is_marked) = mark_retired(client, database, pipeline).await?;
        last_era = last_era.max(era);
        if !is_marked {
            done.warnings.push(format!(
                "the Doris user cannot alter tables in database {database}, so a process of the retired pipeline could \
                 continue for a minute. Make sure that none is running"
            ));
        }
    }

    sleep(ARRIVAL_WAIT).await;

    let release = async {
        for database in &databases {
            if !end_transactions(client, database, pipeline).await? {
                done.warnings.push(format!(
                    "the transactions of database {database} cannot be listed, so a process of the retired pipeline \
                     could still commit its last loads. Make sure that none is running"
                ));
            }

            let table = client.ownership().claims(database);
            let mut is_written = false;
            loop {
                let mut claims = table.read(&[], pipeline).await.map_err(unanswered)?.unwrap_or_default();
                claims.retain(|claim| claim.state.is_live() || super::moves::is_wait(claim));
                if claims.is_empty() {
                    break;
                }

                for claim in &mut claims {
                    // The claim's era may be outdated. `last_era` comes from the marker table, which is updated at
                    // every startup.
                    claim.state = ClaimState::Retired;
                    claim.era = claim.era.max(last_era);
                    claim.version = i64::MAX;
                }
                if core::mem::replace(&mut is_written, true) {
                    sleep(PAUSE.saturating_mul(10)).await;
                } else {
                    done.claims = done.claims.saturating_add(claims.len());
                }
                table.write(&claims).await.map_err(unanswered)?;
            }
        }
        Ok::<_, RunError>(())
    };

    let late =
        |_| RunError::retryable("Doris has not yet published the last transactions of the pipeline that is retired");
    timeout(PATIENCE, release).await.map_err(late)??;
    done.databases = databases;
    Ok(done)
}
