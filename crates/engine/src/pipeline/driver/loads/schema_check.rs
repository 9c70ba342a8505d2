//! Checks that the target tables still have the columns that an epoch's loads name. The check runs after the last load
//! and before the checkpoint.

use millstream_doris_sink::internal::{ExistingTable, NameSum};

use crate::checkpoint::{DynStore, MetadataKey};
use crate::delivery::TargetNo;
use crate::dispatch::Dispatcher;
use crate::error::RunError;
use crate::pipeline::driver::Driver;
use crate::reason::StopReason;
use crate::sink::batch::attached_target::{AttachedTarget, Writer};
use crate::sink::{Changed, Checked, Sink, TableRole, Watched};
use crate::topology::FailureScope;
use std::collections::BTreeSet;

impl Driver<'_> {
    /// Starts the column check for these targets. The epoch's checkpoint waits for the result.
    pub(crate) fn start_column_check(&mut self, targets: &[TargetNo]) {
        let delivery = self.core.dispatcher.delivery();
        let topology = self.core.dispatcher.topology();

        // Once the checkpoint is written, only a quarantine keeps the next start from committing a load.
        let required = targets.iter().filter(|no| !topology.may_quarantine(&[**no], FailureScope::Rejection));
        let required = BTreeSet::from_iter(required.map(|no| delivery.lane(*no)));

        let mut lanes = BTreeSet::new();
        let tables = targets
            .iter()
            .filter_map(|no| self.core.dispatcher.target_by_number(*no))
            .filter(|t| lanes.insert(t.lane()));
        let watched = tables.filter_map(|target| watched(&self.core.sink, target)).collect();
        let optional = lanes.difference(&required).copied().map(TableRole::Target).collect();
        self.core.commits.is_checking_columns =
            self.core.sink.doris_mut().is_some_and(|doris| doris.start_column_check(watched, optional));
    }

    /// Handles the result of the column check. A table that lacks a column is removed from the epoch,
    /// whose transactions can still be aborted. One that could not be checked is checked again before its commit.
    pub(crate) fn on_columns_checked(&mut self, checked: Checked) -> Result<(), RunError> {
        self.core.commits.is_checking_columns = false;
        for table in checked.unconfirmed.keys() {
            note_held(&self.core.dispatcher, self.core.store, *table, Commits::Held)?;
        }

        if let Sink::Doris(doris) = &mut self.core.sink {
            for (table, reason) in checked.unconfirmed {
                doris.hold_commits(table, reason);
            }
        }

        let is_recorded = false;
        for changed in checked.changed.values() {
            self.on_table_checked(changed, is_recorded)?;
        }
        Ok(())
    }

    /// Handles the description of one table. `is_recorded` says whether a checkpoint already lists its loads.
    pub(in crate::pipeline::driver) fn on_table_checked(
        &mut self,
        changed: &Changed,
        is_recorded: bool,
    ) -> Result<(), RunError> {
        let TableRole::Target(lane) = changed.role else { return self.core.sink.is_owned(changed) };

        let own = self.core.dispatcher.target_by_number(lane).filter(|t| t.shared_lane.is_none());
        // Skip a shard whose loads are held back, because its new columns may not have been added yet.
        let is_loaded = |t: &&AttachedTarget| {
            t.shared_lane == Some(lane)
                && (!t.gate.holds_loads() || self.core.dispatcher.delivery().has_uncommitted(t.no))
        };
        let targets: Vec<&AttachedTarget> = match own {
            Some(target) => vec![target],
            None => self.core.dispatcher.targets().filter(is_loaded).collect(),
        };

        if let (Some(client), Some(now), Some(target)) = (&self.core.preparer.client, &changed.now, targets.first())
            && client.has_misspelled(&target.database, &target.table, now)
        {
            let text = format!("{}: a column name was changed in Doris", target.name());
            if !is_recorded {
                return Err(RunError::retryable(text));
            }
            let targets = Vec::from_iter(targets.iter().map(|t| t.no));
            for no in targets {
                self.fail(no, StopReason::LoadRefused, text.clone())?;
            }
            return Ok(());
        }

        let failed = |t: &&AttachedTarget| {
            let is_late = !self.core.sink.doris().is_some_and(|doris| doris.precommits(t)) || t.shared_lane.is_some();
            Some((t.no, damage_after_loads(t, changed.now.as_ref(), is_late)?))
        };
        let failed: Vec<_> = targets.iter().filter_map(failed).collect();
        if failed.len() < targets.len() {
            self.core.sink.expect(changed);
        }

        for (no, reason) in failed {
            self.fail(no, StopReason::TargetChanged, reason)?;
        }
        if is_recorded {
            note_held(&self.core.dispatcher, self.core.store, changed.role, Commits::Checked)
        } else {
            Ok(())
        }
    }
}

