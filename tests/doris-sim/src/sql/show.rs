//! Parses and dispatches SHOW and DESC.

use super::describe::{self, index_format, table_comment};
use super::errors::{Planner, database, known_database, sql_error};
use super::lex::{Token, like};
use super::parse::{Name, Parser};
use super::privileges::{needs, needs_database, needs_table};
use super::proto::ColumnDef;
use super::schemata::Pushed;
use super::{Fail, Outcome, Session, cluster, partitions, schemata, variables};
use crate::accounts::{On, Privileges};
use crate::clock::format_ms;
use crate::table::{Schema, Table};
use crate::{Release, Shared};

/// A SHOW or DESC statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Show {
    Databases(Option<String>),
    Tables {
        db: Option<String>,
        like: Option<String>,
        full: bool,
    },
    Status {
        db: Option<String>,
        like: Option<String>,
    },
    Columns {
        table: Name,
        like: Option<String>,
        full: bool,
    },
    Describe {
        table: Name,
        all: bool,
    },
    CreateTable(Name),
    Partitions(Name),
    Constraints(Name),
    Data(Name),
    Variables {
        like: Option<String>,
        global: bool,
    },
    Configuration(Option<String>),
    Backends,
    RowPolicies,
    Frontends,
    Loads {
        db: Option<String>,
        stream: bool,
    },
    /// SHOW PROC. Only its privilege check is simulated.
    Proc,
}

/// Parses the rest of a SHOW statement.
pub(super) fn statement(p: &mut Parser) -> Result<Show, String> {
    if p.word("DATABASES") || p.word("SCHEMAS") {
        return pattern(p).map(Show::Databases);
    }
    if p.words("CREATE TABLE") {
        return p.table_name().map(Show::CreateTable);
    }
    if p.words("TABLE STATUS") {
        return Ok(Show::Status { db: p.optional_db()?, like: pattern(p)? });
    }
    if p.words("PARTITIONS FROM") {
        return p.table_name().map(Show::Partitions);
    }
    if p.words("DATA FROM") {
        return p.table_name().map(Show::Data);
    }
    if p.words("ROW POLICY") {
        return Ok(Show::RowPolicies);
    }
    if p.word("BACKENDS") {
        return Ok(Show::Backends);
    }
    if p.word("PROC") {
        return p.text().map(|_| Show::Proc);
    }
    if p.word("FRONTENDS") {
        return Ok(Show::Frontends);
    }
    let global = p.words("GLOBAL VARIABLES");
    if global || p.word("VARIABLES") || p.words("SESSION VARIABLES") {
        let named = p.words("WHERE Variable_name");
        let like = if named && p.symbol("=") { Some(p.text()?) } else { pattern(p)? };
        return Ok(Show::Variables { like, global });
    }
    let stream = p.words("STREAM LOAD");
    if stream || p.word("LOAD") {
        let db = p.optional_db()?;
        if p.words("WHERE LABEL") {
            let _ = p.symbol("=") || p.word("LIKE");
            let _ = p.text()?;
        }
        return Ok(Show::Loads { db, stream });
    }
    let full = p.word("FULL");
    if p.word("TABLES") {
        let db = p.optional_db()?;
        // The new planner only removes the quotes.
        let is_raw = p.release >= Release::V4_0 && p.word("LIKE");
        let like = if is_raw { Some(p.definition_text(str::to_owned)?) } else { pattern(p)? };
        return Ok(Show::Tables { db, like, full });
    }
    if p.words("CONSTRAINTS FROM") {
        return p.table_name().map(Show::Constraints);
    }
    if p.word("COLUMNS") || p.word("FIELDS") {
        if !p.word("FROM") {
            p.expect_word("IN")?;
        }
        let mut table = p.table_name()?;
        if let Some(db) = p.optional_db()? {
            table.db = Some(db);
        }
        return Ok(Show::Columns { table, like: pattern(p)?, full });
    }
    match p.peek() {
        Some(Token::Word(word)) => Err(format!("the simulator does not know SHOW {word}")),
        _ => p.fail("what is to be shown"),
    }
}

/// Parses an optional LIKE clause.
pub(super) fn pattern(p: &mut Parser) -> Result<Option<String>, String> {
    if p.word("LIKE") { p.text().map(Some) } else { Ok(None) }
}

/// A result set of string columns.
pub(super) fn table(names: &[&str], rows: Vec<Vec<Option<String>>>) -> Outcome {
    texts(names, 254, rows)
}

/// A result set whose columns all have the protocol type `kind`.
pub(super) fn texts(names: &[&str], kind: u8, rows: Vec<Vec<Option<String>>>) -> Outcome {
    let columns = names.iter().map(|n| ColumnDef { name: (*n).to_owned(), kind }).collect();
    let rows = rows.into_iter().map(|r| r.into_iter().map(|v| v.map(String::into_bytes)).collect()).collect();
    Outcome::Rows(columns, rows)
}

pub(super) fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

