//! The functions that the simulator computes, as the BEs do.

use super::value::{Bound, Value};
use crate::clock::{civil_from_days, days_from_civil};
use crate::types::{ColType, VARCHAR_MAX};
use md5::{Digest, Md5};

/// A scalar function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Function {
    Md5,
    Concat,
    /// Joins with a separator, skipping NULLs.
    ConcatWs,
    Repeat,
    /// The length of a string in bytes.
    Length,
    CharLength,
    /// Returns the first argument that is not NULL.
    Coalesce,
    If,
    SecondsAdd,
    /// The number that this function takes from a date.
    DatePart(&'static str),
    Substr,
    Conv,
    Lower,
    Upper,
    /// Removes trailing spaces, but no other white space.
    Rtrim,
    Replace,
    Regexp,
    Murmur32,
    Crc32,
    /// One of `+ - * %` over whole numbers.
    Whole(char),
    /// One of `+ - * / %` over doubles.
    Double(char),
    Negative,
}

const TEXT: ColType = ColType::Varchar(VARCHAR_MAX);
const DATE_PARTS: [&str; 10] =
    ["year", "quarter", "month", "day", "dayofmonth", "dayofweek", "dayofyear", "weekday", "hour", "to_days"];
/// The seed of Doris' `murmur_hash3_32`.
const MURMUR_SEED: u32 = 104_729;

/// The aggregate function of that name.
pub(super) fn aggregate(name: &str) -> Option<&'static str> {
    ["count", "sum", "min", "max", "max_by", "min_by"].into_iter().find(|known| *known == name)
}

/// Resolves a function and its result type.
pub(super) fn function(name: &str, arguments: &[Bound]) -> Option<(Function, ColType)> {
    let whole = |ty: ColType| {
        matches!(ty, ColType::TinyInt | ColType::SmallInt | ColType::Int | ColType::BigInt | ColType::LargeInt)
    };
    Some(match (name, arguments) {
        ("md5", [_]) => (Function::Md5, ColType::Varchar(32)),
        ("concat", [_, ..]) => (Function::Concat, TEXT),
        ("concat_ws", [_, _, ..]) => (Function::ConcatWs, TEXT),
        ("repeat", [_, _]) => (Function::Repeat, TEXT),
        ("length", [_]) => (Function::Length, ColType::Int),
        ("char_length" | "character_length", [_]) => (Function::CharLength, ColType::Int),
        ("ifnull" | "nvl", [first, _]) | ("coalesce", [first, ..]) => (Function::Coalesce, first.ty),
        ("if", [_, a, b]) if whole(a.ty) && whole(b.ty) => (Function::If, ColType::BigInt),
        ("seconds_add", [time, seconds]) if matches!(time.ty, ColType::DateTime(_)) && whole(seconds.ty) => {
            (Function::SecondsAdd, time.ty)
        }
        (_, [time]) if DATE_PARTS.contains(&name) && matches!(time.ty, ColType::Date | ColType::DateTime(_)) => {
            let ty = if name == "to_days" { ColType::Int } else { ColType::SmallInt };
            (Function::DatePart(DATE_PARTS.into_iter().find(|part| *part == name)?), ty)
        }
        ("substr" | "substring", [_, _] | [_, _, _]) => (Function::Substr, TEXT),
        ("conv", [_, _, _]) => (Function::Conv, TEXT),
        ("lower" | "lcase", [_]) => (Function::Lower, TEXT),
        ("upper" | "ucase", [_]) => (Function::Upper, TEXT),
        ("murmur_hash3_32", [_, ..]) => (Function::Murmur32, ColType::Int),
        ("rtrim", [_]) => (Function::Rtrim, TEXT),
        ("replace", [_, _, _]) => (Function::Replace, TEXT),
        ("regexp", [_, _]) => (Function::Regexp, ColType::Boolean),
        ("crc32", [_]) => (Function::Crc32, ColType::BigInt),
        ("negative", [of]) if whole(of.ty) || of.ty.is_floating() => (Function::Negative, of.ty),
        ("+" | "-" | "*" | "%" | "DIV", [a, b]) if whole(a.ty) && whole(b.ty) => {
            let large = a.ty == ColType::LargeInt || b.ty == ColType::LargeInt;
            (Function::Whole(name.chars().next()?), if large { ColType::LargeInt } else { ColType::BigInt })
        }
        ("+" | "-" | "*" | "/" | "%", [a, b]) if a.ty.is_floating() || b.ty.is_floating() || name == "/" => {
            (Function::Double(name.chars().next()?), ColType::Double)
        }
        _ => return None,
    })
}

fn text(value: &Value<'_>) -> Option<String> {
    value.as_ref().map(|v| String::from_utf8_lossy(v).into_owned())
}

