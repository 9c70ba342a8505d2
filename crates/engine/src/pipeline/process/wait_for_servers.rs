//! Runs the preflight checks. A failed check blocks the start; an unreachable server is retried. A pipeline that
//! has run before also waits for its passwords, and for the settings and privileges of its servers.

use std::time::Duration;

use millstream_doris_sink::internal::Backoff;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::checkpoint::{DoubtCause, DoubtedTables, DynStore, MetadataKey};
use crate::config::Config;
use crate::error::{Fix, RunError};
use crate::preflight::{self, Refused};
use crate::reason::StopReason;
use crate::status::{Board, Side};

/// Repeats the preflight until it passes. `limit`: how long servers are waited for.
pub(in crate::pipeline) async fn wait(
    config: &Config,
    store: &mut DynStore<'_>,
    board: &Board,
    limit: Option<Duration>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), RunError> {
    let began = Instant::now();
    let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));

    board.starting("checking the source, its tables and the sink");
    let has_run = super::ending::has_run(store);
    let mut pauses = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));
    if matches!(store.read(), Ok(Some(state)) if state.name == config.name) {
        // The preflight reports a state that cannot be written.
        super::ending::remember_start(store, board).ok();
        super::pause::restore(store, board, limit.is_some()).ok();
    }

    loop {
        let passwords = match config.fetch_source_password().await {
            Ok(()) => config.fetch_doris_password().await.map_err(|e| (Side::Doris, e.to_string())),
            Err(e) => Err((Side::Source, e.to_string())),
        };
        let lacks_password = passwords.is_err();
        let checked = match passwords {
            Ok(()) => Box::pin(preflight::before_run(config, store, board)).await,
            Err((side, why)) if has_run => Err(Refused::by_outage(side, why)),
            Err((_, why)) => return Err(StopReason::Preflight.refused(why)),
        };

        let refused = match checked {
            Ok(checked) => {
                board.connected(Side::Source);
                board.connected(Side::Doris);
                for warning in checked.warnings() {
                    tracing::warn!("{warning}");
                }
                if has_run
                    && store.metadata::<Vec<(String, String)>>(MetadataKey::Leaks)?.unwrap_or_default() != checked.leaks
                {
                    store.set_metadata(MetadataKey::Leaks, &checked.leaks)?;
                }
                return Ok(());
            }
            Err(refused) => refused,
        };

        if refused.lacks_binlog {
            store.doubt_at_start(DoubtCause::ReplicationSettings, DoubtedTables::All)?;
        }

        let waits_for_settings = has_run && limit.is_none();
        let outages = match refused.outages() {
            None if waits_for_settings => refused.of_servers(),
            outages => outages,
        };
        let Some(outages) = outages else {
            return Err(StopReason::Preflight.refused(refused.causes().join("; ")).with_source(refused));
        };
        let why = refused.causes().join("; ");
        if let Some(limit) = limit.filter(|limit| began.elapsed() >= *limit) {
            let limit = humantime::format_duration(limit);
            return Err(StopReason::Unreachable.stopped(format!("{why}; gave up after connect_timeout = \"{limit}\"")));
        }

        for side in [Side::Source, Side::Doris] {
            match outages.iter().find(|(of, _)| *of == side) {
                Some((_, reason)) => {
                    let fix = match Fix::of_reply(reason) {
                        _ if lacks_password => Fix::PasswordSource,
                        Fix::Server if refused.outages().is_none() => Fix::Setting,
                        fix => fix,
                    };
                    board.outage(side, Duration::ZERO, reason, fix);
                }
                None => board.connected(side),
            }
        }

        let left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(began.elapsed()));
        // A server that answers gets fewer logins.
        let backoff = if refused.outages().is_some() { &mut backoff } else { &mut pauses };
        tokio::select! {
            () = sleep(backoff.next(&mut fastrand::Rng::new()).min(left)) => {}
            _ = stop.changed() => return Err(StopReason::StoppedInside.stopped(format!("stopped while waiting: {why}"))),
        }
    }
}
