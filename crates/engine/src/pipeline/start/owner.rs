//! Takes ownership of the pipeline: chooses a new era, and finds rows in the targets that the state does not record.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use millstream_doris_sink::DorisClient;

use super::identify::Known;
use super::survey::Survey;
use crate::checkpoint::{DynStore, PendingChanges, StoredState, StoredTarget};
use crate::config::{self, Config, Delivery, NameCase};
use crate::delivery::TargetNo;
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::planner::StartMode;
use crate::planner::TableSpec;
use crate::random::random_bits;
use crate::reason::StopReason;
use crate::sink;
use crate::sink::doris::patience::Patience;
use crate::sink::doris::takeover::{Found, Hold, Marks, Search};

/// Takes ownership of the pipeline. Called at every start and restart.
pub(crate) async fn own(
    known: &Known,
    survey: &Survey,
    client: &Arc<DorisClient>,
    patience: &Patience,
    store: &mut DynStore<'_>,
    hold: &mut Hold,
) -> Result<(u32, Option<Marks>, Found), RunError> {
    let Known { config, facts, state, .. } = known;
    let Survey { plan, pending, .. } = survey;
    let targets = &plan.routing.targets;
    let past = known.past;
    let config::Sink::Doris(doris) = &config.sink else { return Err(StopReason::Fault.stopped("no Doris to ask")) };
    let marked = databases(config, facts.case, &state.targets, pending);
    let all: BTreeSet<String> =
        targets.iter().map(|t| t.sink.database.to_string()).chain(marked.iter().cloned()).collect();

    if let (Hold::Known, Delivery::ExactlyOnce, Some(database)) = (&*hold, doris.delivery, all.first())
        && let Some(error) = Box::pin(client.checks().removed_header(database)).await
    {
        // A load may have committed without a checkpoint, so the next attempt searches the targets for unknown rows.
        *hold = Hold::Marked;
        return Err(RunError::retryable(error.to_string()).with_source(error));
    }

    let mut marks = Marks::find(client, state.pipeline, &all).await?;
    if past == StartMode::Dropped && marks.is_worn_out(store)? {
        sink::sweep(client, &sink::Labels::of(state, &state.targets, u32::MAX), &[]).await?;
        marks.retire(store).await?;
        let pipeline = u64::from_be_bytes(random_bits()?);
        store.renew(pipeline)?;
        marks = Marks::find(client, pipeline, &all).await?;
    }

    let routed: HashSet<TargetNo> = targets.iter().map(|t| t.target).collect();
    let kinds = state.kinds();
    let search = Search {
        targets: if past == StartMode::Kept { kept(state, pending, &routed, &plan.tables) } else { Vec::new() },
        pending,
        continues: past == StartMode::Kept && state.targets.iter().all(|target| routed.contains(&target.target)),
        live_too: known.partial_row_images,
        early: doris.delivery == Delivery::AtLeastOnce,
        ahead: doris.delivery == Delivery::Label,
        kinds,
        servers: facts.servers(),
        patience,
    };

    let (era, found) = marks.take_over(store, &marked, &search, hold).await?;
    Ok((era, Some(marks), found))
}

/// The Doris databases that need a marker table (`ms_mark_*`): those of `targets`, and of tables that are about to be
/// captured again. After `resync --all --rebuild`, every table is one of the latter.
pub(super) fn databases(
    config: &Config,
    case: NameCase,
    targets: &[StoredTarget],
    pending: &PendingChanges,
) -> BTreeSet<String> {
    let returning = pending
        .detached
        .iter()
        .filter(|r| !r.gone && config.source.tables.captures(&r.name.database, &r.name.table, case));
    let returning = returning.flat_map(|renewal| &renewal.targets).map(|sink| sink.database.to_string());
    targets.iter().map(|target| target.sink.database.to_string()).chain(returning).collect()
}

/// The targets whose rows must match the state. Excludes quarantined targets and those that are emptied before loading.
fn kept<'t>(
    state: &'t StoredState,
    pending: &PendingChanges,
    routed: &HashSet<TargetNo>,
    tables: &[TableSpec],
) -> Vec<&'t StoredTarget> {
    let whole: HashSet<QualifiedName> =
        tables.iter().filter(|t| t.needs_full_scan()).map(|t| QualifiedName::of(&t.schema)).collect();
    let is_kept = |t: &&StoredTarget| {
        let begins_anew = pending.begins_empty(t) || t.state.done.is_empty() && whole.contains(&t.source);
        routed.contains(&t.target) && t.quarantine.is_none() && !begins_anew
    };
    state.targets.iter().filter(is_kept).collect()
}
