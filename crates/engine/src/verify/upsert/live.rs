//! Implements the comparison's `Sides` trait with the real source, stream and Doris.

mod cascades;
mod equal_texts;
mod hashed_keys;
mod mirror;
mod mirror_cascades;
mod repairs;
mod repeated_hours;

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_doris_sink::Mode;
use millstream_doris_sink::internal::RowSet;
use millstream_doris_sink::internal::verify::{Layout, RowHash, RowText, SinkKey, SinkRange, StoredRow, Sums};
use millstream_wire::Row;

use self::hashed_keys::SourceKeys;
use crate::dispatch::BufferedRow;
use crate::dispatch::verify::Tapped;
use crate::key::KeyRange;
use crate::name::QualifiedName;
use crate::sink::doris::empty::{delete_key, sweep_key};
use crate::sink::mapping::shaper::now;
use crate::sink::removal::{Archive, FullPermit, Reason, grant};
use crate::topology::names::dropped_name;
use crate::verify::context::{Context, YIELD_POLL};
use crate::verify::link::Halt;
use crate::verify::link::Link;
use crate::verify::proof::{
    Change, Chunk, Difference, Ledger, LoadNo, Mark, Repair, Sides, SourceRow, Tally, Terms, subtract,
};
use crate::verify::report::{Finding, Kind, MAX_FINDINGS, count};
use crate::verify::subject::Subject;
use crate::verify::upsert::order::SourceOrder;
use crate::verify::upsert::rewrite::Rewrite;
use crate::verify::upsert::rows::{Keyed, Rows};
use crate::verify::upsert::scan::Scan;
use crate::verify::upsert::{findings, keys};
use crate::verify::watch::{HighWatermark, Watch};
use crate::verify::{gaps, kept, repair_log};

/// The estimated memory for one key and row hash in a ledger.
const HASH_BYTES: usize = 256;
/// The maximum number of keys per statement.
const MAX_KEYS: usize = 200;

pub(super) struct Live<'c> {
    context: &'c mut Context,
    subject: Arc<Subject>,
    rows: Rows,
    watch: Watch,
    ordered: bool,
    /// Set if the source is read in a key order that differs from Doris' order.
    order: Option<SourceOrder>,
    kept_up_to: Option<i64>,
    scan: Scan,
    /// The Doris keys to which several source rows of the last lookup map, each with the number of those rows.
    shared_keys: BTreeMap<SinkKey, u64>,
    source_keys: SourceKeys,
    /// The high watermark of the last read, until the stream has passed it.
    hw: Option<HighWatermark>,
    /// Whether a reported difference may depend on the last read.
    decisive: bool,
    /// Whether the last read was part of a scan, which sees only the rows of a range.
    is_scanning: bool,
    /// The last key of the pass, if it has one.
    pub(super) end: Option<SinkKey>,
    /// Whether the first difference was found, and the main loop does not know it yet.
    has_unrecorded: bool,
}

impl<'c> Live<'c> {
    pub(super) async fn open(
        context: &'c mut Context,
        subject: Arc<Subject>,
        rows: Rows,
        ordered: bool,
    ) -> Result<Self, Halt> {
        let setup = Arc::clone(&context.link.setup);
        let watch = context.watch(&subject, Some(context.link.room())).await?;
        let order = (!ordered && !rows.table.is_whole()).then(|| SourceOrder::new(&setup, subject.collations.clone()));
        let kept_up_to = kept::up_to(&setup.config, &subject.rows_name, watch.kept_up_to);
        Ok(Self {
            context,
            subject,
            rows,
            watch,
            ordered,
            order,
            kept_up_to,
            scan: Scan::default(),
            shared_keys: BTreeMap::new(),
            source_keys: SourceKeys::default(),
            hw: None,
            decisive: false,
            is_scanning: false,
            end: None,
            has_unrecorded: false,
        })
    }

