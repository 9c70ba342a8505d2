//! Values at the limits of each source type, and tables filled with them. Each value comes with the text that Doris
//! must return for it (docs/reference/types.md). These texts are literals, so they do not depend on any encoder.

use millstream_binlog::ColumnType as T;
use millstream_binlog::ColumnValue as V;
use millstream_binlog::{Charset, Column, Date, DateTime, Time, Timestamp};
use millstream_doris_sink::{Mode, Op};

use super::context::Context;
use super::table::{Change, Encoding, INT, SHORT_TEXT, Table, column, text};
use super::verdict::Problem;

type Value = (V<'static>, &'static str);

/// A column and its values.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) column: Column,
    pub(super) values: Vec<Value>,
}

fn sample(name: &str, ty: T, values: &[Value]) -> Sample {
    Sample { column: column(&format!("c_{name}"), ty), values: values.to_vec() }
}

const fn decimal(digits: &'static str) -> Value {
    (V::DecimalText(digits.as_bytes()), digits)
}

const fn unchanged(value: &'static str) -> Value {
    (text(value), value)
}

const fn date(year: u16, month: u8, day: u8) -> Date {
    Date { year, month, day }
}

const fn at(date: Date, [hour, minute, second]: [u8; 3], micros: u32) -> V<'static> {
    V::DateTime(DateTime { date, hour, minute, second, micros })
}

#[rustfmt::skip]
pub(super) fn numbers() -> Vec<Sample> {
    vec![
        sample("tinyint", T::TinyInt { unsigned: false }, &[(V::Int(-128), "-128"), (V::Int(127), "127")]),
        sample("tinyint_u", T::TinyInt { unsigned: true }, &[(V::UInt(0), "0"), (V::UInt(255), "255")]),
        sample("smallint", T::SmallInt { unsigned: false }, &[(V::Int(-32_768), "-32768"), (V::Int(32_767), "32767")]),
        sample("smallint_u", T::SmallInt { unsigned: true }, &[(V::UInt(0), "0"), (V::UInt(65_535), "65535")]),
        sample("mediumint", T::MediumInt { unsigned: false }, &[(V::Int(-8_388_608), "-8388608"), (V::Int(8_388_607), "8388607")]),
        sample("mediumint_u", T::MediumInt { unsigned: true }, &[(V::UInt(0), "0"), (V::UInt(16_777_215), "16777215")]),
        sample("int", INT, &[(V::Int(-2_147_483_648), "-2147483648"), (V::Int(2_147_483_647), "2147483647")]),
        sample("int_u", T::Int { unsigned: true }, &[(V::UInt(0), "0"), (V::UInt(4_294_967_295), "4294967295")]),
        sample("bigint", T::BigInt { unsigned: false }, &[
            (V::Int(i64::MIN), "-9223372036854775808"),
            (V::Int(i64::MAX), "9223372036854775807"),
            // The first integer that a DOUBLE cannot hold.
            (V::Int((1 << 53) + 1), "9007199254740993"),
        ]),
        sample("bigint_u", T::BigInt { unsigned: true }, &[(V::UInt(0), "0"), (V::UInt(u64::MAX), "18446744073709551615")]),
        sample("bit1", T::Bit { bits: 1 }, &[(V::Bit(0), "0"), (V::Bit(1), "1")]),
        sample("bit63", T::Bit { bits: 63 }, &[(V::Bit(0), "0"), (V::Bit(u64::MAX >> 1), "9223372036854775807")]),
        sample("bit64", T::Bit { bits: 64 }, &[(V::Bit(0), "0"), (V::Bit(u64::MAX), "18446744073709551615")]),
        sample("float", T::Float, &[
            (V::Float(f32::MIN), "-3.4028235e38"),
            (V::Float(f32::MAX), "3.4028235e38"),
            (V::Float(f32::MIN_POSITIVE), "1.1754944e-38"),
            (V::Float(f32::from_bits(1)), "1e-45"),
            (V::Float(0.0), "0"),
            // Widened to a DOUBLE, this value lies exactly between two equally short decimal representations.
            (V::Float(718.71), "718.71"),
            // If this value's shortest decimal text is parsed as a DOUBLE first, it rounds to the adjacent FLOAT.
            (V::Float(f32::from_bits(0x15ae_43fd)), "7.0385307e-26"),
        ]),
        sample("double", T::Double, &[
            (V::Double(f64::MIN), "-1.7976931348623157e308"),
            (V::Double(f64::MAX), "1.7976931348623157e308"),
            (V::Double(f64::MIN_POSITIVE), "2.2250738585072014e-308"),
            (V::Double(f64::from_bits(1)), "5e-324"),
            (V::Double(0.0), "0"),
            (V::Double(0.1 + 0.2), "0.30000000000000004"),
        ]),
        sample("decimal9", T::Decimal { precision: 9, scale: 2 }, &["-9999999.99", "9999999.99", "0.00", "-0.01"].map(decimal)),
        sample("decimal18", T::Decimal { precision: 18, scale: 0 }, &["-999999999999999999", "999999999999999999"].map(decimal)),
        sample("decimal38", T::Decimal { precision: 38, scale: 0 }, &[
            decimal("-99999999999999999999999999999999999999"),
            decimal("99999999999999999999999999999999999999"),
        ]),
        sample("decimal38_30", T::Decimal { precision: 38, scale: 30 }, &[
            decimal("-99999999.999999999999999999999999999999"),
            decimal("99999999.999999999999999999999999999999"),
            decimal("0.000000000000000000000000000001"),
        ]),
        sample("decimal65", T::Decimal { precision: 65, scale: 30 }, &[
            decimal("-99999999999999999999999999999999999.999999999999999999999999999999"),
            decimal("0.000000000000000000000000000001"),
        ]),
    ]
}

