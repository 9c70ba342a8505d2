//! Executes the steps that take dropped rows and columns out of a target. During a rebuild, they are in several tables.

use millstream_doris_sink::internal::{DorisType, ExistingTable, ROW_ID, RowSet};
use millstream_doris_sink::{Mode, SinkError};

use super::StepJob;
use crate::checkpoint::{Marker, Step};
use crate::clock::unix_seconds;
use crate::config::Drops;
use crate::schema::ddl::partitions::DAY;
use crate::schema::hidden::has_column_name;
use crate::schema::partitions::condition::Condition;
use crate::schema::shape::DELETED_AT;
use crate::sink::doris::dropped::columns::DroppedColumns;
use crate::sink::doris::dropped::{DroppedRows, key_hash, obstacle, rename_column};
use crate::sink::doris::empty::drop_older_scratch;
use crate::sink::evolve::columns::is_same_kind;
use crate::sink::evolve::fit::ExtraColumns;
use crate::topology::Outcome;
use crate::topology::names::{name_hash, scratch_tag, tagged_name};

fn type_of(table: &ExistingTable, column: &str) -> Option<DorisType> {
    DorisType::parse(&table.columns.iter().find(|it| it.name == column)?.type_text)
}

pub(super) fn prints_alike(old: &ExistingTable, new: &ExistingTable, column: &str) -> bool {
    match (type_of(old, column), type_of(new, column)) {
        (Some(was), Some(now)) => was == now || was.fits_described("largeint") && now.fits_described("largeint"),
        _ => false,
    }
}

/// The condition for the rows of an `earlier` table that a `new` one with another key lacks. `None` if they have the same
/// key, which makes a second copy harmless, or if no key identifies a row in both.
fn is_not_in(earlier: &ExistingTable, new: &ExistingTable, new_rows: RowSet<'_>) -> Option<String> {
    let is_shared = |keys: &&Vec<String>| keys.iter().all(|key| key != ROW_ID && prints_alike(earlier, new, key));
    let key = key_hash([&new.keys, &earlier.keys].into_iter().find(is_shared)?);
    (earlier.keys != new.keys).then(|| format!("{key} NOT IN (SELECT {key} FROM {})", new_rows.sql()))
}

impl StepJob {
    /// What becomes of dropped rows. `keep_deleted` keeps them whatever `drops` says.
    fn drops_of_rows(&self) -> Drops {
        if self.mark.is_some() { Drops::Keep } else { self.drops.unwrap_or(Drops::Keep) }
    }

