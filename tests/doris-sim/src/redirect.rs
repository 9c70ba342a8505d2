//! The FE's response to a load, commit or abort: a redirect to a BE, or an error with status 200.

use super::accounts::{COMPUTE_GROUP, Identity, On, Privilege, Privileges};
use super::fe::Answer;
use super::http1::Head;
use super::knob::{Fault, Side};
use super::options::{Dialect, Release};
use super::refusal::Refusal;
use super::reply::rest_base_failure;
use super::{Shared, be};
use base64::Engine as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::sync::atomic::Ordering;

const NO_BACKEND: &str = "errCode = 2, detailMessage = No backend available for load, please check the status of your \
    backends., policy: computeNode=false | query=false | load=true | schedule=false | tags= | medium=null";

/// The percent-encoding set for a URL's user and password.
const USERINFO: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'!')
    .remove(b'~')
    .remove(b'*')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b';')
    .remove(b':')
    .remove(b'&')
    .remove(b'=')
    .remove(b'+')
    .remove(b'$')
    .remove(b',');

/// The percent-encoding set for a URL's path.
const PATH: &AsciiSet = &USERINFO.remove(b'@').remove(b'/');

/// Validates `group_commit` and the table's support for it. The FE does this before authentication.
fn group_commit(shared: &Shared, head: &Head, db: &str, table: &str) -> Result<bool, String> {
    let Some(mode) = head.header("group_commit").map(str::to_ascii_lowercase) else { return Ok(false) };
    let asynchronous = mode == "async_mode";
    if shared.release() < Release::V3_0 && !asynchronous {
        return Ok(false);
    }
    if !asynchronous && !matches!(mode.as_str(), "sync_mode" | "off_mode") {
        return Err("Header `group_commit` can only be `sync_mode`, `async_mode` or `off_mode`.".into());
    }
    if asynchronous {
        let world = shared.world();
        match world.dbs.get(db) {
            None => return Err(format!("database is invalid for dbName: {db}")),
            Some(db) if !db.tables.contains_key(table) => return Err(format!("table is invalid: {table}")),
            Some(_) => {}
        }
    }
    Ok(mode != "off_mode")
}

/// `PUT /api/{db}/{table}/_stream_load`.
pub(crate) async fn load(shared: &Shared, head: &Head, host: &str, db: &str, table: &str) -> Answer {
    let refused = |text: String| Answer::Json(rest_base_failure(&text));
    let grouped = match group_commit(shared, head, db, table) {
        Ok(grouped) => grouped,
        Err(text) => return refused(text),
    };
    let who = match shared.login(head, host) {
        Ok(who) => who,
        Err(answer) => return answer,
    };
    if head.header("expect").is_none() {
        return refused("There is no 100-continue header".into());
    }
    if !shared.may(&who, Privileges::LOAD, On::Table(db, table)) {
        return refused(shared.wording("").denied(Privileges::LOAD));
    }
    if grouped && shared.release() >= Release::V3_0 {
        let world = shared.world();
        match world.dbs.get(db) {
            None => return refused("Database not found.".into()),
            Some(db) if !db.tables.contains_key(table) => return refused("OlapTable not found.".into()),
            Some(_) => {}
        }
    }
    if let Some(refusal) = compute_group(shared, head, &who).or_else(|| policy(shared, head)) {
        return refused(refusal.words(Dialect::ErrCode));
    }
    redirect(shared, head, &format!("{db}.{table}"), grouped && shared.release() >= Release::V3_0).await
}

/// `PUT /api/{db}/_stream_load_2pc`, with or without a table. The FE does not check that the database exists.
pub(crate) async fn second_phase(shared: &Shared, head: &Head, host: &str) -> Answer {
    let who = match shared.login(head, host) {
        Ok(who) => who,
        Err(answer) => return answer,
    };
    let given = |name: &str| head.header(name).is_some_and(|v| !v.is_empty());
    let missing = if !given("txn_id") && !given("label") {
        Some("No transaction id or label selected.".to_owned())
    } else if !given("txn_operation") {
        Some("No transaction operation('commit' or 'abort') selected.".to_owned())
    } else {
        let refusal = compute_group(shared, head, &who).or_else(|| policy(shared, head));
        refusal.map(|refusal| refusal.words(Dialect::ErrCode))
    };
    match missing {
        Some(text) => Answer::Json(rest_base_failure(&text)),
        None => redirect(shared, head, "", false).await,
    }
}

/// In decoupled mode, returns an error unless the load names a usable compute group or its account has one.
fn compute_group(shared: &Shared, head: &Head, who: &Identity) -> Option<Refusal> {
    if !shared.opts().cloud {
        return None;
    }
    let named = head.header("cloud_cluster").filter(|name| !name.is_empty());
    let wrong = match named.or_else(|| may_compute(shared, who).then_some(COMPUTE_GROUP)) {
        Some(COMPUTE_GROUP) if !shared.has_fault(&Fault::Suspended) => return None,
        Some(name) => {
            format!("No backend available for load, please check the status of your backends., cluster: {name}")
        }
        None => "No cloud cluster name selected.".to_owned(),
    };
    Some(Refusal::front_end(wrong))
}

