//! Carries out the parking of tables: stores it, and discards their open rows if that is needed.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Core;
use crate::checkpoint::parking::Parking;
use crate::clock::unix_seconds;
use crate::delivery::{TargetNo, TargetState};
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::driver::report::Reporter;
use crate::sink::Sink;
use crate::sink::index::TableIndex;
use crate::status::Reached;
use crate::status::Time;
use crate::topology::{TableEvent, impossible};

impl Core<'_> {
    /// Parks tables that have received no part of the open transaction. Their full table scans pause.
    pub(crate) fn park(&mut self, tables: &BTreeSet<TableIndex>, cause: Option<&str>) -> Result<(), RunError> {
        self.settle_output()?;
        let tables = Vec::from_iter(tables.iter().copied().filter(|table| self.dispatcher.table(*table).is_some()));

        let mut records = Vec::new();
        let mut departures = Vec::new();
        for &table in &tables {
            let name = self.dispatcher.qualified_name(table)?;
            let stored = self.dispatcher.topology().parking(&name);
            let mut parking = stored.cloned().unwrap_or_else(|| {
                tracing::info!(
                    table = %name,
                    reason = cause,
                    "table delayed: it will catch up from the binlog, and the others continue"
                );
                let as_of =
                    self.dispatcher.numbers_of(table).into_iter().filter_map(|no| self.reporter.as_of(no)).min();
                Parking {
                    xa: self.dispatcher.restart_point(table),
                    as_of: as_of.unwrap_or_else(unix_seconds),
                    ..Parking::default()
                }
            });
            if let Some(cause) = cause {
                cause.clone_into(&mut parking.cause);
            }

            if let Some(departed) = self.dispatcher.pending_departure(&name)
                && self.dispatcher.topology().departure(&name).is_none()
            {
                departures.push(TableEvent::Departed(name.clone(), Box::new(departed)));
            }
            // An earlier statement's step may have ended the record of this one.
            if self.dispatcher.statement_changes().iter().any(|it| it.name == name && it.partitions.is_some()) {
                departures.push(TableEvent::PartitionDropped(name.clone()));
            }
            if stored != Some(&parking) {
                records.push((name, Some(parking)));
            }
        }

        self.apply_one(TableEvent::Parked(records))?;
        for event in departures {
            self.apply_one(event)?;
        }

        for table in tables {
            for group in self.dispatcher.groups_of(table) {
                for chunk in self.chunks.abandon_all(group) {
                    self.dispatcher.abandon_chunk(chunk);
                }
                self.chunks.altered.remove(&group);
            }
            self.dispatcher.park(table);
        }

        self.dispatcher.check_taps();
        Ok(())
    }

    /// Moves all encoded rows into their batches, and all sealed loads into the sink.
    pub(crate) fn settle_output(&mut self) -> Result<(), RunError> {
        self.dispatcher.drain_encoders()?;
        self.apply_table_events()?;

        // With at-least-once delivery, these loads may overwrite the only copy of a parent key.
        if self.sink.is_visible_before_checkpoint()
            && self.dispatcher.outputs().has_uploads()
            && let Some(suspects) = self.dispatcher.cascades_mut().take_unsaved()
        {
            let at_once = true;
            self.store.set_suspects(self.era, &suspects, at_once)?;
        }

        self.commits.send_uploads(&mut self.dispatcher, &mut self.sink, &mut self.verifier)
    }

    /// Parks tables at the end of their last closed epoch, and discards their later rows.
    pub(crate) fn rewind(&mut self, tables: BTreeSet<TableIndex>, cause: Option<&str>) -> Result<(), RunError> {
        self.settle_output()?;
        let mut tables = self.dispatcher.with_shared_loads(tables);
        tables.retain(|table| self.dispatcher.table(*table).is_some());
        self.park(&tables, cause)?;
        self.session.totals.loaded.discard(self.dispatcher.report());
        for table in tables {
            self.discard(table)?;
        }
        Ok(())
    }

    /// Whether parking these tables without a discard would save a full table scan, which cannot send its rows again.
    pub(crate) fn can_save_scan(&self, tables: &BTreeSet<TableIndex>) -> bool {
        tables.iter().any(|table| !self.chunks.full_scans_of(&self.dispatcher, *table).is_empty())
            && !tables.iter().any(|table| self.dispatcher.is_partly_changed(*table))
    }

    fn discard(&mut self, table: TableIndex) -> Result<(), RunError> {
        self.interrupt_scans(&self.chunks.full_scans_of(&self.dispatcher, table), "its waiting rows were discarded")?;

        let name = self.dispatcher.qualified_name(table)?;
        let offset = self.dispatcher.closed_offset(table);
        let is_scanned = self.dispatcher.table(table).is_some_and(|table| table.access.is_whole());

        let mut states = Vec::new();
        for no in self.dispatcher.numbers_of(table) {
            let (labels, open) = self.dispatcher.delivery_mut().discard_open(no);
            let Some(target) = self.dispatcher.target_by_number(no) else { continue };
            let delivery = self.dispatcher.delivery();
            if let Sink::Doris(doris) = &mut self.sink {
                doris.forget(labels.iter().map(String::as_str));
                doris.abort_loads(target, open, |id| delivery.has(id));
            }
            self.commits.awaits_commits = false;

            let mut state = target.last.clone();
            state.ahead.get_or_insert_with(|| self.dispatcher.closed_at().clone());
            state.may_hold_more |= self.sink.is_visible_before_checkpoint() && target.loads > 0 && !is_scanned;
            if is_scanned && state.done.is_empty() && self.dispatcher.merge().is_live(target.group) {
                self.apply_one(TableEvent::ScanInterrupted(no))?;
            }
            states.push((no, state));
        }

        if self.store.undo_after(self.era, &name, &offset)? {
            let (spec, notes) = self.stored(&name)?;
            let version =
                spec.version(&self.preparer.config, self.preparer.case, &self.collations).map_err(impossible)?;
            self.dispatcher.evolve(table, version);
            self.apply_one(TableEvent::ChangedInPlace { schema: spec.schema, notes: Box::new(notes) })?;
        }

        self.dispatcher.park_at(table, offset);
        let reread = false;
        self.reconfigure(states, reread)?;
        let targets = self.dispatcher.target_indexes(table);
        for index in &targets {
            self.dispatcher.outputs_mut().write_off(*index);
        }
        let gone = self.dispatcher.regroup(table, &targets);
        self.forget_groups(gone);
        Ok(())
    }

    /// Lets a quarantined target catch up from `state`. Call this between transactions.
    pub(crate) fn resume(&mut self, no: TargetNo, state: Box<TargetState>) -> Result<(), RunError> {
        let name = self.dispatcher.topology().source_of(no)?.clone();
        // A table has one schema, so its other targets follow the same cursor.
        self.park(&BTreeSet::from_iter(self.dispatcher.table_index(&name)), Some("one of its targets resumes"))?;
        if let Some(table) = self.dispatcher.table_index(&name) {
            self.dispatcher.note_displaced(table);
        }

        self.apply(TableEvent::Resumed(no, state))?;
        self.background.detached_in.remove(&no);

        if let Some(table) = self.dispatcher.table_index(&name)
            && self
                .store
                .as_of(&name, &self.dispatcher.offset_of(table).passed)?
                .is_some_and(|earlier| earlier.table.is_some())
        {
            self.rewind([table].into(), None)?;
        }
        Ok(())
    }

    /// Parks the tables of the rebuilds that await a key log, and begins those logs. Returns the targets for which that
    /// has to wait until the end of a transaction.
    pub(super) fn catch_up_key_logs(&mut self) -> Result<Vec<TargetNo>, RunError> {
        let mut waiting = Vec::new();
        for no in Vec::from_iter(self.dispatcher.topology().changing().map(|(no, _)| no)) {
            let topology = self.dispatcher.topology();
            let Some(since) = topology.awaits_key_log(no) else { continue };
            let table = self.target(no)?.source;
            let earlier = self.store.as_of(topology.source_of(no)?, &since.passed)?;
            if earlier.is_some_and(|it| it.table.is_some()) || !self.dispatcher.may_park(table) {
                continue;
            }

            if self.dispatcher.is_partly_changed(table) {
                waiting.push(no);
            } else {
                self.park(&[table].into(), Some("its rebuild needs the changes since a rejected statement"))?;
                self.dispatcher.note_displaced(table);
                self.apply(TableEvent::ParkedForKeyLog(no))?;
            }
        }
        Ok(waiting)
    }

    /// Stores how far parked tables have committed.
    pub(crate) fn store_progress(&mut self) -> Result<(), RunError> {
        let reached = self.dispatcher.take_committed_milestones();

        let mut records = Vec::new();
        for (table, milestone) in reached.iter().cloned() {
            let name = self.dispatcher.qualified_name(table)?;
            let parking = milestone.zip(self.dispatcher.topology().parking(&name)).map(|(milestone, stored)| {
                let as_of = milestone
                    .time
                    .map_or(stored.as_of, |micros| (micros / 1_000_000).min(unix_seconds()).max(stored.as_of));
                Parking { xa: milestone.xa, as_of, ..stored.clone() }
            });

            if parking.is_none() {
                let topology = self.dispatcher.topology();
                if topology
                    .source(&name)
                    .is_ok_and(|source| topology.targets_of(source).any(|(_, it)| it.is_quarantined()))
                {
                    tracing::info!(table = %name, "table has caught up, except for its quarantined targets");
                } else {
                    tracing::info!(table = %name, "table has caught up");
                }
            }
            records.push((name, parking));
        }

        if !records.is_empty() {
            self.apply(TableEvent::Parked(records))?;
        }
        for (table, _) in reached {
            self.reporter.report_parked(&self.dispatcher, table);
        }
        Ok(())
    }
}

impl Reporter {
    /// Lets the lag show a parked table's stored progress.
    pub(super) fn report_parked(&mut self, dispatcher: &Dispatcher, table: TableIndex) {
        let name = dispatcher.qualified_name(table).ok();
        let Some(Parking { xa, as_of, .. }) = name.and_then(|name| dispatcher.topology().parking(&name)) else {
            return;
        };

        let passed = Arc::new(xa.read_from.clone().unwrap_or_default());
        let reached = Reached {
            position: passed.place().map(|at| at.position.clone()),
            passed,
            as_of: Some(Time(*as_of as f64)),
        };
        for no in dispatcher.numbers_of(table) {
            self.freshness.set_behind(no, reached.clone());
        }
    }
}
