//! Repairs the rows of a mirror without a key that foreign key cascades may have changed.
//!
//! It reads the rows with some foreign key values on both sides, deletes the surplus of Doris, and inserts that of the
//! source. Equal rows are counted, so a row that the stream changes meanwhile is left to another attempt.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use millstream_doris_sink::Op;
use millstream_doris_sink::table::quote_name;
use millstream_doris_sink::verify::{RowHash, RowText, SinkKey};
use millstream_wire::Row;

use crate::cascades::Value;
use crate::dispatch::BufferedRow;
use crate::dispatch::verify::{Lane, Tap, Tapped};
use crate::error::RunError;
use crate::key::KeyValue;
use crate::schema::ident::quoted;
use crate::sink::mapping::SHAPED;
use crate::verify::link::{Halt, Loads, Stream};
use crate::verify::subject::Subject;
use crate::verify::upsert::live::Live;
use crate::verify::upsert::rows::Rows;
use crate::verify::upsert::{Left, keys};
use crate::verify::watch::HighWatermark;

/// The most foreign key values in one statement. If their rows do not fit in memory, each half is tried.
const MAX_VALUES: usize = 100;
/// The memory to expect for a row, until a wider one was seen.
const MIN_ROW_BYTES: usize = 512;
const ATTEMPTS: usize = 5;

/// The rows with some foreign key values. Each side's condition may return more, because it has its own collation.
#[derive(Clone)]
struct Family {
    /// The names of the foreign key's columns in Doris.
    columns: Vec<String>,
    values: BTreeSet<Value>,
    /// Whether it includes the rows that a cascade has set to NULL.
    has_nulls: bool,
}

impl Family {
    /// A row's foreign key value as Doris prints it. `None` if a column is NULL.
    fn value_of(&self, rows: &Rows, row: &RowText) -> Option<Value> {
        self.columns.iter().map(|column| rows.layout.source_text(row, column)).collect()
    }

    fn has(&self, rows: &Rows, row: &RowText) -> bool {
        self.value_of(rows, row).map_or(self.has_nulls, |value| self.values.contains(&value))
    }

    /// Adds the hashes of the tapped rows that belong to the family.
    fn note_changed(&self, rows: &mut Rows, tapped: &Tapped, changed: &mut HashSet<RowHash>) {
        for row in tapped.changes().flat_map(|(_, images)| images).flatten() {
            changed.extend(rows.text(row).filter(|text| self.has(rows, text)).map(|text| text.hash()));
        }
    }
}

/// The rows that one pair of conditions has returned.
struct Read {
    in_doris: Vec<(SinkKey, RowText)>,
    in_source: Vec<(Row, RowText)>,
    hw: HighWatermark,
}

/// The copies of one row on both sides.
#[derive(Default)]
struct Copies {
    ids: Vec<SinkKey>,
    in_source: Vec<Row>,
}

