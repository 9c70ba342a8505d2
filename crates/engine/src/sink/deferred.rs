//! Holds the changes that must wait until a full table scan has output all of its rows (see
//! [`Waits`](crate::merge::Waits)). They are stored, already encoded, in an unnamed temporary file.

use std::collections::VecDeque;

use bytes::Bytes;
use millstream_doris_sink::client::LoadBody;
use millstream_doris_sink::{Batch, Op};

use crate::delivery::{TableMode, sink_mode};
use crate::sink::account::count;
use crate::sink::spill::{MOST_ROWS, SpillFile, Spilled};

/// So many bytes of a target wait in memory, what is more in the file.
pub(crate) const MEMORY_LIMIT: usize = 1 << 20;

/// What waits of one target.
#[derive(Debug, Default)]
pub(crate) struct Deferred {
    /// The last changes, where the target takes loads.
    pub(crate) batch: Option<Batch>,
    /// Those before them, a load each.
    pub(crate) loads: VecDeque<Spilled>,
    /// Where it takes lines: the rows, and the changes behind them.
    pub(crate) rows: Lines,
    pub(crate) changes: Lines,
    /// The epoch of the last rows that were loaded.
    pub(crate) rows_in: Option<u64>,
}

/// Lines of JSON in order.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    away: Vec<LoadBody>,
    pub(crate) here: Vec<u8>,
    /// How many there are in both.
    pub(crate) count: u64,
}

impl Lines {
    pub(crate) fn make_room(&mut self, overflow: &mut SpillFile) -> std::io::Result<()> {
        if self.here.len() >= MEMORY_LIMIT { self.spill(overflow) } else { Ok(()) }
    }

    fn spill(&mut self, overflow: &mut SpillFile) -> std::io::Result<()> {
        let full = core::mem::take(&mut self.here);
        self.away.push(overflow.spill(Bytes::from(full).into())?);
        Ok(())
    }

    /// A line that lies in the file follows the others.
    pub(crate) fn push_stored(&mut self, line: LoadBody, overflow: &mut SpillFile) -> std::io::Result<()> {
        if !self.here.is_empty() {
            self.spill(overflow)?;
        }
        self.away.push(line);
        self.count = self.count.saturating_add(1);
        Ok(())
    }

    pub(crate) fn take(&mut self) -> impl Iterator<Item = LoadBody> {
        let here = core::mem::take(&mut self.here);
        self.count = 0;
        core::mem::take(&mut self.away).into_iter().chain((!here.is_empty()).then(|| LoadBody::from(Bytes::from(here))))
    }
}

impl Deferred {
    pub(crate) fn is_empty(&self) -> bool {
        // Lines go to a file whose order is that of this process.
        self.batch.is_none() && self.loads.is_empty()
    }

    /// How many rows wait, replaced ones included.
    pub(crate) fn count(&self) -> u64 {
        let here = [self.batch.as_ref().map_or(0, |batch| count(batch.rows())), self.rows.count, self.changes.count];
        self.loads.iter().map(Spilled::pushed).chain(here).sum()
    }

    pub(crate) fn lines(&mut self, of: Op) -> &mut Lines {
        if of == Op::Read { &mut self.rows } else { &mut self.changes }
    }

    pub(crate) fn memory(&self) -> usize {
        self.batch.as_ref().map_or(0, Batch::memory)
    }

    /// Puts the last changes behind those in the file.
    pub(crate) fn spill(&mut self, overflow: &mut SpillFile, mode: TableMode, load: usize) -> std::io::Result<()> {
        let Some(batch) = self.batch.take() else { return Ok(()) };
        self.push_load(load, |last| overflow.put(&batch, sink_mode(mode), last))
    }

    /// Has rows `put` into the last load, or into a new one if that has `full` bytes.
    pub(crate) fn push_load(
        &mut self,
        full: usize,
        put: impl FnOnce(&mut Spilled) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        if self.loads.back().is_none_or(|last| last.bytes() >= full || last.rows() >= MOST_ROWS) {
            self.loads.push_back(Spilled::default());
        }
        self.loads.back_mut().map_or(Ok(()), put)
    }
}
