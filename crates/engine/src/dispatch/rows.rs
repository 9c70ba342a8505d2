//! Handles table maps and row events. Only rows of captured tables are decoded; each change is then emitted, held or
//! dropped.

use std::sync::Arc;

use bytes::Bytes;
use millstream_binlog::event::RowsKind;
use millstream_binlog::event::{Event, EventBody, RowsEvent, TableMap};
use millstream_binlog::internal::SharedRow;
use millstream_binlog::{ColumnValue, Row, RowChange, TableSchema};
use millstream_doris_sink::{Op, RowMeta};

use crate::delivery::{Delivery, PartialTxn, TargetOffset};
use crate::dispatch::cursor::Cursor;
use crate::dispatch::history::HistoryTracker;
use crate::dispatch::{BufferedRow, Dispatcher, Group, Mapped};
use crate::error::RunError;
use crate::key::{KeyCodec, KeyError, WeighedPart};
use crate::merge::{ChangeKind, DeferPolicy, GroupId, Merge, Verdict};
use crate::name::QualifiedName;
use crate::reason::StopReason;
use crate::schema::hidden::with_row_id;
use crate::schema::versioned;
use crate::sink::batch::attached_target::AttachedTarget;
use crate::sink::batch::batcher::{Batcher, Handling};
use crate::sink::batch::encoder_job::{Change, same_key};
use crate::sink::batch::encoder_pool::LARGE_EVENT;
use crate::sink::index::{TableIndex, TargetIndex};
use crate::source::events::EventRef;
use crate::text::advice::argument;
use crate::topology::{FailureScope, TargetFailure};

/// The error message for a partial row image that cannot be completed.
pub(super) fn partial_row_message(schema: &TableSchema, what: &str) -> String {
    let name = QualifiedName::of(schema);
    format!(
        "{name}: {what}; set binlog_row_image = FULL for every session, then run `millstream resync -c FILE {}`",
        argument(&name)
    )
}

/// Seals a batch that has no change of the open transaction.
fn seal_before_transaction(
    merge: &Merge<BufferedRow>,
    outputs: &mut Batcher,
    delivery: &mut Delivery,
    history: &mut HistoryTracker,
    group: GroupId,
    target: TargetIndex,
) -> Result<(), RunError> {
    let at = TargetOffset::boundary(merge.processed().clone());
    history.note(&at);
    outputs.seal_load(target, delivery, merge.place(group, at), merge.durable_ranges(group))
}

#[cold]
fn fail_partial(outputs: &mut Batcher, target: TargetIndex, schema: &TableSchema, is_scanned: bool) {
    let what = if is_scanned {
        "the binlog lacks some columns of a row that changed during a full table scan"
    } else {
        "an UPDATE changed a row's key, and the binlog lacks the row's other columns"
    };
    let text = partial_row_message(schema, what);
    outputs.fail(target, TargetFailure { why: StopReason::PartialRows, text, cause: FailureScope::Source }, None);
}

