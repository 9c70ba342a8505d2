//! Recognizes rows that differ only in how the source printed their JSON.
//!
//! MySQL 5.7 prints the number 1.0 as `1`, and later versions as `1.0`. After an upgrade, Doris has rows from both.

use millstream_binlog::ColumnType;
use millstream_doris_sink::mirror::without_zero_fractions;
use millstream_doris_sink::verify::Field;

use super::rows::Rows;
use super::shaped::ShapedRows;
use crate::verify::proof::Difference;

pub(super) fn is_only_printed_differently(rows: &Rows, Difference { source, stored, .. }: &Difference) -> bool {
    let Some(source) = source else { return false };
    let [stored] = stored.as_slice() else { return false };
    let schema = rows.shaped.as_ref().map_or(&*rows.table.schema, ShapedRows::compared);
    let is_json =
        |name: &str| schema.columns.iter().any(|c| c.ty == ColumnType::Json && c.name.eq_ignore_ascii_case(name));
    let mut fields = source.fields().zip(stored.value.fields()).zip(rows.layout.show_row(source));
    *source != stored.value
        && source.fields().count() == stored.value.fields().count()
        && fields.all(|(pair, (name, _))| match pair {
            (Field::Text(a), Field::Text(b)) if is_json(&name) => {
                without_zero_fractions(a) == without_zero_fractions(b)
            }
            (a, b) => a == b,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_numbers_lose_their_fraction() {
        let got = without_zero_fractions(br#"{"1.0": [1.0, -20.0, 1.05, "\"1.0", "\\", 3.0]}"#);
        assert_eq!(got, br#"{"1.0": [1, -20, 1.05, "\"1.0", "\\", 3]}"#);
    }
}
