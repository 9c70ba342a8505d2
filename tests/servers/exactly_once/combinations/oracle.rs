//! Compares a target with its source, and shares no code with the engine.
//!
//! The source server computes what the target must contain, filters and masks included. Doris is read from inside the simulator. A
//! history is replayed first. Rows that `keep_deleted` has marked are ignored, and so are columns that only Doris has.

use std::collections::{BTreeMap, BTreeSet};

use millstream_tests::doris::DorisSim;
use millstream_tests::server::Session;

use super::cell::{Cell, DORIS_DATABASE, Target};
use super::kind::Feature;
use super::table::{Column, Step};

/// Values by column name, as the `mysql` program prints them.
pub(super) type Row = BTreeMap<String, String>;

/// The documented differences that a target may have from its source. Each is limited to rows that were last written in
/// a given step or earlier.
#[derive(Clone, Debug, Default)]
pub(super) struct Leeway {
    extra: Option<Step>,
    missing: Option<Step>,
}

impl Leeway {
    /// Allows the target to keep rows that a new snapshot would not contain, if they were last written in step `until`
    /// or earlier.
    pub(super) fn may_keep(&mut self, until: Step) {
        self.extra = self.extra.max(Some(until));
    }

    pub(super) const fn allows_any(&self) -> bool {
        self.extra.is_some() || self.missing.is_some()
    }

    pub(super) fn may_lack(&mut self, until: Step) {
        self.missing = self.missing.max(Some(until));
    }
}

fn number(row: &Row, column: &str) -> u64 {
    // A missing or damaged value becomes `u64::MAX`, which matches no source row.
    row.get(column).and_then(|value| value.parse().ok()).unwrap_or(u64::MAX)
}

fn is_covered(row: &Row, until: Option<Step>) -> bool {
    until.is_some_and(|until| number(row, "step") <= until as u64)
}

/// The rows that a new snapshot would give the target.
pub(super) fn expected(source: &mut Session, cell: &Cell, target: &Target<'_>, time_zone: &str) -> Vec<Row> {
    let (table, settings) = (target.table, &cell.settings);
    if table.is_gone {
        return Vec::new();
    }
    let shaped = |&Column { name, origin, .. }: &Column| match origin {
        "note" if settings.excludes => None,
        "a" if settings.renames => Some(("amount", name.to_owned())),
        "seen" => Some((name, format!("IF(MONTH({name}) = 0, NULL, {name})"))),
        "stamp" => Some((name, format!("CONVERT_TZ({name}, '+00:00', '{time_zone}')"))),
        "phone" if cell.has(Feature::Mask) => {
            let tail = settings.mask_tail;
            Some((name, format!("CONCAT(RPAD(LEFT({name}, 3), LENGTH({name}) - {tail}, '*'), RIGHT({name}, {tail}))")))
        }
        _ => Some((name, name.to_owned())),
    };
    let computed = settings.computes.then(|| ("twice", "a + a".to_owned()));
    let (names, values): (Vec<_>, Vec<_>) = table.columns.iter().filter_map(shaped).chain(computed).unzip();
    let flag = table.column("flag").filter(|_| cell.has(Feature::Filter));
    let filter = flag.map_or_else(String::new, |flag| format!("WHERE {flag} <> {}", settings.rejected_flag));
    let rows = source.sql(&format!("SELECT {} FROM {table} {filter}", values.join(", "))).unwrap();
    rows.into_iter().map(|values| names.iter().map(ToString::to_string).zip(values).collect()).collect()
}

/// All rows of a Doris table, or `None` if it does not exist.
pub(super) fn read(doris: &DorisSim, name: &str) -> Option<Vec<Row>> {
    let schema = doris.schema(DORIS_DATABASE, name)?;
    let named = |values: Vec<Option<String>>| {
        let texts = values.into_iter().map(|value| value.unwrap_or_else(|| "NULL".to_owned()));
        schema.visible().map(|column| column.name.clone()).zip(texts).collect()
    };
    Some(doris.rows(DORIS_DATABASE, name).into_iter().map(named).collect())
}

