//! Truncates and edits the fixtures, and checks that nothing panics and that memory and work stay linear.
//!
//! A fixture of at most 4 KiB gets every value at every byte. Larger ones are edited at 20,000 random offsets with a
//! fixed seed.

use std::collections::HashMap;
use std::sync::Arc;

use allocation_counter::measure;
use fastrand::Rng;
use millstream_binlog::event::{EventBody, Inflater, PayloadReader};
use millstream_binlog::{
    BinlogFile, ColumnValue, Decimal, DecoderOptions, Error, EventDecoder, Row, RowChange, TableSchema,
};
use millstream_test_runner::is_long;

use super::seal;
use crate::common::fixtures;

/// Fully decoding an event may use `FIXED` bytes of peak memory, plus `PER_BYTE` for each input byte.
const FIXED: usize = 2 << 10;
const PER_BYTE: usize = 128;
/// The limit on an event's uncompressed size. Decompressed bytes count as input.
const MAX_UNCOMPRESSED: usize = 2 << 20;
/// Extra memory for decompression: a 128 KiB chunk, held twice during reallocation, and zlib's state. The Rust
/// allocator does not see zstd's state, which is the frame's window of at most 128 MiB.
const DECOMPRESSION: usize = 512 << 10;
/// The initial size of a file's read buffer.
const FILE_BUFFER: usize = 256 << 10;
/// The maximum number of decoded items (events, rows, values, GTID intervals) per input byte. One byte of a null bitmap
/// can yield eight values.
const STEPS_PER_BYTE: usize = 8;

const SMALL: usize = 4 << 10;
const SAMPLES: usize = 20_000;

/// State carried between events.
struct State {
    decoder: EventDecoder,
    tables: HashMap<u64, Arc<TableSchema>>,
}

struct Tools {
    payloads: PayloadReader,
    inflater: Inflater,
}

impl Tools {
    fn new() -> Self {
        Self {
            payloads: PayloadReader::new(MAX_UNCOMPRESSED, MAX_UNCOMPRESSED as u64),
            inflater: Inflater::new(MAX_UNCOMPRESSED),
        }
    }
}

/// The work measured for one event.
#[derive(Default)]
struct Work {
    steps: usize,
    opened: usize,
    compressed: bool,
    /// The table id and schema, if the event is a table map.
    table: Option<(u64, Arc<TableSchema>)>,
}

impl Work {
    /// Decodes an event and everything that it contains.
    fn event(
        &mut self,
        raw: &[u8],
        decoder: &mut EventDecoder,
        tables: &HashMap<u64, Arc<TableSchema>>,
        tools: &mut Tools,
    ) -> Result<(), Error> {
        self.compressed = (165..=171).contains(&raw.get(4).copied().unwrap_or(0));
        let event = decoder.decode(raw)?.inflate(&mut tools.inflater)?;
        match &event.body {
            EventBody::Rows(rows) if self.compressed => self.opened += rows.data().len(),
            EventBody::Query(query) if self.compressed => self.opened += query.sql.len(),
            _ => {}
        }
        self.body(&event.body, |id| tables.get(&id).cloned())?;
        if let EventBody::TransactionPayload(payload) = event.body {
            self.compressed = true;
            let mut inner = tools.payloads.open(&payload)?;
            let mut known = None;
            while let Some(raw) = inner.next_event()? {
                self.steps += 1;
                self.opened += raw.len();
                let event = decoder.decode_inner(&raw)?;
                let table = known.take();
                self.body(&event.body, |id| table.as_ref().filter(|(at, _)| *at == id).map(|(_, t)| Arc::clone(t)))?;
                known = self.table.take().or(table);
            }
        }
        Ok(())
    }

