//! Decides whether a statement that failed on the SQL port is sent again.
//!
//! Nearly all of Doris' errors have the code 1105, so they are classified by their text. Only a recognized rejection is
//! permanent. Wrongly retrying a permanent error only delays a table, which `status` shows. Wrongly treating a
//! temporary error as permanent costs a new snapshot of the table.

use crate::words::OwnWords;

/// The meaning of a statement's error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SqlFailure {
    /// A connection failed, to the FE or inside the cluster. The statement may still run.
    Interrupted,
    /// The cluster is degraded or overloaded.
    Busy,
    /// The text is not recognized.
    Unknown,
    /// Doris rejects the statement itself, and would do so again.
    Rejected,
}

const INTERRUPTED: &[&str] = &[
    "not master",
    "not_master",
    "rpc",
    "brpc",
    "rpcexception",
    "thrift_rpc_error",
    "forward to master",
    "master client",
    "ttransportexception",
];

const TOO_FEW_BACKENDS: &[&str] = &["number of available backends", "failed to find enough"];

#[rustfmt::skip]
const BUSY: &[&str] = &[
    "lock timeout", "query timeout", "queue timeout", "queue is full", "not ready", "is not normal",
    "no backend available", "no available backend", "scannode backend available", "no queryable replica", "not alive",
    "exceed limit usage", "exceeds quota", "mem_limit_exceeded", "mem_alloc_failed", "workload group",
];

#[rustfmt::skip]
const REJECTED: &[&str] = &[
    // Syntax errors and invalid names.
    "syntax error", "parseexception", "mismatched input", "no viable alternative", "extraneous input", "incorrect … name",
    "name length exceeds", "unknown column", "unknown system variable", "can not found function", "no matching function",
    "can not cast", "cannot cast", "already exists", "is already used", "name conflicts",
    "same column name", "duplicate … column", "duplicated … column", "reduplicated",
    // The FE's limits on the size of an expression.
    "of an expression tree",
    // Unsupported features.
    "not support", "not supported", "doesn't support", "unsupported", "only support", "only supports", "only supported",
    "just support", "not implemented", "forbidden in", "disable to create", "deprecated", "no longer allowed",
    // Rejected schema changes.
    "can not add", "cannot add", "can't add", "can not alter", "can not change", "can not drop", "can not modify",
    "can't modify", "can not set", "column … cannot be dropped", "shorten", "nothing is changed", "user cancelled",
    // Views and rules that users have added.
    "have materialized view", "corresponding materialized-view", "sql block rule",
    // Doris 2.1 cannot change the type of a column in a rollup: it accepts the job, and then cancels it.
    "schema change tasks failed … resolve slot descriptor",
    // Invalid table definitions.
    "key column", "key columns", "as a key", "first column", "distribution column", "distribution desc",
    "distribution info", "partition column", "sequence column", "sequence type", "cluster keys", "auto increment",
    "default value", "must be not nullable", "invalid column", "size must be", "precision", "literal", "out of range",
    "invalid … format", "invalid … index", "index name", "index can only", "bloom filter", "colocate tables", "colocate table",
    "dynamic partition", "must assign", "range partition", "partition expr", "is intersected with",
    // Invalid table properties.
    "property", "properties", "unknown compression", "unknown … storage format", "compaction policy", "compaction_policy",
    "must be … or", "store_row_columnmust", "invalid storage medium", "format error", "retention_count",
    "should between", "min_load_replica_num", "can not be less than",
    // Rejected rows.
    "data_quality_error", "filtered data", "too many filtered rows",
];

/// Whether a message says that something the statement names does not exist. Missing storage, servers and resource
/// groups do not count: an empty result must not be inferred from them.
pub(crate) fn says_missing(message: &str) -> bool {
    const MISSING: &[&str] = &[
        "unknown table",
        "table not found",
        "unknown database",
        "unknown databases",
        "doesn't exist",
        "not exist",
        "not exists",
        "no such",
    ];
    const INTERNAL: &[&str] = &["tablet", "tablet_id", "replica", "rowset", "file", "backend", "group", "cluster"];
    let words = OwnWords::of_text(message);
    words.has_any(MISSING) && !words.has_any(INTERNAL)
}

/// Whether a table or partition was not created because too few BEs can take a replica.
pub(crate) fn lacks_backends(message: &str) -> bool {
    OwnWords::of_text(message).has_any(TOO_FEW_BACKENDS)
}

/// Whether the cluster has too few BEs for the requested replicas, even if all were alive. Doris' message lists the BEs
/// that are registered with the resource tag.
pub(crate) fn can_never_place(message: &str) -> bool {
    let Some((_, details)) = message.split_once("Backends details:") else { return false };
    let Some((listed, wanted)) = details.split_once("replication num: ") else { return false };
    let without_medium =
        if wanted.contains("medium: SSD") { listed.matches(",}, ssd disk count={}").count() } else { 0 };
    let suitable = listed.matches("backendId=").count().saturating_sub(without_medium);
    wanted.split(',').next().and_then(|count| count.parse::<usize>().ok()).is_some_and(|count| count > suitable)
}

