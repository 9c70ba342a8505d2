//! A timer for sleeps of less than a millisecond, which the runtime's timers would round up.

use std::io;
use std::time::Duration;

use tokio::net::unix::pipe::Receiver;

/// A `timerfd`. It is read like a pipe, which is the runtime's only safe wrapper for other descriptors.
pub(super) struct PreciseTimer(Receiver);

#[cfg(target_os = "linux")]
impl PreciseTimer {
    pub(super) fn new() -> io::Result<Self> {
        use rustix::time::{TimerfdClockId, TimerfdFlags, timerfd_create};

        let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC)?;
        Receiver::from_owned_fd_unchecked(timer).map(Self)
    }

    pub(super) async fn sleep(&mut self, duration: Duration) -> io::Result<()> {
        use rustix::time::{Itimerspec, TimerfdTimerFlags, Timespec, timerfd_settime};
        use tokio::io::AsyncReadExt as _;

        // Zero would stop the timer.
        let it_value = Timespec::try_from(duration.max(Duration::from_nanos(1))).map_err(io::Error::other)?;
        let once = Itimerspec { it_interval: Timespec::default(), it_value };
        timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)?;

        // It gives eight bytes. After a short read, the runtime knows that it is empty.
        self.0.read(&mut [0; 16]).await.map(drop)
    }
}

#[cfg(not(target_os = "linux"))]
impl PreciseTimer {
    pub(super) fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) async fn sleep(&mut self, _: Duration) -> io::Result<()> {
        self.0.readable().await
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn every_sleep_ends_and_none_ends_early() {
        let mut timer = PreciseTimer::new().unwrap();
        for micros in [0, 300, 300, 1, 1500, 0] {
            let duration = Duration::from_micros(micros);
            let began = std::time::Instant::now();
            tokio::time::timeout(Duration::from_secs(60), timer.sleep(duration)).await.unwrap().unwrap();
            assert!(began.elapsed() >= duration, "{micros}");
        }
    }
}
