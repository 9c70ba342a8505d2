//! The FE's SQL port. It supports only the statements and commands that tests need.

mod alter;
mod cluster;
mod connections;
mod database_properties;
mod ddl;
mod delegated;
mod delete;
mod describe;
mod errors;
mod exec;
mod expr;
mod expression_limits;
mod floats;
mod functions;
mod grant;
pub(crate) mod http;
mod lex;
mod names;
mod parse;
mod partitions;
mod planner;
mod privileges;
mod proto;
mod query;
mod schemata;
mod select;
mod settings;
mod show;
mod show_transaction;
mod syntax;
mod tables;
mod transaction;
mod union;
mod value;
mod variables;
mod view;

use super::Shared;
use super::accounts::{Identity, Proof};
use super::socket::Socket;
pub(crate) use connections::Connections;
pub(crate) use describe::usual_index_format;
use lex::Token;
pub(crate) use lex::like;
use millstream_wire::codec::{ParseError, Reader};
use proto::{ColumnDef, Wire};
use select::Scan;
use std::collections::HashMap;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
pub(crate) use variables::Globals;
pub(crate) use view::View;

/// An error reply.
#[derive(Debug)]
pub(crate) struct Fail {
    code: u16,
    state: &'static str,
    text: String,
}

fn fail(code: u16, state: &'static str, text: impl Into<String>) -> Fail {
    Fail { code, state, text: text.into() }
}

/// The state of one connection.
#[derive(Debug)]
pub(crate) struct Session {
    /// The connection ID, if the session is in the process list.
    connection: Option<u32>,
    /// The authenticated account.
    who: Identity,
    db: Option<String>,
    show_hidden: bool,
    /// Whether the session belongs to a test's `DorisSim::sql` call, which query queues, version caches and dead BEs do
    /// not affect.
    is_direct: bool,
    variables: HashMap<String, String>,
    /// Set after BEGIN.
    txn: Option<transaction::Open>,
    /// The keys that a DELETE matched before `Fault::SlowDelete` delayed it.
    deleted_keys: Option<Vec<Vec<u8>>>,
}

impl Session {
    fn new(who: Identity) -> Self {
        Self {
            connection: None,
            who,
            db: None,
            show_hidden: false,
            is_direct: false,
            variables: HashMap::new(),
            txn: None,
            deleted_keys: None,
        }
    }
}

/// A statement's answer.
enum Outcome {
    Ok(u64),
    /// OK with affected rows and a transaction's info string.
    Remark(u64, String),
    /// A committed transaction. The reply is sent once its rows are visible.
    Committed(u64, transaction::Committed),
    /// The connection closes without a reply.
    Lost,
    /// A TRUNCATE that runs and replies after this many milliseconds.
    Later(u64, tables::Truncate),
    Rows(Vec<ColumnDef>, Vec<Vec<Option<Vec<u8>>>>),
    Scan(Vec<ColumnDef>, Scan),
}

/// The next connection ID. It has several digits from the start, so that comparisons with recordings always mask it.
static NEXT_THREAD: AtomicU32 = AtomicU32::new(10);

/// Serves one connection.
pub(crate) async fn serve(stream: Socket, shared: Arc<Shared>) {
    // Errors from a disconnected client are ignored.
    drop(session(stream, &shared).await);
}

async fn session(stream: Socket, shared: &Arc<Shared>) -> io::Result<()> {
    let thread = NEXT_THREAD.fetch_add(1, Ordering::Relaxed);
    let greeted = Wire::new(stream).login(thread, shared.opts().sql_tls.as_ref()).await?;
    let Some((mut wire, login)) = greeted else { return Ok(()) };
    let proof = Proof::Scrambled(&login.proof, &login.salt);
    let who = shared.world().accounts.login(&login.user, &wire.peer(), proof);
    let mut session = match who {
        Ok(who) => Session::new(who),
        Err(text) => return wire.err(1045, "28000", &text).await,
    };
    variables::begin(shared, &mut session);
    if let Some(db) = login.db
        && let Err(e) = exec::use_db(shared, &mut session, &db)
    {
        return wire.err(e.code, e.state, &e.text).await;
    }
    session.connection = Some(thread);
    let killed = connections::opened(shared, &session, thread, wire.address());
    let _open = Open(shared, thread);
    wire.ok(0).await?;
    let ended = tokio::select! {
        biased;
        // No statement is read after a KILL, but work that has started still completes.
        () = killed.notified() => Ok(()),
        ended = commands(&mut wire, shared, &mut session) => ended,
    };
    transaction::session_ends(shared, &mut session);
    ended
}

