//! Cluster options, and their defaults for each release.

use super::table_case::TableCase;
use super::txn::Limits;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// The prefix style of FE error messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Dialect {
    /// `text`
    Plain,
    /// `errCode = 2, detailMessage = text`
    ErrCode,
    /// `TStatus: errCode = 2, detailMessage = text`
    TStatus,
}

/// A Doris release line. It decides all version-specific behaviour, except what has changed since 2.1.0, and in 4.1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// 2.1.
    V2_1,
    /// 3.0.
    V3_0,
    /// 3.1.
    V3_1,
    /// 4.0.
    V4_0,
}

/// The role of an FE.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Role {
    /// It manages the transactions.
    Master,
    /// It asks the master for the state of a label.
    Follower,
    /// It answers clients as a follower does.
    Observer,
}

/// The hosts of the BEs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BeHosts {
    /// One address, with `allow_replica_on_same_host = true`.
    #[default]
    Shared,
    /// One address, with Doris' default setting: a tablet can have only one replica per tag.
    SharedStrict,
    /// 127.0.0.1, 127.0.0.2 and so on.
    Distinct,
}

/// A release and deployment mode to simulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Profile {
    /// 2.1.
    V2_1,
    /// 3.0.
    V3_0,
    /// 3.1.
    V3_1,
    /// 4.0.
    V4_0,
    /// 4.1.5: like 4.0, except for the index format V1, the sort key's clause, and escapes in a column's new comment.
    V4_1,
    /// 4.0 in decoupled mode, where merge-on-write tables reject two-phase commit.
    Cloud,
}

impl Profile {
    /// All profiles.
    pub const ALL: [Self; 6] = [Self::V2_1, Self::V3_0, Self::V3_1, Self::V4_0, Self::V4_1, Self::Cloud];

    /// The names that [`parse`](Self::parse) accepts, formatted for error messages.
    pub const NAMES: &str = "2.1, 3.0, 3.1, 4.0, 4.1 or cloud";

    /// The profile of that name.
    pub fn parse(name: &str) -> Result<Self, String> {
        Ok(match name {
            "2.1" => Self::V2_1,
            "3" | "3.0" => Self::V3_0,
            "3.1" => Self::V3_1,
            "4" | "4.0" => Self::V4_0,
            "4.1" => Self::V4_1,
            "cloud" => Self::Cloud,
            _ => return Err(format!("unknown Doris version `{name}`; use {}", Self::NAMES)),
        })
    }

    /// The default profile: the one in `MILLSTREAM_DORIS_LIKE`, or 4.0.
    pub fn from_env() -> Self {
        match std::env::var("MILLSTREAM_DORIS_LIKE") {
            Ok(name) if !name.is_empty() => match Self::parse(&name) {
                Ok(profile) => profile,
                Err(e) => panic!("MILLSTREAM_DORIS_LIKE: {e}"),
            },
            _ => Self::V4_0,
        }
    }

    /// The Doris release line that this profile simulates.
    pub fn release(self) -> Release {
        match self {
            Self::V2_1 => Release::V2_1,
            Self::V3_0 => Release::V3_0,
            Self::V3_1 => Release::V3_1,
            Self::V4_0 | Self::V4_1 | Self::Cloud => Release::V4_0,
        }
    }
}

