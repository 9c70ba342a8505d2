//! Verifies a history. Doris must contain each load as it was sent, and no other rows between the loads.

mod journal;
mod recount;
mod sum;
mod writer;

use std::collections::BTreeSet;

use millstream_doris_sink::internal::verify::{LoadedRows, is_hashed};
use millstream_doris_sink::internal::{APPEND_SEQ, DorisType};

pub(crate) use journal::JournalReader;
use journal::{History, Load};
pub(super) use recount::{open, open_unchecked, recount};
pub(crate) use writer::JournalWriter;

use crate::checkpoint::{era_of, first_number};
use crate::verify::context::{Context, Described};
use crate::verify::link::Halt;
use crate::verify::report::{Finding, Kind, MAX_FINDINGS, Outcome};
use crate::verify::watch::Watch;
use crate::verify::{gaps, kept};

const CELL_ROWS: u64 = 100_000;

/// Adjacent loads that are compared together, including the unused sequence numbers before each.
struct Cell {
    first: i64,
    all: Load,
    loads: Vec<Load>,
}

fn cells(loads: &[Load], most_rows: u64) -> Vec<Cell> {
    let mut cells: Vec<Cell> = Vec::new();
    for load in loads {
        let first = cells.last().map_or(-i64::MAX, |cell| cell.all.seq.1.saturating_add(1));
        match cells.last_mut().and_then(|cell| Some((cell.all.joined(*load, most_rows)?, cell))) {
            Some((all, cell)) => {
                cell.all = all;
                cell.loads.push(*load);
            }
            None => cells.push(Cell { first, all: *load, loads: vec![*load] }),
        }
    }
    cells
}

struct AppendSweep<'s> {
    context: &'s mut Context,
    described: Described,
    reader: &'s mut JournalReader,
    watch: Watch,
    kept_up_to: Option<i64>,
    /// The results for the current cell.
    found: Outcome,
}

/// Verifies a target, resuming from the saved cursor.
pub(crate) async fn sweep(context: &mut Context, described: Described, reader: &mut JournalReader) -> Result<(), Halt> {
    let mut sweep = AppendSweep::new(context, described, reader).await?;
    let loads = sweep.loads().await?;
    let most_rows = if sweep.context.options.sample.is_some() { CELL_ROWS / 100 } else { CELL_ROWS };
    let mut cells = cells(&loads, sweep.context.at_once(most_rows));
    let settled = sweep.context.progress.with(|_, cursor| cursor.seq);
    cells.retain(|cell| Some(cell.all.seq.1) > settled);
    let cells = sweep.context.options.choose(cells);
    sweep.begin(&cells);
    for cell in cells {
        sweep.cell(&cell, settled).await?;
        sweep.settle(cell.all.seq.1, cell.all.rows).await?;
    }

    let end = loads.last().map_or(-i64::MAX, |load| load.seq.1.saturating_add(1));
    sweep.tail(end).await?;
    sweep.adopt_accepted(end).await
}

impl<'s> AppendSweep<'s> {
    /// Waits until Doris has every change that the source has now.
    async fn new(context: &'s mut Context, described: Described, reader: &'s mut JournalReader) -> Result<Self, Halt> {
        let mut watch = context.watch(&described.subject, None).await?;
        watch.wait_for_loads(|mark| mark.complete).await?;
        let kept_up_to = kept::up_to(&context.link.setup.config, &described.subject.rows_name, None);
        Ok(Self { context, described, reader, watch, kept_up_to, found: Outcome::default() })
    }

    fn begin(&self, cells: &[Cell]) {
        let unhashed = self.described.subject.plan.columns.iter().filter(|column| !is_hashed(column.doris_type));
        self.context.progress.with(|outcome, cursor| {
            cursor.form = Some(self.described.form);
            cursor.expected = cells.iter().fold(cursor.read, |rows, cell| rows.saturating_add(cell.all.rows));
            outcome.columns_left_out = unhashed
                .map(|c| (c.name.clone(), format!("load checksums do not include {} columns", c.doris_type)))
                .collect();
        });
    }

    fn history(&mut self) -> Result<History, Halt> {
        let read = self.reader.catch_up(&self.context.progress.shared.dir);
        read.map_err(|e| Halt::Final(format!("cannot read the load checksums: {e}")))?;
        Ok(self.reader.journal.targets.get(&self.described.subject.rows_name).cloned().unwrap_or_default())
    }

