//! The automatic retries of quarantined targets.
#![allow(clippy::arithmetic_side_effects, reason = "an overflow in a test is a failure")]

use super::tests::{Bench, HISTORY, UPSERT, barrier, failure, offset, restored, t};
use super::*;

impl Bench {
    fn fail(&mut self, no: TargetNo, cause: FailureScope) {
        self.apply(TableEvent::Failed(no, failure(cause)));
    }

    /// Advances the clock to the next retry, checks that a restart would schedule it too, and starts it. Returns the
    /// wait in seconds.
    fn retry(&mut self) -> u64 {
        let (due, _) = self.topology.next_retry(UPSERT).unwrap();
        for topology in [&self.topology, &restored(&self.store, 1)] {
            assert_eq!([due - 1, due].map(|now| topology.due_retry(now)), [None, Some(UPSERT)]);
        }
        let waited = due - core::mem::replace(&mut self.now, due);
        self.apply(TableEvent::Retry(UPSERT));
        if self.topology.source(&t()).unwrap().is_captured() {
            self.apply(barrier(10));
        } else {
            self.capture("t");
        }
        assert!(self.topology.destination(UPSERT).unwrap().rebuild.as_ref().is_some_and(|rebuild| !rebuild.requested));
        waited
    }

    fn finish_rebuild(&mut self) {
        let created = TableEvent::StepEnded(UPSERT, Outcome::Done);
        for event in [created, TableEvent::Filled(UPSERT), TableEvent::Drained(UPSERT), Self::swapped()] {
            self.apply(event);
        }
    }
}

#[test]
fn the_interval_doubles_up_to_a_day_and_a_history_is_left_alone() {
    for (state, history_is_out) in [("quarantined", false), ("all quarantined", true)] {
        let mut bench = Bench::in_state(state);
        assert!(
            bench.topology.quarantined()[0]
                .advice
                .contains("automatically at or after 1970-01-01T00:01:00Z (attempt 1)")
        );
        for attempt in 0..14 {
            assert_eq!(bench.retry(), (60 << attempt).min(86_400));
            let history = bench.topology.destination(HISTORY).unwrap();
            assert!(history.is_quarantined() == history_is_out && !history.is_changing());
            if attempt % 2 == 0 {
                bench.fail(UPSERT, FailureScope::Destination);
            } else {
                bench.apply(TableEvent::StepEnded(UPSERT, Outcome::Refused("no disk".into())));
            }
        }
    }
}

#[test]
fn only_a_finished_rebuild_changes_the_age_of_the_data() {
    let mut bench = Bench::in_state("quarantined");
    for (is_finished, as_of) in [(false, Some(7)), (true, None)] {
        bench.retry();
        let point = &mut bench.topology.source_mut(&t()).unwrap().notes.stops_mut().next().unwrap().point;
        point.as_of = Some(7);
        point.progress.state.ahead = Some(offset(3));
        if is_finished {
            bench.finish_rebuild();
        }
        bench.fail(UPSERT, FailureScope::Destination);
        assert_eq!(bench.topology.stop_of(UPSERT).unwrap().point.as_of, as_of);
    }
}

#[test]
fn a_long_attempt_and_a_short_recovery_both_lengthen_the_wait() {
    let mut bench = Bench::in_state("quarantined");
    bench.retry();
    bench.now += 1000;
    bench.fail(UPSERT, FailureScope::Destination);
    assert_eq!(bench.retry(), 4000);
    for (healthy, wait) in [(3600, 240), (86_400, 60)] {
        bench.finish_rebuild();
        bench.now += healthy;
        bench.fail(UPSERT, FailureScope::Destination);
        assert_eq!(bench.retry(), wait);
    }
}

#[test]
fn failures_that_need_manual_action_are_not_retried() {
    let is_retried = |bench: &Bench| {
        let is_announced = bench.topology.quarantined().iter().any(|q| q.advice.contains("automatically"));
        is_announced || restored(&bench.store, 1).due_retry(u64::MAX).is_some()
    };
    for (no, cause, keeps_rows) in [
        (UPSERT, FailureScope::Source, false),
        (UPSERT, FailureScope::Decision, false),
        (HISTORY, FailureScope::Destination, false),
        (UPSERT, FailureScope::Destination, true),
    ] {
        let mut bench = Bench::in_state("creating");
        bench.apply(TableEvent::Created { table: t(), result: Ok(keeps_rows) });
        bench.apply(barrier(10));
        bench.fail(no, cause);
        assert!(!is_retried(&bench), "{no:?} {cause:?}");
    }
    let mut bench = Bench::in_state("quarantined");
    assert!(is_retried(&bench));
    bench.retry();
    bench.apply(TableEvent::StepEnded(UPSERT, Outcome::WouldLose(vec!["own".into()])));
    assert!(!is_retried(&bench));
}