#[rustfmt::skip]
pub(super) fn times() -> Vec<Sample> {
    let time = |negative, hours, [minutes, seconds]: [u8; 2], micros| V::Time(Time { negative, hours, minutes, seconds, micros });
    let instant = |seconds, micros| V::Timestamp(Timestamp { seconds, micros });
    vec![
        sample("year", T::Year, &[(V::Year(0), "0"), (V::Year(1901), "1901"), (V::Year(2155), "2155")]),
        sample("date", T::Date, &[
            (V::Date(date(0, 1, 1)), "0000-01-01"),
            (V::Date(date(9999, 12, 31)), "9999-12-31"),
            (V::Date(date(2024, 2, 29)), "2024-02-29"),
            // The Gregorian reform skipped this day.
            (V::Date(date(1582, 10, 10)), "1582-10-10"),
        ]),
        sample("datetime", T::DateTime { fsp: 0 }, &[
            (at(date(0, 1, 1), [0, 0, 0], 0), "0000-01-01 00:00:00"),
            (at(date(9999, 12, 31), [23, 59, 59], 0), "9999-12-31 23:59:59"),
            // Daylight saving time skipped these hours in Europe, North America and China.
            (at(date(2024, 3, 31), [2, 30, 0], 0), "2024-03-31 02:30:00"),
            (at(date(2024, 3, 10), [2, 30, 0], 0), "2024-03-10 02:30:00"),
            (at(date(1988, 4, 17), [2, 30, 0], 0), "1988-04-17 02:30:00"),
        ]),
        sample("datetime3", T::DateTime { fsp: 3 }, &[(at(date(9999, 12, 31), [23, 59, 59], 999_000), "9999-12-31 23:59:59.999")]),
        sample("datetime6", T::DateTime { fsp: 6 }, &[
            (at(date(1000, 1, 1), [0, 0, 0], 1), "1000-01-01 00:00:00.000001"),
            (at(date(9999, 12, 31), [23, 59, 59], 999_999), "9999-12-31 23:59:59.999999"),
        ]),
        sample("timestamp6", T::Timestamp { fsp: 6 }, &[
            (instant(1, 1), "1970-01-01 00:00:01.000001"),
            (instant(2_147_483_647, 999_999), "2038-01-19 03:14:07.999999"),
            (instant(4_294_967_295, 999_999), "2106-02-07 06:28:15.999999"),
        ]),
        sample("time6", T::Time { fsp: 6 }, &[
            (time(true, 838, [59, 59], 0), "-838:59:59.000000"),
            (time(false, 838, [59, 59], 0), "838:59:59.000000"),
            (time(true, 0, [0, 0], 1), "-00:00:00.000001"),
        ]),
    ]
}

