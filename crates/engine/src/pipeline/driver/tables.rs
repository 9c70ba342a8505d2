//! Tables that are added or read again while the stream goes on.
//!
//! Both happen at a place where everything judged is committed: the stream pauses for as long as one epoch takes. Then the
//! change is made durable, by a write of its own, and only then is anything of it done. A crash before the write leaves the
//! request (or the table's appearance, which the next start finds in the catalog), a crash after it is a restart with the new
//! state; and no restart ever goes back to before that place, so statements about a table that came before its adding are never
//! seen again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::Position;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::checkpoint::NotFollowed;
use crate::checkpoint::{Again, Backend, ResyncRequest, StoredTarget};
use crate::config::SnapshotMode;
use crate::control::protocol::{TableState, TableStatus};
use crate::delivery::{TableMode, TargetNo, TargetState};
use crate::dispatch::Captured;
use crate::error::RunError;
use crate::merge::KeyRange;
use crate::pipeline::add_table::{PrepareError, Prepared, TableKey};
use crate::pipeline::driver::Driver;
use crate::pipeline::quarantine::gone_and_requested;
use crate::pipeline::targets::output;
use crate::sink::doris::empty::begin_anew;
use crate::snapshot::sql::quoted;

/// After which pause a table is prepared again.
const PAUSE: Duration = Duration::from_secs(1);
/// Tables that are prepared beside each other.
const PREPARING: usize = 2;

/// Changes that wait for their place.
#[derive(Default)]
pub(crate) struct Changes {
    resync: Vec<ResyncRequest>,
    adding: BTreeMap<TableKey, Adding>,
    preparing: JoinSet<(TableKey, Result<Prepared, PrepareError>)>,
    /// Tables that are not followed, as the state has them.
    kept: Vec<NotFollowed>,
    /// Tables whose targets may be made anew whatever they hold, as was asked for.
    allowed: BTreeSet<TableKey>,
}

/// A table on its way to being captured.
#[derive(Default)]
struct Adding {
    /// It must be looked at: it is new, or a statement about it has passed since.
    stale: bool,
    running: bool,
    prepared: Option<Box<Prepared>>,
    refused: Option<String>,
    /// It was not there when the log ended here.
    unseen: Option<Position>,
    not_before: Option<Instant>,
}

impl Changes {
    pub(crate) fn request(&mut self, requests: &[ResyncRequest]) {
        for request in requests {
            let same = |r: &&mut ResyncRequest| r.database == request.database && r.table == request.table;
            match self.resync.iter_mut().find(same) {
                Some(known) => known.truncate |= request.truncate,
                None => self.resync.push(request.clone()),
            }
        }
    }

    /// Somebody asks for a table that is not captured any more: its targets are made anew, whatever they hold.
    pub(crate) fn allow(&mut self, key: TableKey) {
        self.allowed.insert(key.clone());
        self.appear(key);
    }

    pub(crate) fn is_requested(&self, database: &str, table: &str) -> bool {
        self.resync.iter().any(|r| r.database == database && r.table == table)
    }

    /// A table has appeared, or a statement about it has passed: what is known of it counts no more.
    pub(crate) fn appear(&mut self, key: TableKey) {
        let adding = self.adding.entry(key).or_default();
        *adding = Adding { stale: true, running: adding.running, ..Adding::default() };
    }

    /// What an earlier engine did not follow, as the state has it: it is looked at again.
    pub(crate) fn resume(&mut self, kept: Vec<NotFollowed>, is_wanted: impl Fn(&str, &str) -> bool) {
        for table in kept.iter().filter(|t| is_wanted(&t.database, &t.table)) {
            self.appear((table.database.clone(), table.table.clone()));
        }
        self.kept = kept;
    }

    /// Tables that are not followed.
    fn refused(&self) -> Vec<NotFollowed> {
        let refused = |((database, table), adding): (&TableKey, &Adding)| {
            let (database, table) = (database.clone(), table.clone());
            Some(NotFollowed { database, table, reason: adding.refused.clone()? })
        };
        self.adding.iter().filter_map(refused).collect()
    }

    /// Whether a table is on its way, or a request waits.
    pub(crate) fn is_any(&self) -> bool {
        !self.resync.is_empty() || self.adding.values().any(|a| a.refused.is_none())
    }

    pub(crate) fn is_preparing(&self) -> bool {
        !self.preparing.is_empty()
    }

