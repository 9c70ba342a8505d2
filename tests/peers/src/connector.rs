//! Runs mysql-binlog-connector-rust. It seeks past every checksum, which would discard a file buffer each time, so it
//! reads from memory. That is its best case, and excludes the time to read the file.

use std::collections::HashMap;
use std::hint::black_box;
use std::io::Cursor;

use mysql_binlog_connector_rust::binlog_parser::BinlogParser;
use mysql_binlog_connector_rust::event::event_data::EventData;
use mysql_binlog_connector_rust::event::row_event::RowEvent;

use crate::{Failure, Seen};

pub(crate) fn read(log: &[u8]) -> Result<Seen, Failure> {
    let mut input = Cursor::new(log);
    let mut parser = BinlogParser { checksum_length: 0, table_map_event_by_table_id: HashMap::new() };
    parser.check_magic(&mut input)?;
    let mut seen = Seen::default();
    while input.position() < log.len() as u64 {
        let (_, event) = parser.next(&mut input)?;
        count(&event, &mut seen);
    }
    Ok(seen)
}

fn count(event: &EventData, seen: &mut Seen) {
    match event {
        EventData::WriteRows(event) => event.rows.iter().for_each(|row| visit([row], seen)),
        EventData::DeleteRows(event) => event.rows.iter().for_each(|row| visit([row], seen)),
        EventData::UpdateRows(event) => event.rows.iter().for_each(|(before, after)| visit([before, after], seen)),
        EventData::TransactionPayload(event) => {
            event.uncompressed_events.iter().for_each(|(_, event)| count(event, seen));
        }
        _ => {}
    }
}

fn visit<const N: usize>(images: [&RowEvent; N], seen: &mut Seen) {
    seen.rows += 1;
    for value in images.iter().flat_map(|row| &row.column_values) {
        black_box(value);
        seen.values += 1;
    }
}
