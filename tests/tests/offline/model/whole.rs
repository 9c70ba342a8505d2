//! Tables that are read in one piece: the lock, the snapshot, the log's end, the note, the lock's end, and rows, each its own step.

use std::collections::{BTreeSet, VecDeque};

use millstream_binlog::Position;
use millstream_engine::checkpoint::ResyncRequest;
use millstream_engine::delivery::TargetNo;
use millstream_engine::merge::{DeferPolicy, GroupId, Xid};

use crate::model::doris::OutRow;
use crate::model::driver::{Alive, Run};
use crate::model::flaws::Flaw;
use crate::model::server::{KEYS, Val, WatermarkReader};
use crate::model::tables::name;
use crate::model::world::{World, say};

/// Half of an era's sequence numbers: rows have the upper half of those of the era before.
const HALF: i64 = 1 << 43;

/// What is done before the rows come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    /// Waits until nobody writes to the table, and keeps it so.
    Lock,
    /// XA RECOVER.
    List,
    Snapshot,
    LogEnd,
    /// The merge hears of it.
    Note,
    Unlock,
}

/// A table that is being read.
#[derive(Debug)]
pub(crate) struct Reading {
    table: GroupId,
    source: usize,
    acts: VecDeque<Act>,
    rows: Vec<(u8, Val)>,
    hw: Option<Position>,
    seen: BTreeSet<Xid>,
}

impl Reading {
    fn new(table: GroupId, source: usize, flaw: Flaw) -> Self {
        use Act::{List, Lock, LogEnd, Note, Snapshot, Unlock};
        let acts = match flaw {
            Flaw::WholeWithoutLock => vec![Snapshot, LogEnd, Note],
            Flaw::WholeEndAfterUnlock => vec![Lock, Snapshot, Unlock, LogEnd, Note],
            Flaw::WholeNotedLate => vec![Lock, Snapshot, LogEnd, Unlock, Note],
            _ => vec![Lock, List, Snapshot, LogEnd, Note, Unlock],
        };
        Self { table, source, acts: acts.into(), rows: Vec::new(), hw: None, seen: BTreeSet::new() }
    }
}

/// Whether two rows may be in one load.
pub(crate) const fn is_one_kind(a: &OutRow, b: &OutRow) -> bool {
    a.seq & HALF == b.seq & HALF
}

impl World {
    /// A step of the reader.
    pub(crate) fn whole_step(&mut self) -> Result<(), String> {
        self.with_run(|world, run| {
            if run.server != world.server.number {
                return Ok(Alive::Yes);
            }
            run.reading = match run.reading.take() {
                None => run.begin_whole(world),
                // It is to be read again, or is not wanted any more.
                Some(reading) if reading.acts.is_empty() && !run.merge.reads_whole(reading.table) => None,
                Some(reading) if !world.draining && world.rng.percent(3) => {
                    world.server.unlock_table();
                    if run.merge.reads_whole(reading.table) {
                        run.begin_anew(world, &[reading.table]);
                    }
                    None
                }
                Some(reading) => run.read_whole(world, reading),
            };
            Ok(Alive::Yes)
        })
    }

    /// What a target's changes wait for.
    pub(crate) fn waits(&self, target: TargetNo) -> DeferPolicy {
        use millstream_engine::delivery::TableMode;
        match self.target(target).mode {
            _ if self.cfg.all_wait => DeferPolicy::Everything,
            TableMode::Append => DeferPolicy::Nothing,
            TableMode::Upsert => DeferPolicy::Deletes,
        }
    }
}

impl Run {
    fn begin_whole(&self, world: &World) -> Option<Reading> {
        if self.is_pausing(world) || self.is_changing() {
            return None;
        }
        let is_next = |table| {
            let (merge, book) = (&self.merge, &self.xa.book);
            !merge.is_live(table) && !merge.reads_whole(table) && merge.may_open(table) && book.may_open(table)
        };
        let next = self.groups.iter().find(|g| world.cfg.whole[g.source] && is_next(g.table))?;
        Some(Reading::new(next.table, next.source, world.cfg.flaw))
    }

