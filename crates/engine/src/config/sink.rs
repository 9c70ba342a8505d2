//! The settings of `[sink]`.

use core::time::Duration;
use std::path::PathBuf;
use std::sync::Arc;

use millstream_doris_sink::internal::IdleSessions;
use millstream_doris_sink::{Binary, Compression, Format, GroupCommit};
use millstream_wire::Dialer;
use millstream_wire::internal::TlsLatch;

use super::on_existing::ExistingRows;
use super::password::Login;
use super::{Config, HostPort, HttpEndpoint, Password, SnapshotMode, SslMode};

/// The `[sink]` section.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant, reason = "there is one in a process")]
pub(crate) enum Sink {
    /// Apache Doris.
    Doris(Doris),
    /// One JSON object per line.
    Jsonl(Jsonl),
}

impl Sink {
    pub(crate) const fn doris(&self) -> Option<&Doris> {
        match self {
            Self::Doris(doris) => Some(doris),
            Self::Jsonl(_) => None,
        }
    }

    /// What to do when a target cannot be written. The `jsonl` sink has only one output, so it always stops.
    pub(crate) const fn on_poison(&self) -> OnPoison {
        match self {
            Self::Doris(doris) => doris.on_poison,
            Self::Jsonl(_) => OnPoison::Stop,
        }
    }

    /// The limits at which an epoch closes.
    pub(crate) const fn flush(&self) -> Flush {
        match self {
            Self::Doris(doris) => doris.flush,
            Self::Jsonl(jsonl) => jsonl.flush,
        }
    }

    pub(super) const fn pacing(&self) -> Pacing {
        match self {
            Self::Doris(doris) => doris.pacing,
            Self::Jsonl(jsonl) => jsonl.pacing,
        }
    }

    /// See [`Doris::nulls_bad_values`].
    pub(crate) fn nulls_bad_values(&self) -> bool {
        self.doris().is_some_and(|doris| doris.nulls_bad_values)
    }

    /// See [`Doris::freshness_database`].
    pub(crate) fn freshness_database(&self) -> Option<&String> {
        self.doris()?.freshness_database.as_ref()
    }

    /// See [`Doris::retry_max_delay`].
    pub(crate) fn retry_max_delay(&self) -> Duration {
        self.doris().map_or(Duration::ZERO, |doris| doris.retry_max_delay)
    }
}

/// The settings of the JSON Lines sink (`[sink] type = "jsonl"`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Jsonl {
    /// The output file; `None` means standard output.
    pub(crate) path: Option<PathBuf>,
    /// The limits at which an epoch closes.
    pub(crate) flush: Flush,
    pub(super) pacing: Pacing,
}

/// The settings of the Doris sink (`[sink] type = "doris"`).
#[derive(Clone, Debug)]
pub(crate) struct Doris {
    /// The HTTP addresses of the FEs; at least one.
    pub(crate) fe: Vec<HttpEndpoint>,
    /// The BEs to send loads to, instead of the BEs that the FE redirects to. If empty, redirects are followed.
    pub(crate) be: Vec<HttpEndpoint>,
    /// The SQL addresses of the FEs; at least one. If one is unreachable, the next one is tried.
    pub(crate) sql: Vec<HostPort>,
    /// Whether and how TLS is used on the SQL port.
    pub(crate) sql_ssl_mode: SslMode,
    /// As for the source, for the SQL port.
    pub(crate) tls_latch: TlsLatch,
    pub(crate) idle_sessions: Arc<IdleSessions>,
    /// A PEM file with CA certificates for HTTPS and the SQL port; `None` means the public CAs.
    pub(crate) tls_ca: Option<PathBuf>,
    /// Whether an HTTPS FE may redirect loads, which include the user name and password, to a BE over plain HTTP.
    pub(crate) allow_plain_be: bool,
    /// The hosts that redirects may point to. If empty, all hosts are allowed.
    pub(crate) allow_hosts: Vec<String>,
    /// How connections are opened. It has no configuration key; it is for programs that embed millstream.
    pub(crate) dialer: Dialer,
    /// The user name.
    pub(crate) user: String,
    /// The user's password; empty if there is none.
    pub(crate) password: Password,
    pub(super) login: Login,
    /// The delivery guarantee.
    pub(crate) delivery: Delivery,
    /// Whether the file sets `sink.delivery`. If not, the cluster's mode may change it.
    pub(super) has_delivery: bool,
    /// The Doris group commit mode. Only allowed with [`Delivery::AtLeastOnce`].
    pub(crate) group_commit: GroupCommit,
    /// What to do with a target that is not empty at the first start.
    pub(crate) on_existing: ExistingRows,
    /// What to do with zero and invalid dates.
    pub(crate) on_invalid_date: OnInvalidDate,
    /// The data format of loads. If the file does not set it, `None` until the state supplies the default.
    pub(super) format: Option<LoadFormat>,
    /// The compression of loads.
    pub(super) compression: Compression,
    /// Which address of a BE the FE redirects loads to.
    pub(super) redirect_policy: Option<&'static str>,
    /// The compute group that runs loads in compute-storage decoupled mode; `None` means the user's default group.
    pub(super) compute_group: Option<String>,
    /// The encoding of binary values.
    pub(crate) binary: Binary,
    /// The maximum size of a STRING value in bytes, as configured on the BEs. If the file does not set it, `None`
    /// until the cluster's version supplies the default.
    pub(crate) string_limit: Option<u32>,
    /// Whether a value that Doris cannot store becomes NULL (`sink.on_bad_value`).
    pub(crate) nulls_bad_values: bool,
    /// The number of such values in an hour above which a target is quarantined.
    pub(crate) max_bad_values: Option<u64>,
    /// The longest pause of the stream while parked tables rejoin it.
    pub(crate) retry_max_delay: Duration,
    /// The database of the table `ms_freshness`, if the pipeline writes one.
    pub(crate) freshness_database: Option<String>,
    /// What to do with a target whose rows Doris rejects.
    pub(crate) on_poison: OnPoison,
    /// The number of replicas for new tables; `None` means the number of live BEs, up to 3.
    pub(crate) replication_num: Option<u16>,
    /// The number of buckets for new tables; `None` means AUTO.
    pub(crate) buckets: Option<u16>,
    /// The limits at which an epoch closes.
    pub(crate) flush: Flush,
    pub(super) pacing: Pacing,
    /// The atomic database (`[[database]] atomic`), whose tables all show an epoch at the same moment.
    pub(crate) atomic: Option<String>,
}

