//! Tests of the classification of replies to loads, commits and aborts.

use super::*;
use crate::response::{parse_load, parse_txn};

fn load(status: &str, more: &str, message: &str) -> String {
    format!(
        r#"{{"TxnId":7,"Label":"l","Comment":"","TwoPhaseCommit":"true","Status":"{status}",{more}"Message":"{message}",
        "NumberTotalRows":2,"NumberLoadedRows":2,"NumberFilteredRows":0,"NumberUnselectedRows":0,"LoadBytes":40}}"#
    )
}

fn outcome(body: &str) -> LoadOutcome {
    classify_load(parse_load(200, body.as_bytes()), 2, TwoPhase::Yes)
}

#[test]
fn a_success_needs_every_row() {
    assert_eq!(outcome(&load("Success", "", "OK")), LoadOutcome::Done { txn_id: 7 });
    for (from, to) in [
        ("\"NumberTotalRows\":2", "\"NumberTotalRows\":1"),
        ("\"NumberLoadedRows\":2", "\"NumberLoadedRows\":1"),
        ("\"NumberFilteredRows\":0", "\"NumberFilteredRows\":1"),
        ("\"NumberUnselectedRows\":0", "\"NumberUnselectedRows\":1"),
        ("\"NumberLoadedRows\":2,", ""),
    ] {
        let body = load("Success", r#""ErrorURL":"http://be/x","#, "OK").replace(from, to);
        let LoadOutcome::WrongCount { txn_id, message, error_url } = outcome(&body) else { panic!("{body}") };
        assert_eq!((txn_id, error_url.as_deref()), (Some(7), Some("http://be/x")));
        assert!(message.starts_with("2 rows sent, "), "{message}");
    }
    let one_phase = load(
        "Publish Timeout",
        "",
        "[PUBLISH_TIMEOUT]TStatus: transaction commit successfully, BUT data will be visible later",
    )
    .replace("\"true\"", "\"false\"");
    let reply = parse_load(200, one_phase.as_bytes());
    assert_eq!(classify_load(reply, 2, TwoPhase::No), LoadOutcome::Done { txn_id: 7 });
    // Two-phase commit was requested but not used, so the rows are already visible.
    for body in [one_phase, load("Success", r#""GroupCommit":true,"#, "OK"), load("Publish Timeout", "", "x")] {
        assert!(matches!(outcome(&body), LoadOutcome::Fatal { cause: FatalCause::Disobeyed, .. }), "{body}");
    }
    let no_txn = load("Success", "", "OK").replace("\"TxnId\":7", "\"TxnId\":-1");
    assert!(matches!(outcome(&no_txn), LoadOutcome::Ambiguous { .. }));
}

#[test]
fn a_duplicate_label_reports_its_transaction_id() {
    let body = load(
        "Label Already Exists",
        r#""ExistingJobStatus":"PRECOMMITTED","#,
        "[LABEL_ALREADY_EXISTS]errCode = 2, detailMessage = Label [l] has already been used, relate to txn [38597]",
    );
    let exists = LoadOutcome::Exists { existing: Existing::PreCommitted, txn_id: Some(38597) };
    assert_eq!(outcome(&body.replace("\"TxnId\":7", "\"TxnId\":-1")), exists);
    assert_eq!(outcome(&body), exists);
}

/// Covers every known load error in each of the three message formats.
#[test]
fn known_load_errors_are_classified() {
    enum Is {
        Retry(RetryCause),
        Fatal(FatalCause),
        Ambiguous,
        Unknown,
    }
    use Is::{Ambiguous, Fatal, Retry, Unknown};
    #[rustfmt::skip]
    let table = [
        ("current running txns on db 805314 is 1000, larger than limit 1000", Retry(RetryCause::Quota)),
        ("Database[d] data size exceeds quota[1.0]", Retry(RetryCause::Quota)),
        ("too many filtered rows", Fatal(FatalCause::DataQuality)),
        ("timeout by txn manager", Retry(RetryCause::RolledBack)),
        ("coordinate BE restart", Retry(RetryCause::RolledBack)),
        ("tablet 3049414 alive replica num 0 < quorum replica num 1, alive backends: []", Retry(RetryCause::Busy)),
        ("tablet writer write failed, tablet_id=1, txn_id=2, err=-235, host: h", Retry(RetryCause::TooManyVersions)),
        ("tablet writer write failed, tablet_id=1, txn_id=2, err=-238, host: h", Fatal(FatalCause::TooManySegments)),
        ("failed to call frontend service", Ambiguous),
        ("transaction [5] is already COMMITTED, could not abort.", Ambiguous),
        ("cancelled", Retry(RetryCause::Busy)),
        ("Multiple JSON objects in a single line", Fatal(FatalCause::DataQuality)),
        ("Parse json data failed. code: 3", Fatal(FatalCause::DataQuality)),
        ("all partitions have no load data", Retry(RetryCause::RolledBack)),
        ("Have not get FE Master heartbeat yet", Retry(RetryCause::NotMaster)),
        ("FE is NOT_MASTER", Retry(RetryCause::NotMaster)),
        ("get tableList write lock timeout, tableList=(t)", Retry(RetryCause::Busy)),
        ("receive body don't equal with body bytes", Retry(RetryCause::RolledBack)),
        ("no valid Basic authorization", Fatal(FatalCause::Auth)),
        ("Access denied; you need (at least one of) the (LOAD) privilege(s) for this operation", Fatal(FatalCause::Auth)),
        ("stream load 2pc is unsupported for mow table", Fatal(FatalCause::TwoPhaseUnsupported)),
        ("Label format error. regex: ^[-_A-Za-z0-9:]{1,128}$, label: a.b", Fatal(FatalCause::BadRequest)),
        ("unknown table, tableName=t", Fatal(FatalCause::UnknownTable)),
        ("unknown database, database=d", Fatal(FatalCause::UnknownTable)),
        ("Unknown column 'x' in 't'", Fatal(FatalCause::UnknownColumn)),
        ("Table t has sequence column, need to specify the sequence column", Fatal(FatalCause::UnknownColumn)),
        ("content_length is empty and transfer-encoding!=chunked, please set content_length or transfer-encoding=chunked", Unknown),
        ("body size 11 exceed BE's conf `streaming_load_max_mb`", Fatal(FatalCause::TooLarge)),
        ("label and group_commit can't be set at the same time", Fatal(FatalCause::BadRequest)),
        ("thrift rpc failed", Ambiguous),
        ("wait close timed out", Ambiguous),
        ("Can't do partial update when table is doing schema change.", Retry(RetryCause::Busy)),
        ("Can't do partial update on merge-on-write Unique table with sync materialized view.", Fatal(FatalCause::WholeRowsOnly)),
        ("too large input data in flexible partial update, Please reduce the amount", Fatal(FatalCause::TooManySegments)),
        ("failed to upload: 401 Unauthorized, Access Denied", Unknown),
        ("a text of the future", Unknown),
        ("table not found, tableName=timeout", Fatal(FatalCause::UnknownTable)),
        ("Table [a$b] does not exist in database [ods].", Fatal(FatalCause::UnknownTable)),
        ("Column has no default value, column=quota", Fatal(FatalCause::UnknownColumn)),
        ("Column has no default value. column: id", Fatal(FatalCause::UnknownColumn)),
        ("There is no sequence column in the table rpc", Fatal(FatalCause::UnknownColumn)),
        ("Can't do partial update on merge-on-write Unique table with cluster keys", Fatal(FatalCause::WholeRowsOnly)),
        ("No cloud cluster name selected.", Fatal(FatalCause::NoComputeGroup)),
        ("Compute Group cdc not exist", Fatal(FatalCause::NoComputeGroup)),
        ("Compute group (aka. Cloud cluster) cdc not exist, use SQL 'SHOW COMPUTE GROUPS'", Fatal(FatalCause::NoComputeGroup)),
        ("No available backend for load, please check the status of your backends., policy: x, compute group is y", Retry(RetryCause::Busy)),
        ("There are no Backend nodes in the current compute group cdc", Retry(RetryCause::Busy)),
        ("All the Backend nodes in the current compute group cdc are in an abnormal state", Retry(RetryCause::Busy)),
        ("Cancel by schema change", Retry(RetryCause::RolledBack)),
        ("SyntaxParseException: mismatched input 'x' expecting {'LABEL', 'PRIVILEGES', 'QUOTA', 'TIMEOUT'}", Fatal(FatalCause::ColumnNames)),
        ("transaction [5] not found", Ambiguous),
        ("Not Supported: Datatype DecimalV3 with precision 76", Unknown),
        ("disk /a on backend 1 exceed limit usage, path hash: 2", Retry(RetryCause::Busy)),
        ("[E-232]disk /a exceed capacity limit", Retry(RetryCause::Busy)),
        ("unknown tablet to append data, tablet=7", Retry(RetryCause::Busy)),
        ("Can't do partial update when table is undergoing a 'schema changing process'", Retry(RetryCause::Busy)),
        ("get tableList write lock timeout, tableList=(unauthorized)", Retry(RetryCause::Busy)),
        ("[E-7003]Can't append new rows in partial update. Row with key=[Access denied] is not in table.", Fatal(FatalCause::DataQuality)),
    ];
    for (text, expected) in table {
        for raw in [
            text.to_owned(),
            format!("[INTERNAL_ERROR]errCode = 2, detailMessage = {text}"),
            format!("[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = {text}"),
        ] {
            let found = outcome(&load("Fail", "", &raw));
            let matches = match (&found, &expected) {
                (LoadOutcome::Retry { cause, .. }, Retry(wanted)) => cause == wanted,
                (LoadOutcome::Fatal { cause, .. }, Fatal(wanted)) => cause == wanted,
                (LoadOutcome::Ambiguous { .. }, Ambiguous) | (LoadOutcome::UnknownFailure { .. }, Unknown) => true,
                _ => false,
            };
            assert!(matches, "{raw}: {found:?}");
        }
    }
    // If the text is unknown, the status code decides.
    let coded = |code: &str| outcome(&load("Fail", "", &format!("[{code}]new")));
    assert!(matches!(coded("NOT_AUTHORIZED"), LoadOutcome::Fatal { cause: FatalCause::Auth, .. }));
    // These do not say what is invalid or missing.
    for code in ["INVALID_ARGUMENT", "NOT_FOUND"] {
        assert!(matches!(coded(code), LoadOutcome::UnknownFailure { .. }));
    }
    assert!(matches!(coded("DELETE_BITMAP_LOCK_ERR"), LoadOutcome::Retry { cause: RetryCause::Busy, .. }));
    let explained = load(
        "Fail",
        r#""ErrorURL":"http://be/log","FirstErrorMsg":"row 3","#,
        "[DATA_QUALITY_ERROR]too many filtered rows",
    );
    let LoadOutcome::Fatal { message, error_url, .. } = outcome(&explained) else { panic!() };
    assert!(message.text.contains("row 3") && error_url.as_deref() == Some("http://be/log"));
    assert!(matches!(outcome(&load("Maybe", "", "")), LoadOutcome::Ambiguous { .. }));
}

#[test]
fn quoted_row_data_does_not_affect_classification() {
    for (row, _) in LOAD_TEXTS {
        let first = format!(r#""FirstErrorMsg":"{row}","#);
        let filtered = outcome(&load("Fail", &first, "[DATA_QUALITY_ERROR]too many filtered rows"));
        assert!(matches!(filtered, LoadOutcome::Fatal { cause: FatalCause::DataQuality, .. }), "{row}");
        assert!(matches!(outcome(&load("Fail", &first, "new")), LoadOutcome::UnknownFailure { .. }), "{row}");
        let statement = classify_statement(&format!("Insert has filtered data in strict mode. first_error_msg: {row}"));
        assert!(matches!(statement, StatementRefusal::Fatal { cause: FatalCause::DataQuality, .. }), "{row}");
    }
}

#[test]
fn errors_of_an_object_store_do_not_affect_classification() {
    for quoted in LOAD_TEXTS.iter().map(|(phrase, _)| phrase).chain(DENIED) {
        let text = format!("[PERMISSION_DENIED]failed to put object: a_0.dat: {quoted} code=FORBIDDEN, request_id=A1");
        assert!(matches!(outcome(&load("Fail", "", &text)), LoadOutcome::UnknownFailure { .. }), "{text}");
        let commit = |text: &str| classify_commit(parse_txn(200, wrapped(text)[0].as_bytes()));
        assert!(matches!(commit(&text), CommitOutcome::Retry { .. }), "{text}");
        let aborted = format!("transaction [5] is already aborted. abort reason: {text}");
        assert!(matches!(commit(&aborted), CommitOutcome::Aborted { .. }), "{text}");
    }
}

#[test]
fn an_invalid_reply_is_never_a_success() {
    let be = |status, body: &str| classify_load(parse_load(status, body.as_bytes()), 2, TwoPhase::Yes);
    let fe = |status, body: &str| classify_no_redirect(parse_load(status, body.as_bytes()));
    assert!(matches!(be(200, ""), LoadOutcome::Ambiguous { .. }));
    assert!(matches!(be(200, "<html>"), LoadOutcome::Ambiguous { .. }));
    assert!(matches!(be(502, ""), LoadOutcome::Ambiguous { .. }));
    assert!(matches!(be(429, ""), LoadOutcome::Ambiguous { .. }));
    assert!(matches!(be(401, ""), LoadOutcome::Fatal { cause: FatalCause::Auth, .. }));
    assert!(matches!(be(400, "Bad Request"), LoadOutcome::Fatal { cause: FatalCause::BadRequest, .. }));
    assert!(matches!(be(404, "Not Found"), LoadOutcome::Ambiguous { .. }));
    assert!(matches!(be(413, ""), LoadOutcome::Fatal { cause: FatalCause::TooLarge, .. }));
    let unauthorized = r#"{"msg":"Unauthorized","code":401,"data":"x","count":0}"#;
    assert!(matches!(be(200, unauthorized), LoadOutcome::Fatal { cause: FatalCause::Auth, .. }));
    assert!(matches!(fe(200, unauthorized), LoadOutcome::Fatal { cause: FatalCause::Auth, .. }));
    let failed = |msg: &str| format!(r#"{{"status":"FAILED","msg":"{msg}"}}"#);
    assert!(matches!(fe(200, &failed("There is no 100-continue header")), LoadOutcome::Fatal { .. }));
    assert!(matches!(fe(200, &failed("No backend load available, policy: x")), LoadOutcome::Retry { .. }));
    assert!(matches!(fe(200, &failed("rpc")), LoadOutcome::Retry { .. }));
    assert!(matches!(fe(200, ""), LoadOutcome::Retry { .. }));
    assert!(matches!(fe(503, ""), LoadOutcome::Retry { .. }));
    assert!(matches!(fe(429, ""), LoadOutcome::Retry { cause: RetryCause::Overload, .. }));
    assert!(matches!(fe(405, ""), LoadOutcome::Fatal { .. }));
    assert!(matches!(fe(404, ""), LoadOutcome::Retry { .. }));
    assert!(matches!(fe(200, &load("Success", "", "OK")), LoadOutcome::Fatal { .. }), "a BE in sink.fe");
}

fn wrapped(text: &str) -> [String; 3] {
    [
        format!(r#"{{"status":"ANALYSIS_ERROR","msg":"{text}"}}"#),
        format!(r#"{{"status":"ANALYSIS_ERROR","msg":"TStatus: errCode = 2, detailMessage = {text}"}}"#),
        format!(
            r#"{{"status":"ANALYSIS_ERROR","msg":"[ANALYSIS_ERROR]TStatus: errCode = 2, detailMessage = {text}"}}"#
        ),
    ]
}

#[test]
fn commit_replies_are_classified() {
    fn name(outcome: &CommitOutcome) -> &'static str {
        match outcome {
            CommitOutcome::Done => "done",
            CommitOutcome::AlreadyDone => "already",
            CommitOutcome::Retry { .. } => "retry",
            CommitOutcome::Aborted { .. } => "aborted",
            CommitOutcome::NotFound => "not found",
            CommitOutcome::Fatal { cause: FatalCause::WrongState, .. } => "state",
            CommitOutcome::Fatal { cause: FatalCause::UnknownTable, .. } => "table",
            CommitOutcome::Fatal { cause: FatalCause::Auth, .. } => "auth",
            CommitOutcome::Fatal { .. } => "fatal",
        }
    }
    let of = |status, body: &str| classify_commit(parse_txn(status, body.as_bytes()));
    assert_eq!(of(200, r#"{"status":"Success","msg":"transaction [1] commit successfully."}"#), CommitOutcome::Done);
    for (text, expected) in [
        ("transaction [563067] is already visible, not pre-committed.", "already"),
        ("transaction [563067] is already committed, not pre-committed.", "already"),
        ("transaction [5] is already COMMITTED, not pre-committed.", "already"),
        ("transaction [5] is prepare, not pre-committed.", "state"),
        ("transaction [5] is already aborted. abort reason: User Abort", "aborted"),
        ("transaction [5] is already aborted. abort reason: transaction [4] is already visible", "aborted"),
        ("transaction [5] not found", "not found"),
        ("running transaction not found, label=l", "not found"),
        ("unknown table, tableId=7", "table"),
        ("table not found, tableId=7", "table"),
        ("unknown database, database=nodb", "table"),
        ("transaction not found, label=l", "not found"),
        ("transaction [5] is already aborted. abort reason: Cancel by schema change", "aborted"),
        ("transaction [5] is already aborted. abort reason: Access denied", "aborted"),
        (
            "Access denied; you need (at least one of) the (priv predicate: OR, Admin_priv,Load_priv) privilege(s) for this operation",
            "auth",
        ),
        ("get tableList write lock timeout, tableList=(t)", "retry"),
        ("NOT_MASTER", "retry"),
        ("something new", "retry"),
        ("convert txn_id [x] failed, reason=y", "fatal"),
        ("transaction operation should be 'commit' or 'abort'", "fatal"),
        ("Access denied; you need (at least one of) the (LOAD) privilege(s) for this operation", "auth"),
        ("check schema compatibility failed, partial update can't commit with old schema sucessfully .", "state"),
    ] {
        for body in wrapped(text) {
            assert_eq!(name(&of(200, &body)), expected, "{body}");
        }
    }
    assert_eq!(name(&of(200, "")), "retry");
    assert_eq!(name(&of(503, "")), "retry");
    assert_eq!(name(&of(401, "")), "auth");
    assert_eq!(name(&of(200, r#"{"msg":"Unauthorized","code":401}"#)), "auth");
}

#[test]
fn abort_replies_are_classified() {
    fn name(outcome: &AbortOutcome) -> &'static str {
        match outcome {
            AbortOutcome::Done => "done",
            AbortOutcome::NotFound => "not found",
            AbortOutcome::AlreadyCommitted => "committed",
            AbortOutcome::NeedsId => "id",
            AbortOutcome::Retry { .. } => "retry",
            AbortOutcome::Fatal { .. } => "fatal",
        }
    }
    let of = |status, body: &str| classify_abort(parse_txn(status, body.as_bytes()));
    assert_eq!(of(200, r#"{"status":"Success","msg":"transaction [1] abort successfully."}"#), AbortOutcome::Done);
    for (text, expected) in [
        ("transaction [5] is already COMMITTED, could not abort.", "committed"),
        ("transaction [5] is already VISIBLE, could not abort.", "committed"),
        ("transaction [5] is already aborted, abort reason: R", "done"),
        ("failed to abort txn: transaction [5] is already VISIBLE, db_id=7", "committed"),
        ("failed to abort txn: transaction [5] is already aborted, db_id=7", "done"),
        ("transaction [5] not found", "not found"),
        ("running transaction not found, label=l", "not found"),
        ("No transaction id selected.", "id"),
        ("No transaction id or label selected.", "fatal"),
        ("NOT_MASTER", "retry"),
    ] {
        for body in wrapped(text) {
            assert_eq!(name(&of(200, &body)), expected, "{body}");
        }
    }
    assert_eq!(name(&of(500, "")), "retry");
}
