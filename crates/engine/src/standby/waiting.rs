//! The standby's side of a takeover. It watches the state object, and takes over when the active process has released
//! its lease or has not written the object for the duration of a lease.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::checkpoint::StoreError;
use crate::checkpoint::remote::{Lease, Seen};
use crate::control::stored_tables;
use crate::error::RunError;
use crate::reason::StopReason;
use crate::sink::batch::schedule::millis;
use crate::standby::offline::{check, fits};
use crate::standby::roster::Offer;
use crate::standby::{Member, blocking};
use crate::status::{Ownership, Phase, Role, Side};
use crate::text::span;

/// A standby's view of the state object.
struct Watch {
    seen: Option<Seen>,
    /// When the current version of the object was first read.
    changed: Instant,
    /// Whether the last read succeeded.
    is_readable: bool,
    /// When the stored state was last published for `status`, and that state's era.
    shown: Option<(Instant, u32)>,
    /// The name of the active process that was last logged.
    logged_owner: Option<String>,
    /// Whether another process has stored newer shape settings that differ from this process's configuration.
    is_outdated: bool,
}

impl Member {
    /// Waits until this process owns the pipeline. `limit` is the timeout for unreachable servers while there is no
    /// owner.
    pub(crate) async fn wait(&mut self, limit: Option<Duration>) -> Result<Lease, RunError> {
        let mut watch = Watch {
            seen: None,
            changed: Instant::now(),
            is_readable: false,
            shown: None,
            logged_owner: None,
            is_outdated: false,
        };
        self.probes.send_modify(|probes| probes.waits = probes.waits.wrapping_add(1));
        loop {
            match self.poll_lease(&mut watch).await? {
                Ok(Some(lease)) => {
                    self.has_seen = true;
                    self.offer.send_replace(None);
                    return Ok(lease);
                }
                Ok(None) | Err(StoreError::TakenBy { .. }) => {}
                Err(e @ StoreError::Unusable { .. }) if !self.has_seen => return Err(e.into()),
                // Errors such as expired credentials can be fixed without restarting this process.
                Err(e @ (StoreError::Unreachable { .. } | StoreError::Unusable { .. })) => {
                    watch.is_readable = false;
                    self.board.report_outage(Side::Store, Duration::ZERO, &e.to_string());
                }
                Err(e) => return Err(RunError::from(e).before_any_change()),
            }
            // The probes need a target database, which the first read of the state has shown.
            self.probe(true);
            self.show(&mut watch);
            let summary = self.board.summary();
            if let Some(limit) = limit.filter(|limit| watch.changed.elapsed() >= *limit)
                && let Some(why) = summary.links().find_map(|(_, link)| link.reason.as_ref())
            {
                let limit = humantime::format_duration(limit);
                return Err(
                    StopReason::Unreachable.stopped(format!("{why}; gave up after connect_timeout = \"{limit}\""))
                );
            }
            sleep(self.head.lease.div_f32(30.0).clamp(Duration::from_millis(100), Duration::from_millis(500))).await;
        }
    }

    /// Polls the state object, and acquires the lease if a takeover is due.
    async fn poll_lease(&mut self, watch: &mut Watch) -> Result<Result<Option<Lease>, StoreError>, RunError> {
        let head = self.head.clone();
        let known = watch.seen.clone();
        let is_first = !self.has_seen;
        let read = blocking(move || {
            if is_first && let Some(warning) = check(&head)? {
                tracing::warn!("{warning}");
            }
            head.read(known.as_ref())
        });
        let is_due = read.await?.and_then(|seen| self.judge(watch, seen));
        if watch.is_outdated {
            return Err(StopReason::TargetChanged.refused(
                "another process has changed the shape of the targets (columns, filter, time_zone or a similar \
                 setting), so this process's configuration is out of date. Restart it with the new one",
            ));
        }
        if !matches!(is_due, Ok(true)) {
            return Ok(is_due.map(|_| None));
        }
        let head = self.head.clone();
        let me = self.seat.engine.clone();
        let seen = watch.seen.clone();
        let silent = watch.changed.elapsed();
        let taken = blocking(move || Lease::take(&head, &me, seen.as_ref())).await?;
        if let (Ok(_), Some(Seen { header, .. })) = (&taken, &watch.seen)
            && !self.seat.was_of(&header.writer.id)
        {
            let why = if header.free {
                "which released its lease".to_owned()
            } else {
                format!("which has been silent for {}", span(silent.as_secs_f64()))
            };
            tracing::info!("taking over from {}, {why}", header.writer.name);
        }
        Ok(taken.map(Some))
    }

