//! Reads literals as a server does, and compares them with the values from which they were written.

use millstream_binlog::reader::Field;
use millstream_binlog::sql::{hex_literal, quote_name, quote_text};
use millstream_binlog::{Charset, Column, ColumnType, ColumnValue};

use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::hex;

#[derive(Debug, PartialEq)]
enum Literal {
    Quoted(String),
    /// The character set, and the digits.
    Hex(String, String),
    Word(String),
}

/// Input: the choice of a character set, then a text or the bits of a number.
pub(crate) fn run(data: &[u8]) {
    let Some((first, bytes)) = data.split_first() else { return };
    let charset = Choices::new(&[*first]).pick(&[Charset::Utf8mb4, Charset::Latin1, Charset::Utf16, Charset::Sjis]);
    let text = String::from_utf8_lossy(bytes);

    assert_eq!(utf8(read(&quote_text(&text))), text);
    assert_eq!(read(&hex_literal(bytes, charset)), Literal::Hex(charset.name().into(), hex(bytes)));
    assert_eq!(read(&hex_literal(bytes, Charset::Binary)), Literal::Hex("binary".into(), hex(bytes)));

    let name = quote_name(&text);
    let inside = name.strip_prefix('`').unwrap().strip_suffix('`').unwrap();
    assert!(inside.replace("``", "`") == text && !inside.replace("``", "").contains('`'), "{name}");

    let written = |ty, value| {
        let mut out = b"kept".to_vec();
        Column { name: "c".into(), ty, nullable: true, charset, collation: 0 }.write_literal(value, &mut out).unwrap();
        read(str::from_utf8(&out).unwrap().strip_prefix("kept").unwrap())
    };
    match written(ColumnType::Text { length_bytes: 4 }, ColumnValue::Text { bytes, charset }) {
        Literal::Quoted(text) if charset == Charset::Utf16 => {
            assert_eq!(Vec::from_iter(text.encode_utf16().flat_map(u16::to_be_bytes)), bytes);
        }
        Literal::Quoted(text) if charset == Charset::Latin1 => assert_eq!(text.chars().count(), bytes.len()),
        Literal::Quoted(text) => {
            assert_eq!(text.as_bytes(), bytes);
            assert!(charset == Charset::Utf8mb4 || text.is_ascii() && !text.contains('\\'));
        }
        other => assert_eq!(other, Literal::Hex(charset.name().into(), hex(bytes))),
    }

    if let Some(float) = bytes.first_chunk().map(|bits| f32::from_le_bytes(*bits)).filter(|n| n.is_finite()) {
        check_float(&written(ColumnType::Float, ColumnValue::Float(float)), float);
    }
    if let Some(double) = bytes.first_chunk().map(|bits| f64::from_le_bytes(*bits)).filter(|n| n.is_finite()) {
        assert_eq!(number(&written(ColumnType::Double, ColumnValue::Double(double))).to_bits(), double.to_bits());
    }
}

/// Checks the literal of a field whose text is `expected`.
pub(super) fn check(field: Field<'_>, expected: &str) {
    let value = field.value().unwrap();
    if let ColumnValue::Json(_) = value {
        return check_json(field, expected);
    }

    let literal = read(&field.literal().unwrap());
    match (value, &literal) {
        (ColumnValue::Float(float), _) => check_float(&literal, float),
        (ColumnValue::Double(double), _) => assert_eq!(number(&literal).to_bits(), double.to_bits()),
        (ColumnValue::Enum(n) | ColumnValue::Year(n), _) => assert_eq!(literal, Literal::Word(n.to_string())),
        (ColumnValue::Set(n), _) => assert_eq!(literal, Literal::Word(n.to_string())),
        (ColumnValue::Int(_) | ColumnValue::UInt(_) | ColumnValue::Bit(_) | ColumnValue::Decimal { .. }, _) => {
            assert_eq!(literal, Literal::Word(expected.into()));
        }
        (ColumnValue::Text { bytes, charset }, Literal::Hex(name, digits)) => {
            assert_eq!((&**name, digits), (charset.name(), &hex(bytes)));
        }
        (ColumnValue::Compressed { value, charset }, Literal::Hex(name, digits)) => {
            let mut bytes = Vec::new();
            value.inflate(usize::MAX, &mut bytes).unwrap();
            assert_eq!((&**name, digits), (charset.name(), &hex(&bytes)));
        }
        (_, Literal::Hex(name, digits)) => assert_eq!((&**name, &*format!("0x{digits}")), ("binary", expected)),
        _ => assert_eq!(literal, Literal::Quoted(expected.into())),
    }
}

fn check_float(literal: &Literal, expected: f32) {
    let read = number(literal);
    assert!(read.abs() <= f32::MAX.into() && (read as f32).to_bits() == expected.to_bits(), "{literal:?}");
}

