//! Applying a log's row changes to empty tables gives the tables that the server had at the end.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::path::Path;

use millstream_binlog::event::EventBody;
use millstream_binlog::value::{write_double, write_float, write_inet4, write_inet6, write_uuid};
use millstream_binlog::{
    BinlogFile, Charset, Column, ColumnType, ColumnValue, Decimal, DecoderOptions, EventDecoder, Row, RowChange,
    TableSchema,
};
use millstream_test_runner::corpus;

use crate::common::LIMIT;

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut s, b| {
        write!(s, "{b:02X}").unwrap();
        s
    })
}

fn utf8_hex(text: &str) -> String {
    format!("x{}", hex(text.as_bytes()))
}

/// A value in the form of the final-state files.
pub(crate) fn cell(column: &Column, value: ColumnValue<'_>) -> String {
    let mut out = Vec::new();
    match value {
        ColumnValue::Null => return "\\N".into(),
        ColumnValue::Int(n) => return n.to_string(),
        ColumnValue::UInt(n) => return n.to_string(),
        ColumnValue::Bit(n) => return n.to_string(),
        ColumnValue::Float(f) => write_float(f, &mut out),
        ColumnValue::Double(f) => write_double(f, &mut out),
        ColumnValue::Decimal { bytes, precision, scale } => {
            Decimal::new(bytes, precision, scale).unwrap().write_to(&mut out);
        }
        ColumnValue::Text { bytes, charset } => {
            charset.decode(bytes, &mut out).unwrap();
            return utf8_hex(std::str::from_utf8(&out).unwrap());
        }
        ColumnValue::Bytes(bytes) => {
            let ColumnType::Binary { bytes: width } = column.ty else { return hex(bytes) };
            return hex(bytes) + &"00".repeat(width as usize - bytes.len());
        }
        ColumnValue::Geometry(bytes) | ColumnValue::Vector(bytes) => return hex(bytes),
        ColumnValue::Enum(0) => return "x".into(),
        ColumnValue::Enum(n) => {
            let ColumnType::Enum { labels, .. } = &column.ty else { panic!("{:?}", column.ty) };
            return utf8_hex(&labels[usize::from(n) - 1]);
        }
        ColumnValue::Set(bits) => {
            let ColumnType::Set { labels, .. } = &column.ty else { panic!("{:?}", column.ty) };
            let members: Vec<&str> =
                labels.iter().enumerate().filter(|(i, _)| bits >> i & 1 == 1).map(|(_, l)| l.as_str()).collect();
            return utf8_hex(&members.join(","));
        }
        ColumnValue::Year(y) => return format!("{y:04}"),
        ColumnValue::Date(d) => d.write_to(&mut out),
        ColumnValue::Time(t) => t.write_to(fsp(column), &mut out),
        ColumnValue::DateTime(t) => t.write_to(fsp(column), &mut out),
        ColumnValue::Timestamp(t) => t.write_to(fsp(column), &mut out),
        ColumnValue::Json(json) => {
            json.write_to(&mut out).unwrap();
            return utf8_hex(std::str::from_utf8(&out).unwrap());
        }
        ColumnValue::Compressed { value, charset } => {
            value.inflate(1 << 20, &mut out).unwrap();
            assert_eq!(out.len() as u64, value.stated_len());
            if charset == Charset::Binary {
                return hex(&out);
            }
            return cell(column, ColumnValue::Text { bytes: &out, charset });
        }
        ColumnValue::Uuid(uuid) => {
            write_uuid(uuid, &mut out);
            return utf8_hex(std::str::from_utf8(&out).unwrap());
        }
        ColumnValue::Inet4(address) => {
            write_inet4(address, &mut out);
            return utf8_hex(std::str::from_utf8(&out).unwrap());
        }
        ColumnValue::Inet6(address) => {
            write_inet6(address, &mut out);
            return utf8_hex(std::str::from_utf8(&out).unwrap());
        }
        other => panic!("{other:?} is not in a log"),
    }
    String::from_utf8(out).unwrap()
}

