//! Generates documents in MySQL's binary JSON format.

use super::encode::{Clock, Sample, date, decimal, integer, packed_date};
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::little;

pub(super) enum Json {
    /// Its bytes start with its type.
    Scalar(Sample),
    /// The keys are in the server's order: by length, then by bytes.
    Object(Vec<(Sample, Self)>),
    Array(Vec<Self>),
}

impl Json {
    pub(super) fn new(c: &mut Choices<'_>, depth: usize) -> Self {
        let ty = c.pick(&[4, 5, 6, 7, 8, 9, 10, 11, 12, 12, 15, 15, 15, 0, 0, 2, 2][..if depth < 3 { 17 } else { 13 }]);
        if ty >= 4 {
            return Self::Scalar(scalar(c, ty));
        }

        let (count, depth) = if c.is_large(6) { (c.pick(&[255, 256, 257]), 3) } else { (c.below(4), depth + 1) };
        if ty == 2 {
            return Self::Array((0..count).map(|_| Self::new(c, depth)).collect());
        }
        let mut members = Vec::from_iter((0..count).map(|at| (key(c, at), Self::new(c, depth))));
        members.sort_by_key(|((key, _), _)| (key.len(), key.clone()));
        members.dedup_by_key(|((key, _), _)| key.clone());
        Self::Object(members)
    }

    /// A document that is nested almost as deeply as the server allows.
    pub(super) fn deep(c: &mut Choices<'_>) -> Self {
        (0..96).fold(Self::new(c, 0), |inner, _| Self::Array(vec![inner]))
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::Scalar((_, text)) => text.clone(),
            Self::Object(members) => {
                let members = members.iter().map(|((_, key), value)| format!("{key}: {}", value.text()));
                format!("{{{}}}", Vec::from_iter(members).join(", "))
            }
            Self::Array(cells) => format!("[{}]", Vec::from_iter(cells.iter().map(Self::text)).join(", ")),
        }
    }

    /// The type byte and the value.
    pub(super) fn encode(&self, c: &mut Choices<'_>) -> Vec<u8> {
        let (ty, keys, values) = match self {
            Self::Scalar((bytes, _)) => return bytes.clone(),
            Self::Object(members) => {
                let (keys, values) = members.iter().map(|((key, _), value)| (&**key, value.encode(c))).unzip();
                (0, keys, values)
            }
            Self::Array(cells) => (2, Vec::new(), Vec::from_iter(cells.iter().map(|cell| cell.encode(c)))),
        };

        let small = container(c, &keys, &values, 2);
        if small.len() <= 0xffff && !c.flag() {
            return [vec![ty], small].concat();
        }
        [vec![ty + 1], container(c, &keys, &values, 4)].concat()
    }
}

fn scalar(c: &mut Choices<'_>, ty: u8) -> Sample {
    let (bytes, text) = match ty {
        4 => {
            let (code, text) = c.pick(&[(0, "null"), (1, "true"), (2, "false")]);
            (vec![code], text.into())
        }
        5..11 => integer(c, 2 << ((ty - 5) / 2), matches!(ty, 6 | 8 | 10)),
        11 => {
            // In this range, Rust and MySQL print the same text.
            let n = (c.up_to(1 << 40) as f64 - 5e11) / c.pick(&[1.0, 7.0, 1000.0]);
            (n.to_le_bytes().into(), format!("{n:?}"))
        }
        12 => {
            let (bytes, text) = string(c, usize::MAX);
            (with_length(&bytes), text)
        }
        _ => opaque(c),
    };
    ([vec![ty], bytes].concat(), text)
}

/// The length has seven bits in each byte.
fn with_length(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut n = bytes.len();
    while n >= 128 {
        out.push(n as u8 | 128);
        n /= 128;
    }
    [&out, &[n as u8][..], bytes].concat()
}

fn string(c: &mut Choices<'_>, max_characters: usize) -> Sample {
    let plain = ["a", "/", "é", "🎈", "\x7f"].map(|text| (text, text));
    let short = [("\"", "\\\""), ("\\", "\\\\"), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t")];
    let rare = [("\x08", "\\b"), ("\x0c", "\\f"), ("\0", "\\u0000"), ("\x1a", "\\u001a"), ("\x1f", "\\u001f")];
    let (raw, escaped): (String, String) = c.list(&[plain, short, rare].concat(), max_characters).into_iter().unzip();
    (raw.into(), format!("\"{escaped}\""))
}

/// A key has less than 64 KiB.
pub(super) fn key(c: &mut Choices<'_>, number: usize) -> Sample {
    if number < 4 && !c.flag() { string(c, 16_383) } else { (format!("k{number}").into(), format!("\"k{number}\"")) }
}

fn opaque(c: &mut Choices<'_>) -> Sample {
    let ty = c.pick(&[246, 246, 7, 10, 11, 12, 252]);
    let (bytes, text) = match ty {
        246 => {
            let precision = 1 + c.below(81);
            let scale = c.below(precision + 1);
            let (bytes, text) = decimal(c, precision, scale);
            ([vec![precision as u8, scale as u8], bytes].concat(), text)
        }
        10 => {
            let (parts, text) = date(c);
            (little(packed_date(parts) << 41, 8), text)
        }
        11 => {
            let mut clock = Clock::new(c, 838, 6);
            (little(clock.sign(c) * clock.with_bytes(clock.in_base(64)), 8), clock.text)
        }
        252 => {
            let groups = c.list(&[(b"abc", "YWJj"), (b"\xfb\xff\0", "+/8A")], 50);
            let lines =
                Vec::from_iter(groups.chunks(19).map(|line| String::from_iter(line.iter().map(|group| group.1))));
            (groups.iter().flat_map(|group| *group.0).collect(), format!("base64:type252:{}", lines.join("\\n")))
        }
        _ => {
            let ((parts, date), clock) = (date(c), Clock::new(c, 23, 6));
            (
                little(clock.with_bytes(packed_date(parts) << 17 | clock.in_base(64)), 8),
                format!("{date} {}", clock.text),
            )
        }
    };
    ([vec![ty], with_length(&bytes)].concat(), if ty == 246 { text } else { format!("\"{text}\"") })
}

/// `width` is the size of a count or an offset. An array has no keys.
fn container(c: &mut Choices<'_>, keys: &[&[u8]], values: &[Vec<u8>], width: usize) -> Vec<u8> {
    let head = 2 * width + keys.len() * (width + 2) + values.len() * (1 + width);
    let mut entries = Vec::new();
    let mut data: Vec<u8> = Vec::new();
    for key in keys {
        entries.extend([little(head + data.len(), width), little(key.len(), 2)].concat());
        data.extend(*key);
    }
    for value in values {
        if matches!((value[0], width), (4..=6, _) | (7 | 8, 4)) {
            entries.extend(value.iter().chain(&[0; 4]).take(1 + width));
        } else {
            // Partial updates leave holes.
            data.extend(vec![0xee; c.below(3)]);
            entries.extend([vec![value[0]], little(head + data.len(), width)].concat());
            data.extend(&value[1..]);
        }
    }
    [little(values.len(), width), little(head + data.len(), width), entries, data].concat()
}