    fn body(&mut self, body: &EventBody<'_>, table: impl FnOnce(u64) -> Option<Arc<TableSchema>>) -> Result<(), Error> {
        match body {
            EventBody::TableMap(map) => {
                let schema = map.schema()?;
                self.steps += schema.columns.len();
                drop(map.resolve(&schema));
                self.table = Some((map.table_id, Arc::new(schema)));
            }
            EventBody::Rows(rows) => {
                let Some(schema) = table(rows.table_id) else { return Ok(()) };
                for change in rows.rows(&schema) {
                    self.steps += 1;
                    match change? {
                        RowChange::Insert(row) | RowChange::Delete(row) => self.row(row),
                        RowChange::Update { before, after } => {
                            self.row(before);
                            self.row(after);
                            let mut whole = Vec::new();
                            if let Ok(row) = after.complete(&before, &mut whole) {
                                self.row(row);
                            }
                        }
                    }
                }
            }
            EventBody::PreviousGtids(set) => self.steps += set.decode().map_or(0, |set| set.iter().count()),
            EventBody::GtidList(list) => self.steps += list.iter().count(),
            EventBody::Query(query) => self.steps += query.status.iter().count(),
            _ => {}
        }
        Ok(())
    }

    fn row(&mut self, row: Row<'_, '_>) {
        let mut out = Vec::new();
        for (_, value) in row.values() {
            self.steps += 1;
            out.clear();
            match value {
                ColumnValue::Json(json) => drop(json.write_to(&mut out).is_ok()),
                ColumnValue::JsonDiffs(diffs) => drop(diffs.write_to(&mut out).is_ok()),
                ColumnValue::Text { bytes, charset } => drop(charset.decode(bytes, &mut out).is_ok()),
                ColumnValue::Decimal { bytes, precision, scale } => {
                    Decimal { bytes, precision, scale }.write_to(&mut out)
                }
                ColumnValue::Compressed { value, .. } => {
                    self.compressed = true;
                    let _ = value.inflate(MAX_UNCOMPRESSED, &mut out);
                    self.opened += out.len();
                }
                _ => {}
            }
        }
    }
}

/// The observed maximums, for the test's output.
#[derive(Default)]
struct Peaks {
    tried: usize,
    bytes: usize,
    per_byte: usize,
    steps_per_byte: usize,
}

/// Decodes a possibly corrupt event and checks its cost. Returns the updated decoder and the work done.
fn try_event(raw: &[u8], state: &State, tools: &mut Tools, most: &mut Peaks) -> Result<(EventDecoder, Work), Error> {
    let mut decoder = state.decoder.clone();
    let mut work = Work::default();
    let mut done = Ok(());
    let used = measure(|| done = work.event(raw, &mut decoder, &state.tables, tools));
    let peak = usize::try_from(used.bytes_max).unwrap();
    let size = raw.len() + work.opened;
    let opening = if work.compressed { DECOMPRESSION + MAX_UNCOMPRESSED } else { 0 };
    assert!(peak <= FIXED + PER_BYTE * size + opening, "{peak} bytes for {size} of type {:?}", raw.get(4));
    // Total allocation is bounded too, as a proxy for work that is not counted in steps.
    let total = usize::try_from(used.bytes_total).unwrap();
    assert!(total <= 16 * (FIXED + PER_BYTE * size + opening), "{total} bytes for {size} of type {:?}", raw.get(4));
    assert!(work.steps <= 64 + STEPS_PER_BYTE * size, "{} steps for {size}", work.steps);
    most.tried += 1;
    if !work.compressed {
        most.bytes = most.bytes.max(peak);
        most.per_byte = most.per_byte.max(peak.saturating_sub(FIXED) / size.max(1));
    }
    most.steps_per_byte = most.steps_per_byte.max(work.steps / size.max(1));
    done.map(|()| (decoder, work))
}

/// Decodes `raw` instead of event `at`, then its dependents: row events after a table map, and all events after a
/// format description.
fn try_in_place(events: &[Vec<u8>], at: usize, raw: &[u8], states: &[State], tools: &mut Tools, most: &mut Peaks) {
    let state = &states[at];
    let Ok((decoder, work)) = try_event(raw, state, tools, most) else { return };
    let follow = match raw[4] {
        15 => events.len(),
        19 => at + 2,
        _ => return,
    };
    let mut changed = State { decoder, tables: state.tables.clone() };
    changed.tables.extend(work.table);
    for next in &events[at + 1..follow.min(events.len())] {
        if let Ok((_, work)) = try_event(next, &changed, tools, most) {
            changed.tables.extend(work.table);
        }
    }
}

