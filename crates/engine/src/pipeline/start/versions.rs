//! Looks for targets that went back in time, before new loads raise their versions again.

use std::collections::BTreeMap;

use millstream_doris_sink::DorisClient;

use super::executor::Executor;
use crate::checkpoint::{DoubtCause, DynStore};
use crate::delivery::{TargetKind, TargetNo};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::sink::doris::checks::versions;
use crate::sink::doris::checks::versions::{Answer, BRIEFLY, Found, Question, Verdict};
use crate::topology::TableEvent;

/// Records the gaps, and returns the tables that may have one. Tables that are `shared` with other pipelines are left to the
/// health check, which knows whether one of those has replaced them.
pub(super) async fn check(
    client: &DorisClient,
    store: &mut DynStore<'_>,
    executor: &mut Executor,
    is_shared: &(dyn Fn(&QualifiedName) -> bool + Sync),
) -> Result<Vec<QualifiedName>, RunError> {
    let topology = executor.topology();
    let mut writers = BTreeMap::<_, Vec<_>>::new();
    for (no, it) in topology.sources().flat_map(|(_, source)| topology.writers_of(source)) {
        writers.entry(QualifiedName::new(&it.name.database, it.loads_into())).or_default().push(no);
    }
    if store.eras()?.behind {
        let is_mirror = |no: &TargetNo| topology.kind(*no).is_ok_and(TargetKind::is_mirror);
        for no in Vec::from_iter(writers.values().flatten().copied().filter(is_mirror)) {
            executor.apply(TableEvent::TargetDoubted(no, DoubtCause::OldState))?;
        }
        executor.persist(store)?;

        // A run from another copy of the state may have replaced any table.
        store.set_versions(&Vec::from_iter(writers.into_keys().map(|table| (table, None))))?;
        return Ok(Vec::new());
    }
    let mut tables = Vec::from_iter(writers.iter().filter(|(table, _)| !is_shared(table)));
    let mut questions = Vec::new();
    // Short runs of a large pipeline must not always check the same tables.
    if tables.len() > BRIEFLY.0 {
        fastrand::shuffle(&mut tables);
    }
    for no in tables.into_iter().take(BRIEFLY.0).filter_map(|(_, targets)| targets.first()) {
        questions.extend(Some(Question::of(*no, topology, store)?).filter(|question| question.before.is_some()));
    }
    let answers = versions::check_briefly(client, &questions, BRIEFLY.1).await;
    let mut changed = Vec::new();
    let mut gaps = Vec::new();
    for (Question { table, .. }, answer) in questions.into_iter().zip(answers) {
        let may_have_gap = answer.may_have_lost_data();
        let Answer::Found(Found { versions, verdict, .. }) = answer else { continue };
        if may_have_gap {
            for event in writers.get(&table).into_iter().flatten().filter_map(|no| verdict.event(*no)) {
                executor.apply(event)?;
            }
            executor.persist(store)?;
            gaps.push(table.clone());
        }
        changed.extend((verdict != Verdict::Intact).then_some((table, Some(versions))));
    }
    store.set_versions(&changed)?;
    Ok(gaps)
}
