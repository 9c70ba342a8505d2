//! Copies and converts text and binary values with SIMD.

use core::ops::Range;
use std::sync::LazyLock;

use fearless_simd::prelude::*;
use fearless_simd::{mask8x16, u8x16, u8x32};
use millstream_binlog::Charset;

use super::window::Window;
use crate::encode::csv;
use crate::encode::value::Member;

/// Copies text and returns whether it is ASCII. Returns `None` if it may contain a CSV separator.
#[inline(always)]
pub(super) fn copy<S: Simd>(
    simd: S,
    image: &Window,
    text: Range<usize>,
    out: &mut Window,
    mut at: usize,
) -> Option<bool> {
    let mut from = text.start;
    let mut all_low = 0;
    let mut all_high = 0;
    loop {
        let lanes = u8x32::load_array(simd, image.get(from));
        at = out.put(at, lanes.to_array());
        let low = lanes.simd_le(csv::LINE).to_bitmask();
        let high = lanes.cast_signed().simd_lt(0).to_bitmask();
        if text.end - from <= 32 {
            let own = !(u64::MAX << (text.end - from));
            return (all_low | low & own == 0).then_some(all_high | high & own == 0);
        }
        from += 32;
        all_low |= low;
        all_high |= high;
    }
}

/// Copies `text` from `image` to `out`. For each byte that `special` matches, `replace` writes the output instead.
#[inline(always)]
pub(super) fn copy_replacing<S: Simd>(
    simd: S,
    image: &Window,
    text: Range<usize>,
    out: &mut Window,
    mut at: usize,
    special: impl Fn(u8x16<S>) -> mask8x16<S>,
    replace: impl Fn(&mut Window, usize, u8) -> Option<usize>,
) -> Option<usize> {
    let mut from = text.start;
    loop {
        let lanes = u8x16::load_array(simd, image.get(from));
        out.put(at, lanes.to_array());
        let plain = (special(lanes).to_bitmask() | 1 << 16).trailing_zeros() as usize;
        if from + plain >= text.end {
            return Some(at + (text.end - from));
        }
        from += plain;
        at += plain;
        if plain < 16 {
            at = replace(out, at, image.byte(from))?;
            from += 1;
        }
    }
}

/// The UTF-8 encodings of the latin1 bytes 0x80 to 0xff. The last byte of each entry holds its length.
static LATIN1: LazyLock<[Option<[u8; 4]>; 128]> = LazyLock::new(|| {
    core::array::from_fn(|n| {
        let mut text = Vec::new();
        Charset::Latin1.decode(&[0x80 | n as u8], &mut text).ok()?;
        match *text {
            [a, b] => Some([a, b, 0, 2]),
            [a, b, c] => Some([a, b, c, 3]),
            _ => None,
        }
    })
});

#[inline(always)]
pub(super) fn latin1<S: Simd>(
    simd: S,
    image: &Window,
    text: Range<usize>,
    out: &mut Window,
    at: usize,
) -> Option<usize> {
    let table = &*LATIN1;
    let convert = |out: &mut Window, at, byte| {
        let letter = (*table.get(usize::from(byte & 0x7f_u8))?)?;
        out.put(at, letter);
        Some(at + usize::from(letter[3]))
    };
    copy_replacing(
        simd,
        image,
        text,
        out,
        at,
        #[inline(always)]
        |lanes| lanes.cast_signed().simd_lt(0),
        convert,
    )
}

#[inline(always)]
pub(super) fn hex<S: Simd>(simd: S, image: &Window, bytes: Range<usize>, out: &mut Window, mut at: usize) -> usize {
    let digits = u8x16::load_array(simd, *b"0123456789abcdef");
    let end = at + 2 * (bytes.end - bytes.start);
    let mut from = bytes.start;
    while at < end {
        let lanes = u8x16::load_array(simd, image.get(from));
        let (first, second) = digits.swizzle_dyn(lanes >> 4).interleave(digits.swizzle_dyn(lanes & 15));
        at = out.put(at, first.to_array());
        at = out.put(at, second.to_array());
        from += 16;
    }
    end
}

/// A short ENUM or SET label followed by a comma. The last byte holds the label's length.
#[derive(Clone, Copy, Debug)]
pub(super) struct ShortLabel([u8; 32]);

impl ShortLabel {
    pub(super) fn all(labels: &[Member]) -> Option<Box<[Self]>> {
        labels.iter().map(|label| Self::new(&label.text)).collect()
    }

    /// Returns `None` if a label is empty, because no comma follows one at the start of a value.
    pub(super) fn of_set(labels: &[Member]) -> Option<Box<[Self]>> {
        if labels.iter().any(|label| label.text.is_empty()) { None } else { Self::all(labels) }
    }

    fn new(text: &[u8]) -> Option<Self> {
        let mut block = [b','; 32];
        block[..30].get_mut(..text.len())?.copy_from_slice(text);
        block[31] = text.len() as u8;
        csv::check(text).ok().map(|()| Self(block))
    }

    /// Writes the label and returns the offset of the comma.
    #[inline(always)]
    pub(super) fn write(&self, out: &mut Window, at: usize) -> usize {
        out.put(at, self.0);
        at + usize::from(self.0[31])
    }
}