    /// The highest key on either side. A pass that ends there does not chase the rows that are appended meanwhile.
    pub(super) async fn last_key(&mut self) -> Result<Option<SinkKey>, Halt> {
        let row = self.context.source.last_row(&self.rows.table, &KeyRange::default(), &self.watch.processed).await?;
        let in_source = row.map(|(_, row)| self.rows.key(&row));
        let in_doris = self.context.doris.last_key(&self.rows.layout).await?;

        let last = in_source.max(in_doris);
        Ok(last.filter(|key| keys::bound(&self.rows.table, &mut self.rows.layout, key).is_some()))
    }

    /// Says which differences of a keyed table would pass for kept rows.
    pub(super) fn blind_spot(&self) -> Option<String> {
        self.kept_up_to?;
        Some("a lost delete of a row that is older than the newest kept row would count as a kept row".to_owned())
    }

    fn feed<L: Ledger>(&mut self, tapped: &Tapped, ledger: &mut L) {
        self.learn_from_changes(tapped);
        self.rows.each_change(tapped, |rows, Keyed { load, key, before, after }| {
            if after.is_none() {
                self.scan.expected.deleted(&key);
            }
            if before.is_none() && !rows.table.is_whole() && self.end.as_ref().is_none_or(|end| key <= *end) {
                self.context.growth = self.context.growth.saturating_add(1);
            }

            let order = match (&mut self.order, after.or(before)) {
                (Some(order), Some(row)) if L::NEEDS_ORDER => order.of(rows, row),
                _ => self.ordered.then_some(key.0.as_slice()),
            };
            if ledger.wants(&key, order) {
                let texts = [before, after].map(|row| rows.text(row?));
                let [before, after] = texts.map(|text| text.filter(|text| !self.is_scanning || rows.is_in_range(text)));
                if before.is_some() || after.is_some() {
                    ledger.apply(Change { load, key: &key, order, before, after });
                }
            }
        });
    }

    /// Inserts the source rows `read` into the stream, and deletes those `keys` that have no source row. The rows must
    /// have been read after the last transaction boundary that `follow` returned.
    ///
    /// Returns `false` if nothing was written because they may be stale.
    async fn enter(&mut self, keys: &[SinkKey], old: &[StoredRow<RowText>], read: Vec<Row>, hw: HighWatermark) -> bool {
        // A row stays under the key that a load gives it, whatever the server makes of its text.
        let repair =
            Repair::new(keys, read.into_iter().map(|row| (self.rows.loaded_key(&row), BufferedRow::Select(row))));
        let subject = Arc::clone(&self.subject);
        let lane = self.context.link.lane;
        let mut stored: BTreeMap<SinkKey, Vec<RowText>> = BTreeMap::new();
        old.iter().for_each(|row| stored.entry(row.key.clone()).or_default().push(row.value.clone()));
        let mut rewrite = Rewrite {
            subject,
            stored,
            rows: self.rows.clone(),
            repair: Some(repair),
            permit: self.permit_to_delete(),
            hw,
            lane,
            later_chunk: None,
        };
        self.context.link.call(move |stream, loads| rewrite.enter(stream, loads)).await
    }

    /// Whether this is a round of cascades whose table has a history.
    fn may_correct_history(&self) -> bool {
        let Link { setup, lane, .. } = &self.context.link;
        lane.is_round()
            && setup.config.targets(&self.subject.table.schema, setup.case).iter().any(|it| it.mode.is_history())
    }

    /// Reads the rows with these keys from Doris, if a repair needs them: to flag them as deleted (`keep_deleted`), to
    /// get the values of key columns that only the target has, or to tell a history the old values.
    async fn rows_to_replace(&mut self, keys: &[SinkKey]) -> Result<Vec<StoredRow<RowText>>, Halt> {
        let shape = self.subject.mapping.shape();
        let is_needed = shape.is_some_and(|shape| shape.keep_deleted.is_some() || !shape.extra_key.is_empty())
            || self.may_correct_history();
        if is_needed { Ok(self.context.doris.rows(&self.rows.layout, keys).await?) } else { Ok(Vec::new()) }
    }

