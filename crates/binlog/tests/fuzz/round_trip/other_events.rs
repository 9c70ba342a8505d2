//! Generates the events that have no rows and do not belong to the reader's items.

use crate::fuzz::choices::Choices;
use crate::fuzz::event_of;
use crate::fuzz::primitives::{hex, little};

/// An event, and its fields separated by spaces.
pub(super) fn any(c: &mut Choices<'_>) -> (Vec<u8>, String) {
    let text = "q".repeat(c.pick(&[1, 13, 255, 256, 300]));
    let number = c.up_to(u64::MAX);
    let with_length = [little(text.len(), 4), text.clone().into()].concat();
    let (ty, body, fields) = match c.below(8) {
        // ROWS_QUERY has only the low byte of the length.
        0 => (29, [little(text.len(), 1), text.clone().into()].concat(), text),
        1 => (160, text.clone().into(), text),
        2 => (161, with_length, text),
        3 => {
            let (code, kind) = c.pick(&[(1, "LastInsertId"), (2, "InsertId")]);
            (5, [vec![code], little(number, 8)].concat(), format!("{kind} {number}"))
        }
        4 => (13, [little(number, 8), little(!number, 8)].concat(), format!("[{number}, {}]", !number)),
        5 => {
            let (code, kind) = c.pick(&[(0, "String"), (1, "Real"), (2, "Int"), (4, "Decimal")]);
            let is_unsigned = c.flag();
            let value = [vec![0, code], little(309, 4), little(8, 4), little(number, 8), vec![is_unsigned.into()]];
            let fields = format!("{text} {kind} 309 {} {is_unsigned}", hex(&little(number, 8)));
            (14, [with_length, value.concat()].concat(), fields)
        }
        6 => gtid_list(c, number),
        _ => previous_gtids(c, number / 4 + 1),
    };
    (event_of(ty, &body), fields)
}

fn count(c: &mut Choices<'_>) -> u32 {
    if c.is_large(2) { 257 } else { c.pick(&[0, 1, 2, 3]) }
}

fn gtid_list(c: &mut Choices<'_>, sequence: u64) -> (u8, Vec<u8>, String) {
    let count = count(c);
    let flags: u32 = c.pick(&[0, 1, 2]);
    let mut body = little(count | flags << 28, if count == 0 { 6 } else { 4 });
    let mut gtids = Vec::new();
    for at in 0..count {
        let domain = at / 2 * 0x0100_0001 / 2;
        body.extend([little(domain, 4), little(!at, 4), little(sequence, 8)].concat());
        gtids.push(format!("{domain}-{}-{sequence}", !at));
    }
    (163, body, format!("{flags} {}", gtids.join(",")))
}

/// Each UUID has the intervals `1-2` and `4-last`.
fn previous_gtids(c: &mut Choices<'_>, length: u64) -> (u8, Vec<u8>, String) {
    let count = count(c);
    let tag = c.pick(&["", "t", "tag_with_the_maximum_length_of32"]);
    let mut body = if tag.is_empty() { little(count, 8) } else { [vec![1], little(count, 6), vec![1]].concat() };
    let mut sets = Vec::new();
    for at in 0..count {
        body.extend([&[0; 12][..], &at.to_be_bytes()].concat());
        if !tag.is_empty() {
            body.extend([&[2 * tag.len() as u8], tag.as_bytes()].concat());
        }
        body.extend([2, 1, 3, 4, 5 + length].map(u64::to_le_bytes).concat());
        let separator = if tag.is_empty() { "" } else { ":" };
        sets.push(format!("00000000-0000-0000-0000-0000{at:08x}{separator}{tag}:1-2:4-{}", 4 + length));
    }
    (35, body, sets.join(","))
}