fn fsp(column: &Column) -> u8 {
    match column.ty {
        ColumnType::Time { fsp } | ColumnType::DateTime { fsp } | ColumnType::Timestamp { fsp } => fsp,
        ColumnType::OldTime { fsp } | ColumnType::OldDateTime { fsp } | ColumnType::OldTimestamp { fsp } => fsp,
        _ => 0,
    }
}

/// The text of each column, or `None` if it is absent from the image.
fn cells(row: Row<'_, '_>) -> Vec<Option<String>> {
    let mut cells = vec![None; row.schema().columns.len()];
    row.values().for_each(|(i, v)| cells[i] = Some(cell(&row.schema().columns[i], v)));
    assert_eq!(cells.iter().all(Option::is_some), row.is_full());
    cells
}

/// Tables by name, each a bag of rows as cells.
#[derive(Default)]
struct Replica(HashMap<String, Vec<Vec<String>>>);

impl Replica {
    /// Removes a row that matches all columns present in the image.
    fn remove(&mut self, table: &str, image: &[Option<String>]) -> Vec<String> {
        let rows = self.0.get_mut(table).unwrap();
        let is_it = |row: &Vec<String>| row.iter().zip(image).all(|(r, i)| i.as_ref().is_none_or(|i| i == r));
        let at = rows.iter().position(is_it).unwrap_or_else(|| panic!("{table}: no row {image:?}"));
        rows.swap_remove(at)
    }

    fn apply(&mut self, table: &str, change: RowChange<'_, '_>) {
        match change {
            RowChange::Insert(row) => {
                let row = cells(row).into_iter().map(Option::unwrap).collect();
                self.0.entry(table.into()).or_default().push(row);
            }
            RowChange::Delete(row) => drop(self.remove(table, &cells(row))),
            RowChange::Update { before, after } => {
                let old = self.remove(table, &cells(before));
                let mut new: Vec<_> = cells(after).into_iter().zip(old).map(|(new, old)| new.unwrap_or(old)).collect();
                if table == "ms.gen" {
                    // MariaDB leaves generated columns out: b is a + 1, c is a * 2.
                    let a: i64 = new[0].parse().unwrap();
                    (new[1], new[2]) = ((a + 1).to_string(), (a * 2).to_string());
                }
                self.0.get_mut(table).unwrap().push(new);
            }
        }
    }
}

/// The cells of a table's file: (column names, column types, rows).
pub(crate) fn final_state(path: &Path) -> (Vec<String>, Vec<String>, Vec<Vec<String>>) {
    let text = std::fs::read_to_string(path).unwrap();
    let mut lines = text.lines().map(|l| l.split('\t').map(str::to_owned).collect());
    (lines.next().unwrap(), lines.next().unwrap(), lines.collect())
}

/// FLOAT and DOUBLE are written with more digits and other exponents in the files: compare them as numbers.
fn same(ty: &str, ours: &str, theirs: &str) -> bool {
    if ty.starts_with("float") {
        return ours == theirs || ours.parse::<f32>().unwrap() == theirs.parse::<f32>().unwrap();
    }
    if ty.starts_with("double") {
        return ours == theirs || ours.parse::<f64>().unwrap() == theirs.parse::<f64>().unwrap();
    }
    ours == theirs
}

/// Simulates the catalog by adding information from the final-state file: labels, and the types that MariaDB logs as
/// BINARY or VARBINARY.
fn catalog(mut schema: TableSchema, types: &[String]) -> TableSchema {
    for (column, ty) in schema.columns.iter_mut().zip(types) {
        match &mut column.ty {
            ColumnType::Enum { labels, .. } | ColumnType::Set { labels, .. } => *labels = parse_labels(ty).into(),
            ColumnType::Binary { .. } if ty == "uuid" => column.ty = ColumnType::Uuid,
            ColumnType::Binary { .. } if ty == "inet4" => column.ty = ColumnType::Inet4,
            ColumnType::Binary { .. } if ty == "inet6" => column.ty = ColumnType::Inet6,
            ColumnType::VarBinary { .. } if ty.starts_with("vector") => column.ty = ColumnType::Vector,
            _ => {}
        }
    }
    schema
}