    /// The next table that is prepared, or is not. Waits for ever when none is being prepared. Cancel-safe.
    pub(crate) async fn next(&mut self) -> (TableKey, Result<Prepared, PrepareError>) {
        match self.preparing.join_next().await {
            Some(Ok(prepared)) => prepared,
            // A task never panics by itself.
            Some(Err(_)) | None => core::future::pending().await,
        }
    }

    /// Whether the stream, at `here` between transactions, is where a change can be made.
    fn wants_place(&self, here: Option<&Position>, may_add: bool) -> bool {
        !self.resync.is_empty() || may_add && self.adding.values().any(|a| a.is_ready(here))
    }

    pub(crate) fn adding(&self) -> impl Iterator<Item = TableStatus> + '_ {
        self.adding.iter().map(|((database, table), adding)| TableStatus {
            table: format!("{database}.{table}"),
            state: if adding.refused.is_some() { TableState::Refused } else { TableState::Adding },
            targets: Vec::new(),
            ranges: [0, 0, 0],
            snapshot_rows: None,
            reason: adding.refused.clone(),
        })
    }
}

impl Adding {
    fn is_ready(&self, here: Option<&Position>) -> bool {
        !self.stale && self.prepared.as_ref().is_some_and(|p| here.is_some_and(|here| *here >= p.fence))
    }
}

