//! Formats differences for the report, and for the repair log that is written before each repair.

use millstream_doris_sink::internal::verify::Layout;
use serde_json::{Value, json};

use crate::checkpoint::era_of;
use crate::verify::proof::Difference;
use crate::verify::report::{Finding, Kind, Point, Values, count};
use crate::verify::subject::Subject;

/// The maximum number of characters of a value in a report.
const SHOWN: usize = 100;

fn shortened(text: String) -> String {
    if text.chars().nth(SHOWN).is_some() { text.chars().take(SHOWN).chain(['…']).collect() } else { text }
}

pub(super) fn finding(
    layout: &Layout,
    Difference { key, source, stored }: &Difference,
    at: &Point,
    era: u32,
) -> Finding {
    let mut values = Vec::new();
    let kind = match (source, stored.as_slice()) {
        (_, []) => Kind::Missing,
        (None, _) => Kind::Extra,
        (Some(source), [row]) => {
            let both = layout.show_row(source).into_iter().zip(layout.show_row(&row.value));
            values.extend(both.filter(|(a, b)| a != b).map(|((column, source), (_, doris))| Values {
                column,
                source: source.map(shortened),
                doris: doris.map(shortened),
            }));
            Kind::Changed
        }
        _ => Kind::Doubled,
    };
    let sequence = stored.iter().filter_map(|row| row.seq).max();
    Finding {
        bytes: key.0.clone(),
        condition: shortened(layout.typed_key(key)),
        key: layout.show_key(key),
        kind,
        rows_expected: source.is_some().into(),
        rows_found: count(stored.len()),
        values,
        sequence,
        foreign: sequence.is_some_and(|seq| era_of(seq) > era),
        position: at.position.clone(),
        repaired: false,
    }
}

/// Formats a repair log entry: the key's rows in Doris, and the row that replaces them.
pub(super) fn repair_line(layout: &Layout, subject: &Subject, difference: &Difference, at: &Point) -> String {
    let old: Vec<Value> = difference.stored.iter().map(|row| Value::from_iter(layout.show_row(&row.value))).collect();
    let line = json!({
        "time": at.utc(),
        "position": at.position,
        "target": subject.name,
        "shard": subject.values.shard.as_deref(),
        "key": Value::from_iter(layout.show_key(&difference.key)),
        "old": old,
        "old_sequence": difference.stored.iter().map(|row| row.seq).collect::<Vec<_>>(),
        "new": difference.source.as_ref().map(|row| Value::from_iter(layout.show_row(row))),
    });
    format!("{line}\n")
}
