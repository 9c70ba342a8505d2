//! Builds conditions that find rows by the values of any columns.

use millstream_binlog::{ColumnType, ColumnValue};

use super::Layout;
use crate::table::quote_name;
use crate::verify::KeyPart;

impl Layout {
    /// A condition for the rows that have one of `rows` in the source columns with these ordinals. Text matches with any
    /// trailing spaces, and a few other rows may match too.
    ///
    /// Returns `None` if Doris does not have one of the columns, or cannot store one of the values.
    pub fn has_values(&mut self, ordinals: &[usize], rows: &[Vec<ColumnValue<'_>>]) -> Option<String> {
        let find = |ordinal: &usize| self.columns.iter().find(|column| column.ordinal == *ordinal);
        let columns: Vec<_> = ordinals.iter().map(find).collect::<Option<_>>()?;
        let (mut alternatives, mut listed) = (Vec::new(), Vec::new());
        for row in rows {
            let mut terms = Vec::new();
            for (column, value) in columns.iter().zip(row) {
                column.printer.print(*value, &self.dialect, &mut self.scratch)?;
                let (name, text) = (quote_name(&column.name), String::from_utf8(self.scratch.clone()).ok()?);
                if matches!(column.printer.source, ColumnType::Char { .. } | ColumnType::VarChar { .. }) {
                    let text = text.trim_end_matches(' ');
                    // "!" is the character after the space.
                    let [from, to] = [text.to_owned(), format!("{text}!")].map(|text| KeyPart::Text(text).literal());
                    terms.push(format!("{name} >= {} AND {name} < {}", from?, to?));
                    continue;
                }
                let literal = if column.is_number() { KeyPart::Number(text) } else { KeyPart::Text(text) }.literal()?;
                terms.push(format!("{name} = {literal}"));
                listed.push(literal);
            }
            alternatives.push(format!("({})", terms.join(" AND ")));
        }
        Some(match columns.as_slice() {
            [column] if !listed.is_empty() => format!("{} IN ({})", quote_name(&column.name), listed.join(", ")),
            _ => alternatives.join(" OR "),
        })
    }
}
