//! Carries out `millstream dismiss`, which ends the notices about stale targets.

use crate::checkpoint::released::{ReleasedTarget, ReleasedTargets};
use crate::checkpoint::{DynStore, MetadataKey};
use crate::config::NameCase;
use crate::config::selection::{Selected, select};
use crate::status::released::stale;
use crate::text::plural;
use crate::topology::Topology;

/// Dismisses the notices of the stale targets that `arguments` select, by their own names or those of their source
/// tables. Returns the reply for the user.
pub(crate) fn dismiss(store: &mut DynStore<'_>, topology: &Topology, arguments: &[String]) -> Result<String, String> {
    let stale = stale(store, topology).map_err(|e| e.to_string())?;
    let names = Vec::from_iter(stale.iter().map(|it| [it.sink.to_string(), it.source.to_string()]));
    let names = Vec::from_iter(names.iter().map(|pair| pair.each_ref().map(String::as_str)));

    let (selected, unmatched) = select(arguments, &names, NameCase::Sensitive);
    if let Some(name) = unmatched.first() {
        return Err(format!("{name} matches no stale target. Run `millstream status -c FILE` to list them"));
    }

    let mut released: ReleasedTargets =
        store.metadata(MetadataKey::Released).map_err(|e| e.to_string())?.unwrap_or_default();
    let mut count = 0_u64;
    for (target, _) in stale.into_iter().zip(selected).filter(|(_, how)| *how != Selected::No) {
        released.insert(ReleasedTarget { is_dismissed: true, ..target });
        count = count.saturating_add(1);
    }

    store.set_metadata(MetadataKey::Released, &released).and_then(|()| store.flush()).map_err(|e| e.to_string())?;
    Ok(format!("dismissed {}. Nothing has changed in Doris", plural(count, "notice")))
}
