use super::*;
use crate::types::doris_type;
use millstream_binlog::{Date, DateTime, Time, Timestamp};
use proptest::prelude::*;

fn written(column: &Column, value: ColumnValue<'_>, quoting: Quoting) -> Result<String, Fault> {
    let target = doris_type(column, false).unwrap();
    let plan = ValuePlan::new(column, Some(target), true, quoting, &EncodeOptions::default());
    let mut out = Vec::new();
    plan.write(&mut out, &mut Vec::new(), value)?;
    Ok(String::from_utf8(out).unwrap())
}

fn column(ty: ColumnType, charset: Charset) -> Column {
    Column { name: "c".into(), ty, nullable: true, charset, collation: 0 }
}

fn text(bytes: &[u8], charset: Charset) -> ColumnValue<'_> {
    ColumnValue::Text { bytes, charset }
}

/// Conformance check T21: values that Stream Load encoders often corrupt.
#[test]
fn every_type_is_written_as_documented() {
    use ColumnType as M;
    use ColumnValue as V;
    let labels = || -> Arc<[String]> { ["a", "b\"", "c"].map(str::to_owned).into() };
    let date = Date { year: 2026, month: 1, day: 2 };
    let at = DateTime { date, hour: 3, minute: 4, second: 5, micros: 678_900 };
    let varchar = || M::VarChar { max_bytes: 400 };
    let b = Charset::Binary;
    let u = Charset::Utf8mb4;
    #[rustfmt::skip]
    let table: Vec<(M, Charset, V<'_>, &str)> = vec![
        (M::TinyInt { unsigned: false }, b, V::Int(-128), "-128"),
        (M::SmallInt { unsigned: true }, b, V::UInt(65535), "65535"),
        (M::Int { unsigned: true }, b, V::UInt(4_294_967_295), "4294967295"),
        (M::BigInt { unsigned: false }, b, V::Int(i64::MIN), "-9223372036854775808"),
        (M::BigInt { unsigned: true }, b, V::UInt(u64::MAX), "\"18446744073709551615\""),
        (M::Float, b, V::Float(16_107_050.0), "16107050.0"),
        (M::Float, b, V::Float(f32::MIN_POSITIVE), "1.1754944e-38"),
        (M::Double, b, V::Double(0.1), "0.1"),
        (M::Double, b, V::Double(f64::MAX), "1.7976931348623157e308"),
        (M::Double, b, V::Double(-0.0), "-0.0"),
        (M::Decimal { precision: 38, scale: 30 }, b, V::DecimalText(b"-12345678.000000000000000000000000000001"),
            "\"-12345678.000000000000000000000000000001\""),
        (M::Decimal { precision: 4, scale: 2 }, b, V::Decimal { bytes: &[0x7e, 0xfd], precision: 4, scale: 2 }, "\"-1.02\""),
        (M::Bit { bits: 1 }, b, V::Bit(1), "1"),
        (M::Bit { bits: 63 }, b, V::Bit(5), "5"),
        (M::Bit { bits: 64 }, b, V::Bit(u64::MAX), "\"18446744073709551615\""),
        (M::Year, b, V::Year(0), "0"),
        (M::Year, b, V::Year(2155), "2155"),
        (M::Date, b, V::Date(date), "\"2026-01-02\""),
        (M::Time { fsp: 0 }, b, V::Time(Time { negative: false, hours: 0, minutes: 0, seconds: 0, micros: 0 }), "\"00:00:00\""),
        (M::Time { fsp: 6 }, b, V::Time(Time { negative: true, hours: 838, minutes: 59, seconds: 58, micros: 1 }), "\"-838:59:58.000001\""),
        (M::DateTime { fsp: 0 }, b, V::DateTime(at), "\"2026-01-02 03:04:05\""),
        (M::DateTime { fsp: 4 }, b, V::DateTime(at), "\"2026-01-02 03:04:05.6789\""),
        (M::Timestamp { fsp: 2 }, b, V::Timestamp(Timestamp { seconds: 86_399, micros: 120_000 }), "\"1970-01-01 23:59:59.12\""),
        (varchar(), u, V::Null, "null"),
        (varchar(), u, text(b"", u), "\"\""),
        (varchar(), u, text(b"\\N", u), "\"\\\\N\""),
        (varchar(), u, text(b"null", u), "\"null\""),
        (varchar(), u, text(b"ends in \r", u), "\"ends in \\r\""),
        (varchar(), u, text("\u{feff}bom".as_bytes(), u), "\"\u{feff}bom\""),
        (varchar(), u, text("🎈 é \u{2028}".as_bytes(), u), "\"🎈 é \u{2028}\""),
        (varchar(), u, text(b"\0\x01\x1f\x7f\"\\\t\n/", u), "\"\\u0000\\u0001\\u001f\x7f\\\"\\\\\\t\\n/\""),
        (varchar(), Charset::Ascii, text(b"abc", Charset::Ascii), "\"abc\""),
        (varchar(), Charset::Utf8mb3, text("é".as_bytes(), Charset::Utf8mb3), "\"é\""),
        (varchar(), Charset::Latin1, text(b"caf\xe9 \x80 \"\x81", Charset::Latin1), "\"café € \\\"\u{81}\""),
        (varchar(), Charset::Utf16, text(b"\0a\xd8\x3c\xdf\x88", Charset::Utf16), "\"a🎈\""),
        (M::Binary { bytes: 4 }, b, V::Bytes(b"\xab"), "\"ab000000\""),
        (M::Binary { bytes: 4 }, b, V::Bytes(b"\xab\0\0\0"), "\"ab000000\""),
        (M::VarBinary { max_bytes: 4 }, b, V::Bytes(b"\xab\0"), "\"ab00\""),
        (M::Blob { length_bytes: 2 }, b, V::Bytes(b""), "\"\""),
        (M::Enum { labels: labels(), bytes: 1 }, u, V::Enum(2), "\"b\\\"\""),
        (M::Enum { labels: labels(), bytes: 1 }, u, V::Enum(0), "\"\""),
        (M::Set { labels: labels(), bytes: 1 }, u, V::Set(0), "\"\""),
        (M::Set { labels: labels(), bytes: 1 }, u, V::Set(0b111), "\"a,b\\\",c\""),
        (M::Set { labels: labels(), bytes: 1 }, u, V::Set(0b101), "\"a,c\""),
        (M::Json, b, V::JsonText(br#"{"a": [1, "x\n"]}"#), "\"{\\\"a\\\": [1, \\\"x\\\\n\\\"]}\""),
        (M::Json, b, V::JsonText(b"null"), "\"null\""),
        (M::Geometry, b, V::Geometry(&[0, 0, 0, 0, 1, 1]), "\"000000000101\""),
        (M::Vector, b, V::Vector(&[0, 0, 0x80, 0x3f, 0, 0, 0x20, 0xc0]), "\"[1.0,-2.5]\""),
        (M::Vector, b, V::Vector(&[]), "\"[]\""),
    ];
    for (ty, charset, value, expected) in table {
        let column = column(ty, charset);
        let found = written(&column, value, Quoting::Wide).unwrap();
        assert_eq!(found, expected, "{column:?}");
        // An independent parser must accept the output.
        serde_json::from_str::<serde_json::Value>(&found).unwrap();
    }
}

#[test]
fn integers_of_64_bits_can_be_quoted() {
    use ColumnType as M;
    let q = |ty, value| written(&column(ty, Charset::Binary), value, Quoting::SixtyFour).unwrap();
    assert_eq!(q(M::BigInt { unsigned: false }, ColumnValue::Int(-1)), "\"-1\"");
    assert_eq!(q(M::Bit { bits: 2 }, ColumnValue::Bit(3)), "\"3\"");
    assert_eq!(q(M::Bit { bits: 1 }, ColumnValue::Bit(1)), "1");
    assert_eq!(q(M::Int { unsigned: true }, ColumnValue::UInt(1)), "1");
}

#[test]
fn unrepresentable_values_are_errors() {
    use ColumnType as M;
    use ColumnValue as V;
    let labels = || -> Arc<[String]> { ["a"].map(str::to_owned).into() };
    let b = Charset::Binary;
    let u = Charset::Utf8mb4;
    let long = "é".repeat(20_000);
    let megabyte = "x".repeat(1024 * 1024 + 1);
    let bad_time = V::Time(Time { negative: false, hours: 1, minutes: 60, seconds: 0, micros: 0 });
    #[rustfmt::skip]
    let table: Vec<(M, Charset, V<'_>, Fault)> = vec![
        (M::VarChar { max_bytes: 40 }, u, text(b"\xf0\x9f\x8e", u), Fault::BadText),
        (M::VarChar { max_bytes: 40 }, u, text(b"\xed\xa0\x80", u), Fault::BadText),
        (M::VarChar { max_bytes: 40 }, Charset::Ascii, text(b"\x80", Charset::Ascii), Fault::BadText),
        (M::VarChar { max_bytes: 40 }, u, text(long.as_bytes(), u), Fault::TooLong { len: 40_000, limit: 40 }),
        (M::Text { length_bytes: 4 }, u, text(megabyte.as_bytes(), u), Fault::TooLong { len: 1_048_577, limit: 1_048_576 }),
        (M::Json, b, V::JsonText(megabyte.as_bytes()), Fault::TooLong { len: 1_048_577, limit: 1_048_576 }),
        (M::Blob { length_bytes: 4 }, b, V::Bytes(megabyte.as_bytes()), Fault::TooLong { len: 2_097_154, limit: 1_048_576 }),
        (M::Decimal { precision: 4, scale: 2 }, b, V::Decimal { bytes: &[0x7e], precision: 4, scale: 2 }, Fault::Malformed),
        (M::Json, b, V::JsonText(b"\"\xff\""), Fault::BadText),
        (M::Double, b, V::Double(f64::NAN), Fault::NotANumber),
        (M::Float, b, V::Float(f32::INFINITY), Fault::NotANumber),
        (M::Vector, b, V::Vector(&[1, 2, 3]), Fault::Malformed),
        (M::Vector, b, V::Vector(&[0, 0, 0xc0, 0x7f]), Fault::NotANumber),
        (M::Decimal { precision: 5, scale: 0 }, b, V::DecimalText(b"1e5"), Fault::Malformed),
        (M::Decimal { precision: 5, scale: 0 }, b, V::DecimalText(b""), Fault::Malformed),
        (M::Binary { bytes: 2 }, b, V::Bytes(b"abc"), Fault::Malformed),
        (M::Time { fsp: 0 }, b, bad_time, Fault::Malformed),
        (M::Enum { labels: labels(), bytes: 1 }, u, V::Enum(2), Fault::UnknownLabel(2)),
        (M::Set { labels: labels(), bytes: 8 }, u, V::Set(1 << 63), Fault::UnknownLabel(1 << 63)),
        (M::Int { unsigned: false }, b, V::Double(1.0), Fault::Mismatch),
        (M::Date, b, V::Year(2000), Fault::Mismatch),
    ];
    for (ty, charset, value, fault) in table {
        let column = column(ty, charset);
        assert_eq!(written(&column, value, Quoting::Wide), Err(fault), "{column:?}");
    }
}

proptest! {
    #[test]
    fn strings_and_floats_round_trip(text_in in any::<String>(), double in any::<f64>(), float in any::<f32>()) {
        let varchar = column(ColumnType::Text { length_bytes: 4 }, Charset::Utf8mb4);
        let json = written(&varchar, text(text_in.as_bytes(), Charset::Utf8mb4), Quoting::Wide).unwrap();
        prop_assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text_in);
        if double.is_finite() {
            let json = written(&column(ColumnType::Double, Charset::Binary), ColumnValue::Double(double), Quoting::Wide);
            prop_assert_eq!(json.unwrap().parse::<f64>().unwrap().to_bits(), double.to_bits());
        }
        if float.is_finite() {
            let json = written(&column(ColumnType::Float, Charset::Binary), ColumnValue::Float(float), Quoting::Wide);
            prop_assert_eq!(json.unwrap().parse::<f32>().unwrap().to_bits(), float.to_bits());
        }
    }
}
