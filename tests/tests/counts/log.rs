//! Decodes the first part of the benchmark binlogs (written by MySQL 9.7.4), checking every CRC.

use millstream_binlog::event::{EventBody, PayloadReader};
use millstream_binlog::{BinlogFile, DecoderOptions, EventDecoder, Row, RowChange, TableSchema};

const NARROW: &[u8] = include_bytes!("narrow.bin");
const WIDE: &[u8] = include_bytes!("wide.bin");
const PACKED: &[u8] = include_bytes!("packed.bin");

pub(super) fn narrow(passes: u64) -> u64 {
    Log::open(NARROW).visit(passes)
}

pub(super) fn wide(passes: u64) -> u64 {
    Log::open(WIDE).visit(passes)
}

pub(super) fn packed(passes: u64) -> u64 {
    Log::open(PACKED).visit(passes)
}

/// Decodes events without their rows, as for tables that are not captured.
pub(super) fn passed_over(passes: u64) -> u64 {
    let mut log = Log::open(WIDE);
    let mut events = 0;
    for _ in 0..passes {
        for raw in &log.events {
            events += u64::from(matches!(log.decoder.decode(raw).unwrap().body, EventBody::Rows(_)));
        }
    }
    events
}

struct Log {
    decoder: EventDecoder,
    /// All events except the first, which has already initialized the decoder.
    events: Vec<Vec<u8>>,
}

impl Log {
    fn open(bytes: &[u8]) -> Self {
        let mut file = BinlogFile::new(bytes, 1 << 20).unwrap();
        let mut events = Vec::new();
        while let Some(raw) = file.next().unwrap() {
            events.push(raw.bytes.to_vec());
        }
        let mut decoder = EventDecoder::new(DecoderOptions::default());
        decoder.decode(&events.remove(0)).unwrap();
        Self { decoder, events }
    }

    /// Visits every value of every row.
    fn visit(&mut self, passes: u64) -> u64 {
        let mut visitor = Visitor::default();
        let mut payloads = PayloadReader::new(1 << 20, 1 << 20);
        for _ in 0..passes {
            for raw in &self.events {
                let event = self.decoder.decode(raw).unwrap();
                visitor.event(&event.body);
                if let EventBody::TransactionPayload(payload) = event.body {
                    let mut inner = payloads.open(&payload).unwrap();
                    while let Some(raw) = inner.next_borrowed().unwrap() {
                        visitor.event(&self.decoder.decode_inner(raw).unwrap().body);
                    }
                }
            }
        }
        visitor.rows
    }
}

#[derive(Default)]
struct Visitor {
    /// Each table's ID, raw definition and parsed schema.
    tables: Vec<(u64, Vec<u8>, TableSchema)>,
    rows: u64,
}

impl Visitor {
    fn event(&mut self, body: &EventBody<'_>) {
        match body {
            EventBody::TableMap(map) => {
                let known = self.tables.iter().any(|(id, bytes, _)| *id == map.table_id && bytes == map.definition());
                if !known {
                    self.tables.push((map.table_id, map.definition().to_vec(), map.schema().unwrap()));
                }
            }
            EventBody::Rows(event) => {
                let (_, _, schema) = self.tables.iter().find(|(id, ..)| *id == event.table_id).unwrap();
                for change in event.rows(schema) {
                    self.rows += 1;
                    match change.unwrap() {
                        RowChange::Insert(row) | RowChange::Delete(row) => visit(&row),
                        RowChange::Update { before, after } => {
                            visit(&before);
                            visit(&after);
                        }
                    }
                }
            }
            _ => {}
        }
    }
}

fn visit(row: &Row<'_, '_>) {
    for (_, value) in row.values() {
        std::hint::black_box(value);
    }
}
