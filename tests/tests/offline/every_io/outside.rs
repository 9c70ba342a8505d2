//! All that an engine does to the world goes through here, call by call: each has a number, and one of them goes wrong.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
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

/// What goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The call fails; a connection is gone with it.
    Fails(Part),
    /// The process is killed. What it wrote to files stays.
    Dies(Part),
    /// The machine loses its power: of what was written and not synced, some stays.
    PowerFails(Part),
    /// It takes so long.
    Hangs(Duration),
}

/// What is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Call {
    Connect,
    Send,
    Receive,
    Write,
    Sync,
}

/// The connections of a life, so that they end with it.
pub(crate) type Pipe = Arc<Mutex<Option<DuplexStream>>>;

#[derive(Debug, Default)]
struct State {
    calls: u64,
    kinds: BTreeMap<Call, u64>,
    fault: Option<(u64, Fault)>,
    fired: Option<Call>,
    dead: bool,
    power_failed: bool,
    pipes: Vec<Pipe>,
}

/// What an engine sees of the world during one life.
#[derive(Debug, Default)]
pub(crate) struct Outside {
    state: Mutex<State>,
    died: Notify,
}

impl Outside {
    /// Where the call with this number goes wrong.
    pub(crate) fn new(fault: Option<(u64, Fault)>) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { fault, ..State::default() }), died: Notify::new() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// A call begins. An error: the process is dead, and nothing it does has an effect.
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

    /// A call went wrong after it took effect as far as it does: what the caller hears, if it is there to hear it.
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

    /// The process is gone, whatever is left of its tasks.
    pub(crate) fn end(&self) {
        let pipes = {
            let mut state = self.state();
            state.dead = true;
            std::mem::take(&mut state.pipes)
        };
        // The other sides notice.
        pipes.iter().for_each(|pipe| drop(pipe.lock().unwrap().take()));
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
        self.state().pipes.push(Arc::clone(pipe));
    }

    /// The call that went wrong.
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

/// Never returns: a dead process does not go on.
pub(crate) async fn never<T>() -> T {
    poll_fn(|_| std::task::Poll::Pending).await
}