    /// With `keep_deleted`, flags as deleted the `stored` rows that a later `read` of the source did not find. A
    /// flagged row keeps its sequence number, so any later change overwrites it.
    async fn mark_deleted(&mut self, stored: &[StoredRow<RowText>], read: &[Row]) -> Result<(), Halt> {
        let Some(value) = self.subject.mapping.shape().and_then(|shape| shape.mark(now())) else { return Ok(()) };
        let present: Vec<SinkKey> = read.iter().map(|row| self.rows.loaded_key(row)).collect();
        let archive = Archive { has_marks: true, mark: Some(&value), ..Archive::NONE };
        for StoredRow { key, seq, .. } in stored.iter().filter(|row| !present.contains(&row.key)) {
            let reason = if self.has_moved(key).await? { Reason::Reshaped } else { Reason::ReadAgain };
            let Some(permit) = grant(reason, archive) else { continue };
            let Some(seq) = *seq else { continue };
            self.watch.check().await?;
            let client = &self.context.link.setup.client;
            let plan = &self.subject.plan;
            sweep_key(client, &QualifiedName::new(&plan.database, &plan.table), &self.rows.layout, key, seq, permit)
                .await?;
        }
        Ok(())
    }

    /// Returns the permit to delete rows that a repair does not find in the source. Rows that a setting keeps, or that
    /// are flagged as deleted, are safe because comparisons skip them.
    fn permit_to_delete(&self) -> Option<FullPermit> {
        let has_marks = self.subject.mapping.shape().is_some_and(|shape| shape.keep_deleted.is_some());
        grant(Reason::ReadAgain, Archive { has_marks, ..Archive::NONE })?.full()
    }

    /// Makes the first difference a gap of the target.
    pub(super) async fn record_findings(&mut self) {
        if core::mem::take(&mut self.has_unrecorded) {
            gaps::record_early(self.context).await;
        }
    }

    /// Counts the rows that `keep_deleted` has flagged as deleted.
    pub(super) async fn count_marked(&mut self) -> Result<u64, Halt> {
        Ok(self.context.doris.count_marked(&self.rows.layout).await?)
    }

    /// Counts the rows of the range that are in the target's table of dropped rows.
    pub(super) async fn count_dropped(&self) -> Result<u64, Halt> {
        let client = &self.context.link.setup.client;
        let database = &self.subject.plan.database;
        let table = dropped_name(&self.subject.plan.table);
        let found = client.catalog().describe_table(database, &table).await?;

        let bound = found.zip(self.rows.range.as_ref()).and_then(|(found, it)| it.condition.bind(&found.columns).ok());
        let Some(condition) = bound.map(|it| it.sql()) else { return Ok(0) };
        let rows = RowSet::new((database, &table), Mode::Upsert, self.subject.values.shard.as_deref());
        Ok(client.sql().count_all(rows.matching(&condition)).await?)
    }

    /// How many differences fit in memory with their rows.
    fn rows_that_fit(&self) -> usize {
        let widest = self.context.progress.with(|_, cursor| cursor.widest);
        (self.context.link.room() / 8).checked_div(widest).unwrap_or(MAX_KEYS).max(1)
    }

    /// Reads the source's rows with these keys. Hashed keys need [`Sides::prepare_lookups`] first.
    async fn select(&mut self, keys: &[SinkKey]) -> Result<(Vec<Row>, HighWatermark), Halt> {
        let epoch = self.context.has_epoch_dates();
        let values = Vec::from_iter(keys.iter().filter_map(|key| self.source_key(key)));
        let condition = keys::condition(&self.rows.table.schema, &values, epoch);
        self.context.source.select(&self.rows.table, &condition, &self.watch.processed).await
    }
}