/// Text, and the types that are stored as text.
#[rustfmt::skip]
pub(super) fn texts() -> Vec<Sample> {
    let labels = || ["a", "it's \"b\"", "订单"].map(str::to_owned).into();
    let awkward = ["", " a ", "\"a\"", "a\\b\\", "a\tb\r\nc\n", "null", "\u{feff}a\0b"].map(unchanged);
    vec![
        sample("char", T::Char { max_bytes: 12 }, &["", "🎈🎈🎈"].map(unchanged)),
        sample("varchar", SHORT_TEXT, &awkward),
        sample("text", T::Text { length_bytes: 2 }, &awkward),
        sample("latin1", SHORT_TEXT, &[(V::Text { bytes: b"\xe4\x80\xff", charset: Charset::Latin1 }, "ä€ÿ")]),
        sample("enum", T::Enum { labels: labels(), bytes: 1 }, &[(V::Enum(0), ""), (V::Enum(2), "it's \"b\""), (V::Enum(3), "订单")]),
        sample("set", T::Set { labels: labels(), bytes: 1 }, &[(V::Set(0), ""), (V::Set(7), "a,it's \"b\",订单")]),
        sample("json", T::Json, &[
            (V::JsonText(br#"{"a": [1, 2.50, "\u0001\""]}"#), r#"{"a": [1, 2.50, "\u0001\""]}"#),
            (V::JsonText(b"null"), "null"),
        ]),
        sample("binary", T::Binary { bytes: 3 }, &[(V::Bytes(b""), "000000"), (V::Bytes(b"\x01\xff"), "01ff00")]),
        sample("varbinary", T::VarBinary { max_bytes: 4 }, &[(V::Bytes(b""), ""), (V::Bytes(b"\0\x01\x02\xff"), "000102ff")]),
        sample("blob", T::Blob { length_bytes: 2 }, &[(V::Bytes(b""), ""), (V::Bytes(b"\\N"), "5c4e")]),
        sample("geometry", T::Geometry, &[(V::Geometry(b"\0\0\0\0\x01\x07\0\0\0\0\0\0\0"), "00000000010700000000000000")]),
        sample("vector", T::Vector, &[(V::Vector(b"\0\0\x80\x3f\0\0\x20\xc0"), "[1.0,-2.5]")]),
        sample("uuid", T::Uuid, &[(V::Uuid([0xff; 16]), "ffffffff-ffff-ffff-ffff-ffffffffffff")]),
        sample("inet4", T::Inet4, &[(V::Inet4([0; 4]), "0.0.0.0"), (V::Inet4([255; 4]), "255.255.255.255")]),
        sample("inet6", T::Inet6, &[(V::Inet6([0; 16]), "::"), (V::Inet6([0xff; 16]), "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff")]),
    ]
}

/// Text that only JSON can represent.
pub(super) fn beyond_csv() -> Vec<Sample> {
    vec![sample("separators", SHORT_TEXT, &["a\u{1}b", "a\u{2}b", "\\N"].map(unchanged))]
}

/// Every type that CSV can represent.
pub(super) fn all() -> Vec<Sample> {
    [numbers(), times(), texts()].concat()
}

/// Key columns, with values that are easily mistaken for the first one.
#[rustfmt::skip]
fn keys() -> Vec<Sample> {
    let last = |micros| at(date(9999, 12, 31), [23, 59, 59], micros);
    vec![
        sample("bigint", T::BigInt { unsigned: false }, &[(V::Int(i64::MIN), "-9223372036854775808"), (V::Int(i64::MIN + 1), "-9223372036854775807")]),
        sample("bigint_u", T::BigInt { unsigned: true }, &[(V::UInt(u64::MAX), "18446744073709551615"), (V::UInt(u64::MAX - 1), "18446744073709551614")]),
        sample("decimal", T::Decimal { precision: 38, scale: 10 }, &[
            decimal("-9999999999999999999999999999.9999999999"),
            decimal("-9999999999999999999999999999.9999999998"),
        ]),
        sample("date", T::Date, &[(V::Date(date(1000, 1, 1)), "1000-01-01"), (V::Date(date(1000, 1, 2)), "1000-01-02")]),
        sample("datetime6", T::DateTime { fsp: 6 }, &[(last(999_999), "9999-12-31 23:59:59.999999"), (last(999_998), "9999-12-31 23:59:59.999998")]),
        sample("varbinary", T::VarBinary { max_bytes: 4 }, &[(V::Bytes(b"\xff"), "ff"), (V::Bytes(b"\xff\0"), "ff00")]),
        sample("varchar", SHORT_TEXT, &["a", "A", "a ", "", "ä", "a'\\"].map(unchanged)),
    ]
}

/// A scratch table with the sample columns followed by `id`, which numbers its rows from 1.
#[derive(Debug)]
pub(super) struct Filled<'c> {
    pub(super) table: Table<'c>,
    pub(super) changes: Vec<Change<'static>>,
    /// For each row, the expected text of each sample column.
    pub(super) texts: Vec<Vec<Option<&'static str>>>,
}

impl<'c> Filled<'c> {
    /// Row n has the nth value of each column. The last row has only NULLs.
    pub(super) async fn with_values(
        cx: &'c Context<'c>,
        mode: Mode,
        encoding: Encoding,
        samples: &[Sample],
    ) -> Result<Self, Problem> {
        let count = samples.iter().map(|sample| sample.values.len()).max().unwrap_or(0);
        let rows = (0..=count).map(|n| samples.iter().map(|sample| sample.values.get(n).copied()).collect());
        Self::load(cx, mode, encoding, samples, vec![samples.len()], rows.collect()).await
    }

    /// A table with a composite key. Each row differs from the first in one key column.
    pub(super) async fn with_keys(cx: &'c Context<'c>) -> Result<Self, Problem> {
        let samples = keys();
        let first: Vec<Option<Value>> = samples.iter().map(|sample| sample.values.first().copied()).collect();
        let mut rows = vec![first.clone()];
        for (changed, sample) in samples.iter().enumerate() {
            for value in sample.values.iter().skip(1) {
                rows.push(
                    first.iter().enumerate().map(|(i, v)| if i == changed { Some(*value) } else { *v }).collect(),
                );
            }
        }
        Self::load(cx, Mode::Upsert, Encoding::Auto, &samples, (0..samples.len()).collect(), rows).await
    }

    async fn load(
        cx: &'c Context<'c>,
        mode: Mode,
        encoding: Encoding,
        samples: &[Sample],
        key: Vec<usize>,
        rows: Vec<Vec<Option<Value>>>,
    ) -> Result<Self, Problem> {
        let columns = samples.iter().map(|sample| sample.column.clone()).chain([column("id", INT)]).collect();
        let table = Table::plan(cx, mode, key, columns)?.create().await?;
        let change = |(id, row): (i64, &Vec<Option<Value>>)| {
            let values = row.iter().map(|value| value.map_or(V::Null, |(value, _)| value));
            Change::new(Op::Create, id, values.chain([V::Int(id)]))
        };
        let changes: Vec<Change<'static>> = (1..).zip(&rows).map(change).collect();
        table.load_as(encoding, &changes).await?;
        let texts = rows.iter().map(|row| row.iter().map(|value| value.map(|(_, text)| text)).collect()).collect();
        Ok(Self { table, changes, texts })
    }

    /// The sample columns.
    pub(super) fn columns(&self) -> &[Column] {
        self.table.schema.columns.split_last().map_or(&[], |(_id, samples)| samples)
    }
}
