//! Generates a valid binlog, and requires the parser to return its values. Only this file and `low_level` use the
//! parser: the other submodules, which encode the values and compute their text, share no code with it.

mod column;
mod encode;
mod json;
mod json_diff;
mod low_level;
mod other_events;
mod rows;
mod server;
mod statement;
mod table;

use millstream_binlog::event::{EventBody, Query, TableMap};
use millstream_binlog::reader::{Field, Image, Missing};
use millstream_binlog::sql::TableChange;
use millstream_binlog::{BinlogReader, ColumnValue, Item, Outcome, Position, TableSchema};

use super::choices::Choices;
use super::event_of;
use rows::Expected;
use server::{Metadata, Server};
use statement::Statement;
use table::Table;

/// A statement and a transaction, and what the reader can know about them.
struct Binlog {
    server: Server,
    table: Table,
    statement: Statement,
    images: Vec<rows::Image>,
    events: Vec<Vec<u8>>,
    other_event: (Vec<u8>, String),
    has_catalog: bool,
}

impl Binlog {
    fn new(c: &mut Choices<'_>) -> Self {
        let wants_catalog = !c.once_in(4);
        let server = Server::new(c);
        if c.once_in(2) {
            c.extend();
        }
        let table = Table::new(c, &server);

        let mut images = Vec::new();
        let begin = event_of(2, &[&[0; 14][..], b"BEGIN"].concat());
        let mut transaction = vec![begin, table.table_map(c, &server), table.neighbor_map(c, &server)];
        let has_two = c.once_in(4);
        transaction.extend(has_two.then(|| rows::event(c, &server, &table, false, &mut images)));
        transaction.push(rows::event(c, &server, &table, true, &mut images));
        transaction.push(event_of(16, &[0; 8]));
        let transaction = server.transaction(c, transaction);

        let statement = Statement::new(c, &table.database, server.is_mariadb());
        let events = [vec![server.format_description(), statement.event.clone()], transaction].concat();
        let other_event = other_events::any(c);
        // MariaDB's old time formats cannot be read without it.
        let has_old_times = server.is_mariadb() && table.columns.iter().any(|it| matches!(it.code, 7 | 11 | 12));
        Self { server, table, statement, images, events, other_event, has_catalog: wants_catalog || has_old_times }
    }

    fn has_names(&self) -> bool {
        self.has_catalog || self.server.metadata == Metadata::Full
    }
}

/// Input: any bytes. They choose the server, its settings, the format of its row events, the columns and the values.
pub(crate) fn run(data: &[u8]) {
    let c = &mut Choices::new(data);
    let picked = c.byte();
    let log = Binlog::new(c);

    let mut reader = BinlogReader::new(Position::new("", 4));
    let mut expected = log.images.iter();
    let mut outcomes = Vec::new();
    for event in &log.events {
        let mut items = reader.read(event).unwrap();
        while let Some(entry) = items.next_entry().unwrap() {
            match (entry.item, entry.event.map(|event| event.body)) {
                (Item::Statement(query), _) => check_statement(&query, &log.statement),
                (Item::Table(table), Some(EventBody::TableMap(map))) if map.table_id == log.table.id => {
                    if log.has_catalog && table.needs_catalog() {
                        assert!(log.server.is_mariadb() || log.server.metadata != Metadata::Full);
                        table.set_catalog(&log.table.catalog()).unwrap();
                    }
                    check_table(&log, table.schema().unwrap(), &map);
                    low_level::check(&log, table.schema().unwrap());
                }
                (Item::Rows(rows), _) => {
                    let mut changes = rows.changes().unwrap();
                    while let Some(change) = changes.next().unwrap() {
                        for (image, is_after) in [(change.before, false), (change.after, true)] {
                            let Some(image) = image else { continue };
                            let expected = expected.next().unwrap();
                            assert_eq!(is_after, expected.is_after);
                            check_image(&log, image, expected);
                            low_level::check_fast_paths(image.row(), picked);
                        }
                    }
                }
                (Item::End { outcome, .. }, _) => outcomes.push(outcome),
                _ => {}
            }
        }
    }
    assert_eq!((expected.len(), outcomes), (0, vec![Outcome::Commit; 2]));
}

