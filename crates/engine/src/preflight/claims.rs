//! Reports new targets that another pipeline has claimed. This check is read-only; a run claims its targets at startup.

use std::collections::BTreeSet;

use millstream_doris_sink::DorisClient;
use millstream_doris_sink::internal::Claim;

use crate::config::Config;
use crate::name::QualifiedName;
use crate::preflight::{Findings, Plan};
use crate::reason::StopReason;
use crate::schema::catalog::Catalog;
use crate::sink::doris::claims::{Claimant, History, Wanted, obstacles};
use crate::source::{SourceServer, liveness};

const WITHOUT_STATE: &str = "a pipeline with the same name and source is running with another state, and owns the \
    targets. To predict an edit, run `check` where that state is. To validate only the file, add --offline";

/// Returns the source tables that are rejected because another pipeline owns one of their targets.
pub(super) async fn check(
    config: &Config,
    client: &DorisClient,
    catalog: &Catalog,
    plans: &[Plan],
    found: &mut Findings,
) -> BTreeSet<QualifiedName> {
    if !found.is_check && found.has_run || found.running {
        return BTreeSet::new();
    }
    let claimant = Claimant { pipeline: 0, server: String::new(), case: catalog.case };
    let wants = |Plan { table, target }: &Plan| {
        let schema = &catalog.tables.get(*table)?.schema;
        let source = QualifiedName::of(schema);
        let sink = target.name.clone();
        let is_new = !found.columns.contains_key(&source) || found.stored(schema, &sink).is_none();
        is_new.then(|| claimant.wants(config, &source, &sink, target.mode, History::New))
    };
    let wanted: Vec<_> = plans.iter().filter_map(wants).collect();
    let sources: BTreeSet<&str> = wanted.iter().map(|wanted| &*wanted.claim.source).collect();
    // A claim under this pipeline's name may be current, or left over from before the pipeline's state was recreated.
    let may_be_own = |claim: &Claim| claim.name == config.name && (!found.fresh || sources.contains(&*claim.source));
    // Check that no pipeline of the same name is still running. Otherwise, the later check for existing rows would
    // advise the user to remove that pipeline's rows.
    if found.fresh {
        let all = obstacles(client, &wanted, |_| false).await.unwrap_or_default();
        let claims = all.iter().map(|(_, obstacle)| obstacle.claim());
        for pipeline in claims.filter(|claim| may_be_own(claim)).map(|claim| claim.pipeline).collect::<BTreeSet<_>>() {
            if let Err(e) = liveness::require_ended(SourceServer::any(&config.source.connect_options()), pipeline).await
                && e.reason() == Some(StopReason::Claimed)
            {
                found.problems.push(if found.is_check {
                    StopReason::Claimed.marked(WITHOUT_STATE)
                } else {
                    e.to_string()
                });
                return wanted.iter().map(|wanted| wanted.source.clone()).collect();
            }
        }
    }
    let refused = obstacles(client, &wanted, may_be_own).await.unwrap_or_default();
    for (wanted, obstacle) in &refused {
        let Wanted { source, sink, .. } = wanted;
        let problem = StopReason::Claimed.marked(&wanted.explain(obstacle));
        if found.released.get(source, sink).is_some() && found.is_known(&source.database, &source.table) {
            found.predictions.reject((source.clone(), sink.clone()), &problem);
        } else {
            found.table_problem(&source.database, &source.table, problem);
        }
    }
    refused.into_iter().map(|(wanted, _)| wanted.source.clone()).collect()
}
