//! Tests whether this machine can log in to the source and to Doris. It does not request the binlog, because that would
//! end the owner's binlog connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::select_ok;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;
use crate::connect::{connect, way_on};
use crate::error::chain;
use crate::schema::account::Account;
use crate::status::Side;
use crate::tasks::supervised;

/// Long enough to time out on one FE and one BE and try the next.
const PROBE_TIMEOUT: Duration = Duration::from_secs(25);

/// The result of the last connectivity probe.
#[derive(Clone, Debug, Default)]
pub(super) struct Reach {
    /// When the overall reachability last changed; `None` if there was no recent probe.
    pub(super) since: Option<Instant>,
    pub(super) outages: Vec<(Side, String)>,
}

impl Reach {
    pub(super) fn is_fit(&self) -> bool {
        self.since.is_some() && self.outages.is_empty()
    }

    pub(super) fn lasted(&self) -> Duration {
        self.since.map(|since| since.elapsed()).unwrap_or_default()
    }
}

/// Probes the servers periodically while `wanted` is set.
pub(super) async fn serve(config: Config, pause: Duration, wanted: Arc<AtomicBool>, reach: watch::Sender<Reach>) {
    loop {
        if wanted.load(Ordering::Relaxed) {
            let began = Instant::now();
            let answers = tokio::join!(
                timeout(PROBE_TIMEOUT, Box::pin(source(&config))),
                timeout(PROBE_TIMEOUT, Box::pin(doris(&config)))
            );
            let trouble = |(side, answer): (Side, Result<_, _>)| {
                Some((side, answer.map_or_else(|_| Some("connection timed out".to_owned()), Result::err)?))
            };
            let outages: Vec<_> =
                [(Side::Source, answers.0), (Side::Doris, answers.1)].into_iter().filter_map(trouble).collect();
            reach.send_modify(|reach| {
                let since = reach.since.filter(|_| reach.outages.is_empty() == outages.is_empty()).or(Some(began));
                *reach = Reach { since, outages };
            });
        } else {
            reach.send_replace(Reach::default());
        }
        sleep(pause).await;
    }
}

/// Succeeds if any source host accepts a login.
async fn source(config: &Config) -> Result<(), String> {
    let hosts = config.source.addresses().map(|host| {
        let (options, account) = (config.source.connect_options_to(&host), Account::of(config));
        // A separate task ensures that the handshake completes. MySQL blocks hosts that abort too many.
        let tried = tokio::spawn(supervised(async move {
            connect(&options).await.map_err(|e| format!("{}{}", chain(&e), way_on(&e, &account, None)))?.close().await;
            Ok(())
        }));
        Box::pin(async { tried.await.map_err(|e| e.to_string())? })
    });
    select_ok(hosts).await.map(drop)
}

async fn doris(config: &Config) -> Result<(), String> {
    let Some(client) = config.doris_client().map_err(|e| chain(&e))? else { return Ok(()) };
    client.probe().await.map(drop).map_err(|e| chain(&e))
}
