//! Repairs the rows that foreign key cascades may have changed, and keeps `verify` from reporting them meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use millstream_binlog::Column;
use millstream_doris_sink::InvalidDate;
use millstream_doris_sink::internal::verify::{RowHash, SinkKey};

use crate::cascades::Value;
use crate::cascades::lookup::Lookup;
use crate::cascades::value_text;
use crate::key::KeyValue;
use crate::schema::ident::quoted;
use crate::verify::link::Halt;
use crate::verify::proof::{Difference, Sides as _, Tally, confirm};
use crate::verify::upsert::Left;
use crate::verify::upsert::keys;
use crate::verify::upsert::live::Live;
use crate::verify::upsert::rows::Omitted;

/// The maximum number of foreign key values that one statement looks up.
const MAX_VALUES: usize = 500;
/// Replaces `MAX_VALUES` for a composite foreign key, where each value may need its own OR term.
const MAX_TUPLES: usize = 50;
/// The number of keys in the first source query. It is small because the row size is not known yet.
const FIRST_KEYS: usize = 8;
/// How many comparisons in a row cascades may spoil, before the pass pauses.
const SPOILED: usize = 10;
pub(super) const UNDECIDED: &str = "foreign key cascades keep changing the table, so the comparison is repeated";

impl Live<'_> {
    /// Waits until all changes that the stream has processed so far are visible in the target.
    pub(crate) async fn wait_for_loads(&mut self) -> Result<(), Halt> {
        self.watch.wait_for_loads(|mark| mark.complete).await
    }

    /// Repairs the rows that have one of `values` in `columns`, in Doris or in the source. `sets_null` means that a
    /// cascade may have set these columns to NULL.
    pub(crate) async fn repair_values(
        &mut self,
        columns: &[String],
        sets_null: bool,
        values: &BTreeSet<Value>,
    ) -> Result<Left, Halt> {
        let mut left = Left::Nothing;
        for values in Vec::from_iter(values).chunks(if columns.len() == 1 { MAX_VALUES } else { MAX_TUPLES }) {
            let Some(values) = self.with_spellings(columns, values).await? else { return Ok(Left::Anything) };
            let Some((in_doris, in_source)) = self.conditions(columns, sets_null, &Vec::from_iter(&values)) else {
                return Ok(Left::Anything);
            };
            // Doris cannot be searched by value, so a full comparison follows. It also finds the missing rows, unless
            // the snapshot settings allow rows to be missing.
            if in_doris.is_none() && matches!(self.rows.omitted, Omitted::None) {
                return Ok(Left::Anything);
            }
            let Some(mut current) = self.source_keys(&in_source).await? else { return Ok(Left::Anything) };
            // A row whose insert is not visible yet would reach a history twice.
            if !current.is_empty() && self.may_correct_history() && !self.subject.mapping.has_hashed_key() {
                self.wait_for_loads().await?;
            }

            left = left.max(if in_doris.is_some() { Left::Nothing } else { Left::StaleRows });
            if let Some(in_doris) = &in_doris {
                self.repair_matching(in_doris, &mut current).await?;
            }
            self.repair_keys(current.into_iter().map(|key| (key, None)).collect()).await?;
        }
        Ok(left)
    }

    /// Repairs the rows that have NULL in this column of the target.
    pub(crate) async fn repair_nulls(&mut self, column: &str) -> Result<(), Halt> {
        let Some(condition) = self.rows.layout.is_null(column) else { return Ok(()) };
        self.repair_matching(&condition, &mut BTreeSet::new()).await
    }

    /// Repairs the rows that match a `condition` in Doris, and removes their keys from `others`.
    pub(super) async fn repair_matching(
        &mut self,
        condition: &str,
        others: &mut BTreeSet<SinkKey>,
    ) -> Result<(), Halt> {
        let limit = self.terms().most_hashes;
        let mut after = None;
        loop {
            let page = self.context.doris.matching(&self.rows.layout, condition, after, limit).await?;
            let is_last = page.len() < limit;
            after = page.last().map(|row| row.key.clone());
            page.iter().for_each(|row| drop(others.take(&row.key)));

            self.repair_keys(page.into_iter().map(|row| (row.key, Some(row.value))).collect()).await?;
            if is_last {
                return Ok(());
            }
        }
    }

    /// Builds the SQL conditions that select the rows with these values, for Doris and for the source. The first is
    /// `None` if Doris cannot be searched by these columns. The values must have their [spellings](Self::with_spellings).
    pub(super) fn conditions(
        &mut self,
        columns: &[String],
        sets_null: bool,
        values: &[&Value],
    ) -> Option<(Option<String>, String)> {
        let schema = Arc::clone(&self.rows.table.schema);
        let find = |name: &String| schema.columns.iter().enumerate().find(|(_, c)| c.name.to_lowercase() == *name);
        let columns: Vec<(usize, &Column)> = columns.iter().map(find).collect::<Option<_>>()?;
        let lookup = |(part, (_, column)): (usize, &(usize, &Column))| {
            Lookup::of_values(column, values.iter().filter_map(|value| value.get(part)))
        };
        let lookups = columns.iter().zip(columns.iter().enumerate().map(lookup));
        let folded =
            Vec::from_iter(lookups.filter(|(_, lookup)| *lookup == Lookup::IgnoringCase).map(|((at, _), _)| *at));

        let parse =
            |value: &&Value| columns.iter().zip(*value).map(|((_, column), text)| keys::parse(column, text)).collect();
        let values: Vec<Vec<KeyValue>> = values.iter().map(parse).collect::<Option<_>>()?;
        let epoch = self.context.link.setup.encoding.invalid_date == InvalidDate::Epoch;
        let term = |value: &Vec<KeyValue>| keys::all_equal(columns.iter().map(|(_, column)| *column), value, epoch);
        let ordinals: Vec<usize> = columns.iter().map(|(ordinal, _)| *ordinal).collect();
        // Doris has neither the original values of a masked column, nor the rows that match the target's filter only
        // after a cascade.
        let mapping = &self.subject.mapping;
        let is_placing =
            |at: usize| mapping.shape().is_some_and(|shape| shape.placing_inputs().any(|input| input == at));
        let can_find = columns.iter().all(|(at, _)| mapping.ordinal(*at).is_some() && !is_placing(*at));
        let nulled = columns
            .iter()
            .filter(|(at, _)| sets_null && is_placing(*at))
            .map(|(_, column)| format!("{} IS NULL", quoted(&column.name)));
        let in_source = Vec::from_iter(values.iter().map(term).chain(nulled)).join(" OR ");
        let rows: Vec<Vec<_>> = values.iter().map(|value| value.iter().map(KeyValue::as_value).collect()).collect();
        Some((can_find.then(|| self.rows.layout.may_have_values(&ordinals, &rows, &folded)).flatten(), in_source))
    }

    /// Whether `ON UPDATE CASCADE` has changed this key, and the row exists in the source under its new key.
    pub(super) async fn has_moved(&mut self, key: &SinkKey) -> Result<bool, Halt> {
        // The hash of a key that the source no longer has does not tell its value.
        if self.subject.mapping.has_hashed_key() {
            return Ok(false);
        }

        let table = Arc::clone(&self.rows.table);
        let Some(mut values) = self.rows.key_values(key) else { return Ok(false) };
        for (column, value) in table.schema.key.iter().filter_map(|at| table.schema.columns.get(*at)).zip(&mut values) {
            let Some(old) = value_text(column, value.as_value()) else { continue };
            let schema = Arc::clone(&table.schema);
            let name = column.name.to_lowercase();
            let moved = self
                .context
                .link
                .call(move |stream, _| Ok(Some(stream.dispatcher.cascades().moved(&schema, &name, &old))));
            if let Some(new) = moved.await.and_then(|new| keys::parse(column, &new)) {
                *value = new;
            }
        }
        let new = keys::of_values(&table.schema, &mut self.rows.layout, &values);
        Ok(new != *key && !self.select(&[new]).await?.0.is_empty())
    }

    /// The keys of the source's rows that match `condition`; `None` if they do not fit in memory.
    pub(super) async fn source_keys(&mut self, condition: &str) -> Result<Option<BTreeSet<SinkKey>>, Halt> {
        self.mark().await?;
        let limit = self.terms().most_hashes;
        let table = Arc::clone(&self.rows.table);
        let mut keys = BTreeSet::new();
        let mut count = 0_usize;
        let rows = &mut self.rows;
        let condition = format!("{condition} LIMIT {limit}");
        let read = self.context.source.select_each(&table, &condition, &self.watch.processed, |read| {
            count = count.saturating_add(read.len());
            keys.extend(read.iter().map(|row| rows.key(row)));
        });
        // The round must not end before the stream has passed the changes that this read has seen.
        self.hw = Some(read.await?);
        self.mark().await?;
        Ok((count < limit).then_some(keys))
    }

    /// Discards the tapped changes up to a transaction boundary at or after the pending high watermark, if any.
    pub(super) async fn mark(&mut self) -> Result<(), Halt> {
        let hw = self.hw.take();
        loop {
            let (tapped, mark) = self.watch.next(hw.clone()).await?;
            self.learn_from_changes(&tapped);
            if mark.is_some() {
                break;
            }
        }
        if core::mem::take(&mut self.watch.was_lost) && hw.is_some() {
            return Err(Halt::Away("the connection to the source was lost".to_owned()));
        }
        Ok(())
    }

    /// Rewrites these keys from the source. A key is skipped if its row hash in Doris is known and equals the source's.
    pub(super) async fn repair_keys(&mut self, stored: BTreeMap<SinkKey, Option<RowHash>>) -> Result<(), Halt> {
        self.context.looked_up = self.context.looked_up.saturating_add(stored.len() as u64);
        let mut left = stored.keys().cloned();
        loop {
            let is_first = self.context.progress.with(|_, cursor| cursor.widest == 0 && cursor.read == 0);
            let mut keys: Vec<SinkKey> =
                left.by_ref().take(if is_first { FIRST_KEYS } else { self.terms().most_rows }).collect();
            if keys.is_empty() {
                return Ok(());
            }
            self.prepare_lookups(&keys).await?;
            let old = self.rows_to_replace(&keys).await?;
            self.mark().await?;
            let (read, hw) = self.select(&keys).await?;
            self.mark_deleted(&old, &read).await?;
            let widest = read.iter().map(|row| row.packet().len()).max().unwrap_or(0);
            self.context
                .progress
                .with(|_, cursor| (cursor.widest, cursor.read) = (cursor.widest.max(widest), cursor.read.max(1)));
            let (mut rows, _) = self.rows.hashed(&read);
            // If the target has extra key columns, Doris may hold a stale row in addition to the equal one. Do not skip
            // such a key.
            rows.retain(|row| old.iter().filter(|old| old.key == row.key).count() < 2);
            keys.retain(|key| !rows.iter().any(|row| row.key == *key && stored.get(key) == Some(&Some(row.value))));
            if !self.enter(&keys, &old, read, hw).await {
                self.watch.check().await?;
                return Err(Halt::Away("the rows may have changed since they were read".to_owned()));
            }
        }
    }

    /// See [`Cascades::calm`](crate::cascades::Cascades::calm). The tap does not show cascades, or their repairs.
    pub(super) async fn calm(&self) -> Option<u64> {
        let subject = Arc::clone(&self.subject);
        let call = self.context.link.call(move |stream, _| {
            let cascades = stream.dispatcher.cascades();
            Ok(Some(cascades.calm(&cascades.name(&subject.table.schema))))
        });
        call.await
    }

    /// Waits until the cascades that the stream has seen so far are applied to the table.
    pub(super) async fn wait_for_rounds(&mut self) -> Result<(), Halt> {
        let mut since = None;
        while self.watch.pause_for_rounds(&mut since).await {
            self.mark().await?;
        }
        Ok(())
    }

    /// Compares values. Keys that differ are compared again, until no cascade can explain them.
    pub(super) async fn confirm_after_rounds(&mut self, keys: &[SinkKey]) -> Result<(Tally, Vec<Difference>), Halt> {
        let mut tally = Tally::default();
        let mut keys = keys.to_vec();
        let mut spoiled = 0_usize;
        while spoiled < SPOILED {
            let before = self.calm().await;
            let (cleared, differences) = confirm(self, &keys).await?;
            tally.add(cleared);
            if differences.is_empty() || before.is_some() && self.calm().await == before {
                return Ok((tally, differences));
            }

            spoiled = if differences.len() < keys.len() { 0 } else { spoiled.saturating_add(1) };
            keys = differences.into_iter().map(|difference| difference.key).collect();
            self.wait_for_rounds().await?;
        }
        Err(Halt::Away(UNDECIDED.to_owned()))
    }
}