impl Dispatcher {
    pub(crate) fn table_map(&mut self, map: &TableMap<'_>) -> Result<(), RunError> {
        let id = map.table_id;
        if self.topology.has_departures() {
            self.notice_unread_changes((map.database, map.table));
        }

        // Fast path: nearly every TABLE_MAP event equals a cached one. The cache is cleared whenever a name starts to
        // refer to a different table or schema.
        if let Some(Mapped::Captured { definition, .. } | Mapped::Other { definition }) = self.cursor.maps.get(&id)
            && **definition == *map.definition()
        {
            return Ok(());
        }

        let database = map.database;
        let table = map.table;
        let name = QualifiedName::new(database, table);
        self.may_have_rows(&name);
        self.notice_new_rows(&name);

        let index = self.names.tables.get(&name).copied();
        if !self.cursor.is_main() && !index.is_some_and(|index| self.reads(index)) {
            let is_merged = index.is_none() && self.stop_members((database, table));
            let mapped =
                if is_merged { Mapped::Inactive } else { Mapped::Other { definition: map.definition().into() } };
            self.cursor.maps.insert(id, mapped);
            return Ok(());
        }

        if let Some(index) = index {
            if self.parked.contains_key(&index) && self.has_passed(index) {
                self.cursor.maps.insert(id, Mapped::Deferred("parked"));
                return Ok(());
            }
            if self.is_before_schema(index) {
                self.cursor.maps.insert(id, Mapped::Inactive);
                return Ok(());
            }

            let Some(captured) = self.tables.get(index) else { return Ok(()) };
            let by_primary_key = captured.index.is_none() && !captured.schema.key.is_empty();
            let resolved = if by_primary_key && captured.row_end.is_none() && captured.unseen.is_none() {
                map.resolve(&captured.schema)
            } else {
                // The binlog's key may differ from ours: it may be absent or the first unique index, may exist for a table that needs a
                // full scan, and includes the row end column of a system-versioned table.
                let logged = map.schema().ok();
                let known = &captured.schema;
                let schema = logged.as_ref().map_or_else(|| (**known).clone(), |l| captured.unseen.filled(known, l));
                let may_have_row_id = captured.index.is_some() || captured.access.is_whole();
                let schema = with_row_id(schema, logged.as_ref().filter(|_| may_have_row_id));
                let key = logged.map(|schema| schema.key).unwrap_or_default();
                map.resolve(&TableSchema { key, ..schema }).map(|s| TableSchema { key: known.key.clone(), ..s })
            };
            let schema = match resolved {
                Ok(schema) => schema,
                Err(e) => {
                    // Rows from before an applied schema change are already in the targets.
                    if !self.has_passed(index) {
                        let what = format!("the binlog rows of {database}.{table} do not match its known schema ({e})");
                        self.handle_schema_mismatch(index, &what)?;
                    }
                    self.cursor.maps.insert(id, Mapped::Inactive);
                    return Ok(());
                }
            };

            let definition = map.definition().into();
            // Reuse the existing `Arc` if the schemas are equal, because the key layout was computed for that instance.
            let schema = if schema == *captured.schema { Arc::clone(&captured.schema) } else { Arc::new(schema) };
            self.cursor.maps.insert(id, Mapped::Captured { table: index, schema, definition });
            return Ok(());
        }

        if self.stop_members((database, table)) {
            self.cursor.maps.insert(id, Mapped::Inactive);
            return Ok(());
        }

        let known = if self.wanted.wants(database, table) { self.topology.find(&name) } else { None };
        let mapped = match known.map(|name| self.topology.source(name)).transpose()? {
            Some(_) if known.is_some_and(|name| self.topology.resumable_of(name).next().is_some()) => {
                Mapped::Deferred("quarantined")
            }
            Some(source) if source.is_captured() => Mapped::Inactive,
            Some(_) => Mapped::Late,

            None if self.wants(database, table) && !self.is_skipped(database, table) => {
                self.table_created(database, table);
                Mapped::Late
            }
            None => Mapped::Other { definition: map.definition().into() },
        };
        self.cursor.maps.insert(id, mapped);
        Ok(())
    }

    /// Whether rows with this table ID are skipped. If so, counts the skip.
    pub(crate) fn is_ignored(&mut self, table_id: u64) -> bool {
        match self.cursor.maps.get(&table_id) {
            Some(Mapped::Captured { .. }) | None => return false,
            // The main cursor has counted this event.
            Some(_) if !self.cursor.is_main() => {}
            Some(Mapped::Deferred(rule)) => self.report.skip(rule),
            Some(Mapped::Inactive) => self.report.skip("quarantined"),
            Some(Mapped::Late) => self.report.skip("table_appeared_later"),
            Some(Mapped::Other { .. }) => self.report.filtered_events = self.report.filtered_events.saturating_add(1),
        }
        true
    }

