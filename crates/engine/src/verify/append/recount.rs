//! Takes a history's checksums from Doris again, after rows were erased or a difference was accepted.
//!
//! A load is *opened* before its rows are removed, and only if it is intact. Whoever finds an open load recounts it, so
//! a kill at any step leaves no difference.

use super::journal::{JournalReader, Line, Load};
use super::{AppendSweep, CELL_ROWS, cells};
use crate::verify::context::{Context, Described};
use crate::verify::gaps;
use crate::verify::link::{Halt, Link};
use crate::verify::report::Finding;

/// Returns once the lines are durable.
async fn amend(link: &Link, lines: impl Iterator<Item = Line>) {
    let texts = lines.filter_map(|line| serde_json::to_string(&line).ok());
    let mut text = String::from_iter(texts.map(|text| text + "\n"));

    // The main loop writes them before it repeats this call.
    let call = link.call(move |_, loads| {
        loads.journal_lines = core::mem::take(&mut text);
        Ok(loads.journal_lines.is_empty().then_some(()))
    });
    call.await;
}

/// Opens the intact loads that have any sequence number in the `ranges`. The others remain a difference.
pub(in crate::verify) async fn open(
    context: &mut Context,
    described: Described,
    reader: &mut JournalReader,
    ranges: &[(i64, i64)],
) -> Result<(), Halt> {
    let mut sweep = AppendSweep::new(context, described, reader).await?;
    let mut intact = Vec::new();
    for cell in cells(&sweep.loads().await?, CELL_ROWS) {
        let (first, last) = cell.all.seq;
        if cell.all.is_open || ranges.iter().all(|range| range.1 < first || last < range.0) {
            continue;
        }

        sweep.cell(&cell, first.checked_sub(1)).await?;
        intact.extend(core::mem::take(&mut sweep.found).findings.is_empty().then_some(cell.all.seq));
    }

    open_unchecked(&sweep.context.link, &sweep.described.subject.rows_name, &intact).await;
    Ok(())
}

/// Opens all loads in the `ranges`.
pub(in crate::verify) async fn open_unchecked(link: &Link, rows_name: &str, ranges: &[(i64, i64)]) {
    amend(link, ranges.iter().map(|range| Line::Opened(rows_name.to_owned(), *range))).await;
}

/// Recounts the open loads.
pub(in crate::verify) async fn recount(
    context: &mut Context,
    described: Described,
    reader: &mut JournalReader,
) -> Result<(), Halt> {
    AppendSweep::new(context, described, reader).await?.recount_all().await
}

/// The sequence numbers that a finding of a history is about.
fn range_of(finding: &Finding) -> Option<(i64, i64)> {
    let ([first, last], []) = finding.bytes.as_chunks() else { return None };
    Some((i64::from_be_bytes(*first), i64::from_be_bytes(*last)))
}

impl AppendSweep<'_> {
    pub(super) async fn recount(&mut self, open: Load) -> Result<(), Halt> {
        let columns = self.columns(&open).unwrap_or_default();
        let is_hashed = !columns.is_empty();
        let found = self.ask(&columns, open.seq).await?;

        let hashes = is_hashed.then_some(found.sums.hashes);
        let load = Load { seq: found.seq, rows: found.sums.rows, hashes, is_open: false, ..open };
        self.count(&load, found, is_hashed);

        let line = Line::Recounted(self.described.subject.rows_name.clone(), open.seq, load);
        amend(&self.context.link, [line].into_iter()).await;
        Ok(())
    }

    async fn recount_all(&mut self) -> Result<(), Halt> {
        for load in self.history()?.loads.into_iter().filter(|load| load.is_open) {
            self.recount(load).await?;
        }
        Ok(())
    }

    /// Makes an accepted difference part of the checksums, unless it has rows at or after the number `end`.
    pub(super) async fn adopt_accepted(&mut self, end: i64) -> Result<(), Halt> {
        let known = self.described.subject.comparison.difference.as_ref();
        if self.context.options.sample.is_some() || !known.is_some_and(|it| gaps::is_accepted(self.context, it)) {
            return Ok(());
        }

        let is_below_end = |finding| range_of(finding).filter(|(_, last)| *last < end);
        let findings = self.context.progress.with(|outcome, _| outcome.findings.clone());
        let Some(ranges) = findings.iter().map(is_below_end).collect::<Option<Vec<_>>>() else { return Ok(()) };

        open_unchecked(&self.context.link, &self.described.subject.rows_name, &ranges).await;
        self.context.progress.with(|outcome, _| outcome.findings.clear());
        self.recount_all().await?;
        self.settle(end.saturating_sub(1), 0).await
    }
}