    /// The loads that the target should contain, ordered by sequence number.
    async fn loads(&mut self) -> Result<Vec<Load>, Halt> {
        let History { mut loads, fill } = self.history()?;
        // A journal that began after the snapshot does not know all rows that the history should have.
        self.context.progress.with(|outcome, _| outcome.is_inconclusive = fill == 0);
        self.watch.wait_for_loads(|mark| mark.cut).await?;
        loads.sort_by_key(|load| load.seq);
        // Loads that were in flight are committed by now, unless a quarantine has abandoned them.
        let mut committed = self.history()?.loads;
        committed.retain(|load| load.committed);
        committed.sort_by_key(|load| load.seq);
        for load in &mut loads {
            // A compaction may have merged the load with its neighbors.
            let later = committed.get(committed.partition_point(|it| it.seq.1 < load.seq.0));
            load.committed |= later.is_some_and(|it| it.seq.0 <= load.seq.0 && load.seq.1 <= it.seq.1);
            // A later snapshot may have had different columns.
            load.altered |= load.fill != fill;
        }
        let mut shown = BTreeSet::from([fill]);
        for run in loads.chunk_by(|a, b| a.fill == b.fill) {
            let Some(first) = run.first() else { continue };
            let Some(last) = run.last() else { continue };
            if !shown.contains(&first.fill) && self.ask(&[], (first.seq.0, last.seq.1)).await?.sums.rows > 0 {
                shown.insert(first.fill);
            }
        }
        // Ignore an earlier snapshot and its changes if Doris has none of their rows: the target was truncated before
        // the next snapshot.
        loads.retain(|load| shown.contains(&load.fill));
        Ok(loads)
    }

    async fn ask(&mut self, columns: &[(String, DorisType)], seq: (i64, i64)) -> Result<LoadedRows, Halt> {
        let subject = &self.described.subject;
        Ok(self.context.doris.loaded((&subject.plan, subject.values.shard.as_deref()), columns, seq).await?)
    }

    /// The columns that a load's row hashes cover. `None` if Doris cannot compute the same hashes.
    fn columns(&self, load: &Load) -> Option<Vec<(String, DorisType)>> {
        let Described { found, dialect, .. } = &self.described;
        let column = |(name, ty): &(String, String)| {
            let there = found.columns.iter().find(|there| there.name.eq_ignore_ascii_case(name))?;
            let ty = DorisType::parse(ty).filter(|ty| dialect.prints(*ty) && ty.fits_described(&there.type_text))?;
            Some((name.clone(), ty))
        };
        let shape =
            self.reader.journal.shapes.get(&load.shape).filter(|_| dialect.hashes_lines() && load.hashes.is_some());
        shape?.columns.iter().map(column).collect()
    }

    /// Compares one cell. Loads up to the sequence number `settled` were compared before a restart.
    async fn cell(&mut self, cell: &Cell, settled: Option<i64>) -> Result<(), Halt> {
        let columns = self.columns(&cell.all).unwrap_or_default();
        let mut next = cell.first.max(settled.map_or(i64::MIN, |seq| seq.saturating_add(1)));
        if cell.all.is_open {
            self.check_unjournaled(next, cell.all.seq.0.saturating_sub(1)).await?;
            return self.recount(cell.all).await;
        }

        let found = self.ask(&columns, (next, cell.all.seq.1)).await?;
        if found.seq == cell.all.seq && self.count(&cell.all, found, !columns.is_empty()) {
            return Ok(());
        }
        for load in cell.loads.iter().filter(|load| Some(load.seq.1) > settled) {
            self.check_unjournaled(next, load.seq.0.saturating_sub(1)).await?;
            let found = self.ask(&columns, load.seq).await?;
            if !self.count(load, found, !columns.is_empty()) {
                self.differs(load.seq, load.rows, found.sums.rows);
            }
            next = load.seq.1.saturating_add(1);
        }
        Ok(())
    }

    /// Adds a load's rows to the counts. Returns `false` if they differ from the journal.
    fn count(&mut self, load: &Load, found: LoadedRows, hashed: bool) -> bool {
        let counter = match found.sums {
            sums if sums.rows != load.rows => return sums.rows == 0 && !load.committed,
            sums if hashed && Some(sums.hashes) == load.hashes => &mut self.found.tally.equal,
            _ if !hashed || load.altered || found.is_guessed => &mut self.found.only_counted,
            _ => return false,
        };
        *counter = counter.saturating_add(load.rows);
        true
    }

