//! Computes where the key of a change sorts in the source, for tables whose keys sort differently in Doris.

use std::borrow::Cow;
use std::time::Duration;

use millstream_binlog::ColumnValue;

use crate::dispatch::verify::{Tapped, TappedRow};
use crate::failpoint::Hooks;
use crate::key::Collations;
use crate::key::weight_cache::Weights;
use crate::snapshot::weights::WeightFetcher;
use crate::verify::link::{Halt, Setup};
use crate::verify::upsert::rows::Rows;

const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct SourceOrder {
    weights: Weights,
    fetcher: WeightFetcher,
    order: Vec<u8>,
}

impl SourceOrder {
    pub(super) fn new(setup: &Setup, collations: Collations) -> Self {
        let fetcher = WeightFetcher::start(setup.sessions.clone(), collations, Hooks::default(), Some(RETRY_TIMEOUT));
        Self { weights: Weights::new(setup.room() / 8), fetcher, order: Vec::new() }
    }

    /// Fetches the collation weights for these changes, without blocking the stream.
    pub(super) async fn prepare(&mut self, rows: &Rows, tapped: &Tapped) -> Result<(), Halt> {
        self.weights.begin();
        for part in rows.table.codec.weighed() {
            for row in tapped.changes().flat_map(|(_, rows)| rows).flatten() {
                if let Some(ColumnValue::Text { bytes, .. }) = row.value(part.ordinal, &rows.defaults) {
                    self.weights.want(part, bytes);
                }
            }
        }
        if self.weights.is_waiting() {
            self.fetcher.ask(|| self.weights.questions());
            self.weights.answered(self.fetcher.next().await?);
        }
        Ok(())
    }

    pub(super) fn of(&mut self, rows: &Rows, row: TappedRow<'_>) -> Option<&[u8]> {
        self.order.clear();
        let value = |ordinal| row.value(ordinal, &rows.defaults);
        rows.table.codec.encode(value, |part, text| self.weights.get(part, text), &mut self.order).ok()?;
        if let Cow::Owned(in_index) = rows.table.sql.order().sort_key(&self.order) {
            self.order = in_index;
        }
        Some(&self.order)
    }
}
