//! Runs this project's client and decoder without the engine, verifying every checksum and visiting every value.

use std::collections::{HashMap, VecDeque};
use std::hint::black_box;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use millstream_binlog::event::{Checksum, Event, EventBody, PayloadReader};
use millstream_binlog::{DecoderOptions, EventDecoder, EventType, Row, RowChange, TableSchema};
use millstream_wire::{BinlogDump, BinlogStream, ConnectOptions, Connection, DumpStart, SslMode};
use tokio::task::JoinHandle;

use super::stage::Stage;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Decodes the binlog on one thread. Returns the number of row changes.
///
/// # Errors
/// If the connection fails or an event is invalid.
pub async fn log(stage: &Stage) -> Result<u64, Failure> {
    let mut stream = dump(stage).await?;
    let (mut visitor, mut opener) = (Visitor::new(), Decompressor::new());
    while let Some(raw) = stream.next().await? {
        if visitor.logged(&raw, &stage.file)? {
            break;
        }
        opener.open(&raw, |inner| visitor.inner(&inner))?;
    }
    Ok(visitor.rows)
}

/// Bytes of events per decompression task.
const BATCH: usize = 256 << 10;
/// The number of batches to read ahead.
const AHEAD: usize = 16;

/// Decodes the binlog while idle runtime threads decompress later transactions. One task visits all events in order.
///
/// # Errors
/// As [`log`].
pub async fn log_opened_beside(stage: Arc<Stage>) -> Result<u64, Failure> {
    // Spawn a task, so that this work shares the runtime's threads with decompression.
    tokio::spawn(async move {
        let mut stream = dump(&stage).await?;
        let openers = Arc::new(Mutex::new(Vec::new()));
        let mut ahead: VecDeque<JoinHandle<Result<Vec<Decompressed>, Failure>>> = VecDeque::new();
        let mut visitor = Visitor::new();
        while let Some(first) = stream.next().await? {
            let mut events = vec![first];
            let mut bytes = 0;
            while bytes < BATCH
                && let Some(raw) = stream.try_next()?
            {
                bytes += raw.len();
                events.push(raw);
            }
            let openers = Arc::clone(&openers);
            ahead.push_back(tokio::spawn(async move { decompress_all(events, &openers) }));
            if ahead.len() >= AHEAD
                && let Some(batch) = ahead.pop_front()
                && visitor.batch(&batch.await??, &stage.file)?
            {
                break;
            }
        }
        for batch in ahead {
            if visitor.batch(&batch.await??, &stage.file)? {
                break;
            }
        }
        Ok(visitor.rows)
    })
    .await?
}

/// Reads a table with the binary protocol. Returns the number of rows.
///
/// # Errors
/// If the connection fails.
pub async fn table(stage: &Stage, name: &str) -> Result<u64, Failure> {
    let mut connection = Connection::connect(&options(stage)).await?;
    let statement = connection.prepare(&format!("SELECT * FROM {name}")).await?;
    let mut result = connection.execute_statement(&statement, &[]).await?;
    let mut rows = 0;
    while let Some(row) = result.next().await? {
        rows += 1;
        for value in row.values() {
            black_box(value?);
        }
    }
    Ok(rows)
}

fn options(stage: &Stage) -> ConnectOptions {
    stage.server.connect_options("repl").ssl_mode(SslMode::Disabled)
}

async fn dump(stage: &Stage) -> Result<BinlogStream, Failure> {
    let connection = Connection::connect(&options(stage)).await?;
    let start = DumpStart::Position { file: stage.file.clone(), position: 4 };
    let mut dump = BinlogDump::new(start, 4_294_000_003, "8f4d2c61-0d2b-4bb5-8c34-1c7c1b6f7a12");
    dump.non_blocking = true;
    Ok(connection.dump(dump).await?)
}

/// An event, with its inner events if it is a compressed transaction.
struct Decompressed {
    raw: Bytes,
    inner: Vec<Bytes>,
}

