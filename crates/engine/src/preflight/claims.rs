//! Reports new targets that belong to another pipeline. The start decides; this only reads.

use std::collections::BTreeSet;

use millstream_doris_sink::DorisClient;
use millstream_doris_sink::client::Claim;

use crate::config::Config;
use crate::preflight::{Findings, Plan};
use crate::schema::catalog::Catalog;
use crate::schema::ident::QualifiedName;
use crate::sink::doris::claims::{Claimant, History, obstacles};

/// Returns the source tables that are rejected.
pub(super) async fn check(
    config: &Config,
    client: &DorisClient,
    (catalog, plans): (&Catalog, &[Plan]),
    found: &mut Findings,
) -> BTreeSet<QualifiedName> {
    if !found.is_check && found.has_run || found.running {
        return BTreeSet::new();
    }
    let claimant = Claimant { pipeline: 0, server: String::new(), case: catalog.case };
    let wants = |Plan { table, target }: &Plan| {
        let (source, sink) = (
            QualifiedName::of(&catalog.tables.get(*table)?.schema),
            QualifiedName::new(&target.database, &target.table),
        );
        let is_new = !found.columns.contains_key(&source.pair());
        is_new.then(|| claimant.wants(config, (&source, &sink, target.mode), History::New))
    };
    let wanted: Vec<_> = plans.iter().filter_map(wants).collect();
    let sources: BTreeSet<&str> = wanted.iter().map(|wanted| &*wanted.claim.source).collect();
    // Such a claim may be this pipeline's or its predecessor's.
    let may_be_own = |claim: &Claim| claim.name == config.name && (!found.fresh || sources.contains(&*claim.source));
    let refused = obstacles(client, &wanted, may_be_own).await.unwrap_or_default();
    for (wanted, obstacle) in &refused {
        found.table_problem(&wanted.source.database, &wanted.source.table, wanted.explain(obstacle));
    }
    refused.into_iter().map(|(wanted, _)| wanted.source.clone()).collect()
}
