//! Numbers every I/O call of the engine, and injects a fault into a chosen one.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use tokio::io::DuplexStream;
use tokio::sync::Notify;

/// How much of a call takes effect before it goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Nothing,
    Half,
    All,
}

/// A fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The call fails, and its connection, if any, is closed.
    Fails(Part),
    /// The process is killed. What it wrote to files stays.
    Dies(Part),
    /// A power failure, in which only some unsynced writes survive.
    PowerFails(Part),
    /// The call hangs for this duration.
    Hangs(Duration),
}

/// The kind of I/O call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Call {
    Connect,
    Send,
    Receive,
    Write,
    Sync,
}

/// A connection, shared so that the end of a run can close it.
pub(crate) type Pipe = Arc<Mutex<Option<DuplexStream>>>;

#[derive(Debug, Default)]
struct State {
    calls: u64,
    kinds: BTreeMap<Call, u64>,
    fault: Option<(u64, Fault)>,
    fired: Option<Call>,
    dead: bool,
    power_failed: bool,
    /// Weak, so that the peer notices when the engine drops a connection.
    pipes: Vec<Weak<Mutex<Option<DuplexStream>>>>,
}

/// The fault injector of one engine run.
#[derive(Debug, Default)]
pub(crate) struct Outside {
    state: Mutex<State>,
    died: Notify,
}

impl Outside {
    /// `fault` is the number of a call and the fault to inject there.
    pub(crate) fn new(fault: Option<(u64, Fault)>) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { fault, ..State::default() }), died: Notify::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Counts a call and returns its fault, if any. Fails if the process is dead, so that its calls have no effect.
    pub(crate) fn call(&self, call: Call) -> io::Result<Option<Fault>> {
        let mut state = self.state();
        if state.dead {
            return Err(gone());
        }
        state.calls += 1;
        *state.kinds.entry(call).or_default() += 1;
        let fault = state.fault.filter(|(number, _)| *number == state.calls).map(|(_, fault)| fault);
        state.fired = state.fired.or_else(|| fault.map(|_| call));
        Ok(fault)
    }

    /// Applies a fault after the call's partial effect, and returns the error for the caller.
    pub(crate) fn fail(&self, fault: Fault) -> io::Error {
        match fault {
            Fault::Fails(_) | Fault::Hangs(_) => io::Error::new(io::ErrorKind::ConnectionReset, "it broke here"),
            Fault::Dies(_) | Fault::PowerFails(_) => {
                self.state().power_failed = matches!(fault, Fault::PowerFails(_));
                self.end();
                gone()
            }
        }
    }

    /// Marks the process as dead, even if some of its tasks still exist.
    pub(crate) fn end(&self) {
        let pipes = {
            let mut state = self.state();
            state.dead = true;
            std::mem::take(&mut state.pipes)
        };
        // Close the connections, so that the peers notice.
        pipes.iter().filter_map(Weak::upgrade).for_each(|pipe| drop(pipe.lock().unwrap().take()));
        self.died.notify_one();
    }

    /// Returns when a fault has killed the process.
    pub(crate) async fn death(&self) {
        self.died.notified().await;
    }

    pub(crate) fn is_dead(&self) -> bool {
        self.state().dead
    }

    pub(crate) fn power_failed(&self) -> bool {
        self.state().power_failed
    }

    pub(crate) fn keep(&self, pipe: &Pipe) {
        self.state().pipes.push(Arc::downgrade(pipe));
    }

    /// The call at which the fault was injected.
    pub(crate) fn fired(&self) -> Option<Call> {
        self.state().fired
    }

    /// How many calls there were, and of which kind.
    pub(crate) fn calls(&self) -> (u64, BTreeMap<Call, u64>) {
        let state = self.state();
        (state.calls, state.kinds.clone())
    }
}

fn gone() -> io::Error {
    io::Error::other("the process is gone")
}

/// Never returns: a dead process does not continue.
pub(crate) async fn never<T>() -> T {
    poll_fn(|_| std::task::Poll::Pending).await
}