impl<B: Backend> Driver<'_, B> {
    /// Between transactions: looks at tables that appeared, and says whether the stream has to pause for a change.
    pub(crate) fn consider_changes(&mut self, now: Instant) {
        for key in self.core.take_appeared() {
            tracing::info!(table = format!("{}.{}", key.0, key.1), "a table that source.tables names has appeared");
            self.change.appear(key);
        }
        let change = &mut self.change;
        // A database that is gone takes all of its tables along.
        let vanished = self.core.take_vanished();
        let is_gone = |key: &TableKey| vanished.iter().any(|(d, t)| *d == key.0 && (t.is_empty() || *t == key.1));
        change
            .adding
            .retain(|key, adding| !(is_gone(key) || adding.stale && self.core.leaves_to_migration(&key.0, &key.1)));
        let here = self.core.merge().position().cloned();
        for ((database, table), adding) in &mut change.adding {
            if !adding.stale && adding.unseen.as_ref().is_some_and(|end| here.as_ref().is_some_and(|here| here >= end))
            {
                adding.unseen = None;
                let reason = format!(
                    "the log has rows of it, but this account may not see it: GRANT SELECT ON {}.{} TO the user of source.url, or \
                     exclude it with \"!{database}.{table}\" in source.tables",
                    quoted(database),
                    quoted(table)
                );
                let table = format!("{database}.{table}");
                tracing::warn!(table, reason, "a table that source.tables names is not followed: its rows are skipped");
                self.core.count(|report| &mut report.tables_refused);
                adding.refused = Some(reason);
            }
        }
        for (key, adding) in &mut change.adding {
            let wait = adding.running || !adding.stale || adding.not_before.is_some_and(|at| now < at);
            if wait || change.preparing.len() >= PREPARING {
                continue;
            }
            *adding = Adding { running: true, ..Adding::default() };
            let (preparer, key) = (Arc::clone(&self.preparer), key.clone());
            let taken: Vec<TableKey> =
                self.core.targets().iter().map(|t| (t.database.clone(), t.table.clone())).collect();
            let renewal = self.store.renewal(&key.0, &key.1).map_err(|e| PrepareError::Later(e.to_string()));
            change.preparing.spawn(async move {
                let prepared = async { preparer.prepare(&key, &taken, renewal?).await }.await;
                (key, prepared)
            });
        }
        let may_add = self.core.may_add_table(self.preparer.config.snapshot.mode == SnapshotMode::Never);
        // What Doris does not take of other tables is waited for while the stream goes on.
        // Targets are looked at last: this is asked at every turn.
        let may_change = change.wants_place(self.core.merge().position(), may_add)
            && !self.core.delivery().has_late()
            && !self.core.outputs().active().any(|(_, t)| t.altering);
        let staged = self.has_staged_changes();
        self.pausing = !self.ending && (self.core.is_held() || may_change || staged);
    }

    /// Keeps the list of tables that are not followed, for `status`, `--json` and the next start. One that is looked at again stays in it
    /// until that is done.
    pub(crate) fn keep_refused(&mut self) -> Result<(), RunError> {
        if let Some(migrations) = self.core.take_migrations() {
            self.store.set_migrations(self.era, migrations)?;
        }
        let change = &mut self.change;
        if change.adding.values().any(|adding| adding.refused.is_none()) {
            return Ok(());
        }
        let refused = change.refused();
        if refused != change.kept {
            self.store.set_not_followed(self.era, &refused)?;
            change.kept = refused;
        }
        Ok(())
    }

    /// A table is prepared, or is not.
    pub(crate) fn prepared(&mut self, key: TableKey, result: Result<Prepared, PrepareError>) {
        let Some(adding) = self.change.adding.get_mut(&key) else { return };
        adding.running = false;
        if adding.stale {
            return;
        }
        match result {
            Ok(prepared) => adding.prepared = Some(Box::new(prepared)),
            Err(reason) => self.unprepared(key, reason),
        }
    }

    fn unprepared(&mut self, key: TableKey, reason: PrepareError) {
        let table = format!("{}.{}", key.0, key.1);
        let adding = self.change.adding.entry(key.clone()).or_default();
        match reason {
            // The stream will tell which: what it names next is its end, or nothing.
            PrepareError::Gone(end) => adding.unseen = Some(end),
            PrepareError::NoTable => {
                self.change.adding.remove(&key);
            }
            PrepareError::Later(reason) => {
                tracing::warn!(table, reason, "new table cannot be added yet; retrying");
                adding.stale = true;
                adding.not_before = Instant::now().checked_add(PAUSE);
            }
            PrepareError::Refused(reason) => {
                tracing::warn!(
                    table,
                    reason,
                    "a table that source.tables names cannot be captured: its rows are skipped; it is tried again after a \
                     statement changes it, and at the next start"
                );
                self.core.count(|report| &mut report.tables_refused);
                adding.refused = Some(reason);
            }
        }
    }

    /// Whether the stream pauses, and everything judged is committed.
    pub(super) fn is_settled(&self) -> bool {
        self.pausing
            && !self.core.is_inside()
            && self.core.delivery().is_at_rest()
            && self.core.is_clean(true)
            && self.commits.uploading_bytes == 0
    }

    /// Makes the changes that wait, once everything judged is committed.
    pub(crate) async fn make_changes(&mut self) -> Result<(), RunError> {
        if !self.is_settled() || self.has_staged_changes() || !self.core.is_ready_for_held() {
            return Ok(());
        }
        self.pausing = false;
        if let Some(held) = self.core.take_held() {
            // A transaction may go on behind it.
            return self.pass_statement(held).await;
        }
        let requests = core::mem::take(&mut self.change.resync);
        if !requests.is_empty() {
            self.read_again(&requests).await?;
        }
        if self.core.may_add_table(self.preparer.config.snapshot.mode == SnapshotMode::Never) {
            let here = self.core.merge().position().cloned();
            let change = &mut self.change;
            let ready: Vec<TableKey> =
                change.adding.iter().filter(|(_, a)| a.is_ready(here.as_ref())).map(|(key, _)| key.clone()).collect();
            for key in ready {
                if let Some(prepared) = self.change.adding.remove(&key).and_then(|a| a.prepared) {
                    self.add(key, *prepared).await?;
                }
            }
        }
        Ok(())
    }

    async fn read_again(&mut self, requests: &[ResyncRequest]) -> Result<(), RunError> {
        let stored = self.store.read()?.map_or_else(Vec::new, |state| state.targets);
        let asked = |t: &StoredTarget| requests.iter().any(|r| r.database == t.source.0 && r.table == t.source.1);
        if stored.iter().any(|t| t.quarantine.is_some() && asked(t)) {
            return Err(RunError::away("a target is taken back from quarantine, to be read again"));
        }
        if let Some(client) = &self.preparer.client
            && !gone_and_requested(client, &stored, requests).await?.is_empty()
        {
            return Err(RunError::away("a target that is gone from Doris is made anew, to be read again"));
        }
        let mut states: BTreeMap<TargetNo, TargetState> = BTreeMap::new();
        let mut tables: Vec<(usize, bool)> = Vec::new();
        for request in requests {
            let Some(table) = self.core.find(&request.database, &request.table) else {
                self.change.allow((request.database.clone(), request.table.clone()));
                continue;
            };
            tables.push((table, !request.truncate));
            for group in self.core.table(table).into_iter().flat_map(|t| &t.groups) {
                let before = self.core.merge().checkpoint(group.id);
                let targets = group.targets.iter().filter_map(|i| self.core.target(*i));
                states.extend(targets.map(|target| (target.no, before.clone())));
            }
        }
        let again = Again::plan(&stored, requests, &mut states);
        self.store.begin_again(self.era, &again.changes, requests)?;
        if !again.emptied.is_empty() {
            self.sink.will_empty(self.store).await?;
            // What is committed must not become visible in a table that was emptied.
            self.sink.wait_visible().await?;
            for target in stored.iter().filter(|t| again.emptied.contains(&t.target)) {
                let Some(client) = &self.preparer.client else { break };
                begin_anew(client, self.store, (self.era, self.core.outputs().sequence()), target).await?;
            }
            self.store.emptied(self.era, &again.emptied)?;
        }
        for (table, keep_emitting) in tables {
            let groups = self.core.table(table).map(|t| t.groups.iter().map(|g| g.id).collect::<Vec<_>>());
            for group in groups.unwrap_or_default() {
                let chunks: Vec<_> =
                    self.chunks.tables.iter().filter(|(_, id)| **id == group).map(|(chunk, _)| *chunk).collect();
                for chunk in chunks {
                    self.abandon_chunk(chunk);
                }
                self.chunks.rows.remove(&group);
                self.chunks.whole.remove(&group);
            }
            self.core.restart_table(table, keep_emitting);
            tracing::info!(table = self.core.table_name(table), "reading the table again");
        }
        Ok(())
    }

    async fn add(&mut self, key: TableKey, mut prepared: Prepared) -> Result<(), RunError> {
        let schema = Arc::clone(&prepared.table.schema);
        if self.core.find(&schema.database, &schema.table).is_some() {
            return Ok(());
        }
        let outputs = self.core.targets();
        if prepared.targets.iter().any(|t| outputs.iter().any(|o| o.database == t.sink.0 && o.table == t.sink.1)) {
            // Two tables were prepared beside each other; the next look says which target it is.
            self.change.appear(key);
            return Ok(());
        }
        let known = self.store.read()?.map_or_else(Vec::new, |state| state.targets);
        // One that was left out before its table became another one stays so.
        prepared
            .targets
            .retain(|t| !known.iter().any(|k| k.quarantine.is_some() && k.source == t.source && k.sink == t.sink));
        let pipeline = self.core.outputs().pipeline();
        let made = self.preparer.make_targets(&mut prepared, self.change.allowed.contains(&key), pipeline).await;
        let (floor, targets) = match made {
            Ok(made) => made,
            Err(reason) => {
                self.unprepared(key, reason);
                return Ok(());
            }
        };
        let Prepared { table, version, collations, mut notes, renewal, .. } = prepared;
        let goes_on = |(t, _): &(StoredTarget, _)| {
            t.mode == TableMode::Append && renewal.as_ref().is_some_and(|r| r.targets.contains(&t.sink))
        };
        notes.history_end =
            (table.is_whole() && targets.iter().any(goes_on)).then(|| self.core.outputs().sequence().upcoming());
        let outputs = self.core.targets();
        if floor > self.era {
            return Err(RunError::away(format!(
                "{}.{} is added to a target whose rows have greater sequence numbers: going on with a later era",
                schema.database, schema.table
            )));
        }
        // What takes the place of a table is filled first, whatever the mode.
        let live = self.preparer.config.snapshot.mode == SnapshotMode::Never
            && targets.iter().all(|(_, place)| place.is_none());
        let done = if live { vec![KeyRange::default()] } else { Vec::new() };
        let state = TargetState { ahead: None, done, may_hold_more: false };
        let first = outputs
            .iter()
            .map(|t| t.no.0)
            .chain(known.iter().map(|t| t.target.0))
            .max()
            .map_or(1, |n| n.saturating_add(1));
        let targets: Vec<(StoredTarget, Option<String>)> = (first..)
            .zip(targets)
            .map(|(no, (target, place))| (StoredTarget { target: TargetNo(no), state: state.clone(), ..target }, place))
            .collect();
        let stored = table.stored();
        let id = self.core.next_group();
        let outputs = targets
            .iter()
            .map(|(t, _)| output(&self.preparer.config, pipeline, &table, t, 0, id, state.clone()))
            .collect::<Result<Vec<_>, _>>()?;
        self.store.add_renewed(self.era, &stored, &notes, &targets)?;
        for (target, place) in targets {
            self.alters.fills_beside(target.target, place);
        }
        self.collations.learn(&collations);
        self.weigher.learn(collations);
        let captured = Captured { version, groups: Vec::new(), snapshot_rows: 0 };
        self.core.add_table(captured, id, outputs, live);
        self.change.allowed.remove(&key);
        let done = if renewal.is_some() { "added again, and read anew" } else { "added" };
        tracing::info!(table = format!("{}.{}", schema.database, schema.table), live, "{done}");
        Ok(())
    }
}