/// Unregisters the connection when dropped.
struct Open<'a>(&'a Shared, u32);

impl Drop for Open<'_> {
    fn drop(&mut self) {
        connections::closed(self.0, self.1);
    }
}

async fn commands(wire: &mut Wire, shared: &Arc<Shared>, session: &mut Session) -> io::Result<()> {
    let mut prepared: HashMap<u32, Vec<Token>> = HashMap::new();
    let mut next_statement = 1;
    while let Some(message) = wire.command().await? {
        let (command, body) = message.split_first().ok_or(io::ErrorKind::InvalidData)?;
        let text = String::from_utf8_lossy(body);
        match command {
            1 => return Ok(()),
            2 => match exec::use_db(shared, session, &text) {
                Ok(()) => wire.ok(0).await?,
                Err(e) => wire.err(e.code, e.state, &e.text).await?,
            },
            3 => {
                if query(wire, shared, session, &text).await?.is_break() {
                    return Ok(());
                }
            }
            4 => {
                let table = text.split('\0').next().unwrap_or("").to_owned();
                match exec::field_list(shared, session, &table) {
                    Ok(columns) => {
                        wire.definitions(&columns);
                        wire.end_fields().await?;
                    }
                    Err(e) => wire.err(e.code, e.state, &e.text).await?,
                }
            }
            14 => wire.ok(0).await?,
            22 => match lex::tokens(&text) {
                Ok(tokens) => {
                    let params = tokens.iter().filter(|t| **t == Token::Symbol("?")).count();
                    let params = u16::try_from(params).map_err(io::Error::other)?;
                    prepared.insert(next_statement, tokens);
                    wire.prepared(next_statement, params).await?;
                    next_statement += 1;
                }
                Err(e) => wire.err(1064, "42000", &e).await?,
            },
            23 => match execute(shared, session, &prepared, body) {
                Ok(outcome) => answer(wire, outcome, true).await?,
                Err(e) => wire.err(e.code, e.state, &e.text).await?,
            },
            25 => {
                // COM_STMT_CLOSE has no answer.
                if let Ok(id) = Reader::new(body).u32_le("statement_id") {
                    prepared.remove(&id);
                }
            }
            other => wire.err(1047, "08S01", &format!("Unsupported command({other})")).await?,
        }
    }
    Ok(())
}

/// Answers the statements of a COM_QUERY, up to the first error. Breaks if the connection must close.
async fn query(
    wire: &mut Wire,
    shared: &Arc<Shared>,
    session: &mut Session,
    text: &str,
) -> io::Result<ControlFlow<()>> {
    let statements = if wire.multi_statements { lex::statements(text) } else { vec![text] };

    for (number, statement) in (1..).zip(&statements) {
        wire.has_more_results = number < statements.len();
        let mut outcome = received(shared, session, statement).await;
        if let Ok(Outcome::Later(ms, truncate)) = outcome {
            outcome = truncate.late(shared.clone(), ms).await.map(|()| Outcome::Ok(0));
            connections::answered(shared, session, &outcome);
        }

        match outcome {
            Ok(Outcome::Lost) => return Ok(ControlFlow::Break(())),
            Ok(Outcome::Committed(affected, txn)) => match transaction::visible(shared, &txn).await {
                Some(remark) => wire.ok_with(affected, &remark).await?,
                None => return Ok(ControlFlow::Break(())),
            },
            Ok(outcome) => answer(wire, outcome, false).await?,
            Err(e) => {
                wire.has_more_results = false;
                wire.err(e.code, e.state, &e.text).await?;
                break;
            }
        }
    }
    Ok(ControlFlow::Continue(()))
}

/// Records a statement from the SQL port, and runs it unless `NthStatementFails` prevents that.
async fn received(shared: &Shared, session: &mut Session, text: &str) -> Result<Outcome, Fail> {
    if let Some(statements) = crate::lock(&shared.statements).as_mut() {
        statements.push(text.to_owned());
    }
    let failure = crate::lock(&shared.knobs).count_statement(text, shared.clock.now_ms());
    let Some((message, applied)) = failure else { return answered(shared, session, text).await };
    if applied && let Ok(Outcome::Later(ms, truncate)) = answered(shared, session, text).await {
        shared.clock.sleep(ms).await;
        connections::answered(shared, session, &truncate.run(shared).map(|()| Outcome::Ok(0)));
    }
    Err(exec::detail(message))
}

