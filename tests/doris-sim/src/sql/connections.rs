//! Who is connected to the SQL port: SHOW PROCESSLIST and KILL.

use super::errors::{Planner, sql_error};
use super::parse::Parser;
use super::proto::ColumnDef;
use super::{Fail, Outcome, Session};
use crate::accounts::{On, Privileges};
use crate::clock::format_ms;
use crate::{Release, Shared};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Notify;

/// A placeholder, since query IDs are not simulated.
const QUERY_ID: &str = "the simulator does not number statements";

/// An entry of SHOW PROCESSLIST.
#[derive(Debug)]
pub(crate) struct Connection {
    user: String,
    /// The client's address with its port.
    address: String,
    since: i64,
    db: String,
    /// Whether a statement is under way.
    busy: bool,
    /// When the connection received its latest statement.
    at: i64,
    state: &'static str,
    info: String,
    killed: Arc<Notify>,
}

/// Connections by ID.
pub(crate) type Connections = BTreeMap<u32, Connection>;

/// SHOW PROCESSLIST or KILL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    List,
    Kill { id: u32, connection: bool },
}

/// Parses SHOW PROCESSLIST or KILL. Returns `None` for any other statement.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Command>, String> {
    if p.words("SHOW PROCESSLIST") || p.words("SHOW FULL PROCESSLIST") {
        return Ok(Some(Command::List));
    }
    if !p.word("KILL") {
        return Ok(None);
    }
    let connection = !p.word("QUERY");
    let _ = connection && p.word("CONNECTION");
    Ok(Some(Command::Kill { id: p.uint()?, connection }))
}

pub(super) fn run(shared: &Shared, session: &Session, asked: &Command) -> Result<Outcome, Fail> {
    let release = shared.release();
    let (id, connection) = match asked {
        Command::List => return Ok(list(shared, session)),
        Command::Kill { id, connection } => (*id, *connection),
    };
    let world = shared.world();
    let refused = |code, text| Err(sql_error(release, Planner::Commands, code, text));
    let Some(found) = world.connections.get(&id) else {
        return refused(1094, format!("Unknown thread id: {id}"));
    };
    if found.user != session.who.name && !world.accounts.may(&session.who, Privileges::ADMIN, On::Cluster) {
        let what = if release < Release::V4_0 { "thread " } else { "thread or query: " };
        return refused(1095, format!("You are not owner of {what}{id}"));
    }
    if connection {
        found.killed.notify_one();
    }
    Ok(Outcome::Ok(0))
}

fn list(shared: &Shared, session: &Session) -> Outcome {
    let release = shared.release();
    let mut names = vec!["CurrentConnected", "Id", "User", "Host", "LoginTime", "Catalog", "Db", "Command", "Time"];
    names.extend(["State", "QueryId"]);
    names.extend((release >= Release::V4_0).then_some("TraceId"));
    names.push("Info");
    names.extend((release >= Release::V3_0).then_some(["FE", "CloudCluster"]).into_iter().flatten());
    let world = shared.world();
    let now = shared.clock.now_ms();
    let all = world.accounts.may(&session.who, Privileges::ADMIN, On::Cluster);
    let mut seen: Vec<_> = world.connections.iter().filter(|(_, c)| all || c.user == session.who.name).collect();
    // Imitates the iteration order of the FE's hash map.
    let places = (world.connections.len() * 4 / 3 + 1).next_power_of_two().max(16);
    seen.sort_by_key(|(id, _)| **id as usize % places);
    let rows = seen.into_iter().map(|(id, c)| {
        let current = match (Some(*id) == session.connection, release < Release::V3_0) {
            (true, _) => "Yes",
            (false, true) => "",
            (false, false) => "No",
        };
        let since = format_ms(c.since);
        let mut row = vec![
            current.to_owned(),
            id.to_string(),
            c.user.clone(),
            c.address.clone(),
            since.split('.').next().unwrap_or("").to_owned(),
            "internal".into(),
            c.db.clone(),
            if c.busy { "Query" } else { "Sleep" }.into(),
            ((now - c.at) / 1000).to_string(),
            c.state.into(),
            QUERY_ID.into(),
        ];
        row.extend((release >= Release::V4_0).then(String::new));
        row.push(if c.busy || release < Release::V3_0 { c.info.clone() } else { String::new() });
        if release >= Release::V3_0 {
            row.extend([shared.fe_addr.ip().to_string(), "NULL".into()]);
        }
        row.into_iter().map(|value| Some(value.into_bytes())).collect()
    });
    let rows = rows.collect();
    let new = release >= Release::V4_0;
    let kind = |name: &str| match name {
        "Id" if !new => 8,
        "Info" if !new => 252,
        "LoginTime" if new => 12,
        "Time" => 3,
        _ => 254,
    };
    Outcome::Rows(names.into_iter().map(|name| ColumnDef { name: name.to_owned(), kind: kind(name) }).collect(), rows)
}

/// Registers a connection, and returns its KILL signal.
pub(super) fn opened(shared: &Shared, session: &Session, id: u32, address: String) -> Arc<Notify> {
    let (now, killed) = (shared.clock.now_ms(), Arc::new(Notify::new()));
    let connection = Connection {
        user: session.who.name.clone(),
        address,
        since: now,
        db: String::new(),
        busy: false,
        at: now,
        state: "",
        info: String::new(),
        killed: killed.clone(),
    };
    shared.world().connections.insert(id, connection);
    killed
}

/// Unregisters a connection, if it was registered.
pub(super) fn closed(shared: &Shared, id: u32) {
    shared.world().connections.remove(&id);
}

/// Records the start of a statement.
pub(super) fn asked(shared: &Shared, session: &Session, sql: &str) {
    let now = shared.clock.now_ms();
    with(shared, session, |c| {
        (c.busy, c.at, c.state) = (true, now, "OK");
        sql.clone_into(&mut c.info);
    });
}

/// Records the end of a statement.
pub(super) fn answered(shared: &Shared, session: &Session, outcome: &Result<Outcome, Fail>) {
    let db = session.db.clone().unwrap_or_default();
    let release = shared.release();
    with(shared, session, |c| {
        (c.busy, c.db) = (false, db);
        c.state = match outcome {
            Ok(Outcome::Rows(..) | Outcome::Scan(..)) => "EOF",
            Ok(_) => "OK",
            Err(e) => {
                if release < Release::V3_0 {
                    c.info.clone_from(&e.text);
                }
                "ERR"
            }
        };
    });
}

fn with(shared: &Shared, session: &Session, f: impl FnOnce(&mut Connection)) {
    if let Some(id) = session.connection
        && let Some(connection) = shared.world().connections.get_mut(&id)
    {
        f(connection);
    }
}