/// What to do about an error, if Doris' text does not say it.
pub(crate) fn advice(message: &str) -> Option<&'static str> {
    if can_never_place(message) {
        Some("too few BEs have this resource tag and storage medium; correct replication_allocation or storage_medium")
    } else if lacks_backends(message) {
        Some(
            "start the missing BEs; the FE may avoid a restarted BE for two minutes. If none was down, check the replica \
             count, and that the BEs are on distinct hosts",
        )
    } else {
        message.contains("not in user's resource tag").then_some(
            "let the Doris user read from BEs with this tag: SET PROPERTY FOR 'USER' 'resource_tags.location' = \
             'default, TAG'",
        )
    }
}

impl SqlFailure {
    pub(crate) fn of(message: &str) -> Self {
        let words = OwnWords::of_text(message);
        if words.has_any(BUSY) || words.has_any(TOO_FEW_BACKENDS) {
            Self::Busy
        } else if words.has_any(INTERRUPTED) {
            Self::Interrupted
        } else if words.has_any(REJECTED) || says_missing(message) {
            Self::Rejected
        } else {
            Self::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::SqlFailure::{Busy, Interrupted, Rejected, Unknown};
    use super::*;

    #[test]
    fn only_recognized_rejections_are_permanent() {
        for (text, expected) in [
            ("replication num should be less than the number of available backends. replication num is 3", Busy),
            ("Failed to find enough backend, please check the replication num,replication tag", Busy),
            ("query waiting queue is full, queue capacity=0, waiting num=0", Busy),
            ("Table[t]'s state(SCHEMA_CHANGE) is not NORMAL. Do not allow doing ALTER ops", Busy),
            ("RpcException, msg: send fragments failed. io.grpc.StatusRuntimeException: UNAVAILABLE", Interrupted),
            ("Nereids cost too much time (39s > 30s)", Unknown),
            ("Cannot allocate memory", Unknown),
            ("Exceeded the maximum children of an expression tree (10000).", Rejected),
            ("Exceeded the maximum depth of an expression tree (3000).", Rejected),
            ("tablet 7 does not exist", Unknown),
            ("something failed for table `unsupported`", Unknown),
            ("Unknown properties: {compresion=zstd}", Rejected),
            ("Can not modify partition column[rpc]. index[t]", Rejected),
            ("Column does not exists: rpc_id", Rejected),
            ("store_row_columnmust be `true` or `false`", Rejected),
            ("\\nmismatched input 'FOO' expecting {'BITMAP', 'INVERTED'}(line 6, pos 20)\\n", Rejected),
            ("Column[n] have materialized view index", Rejected),
            ("Can not modify column contained by mv, mv=rpc", Rejected),
            ("sql hits sql block rule: rpc, reach tablet_num : 2", Rejected),
            ("failed to read a.dat: NoSuchKey The key does not exist. code=NOT_FOUND, request_id=A1", Unknown),
            ("Invalid storage medium: tape", Rejected),
            ("parse group_commit_interval_ms format error", Rejected),
            ("partition.retention_count should be > 0", Rejected),
            ("INVERTED index can only apply to a single column.", Rejected),
        ] {
            assert_eq!(SqlFailure::of(&format!("errCode = 2, detailMessage = {text}")), expected, "{text}");
        }
    }

    #[test]
    fn a_dead_be_is_distinguished_from_a_missing_one() {
        let hdd = "[backendId=1, host=a, hdd disks count={ok=1,}, ssd disk count={}]";
        let dead = "[backendId=2, host=b, isAlive=false, exclude it]";
        for (backends, count, medium, never) in [
            (&[][..], 1, "null", true),
            (&[hdd, hdd], 3, "HDD", true),
            (&[hdd, hdd, dead], 3, "HDD", false),
            (&[hdd], 1, "SSD", true),
            (&[hdd, dead], 1, "SSD", false),
        ] {
            let text = format!("Backends details: is {backends:?}, replication num: {count}, storage medium: {medium}");
            assert_eq!(can_never_place(&text), never, "{text}");
        }
    }

    #[test]
    fn missing_storage_is_not_a_missing_table() {
        for text in [
            "Unknown table 'file'",
            "Table [tablet] does not exist in database [d]",
            "unknown databases, dbName=d",
            "errCode = 7, detailMessage = table not found, tableName=backend",
        ] {
            assert!(says_missing(text), "{text}");
        }
        for text in [
            "unknown tablet 7",
            "tablet 7 does not exist",
            "[IO_ERROR]a.dat: No such file or directory",
            "Workload Group etl does not exist",
        ] {
            assert!(!says_missing(text), "{text}");
        }
    }
}
