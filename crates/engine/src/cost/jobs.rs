//! Runs rows through the encoder jobs of a live upsert target, with the shape that a configuration gives it.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use millstream_binlog::event::{EventBody, RowsKind};
use millstream_binlog::{DecoderOptions, EventDecoder, Position, RowChange, TableSchema};
use millstream_doris_sink::{Lines, RowEncoder};

use super::{Failure, events};
use crate::checkpoint::{StoredTable, TableNotes};
use crate::config::{Config, NameCase, TableMode};
use crate::delivery::TxnId;
use crate::pipeline::targets::{ToCapture, encode_options};
use crate::sink::encoder_job::{Change, Origin};
use crate::sink::encoder_pool::Encoding;
use crate::sink::mapping::RowMapping;

/// The rows of a binlog file with one table, and their target.
pub struct Jobs {
    decoder: EventDecoder,
    /// Each row event, with the images that take the place of its own.
    events: Vec<(Bytes, Bytes)>,
    kind: RowsKind,
    schema: Arc<TableSchema>,
    mapping: RowMapping,
    encoder: RowEncoder,
    encoding: Encoding,
    origin: Origin,
    at: Position,
    seq: i64,
}

impl Jobs {
    /// `settings` continue the `[sink]` section of the configuration. With `updates`, each inserted row of the file
    /// becomes an update to the same values.
    ///
    /// # Errors
    /// The file or the settings are invalid.
    pub fn new(log: &[u8], settings: &str, updates: bool) -> Result<Self, Failure> {
        let (mut decoder, mut schema, mut all) = (EventDecoder::new(DecoderOptions::default()), None, Vec::new());
        for raw in events(log)? {
            match (decoder.decode(&raw)?.body, &schema) {
                (EventBody::TableMap(map), None) => schema = Some(map.schema()?),
                (EventBody::Rows(rows), Some(schema)) => {
                    let mut images = Vec::new();
                    for change in rows.rows(schema) {
                        let RowChange::Insert(row) = change? else { continue };
                        images.extend(row.as_bytes().repeat(if updates { 2 } else { 1 }));
                    }
                    all.push((raw.clone(), images.into()));
                }
                _ => {}
            }
        }
        let mut schema = schema.ok_or("the file has no table")?;
        // Doris needs this of a partition column.
        schema.columns.iter_mut().filter(|column| column.name == "dtm").for_each(|column| column.nullable = false);
        let text = format!(
            "name = 'cost'\nsource = {{ url = 'mysql://u@h', tables = ['*.*'] }}\nstate.dir = 's'\n\
             [sink]\ntype = 'doris'\nfe = ['http://h']\nsql = 'h:9030'\nuser = 'u'\n{settings}"
        );
        let config = Config::parse(Path::new("cost.toml"), &text, &|_| None)?;
        let table = StoredTable { schema, index: None, defaults: Vec::new(), whole: false };
        let table = ToCapture::new(&config, NameCase::Sensitive, table, &TableNotes::default())?;
        let sink = (&*table.schema.database, &*table.schema.table);
        let mapping = table.mapping(sink)?;
        let (plan, values) = (table.plan(&mapping, sink, TableMode::Upsert)?, table.values(&mapping));
        let at = Position::new("binlog.000002", 4);
        Ok(Self {
            decoder,
            events: all,
            kind: if updates { RowsKind::Update } else { RowsKind::Write },
            encoder: RowEncoder::with_rules(mapping.schema(), &plan, &encode_options(&config), values, true),
            schema: table.schema,
            mapping,
            encoding: Encoding::new(),
            origin: Origin { txn: TxnId::At(at.clone()), gtid: None, ts_micros: Some(1_790_000_000_123_456) },
            at,
            seq: 1 << 44,
        })
    }

    /// Finds all rows once, and adds them to jobs if `encodes` is set. Returns their number.
    ///
    /// # Errors
    /// An event is malformed.
    pub fn pass(&mut self, encodes: bool) -> Result<u32, Failure> {
        let Self { schema, origin, at, .. } = self;
        let mut row = 0_u32;
        for (raw, buffer) in &self.events {
            let EventBody::Rows(rows) = self.decoder.decode(raw)?.body else { continue };
            let mut rows = rows.with_data(buffer);
            rows.kind = self.kind;
            let count = self.encoding.read(&rows, 0, schema, None)?;
            if encodes {
                let change = Change { data: buffer, buffer, schema, origin, at, seq: self.seq, row };
                self.encoding.push(&change, [(0, &self.encoder, &self.mapping)].into_iter());
            }
            (row, self.seq) = (row.saturating_add(count), self.seq.saturating_add(count.into()));
        }
        Ok(row)
    }

    /// Runs the jobs, and returns the lines of each.
    ///
    /// # Errors
    /// A row cannot be shaped or encoded.
    pub fn finish(&mut self) -> Result<Vec<Lines>, Failure> {
        let all = self.encoding.finish().ok_or("a job has not ended")?;
        match all.iter().find(|job| job.failed.is_some() || job.shaping.as_ref().is_some_and(|s| s.failed.is_some())) {
            Some(job) => Err(format!("{:?} {:?}", job.failed, job.shaping).into()),
            None => Ok(all.into_iter().map(|job| job.lines).collect()),
        }
    }
}
