//! Builds the condition of a lookup for one column. It matches every row that has one of the wanted values.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::compared::{ComparedColumn, digest};
use crate::table::quote_name;
use crate::types::DorisType;
use crate::verify::KeyPart;

/// A longer text is looked up by its MD5.
const MAX_LITERAL_BYTES: usize = 100;
/// The most ranges for a floating-point column. Doris is slow to plan many ORed terms.
const MAX_RANGES: usize = 8;
/// Added to each side of a range, so that no bound is zero or subnormal.
const LEAST_MARGIN: f64 = 1e-30;

/// The kinds of condition. Doris can skip the most data with the first, and none with the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Date,
    Number,
    Float,
    Text,
    /// Doris must compute a function of each value.
    Computed,
}

/// The condition for one column.
#[derive(Debug)]
pub(super) struct Condition {
    pub(super) class: Class,
    pub(super) sql: String,
    /// The column names and literals in it, which Doris limits.
    pub(super) leaves: usize,
    follows_inserts: bool,
    values: usize,
    longest_value: usize,
}

impl Condition {
    /// Sorts the conditions that are likely to exclude the most rows first. Few rows share a long value.
    pub(super) const fn rank(&self) -> (Class, Reverse<(bool, usize, usize)>) {
        (self.class, Reverse((self.follows_inserts, self.values, self.longest_value)))
    }
}

/// The values that the wanted rows have in one column.
#[derive(Debug, Default)]
pub(super) struct Values {
    literals: BTreeSet<String>,
    /// The MD5 of each JSON document, and of each text that is long or is not printable ASCII.
    digests: BTreeSet<String>,
    floats: Vec<f64>,
    has_null: bool,
    /// Whether a value has no literal, so that the column gets no condition.
    has_unreadable: bool,
    /// The latest date or number.
    last: Option<Vec<u8>>,
    /// Whether a date or number was lower than its predecessor. The source deletes rows in the order of their inserts,
    /// unless it uses an index.
    has_descended: bool,
}

impl Values {
    pub(super) fn add(&mut self, column: &ComparedColumn, text: Option<&[u8]>) {
        let Some(text) = text else {
            self.has_null = true;
            return;
        };

        match class_of(column) {
            Class::Date => {
                self.has_descended |= self.last.replace(text.to_vec()).is_some_and(|last| *last > *text);
                self.add_text(text, KeyPart::Text);
            }
            Class::Number => {
                self.has_descended |= self.last.replace(text.to_vec()).is_some_and(|last| number(&last) > number(text));
                self.add_text(text, KeyPart::Number);
            }
            Class::Float => match number(text) {
                Some(float) => self.floats.push(float),
                None => self.has_unreadable = true,
            },
            Class::Text => self.add_text(text, KeyPart::Text),
            Class::Computed if column.is_json => {
                let plain = String::from_utf8_lossy(text).replace(".0", "");
                self.digests.insert(format!("'{}'", digest(plain.as_bytes())));
            }
            Class::Computed => {
                let is_true = matches!(text, b"1" | b"true");
                self.has_unreadable |= !is_true && !matches!(text, b"0" | b"false");
                self.literals.insert(u8::from(is_true).to_string());
            }
        }
    }

    fn add_text(&mut self, text: &[u8], part: fn(String) -> KeyPart) {
        let is_plain =
            text.len() <= MAX_LITERAL_BYTES && text.iter().all(|byte| matches!(byte, b' '..=b'~') && *byte != b'\\');
        if is_plain {
            self.literals.extend(part(String::from_utf8_lossy(text).into_owned()).literal());
        } else {
            self.digests.insert(format!("'{}'", digest(text)));
        }
    }

    pub(super) fn condition(&self, column: &ComparedColumn) -> Option<Condition> {
        if self.has_unreadable {
            return None;
        }
        let name = quote_name(&column.name);
        let list = |values: &BTreeSet<String>| Vec::from_iter(values.iter().map(String::as_str)).join(",");

        let mut terms = ranges(&name, column.doris_type, &self.floats);
        let ranges = terms.len();
        if !self.literals.is_empty() {
            let is_boolean = column.doris_type == DorisType::Boolean;
            let value = if is_boolean { &format!("CAST({name} AS INT)") } else { &name };
            terms.push(format!("{value} IN ({})", list(&self.literals)));
        }
        if !self.digests.is_empty() {
            // Versions of MySQL disagree on whether they print `1.0` or `1`.
            let value = if column.is_json { &format!("REPLACE({name},'.0','')") } else { &name };
            terms.push(format!("MD5({value}) IN ({})", list(&self.digests)));
        }
        if self.has_null {
            terms.push(format!("{name} IS NULL"));
        }

        let values = self.literals.len().saturating_add(self.digests.len());
        Some(Condition {
            class: if self.digests.is_empty() { class_of(column) } else { Class::Computed },
            sql: format!("({})", terms.join(" OR ")),
            // No term has more than four leaves besides its list.
            leaves: values.saturating_add(terms.len().saturating_mul(4)),
            follows_inserts: self.last.is_some() && !self.has_descended && values > 1,
            values: values.saturating_add(ranges),
            longest_value: self.literals.iter().chain(&self.digests).map(String::len).max().unwrap_or(0),
        })
    }
}

const fn class_of(column: &ComparedColumn) -> Class {
    match column.doris_type {
        _ if column.is_json => Class::Computed,
        DorisType::Boolean => Class::Computed,
        DorisType::Date | DorisType::DateTime { .. } => Class::Date,
        DorisType::Float | DorisType::Double => Class::Float,
        DorisType::Char(_) | DorisType::VarChar(_) | DorisType::String => Class::Text,
        _ => Class::Number,
    }
}

fn number(text: &[u8]) -> Option<f64> {
    str::from_utf8(text).ok()?.parse().ok().filter(|number: &f64| number.is_finite())
}

/// A few terms whose ranges include all `floats`. They have a margin, so that no rounding of a bound excludes a value.
fn ranges(name: &str, doris_type: DorisType, floats: &[f64]) -> Vec<String> {
    let (share, greatest): (f64, f64) = if doris_type == DorisType::Float { (1e-6, 1e38) } else { (1e-12, 1e308) };
    let margin = |value: f64| value.abs() * share + LEAST_MARGIN;

    let mut floats = floats.to_vec();
    floats.sort_unstable_by(f64::total_cmp);

    // Only the widest gaps separate ranges.
    let mut gaps = Vec::from_iter(floats.iter().zip(floats.iter().skip(1)).map(|(low, high)| high - low));
    gaps.sort_unstable_by(|a, b| b.total_cmp(a));
    let bridged = gaps.get(MAX_RANGES - 1).copied().unwrap_or(0.0);

    let mut terms = Vec::new();
    for range in floats.chunk_by(|low, high| high - low <= bridged) {
        let (Some(&first), Some(&last)) = (range.first(), range.last()) else { continue };
        let low = (first - margin(first)).min(greatest);
        let high = (last + margin(last)).max(-greatest);

        // A bound near the limits of the type could overflow, so it is omitted.
        terms.push(match (low >= -greatest, high <= greatest) {
            (true, true) => format!("{name} >= '{low:e}' AND {name} <= '{high:e}'"),
            (true, false) => format!("{name} >= '{low:e}'"),
            (false, true) => format!("{name} <= '{high:e}'"),
            (false, false) => format!("{name} IS NOT NULL"),
        });
    }
    terms
}