/// Runs a statement, and shows it in the process list meanwhile.
async fn answered(shared: &Shared, session: &mut Session, text: &str) -> Result<Outcome, Fail> {
    let fails =
        |f: &crate::Fault| if let crate::Fault::StatementFails { message } = f { Some(message.clone()) } else { None };
    if let Some(message) = shared.knob(text, "", fails) {
        return Err(fail(1105, "HY000", format!("errCode = 2, detailMessage = {message}")));
    }
    connections::asked(shared, session, text);
    let selects = text.trim_start().get(..6).is_some_and(|word| word.eq_ignore_ascii_case("SELECT"));
    let deletes = text.trim_start().get(..6).is_some_and(|word| word.eq_ignore_ascii_case("DELETE"));
    let slow_delete =
        |f: &crate::Fault| if let crate::Fault::SlowDelete { ms } = f { Some(*ms).filter(|_| deletes) } else { None };
    if let Some(ms) = shared.knob(text, text, slow_delete) {
        session.deleted_keys = delete::read_keys(shared, session, text);
        shared.clock.sleep(ms).await;
    }
    let slow = shared.knob(text, text, |fault| match fault {
        super::Fault::SlowPartitions { ms } if text.starts_with("SHOW PARTITIONS") => Some((0, *ms)),
        super::Fault::SlowSelect { before_ms, after_ms } if selects => Some((*before_ms, *after_ms)),
        _ => None,
    });
    if let Some((before, _)) = slow {
        shared.clock.sleep(before).await;
    }
    let outcome = match shared.ignores_statement(text) {
        true => Ok(Outcome::Ok(0)),
        false => exec::run(shared, session, shared.misread_statement(text).as_deref().unwrap_or(text)),
    };
    session.deleted_keys = None;
    if outcome.is_ok() {
        shared.journal_statement(text);
    }
    if let Some((_, after)) = slow {
        shared.clock.sleep(after).await;
    }
    if !matches!(outcome, Ok(Outcome::Later(..))) {
        connections::answered(shared, session, &outcome);
    }
    outcome
}

fn execute(
    shared: &Shared,
    session: &mut Session,
    prepared: &HashMap<u32, Vec<Token>>,
    body: &[u8],
) -> Result<Outcome, Fail> {
    let broken = |e: ParseError| fail(1210, "HY000", format!("Incorrect arguments to EXECUTE: {e}"));
    let mut r = Reader::new(body);
    let id = r.u32_le("statement_id").map_err(broken)?;
    let tokens = prepared.get(&id).ok_or_else(|| fail(1243, "HY000", format!("Unknown prepared statement {id}")))?;
    r.bytes(5, "flags and iterations").map_err(broken)?;
    let count = tokens.iter().filter(|t| **t == Token::Symbol("?")).count();
    let mut values = parameters(&mut r, count).map_err(broken)?.into_iter();
    let bound: Vec<Token> = tokens
        .iter()
        .map(|t| match t {
            Token::Symbol("?") => match values.next().flatten() {
                None => Token::Word("NULL".into()),
                Some(v) => Token::Text(v),
            },
            t => t.clone(),
        })
        .collect();
    exec::run_tokens(shared, session, bound, "a prepared statement")
}

/// The parameters of COM_STMT_EXECUTE as text.
fn parameters(r: &mut Reader<'_>, count: usize) -> Result<Vec<Option<String>>, ParseError> {
    if count == 0 {
        return Ok(Vec::new());
    }
    let nulls = r.bytes(count.div_ceil(8), "null_bitmap")?;
    if r.u8("new_params_bind_flag")? != 1 {
        return Err(ParseError::new("new_params_bind_flag", millstream_wire::codec::ParseErrorKind::Unsupported, 0));
    }
    let types = r.bytes(count * 2, "parameter_type")?;
    let mut out = Vec::new();
    for i in 0..count {
        if nulls[i / 8] >> (i % 8) & 1 == 1 {
            out.push(None);
            continue;
        }
        let (kind, unsigned) = (types[i * 2], types[i * 2 + 1] & 0x80 != 0);
        let width = match kind {
            1 => 1,
            2 => 2,
            3 => 4,
            8 => 8,
            _ => 0,
        };
        out.push(Some(match kind {
            1 | 2 | 3 | 8 => {
                let raw = r.uint_le(width, "value")?;
                let shift = 64 - 8 * width;
                if unsigned { raw.to_string() } else { ((raw << shift).cast_signed() >> shift).to_string() }
            }
            4 => f32::from_bits(r.u32_le("value")?).to_string(),
            5 => f64::from_bits(r.u64_le("value")?).to_string(),
            6 => {
                out.push(None);
                continue;
            }
            15 | 246 | 249..=254 => String::from_utf8_lossy(r.lenenc_bytes("value")?).into_owned(),
            k => return Err(ParseError::new("parameter_type", millstream_wire::codec::ParseErrorKind::BadTag(k), 0)),
        }));
    }
    Ok(out)
}