/// Decompresses the transactions of a batch. Decompressors are reused, because creating one costs more than a small
/// transaction.
fn decompress_all(events: Vec<Bytes>, openers: &Mutex<Vec<Decompressor>>) -> Result<Vec<Decompressed>, Failure> {
    let free = || openers.lock().unwrap_or_else(PoisonError::into_inner);
    let kept = free().pop();
    let mut opener = kept.unwrap_or_else(Decompressor::new);
    let mut open = |raw: Bytes| {
        let mut inner = Vec::new();
        opener.open(&raw, |event| {
            inner.push(event);
            Ok(())
        })?;
        Ok(Decompressed { raw, inner })
    };
    let opened = events.into_iter().map(&mut open).collect();
    free().push(opener);
    opened
}

/// Decompresses transactions. The visitor verifies their checksums later.
struct Decompressor {
    decoder: EventDecoder,
    reader: PayloadReader,
}

impl Decompressor {
    fn new() -> Self {
        Self { decoder: decoder(), reader: PayloadReader::new(1 << 30, 1 << 30) }
    }

    /// If `raw` is a compressed transaction, calls `each` for its inner events.
    fn open(&mut self, raw: &[u8], mut each: impl FnMut(Bytes) -> Result<(), Failure>) -> Result<(), Failure> {
        if raw.get(4) != Some(&EventType::TRANSACTION_PAYLOAD.0) {
            return Ok(());
        }
        let EventBody::TransactionPayload(payload) = self.decoder.decode_again(raw)?.body else {
            return Err("not a compressed transaction".into());
        };
        let mut events = self.reader.open(&payload)?;
        while let Some(event) = events.next_event()? {
            each(event)?;
        }
        Ok(())
    }
}

fn decoder() -> EventDecoder {
    EventDecoder::new(DecoderOptions { stream_checksum: Some(Checksum::Crc32), ..DecoderOptions::default() })
}

/// Looks at every value of every row.
struct Visitor {
    decoder: EventDecoder,
    tables: HashMap<u64, (Vec<u8>, TableSchema)>,
    rows: u64,
}

impl Visitor {
    fn new() -> Self {
        Self { decoder: decoder(), tables: HashMap::new(), rows: 0 }
    }

    /// Visits a batch. Returns whether the binlog file ends in it.
    fn batch(&mut self, events: &[Decompressed], file: &str) -> Result<bool, Failure> {
        for Decompressed { raw, inner } in events {
            if self.logged(raw, file)? {
                return Ok(true);
            }
            for raw in inner {
                self.inner(raw)?;
            }
        }
        Ok(false)
    }

    /// Visits a top-level event. Returns whether it rotates to the next file.
    fn logged(&mut self, raw: &[u8], file: &str) -> Result<bool, Failure> {
        let event = self.decoder.decode(raw)?;
        if let EventBody::Rotate(rotate) = event.body {
            return Ok(*rotate.file != *file);
        }
        self.event(&event)?;
        Ok(false)
    }

    /// Visits an inner event of a compressed transaction.
    fn inner(&mut self, raw: &[u8]) -> Result<(), Failure> {
        let event = self.decoder.decode_inner(raw)?;
        self.event(&event)
    }

    fn event(&mut self, event: &Event<'_>) -> Result<(), Failure> {
        match event.body {
            EventBody::TableMap(map) => {
                let known = self.tables.get(&map.table_id);
                if known.is_none_or(|(definition, _)| definition != map.definition()) {
                    self.tables.insert(map.table_id, (map.definition().to_vec(), map.schema()?));
                }
            }
            EventBody::Rows(rows) => {
                let (_, schema) = self.tables.get(&rows.table_id).ok_or("rows without a table map")?;
                for change in rows.rows(schema) {
                    self.rows += 1;
                    match change? {
                        RowChange::Insert(row) | RowChange::Delete(row) => visit_row(&row),
                        RowChange::Update { before, after } => {
                            visit_row(&before);
                            visit_row(&after);
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn visit_row(row: &Row<'_, '_>) {
    row.values().for_each(|(_, value)| {
        black_box(value);
    });
}
