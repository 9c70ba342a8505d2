//! Hands a shard over from one pipeline to another, when its table moves between servers.
//!
//! A pipeline whose new table is refused a shard records a *wait*: a row in `ms_claims` with a reserved shard name. It
//! is stored as a released claim, so the ownership rules ignore it. The owner then leaves the rows of its dropped table.

use std::collections::{BTreeMap, BTreeSet};

use millstream_doris_sink::internal::{Claim, ClaimState};
use millstream_doris_sink::{DorisClient, SinkError};

use super::wanted::slot;
use super::{Ledger, Slot, Wanted};
use crate::name::QualifiedName;
use crate::topology::names::name_hash;

const WAIT: &str = "_ms_wait_";

fn wait_for(shard: &str) -> String {
    format!("{WAIT}{:016x}", name_hash(shard))
}

pub(super) fn is_wait(claim: &Claim) -> bool {
    claim.shard.starts_with(WAIT) && claim.state == ClaimState::Released
}

/// The claims of other pipelines on a table that have this shard name.
async fn others(
    client: &DorisClient,
    table: &QualifiedName,
    shard: &str,
    pipeline: u64,
) -> Result<Vec<Claim>, SinkError> {
    let target = table.table.to_lowercase();
    let mut claims = match client.ownership().claims(&table.database).read(&[&target], pipeline).await {
        Err(e) if e.is_auth() => Vec::new(),
        read => read?.unwrap_or_default(),
    };
    claims.retain(|claim| claim.target == target && claim.shard == shard && claim.pipeline != pipeline);
    Ok(claims)
}

/// Whether the last owner of a shard is another pipeline, which has released it. A retired one has not.
pub(crate) async fn is_handed_over(
    client: &DorisClient,
    table: &QualifiedName,
    shard: &str,
    pipeline: u64,
) -> Result<bool, SinkError> {
    let claims = others(client, table, shard, pipeline).await?;
    let last = claims.iter().max_by_key(|claim| (claim.era, claim.state != ClaimState::Released));
    Ok(last.is_some_and(|claim| claim.state == ClaimState::Released))
}

impl Ledger {
    /// Whether another pipeline waits for this shard.
    pub(crate) async fn is_awaited(&self, table: &QualifiedName, shard: &str) -> Result<bool, SinkError> {
        Ok(others(&self.client, table, &wait_for(shard), self.claimant.pipeline).await?.iter().any(is_wait))
    }

    /// Records that this pipeline waits for these shards.
    pub(crate) async fn begin_waits(&self, wanted: impl IntoIterator<Item = &Wanted>) -> Result<(), SinkError> {
        let mut rows: BTreeMap<String, Vec<Claim>> = BTreeMap::new();
        for Wanted { sink, claim, .. } in wanted.into_iter().filter(|wanted| !wanted.claim.shard.is_empty()) {
            let mut wait = claim.clone();
            wait.shard = wait_for(&claim.shard);
            wait.state = ClaimState::Released;

            let mut book = self.book();
            wait.version = book.next_version();
            book.waits.insert(slot(&sink.database, &wait), wait.clone());
            rows.entry(sink.database.to_string()).or_default().push(wait);
        }

        for (database, waits) in rows {
            self.client.ownership().claims(&database).write(&waits).await?;
        }
        Ok(())
    }

    /// The rows that end all waits except those for the `wanted` shards. A wait that begins later has a higher version.
    pub(crate) fn surplus_waits(&self, wanted: &[Wanted]) -> BTreeMap<String, Vec<Claim>> {
        let of_wait = |(database, table, shard): Slot| (database, table, wait_for(&shard));
        let needed = BTreeSet::from_iter(wanted.iter().map(|it| of_wait(it.slot())));

        let mut book = self.book();
        let mut rows: BTreeMap<String, Vec<Claim>> = BTreeMap::new();
        for ((database, ..), mut wait) in book.waits.clone().into_iter().filter(|(slot, _)| !needed.contains(slot)) {
            wait.version = book.next_version();
            rows.entry(database).or_default().push(wait);
        }
        rows
    }

    pub(crate) async fn end_waits(&self, rows: BTreeMap<String, Vec<Claim>>) -> Result<(), SinkError> {
        for (database, ended) in rows {
            self.client.ownership().claims(&database).delete(&ended).await?;

            let mut book = self.book();
            for wait in &ended {
                let slot = slot(&database, wait);
                if book.waits.get(&slot).is_some_and(|known| known.version < wait.version) {
                    book.waits.remove(&slot);
                }
            }
        }
        Ok(())
    }
}
