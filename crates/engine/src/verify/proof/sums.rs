//! The ledger for the first step. It holds a checksum of three numbers for each cell (key range).

use std::collections::BTreeMap;

use millstream_doris_sink::verify::{RowText, SinkKey, SinkRange, Sums};

use super::ranges::find;
use super::{Change, Chunk, Ledger, LoadNo, Reach, Tally, Window};

#[derive(Clone, Default)]
struct Cell {
    /// The first load at which its sums are known; `None` while it is read.
    complete: Option<LoadNo>,
    sums: Sums,
    /// Rows that a setting leaves out. If Doris has one, the sums differ.
    omitted: u64,
    /// What each later load adds.
    later: BTreeMap<LoadNo, Sums>,
    /// A change could not be followed: the log lacks columns of it, or its row may or may not have been read.
    spoiled: bool,
}

pub(super) struct SumLedger<'c> {
    ranges: &'c [SinkRange],
    cells: Vec<Cell>,
    /// Cells before this one are compared.
    next: usize,
    /// Rows up to here are in the sums.
    entered: Reach,
    /// Rows that wait for their high watermark, and the last change of each key in their range since they were asked for.
    chunk: Option<Chunk>,
    held: BTreeMap<SinkKey, Sums>,
}

impl<'c> SumLedger<'c> {
    pub(super) fn new(ranges: &'c [SinkRange]) -> Self {
        let cells = vec![Cell::default(); ranges.len()];
        Self { ranges, cells, next: 0, entered: Reach::Start, chunk: None, held: BTreeMap::new() }
    }

    /// Rows were read after the last mark.
    pub(super) fn read(&mut self, chunk: Chunk) {
        self.chunk = Some(chunk);
    }

    /// The stream has passed all that their SELECT can have seen.
    pub(super) fn enter(&mut self) {
        let Some(Chunk { rows, reach, .. }) = self.chunk.take() else { return };
        let held = core::mem::take(&mut self.held);
        let unchanged = rows.iter().filter(|row| !held.contains_key(&row.key));
        let unchanged = unchanged.map(|row| (&row.key, (!row.optional).then(|| Sums::of(row.value))));
        for (key, sums) in unchanged.chain(held.iter().map(|(key, sums)| (key, Some(*sums)))) {
            if let Some(cell) = find(self.ranges, key).and_then(|at| self.cells.get_mut(at)) {
                cell.sums = cell.sums.plus(sums.unwrap_or_default());
                cell.omitted = cell.omitted.saturating_add(sums.is_none().into());
            }
        }
        self.entered = reach;
    }

    /// All rows of the first so many cells have entered.
    pub(super) fn complete(&mut self, cells: usize, load: LoadNo) {
        for cell in self.cells.iter_mut().take(cells) {
            cell.complete.get_or_insert(load);
        }
    }

    /// The next cell to compare, and the load that must be visible for it.
    pub(super) fn due(&self) -> Option<(&'c SinkRange, LoadNo)> {
        Some((self.ranges.get(self.next)?, self.cells.get(self.next)?.complete?))
    }

    /// The rows of that cell, if it has these sums at a load of the window. The ledger is done with it.
    pub(super) fn take(&mut self, found: Sums, mut window: Window) -> Option<Tally> {
        let cell = core::mem::take(self.cells.get_mut(self.next)?);
        self.next = self.next.saturating_add(1);
        self.forget_before(*window.start());
        let at = |load| cell.later.range(..=load).fold(cell.sums, |sums, (_, more)| sums.plus(*more));
        let is_equal = !cell.spoiled && window.any(|load| at(load) == found);
        is_equal.then(|| Tally { equal: found.rows(), omitted: cell.omitted, ..Tally::default() })
    }

    /// No window begins before this load any more.
    fn forget_before(&mut self, visible: LoadNo) {
        for cell in self.cells.iter_mut().skip(self.next) {
            while let Some(first) = cell.later.first_entry().filter(|first| *first.key() <= visible) {
                cell.sums = cell.sums.plus(first.remove());
            }
        }
    }
}

impl Ledger for SumLedger<'_> {
    const NEEDS_ORDER: bool = true;

    fn wants(&self, key: &SinkKey, order: Option<&[u8]>) -> bool {
        let reach = self.chunk.as_ref().map_or(&self.entered, |chunk| &chunk.reach);
        order.is_none_or(|order| reach.has(order)) && find(self.ranges, key).is_some_and(|at| at >= self.next)
    }

    fn apply(&mut self, Change { load, key, order, before, after }: Change<'_>) {
        let Some(cell) = find(self.ranges, key).and_then(|at| self.cells.get_mut(at)) else { return };
        let mut sums = |row: Option<RowText>| {
            cell.spoiled |= row.as_ref().is_some_and(|row| !row.is_whole());
            row.map_or_else(Sums::default, |row| Sums::of(row.hash()))
        };
        match (cell.complete, order) {
            (Some(_), _) => {
                let more = cell.later.entry(load).or_default();
                *more = more.plus(sums(after)).minus(sums(before));
            }
            (None, Some(order)) if self.entered.has(order) => {
                cell.sums = cell.sums.plus(sums(after)).minus(sums(before))
            }
            (None, Some(_)) => drop(self.held.insert(key.clone(), sums(after))),
            (None, None) => cell.spoiled = true,
        }
    }
}
