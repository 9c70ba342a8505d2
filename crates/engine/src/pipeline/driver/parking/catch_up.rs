//! Lets parked tables catch up over a second binlog connection.
//!
//! A *pass* reads for the tables that were ready when it began, from the earliest of their positions. It ends when each
//! of them has rejoined the main cursor or was parked again.

mod checks;
mod pass;
mod purges;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_doris_sink::internal::Backoff;
use tokio::time::Instant;

use crate::checkpoint::MetadataKey;
use crate::clock::unix_seconds;
use crate::delivery::TargetNo;
use crate::dispatch::{CursorId, Dispatcher, Role};
use crate::error::RunError;
use crate::name::QualifiedName;
use crate::pipeline::driver::Core;
use crate::pipeline::driver::Driver;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::reason::StopReason;
use crate::sink::index::TableIndex;
use crate::source::identity::SourceFacts;
use crate::status::Board;
use crate::tasks::{Retrying, Spec, Tasks};
use crate::text::span;
use crate::topology::{FailureScope, TableEvent, TargetFailure};
use pass::{Pass, PassInput};

/// How long a list of the source's binlogs is trusted.
const FRESH: Duration = Duration::from_secs(1);
/// After this long, a pass gives way to the tables that wait for the next one.
const TURN: Duration = Duration::from_secs(30);
/// The longest pauses after a failed pass, and after a table's rows were discarded again.
const PAUSES: (Duration, Duration) = (Duration::from_secs(15), Duration::from_secs(300));

#[derive(Default)]
pub(in crate::pipeline::driver) struct CatchUp {
    pass: Option<Box<Pass>>,
    listing: Tasks<Result<SourceFacts, String>>,
    binlogs: Option<(Instant, SourceFacts)>,
    purges: purges::PurgeWatch,
    checks: checks::Checks,
    /// Why the last attempts to read the binlog have failed, and when the next one is due.
    failure: Option<(Retrying, Instant)>,
    /// The pauses of each table whose rows were discarded since it was parked, and when it may catch up.
    discards: BTreeMap<QualifiedName, (Backoff, Instant)>,
    /// How many passes in a row have given way. Each doubles the next turn.
    turns: u32,
    /// The last `retry --max-delay`.
    max_delay: Option<Duration>,
    /// Whether this cursor goes first if both have events.
    pub(in crate::pipeline::driver) has_turn: bool,
    /// Whether to look for tables that are ready.
    pub(in crate::pipeline::driver) is_due: bool,
}

pub(in crate::pipeline::driver) enum Input {
    Binlogs(Box<Result<SourceFacts, String>>),
    Pass(Box<PassInput>),
}

fn later(time: Instant, by: Duration) -> Instant {
    time.checked_add(by).unwrap_or(time)
}

impl CatchUp {
    pub(in crate::pipeline::driver) const fn is_running(&self) -> bool {
        self.pass.is_some()
    }

    /// Whether the main cursor waits, so that the tables can rejoin it.
    pub(in crate::pipeline::driver) fn pauses_main(&self) -> bool {
        self.pass.as_ref().is_some_and(|pass| pass.main_waits_until.is_some())
    }

    /// Why parked tables cannot read the binlog.
    pub(in crate::pipeline::driver) fn last_failure(&self) -> Option<&Retrying> {
        self.failure.as_ref().map(|(retrying, _)| retrying)
    }

    /// Ends all pauses, for `millstream retry`.
    pub(in crate::pipeline::driver) fn retry(&mut self, max_delay: Option<Duration>) {
        self.failure = None;
        self.discards = BTreeMap::new();
        self.max_delay = max_delay.or(self.max_delay);
    }

    /// Cancel-safe.
    pub(in crate::pipeline::driver) async fn next(&mut self, wants_batch: bool) -> Input {
        tokio::select! {
            biased;
            listed = self.listing.next() => Input::Binlogs(Box::new(listed)),
            input = Pass::next(self.pass.as_deref_mut(), wants_batch) => Input::Pass(Box::new(input)),
        }
    }

    /// The source's binlogs. Asks for them, unless the last answer is recent.
    pub(in crate::pipeline::driver) fn binlogs(
        &mut self,
        preparer: &Arc<TablePreparer>,
        dispatcher: &Dispatcher,
        now: Instant,
    ) -> Option<&SourceFacts> {
        self.binlogs.take_if(|(time, _)| now.saturating_duration_since(*time) > FRESH);

        if self.binlogs.is_none() && self.listing.is_empty() && self.failure.as_ref().is_none_or(|(_, due)| now >= *due)
        {
            let preparer = Arc::clone(preparer);
            let kind = dispatcher.merge().processed().kind();
            let spec = Spec::optional("the source to list its binlogs")
                .for_tables(dispatcher.topology().parked().map(|(name, _)| name));
            self.listing.spawn(spec, async move { preparer.binlogs(kind).await });
        }
        self.binlogs.as_ref().map(|(_, facts)| facts)
    }