    /// Decides whether to take over, given the current state object.
    fn judge(&mut self, watch: &mut Watch, seen: Option<Seen>) -> Result<bool, StoreError> {
        if self.has_seen && seen.is_none() {
            let reason =
                "the state object was deleted: restore its latest version, or restart all processes to start a new \
                 pipeline"
                    .to_owned();
            return Err(StoreError::Unusable { place: self.head.place.clone(), reason });
        }
        if seen.as_ref().map(|seen| &seen.header.write) != watch.seen.as_ref().map(|seen| &seen.header.write) {
            watch.changed = Instant::now();
        }
        watch.seen = seen;
        let is_due = self.is_due(watch);
        if is_due || !watch.is_readable || watch.shown.is_none_or(|(at, _)| at.elapsed() >= self.head.heartbeat()) {
            let (store, state) = fits(&self.config, &self.head, watch.seen.as_ref())?;
            // Shape settings stored after this process started are newer than its configuration, which may lack a
            // column mask.
            let stored = store.shaping(self.config.shaping())?;
            let is_newer = *self.first_shaping.get_or_insert(stored.version) != stored.version;
            watch.is_outdated = is_newer && stored.settings != *self.config.shaping();
            let tables = state.map(|state| stored_tables(&store, &state)).transpose()?.unwrap_or_default();
            watch.shown = Some((Instant::now(), tables.era));
            self.board.set_tables(tables);
        }
        watch.is_readable = true;
        self.has_seen |= watch.seen.is_some();
        self.board.connected(Side::Store);
        Ok(is_due)
    }

    fn is_due(&self, watch: &Watch) -> bool {
        let Some(Seen { header, .. }) = &watch.seen else { return true };
        let is_fit = self.reach.borrow().is_fit();
        let has_run_out = watch.changed.elapsed() >= header.lease();
        match header.free {
            // If the lease is free at startup, acquire it without waiting for the connectivity probes, as a single
            // process would.
            true if !self.has_seen => true,
            true => is_fit && (has_run_out || header.writer != self.seat.engine),
            false => self.seat.was_of(&header.writer.id) || is_fit && has_run_out,
        }
    }

    /// Publishes this standby's status for `status`, in the log, and to the active process.
    fn show(&self, watch: &mut Watch) {
        let reach = self.reach.borrow().clone();
        for side in [Side::Source, Side::Doris].into_iter().filter(|_| reach.since.is_some()) {
            match reach.outages.iter().find(|(of, _)| *of == side) {
                Some((_, why)) => self.board.report_outage(side, reach.lasted(), why),
                None => self.board.connected(side),
            }
        }
        // After an outage that affected all processes, the owner gets one lease period to recover.
        let relieves = reach.lasted() >= self.head.lease && self.cooldown_until.is_none_or(|end| Instant::now() >= end);
        let offer =
            (reach.is_fit() && watch.is_readable).then(|| Offer { name: self.seat.engine.name.clone(), relieves });
        let standbys = Some(offer.iter().map(|own| own.name.clone()).chain(self.standby_names()).collect());
        self.offer.send_if_modified(|current| core::mem::replace(current, offer) != *current);
        let owner = watch.seen.as_ref().filter(|seen| !seen.header.free).map(|seen| seen.header.writer.name.clone());
        let doing = owner.as_ref().map(|owner| format!("{owner} runs this pipeline"));
        if let Some(doing) = doing.as_ref().filter(|_| owner != watch.logged_owner) {
            tracing::info!("waiting as a standby: {doing}");
            tracing::debug!(era = watch.shown.map(|(_, era)| era), "read the active process's state");
        }
        watch.logged_owner.clone_from(&owner);
        self.board.enter(Phase::Standby, doing);
        let silent_ms = Some(millis(watch.changed.elapsed()));
        self.board.set_ownership(Ownership {
            role: Some(Role::Waiting),
            owner,
            silent_ms,
            state_write_ms: None,
            standbys,
        });
    }
}
