//! The active process's side of a takeover. It reports the waiting standbys, and releases the lease if it hangs or if
//! only a standby can reach a server.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::checkpoint::remote::Lease;
use crate::sink::batch::schedule::millis;
use crate::standby::{Member, blocking};
use crate::status::{Board, Overview, Ownership, Phase, Role, Side, Time};
use crate::tasks::supervised;

const TICK: Duration = Duration::from_millis(100);
/// How long a server must be unreachable before a handover, in lease periods.
const OUTAGE_LEASES: u32 = 2;
/// For how many lease periods after a handover a process does not ask for the pipeline back, if the outage may affect
/// every machine.
const COOLDOWN_LEASES: u32 = 40;

impl Member {
    /// Runs concurrently with the pipeline, until the lease is lost or should be released to a standby.
    pub(crate) async fn own(&mut self, lease: &Lease) {
        let mut watchdog = JoinSet::new();
        watchdog.spawn(supervised(release_when_stuck(self.board.clone(), lease.clone())));
        loop {
            let summary = self.board.summary();
            self.show_owner(lease, &summary);
            let can_be_relieved = self.standbys.borrow().iter().any(|standby| standby.relieves);
            // A main loop that is blocked on a request reports no outage, so the lag is checked too.
            let is_well = summary.state == Phase::Running
                && summary.lag_seconds.is_some_and(|lag| lag < self.head.lease.as_secs_f64());
            self.probe(can_be_relieved && !is_well);
            if can_be_relieved && let Some(server) = self.cut_off_from(&summary) {
                tracing::warn!(
                    "handing over to a standby: {server} is unreachable from this process, but a standby can reach it"
                );
                let rest = self.head.lease.saturating_mul(COOLDOWN_LEASES);
                self.cooldown_until = Instant::now().checked_add(rest).filter(|_| self.reach.borrow().is_fit());
                return;
            }
            if timeout(TICK, lease.ended()).await.is_ok() {
                return;
            }
        }
    }

    fn cut_off_from(&self, summary: &Overview) -> Option<&'static str> {
        let reach = self.reach.borrow();
        let patience = self.head.lease.saturating_mul(OUTAGE_LEASES);
        // Ignore a source whose own replication has stalled, because a handover would not help.
        let mut links = summary.links().skip(self.board.is_source_stalled().into());
        let reported = links.find(|(_, link)| link.outage(Time::now()) >= Some(patience.as_secs_f64()));
        let tried = reach.outages.first().filter(|_| reach.lasted() >= patience);
        reported.map(|(name, _)| name).or_else(|| tried.map(|(side, _)| side.name()))
    }

    fn show_owner(&self, lease: &Lease, before: &Overview) {
        let (silent, took) = lease.last_write();
        let standbys = self.standby_names();
        if silent > self.head.heartbeat().saturating_add(Duration::from_secs(4)) {
            self.board.report_outage(Side::Store, silent, "the state cannot be written");
        } else {
            self.board.connected(Side::Store);
        }
        let role = if standbys.is_empty() { Role::Alone } else { Role::Active };
        match (before.ownership.role, role) {
            (Some(Role::Active), Role::Alone) => tracing::warn!("no standby is ready to take over"),
            (Some(Role::Alone), Role::Active) => tracing::info!(standby = standbys.join(", "), "a standby is ready"),
            _ => {}
        }
        self.board.set_ownership(Ownership {
            role: Some(role),
            owner: Some(self.seat.engine.name.clone()),
            silent_ms: Some(millis(silent)),
            state_write_ms: Some(millis(took)),
            standbys: Some(standbys),
        });
    }
}

/// Releases the lease if the main loop hangs, for example on disk I/O. The heartbeat thread would otherwise keep
/// renewing it.
async fn release_when_stuck(board: Board, lease: Lease) {
    // Require two consecutive failed checks, because a process that was suspended also looks stuck at first.
    let mut was_stuck = false;
    while !core::mem::replace(&mut was_stuck, !board.is_alive()) || !was_stuck {
        sleep(Duration::from_secs(2)).await;
    }
    blocking(move || lease.release()).await.ok();
}
