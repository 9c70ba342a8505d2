//! Fault injection. A [`Knob`] enables a fault a number of times or until cleared, optionally only for matching tables
//! or labels.

use super::options::Dialect;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The table in which millstream records which pipeline owns each target.
///
/// Injected faults are meant for data loads, so they affect this table only if `Knob::table` names it.
pub(crate) const CLAIMS: &str = "ms_claims";

/// The table and the label prefix of the requests with which millstream tests the path to the BEs.
///
/// Only lasting faults of that path affect them, so they do not use up a fault that is meant for a load.
const PROBE: &str = "ms_probe";

/// The operation that a fault applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    /// A Stream Load.
    Load,
    /// The commit request of a two-phase load.
    Commit,
    /// The abort request of a two-phase load.
    Abort,
}

/// The state after which a reply is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
#[allow(missing_docs)]
pub enum LostAt {
    Prepare,
    PreCommitted,
    Committed,
    Visible,
    Aborted,
}

/// The server at which a fault occurs: the FE or a BE.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum Side {
    Fe,
    #[default]
    Be,
}

/// A malformed response body, for [`Fault::Garbage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Garbage {
    /// An HTML page, as a proxy would send.
    Html,
    /// An empty body.
    Empty,
    /// The first half of the reply.
    Truncated,
    /// The reply without its `Status`.
    NoStatus,
}

/// A part of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    /// An SQL statement.
    Statement,
    /// A header at a BE, written as `name: value`.
    Header,
    /// The body of a load.
    Body,
}

const fn load() -> Op {
    Op::Load
}

