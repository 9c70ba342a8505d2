//! What is durable before the first event: new tables and targets, where the stream begins, and what is read again.

use std::collections::{BTreeMap, HashSet};

use crate::pipeline::start::identify::Known;
use crate::pipeline::start::layout::Layout;
use crate::pipeline::start::offset::Offset;
use crate::source::identity::check_xa;

use crate::checkpoint::{
    Again, Backend, Renewal, Step, Store, StoredState, StoredTable, StoredTarget, TableNotes, with_interrupted,
};
use crate::config::{self, SnapshotMode};
use crate::delivery::{LoadRecord, TargetNo, TargetOffset, TargetState};
use crate::error::RunError;
use crate::merge::KeyRange;
use crate::pipeline::targets::{StartMode, ToCapture};
use crate::reason::StopReason;
use crate::sink::doris::empty::begin_anew;
use crate::sink::doris::load_log::LoadLog;
use crate::sink::doris::takeover::{Hold, Marks};
use crate::sink::sequence::Sequence;
use crate::sink::{self};

/// Writes it down, and empties what is to be emptied.
pub(crate) async fn persist<B: Backend>(
    known: &mut Known,
    layout: &mut Layout,
    offset: &Offset,
    store: &mut Store<B>,
    hold: &mut Hold,
) -> Result<(), RunError> {
    let Known { control, state, doris, config, .. } = known;
    let Layout { marks, tables, forgotten, renewed, targets, gone, recovered, pending, .. } = layout;
    let (past, era) = (known.past, layout.era);
    let stream = TargetOffset::boundary(offset.begin.clone());
    // New tables and targets are durable before their first chunk is marked.
    let whole = || vec![KeyRange::default()];
    let mut new_targets = Vec::new();
    for target in targets.iter() {
        if recovered.contains_key(&target.target) || target.quarantine.is_some() {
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
        recovered.iter_mut().filter(|(no, _)| !whole.contains(no)).for_each(|(_, state)| state.may_hold_more = true);
    }
    let stored: HashSet<_> = state.tables.iter().map(|t| crate::pipeline::targets::name(&t.schema)).collect();
    let new_tables: Vec<StoredTable> = tables
        .iter()
        .map(ToCapture::stored)
        .filter(|t| past == StartMode::Dropped || !stored.contains(&crate::pipeline::targets::name(&t.schema)))
        .collect();
    if config.snapshot.mode == SnapshotMode::Never && (past == StartMode::New || !new_targets.is_empty()) {
        check_xa(control).await?;
    }
    for ((database, table), found) in &pending.notes {
        store
            .note(era, (database, table), |notes| *notes = TableNotes { since: notes.since.take(), ..found.clone() })?;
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
            .stopped(format!("{} cannot be cleared: {e}", config.state_dir.display()))
            .with_source(e)
    })?;
    store.set_source(era, &offset.source, &stream)?;
    if store.begins_to_follow(era)? && past == StartMode::Kept {
        tracing::info!(
            "from now on targets follow schema changes of the source; schema.changes = \"stop\" ends the run there, as before"
        );
    }
    if past == StartMode::Dropped {
        // The requests are there until all of this is durable: a crash before that begins it again.
        store.forget_past(era, &stream)?;
        tracing::warn!("every table is read again into emptied targets: going on from the source's position of now");
    }
    for target in state.targets.iter().filter(|t| renewed.contains(&t.source)) {
        let (database, table) = &target.sink;
        if let Some(client) = &*doris
            && client.describe_table(database, table).await.map_err(sink::unanswered)?.is_some()
        {
            begin_anew(client, store, (era, &Sequence::new(era)), target).await?;
        }
    }
    for (database, table) in forgotten.iter().filter(|table| !renewed.contains(table)) {
        tracing::info!(
            table = format!("{database}.{table}"),
            "table dropped or no longer matched by source.tables: capture stopped, target tables kept"
        );
    }
    for (database, name) in renewed.iter() {
        let (table, notes) = store.table(database, name)?;
        let of_table = state.targets.iter().filter(|t| t.source.0 == *database && t.source.1 == *name);
        let (places, numbers): (_, Vec<_>) = of_table.map(|t| (t.sink.clone(), t.target)).unzip();
        store.renew_table(era, &Renewal { asked: true, ..Renewal::new(&table, places, notes, "resync") }, &numbers)?;
    }
    store.forget(era, forgotten, gone)?;
    begin_again(store, era, marks.as_mut(), state, (tables, targets), recovered).await
}

/// The targets of tables that are read in one piece.
fn in_one_piece(tables: &[ToCapture], targets: &[StoredTarget]) -> HashSet<TargetNo> {
    let whole: HashSet<_> =
        tables.iter().filter(|t| t.is_whole()).map(|t| crate::pipeline::targets::name(&t.schema)).collect();
    targets.iter().filter(|t| whole.contains(&(&*t.source.0, &*t.source.1))).map(|t| t.target).collect()
}

/// Carries out what was asked for while no engine ran, and what an engine had begun: tables that are read again, targets that
/// are emptied first, and tables in one piece that were read in part. The last record is settled: nothing of these targets is on
/// its way.
async fn begin_again<B: Backend>(
    store: &mut Store<B>,
    era: u32,
    marks: Option<&mut Marks>,
    state: &StoredState,
    (tables, targets): (&[ToCapture], &[StoredTarget]),
    recovered: &mut BTreeMap<TargetNo, TargetState>,
) -> Result<(), RunError> {
    // Not one that this start has made.
    let known: HashSet<TargetNo> = state.targets.iter().map(|t| t.target).collect();
    let known: Vec<StoredTarget> = targets.iter().filter(|t| known.contains(&t.target)).cloned().collect();
    let whole = in_one_piece(tables, targets);
    let requests = with_interrupted(&state.resync, &known, recovered, |t| whole.contains(&t.target));
    let again = Again::plan(targets, &requests, recovered);
    for request in requests.iter().filter(|r| targets.iter().any(|t| t.source.0 == r.database && t.source.1 == r.table))
    {
        tracing::info!(table = format!("{}.{}", request.database, request.table), "reading the table again");
    }
    store.begin_again(era, &again.changes, &state.resync)?;
    if let Some(marks) = marks.filter(|_| !again.emptied.is_empty()) {
        marks.renew(store).await?;
        let client = marks.client();
        let emptied: Vec<&StoredTarget> = targets.iter().filter(|t| again.emptied.contains(&t.target)).collect();
        // What is committed must not become visible in a table that was emptied.
        let loads = state.record.iter().flat_map(|r| &r.loads);
        let of_target = |load: &LoadRecord| {
            let target = emptied.iter().find(|t| t.target == load.id.target)?;
            Some((target.sink.0.clone(), load.label.parse().ok()?))
        };
        sink::wait_published(client, loads.filter_map(of_target)).await?;
        let pending = store.pending_changes()?;
        for target in &emptied {
            if pending.altering.get(&target.target).is_some_and(|change| change.steps.contains(&Step::Create)) {
                continue;
            }
            begin_anew(client, store, (era, &Sequence::new(era)), target).await?;
        }
    }
    store.emptied(era, &again.emptied)?;
    Ok(())
}
