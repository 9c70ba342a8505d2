//! Writes a binary JSON document as SQL that keeps the types of its values.

use millstream_wire::codec::{ParseError, Reader};

use super::json::{JsonBinary, Value, opaque, ty, varint, write_value};
use super::literal::text;
use crate::sql::quote::write_hex_literal;
use crate::table::Charset;

/// MySQL's JSON parser can be off by one bit for a number with more digits, or with an exponent.
const EXACT_DIGITS: usize = 15;

pub(super) fn write(json: JsonBinary<'_>, out: &mut Vec<u8>) -> Result<(), String> {
    // This also checks the depth and the size, which bound the recursion below.
    let mut printed = Vec::new();
    json.write_to(&mut printed).map_err(|e| e.to_string())?;

    let root = json.bytes.split_first().map(|(first, body)| Value::new(*first, body));
    match root.transpose().map_err(|e| e.to_string())? {
        Some(root @ Value::Scalar(..)) if !survives_as_text(root) => {
            out.extend_from_slice(b"CAST(");
            expression(root, out).map_err(|e| e.0)?;
            out.extend_from_slice(b" AS JSON)");
        }
        Some(root) if !survives_as_text(root) => expression(root, out).map_err(|e| e.0)?,
        _ => text(&printed, Charset::Utf8mb4, out),
    }
    Ok(())
}

struct Failure(String);

impl From<ParseError> for Failure {
    fn from(error: ParseError) -> Self {
        Self(error.to_string())
    }
}

fn printed(value: Value<'_>) -> Result<Vec<u8>, ParseError> {
    let mut text = Vec::new();
    write_value::<false>(value, 0, usize::MAX, &mut text)?;
    Ok(text)
}

/// Whether the server parses the value's text to the same types and values. It reads an integer as unsigned exactly if
/// it is above 32 bits.
fn survives_as_text(value: Value<'_>) -> bool {
    let is_wide = |data: &[u8]| data.first_chunk().is_some_and(|n| u64::from_le_bytes(*n) > u32::MAX.into());
    match value {
        Value::Container(container) => (0..container.count).all(|i| container.value(i).is_ok_and(survives_as_text)),
        Value::Scalar(ty::INT64, data) => !is_wide(data) || data.get(7).is_some_and(|high| *high >= 0x80),
        Value::Scalar(ty::UINT64, data) => is_wide(data),
        Value::Scalar(ty::DOUBLE, _) => printed(value).is_ok_and(|it| it.len() <= EXACT_DIGITS && !it.contains(&b'e')),
        Value::Scalar(ty::UINT16 | ty::UINT32 | ty::OPAQUE | ty::PLAIN_DOUBLE, _) => false,
        Value::Scalar(..) => true,
    }
}

/// Appends an argument of JSON_ARRAY or JSON_OBJECT.
fn expression(value: Value<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
    let container = match value {
        Value::Scalar(ty, data) => return scalar(ty, data, out),
        Value::Container(container) => container,
    };

    out.extend_from_slice(if container.is_object { b"JSON_OBJECT(" } else { b"JSON_ARRAY(" });
    for i in 0..container.count {
        if i > 0 {
            out.extend_from_slice(b", ");
        }
        if container.is_object {
            text(container.key(i)?, Charset::Utf8mb4, out);
            out.extend_from_slice(b", ");
        }
        expression(container.value(i)?, out)?;
    }
    out.push(b')');
    Ok(())
}

fn scalar(ty: u8, data: &[u8], out: &mut Vec<u8>) -> Result<(), Failure> {
    let mut r = Reader::new(data);
    if ty == ty::STRING {
        let length = varint(&mut r, "json string length")?;
        text(r.bytes(length, "json string")?, Charset::Utf8mb4, out);
        return Ok(());
    }

    let printed = String::from_utf8_lossy(&printed(Value::Scalar(ty, data))?).into_owned();
    let sql = match ty {
        ty::UINT16 | ty::UINT32 | ty::UINT64 => format!("CAST({printed} AS UNSIGNED)"),
        ty::DOUBLE | ty::PLAIN_DOUBLE if !printed.contains('e') => format!("{printed}e0"),
        // MySQL 5.7 takes TRUE and FALSE for numbers.
        ty::LITERAL => format!("CAST('{printed}' AS JSON)"),
        ty::OPAQUE => {
            let field_type = r.u8("json opaque type")?;
            let length = varint(&mut r, "json opaque length")?;
            typed(field_type, r.bytes(length, "json opaque value")?, printed.trim_matches('"'))?
        }
        _ => printed,
    };
    out.extend_from_slice(sql.as_bytes());
    Ok(())
}

/// An expression with the SQL type of an opaque value. No cast yields some of these types, but a column of JSON_TABLE does.
fn typed(field_type: u8, bytes: &[u8], printed: &str) -> Result<String, Failure> {
    let mut hex = Vec::new();
    write_hex_literal(bytes, Charset::Binary, &mut hex);
    let hex = String::from_utf8_lossy(&hex);

    let select = |value: &str, ty: &str, from: &str| {
        format!("(SELECT {value} FROM JSON_TABLE(JSON_ARRAY({from}), '$' COLUMNS (v {ty} PATH '$[0]')) t)")
    };
    let from_text = |ty: &str| select("v", ty, &format!("_utf8mb4 {hex}"));
    let is_text = str::from_utf8(bytes).is_ok();

    Ok(match field_type {
        opaque::DECIMAL if printed.contains('.') => printed.to_owned(),
        opaque::DECIMAL => format!("{printed}."),
        opaque::DATE => format!("DATE'{printed}'"),
        // MySQL 8 stores another time for such a literal.
        opaque::TIME if hours(printed).is_none_or(|hours| hours >= 32) => {
            return Err(Failure("no expression yields a JSON TIME of 32 hours or more".to_owned()));
        }
        opaque::TIME => format!("TIME'{printed}'"),
        opaque::DATETIME => format!("TIMESTAMP'{printed}'"),
        opaque::TIMESTAMP => select("v", "TIMESTAMP(6)", &format!("'{printed}'")),
        opaque::VARBINARY => hex.into_owned(),
        opaque::BLOB => select(&format!("COALESCE(v, {hex})"), "BLOB", ""),
        opaque::BIT if (1..=8).contains(&bytes.len()) => {
            let bits = bytes.iter().fold(0_u64, |bits, byte| bits << 8 | u64::from(*byte));
            select("v", &format!("BIT({})", bytes.len().saturating_mul(8)), &bits.to_string())
        }
        opaque::YEAR if is_text => from_text("YEAR"),
        opaque::TINYBLOB if is_text => from_text("TINYBLOB"),
        opaque::MEDIUMBLOB if is_text => from_text("MEDIUMBLOB"),
        opaque::LONGBLOB if is_text => from_text("LONGBLOB"),
        opaque::BINARY if is_text && bytes.len() < 256 => from_text(&format!("BINARY({})", bytes.len())),
        _ => return Err(Failure(format!("no expression yields its JSON value `base64:type{field_type}`"))),
    })
}

fn hours(time: &str) -> Option<u16> {
    time.trim_start_matches('-').split_once(':')?.0.parse().ok()
}
