//! Measures the size that rows would have in a load.

use std::sync::Arc;

use millstream_binlog::ColumnValue;

use super::bad_value::{BadValue, Recorder};
use super::{RowEncoder, RowMeta, ToJson};

/// Adds up the encoded sizes of rows. Unlike an encoder, it does not count or report the values that it replaces.
#[derive(Debug)]
pub struct LoadSizer {
    encoder: RowEncoder,
    lines: Vec<u8>,
    /// Set once a row has made the automatic format choose JSON.
    to_json: Option<ToJson>,
    /// The size in JSON of all rows so far, once `to_json` is set. From then on, each row is converted, counted here and
    /// discarded, so `lines` stays empty.
    converted: usize,
}

#[derive(Debug)]
struct Unrecorded;

impl Recorder for Unrecorded {
    fn record(&self, _: BadValue<'_>) -> bool {
        true
    }

    fn is_required(&self, _: &str) -> bool {
        false
    }
}

impl LoadSizer {
    /// Starts an empty load in the format of `encoder`.
    #[must_use]
    pub fn new(encoder: &RowEncoder) -> Self {
        let mut plan = (*encoder.plan).clone();
        plan.rules.bad_values.iter_mut().for_each(|recorder| *recorder = Arc::new(Unrecorded));
        let counters = plan.columns.iter_mut().filter_map(|column| column.value.zero_dates.as_mut());
        counters.for_each(|counter| *counter = Arc::default());
        Self { encoder: RowEncoder::of(plan), lines: Vec::new(), to_json: None, converted: 0 }
    }

    /// Adds a row. A row that cannot be encoded adds nothing.
    pub fn add(&mut self, values: &[(usize, ColumnValue<'_>)], meta: &RowMeta<'_>) {
        let encode = |encoder: &mut RowEncoder| encoder.encode(values.iter().copied(), meta, &mut self.lines);
        self.encoder.buffered(&mut self.to_json, encode).ok();
        if let Some(to_json) = &self.to_json {
            let mut json = Vec::new();
            to_json.convert(&self.lines, &mut json);
            self.converted = self.converted.saturating_add(json.len());
            self.lines.clear();
        }
    }

    /// The size of the load so far, in bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.converted.saturating_add(self.lines.len())
    }
}
