//! Reads the settings for threads, timeouts, logging and the HTTP server.

use core::net::SocketAddr;
use core::time::Duration;

use crate::config::section::{Reading, Section};
use crate::config::verification::{self, Schedule};

/// The upper limit of `threads`.
pub(crate) const MAX_THREADS: usize = 256;

/// The settings `threads`, `shutdown_timeout`, `connect_timeout`, `log_values`, `[http]` and `[verify]`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// The maximum time from a stop signal to the end of the run.
    pub shutdown_timeout: Duration,
    /// How long a run with `--until`, or a snapshot-only run, waits at startup for an unreachable server.
    pub connect_timeout: Duration,
    /// Whether messages may include row values and keys.
    pub log_values: bool,
    /// The address that serves metrics, health checks and the status page; `None` disables the HTTP server.
    pub listen: Option<SocketAddr>,
    /// The maximum number of tables that get per-table metrics.
    pub(crate) table_metrics: usize,
    /// The setting `threads`. `millstream run` fills in its default.
    pub(crate) threads: Option<usize>,
    /// With `run --verify`, the ID of the verification pass that ends the run.
    pub(crate) final_verification: Option<u64>,
    /// `None` if the file does not ask for background verification.
    pub(crate) verification: Option<Schedule>,
}

impl Default for Operation {
    fn default() -> Self {
        Self {
            shutdown_timeout: Duration::from_secs(20),
            connect_timeout: Duration::from_secs(30),
            log_values: false,
            listen: None,
            table_metrics: 1000,
            threads: None,
            final_verification: None,
            verification: None,
        }
    }
}

/// Reads these settings from the top level of the file.
pub(super) fn read(r: &mut Reading<'_>, top: &mut Section) -> Operation {
    let default = Operation::default();
    let day = Duration::from_secs(86_400);
    let shutdown_timeout = top.duration(r, "shutdown_timeout", Duration::from_secs(1), day);
    let connect_timeout = top.duration(r, "connect_timeout", Duration::ZERO, day);
    let log_values = top.boolean(r, "log_values");
    let most = i64::try_from(MAX_THREADS).unwrap_or(i64::MAX);
    let threads = top.integer(r, "threads", 1, most).and_then(|n| usize::try_from(n).ok());
    let mut http = top.section(r, "http");
    let listen = http.string(r, "listen").and_then(|text| {
        let address = text.replacen("localhost:", "127.0.0.1:", 1).parse().ok();
        if address.is_none() {
            let form =
                "use an IP address and a port, such as \"127.0.0.1:9870\", or \"0.0.0.0:9870\" for all interfaces";
            r.problems.push(http.key("listen"), format!("{text:?} is not allowed: {form}"));
        }
        address
    });
    let table_metrics = http.integer(r, "table_metrics", 0, 1_000_000).and_then(|n| usize::try_from(n).ok());
    http.finish(r);
    Operation {
        shutdown_timeout: shutdown_timeout.unwrap_or(default.shutdown_timeout),
        connect_timeout: connect_timeout.unwrap_or(default.connect_timeout),
        log_values: log_values.unwrap_or(default.log_values),
        listen,
        table_metrics: table_metrics.unwrap_or(default.table_metrics),
        threads,
        final_verification: None,
        verification: verification::read(r, top),
    }
}
