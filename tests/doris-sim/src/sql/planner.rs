//! Why a valid query can fail or be stale: the planner's timeout, dead replicas, the query queue and cached versions.

use super::exec::detail;
use super::expr::Expr;
use super::select::Source;
use super::variables::is_on;
use super::{Fail, Session};
use crate::{Fault, Shared};

/// The number of ORed conditions at which planning times out. A busy real FE took 39 s to plan this many ranges.
const TOO_MANY_TERMS: usize = 500;

/// Checks that a scan of a table with these conditions can be planned and started.
pub(super) fn check_scan(
    shared: &Shared,
    session: &Session,
    (db, table): (&str, &str),
    filter: &[Expr],
) -> Result<(), Fail> {
    if session.is_direct {
        return Ok(());
    }
    if ored_terms(filter) >= TOO_MANY_TERMS && is_on(shared.release(), session, "enable_nereids_timeout") {
        return Err(detail(
            "Nereids cost too much time (39s > 30s). You should increment timeout by set 'nereids_timeout_second' or \
             disable check timeout by set 'enable_nereids_timeout' to false.",
        ));
    }
    let readable = shared.world().table(db, table).map(|table| shared.backends.check_readable(table));
    // System tables have no replicas and bypass the queue.
    let Some(readable) = readable else { return Ok(()) };
    if !session.is_direct {
        shared.resume_compute_group();
    }
    readable.map_err(detail)?;
    enqueue(shared, session, &format!("{db}.{table}"))
}

/// Takes a slot of the workload group for a scan of `source`.
pub(super) fn enqueue(shared: &Shared, session: &Session, source: &str) -> Result<(), Fail> {
    let bypasses = session.is_direct || is_on(shared.release(), session, "bypass_workload_group");
    if !bypasses && shared.knob(source, "", |fault| (*fault == Fault::QueryQueueFull).then_some(())).is_some() {
        return Err(detail("query waiting queue is full, queue capacity=0, waiting num=0"));
    }
    Ok(())
}

/// A snapshot of the table at its cached version, if `Fault::StaleVersionCache` affects this session.
pub(super) fn cached(shared: &Shared, session: &Session, db: &str, table: &str) -> Option<Source> {
    if session.is_direct || session.variables.get("cloud_partition_version_cache_ttl_ms").is_some_and(|ms| ms == "0") {
        return None;
    }
    let fault = shared.standing(&format!("{db}.{table}"), |fault| (*fault == Fault::StaleVersionCache).then_some(()));
    let mut world = shared.world();
    let (id, current) = (world.table(db, table)?.id, world.snapshot(db, table)?);
    // Only versions are cached, not the table's definition.
    let is_outdated = |(old, ..): &Source| old.columns != current.0.columns || old.truncated != current.0.truncated;
    if fault.is_none() || world.cached.get(&id).is_some_and(is_outdated) {
        world.cached.remove(&id);
    }
    fault.map(|()| world.cached.entry(id).or_insert(current).clone())
}

fn ored_terms(filter: &[Expr]) -> usize {
    let mut pending: Vec<&Expr> = filter.iter().collect();
    let mut terms = 1;
    while let Some(expr) = pending.pop() {
        match expr {
            Expr::Binary(operator, left, right) => {
                terms += usize::from(*operator == "OR");
                pending.extend([&**left, &**right]);
            }
            Expr::Not(inner) => pending.push(inner),
            _ => {}
        }
    }
    terms
}
