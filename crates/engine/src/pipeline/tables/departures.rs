//! Removes from Doris the rows of a source table that was dropped or renamed. Used by the stream and at startup.
//!
//! A [`Departure`] plans the removals, the topology stores them, and tasks [advance] them while the stream continues.

use millstream_doris_sink::internal::{Copied, RowSet, SEQUENCE_COL, SHARD};
use millstream_doris_sink::{DorisClient, Label, Mode, SinkError, TxnStatus};

use crate::checkpoint::{DetachedTable, DynStore, Removal, RemovalCause, TableNotes, Trigger};
use crate::clock::unix_seconds;
use crate::config::shadows::is_work_table;
use crate::config::{Config, Drops, NameCase, Sink};
use crate::delivery::TargetNo;
use crate::error::{RunError, chain};
use crate::name::QualifiedName;
use crate::pipeline::tables::add_table::TablePreparer;
use crate::pipeline::tables::prepare::reset_freshness;
use crate::schema::shape::{DELETED_AT, deletion_mark};
use crate::sink::doris::claims::{History, obstacles};
use crate::sink::doris::copy::{ROWS_PER_COPY, reloaded, set_aside};
use crate::sink::doris::dropped::{DroppedRows, obstacle};
use crate::sink::doris::empty::{discard, drop_older_scratch, empty, give_dated_name, sweep};
use crate::sink::mapping::shaper::now;
use crate::sink::removal::{Archive, Reason, grant};
use crate::topology::names::{dated_name, scratch_tag, tagged_name};
use crate::topology::{SourceTable, Topology};

/// After how many seconds a shard that was left to another pipeline is checked again.
const OFFER_TIME: u64 = 60;

/// For how many seconds another table may take the place of a dropped one, before its target gets a dated name.
fn successor_time() -> u64 {
    #[cfg(feature = "mutants")]
    if let Some(seconds) = std::env::var("MILLSTREAM_SUCCESSOR_TIME").ok().and_then(|text| text.parse().ok()) {
        return seconds;
    }
    86_400
}

