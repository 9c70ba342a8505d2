//! Builds the claim that a target needs, and the error message if the claim is rejected.

use std::collections::BTreeSet;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::{Claim, Zone};

use super::rules::{History, Obstacle};
use crate::config::{Config, NameCase};
use crate::name::QualifiedName;

/// A pipeline, as its claims describe it.
#[derive(Clone, Debug)]
pub(crate) struct Claimant {
    pub(crate) pipeline: u64,
    /// The identity of its source server.
    pub(crate) server: String,
    pub(crate) case: NameCase,
}

/// The claim that one target needs.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) source: QualifiedName,
    pub(crate) sink: QualifiedName,
    pub(crate) claim: Claim,
    pub(crate) history: History,
}

/// The rows that a claim is about: database, table and shard.
pub(crate) type Slot = (String, String, String);

pub(super) fn slot(database: &str, claim: &Claim) -> Slot {
    (database.to_owned(), claim.target.clone(), claim.shard.clone())
}

/// The time zone of the merged table that `claim` is about.
pub(crate) fn zone_in(claim: &Claim) -> Option<Zone> {
    claim.fingerprint.split("; ").find_map(|part| part.strip_prefix("time_zone "))?.parse().ok()
}

impl Claimant {
    /// Returns the database, table and shard that `source` occupies in Doris. The table name is in lower case, because
    /// Doris may ignore its case.
    pub(crate) fn slot(&self, config: &Config, source: &QualifiedName, sink: &QualifiedName) -> Slot {
        let shard = config.routes.shard_of(source, sink, self.case);
        (sink.database.to_string(), sink.table.to_lowercase(), shard.unwrap_or_default())
    }

    pub(crate) fn wants(
        &self,
        config: &Config,
        source: &QualifiedName,
        sink: &QualifiedName,
        mode: Mode,
        history: History,
    ) -> Wanted {
        let mut claim = Claim::default();
        (_, claim.target, claim.shard) = self.slot(config, source, sink);
        claim.pipeline = self.pipeline;
        claim.name = config.name.clone();
        claim.server = self.server.clone();
        claim.source = source.to_string();
        if !claim.shard.is_empty() {
            claim.fingerprint = self.fingerprint(config, source, sink, mode);
        }
        Wanted { source: source.clone(), sink: sink.clone(), claim, history }
    }

    /// Lists the settings on which all owners of a merged table must agree. They do not depend on a shard's schema,
    /// since shards are altered at different times.
    fn fingerprint(&self, config: &Config, source: &QualifiedName, sink: &QualifiedName, mode: Mode) -> String {
        let sections = config.shape_sections(source, sink, self.case);
        let columns = || sections.iter().flat_map(|section| &section.columns);
        // An entry that only copies its column gives the same rows as none.
        let computed = columns().filter(|(name, rule)| !rule.expr.is_copy_of(name));
        let names: BTreeSet<String> = computed.map(|(name, _)| name.to_lowercase()).collect();
        let zone = config.values().zone.as_ref().filter(|zone| !zone.is_utc());
        let hash_key = config.shaping().hash_key.as_ref().filter(|_| columns().any(|(_, rule)| rule.expr.uses_hash()));

        let parts = [
            Some(format!("mode {mode}")),
            Some(format!("time_zone {}", zone.map_or_else(|| "UTC".to_owned(), ToString::to_string))),
            hash_key.map(|fingerprint| format!("hash_key {fingerprint}")),
            (!names.is_empty()).then(|| format!("columns {}", Vec::from_iter(names).join(", "))),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

impl Wanted {
    pub(crate) fn slot(&self) -> Slot {
        slot(&self.sink.database, &self.claim)
    }

    /// Whether `other` belonged to this pipeline before its state was lost.
    pub(crate) fn succeeds(&self, other: &Claim) -> bool {
        let own = &self.claim;
        (&own.name, &own.server, &own.source) == (&other.name, &other.server, &other.source)
    }

    /// Why the target is rejected, and how to fix that.
    pub(crate) fn explain(&self, obstacle: &Obstacle) -> String {
        let sink = &self.sink;
        let shard = &self.claim.shard;
        let rows = if shard.is_empty() { sink.to_string() } else { format!("the shard {shard:?} of {sink}") };
        match obstacle {
            Obstacle::Owner(Claim { name, pipeline, source, shard: theirs, .. }) => {
                let fix = if shard.is_empty() || theirs.is_empty() {
                    format!("Route {} to another table, or merge the tables into a new one with `shard`", self.source)
                } else {
                    "If the table is moving here, drop it there. Otherwise give each source table its own name in `shard`"
                        .to_owned()
                };
                format!(
                    "{rows} belongs to pipeline {name:?}, which replicates {source} into it. {fix}. If that pipeline no \
                     longer exists, run `millstream retire -c FILE {pipeline:016x}`"
                )
            }
            Obstacle::LaterOwner(Claim { name, .. }) => format!(
                "the state is an old copy: this pipeline has released {rows}, and pipeline {name:?} has written to it \
                 since. Restore the latest state, or remove {} from source.tables",
                self.source
            ),
            Obstacle::Fingerprint(Claim { name, fingerprint, .. }) => format!(
                "pipeline {name:?} writes to {sink} with other settings ({fingerprint}) than this pipeline ({}). Use the \
                 same settings, or route {} to another table",
                self.claim.fingerprint, self.source
            ),
        }
    }
}
