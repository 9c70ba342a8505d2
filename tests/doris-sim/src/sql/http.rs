//! SQL over HTTP: `POST /api/query/{catalog}/{db}`. The FE queries its own SQL port through JDBC, so types and errors
//! are the driver's.

use super::lex::{Token, tokens};
use super::proto::ColumnDef;
use super::{Fail, NEXT_THREAD, Outcome, Session, exec};
use crate::Shared;
use crate::fe::{Answer, unauthorized};
use crate::http1::Head;
use crate::options::Release;
use crate::reply::{envelope, list, object, quoted};
use serde_json::Value;
use std::sync::atomic::Ordering;

/// The default row limit of a result that is not streamed.
const LIMIT: usize = 1000;

/// A result set; `None` if the statement has none.
type Table = Option<(Vec<ColumnDef>, Vec<Vec<Option<Vec<u8>>>>)>;

/// Answers a request.
pub(crate) fn query(shared: &Shared, head: &Head, host: &str, at: (&str, &str), body: &[u8]) -> Answer {
    let error = |text: &str| Answer::Json(envelope("Error", 1, quoted(text)));
    if head.header("authorization").is_none() {
        // Without the header, the FE falls back to cookie authentication.
        return unauthorized("Cookie is invalid");
    }
    let who = match shared.login(head, host) {
        Ok(who) => who,
        Err(answer) => return answer,
    };
    let (catalog, db) = at;
    if !["internal", "default_cluster"].iter().any(|own| catalog.eq_ignore_ascii_case(own)) {
        return error("the simulator does not have other catalogs than internal");
    }
    let Ok(asked) = serde_json::from_slice::<Value>(body) else {
        return error("the simulator does not know what a request without a JSON body is told");
    };
    let Some(statement) = asked["stmt"].as_str().filter(|s| !s.is_empty()) else {
        return Answer::Json(envelope("Bad Request", 403, quoted("Missing statement request body")));
    };
    let streamed = !head.header("x-doris-stream").is_some_and(|v| v.eq_ignore_ascii_case("false"));
    let limit = asked["limit"].as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(LIMIT);
    let ran = run(shared, Session::new(who), db, statement);
    if matches!(&asked["is_sync"], Value::Bool(false)) {
        return error("Not support async query execution");
    }
    match ran {
        Err(text) => error(&format!("Failed to execute sql: {text}")),
        Ok(table) if streamed => Answer::Json(stream(table)),
        Ok(None) => {
            let status = [("time", "0".to_owned()), ("type", quoted("exec_status")), ("status", "{}".to_owned())];
            Answer::Json(envelope("success", 0, object(status)))
        }
        Ok(Some((columns, rows))) => Answer::Json(envelope(
            "success",
            0,
            object([
                ("data", list(rows.iter().take(limit).map(|r| row(&columns, r)))),
                ("meta", meta(&columns)),
                ("time", "0".to_owned()),
                ("type", quoted("result_set")),
            ]),
        )),
    }
}

/// Runs a statement. The error is the text of the JDBC exception.
fn run(shared: &Shared, mut session: Session, db: &str, statement: &str) -> Result<Table, String> {
    let thread = NEXT_THREAD.fetch_add(1, Ordering::Relaxed);
    let thrown = |e: Fail| format!("{}: (conn={thread}) {}", exception(e.state), e.text);
    if shared.release() < Release::V4_0 && !is_taken(statement) {
        return Err("java.lang.Exception: Unsupported statement type".into());
    }
    exec::use_db(shared, &mut session, db).map_err(thrown)?;
    Ok(match exec::run(shared, &mut session, statement).map_err(thrown)? {
        Outcome::Ok(_) | Outcome::Remark(..) | Outcome::Committed(..) | Outcome::Lost | Outcome::Later(..) => None,
        Outcome::Rows(columns, rows) => Some((columns, rows)),
        Outcome::Scan(columns, scan) => {
            let mut rows = Vec::new();
            for (row, version) in scan.rows() {
                let version = version.to_string();
                let (mut values, mut out) = (Vec::new(), Vec::new());
                scan.output(row, version.as_bytes(), &mut values, &mut out);
                rows.push(out.iter().map(|v| v.map(<[u8]>::to_vec)).collect());
            }
            Some((columns, rows))
        }
    })
}

/// Whether older releases accept the statement over HTTP: only queries, SHOW and DDL.
fn is_taken(statement: &str) -> bool {
    const NOT: [&str; 7] = ["SET", "USE", "KILL", "BEGIN", "START", "COMMIT", "ROLLBACK"];
    match tokens(statement).ok().as_deref() {
        Some([Token::Word(first), ..]) => !NOT.iter().any(|word| first.eq_ignore_ascii_case(word)),
        _ => true,
    }
}

/// The driver's exception for a SQL state.
fn exception(state: &str) -> &'static str {
    match state.get(..2).unwrap_or("") {
        "42" | "22" | "26" | "2F" | "20" => "java.sql.SQLSyntaxErrorException",
        "25" | "28" => "java.sql.SQLInvalidAuthorizationSpecException",
        "21" | "23" => "java.sql.SQLIntegrityConstraintViolationException",
        "08" => "java.sql.SQLNonTransientConnectionException",
        "HY" => "java.sql.SQLException",
        _ => "java.sql.SQLTransientConnectionException",
    }
}

/// The driver's name for a type of the protocol.
fn type_name(kind: u8) -> &'static str {
    match kind {
        0 => "OLDDECIMAL",
        1 => "TINYINT",
        2 => "SMALLINT",
        3 => "INTEGER",
        4 => "FLOAT",
        5 => "DOUBLE",
        6 => "NULL",
        7 => "TIMESTAMP",
        8 => "BIGINT",
        9 => "MEDIUMINT",
        10 => "DATE",
        11 => "TIME",
        12 => "DATETIME",
        15 => "VARCHAR",
        245 => "JSON",
        246 => "DECIMAL",
        252 => "BLOB",
        253 => "VARSTRING",
        _ => "STRING",
    }
}

fn meta(columns: &[ColumnDef]) -> String {
    list(columns.iter().map(|c| object([("name", quoted(&c.name)), ("type", quoted(type_name(c.kind)))])))
}

/// Formats a row as JSON. All non-numeric values become strings.
fn row(columns: &[ColumnDef], values: &[Option<Vec<u8>>]) -> String {
    list(columns.iter().zip(values).map(|(column, value)| {
        let Some(value) = value else { return "null".to_owned() };
        let text = String::from_utf8_lossy(value);
        match column.kind {
            0..=5 | 8 | 9 | 246 if text.parse::<f64>().is_ok_and(f64::is_finite) => text.into_owned(),
            _ => quoted(&text),
        }
    }))
}

/// Formats a streamed query response. Unlike the normal one, its JSON is indented and has no `count` field.
fn stream(table: Table) -> String {
    let Some((columns, rows)) = table else {
        return "{\n    \"msg\": \"success\",\n    \"code\": 0,\n    \"data\": {\n        \"type\": \"exec_status\",\n        \
                \"status\": {},\n        \"time\": 0\n    }\n}"
            .to_owned();
    };
    let lines: Vec<String> = rows.iter().map(|r| format!("\n            {}", row(&columns, r))).collect();
    let end = if lines.is_empty() { "" } else { "\n        " };
    format!(
        "{{\n    \"data\": {{\n        \"type\": \"result_set\",\n        \"meta\": {},\n        \"data\": [{}{end}],\n        \
         \"time\": 0\n    }},\n    \"msg\": \"success\",\n    \"code\": 0\n}}",
        meta(&columns),
        lines.join(",")
    )
}
