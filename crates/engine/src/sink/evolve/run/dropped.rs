//! Executes the steps that take dropped rows and columns out of a target. During a rebuild, they are in several tables.

use millstream_doris_sink::internal::{DorisType, ExistingTable, ROW_ID, RowSet};
use millstream_doris_sink::{Mode, SinkError};

use super::StepJob;
use crate::checkpoint::{Marker, Step};
use crate::clock::unix_seconds;
use crate::config::Drops;
use crate::error::chain;
use crate::schema::ddl::partitions::DAY;
use crate::schema::partitions::condition::Condition;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::copy::ROWS_PER_COPY;
use crate::sink::doris::dropped::columns::DroppedColumns;
use crate::sink::doris::dropped::{DroppedRows, add_marks, key_hash, obstacle};
use crate::sink::doris::empty::drop_older_scratch;
use crate::sink::evolve::columns::is_same_kind;
use crate::sink::evolve::fit::ExtraColumns;
use crate::topology::Outcome;
use crate::topology::names::{name_hash, scratch_tag, tagged_name};

fn type_of(table: &ExistingTable, column: &str) -> Option<DorisType> {
    DorisType::parse(&table.columns.iter().find(|it| it.name == column)?.type_text)
}

fn is_mirror(table: &ExistingTable) -> bool {
    table.keys.iter().any(|key| key == ROW_ID)
}

fn prints_alike(old: &ExistingTable, new: &ExistingTable, column: &str) -> bool {
    match (type_of(old, column), type_of(new, column)) {
        (Some(was), Some(now)) => was == now || was.fits_described("largeint") && now.fits_described("largeint"),
        _ => false,
    }
}

/// Whether a row has the same [`key_hash`] in both tables.
fn has_same_keys(old: &ExistingTable, new: &ExistingTable) -> bool {
    old.keys == new.keys && !is_mirror(old) && old.keys.iter().all(|key| prints_alike(old, new, key))
}

impl StepJob {
    /// What becomes of dropped rows. `keep_deleted` keeps them whatever `drops` says.
    fn drops_of_rows(&self) -> Drops {
        if self.mark.is_some() { Drops::Keep } else { self.drops.unwrap_or(Drops::Keep) }
    }