async fn answer(wire: &mut Wire, outcome: Outcome, binary: bool) -> io::Result<()> {
    let strings = |mut columns: Vec<ColumnDef>| {
        if binary {
            // Binary rows carry every value as a string.
            columns.iter_mut().for_each(|c| c.kind = 253);
        }
        columns
    };
    match outcome {
        Outcome::Ok(affected) | Outcome::Committed(affected, _) => wire.ok(affected).await,
        Outcome::Remark(affected, remark) => wire.ok_with(affected, &remark).await,
        Outcome::Lost | Outcome::Later(..) => Err(io::ErrorKind::ConnectionReset.into()),
        Outcome::Rows(columns, rows) => {
            wire.columns(&strings(columns));
            for row in &rows {
                let values = row.iter().map(Option::as_deref);
                if binary {
                    wire.binary_row(values)
                } else {
                    wire.row(values)
                }
                wire.flush_if_large().await?;
            }
            wire.end_rows().await
        }
        Outcome::Scan(columns, scan) => {
            wire.columns(&strings(columns));
            for (row, version) in scan.rows() {
                let version = if scan.wants_version() { version.to_string() } else { String::new() };
                let (mut values, mut out) = (Vec::new(), Vec::new());
                scan.output(row, version.as_bytes(), &mut values, &mut out);
                if binary {
                    wire.binary_row(out.iter().copied())
                } else {
                    wire.row(out.iter().copied())
                }
                wire.flush_if_large().await?;
            }
            wire.end_rows().await
        }
    }
}

/// Runs a statement as `root`, without a connection.
pub(crate) fn run_local(shared: &Shared, statement: &str) -> Result<Vec<Vec<Option<String>>>, String> {
    let mut session = Session { is_direct: true, ..Session::new(Identity::anywhere("root")) };
    let outcome = exec::run(shared, &mut session, statement).map_err(|e| e.text)?;
    let text = |v: &[u8]| String::from_utf8_lossy(v).into_owned();
    Ok(match outcome {
        Outcome::Ok(_) | Outcome::Remark(..) | Outcome::Committed(..) | Outcome::Lost | Outcome::Later(..) => {
            Vec::new()
        }
        Outcome::Rows(_, rows) => rows.iter().map(|r| r.iter().map(|v| v.as_deref().map(text)).collect()).collect(),
        Outcome::Scan(_, scan) => scan
            .rows()
            .map(|(row, version)| {
                let version = version.to_string();
                let (mut values, mut out) = (Vec::new(), Vec::new());
                scan.output(row, version.as_bytes(), &mut values, &mut out);
                out.iter().map(|v| v.map(text)).collect()
            })
            .collect(),
    })
}

/// The encoded rows that match `condition`, which is the SQL after WHERE.
pub(crate) fn stored_rows(
    shared: &Shared,
    table: select::Source,
    condition: &str,
    deleted_too: bool,
) -> Result<Vec<Vec<u8>>, String> {
    let mut session = Session::new(Identity::anywhere("root"));
    session.show_hidden = deleted_too;
    let parser = parse::Parser::new(shared.release(), &format!("SELECT * FROM t WHERE {condition}"));
    if let parse::Statement::Select(query) = parser.and_then(|mut p| p.parse()).map_err(|e| e.text)?
        && let select::Selected::Scan(_, scan) =
            select::select(shared, &session, &query, table, shared.opts().counting).map_err(|e| e.text)?
    {
        return Ok(scan.rows().map(|(row, _)| row.to_vec()).collect());
    }
    Err(format!("{condition} does not select rows"))
}

/// The table a CREATE TABLE makes, for tests.
#[cfg(test)]
pub(crate) fn table_of(id: i64, statement: &str) -> super::table::Table {
    match parse::Parser::new(super::Release::V4_0, statement).unwrap().parse().unwrap() {
        parse::Statement::CreateTable(definition) => ddl::table_of(id, &definition),
        other => panic!("{other:?}"),
    }
}