    fn read_whole(&mut self, world: &mut World, mut reading: Reading) -> Option<Reading> {
        let Some(act) = reading.acts.front().copied() else { return self.rows_of_whole(world, reading) };
        match act {
            Act::Lock if !world.server.lock_table(reading.source) => return Some(reading),
            Act::Lock => say!(world, "engine: locks table {}", reading.source),
            Act::List
                if world.cfg.server.fence != WatermarkReader::LoggedLate || world.cfg.flaw == Flaw::UnloggedEnters => {}
            Act::List => reading.seen = world.server.prepared(),
            Act::Snapshot => {
                let visible = world.server.visible[reading.source];
                reading.rows = (1..=KEYS).filter_map(|k| Some((k as u8, visible[k]?))).collect();
                say!(world, "engine: the snapshot sees {:?}", reading.rows);
            }
            Act::LogEnd => reading.hw = Some(world.server.end()),
            Act::Note => {
                let hw = reading.hw.clone().unwrap_or_else(|| world.server.end());
                say!(world, "engine: table {} is read in one piece at {hw}", reading.source);
                if !self.merge.open_whole_with(reading.table, hw, reading.seen.clone()) {
                    world.server.unlock_table();
                    return None;
                }
            }
            Act::Unlock => world.server.unlock_table(),
        }
        reading.acts.pop_front();
        Some(reading)
    }

    /// Rows enter between transactions.
    fn rows_of_whole(&mut self, world: &mut World, mut reading: Reading) -> Option<Reading> {
        if self.half.is_some() || self.is_pausing(world) || self.is_changing() {
            return Some(reading);
        }
        let Some((key, val)) = reading.rows.pop() else {
            say!(world, "engine: every row of table {} is in the output", reading.source);
            self.merge.whole_read(reading.table);
            self.finish_whole(world);
            return None;
        };
        let targets = self.groups.iter().filter(|g| g.table == reading.table).flat_map(|g| g.targets.clone());
        for target in targets.collect::<Vec<_>>() {
            let seq = match world.cfg.flaw {
                Flaw::WholeRowsAbove => self.sequence(),
                _ => self.sequence_below(),
            };
            if let Some(row) = world.read(target, val) {
                self.push(world, reading.table, target, row.row(seq, key, None));
            }
        }
        Some(reading)
    }

    /// Adds a row to a target's buffer. A load has rows of one kind, as it is found by its range of numbers.
    pub(crate) fn push(&mut self, world: &mut World, table: GroupId, target: TargetNo, row: OutRow) {
        let last = self.buffers.get(&target).and_then(|rows| rows.last());
        if last.is_some_and(|last| !is_one_kind(last, &row)) {
            self.cut(world, table, target);
        }
        self.buffers.entry(target).or_default().push(row);
    }

    fn cut(&mut self, world: &mut World, table: GroupId, target: TargetNo) {
        let place = self.merge.place(table, self.here());
        self.seal(world, target, place, self.merge.durable_ranges(table));
    }

    /// Reading tables in one piece was interrupted: they are read again, with empty targets.
    pub(crate) fn begin_anew(&mut self, world: &mut World, tables: &[GroupId]) {
        for group in self.groups.iter().filter(|g| tables.contains(&g.table)) {
            say!(world, "engine: reading table {} in one piece was interrupted", group.source);
            let (database, table) = name(group.source);
            let request = ResyncRequest { database, table, truncate: true };
            // Superseded: the next start finds that it was read in part.
            if world.store.request_resync(std::slice::from_ref(&request)).is_ok() {
                self.asked.push(request);
            }
        }
    }

    /// Tables whose last row is in the output are Done, with what waited for it, in one epoch.
    pub(crate) fn finish_whole(&mut self, world: &mut World) {
        if self.is_pausing(world) || self.is_changing() {
            return;
        }
        let is_logged = |run: &Self, table| !run.is_prepared(table, run.merge.seen_whole(table));
        let next = |run: &Self| run.merge.whole_due().find(|table| is_logged(run, *table));
        while let Some(table) = next(self) {
            let targets = self.groups.iter().filter(|g| g.table == table).flat_map(|g| g.targets.clone());
            for target in targets.collect::<Vec<_>>() {
                self.cut(world, table, target);
                self.buffers.insert(target, self.late.remove(&target).unwrap_or_default());
                self.cut(world, table, target);
            }
            self.merge.finish_whole(table);
            say!(world, "engine: {table:?} is live");
        }
    }
}
