//! Stores the requests that let a pipeline continue although the source has lost or purged transactions: `accept` and
//! `resync --all --rebuild`.

use millstream_binlog::{GtidSet, MariaGtidList};

use crate::checkpoint::{DynStore, MetadataKey, RebuildWhen, StoreError};
use crate::status::gaps::Gap;

/// How many accepted GTID sets `status` lists.
const LISTED: usize = 10;

/// Records that the pipeline may continue although the source lacks these transactions. Returns the reply for the user.
pub(crate) fn accept(store: &mut DynStore<'_>, gtids: &str) -> Result<String, String> {
    let mysql = gtids.parse::<GtidSet>().ok().filter(|set| !set.is_empty()).map(|set| set.to_string());
    let mariadb = || gtids.parse::<MariaGtidList>().ok().filter(|list| !list.is_empty()).map(|list| list.to_string());
    let gtids = mysql.or_else(mariadb).ok_or_else(|| {
        format!(
            "{gtids:?} is not a GTID set. Copy the whole `millstream accept` command from the message that names it"
        )
    })?;
    let mut accepted: Vec<String> =
        store.metadata(MetadataKey::Accepted).map_err(|e| e.to_string())?.unwrap_or_default();
    accepted.retain(|other| *other != gtids);
    accepted.push(gtids.clone());
    let gap = Gap::accepted(&gtids);
    let earlier = store.metadata::<Vec<Gap>>(MetadataKey::AcceptedGaps);
    let earlier = earlier.map_err(|e| e.to_string())?.unwrap_or_default();
    let gaps =
        Vec::from_iter([&gap].into_iter().chain(earlier.iter().filter(|it| it.reason != gap.reason)).take(LISTED));
    store.set_metadata(MetadataKey::AcceptedGaps, &gaps).map_err(|e| e.to_string())?;
    store.set_metadata(MetadataKey::Accepted, &accepted).and_then(|()| store.flush()).map_err(|e| e.to_string())?;
    Ok(format!(
        "accepted {gtids}: the pipeline continues even if the source lacks these transactions or has purged them. \
         If they changed a captured table after all, `millstream verify -c FILE` finds the differences"
    ))
}

/// Stores the permission to skip the binlog that comes with a resync of all tables.
pub(crate) fn permit_skipping(store: &mut DynStore<'_>, when: RebuildWhen) -> Result<(), StoreError> {
    // A sweep's permission is the narrowest, and must not replace that of an earlier request.
    if when == RebuildWhen::Purged && store.metadata::<RebuildWhen>(MetadataKey::Rebuild)?.is_some() {
        return Ok(());
    }
    store.clear_metadata(MetadataKey::RebuildIsAutomatic)?;
    store.set_metadata(MetadataKey::Rebuild, &when).and_then(|()| store.flush())
}