/// Whether a name matches an optional LIKE pattern.
fn fits(pattern: Option<&String>, name: &str) -> bool {
    pattern.is_none_or(|p| like(p, name))
}

/// Like [`fits`], but case-insensitive.
pub(super) fn fits_any_case(pattern: Option<&String>, name: &str) -> bool {
    pattern.is_none_or(|p| like(&p.to_lowercase(), &name.to_lowercase()))
}

pub(super) fn run(shared: &Shared, session: &Session, show: &Show) -> Result<Outcome, Fail> {
    match show {
        Show::Databases(like) => {
            let world = shared.world();
            let mut names: Vec<&str> = world.dbs.keys().map(String::as_str).chain(schemata::DATABASES).collect();
            names.retain(|name| {
                fits(like.as_ref(), name) && world.accounts.may(&session.who, Privileges::SHOW, On::Database(name))
            });
            names.sort_unstable();
            Ok(table(&["Database"], names.into_iter().map(|n| vec![some(n)]).collect()))
        }
        Show::Tables { db, like, full } => tables(shared, session, db.as_deref(), like.as_ref(), *full),
        Show::Status { db, like } => status(shared, session, db.as_deref(), like.as_ref()),
        Show::Columns { table, like, full } => of_table(shared, session, "SHOW COLUMNS", table, |t| {
            describe::show_columns(shared, session, t, *full, |name| fits_any_case(like.as_ref(), name))
        }),
        Show::Describe { table, all: false } => {
            of_table(shared, session, "DESCRIBE", table, |t| describe::describe(shared, session, t))
        }
        Show::Describe { table, all: true } => {
            of_table(shared, session, "DESCRIBE", table, |t| describe::describe_all(shared, session, t))
        }
        Show::CreateTable(name) => of_table(shared, session, "SHOW CREATE TABLE", name, |t| {
            let text = describe::create_table(shared, session, t);
            table(&["Table", "Create Table"], vec![vec![some(&t.name), Some(text)]])
        }),
        Show::Partitions(name) => with(shared, session, "SHOW PARTITIONS", name, |t| partitions::list(shared, t)),
        Show::Constraints(name) => with(shared, session, "SHOW CONSTRAINTS", name, |t| {
            table(&["Name", "Type", "Definition"], t.constraints.iter().map(|c| c.clone().map(Some).into()).collect())
        }),
        Show::Data(name) => with(shared, session, "SHOW DATA", name, partitions::sizes),
        Show::Variables { like, global } => Ok(variables::list(shared, session, *global, like.as_deref())),
        Show::Configuration(like) => {
            needs(shared, session, Planner::Tables, (Privileges::ADMIN, "ADMIN"), On::Cluster)?;
            cluster::configuration(shared, like.as_ref())
        }
        Show::RowPolicies => {
            needs(shared, session, Planner::Commands, (Privileges::ADMIN, "ADMIN"), On::Cluster)?;
            let listed = shared.standing("", |fault| match fault {
                crate::Fault::ListedRowPolicy { on } => Some(vec![Some(on.0.clone()), Some(on.1.clone())]),
                _ => None,
            });
            Ok(table(&["DbName", "TableName"], Vec::from_iter(listed)))
        }
        Show::Backends | Show::Frontends => {
            if shared.release() < Release::V4_0 {
                let rights = (Privileges::ADMIN_OR_NODE, "ADMIN/OPERATOR");
                needs(shared, session, Planner::Commands, rights, On::Cluster)?;
            }
            Ok(if *show == Show::Backends { cluster::backends(shared) } else { cluster::frontends(shared) })
        }
        Show::Proc => {
            needs(shared, session, Planner::Commands, (Privileges::ADMIN, "ADMIN"), On::Cluster)?;
            Err(sql_error(shared.release(), Planner::Commands, 1105, "the simulator does not know SHOW PROC"))
        }
        Show::Loads { db, stream } => {
            known_database(shared, session, db.as_deref())?;
            Ok(cluster::loads(shared, *stream))
        }
    }
}

/// Runs `f` on a table. The order of the existence and privilege checks depends on the command.
fn with<T>(
    shared: &Shared,
    session: &Session,
    command: &str,
    name: &Name,
    f: impl FnOnce(&Table) -> T,
) -> Result<T, Fail> {
    let db = database(shared, session, Planner::Commands, name.db.as_deref())?;
    let release = shared.release();
    let refused = |code, text| sql_error(release, Planner::Commands, code, text);
    let unknown_db = || refused(1049, format!("Unknown database '{db}'"));
    let exists = shared.world().dbs.contains_key(&db);
    if !exists && (release >= Release::V4_0 || command == "SHOW CREATE TABLE") {
        return Err(unknown_db());
    }
    if command != "SHOW CREATE TABLE" {
        needs_table(shared, session, command, (&db, &name.table))?;
    }
    let found = shared.world().dbs.get(&db).ok_or_else(unknown_db)?.tables.contains_key(&name.table);
    if found {
        needs_table(shared, session, command, (&db, &name.table))?;
    }
    let world = shared.world();
    let table = world.dbs.get(&db).and_then(|db| db.tables.get(&name.table));
    table.map(f).ok_or_else(|| match command {
        "SHOW PARTITIONS" | "SHOW DATA" if release >= Release::V4_0 => {
            refused(1105, format!("errCode = 7, detailMessage = table not found, tableName={}", name.table))
        }
        _ => refused(1051, format!("Unknown table '{}'", name.table)),
    })
}

