//! Parses the constant after DEFAULT, and predicts the default that the server stores for it.
//!
//! A default is predicted only for the forms listed in [`Literal::stored`]. Servers round, convert or reinterpret the
//! others in ways that differ between versions.

use millstream_binlog::{Column, ColumnType};

use crate::schema::ddl::cursor::Cursor;
use crate::schema::ddl::session::Session;
use crate::schema::ddl::token::Token;
use crate::schema::default::ColumnDefault;
use crate::schema::exact::labels;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Literal {
    /// The column has no default.
    #[default]
    Missing,
    Null,
    /// Digits with an optional minus sign and fraction, as the server would print them.
    Number(String),
    /// Such digits with the exponent 0, as some drivers write a float.
    Real(String),
    /// A quoted string.
    Text(String),
    /// `b'101'`.
    Bits(u64),
    /// A function whose result is the same for all rows of a statement.
    Function(Function),
    /// A constant or such a function in brackets. The server treats it as an expression.
    Bracketed(Box<Self>),
    /// Another expression, or a constant in another form.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    /// `CURRENT_TIMESTAMP` or a synonym, with its fractional digits.
    Now(u8),
    /// `CURRENT_DATE` or its synonym.
    Today,
    /// `JSON_ARRAY()` or `JSON_OBJECT()`, with its result.
    EmptyDocument(&'static str),
}

fn is_digits(bytes: &[u8]) -> bool {
    !bytes.is_empty() && bytes.iter().all(u8::is_ascii_digit)
}

/// Parses what follows DEFAULT.
pub(crate) fn literal(c: &mut Cursor<'_>) -> Option<Literal> {
    if !c.is_symbol(b'(') {
        return bare(c);
    }

    let mut inside = c.clone();
    c.skip_brackets()?;
    inside.take_symbol(b'(');
    let only = bare(&mut inside).filter(|_| inside.is_symbol(b')'));
    Some(only.map_or(Literal::Other, |only| Literal::Bracketed(Box::new(only))))
}

fn bare(c: &mut Cursor<'_>) -> Option<Literal> {
    let minus = c.take_symbol(b'-');
    if !minus {
        c.take_symbol(b'+');
    }
    if c.is_symbol(b'.') || matches!(c.peek(), Some(Token::Word([b'0'..=b'9', ..]))) {
        return Some(number(c, minus));
    }
    let found = match c.peek()? {
        Token::Text(_) => text(c),
        Token::Word(_) => word(c)?,
        Token::Name(_) | Token::Symbol(_) | Token::Bad => return None,
    };
    Some(if minus { Literal::Other } else { found })
}

/// Parses a number. The tokenizer splits it at a point and at the sign of an exponent.
fn number(c: &mut Cursor<'_>, minus: bool) -> Literal {
    let part = |c: &mut Cursor<'_>| match c.peek() {
        Some(Token::Word(digits @ [b'0'..=b'9', ..])) => {
            let digits = String::from_utf8_lossy(digits).into_owned();
            c.next();
            digits
        }
        _ => String::new(),
    };
    let mut whole = part(c);
    let mut fraction = c.take_symbol(b'.').then(|| part(c));
    if fraction.as_ref().unwrap_or(&whole).ends_with(['e', 'E']) && (c.take_symbol(b'-') || c.take_symbol(b'+')) {
        part(c);
    }

    let last = fraction.as_mut().unwrap_or(&mut whole);
    let is_real = last.ends_with("e0");
    last.truncate(last.len().saturating_sub(if is_real { "e0".len() } else { 0 }));

    let digits = fraction.as_ref().map_or_else(|| whole.clone(), |fraction| format!("{whole}.{fraction}"));
    let is_plain = is_digits(whole.as_bytes())
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(|fraction| is_digits(fraction.as_bytes()))
        && !(minus && digits.bytes().all(|b| matches!(b, b'0' | b'.')));
    let text = format!("{}{digits}", if minus { "-" } else { "" });
    match (is_plain, is_real) {
        (true, false) => Literal::Number(text),
        (true, true) => Literal::Real(text),
        (false, _) => Literal::Other,
    }
}

/// Parses adjacent string literals, which the server concatenates.
fn text(c: &mut Cursor<'_>) -> Literal {
    // `0x31` is 49 in a numeric column and '1' in a text column.
    let hexadecimal = c.is_hexadecimal();
    let mut bytes = Vec::new();
    while let Some(Token::Text(part)) = c.peek() {
        bytes.extend_from_slice(part);
        c.next();
    }
    String::from_utf8(bytes).ok().filter(|_| !hexadecimal).map_or(Literal::Other, Literal::Text)
}

/// Parses a keyword, a function call, or a string with a prefix such as `_utf8`.
fn word(c: &mut Cursor<'_>) -> Option<Literal> {
    let word = c.name()?.to_ascii_lowercase();
    let arguments = if c.is_symbol(b'(') { Some(c.brackets()?) } else { None };
    if let Some(function) = function(&word, arguments.as_deref()) {
        return Some(Literal::Function(function));
    }

    let string = matches!(c.peek(), Some(Token::Text(_))).then(|| text(c));
    Some(match (word.as_str(), string) {
        ("null", None) => Literal::Null,
        ("true", None) => Literal::Number("1".to_owned()),
        ("false", None) => Literal::Number("0".to_owned()),
        ("b", Some(Literal::Text(digits))) => u64::from_str_radix(&digits, 2).map_or(Literal::Other, Literal::Bits),
        // Non-ASCII bytes would be interpreted in the introducer's character set rather than the client's.
        ("n" | "_utf8" | "_utf8mb3" | "_utf8mb4" | "_latin1" | "_ascii", Some(Literal::Text(text)))
            if text.is_ascii() =>
        {
            Literal::Text(text)
        }
        _ => Literal::Other,
    })
}