/// Whether a table's commits wait for its column check.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Commits {
    Held,
    Checked,
}

/// Stores whether a table has a load that a restart would commit without its check.
fn note_held(
    dispatcher: &Dispatcher,
    store: &mut DynStore<'_>,
    table: TableRole,
    commits: Commits,
) -> Result<(), RunError> {
    let is_held = commits == Commits::Held;
    let before: BTreeSet<TargetNo> = store.metadata(MetadataKey::HeldCommits)?.unwrap_or_default();
    let own = dispatcher.targets().filter(|it| it.mode.holds_current_rows() && TableRole::Target(it.lane()) == table);
    let own = own.map(|it| it.no).filter(|no| !is_held || dispatcher.delivery().has_uncommitted(*no)).collect();
    let now = if is_held { &before | &own } else { before.difference(&own).copied().collect() };

    if now == before { Ok(()) } else { Ok(store.set_metadata(MetadataKey::HeldCommits, &now)?) }
}

/// A target's Doris table with its expected columns. `None` for JSON Lines.
pub(in crate::pipeline::driver) fn watched(sink: &Sink, target: &AttachedTarget) -> Option<Watched> {
    let Writer::Doris { plan, .. } = &target.writer else { return None };
    let role = TableRole::Target(target.lane());
    // A shard does not know all columns of its merged table. An empty list makes the first check read them from Doris.
    let columns = if target.shared_lane.is_some() { &[] } else { plan.columns.as_slice() };
    let expected = sink.doris().and_then(|doris| doris.expected(role));
    let names = expected.unwrap_or_else(|| NameSum::of(columns.iter().map(|column| column.name.as_str())));
    Some(Watched { role, database: target.database.clone(), table: target.table.clone(), names })
}

/// Returns an error message if the target's Doris table, as described by `now`, is missing or lacks a column.
pub(in crate::pipeline::driver) fn damage(target: &AttachedTarget, now: Option<&ExistingTable>) -> Option<String> {
    let name = format!("{}.{}", target.database, target.table);
    let Some(now) = now else { return Some(format!("{name} no longer exists in Doris")) };
    let Writer::Doris { plan, .. } = &target.writer else { return None };

    let there = |name: &str| now.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
    let missing: Vec<String> =
        plan.columns.iter().filter(|c| !there(&c.name)).map(|c| format!("`{}` {}", c.name, c.doris_type)).collect();
    (!missing.is_empty())
        .then(|| format!("{name} is missing the column {} (dropped or renamed in Doris)", missing.join(", ")))
}

/// Like [`damage`], after an epoch's loads. `late` says whether rows can become visible without a check that follows their load.
fn damage_after_loads(target: &AttachedTarget, now: Option<&ExistingTable>, late: bool) -> Option<String> {
    let rows = match now {
        None => "",
        Some(_) if late => "; the latest rows may have been loaded without these values",
        Some(_) => "; no incomplete rows were committed",
    };
    Some(damage(target, now)? + rows)
}
