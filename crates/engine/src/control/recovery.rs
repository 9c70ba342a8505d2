//! Stores the requests that let a pipeline continue although the source has lost or purged transactions: `accept` and
//! `resync --all --rebuild`.

use millstream_binlog::{GtidSet, MariaGtidList};

use crate::checkpoint::{DynStore, MetadataKey, RebuildWhen};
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
    let (gap, earlier) = (Gap::accepted(&gtids), store.metadata::<Vec<Gap>>(MetadataKey::AcceptedGaps));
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

/// Stores a request that the next run rebuild all targets. Returns the reply for the user.
pub(crate) fn request_rebuild(store: &mut DynStore<'_>) -> Result<String, String> {
    store.clear_metadata(MetadataKey::RebuildIsAutomatic).map_err(|e| e.to_string())?;
    store
        .set_metadata(MetadataKey::Rebuild, &RebuildWhen::Requested)
        .and_then(|()| store.flush())
        .map_err(|e| e.to_string())?;
    Ok("the next start rebuilds all targets, and keeps each history under a dated name. Only if the binlog cannot be read \
        any further, it continues from the current binlog position. Append targets then keep their rows and get a new \
        snapshot; `millstream status` shows their gap"
        .to_owned())
}
