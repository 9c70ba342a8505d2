//! The main loop's timer. An idle pipeline has no regular ticks: it waits for the source, a request or a signal.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

use crate::checkpoint::Backend;
use crate::pipeline::driver::Driver;

const TICK: Duration = Duration::from_millis(50);
/// Ticks that follow anything else. They close its epoch, and tell that the source has no more.
const SETTLING: u32 = 2;
/// A source that lives sends a heartbeat sooner. One that does not is to be reported.
const REST: Duration = Duration::from_millis(1250);

pub(super) struct Ticks {
    interval: Interval,
    /// How many have come since anything else did.
    in_a_row: u32,
    /// The wait that is on, or has just ended, was without them.
    resting: bool,
}

impl Ticks {
    pub(super) fn new() -> Self {
        let mut interval = interval(TICK);
        interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
        Self { interval, in_a_row: 0, resting: false }
    }

    /// The loop waits again. Whether it does so without ticks.
    pub(super) fn begin_wait(&mut self, is_idle: impl FnOnce() -> bool) -> bool {
        self.resting = self.in_a_row >= SETTLING && is_idle();
        self.resting
    }

    /// The wait is over, by a tick or not.
    pub(super) const fn end_wait(&mut self, ticked: bool) {
        self.in_a_row = if ticked { self.in_a_row.saturating_add(1) } else { 0 };
    }

    /// The next one. A `stop` ends a rest. Cancel-safe.
    pub(super) async fn next(&mut self, stop: &mut watch::Receiver<bool>) {
        if self.resting {
            let stopped = async {
                if stop.wait_for(|stop| *stop).await.is_err() {
                    core::future::pending().await
                }
            };
            timeout(REST, stopped).await.ok();
        }
        self.interval.tick().await;
    }
}

impl<B: Backend> Driver<'_, B> {
    /// Whether all that the source has sent is delivered, and nothing waits for a time.
    pub(super) fn is_idle(&self) -> bool {
        let (dispatcher, stream) = (&self.dispatcher, &self.stream);
        let read =
            stream.source.is_some() && stream.backlog.is_empty() && !dispatcher.is_inside() && !dispatcher.is_paused();
        let closed = dispatcher.closed_at().passed == *dispatcher.merge().judged()
            && !dispatcher.outputs().has_emitted()
            && dispatcher.outputs().active().all(|(_, target)| target.is_at_rest());
        let delivered =
            dispatcher.delivery().is_at_rest() && !dispatcher.delivery().wants_record() && !self.sink.is_busy();
        let changing = dispatcher.topology().is_busy()
            || dispatcher.is_held()
            || self.verifier.is_busy()
            || self.background.comments.is_busy();
        read && closed && delivered && !changing && dispatcher.is_live() && !self.ending && self.may_read()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    async fn wait(ticks: &mut Ticks, idle: bool, stop: &mut watch::Receiver<bool>) -> Duration {
        let began = Instant::now();
        ticks.begin_wait(|| idle);
        ticks.next(stop).await;
        ticks.end_wait(true);
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn ticks_end_when_all_is_idle_and_come_back_with_anything_else() {
        let (mut ticks, (signal, mut stop)) = (Ticks::new(), watch::channel(false));
        for _ in 0..2 {
            ticks.end_wait(false);
            for expected in [TICK, TICK, REST, REST] {
                let waited = wait(&mut ticks, true, &mut stop).await;
                assert_eq!(waited.max(TICK), expected);
            }
        }
        assert!(wait(&mut ticks, false, &mut stop).await <= TICK);
        signal.send(true).unwrap();
        assert!(wait(&mut ticks, true, &mut stop).await <= TICK);
        let (_, mut nobody) = watch::channel(false);
        assert_eq!(wait(&mut ticks, true, &mut nobody).await, REST);
    }
}