/// The first few differences, or `None` if the target is correct.
pub(super) fn difference(doris: &DorisSim, cell: &Cell, target: &Target<'_>, expected: &[Row]) -> Option<String> {
    let Some(mut rows) = read(doris, &target.name) else {
        return (!target.table.is_gone).then(|| format!("{target} does not exist"));
    };
    let mut wrong = Vec::new();
    if let Some(shard) = &target.shard {
        let shards = BTreeSet::from_iter(cell.targets().into_iter().filter_map(|target| target.shard));
        let stranger = rows.iter().find(|row| !row.get("_ms_shard").is_some_and(|shard| shards.contains(shard)));
        wrong.extend(stranger.map(|row| format!("a row has the unknown shard {:?}", row.get("_ms_shard"))));
        rows.retain(|row| row.get("_ms_shard") == Some(shard));
    }
    if cell.settings.has_load_time && cell.combination.event.name != "toggle_load_time" {
        let untimed = rows.iter().find(|row| row.get("_ms_loaded_at").is_none_or(|time| time == "NULL"));
        wrong.extend(untimed.map(|row| format!("uid {} has no load time", number(row, "uid"))));
    }
    rows.retain(|row| row.get("_ms_deleted_at").is_none_or(|time| time == "NULL"));
    if cell.is_append() {
        rows = replay(rows, &mut wrong);
    }
    if cell.has(Feature::BadValue) {
        wrong.extend(unrecorded(doris, cell, &rows));
    }
    compare(expected, rows, &target.table.leeway, &mut wrong);
    let first = wrong.iter().take(3).cloned().collect::<Vec<_>>().join("; ");
    (!wrong.is_empty()).then(|| format!("{target} has {} difference(s) from {}: {first}", wrong.len(), target.table))
}

pub(super) fn has_bad_date(row: &Row) -> bool {
    number(row, "uid") % 100 == 7 && row.get("seen").is_some_and(|seen| seen == "NULL")
}

/// The first row whose date was replaced with NULL without a record in `ms_errors`.
fn unrecorded(doris: &DorisSim, cell: &Cell, rows: &[Row]) -> Option<String> {
    let mut records = read(doris, "ms_errors").unwrap_or_default();
    records.retain(|it| {
        it["target_table"].starts_with(&cell.prefix) && it["column_name"] == "seen" && it["reason"] == "invalid_date"
    });
    let has_key = |record: &Row, uid: u64| {
        cell.settings.kind.lacks_key()
            || record["row_key"].split(|c: char| !c.is_ascii_digit()).any(|part| part.parse() == Ok(uid))
    };
    let mut replaced = rows.iter().filter(|row| has_bad_date(row)).map(|row| number(row, "uid"));
    let uid = replaced.find(|uid| !records.iter().any(|record| has_key(record, *uid)))?;
    Some(format!("the bad value of uid {uid} has no record"))
}

/// Replays a history and returns the resulting rows. A row may be in several snapshots, but no change may be repeated.
fn replay(mut history: Vec<Row>, wrong: &mut Vec<String>) -> Vec<Row> {
    history.sort_by_key(|row| number(row, "_ms_seq"));
    let (mut state, mut seen) = (BTreeMap::new(), BTreeSet::new());
    for row in history {
        let (uid, step, op) =
            (number(&row, "uid"), number(&row, "step"), row.get("_ms_op").cloned().unwrap_or_default());
        if op == "t" {
            state.clear();
            continue;
        }
        // A correction has no GTID, and can repeat the step of the row that it replaces.
        let is_correction = op == "u" && row.get("_ms_gtid").is_some_and(|gtid| gtid == "NULL");
        if op != "r" && !is_correction && !seen.insert((uid, step, op.clone())) {
            wrong.push(format!("change {op:?} of uid {uid} is repeated"));
        }
        if op == "d" {
            state.remove(&uid)
        } else {
            state.insert(uid, row)
        };
    }
    state.into_values().collect()
}

fn compare(expected: &[Row], rows: Vec<Row>, leeway: &Leeway, wrong: &mut Vec<String>) {
    let mut by_uid: BTreeMap<u64, Vec<Row>> = BTreeMap::new();
    for row in rows {
        by_uid.entry(number(&row, "uid")).or_default().push(row);
    }
    for row in expected {
        let uid = number(row, "uid");
        let mut found = by_uid.remove(&uid).unwrap_or_default();
        // A row that the source now has under another key counts as deleted.
        if found.len() > 1 {
            found.retain(|kept| kept.get("id") == row.get("id") || !is_covered(kept, leeway.extra));
        }
        match found.as_slice() {
            [] if is_covered(row, leeway.missing) => {}
            [] => wrong.push(format!("uid {uid} is missing")),
            [found] => {
                let unequal = row.iter().find(|(name, value)| found.get(*name) != Some(value));
                wrong.extend(
                    unequal.map(|(name, value)| format!("uid {uid}: {name} is {:?}, not {value:?}", found.get(name))),
                );
            }
            found => wrong.push(format!("uid {uid} is there {} times", found.len())),
        }
    }
    let extra = by_uid.values().flatten().filter(|row| !is_covered(row, leeway.extra));
    wrong.extend(extra.map(|row| format!("uid {} is only in the target", number(row, "uid"))));
}