    fn failed(&mut self, why: &str, now: Instant) {
        let reason = format!("its second binlog connection has failed: {why}");
        if self.last_failure().is_none_or(|earlier| earlier.reason != reason) {
            tracing::warn!(reason = why, "delayed tables cannot read the binlog; retrying");
        }

        let retrying = Retrying::after(self.last_failure(), reason, now);
        let pause =
            now.saturating_duration_since(retrying.since).div_f32(4.0).clamp(Duration::from_millis(200), PAUSES.0);
        self.failure = Some((retrying, later(now, pause)));
        self.binlogs = None;
    }

    pub(in crate::pipeline::driver) fn discarded(
        &mut self,
        dispatcher: &Dispatcher,
        tables: &BTreeSet<TableIndex>,
        now: Instant,
    ) {
        self.discards.retain(|name, _| dispatcher.topology().parking(name).is_some());
        for name in tables.iter().filter_map(|table| dispatcher.qualified_name(*table).ok()) {
            let (backoff, due) =
                self.discards.entry(name).or_insert((Backoff::new(Duration::from_secs(1), PAUSES.1), now));
            *due = later(now, backoff.next_exact());
        }
    }

    /// What `status` says of a parked table. `detail` is what it waits for in Doris.
    pub(in crate::pipeline::driver) fn describe(
        &self,
        dispatcher: &Dispatcher,
        board: &Board,
        name: &QualifiedName,
        detail: Option<&str>,
    ) -> Option<String> {
        let parking = dispatcher.topology().parking(name)?;
        let table = dispatcher.table_index(name)?;

        let state = match (dispatcher.role(table)?, detail, self.last_failure()) {
            _ if dispatcher.topology().awaits_history(name) => "it waits for its quarantined history to resume",
            (Role::Waiting | Role::CatchingUp, None, Some(failure)) => &failure.reason,
            (_, Some(detail), _) => detail,
            (Role::Waiting, ..) => "it is about to catch up",
            (Role::CatchingUp | Role::Rejoined, ..) => "it is catching up",
        };

        let age = unix_seconds().saturating_sub(parking.as_of);
        let kept = match board.source_log(|log| log.retention_seconds).map(|kept| kept.saturating_sub(age)) {
            _ if self.purges.has_hit(dispatcher, table) => {
                "the source has purged binlogs that it needs. It is quarantined once Doris has its waiting rows"
                    .to_owned()
            }
            Some(0) => "the source may purge its binlogs at any time".to_owned(),
            Some(left) => format!("the source keeps its binlogs for another {}", span(left as f64)),
            None => "the source reports no time limit for its binlogs".to_owned(),
        };

        Some(format!(
            "it has to catch up, because {}; {state}. Its data is {} old, and {kept}",
            parking.cause,
            span(age as f64)
        ))
    }

    pub(in crate::pipeline::driver) fn on_input(&mut self, run: &mut Core<'_>, input: Input) -> Result<(), RunError> {
        match input {
            Input::Pass(input) => return self.on_pass_input(run, *input),
            Input::Binlogs(listed) => match *listed {
                Ok(facts) => {
                    self.binlogs = Some((Instant::now(), facts));
                    self.is_due = true;
                }
                Err(why) => self.failed(&why, Instant::now()),
            },
        }
        Ok(())
    }

    /// The waiting tables whose steps have ended, and whose loads are settled.
    fn ready_tables(&self, run: &Core<'_>, now: Instant) -> Vec<TableIndex> {
        let dispatcher = &run.dispatcher;
        let waiting = dispatcher.parked().filter(|(_, role)| *role == Role::Waiting).map(|(table, _)| table);
        waiting
            .filter(move |table| {
                let is_ready = |name| {
                    dispatcher.is_ready(&name)
                        && !dispatcher.topology().has_unadded_shadow(&name)
                        && !dispatcher.topology().awaits_history(&name)
                        && !run.background.giving_way.contains(&name)
                        && self.discards.get(&name).is_none_or(|(_, due)| now >= *due)
                };
                dispatcher.qualified_name(*table).is_ok_and(is_ready)
                    && !dispatcher.awaits_checkpoint(*table)
                    && !dispatcher
                        .targets_of_table(*table)
                        .any(|target| run.sink.is_sending(target) || self.checks.holds(target.no))
            })
            .collect()
    }
}