/// How a cluster is set up.
#[derive(Clone, Debug)]
pub struct SimOptions {
    /// The test account. If it is not `root`, it is an ordinary user, and `root` has no password.
    pub user: String,
    /// The password of the test account.
    pub password: String,
    /// The databases in which the account may read, load, create, alter and drop. Empty means all.
    pub databases: Vec<String>,
    /// The address ports are opened on.
    pub host: String,
    /// The FE's HTTP port. For all ports, 0 picks a free one.
    pub fe_port: u16,
    /// The role of the FE at `fe_port`. If it is not the master, a master FE listens on another port.
    pub fe_role: Role,
    /// The SQL port.
    pub sql_port: u16,
    /// The BEs' HTTP ports, one per BE.
    pub be_ports: Vec<u16>,
    /// Whether the BEs share a host.
    pub be_hosts: BeHosts,
    /// The PEM files of a certificate and its key. If set, the SQL port offers TLS (`enable_ssl`).
    pub sql_tls: Option<(PathBuf, PathBuf)>,
    /// The simulated release.
    pub release: Release,
    /// Imitates a rolling upgrade to 4.0: the BEs with the tables print floating-point numbers as that release does.
    pub has_upgraded_backends: bool,
    /// Whether storage and compute are separated.
    pub cloud: bool,
    /// `lower_case_table_names`.
    pub table_case: TableCase,
    /// The version that `@@version_comment` and SHOW BACKENDS report.
    pub version: String,
    /// Counts the rows of Stream Loads instead of storing them.
    pub counting: bool,
    /// Stores non-key values over 64 bytes as their length and CRC-32 ([`sum`](super::sum)), to save memory in large
    /// tests.
    pub sums: bool,
    /// Transaction limits.
    pub limits: Limits,
    /// The time since 1970 at which the cluster's clock starts; by default the real time.
    pub start_time: Option<Duration>,
    /// How long a one-phase load waits to become visible before it answers `Publish Timeout`.
    pub publish_wait: Duration,
    /// How long a committed load takes to become visible.
    pub publish_delay: Duration,
    /// The `group_commit_interval_ms` of tables that do not set it.
    pub group_commit_interval_ms: u64,
    /// Whether the BE rolls a load back at once when its client is gone, or leaves it PREPARE.
    pub rollback_on_client_gone: bool,
}

impl Default for SimOptions {
    /// The defaults of the Doris release in `MILLSTREAM_DORIS_LIKE`, or of 4.0.
    fn default() -> Self {
        Self::profile(Profile::from_env())
    }
}

impl SimOptions {
    /// Whether the cluster is 2.1.0, from which the recordings come. The changes up to 2.1.10 follow its source code.
    pub(crate) fn is_2_1_0(&self) -> bool {
        self.version == "doris-2.1.0"
    }

    pub(crate) fn is_4_1(&self) -> bool {
        self.version.starts_with("doris-4.1.")
    }

    pub(crate) fn default_group_interval_ms(&self) -> i64 {
        crate::clock::millis(Duration::from_millis(self.group_commit_interval_ms))
    }

    /// The default options for a Doris release and deployment mode.
    pub fn profile(profile: Profile) -> Self {
        let release = profile.release();
        let cloud = profile == Profile::Cloud;
        let (running, publishing) = if release < Release::V4_0 { (1000, usize::MAX) } else { (10_000, 500) };
        let txns_before = if release < Release::V3_1 { 1 } else { 1001 };
        let mut limits = Limits { txns_before, running, publishing, ..Limits::default() };
        limits.counts_partitions_first = release <= Release::V3_0;
        if cloud {
            // The meta-service expires labels only by age, and limits the aborts per label.
            limits = Limits {
                keep_ms: 3 * 86_400_000,
                keep_count: usize::MAX,
                aborts_per_label: 100,
                publishing: usize::MAX,
                ..limits
            };
        }
        Self {
            user: "ms".into(),
            password: "sim:@%/é pass".into(),
            databases: Vec::new(),
            host: "127.0.0.1".into(),
            fe_port: 0,
            fe_role: Role::Master,
            sql_port: 0,
            be_ports: vec![0],
            be_hosts: BeHosts::Shared,
            sql_tls: None,
            release,
            cloud,
            table_case: TableCase::Sensitive,
            version: match release {
                Release::V2_1 => "doris-2.1.10",
                Release::V3_0 => "doris-3.0.3",
                Release::V3_1 => "doris-3.1.0",
                Release::V4_0 if profile == Profile::V4_1 => "doris-4.1.5",
                Release::V4_0 => "doris-4.0.1",
            }
            .into(),
            has_upgraded_backends: false,
            counting: false,
            sums: false,
            start_time: None,
            limits,
            // Doris waits for a publish for half of the BE's commit timeout.
            publish_wait: Duration::from_secs(if release < Release::V4_0 { 30 } else { 90 }),
            publish_delay: Duration::ZERO,
            group_commit_interval_ms: 10_000,
            rollback_on_client_gone: true,
        }
    }
}