/// Without an exponent, a number is a DECIMAL, which has no negative zero and at most 30 digits after the point.
fn number(literal: &Literal) -> f64 {
    let Literal::Word(word) = literal else { panic!("{literal:?} is not a number") };
    assert!(word.contains('e') || word != "-0" && word.split_once('.').is_none_or(|(_, rest)| rest.len() <= 30));
    word.parse().unwrap()
}

fn check_json(field: Field<'_>, expected: &str) {
    let sql = match field.literal() {
        Ok(sql) => sql,
        Err(error) => {
            let is_long_time = |text: &str| {
                text.split_once(':').is_some_and(|(hours, _)| hours.parse().is_ok_and(|hours: i32| hours.abs() >= 32))
            };
            return assert!(expected.contains("base64:type") || expected.split('"').any(is_long_time), "{error}");
        }
    };
    if sql.starts_with(['\'', '_']) {
        return assert_eq!(utf8(read(&sql)), expected);
    }

    // Only a server can evaluate these.
    if !expected.contains("base64:type") && !sql.contains("JSON_TABLE") {
        let mut rest = sql.as_str();
        assert_eq!((&*evaluated(&mut rest), rest), (expected, ""));
    }
}

fn take(rest: &mut &str, prefix: &str) -> bool {
    rest.strip_prefix(prefix).map(|after| *rest = after).is_some()
}

/// Evaluates an expression, and prints it as JSON.
fn evaluated(rest: &mut &str) -> String {
    for (function, open, close) in [("JSON_ARRAY(", '[', ']'), ("JSON_OBJECT(", '{', '}')] {
        if !take(rest, function) {
            continue;
        }
        let mut members = Vec::new();
        while !take(rest, ")") {
            assert!(members.is_empty() || take(rest, ", "));
            let first = evaluated(rest);
            let is_pair = open == '{' && take(rest, ", ");
            members.push(if is_pair { format!("{first}: {}", evaluated(rest)) } else { first });
        }
        return format!("{open}{}{close}", members.join(", "));
    }

    if take(rest, "CAST(") {
        let inner = if rest.starts_with('\'') { utf8(next(rest)) } else { evaluated(rest) };
        assert!(take(rest, " AS JSON)") || take(rest, " AS UNSIGNED)"));
        return inner;
    }
    if ["DATE", "TIMESTAMP", "TIME"].iter().any(|keyword| take(rest, keyword)) {
        return format!("\"{}\"", utf8(next(rest)));
    }

    match next(rest) {
        Literal::Word(word) => word.trim_end_matches('.').trim_end_matches("e0").to_owned(),
        text => format!("\"{}\"", String::from_iter(utf8(text).chars().map(json_character))),
    }
}

fn json_character(c: char) -> String {
    match c {
        '\x08' => r"\b".into(),
        '\x0c' => r"\f".into(),
        '"' | '\\' | '\t' | '\n' | '\r' => c.escape_default().to_string(),
        '\0'..' ' => format!("\\u{:04x}", u32::from(c)),
        _ => c.into(),
    }
}

fn utf8(literal: Literal) -> String {
    match literal {
        Literal::Quoted(text) => text,
        Literal::Hex(charset, digits) if charset == "utf8mb4" => {
            let byte = |pair| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
            String::from_utf8(digits.as_bytes().chunks(2).map(byte).collect()).unwrap()
        }
        other => panic!("{other:?} is not text"),
    }
}

fn read(mut sql: &str) -> Literal {
    assert!(!sql.contains(|c: char| c.is_control() || matches!(c, '\u{200b}'..='\u{200f}' | '\u{202e}')), "{sql:?}");
    let literal = next(&mut sql);
    assert_eq!(sql, "");
    literal
}

fn next(rest: &mut &str) -> Literal {
    fn until(rest: &mut &str, ends: &[char]) -> String {
        let (word, after) = rest.split_at(rest.find(ends).unwrap_or(rest.len()));
        *rest = after;
        word.to_owned()
    }

    let charset = if take(rest, "_") { until(rest, &[' ']) } else { "binary".to_owned() };
    if take(rest, " X'") || take(rest, "X'") {
        let digits = until(rest, &['\'']);
        assert!(take(rest, "'"));
        return Literal::Hex(charset, digits);
    }
    if take(rest, "0x") {
        assert!(!rest.is_empty());
        return Literal::Hex(charset, until(rest, &[]));
    }
    if !take(rest, "'") {
        return Literal::Word(until(rest, &[',', ')', ' ']));
    }

    const ESCAPES: [(&str, char); 8] = [
        ("''", '\''),
        (r"\\", '\\'),
        (r"\0", '\0'),
        (r"\b", '\x08'),
        (r"\t", '\t'),
        (r"\n", '\n'),
        (r"\r", '\r'),
        (r"\Z", '\x1a'),
    ];
    let mut text = until(rest, &['\'', '\\']);
    while let Some((_, character)) = ESCAPES.iter().find(|(escape, _)| take(rest, escape)) {
        text.push(*character);
        text += &until(rest, &['\'', '\\']);
    }
    assert!(take(rest, "'"), "{rest}");
    Literal::Quoted(text)
}