/// Like [`with`], but passes only the schema, so it also works for `information_schema`.
fn of_table(
    shared: &Shared,
    session: &Session,
    command: &str,
    name: &Name,
    f: impl FnOnce(&Schema) -> Outcome,
) -> Result<Outcome, Fail> {
    let system =
        database(shared, session, Planner::Commands, name.db.as_deref()).is_ok_and(|db| schemata::is_system(&db));
    match system.then(|| schemata::table(shared, session, &name.table, &Pushed::default())).flatten() {
        Some((schema, ..)) => Ok(f(&schema)),
        None => with(shared, session, command, name, |t| f(&t.schema)),
    }
}

/// SHOW TABLES.
fn tables(
    shared: &Shared,
    session: &Session,
    db: Option<&str>,
    like: Option<&String>,
    full: bool,
) -> Result<Outcome, Fail> {
    let db = known_database(shared, session, db)?;
    let release = shared.release();
    if schemata::is_system(&db) {
        let text = format!("the simulator does not list the tables of {db}");
        return Err(sql_error(release, Planner::Commands, 1105, text));
    }
    if let Some(forbidden) = like.and_then(|like| like.chars().find(|c| "<([{^=$!|]})?*+>@".contains(*c))) {
        return Err(sql_error(release, Planner::Commands, 1105, format!("Forbidden charactor: '{forbidden}'")));
    }
    let head = format!("Tables_in_{db}");
    let mut names = vec![head.as_str()];
    if full {
        names.extend(["Table_type", "Storage_format"]);
        names.extend((release >= Release::V3_0).then_some("Inverted_index_storage_format"));
    }
    let world = shared.world();
    let rows = world.dbs.get(&db).into_iter().flat_map(|d| &d.tables).filter(|(name, _)| {
        fits(like, name) && world.accounts.may(&session.who, Privileges::SHOW, On::Table(&db, name))
    });
    let rows = rows.map(|(name, t)| {
        let mut row = vec![some(name), some("BASE TABLE"), some("V2"), some(index_format(release, &t.schema))];
        row.truncate(names.len());
        row
    });
    let rows = rows.collect();
    Ok(table(&names, rows))
}

/// SHOW TABLE STATUS. In Doris, its numbers lag until the BEs report them.
fn status(shared: &Shared, session: &Session, db: Option<&str>, like: Option<&String>) -> Result<Outcome, Fail> {
    const TEXT: u8 = 254;
    const NUMBER: u8 = 8;
    const TIME: u8 = 12;
    let columns = [
        ("Name", TEXT),
        ("Engine", TEXT),
        ("Version", NUMBER),
        ("Row_format", TEXT),
        ("Rows", NUMBER),
        ("Avg_row_length", NUMBER),
        ("Data_length", NUMBER),
        ("Max_data_length", NUMBER),
        ("Index_length", NUMBER),
        ("Data_free", NUMBER),
        ("Auto_increment", NUMBER),
        ("Create_time", TIME),
        ("Update_time", TIME),
        ("Check_time", TIME),
        ("Collation", TEXT),
        ("Checksum", NUMBER),
        ("Create_options", TEXT),
        ("Comment", TEXT),
    ];
    let db = database(shared, session, Planner::Commands, db)?;
    needs_database(shared, session, Privileges::SHOW, &db)?;
    // Since 4.0, this runs as a SELECT, so an unknown database gives an empty result.
    if shared.release() < Release::V4_0 {
        known_database(shared, session, Some(&db))?;
    }
    let now = format_ms(shared.clock.now_ms());
    let now = now.split('.').next();
    let world = shared.world();
    let tables = world.dbs.get(&db).into_iter().flat_map(|d| &d.tables).filter(|(name, _)| {
        fits(like, name) && world.accounts.may(&session.who, Privileges::SHOW, On::Table(&db, name))
    });
    let rows = tables.map(|(name, t)| {
        let mut row = vec![None; columns.len()];
        let rows = t.rows.to_string();
        let comment = table_comment(shared.release(), &t.schema);
        let values = [
            (0, Some(name.as_str())),
            (1, Some("Doris")),
            (4, Some(rows.as_str())),
            (5, Some("0")),
            (6, Some("0")),
            (11, now),
            (12, now),
            (14, Some("utf-8")),
            (17, Some(comment)),
        ];
        for (at, value) in values {
            row[at] = value.map(|v| v.as_bytes().to_vec());
        }
        row
    });
    let columns = columns.iter().map(|(name, kind)| ColumnDef { name: (*name).to_owned(), kind: *kind }).collect();
    Ok(Outcome::Rows(columns, rows.collect()))
}
