//! Ends a bounded run whose only remaining work keeps failing.

use tokio::time::Instant;

use super::catch_up::CatchUp;
use super::foreign_keys::ForeignKeyReader;
use super::lifecycle::Background;
use super::read_failures::ReadFailures;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::add_table::TablePreparer;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink::evolve::run::is_running_job;
use crate::status::delay::Retrying;

/// Returns the run's error if each unfinished table has failed for `connect_timeout`, or was rejected by the source.
pub(super) fn give_up(
    dispatcher: &Dispatcher,
    (reads, background, catch_up, foreign_keys): (&ReadFailures, &Background, &CatchUp, &ForeignKeyReader),
    TablePreparer { config, case, .. }: &TablePreparer,
    now: Instant,
) -> Option<RunError> {
    let (topology, limit) = (dispatcher.topology(), config.operation().connect_timeout);
    let overdue = |table: &dyn core::fmt::Display, Retrying { since, reason }: &Retrying| {
        (now.saturating_duration_since(*since) >= limit).then(|| {
            let limit = humantime::format_duration(limit);
            StopReason::Unreachable
                .stopped(format!("{table} is incomplete: {reason}; gave up after connect_timeout = \"{limit}\""))
        })
    };
    // Everything else of a table waits for its failing step or binlog connection.
    let blocked = |table: usize| {
        let step = dispatcher
            .numbers_of(table)
            .into_iter()
            .find_map(|no| background.steps.hindrance(no).filter(|step| !is_running_job(&step.reason)));
        overdue(&dispatcher.table_name(table), step.or_else(|| catch_up.hindrance_of(dispatcher, table))?)
    };
    let changing = topology
        .changing()
        .filter_map(|(no, _)| dispatcher.numbered(no))
        .filter(|target| dispatcher.merge().is_live(target.group));
    let waiting = dispatcher.parked().map(|(table, _)| table).chain(changing.map(|target| target.source)).map(blocked);
    let snapshots = dispatcher.merge().not_live().map(|group| {
        if let Some(error) = blocked(dispatcher.group(group)?.0) {
            return Some(error);
        }
        let (failing, table) = (reads.of(group)?, dispatcher.name_of(group));
        let rejected = failing.code.map(|code| code.stopped(format!("{table}: {}", failing.retrying.reason)));
        rejected.or_else(|| overdue(&table, &failing.retrying))
    });
    let removals = topology.removals().map(|(_, removal)| {
        let table = removal.table.clone();
        overdue(&table, background.removals.hindrance(topology.removal_in(&table)?)?)
    });
    let additions = topology.pending().map(|name| {
        if let Some(table) = dispatcher.served(name) {
            return blocked(table);
        }
        let targets = config.routes.targets(&name.database, &name.table, *case);
        let mut targets = targets.iter().map(|to| QualifiedName::new(&to.database, &to.table));
        overdue(name, targets.find_map(|target| background.hindrance(topology, (&target, name)))?)
    });
    let suspects = dispatcher.cascades().suspect_tables().into_iter();
    let cascades =
        suspects.filter_map(|name| Some(overdue(name, &foreign_keys.hindrance(dispatcher.cascades(), name)?)));
    let errors: Vec<RunError> =
        snapshots.chain(removals).chain(additions).chain(waiting).chain(cascades).collect::<Option<_>>()?;
    errors.into_iter().next()
}