/// Without brackets, a name that is not reserved refers to a column.
fn function(name: &str, arguments: Option<&[Token<'_>]>) -> Option<Function> {
    Some(match (name, arguments) {
        ("current_timestamp" | "localtimestamp", None | Some([])) | ("now", Some([])) => Function::Now(0),
        ("current_timestamp" | "localtimestamp" | "now", Some([Token::Word(digits)])) => {
            Function::Now(str::from_utf8(digits).ok()?.parse().ok()?)
        }
        ("current_date", None | Some([])) | ("curdate", Some([])) => Function::Today,
        ("json_array", Some([])) => Function::EmptyDocument("[]"),
        ("json_object", Some([])) => Function::EmptyDocument("{}"),
        _ => return None,
    })
}

impl Literal {
    /// The default that the server stores for `column`.
    pub(crate) fn stored(&self, column: &Column, session: &Session<'_>) -> ColumnDefault {
        use ColumnType as T;
        let text = match (self, &column.ty) {
            (Self::Missing, _) if !column.nullable => return ColumnDefault::Zero,
            // MariaDB can make such a TIMESTAMP NOT NULL, with the current time as its default.
            (Self::Null, _) if !column.nullable => None,
            (Self::Real(text), T::Float | T::Double) => Some(text.clone()),
            (Self::Missing | Self::Null, _) => return ColumnDefault::Null,
            (Self::Bits(bits), T::Bit { .. }) => Some(format!("b'{bits:b}'")),
            (Self::Number(text), T::Bit { .. }) => text.parse::<u64>().ok().map(|bits| format!("b'{bits:b}'")),
            // A number selects a label by its position in some versions, and by its text in others.
            (Self::Number(_), T::Enum { .. } | T::Set { .. })
            | (Self::Bits(_) | Self::Real(_) | Self::Function(_) | Self::Bracketed(_) | Self::Other, _) => None,
            (Self::Text(text), _) if text.is_empty() && session.empty_is_null() => None,
            (Self::Text(text) | Self::Number(text), _) => {
                stored_text(text, column, session.is_strict()).filter(|_| session.preserves(text, column.charset))
            }
        };
        text.map_or(ColumnDefault::Unknown, ColumnDefault::Text)
    }
}

fn stored_text(text: &str, column: &Column, strict: bool) -> Option<String> {
    use ColumnType as T;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let significant = fraction.trim_end_matches('0');
    let has_digits = |most: u8| is_digits(fraction.as_bytes()) && significant.len() <= usize::from(most);
    let is_number = is_digits(whole.strip_prefix('-').unwrap_or(whole).as_bytes()) && is_digits(fraction.as_bytes());
    let is_negative_zero = text.starts_with('-') && !text.contains(|c| matches!(c, '1'..='9'));
    let shape: String = whole.chars().map(|c| if c.is_ascii_digit() { '0' } else { c }).collect();
    let fits = |text: &str, max_bytes: u32| {
        u32::try_from(text.chars().count()).ok().and_then(|n| n.checked_mul(column.charset.max_char_bytes()))
            <= Some(max_bytes)
    };
    let is_exact = match &column.ty {
        T::TinyInt { .. } | T::SmallInt { .. } | T::MediumInt { .. } | T::Int { .. } | T::BigInt { .. } => {
            return (is_number && has_digits(0) && !is_negative_zero).then(|| whole.to_owned());
        }
        T::Decimal { scale, .. } if is_number && has_digits(*scale) && !is_negative_zero => {
            return Some(decimal(whole, significant, usize::from(*scale)));
        }
        T::Float | T::Double => is_number && !is_negative_zero,
        T::Char { .. } => return Some(text.trim_end_matches(' ').to_owned()),
        T::VarChar { max_bytes } | T::VarBinary { max_bytes } => fits(text, *max_bytes),
        T::Binary { bytes } => usize::try_from(*bytes) == Ok(text.len()),
        T::Year => text == "0000" || text.parse::<u16>().is_ok_and(|year| (1901..=2155).contains(&year)),
        T::Date => shape == "0000-00-00" && whole == text,
        T::DateTime { fsp } => {
            shape == "0000-00-00 00:00:00" && has_digits(*fsp) || shape == "0000-00-00" && whole == text
        }
        T::Time { fsp } => {
            ["00:00:00", "000:00:00"].contains(&shape.trim_start_matches('-')) && has_digits(*fsp) && !is_negative_zero
        }
        // Only the zero TIMESTAMP is predictable. Any other value depends on the session's time zone.
        T::Timestamp { .. } => whole == "0000-00-00 00:00:00" && has_digits(0),
        T::Enum { .. } | T::Set { .. } => strict || labels(&column.ty).is_some_and(|labels| are_distinct(labels)),
        _ => false,
    };
    is_exact.then(|| text.to_owned())
}

/// Whether no two labels are equal in any collation. Only strict mode rejects such duplicates; otherwise a value gets
/// the first label that it equals.
pub(crate) fn are_distinct(labels: &[String]) -> bool {
    let is_plain = |label: &String| label.bytes().all(|b| b.is_ascii_graphic() || b == b' ');
    let folded: std::collections::BTreeSet<String> = labels.iter().map(|label| label.to_ascii_lowercase()).collect();
    labels.iter().all(is_plain) && folded.len() == labels.len()
}

/// A decimal number as the server prints it.
fn decimal(whole: &str, fraction: &str, scale: usize) -> String {
    let (sign, digits) = whole.strip_prefix('-').map_or(("", whole), |digits| ("-", digits));
    let point = if scale == 0 { "" } else { "." };
    format!("{sign}{:0>1}{point}{fraction:0<scale$}", digits.trim_start_matches('0'))
}
