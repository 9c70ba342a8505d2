//! Saves what must be durable before the first event: new tables and targets, and the start position.

use std::collections::{BTreeSet, HashSet};

use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::pipeline::start::offset::Offset;
use crate::source::identity::check_xa;

use crate::checkpoint::{Backend, Remark, Store, StoredTable, StoredTarget, TableNotes};
use crate::config::{self, SnapshotMode};
use crate::delivery::{TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::merge::KeyRange;
use crate::pipeline::start::reshape;
use crate::pipeline::targets::{StartMode, ToCapture};
use crate::pipeline::upgrade::is_outdated;
use crate::reason::StopReason;
use crate::schema::ident::QualifiedName;
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::takeover::Hold;

/// Stores it. Returns the targets that begin with this start.
pub(crate) async fn persist<B: Backend>(
    known: &mut Known,
    layout: &mut Layout,
    offset: &Offset,
    store: &mut Store<B>,
    hold: &mut Hold,
) -> Result<BTreeSet<TargetNo>, RunError> {
    let Known { control, state, config, facts, .. } = known;
    let Layout { marks, tables, appeared, forgotten, targets, gone, recovered, pending, former, .. } = layout;
    let (past, era) = (known.past, layout.era);
    let stream = TargetOffset::boundary(offset.begin.clone());
    // New tables and targets are durable before their first chunk is marked.
    let whole = || vec![KeyRange::default()];
    let mut new_targets = Vec::new();
    for target in targets.iter() {
        if recovered.contains_key(&target.target) {
            continue;
        }
        let unread = config.snapshot.mode == SnapshotMode::Never && past != StartMode::Dropped;
        let done = if unread { whole() } else { Vec::new() };
        let state = TargetState { ahead: None, done, may_hold_more: false };
        recovered.insert(target.target, state.clone());
        new_targets.push(StoredTarget { state, ..target.clone() });
    }
    let early = matches!(&config.sink, config::Sink::Doris(doris) if doris.delivery == config::Delivery::AtLeastOnce);
    if early {
        // Loads are visible before anything is written down, so the tables may hold more than the state says.
        // One that is read in one piece is emptied where that matters.
        let whole = in_one_piece(tables, targets);
        let holders = targets.iter().filter(|t| !whole.contains(&t.target) && !pending.begins_empty(t));
        holders.for_each(|t| recovered.get_mut(&t.target).into_iter().for_each(|state| state.may_hold_more = true));
    }
    let current = state.tables.iter().filter(|t| !is_outdated(t));
    let stored: HashSet<_> = current.map(|t| crate::pipeline::targets::name(&t.schema)).collect();
    let new_tables: Vec<StoredTable> = tables
        .iter()
        .map(ToCapture::stored)
        .filter(|t| past == StartMode::Dropped || !stored.contains(&crate::pipeline::targets::name(&t.schema)))
        .collect();
    if config.snapshot.mode == SnapshotMode::Never && (past == StartMode::New || !new_targets.is_empty()) {
        check_xa(control).await?;
    }
    let notes = pending.notes.iter().map(|((database, table), found)| {
        // The stream's position and a quarantine of this start are newer than `found`.
        ((&**database, &**table), |notes: &mut TableNotes| {
            let frozen_columns =
                if past == StartMode::Dropped { Vec::new() } else { core::mem::take(&mut notes.frozen_columns) };
            let retries = core::mem::take(&mut notes.retries);
            // The old shape settings need their columns' history until they are replaced.
            let shaped = if former.is_some() { notes.shaped.clone() } else { found.shaped.clone() };
            *notes = TableNotes { since: notes.since.take(), frozen_columns, retries, shaped, ..found.clone() };
        })
    });
    store.note_all(era, notes)?;
    if let Some(former) = former {
        let new: Vec<_> = new_targets.iter().filter_map(|target| recovered.remove_entry(&target.target)).collect();
        reshape::apply([former, config], facts.case, (store, era), &stream, recovered)?;
        recovered.extend(new);
        for ((database, table), found) in &pending.notes {
            store.note(era, (database, table), |notes| notes.shaped.clone_from(&found.shaped))?;
        }
        targets.retain(|target| recovered.contains_key(&target.target));
    } else if store.shaping()?.settings != *config.shaping() {
        // Every target starts empty.
        store.reshape(era, config.shaping(), &[])?;
    }
    store.add_tables(era, &new_tables, &new_targets)?;
    let settled: Vec<(TargetNo, TargetState)> = recovered.iter().map(|(no, s)| (*no, s.clone())).collect();
    store.settle(era, &stream, &settled)?;
    store.begin_new()?;
    if let Some(marks) = &*marks {
        store.accept(era, early, &marks.left())?;
        *hold = Hold::Known;
    }
    // Whatever was written ahead is in the tables, or of an epoch that never was.
    LoadLog::new(&config.state_dir).shared(store.lease()).clear().map_err(|e| {
        StopReason::StateDirectory
            .stopped(format!("cannot clean up {}: {e}", config.state_dir.display()))
            .with_source(e)
    })?;
    // First, so that no history of another binlog is stored with this source.
    if store.remark(Remark::History).as_ref() != Some(&offset.history) {
        store.set_remark(Remark::History, &offset.history)?;
    }
    store.set_source(era, &offset.source, &stream)?;
    store.clear_remark(Remark::Rebuild)?;
    if store.begins_to_follow(era)? && past == StartMode::Kept {
        tracing::info!(
            "schema changes are now applied to the targets. To stop at a schema change as before, set schema.changes \
             = \"stop\""
        );
    }
    if past == StartMode::Dropped {
        // The requests are there until all of this is durable: a crash before that begins it again.
        store.forget_past(era, &stream)?;

        // The targets are marked for emptying now. Only tables that are still to be added need their requests.
        let appeared: HashSet<QualifiedName> = appeared.iter().map(QualifiedName::from).collect();
        store.forget_requests(
            era,
            &pending.requests.keys().filter(|name| !appeared.contains(name)).cloned().collect::<Vec<_>>(),
        )?;
        tracing::warn!("resyncing all tables into emptied targets, starting from the current binlog position");
    }
    for (database, table) in forgotten.iter() {
        tracing::info!(
            table = format!("{database}.{table}"),
            "table dropped or no longer matched by source.tables: capture stopped, target tables kept"
        );
    }
    let protected = config.table_rules.protected_tables();
    if store.remark::<Vec<String>>(Remark::ProtectedTables).unwrap_or_default() != protected {
        store.set_remark(Remark::ProtectedTables, &protected)?;
    }
    store.forget(era, forgotten, gone)?;
    Ok(new_targets.iter().map(|target| target.target).collect())
}

/// The targets of tables that are read in one piece.
fn in_one_piece(tables: &[ToCapture], targets: &[StoredTarget]) -> HashSet<TargetNo> {
    let whole: HashSet<_> =
        tables.iter().filter(|t| t.is_whole()).map(|t| crate::pipeline::targets::name(&t.schema)).collect();
    targets.iter().filter(|t| whole.contains(&(&*t.source.0, &*t.source.1))).map(|t| t.target).collect()
}
