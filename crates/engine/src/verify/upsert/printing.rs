//! Recognizes rows that differ only in how a server printed their numbers.
//!
//! MySQL 5.7 prints the JSON number 1.0 as `1`, and later versions as `1.0`. After an upgrade, Doris has rows from both.
//! During an upgrade of Doris, its BEs print floating-point numbers with different digits.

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
    let type_of = |name: &str| Some(&schema.columns.iter().find(|c| c.name.eq_ignore_ascii_case(name))?.ty);
    if *source == stored.value || source.fields().count() != stored.value.fields().count() {
        return false;
    }

    // These texts have each floating-point number in one form.
    let shown = rows.layout.show_row(source).into_iter().zip(rows.layout.show_row(&stored.value));
    let mut fields = source.fields().zip(stored.value.fields()).zip(shown);
    fields.all(|(pair, ((name, here), (_, there)))| match (pair, type_of(&name)) {
        ((Field::Text(a), Field::Text(b)), Some(ColumnType::Json)) => {
            without_zero_fractions(a) == without_zero_fractions(b)
        }
        ((Field::Text(_), Field::Text(_)), Some(ColumnType::Float | ColumnType::Double)) => here == there,
        ((a, b), _) => a == b,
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