    /// Checks a range of sequence numbers that belongs to no journaled load. Rows in it are reported as extra, unless a
    /// setting keeps them in Doris or they were loaded without checksums.
    async fn check_unjournaled(&mut self, mut first: i64, last: i64) -> Result<(), Halt> {
        while first <= last {
            let any = self.ask(&[], (first, last)).await?;
            if any.sums.rows == 0 {
                break;
            }
            let era = era_of(any.seq.0);
            let current = self.context.link.setup.era;
            let kept = self.kept_up_to.filter(|kept| any.seq.0 <= *kept);
            let end = if era > current { last } else { first_number(era.saturating_add(1)).saturating_sub(1) };
            let end = kept.unwrap_or(end).min(last);
            let LoadedRows { sums, seq, .. } = if any.seq.1 <= end { any } else { self.ask(&[], (first, end)).await? };
            if kept.is_some() {
                self.found.tally.kept = self.found.tally.kept.saturating_add(sums.rows);
            } else if (1..=current).contains(&era) && !self.reader.journal.eras.contains(&era) {
                self.found.not_compared = self.found.not_compared.saturating_add(sums.rows);
            } else {
                self.differs(seq, 0, sums.rows);
            }
            let Some(next) = end.checked_add(1) else { break };
            first = next;
        }
        Ok(())
    }

    /// Checks for rows after the last load. Any load that became visible meanwhile was journaled first.
    async fn tail(&mut self, first: i64) -> Result<(), Halt> {
        self.check_unjournaled(first, i64::MAX).await?;
        let History { loads, fill } = self.history()?;
        if loads.iter().any(|load| load.fill == fill && load.seq.1 >= first) {
            self.found = Outcome::default();
            let era = self.context.link.setup.era;
            self.check_unjournaled(first, first_number(era).saturating_sub(1)).await?;
            self.check_unjournaled(first_number(era.saturating_add(1)), i64::MAX).await?;
        }
        self.settle(first.saturating_sub(1), 0).await
    }

    fn differs(&mut self, (first, last): (i64, i64), rows_expected: u64, rows_found: u64) {
        let kind = match rows_found.cmp(&rows_expected) {
            core::cmp::Ordering::Less => Kind::Missing,
            core::cmp::Ordering::Equal => Kind::Changed,
            core::cmp::Ordering::Greater => Kind::Extra,
        };
        self.found.findings.push(Finding {
            bytes: [first, last].map(i64::to_be_bytes).concat(),
            condition: format!("{APPEND_SEQ} BETWEEN {first} AND {last}"),
            key: vec![(APPEND_SEQ.to_owned(), Some(format!("{first}..{last}")))],
            kind,
            rows_expected,
            rows_found,
            values: Vec::new(),
            sequence: None,
            foreign: false,
            position: self.watch.point().position,
            repaired: false,
        });
    }

    /// Records the current cell's results, provided that the table has not changed.
    async fn settle(&mut self, up_to: i64, rows: u64) -> Result<(), Halt> {
        self.watch.next(None).await?;
        let found = core::mem::take(&mut self.found);
        let had_findings = self.context.progress.with(|outcome, _| !outcome.findings.is_empty());
        // Only the whole result can be compared with an accepted difference.
        let has_accepted = self.described.subject.comparison.difference.as_ref().is_some_and(|it| it.is_accepted);
        let is_first_difference = !had_findings && !found.findings.is_empty() && !has_accepted;
        let findings = self.context.progress.with(|outcome, cursor| {
            cursor.seq = Some(up_to);
            cursor.read = cursor.read.saturating_add(rows);
            outcome.tally.add(found.tally);
            outcome.only_counted = outcome.only_counted.saturating_add(found.only_counted);
            outcome.not_compared = outcome.not_compared.saturating_add(found.not_compared);
            outcome.to = Some(self.watch.point());
            outcome.cells = outcome.cells.saturating_add(u64::from(rows > 0));
            outcome.findings.extend(found.findings);
            outcome.findings.len()
        });
        if is_first_difference {
            gaps::record_early(self.context).await;
        }
        if rows > 0 {
            self.context.progress.save_if_cheap();
            self.context.throttle(rows).await;
            self.context.yield_to_foreground().await;
        }
        if findings > MAX_FINDINGS { Err(Halt::too_many()) } else { Ok(()) }
    }
}
