//! This project's reader.

use std::fs::File;
use std::hint::black_box;
use std::path::Path;

use millstream_binlog::event::{EventBody, PayloadReader};
use millstream_binlog::{BinlogFile, DecoderOptions, EventDecoder, Row, RowChange, TableSchema};
use rustc_hash::FxHashMap;

use crate::{Failure, Seen};

const MAX_EVENT: usize = 1 << 30;

pub(crate) fn read(path: &Path) -> Result<Seen, Failure> {
    let mut file = BinlogFile::new(File::open(path)?, MAX_EVENT)?;
    let mut decoder = EventDecoder::new(DecoderOptions::default());
    let mut payloads = PayloadReader::new(MAX_EVENT, u64::MAX);
    let mut visitor = Visitor::default();
    while let Some(raw) = file.next()? {
        let event = decoder.decode(raw.bytes)?;
        visitor.event(&event.body)?;
        if let EventBody::TransactionPayload(payload) = event.body {
            let mut inner = payloads.open(&payload)?;
            while let Some(raw) = inner.next_borrowed()? {
                visitor.event(&decoder.decode_inner(raw)?.body)?;
            }
        }
    }
    Ok(visitor.seen)
}

#[derive(Default)]
struct Visitor {
    /// The raw table definition and the parsed schema, by table ID.
    tables: FxHashMap<u64, (Vec<u8>, TableSchema)>,
    seen: Seen,
}

impl Visitor {
    fn event(&mut self, body: &EventBody<'_>) -> Result<(), Failure> {
        match body {
            EventBody::TableMap(map) => {
                let known = self.tables.get(&map.table_id);
                if known.is_none_or(|(definition, _)| definition != map.definition()) {
                    self.tables.insert(map.table_id, (map.definition().to_vec(), map.schema()?));
                }
            }
            EventBody::Rows(rows) => {
                let (_, schema) = self.tables.get(&rows.table_id).ok_or("rows without a table map")?;
                for change in rows.rows(schema) {
                    self.seen.rows += 1;
                    match change? {
                        RowChange::Insert(row) | RowChange::Delete(row) => visit(&row, &mut self.seen),
                        RowChange::Update { before, after } => {
                            visit(&before, &mut self.seen);
                            visit(&after, &mut self.seen);
                        }
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn visit(row: &Row<'_, '_>, seen: &mut Seen) {
    row.values().for_each(|(_, value)| {
        black_box(value);
        seen.values += 1;
    });
}
