//! DROP, TRUNCATE and RECOVER of tables.

use super::alter::in_db;
use super::errors::{Planner, sql_error};
use super::exec::db_of;
use super::parse::{Name, Parser};
use super::privileges::{needs, needs_on};
use super::{Fail, Outcome, Session};
use crate::accounts::{On, Privileges};
use crate::alter::Refused;
use crate::knob::Fault;
use crate::{Release, Shared};
use std::sync::Arc;

/// A statement that acts on a whole table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Tables {
    Drop {
        table: Name,
        if_exists: bool,
        force: bool,
    },
    Truncate {
        table: Name,
        force: bool,
    },
    Recover {
        table: Name,
        id: Option<i64>,
        new: Option<String>,
    },
    /// CREATE TABLE … LIKE …
    Copy {
        table: Name,
        like: Name,
    },
}

/// Parses DROP, TRUNCATE or RECOVER of a table, or CREATE TABLE … LIKE. Returns `None` for any other statement.
pub(super) fn statement(p: &mut Parser) -> Result<Option<Tables>, String> {
    Ok(Some(if p.words("DROP TABLE") {
        let if_exists = p.words("IF EXISTS");
        Tables::Drop { table: p.table_name()?, if_exists, force: p.word("FORCE") }
    } else if p.words("TRUNCATE TABLE") {
        let table = p.table_name()?;
        if p.word("PARTITION") || p.word("PARTITIONS") {
            return Err("the simulator does not empty single partitions".into());
        }
        Tables::Truncate { table, force: p.release >= Release::V3_0 && p.word("FORCE") }
    } else if p.words("RECOVER TABLE") {
        let table = p.table_name()?;
        let id = p.number().ok().and_then(|id| id.parse().ok());
        Tables::Recover { table, id, new: if p.word("AS") { Some(p.name()?) } else { None } }
    } else {
        return copy(p);
    }))
}

/// Parses CREATE TABLE … LIKE. Returns `None` for any other statement.
fn copy(p: &mut Parser) -> Result<Option<Tables>, String> {
    let start = p.at;
    if p.words("CREATE TABLE") {
        p.words("IF NOT EXISTS");
        if let Ok(table) = p.table_name()
            && p.word("LIKE")
        {
            return Ok(Some(Tables::Copy { table, like: p.table_name()? }));
        }
    }
    p.at = start;
    Ok(None)
}

pub(super) fn run(shared: &Shared, session: &Session, statement: &Tables) -> Result<Outcome, Fail> {
    match statement {
        Tables::Drop { table, if_exists, force } => drop(shared, session, table, *if_exists, *force)?,
        Tables::Truncate { table, force } => {
            let db = db_of(session, table.db.as_deref())?;
            let on = On::Table(&db, &table.table);
            needs(shared, session, Planner::Commands, (Privileges::LOAD, "LOAD"), on)?;
            let truncate = Truncate { db, table: table.table.clone(), force: *force };
            let late = |f: &Fault| if let Fault::TruncateLate { ms } = f { Some(*ms) } else { None };
            // The delay applies only to statements that arrive over a connection.
            let name = format!("{}.{}", truncate.db, truncate.table);
            match session.connection.and_then(|_| shared.knob(&name, "", late)) {
                Some(ms) => return Ok(Outcome::Later(ms, truncate)),
                None => truncate.run(shared)?,
            }
        }
        Tables::Recover { table, id, new } => {
            let db = db_of(session, table.db.as_deref())?;
            let rights = Privileges::ALTER.and(Privileges::CREATE);
            needs_on(shared, session, rights, "RECOVERY", (&db, &table.table))?;
            in_db(shared, &db, |db, _| db.recover(&table.table, *id, new.as_deref()))?;
        }
        Tables::Copy { table, like } => {
            let (release, of) = (shared.release(), &like.table);
            for (name, right) in [(like, (Privileges::SELECT, "SELECT")), (table, (Privileges::CREATE, "CREATE"))] {
                let db = db_of(session, name.db.as_deref())?;
                needs(shared, session, Planner::Commands, right, On::Table(&db, &name.table))?;
            }
            let db = db_of(session, like.db.as_deref())?;
            let why = match shared.world().dbs.get(&db) {
                Some(found) if found.has(of) => {
                    return Err(sql_error(release, Planner::Commands, 1105, "the simulator does not copy tables"));
                }
                Some(_) => format!("Unknown table '{of}'"),
                None => format!("Unknown database '{db}'"),
            };
            let text = format!("Failed to execute CREATE TABLE LIKE {of}. Reason: errCode = 2, detailMessage = {why}");
            return Err(sql_error(release, Planner::Commands, 1105, text));
        }
    }
    Ok(Outcome::Ok(0))
}

fn drop(shared: &Shared, session: &Session, table: &Name, if_exists: bool, force: bool) -> Result<(), Fail> {
    let (release, name) = (shared.release(), &table.table);
    let db = db_of(session, table.db.as_deref())?;
    needs(shared, session, Planner::Commands, (Privileges::DROP, "DROP"), On::Table(&db, name))?;
    let dropped = in_db(shared, &db, |found, _| {
        if found.views.contains_key(name) {
            return Err(wrong_object(release, (&db, name), "TABLE", "VIEW"));
        }
        match found.drop_table(name, force)? {
            false if !if_exists => Err(Refused::Coded(1109, format!("Unknown table '{name}' in {db}"))),
            _ => Ok(()),
        }
    });
    dropped.map_err(|e| match shared.world().dbs.contains_key(&db) {
        // Doris 2.1 adds the `errCode` prefix to this message twice.
        true if release < Release::V3_0 => Fail { text: format!("errCode = 2, detailMessage = {}", e.text), ..e },
        _ => e,
    })
}

/// DROP TABLE of a view, or the other way round.
pub(super) fn wrong_object(release: Release, (db, name): (&str, &str), wanted: &str, found: &str) -> Refused {
    let advice = if release < Release::V3_0 { String::new() } else { format!(". Use 'DROP {found} {db}.{name}'.") };
    Refused::Coded(1347, format!("'{db}.{name}' is not {wanted}{advice}"))
}

/// A validated TRUNCATE.
#[derive(Debug)]
pub(super) struct Truncate {
    db: String,
    table: String,
    force: bool,
}

impl Truncate {
    pub(super) fn run(&self, shared: &Shared) -> Result<(), Fail> {
        in_db(shared, &self.db, |db, _| db.truncate(shared.release(), &self.table, self.force))
    }

    /// Truncates after `ms` milliseconds, even if the connection closes meanwhile.
    pub(super) async fn late(self, shared: Arc<Shared>, ms: u64) -> Result<(), Fail> {
        let work = tokio::spawn(async move {
            shared.clock.sleep(ms).await;
            self.run(&shared)
        });
        work.await
            .unwrap_or_else(|_| Err(sql_error(Release::V4_0, Planner::Commands, 1105, "the simulator has failed")))
    }
}