impl Live<'_> {
    /// Like [`repair_values`](Self::repair_values), for a mirror.
    pub(crate) async fn repair_mirror(
        &mut self,
        columns: &[String],
        sets_null: bool,
        values: &BTreeSet<Value>,
    ) -> Result<Left, Halt> {
        let Some(names) = self.names_in_doris(columns).filter(|_| self.kept_up_to.is_none()) else {
            return Ok(Left::Anything);
        };

        let values = Vec::from_iter(values);
        let mut parts = Vec::from_iter(values.chunks(MAX_VALUES));
        while let Some(part) = parts.pop() {
            let family = Family { columns: names.clone(), values: BTreeSet::new(), has_nulls: sets_null };
            if !self.repair_family(columns, part, family).await? {
                if part.len() < 2 {
                    return Ok(Left::Anything);
                }
                parts.extend(part.chunks(part.len().div_ceil(2)));
            }
        }
        Ok(Left::Nothing)
    }

    fn names_in_doris(&self, columns: &[String]) -> Option<Vec<String>> {
        let mapping = &self.subject.mapping;
        let name = |column: &String| {
            let at = self.rows.table.schema.columns.iter().position(|it| it.name.to_lowercase() == *column)?;
            Some(mapping.schema().columns.get(mapping.ordinal(at)?)?.name.clone())
        };
        columns.iter().map(name).collect()
    }

    /// Returns `false` if the rows cannot be looked up, or change all the time.
    async fn repair_family(
        &mut self,
        columns: &[String],
        suspects: &[&Value],
        mut family: Family,
    ) -> Result<bool, Halt> {
        // The source may take other spellings for equal, so first find those that exist on either side.
        self.mark().await?;
        let Some(found) = self.read_family(columns, suspects, &family).await? else { return Ok(false) };
        let texts = found.in_doris.iter().map(|(_, text)| text).chain(found.in_source.iter().map(|(_, text)| text));
        family.values = texts.filter_map(|text| family.value_of(&self.rows, text)).collect();
        self.hw = Some(found.hw);
        if family.values.is_empty() && !family.has_nulls {
            return self.mark().await.map(|()| true);
        }

        let mut left = None;
        for _ in 0..ATTEMPTS {
            self.mark().await?;
            let mut changed = HashSet::new();
            self.wait_for_family(&family, &mut changed).await?;

            let values = Vec::from_iter(family.values.iter().chain(suspects.iter().copied()));
            let Some(read) = self.read_family(columns, &values, &family).await? else { return Ok(false) };
            let changed = self.write_family(&family, read, changed, left.as_ref()).await?;
            if changed.is_empty() {
                return Ok(true);
            }
            left = Some(changed);
        }
        Ok(false)
    }

    /// Waits until the changes that the stream has processed are visible.
    async fn wait_for_family(&mut self, family: &Family, changed: &mut HashSet<RowHash>) -> Result<(), Halt> {
        let mut wanted = None;
        loop {
            let (tapped, mark) = self.watch.next(None).await?;
            family.note_changed(&mut self.rows, &tapped, changed);
            wanted = wanted.or_else(|| mark.map(|mark| mark.complete));

            let visible = self.watch.visible().await?;
            if wanted.is_some_and(|wanted| wanted <= visible) {
                return Ok(());
            }
            self.watch.idle().await;
        }
    }

    /// Reads both sides. `None` if Doris cannot be searched for these values, or the rows do not fit in memory.
    async fn read_family(
        &mut self,
        columns: &[String],
        values: &[&Value],
        family: &Family,
    ) -> Result<Option<Read>, Halt> {
        let sets_null = false;
        let Some((Some(mut in_doris), mut in_source)) = self.conditions(columns, sets_null, values) else {
            return Ok(None);
        };
        for (column, name) in columns.iter().zip(&family.columns).filter(|_| family.has_nulls) {
            in_source = format!("{in_source} OR {} IS NULL", quoted(column));
            in_doris = format!("{in_doris} OR {} IS NULL", quote_name(name));
        }

        let widest = self.context.progress.with(|_, cursor| cursor.widest);
        let limit =
            self.context.link.room().checked_div(widest.saturating_mul(3).max(MIN_ROW_BYTES)).unwrap_or(1).max(2);
        let stored = self.context.doris.matching_rows(&self.rows.layout, &in_doris, limit).await?;
        let condition = format!("{in_source} LIMIT {limit}");
        let (read, hw) = self.context.source.select(&self.rows.table, &condition, &self.watch.processed).await?;

        let widest = read.iter().map(|row| row.packet().len()).max().unwrap_or(0);
        self.context.progress.with(|_, cursor| cursor.widest = cursor.widest.max(widest));
        self.context.looked_up = self.context.looked_up.saturating_add(stored.len() as u64);
        if stored.len() >= limit || read.len() >= limit {
            return Ok(None);
        }

        let mut in_source = Vec::new();
        for row in read {
            let text = self.rows.selected(core::slice::from_ref(&row), RowText::clone).pop();
            in_source.extend(text.map(|text| (row, text.value)));
        }
        let in_doris = stored.into_iter().map(|row| (row.key, row.value)).collect();
        Ok(Some(Read { in_doris, in_source, hw }))
    }

    /// Repairs the rows that have not `changed`, and returns the others. With `left`, all other rows are done already.
    async fn write_family(
        &mut self,
        family: &Family,
        read: Read,
        changed: HashSet<RowHash>,
        left: Option<&HashSet<RowHash>>,
    ) -> Result<HashSet<RowHash>, Halt> {
        let mut copies: HashMap<RowHash, Copies> = HashMap::new();
        for (id, text) in read.in_doris.into_iter().filter(|(_, text)| family.has(&self.rows, text)) {
            copies.entry(text.hash()).or_default().ids.push(id);
        }
        for (row, text) in read.in_source.into_iter().filter(|(_, text)| family.has(&self.rows, text)) {
            copies.entry(text.hash()).or_default().in_source.push(row);
        }
        copies.retain(|hash, _| left.is_none_or(|left| left.contains(hash)));

        let mut repair = FamilyRepair {
            subject: Arc::clone(&self.subject),
            rows: self.rows.clone(),
            family: family.clone(),
            lane: self.context.link.lane,
            hw: read.hw,
            copies,
            changed,
        };
        let was_lost = core::mem::take(&mut self.watch.was_lost);
        let written = if was_lost {
            None
        } else {
            self.context.link.call(move |stream, loads| repair.enter(stream, loads)).await
        };
        let Some(mut changed) = written else {
            self.watch.check().await?;
            return Err(Halt::Away("the rows may have changed since they were read".to_owned()));
        };

        changed.retain(|hash| left.is_none_or(|left| left.contains(hash)));
        Ok(changed)
    }
}