fn run(name: &str, log: &[u8]) -> Peaks {
    let mut file = BinlogFile::new(log, MAX_UNCOMPRESSED).unwrap();
    let mut events = Vec::new();
    while let Some(raw) = file.next().unwrap() {
        events.push(raw.bytes.to_vec());
    }
    let (mut tools, mut most) = (Tools::new(), Peaks::default());
    // Precompute the state before each event, so that an edit does not replay the whole binlog.
    let mut states = vec![State { decoder: EventDecoder::new(DecoderOptions::default()), tables: HashMap::new() }];
    for raw in &events {
        let state = states.last().unwrap();
        let (decoder, work) = try_event(raw, state, &mut tools, &mut most).expect(name);
        let mut tables = state.tables.clone();
        tables.extend(work.table);
        states.push(State { decoder, tables });
    }
    let sealed = name != "types-nochecksum";
    let end = |raw: &[u8]| raw.len() - if sealed { 4 } else { 0 };

    let mut edit = |at: usize, byte: usize, value: u8, most: &mut Peaks| {
        let mut raw = events[at].clone();
        raw[byte] = value;
        if sealed {
            seal(&mut raw);
        }
        try_in_place(&events, at, &raw, &states, &mut tools, most);
    };
    let mut seeded = Rng::with_seed(0x2545_f491_4f6c_dd1d);
    // Maps an offset in the concatenated events to an event and an offset in it.
    let total: usize = events.iter().map(|raw| end(raw)).sum();
    let place = |mut n: usize| {
        for (at, raw) in events.iter().enumerate() {
            if n < end(raw) {
                return (at, n);
            }
            n -= end(raw);
        }
        unreachable!()
    };
    if log.len() <= SMALL {
        for n in 0..total {
            let (at, byte) = place(n);
            let was = events[at][byte];
            (0..=255).filter(|v| *v != was).for_each(|v| edit(at, byte, v, &mut most));
        }
    } else {
        for _ in 0..SAMPLES {
            let (at, byte) = place(seeded.usize(..total));
            edit(at, byte, seeded.u8(..), &mut most);
        }
    }

    let mut cut = |at: usize, end: usize, most: &mut Peaks| {
        let mut raw = events[at][..end].to_vec();
        if let Some(slot) = raw.get_mut(9..13) {
            slot.copy_from_slice(&u32::try_from(end).unwrap().to_le_bytes());
        }
        if sealed {
            seal(&mut raw);
        }
        if raw.len() >= 5 {
            try_in_place(&events, at, &raw, &states, &mut tools, most);
        } else {
            assert!(try_event(&raw, &states[at], &mut tools, most).is_err());
        }
    };
    let all = log.len() <= SMALL;
    for n in 0..if all { total } else { SAMPLES } {
        let (at, end) = place(if all { n } else { seeded.usize(..total) });
        cut(at, end, &mut most);
    }
    most
}

/// Conformance: P3
/// Bug: 116, 118, 119
#[test]
fn corrupt_events_need_linear_memory_and_work() {
    for (name, log) in fixtures() {
        let most = run(&name, &log);
        println!(
            "{name}: {} tried, at most {} bytes, {} for each byte beyond {FIXED}, {} steps for each byte",
            most.tried, most.bytes, most.per_byte, most.steps_per_byte
        );
        assert!(most.tried > 1000);
    }
}

/// Covers only framing. The previous test covers event contents.
///
/// Conformance: P3
#[test]
fn corrupt_files_need_linear_memory() {
    let read = |log: &[u8]| {
        let mut events = 0;
        let used = measure(|| {
            let Ok(mut file) = BinlogFile::new(log, MAX_UNCOMPRESSED) else { return };
            while let Ok(Some(raw)) = file.next() {
                assert!(raw.bytes.len() >= 19);
                events += 1;
            }
        });
        // The buffer doubles when an event does not fit, and both buffers exist during reallocation.
        assert!(used.bytes_max as usize <= 2 * FILE_BUFFER + 4 * log.len(), "{}", used.bytes_max);
        assert!(events <= log.len() / 19);
    };
    let mut seeded = Rng::with_seed(0x9e37_79b9_7f4a_7c15);
    for (_, log) in fixtures() {
        let step = if is_long() || log.len() <= SMALL { 1 } else { 1 + log.len() / 500 };
        for end in (0..log.len()).step_by(step) {
            read(&log[..end]);
        }
        let mut edited = log.clone();
        for at in (0..log.len()).step_by(step) {
            edited[at] = seeded.u8(..);
            read(&edited);
            edited[at] = log[at];
        }
    }
}