    pub(super) fn dropped_rows(&self, marker: &Marker) -> DroppedRows<'_> {
        DroppedRows {
            client: &self.client,
            target: &self.destination.name,
            layout: &self.layout,
            drops: self.drops_of_rows(),
            number: marker.sequence,
            compared: &[],
            may_be_deleted: self.has_gap(),
            renames: self.destination.rebuild.as_ref().map(|rebuild| &rebuild.missed_renames),
            time: self.marker_time.as_deref().unwrap_or_default(),
        }
    }

    pub(super) async fn rename_dropped(&self, name: &str, to: &str) -> Result<(), SinkError> {
        // During a rebuild, only the feed renames it, or else the names of two columns could be swapped twice.
        if self.plan.mode.holds_current_rows() && self.destination.feed().is_none() {
            rename_column(&self.client, &self.destination.name, name, to).await?;
        }
        Ok(())
    }

    /// As (old, new), in an order in which no name is used twice at a time.
    pub(super) fn renames_missed_by_old_table(&self) -> Vec<(String, String)> {
        let Some(rebuild) = self.destination.rebuild.as_ref().filter(|it| it.feed.is_none()) else { return Vec::new() };
        let mut renames = rebuild.missed_renames.get(&*self.destination.name.table).cloned().unwrap_or_default();
        for step in self.change.steps.iter().skip(self.change.next) {
            if let Step::RenameDropped { name, to } = step {
                renames.push((name.clone(), to.clone()));
            }
        }
        renames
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
    pub(super) fn replicated_rows<'t>(&'t self, table: &'t str) -> RowSet<'t> {
        let rows = RowSet::new((&self.plan.database, table), Mode::Upsert, self.destination.shard.as_deref());
        if self.mark.is_some() { rows } else { rows.after(self.notes.kept_up_to()) }
    }

    pub(super) async fn describe(&self, table: &str) -> Result<Option<ExistingTable>, SinkError> {
        self.client.catalog().describe_table(&self.plan.database, table).await
    }

    /// The tables that a rebuild replaces, oldest first.
    pub(super) fn replaced_tables(&self) -> Vec<&str> {
        let old = self.destination.rebuild.as_ref().map(|_| &*self.destination.name.table);
        old.into_iter().chain(self.earlier_attempts().map(|name| &*name.table)).collect()
    }

    /// The columns by which rows of a table can be looked up. A frozen table may have a present name for another column.
    pub(super) fn with_present_names(&self, name: &str, table: &ExistingTable) -> ExistingTable {
        let mut table = table.clone();
        if let Some(rebuild) = &self.destination.rebuild
            && name != self.plan.table
        {
            let mut changed = self.kept();
            for (old, new) in rebuild.missed_renames.get(name).into_iter().flatten() {
                changed.extend([old.clone(), new.clone()]);
            }
            table.columns.retain(|column| !has_column_name(&column.name, &changed));
        }
        table
    }

    /// Whether the old table of a rebuild has rows of this source table, in the form that new rows have.
    fn is_old_table_own(&self) -> bool {
        let notes = self.target_notes();
        !(notes.is_outdated || notes.awaits_replacement || notes.is_unprepared || notes.is_of_dropped_table)
            && notes.reloaded_columns.is_none()
    }

    /// Whether a table has the column of `condition`, with the type that it expects.
    fn fits(&self, condition: &Condition, table: &ExistingTable) -> bool {
        let planned = self.plan.columns.iter().find(|column| column.name == condition.column);
        let types = planned.map(|column| column.doris_type).zip(type_of(table, &condition.column));
        types.is_some_and(|(planned, found)| planned == found || is_same_kind(planned, found))
    }

    /// The condition for the `rows` whose partition is unknown, if there are any.
    async fn doubtful_rows(
        &self,
        condition: Option<&Condition>,
        table: &ExistingTable,
        rows: RowSet<'_>,
    ) -> Result<Option<String>, SinkError> {
        let Some(doubtful) = condition.and_then(|it| it.doubtful.as_deref()) else { return Ok(None) };
        let Some(doubtful) = DroppedRows::unmarked(table, Some(doubtful)) else { return Ok(None) };
        Ok(self.client.sql().has_any(rows.matching(&doubtful)).await?.then_some(doubtful))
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
        let is_exact =
            self.fits(condition, &table) && self.doubtful_rows(Some(condition), &table, rows).await?.is_none();
        if is_ambiguous || !is_exact {
            return Ok(Outcome::NeedsRefill);
        }

        let time = self.marker_time.as_deref().unwrap_or_default();
        let deletes = (marker.sequence, time);
        self.client.sql().append_deletes(rows.matching(&condition.sql), key, &table.columns, deletes).await?;
        Ok(Outcome::Done)
    }

    /// The conditions for the rows of a table that a rebuild has `frozen`, without those that have since been deleted, or
    /// copied under another key. `partition` selects the rows that the statement drops. Also returns whether all deletes
    /// are known.
    async fn is_last_version(
        &self,
        name: &str,
        frozen: &ExistingTable,
        marker: &Marker,
        partition: Option<&str>,
    ) -> Result<(Vec<String>, bool), SinkError> {
        let mut conditions = Vec::new();
        if let Some(new) = self.describe(&self.plan.table).await? {
            let rows = self.rows();
            conditions.extend(is_not_in(frozen, &new, partition.map_or(rows, |sql| rows.matching(sql))));
        }

        // After a drop that is still to be found, a deleted row may be a later one with the same key.
        if let Some(log) = self.find_key_log().await?
            && let Some(mut changes) = log.missed_by(name, frozen)
            && self.target_notes().missed_drop().is_none()
        {
            changes.rows = changes.rows.up_to(Some(marker.sequence));
            conditions.push(changes.is_not_deleted_last());
            return Ok((conditions, log.has_every_change()));
        }
        Ok((conditions, false))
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
            let comparable = self.with_present_names(name, &table);
            if condition.is_some_and(|condition| !self.fits(condition, &comparable)) {
                is_complete = false;
                continue;
            }

            if let Some(doubtful) = self.doubtful_rows(condition, &table, rows).await? {
                is_complete = false;
                // The refill that finds the dropped ones would overwrite those whose keys the source has used again.
                if dropped.drops == Drops::Move && !has_feed && self.has_source_key {
                    let Some(dated) = &self.change.keep_as else { return Ok(Outcome::NeedsDatedTable) };
                    let names = Vec::from_iter(table.columns.iter().map(|column| column.name.clone()));
                    self.dropped_columns(&table, &names).save(rows.matching(&doubtful), dated).await?;
                }
            }

            // No key tells that two tables of a mirror have the same row, so only the most complete one is copied.
            let is_complete_table =
                if self.is_filled || self.destination.rebuild.is_none() { name == own } else { is_old };
            if !has_feed && (self.has_source_key || is_complete_table) {
                let mut conditions = Vec::from_iter(sql.map(|sql| format!("({sql})")));
                let mut dropped = dropped;
                if name != own {
                    let (is_last, knows_deletes) = self.is_last_version(name, &comparable, marker, sql).await?;
                    conditions.extend(is_last);
                    dropped.may_be_deleted |= !knows_deletes;
                } else if self.destination.rebuild.is_some() {
                    dropped.may_be_deleted = false;
                }
                let wanted = conditions.into_iter().reduce(|a, b| format!("{a} AND {b}"));
                let unmarked = DroppedRows::unmarked(&table, wanted.as_deref());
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
