//! Runs `mysql_common`, on which the `mysql_async` and `mysql` crates are built.

use std::fs::File;
use std::hint::black_box;
use std::io::BufReader;
use std::path::Path;

use mysql_common::binlog::consts::BinlogVersion;
use mysql_common::binlog::events::{Event, EventData};
use mysql_common::binlog::{BinlogFile, EventStreamReader};

use crate::{Failure, Seen};

pub(crate) fn read(path: &Path) -> Result<Seen, Failure> {
    let input = BufReader::with_capacity(1 << 20, File::open(path)?);
    let mut file = BinlogFile::new(BinlogVersion::Version4, input)?;
    let mut seen = Seen::default();
    while let Some(event) = file.next() {
        let event = event?;
        if let Some(EventData::TransactionPayloadEvent(payload)) = event.read_data()? {
            let mut inner = payload.decompressed()?;
            while let Some(event) = file.reader_mut().read_decompressed(&mut inner)? {
                rows(&event, file.reader(), &mut seen)?;
            }
        } else {
            rows(&event, file.reader(), &mut seen)?;
        }
    }
    Ok(seen)
}

fn rows(event: &Event, reader: &EventStreamReader, seen: &mut Seen) -> Result<(), Failure> {
    let Some(EventData::RowsEvent(rows)) = event.read_data()? else { return Ok(()) };
    let table = reader.get_tme(rows.table_id()).ok_or("rows without a table map")?;
    for change in rows.rows(table) {
        let (before, after) = change?;
        seen.rows += 1;
        for image in [before, after].iter().flatten() {
            for at in 0..image.len() {
                black_box(image.as_ref(at));
                seen.values += 1;
            }
        }
    }
    Ok(())
}