fn check_statement(query: &Query<'_>, expected: &Statement) {
    assert_eq!((query.thread_id, query.exec_time, query.error_code), (expected.thread_id, 1, 0));
    assert!(query.status.iter().all(|variable| variable.is_ok()));
    assert_eq!((query.status.ddl_xid(), query.status.time_zone()), (Some(expected.xid), Some(&*expected.time_zone)));
    assert_eq!(query.text(), expected.text);

    let changes = query.table_changes().unwrap();
    let tables = Vec::from_iter(changes.iter().flat_map(TableChange::tables).map(ToString::to_string));
    assert_eq!(tables.join(" "), expected.tables);
}

fn check_table(log: &Binlog, schema: &TableSchema, map: &TableMap<'_>) {
    let Binlog { table, server, .. } = log;
    assert_eq!((&schema.database, &schema.table), (&table.database, &table.name));
    let has_key = if server.metadata == Metadata::Full { !table.has_key_prefix } else { log.has_catalog };
    assert_eq!(schema.key, if has_key { &table.key[..] } else { &[] });

    let hints = map.hints().unwrap();
    let has_hints = server.metadata != Metadata::NoLog;
    for (at, column) in table.columns.iter().enumerate() {
        assert_eq!(schema.columns[at].nullable, column.is_nullable);
        assert_eq!(hints[at].visible, (server.metadata == Metadata::Full).then(|| table.is_visible(at)));
        assert_eq!(hints[at].geometry_type, (has_hints && column.code == 255).then_some(1));
        assert_eq!(hints[at].dimensions, (has_hints && column.code == 242).then_some(at as u64));
    }
}

fn check_image(log: &Binlog, image: Image<'_>, expected: &rows::Image) {
    assert!(expected.bytes.as_ref().is_none_or(|bytes| bytes == image.row().as_bytes()));
    // A hash column is recognized by its name.
    let values = expected.values.iter().filter(|(at, _)| *at < log.table.declared || !log.has_names());
    assert_eq!(image.fields().count(), values.clone().count());

    for (field, (at, expected)) in image.fields().zip(values) {
        let name = log.has_names().then(|| log.table.column_name(*at));
        assert_eq!((field.ordinal(), field.name()), (*at, name.as_deref()));

        let column::Column { ty, extra: (_, is_generated), .. } = &log.table.columns[*at];
        assert!(field.is_generated().is_none_or(|told| told == *is_generated));
        assert!(field.is_generated().is_some() || !log.has_catalog || log.server.metadata == Metadata::Full);
        match (expected, field.text().err().and_then(|error| error.missing())) {
            (Expected::Diffs(diffs), missing) => {
                assert_eq!(missing, Some(Missing::Document));
                assert_eq!(image.row().value(*at).unwrap().to_string(), *diffs);
            }
            // Without the catalog, a value may be unknown, but never wrong.
            (Expected::Text(_), Some(missing)) => {
                assert!(!log.has_catalog && missing != Missing::Document);
                let is_logged = match missing {
                    Missing::Label => log.server.metadata == Metadata::Full,
                    Missing::Type => !log.server.is_mariadb(),
                    _ => log.server.metadata != Metadata::NoLog,
                };
                assert!(!is_logged, "{missing}");
            }
            (Expected::Text(text), None) => check_value(ty, field, Some(text)),
            (Expected::Null, _) => check_value(ty, field, None),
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
    crate::fuzz::literal::check(field, text);

    // `Display` knows no labels, and pads differently.
    match ty {
        "enum" | "set" => {}
        "binary" | "time" | "datetime" | "timestamp" => {
            assert_eq!(value.to_string().trim_end_matches(['0', '.']), text.trim_end_matches(['0', '.']));
        }
        _ => assert_eq!(value.to_string(), *text),
    }
    // The client formats floats with other code.
    match value {
        ColumnValue::Float(n) => assert_eq!(millstream_wire::Value::Float(n).to_string().len(), text.len()),
        ColumnValue::Double(n) => assert_eq!(millstream_wire::Value::Double(n).to_string().len(), text.len()),
        _ => {}
    }
    if let ColumnValue::Json(document) = value {
        let mut pieces: Vec<u8> = Vec::new();
        document.write_in_pieces(expected.len() / 3, &mut |piece| pieces.extend(piece)).unwrap();
        assert!(pieces == expected.as_bytes());

        let mut nested = Vec::new();
        document.write_nested_to(&mut nested).unwrap();
        assert_eq!(String::from_utf8(nested).unwrap(), expected.replace('\\', "\\\\").replace('"', "\\\""));
    }
}
