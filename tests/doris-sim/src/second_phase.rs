//! The BE's endpoint for committing and aborting two-phase loads.

use super::be::{After, proxy, proxy_page};
use super::http1::{Conn, Head};
use super::knob::{Fault, LostAt, Op, Side};
use super::load_headers::{given, number};
use super::refusal::Refusal;
use super::reply::two_phase_json;
use super::stream_load::garbage;
use super::txn::{Selector, Step, TxnError, TxnState};
use super::{Shared, clock};
use std::io;
use std::sync::Arc;

/// A reply, with the transaction's table and label if known.
struct Said {
    text: String,
    table: String,
    label: String,
}

pub(crate) async fn serve(
    conn: &mut Conn,
    head: &Head,
    shared: &Arc<Shared>,
    index: usize,
    db: &str,
) -> io::Result<After> {
    let op = if head.header("txn_operation") == Some("abort") { Op::Abort } else { Op::Commit };
    let Some(said) = operate(head, shared, index, db, &conn.peer()) else { return Ok(After::Reset) };
    let late = shared.knob(&said.table, &said.label, |f| match f {
        Fault::SlowReply { op: of, ms } if *of == op => Some(*ms),
        _ => None,
    });
    if let Some(ms) = late {
        shared.clock.sleep(ms).await;
    }
    if let Some(status) = proxy(shared, head, Side::Be, true) {
        let (line, page) = proxy_page(status);
        conn.respond(line, &[("Content-Type", "text/html")], page).await?;
        return Ok(After::Keep);
    }
    let text = garbage(shared, &said.table, &said.label, Side::Be, op, &said.text).unwrap_or(said.text);
    conn.respond("200 OK", &[("Content-Type", "text/html")], text.as_bytes()).await?;
    Ok(After::Keep)
}

/// Whether a fault loses the commit request before it reaches the FE.
fn request_lost(shared: &Shared, db: &str, selector: &Selector) -> bool {
    let target = {
        let world = shared.world();
        let Some(txns) = world.dbs.get(db).map(|d| &d.txns) else { return false };
        txns.select(selector, Step::SecondPhase).map(|t| (format!("{db}.{}", t.table), t.label.clone()))
    };
    target.is_ok_and(|(table, label)| shared.lost(&table, &label, Op::Commit, LostAt::PreCommitted))
}

/// A commit or abort request, parsed in the BE's order.
struct Request {
    selector: Selector,
    op: Op,
    /// The text that identifies the transaction in a success message.
    names: String,
}

fn asked(head: &Head) -> Result<Request, Refusal> {
    let failed = |text: String| Refusal::internal(text);
    let mut names = String::new();
    let label = given(head, "label");
    if let Some(label) = label {
        names.push_str(&format!("label [{label}] "));
    }
    let mut selector = Selector::Label(label.unwrap_or("").to_owned());
    if let Some(text) = given(head, "txn_id") {
        let id = number(text).ok_or_else(|| failed(format!("convert txn_id [{text}] failed, reason=stoull")))?;
        selector = Selector::Id(id);
        names.push_str(&format!("transaction [{text}] "));
    }
    let op = match head.header("txn_operation") {
        Some("commit") => Op::Commit,
        Some("abort") => Op::Abort,
        _ => return Err(failed("transaction operation should be 'commit' or 'abort'".into())),
    };
    Ok(Request { selector, op, names })
}

/// Executes the request. Returns `None` if the reply is lost.
fn operate(head: &Head, shared: &Arc<Shared>, index: usize, db: &str, host: &str) -> Option<Said> {
    let unnamed = |text: String| Said { text, table: format!("{db}."), label: String::new() };
    let dialect = shared.dialect(db, "");
    let refused = |refusal: &Refusal| Some(unnamed(two_phase_json(refusal.code, &refusal.words(dialect))));
    let Request { selector, op, names } = match asked(head) {
        Ok(asked) => asked,
        Err(refusal) => return refused(&refusal),
    };
    // In decoupled mode, the BE ignores the result of an abort by label.
    let hides_errors = shared.opts().cloud && op == Op::Abort && matches!(selector, Selector::Label(_));
    let refused = |refusal: &Refusal| match hides_errors {
        true => Some(unnamed(two_phase_json("Success", &format!("{names}abort successfully.")))),
        false => refused(refusal),
    };
    let scope = match &selector {
        Selector::Id(id) => shared.world().txn(db, *id).map(|t| (t.table.clone(), t.label.clone())),
        Selector::Label(label) => Some((String::new(), label.clone())),
    };
    let (table, label_of) = scope.unwrap_or_default();
    let name = format!("{db}.{table}");
    if let Some(text) = shared.not_master(&name, &label_of, op) {
        return refused(&match text {
            Some(text) => Refusal::front_end(text),
            None => Refusal::front_end("FE is not master").with_code("NOT_MASTER"),
        });
    }
    if op == Op::Commit && request_lost(shared, db, &selector) {
        return None;
    }
    // Without credentials, user and host are empty.
    let nobody = || Err("Access denied for user '@' (using password: YES)".to_owned());
    let who = shared.account(head, host).unwrap_or_else(nobody);
    let step = if op == Op::Commit { Step::SecondPhase } else { Step::Abort };
    let now = shared.clock.now_ms();
    let done = {
        let mut world = shared.world();
        let done = world.second_phase(db, &selector, step, &who, now);
        done.and_then(|id| world.txn(db, id).cloned().ok_or(TxnError::NotFound(id, Step::Abort)))
    };
    let txn = match done {
        Ok(txn) => txn,
        Err(error) => {
            let db_id = shared.world().dbs.get(db).map_or(0, |db| db.id);
            return refused(&shared.wording(&name).second_phase_failed(&error, db_id));
        }
    };
    let table = format!("{db}.{}", txn.table);
    let reached = if op == Op::Commit { LostAt::Committed } else { LostAt::Aborted };
    if op == Op::Commit {
        shared.schedule_publish(db, &txn.table, &txn.label, txn.id, clock::millis(shared.opts().publish_delay));
    }
    if shared.reached(&table, &txn.label, op, reached, index) {
        return None;
    }
    let visible = shared.world().txn(db, txn.id).is_none_or(|t| t.state == TxnState::Visible);
    if op == Op::Commit && visible && shared.reached(&table, &txn.label, op, LostAt::Visible, index) {
        return None;
    }
    let text = if shared.false_fail(&table, &txn.label, op) {
        two_phase_json("THRIFT_RPC_ERROR", "failed to call frontend service")
    } else {
        let verb = if op == Op::Commit { "commit" } else { "abort" };
        two_phase_json("Success", &format!("{names}{verb} successfully."))
    };
    Some(Said { text, table, label: txn.label })
}
