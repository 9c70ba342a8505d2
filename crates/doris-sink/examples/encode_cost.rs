//! Encodes the rows of a binlog file again and again, for `.ci/instructions` to count what that costs:
//! `encode_cost FILE visit|json|csv|auto append|upsert PASSES`. Prints the rows and the bytes of one pass.
//!
//! `visit` reads the same values and writes nothing. What a format costs beyond it is the encoding and the batch.

#![allow(clippy::print_stdout, reason = "its result")]

use std::collections::BTreeMap;
use std::error::Error;
use std::hint::black_box;

use millstream_binlog::event::{EventBody, RowsEvent};
use millstream_binlog::{BinlogFile, DecoderOptions, EventDecoder, RowChange, TableSchema};
use millstream_doris_sink::{Batch, EncodeOptions, Format, Mode, Op, RowEncoder, RowMeta, TargetTable};

type Failure = Box<dyn Error>;

const USAGE: &str = "usage: encode_cost FILE visit|json|csv|auto append|upsert PASSES";

struct Table {
    schema: TableSchema,
    encoder: Option<RowEncoder>,
    batch: Batch,
}

impl Table {
    fn new(schema: TableSchema, format: &str, mode: Mode) -> Result<Self, Failure> {
        let target = TargetTable::plan(&schema, "d", "t", mode)?;
        let options = EncodeOptions::default();
        let encoder = match format {
            "visit" => None,
            "json" => Some(RowEncoder::new(&schema, &target, &options)),
            "csv" => Some(RowEncoder::new(&schema, &target, &EncodeOptions { format: Format::Csv, ..options })),
            "auto" => Some(RowEncoder::auto(&schema, &target, &options)),
            _ => return Err(USAGE.into()),
        };
        Ok(Self { schema, encoder, batch: Batch::new(mode) })
    }

    fn push(&mut self, event: &RowsEvent<'_>, meta: &mut RowMeta<'_>) -> Result<(), Failure> {
        for change in event.rows(&self.schema) {
            let (RowChange::Insert(row) | RowChange::Delete(row) | RowChange::Update { after: row, .. }) = change?;
            (meta.seq, meta.row) = (meta.seq.saturating_add(1), meta.row.saturating_add(1));
            if let Some(encoder) = &mut self.encoder {
                self.batch.push(encoder, row.values(), meta)?;
            } else {
                row.values().for_each(|(_, value)| {
                    black_box(value);
                });
            }
        }
        Ok(())
    }
}

fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [path, format, mode, passes] = args.as_slice() else { return Err(USAGE.into()) };
    let mode = match mode.as_str() {
        "append" => Mode::Append,
        "upsert" => Mode::Upsert,
        _ => return Err(USAGE.into()),
    };
    let (log, passes) = (std::fs::read(path)?, passes.parse::<usize>()?);
    let mut tables = BTreeMap::new();
    let (gtid, ts_micros) = (Some("8f4d2c61-0d2b-4bb5-8c34-1c7c1b6f7a12:123456"), Some(1_790_000_000_123_456));
    let mut meta = RowMeta { seq: 1 << 44, op: Op::Create, gtid, file: "binlog.000002", pos: 0, row: 0, ts_micros };
    let (mut file, mut events) = (BinlogFile::new(log.as_slice(), 1 << 30)?, Vec::new());
    while let Some(raw) = file.next()? {
        events.push(raw.bytes.to_vec());
    }
    let mut decoder = EventDecoder::new(DecoderOptions::default());
    for _ in 0..passes {
        meta.row = 0;
        for raw in &events {
            meta.pos = meta.pos.saturating_add(raw.len().try_into()?);
            match decoder.decode(raw)?.body {
                EventBody::TableMap(map) if !tables.contains_key(&map.table_id) => {
                    tables.insert(map.table_id, Table::new(map.schema()?, format, mode)?);
                }
                EventBody::Rows(event) => {
                    tables.get_mut(&event.table_id).ok_or("rows without a table map")?.push(&event, &mut meta)?
                }
                _ => {}
            }
        }
    }
    let bytes: usize = tables.values().map(|table| table.batch.bytes()).sum();
    println!("{} {}", meta.row, bytes.checked_div(passes).ok_or(USAGE)?);
    Ok(())
}
