//! Reports the released targets whose source table is still captured: stale ones, and those that cannot return.

use super::gaps::Gap;
use crate::checkpoint::released::{ReleasedTarget, ReleasedTargets};
use crate::checkpoint::{DynStore, MetadataKey, StoreError};
use crate::text::advice::argument;
use crate::text::plural;
use crate::topology::Topology;

/// The maximum number of stale targets that are listed individually.
const NAMED: usize = 10;
pub(crate) const STALE: &str = "is stale: since an edit";

/// The stale targets whose notice the user has not dismissed.
pub(crate) fn stale(store: &DynStore<'_>, topology: &Topology) -> Result<Vec<ReleasedTarget>, StoreError> {
    let released: ReleasedTargets = store.metadata(MetadataKey::Released)?.unwrap_or_default();

    let is_stale = |target: &&ReleasedTarget| {
        let Ok(source) = topology.source(&target.source) else { return false };
        let has_other_targets = source.is_captured() || source.renewal.is_some();
        let is_back = topology.targets_of(source).any(|(_, it)| it.name == target.sink)
            || source.renewal.as_ref().is_some_and(|renewal| renewal.owns(&target.sink));
        has_other_targets && !is_back && !target.is_dismissed && target.refusal.is_none()
    };
    Ok(released.iter().filter(is_stale).cloned().collect())
}

pub(crate) fn notice(ReleasedTarget { source, sink, shard, .. }: &ReleasedTarget) -> String {
    let what = shard.as_ref().map_or_else(|| sink.to_string(), |shard| format!("the shard {shard:?} of {sink}"));
    format!(
        "{what} {STALE}, it gets no rows from {source}. Undo that edit and restart to \
         rebuild it, or run `millstream dismiss -c FILE {}`",
        argument(sink)
    )
}

/// The problem of a target that has a route again, but belongs to another pipeline.
pub(crate) fn refusal(target: &ReleasedTarget) -> Option<Gap> {
    let why = target.refusal.as_ref()?;
    Some(Gap {
        reason: format!("{} is quarantined, and gets no rows from {}", target.sink, target.source),
        way_out: format!("{why}. Then restart this pipeline."),
        ..Gap::default()
    })
}

/// The warnings of `status`.
pub(crate) fn warnings(store: &DynStore<'_>, topology: &Topology) -> Result<Vec<String>, StoreError> {
    let stale = stale(store, topology)?;
    let mut warnings = Vec::from_iter(stale.iter().take(NAMED).map(notice));

    let rest = stale.len().saturating_sub(NAMED);
    if rest > 0 {
        let targets = plural(rest as u64, "more stale target");
        warnings.push(format!("{targets}. `millstream dismiss` accepts patterns"));
    }

    warnings.extend(topology.with_lost_settings().take(NAMED).map(|(name, former)| {
        format!(
            "{name} was renamed from {former}, and a [[table]] or [[route]] section matches only the old name. Change its \
             `match`, and restart"
        )
    }));
    Ok(warnings)
}