/// The part of a repair that runs in the main loop.
struct FamilyRepair {
    subject: Arc<Subject>,
    rows: Rows,
    family: Family,
    lane: Lane,
    hw: HighWatermark,
    copies: HashMap<RowHash, Copies>,
    changed: HashSet<RowHash>,
}

/// The rows that the stream has changed, or `None` if the tap may lack a change.
type Changed = Option<HashSet<RowHash>>;

impl FamilyRepair {
    /// Returns `None` while it must wait.
    fn enter(&mut self, stream: &mut Stream<'_>, loads: &mut Loads) -> Result<Option<Changed>, RunError> {
        let is_due = self.hw.is_passed(stream, &self.subject) && stream.has_room;
        let is_whole = |tap: &&mut Tap| tap.broken.is_none() && !tap.was_lost;
        let Some(tap) = stream.dispatcher.tap(self.lane).filter(is_whole) else { return Ok(Some(None)) };
        if !is_due {
            return Ok(None);
        }
        self.family.note_changed(&mut self.rows, &tap.tapped, &mut self.changed);

        let target = self.subject.index;
        for (_, Copies { ids, in_source }) in self.copies.drain().filter(|(hash, _)| !self.changed.contains(hash)) {
            let stored = ids.len();
            loads.repaired = loads.repaired.saturating_add(stored.abs_diff(in_source.len()) as u64);

            for id in ids.iter().skip(in_source.len()) {
                let id = Vec::from_iter(id.parts().filter_map(|part| part.text()?.parse().ok()).map(KeyValue::Int));
                let row = keys::tombstone(self.subject.mapping.schema(), &id);
                let row = Vec::from_iter(row.into_iter().map(|(at, value)| (at.saturating_add(SHAPED), value)));
                stream.dispatcher.emit_cascaded(target, Op::Delete, &row, 0)?;
            }
            for row in in_source.into_iter().skip(stored).map(BufferedRow::Select) {
                let values = row.values(&self.rows.table.schema, &self.rows.defaults);
                stream.dispatcher.emit_cascaded_insert(target, &values, row.len())?;
            }
        }

        if stream.dispatcher.outputs().is_full(target) {
            stream.dispatcher.seal_load(target)?;
        }
        Ok(Some(Some(core::mem::take(&mut self.changed))))
    }
}
