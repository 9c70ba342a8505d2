//! Tests of the row encoder.

use super::*;
use crate::encode::InvalidDate;
use millstream_binlog::{Charset, Column, ColumnType};

fn column(name: &str, ty: ColumnType, nullable: bool) -> Column {
    let charset = if matches!(ty, ColumnType::VarChar { .. }) { Charset::Utf8mb4 } else { Charset::Binary };
    Column { name: name.into(), ty, nullable, charset, collation: 0 }
}

fn schema(key: &[usize]) -> TableSchema {
    TableSchema {
        database: "shop".into(),
        table: "orders".into(),
        columns: vec![
            column("id", ColumnType::BigInt { unsigned: false }, false),
            column("a\"b", ColumnType::VarChar { max_bytes: 40 }, true),
            column("region", ColumnType::Int { unsigned: false }, false),
            column("day", ColumnType::Date, false),
        ],
        key: key.to_vec(),
    }
}

const DAY: millstream_binlog::Date = millstream_binlog::Date { year: 2026, month: 11, day: 30 };

fn values<'a>(id: i64, text: &'a str, region: i64) -> [ColumnValue<'a>; 4] {
    let text = ColumnValue::Text { bytes: text.as_bytes(), charset: Charset::Utf8mb4 };
    [ColumnValue::Int(id), text, ColumnValue::Int(region), ColumnValue::Date(DAY)]
}

fn meta(op: Op) -> RowMeta<'static> {
    RowMeta {
        seq: 17_592_186_044_417,
        op,
        gtid: Some("3e11fa47-71ca-11e1-9e33-c80aa9429562:23"),
        file: "binlog.000002",
        pos: 1234,
        row: 5,
        ts_micros: Some(1_796_000_000_123_456),
    }
}

fn encoder(key: &[usize], mode: Mode, invalid_date: InvalidDate) -> RowEncoder {
    let schema = schema(key);
    let target = TargetTable::plan(&schema, "ods", "orders", mode).unwrap();
    RowEncoder::new(&schema, &target, &EncodeOptions { invalid_date, ..EncodeOptions::default() })
}

