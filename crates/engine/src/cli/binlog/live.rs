//! Reads the binlog from a running server.

use std::io::Write;
use std::time::Duration;

use millstream_binlog::event::{Checksum, Event, EventBody};
use millstream_binlog::reader::{BoundedDump, DumpEnd, Table};
use millstream_binlog::{
    BinlogReader, DecoderOptions, EventDecoder, EventType, GtidSet, MariaGtidPos, Position, PositionTracker,
};
use millstream_wire::statements::{Ask, statement};
use millstream_wire::{BinlogDump, BinlogStream, ConnectOptions, Connection, DumpStart};
use tokio::runtime::Runtime;

use crate::cli::binlog::catalog::{Catalog, Need};
use crate::cli::binlog::error::Error;
use crate::cli::binlog::stats::Summary;
use crate::cli::binlog::waiter::Waiter;
use crate::cli::binlog::walk::{Flow, LookUp, Walk};
use crate::cli::binlog::{Options, Place};

/// A dump ends before a commit that is not yet durable.
const BETWEEN_DUMPS: Duration = Duration::from_millis(50);

/// A server to read the binlog from.
#[derive(Clone, Debug)]
pub(crate) struct Live {
    /// How to connect.
    pub(crate) connect: ConnectOptions,
    /// The server's address without credentials, for messages.
    pub(crate) at: String,
    /// Where to start.
    pub(crate) start: LiveStart,
    /// Whether to keep waiting for new events at the end of the binlog.
    pub(crate) follow: bool,
    /// The server ID to connect with. No other replica may use it.
    pub(crate) server_id: u32,
}

/// Where to start reading a server's binlog.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum LiveStart {
    /// The current end of the binlog.
    #[default]
    Current,
    /// The oldest file that the server still has.
    Earliest,
    /// A file and the offset of an event. Offset 4 is the start of the file.
    Position(Position),
    /// The transactions that are not in this set (MySQL), or those after these GTIDs (MariaDB). The text is parsed once
    /// the type of the server is known.
    Gtids(String),
}

impl core::str::FromStr for LiveStart {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim() {
            "current" => return Ok(Self::Current),
            "earliest" => return Ok(Self::Earliest),
            _ => {}
        }
        let (file, offset) = match text.trim().rsplit_once(':') {
            Some((file, offset)) => (file, offset.parse().ok().filter(|n| *n >= 4)),
            None => (text.trim(), Some(4)),
        };
        let numbered = file.rsplit_once('.').is_some_and(|(_, n)| n.parse::<u64>().is_ok());
        match offset {
            Some(offset) if numbered => Ok(Self::Position(Position::new(file, offset))),
            _ => Err(format!("\"{}\" is not current, earliest, FILE or FILE:OFFSET", text.escape_debug())),
        }
    }
}

pub(crate) fn read<W: Write>(
    live: &Live,
    options: &Options,
    walk: &mut Walk<'_, W>,
    runtime: &Runtime,
    catalog: &mut Catalog<'_>,
) -> Result<(), Error> {
    // A part of the binlog must not become a script.
    let mut waiter = if walk.script.is_some() { Waiter::without_signals(runtime) } else { Waiter::new(runtime)? };
    let Some((connection, start, end)) = waiter.wait(Box::pin(prepare(live))).transpose()? else { return Ok(()) };
    let mut connection = Some(connection);

    let mut reader = Reader::new(options, walk);
    let mut bounded = BoundedDump::new(start, end);
    let short = |source| Error::Short { at: live.at.clone(), source };
    let failed = |source| Error::Server { at: live.at.clone(), doing: "error while reading the binlog", source };
    while let Some(start) = bounded.next_dump().map_err(short)? {
        // Until the stream is open, a signal needs no cleanup.
        let opened = waiter.wait(Box::pin(open(live, connection.take(), start)));
        let Some(mut stream) = opened.transpose()? else { return Ok(()) };

        loop {
            let mut next = stream.try_next().map_err(failed)?;
            if next.is_none() {
                // Flush before blocking, so that the user sees all events so far.
                walk.flush()?;
                let Some(awaited) = waiter.wait(stream.next()) else { return Ok(()) };
                next = awaited.map_err(failed)?;
            }
            let Some(raw) = next else { break };

            let mut look_up = |table: &mut Table, need: Need, summary: &mut Summary| {
                let is_interrupted =
                    catalog.is_due(table, need) && waiter.wait(Box::pin(catalog.describe(table, summary))).is_none();
                if is_interrupted { Flow::Stop } else { Flow::Next }
            };
            if bounded.is_new(&raw) && reader.event(&raw, walk, &mut look_up)? == Flow::Stop {
                return Ok(());
            }
        }
    }
    Ok(())
}

async fn connect(live: &Live) -> Result<Connection, Error> {
    let failed = |source| Error::Server { at: live.at.clone(), doing: "cannot connect", source };
    crate::connect::connect(&live.connect).await.map_err(failed)
}