/// The planner's error, if any, for the compute group named in a request to a BE.
pub(crate) fn refused_group(shared: &Shared, head: &Head, who: &Identity, host: &str) -> Option<Refusal> {
    let named = |header: &str| head.header(header).filter(|name| !name.is_empty());
    let name = named("compute_group").or_else(|| named("cloud_cluster")).filter(|_| shared.is_cloud(""))?;
    if !may_compute(shared, who) {
        let text = format!("USAGE denied to user {}'@'{host}' for cloud cluster '{name}'", who.name);
        return Some(Refusal::front_end(text));
    }
    (name != COMPUTE_GROUP).then(|| Refusal::front_end(format!("Compute Group {name} not exist")))
}

fn may_compute(shared: &Shared, who: &Identity) -> bool {
    shared.may(who, Privileges::of(&[Privilege::Admin, Privilege::Usage]), On::ComputeGroup(COMPUTE_GROUP))
}

/// Rejects a `redirect-policy` that needs public or private endpoints, which simulated BEs lack.
fn policy(shared: &Shared, head: &Head) -> Option<Refusal> {
    let policy = head.header("redirect-policy")?.to_ascii_lowercase();
    if shared.release() < Release::V3_0 || !matches!(policy.as_str(), "public" | "private" | "public-private") {
        return None;
    }
    if shared.release() < Release::V4_0 || policy == "public-private" {
        return Some(Refusal::open(format!("do redirect-policy {policy}")));
    }
    Some(Refusal::front_end(format!("{policy} endpoint is null, please check be {policy} endpoint config")))
}

/// The request's credentials, encoded for a URL.
pub(crate) fn userinfo(head: &Head) -> Option<String> {
    let encoded = head.header("authorization")?.split_whitespace().nth(1)?;
    let plain = base64::engine::general_purpose::STANDARD.decode(encoded).ok()?;
    let plain = String::from_utf8_lossy(&plain);
    let (user, password) = plain.split_once(':')?;
    let user = user.split('@').next().unwrap_or(user);
    Some(utf8_percent_encode(&format!("{user}:{password}"), USERINFO).to_string())
}

/// With `is_sticky`, all loads of the table go to one BE, so that they can share a group commit.
async fn redirect(shared: &Shared, head: &Head, table: &str, is_sticky: bool) -> Answer {
    let label = head.header("label").unwrap_or("").to_owned();
    let wait = shared.knob(table, &label, |f| if let Fault::SlowRedirect { ms } = f { Some(*ms) } else { None });
    if let Some(ms) = wait {
        shared.clock.sleep(ms).await;
    }
    let form = shared.knob(table, &label, |f| match f {
        Fault::RedirectForm { userinfo, trailing_question, host } => {
            Some((userinfo.clone(), *trailing_question, host.clone()))
        }
        _ => None,
    });
    let (other_userinfo, question, host) = form.unwrap_or((None, true, None));
    let userinfo = other_userinfo.or_else(|| userinfo(head)).unwrap_or_default();
    let again = shared.knob(table, &label, |f| (*f == Fault::RedirectAgain { at: Side::Fe }).then_some(()));
    let dead = shared.knob(table, &label, |f| (*f == Fault::DeadBackend).then_some(()));
    let live = shared.backends.live_addresses();
    if live.is_empty() {
        return Answer::Json(rest_base_failure(NO_BACKEND));
    }
    let be = match (again, dead) {
        (Some(()), _) => shared.fe_addr,
        (None, Some(())) => shared.dead_addr,
        (None, None) if is_sticky => live[crc32fast::hash(table.as_bytes()) as usize % live.len()],
        (None, None) => live[shared.next_be.fetch_add(1, Ordering::SeqCst) % live.len()],
    };
    let be = host.unwrap_or_else(|| be.to_string());
    let at = if userinfo.is_empty() { "" } else { "@" };
    let path = percent_decode_str(&head.path).decode_utf8_lossy();
    let path = utf8_percent_encode(&path, PATH);
    // Doris appends `?` even without a query.
    let question = if question || !head.query.is_empty() { "?" } else { "" };
    Answer::Redirect(format!("http://{userinfo}{at}{be}{path}{question}{}", head.query))
}

/// The injected error response, if a fault sets one.
pub(crate) fn fault(shared: &Shared, head: &Head) -> Option<Answer> {
    let (table, label) = be::scope(head);
    shared.knob(&table, &label, |f| match f {
        Fault::FrontendRefuses { text } => Some(Answer::Json(rest_base_failure(text))),
        Fault::FrontendUnauthorized => Some(super::fe::unauthorized("Need auth information.")),
        _ => None,
    })
}
