//! Repairs the rows of a mirror without a key that foreign key cascades may have changed.
//!
//! It finds the [groups](family) of the rows with the suspect values, one piece at a time. It counts the copies of their
//! rows on both sides, inserts the surplus of the source, and deletes that of Doris. A group that the stream changes
//! meanwhile is left to another attempt.

mod family;
mod repair;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use millstream_binlog::{Column, ColumnType};
use millstream_doris_sink::internal::verify::{RowHash, RowText, SinkKey};
use millstream_doris_sink::internal::{DorisType, ROW_ID, quote_name};
use millstream_wire::Row;

use self::family::{Family, Piece};
use self::repair::{Counts, PieceRepair};
use crate::cascades::{Value, Work};
use crate::dispatch::verify::Tapped;
use crate::schema::ident::quoted;
use crate::verify::link::Halt;
use crate::verify::report::count;
use crate::verify::upsert::Left;
use crate::verify::upsert::live::Live;
use crate::verify::upsert::rows::Rows;
use crate::verify::watch::{HighWatermark, Watch};

/// The most foreign key values in one statement. If their rows cannot be repaired, each half is tried.
const MAX_VALUES: usize = 100;
/// The most rows that each side adds to a piece.
const MAX_PIECE_ROWS: usize = 1000;
/// The source has no key to continue a read at, so each piece reads all its rows with the suspect values. Above this
/// number, a rebuild is cheaper.
const MAX_SOURCE_ROWS: usize = 100_000;
/// The memory to expect for a row, until a wider one was seen.
const MIN_ROW_BYTES: usize = 512;
/// The attempts for a piece that may end without progress.
const ATTEMPTS: usize = 5;

/// The columns that are considered for narrowing a read, and the most of them and of their values that it uses.
const CANDIDATE_COLUMNS: usize = 32;
const NARROWING_COLUMNS: usize = 8;
const NARROWING_VALUES: usize = 2 * MAX_PIECE_ROWS;

/// How often the tap is emptied during a long read.
const TAP_INTERVAL: Duration = Duration::from_millis(100);

/// Equivalent conditions for both sides. Each may match more, because it has its own collation.
struct Conditions {
    in_doris: String,
    in_source: String,
}

/// Where the next piece begins on each side. `None` after the last row.
struct Cursor {
    /// The last row ID.
    in_doris: Option<i64>,
    /// The last group, if any was read.
    in_source: Option<Option<RowHash>>,
}

