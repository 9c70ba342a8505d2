//! Serves `verify` requests from the main loop.

use serde_json::Value;

use super::deliver::CommitState;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::add_table::TablePreparer;
use crate::pipeline::driver::{Core, Driver};
use crate::pipeline::targets::encode_options;
use crate::sink::index::TargetIndex;
use crate::snapshot::pool::Workers;
use crate::source::throttle::ReadThrottle;
use crate::verify::Verifier;
use crate::verify::link::{Setup, Stream};
use crate::verify::protocol::{Reply, Request};

/// The minimum interval in milliseconds between early loads of a target that `verify` waits for.
const EARLY: u64 = 1000;

pub(super) fn verifier(preparer: &TablePreparer, workers: &Workers, throttle: ReadThrottle, era: u32) -> Verifier {
    let TablePreparer { config, client, case, .. } = preparer;
    let setup = client.clone().map(|client| Setup {
        config: config.clone(),
        client,
        claims: preparer.claims.clone(),
        encoding: encode_options(config),
        sessions: workers.sessions(),
        fence: workers.fence(),
        case: *case,
        throttle,
        era,
    });
    Verifier::new(&config.state_dir, setup)
}

impl Driver<'_> {
    /// Returns whether `verify` may act now ([`Stream::at_boundary`]), and whether there is memory for repaired rows
    /// ([`Stream::has_room`]).
    pub(super) fn verifier_conditions(&self) -> (bool, bool) {
        let at_boundary = !(self.core.dispatcher.is_inside()
            || self.core.dispatcher.statement_awaits_commits()
            || self.pausing
            || self.shutdown.has_begun());
        (at_boundary, self.output_bytes() < self.limits.output)
    }

    pub(super) fn serve_verifier(&mut self) -> Result<(), RunError> {
        let (at_boundary, has_room) = self.verifier_conditions();
        loop {
            let Core { dispatcher, sink, collations, verifier, .. } = &mut self.core;
            verifier.serve(&mut Stream { dispatcher, sink, collations, at_boundary, has_room })?;
            let events = verifier.take_events();
            if events.is_empty() {
                break;
            }
            for event in events {
                self.core.apply(event)?;
            }
        }

        if at_boundary && let Some(event) = self.core.verifier.check_copies(&self.core.dispatcher) {
            self.core.apply(event)?;
        }
        Ok(())
    }

    pub(super) fn on_verify_request(&mut self, request: Value) -> Value {
        let reply = match serde_json::from_value(request) {
            // Equality with an outdated source would prove nothing.
            Ok(Request::Start(_)) if let Some(gap) = self.core.session.board.source_gap() => {
                Reply::Refused(format!("{}. {}", gap.reason, gap.way_out))
            }
            Ok(request) => self.core.verifier.answer(request, &self.core.dispatcher),
            Err(e) => Reply::Refused(format!("the running millstream process does not support this request: {e}")),
        };
        serde_json::to_value(reply).unwrap_or_default()
    }

    /// Requests an early load for the targets that `verify` is waiting for. Returns whether the epoch should close
    /// early.
    pub(super) fn hurry_for_verifier(&mut self, clock: u64) -> bool {
        let mut is_hurried = false;
        for index in self.core.verifier.awaited().into_iter().flatten() {
            is_hurried |= self.core.commits.hurry(&mut self.core.dispatcher, index, clock);
        }
        is_hurried
    }

    /// Whether a run that has reached its end position has no `verify` pass left to wait for.
    pub(super) fn is_final_verification_over(&mut self) -> bool {
        self.core
            .preparer
            .config
            .operation()
            .final_verification
            .is_none_or(|id| self.core.verifier.final_verification(id, &self.core.dispatcher))
    }
}

impl CommitState {
    pub(super) fn hurry(&self, dispatcher: &mut Dispatcher, index: TargetIndex, clock: u64) -> bool {
        let has_rows = dispatcher.outputs().batch_bytes(index) > 0;
        let target = dispatcher.target_mut(index).filter(|t| (has_rows || t.loads > 0) && !t.gate.holds_loads());
        target.is_some_and(|t| t.throttle.hurry(clock, self.schedule.strain_gap(&t.database, t.lane()).max(EARLY)))
    }
}
