//! Removes from Doris the rows of a source table that was dropped or renamed. Used by the stream and at startup.
//!
//! The drop or rename is saved only after the rows are removed, so the next run repeats an interrupted removal.

use millstream_doris_sink::client::{Copied, RowSet};
use millstream_doris_sink::merged::SHARD;
use millstream_doris_sink::table::ExistingColumn;
use millstream_doris_sink::table::SEQUENCE_COL;
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError};

use crate::checkpoint::{DetachedTable, DynStore, TableNotes};
use crate::config::{Config, Drops, NameCase};
use crate::delivery::TableMode;
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::pipeline::clock::unix_seconds;
use crate::pipeline::prepare::reset_freshness;
use crate::planner::TableKey;
use crate::schema::ident::QualifiedName;
use crate::schema::shape::{DELETED_AT, deletion_mark};
use crate::sink::doris::claims::{History, Ledger, obstacles};
use crate::sink::doris::copy::{ROWS_PER_COPY, columns, set_aside};
use crate::sink::doris::empty::{empty, sweep};
use crate::sink::removal::{Archive, Reason, grant};
use crate::sink::shaper::now;
use crate::sink::{unanswered, wait_published};
use crate::topology::TableEvent;
use crate::topology::names::dated_name;
use crate::topology::{SourceTable, Topology};

/// Whether a table was dropped or renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate<'n> {
    Dropped,
    /// Contains the new name, if the configuration captures that name.
    Renamed(Option<&'n QualifiedName>),
    /// The binlog does not show what happened. The table may have been dropped, or renamed to any of these new tables.
    Unknown(&'n [TableKey]),
}

/// The plan for removing a dropped or renamed table's rows from its upsert targets.
pub(super) struct Removal<'a> {
    config: &'a Config,
    source: &'a QualifiedName,
    /// The affected Doris tables, each with the shard name (in a merged table) and the label of its last load.
    targets: Vec<(QualifiedName, Option<String>, Option<Label>)>,
    /// The deletion time that `keep_deleted` writes to the rows.
    mark: String,
    kept_up_to: Option<i64>,
    case: NameCase,
    fate: Fate<'a>,
    /// The new name of a renamed shard. Rows that Doris retains after their removal from the source are moved to the
    /// new shard name.
    heir: Option<&'a QualifiedName>,
    /// Whether the rows are removed from all upsert targets. If not, they are removed only from merged tables that will
    /// load them again under the table's new name.
    pub(super) empties: bool,
}

