//! Prints a binlog file: each event, and the values of each row.
//!
//! ```sh
//! cargo run -p millstream-binlog --example print -- /var/lib/mysql/binlog.000001
//! ```

#![allow(clippy::print_stdout, reason = "an example prints")]

use std::error::Error;
use std::fs::File;
use std::io::{Read, Write};

use millstream_binlog::event::{Event, EventBody};
use millstream_binlog::{BinlogFile, BinlogReader, Item, Position};

/// The server's maximum event size.
const MAX_EVENT: usize = 1 << 30;

/// Reads a binlog from any reader and writes it as text.
pub(crate) fn run(input: impl Read, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let mut file = BinlogFile::new(input, MAX_EVENT)?;
    let mut reader = BinlogReader::new(Position::new("", file.offset()));
    while let Some(raw) = file.next()? {
        write!(out, "{}", raw.offset)?;
        let mut items = reader.read(raw.bytes)?;
        while let Some(entry) = items.next_entry()? {
            if let Some(event) = entry.event {
                print(&event, entry.item, out)?;
            }
        }
    }
    Ok(())
}

fn print(event: &Event<'_>, item: Item<'_>, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    write!(out, "\t{}", event.header.event_type.name())?;
    match (item, event.body) {
        (_, EventBody::Query(query)) => writeln!(out, " {}", query.text())?,
        (Item::Begin { gtid: Some(gtid), .. }, _) => writeln!(out, " {gtid}")?,
        (Item::Table(table), _) => writeln!(out, " {table}")?,
        (Item::Incident { message, .. }, _) => writeln!(out, " lost changes: {}", String::from_utf8_lossy(message))?,
        (Item::Rows(rows), _) => {
            writeln!(out)?;
            let mut changes = rows.changes()?;
            while let Some(change) = changes.next()? {
                match (change.before, change.after) {
                    (Some(before), Some(after)) => writeln!(out, "\t< {before}\n\t> {after}")?,
                    (Some(before), None) => writeln!(out, "\t- {before}")?,
                    (None, Some(after)) => writeln!(out, "\t+ {after}")?,
                    (None, None) => {}
                }
            }
        }
        _ => writeln!(out)?,
    }
    Ok(())
}

#[allow(dead_code, reason = "a test calls what main calls")]
fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::args().nth(1).ok_or("usage: print FILE")?;
    run(File::open(path)?, &mut std::io::stdout())
}