    pub(crate) fn rows(&mut self, rows: &RowsEvent<'_>, raw: &Bytes) -> Result<(), RunError> {
        let Some(&Mapped::Captured { table, .. }) = self.cursor.maps.get(&rows.table_id) else {
            if self.is_ignored(rows.table_id) {
                return Ok(());
            }
            return Err(self.stop("a row event has no preceding TABLE_MAP event"));
        };
        if self.cursor.transaction.is_none() {
            return Err(self.stop("a row event is outside any transaction"));
        }

        for group in self.tables.get_mut(table).into_iter().flat_map(|captured| &mut captured.groups) {
            group.emits_all = self.merge.is_plain(group.id);
        }

        if !self.plain_doubles && !self.cursor.xa.may_be_overtaken() && self.may_use_encoder_pool(table, rows) {
            // This fast path avoids reading the table's schema, which would cause a CPU cache miss when there are many
            // tables.
            self.cursor.activity.touch(table, &self.cursor.ordinals);
            return self.encode(rows, raw);
        }

        let Some(Mapped::Captured { schema, .. }) = self.cursor.maps.get(&rows.table_id) else { return Ok(()) };
        let schema = Arc::clone(schema);
        if self.needs_weights(table) {
            self.cursor.weights.begin();
            self.prefetch_weights(table, &schema, rows)?;
            if self.cursor.weights.is_waiting() {
                return Ok(());
            }
        }

        self.cursor.activity.touch(table, &self.cursor.ordinals);
        self.overtake(table, &schema, rows)?;

        let images = if self.plain_doubles { rows.with_plain_doubles(&schema) } else { Ok(None) };
        let images = images.map_err(|e| self.decode_error(e))?.map(Bytes::from);
        let marked = images.as_ref().map(|images| (rows.with_data(images), images));
        let (rows, raw) = marked.as_ref().map_or((rows, raw), |(rows, images)| (rows, *images));
        if self.may_use_encoder_pool(table, rows) {
            return self.encode(rows, raw);
        }

        // Earlier rows must enter the batches first.
        self.drain_encoders()?;
        if !rows.is_full_image() {
            return self.image_rows(table, &schema, rows);
        }

        let mut completed = Vec::new();
        let row_end = self.tables.get(table).and_then(|t| t.row_end);
        for change in rows.rows(&schema) {
            let Some(change) = versioned::current(change.map_err(|e| self.decode_error(e))?, row_end) else { continue };
            match change {
                RowChange::Insert(row) => self.change(table, &schema, Op::Create, None, Some(row))?,
                RowChange::Delete(row) => self.change(table, &schema, Op::Delete, Some(row), None)?,
                RowChange::Update { before, after } => {
                    let Some(after) = self.apply_json_diffs(table, &schema, &before, after, &mut completed) else {
                        continue;
                    };
                    if same_key(&schema, &before, &after) {
                        self.change(table, &schema, Op::Update, Some(before), Some(after))?;
                    } else {
                        let moved = true;
                        self.dispatch_change(table, &schema, Op::Delete, moved, Some(before), None)?;
                        self.change(table, &schema, Op::Create, None, Some(after))?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether the rows can go to the encoder pool: their table is live, and no load will be sealed between them.
    fn may_use_encoder_pool(&self, table: TableIndex, rows: &RowsEvent<'_>) -> bool {
        let small = rows.data().len() <= LARGE_EVENT && rows.is_full_image() && !rows.is_partial();
        let takes =
            |group: &Group| group.emits_all && group.targets.iter().all(|t| self.outputs.may_use_encoder_pool(*t));
        small && self.cursor.interrupted.is_none() && self.tables.get(table).is_some_and(|t| t.groups.iter().all(takes))
    }

    /// Counts the rows of a captured table's event, and submits them for encoding.
    fn encode(&mut self, rows: &RowsEvent<'_>, raw: &Bytes) -> Result<(), RunError> {
        let Some(&Mapped::Captured { table, ref schema, .. }) = self.cursor.maps.get(&rows.table_id) else {
            return Ok(());
        };

        let row_end = self.tables.get(table).and_then(|t| t.row_end);
        let count = self.outputs.read_rows(rows, table, schema, row_end).map_err(|e| self.decode_error(e))?;

        let Some(captured) = self.tables.get(table) else { return Ok(()) };
        let Some(ordinal) = self.cursor.ordinals.get_mut(table.slot()) else { return Ok(()) };
        let Some(open) = &self.cursor.transaction else { return Ok(()) };

        if let Some(tap) = &mut self.tap
            && let Some(load) = tap.load_of(table, &self.outputs)
        {
            tap.event(load, rows, schema, row_end);
        }

        let at = self.cursor.at.position();
        let targets = || captured.groups.iter().flat_map(|g| &g.targets);
        // A shape may turn an update into two changes.
        let may_split = rows.kind == RowsKind::Update && targets().any(|target| self.outputs.is_shaped(*target));
        let change = Change {
            data: rows.data(),
            buffer: raw,
            schema,
            origin: &open.origin,
            at,
            seq: self.outputs.next_seqs(if may_split { count.saturating_mul(2) } else { count })?,
            row: *ordinal,
        };

        *ordinal = ordinal.saturating_add(count);
        self.report.changes_in = self.report.changes_in.saturating_add(u64::from(count));
        self.report.changes_emitted = self.report.changes_emitted.saturating_add(u64::from(count));

        targets().for_each(|target| self.outputs.accept(*target, u64::from(count)));
        self.outputs.encode(&change, targets());
        Ok(())
    }

    /// Adds the rows of finished encoder jobs to the batches.
    pub(crate) fn collect_encoded(&mut self) -> Result<(), RunError> {
        if self.outputs.collect_encoded() {
            return self.drain_encoders();
        }
        Ok(())
    }

    /// Waits for all encoder jobs, adds their rows to the batches, and seals full batches.
    pub(crate) fn drain_encoders(&mut self) -> Result<(), RunError> {
        for target in self.outputs.drain_encoders()? {
            if self.outputs.is_full(target) {
                self.seal_load(target).map_err(|e| e.in_transaction(self.open_transaction()))?;
            }
        }
        Ok(())
    }

    /// Completes the after image by applying its JSON diffs to the before image. If that is impossible, the table fails.
    pub(crate) fn apply_json_diffs<'a, 't>(
        &mut self,
        table: TableIndex,
        schema: &TableSchema,
        before: &Row<'_, '_>,
        after: Row<'a, 't>,
        completed: &'a mut Vec<u8>,
    ) -> Option<Row<'a, 't>> {
        let e = match after.complete(before, completed) {
            Ok(row) => return Some(row),
            Err(e) => e,
        };

        let name = QualifiedName::of(schema);
        let why = crate::error::chain(&e);
        let text = format!(
            "{name}: {why}; set binlog_row_value_options = '' on the source, then run `millstream resync -c FILE {}`",
            argument(&name)
        );
        self.fail_table(table, StopReason::PartialRows, &text);
        None
    }

    /// Whether collation weights are needed to find the snapshot key range that each change of this table falls into.
    fn needs_weights(&self, table: TableIndex) -> bool {
        self.tables.get(table).is_some_and(|captured| {
            captured.groups.iter().any(|g| !g.emits_all && self.merge.needs_key(g.id))
                && captured.access.codec.weighed().next().is_some()
        })
    }

    fn prefetch_weights(
        &mut self,
        table: TableIndex,
        schema: &TableSchema,
        rows: &RowsEvent<'_>,
    ) -> Result<(), RunError> {
        let Some(captured) = self.tables.get(table) else { return Ok(()) };
        let access = Arc::clone(&captured.access);

        for change in rows.rows(schema) {
            let images = match change.map_err(|e| self.decode_error(e))? {
                RowChange::Insert(row) | RowChange::Delete(row) => [Some(row), None],
                RowChange::Update { before, after } => [Some(before), Some(after)],
            };
            for image in images.iter().flatten() {
                for part in access.codec.weighed() {
                    if let Some(ColumnValue::Text { bytes, .. }) = image.value(part.ordinal) {
                        self.cursor.weights.want(part, bytes);
                    }
                }
            }
        }
        Ok(())
    }

    /// Collects the keys of an upcoming event, so that their weights are fetched in one query. Events that are compressed or have an
    /// unknown table ID request theirs later.
    pub(crate) fn look_ahead(&mut self, raw: EventRef<'_>) {
        let event = if raw.inner {
            self.cursor.decoder.decode_inner(raw.bytes)
        } else {
            self.cursor.decoder.decode_again(raw.bytes)
        };
        let Ok(Event { body: EventBody::Rows(rows), .. }) = event else { return };
        let Some(Mapped::Captured { table, schema, .. }) = self.cursor.maps.get(&rows.table_id) else { return };

        let table = *table;
        let schema = Arc::clone(schema);
        if self.needs_weights(table) {
            // A corrupt event is reported when it is processed.
            self.prefetch_weights(table, &schema, &rows).ok();
        }
    }

    #[inline]
    pub(crate) fn change<I: RowImage>(
        &mut self,
        table: TableIndex,
        schema: &Arc<TableSchema>,
        op: Op,
        before: Option<I>,
        after: Option<I>,
    ) -> Result<(), RunError> {
        let moved = false;
        self.dispatch_change(table, schema, op, moved, before, after)
    }

    /// Emits, holds or drops one change. `moved` marks the delete half of an update that changes the key.
    pub(crate) fn dispatch_change<I: RowImage>(
        &mut self,
        table: TableIndex,
        schema: &Arc<TableSchema>,
        op: Op,
        moved: bool,
        before: Option<I>,
        after: Option<I>,
    ) -> Result<(), RunError> {
        let Self { tables, merge, outputs, delivery, report, key, tap, history, scan_blocks, .. } = self;
        let Cursor { ordinals, interrupted, transaction, at, weights, .. } = &mut self.cursor;
        let at = at.position();

        let Some(captured) = tables.get(table) else { return Ok(()) };
        let Some(ordinal) = ordinals.get_mut(table.slot()) else { return Ok(()) };
        let Some(open) = transaction.as_ref() else { return Ok(()) };

        let number = *ordinal;
        *ordinal = number.saturating_add(1);
        // Skip the changes that were processed before the connection was lost.
        if let Some((_, processed)) = interrupted
            && processed.get(table.slot()).is_some_and(|processed| number < *processed)
        {
            return Ok(());
        }

        report.changes_in = report.changes_in.saturating_add(1);
        let Some(image) = after.as_ref().or(before.as_ref()) else { return Ok(()) };
        if let Some(tap) = tap
            && let Some(load) = tap.load_of(table, outputs)
        {
            tap.change(load, schema, [&before, &after].map(|image| Some(image.as_ref()?.held(schema))));
        }

        let mut seq = None;
        let mut dropped = None;
        for group in &captured.groups {
            let whole = if group.emits_all { None } else { merge.judge_whole(group.id, at, number) };
            let verdict = if group.emits_all {
                Verdict::Emit
            } else if let Some(verdict) = whole {
                verdict
            } else {
                key.clear();
                if merge.needs_key(group.id) {
                    let weight = |part, text: &[u8]| weights.get(part, text);
                    image.encode_key(&captured.access.codec, weight, key).map_err(|e| {
                        StopReason::UnreadableLog.stopped(format!("{}.{} at {at}: {e}", schema.database, schema.table))
                    })?;
                }
                let held = || {
                    let row = image.held(schema);
                    let size = row.len();
                    (row, size)
                };
                match image.partial_keeps_key() {
                    Some(based) => merge.patch(group.id, key, number, based, held, BufferedRow::onto),
                    None if op == Op::Delete => merge.change(group.id, key, number, ChangeKind::Delete, held),
                    None => merge.change(group.id, key, number, ChangeKind::Put, held),
                }
            };

            if whole == Some(Verdict::Emit) && merge.keeps_emitting(group.id) {
                let is_held = |target: &TargetIndex| outputs.target(*target).is_some_and(|t| t.gate.holds_loads());
                let lacks_block = !scan_blocks.has(group.id);
                if merge.is_seen_whole(group.id, at) || lacks_block && group.targets.iter().any(is_held) {
                    scan_blocks.spoil(group.id);
                } else if lacks_block {
                    for target in &group.targets {
                        seal_before_transaction(merge, outputs, delivery, history, group.id, *target)?;
                    }
                    scan_blocks.reserve(group.id, outputs)?;
                    seq = None;
                }
            }

            match verdict {
                Verdict::Emit => {
                    let seq = match seq {
                        Some(seq) => seq,
                        None => *seq.insert(outputs.next_seq()?),
                    };
                    let meta = RowMeta {
                        seq,
                        op,
                        gtid: open.origin.gtid.as_deref(),
                        file: &at.file,
                        pos: at.offset,
                        row: number,
                        ts_micros: open.origin.ts_micros,
                    };

                    for target in &group.targets {
                        if let Some(keeps_key) = image.partial_keeps_key() {
                            if image.is_reread() && outputs.target(*target).is_some_and(AttachedTarget::accepts_rereads)
                            {
                                continue;
                            }
                            if !keeps_key || whole.is_some() {
                                fail_partial(outputs, *target, schema, whole.is_some());
                                continue;
                            }
                        }

                        outputs.accept(*target, 1);
                        let was = || before.as_ref().map(RowImage::values);
                        let now = || after.as_ref().map(RowImage::values);
                        // The JSON Lines sink writes the before image as well as the after image.
                        let also =
                            before.as_ref().filter(|_| outputs.defers_scan_rows(*target)).map_or(0, RowImage::size);
                        let size = image.size().max(also);
                        let is_shaped = outputs.is_shaped(*target);

                        if whole.is_some() {
                            let waits =
                                outputs.target(*target).map_or(DeferPolicy::Nothing, AttachedTarget::defer_policy);
                            if !is_shaped && merge.is_behind_rows(waits, op == Op::Delete) {
                                outputs.defer(*target, &meta, size, was, now)?;
                                continue;
                            }
                        }

                        if whole.is_some() && outputs.has_scan_rows(*target) {
                            seal_before_transaction(merge, outputs, delivery, history, group.id, *target)?;
                        }

                        if is_shaped {
                            // The shape may change the operation, which decides whether the change is deferred until
                            // the full table scan ends.
                            let policy = whole.and_then(|_| outputs.target(*target)).map(AttachedTarget::defer_policy);
                            let waits =
                                |op| policy.is_some_and(|policy| merge.is_behind_rows(policy, op == Op::Delete));
                            outputs.emit_shaped(
                                *target,
                                &meta,
                                Handling { bytes: size, moved, waits: &waits },
                                [was(), now()],
                            )?;
                        } else {
                            outputs.emit_sized(*target, &meta, size, was, now)?;
                        }

                        if outputs.batch_bytes(*target) >= outputs.load_limit(*target) {
                            let partial = PartialTxn { txn: open.origin.txn.clone(), rows: number.saturating_add(1) };
                            let at = TargetOffset { passed: merge.processed().clone(), partial: Some(partial) };
                            history.note(&at);
                            let at = merge.place(group.id, at);
                            outputs.seal_load(*target, delivery, at, merge.durable_ranges(group.id))?;
                        }
                    }
                }
                Verdict::Drop(rule) => dropped = Some(rule),
            }
        }

        match (seq, dropped) {
            (None, Some(rule)) => report.drop_change(rule.name()),
            _ => report.changes_emitted = report.changes_emitted.saturating_add(1),
        }
        Ok(())
    }
}

/// A row image from the binlog.
pub(crate) trait RowImage {
    /// `None` for a complete row. For a partial row, whether it updates an existing row with the same key, whose other
    /// columns stay unchanged.
    fn partial_keeps_key(&self) -> Option<bool>;
    /// Whether upsert targets get this partial row from a later read of the source instead.
    fn is_reread(&self) -> bool {
        false
    }
    fn values(&self) -> impl Iterator<Item = (usize, ColumnValue<'_>)> + Clone;
    /// Appends the row's encoded key to `out`.
    fn encode_key<'v, 'w>(
        &'v self,
        codec: &KeyCodec,
        weight: impl FnMut(WeighedPart, &'v [u8]) -> Option<&'w [u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), KeyError>;
    /// Its approximate size in bytes.
    fn size(&self) -> usize;
    /// Copies the row, so that a small row does not keep its whole packet alive.
    fn held(&self, schema: &Arc<TableSchema>) -> BufferedRow;
}

impl RowImage for Row<'_, '_> {
    fn partial_keeps_key(&self) -> Option<bool> {
        None
    }

    fn values(&self) -> impl Iterator<Item = (usize, ColumnValue<'_>)> + Clone {
        Row::values(self)
    }

    fn encode_key<'v, 'w>(
        &'v self,
        codec: &KeyCodec,
        weight: impl FnMut(WeighedPart, &'v [u8]) -> Option<&'w [u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), KeyError> {
        codec.encode_row(self, weight, out)
    }

    fn size(&self) -> usize {
        self.as_bytes().len()
    }

    fn held(&self, schema: &Arc<TableSchema>) -> BufferedRow {
        BufferedRow::Stream(SharedRow::new(self, &Bytes::new(), schema).into())
    }
}

/// A row from a partial image.
pub(crate) struct Image<'v> {
    pub(crate) partial_keeps_key: Option<bool>,
    pub(crate) is_reread: bool,
    values: &'v [(usize, ColumnValue<'v>)],
    /// The size of the images that the values come from.
    bytes: usize,
    held: &'v dyn Fn() -> BufferedRow,
}

impl<'v> Image<'v> {
    pub(crate) const fn new(
        values: &'v [(usize, ColumnValue<'v>)],
        bytes: usize,
        held: &'v dyn Fn() -> BufferedRow,
    ) -> Self {
        Self { partial_keeps_key: None, is_reread: false, values, bytes, held }
    }
}

impl RowImage for Image<'_> {
    fn partial_keeps_key(&self) -> Option<bool> {
        self.partial_keeps_key
    }

    fn is_reread(&self) -> bool {
        self.is_reread
    }

    fn values(&self) -> impl Iterator<Item = (usize, ColumnValue<'_>)> + Clone {
        self.values.iter().copied()
    }

    fn encode_key<'v, 'w>(
        &'v self,
        codec: &KeyCodec,
        weight: impl FnMut(WeighedPart, &'v [u8]) -> Option<&'w [u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), KeyError> {
        let value = |ordinal| self.values.iter().find(|(at, _)| *at == ordinal).map(|(_, value)| *value);
        codec.encode(value, weight, out)
    }

    fn size(&self) -> usize {
        self.bytes
    }

    fn held(&self, _: &Arc<TableSchema>) -> BufferedRow {
        (self.held)()
    }
}