impl<'a> Removal<'a> {
    pub(super) fn plan(
        (config, case): (&'a Config, NameCase),
        topology: &Topology,
        (source, fate): (&'a QualifiedName, Fate<'a>),
        last_load: impl Fn(TargetNo) -> Option<Label>,
    ) -> Self {
        let notes = topology.source(source).ok().map(SourceTable::past);
        let kept_up_to = notes.and_then(TableNotes::kept_up_to);
        let keeps_any = notes.is_some_and(|notes| {
            notes.keeps_rows || notes.keeps_deleted || notes.kept_columns.iter().any(|name| name == DELETED_AT)
        });
        let follows = config.table_rules.schema(&source.database, &source.table, case).drops == Drops::Follow;
        let empties = !matches!(fate, Fate::Renamed(_)) && follows;
        let moves_within = |table: &QualifiedName| {
            let is_shard = |new: &TableKey| {
                config.routes.shard_of((&new.0, &new.1), (&table.database, &table.table), case).is_some()
            };
            match fate {
                Fate::Dropped => false,
                Fate::Renamed(new) => new.is_some_and(|new| is_shard(&new.pair())),
                Fate::Unknown(new) => new.iter().any(is_shard),
            }
        };
        let heir = if let Fate::Renamed(new) = fate { new } else { None };
        let heir = heir.filter(|new| keeps_any && !topology.source(new).is_ok_and(SourceTable::is_captured));
        let targets = topology.upserts_of(source).into_iter();
        let targets = targets.filter(|(_, table, shard)| empties || shard.is_some() && moves_within(table));
        let targets = targets.map(|(no, table, shard)| (table, shard, last_load(no))).collect();
        let settings = config.expression_settings((&source.database, &source.table), case);
        let mark = deletion_mark(&settings, now()).unwrap_or_default();
        Self { config, source, targets, mark, kept_up_to, case, fate, heir, empties }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.targets.is_empty()
    }

    fn heirs_shard(&self, table: &QualifiedName) -> Option<String> {
        let heir = self.heir?;
        self.config.routes.shard_of((&heir.database, &heir.table), (&table.database, &table.table), self.case)
    }

    /// Returns the event that assigns a renamed shard's retained rows, which exist only in Doris, to its new name.
    /// Store the event before moving the rows.
    pub(super) fn inheritance(
        &mut self,
        store: &DynStore<'_>,
        statement: &str,
    ) -> Result<Option<TableEvent>, RunError> {
        let Some(heir) = self.heir.filter(|_| !self.is_empty()) else { return Ok(None) };
        let new = || DetachedTable::new(heir, Vec::new(), TableNotes::default(), statement);
        let mut renewal = store.renewal(&heir.database, &heir.table)?.unwrap_or_else(new);
        // Do not move the rows if an earlier shard had the new name: its rows or deletes could have higher sequence
        // numbers than the moved rows.
        if renewal.gone || !renewal.columns.is_empty() || renewal.statement != statement {
            self.heir = None;
            return Ok(None);
        }
        self.kept_up_to.into_iter().for_each(|up_to| renewal.notes.keep_rows(up_to));
        renewal.notes.keeps_deleted = self.config.keeps_deleted((&heir.database, &heir.table), self.case);
        let tables = Vec::from_iter(self.targets.iter().map(|(table, ..)| table.clone()));
        for table in &tables {
            if !renewal.owns(table) {
                renewal.notes.shards.extend(self.heirs_shard(table).map(|name| (table.pair(), name)));
            }
        }
        Ok(Some(TableEvent::Inherits(Box::new(renewal), tables)))
    }

    pub(super) async fn run(&self, client: Option<&DorisClient>, claims: Option<&Ledger>) -> Result<(), RunError> {
        let (Some(client), Some(claims)) = (client, claims) else { return Ok(()) };
        for (table, shard, last) in &self.targets {
            let sharer = claims.sharer(&claims.claimant.slot(self.config, self.source, table)).await?;
            if let Some(pipeline) = sharer.filter(|_| shard.is_none()) {
                tracing::warn!(%table, pipeline, "the target of a dropped table keeps its rows, because another pipeline also writes to it");
                continue;
            }
            wait_published(client, last.map(|label| (table.database.to_string(), label)).into_iter()).await?;
            let wanted = Vec::from_iter(
                self.heir
                    .map(|heir| claims.claimant.wants(self.config, (heir, table, TableMode::Upsert), History::New)),
            );
            let is_free = obstacles(client, &wanted, |_| false).await.map_err(unanswered)?.is_empty();
            // Reset the table's freshness unless the binlog shows a DROP. After a rename, the rows are missing until
            // they are loaded again under the new name.
            if self.fate != Fate::Dropped {
                Box::pin(reset_freshness(self.config, &table.to_string())).await?;
            }
            let rows = RowSet::new((&table.database, &table.table), Mode::Upsert, shard.as_deref());
            match self.remove(client, rows, self.heirs_shard(table).filter(|_| is_free)).await {
                Ok(()) => tracing::info!(%table, shard, "removed the rows of a table that the source no longer has"),
                Err(e) if e.is_retryable() => return Err(unanswered(e)),
                Err(e) => {
                    tracing::warn!(%table, shard, reason = chain(&e), "cannot remove the rows of a table that the source no longer has; they stay in Doris");
                }
            }
        }
        Ok(())
    }

    /// Removes `rows` from one Doris table. `heir` is the shard name to which rows that exist only in Doris are copied
    /// first.
    async fn remove(&self, client: &DorisClient, rows: RowSet<'_>, heir: Option<String>) -> Result<(), SinkError> {
        let RowSet { database, table, shard, .. } = rows;
        let Some(found) = client.describe_table(database, table).await? else { return Ok(()) };
        if heir.is_some() && heir.as_deref() == shard {
            return Ok(());
        }
        let has_marks = found.columns.iter().any(|column| column.name == DELETED_AT);
        let is_dropped = self.empties && !matches!(self.fate, Fate::Unknown([_, ..]) if shard.is_some());
        let reason = if is_dropped { Reason::RemovedInSource } else { Reason::Reshaped };
        // The shard may have been dropped rather than renamed. Its rows would then never be loaded again.
        let may_be_dropped = matches!(self.fate, Fate::Unknown(_)) && !is_dropped && (has_marks || !self.empties);
        let kept_up_to = if may_be_dropped { Some(i64::MAX) } else { self.kept_up_to };
        let mut archive = Archive { has_marks, mark: has_marks.then_some(&self.mark), kept_up_to, ..Archive::MIRROR };
        // Another table may reuse the old name, and overwrite the rows that `keep_deleted` has marked as deleted.
        if has_marks && matches!(self.fate, Fate::Renamed(_)) {
            let is_kept = format!("{DELETED_AT} IS NOT NULL OR {SEQUENCE_COL} <= {}", kept_up_to.unwrap_or(-1));
            rescue(client, (rows.matching(&is_kept), &found.columns), heir.as_deref()).await?;
            archive = Archive::MIRROR;
        } else if grant(reason, archive).is_none_or(|permit| permit.spared().is_some()) {
            let is_live = format!("{DELETED_AT} IS NULL");
            let kept = if has_marks { rows.matching(&is_live) } else { rows }.up_to(archive.kept_up_to.take());
            rescue(client, (kept, &found.columns), heir.as_deref()).await?;
        }
        let Some(permit) = grant(reason, archive) else { return Ok(()) };
        if shard.is_none() {
            match empty(client, database, table, permit).await {
                // Fall back to DELETE, which needs only a majority of the replicas, because the stream is blocked
                // meanwhile.
                Err(e) if e.lacks_backends() => {}
                result => return result,
            }
        }
        sweep(client, rows, permit).await.map(drop)
    }
}

/// Copies rows that must be kept to the shard `heir` or, without one, to a backup table with the date in its name.
async fn rescue(
    client: &DorisClient,
    (mut rows, all): (RowSet<'_>, &[ExistingColumn]),
    heir: Option<&str>,
) -> Result<(), SinkError> {
    if !client.has_any(rows).await? {
        return Ok(());
    }
    let dated = dated_name(rows.table, unix_seconds(), &mut fastrand::Rng::new());
    while let Some(copied) = match heir {
        Some(heir) => {
            client
                .copy_rows(rows, (rows.table, &columns(all, Some((SHARD, Copied::Text(heir))))), ROWS_PER_COPY)
                .await?
        }
        None => set_aside(client, rows, &dated).await?,
    } {
        rows = rows.after(Some(copied));
    }
    if heir.is_none() {
        let (table, shard) = (format!("{}.{dated}", rows.database), rows.shard);
        tracing::warn!(table, shard, "moved rows to this table, because the source may no longer have them");
    }
    Ok(())
}
