//! Runs the network operations of the otherwise synchronous command.

use std::io;

use tokio::runtime::Runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Waits for futures, unless SIGINT or SIGTERM arrives first.
pub(crate) struct Waiter<'r> {
    runtime: &'r Runtime,
    interrupt: Signal,
    terminate: Signal,
}

impl<'r> Waiter<'r> {
    /// Call this inside the runtime's context.
    pub(crate) fn new(runtime: &'r Runtime) -> io::Result<Self> {
        Ok(Self { runtime, interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Returns `None` after a signal.
    pub(crate) fn wait<T>(&mut self, future: impl Future<Output = T>) -> Option<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                _ = self.interrupt.recv() => None,
                _ = self.terminate.recv() => None,
                output = future => Some(output),
            }
        })
    }
}
