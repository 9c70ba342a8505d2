//! Follows a server and prints its row changes. It reconnects, and resumes from the point stored in STATE_FILE.
//!
//! ```sh
//! cargo run -p millstream-binlog --example follow -- mysql://repl:secret@127.0.0.1:3306 STATE_FILE
//! ```
//!
//! STATE_FILE.tables describes the tables at that point. Delete it if you edit STATE_FILE.
//!
//! Set `binlog_row_metadata=FULL` if you can. Otherwise, rows have no column names if their table is altered before
//! this program first sees them.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints")]

use std::{error::Error, fs, io, time::Duration};

use millstream_binlog::reader::{Lookahead, Table};
use millstream_binlog::{BinlogReader, Item, Outcome, ResumePoint};
use millstream_wire::{BinlogDump, ConnectOptions, Connection};

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> Result<(), Box<dyn Error>> {
    let (url, state) = std::env::args().nth(1).zip(std::env::args().nth(2)).ok_or("usage: follow URL STATE_FILE")?;
    let mut in_transaction = false;
    while let Err(error) = follow(&url.parse()?, &state, &mut in_transaction).await {
        if std::mem::take(&mut in_transaction) {
            println!("{}", Outcome::Interrupted); // The rows above will come again.
        }
        if !error.downcast_ref().is_some_and(millstream_wire::Error::is_retryable) {
            return Err(error.to_string().into());
        }
        eprintln!("{error}; reconnecting");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

async fn follow(server: &ConnectOptions, state: &str, in_transaction: &mut bool) -> Result<(), Box<dyn Error>> {
    let mut sql = Connection::connect(server).await?;
    sql.execute("SET autocommit = 1").await?; // A transaction would keep seeing an old catalog.
    let tables = &format!("{state}.tables");
    if !fs::exists(state)? {
        store(tables, &"")?;
        store(state, &ResumePoint::from(sql.binlog_position().await?))?;
    }
    let start: ResumePoint = fs::read_to_string(state)?.parse()?;

    let dump = BinlogDump::with_random_id(start.clone().into());
    let mut events = Connection::connect(server).await?.dump(dump).await?;
    let mut reader = BinlogReader::new(start);
    let mut lookahead = Lookahead::default();
    if fs::exists(tables)? {
        reader.restore_descriptions(&fs::read_to_string(tables)?)?;
    }

    while let Some(event) = events.next().await? {
        let mut items = reader.read(&event)?;
        while let Some(item) = items.next()? {
            match item {
                Item::Begin { .. } => *in_transaction = true,
                Item::Table(table) if table.needs_catalog() => look_up(table, server, &mut sql, &mut lookahead).await?,
                Item::Rows(rows) => {
                    let mut changes = rows.changes()?;
                    while let Some(change) = changes.next()? {
                        println!("{change}");
                    }
                }
                Item::Statement(query) => println!("{}", query.text()),
                Item::Savepoint(name) => println!("SAVEPOINT {name}"),
                Item::RollbackTo(name) => println!("ROLLBACK TO {name}"),
                Item::End { outcome, resume, descriptions, .. } => {
                    *in_transaction = false;
                    println!("{outcome}"); // The rows above count only if they are committed.
                    descriptions.map_or(Ok(()), |it| store(tables, &it))?;
                    store(state, resume)?;
                }
                Item::Progress { resume, descriptions, .. } => {
                    descriptions.map_or(Ok(()), |it| store(tables, &it))?;
                    store(state, resume)?;
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Supplies the table's column names, unless the rest of the binlog shows that they have changed since.
async fn look_up(
    table: &mut Table,
    server: &ConnectOptions,
    sql: &mut Connection,
    lookahead: &mut Lookahead,
) -> Result<(), Box<dyn Error>> {
    let columns = sql.query_all(&table.catalog_query()).await?;

    lookahead.begin(table, sql.binlog_position().await?);
    while let Some(start) = lookahead.next_dump() {
        let dump = BinlogDump { non_blocking: true, register: false, ..BinlogDump::with_random_id(start) };
        let mut events = Connection::connect(server).await?.dump(dump).await?;
        while let Some(event) = events.next().await? {
            if let Err(error) = lookahead.read(&event) {
                eprintln!("{error}"); // The rows before an unreadable event can still be printed.
                table.postpone_lookup();
                return Ok(());
            }
        }
    }
    lookahead.set_catalog(table, columns.rows()).unwrap_or_else(|error| eprintln!("{error}"));
    Ok(())
}

/// Replaces the file atomically, so that a kill cannot leave half of it.
fn store(path: &str, content: &impl ToString) -> io::Result<()> {
    fs::write(format!("{path}.new"), content.to_string())?;
    fs::rename(format!("{path}.new"), path)
}
