//! Carries out `millstream dismiss`, which ends warnings.

use serde::{Deserialize, Serialize};

use crate::checkpoint::released::{ReleasedTarget, ReleasedTargets};
use crate::checkpoint::{DynStore, MetadataKey};
use crate::config::NameCase;
use crate::config::selection::{Selected, select};
use crate::status::Time;
use crate::status::dismissed::{Dismissed, id_of};
use crate::status::released::{STALE, stale};
use crate::text::plural;
use crate::topology::Topology;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Dismissal {
    /// The command's arguments.
    targets: Vec<String>,
    /// The IDs of the warnings that they select, apart from those of stale targets.
    #[serde(default)]
    warnings: Vec<String>,
}

/// Whether an argument is a name or a pattern for a table in the warning, or some of its words.
fn selects(argument: &String, warning: &str) -> bool {
    let words = Vec::from_iter(warning.split(' ').map(|word| [word.trim_matches(['(', ')', ',', ':', '.', '`'])]));
    let (_, unmatched) = select(core::slice::from_ref(argument), &words, NameCase::Sensitive);
    unmatched.is_empty() || argument.contains(' ') && warning.contains(argument)
}

impl Dismissal {
    pub(crate) fn of(arguments: &[String], warnings: &[String]) -> Self {
        let is_selected = |text: &&String| !text.contains(STALE) && arguments.iter().any(|it| selects(it, text));
        Self {
            targets: arguments.to_vec(),
            warnings: warnings.iter().filter(is_selected).map(|text| id_of(text)).collect(),
        }
    }
}

/// Dismisses the warnings, and the notices of the stale targets that the arguments select by their own names or those of
/// their source tables. Returns the reply for the user.
pub(crate) fn dismiss(store: &mut DynStore<'_>, topology: &Topology, dismissal: &Dismissal) -> Result<String, String> {
    let Dismissal { targets: arguments, warnings } = dismissal;
    let stale = stale(store, topology).map_err(|e| e.to_string())?;
    let names = Vec::from_iter(stale.iter().map(|it| [it.sink.to_string(), it.source.to_string()]));
    let names = Vec::from_iter(names.iter().map(|pair| pair.each_ref().map(String::as_str)));

    let (selected, unmatched) = select(arguments, &names, NameCase::Sensitive);
    if let Some(name) = unmatched.first()
        && warnings.is_empty()
    {
        return Err(format!(
            "{name} matches no stale target and no other warning. Run `millstream status -c FILE` to list them. A problem \
             ends only with its fix"
        ));
    }

    let mut dismissed: Dismissed =
        store.metadata(MetadataKey::Dismissed).map_err(|e| e.to_string())?.unwrap_or_default();
    dismissed.add(warnings, Time::now());
    store.set_metadata(MetadataKey::Dismissed, &dismissed).map_err(|e| e.to_string())?;

    let mut released: ReleasedTargets =
        store.metadata(MetadataKey::Released).map_err(|e| e.to_string())?.unwrap_or_default();
    let mut count = warnings.len() as u64;
    for (target, _) in stale.into_iter().zip(selected).filter(|(_, how)| *how != Selected::No) {
        released.insert(ReleasedTarget { is_dismissed: true, ..target });
        count = count.saturating_add(1);
    }

    store.set_metadata(MetadataKey::Released, &released).and_then(|()| store.flush()).map_err(|e| e.to_string())?;
    Ok(format!("dismissed {}. Nothing has changed in Doris", plural(count, "notice")))
}