impl Driver<'_> {
    /// Stores the progress of parked tables, and begins, continues or ends a pass.
    pub(in crate::pipeline::driver) async fn advance_parked(&mut self, now: Instant) -> Result<(), RunError> {
        if self.core.dispatcher.delivery().is_idle() {
            self.core.store_progress()?;
        }
        self.catch_up.checks.advance(&mut self.core, now)?;
        self.catch_up.purges.poll(&self.core.preparer, &self.core.dispatcher, now);

        for table in self.core.dispatcher.needlessly_displaced() {
            self.core.park(&[table].into(), None)?;
            self.core.dispatcher.undo_displacement(table);
        }

        if self.catch_up.is_running() {
            if !self.core.dispatcher.can_catch_up() && !self.core.dispatcher.is_inside() && !self.shutdown.has_begun() {
                self.core.settle_output()?;
                if let Some(proof) = self.core.on_cursor(CursorId::CatchUp, pass::admit_statement) {
                    self.apply_pending_statement(CursorId::CatchUp, proof).await?;
                }
                self.pausing |= self.core.dispatcher.topology().is_altering_atomic();
            }
            self.catch_up.advance_pass(
                &mut self.core,
                &self.plan,
                self.limits.packets,
                self.shutdown.has_begun(),
                now,
            )?;
        }

        let turn = TURN.saturating_mul(1 << self.catch_up.turns.min(4));
        let is_free = self
            .catch_up
            .pass
            .as_ref()
            .is_none_or(|pass| now.duration_since(pass.began) > turn && self.core.dispatcher.may_end_catch_up());
        if !is_free
            || self.shutdown.has_begun()
            || self.core.reporter.paused().stream
            || !core::mem::take(&mut self.catch_up.is_due)
        {
            return Ok(());
        }

        let ready = self.catch_up.ready_tables(&self.core, now);
        let dispatcher = &self.core.dispatcher;
        if ready.is_empty() {
            return Ok(());
        }
        let Some(binlogs) = self.catch_up.binlogs(&self.core.preparer, dispatcher, now) else { return Ok(()) };

        // GTIDs that the main cursor lacks too were added to `gtid_purged`, and never were in the binlog.
        let mut unlogged = binlogs.purged.clone();
        if let Some(read) = dispatcher.merge().processed().gtids() {
            unlogged.subtract(read);
        }
        if !unlogged.is_empty() {
            let accepted: Vec<String> = self.core.store.metadata(MetadataKey::Accepted)?.unwrap_or_default();
            for set in accepted.iter().filter_map(|text| text.parse().ok()) {
                unlogged.subtract(&set);
            }
            if unlogged.is_empty() {
                return Err(RunError::planned_restart(
                    "delayed tables need the accepted transactions in their positions",
                ));
            }
            self.catch_up.failed(&format!("the source has transactions that are not in its binlog ({unlogged})"), now);
            return Ok(());
        }

        let (purged, mut ready): (Vec<TableIndex>, Vec<TableIndex>) =
            ready.into_iter().partition(|table| purges::is_purged(dispatcher, binlogs, *table));
        let behind = Vec::from_iter(
            purged.into_iter().flat_map(|table| dispatcher.behind_purge(table, |from| binlogs.has_purged(from))),
        );
        let failure = TargetFailure::purged(&self.core.preparer.config);
        fail_targets(&mut self.core, behind, &failure)?;

        self.catch_up.turns = if self.catch_up.is_running() { self.catch_up.turns.saturating_add(1) } else { 0 };
        self.catch_up.end_pass(&mut self.core)?;
        ready.retain(|table| self.core.dispatcher.role(*table) == Some(Role::Waiting));
        if !ready.is_empty() {
            self.begin_pass(&ready, now);
        }
        Ok(())
    }

    /// Handles an event that the catch-up cursor cannot process. The main cursor has passed it, so only these tables
    /// fail, unless the user has chosen to stop.
    fn pass_failed(&mut self, error: RunError) -> Result<(), RunError> {
        let Some(why) = error.reason() else { return Err(error) };
        if why == StopReason::PreparedXa
            && core::error::Error::source(&error).is_some_and(<dyn core::error::Error>::is::<std::io::Error>)
        {
            return self.catch_up.connection_failed(&mut self.core, &error.to_string());
        }

        let targets =
            Vec::from_iter(self.core.dispatcher.catching_up().flat_map(|table| self.core.dispatcher.numbers_of(table)));
        self.catch_up.end_pass(&mut self.core)?;

        if matches!(why, StopReason::UnreadableLog | StopReason::PreparedXa | StopReason::OtherSource)
            && self.core.session.barrier.is_none()
        {
            let text = format!("it cannot catch up: {}", error.problem());
            return fail_targets(&mut self.core, targets, &TargetFailure { why, text, cause: FailureScope::Decision });
        }

        self.shutdown.fail(error);
        Ok(())
    }
}

fn fail_targets(run: &mut Core<'_>, targets: Vec<TargetNo>, failure: &TargetFailure) -> Result<(), RunError> {
    for no in targets {
        if run.dispatcher.target_by_number(no).is_some() {
            run.apply(TableEvent::Failed(no, failure.clone()))?;
        }
    }
    Ok(())
}