    fn dropped_rows(&self, marker: &Marker) -> DroppedRows<'_> {
        DroppedRows {
            client: &self.client,
            target: &self.destination.name,
            layout: &self.layout,
            drops: self.drops_of_rows(),
            number: marker.sequence,
            compared: &[],
            time: self.marker_time.as_deref().unwrap_or_default(),
        }
    }

    /// Why the step must wait for the user, if it must.
    pub(super) async fn obstacle(&self) -> Result<Option<String>, SinkError> {
        let moves_rows = self.drops_of_rows() == Drops::Move;
        let moves_missed_rows = moves_rows && self.target_notes().missed_drop().is_some();
        let saves_columns = self.drops.is_some() && !self.notes.dropped_columns(&self.destination.name).is_empty();

        let copies = match self.change.step() {
            Some(Step::Move { .. }) => moves_rows,
            Some(Step::Sweep) => moves_missed_rows,
            Some(Step::Replace) => moves_missed_rows || saves_columns && self.plan.mode.holds_current_rows(),
            Some(Step::Save(_) | Step::SaveRest(_)) => true,
            _ => false,
        };
        if copies && !self.names_drops { obstacle(&self.client, &self.destination.name).await } else { Ok(None) }
    }

    /// Whether the state must first record that the target has marks.
    pub(super) fn needs_marks(&self) -> bool {
        self.drops_of_rows() == Drops::Keep && self.mark.is_none() && !self.target_notes().has_marks()
    }

    /// The rows of a table that came from the source. Those from before the pipeline stay as they are.
    fn replicated_rows<'t>(&'t self, table: &'t str) -> RowSet<'t> {
        let rows = RowSet::new((&self.plan.database, table), Mode::Upsert, self.destination.shard.as_deref());
        if self.mark.is_some() { rows } else { rows.after(self.notes.kept_up_to()) }
    }

    async fn describe(&self, table: &str) -> Result<Option<ExistingTable>, SinkError> {
        self.client.catalog().describe_table(&self.plan.database, table).await
    }

    /// The tables that a rebuild replaces, oldest first.
    fn replaced_tables(&self) -> Vec<&str> {
        let old = self.destination.rebuild.as_ref().map(|_| &*self.destination.name.table);
        old.into_iter().chain(self.earlier_attempts().map(|name| &*name.table)).collect()
    }

    /// Whether the old table of a rebuild has rows of this source table, in the form that new rows have.
    fn is_old_table_own(&self) -> bool {
        let notes = self.target_notes();
        !(notes.is_outdated || notes.awaits_replacement || notes.is_unprepared || notes.is_of_dropped_table)
            && notes.reloaded_columns.is_none()
    }

    /// Whether `condition` selects exactly the rows of its partitions in a table.
    async fn is_exact(
        &self,
        condition: &Condition,
        table: &ExistingTable,
        rows: RowSet<'_>,
    ) -> Result<bool, SinkError> {
        let planned = self.plan.columns.iter().find(|column| column.name == condition.column);
        let types = planned.map(|column| column.doris_type).zip(type_of(table, &condition.column));
        if !types.is_some_and(|(planned, found)| planned == found || is_same_kind(planned, found)) {
            return Ok(false);
        }

        let Some(doubtful) = DroppedRows::unmarked(table, condition.doubtful.as_deref()) else { return Ok(true) };
        Ok(condition.doubtful.is_none() || !self.client.sql().has_any(rows.matching(&doubtful)).await?)
    }

    pub(super) async fn append_deletes(
        &self,
        marker: &Marker,
        condition: &Condition,
        key: &[String],
    ) -> Result<Outcome, SinkError> {
        let Some(table) = self.describe(&self.plan.table).await? else { return Ok(Outcome::Done) };
        let earlier = self.rows().up_to(Some(marker.sequence.saturating_sub(1)));
        let rows = self.client.sql().since_truncation(earlier).await?;
        // Without a key, nothing tells which of several equal rows an earlier delete has ended.
        let is_deleted = format!("({}) AND `_ms_op` = 'd'", condition.sql);
        let is_ambiguous = key.is_empty() && self.client.sql().has_any(rows.matching(&is_deleted)).await?;
        if is_ambiguous || !self.is_exact(condition, &table, rows).await? {
            return Ok(Outcome::NeedsRefill);
        }

        let time = self.marker_time.as_deref().unwrap_or_default();
        let deletes = (marker.sequence, time);
        self.client.sql().append_deletes(rows.matching(&condition.sql), key, &table.columns, deletes).await?;
        Ok(Outcome::Done)
    }

    pub(super) async fn move_rows(&self, marker: &Marker, condition: Option<&Condition>) -> Result<Outcome, SinkError> {
        if self.needs_marks() {
            return Ok(Outcome::NeedsMarks);
        }

        // A feed has every change, and applies the statement to the old table.
        let has_feed = self.destination.feed().is_some();
        let own = &*self.plan.table;
        let mut tables = if has_feed { Vec::new() } else { self.replaced_tables() };
        tables.push(own);

        let dropped = self.dropped_rows(marker);
        let sql = condition.map(|condition| &*condition.sql);
        let mut is_complete = true;
        let mut selected = Vec::new();
        for name in tables {
            let Some(table) = self.describe(name).await? else { continue };
            let is_old = name != own && *name == *self.destination.name.table;
            if is_old && !self.is_old_table_own() || table.sequence_type.is_none() {
                is_complete &= !self.target_notes().is_outdated;
                continue;
            }

            let rows = self.replicated_rows(name).up_to(Some(marker.sequence));
            if let Some(condition) = condition
                && !self.is_exact(condition, &table, rows).await?
            {
                // The refill that finds them would overwrite those whose keys the source has used again.
                if let (Some(doubtful), false) = (&condition.doubtful, has_feed) {
                    let suspects = DroppedRows::unmarked(&table, Some(&format!("{} OR {doubtful}", condition.sql)));
                    dropped.save(&table, suspects.as_ref().map_or(rows, |sql| rows.matching(sql))).await?;
                }
                is_complete = false;
                continue;
            }

            // No key tells that two tables of a mirror have the same row, so only the most complete one is copied.
            let is_complete_table =
                if self.is_filled || self.destination.rebuild.is_none() { name == own } else { is_old };
            if !has_feed && (self.has_source_key || is_complete_table) {
                let unmarked = DroppedRows::unmarked(&table, sql);
                dropped.save(&table, unmarked.as_ref().map_or(rows, |sql| rows.matching(sql))).await?;
            }
            selected.push((table, rows));
        }

        for (table, rows) in selected {
            let rows = dropped.remove(&table, sql.map_or(rows, |sql| rows.matching(sql))).await?;
            tracing::debug!(table = %self.destination.name, rows, "removed or marked the rows of a partition");
        }
        Ok(if is_complete { Outcome::Done } else { Outcome::DoneInPart })
    }

    /// Turns a permanent error into `false`. The caller then keeps the rows in a dated table.
    fn or_dated_table(&self, moved: Result<bool, SinkError>) -> Result<bool, SinkError> {
        match moved {
            Err(e) if !e.is_retryable() && !e.is_auth() => {
                let reason = chain(&e);
                tracing::warn!(table = %self.destination.name, reason, "cannot move dropped rows; using a dated table");
                Ok(false)
            }
            other => other,
        }
    }

    /// After a missed drop, takes out the `stale` rows of a sweep. Returns whether it has.
    pub(super) async fn move_stale_rows(&self, stale: RowSet<'_>) -> Result<bool, SinkError> {
        let notes = self.target_notes();
        let Some(marker) = notes.missed_drop() else { return Ok(false) };
        let is_foreign = notes.is_outdated || notes.is_taken_over() || notes.is_of_dropped_table;
        let Some(table) = self.describe(stale.table).await? else { return Ok(false) };
        if is_foreign || self.change.keep_as.is_some() {
            return Ok(false);
        }

        let rows = self.replicated_rows(stale.table).up_to(stale.up_to);
        self.or_dated_table(self.dropped_rows(marker).take_out(&table, rows, None).await.map(|_| true))
    }

    /// After a missed drop, takes the rows that the `new` table lacks out of the tables that it replaces. Returns
    /// whether it has.
    pub(super) async fn move_missing_rows(&self, new: &ExistingTable) -> Result<bool, SinkError> {
        let Some(marker) = self.target_notes().missed_drop() else { return Ok(false) };
        let notes = self.target_notes();
        if notes.is_outdated || notes.awaits_replacement || notes.is_unprepared || notes.is_of_dropped_table {
            return Ok(false);
        }

        let mut tables = Vec::new();
        for name in self.replaced_tables() {
            tables.extend(self.describe(name).await?.map(|table| (name, table)));
        }
        if !tables.iter().all(|(_, table)| table.sequence_type.is_some() && has_same_keys(table, new)) {
            return Ok(false);
        }

        // The copy of marked rows begins only afterwards.
        let is_done = self.change.carried.is_some() || !self.change.copied_key.is_empty();
        if is_done {
            return Ok(true);
        }
        self.or_dated_table(self.take_out_missing(&self.dropped_rows(marker), &tables, new).await.map(|()| true))
    }

    /// Works in ranges of keys, so that Doris joins only a bounded number of them.
    async fn take_out_missing(
        &self,
        dropped: &DroppedRows<'_>,
        tables: &[(&str, ExistingTable)],
        new: &ExistingTable,
    ) -> Result<(), SinkError> {
        if dropped.drops == Drops::Keep {
            add_marks(&self.client, (&self.plan.database, &self.plan.table)).await?;
        }

        for (name, table) in tables {
            let rows = self.replicated_rows(name);
            let compared = self.target_notes().dropped.iter().flat_map(|dropped| &dropped.compared);
            let compared = Vec::from_iter(compared.filter(|column| prints_alike(table, new, column)).cloned());
            let key = key_hash(&[&*table.keys, &compared].concat());
            // Each table may have another row with the same key, since each further drop restarts the rebuild.
            let dropped = DroppedRows { compared: &compared, ..*dropped };

            let mut after = Some(Vec::new());
            while let Some(last) = after {
                let range = self.client.sql().key_range(rows, &table.columns, &last, ROWS_PER_COPY).await?;
                let within = range.condition.as_deref();
                let is_missing = format!("{key} NOT IN (SELECT {key} FROM {})", self.rows().within(within).sql());
                dropped.take_out(table, rows.within(within), Some(&is_missing)).await?;
                after = range.end;
            }
        }
        Ok(())
    }

    fn dropped_columns<'t>(&'t self, table: &'t ExistingTable, names: &'t [String]) -> DroppedColumns<'t> {
        DroppedColumns { client: &self.client, target: &self.destination.name, layout: &self.layout, table, names }
    }

    pub(super) async fn save_columns(&self, names: &[String]) -> Result<Outcome, SinkError> {
        let Some(table) = self.describe(&self.plan.table).await? else { return Ok(Outcome::Done) };
        let columns = self.dropped_columns(&table, names);
        let Some(has_value) = columns.has_value() else { return Ok(Outcome::Done) };
        if self.drops == Some(Drops::Follow) {
            return Ok(Outcome::Done);
        }

        let is_rest = matches!(self.change.step(), Some(Step::SaveRest(_)));
        let whole = RowSet::new((&self.plan.database, &self.plan.table), Mode::Upsert, None);
        let shards = if is_rest { self.client.sql().shards_of(whole.matching(&has_value)).await? } else { Vec::new() };
        let is_marked = format!("{DELETED_AT} IS NOT NULL AND ({has_value})");

        // The shards that are not replicated have saved nothing, and a refill gives marked rows no renamed column.
        let mut sets = Vec::from_iter((!is_rest).then(|| self.rows()));
        let others = shards.iter().filter(|shard| !self.shards.contains(shard));
        sets.extend(others.map(|shard| RowSet::new((whole.database, whole.table), Mode::Upsert, Some(shard))));
        let has_marks = is_rest && type_of(&table, DELETED_AT).is_some();
        let marked = whole.matching(&is_marked);
        if has_marks && self.client.sql().has_any(marked).await? {
            sets.push(marked);
        }

        let Some(dated) = &self.change.keep_as else {
            let has_any = if is_rest {
                !sets.is_empty()
            } else {
                self.client.sql().has_any(self.rows().matching(&has_value)).await?
            };
            return if has_any { self.name_dated_table(&columns).await } else { Ok(Outcome::Done) };
        };
        for rows in sets {
            columns.save(rows, dated).await?;
        }
        drop_older_scratch(&self.client, &self.destination.name, dated).await?;
        Ok(Outcome::Done)
    }

    /// The shards that drop the same columns on one day share a table.
    async fn name_dated_table(&self, columns: &DroppedColumns<'_>) -> Result<Outcome, SinkError> {
        let now = unix_seconds();
        let table = &self.destination.name.table;
        let described = Vec::from_iter(columns.copied().iter().map(|it| format!("{} {}", it.name, it.type_text)));
        let content = format!("{table} {}", described.join(","));

        if self.destination.shard.is_none() {
            let is_scratch = self.notes.is_scratch(now) && self.destination.rebuild.is_none();
            return Ok(if is_scratch {
                Outcome::SavesIn(tagged_name(table, now, &scratch_tag(&content)))
            } else {
                Outcome::NeedsDatedTable
            });
        }

        let midnight = now.saturating_sub(now.checked_rem(DAY.unsigned_abs()).unwrap_or_default());
        let shared = tagged_name(table, midnight, &format!("{:04x}", name_hash(&content) % 0x1_0000));
        let own = RowSet::new((&self.plan.database, &shared), Mode::Upsert, self.destination.shard.as_deref());
        let is_used = self.describe(&shared).await?.is_some() && self.client.sql().has_any(own).await?;
        Ok(if is_used { Outcome::NeedsDatedTable } else { Outcome::SavesIn(shared) })
    }

    /// The kept columns that a rebuild omits, because its swap copies them into a dated table.
    pub(super) fn saved_at_swap(&self, extra: &ExtraColumns) -> Vec<String> {
        if self.drops.is_none() || self.plan.mode.is_history() {
            return Vec::new();
        }
        extra.kept.iter().filter(|name| *name != DELETED_AT).cloned().collect()
    }

    /// Saves these columns of the `old` table, before a swap drops it.
    pub(super) async fn save_old_columns(&self, old: &ExistingTable, names: &[String]) -> Result<(), SinkError> {
        let columns = self.dropped_columns(old, names);
        let rows = RowSet::new(self.destination.name.parts(), Mode::Upsert, None);
        if let (Some(has_value), Some(dated)) = (columns.has_value(), &self.change.keep_as)
            && self.client.sql().has_any(rows.matching(&has_value)).await?
        {
            columns.save(rows, dated).await?;
        }
        Ok(())
    }
}