impl Live<'_> {
    /// Like [`repair_values`](Self::repair_values), for a mirror.
    pub(crate) async fn repair_mirror(
        &mut self,
        columns: &[String],
        work: &Work,
        values: &BTreeSet<Value>,
    ) -> Result<Left, Halt> {
        let family = Family::of(&self.subject.mapping, &self.rows, columns, work);
        let Some(family) = family.filter(|_| self.kept_up_to.is_none()).map(Arc::new) else {
            return Ok(Left::Anything);
        };

        let values = Vec::from_iter(values);
        let mut parts = Vec::from_iter(values.chunks(MAX_VALUES));
        while let Some(part) = parts.pop() {
            if !self.repair_family(&family, part).await? {
                if part.len() < 2 {
                    return Ok(Left::Anything);
                }
                parts.extend(part.chunks(part.len().div_ceil(2)));
            }
        }
        Ok(Left::Nothing)
    }

    /// Returns `false` if the rows cannot be looked up, or change all the time.
    async fn repair_family(&mut self, family: &Arc<Family>, suspects: &[&Value]) -> Result<bool, Halt> {
        // The source may take other spellings for equal, so the values that exist on either side are added.
        let Some(mut values) = self.with_spellings(&family.columns, suspects).await? else { return Ok(false) };
        let Some(suspected) = self.among(&family.columns, &Vec::from_iter(&values)) else { return Ok(false) };

        let mut cursor = Cursor { in_doris: Some(0), in_source: Some(None) };
        let mut has_several_pieces = false;
        while !cursor.is_at_end() {
            self.mark().await?;
            let Some(mut seeds) = self.source_seeds(family, &suspected, &mut cursor, &mut values).await? else {
                return Ok(false);
            };
            seeds.extend(self.doris_seeds(&suspected, &mut cursor).await?);
            values.extend(seeds.iter().filter_map(|row| family.value_of(&self.rows, row)));
            self.mark().await?;

            has_several_pieces |= !cursor.is_at_end();
            let narrowing =
                if has_several_pieces || family.sets_null { self.narrowing(family, &seeds) } else { Vec::new() };
            let piece = Piece::new(Arc::clone(family), &self.rows, values.clone(), &seeds);
            if !self.repair_piece(piece, &narrowing).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The conditions for the rows with these values in `columns`. `None` if Doris cannot be searched for them.
    fn among(&mut self, columns: &[String], values: &[&Value]) -> Option<Conditions> {
        let sets_null = false;
        let (in_doris, in_source) = self.conditions(columns, sets_null, values)?;
        Some(Conditions { in_doris: in_doris?, in_source })
    }

    /// The most rows that each side adds to a piece.
    fn piece_rows(&self) -> usize {
        let widest = self.context.progress.with(|_, cursor| cursor.widest);
        let rows = self.context.link.room().checked_div(widest.saturating_mul(3).max(MIN_ROW_BYTES));
        rows.unwrap_or(1).clamp(1, MAX_PIECE_ROWS)
    }

    fn note_read(&mut self, rows: usize, widest: usize) {
        self.context.looked_up = self.context.looked_up.saturating_add(count(rows));
        self.context.progress.with(|_, cursor| cursor.widest = cursor.widest.max(widest));
    }

    /// The next rows with a suspect value in Doris.
    async fn doris_seeds(&mut self, suspected: &Conditions, cursor: &mut Cursor) -> Result<Vec<RowText>, Halt> {
        let Some(after) = cursor.in_doris else { return Ok(Vec::new()) };
        let limit = self.piece_rows();
        let condition = format!("({}) AND {} > {after}", suspected.in_doris, quote_name(ROW_ID));
        let page = self.context.doris.matching_rows(&self.rows.layout, &condition, limit).await?;

        cursor.in_doris = page.last().filter(|_| page.len() >= limit).and_then(|row| row_id(&row.key));
        Ok(page.into_iter().map(|row| row.value).collect())
    }

    /// One row of each of the next groups with a suspect value in the source. Adds all spellings to `values`. `None` if
    /// there are too many rows.
    async fn source_seeds(
        &mut self,
        family: &Family,
        suspected: &Conditions,
        cursor: &mut Cursor,
        values: &mut BTreeSet<Value>,
    ) -> Result<Option<Vec<RowText>>, Halt> {
        let Some(after) = cursor.in_source else { return Ok(Some(Vec::new())) };
        let limit = self.piece_rows();

        let mut seeds = BTreeMap::new();
        let mut has_more = false;
        let take = |rows: &Rows, _: Row, text: RowText| {
            values.extend(family.value_of(rows, &text));
            let group = family.group_of(rows, &text);
            if Some(group) > after {
                seeds.insert(group, text);
            }
            if seeds.len() > limit {
                seeds.pop_last();
                has_more = true;
            }
        };
        let condition = format!("{} LIMIT {}", suspected.in_source, MAX_SOURCE_ROWS + 1);
        let (read, hw) = self.each_source_row(&condition, take, |_| {}).await?;

        // The round must not end before the stream has passed the changes that this read has seen.
        self.hw = Some(hw);
        cursor.in_source = has_more.then(|| seeds.keys().next_back().copied());
        Ok((read <= MAX_SOURCE_ROWS).then(|| seeds.into_values().collect()))
    }

    /// Passes the matching rows of the source to `take`, and the changes of the stream meanwhile to `note`. Returns the
    /// number of rows.
    async fn each_source_row(
        &mut self,
        condition: &str,
        mut take: impl FnMut(&Rows, Row, RowText),
        note: impl FnMut(&Tapped),
    ) -> Result<(usize, HighWatermark), Halt> {
        let table = Arc::clone(&self.rows.table);
        let processed = self.watch.processed.clone();
        let rows = &mut self.rows;
        let mut total = 0_usize;
        let mut widest = 0;
        let read = self.context.source.select_each(&table, condition, &processed, |batch| {
            total = total.saturating_add(batch.len());
            for row in batch {
                widest = widest.max(row.packet().len());
                if let Some(text) = rows.selected(core::slice::from_ref(&row), |_, text| text.clone()).pop() {
                    take(rows, row, text.value);
                }
            }
        });
        let hw = while_tapping(&mut self.watch, note, Box::pin(read)).await?;

        self.note_read(total, widest);
        Ok((total, hw))
    }

    /// Conditions on columns that no cascade changes, which all rows in the groups of `seeds` fulfill. They keep the
    /// servers from sending every row with a NULL.
    fn narrowing(&mut self, family: &Family, seeds: &[RowText]) -> Vec<Conditions> {
        let schema = Arc::clone(&self.rows.table.schema);
        let layout = &self.rows.layout;
        let is_exact = |name: &str| !matches!(layout.stored_type(name), Some(DorisType::Float | DorisType::Double));
        let is_plain = |text: &String| text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'?');

        let mut lists = Vec::new();
        let stable = family.stable_copies.iter().filter_map(|(at, name)| Some((schema.columns.get(*at)?, name)));
        for (column, name) in stable.filter(|(column, name)| narrows(column) && is_exact(name)).take(CANDIDATE_COLUMNS)
        {
            // A NULL in Doris may stand for a bad value in the source.
            let values = seeds.iter().map(|row| Some(vec![layout.source_text(row, name).filter(is_plain)?]));
            if let Some(values) = values.collect::<Option<BTreeSet<Value>>>().filter(|values| !values.is_empty()) {
                lists.push((column.name.to_lowercase(), values));
            }
        }
        lists.sort_by_key(|(_, values)| Reverse((values.len(), values.iter().flatten().map(String::len).max())));

        let mut narrowing = Vec::new();
        let mut total = 0_usize;
        for (column, values) in lists {
            if narrowing.len() < NARROWING_COLUMNS
                && total.saturating_add(values.len()) <= NARROWING_VALUES
                && let Some(conditions) = self.among(&[column], &Vec::from_iter(&values))
            {
                total = total.saturating_add(values.len());
                narrowing.push(conditions);
            }
        }
        narrowing
    }

    async fn repair_piece(&mut self, mut piece: Piece, narrowing: &[Conditions]) -> Result<bool, Halt> {
        let mut attempts = 0..ATTEMPTS;
        while !piece.groups.is_empty() {
            self.mark().await?;
            let mut changed = HashSet::new();
            self.wait_for_piece(&piece, &mut changed).await?;

            let Some(conditions) = self.conditions_of(&piece, narrowing) else { return Ok(false) };
            let Some((counts, hw)) = self.count_copies(&piece, &conditions, &mut changed).await? else {
                return Ok(false);
            };

            let repair = PieceRepair {
                subject: Arc::clone(&self.subject),
                rows: self.rows.clone(),
                lane: self.context.link.lane,
                hw,
                plans: counts.plan(&piece, self.piece_rows()),
                piece,
                changed,
            };
            let has_progressed;
            (piece, has_progressed) = self.enter_repair(repair).await?;
            if !has_progressed && attempts.next().is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn conditions_of(&mut self, piece: &Piece, narrowing: &[Conditions]) -> Option<Conditions> {
        let family = &piece.family;
        let Conditions { mut in_doris, mut in_source } = if piece.has_any_value {
            Conditions { in_doris: "1 = 1".to_owned(), in_source: "1 = 1".to_owned() }
        } else {
            self.among(&family.columns, &Vec::from_iter(&piece.values))?
        };
        for (column, name) in family.columns.iter().zip(&family.names).filter(|_| family.sets_null) {
            in_doris = format!("{in_doris} OR {} IS NULL", quote_name(name));
            in_source = format!("{in_source} OR {} IS NULL", quoted(column));
        }

        for further in narrowing {
            in_doris = format!("({in_doris}) AND ({})", further.in_doris);
            in_source = format!("({in_source}) AND ({})", further.in_source);
        }
        Some(Conditions { in_doris, in_source })
    }

    /// Waits until the changes that the stream has processed are visible.
    async fn wait_for_piece(&mut self, piece: &Piece, changed: &mut HashSet<RowHash>) -> Result<(), Halt> {
        let mut wanted = None;
        loop {
            let (tapped, mark) = self.watch.next(None).await?;
            piece.note_changed(&mut self.rows, &tapped, changed);
            wanted = wanted.or_else(|| mark.map(|mark| mark.complete));

            let visible = self.watch.visible().await?;
            if wanted.is_some_and(|wanted| wanted <= visible) {
                return Ok(());
            }
            self.watch.idle().await;
        }
    }

    /// Reads both sides. `None` if the different rows do not fit in memory.
    async fn count_copies(
        &mut self,
        piece: &Piece,
        conditions: &Conditions,
        changed: &mut HashSet<RowHash>,
    ) -> Result<Option<(Counts, HighWatermark)>, Halt> {
        let mut counts = Counts::new(self.context.link.room());
        let mut tapped_rows = self.rows.clone();
        let mut note = |tapped: &Tapped| piece.note_changed(&mut tapped_rows, tapped, changed);

        let rows = &self.rows;
        let stored = self.context.doris.each_matching_row(&rows.layout, &conditions.in_doris, |key, text| {
            if let Some((place, id)) = piece.place_of(rows, &text).zip(row_id(&key)) {
                counts.add_stored(place, id);
            }
        });
        let stored = Box::pin(async { Ok(stored.await?) });
        while_tapping(&mut self.watch, &mut note, stored).await?;

        let take = |rows: &Rows, row: Row, text: RowText| {
            if let Some(place) = piece.place_of(rows, &text) {
                counts.add_in_source(place, row);
            }
        };
        let (_, hw) = self.each_source_row(&conditions.in_source, take, note).await?;
        Ok(counts.is_complete().then_some((counts, hw)))
    }

    /// Returns what is left of the piece, and whether anything was achieved.
    async fn enter_repair(&mut self, mut repair: PieceRepair) -> Result<(Piece, bool), Halt> {
        let entered = if core::mem::take(&mut self.watch.was_lost) {
            None
        } else {
            self.context.link.call(move |stream, loads| repair.enter(stream, loads)).await
        };
        let Some(entered) = entered else {
            self.watch.check().await?;
            return Err(Halt::Away("the rows may have changed since they were read".to_owned()));
        };
        Ok(entered)
    }
}

impl Cursor {
    const fn is_at_end(&self) -> bool {
        self.in_doris.is_none() && self.in_source.is_none()
    }
}

fn row_id(key: &SinkKey) -> Option<i64> {
    key.parts().next()?.text()?.parse().ok()
}

/// Whether a column usually has many values, each of which has one literal on both sides.
const fn narrows(column: &Column) -> bool {
    use ColumnType::{BigInt, Char, Date, DateTime, Decimal, Int, MediumInt, SmallInt, VarChar};
    matches!(
        column.ty,
        SmallInt { .. }
            | MediumInt { .. }
            | Int { .. }
            | BigInt { .. }
            | Decimal { .. }
            | Date
            | DateTime { .. }
            | Char { .. }
            | VarChar { .. }
    )
}

/// Awaits a read, and meanwhile passes the stream's changes to `note`, so that the tap does not overflow.
async fn while_tapping<T>(
    watch: &mut Watch,
    mut note: impl FnMut(&Tapped),
    mut read: impl Future<Output = Result<T, Halt>> + Unpin,
) -> Result<T, Halt> {
    loop {
        if let Ok(result) = tokio::time::timeout(TAP_INTERVAL, &mut read).await {
            return result;
        }
        note(&watch.next(None).await?.0);
    }
}
