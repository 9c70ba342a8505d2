//! Targets that a start finds unfit, and those that were left out before.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{SystemTime, UNIX_EPOCH};

use millstream_doris_sink::client::DorisClient;

use crate::checkpoint::{Backend, Quarantine, ResyncRequest, Store, StoredState, StoredTarget};
use crate::config::{self, OnPoison};
use crate::delivery::{TargetNo, TargetState};
use crate::error::{RESYNC_HINT, RunError};
use crate::reason::StopReason;
use crate::sink::unanswered;

/// Targets of tables that are to be read again which Doris does not have any more: a start makes them anew.
pub(crate) async fn gone_and_requested(
    client: &DorisClient,
    targets: &[StoredTarget],
    requests: &[ResyncRequest],
) -> Result<Vec<TargetNo>, RunError> {
    let requested: BTreeSet<_> = requests.iter().map(|r| (&r.database, &r.table)).collect();
    let mut gone = Vec::new();
    for target in targets {
        let (database, table) = &target.sink;
        if requested.contains(&(&target.source.0, &target.source.1))
            && client.describe_table(database, table).await.map_err(unanswered)?.is_none()
        {
            gone.push(target.target);
        }
    }
    Ok(gone)
}

/// Which targets this start goes without.
pub(crate) struct FailedTargets {
    policy: OnPoison,
    /// Those of an atomic database, which shows all of its tables or stops.
    atomic: BTreeSet<TargetNo>,
    all: usize,
    /// Those of the state.
    before: BTreeSet<TargetNo>,
    /// Those of this start, each with the reason.
    now: BTreeMap<TargetNo, String>,
}

impl FailedTargets {
    pub(crate) fn new(sink: &config::Sink, policy: OnPoison, targets: &[StoredTarget]) -> Self {
        let atomic = targets.iter().filter(|t| sink.is_atomic(&t.sink.0)).map(|t| t.target).collect();
        let before = targets.iter().filter(|t| t.quarantine.is_some()).map(|t| t.target).collect();
        Self { policy, atomic, all: targets.len(), before, now: BTreeMap::new() }
    }

    pub(crate) fn is_out(&self, target: TargetNo) -> bool {
        self.before.contains(&target) || self.now.contains_key(&target)
    }

    /// Leaves a target out; refused where the run is to stop for it, or where it is the last one.
    pub(crate) fn add(&mut self, target: TargetNo, why: StopReason, reason: &str) -> Result<(), RunError> {
        let left = self.all.saturating_sub(self.before.len()).saturating_sub(self.now.len());
        if self.policy == OnPoison::Stop || left <= 1 || self.atomic.contains(&target) {
            return Err(why.stopped(format!("{reason}: put it right, or {RESYNC_HINT}")));
        }
        self.now.insert(target, why.marked(reason));
        Ok(())
    }

    /// Makes it durable, and takes all that are left out from `recovered`.
    pub(crate) fn leave_out<B: Backend>(
        self,
        store: &mut Store<B>,
        era: u32,
        state: &StoredState,
        mut targets: Vec<StoredTarget>,
        recovered: &mut BTreeMap<TargetNo, TargetState>,
    ) -> Result<Vec<StoredTarget>, RunError> {
        if !targets.is_empty() && self.before.len() == targets.len() {
            return Err(StopReason::Quarantined
                .refused(format!("every target is quarantined: heal one with `millstream resync`, or {RESYNC_HINT}")));
        }
        for target in &mut targets {
            let Some(reason) = self.now.get(&target.target) else { continue };
            let mut stands = recovered.get(&target.target).cloned().unwrap_or_else(|| target.state.clone());
            let at = stands.ahead.get_or_insert_with(|| state.stream.clone()).clone();
            let since = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |d| d.as_secs());
            let why = Quarantine { at, reason: reason.clone(), since };
            target.quarantine = Some(why.clone());
            store.quarantine(era, target.target, stands, why)?;
        }
        recovered.retain(|target, _| !self.before.contains(target) && !self.now.contains_key(target));
        Ok(targets)
    }
}
