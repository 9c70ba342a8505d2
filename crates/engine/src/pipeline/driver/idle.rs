//! The main loop's timer. A pipeline that is idle or follows live traffic has no regular ticks: it waits for the
//! source, a request, a signal or the next flush.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::dispatch::Dispatcher;
use crate::pipeline::driver::Driver;

const TICK: Duration = Duration::from_millis(50);
/// The number of regular ticks after any activity. They close the last epoch and detect that the source is idle.
const SETTLING: u32 = 2;
/// The longest idle wait. A healthy source sends a heartbeat sooner, and a silent one must be reported.
const REST: Duration = Duration::from_millis(1250);

/// How the main loop waits for its next tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TickWait {
    /// Events are waiting to be processed, so no timer is needed.
    No,
    Tick,
    /// The stream is receiving changes, and the next epoch is due after this duration. If more events arrive, a tick
    /// that is due runs with them, without a separate wake-up.
    Traffic(Duration),
    /// The pipeline is idle.
    Rest,
}

pub(super) struct Ticks {
    due: Instant,
    /// The number of consecutive ticks without other activity.
    in_a_row: u32,
}

impl Ticks {
    pub(super) fn new() -> Self {
        Self { due: Instant::now(), in_a_row: 0 }
    }

    /// Records whether the wait ended with a tick.
    pub(super) const fn end_wait(&mut self, ticked: bool) {
        self.in_a_row = if ticked { self.in_a_row.saturating_add(1) } else { 0 };
    }

    /// Waits for the next tick. A `stop` ends a longer wait. Cancel-safe.
    pub(super) async fn next(&mut self, wait: TickWait, stop: &mut watch::Receiver<bool>) {
        let stopped = async {
            if stop.wait_for(|stop| *stop).await.is_err() {
                core::future::pending().await
            }
        };

        let is_due = Instant::now() >= self.due;
        match wait {
            // Ticks have priority. If each pass of the loop takes longer than a tick, the binlog would never be read.
            TickWait::No | TickWait::Tick if is_due && self.in_a_row > 0 => tokio::task::yield_now().await,
            TickWait::No | TickWait::Tick if is_due => {}
            TickWait::No => core::future::pending().await,
            TickWait::Tick => sleep_until(self.due).await,
            TickWait::Traffic(time) => {
                timeout(time.min(REST), stopped).await.ok();
            }
            TickWait::Rest => {
                timeout(REST, stopped).await.ok();
                sleep_until(self.due).await;
            }
        }

        // Missed ticks are skipped.
        let now = Instant::now();
        let following = |tick: Instant| tick.checked_add(TICK).filter(|next| *next > now);
        self.due = following(self.due.min(now)).or_else(|| following(now)).unwrap_or(now);
    }
}

impl Driver<'_> {
    /// How to wait when there are no events to process.
    pub(super) fn next_wait(&self, ticks: &Ticks) -> TickWait {
        let dispatcher = &self.core.dispatcher;
        // A heartbeat means that the end of the binlog was reached. Regular ticks are then needed to detect that the
        // source is idle.
        let follows_traffic = !dispatcher.activity().is_at_end() && !self.is_stream_awaited();
        let clock = self.core.commits.clock(Instant::now());
        let schedule = &self.core.commits.schedule;
        let mut until_close = Duration::from_millis(schedule.until_due(clock));
        if let Some(until_early) = schedule.until_early(clock).filter(|_| dispatcher.outputs().has_emitted()) {
            // An early close also waits until the last loads are visible, which only a tick notices.
            until_close = until_close.min(Duration::from_millis(until_early));
        }

        if ticks.in_a_row >= SETTLING && self.is_settled() && is_all_closed(&self.core.dispatcher) {
            TickWait::Rest
        } else if follows_traffic && !until_close.is_zero() && self.is_settled() {
            TickWait::Traffic(until_close)
        } else {
            TickWait::Tick
        }
    }

    /// Whether all events are processed, all closed epochs are delivered, and a timer is needed only to close the next
    /// epoch.
    fn is_settled(&self) -> bool {
        let dispatcher = &self.core.dispatcher;
        let stream = &self.stream;
        let read = stream.source.is_some()
            && stream.backlog.is_empty()
            && !dispatcher.is_inside()
            && !dispatcher.has_unfinished_event();
        let delivered =
            dispatcher.delivery().is_at_rest() && !dispatcher.delivery().wants_record() && !self.core.sink.is_busy();
        let changing = dispatcher.topology().is_busy()
            || dispatcher.statement_awaits_commits()
            || dispatcher.has_parked()
            || self.core.verifier.is_busy()
            || self.core.session.snapshot_read.is_some()
            || self.tasks.blocks_goal();

        read && delivered && !changing && dispatcher.is_live() && !self.shutdown.has_begun() && self.may_read()
    }
}

/// Whether every change received from the source belongs to an epoch that is already closed.
fn is_all_closed(dispatcher: &Dispatcher) -> bool {
    dispatcher.closed_at().passed == *dispatcher.merge().processed()
        && !dispatcher.outputs().has_emitted()
        && dispatcher.outputs().active().all(|(_, target)| target.is_at_rest())
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn waited(ticks: &mut Ticks, wait: TickWait, stop: &mut watch::Receiver<bool>) -> Duration {
        let began = Instant::now();
        ticks.next(wait, stop).await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn each_wait_has_its_length_and_a_stop_ends_the_long_ones() {
        let mut ticks = Ticks::new();
        let (signal, mut stop) = watch::channel(false);
        let second = Duration::from_secs(1);
        let hour = Duration::from_secs(3600);
        for (wait, expected) in [
            (TickWait::Tick, Duration::ZERO),
            (TickWait::Tick, TICK),
            (TickWait::Rest, REST),
            (TickWait::Tick, TICK),
            (TickWait::Traffic(second), second),
            (TickWait::Traffic(hour), REST),
        ] {
            assert_eq!(waited(&mut ticks, wait, &mut stop).await, expected, "{wait:?}");
        }
        signal.send(true).unwrap();
        for wait in [TickWait::Rest, TickWait::Traffic(hour)] {
            assert!(waited(&mut ticks, wait, &mut stop).await <= TICK);
        }
        let (_, mut nobody) = watch::channel(false);
        assert_eq!(waited(&mut ticks, TickWait::Rest, &mut nobody).await, REST);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_loop_alternates_between_ticks_and_events() {
        for wait in [TickWait::No, TickWait::Tick] {
            let mut ticks = Ticks::new();
            let (_signal, mut stop) = watch::channel(false);
            for expected in [true, false, true, false] {
                let ticked = tokio::select! {
                    biased;
                    () = ticks.next(wait, &mut stop) => true,
                    () = core::future::ready(()) => false,
                };
                assert_eq!(ticked, expected, "{wait:?}");
                ticks.end_wait(ticked);
                tokio::time::advance(REST).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_loop_gets_only_ticks_that_are_due() {
        let mut ticks = Ticks::new();
        let (_signal, mut stop) = watch::channel(false);
        for _ in 0..2 {
            assert_eq!(waited(&mut ticks, TickWait::No, &mut stop).await, Duration::ZERO);
            assert!(timeout(REST, ticks.next(TickWait::No, &mut stop)).await.is_err());
        }
    }
}