impl Doris {
    /// Whether this database is atomic: all its tables show an epoch at the same moment.
    pub(crate) fn is_atomic(&self, database: &str) -> bool {
        self.atomic.as_deref() == Some(database)
    }

    /// The format in the options of an encoder. With `auto`, that is JSON, which can represent every row.
    pub(crate) const fn base_format(&self) -> Format {
        match self.format {
            Some(LoadFormat::Csv) => Format::Csv,
            Some(LoadFormat::Auto | LoadFormat::Json) | None => Format::Json,
        }
    }
}

/// The effective `sink.flush` settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Flush {
    /// The maximum age of an epoch.
    pub(crate) interval: Duration,
    /// The maximum size of an epoch's buffers in bytes: the configured value, but at most an eighth of `memory`.
    pub(crate) bytes: u64,
    /// Whether epochs may close before `interval` has passed (`interval = "auto"`).
    pub(super) closes_early: bool,
    /// The size of bulk loads in bytes; 0 disables them.
    pub(super) bulk_bytes: u64,
    /// The number of concurrent loads, if it is set.
    pub(super) concurrency: Option<usize>,
}

/// The limits on how often targets are loaded and retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pacing {
    /// The load rate per database at which busy tables are flushed less often; 0 means no limit.
    pub(super) loads_per_minute: usize,
    /// The delay before the first automatic retry of a quarantined target; `None` if retries are disabled.
    pub(super) retry_quarantined: Option<Duration>,
}

/// The data format of loads (`sink.format`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoadFormat {
    /// CSV or JSON, chosen for each load depending on its rows.
    Auto,
    Json,
    Csv,
}

/// The delivery guarantee (`sink.delivery`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// Two-phase commit.
    ExactlyOnce,
    /// One-phase loads. Their labels and data are saved durably before they are sent.
    Label,
    /// One-phase loads that are repeated after a failure.
    AtLeastOnce,
}

impl Delivery {
    /// Describes the guarantee for users. Only two-phase commit is described as "exactly once".
    pub(crate) const fn describe(self) -> &'static str {
        match self {
            Self::ExactlyOnce => "exactly once, with two-phase commit",
            Self::Label => "each load once, deduplicated by label; the loads become visible one at a time",
            Self::AtLeastOnce => "at least once: loads are repeated after a failure",
        }
    }
}

/// What to do with zero and invalid dates (`sink.on_invalid_date`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnInvalidDate {
    /// Fail with an error that identifies the row.
    Fail,
    /// Write NULL.
    Null,
    /// Write 1970-01-01.
    Epoch,
}

/// What to do when a target cannot be written (`sink.on_poison`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnPoison {
    /// Quarantine the target. The other targets continue.
    Quarantine,
    /// Stop the run.
    Stop,
}

impl Config {
    pub(crate) const fn existing_rows(&self) -> ExistingRows {
        match &self.sink {
            Sink::Doris(doris) => doris.on_existing,
            Sink::Jsonl(_) => ExistingRows::Fail,
        }
    }

    /// Whether a new target fills a new Doris table, which then replaces the existing one.
    pub(crate) const fn replaces_existing_tables(&self) -> bool {
        matches!(self.existing_rows(), ExistingRows::Replace)
    }

    /// Whether a new target may use a Doris table that has rows, either by keeping them or by truncating it.
    pub(crate) const fn accepts_existing_rows(&self) -> bool {
        matches!(self.existing_rows(), ExistingRows::Truncate | ExistingRows::Keep)
    }

    /// Overrides `sink.on_existing`, as `--on-existing` does.
    pub(crate) fn set_existing_rows(&mut self, mode: ExistingRows) -> Result<(), &'static str> {
        let Sink::Doris(doris) = &mut self.sink else { return Err("--on-existing needs sink.type = \"doris\"") };
        if mode == ExistingRows::Replace && self.snapshot.mode == SnapshotMode::Never {
            return Err("--on-existing replace needs a snapshot, so it cannot be used with snapshot.mode = \"never\"");
        }

        doris.on_existing = mode;
        Ok(())
    }
}
