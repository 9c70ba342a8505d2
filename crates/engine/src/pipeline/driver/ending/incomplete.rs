//! Ends a bounded run whose only remaining work keeps failing.

use tokio::time::Instant;

use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::driver::{Core, Driver};
use crate::pipeline::tables::add_table::TablePreparer;
use crate::reason::StopReason;
use crate::sink::index::TableIndex;
use crate::tasks::{Retrying, Scope};

/// Returns the run's error if each unfinished table has failed for `connect_timeout`, or was rejected by the source.
pub(in crate::pipeline::driver) fn give_up(driver: &Driver<'_>, now: Instant) -> Option<RunError> {
    let Core { dispatcher, background, .. } = &driver.core;
    let tasks = &driver.tasks;
    let catch_up = &driver.catch_up;
    let TablePreparer { config, case, .. } = &*driver.core.preparer;
    let topology = dispatcher.topology();
    let limit = config.connect_timeout;

    let overdue = |table: &dyn core::fmt::Display, Retrying { since, reason }: &Retrying| {
        (now.saturating_duration_since(*since) >= limit).then(|| {
            let limit = humantime::format_duration(limit);
            StopReason::Unreachable
                .stopped(format!("{table} is incomplete: {reason}; gave up after connect_timeout = \"{limit}\""))
        })
    };

    let held = |name: &QualifiedName| {
        let holder = topology.holder_of(name)?;
        Some(StopReason::LoadRefused.stopped(format!("{name} is incomplete, until the history of {holder} resumes")))
    };

    // Everything else of a table waits for its failing step or binlog connection.
    let blocked = |table: TableIndex| {
        if let Some(error) = held(&dispatcher.qualified_name(table).ok()?) {
            return Some(error);
        }
        let task = tasks.failing(&Vec::from_iter(dispatcher.numbers_of(table).into_iter().map(Scope::Target)));
        let connection = dispatcher.role(table).and_then(|_| catch_up.last_failure());
        overdue(&dispatcher.table_name(table), task.as_ref().or(connection)?)
    };
    let changing = topology
        .changing()
        .filter_map(|(no, _)| dispatcher.target_by_number(no))
        .filter(|target| dispatcher.merge().is_live(target.group));
    let waiting = dispatcher.parked().map(|(table, _)| table).chain(changing.map(|target| target.source)).map(blocked);

    let snapshots = dispatcher.merge().not_live().map(|group| {
        if let Some(error) = blocked(dispatcher.group(group)?.0) {
            return Some(error);
        }
        let failing = driver.core.chunks.failures.of(group)?;
        let table = dispatcher.name_of(group);
        let rejected = failing.code.map(|code| code.stopped(format!("{table}: {}", failing.retrying.reason)));
        rejected.or_else(|| overdue(&table, &failing.retrying))
    });

    let removals = topology.removals().map(|(_, removal)| {
        let table = removal.table.clone();
        overdue(&table, background.removals.last_failure(topology.removal_in(&table)?)?)
    });

    let additions = topology.pending().map(|name| {
        if let Some(table) = dispatcher.table_index(name) {
            return blocked(table);
        }
        if let Some(error) = held(name) {
            return Some(error);
        }
        let targets = config.possible_targets(&name.database, &name.table, *case);
        let mut targets = targets.iter().map(|to| to.name.clone());
        overdue(name, targets.find_map(|target| background.last_failure(topology, &target, name))?)
    });

    let suspects = dispatcher.cascades().suspect_tables().into_iter();
    let cascades = suspects
        .filter_map(|name| Some(overdue(name, &driver.cascades.reader.last_failure(dispatcher.cascades(), name)?)));

    let errors: Vec<RunError> =
        snapshots.chain(removals).chain(additions).chain(waiting).chain(cascades).collect::<Option<_>>()?;
    errors.into_iter().next()
}
