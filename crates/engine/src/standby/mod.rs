//! Coordinates several processes of one pipeline (`state.url`): when a standby takes over, and when the active process
//! (the owner) releases its lease.
//!
//! Exactly-once delivery does not depend on this module. The conditional writes in `checkpoint::remote` guarantee it,
//! whichever process starts and whenever it starts.

mod directory_lock;
mod offline;
mod owning;
mod reach;
mod roster;
mod waiting;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

pub(crate) use directory_lock::{DirectoryLock, new_engine, seats};
pub(crate) use offline::{borrow, check, fits};

use crate::checkpoint::remote::{Engine, Head};
use crate::config::Config;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::status::Board;
use crate::tasks::supervised;
use reach::{Probes, Reach};
use roster::{Offer, Roster};

/// This process, as one of the processes that share a pipeline.
pub(crate) struct Member {
    config: Config,
    head: Head,
    seat: DirectoryLock,
    board: Board,
    reach: watch::Receiver<Reach>,
    /// This process's announcement that it is ready to take over. `standbys` has those of the other processes.
    offer: watch::Sender<Option<Offer>>,
    standbys: watch::Receiver<Vec<Offer>>,
    /// Controls the connectivity probes.
    probes: watch::Sender<Probes>,
    /// Whether this process has ever seen the state object.
    has_seen: bool,
    /// The version of the state's shape settings when this process first saw them.
    first_shaping: Option<u64>,
    /// Until this time, this process does not ask to become active again.
    ///
    /// Set when it handed over after an outage although its own connectivity probes succeeded. Such an outage may
    /// affect every machine.
    cooldown_until: Option<Instant>,
    _services: JoinSet<()>,
}

impl Member {
    pub(crate) fn new(config: &Config, head: Head, seat: DirectoryLock, board: Board) -> Self {
        let (reached, reach) = watch::channel(Reach::default());
        let (offer, offered) = watch::channel(None);
        let (listed, standbys) = watch::channel(Vec::new());
        let (probes, wanted) = watch::channel(Probes::default());
        let mut services = JoinSet::new();
        services.spawn(supervised(reach::serve(config.clone(), board.clone(), head.heartbeat(), wanted, reached)));
        services.spawn(supervised(keep_roster(head.clone(), seat.engine.clone(), offered, listed)));
        Self {
            config: config.clone(),
            head,
            seat,
            board,
            reach,
            offer,
            standbys,
            probes,
            has_seen: false,
            first_shaping: None,
            cooldown_until: None,
            _services: services,
        }
    }

    pub(crate) const fn seat(&self) -> &DirectoryLock {
        &self.seat
    }

    fn probe(&self, wanted: bool) {
        self.probes.send_if_modified(|probes| core::mem::replace(&mut probes.are_wanted, wanted) != wanted);
    }

    fn standby_names(&self) -> Vec<String> {
        self.standbys.borrow().iter().map(|standby| standby.name.clone()).collect()
    }
}

async fn keep_roster(
    head: Head,
    me: Engine,
    mut offer: watch::Receiver<Option<Offer>>,
    standbys: watch::Sender<Vec<Offer>>,
) {
    let mut roster = Roster::new(head.clone(), me.id);
    loop {
        let offered = offer.borrow_and_update().clone();
        let Ok((others, back)) = blocking(move || (roster.exchange(offered), roster)).await else { return };
        roster = back;
        standbys.send_replace(others);
        tokio::select! {
            // Jitter keeps the writes of several processes from colliding every time.
            () = sleep(head.heartbeat().mul_f32(0.75 + fastrand::f32() / 4.0)) => {}
            Ok(()) = offer.changed() => {}
        }
    }
}

/// Runs an object store request on a blocking thread.
pub(crate) async fn blocking<T: Send + 'static>(request: impl FnOnce() -> T + Send + 'static) -> Result<T, RunError> {
    tokio::task::spawn_blocking(request).await.map_err(|e| StopReason::Fault.stopped(e.to_string()))
}