/// Whether a table was dropped or renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::pipeline) enum Fate<'n> {
    Dropped,
    /// Contains the new name, if the configuration captures that name.
    Renamed(Option<&'n QualifiedName>),
    /// Like `Renamed`, and the same statement gives its name to another table.
    Swapped(Option<&'n QualifiedName>),
    /// It was dropped, and another table has its name already.
    Replaced,
    /// The binlog does not show what happened. The table may have been dropped, or renamed to any of these new tables.
    Unknown(&'n [QualifiedName]),
}

/// What a dropped or renamed table leaves to be done.
pub(in crate::pipeline) struct Departure {
    pub(in crate::pipeline) removals: Vec<Removal>,
    /// Whether the rows are removed from all upsert targets. If not, they are removed only from merged tables that will
    /// load them again under the table's new name.
    pub(in crate::pipeline) empties: bool,
}

impl Departure {
    pub(in crate::pipeline) fn plan(
        config: &Config,
        case: NameCase,
        topology: &Topology,
        source: &QualifiedName,
        fate: Fate<'_>,
        sequence: i64,
        last_load: impl Fn(TargetNo, &QualifiedName) -> Option<Label>,
    ) -> Self {
        let notes = topology.source(source).ok().map(SourceTable::current_or_detached_notes);
        let keeps_any = notes.is_some_and(|notes| {
            notes.keeps_rows || notes.keeps_deleted || notes.all_kept().iter().any(|name| name == DELETED_AT)
        });

        let follows =
            |name: &QualifiedName| config.table_rules.schema(&name.database, &name.table, case).drops == Drops::Follow;
        let is_dropped = matches!(fate, Fate::Dropped | Fate::Unknown(_));
        let empties = is_dropped && follows(source);

        let shard_of = |new: &QualifiedName, table: &QualifiedName| config.routes.shard_of(new, table, case);
        let moves_within = |table: &QualifiedName| match fate {
            Fate::Dropped | Fate::Replaced => false,
            Fate::Renamed(new) | Fate::Swapped(new) => new.is_some_and(|new| shard_of(new, table).is_some()),
            Fate::Unknown(new) => new.iter().any(|new| shard_of(new, table).is_some()),
        };

        let (cause, heir) = match fate {
            Fate::Dropped | Fate::Replaced => (RemovalCause::Dropped, None),
            Fate::Renamed(new) | Fate::Swapped(new) => (RemovalCause::Renamed, new),
            Fate::Unknown(new) => (RemovalCause::Unknown { has_new_tables: !new.is_empty() }, None),
        };
        let keeps_all = heir.is_some_and(|new| !follows(new) || config.keeps_deleted(new, case));
        let heir =
            heir.filter(|new| (keeps_all || keeps_any) && !topology.source(new).is_ok_and(SourceTable::is_captured));

        let settings = config.expression_settings(&QualifiedName::new(&source.database, &source.table), case);
        let targets = topology.upserts_of(source).into_iter();
        let targets = targets.filter(|(_, table, _)| matches!(config.sink, Sink::Doris(_)) && !is_work_table(table));
        let is_reloaded = |table: &QualifiedName, shard: &Option<String>| shard.is_some() && moves_within(table);
        let policy = topology.schema_policy(source);
        let keeps_drops = notes.and_then(|it| it.drops(policy)).is_some_and(|drops| drops != Drops::Follow);
        // The merged table stays, so a shard's rows must leave it whenever they are no longer those of a shard.
        let is_rescued = |shard: &Option<String>| {
            let is_stale = matches!(fate, Fate::Renamed(_)) && policy.drops == Drops::Move;
            keeps_drops && (is_dropped || is_stale || shard.is_some() && !matches!(fate, Fate::Swapped(_)))
        };
        let targets = targets.filter(|(_, table, shard)| empties || is_rescued(shard) || is_reloaded(table, shard));
        let is_scratch = notes.is_some_and(|notes| notes.is_scratch(unix_seconds()));

        let plan = |(no, table, shard): (TargetNo, QualifiedName, Option<String>)| Removal {
            dropped_at: (is_rescued(&shard) && !is_reloaded(&table, &shard)).then_some(sequence),
            has_gap: topology.has_missed_changes(source, no, &table),
            delayed_until: (is_rescued(&shard) && shard.is_none())
                .then(|| unix_seconds().saturating_add(successor_time())),
            source: source.clone(),
            table: table.clone(),
            shard,
            last: last_load(no, &table).map(|label| label.to_string()),
            mark: deletion_mark(&settings, now()).unwrap_or_default(),
            kept_up_to: notes.and_then(TableNotes::kept_up_to),
            keeps_all,
            cause,
            empties,
            heir: heir.and_then(|heir| Some((heir.clone(), shard_of(heir, &table)?))),
            dated: if is_scratch && keeps_drops && is_dropped {
                tagged_name(&table.table, unix_seconds(), &scratch_tag(&table.table))
            } else {
                dated_name(&table.table, unix_seconds(), &mut fastrand::Rng::new())
            },
            copied: None,
            is_offered: false,
            shadow: None,
        };
        Self { removals: targets.map(plan).collect(), empties }
    }

    /// The removals for a table that was dropped before the user chose what becomes of its rows.
    pub(in crate::pipeline) fn after_choice(
        config: &Config,
        case: NameCase,
        table: &DetachedTable,
        sequence: i64,
    ) -> Vec<Removal> {
        let settings = config.expression_settings(&table.name, case);
        let upserts = table.detached.iter().filter(|target| target.mode.holds_current_rows());
        let plan = |sink: &QualifiedName| Removal {
            source: table.name.clone(),
            table: sink.clone(),
            shard: table.notes.shard(sink).map(str::to_owned),
            last: None,
            mark: deletion_mark(&settings, now()).unwrap_or_default(),
            kept_up_to: None,
            keeps_all: false,
            cause: RemovalCause::Dropped,
            empties: false,
            heir: None,
            dated: dated_name(&sink.table, unix_seconds(), &mut fastrand::Rng::new()),
            copied: None,
            is_offered: false,
            shadow: None,
            dropped_at: Some(sequence),
            has_gap: false,
            delayed_until: table.notes.shard(sink).is_none().then(|| unix_seconds().saturating_add(successor_time())),
        };
        upserts.map(|target| plan(&target.sink)).collect()
    }

    /// Returns the entry for the new name of a renamed shard, and the tables in which it gets the kept rows. Store it before
    /// the removals.
    pub(in crate::pipeline) fn inheritance(
        &mut self,
        config: &Config,
        case: NameCase,
        store: &DynStore<'_>,
        statement: &str,
    ) -> Result<Option<(DetachedTable, Vec<QualifiedName>)>, RunError> {
        let Some(Removal { heir: Some((heir, _)), kept_up_to, .. }) = self.removals.first() else { return Ok(None) };
        let trigger = Trigger::other(statement);
        let new = || DetachedTable::new(heir, Vec::new(), TableNotes::default(), trigger.clone());
        let mut renewal = store.detached_table(&heir.database, &heir.table)?.unwrap_or_else(new);

        // Do not move the rows if an earlier shard had the new name: its rows or deletes could have higher sequence
        // numbers than the moved rows.
        if renewal.gone || !renewal.columns.is_empty() || renewal.trigger != trigger {
            for removal in &mut self.removals {
                removal.heir = None;
            }
            return Ok(None);
        }

        if let Some(Removal { source, .. }) = self.removals.first()
            && let Some(old) = store.detached_table(&source.database, &source.table)?
        {
            renewal.altered |= old.altered;
        }
        if let Some(up_to) = kept_up_to {
            renewal.notes.keep_rows(*up_to);
        }
        renewal.notes.keeps_deleted = config.keeps_deleted(&QualifiedName::new(&heir.database, &heir.table), case);

        for Removal { table, heir, .. } in &self.removals {
            if let Some((_, shard)) = heir
                && !renewal.owns(table)
            {
                renewal.notes.target_mut(table).shard.get_or_insert_with(|| shard.clone());
            }
        }

        let tables = self.removals.iter().map(|removal| removal.table.clone()).collect();
        Ok(Some((renewal, tables)))
    }
}

/// Runs the next part of a removal, and returns what is left. Safe to repeat.
pub(in crate::pipeline) async fn advance(
    preparer: &TablePreparer,
    removal: Removal,
) -> Result<Option<Removal>, String> {
    let TablePreparer { config, client: Some(client), claims: Some(claims), .. } = preparer else { return Ok(None) };
    let table = &removal.table;
    let shard = removal.shard.as_deref();

    if is_work_table(table) {
        let pipeline = claims.claimant.pipeline;
        return discard(client, pipeline, &table.database, &table.table).await.map(|()| None).map_err(|e| chain(&e));
    }

    let slot = claims.claimant.slot(config, &removal.source, table);
    if let Some(pipeline) = claims.sharer(&slot).await.map_err(|e| chain(&e))?.filter(|_| shard.is_none()) {
        tracing::warn!(%table, pipeline, "the target of a dropped table keeps its rows, because another pipeline also writes to it");
        return Ok(None);
    }

    if let Some(label) = removal.last.as_ref().and_then(|label| label.parse().ok())
        && client.label_status(&table.database, label).await.map_err(|e| chain(&e))? == TxnStatus::Committed
    {
        return Err("the last rows are committed but not visible yet".to_owned());
    }

    if let Some(shard) = shard
        && (removal.cause == RemovalCause::Dropped || removal.dropped_at.is_some())
    {
        if removal.copied.is_none() && claims.is_awaited(table, shard).await.map_err(|e| chain(&e))? {
            if !removal.is_offered {
                tracing::info!(%table, shard, "the rows of this shard stay, because another pipeline waits to take it over");
            }
            let delayed_until = Some(unix_seconds().saturating_add(successor_time().min(OFFER_TIME)));
            return Ok(Some(Removal { delayed_until, is_offered: true, ..removal }));
        }

        let wanted = [claims.claimant.wants(config, &removal.source, table, Mode::Upsert, History::Loaded)];
        if removal.is_offered && !claims.acquire(&wanted).await.map_err(|e| chain(&e))?.refused.is_empty() {
            return Ok(None);
        }
    }

    if let Some(number) = removal.dropped_at {
        return Box::pin(rescue(preparer, client, &removal, number)).await.map(|()| None);
    }

    if let Some((heir, _)) = &removal.heir {
        let wanted = [claims.claimant.wants(config, heir, table, Mode::Upsert, History::New)];
        if !obstacles(client, &wanted, |_| false).await.map_err(|e| chain(&e))?.is_empty() {
            // Start again, so that the dated table gets all rows.
            return Ok(Some(Removal { heir: None, copied: None, ..removal }));
        }
    }

    // Reset the table's freshness unless the binlog shows a DROP. After a rename, the rows are incomplete until they are
    // loaded again under the new name.
    if removal.cause != RemovalCause::Dropped {
        Box::pin(reset_freshness(config, &table.to_string())).await.map_err(|e| chain(&e))?;
    }

    if let copied @ Some(_) = remove(client, &removal).await.map_err(|e| chain(&e))? {
        return Ok(Some(Removal { copied, ..removal }));
    }

    if removal.copied.is_some() && removal.heir.is_none() {
        let table = format!("{}.{}", table.database, removal.dated);
        tracing::warn!(table, shard, "moved rows to this table, because the source may no longer have them");
    }
    tracing::info!(%table, shard, "removed the rows of a table that the source no longer has");
    Ok(None)
}

/// Moves or marks the rows of a dropped shard, or gives the target of a dropped table a dated name.
async fn rescue(preparer: &TablePreparer, client: &DorisClient, removal: &Removal, number: i64) -> Result<(), String> {
    let TablePreparer { config, case, .. } = preparer;
    let Removal { source, table, dated, .. } = removal;
    let shard = removal.shard.as_deref();
    let policy = config.table_rules.schema(&source.database, &source.table, *case);
    let failed = |e: SinkError| chain(&e);

    let found = client.catalog().describe_table(&table.database, &table.table).await.map_err(failed)?;
    let has_marks = found.iter().flat_map(|found| &found.columns).any(|column| column.name == DELETED_AT);
    let keeps_deleted = shard.is_some() && has_marks && config.keeps_deleted(source, *case);
    let drops = if keeps_deleted { Drops::Keep } else { policy.drops };
    if drops == Drops::Move
        && !policy.names_drops
        && let Some(why) = obstacle(client, table).await.map_err(failed)?
    {
        return Err(why);
    }

    if shard.is_none() && drops == Drops::Move {
        give_dated_name(client, table, dated).await.map_err(failed)?;
        // If the user has dropped the target, the older table only gets the new name.
        drop_older_scratch(client, table, dated).await.map_err(failed)?;
        tracing::info!(%table, dated, "the target of a dropped table has a dated name now");
        return Ok(());
    }

    let Some(found) = found else { return Ok(()) };
    let layout = &config.layout(source, table, *case);
    let dropped = DroppedRows {
        client,
        target: table,
        layout,
        drops,
        number,
        time: &removal.mark,
        compared: &[],
        may_be_deleted: removal.has_gap,
        renames: None,
    };
    let rows = dropped.take_out(&found, RowSet::new(table.parts(), Mode::Upsert, shard), None).await.map_err(failed)?;
    let done = if drops == Drops::Keep { "marked" } else { "moved" };
    tracing::info!(%table, shard, rows, "{done} the rows of a table that the source no longer has");
    Ok(())
}

/// Copies the next part of the rows that only Doris has, and returns the progress. After the last part, removes the rows.
async fn remove(client: &DorisClient, removal: &Removal) -> Result<Option<i64>, SinkError> {
    let Removal { table: QualifiedName { database, table }, cause, empties, .. } = removal;
    let shard = removal.shard.as_deref();
    let rows = RowSet::new((database, table), Mode::Upsert, shard);
    let Some(found) = client.catalog().describe_table(database, table).await? else { return Ok(None) };
    let heir = removal.heir.as_ref().map(|(_, shard)| &**shard);
    if heir.is_some() && heir == shard {
        return Ok(None);
    }

    let has_marks = found.columns.iter().any(|column| column.name == DELETED_AT);
    let is_dropped = *empties && !(*cause == RemovalCause::Unknown { has_new_tables: true } && shard.is_some());
    let reason = if is_dropped { Reason::RemovedInSource } else { Reason::Reshaped };
    // The shard may have been dropped rather than renamed. Its rows would then never be loaded again.
    let may_be_dropped = matches!(cause, RemovalCause::Unknown { .. }) && !is_dropped && (has_marks || !empties);
    let kept_up_to = if may_be_dropped { Some(i64::MAX) } else { removal.kept_up_to };
    let mut archive = Archive { has_marks, mark: has_marks.then_some(&removal.mark), kept_up_to, ..Archive::NONE };

    let is_kept = format!("{DELETED_AT} IS NOT NULL OR {SEQUENCE_COL} <= {}", kept_up_to.unwrap_or(-1));
    let is_live = format!("{DELETED_AT} IS NULL");
    let kept = if removal.keeps_all {
        archive = Archive::NONE;
        Some(rows)
    } else if has_marks && *cause == RemovalCause::Renamed {
        // Another table may reuse the old name, and overwrite the rows that `keep_deleted` has marked as deleted.
        archive = Archive::NONE;
        Some(rows.matching(&is_kept))
    } else if grant(reason, archive).is_none_or(|permit| permit.spared().is_some()) {
        Some(if has_marks { rows.matching(&is_live) } else { rows }.up_to(archive.kept_up_to.take()))
    } else {
        None
    };

    if let Some(kept) = kept.map(|kept| kept.after(removal.copied))
        && client.sql().has_any(kept).await?
    {
        let copied = match heir {
            Some(heir) => {
                let values = reloaded(&found.columns, Some((SHARD, Copied::Text(heir))));
                client.sql().copy_rows(kept, (table, &values), ROWS_PER_COPY).await?
            }
            None => set_aside(client, kept, &removal.dated).await?,
        };
        if copied.is_some() {
            return Ok(copied);
        }
    }

    let Some(permit) = grant(reason, archive) else { return Ok(None) };
    if shard.is_none() {
        match empty(client, database, table, permit).await {
            // Fall back to DELETE, which needs only a majority of the replicas.
            Err(e) if e.lacks_backends() => {}
            result => return result.map(|()| None),
        }
    }
    sweep(client, rows, permit).await.map(|_| None)
}
