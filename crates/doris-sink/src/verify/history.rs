//! Computes the checksums of a history's loads from its rows in Doris.

use super::dialect::printed;
use super::line_hash::{LoadSums, line_hash};
use super::session::{Session, number, unreadable};
use crate::client::is_shard;
use crate::encode::{float_text, push_float};
use crate::error::SinkError;
use crate::table::{APPEND_SEQ, TargetTable, quote_name};
use crate::types::DorisType;

/// A summary of an append target's rows in a range of sequence numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadedRows {
    /// The row count and checksum.
    pub sums: LoadSums,
    /// The lowest and highest sequence number found.
    pub seq: (i64, i64),
    /// Whether the checksum rests on a guess. Doris 4 prints the two greatest DOUBLE values of each sign alike.
    pub is_guessed: bool,
}

impl LoadedRows {
    /// Adds a row, given as its sequence number and the results of [`field`]. `line` is scratch space.
    fn add(&mut self, row: &[Option<&[u8]>], columns: &[(String, DorisType)], line: &mut Vec<u8>) -> Option<()> {
        let (seq, fields) = row.split_first()?;
        let seq = number(*seq)?;

        line.clear();
        for (field, (_, ty)) in fields.iter().zip(columns) {
            match ((*field)?, ty) {
                (text @ br"\N", _) => line.extend_from_slice(text),
                (text, DorisType::Float) => {
                    let value = str::from_utf8(text).ok()?.parse().unwrap_or(f32::NAN);
                    let mut buffer = zmij::Buffer::new();
                    push_float(line, if value.is_finite() { float_text(&mut buffer, value) } else { "NaN" });
                }
                (text, DorisType::Double) => {
                    let value = self.read_double(str::from_utf8(text).ok()?).unwrap_or(f64::NAN);
                    push_float(line, zmij::Buffer::new().format(value));
                }
                (text, _) => line.extend_from_slice(text),
            }
            line.push(1);
        }
        line.pop();

        self.seq = if self.sums.rows == 0 { (seq, seq) } else { (self.seq.0.min(seq), self.seq.1.max(seq)) };
        self.sums = self.sums.plus(LoadSums { rows: 1, hashes: line_hash(line).into() });
        Some(())
    }

    /// Reads a rounded number and its rounding error.
    fn read_double(&mut self, text: &str) -> Option<f64> {
        let (rounded, error) = text.split_once('~').unwrap_or((text, "0"));
        let rounded: f64 = rounded.parse().ok()?;
        if rounded.is_infinite() {
            self.is_guessed = true;
            return Some(f64::MAX.copysign(rounded));
        }

        // The sum would lose the sign of a zero.
        let error: f64 = error.parse().ok()?;
        Some(if error == 0.0 { rounded } else { rounded + error })
    }
}

/// The expression for a column's text. It is cast to the type that was sent, because the column may be wider.
fn field((name, ty): &(String, DorisType)) -> String {
    let name = quote_name(name);
    let is_text = matches!(ty, DorisType::Char(_) | DorisType::VarChar(_) | DorisType::String);
    let value = if is_text { name } else { format!("CAST({name} AS {ty})") };

    let text = printed(&value, *ty);
    if *ty == DorisType::Double {
        // A number that is out of range after rounding may have no rounding error.
        return format!(r"IFNULL({text},IFNULL(CAST({value} AS STRING),'\\N'))");
    }
    format!(r"IFNULL({text},'\\N')")
}

impl Session {
    /// Summarizes the rows of an append target in an inclusive range of sequence numbers. `columns` are hashed as a CSV
    /// line. Doris cannot print floating-point numbers as they were sent, so it returns rows that have some.
    ///
    /// With `shard`, only that shard of a merged table is read. Truncate markers and the deletes of dropped partitions are
    /// skipped, because no load has written them.
    pub async fn loaded(
        &mut self,
        (target, shard): (&TargetTable, Option<&str>),
        columns: &[(String, DorisType)],
        (first, last): (i64, i64),
    ) -> Result<LoadedRows, SinkError> {
        let shard = shard.map_or_else(String::new, |shard| format!(" AND {}", is_shard(shard)));
        let database = quote_name(&target.database);
        let table = quote_name(&target.table);
        let seq = quote_name(APPEND_SEQ);
        let rows = format!(
            "{database}.{table} WHERE {seq} >= {first} AND {seq} <= {last}{shard} \
             AND (`_ms_op` IS NULL OR `_ms_op` <> 't' AND (`_ms_op` <> 'd' OR `_ms_file` IS NOT NULL))"
        );
        let fields = columns.iter().map(field).collect::<Vec<_>>().join(", ");

        if columns.iter().any(|(_, ty)| matches!(ty, DorisType::Float | DorisType::Double)) {
            let mut loaded = LoadedRows::default();
            let mut line = Vec::new();
            let sql = format!("SELECT {seq}, {fields} FROM {rows}");
            self.select(&sql, |row| loaded.add(row, columns, &mut line)).await?;
            return Ok(loaded);
        }

        let hash =
            if columns.is_empty() { "0".to_owned() } else { format!("murmur_hash3_32(CONCAT_WS('\x01', {fields}))") };
        let sql = format!("SELECT COUNT(*), SUM(CAST({hash} AS LARGEINT)), MIN({seq}), MAX({seq}) FROM {rows}");
        let read = |row: &[Option<&[u8]>]| {
            let [rows, hashes, least, greatest] = *row else { return None };
            let sums = LoadSums { rows: number(rows)?, hashes: number(hashes)? };
            Some(LoadedRows { sums, seq: (number(least)?, number(greatest)?), is_guessed: false })
        };
        self.select(&sql, read).await?.pop().ok_or_else(unreadable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_get_the_text_that_was_sent() {
        for (ty, printed, sent, is_guessed) in [
            (DorisType::Double, "0.3~5.551115123125783e-17", "0.30000000000000004", false),
            (DorisType::Double, "-0~0", "-0.0", false),
            (DorisType::Double, "1e+16~0", "1e16", false),
            (DorisType::Double, "-1.797693134862316e+308~Infinity", "-1.7976931348623157e308", true),
            (DorisType::Double, "1.797693134862316e+308", "1.7976931348623157e308", true),
            (DorisType::Double, r"\N", r"\N", false),
            (DorisType::Float, "718.7100219726562", "718.71", false),
        ] {
            let mut loaded = LoadedRows::default();
            let mut line = Vec::new();
            loaded.add(&[Some(b"7"), Some(printed.as_bytes())], &[(String::new(), ty)], &mut line).unwrap();
            assert_eq!((str::from_utf8(&line).unwrap(), loaded.is_guessed, loaded.seq), (sent, is_guessed, (7, 7)));
        }
    }
}
