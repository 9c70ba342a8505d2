//! Multi-statement transactions, and INSERT.
//!
//! BEGIN only stores a label. The first INSERT begins the transaction and fixes its database. COMMIT makes the rows of
//! all INSERTs visible atomically. Closing the session rolls back.

use super::exec::{detail, known_db, unknown_table};
use super::parse::{Insert, Inserted, Name, Statement};
use super::privileges::needs_on;
use super::proto::ColumnDef;
use super::select::run as select;
use super::{Fail, Outcome, Session};
use crate::accounts::Privileges;
use crate::knob::{Fault, LostAt, Op};
use crate::load::{Keep, Loader};
use crate::load_errors::write_failed;
use crate::loads::NewLoad;
use crate::options::Release;
use crate::plan::{Plan, Source, default_of};
use crate::row::Batch;
use crate::stream_load::wait_visible;
use crate::table::{DELETE_SIGN, SEQUENCE_COL, Schema};
use crate::txn::Selector;
use crate::{Shared, clock};
use std::sync::Arc;

/// The transaction of a session.
#[derive(Debug)]
pub(super) struct Open {
    label: String,
    begun: Option<Begun>,
}

/// A transaction's state after its first INSERT.
#[derive(Debug)]
struct Begun {
    db: String,
    id: i64,
    deadline: i64,
    /// For each INSERT: the table's name, its ID and the rows.
    parts: Vec<(String, i64, Arc<Batch>)>,
}

/// A transaction that is committed and may not be visible yet.
#[derive(Debug)]
pub(super) struct Committed {
    db: String,
    /// `db.table` of each of its tables.
    names: String,
    label: String,
    id: i64,
}

fn remark(label: &str, status: &str, id: &str) -> String {
    format!("{{'label':'{label}', 'status':'{status}', 'txnId':'{id}'}}")
}

/// Whether a statement is allowed in a transaction.
pub(super) fn is_acceptable(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Begin { .. }
            | Statement::Commit
            | Statement::Rollback
            | Statement::Insert(_)
            | Statement::Delete { .. }
    )
}

/// BEGIN. One within a transaction is ignored.
pub(super) fn begin(session: &mut Session, label: Option<String>) -> Outcome {
    let label = label.unwrap_or_else(|| format!("txn_insert_{:016x}-{:016x}", fastrand::u64(..), fastrand::u64(..)));
    let open = session.txn.get_or_insert(Open { label, begun: None });
    Outcome::Remark(0, remark(&open.label, "PREPARE", ""))
}

/// The rows of INSERT … VALUES, which is supported only outside transactions.
fn values(session: &Session, name: &Name, rows: &[Vec<Option<String>>]) -> Result<Outcome, Fail> {
    if let Some(open) = &session.txn {
        return Err(detail(match open.begun {
            Some(_) => {
                "Transaction insert can not insert into values and insert into select at the same time".to_owned()
            }
            None => format!("the simulator does not know INSERT INTO {} VALUES in a transaction", name.table),
        }));
    }
    let width = rows[0].len();
    if rows.iter().any(|row| row.len() != width) {
        return Err(detail("Column count doesn't match value count"));
    }
    let columns = (0..width).map(|i| ColumnDef { name: i.to_string(), kind: 254 }).collect();
    let row = |row: &Vec<Option<String>>| row.iter().map(|value| value.clone().map(String::into_bytes)).collect();
    Ok(Outcome::Rows(columns, rows.iter().map(row).collect()))
}

