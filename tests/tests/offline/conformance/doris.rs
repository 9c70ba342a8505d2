//! The thirty checks of a Stream Load client (`tests/servers/sinks/conformance`).

use crate::conformance::lines::Reason;

/// One check.
pub(crate) struct Check {
    /// T1 to T30.
    pub(crate) id: &'static str,
    /// What must hold.
    pub(crate) requirement: &'static str,
    /// Whether the check runs against a real cluster (`MILLSTREAM_DORIS_FE`).
    pub(crate) real: &'static str,
}

/// The check is skipped on a real cluster, because it needs the simulator's fault injection, clock or request log.
const SIM: &str = "skipped";
/// No cluster is needed.
const PURE: &str = "needs no cluster";
/// The whole check also runs on a real cluster.
const ALL: &str = "runs";

/// Checks that are not done.
pub(crate) const NOT_DONE: &[Reason] = &[];

/// The checks.
#[rustfmt::skip]
pub(crate) const CHECKS: &[Check] = &[
    Check { id: "T1", requirement: "the client probes FE and BE ports, skips dead BEs and retries with backoff; it reports a port that does not speak HTTP", real: "runs, except for dead BEs" },
    Check { id: "T2", requirement: "a load has two steps: no byte of the body is sent to the FE, however slow it is; credentials in the redirect are never logged", real: SIM },
    Check { id: "T3", requirement: "a request has exactly one framing header; no load is empty; oversized batches are split", real: SIM },
    Check { id: "T4", requirement: "the request to the BE also has every header, with booleans in lower case", real: SIM },
    Check { id: "T5", requirement: "any password works across the redirect; redirect loops end; redirects from HTTPS to HTTP or to an unlisted host are rejected unless allowed", real: SIM },
    Check { id: "T6", requirement: "labels match Doris's format and are deterministic; different loads never share a label", real: PURE },
    Check { id: "T7", requirement: "if a label is already in use, RUNNING, PRECOMMITTED and FINISHED are each handled correctly; TxnId -1 is never used", real: SIM },
    Check { id: "T8", requirement: "after a lost or wrong reply in any state, with or without two-phase commit, rows are loaded once; retries use the same label and bytes", real: SIM },
    Check { id: "T9", requirement: "Publish Timeout counts as success and the load is not repeated; the wait for visibility is bounded", real: SIM },
    Check { id: "T10", requirement: "a response that is not a valid Doris reply never counts as success", real: SIM },
    Check { id: "T11", requirement: "duplicate and unknown JSON fields are tolerated; the three error text formats are treated alike", real: SIM },
    Check { id: "T12", requirement: "after a crash, the loads in the checkpoint are committed and no other load stays PRECOMMITTED", real: SIM },
    Check { id: "T13", requirement: "a shutdown does not abort a load that is being committed", real: SIM },
    Check { id: "T14", requirement: "if a table is dropped between pre-commit and commit, the abort works, the error is clear, and retries end", real: SIM },
    Check { id: "T15", requirement: "if Doris has forgotten a transaction, its outcome is determined from the data; startup warns if the cluster keeps labels too briefly", real: SIM },
    Check { id: "T16", requirement: "a load stuck in PREPARE, a BE restart or a late begin leads to a timeout, an abort and a retry of the same load, without duplicates", real: SIM },
    Check { id: "T17", requirement: "quota, NOT_MASTER, quorum, 429 and 503 errors are counted and retried with backoff and jitter; no row is lost", real: SIM },
    Check { id: "T18", requirement: "error -235 lengthens the table's flush interval and -238 splits the batch; both recover automatically", real: SIM },
    Check { id: "T19", requirement: "group_commit: off_mode is always sent; a reply that reports GroupCommit is an error", real: SIM },
    Check { id: "T20", requirement: "a filtered row or a wrong row count aborts a two-phase load and fails a one-phase load; the error quotes the first lines of the error page", real: SIM },
    Check { id: "T21", requirement: "every value is read back as it was written", real: SIM },
    Check { id: "T22", requirement: "the last change of a key wins in any order of loads; a sequence number is never used for two different rows", real: ALL },
    Check { id: "T23", requirement: "dates that Doris cannot store are handled as configured", real: ALL },
    Check { id: "T24", requirement: "VARCHAR has four bytes per character; text keys and text over 1 MiB are handled", real: ALL },
    Check { id: "T25", requirement: "the client never hangs, at whatever point the server dies", real: SIM },
    Check { id: "T26", requirement: "light and heavy schema changes are polled until they finish, and no transaction stays PRECOMMITTED meanwhile", real: SIM },
    Check { id: "T27", requirement: "an old PRECOMMITTED transaction causes a warning, and is aborted before it expires", real: SIM },
    Check { id: "T28", requirement: "a label is aborted fewer than 100 times; then a new label is used", real: SIM },
    Check { id: "T29", requirement: "in compute-storage decoupled mode, merge-on-write tables do not support two-phase commit: this is reported once, with the fix, and one-phase loads give the same rows", real: SIM },
    Check { id: "T30", requirement: "the SQL port is used with native password authentication and supported commands only; labelled transactions work, also if a commit becomes visible later", real: SIM },
];
