//! Generates documents in MySQL's binary JSON format.

use super::encode::{Clock, Sample, date, decimal, integer, packed_date};
use crate::fuzz::choices::Choices;
use crate::fuzz::primitives::little;

/// A value that starts with its type byte.
pub(super) fn value(c: &mut Choices<'_>, depth: usize) -> Sample {
    let ty = c.pick(&[4, 5, 6, 7, 8, 9, 10, 11, 12, 12, 15, 15, 15, 0, 1, 2, 3][..if depth < 3 { 17 } else { 13 }]);
    let (bytes, text) = match ty {
        0..4 => container(c, ty < 2, 2 << (ty % 2), depth),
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
            let (bytes, text) = string(c);
            (with_length(&bytes), text)
        }
        _ => opaque(c),
    };
    ([vec![ty], bytes].concat(), text)
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    let n = bytes.len();
    [if n < 128 { vec![n as u8] } else { vec![n as u8 | 128, (n / 128) as u8] }, bytes.into()].concat()
}

fn string(c: &mut Choices<'_>) -> Sample {
    let plain = ["a", "/", "é", "🎈", "\x7f"].map(|text| (text, text));
    let short = [("\"", "\\\""), ("\\", "\\\\"), ("\n", "\\n"), ("\r", "\\r"), ("\t", "\\t")];
    let rare = [("\x08", "\\b"), ("\x0c", "\\f"), ("\0", "\\u0000"), ("\x1a", "\\u001a"), ("\x1f", "\\u001f")];
    let (raw, escaped): (String, String) = c.list(&[plain, short, rare].concat(), 130).into_iter().unzip();
    (raw.into(), format!("\"{escaped}\""))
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

/// `width` is the size of a count or an offset.
fn container(c: &mut Choices<'_>, is_object: bool, width: usize, depth: usize) -> Sample {
    let mut members = vec![String::new(); c.below(4)];
    let head = 2 * width + members.len() * (1 + width + if is_object { width + 2 } else { 0 });
    let (mut entries, mut data) = (Vec::new(), Vec::new());
    for member in members.iter_mut().filter(|_| is_object) {
        let (key, text) = string(c);
        entries.extend([little(head + data.len(), width), little(key.len(), 2)].concat());
        data.extend(key);
        *member = text + ": ";
    }
    for member in &mut members {
        let (mut bytes, text) = value(c, depth + 1);
        if matches!((bytes[0], width), (4..=6, _) | (7 | 8, 4)) {
            bytes.resize(1 + width, 0);
            entries.extend(bytes);
        } else {
            // Partial updates leave holes.
            data.extend(vec![0xee; c.below(3)]);
            entries.extend([vec![bytes[0]], little(head + data.len(), width)].concat());
            data.extend(&bytes[1..]);
        }
        *member += &text;
    }
    let bytes = [little(members.len(), width), little(head + data.len(), width), entries, data].concat();
    (bytes, if is_object { format!("{{{}}}", members.join(", ")) } else { format!("[{}]", members.join(", ")) })
}
