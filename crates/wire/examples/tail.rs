//! Streams a server's binlog from its current position. Prints the type code, size and end position of each event.
//!
//! ```sh
//! MYSQL_PWD=secret cargo run -p millstream-wire --example tail -- 127.0.0.1 3306 repl
//! ```
//!
//! To decode the events, pass each one to `BinlogReader::read` in `millstream-binlog`.

#![allow(clippy::print_stdout, reason = "an example prints")]

use std::error::Error;
use std::io::Write;

use millstream_wire::codec::Reader;
use millstream_wire::{BinlogDump, ConnectOptions, Connection};

/// Prints events to `out`, and stops after the first event of type `until`.
pub(crate) async fn run(
    options: &ConnectOptions,
    until: Option<u8>,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let mut connection = Connection::connect(options).await?;
    let start = connection.binlog_position().await?;
    writeln!(out, "from {start} of {}", connection.server_version())?;

    let mut dump = BinlogDump::with_random_id(start.into());
    dump.register = false;
    let mut stream = connection.dump(dump).await?;
    while let Some(event) = stream.next().await? {
        // Every event starts with a 19-byte header.
        let mut header = Reader::new(&event);
        let timestamp = header.u32_le("timestamp")?;
        let event_type = header.u8("event type")?;
        let server_id = header.u32_le("server id")?;
        let length = header.u32_le("length")?;
        let end = header.u32_le("end")?;
        writeln!(out, "type {event_type}, {length} bytes, ends at {end}, time {timestamp}, server {server_id}")?;
        if until == Some(event_type) {
            break;
        }
    }
    Ok(())
}

#[allow(dead_code, reason = "a test calls what main calls")]
#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(host), Some(port), Some(user)) = (args.next(), args.next(), args.next()) else {
        return Err("usage: MYSQL_PWD=… tail HOST PORT USER".into());
    };
    let password = std::env::var("MYSQL_PWD").unwrap_or_default();
    let options = ConnectOptions::tcp(host, port.parse()?).user(user).password(password);
    run(&options, None, &mut std::io::stdout()).await
}