/// A fault that a test can inject. In JSON, the field `knob` selects the variant by its serde name, such as `F8`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "knob")]
pub enum Fault {
    /// The cluster silently replaces a substring of a request.
    #[serde(rename = "misread")]
    Misread {
        /// The part of the request to search.
        part: Part,
        /// What the client sends.
        from: String,
        /// What the cluster reads.
        to: String,
    },
    /// A proxy removes request headers.
    #[serde(rename = "drop_headers")]
    DropHeaders {
        /// The server behind the proxy.
        at: Side,
        /// Headers whose lower-case names contain this text are removed.
        containing: String,
    },
    /// The FE lists its BEs with addresses that refuse connections. Its redirects still work.
    #[serde(rename = "private_backends")]
    PrivateBackends,
    /// The compute group is suspended: the FE knows no live BE until `USE @group` or a scan of a table ends this fault.
    #[serde(rename = "suspended")]
    Suspended,
    /// Decoupled mode of Doris 3.0.2: `ExistingJobStatus` is empty, and there is no `SHOW TRANSACTION`.
    #[serde(rename = "no_job_status")]
    NoJobStatus,
    /// The lookup of an unused label fails, as after the meta service has died while it began a transaction.
    #[serde(rename = "half_written_label")]
    HalfWrittenLabel,
    /// The FE cannot look up the labels of the databases whose name contains `Knob::table`.
    #[serde(rename = "label_lookup_fails")]
    LabelLookupFails,
    /// A Stream Load stays in PREPARE after its body has arrived, for the sum of these delays.
    #[serde(rename = "load_cost")]
    LoadCost {
        /// Milliseconds per load.
        #[serde(default)]
        load_ms: u64,
        /// Milliseconds per tablet of the partitions that the load writes. Replicas are not counted.
        #[serde(default)]
        tablet_ms: u64,
        /// Milliseconds per MiB of the uncompressed body.
        #[serde(default)]
        mib_ms: u64,
    },
    /// The rows of Stream Loads are counted but not stored, so keys are not deduplicated. Ignores `Knob::times`.
    #[serde(rename = "discard_rows")]
    DiscardRows,
    /// A flexible partial update succeeds, but resets absent columns to their defaults or NULL.
    #[serde(rename = "flexible_resets_columns")]
    FlexibleResetsColumns,
    /// `DESC … ALL` lists a rollup for the tables whose name, without the database, matches. Its only other effect
    /// is that their heavy column changes fail on Doris 2.1.
    #[serde(rename = "listed_rollup")]
    ListedRollup,
    /// On Doris 4.0, matching tables check MODIFY and DROP COLUMN against a synchronous materialized view, whose
    /// query names its table without a database.
    #[serde(rename = "sync_view")]
    SyncView {
        /// The column that the view uses.
        column: String,
    },
    /// `SHOW ROW POLICY` lists a policy. It has no other effect.
    #[serde(rename = "listed_row_policy")]
    ListedRowPolicy {
        /// The database and the table.
        on: (String, String),
    },
    /// A statement is answered with OK and has no effect.
    #[serde(rename = "ignore_statement")]
    IgnoreStatement {
        /// Only statements that contain this text are ignored.
        containing: String,
    },
    /// The FE delays its 307 redirect.
    #[serde(rename = "F1")]
    SlowRedirect {
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// Changes the URL in the `Location` header of the FE's redirect.
    #[serde(rename = "F2")]
    RedirectForm {
        /// Replaces `user:password`; must be URL-encoded. If empty, the URL has no userinfo.
        #[serde(default)]
        userinfo: Option<String>,
        /// Whether a `?` ends the URL.
        #[serde(default)]
        trailing_question: bool,
        /// Replaces the BE's `host:port`.
        #[serde(default)]
        host: Option<String>,
    },
    /// The server redirects a load to itself. Without `Knob::times`, this is a redirect loop.
    #[serde(rename = "F3")]
    RedirectAgain {
        /// The server that redirects.
        at: Side,
    },
    /// The FE redirects to a BE that refuses connections. While the fault is active, the FE also lists that BE as
    /// alive.
    #[serde(rename = "F4")]
    DeadBackend,
    /// The FE rejects a load with HTTP status 200 and a JSON error (Doris' `RestBaseResult`).
    #[serde(rename = "F5")]
    FrontendRefuses {
        /// The error message.
        text: String,
    },
    /// The FE rejects a load with HTTP status 200 and a JSON body that says `Unauthorized`, code 401.
    #[serde(rename = "F6")]
    FrontendUnauthorized,
    /// The BE drops the connection once this many bytes of a load's body have arrived.
    #[serde(rename = "F7")]
    Cut {
        /// The number of body bytes. With 0, the connection drops right after the headers are processed.
        at: u64,
    },
    /// The reply is lost after the transaction reaches a state. At PREPARE, a load's body is not read. At PRECOMMITTED,
    /// a commit is not executed.
    #[serde(rename = "F8")]
    ReplyLost {
        /// The operation.
        op: Op,
        /// The transaction state after which the reply is lost.
        state: LostAt,
    },
    /// The operation is executed, but its reply is delayed.
    #[serde(rename = "F9")]
    SlowReply {
        /// The operation.
        op: Op,
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// The load fails while the client is still sending the body: the BE replies early, then resets the connection.
    #[serde(rename = "F10")]
    EarlyReply {
        /// Bytes of the body that were read.
        at: u64,
        /// Milliseconds between the reply and the reset.
        #[serde(default)]
        ms: u64,
    },
    /// A load stays in PREPARE for `ms` after its body has arrived, even if the client disconnects.
    #[serde(rename = "F11")]
    HoldRunning {
        /// Milliseconds of the simulator's clock.
        ms: u64,
        /// Whether the client's connection ends at once.
        #[serde(default)]
        cut: bool,
    },
    /// Delays the moment at which committed loads become visible.
    #[serde(rename = "F12")]
    PublishDelay {
        /// The delay in milliseconds. With `None`, loads stay invisible until `DorisSim::release_publish` is called.
        ms: Option<u64>,
    },
    /// The BE fails to write a tablet, with a Doris error such as -235 (too many versions) or -238 (too many segments).
    #[serde(rename = "F13")]
    TabletError {
        /// The error code.
        err: i32,
        /// Only loads with more rows than this.
        #[serde(default)]
        above_rows: u64,
    },
    /// The quota of running transactions or of data is exhausted.
    #[serde(rename = "F14")]
    Quota {
        /// Whether it is the data quota.
        #[serde(default)]
        data: bool,
    },
    /// The operation fails with the error that the FE is not the master.
    #[serde(rename = "F15")]
    NotMaster {
        /// The operation that fails.
        #[serde(default = "load")]
        op: Op,
        /// A different transient error to report, such as a lock timeout or a missing quorum.
        #[serde(default)]
        text: Option<String>,
    },
    /// The FE restarts once a transaction reaches the given state, before the reply is sent.
    #[serde(rename = "F16")]
    RestartFrontend {
        /// The transaction state that triggers the restart.
        after: LostAt,
    },
    /// The BE restarts once a transaction reaches the given state, before the reply is sent.
    #[serde(rename = "F17")]
    RestartBackend {
        /// The transaction state that triggers the restart.
        after: LostAt,
    },
    /// Finished transactions and their labels are purged when a transaction reaches a state, before the reply.
    #[serde(rename = "F18")]
    Purge {
        /// The transaction state that triggers the purge.
        after: LostAt,
    },
    /// The reply has the format of a stream load record: one line, extra fields, and `Comment` twice.
    #[serde(rename = "F19")]
    RecordReply,
    /// Changes the prefix of FE error messages.
    #[serde(rename = "F20")]
    Dialect {
        /// The prefix style.
        dialect: Dialect,
    },
    /// The reply has status 200 and a malformed body. A BE executes the operation first; an FE does not.
    #[serde(rename = "F21")]
    Garbage {
        /// The kind of malformed body.
        body: Garbage,
        /// The server that replies.
        #[serde(default)]
        at: Side,
        /// The operation.
        #[serde(default = "load")]
        op: Op,
    },
    /// A proxy in front of the server answers.
    #[serde(rename = "F22")]
    Proxy {
        /// 400, 401, 403, 404, 429, 500 or 503.
        status: u16,
        /// The server behind the proxy.
        #[serde(default)]
        at: Side,
        /// Whether the proxy forwards the request first, so that only the reply is replaced.
        #[serde(default)]
        after: bool,
        /// The operation.
        #[serde(default = "load")]
        op: Op,
    },
    /// Changes the HTTP framing of replies.
    #[serde(rename = "F23")]
    Framing {
        /// Whether replies use chunked encoding instead of `Content-Length`.
        #[serde(default)]
        chunked: bool,
        /// Whether the connection closes after the reply, without a `Connection: close` header.
        #[serde(default)]
        close: bool,
    },
    /// This many leading rows of a load count as filtered.
    #[serde(rename = "F24")]
    FilterRows {
        /// The number of rows to filter.
        rows: u64,
    },
    /// Decoupled mode, in which merge-on-write tables reject two-phase commit. Ignores `Knob::times`.
    #[serde(rename = "F25")]
    Cloud,
    /// A heavy schema change takes this long once it no longer waits for transactions. Ignores `Knob::times`.
    #[serde(rename = "F26")]
    HeavyJob {
        /// Milliseconds.
        ms: u64,
    },
    /// The BE reads a load's body slowly.
    #[serde(rename = "F28")]
    SlowReader {
        /// Bytes read between pauses.
        bytes: u64,
        /// The length of each pause.
        ms: u64,
    },
    /// `get_load_state` is redirected to the master FE.
    #[serde(rename = "F29")]
    StateRedirect,
    /// The BE buffers the whole request, and begins its transaction late.
    #[serde(rename = "F30")]
    LateBegin {
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// The FE executes the operation, but the BE replies with the status `Fail`.
    #[serde(rename = "F31")]
    FalseFail {
        /// The operation.
        op: Op,
    },
    /// A TRUNCATE runs after a delay, even if its connection has closed.
    #[serde(rename = "F32")]
    TruncateLate {
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// The SQL port acts as a lagging follower: a table stays as it was first read, until SYNC. Ignores `Knob::times`.
    #[serde(rename = "F33")]
    FollowerBehind,
    /// Delays a SELECT whose text contains `Knob::table` and `Knob::label`.
    #[serde(rename = "F34")]
    SlowSelect {
        /// Milliseconds before the query takes its snapshot.
        #[serde(default)]
        before_ms: u64,
        /// Milliseconds between the snapshot and the reply.
        #[serde(default)]
        after_ms: u64,
    },
    /// Delays a DELETE between reading its rows and publishing. Applies to statements whose text contains
    /// `Knob::table`.
    #[serde(rename = "slow_delete")]
    SlowDelete {
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// A follower or observer cannot reach the master, and quotes the URL that it tried, credentials included.
    #[serde(rename = "master_down")]
    MasterDown,
    /// The BE reads a load's body, then fails it with this message.
    #[serde(rename = "load_fails")]
    LoadFails {
        /// `Message` of the reply.
        message: String,
    },
    /// The workload group has no free slot and no queue, so statements that scan a table fail.
    ///
    /// Scans of `information_schema` are exempt. `Knob::table` is matched against the scanned `db.table`, which may be
    /// `ms_claims`.
    #[serde(rename = "query_queue_full")]
    QueryQueueFull,
    /// The FE caches versions: a table stays as it was first read, even after SYNC. Only sessions that have set
    /// `cloud_partition_version_cache_ttl_ms = 0` read fresh rows. Ignores `Knob::times`.
    #[serde(rename = "stale_version_cache")]
    StaleVersionCache,
    /// After `skip` statements on the SQL port, the next `Knob::times` statements fail with error 1105. Only statements
    /// whose text contains `Knob::table` count.
    #[serde(rename = "nth_statement_fails")]
    NthStatementFails {
        /// How many statements pass first.
        skip: u32,
        /// The text of the error.
        message: String,
        /// Whether the statement takes effect before it fails.
        applied: bool,
    },
    /// Delays `SHOW PARTITIONS`, which in decoupled mode asks the meta service about each partition. Applies to
    /// statements whose text contains `Knob::table`.
    #[serde(rename = "slow_partitions")]
    SlowPartitions {
        /// Milliseconds of the simulator's clock.
        ms: u64,
    },
    /// A statement whose text contains `Knob::table` fails with the given message.
    #[serde(rename = "statement_fails")]
    StatementFails {
        /// The text of the error.
        message: String,
    },
}

/// A fault injection rule: the fault, the tables and labels that it affects, and how long it stays active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Knob {
    /// The fault to inject.
    #[serde(flatten)]
    pub fault: Fault,
    /// Only for tables whose `db.table` contains this.
    #[serde(default)]
    pub table: Option<String>,
    /// Only for labels that contain this.
    #[serde(default)]
    pub label: Option<String>,
    /// How many times the fault fires; `None` means until it is cleared.
    #[serde(default)]
    pub times: Option<u32>,
    /// How long the fault stays active, in milliseconds of the simulator's clock. `None` means no time limit.
    #[serde(default)]
    pub for_ms: Option<u64>,
}

impl Knob {
    fn affects_probes(&self) -> bool {
        self.times.is_none()
            && matches!(
                self.fault,
                Fault::Proxy { .. }
                    | Fault::DropHeaders { .. }
                    | Fault::Misread { .. }
                    | Fault::RedirectForm { .. }
                    | Fault::RedirectAgain { .. }
                    | Fault::DeadBackend
                    | Fault::FrontendRefuses { .. }
            )
    }

    /// A fault that happens once.
    pub fn once(fault: Fault) -> Self {
        Self { fault, table: None, label: None, times: Some(1), for_ms: None }
    }

    /// A fault that happens until it is cleared.
    pub fn always(fault: Fault) -> Self {
        Self { fault, table: None, label: None, times: None, for_ms: None }
    }

    /// Only for tables whose `db.table` contains `text`.
    #[must_use]
    pub fn table(mut self, text: &str) -> Self {
        self.table = Some(text.to_owned());
        self
    }

    /// Only for labels that contain `text`.
    #[must_use]
    pub fn label(mut self, text: &str) -> Self {
        self.label = Some(text.to_owned());
        self
    }

    /// Limits the fault to a duration on the simulator's clock.
    #[must_use]
    pub fn lasting(mut self, time: Duration) -> Self {
        self.for_ms = u64::try_from(time.as_millis()).ok();
        self
    }

    /// Limits the fault to `n` uses.
    #[must_use]
    pub fn times(mut self, n: u32) -> Self {
        self.times = Some(n);
        self
    }
}

/// The active fault injection rules.
#[derive(Debug, Default)]
pub(crate) struct Knobs {
    /// Each rule with its expiry time.
    set: Vec<(Knob, Option<i64>)>,
    /// How many times any fault has fired.
    pub(crate) fired: u64,
}

impl Knobs {
    pub(crate) fn add(&mut self, knob: Knob, now: i64) {
        if knob.times != Some(0) {
            let ends = knob.for_ms.map(|ms| now.saturating_add(i64::try_from(ms).unwrap_or(i64::MAX)));
            self.set.push((knob, ends));
        }
    }

    pub(crate) fn clear(&mut self) {
        self.set.clear();
    }

    pub(crate) fn remove(&mut self, fits: impl Fn(&Fault) -> bool) {
        self.set.retain(|(knob, _)| !fits(&knob.fault));
    }

    pub(crate) fn list(&self) -> impl Iterator<Item = &Knob> {
        self.set.iter().map(|(knob, _)| knob)
    }

    fn find<T>(
        &mut self,
        table: &str,
        label: &str,
        now: i64,
        pick: impl Fn(&Fault) -> Option<T>,
    ) -> Option<(usize, T)> {
        let fits = |want: &Option<String>, have: &str| want.as_ref().is_none_or(|w| have.contains(w.as_str()));
        let is_claims = table.split_once('.').is_some_and(|(_, table)| table == CLAIMS);
        let is_probe = table.ends_with(PROBE) || label.starts_with(PROBE);
        let is_meant = |knob: &Knob| {
            !is_claims
                || matches!(
                    knob.fault,
                    Fault::FollowerBehind
                        | Fault::StaleVersionCache
                        | Fault::QueryQueueFull
                        | Fault::NthStatementFails { .. }
                )
                || knob.table.as_ref().is_some_and(|name| name.contains(CLAIMS))
        };
        self.set.retain(|(_, ends)| ends.is_none_or(|at| now < at));
        self.set.iter().enumerate().find_map(|(i, (k, _))| {
            if is_meant(k) && (!is_probe || k.affects_probes()) && fits(&k.table, table) && fits(&k.label, label) {
                pick(&k.fault).map(|t| (i, t))
            } else {
                None
            }
        })
    }

    /// Finds the first matching fault and fires it, which counts against its `times` limit.
    pub(crate) fn take<T>(
        &mut self,
        table: &str,
        label: &str,
        now: i64,
        pick: impl Fn(&Fault) -> Option<T>,
    ) -> Option<T> {
        let (i, found) = self.find(table, label, now, pick)?;
        self.fired += 1;
        if let Some(n) = &mut self.set[i].0.times {
            *n -= 1;
            if *n == 0 {
                self.set.remove(i);
            }
        }
        Some(found)
    }

    /// Counts a statement for [`Fault::NthStatementFails`]. Returns its `message` and `applied` if this one fails.
    pub(crate) fn count_statement(&mut self, text: &str, now: i64) -> Option<(String, bool)> {
        let failure = self.take(text, "", now, |fault| match fault {
            Fault::NthStatementFails { skip: 0, message, applied } => Some((message.clone(), *applied)),
            _ => None,
        });
        for (knob, _) in &mut self.set {
            if let Fault::NthStatementFails { skip, .. } = &mut knob.fault
                && knob.table.as_ref().is_none_or(|part| text.contains(part))
            {
                *skip = skip.saturating_sub(1);
            }
        }
        failure
    }

    /// Finds the first matching fault, without counting against its `times` limit.
    pub(crate) fn standing<T>(&mut self, table: &str, now: i64, pick: impl Fn(&Fault) -> Option<T>) -> Option<T> {
        self.find(table, "", now, pick).map(|(_, found)| found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn knobs_respect_scope_count_and_expiry() {
        let mut knobs = Knobs::default();
        knobs.add(Knob::once(Fault::Cut { at: 5 }).table("db.t").label("x").times(2), 0);
        let cut = |f: &Fault| if let Fault::Cut { at } = f { Some(*at) } else { None };
        assert_eq!(knobs.take("db.u", "x1", 0, cut), None);
        assert_eq!(knobs.take("db.t2", "y", 0, cut), None);
        assert_eq!(knobs.take("db.t2", "x1", 0, cut), Some(5));
        assert_eq!(knobs.take("db.t", "ax", 0, cut), Some(5));
        assert_eq!(knobs.take("db.t", "x", 0, cut), None);
        assert_eq!(knobs.fired, 2);
        knobs.add(Knob::always(Fault::Cut { at: 7 }).lasting(Duration::from_millis(10)), 5);
        assert_eq!(knobs.take("db.t", "x", 14, cut), Some(7));
        assert_eq!(knobs.standing("db.t", 14, cut), Some(7));
        assert_eq!(knobs.take("db.t", "x", 15, cut), None);
    }

    #[test]
    fn knobs_parse_from_json() {
        let knob: Knob =
            serde_json::from_str(r#"{"knob":"F8","op":"load","state":"PRECOMMITTED","label":"ms1","times":1}"#)
                .unwrap();
        let want = Fault::ReplyLost { op: Op::Load, state: LostAt::PreCommitted };
        assert_eq!(knob, Knob::once(want).label("ms1"));
        assert!(serde_json::from_str::<Knob>(r#"{"knob":"F99"}"#).is_err());
        let knob: Knob = serde_json::from_str(r#"{"knob":"F22","status":503}"#).unwrap();
        assert_eq!(knob.fault, Fault::Proxy { status: 503, at: Side::Be, after: false, op: Op::Load });
    }
}
