//! Validates and stores the requests of `millstream retry`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::checkpoint::MetadataKey;
use crate::checkpoint::resume::ResumeRequest;
use crate::checkpoint::{DynStore, StoreError};
use crate::config::NameCase;
use crate::config::selection::{Selected, select};
use crate::topology::Topology;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Retry {
    /// Names or patterns of source tables.
    pub(crate) tables: Vec<String>,
    pub(crate) max_delay: Option<Duration>,
}

/// Merges `request` into the stored request to resume quarantined targets. Returns `false` if it names no target.
pub(crate) fn add_request(store: &mut DynStore<'_>, mut request: ResumeRequest) -> Result<bool, StoreError> {
    if request.targets.is_empty() {
        return Ok(false);
    }
    let stored: ResumeRequest = store.metadata(MetadataKey::Resume)?.unwrap_or_default();
    request.targets.extend(stored.targets);
    request.max_delay = request.max_delay.max(stored.max_delay);
    request.is_manual = request.is_manual || stored.is_manual;
    store.set_metadata(MetadataKey::Resume, &request).and_then(|()| store.flush()).map(|()| true)
}

impl Retry {
    pub(crate) const NOTHING_TO_DO: &str = "No target of these tables is quarantined.";

    /// Stores a request to resume the selected tables' quarantined targets, and returns the reply for the user. `when`
    /// is the phrase that tells the user when they resume.
    pub(crate) fn store(
        &self,
        store: &mut DynStore<'_>,
        topology: &Topology,
        case: NameCase,
        when: &str,
    ) -> Result<String, String> {
        let names = Vec::from_iter(topology.sources().map(|(name, _)| name.to_string()));
        let (selected, unmatched) =
            select(&self.tables, &Vec::from_iter(names.iter().map(|name| [name.as_str()])), case);
        if let Some(name) = unmatched.first() {
            return Err(format!(
                "{name} matches no source table of this pipeline. Run `millstream status -c FILE` to list them"
            ));
        }
        let mut request = ResumeRequest { max_delay: self.max_delay, is_manual: true, ..ResumeRequest::default() };
        let mut lines = Vec::new();
        let quarantined = topology.quarantined();
        for ((name, _), _) in
            topology.sources().zip(selected).filter(|(_, how)| matches!(how, Selected::ByName | Selected::ByPattern))
        {
            for stopped in quarantined.iter().filter(|stopped| stopped.target.source == name.to_string()) {
                let target = &stopped.target.target;
                let stop = topology
                    .resumable_of(name)
                    .find(|stop| topology.destination(stop.target).is_ok_and(|it| it.name.to_string() == *target));
                request.targets.extend(stop.map(|stop| stop.target));
                lines.push(match stop {
                    Some(_) => format!("{target} resumes from the binlog {when}, unless it fails again; `millstream status` shows the result."),
                    None => format!("{target} stays quarantined. {}", stopped.advice),
                });
            }
        }
        match add_request(store, request).map_err(|e| e.to_string())? {
            true => Ok(lines.join(" ")),
            false if lines.is_empty() => Ok(Self::NOTHING_TO_DO.to_owned()),
            false => Err(lines.join(" ")),
        }
    }
}