/// Runs an INSERT in the session's transaction, or with autocommit if there is none.
pub(super) fn insert(shared: &Shared, session: &mut Session, insert: &Insert) -> Result<Outcome, Fail> {
    if session.txn.is_some() && shared.release() < Release::V3_0 && matches!(insert.rows, Inserted::Select(_)) {
        return Err(detail("Insert into ** select is not supported in a transaction"));
    }
    let db = known_db(shared, session, insert.table.db.as_deref())?;
    let table = &insert.table.table;
    let found = shared.world().table(&db, table).map(|t| (t.id, t.schema.clone()));
    let (table_id, schema) = found.ok_or_else(|| unknown_table(&db, table))?;
    let rows = match &insert.rows {
        Inserted::Select(query) => select(shared, session, query)?,
        Inserted::Values(rows) => {
            needs_on(shared, session, Privileges::LOAD, "LOAD", (&db, table))?;
            values(session, &insert.table, rows)?
        }
    };
    shared.world().check_quorum(&db, table).map_err(detail)?;
    let mut loader = loader(shared, session, &schema, insert, &rows)?;
    let label = match &session.txn {
        Some(open) => open.label.clone(),
        None => insert
            .label
            .clone()
            .unwrap_or_else(|| format!("label_{:016x}_{:016x}", fastrand::u64(..), fastrand::u64(..))),
    };
    let alone = begin_insert(shared, session, &schema, (&db, table), &label)?;
    let name = format!("{db}.{table}");
    let id = alone.or_else(|| session.txn.as_ref()?.begun.as_ref().map(|b| b.id)).unwrap_or_default();
    let fail = |text: String| {
        if alone.is_some() {
            let now = shared.clock.now_ms();
            // Ignore errors: the transaction may be aborted already.
            drop(shared.world().abort(&db, &Selector::Id(id), &text, now));
        }
        Err(detail(text))
    };
    take_rows(&mut loader, &rows);
    if loader.filtered > 0 {
        let first = loader.errors.first().cloned().unwrap_or_default();
        return fail(format!("Insert has filtered data in strict mode. first_error_msg: {first}"));
    }
    let now = shared.clock.now_ms();
    let err = shared.knob(&name, &label, |f| match f {
        Fault::TabletError { err, above_rows } if loader.total > *above_rows => Some(*err),
        _ => None,
    });
    if let Some(err) = err.or_else(|| shared.world().too_many_versions(&db, table, &loader.batch, now).then_some(-235))
    {
        return fail(write_failed(shared.release(), id, err, shared.opts().limits.max_versions));
    }
    let flushed = loader.subcolumns.flush(&mut shared.world(), (&db, table), shared.release());
    if let Err(error) = flushed {
        return fail(error);
    }
    let affected = loader.total;
    let batch = std::mem::take(&mut loader.batch);
    if let Some(begun) = session.txn.as_mut().and_then(|open| open.begun.as_mut()) {
        let written = shared.world().dbs.get_mut(&db).map(|db| db.write(table, id, &batch));
        if let Some(Err(error)) = written {
            return fail(shared.wording(&name).failed(&error).text);
        }
        begun.parts.push((table.clone(), table_id, Arc::new(batch)));
        if shared.lost(&name, &label, Op::Load, LostAt::Prepare) {
            return Ok(Outcome::Lost);
        }
        return Ok(Outcome::Remark(affected, remark(&label, "PREPARE", &id.to_string())));
    }
    let done = shared.world().finish_body(&db, id, false, batch, now);
    if let Err(error) = done {
        return fail(shared.wording(&name).failed(&error).text);
    }
    shared.schedule_publish(&db, table, &label, id, clock::millis(shared.opts().publish_delay));
    Ok(Outcome::Committed(affected, Committed { db, names: name, label, id }))
}

/// Creates the `Loader` for an INSERT, which maps the inserted values to the table's columns.
fn loader(
    shared: &Shared,
    session: &Session,
    schema: &Arc<Schema>,
    insert: &Insert,
    rows: &Outcome,
) -> Result<Loader, Fail> {
    let fields = match insert.columns.as_slice() {
        [] => schema.visible().map(|c| c.name.clone()).collect(),
        columns => columns.to_vec(),
    };
    if let Some(name) = fields.iter().find(|name| schema.column(name).is_none()) {
        return Err(detail(format!("column {name} is not found in table {}", schema.name)));
    }
    let width = match rows {
        Outcome::Rows(columns, _) | Outcome::Scan(columns, _) => columns.len(),
        _ => 0,
    };
    if width != fields.len() {
        return Err(detail("insert into cols should be corresponding to the query output"));
    }
    let mut sources = Vec::new();
    for column in &schema.columns {
        let field = fields.iter().position(|f| f.eq_ignore_ascii_case(&column.name));
        sources.push(match field {
            Some(i) => Source::Field(i),
            None if column.name == DELETE_SIGN => Source::Constant(Some("0".into())),
            None if column.name == SEQUENCE_COL => {
                return Err(detail(format!(
                    "Table {} has sequence column, need to specify the sequence column",
                    schema.name
                )));
            }
            None => default_of(column.nullable, column.default.as_ref())
                .ok_or_else(|| detail(format!("Column has no default value, column={}", column.name)))?,
        });
    }
    let strict = session.variables.get("enable_insert_strict").is_none_or(|v| v.eq_ignore_ascii_case("true"));
    let plan = Plan::of_values(fields, sources, strict);
    let now = clock::format_ms(shared.clock.now_ms()).split('.').next().unwrap_or("").to_owned();
    Ok(Loader::new(schema.clone(), plan, Keep::Rows, 0, now))
}

fn take_rows(loader: &mut Loader, rows: &Outcome) {
    match rows {
        Outcome::Rows(_, rows) => {
            for row in rows {
                loader.insert(&row.iter().map(Option::as_deref).collect::<Vec<_>>());
            }
        }
        Outcome::Scan(_, scan) => {
            let (mut values, mut out) = (Vec::new(), Vec::new());
            for (row, _) in scan.rows() {
                scan.output(row, b"", &mut values, &mut out);
                loader.insert(&out);
            }
        }
        _ => {}
    }
}