/// Connects, and finds where to start and where the binlog ends.
async fn prepare(live: &Live) -> Result<(Connection, DumpStart, DumpEnd), Error> {
    let failed = |doing: &'static str| move |source| Error::Server { at: live.at.clone(), doing, source };
    let mut connection = connect(live).await?;
    let version = connection.version();
    let start = match &live.start {
        LiveStart::Earliest => DumpStart::Position { file: String::new(), position: 4 },
        LiveStart::Position(at) => at.clone().into(),
        LiveStart::Gtids(text) if version.is_mariadb() => {
            let pos: MariaGtidPos = text.parse().map_err(|e| Error::Usage(format!("--from-gtid: {e}")))?;
            DumpStart::MariaGtid(pos.to_string())
        }
        LiveStart::Gtids(text) => {
            let set: GtidSet = text.parse().map_err(|e| Error::Usage(format!("--from-gtid: {e}")))?;
            DumpStart::Gtid(set.encode())
        }
        LiveStart::Current => {
            let status = connection.query_all(statement(Ask::BinlogStatus, version)).await;
            let status = status.map_err(failed(
                "cannot get the current binlog position (this needs the REPLICATION CLIENT privilege)",
            ))?;
            let file = status.text(0, "File").unwrap_or_default().to_owned();
            let position = status.text(0, "Position").and_then(|n| n.parse().ok());
            match position {
                Some(position) => DumpStart::Position { file, position },
                None => return Err(Error::Usage(format!("{}: binary logging is disabled; enable log_bin", live.at))),
            }
        }
    };

    let end = match connection.binlog_position().await {
        Ok(position) => DumpEnd::Position(position.into()),
        Err(_) => {
            let now =
                connection.query_all("SELECT UNIX_TIMESTAMP()").await.map_err(failed("cannot read the binlog"))?;
            DumpEnd::Time(now.scalar().and_then(|now| now.parse().ok()).unwrap_or(u32::MAX))
        }
    };
    Ok((connection, start, end))
}

/// Opens the first dump on its connection, or a further one.
async fn open(live: &Live, first: Option<Connection>, start: DumpStart) -> Result<BinlogStream, Error> {
    let connection = match first {
        Some(connection) => connection,
        None => {
            tokio::time::sleep(BETWEEN_DUMPS).await;
            connect(live).await?
        }
    };

    let mut dump = BinlogDump::with_random_id(start);
    dump.server_id = live.server_id;
    dump.non_blocking = !live.follow;
    dump.register = false;
    dump.annotate_rows = true;
    connection.dump(dump).await.map_err(|source| Error::Server {
        at: live.at.clone(),
        doing: "cannot read the binlog",
        source,
    })
}

/// Tracks the stream's binlog position.
struct Reader {
    events: BinlogReader,
    /// Finds the position of an event before `events` checks it.
    decoder: EventDecoder,
    tracker: PositionTracker,
    stop: Option<Position>,
}

impl Reader {
    fn new<W: Write>(options: &Options, walk: &mut Walk<'_, W>) -> Self {
        let checksum = DecoderOptions { stream_checksum: Some(Checksum::Crc32), ..DecoderOptions::default() };
        let stop = options.stop_pos.as_ref();
        Self {
            events: walk.begin("", checksum),
            decoder: EventDecoder::new(checksum),
            tracker: PositionTracker::new(Position::new("", 4)),
            stop: stop.and_then(|stop| Some(Position::new(stop.file.as_deref()?, stop.pos))),
        }
    }

    fn event<W: Write>(&mut self, raw: &[u8], walk: &mut Walk<'_, W>, look_up: LookUp<'_>) -> Result<Flow, Error> {
        let before = self.tracker.position().clone();
        let decoded = match raw.get(4).map(|code| EventType(*code)) {
            Some(EventType::FORMAT_DESCRIPTION) => self.decoder.decode(raw),
            _ => self.decoder.decode_again(raw),
        };
        let length = raw.len() as u64;
        let mut is_shown = true;
        // `Walk` reports an undecodable event, at the end position of the previous event.
        let (at, end) = match &decoded {
            Ok(event) if is_made_for_stream(event) => {
                self.tracker.follow(event);
                is_shown = !matches!(event.body, EventBody::Rotate(_));
                (self.tracker.position().clone(), None)
            }
            Ok(Event { body: EventBody::Rotate(_), .. }) | Err(_) => {
                if let Ok(event) = &decoded {
                    self.tracker.follow(event);
                }
                let end = before.offset.saturating_add(length);
                (before, Some(end))
            }
            Ok(event) => {
                self.tracker.follow(event);
                let end = self.tracker.position().offset;
                (Position::new(self.tracker.position().file.clone(), end.saturating_sub(length)), Some(end))
            }
        };
        if is_shown && self.stop.as_ref().is_some_and(|stop| at >= *stop) {
            return Ok(Flow::Stop);
        }
        let place =
            Place { file: &at.file, offset: at.offset, end: end.unwrap_or(at.offset), bytes: length, inner: false };
        walk.raw(&mut self.events, raw, place, is_shown, look_up)
    }
}

/// Whether the event is artificial: generated for the stream and not stored in the binlog.
fn is_made_for_stream(event: &Event<'_>) -> bool {
    event.header.is_made_for_stream()
        || (event.header.log_pos == 0 && matches!(event.body, EventBody::FormatDescription(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_start_position_is_parsed() {
        assert_eq!("current".parse(), Ok(LiveStart::Current));
        assert_eq!("earliest".parse(), Ok(LiveStart::Earliest));
        assert_eq!("b.log.000007".parse(), Ok(LiveStart::Position(Position::new("b.log.000007", 4))));
        assert_eq!("b.000007:194".parse(), Ok(LiveStart::Position(Position::new("b.000007", 194))));
        for bad in ["", "binlog", "b.000001:0", "b.000001:x", ":4", "now"] {
            assert!(bad.parse::<LiveStart>().is_err(), "{bad}");
        }
    }
}
