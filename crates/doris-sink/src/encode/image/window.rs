//! A buffer that is read and written in fixed-size blocks, without a bounds check or function call per block.

use core::ops::Range;

/// Offsets wrap around at this size, which lets the compiler remove bounds checks.
pub(super) const SIZE: usize = 1 << 16;
/// The maximum size in bytes of one fixed-size read or write.
const BLOCK: usize = 64;

/// A buffer for fixed-size writes. A write may extend past its value, and the next value overwrites the excess. The
/// caller checks for offset wraparound once, at the end.
pub(super) struct Window([u8; SIZE + BLOCK]);

impl Window {
    pub(super) const fn new() -> Self {
        Self([0; SIZE + BLOCK])
    }

    #[inline(always)]
    pub(super) fn get<const N: usize>(&self, at: usize) -> [u8; N] {
        const { assert!(N <= BLOCK) };
        self.0.get(at % SIZE..).and_then(<[u8]>::first_chunk).copied().unwrap_or([0; N])
    }

    #[inline(always)]
    pub(super) fn byte(&self, at: usize) -> u8 {
        self.get::<1>(at)[0]
    }

    /// An unsigned number of 1 to 8 bytes, little endian.
    #[inline(always)]
    pub(super) fn little(&self, at: usize, bytes: u8) -> u64 {
        u64::from_le_bytes(self.get(at)) & u64::MAX >> (64 - 8 * bytes)
    }

    /// An unsigned number of 1 to 8 bytes, big endian.
    #[inline(always)]
    pub(super) fn big(&self, at: usize, bytes: u8) -> u64 {
        u64::from_be_bytes(self.get(at)) >> (64 - 8 * bytes)
    }

    /// Writes a block and returns its end offset, like all writers in this module.
    #[inline(always)]
    pub(super) fn put<const N: usize>(&mut self, at: usize, block: [u8; N]) -> usize {
        const { assert!(N <= BLOCK) };
        if let Some(room) = self.0.get_mut(at % SIZE..).and_then(<[u8]>::first_chunk_mut) {
            *room = block;
        }
        at + N
    }

    #[inline(always)]
    pub(super) fn put_slice(&mut self, at: usize, bytes: &[u8]) -> Option<usize> {
        self.0.get_mut(at..at + bytes.len())?.copy_from_slice(bytes);
        Some(at + bytes.len())
    }

    /// Returns `None` if the window has wrapped around.
    #[inline(always)]
    pub(super) fn slice(&self, range: Range<usize>) -> Option<&[u8]> {
        self.0.first_chunk::<SIZE>()?.get(range)
    }
}