/// Begins or joins the INSERT's transaction. Returns the ID only for an autocommit INSERT.
fn begin_insert(
    shared: &Shared,
    session: &mut Session,
    schema: &Schema,
    (db, table): (&str, &str),
    label: &str,
) -> Result<Option<i64>, Fail> {
    let failed = |text: String| Err(detail(format!("begin transaction failed. errCode = 2, detailMessage = {text}")));
    let now = shared.clock.now_ms();
    let seconds = |name: &str, default: i64| {
        session.variables.get(name).and_then(|v| v.parse::<i64>().ok()).unwrap_or(default).saturating_mul(1000)
    };
    let timeout_ms = seconds("insert_timeout", 14_400).max(seconds("query_timeout", 900));
    let in_txn = session.txn.is_some();
    if in_txn && schema.merge_on_write() && shared.is_cloud(&format!("{db}.{table}")) {
        return failed("Transaction load is not supported for merge on write unique keys table in cloud mode".into());
    }
    if let Some(begun) = session.txn.as_ref().and_then(|open| open.begun.as_ref()) {
        let world = shared.world();
        if begun.db != db {
            let id = world.dbs.get(&begun.db).map_or(0, |db| db.id);
            return failed(format!("Transaction insert must be in the same database, expect db_id={id}"));
        }
        let most = shared.opts().limits.sub_transactions;
        if begun.parts.len() >= most {
            return failed(format!("Transaction load can not have more than {most} sub transactions"));
        }
        if now >= begun.deadline {
            return Err(detail("The transaction is already timeout"));
        }
        return Ok(None);
    }
    let coordinator = format!("FE: {}", shared.fe_addr.ip());
    let wording = shared.wording(&format!("{db}.{table}"));
    let load = NewLoad { label, two_phase: false, coordinator: &coordinator, timeout_ms, wording, full: None };
    let refused = match shared.world().begin(db, table, load, now) {
        Ok((id, _)) => match &mut session.txn {
            Some(open) => {
                open.begun = Some(Begun { db: db.to_owned(), id, deadline: now + timeout_ms, parts: Vec::new() });
                return Ok(None);
            }
            None => return Ok(Some(id)),
        },
        Err(refused) => refused,
    };
    failed(wording.refused(&refused).text)
}

/// COMMIT.
pub(super) fn commit(shared: &Shared, session: &mut Session) -> Result<Outcome, Fail> {
    let Some(Open { label, begun: Some(begun) }) = session.txn.take() else { return Ok(Outcome::Ok(0)) };
    let Begun { db, id, parts, .. } = begun;
    let names = parts.iter().map(|(table, ..)| format!("{db}.{table}")).collect::<Vec<_>>().join(" ");
    let now = shared.clock.now_ms();
    // The COMMIT is lost, so the transaction stays open until the session ends.
    if shared.lost(&names, &label, Op::Commit, LostAt::PreCommitted) {
        session.txn = Some(Open { label, begun: Some(Begun { db, id, parts, deadline: now }) });
        return Ok(Outcome::Lost);
    }
    let first = parts.first().map(|(table, ..)| table.clone()).unwrap_or_default();
    let data = parts.into_iter().map(|(_, table_id, batch)| (table_id, batch)).collect();
    let done = shared.world().commit_sql(&db, id, data, now);
    if let Err(error) = done {
        let text = shared.wording("").failed(&error).text;
        // Ignore errors: the transaction may be aborted already.
        drop(shared.world().abort(&db, &Selector::Id(id), &text, now));
        return Err(detail(text));
    }
    shared.schedule_publish(&db, &first, &label, id, clock::millis(shared.opts().publish_delay));
    if shared.reached(&names, &label, Op::Commit, LostAt::Committed, 0) {
        return Ok(Outcome::Lost);
    }
    Ok(Outcome::Committed(0, Committed { db, names, label, id }))
}

/// Waits for the publish and returns the info text, or `None` if the reply is lost. An expired wait is no error.
pub(super) async fn visible(shared: &Shared, txn: &Committed) -> Option<String> {
    if !wait_visible(shared, &txn.db, txn.id).await {
        return Some(remark(&txn.label, "COMMITTED", &txn.id.to_string()));
    }
    if shared.lost(&txn.names, &txn.label, Op::Commit, LostAt::Visible) {
        return None;
    }
    Some(remark(&txn.label, "VISIBLE", &txn.id.to_string()))
}

/// ROLLBACK.
pub(super) fn rollback(shared: &Shared, session: &mut Session, reason: &str) -> Outcome {
    let Some(Open { label, begun: Some(begun) }) = session.txn.take() else { return Outcome::Ok(0) };
    let now = shared.clock.now_ms();
    // Ignore errors: an FE restart or another session may have ended the transaction already.
    drop(shared.world().abort(&begun.db, &Selector::Id(begun.id), reason, now));
    Outcome::Remark(0, remark(&label, "ABORTED", &begun.id.to_string()))
}

/// Handles a closed or broken connection.
pub(super) fn session_ends(shared: &Shared, session: &mut Session) {
    if shared.opts().rollback_on_client_gone {
        rollback(shared, session, "connection is closed");
    }
}

/// Rejects DELETE inside a transaction.
pub(super) fn may_delete(session: &Session, name: &Name) -> Result<(), Fail> {
    let Some(open) = &session.txn else { return Ok(()) };
    let inserted = |begun: &Begun| begun.parts.iter().any(|(table, ..)| *table == name.table);
    Err(detail(if open.begun.as_ref().is_some_and(inserted) {
        "Can not delete because there is a insert operation for the same table"
    } else {
        "the simulator does not delete inside of a transaction"
    }))
}