fn number(value: &Value<'_>) -> Option<i128> {
    text(value)?.parse().ok()
}

impl Function {
    /// Whether numeric arguments are converted to text.
    pub(super) fn takes_text(self) -> bool {
        !matches!(self, Self::Coalesce | Self::Whole(_) | Self::Double(_) | Self::Negative)
    }

    /// Evaluates the function. For most functions, a NULL argument gives NULL.
    pub(super) fn value(self, of: &[Value<'_>], ty: ColType) -> Option<Vec<u8>> {
        if self == Self::Coalesce {
            return of.iter().flatten().next().map(|v| v.clone().into_owned());
        }
        if let (Self::If, [condition, a, b]) = (self, of) {
            let holds = condition.as_deref().is_some_and(|value| value != b"0");
            return if holds { a } else { b }.as_deref().map(<[u8]>::to_vec);
        }
        if let (Self::ConcatWs, [separator, parts @ ..]) = (self, of) {
            return Some(parts.iter().flatten().map(|v| &**v).collect::<Vec<_>>().join(separator.as_deref()?));
        }
        if of.iter().any(Option::is_none) {
            return None;
        }
        let first = of.first()?.as_deref()?;
        Some(match self {
            Self::Coalesce | Self::ConcatWs | Self::If => return None,
            Self::SecondsAdd => seconds_add(&text(&of[0])?, number(&of[1])?.try_into().ok()?)?.into(),
            Self::DatePart(part) => date_part(part, &text(&of[0])?)?.to_string().into(),
            Self::Repeat => first.repeat(usize::try_from(number(&of[1])?).unwrap_or(0)),
            Self::Md5 => hex(&Md5::digest(first)),
            Self::Concat => of.iter().flatten().map(|v| &**v).collect::<Vec<_>>().concat(),
            Self::Length => first.len().to_string().into(),
            Self::CharLength => text(&of[0])?.chars().count().to_string().into(),
            Self::Lower => text(&of[0])?.to_lowercase().into(),
            Self::Upper => text(&of[0])?.to_uppercase().into(),
            Self::Rtrim => text(&of[0])?.trim_end_matches(' ').into(),
            Self::Replace => text(&of[0])?.replace(&text(&of[1])?, &text(&of[2])?).into(),
            Self::Regexp => {
                let pattern = regex_lite::Regex::new(&text(&of[1])?).ok()?;
                u8::from(pattern.is_match(&text(&of[0])?)).to_string().into()
            }
            Self::Substr => substr(&text(&of[0])?, number(&of[1])?, of.get(2).map(number))?.into(),
            Self::Conv => conv(&text(&of[0])?, number(&of[1])?, number(&of[2])?)?.into(),
            Self::Murmur32 => of
                .iter()
                .flatten()
                .fold(MURMUR_SEED, |seed, value| murmur(value, seed))
                .cast_signed()
                .to_string()
                .into(),
            Self::Crc32 => crc32fast::hash(first).to_string().into(),
            Self::Whole(op) => {
                let (a, b) = (number(&of[0])?, number(&of[1])?);
                let result = match op {
                    '+' => a.checked_add(b),
                    '-' => a.checked_sub(b),
                    '*' => a.checked_mul(b),
                    'D' => a.checked_div(b),
                    _ => a.checked_rem(b),
                };
                result?.to_string().into()
            }
            Self::Double(op) => {
                let (a, b): (f64, f64) = (text(&of[0])?.parse().ok()?, text(&of[1])?.parse().ok()?);
                let result = match op {
                    '+' => a + b,
                    '-' => a - b,
                    '*' => a * b,
                    _ if b == 0.0 => return None,
                    '/' => a / b,
                    _ => a % b,
                };
                let mut canonical = Vec::new();
                ty.cast(format!("{result:e}").as_bytes(), &mut canonical).ok()?;
                canonical
            }
            Self::Negative => match first.strip_prefix(b"-") {
                Some(rest) => rest.to_vec(),
                None => [b"-", first].concat(),
            },
        })
    }
}

/// Adds to a time in the form `2026-01-02 03:04:05[.678]`.
fn seconds_add(time: &str, seconds: i64) -> Option<String> {
    let (whole, fraction) = time.split_at_checked(19)?;
    let parts = whole.split(['-', ' ', ':']).map(|part| part.parse().ok()).collect::<Option<Vec<i64>>>()?;
    let [year, month, day, hour, minute, second] = parts[..] else { return None };

    let sum = days_from_civil(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second + seconds;
    let (year, month, day) = civil_from_days(sum.div_euclid(86_400));
    let clock = sum.rem_euclid(86_400);
    Some(format!(
        "{year:04}-{month:02}-{day:02} {:02}:{:02}:{:02}{fraction}",
        clock / 3600,
        clock / 60 % 60,
        clock % 60
    ))
}

fn date_part(part: &str, time: &str) -> Option<i64> {
    let field = |at: core::ops::Range<usize>| time.get(at)?.parse::<i64>().ok();
    let year = field(0..4)?;
    let month = field(5..7)?;
    let day = field(8..10)?;
    let days = days_from_civil(year, month, day);

    Some(match part {
        "year" => year,
        "quarter" => (month + 2) / 3,
        "month" => month,
        // 1970 began on a Thursday.
        "dayofweek" => (days + 4).rem_euclid(7) + 1,
        "weekday" => (days + 3).rem_euclid(7),
        "dayofyear" => days - days_from_civil(year, 1, 1) + 1,
        "to_days" => days + 719_528,
        "hour" => field(11..13).unwrap_or(0),
        _ => day,
    })
}

/// `from` counts characters from 1, or from the end if negative.
fn substr(text: &str, from: i128, length: Option<Option<i128>>) -> Option<String> {
    let chars: Vec<char> = text.chars().collect();
    let count = i128::try_from(chars.len()).ok()?;
    let start = match from {
        0 => return Some(String::new()),
        1.. => from - 1,
        _ => count + from,
    };
    if !(0..count).contains(&start) {
        return Some(String::new());
    }
    let length = length.map_or(Some(count), |length| length)?.clamp(0, count);
    let (start, length) = (usize::try_from(start).ok()?, usize::try_from(length).ok()?);
    Some(chars[start..].iter().take(length).collect())
}

/// Converts a 64-bit integer between bases.
fn conv(text: &str, from: i128, to: i128) -> Option<String> {
    let (from, to) = (u32::try_from(from).ok()?, u64::try_from(to).ok()?);
    if !(2..=36).contains(&from) || !(2..=36).contains(&to) {
        return None;
    }
    let digits = text.trim().chars().map_while(|c| c.to_digit(from));
    let mut value =
        digits.fold(0u64, |value, digit| value.saturating_mul(u64::from(from)).saturating_add(u64::from(digit)));
    let mut out = Vec::new();
    while value > 0 || out.is_empty() {
        out.push(char::from_digit(u32::try_from(value % to).ok()?, 36)?.to_ascii_uppercase());
        value /= to;
    }
    Some(out.into_iter().rev().collect())
}

fn hex(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().flat_map(|b| [b >> 4, b & 15]).map(|digit| b"0123456789abcdef"[usize::from(digit)]).collect()
}

/// MurmurHash3 of 32 bits.
fn murmur(data: &[u8], seed: u32) -> u32 {
    let scramble = |k: u32| k.wrapping_mul(0xcc9e_2d51).rotate_left(15).wrapping_mul(0x1b87_3593);
    let mut h = seed;
    let words = data.chunks_exact(4);
    let rest = words.remainder();
    for word in words {
        h ^= scramble(u32::from_le_bytes([word[0], word[1], word[2], word[3]]));
        h = h.rotate_left(13).wrapping_mul(5).wrapping_add(0xe654_6b64);
    }
    h ^= scramble(rest.iter().rev().fold(0, |k, b| k << 8 | u32::from(*b)));
    h ^= u32::try_from(data.len()).unwrap_or(u32::MAX);
    h = (h ^ h >> 16).wrapping_mul(0x85eb_ca6b);
    h = (h ^ h >> 13).wrapping_mul(0xc2b2_ae35);
    h ^ h >> 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_hashes() {
        for (text, hash) in [
            ("", "d41d8cd98f00b204e9800998ecf8427e"),
            ("a", "0cc175b9c0f1b6a831c399e269772661"),
            (
                "12345678901234567890123456789012345678901234567890123456789012345678901234567890",
                "57edf4a22be3c955ac49da2e2107b67a",
            ),
        ] {
            assert_eq!(String::from_utf8(hex(&Md5::digest(text.as_bytes()))).unwrap(), hash);
        }
        for (text, seed, hash) in [("", 1, 0x514e_28b7), ("test", 0, 0xba6b_d213), ("Hello, world!", 0, 0xc036_3e43)] {
            assert_eq!(murmur(text.as_bytes(), seed), hash);
        }
    }

    #[test]
    fn substr_and_conv_give_known_results() {
        assert_eq!(substr("héllo", 2, Some(Some(3))).as_deref(), Some("éll"));
        assert_eq!(substr("hello", -2, None).as_deref(), Some("lo"));
        assert_eq!(substr("hello", 9, None).as_deref(), Some(""));
        assert_eq!(conv("fffffffffffffff", 16, 10).as_deref(), Some("1152921504606846975"));
        assert_eq!(conv("10", 10, 2).as_deref(), Some("1010"));
    }
}