/// During an upgrade of Doris and after one of the source, equal rows can have different texts.
fn is_only_printed_differently(layout: &Layout, Difference { source, stored, .. }: &Difference) -> bool {
    let (Some(source), [stored]) = (source, stored.as_slice()) else { return false };
    *source != stored.value && layout.normalized(source) == layout.normalized(&stored.value)
}

impl Sides for Live<'_> {
    type Error = Halt;

    fn terms(&self) -> Terms {
        Terms {
            ordered: self.ordered,
            kept_up_to: self.kept_up_to,
            most_hashes: (self.context.link.room() / HASH_BYTES).max(2),
            most_rows: self.rows_that_fit().min(MAX_KEYS),
        }
    }

    async fn follow<L: Ledger>(&mut self, ledger: &mut L) -> Result<Mark, Halt> {
        self.record_findings().await;
        let hw = self.hw.take();
        let decisive = core::mem::take(&mut self.decisive);
        let is_between_chunks = hw.is_some() && !decisive;
        loop {
            let (tapped, mark) = self.watch.next(hw.clone()).await?;
            // If the server crashed, the read may have seen transactions that its binlog has lost.
            if core::mem::take(&mut self.watch.was_lost) && decisive {
                return Err(Halt::Away("the connection to the source was lost".to_owned()));
            }
            if let Some(order) = self.order.as_mut().filter(|_| L::NEEDS_ORDER) {
                order.prepare(&self.rows, &tapped).await?;
            }
            self.feed(&tapped, ledger);

            // A paused pass still follows the changes, so that it keeps its progress.
            if mark.is_some() && is_between_chunks && self.context.progress.must_yield() {
                tokio::time::sleep(YIELD_POLL).await;
                self.watch.visible().await.ok();
            } else if let Some(mark) = mark {
                if let Err(reason) = self.scan.check()
                    && self.calm().await.is_some()
                {
                    return Err(Halt::Failed(reason));
                }
                return Ok(mark);
            }
        }
    }

    async fn visible(&mut self) -> Result<LoadNo, Halt> {
        self.watch.visible().await
    }

    async fn idle(&mut self) {
        self.watch.idle().await;
    }

    fn begin_scan(&mut self, range: &SinkRange, again: bool) {
        self.is_scanning = true;
        self.scan.begin(&mut self.rows, range, self.ordered, again);
    }

    async fn scan(&mut self) -> Result<Chunk, Halt> {
        // Poll visibility so that load labels do not accumulate during a long scan. An error is ignored here, since it
        // recurs where the result is needed.
        self.watch.visible().await.ok();
        let (chunk, hw) = Box::pin(self.scan.next(self.context, &mut self.rows, &self.watch.processed)).await?;
        self.hw = hw;
        Ok(chunk)
    }

    async fn prepare_lookups(&mut self, keys: &[SinkKey]) -> Result<(), Halt> {
        if self.subject.mapping.has_hashed_key() { Box::pin(self.find_source_keys(keys)).await } else { Ok(()) }
    }

    async fn look_up(&mut self, keys: &[SinkKey]) -> Result<Vec<SourceRow<RowText>>, Halt> {
        self.prepare_lookups(keys).await?;
        let (rows, hw) = self.select(keys).await?;
        self.hw = Some(hw);
        self.decisive = true;
        self.is_scanning = false;
        let rows = self.rows.selected(&rows, |_, text| text.clone());
        self.shared_keys.clear();
        for row in &rows {
            let sharing = self.shared_keys.entry(row.key.clone()).or_default();
            *sharing = sharing.saturating_add(1);
        }
        self.shared_keys.retain(|_, rows| *rows > 1);
        Ok(rows)
    }

    async fn rewrite(&mut self, differences: &[Difference]) -> Result<(), Halt> {
        let keys: Vec<SinkKey> = differences.iter().map(|difference| difference.key.clone()).collect();
        self.prepare_lookups(&keys).await?;
        if self.may_have_missed(&keys) {
            return Ok(());
        }

        let at = self.watch.point();
        let line = |difference| findings::repair_line(&self.rows.layout, &self.subject, difference, &at);
        // A range may lack any number of rows, and loading those replaces nothing.
        let logged = differences.iter().filter(|it| self.rows.range.is_none() || !it.stored.is_empty());
        let lines = String::from_iter(logged.map(line));
        repair_log::append(&self.context.progress.shared.dir, &lines).await.map_err(|e| Halt::Final(e.to_string()))?;
        let (read, hw) = self.select(&keys).await?;
        let stored: Vec<_> = differences.iter().flat_map(|difference| difference.stored.clone()).collect();
        self.mark_deleted(&stored, &read).await?;
        self.enter(&keys, &stored, read, hw).await;
        for key in &keys {
            // A key that the source's types cannot represent is deleted directly in Doris. No load can contain it, so
            // the delete cannot race with a load. If Doris rejects the delete, the key stays a difference.
            if self.rows.key_values(key).is_none()
                && let Some(permit) = self.permit_to_delete()
            {
                self.watch.check().await?;
                if let Err(reason) = delete_key(&mut self.context.doris, &self.rows.layout, key, permit).await {
                    tracing::warn!(%reason, "cannot delete a row that only Doris has; it stays a difference");
                }
            }
        }
        Ok(())
    }

    async fn sums(&mut self, range: &SinkRange) -> Result<Sums, Halt> {
        Ok(self.context.doris.sums(&self.rows.layout, range).await?)
    }

    async fn hashes(&mut self, range: &SinkRange, limit: usize) -> Result<Vec<StoredRow<RowHash>>, Halt> {
        Ok(self.context.doris.hashes(&self.rows.layout, range, limit).await?)
    }

    async fn rows(&mut self, keys: &[SinkKey]) -> Result<Vec<StoredRow<RowText>>, Halt> {
        Ok(self.context.doris.rows(&self.rows.layout, keys).await?)
    }

    async fn decide(&mut self, keys: &[SinkKey]) -> Result<(Tally, Vec<Difference>), Halt> {
        if !self.context.link.lane.is_round() {
            Box::pin(self.make_room_for(keys.len())).await?;
            let (mut tally, mut differences) = Box::pin(self.confirm_after_rounds(keys)).await?;
            let equal = differences.extract_if(.., |it| {
                !self.shared_keys.contains_key(&it.key) && is_only_printed_differently(&self.rows.layout, it)
            });
            tally.equal = tally.equal.saturating_add(count(equal.count()));
            return Ok((tally, differences));
        }
        self.repair_keys(keys.iter().map(|key| (key.clone(), None)).collect()).await?;
        Ok((Tally::default(), Vec::new()))
    }

    fn report(&mut self, differences: Vec<Difference>) -> Result<(), Halt> {
        let at = self.watch.point();
        let era = self.context.link.setup.era;
        let finding = |difference: &Difference| {
            let finding = findings::finding(&self.rows.layout, difference, &at, era);
            match self.shared_keys.get(&difference.key) {
                Some(&rows_expected) => Finding { kind: Kind::Missing, rows_expected, values: Vec::new(), ..finding },
                None => finding,
            }
        };
        let found = self.context.progress.with(|outcome, _| {
            outcome.findings.extend(differences.iter().map(finding));
            outcome.findings.len()
        });
        self.has_unrecorded |= found > 0 && found == differences.len();
        if found > MAX_FINDINGS { Err(Halt::too_many()) } else { Ok(()) }
    }

    fn settle(&mut self, ranges: &[SinkRange], tally: Tally) {
        self.context.progress.with(|outcome, cursor| {
            for range in ranges {
                subtract(&mut cursor.left, range);
                outcome.cells = outcome.cells.saturating_add(1);
            }
            outcome.tally.add(tally);
            outcome.to = Some(self.watch.point());
        });
        self.context.progress.save_if_cheap();
    }
}