/// Conformance: E6, V1, V2, V3, V5, V6, V7, V8, V9, V10
/// Bug: 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 13, 15, 17, 20, 21, 22, 26, 28, 41, 42, 43
#[test(full)]
fn replayed_rows_are_the_servers_rows() {
    for (server, tables) in
        [("mysql-9.7.4", 16), ("mariadb-10.5.23", 19), ("mariadb-10.11.18", 21), ("mariadb-11.8.9", 22)]
    {
        let dir = corpus(server);
        let mut replica = replay(&dir);
        let (mut seen, mut compared) = (0, 0);
        for entry in std::fs::read_dir(dir.join("types-with-final-state")).unwrap() {
            let path = entry.unwrap().path();
            let table = path.file_stem().unwrap().to_str().unwrap().to_owned();
            let (names, types, expected) = final_state(&path);
            let mut ours = replica.0.remove(&table).unwrap_or_default();
            assert_eq!(ours.len(), expected.len(), "{server} {table}: rows");
            for row in &expected {
                let is_it = |r: &Vec<String>| {
                    r.len() == row.len() && r.iter().zip(row).zip(&types).all(|((a, b), ty)| same(ty, a, b))
                };
                let Some(found) = ours.iter().position(is_it) else {
                    let near = ours.iter().find(|r| r[0] == row[0]);
                    let differing: Vec<_> = near
                        .map(|r| r.iter().zip(row).zip(&names).filter(|((a, b), _)| a != b).collect())
                        .unwrap_or_default();
                    panic!("{server} {table}: row {} differs: {differing:?}", row[0]);
                };
                ours.swap_remove(found);
                compared += row.len();
            }
            seen += 1;
        }
        println!("{server}: {seen} tables, {compared} values equal");
        assert_eq!(seen, tables, "{server}");
        assert!(compared > 700, "{server}: {compared}");
    }
}

fn replay(dir: &Path) -> Replica {
    let log = std::fs::read(dir.join("types-with-final-state.bin")).unwrap();
    let mut file = BinlogFile::new(log.as_slice(), LIMIT).unwrap();
    let mut decoder = EventDecoder::new(DecoderOptions::default());
    let mut replica = Replica::default();
    let mut maps: HashMap<u64, TableSchema> = HashMap::new();
    while let Some(raw) = file.next().unwrap() {
        match decoder.decode(raw.bytes).unwrap().body {
            EventBody::TableMap(map) => {
                let mut schema = map.schema().unwrap();
                let path = dir.join(format!("types-with-final-state/{}.{}.tsv", map.database, map.table));
                if path.exists() {
                    let (_, types, _) = final_state(&path);
                    schema = map.resolve(&catalog(schema, &types)).unwrap();
                }
                maps.insert(map.table_id, schema);
            }
            EventBody::Rows(rows) => {
                let schema = &maps[&rows.table_id];
                let table = format!("{}.{}", schema.database, schema.table);
                for change in rows.rows(schema) {
                    replica.apply(&table, change.unwrap());
                }
            }
            EventBody::Query(q) => {
                let sql = String::from_utf8_lossy(q.sql);
                // The only DDL in this binlog that changes rows: it drops a column and adds one with a default.
                if sql.starts_with("ALTER TABLE nullbits ADD COLUMN c10") {
                    for row in replica.0.get_mut("ms.nullbits").unwrap() {
                        row.pop();
                        row.push(utf8_hex("dflt"));
                    }
                }
            }
            _ => {}
        }
    }
    replica
}

fn parse_labels(ty: &str) -> Vec<String> {
    let list = &ty[ty.find('(').unwrap() + 1..ty.rfind(')').unwrap()];
    let mut labels = vec![String::new()];
    let mut quoted = false;
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\'' if quoted && chars.peek() == Some(&'\'') => {
                chars.next();
                labels.last_mut().unwrap().push('\'');
            }
            '\'' => quoted = !quoted,
            ',' if !quoted => labels.push(String::new()),
            c => labels.last_mut().unwrap().push(c),
        }
    }
    labels
}
