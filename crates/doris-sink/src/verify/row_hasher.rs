//! Computes the MD5 (RFC 1321) of eight rows at once. The steps of one hash depend on each other, so a single one leaves
//! most of the CPU idle.

#![allow(clippy::arithmetic_side_effects, reason = "lanes wrap around, and lengths are small")]
#![allow(clippy::indexing_slicing, reason = "indexes are below the constant sizes of their arrays")]

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u32x8};

use super::line_hash::transpose;
use super::{RowHash, RowText};

const LANES: usize = 8;
const BLOCK: usize = 64;
/// A longer row is hashed alone, so that no copy of it waits.
const MAX_BYTES: usize = 16 << 10;

const INITIAL: [u32; 4] = [0x6745_2301, 0xefcd_ab89, 0x98ba_dcfe, 0x1032_5476];
const ROTATIONS: [[u32; 4]; 4] = [[7, 12, 17, 22], [5, 9, 14, 20], [4, 11, 16, 23], [6, 10, 15, 21]];
/// The integer part of 2^32 * |sin(i + 1)|.
const SINES: [u32; 64] = [
    0xd76a_a478,
    0xe8c7_b756,
    0x2420_70db,
    0xc1bd_ceee,
    0xf57c_0faf,
    0x4787_c62a,
    0xa830_4613,
    0xfd46_9501,
    0x6980_98d8,
    0x8b44_f7af,
    0xffff_5bb1,
    0x895c_d7be,
    0x6b90_1122,
    0xfd98_7193,
    0xa679_438e,
    0x49b4_0821,
    0xf61e_2562,
    0xc040_b340,
    0x265e_5a51,
    0xe9b6_c7aa,
    0xd62f_105d,
    0x0244_1453,
    0xd8a1_e681,
    0xe7d3_fbc8,
    0x21e1_cde6,
    0xc337_07d6,
    0xf4d5_0d87,
    0x455a_14ed,
    0xa9e3_e905,
    0xfcef_a3f8,
    0x676f_02d9,
    0x8d2a_4c8a,
    0xfffa_3942,
    0x8771_f681,
    0x6d9d_6122,
    0xfde5_380c,
    0xa4be_ea44,
    0x4bde_cfa9,
    0xf6bb_4b60,
    0xbebf_bc70,
    0x289b_7ec6,
    0xeaa1_27fa,
    0xd4ef_3085,
    0x0488_1d05,
    0xd9d4_d039,
    0xe6db_99e5,
    0x1fa2_7cf8,
    0xc4ac_5665,
    0xf429_2244,
    0x432a_ff97,
    0xab94_23a7,
    0xfc93_a039,
    0x655b_59c3,
    0x8f0c_cc92,
    0xffef_f47d,
    0x8584_5dd1,
    0x6fa8_7e4f,
    0xfe2c_e6e0,
    0xa301_4314,
    0x4e08_11a1,
    0xf753_7e82,
    0xbd3a_f235,
    0x2ad7_d2bb,
    0xeb86_d391,
];

/// Hashes many rows faster than [`RowText::hash`].
#[derive(Debug, Default)]
pub struct RowHasher {
    /// The padded texts of the rows that are not hashed yet.
    texts: [Vec<u8>; LANES],
    waiting: usize,
    hashes: Vec<RowHash>,
}

impl RowHasher {
    /// Adds a row.
    pub fn add(&mut self, row: &RowText) {
        let length = row.0.len();
        if length > MAX_BYTES || cfg!(target_endian = "big") {
            self.flush();
            self.hashes.push(row.hash());
            return;
        }

        let text = &mut self.texts[self.waiting];
        text.extend_from_slice(&row.0);
        text.push(0x80);
        text.resize((length + 9).next_multiple_of(BLOCK) - 8, 0);
        text.extend_from_slice(&(length as u64 * 8).to_le_bytes());

        self.waiting += 1;
        if self.waiting == LANES {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let hashes = dispatch!(Level::new(), simd => hash_in_parallel(simd, &self.texts));
        self.hashes.extend(hashes.into_iter().take(self.waiting));
        self.texts.iter_mut().for_each(Vec::clear);
        self.waiting = 0;
    }

    /// The hash of each row, in the order in which they were added.
    #[must_use]
    pub fn finish(mut self) -> Vec<RowHash> {
        self.flush();
        self.hashes
    }
}

#[inline(always)]
fn hash_in_parallel<S: Simd>(simd: S, texts: &[Vec<u8>; LANES]) -> [RowHash; LANES] {
    let [a, b, c, d, e, f, g, h] = texts.each_ref().map(Vec::as_slice);
    let blocks = texts.each_ref().map(|text| text.len() / BLOCK);
    let mut hashes = [RowHash([0; 16]); LANES];
    let mut state = [u32x8::splat(simd, 0); 4];
    for (word, initial) in state.iter_mut().zip(INITIAL) {
        *word = u32x8::splat(simd, initial);
    }

    for block in 0..blocks.into_iter().max().unwrap_or(0) {
        // A lane whose text has ended continues with zeros.
        let mut words = [u32x8::splat(simd, 0); 16];
        for quarter in 0..4 {
            let low = transpose(simd, [a, b, c, d], 4 * block + quarter);
            let high = transpose(simd, [e, f, g, h], 4 * block + quarter);
            for at in 0..4 {
                words[4 * quarter + at] = low[at].combine(high[at]);
            }
        }

        let mut mixed = state;
        round::<S, 0>(&mut mixed, &words);
        round::<S, 1>(&mut mixed, &words);
        round::<S, 2>(&mut mixed, &words);
        round::<S, 3>(&mut mixed, &words);
        for (word, mixed) in state.iter_mut().zip(mixed) {
            *word += mixed;
        }

        for lane in (0..LANES).filter(|lane| blocks[*lane] == block + 1) {
            for (bytes, word) in hashes[lane].0.as_chunks_mut().0.iter_mut().zip(&state) {
                *bytes = word.to_array()[lane].to_le_bytes();
            }
        }
    }
    hashes
}

#[inline(always)]
fn round<S: Simd, const ROUND: usize>(state: &mut [u32x8<S>; 4], words: &[u32x8<S>; 16]) {
    for group in 0..4 {
        for (within, rotation) in ROTATIONS[ROUND].into_iter().enumerate() {
            let step = 4 * group + within;
            let [a, b, c, d] = *state;
            let (function, word) = match ROUND {
                0 => (d ^ (b & (c ^ d)), step),
                1 => (c ^ (d & (b ^ c)), 5 * step + 1),
                2 => (b ^ c ^ d, 3 * step + 5),
                _ => (c ^ (b | (d ^ u32::MAX)), 7 * step),
            };

            let sum = a + words[word % 16] + SINES[16 * ROUND + step] + function;
            *state = [d, b + (sum << rotation | sum >> (32 - rotation)), b, c];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_of_any_lengths_get_the_hashes_of_the_library() {
        let mut rng = fastrand::Rng::with_seed(1);
        for count in 0..300 {
            let mut row = |at| {
                let length = match at % 50 {
                    0 => count,
                    49 => MAX_BYTES - 1 + rng.usize(..3),
                    _ => rng.usize(..260),
                };
                RowText(Vec::from_iter((0..length).map(|_| rng.u8(..))))
            };
            let rows = Vec::from_iter((0..count % 61).map(&mut row));

            let mut hasher = RowHasher::default();
            rows.iter().for_each(|row| hasher.add(row));
            assert_eq!(hasher.finish(), Vec::from_iter(rows.iter().map(RowText::hash)));
        }
    }
}
