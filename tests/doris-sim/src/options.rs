//! How a cluster is set up, and what its version makes of it.

use super::table_case::TableCase;
use super::txn::Limits;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// How texts of the front end look (doris.md 5, F20).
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

/// A release line. What front ends of them answer differently is told apart by this alone.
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
    /// It has the transactions.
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

/// What a cluster can be like.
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
    /// 4.0 with storage and compute separated: merge-on-write tables take no two phases.
    Cloud,
}

impl Profile {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::V2_1, Self::V3_0, Self::V3_1, Self::V4_0, Self::Cloud];

    /// The names [`parse`](Self::parse) knows, as a message lists them.
    pub const NAMES: &str = "2.1, 3.0, 3.1, 4.0 or cloud";

    /// The profile of that name.
    pub fn parse(name: &str) -> Result<Self, String> {
        Ok(match name {
            "2.1" => Self::V2_1,
            "3" | "3.0" => Self::V3_0,
            "3.1" => Self::V3_1,
            "4" | "4.0" => Self::V4_0,
            "cloud" => Self::Cloud,
            _ => return Err(format!("unknown Doris version `{name}`; use {}", Self::NAMES)),
        })
    }

    /// The one that `MILLSTREAM_DORIS_LIKE` names, for all tests that choose none; without it 4.0.
    pub fn from_env() -> Self {
        match std::env::var("MILLSTREAM_DORIS_LIKE") {
            Ok(name) if !name.is_empty() => match Self::parse(&name) {
                Ok(profile) => profile,
                Err(e) => panic!("MILLSTREAM_DORIS_LIKE: {e}"),
            },
            _ => Self::V4_0,
        }
    }

    /// Its release line.
    pub fn release(self) -> Release {
        match self {
            Self::V2_1 => Release::V2_1,
            Self::V3_0 => Release::V3_0,
            Self::V3_1 => Release::V3_1,
            Self::V4_0 | Self::Cloud => Release::V4_0,
        }
    }
}

/// How a cluster is set up.
#[derive(Clone, Debug)]
pub struct SimOptions {
    /// The account that tests log in with: an ordinary one, unless it is `root`, which else has no password.
    pub user: String,
    /// Its password.
    pub password: String,
    /// Databases in which it may read, load, create, alter and drop, and no more; empty: in all.
    pub databases: Vec<String>,
    /// The address ports are opened on.
    pub host: String,
    /// The front end's HTTP port; 0 takes a free one, as for the others.
    pub fe_port: u16,
    /// The role of that front end. If it is not the master, the master gets a port of its own.
    pub fe_role: Role,
    /// The SQL port.
    pub sql_port: u16,
    /// The back ends' HTTP ports, one per back end.
    pub be_ports: Vec<u16>,
    /// Whether the BEs share a host.
    pub be_hosts: BeHosts,
    /// The SQL port offers TLS (`enable_ssl`), with a certificate and its key in these PEM files.
    pub sql_tls: Option<(PathBuf, PathBuf)>,
    /// The release line whose front end and back ends these are.
    pub release: Release,
    /// Whether storage and compute are separated.
    pub cloud: bool,
    /// `lower_case_table_names`.
    pub table_case: TableCase,
    /// The version that `@@version_comment` and SHOW BACKENDS tell.
    pub version: String,
    /// Loads are counted by line and not kept.
    pub counting: bool,
    /// Texts over 64 bytes outside of keys are kept as their length and CRC-32 alone ([`sum`](super::sum)), for tests of
    /// more bytes than a test can hold.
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
    /// Whether the back end rolls a load back at once when its client is gone, or leaves it PREPARE.
    pub rollback_on_client_gone: bool,
}

impl Default for SimOptions {
    /// Like the version that `MILLSTREAM_DORIS_LIKE` names, or 4.0.
    fn default() -> Self {
        Self::profile(Profile::from_env())
    }
}

impl SimOptions {
    pub(crate) fn default_group_interval_ms(&self) -> i64 {
        crate::clock::millis(Duration::from_millis(self.group_commit_interval_ms))
    }

    /// The defaults of a version.
    pub fn profile(profile: Profile) -> Self {
        let release = profile.release();
        let cloud = profile == Profile::Cloud;
        let (running, publishing) = if release < Release::V4_0 { (1000, usize::MAX) } else { (10_000, 500) };
        let txns_before = if release < Release::V3_1 { 1 } else { 1001 };
        let mut limits = Limits { txns_before, running, publishing, ..Limits::default() };
        limits.counts_partitions_first = release <= Release::V3_0;
        if cloud {
            // The meta-service keeps labels by time alone, and counts the aborts of each.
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
                Release::V2_1 => "doris-2.1.0",
                Release::V3_0 => "doris-3.0.3",
                Release::V3_1 => "doris-3.1.0",
                Release::V4_0 => "doris-4.0.1",
            }
            .into(),
            counting: false,
            sums: false,
            start_time: None,
            limits,
            // Half of what a back end gives a commit.
            publish_wait: Duration::from_secs(if release < Release::V4_0 { 30 } else { 90 }),
            publish_delay: Duration::ZERO,
            group_commit_interval_ms: 10_000,
            rollback_on_client_gone: true,
        }
    }
}