fn line(encoder: &mut RowEncoder, values: &[ColumnValue<'_>], op: Op) -> (String, String) {
    let mut out = b"before\n".to_vec();
    let key = encoder.encode(values.iter().copied().enumerate(), &meta(op), &mut out).unwrap();
    let key = String::from_utf8(out[key.range()].to_vec()).unwrap();
    (String::from_utf8(out).unwrap().strip_prefix("before\n").unwrap().to_owned(), key)
}

#[test]
fn an_upsert_line_carries_key_delete_sign_and_sequence() {
    let mut leading = encoder(&[0], Mode::Upsert, InvalidDate::Fail);
    assert_eq!(
        line(&mut leading, &values(7, "x", 3), Op::Update),
        (
            "{\"id\":7,\"a\\\"b\":\"x\",\"region\":3,\"day\":\"2026-11-30\",\"__DORIS_DELETE_SIGN__\":0,\
             \"_ms_seq\":17592186044417}\n"
                .to_owned(),
            "\"id\":7".to_owned()
        )
    );
    // A key whose columns are not the first ones, in key order.
    let mut apart = encoder(&[2, 0], Mode::Upsert, InvalidDate::Fail);
    assert_eq!(
        line(&mut apart, &values(7, "x", 3), Op::Delete),
        (
            "{\"a\\\"b\":\"x\",\"day\":\"2026-11-30\",\"region\":3,\"id\":7,\"__DORIS_DELETE_SIGN__\":1,\
             \"_ms_seq\":17592186044417}\n"
                .to_owned(),
            "\"region\":3,\"id\":7".to_owned()
        )
    );
    let mut whole = encoder(&[0, 1, 2, 3], Mode::Upsert, InvalidDate::Fail);
    assert_eq!(
        line(&mut whole, &values(7, "x", 3), Op::Delete).1,
        "\"id\":7,\"a\\\"b\":\"x\",\"region\":3,\"day\":\"2026-11-30\""
    );
    let mut all_apart = encoder(&[3, 2, 1, 0], Mode::Upsert, InvalidDate::Fail);
    let (text, key) = line(&mut all_apart, &values(7, "x", 3), Op::Read);
    assert!(text.starts_with(&format!("{{{key},\"__DORIS_DELETE_SIGN__\":0")), "{text}");
}

#[test]
fn an_append_line_includes_the_change_metadata() {
    let mut encoder = encoder(&[0], Mode::Append, InvalidDate::Fail);
    let (text, key) = line(&mut encoder, &values(7, "x", 3), Op::Create);
    assert_eq!(
        text,
        "{\"_ms_seq\":17592186044417,\"_ms_op\":\"c\",\"_ms_row\":5,\"_ms_gtid\":\"3e11fa47-71ca-11e1-9e33-c80aa9429562:23\",\
         \"_ms_file\":\"binlog.000002\",\"_ms_pos\":1234,\"_ms_ts\":\"2026-11-30 00:53:20.123456\",\
         \"id\":7,\"a\\\"b\":\"x\",\"region\":3,\"day\":\"2026-11-30\"}\n"
    );
    assert_eq!(key, "");
    let mut out = Vec::new();
    let bare = RowMeta { gtid: None, ts_micros: None, ..meta(Op::Read) };
    encoder.encode(values(7, "x", 3).into_iter().enumerate(), &bare, &mut out).unwrap();
    let parsed: serde_json::Value = serde_json::from_slice(&out).unwrap();
    assert!(parsed["_ms_gtid"].is_null() && parsed["_ms_ts"].is_null() && parsed["_ms_op"] == "r");
}

#[test]
fn binlog_metadata_does_not_depend_on_the_previous_row() {
    let mut encoder = encoder(&[0], Mode::Append, InvalidDate::Fail);
    let first = meta(Op::Update);
    for meta in [
        RowMeta { pos: 1, ..first },
        RowMeta { gtid: Some("x"), ..first },
        RowMeta { gtid: None, ..first },
        RowMeta { file: "binlog.000003", ..first },
        RowMeta { ts_micros: Some(7), ..first },
        RowMeta { seq: 9, row: 0, ..first },
        first,
    ] {
        let mut again = Vec::new();
        let mut fresh_line = Vec::new();
        encoder.encode(values(7, "x", 3).into_iter().enumerate(), &meta, &mut again).unwrap();
        encoder.clone().encode(values(7, "x", 3).into_iter().enumerate(), &meta, &mut fresh_line).unwrap();
        assert_eq!(String::from_utf8(again).unwrap(), String::from_utf8(fresh_line).unwrap());
    }
}

#[test]
fn errors_name_table_column_and_key_and_leave_the_buffer_alone() {
    let zero = ColumnValue::Date(millstream_binlog::Date { year: 0, month: 0, day: 0 });
    let bad_text = ColumnValue::Text { bytes: b"\xff", charset: Charset::Utf8mb4 };
    let row = values(7, "x", 3);
    let cases: [(&[ColumnValue<'_>], &str); 6] = [
        (&[row[0], row[1], row[2], zero], "shop.orders, column `day`, row with region=3, id=7: the date is zero"),
        (
            &[row[0], bad_text, row[2], row[3]],
            "shop.orders, column `a\"b`, row with region=3, id=7: the value is not valid text",
        ),
        (
            &[row[0], row[1], ColumnValue::Null, row[3]],
            "shop.orders, column `region`, row with region=NULL, id=7: the value is NULL",
        ),
        (&[row[0], row[1], row[2]], "shop.orders, column `day`, row with region=3, id=7: the column is missing"),
        (&[row[0], row[1], row[1], row[3]], "shop.orders, column `region`, row with region=\""),
        (&[], "shop.orders, column `id`, row with no key: the column is missing"),
    ];
    for mode in [Mode::Upsert, Mode::Append] {
        let mut encoder = encoder(&[2, 0], mode, InvalidDate::Fail);
        for (values, expected) in cases {
            if mode == Mode::Append && expected.contains("NULL") {
                continue;
            }
            let mut out = b"before".to_vec();
            let error = encoder.encode(values.iter().copied().enumerate(), &meta(Op::Update), &mut out).unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}");
            assert_eq!(out, b"before");
        }
    }
}

#[test]
fn invalid_dates_follow_the_policy() {
    let zero = ColumnValue::Date(millstream_binlog::Date { year: 0, month: 0, day: 0 });
    let row = [ColumnValue::Int(7), ColumnValue::Null, ColumnValue::Int(3), zero];
    let null = line(&mut encoder(&[0], Mode::Upsert, InvalidDate::Null), &row, Op::Read).0;
    assert!(null.contains("\"day\":null,"), "{null}");
    let epoch = line(&mut encoder(&[0, 3], Mode::Upsert, InvalidDate::Epoch), &row, Op::Read);
    assert_eq!(epoch.1, "\"id\":7,\"day\":\"1970-01-01\"");
    // A key is never NULL.
    let mut key = encoder(&[0, 3], Mode::Upsert, InvalidDate::Null);
    let error = key.encode(row.into_iter().enumerate(), &meta(Op::Read), &mut Vec::new()).unwrap_err();
    assert!(error.is_invalid_date() && error.column() == "day", "{error}");
}

#[test]
fn a_key_that_cannot_be_encoded_is_printed_as_in_sql() {
    let mut row = values(1, "", 2);
    row[3] = ColumnValue::Date(millstream_binlog::Date { year: 0, month: 0, day: 0 });

    let encoder = encoder(&[0, 3], Mode::Upsert, InvalidDate::Fail);
    assert_eq!(encoder.plan.key_text(row.into_iter().enumerate()), r#"id=1, day="0000-00-00""#);
}
