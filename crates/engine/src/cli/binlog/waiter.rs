//! Runs the network operations of the otherwise synchronous command.

use std::io;

use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Waits for futures, unless SIGINT or SIGTERM arrives first.
pub(crate) struct Waiter<'r> {
    runtime: &'r Runtime,
    signals: Option<(Signal, Signal)>,
}

impl<'r> Waiter<'r> {
    /// Call this inside the runtime's context.
    pub(crate) fn new(runtime: &'r Runtime) -> io::Result<Self> {
        Ok(Self { runtime, signals: Some((signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)) })
    }

    /// Lets a signal kill the process.
    pub(crate) const fn without_signals(runtime: &'r Runtime) -> Self {
        Self { runtime, signals: None }
    }

    /// Returns `None` after a signal.
    pub(crate) fn wait<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        self.runtime.block_on(async {
            let Some((interrupt, terminate)) = &mut self.signals else { return Some(future.await) };
            tokio::select! {
                biased;
                _ = interrupt.recv() => None,
                _ = terminate.recv() => None,
                output = future => Some(output),
            }
        })
    }
}
