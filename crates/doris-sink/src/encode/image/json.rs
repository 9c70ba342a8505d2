//! Prints JSON documents in the server's small binary format, with the same output as
//! [`JsonBinary`](millstream_binlog::value::JsonBinary). UTF-8 is validated later, for the whole line.

use core::ops::Range;

use fearless_simd::prelude::*;

use super::number::{double, signed, unsigned};
use super::text::copy_replacing;
use super::window::{SIZE, Window};

const OBJECT: u8 = 0;
const ARRAY: u8 = 2;
const LITERAL: u8 = 4;
const INT16: u8 = 5;
const UINT16: u8 = 6;
const INT32: u8 = 7;
const UINT32: u8 = 8;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;

const MAX_DEPTH: u8 = 32;

/// Prints a document whose root is an object or an array.
#[inline(always)]
pub(super) fn document<S: Simd>(
    simd: S,
    image: &Window,
    bytes: Range<usize>,
    out: &mut Window,
    at: usize,
) -> Option<usize> {
    // Limit the output: all entries of a malicious document may point to one large child.
    let limits = Limits { text_end: (at + 8 * bytes.len()).min(SIZE / 2) as u32, depth: MAX_DEPTH };
    match image.byte(bytes.start) {
        OBJECT => container::<S, true>(simd, image, bytes.start + 1..bytes.end, out, at, limits),
        ARRAY => container::<S, false>(simd, image, bytes.start + 1..bytes.end, out, at, limits),
        _ => None,
    }
}

#[derive(Clone, Copy)]
struct Limits {
    text_end: u32,
    depth: u8,
}

/// Prints an object or array. It is recursive and cannot be inlined, so it enables the `simd` target features itself.
fn container<S: Simd, const IS_OBJECT: bool>(
    simd: S,
    image: &Window,
    within: Range<usize>,
    out: &mut Window,
    at: usize,
    limits: Limits,
) -> Option<usize> {
    simd.vectorize(
        #[inline(always)]
        move || members::<S, IS_OBJECT>(simd, image, within, out, at, limits),
    )
}

#[inline(always)]
fn members<S: Simd, const IS_OBJECT: bool>(
    simd: S,
    image: &Window,
    within: Range<usize>,
    out: &mut Window,
    at: usize,
    limits: Limits,
) -> Option<usize> {
    let short = |from| usize::from(u16::from_le_bytes(image.get(from)));
    let limits = Limits { depth: limits.depth.checked_sub(1)?, ..limits };
    let base = within.start;
    let count = short(within.start);
    let end = base + short(base + 2);
    let mut key = base + 4;
    let mut entry = key + if IS_OBJECT { 4 * count } else { 0 };
    let entries_end = entry + 3 * count;
    if entries_end > end || end > within.end {
        return None;
    }
    let mut at = out.put(at, if IS_OBJECT { *b"{" } else { *b"[" });
    while entry < entries_end {
        if IS_OBJECT {
            let name = base + short(key);
            at = string(simd, image, name..name + short(key + 2), end, out, at)?;
            at = out.put(at, *b"\": \0") - 1;
        }
        let inlined = short(entry + 1);
        let from = base + inlined;
        let number = |bytes: u8| (from + usize::from(bytes) <= end).then(|| image.little(from, bytes));
        at = match image.byte(entry) {
            STRING => {
                let text = match image.get(from) {
                    [length @ ..0x80, _] => from + 1..from + 1 + usize::from(length),
                    [low, high @ ..0x80] => from + 2..from + 2 + (usize::from(low & 0x7f) | usize::from(high) << 7),
                    _ => return None,
                };
                let at = string(simd, image, text, end, out, at)?;
                out.put(at, *b"\"")
            }
            OBJECT => container::<S, true>(simd, image, from..end, out, at, limits)?,
            ARRAY => container::<S, false>(simd, image, from..end, out, at, limits)?,
            LITERAL => out.put(at, **[b"null    ", b"true    ", b"false   "].get(inlined)?) - 4 + inlined / 2,
            INT16 => signed(out, at, (inlined as u16).cast_signed().into()),
            UINT16 => unsigned(out, at, inlined as u64),
            INT32 => signed(out, at, (number(4)? as u32).cast_signed().into()),
            UINT32 => unsigned(out, at, number(4)?),
            INT64 => signed(out, at, number(8)?.cast_signed()),
            UINT64 => unsigned(out, at, number(8)?),
            DOUBLE => double(out, at, f64::from_bits(number(8)?))?,
            _ => return None,
        };
        if at > limits.text_end as usize {
            return None;
        }
        at = out.put(at, *b", ");
        key += 4;
        entry += 3;
    }
    Some(out.put(if count > 0 { at - 2 } else { at }, if IS_OBJECT { *b"}" } else { *b"]" }))
}

/// Prints a string without its closing quote. `end` is the end offset of its container.
#[inline(always)]
fn string<S: Simd>(
    simd: S,
    image: &Window,
    text: Range<usize>,
    end: usize,
    out: &mut Window,
    at: usize,
) -> Option<usize> {
    let escape = |out: &mut Window, at, byte| match byte {
        b'"' | b'\\' => Some(out.put(at, [b'\\', byte])),
        b'\n' => Some(out.put(at, *b"\\n")),
        _ => None,
    };
    let at = out.put(at, *b"\"");
    // The escaped string must fit in the output buffer, whose offsets wrap around at `SIZE`.
    if text.end > end || at > SIZE / 3 {
        None
    } else {
        copy_replacing(
            simd,
            image,
            text,
            out,
            at,
            #[inline(always)]
            |lanes| lanes.simd_le(0x1f) | lanes.simd_eq(b'"') | lanes.simd_eq(b'\\'),
            escape,
        )
    }
}
