//! Generates a valid binlog, and requires the parser to return its values. Only this file uses the parser: the
//! submodules, which encode the values and compute their text, share no code with it.

mod binlog;
mod column;
mod encode;
mod json;

use millstream_binlog::reader::{Field, Image};
use millstream_binlog::{BinlogReader, ColumnPicker, ColumnValue, Item, Outcome, Position, Row, RowLayout};

use super::choices::Choices;
use binlog::{Binlog, Metadata, name};

/// Input: any bytes. They choose the server, its settings, the columns and the values.
pub(crate) fn run(data: &[u8]) {
    let c = &mut Choices(data);
    let (wants_catalog, picked) = (c.below(4) < 3, c.byte());
    let log = Binlog::new(c);
    // MariaDB's old time formats cannot be read without it.
    let has_catalog = wants_catalog || log.is_mariadb && log.columns.iter().any(|it| matches!(it.code, 7 | 11 | 12));
    let (mut reader, mut expected, mut outcomes) =
        (BinlogReader::new(Position::new("", 4)), log.images.iter(), Vec::new());
    for event in &log.events {
        let mut items = reader.read(event).unwrap();
        while let Some(item) = items.next().unwrap() {
            match item {
                Item::Table(table) if has_catalog && table.needs_catalog() => {
                    assert!(log.is_mariadb || log.metadata != Metadata::Full);
                    let rows = log.columns.iter().enumerate().map(|(at, column)| column.catalog_row(&name(at)));
                    table.set_catalog(&Vec::from_iter(rows)).unwrap();
                }
                Item::Rows(rows) => {
                    let mut changes = rows.changes().unwrap();
                    while let Some(change) = changes.next().unwrap() {
                        for (image, is_after) in [(change.before, false), (change.after, true)] {
                            let Some(image) = image else { continue };
                            let expected = expected.next().unwrap();
                            assert_eq!((is_after, image.row().as_bytes()), (expected.is_after, &*expected.bytes));
                            check_image(&log, has_catalog, image, &expected.values);
                            check_fast_paths(image.row(), picked);
                        }
                    }
                }
                Item::End { outcome, .. } => outcomes.push(outcome),
                _ => {}
            }
        }
    }
    assert_eq!((expected.len(), outcomes), (0, vec![Outcome::Commit]));
}

fn check_image(log: &Binlog, has_catalog: bool, image: Image<'_>, values: &[(usize, Option<String>)]) {
    assert_eq!(image.fields().count(), values.len());
    for (field, (at, expected)) in image.fields().zip(values) {
        let name = (has_catalog || log.metadata == Metadata::Full).then(|| name(*at));
        assert_eq!((field.ordinal(), field.name()), (*at, name.as_deref()));
        // Without the catalog, a value may be unknown, but never wrong.
        if has_catalog || !field.text().is_err_and(|error| error.missing().is_some()) {
            check_value(&log.columns[*at].ty, field, expected.as_deref());
        }
    }
}

fn check_value(ty: &str, field: Field<'_>, expected: Option<&str>) {
    let (value, text) = (field.value().unwrap(), field.text().unwrap());
    let (Some(text), Some(expected)) = (&text, expected) else { return assert_eq!(text.as_deref(), expected) };
    match ty {
        "float" => assert_eq!(format!("{:e}", text.parse::<f32>().unwrap()), expected),
        "double" => assert_eq!(format!("{:e}", text.parse::<f64>().unwrap()), expected),
        _ => assert_eq!(text, expected, "{ty}"),
    }
    // `Display` knows no labels, and pads differently.
    match ty {
        "enum" | "set" => {}
        "binary" | "time" | "datetime" | "timestamp" => {
            assert_eq!(value.to_string().trim_end_matches(['0', '.']), text.trim_end_matches(['0', '.']));
        }
        _ => assert_eq!(value.to_string(), *text),
    }
    if let ColumnValue::Json(document) = value {
        let mut nested = Vec::new();
        document.write_nested_to(&mut nested).unwrap();
        assert_eq!(String::from_utf8(nested).unwrap(), expected.replace('\\', "\\\\").replace('"', "\\\""));
    }
}

/// Compares the code that skips values by their length with the code that decodes them.
fn check_fast_paths(row: Row<'_, '_>, picked: u8) {
    let (schema, image, values) = (row.schema(), row.as_bytes(), Vec::from_iter(row.values()));
    row.values().enumerate().for_each(|(at, folded)| assert_eq!(folded, values[at]));
    if !row.is_full() {
        return;
    }
    if let Some(layout) = RowLayout::new(schema) {
        assert_eq!(layout.split(&image.repeat(2)), Some((image, image)));
        assert_eq!(layout.split(&image[..image.len() - 1]), None);
    }
    let (ordinals, expected): (Vec<_>, Vec<_>) =
        values.into_iter().filter(|(at, _)| picked >> (at % 8) & 1 == 1).unzip();
    if let Some(picker) = ColumnPicker::new(schema, &ordinals) {
        let found = picker
            .find(image)
            .map(|(at, rest)| rest.map_or(ColumnValue::Null, |rest| schema.columns[at].read(rest).unwrap().0));
        assert_eq!(Vec::from_iter(found), expected);
    }
}
